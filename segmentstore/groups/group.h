// SPDX-License-Identifier: Apache-2.0
//
// One of Kafka's groups: its members, and apart from them its committed offsets. A new object stands for a group that
// does not exist. Pure; the caller must store take_change() after each step, before a client sees any answer.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "segmentstore/groups/change.h"
#include "segmentstore/groups/membership.h"
#include "segmentstore/groups/server_assignment.h"

namespace millrace::kafka::groups {

inline constexpr std::size_t kGroupIdBytesMax = 1024;
inline constexpr std::size_t kMetadataBytesMax = 4096;  // of one offset, as in Kafka
// The whole group must fit into one change.
inline constexpr std::size_t kGroupWeightMax = std::size_t{12} << 20;
static_assert(kGroupWeightMax < kChangeBytesMax);
// A group looks this often for expired offsets. One without members and offsets ends after the same time.
inline constexpr Time kExpiryCheckEvery = std::chrono::minutes{10};

// One partition of a request. A step leaves alone those that already have an error.
struct OffsetEdit {
    std::string topic;
    PartitionKey partition{};
    Offset value{};  // for a commit; the group sets the time
    Code code = Code::kNone;
};

struct Refusal {
    explicit operator bool() const { return code != Code::kNone; }

    Code code = Code::kNone;
    const char* why = "";  // empty if the code says it
};

// The offsets of a group that nobody has used for Rules::offset_retention.
struct UnusedOffsets {
    std::vector<PartitionKey> partitions{};
    std::size_t weight = 0;  // their part of Group::lasting_weight()
    Time idle_for{0};        // since the group's last member or commit
};

class Group {
public:
    // The type says which of members() and server_assignment() has the members.
    GroupType type() const { return server_assignment_.head().type; }
    const ServerAssignment& server_assignment() const { return server_assignment_; }
    Membership& members() { return members_; }
    const Membership& members() const { return members_; }
    const Offsets& offsets() const { return offsets_; }
    const Offset* find(PartitionKey partition) const;
    bool exists() const { return is_stored_ || is_converted_ || !members_.is_vacant() || !settings_.empty(); }
    // Whether it has nothing but settings, and so can take any type.
    bool is_unused() const {
        return type() != GroupType::kShare && size() == 0 && members_.is_vacant() && offsets_.empty() &&
               pending_.empty();
    }
    std::size_t weight() const {
        return exists() ? kGroupWeight + owner_.size() + members_.weight() + server_assignment_.weight() +
                              terms_weight_ + offsets_weight_ + pending_weight_
                        : 0;
    }
    // The part of weight() that stays when all clients have gone.
    std::size_t lasting_weight() const {
        const std::size_t kept = offsets_weight_ + terms_weight_;
        return exists() && (kept > 0 || type() == GroupType::kShare) ? kGroupWeight + kept : 0;
    }

    // These serve every type; Membership explains them. join() and sync() answer through members().take_replies().
    std::size_t size() const { return members_.size() + server_assignment_.size(); }
    Head head() const;
    std::string_view state() const;
    DescribeGroupsResponse::Group describe() const;
    std::optional<std::set<std::string>> subscriptions() const;
    void join(const JoinGroupRequest& request, const Origin& origin, StepInputs& inputs, const Context& context);
    void sync(SyncGroupRequest request, Ticket ticket, const Context& context);
    Code heartbeat(const Claim& claim, StepInputs& inputs, const Context& context);
    Code leave(const Claim& claim, const Context& context);
    // A join gives the group the wanted type, if that is possible. REQUIRES: the beat has a member id.
    BeatReply heartbeat(GroupType wanted, const Beat& beat, const Origin& origin, StepInputs& inputs,
                        const Context& context);

    // The user to whom the group belongs, or "".
    const std::string& owner() const { return owner_; }
    // Makes the user the owner, unless the group exists and has one. That alone creates no group.
    void claim(const std::string& user);

    const GroupSettings& settings() const { return settings_; }
    // An empty value restores the default. REQUIRES: the others have passed checked_group_setting().
    Refusal configure(const GroupSettings& changes, const Context& context);
    const Starts& starts() const { return starts_; }
    // A share group reads its topics by name. It begins at the head of one that has replaced a deleted one.
    bool reads(const std::string& topic) const;
    // Moves the given partitions of a share group, which it creates if need be. It chooses the numbers itself.
    // With `adds_live`, a share group with members takes topics that are new to it.
    Refusal reset_starts(const Starts& starts, const Context& context, bool adds_live = false);
    // Drops the starts in all topics of this name, also in deleted ones.
    void forget_topics(const std::string& name);

