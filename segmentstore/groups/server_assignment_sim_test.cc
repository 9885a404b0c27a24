// SPDX-License-Identifier: Apache-2.0
//
// Goal: no partition has two owners, a former owner cannot commit, and a group settles evenly, whichever protocols its
// members use.
// Method: consumers start with either protocol, stop, stall, revoke slowly and lose replies, while the topic grows.
// Their coordinator is replaced by one that has only the stored bytes. Then the faults end.
#include <algorithm>
#include <array>
#include <bitset>

#include "common/kafka/messages/codec.h"
#include "segmentstore/groups/group.h"
#include "segmentstore/groups/topic_ids.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::kafka::groups {
namespace {

using namespace std::chrono_literals;

class AssignmentWorkload {
public:
    explicit AssignmentWorkload(std::uint64_t seed) : random_{seed} {
        (void)group_.configure({{"consumer.session.timeout.ms", "10000"}}, context());
        consumers_[0].claim.instance = "static";
    }

    // Returns the first broken rule.
    std::string run() {
        for (int i = 0; i < 1200 && fault_.empty(); ++i) step(true);
        for (Consumer& one : consumers_) one.runs = true;
        for (int i = 0; i < 200 && fault_.empty(); ++i) step(false);
        const Change calm = group_.whole();
        for (int i = 0; i < 60 && fault_.empty(); ++i) {
            if (i % 30 == 0) fail_over();
            step(false);
        }
        require(group_.whole() == calm && group_.state() == "Stable", "a calm group changes");
        require((group_.type() == GroupType::kClassic) == std::ranges::none_of(consumers_, &Consumer::is_new),
                "the group has the wrong protocol");
        std::size_t read = 0;
        for (const Consumer& one : consumers_) {
            read += one.owned.count();
            require(one.owned.count() - partitions_ / consumers_.size() <= 1, "the shares are uneven");
        }
        require(read == partitions_, "nobody reads a partition");
        for (Consumer& one : consumers_) one.runs = false;
        for (int i = 0; i < 80; ++i) step(false);
        require(group_.size() == 0 && group_.server_assignment().weight() == 0, "a dead member stays");
        return fault_;
    }

private:
    static constexpr std::size_t kMost = 11;
    using Held = std::bitset<kMost>;
    enum class State : std::uint8_t { kMustJoin, kMustSync, kWorks };
    struct Commit {
        Claim claim;
        std::size_t index = 0;
        int tenure = 0;
    };
    struct Consumer {
        Claim claim;
        bool runs = false;
        bool is_new = false;
        State state = State::kMustJoin;
        Ticket ticket = 0;
        Time stalls_until{0};
        Held owned{};
        std::optional<Held> told{};  // an assignment that it has not applied yet
        bool must_report = false;
        bool sends_all = true;
        std::int64_t connection = 0;
        std::vector<JoinGroupResponse::Member> led{};
        Held divided{};  // as a leader
        std::optional<Commit> delayed{};
    };

    static std::vector<std::int32_t> to_list(Held held) {
        std::vector<std::int32_t> list;
        for (std::size_t index = 0; index < kMost; ++index) {
            if (held[index]) list.push_back(static_cast<std::int32_t>(index));
        }
        return list;
    }
    static Held to_held(const auto& topics) {
        Held held;
        for (const auto& topic : topics) {
            for (const std::int32_t index : topic.partitions) held.set(static_cast<std::size_t>(index));
        }
        return held;
    }
    Context context() { return {rules_, random_, now_}; }
    void require(bool holds, const char* rule) {
        if (!holds && fault_.empty()) fault_ = rule;
    }
    static void restart(Consumer& one) { one = {{"", one.claim.instance}, one.runs, one.is_new}; }

