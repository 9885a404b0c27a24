// SPDX-License-Identifier: Apache-2.0
#include "client/group/inbox.h"

#include <algorithm>
#include <utility>

#include "client/group/skips.h"
#include "client/reader/run_cutter.h"
#include "common/base/crc32c.h"

namespace millrace::client::group {

void Inbox::notify() {
    if (!std::exchange(changed_, true)) condition_.notify_all();
    ready_.fire();
}

void Inbox::purge() {
    std::erase_if(items_, [](const auto& item) { return item.first->phase != Lane::Phase::kReading; });
}

std::vector<std::shared_ptr<Lane>> Inbox::assign(const Offsets& held, const State* state) {
    const MutexLock lock{mutex_};
    const std::size_t dropped = std::erase_if(lanes_, [&](const auto& entry) MR_REQUIRES(mutex_) {
        if (held.contains(entry.first)) return false;
        entry.second->phase = Lane::Phase::kDropped;
        entry.second->room.notify_all();
        if (entry.second->is_announced) lost_lanes_.push_back(entry.second);
        if (by_hand_) std::erase(unsettled_, entry.second);
        return true;
    });
    if (dropped > 0) purge();
    if (announces_ && (dropped > 0 || lanes_.size() < held.size())) {
        may_have_moves_ = true;
        notify();
    }
    std::vector<std::shared_ptr<Lane>> added;
    if (lanes_.size() == held.size()) return added;
    for (const auto& [segment, offset] : held) {
        if (lanes_.contains(segment)) continue;
        added.push_back(
            std::make_shared<Lane>(segment, &*streams_.insert(segment.stream).first, state->range_of(segment), offset));
        lanes_.emplace(segment, added.back());
    }
    return added;
}

void Inbox::follow_skips(const State& state) {
    const MutexLock lock{mutex_};
    for (const auto& [segment, lane] : lanes_) lane->skipped = skipped_in(state, segment);
}

void Inbox::push(std::shared_ptr<Lane> lane, Item item) {
    const MutexLock lock{mutex_};
    if (lane->phase != Lane::Phase::kReading) return;
    if (const auto* run = std::get_if<Bytes>(&item)) lane->buffered_bytes += run->size();
    items_.emplace_back(std::move(lane), std::move(item));
    notify();
}

Inbox::Demand Inbox::demand(Lane& lane, std::size_t bytes_max) {
    const MutexLock lock{mutex_};
    if (lane.phase != Lane::Phase::kReading) return Demand::kNone;
    lane.full = lane.buffered_bytes >= bytes_max;
    return lane.full ? Demand::kFull : Demand::kMore;
}

void Inbox::shrink_to(std::size_t count) {
    const MutexLock lock{mutex_};
    std::vector<Lane*> reading;
    for (const auto& [segment, lane] : lanes_) {
        if (lane->phase == Lane::Phase::kReading) reading.push_back(lane.get());
    }
    if (reading.size() <= count) return;
    // A segment without unfinished events can move without waiting for the application.
    std::ranges::partition(reading, [](const Lane* lane) { return lane->returned != lane->finished; });
    if (reading[count]->returned != reading[count]->finished) must_settle_ = true;
    for (std::size_t i = count; i < reading.size(); ++i) reading[i]->phase = Lane::Phase::kReleasing;
    may_have_moves_ = announces_;
    purge();
    notify();
}

void Inbox::set_at_end(bool at_end) {
    const MutexLock lock{mutex_};
    if (std::exchange(at_end_, at_end) != at_end) notify();
}

void Inbox::announce(const std::optional<std::string>& checkpoint) {
    const MutexLock lock{mutex_};
    if (std::exchange(checkpoint_, checkpoint) == checkpoint) return;
    checkpoint_returned_ = false;
    at_checkpoint_.reset();
    notify();
}

void Inbox::request_settle() {
    const MutexLock lock{mutex_};
    if (unsettled_.empty() || by_hand_) return;
    must_settle_ = true;
    notify();
}

Offsets Inbox::finished() const {
    Offsets offsets;
    for (const auto& [segment, lane] : lanes_) offsets.emplace_hint(offsets.end(), segment, lane->finished);
    return offsets;
}

Progress Inbox::progress() {
    const MutexLock lock{mutex_};
    Progress progress{finished(), {}, {}, at_checkpoint_};
    for (const auto& [segment, lane] : lanes_) {
        if (lane->returned != lane->finished || lane->is_announced) continue;
        if (lane->phase == Lane::Phase::kReleasing) progress.released.push_back(segment);
        if (lane->phase == Lane::Phase::kDrained) progress.completed.push_back(lane->completion);
    }
    return progress;
}

std::vector<Position> Inbox::returned() {
    const MutexLock lock{mutex_};
    std::map<StreamName, Cut> cuts;
    for (const auto& [segment, lane] : lanes_) {
        if (lane->returned >= 0) cuts[segment.stream].emplace(segment.id, lane->returned);
    }
    std::vector<Position> positions;
    for (auto& [stream, cut] : cuts) positions.push_back({stream, std::move(cut)});
    return positions;
}

void Inbox::extend_lease(Millis until) {
    const MutexLock lock{mutex_};
    lease_until_ = until;
    notify();
}

void Inbox::report_loss() {
    announce(std::nullopt);
    set_at_end(false);
    fail_when_settled(std::nullopt);
    assign({});
    const MutexLock lock{mutex_};
    lost_ = true;
    notify();
}

bool Inbox::has_unreported_loss() {
    const MutexLock lock{mutex_};
    return lost_;
}

std::optional<Error> Inbox::failure() {
    const MutexLock lock{mutex_};
    return failed_;
}

void Inbox::fail(Error error) {
    const MutexLock lock{mutex_};
    if (!failed_) failed_ = std::move(error);
    notify();
}

void Inbox::fail_when_settled(std::optional<Error> error) {
    const MutexLock lock{mutex_};
    failing_ = std::move(error);
    if (failing_) notify();
}

std::optional<Result<GroupReader::Next>> Inbox::poll(Millis uptime) {
    using Next = GroupReader::Next;
    using Outcome = GroupReader::Outcome;
    const MutexLock lock{mutex_};
    changed_ = false;
    if (may_have_moves_) return std::nullopt;
    if (failed_) return *failed_;
    if (std::exchange(lost_, false)) return Next{Outcome::kRejoined};
    if (must_settle_) return std::nullopt;
    if (failing_) return take_failure(*failing_);
    if (uptime >= lease_until_) return Next{};
    if (checkpoint_ && !at_checkpoint_) {
        if (!unsettled_.empty()) return await_finish();
        if (!is_silent(*checkpoint_) && !std::exchange(checkpoint_returned_, true)) {
            return Next{.outcome = Outcome::kCheckpoint, .checkpoint = *checkpoint_};
        }
        at_checkpoint_ = finished();
        post(executor_, progressed_);
    }
    return take_item();
}

std::optional<Result<GroupReader::Next>> Inbox::take_item() {
    using Outcome = GroupReader::Outcome;
    for (; !items_.empty(); items_.pop_front()) {
        const auto* const gap = std::get_if<Gap>(&items_.front().second);
        if (gap == nullptr || gap->error) break;
        pass_gap(items_.front().first, gap->resume_at);
    }
    if (items_.empty()) return GroupReader::Next{at_end_ ? Outcome::kEndOfStream : Outcome::kTimedOut};
    if (std::holds_alternative<Bytes>(items_.front().second)) return take_event();
    if (const auto* error = std::get_if<Error>(&items_.front().second)) return take_failure(*error);
    auto [lane, item] = std::move(items_.front());
    items_.pop_front();
    if (auto* gap = std::get_if<Gap>(&item)) {
        pass_gap(lane, gap->resume_at);
        return std::move(gap->error).value();
    }
    // The successors wait until the application has finished this segment's events.
    lane->phase = Lane::Phase::kDrained;
    must_settle_ = true;
    return std::nullopt;
}

std::optional<Result<GroupReader::Next>> Inbox::take_failure(const Error& error) {
    // The member stores the position and leaves, so that a failed reader does not block its group.
    if (!unsettled_.empty()) return await_finish();
    post(executor_, progressed_);
    return failed_.emplace(error);
}

std::optional<Result<GroupReader::Next>> Inbox::take_event() {
    auto& [lane, item] = items_.front();
    Bytes& run = std::get<Bytes>(item);
    // The event is filled in place, because each move of it costs about as much as the rest of this function.
    std::optional<Result<GroupReader::Next>> next{
        std::in_place,
        GroupReader::Next{GroupReader::Outcome::kEvent, {{}, lane->segment.id, lane->returned}, lane->stream}};
    Event& event = (*next)->event;
    const std::size_t size = take_frame(run, 0, event);
    // After a loss of events, another one may have the offset.
    const auto note = lane->skipped.find(event.offset);
    const bool is_skipped = note != lane->skipped.end() && note->second == crc32c(event.payload.view());
    if (is_skipped) {
        pass_gap(lane, event.offset + positions_of(event));
    } else {
        advance(lane, event.offset + positions_of(event));
        (*next)->end_offset = lane->event_end = lane->returned;
    }
    lane->buffered_bytes -= size;
    run = run.slice(size);
    if (run.empty()) {
        if (std::exchange(lane->full, false)) post(executor_, [lane] { lane->room.notify_all(); });
        items_.pop_front();
    }
    if (is_skipped) next = take_item();
    return next;
}

void Inbox::advance(const std::shared_ptr<Lane>& lane, std::int64_t offset) {
    if (lane->returned == lane->finished) unsettled_.push_back(lane);
    lane->returned = offset;
}

void Inbox::pass_gap(const std::shared_ptr<Lane>& lane, std::int64_t offset) {
    if (by_hand_ && lane->returned == lane->finished) {
        lane->returned = lane->finished = offset;
    } else {
        advance(lane, offset);
    }
}

std::optional<Result<GroupReader::Next>> Inbox::await_finish() const {
    if (by_hand_) return GroupReader::Next{};
    return std::nullopt;
}

bool Inbox::announce_moves(const std::function<void(const SegmentKeys&, bool leaves)>& announce) {
    const auto keys_of = [](const Lane& lane) {
        return SegmentKeys{*lane.stream, lane.segment.id, lane.range, lane.phase == Lane::Phase::kDropped};
    };
    std::vector<std::pair<std::shared_ptr<Lane>, SegmentKeys>> leaving;
    std::vector<SegmentKeys> arrived;
    {
        const MutexLock lock{mutex_};
        if (!std::exchange(may_have_moves_, false)) return false;
        for (const auto& lane : std::exchange(lost_lanes_, {})) {
            if (lane->is_announced) leaving.emplace_back(lane, keys_of(*lane));
        }
        for (const auto& [segment, lane] : lanes_) {
            if (lane->phase == Lane::Phase::kReading) {
                if (!std::exchange(lane->is_announced, true)) arrived.push_back(keys_of(*lane));
            } else if (lane->is_announced && lane->returned == lane->finished) {
                leaving.emplace_back(lane, keys_of(*lane));
            }
        }
    }
    for (const auto& [lane, keys] : leaving) {
        announce(keys, true);
        const MutexLock lock{mutex_};
        lane->is_announced = false;
    }
    if (!leaving.empty()) post(executor_, progressed_);
    for (const SegmentKeys& keys : arrived) announce(keys, false);
    return true;
}

void Inbox::settle() {
    const MutexLock lock{mutex_};
    if (!by_hand_) {
        for (const auto& lane : unsettled_) lane->finished = lane->returned;
        unsettled_.clear();
    }
    must_settle_ = false;
    may_have_moves_ = announces_;
    post(executor_, progressed_);
}

void Inbox::finish(const Segment& segment, std::int64_t offset) {
    const MutexLock lock{mutex_};
    const auto found = lanes_.find(segment);
    if (found == lanes_.end()) return;
    Lane& lane = *found->second;
    // The event may be from before a loss, after which the reader has got the segment again.
    if (offset <= lane.finished || offset > lane.event_end) return;
    lane.finished = offset == lane.event_end ? lane.returned : offset;
    if (lane.finished != lane.returned) return;
    std::erase(unsettled_, found->second);
    if (lane.phase != Lane::Phase::kReading) {
        may_have_moves_ = announces_;
        post(executor_, progressed_);
    }
    if (may_have_moves_ || checkpoint_ || failing_ || !items_.empty()) notify();
}

bool Inbox::wait(std::chrono::nanoseconds duration) {
    const MutexLock lock{mutex_};
    if (!changed_ && !is_interrupted_) condition_.wait_for(mutex_, duration);
    return !std::exchange(is_interrupted_, false);
}

void Inbox::interrupt() {
    const MutexLock lock{mutex_};
    is_interrupted_ = true;
    condition_.notify_all();
}

void Inbox::when_ready(Ready ready, bool is_ready) {
    const MutexLock lock{mutex_};
    ready_.add(std::move(ready));
    if (is_ready || changed_) ready_.fire();
}

ReaderStats Inbox::stats() {
    const MutexLock lock{mutex_};
    ReaderStats stats{.segments = lanes_.size()};
    for (const auto& [segment, lane] : lanes_) stats.buffered_bytes += lane->buffered_bytes;
    return stats;
}

}  // namespace millrace::client::group
