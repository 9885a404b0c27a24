// SPDX-License-Identifier: Apache-2.0
//
// Kafka's classic group protocol (docs/internals/decisions/kafka-groups.md). The members join, one of them divides the
// work, and all fetch their shares. The coordinator never interprets a share, so the same steps serve eager and
// cooperative consumers and Connect's workers.
// Pure: the caller supplies time and randomness. It must store take_change() before a client sees any answer.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "common/kafka/messages/groups.h"
#include "common/runtime/random.h"
#include "segmentstore/groups/change.h"

namespace millrace::kafka::groups {

inline constexpr std::string_view kConsumerType = "consumer";
// A join takes time in proportion to the product of these two.
inline constexpr std::size_t kMembersMax = 4096;
inline constexpr std::size_t kProtocolsMax = 32;
inline constexpr Version kFirstWithRequiredId = 4;  // of JoinGroup

struct Rules {
    // An empty group waits this long after each new member for more, so that they share one rebalance.
    Time initial_delay = std::chrono::seconds{3};
    Time offset_retention = std::chrono::days{7};
    // The bounds of a member's session timeout.
    Time session_min = std::chrono::seconds{6};
    Time session_max = std::chrono::minutes{30};
    // Whether unused offsets outlast offset_retention, until the node calls Group::expire_offsets().
    bool keeps_offsets = true;
    std::size_t members_max = kMembersMax;
    // The operator's values for the settings that a group lacks.
    GroupSettings defaults{};
};

// A member that has lost its place or its partitions against its will.
struct Expulsion {
    Member member;
    const char* reason;
};
// Both protocols give these reasons.
inline constexpr const char* kSilentReason = "it has sent no heartbeat within its session timeout";
inline constexpr const char* kReplacedReason = "another client has joined with its group.instance.id";
inline constexpr const char* kRemovedReason = "a request has removed it by its group.instance.id";
inline constexpr const char* kRecoveredReason = "a recovery has kept only a part of its group";

// The circumstances of one step.
struct Context {
    const Rules& rules;
    Random& random;
    Time now{0};
    std::size_t room = SIZE_MAX;     // the weight that new members and transactions may add
    std::size_t reserve = SIZE_MAX;  // the weight that known members may add, so that a full group can rebalance
    std::int64_t wall_ms = 0;
    std::uint32_t recoveries = 0;          // rises whenever the cluster is recovered, and so may have lost state
    std::size_t offset_room = room;        // the weight that new offsets may add
    std::size_t offset_reserve = reserve;  // and the metadata of known ones
    bool may_lack_groups = false;          // the container has recently been recovered or restored, or has lost changes
    std::vector<Expulsion>* expulsions = nullptr;  // the step adds its own, for the server's log

    void note_expulsion(const Member& member, const char* reason) const {
        if (expulsions != nullptr) expulsions->push_back({member, reason});
    }
};

// Names a request whose reply may come later. It is never 0.
using Ticket = std::uint64_t;

struct Reply {
    Ticket ticket = 0;
    std::variant<JoinGroupResponse, SyncGroupResponse> message;
};

struct Origin {
    Ticket ticket = 0;
    Version version = 0;
    std::string client_id{};
    std::string host{};
    std::int64_t connection = 0;  // differs between a client's connections
};

// A request names its sender with these values.
struct Claim {
    std::string member{};
    std::optional<std::string> instance{};
    std::int32_t generation = -1;
};

// Returns Kafka's name, such as "PreparingRebalance".
std::string_view to_string(Phase phase);
std::string new_member_id(const std::string& name, Random& random);
Member member_of(const JoinGroupRequest& request, const Origin& origin);

class Membership {
public:
    // Each ticket gets exactly one reply, from take_replies() after this or a later step.
    void join(const JoinGroupRequest& request, const Origin& origin, const Context& context);
    void sync(SyncGroupRequest request, Ticket ticket, const Context& context);
    Code heartbeat(const Claim& claim, Time now);
    // Ignores the generation. An instance without a member id names the instance's present member.
    Code leave(const Claim& claim, const Context& context);
    // Decides whether the sender may commit offsets. A commit counts as a heartbeat.
    Code allow_commit(const Claim& claim, Time now);
    // Likewise for a transaction's offsets. As in Kafka, a producer may name no member, and a rebalance is no obstacle.
    Code allow_pending(const Claim& claim) const;

    // No timeout passes before due(). Call tick() then.
    Time due() const { return due_; }
    void tick(const Context& context);
    // A ServerAssignment answers its classic members through this queue too.
    void add_reply(Reply reply) { replies_.push_back(std::move(reply)); }
    std::vector<Reply> take_replies() { return std::exchange(replies_, {}); }

    const Head& head() const { return head_; }
    std::size_t size() const { return entries_.size(); }
    // Whether the group has no member, and expects none.
    bool is_vacant() const { return head_.phase == Phase::kEmpty && invited_.empty(); }
    std::size_t weight() const { return weight_; }
    DescribeGroupsResponse::Group describe() const;
    // The topics that the members read. Empty if their metadata does not say so.
    std::optional<std::set<std::string>> subscriptions() const;

    // These add to `change` the differences since the last call, or everything.
    void take_change(Change& change);
    void save(Change& change) const;
    // A new coordinator applies the stored changes, and then calls resume(), which starts all timeouts afresh.
    void apply(Change& change);
    void resume(const Context& context);

private:
    struct MemberEntry {
        Member member;
        Time expires{0};  // does not apply while a request waits
        Ticket join = 0;
        Ticket sync = 0;
        bool owes_sync = false;
    };
    using MemberEntries = std::map<std::string, MemberEntry>;

    Code check(const std::string& member, const std::optional<std::string>& instance) const;
    Code check(const Claim& claim) const;
    bool all_support(const std::string& protocol, const std::string& except) const;
    bool accepts(const std::string& type, const Member& member, const std::string& replaced) const;
    std::string choose_protocol() const;
    Time longest_rebalance() const;

    Code admit(Member member, const std::string& type, const Origin& origin, const Context& context);
    Code rejoin(Member member, Ticket ticket, const Context& context);
    Code replace_static(Member member, const Origin& origin, const Context& context);
    void assign(std::vector<SyncGroupRequest::Assignment> assignments, MemberEntry& leader, const Context& context);

    MemberEntry& put(Member member);
    // A waiting request of the member gets `code`.
    void remove(MemberEntries::iterator entry, Code code);
    void renew(MemberEntry& entry, Time now);
    void set_deadline(Time when);
    void begin_rebalance(const Context& context);
    void try_to_end_joins(const Context& context);
    void end_joins(const Context& context);

    void fail_join(Ticket& ticket, Code code, const std::string& member);
    void fail_sync(Ticket& ticket, Code code);
    JoinGroupResponse join_reply(const std::string& member) const;
    void answer_sync(MemberEntry& entry, Time now);

    Head head_;
    MemberEntries entries_;
    std::map<std::string, std::string> instances_;  // the member id of each static member
    std::map<std::string, Time> invited_;           // the ids sent with MEMBER_ID_REQUIRED, and when each expires
    std::size_t weight_ = 0;

    Time deadline_ = Time::max();     // for the joins or the syncs of this rebalance
    std::optional<Time> first_join_;  // set during the initial delay
    Time due_ = Time::max();

    Head stored_head_;
    std::set<std::string> changed_;  // member ids
    std::vector<Reply> replies_;
};

}  // namespace millrace::kafka::groups
