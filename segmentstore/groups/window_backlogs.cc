// SPDX-License-Identifier: Apache-2.0
//
// The part of the window that looks beyond a key with many records. It marks the key's later records as finished, and
// stores the span in which they are not. So neither the slots nor the runs grow with a backlog.
#include <algorithm>

#include "common/runtime/mutant.h"
#include "segmentstore/groups/window.h"

namespace millrace::kafka::groups {
namespace {

// Each record of a key takes a round trip, so one read for so many costs little.
constexpr std::size_t kRecalledMax = 64;
// Fewer records take less memory if they are parked.
constexpr std::size_t kBacklogRecordsMin = 8;
// They must fit into one change.
constexpr std::size_t kBacklogsMax = 65'536;
// No node lists more for its whole group.
constexpr std::size_t kParkedKeysListedMax = 100'000;

}  // namespace

void Window::follow_order(bool has_changed) {
    QueueAccount account = queue_.account();
    if (has_changed || account.ordered_from < 0) account.ordered_from = queue_.end_of_runs();
    if (!settings_.is_ordered) {
        account.ordered_from = -1;
        for (const auto& [key, backlog] : queue_.backlogs()) {
            if (!backlog.is_closed) set_backlog(key, {backlog, true});
        }
    }
    queue_.set_account(account);
}

std::size_t Window::share_of_key() const {
    return std::clamp<std::size_t>(capacity() / 2 / (chains_.size() + 1), 1, kRecalledMax);
}

void Window::set_backlog(std::uint64_t key, Backlog backlog) {
    if (const Backlog* const old = queue_.backlog(key)) due_backlogs_.erase({old->first, key});
    queue_.set_backlog(key, backlog);
    free_key(key);
}

void Window::free_key(std::uint64_t key) {
    review(key);
    if (const auto chain = chains_.find(key); chain != chains_.end()) list(*chain->second.first);
}

void Window::review(std::uint64_t key) {
    if (const ParkedRecord* const parked = queue_.parked().next_of(key)) schedule(*parked);
    const Backlog* const backlog = queue_.backlog(key);
    if (backlog == nullptr) return;
    const auto chain = chains_.find(key);
    if ((chain == chains_.end() || chain->second.first->offset >= backlog->first) &&
        !(settings_.is_ordered && queue_.parked().has_before(key, backlog->first)))
        due_backlogs_.emplace(backlog->first, key);
    else
        due_backlogs_.erase({backlog->first, key});
}

void Window::make_backlogs() {
    const std::size_t share = share_of_key();
    const ParkedRecords& parked = queue_.parked();
    const auto kept_of = [&](const Slot& first) { return parked.has_before(first.hash, first.offset) ? 0 : share; };
    // The order of a hash map must not reach the log.
    std::map<std::int64_t, std::uint64_t> long_chains;
    for (const auto& [key, chain] : chains_) {
        if (chain.size > kept_of(*chain.first)) long_chains.emplace(chain.first->offset, key);
    }
    for (const auto& [oldest_offset, key] : long_chains) {
        const Chain chain = chains_.at(key);
        const Backlog* const old = queue_.backlog(key);
        if (old != nullptr ? chain.last->offset >= old->first
                           : !may_park() || queue_.backlogs().size() >= kBacklogsMax ||
                                 chain.size + parked.count(key, kBacklogRecordsMin) < kBacklogRecordsMin)
            continue;
        Backlog backlog = old != nullptr ? *old : Backlog{{0, chain.last->offset + 1}};
        const std::int64_t before = backlog.records;
        const Slot* slot = chain.last;
        for (std::size_t left = chain.size - kept_of(*chain.first); left > 0; --left, ++backlog.records) {
            // A parked record in the span would come twice.
            if (slot->state != RecordState::kWaiting || slot->has_failed() ||
                slot->offset < queue_.account().ordered_from ||
                (parked.next_of(key, slot->offset) != nullptr && !MR_MUTANT("queues.parked_in_backlog")))
                break;
            backlog.first = std::exchange(slot, slot->before)->offset;
            finish(backlog.first, backlog.first + 1);
        }
        if (backlog.records > before) set_backlog(key, backlog);
    }
}

bool Window::may_find_more(std::int64_t partition_end) const {
    if (const auto next = next_of_prelude()) return !slots_.contains(*next);
    if (!due_backlogs_.empty() || !turns_[kWithOthers].due.empty() ||
        next_scan(kWithOthers) <= turns_[kWithOthers].rests_until)
        return true;
    // The oldest record keeps its slot.
    const bool may_make_room = may_park() && static_cast<std::int64_t>(counted()) > queue_.locked() + 1;
    return filled() < partition_end && (counted() < capacity() || may_make_room);
}

bool Window::extend_backlog(Read& read, std::int64_t offset, const Record& record) {
    if (queue_.backlogs().empty() || !record.key) return false;
    const std::uint64_t key = key_hash(*record.key);
    const Backlog* const backlog = queue_.backlog(key);
    // A span that has grown backwards may include records that the window had not reached.
    if (backlog == nullptr || offset < backlog->first || (backlog->is_closed && offset >= backlog->end)) return false;
    set_backlog(key, {{backlog->first, std::max(backlog->end, offset + 1), backlog->records + 1}, backlog->is_closed});
    read.passed_keys.insert(key);
    filled_ = offset + 1;
    finish(offset, offset + 1);
    return true;
}

bool Window::recall(Read& read, std::int64_t offset, const Record& record) {
    if (queue_.backlogs().empty() || !record.key) return false;
    const std::uint64_t key = key_hash(*record.key);
    const Backlog* const found = queue_.backlog(key);
    if (found == nullptr || offset < found->first || offset >= found->end) return false;
    // Otherwise an earlier record of the backlog may lie before this one.
    if (found->first < read.first || read.passed_keys.contains(key)) return false;
    const auto chain = chains_.find(key);
    const bool is_wanted = due_backlogs_.contains({found->first, key})
                               ? has_room() || lanes_[kUsual].is_empty()
                               : has_room() && chain != chains_.end() && chain->second.size < share_of_key();
    Backlog backlog = *found;
    if (is_wanted && keeps_bytes_) {
        backlog.first = offset + 1;
        backlog.records = std::max<std::int64_t>(backlog.records - 1, 0);
        if (backlog.first == backlog.end) lose({offset, offset + 1, backlog.records});
        set_backlog(key, backlog);
        queue_.reopen(offset, offset + 1);
        return true;
    }
    read.passed_keys.insert(key);
    if (std::exchange(backlog.first, offset) != offset) set_backlog(key, backlog);
    return false;
}

void Window::end_read(const Read& read) {
    for (auto next = due_backlogs_.lower_bound({read.first, 0});
         next != due_backlogs_.end() && next->first < read.cursor;) {
        const std::uint64_t key = (next++)->second;
        if (read.passed_keys.contains(key)) continue;
        Backlog backlog = *queue_.backlog(key);
        if (read.cursor >= backlog.end) lose(backlog);
        backlog.first = read.cursor;
        set_backlog(key, backlog);
    }
}

std::int64_t Window::backlog_records() const {
    std::int64_t records = 0;
    for (const auto& [key, backlog] : queue_.backlogs()) records += std::max<std::int64_t>(backlog.records, 1);
    return records;
}

void Window::hold(std::function<bool(std::int64_t, std::uint64_t)> is_held) {
    if (!is_held && !is_held_) return;
    is_held_ = std::move(is_held);
    relist();
}

Window::Keys Window::unfinished_keys(std::int64_t end) const {
    Keys keys{{},
              std::min({end, filled(), barriers_.empty() ? end : *barriers_.begin(), next_of_prelude().value_or(end)})};
    for (const auto& [key, chain] : chains_) {
        const Backlog* const backlog = queue_.backlog(key);
        if (chain.first->offset < end && (backlog == nullptr || chain.first->offset < backlog->first))
            keys.firsts.emplace_back(chain.first->offset, key);
    }
    keys.firsts.insert(keys.firsts.end(), due_backlogs_.begin(), due_backlogs_.lower_bound({end, 0}));
    std::size_t left = kParkedKeysListedMax;
    std::optional<std::uint64_t> last;
    queue_.parked().visit([&](const ParkedRecord& one) {
        if (std::exchange(last, one.key) == one.key || one.offset >= end) return true;
        keys.firsts.emplace_back(one.offset, one.key);
        return --left > 0;
    });
    if (left == 0) keys.known_until = std::min(keys.known_until, queue_.parked().lowest_offset());
    std::ranges::sort(keys.firsts);
    return keys;
}

std::pair<std::int64_t, std::size_t> Window::blocker() const {
    const std::int64_t holder = next_of_prelude().value_or(barriers_.empty() ? -1 : *barriers_.begin());
    if (const auto held = slots_.find(holder); held != slots_.end())
        return {held->first, static_cast<std::size_t>(std::distance(held, slots_.end()) - 1)};
    std::pair<std::int64_t, std::size_t> most{-1, 0};
    const auto consider = [&](std::uint64_t key, std::int64_t first, std::size_t slots) {
        const Backlog* const backlog = queue_.backlog(key);
        if (const ParkedRecord* const parked = queue_.parked().next_of(key)) first = std::min(first, parked->offset);
        const std::size_t behind = slots + queue_.parked().count(key) - 1 +
                                   static_cast<std::size_t>(backlog != nullptr ? backlog->records : 0);
        if (behind > most.second || (behind == most.second && first < most.first)) most = {first, behind};
    };
    for (const auto& [key, chain] : chains_) consider(key, chain.first->offset, chain.size);
    for (const auto& [key, backlog] : queue_.backlogs()) {
        if (settings_.is_ordered && !chains_.contains(key) && queue_.parked().has_before(key, backlog.first))
            consider(key, backlog.first, 0);
    }
    return most;
}

}  // namespace millrace::kafka::groups
