// SPDX-License-Identifier: Apache-2.0
#include "client/table/table_core.h"

#include <algorithm>

#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "common/wire/table_guard.h"
#include "common/wire/table_ticket.h"

namespace millrace::client::table {

template <class Request>
static bool is_safe_to_repeat(const Request& request) {
    const auto has_version = [](const wire::TableKey& key) { return key.version >= 0; };
    if constexpr (std::is_same_v<Request, wire::UpdateTableEntries>)
        return std::ranges::any_of(request.entries, has_version, &wire::TableEntry::key);
    if constexpr (std::is_same_v<Request, wire::RemoveTableKeys>) return std::ranges::any_of(request.keys, has_version);
    return true;
}

static std::string guarded_for(const std::string& group) {
    return "only the workers of group " + group +
           " can change its states. To remove one, run `millrace group erase-key " + group + " KEY`";
}

bool SendWindow::try_take(std::size_t bytes) {
    // Small requests queue behind a waiting one, so that they cannot starve it.
    if (bytes > 0 && (room_.waiting() > 0 || taken_ + bytes > kBytesMax)) return false;
    taken_ += bytes;
    return true;
}

Task<void> SendWindow::take(std::size_t bytes) {
    while (!try_take(bytes)) co_await room_.wait();
}

void SendWindow::give_back(std::size_t bytes) {
    taken_ -= bytes;
    if (taken_ <= kBytesMax - kMaxTableBatchBytes) room_.notify_all();
}

template <class Request>
Task<Result<wire::Message>> TableCore::ask(SegmentId partition, Request request, wire::FrameType success,
                                           std::size_t update_bytes) {
    request.segment = segment_name(stream_, partition);
    // A ticket takes the token of the update that follows it.
    const bool updates = update_bytes > 0 || std::is_same_v<Request, wire::GetSegmentAttribute>;
    const Permission permission = updates ? Permission::kReadUpdate : Permission::kRead;
    const bool may_repeat = is_safe_to_repeat(request) || MR_MUTANT("tables.repeat_blindly");
    return send({partition, success, update_bytes, permission, may_repeat,
                 [request = std::move(request)](wire::RequestId id) mutable {
                     request.request_id = id;
                     return wire::Message{request};
                 }});
}

Task<Result<wire::Message>> TableCore::send(Call call) {
    MR_CO_TRY(const Gate::Pass pass, client_.gate.enter());
    Retry retry{client_.runtime.clock, options_.timeout, options_.timeout, kFailoverAllowance};
    // Every attempt that was sent counts, even after WrongHost: a store can lose its container while it logs the
    // update.
    int updates_sent = 0;
    const auto make = [&](wire::RequestId id) {
        if (call.update_bytes > 0) ++updates_sent;
        return call.make(id);
    };
    for (;;) {
        if (const std::uint64_t broken = client_.pool.broken();
            check_ && call.update_bytes > 0 && checked_at_ != broken) {
            const Result<void> checked = co_await check_();
            if (!checked) co_return updates_sent > 0 ? Error{checked.error()}.with_unknown_fate() : checked.error();
            checked_at_ = broken;
        }
        if (!window_.try_take(call.update_bytes)) co_await window_.take(call.update_bytes);
        retry.trying();
        auto reply =
            co_await client_.pool.call(stream_, call.partition, make, retry, options_.timeout, call.permission);
        window_.give_back(call.update_bytes);
        const auto* const changed = reply ? std::get_if<wire::TableChanged>(&*reply) : nullptr;
        if (changed != nullptr && changed->is_outdated && updates_sent > 1)
            co_return unknown_outcome("its reply was lost, and the store has forgotten the request");
        if (reply && wire::type_of(*reply) == call.success) co_return reply;
        if (reply) co_return refusal(*reply, updates_sent > 1);
        checked_at_.reset();
        // The store has refused this attempt, so only earlier ones may have taken effect.
        if (reply.error().is(ErrorCode::kNoSpace) && !is_worth_retry(reply.error())) --updates_sent;
        const auto pause = retry.failed(reply.error(), subject());
        if (!pause) {
            const Error& last = pause.error();
            if (updates_sent <= 0) co_return Error{last}.not_applied();
            co_return Error{last.code(), last.detail() + ". The update may have taken effect", Fate::kUnknown}.because(
                last.reason());
        }
        if (updates_sent > 0 && !call.may_repeat)
            co_return unknown_outcome(reply.error().detail() + ", and a second attempt could apply it twice");
        co_await sleep_for(client_.runtime.clock, *pause);
    }
}

Error TableCore::refusal(const wire::Message& reply, bool maybe_applied) const {
    const Fate fate = maybe_applied ? Fate::kUnknown : Fate::kNotApplied;
    const bool key_missing = std::holds_alternative<wire::TableKeyDoesNotExist>(reply);
    if (key_missing || std::holds_alternative<wire::TableKeyBadVersion>(reply)) {
        // kVersionMismatch would make a read-modify-write loop apply its change a second time.
        if (maybe_applied) return unknown_outcome("its reply was lost, and its condition no longer holds");
        return mismatch(key_missing);
    }
    if (std::holds_alternative<wire::NoSuchSegment>(reply))
        return {ErrorCode::kNotFound, subject() + " was deleted", fate};
    if (std::holds_alternative<wire::SegmentIsSealed>(reply))
        return {ErrorCode::kSealed, subject() + " is sealed", fate};
    if (std::holds_alternative<wire::OperationUnsupported>(reply)) {
        return {ErrorCode::kUnsupported, subject() + ": the segment store does not support tables", fate};
    }
    const auto* const error = std::get_if<wire::ErrorMessage>(&reply);
    if (error == nullptr) return malformed_reply();
    if (error->message == wire::kGuardedTableMessage) {
        const bool knows_group = layout_.group && !layout_.group->empty();
        return {ErrorCode::kFailedPrecondition,
                subject() + ": " + (knows_group ? guarded_for(*layout_.group) : error->message), fate};
    }
    if (error->error_code == 0) return {ErrorCode::kInvalidArgument, subject() + ": " + error->message, fate};
    return {ErrorCode::kInternal, subject() + ": " + error->message, Fate::kUnknown};
}

Error TableCore::mismatch(bool key_missing) const {
    return {ErrorCode::kVersionMismatch,
            subject() + (key_missing ? ": the key does not exist"
                                     : ": the key exists, and its version is not the expected one")};
}

Error TableCore::unknown_outcome(const std::string& why) const {
    return {ErrorCode::kUnavailable,
            subject() + ": the outcome of the update is unknown: " + why + ". Read the key to find out",
            Fate::kUnknown};
}

Error TableCore::malformed_reply() const {
    return {ErrorCode::kBadRequest, subject() + ": the segment store's reply does not match the request",
            Fate::kUnknown};
}

Task<Result<std::optional<TableEntry>>> TableCore::get(Batch key) {
    MR_CO_TRY(auto found, co_await get_all(key.partition, {key.entries.front().key}));
    co_return std::move(found.front());
}

Task<Result<std::vector<std::optional<TableEntry>>>> TableCore::get_all(SegmentId partition,
                                                                        std::vector<wire::TableKey> keys) {
    wire::ReadTable request;
    request.keys = keys;
    MR_CO_TRY(const auto reply, co_await ask(partition, std::move(request), wire::TableRead::kType));
    const auto& entries = std::get<wire::TableRead>(reply).entries;
    if (entries.size() != keys.size()) co_return malformed_reply();
    std::vector<std::optional<TableEntry>> found(keys.size());
    for (std::size_t i = 0; i < keys.size(); ++i) {
        if (entries[i].key.key != keys[i].key) co_return malformed_reply();
        if (entries[i].key.version < 0) continue;
        MR_CO_TRY(found[i], layout_.shown(layout_.entry(partition, entries[i])));
    }
    co_return found;
}

Task<Result<std::optional<std::int64_t>>> TableCore::ticket(SegmentId partition) {
    const wire::GetSegmentAttribute request{0, "", wire::table_ticket_attribute(), ""};
    MR_CO_TRY(const auto reply, co_await ask(partition, request, wire::SegmentAttribute::kType));
    const std::int64_t value = std::get<wire::SegmentAttribute>(reply).value;
    co_return value >= 0 ? std::optional{value} : std::nullopt;
}

Task<Result<wire::TableChanged>> TableCore::change(SegmentId partition, wire::ChangeTable request, std::size_t bytes) {
    MR_CO_TRY(auto reply, co_await ask(partition, std::move(request), wire::TableChanged::kType, bytes));
    co_return std::move(std::get<wire::TableChanged>(reply));
}

Task<Result<std::vector<TableVersion>>> TableCore::put(Batch batch) {
    const std::size_t count = batch.entries.size();
    wire::UpdateTableEntries request;
    request.entries = std::move(batch.entries);
    if (layout_.writes_as_worker) request.table_segment_offset = wire::kWorkersTableOffset;
    MR_CO_TRY(const auto reply,
              co_await ask(batch.partition, std::move(request), wire::TableEntriesUpdated::kType, batch.bytes));
    std::vector<TableVersion> versions;
    for (const std::int64_t number : std::get<wire::TableEntriesUpdated>(reply).versions) {
        versions.push_back({batch.partition.value, number});
    }
    if (versions.size() != count) co_return malformed_reply();
    co_return versions;
}

Task<Result<void>> TableCore::remove(Batch batch) {
    wire::RemoveTableKeys request;
    if (layout_.writes_as_worker) request.table_segment_offset = wire::kWorkersTableOffset;
    for (wire::TableEntry& entry : batch.entries) request.keys.push_back(std::move(entry.key));
    MR_CO_TRY_VOID(co_await ask(batch.partition, std::move(request), wire::TableKeysRemoved::kType, batch.bytes));
    co_return ok();
}

Task<Result<std::vector<TableEntry>>> TableCore::page(Span span, std::int32_t count, bool keys_only) {
    const wire::TableIteratorArgs range{{}, Bytes::copy_of(span.from), Bytes::copy_of(span.to)};
    std::vector<wire::TableEntry> found;
    if (keys_only) {
        const wire::ReadTableKeys request{0, "", "", count, range};
        MR_CO_TRY(auto reply, co_await ask(span.partition, request, wire::TableKeysRead::kType));
        for (wire::TableKey& key : std::get<wire::TableKeysRead>(reply).keys) found.push_back({std::move(key), {}});
    } else {
        const wire::ReadTableEntries request{0, "", "", count, range};
        MR_CO_TRY(auto reply, co_await ask(span.partition, request, wire::TableEntriesRead::kType));
        found = std::move(std::get<wire::TableEntriesRead>(reply).entries);
    }
    std::vector<TableEntry> entries;
    for (const wire::TableEntry& stored : found) {
        const std::string_view key = as_text(stored.key.key);
        if (key.size() != layout_.key_bytes() || key < span.from || key > span.to) co_return malformed_reply();
        entries.push_back(layout_.entry(span.partition, stored));
    }
    co_return entries;
}

Task<Result<std::uint64_t>> TableCore::size() {
    std::uint64_t total = 0;
    const auto count = [&](std::size_t index) -> Task<Result<void>> {
        MR_CO_TRY(const auto reply, co_await ask(layout_.partitions[index].id, wire::GetTableSegmentInfo{},
                                                 wire::TableSegmentInfo::kType));
        total += static_cast<std::uint64_t>(std::get<wire::TableSegmentInfo>(reply).entry_count);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, layout_.partitions.size(), count));
    co_return total;
}

}  // namespace millrace::client::table
