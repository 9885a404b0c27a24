// SPDX-License-Identifier: Apache-2.0
//
// Calls that create, update, seal, delete and describe a stream.
#include "common/model/copy.h"
#include "common/telemetry/log.h"
#include "controller/service/decisions.h"
#include "controller/service/service.h"
#include "controller/service/topic_requests.h"
#include "controller/store/histories.h"
#include "controller/store/records.h"
#include "controller/store/topic_limits.h"
#include "controller/store/topics.h"
#include "controller/stream/companions.h"
#include "proto/controller/added_fields.h"

namespace millrace::controller::service {

// ---- Create ----

StreamRecord Service::new_stream(records::ConfigRecord config, proto::Ticket ticket) {
    StreamRecord record;
    proto::note_ticket(*record.mutable_tickets(), ticket);
    record.set_state(StreamRecord::CREATING);
    record.set_created_ms(now_ms());
    record.set_nonce(runtime_.random.next());
    *record.mutable_config() = std::move(config);
    return record;
}

Task<Result<pb::CreateStreamStatus>> Service::create_stream(pb::StreamConfig request) {
    pb::CreateStreamStatus reply;
    const auto answer = [&reply](pb::CreateStreamStatus::Status status) {
        reply.set_status(status);
        return reply;
    };
    const StreamName name{request.streaminfo().scope(), request.streaminfo().stream()};
    if (!check_internal_name("stream", name.stream)) co_return answer(pb::CreateStreamStatus::INVALID_STREAM_NAME);
    if (!check_internal_name("scope", name.scope)) co_return answer(pb::CreateStreamStatus::SCOPE_NOT_FOUND);
    MR_CO_TRY(const records::ConfigRecord config, to_config(request));
    const auto segments = static_cast<std::size_t>(config.min_segments());
    if (segments > max_segments(name)) {
        co_return Error{ErrorCode::kInvalidArgument, too_many(name, segments)};
    }

    const Deadline deadline = workflow_deadline();
    StreamRecord record = new_stream(config, request.ticket());
    const std::uint64_t id = request.create_id();
    record.set_request(id);

    std::optional<Error> last;
    for (int attempt = 0; attempt < kStreamAttempts; ++attempt) {
        const Result<void> created =
            co_await (request.dry_run() ? store_.check_is_free(name) : store_.create(name, record, segments));
        if (created && request.dry_run()) co_return answer(pb::CreateStreamStatus::SUCCESS);
        if (created) {
            MR_CO_TRY_VOID(co_await engine_.settled(name, deadline));
            MR_LOG_INFO("stream created", {"stream", name.to_string()}, {"segments", segments});
            co_return answer(pb::CreateStreamStatus::SUCCESS);
        }
        if (created.error().is(ErrorCode::kNotFound)) co_return answer(pb::CreateStreamStatus::SCOPE_NOT_FOUND);
        last = created.error();
        if (!created.error().is(ErrorCode::kAlreadyExists)) {
            if (!decide_again(created.error())) co_return created.error();
            continue;
        }
        const Result<store::StoredStream> stored = co_await store_.load(name);
        if (!stored) {
            if (!stored.error().is(ErrorCode::kNotFound)) co_return stored.error();
            continue;  // deleted meanwhile
        }
        if (stored->record.state() != StreamRecord::CREATING && !stored->record.has_remove() &&
            !stored->record.topic().deleting()) {
            const bool is_own = id != 0 && stored->record.request() == id;
            co_return answer(is_own ? pb::CreateStreamStatus::SUCCESS : pb::CreateStreamStatus::STREAM_EXISTS);
        }
        // Wait for the running workflow: a creation must finish before the stream is reported to exist, and a deletion
        // must finish before the name is free.
        MR_CO_TRY_VOID(co_await engine_.settled(name, deadline));
    }
    co_return gave_up(name, last);
}

// ---- Update ----

namespace {

// Whether the configuration is still the one that the client has read and serialized.
bool is_in_force(const StreamName& name, const records::ConfigRecord& config, const std::string& serialized) {
    pb::StreamConfig expected;
    if (!expected.ParseFromString(serialized)) return false;
    proto::clear_added_fields(expected);
    *expected.mutable_streaminfo() = to_info(name);
    return expected.SerializeAsString() == from_config(name, config).SerializeAsString();
}

}  // namespace

Task<Result<pb::UpdateStreamStatus>> Service::update_stream(pb::StreamConfig request) {
    pb::UpdateStreamStatus reply;
    const auto answer = [&reply](pb::UpdateStreamStatus::Status status) {
        reply.set_status(status);
        return Decision::done();
    };
    const Result<StreamName> checked = to_name(request.streaminfo());
    if (!checked) {
        reply.set_status(pb::UpdateStreamStatus::STREAM_NOT_FOUND);
        co_return reply;
    }
    const StreamName name = *checked;
    MR_CO_TRY(const records::ConfigRecord config, to_config(request));
    const auto segments = static_cast<std::size_t>(config.min_segments());
    if (segments > max_segments(name)) co_return Error{ErrorCode::kInvalidArgument, too_many(name, segments)};
    const std::string& expected = request.expected_config();

    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        if (!stream) co_return answer(pb::UpdateStreamStatus::STREAM_NOT_FOUND);
        const StreamRecord& record = stream->record;
        if (record.state() == StreamRecord::SEALED) co_return answer(pb::UpdateStreamStatus::STREAM_SEALED);
        if (record.has_copy() && !record.copy().finishing()) co_return Error{ErrorCode::kFailedPrecondition, kIsACopy};
        const bool same = record.config().SerializeAsString() == config.SerializeAsString();
        // A client with an expectation reads the configuration again after a refusal, and repeats its change on that.
        const bool conflicts = expected.empty() ? record.has_update() && !record.has_partitioning()
                                                : !is_in_force(name, record.config(), expected);
        if (conflicts && !same) co_return answer(pb::UpdateStreamStatus::FAILURE);
        if (busy(record)) co_return Decision::wait();
        if (same) co_return Decision::unchanged();
        StreamRecord now = record;
        if (record.has_topic()) {
            store::convert_limits(now);
            MR_CO_TRY_VOID(store::change_config(now, config, store::retention_policy(record.config())));
        } else {
            *now.mutable_config() = config;
        }
        const bool has_new_policy = !store::same_scaling(record.config(), config);
        // No store must learn of this change.
        if (!has_new_policy && !record.has_topic())
            co_return Decision{.record = std::move(now), .intent = Intent::kNeedless};
        if (has_new_policy && !store::fits_config(now)) {
            const bool has_room =
                stream->current_epoch() < stream->last_epoch &&
                std::int64_t{record.next_number()} + config.min_segments() <= stream::kMaxSegmentNumber;
            if (!has_room) co_return answer(pb::UpdateStreamStatus::FAILURE);
            if (!request.dry_run()) MR_CO_TRY_VOID(co_await engine_.hold_transactions(name, now));
        }
        now.set_state(StreamRecord::UPDATING);
        now.mutable_update()->set_new_policy(has_new_policy);
        now.mutable_update()->set_new_settings(store::stores_must_learn(record, now));
        co_return Decision::run(std::move(now));
    };
    MR_CO_TRY(const bool changed, co_await change_stream(name, Once::of(request), workflow_deadline(), decide));
    if (changed) MR_LOG_INFO("stream updated", {"stream", name.to_string()});
    co_return reply;
}

