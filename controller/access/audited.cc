// SPDX-License-Identifier: Apache-2.0
#include "controller/access/audited.h"

#include <memory>
#include <utility>

#include "proto/controller/added_fields.h"
#include "proto/records/copy_calls.pb.h"
#include "proto/records/schemas.pb.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::controller::access {
namespace {

// The audit log keeps only the start of a detail, so a large request is not worth parsing again.
constexpr std::size_t kDetailedBytesMax = 16 * 1024;

// Returns null unless the type is one of the controller's protocol and the bytes fit it.
std::unique_ptr<google::protobuf::Message> parsed_as(std::string_view name, const std::string& bytes) {
    const auto* type = pb::StreamInfo::descriptor()->file()->FindMessageTypeByName(std::string{name});
    if (type == nullptr) return nullptr;
    std::unique_ptr<google::protobuf::Message> message{
        google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New()};
    return message->ParseFromString(bytes) ? std::move(message) : nullptr;
}

// The text of a schema stays out.
std::string schema_detail(const std::string& body) {
    records::SchemaRequest request;
    if (!request.ParseFromString(body)) return "";
    request.clear_scope();
    request.clear_subject();
    request.clear_schema();
    request.clear_ids();
    proto::clear_added_fields(request);
    return request.ShortDebugString();
}

std::string topic_detail(const std::string& body) {
    records::TopicRequest request;
    if (!request.ParseFromString(body)) return "";
    const auto config = parsed_as("StreamConfig", request.config());
    request.clear_scope();
    request.clear_topic();
    request.clear_by_stream();
    request.clear_id();
    request.clear_validate_only();
    request.clear_request();
    request.clear_config();
    proto::clear_added_fields(request);
    if (!config || config->ByteSizeLong() == 0) return request.ShortDebugString();
    proto::clear_added_fields(*config);
    return request.ShortDebugString() + " " + config->ShortDebugString();
}

std::string copy_detail(const proto::ControllerMethod& row, const std::string& body) {
    records::CopyRequest request;
    if (!request.ParseFromString(body)) return "";
    return row.name == "createCopy" ? request.source() : records::CopyRequest::Change_Name(request.change());
}

// The other calls for topics ignore validate_only, so it must not hide them.
bool only_validates(const proto::ControllerMethod& row, const std::string& body) {
    if (row.name != "createTopic" && row.name != "changeTopic" && row.name != "partitionTopic") return false;
    records::TopicRequest request;
    return request.ParseFromString(body) && request.validate_only();
}

std::string detail_of(const proto::ControllerMethod& row, const std::string& body) {
    if (row.request == "TopicRequest") return body.size() <= kDetailedBytesMax ? topic_detail(body) : "";
    if (row.request == "CopyRequest") return copy_detail(row, body);
    if (row.request == "SchemaRequest") return schema_detail(body);
    const bool has_settings = row.request == "StreamConfig" || row.request == "StreamCut" ||
                              row.request == "ScaleRequest" || row.request == "ReaderGroupConfiguration";
    const auto request = has_settings && body.size() <= kDetailedBytesMax ? parsed_as(row.request, body) : nullptr;
    if (!request) return "";
    proto::clear_added_fields(*request);
    if (const auto* name = request->GetDescriptor()->FindFieldByName("streamInfo"))
        request->GetReflection()->ClearField(request.get(), name);
    return request->ShortDebugString();
}

audit::Outcome judge_reply(const proto::ControllerMethod& row, const std::string& bytes) {
    using enum audit::Outcome::Kind;
    if (row.request == "SchemaRequest") {
        records::SchemaReply reply;
        reply.ParseFromString(bytes);
        // The reasons quote the schema.
        if (reply.refusal() != 0) return {kFailed, "error_code " + std::to_string(reply.refusal())};
        return {};
    }
    const auto reply = parsed_as(row.reply, bytes);
    const auto* field = reply ? reply->GetDescriptor()->FindFieldByName("status") : nullptr;
    if (field == nullptr) return {};
    const std::string status{reply->GetReflection()->GetEnum(*reply, field)->name()};
    if (status == "SUCCESS" || status == "STARTED") return {};
    // A workflow that has failed for now may resume.
    return {status == "FAILURE" ? kUnknown : kFailed, status};
}

}  // namespace

audit::Entry audit_entry(const proto::ControllerMethod& row, const rpc::Request& request, std::string_view user) {
    audit::Entry entry{.user = std::string{user}, .peer = request.peer, .action = std::string{row.name}};
    const Result<Subject> subject = subject_of(row, request.body);
    if (!subject) return entry;
    if (row.request == "ClusterChange" || row.request == "UsersChange") {
        entry.object = row.request == "ClusterChange" ? "cluster" : subject->name;
        entry.detail = subject->change;
    } else {
        entry.object = subject->described();
    }
    if (row.log == proto::Log::kYes && entry.detail.empty()) entry.detail = detail_of(row, request.body);
    return entry;
}

Task<Result<std::string>> run_audited(const proto::ControllerMethod& row, const rpc::Handler& handler,
                                      rpc::Request request, std::string_view user) {
    if (row.log == proto::Log::kNo || !audit::is_on() || proto::is_dry_run(request.method) ||
        only_validates(row, request.body))
        return handler(std::move(request));
    if (const Result<Subject> subject = subject_of(row, request.body); subject && subject->routine)
        return handler(std::move(request));
    // A handler that is no coroutine may act as soon as it is called.
    const auto later = [](const rpc::Handler& inner, rpc::Request call) -> Task<Result<std::string>> {
        co_return co_await inner(std::move(call));
    };
    audit::Entry entry = audit_entry(row, request, user);
    return audit::change<std::string>(std::move(entry), later(handler, std::move(request)),
                                      [&row](const Result<std::string>& reply) { return judge_reply(row, *reply); });
}

}  // namespace millrace::controller::access
