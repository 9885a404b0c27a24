// SPDX-License-Identifier: Apache-2.0
//
// The binary formats of tables: changes in the changelog, rows in the local store, and manifests of checkpoints
// (docs/formats/tables.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"

namespace millrace::tables {

inline constexpr std::size_t kKeyBytesMax = 8192;
inline constexpr std::int32_t kFixedKeyBytesMax = 256;
inline constexpr std::size_t kValueBytesMax = 1024 * 1024 - kKeyBytesMax;
inline constexpr std::size_t kRequestKeysMax = 16'384;
// A larger value has a row of its own, so that checking a version never loads it.
inline constexpr std::size_t kInlineValueBytesMax = 4096;

// The key of the table's segment. It is never 0, and a table that is created again gets a new one.
using TableId = std::uint64_t;

// Describes the value of a key.
struct Stamp {
    std::int64_t version = -1;  // -1 if the key is absent
    std::uint32_t value_bytes = 0;

    bool exists() const { return version >= 0; }
    bool is_large() const { return value_bytes > kInlineValueBytesMax; }
};

// The outcome of a writer's ChangeTable. A change stores only the writer, the sequence and the verdicts.
struct Receipt {
    TableId table = 0;
    std::int64_t writer = 0;
    std::int64_t sequence = 0;
    std::int64_t offset = 0;  // of its change in the changelog
    std::int64_t first_version = 0;
    std::string verdicts{};
};
std::string encode_receipt(const Receipt& receipt);
Result<Receipt> decode_receipt(std::string_view bytes);

// One atomic change of one table. It borrows its keys and values.
struct Change {
    enum class Kind : std::uint8_t { kPut = 1, kRemove = 2, kDrop = 3 };
    struct Item {
        std::string_view key;
        std::string_view value;
        Stamp replaced;  // lets replay write rows without reading any
    };

    Kind kind = Kind::kPut;
    bool has_deltas = false;  // set for a hash table, which also indexes its keys by version
    TableId table = 0;
    std::vector<Item> items;
    std::optional<Receipt> receipt{};
};
void encode_change(const Change& change, ByteBuffer& bytes);
// Decodes the first change and returns its size, or 0 if `bytes` ends within it. Errors: kCorrupt, kUnsupported.
Result<std::size_t> decode_change(ByteView bytes, Change& change);

// Identifies a prefix of the changelog by its length and its checksum.
struct Progress {
    std::int64_t offset = 0;
    std::uint32_t crc = 0;

    void advance(ByteView bytes);
    bool operator==(const Progress&) const = default;
};
std::string encode_progress(const Progress& progress);
Result<Progress> decode_progress(std::string_view bytes);

// Records that no file held a replaced value or a removed key of the changes before `offset`.
struct Purged {
    std::int64_t offset = 0;
    std::int64_t wall_ms = 0;  // when that purge began
};
std::string encode_purged(const Purged& purged);
Result<Purged> decode_purged(std::string_view bytes);

struct Totals {
    std::int64_t length = 0;  // also the next version to assign
    std::int64_t keys = 0;
    std::int64_t bytes = 0;  // the total size of keys and values
};
std::string encode_totals(TableId table, const Totals& totals);
Result<std::pair<TableId, Totals>> decode_totals(std::string_view bytes);

struct Row {
    Stamp stamp;
    std::string value;  // empty for a large value, which has its own row
};
void encode_row(std::int64_t version, std::string_view value, ByteBuffer& bytes);
Result<Row> decode_row(std::string_view bytes);

// A key of the local store consists of a table, a family and a suffix. The store's own rows belong to table 0.
enum class Family : char {
    kFirst = 0,
    kPurged = 'E',
    kRow = 'K',
    kLargeValue = 'L',
    kProgress = 'P',
    kTotals = 'T',
    kVersion = 'V',
    kReceipt = 'W',
    kPartial = 'X',  // exists if the store was built without the rows of lost tables
};
inline constexpr std::size_t kStoreKeyPrefixBytes = 9;
std::string store_key(TableId table, Family family, std::string_view suffix = {});
std::string store_key(TableId table, Family family, std::uint64_t number);

struct Manifest {
    struct File {
        std::uint64_t number = 0;  // names the segment that holds the file
        std::uint64_t size = 0;
        std::uint32_t crc = 0;
        std::string name;
    };
    Progress progress;  // the files include at least this much of the changelog
    std::vector<File> files;
};
ByteBuffer encode_manifest(const Manifest& manifest);
Result<Manifest> decode_manifest(ByteView bytes);

}  // namespace millrace::tables