// ---- Seal ----

Task<Result<pb::UpdateStreamStatus>> Service::seal_stream(pb::StreamInfo request) {
    pb::UpdateStreamStatus reply;
    const auto answer = [&reply](pb::UpdateStreamStatus::Status status) {
        reply.set_status(status);
        return Decision::done();
    };
    const Result<StreamName> checked = to_name(request);
    if (!checked) {
        reply.set_status(pb::UpdateStreamStatus::STREAM_NOT_FOUND);
        co_return reply;
    }
    const StreamName name = *checked;

    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        if (!stream) co_return answer(pb::UpdateStreamStatus::STREAM_NOT_FOUND);
        if (stream->record.state() == StreamRecord::SEALED) co_return answer(pb::UpdateStreamStatus::SUCCESS);
        if (busy(stream->record)) co_return Decision::wait();
        StreamRecord now = stream->record;
        now.set_state(StreamRecord::SEALING);
        now.mutable_seal();
        co_return Decision::run(std::move(now));
    };
    MR_CO_TRY(const bool changed, co_await change_stream(name, Once::of(request), workflow_deadline(), decide));
    if (changed) MR_LOG_INFO("stream sealed", {"stream", name.to_string()});
    co_return reply;
}

// ---- Delete ----

Task<Result<pb::DeleteStreamStatus>> Service::delete_stream(pb::StreamInfo request) {
    pb::DeleteStreamStatus reply;
    const auto answer = [&reply](pb::DeleteStreamStatus::Status status) {
        reply.set_status(status);
        return Decision::done();
    };
    const Result<StreamName> checked = to_name(request);
    if (!checked) {
        reply.set_status(pb::DeleteStreamStatus::STREAM_NOT_FOUND);
        co_return reply;
    }
    const StreamName name = *checked;

    std::optional<std::uint64_t> being_deleted;  // the nonce of the stream whose deletion this call saw
    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        if (!stream || (being_deleted && stream->record.nonce() != *being_deleted)) {
            co_return answer(being_deleted ? pb::DeleteStreamStatus::SUCCESS
                                           : pb::DeleteStreamStatus::STREAM_NOT_FOUND);
        }
        if (stream->record.has_remove()) {
            being_deleted = stream->record.nonce();
            co_return Decision::wait();
        }
        const StreamRecord::State state = stream->record.state();
        // A sealed stream is busy while it becomes a topic.
        if (state == StreamRecord::SEALED && busy(stream->record)) co_return Decision::wait();
        if (state != StreamRecord::SEALED && state != StreamRecord::CREATING) {
            co_return answer(pb::DeleteStreamStatus::STREAM_NOT_SEALED);
        }
        StreamRecord now = stream->record;
        store::begin_removal(now);
        // A stream that is being created is in the list of intents already.
        const Intent intent = state == StreamRecord::SEALED ? Intent::kBegins : Intent::kAsItIs;
        const auto note = [&, nonce = now.nonce()] {
            being_deleted = nonce;
            MR_LOG_INFO("stream is being deleted", {"stream", name.to_string()});
        };
        co_return Decision{
            .record = std::move(now), .intent = intent, .on_stored = note, .waits = true, .repeats = true};
    };
    MR_CO_TRY_VOID(co_await change_stream(name, Once::resuming(request), workflow_deadline(), decide));
    co_return reply;
}

