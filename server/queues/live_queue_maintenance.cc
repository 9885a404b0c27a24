// SPDX-License-Identifier: Apache-2.0
//
// The part of a live queue that follows its group and its partition, and describes itself.
#include <algorithm>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "common/kafka/batch_builder.h"
#include "common/model/offset_gap.h"
#include "common/runtime/mutant.h"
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
constexpr std::chrono::seconds kReadMemoryWait{1};
// The worker for which a record was read may have taken another one.
constexpr std::chrono::milliseconds kLoanLife{500};
constexpr const char* kAwaitsLocks = "a queue follows its group's reset or deletion once its locks have ended";

// Only an omitted event has a header there, which gives its size.
std::int64_t bytes_in_prelude(Record record) {
    std::size_t size = record.value.value_or(ByteView{}).size();
    if (const std::optional<RecordHeader> omitted = take_header(record.headers))
        size = parse_number<std::size_t>(as_text(omitted->value.value_or(ByteView{}))).value_or(0);
    return static_cast<std::int64_t>(wire::kEventHeaderBytes + size);
}

// Whether a cleaning or an accepted loss may have taken records behind the partition's start.
bool may_have_holes(const container::Container& container, const container::Partition& partition) {
    return std::ranges::any_of(partition.segments, [&](container::SegmentKey key) {
        return topics::frames_of(*container.find(key)).front_times.cleaned_until.number() > 0 ||
               !container.losses(key).empty();
    });
}

}  // namespace

