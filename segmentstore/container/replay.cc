// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/replay.h"

#include <deque>
#include <utility>

#include "common/runtime/gate.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/container/acceptance.h"
#include "segmentstore/state/topic_change.h"

namespace millrace::container {

namespace {

// The number of entries to read ahead during replay. Each takes up to 1 MiB, in every container that starts.
constexpr std::size_t kReadAhead = 2;

Error replay_mismatch(const Segment& segment, std::string what) {
    return {ErrorCode::kCorrupt, "segment '" + segment.name + "': " + std::move(what)};
}

std::size_t log_bytes(const ReplayedOperation& operation) {
    std::size_t bytes = 0;
    for (const OperationPart& part : operation.parts) bytes += part.length;
    return bytes;
}

// Checks that the next bytes of the log may begin at `offset`; see Segment::locate().
Result<void> check_follows(const Segment& segment, const char* what, std::int64_t offset) {
    const std::int64_t end = segment.extents.end();
    if (offset == end || (segment.extents.empty() && offset > end)) return ok();
    return replay_mismatch(segment, std::string{what} + " at offset " + std::to_string(offset) +
                                        ", the log continues at " + std::to_string(end));
}

}  // namespace

Task<Result<void>> Replay::run(Executor executor, Settlement& settlement) {
    using Slot = OneShot<Result<Bytes>>;
    std::deque<std::shared_ptr<Slot>> ahead;
    Gate readers;
    log::Index to_read = log_.first();
    const log::Index end = log_.next();
    Result<void> result = ok();
    for (log::Index index = log_.first(); result && index < end; index = next(index)) {
        while (to_read < end && ahead.size() < kReadAhead) {
            auto slot = std::make_shared<Slot>();
            ahead.push_back(slot);
            readers.spawn(executor, [this, slot, to_read, &settlement]() -> Task<void> {
                slot->set(co_await read_entry(to_read, settlement));
            });
            to_read = next(to_read);
        }
        const std::shared_ptr<Slot> slot = std::move(ahead.front());
        ahead.pop_front();
        const Result<Bytes> body = co_await slot->wait();
        if (body)
            result = co_await apply_entry(index, body->view());
        else
            result = Error{body.error()}.while_doing("log entry " + to_string(index));
    }
    if (result && table_.committed() < snapshot_) {
        result = Error{ErrorCode::kCorrupt, "the log ends with operation " + to_string(table_.committed()) +
                                                ", its snapshot holds operation " + to_string(snapshot_)};
    }
    co_await readers.close();
    co_return result;
}

Task<Result<Bytes>> Replay::read_entry(log::Index index, Settlement& settlement) {
    for (Backoff retry = kUnreachableLogBackoff;;) {
        Result<Bytes> body = co_await read_whole_entry(log_, index);
        if (body || !body.error().is(ErrorCode::kUnavailable)) co_return body;
        if (retry.at_longest()) {
            // A new owner may have truncated the entry, and then it never becomes readable.
            const Result<void> owner = co_await log_.confirm_ownership();
            if (!owner && owner.error().is(ErrorCode::kFenced)) co_return owner.error();
            MR_LOG_WARN("replay waits for the log", {"container", to_string(container_)},
                        {"reason", body.error().to_string()});
        }
        co_await settlement.pause(retry.next());
        if (settlement.ended()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    }
}

std::optional<SegmentKey> Replay::shelved_subject(const ReplayedOperation& operation) const {
    if (table_.shelves().empty() || table_.committed() < snapshot_ || MR_MUTANT("shelf.replay_without_shelves"))
        return std::nullopt;
    // No other operation can name a sealed segment.
    const Operation::What& what = operation.decoded.operation.what;
    std::optional<SegmentKey> key;
    if (const auto* remove = std::get_if<DeleteSegment>(&what)) key = remove->segment;
    if (const auto* truncate = std::get_if<TruncateSegment>(&what)) key = truncate->segment;
    if (const auto* merge = std::get_if<MergeSegment>(&what)) key = merge->source;
    if (const auto* configure = std::get_if<ConfigurePartition>(&what)) key = configure->segment;
    if (const auto* changing = std::get_if<ChangePartition>(&what)) key = changing->segment;
    return key && !table_.find(*key) ? key : std::nullopt;
}

Task<Result<void>> Replay::apply_entry(log::Index index, ByteView body) {
    std::vector<ReplayedOperation> operations;
    MR_CO_TRY_VOID(assembler_.feed(index, body, operations));
    for (ReplayedOperation& operation : operations) {
        Result<void> applied = ok();
        if (const std::optional<SegmentKey> key = shelved_subject(operation))
            applied = co_await shelves_.take_back(*key);
        if (applied) applied = apply(operation);
        if (!applied) {
            co_return std::move(applied).error().while_doing("log entry " + to_string(index) + ", operation " +
                                                             to_string(next(table_.committed())));
        }
    }
    applied_(assembler_.inside_operation() ? std::nullopt
                                           : std::optional{LogPosition{next(index), table_.committed()}});
    co_return ok();
}

Result<void> Replay::apply(ReplayedOperation& operation) {
    const Lsn lsn = next(table_.committed());
    if (lsn <= snapshot_) return locate(operation);
    MR_TRY(TableChange change, check(operation, lsn));
    table_.apply(change, lsn);
    return ok();
}

Result<TableChange> Replay::check(ReplayedOperation& operation, Lsn lsn) {
    Operation& decoded = operation.decoded.operation;
    TableChange change;
    change.bytes = log_bytes(operation);
    change.data_bytes = operation.data_bytes;
    MR_TRY(change.segment, subject_of(decoded.what));
    std::shared_ptr<Segment> source;
    if (const auto* merge = std::get_if<MergeSegment>(&decoded.what)) {
        MR_TRY(source, find(merge->source));
    }
    const auto* const append = std::get_if<Append>(&decoded.what);
    Result<ScannedFrames> frames = ScannedFrames{};
    if (append != nullptr && change.segment->topic)
        frames = scan_append({&operation.data, 1}, change.segment->topic->admitted);
    if (!frames) return std::move(frames).error().while_doing("segment '" + change.segment->name + "'");
    MR_TRY_VOID(accept_operation(decoded, lsn, {source.get(), &*frames}, table_, change));
    if (append != nullptr) change.extents = queue_extents(*append, operation);
    if (change.merge) change.merge_entry = operation.parts.front().entry;
    if (!change.segment) change.of_storage = std::make_unique<Operation>(std::move(decoded));
    return change;
}

Result<std::shared_ptr<Segment>> Replay::subject_of(const Operation::What& what) {
    if (const auto* create = std::get_if<CreateSegment>(&what)) {
        if (table_.find(create->name))
            return Error{ErrorCode::kCorrupt, "it creates segment '" + create->name + "', which exists"};
        return table_.add(create->name, create->segment, create->policy);
    }
    if (const auto* merge = std::get_if<MergeSegment>(&what)) return find(merge->target);
    const auto named = [&](const auto& one) -> Result<std::shared_ptr<Segment>> {
        if constexpr (requires { one.segment; }) return find(one.segment);
        return std::shared_ptr<Segment>{};
    };
    return std::visit(named, what);
}

std::size_t Replay::queue_extents(const Append& append, const ReplayedOperation& operation) {
    std::vector<Extent> extents;
    append_extents(append, operation.parts, extents);
    for (const Extent& extent : extents) table_.extents.push_back(extent);
    return extents.size();
}

Result<std::shared_ptr<Segment>> Replay::find(SegmentKey key) const {
    std::shared_ptr<Segment> found = table_.find(key);
    if (!found || found->merged)
        return Error{ErrorCode::kCorrupt, "it names segment " + to_string(key) + ", which does not exist"};
    return found;
}

// The snapshot already includes this operation's effect, but not the log location of an append's bytes.
Result<void> Replay::locate(ReplayedOperation& operation) {
    const Lsn lsn = next(table_.committed());
    const auto& what = operation.decoded.operation.what;
    const bool of_storage = std::holds_alternative<ObjectPlanned>(what) || std::holds_alternative<WindowTiered>(what);
    const std::size_t bytes = of_storage ? 0 : log_bytes(operation);
    if (const auto* merge = std::get_if<MergeSegment>(&what); merge != nullptr && merge->length > 0) {
        if (const std::shared_ptr<Segment> target = table_.find(merge->target)) {
            MR_TRY_VOID(check_follows(*target, "a merge", merge->offset));
            table_.locate_merge(target, *merge, operation.parts.front().entry);
        }
    }
    const auto* append = std::get_if<Append>(&what);
    const std::shared_ptr<Segment> segment = append != nullptr ? table_.find(append->segment) : nullptr;
    if (!segment || operation.data_bytes == 0) {  // the segment may have been deleted since
        table_.apply_location(nullptr, 0, bytes, lsn);
        return ok();
    }
    MR_TRY_VOID(check_follows(*segment, "an append", append->offset));
    table_.apply_location(segment, queue_extents(*append, operation), bytes, lsn);
    return ok();
}

}  // namespace millrace::container
