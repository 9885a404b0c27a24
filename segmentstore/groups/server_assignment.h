// SPDX-License-Identifier: Apache-2.0
//
// The members of a group whose partitions the server assigns (docs/internals/decisions/kafka-groups.md). In a consumer
// group, each member moves towards its target at its own heartbeats, and gets a partition only after the last owner has
// given it up. In a share group, the members share the partitions and give up nothing.
// Pure: the caller supplies time and topics. It must store take_change() before a client sees any answer.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "common/kafka/messages/group_heartbeats.h"
#include "segmentstore/groups/assignors.h"
#include "segmentstore/groups/group_settings.h"
#include "segmentstore/groups/membership.h"

namespace millrace::kafka::groups {

// Both types of group take this form of a heartbeat.
using Beat = ConsumerGroupHeartbeatRequest;

// What a step needs from outside its group. A step cannot wait. If it lacks something, it sets `need`, changes nothing
// durable, and its result means nothing. The caller supplies the thing, resets `need`, and repeats the step.
struct StepInputs {
    enum class Need : std::uint8_t { kNothing, kTopics, kLog };
    enum class Lookup : std::uint8_t { kNotDone, kDone, kFailed };

    bool has_need() const { return need != Need::kNothing; }
    // Returns has_log, and otherwise asks for it.
    bool may_store() {
        if (!has_log) need = Need::kLog;
        return has_log;
    }

    std::uint64_t stamp = 1;  // not 0; it changes whenever a lookup could have another result
    bool has_log = true;      // the container has room for a change
    Need need = Need::kNothing;

    // The question that comes with kTopics:
    TopicSubscription subscription{};
    bool is_repeated = false;               // the member keeps its topics if the lookup fails
    std::set<std::string> classic_names{};  // of the members of a classic group that must be converted
    std::optional<ShareSettings> share{};   // set for a share group
    std::set<std::uint64_t> started{};      // the topics in which that has its starts

    // The answer:
    Lookup lookup = Lookup::kNotDone;
    SubscribedTopics topics{};  // those of the subscription that the member may read
    SubscribedTopics classic_topics{};
    Starts starts{};  // of a share group's other topics
};

// Returns Kafka's name, such as "consumer".
std::string_view to_string(GroupType type);

class ServerAssignment {
public:
    // That of a classic group has no members, and takes no requests.
    ServerAssignment() = default;
    ServerAssignment(GroupType type, std::int32_t epoch, const Context& context);
    void set_pace(Pace pace) { pace_ = pace; }

    BeatReply heartbeat(const Beat& beat, const Origin& origin, StepInputs& inputs, const Context& context);
    // Decides whether the sender may commit an offset for these partitions.
    Code allow_commit(const Claim& claim, std::span<const PartitionKey> partitions) const;

    // server_assignment_classic.cc has the calls of classic members, which Membership explains, and the conversions.
    JoinGroupResponse join(const JoinGroupRequest& request, const Origin& origin, StepInputs& inputs,
                           const Context& context);
    SyncGroupResponse sync(const SyncGroupRequest& request, Time now);
    Code heartbeat(const Claim& claim, StepInputs& inputs, const Context& context);
    Code leave(const Claim& claim, const Context& context);
    // Takes over the members of a stable group. Returns false if their assignments mean more than partitions.
    bool inherit(const Membership& classic, const SubscribedTopics& topics, const Context& context);
    // Returns the members as a classic group that rebalances, if all are classic and have the same epoch.
    std::optional<Membership> to_classic(const Context& context) const;
    std::vector<DescribeGroupsResponse::Member> describe_as_classic() const;

    Time due() const { return due_; }
    void tick(const Context& context);

    const AssignmentHead& head() const { return head_; }
    std::size_t size() const { return entries_.size(); }
    std::size_t weight() const { return weight_; }
    // Kafka's name, such as "Reconciling".
    std::string_view state() const;
    std::string_view assignor() const;
    std::set<std::string> subscriptions() const;
    DescribedGroup<ConsumerGroupDescribeResponse::Member> describe() const;
    // Returns a number that exceeds those of all earlier resets, even of those that a recovery has lost.
    std::int64_t next_reset(const Context& context);

    // See Membership.
    void take_change(Change& change);
    void save(Change& change) const;
    void apply(Change& change);
    void resume(const Context& context);

private:
    struct MemberEntry {
        AssignedMember member;
        std::vector<Slice> slices{};  // in a share group
        Time expires{0};
        Time deadline = Time::max();  // for giving up its partitions
        std::uint64_t stamp = 0;      // of the last lookup
        // The connection on which this coordinator has sent it its present partitions.
        std::optional<std::int64_t> told_on{};
    };
    // The partitions that a request reports as owned, if it reports any.
    using Report = std::optional<std::set<PartitionKey>>;

    bool is_share() const { return head_.type == GroupType::kShare; }
    MemberEntry* find(const std::string& id);
    MemberEntry* holder_of(const std::optional<std::string>& instance);
    Code check(const std::string& id, const std::optional<std::string>& instance) const;
    Code check_classic(const Claim& claim) const;
    std::vector<PartitionKey> partitions_of(const MemberEntry& entry) const;
    NamedAssignment with_names(const std::vector<PartitionKey>& partitions) const;
    Bytes classic_assignment(const MemberEntry& entry) const;

    // Looks up the member's topics, and puts it in place of `old`, which may be null or have another id.
    Code update(MemberEntry* old, AssignedMember member, StepInputs& inputs, const Context& context);
    void depart(MemberEntry& entry, bool comes_back, Time now);
    void remove(const MemberEntry& entry, Time now);
    void erase_entry(const MemberEntry& entry);
    void renew(MemberEntry& entry, Time now);
    void expect_revocation(MemberEntry& entry, Time now);

    void raise_epoch();
    void assign_if_due(Time now);
    void assign();
    bool can_advance(const AssignedMember& member, const Report& report) const;
    void advance(MemberEntry& entry, const Report& report, Time now);
    // Moves the partitions that the target lacks from `owned` to `revoking`.
    static void revoke(AssignedMember& member);
    void release(MemberEntry& entry);
    bool is_held(PartitionKey partition) const;
    void mark(const OwnedPartitions& partitions, bool is_held);
    std::size_t weight_of(const SubscribedTopic& topic) const;
    // Builds the indexes and the weight. Returns false if the members do not fit together.
    bool index();

    AssignmentHead head_;
    SubscribedTopics topics_;  // has every topic that a member mentions
    std::map<std::string, MemberEntry> entries_;
    std::map<std::string, std::string> instances_;     // the member id of each static member
    std::map<std::uint64_t, std::vector<bool>> held_;  // whether a member owns or revokes a partition
    std::size_t weight_ = 0;
    Pace pace_;
    Time assign_at_{0};
    Time due_ = Time::max();

    bool is_head_changed_ = false;
    bool are_topics_changed_ = false;
    std::set<std::string> changed_;  // member ids
};

}  // namespace millrace::kafka::groups
