// SPDX-License-Identifier: Apache-2.0
//
// Caches recently appended bytes and read-back data for all segments of one event loop, within one budget. The cache
// first evicts read-back data and tiered blocks, oldest first. It evicts untiered blocks last, because tiering must
// then read them from the log again. The cache copies small appends into per-segment blocks. A large append
// arrives in blocks already, which the cache shares with the log's entry.
// Thread rule: one executor. Lifetime: the cache outlives its SegmentCaches.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include <boost/container/small_vector.hpp>

#include "common/base/bytes.h"
#include "common/model/ids.h"
#include "common/runtime/clock.h"
#include "common/runtime/permits.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/appended_piece.h"
#include "segmentstore/state/pace.h"
#include "segmentstore/state/replay_room.h"

namespace millrace::container {

class SegmentCache;

class DataCache {
public:
    explicit DataCache(std::size_t budget_bytes);
    DataCache(const DataCache&) = delete;
    DataCache& operator=(const DataCache&) = delete;
    ~DataCache();

    // The bookkeeping of a block. It counts against the budget if the block is smaller than SegmentCache::kMinBlock.
    static constexpr std::size_t kBlockOverheadBytes = 160;

    // The memory that blocks, entries and this loop's replays actually occupy.
    std::size_t bytes() const { return block_bytes_ + entry_bytes_ + lent_bytes_; }
    std::size_t budget() const { return budget_; }
    // Changes the budget, and evicts down to it.
    void set_budget(std::size_t bytes);
    // Call this once in kIdleAfter. If hardly any bytes came or went since the last call, the cache drops its oldest
    // tiered blocks and reads, down to a sixteenth of its budget.
    void shrink_if_idle();
    static constexpr std::chrono::minutes kIdleAfter{1};
    // Calls `filled` each time that another `bytes` have come into the cache.
    void on_filled(std::size_t bytes, std::function<void()> filled) {
        fill_step_ = bytes;
        on_filled_ = std::move(filled);
    }

    // Paces tiering so that containers move bytes to long-term storage before this cache must evict them.
    tiering::Pace& pace() { return pace_; }
    // See Pace::backlogged().
    bool backlogged(MonotonicTime now, std::uint64_t coming) const { return pace_.backlogged(now, coming); }

    // Identifies cached data that was read back: a log entry, or an extent of an object.
    struct ReadKey {
        ContainerId container;
        OwnerEpoch epoch;            // 0 for a log entry
        std::uint64_t number = 0;    // the entry's index, or the object's sequence number
        std::uint64_t position = 0;  // the byte offset in the object
        auto operator<=>(const ReadKey&) const = default;
    };
    // Reads may use a quarter of the budget, at most 32 MiB. The least recently used are dropped first.
    Bytes find_read(const ReadKey& key);
    void keep_read(const ReadKey& key, Bytes body);
    // Like keep_read(), but does not count towards on_filled(), so a replay takes no budget from the writers' loops.
    void keep_replayed(const ReadKey& key, Bytes body);
    bool has_read(const ReadKey& key) const { return entry_index_.contains(key); }
    // Drops the read-back data of a container that has closed.
    void forget_reads(ContainerId container);

    // Replays hold their unread bytes themselves. Each cache of the room shrinks by its part of them.
    ReplayRoom& replay_room() { return *room_; }
    // REQUIRES: nothing is lent, and `room` outlives the cache.
    void share(ReplayRoom& room) { room_ = &room; }
    void lend(std::size_t bytes);
    void take_back(std::size_t bytes);
    // Evicts down to the part of the budget that is not lent.
    void fit();

    // Limits how many replies are read back at a time, over all containers.
    Permits& loads() { return loads_; }

private:
    friend class SegmentCache;

    struct Block {
        SegmentCache* owner = nullptr;
        std::int64_t begin = 0;  // the block's offset in the segment
        std::shared_ptr<std::byte[]> memory;
        std::size_t capacity = 0;
        std::size_t used = 0;
        std::uint32_t crc = 0;       // the checksum of all its bytes, if `adopted`
        bool adopted = false;        // the block came from an AppendedPiece, so it is full
        bool moved = false;          // the block is in moved_
        std::uint64_t moved_at = 0;  // the value of uses_ when the block was moved
    };
    using Blocks = std::list<Block>;