    // These return the error of the whole request, which then has changed nothing.
    Code commit(const Claim& claim, std::span<OffsetEdit> edits, const Context& context);
    Code remove_offsets(std::span<OffsetEdit> edits);
    Code remove();
    // Like remove(), even with members. They learn of it at their next request.
    void drop();
    // Drops the offsets or the starts of a topic, and the group too if it has nothing else.
    void forget_topic(std::uint64_t topic_id);
    UnusedOffsets unused_offsets(const Rules& rules, Time now) const;
    // Drops the unused offsets, or those that `picks`, and the group too if it has nothing else. Returns their number.
    std::size_t expire_offsets(const Context& context, const std::function<bool(PartitionKey)>& picks = {});

    // Begins or ends a transaction here. An older number changes nothing; a begin then gets kInvalidTxnState.
    Code perform(const TransactionMarker& marker, const Context& context);
    // Like commit(), but the offsets wait for the producer's open transaction. See TransactionalId for `connection`.
    Code commit_later(Producer producer, std::int64_t connection, const Claim& claim, std::span<OffsetEdit> edits,
                      const Context& context);
    // Whether an open transaction has an offset for the partition.
    bool is_unstable(PartitionKey partition) const;
    bool has_open_transaction() const;
    const std::map<std::int64_t, Pending>& pending() const { return pending_; }

    // Nothing expires before due(). Call tick() then.
    Time due() const { return std::min({members_.due(), server_assignment_.due(), check_at_}); }
    void tick(const Context& context);

    // Neither sets the change's key or time. The first change of a group replaces all earlier state.
    Change take_change();
    Change whole() const;
    // See Membership::apply(). REQUIRES: the change does not delete the group.
    void apply(Change change);
    void resume(const Context& context, std::int64_t connection = 0);

private:
    // The parts of the next change that the members do not supply.
    struct Unstored {
        std::vector<PartitionKey> removed_offsets;
        Offsets offsets;
        std::vector<std::int64_t> removed_pending;
        std::map<std::int64_t, Pending> pending;
        std::optional<GroupSettings> settings;
        Starts starts;
        bool has_owner = false;
    };

    void convert(Membership members, ServerAssignment server_assignment, const Context& context);
    void return_to_classic(const Context& context);
    BeatReply begin_server_assignment(GroupType wanted, const Beat& beat, const Origin& origin, StepInputs& inputs,
                                      const Context& context);
    Code allow_assigned_commit(const Claim& claim, std::span<const OffsetEdit> edits) const;
    Refusal check_starts(const Starts& starts, const Context& context) const;
    void put_starts(const Starts& starts, const Context& context);
    void weigh_terms();

    void put(std::uint64_t topic_id, const std::string& topic, std::int32_t index, Offset offset);
    // Like put(), and adds the offset to the change.
    void store(std::uint64_t topic_id, const std::string& topic, std::int32_t index, const Offset& offset);
    void erase(PartitionKey partition);
    // Frees the spare capacity that the change has left, which no weight counts.
    void pack(const Change& change);
    void set_pending(std::int64_t producer, std::optional<Pending> pending);
    // A later commit or deletion wins over a pending offset, as in Kafka.
    void supersede(std::span<const OffsetEdit> edits);
    void expire_pending(const Context& context);

    Membership members_;
    ServerAssignment server_assignment_;
    std::string owner_;
    GroupSettings settings_;
    Starts starts_;
    std::size_t terms_weight_ = 0;  // of those two
    Offsets offsets_;
    std::size_t offsets_weight_ = 0;
    std::map<std::int64_t, Pending> pending_;           // by producer id
    std::map<std::int64_t, std::int64_t> connections_;  // the newest of each such producer
    std::size_t pending_weight_ = 0;
    Time resumed_at_{0};
    Time check_at_{0};
    bool is_stored_ = false;
    bool is_removed_ = false;
    bool is_converted_ = false;  // the next change replaces
    Unstored change_;
};
static_assert(sizeof(Group) < kGroupWeight * 7 / 8);

}  // namespace millrace::kafka::groups
