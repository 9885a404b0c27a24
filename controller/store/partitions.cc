// SPDX-License-Identifier: Apache-2.0
#include "controller/store/partitions.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/mutant.h"
#include "controller/store/prelude.h"
#include "controller/store/records.h"
#include "controller/store/topic_limits.h"
#include "controller/store/topics.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

// With so many, the record of the largest topic still has room for a truncation.
constexpr int kGrowthEndsMax = 32'768;
constexpr std::size_t kGrowthEndBytes = 9;

Error cannot_partition(std::string why) { return {ErrorCode::kFailedPrecondition, std::move(why)}; }

// Gives each partition from index `known` on the container that has the fewest, on a node that has the fewest.
stream::Placement place_partitions(const StreamName& name, const records::TopicRecord& topic, int known,
                                   Owners owners = {}) {
    owners.resize(topic.containers());
    std::map<std::uint64_t, std::size_t> on_node;
    std::vector<std::size_t*> of_owner;
    for (const std::uint64_t owner : owners) of_owner.push_back(&on_node[owner]);
    stream::Placement placement{name, topic.containers(), {}};
    std::vector<std::size_t> counts(topic.containers());
    // The topic's id breaks ties, so that topics with one partition do not all meet in one container.
    std::uint64_t turn = topic.id() % counts.size();
    for (const records::PartitionRecord& partition : topic.partitions()) {
        if (std::ssize(placement.partitions) < known) {
            turn = container_of(segment_name(name, SegmentId{partition.first_segment()}), topic.containers()).number();
        } else {
            for (std::uint64_t step = 1, first = turn; step < counts.size(); ++step) {
                const std::uint64_t other = (first + step) % counts.size();
                if (std::pair{*of_owner[other], counts[other]} < std::pair{*of_owner[turn], counts[turn]}) turn = other;
            }
        }
        ++counts[turn];
        ++*of_owner[turn];
        placement.partitions.push_back(
            {{partition.low(), partition.high()}, ContainerId{static_cast<std::uint32_t>(turn)}});
    }
    std::ranges::sort(placement.partitions, {}, &stream::PartitionPlace::keys);
    return placement;
}

// A Kafka producer's key that stays in a narrower partition gets another position there, already before the old
// segments are sealed. It stays in order only if the partition has a single segment at that time.
stream::ScaleRequest merges_before(const records::StreamRecord& record, const std::vector<KeyRange>& keys) {
    const std::vector<KeyRange> before = partition_keys(record.topic());
    const PartitionIndex index{record.topic()};
    stream::ScaleRequest request;
    for (const stream::Segment& segment : to_segments(record.current().segments())) {
        const auto at = static_cast<std::size_t>(index.of(segment));
        if (before[at] == keys[at] || before[at] == segment.range) continue;
        request.sealed.push_back(segment.id);
        if (segment.range.low == before[at].low) request.ranges.push_back(before[at]);
    }
    return request;
}

// Adds the growth whose partitions begin in `epoch`. To make room, it drops those that the head has passed. They stay
// until then, because a worker may still hold one of their deleted records.
Result<void> note_growth(records::TopicRecord& topic, const records::StreamRecord& was, StreamEpoch epoch) {
    const std::vector<SegmentId> head = to_ids(was.head().segments());
    const std::int32_t reached = head.empty() ? 0 : std::ranges::min(head).epoch().number();
    auto& growths = *topic.mutable_growths();
    int ends = was.topic().partitions_size();
    for (const records::GrowthRecord& one : growths) ends += one.ends_size();
    while (ends > kGrowthEndsMax && std::cmp_less_equal(growths[0].epoch(), reached)) {
        ends -= growths[0].ends_size();
        growths.erase(growths.begin());
    }
    if (ends > kGrowthEndsMax) {
        return cannot_partition("topic '" + topic.name() +
                                "' has got partitions too often to keep its keys in order. Try again when retention or "
                                "a truncation has deleted the records from before the earliest of those changes");
    }
    topic.add_growths()->set_epoch(static_cast<std::uint32_t>(epoch.number()));
    return ok();
}

