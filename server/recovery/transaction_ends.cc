// SPDX-License-Identifier: Apache-2.0
//
// A consumer skips a producer's batches from the first offset of an aborted transaction up to the next abort. So an end
// must precede the producer's next transaction, which another segment may still have.
#include "server/recovery/transaction_ends.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "common/runtime/mutant.h"
#include "segmentstore/groups/group_log.h"

namespace millrace::recovery {

namespace {

using container::EndFrame;
using container::FrameHead;
using container::kNoOffset;
using container::RecordOffset;
using container::SegmentFrames;
using container::SegmentKey;
using container::SnapshotSegment;
using container::StoredPosition;
using container::TopicPlace;

// The work for one partition.
class PartitionEnds {
public:
    PartitionEnds(const RowSource& source, const container::SnapshotTopics& before, const std::string& name,
                  const DecidedCommits& decided, ContainerImage& image)
        : source_{source}, before_{before}, name_{name}, decided_{decided}, image_{image} {}

    Task<Result<std::size_t>> run() {
        for (const SegmentKey key : partition_.segments) MR_CO_TRY_VOID(co_await find_parts(key));
        if (!MR_MUTANT("recover.abort_hides_later_commits")) MR_CO_TRY_VOID(co_await find_next_ends());
        std::vector<Ending> endings = join_parts();
        // The ending with the earliest limit chooses first. So each finds an offset, as the lost ends once did.
        std::ranges::sort(endings, {}, [](const Ending& one) { return std::pair{one.before, one.end.name.producer}; });
        for (Ending& ending : endings) {
            if (ending.before != kNoOffset) MR_CO_TRY_VOID(co_await take_free_offset(ending));
        }
        std::ranges::sort(endings, {}, [](const Ending& one) { return std::pair{one.end.offset, one.end.begun_at}; });
        std::size_t aborted = 0;
        for (const Ending& ending : endings) {
            append(ending);
            if (!ending.end.commits && ending.end.piece != container::Piece::kLater) ++aborted;
        }
        // The others have no batch that remains.
        using Kind = container::PartitionChange::Kind;
        for (const auto& open = image_.topics.partitions.find(name_)->transactions; !open.empty();) {
            const container::TransactionName name = open.begin()->second.name;
            image_.topics.partitions.change(
                name_, {is_decided(name) ? Kind::kCommit : Kind::kAbort, partition_.changes, name}, image_.wall_ms);
        }
        co_return aborted;
    }

private:
    // The batches of a transaction in a segment that lacks its end.
    struct Part {
        SegmentKey segment;
        EndFrame end;                     // an abort that would follow the segment's last frame
        RecordOffset from;                // the true end had this offset or a higher one
        bool may_have_ended = false;      // false: the partition had the transaction open
        std::optional<FrameHead> next{};  // the first end of the producer that follows in another segment
    };
    // One end, with a piece for each part.
    struct Ending {
        EndFrame end;                     // with kNoOffset, it takes the partition's next offset
        RecordOffset before = kNoOffset;  // if set, it needs a free offset below this one
        std::vector<const Part*> parts{};
    };

    SnapshotSegment& row_of(SegmentKey key) {
        return *std::ranges::lower_bound(image_.segments, key, {}, &SnapshotSegment::key);
    }
    bool is_decided(const container::TransactionName& name) const {
        const auto found = decided_.find(name.producer);
        return found != decided_.end() && found->second == name.number;
    }
    Task<Result<void>> visit(SegmentKey key, RecordOffset from, container::VisitFrame visitor) {
        return visit_frames(*image_.topics.find(key), from, source_.reader_of(row_of(key)), std::move(visitor));
    }

    Task<Result<void>> find_parts(SegmentKey key) {
        const SegmentFrames& frames = *image_.topics.find(key);
        const SegmentFrames& whole = before_.segments.at(key);
        if (!frames.has_transactions) co_return ok();
        if (frames.end == whole.end) {
            for (const auto& [producer, open] : partition_.transactions) {
                const auto* const part = open.part_in(key);
                if (part == nullptr) continue;
                const EndFrame end{.name = open.name,
                                   .begun_at = open.first,
                                   .distance = frames.end.stored - part->first,
                                   .event_bytes = part->event_bytes};
                parts_.push_back({key, end, frames.end.offset});
            }
            co_return ok();
        }
        const StoredPosition from = first_unended(partition_, key, whole, frames.end.stored);
        MR_CO_TRY(const std::vector<EndFrame> ends,
                  co_await find_unended(frames, from, source_.reader_of(row_of(key))));
        for (const EndFrame& end : ends) {
            const auto open = partition_.transactions.find(end.name.producer);
            const bool is_open = open != partition_.transactions.end() && open->second.first >= RecordOffset{0} &&
                                 open->second.first <= end.begun_at;
            parts_.push_back({key, end, frames.end.offset, !is_open});
        }
        co_return ok();
    }

