// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tables/formats.h"

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"

namespace millrace::tables {

namespace {

constexpr std::uint8_t kTablesVersion = 1;
constexpr std::uint8_t kChangeWithReceiptVersion = 2;
constexpr std::size_t kChangeHeadBytes = 15;
constexpr std::size_t kChangeBytesMax = 17 * 1024 * 1024;

Error malformed(const char* what) { return {ErrorCode::kCorrupt, std::string{what} + " is malformed"}; }

Result<std::uint8_t> take_version(LittleEndianReader& in, const char* what, std::uint8_t newest = kTablesVersion) {
    const std::uint8_t version = in.u8();
    if (version == 0) return malformed(what);
    if (version <= newest) return version;
    return Error{ErrorCode::kUnsupported, kNewerVersionWrote + std::string{what}};
}

void append_big_endian(std::string& key, std::uint64_t number) {
    for (int shift = 56; shift >= 0; shift -= 8) key.push_back(static_cast<char>(number >> shift));
}

Result<Progress> take_progress(LittleEndianReader& in, const char* what) {
    MR_TRY_VOID(take_version(in, what));
    const Progress progress{in.i64(), in.u32()};
    if (in.failed() || progress.offset < 0) return malformed(what);
    return progress;
}

void put_outcome(LittleEndianWriter& out, const Receipt& receipt) {
    out.i64(receipt.writer);
    out.i64(receipt.sequence);
    out.u16(static_cast<std::uint16_t>(receipt.verdicts.size()));
    out.bytes(as_bytes(receipt.verdicts));
}

Receipt take_outcome(LittleEndianReader& in) {
    return {.writer = in.i64(), .sequence = in.i64(), .verdicts = std::string{as_text(in.bytes(in.u16()))}};
}

}  // namespace

std::string encode_receipt(const Receipt& receipt) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.u8(kTablesVersion);
    put_outcome(out, receipt);
    out.u64(receipt.table);
    out.i64(receipt.offset);
    out.i64(receipt.first_version);
    return std::string{as_text(bytes)};
}

Result<Receipt> decode_receipt(std::string_view bytes) {
    constexpr const char* kWhat = "the receipt of a table's writer";
    LittleEndianReader in{as_bytes(bytes)};
    MR_TRY_VOID(take_version(in, kWhat));
    Receipt receipt = take_outcome(in);
    receipt.table = in.u64();
    receipt.offset = in.i64();
    receipt.first_version = in.i64();
    if (in.failed() || in.remaining() > 0) return malformed(kWhat);
    return receipt;
}

void encode_change(const Change& change, ByteBuffer& bytes) {
    const std::size_t begin = bytes.size();
    LittleEndianWriter out{bytes};
    out.u32(0);
    out.u8(change.receipt ? kChangeWithReceiptVersion : kTablesVersion);
    out.u8(static_cast<std::uint8_t>(change.kind));
    out.u8(change.has_deltas ? 1 : 0);
    out.u64(change.table);
    if (change.receipt) put_outcome(out, *change.receipt);
    for (const Change::Item& item : change.items) {
        out.i64(item.replaced.version);
        out.u32(item.replaced.value_bytes);
        out.u16(static_cast<std::uint16_t>(item.key.size()));
        out.bytes(as_bytes(item.key));
        out.u32(static_cast<std::uint32_t>(item.value.size()));
        out.bytes(as_bytes(item.value));
    }
    out.patch_u32(begin, static_cast<std::uint32_t>(bytes.size() - begin));
}

Result<std::size_t> decode_change(ByteView bytes, Change& change) {
    constexpr const char* kWhat = "a change of a table";
    if (bytes.size() < kChangeHeadBytes) return std::size_t{0};
    const std::size_t size = LittleEndianReader{bytes}.u32();
    if (size < kChangeHeadBytes || size > kChangeBytesMax) return malformed(kWhat);
    if (bytes.size() < size) return std::size_t{0};
    LittleEndianReader in{bytes.first(size).subspan(4)};
    MR_TRY(const std::uint8_t version, take_version(in, kWhat, kChangeWithReceiptVersion));
    const std::uint8_t kind = in.u8();
    const std::uint8_t has_deltas = in.u8();
    change.table = in.u64();
    if (kind < 1 || kind > 3 || has_deltas > 1 || change.table == 0) return malformed(kWhat);
    change.kind = static_cast<Change::Kind>(kind);
    change.has_deltas = has_deltas == 1;
    change.receipt.reset();
    if (version == kChangeWithReceiptVersion) change.receipt = take_outcome(in);
    if (in.failed()) return malformed(kWhat);
    change.items.clear();
    while (in.remaining() > 0) {
        Change::Item& item = change.items.emplace_back();
        item.replaced = {in.i64(), in.u32()};
        item.key = as_text(in.bytes(in.u16()));
        item.value = as_text(in.bytes(in.u32()));
        if (in.failed() || item.key.empty() || item.key.size() > kKeyBytesMax || item.value.size() > kValueBytesMax) {
            return malformed(kWhat);
        }
    }
    return size;
}

