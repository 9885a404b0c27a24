// SPDX-License-Identifier: Apache-2.0
//
// Validates all table requests, and handles those that change a table.
#include "segmentstore/tables/call.h"

#include <algorithm>
#include <numeric>
#include <span>

#include "common/base/transient.h"
#include "common/model/store_attributes.h"
#include "common/runtime/mutant.h"
#include "common/wire/table_guard.h"

namespace millrace::tables {

using container::Status;
using wire::TableVerdict;

static bool is_well_formed(const wire::ChangeTable& message) {
    const std::vector<std::int32_t>& sizes = message.update_sizes;
    const auto has_value = [](const wire::TableEntry& entry) { return !entry.value.empty(); };
    return sizes.size() <= wire::ChangeTable::kUpdatesMax &&
           std::ranges::all_of(sizes, [](std::int32_t size) { return size > 0; }) &&
           std::accumulate(sizes.begin(), sizes.end(), std::int64_t{0}) == std::ssize(message.entries) &&
           !(message.removes && std::ranges::any_of(message.entries, has_value));
}

static bool has_guard(const container::Segment& table) {
    const auto found = table.attributes.find({table_guard_attribute().bytes});
    return found != table.attributes.end() && wire::is_guarded(found->second.value);
}

std::optional<Answer> Call::from_memory() {
    if (container_.stopped()) return Answer{};
    if (const auto* message = std::get_if<wire::CreateTableSegment>(&request_)) return create(*message);
    if (!segment_ || segment_->admitted.deleted) return Answer{Status::kNoSuchSegment, fact()};
    if (!is_table()) return illegal("the segment is not a table");
    if (const auto* message = std::get_if<wire::DeleteTableSegment>(&request_)) return remove(*message);
    if (std::string why = check_keys(); !why.empty()) return illegal(std::move(why));
    if (state_ == nullptr) return std::nullopt;
    if (state_->is_lost(id())) return failed({ErrorCode::kCorrupt, state_->loss()});
    if (const auto* message = std::get_if<wire::UpdateTableEntries>(&request_))
        return change(Change::Kind::kPut, message->table_segment_offset);
    if (const auto* message = std::get_if<wire::RemoveTableKeys>(&request_))
        return change(Change::Kind::kRemove, message->table_segment_offset);
    if (const auto* message = std::get_if<wire::ChangeTable>(&request_)) return change_once(*message);
    return read_from_memory();
}

std::string Call::check_keys() const {
    using std::to_string;
    std::string why;
    std::size_t count = 0;
    for_each_key(request_, [&](const wire::TableKey& key, std::string_view value) {
        const std::size_t size = key.key.size();
        if (!why.empty()) return;
        if (++count > kRequestKeysMax) {
            why = "a request can have at most " + to_string(kRequestKeysMax) + " keys";
        } else if (is_hashed() ? size == 0 || size > kKeyBytesMax : size != key_bytes()) {
            why = "a key has " + to_string(size) + " bytes; the keys of this table have " +
                  (is_hashed() ? "1 to " + to_string(kKeyBytesMax) : to_string(key_bytes()));
        } else if (value.size() > kValueBytesMax) {
            why = "a value has " + to_string(value.size()) + " bytes; the limit is " + to_string(kValueBytesMax);
        } else if (key.version < wire::kTableKeyNotExists && key.version != wire::kNoTableKeyVersion &&
                   changes_keys(request_)) {
            why = to_string(key.version) + " is not a key version";
        }
    });
    return why;
}

void Call::add_cold_keys(State::Keys& keys) const {
    if (!is_table() || !check_keys().empty()) return;
    for_each_key(request_, [&](const wire::TableKey& key, std::string_view) {
        if (state_->hot().find(id(), as_text(key.key)) == nullptr) keys.emplace_back(id(), as_text(key.key));
    });
}

Answer Call::create(const wire::CreateTableSegment& message) {
    if (message.key_length < 0 || message.key_length > kFixedKeyBytesMax) {
        return illegal("the key length is " + std::to_string(message.key_length) + "; it can be 1 to " +
                       std::to_string(kFixedKeyBytesMax) + ", or 0 for keys of any length");
    }
    const container::Outcome outcome =
        container_.create(message.segment, container::ScalePolicy::of_table(message.key_length));
    if (outcome.status != Status::kOk) return {outcome.status, outcome.depends_on};
    return answer(wire::SegmentCreated{}, outcome.depends_on);
}

std::optional<Answer> Call::remove(const wire::DeleteTableSegment& message) {
    if (message.must_be_empty) {
        if (!is_hashed()) return unsupported("deleteTableSegment");
        if (state_ == nullptr) return std::nullopt;
        if (state_->is_lost(id())) return failed({ErrorCode::kCorrupt, state_->loss()});
        if (state_->table(id()).keys > 0) return answer(wire::TableSegmentNotEmpty{});
    }
    const container::Outcome outcome = container_.remove(message.segment);
    if (outcome.status != Status::kOk) return Answer{outcome.status, outcome.depends_on};
    // If the state is not open yet, it will notice the missing segment when it opens.
    if (state_ != nullptr) state_->drop(id());
    return answer(wire::SegmentDeleted{}, outcome.depends_on);
}

std::optional<Answer> Call::change(Change::Kind kind, std::int64_t expected_length) {
    if (segment_->admitted.sealed) return Answer{Status::kSealed, fact()};
    if (expected_length >= 0 && expected_length != state_->table(id()).length) {
        metrics_.conflicts.add();
        wire::SegmentIsTruncated mismatch;
        mismatch.start_offset = state_->table(id()).length;
        mismatch.offset = expected_length;
        return answer(std::move(mismatch));
    }
    if (!may_change()) return std::nullopt;
    TableVerdict verdict = TableVerdict::kApplied;
    bool writes = false;
    for_each_key(request_, [&](const wire::TableKey& key, std::string_view) {
        if (verdict == TableVerdict::kApplied) verdict = check_version(key);
        writes = writes || needs_write(kind, key);
    });
    if (verdict == TableVerdict::kBadVersion) return answer(wire::TableKeyBadVersion{});
    if (verdict == TableVerdict::kNoSuchKey) return answer(wire::TableKeyDoesNotExist{});
    if (writes && expected_length != wire::kWorkersTableOffset && has_guard(*segment_))
        return illegal(std::string{wire::kGuardedTableMessage});
    if (const auto refused = container_.refusal(); refused && writes) return Answer{*refused};

    const std::int64_t first_version = state_->table(id()).length;
    Change change{kind, is_hashed(), id(), {}};
    for_each_key(request_, [&](const wire::TableKey& key, std::string_view value) {
        if (needs_write(kind, key)) state_->add_item(change, as_text(key.key), value);
    });
    const container::Dependency depends_on = writes ? container::Dependency{state_->record(change)} : fact();
    if (kind == Change::Kind::kRemove) return answer(wire::TableKeysRemoved{}, depends_on);
    wire::TableEntriesUpdated updated;
    updated.versions.resize(change.items.size());
    std::iota(updated.versions.begin(), updated.versions.end(), first_version);
    return answer(std::move(updated), depends_on);
}

std::optional<Answer> Call::change_once(const wire::ChangeTable& message) {
    if (!is_well_formed(message))
        return illegal("a request has up to 256 updates whose sizes add up to its entries, and a removal has no value");
    const Receipts& receipts = state_->receipts();
    const Receipt* last = MR_MUTANT("tables.ignore_receipts") ? nullptr : receipts.find(id(), message.writer);
    if (last != nullptr && last->sequence == message.sequence) return answer_with(last, fact());
    if (last != nullptr ? last->sequence > message.sequence : !receipts.is_complete_from(message.ticket))
        return answer_with(nullptr, fact());
    if (segment_->admitted.sealed) return Answer{Status::kSealed, fact()};
    if (has_guard(*segment_)) return illegal(std::string{wire::kGuardedTableMessage});
    if (!may_change()) return std::nullopt;
    // A request that changes no key needs its receipt too, or a late copy could find its conditions true.
    if (const auto refused = container_.refusal()) return Answer{*refused};

    Change change{message.removes ? Change::Kind::kRemove : Change::Kind::kPut, is_hashed(), id(), {}};
    std::string verdicts;
    std::span rest{message.entries};
    for (const std::int32_t size : message.update_sizes) {
        const auto update = rest.first(static_cast<std::size_t>(size));
        rest = rest.subspan(update.size());
        TableVerdict verdict = TableVerdict::kApplied;
        for (const wire::TableEntry& entry : update) {
            if (verdict == TableVerdict::kApplied) verdict = check_version(entry.key);
        }
        verdicts.push_back(static_cast<char>(verdict));
        for (const wire::TableEntry& entry : update) {
            if (verdict == TableVerdict::kApplied && needs_write(change.kind, entry.key))
                state_->add_item(change, as_text(entry.key.key), as_text(entry.value));
        }
    }
    verdicts.resize(verdicts.find_last_not_of('\0') + 1);
    change.receipt = Receipt{.writer = message.writer, .sequence = message.sequence, .verdicts = std::move(verdicts)};
    const container::Lsn lsn = state_->record(change);
    return answer_with(receipts.find(id(), message.writer), lsn);
}

bool Call::may_change() const {
    bool may = !state_->is_behind();
    for_each_key(request_, [&](const wire::TableKey& key, std::string_view) {
        may = may && state_->hot().find(id(), as_text(key.key)) != nullptr;
    });
    return may;
}

TableVerdict Call::check_version(const wire::TableKey& key) const {
    if (key.version == wire::kNoTableKeyVersion) return TableVerdict::kApplied;
    const Stamp stamp = state_->hot().find(id(), as_text(key.key))->stamp;
    if (key.version == stamp.version) return TableVerdict::kApplied;
    metrics_.conflicts.add();
    return stamp.exists() ? TableVerdict::kBadVersion : TableVerdict::kNoSuchKey;
}

// Java's exists() removes an absent key, which needs no write. The length of a hash table must advance, though.
bool Call::needs_write(Change::Kind kind, const wire::TableKey& key) const {
    return kind == Change::Kind::kPut || is_hashed() || state_->hot().find(id(), as_text(key.key))->stamp.exists();
}

// Without a receipt, the request is outdated.
Answer Call::answer_with(const Receipt* receipt, const container::Dependency& depends_on) const {
    wire::TableChanged reply;
    reply.ticket = ticket_of(container_);
    reply.is_outdated = receipt == nullptr;
    if (receipt != nullptr) {
        reply.first_version = receipt->first_version;
        reply.verdicts = Bytes::copy_of(receipt->verdicts);
    }
    return answer(std::move(reply), depends_on);
}

container::Dependency Call::fact() const {
    if (!segment_) return container_.fact({});
    const container::Lsn changed = state_ != nullptr ? state_->table(id()).newest : container::Lsn{};
    return container_.fact(std::max(segment_->admitted.newest, changed));
}

Answer Call::illegal(std::string why) const {
    wire::ErrorMessage message;
    message.message = std::move(why);
    message.error_code = 0;  // an illegal argument
    return answer(std::move(message));
}

Answer Call::unsupported(const char* operation) const {
    wire::OperationUnsupported message;
    message.operation_name = operation;
    return answer(std::move(message));
}

Answer Call::failed(const Error& error) const {
    if (error.is(ErrorCode::kNoSpace)) return {Status::kFull};
    // Answer as a stopped container does, which makes clients retry.
    if (is_transient(error)) return {};
    wire::ErrorMessage message;
    message.message = "the table cannot be served: " + error.to_string();
    message.error_code = -1;  // unspecified
    return answer(std::move(message));
}

}  // namespace millrace::tables
