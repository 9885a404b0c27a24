// SPDX-License-Identifier: Apache-2.0
//
// Remembers the segments of streams and transactions that this store was last asked to delete. In a cluster, one
// controller's request to create a segment can arrive after another controller has deleted it. Controllers never use a
// name twice, so the store refuses such a request (docs/internals/decisions/controllers.md).
// A mirror's copy does repeat names, so this also remembers creations, which outdate the tickets of other changes.
// Thread rule: one executor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>
#include <unordered_map>

#include "common/model/ids.h"
#include "common/model/routing_hash.h"

namespace millrace::segmentstore {

class DeletedNames {
public:
    // This many names take about 3 MiB.
    static constexpr std::size_t kRemembered = 65'536;

    void add(std::string_view segment) {
        // Clients choose all other names, and may use them again.
        if (segment.find(".#epoch.") == std::string_view::npos) return;
        note(hash_of(segment));
    }
    void add_creation(std::string_view segment) { note(~hash_of(segment)); }
    bool contains(std::string_view segment) const { return number_of(hash_of(segment)) > freed_; }
    // Lets new requests use all names again. Earlier tickets gain nothing from that.
    void free_all() { freed_ = count_; }

    // A ticket holds the low halves of the container's epoch and of the count of deletions and creations.
    std::int64_t ticket(OwnerEpoch epoch) const {
        return static_cast<std::int64_t>(epoch.number() << 32 | (count_ & 0xffff'ffff));
    }
    // Whether the segment has certainly not been deleted since the ticket was issued. `epoch` is its container's.
    bool vouches_for(std::string_view segment, std::int64_t issued, OwnerEpoch epoch) const {
        return is_absent_since(hash_of(segment), issued, epoch);
    }
    // Likewise, whether it has not been created.
    bool vouches_for_change(std::string_view segment, std::int64_t issued, OwnerEpoch epoch) const {
        return is_absent_since(~hash_of(segment), issued, epoch);
    }

private:
    void note(std::uint64_t hash) {
        numbers_[hash] = ++count_;
        order_.push_back(hash);
        if (order_.size() <= kRemembered) return;
        if (numbers_.at(order_.front()) == count_ - kRemembered) numbers_.erase(order_.front());
        order_.pop_front();
    }
    bool is_absent_since(std::uint64_t hash, std::int64_t issued, OwnerEpoch epoch) const {
        const auto since = static_cast<std::uint32_t>(count_ - static_cast<std::uint64_t>(issued));
        return issued >> 32 == ticket(epoch) >> 32 && since <= order_.size() && number_of(hash) <= count_ - since;
    }
    static std::uint64_t hash_of(std::string_view segment) { return murmur3_x64_128(as_bytes(segment), 0); }
    // Returns 0 for a name that is not remembered.
    std::uint64_t number_of(std::uint64_t hash) const {
        const auto found = numbers_.find(hash);
        return found == numbers_.end() ? 0 : found->second;
    }

    std::uint64_t count_ = 0;                                   // of all deletions and creations
    std::uint64_t freed_ = 0;                                   // the count at the last free_all()
    std::unordered_map<std::uint64_t, std::uint64_t> numbers_;  // of each hash's last entry, from 1
    std::deque<std::uint64_t> order_;                           // oldest first
};

}  // namespace millrace::segmentstore
