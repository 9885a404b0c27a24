// SPDX-License-Identifier: Apache-2.0
//
// A share group gives these terms to its queues.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "server/groups/group_admin.h"

namespace millrace::kafka::queue_service {

using namespace topic_service;
using namespace group_service;

struct ShareTerms {
    // Returns nothing unless the topic is one of the group's. The offset may lie before the partition's start.
    std::optional<groups::Reset> reset_of(groups::PartitionKey partition, const std::string& name) const {
        const auto topic = topics.find(partition.topic_id);
        if (topic == topics.end()) {
            const auto is_predecessor = [&name](const auto& one) { return one.second.name == name; };
            return std::ranges::any_of(topics, is_predecessor) ? std::optional{groups::Reset{}} : std::nullopt;
        }
        const auto found = topic->second.partitions.find(partition.index);
        return found == topic->second.partitions.end() ? groups::Reset{} : found->second;
    }

    std::uint64_t nonce = 0;  // a later group of the same id has another
    groups::ShareSettings settings{};
    groups::Starts topics{};
    std::string owner{};
};

// Asks the group's coordinator, on any node, and checks no permission. kNotFound is that coordinator's word that no
// such share group exists. All other errors are transient. Thread rule: any loop.
Task<Result<ShareTerms>> ask_share_terms(Shared& shared, GroupAdmin& admin, std::string scope, std::string group);

}  // namespace millrace::kafka::queue_service
