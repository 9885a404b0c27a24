// SPDX-License-Identifier: Apache-2.0
//
// Goal: no two consumers can commit for one partition, no commit is lost, and a group settles and then survives
// failovers without a rebalance.
// Method: eager or cooperative consumers, some of them static, start, stop, stall and lose replies. Their coordinator
// is replaced by one that has only the stored bytes. Then the faults end.
#include <algorithm>
#include <bitset>

#include "segmentstore/groups/group.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::kafka::groups {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kModelPartitions = 8;
using Share = std::bitset<kModelPartitions>;

class GroupWorkload {
public:
    explicit GroupWorkload(std::uint64_t seed) : random_{seed} {
        rules_.initial_delay = random_.one_in(2) ? 0s : 3s;
        for (std::size_t i = 0; i < consumers_.size(); ++i) {
            // The last two compete for one instance.
            if (i >= 3) consumers_[i].claim.instance = std::to_string(std::min<std::size_t>(i, 4));
            consumers_[i].version = i == 0 ? 3 : 7;
        }
    }

    // Returns the first broken rule.
    std::string run() {
        for (int i = 0; i < 1500 && fault_.empty(); ++i) step(true);
        for (Consumer& one : consumers_) one.runs = &one != &consumers_.back();
        for (int i = 0; i < 400 && fault_.empty(); ++i) step(false);
        const std::int32_t generation = group_.members().head().generation;
        for (int i = 0; i < 100 && fault_.empty(); ++i) {
            if (i % 40 == 0) fail_over();
            step(false);
        }
        require(group_.members().head().generation == generation, "a calm group has rebalanced");
        Share all;
        for (const Consumer& one : consumers_) {
            if (!one.runs) continue;
            require(one.state == State::kWorks && one.owned.any(), "a consumer has no work");
            all |= one.owned;
        }
        require(all.all(), "nobody reads a partition");

        for (Consumer& one : consumers_) one.runs = false;
        for (int i = 0; i < 100; ++i) step(false);
        require(group_.members().is_vacant() && group_.members().weight() == 0, "a dead member stays");
        require(open_.empty(), "a request has no reply");
        return fault_;
    }

private:
    enum class State : std::uint8_t { kMustJoin, kMustSync, kWorks };
    struct Consumer {
        Claim claim;
        Version version = 0;
        bool runs = false;
        State state = State::kMustJoin;
        Ticket ticket = 0;
        Time stalls_until{0};
        Share owned{};
        std::vector<JoinGroupResponse::Member> led{};
    };

    static Bytes to_bytes(Share share) { return Bytes::copy_of(share.to_string()); }
    static Share to_share(const Bytes& bytes) { return Share{std::string{as_text(bytes)}}; }
    Context context() { return {rules_, random_, now_}; }
    void require(bool holds, const char* rule) {
        if (!holds && fault_.empty()) fault_ = rule;
    }
    static void restart(Consumer& one) { one = {{"", one.claim.instance}, one.version, one.runs}; }

    void step(bool has_faults) {
        now_ += Time{random_.between(100, 900)};
        if (group_.due() <= now_) group_.tick(context());
        finish_step();
        for (Consumer& one : consumers_) {
            if (has_faults) disturb(one);
            if (one.runs && one.ticket == 0 && now_ >= one.stalls_until) act(one);
            finish_step();
        }
        if (has_faults && random_.one_in(40)) fail_over();
    }

