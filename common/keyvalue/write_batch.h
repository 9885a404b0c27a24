// SPDX-License-Identifier: Apache-2.0
//
// An atomic batch of changes. Within a batch, later changes override earlier ones.
// Thread rule: a value; one thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/bytes.h"

namespace millrace::keyvalue {

class WriteBatch {
public:
    enum class Kind : std::uint8_t { kPut, kRemove, kRemoveRange };

    void put(std::string_view key, std::string_view value) { add(Kind::kPut, key, value); }
    // Does nothing if the key is absent.
    void remove(std::string_view key) { add(Kind::kRemove, key, {}); }
    // Removes all keys in [begin, end), at constant cost. An empty `end` means no upper bound.
    void remove_range(std::string_view begin, std::string_view end) {
        if (end.empty() || begin < end) add(Kind::kRemoveRange, begin, end);
    }
    // Appends the other batch's changes.
    void append(const WriteBatch& other);

    bool empty() const { return entries_.empty(); }
    std::size_t count() const { return entries_.size(); }
    // The total size of keys and values.
    std::size_t bytes() const { return memory_.size(); }
    bool removes_ranges() const { return removes_ranges_; }
    void clear() {
        entries_.clear();
        memory_.clear();
        removes_ranges_ = false;
        key_bytes_most_ = 0;
        value_bytes_most_ = 0;
    }
    std::size_t key_bytes_most() const { return key_bytes_most_; }
    std::size_t value_bytes_most() const { return value_bytes_most_; }

    // Calls visit(kind, key, value) for each change in order. For a range, `key` is its start and `value` its end.
    template <class Visit>
    void for_each(Visit&& visit) const {
        std::size_t at = 0;
        const std::string_view memory = as_text(memory_.view());
        for (const Entry& entry : entries_) {
            visit(entry.kind, memory.substr(at, entry.key_bytes),
                  memory.substr(at + entry.key_bytes, entry.value_bytes));
            at += std::size_t{entry.key_bytes} + entry.value_bytes;
        }
    }

private:
    struct Entry {
        Kind kind;
        std::uint32_t key_bytes;
        std::uint32_t value_bytes;
    };

    void add(Kind kind, std::string_view key, std::string_view value);

    std::vector<Entry> entries_;
    ByteBuffer memory_;  // key, value, key, value, ...
    std::size_t key_bytes_most_ = 0;
    std::size_t value_bytes_most_ = 0;
    bool removes_ranges_ = false;
};

}  // namespace millrace::keyvalue
