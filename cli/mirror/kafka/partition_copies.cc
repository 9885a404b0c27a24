// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/partition_copies.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "cli/mirror/copy_calls.h"
#include "cli/mirror/kafka/ages.h"
#include "common/base/error_reasons.h"
#include "common/model/copy.h"
#include "common/runtime/at_once.h"
#include "common/runtime/backoff.h"

namespace millrace::mirror {
namespace {

using std::chrono::milliseconds;

// The reader pauses beyond this, however many partitions there are.
constexpr std::size_t kBufferedBytesMax = 32 * 1024 * 1024;
// A run joins a request only below this size, so that a request always fits into a frame.
constexpr std::size_t kRequestBytesMax = 4 * 1024 * 1024;
// Each comparison reads a batch again. The pause bounds that work, and lets small runs share a request.
constexpr milliseconds kWitnessPause{100};
// No broker drops a tombstone sooner, and the mirror needs some seconds to notice that a copy is complete.
constexpr std::int64_t kTombstoneLifeMinMs = 10'000;
// This exceeds the usual time between two readings of the settings, so a backlog with many gaps does not wait.
constexpr std::chrono::seconds kSettingsAgeMax{15};

// The store expands each batch to check it, so that size counts too.
std::size_t weight_of(const Run& run) { return std::max(run.bytes, run.batches.size()); }

std::int64_t tombstone_life_ms(const PartitionCopy& partition) {
    const TopicCopy& topic = partition.topic;
    const std::int64_t present_ms =
        topic.compacts() ? std::max(number_of(topic.settings, "delete.retention.ms"), kTombstoneLifeMinMs)
                         : Note::kForever;
    // A longer life holds only for new tombstones. The older ones matter until the copy has them, unless it is empty.
    if (!partition.note || !partition.note->last || partition.complete_ms >= topic.settings_since_ms) return present_ms;
    return std::min(present_ms, partition.note->tombstone_life_ms);
}

std::string partition_title(const PartitionCopy& partition) {
    return "partition " + std::to_string(partition.name.index);
}

Error another_mirror() {
    return {ErrorCode::kVersionMismatch, "another mirror writes this mirror topic too. Stop one of them"};
}

// Explains why the reader could not go on at `position`.
Error judge_outside(PartitionCopy& partition, std::int64_t position, Bounds bounds) {
    if (bounds.end < position) {
        return made_anew("its " + partition_title(partition) + " ends at offset " + std::to_string(bounds.end) +
                         ", and the mirror topic's at " + std::to_string(position));
    }
    if (bounds.start <= position) return {ErrorCode::kUnavailable, "the source's partition is changing its leader"};
    // Only the target knows whether this is a loss: another mirror may have copied the records, or the copy is new.
    partition.newest->bounds.start = bounds.start;
    return {ErrorCode::kUnavailable, "the source's start has moved"};
}

void reach_goal(PartitionCopy& partition) {
    for (const auto& sighting : {partition.goal, partition.newest}) {
        if (!sighting || !partition.note || partition.end < sighting->bounds.end) continue;
        partition.complete_ms = std::max(partition.complete_ms, sighting->wall_ms);
        partition.reached = std::max(partition.reached, sighting->at);
        partition.goal.reset();
    }
    if (!partition.goal && partition.newest && partition.end < partition.newest->bounds.end)
        partition.goal = partition.newest;
    if (partition.note && partition.newest && partition.end >= partition.newest->bounds.end) partition.origin.reset();
}

}  // namespace

void TopicCopy::adopt(const records::Copy& copy) {
    skipped_offsets = 0;
    for (const records::CopySkip& skip : copy.skipped()) {
        skipped_offsets += static_cast<std::uint64_t>(skip.end() - skip.begin());
        const auto index = static_cast<std::size_t>(skip.partition());
        if (!skip.is_cleaned() && index < partitions.size())
            partitions[index].hole = std::max(partitions[index].hole, skip.end());
    }
}

Error made_anew(const std::string& evidence) {
    return {ErrorCode::kInvalidArgument,
            "the source's topic was made anew, or has lost records: " + evidence +
                ". Mirror into another scope, or delete the mirror topic. '--finish --source-lost' keeps it as it is"};
}

PartitionCopies::PartitionCopies(Context context, std::unique_ptr<SourceReader> reader,
                                 std::unique_ptr<SourceWitness> witness, SchemaIds saw_schemas)
    : context_{std::move(context)},
      saw_schemas_{std::move(saw_schemas)},
      reader_{std::move(reader)},
      witness_{std::move(witness)} {}

std::int64_t PartitionCopies::wall_ms() const {
    return std::chrono::duration_cast<milliseconds>(clock().wall_now().time_since_epoch()).count();
}

void PartitionCopies::start(PartitionCopy& partition) {
    const Executor& executor = context_.target.runtime.executor;
    if (partitions_.empty()) {
        gate_.spawn(executor, [this] { return read_all(); });
        gate_.spawn(executor, [this] { return confirm_held(); });
    }
    partitions_[partition.name] = &partition;
    gate_.spawn(executor, [this, &partition] { return keep_following(partition); });
}

void PartitionCopies::note_sighting(PartitionCopy& partition, const PartitionCopy::Sighting& sighting) {
    partition.newest = sighting;
    partition.changed.notify_all();
    reach_goal(partition);
    if (partition.order == 0 || !partition.note) return;
    // An idle partition appends nothing, so it would not notice that the target was restored from a backup.
    if (partition.asked_on != calls_.lost_links() && !partition.fault)
        partition.fault = Error{ErrorCode::kUnavailable, "a connection to the target has broken"};
    // A start beyond the copy's end may be a loss. It must not wipe out the copy before the reader has found that.
    const std::int64_t start = sighting.bounds.start;
    bool truncates = partition.follows_start(context_) && start > partition.start && start <= partition.end;
    // Another mirror may have left a hole before this one resumed, which shows with the next settings.
    if (truncates && partition.topic.settings_asked_at < partition.ordered_at) {
        partition.topic.wants_settings = true;
        truncates = false;
    }
    const Note& note = *partition.note;
    const std::int64_t life_ms = tombstone_life_ms(partition);
    const bool renews_note =
        life_ms != note.tombstone_life_ms || partition.complete_ms - note.complete_ms > life_ms / 4;
    if (truncates || renews_note) hold(partition, {partition.name, partition.order, {.start = truncates ? start : 0}});
}

void PartitionCopies::stop(TopicCopy& topic, Progress::State state, std::string cause) {
    if (!topic.runs()) return;
    topic.state = state;
    topic.trouble = std::move(cause);
    for (PartitionCopy& partition : topic.partitions) partition.changed.notify_all();
}

Task<void> PartitionCopies::close() {
    gate_.shut();
    freed_.notify_all();
    held_more_.notify_all();
    for (const auto& [name, partition] : partitions_) partition->changed.notify_all();
    co_await calls_.close();
    co_await gate_.close();
}

Task<void> PartitionCopies::read_all() {
    while (!gate_.closed()) {
        if (buffered_bytes_ > kBufferedBytesMax) {
            co_await freed_.wait();
            continue;
        }
        SourceReader::Deliveries read = co_await run_blocking(
            reader_thread_, [this, orders = std::exchange(orders_, {})] { return reader_->read(orders); });
        if (saw_schemas_ && !read.schema_ids.empty()) saw_schemas_(read.schema_ids);
        for (SourceReader::Delivery& delivery : read.all) {
            PartitionCopy& partition = *partitions_.at(delivery.partition);
            if (delivery.order == partition.order) hold(partition, std::move(delivery));
        }
    }
}

void PartitionCopies::hold(PartitionCopy& partition, SourceReader::Delivery delivery) {
    buffered_bytes_ += delivery.run.batches.size();
    held_bytes_ += delivery.run.batches.size();
    held_.push_back({&partition, std::move(delivery)});
    held_more_.notify_all();
}

void PartitionCopies::free(const Run& run) {
    buffered_bytes_ -= run.batches.size();
    freed_.notify_all();
}

Task<std::map<const TopicCopy*, Error>> PartitionCopies::ask_witness(std::vector<PartitionCopy*> partitions) {
    std::erase_if(partitions, [](const PartitionCopy* one) { return !one->confirmed.last || !one->topic.runs(); });
    std::vector<SourceWitness::Claim> claims;
    claims.reserve(partitions.size());
    for (const PartitionCopy* const one : partitions)
        claims.push_back({one->name, *one->confirmed.last, one->confirmed.end, one->topic.compacts()});
    const std::vector<Result<bool>> verdicts =
        co_await run_blocking(witness_thread_, [&] { return witness_->confirm(claims); });
    std::map<const TopicCopy*, Error> failures;
    for (std::size_t i = 0; i < partitions.size(); ++i) {
        if (!verdicts[i]) failures.emplace(&partitions[i]->topic, verdicts[i].error());
        if (!verdicts[i] || *verdicts[i]) continue;
        const Error cause =
            made_anew("its " + partition_title(*partitions[i]) + " differs from the mirror topic's at offset " +
                      std::to_string(claims[i].last.offset));
        stop(partitions[i]->topic, Progress::State::kStopped, cause.detail());
    }
    co_return failures;
}

Task<Result<void>> PartitionCopies::confirm(std::vector<PartitionCopy*> partitions) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const auto failures = co_await ask_witness(std::move(partitions));
    co_return failures.empty() ? ok() : failures.begin()->second;
}

