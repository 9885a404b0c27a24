// SPDX-License-Identifier: Apache-2.0
//
// The recently used rows of one container, including keys that are known to be absent. Only trim() evicts, so a request
// can load its rows and then decide without waiting. Thread rule: the container's executor.
#pragma once

#include <algorithm>
#include <list>

#include <boost/unordered/unordered_flat_map.hpp>

#include "segmentstore/tables/formats.h"
#include "segmentstore/tables/shared.h"

namespace millrace::tables {

class HotRows {
public:
    explicit HotRows(Shared& shared) : shared_{shared} {}
    HotRows(const HotRows&) = delete;
    HotRows& operator=(const HotRows&) = delete;
    ~HotRows() {
        account(bytes_, 0);
        trim();
    }

    // Returns null on a miss; the caller must then ask the local store.
    const Row* find(TableId table, std::string_view key) {
        const auto found = index_.find({table, key});
        if (found == index_.end()) return nullptr;
        nodes_.splice(nodes_.end(), nodes_, found->second);
        return &found->second->row;
    }

    // Returns the stamp that the key had. `changed_at` is an offset within the row's change in the changelog, or 0 for
    // a row from the local store.
    Stamp set(TableId table, std::string_view key, Stamp stamp, std::string_view value, std::int64_t changed_at) {
        auto found = index_.find({table, key});
        if (found == index_.end()) {
            const auto added = nodes_.insert(nodes_.end(), Node{table, std::string{key}, {}, 0});
            found = index_.emplace(Key{table, added->key}, added).first;
            account(0, added->bytes());
        }
        Node& node = *found->second;
        const std::size_t before = node.bytes();
        node.row.value.assign(stamp.is_large() ? std::string_view{} : value);
        node.changed_at = changed_at;
        account(before, node.bytes());
        return std::exchange(node.row.stamp, stamp);
    }

    void trim() {
        while (bytes_ > shared_.hot_bytes_share && shared_.hot_bytes_everywhere() > shared_.hot_bytes_limit) {
            const Node& oldest = nodes_.front();
            evicted_through_ = std::max(evicted_through_, oldest.changed_at);
            account(oldest.bytes(), 0);
            index_.erase({oldest.table, oldest.key});
            nodes_.pop_front();
        }
        shared_.report_hot_bytes();
    }

    // The local store must have applied the changelog up to here before it may answer for a key that is not hot.
    std::int64_t evicted_through() const { return evicted_through_; }

private:
    // The per-row overhead: a node's links, its index entry and the allocator's headers.
    static constexpr std::size_t kNodeOverhead = 112;

    struct Node {
        TableId table;
        std::string key;
        Row row;
        std::int64_t changed_at;

        std::size_t bytes() const { return sizeof(Node) + kNodeOverhead + key.size() + row.value.capacity(); }
    };
    using Key = std::pair<TableId, std::string_view>;
    struct KeyHash {
        std::size_t operator()(const Key& key) const { return std::hash<std::string_view>{}(key.second) + key.first; }
    };

    void account(std::size_t before, std::size_t after) {
        bytes_ = bytes_ - before + after;
        shared_.hot_bytes = shared_.hot_bytes - before + after;
    }

    Shared& shared_;
    std::list<Node> nodes_;  // least recently used first
    boost::unordered_flat_map<Key, std::list<Node>::iterator, KeyHash> index_;
    std::size_t bytes_ = 0;
    std::int64_t evicted_through_ = 0;
};

}  // namespace millrace::tables