// Gives `topic` partitions with these keys, and plans the scale of the segments in those that change. With a barrier,
// all do.
Result<records::StreamRecord> plan_partitioning(const StreamName& name, const StoredStream& stream,
                                                records::TopicRecord topic, const std::vector<KeyRange>& keys,
                                                const Owners& owners, bool has_barrier,
                                                const stream::ScaleRequest& merges = {}) {
    const records::StreamRecord& was = stream.record;
    const int known = topic.partitions_size();
    std::vector<KeyRange> changed;
    for (int index = 0; index < std::ssize(keys); ++index) {
        const KeyRange& range = keys[static_cast<std::size_t>(index)];
        records::PartitionRecord& partition =
            index < known ? *topic.mutable_partitions(index) : *topic.add_partitions();
        // With Kafka's hash all keys may move, and a running writer learns of that from a seal.
        if (partition.high() != range.high || topic.kafka_hash() || has_barrier) changed.push_back(range);
        partition.set_low(range.low);
        partition.set_high(range.high);
        if (known == 0) partition.set_first_offset(kOffsetAfterPrelude);
    }
    std::ranges::sort(changed);

    const auto changes = [&changed](const stream::Segment& segment) {
        const auto above = std::ranges::upper_bound(changed, segment.range.low, {}, &KeyRange::low);
        return above != changed.begin() && std::prev(above)->high > segment.range.low;
    };
    stream::Epoch current = to_epoch(was.current());
    stream::ScaleRequest request;
    for (const stream::Segment& segment : current.segments) {
        if (changes(segment)) request.ranges.push_back(segment.range);
    }
    records::StreamRecord now = was;
    if (!merges.sealed.empty()) {
        auto merged = stream::plan_scale(current, merges, 1, was.next_number(), 0, stream.last_epoch);
        if (const auto* refused = std::get_if<stream::ScaleRefused>(&merged)) return cannot_partition(refused->why);
        auto& merge = std::get<stream::ScalePlan>(merged);
        if (const auto refused = placement_of(name, was.topic()).apply(current, merge))
            return cannot_partition(refused->why);
        begin_scale(now, merge);
        *now.mutable_partitioning()->mutable_merge() = now.scale();
        now.clear_intent();
        current = merge.next;
    }
    records::ScaleIntent to_barrier;
    if (has_barrier) {
        stream::ScaleRequest all{{}, {{0.0, 1.0}}};
        for (const stream::Segment& segment : current.segments) all.sealed.push_back(segment.id);
        const auto joined = stream::plan_scale(current, all, 1, now.next_number(), 0, stream.last_epoch);
        if (const auto* refused = std::get_if<stream::ScaleRefused>(&joined)) return cannot_partition(refused->why);
        now.set_state(records::StreamRecord::ACTIVE);
        begin_scale(now, std::get<stream::ScalePlan>(joined));
        to_barrier = now.scale();
        now.clear_intent();
        current = std::get<stream::ScalePlan>(joined).next;
        MR_TRY_VOID(note_growth(topic, was, next(current.epoch)));
        // The new segments bring this version to their stores. A queue thus sees that its topic may be outdated.
        topic.set_settings_version(topic.settings_version() + 1);
    }
    for (const stream::Segment& segment : current.segments) {
        if (changes(segment)) request.sealed.push_back(segment.id);
    }
    const bool is_sealed = was.state() == records::StreamRecord::SEALED;
    request.ranges = is_sealed ? changed : stream::fit_ranges(request.ranges, changed);
    auto outcome = stream::plan_scale(current, request, 1, now.next_number(), 0, stream.last_epoch);
    if (const auto* refused = std::get_if<stream::ScaleRefused>(&outcome)) return cannot_partition(refused->why);
    auto& plan = std::get<stream::ScalePlan>(outcome);
    if (const auto refused = place_partitions(name, topic, known, owners).apply(current, plan))
        return cannot_partition(refused->why);
    for (int index = known; index < topic.partitions_size(); ++index) {
        const auto low_of = [](const stream::Segment& one) { return one.range.low; };
        const auto first = std::ranges::lower_bound(plan.created, topic.partitions(index).low(), {}, low_of);
        topic.mutable_partitions(index)->set_first_segment(first->id.value);
    }

    now.set_state(records::StreamRecord::ACTIVE);
    begin_scale(now, plan);
    if (has_barrier) {
        *now.mutable_scale()->mutable_sealed() = to_barrier.sealed();
        *now.mutable_scale()->mutable_barrier() = to_barrier.created(0);
    }
    records::PartitioningRecord& intent = *now.mutable_partitioning();
    const auto segments = static_cast<std::int32_t>(plan.next.segments.size());
    const bool keeps_count = was.config().scale_type() == 0 && fits_config(was);
    intent.set_min_segments(keeps_count ? segments
                                        : std::clamp(was.config().min_segments(), topic.partitions_size(), segments));
    *intent.mutable_topic() = std::move(topic);
    *intent.mutable_scale() = now.scale();
    now.mutable_update();
    now.set_state(is_sealed ? records::StreamRecord::SEALED : records::StreamRecord::UPDATING);
    // Later steps add a few bytes, and must not fail.
    if (now.ByteSizeLong() + 1024 + kGrowthEndBytes * static_cast<std::size_t>(known) > metadata::kMaxValueBytes)
        return cannot_partition("the stream has too many segments for this change. Merge some first");
    return now;
}

}  // namespace

