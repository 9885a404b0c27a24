// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/state_rows.h"

#include <openssl/sha.h>

#include <cstring>
#include <utility>

#include "client/keyed/slot_format.h"
#include "common/base/binary.h"
#include "common/base/error_reasons.h"

namespace millrace::client::keyed {

namespace {

constexpr std::string_view kDueRowPrefix = "#millrace!";
constexpr std::uint8_t kTimerRowVersion = 1;
constexpr std::uint8_t kHashedRowVersion = 1;
// The version and the key's length.
constexpr std::size_t kHashedRowHeadBytes = 5;

Error damaged_hashed_row() { return {ErrorCode::kCorrupt, "a row with a state is damaged"}; }

}  // namespace

KeyHash hash_of_key(std::string_view key) {
    std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
    MR_CHECK(SHA256(reinterpret_cast<const unsigned char*>(key.data()), key.size(), digest.data()) != nullptr);
    KeyHash hash{};
    std::memcpy(hash.data(), digest.data(), hash.size());
    return hash;
}

std::string hashed_row_name(std::string_view key, int key_bytes) {
    // A table pads its keys with zero bytes, so "a" and "a\0" would share a row.
    if (std::cmp_less_equal(key.size(), key_bytes) && !key.ends_with('\0') && !key.starts_with(kReservedPrefix))
        return {};
    const KeyHash hash = hash_of_key(key);
    return std::string{kHashedRowPrefix}.append(hash.data(), hash.size());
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

std::string timer_row_name(const KeyHash& hash) {
    return std::string{kTimerRowPrefix}.append(hash.data(), hash.size());
}

std::string encode_timer_row(const KeyTimes& times) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.u8(kTimerRowVersion);
    for (const std::int64_t time : {times.timer, times.used, times.due}) out.i64(time);
    return std::string{as_text(bytes.view())};
}

Result<KeyTimes> decode_timer_row(std::string_view value) {
    LittleEndianReader in{as_bytes(value)};
    const std::uint8_t version = in.u8();
    if (version > kTimerRowVersion) {
        return Error{ErrorCode::kUnsupported, "a row with a timer has version " + std::to_string(version) +
                                                  kProgramReads + std::to_string(kTimerRowVersion)};
    }
    const KeyTimes times{in.i64(), in.i64(), in.i64()};
    const auto is_time = [](std::int64_t time) { return time >= 0 && time <= kDueMsMax; };
    if (version == 0 || in.failed() || in.remaining() > 0 || !is_time(times.used) || !is_time(times.due))
        return Error{ErrorCode::kCorrupt, "a row with a timer is damaged"};
    return times;
}

std::string due_row_name(std::int64_t time, const KeyHash& hash) {
    std::string name{kDueRowPrefix};
    for (int shift = 40; shift >= 0; shift -= 8) name += static_cast<char>(time >> shift);
    return name.append(hash.data(), hash.size());
}

std::int64_t time_of_due_row(std::string_view name) {
    // The six bytes of the time follow the prefix.
    const std::int64_t both = BigEndianReader{as_bytes(name.substr(kDueRowTimeEnd - sizeof(std::int64_t)))}.i64();
    return both & kDueMsMax;
}

}  // namespace millrace::client::keyed
