// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/kafka_groups.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include <nlohmann/json.hpp>

#include "client/control/call_into.h"
#include "common/base/text.h"
#include "proto/controller/group_actions.h"
#include "server/frontend/group_notes.h"
#include "server/frontend/kafka_pages.h"

namespace millrace::server {
namespace {

Task<Result<records::KafkaGroups>> ask_kafka_groups_once(client::ControllerClient& controller,
                                                         records::KafkaGroupsRequest request) {
    using Request = records::KafkaGroupsRequest;
    const bool lists = is_paged(request);
    if (!lists || !request.scope().empty()) MR_CO_TRY_VOID(check_internal_name("scope", request.scope()));
    if (lists && request.scope().starts_with('_')) co_return records::KafkaGroups{};
    const bool removes = request.action() == Request::DELETE || request.action() == Request::ABORT_TRANSACTION;
    const bool changes = !lists && request.action() != Request::DESCRIBE && request.action() != Request::COPY;
    client::CallTimeouts timeouts = changes ? controller.for_workflow() : controller.normally();
    // The controller waits up to eight seconds for another node.
    if (!changes) timeouts.reply = std::chrono::seconds{10};
    auto answer = co_await send_to_kafka_groups(controller, request, timeouts);
    if (!answer && answer.error().is(ErrorCode::kUnsupported)) {
        if (lists) co_return records::KafkaGroups{};
        co_return Error{
            ErrorCode::kNotFound,
            "the server runs no share groups or Kafka groups; upgrade it, and start it with 'millrace node'"};
    }
    if (!answer || lists || removes || request.action() == Request::CONFIGURE || request.action() == Request::RETRY ||
        answer->groups_size() == 1)
        co_return answer;
    co_return proto::malformed_reply(proto::kKafkaGroupsMethod);
}

}  // namespace

std::optional<records::KafkaGroupsRequest::Action> ticket_action(const records::KafkaGroupsRequest& request) {
    if (request.action() == records::KafkaGroupsRequest::CONFIGURE && request.only_checks()) return std::nullopt;
    return proto::GroupAction::of(request).ticket;
}

Task<Result<records::KafkaGroups>> send_to_kafka_groups(client::ControllerClient& controller,
                                                        records::KafkaGroupsRequest request,
                                                        client::CallTimeouts timeouts) {
    constexpr const auto& kCall = proto::kKafkaGroupsMethod;
    const auto action = ticket_action(request);
    if (!action) co_return co_await client::ask(controller, kCall, std::move(request), timeouts);
    records::KafkaGroupsRequest for_ticket;
    for_ticket.set_action(*action);
    for_ticket.set_scope(request.scope());
    for_ticket.set_group(request.group());
    MR_CO_TRY(auto answer,
              co_await controller.controllers().call_once({kCall.path(), request.SerializeAsString()},
                                                          {kCall.path(), for_ticket.SerializeAsString()}, timeouts));
    co_return proto::parse_reply(kCall, std::move(answer.body));
}

Task<Result<records::KafkaGroups>> ask_kafka_groups(client::ControllerClient& controller,
                                                    records::KafkaGroupsRequest request) {
    const auto ask = [&controller](records::KafkaGroupsRequest one) {
        return ask_kafka_groups_once(controller, std::move(one));
    };
    return is_paged(request) ? ask_all_pages(std::move(request), ask) : ask(std::move(request));
}

nlohmann::ordered_json kafka_group_as_json(const records::KafkaGroup& group, bool in_detail) {
    using Json = nlohmann::ordered_json;
    const auto number = [](std::int64_t value) { return value < 0 ? Json{} : Json(value); };
    const auto text = [](const std::string& value) { return value.empty() ? Json{} : Json(value); };
    const auto queue = [&](const records::KafkaQueue& one) {
        return Json{{"waiting_records", one.waiting()},
                    {"locked_records", one.locked()},
                    {"dying_records", one.dying()},
                    {"dead_records", one.dead()},
                    {"workable_records", one.workable()},
                    {"oldest_age_ms", one.oldest_age_ms()},
                    {"dropped_records", one.dropped()},
                    {"paused_records", one.paused()},
                    {"delivery_limit", number(one.delivery_limit() > 0 ? one.delivery_limit() : -1)},
                    {"trouble", text(one.trouble())}};
    };
    Json json{{"scope", group.scope()},
              {"group", group.id()},
              {"kind", "kafka"},
              {"type", group.type().empty() ? "classic" : group.type()},
              {"state", group.state()},
              {"protocol_type", text(group.protocol_type())},
              {"protocol", text(group.protocol())},
              {"member_count", group.member_count()},
              {"lag_records", group.lag()},
              {"lag_unknown", group.lag_unknown()},
              {"topics", Json::array()}};
    for (const auto& topic : group.topics()) json["topics"].push_back(topic.name());
    if (group.has_queue()) json["queue"] = queue(group.queue());
    if (const auto target = group.settings().find("errors.deadletterqueue.topic.name");
        target != group.settings().end())
        json["dead_letters"] = target->second;
    if (!in_detail) return json;
    json["settings"] = std::map<std::string, std::string>{group.settings().begin(), group.settings().end()};
    if (const TopicSettings notes = group_setting_notes(group); !notes.empty()) json["setting_notes"] = notes;
    Json members = Json::array();
    for (const auto& one : group.members())
        members.push_back({{"id", one.id()},
                           {"instance", text(one.instance())},
                           {"client_id", one.client_id()},
                           {"host", one.host()}});
    Json partitions = Json::array();
    for (const auto& topic : group.topics()) {
        for (const auto& one : topic.partitions()) {
            partitions.push_back({{"topic", topic.name()},
                                  {"partition", one.index()},
                                  {"offset", number(one.offset())},
                                  {"end_offset", number(one.end())},
                                  {"lag_records", number(one.lag())},
                                  {"member", text(one.member())}});
            if (!one.has_queue()) continue;
            Json& own = partitions.back()["queue"] = queue(one.queue());
            own["blocked_records"] = one.queue().blocked();
            own["blocking_offset"] = number(one.queue().blocked() > 0 ? one.queue().blocking_offset() : -1);
            own["blocking_holder"] = text(blocking_holder(one));
            own["failing_record"] = nullptr;
            if (!one.queue().has_failing_record()) continue;
            const records::KafkaQueue::Failing& failing = one.queue().failing_record();
            own["failing_record"] = Json{{"offset", failing.offset()},
                                         {"key", failing.has_key() ? Json(failing.key()) : Json{}},
                                         {"deliveries", failing.deliveries()},
                                         {"next_try_ms", number(failing.next_try_ms())}};
        }
    }
    json["members"] = std::move(members);
    json["partitions"] = std::move(partitions);
    return json;
}

nlohmann::ordered_json kafka_transaction_as_json(const records::KafkaTransaction& transaction) {
    using Json = nlohmann::ordered_json;
    const auto list = [](const auto& texts) { return std::vector<std::string>{texts.begin(), texts.end()}; };
    return {{"scope", transaction.scope()},
            {"id", transaction.id()},
            {"status", kafka_transaction_status(transaction)},
            {"user", transaction.user().empty() ? Json{} : Json(transaction.user())},
            {"producer_id", transaction.producer_id()},
            {"producer_epoch", transaction.producer_epoch()},
            {"age_ms", transaction.age_ms()},
            {"timeout_ms", transaction.timeout_ms()},
            {"partitions", list(transaction.partitions())},
            {"groups", list(transaction.groups())}};
}

std::string kafka_transaction_status(const records::KafkaTransaction& transaction) {
    return transaction.state() == "Ongoing"         ? "open"
           : transaction.state() == "PrepareCommit" ? "committing"
                                                    : "aborting";
}

Error unfinished_retry(const records::KafkaGroups& reply) {
    return {ErrorCode::kUnavailable,
            "the group gets " + counted(static_cast<std::uint64_t>(reply.retried()), "dead record") +
                " again, but more may be left, because " + reply.troubles(0) + ". Repeat the retry later",
            Fate::kUnknown};
}

std::string blocking_holder(const records::KafkaGroup::Partition& partition) {
    const std::uint64_t holder = partition.queue().blocking_holder();
    return holder == 0 ? "" : partition.member().empty() ? hex_digits(holder >> 32, 8) : partition.member();
}

void sort_by_lag(records::KafkaGroups& list) {
    auto& all = *list.mutable_groups();
    const auto rank = [](const records::KafkaGroup* one) {
        return std::tuple{!one->lag_unknown(), -one->lag(), std::string_view{one->scope()},
                          std::string_view{one->id()}};
    };
    std::sort(all.pointer_begin(), all.pointer_end(), [&](const auto* a, const auto* b) { return rank(a) < rank(b); });
}

}  // namespace millrace::server
