// SPDX-License-Identifier: Apache-2.0
//
// The routes that take, settle and retry the records of a share group (docs/use/queues.md).
#include <algorithm>
#include <array>
#include <utility>

#include "client/queue/queue_calls.h"
#include "common/config/units.h"
#include "common/model/routing_hash.h"
#include "common/wire/records.h"
#include "proto/controller/queue_calls.h"
#include "server/frontend/kafka_groups.h"
#include "server/frontend/previews.h"
#include "server/rest/decoded_events.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

// Enough for the records of a usual take and their text.
constexpr std::size_t kTakeReplyBytes = 512 * 1024;
// For a record's receipt and place, besides the name of its topic.
constexpr std::size_t kRecordPlaceBytes = 256;

Result<std::vector<Queue::Settlement>> settlements_in(const Body& body) {
    constexpr std::array<std::string_view, 5> kVerdicts{"accept", "release", "reject", "renew", "return"};
    const Error misshapen =
        bad_input(R"(the body must be like {"accept": ["RECEIPT"]}, with accept, release, reject, renew or return)");
    std::vector<Queue::Settlement> settlements;
    for (const auto& [name, receipts] : body.items()) {
        if (receipts.is_null()) continue;
        const auto* const verdict = std::ranges::find(kVerdicts, name);
        if (verdict == kVerdicts.end() || !receipts.is_array()) return misshapen;
        for (const Body& receipt : receipts) {
            if (!receipt.is_string()) return misshapen;
            settlements.push_back(
                {receipt.get<std::string>(), static_cast<Queue::Verdict>(verdict - kVerdicts.begin() + 1)});
        }
    }
    if (settlements.size() > proto::kQueueRecordsMax) return bad_input("one call settles at most 1,000 receipts");
    return settlements;
}

// The events take the frames out of the reply.
std::vector<events::StoredEvent> events_of(records::QueueReply& reply) {
    std::vector<events::StoredEvent> all;
    for (records::QueueReply::Record& one : *reply.mutable_records()) {
        const auto text = std::make_shared<const std::string>(std::move(*one.mutable_frame()));
        const Bytes frame{text, as_bytes(*text)};
        const std::size_t head = wire::parse_record_head(frame.view()).value().size;
        all.push_back({{}, one.offset(), frame.size() - head, frame.slice(head), head, frame.slice(0, head)});
    }
    return all;
}

Task<Result<std::string>> text_of_take(Call& call, const events::EventView& view, const records::QueueReply& reply,
                                       std::vector<events::StoredEvent> stored) {
    std::string body = "{\"records\":[";
    ShownEvents shown{call, view, stored};
    for (auto event = stored.begin(); const records::QueueReply::Record& one : reply.records()) {
        MR_CO_TRY(const std::string line, co_await shown.line_of(*event));
        // The body takes the event's place in memory.
        *event++ = {};
        const Json own{{"receipt", one.receipt()},
                       {"deliveries", one.deliveries()},
                       {"lock_ms", reply.lock_ms()},
                       {"topic", one.topic()},
                       {"partition", one.partition()}};
        // These members replace the event's first one, its segment.
        body.append(body.ends_with('[') ? "" : ",").append(own.dump()).pop_back();
        if (stored.size() == 1) body.reserve(body.size() + line.size());
        body.append(line, line.find(','));
    }
    co_return std::move(body) + "]}";
}

}  // namespace

Result<std::chrono::nanoseconds> wait_in(const std::map<std::string, std::string>& query) {
    if (!query.contains("wait")) return std::chrono::nanoseconds{0};
    const auto wait = config::parse_duration(query.at("wait"), config::TimeUnit::kSeconds);
    if (wait && *wait <= std::chrono::minutes{1}) return *wait;
    return bad_input("wait must be a time of up to 60s, such as 20s or 500ms");
}

