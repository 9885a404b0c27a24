// SPDX-License-Identifier: Apache-2.0
//
// Staging, routing and accounting of events.
#include "client/writer/staging.h"

#include <algorithm>
#include <utility>

#include "client/segment/retry.h"
#include "client/writer/record_frames.h"
#include "common/base/utf8.h"
#include "common/model/routing_hash.h"
#include "common/wire/records.h"

namespace millrace::client {

namespace {

// With this many blocks in flight, more small ones would only add work for the store.
constexpr std::size_t kSmallBlocksOnTheWay = 4;
// A writer with this many blocks in flight keeps the stores busy, so each segment gets only one small block.
constexpr std::size_t kBusyWriterBlocks = 256;
// A block starts with this much memory anyway.
constexpr std::size_t kGuessedBytesMin = 1024;
// The limit on bytes in flight to one segment. It exceeds the bandwidth-delay product, and bounds the resend after a
// broken connection.
constexpr std::size_t kWindowBytes = 16 * 1024 * 1024;
constexpr std::size_t kNever = SIZE_MAX;
// Spare blocks take at most this much memory. Few large blocks serve one segment, and many small ones serve thousands.
constexpr std::size_t kAllSparesBytesMax = 4 * 1024 * 1024;
constexpr std::size_t kSparesMax = 1024;
// Larger blocks are not reused, because they would waste the memory that one large event needed.
constexpr std::size_t kSpareBytesMax = 512 * 1024;

}  // namespace

Error unacknowledged_after(std::chrono::milliseconds timeout) {
    return {ErrorCode::kTimedOut, "the server has not acknowledged the events within " + spell_duration(timeout),
            Fate::kUnknown};
}

Staging::Staging(std::size_t memory_bytes, std::uint64_t seed, const std::vector<SegmentRange>& segments,
                 std::chrono::milliseconds wait_timeout)
    : memory_bytes_{memory_bytes},
      wait_timeout_{wait_timeout.count() > 0 ? std::optional{wait_timeout} : std::nullopt},
      random_{seed} {
    const MutexLock lock{mutex_};
    table_.reserve(segments.size());
    for (const SegmentRange& segment : segments) table_.push_back(Entry{segment.range.high, segment.id, nullptr});
    MR_CHECK(!table_.empty());
    if (!std::ranges::is_sorted(table_, {}, &Entry::high)) std::ranges::sort(table_, {}, &Entry::high);
    current_ = &unsettled_[generation_];
}

Staging::Slot& Staging::slot_of(SegmentId segment) { return slots_[segment]; }

Staging::Entry& Staging::route(double position) {
    // Keys are random, so this search avoids branches that the processor would mispredict.
    std::size_t at = 0;
    for (std::size_t size = table_.size(); size > 1; size -= size / 2) {
        const std::size_t is_above = table_[at + size / 2 - 1].high < position ? 1 : 0;
        at += (size / 2) & (0 - is_above);
    }
    Entry& entry = table_[at];
    if (entry.slot == nullptr) entry.slot = &slot_of(entry.segment);
    return entry;
}

Block& Staging::room_for(Slot& slot, std::size_t framed, std::uint64_t generation) {
    Block* const newest = slot.newest;
    if (newest != nullptr && newest->generation == generation && newest->has_room(framed)) return *newest;
    BlockPtr block;
    if (spare_.empty()) {
        block = std::make_shared<Block>();
    } else {
        block = std::move(spare_.back());
        spare_.pop_back();
        spare_bytes_ -= block->capacity();
    }
    // The previous block predicts the size of this one. All guesses together take at most a quarter of the memory.
    const std::size_t previous = newest != nullptr ? newest->event_bytes() : slot.taken_bytes;
    const std::size_t guess = std::min({previous + previous / 4, Block::kFullBytes, memory_bytes_ / 4 / table_.size()});
    if (guess > kGuessedBytesMin) block->reserve(guess, guess / std::max<std::size_t>(framed, 64) + 1);
    block->generation = generation;
    slot.newest = block.get();
    return *slot.staged.emplace_back(std::move(block));
}

void Staging::follow_topic(TopicKeys keys, WallTime now) {
    const MutexLock lock{mutex_};
    was_plain_ = was_plain_ || (!keys && routings_.empty());
    if (!keys) return;
    converted_at_ = now;
    if (routings_.empty() || keys->epoch > routings_.back()->epoch) routings_.push_back(std::move(keys));
}

bool Staging::may_change_routing() {
    const MutexLock lock{mutex_};
    return routings_.empty() || routings_.back()->has_kafka_hash();
}

// A key follows new partitions only once its old segment has handed its events over, so none overtakes those.
double Staging::position_of(std::string_view key, double given) {
    if (was_plain_ && !routings_.front()->has_kafka_hash() && !is_utf8(key)) {
        const double before = routing_position(key);
        return route(before).segment.epoch() < routings_.front()->epoch ? before : record_key_position(as_bytes(key));
    }
    for (const TopicKeys& routing : routings_) {
        if (!routing->has_kafka_hash() ||
            (routing != routings_.front() && route(given).segment.epoch() < routing->epoch))
            break;
        given = routing->position_of(as_bytes(key));
    }
    return given;
}

Staging::Entry& Staging::add(double position, std::optional<std::string_view> key, ByteView head,
                             std::string_view payload, Block::Acknowledged&& acknowledged, std::uint64_t generation) {
    if (key && !routings_.empty()) {
        position = position_of(*key, position);
        // If the key makes the record too large, its segment's writer fails it.
        if (head.empty()) {
            made_head_.clear();
            put_record_head({key, payload}, converted_at_, made_head_);
            head = made_head_.view();
        }
    }
    const std::size_t framed = head.empty() ? Block::framed_bytes(payload.size()) : head.size() + payload.size();
    Entry& entry = route(position);
    Block& block = room_for(*entry.slot, framed, generation);
    const std::size_t before = block.memory_bytes();
    if (head.empty()) {
        block.add(position, payload, std::move(acknowledged));
        if (key) block.keep_key(*key);
    } else {
        block.add_record(position, head, payload, std::move(acknowledged));
    }
    outstanding_bytes_ += block.memory_bytes() - before;
    entry.slot->staged_bytes += framed;
    return entry;
}

Result<Staging::Written> Staging::write(std::optional<double> position, std::string_view payload,
                                        Block::Acknowledged acknowledged, WhenFull when_full, ByteView record_head,
                                        std::optional<std::string_view> key) {
    const MutexLock lock{mutex_};
    if (when_full == WhenFull::kWait && is_full()) {
        ++waiting_for_space_;
        const bool has_room = space_.wait(mutex_, wait_timeout_, [this]() MR_REQUIRES(mutex_) { return !is_full(); });
        --waiting_for_space_;
        if (!has_room) {
            return Error{ErrorCode::kTimedOut,
                         "the writer has not taken the event, because earlier ones have filled "
                         "its memory for WriterOptions::wait_timeout"}
                .not_applied();
        }
    }
    if (failure_) return *failure_;
    if (refusal_) return *refusal_;
    if (when_full == WhenFull::kLeave && outstanding_bytes_ >= memory_bytes_) return Written{{}, false, false};

    // The old routings only keep new events behind those that wait for older segments.
    if (routings_.size() > 1 && outstanding_bytes_ == 0) routings_ = {routings_.back()};
    const Entry& entry =
        add(position ? *position : random_.unit(), key, record_head, payload, std::move(acknowledged), generation_);
    Slot& slot = *entry.slot;
    ++*current_;
    event_bytes_ += Block::kEventHeaderBytes + payload.size();

    Written written{entry.segment, false};
    if (slot.staged_bytes >= slot.wake_at && !slot.woken) {
        slot.woken = true;
        woken_.push_back(entry.segment);
        written.wake = !std::exchange(wake_posted_, true);
    }
    return written;
}

std::uint64_t Staging::begin_flush() {
    const MutexLock lock{mutex_};
    // Nothing was staged since the last flush, so wait for the same generation.
    if (*current_ == 0) return generation_ - 1;
    const std::uint64_t flush = generation_;
    current_ = &unsettled_[++generation_];
    return flush;
}

bool Staging::flushed_locked(std::uint64_t flush) {
    // Settled generations are erased, but the current generation always has an entry.
    return unsettled_.begin()->first > flush;
}

bool Staging::flushed(std::uint64_t flush) {
    const MutexLock lock{mutex_};
    return flushed_locked(flush);
}

Result<void> Staging::wait_flushed(std::uint64_t flush, std::optional<std::chrono::milliseconds> timeout) {
    if (!timeout) timeout = wait_timeout_;
    const MutexLock lock{mutex_};
    ++waiting_for_flush_;
    const bool is_flushed = settled_.wait(mutex_, timeout, [&]() MR_REQUIRES(mutex_) { return flushed_locked(flush); });
    --waiting_for_flush_;
    if (!is_flushed) return unacknowledged_after(timeout.value());
    if (failure_) return *failure_;
    return ok();
}

void Staging::when_ready(Ready ready) {
    const MutexLock lock{mutex_};
    ready_.add(std::move(ready));
    if (!is_full()) ready_.fire();
}

std::optional<Error> Staging::failure() {
    const MutexLock lock{mutex_};
    return failure_;
}

Staging::Totals Staging::totals() {
    const MutexLock lock{mutex_};
    return {acknowledged_events_, outstanding_bytes_, failed_events_, table_.size(), event_bytes_};
}

std::vector<SegmentId> Staging::take_woken() {
    const MutexLock lock{mutex_};
    wake_posted_ = false;
    for (const SegmentId segment : woken_) {
        // A replaced segment may still be in the list.
        if (const auto found = slots_.find(segment); found != slots_.end()) found->second.woken = false;
    }
    return std::exchange(woken_, {});
}

BlockPtr Staging::take(SegmentId segment, OnTheWay on_the_way) {
    const MutexLock lock{mutex_};
    Slot& slot = slot_of(segment);
    const bool window_open = on_the_way.bytes < kWindowBytes;
    const std::size_t small_blocks = on_the_way.writer_blocks < kBusyWriterBlocks ? kSmallBlocksOnTheWay : 1;
    const bool few = on_the_way.blocks < small_blocks && window_open;
    const bool full = slot.staged.size() > 1 || slot.staged_bytes >= Block::kFullBytes;
    if (!slot.staged.empty() && (few || (full && window_open))) {
        BlockPtr block = std::move(slot.staged.front());
        slot.staged.erase(slot.staged.begin());
        if (slot.staged.empty()) slot.newest = nullptr;
        slot.taken_bytes = block->event_bytes();
        slot.staged_bytes -= block->event_bytes();
        return block;
    }
    // A closed window needs no wake-up: the acknowledgement that opens it runs on the executor anyway.
    slot.wake_at = few ? 1 : window_open ? Block::kFullBytes : kNever;
    return nullptr;
}

bool Staging::not_ready(SegmentId segment, bool wake) {
    const MutexLock lock{mutex_};
    Slot& slot = slot_of(segment);
    slot.wake_at = wake ? 1 : kNever;
    return !slot.staged.empty();
}

void Staging::settle(Blocks blocks, bool acknowledged) {
    const Waiters waiters = settle_locking(blocks, acknowledged);
    // A thread that woke under the lock would at once sleep again, until the lock is free.
    if (waiters.for_space) space_.notify_all();
    if (waiters.for_flush) settled_.notify_all();
}

Staging::Waiters Staging::settle_locking(Blocks& blocks, bool acknowledged) {
    const MutexLock lock{mutex_};
    bool ends_generation = false;
    for (BlockPtr& block : blocks) {
        outstanding_bytes_ -= block->memory_bytes();
        (acknowledged ? acknowledged_events_ : failed_events_) += block->events();
        const auto generation = unsettled_.find(block->generation);
        MR_CHECK(generation != unsettled_.end() && generation->second >= block->events());
        generation->second -= block->events();
        if (generation->second == 0 && block->generation != generation_) {
            unsettled_.erase(generation);
            ends_generation = true;
        }
        // The connection's send queue may still hold the block if it was being resent when the acknowledgement arrived.
        const bool has_room = spare_.size() < kSparesMax && spare_bytes_ < kAllSparesBytesMax;
        if (block.use_count() == 1 && has_room && block->capacity() <= kSpareBytesMax) {
            block->clear();
            spare_bytes_ += block->capacity();
            spare_.push_back(std::move(block));
        }
    }
    if (!is_full()) ready_.fire();
    return {waiting_for_space_ > 0 && outstanding_bytes_ < memory_bytes_, waiting_for_flush_ > 0 && ends_generation};
}

std::vector<SegmentRange> Staging::replace(SegmentId sealed, Blocks unacknowledged,
                                           const std::vector<SegmentRange>& successors) {
    const MutexLock lock{mutex_};
    Slot& old = slot_of(sealed);

    // Reroute only the sealed segment's own keys. In a merge, the other predecessor's keys move when its own events do.
    std::vector<Entry> table;
    table.reserve(table_.size() + successors.size());
    // Merge adjacent entries, or the table would keep every bound of every epoch.
    const auto add = [&table](const Entry& entry) {
        if (!table.empty() && table.back().segment == entry.segment) table.pop_back();
        table.push_back(entry);
    };
    std::vector<SegmentRange> heirs;
    double low = 0.0;
    for (const Entry& entry : table_) {
        if (entry.segment != sealed) {
            add(entry);
        } else {
            bool covered = false;
            for (const SegmentRange& successor : successors) {
                if (successor.range.high <= low || successor.range.low >= entry.high) continue;
                const double high = std::min(successor.range.high, entry.high);
                add(Entry{high, successor.id, &slot_of(successor.id)});
                if (heirs.empty() || heirs.back() != successor) heirs.push_back(successor);
                covered = high == entry.high;
            }
            MR_CHECK(covered);
        }
        low = entry.high;
    }
    table_ = std::move(table);

    const bool keys_move = routings_.size() > (was_plain_ ? 0 : 1);
    for (BlockPtr& block : old.staged) unacknowledged.push_back(std::move(block));
    for (BlockPtr& block : unacknowledged) {
        for (Block::Event& event : block->dissolve()) {
            ByteView head;
            if (wire::is_record(event.framed)) {
                const wire::RecordHead parsed = wire::parse_record_head(event.framed).value();
                head = event.framed.first(parsed.size);
                event.key = parsed.key;
            }
            const ByteView payload = event.framed.subspan(std::max(head.size(), Block::kEventHeaderBytes));
            const Entry& entry = this->add(event.position, event.key, head, as_text(payload),
                                           std::move(event.acknowledged), block->generation);
            // New partitions may give the key to a segment that is no successor.
            if (keys_move && !std::exchange(entry.slot->woken, true)) woken_.push_back(entry.segment);
        }
        outstanding_bytes_ -= block->memory_bytes();
    }
    slots_.erase(sealed);
    if (routings_.size() > 1) {
        const auto is_old = [epoch = routings_.back()->epoch](const auto& one) { return one.first.epoch() < epoch; };
        if (std::ranges::none_of(slots_, is_old)) routings_ = {routings_.back()};
    }
    return heirs;
}

void Staging::refuse(Error error) {
    const MutexLock lock{mutex_};
    if (!refusal_) refusal_.emplace(std::move(error));
    ready_.fire();
    space_.notify_all();
}

void Staging::fail(Error error) {
    const MutexLock lock{mutex_};
    if (!failure_) failure_.emplace(std::move(error));
    ready_.fire();
    space_.notify_all();
    settled_.notify_all();
}

Blocks Staging::surrender(SegmentId segment) {
    const MutexLock lock{mutex_};
    Slot& slot = slot_of(segment);
    slot.staged_bytes = 0;
    slot.newest = nullptr;
    return std::exchange(slot.staged, {});
}

std::vector<SegmentId> Staging::used_segments() {
    const MutexLock lock{mutex_};
    std::vector<SegmentId> used;
    for (const auto& [segment, slot] : slots_) used.push_back(segment);
    return used;
}

}  // namespace millrace::client
