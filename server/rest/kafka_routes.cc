// SPDX-License-Identifier: Apache-2.0
//
// The routes that show, reset and delete Kafka's groups, and that list and abort its transactions.
#include <algorithm>
#include <utility>

#include "common/base/base64.h"
#include "common/base/text.h"
#include "common/model/topic.h"
#include "server/frontend/kafka_groups.h"
#include "server/frontend/previews.h"
#include "server/os/wall_time.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

using KafkaRequest = records::KafkaGroupsRequest;

// The id is in the query, because it may be any text, such as "..".
Result<KafkaRequest> kafka_request(const Call& call, KafkaRequest::Action action, const char* parameter = "group") {
    if (!call.query.contains(parameter))
        return bad_input(std::string{"the query needs the parameter '"} + parameter + "'");
    MR_TRY_VOID(check_user_name("scope", call.scope()));
    KafkaRequest request;
    request.set_action(action);
    request.set_scope(call.scope());
    request.set_group(call.text(parameter));
    MR_TRY(const bool is_forced, flag_in(call, "force"));
    request.set_force(is_forced);
    return request;
}

}  // namespace

Answer search_kafka_groups(Call& call) {
    MR_CO_TRY(const std::int64_t offset, call.number("offset", 0, kAnyNumber, 0));
    MR_CO_TRY(const std::int64_t limit, call.number("limit", 0, 500, 50));
    KafkaRequest request;
    std::string stream;
    if (!call.text("scope").empty()) {
        MR_CO_TRY_VOID(check_internal_name("scope", call.text("scope")));
        request.set_scope(call.text("scope"));
    }
    if (!call.text("stream").empty()) {
        MR_CO_TRY(const StreamName name, StreamName::parse(call.text("stream")));
        if (!call.text("scope").empty() && call.text("scope") != name.scope)
            co_return bad_input("stream lies in another scope than scope names; leave scope out");
        request.set_scope(name.scope);
        stream = name.stream;
    }
    MR_CO_TRY(const std::size_t order, choice_in(call, "sort", {"name", "lag"}));
    MR_CO_TRY(records::KafkaGroups list, co_await ask_kafka_groups(call.client.controller, std::move(request)));
    if (order == 1) sort_by_lag(list);
    const std::string search = lower_case(call.text("search"));
    const auto is_stream = [&](const auto& topic) { return stream_of_topic(topic.name()) == stream; };
    Json groups = Json::array();
    std::int64_t total = 0;
    for (const records::KafkaGroup& group : list.groups()) {
        if (lower_case(group.scope() + "/" + group.id()).find(search) == std::string::npos) continue;
        if (!stream.empty() && std::ranges::none_of(group.topics(), is_stream)) continue;
        if (total++ >= offset && std::ssize(groups) < limit) groups.push_back(kafka_group_as_json(group, false));
    }
    const std::vector<std::string> troubles{list.troubles().begin(), list.troubles().end()};
    co_return json_reply({{"total", total}, {"groups", std::move(groups)}, {"troubles", troubles}});
}

Answer get_kafka_group(Call& call) {
    MR_CO_TRY(KafkaRequest request, kafka_request(call, KafkaRequest::DESCRIBE));
    MR_CO_TRY(const bool with_tail, flag_in(call, "tail"));
    MR_CO_TRY(const records::KafkaGroups reply, co_await ask_kafka_groups(call.client.controller, std::move(request)));
    Json json = kafka_group_as_json(reply.groups(0), true);
    if (!with_tail) co_return json_reply(json);
    if (!reply.troubles().empty()) co_return Error{ErrorCode::kPermissionDenied, reply.troubles(0)};
    records::KafkaGroup ends;
    *ends.mutable_topics() = reply.groups(0).topics();
    for (auto& topic : *ends.mutable_topics()) {
        for (auto& one : *topic.mutable_partitions()) {
            one.clear_queue();
            one.clear_member();
        }
    }
    json["tail"] = to_base64(ends.SerializeAsString());
    co_return json_reply(json);
}

Answer delete_kafka_group(Call& call) {
    MR_CO_TRY(KafkaRequest request, kafka_request(call, KafkaRequest::DELETE));
    MR_CO_TRY_VOID(co_await change_kafka_group(*call.review, std::move(request)));
    co_return no_content();
}

Answer reset_kafka_group(Call& call) {
    MR_CO_TRY(KafkaRequest request, kafka_request(call, KafkaRequest::RESET));
    MR_CO_TRY(const std::string to, text_in(call.body, "to"));
    request.set_to(to == "head" ? KafkaRequest::HEAD : to == "tail" ? KafkaRequest::TAIL : KafkaRequest::TIME);
    if (request.to() == KafkaRequest::TIME) {
        const Result<ParsedTime> time = parse_time(to, Instant{std::chrono::milliseconds{call.now_ms()}});
        if (!time) co_return bad_input("to must be head, tail or a time: " + time.error().detail());
        request.set_time_ms(std::chrono::floor<std::chrono::milliseconds>(time->time.time_since_epoch()).count());
    }
    if (field_of(call.body, "until") != nullptr) {
        MR_CO_TRY(const std::string until, text_in(call.body, "until"));
        records::KafkaGroup ends;
        if (const auto bytes = from_base64(until); !bytes || !ends.ParseFromString(*bytes))
            co_return bad_input("until must be the field tail of the group's description");
        request.mutable_topics()->Swap(ends.mutable_topics());
    }
    MR_CO_TRY(const records::KafkaGroups reply, co_await change_kafka_group(*call.review, std::move(request)));
    co_return call.review->is_preview() ? no_content() : json_reply(kafka_group_as_json(reply.groups(0), true));
}

Answer list_kafka_transactions(Call& call) {
    KafkaRequest request;
    request.set_action(KafkaRequest::LIST_TRANSACTIONS);
    request.set_scope(call.text("scope"));
    MR_CO_TRY(const records::KafkaGroups list, co_await ask_kafka_groups(call.client.controller, std::move(request)));
    Json transactions = Json::array();
    for (const auto& one : list.transactions()) transactions.push_back(kafka_transaction_as_json(one));
    const std::vector<std::string> troubles{list.troubles().begin(), list.troubles().end()};
    co_return json_reply({{"transactions", std::move(transactions)}, {"troubles", troubles}});
}

Answer abort_kafka_transaction(Call& call) {
    MR_CO_TRY(KafkaRequest request, kafka_request(call, KafkaRequest::ABORT_TRANSACTION, "id"));
    MR_CO_TRY_VOID(co_await ask_kafka_groups(call.client.controller, std::move(request)));
    co_return no_content();
}

}  // namespace millrace::server::rest
