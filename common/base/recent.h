// SPDX-License-Identifier: Apache-2.0
//
// A map of bounded size that forgets the entry that was used longest ago. It is ordered rather than hashed, because
// strangers choose some of the keys. Thread rule: one executor.
#pragma once

#include <cstddef>
#include <functional>
#include <list>
#include <map>
#include <utility>

namespace millrace {

template <class Key, class Value>
class Recent {
public:
    // `capacity` bounds the sum of the entries' weights. The newest entry stays even if it alone weighs more.
    explicit Recent(std::size_t capacity) : capacity_{capacity} {}
    Recent(const Recent&) = delete;
    Recent& operator=(const Recent&) = delete;

    // Counts as a use. Returns null if the key is absent. The pointer is valid until the next change.
    const Value* find(const auto& key) {
        const auto found = entries_.find(key);
        if (found == entries_.end()) return nullptr;
        order_.splice(order_.begin(), order_, found->second.in_order);
        return &found->second.value;
    }
    void put(Key key, Value value, std::size_t weight = 1) {
        erase(key);
        const auto entry = entries_.emplace(std::move(key), Entry{std::move(value), weight, {}}).first;
        entry->second.in_order = order_.insert(order_.begin(), &entry->first);
        weight_ += weight;
        while (weight_ > capacity_ && order_.size() > 1) erase(*order_.back());
    }
    void erase(const auto& key) {
        const auto found = entries_.find(key);
        if (found == entries_.end()) return;
        weight_ -= found->second.weight;
        order_.erase(found->second.in_order);
        entries_.erase(found);
    }
    void clear() {
        order_.clear();
        entries_.clear();
        weight_ = 0;
    }

private:
    struct Entry {
        Value value;
        std::size_t weight;
        typename std::list<const Key*>::iterator in_order;
    };

    const std::size_t capacity_;
    std::map<Key, Entry, std::less<>> entries_;
    std::list<const Key*> order_;  // the newest first; points into entries_
    std::size_t weight_ = 0;
};

}  // namespace millrace
