// SPDX-License-Identifier: Apache-2.0
//
// The part of SegmentTable that commits the changes of topics; see topic_change.h.
#include "common/runtime/mutant.h"
#include "segmentstore/state/segment_table.h"
#include "segmentstore/state/topic_change.h"

namespace millrace::container {

std::int64_t Segment::event_start() const { return topic->committed.start.event.number(); }

std::int64_t Segment::first_position() const {
    return topic ? topic->committed.first_position().number() : committed.start_offset;
}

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
    // The readers of a whole partition wait at its oldest open segment, before its first byte.
    const Partition* const partition = topics().committed.find(segment.topic->committed.partition);
    if (partition == nullptr || partition->open.size() < 2 || MR_MUTANT("topics.siblings_wake_nobody")) return;
    if (const std::shared_ptr<Segment> oldest = find(partition->open.front().key))
        oldest->waiting_readers.wake_before(0);
}

// The cleaner looks only at the segments in memory.
bool SegmentTable::can_shelve_topic(const Segment& segment) const {
    const SegmentFrames& frames = segment.topic->committed;
    return frames.role == TopicRole::kPartition && frames.front == SegmentKey{} &&
           frames.start.event <= std::max(frames.start.frame.event, frames.front_times.skipped_until) &&
           (!frames.has_transactions || frames.start.offset <= frames.start.frame.offset) &&
           !topics().committed.find(frames.partition)->spec.settings.compacts;
}

void SegmentTable::move_topic_segment(const Segment& segment, bool to_shelf) {
    for (Partitions* const partitions : {&topics().admitted, &topics().committed}) {
        if (to_shelf)
            partitions->shelve_segment(segment.key, segment.name, segment.topic->committed);
        else
            partitions->take_back_segment(segment.key, segment.name, segment.topic->committed);
    }
}

void SegmentTable::forget_topic_segment() { --topics().segments; }

}  // namespace millrace::container
