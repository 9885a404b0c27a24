// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/old_log.h"

#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/mutant.h"
#include "server/recovery/image_writer.h"

namespace millrace::recovery {

namespace {

using container::ReplayedOperation;
using controller::backup::LogCoverage;
using Phase = RowReplay::Phase;

// Each other way to join a ledger costs a replay, and a wrong join shows soon or does no harm.
constexpr std::size_t kJointsTried = 4;
constexpr std::size_t kWaysTried = 64;

constexpr const char* kReportRefusal = "keep the directories and a copy of the storage, and report this as a bug";

struct OtherWay {
    std::uint32_t stretch;
    std::size_t way;
};

// Returns the ways to join the stretches up to `last`, the likeliest first. The tail of a deposed owner may show only
// many ledgers later. Dropping an acknowledged entry can hide that tail too, so such ways come last.
std::vector<OtherWay> other_ways(const Chain& chain, std::uint32_t last) {
    std::array<std::vector<OtherWay>, 3> by_quorum;
    std::size_t age = 0;
    for (auto joint = chain.ambiguous.upper_bound(last); joint != chain.ambiguous.begin(); ++age) {
        const auto& [stretch, drops] = *--joint;
        for (std::size_t way = 0; way < drops.size(); ++way) {
            const std::optional<Quorum> drop = MR_MUTANT("recover.any_entry_is_a_tail") ? std::nullopt : drops[way];
            if (age >= kJointsTried && drop.value_or(Quorum::kYes) == Quorum::kYes) continue;
            by_quorum.at(static_cast<std::size_t>(drop.value_or(Quorum::kPerhaps))).push_back({stretch, way});
        }
    }
    std::vector<OtherWay> all;
    for (const std::vector<OtherWay>& ways : by_quorum)
        all.insert(all.end(), ways.begin(),
                   ways.begin() + static_cast<std::ptrdiff_t>(std::min(ways.size(), kWaysTried)));
    return all;
}

// Assembles operations from entries that may begin inside one.
class OperationFeed {
public:
    // Returns the operations that end in this entry.
    Result<std::vector<ReplayedOperation>> feed(Bytes entry) {
        std::vector<ReplayedOperation> operations;
        MR_TRY(entry, container::expand_entry(std::move(entry)));
        MR_TRY(const container::EntryHeader header, container::decode_entry_header(entry.view()));
        if (entries_.empty() && header.continuing_bytes > 0) return operations;
        entries_.erase(entries_.begin(), entries_.lower_bound(needed_));
        index_ = next(index_);
        MR_TRY_VOID(assembler_.feed(index_, entry.view(), operations));
        entries_[index_] = std::move(entry);
        if (!operations.empty()) needed_ = index_;
        return operations;
    }

