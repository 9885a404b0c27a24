// SPDX-License-Identifier: Apache-2.0
//
// Calls that track how far subscribers have read. Retention keeps their unread events, up to the policy's upper limit.
#include <algorithm>

#include "common/telemetry/log.h"
#include "controller/service/decisions.h"
#include "controller/service/service.h"
#include "controller/service/uuid.h"
#include "controller/store/cuts.h"
#include "controller/store/records.h"

namespace millrace::controller::service {

Task<Result<pb::SubscribersResponse>> Service::list_subscribers(pb::StreamInfo request) {
    pb::SubscribersResponse reply;
    const Result<StreamName> name = to_name(request);
    Result<store::StoredStream> stream;
    if (name)
        stream = co_await store_.load(*name);
    else
        stream = name.error();
    if (!stream) {
        if (name && !stream.error().is(ErrorCode::kNotFound)) co_return stream.error();
        reply.set_status(pb::SubscribersResponse::STREAM_NOT_FOUND);
        co_return reply;
    }
    MR_CO_TRY(const auto subscribers, co_await store_.subscribers());
    for (const store::Subscription& subscription : subscribers->of(*name)) {
        reply.add_subscribers(subscription.by->name.to_string());
    }
    co_return reply;
}

Task<Result<pb::UpdateSubscriberStatus>> Service::update_subscriber_stream_cut(pb::SubscriberStreamCut request) {
    using Status = pb::UpdateSubscriberStatus;
    Status reply;
    const auto answer = [&reply](Status::Status status) {
        reply.set_status(status);
        return Decision::done();
    };
    const Result<StreamName> checked = to_name(request.streamcut().streaminfo());
    if (!checked) {
        reply.set_status(Status::STREAM_NOT_FOUND);
        co_return reply;
    }
    const StreamName name = *checked;
    const std::optional<std::string> id = parse_uuid(request.readergroupid());
    if (!id) {
        co_return Error{ErrorCode::kInvalidArgument,
                        "subscriber: its id '" + request.readergroupid().substr(0, 80) + "' is not a UUID"};
    }
    records::SubscriberCutRecord read;
    read.set_generation(request.generation());
    *read.mutable_cut() = to_cut(request.streamcut().cut());
    const auto refused = [&](const std::string& why) {
        MR_LOG_INFO("refused the position of a reader group", {"stream", name.to_string()},
                    {"group", request.subscriber()}, {"reason", why});
        return answer(Status::STREAM_CUT_NOT_VALID);
    };

    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        if (!stream) co_return answer(Status::STREAM_NOT_FOUND);
        Result<store::StoredRetention> set = co_await store_.retention(name);
        if (!set && !set.error().is(ErrorCode::kNotFound)) co_return std::move(set).error();
        MR_CO_TRY(const auto subscribers, co_await store_.subscribers());
        const std::vector<store::Subscription>& subscriptions = subscribers->of(name);
        const auto found =
            std::find_if(subscriptions.begin(), subscriptions.end(), [&](const store::Subscription& one) {
                return one.by->id == *id && one.by->name.to_string() == request.subscriber();
            });
        if (found == subscriptions.end()) co_return answer(Status::SUBSCRIBER_NOT_FOUND);
        if (found->by->generation != request.generation()) co_return answer(Status::GENERATION_MISMATCH);
        read.set_group(found->by->created.number());

        const auto shared = std::make_shared<const store::StoredStream>(*stream);
        const Result<stream::Cut> cut = co_await store::find_cut(store_, name, shared, read.cut());
        if (!cut) {
            if (!cut.error().is(ErrorCode::kInvalidArgument)) co_return cut.error();
            co_return refused(cut.error().detail());
        }
        // The stream has no retention policy, so the subscriber's position does not matter.
        if (!set) co_return answer(Status::SUCCESS);
        records::RetentionSetRecord now =
            set->record.stream() == shared->record.nonce() ? set->record : store::no_cuts(shared->record);
        const std::vector<records::SubscriberCutRecord> readers = store::present_readers(now, subscriptions);
        now.clear_readers();
        for (const records::SubscriberCutRecord& reader : readers) {
            if (!found->by->said(reader)) {
                *now.add_readers() = reader;
                continue;
            }
            if (store::same_cut(reader.cut(), read.cut())) co_return answer(Status::SUCCESS);
            MR_CO_TRY(const stream::Cut before, co_await store::accepted_cut(store_, name, shared, reader.cut()));
            if (!cut->at_or_after(before)) co_return refused("the group has already reported a later position");
        }
        *now.add_readers() = read;
        const Result<void> updated = co_await store_.update_retention(name, std::move(*set), std::move(now));
        if (updated) co_return answer(Status::SUCCESS);
        co_return Decision::after(updated.error());
    };
    MR_CO_TRY_VOID(co_await change_stream(name, {}, workflow_deadline(), decide));
    co_return reply;
}

}  // namespace millrace::controller::service
