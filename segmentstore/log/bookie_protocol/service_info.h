// SPDX-License-Identifier: Apache-2.0
//
// Reads a bookie's address from its registration. Pure; any thread.
#pragma once

#include <string_view>

#include "common/base/result.h"
#include "common/runtime/network.h"
#include "segmentstore/log/bookie_protocol/ids.h"

namespace millrace::bookkeeper {

// Returns the address at which the bookie accepts requests. `value` is the content of its znode; if that is empty, the
// bookie's id is the address. kCorrupt names the bookie.
Result<Endpoint> bookie_address(const BookieId& bookie, std::string_view value);

// For tests.
std::string encode_service_info(const Endpoint& address);

}  // namespace millrace::bookkeeper
