// SPDX-License-Identifier: Apache-2.0
//
// The part of a live queue that writes dead letters, reports the records that got none, and retries dead records.
#include <algorithm>
#include <utility>

#include "common/telemetry/log.h"
#include "server/queues/live_queue.h"

namespace millrace::kafka::queue_service {
namespace {

constexpr std::size_t kLetterBytesAtOnce = 1 << 20;
// The record, its letter, and the writer's block.
constexpr std::size_t kCopiesOfLetter = 3;
constexpr std::chrono::seconds kLetterMemoryWait{10};
constexpr std::chrono::milliseconds kUnreadLetterPause{200};
constexpr std::chrono::minutes kDropReportEvery{10};
// A step must not keep the loop for long.
constexpr std::size_t kRetriedRangesMax = 65'536;

}  // namespace

bool LiveQueue::has_letters() const { return queue_->account().lost.records > 0 || !window_->dying(0).empty(); }

Task<void> LiveQueue::write_letters() {
    if (!is_open()) co_return;
    const std::uint64_t generation = generation_;
    const std::string target = settings().dead_letters;
    Result<TopicHandle> topic =
        Error{ErrorCode::kFailedPrecondition, "the group reads that topic itself; name another"};
    if (target != name_.topic->name) topic = co_await service_.find_letter_topic(name_.scope, target);
    Result<void> written = ok();
    if (topic)
        written = co_await write_letters_to(*topic);
    else
        written = topic.error();
    if (!is_open() || generation != generation_) co_return;
    if (written) {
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

Task<Result<void>> LiveQueue::write_letters_to(TopicHandle target) {
    using Slot = groups::Window::Slot;
    const std::uint64_t generation = generation_;
    const auto may_go_on = [&] {
        return is_open() && generation == generation_ && settings().dead_letters == target->name &&
               !container_->refusal() && !may_miss_truncation() && follow_partition();
    };
    const auto copies = [this](const Slot& slot) { return settings().copies_dead && !slot.is_deleted; };
    const auto bytes_of = [&](const Slot& slot) { return copies(slot) ? letter_bytes(slot) : letter_bytes({}); };
    if (!may_go_on()) co_return ok();

    // Every queue of the node resumes this work after a start, so the memory comes first.
    std::size_t bytes = letter_bytes({});
    for (const Slot* const slot : window_->dying(kLetterBytesAtOnce)) bytes += bytes_of(*slot);
    Clock& clock = loop_.runtime.clock;
    const MemoryBudget::Grant grant = co_await take_memory(service_.letter_memory, kCopiesOfLetter * bytes, clock,
                                                           Deadline::after(clock, kLetterMemoryWait));
    if (grant && is_in_prelude()) co_await loop_.shared.topics.refresh();
    if (!grant || !may_go_on()) co_return ok();
    if (const auto first = window_->dying(0); !first.empty() && copies(*first[0]) && !first[0]->bytes) {
        const std::int64_t offset = first[0]->offset;
        if (bytes_of(*first[0]) > bytes) co_return ok();
        co_await read_at(offset, first[0]->is_read);
        if (!may_go_on()) {
            if (is_open()) window_->drop_bytes(offset, offset + 1);
            co_return ok();
        }
        if (read_failure_ || !window_->has_bytes(offset)) write_at_ = now() + kUnreadLetterPause;
    }

    const LetterSource source{name_.topic->name, name_.index, name_.group, wall_ms()};
    const groups::RecordSpan lost = queue_->account().lost;
    std::vector<DeadLetter> letters;
    if (lost.records > 0) letters.push_back(letter_about_deleted(source, lost));
    std::map<std::int64_t, std::uint64_t> hashes;  // by offset
    for (const Slot* const slot : window_->dying(kLetterBytesAtOnce)) {
        if ((copies(*slot) && !slot->bytes) || bytes_of(*slot) > bytes) break;
        bytes -= bytes_of(*slot);
        hashes[slot->offset] = slot->hash;
        add_letters(source, *slot, copies(*slot), letters);
    }
    for (const auto& [offset, hash] : hashes) window_->drop_bytes(offset, offset + 1);
    // Otherwise a record could have a letter, and still be accepted after a crash.
    if (letters.empty()) co_return ok();
    if (!co_await container_->wait_settled(store())) co_return ok();
    MR_CO_TRY_VOID(co_await service_.write(target, name_.index, std::move(letters)));
    if (!is_open() || generation != generation_) co_return ok();
    for (const auto& [offset, hash] : hashes) window_->bury(offset, hash);
    window_->bury_lost(lost);
    co_return ok();
}

void LiveQueue::count_dead() {
    const std::int64_t dead = queue_->head().dead - std::exchange(counted_dead_, queue_->head().dead);
    const std::int64_t deleted = queue_->account().deleted - std::exchange(counted_deleted_, queue_->account().deleted);
    if (dead == 0) return;
    service_.metrics.dead.add(static_cast<std::uint64_t>(dead));
    service_.metrics.deleted.add(static_cast<std::uint64_t>(deleted));
    unlogged_deleted_ += deleted;
    if (settings().dead_letters.empty()) unlogged_dead_ += dead - deleted;
}

MonotonicTime LiveQueue::log_drops() {
    if (unlogged_dead_ + unlogged_deleted_ == 0) return MonotonicTime::max();
    if (now() < log_at_ && !is_over()) return log_at_;
    MR_LOG_WARN("a queue has dropped unfinished records", {"group", name_.scope + "/" + escaped_group_id(name_.group)},
                {"topic", name_.topic->name}, {"partition", name_.index}, {"deleted", unlogged_deleted_},
                {"dead_without_letter", unlogged_dead_});
    unlogged_dead_ = unlogged_deleted_ = 0;
    return log_at_ = now() + kDropReportEvery;
}

void LiveQueue::mark_reported() {
    groups::QueueAccount account = queue_->account();
    account.unreported = 0;
    queue_->set_account(account);
}

std::uint64_t LiveQueue::retry_ticket() {
    if (retry_ticket_ == 0) retry_ticket_ = loop_.runtime.random.next() | 1;
    return retry_ticket_;
}

std::optional<LiveQueue::Retried> LiveQueue::retry(std::uint64_t ticket) {
    if (ticket != retry_ticket()) return std::nullopt;
    retry_ticket_ = 0;
    count_dead();
    // Half of the room stays for locks, whose end frees memory.
    Retried result{window_->retry(std::min(coordinator_->room_for_locks(key_, *queue_) / 2, kRetriedRangesMax))};
    counted_dead_ = queue_->head().dead;
    for (const groups::DeadRange& range : queue_->dead()) result.left += range.end - range.first;
    result.not_retried = std::max<std::int64_t>(queue_->head().dead - result.left, 0);
    return result;
}

}  // namespace millrace::kafka::queue_service