std::vector<KeyRange> partition_keys(const records::TopicRecord& topic) {
    std::vector<KeyRange> keys;
    for (const records::PartitionRecord& one : topic.partitions()) keys.push_back({one.low(), one.high()});
    return keys;
}

stream::Placement placement_of(const StreamName& name, const records::TopicRecord& topic) {
    return place_partitions(name, topic, topic.partitions_size());
}

PartitionIndex::PartitionIndex(const records::TopicRecord& topic)
    : topic_{topic}, settings_{partition_settings(topic)}, by_keys_(static_cast<std::size_t>(topic.partitions_size())) {
    std::iota(by_keys_.begin(), by_keys_.end(), 0);
    std::ranges::sort(by_keys_, {}, [&topic](int index) { return topic.partitions(index).low(); });
}

// A partition keeps its lower bound. Before it existed, its keys belonged to the one below.
int PartitionIndex::of(const stream::Segment& segment) const {
    auto above = std::ranges::upper_bound(by_keys_, segment.range.low, {},
                                          [this](int index) { return topic_.partitions(index).low(); });
    for (; above != by_keys_.begin(); --above) {
        const records::PartitionRecord& one = topic_.partitions(above[-1]);
        if (one.first_offset() > 0 || SegmentId{one.first_segment()}.epoch() <= segment.id.epoch()) return above[-1];
    }
    return by_keys_.front();
}

bool PartitionIndex::is_in_prelude(const stream::Segment& segment) const {
    const records::PartitionRecord& partition = topic_.partitions(of(segment));
    return partition.first_offset() > 0 && segment.id.epoch() < SegmentId{partition.first_segment()}.epoch();
}

bool PartitionIndex::is_barrier(const stream::Segment& segment) const {
    const auto next_epoch = static_cast<std::uint32_t>(segment.id.epoch().number()) + 1;
    return std::ranges::binary_search(topic_.growths(), next_epoch, {}, &records::GrowthRecord::epoch);
}

std::optional<PartitionSpec> PartitionIndex::spec_of(const stream::Segment& segment) const {
    if (is_barrier(segment) || is_in_prelude(segment)) return std::nullopt;
    const int index = of(segment);
    const records::PartitionRecord& one = topic_.partitions(index);
    return PartitionSpec{topic_.name(),           topic_.id(),   index,     SegmentId{one.first_segment()},
                         {one.low(), one.high()}, segment.range, settings_, one.first_offset()};
}

std::vector<stream::Segment> unlisted_segments(const records::StreamRecord& record) {
    std::vector<stream::Segment> segments;
    for (const records::PartitionRecord& one : record.topic().partitions()) {
        const SegmentId id{one.first_segment()};
        if (std::cmp_greater(id.epoch().number(), record.current().epoch()))
            segments.push_back({id, {one.low(), one.high()}});
    }
    return segments;
}

