// SPDX-License-Identifier: Apache-2.0
//
// A member of a group, with the classic protocol and an eager assignor.
#include <algorithm>

#include "common/runtime/rare.h"
#include "tests/endtoend/sim/kafka_clients.h"

namespace millrace::testing {

using namespace kafka;

namespace {

constexpr std::chrono::milliseconds kRebalanceTimeout{10'000};

bool coordinator_accepts(KafkaCaller& caller, Call call, Code code) {
    return caller.accepts(call, code,
                          {Code::kNotCoordinator, Code::kCoordinatorNotAvailable, Code::kCoordinatorLoadInProgress});
}

class GroupMember {
public:
    GroupMember(KafkaCaller& caller, KafkaGroup& group, Positions& positions)
        : caller_{caller}, group_{group}, positions_{positions} {
        if (caller.random.one_in(3)) instance_ = caller.name;
    }

    Task<void> run();

private:
    enum class Step : std::uint8_t { kJoin, kSync, kFetchOffsets, kRead };

    Task<void> join(std::string node);
    Task<void> sync(std::string node);
    Task<void> resume(std::string node);
    Task<void> commit(std::string node);
    Task<void> beat(std::string node);
    Task<void> go_away(std::string node);
    // Whether the code means success. Otherwise it prepares the next step.
    bool accepts(Call call, Code code);
    // A share names its generation, so that its member can tell an old one.
    Bytes mark() const { return Bytes::copy_of(std::to_string(generation_)); }

    KafkaCaller& caller_;
    KafkaGroup& group_;
    GroupChecker& checker_ = group_.checker;
    Positions& positions_;
    NullableString instance_;
    Step step_ = Step::kJoin;
    std::string id_;
    std::int32_t generation_ = -1;
    std::vector<SyncGroupRequest::Assignment> plan_;  // empty unless it leads
    std::vector<std::int32_t> share_;
};

Task<void> GroupMember::run() {
    while (!caller_.scene.is_over) {
        const std::string node = co_await caller_.find_coordinator(group_.id);
        if (node.empty()) continue;
        if (step_ == Step::kJoin) {
            co_await join(node);
        } else if (step_ == Step::kSync) {
            co_await sync(node);
        } else if (step_ == Step::kFetchOffsets) {
            co_await resume(node);
        } else if (group_.churns && caller_.scene.has_faults && caller_.random.one_in(30)) {
            co_await go_away(node);
        } else {
            co_await beat(node);
            co_await caller_.pause(0, 500);
            if (step_ == Step::kRead) co_await commit(node);
        }
        co_await caller_.pause(0, step_ == Step::kRead ? 1000 : 300);
    }
}

bool GroupMember::accepts(Call call, Code code) {
    const bool is_unknown = code == Code::kUnknownMemberId || code == Code::kFencedInstanceId;
    if (!is_unknown && code != Code::kRebalanceInProgress && code != Code::kIllegalGeneration)
        return coordinator_accepts(caller_, call, code);
    checker_.saw_rebalance(caller_.name, to_string(code));
    // An abandoned join that arrives late fences a static member, which then starts again.
    if (is_unknown) id_.clear();
    step_ = Step::kJoin;
    return false;
}

Task<void> GroupMember::join(std::string node) {
    positions_.clear();
    const GroupChecker::Known before = checker_.known();
    const JoinGroupRequest request{group_.id,
                                   static_cast<std::int32_t>(group_.session.count()),
                                   static_cast<std::int32_t>(kRebalanceTimeout.count()),
                                   id_,
                                   instance_,
                                   "consumer",
                                   {{"turns", encode_consumer_data(Subscription{{KafkaScene::kTopic}}, 0)}}};
    const auto reply = co_await caller_.call<JoinGroupResponse>(node, request, kRebalanceTimeout);
    if (reply && reply->error_code == Code::kMemberIdRequired) {
        id_ = reply->member_id;
        co_return;
    }
    if (!reply || !accepts(Call::kJoinGroup, reply->error_code)) co_return;
    id_ = reply->member_id;
    generation_ = reply->generation_id;
    checker_.saw_generation(caller_.name, before, generation_);
    plan_.clear();
    for (const JoinGroupResponse::Member& member : reply->members) {
        // Each generation moves the partitions to other members.
        ConsumerAssignment share{{{KafkaScene::kTopic}}, mark()};
        for (std::int32_t partition = 0; partition < caller_.scene.partitions; ++partition) {
            if (static_cast<std::size_t>(partition + generation_) % reply->members.size() == plan_.size())
                share.assigned_partitions[0].partitions.push_back(partition);
        }
        plan_.push_back({member.member_id, encode_consumer_data(share, 0)});
    }
    step_ = Step::kSync;
}

Task<void> GroupMember::sync(std::string node) {
    const GroupChecker::Known before = checker_.known();
    const SyncGroupRequest request{group_.id, generation_, id_, instance_, "consumer", "turns", plan_};
    // After a failure, some clients join again, and others repeat the sync.
    if (caller_.random.one_in(2)) step_ = Step::kJoin;
    const auto reply = co_await caller_.call<SyncGroupResponse>(node, request, kRebalanceTimeout);
    if (!reply || !accepts(Call::kSyncGroup, reply->error_code)) co_return;
    checker_.saw_generation(caller_.name, before, generation_);
    const auto share = decode_consumer_data<ConsumerAssignment>(reply->assignment);
    if (!share || share->user_data != mark()) {
        caller_.complain("its share is not from generation " + std::to_string(generation_));
        co_return;
    }
    share_ = share->assigned_partitions.at(0).partitions;
    for (const std::int32_t partition : share_) checker_.saw_share(caller_.name, generation_, partition);
    step_ = Step::kFetchOffsets;
}

Task<void> GroupMember::resume(std::string node) {
    const std::optional<Positions> committed = co_await fetch_offsets(caller_, node, group_);
    if (!committed) co_return;
    for (const std::int32_t partition : share_) positions_[partition] = committed->at(partition);
    step_ = Step::kRead;
}

Task<void> GroupMember::commit(std::string node) {
    const GroupChecker::Known before = checker_.known();
    OffsetCommitRequest request{group_.id, generation_, id_, instance_, -1, {{KafkaScene::kTopic}}};
    std::map<std::int32_t, std::uint64_t> numbers;
    for (const auto& [partition, offset] : positions_) {
        if (offset == kFromStart) continue;
        numbers[partition] = checker_.will_commit(partition, offset, generation_);
        request.topics[0].partitions.push_back({partition, offset, -1, std::to_string(numbers[partition])});
    }
    if (numbers.empty()) co_return;
    const auto reply = co_await caller_.call<OffsetCommitResponse>(node, request);
    if (!reply) co_return;
    for (const TopicOutcomes::Partition& answer : reply->topics.at(0).partitions) {
        const std::uint64_t number = numbers.at(answer.partition_index);
        if (accepts(Call::kOffsetCommit, answer.error_code)) {
            checker_.saw_generation(caller_.name, before, generation_);
            checker_.saw_acknowledged(caller_.name, number);
        } else if (step_ == Step::kJoin) {
            MR_PROBE("endtoend.commit_was_fenced");
            checker_.saw_refused(caller_.name, number);
        }
    }
}

Task<void> GroupMember::beat(std::string node) {
    const GroupChecker::Known before = checker_.known();
    const MonotonicTime sent = caller_.scene.world.now();
    const HeartbeatRequest request{group_.id, generation_, id_, instance_};
    const auto reply = co_await caller_.call<HeartbeatResponse>(node, request);
    if (!reply || !accepts(Call::kHeartbeat, reply->error_code)) co_return;
    checker_.saw_generation(caller_.name, before, generation_);
    checker_.saw_heartbeat(caller_.name, generation_, sent);
}

// The application stops in order, dies or only stalls.
Task<void> GroupMember::go_away(std::string node) {
    const std::uint64_t manner = caller_.random.between(0, 3);
    if (manner == 0) {
        const LeaveGroupRequest request{.group_id = group_.id, .members = {{id_, instance_}}};
        co_await caller_.call<LeaveGroupResponse>(node, request);
    }
    if (manner < 2) {
        positions_.clear();
        id_.clear();
        step_ = Step::kJoin;
    }
    co_await caller_.pause(0, 15'000);
    if (step_ == Step::kRead) co_await commit(node);
}

}  // namespace

Task<void> take_part(KafkaCaller& caller, KafkaGroup& group, Positions& positions) {
    GroupMember member{caller, group, positions};
    co_await member.run();
}

Task<std::optional<Positions>> fetch_offsets(KafkaCaller& caller, std::string node, KafkaGroup& group) {
    const GroupChecker::Known before = group.checker.known();
    OffsetFetchRequest request{group.id};
    // Without a list, the reply has the partitions that the group has offsets for.
    if (caller.random.one_in(2)) request.topics = {{{KafkaScene::kTopic}}};
    Positions committed;
    for (std::int32_t partition = 0; partition < caller.scene.partitions; ++partition) {
        committed[partition] = kFromStart;
        if (request.topics) request.topics->front().partition_indexes.push_back(partition);
    }
    const auto reply = co_await caller.call<OffsetFetchResponse>(node, request);
    if (!reply || !coordinator_accepts(caller, Call::kOffsetFetch, reply->error_code)) co_return std::nullopt;
    std::map<std::int32_t, std::string> metadata;
    for (const OffsetFetchResponse::Topic& topic : reply->topics) {
        for (const OffsetFetchResponse::Partition& answer : topic.partitions) {
            if (!caller.accepts(Call::kOffsetFetch, answer.error_code, {})) co_return std::nullopt;
            committed.at(answer.partition_index) = answer.committed_offset;
            metadata[answer.partition_index] = answer.metadata.value_or("");
        }
    }
    for (const auto& [partition, offset] : committed)
        group.checker.saw_offset(caller.name, partition, before, offset, metadata[partition]);
    co_return committed;
}

}  // namespace millrace::testing
