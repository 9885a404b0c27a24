// SPDX-License-Identifier: Apache-2.0
//
// The part of StreamHistory that concerns topics (docs/formats/topic-metadata.md, "Recovery").
#include <algorithm>
#include <utility>

#include "controller/backup/stream_history.h"
#include "controller/store/partitions.h"
#include "controller/store/records.h"
#include "controller/store/values.h"

namespace millrace::controller::backup {

namespace {

bool share_keys(const KeyRange& one, const KeyRange& other) { return one.low < other.high && other.low < one.high; }

// A history begins with epoch 0, whose lowest number tells the stream from earlier ones of its name. So segments of
// later epochs lend it their numbers.
std::vector<stream::Segment> first_topic_segments(const std::map<SegmentId, PartitionSpec>& found) {
    std::vector<stream::Segment> all;
    for (const auto& [id, partition] : found) all.push_back({id, partition.segment_keys});
    std::ranges::sort(all, {}, [](const auto& one) { return std::pair{one.id.epoch().number() > 0, one.id.number()}; });
    std::vector<stream::Segment> first;
    for (const stream::Segment& segment : all) {
        const auto is_in_the_way = [&](const stream::Segment& one) { return share_keys(one.range, segment.range); };
        if (segment.id.epoch() == StreamEpoch{0} || std::ranges::none_of(first, is_in_the_way))
            first.push_back({SegmentId::of(segment.id.number(), StreamEpoch{0}), segment.range});
    }
    return first;
}

}  // namespace

void StreamHistory::read_prelude(const Tree& copy, const StreamName& name) {
    // The merge that precedes new partitions is an ordinary scale.
    if (record_.has_scale() && record_.partitioning().has_scale()) record_.clear_partitioning();
    if (record_.has_partitioning() && record_.has_scale()) {
        lacks_prelude_ = !record_.has_topic();
        store::adopt_partitions(record_);
    } else if (record_.has_partitioning()) {
        record_.clear_partitioning();
        record_.clear_intent();
    }
    // The copy may have met the record before a truncation, and the pages after it.
    for (std::uint32_t number = 0; number < record_.topic().prelude().pages() && !lacks_prelude_; ++number) {
        const auto node = copy.find(store::prelude_page_path(name, number));
        const auto page = store::parsed<records::PreludePageRecord>("", node == copy.end() ? "" : node->second.value);
        lacks_prelude_ = !page || !store::check_sound(*page, record_.topic());
        if (!lacks_prelude_) prelude_.push_back(*page);
    }
}

void StreamHistory::list_prelude(const std::function<store::OldSegment(stream::Segment)>& state_of) {
    if (!std::exchange(lacks_prelude_, false) || !record_.has_topic()) return;
    std::vector<store::OldSegment> old;
    for (const auto& [id, start] : readable()) old.push_back(state_of({id, segments_.at(id)}));
    prelude_ = store::number_prelude(*record_.mutable_topic(), old);
}

Result<void> StreamHistory::extend_topic(const StreamName& name, const std::map<SegmentId, PartitionSpec>& later,
                                         const std::set<SegmentId>& barriers, std::int64_t now_ms) {
    const StreamEpoch last = later.rbegin()->first.epoch();
    if (std::int64_t{last.number()} - record_.first_epoch() >= stream::kKeptEpochsMax)
        return Error{ErrorCode::kTooLarge, "its segments exceed the limits of a stream"};
    const records::TopicRecord& topic = record_.topic();
    const auto is_new = [this](const records::PartitionRecord& one) {
        return one.first_offset() > 0 && SegmentId{one.first_segment()}.epoch() > epoch();
    };
    lacks_prelude_ = lacks_prelude_ || std::ranges::any_of(topic.partitions(), is_new);
    if (!record_.has_current()) MR_TRY_VOID(add_topic_epoch(name, first_topic_segments(later), {}, now_ms));
    while (epoch() < last) {
        std::vector<stream::Segment> created;
        auto one = later.lower_bound(SegmentId::of(0, next(epoch())));
        for (; one != later.end() && one->first.epoch() == next(epoch()); ++one)
            created.push_back({one->first, one->second.segment_keys});
        const auto barrier = std::ranges::find(barriers, next(epoch()), &SegmentId::epoch);
        const auto follows = [after = next(next(epoch()))](const records::PartitionRecord& partition) {
            return SegmentId{partition.first_segment()}.epoch() == after;
        };
        // The storage may lack an empty segment. New partitions show that a barrier was there.
        if (created.empty() && std::ranges::any_of(topic.partitions(), follows)) {
            add_barrier(barrier != barriers.end() ? *barrier : SegmentId::of(new_numbers(1).front(), next(epoch())),
                        now_ms);
        } else {
            MR_TRY_VOID(add_topic_epoch(name, std::move(created), {}, now_ms));
        }
    }

    // One container may have got new partitions that another has missed.
    const store::PartitionIndex index{topic};
    std::set<SegmentId> misplaced;
    for (const stream::Segment& segment : store::to_segments(record_.current().segments())) {
        const int wanted = index.of({SegmentId::of(0, next(epoch())), segment.range});
        const auto found = later.find(segment.id);
        if ((found == later.end() ? index.of(segment) : found->second.index) != wanted ||
            index.is_in_prelude(segment) || segment.range.high > topic.partitions(wanted).high()) {
            misplaced.insert(segment.id);
        }
    }
    if (!misplaced.empty()) MR_TRY_VOID(add_topic_epoch(name, {}, misplaced, now_ms));
    if (std::cmp_greater(record_.next_number(), kSegmentNumberMax))
        return Error{ErrorCode::kTooLarge, "its segment numbers are out of range"};
    return store::check_sound(record_);
}

// Nothing says where the older partitions ended, so queues do not wait for their records.
void StreamHistory::add_barrier(SegmentId id, std::int64_t now_ms) {
    std::vector<SegmentId> sealed;
    for (const stream::Segment& segment : store::to_segments(record_.current().segments()))
        sealed.push_back(segment.id);
    std::ranges::sort(sealed);
    advance({id.epoch(), id.epoch(), std::max(now_ms, record_.current().created_ms() + 1), {{id, {0.0, 1.0}}}}, sealed);
    record_.mutable_topic()->add_growths()->set_epoch(static_cast<std::uint32_t>(id.epoch().number()) + 1);
}

Result<void> StreamHistory::add_topic_epoch(const StreamName& name, std::vector<stream::Segment> created,
                                            const std::set<SegmentId>& replaced, std::int64_t now_ms) {
    const bool is_first = !record_.has_current();
    const StreamEpoch number = is_first ? StreamEpoch{0} : next(epoch());
    stream::Epoch shape{number, number, std::max(now_ms, record_.current().created_ms() + 1), created};
    std::vector<SegmentId> sealed;
    for (const stream::Segment& segment : store::to_segments(record_.current().segments())) {
        const auto follows = [&](const stream::Segment& one) { return share_keys(one.range, segment.range); };
        if (replaced.contains(segment.id) || std::ranges::any_of(created, follows)) {
            sealed.push_back(segment.id);
        } else {
            shape.segments.push_back(segment);
        }
    }
    std::ranges::sort(sealed);
    std::ranges::sort(shape.segments, {}, &stream::Segment::range);

    const records::TopicRecord& topic = record_.topic();
    const store::PartitionIndex index{topic};
    const auto place = [&](SegmentId id) { return container_of(segment_name(name, id), topic.containers()); };
    std::vector<stream::Segment> all;
    const auto fill_until = [&](double end) {
        for (double low = all.empty() ? 0.0 : all.back().range.high; low < end; low = all.back().range.high) {
            const int by_keys = index.of({SegmentId::of(0, StreamEpoch{stream::kMaxEpoch}), {low, end}});
            stream::Segment empty{SegmentId::of(0, number), {low, std::min(end, topic.partitions(by_keys).high())}};
            const records::PartitionRecord& partition = topic.partitions(index.of(empty));
            const SegmentId first{partition.first_segment()};
            empty.id = first;
            if (first.epoch() != number || partition.low() != low || shape.find(first) != nullptr) {
                do {
                    empty.id = SegmentId::of(new_numbers(1).front(), number);
                } while (place(empty.id) != place(first));
            }
            all.push_back(empty);
        }
    };
    for (const stream::Segment& segment : shape.segments) {
        fill_until(segment.range.low);
        all.push_back(segment);
    }
    fill_until(1.0);
    shape.segments = std::move(all);
    MR_TRY_VOID(stream::check_tiles(shape.segments));
    if (is_first) {
        *record_.mutable_current() = store::to_record(shape, {});
        note_segments(shape.segments);
    } else {
        advance(shape, sealed);
    }
    return ok();
}

}  // namespace millrace::controller::backup