    // Allocates the memory unless the caller brings it.
    Blocks::iterator new_block(SegmentCache& owner, std::int64_t begin, std::size_t capacity,
                               std::shared_ptr<std::byte[]> memory = nullptr);
    std::size_t unlent_budget() const;
    void make_room(std::size_t bytes);
    void evict_one();
    void count_filled(std::size_t bytes);
    void drop(Blocks::iterator block);
    void set_moved(Blocks::iterator block, bool moved);
    // The largest block that a segment should begin now, unless one append needs more.
    std::size_t fair_block_bytes() const;

    std::size_t budget_ = 0;
    std::size_t entry_budget_ = 0;
    std::size_t fill_step_ = 0;
    std::size_t filled_ = 0;  // since the last call of on_filled_
    std::function<void()> on_filled_;
    Blocks blocks_;  // oldest first
    Blocks moved_;   // blocks handed to long-term storage, oldest move first
    std::size_t block_bytes_ = 0;
    std::size_t growing_ = 0;  // the number of segments that have blocks in blocks_
    std::uint64_t uses_ = 0;   // a clock for the age of reads and moved blocks

    void drop_oldest_read();

    struct KeptEntry {
        ReadKey key;
        Bytes body;
        std::uint64_t used_at;  // the value of uses_ at the last use
    };
    std::list<KeptEntry> entries_;  // least recently used first
    std::map<ReadKey, std::list<KeptEntry>::iterator> entry_index_;
    std::size_t entry_bytes_ = 0;

    ReplayRoom own_room_;
    ReplayRoom* room_ = &own_room_;
    std::size_t lent_bytes_ = 0;  // to the replays of this loop

    Permits loads_;
    tiering::Pace pace_{budget_};
    std::size_t traffic_ = 0;  // the bytes that came in or were found since the last shrink_if_idle()
};

// Holds the newest bytes of one segment. A large merge leaves a gap.
class SegmentCache {
public:
    explicit SegmentCache(DataCache& cache) : cache_{cache} {}
    SegmentCache(const SegmentCache&) = delete;
    SegmentCache& operator=(const SegmentCache&) = delete;
    ~SegmentCache() { clear(); }

    // REQUIRES: `offset` is not before the end of the last append.
    void append(std::int64_t offset, const Bytes& bytes) { append(offset, AppendedPiece{bytes}); }
    void append(std::int64_t offset, AppendedPiece piece);
    // Returns up to `length` contiguous bytes at `offset` without copying them, or nothing on a cache miss.
    Bytes find(std::int64_t offset, std::size_t length) const;
    // Returns the CRC-32C of these bytes if the cache knows it without reading them.
    std::optional<std::uint32_t> checksum_of(std::int64_t offset, std::size_t length) const;
    // Drops blocks that lie wholly before `offset`.
    void drop_before(std::int64_t offset);
    // Records that the bytes before `offset` were handed to long-term storage. The cache evicts blocks wholly before
    // `offset` first. If the storage write fails, tiering reads them from the log again.
    void moved_before(std::int64_t offset);
    void clear();

    // A segment's blocks double from kMinBlock to kMaxBlock. They stay smaller while many segments are written.
    static constexpr std::size_t kMinBlock = 4 * 1024;
    static constexpr std::size_t kMaxBlock = 256 * 1024;

private:
    friend class DataCache;
    using Block = DataCache::Block;

    bool lies_before(DataCache::Blocks::iterator block, std::int64_t offset) const {
        return block->begin + static_cast<std::int64_t>(block->used) <= offset;
    }
    void count_unmoved(bool more);
    // The last block that begins at or before `offset`, or null.
    const Block* block_at(std::int64_t offset) const;
    // How many bytes at `offset` the last block can still take.
    std::size_t room_at(std::int64_t offset) const;
    std::size_t next_block_bytes(std::size_t needed) const;

    DataCache& cache_;
    // Sorted by offset; moved blocks come first.
    boost::container::small_vector<DataCache::Blocks::iterator, 1> blocks_;
    std::size_t unmoved_ = 0;  // the number of blocks that are not moved
};

}  // namespace millrace::container
