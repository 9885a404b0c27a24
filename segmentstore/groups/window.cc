// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/window.h"

#include <algorithm>
#include <string_view>

#include "common/runtime/mutant.h"

namespace millrace::kafka::groups {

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
    if (settings.is_ordered != settings_.is_ordered || settings.is_committed != settings_.is_committed) {
        while (!slots_.empty()) erase(std::prev(slots_.end()));
        filled_ = 0;
    }
    settings_ = std::move(settings);
    if (!settings_.dead_letters.empty() || queue_.dying() == 0) return;
    for (const Queue::Run& run : queue_.runs()) {
        if (is_dying(run.mark.state)) give_up(run, RecordState::kFinished);
    }
}

bool Window::has_room(std::size_t quarters) const {
    return slots_.empty() || (slots_.size() < kWindowRecordsMax / 4 * quarters && weight() < limit_ / 4 * quarters &&
                              (keeps_bytes_ || sizes_ < kWindowBytesMax));
}

std::optional<std::int64_t> Window::lacking() const {
    if (!needed_.empty()) return *needed_.begin();
    if (unread_.empty() || !keeps_bytes_) return std::nullopt;
    // The later records of its key may have filled the window.
    const bool is_oldest = ready_.empty() || (*unread_.begin() < ready_.begin()->first && weight() < limit_ * 3 / 2);
    return is_oldest || weight() < limit_ / 4 * 3 ? std::optional{*unread_.begin()} : std::nullopt;
}

bool Window::offer(std::int64_t& cursor, std::int64_t offset, const Record& record, bool has_log_time) {
    if (offset < cursor) return true;
    pass(cursor, offset);
    if (offset < filled_) {
        cursor = offset + 1;
        const auto found = slots_.find(offset);
        if (found == slots_.end() || found->second.bytes || found->second.is_deleted) return true;
        Slot& slot = found->second;
        const bool is_useful = unread_.contains(offset) ? ready_.empty() || weight() < limit_ * 3 / 2
                                                        : slot.deliveries == 0 && weight() < limit_;
        if (!needed_.contains(offset) && !(is_useful && keeps_bytes_)) return true;
        unlist(slot);
        keep(slot, record);
        list(slot);
        return true;
    }
    const Mark mark = queue_.mark_at(offset);
    if (mark.state != RecordState::kFinished && !has_room()) return false;
    cursor = filled_ = offset + 1;
    if (mark.state == RecordState::kFinished) return true;
    Slot& slot = add(offset, mark);
    slot.timestamp = record.timestamp;
    slot.has_log_time = has_log_time;
    keep(slot, record);
    if (!keeps_bytes_) drop(slot);
    if (settings_.is_ordered && record.key) {
        Chain& chain = chains_[slot.key.emplace(std::hash<std::string_view>{}(as_text(*record.key)))];
        slot.before = std::exchange(chain.last, &slot);
        (slot.before != nullptr ? slot.before->behind : chain.first) = &slot;
        ++chain.size;
    }
    list(slot);
    return true;
}

void Window::pass(std::int64_t& cursor, std::int64_t end) {
    if (end <= cursor) return;
    const std::int64_t first = std::exchange(cursor, end);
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
        one->second.is_deleted = true;
        list(one->second);
    }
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

void Window::drop_bytes() {
    for (auto& [offset, slot] : slots_) {
        if (!slot.bytes) continue;
        unlist(slot);
        drop(slot);
        list(slot);
    }
}

void Window::set_limit(std::size_t bytes, bool keeps_bytes) {
    if (std::exchange(keeps_bytes_, keeps_bytes) && !keeps_bytes) drop_bytes();
    // The limit follows the number of windows, which changes all the time.
    if (bytes <= limit_ && bytes >= limit_ / 4 * 3) return;
    if (std::exchange(limit_, bytes) < bytes) return;
    while (slots_.size() > 1 && weight() > limit_) {
        filled_ = slots_.rbegin()->first;
        erase(std::prev(slots_.end()));
    }
    chains_.rehash(0);
}

Window::Slot& Window::add(std::int64_t offset, const Mark& mark) {
    Slot slot{.offset = offset, .deliveries = mark.deliveries, .state = mark.state};
    return slots_.emplace_hint(slots_.end(), offset, std::move(slot))->second;
}

Window::Place Window::erase(Place place) {
    Slot& slot = place->second;
    unlist(slot);
    drop(slot);
    sizes_ -= slot.size;
    barriers_.erase(slot.offset);
    if (slot.key) {
        const auto chain = chains_.find(*slot.key);
        (slot.before != nullptr ? slot.before->behind : chain->second.first) = slot.behind;
        (slot.behind != nullptr ? slot.behind->before : chain->second.last) = slot.before;
        if (--chain->second.size == 0) chains_.erase(chain);
        if (slot.behind != nullptr) list(*slot.behind);
    }
    return slots_.erase(place);
}

void Window::list(Slot& slot) {
    if (is_dying(slot.state)) dying_.insert(slot.offset);
    if (slot.state != RecordState::kWaiting || slot.is_deleted) return;
    if (slot.before != nullptr && !MR_MUTANT("queues.two_records_of_a_key")) return;
    if (slot.bytes)
        ready_.emplace_hint(ready_.end(), slot.offset, &slot);
    else
        unread_.insert(unread_.end(), slot.offset);
}

void Window::unlist(const Slot& slot) {
    if (!slot.bytes) needed_.erase(slot.offset);
    if (is_dying(slot.state)) dying_.erase(slot.offset);
    if (slot.state != RecordState::kWaiting) return;
    if (!slot.bytes)
        unread_.erase(slot.offset);
    else if (!ready_.empty() && ready_.begin()->second == &slot)
        ready_.erase(ready_.begin());
    else
        ready_.erase(slot.offset);
}

void Window::keep(Slot& slot, const Record& record) {
    const ByteView key = record.key.value_or(ByteView{});
    const ByteView value = record.value.value_or(ByteView{});
    const std::size_t size = key.size() + value.size() + record.headers.bytes.size();
    sizes_ += size - std::exchange(slot.size, static_cast<std::uint32_t>(size));
    bytes_ += size;
    slot.key_size = record.key ? static_cast<std::int32_t>(key.size()) : -1;
    slot.value_size = record.value ? static_cast<std::int32_t>(value.size()) : -1;
    slot.headers = record.headers.count;
    slot.bytes = std::make_unique_for_overwrite<std::byte[]>(size);
    std::byte* at = slot.bytes.get();
    for (const ByteView part : {key, value, record.headers.bytes}) at = std::copy(part.begin(), part.end(), at);
}

void Window::drop(Slot& slot) {
    if (slot.bytes) bytes_ -= slot.size;
    slot.bytes.reset();
}

void Window::finish_deleted(std::int64_t first, std::int64_t end) {
    for (auto next = slots_.lower_bound(first); next != slots_.end() && next->first < end;) {
        const Slot& slot = (next++)->second;
        if (!slot.is_deleted || slot.state == RecordState::kLocked || is_dying(slot.state)) continue;
        ++deleted_;
        finish(slot.offset, slot.offset + 1);
    }
}

// The range grows over the offsets without records around it, so that finished runs merge.
void Window::finish(std::int64_t first, std::int64_t end) {
    auto next = slots_.lower_bound(first);
    if (first <= filled_) first = next == slots_.begin() ? 0 : std::prev(next)->first + 1;
    while (next != slots_.end() && next->first < end) next = erase(next);
    queue_.put({{first, next == slots_.end() ? std::max(end, filled_) : next->first, {RecordState::kFinished}}});
}

}  // namespace millrace::kafka::groups