    Task<Result<void>> find_next_ends() {
        std::multimap<std::int64_t, Part*> wanted;  // by producer
        RecordOffset from = kNoOffset;
        for (Part& part : parts_) {
            if (!part.may_have_ended) continue;
            wanted.emplace(part.end.name.producer, &part);
            from = std::min(from, part.from);
        }
        if (wanted.empty()) co_return ok();
        RecordOffset until = kNoOffset;
        const auto found_at = [](const auto& one) { return one.second->next ? *one.second->next->offset : kNoOffset; };
        const container::VisitFrame note = [&](const TopicPlace& place, const FrameHead& frame) {
            if (frame.type != container::TopicFrame::kEnd) return place.offset < until;
            for (auto [one, last] = wanted.equal_range(frame.producer.id); one != last; ++one) {
                if (*frame.offset < one->second->from || *frame.offset >= found_at(*one)) continue;
                one->second->next = frame;
                until = found_at(*std::ranges::max_element(wanted, {}, found_at));
            }
            return true;
        };
        for (const SegmentKey key : partition_.segments) {
            const SegmentFrames& frames = *image_.topics.find(key);
            if (frames.has_transactions && frames.end.offset > from && frames.start.frame.offset < until)
                MR_CO_TRY_VOID(co_await visit(key, from, note));
        }
        co_return ok();
    }

    // One abort serves all of a producer's transactions between two ends that remain.
    std::vector<Ending> join_parts() const {
        std::vector<Ending> endings;
        std::map<std::tuple<std::int64_t, RecordOffset, bool>, std::size_t> known;
        for (const Part& part : parts_) {
            const std::optional<FrameHead>& next = part.next;
            const bool has_batches = next && next->begun_at >= RecordOffset{0};
            const bool is_own = has_batches && next->begun_at <= part.end.begun_at;
            const auto [place, is_new] =
                known.try_emplace({part.end.name.producer, next ? *next->offset : kNoOffset, is_own}, endings.size());
            if (is_new) {
                Ending& ending = endings.emplace_back(Ending{part.end});
                ending.end.offset = kNoOffset;
                ending.end.time_ms = std::max<std::int64_t>(image_.wall_ms, 0);
                ending.end.commits = is_decided(part.end.name);
                if (is_own) {
                    ending.end = {{next->producer.id, next->producer.epoch, next->transaction},
                                  next->commits,
                                  container::Piece::kLater,
                                  *next->offset,
                                  next->stamp_ms,
                                  next->begun_at};
                } else if (next) {
                    ending.before = has_batches ? next->begun_at : *next->offset;
                }
            }
            Ending& ending = endings[place->second];
            ending.end.begun_at = std::min(ending.end.begun_at, part.end.begun_at);
            ending.end.name.epoch = std::max(ending.end.name.epoch, part.end.name.epoch);
            ending.parts.push_back(&part);
        }
        return endings;
    }

    // The lost end's own offset is free, unless another ending has taken it. A fetch sends one frame for each offset.
    Task<Result<void>> take_free_offset(Ending& ending) {
        const RecordOffset from = std::ranges::max(ending.parts, {}, &Part::from)->from;
        for (RecordOffset offset = from; offset < ending.before; offset = offset + 1) {
            const std::int64_t block = offset.number() / kBlockOffsets;
            if (!used_.contains(block)) MR_CO_TRY_VOID(co_await note_used(block));
            auto is_used = used_.at(block)[static_cast<std::size_t>(offset.number() % kBlockOffsets)];
            if (is_used && !MR_MUTANT("recover.abort_takes_used_offset")) continue;
            is_used = true;
            ending.end.offset = offset;
            break;
        }
        co_return ok();
    }

    Task<Result<void>> note_used(std::int64_t block) {
        std::vector<bool>& used = used_.emplace(block, std::vector<bool>(kBlockOffsets)).first->second;
        const RecordOffset begin{block * kBlockOffsets};
        const container::VisitFrame note = [&](const TopicPlace& place, const FrameHead& frame) {
            const std::int64_t first = container::first_offset(place, frame) - begin;
            for (auto at = std::max<std::int64_t>(first, 0); at < std::min(first + frame.offsets, kBlockOffsets); ++at)
                used[static_cast<std::size_t>(at)] = true;
            return first < kBlockOffsets;
        };
        for (const SegmentKey segment : partition_.segments) {
            for (const SegmentKey key : {image_.topics.find(segment)->front, segment}) {
                const SegmentFrames* const frames = image_.topics.find(key);
                if (frames != nullptr && frames->end.offset > begin &&
                    frames->start.frame.offset < begin + kBlockOffsets)
                    MR_CO_TRY_VOID(co_await visit(key, begin, note));
            }
        }
        co_return ok();
    }

