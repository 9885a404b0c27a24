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

constexpr std::string_view kHashedRowPrefix = "#millrace=";
constexpr std::size_t kRowHashBytes = 16;
constexpr std::uint8_t kHashedRowVersion = 1;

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

Result<std::string> decode_hashed_row(std::string_view key, std::string_view value) {
    LittleEndianReader in{as_bytes(value)};
    const std::uint8_t version = in.u8();
    if (version > kHashedRowVersion) {
        return Error{ErrorCode::kUnsupported, "a row with a state has version " + std::to_string(version) +
                                                  kProgramReads + std::to_string(kHashedRowVersion)};
    }
    if (version == 0 || as_text(in.bytes(in.u32())) != key || in.failed())
        return Error{ErrorCode::kCorrupt, "a row with a state is damaged"};
    return std::string{value.substr(value.size() - in.remaining())};
}

Result<std::optional<TableEntry>> get_by_real_key(Table& table, const TableKey& key) {
    const int key_bytes = table.config().primary_key_bytes;
    const std::string name = hashed_row_name(key.primary, key_bytes);
    if (name.empty() || std::cmp_less(key_bytes, kSlotKeyBytes)) return table.get(key);
    MR_TRY(std::optional<TableEntry> entry, table.get({name}));
    if (entry) {
        MR_TRY(entry->value, decode_hashed_row(key.primary, entry->value));
        entry->key = key;
        return entry;
    }
    MR_TRY(const std::optional<TableEntry> binding, table.get({std::string{kBindingKey}}));
    // A scan returns keys with their padding.
    if (binding && key.primary != kBindingKey && std::cmp_not_equal(key.primary.size(), key_bytes)) return entry;
    return table.get(key);
}

}  // namespace millrace::client::keyed
