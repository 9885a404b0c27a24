// SPDX-License-Identifier: Apache-2.0
//
// The last receipts of the writers that have changed a container's tables most recently (docs/formats/tables.md). They
// depend only on the changelog, so every owner of the container has the same ones.
// Thread rule: the container's executor.
#pragma once

#include <map>
#include <optional>

#include "segmentstore/tables/formats.h"

namespace millrace::container {
class Container;
}

namespace millrace::tables {

// Returns an offset such that every later change lies at or after it, also after a failover.
std::int64_t ticket_of(const container::Container& container);

class Receipts {
public:
    // About 200 bytes each. A retry has a known fate unless this many other writers have made a change since its
    // ticket.
    static constexpr std::size_t kMax = 4096;

    const Receipt* find(TableId table, std::int64_t writer) const;
    // Whether no receipt of a change at or after this offset was evicted.
    bool is_complete_from(std::int64_t offset) const;
    // Replaces the writer's receipt. Returns that of another writer if it has evicted one.
    std::optional<Receipt> add(Receipt receipt);

private:
    std::map<std::int64_t, Receipt> by_offset_;
    std::map<std::pair<TableId, std::int64_t>, std::int64_t> offsets_;  // by table and writer
};

}  // namespace millrace::tables
