// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/change.h"

#include <algorithm>
#include <functional>
#include <string_view>
#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"
#include "common/model/topic.h"

namespace millrace::kafka::groups {
namespace {

constexpr std::uint8_t kChangeVersion = 1;
// A record has the frame of an event, so that a recovery finds its ends as it does in a stream.
constexpr std::size_t kFrameBytes = 8;
constexpr std::size_t kCheckBytes = 4;
// About 9,000 years, so that no sum of times overflows.
constexpr std::int64_t kTimeMax = std::int64_t{1} << 48;

enum class Item : std::uint8_t {
    kHead = 1,
    kRemovedMember = 2,
    kMember = 3,
    kRemovedOffset = 4,
    kOffsets = 5,
    kRemovedPending = 6,
    kPending = 7,
    kIdHead = 8,
    kPart = 9,
    kAssignmentHead = 10,
    kAssignedMember = 11,
    kSettings = 12,
    kStarts = 13,
    kOwner = 16  // the two before it belong to queues
};
enum ChangeFlag : std::uint8_t { kReplacesFlag = 1, kTransactionalFlag = 2, kQueueFlag = 4, kHighestFlags = 5 };

Error malformed_change(const char* how = "is malformed") {
    return {ErrorCode::kCorrupt, std::string{"a change of a Kafka group "} + how};
}
Error newer_change() {
    return {ErrorCode::kUnsupported, kNewerVersionWrote + std::string{"a change of a Kafka group"}};
}

struct ChangeWriter : BigEndianWriter {
    using BinaryWriter::BinaryWriter;

    void item(Item type) { u8(static_cast<std::uint8_t>(type)); }
    void count(std::size_t number) { u32(static_cast<std::uint32_t>(number)); }
    void blob(ByteView value) {
        count(value.size());
        bytes(value);
    }
    void text(std::string_view value) { blob(as_bytes(value)); }

    void put(const Head& head) {
        item(Item::kHead);
        u8(static_cast<std::uint8_t>(head.phase));
        i32(head.generation);
        text(head.protocol_type);
        text(head.protocol);
        text(head.leader);
        i64(head.empty_since.count());
    }
    void put(const Member& member) {
        text(member.id);
        u8(member.instance ? 1 : 0);
        if (member.instance) text(*member.instance);
        text(member.client_id);
        text(member.host);
        i64(member.session_timeout.count());
        i64(member.rebalance_timeout.count());
        count(member.protocols.size());
        for (const Protocol& protocol : member.protocols) {
            text(protocol.name);
            blob(protocol.metadata);
        }
        blob(member.assignment);
    }
    void put(std::uint64_t topic_id, const TopicOffsets& topic) {
        u64(topic_id);
        text(topic.name);
        count(topic.partitions.size());
        for (const auto& [index, offset] : topic.partitions) {
            i32(index);
            i64(offset.offset);
            i32(offset.leader_epoch);
            text(offset.metadata.text());
            i64(offset.committed_at.count());
        }
    }
    void put(Producer producer) {
        i64(producer.id);
        u16(static_cast<std::uint16_t>(producer.epoch));
    }
    void put(std::int64_t producer, const Pending& pending) {
        item(Item::kPending);
        put(Producer{producer, pending.epoch});
        i64(pending.number);
        u8(pending.is_open ? 1 : 0);
        i64(pending.since.count());
        u32(pending.recoveries);
        count(pending.offsets.size());
        for (const auto& [topic_id, topic] : pending.offsets) put(topic_id, topic);
    }
    void put(const IdHead& head) {
        item(Item::kIdHead);
        text(head.user);
        put(head.producer);
        put(head.previous);
        i64(head.timeout.count());
        i64(head.number);
        u8(static_cast<std::uint8_t>(head.stage));
        u8(static_cast<std::uint8_t>(head.last));
        u8(head.prepares ? 1 : 0);
        i64(head.since.count());
        i64(head.began_ms);
        u32(head.recoveries);
    }
    void put(const Part& part) {
        text(part.topic);
        i32(part.index);
        text(part.name);
    }
    void put(const AssignmentHead& head, const std::optional<SubscribedTopics>& topics) {
        item(Item::kAssignmentHead);
        u8(static_cast<std::uint8_t>(head.type));
        u64(head.nonce);
        i32(head.epoch);
        i32(head.target_epoch);
        i64(head.resets);
        i64(head.empty_since.count());
        u8(topics ? 1 : 0);
        if (!topics) return;
        count(topics->size());
        for (const auto& [id, topic] : *topics) {
            u64(id);
            text(topic.name);
            i32(topic.partitions);
        }
    }
    void put(PartitionKey partition) {
        u64(partition.topic_id);
        i32(partition.index);
    }
    void put(const AssignedMember& member) {
        item(Item::kAssignedMember);
        put(member.client);
        i32(member.epoch);
        i32(member.previous_epoch);
        u8(member.is_away ? 1 : 0);
        text(member.rack);
        text(member.assignor);
        text(member.subscription.pattern);
        count(member.subscription.names.size());
        for (const std::string& name : member.subscription.names) text(name);
        count(member.topics.size());
        for (const std::uint64_t id : member.topics) u64(id);
        count(member.target.size());
        for (const PartitionKey& partition : member.target) put(partition);
        for (const OwnedPartitions* const held : {&member.owned, &member.revoking}) {
            count(held->size());
            for (const auto& [partition, epoch] : *held) {
                put(partition);
                i32(epoch);
            }
        }
    }
    void put(const GroupSettings& settings) {
        item(Item::kSettings);
        count(settings.size());
        for (const auto& [name, value] : settings) {
            text(name);
            text(value);
        }
    }
    void put(std::uint64_t topic_id, const TopicStarts& topic) {
        item(Item::kStarts);
        u64(topic_id);
        text(topic.name);
        count(topic.partitions.size());
        for (const auto& [index, reset] : topic.partitions) {
            i32(index);
            i64(reset.number);
            i64(reset.offset);
        }
    }
};

struct ChangeReader : BigEndianReader {
    using BinaryReader::BinaryReader;

