// SPDX-License-Identifier: Apache-2.0
//
// Handles reads of keys, ranges and deltas.
#include <algorithm>

#include "segmentstore/tables/call.h"

namespace millrace::tables {

namespace {

constexpr std::size_t kPageBytes = 2 * 1024 * 1024;
constexpr std::int32_t kPageRowsMax = 1000;
constexpr std::size_t kEntryWireBytes = 24;
// The largest frame, minus room for the reply's other fields.
constexpr std::size_t kReplyBytesMax = 0xFFFFFF - kMaxSegmentNameBytes - 64;

keyvalue::PageLimit page_of(std::int32_t suggested) {
    return {static_cast<std::size_t>(std::clamp(suggested, 1, kPageRowsMax)), kPageBytes};
}

Error missing_row() { return {ErrorCode::kCorrupt, "the local store lacks a row that another row refers to"}; }

wire::TableRead table_read(std::vector<wire::TableEntry> entries) {
    wire::TableRead reply;
    reply.entries = std::move(entries);
    return reply;
}

}  // namespace

void Call::Entries::add(std::string_view key, const Row& row) {
    if (row.stamp.is_large()) large.push_back(all.size());
    all.push_back({{Bytes::copy_of(key), row.stamp.version}, Bytes::copy_of(row.value)});
    reply_bytes += kEntryWireBytes + key.size() + row.stamp.value_bytes;
}

std::optional<Answer> Call::read_from_memory() {
    if (const auto* message = std::get_if<wire::ReadTable>(&request_)) return get(*message);
    if (const auto* message = std::get_if<wire::ReadTableKeys>(&request_)) return check_range(message->args);
    if (const auto* message = std::get_if<wire::ReadTableEntries>(&request_)) return check_range(message->args);
    if (const auto* message = std::get_if<wire::ReadTableEntriesDelta>(&request_)) return check_delta(*message);
    wire::TableSegmentInfo info;
    info.length = state_->table(id()).length;
    info.entry_count = state_->table(id()).keys;
    info.key_length = static_cast<std::int32_t>(key_bytes());
    return answer(std::move(info));
}

Task<Result<Answer>> Call::from_store() {
    if (const auto* keys = std::get_if<wire::ReadTableKeys>(&request_))
        co_return co_await iterate(keys->args, keys->suggested_key_count, false);
    if (const auto* range = std::get_if<wire::ReadTableEntries>(&request_))
        co_return co_await iterate(range->args, range->suggested_entry_count, true);
    if (const auto* changes = std::get_if<wire::ReadTableEntriesDelta>(&request_)) co_return co_await delta(*changes);
    Entries entries = hot_entries(std::get<wire::ReadTable>(request_));
    MR_CO_TRY_VOID(co_await load_large_values(entries));
    co_return answer(table_read(std::move(entries.all)));
}

// Ends early at a cold key, or when the reply is too large.
Call::Entries Call::hot_entries(const wire::ReadTable& message) const {
    Entries entries;
    for (const wire::TableKey& key : message.keys) {
        const Row* row = state_->hot().find(id(), as_text(key.key));
        if (row == nullptr || entries.reply_bytes > kReplyBytesMax) break;
        entries.add(as_text(key.key), *row);
    }
    return entries;
}

std::optional<Answer> Call::get(const wire::ReadTable& message) const {
    Entries entries = hot_entries(message);
    if (entries.reply_bytes > kReplyBytesMax)
        return illegal("the values exceed the 16 MiB of one reply. Ask for fewer keys at a time");
    if (entries.all.size() < message.keys.size() || !entries.large.empty()) return std::nullopt;
    return answer(table_read(std::move(entries.all)));
}

Task<Result<void>> Call::load_large_values(Entries& entries) const {
    static_assert(kReplyBytesMax / kInlineValueBytesMax <= keyvalue::kMultiGetKeysMax);
    if (entries.large.empty()) co_return ok();
    std::vector<std::string> keys;
    keys.reserve(entries.large.size());
    for (const std::size_t i : entries.large)
        keys.push_back(store_key(id(), Family::kLargeValue, as_text(entries.all[i].key.key)));
    MR_CO_TRY(const auto values, co_await state_->store().multi_get(std::move(keys)));
    for (std::size_t i = 0; i < values.size(); ++i) {
        const std::optional<std::string>& value = values[i];
        if (!value) co_return missing_row();
        entries.all[entries.large[i]].value = Bytes::copy_of(*value);
    }
    co_return ok();
}

std::optional<Answer> Call::check_range(const wire::TableIteratorArgs& args) const {
    for (const Bytes* bound : {&args.from_key, &args.to_key}) {
        if (bound->empty() || bound->size() == key_bytes()) continue;
        if (is_hashed()) return illegal("a table without a fixed key length has no key ranges");
        return illegal("an end of the range has " + std::to_string(bound->size()) +
                       " bytes; the keys of this table have " + std::to_string(key_bytes()));
    }
    const std::string_view token = as_text(args.continuation_token);
    if (is_hashed() && !token.empty() && (token.front() != kTokenVersion || token.size() > 1 + kKeyBytesMax)) {
        return illegal("the continuation token does not come from this server");
    }
    return std::nullopt;
}

Task<Result<Answer>> Call::iterate(const wire::TableIteratorArgs& args, std::int32_t count, bool with_values) const {
    const auto after = [this](std::string_view key) { return store_key(id(), Family::kRow, key) + '\0'; };
    const std::string_view token = as_text(args.continuation_token);
    std::string begin =
        is_hashed() && !token.empty() ? after(token.substr(1)) : store_key(id(), Family::kRow, as_text(args.from_key));
    std::string end =
        args.to_key.empty() ? keyvalue::end_of_prefix(store_key(id(), Family::kRow)) : after(as_text(args.to_key));
    MR_CO_TRY(const keyvalue::Page page,
              co_await state_->store().scan(std::move(begin), std::move(end), page_of(count)));
    Entries entries;
    for (const keyvalue::Row& stored : page.rows) {
        if (with_values && entries.reply_bytes >= kPageBytes) break;
        MR_CO_TRY(const Row row, decode_row(stored.value));
        entries.add(std::string_view{stored.key}.substr(kStoreKeyPrefixBytes), row);
    }
    Bytes next;
    if (is_hashed() && !entries.all.empty())
        next = Bytes::copy_of(kTokenVersion + std::string{as_text(entries.all.back().key.key)});
    if (with_values) {
        MR_CO_TRY_VOID(co_await load_large_values(entries));
        co_return answer(wire::TableEntriesRead{{}, {}, std::move(entries.all), std::move(next)});
    }
    wire::TableKeysRead reply;
    for (wire::TableEntry& entry : entries.all) reply.keys.push_back(std::move(entry.key));
    reply.continuation_token = std::move(next);
    co_return answer(std::move(reply));
}

std::optional<Answer> Call::check_delta(const wire::ReadTableEntriesDelta& message) const {
    if (!is_hashed()) return unsupported("readTableEntriesDelta");
    const std::int64_t length = state_->table(id()).length;
    if (message.from_position > length) {
        return illegal("position " + std::to_string(message.from_position) + " lies beyond the table's length of " +
                       std::to_string(length));
    }
    if (message.from_position < length) return std::nullopt;
    wire::TableEntriesDeltaRead nothing;
    nothing.reached_end = true;
    return answer(std::move(nothing));
}

Task<Result<Answer>> Call::delta(const wire::ReadTableEntriesDelta& message) const {
    const auto from = static_cast<std::uint64_t>(std::max<std::int64_t>(message.from_position, 0));
    const std::string end = keyvalue::end_of_prefix(store_key(id(), Family::kVersion));
    MR_CO_TRY(const keyvalue::Page page, co_await state_->store().scan(store_key(id(), Family::kVersion, from), end,
                                                                       page_of(message.suggested_entry_count)));
    State::Keys cold;
    for (const keyvalue::Row& version : page.rows) {
        if (state_->hot().find(id(), version.value) == nullptr) cold.emplace_back(id(), version.value);
    }
    MR_CO_TRY_VOID(co_await state_->fetch(std::move(cold)));
    Entries entries;
    for (const keyvalue::Row& version : page.rows) {
        if (entries.reply_bytes >= kPageBytes) break;
        const Row& row = *state_->hot().find(id(), version.value);
        if (!row.stamp.exists()) co_return missing_row();
        entries.add(version.value, row);
    }
    MR_CO_TRY_VOID(co_await load_large_values(entries));
    wire::TableEntriesDeltaRead reply;
    reply.reached_end = !page.next && entries.all.size() == page.rows.size();
    reply.last_position = reply.reached_end ? state_->table(id()).length : entries.all.back().key.version + 1;
    reply.entries = std::move(entries.all);
    co_return answer(std::move(reply));
}

}  // namespace millrace::tables