// The copy's own writers may have raised its ends since the finish, but its notes still name the last copied records.
Task<Result<bool>> PartitionCopies::lacks_records(const TopicCopy& topic, std::vector<SegmentId> segments,
                                                  std::map<PartitionName, Bounds> source) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    std::vector<PartitionName> names;
    for (const auto& [name, bounds] : source) {
        if (bounds.start >= bounds.end) continue;
        if (std::cmp_greater_equal(name.index, segments.size())) co_return true;
        names.push_back(name);
    }
    std::vector<SourceWitness::Claim> has_last;
    std::vector<SourceWitness::Claim> has_no_more;
    const auto read_note = [&](const PartitionName& name) -> Task<Result<void>> {
        wire::CopyBatches question;
        question.expected_end = -1;
        const SegmentId segment = segments[static_cast<std::size_t>(name.index)];
        MR_CO_TRY(const wire::BatchesCopied reply,
                  co_await calls_.call(topic.stream, segment, std::move(question), true));
        Note note;
        if (!reply.note.empty()) {
            MR_CO_TRY(note, Note::decode(reply.note));
        }
        const Bounds bounds = source.at(name);
        if (note.last) has_last.push_back({name, *note.last, note.last->offset + 1, topic.compacts()});
        // Markers and aborted records may follow the last one. The witness agrees with a claim about a compacted
        // topic if it finds no record, and any record differs from this anchor.
        const std::int64_t next = std::max(bounds.start, note.last ? note.last->offset + 1 : 0);
        if (next < bounds.end) has_no_more.push_back({name, Anchor{next, 0}, bounds.end, true});
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(names), read_note, 16));
    for (const auto* const claims : {&has_last, &has_no_more}) {
        const std::vector<Result<bool>> verdicts =
            co_await run_blocking(witness_thread_, [&] { return witness_->confirm(*claims); });
        for (const Result<bool>& verdict : verdicts) {
            if (!verdict) co_return verdict.error();
            if (!*verdict) co_return true;
        }
    }
    co_return false;
}

