// SPDX-License-Identifier: Apache-2.0
//
// Shorthands for the tests of topics that scale, and of streams that become topics.
#pragma once

#include <string>
#include <vector>

#include "common/model/store_attributes.h"
#include "controller/testing/topics.h"

namespace millrace::controller {

// Lets the fake store describe its segments. Their bytes are `filling`; zeros are empty events.
inline void answer_about_segments(Cluster& cluster, char filling = '\0') {
    cluster.segments.answer = [&cluster, filling](const std::string& name,
                                                  const wire::Message& asked) -> wire::Message {
        const auto found = cluster.segments.segments.find(name);
        if (found == cluster.segments.segments.end()) return wire::NoSuchSegment{};
        const auto& segment = found->second;
        if (std::holds_alternative<wire::GetStreamSegmentInfo>(asked))
            return wire::StreamSegmentInfo{0, name, true, segment.sealed, false, 5000, segment.length, segment.start};
        const auto* const attribute = std::get_if<wire::GetSegmentAttribute>(&asked);
        if (attribute && attribute->attribute_id == mark_attribute())
            return wire::SegmentAttribute{0, wire::kNoAttributeValue};
        if (attribute) return wire::SegmentAttribute{0, segment.options.partition.value().first_offset};
        return wire::SegmentRead{name, segment.start, false, false, Bytes::copy_of(std::string(8, filling))};
    };
}

inline void write_to_open_segments(Cluster& cluster) {
    for (auto& [name, segment] : cluster.segments.segments) segment.length += segment.sealed ? 0 : 80;
}

inline records::TopicRequest partition_request(const std::string& topic, int partitions) {
    records::TopicRequest request = topic_request(topic, {}, partitions);
    request.set_converts(true);
    return request;
}

inline std::vector<stream::Segment> current_segments(const Cluster& cluster, const StreamName& name) {
    return store::to_segments(cluster.record(name).value().current().segments());
}

// Replaces `count` neighbours, from this place on, by `parts` even segments. Returns the controller's answer.
inline pb::ScaleResponse rescale(Cluster& cluster, const StreamName& name, std::size_t place, std::size_t count,
                                 std::size_t parts) {
    const std::vector<stream::Segment> segments = current_segments(cluster, name);
    std::vector<std::int64_t> sealed;
    for (std::size_t i = place; i < place + count; ++i) sealed.push_back(segments.at(i).id.value);
    const KeyRange keys{segments[place].range.low, segments[place + count - 1].range.high};
    const pb::ScaleResponse reply = cluster.scale(name, sealed, divide_partitions({keys}, parts).value()).value();
    EXPECT_TRUE(cluster.settle());
    return reply;
}

inline void scale_at_random(Cluster& cluster, const StreamName& name) {
    Random& random = cluster.world().random();
    const std::size_t segments = current_segments(cluster, name).size();
    const std::size_t place = random.next() % segments;
    const auto sealed = std::min<std::size_t>(1 + random.next() % 2, segments - place);
    rescale(cluster, name, place, sealed, 1 + random.next() % 3);
    write_to_open_segments(cluster);
}

inline void truncate_to_tail(Cluster& cluster, const StreamName& name) {
    Cluster::Offsets tail;
    for (const stream::Segment& one : current_segments(cluster, name))
        tail[one.id.value] = cluster.segments.segments.at(segment_name(name, one.id)).length;
    EXPECT_EQ(cluster.truncate(name, tail), pb::UpdateStreamStatus::SUCCESS);
}

inline std::vector<records::PreludeSegments::Segment> listed_prelude(Cluster& cluster, const std::string& topic,
                                                                     int partition) {
    std::vector<records::PreludeSegments::Segment> all;
    records::TopicRequest request = topic_request(topic);
    request.mutable_prelude()->set_partition(partition);
    for (;;) {
        const records::PreludeSegments page = cluster.ask(&service::Service::list_prelude, request);
        if (page.segments().empty()) return all;
        all.insert(all.end(), page.segments().begin(), page.segments().end());
        request.mutable_prelude()->set_offset(all.back().offset() + all.back().end() - all.back().begin());
    }
}

// Whether the preludes give each byte of the plain segments one offset, in the order of ids, up to the first offset.
inline bool preludes_fit_segments(Cluster& cluster, const StreamName& name) {
    std::map<std::int64_t, std::pair<std::int64_t, std::int64_t>> unlisted;
    for (const auto& [text, segment] : cluster.segments.segments) {
        if (!segment.options.partition && segment.length > segment.start)
            unlisted[parse_segment_name(text)->segment.value] = {segment.start, segment.length};
    }
    const records::TopicRecord topic = cluster.record(name).value().topic();
    for (int partition = 0; partition < topic.partitions_size(); ++partition) {
        std::int64_t offset = kOffsetAfterPrelude - topic.partitions(partition).prelude_bytes();
        std::int64_t last = -1;
        for (const auto& one : listed_prelude(cluster, topic.name(), partition)) {
            const auto stored = unlisted.extract(one.id());
            if (!stored || stored.mapped() != std::pair{one.begin(), one.end()} || one.id() <= last ||
                one.offset() != offset)
                return false;
            last = one.id();
            offset += one.end() - one.begin();
        }
        if (offset != kOffsetAfterPrelude) return false;
    }
    return unlisted.empty();
}

}  // namespace millrace::controller
