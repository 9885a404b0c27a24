// SPDX-License-Identifier: Apache-2.0
#include "client/group/calls.h"

#include <algorithm>

#include "client/control/call_into.h"
#include "common/base/error_reasons.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/ticket.h"
#include "proto/records/overview.pb.h"

namespace millrace::client::group {

namespace {

namespace api = io::pravega::controller::stream::api::grpc::v1;

Error failed_to(const std::string& verb, const GroupName& group) {
    return {ErrorCode::kInternal,
            "the controller failed to " + verb + " reader group " + group.to_string() +
                "; try again. Its log has the cause",
            Fate::kUnknown};
}

std::string uuid_text(const Config& config) {
    std::string text = to_hex(config.id);
    for (const std::size_t dash : {20, 16, 12, 8}) text.insert(dash, "-");
    return text;
}

void put_cut(const StreamName& stream, const Cut& cut, api::StreamCut& into) {
    into.mutable_streaminfo()->set_scope(stream.scope);
    into.mutable_streaminfo()->set_stream(stream.stream);
    for (const auto& [segment, offset] : cut) (*into.mutable_cut())[segment.value] = offset;
}

api::ReaderGroupConfiguration to_message(const GroupName& group, const Config& config) {
    api::ReaderGroupConfiguration message;
    message.set_scope(group.scope);
    message.set_readergroupname(group.group);
    message.set_grouprefreshtimemillis(config.refresh_interval_ms);
    message.set_automaticcheckpointintervalmillis(config.checkpoint_interval_ms);
    message.set_maxoutstandingcheckpointrequest(config.pending_checkpoints_max);
    message.set_retentiontype(static_cast<std::int32_t>(config.subscription));
    message.set_generation(config.generation);
    message.set_readergroupid(uuid_text(config));
    for (const auto& [stream, cut] : config.from) put_cut(stream, cut, *message.add_startingstreamcuts());
    for (const auto& [stream, cut] : config.until) put_cut(stream, cut, *message.add_endingstreamcuts());
    return message;
}

std::map<StreamName, Cut> from_messages(const google::protobuf::RepeatedPtrField<api::StreamCut>& messages) {
    std::map<StreamName, Cut> cuts;
    for (const api::StreamCut& message : messages) {
        Cut& cut = cuts[{message.streaminfo().scope(), message.streaminfo().stream()}];
        for (const auto& entry : message.cut()) cut[SegmentId{entry.first}] = entry.second;
    }
    return cuts;
}

Result<Config> from_message(const api::ReaderGroupConfiguration& message) {
    Config config{.checkpoint_interval_ms = message.automaticcheckpointintervalmillis(),
                  .refresh_interval_ms = message.grouprefreshtimemillis(),
                  .from = from_messages(message.startingstreamcuts()),
                  .until = from_messages(message.endingstreamcuts()),
                  .pending_checkpoints_max = message.maxoutstandingcheckpointrequest(),
                  .subscription = message.retentiontype(),
                  .generation = message.generation()};
    std::string hex = message.readergroupid();
    std::erase(hex, '-');
    if (hex.size() != 2 * config.id.size() || hex.find_first_not_of("0123456789abcdef") != std::string::npos) {
        return Error{ErrorCode::kBadRequest, "the controller returned a reader group whose id is not a UUID"};
    }
    std::ranges::copy(from_hex(hex), config.id.begin());
    return config;
}

api::ReaderGroupInfo group_info(const GroupName& group, const Config& config) {
    api::ReaderGroupInfo info;
    info.set_scope(group.scope);
    info.set_readergroup(group.group);
    info.set_readergroupid(uuid_text(config));
    return info;
}

}  // namespace

Error no_such_group(const GroupName& group) { return does_not_exist(Missing::Kind::kGroup, group.to_string()); }

std::string serialized_config(const GroupName& group, const Config& config) {
    return to_message(group, config).SerializeAsString();
}

Task<Result<Config>> create_group(ControllerClient& controller, GroupName group, Config config, bool for_others) {
    using Reply = api::CreateReaderGroupResponse;
    auto request = to_message(group, config);
    if (for_others) request.set_owner("");
    Reply reply;
    MR_CO_TRY_VOID(
        co_await call_into(controller, proto::kCreateReaderGroupMethod, controller.for_workflow(), request, reply));
    if (reply.status() == Reply::SUCCESS) co_return from_message(reply.config());
    if (reply.status() != Reply::SCOPE_NOT_FOUND) co_return failed_to("create", group);
    co_return does_not_exist(Missing::Kind::kScope, group.scope);
}

Task<Result<Config>> fetch_config(ControllerClient& controller, GroupName group) {
    using Reply = api::ReaderGroupConfigResponse;
    Reply reply;
    MR_CO_TRY_VOID(co_await call_into(controller, proto::kGetReaderGroupConfigMethod, controller.normally(),
                                      group_info(group, {}), reply));
    if (reply.status() == Reply::SUCCESS) co_return from_message(reply.config());
    co_return reply.status() == Reply::RG_NOT_FOUND ? no_such_group(group) : failed_to("look up", group);
}

Task<Result<std::uint64_t>> take_ticket(ControllerClient& controller) {
    const auto reply = co_await ask(controller, proto::kTicketMethod, {});
    if (reply) co_return reply->ticket();
    if (reply.error().is(ErrorCode::kUnsupported) || reply.error().is(ErrorCode::kInvalidArgument)) co_return 0;
    co_return Error{reply.error()}.not_applied();
}

Task<Result<bool>> update_config(ControllerClient& controller, GroupName group, Config config, std::uint64_t ticket) {
    using Reply = api::UpdateReaderGroupResponse;
    auto request = to_message(group, config);
    request.set_ticket(ticket);
    Reply reply;
    const Result<Fate> called =
        co_await call_into(controller, proto::kUpdateReaderGroupMethod, controller.for_workflow(), request, reply);
    if (!called && proto::fate_of_ticket(called.error())) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "a reader with a bookmark has joined group " + group.to_string() +
                            " during the reset, or the group was reset meanwhile, so its position may have moved. "
                            "Stop the readers, and try again",
                        called.error().fate()};
    }
    if (!called) co_return called.error();
    if (reply.status() == Reply::SUCCESS) co_return true;
    if (reply.status() == Reply::INVALID_CONFIG) co_return false;
    co_return reply.status() == Reply::RG_NOT_FOUND ? no_such_group(group) : failed_to("update", group);
}

