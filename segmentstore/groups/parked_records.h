// SPDX-License-Identifier: Apache-2.0
//
// The parked records of a queue, sorted by key and offset. A queue may have millions, so they lie in arrays.
// Pure. A change invalidates all pointers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

#include "segmentstore/groups/queue_change.h"

namespace millrace::kafka::groups {

class ParkedRecords {
public:
    std::size_t size() const { return size_; }
    bool empty() const { return size_ == 0; }
    // The key's first record from this offset on; or null.
    const ParkedRecord* next_of(std::uint64_t key, std::int64_t offset = 0) const;
    const ParkedRecord* find(std::uint64_t key, std::int64_t offset) const;
    bool has_before(std::uint64_t key, std::int64_t offset) const;
    std::size_t count(std::uint64_t key, std::size_t most = SIZE_MAX) const;
    // INT64_MAX if there is none.
    std::int64_t lowest_offset() const;
    // REQUIRES: !empty().
    const ParkedRecord& oldest() const;
    // Visits the records from this place on, until `visitor` returns false.
    void visit(const std::function<bool(const ParkedRecord&)>& visitor, const ParkedRecord& from = {}) const;

    // REQUIRES: the place is free.
    void insert(const ParkedRecord& record);
    // REQUIRES: the place has a record.
    void erase(const ParkedRecord& record);
    void erase_before(std::int64_t offset, const std::function<void(const ParkedRecord&)>& on_erase);

private:
    struct Chunk {
        std::vector<ParkedRecord> records;  // never empty
        std::int64_t lowest = 0;            // of their offsets
    };

    // The first chunk that does not end before the place.
    std::size_t chunk_of(const ParkedRecord& place) const;
    static void trim(Chunk& chunk);

    std::vector<Chunk> chunks_;
    std::size_t size_ = 0;
};

}  // namespace millrace::kafka::groups
