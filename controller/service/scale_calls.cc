// SPDX-License-Identifier: Apache-2.0
//
// Calls that scale a stream and report whether a scale has finished.
#include <algorithm>
#include <map>
#include <set>

#include "common/model/copy.h"
#include "common/telemetry/log.h"
#include "controller/service/decisions.h"
#include "controller/service/service.h"
#include "controller/store/partitions.h"
#include "controller/store/records.h"
#include "controller/stream/scale_rules.h"

namespace millrace::controller::service {

namespace {

// A commit may have rolled the stream since the client read its segments. They then have later epochs.
void follow_rolls(std::vector<SegmentId>& ids, const records::EpochRecord& current) {
    if (current.reference_epoch() == current.epoch()) return;
    std::map<std::int32_t, SegmentId> by_number;
    for (const stream::Segment& one : store::to_segments(current.segments())) by_number[one.id.number()] = one.id;
    for (SegmentId& id : ids) {
        if (const auto found = by_number.find(id.number()); found != by_number.end()) id = std::max(id, found->second);
    }
}

}  // namespace

Task<Result<pb::ScaleResponse>> Service::scale(pb::ScaleRequest request) {
    MR_CO_TRY(const StreamName name, to_name(request.streaminfo()));
    stream::ScaleRequest wanted;
    for (const std::int64_t id : request.sealedsegments()) wanted.sealed.push_back(SegmentId{id});
    std::set<double> starts;
    for (const auto& range : request.newkeyranges()) {
        wanted.ranges.push_back(KeyRange{range.start(), range.end()});
        if (!starts.insert(range.start()).second) {
            co_return Error{ErrorCode::kInvalidArgument,
                            "two of the new ranges begin at " + std::to_string(range.start())};
        }
    }

    pb::ScaleResponse reply;
    const auto started = [&](std::int32_t old_epoch, const std::vector<stream::Segment>& created) {
        engine_.kick(name);
        reply.set_status(pb::ScaleResponse::STARTED);
        reply.set_epoch(old_epoch);
        for (const stream::Segment& segment : created) *reply.add_segments() = to_range(name, segment);
        return Decision::done();
    };
    const auto refused = [&](pb::ScaleResponse::ScaleStreamStatus status, std::int32_t epoch, const std::string& why) {
        MR_LOG_INFO("scale refused", {"stream", name.to_string()}, {"reason", why});
        reply.set_refusal_reason(why);
        reply.set_status(status);
        reply.set_epoch(epoch);
        return Decision::done();
    };

    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        if (!stream) co_return stream.error();
        const StreamRecord& record = stream->record;
        const auto epoch = static_cast<std::int32_t>(record.current().epoch());
        // The stream leaves the epoch of the youngest sealed segment no later than this scale ends.
        if (has_change_of(record, request) && !wanted.sealed.empty()) {
            const bool runs = record.has_scale() && *record.tickets().rbegin() == request.ticket();
            const SegmentId youngest{std::ranges::max(request.sealedsegments())};
            co_return started(runs ? epoch : youngest.epoch().number(), {});
        }
        if (record.has_copy()) co_return refused(pb::ScaleResponse::FAILURE, epoch, kIsACopy);
        bool rolls = false;
        if (record.has_scale() && engine_.participant() != nullptr) {
            MR_CO_TRY(rolls, co_await engine_.participant()->rolls_from(name, record.current().epoch()));
        }
        if (rolls || record.has_truncate() || record.has_update()) co_return Decision::wait();
        follow_rolls(wanted.sealed, record.current());
        if (record.has_scale()) {
            const auto created = store::to_segments(record.scale().created());
            if (stream::same_scale(wanted, store::to_ids(record.scale().sealed()), created)) {
                co_return started(epoch, created);
            }
            co_return refused(pb::ScaleResponse::FAILURE, epoch, "another scale is running");
        }
        if (busy(record) || record.state() != StreamRecord::ACTIVE) {
            co_return refused(pb::ScaleResponse::FAILURE, epoch,
                              "the stream is " + std::string{to_string(store::to_state(record.state()))});
        }

        const std::int64_t requested_ms = std::min(request.scaletimestamp(), now_ms());
        const auto outcome = store::plan_scale_of(name, *stream, wanted, requested_ms);
        if (const auto* no = std::get_if<stream::ScaleRefused>(&outcome)) {
            co_return refused(no->refusal == stream::ScaleRefusal::kPrecondition
                                  ? pb::ScaleResponse::PRECONDITION_FAILED
                                  : pb::ScaleResponse::FAILURE,
                              epoch, no->why);
        }
        const auto& plan = std::get<stream::ScalePlan>(outcome);
        if (plan.next.segments.size() > max_segments(name)) {
            co_return refused(pb::ScaleResponse::FAILURE, epoch, too_many(name, plan.next.segments.size()));
        }
        if (request.dry_run()) co_return started(epoch, plan.created);
        StreamRecord now = record;
        store::begin_scale(now, plan);
        if (const Result<void> held = co_await engine_.hold_transactions(name, now); !held) {
            if (!held.error().is(ErrorCode::kFailedPrecondition)) co_return held.error();
            co_return refused(pb::ScaleResponse::FAILURE, epoch, held.error().detail());
        }
        const auto start = [&, epoch, plan] {
            MR_LOG_INFO("scale started", {"stream", name.to_string()}, {"epoch", epoch}, {"sealed", plan.sealed.size()},
                        {"created", plan.created.size()});
            started(epoch, plan.created);
        };
        co_return Decision{.record = std::move(now), .on_stored = start};
    };
    MR_CO_TRY_VOID(co_await change_stream(name, Once::resuming(request), workflow_deadline(), decide));
    co_return reply;
}

Task<Result<pb::ScaleStatusResponse>> Service::check_scale(pb::ScaleStatusRequest request) {
    pb::ScaleStatusResponse reply;
    const Result<StreamName> name = to_name(request.streaminfo());
    if (!name) {
        reply.set_status(pb::ScaleStatusResponse::INVALID_INPUT);
        co_return reply;
    }
    const Result<store::StoredStream> stream = co_await store_.load(*name);
    if (!stream) {
        // Clients retry a failed call, perhaps at another controller. INTERNAL_ERROR would make them give up.
        if (!stream.error().is(ErrorCode::kNotFound)) co_return stream.error();
        reply.set_status(pb::ScaleStatusResponse::INVALID_INPUT);
        co_return reply;
    }
    const StreamRecord& record = stream->record;
    std::optional<StreamEpoch> transition;
    if (record.has_scale()) transition = StreamEpoch{static_cast<std::int32_t>(record.current().epoch()) + 1};
    switch (stream::scale_status(request.epoch(), StreamEpoch{static_cast<std::int32_t>(record.current().epoch())},
                                 StreamEpoch{static_cast<std::int32_t>(record.current().reference_epoch())},
                                 store::to_state(record.state()), transition)) {
        case stream::ScaleStatus::kInProgress:
            reply.set_status(pb::ScaleStatusResponse::IN_PROGRESS);
            break;
        case stream::ScaleStatus::kSuccess:
            reply.set_status(pb::ScaleStatusResponse::SUCCESS);
            break;
        case stream::ScaleStatus::kInvalidInput:
            reply.set_status(pb::ScaleStatusResponse::INVALID_INPUT);
            break;
    }
    co_return reply;
}

}  // namespace millrace::controller::service