    // REQUIRES: the last feed() has returned this append.
    ByteBuffer data_of(const ReplayedOperation& append) const {
        ByteBuffer data;
        std::size_t head = append.decoded.data_begin;
        for (const container::OperationPart& part : append.parts) {
            const std::size_t skipped = std::min<std::size_t>(head, part.length);
            data.append(entries_.at(part.entry).view().subspan(part.position + skipped, part.length - skipped));
            head -= skipped;
        }
        return data;
    }

private:
    container::OperationAssembler assembler_{true};
    std::map<log::Index, Bytes> entries_;
    log::Index index_;
    log::Index needed_;
};

}  // namespace

struct OldLog::Trial {
    RowReplay rows;
    Choices choices;
    Chain chain{};
    Link stop{};                   // the first entry that does not fit; one past the last stretch if all do
    std::uint32_t decisive = 0;    // the stretches before this one have only operations that the snapshot includes
    std::int64_t unbroken_ms = 0;  // the time of the decisive stretch's last operation; a gap may follow it unnoticed
};

Task<Result<Bytes>> OldLog::read(Link link) const {
    const OldEntry& entry = stretches_[link.stretch].entries[link.entry];
    if (is_journal_) return entry.journal->read(entry.place.index, 0, log::DurableLog::kMaxEntryBytes);
    return entry.disk->read(entry.place);
}

Task<Result<std::unique_ptr<OldLog::Trial>>> OldLog::attempt(const RowReplay& start, std::uint32_t first,
                                                             Choices choices) const {
    auto trial = std::make_unique<Trial>(Trial{start, std::move(choices)});
    trial->chain = join_stretches(stretches_, first, trial->choices);
    trial->stop = {trial->chain.end, 0};
    trial->decisive = first;
    OperationFeed feed;
    for (const Link link : trial->chain.links) {
        MR_CO_TRY(Bytes entry, co_await read(link));
        if (trial->rows.phase() == Phase::kBefore) trial->decisive = link.stretch;
        const auto operations = feed.feed(std::move(entry));
        if (!operations && operations.error().is(ErrorCode::kUnsupported)) co_return operations.error();
        if (!operations || !std::ranges::all_of(*operations, [&](const auto& one) { return trial->rows.apply(one); })) {
            trial->stop = link;
            break;
        }
        if (link.stretch == std::max(trial->decisive, trial->chain.links.front().stretch) && !operations->empty()) {
            trial->unbroken_ms = operations->back().decoded.operation.wall_ms;
        }
    }
    co_return std::move(trial);
}

// An entry that does not fit shows a gap, or a wrong join before it.
Task<Result<std::unique_ptr<OldLog::Trial>>> OldLog::best_attempt(const RowReplay& start, std::uint32_t first,
                                                                  Choices likeliest) const {
    MR_CO_TRY(std::unique_ptr<Trial> best, co_await attempt(start, first, std::move(likeliest)));
    for (bool improved = !MR_MUTANT("recover.first_join_is_final"); improved;) {
        improved = false;
        const Link stop = best->stop;
        if (stop.stretch == stretches_.size()) break;
        for (const OtherWay one : other_ways(best->chain, stop.stretch)) {
            Choices choices = best->choices;
            if (std::exchange(choices[one.stretch], one.way) == one.way) continue;
            MR_CO_TRY(std::unique_ptr<Trial> other, co_await attempt(start, first, choices));
            improved = other->stop > stop;
            if (!improved) continue;
            best = std::move(other);
            break;
        }
    }
    co_return std::move(best);
}

// A refusal may show a wrong join, so the replay passes it only if no other join avoids it.
Task<Result<std::unique_ptr<OldLog::Trial>>> OldLog::attempt_past_refusals(RowReplay start, std::uint32_t first) const {
    MR_CO_TRY(std::unique_ptr<Trial> strict, co_await best_attempt(start, first));
    if (strict->rows.refusal().empty() || strict->rows.phase() == Phase::kBefore ||
        MR_MUTANT("recover.refusal_ends_the_log"))
        co_return std::move(strict);
    start.isolate_refusals();
    MR_CO_TRY(std::unique_ptr<Trial> further, co_await best_attempt(start, first, strict->choices));
    further->unbroken_ms = strict->unbroken_ms;
    co_return std::move(further);
}

Task<Result<OldLog::Replayed>> OldLog::replay(container::Snapshot& snapshot, std::optional<storage::ObjectName> name,
                                              Commits& commits) {
    if (stretches_.empty()) co_return Replayed{LogCoverage::kNone, "the directories have no ledger of its log"};
    const container::ObjectId id = name ? id_of(*name) : container::ObjectId{};
    // An owner logs the plan of each snapshot. The snapshot of an import or a recovery precedes the whole log.
    const bool has_plan = id.epoch != first_epoch_of(generation_of(id.epoch));
    std::unique_ptr<Trial> trial;
    bool is_connected = false;
    if (has_plan) {
        const RowReplay start{snapshot, id, Phase::kBefore};
        // Bookies remove old ledgers in any order, so the ledgers before the plan may have gaps.
        for (std::uint32_t first = 0; first < stretches_.size() && !is_connected;) {
            MR_CO_TRY(trial, co_await attempt_past_refusals(start, first));
            is_connected = trial->rows.phase() != Phase::kBefore;
            first = std::max(first + 1, trial->stop.stretch);
        }
    }
    if (!is_connected) {
        // The tail of an earlier owner may contradict the snapshot.
        const auto is_earlier = [&id](const Stretch& one) { return one.epoch < id.epoch; };
        const auto first = static_cast<std::uint32_t>(std::ranges::count_if(stretches_, is_earlier));
        const RowReplay start{snapshot, id, has_plan ? Phase::kAround : Phase::kAfter};
        MR_CO_TRY(trial, co_await attempt_past_refusals(start, first));
        const std::vector<Link>& links = trial->chain.links;
        is_connected = !has_plan && (links.empty() || begins_epoch(stretches_[links.front().stretch].entries.front()));
    }
    const Replayed replayed = judge(*trial, is_connected);
    const std::int64_t complete_ms = std::max(snapshot.head.wall_ms, is_connected ? trial->unbroken_ms : 0);
    foreign_ = trial->rows.foreign();
    snapshot = std::move(trial->rows).finish(replayed.coverage == LogCoverage::kWhole, commits);
    if (replayed.coverage != LogCoverage::kWhole) snapshot.head.wall_ms = complete_ms;
    links_ = std::move(trial->chain.links);
    co_return replayed;
}

std::string OldLog::explain_stop(const Trial& trial, bool is_connected) const {
    std::size_t behind = 0;
    for (const Stretch& stretch : std::span{stretches_}.subspan(trial.stop.stretch)) behind += stretch.entries.size();
    const std::string loss =
        ", so the last " + counted(behind - trial.stop.entry, "entry", "entries") + " cannot be used. ";
    if (is_journal_ && (trial.stop.stretch == trial.chain.end || !is_connected))
        return "the journal lacks a part of its log" + loss + "They may depend on that part";
    if (trial.stop.stretch == trial.chain.end || !is_connected)
        return "its log has a gap in these directories" + loss + "Another node's directory may close the gap";
    // A whole ledger can be missing unnoticed, but no entry inside a stretch.
    if (trial.stop.stretch > std::max(trial.decisive, trial.chain.links.front().stretch)) {
        return "an entry of its log does not follow from the earlier ones" + loss +
               "Another node's directory may have a ledger that lies between. If none does, " + kReportRefusal;
    }
    return "this version refuses an intact entry of its log" + loss + "No entry is missing, so " + kReportRefusal;
}

OldLog::Replayed OldLog::judge(const Trial& trial, bool is_connected) const {
    const std::span<const Stretch> all{stretches_};
    std::vector<std::string> losses;
    if (!trial.rows.refusal().empty()) {
        std::string text = "this version refuses an operation of its log (" + trial.rows.refusal() + ")";
        for (const std::string& name : trial.rows.ended_partitions())
            text += "; the partition of segment " + name + " loses its later changes";
        losses.push_back(text + ". If you have named all directories, " + kReportRefusal);
    }
    if (trial.stop.stretch < all.size()) losses.push_back(explain_stop(trial, is_connected));
    if (!losses.empty()) return {LogCoverage::kNone, join(losses, "; ")};
    if (!is_connected) {
        return {LogCoverage::kNone,
                "the directories lack the part of its log that follows the snapshot, so changes may be missing"};
    }
    // No second disk can prove that a journal is not an older copy.
    if (is_journal_) return {LogCoverage::kPartial, ""};
    if (trial.chain.last_guess >= trial.decisive) {
        return {LogCoverage::kPartial,
                "its log fits together only without the last entries of one owner, which may have been acknowledged. "
                "Another node's directory may show that they were not"};
    }
    if (std::ranges::all_of(all.subspan(trial.decisive), &Stretch::is_witnessed)) return {LogCoverage::kWhole, ""};
    return {LogCoverage::kPartial,
            "too few sound disks have its log to prove where it ends. Another node's directory may have later events"};
}

Task<Result<Bytes>> OldLog::read_appended(std::uint64_t segment, std::int64_t offset, std::int64_t count) const {
    ByteBuffer bytes;
    ForeignAppends foreign = foreign_;
    OperationFeed feed;
    for (auto link = links_.begin(); link != links_.end() && std::ssize(bytes) < count; ++link) {
        MR_CO_TRY(Bytes entry, co_await read(*link));
        MR_CO_TRY(const std::vector<ReplayedOperation> operations, feed.feed(std::move(entry)));
        for (const ReplayedOperation& operation : operations) {
            const auto* const append = std::get_if<container::Append>(&operation.decoded.operation.what);
            if (append == nullptr || append->segment.number() != segment) continue;
            const std::int64_t append_end = append->offset + static_cast<std::int64_t>(operation.data_bytes);
            const std::int64_t begin = offset + std::ssize(bytes);
            const std::int64_t end = std::min(offset + count, append_end);
            if (foreign.extract({segment, append->offset, append_end}) || append->offset > begin || end <= begin)
                continue;
            const ByteBuffer data = feed.data_of(operation);
            bytes.append(data.view().subspan(static_cast<std::size_t>(begin - append->offset),
                                             static_cast<std::size_t>(end - begin)));
        }
    }
    co_return Bytes{std::move(bytes)};
}

Task<Result<void>> OldLog::store_bytes(storage::ObjectStorage& storage, storage::ObjectName& next,
                                       ContainerImage& image) {
    // A range of the segment to which the bytes were appended, and its place in the image.
    struct Wanted {
        container::SnapshotSegment* row;
        std::int64_t begin;
        std::int64_t end;
        std::int64_t shift;
    };
    std::map<std::uint64_t, std::deque<Wanted>> wanted;
    ImageWriter writer{storage, next};
    for (container::SnapshotSegment& row : image.segments) {
        const auto added = image.added.find(row.key);
        const std::int64_t length = row.length;
        // The last extent of a segment that was cut may reach into the bytes that the recovery has added.
        if (added != image.added.end() && !row.extents.empty() &&
            row.extents.back().offset < added->second.begin()->first)
            row.length = added->second.begin()->first;
        for (const container::TieredExtent& extent : row.extents) {
            if (!is_logged(extent)) continue;
            const std::int64_t shift = extent.offset - static_cast<std::int64_t>(extent.position);
            wanted[extent.object.sequence].push_back({&row, std::max(extent.offset, row.start_offset) - shift,
                                                      std::min(extent.end(), row.length) - shift, shift});
        }
        std::erase_if(row.extents, is_logged);
        MR_CO_TRY_VOID(co_await writer.shorten_last_extent(row));
        row.length = length;
        if (added == image.added.end()) continue;
        for (const auto& [offset, bytes] : added->second) {
            if (offset >= row.start_offset) writer.add(row, offset, bytes.view());
        }
    }
    OperationFeed feed;
    for (auto link = links_.begin(); link != links_.end() && !wanted.empty(); ++link) {
        MR_CO_TRY(Bytes entry, co_await read(*link));
        MR_CO_TRY(const std::vector<ReplayedOperation> operations, feed.feed(std::move(entry)));
        for (const ReplayedOperation& operation : operations) {
            const auto* const append = std::get_if<container::Append>(&operation.decoded.operation.what);
            const auto ranges = append != nullptr ? wanted.find(append->segment.number()) : wanted.end();
            if (ranges == wanted.end()) continue;
            const std::int64_t append_end = append->offset + static_cast<std::int64_t>(operation.data_bytes);
            if (foreign_.extract({append->segment.number(), append->offset, append_end})) continue;
            Wanted& range = ranges->second.front();
            const std::int64_t end = std::min(range.end, append_end);
            if (append->offset > range.begin || end <= range.begin) continue;
            const ByteBuffer data = feed.data_of(operation);
            writer.add(*range.row, range.begin + range.shift,
                       data.view().subspan(static_cast<std::size_t>(range.begin - append->offset),
                                           static_cast<std::size_t>(end - range.begin)));
            range.begin = end;
            if (end == range.end) ranges->second.pop_front();
            if (ranges->second.empty()) wanted.erase(ranges);
        }
        if (writer.is_full()) MR_CO_TRY_VOID(co_await writer.flush());
    }
    if (!wanted.empty()) {
        co_return Error{ErrorCode::kCorrupt, "the log no longer has the bytes of segment '" +
                                                 wanted.begin()->second.front().row->name + "'. Run the command again"};
    }
    MR_CO_TRY_VOID(co_await writer.flush());
    for (container::SnapshotSegment& row : image.segments) {
        std::ranges::sort(row.extents, {}, &container::TieredExtent::offset);
    }
    co_return ok();
}

}  // namespace millrace::recovery