    void disturb(Consumer& one) {
        if (random_.one_in(one.runs ? 300 : 60)) {
            if (one.runs && random_.one_in(2)) (void)group_.members().leave(one.claim, context());
            one.runs = !one.runs;
            restart(one);
        } else if (random_.one_in(200)) {
            one.stalls_until = now_ + Time{random_.between(0, 20'000)};
        } else if (random_.one_in(30)) {
            one.ticket = 0;
        }
    }

    void act(Consumer& one) {
        if (one.state == State::kWorks) return work(one);
        open_.insert(one.ticket = ++tickets_);
        if (one.state == State::kMustJoin) {
            if (!is_cooperative_) one.owned.reset();
            JoinGroupRequest request{"g", 10'000, 15'000, one.claim.member, one.claim.instance, "model"};
            request.protocols.push_back({"shares", to_bytes(one.owned)});
            return group_.members().join(request, {one.ticket, one.version}, context());
        }
        SyncGroupRequest request{"g", one.claim.generation, one.claim.member, one.claim.instance};
        Share held;
        for (const auto& member : one.led) held |= to_share(member.metadata);
        for (std::size_t i = 0; i < one.led.size(); ++i) {
            Share share;
            for (std::size_t index = i; index < kModelPartitions; index += one.led.size()) share.set(index);
            // A partition moves only after its owner has given it up.
            share &= ~held | to_share(one.led[i].metadata);
            request.assignments.push_back({one.led[i].member_id, to_bytes(share)});
        }
        group_.members().sync(request, one.ticket, context());
    }

    void work(Consumer& one) {
        const std::size_t index = random_.between(0, kModelPartitions);
        if (!one.owned[index] || random_.one_in(4)) return react(one, group_.members().heartbeat(one.claim, now_));
        OffsetEdit edit{"t", {1, static_cast<std::int32_t>(index)}, {++last_offset_}};
        const Claim delayed{one.claim.member, one.claim.instance, one.claim.generation - 1};
        require(group_.commit(delayed, {&edit, 1}, context()) != Code::kNone, "an old generation has committed");
        const Code code = group_.commit(one.claim, {&edit, 1}, context());
        if (code == Code::kNone) {
            Committed& last = committed_[index];
            require(last.generation <= one.claim.generation, "a former owner has committed");
            const bool succeeds =
                last.by.instance && last.by.instance == one.claim.instance && !fenced_.contains(one.claim.member);
            require(last.generation < one.claim.generation || last.by.member == one.claim.member || succeeds,
                    "two consumers have committed in one generation");
            if (succeeds && last.by.member != one.claim.member) fenced_.insert(last.by.member);
            last = {one.claim, one.claim.generation, last_offset_};
        }
        react(one, code);
    }

    static void react(Consumer& one, Code code) {
        if (code == Code::kNone) return;
        one.state = State::kMustJoin;
        if (code == Code::kIllegalGeneration) one.owned.reset();
        if (code == Code::kUnknownMemberId || code == Code::kFencedInstanceId) restart(one);
    }

    void receive(Consumer& one, const JoinGroupResponse& reply) {
        react(one, reply.error_code);
        if (reply.error_code == Code::kNone || reply.error_code == Code::kMemberIdRequired)
            one.claim.member = reply.member_id;
        if (reply.error_code != Code::kNone) return;
        one.claim.generation = reply.generation_id;
        one.led = reply.members;
        one.state = State::kMustSync;
    }

    void receive(Consumer& one, const SyncGroupResponse& reply) {
        if (reply.error_code != Code::kNone) return react(one, reply.error_code);
        require(!reply.assignment.empty(), "a member has no share");
        const Share share = to_share(reply.assignment);
        const bool has_given_up = (one.owned & ~share).any();
        one.owned = share;
        one.state = has_given_up || (is_cooperative_ && !one.led.empty() && has_withheld(one)) ? State::kMustJoin
                                                                                               : State::kWorks;
        if (is_cooperative_) return;
        for (Consumer& other : consumers_) {
            if (&other == &one || other.state != State::kWorks || (other.owned & share).none()) continue;
            Group copy = group_;
            require(copy.members().allow_commit(other.claim, now_) != Code::kNone, "two members own a partition");
        }
    }

    // The owner of a withheld partition may have restarted, and then asks for no second round.
    static bool has_withheld(const Consumer& leader) {
        for (std::size_t i = 0; i < leader.led.size(); ++i) {
            for (std::size_t index = 0; index < kModelPartitions; ++index) {
                if (to_share(leader.led[i].metadata)[index] && index % leader.led.size() != i) return true;
            }
        }
        return false;
    }

    void check_generation(const std::vector<Reply>& replies) {
        const Head& head = group_.members().head();
        if (head.phase == Phase::kEmpty || head.phase == Phase::kJoining) return;
        if (std::exchange(generation_, head.generation) == head.generation)
            return require(group_.members().size() == generation_size_, "the members have changed within a generation");
        generation_size_ = group_.members().size();
        std::set<std::string> answered;
        for (const Reply& reply : replies) {
            if (const auto* const joined = std::get_if<JoinGroupResponse>(&reply.message))
                answered.insert(joined->member_id);
        }
        std::set<std::string> instances;
        for (const auto& one : group_.members().describe().members) {
            if (one.group_instance_id)
                require(instances.insert(*one.group_instance_id).second, "an instance has two members");
            else
                require(answered.contains(one.member_id), "a generation has a member that has not joined it");
        }
    }

    void finish_step() {
        if (Change change = group_.take_change(); !change.is_empty()) {
            change.key = {"s", "g"};
            encode_change(change, log_);
        }
        const std::vector<Reply> replies = group_.members().take_replies();
        check_generation(replies);
        for (const Reply& reply : replies) {
            require(open_.erase(reply.ticket) == 1, "a request has two replies");
            const auto one = std::ranges::find(consumers_, reply.ticket, &Consumer::ticket);
            if (one == consumers_.end()) continue;
            one->ticket = 0;
            std::visit([&](const auto& message) { receive(*one, message); }, reply.message);
        }
    }

    void fail_over() {
        const Change before = group_.whole();
        group_ = {};
        Change change;
        for (ByteView rest = log_; !rest.empty();) {
            rest = rest.subspan(decode_change(rest, change).value());
            if (change.deletes())
                group_ = {};
            else
                group_.apply(change);
        }
        require(group_.whole() == before, "the stored state differs");
        for (std::size_t index = 0; index < kModelPartitions; ++index) {
            const Offset* const found = group_.find({1, static_cast<std::int32_t>(index)});
            require((found != nullptr ? found->offset : 0) == committed_[index].offset, "a commit is lost");
        }
        if (change = group_.whole(); !change.is_empty()) {
            change.key = {"s", "g"};
            log_.clear();
            encode_change(change, log_);
            require(log_.size() <= group_.weight(), "the weight does not cover the bytes");
        }
        now_ += Time{random_.between(0, 30'000)};
        group_.resume(context());
        // The requests that were waiting end with their connections.
        open_.clear();
        for (Consumer& one : consumers_) one.ticket = 0;
    }

    struct Committed {
        Claim by;
        std::int32_t generation = 0;
        std::int64_t offset = 0;
    };

    SeededRandom random_;
    const bool is_cooperative_ = random_.one_in(2);
    Rules rules_;
    Time now_{0};
    Group group_;
    ByteBuffer log_;
    std::array<Consumer, 6> consumers_;
    Ticket tickets_ = 0;
    std::set<Ticket> open_;
    std::array<Committed, kModelPartitions> committed_;
    std::set<std::string> fenced_;
    std::int32_t generation_ = 0;
    std::size_t generation_size_ = 0;
    std::int64_t last_offset_ = 0;
    std::string fault_;
};

class KafkaGroupSim : public sim::SeededTest {};

TEST_P(KafkaGroupSim, KeepsItsRules) { EXPECT_EQ(GroupWorkload{seed()}.run(), ""); }
INSTANTIATE_TEST_SUITE_P(Seeds, KafkaGroupSim, sim::seeds(), sim::seed_name);

TEST(KafkaGroupMutants, TheWorkloadNoticesEachPlantedMistake) {
    for (const char* name :
         {"groups.commit_not_stored", "groups.expiry_without_rebalance", "groups.generation_not_stored",
          "groups.generation_without_all", "groups.heartbeat_renews_nothing", "groups.ignore_generation",
          "groups.join_without_rebalance", "groups.sessions_not_renewed", "groups.shares_not_stored",
          "groups.sync_before_leader"}) {
        const sim::ScopedMutant mutant{name};
        std::uint64_t seed = 1;
        while (seed <= 20 && GroupWorkload{seed}.run().empty()) ++seed;
        EXPECT_LE(seed, 20u) << name;
    }
}

}  // namespace
}  // namespace millrace::kafka::groups
