// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/left_behind.h"

#include "cli/mirror/copy_calls.h"
#include "client/control/call_into.h"
#include "client/table/calls.h"
#include "proto/records/schemas.pb.h"

namespace millrace::mirror {

namespace {

// Pravega has no such registry, and a dry run creates no scope in the target.
Task<Result<std::set<std::string>>> list_subjects(client::ControllerClient& controller, std::string scope) {
    records::SchemaRequest request;
    request.set_action(records::SchemaRequest::LIST_SUBJECTS);
    request.set_scope(std::move(scope));
    const auto reply = co_await client::ask(controller, proto::call_for(request), request);
    std::set<std::string> subjects;
    if (!reply && (reply.error().is(ErrorCode::kUnsupported) || reply.error().is(ErrorCode::kNotFound)))
        co_return subjects;
    if (!reply) co_return reply.error();
    for (const records::SchemaReply::Version& version : reply->versions()) subjects.insert(version.subject());
    co_return subjects;
}

}  // namespace

Task<Result<void>> LeftBehind::add_scope(std::string scope, std::vector<std::string> streams) {
    MR_CO_TRY(const auto tables, co_await client::table::list_tables(source_.controller, scope));
    for (const std::string& table : tables) {
        if (!patterns_.has_stream({scope, table})) continue;
        account_.lacking.emplace(Lack::kTables, scope + "/" + table + " is a table, which a mirror does not copy");
    }
    if (context_.copies_registry) co_return ok();
    MR_CO_TRY(const auto subjects, co_await list_subjects(source_.controller, scope));
    if (subjects.empty()) co_return ok();
    MR_CO_TRY(const auto present, co_await list_subjects(context_.target.controller, patterns_.scope_of_copy(scope)));
    for (const std::string& stream : streams) {
        const std::string subject = schema::subject_of_stream(stream);
        if (!patterns_.has_stream({scope, stream}) || !subjects.contains(subject) || present.contains(subject))
            continue;
        account_.lacking.emplace(Lack::kSchemas, "the events of " + scope + "/" + stream +
                                                     " need its schemas. Copy them with --registry and --into");
    }
    co_return ok();
}

Task<Result<void>> LeftBehind::add_topic(StreamName topic, std::string sentence) {
    const Result<records::Copy> copy = co_await describe_copy(context_.target.controller, patterns_.copy_of(topic));
    if (!copy && !copy.error().is(ErrorCode::kNotFound)) co_return copy.error();
    if (copy && !copy->topic().empty())
        account_.remarks.insert(std::move(sentence));
    else
        account_.lacking.emplace(Lack::kTopics, std::move(sentence));
    co_return ok();
}

}  // namespace millrace::mirror
