// SPDX-License-Identifier: Apache-2.0
#include "client/table/layout.h"

#include <algorithm>

#include "client/keyed/slot_format.h"
#include "client/keyed/state_rows.h"
#include "common/model/routing_hash.h"

namespace millrace::client::table {

namespace {

enum class Part : std::uint8_t { kPrimary, kSecondary };

Result<std::string> padded(const Layout& layout, Part part, std::string key, char fill = '\0') {
    const bool primary = part == Part::kPrimary;
    const auto length =
        static_cast<std::size_t>(primary ? layout.config.primary_key_bytes : layout.config.secondary_key_bytes);
    if (key.size() <= length) {
        key.resize(length, fill);
        return key;
    }
    const std::string table = "table " + layout.name.to_string();
    if (length == 0) return Error{ErrorCode::kInvalidArgument, table + " has no secondary keys"};
    return Error{ErrorCode::kInvalidArgument, std::string{primary ? "the key" : "the secondary key"} + " has " +
                                                  std::to_string(key.size()) + " bytes; " + table + " allows at most " +
                                                  std::to_string(length)};
}

std::string hashed_name(const Layout& layout, std::string_view key) {
    return layout.shows_states() ? keyed::hashed_row_name(key, layout.config.primary_key_bytes) : "";
}

Result<void> add_entry(const Layout& layout, Batch& batch, const TableKey& key, std::optional<std::string_view> to_put,
                       TableVersion expected) {
    const std::string hashed = hashed_name(layout, key.primary);
    const std::string encoded = hashed.empty() || !to_put ? "" : keyed::encode_hashed_row(key.primary, *to_put);
    const std::string_view value = hashed.empty() ? to_put.value_or("") : std::string_view{encoded};
    MR_TRY(const std::string primary, padded(layout, Part::kPrimary, hashed.empty() ? key.primary : hashed));
    MR_TRY(const std::string secondary, padded(layout, Part::kSecondary, key.secondary));
    if (value.size() > kMaxTableValueBytes) {
        return Error{ErrorCode::kTooLarge, "the value has " + std::to_string(value.size()) +
                                               " bytes; a table allows at most " + std::to_string(kMaxTableValueBytes)};
    }
    batch.bytes += layout.key_bytes() + value.size();
    if (batch.entries.size() == kMaxTableBatchKeys || batch.bytes > kMaxTableBatchBytes) {
        return Error{ErrorCode::kTooLarge, "a batch has at most 256 keys and 8 MiB"};
    }
    if (batch.entries.empty()) {
        batch.partition = layout.partitions[layout.partition_of(primary)].id;
    } else if (!as_text(batch.entries.front().key.key).starts_with(primary)) {
        return Error{ErrorCode::kInvalidArgument, "all keys of a batch must have the same primary key"};
    }
    if (expected != TableVersion::any() && expected != TableVersion::absent() &&
        (expected.number < 0 || expected.partition != batch.partition.value)) {
        return Error{ErrorCode::kVersionMismatch, "version " + expected.to_string() +
                                                      " belongs to another key, or to another table than " +
                                                      layout.name.to_string()};
    }
    ByteBuffer buffer;
    buffer.reserve(layout.key_bytes() + value.size());
    for (const ByteView piece : {as_bytes(primary), as_bytes(secondary), as_bytes(value)}) buffer.append(piece);
    const Bytes both{std::move(buffer)};
    Bytes whole_key = both.slice(0, layout.key_bytes());
    if (std::ranges::any_of(batch.entries, [&](const wire::TableEntry& other) { return other.key.key == whole_key; })) {
        return Error{ErrorCode::kInvalidArgument, "a batch must not name a key twice"};
    }
    batch.entries.push_back({{std::move(whole_key), expected.number}, both.slice(layout.key_bytes())});
    return ok();
}

Result<Batch> unless_empty(Batch batch) {
    if (batch.entries.empty()) return Error{ErrorCode::kInvalidArgument, "a batch needs at least one key"};
    return batch;
}

Result<std::vector<Span>> row_spans(const Layout& layout, const TableScan& scan) {
    const Part part = scan.primary ? Part::kSecondary : Part::kPrimary;
    MR_TRY(const std::string primary, padded(layout, Part::kPrimary, scan.primary.value_or("")));
    MR_TRY(const std::string first_with_prefix, padded(layout, part, scan.prefix));
    MR_TRY(const std::string last_with_prefix, padded(layout, part, scan.prefix, '\xff'));
    MR_TRY(std::string from, padded(layout, part, scan.from.value_or("")));
    MR_TRY(std::string to, padded(layout, part, scan.to.value_or(last_with_prefix)));
    from = std::max(from, first_with_prefix);
    to = std::min(to, last_with_prefix);

    std::vector<Span> result;
    if (from > to) return result;
    if (scan.primary) {
        result.push_back({layout.partitions[layout.partition_of(primary)].id, primary + from, primary + to});
        return result;
    }
    from.resize(layout.key_bytes(), '\0');
    to.resize(layout.key_bytes(), '\xff');
    for (const Partition& partition : layout.partitions) result.push_back({partition.id, from, to});
    return result;
}

// The keys next to those with the reserved prefix.
std::string beside_reserved(const Layout& layout, int side) {
    std::string key{keyed::kReservedPrefix};
    key.back() = static_cast<char>(key.back() + side);
    key.resize(layout.key_bytes(), side < 0 ? '\xff' : '\0');
    return key;
}

}  // namespace

std::size_t Layout::partition_of(std::string_view padded_primary) const {
    const double position = table_key_position(as_bytes(padded_primary));
    return static_cast<std::size_t>(std::ranges::lower_bound(partitions, position, {}, &Partition::high) -
                                    partitions.begin());
}

Result<Batch> Layout::batch(const TableKey& key, std::optional<std::string_view> value, TableVersion expected) const {
    Batch result;
    MR_TRY_VOID(add_entry(*this, result, key, value, expected));
    return result;
}

Result<Batch> Layout::batch(const std::vector<TablePut>& puts) const {
    Batch result;
    for (const TablePut& put : puts) MR_TRY_VOID(add_entry(*this, result, put.key, put.value, put.expected));
    return unless_empty(std::move(result));
}

Result<Batch> Layout::batch(const std::vector<TableRemoval>& removals) const {
    Batch result;
    for (const TableRemoval& one : removals) MR_TRY_VOID(add_entry(*this, result, one.key, {}, one.expected));
    return unless_empty(std::move(result));
}

Result<std::vector<Span>> Layout::spans(const TableScan& scan) const {
    if (!shows_states()) return row_spans(*this, scan);
    TableScan rows = scan;
    if (scan.primary) {
        if (std::string hashed = hashed_name(*this, *scan.primary); !hashed.empty()) rows.primary = std::move(hashed);
        return row_spans(*this, rows);
    }
    const auto longest = static_cast<std::size_t>(config.primary_key_bytes);
    rows.prefix = scan.prefix.substr(0, longest);
    if (scan.from) rows.from = scan.from->substr(0, longest);
    if (scan.to) rows.to = scan.to->substr(0, longest);
    MR_TRY(const std::vector<Span> plain, row_spans(*this, rows));
    // Any hashed row may have a key that the scan selects.
    MR_TRY(std::vector<Span> result, row_spans(*this, {.prefix = std::string{keyed::kHashedRowPrefix}}));
    for (const auto& [partition, from, to] : plain) {
        result.push_back({partition, from, std::min(to, beside_reserved(*this, -1))});
        result.push_back({partition, std::max(from, beside_reserved(*this, 1)), to});
    }
    std::erase_if(result, [](const Span& span) { return span.from > span.to; });
    return result;
}

TableEntry Layout::entry(SegmentId partition, const wire::TableEntry& stored) const {
    const std::string_view key = as_text(stored.key.key);
    const auto border = static_cast<std::size_t>(config.primary_key_bytes);
    return {{std::string{key.substr(0, border)}, std::string{key.substr(border)}},
            std::string{as_text(stored.value)},
            {partition.value, stored.key.version}};
}

Result<std::optional<TableEntry>> Layout::shown(TableEntry row, const TableScan& scan) const {
    if (!shows_states()) return std::optional{std::move(row)};
    std::string& key = row.key.primary;
    if (key.starts_with(keyed::kHashedRowPrefix)) {
        MR_TRY(key, keyed::key_of_hashed_row(row.value));
        MR_TRY(row.value, keyed::decode_hashed_row(key, row.value));
    } else {
        key = row.key.trimmed().primary;
    }
    if (scan.keys_only) row.value.clear();
    const bool is_selected =
        key.starts_with(scan.prefix) && (!scan.from || key >= *scan.from) && (!scan.to || key <= *scan.to);
    return is_selected || scan.primary ? std::optional{std::move(row)} : std::nullopt;
}

}  // namespace millrace::client::table
