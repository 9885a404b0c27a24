// SPDX-License-Identifier: Apache-2.0
//
// Remembers the segments of streams and transactions that this store was last asked to delete. In a cluster, one
// controller's request to create a segment can arrive after another controller has deleted it. Controllers never use a
// name twice, so the store refuses such a request (docs/internals/decisions/controllers.md).
// Thread rule: one executor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>
#include <unordered_set>

#include "common/model/routing_hash.h"

namespace millrace::segmentstore {

class DeletedNames {
public:
    // This many names take about 3 MiB.
    static constexpr std::size_t kRemembered = 65'536;

    void add(std::string_view segment) {
        // Clients choose all other names, and may use them again.
        if (segment.find(".#epoch.") == std::string_view::npos) return;
        const std::uint64_t hash = hash_of(segment);
        if (!hashes_.insert(hash).second) return;
        order_.push_back(hash);
        if (order_.size() <= kRemembered) return;
        hashes_.erase(order_.front());
        order_.pop_front();
    }
    bool contains(std::string_view segment) const { return hashes_.contains(hash_of(segment)); }

private:
    static std::uint64_t hash_of(std::string_view segment) { return murmur3_x64_128(as_bytes(segment), 0); }

    std::unordered_set<std::uint64_t> hashes_;
    std::deque<std::uint64_t> order_;  // oldest first
};

}  // namespace millrace::segmentstore
