// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/segment_merges.h"

// Merges and transient segments: the store's part of transactions and large events.
#include <utility>

#include "segmentstore/container/transient.h"
#include "segmentstore/port/first_uses.h"

namespace millrace::segmentstore {

namespace {

constexpr std::size_t kMaxTransients = 1024;
// The reply repeats the names, and must fit into a frame.
constexpr std::size_t kMaxSourceNamesBytes = 4 * 1024 * 1024;

wire::ErrorMessage cannot_merge(const Asked& asked, const std::string& why) {
    return error_message(asked.request, asked.segment, "cannot merge: " + why, kIllegalArgument);
}

Result<std::vector<container::AttributeChange>> to_changes(std::span<const wire::AttributeUpdate> updates) {
    using Rule = container::AttributeChange::Rule;
    if (updates.size() > SegmentMerges::kMaxAttributeUpdates) {
        return Error{ErrorCode::kTooLarge,
                     "the limit is " + std::to_string(SegmentMerges::kMaxAttributeUpdates) + " attribute updates"};
    }
    std::vector<container::AttributeChange> changes;
    for (const wire::AttributeUpdate& update : updates) {
        const auto rule = static_cast<Rule>(update.update_type);
        if (rule > Rule::kIfEqual) {
            return Error{ErrorCode::kInvalidArgument,
                         "attribute update type " + std::to_string(update.update_type) + " is unknown"};
        }
        changes.push_back({{update.attribute_id.bytes}, rule, update.new_value, update.old_value});
    }
    return changes;
}

}  // namespace

void SegmentMerges::on(wire::CreateTransientSegment message) {
    if (replies_.refuse_name(message.parent_segment, message.request_id)) return;
    const ContainerHandle& container = shared_.container_for(message.parent_segment);
    WriterId unique;
    shared_.runtime.random.fill(unique.bytes);
    wire::SegmentCreated created;
    created.request_id = message.request_id;
    created.segment = container::transient_name(message.parent_segment, message.writer_id, unique);

    // The Rust client retries a refused request immediately and forever, so delay the refusal.
    const auto refuse_late = [&](std::string why, std::int32_t code) {
        late_.add([this, refusal = error_message(message.request_id, message.parent_segment, std::move(why), code)] {
            replies_.send(refusal);
        });
    };
    if (shared_.containers.container_of(created.segment) != container->id() ||
        container::is_transient(message.parent_segment)) {
        return refuse_late("a transient segment cannot be the parent of another", kIllegalArgument);
    }
    if (transients_.size() == kMaxTransients) {
        // Another connection may have merged some, or a new owner of their container has deleted them.
        std::erase_if(transients_, [this](const std::string& name) {
            const ContainerHandle& owner = shared_.containers.find(shared_.containers.container_of(name));
            return !owner || !owner->open_read(name, 0).found();
        });
    }
    if (transients_.size() == kMaxTransients) {
        return refuse_late("a connection can have " + std::to_string(kMaxTransients) + " transient segments at a time",
                           kIllegalArgument);
    }
    container::Outcome outcome{container::Status::kFull, {}};
    if (shared_.credits.reserve_available()) outcome = container->create(created.segment, {});
    if (outcome.status == container::Status::kFull) return refuse_late(kFullMessage, kUnspecifiedError);
    if (outcome.status == container::Status::kOk) transients_.insert(created.segment);
    return replies_.answer(container, outcome, created, {message.request_id, created.segment});
}

void SegmentMerges::abandon_transient(const std::string& name) {
    auto owned = transients_.extract(name);
    if (!owned) return;
    // If the container has moved, its next owner deletes the segment.
    const ContainerHandle& container = shared_.containers.find(shared_.containers.container_of(owned.value()));
    if (container) container->abandon(std::move(owned.value()));
}

void SegmentMerges::finish() {
    while (!transients_.empty()) abandon_transient(*transients_.begin());
}

bool SegmentMerges::refuse_source(const Asked& target, const std::string& source) {
    if (replies_.refuse_non_stream(source, target.request)) return true;
    if (shared_.containers.container_of(source) == shared_.containers.container_of(target.segment)) return false;
    replies_.send(cannot_merge(target, "'" + source + "' belongs to another container than the target"));
    return true;
}

void SegmentMerges::refuse_merge(const ContainerHandle& container, const container::MergeOutcome& outcome,
                                 const Asked& asked) {
    if (outcome.status == container::Status::kInvalidArgument) {
        replies_.reply(container, outcome.depends_on, cannot_merge(asked, outcome.problem), asked.segment);
    } else if (outcome.status == container::Status::kConditionFailed) {
        wire::SegmentAttributeUpdated refusal;
        refusal.request_id = asked.request;
        refusal.success = false;
        replies_.reply(container, outcome.depends_on, refusal, asked.segment);
    } else if (outcome.status == container::Status::kStopped) {
        replies_.refuse_stopped(asked);
    } else {
        replies_.reply_frame(container, outcome.depends_on, error_frame(outcome.status, asked), asked);
    }
}

void SegmentMerges::on(wire::MergeSegments message) {
    const Asked asked{message.request_id, message.target};
    if (replies_.refuse_non_stream(message.target, message.request_id) || refuse_source(asked, message.source)) return;
    const auto changes = to_changes(message.attribute_updates);
    if (!changes) return replies_.send(cannot_merge(asked, changes.error().detail()));
    const ContainerHandle& container = shared_.container_for(message.target);
    container::MergeOutcome outcome{container::Status::kFull, {}};
    if (shared_.credits.reserve_available()) outcome = container->merge(message.target, message.source, *changes);
    if (outcome.status == container::Status::kOk) {
        transients_.erase(message.source);
        return replies_.answer(
            container, outcome,
            wire::SegmentsMerged{message.request_id, message.target, message.source, outcome.length_after}, asked);
    }
    // The writer starts over with a new transient segment, and its pooled connection may stay open for days.
    if (outcome.status != container::Status::kConditionFailed) abandon_transient(message.source);
    // Clients expect the name of the source, whichever segment is the cause.
    return refuse_merge(container, outcome, {message.request_id, message.source});
}

void SegmentMerges::on(wire::MergeSegmentsBatch message, const Permit& permit) {
    if (replies_.refuse_non_stream(message.target, message.request_id)) return;
    const Asked asked{message.request_id, message.target};
    std::size_t names_bytes = 0;
    for (const std::string& source : message.sources) {
        if (refuse_source(asked, source)) return;
        names_bytes += source.size();
    }
    if (names_bytes > kMaxSourceNamesBytes) {
        replies_.send(cannot_merge(asked, "the names of the sources exceed the limit of 4 MiB"));
        return;
    }
    const ContainerHandle& container = shared_.container_for(message.target);
    wire::SegmentsBatchMerged merged{message.request_id, message.target, {}};
    if (message.sources.empty()) return replies_.answer(container, container->info(message.target), merged, asked);

    container::Dependency depends_on;
    for (std::string& source : message.sources) {
        if (shared_.first_uses != nullptr && !permit.is_users) shared_.first_uses->finish(source);
        container::MergeOutcome outcome{container::Status::kFull, {}};
        if (shared_.throttle.may_free()) outcome = container->merge(message.target, source);
        // A missing source is not an error: an earlier attempt has merged it.
        if (outcome.status != container::Status::kOk && !outcome.lacks_only_source)
            return refuse_merge(container, outcome, asked);
        depends_on = both(depends_on, outcome.depends_on);
        merged.merged.push_back({std::move(source), outcome.length_after});
    }
    replies_.reply(container, depends_on, merged, message.target);
}

}  // namespace millrace::segmentstore
