// SPDX-License-Identifier: Apache-2.0
#include "server/groups/hanging_transactions.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "common/telemetry/log.h"
#include "segmentstore/state/partitions.h"
#include "server/groups/marker_sender.h"

namespace millrace::kafka::group_service {

void HangingTransactions::start() {
    gate_.spawn(shared_.main.executor, [this] { return run(); });
}

Task<void> HangingTransactions::close() {
    gate_.shut();
    closing_.notify_all();
    return gate_.close();
}

Task<void> HangingTransactions::run() {
    Clock& clock = shared_.main.clock;
    for (std::set<OpenPart> before; !gate_.closed();) {
        co_await closing_.wait_until(clock, clock.now() + kCheckEvery);
        if (gate_.closed()) co_return;
        std::set<OpenPart> open = co_await find_open();
        std::vector<OpenPart> suspects;
        std::ranges::set_intersection(before, open, std::back_inserter(suspects));
        before = std::move(open);
        if (!suspects.empty()) co_await abort_unknown(std::move(suspects));
    }
}

Task<std::set<HangingTransactions::OpenPart>> HangingTransactions::find_open() {
    std::set<OpenPart> found;
    const auto in_partitions = [&found](container::Container& container) {
        for (const auto& [name, partition] : container.partitions().all()) {
            for (const auto& [producer, open] : partition.transactions) {
                found.insert({producer, open.name.epoch, open.name.number, name.substr(0, name.find('/')),
                              groups::Part{partition.spec.topic, partition.spec.index, name}});
            }
        }
    };
    const auto in_group = [&found](const groups::GroupKey& key, const groups::Group& group) {
        for (const auto& [producer, pending] : group.pending()) {
            if (pending.is_open) found.insert({producer, pending.epoch, pending.number, key.scope, {.name = key.id}});
        }
    };
    for (Loop* const loop : shared_.loops) {
        (void)co_await local_.on_loop(*loop, [&](Subrequest& subrequest) {
            subrequest.loop().shard.containers().for_each(in_partitions);
            return visit_loop_groups(subrequest, "", in_group);
        });
    }
    co_return found;
}

Task<void> HangingTransactions::abort_unknown(std::vector<OpenPart> suspects) {
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::FIND_UNENDED);
    const records::KafkaGroups reply = co_await admin_.ask_all(std::move(request));
    const std::set<std::uint32_t> answered{reply.containers().begin(), reply.containers().end()};
    if (answered.size() < shared_.loops.front()->shard.containers().size()) {
        MR_LOG_WARN("open Kafka transactions may wait for a container whose coordinator does not answer",
                    {"producer", suspects.front().producer}, {"parts", suspects.size()});
        co_return;
    }
    std::map<std::int64_t, std::int64_t> unended;  // the number, by producer
    for (const records::KafkaTransaction& one : reply.transactions()) unended[one.producer_id()] = one.number();
    for (const OpenPart& one : suspects) {
        // A coordinator goes on to a higher number only after it has ended the lower one in all parts that it knows.
        const auto known = unended.find(one.producer);
        if (gate_.closed() || (known != unended.end() && known->second <= one.number)) continue;
        // This changes nothing if the transaction has ended meanwhile.
        const groups::TransactionMarker abort{
            groups::MarkerType::kAbort, {one.producer, one.epoch}, one.number, {}, one.scope, {one.part}};
        if ((co_await write_marker(shared_, abort)).front() != Code::kNone) continue;
        MR_LOG_WARN("a Kafka transaction that no coordinator knows is aborted", {"producer", one.producer},
                    {"part", one.part.is_group() ? escaped_group_id(one.part.name) : one.part.name});
    }
}

}  // namespace millrace::kafka::group_service
