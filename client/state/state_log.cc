// SPDX-License-Identifier: Apache-2.0
#include "client/state/state_log.h"

#include <algorithm>

#include "common/base/binary.h"

namespace millrace::client {

namespace {

constexpr std::int32_t kSnapshotRecord = 1;
constexpr std::int32_t kUpdatesRecord = 2;

}  // namespace

Bytes encode_state_record(const StateRecord& record) {
    ByteBuffer buffer;
    BigEndianWriter out{buffer};
    out.i32(record.snapshot ? kSnapshotRecord : kUpdatesRecord);
    for (const Bytes& part : record.parts) {
        if (!record.snapshot) out.u32(static_cast<std::uint32_t>(part.size()));
        out.bytes(part);
    }
    return Bytes{std::move(buffer)};
}

Result<StateRecord> decode_state_record(const Bytes& entry) {
    BigEndianReader in{entry};
    const std::int32_t kind = in.i32();
    if (kind == kSnapshotRecord) return StateRecord{true, {entry.slice(sizeof kind)}};
    if (kind != kUpdatesRecord) in.fail();
    StateRecord record;
    while (in.remaining() > 0) {
        const std::size_t size = in.bytes(in.u32()).size();
        record.parts.push_back(entry.slice(entry.size() - in.remaining() - size, size));
    }
    if (in.failed()) return Error{ErrorCode::kCorrupt, "an event is not a record of a state synchronizer"};
    return record;
}

Task<Result<std::int64_t>> StateLog::first_revision() {
    MR_CO_TRY(const auto mark, co_await segment_.mark());
    MR_CO_TRY(const auto bounds, co_await segment_.bounds());
    co_return std::max(mark.value_or(0), bounds.start);
}

void StateLog::advance(const StateRecord& record, std::int64_t end) {
    revision_ = end;
    if (!record.snapshot) return;
    snapshot_end_ = end;
    snapshot_bytes_ = static_cast<std::int64_t>(record.parts.front().size());
}

Task<Result<std::vector<StateRecord>>> StateLog::fetch() {
    const std::string what = "stream " + segment_.stream().to_string();
    for (bool restart = !initialized();; restart = true) {
        std::int64_t from = revision_;
        if (restart) {
            MR_CO_TRY(from, co_await first_revision());
        }
        const auto entries = co_await segment_.read(from);
        if (!entries && entries.error().is(ErrorCode::kTruncated)) continue;
        if (!entries) co_return entries.error();

        std::vector<StateRecord> records;
        for (const auto& entry : *entries) {
            auto record = decode_state_record(entry.payload);
            if (!record) co_return std::move(record).error().while_doing(what);
            if (!restart || record->snapshot || !records.empty()) records.push_back(std::move(*record));
        }
        if (restart && records.empty() && (initialized() || !entries->empty())) {
            co_return Error{ErrorCode::kCorrupt,
                            what + " has no snapshot of the state: it was truncated after the last one"};
        }
        std::size_t index = entries->size() - records.size();
        for (const StateRecord& record : records) advance(record, (*entries)[index++].end);
        co_return records;
    }
}

Task<Result<bool>> StateLog::initialize(Bytes snapshot) {
    const Bytes entry = encode_state_record({true, {std::move(snapshot)}});
    MR_CO_TRY(const auto bounds, co_await segment_.bounds());
    MR_CO_TRY(const auto end, co_await segment_.append_at(bounds.start, entry));
    co_return end.has_value();
}

Task<Result<bool>> StateLog::write(StateRecord record) {
    MR_CHECK(initialized());
    MR_CO_TRY(const auto end, co_await segment_.append_at(revision_, encode_state_record(record)));
    if (end) advance(record, *end);
    co_return end.has_value();
}

Task<Result<bool>> StateLog::append(std::vector<Bytes> updates) { return write({false, std::move(updates)}); }

Task<Result<void>> StateLog::append_unconditionally(std::vector<Bytes> updates) {
    MR_CHECK(initialized());
    const Bytes entry = encode_state_record({false, std::move(updates)});
    MR_CO_TRY_VOID(co_await segment_.append(entry));
    co_return ok();
}

Task<Result<bool>> StateLog::compact(Bytes snapshot) {
    const std::int64_t start = revision_;
    StateRecord record{true, {std::move(snapshot)}};
    MR_CO_TRY(const bool written, co_await write(std::move(record)));
    // The snapshot is valid even if this fails; the next compaction then frees the space.
    if (written) (void)co_await move_mark(start);
    co_return written;
}

Task<Result<void>> StateLog::move_mark(std::int64_t revision) {
    MR_CO_TRY(const auto previous, co_await segment_.mark());
    if (previous >= revision) co_return ok();
    MR_CO_TRY_VOID(co_await segment_.compare_and_set_mark(previous, revision));
    if (!previous) co_return ok();
    co_return co_await segment_.truncate(*previous);
}

}  // namespace millrace::client