std::variant<stream::ScalePlan, stream::ScaleRefused> plan_scale_of(const StreamName& name, const StoredStream& stream,
                                                                    const stream::ScaleRequest& request,
                                                                    std::int64_t requested_ms) {
    const records::StreamRecord& record = stream.record;
    if (const Result<void> may = check_scalable(record); !may)
        return stream::ScaleRefused{stream::ScaleRefusal::kFailure, may.error().detail()};
    const stream::Epoch current = to_epoch(record.current());
    // A merge across a border should name the border, and not the minimum.
    const auto least = static_cast<std::size_t>(record.config().min_segments());
    const bool is_implied = record.config().min_segments() == record.topic().partitions_size();
    auto outcome = stream::plan_scale(current, request, is_implied ? 1 : least, record.next_number(), requested_ms,
                                      stream.last_epoch);
    auto* const plan = std::get_if<stream::ScalePlan>(&outcome);
    if (plan == nullptr || !record.has_topic()) return outcome;
    if (auto refused = placement_of(name, record.topic()).apply(current, *plan)) return std::move(*refused);
    return outcome;
}

Result<std::vector<KeyRange>> even_layout(const records::StreamRecord& record) {
    const auto count = static_cast<std::size_t>(record.config().min_segments());
    if (!record.has_topic()) return stream::even_ranges(count);
    return divide_partitions(partition_keys(record.topic()), count);
}

Result<records::StreamRecord> plan_more_partitions(const StreamName& name, const StoredStream& stream,
                                                   std::size_t count, const Owners& owners) {
    std::vector<KeyRange> keys = partition_keys(stream.record.topic());
    stream::halve_widest(keys, count);
    return plan_partitioning(name, stream, stream.record.topic(), keys, owners,
                             !MR_MUTANT("topic.grows_without_barrier"), merges_before(stream.record, keys));
}

Result<records::StreamRecord> plan_conversion(const StreamName& name, const StoredStream& stream,
                                              const std::vector<stream::Segment>& kept, std::size_t count,
                                              const Owners& owners, std::uint64_t topic_id) {
    const std::vector<double> borders = stream::uncrossed_borders(to_epoch(stream.record.current()), kept);
    const std::size_t most = std::min(borders.size() + 1, stream::kConvertedPartitionsMax);
    if (count > most) {
        return cannot_partition("stream '" + name.to_string() + "' allows at most " + counted(most, "partition") +
                                ", because a stored segment cannot be divided. Convert it with so many, and add "
                                "partitions afterwards");
    }
    if (kept.size() > kPreludeSegmentsMax) {
        return cannot_partition("stream '" + name.to_string() + "' keeps more than " +
                                std::to_string(kPreludeSegmentsMax) + " segments. Truncate it first");
    }
    records::TopicRecord topic;
    topic.set_version(kTopicVersion);
    topic.set_name(name.stream);
    topic.set_id(topic_id);
    topic.set_containers(static_cast<std::uint32_t>(owners.size()));
    adopt_policy(topic, retention_policy(stream.record.config()), static_cast<std::int64_t>(count));
    // Only binary keys move. A single segment precedes all new ones anyway, and a sealed stream gets no more events.
    const bool has_barrier =
        stream.record.current().segments_size() > 1 && stream.record.state() != records::StreamRecord::SEALED;
    return plan_partitioning(name, stream, std::move(topic), stream::partitions_between(borders, count), owners,
                             has_barrier);
}

void adopt_partitions(records::StreamRecord& record) {
    const bool had_topic = record.has_topic();
    const records::PartitioningRecord intent = record.partitioning();
    record.clear_partitioning();
    const int before = record.topic().partitions_size();
    *record.mutable_topic() = intent.topic();
    record.mutable_config()->set_min_segments(intent.min_segments());
    if (had_topic) follow_partition_count(record, before);
}

}  // namespace millrace::controller::store
