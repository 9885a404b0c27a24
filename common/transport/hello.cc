// SPDX-License-Identifier: Apache-2.0
#include "common/transport/hello.h"

#include <algorithm>
#include <string>
#include <utility>

namespace millrace::transport {

namespace {

constexpr std::size_t kVersionsBytes = 8;
constexpr std::string_view kNameMark = "MRN1";
constexpr std::size_t kNameBytesMax = 128;
constexpr std::string_view kCompressionMark = "MRZ1";

ByteBuffer encode_hello_with(std::string_view suffix) {
    ByteBuffer frame;
    BigEndianWriter out{frame};
    out.i32(static_cast<std::int32_t>(wire::Hello::kType));
    out.i32(static_cast<std::int32_t>(kVersionsBytes + suffix.size()));
    out.i32(kOurHello.high_version);
    out.i32(kOurHello.low_version);
    out.bytes(as_bytes(suffix));
    return frame;
}

std::string_view suffix_of_hello(ByteView payload) {
    return as_text(payload).substr(std::min(payload.size(), kVersionsBytes));
}

Result<void> check_versions_in(ByteView payload) {
    BigEndianReader versions{payload};
    return check_compatible({.high_version = versions.i32(), .low_version = versions.i32()});
}

}  // namespace

Result<void> check_compatible(const wire::Hello& peer) {
    if (peer.low_version <= kOurHello.high_version && peer.high_version >= kOurHello.low_version) return ok();
    return Error{ErrorCode::kUnsupported, "the peer speaks wire versions " + std::to_string(peer.low_version) + " to " +
                                              std::to_string(peer.high_version) + ", we " +
                                              std::to_string(kOurHello.low_version) + " to " +
                                              std::to_string(kOurHello.high_version)};
}

Result<void> answer_hello(Connection& connection, const wire::Hello& peer) {
    ByteBuffer bytes;
    wire::encode(kOurHello, bytes);
    connection.send(std::move(bytes));
    return check_compatible(peer);
}

ByteBuffer encode_compressing_hello() { return encode_hello_with(kCompressionMark); }

bool is_compressing_hello(ByteView payload) { return suffix_of_hello(payload).starts_with(kCompressionMark); }

Result<void> answer_compressing_hello(Connection& connection, ByteView payload) {
    const bool grants = connection.may_compress();
    connection.send(encode_hello_with(grants ? kCompressionMark : ""));
    if (grants) connection.compress();
    return check_versions_in(payload);
}

ByteBuffer encode_named_hello(std::string_view name) { return encode_hello_with(std::string{kNameMark}.append(name)); }

std::string name_in_hello(ByteView payload) {
    const std::string_view rest = suffix_of_hello(payload);
    if (!rest.starts_with(kNameMark)) return "";
    std::string name{rest.substr(kNameMark.size(), kNameBytesMax)};
    std::ranges::replace_if(name, [](char c) { return c < ' ' || c > '~'; }, '?');
    return name;
}

Result<void> answer_named_hello(Connection& connection, ByteView payload, std::string_view own_name) {
    connection.send(encode_named_hello(own_name));
    MR_TRY_VOID(check_versions_in(payload));
    const std::string wanted = name_in_hello(payload);
    if (wanted == own_name) return ok();
    return Error{ErrorCode::kWrongHost, "it wants " + wanted + ", but this is " + std::string{own_name}};
}

}  // namespace millrace::transport
