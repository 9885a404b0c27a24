// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/parked_records.h"

#include <algorithm>
#include <utility>

namespace millrace::kafka::groups {
namespace {

constexpr std::size_t kParkedInChunkMax = 256;
// Doubling would waste up to half of the memory.
constexpr std::size_t kChunkGrowth = 8;

bool lies_before(const ParkedRecord& a, const ParkedRecord& b) {
    return a.key != b.key ? a.key < b.key : a.offset < b.offset;
}

}  // namespace

std::size_t ParkedRecords::chunk_of(const ParkedRecord& place) const {
    const auto ends_before = [&place](const Chunk& one) { return lies_before(one.records.back(), place); };
    return static_cast<std::size_t>(std::ranges::partition_point(chunks_, ends_before) - chunks_.begin());
}

const ParkedRecord* ParkedRecords::next_of(std::uint64_t key, std::int64_t offset) const {
    const std::size_t index = empty() ? 0 : chunk_of({key, offset});
    if (index == chunks_.size()) return nullptr;
    const auto next = std::ranges::lower_bound(chunks_[index].records, ParkedRecord{key, offset}, lies_before);
    return next->key == key ? &*next : nullptr;
}

const ParkedRecord* ParkedRecords::find(std::uint64_t key, std::int64_t offset) const {
    const ParkedRecord* const next = next_of(key, offset);
    return next != nullptr && next->offset == offset ? next : nullptr;
}

bool ParkedRecords::has_before(std::uint64_t key, std::int64_t offset) const {
    const ParkedRecord* const first = next_of(key);
    return first != nullptr && first->offset < offset;
}

std::size_t ParkedRecords::count(std::uint64_t key, std::size_t most) const {
    std::size_t found = 0;
    visit([&](const ParkedRecord& one) { return one.key == key && ++found < most; }, {key});
    return found;
}

std::int64_t ParkedRecords::lowest_offset() const {
    return empty() ? INT64_MAX : std::ranges::min_element(chunks_, {}, &Chunk::lowest)->lowest;
}

const ParkedRecord& ParkedRecords::oldest() const {
    return *std::ranges::min_element(std::ranges::min_element(chunks_, {}, &Chunk::lowest)->records, {},
                                     &ParkedRecord::offset);
}

void ParkedRecords::visit(const std::function<bool(const ParkedRecord&)>& visitor, const ParkedRecord& from) const {
    for (std::size_t index = chunk_of(from); index < chunks_.size(); ++index) {
        const std::vector<ParkedRecord>& records = chunks_[index].records;
        if (!std::all_of(std::ranges::lower_bound(records, from, lies_before), records.end(), std::cref(visitor)))
            return;
    }
}

void ParkedRecords::trim(Chunk& chunk) {
    if (chunk.records.capacity() > chunk.records.size() + kChunkGrowth) chunk.records.shrink_to_fit();
    if (!chunk.records.empty()) chunk.lowest = std::ranges::min(chunk.records, {}, &ParkedRecord::offset).offset;
}

void ParkedRecords::insert(const ParkedRecord& record) {
    if (size_++ == 0) return chunks_.push_back({{record}, record.offset});
    const auto chunk = chunks_.begin() + static_cast<std::ptrdiff_t>(std::min(chunk_of(record), chunks_.size() - 1));
    std::vector<ParkedRecord>& records = chunk->records;
    if (records.size() == records.capacity()) records.reserve(records.size() + kChunkGrowth);
    records.insert(std::ranges::lower_bound(records, record, lies_before), record);
    chunk->lowest = std::min(chunk->lowest, record.offset);
    if (records.size() <= kParkedInChunkMax) return;
    Chunk upper{{records.begin() + kParkedInChunkMax / 2, records.end()}};
    records.resize(kParkedInChunkMax / 2);
    trim(*chunk);
    trim(*chunks_.insert(chunk + 1, std::move(upper)));
}

void ParkedRecords::erase(const ParkedRecord& record) {
    const auto chunk = chunks_.begin() + static_cast<std::ptrdiff_t>(chunk_of(record));
    chunk->records.erase(std::ranges::lower_bound(chunk->records, record, lies_before));
    --size_;
    trim(*chunk);
    if (chunk->records.empty()) chunks_.erase(chunk);
}

void ParkedRecords::erase_before(std::int64_t offset, const std::function<void(const ParkedRecord&)>& on_erase) {
    for (Chunk& chunk : chunks_) {
        if (chunk.lowest >= offset) continue;
        size_ -= std::erase_if(chunk.records, [&](const ParkedRecord& one) {
            if (one.offset < offset) on_erase(one);
            return one.offset < offset;
        });
        trim(chunk);
    }
    std::erase_if(chunks_, [](const Chunk& one) { return one.records.empty(); });
}

}  // namespace millrace::kafka::groups
