// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/testing/fake_bookie.h"

#include <utility>

namespace millrace::ledger::testing {

using bookkeeper::Operation;
using bookkeeper::Request;
using bookkeeper::Response;
using bookkeeper::Status;

BookieTrouble BookieTrouble::draw(Random& random) {
    const auto rate = static_cast<std::uint32_t>(random.between(2, 20));
    switch (random.between(0, 12)) {
        case 0:
            return {.read_only = true};
        case 1:
            return {.silent = true};
        case 2:
            return {.io_error_one_in = rate};
        case 3:
            return {.too_busy_one_in = rate};
        case 4:
            return {.sync_time_max = rate * std::chrono::milliseconds{100}};
        case 5:
            return {.read_error_one_in = rate};
        default:
            return {};
    }
}

Task<std::optional<Response>> FakeBookie::serve(Request request) {
    if (!running_ || trouble_.silent) co_return std::nullopt;
    Response response{request.operation, request.transaction, Status::kBadRequest, request.ledger, request.entry, {}};
    const bool adds = request.operation == Operation::kAddEntry;
    if (!adds && request.operation != Operation::kReadEntry) co_return response;

    const std::uint64_t life = life_;
    std::uint64_t record = 0;  // the journal record to sync before answering
    if (trouble_.too_busy_one_in > 0 && random_.one_in(trouble_.too_busy_one_in)) {
        response.status = Status::kTooManyRequests;
    } else if (adds && trouble_.io_error_one_in > 0 && random_.one_in(trouble_.io_error_one_in)) {
        if (random_.one_in(2)) (void)add(request, record);
        response.status = Status::kIo;
    } else if (!adds && trouble_.read_error_one_in > 0 && random_.one_in(trouble_.read_error_one_in)) {
        if (Bytes unsent; random_.one_in(2)) (void)read(request, record, unsent);
        response.status = Status::kIo;
    } else {
        response.status = adds ? add(request, record) : read(request, record, response.body);
    }
    const auto longest = static_cast<std::uint64_t>(trouble_.sync_time_max.count());
    if (record != 0 && longest > 0) {
        co_await sleep_for(clock_,
                           std::max(trouble_.sync_time_min, std::chrono::nanoseconds{random_.between(0, longest)}));
    }
    if (life != life_ || !running_ || trouble_.silent) co_return std::nullopt;
    if (response.status == Status::kOk) sync(record);
    co_return response;
}

Status FakeBookie::add(const Request& request, std::uint64_t& record) {
    if (trouble_.read_only) return Status::kReadOnly;
    Ledger& ledger = memory_.try_emplace(request.ledger, Ledger{*request.master_key, {}, false}).first->second;
    if (ledger.key != *request.master_key) return Status::kUnauthorized;
    if (ledger.fenced && !request.recovery) return Status::kFenced;
    const auto [entry, is_new] = ledger.entries.try_emplace(request.entry, request.body);
    if (!is_new && !(entry->second == request.body)) {
        ++rewritten_;
        if (random_.one_in(2)) entry->second = request.body;
    }
    record = journal({0, request.ledger, ledger.key, request.entry, entry->second});
    return Status::kOk;
}

Status FakeBookie::read(const Request& request, std::uint64_t& record, Bytes& block) {
    if (request.fence) {
        if (!request.master_key) return Status::kUnauthorized;
        Ledger& ledger = memory_.try_emplace(request.ledger, Ledger{*request.master_key, {}, false}).first->second;
        if (ledger.key != *request.master_key) return Status::kUnauthorized;
        ledger.fenced = true;
        record = journal({0, request.ledger, ledger.key, kNoEntry, {}});
    }
    const auto ledger = memory_.find(request.ledger);
    if (ledger == memory_.end()) return Status::kNoLedger;
    const auto& entries = ledger->second.entries;
    const auto found =
        request.entry == kNoEntry && !entries.empty() ? std::prev(entries.end()) : entries.find(request.entry);
    if (found == entries.end()) {
        // Answered before the fence is on disk.
        record = 0;
        return trouble_.unsure ? Status::kIo : Status::kNoEntry;
    }
    block = found->second;
    return Status::kOk;
}

std::uint64_t FakeBookie::journal(Record record) {
    record.number = ++last_record_;
    journal_.push_back(std::move(record));
    return last_record_;
}

void FakeBookie::sync(std::uint64_t up_to) {
    while (!journal_.empty() && journal_.front().number <= up_to) {
        write(std::move(journal_.front()));
        journal_.pop_front();
    }
}

void FakeBookie::write(Record record) {
    if (record.entry != kNoEntry) {
        Ledger& ledger = disk_.try_emplace(record.ledger, Ledger{record.key, {}, false}).first->second;
        ledger.entries.insert_or_assign(record.entry, std::move(record.block));
    } else if (const auto ledger = disk_.find(record.ledger); ledger != disk_.end()) {
        ledger->second.fenced = true;
    }
    // A fence without an entry before it is skipped when the journal is replayed.
}

void FakeBookie::stop() {
    if (!running_) return;
    running_ = false;
    registered_until_ = clock_.now() + kSessionTime;
    if (!journal_.empty()) sync(journal_.front().number - 1 + random_.between(0, journal_.size() + 1));
    journal_.clear();
    memory_ = disk_;
    for (const auto& ended : std::exchange(on_end_, {})) ended();
}

void FakeBookie::start() {
    if (running_) return;
    running_ = true;
    ++life_;
}

void FakeBookie::lose_disk() {
    stop();
    memory_.clear();
    disk_.clear();
    start();
}

void FakeBookie::return_to_kept_disk() {
    stop();
    memory_ = disk_ = kept_;
    start();
}

void FakeBookie::forget(LedgerId ledger) {
    memory_.erase(ledger);
    disk_.erase(ledger);
    std::erase_if(journal_, [&](const Record& record) { return record.ledger == ledger; });
}

Bytes FakeBookie::entry(LedgerId ledger, EntryId entry) const {
    const auto found = memory_.find(ledger);
    if (found == memory_.end()) return {};
    const auto block = found->second.entries.find(entry);
    return block == found->second.entries.end() ? Bytes{} : block->second;
}

bool FakeBookie::is_fenced(LedgerId ledger) const {
    const auto found = memory_.find(ledger);
    return found != memory_.end() && found->second.fenced;
}

}  // namespace millrace::ledger::testing
