// SPDX-License-Identifier: Apache-2.0
//
// The part of a range's reader that merges its segments by time, and that keeps its clock
// (docs/internals/decisions/timers.md).
#include "client/keyed/range_reader.h"
#include "common/runtime/mutant.h"

namespace millrace::client::keyed {

namespace {

// The lookaheads of all segments together stop at about this size.
constexpr std::size_t kLookaheadBytes = 8 * 1024 * 1024;
constexpr std::size_t kMarksMax = 64;
constexpr std::uint64_t kAnyRound = UINT64_MAX;

}  // namespace

// ---- The merge ----

void RangeReader::fill(RangeLane& lane) {
    while (pass_gaps(lane) && !lane.ahead.is_deep(kLookaheadBytes / std::max<std::size_t>(live_lanes_, 1))) {
        Lookahead::Entry& entry = lane.ahead.add();
        entry.round = std::get<RangeLane::Run>(lane.items.front()).round;
        consume(lane, peek(lane, entry.event), entry.event);
        lane.ahead.set_time(is_skipped(lane, entry.event) ? kNoTime : time_of_(lane, entry.event));
    }
    move_to(lane, lane.ahead.empty() ? lane.decoded : lane.ahead.front().event.offset);
}

// No further event of the lane can change the place of one that has arrived before the returned round.
std::uint64_t RangeReader::proven_round(const RangeLane& lane) const {
    // fill() leaves items only behind a deep lookahead, or if the events end.
    if (!lane.ahead.empty() && !lane.items.empty()) return kAnyRound;
    if (live_lanes_ == 1 || MR_MUTANT("workers.trust_waiting_read")) return kAnyRound;
    if (lane.is_replaced) return 0;
    const auto is_read = [&lane](const RangeLane::Mark& mark) { return mark.length <= lane.decoded; };
    const auto last = std::find_if(lane.marks.rbegin(), lane.marks.rend(), is_read);
    return last != lane.marks.rend() ? last->round : lane.passed.round;
}

void RangeReader::offer(RangeLane& lane) {
    proven_ = std::min(proven_, proven_round(lane));
    if (lane.ahead.empty()) return;
    const std::int64_t time = lane.ahead.sort_time(batch_wall_);
    // Segments without times take turns.
    heads_.push_back({time, time == kNoTime ? lane.turn : 0, lane.input, lane.segment, &lane});
    std::ranges::push_heap(heads_, std::greater{});
}

// During a meeting, the merge keeps its order until each segment has reached its bound, and so may pass other bounds.
bool RangeReader::must_go_on() const {
    const auto lags = [](const auto& one) {
        return !one.second->is_done && one.second->place->offset < one.second->bound;
    };
    return !is_meeting_ ||
           std::ranges::any_of(inputs_, [&](const Input& input) { return std::ranges::any_of(input.lanes, lags); });
}

// Passes all that is no event, and then finds the first event of each segment. Returns false if the batch ends.
bool RangeReader::find_heads() {
    while (!queue_.empty()) {
        RangeLane& lane = *queue_.front();
        if (lane.place != nullptr) fill(lane);
        const bool has_other = lane.ahead.empty() && !lane.items.empty();
        const Step step = has_other ? pass_other_item(lane, must_go_on()) : Step::kLaneWaits;
        if (step == Step::kBatchEnds) return false;
        if (step == Step::kGoesOn) continue;
        lane.is_queued = false;
        queue_.pop_front();
    }
    if (must_start_lanes_) start_lanes();
    heads_.clear();
    proven_ = kAnyRound;
    for (const Input& input : inputs_) {
        for (const auto& [segment, lane] : input.lanes) {
            if (!lane->is_done) offer(*lane);
        }
    }
    has_heads_ = true;
    return true;
}

const RangeLane* RangeReader::take_earliest(Event& event, std::int64_t& time) {
    for (;; event = {}) {
        if ((!has_heads_ || !queue_.empty()) && !find_heads()) return nullptr;
        may_merge_more_ = false;
        if (heads_.empty() || !must_go_on()) return nullptr;
        const Head head = heads_.front();
        RangeLane& lane = *head.lane;
        if (const std::uint64_t round = lane.ahead.front().round; head.time != kNoTime && round >= proven_) {
            feed_->want_round_after(round);
            return nullptr;
        }
        may_merge_more_ = true;
        std::ranges::pop_heap(heads_, std::greater{});
        heads_.pop_back();
        time = lane.ahead.pop(event, head.time);
        lane.place->offset = event.offset + positions_of(event);
        lane.batch = batch_;
        lane.turn = ++turns_;
        if (head.time != kNoTime) merged_ms_ = head.time;
        fill(lane);
        if (lane.ahead.empty() && !lane.items.empty())
            enqueue(lane.shared_from_this());
        else
            offer(lane);
        if (is_skipped(lane, event)) {
            has_moved_ = true;
            continue;
        }
        if (std::optional<InputDelay>& delay = inputs_[lane.input].delay) delay->note(time, batch_wall_);
        return &lane;
    }
}

// ---- The clock ----

void RangeReader::add_mark(RangeLane& lane, const RangeLane::Mark& mark) {
    std::vector<RangeLane::Mark>& marks = lane.marks;
    if (marks.size() == kMarksMax || (!marks.empty() && marks.back().length == mark.length)) marks.pop_back();
    marks.push_back(mark);
}

void RangeReader::pass_marks() {
    std::int64_t wall = must_start_lanes_ ? 0 : latest_.wall;
    for (const Input& input : inputs_) {
        for (const auto& [segment, lane] : input.lanes) {
            if (lane->is_done) continue;
            const std::int64_t offset = lane->place->offset;
            const auto is_ahead = [offset](const RangeLane::Mark& mark) { return mark.length > offset; };
            const auto first = std::ranges::find_if(lane->marks, is_ahead);
            if (first != lane->marks.begin()) lane->passed = *std::prev(first);
            lane->marks.erase(lane->marks.begin(), first);
            if (!MR_MUTANT("workers.clock_passes_unread_events"))
                wall = std::min(wall, lane->is_replaced ? 0 : lane->passed.wall);
        }
    }
    read_wall_ = std::max(read_wall_, wall);
}

RangeReader::Time RangeReader::progress() const {
    Time time{.wall = read_wall_, .clock = read_wall_, .merged = merged_ms_};
    for (const Input& input : inputs_) {
        if (!input.delay) continue;
        std::int64_t written = must_start_lanes_ ? INT64_MAX : 0;
        for (const auto& [segment, lane] : input.lanes) {
            if (lane->is_done) continue;
            written = std::max(written, lane->passed.length == lane->place->offset ? lane->passed.written : INT64_MAX);
        }
        const InputDelay::Limit limit = input.delay->limit(read_wall_, written);
        time.clock = std::min(time.clock, limit.clock);
        if (limit.import_ms != 0 && (time.import_ms == 0 || limit.import_ms < time.import_ms))
            time.import_ms = limit.import_ms;
    }
    return time;
}

}  // namespace millrace::client::keyed
