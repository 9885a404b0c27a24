// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/load_meter.h"

#include <algorithm>
#include <utility>

#include "common/model/copy.h"
#include "common/model/store_attributes.h"
#include "segmentstore/state/topic_change.h"

namespace millrace::container {

void LoadMeter::note(const TableChange& change, std::int32_t events) {
    if (!counting_ || !change.segment) return;
    using enum OperationType;
    SegmentLoad& load = change.segment->load;
    const bool was_empty = load.empty();
    if (change.data_bytes > 0 && change.topic) {
        // The controller knows only the bytes that stream clients see.
        if (change.segment->topic->committed.role == TopicRole::kFront) return;
        load.events += static_cast<std::uint64_t>(events);
        // A transaction's records count as they arrive, and not all at once at the commit.
        for (const FrameHead& head : change.topic->frames.heads) {
            if (head.type != TopicFrame::kEnd)
                load.bytes += static_cast<std::uint64_t>(head.event_bytes + head.pending_bytes);
        }
    } else if (change.data_bytes > 0) {
        load.events += static_cast<std::uint64_t>(std::max(events, 0));
        load.bytes += change.data_bytes;
    } else if (change.type == kCreateSegment || change.type == kSealSegment || change.type == kDeleteSegment ||
               change.sets_policy()) {
        load.reshaped = true;
        follow_policy(change.segment);
    }
    if (was_empty && !load.empty()) changed_.push_back(change.segment);
}

void LoadMeter::follow_policy(const std::shared_ptr<const Segment>& segment) {
    // A stream that still has its initial segments and its initial policy has nothing to merge.
    const bool as_created =
        segment->name.ends_with("#epoch.0") && !segment->attributes.contains({policy_attribute().bytes});
    const bool scales = segment->policy.scale_type != 0 && !is_copy(segment->policy);
    if (scales && !as_created && !segment->committed.sealed && !segment->committed.deleted) {
        scalable_.insert(segment);
    } else {
        scalable_.erase(segment);
    }
}

bool LoadMeter::take(bool roll_call, const LoadVisitor& visit) {
    if (!std::exchange(counting_, true)) {
        table_.for_each([this](const std::shared_ptr<Segment>& segment) { follow_policy(segment); });
        return false;
    }
    if (const auto kib = static_cast<std::uint32_t>(std::exchange(read_bytes_, 0) >> 10); kib > 0)
        visit(read_segment_, {.read_kib = kib});
    if (roll_call) {
        for (const auto& segment : scalable_) {
            if (segment->load.empty()) visit(segment->name, {});
        }
    }
    for (std::size_t i = 0; i < changed_.size(); ++i) {
        prefetch_ahead(changed_, i);
        if (i + kPrefetchAhead / 2 < changed_.size()) __builtin_prefetch(changed_[i + kPrefetchAhead / 2]->name.data());
        const std::shared_ptr<Segment> segment = std::move(changed_[i]);
        visit(segment->name, std::exchange(segment->load, {}));
    }
    changed_.clear();
    return true;
}

void LoadMeter::clear() {
    changed_.clear();
    scalable_.clear();
}

}  // namespace millrace::container
