// SPDX-License-Identifier: Apache-2.0
//
// One container's write-ahead log: ordered, durable, one writer at a time.
// Bytes: docs/formats/journal.md.
#pragma once

#include <cstdint>
#include <memory>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/base/strong_id.h"
#include "common/model/ids.h"
#include "common/runtime/task.h"

namespace millrace::log {

// Position of an entry in its log. Dense: the first entry is Index{1}.
using Index = StrongId<std::uint64_t, struct IndexTag>;

// Threading: call every method on the container's executor. Nothing here blocks a thread.
// Lifetime: destroy only after close() has completed.
// Failure: an append that ends in an error closes the log; later appends answer kClosed.
class DurableLog {
public:
    // An entry's body is 1 .. kMaxEntryBytes.
    static constexpr std::size_t kMaxEntryBytes = 1024 * 1024;

    virtual ~DurableLog() = default;

    // Maximum size of an anchor: the bytes that let a container find its newest snapshot.
    static constexpr std::size_t kMaxAnchorBytes = 256;

    // The first and the next index: entries [first, next) are readable and durable. `next` rises as
    // appends complete, `first` as truncations do.
    virtual Index first() const = 0;
    virtual Index next() const = 0;
    // The epoch that this owner's entries carry.
    virtual OwnerEpoch epoch() const = 0;

    // Appends one entry; completes when it is on stable storage. Entries take positions in the
    // order the calls are made, and complete in that order. `body` is given in pieces that are
    // stored one after the other; they are shared, not copied, until written.
    // Errors: kTooLarge [not applied], kNoSpace [not applied; the log stays open], kIo [unknown],
    // kFenced [not applied; unknown when it was under way as the log was taken over], kClosed [not applied].
    virtual Task<Result<Index>> append(std::vector<Bytes> body) = 0;
    // Like append(), but saves a log that stores the body's CRC-32C from computing it. REQUIRES: `crc` is that
    // checksum.
    virtual Task<Result<Index>> append_checksummed(std::vector<Bytes> body, [[maybe_unused]] std::uint32_t crc) {
        return append(std::move(body));
    }

    // Reads a part of an entry: fewer bytes than `length` only at the end of the body. The body's
    // checksum has been verified. Errors: kNotFound, kCorrupt (names the place of the damage), kIo, kUnavailable (no
    // server that has the entry answers now; nothing is lost, so try again).
    virtual Task<Result<Bytes>> read(Index index, std::size_t offset, std::size_t length) = 0;

    // Discards the entries below `first_needed` and stores `anchor`, atomically and durably: the next owner sees both
    // changes or neither. It works even when entries fill the disk, provided that truncations regularly free space.
    // REQUIRES: calls do not overlap; `first_needed` in [first(), next()].
    // Errors: kInvalidArgument, kTooLarge (the anchor), kNoSpace [not applied], kFenced [not applied],
    // kUnavailable [not applied; try the same call again], kIo [unknown], kClosed [not applied].
    virtual Task<Result<void>> truncate(Index first_needed, Bytes anchor) = 0;
    // The anchor of the newest truncation; empty before the first.
    virtual const Bytes& anchor() const = 0;
    // Whether an operator had accepted the loss of this log's newest entries when this owner took over. Later owners
    // get the same answer until one truncates the log.
    virtual bool has_lost_tail() const { return false; }

    // Succeeds once it has proof that the caller still owned the log when the call began. The caller's state was
    // therefore current at that moment. Errors: kFenced, kUnavailable (no proof), kClosed.
    virtual Task<Result<void>> confirm_ownership() = 0;
    // True if no takeover is possible while this owner lives, which makes confirm_ownership() unnecessary.
    virtual bool is_exclusive() const = 0;
    // True if append() and confirm_ownership() belong to the loop that Logs::take_over_for() named. The other methods
    // stay on the loop of the Logs.
    virtual bool writes_on_far_loop() const { return false; }

    // Waits for outstanding appends, then closes.
    virtual Task<void> close() = 0;
};

}  // namespace millrace::log
