// SPDX-License-Identifier: Apache-2.0
//
// Where BookKeeper keeps ledgers and bookies in ZooKeeper, below its root. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"
#include "segmentstore/log/bookie_protocol/ids.h"

namespace millrace::bookkeeper {

// The value of this node says how ledgers are arranged.
inline constexpr std::string_view kLayoutPath = "/LAYOUT";
// This node has one child per bookie that accepts new ledgers, plus the child "readonly".
inline constexpr std::string_view kAvailablePath = "/available";
inline constexpr std::string_view kReadOnlyName = "readonly";

enum class Layout : std::uint8_t {
    kHierarchical,      // short paths for ids below 2^31 - 1, long ones for the others
    kLongHierarchical,  // long paths for all ids
};

// Errors: kUnsupported (names the layout), kCorrupt.
Result<Layout> parse_layout(std::string_view value);

// "/00/0000/L0001", or "/000/0000/0000/0000/L0001". REQUIRES: the id is not negative.
std::string ledger_path(Layout layout, LedgerId ledger);

}  // namespace millrace::bookkeeper
