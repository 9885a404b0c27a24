// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/state_rows.h"

#include <openssl/sha.h>

#include <array>
#include <utility>

#include "client/keyed/slot_format.h"
#include "common/base/binary.h"
#include "common/base/error_reasons.h"

namespace millrace::client::keyed {

namespace {

constexpr std::size_t kRowHashBytes = 16;
constexpr std::uint8_t kHashedRowVersion = 1;
// The version and the key's length.
constexpr std::size_t kHashedRowHeadBytes = 5;

Error damaged_hashed_row() { return {ErrorCode::kCorrupt, "a row with a state is damaged"}; }

}  // namespace

std::string hashed_row_name(std::string_view key, int key_bytes) {
    // A table pads its keys with zero bytes, so "a" and "a\0" would share a row.
    if (std::cmp_less_equal(key.size(), key_bytes) && !key.ends_with('\0') && !key.starts_with(kReservedPrefix))
        return {};
    std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
    MR_CHECK(SHA256(reinterpret_cast<const unsigned char*>(key.data()), key.size(), digest.data()) != nullptr);
    return std::string{kHashedRowPrefix}.append(digest.begin(), digest.begin() + kRowHashBytes);
}

std::string encode_hashed_row(std::string_view key, std::string_view state) {
    ByteBuffer head;
    LittleEndianWriter out{head};
    out.u8(kHashedRowVersion);
    out.u32(static_cast<std::uint32_t>(key.size()));
    return std::string{as_text(head.view())}.append(key).append(state);
}

Result<std::string> key_of_hashed_row(std::string_view value) {
    LittleEndianReader in{as_bytes(value)};
    const std::uint8_t version = in.u8();
    if (version > kHashedRowVersion) {
        return Error{ErrorCode::kUnsupported, "a row with a state has version " + std::to_string(version) +
                                                  kProgramReads + std::to_string(kHashedRowVersion)};
    }
    const std::string_view key = as_text(in.bytes(in.u32()));
    if (version == 0 || in.failed()) return damaged_hashed_row();
    return std::string{key};
}

Result<std::string> decode_hashed_row(std::string_view key, std::string_view value) {
    MR_TRY(const std::string stored, key_of_hashed_row(value));
    if (stored != key) return damaged_hashed_row();
    return std::string{value.substr(kHashedRowHeadBytes + key.size())};
}

}  // namespace millrace::client::keyed
