// SPDX-License-Identifier: Apache-2.0
//
// The routes with which workers take and settle the records of a share group (docs/use/queues.md).
#include <algorithm>
#include <array>
#include <utility>

#include "client/queue/queue_calls.h"
#include "common/config/units.h"
#include "common/wire/records.h"
#include "proto/controller/queue_calls.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

// Enough for the records of a usual take and their text.
constexpr std::size_t kTakeReplyBytes = 512 * 1024;

Result<std::vector<Queue::Settlement>> settlements_in(const Body& body) {
    constexpr std::array<std::string_view, 4> kVerdicts{"accept", "release", "reject", "renew"};
    const Error misshapen =
        bad_input(R"(the body must be like {"accept": ["RECEIPT"]}, with accept, release, reject or renew)");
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
    return settlements;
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

    const auto before = [&](bool takes) -> Task<Result<void>> {
        // Workers that wait must leave room for those that settle.
        ticket.step_aside();
        if (call.transfer->followers.closed()) co_return Error{ErrorCode::kClosed, "the server stops"};
        if (!takes) co_return ok();
        co_return co_await ticket.hold_reply(kTakeReplyBytes, call.transfer->ends_at);
    };
    MR_CO_TRY(const records::QueueReply reply,
              co_await client::take_from_group(call.client, {call.scope(), call.path.at("id")}, static_cast<int>(limit),
                                               wait, before));
    // A byte can take six in JSON, and the record itself stays in memory meanwhile.
    MR_CO_TRY_VOID(co_await ticket.hold_reply(8 * reply.ByteSizeLong(), call.transfer->ends_at));
    std::string body = "{\"records\":[";
    for (const records::QueueReply::Record& one : reply.records()) {
        const Bytes frame = Bytes::copy_of(one.frame());
        const std::size_t head = wire::parse_record_head(frame.view()).value().size;
        const events::StoredEvent event{{},   one.offset(),        frame.size() - head, frame.slice(head),
                                        head, frame.slice(0, head)};
        MR_CO_TRY(const std::string line, co_await shown(call, view, event));
        const Json own{{"receipt", one.receipt()},
                       {"deliveries", one.deliveries()},
                       {"lock_ms", reply.lock_ms()},
                       {"topic", one.topic()},
                       {"partition", one.partition()}};
        // These members replace the event's first one, its segment.
        body.append(body.ends_with('[') ? "" : ",").append(own.dump()).pop_back();
        body.append(line, line.find(','));
    }
    co_return json_text_reply(std::move(body) + "]}");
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

}  // namespace millrace::server::rest
