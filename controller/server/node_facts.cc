// SPDX-License-Identifier: Apache-2.0
#include "controller/server/node_facts.h"

#include <map>
#include <utility>
#include <vector>

#include "common/cluster/view.h"
#include "common/load/load_report.h"
#include "common/model/segment_name.h"
#include "common/runtime/at_once.h"
#include "proto/controller/typed_calls.h"

namespace millrace::controller {

namespace {

// A node that is frozen resets no connection. The direct questions then follow its containers to their next node.
constexpr std::chrono::seconds kNodeFactsLimit{3};
// The other node asks all nodes in turn.
constexpr std::chrono::seconds kSubscribersLimit{15};

}  // namespace

Task<Result<std::string>> NodeFacts::call(Endpoint node, std::string method, std::string body,
                                          std::chrono::seconds limit) {
    if (is_closed_) co_return Error{ErrorCode::kClosed, "the controller is stopping"};
    std::unique_ptr<rpc::Channel>& channel = channels_[node.to_string()];
    if (!channel) channel = rpc_.channel(std::move(node));
    co_return co_await channel->call(std::move(method), std::move(body), Deadline::after(runtime_.clock, limit));
}

Task<void> NodeFacts::close() {
    is_closed_ = true;
    for (const auto& [address, channel] : channels_) co_await channel->close();
}

Task<Result<records::PartitionsReply>> NodeFacts::describe(records::PartitionsRequest request) {
    if (!options_.cluster) co_return co_await TopicFacts::describe(std::move(request));
    std::map<cluster::NodeId, std::vector<int>> by_node;
    records::PartitionsReply reply;
    for (int place = 0; place < request.questions_size(); ++place) {
        const auto& state = options_.cluster->view->state();
        const cluster::Member* const node =
            state.server(container_of(request.questions(place).segment(), state.containers()));
        by_node[node != nullptr ? node->id : cluster::kNoNode].push_back(place);
        reply.add_facts();
    }
    using Share = std::pair<cluster::NodeId, std::vector<int>>;
    const auto ask = [&](Share share) -> Task<Result<void>> {
        records::PartitionsRequest part;
        for (const int place : share.second) *part.add_questions() = request.questions(place);
        MR_CO_TRY(const records::PartitionsReply found, co_await ask_node(share.first, std::move(part)));
        for (int next = 0; const int place : share.second) *reply.mutable_facts(place) = found.facts(next++);
        if (!found.trouble().empty()) reply.set_trouble(found.trouble());
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::vector<Share>{by_node.begin(), by_node.end()}, ask));
    co_return reply;
}

Task<Result<records::PartitionsReply>> NodeFacts::ask_node(cluster::NodeId node, records::PartitionsRequest request) {
    const auto& state = options_.cluster->view->state();
    const cluster::Member* const member = state.member(node);
    if (member != nullptr && member->controller && node != options_.cluster->node) {
        const Result<std::string> bytes =
            co_await call(cluster::controller_inside(*member), std::string{proto::kDescribePartitionsMethod},
                          request.SerializeAsString(), kNodeFactsLimit);
        auto reply = proto::parse_reply(proto::kDescribePartitionsMethod, bytes);
        if (reply && reply->facts_size() == request.questions_size()) co_return reply;
    }
    co_return co_await TopicFacts::describe(std::move(request));
}

Task<Result<records::PartitionsReply>> NodeFacts::answer(records::PartitionsRequest request) {
    if (request.questions_size() > kMaxPartitions)
        co_return Error{ErrorCode::kInvalidArgument, "the request is not a PartitionsRequest of one topic"};
    co_return co_await TopicFacts::describe(std::move(request));
}

Task<Result<records::KafkaGroups>> NodeFacts::find_queues(std::string scope, std::uint64_t topic_id) {
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::SUBSCRIBERS);
    request.set_scope(std::move(scope));
    request.add_topics()->set_id(topic_id);
    // A server in which no node has both a controller and a store runs no queues.
    Result<std::string> bytes = std::string{};
    if (options_.find_subscribers) {
        bytes = co_await options_.find_subscribers(request.SerializeAsString());
    } else if (options_.cluster) {
        const auto& members = options_.cluster->view->state().members;
        const auto other =
            std::ranges::find_if(members, [](auto& one) { return one.second.controller && one.second.data; });
        if (other != members.end())
            bytes = co_await call(cluster::controller_inside(other->second), std::string{proto::kKafkaGroupsMethod},
                                  request.SerializeAsString(), kSubscribersLimit);
    }
    if (!bytes && bytes.error().is(ErrorCode::kUnsupported)) co_return records::KafkaGroups{};
    co_return proto::parse_reply(proto::kKafkaGroupsMethod, bytes);
}

}  // namespace millrace::controller
