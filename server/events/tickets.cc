// SPDX-License-Identifier: Apache-2.0
#include "server/events/tickets.h"

#include <algorithm>
#include <optional>

#include "common/auth/crypto.h"
#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/model/routing_hash.h"

namespace millrace::server::events {
namespace {

// The first byte gives the kind of a ticket and its version.
constexpr std::uint8_t kPositionV1 = 0x01;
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

void put_varint(ByteBuffer& out, std::int64_t number) {
    for (; number > 0x7f; number >>= 7) out.push_back(static_cast<std::byte>(number | 0x80));
    out.push_back(static_cast<std::byte>(number));
}

// Accepts only the shortest form of a number below 2^63.
std::int64_t take_varint(BigEndianReader& in) {
    std::int64_t number = 0;
    for (int shift = 0; shift < 63; shift += 7) {
        const std::int64_t byte = in.u8();
        number |= (byte & 0x7f) << shift;
        if (byte == 0 && shift > 0) break;
        if (byte < 0x80) return number;
    }
    in.fail();
    return 0;
}

}  // namespace

Result<std::string> position_text(const Position& position) {
    ByteBuffer bytes;
    bytes.push_back(std::byte{kPositionV1});
    std::int64_t previous = 0;
    for (const auto& [segment, offset] : position.offsets) {
        put_varint(bytes, segment.value - previous);
        put_varint(bytes, offset);
        previous = segment.value;
    }
    std::string text = sealed_ticket(std::move(bytes), position.stream.to_string());
    if (text.size() <= kPositionBytesMax) return text;
    return Error{ErrorCode::kTooLarge, "a position in " + counted(position.offsets.size(), "segment") + " exceeds " +
                                           with_commas(kPositionBytesMax) + " bytes; read this stream with a client"};
}

Result<Position> parse_position(std::string_view text, const StreamName& stream) {
    const auto wrong = [&] {
        return Error{ErrorCode::kInvalidArgument, "this is not a position in stream " + stream.to_string() +
                                                      ": it is damaged, or belongs to another stream"};
    };
    const std::optional<std::string> body = opened_ticket(text, kPositionV1, stream.to_string());
    if (!body || text.size() > kPositionBytesMax) return wrong();
    Position position{stream, {}};
    std::int64_t segment = 0;
    for (BigEndianReader in{as_bytes(*body)}; in.remaining() > 0;) {
        const std::int64_t step = take_varint(in);
        const std::int64_t offset = take_varint(in);
        if (in.failed() || step > INT64_MAX - segment) return wrong();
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
    put_varint(bytes, epoch.number());
    put_varint(bytes, home.value);
    return sealed_ticket(std::move(bytes), stream.to_string() + " " + user);
}

Result<WriterTicket> WriterTicket::parse(std::string_view text, const StreamName& stream, std::string user) {
    const std::string body = opened_ticket(text, kWriterV1, stream.to_string() + " " + user).value_or("");
    BigEndianReader in{as_bytes(body)};
    const ByteView name = in.bytes(kNameBytes);
    const std::int64_t epoch = take_varint(in);
    const SegmentId home{take_varint(in)};
    if (in.failed() || in.remaining() > 0 || epoch > INT32_MAX || home.epoch().number() > epoch) {
        return Error{ErrorCode::kInvalidArgument,
                     "the server has not issued this writer id to this user for this stream; get one with POST "
                     "/api/v1/streams/" +
                         stream.to_string() + "/writers"};
    }
    return WriterTicket{std::move(user), std::string{as_text(name)}, StreamEpoch{static_cast<std::int32_t>(epoch)},
                        home};
}

}  // namespace millrace::server::events
