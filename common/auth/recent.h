// SPDX-License-Identifier: Apache-2.0
//
// A map of bounded size that forgets the entry that was used longest ago. It is ordered rather than hashed, because
// strangers choose some of the keys. Thread rule: one executor.
#pragma once

#include <cstddef>
#include <list>
#include <map>
#include <string>
#include <string_view>
#include <utility>

namespace millrace::auth {

template <class Value>
class Recent {
public:
    explicit Recent(std::size_t capacity) : capacity_{capacity} {}
    Recent(const Recent&) = delete;
    Recent& operator=(const Recent&) = delete;

    // Returns null if the key is absent. The pointer is valid until the next change.
    const Value* find(std::string_view key) {
        const auto found = index_.find(key);
        if (found == index_.end()) return nullptr;
        entries_.splice(entries_.begin(), entries_, found->second);
        return &found->second->second;
    }
    void put(std::string key, Value value) {
        erase(key);
        if (index_.size() == capacity_) erase(entries_.back().first);
        entries_.emplace_front(std::move(key), std::move(value));
        index_.emplace(entries_.front().first, entries_.begin());
    }
    void erase(std::string_view key) {
        const auto found = index_.find(key);
        if (found == index_.end()) return;
        const auto entry = found->second;
        index_.erase(found);
        entries_.erase(entry);
    }
    void clear() {
        index_.clear();
        entries_.clear();
    }

private:
    using Entries = std::list<std::pair<const std::string, Value>>;

    const std::size_t capacity_;
    Entries entries_;                                               // the newest first
    std::map<std::string_view, typename Entries::iterator> index_;  // the keys point into entries_
};

}  // namespace millrace::auth
