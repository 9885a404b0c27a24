// SPDX-License-Identifier: Apache-2.0
//
// The part of the window that parks the records that must wait, and brings them back when their turn comes. A parked
// record has neither a slot nor a run of its own, so it takes a twentieth of their memory.
#include <algorithm>

#include "segmentstore/groups/window.h"

namespace millrace::kafka::groups {
namespace {

// The queue's own weight covers this much.
constexpr std::size_t kParkedBytesAnyway = 1024;
// A scan walks all parked records, so it finds at least one for so many, or else waits before the next.
constexpr std::size_t kScannedForEachDue = 256;
constexpr std::size_t kScannedInMillisecond = 1000;
constexpr Time kScanPauseMin{10};

}  // namespace

bool Window::may_park() const { return memory_.may_park || queue_.parked_weight() < kParkedBytesAnyway; }

bool Window::has_too_many_failed() const {
    return queue_.failed() > 0 && !may_park() && counted() >= capacity() / 4 * 4 && lanes_[kUsual].is_empty();
}

std::size_t Window::turns_max() const { return std::max<std::size_t>(capacity() / 16, 1); }

Window::Turn Window::turn_of(const ParkedRecord& record) const {
    if (is_dying(record.state)) return kForLetter;
    return lane_of(record.deliveries, record.lapses) == kUsual ? kWithOthers : kAmongFailing;
}

Time Window::pause_end(const ParkedRecord& record) const {
    if (record.state != RecordState::kPaused) return Time{0};
    return std::max<Time>(record.until, restarted_at_ + pause_after(record.deliveries));
}

void Window::make_room(Time now) {
    const auto is_full = [this](std::size_t quarters) {
        return keeps_bytes_ && !has_room(quarters) && lanes_[kUsual].is_empty();
    };
    if (is_full(4)) {
        make_backlogs();
        for (auto next = is_full(2) ? slots_.begin() : slots_.end(); next != slots_.end();) {
            Slot& slot = (next++)->second;
            if (slot.turn == kNoTurn || slot.turn == kWithOthers || (slot.lane == kNoLane && !is_dying(slot.state)))
                park(slot);
        }
    }
    if (filled() > unreached_) rescan();
    for (const Turn turn : {kWithOthers, kAmongFailing, kForLetter}) unpark_due(turn, now);
    // A status gives the age of the oldest record, so that one has a slot.
    if (queue_.parked().lowest_offset() < (slots_.empty() ? filled() : oldest()->offset))
        unpark(queue_.parked().oldest(), kNoTurn, now);
    if (settings_.dead_letters.empty() && !dying_.empty()) end_dying();
}

void Window::park(Slot& slot) {
    // A record that was parked before has left its memory behind.
    if (slot.state == RecordState::kLocked || slot.is_deleted || (slot.turn == kNoTurn && !may_park())) return;
    if (&slot == oldest() && slot.offset < queue_.parked().lowest_offset()) return set_turn(slot, kNoTurn);
    const Time until =
        slot.state == RecordState::kPaused ? queue_.runs(slot.offset, slot.offset + 1).front().until : Time{0};
    const ParkedRecord record{
        slot.hash,       slot.offset,
        slot.deliveries, is_failing({slot.state, slot.deliveries}) ? RecordState::kPaused : slot.state,
        slot.lapses,     std::chrono::ceil<ParkedTime>(until)};
    queue_.park(record);
    finish(record.offset, record.offset + 1);
    schedule(record);
}

void Window::park_failed(std::int64_t first, std::int64_t end) {
    for (auto next = slots_.lower_bound(first); next != slots_.end() && next->first < end;) {
        Slot& slot = (next++)->second;
        if (is_searched(slot)) continue;
        if (slot.turn == kAmongFailing || slot.turn == kForLetter ||
            (is_failing({slot.state, slot.deliveries}) && queue_.failing() > static_cast<std::int64_t>(turns_max())))
            park(slot);
    }
}

void Window::set_turn(Slot& slot, Turn turn) {
    if (slot.turn != kNoTurn) --turns_[slot.turn].slots;
    if ((slot.turn = turn) != kNoTurn) ++turns_[turn].slots;
}

void Window::unpark(ParkedRecord record, Turn turn, Time now) {
    filled_ = filled();
    Queue::Run run{{record.offset, record.offset + 1, {record.state, record.deliveries}}};
    if (pause_end(record) > now)
        due_ = std::min(due_, run.until = pause_end(record));
    else if (record.state == RecordState::kPaused)
        run.mark.state = RecordState::kWaiting;
    if (!queue_.unpark(record, run) || record.offset >= filled_) return free_key(record.key);
    Slot& slot = add(record.offset, run.mark);
    slot.hash = record.key;
    slot.lapses = std::max(slot.lapses, record.lapses);
    set_turn(slot, turn);
    if (settings_.is_ordered) link(slot, record.key);
    list(slot);
}

bool Window::may_come(const ParkedRecord& record) {
    if (record.offset >= filled()) {
        unreached_ = std::min(unreached_, record.offset);
        return false;
    }
    if (!settings_.is_ordered || is_dying(record.state)) return true;
    const auto chain = chains_.find(record.key);
    return (chain == chains_.end() || chain->second.first->offset > record.offset) &&
           !must_wait(record.offset, record.key);
}

void Window::schedule(const ParkedRecord& record) {
    if (!may_come(record)) return;
    Turns& turns = turns_[turn_of(record)];
    if (record.state == RecordState::kWaiting && record.deliveries == 0)
        turns.due.emplace(record.offset, record.key);
    else
        turns.scan_at = std::min(turns.scan_at, pause_end(record));
}

void Window::rescan() {
    unreached_ = INT64_MAX;
    for (Turns& turns : turns_) turns.scan_at = Time{0};
}

Time Window::next_scan(Turn turn) const {
    const Turns& turns = turns_[turn];
    return turns.due.empty() && !queue_.parked().empty() ? std::max(turns.scan_at, turns.rests_until) : Time::max();
}

Time Window::unpark_at() const {
    return std::min({next_scan(kWithOthers), next_scan(kAmongFailing), next_scan(kForLetter)});
}

// The records come in the order of their offsets, so that one read brings many.
void Window::scan(Turn turn, Time now) {
    Turns& turns = turns_[turn];
    const std::size_t most = queue_.parked().size() / kScannedForEachDue + turns_max();
    turns.scan_at = Time::max();
    std::optional<std::uint64_t> key;
    queue_.parked().visit([&](const ParkedRecord& one) {
        const bool follows = std::exchange(key, one.key) == one.key && settings_.is_ordered && !is_dying(one.state);
        if (follows || one.offset < turns.next || turn_of(one) != turn) return true;
        if (turns.due.size() == most && one.offset > turns.due.rbegin()->first) return true;
        if (const Time end = pause_end(one); end > now)
            turns.scan_at = std::min(turns.scan_at, end);
        else if (may_come(one))
            turns.due.emplace(one.offset, one.key);
        if (turns.due.size() > most) turns.due.erase(std::prev(turns.due.end()));
        return true;
    });
    const bool has_more = turns.due.size() == most;
    if (std::exchange(turns.next, has_more ? turns.due.rbegin()->first + 1 : 0) > 0 || has_more)
        turns.scan_at = now;
    else
        turns.rests_until = now + kScanPauseMin + Time{queue_.parked().size() / kScannedInMillisecond};
}

void Window::unpark_due(Turn turn, Time now) {
    Turns& turns = turns_[turn];
    for (;;) {
        while (now >= next_scan(turn)) scan(turn, now);
        const bool has_place = turn == kWithOthers ? counted() < capacity() + turns_max() || lanes_[kUsual].is_empty()
                                                   : turns.slots < turns_max();
        if (turns.due.empty() || !has_place) return;
        const auto [offset, key] = turns.due.extract(turns.due.begin()).value();
        const ParkedRecord* next = queue_.parked().find(key, offset);
        if (next == nullptr || turn_of(*next) != turn || pause_end(*next) > now || !may_come(*next)) continue;
        unpark(*next, turn, now);
        // Otherwise each later record of the key would take a read of its own.
        for (std::size_t left = turn == kWithOthers && settings_.is_ordered ? share_of_key() : 1;
             left > 1 && has_room() && (next = queue_.parked().next_of(key)) != nullptr && next->offset < filled_;
             --left)
            unpark(*next, turn, now);
    }
}

}  // namespace millrace::kafka::groups
