// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/segment_writers.h"

// Handles the writer set-ups and appends of one connection.
#include <utility>

#include "common/model/copy.h"
#include "common/model/segment_name.h"
#include "common/model/void_number.h"
#include "segmentstore/container/hash_rule.h"
#include "segmentstore/container/transient.h"
#include "segmentstore/port/first_uses.h"
#include "segmentstore/port/frame_kinds.h"
#include "segmentstore/state/partitions.h"

namespace millrace::segmentstore {

void SegmentWriters::set_up(const std::shared_ptr<SessionWriter>& writer,
                            const std::shared_ptr<SessionWriter>& previous, const wire::SetupAppend& message) {
    if (replies_.stopped()) return;
    if (!writer->failed) writer->listed = writers_.insert(writers_.end(), writer);
    if (!held_.has_to_wait(kind_of(message.kType), writer->place) &&
        !held_.must_recall(writer->place, message.segment, {&message.writer_id, 1})) {
        return finish_set_up(writer, previous, message, nullptr);
    }
    held_.hold(kind_of(message.kType), writer->place, bytes_of(message),
               [this, writer, previous, message](Hindrance why) {
                   finish_set_up(writer, previous, message, message_for(why));
               },
               {message.segment, {message.writer_id}, message.writer_id});
}

void SegmentWriters::release(SessionWriter& writer) {
    if (writer.container) writer.container->release(writer.handle);
    writer.container.reset();
    writer.listed.reset();
}

void SegmentWriters::drop(SessionWriter& writer) {
    writer.failed = true;
    if (writer.listed) writers_.erase(*writer.listed);
    release(writer);
}

// A finished writer may still wait for its last reply, which needs its handle. So a later call releases the writer,
// once nothing else refers to it.
std::vector<std::shared_ptr<SessionWriter>> SegmentWriters::retire_finished_writers() {
    std::erase_if(retired_, [](const std::shared_ptr<SessionWriter>& writer) {
        if (writer.use_count() > 1) return false;
        release(*writer);
        return true;
    });
    std::vector<std::shared_ptr<SessionWriter>> finished;
    std::erase_if(writers_, [&finished](const std::shared_ptr<SessionWriter>& writer) {
        if (!writer->missing && !writer->handle.is_gone()) return false;
        writer->listed.reset();
        finished.push_back(writer);
        return true;
    });
    retired_.insert(retired_.end(), finished.begin(), finished.end());
    return finished;
}

void SegmentWriters::finish_set_up(const std::shared_ptr<SessionWriter>& writer,
                                   const std::shared_ptr<SessionWriter>& previous, const wire::SetupAppend& message,
                                   const char* refusal) {
    const bool was_missing = previous && previous->missing;
    if (previous) drop(*previous);
    if (writer->failed) return;  // the writer was replaced or turned away while this request waited
    if (writer->permit.has_expired(shared_.runtime.clock)) {
        writer->failed = true;
        return replies_.refuse_expired(message.request_id);
    }
    if (refusal != nullptr && refusal != kStoppedMessage) {
        // A closed connection would not tell the client why. The refusal has waited, so the client cannot spin.
        writer->failed = true;
        return replies_.send(wrong_host({message.request_id, message.segment}, refusal));
    }
    if (refusal == nullptr) writer->container = shared_.containers.find(writer->place);
    if (!writer->container) return replies_.refuse_set_up(*writer, message.request_id, "");
    writer->queue = &replies_.queue_of(writer->container);
    // An overlong name is reported as a missing segment.
    if (message.segment.size() <= kMaxSegmentNameBytes &&
        replies_.refuse_non_stream(message.segment, message.request_id)) {
        writer->failed = true;
        return;
    }
    if (refuse_again(writer, message.request_id) || refuse_for_copy(*writer, message.request_id)) return;
    answer_set_up(writer, message, was_missing, FirstUse::kNotTried);
}

void SegmentWriters::answer_set_up(const std::shared_ptr<SessionWriter>& writer, const wire::SetupAppend& message,
                                   bool was_missing, FirstUse first_use) {
    container::SetupOutcome outcome = writer->container->setup_append(message.segment, message.writer_id);
    writer->handle = std::move(outcome.handle);
    if (outcome.status == container::Status::kStopped || outcome.status == container::Status::kNotRecalled)
        return replies_.refuse_set_up(*writer, message.request_id, kStoppedMessage);
    if (writer->container->refuses() && !writer->container->committed(outcome.depends_on.lsn)) {
        return replies_.refuse_set_up(*writer, message.request_id, kFullMessage);
    }
    if (outcome.status == container::Status::kNoSuchSegment) {
        if (first_use != FirstUse::kNotTried || shared_.first_uses == nullptr ||
            !shared_.first_uses->is_candidate(message.segment))
            return refuse_missing(writer, outcome.depends_on, message.request_id, was_missing);
        wire::SetupAppend kept{message.request_id, message.writer_id, message.segment, ""};
        return gate_.spawn(shared_.runtime.executor, [this, writer, container = writer->container,
                                                      kept = std::move(kept), was_missing]() mutable {
            return create_and_set_up(writer, std::move(container), std::move(kept), was_missing);
        });
    }
    writer->acknowledged = outcome.last_event_number;
    wire::AppendSetup answer;
    answer.request_id = message.request_id;
    answer.segment = message.segment;
    answer.writer_id = message.writer_id;
    answer.last_event_number = outcome.last_event_number;
    // This answer acknowledges nothing, so it need not wait until the creation is durable.
    if (first_use == FirstUse::kCreated && outcome.last_event_number == kNoEventNumber) return replies_.send(answer);
    replies_.reply(writer->container, outcome.depends_on, answer, message.segment, nullptr, false, writer);
}

Task<void> SegmentWriters::create_and_set_up(std::shared_ptr<SessionWriter> writer, ContainerHandle container,
                                             wire::SetupAppend message, bool was_missing) {
    const Result<bool> created = co_await shared_.first_uses->create(container, message.segment);
    if (replies_.stopped() || writer->failed) co_return;
    if (!writer->container) co_return replies_.refuse_set_up(*writer, message.request_id, kStoppedMessage);
    if (!created) {
        // The refusal leaves later, so it needs a text that outlives the error.
        const char* why = kNoCoordinatorMessage;
        if (created.error().is(ErrorCode::kNoSpace)) why = kFullMessage;
        if (created.error().is(ErrorCode::kClosed)) why = kStoppedMessage;
        if (created.error().is(ErrorCode::kTooLarge)) why = kTooManyFirstUsesMessage;
        co_return replies_.turn_away(*writer, message.request_id, why);
    }
    answer_set_up(writer, message, was_missing, *created ? FirstUse::kCreated : FirstUse::kRefused);
}

void SegmentWriters::refuse_missing(const std::shared_ptr<SessionWriter>& writer,
                                    const container::Dependency& depends_on, wire::RequestId request, bool again) {
    writer->failed = writer->missing = true;
    const auto answer = [this, writer, container = writer->container, depends_on, request] {
        // The container may have closed meanwhile. It then cannot confirm that the segment is still missing.
        if (container->stopped()) return replies_.refuse_set_up(*writer, request, kStoppedMessage);
        const Asked asked{request, writer->set_up->segment};
        replies_.reply_frame(container, depends_on, error_frame(container::Status::kNoSuchSegment, asked), asked,
                             writer);
    };
    // Delay repeated refusals, because some clients retry in a loop.
    if (again)
        late_.add(answer);
    else
        answer();
}

void SegmentWriters::append(const std::shared_ptr<SessionWriter>& writer, Appends appends) {
    if (replies_.stopped() || writer->failed) return;
    const wire::FrameType type = appends.type;
    const std::size_t bytes = appends.data.size();
    const container::AdmissionCredits::Claim claim{shared_.credits, bytes};
    if (!has_to_wait(type, *writer)) return store(writer, appends);
    appends.own_data();
    held_.hold(kind_of(type), writer->place, bytes,
               [this, writer, held = std::move(appends)](Hindrance why) mutable {
                   if (why == Hindrance::kNone)
                       store(writer, held);
                   else if (!writer->failed)
                       replies_.turn_away(*writer, held.first_request, message_for(why));
               },
               {.segment = writer->set_up->segment, .writer = writer->set_up->id});
}

bool SegmentWriters::has_to_wait(wire::FrameType type, const SessionWriter& writer) {
    // Other loops may use up the room at any time, so an earlier check proves nothing then.
    if (type != wire::FrameType::kAppendBlockEnd || shared_.credits.is_shared())
        return held_.has_to_wait(kind_of(type), writer.place);
    // Checking the throttle costs more than a small append.
    const bool seen = shared_.credits.taken() < room_seen_ &&
                      (shared_.throttle.is_common() || room_seen_in_ == writer.container.get());
    if (seen && held_.empty()) return false;
    if (held_.has_to_wait(kind_of(type), writer.place)) return true;
    room_seen_ = shared_.credits.taken() + kCheckInterval;
    room_seen_in_ = writer.container.get();
    return false;
}

void SegmentWriters::store(const std::shared_ptr<SessionWriter>& writer, Appends& appends) {
    // Drop appends that follow an error reply. The client must set up again.
    if (writer->failed) return;
    if (!writer->container) return replies_.turn_away(*writer, appends.first_request, kStoppedMessage);
    const Permit& permit = writer->permit;
    if (permit.has_expired(shared_.runtime.clock) || permit.is_full()) return refuse_unpermitted(writer, appends);
    container::AppendOutcome outcome;
    if (shared_.credits.reserve_available()) {
        outcome =
            writer->container->append(writer->handle, appends.events, appends.data.pieces(), appends.expected_offset);
    } else {
        outcome.status = container::Status::kFull;
    }
    if (outcome.status != container::Status::kOk) return refuse(writer, appends, outcome);
    if (permit.tenant) permit.tenant->add_stored(appends.data.size(), permit.is_state);
    writer->queue->add_ack(outcome.depends_on, writer, appends.events.last, outcome.length_after, appends.last_request,
                           appends.expected_offset.has_value());
    replies_.flush_or_listen(*writer->queue);
}

void SegmentWriters::refuse(const std::shared_ptr<SessionWriter>& writer, const Appends& appends,
                            const container::AppendOutcome& outcome) {
    const ContainerHandle& container = writer->container;
    const std::string& segment = writer->set_up->segment;
    if (outcome.status == container::Status::kStopped)
        return replies_.turn_away(*writer, appends.first_request, kStoppedMessage);
    if (outcome.status == container::Status::kFull ||
        (container->refuses() && !container->committed(outcome.depends_on.lsn))) {
        return replies_.turn_away(*writer, appends.first_request, kFullMessage);
    }
    if (outcome.status == container::Status::kConditionFailed) {
        // A failed condition does not fail the writer.
        wire::ConditionalCheckFailed failed;
        failed.writer_id = writer->set_up->id;
        failed.event_number = appends.events.first;
        if (appends.may_be_several) {
            // A client that batches writes treats the writes from this number on as failed, and keeps waiting for the
            // earlier ones.
            failed.event_number = outcome.last_event_number == kNoEventNumber ? 0 : outcome.last_event_number + 1;
        }
        failed.request_id = appends.first_request;
        return replies_.reply(container, outcome.depends_on, failed, segment);
    }
    if (outcome.problem != nullptr) return refuse_for_topic(writer, appends, outcome.problem);
    writer->failed = true;
    if (outcome.status == container::Status::kInvalidEventNumber) {
        wire::InvalidEventNumber invalid;
        invalid.writer_id = writer->set_up->id;
        invalid.request_id = appends.first_request;
        invalid.event_number = appends.events.first;
        // If the writer was set up again elsewhere, the queue would drop this reply along with its acknowledgements.
        const bool owned = container->owns(writer->handle);
        return replies_.reply(container, outcome.depends_on, invalid, segment, owned ? writer : nullptr, true);
    }
    if (outcome.status == container::Status::kInvalidArgument) {
        const std::string why = container::is_transient(segment)
                                    ? "the event is larger than the limit of 1 GiB"
                                    : "an append of " + std::to_string(appends.data.size()) + " bytes is too large";
        return replies_.reply(container, outcome.depends_on,
                              error_message(appends.first_request, segment, why, kIllegalArgument), segment, writer);
    }
    Asked asked{appends.first_request, segment};
    if (outcome.status == container::Status::kSealed) asked.offset = appends.events.first;
    replies_.reply_later(container, outcome.depends_on, error_frame(outcome.status, asked), asked.request, segment,
                         writer, false, nullptr);
}

// After an ErrorMessage for an append, the Java writer waits for ever. So it gets WrongHost, and its next set-up fails.
void SegmentWriters::refuse_for_topic(const std::shared_ptr<SessionWriter>& writer, const Appends& appends,
                                      const char* problem) {
    const std::string& segment = writer->set_up->segment;
    const wire::RequestId request = appends.first_request;
    const bool is_single_request = appends.expected_offset && !appends.may_be_several;
    // As after a failed condition, the writer of a single request may go on.
    if (!is_single_request) writer->failed = true;
    const std::string id = writer->set_up->id.to_string();
    const bool is_upload = container::is_transient(segment);
    // The Rust client sends a refused event again for ever, unless it hears of a seal without successors.
    if (ignores_errors(id, request)) {
        const wire::SegmentIsSealed sealed{request, segment.substr(0, segment.rfind(container::kTransientTag)),
                                           problem};
        return replies_.reply(writer->container, {}, sealed, segment, writer);
    }
    if (is_upload) shared_.store->writers_refused_by_topics.add(id);
    // An HTTP writer keeps its id for its next request, so the store must not remember this refusal.
    const bool is_http = appends.events.last >= kHttpMarkMin && request <= std::int64_t{UINT32_MAX};
    if (is_single_request || is_upload || is_http) {
        return replies_.reply(writer->container, {}, error_message(request, segment, problem, kIllegalArgument),
                              segment, writer);
    }
    shared_.store->writers_refused_by_topics.add(id + segment);
    replies_.reply(writer->container, {}, wrong_host({request, segment}, problem), segment, writer);
}

// Millrace's clients never use a remembered writer id again, and the request ids of Pravega's Java client exceed
// 32 bits. So this is true only for the Rust client.
bool SegmentWriters::ignores_errors(const std::string& id, wire::RequestId request) const {
    return request <= std::int64_t{UINT32_MAX} && shared_.store->writers_refused_by_topics.contains(id);
}

bool SegmentWriters::refuse_again(const std::shared_ptr<SessionWriter>& writer, wire::RequestId request) {
    const std::string& segment = writer->set_up->segment;
    const container::Partition* const partition = writer->container->partitions().find_parent(segment);
    if (partition == nullptr) return false;
    const std::string id = writer->set_up->id.to_string();
    if (!shared_.store->writers_refused_by_topics.contains(id + segment) || ignores_errors(id, request)) return false;
    shared_.store->writers_refused_by_topics.add(id);
    const char* const ignored_hash = container::hash_problem(writer->set_up->id, partition->spec);
    const char* const why =
        ignored_hash != nullptr ? ignored_hash
        : partition->spec.settings.compacts
            ? "the topic is compacted, and this writer has sent an event without a key. Give each event a key, through "
              "a Kafka producer or a current Millrace client"
            : "the stream is a topic, and this writer has sent bytes that are not whole events of at most 8 MiB. "
              "Use a plain stream";
    writer->failed = true;
    // The Rust client retries at once and for ever, so delay the refusal.
    late_.add([this, refusal = error_message(request, segment, why, kIllegalArgument)] { replies_.send(refusal); });
    return true;
}

// Writers fail after an ErrorMessage for their set-up. A sealed segment leads them to its successors.
bool SegmentWriters::refuse_for_copy(SessionWriter& writer, wire::RequestId request) {
    const std::string& name = writer.set_up->segment;
    const container::InfoOutcome segment = writer.container->info(name);
    const bool by_mirror = is_mirror(writer.set_up->id);
    if (segment.status != container::Status::kOk || segment.sealed || by_mirror == is_copy(segment.policy) ||
        container::is_transient(name))
        return false;
    writer.failed = true;
    const char* const why = by_mirror ? kIsNoCopy : kIsACopy;
    late_.add([this, refusal = error_message(request, name, why, kIllegalArgument)] { replies_.send(refusal); });
    return true;
}

// The Rust writer ignores every refusal except WrongHost, and after an ErrorMessage the Java writer waits for ever.
// WrongHost makes both set up again.
void SegmentWriters::refuse_unpermitted(const std::shared_ptr<SessionWriter>& writer, const Appends& appends) {
    const Asked asked{appends.first_request, writer->set_up->segment};
    const bool is_single_request = appends.expected_offset && !appends.may_be_several;
    const bool has_expired = writer->permit.has_expired(shared_.runtime.clock);
    // As after a failed condition, the writer may go on.
    if (!has_expired && is_single_request) return replies_.refuse_full(asked, writer->permit);
    writer->failed = true;
    if (!has_expired && container::is_transient(asked.segment)) {
        replies_.refuse_full(asked, writer->permit);
        // The part of the event that has arrived must not keep the scope full.
        return merges_.abandon_transient(asked.segment);
    }
    const Error error = has_expired ? ConnectionAccess::expired(shared_.metrics) : shared_.full_error(writer->permit);
    ByteBuffer frames;
    if (has_expired)
        wire::encode(ConnectionAccess::refusal(asked.request, error), frames);
    else
        shared_.store->writers_without_room.add(as_text(writer->set_up->id.bytes));
    if (!is_single_request) wire::encode(wrong_host(asked, error.detail()), frames);
    replies_.reply_later(writer->container, {}, std::move(frames), asked.request, asked.segment, writer, false,
                         nullptr);
}

void SegmentWriters::forget(const container::Container& closed) {
    for (const auto* const writers : {&writers_, &retired_}) {
        for (const auto& writer : *writers) {
            if (writer->container.get() != &closed) continue;
            writer->handle = {};
            writer->container.reset();
        }
    }
}

// An idle Java writer would otherwise keep this address, and try it for half a minute after the process has ended. The
// writers stay set up, because other clients ignore a reply that they do not wait for. Their next append gets another
// WrongHost.
void SegmentWriters::redirect_writers(ContainerId place) {
    if (replies_.stopped()) return;
    for (const auto& writer : writers_) {
        const bool is_set_up = writer->queue != nullptr && !writer->failed;
        if (writer->place == place && is_set_up)
            replies_.send(wrong_host({writer->request, writer->set_up->segment}, "the container has moved"));
    }
}

void SegmentWriters::finish() {
    for (const auto& writer : std::exchange(retired_, {})) release(*writer);
    for (const auto& writer : std::exchange(writers_, {})) release(*writer);
}

}  // namespace millrace::segmentstore
