// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/replaced_records.h"

#include <algorithm>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/topics/transactions.h"

namespace millrace::topics {

namespace {

constexpr std::size_t kKeysAhead = 1024 * 1024;
constexpr std::chrono::milliseconds kLargeMapPoll{100};

}  // namespace

Task<Result<TopicPlace>> ReplacedRecords::find(CleaningRules rules, std::function<Task<Result<void>>()> on_full_map) {
    until_ = rules.until;
    const EndSearch::Visit note_abort = [this](const TopicPlace&, const FrameHead& abort) {
        aborted_.emplace(std::pair{abort.producer.id, *abort.offset}, abort.begun_at);
    };
    MR_CO_TRY_VOID(co_await visit_ends(tail_, {false, start_.frame.stored, until_}, note_abort));
    MR_CO_TRY(TopicPlace until, co_await map_first_keys());
    if (!is_mapped(until) && shared_.options.large_map != nullptr) {
        keys_.reset();
        for (large_map_.emplace(*shared_.options.large_map); !large_map_->is_first();) {
            if (container_.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
            co_await sleep_for(shared_.runtime.clock, kLargeMapPoll);
        }
        MR_CO_TRY(until, co_await map_first_keys());
    }
    while (!is_mapped(until) && !rules.is_brief) {
        MR_CO_TRY_VOID(co_await on_full_map());
        MR_CO_TRY_VOID(co_await mark_replaced(until));
        if (walked_ > shared_.options.marked_records_max) break;
        MR_PROBE("topics.maps_next_part");
        make_map();
        MR_CO_TRY(until, co_await map_keys_of(segment_, until, true));
    }
    co_return until;
}

void ReplacedRecords::make_map() {
    const container::SegmentFrames& state = frames_of(*segment_);
    // Each record has at least eight event bytes.
    const auto records = std::min(state.end.offset - start_.offset, (state.end.event - start_.event) / 8);
    Random& random = shared_.runtime.random;
    keys_.emplace(Hash128{random.next(), random.next()},
                  large_map_ ? shared_.options.large_map->bytes() : shared_.options.key_map_bytes,
                  static_cast<std::size_t>(std::max<std::int64_t>(records, 0)));
}

Task<Result<TopicPlace>> ReplacedRecords::map_first_keys() {
    make_map();
    if (front_ && !front_is_clean_ && !MR_MUTANT("topics.cut_batch_counts_as_clean"))
        MR_CO_TRY_VOID(co_await map_keys_of(front_, frames_of(*front_).start.frame, false));
    co_return co_await map_keys_of(segment_, start_.frame, true);
}

Task<Result<void>> ReplacedRecords::mark_replaced(TopicPlace until) {
    if (container_.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    if (frames_of(*segment_).start != start_)
        co_return Error{ErrorCode::kNotFound, "the segment was truncated during the cleaning"};
    walked_ = 0;
    if (front_) {
        const container::SegmentFrames& old = frames_of(*front_);
        MR_CO_TRY_VOID(co_await mark_replaced_of(front_, old.start.frame, old.end.stored));
    }
    MR_CO_TRY_VOID(co_await mark_replaced_of(segment_, start_.frame, until.stored));
    MR_CO_TRY_VOID(check_walk(walked_));
    numbered_ = walked_;
    co_return ok();
}

Task<Result<void>> ReplacedRecords::mark_replaced_of(SegmentHandle holder, TopicPlace place, StoredPosition end) {
    StoredFrames frames{container_, std::move(holder), kKeysAhead};
    std::uint64_t number = 0;
    const auto mark = [&](RecordOffset offset, const kafka::Record& record) {
        if (number >= shared_.options.marked_records_max) return false;
        if (record.key && !is_marked(number) && keys_->is_replaced(*record.key, offset)) {
            if (number / kMarksInBlock >= marks_.size()) marks_.resize(number / kMarksInBlock + 1);
            marks_[number / kMarksInBlock].set(number % kMarksInBlock);
        }
        ++number;
        return true;
    };
    for (FrameHead head; place.stored < end; place = container::place_after(place, head)) {
        while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
        for (number = walked_; !is_aborted(head) && !records_.each(frames, place, head, mark); number = walked_)
            MR_CO_TRY_VOID(co_await frames.load());
        walked_ += static_cast<std::uint64_t>(head.records);
        if (turns_.is_over()) co_await turns_.rest();
    }
    co_return ok();
}

bool ReplacedRecords::is_marked(std::uint64_t number) const {
    return number / kMarksInBlock < marks_.size() && marks_[number / kMarksInBlock][number % kMarksInBlock];
}

Result<void> ReplacedRecords::check_walk(std::uint64_t records) const {
    if (!numbered_ || *numbered_ == records || MR_MUTANT("topics.marks_outlast_loss")) return ok();
    return Error{ErrorCode::kNotFound, "a loss was accepted during the cleaning"};
}

Task<Result<TopicPlace>> ReplacedRecords::map_keys_of(SegmentHandle holder, TopicPlace place, bool may_stop) {
    StoredFrames frames{container_, std::move(holder), kKeysAhead};
    const auto note = [this](RecordOffset offset, const kafka::Record& record) {
        if (record.key) keys_->put(*record.key, offset);
        return true;
    };
    // The first batch is always taken, or a cleaning could make no progress.
    bool has_records = false;
    for (FrameHead head; !frames.is_end(place) && !(may_stop && place.stored >= until_);) {
        while (!frames.head(place, head)) MR_CO_TRY_VOID(co_await frames.load());
        const TopicPlace after = container::place_after(place, head);
        if (may_stop && has_records && !keys_->has_room(static_cast<std::size_t>(head.records))) {
            MR_PROBE("topics.key_map_is_full");
            break;
        }
        while (!is_aborted(head) && !records_.each(frames, place, head, note)) MR_CO_TRY_VOID(co_await frames.load());
        has_records = has_records || head.records > 0;
        if (numbered_) *numbered_ += static_cast<std::uint64_t>(head.records);
        place = after;
        if (turns_.is_over()) co_await turns_.rest();
    }
    co_return place;
}

Task<Result<bool>> ReplacedRecords::compare_keys(SegmentHandle front) {
    StoredFrames frames{container_, std::move(front), kKeysAhead};
    bool has_replaced = false;
    const auto compare = [&](RecordOffset offset, const kafka::Record& record) {
        if (!record.key || !keys_->is_replaced(*record.key, RecordOffset{-1})) return true;
        if (keys_->is_replaced(*record.key, offset))
            has_replaced = true;
        else
            keys_->put(*record.key, offset);
        return true;
    };
    FrameHead head;
    for (TopicPlace place = frames.state().start.frame; !frames.is_end(place);
         place = container::place_after(place, head)) {
        while (!frames.head(place, head) || !records_.each(frames, place, head, compare))
            MR_CO_TRY_VOID(co_await frames.load());
        if (turns_.is_over()) co_await turns_.rest();
    }
    co_return has_replaced;
}

bool ReplacedRecords::is_aborted(const FrameHead& head) const {
    if (!head.is_transactional() || MR_MUTANT("topics.cleaner_keeps_aborted")) return false;
    const auto next = aborted_.lower_bound({head.producer.id, *head.offset});
    return next != aborted_.end() && next->first.first == head.producer.id && next->second <= *head.offset;
}

}  // namespace millrace::topics
