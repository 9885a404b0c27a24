// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/segment_requests.h"

// Handles requests for the lifecycle and the attributes of segments.
#include <algorithm>
#include <utility>

#include "common/model/copy.h"
#include "common/model/store_attributes.h"
#include "common/model/stored_attributes.h"
#include "common/runtime/rare.h"
#include "segmentstore/port/first_uses.h"
#include "segmentstore/topics/cleaning.h"

namespace millrace::segmentstore {

namespace {

container::AttributeId key_of(const AttributeId& id) { return {id.bytes}; }

container::AttributeOutcome stored_figure(const container::Container& container, std::string_view segment,
                                          StoredFigure figure, std::uint32_t containers) {
    const container::InfoOutcome info = container.info(segment);
    if (figure == StoredFigure::kPartition || figure == StoredFigure::kCleanedBytes) {
        const topics::SegmentHandle own = container.find(segment);
        if (!own || !own->committed.exists || own->committed.deleted || !own->topic ||
            topics::frames_of(*own).role != container::TopicRole::kPartition)
            return {info.status, info.depends_on, wire::kNoAttributeValue};
        if (figure == StoredFigure::kPartition)
            return {info.status, info.depends_on, topics::partition_of(container, *own).spec.index};
        const bool has_records = topics::has_clean_front(container, *own);
        return {info.status, info.depends_on, has_records ? topics::front_of(container, *own)->live_bytes() : 0};
    }
    const auto stored = container.stored_bytes();
    const std::uint64_t value = figure == StoredFigure::kContainers  ? containers
                                : figure == StoredFigure::kLiveBytes ? stored.live
                                : figure == StoredFigure::kDeadBytes ? stored.dead
                                                                     : stored.stored;
    return {info.status, info.depends_on, static_cast<std::int64_t>(value)};
}

// Builds a reply that only identifies the request and its segment.
template <class Answer, class Request>
Answer reply_to(const Request& request) {
    Answer answer;
    answer.request_id = request.request_id;
    answer.segment = request.segment;
    return answer;
}

}  // namespace

void SegmentRequests::on(wire::GetStreamSegmentInfo message) {
    if (replies_.refuse_name(message.segment, message.request_id)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    const container::InfoOutcome outcome = container->info(message.segment);
    auto info = reply_to<wire::StreamSegmentInfo>(message);
    info.exists = true;
    info.is_sealed = outcome.sealed;
    info.last_modified_ms = outcome.last_modified_ms;
    info.write_offset = outcome.length;
    info.start_offset = outcome.start_offset;
    return replies_.answer(container, outcome, info, {message.request_id, message.segment});
}

void SegmentRequests::on(wire::CreateSegment message) {
    if (replies_.refuse_name(message.segment, message.request_id)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    const container::ScalePolicy policy{message.target_rate, message.scale_type,
                                        std::max<std::int64_t>(0, message.rollover_size_bytes)};
    container::Outcome outcome{container::Status::kFull, {}};
    // A copy may repeat the names of a deleted stream, and so may its rolls after the finish. Only their hashes are
    // known.
    if (is_copy(policy) && shared_.deleted && shared_.deleted->contains(message.segment)) shared_.deleted->free_all();
    if (shared_.deleted && shared_.deleted->contains(message.segment)) {
        MR_PROBE("store.late_creation");
        // If the deletion failed, the segment still exists.
        const container::InfoOutcome found = container->info(message.segment);
        const bool exists = found.status == container::Status::kOk;
        outcome = {exists ? container::Status::kAlreadyExists : found.status, found.depends_on};
    } else if (shared_.throttle.may_free()) {
        outcome = container->create(message.segment, policy);
    }
    return replies_.answer(container, outcome, reply_to<wire::SegmentCreated>(message),
                           {message.request_id, message.segment});
}

void SegmentRequests::on(wire::SealSegment message) {
    if (replies_.refuse_name(message.segment, message.request_id)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    container::Outcome outcome{container::Status::kFull, {}};
    if (shared_.throttle.may_free()) outcome = container->seal(message.segment);
    return replies_.answer(container, outcome, reply_to<wire::SegmentSealed>(message),
                           {message.request_id, message.segment});
}

void SegmentRequests::on(wire::DeleteSegment message, const Permit& permit) {
    if (replies_.refuse_non_stream(message.segment, message.request_id)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    container::Outcome outcome{container::Status::kFull, {}};
    if (shared_.throttle.may_free()) outcome = container->remove(message.segment);
    // A user could otherwise block a segment of a later stream, or of any scope through a name with the same hash.
    if (shared_.deleted && !permit.is_users) shared_.deleted->add(message.segment);
    if (shared_.first_uses != nullptr && !permit.is_users) shared_.first_uses->finish(message.segment);
    return replies_.answer(container, outcome, reply_to<wire::SegmentDeleted>(message),
                           {message.request_id, message.segment});
}

void SegmentRequests::on(wire::TruncateSegment message) {
    if (replies_.refuse_non_stream(message.segment, message.request_id)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    container::TruncateOutcome outcome;
    outcome.status = container::Status::kFull;
    if (shared_.throttle.may_free()) outcome = container->truncate(message.segment, message.truncation_offset);
    return replies_.answer(container, outcome, reply_to<wire::SegmentTruncated>(message),
                           {message.request_id, message.segment, message.truncation_offset});
}

void SegmentRequests::on(wire::UpdateSegmentPolicy message) {
    if (replies_.refuse_non_stream(message.segment, message.request_id)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    container::AttributeOutcome outcome{container::Status::kFull, {}};
    if (shared_.throttle.may_free()) {
        outcome = container->set_policy(message.segment, {message.target_rate, message.scale_type});
    }
    return replies_.answer(container, outcome, reply_to<wire::SegmentPolicyUpdated>(message),
                           {message.request_id, message.segment});
}

void SegmentRequests::on(wire::GetSegmentAttribute message) {
    if (replies_.refuse_name(message.segment, message.request_id)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    const std::optional<std::int64_t> time_ms = time_of_attribute(message.attribute_id);
    const std::optional<StoredFigure> figure = figure_of_attribute(message.attribute_id);
    const container::AttributeOutcome outcome =
        time_ms  ? container->offset_at(message.segment, *time_ms)
        : figure ? stored_figure(*container, message.segment, *figure, shared_.containers.size())
                 : container->attribute(message.segment, key_of(message.attribute_id));
    wire::SegmentAttribute attribute;
    attribute.request_id = message.request_id;
    attribute.value = outcome.value;
    return replies_.answer(container, outcome, attribute, {message.request_id, message.segment});
}

void SegmentRequests::on(wire::UpdateSegmentAttribute message) {
    if (replies_.refuse_name(message.segment, message.request_id)) return;
    const ContainerHandle& container = shared_.container_for(message.segment);
    container::AttributeOutcome outcome;
    outcome.status = container::Status::kFull;
    if (shared_.credits.reserve_available()) {
        outcome = container->set_attribute(message.segment, key_of(message.attribute_id), message.new_value,
                                           message.expected_value);
    }
    wire::SegmentAttributeUpdated updated;
    updated.request_id = message.request_id;
    updated.success = outcome.status == container::Status::kOk;
    // A failed comparison is a normal reply, not an error.
    if (outcome.status == container::Status::kConditionFailed) outcome.status = container::Status::kOk;
    return replies_.answer(container, outcome, updated, {message.request_id, message.segment});
}

}  // namespace millrace::segmentstore
