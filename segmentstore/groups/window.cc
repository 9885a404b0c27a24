// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/window.h"

#include <algorithm>
#include <string_view>

#include "common/model/routing_hash.h"
#include "common/runtime/mutant.h"

namespace millrace::kafka::groups {
namespace {

constexpr std::size_t kShownKeyBytes = 256;

}  // namespace

std::uint64_t key_hash(ByteView key) { return murmur3_x64_128(key, 0); }

Record Window::Slot::record() const {
    ByteView rest{bytes.get(), size};
    const auto take = [&rest](std::int32_t length) -> std::optional<ByteView> {
        if (length < 0) return std::nullopt;
        const auto taken = static_cast<std::size_t>(length);
        return std::exchange(rest, rest.subspan(taken)).first(taken);
    };
    return {0, timestamp, take(key_size), take(value_size), {headers, rest}};
}

Window::Window(Queue& queue, ShareSettings settings, Time now) : queue_{queue}, settings_{settings} {
    configure(std::move(settings));
    restart_times(now);
}

void Window::configure(ShareSettings settings) {
    const bool reads_anew =
        settings.is_ordered != settings_.is_ordered || settings.is_committed != settings_.is_committed;
    if (reads_anew) forget_from(0);
    settings_ = std::move(settings);
    follow_order(reads_anew);
    relist();
    if (settings_.dead_letters.empty()) end_dying();
}

std::size_t Window::capacity() const { return std::clamp<std::size_t>(limit_ / 2 / kSlotWeight, 4, kWindowRecordsMax); }

bool Window::has_room(std::size_t quarters) const {
    if (!keeps_bytes_ && sizes_ >= kWindowBytesMax) return false;
    return counted() < capacity() / 4 * quarters && (!keeps_bytes_ || usual_sizes_ <= limit_ / 8 * quarters);
}

// The records that must wait leave some room for those that workers can take.
bool Window::fits(const Slot& slot) const {
    const bool is_urgent = slot.lane == kUsual || needed_.contains(slot.offset);
    return keeps_bytes_ && bytes_ + slot.size <= limit_ / 4 * (is_urgent ? 3 : 2);
}

std::optional<Window::Lack> Window::lacking(bool may_pay) const {
    if (!keeps_bytes_) return std::nullopt;
    const auto lack_of = [&](const Slot& slot, bool is_next) -> std::optional<Lack> {
        if (fits(slot) || !slot.is_read) return Lack{slot.offset};
        if (!is_next || !may_pay) return std::nullopt;
        return Lack{slot.offset, std::max<std::size_t>(slot.size, 1)};
    };
    if (const auto lack = needed_.empty() ? std::nullopt : lack_of(slots_.at(*needed_.begin()), true)) return lack;
    for (const Lane lane : {kUsual, kFailedOften, kCrashed}) {
        const Waiting& waiting = lanes_[lane];
        const auto next = next_in(waiting.unread, lane);
        if (next == waiting.unread.end() || room_in(lane) == 0) continue;
        const bool is_next = next_in(waiting.ready, lane) == waiting.ready.end() ||
                             (lane == kUsual && next->first < waiting.ready.begin()->first);
        if (const auto lack = lack_of(*next->second, is_next)) return lack;
    }
    if (due_backlogs_.empty() || due_backlogs_.begin()->first >= filled()) return std::nullopt;
    if (!has_room(3) && !lanes_[kUsual].is_empty()) return std::nullopt;
    return Lack{due_backlogs_.begin()->first};
}

bool Window::offer(Read& read, std::int64_t offset, const Record& record, bool has_log_time) {
    if (offset < read.cursor) return true;
    pass(read, offset);
    if (offset == shown_key_.offset) {
        shown_key_ = {offset, true};
        if (record.key) shown_key_.key = as_text(*record.key).substr(0, kShownKeyBytes);
    }
    if (const auto found = offset < filled_ ? slots_.find(offset) : slots_.end(); found != slots_.end()) {
        if (!found->second.bytes && !found->second.is_deleted)
            keep_if_useful(read, found->second, record, has_log_time);
    } else if (const Mark mark = queue_.mark_at(offset); offset < filled_ || mark.state == RecordState::kFinished) {
        filled_ = std::max(filled_, offset + 1);
        if (recall(read, offset, record)) admit(read, offset, {}, record, has_log_time);
    } else if (mark != Mark{} || !extend_backlog(read, offset, record)) {
        if (!has_room()) return false;
        filled_ = offset + 1;
        admit(read, offset, mark, record, has_log_time);
    }
    read.cursor = offset + 1;
    return true;
}

void Window::pass(Read& read, std::int64_t end) {
    if (end <= read.cursor) return;
    const std::int64_t first = std::exchange(read.cursor, end);
    for (const Queue::Run& run : queue_.runs(filled_, end)) {
        for (std::int64_t offset = run.first; offset < run.end && run.mark.state != RecordState::kFinished; ++offset) {
            add(offset, run.mark);
            if (settings_.is_ordered && run.mark.state == RecordState::kLocked &&
                !MR_MUTANT("queues.deleted_lock_frees_key"))
                barriers_.insert(offset);
        }
    }
    filled_ = std::max(filled_, end);
    for (auto one = slots_.lower_bound(first); one != slots_.end() && one->first < end; ++one) {
        unlist(one->second);
        drop(one->second);
        needed_.erase(one->first);
        one->second.is_deleted = true;
        list(one->second);
    }
    if (shown_key_.offset >= first && shown_key_.offset < end) shown_key_ = {};
    finish_deleted(first, end);
    // The next finish would do this too, but none may come.
    const std::int64_t behind = slots_.empty() ? 0 : slots_.rbegin()->first + 1;
    if (slots_.empty() || !queue_.runs(behind, filled_).empty()) finish(behind, filled_);
}

const Window::Slot* Window::need(std::int64_t offset) {
    const auto found = slots_.find(offset);
    if (found == slots_.end()) return nullptr;
    if (found->second.bytes || found->second.is_deleted) return &found->second;
    needed_.insert(offset);
    return nullptr;
}

bool Window::has_bytes(std::int64_t offset) const {
    const auto found = slots_.find(offset);
    return found != slots_.end() && found->second.bytes;
}

void Window::drop_bytes(std::int64_t first, std::int64_t end) {
    if (shown_key_.offset >= first && shown_key_.offset < end) shown_key_ = {shown_key_.offset};
    for (auto one = slots_.lower_bound(first); one != slots_.end() && one->first < end; ++one) {
        if (!one->second.bytes) continue;
        unlist(one->second);
        drop(one->second);
        list(one->second);
    }
}

void Window::set_limit(std::size_t bytes, bool keeps_bytes) {
    if (std::exchange(keeps_bytes_, keeps_bytes) && !keeps_bytes) drop_bytes();
    // The limit follows the number of windows, which changes all the time.
    if (bytes <= limit_ && bytes >= limit_ / 4 * 3) return;
    if (std::exchange(limit_, bytes) < bytes) return;
    while (counted() > capacity()) forget_from(slots_.rbegin()->first);
    for (auto one = slots_.rbegin(); bytes_ > limit_ / 4 * 3; ++one) drop_bytes(one->first, one->first + 1);
    chains_.rehash(0);
}

std::optional<Queue::Run> Window::worst() const {
    std::optional<Queue::Run> found;
    if (queue_.failed() == 0) return found;
    for (const Queue::Run& run : queue_.runs()) {
        if (has_failed(run.mark) && !is_dying(run.mark.state) &&
            (!found || run.mark.deliveries > found->mark.deliveries))
            found = run;
    }
    queue_.parked().visit([&](const ParkedRecord& one) {
        if (has_failed({one.state, one.deliveries}) && !is_dying(one.state) &&
            (!found || one.deliveries > found->mark.deliveries))
            found = {{one.offset, one.offset + 1, {one.state, one.deliveries}}, pause_end(one)};
        return true;
    });
    return found;
}

void Window::want_key(std::int64_t offset) {
    if (offset != shown_key_.offset) shown_key_ = {offset};
}

std::optional<std::int64_t> Window::lacking_key() const {
    if (shown_key_.is_read || shown_key_.offset < 0 || shown_key_.offset >= filled()) return std::nullopt;
    const auto found = slots_.find(shown_key_.offset);
    const bool may_exist = found == slots_.end() ? !queue_.parked().empty() : !found->second.is_deleted;
    return may_exist ? std::optional{shown_key_.offset} : std::nullopt;
}

std::optional<std::string> Window::key_of(std::int64_t offset) const {
    return offset == shown_key_.offset ? shown_key_.key : std::nullopt;
}

Window::Slot& Window::add(std::int64_t offset, const Mark& mark) {
    Slot slot{.offset = offset, .deliveries = mark.deliveries, .state = mark.state};
    // Nothing says how its earlier locks have ended, and it gets no further try.
    if (slot.has_failed() && is_last_try(slot.deliveries)) slot.lapses = 1;
    return slots_.emplace_hint(slots_.end(), offset, std::move(slot))->second;
}

void Window::admit(const Read& read, std::int64_t offset, const Mark& mark, const Record& record, bool has_log_time) {
    Slot& slot = add(offset, mark);
    // Key order may begin while the record is parked.
    slot.hash = record.key ? key_hash(*record.key) : ~static_cast<std::uint64_t>(offset);
    if (settings_.is_ordered && record.key) link(slot, slot.hash);
    keep_if_useful(read, slot, record, has_log_time);
}

void Window::link(Slot& slot, std::uint64_t key) {
    Chain& chain = chains_[slot.key.emplace(key)];
    // A record from a closed backlog precedes the later ones of its key.
    for (slot.before = chain.last; slot.before != nullptr && slot.before->offset > slot.offset;)
        slot.behind = std::exchange(slot.before, slot.before->before);
    (slot.before != nullptr ? slot.before->behind : chain.first) = &slot;
    (slot.behind != nullptr ? slot.behind->before : chain.last) = &slot;
    if (slot.behind != nullptr) unlist(*slot.behind);
    ++chain.size;
    review(key);
}

Window::Place Window::erase(Place place) {
    Slot& slot = place->second;
    unlist(slot);
    drop(slot);
    sizes_ -= slot.size;
    set_turn(slot, kNoTurn);
    leave_reply(slot);
    forget_failure(slot);
    if (slot.is_isolated) --isolated_;
    needed_.erase(slot.offset);
    barriers_.erase(slot.offset);
    if (slot.offset == shown_key_.offset) shown_key_ = {};
    if (slot.key) {
        const auto chain = chains_.find(*slot.key);
        (slot.before != nullptr ? slot.before->behind : chain->second.first) = slot.behind;
        (slot.behind != nullptr ? slot.behind->before : chain->second.last) = slot.before;
        if (--chain->second.size == 0) chains_.erase(chain);
        if (slot.behind != nullptr) list(*slot.behind);
        review(*slot.key);
    }
    return slots_.erase(place);
}

void Window::forget_from(std::int64_t offset) {
    while (!slots_.empty() && slots_.rbegin()->first >= offset) erase(std::prev(slots_.end()));
    filled_ = std::min(filled_, offset);
}

bool Window::must_wait(std::int64_t offset, std::uint64_t key) const {
    const Backlog* const backlog = queue_.backlog(key);
    return (backlog != nullptr && backlog->first <= offset) ||
           (queue_.parked().has_before(key, offset) && !MR_MUTANT("queues.overtakes_parked")) ||
           (is_held_ && is_held_(offset, key));
}

void Window::list(Slot& slot) {
    if (is_dying(slot.state)) dying_.insert(slot.offset);
    if (slot.state != RecordState::kWaiting || slot.is_deleted || slot.lane != kNoLane) return;
    if (slot.before != nullptr && !MR_MUTANT("queues.two_records_of_a_key")) return;
    if (slot.key && must_wait(slot.offset, *slot.key)) return;
    Waiting& waiting = lanes_[slot.lane = lane_of(slot.deliveries, slot.lapses)];
    auto& records = slot.bytes ? waiting.ready : waiting.unread;
    records.emplace_hint(records.end(), slot.offset, &slot);
    if (slot.lane == kUsual) usual_sizes_ += slot.size;
    if (slot.deliveries >= kUsualDeliveryLimit) ++failing_ready_;
}

void Window::unlist(Slot& slot) {
    if (is_dying(slot.state)) dying_.erase(slot.offset);
    const Lane lane = std::exchange(slot.lane, kNoLane);
    if (lane == kNoLane) return;
    auto& records = slot.bytes ? lanes_[lane].ready : lanes_[lane].unread;
    records.erase(records.begin()->second == &slot ? records.begin() : records.find(slot.offset));
    if (lane == kUsual) usual_sizes_ -= slot.size;
    if (slot.deliveries >= kUsualDeliveryLimit) --failing_ready_;
}

void Window::relist() {
    for (auto& [offset, slot] : slots_) {
        unlist(slot);
        list(slot);
    }
    for (const auto& [key, backlog] : queue_.backlogs()) review(key);
    rescan();
}

// Also lists the slot. REQUIRES: it has no bytes.
void Window::keep_if_useful(const Read& read, Slot& slot, const Record& record, bool has_log_time) {
    const ByteView key = record.key.value_or(ByteView{});
    const ByteView value = record.value.value_or(ByteView{});
    const std::size_t size = key.size() + value.size() + record.headers.bytes.size();
    unlist(slot);
    sizes_ += size - std::exchange(slot.size, static_cast<std::uint32_t>(size));
    slot.headers = record.headers.count;
    slot.timestamp = record.timestamp;
    slot.has_log_time = has_log_time;
    slot.offset_delta = record.offset_delta;
    slot.is_read = true;
    // Most records fit whatever their lane, and so are listed only once.
    if (!fits(slot) || slot.has_failed()) list(slot);
    const Slot& first = slot.before == nullptr ? slot : *chains_.at(*slot.key).first;
    // After a failover, the holder of a lock asks for its record again.
    const bool comes_soon = slot.lane != kNoLane || (slot.state == RecordState::kWaiting && !first.has_failed()) ||
                            (slot.state == RecordState::kLocked && slot.offset + 1 == filled_);
    const bool is_useful =
        comes_soon || needed_.contains(slot.offset) || (is_dying(slot.state) && settings_.copies_dead);
    if ((is_useful && fits(slot)) || (read.is_paid && slot.offset == read.first)) {
        unlist(slot);
        needed_.erase(slot.offset);
        bytes_ += size;
        slot.key_size = record.key ? static_cast<std::int32_t>(key.size()) : -1;
        slot.value_size = record.value ? static_cast<std::int32_t>(value.size()) : -1;
        slot.bytes = std::make_unique_for_overwrite<std::byte[]>(size);
        std::byte* at = slot.bytes.get();
        for (const ByteView part : {key, value, record.headers.bytes}) at = std::copy(part.begin(), part.end(), at);
    }
    list(slot);
}

void Window::drop(Slot& slot) {
    if (slot.bytes) bytes_ -= slot.size;
    slot.bytes.reset();
}

void Window::finish_deleted(std::int64_t first, std::int64_t end) {
    for (auto next = slots_.lower_bound(first); next != slots_.end() && next->first < end;) {
        const Slot& slot = (next++)->second;
        if (!slot.is_deleted || slot.state == RecordState::kLocked || is_dying(slot.state)) continue;
        lose({slot.offset, slot.offset + 1, 1});
        finish(slot.offset, slot.offset + 1);
    }
}

// The range grows over the offsets without slots around it, so that finished runs merge.
void Window::finish(std::int64_t first, std::int64_t end) {
    auto next = slots_.lower_bound(first);
    if (first <= filled_) first = next == slots_.begin() ? 0 : std::prev(next)->first + 1;
    while (next != slots_.end() && next->first < end) next = erase(next);
    queue_.put({{first, next == slots_.end() ? std::max(end, filled_) : next->first, {RecordState::kFinished}}});
}

}  // namespace millrace::kafka::groups
