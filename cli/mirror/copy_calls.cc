// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/copy_calls.h"

#include "client/control/call_into.h"

namespace millrace::mirror {

namespace {

Task<Result<records::Copy>> call_for_copy(client::ControllerClient& controller,
                                          const proto::Call<records::CopyRequest, records::Copy>& method,
                                          StreamName stream, records::CopyRequest request) {
    request.set_scope(stream.scope);
    request.set_stream(stream.stream);
    Result<records::Copy> answer =
        co_await client::ask(controller, method, std::move(request), controller.for_workflow());
    if (!answer && answer.error().is(ErrorCode::kUnsupported))
        co_return Error{ErrorCode::kUnsupported,
                        "the target cannot hold mirror streams or topics: it is an older Millrace. Upgrade it"};
    co_return answer;
}

Task<Result<Listing>> list_each_scope(client::ControllerClient& controller, std::vector<std::string> scopes) {
    Listing listing;
    for (const std::string& scope : scopes) {
        Result<std::vector<std::string>> names = co_await controller.list_streams(scope);
        if (!names && !names.error().is(ErrorCode::kNotFound)) co_return names.error();
        if (names) listing[scope] = std::move(*names);
    }
    co_return listing;
}

}  // namespace

Task<Result<records::Copy>> describe_copy(client::ControllerClient& controller, StreamName stream,
                                          records::CopyRequest request) {
    return call_for_copy(controller, proto::kDescribeCopyMethod, std::move(stream), std::move(request));
}

Task<Result<records::Copy>> create_copy(client::ControllerClient& controller, StreamName stream,
                                        records::CopyRequest request) {
    Result<records::Copy> copy = co_await call_for_copy(controller, proto::kCreateCopyMethod, stream, request);
    if (copy || !copy.error().is(ErrorCode::kNotFound)) co_return copy;
    MR_CO_TRY_VOID(co_await controller.create_scope(stream.scope));
    co_return co_await call_for_copy(controller, proto::kCreateCopyMethod, stream, std::move(request));
}

Task<Result<records::Copy>> change_copy(client::ControllerClient& controller, StreamName stream,
                                        records::CopyRequest request) {
    return call_for_copy(controller, proto::kChangeCopyMethod, std::move(stream), std::move(request));
}

Task<Result<records::Copy>> finish_copy(client::ControllerClient& controller, StreamName stream, std::uint64_t id,
                                        bool holds_retention) {
    records::CopyRequest request;
    request.set_holds_retention(holds_retention);
    request.set_id(id);
    request.set_change(records::CopyRequest::FINISH);
    return change_copy(controller, std::move(stream), std::move(request));
}

Task<Result<Listing>> list_scopes_of(client::ControllerClient& controller, const Patterns& patterns) {
    // A user may be unable to list the scopes, and still read one.
    std::vector<std::string> scopes = patterns.named_scopes();
    if (scopes.empty()) {
        MR_CO_TRY(scopes, co_await controller.list_scopes());
        std::erase_if(scopes, [&](const std::string& scope) { return !patterns.has_scope(scope); });
    }
    co_return co_await list_each_scope(controller, std::move(scopes));
}

Task<Result<std::vector<StreamName>>> list_possible_copies(client::ControllerClient& target, const Patterns& patterns) {
    const std::vector<std::string> into{patterns.into()};
    Listing listing;
    if (patterns.into().empty()) {
        MR_CO_TRY(listing, co_await list_scopes_of(target, patterns));
    } else {
        MR_CO_TRY(listing, co_await list_each_scope(target, into));
    }
    std::vector<StreamName> streams;
    for (const auto& [scope, names] : listing) {
        for (const std::string& name : names) {
            const StreamName stream{scope, name};
            if (patterns.into().empty() ? patterns.has_stream(stream) : !name.starts_with('_'))
                streams.push_back(stream);
        }
    }
    co_return streams;
}

TopicSettings settings_of(const records::Topic& topic) {
    TopicSettings settings;
    for (const records::Topic::Setting& one : topic.settings()) settings.emplace(one.name(), one.value());
    return settings;
}

std::string offsets_title(const std::string& topic, std::int32_t partition, std::int64_t begin, std::int64_t end) {
    return "the offsets " + std::to_string(begin) + " to " + std::to_string(end - 1) + " of partition " +
           std::to_string(partition) + " of " + topic;
}

std::string describe_skip(const std::string& topic, const records::CopySkip& skip) {
    const std::string offsets = offsets_title(topic, skip.partition(), skip.begin(), skip.end());
    if (!skip.is_cleaned()) return "the source dropped " + offsets + " before the mirror had read them";
    return "the source may have dropped tombstones at " + offsets +
           " before the mirror had read them, so deleted keys may stay in the mirror topic. To be sure, delete it, "
           "raise the source's delete.retention.ms, and mirror again";
}

}  // namespace millrace::mirror
