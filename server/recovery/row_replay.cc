// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/row_replay.h"

#include <algorithm>
#include <utility>

#include "common/model/copy.h"
#include "common/model/store_attributes.h"
#include "common/runtime/mutant.h"
#include "segmentstore/container/transient.h"

namespace millrace::recovery {

namespace {

using container::Lsn;
using container::SegmentKey;
using container::SnapshotSegment;
using container::TieredExtent;

// An extent's length has 32 bits.
constexpr std::int64_t kLoggedExtentBytesMax = std::int64_t{1} << 30;

std::int64_t located_end(const SnapshotSegment& row) { return row.extents.empty() ? 0 : row.extents.back().end(); }

// Notes that the log has these bytes. Returns false if an earlier operation has claimed some of them.
bool locate(SnapshotSegment& row, std::int64_t offset, std::int64_t bytes) {
    if (bytes == 0 || offset < row.tiered_end) return true;
    if (offset < located_end(row)) return false;
    if (!row.extents.empty() && is_logged(row.extents.back()) && offset == located_end(row) &&
        row.extents.back().length < kLoggedExtentBytesMax) {
        row.extents.back().length += static_cast<std::uint32_t>(bytes);
    } else {
        row.extents.push_back({{OwnerEpoch{0}, row.key.number()},
                               offset,
                               static_cast<std::uint64_t>(offset),
                               static_cast<std::uint32_t>(bytes)});
    }
    return true;
}

// Keeps the extents from the start offset up to the first hole.
void close_extents(SnapshotSegment& row) {
    std::erase_if(row.extents, [&row](const TieredExtent& one) { return one.end() <= row.start_offset; });
    std::ranges::sort(row.extents, {}, &TieredExtent::offset);
    row.tiered_end = row.start_offset;
    std::size_t kept = 0;
    for (; kept < row.extents.size(); ++kept) {
        const TieredExtent& extent = row.extents[kept];
        if (kept == 0 ? extent.offset > row.tiered_end : extent.offset != row.tiered_end) break;
        row.tiered_end = extent.end();
    }
    row.extents.resize(kept);
}

// The segments that an operation changes or begins to use.
std::vector<SegmentKey> subjects_of(const container::Operation::What& what) {
    if (const auto* merge = std::get_if<container::MergeSegment>(&what)) return {merge->target, merge->source};
    const auto* const truncate = std::get_if<container::TruncateSegment>(&what);
    if (truncate != nullptr && truncate->topic && truncate->topic->front != SegmentKey{})
        return {truncate->segment, truncate->topic->front};
    const auto segment_of = [](const auto& one) -> std::vector<SegmentKey> {
        if constexpr (requires { one.segment; }) return {one.segment};
        return {};
    };
    return std::visit(segment_of, what);
}

// The partition to which the operation adds a segment, or an empty name.
std::string grown_partition(const container::Operation::What& what) {
    const auto* const create = std::get_if<container::CreateSegment>(&what);
    if (create == nullptr || !create->topic || create->topic->role != container::TopicRole::kPartition) return "";
    return container::partition_name(create->name, create->topic->spec);
}

}  // namespace

std::string transaction_of(const std::string& segment) {
    const std::size_t mark = segment.find("#transaction.");
    if (mark == std::string::npos || container::is_transient(segment)) return "";
    return segment.substr(0, segment.rfind('/', mark)) + segment.substr(mark);
}

RowReplay::RowReplay(container::Snapshot snapshot, container::ObjectId name, Phase phase)
    : snapshot_{std::move(snapshot)},
      name_{name},
      phase_{phase},
      topics_{container::SnapshotTopics::read(snapshot_).value()} {
    if (phase == Phase::kAfter) lsn_ = snapshot_.head.lsn;
    for (SnapshotSegment& segment : std::exchange(snapshot_.segments, {})) {
        if (segment.merged) {
            sources_.push_back(segment.key);
            note_commit(segment.name);
        } else {
            names_.insert(segment.name);
        }
        Row& row = rows_[segment.key];
        row.values.insert(segment.attributes.begin(), segment.attributes.end());
        static_cast<SnapshotSegment&>(row) = std::move(segment);
    }
    std::ranges::sort(sources_, {}, [this](SegmentKey key) { return rows_.at(key).merged->lsn; });
}

bool RowReplay::apply(const container::ReplayedOperation& operation) {
    operation_ms_ = operation.decoded.operation.wall_ms;
    data_bytes_ = static_cast<std::int64_t>(operation.data_bytes);
    operation_ = &operation;
    topic_change_.reset();
    const bool was_counting = lsn_.has_value();
    const container::Operation::What& what = operation.decoded.operation.what;
    is_refused_ = isolates_ && concerns_ended(what);
    if (is_refused_ || !std::visit([this](const auto& one) { return apply(one); }, what)) {
        if (!is_refused_ || !isolates_) return false;
        end_subjects(what);
    }
    if (was_counting) lsn_ = next(*lsn_);
    if (phase_ != Phase::kBefore) newest_ms_ = operation_ms_;
    return true;
}

bool RowReplay::concerns_ended(const container::Operation::What& what) const {
    return ended_partitions_.contains(grown_partition(what)) ||
           std::ranges::any_of(subjects_of(what), [this](SegmentKey key) { return ended_segments_.contains(key); });
}

// A partition's segments share offsets and transactions, so they end together. Their fronts must not be deleted.
void RowReplay::end_subjects(const container::Operation::What& what) {
    std::vector<std::string> names{grown_partition(what)};
    for (const SegmentKey key : subjects_of(what)) {
        ended_segments_.insert(key);
        const container::SegmentFrames* const frames = topics_.find(key);
        if (frames != nullptr && frames->role == container::TopicRole::kPartition) names.push_back(frames->partition);
    }
    for (const std::string& name : names) {
        const container::Partition* const partition = topics_.partitions.find(name);
        if (name.empty() || !ended_partitions_.insert(name).second || partition == nullptr) continue;
        for (const SegmentKey key : partition->segments) ended_segments_.insert({key, topics_.find(key)->front});
    }
}

RowReplay::Row* RowReplay::find(SegmentKey key) {
    const auto found = rows_.find(key);
    return found == rows_.end() ? nullptr : &found->second;
}

// Whether the snapshot explains why an operation names a segment without a row.
bool RowReplay::is_deleted(SegmentKey key) const {
    return phase_ == Phase::kBefore || (is_included() && key.number() <= snapshot_.head.lsn.number());
}

bool RowReplay::fits_topic(SegmentKey key, SegmentKey source) {
    const container::Operation::What& what = operation_->decoded.operation.what;
    const container::SegmentFrames* const frames = topics_.find(key);
    const container::SegmentFrames* const merged = topics_.find(source);
    if (frames == nullptr && merged == nullptr && !is_topic_operation(what)) return true;
    Result<container::TopicChange> read = read_topic_change(what, operation_->data, frames, merged, topics_.partitions);
    if (read) topic_change_ = std::move(*read);
    is_refused_ = !read;
    if (!read && refusal_.empty())
        refusal_ = (rows_.contains(key) ? "segment '" + rows_.at(key).name + "': " : "") + read.error().detail();
    return read.ok();
}

void RowReplay::note_growth(Row& row) {
    const container::SegmentFrames* const frames = topics_.find(row.key);
    row.times.note(operation_ms_, frames != nullptr ? frames->end.event.number() : row.length);
}

void RowReplay::change(Row& row) {
    if (topic_change_)
        apply_topic_change(*topic_change_, operation_ms_, {row.key, row.name, topics_.segments[row.key]},
                           topics_.partitions);
    row.last_modified_ms = operation_ms_;
    if (phase_ != Phase::kAfter) catch_up();
}

void RowReplay::catch_up() {
    phase_ = Phase::kAfter;
    for (const auto& [key, id, value] : std::exchange(deferred_, {})) set(key, id, value);
}

void RowReplay::set(SegmentKey key, const container::AttributeId& id, std::int64_t value) {
    if (phase_ == Phase::kAround) deferred_.emplace_back(key, id, value);
    Row* const row = find(key);
    if (phase_ != Phase::kAfter || row == nullptr) return;
    row->values[id] = value;
    if (id.bytes == policy_attribute().bytes) row->policy.unpack(value);
}

void RowReplay::note_commit(const std::string& source) {
    if (std::string transaction = transaction_of(source); !transaction.empty()) {
        commits_[std::move(transaction)] = operation_ms_;
    }
}

bool RowReplay::apply(const container::CreateSegment& create) {
    const Lsn lsn{create.segment.number()};
    if (phase_ == Phase::kBefore || lsn <= snapshot_.head.lsn) {
        if (!transaction_of(create.name).empty()) earlier_transactions_[create.segment] = create.name;
        return is_included();
    }
    if ((lsn_ && lsn != next(*lsn_)) || !fits_topic(create.segment) || !names_.insert(create.name).second) return false;
    if (!lsn_) lsn_ = lsn;
    Row& row = rows_[create.segment];
    row.key = create.segment;
    row.name = create.name;
    row.policy = create.policy;
    row.newest = lsn;
    change(row);
    return true;
}

bool RowReplay::apply(const container::Append& append) {
    Row* const row = find(append.segment);
    const std::int64_t end = append.offset + data_bytes_;
    const bool is_foreign = row == nullptr ? append.segment.number() > snapshot_.head.lsn.number()
                                           : end > row->tiered_end && (append.offset < row->tiered_end ||
                                                                       (phase_ == Phase::kBefore && end > row->length));
    if (is_foreign) foreign_.insert({append.segment.number(), append.offset, end});
    if (row == nullptr) return is_deleted(append.segment);
    if (is_included() && append.offset + data_bytes_ <= row->length) {
        if (!locate(*row, append.offset, data_bytes_)) return false;
    } else if (phase_ != Phase::kBefore) {
        const bool follows = append.offset == row->length || MR_MUTANT("recover.replay_past_a_gap");
        if (!follows || row->sealed || row->merged || !fits_topic(row->key) || !locate(*row, row->length, data_bytes_))
            return false;
        change(*row);
        row->length += data_bytes_;
        note_growth(*row);
    }
    set(append.segment, append.writer, append.event_number);
    return true;
}

bool RowReplay::apply(const container::SealSegment& seal) {
    Row* const row = find(seal.segment);
    if (row == nullptr || phase_ == Phase::kBefore) return is_deleted(seal.segment);
    if (seal.length != row->length) return false;
    if (row->sealed) return is_included();
    if (!fits_topic(row->key)) return false;
    change(*row);
    row->sealed = true;
    return true;
}

bool RowReplay::apply(const container::DeleteSegment& remove) {
    Row* const row = find(remove.segment);
    if (row == nullptr || phase_ == Phase::kBefore) return is_deleted(remove.segment);
    if (row->merged || !fits_topic(row->key)) return false;
    change(*row);
    names_.erase(row->name);
    rows_.erase(remove.segment);
    topics_.segments.erase(remove.segment);
    return true;
}

bool RowReplay::apply(const container::TruncateSegment& truncate) {
    Row* const row = find(truncate.segment);
    if (row == nullptr || phase_ == Phase::kBefore) return is_deleted(truncate.segment);
    const container::SegmentFrames* const frames = truncate.topic ? topics_.find(row->key) : nullptr;
    if (frames != nullptr ? truncate.topic->number <= frames->truncations : truncate.start_offset <= row->start_offset)
        return is_included();
    const std::int64_t highest = row->length == 0 ? kCopyStartMax : row->length;
    if (truncate.start_offset > highest || row->merged || !fits_topic(row->key)) return false;
    change(*row);
    row->length = std::max(row->length, truncate.start_offset);
    row->start_offset = truncate.start_offset;
    return true;
}

bool RowReplay::apply(const container::SetAttribute& attribute) {
    const Row* const row = find(attribute.segment);
    if (row == nullptr) return is_deleted(attribute.segment);
    if (row->sealed && !is_included()) return false;
    set(attribute.segment, attribute.attribute, attribute.value);
    return true;
}

bool RowReplay::apply(const container::MergeSegment& merge) {
    Row* const target = find(merge.target);
    Row* const source = find(merge.source);
    if (source == nullptr || source->merged || phase_ == Phase::kBefore) {
        if (!is_deleted(merge.source)) return false;
        if (target != nullptr && merge.offset >= target->tiered_end && merge.offset < located_end(*target))
            return false;
        const auto earlier = earlier_transactions_.find(merge.source);
        if (earlier != earlier_transactions_.end()) note_commit(earlier->second);
    } else {
        if (target == nullptr || target == source || target->sealed || target->merged ||
            merge.offset != target->length || merge.length != source->length || source->start_offset != 0 ||
            !fits_topic(target->key, source->key)) {
            return false;
        }
        change(*target);
        target->length += merge.length;
        note_growth(*target);
        source->merged = container::MergedInto{merge.target, merge.offset, Lsn{}};
        sources_.push_back(merge.source);
        names_.erase(source->name);
        note_commit(source->name);
    }
    for (const auto& [id, value] : merge.attributes) set(merge.target, id, value);
    return true;
}

bool RowReplay::apply(const container::ConfigurePartition& configure) {
    Row* const row = find(configure.segment);
    if (row == nullptr || phase_ == Phase::kBefore) return is_deleted(configure.segment);
    if (!fits_topic(row->key)) return false;
    const container::Partition& partition = *topics_.partitions.find(topics_.find(row->key)->partition);
    if (configure.settings.version <= partition.spec.settings.version) return is_included();
    change(*row);
    return true;
}

bool RowReplay::apply(const container::ChangePartition& changing) {
    Row* const row = find(changing.segment);
    if (row == nullptr || phase_ == Phase::kBefore) return is_deleted(changing.segment);
    const container::SegmentFrames* const frames = topics_.find(row->key);
    const container::Partition* const partition =
        frames != nullptr ? topics_.partitions.find(frames->partition) : nullptr;
    if (partition != nullptr && changing.change.number <= partition->changes) return is_included();
    if (!fits_topic(row->key)) return false;
    change(*row);
    return true;
}

bool RowReplay::apply(const container::ObjectPlanned& planned) {
    if (phase_ == Phase::kBefore && planned.object == name_) phase_ = Phase::kAround;
    return true;
}

// The log has the window's bytes too, and a later snapshot may have removed its object.
bool RowReplay::apply(const container::WindowTiered& tiered) {
    // An owner keeps the plan of a snapshot that failed. Later windows can then truncate that plan away.
    const bool may_follow_plan = tiered.object == container::ObjectId{} || tiered.object > name_;
    if (phase_ == Phase::kBefore && tiered.cursor == snapshot_.head.cursor && may_follow_plan) phase_ = Phase::kAround;
    return !lsn_ || tiered.cursor.lsn <= *lsn_;
}

container::Snapshot RowReplay::finish(bool is_whole, Commits& commits) && {
    if (is_whole || newest_ms_ > snapshot_.head.wall_ms) catch_up();
    for (const SegmentKey key : sources_) {
        Row source = std::move(rows_.extract(key).mapped());
        close_extents(source);
        Row* const target = find(source.merged->target);
        // A part of a source may end inside a large event.
        if (target == nullptr || (source.tiered_end < source.length && !MR_MUTANT("recover.half_a_merge"))) continue;
        for (TieredExtent extent : source.extents) {
            extent.offset += source.merged->offset;
            target->extents.push_back(extent);
        }
    }
    for (auto& [key, row] : rows_) {
        close_extents(row);
        std::erase_if(row.values, [](const auto& one) { return one.second == container::kNoAttributeValue; });
        row.attributes.assign(row.values.begin(), row.values.end());
        snapshot_.segments.push_back(std::move(row));
    }
    topics_.write(snapshot_.segments, snapshot_.parts);
    snapshot_.head.lsn = std::max(snapshot_.head.lsn, lsn_.value_or(Lsn{}));
    snapshot_.head.wall_ms = std::max(snapshot_.head.wall_ms, newest_ms_);
    commits.merge(commits_);
    return std::move(snapshot_);
}

}  // namespace millrace::recovery
