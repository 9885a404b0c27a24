// SPDX-License-Identifier: Apache-2.0
//
// Keeps recently appended bytes of all segments of a process, and what was read back, within one budget. It first gives
// up, by age, what was read back and what long-term storage has already; then the oldest blocks that have not moved
// there, which must be read from the log again for that. Appended bytes are copied into blocks that belong to one
// segment. A slice of a received frame would keep the whole frame in memory, and frames count against another budget,
// for which connections wait. Thread rule: one executor. Lifetime: the cache outlives its SegmentCaches.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/model/ids.h"
#include "common/runtime/clock.h"
#include "common/runtime/permits.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/tiering/pace.h"

namespace millrace::container {

class SegmentCache;

class DataCache {
public:
    explicit DataCache(std::size_t budget_bytes);
    DataCache(const DataCache&) = delete;
    DataCache& operator=(const DataCache&) = delete;
    ~DataCache();

    // Real memory held: blocks and entries.
    std::size_t bytes() const { return block_bytes_ + entry_bytes_; }
    std::size_t budget() const { return budget_; }

    // Decides when containers move bytes to long-term storage: before this cache has to give them up.
    tiering::Pace& pace() { return pace_; }
    // See Pace::backlogged().
    bool backlogged(MonotonicTime now, std::uint64_t coming) const { return pace_.backlogged(now, coming); }

    // Names an entry of a log or an extent of an object that was read back.
    struct ReadKey {
        ContainerId container;
        OwnerEpoch epoch;            // 0: of the log
        std::uint64_t number = 0;    // the entry's index, or the object's sequence number
        std::uint64_t position = 0;  // in the object
        auto operator<=>(const ReadKey&) const = default;
    };
    // Holds a part of the memory for bytes that were read ahead and that nobody has asked for yet.
    class AheadShare {
    public:
        AheadShare(DataCache& cache, std::size_t bytes) : cache_{&cache}, bytes_{bytes} { cache.ahead_bytes_ += bytes; }
        AheadShare(AheadShare&& other) noexcept : cache_{std::exchange(other.cache_, nullptr)}, bytes_{other.bytes_} {}
        AheadShare& operator=(AheadShare&&) = delete;
        ~AheadShare() {
            if (cache_ != nullptr) cache_->ahead_bytes_ -= bytes_;
        }

    private:
        DataCache* cache_;
        std::size_t bytes_;
    };
    // Nothing when half of the memory for reads is taken so: with many readers, bytes that were read ahead would be
    // dropped before they are asked for.
    std::optional<AheadShare> share_for_ahead(std::size_t bytes);

    // Reads may use a quarter of the budget, at most 32 MiB. The least recently used are dropped first.
    Bytes find_read(const ReadKey& key);
    // `ahead`: nobody has asked for it yet; the first find_read() gives the share back.
    void keep_read(const ReadKey& key, Bytes body, std::optional<AheadShare> ahead = std::nullopt);
    bool has_read(const ReadKey& key) const { return entry_index_.contains(key); }
    // The container is closed: nobody will ask for what was read back for it.
    void forget_reads(ContainerId container);

    // Limits how many replies are read back at a time, over all containers.
    Permits& loads() { return loads_; }

private:
    friend class SegmentCache;

    struct Block {
        SegmentCache* owner = nullptr;
        std::int64_t begin = 0;  // offset in the segment
        std::shared_ptr<std::byte[]> memory;
        std::size_t capacity = 0;
        std::size_t used = 0;
        bool moved = false;          // among moved_
        std::uint64_t moved_at = 0;  // by uses_
    };
    using Blocks = std::list<Block>;

    Blocks::iterator new_block(SegmentCache& owner, std::int64_t begin, std::size_t capacity);
    void make_room(std::size_t bytes);
    void drop(Blocks::iterator block);
    void set_moved(Blocks::iterator block);

    const std::size_t budget_;
    const std::size_t entry_budget_;
    Blocks blocks_;  // oldest first
    Blocks moved_;   // those whose bytes were handed to long-term storage, in that order
    std::size_t block_bytes_ = 0;
    std::uint64_t uses_ = 0;  // a clock for the age of reads and moved blocks

    void drop_oldest_read();

    struct KeptEntry {
        ReadKey key;
        Bytes body;
        std::optional<AheadShare> ahead;
        std::uint64_t used_at;  // by uses_
    };
    std::size_t ahead_bytes_ = 0;
    std::list<KeptEntry> entries_;  // least recently used first
    std::map<ReadKey, std::list<KeptEntry>::iterator> entry_index_;
    std::size_t entry_bytes_ = 0;

    Permits loads_{16};
    tiering::Pace pace_{budget_};
};

// Holds the newest bytes of one segment. A large merge leaves a gap.
class SegmentCache {
public:
    explicit SegmentCache(DataCache& cache) : cache_{cache} {}
    SegmentCache(const SegmentCache&) = delete;
    SegmentCache& operator=(const SegmentCache&) = delete;
    ~SegmentCache() { clear(); }

    // REQUIRES: `offset` is not before the end of the last append.
    void append(std::int64_t offset, const Bytes& bytes);
    // Up to `length` contiguous bytes from `offset`, not copied; empty when they are not here.
    Bytes find(std::int64_t offset, std::size_t length) const;
    // Drops blocks that lie wholly before `offset`.
    void drop_before(std::int64_t offset);
    // The bytes before `offset` were handed to long-term storage: blocks that lie wholly before it are given up before
    // others. If the storage fails to keep them, they are read from the log again.
    void moved_before(std::int64_t offset);
    void clear();

    static constexpr std::size_t kMinBlock = 4 * 1024;
    static constexpr std::size_t kMaxBlock = 256 * 1024;

private:
    friend class DataCache;
    using Block = DataCache::Block;

    bool lies_before(DataCache::Blocks::iterator block, std::int64_t offset) const {
        // The last block may still be filled.
        return block != blocks_.back() && block->begin + static_cast<std::int64_t>(block->used) <= offset;
    }

    DataCache& cache_;
    std::vector<DataCache::Blocks::iterator> blocks_;  // by offset; those that moved first
};

}  // namespace millrace::container
