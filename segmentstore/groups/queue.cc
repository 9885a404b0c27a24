// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/queue.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::kafka::groups {
namespace {

constexpr std::size_t kParkedInPartMax = 8192;

// The decoder refuses a longer range.
bool may_join(const Mark& mark, std::int64_t first, std::int64_t end) {
    return mark.state == RecordState::kFinished || end - first <= kWindowRecordsMax;
}

void add_dead_range(std::vector<DeadRange>& ranges, DeadRange range) {
    const auto first = std::ranges::lower_bound(ranges, range.first, {}, &DeadRange::end);
    const auto beyond = std::ranges::upper_bound(ranges, range.end, {}, &DeadRange::first);
    if (first != beyond) range = {std::min(range.first, first->first), std::max(range.end, beyond[-1].end)};
    ranges.insert(ranges.erase(first, beyond), range);
}

void cut_dead_ranges(std::vector<DeadRange>& ranges, std::int64_t start) {
    ranges.erase(ranges.begin(), std::ranges::upper_bound(ranges, start, {}, &DeadRange::end));
    if (!ranges.empty()) ranges.front().first = std::max(ranges.front().first, start);
    if (ranges.size() < ranges.capacity() / 4) ranges.shrink_to_fit();
}

}  // namespace

void Queue::begin(QueueHead head, std::int64_t start) {
    remove();
    replaces_ = true;
    set_head(std::move(head));
    put({{0, start, {RecordState::kFinished}}});
}

void Queue::remove() {
    const bool replaces = replaces_ || exists();
    *this = {};
    replaces_ = replaces;
}

void Queue::put(const Run& run) {
    if (next_unfinished(run.first) < run.end) write(run);
}

void Queue::reopen(std::int64_t first, std::int64_t end) { write({{first, end}}); }

void Queue::write(const Run& run) {
    overwrite(run);
    QueueRange* const last = change_.ranges.empty() ? nullptr : &change_.ranges.back();
    if (last != nullptr && last->mark == run.mark && run.first >= last->first && run.first <= last->end &&
        may_join(run.mark, last->first, run.end))
        last->end = std::max(last->end, run.end);
    else
        change_.ranges.push_back(run);
}

void Queue::overwrite(Run run) {
    count(run.mark, run.end - run.first);
    auto next = runs_.lower_bound(run.first);
    const Run given = run;
    while (next != runs_.end() && next->second.first <= given.end) {
        Run& old = next->second;
        count(old.mark, std::max(old.first, given.first) - std::min(old.end, given.end));
        const std::int64_t first = std::min(run.first, old.first);
        const std::int64_t end = std::max(run.end, old.end);
        if (old.mark == run.mark && old.until == run.until && may_join(run.mark, first, end)) {
            run.first = first;
            run.end = end;
        } else if (old.end == given.first) {
            ++next;
            continue;
        } else {
            if (old.first < given.first)
                runs_.emplace_hint(next, given.first, Run{{old.first, given.first, old.mark}, old.until});
            old.first = given.end;
            if (old.end > given.end) break;
        }
        next = runs_.erase(next);
    }
    runs_.emplace_hint(next, run.end, run);
}

void Queue::count(const Mark& mark, std::int64_t records) {
    if (is_dying(mark.state)) dying_ += records;
    if (mark.state == RecordState::kPaused) paused_ += records;
    if (has_failed(mark)) failed_ += records;
    if (is_failing(mark)) failing_ += records;
    if (mark.state != RecordState::kLocked || records == 0) return;
    locked_[static_cast<std::size_t>(mark.order)] += records;
    if ((held_[mark.holder] += records) == 0) held_.erase(mark.holder);
}

Mark Queue::mark_at(std::int64_t offset) const {
    if (runs_.empty() || runs_.rbegin()->first <= offset) return {};
    const Run& run = runs_.upper_bound(offset)->second;
    return run.first <= offset ? run.mark : Mark{};
}

std::vector<Queue::Run> Queue::runs(std::int64_t first, std::int64_t end) const {
    std::vector<Run> found;
    for (auto one = runs_.upper_bound(first); first < end && one != runs_.end() && one->second.first < end; ++one) {
        const Run& run = one->second;
        found.push_back({{std::max(run.first, first), std::min(run.end, end), run.mark}, run.until});
    }
    return found;
}

std::int64_t Queue::next_unfinished(std::int64_t from) const {
    const auto one = runs_.upper_bound(from);
    return one != runs_.end() && one->second.first <= from && one->second.mark.state == RecordState::kFinished
               ? one->first
               : from;
}

std::int64_t Queue::start() const {
    std::int64_t lowest = std::min(next_unfinished(0), parked_.lowest_offset());
    for (const auto& [key, one] : backlogs_) lowest = std::min(lowest, one.first);
    return lowest;
}

void Queue::set_account(const QueueAccount& account) {
    if (std::exchange(account_, account) != account) change_.account = account;
}