    std::int64_t at_most(std::int64_t value, std::int64_t highest) {
        if (value < 0 || value > highest) fail();
        return failed() ? 0 : value;
    }
    bool flag() { return at_most(u8(), 1) == 1; }
    std::int32_t natural() { return static_cast<std::int32_t>(at_most(i32(), INT32_MAX)); }
    Time time() { return Time{at_most(i64(), kTimeMax)}; }
    Bytes blob() { return Bytes::copy_of(bytes(u32())); }
    std::string text() { return std::string{as_text(bytes(u32()))}; }

    Head head() { return {static_cast<Phase>(at_most(u8(), 3)), natural(), text(), text(), text(), time()}; }
    Member member(bool needs_protocols = true) {
        Member one{text(), flag() ? std::optional{text()} : std::nullopt, text(), text(), time(), time()};
        for (std::uint32_t left = u32(); left > 0 && !failed(); --left) one.protocols.push_back({text(), blob()});
        one.assignment = blob();
        if (one.id.empty() || (needs_protocols && one.protocols.empty())) fail();
        return one;
    }
    void offsets(Offsets& into) {
        TopicOffsets& topic = into[u64()];
        topic.name = text();
        for (std::uint32_t left = u32(); left > 0 && !failed(); --left) {
            const std::int32_t index = natural();
            topic.partitions[index] = {i64(), i32(), text(), time()};
        }
        if (topic.name.empty() || topic.partitions.empty()) fail();
    }
    Producer any_producer() { return {i64(), static_cast<std::int16_t>(u16())}; }
    Producer producer() {
        const Producer one = any_producer();
        if (one.id < 0 || one.epoch < 0) fail();
        return one;
    }
    std::int64_t number() { return at_most(i64(), INT64_MAX / 2); }
    void pending(std::map<std::int64_t, Pending>& into) {
        const Producer whose = producer();
        Pending& one = into[whose.id] = {whose.epoch, number(), flag(), time(), u32()};
        for (std::uint32_t left = u32(); left > 0 && !failed(); --left) offsets(one.offsets);
    }
    IdHead id_head() {
        IdHead head{text(),
                    producer(),
                    any_producer(),
                    time(),
                    number(),
                    static_cast<Stage>(at_most(u8(), 3)),
                    static_cast<Ending>(at_most(u8(), 2)),
                    flag(),
                    time(),
                    i64(),
                    u32()};
        // An open transaction needs an epoch for its fence.
        if (head.stage == Stage::kOpen && head.producer.epoch == INT16_MAX) fail();
        return head;
    }
    Part part() { return {text(), natural(), text()}; }