void Progress::advance(ByteView bytes) {
    offset += static_cast<std::int64_t>(bytes.size());
    crc = crc32c(bytes, crc);
}

std::string encode_progress(const Progress& progress) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.u8(kTablesVersion);
    out.i64(progress.offset);
    out.u32(progress.crc);
    return std::string{as_text(bytes)};
}

Result<Progress> decode_progress(std::string_view bytes) {
    LittleEndianReader in{as_bytes(bytes)};
    MR_TRY(const Progress progress, take_progress(in, "the progress row"));
    if (in.remaining() > 0) return malformed("the progress row");
    return progress;
}

std::string encode_purged(const Purged& purged) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.u8(kTablesVersion);
    out.i64(purged.offset);
    out.i64(purged.wall_ms);
    return std::string{as_text(bytes)};
}

Result<Purged> decode_purged(std::string_view bytes) {
    LittleEndianReader in{as_bytes(bytes)};
    const std::uint8_t version = in.u8();
    const Purged purged{in.i64(), in.i64()};
    if (in.failed() || in.remaining() > 0 || version != kTablesVersion || purged.offset < 0 || purged.wall_ms < 0)
        return malformed("the purge row");
    return purged;
}

std::string encode_totals(TableId table, const Totals& totals) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.u64(table);
    out.i64(totals.length);
    out.i64(totals.keys);
    out.i64(totals.bytes);
    return std::string{as_text(bytes)};
}

Result<std::pair<TableId, Totals>> decode_totals(std::string_view bytes) {
    LittleEndianReader in{as_bytes(bytes)};
    const TableId table = in.u64();
    const Totals totals{in.i64(), in.i64(), in.i64()};
    if (in.failed() || in.remaining() > 0 || totals.keys < 0 || totals.keys > totals.length) {
        return malformed("the totals row of a table");
    }
    return std::pair{table, totals};
}

void encode_row(std::int64_t version, std::string_view value, ByteBuffer& bytes) {
    LittleEndianWriter out{bytes};
    out.i64(version);
    out.u32(static_cast<std::uint32_t>(value.size()));
    if (value.size() <= kInlineValueBytesMax) out.bytes(as_bytes(value));
}

Result<Row> decode_row(std::string_view bytes) {
    LittleEndianReader in{as_bytes(bytes)};
    const Stamp stamp{in.i64(), in.u32()};
    if (in.failed() || !stamp.exists() || stamp.value_bytes > kValueBytesMax ||
        in.remaining() != (stamp.is_large() ? 0 : stamp.value_bytes)) {
        return malformed("a row of a table");
    }
    return Row{stamp, std::string{as_text(in.rest())}};
}

std::string store_key(TableId table, Family family, std::string_view suffix) {
    std::string key;
    key.reserve(kStoreKeyPrefixBytes + suffix.size());
    append_big_endian(key, table);
    key.push_back(static_cast<char>(family));
    key.append(suffix);
    return key;
}

std::string store_key(TableId table, Family family, std::uint64_t number) {
    std::string key = store_key(table, family);
    append_big_endian(key, number);
    return key;
}

ByteBuffer encode_manifest(const Manifest& manifest) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.bytes(as_bytes(encode_progress(manifest.progress)));
    out.u32(static_cast<std::uint32_t>(manifest.files.size()));
    for (const Manifest::File& file : manifest.files) {
        out.u64(file.number);
        out.u64(file.size);
        out.u32(file.crc);
        out.u16(static_cast<std::uint16_t>(file.name.size()));
        out.bytes(as_bytes(file.name));
    }
    return bytes;
}

Result<Manifest> decode_manifest(ByteView bytes) {
    constexpr const char* kWhat = "the manifest of a table checkpoint";
    LittleEndianReader in{bytes};
    Manifest manifest;
    MR_TRY(manifest.progress, take_progress(in, kWhat));
    for (std::uint32_t left = in.u32(); left > 0 && !in.failed(); --left) {
        manifest.files.push_back({in.u64(), in.u64(), in.u32(), std::string{as_text(in.bytes(in.u16()))}});
    }
    if (in.failed() || in.remaining() > 0) return malformed(kWhat);
    return manifest;
}

}  // namespace millrace::tables