Answer take_records(Call& call) {
    MR_CO_TRY(const events::EventView view, view_of(call));
    MR_CO_TRY(const std::int64_t limit, call.number("limit", 1, proto::kQueueRecordsMax, 1));
    MR_CO_TRY(const std::chrono::nanoseconds wait, wait_in(call.query));
    Admission::Ticket& ticket = *call.transfer->ticket;
    Followers::Place place{call.transfer->followers, ticket.owner};
    if (const Result<void> fits = place.weigh(1); !fits) co_return error_reply(429, fits.error().detail());

    Clock& clock = call.client.runtime.clock;
    const GroupName group{call.scope(), call.path.at("id")};
    const MonotonicTime until = clock.now() + wait;
    // A worker may use a new port for each request.
    const std::string name = call.peer.substr(0, call.peer.rfind(':')) + " " + call.text("worker");
    const std::uint64_t worker = murmur3_x64_128(as_bytes(name), 0) | 1;
    std::size_t needed = kTakeReplyBytes;
    const auto before = [&](bool takes) -> Task<Result<bool>> {
        // Workers that wait must leave room for those that settle.
        ticket.step_aside();
        if (call.transfer->followers.closed()) co_return Error{ErrorCode::kClosed, "the server stops"};
        if (takes) MR_CO_TRY_VOID(co_await ticket.hold_reply(needed, call.transfer->ends_at));
        // The session may go on with the same user's other credentials.
        if (takes && call.transfer->log_in) MR_CO_TRY_VOID(co_await call.transfer->log_in());
        co_return !call.transfer->has_client_left();
    };
    for (;;) {
        client::QueueTake take{static_cast<int>(limit), until - clock.now(), {}, before, false, worker};
        MR_CO_TRY(records::QueueReply reply, co_await client::take_from_group(call.client, group, std::move(take)));
        std::vector<events::StoredEvent> stored = events_of(reply);
        std::size_t bytes = 0;
        for (const events::StoredEvent& event : stored)
            bytes += bytes_to_show(event) + kRecordPlaceBytes + 2 * reply.records(0).topic().size();
        // The locks run meanwhile, so a longer wait for the memory happens without them.
        const MonotonicTime soon = clock.now() + std::chrono::milliseconds{reply.lock_ms()} / 4;
        const Result<void> held = co_await ticket.hold_reply(bytes, std::min(soon, call.transfer->ends_at));
        Result<std::string> body = held ? std::string{} : Result<std::string>{held.error()};
        if (held) body = co_await text_of_take(call, view, reply, std::move(stored));
        if (body && (reply.records().empty() || !call.transfer->has_client_left()))
            co_return json_text_reply(std::move(*body));
        co_await client::return_to_group(call.client, group, reply);
        if (!body && (held || clock.now() >= call.transfer->ends_at)) co_return body.error();
        needed = std::max(needed, bytes);
    }
}

Answer settle_records(Call& call) {
    MR_CO_TRY(const std::vector<Queue::Settlement> settlements, settlements_in(call.body));
    MR_CO_TRY(const std::vector<Queue::Outcome> outcomes,
              co_await client::settle_in_group(call.client, {call.scope(), call.path.at("id")}, settlements,
                                               call.transfer->time / 2));
    constexpr std::array kOutcomes{"unknown", "done", "lost"};
    Json reply{{"done", Json::array()}, {"lost", Json::array()}, {"unknown", Json::array()}};
    for (std::size_t i = 0; i < outcomes.size(); ++i)
        reply[kOutcomes.at(static_cast<std::size_t>(outcomes[i]))].push_back(settlements[i].receipt);
    co_return json_reply(reply);
}

Answer retry_records(Call& call) {
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::RETRY);
    request.set_scope(call.scope());
    request.set_group(call.path.at("id"));
    MR_CO_TRY(const records::KafkaGroups reply, co_await change_kafka_group(*call.review, std::move(request)));
    if (!reply.troubles().empty()) co_return unfinished_retry(reply);
    co_return json_reply({{"retried_records", reply.retried()}, {"unavailable_records", reply.not_retried()}});
}

}  // namespace millrace::server::rest
