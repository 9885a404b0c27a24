// SPDX-License-Identifier: Apache-2.0
#include "server/queues/share_terms.h"

#include "common/runtime/crossing.h"

namespace millrace::kafka::queue_service {

Task<Result<ShareTerms>> ask_share_terms(Shared& shared, GroupAdmin& admin, std::string scope, std::string group) {
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::TERMS);
    request.set_scope(scope);
    request.set_group(group);
    const auto reply = co_await on(shared.main.executor, [&] { return admin.ask_owner(request); });
    if (!reply) co_return Error{ErrorCode::kUnavailable, reply.error().detail()};
    if (reply->groups().empty() || reply->groups(0).nonce() == 0)
        co_return Error{ErrorCode::kNotFound, "share group '" + scope + "/" + printable_id(group) + "' does not exist"};
    const records::KafkaGroup& found = reply->groups(0);
    const groups::GroupSettings settings =
        groups::with_defaults({found.settings().begin(), found.settings().end()}, shared.options.group_defaults);
    co_return ShareTerms{found.nonce(), groups::share_settings(settings), to_starts(found.topics()), found.owner()};
}

}  // namespace millrace::kafka::queue_service
