// SPDX-License-Identifier: Apache-2.0
//
// The durable state of Kafka's groups and transactional ids, and the records that change it
// (docs/formats/kafka-groups.md).
// Values and pure functions; any thread.
#pragma once

#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/container/flat_map.hpp>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "segmentstore/groups/queue_change.h"

namespace millrace::kafka::groups {

// Counts only while a coordinator runs, so neither an outage nor a wrong date makes anything expire.
using Time = std::chrono::milliseconds;

struct PartitionKey {
    std::uint64_t topic_id = 0;
    std::int32_t index = 0;
    auto operator<=>(const PartitionKey&) const = default;
};

struct GroupKey {
    std::string scope;
    std::string id;
    bool is_transactional = false;        // the key names a transactional id, and no group
    std::optional<PartitionKey> queue{};  // the key names the group's queue in this partition
    auto operator<=>(const GroupKey&) const = default;
};

// The numbers are stored.
enum class Phase : std::uint8_t { kEmpty = 0, kJoining = 1, kSyncing = 2, kStable = 3 };

struct Head {
    Phase phase = Phase::kEmpty;
    std::int32_t generation = 0;
    std::string protocol_type{};  // empty if the group has never had a member
    std::string protocol{};
    std::string leader{};
    Time empty_since{0};
    bool operator==(const Head&) const = default;
};

struct Protocol {
    std::string name;
    Bytes metadata;
    bool operator==(const Protocol&) const = default;
};

struct Member {
    std::string id;
    std::optional<std::string> instance{};  // set for a static member
    std::string client_id{};
    std::string host{};
    Time session_timeout{0};
    Time rebalance_timeout{0};
    std::vector<Protocol> protocols{};  // the most preferred first
    Bytes assignment{};                 // valid only while the group is stable
    bool operator==(const Member&) const = default;
};

// The leader epoch of an offset that a mirror has copied. Clients neither see it nor can commit it.
inline constexpr std::int32_t kCopiedEpoch = -2;

// A string that takes only a pointer while it is empty, as the metadata of most offsets is.
class RareText {
public:
    RareText() = default;
    RareText(std::string text) : text_{text.empty() ? nullptr : std::make_unique<std::string>(std::move(text))} {}
    RareText(const char* text) : RareText{std::string{text}} {}
    RareText(const RareText& other) : RareText{other.text()} {}
    RareText(RareText&&) noexcept = default;
    RareText& operator=(RareText other) noexcept {
        text_ = std::move(other.text_);
        return *this;
    }

    std::string text() const { return text_ ? *text_ : std::string{}; }
    std::size_t size() const { return text_ ? text_->size() : 0; }
    bool operator==(const RareText& other) const {
        return text_ && other.text_ ? *text_ == *other.text_ : text_ == other.text_;
    }

private:
    std::unique_ptr<std::string> text_;
};

struct Offset {
    std::int64_t offset = -1;
    std::int32_t leader_epoch = -1;
    RareText metadata{};
    Time committed_at{0};
    bool operator==(const Offset&) const = default;
};

struct TopicOffsets {
    std::string name;
    boost::container::flat_map<std::int32_t, Offset> partitions{};  // a node may hold millions
    bool operator==(const TopicOffsets&) const = default;
};
// The key is the topic's id, so that a later topic of the same name inherits nothing.
using Offsets = std::map<std::uint64_t, TopicOffsets>;

struct Producer {
    std::int64_t id = -1;
    std::int16_t epoch = -1;
    bool operator==(const Producer&) const = default;
};

// A group knows the newest transaction of each producer that has added the group to one.
struct Pending {
    std::int16_t epoch = 0;
    std::int64_t number = 0;
    bool is_open = false;
    Time since{0};
    std::uint32_t recoveries = 0;  // see Context
    Offsets offsets{};             // they take effect at the commit
    bool operator==(const Pending&) const = default;
};

// The numbers of these two are stored. A decided stage stays until the next change, even after all parts have ended.
enum class Stage : std::uint8_t { kIdle = 0, kOpen = 1, kCommitting = 2, kAborting = 3 };
enum class Ending : std::uint8_t { kNone = 0, kCommit = 1, kAbort = 2 };

struct IdHead {
    std::string user{};  // the owner; empty if security was off
    Producer producer{};
    Producer previous{};  // the instance that may ask for `producer`, because it asked before or has timed out
    Time timeout{0};
    std::int64_t number = 0;  // of the newest transaction
    Stage stage = Stage::kIdle;
    Ending last = Ending::kNone;  // of the producer's last transaction, until the next one opens
    bool prepares = false;        // the next number may begin in the same parts, without another record
    Time since{0};                // when the stage began
    std::int64_t began_ms = 0;    // since 1970; only for people
    std::uint32_t recoveries = 0;
    bool operator==(const IdHead&) const = default;
};

// A partition or a group that takes part in a transaction.
struct Part {
    bool is_group() const { return topic.empty(); }

