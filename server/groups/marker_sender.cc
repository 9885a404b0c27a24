// SPDX-License-Identifier: Apache-2.0
#include "server/groups/marker_sender.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/base/binary.h"
#include "common/model/segment_name.h"
#include "common/runtime/at_once.h"
#include "common/runtime/crossing.h"
#include "common/telemetry/log.h"
#include "common/wire/transaction_steps.h"
#include "controller/segments/requests.h"
#include "controller/segments/wire_segments.h"
#include "segmentstore/container/topic_outcomes.h"

namespace millrace::kafka::group_service {
namespace {

using groups::MarkerType;
using groups::TransactionMarker;

constexpr std::chrono::seconds kPartWaitLimit{2};
// After this time the coordinator looks for the part's new node.
constexpr std::chrono::seconds kPeerWaitLimit{5};
constexpr std::chrono::seconds kClusterMapLife{1};
// The data port takes only small frames before it has seen a token.
constexpr std::size_t kMarkerWeightMax = 12 * 1024;
constexpr std::size_t kMarkerJobsMax = 64;

constexpr std::array kDecisionNames{"committed", "aborted", "fenced", "timed_out", "aborted_by_operator", "recovered"};

telemetry::Counter& decisions(std::size_t decision) {
    return telemetry::counter("millrace_kafka_transactions_total", "Kafka's transactions that this node has decided",
                              {{"outcome", kDecisionNames.at(decision)}});
}

telemetry::Counter& torn_commits() {
    return telemetry::counter("millrace_kafka_commits_too_late_total",
                              "Commits that reached a partition after a recovery had aborted their records");
}

ContainerId container_of_part(const TransactionMarker& marker, std::size_t place, std::uint32_t containers) {
    const groups::Part& part = marker.parts[place];
    return part.is_group() ? groups::container_of_group({marker.scope, part.name}, containers)
                           : container_of(part.name, containers);
}

RequestKind kind_of_marker(const TransactionMarker& marker) {
    return marker.type == MarkerType::kBegin ? RequestKind::kAdds : RequestKind::kFrees;
}

Code code_of_step(const container::TransactionOutcome& outcome) {
    switch (outcome.status) {
        case container::Status::kOk:
            return Code::kNone;
        case container::Status::kNoSuchSegment:
            return Code::kUnknownTopicOrPartition;
        case container::Status::kSealed:
        case container::Status::kInvalidArgument:
            return Code::kPolicyViolation;
        case container::Status::kConditionFailed:
            return outcome.check == container::TransactionCheck::kTooMany ? Code::kConcurrentTransactions
                                                                          : Code::kInvalidTxnState;
        default:
            return Code::kNotLeaderOrFollower;
    }
}

// The partitions of one container share a sync.
Task<void> step_partitions(Subrequest& subrequest, const TransactionMarker& marker, std::span<const std::size_t> places,
                           std::vector<Code>& codes) {
    struct Admitted {
        std::size_t place;
        ContainerHandle container;
        container::TransactionOutcome outcome;
    };
    std::vector<Admitted> admitted;
    const container::TransactionName name{marker.producer.id, marker.producer.epoch, marker.number};
    const Deadline deadline = Deadline::after(subrequest.clock(), kPartWaitLimit);
    for (const std::size_t place : places) {
        const ContainerId id = container_of_part(marker, place, subrequest.loop().shard.containers().size());
        subrequest.when_ready(kind_of_marker(marker), id, 0, [&, place](const ContainerHandle& container) {
            if (!container) return;
            const std::string& partition = marker.parts[place].name;
            admitted.push_back(
                {place, container,
                 marker.type == MarkerType::kBegin
                     ? container->topics().begin_transaction(partition, name,
                                                             static_cast<std::int32_t>(marker.timeout.count()))
                     : container->topics().end_transaction(partition, name, marker.type == MarkerType::kCommit)});
        });
    }
    co_await subrequest.finish_held(deadline);
    const Deadline settled_by = Deadline::after(subrequest.clock(), kPartWaitLimit);
    for (const Admitted& one : admitted) {
        if (co_await subrequest.settle(one.container, one.outcome.depends_on, settled_by)) continue;
        codes[one.place] = code_of_step(one.outcome);
        if (marker.type == MarkerType::kCommit && one.outcome.status == container::Status::kNoSuchSegment)
            MR_LOG_WARN("a Kafka transaction commits without a deleted topic",
                        {"partition", marker.parts[one.place].name});
        if (marker.type != MarkerType::kCommit || one.outcome.check != container::TransactionCheck::kAborted) continue;
        torn_commits().add();
        if (const auto dropped = subrequest.loop().refusals.line(subrequest.clock().now())) {
            MR_LOG_WARN("a Kafka transaction commits without its records in a partition that was recovered",
                        {"partition", marker.parts[one.place].name}, {"producer", marker.producer.id},
                        {"lines_dropped", *dropped});
        }
    }
}

Task<Code> step_group(Subrequest& subrequest, const TransactionMarker& marker, std::size_t place) {
    const groups::GroupKey key{marker.scope, marker.parts[place].name};
    if (key.id.size() > groups::kGroupIdBytesMax) co_return Code::kPolicyViolation;
    Code code = Code::kNone;
    const auto ask = [&](groups::Coordinator& one) {
        return one.run(key, true, [&](groups::Group& group, const groups::Context& context) {
            code = group.perform(marker, context);
        });
    };
    const ContainerId id = container_of_part(marker, place, subrequest.loop().shard.containers().size());
    const Failure failure = co_await ask_coordinator(subrequest, id, kind_of_marker(marker), 0, ask);
    co_return failure ? failure.code : code;
}

}  // namespace

Task<std::vector<Code>> write_marker(Shared& shared, const TransactionMarker& marker) {
    struct Job {
        Loop* loop;
        bool is_group;  // a group's step waits by itself
        std::vector<std::size_t> places{};
    };
    std::vector<Code> codes(marker.parts.size(), Code::kNotLeaderOrFollower);
    std::vector<Job> jobs;
    const Loop& any = *shared.loops.front();
    for (std::size_t place = 0; place < marker.parts.size(); ++place) {
        Loop* const home = &any.home_of(container_of_part(marker, place, any.shard.containers().size()));
        const bool is_group = marker.parts[place].is_group();
        auto job = std::ranges::find_if(jobs, [&](const Job& one) { return one.loop == home && !one.is_group; });
        if (is_group || job == jobs.end()) job = jobs.insert(jobs.end(), {home, is_group});
        job->places.push_back(place);
    }
    const auto run = [&](std::size_t index) -> Task<Result<void>> {
        const Job& job = jobs[index];
        co_return co_await on(job.loop->runtime.executor, [&]() -> Task<Result<void>> {
            Subrequest subrequest{*job.loop};
            if (job.is_group)
                codes[job.places.front()] = co_await step_group(subrequest, marker, job.places.front());
            else
                co_await step_partitions(subrequest, marker, job.places, codes);
            co_await subrequest.close();
            co_return ok();
        });
    };
    (void)co_await for_each_at_once(co_await this_executor(), jobs.size(), run, kMarkerJobsMax);
    co_return codes;
}

Task<Result<Bytes>> serve_marker(Shared& shared, Bytes bytes) {
    MR_CO_TRY(const TransactionMarker marker, groups::decode_marker(bytes));
    MR_CO_TRY_VOID(check_user_name("scope", marker.scope));
    ByteBuffer answer;
    for (const Code code : co_await write_marker(shared, marker))
        BigEndianWriter{answer}.u16(static_cast<std::uint16_t>(code));
    co_return Bytes{std::move(answer)};
}

void MarkerSender::describe_metrics() {
    for (std::size_t decision = 0; decision < kDecisionNames.size(); ++decision) (void)decisions(decision);
    (void)torn_commits();
}

void MarkerSender::note(const groups::GroupKey& key, groups::Decision decision) {
    static telemetry::Counter& commits = decisions(static_cast<std::size_t>(groups::Decision::kCommitted));
    (decision == groups::Decision::kCommitted ? commits : decisions(static_cast<std::size_t>(decision))).add();
    if (decision != groups::Decision::kTimedOut) return;
    if (const auto dropped = warnings_.line(loop_.runtime.clock.now())) {
        MR_LOG_WARN("a Kafka transaction has reached its transaction.timeout.ms, and is aborted",
                    {"id", key.scope + "/" + escaped_group_id(key.id)}, {"lines_dropped", *dropped});
    }
}

void MarkerSender::deliver(ContainerHandle container, container::Dependency after, TransactionMarker marker,
                           Report report) {
    gate_.spawn(loop_.runtime.executor,
                [this, container = std::move(container), after, marker = std::move(marker),
                 report = std::move(report)]() mutable -> Task<void> {
                    Subrequest subrequest{loop_};
                    const Failure unsettled = co_await subrequest.settle(
                        std::move(container), after, Deadline::after(loop_.runtime.clock, kPeerWaitLimit));
                    co_await subrequest.close();
                    std::vector<Code> codes(marker.parts.size(), Code::kRequestTimedOut);
                    if (!unsettled) codes = co_await send(marker);
                    report(marker, std::move(codes));
                });
}

Task<std::vector<Code>> MarkerSender::send(const TransactionMarker& marker) {
    struct Share {
        std::int32_t node;
        std::vector<std::size_t> places{};
        std::size_t weight = 0;
    };
    if (loop_.runtime.clock.now() >= refresh_at_) {
        cluster_ = co_await loop_.shared.control.cluster();
        refresh_at_ = loop_.runtime.clock.now() + kClusterMapLife;
    }
    std::vector<Share> shares;
    std::map<std::int32_t, std::size_t> newest;  // each node's share
    for (std::size_t place = 0; place < marker.parts.size(); ++place) {
        const ClusterMap::Node* const server =
            cluster_.server_of(container_of_part(marker, place, loop_.shard.containers().size()).number());
        // This node refuses a container that it does not serve.
        const std::int32_t node = server != nullptr ? server->id : cluster_.self;
        auto [slot, is_new] = newest.try_emplace(node, 0);
        if (is_new || (node != cluster_.self && shares[slot->second].weight >= kMarkerWeightMax)) {
            slot->second = shares.size();
            shares.push_back({node});
        }
        shares[slot->second].places.push_back(place);
        shares[slot->second].weight += weight_of(marker.parts[place]);
    }
    std::vector<Code> codes(marker.parts.size());
    const auto send_share = [&](std::size_t index) -> Task<Result<void>> {
        const Share& share = shares[index];
        TransactionMarker own{marker.type, marker.producer, marker.number, marker.timeout, marker.scope};
        for (const std::size_t place : share.places) own.parts.push_back(marker.parts[place]);
        const std::vector<Code> answers = co_await send_to(share.node, std::move(own));
        for (std::size_t at = 0; at < answers.size(); ++at) {
            codes[share.places[at]] = answers[at];
            if (answers[at] != Code::kNone) refresh_at_ = MonotonicTime::min();
        }
        co_return ok();
    };
    (void)co_await (shares.size() == 1
                        ? send_share(0)
                        : for_each_at_once(loop_.runtime.executor, shares.size(), send_share, kMarkerJobsMax));
    co_return codes;
}

Task<std::vector<Code>> MarkerSender::send_to(std::int32_t node, TransactionMarker marker) {
    if (node == cluster_.self) co_return co_await write_marker(loop_.shared, marker);
    // Only the main loop's network has the node's certificate.
    co_return co_await on(main_.loop_.runtime.executor, [&] { return main_.call_peer(node, marker); });
}

std::shared_ptr<MarkerSender::Link> MarkerSender::link_to(std::int32_t node) {
    if (gate_.closed()) return nullptr;
    if (const auto known = peers_.find(node); known != peers_.end() && !known->second.has_failed)
        return known->second.link;
    const ClusterMap cluster = loop_.shared.options.cluster();
    std::erase_if(peers_, [&](const auto& peer) {
        const auto present = std::ranges::find(cluster.nodes, peer.first, &ClusterMap::Node::id);
        if (present != cluster.nodes.end() && present->data == peer.second.address) return false;
        gate_.spawn(loop_.runtime.executor, [link = peer.second.link] { return link->close(); });
        return true;
    });
    const auto wanted = std::ranges::find(cluster.nodes, node, &ClusterMap::Node::id);
    if (wanted == cluster.nodes.end()) return nullptr;
    Peer& peer = peers_[node];
    peer.has_failed = false;
    if (peer.link) return peer.link;
    // Another cluster's node at that address would answer that the partitions are deleted.
    const controller::segments::WantedStore by_name{wanted->name, [](const std::string&) {}};
    peer = {wanted->data,
            std::make_shared<Link>(loop_.runtime, wanted->data, loop_.shared.options.node_token, by_name)};
    return peer.link;
}

Task<std::vector<Code>> MarkerSender::call_peer(std::int32_t node, const TransactionMarker& marker) {
    std::vector<Code> codes(marker.parts.size(), Code::kNotLeaderOrFollower);
    const std::shared_ptr<Link> link = link_to(node);
    if (!link) co_return codes;
    const auto write = [&](wire::RequestId id, std::string token, ByteBuffer& frame) {
        wire::encode(wire::TransactionSteps{id, std::move(token), groups::encode_marker(marker)}, frame);
        return id;
    };
    const Result<wire::Message> reply =
        co_await link->exchange(write, Deadline::after(loop_.runtime.clock, kPeerWaitLimit));
    const auto* const read = reply ? std::get_if<wire::SegmentRead>(&*reply) : nullptr;
    if (read != nullptr && read->data.size() == 2 * codes.size()) {
        BigEndianReader in{read->data};
        for (Code& code : codes) code = static_cast<Code>(in.u16());
        co_return codes;
    }
    if (const auto peer = peers_.find(node); peer != peers_.end()) peer->second.has_failed = true;
    if (const auto dropped = gate_.closed() ? std::nullopt : warnings_.line(loop_.runtime.clock.now())) {
        MR_LOG_WARN("a Kafka transaction waits for another node", {"node", node},
                    {"reason", reply ? controller::segments::refusal("its step", *reply) : reply.error()},
                    {"lines_dropped", *dropped});
    }
    co_return codes;
}

Task<void> MarkerSender::close() {
    gate_.shut();
    for (const auto& [node, peer] : std::exchange(peers_, {})) co_await peer.link->close();
    co_await gate_.close();
}

}  // namespace millrace::kafka::group_service
