// SPDX-License-Identifier: Apache-2.0
//
// The part of SegmentTable that commits the changes of topics; see topic_change.h.
#include "segmentstore/state/segment_table.h"
#include "segmentstore/state/topic_change.h"

namespace millrace::container {

std::int64_t Segment::event_start() const { return topic->committed.start.event.number(); }

std::int64_t Segment::event_length() const { return topic->committed.end.event.number(); }

TopicTable& SegmentTable::topics() const {
    if (!topics_) topics_ = std::make_shared<TopicTable>();
    return *topics_;
}

void SegmentTable::apply_topic(TableChange& change) {
    Segment& segment = *change.segment;
    if (change.type == OperationType::kCreateSegment) ++topics().segments;
    if (change.merge) change.topic->source = &find(change.merge->source)->topic->committed;
    apply_topic_change(*change.topic, change.wall_ms, {segment.key, segment.name, segment.topic->committed},
                       topics().committed);
}

void SegmentTable::forget_topic_segment() { --topics().segments; }

}  // namespace millrace::container