// The witness reads after the reader has read. So if it finds an old record, the runs came from the same topic.
Task<void> PartitionCopies::confirm_held() {
    MonotonicTime next = clock().now();
    while (!gate_.closed()) {
        if (held_.empty() || (clock().now() < next && held_bytes_ < kBufferedBytesMax / 4)) {
            co_await held_more_.wait_until(clock(), held_.empty() ? clock().now() + std::chrono::hours{1} : next);
            continue;
        }
        std::vector<Held> all = std::exchange(held_, {});
        held_bytes_ = 0;
        // One partition vouches for its topic, but each proves itself once after it has resumed.
        std::set<PartitionCopy*> asked;
        std::set<TopicCopy*> vouched;
        for (const auto& [partition, delivery] : all) {
            if (partition->confirmed.last && (vouched.insert(&partition->topic).second || !partition->is_confirmed))
                asked.insert(partition);
        }
        for (const Held& held : all) {
            if (!vouched.insert(&held.partition->topic).second) continue;
            auto& others = held.partition->topic.partitions;
            const auto other =
                std::ranges::find_if(others, [](const auto& one) { return one.confirmed.last.has_value(); });
            if (other != others.end()) asked.insert(&*other);
        }
        const MonotonicTime began = clock().now();
        const auto failures = co_await ask_witness({asked.begin(), asked.end()});
        next = began + kWitnessPause;
        for (Held& held : all) {
            if (const auto failure = failures.find(&held.partition->topic); failure != failures.end()) {
                free(std::exchange(held.delivery.run, {}));
                held.delivery.fault = failure->second;
            }
            release(std::move(held));
        }
    }
}

