// SPDX-License-Identifier: Apache-2.0
//
// Erases truncated entries from the disk. They stay in a file while any other entry in it is needed, and afterwards in
// the recycled file. So a round moves on to a newly created file, and waits until all older ones have been removed.
#include <algorithm>
#include <set>
#include <utility>

#include "segmentstore/log/journal/journal_impl.h"

namespace millrace::log {

namespace {

constexpr std::chrono::milliseconds kErasurePoll{200};
// A busy journal leaves its files by itself, so a timed round first waits for this part of the period, up to a limit.
constexpr int kErasurePatiencePart = 4;
constexpr std::chrono::nanoseconds kErasurePatienceMax = std::chrono::minutes{15};

std::uint64_t number_of_file(std::string_view name) {
    if (name.ends_with(kUnfinishedSuffix)) name.remove_suffix(kUnfinishedSuffix.size());
    return file_seq_of(name);
}

}  // namespace

void JournalImpl::erase() {
    erasure_asked_ = true;
    erasure_obstacle_ = "the journal is replacing its files";
    erasure_wake_.notify_all();
}

Task<void> JournalImpl::erase_now_and_then() {
    Clock& clock = runtime_.clock;
    ErasureTimer timer{options_.erase_every, clock.now()};
    const auto patience = std::min(options_.erase_every / kErasurePatiencePart, kErasurePatienceMax);
    while (!closing_ && !failure_) {
        if (erasure_asked_ || clock.now() >= timer.due()) {
            co_await erase_files(std::exchange(erasure_asked_, false) ? clock.now() : clock.now() + patience);
            timer.restart(clock.now());
        } else if (timer.due() == MonotonicTime::max()) {
            co_await erasure_wake_.wait();
        } else {
            co_await erasure_wake_.wait_until(clock, timer.due());
        }
    }
}

// If a pinned file holds the round up, it takes in the newer files each period, so that these need not wait.
Task<void> JournalImpl::erase_files(MonotonicTime urgent_from) {
    Clock& clock = runtime_.clock;
    ErasureTimer renewal{
        options_.erase_every.count() > 0 ? std::max(options_.erase_every, kErasurePatienceMax) : options_.erase_every,
        clock.now()};
    renewal.restart(clock.now());
    erase_below_ = co_await files_.stop_recycling();
    while (!closing_ && !failure_ && !erasure_asked_) {
        if (clock.now() >= renewal.due()) {
            erase_below_ = co_await files_.stop_recycling();
            renewal.restart(clock.now());
        }
        erasure_is_urgent_ = clock.now() >= urgent_from;
        const Result<std::string> file = co_await oldest_file_to_erase();
        if (erasure_asked_) break;
        if (file && file->empty()) {
            erasure_obstacle_.clear();
            break;
        }
        if (erasure_is_urgent_) {
            const std::string why = file ? hasten_erasure(*file) : file.error().detail();
            if (!erasure_obstacle_.empty()) erasure_obstacle_ = why;
        }
        if (!closing_) co_await erasure_wake_.wait_until(clock, clock.now() + kErasurePoll);
    }
    erasure_is_urgent_ = false;
}

// Asks the directory, because a removal can fail. Returns an empty name once all removals are durable.
Task<Result<std::string>> JournalImpl::oldest_file_to_erase() {
    MR_CO_TRY(std::vector<std::string> names, co_await runtime_.disk.list(options_.directory));
    std::erase_if(names, [this](const std::string& name) {
        return number_of_file(name) == 0 || number_of_file(name) >= erase_below_;
    });
    if (!names.empty()) co_return std::ranges::min(names);
    MR_CO_TRY_VOID(co_await runtime_.disk.sync_directory(options_.directory));
    co_return std::string{};
}

// Returns the reason why the file is still there.
std::string JournalImpl::hasten_erasure(const std::string& file) {
    const auto first_needed = [this](std::uint32_t log) {
        return slots_.at(ContainerId{log})->entries.first().number();
    };
    std::set<std::uint32_t> logs;
    for (const SealedFile& sealed : sealed_) {
        if (sealed.item.file_seq < erase_below_) sealed.use.holders(first_needed, logs);
    }
    if (options_.on_over_limit) {
        for (const std::uint32_t log : logs) options_.on_over_limit(ContainerId{log});
    }
    retire_dead_files();
    if (active_.header.file_seq < erase_below_) {
        files_.prepare_now();
        wake_.notify_all();
        const std::string lack = files_.lack_of_space();
        return lack.empty() ? "the journal is replacing its files" : "the journal needs a new file, but " + lack;
    }
    if (!logs.empty()) return "the journal keeps old files for its log " + std::to_string(*logs.begin());
    return options_.directory + "/" + file + " is not removed yet";
}

// The commit loop waits for a ready file, so that creating one never delays an append.
bool JournalImpl::must_leave_active_file() const {
    return active_.header.file_seq < erases_below() && files_.ready() > 0 && !closing_;
}

Task<void> JournalImpl::leave_active_file() {
    const Result<void> rotated = co_await rotate(false);
    if (!rotated && !rotated.error().is(ErrorCode::kNoSpace)) co_return fail(rotated.error());
    if (options_.on_written) options_.on_written();
}

}  // namespace millrace::log