// ---- Queries ----

Task<Result<pb::ExistsResponse>> Service::check_stream_exists(pb::StreamInfo request) {
    pb::ExistsResponse reply;
    const Result<StreamName> name = to_name(request);
    if (!name) co_return reply;
    Result<store::StoredStream> stream = co_await store_.load(*name);
    if (stream && request.with_next_segment()) {
        const StreamEpoch epoch{static_cast<std::int32_t>(stream->record.current().epoch())};
        reply.set_next_segment(SegmentId::of(static_cast<std::int32_t>(stream->record.next_number()), epoch).value);
    }
    // A watermark stream is created on demand, so it exists whenever its owner does.
    const std::optional<StreamName> marked = stream::marked_by(*name);
    if (!stream && stream.error().is(ErrorCode::kNotFound) && marked) stream = co_await store_.load(*marked);
    if (!stream && !stream.error().is(ErrorCode::kNotFound)) co_return stream.error();
    reply.set_exists(stream.ok());
    co_return reply;
}

Task<Result<pb::StreamConfig>> Service::get_stream_configuration(pb::StreamInfo request) {
    MR_CO_TRY(const StreamName name, to_name(request));
    MR_CO_TRY(const store::StoredStream stream, co_await existing(name));
    pb::StreamConfig reply = from_config(name, stream.record.config());
    if (stream.record.has_topic()) reply.set_topic_name(stream.record.topic().name());
    if (!stream.record.has_topic() && stream.record.has_partitioning())
        reply.set_coming_topic_name(stream.record.partitioning().topic().name());
    reply.set_topic_routing(serialized_routing(stream.record));
    if (stream.record.has_copy()) reply.set_copy_of(stream.record.copied_from());
    if (request.has_histories()) {
        records::Histories histories = store::histories_of(stream.record);
        histories.set_inherits(store::follows_source(stream.record));
        reply.set_histories(histories.SerializeAsString());
    }
    co_return reply;
}

}  // namespace millrace::controller::service
