// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/cleaner.h"

#include <algorithm>
#include <utility>

#include "common/model/store_attributes.h"
#include "common/runtime/beat.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/container/topic_outcomes.h"
#include "segmentstore/state/partitions.h"
#include "segmentstore/topics/front_positions.h"
#include "segmentstore/topics/front_writer.h"
#include "segmentstore/topics/partition_view.h"
#include "segmentstore/topics/transactions.h"

namespace millrace::topics {

namespace {

using std::chrono::milliseconds;

// While a tail waits for its compaction lag, the cleaner looks at it at least this often.
constexpr milliseconds kLaggingCheckMax = std::chrono::minutes{10};
// So many fronts of up to this size share a window. They wait only briefly, because a truncation voids a front.
constexpr std::size_t kSharingFrontsMax = 256;
constexpr std::int64_t kSharingFrontBytes = 1024 * 1024;
constexpr std::chrono::seconds kSharingWait{5};

std::int64_t in_ms(std::chrono::nanoseconds time) { return std::chrono::duration_cast<milliseconds>(time).count(); }

// The events from here on have not been through a cleaning.
EventPosition tail_begin(const container::SegmentFrames& frames) {
    const TopicCut& start = frames.start;
    return start.event <= frames.front_times.skipped_until ? std::min(start.event, start.frame.event) : start.event;
}

// Whether the segment has records that no cleaning has seen. Aborted ones have no events.
bool has_tail(const container::SegmentFrames& frames) {
    const TopicCut& start = frames.start;
    return frames.end.event > tail_begin(frames) ||
           (frames.has_transactions && frames.end.stored > start.frame.stored &&
            frames.end.offset > std::max(start.offset, start.frame.offset));
}

// Whether another segment may have older records than this one's front, which no cleaning has seen.
bool follows_uncleaned(const container::Container& container, const container::Segment& segment) {
    const PartitionView view{container, frames_of(segment).partition};
    const RecordOffset front_end = frames_of(segment).start.frame.offset;
    // An open transaction has no events yet, and a scale may have diverted it to a later segment.
    if (view.status != Status::kOk || view.stable < front_end) return true;
    // Stream clients also get shelved records below the partition's start. Empty segments never leave their shelves.
    const auto& shelved = container.shelves().partitions();
    if (const auto found = shelved.find(view.name); found != shelved.end()) {
        if (found->second.event_bytes > 0 || (found->second.stored_bytes > 0 && view.needs_shelves(view.start)))
            return true;
    }
    return std::ranges::any_of(view.partition->segments, [&](container::SegmentKey key) {
        const SegmentHandle other = container.find(key);
        const container::SegmentFrames& frames = frames_of(*other);
        // A cleaning moves only the first frame of the start.
        const RecordOffset first = has_clean_front(container, *other) ? frames.start.frame.offset : frames.start.offset;
        return key != segment.key && first < front_end && has_tail(frames);
    });
}

// A transaction that ends later holds the first frame back. Aborted ones may follow it, and they have no events.
bool may_store_cut_aborts(const container::SegmentFrames& frames) {
    const TopicCut& start = frames.start;
    return frames.has_transactions && start.event == start.frame.event && start.offset > start.frame.offset;
}

}  // namespace

Cleaner::Cleaner(CleanerShared& shared, container::Container& container)
    : shared_{shared}, container_{container}, rounds_{shared.options.erase_every, shared.runtime.clock.now()} {
    gate_.spawn(shared_.runtime.executor, [this] { return run(); });
}

Cleaner::~Cleaner() { MR_CHECK(gate_.inside() == 0); }

Task<void> Cleaner::close() {
    gate_.shut();
    work_.notify_all();
    shared_.queue_changed.notify_all();
    return gate_.close();
}

std::vector<SegmentHandle> Cleaner::candidates() const {
    std::vector<SegmentHandle> segments;
    for (const auto& [name, partition] : container_.partitions().all()) {
        const auto first = std::ssize(segments);
        for (const container::SegmentKey key : partition.segments) {
            SegmentHandle segment = container_.find(key);
            const container::SegmentFrames& frames = frames_of(*segment);
            if (partition.spec.settings.compacts || frames.front != container::SegmentKey{} ||
                frames.start.event > frames.start.frame.event || may_store_cut_aborts(frames))
                segments.push_back(std::move(segment));
        }
        // A cleaning rewrites the older fronts that have its keys. So first cleanings begin with the newest segment.
        std::ranges::sort(segments.begin() + first, segments.end(), {}, [this](const SegmentHandle& one) {
            const bool is_first = !has_clean_front(container_, *one);
            return std::pair{!is_first, is_first ? ~one->key.number() : one->key.number()};
        });
    }
    return segments;
}

void Cleaner::raise(Urgency urgency) {
    if (container_.stopped()) return;
    for (const SegmentHandle& segment : candidates()) {
        Note& note = notes_[segment->key];
        note.urgency = std::max(note.urgency, urgency);
        ++note.raised;
        note.not_before = {};
    }
}

void Cleaner::erase() {
    raise(Urgency::kNow);
    has_work_ = true;
    work_.notify_all();
}

bool Cleaner::is_erasing() const {
    return std::ranges::any_of(notes_, [](const auto& one) { return one.second.urgency == Urgency::kNow; });
}

std::string Cleaner::erasure_obstacle() const {
    if (container_.stopped()) return "it has stopped";
    for (const auto& [key, note] : notes_) {
        if (note.urgency != Urgency::kNow) continue;
        return note.failure.empty() ? "its topics are being cleaned" : note.failure;
    }
    return "";
}

std::string Cleaner::trouble() const {
    for (const auto& [key, note] : notes_) {
        if (!note.failure.empty()) return "container " + to_string(container_.id()) + ": " + note.failure;
    }
    const bool works = !shared_.queue.empty() && shared_.queue.front().first == this;
    if (works && container_.is_space_short() && shared_.credits.log_short() && !is_erasing())
        return "the cleaning of a topic waits for room. Run 'millrace storage erase', which may use the reserve";
    return "";
}

Task<void> Cleaner::run() {
    Clock& clock = shared_.runtime.clock;
    while (!gate_.closed() && !container_.stopped()) {
        if (clock.now() >= rounds_.due()) {
            rounds_.restart(clock.now());
            raise(Urgency::kRound);
        }
        const std::vector<SegmentHandle> segments = candidates();
        std::map<container::SegmentKey, Note> notes;
        for (const SegmentHandle& segment : segments) notes[segment->key] = std::move(notes_[segment->key]);
        notes_ = std::move(notes);
        for (std::size_t served = 0; served < segments.size() && !container_.stopped();)
            served += co_await serve_some(std::span{segments}.subspan(served));
        if (container_.stopped()) co_return;
        // On whole seconds, the containers of a loop share their wake-ups.
        const auto beat = std::min<std::chrono::nanoseconds>(shared_.options.check_every, std::chrono::seconds{1});
        const MonotonicTime next = std::min(next_beat(clock, beat) - beat + shared_.options.check_every, rounds_.due());
        if (!has_work_ && !gate_.closed()) co_await work_.wait_until(clock, next);
        has_work_ = false;
    }
}

Task<std::size_t> Cleaner::serve_some(std::span<const SegmentHandle> segments) {
    Clock& clock = shared_.runtime.clock;
    collects_until_ = clock.now() + kSharingWait;
    Gate serving;
    std::size_t count = 0;
    while (count < segments.size() && serving.inside() < kSharingFrontsMax && clock.now() < collects_until_) {
        const SegmentHandle& segment = segments[count++];
        if (clock.now() < notes_.at(segment->key).not_before) continue;
        ++busy_;
        serving.spawn(shared_.runtime.executor, [this, segment]() -> Task<void> {
            if (!container_.stopped() && !segment->committed.deleted) co_await serve(segment);
            --busy_;
            less_busy_.notify_all();
        });
        while (busy_ > 0) co_await less_busy_.wait();
    }
    collects_until_ = clock.now();
    collected_.notify_all();
    co_await serving.close();
    co_return count;
}

Task<void> Cleaner::share_window(container::SegmentKey segment, std::int64_t front_bytes) {
    // On a full disk, each switch frees the room for the next front.
    if (front_bytes > kSharingFrontBytes || container_.is_space_short()) co_return;
    Clock& clock = shared_.runtime.clock;
    leave_queue(segment);
    --busy_;
    less_busy_.notify_all();
    while (clock.now() < collects_until_) co_await collected_.wait_until(clock, collects_until_);
    ++busy_;
}

Task<void> Cleaner::serve(SegmentHandle segment) {
    // Only run() removes notes, so the reference stays valid.
    Note& note = notes_.at(segment->key);
    const std::uint64_t raised = note.raised;
    const Result<void> cleaned = co_await clean(segment, note.urgency);
    leave_queue(segment->key);
    note.was_overtaken = !cleaned && cleaned.error().is(ErrorCode::kNotFound);
    if (cleaned) {
        note.failure.clear();
        // A call of erase() during the cleaning covers newer records.
        if (note.raised == raised || MR_MUTANT("topics.erasure_joins_cleaning")) note.urgency = Urgency::kRoutine;
        co_return;
    }
    note.not_before = {};
    if (container_.stopped() || cleaned.error().is(ErrorCode::kClosed) || cleaned.error().is(ErrorCode::kNotFound))
        co_return;
    shared_.metrics.failures.add();
    note.not_before = shared_.runtime.clock.now() + kChecksAfterFailure * shared_.options.check_every;
    const std::string failure = "segment '" + segment->name + "' cannot be cleaned: " + cleaned.error().detail();
    if (std::exchange(note.failure, failure).empty()) {
        MR_LOG_WARN("a topic's partition cannot be cleaned now", {"segment", segment->name},
                    {"reason", cleaned.error().to_string()});
    }
}

Task<Result<void>> Cleaner::wait_for_turn(container::SegmentKey segment) {
    const std::pair<const Cleaner*, container::SegmentKey> mine{this, segment};
    if (std::ranges::find(shared_.queue, mine) == shared_.queue.end()) shared_.queue.push_back(mine);
    while (shared_.queue.front() != mine && !gate_.closed()) co_await shared_.queue_changed.wait();
    if (gate_.closed() || container_.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
    co_return ok();
}

void Cleaner::leave_queue(container::SegmentKey segment) {
    if (shared_.queue.remove({this, segment}) > 0) shared_.queue_changed.notify_all();
}

Task<Result<void>> Cleaner::take_back_shelved(std::string partition, Urgency urgency) {
    for (RecordOffset from{0}; PartitionView{container_, partition}.needs_shelves(from);) {
        MR_CO_TRY(const SegmentWindow window, co_await load_window(container_, partition, from));
        for (const SegmentHandle& segment : window.segments) {
            if (notes_.contains(segment->key) || !segment->committed.sealed) continue;
            // Any operation takes a segment back, and this one changes nothing.
            const container::SegmentFrames& frames = segment->topic->admitted;
            if (frames.front != container::SegmentKey{}) continue;
            container::FrontTimes times = frames.front_times;
            times.is_uncut = !frames.was_cut();
            const container::Outcome taken =
                container_.topics().switch_front(*segment, nullptr, frames.start, frames.start, times);
            bool is_settled = false;
            if (taken.status == container::Status::kOk) is_settled = co_await container_.wait_settled(taken.depends_on);
            if (!is_settled) co_return Error{ErrorCode::kNotFound, "a paged-out segment cannot be loaded now"};
            notes_[segment->key].urgency = urgency;
            has_work_ = true;
        }
        from = window.until;
    }
    co_return ok();
}

Task<Result<void>> Cleaner::clean(SegmentHandle segment, Urgency urgency) {
    const container::SegmentFrames& frames = frames_of(*segment);
    const PartitionSettings settings = partition_of(container_, *segment).spec.settings;
    if (const container::Partition& partition = partition_of(container_, *segment);
        settings.compacts && partition.segments.size() + partition.shelved > 1) {
        if (partition.segments.back() == segment->key)
            MR_CO_TRY_VOID(co_await take_back_shelved(frames.partition, urgency));
        if (segment->committed.deleted) co_return ok();
    }
    MR_CO_TRY(const std::optional<EventPosition> until, co_await due_part_of_tail(segment, settings, urgency));
    const auto is_ahead = [&] { return until && *until >= std::max(tail_begin(frames), frames.start.frame.event); };
    StoredPosition limit{0};
    EventPosition limit_event{0};
    if (is_ahead()) {
        StoredFrames stored{container_, segment, 64 * 1024};
        MR_CO_TRY(const TopicPlace due, co_await find_place(stored, *until));
        MR_CO_TRY(const TopicPlace decided, co_await first_pending(stored, due));
        limit = decided.stored;
        limit_event = decided.event;
    }
    const CleaningHooks hooks{[this] { return is_erasing(); },
                              [this, key = segment->key](std::int64_t bytes) { return share_window(key, bytes); }};
    // A cleaning may stop early because its memory is full. The next one goes on from there.
    for (std::optional<TopicCut> before; !segment->committed.deleted && before != frames.start;) {
        before = frames.start;
        // A front with the rest of a batch belongs to the tail, unless it also has batches that may still commit.
        const SegmentHandle front = front_of(container_, *segment);
        const bool has_rest = frames.start.event < frames.start.frame.event && !frames_of(*front).has_transactions;
        const bool tail_is_due = is_ahead() && (limit > frames.start.frame.stored || has_rest);
        const bool erases = urgency != Urgency::kRoutine && !MR_MUTANT("topics.cut_batch_stays");
        bool cut_is_due = stores_cut_batch(container_, *segment) && (tail_is_due || erases);
        bool front_is_due = false;
        CleaningRules rules = rules_for(*segment, urgency, front_is_due);
        rules.until = tail_is_due ? std::max(limit, frames.start.frame.stored) : frames.start.frame.stored;
        // Frequent truncations would void each long cleaning.
        rules.is_brief = notes_.at(segment->key).was_overtaken;
        if (!tail_is_due && !cut_is_due && !front_is_due) break;
        MR_CO_TRY_VOID(co_await wait_for_turn(segment->key));
        if (segment->committed.deleted || frames.start != *before) continue;
        if (partition_of(container_, *segment).spec.settings != settings)
            co_return Error{ErrorCode::kNotFound, "the topic's settings have changed"};
        if (cut_is_due) {
            const Result<void> cut = co_await finish_cut(shared_, container_, segment, hooks);
            // A loss can rule out a front with event positions. A cleaning that passes the cut needs none.
            const bool cleans_instead = !cut && cut.error().is(ErrorCode::kFailedPrecondition) && tail_is_due &&
                                        limit_event >= frames.start.event;
            if (!cleans_instead) MR_CO_TRY_VOID(cut);
            if (cleans_instead && (segment->committed.deleted || frames.start != *before ||
                                   partition_of(container_, *segment).spec.settings != settings))
                co_return Error{ErrorCode::kNotFound, "the segment has changed during the cleaning"};
            cut_is_due = !cleans_instead;
        }
        if (cut_is_due) {
            before.reset();
        } else {
            MR_CO_TRY_VOID(co_await clean_records(shared_, container_, segment, rules, hooks));
            notes_.at(segment->key).was_overtaken = false;
            if (tail_is_due) notes_.at(segment->key).tail_since.reset();
        }
        leave_queue(segment->key);
    }
    const auto has_cut_aborts = [&] { return !segment->committed.deleted && may_store_cut_aborts(frames); };
    if (urgency == Urgency::kRoutine || !has_cut_aborts()) co_return ok();
    MR_CO_TRY_VOID(co_await wait_for_turn(segment->key));
    if (has_cut_aborts()) MR_CO_TRY_VOID(co_await finish_cut(shared_, container_, segment, hooks));
    co_return ok();
}

CleaningRules Cleaner::rules_for(const container::Segment& segment, Urgency urgency, bool& is_due) const {
    const container::Partition& partition = partition_of(container_, segment);
    const PartitionSettings& settings = partition.spec.settings;
    const container::SegmentFrames& frames = frames_of(segment);
    const SegmentHandle front = front_of(container_, segment);
    CleaningRules rules;
    is_due = (front || settings.compacts) && lacks_positions(container_, segment);
    if (urgency != Urgency::kNow) rules.last = partition.end + -1;
    if (!has_clean_front(container_, segment)) return rules;
    // A tombstone must stay while an older segment may have its key.
    if (settings.compacts && frames.front_times.due_ms > 0 && !follows_uncleaned(container_, segment)) {
        rules.tombstones_expire_ms = std::max<std::int64_t>(wall_ms(), 0) - settings.delete_retention_ms;
        // Without the margin, a front whose tombstones expire one by one would be rewritten at every check.
        const std::int64_t margin_ms = urgency == Urgency::kRoutine ? settings.delete_retention_ms / 4 : 0;
        is_due = is_due || rules.tombstones_expire_ms >= frames.front_times.due_ms + margin_ms;
    }
    if (settings.compacts && frames.front_times.due_ms == kOnlyLastIsDue && urgency != Urgency::kRoutine)
        is_due = is_due || urgency == Urgency::kNow || frames_of(*front).end.offset < partition.end;
    is_due = is_due || (urgency != Urgency::kRoutine && frames_of(*front).start.offset < frames.start.offset);
    // Stream readers miss the intact records that a lost list has named, until a cleaning lists them again.
    is_due = is_due || (urgency != Urgency::kRoutine && has_lost_lists(container_, segment));
    return rules;
}

Task<Result<std::optional<EventPosition>>> Cleaner::due_part_of_tail(SegmentHandle segment, PartitionSettings settings,
                                                                     Urgency urgency) {
    const container::SegmentFrames& frames = frames_of(*segment);
    const CleanerOptions& options = shared_.options;
    const MonotonicTime now = shared_.runtime.clock.now();
    const std::optional<EventPosition> nothing;
    Note& note = notes_.at(segment->key);
    if (!settings.compacts || !has_tail(frames)) {
        note.tail_since.reset();
        co_return nothing;
    }
    if (!note.tail_since) note.tail_since = now;
    // A sealed tail never grows. Any other must pay for the rewrite of all fronts.
    std::int64_t enough = 0;
    if (!segment->committed.sealed) {
        for (const container::SegmentKey key : partition_of(container_, *segment).segments) {
            if (const SegmentHandle front = front_of(container_, *container_.find(key))) enough += front->live_bytes();
        }
    }
    enough = std::max(enough, options.tail_bytes_min);
    const bool is_urgent =
        urgency != Urgency::kRoutine || in_ms(now - *note.tail_since) >= settings.max_compaction_lag_ms;
    if (!is_urgent && segment->live_bytes() < enough) co_return nothing;

    std::int64_t spared_ms = std::min(in_ms(options.tail_kept), settings.max_compaction_lag_ms);
    if (urgency == Urgency::kRound) spared_ms = std::min(spared_ms, in_ms(options.erase_every / 16));
    if (urgency == Urgency::kNow) spared_ms = 0;
    if (!MR_MUTANT("topics.cleans_within_lag")) spared_ms = std::max(spared_ms, settings.min_compaction_lag_ms);
    if (spared_ms == 0) co_return frames.end.event;
    note.not_before = now + std::min(milliseconds{spared_ms / 8}, kLaggingCheckMax);
    // The time index knows only events, so aborted records alone age from the cleaner's first look at them.
    if (frames.end.event == tail_begin(frames))
        co_return in_ms(now - *note.tail_since) >= spared_ms ? frames.end.event : nothing;

    // The time index has the server's time, so a producer's timestamps cannot hasten or delay a cleaning.
    const std::int64_t time_ms = std::max<std::int64_t>(std::max<std::int64_t>(wall_ms(), 0) - spared_ms, 0);
    const std::vector<container::AttributeId> ids{{offset_at_attribute(time_ms).bytes}};
    while (container_.must_recall(segment->name, ids)) MR_CO_TRY_VOID(co_await container_.recall(segment->name, ids));
    const container::AttributeOutcome found = container_.offset_at(segment->name, time_ms);
    if (found.status != container::Status::kOk || segment->admitted.deleted)
        co_return Error{ErrorCode::kNotFound, "the segment is gone"};
    const EventPosition until = std::min(EventPosition{found.value}, frames.end.event);
    // The start is ahead of the time index while a truncation commits.
    if (until <= tail_begin(segment->topic->admitted)) co_return nothing;
    if (is_urgent) co_return until;
    StoredFrames stored{container_, segment, 64 * 1024};
    MR_CO_TRY(const TopicPlace place, co_await find_place(stored, until));
    co_return place.stored - frames.start.frame.stored >= enough ? until : nothing;
}

}  // namespace millrace::topics
