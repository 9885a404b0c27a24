// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/journal/single_log.h"

#include <utility>

#include "common/base/crc32c_pieces.h"
#include "segmentstore/log/journal/journal_impl.h"

namespace millrace::log {

SingleLog::SingleLog(JournalImpl& journal, LogSlot& slot) : journal_{journal}, slot_{slot}, epoch_{slot.epoch} {}

Index SingleLog::first() const { return slot_.entries.first(); }
Index SingleLog::next() const { return slot_.entries.next(); }

Task<Result<Index>> SingleLog::append(std::vector<Bytes> body) {
    const std::uint32_t crc = crc32c_of_pieces(body);
    return append_checksummed(std::move(body), crc);
}

Task<Result<Index>> SingleLog::append_checksummed(std::vector<Bytes> body, std::uint32_t crc) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (failed_) co_return Error{ErrorCode::kClosed, "log " + to_string(slot_.id) + " is closed: an append has failed"};
    // kTooLarge concerns only this entry. Any other immediate error closes the log.
    const Result<PendingPtr> pending = journal_.append(slot_, std::move(body), /*may_use_reserve=*/true, crc);
    if (!pending) {
        failed_ = failed_ || !pending.error().is(ErrorCode::kTooLarge);
        co_return pending.error();
    }
    Result<Index> appended = co_await (*pending)->done.wait();
    if (!appended) failed_ = failed_ || !appended.error().is(ErrorCode::kNoSpace);
    co_return appended;
}

Task<Result<void>> SingleLog::truncate(Index first_needed, Bytes anchor) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    MR_CO_TRY(const PendingPtr pending, journal_.truncate(slot_, first_needed, std::move(anchor)));
    const Result<Index> durable = co_await pending->done.wait();
    if (!durable) co_return durable.error();
    co_return ok();
}

const Bytes& SingleLog::anchor() const { return slot_.anchor; }

// No takeover is possible: this process holds the directory's lock, and the journal gives each log one owner.
Task<Result<void>> SingleLog::confirm_ownership() {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    co_return ok();
}

Task<void> SingleLog::close() {
    co_await gate_.close();
    if (std::exchange(owner_, false)) slot_.owned = false;
}

Task<Result<Bytes>> SingleLog::read(Index index, std::size_t offset, std::size_t length) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    co_return co_await journal_.read(slot_, index, offset, length);
}

}  // namespace millrace::log
