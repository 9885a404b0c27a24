// SPDX-License-Identifier: Apache-2.0
//
// Maps the paths of a metadata store to paths in ZooKeeper. "/" is the cluster's path and "/bookkeeper" is the root of
// BookKeeper's ledgers, so one multi can change both (docs/formats/zookeeper.md). Pure; any thread.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::metadata {

class NodeNames {
public:
    static constexpr std::string_view kLedgers = "/bookkeeper";

    // Maps every path to itself.
    NodeNames() = default;
    // REQUIRES: both paths are legal, neither is "/", and neither lies below the other.
    NodeNames(std::string cluster, std::string ledgers) : cluster_{std::move(cluster)}, ledgers_{std::move(ledgers)} {}

    std::string in_zookeeper(std::string_view path) const;
    // Empty if the path lies outside both trees.
    std::optional<std::string> in_store(std::string_view path) const;

private:
    std::string cluster_;
    std::string ledgers_;  // empty if the ledgers are not mapped
};

// "/a" is below "/a" and "/", "/ab" is not below "/a".
bool is_below(std::string_view path, std::string_view above);

// ZooKeeper paths must be UTF-8 without control characters, private-use characters or characters above U+FFFF.
Result<void> check_text(std::string_view path);

}  // namespace millrace::metadata
