// SPDX-License-Identifier: Apache-2.0
#include "server/events/tickets.h"

#include <algorithm>
#include <optional>

#include "common/auth/crypto.h"
#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/base/varint.h"
#include "common/model/routing_hash.h"

namespace millrace::server::events {
namespace {

// The first byte gives the kind of a ticket and its version.
constexpr std::uint8_t kPositionV1 = 0x01;
constexpr std::uint8_t kPositionV2 = 0x02;  // begins with the history
constexpr std::uint8_t kPositionV3 = 0x03;  // the partitions' starts follow the history
constexpr std::uint8_t kWriterV1 = 0x81;
constexpr std::size_t kTicketCheckBytes = 4;

// The check also covers `owner`, which the text omits.
std::string sealed_ticket(ByteBuffer bytes, const std::string& owner) {
    BigEndianWriter{bytes}.u32(crc32c(bytes.view(), crc32c(as_bytes(owner))));
    return to_base64(as_text(bytes.view()), Base64::kUrl);
}

// Returns the bytes between the version and the check.
std::optional<std::string> opened_ticket(std::string_view text, std::uint8_t version, const std::string& owner) {
    const std::optional<std::string> bytes = from_base64(text, Base64::kUrl);
    if (!bytes || bytes->size() <= 1 + kTicketCheckBytes) return std::nullopt;
    BigEndianReader in{as_bytes(*bytes)};
    const ByteView body = in.bytes(bytes->size() - kTicketCheckBytes);
    if (body[0] != std::byte{version} || in.u32() != crc32c(body, crc32c(as_bytes(owner)))) return std::nullopt;
    return std::string{as_text(body.subspan(1))};
}

}  // namespace

Result<std::string> position_text(const Position& position) {
    ByteBuffer bytes;
    const bool has_starts = position.history != 0 && !position.partition_starts.empty();
    bytes.push_back(std::byte{has_starts ? kPositionV3 : position.history == 0 ? kPositionV1 : kPositionV2});
    if (position.history != 0) BigEndianWriter{bytes}.u32(position.history);
    if (has_starts) {
        append_varint(bytes, position.partition_starts.size());
        for (const std::int64_t start : position.partition_starts)
            append_varint(bytes, static_cast<std::uint64_t>(start));
    }
    std::int64_t previous = 0;
    for (const auto& [segment, offset] : position.offsets) {
        append_varint(bytes, static_cast<std::uint64_t>(segment.value - previous));
        append_varint(bytes, static_cast<std::uint64_t>(offset));
        previous = segment.value;
    }
    std::string text = sealed_ticket(std::move(bytes), position.stream.to_string());
    if (text.size() <= kPositionBytesMax) return text;
    if (has_starts) return position_text({position.stream, position.offsets, position.history});
    return Error{ErrorCode::kTooLarge, "a position in " + counted(position.offsets.size(), "segment") + " exceeds " +
                                           with_commas(kPositionBytesMax) + " bytes; read this stream with a client"};
}

Result<Position> parse_position(std::string_view text, const StreamName& stream) {
    const auto wrong = [&] {
        return Error{ErrorCode::kInvalidArgument, "this is not a position in stream " + stream.to_string() +
                                                      ": it is damaged, or belongs to another stream"};
    };
    Position position{stream, {}};
    std::optional<std::string> body = opened_ticket(text, kPositionV3, stream.to_string());
    const bool has_starts = body.has_value();
    if (!body) body = opened_ticket(text, kPositionV2, stream.to_string());
    if (body) {
        position.history = BigEndianReader{as_bytes(*body)}.u32();
        if (position.history == 0) return wrong();
        body->erase(0, sizeof position.history);
    } else {
        body = opened_ticket(text, kPositionV1, stream.to_string());
    }
    if (!body || text.size() > kPositionBytesMax) return wrong();
    std::string_view rest = *body;
    if (has_starts) {
        const std::int64_t count = take_shortest_varint(rest);
        if (count <= 0 || count > std::ssize(rest)) return wrong();
        position.partition_starts.resize(static_cast<std::size_t>(count));
        for (std::int64_t& start : position.partition_starts) start = take_shortest_varint(rest);
        if (std::ranges::min(position.partition_starts) < 0) return wrong();
    }
    if (rest.empty()) return wrong();
    for (std::int64_t segment = 0; !rest.empty();) {
        const std::int64_t step = take_shortest_varint(rest);
        const std::int64_t offset = take_shortest_varint(rest);
        if (step < 0 || offset < 0 || step > INT64_MAX - segment) return wrong();
        segment += step;
        if (!position.offsets.emplace(SegmentId{segment}, offset).second) return wrong();
    }
    return position;
}

double WriterTicket::key() const { return position_of_hash(BigEndianReader{as_bytes(name)}.u64()); }

WriterId WriterTicket::attribute(SegmentId segment, char purpose) const {
    const std::string digest = auth::hmac_sha512(name, purpose + std::to_string(segment.value) + " " + user);
    WriterId id;
    std::ranges::copy(as_bytes(digest).first(id.bytes.size()), id.bytes.begin());
    return id;
}

std::string WriterTicket::text(const StreamName& stream) const {
    ByteBuffer bytes;
    BigEndianWriter out{bytes};
    out.u8(kWriterV1);
    out.bytes(as_bytes(name));
    append_varint(bytes, static_cast<std::uint64_t>(epoch.number()));
    append_varint(bytes, static_cast<std::uint64_t>(home.value));
    return sealed_ticket(std::move(bytes), stream.to_string() + " " + user);
}

Result<WriterTicket> WriterTicket::parse(std::string_view text, const StreamName& stream, std::string user) {
    const std::string body = opened_ticket(text, kWriterV1, stream.to_string() + " " + user).value_or("");
    BigEndianReader in{as_bytes(body)};
    const ByteView name = in.bytes(kNameBytes);
    ByteView rest = in.rest();
    const std::int64_t epoch = take_shortest_varint(rest);
    const SegmentId home{take_shortest_varint(rest)};
    if (epoch < 0 || home.value < 0 || !rest.empty() || epoch > INT32_MAX || home.epoch().number() > epoch) {
        return Error{ErrorCode::kInvalidArgument,
                     "the server has not issued this writer id to this user for this stream; get one with POST "
                     "/api/v1/streams/" +
                         stream.to_string() + "/writers"};
    }
    return WriterTicket{std::move(user), std::string{as_text(name)}, StreamEpoch{static_cast<std::int32_t>(epoch)},
                        home};
}

}  // namespace millrace::server::events
