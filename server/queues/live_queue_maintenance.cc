// SPDX-License-Identifier: Apache-2.0
//
// The part of a live queue that follows its group and its partition, and writes its dead letters.
#include <algorithm>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "common/kafka/batch_builder.h"
#include "common/model/offset_gap.h"
#include "common/telemetry/log.h"
#include "common/wire/event.h"
#include "proto/records/kafka_groups.pb.h"
#include "segmentstore/state/partitions.h"
#include "segmentstore/topics/partition_view.h"
#include "server/queues/live_queue.h"

namespace millrace::kafka::queue_service {
namespace {

// Changes of a group are announced, so these questions only make up for a lost announcement.
constexpr std::chrono::seconds kBusyAskEvery{10};
constexpr std::chrono::seconds kIdleAskEvery{60};
constexpr std::chrono::milliseconds kRefusalLife{250};
constexpr std::size_t kQueueReadBytes = 256 * 1024;
constexpr std::size_t kExpandedInOneTurn = 2 << 20;
constexpr std::chrono::milliseconds kQueueReadPause{200};
// Each read expands a whole batch, so a window that is nearly full takes more records only this often.
constexpr std::chrono::milliseconds kTopUpEvery{50};
constexpr std::size_t kLetterBytesAtOnce = 1 << 20;

DeadLetter letter_of(const groups::Window::Slot& slot, const QueueName& name, bool copies) {
    const auto text = [](std::optional<ByteView> bytes) {
        return bytes ? std::optional{std::string{as_text(*bytes)}} : std::nullopt;
    };
    const std::string prefix = "__dlq.errors.";
    DeadLetter letter;
    if (copies && !slot.is_deleted) {
        Record record = slot.record();
        letter = {text(record.key), text(record.value)};
        while (const std::optional<RecordHeader> header = take_header(record.headers)) {
            if (!header->key.starts_with(prefix))
                letter.headers.push_back({std::string{header->key}, text(header->value)});
        }
    }
    const bool is_rejected = slot.state == groups::RecordState::kRejected;
    letter.headers.insert(letter.headers.end(),
                          {{prefix + "topic", name.topic->name},
                           {prefix + "partition", std::to_string(name.index)},
                           {prefix + "offset", std::to_string(slot.offset)},
                           {prefix + "group", name.group},
                           {prefix + "delivery.count", std::to_string(slot.deliveries)},
                           {prefix + "message", is_rejected ? "a worker has rejected the record"
                                                            : "the record has reached the delivery limit"}});
    return letter;
}

// Only an omitted event has a header there, which gives its size.
std::int64_t bytes_in_prelude(Record record) {
    std::size_t size = record.value.value_or(ByteView{}).size();
    if (const std::optional<RecordHeader> omitted = take_header(record.headers))
        size = parse_number<std::size_t>(as_text(omitted->value.value_or(ByteView{}))).value_or(0);
    return static_cast<std::int64_t>(wire::kEventHeaderBytes + size);
}

}  // namespace

Task<void> LiveQueue::ask() {
    must_ask_ = false;
    co_await coordinator_->wait_until_loaded(now() + kStepLimit);
    if (is_over()) co_return;
    if (coordinator_->is_loaded()) {
        const QueueService::Terms terms = co_await service_.ask_terms(name_.scope, name_.group);
        if (is_over()) co_return;
        terms_failure_ = accept(*terms);
    } else {
        const std::optional<Error>& trouble = coordinator_->trouble();
        terms_failure_ = {Code::kKafkaStorageError,
                          "the queues of container " + to_string(container_->id()) +
                              (trouble ? " do not load: " + trouble->detail() : " are loading")};
    }
    // The queues of one group ask at the same moment, and so share a question.
    const std::chrono::nanoseconds every = is_busy() || terms_failure_ ? kBusyAskEvery : kIdleAskEvery;
    const std::chrono::milliseconds shift{holder_of(name_.group) % 60'000};
    ask_at_ = now() + (window_    ? every - (now().time_since_epoch() + shift) % every
                       : refusal_ ? kRefusalLife
                                  : ask_backoff_.next());
}

Failure LiveQueue::accept(const Result<ShareTerms>& terms) {
    if (!terms && !terms.error().is(ErrorCode::kNotFound))
        return {Code::kKafkaStorageError, "the group's coordinator does not answer: " + terms.error().detail()};
    const topics::PartitionView view{*container_, partition().name};
    const std::optional<groups::Reset> reset = terms ? terms->reset_of(*key_.queue) : std::nullopt;
    groups::Queue* stored = coordinator_->find_queue(key_);
    // A recovery may have lost the group, or its newest state.
    const bool is_recovered = stored != nullptr && stored->head().recoveries != coordinator_->recoveries();
    // A paused node may carry out a request long after its caller has given up, so nobody may expect this.
    const auto report_end = [&](const char* cause, std::int64_t next) {
        if (!stored->exists() || view.partition == nullptr) return;
        MR_LOG_WARN("a queue has dropped its progress", {"group", name_.scope + "/" + escaped_group_id(name_.group)},
                    {"topic", name_.topic->name}, {"partition", name_.index}, {"cause", cause},
                    {"from", stored->next_unfinished(0)}, {"to", next}, {"locks", stored->locked()});
    };
    if (!reset || view.partition == nullptr) {
        close_window();
        refusal_ = view.partition == nullptr ? no_partition()
                                             : Failure{Code::kGroupIdNotFound, "no such share group reads the topic"};
        if (stored == nullptr || is_recovered || container_->refusal()) return {};
        report_end("deletion", view.end.number());
        stored->remove();
        (void)coordinator_->store_queue(key_, false);
        return {};
    }
    refusal_ = {};
    const bool is_other =
        stored == nullptr || stored->head().nonce != terms->nonce || stored->head().reset < reset->number;
    if (is_other || is_recovered) {
        close_window();
        if (container_->refusal()) return failure();
        if (stored == nullptr && (stored = coordinator_->add_queue(key_)) == nullptr) {
            return {Code::kKafkaStorageError,
                    "the scope or the node has no memory for another queue; delete unused groups, or raise "
                    "kafka-memory-bytes"};
        }
        groups::QueueHead head{terms->nonce,      reset->number,   0, coordinator_->recoveries(),
                               name_.topic->name, partition().name};
        // A group that began again at the end must not skip what its predecessor had left.
        if (is_recovered && (!is_other || reset->offset >= stored->next_unfinished(0))) {
            head.dead = stored->head().dead;
            stored->set_head(std::move(head));
        } else {
            // The partition may have lost records since the reset, and follow_partition() must count them. An added
            // partition has no reset.
            const std::int64_t start = reset->number == 0 ? partition().start(partition().first_offset)
                                                          : std::min(reset->offset, view.end.number());
            report_end("reset", start);
            stored->begin(std::move(head), start);
            if (terms->settings.is_ordered && reset->offset <= 0 &&
                partition().first_segment.epoch() > name_.topic->partitions.front().first_segment.epoch()) {
                MR_LOG_WARN("a queue in key order begins an added partition, so a key that moved can be at two workers",
                            {"group", name_.scope + "/" + escaped_group_id(name_.group)}, {"topic", name_.topic->name},
                            {"partition", name_.index});
            }
        }
        (void)coordinator_->store_queue(key_, false);
    }
    if (!window_) {
        queue_ = stored;
        counted_dead_ = queue_->head().dead;
        window_.emplace(*queue_, terms->settings, coordinator_->now());
    } else if (settings() != terms->settings) {
        if (settings().is_committed != terms->settings.is_committed) ++generation_;
        window_->configure(terms->settings);
        write_at_ = {};
        start_ = 0;
    }
    return {};
}

void LiveQueue::close_window() {
    window_.reset();
    queue_ = nullptr;
    ++generation_;
    start_ = 0;
    read_failure_ = {};
    account();
}

bool LiveQueue::follow_partition() {
    const topics::PartitionView view{*container_, partition().name};
    if (view.partition == nullptr) {
        // The sweep removes what is stored.
        refusal_ = no_partition();
        has_ended_ = true;
        notify();
        return false;
    }
    readable_end_ = (settings().is_committed ? view.stable : view.end).number();
    may_grow_ = !view.partition->open.empty();
    if (const std::int64_t start = partition().start(view.start.number());
        std::exchange(start_, start) != start || window_->filled() < start) {
        // The window counts those that were delivered before.
        const std::int64_t first = std::max(window_->filled(), std::min(start, partition().first_offset));
        std::int64_t unseen = offsets_between(first, start, view.partition->gaps);
        for (const auto& run : queue_->runs(first, start))
            unseen -= offsets_between(run.first, run.end, view.partition->gaps);
        // A prelude's offsets count bytes, so its lost part stands for one record.
        count_deleted(unseen + (window_->filled() < first ? 1 : 0));
        std::int64_t cursor = 0;
        window_->pass(cursor, start);
        read_failure_ = {};
    }
    // A cleaning of any segment may have removed any record, and nobody may get its bytes afterwards.
    std::uint64_t cleanings = 0;
    for (const container::SegmentKey key : view.partition->segments) {
        const container::SegmentFrames& frames = topics::frames_of(*container_->find(key));
        if (frames.front_times.cleaned_until.number() > 0) cleanings += frames.truncations + 1;
    }
    // The container does not see the truncation of a prelude, but the topic changes with it.
    if (is_in_prelude()) cleanings += loop_.shared.topics.generation(name_.topic->stream.to_string());
    if (std::exchange(cleanings_, cleanings) != cleanings) window_->drop_bytes();
    return true;
}

void LiveQueue::account() {
    std::atomic<std::size_t>* kind = nullptr;
    if (window_ && (window_->size() > 0 || window_->filled() < readable_end_))
        kind = is_busy() ? &service_.busy_windows : &service_.idle_windows;
    if (kind != counted_in_) {
        if (counted_in_ != nullptr) --*counted_in_;
        if ((counted_in_ = kind) != nullptr) ++*kind;
    }
    // A busy window may exceed its limit by half, for the records that it reads again.
    if (kind != nullptr) {
        const bool keeps_bytes = kind == &service_.busy_windows;
        window_->set_limit(
            std::min(service_.window_bytes_max() / (keeps_bytes ? 2 : 4) / *kind, groups::kWindowBytesMax),
            keeps_bytes);
    }
    const std::size_t bytes = window_ ? window_->weight() : 0;
    service_.window_bytes += bytes - std::exchange(counted_bytes_, bytes);
}

void LiveQueue::catch_up(bool asks) {
    must_ask_ = must_ask_ || asks;
    wanted_end_ = topics::PartitionView{*container_, partition().name}.end.number();
    if (asks || !is_current()) notify();
}

bool LiveQueue::is_current() {
    if (!is_open()) return !is_asking();
    return !follow_partition() || (!is_reading_ && !next_read());
}

std::optional<std::int64_t> LiveQueue::next_read() const {
    if (now() < read_at_) return std::nullopt;
    if (const std::optional<std::int64_t> lacking = window_->lacking()) return lacking;
    const std::int64_t filled = window_->filled();
    if (filled >= readable_end_ || (!is_busy() && filled >= wanted_end_) || !window_->has_room()) return std::nullopt;
    if (!window_->has_room(3) && (window_->ready() > 0 || now() < top_up_at_)) return std::nullopt;
    // The other windows may not have shrunk to their shares yet.
    if (window_->size() > 0 && service_.window_bytes > service_.window_bytes_max()) return std::nullopt;
    return filled;
}

Task<topics::Fetched> LiveQueue::fetch(std::int64_t offset, MemoryBudget::Grant& grant) {
    topics::Fetched fetched;
    if (partition().has_in_prelude(offset)) {
        auto prelude = co_await loop_.shared.preludes.fetch({name_.topic, name_.index, offset}, kQueueReadBytes, true);
        if (!prelude) {
            fetched.error = prelude.error();
            fetched.status =
                fetched.error->is(ErrorCode::kCorrupt) ? topics::Status::kFailed : topics::Status::kUnavailable;
            co_return fetched;
        }
        fetched.status = topics::Status::kOk;
        fetched.pieces = {std::move(prelude->bytes)};
        grant = std::move(prelude->grant);
        co_return fetched;
    }
    const topics::FetchRequest request{offset, kQueueReadBytes, true, settings().is_committed};
    fetched = loop_.partitions.fetch_now(*container_, partition().name, request);
    if (fetched.status != topics::Status::kNotCached) co_return fetched;
    Clock& clock = loop_.runtime.clock;
    grant = co_await take_memory(loop_.shared.read_back_memory, kQueueReadBytes + kReadExtraBytes, clock,
                                 Deadline::after(clock, std::chrono::seconds{1}));
    if (grant && !is_over()) fetched = co_await loop_.partitions.fetch(container_, partition().name, request);
    co_return fetched;
}

Task<void> LiveQueue::read() {
    const std::optional<std::int64_t> offset = is_open() && follow_partition() ? next_read() : std::nullopt;
    if (!offset) co_return;
    const auto before = std::pair{generation_, cleanings_};
    MemoryBudget::Grant grant;
    const topics::Fetched fetched = co_await fetch(*offset, grant);
    if (!is_open() || !follow_partition()) co_return;
    account();
    if (before != std::pair{generation_, cleanings_} || *offset < start_ || *offset > window_->filled()) co_return;
    std::int64_t cursor = *offset;
    read_failure_ = fetched.status == topics::Status::kOutOfRange ? Failure{} : failure_of(fetched, loop_);
    if (const Result<void> absorbed = absorb(fetched, cursor); !absorbed)
        read_failure_ = {Code::kCorruptMessage, "offset " + std::to_string(cursor) + ": " + absorbed.error().detail()};
    loop_.decompressor.trim(kExpandedInOneTurn);
    if (read_failure_ || cursor == *offset) read_at_ = now() + (read_failure_ ? kQueueReadPause : kTopUpEvery);
    if (!window_->has_room()) top_up_at_ = now() + kTopUpEvery;
    account();
}

Result<void> LiveQueue::absorb(const topics::Fetched& fetched, std::int64_t& cursor) {
    ByteBuffer joined;
    joined.reserve(fetched.bytes);
    for (const Bytes& piece : fetched.pieces) joined.append(piece);
    auto abort = fetched.aborted.begin();
    std::set<std::int64_t> aborting;
    std::size_t expanded = 0;
    // A hole in a prelude may be older than the group, so it is logged as one record, but raises no alert.
    const bool is_prelude = partition().has_in_prelude(cursor);
    const bool may_lack_records =
        cleanings_ > 0 ||
        std::ranges::any_of(container_->partitions().find(partition().name)->segments,
                            [this](container::SegmentKey key) { return !container_->losses(key).empty(); });
    // A cleaning or an accepted loss may have taken records before the window reached them. Their offsets look like
    // those of dropped markers, so they are logged, but raise no alert.
    const auto pass_cleaned = [&](std::int64_t until) {
        if (until <= cursor || is_prelude || !may_lack_records) return;
        unreported_deleted_ += unfinished_between(std::max(window_->filled(), partition().first_offset), until);
        window_->pass(cursor, until);
    };
    for (ByteView rest = joined.view(); !rest.empty() && expanded < kExpandedInOneTurn;) {
        MR_TRY(const BatchHeader header, read_batch_header(rest));
        if (header.size > rest.size()) return Error{ErrorCode::kCorrupt, "a batch is cut off"};
        const std::int64_t end = header.base_offset + header.last_offset_delta + 1;
        pass_cleaned(is_gap_marker(header) ? end : header.base_offset);
        for (; abort != fetched.aborted.end() && abort->first_offset < end; ++abort) aborting.insert(abort->producer);
        if (header.control) {
            aborting.erase(header.producer_id);
            if (is_prelude && end > window_->filled()) ++unreported_deleted_;
        } else if (header.transactional && aborting.contains(header.producer_id)) {
            // Later records of their keys pass these, so no other isolation level may bring them back. The window has
            // no slots here.
            if (settings().is_ordered && queue_->runs(cursor, end).empty() && cursor >= window_->filled())
                queue_->put({{cursor, end, {groups::RecordState::kFinished}}});
        } else if (queue_->next_unfinished(cursor) < end) {
            MR_TRY(RecordWalk walk, RecordWalk::open(rest, loop_.decompressor));
            expanded += walk.remaining_bytes();
            for (Record record; walk.next(record);) {
                const std::int64_t offset = header.base_offset + record.offset_delta;
                if (is_prelude && offset - bytes_in_prelude(record) >= window_->filled()) ++unreported_deleted_;
                pass_cleaned(offset);
                if (!window_->offer(cursor, offset, record, header.log_append_time)) return ok();
            }
            MR_TRY_VOID(walk.status());
            pass_cleaned(end);
        }
        window_->pass(cursor, end);
        rest = rest.subspan(header.size);
    }
    return ok();
}

Task<void> LiveQueue::write_letters() {
    if (is_in_prelude()) co_await loop_.shared.topics.refresh();
    if (!is_open() || container_->refusal() || may_miss_truncation() || !follow_partition()) co_return;
    const std::uint64_t generation = generation_;
    const std::string target = settings().dead_letters;
    std::vector<std::int64_t> offsets;
    std::vector<DeadLetter> letters;
    for (const groups::Window::Slot* const slot : window_->next_letters(kLetterBytesAtOnce)) {
        offsets.push_back(slot->offset);
        letters.push_back(letter_of(*slot, name_, settings().copies_dead));
    }
    // Otherwise a record could have a letter, and still be accepted after a crash.
    if (letters.empty() || !co_await container_->wait_settled(store())) co_return;
    Result<void> written = Error{ErrorCode::kFailedPrecondition, "the group reads that topic itself; name another"};
    if (target != name_.topic->name) written = co_await service_.write(name_.scope, target, std::move(letters));
    if (!is_open() || generation != generation_) co_return;
    if (written) {
        for (const std::int64_t offset : offsets) window_->bury(offset);
        letter_trouble_.clear();
        write_backoff_.reset();
        co_return;
    }
    write_at_ = now() + write_backoff_.next();
    const std::string trouble = "cannot write dead letters to topic '" + target + "': " + written.error().detail();
    if (std::exchange(letter_trouble_, trouble).empty() && loop_.refusals.line(now())) {
        MR_LOG_WARN("a queue keeps its dying records", {"group", name_.scope + "/" + escaped_group_id(name_.group)},
                    {"reason", trouble});
    }
}

std::int64_t LiveQueue::unfinished_between(std::int64_t first, std::int64_t end) const {
    const std::vector<std::int64_t>& gaps = container_->partitions().find(partition().name)->gaps;
    std::int64_t count = offsets_between(first, end, gaps);
    for (const auto& run : queue_->runs(first, end)) {
        if (run.mark.state == groups::RecordState::kFinished) count -= offsets_between(run.first, run.end, gaps);
    }
    return count;
}

void LiveQueue::describe(records::KafkaQueue& status) {
    status.set_blocking_offset(-1);
    if (!follow_partition()) return;
    status.set_scope(name_.scope);
    status.set_group(name_.group);
    status.set_topic(name_.topic->name);
    status.set_topic_id(name_.topic->id);
    status.set_index(name_.index);
    status.set_end(topics::PartitionView{*container_, partition().name}.end.number());
    const groups::Window::Slot* const oldest = window_->oldest();
    status.set_start(oldest != nullptr ? oldest->offset : window_->filled());
    const auto waiting_before = [this](std::int64_t end) {
        const std::int64_t all =
            static_cast<std::int64_t>(window_->size()) + unfinished_between(window_->filled(), end);
        return std::max<std::int64_t>(all - queue_->locked() - queue_->dying(), 0);
    };
    status.set_waiting(waiting_before(status.end()));
    status.set_locked(queue_->locked());
    status.set_dying(queue_->dying());
    status.set_dead(queue_->head().dead);
    const std::int64_t free = settings().is_ordered ? static_cast<std::int64_t>(window_->unblocked())
                                                    : waiting_before(readable_end_) - queue_->paused();
    status.set_workable(std::clamp<std::int64_t>(free + queue_->locked(), 0, settings().locks_max));
    const std::int64_t wall_ms =
        std::chrono::floor<groups::Time>(loop_.runtime.clock.wall_now().time_since_epoch()).count();
    if (oldest != nullptr && oldest->timestamp >= 0)
        status.set_oldest_age_ms(std::max<std::int64_t>(wall_ms - oldest->timestamp, 0));
    if (const auto [blocker, blocked] = window_->blocker(); blocker != nullptr) {
        status.set_blocking_offset(blocker->offset);
        status.set_blocking_holder(queue_->mark_at(blocker->offset).holder);
        status.set_blocked(static_cast<std::int64_t>(blocked));
    }
    if (const Failure why = failure())
        status.set_trouble(why.message);
    else if (queue_->dying() > 0 && !letter_trouble_.empty())
        status.set_trouble(letter_trouble_);
    else if (window_->awaits_older_locks())
        status.set_trouble("the order or the isolation has changed, so records wait until the older locks have ended");
    else if (coordinator_->room_for_locks(key_, *queue_) == 0)
        status.set_trouble("the groups have no memory for locks; delete unused groups, or raise kafka-memory-bytes");
    else if (!window_->has_room() && window_->unblocked() == 0 && window_->filled() < readable_end_)
        status.set_trouble("the window is full of records that are locked or must wait, so later ones wait too");
}

}  // namespace millrace::kafka::queue_service