Task<void> LiveQueue::ask() {
    const MonotonicTime suspension = std::exchange(must_ask_, false) && window_ ? suspended_until_ : MonotonicTime{};
    const bool is_forced = std::exchange(is_forced_, false);
    co_await coordinator_->wait_until_loaded(now() + kStepLimit);
    if (is_over()) co_return;
    if (coordinator_->is_loaded()) {
        const QueueService::Terms terms = co_await service_.ask_terms(name_.scope, name_.group);
        if (is_over()) co_return;
        terms_failure_ = accept(*terms, is_forced);
        if (!terms_failure_ && suspended_until_ == suspension) suspended_until_ = {};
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

Failure LiveQueue::accept(const Result<ShareTerms>& terms, bool is_forced) {
    if (!terms && !terms.error().is(ErrorCode::kNotFound))
        return {Code::kKafkaStorageError, "the group's coordinator does not answer: " + terms.error().detail()};
    if (terms) owner_ = terms->owner;
    const topics::PartitionView view{*container_, partition().name};
    const std::optional<groups::Reset> reset = terms ? terms->reset_of(*key_.queue, name_.topic->name) : std::nullopt;
    groups::Queue* stored = coordinator_->find_queue(key_);
    // A recovery may have lost the group, or its newest state.
    const bool is_recovered = stored != nullptr && stored->head().recoveries != coordinator_->recoveries();
    const auto report_end = [&](const char* cause, std::int64_t next) {
        if (!stored->exists() || view.partition == nullptr) return;
        MR_LOG_WARN("a queue has dropped its progress", {"group", name_.scope + "/" + escaped_group_id(name_.group)},
                    {"topic", name_.topic->name}, {"partition", name_.index}, {"cause", cause},
                    {"from", stored->start()}, {"to", next}, {"locks", stored->locked()});
    };
    const bool is_other =
        stored == nullptr || !reset || stored->head().nonce != terms->nonce || stored->head().reset < reset->number;
    // A reset checks that no lock holds, but a failover or a long delay can end its suspension before the change.
    is_outdated_ = is_other && stored != nullptr && stored->locked() > 0 && view.partition != nullptr &&
                   !is_recovered && !is_forced && !MR_MUTANT("queues.reset_ends_locks");
    if (awaits_locks_ = is_outdated_; is_outdated_) {
        if (!window_) open_window(*stored, terms ? terms->settings : groups::ShareSettings{.is_ordered = true});
        return {Code::kKafkaStorageError, kAwaitsLocks};
    }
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
        if (is_recovered && (!is_other || reset->offset >= stored->start())) {
            head.dead = stored->head().dead;
            stored->set_head(std::move(head));
        } else {
            // The partition may have lost records since the reset, and follow_partition() must count them. An added
            // partition has no reset.
            const std::int64_t start = reset->number == 0 ? partition().start(partition().first_offset)
                                                          : std::min(reset->offset, view.end.number());
            report_end("reset", start);
            stored->begin(std::move(head), start);
        }
        (void)coordinator_->store_queue(key_, false);
    }
    const bool is_new_run = order_.run() != run_of(*terms, *name_.topic) || !window_;
    order_.follow_group(run_of(*terms, *name_.topic));
    if (!window_) {
        open_window(*stored, terms->settings);
    } else if (settings() != terms->settings) {
        if (settings().is_committed != terms->settings.is_committed) ++generation_;
        window_->configure(terms->settings);
        write_at_ = {};
        start_ = 0;
    }
    if (is_new_run) hold_moved_keys();
    return {};
}

void LiveQueue::open_window(groups::Queue& stored, const groups::ShareSettings& settings) {
    queue_ = &stored;
    counted_dead_ = queue_->head().dead;
    counted_deleted_ = queue_->account().deleted;
    if (groups::QueueAccount account = queue_->account(); account.watched_from < 0) {
        const topics::PartitionView view{*container_, partition().name};
        account.watched_from = may_have_holes(*container_, *view.partition) ? view.end.number() : 0;
        queue_->set_account(account);
    }
    window_.emplace(*queue_, settings, coordinator_->now());
}

void LiveQueue::close_window() {
    window_.reset();
    queue_ = nullptr;
    retry_ticket_ = 0;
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
    order_.follow_partition(view.partition->spec.settings.version,
                            may_grow_ ? std::optional{view.partition->open.front().key} : std::nullopt,
                            view.end.number());
    if (const std::int64_t start = partition().start(view.start.number());
        std::exchange(start_, start) != start || window_->filled() < start) {
        const std::int64_t first = std::max(window_->filled(), std::min(start, partition().first_offset));
        // A prelude's offsets count bytes, so its lost part stands for one record.
        if (window_->filled() < first) window_->lose({window_->filled(), first, 1});
        window_->lose(unseen_between(first, start));
        window_->truncate(start);
        notify();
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
    if (window_ && (window_->size() > 0 || window_->filled() < readable_end_ || queue_->parked_weight() > 0))
        kind = is_busy() ? &service_.busy_windows : &service_.idle_windows;
    if (kind != counted_in_) {
        if (counted_in_ != nullptr) --*counted_in_;
        if ((counted_in_ = kind) != nullptr) ++*kind;
    }
    // A busy window takes up to five quarters of its limit, and an idle one half of it. That leaves a quarter of the
    // memory to loans and letters.
    if (kind != nullptr) {
        const bool keeps_bytes = kind == &service_.busy_windows;
        window_->set_limit(
            std::min(service_.window_bytes_max() / (keeps_bytes ? 2 : 4) / *kind, groups::kWindowBytesMax),
            keeps_bytes);
    }
    if (loan_ && (!window_ || !window_->has_bytes(loan_->record.offset) ||
                  (now() >= loan_->until && service_.record_memory.waiting() > 0)))
        end_loan();
    const std::size_t bytes = window_ ? window_->weight() : 0;
    service_.window_bytes += bytes - std::exchange(counted_bytes_, bytes);
}

void LiveQueue::end_loan() {
    if (window_ && loan_) window_->drop_bytes(loan_->record.offset, loan_->record.offset + 1);
    loan_.reset();
}

void LiveQueue::catch_up(bool asks) {
    // A member may have added the topic to the group again, which is not announced.
    must_ask_ = must_ask_ || asks || refusal_;
    wanted_end_ = topics::PartitionView{*container_, partition().name}.end.number();
    wants_key_ = !is_open() || queue_->failed() > 0;
    has_fresh_old_keys_ = false;
    if (asks || wants_key_ || !is_current()) notify();
}

bool LiveQueue::is_current() {
    if (!is_open()) return !is_asking();
    return !follow_partition() || (!is_reading_ && !next_read(true) && (has_fresh_old_keys_ || !waits_for_old_keys()));
}

bool LiveQueue::has_status() {
    if (!is_open()) return !is_asking();
    if (!follow_partition() || read_failure_) return true;
    if (wants_key_ || window_->lacking_key()) return false;
    return ready() > 0 || window_->lacking() || is_current();
}

std::optional<groups::Window::Lack> LiveQueue::next_read(bool may_pay) const {
    using Lack = groups::Window::Lack;
    if (now() < read_at_) return std::nullopt;
    std::optional<Lack> lack = window_->lacking(may_pay && (!loan_ || now() >= loan_->until));
    if (const auto key = window_->lacking_key(); key && !read_failure_) lack = {*key};
    if (lack && !reads_on_first_) return lack;
    const std::int64_t filled = window_->filled();
    if (filled >= readable_end_ || (!is_busy() && filled >= wanted_end_) || !window_->has_room() || is_at_order_limit())
        return lack;
    if (!window_->has_room(3) && (window_->unblocked() > 0 || now() < top_up_at_)) return lack;
    // The other windows may not have shrunk to their shares yet.
    if (window_->unblocked() > 0 && service_.window_bytes > service_.window_bytes_max()) return lack;
    return Lack{filled};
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
    co_return co_await fetch_paid(loop_.partitions, container_, partition().name, request,
                                  loop_.shared.read_back_memory, loop_.runtime.clock, grant);
}

Task<void> LiveQueue::read() {
    const auto lack = is_open() && follow_partition() ? next_read(has_taker()) : std::nullopt;
    if (!lack) co_return;
    reads_on_first_ = lack->offset < window_->filled();
    if (lack->unpaid_bytes == 0) co_return co_await read_at(lack->offset, false);
    end_loan();
    Clock& clock = loop_.runtime.clock;
    MemoryBudget::Grant grant = co_await take_memory(service_.record_memory, lack->unpaid_bytes, clock,
                                                     Deadline::after(clock, kReadMemoryWait));
    if (!grant || !is_open() || !has_taker()) co_return;
    co_await read_at(lack->offset, true);
    loan_ = Loan{std::move(grant), *lack, now() + kLoanLife};
    account();
}

Task<void> LiveQueue::read_at(std::int64_t offset, bool is_paid) {
    const auto before = std::pair{generation_, cleanings_};
    MemoryBudget::Grant grant;
    const topics::Fetched fetched = co_await fetch(offset, grant);
    if (!is_open() || !follow_partition()) co_return;
    account();
    if (before != std::pair{generation_, cleanings_} || offset < start_ || offset > window_->filled()) co_return;
    groups::Window::Read read{offset, is_paid};
    read_failure_ = fetched.status == topics::Status::kOutOfRange ? Failure{} : failure_of(fetched, loop_);
    if (const Result<void> absorbed = absorb(fetched, read); !absorbed) {
        read_failure_ = {Code::kCorruptMessage,
                         "offset " + std::to_string(read.cursor) + ": " + absorbed.error().detail()};
    }
    window_->end_read(read);
    loop_.decompressor.trim(kExpandedInOneTurn);
    if (read_failure_ || read.cursor == offset) read_at_ = now() + (read_failure_ ? kQueueReadPause : kTopUpEvery);
    if (!window_->has_room()) top_up_at_ = now() + kTopUpEvery;
    account();
}

Result<void> LiveQueue::absorb(const topics::Fetched& fetched, groups::Window::Read& read) {
    const std::int64_t& cursor = read.cursor;
    ByteBuffer joined;
    joined.reserve(fetched.bytes);
    for (const Bytes& piece : fetched.pieces) joined.append(piece);
    auto abort = fetched.aborted.begin();
    std::set<std::int64_t> aborting;
    std::size_t expanded = 0;
    // A hole in a prelude may be older than the group, so it is logged as one record, but raises no alert.
    const bool is_prelude = partition().has_in_prelude(cursor);
    const bool may_lack_records = may_have_holes(*container_, *container_->partitions().find(partition().name));
    // A cleaning or an accepted loss may have taken records before the window reached them. Those that were gone
    // before the queue began are none of its dead, but nothing tells them from the others, so they are only logged.
    const auto pass_cleaned = [&](std::int64_t until) {
        if (until <= cursor || is_prelude || !may_lack_records) return;
        const std::int64_t first = std::max(window_->filled(), partition().first_offset);
        const std::int64_t watched = std::max(first, std::min(queue_->account().watched_from, until));
        unlogged_deleted_ += unseen_between(first, watched).records;
        window_->lose(unseen_between(watched, until));
        window_->pass(read, until);
    };
    for (ByteView rest = joined.view(); !rest.empty() && expanded < kExpandedInOneTurn;) {
        MR_TRY(const BatchHeader header, read_batch_header(rest));
        if (header.size > rest.size()) return Error{ErrorCode::kCorrupt, "a batch is cut off"};
        const std::int64_t end = header.base_offset + header.last_offset_delta + 1;
        pass_cleaned(is_gap_marker(header) ? end : header.base_offset);
        for (; abort != fetched.aborted.end() && abort->first_offset < end; ++abort) aborting.insert(abort->producer);
        if (header.control) {
            aborting.erase(header.producer_id);
            if (is_prelude && end > window_->filled()) ++unlogged_deleted_;
        } else if (header.transactional && aborting.contains(header.producer_id)) {
            // Later records of their keys pass these, so no other isolation level may bring them back. The window has
            // no slots here.
            if (settings().is_ordered && queue_->runs(cursor, end).empty() && cursor >= window_->filled())
                queue_->put({{cursor, end, {groups::RecordState::kFinished}}});
        } else if (queue_->next_unfinished(cursor) < end || queue_->parked_weight() > 0) {
            MR_TRY(RecordWalk walk, RecordWalk::open(rest, loop_.decompressor));
            expanded += walk.remaining_bytes();
            for (Record record; walk.next(record);) {
                const std::int64_t offset = header.base_offset + record.offset_delta;
                if (is_prelude && offset - bytes_in_prelude(record) >= window_->filled()) ++unlogged_deleted_;
                pass_cleaned(offset);
                if (!window_->offer(read, offset, record, header.log_append_time)) return ok();
            }
            MR_TRY_VOID(walk.status());
            pass_cleaned(end);
        }
        window_->pass(read, end);
        rest = rest.subspan(header.size);
    }
    return ok();
}

groups::RecordSpan LiveQueue::unseen_between(std::int64_t first, std::int64_t end) const {
    const std::vector<std::int64_t>& gaps = container_->partitions().find(partition().name)->gaps;
    groups::RecordSpan span{first, end, offsets_between(first, end, gaps)};
    for (const auto& run : queue_->runs(first, end)) span.records -= offsets_between(run.first, run.end, gaps);
    return span;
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
    std::int64_t start = oldest != nullptr ? oldest->offset : window_->filled();
    for (const auto& [key, backlog] : queue_->backlogs()) start = std::min(start, backlog.first);
    status.set_start(std::min(start, queue_->parked().lowest_offset()));
    const auto waiting_before = [this](std::int64_t end) {
        const std::int64_t all = static_cast<std::int64_t>(window_->size() + queue_->parked().size()) +
                                 window_->backlog_records() + unfinished_between(window_->filled(), end);
        return std::max<std::int64_t>(all - queue_->locked() - queue_->dying(), 0);
    };
    status.set_waiting(waiting_before(status.end()));
    status.set_locked(queue_->locked());
    // The letter about deleted records counts as one.
    status.set_dying(queue_->dying() + (queue_->account().lost.records > 0 ? 1 : 0));
    status.set_dead(queue_->head().dead);
    status.set_dropped(queue_->account().dropped);
    status.set_deleted(queue_->account().deleted);
    status.set_unreported(queue_->account().unreported);
    status.set_paused(queue_->paused());
    status.set_failing(queue_->failing());
    status.set_delivery_limit(settings().delivery_limit);
    std::int64_t free = static_cast<std::int64_t>(window_->unblocked());
    if (!settings().is_ordered && !window_->has_too_many_failed())
        free = waiting_before(readable_end_) - queue_->paused() - static_cast<std::int64_t>(window_->failing_ready());
    else if (free == 0 && !window_->has_too_many_failed() && window_->may_find_more(readable_end_))
        free = 1;
    status.set_workable(std::clamp<std::int64_t>(free + queue_->locked(), 0, settings().locks_max));
    if (const std::optional<groups::Queue::Run> worst = window_->worst()) {
        records::KafkaQueue::Failing& failing = *status.mutable_failing_record();
        const std::optional<std::string> key = window_->key_of(worst->first);
        failing.set_offset(worst->first);
        failing.set_key(key.value_or(""));
        failing.set_has_key(key.has_value());
        failing.set_deliveries(worst->mark.deliveries);
        failing.set_next_try_ms(worst->mark.state == groups::RecordState::kLocked
                                    ? -1
                                    : std::max<std::int64_t>((worst->until - coordinator_->now()).count(), 0));
    }
    if (oldest != nullptr && oldest->timestamp >= 0)
        status.set_oldest_age_ms(std::max<std::int64_t>(wall_ms() - oldest->timestamp, 0));
    if (const auto [blocker, blocked] = window_->blocker(); blocker >= 0) {
        status.set_blocking_offset(blocker);
        status.set_blocking_holder(queue_->mark_at(blocker).holder);
        status.set_blocked(static_cast<std::int64_t>(blocked));
    }
    status.set_trouble(trouble());
}

std::string LiveQueue::trouble() const {
    if (const Failure why = failure()) return why.message;
    if (is_outdated_) return kAwaitsLocks;
    if (has_letters() && !letter_trouble_.empty()) return letter_trouble_;
    if (window_->awaits_older_locks())
        return "after a retry, or a change of order or isolation, records wait until the older locks have ended";
    if (coordinator_->room_for_locks(key_, *queue_) == 0)
        return "the groups have no memory for locks; delete unused groups, or raise kafka-memory-bytes";
    if (window_->has_too_many_failed() && window_->filled() < readable_end_)
        return "so many records have failed that new ones wait; mend the workers, or raise kafka-memory-bytes";
    if (window_->unblocked() == 0 && waits_for_old_keys())
        return "the topic has gained partitions, so records wait for older ones of their keys in other partitions";
    if (window_->unblocked() == 0 && window_->filled() < readable_end_ && !window_->may_find_more(readable_end_) &&
        !(settings().is_ordered && is_in_prelude()))
        return "the window is full of records that are locked or must wait, so later ones wait too";
    return "";
}

}  // namespace millrace::kafka::queue_service
