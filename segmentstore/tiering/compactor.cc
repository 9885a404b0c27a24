// SPDX-License-Identifier: Apache-2.0
//
// The compactor's loop, and the steps that its jobs share.
#include "segmentstore/tiering/compactor.h"

#include <algorithm>
#include <utility>

#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/tiering/object_writer.h"

namespace millrace::tiering {

using container::ObjectTable;

namespace {

// An object that a job could not handle rests for this many times max_age, which is an hour by default.
constexpr int kSetAsideAges = 12;
// A first lack of space ends the graces and makes the jobs smaller, which usually helps.
constexpr int kLacksOfSpaceReported = 4;
// On a full storage, an idle compactor looks for dead bytes after this many times `retry`.
constexpr int kUrgentLookRetries = 5;
constexpr std::string_view kLacksSpace = "compaction lacks space: ";

}  // namespace

void Compactor::wake() {
    idle_ = false;
    wake_.notify_all();
}

void Compactor::retry_soon() {
    std::erase_if(set_aside_, [](const auto& entry) { return entry.second.lacked_space; });
    retry_soon_ = true;
    wake();
}

void Compactor::erase_now() {
    parts_.table.finish_window();
    for (const auto& [id, object] : objects().objects()) {
        const bool is_unmeasured = object.in_use() && object.role == ObjectTable::Role::kData && object.bytes == 0;
        if (object.dead_since != container::Lsn{} || object.dead_bytes() > 0 || is_unmeasured ||
            std::ranges::find(outputs_, id) != outputs_.end()) {
            objects().find(id)->dirty_since_ms = ObjectTable::kEraseNow;
        }
    }
    set_aside_.clear();  // an operator may have restored them
    wake();
}

std::string Compactor::trouble() const {
    if (!failure_.empty()) return failure_;
    for (const auto& [id, entry] : set_aside_) {
        if (!entry.reason.empty() && is_in_use(id)) return entry.reason;
    }
    return {};
}

Task<void> Compactor::run() {
    TieredContainer& container = parts_.steps.container();
    const Backoff first_pause{options_.retry, 32 * options_.retry};
    Backoff pause = first_pause;
    std::uint64_t jobs_seen = 0;
    // The writers of the previous owner get time to connect again.
    past_due_ = parts_.clock.now() + options_.max_age / 8;
    parts_.steps.postpone_compression(options_.max_age / 8);
    while (!container.stopped()) {
        const std::optional<CompactionJob> job = next_job();
        if (!job || job->kind == CompactionJob::Kind::kReclaim || job->kind == CompactionJob::Kind::kJoin ||
            job->kind == CompactionJob::Kind::kCompress)
            is_reclaiming_ = job && job->is_urgent;
        if (!is_reclaiming_) reclaimed_bytes_ = 0;
        if (!job) {
            failure_.clear();
            lacks_of_space_ = 0;
            // A job that lacked space may never be due again, so its objects must not wait for it to succeed.
            std::erase_if(set_aside_, [this](const auto& entry) {
                return entry.second.lacked_space && !is_set_aside(entry.first);
            });
            idle_ = true;
            parts_.on_progress();
            MonotonicTime look = parts_.clock.now() + options_.max_age;
            if (parts_.needs_space()) look = std::min(look, parts_.clock.now() + kUrgentLookRetries * options_.retry);
            if (parts_.steps.compress_from > parts_.clock.now()) look = std::min(look, parts_.steps.compress_from);
            if (std::exchange(has_more_past_, false)) look = parts_.clock.now();
            for (const auto& [id, entry] : set_aside_) {
                if (entry.until > parts_.clock.now()) look = std::min(look, entry.until);
            }
            co_await wake_.wait_until(parts_.clock, look);
            continue;
        }
        idle_ = false;
        retry_soon_ = false;
        job_began_ms_ = now_ms();
        const Result<void> done = co_await do_job(*job);
        place_.reset();
        if (container.stopped()) co_return;
        co_await abandon_outputs(done);
        parts_.on_progress();
        if (done) {
            // Only a job that wrote something shows that the storage works again.
            if (std::exchange(jobs_seen, jobs_) != jobs_) {
                failure_.clear();
                lacks_of_space_ = 0;
                pause = first_pause;
                if (job->is_urgent && is_frugal(options_)) co_await wait_for_removal(job->objects);
            }
            co_await turns_.rest();
            continue;
        }
        if (!done.error().is(ErrorCode::kNoSpace) || note_lack_of_space(*job, done.error())) {
            parts_.metrics.compaction_failures.add();
            if (std::exchange(failure_, done.error().to_string()).empty()) {
                MR_LOG_WARN("compaction failed; will try again", {"container", to_string(parts_.steps.id())},
                            {"reason", failure_});
            }
        }
        const MonotonicTime soon = parts_.clock.now() + options_.retry;
        const MonotonicTime later = parts_.clock.now() + pause.next();
        while (!container.stopped() && parts_.clock.now() < (retry_soon_ ? soon : later))
            co_await wake_.wait_until(parts_.clock, retry_soon_ ? soon : later);
    }
}

// The next copy must not take the space of the snapshot that lets these objects go. The mover reports its own failures.
Task<void> Compactor::wait_for_removal(const std::vector<ObjectId>& sources) {
    constexpr std::chrono::milliseconds kPollEvery{20};
    const auto is_replaced = [this](ObjectId id) { return objects().find(id) != nullptr && !is_in_use(id); };
    const MonotonicTime latest = parts_.clock.now() + kUrgentLookRetries * options_.retry;
    while (check_running() && parts_.clock.now() < latest && std::ranges::any_of(sources, is_replaced))
        co_await wake_.wait_until(parts_.clock, parts_.clock.now() + kPollEvery);
}

bool Compactor::note_lack_of_space(const CompactionJob& job, const Error& error) {
    if (!parts_.steps.container().full() && !MR_MUTANT("compaction.waits_for_own_grace")) parts_.on_no_space();
    lacks_of_space_ = std::min(lacks_of_space_ + 1, kLacksOfSpaceReported);
    if (lacks_of_space_ < kLacksOfSpaceReported) return false;
    // Another job may need less space. An urgent one is the smallest already, and its objects must stay due.
    if (!job.is_urgent) {
        for (const ObjectId id : job.objects)
            set_aside_[id] = {parts_.clock.now() + options_.max_age, std::string{kLacksSpace} + error.detail(), true};
    }
    return true;
}

std::optional<CompactionJob> Compactor::next_job() {
    if (parts_.steps.container().full()) return std::nullopt;
    const std::int64_t now = now_ms();
    follow_clock(now);
    std::erase_if(set_aside_, [this](const auto& entry) { return !is_in_use(entry.first); });
    if (auto job = next_reopening()) return with_shelves(job);
    // Two such looks in a row could keep all other jobs waiting.
    looked_for_past_ = !looked_for_past_ && parts_.clock.now() >= past_due_;
    if (looked_for_past_) return CompactionJob{CompactionJob::Kind::kPast, {}};
    const CompactionJob shelving{CompactionJob::Kind::kShelve, {}};
    looked_for_sealed_ = !looked_for_sealed_ && parts_.clock.now() >= shelving_due_ && may_shelve();
    if (looked_for_sealed_) return shelving;
    const std::optional<CompactionJob> job = choose_job(
        {objects(), parts_.table.size(), now, [this](ObjectId id) { return is_set_aside(id); }, parts_.needs_space(),
         lacks_of_space_ > 0, reclaimed_bytes_, &parts_.table.shelves(), may_compress()},
        options_);
    if (!job && has_more_to_shelve_) return shelving;
    return with_shelves(job);
}

// An early erasure costs only a copy, so bytes of unknown age count as old.
void Compactor::follow_clock(std::int64_t now_ms) {
    constexpr std::int64_t kJitterMs = 100;
    const auto in_ms = [](auto time) { return std::chrono::floor<std::chrono::milliseconds>(time).count(); };
    const std::int64_t offset_ms = now_ms - in_ms(parts_.clock.now().time_since_epoch());
    const std::int64_t set_back_ms = std::exchange(wall_offset_ms_, offset_ms).value_or(offset_ms) - offset_ms;
    for (const auto& [id, object] : objects().objects()) {
        std::int64_t since_ms = object.dirty_since_ms;
        if (since_ms <= ObjectTable::kLongAgo) continue;
        if (!MR_MUTANT("compaction.erasure_follows_clock")) {
            if (set_back_ms > kJitterMs) since_ms -= set_back_ms;
            if (since_ms > now_ms + in_ms(options_.max_age)) since_ms = ObjectTable::kLongAgo;
        }
        since_ms = std::max(std::min(since_ms, now_ms), ObjectTable::kLongAgo);
        if (since_ms != object.dirty_since_ms) objects().find(id)->dirty_since_ms = since_ms;
    }
}

Task<Result<void>> Compactor::do_job(const CompactionJob& job) {
    using enum CompactionJob::Kind;
    if (job.kind == kMeasure) co_return co_await measure(job);
    if (job.kind == kShelve) co_return co_await shelve(job);
    if (job.kind == kCompress) co_return co_await compress(job);
    co_return co_await rewrite(job);
}

Task<Result<void>> Compactor::rewrite(const CompactionJob& job) {
    using enum CompactionJob::Kind;
    MR_CO_TRY(const bool can_go_on, co_await take_back_users(job));
    if (!can_go_on) co_return ok();
    if (job.kind == kIndex) co_return co_await make_index(job);
    if (job.kind == kOpen) co_return co_await open_index(job);
    MR_CO_TRY_VOID(co_await (job.kind == kPast ? store_past(job) : copy(job)));
    // A merge can take extents away from under a job. The object then gets one more try soon, and rare ones afterwards.
    for (const ObjectId id : job.objects) {
        if (!is_in_use(id) || is_set_aside(id)) continue;
        MR_PROBE("compaction.source_stays");
        const auto [entry, is_first] = set_aside_.try_emplace(id);
        entry->second.until = parts_.clock.now() + (is_first ? options_.retry : kSetAsideAges * options_.max_age);
    }
    co_return ok();
}

Task<Result<void>> Compactor::measure(const CompactionJob& job) {
    for (const ObjectId id : job.objects) {
        const Result<ObjectFooter> footer = co_await read_footer(*parts_.storage, parts_.steps.name_of(id));
        MR_CO_TRY_VOID(check_running());
        // An object with a damaged footer may still have intact extents, so it counts as having a dead byte.
        if (!footer && !footer.error().is(ErrorCode::kCorrupt)) {
            MR_CO_TRY_VOID(co_await skip_unreadable(id, footer.error()));
            continue;
        }
        if (!is_in_use(id)) continue;
        MR_PROBE("compaction.measured");
        const container::Lsn lsn = parts_.table.begin_rearranging(now_ms());
        Object& object = *objects().find(id);
        object.bytes = footer ? std::max(footer->bytes(), object.live_bytes) : object.live_bytes + 1;
        object.saved_bytes = footer ? footer->saved_bytes() : 0;
        const bool is_urgent = object.dirty_since_ms == ObjectTable::kEraseNow;
        objects().settle(id, is_urgent ? ObjectTable::kEraseNow : ObjectTable::kLongAgo, lsn);
    }
    co_return ok();
}

bool Compactor::is_in_use(ObjectId id) const {
    const Object* const object = parts_.table.objects().find(id);
    return object != nullptr && object->in_use();
}

bool Compactor::is_set_aside(ObjectId id) const {
    const auto found = set_aside_.find(id);
    return found != set_aside_.end() && parts_.clock.now() < found->second.until;
}

Result<void> Compactor::check_running() const {
    if (parts_.steps.container().stopped()) return Error{ErrorCode::kClosed, "the container stopped"};
    return ok();
}

Task<Result<void>> Compactor::visit_segments(std::function<void(const std::shared_ptr<container::Segment>&)> visit) {
    turns_.begin();
    for (std::optional next{container::SegmentKey{}}; next;) {
        MR_CO_TRY_VOID(check_running());
        parts_.table.by_key().visit_from(*std::exchange(next, std::nullopt), [&](const auto& segment) {
            visit(segment);
            if (turns_.is_over()) next = container::SegmentKey{segment->key.number() + 1};
            return !next;
        });
        if (next) co_await turns_.rest();
    }
    co_return ok();
}

Task<Result<std::vector<Compactor::Share>>> Compactor::shares_of(const std::vector<ObjectId>& sources) {
    std::vector<Share> shares;
    MR_CO_TRY_VOID(co_await visit_segments([&](const std::shared_ptr<container::Segment>& segment) {
        for (const container::TieredExtent& extent : segment->tiered.extents()) {
            if (!std::ranges::binary_search(sources, extent.object)) continue;
            if (shares.empty() || shares.back().segment != segment) shares.push_back({segment, {}});
            shares.back().extents.push_back(extent);
        }
    }));
    co_return shares;
}

Task<Result<void>> Compactor::queue_up(std::uint64_t bytes) {
    // A container that closes must leave the queue at once, so the place is polled.
    constexpr std::chrono::milliseconds kPollEvery{10};
    if (bytes < Pace::kEvenWriteBytes) co_return ok();
    place_.emplace(parts_.pace);
    while (check_running() && !place_->is_first())
        co_await wake_.wait_until(parts_.clock, parts_.clock.now() + kPollEvery);
    co_return check_running();
}

Task<Result<void>> Compactor::pay(std::size_t bytes) {
    std::chrono::duration<double> work{static_cast<double>(bytes) /
                                       static_cast<double>(options_.compaction_bytes_per_second)};
    // A backlog quarters the rate, but on a full storage the backlog waits for this job.
    if (is_reclaiming_ && parts_.pace.is_urgent()) work /= 4;
    const MonotonicTime until =
        parts_.pace.book_compaction(parts_.clock.now(), std::chrono::duration_cast<std::chrono::nanoseconds>(work));
    while (check_running() && parts_.clock.now() < until) co_await wake_.wait_until(parts_.clock, until);
    turns_.begin();
    co_return check_running();
}

Task<Result<void>> Compactor::skip_unreadable(ObjectId id, Error error) {
    if (error.is(ErrorCode::kUnavailable) || error.is(ErrorCode::kClosed) || error.is(ErrorCode::kTimedOut))
        co_return error;
    // A new owner may have removed the object, and so may this one, after a deletion.
    MR_CO_TRY_VOID(co_await parts_.steps.container().prove_ownership());
    if (!is_in_use(id) || is_set_aside(id)) co_return ok();
    MR_PROBE("compaction.skipped_unreadable");
    if (storage::is_refusal(error))
        parts_.table.damage().add_refused(id, error.detail());
    else if (objects().find(id)->role != ObjectTable::Role::kIndex)
        parts_.table.damage().suspect(id);
    parts_.metrics.compaction_failures.add();
    SetAside& entry = set_aside_[id];
    entry.until = parts_.clock.now() + kSetAsideAges * options_.max_age;
    entry.lacked_space = false;
    const std::string reason =
        "object " + parts_.steps.name_of(id).to_string() + " cannot be read: " + error.to_string();
    if (std::exchange(entry.reason, reason).empty()) {
        MR_LOG_WARN("compaction skips an object", {"container", to_string(parts_.steps.id())}, {"reason", reason});
    }
    co_return ok();
}

Task<Result<container::ObjectId>> Compactor::plan() {
    MR_CO_TRY(const ObjectId id, co_await parts_.steps.compacted.make(parts_.log.epoch()));
    outputs_.push_back(id);
    if (MR_RARE("compaction.lingers_with_object_planned"))
        co_await sleep_for(parts_.clock, std::chrono::milliseconds{20});
    MR_CO_TRY_VOID(check_running());
    co_return id;
}

Task<Result<void>> Compactor::before_finish() {
    // An owner that was replaced must not make an object visible.
    MR_CO_TRY_VOID(co_await parts_.steps.container().prove_ownership());
    parts_.steps.compacted.use_up();
    has_part_ = false;
    co_return ok();
}

Task<Result<void>> Compactor::after_finish() {
    if (MR_RARE("compaction.lingers_with_object_stored"))
        co_await sleep_for(parts_.clock, std::chrono::milliseconds{20});
    co_return check_running();
}

Task<Result<std::unique_ptr<BodyWriter>>> Compactor::create_body(ObjectKind kind, ObjectId id) {
    auto created = co_await BodyWriter::create(*parts_.storage, {kind, parts_.steps.name_of(id)});
    if (!created && created.error().is(ErrorCode::kAlreadyExists)) parts_.steps.compacted.use_up();
    has_part_ = created.ok();
    co_return created;
}

Task<Result<void>> Compactor::finish_body(BodyWriter& writer) {
    MR_CO_TRY_VOID(co_await before_finish());
    const Result<void> finished = co_await writer.finish();
    parts_.steps.compacted.note_finish(outputs_.back(), finished, writer.was_repeated());
    MR_CO_TRY_VOID(finished);
    co_return co_await after_finish();
}

void Compactor::add_output(Object object) {
    object.written = true;
    object.dirty_since_ms = objects().find(object.id)->dirty_since_ms;
    objects().put(object);
}

void Compactor::settle_outputs(const CompactionJob& job, container::Lsn lsn) {
    for (const ObjectId id : outputs_) {
        const Object& output = *objects().find(id);
        if (!output.written) continue;
        // The job copied only live bytes, so any dead ones have died since it began.
        const bool is_urgent = output.dirty_since_ms == ObjectTable::kEraseNow;
        objects().settle(id, is_urgent ? ObjectTable::kEraseNow : std::max(job_began_ms_, ObjectTable::kLongAgo), lsn);
    }
    for (const ObjectId id : job.objects) {
        Object* const source = objects().find(id);
        if (source == nullptr || source->dead_since != lsn) continue;
        source->replaced_ms = std::max<std::int64_t>(now_ms(), 1);
        parts_.steps.grace_ends[id] = parts_.clock.now() + options_.grace;
    }
    ++jobs_;
}

// A removal can take effect long after its error, and would then destroy whatever a later job has written under that
// name. So a name either serves the next job, or is removed, but never both.
Task<void> Compactor::abandon_outputs(const Result<void>& outcome) {
    // A full storage drops the part by itself.
    const bool has_part = std::exchange(has_part_, false) && (outcome || !outcome.error().is(ErrorCode::kNoSpace));
    for (const ObjectId id : std::exchange(outputs_, {})) {
        Object* const output = objects().find(id);
        if (output == nullptr || output->written) continue;
        if (parts_.steps.compacted.is_unused(id)) {
            const bool removes = MR_MUTANT("compaction.reuse_removed_name");
            if (!has_part || removes) {
                // The next job uses the name, so that an outage does not fill the log with plans.
                output->dirty_since_ms = 0;
                if (removes) (void)co_await parts_.storage->remove(parts_.steps.name_of(id));
                continue;
            }
            parts_.steps.compacted.use_up();
        }
        MR_PROBE("compaction.output_abandoned");
        objects().abandon(id, parts_.table.begin_rearranging(now_ms()));
    }
}

}  // namespace millrace::tiering