const Backlog* Queue::backlog(std::uint64_t key) const {
    const auto found = backlogs_.find(key);
    return found == backlogs_.end() ? nullptr : &found->second;
}

void Queue::set_backlog(std::uint64_t key, const Backlog& backlog) {
    if (backlog.first < backlog.end) {
        change_.backlogs[key] = backlogs_[key] = backlog;
    } else {
        change_.backlogs[key] = {};
        backlogs_.erase(key);
    }
}

void Queue::park(const ParkedRecord& record) {
    put_parked(record);
    change_.parked.push_back({record.key, record.offset, record.deliveries, record.state});
}

bool Queue::unpark(const ParkedRecord& record, const Run& run) {
    park({record.key, record.offset, 0, RecordState::kFinished});
    if (mark_at(run.first).state != RecordState::kFinished) return false;
    write(run);
    return true;
}

void Queue::put_parked(const ParkedRecord& record) {
    if (const ParkedRecord* const old = parked_.find(record.key, record.offset)) {
        count({old->state, old->deliveries}, -1);
        parked_.erase(record);
    }
    if (record.state == RecordState::kFinished) return;
    count({record.state, record.deliveries}, 1);
    parked_.insert(record);
}

RecordSpan Queue::forget_parked_before(std::int64_t offset) {
    const RecordSpan span = cut_parked(offset);
    if (span.records == 0) return span;
    std::erase_if(change_.parked, [offset](const ParkedRecord& one) {
        return one.offset < offset && one.state != RecordState::kFinished;
    });
    change_.parked_from = std::max(change_.parked_from, offset);
    return span;
}

RecordSpan Queue::cut_parked(std::int64_t offset) {
    RecordSpan span{INT64_MAX};
    parked_.erase_before(offset, [&](const ParkedRecord& one) {
        count({one.state, one.deliveries}, -1);
        span = {std::min(span.first, one.offset), std::max(span.end, one.offset + 1), span.records + 1};
    });
    return span;
}

void Queue::remember_dead(DeadRange range) {
    add_dead_range(dead_, range);
    add_dead_range(change_.dead, range);
}

void Queue::forget_dead_before(std::int64_t offset) {
    if (dead_.empty() || dead_.front().first >= offset) return;
    cut_dead_ranges(dead_, offset);
    cut_dead_ranges(change_.dead, offset);
    change_.dead_from = std::max(change_.dead_from, offset);
}

std::size_t Queue::weight() const {
    if (!exists()) return 0;
    return kQueueWeight + head_->topic.size() + head_->partition.size() + runs_.size() * kRunWeight + parked_weight() +
           dead_.size() * sizeof(DeadRange);
}

Change Queue::take_change() {
    return {.replaces = std::exchange(replaces_, false), .queue = std::exchange(change_, {})};
}

Change Queue::whole() const {
    // A crash may come before the last part, and the earlier changes must then still give the parked records.
    Change change{.replaces = exists() && (parked_.empty() || MR_MUTANT("queues.rewrite_drops_parked")),
                  .queue = {head_}};
    for (const auto& [end, run] : runs_) change.queue.ranges.push_back(run);
    if (exists()) change.queue.account = account_;
    change.queue.backlogs = backlogs_;
    change.queue.dead = dead_;
    return change;
}

Change Queue::next_parked_part(ParkedRecord& place) const {
    Change change;
    std::vector<ParkedRecord>& part = change.queue.parked;
    const auto add = [&part](const ParkedRecord& one) {
        part.push_back(one);
        return part.size() < kParkedInPartMax;
    };
    parked_.visit(add, place);
    if (!part.empty()) place = {part.back().key, part.back().offset + 1};
    return change;
}

void Queue::apply(const Change& change) {
    const std::optional<QueueHead>& head = change.queue.head;
    // After an accepted loss, the replacing change of a reset may be missing.
    const bool is_other = head && head_ && head->recoveries == head_->recoveries &&
                          (head->nonce != head_->nonce || head->reset != head_->reset);
    if (change.replaces || is_other) *this = {};
    if (head) head_ = head;
    for (QueueRange range : change.queue.ranges) {
        if (range.mark.state == RecordState::kLocked && MR_MUTANT("queues.new_owner_frees_locks"))
            range.mark = {RecordState::kWaiting, range.mark.deliveries};
        if (exists()) overwrite({range});
    }
    if (!exists()) return;
    account_ = change.queue.account.value_or(account_);
    for (const auto& [key, one] : change.queue.backlogs) {
        if (one.first < one.end && !MR_MUTANT("queues.new_owner_forgets_backlogs"))
            backlogs_[key] = one;
        else
            backlogs_.erase(key);
    }
    cut_dead_ranges(dead_, change.queue.dead_from);
    for (const DeadRange& range : change.queue.dead) add_dead_range(dead_, range);
    if (change.queue.parked_from > 0) cut_parked(change.queue.parked_from);
    for (const ParkedRecord& one : change.queue.parked) put_parked(one);
}

}  // namespace millrace::kafka::groups
