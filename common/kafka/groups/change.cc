// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/groups/change.h"

#include <string_view>
#include <utility>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"

namespace millrace::kafka::groups {
namespace {

constexpr std::uint8_t kChangeVersion = 1;
// A record has the frame of an event, so that a recovery finds its ends as it does in a stream.
constexpr std::size_t kFrameBytes = 8;
constexpr std::size_t kCheckBytes = 4;
// About 9,000 years, so that no sum of times overflows.
constexpr std::int64_t kTimeMax = std::int64_t{1} << 48;

enum class Item : std::uint8_t { kHead = 1, kRemovedMember = 2, kMember = 3, kRemovedOffset = 4, kOffsets = 5 };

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
        item(Item::kMember);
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
        item(Item::kOffsets);
        u64(topic_id);
        text(topic.name);
        count(topic.partitions.size());
        for (const auto& [index, offset] : topic.partitions) {
            i32(index);
            i64(offset.offset);
            i32(offset.leader_epoch);
            text(offset.metadata);
            i64(offset.committed_at.count());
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
    Member member() {
        Member one{text(), flag() ? std::optional{text()} : std::nullopt, text(), text(), time(), time()};
        for (std::uint32_t left = u32(); left > 0 && !failed(); --left) one.protocols.push_back({text(), blob()});
        one.assignment = blob();
        if (one.id.empty() || one.protocols.empty()) fail();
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
};

}  // namespace

std::size_t weight_of(const Member& member) {
    // The membership's indexes repeat the id and the instance.
    std::size_t weight = 512 + 3 * member.id.size() + 2 * member.instance.value_or("").size() +
                         member.client_id.size() + member.host.size() + member.assignment.size();
    for (const Protocol& protocol : member.protocols) weight += 128 + protocol.name.size() + protocol.metadata.size();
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
    out.u8(change.replaces ? 1 : 0);
    if (change.head) out.put(*change.head);
    for (const std::string& id : change.removed_members) {
        out.item(Item::kRemovedMember);
        out.text(id);
    }
    for (const Member& member : change.members) out.put(member);
    for (const PartitionKey& partition : change.removed_offsets) {
        out.item(Item::kRemovedOffset);
        out.u64(partition.topic_id);
        out.i32(partition.index);
    }
    for (const auto& [topic_id, topic] : change.offsets) out.put(topic_id, topic);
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
    change.replaces = in.flag();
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
            default:
                return newer_change();
        }
    }
    if (in.failed() || (change.key.scope.empty() && !change.is_empty())) return malformed_change();
    return kFrameBytes + length;
}

}  // namespace millrace::kafka::groups