    void each(const auto& read) {
        for (std::uint32_t left = u32(); left > 0 && !failed(); --left) read();
    }
    void server_assignment(Change& into) {
        into.server_assignment = {
            static_cast<GroupType>(at_most(u8(), 2)), u64(), natural(), natural(), number(), time()};
        if (into.server_assignment->type == GroupType::kClassic) fail();
        if (!flag()) return;
        into.topics.emplace();
        each([&] {
            into.topics->insert(
                {u64(), SubscribedTopic{text(), static_cast<std::int32_t>(at_most(i32(), kMaxPartitions))}});
        });
    }
    AssignedMember assigned_member() {
        AssignedMember one{member(false), natural(), natural(), flag(), text(), text(), {.pattern = text()}};
        each([&] { one.subscription.names.push_back(text()); });
        each([&] { one.topics.push_back(u64()); });
        each([&] { one.target.push_back({u64(), natural()}); });
        for (OwnedPartitions* const held : {&one.owned, &one.revoking})
            each([&] { held->insert(std::pair{PartitionKey{u64(), natural()}, natural()}); });
        const auto ascends = [](const auto& all) {
            return std::ranges::adjacent_find(all, std::greater_equal{}) == all.end();
        };
        if (!ascends(one.topics) || !ascends(one.target)) fail();
        return one;
    }
    void starts(Starts& into) {
        TopicStarts& topic = into[u64()];
        topic.name = text();
        each([&] { topic.partitions.insert(std::pair{natural(), Reset{number(), at_most(i64(), INT64_MAX)}}); });
        if (topic.name.empty()) fail();
    }
};

}  // namespace

std::size_t weight_of(const Member& member) {
    // The membership's indexes repeat the id and the instance.
    std::size_t weight = 512 + 3 * member.id.size() + 2 * member.instance.value_or("").size() +
                         member.client_id.size() + member.host.size() + member.assignment.size();
    for (const Protocol& protocol : member.protocols) weight += 128 + protocol.name.size() + protocol.metadata.size();
    return weight;
}

std::size_t weight_of(const Pending& pending) {
    std::size_t weight = 256;
    for (const auto& [topic_id, topic] : pending.offsets) {
        weight += weight_of_topic(topic.name);
        for (const auto& [index, offset] : topic.partitions) weight += weight_of(offset);
    }
    return weight;
}

void encode_change(const Change& change, ByteBuffer& bytes) {
    const std::size_t begin = bytes.size();
    ChangeWriter out{bytes};
    out.u64(0);
    out.u32(0);
    out.u8(kChangeVersion);
    out.i64(change.time.count());
    out.text(change.key.scope);
    out.text(change.key.id);
    out.u8(static_cast<std::uint8_t>((change.replaces ? kReplacesFlag : 0) |
                                     (change.key.is_transactional ? kTransactionalFlag : 0) |
                                     (change.key.queue ? kQueueFlag : 0)));
    if (change.key.queue) out.put(*change.key.queue);
    encode_queue_items(change.queue, bytes);
    if (change.head) out.put(*change.head);
    for (const std::string& id : change.removed_members) {
        out.item(Item::kRemovedMember);
        out.text(id);
    }
    for (const Member& member : change.members) {
        out.item(Item::kMember);
        out.put(member);
    }
    for (const PartitionKey& partition : change.removed_offsets) {
        out.item(Item::kRemovedOffset);
        out.put(partition);
    }
    for (const auto& [topic_id, topic] : change.offsets) {
        out.item(Item::kOffsets);
        out.put(topic_id, topic);
    }
    for (const std::int64_t producer : change.removed_pending) {
        out.item(Item::kRemovedPending);
        out.i64(producer);
    }
    for (const auto& [producer, pending] : change.pending) out.put(producer, pending);
    if (change.id_head) out.put(*change.id_head);
    for (const Part& part : change.parts) {
        out.item(Item::kPart);
        out.put(part);
    }
    if (change.server_assignment) out.put(*change.server_assignment, change.topics);
    for (const AssignedMember& member : change.assigned_members) out.put(member);
    if (change.settings) out.put(*change.settings);
    for (const auto& [topic_id, topic] : change.starts) out.put(topic_id, topic);
    if (!change.owner.empty()) {
        out.item(Item::kOwner);
        out.text(change.owner);
    }
    out.patch_u32(begin + 4, static_cast<std::uint32_t>(bytes.size() - begin - kFrameBytes));
    out.patch_u32(begin + kFrameBytes, crc32c(bytes.view().subspan(begin + kFrameBytes + kCheckBytes)));
}

Result<std::size_t> decode_change(ByteView bytes, Change& change) {
    if (bytes.size() < kFrameBytes) return std::size_t{0};
    const std::uint64_t length = BigEndianReader{bytes}.u64();
    if (length <= kCheckBytes || length > kChangeBytesMax) return malformed_change();
    if (bytes.size() < kFrameBytes + length) return std::size_t{0};
    const ByteView payload = bytes.subspan(kFrameBytes, length);
    ChangeReader in{payload};
    if (in.u32() != crc32c(payload.subspan(kCheckBytes))) return malformed_change("fails its checksum");
    if (const std::uint8_t version = in.u8(); version != kChangeVersion)
        return version == 0 ? malformed_change() : newer_change();
    change = {};
    change.time = in.time();
    change.key = {in.text(), in.text()};
    const std::int64_t flags = in.at_most(in.u8(), kHighestFlags);
    change.replaces = (flags & kReplacesFlag) != 0;
    change.key.is_transactional = (flags & kTransactionalFlag) != 0;
    if ((flags & kQueueFlag) != 0) {
        change.key.queue = {in.u64(), in.natural()};
        const Decoded items = decode_queue_items(in.rest(), change.queue);
        if (items != Decoded::kWhole) return items == Decoded::kNewer ? newer_change() : malformed_change();
    }
    while (in.remaining() > 0) {
        switch (static_cast<Item>(in.u8())) {
            case Item::kHead:
                change.head = in.head();
                break;
            case Item::kRemovedMember:
                change.removed_members.push_back(in.text());
                break;
            case Item::kMember:
                change.members.push_back(in.member());
                break;
            case Item::kRemovedOffset:
                change.removed_offsets.push_back({in.u64(), in.natural()});
                break;
            case Item::kOffsets:
                in.offsets(change.offsets);
                break;
            case Item::kRemovedPending:
                change.removed_pending.push_back(in.i64());
                break;
            case Item::kPending:
                in.pending(change.pending);
                break;
            case Item::kIdHead:
                change.id_head = in.id_head();
                break;
            case Item::kPart:
                change.parts.push_back(in.part());
                break;
            case Item::kAssignmentHead:
                in.server_assignment(change);
                break;
            case Item::kAssignedMember:
                change.assigned_members.push_back(in.assigned_member());
                break;
            case Item::kSettings:
                change.settings.emplace();
                in.each([&] { change.settings->insert({in.text(), in.text()}); });
                break;
            case Item::kStarts:
                in.starts(change.starts);
                break;
            case Item::kOwner:
                change.owner = in.text();
                break;
            default:
                return newer_change();
        }
    }
    if (in.failed() || (change.key.scope.empty() && !change.is_empty())) return malformed_change();
    const bool has_group_items = change.head || change.server_assignment || change.settings || !change.owner.empty() ||
                                 !change.members.empty() || !change.removed_members.empty() || change.touches_offsets();
    if (change.key.is_transactional ? has_group_items : change.id_head.has_value()) return malformed_change();
    if (!change.id_head && !change.parts.empty()) return malformed_change();
    if (change.server_assignment ? !change.members.empty() : !change.assigned_members.empty() || !change.starts.empty())
        return malformed_change();
    return kFrameBytes + length;
}

Bytes encode_marker(const TransactionMarker& marker) {
    ByteBuffer bytes;
    ChangeWriter out{bytes};
    out.u8(kChangeVersion);
    out.u8(static_cast<std::uint8_t>(marker.type));
    out.put(marker.producer);
    out.i64(marker.number);
    out.i64(marker.timeout.count());
    out.text(marker.scope);
    for (const Part& part : marker.parts) out.put(part);
    return Bytes{std::move(bytes)};
}

Result<TransactionMarker> decode_marker(ByteView bytes) {
    ChangeReader in{bytes};
    const std::uint8_t version = in.u8();
    if (version > kChangeVersion)
        return Error{ErrorCode::kUnsupported, kNewerVersionWrote + std::string{"a step of a Kafka transaction"}};
    TransactionMarker marker{static_cast<MarkerType>(in.at_most(in.u8(), 2)), in.producer(), in.number(),
                             Time{in.at_most(in.i64(), INT32_MAX)}, in.text()};
    while (in.remaining() > 0 && !in.failed()) marker.parts.push_back(in.part());
    if (in.failed() || version == 0 || marker.number == 0 || marker.scope.empty())
        return Error{ErrorCode::kBadRequest, "a step of a Kafka transaction is malformed"};
    return marker;
}

}  // namespace millrace::kafka::groups