    void append(const Ending& ending) {
        EndFrame end = ending.end;
        if (end.offset == kNoOffset) end.offset = image_.topics.partitions.find(name_)->end;
        if (end.piece == container::Piece::kWhole && ending.parts.size() > 1) end.piece = container::Piece::kFirst;
        for (const Part* const part : ending.parts) {
            SnapshotSegment& row = row_of(part->segment);
            SegmentFrames& frames = *image_.topics.find(row.key);
            // Earlier ends may lie between.
            const TopicPlace& kept = image_.before_ends.try_emplace(row.key, frames.end).first->second;
            end.distance = part->end.distance + (frames.end.stored - kept.stored);
            end.event_bytes = part->end.event_bytes;
            ByteBuffer frame;
            container::encode_end_frame(end, frame);
            const FrameHead head = container::parse_frame(frame.view()).value();
            frames.advance(head, image_.wall_ms);
            image_.topics.partitions.follow(row.key, frames, {&head, 1}, image_.wall_ms);
            image_.added[row.key].emplace(row.length, std::move(frame));
            row.length = row.tiered_end = frames.end.stored.number();
            end.piece = container::Piece::kLater;
        }
    }

    const RowSource& source_;
    const container::SnapshotTopics& before_;
    const std::string& name_;
    const DecidedCommits& decided_;
    ContainerImage& image_;
    const container::Partition& partition_ = *before_.partitions.find(name_);
    std::vector<Part> parts_;
    std::map<std::int64_t, std::vector<bool>> used_;  // the offsets that have a frame, by block
};

}  // namespace

StoredPosition first_unended(const container::Partition& partition, SegmentKey key, const SegmentFrames& before,
                             StoredPosition end) {
    StoredPosition first = container::kNoReach;
    for (const container::IndexMark& mark : before.marks) {
        if (mark.end > end) first = std::min({first, mark.committed_from, mark.aborted_from});
    }
    for (const auto& [id, transaction] : partition.transactions) {
        if (const auto* const part = transaction.part_in(key)) first = std::min(first, part->first);
    }
    return first;
}

Task<Result<DecidedCommits>> read_decided_commits(const RowSource& source, const ContainerImage& image) {
    namespace groups = kafka::groups;
    DecidedCommits decided;
    const auto row = std::ranges::find(image.segments, groups::kGroupSegment, &SnapshotSegment::name);
    if (row == image.segments.end()) co_return decided;
    const container::ReadStored read = source.reader_of(*row);
    ByteBuffer bytes;
    for (std::int64_t position = row->start_offset; position < row->length;) {
        const Result<Bytes> more = co_await read(StoredPosition{position});
        if (!more && !more.error().is(ErrorCode::kCorrupt)) co_return more.error();
        if (!more || more->empty()) break;
        bytes.append(more->view().first(std::min(more->size(), static_cast<std::size_t>(row->length - position))));
        position += std::ssize(*more);
        std::size_t used = 0;
        Result<std::size_t> size = std::size_t{0};
        for (groups::Change change; (size = decode_change(bytes.view().subspan(used), change)) && *size > 0;) {
            const std::optional<groups::IdHead> head = std::exchange(change, {}).id_head;
            if (head && head->stage == groups::Stage::kCommitting) decided[head->producer.id] = head->number;
            used += *size;
        }
        if (!size && !size.error().is(ErrorCode::kCorrupt)) co_return size.error();
        if (!size) break;
        bytes.erase(bytes.begin(), bytes.begin() + static_cast<std::ptrdiff_t>(used));
    }
    co_return decided;
}

Task<Result<std::size_t>> end_transactions(const RowSource& source, const container::SnapshotTopics& before,
                                           const DecidedCommits& decided, ContainerImage& image) {
    if (MR_MUTANT("recover.transactions_stay_open")) co_return 0;
    std::size_t count = 0;
    for (const auto& [name, partition] : before.partitions.all()) {
        PartitionEnds ends{source, before, name, decided, image};
        MR_CO_TRY(const std::size_t aborted, co_await ends.run());
        count += aborted;
    }
    co_return count;
}

}  // namespace millrace::recovery