    // Does the port's work.
    void looked_up(const auto& step) {
        for (StepInputs inputs{partitions_, false};;) {
            step(inputs);
            if (inputs.has_need() || !inputs.has_log)
                require(group_.take_change().is_empty(), "a step has changed too early");
            if (!inputs.has_need()) return;
            if (std::exchange(inputs.need, StepInputs::Need::kNothing) == StepInputs::Need::kLog) {
                inputs.has_log = true;
                continue;
            }
            inputs.lookup =
                inputs.is_repeated && random_.one_in(2) ? StepInputs::Lookup::kFailed : StepInputs::Lookup::kDone;
            if (inputs.lookup == StepInputs::Lookup::kDone)
                inputs.topics = inputs.classic_topics = {{1, {"t", static_cast<std::int32_t>(partitions_)}}};
        }
    }
    BeatReply send(const Beat& beat, std::int64_t connection = 0) {
        const Origin origin{.connection = connection};
        BeatReply reply;
        looked_up([&](StepInputs& inputs) {
            reply = group_.heartbeat(GroupType::kConsumer, beat, origin, inputs, context());
        });
        return reply;
    }

    void step(bool has_faults) {
        has_faults_ = has_faults;
        now_ += Time{random_.between(100, 900)};
        if (group_.due() <= now_) group_.tick(context());
        finish_step();
        for (Consumer& one : consumers_) {
            if (has_faults) disturb(one);
            finish_step();
            if (one.runs && one.ticket == 0 && now_ >= one.stalls_until) act(one);
            finish_step();
        }
        if (has_faults && random_.one_in(20)) fail_over();
        if (has_faults && partitions_ < kMost && random_.one_in(200)) ++partitions_;
    }