void PartitionCopies::release(Held held) {
    PartitionCopy& partition = *held.partition;
    SourceReader::Delivery& delivery = held.delivery;
    if (delivery.order != partition.order || partition.fault || !partition.topic.runs()) return free(delivery.run);
    partition.confirmed.end = std::max(partition.confirmed.end, delivery.run.end);
    if (delivery.run.last) partition.confirmed.last = delivery.run.last;
    partition.is_confirmed = !delivery.fault;
    partition.fault = delivery.fault && delivery.fault->is(ErrorCode::kTruncated)
                          ? judge_outside(partition, delivery.run.end, delivery.bounds)
                          : delivery.fault;
    if (!delivery.fault || !delivery.run.batches.empty()) partition.ready.push_back(std::move(delivery.run));
    partition.changed.notify_all();
}

void PartitionCopies::give_order(PartitionCopy& partition, std::optional<std::int64_t> from) {
    partition.order = from ? ++last_order_ : 0;
    partition.ordered_at = clock().now();
    orders_[partition.name] = {from, partition.order};
    partition.is_confirmed = false;
    partition.doubted_until = 0;
    partition.settled_until = 0;
    partition.fault.reset();
    for (const Run& run : std::exchange(partition.ready, {})) free(run);
}

Task<void> PartitionCopies::keep_following(PartitionCopy& partition) {
    Backoff backoff{milliseconds{50}, milliseconds{2000}};
    while (is_wanted(partition) && !partition.newest) co_await partition.changed.wait();
    while (is_wanted(partition)) {
        const Result<void> followed = co_await follow(partition);
        give_order(partition, std::nullopt);
        if (followed || !is_wanted(partition)) break;
        const Error& error = followed.error();
        // A broker that restarts may fail a login.
        if (!error.is(ErrorCode::kUnauthenticated) && !client::is_worth_retry(error)) {
            const bool is_about_record = error.is(ErrorCode::kTooLarge);
            stop(partition.topic, Progress::State::kStopped,
                 (is_about_record ? partition_title(partition) + ": " : "") + error.detail());
            break;
        }
        if (partition.trouble.empty()) {
            partition.trouble_since = clock().now();
            backoff.reset();
        }
        partition.trouble = error.detail();
        co_await partition.changed.wait_until(clock(), clock().now() + backoff.next());
    }
}

Task<Result<bool>> PartitionCopies::call(PartitionCopy& partition, wire::CopyBatches request) {
    const bool is_retry = request.expected_end < 0 && !partition.trouble.empty();
    MR_CO_TRY(const wire::BatchesCopied reply,
              co_await calls_.call(partition.topic.stream, partition.segment, std::move(request), is_retry));
    partition.note.reset();
    if (reply.end < partition.end) {
        partition.complete_ms = 0;
        partition.reached = {};
    }
    if (!reply.note.empty()) {
        MR_CO_TRY(partition.note, Note::decode(reply.note));
        partition.complete_ms = std::max(partition.complete_ms, partition.note->complete_ms);
    }
    partition.start = reply.start;
    partition.end = reply.end;
    reach_goal(partition);
    co_return reply.stored;
}