    std::string topic{};
    std::int32_t index = 0;
    std::string name{};  // a group's id, or the partition's name, which a later topic does not repeat
    auto operator<=>(const Part&) const = default;
};

// The numbers are sent.
enum class MarkerType : std::uint8_t { kBegin = 0, kCommit = 1, kAbort = 2 };

// The begin or the end of a transaction, for some of its parts. A part may get it twice, late or never.
struct TransactionMarker {
    MarkerType type = MarkerType::kBegin;
    Producer producer{};
    std::int64_t number = 0;
    Time timeout{0};
    std::string scope{};
    std::vector<Part> parts{};
    bool is_prepared = false;  // it need not wait until the id's changes are durable; this is not sent
    bool operator==(const TransactionMarker&) const = default;
};

// A member assigns the partitions of a classic group, and the server those of the others. The numbers are stored.
enum class GroupType : std::uint8_t { kClassic = 0, kConsumer = 1, kShare = 2 };

struct AssignmentHead {
    GroupType type = GroupType::kClassic;
    std::uint64_t nonce = 0;  // a later group of the same id has another
    std::int32_t epoch = 0;
    std::int32_t target_epoch = 0;  // the epoch for which the targets were computed
    std::int64_t resets = 0;        // the number of a share group's newest reset
    Time empty_since{0};
    bool operator==(const AssignmentHead&) const = default;
};

struct SubscribedTopic {
    std::string name;
    std::int32_t partitions = 0;
    bool operator==(const SubscribedTopic&) const = default;
};
using SubscribedTopics = std::map<std::uint64_t, SubscribedTopic>;  // by id

struct TopicSubscription {
    std::vector<std::string> names{};  // sorted
    std::string pattern{};
    bool operator==(const TopicSubscription&) const = default;
};

// The partitions that a member holds, each with the epoch at which it got it.
using OwnedPartitions = boost::container::flat_map<PartitionKey, std::int32_t>;

struct AssignedMember {
    bool is_classic() const { return !client.protocols.empty(); }

    Member client;  // it has no assignment, and only a classic member has protocols and a session timeout
    std::int32_t epoch = 0;
    std::int32_t previous_epoch = 0;
    bool is_away = false;  // a static member has left, and keeps its partitions for one session
    std::string rack{};
    std::string assignor{};
    TopicSubscription subscription{};
    std::vector<std::uint64_t> topics{};  // those of its subscription that exist and that it may read; sorted
    // A member of a share group has none of these three.
    std::vector<PartitionKey> target{};  // sorted
    OwnedPartitions owned{};
    OwnedPartitions revoking{};
    bool operator==(const AssignedMember&) const = default;
};

// Where the queue of a share group begins. A higher number makes it begin again.
struct Reset {
    std::int64_t number = 0;
    std::int64_t offset = 0;
    bool operator==(const Reset&) const = default;
};
struct TopicStarts {
    std::string name;
    boost::container::flat_map<std::int32_t, Reset> partitions{};  // one that was added later has the default
    bool operator==(const TopicStarts&) const = default;
};
using Starts = std::map<std::uint64_t, TopicStarts>;  // by the topic's id

// Those that a user has given, by name.
using GroupSettings = std::map<std::string, std::string, std::less<>>;

// One atomic step of one group or id. Each part holds new values and no differences, so a replay may begin at any
// change.
struct Change {
    bool touches_members() const {
        return replaces || head || server_assignment || settings || !owner.empty() || !members.empty() ||
               !removed_members.empty();
    }
    bool touches_offsets() const {
        return !offsets.empty() || !removed_offsets.empty() || !pending.empty() || !removed_pending.empty();
    }
    bool is_empty() const { return !touches_members() && !touches_offsets() && !id_head && queue.is_empty(); }
    bool deletes() const { return replaces && !head && !id_head && !queue.head; }

    GroupKey key{};  // a change without a scope only records the time
    Time time{0};
    bool replaces = false;  // the group loses all its earlier state
    std::optional<Head> head{};
    std::vector<std::string> removed_members{};
    std::vector<Member> members{};
    std::vector<PartitionKey> removed_offsets{};
    Offsets offsets{};
    std::vector<std::int64_t> removed_pending{};  // producer ids
    std::map<std::int64_t, Pending> pending{};
    // A transactional id has only these two.
    std::optional<IdHead> id_head{};
    std::vector<Part> parts{};
    std::optional<GroupSettings> settings{};
    // The next three need `server_assignment`. With it, a removed offset of a share group removes the starts of its
    // topic.
    std::optional<AssignmentHead> server_assignment{};
    std::optional<SubscribedTopics> topics{};
    std::vector<AssignedMember> assigned_members{};
    Starts starts{};
    QueueChange queue{};  // a queue has nothing else
    std::string owner{};  // of a group; empty keeps the present one
    bool operator==(const Change&) const = default;
};

// Each weight estimates the memory, and exceeds the encoded size.
inline constexpr std::size_t kGroupWeight = 2048;
std::size_t weight_of(const Member& member);
inline std::size_t weight_of(const Offset& offset) {
    return 40 + (offset.metadata.size() > 0 ? 64 + offset.metadata.size() : 0);
}
inline std::size_t weight_of_topic(const std::string& name) { return 160 + name.size(); }
std::size_t weight_of(const Pending& pending);
inline std::size_t weight_of(const Part& part) { return 192 + part.topic.size() + part.name.size(); }

inline constexpr std::size_t kChangeBytesMax = std::size_t{16} << 20;

// Appends the record to `bytes`.
void encode_change(const Change& change, ByteBuffer& bytes);
// Decodes the first record, and returns its size, or 0 if `bytes` ends inside it. Errors: kCorrupt, kUnsupported.
Result<std::size_t> decode_change(ByteView bytes, Change& change);

Bytes encode_marker(const TransactionMarker& marker);
// Errors: kBadRequest, kUnsupported.
Result<TransactionMarker> decode_marker(ByteView bytes);

}  // namespace millrace::kafka::groups
