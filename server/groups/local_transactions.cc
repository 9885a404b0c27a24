// SPDX-License-Identifier: Apache-2.0
//
// The part of LocalGroups that concerns the transactions which this node coordinates.
#include <algorithm>
#include <utility>

#include "proto/controller/ticket.h"
#include "server/groups/local_groups.h"

namespace millrace::kafka::group_service {
namespace {

// A list stays readable, and fits into a message.
constexpr std::size_t kListedPartsMax = 1000;

records::KafkaTransaction to_transaction_record(const groups::GroupKey& key, const groups::TransactionalId& id,
                                                groups::Time now) {
    const groups::IdHead& head = id.head();
    records::KafkaTransaction record;
    record.set_scope(key.scope);
    record.set_id(key.id);
    record.set_state(std::string{id.state()});
    record.set_user(head.user);
    record.set_producer_id(head.producer.id);
    record.set_producer_epoch(head.producer.epoch);
    record.set_age_ms((now - head.since).count());
    record.set_timeout_ms(head.timeout.count());
    std::vector<groups::Part> parts = id.parts();
    parts.resize(std::min(parts.size(), kListedPartsMax));
    for (const groups::Part& part : parts) {
        if (part.is_group())
            record.add_groups(part.name);
        else
            record.add_partitions(part.topic + "-" + std::to_string(part.index));
    }
    return record;
}

// Names the id's newest transaction. Producer ids are close to each other, so an odd factor spreads them.
proto::Ticket transaction_ticket(const groups::IdHead& head) {
    const std::uint64_t spread = static_cast<std::uint64_t>(head.producer.id) * 0x9E37'79B9'7F4A'7C15;
    return (spread + static_cast<std::uint64_t>(head.number)) << 1 | 1;
}

}  // namespace

void LocalGroups::publish_transactions(std::size_t open, groups::Time oldest) {
    telemetry::gauge("millrace_kafka_open_transactions_count",
                     "Kafka's transactions that this node coordinates, and that have not ended everywhere")
        .set(static_cast<double>(open));
    telemetry::gauge(
        "millrace_kafka_oldest_transaction_seconds",
        "The longest time for which one of this node's Kafka transactions has been open, or has been ending")
        .set(std::chrono::duration<double>(oldest).count());
}

Task<records::KafkaGroups> LocalGroups::list_transactions(std::string scope) {
    records::KafkaGroups all;
    const auto ask = [&](groups::Coordinator& one) {
        return one.visit_ids(scope, [&](const groups::GroupKey& key, const groups::TransactionalId& id) {
            if (id.is_busy()) *all.add_transactions() = to_transaction_record(key, id, one.now());
        });
    };
    for (Loop* const loop : shared_.loops) {
        if (co_await on_loop(*loop, [&](Subrequest& subrequest) { return ask_loop_coordinators(subrequest, ask); }))
            all.add_troubles("a container is moving or loading its Kafka transactions; try again");
    }
    co_return all;
}

// The reply names its containers, because one that moves or has halted is missing from the answers of all nodes.
Task<records::KafkaGroups> LocalGroups::find_unended() {
    records::KafkaGroups all;
    const Loop& any = *shared_.loops.front();
    for (std::uint32_t number = 0; number < any.shard.containers().size(); ++number) {
        records::KafkaGroups own;
        own.add_containers(number);
        const auto ask = [&own](groups::Coordinator& one) {
            return one.visit_ids("", [&own](const groups::GroupKey&, const groups::TransactionalId& id) {
                if (!id.is_busy()) return;
                records::KafkaTransaction& record = *own.add_transactions();
                record.set_producer_id(id.head().producer.id);
                record.set_number(id.head().number);
            });
        };
        const ContainerId place{number};
        const Failure failure = co_await on_loop(any.home_of(place), [&](Subrequest& subrequest) {
            return ask_coordinator(subrequest, place, RequestKind::kOther, 0, ask);
        });
        if (!failure) all.MergeFrom(own);
    }
    co_return all;
}

Task<Result<records::KafkaGroups>> LocalGroups::issue_transaction_ticket(groups::GroupKey key) {
    const Loop& any = *shared_.loops.front();
    records::KafkaGroups reply;
    const auto look = [&reply](groups::TransactionalId& id, const groups::Context&) {
        reply.set_ticket(transaction_ticket(id.head()));
        return Code::kNone;
    };
    if (co_await on_loop(any.home_of(groups::container_of_group(key, any.shard.containers().size())),
                         [&](Subrequest& subrequest) { return run_on_id(subrequest, key, RequestKind::kOther, look); }))
        co_return Error{ErrorCode::kUnavailable, "the coordinator of the transactional id is moving; try again"};
    co_return reply;
}

Task<Result<records::KafkaGroups>> LocalGroups::abort_transaction(groups::GroupKey key, Once once) {
    const Loop& any = *shared_.loops.front();
    groups::Attempt attempt;
    bool has_begun = false;
    const auto step = [&](groups::TransactionalId& id, const groups::Context& context) {
        if (once.is_dry_run) {
            const Code code = groups::TransactionalId{id}.abort(attempt = {}, context);
            return code == Code::kConcurrentTransactions ? Code::kNone : code;
        }
        // The producer has begun another transaction than the one that the caller saw.
        if (once.ticket != 0 && id.exists() && once.ticket != transaction_ticket(id.head()))
            return has_begun ? Code::kNone : Code::kInvalidTxnState;
        has_begun = true;
        return id.abort(attempt, context);
    };
    const Failure failure =
        co_await on_loop(any.home_of(groups::container_of_group(key, any.shard.containers().size())),
                         [&](Subrequest& subrequest) { return run_on_id(subrequest, key, RequestKind::kFrees, step); });
    const std::string name = "transactional id '" + key.scope + "/" + printable_id(key.id) + "'";
    switch (failure.code) {
        case Code::kNone:
        case Code::kConcurrentTransactions:  // the abort is decided, and the coordinator goes on
            co_return records::KafkaGroups{};
        case Code::kTransactionalIdNotFound:
            co_return Error{ErrorCode::kNotFound, name + " does not exist"};
        case Code::kInvalidTxnState:
            co_return Error{ErrorCode::kFailedPrecondition,
                            name + " has no open transaction, and a commit cannot be undone"};
        default:
            co_return Error{
                ErrorCode::kUnavailable,
                failure.message.empty() ? "the coordinator of " + name + " is moving; try again" : failure.message,
                Fate::kUnknown};
    }
}

Task<void> LocalGroups::count_transactions() {
    std::size_t open = 0;
    groups::Time oldest{0};
    const auto count = [&](groups::Coordinator& one) {
        (void)one.visit_ids("", [&](const groups::GroupKey&, const groups::TransactionalId& id) {
            if (!id.is_busy()) return;
            ++open;
            oldest = std::max(oldest, one.now() - id.head().since);
        });
        return container::Dependency{};
    };
    for (Loop* const loop : shared_.loops)
        (void)co_await on_loop(*loop, [&](Subrequest& subrequest) { return ask_loop_coordinators(subrequest, count); });
    publish_transactions(open, oldest);
}

}  // namespace millrace::kafka::group_service