Task<Result<bool>> PartitionCopies::ask_target(PartitionCopy& partition) {
    wire::CopyBatches question;
    question.expected_end = -1;
    co_return co_await call(partition, std::move(question));
}

Task<Result<void>> PartitionCopies::follow(PartitionCopy& partition) {
    // This start must be older than the target's answer. A newer one would not prove a loss.
    const std::int64_t source_start = partition.newest->bounds.start;
    partition.asked_on = calls_.lost_links();
    MR_CO_TRY_VOID(co_await ask_target(partition));
    const bool is_new = !partition.note && partition.end == 0;
    // A new copy begins at the source's start. All records of a later partition are younger than the copy.
    if (is_new && !partition.origin) partition.origin = partition.segment.epoch().number() == 0 ? source_start : 0;
    const std::int64_t position = is_new ? *partition.origin : partition.end;
    const bool skips = source_start > position;
    // A first copy that falls behind the source's retention becomes what a fresh one would be.
    const bool begins_anew =
        is_new || (skips && (partition.start == partition.end || (partition.origin && context_.copies_truncations)));
    if (skips) MR_CO_TRY_VOID(co_await note_skip(partition, position, source_start, false));
    if (skips && !begins_anew && context_.copies_truncations && !partition.follows_start(context_)) {
        context_.say(partition_title(partition) + " of " + partition.topic.name +
                     " goes on behind that hole. It keeps all its records until a mirror runs with --accept records");
    }
    if (is_new) partition.complete_ms = wall_ms();
    partition.confirmed = {.end = std::max(source_start, partition.end),
                           .start = begins_anew ? source_start : 0,
                           .last = partition.note ? partition.note->last : std::nullopt};
    give_order(partition, partition.confirmed.end);
    while (is_wanted(partition)) {
        if (!partition.ready.empty()) {
            MR_CO_TRY_VOID(co_await append_ready(partition));
        } else if (partition.fault) {
            co_return *partition.fault;
        } else {
            co_await partition.changed.wait();
        }
    }
    co_return ok();
}

Task<Result<void>> PartitionCopies::append_ready(PartitionCopy& partition) {
    Run run{.end = std::max(partition.end, partition.confirmed.start), .start = partition.confirmed.start};
    do {
        run.append(partition.ready.front());
        partition.ready.pop_front();
    } while (!partition.ready.empty() && weight_of(run) + weight_of(partition.ready.front()) <= kRequestBytesMax);

    // The source may have stopped compacting before it got these records, and the copy's cleaner must not take them.
    if (!run.batches.empty() && partition.topic.compacts() && run.end > partition.settled_until) {
        partition.settled_until = std::max(partition.confirmed.end, partition.newest->bounds.end);
        co_await wait_for_settings(partition, clock().now());
    }
    // An outage of either side also holds up the settings, and the source may have shortened the life of tombstones.
    if (run.has_gap && wall_ms() - partition.complete_ms > kTombstoneLifeMinMs)
        co_await wait_for_settings(partition, std::max(partition.ordered_at, clock().now() - kSettingsAgeMax));
    if (!is_wanted(partition)) {
        free(run);
        co_return ok();
    }
    const std::optional<Anchor> last_before = partition.note ? partition.note->last : std::nullopt;
    // A broker keeps a tombstone for delete.retention.ms, and all that the copy lacks is younger than complete_ms.
    const std::int64_t absent_ms = wall_ms() - partition.complete_ms;
    const std::int64_t life_ms = tombstone_life_ms(partition);
    // An empty copy has no key that a tombstone could delete.
    if (run.has_gap && run.end > partition.doubted_until && last_before && absent_ms > life_ms) {
        const Result<void> noted =
            co_await doubt_backlog(partition, std::max(run.end, partition.newest->bounds.end), life_ms);
        if (!noted) free(run);
        MR_CO_TRY_VOID(noted);
    }
    if (run.last && arrives_late(partition.topic, partition.note ? partition.complete_ms : 0, wall_ms()))
        partition.topic.wants_ages = true;
    const Note note{run.last ? run.last : last_before, partition.complete_ms, life_ms};
    Result<bool> stored = true;
    const std::size_t size = run.batches.size();
    const bool only_notes = run.end <= partition.end && run.start <= partition.start;
    if (!only_notes || !partition.note || life_ms != partition.note->tombstone_life_ms ||
        (partition.topic.compacts() && note != partition.note)) {
        wire::CopyBatches request;
        request.expected_end = partition.end;
        request.new_end = run.end;
        request.new_start = run.start;
        request.note = note.encode();
        request.batches = Bytes{std::move(run.batches)};
        stored = co_await call(partition, std::move(request));
    }
    buffered_bytes_ -= size;
    freed_.notify_all();
    // A finish can overtake the renewal of a note, and the copy then lacks nothing.
    if (only_notes && !stored && stored.error().is(ErrorReason::kNoCopy)) co_return ok();
    MR_CO_TRY_VOID(stored);
    if (partition.end != run.end) co_return another_mirror();
    if (*stored) partition.topic.copied_bytes += run.bytes;
    partition.trouble.clear();
    co_return ok();
}