    void disturb(Consumer& one) {
        if (random_.one_in(one.runs ? 60 : 20)) {
            if (one.runs && !one.claim.member.empty() && !random_.one_in(4)) {
                if (one.is_new)
                    (void)send(
                        {"g", one.claim.member, one.claim.instance ? kAwayEpoch : kLeaveEpoch, one.claim.instance});
                else
                    (void)group_.leave(one.claim, context());
            }
            one.runs = !one.runs;
            one.is_new = random_.one_in(rarity_of_new_);
            restart(one);
        } else if (!one.claim.instance && random_.one_in(150)) {
            // The classic protocol keeps a static member that misses a rebalance, and gives its partitions away.
            one.stalls_until = now_ + Time{random_.between(0, 20'000)};
        }
    }

    void act(Consumer& one) {
        if (one.told && random_.one_in(2)) take(one, *std::exchange(one.told, std::nullopt));
        if (one.is_new) return act_new(one);
        if (one.state == State::kWorks) {
            if (one.told) return;
            if (!one.led.empty() && one.divided.count() < partitions_) return react(one, Code::kRebalanceInProgress);
            Code code = Code::kNone;
            looked_up([&](StepInputs& inputs) { code = group_.heartbeat(one.claim, inputs, context()); });
            return react(one, code);
        }
        one.ticket = ++tickets_;
        if (one.state == State::kMustSync) return sync(one);
        if (!is_cooperative_) one.owned.reset();
        Subscription subscription{{"t"}};
        if (one.owned.any()) subscription.owned_partitions = {{"t", to_list(one.owned)}};
        const JoinGroupRequest request{"g",
                                       10'000,
                                       15'000,
                                       one.claim.member,
                                       one.claim.instance,
                                       "consumer",
                                       {{"model", encode_consumer_data(subscription, 1)}}};
        looked_up([&](StepInputs& inputs) { group_.join(request, {one.ticket, 9}, inputs, context()); });
    }

    void sync(Consumer& one) {
        const auto claims = [](const auto& member) {
            return to_held(decode_consumer_data<Subscription>(member.metadata)->owned_partitions);
        };
        SyncGroupRequest request{"g", one.claim.generation, one.claim.member, one.claim.instance, "consumer", "model"};
        Held held;
        for (const auto& member : one.led) held |= claims(member);
        one.divided.reset();
        for (std::size_t i = 0; i < one.led.size(); ++i) {
            Held share;
            for (std::size_t index = i; index < partitions_; index += one.led.size()) share.set(index);
            share &= ~held | claims(one.led[i]);
            // A stable group ignores the shares, so its leader asks for another round.
            if (group_.state() != "Stable") one.divided |= share;
            request.assignments.push_back(
                {one.led[i].member_id, encode_consumer_data(ConsumerAssignment{{{"t", to_list(share)}}}, 0)});
        }
        group_.sync(request, one.ticket, context());
    }

    void act_new(Consumer& one) {
        if (one.claim.member.empty()) one.claim = {std::to_string(random_.next()), one.claim.instance, kJoinEpoch};
        check_commits(one);
        Beat beat{"g", one.claim.member, one.claim.generation, one.claim.instance};
        if (std::exchange(one.must_report, false) || one.sends_all)
            beat.topic_partitions = {{{to_topic_id(1), to_list(one.owned)}}};
        if (one.sends_all) {
            beat.rebalance_timeout_ms = 15'000;
            beat.subscribed_topic_names = {{"t"}};
            beat.server_assignor = assignor_;
        }
        const BeatReply reply = send(beat, one.connection);
        require(reply.error_code != Code::kFencedMemberEpoch && reply.error_code != Code::kGroupIdNotFound,
                "a correct member is refused");
        const bool is_lost = has_faults_ && random_.one_in(8);
        // After a timeout, librdkafka only connects again, and repeats its list if the lost heartbeat had one.
        if (is_lost && !one.sends_all && random_.one_in(2)) {
            ++one.connection;
            one.must_report = beat.topic_partitions.has_value();
            return;
        }
        one.sends_all = is_lost || reply.error_code != Code::kNone;
        // The request has reported what the member owns, and the next reply replaces the assignment.
        if (one.sends_all) one.told.reset();
        if (!is_lost && reply.error_code == Code::kUnknownMemberId) restart(one);
        if (one.sends_all) return;
        one.claim.generation = reply.member_epoch;
        if (reply.assignment) one.told = to_held(reply.assignment->topic_partitions);
        for (const auto& member : group_.server_assignment().describe().members) {
            if (member.member_id == one.claim.member)
                require(to_held(member.assignment.topic_partitions) == one.told.value_or(one.owned),
                        "a member does not know its partitions");
        }
    }

    void check_commits(Consumer& one) {
        const auto commits = [this](const Commit& commit) {
            const PartitionKey partition{1, static_cast<std::int32_t>(commit.index)};
            return group_.server_assignment().allow_commit(commit.claim, {&partition, 1});
        };
        if (one.delayed && one.delayed->tenure != tenures_[one.delayed->index].second)
            require(commits(*std::exchange(one.delayed, std::nullopt)) != Code::kNone, "a former owner can commit");
        const std::size_t index = random_.between(0, kMost);
        if (!one.owned[index]) return;
        const Commit commit{one.claim, index, tenures_[index].second};
        require(commits(commit) != Code::kStaleMemberEpoch, "an owner cannot commit");
        if (!one.delayed) one.delayed = commit;
    }

    void take(Consumer& one, Held share) {
        if ((one.owned & ~share).any()) one.state = State::kMustJoin;
        one.owned = share;
        one.must_report = true;
        const auto members = group_.describe().members;
        const auto is_member = [&](const Consumer& who) {
            return std::ranges::count(members, who.claim.member, &DescribeGroupsResponse::Member::member_id) > 0;
        };
        if (!is_member(one)) return;
        for (const Consumer& other : consumers_)
            require(&other == &one || (other.owned & share).none() || !is_member(other), "two members own a partition");
        for (std::size_t index = 0; index < kMost; ++index) {
            if (share[index] && std::exchange(tenures_[index].first, &one) != &one) ++tenures_[index].second;
        }
    }

    void react(Consumer& one, Code code) {
        if (code == Code::kNone) return;
        require(code != Code::kInconsistentGroupProtocol, "a classic member is refused");
        require(code != Code::kIllegalGeneration || one.claim.instance, "a classic member loses its partitions");
        one.state = State::kMustJoin;
        if (code == Code::kIllegalGeneration) one.owned.reset();
        if (code == Code::kUnknownMemberId || code == Code::kFencedInstanceId) restart(one);
    }
    void receive(Consumer& one, const JoinGroupResponse& reply) {
        if (reply.error_code == Code::kNone || reply.error_code == Code::kMemberIdRequired)
            one.claim.member = reply.member_id;
        if (reply.error_code != Code::kNone) return react(one, reply.error_code);
        one.claim.generation = reply.generation_id;
        one.led = reply.members;
        one.state = State::kMustSync;
    }
    void receive(Consumer& one, const SyncGroupResponse& reply) {
        if (reply.error_code != Code::kNone) return react(one, reply.error_code);
        one.state = State::kWorks;
        one.told = to_held(decode_consumer_data<ConsumerAssignment>(reply.assignment)->assigned_partitions);
    }

    void store(Change change) {
        change.key = {"s", "g"};
        if (!change.is_empty()) encode_change(change, log_);
    }
    void finish_step() {
        store(group_.take_change());
        for (const Reply& reply : group_.members().take_replies()) {
            const auto one = std::ranges::find(consumers_, reply.ticket, &Consumer::ticket);
            if (one == consumers_.end()) continue;
            one->ticket = 0;
            // A lost invitation would hold up a classic rebalance for a whole session.
            if (has_faults_ && !one->claim.member.empty() && random_.one_in(12)) continue;
            std::visit([&](const auto& message) { receive(*one, message); }, reply.message);
        }
    }

    void fail_over() {
        const Group before = std::exchange(group_, {});
        Change change;
        for (ByteView rest = log_; !rest.empty(); group_.apply(change))
            rest = rest.subspan(decode_change(rest, change).value());
        require(group_.whole() == before.whole(), "the stored state differs");
        log_.clear();
        store(group_.whole());
        now_ += Time{random_.between(0, 30'000)};
        group_.resume(context());
        require(group_.server_assignment().weight() == before.server_assignment().weight() &&
                    log_.size() <= group_.weight(),
                "the weight is wrong");
        for (Consumer& one : consumers_) one.ticket = 0;
    }

    SeededRandom random_;
    const bool is_cooperative_ = random_.one_in(2);
    const std::uint64_t rarity_of_new_ = random_.between(1, 5);
    const std::string assignor_ = random_.one_in(3) ? "range" : "uniform";
    const Rules rules_{.initial_delay = 0s};
    Time now_{0};
    bool has_faults_ = false;
    std::size_t partitions_ = 6;
    Group group_;
    ByteBuffer log_;
    std::array<Consumer, 4> consumers_;
    std::array<std::pair<const Consumer*, int>, kMost> tenures_{};  // the last owner, and how many there were
    Ticket tickets_ = 0;
    std::string fault_;
};

class KafkaAssignmentSim : public sim::SeededTest {};

TEST_P(KafkaAssignmentSim, KeepsItsRules) { EXPECT_EQ(AssignmentWorkload{seed()}.run(), ""); }
INSTANTIATE_TEST_SUITE_P(Seeds, KafkaAssignmentSim, sim::seeds(), sim::seed_name);

TEST(KafkaAssignmentMutants, TheWorkloadNoticesEachPlantedMistake) {
    for (const char* name :
         {"assignment.any_old_epoch_commits", "assignment.assignment_sent_once", "assignment.conversion_frees_revoked",
          "assignment.failover_frees_revoked", "assignment.lost_reply_fences", "assignment.progress_not_stored",
          "assignment.reconnect_goes_unnoticed", "assignment.silence_releases"}) {
        const sim::ScopedMutant mutant{name};
        std::uint64_t seed = 1;
        while (seed <= 100 && AssignmentWorkload{seed}.run().empty()) ++seed;
        EXPECT_LE(seed, 100u) << name;
    }
}

}  // namespace
}  // namespace millrace::kafka::groups
