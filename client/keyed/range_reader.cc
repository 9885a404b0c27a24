// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/range_reader.h"

#include "common/base/crc32c.h"
#include "common/runtime/mutant.h"

namespace millrace::client::keyed {

namespace {

constexpr std::size_t kSegmentBordersMax = 255;
constexpr std::chrono::milliseconds kRoundPeriodMax{500};

std::int64_t end_in(const SegmentPlaces& until, SegmentId segment, const KeyRange& keys) {
    if (until.empty() || has_passed(until, {}, segment, keys)) return INT64_MAX;
    const auto found = until.find(segment);
    return found == until.end() ? 0 : found->second.offset;
}

}  // namespace

RangeReader::RangeReader(ClientCore& client, const StateOptions& options, std::shared_ptr<Link> link,
                         SharedRecord record, const Grant& grant, std::shared_ptr<RangeFeed> feed, TimeOf time_of)
    : clock_{client.runtime.clock},
      id_{grant.range.id()},
      keys_{proto::keys_of(grant.range)},
      routing_{record->routing()},
      has_stored_keys_{!options.key},
      has_timers_{options.on_timer || options.expire_after.count() > 0},
      merges_{record->inputs_size() > 1 || options.on_timer || (options.time && !record->inputs(0).is_pruned())},
      time_of_{std::move(time_of)},
      status_{grant.status},
      feed_{std::move(feed)},
      record_{std::move(record)} {
    std::vector<StreamName> streams;
    for (const records::WorkersInput& input : record_->inputs()) {
        const auto start = grant.start.find(proto::stream_of(input));
        inputs_.push_back({proto::stream_of(input),
                           proto::keys_read(grant.range, input),
                           input.is_pruned(),
                           start == grant.start.end() ? SegmentPlaces{} : start->second,
                           proto::to_places(input.until()),
                           {input.partition_starts().begin(), input.partition_starts().end()}});
        is_awaited_ = is_awaited_ || inputs_.back().read != KeyRange{};
        if (options.on_timer) inputs_.back().delay.emplace(grant.timers.import_ms(), link->later_wall());
        streams.push_back(inputs_.back().stream);
    }
    // A timer waits for the next round, and then for the next commit.
    const auto period = has_timers_ ? std::min(options.commit_interval / 2, kRoundPeriodMax) : kRoundPeriodMax;
    if (has_clock()) feed_->measure(std::move(link), std::move(streams), period);
}

void RangeReader::follow(const Orders& orders) {
    record_ = orders.record;
    is_meeting_ = orders.reply.meeting() != 0;
    proto::PlacesByStream highest = proto::to_places(orders.reply.highest());
    const auto own = std::ranges::find(orders.reply.ranges(), id_, &records::RangeOrder::id);
    proto::PlacesByStream open;
    if (own != orders.reply.ranges().end()) open = proto::to_places(own->open());
    for (Input& input : inputs_) {
        input.highest = std::move(highest[input.stream]);
        for (const auto& [segment, place] : open[input.stream]) {
            if (input.places.contains(segment) && input.open.insert(segment).second) must_start_lanes_ = true;
        }
        for (const auto& [segment, lane] : input.lanes) {
            restrict(*lane);
            enqueue(lane);
        }
    }
}

void RangeReader::restrict(RangeLane& lane) const {
    const SegmentPlaces& highest = inputs_[lane.input].highest;
    const auto most = highest.find(lane.segment);
    lane.bound = INT64_MAX;
    if (is_meeting_ && (most == highest.end() || !most->second.has_ended))
        lane.bound = most == highest.end() ? 0 : most->second.offset;
    lane.skipped.clear();
    for (const records::SkippedEvent& skip : record_->skips()) {
        if (skip.segment() == lane.segment.value && StreamName{skip.scope(), skip.stream()} == lane.stream)
            lane.skipped[skip.offset()] = skip.checksum();
    }
}

void RangeReader::enqueue(const std::shared_ptr<RangeLane>& lane) {
    const bool has_more = !lane->items.empty() || lane->place->offset < lane->decoded;
    if (has_more && !std::exchange(lane->is_queued, true)) queue_.push_back(lane);
}

std::shared_ptr<RangeLane> RangeReader::new_lane(std::size_t index, SegmentId segment, std::int64_t until) {
    Input& input = inputs_[index];
    auto lane = std::make_shared<RangeLane>();
    lane->stream = input.stream;
    lane->segment = segment;
    lane->place = &input.places.at(segment);
    lane->start = *lane->place;
    lane->decoded = lane->start.offset;
    lane->until = until;
    lane->input = index;
    lane->sharers = static_cast<int>(std::ranges::count_if(record_->ranges(), [&](const auto& range) {
        return !input.is_pruned || proto::keys_of(range).overlaps(lane->start.keys);
    }));
    lane->partition_starts = input.partition_starts;
    // In a pruned input, the range must see each misplaced record.
    const KeyRange placed = input.is_pruned ? lane->start.keys : KeyRange{};
    if (has_stored_keys_ && routing_.of_topic() != nullptr && (placed.low < keys_.low || placed.high > keys_.high))
        lane->filter = wire::RecordFilter::of_range(*routing_.of_topic(), keys_, placed);
    restrict(*lane);
    return input.lanes[segment] = lane;
}

void RangeReader::start_lanes() {
    must_start_lanes_ = false;
    const bool was_at_end = std::exchange(is_at_end_, true);
    live_lanes_ = 0;
    bool is_blocked = false;
    int sharers = 1;
    std::vector<std::shared_ptr<RangeLane>> started;
    std::vector<double> borders;
    for (std::size_t index = 0; index < inputs_.size(); ++index) {
        Input& input = inputs_[index];
        const std::vector<SegmentId> unblocked = unblocked_in(input.places);
        for (const SegmentId segment : unblocked) {
            const SegmentPlace& place = input.places.at(segment);
            const std::int64_t until = end_in(input.until, segment, place.keys);
            if (place.offset >= until && !place.has_ended) continue;
            // The range does not know which other ones read the predecessors, so it asks before it begins.
            const bool may_begin = input.read == KeyRange{} || place.offset > 0 || place.has_ended ||
                                   input.open.contains(segment) || MR_MUTANT("workers.begin_unasked");
            if (may_begin && !input.lanes.contains(segment)) started.push_back(new_lane(index, segment, until));
            is_blocked = is_blocked || !may_begin;
            if (may_begin && input.lanes.at(segment)->is_final) continue;
            is_at_end_ = false;
            if (may_begin) sharers = std::max(sharers, input.lanes.at(segment)->sharers);
            if (place.keys.low > input.read.low) borders.push_back(place.keys.low);
        }
        for (const auto& [segment, lane] : input.lanes) live_lanes_ += lane->is_done ? 0 : 1;
        for (const auto& [waiting, place] : input.places) {
            if (!has_clock() || std::ranges::binary_search(unblocked, waiting)) continue;
            for (const auto& [segment, lane] : input.lanes) lane->is_replaced |= lane->start.keys.overlaps(place.keys);
        }
    }
    if (is_at_end_ && !was_at_end && has_timers_) feed_->want_round_after(end_round_ = feed_->round());
    if (!is_blocked || !started.empty()) blocked_since_.reset();
    if (is_blocked && !blocked_since_) blocked_since_ = clock_.now();
    status_->set_blocked_since(blocked_since_);
    std::ranges::sort(borders);
    status_->edit([&](records::RangeReport& report) {
        report.set_sharers(sharers);
        report.clear_segment_borders();
        const std::size_t count = std::min(borders.size(), kSegmentBordersMax);
        for (std::size_t i = 1; i <= count; ++i)
            report.add_segment_borders(borders[i * (borders.size() + 1) / (count + 1) - 1]);
    });
    if (!started.empty()) feed_->start(std::move(started));
}

void RangeReader::begin_batch(std::int64_t wall) {
    ++batch_;
    batch_wall_ = wall;
    has_heads_ = false;
    // Each batch begins with another segment, so that none starves.
    if (queue_.size() > 1) {
        queue_.push_back(std::move(queue_.front()));
        queue_.pop_front();
    }
    RangeFeed::Arrivals arrivals = feed_->take_arrivals();
    for (auto& [lane, item] : arrivals.items) {
        lane->items.push_back(std::move(item));
        enqueue(lane);
    }
    for (const auto& [lane, mark] : arrivals.marks) add_mark(*lane, mark);
    if (arrivals.latest && arrivals.latest->round > latest_.round) latest_ = *arrivals.latest;
    if (must_start_lanes_) start_lanes();
    for (const Input& input : inputs_) {
        if (input.places.empty())
            error_ =
                Error{ErrorCode::kNotFound, "stream " + input.stream.to_string() + " was deleted. Reset the group"};
    }
}

bool RangeReader::pass_gaps(RangeLane& lane) {
    for (; !lane.items.empty(); lane.items.pop_front()) {
        const auto* const gap = std::get_if<RangeLane::Gap>(&lane.items.front());
        if (gap == nullptr || gap->loss) return std::holds_alternative<RangeLane::Run>(lane.items.front());
        lane.decoded = gap->resume_at;
    }
    return false;
}

// Ranges with filters see different gaps, and would overtake each other for ever if they passed a bound inside one.
void RangeReader::move_to(RangeLane& lane, std::int64_t offset) {
    offset = std::min(offset, lane.bound);
    if (offset <= lane.place->offset) return;
    lane.place->offset = offset;
    has_moved_ = true;
}

std::size_t RangeReader::peek(const RangeLane& lane, Event& event) {
    event.stream = &lane.stream;
    event.segment = lane.segment;
    event.offset = lane.decoded;
    return take_frame(std::get<RangeLane::Run>(lane.items.front()).bytes, lane.taken_bytes, event);
}

void RangeReader::consume(RangeLane& lane, std::size_t bytes, const Event& event) {
    lane.decoded = event.offset + positions_of(event);
    if ((lane.taken_bytes += bytes) < std::get<RangeLane::Run>(lane.items.front()).bytes.size()) return;
    feed_->release(lane, std::exchange(lane.taken_bytes, 0));
    lane.items.pop_front();
}

bool RangeReader::is_skipped(const RangeLane& lane, const Event& event) {
    // After a loss of events, another one may have the offset.
    const auto note = lane.skipped.find(event.offset);
    return note != lane.skipped.end() && note->second == crc32c(event.payload.view());
}

const RangeLane* RangeReader::take_any(Event& event) {
    while (!queue_.empty()) {
        RangeLane& lane = *queue_.front();
        const bool has_run = pass_gaps(lane);
        if (has_run && lane.place->offset < lane.bound) {
            const std::size_t bytes = peek(lane, event);
            if (event.offset < lane.bound) {
                consume(lane, bytes, event);
                lane.place->offset = lane.decoded;
                lane.batch = batch_;
                if (!is_skipped(lane, event)) return &lane;
                has_moved_ = true;
            }
            move_to(lane, std::exchange(event, {}).offset);
            continue;
        }
        if (lane.place != nullptr) move_to(lane, lane.decoded);
        const Step step = has_run || lane.items.empty() ? Step::kLaneWaits : pass_other_item(lane, false);
        if (step == Step::kBatchEnds) return nullptr;
        if (step == Step::kGoesOn) continue;
        lane.is_queued = false;
        queue_.pop_front();
    }
    if (must_start_lanes_) start_lanes();
    return nullptr;
}

RangeReader::Step RangeReader::pass_other_item(RangeLane& lane, bool ignores_bound) {
    const std::int64_t bound = ignores_bound ? INT64_MAX : lane.bound;
    if (lane.place->offset < lane.decoded) {
        if (!ignores_bound) return Step::kLaneWaits;
        lane.place->offset = lane.decoded;
        has_moved_ = true;
    }
    RangeLane::Item& item = lane.items.front();
    if (auto* const gap = std::get_if<RangeLane::Gap>(&item)) {
        if (lane.place->offset >= bound) return Step::kLaneWaits;
        lane.place->offset = lane.decoded = gap->resume_at;
        has_moved_ = true;
        error_ = std::move(gap->loss);
        lane.items.pop_front();
        return Step::kBatchEnds;
    }
    // A commit may have to name an event of this batch as unread, so its segment must stay in the position.
    if (lane.batch == batch_) return Step::kBatchEnds;
    if (const auto* const error = std::get_if<Error>(&item)) {
        error_ = *error;
        return Step::kBatchEnds;
    }
    if (const auto* const end = std::get_if<RangeLane::End>(&item)) {
        if (bound != INT64_MAX && !lane.place->has_ended) return Step::kLaneWaits;
        end_lane(lane, *end);
    }
    lane.is_done = must_start_lanes_ = true;
    lane.items.pop_front();
    return Step::kGoesOn;
}

void RangeReader::end_lane(RangeLane& lane, const RangeLane::End& end) {
    Input& input = inputs_[lane.input];
    lane.is_final = end.successors.empty();
    if (lane.is_final && lane.place->has_ended) return;
    has_moved_ = has_turned_ = true;
    lane.place->has_ended = true;
    if (lane.is_final) return;
    for (const auto& [segment, keys] : end.successors) {
        if (keys.overlaps(input.read)) input.places.try_emplace(segment, SegmentPlace{keys});
    }
    lane.place = nullptr;
    input.places.erase(lane.segment);
    input.open.erase(lane.segment);
    input.lanes.erase(lane.segment);
}

proto::PlacesByStream RangeReader::position() const {
    proto::PlacesByStream position;
    for (const Input& input : inputs_) position.emplace(input.stream, input.places);
    return position;
}

}  // namespace millrace::client::keyed