Task<Result<void>> delete_group(ControllerClient& controller, GroupName group, Config config) {
    using Reply = api::DeleteReaderGroupStatus;
    Reply reply;
    MR_CO_TRY(const Fate earlier, co_await call_into(controller, proto::kDeleteReaderGroupMethod,
                                                     controller.for_workflow(), group_info(group, config), reply));
    const bool missing = reply.status() == Reply::RG_NOT_FOUND;
    if (reply.status() == Reply::SUCCESS || (missing && earlier == Fate::kUnknown)) co_return ok();
    co_return missing ? no_such_group(group) : failed_to("delete", group);
}

Task<Result<void>> update_subscriber(ControllerClient& controller, GroupName group, Config config, StreamName stream,
                                     Cut cut) {
    using Reply = api::UpdateSubscriberStatus;
    api::SubscriberStreamCut request;
    request.set_subscriber(group.to_string());
    request.set_generation(config.generation);
    request.set_readergroupid(uuid_text(config));
    put_cut(stream, cut, *request.mutable_streamcut());
    CallTimeouts call_timeouts = controller.normally();
    call_timeouts.changes = true;
    Reply reply;
    MR_CO_TRY_VOID(
        co_await call_into(controller, proto::kUpdateSubscriberStreamCutMethod, call_timeouts, request, reply));
    const std::string what = "reader group " + group.to_string() + " cannot release events of " + stream.to_string();
    switch (reply.status()) {
        case Reply::SUCCESS:
            co_return ok();
        case Reply::STREAM_NOT_FOUND:
            co_return Error{ErrorCode::kNotFound, what + ": the stream does not exist"};
        case Reply::SUBSCRIBER_NOT_FOUND:
        case Reply::GENERATION_MISMATCH:
            co_return Error{ErrorCode::kFailedPrecondition, what + ": the group was reset or deleted"};
        case Reply::STREAM_CUT_NOT_VALID:
            co_return Error{ErrorCode::kFailedPrecondition,
                            what + ": the position is invalid, or the group has already released more"};
        default:
            co_return failed_to("release the events of", group);
    }
}

}  // namespace millrace::client::group
