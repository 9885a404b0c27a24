// SPDX-License-Identifier: Apache-2.0
#include "controller/backup/stream_history.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "controller/store/partitions.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/values.h"

namespace millrace::controller::backup {

using records::StreamRecord;

namespace {

stream::Epoch even_epoch(StreamEpoch number, const std::vector<std::int32_t>& numbers, std::int64_t created_ms) {
    stream::Epoch epoch{number, number, created_ms, {}};
    const std::vector<KeyRange> ranges = stream::even_ranges(numbers.size());
    for (std::size_t i = 0; i < numbers.size(); ++i) {
        epoch.segments.push_back({SegmentId::of(numbers[i], number), ranges[i]});
    }
    return epoch;
}

}  // namespace

Result<StreamHistory> StreamHistory::read(const Tree& copy, const StreamName& name, StreamRecord record) {
    MR_TRY_VOID(store::check_sound(record));
    StreamHistory history;
    history.record_ = std::move(record);
    StreamRecord& now = history.record_;
    MR_TRY_VOID(history.find_first_epoch(copy, name));
    const auto first = static_cast<std::int32_t>(now.first_epoch());
    std::optional<stream::Epoch> base;
    std::optional<stream::Epoch> before;
    for (std::int32_t number = first; number <= history.epoch().number(); ++number) {
        const auto unfit = [number] {
            return Error{ErrorCode::kCorrupt, "epoch " + std::to_string(number) + " is missing or does not fit"};
        };
        records::EpochRecord epoch = now.current();
        if (number < history.epoch().number()) {
            const auto node = copy.find(store::epoch_path(name, number).node);
            if (node == copy.end()) return unfit();
            MR_TRY(epoch, store::parsed<records::EpochRecord>(node->first, node->second.value));
            history.past_.push_back(epoch);
        }
        if (std::cmp_not_equal(epoch.epoch(), number) || (!before && !epoch.full())) return unfit();
        // The copy may have the record of one stream and the epochs of a later one of the same name.
        const auto is_known = [&before](std::int64_t id) { return before && before->find(SegmentId{id}) != nullptr; };
        if ((number == 0 || number > first) && !std::ranges::all_of(epoch.sealed(), is_known)) return unfit();
        MR_TRY(before, store::follow(before.value_or(stream::Epoch{}), epoch));
        MR_TRY_VOID(stream::check_tiles(before->segments));
        const auto is_born = [number](const stream::Segment& one) {
            return one.id.epoch().number() >= 0 && one.id.epoch().number() <= number;
        };
        if (!std::ranges::all_of(before->segments, is_born)) return unfit();
        history.note_segments(store::to_segments(epoch.segments()));
        if (!base) base = before;
    }
    if (now.has_scale()) {
        for (const records::EpochRecord& added : store::epochs_of_scale(now)) {
            const stream::Epoch next = store::to_epoch(added);
            MR_TRY_VOID(stream::check_tiles(next.segments));
            history.advance(next, store::to_ids(added.sealed()));
        }
    }
    history.read_prelude(copy, name);
    history.note_segments(store::unlisted_segments(now));
    if (std::cmp_greater(now.next_number(), kSegmentNumberMax) || history.first_number() < 0) {
        return Error{ErrorCode::kCorrupt, "its segment numbers are out of range"};
    }
    MR_TRY_VOID(history.resolve_head());
    if (first > 0 && !(history.head_ && history.head_->at_or_after(stream::Cut::before(*base)))) {
        return Error{ErrorCode::kCorrupt, "epoch " + std::to_string(first - 1) + " is missing or does not fit"};
    }
    // A controller finishes an update, which needs no particular state of the segments.
    if (!now.has_update()) {
        const bool sealed = now.state() == StreamRecord::SEALED || now.state() == StreamRecord::SEALING;
        now.set_state(sealed ? StreamRecord::SEALED : StreamRecord::ACTIVE);
        now.clear_intent();
    }
    return history;
}

// The stream may have dropped more epochs while the copy was being made. That does no harm if its head has passed them.
Result<void> StreamHistory::find_first_epoch(const Tree& copy, const StreamName& name) {
    const auto recorded = static_cast<std::int32_t>(record_.first_epoch());
    std::int32_t first = epoch().number();
    while (first > recorded && copy.contains(store::epoch_path(name, first - 1).node)) --first;
    const Error missing{ErrorCode::kCorrupt, "epoch " + std::to_string(first - 1) + " is missing or does not fit"};
    first = (first + store::kEpochsPerChunk - 1) / store::kEpochsPerChunk * store::kEpochsPerChunk;
    if (first > epoch().number()) return missing;
    record_.set_first_epoch(static_cast<std::uint32_t>(first));
    if (first == 0) return ok();
    const auto node = copy.find(store::epoch_path(name, 0).node);
    if (node == copy.end()) return Error{ErrorCode::kCorrupt, "epoch 0 is missing"};
    MR_TRY(origin_, store::parsed<records::EpochRecord>(node->first, node->second.value));
    const std::vector<stream::Segment> segments = store::to_segments(origin_->segments());
    MR_TRY_VOID(stream::check_tiles(segments));
    const auto is_first = [](const stream::Segment& one) { return one.id.epoch() == StreamEpoch{0}; };
    if (origin_->epoch() != 0 || !origin_->full() || !std::ranges::all_of(segments, is_first))
        return Error{ErrorCode::kCorrupt, "epoch 0 does not fit"};
    note_segments(segments);
    return ok();
}

Result<void> StreamHistory::resolve_head() {
    const records::StreamCutRecord& head = record_.head();
    if (head.segments().empty()) return ok();
    std::vector<stream::CutEntry> entries;
    for (int i = 0; i < head.segments_size(); ++i) {
        const auto segment = segments_.find(SegmentId{head.segments(i)});
        if (segment == segments_.end()) return Error{ErrorCode::kCorrupt, "its head lies in an unknown segment"};
        entries.push_back({{segment->first, segment->second}, head.offsets(i)});
    }
    MR_TRY(head_, stream::Cut::of(std::move(entries)));
    return ok();
}

StreamHistory StreamHistory::blank(records::ConfigRecord config, std::int64_t now_ms) {
    StreamHistory history;
    history.record_.set_state(StreamRecord::ACTIVE);
    history.record_.set_created_ms(now_ms);
    *history.record_.mutable_config() = std::move(config);
    return history;
}

Result<std::map<SegmentId, SegmentId>> StreamHistory::extend(const std::set<SegmentId>& later, std::int64_t now_ms) {
    const records::ConfigRecord& config = record_.config();
    // The protocol's scale type 0 means a fixed number of segments.
    const int wanted =
        std::clamp(config.scale_type() == 0 ? config.min_segments()
                                            : std::max(config.min_segments(), record_.current().segments_size()),
                   1, static_cast<int>(stream::kMaxSegments));
    std::map<StreamEpoch, std::vector<std::int32_t>> epochs;
    for (const SegmentId id : later) {
        epochs[id.epoch()].push_back(id.number());
        record_.set_next_number(std::max(record_.next_number(), static_cast<std::uint32_t>(id.number()) + 1));
    }
    const auto is_too_wide = [](const auto& one) { return one.second.size() > stream::kMaxSegments; };
    if (epoch().number() + 2 * (std::ssize(epochs) + 1) > stream::kMaxEpoch ||
        std::ssize(epochs) > stream::kKeptEpochsMax || std::ranges::any_of(epochs, is_too_wide)) {
        return Error{ErrorCode::kTooLarge, "its segments exceed the limits of a stream"};
    }
    std::map<SegmentId, SegmentId> renamed;
    for (const auto& [old_epoch, numbers] : epochs) {
        replace_all(numbers, now_ms);
        for (const std::int32_t number : numbers)
            renamed[SegmentId::of(number, old_epoch)] = SegmentId::of(number, epoch());
    }
    // A single segment has all keys anyway. Byte streams and state synchronizers rely on keeping theirs.
    if (wanted > 1 || record_.current().segments_size() > 1) replace_all(new_numbers(wanted), now_ms);
    return renamed;
}

void StreamHistory::seal() {
    record_.set_state(StreamRecord::SEALED);
    record_.clear_intent();
}

std::vector<std::int32_t> StreamHistory::new_numbers(int count) {
    std::vector<std::int32_t> numbers(static_cast<std::size_t>(count));
    std::iota(numbers.begin(), numbers.end(), static_cast<std::int32_t>(record_.next_number()));
    record_.set_next_number(record_.next_number() + static_cast<std::uint32_t>(count));
    return numbers;
}

void StreamHistory::replace_all(const std::vector<std::int32_t>& numbers, std::int64_t now_ms) {
    if (!record_.has_current()) {
        const stream::Epoch first = even_epoch(StreamEpoch{0}, numbers, now_ms);
        *record_.mutable_current() = store::to_record(first, {});
        return note_segments(first.segments);
    }
    // A segment waits only for those that overlap its keys. An empty one with all keys makes it wait for the whole
    // epoch.
    if (numbers.size() > 1 && record_.current().segments_size() > 1) replace_all(new_numbers(1), now_ms);
    std::vector<SegmentId> sealed;
    for (const auto& segment : record_.current().segments()) sealed.push_back(store::to_segment(segment).id);
    std::ranges::sort(sealed);
    advance(even_epoch(next(epoch()), numbers, std::max(now_ms, record_.current().created_ms() + 1)), sealed);
}

void StreamHistory::advance(const stream::Epoch& next, const std::vector<SegmentId>& sealed) {
    past_.push_back(store::to_history(record_.current()));
    *record_.mutable_current() = store::to_record(next, sealed);
    note_segments(next.segments);
}

void StreamHistory::note_segments(const std::vector<stream::Segment>& segments) {
    for (const stream::Segment& segment : segments) {
        segments_.emplace(segment.id, segment.range);
        record_.set_next_number(std::max(record_.next_number(), static_cast<std::uint32_t>(segment.id.number()) + 1));
    }
}

std::map<SegmentId, std::int64_t> StreamHistory::readable() const {
    std::map<SegmentId, std::int64_t> starts;
    for (const auto& [id, range] : segments_) {
        if (!head_ || head_->reading({id, range}) != stream::Reading::kDone) starts.emplace(id, 0);
    }
    if (!head_) return starts;
    for (const stream::CutEntry& entry : head_->entries())
        starts[entry.segment.id] = std::max<std::int64_t>(entry.offset, 0);
    return starts;
}

void StreamHistory::raise_head(const std::map<SegmentId, std::int64_t>& starts, const std::set<SegmentId>& filled) {
    std::optional<StreamEpoch> newest_truncated;
    for (const auto& [id, start] : readable()) {
        if (starts.at(id) > start) newest_truncated = id.epoch();
    }
    if (!newest_truncated) return;
    records::StreamCutRecord& head = *record_.mutable_head();
    const StreamEpoch earliest = head_ ? head_->last_epoch() : StreamEpoch{0};
    stream::Epoch shape;
    const auto is_filled = [&filled](std::int64_t id) { return filled.contains(SegmentId{id}); };
    std::optional<stream::Epoch> reached;
    for (std::size_t i = 0; std::cmp_less_equal(record_.first_epoch() + i, newest_truncated->number()); ++i) {
        const records::EpochRecord& epoch = i < past_.size() ? past_[i] : record_.current();
        if (std::ranges::any_of(epoch.sealed(), is_filled)) break;
        shape = store::follow(shape, epoch).value();
        if (shape.epoch >= earliest) reached = shape;
    }
    if (reached) {
        head.Clear();
        std::ranges::sort(reached->segments);
        for (const stream::Segment& segment : reached->segments) {
            head.add_segments(segment.id.value);
            head.add_offsets(0);
        }
    }
    for (int i = 0; i < head.segments_size(); ++i) {
        const auto start = starts.find(SegmentId{head.segments(i)});
        if (head.offsets(i) >= 0 && start != starts.end()) head.set_offsets(i, start->second);
    }
    resolve_head().value();
}

void StreamHistory::write(const StreamName& name, std::uint64_t nonce, Tree& into) const {
    StreamRecord record = record_;
    record.set_nonce(nonce);
    record.clear_lost_transactions();
    if (origin_) into[store::epoch_path(name, 0).node].value = store::stored(*origin_);
    for (const records::EpochRecord& epoch : past_) {
        into[store::epoch_path(name, static_cast<std::int32_t>(epoch.epoch())).node].value = store::stored(epoch);
    }
    for (std::uint32_t page = 0; page < record.topic().prelude().pages(); ++page)
        into[store::prelude_page_path(name, page)].value = store::stored(prelude_.at(page));
    if (record.has_update()) into.try_emplace(store::intent_path(name).node);
    if (store::has_retention(record))
        into[store::retention_path(name).node].value = store::stored(store::no_cuts(record));
    into[store::stream_path(name).node].value = store::stored(std::move(record));
}

}  // namespace millrace::controller::backup
