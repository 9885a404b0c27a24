// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/data_cache.h"

#include <algorithm>
#include <bit>

namespace millrace::container {

namespace {

constexpr std::size_t kSmallestBlock = 256;
constexpr std::size_t kBudgetPerLoad = 4 * 1024 * 1024;
// Lending more wakes every loop, so caches that share a room lend it in this many steps.
constexpr std::size_t kLendingSteps = 64;
// Adopting a block wastes the room that is left in the previous one. The new block must be this many times as large.
constexpr std::size_t kAdoptedPerUnused = 8;

std::size_t charge_for(std::size_t capacity) {
    return capacity < SegmentCache::kMinBlock ? capacity + DataCache::kBlockOverheadBytes : capacity;
}

// Tiering lets untiered bytes fill three quarters of a cache, and leaves the rest for waste. Many small blocks waste
// more, so tiering must then assume a smaller cache. Otherwise the cache evicts the very bytes that move next, and
// tiering reads a whole log entry for each event.
std::size_t bytes_for_tiering(std::size_t budget, std::size_t waste) {
    return std::clamp((budget - std::min(budget, waste)) / 3 * 4, budget / 2, budget);
}

}  // namespace

DataCache::DataCache(std::size_t budget_bytes)
    : loads_{std::clamp<std::size_t>(budget_bytes / kBudgetPerLoad, 16, 64)} {
    set_budget(budget_bytes);
}

DataCache::~DataCache() { MR_CHECK(blocks_.empty() && moved_.empty()); }

void DataCache::set_budget(std::size_t bytes) {
    own_room_.cache_bytes = budget_ = bytes;
    entry_budget_ = std::min<std::size_t>(bytes / 4, 32 * 1024 * 1024);
    pace_.set_cache_bytes(unlent_budget());
    fit();
}

std::size_t DataCache::unlent_budget() const {
    const std::size_t lent = room_->lent.load(std::memory_order_relaxed);
    if (lent == 0) return budget_;
    if (lent >= room_->cache_bytes) return 0;
    const double part = static_cast<double>(budget_) / static_cast<double>(room_->cache_bytes);
    return static_cast<std::size_t>(part * static_cast<double>(room_->cache_bytes - lent));
}

void DataCache::fit() { make_room(0); }

void DataCache::lend(std::size_t bytes) {
    lent_bytes_ += bytes;
    traffic_ += bytes;
    const std::size_t total = room_->bytes += bytes;
    if (total <= room_->lent) return;
    room_->lent = total + (room_->on_lent_more ? room_->cache_bytes / kLendingSteps : 0);
    room_->on_lent_more ? room_->on_lent_more() : fit();
}

void DataCache::take_back(std::size_t bytes) {
    lent_bytes_ -= bytes;
    const std::size_t total = room_->bytes -= bytes;
    const std::size_t step = room_->on_lent_more ? room_->cache_bytes / kLendingSteps : 0;
    if (total + 2 * step < room_->lent) room_->lent = total + step;
}

void DataCache::count_filled(std::size_t bytes) {
    traffic_ += bytes;
    if (!on_filled_) return;
    for (filled_ += bytes; filled_ >= fill_step_; filled_ -= fill_step_) on_filled_();
}

Bytes DataCache::find_read(const ReadKey& key) {
    const auto found = entry_index_.find(key);
    if (found == entry_index_.end()) return {};
    entries_.splice(entries_.end(), entries_, found->second);
    found->second->used_at = ++uses_;
    traffic_ += found->second->body.size();
    return found->second->body;
}

void DataCache::keep_read(const ReadKey& key, Bytes body) {
    count_filled(body.size());
    keep_replayed(key, std::move(body));
}

void DataCache::keep_replayed(const ReadKey& key, Bytes body) {
    if (body.size() > entry_budget_ || entry_index_.contains(key)) return;
    while (entry_bytes_ + body.size() > entry_budget_) drop_oldest_read();
    make_room(body.size());
    entry_bytes_ += body.size();
    entries_.push_back({key, std::move(body), ++uses_});
    entry_index_[key] = std::prev(entries_.end());
}

void DataCache::forget_reads(ContainerId container) {
    auto found = entry_index_.lower_bound(ReadKey{container, OwnerEpoch{}, 0, 0});
    while (found != entry_index_.end() && found->first.container == container) {
        entry_bytes_ -= found->second->body.size();
        entries_.erase(found->second);
        found = entry_index_.erase(found);
    }
}

void DataCache::drop_oldest_read() {
    entry_bytes_ -= entries_.front().body.size();
    entry_index_.erase(entries_.front().key);
    entries_.pop_front();
}

DataCache::Blocks::iterator DataCache::new_block(SegmentCache& owner, std::int64_t begin, std::size_t capacity,
                                                 std::shared_ptr<std::byte[]> memory) {
    make_room(charge_for(capacity));
    Block block;
    block.owner = &owner;
    block.begin = begin;
    block.memory = std::move(memory);
    if (!block.memory) block.memory.reset(new std::byte[capacity]);  // uninitialised on purpose
    block.capacity = capacity;
    blocks_.push_back(std::move(block));
    block_bytes_ += charge_for(capacity);
    owner.count_unmoved(true);
    // The overhead counts twice, to leave room for the blocks of the appends that are not committed yet.
    const std::size_t unused = growing_ * std::min(fair_block_bytes(), SegmentCache::kMaxBlock);
    pace_.set_cache_bytes(bytes_for_tiering(unlent_budget(), unused + 2 * kBlockOverheadBytes * blocks_.size()));
    return std::prev(blocks_.end());
}

void DataCache::make_room(std::size_t bytes) {
    const std::size_t most = unlent_budget();
    while (block_bytes_ + entry_bytes_ + bytes > most && !(entries_.empty() && moved_.empty() && blocks_.empty()))
        evict_one();
}

void DataCache::evict_one() {
    // Evict reads and moved blocks by age, so that a writer's moved blocks do not displace fresh reads. Evict
    // untiered blocks last, because tiering would have to read them from the log again.
    if (!entries_.empty() && (moved_.empty() || entries_.front().used_at < moved_.front().moved_at)) {
        drop_oldest_read();
        return;
    }
    const auto first = moved_.empty() ? blocks_.begin() : moved_.begin();
    SegmentCache& owner = *first->owner;
    // A segment's blocks are created and tiered in offset order, so its first block is the oldest.
    MR_CHECK(owner.blocks_.front() == first);
    owner.blocks_.erase(owner.blocks_.begin());
    if (owner.blocks_.empty()) owner.blocks_.shrink_to_fit();
    drop(first);
}

// Readers' positions and watermarks trickle through the cache of an idle server too.
void DataCache::shrink_if_idle() {
    if (std::exchange(traffic_, 0) > budget_ / 256) return;
    while (bytes() > budget_ / 16 && !(entries_.empty() && moved_.empty())) evict_one();
}

void DataCache::drop(Blocks::iterator block) {
    block_bytes_ -= charge_for(block->capacity);
    if (!block->moved) block->owner->count_unmoved(false);
    (block->moved ? moved_ : blocks_).erase(block);
}

void DataCache::set_moved(Blocks::iterator block, bool moved) {
    Blocks& to = moved ? moved_ : blocks_;
    to.splice(to.end(), moved ? blocks_ : moved_, block);
    block->moved = moved;
    block->moved_at = ++uses_;
    block->owner->count_unmoved(!moved);
}

// The last block of a segment is partly empty. All of these blocks together get a quarter of the budget, or else they
// would crowd out the bytes that tiering has yet to move.
std::size_t DataCache::fair_block_bytes() const {
    return std::max(kSmallestBlock, std::bit_floor(budget_ / 4 / std::max<std::size_t>(growing_, 1)));
}

void SegmentCache::count_unmoved(bool more) {
    if (more) {
        if (unmoved_++ == 0) ++cache_.growing_;
    } else {
        if (--unmoved_ == 0) --cache_.growing_;
    }
}

std::size_t SegmentCache::room_at(std::int64_t offset) const {
    if (blocks_.empty()) return 0;
    const Block& last = *blocks_.back();
    return last.begin + static_cast<std::int64_t>(last.used) < offset ? 0 : last.capacity - last.used;
}

std::size_t SegmentCache::next_block_bytes(std::size_t needed) const {
    std::size_t capacity = kMinBlock;
    if (!blocks_.empty() && !blocks_.back()->adopted)
        capacity = std::min(kMaxBlock, std::bit_floor(blocks_.back()->capacity) * 2);
    while (capacity < needed && capacity < kMaxBlock) capacity *= 2;
    return std::min(capacity, std::max(needed, cache_.fair_block_bytes()));
}

void SegmentCache::append(std::int64_t offset, AppendedPiece piece) {
    const Bytes& bytes = piece.bytes;
    cache_.count_filled(bytes.size());
    if (bytes.empty() || bytes.size() > cache_.budget() / 4) {
        // This append is too large to cache, and the older bytes are of little use without it.
        if (!bytes.empty()) clear();
        return;
    }
    if (piece.block && room_at(offset) <= bytes.size() / kAdoptedPerUnused) {
        const auto block = cache_.new_block(*this, offset, bytes.size(), std::move(piece.block));
        block->used = bytes.size();
        block->crc = piece.crc;
        block->adopted = true;
        blocks_.push_back(block);
        return;
    }
    std::size_t done = 0;
    while (done < bytes.size()) {
        const std::int64_t at = offset + static_cast<std::int64_t>(done);
        if (room_at(at) == 0) {
            // The rest of a large append leaves no room, so that the cache can adopt the next one.
            const std::size_t left = bytes.size() - done;
            const auto block = cache_.new_block(*this, at, piece.block ? left : next_block_bytes(left));
            blocks_.push_back(block);
        }
        if (blocks_.back()->moved) cache_.set_moved(blocks_.back(), false);
        Block& last = *blocks_.back();
        MR_CHECK(last.begin + static_cast<std::int64_t>(last.used) == at);
        const std::size_t take = std::min(last.capacity - last.used, bytes.size() - done);
        std::memcpy(last.memory.get() + last.used, bytes.data() + done, take);
        last.used += take;
        done += take;
    }
}

const SegmentCache::Block* SegmentCache::block_at(std::int64_t offset) const {
    const auto after = std::upper_bound(blocks_.begin(), blocks_.end(), offset,
                                        [](std::int64_t at, const auto& block) { return at < block->begin; });
    return after == blocks_.begin() ? nullptr : &**std::prev(after);
}

std::optional<std::uint32_t> SegmentCache::checksum_of(std::int64_t offset, std::size_t length) const {
    const Block* const block = block_at(offset);
    if (block == nullptr || !block->adopted || block->begin != offset || block->used != length) return std::nullopt;
    return block->crc;
}

Bytes SegmentCache::find(std::int64_t offset, std::size_t length) const {
    const Block* const found = block_at(offset);
    if (found == nullptr) return {};
    const Block& block = *found;
    const auto inside = static_cast<std::size_t>(offset - block.begin);
    if (inside >= block.used) return {};
    const std::size_t take = std::min(length, block.used - inside);
    cache_.traffic_ += take;
    return Bytes{block.memory, ByteView{block.memory.get() + inside, take}};
}

void SegmentCache::drop_before(std::int64_t offset) {
    auto kept = blocks_.begin();
    // The last block may still grow.
    while (blocks_.end() - kept > 1 && lies_before(*kept, offset)) cache_.drop(*kept++);
    blocks_.erase(blocks_.begin(), kept);
}

void SegmentCache::moved_before(std::int64_t offset) {
    auto block = std::partition_point(blocks_.begin(), blocks_.end(), [](const auto& each) { return each->moved; });
    for (; block != blocks_.end() && lies_before(*block, offset); ++block) cache_.set_moved(*block, true);
}

void SegmentCache::clear() {
    for (const auto& block : blocks_) cache_.drop(block);
    blocks_.clear();
}

}  // namespace millrace::container