Task<void> PartitionCopies::wait_for_settings(PartitionCopy& partition, MonotonicTime oldest) {
    while (is_wanted(partition) && partition.topic.settings_asked_at < oldest) {
        partition.topic.wants_settings = true;
        co_await partition.changed.wait();
    }
}

Task<Result<void>> PartitionCopies::note_skip(PartitionCopy& partition, std::int64_t begin, std::int64_t end,
                                              bool is_cleaned) {
    TopicCopy& topic = partition.topic;
    records::CopySkip skip;
    skip.set_partition(partition.name.index);
    skip.set_begin(begin);
    skip.set_end(end);
    skip.set_is_cleaned(is_cleaned);
    topic.unnoted[skip.partition()] = skip;
    const Permits::Permit turn = co_await topic.noting.take();
    if (topic.unnoted.contains(skip.partition())) {
        records::CopyRequest request;
        request.set_id(topic.id);
        request.set_change(records::CopyRequest::NOTE);
        for (const auto& [index, one] : topic.unnoted) *request.add_skipped() = one;
        const Result<records::Copy> copy = co_await change_copy(context_.target.controller, topic.stream, request);
        topic.unnoted.erase(skip.partition());
        MR_CO_TRY_VOID(copy);
        for (const records::CopySkip& sent : request.skipped()) topic.unnoted.erase(sent.partition());
        topic.adopt(*copy);
    }
    context_.say(describe_skip(topic.name, skip));
    co_return ok();
}

Task<Result<void>> PartitionCopies::doubt_backlog(PartitionCopy& partition, std::int64_t end, std::int64_t life_ms) {
    const auto known = std::tuple{partition.end, partition.complete_ms, partition.note};
    MR_CO_TRY_VOID(co_await ask_target(partition));
    if (known != std::tuple{partition.end, partition.complete_ms, partition.note}) co_return another_mirror();
    const Result<void> noted = co_await note_skip(partition, partition.end, end, true);
    if (noted) partition.doubted_until = end;
    if (!noted && partition.note && life_ms < partition.note->tombstone_life_ms) {
        // The next mirror must doubt it too, even if the source's setting is raised again.
        wire::CopyBatches request;
        request.expected_end = request.new_end = partition.end;
        request.note = Note{partition.note->last, partition.complete_ms, life_ms}.encode();
        MR_CO_TRY(const bool is_stored, co_await call(partition, std::move(request)));
        if (!is_stored) co_return another_mirror();
    }
    co_return noted;
}

}  // namespace millrace::mirror
