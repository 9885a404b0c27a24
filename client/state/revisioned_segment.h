// SPDX-License-Identifier: Apache-2.0
//
// A stream of one segment, used as a log with conditional appends: Java's RevisionedStreamClient. A revision is an
// offset between two entries. Every call retries for the client's connect timeout, and fails with kNotFound after the
// stream was deleted, even if it was recreated.
// Thread rule: executor-confined; calls may overlap. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "client/client_core.h"
#include "common/runtime/permits.h"

namespace millrace::client {

class RevisionedSegment {
public:
    struct Bounds {
        std::int64_t start = 0;
        std::int64_t end = 0;
    };
    struct Entry {
        Bytes payload;
        std::int64_t end = 0;  // the revision after this entry
    };

    // The first call looks up the segment: the one that holds key 0. It fails with kSealed for a sealed stream.
    RevisionedSegment(ClientCore& client, StreamName stream);

    Task<Result<Bounds>> bounds();
    // Returns the entries from `revision` to the current end, or stops early once it has `enough_bytes`.
    // Errors: kTruncated, kCorrupt, kFailedPrecondition (the revision lies beyond the end).
    Task<Result<std::vector<Entry>>> read(std::int64_t revision, std::uint64_t enough_bytes = UINT64_MAX);
    // Appends if the segment ends at `revision`. Returns the new revision, or nothing if the segment ends elsewhere.
    // The result is exact even if a reply gets lost; only an error can have an unknown fate. kTooLarge: above 8 MiB.
    Task<Result<std::optional<std::int64_t>>> append_at(std::int64_t revision, Bytes payload);
    // Appends exactly once, wherever the segment ends.
    Task<Result<std::int64_t>> append(Bytes payload);

    // The mark is a revision that the server stores beside the segment.
    Task<Result<std::optional<std::int64_t>>> mark();
    // Returns whether the mark is `revision` afterwards.
    Task<Result<bool>> compare_and_set_mark(std::optional<std::int64_t> expected, std::int64_t revision);
    // Succeeds also if the segment already starts later.
    Task<Result<void>> truncate(std::int64_t revision);

    // Returns true as soon as read(revision) may return new entries or an error, false at `until` or after interrupt().
    Task<bool> wait_beyond(std::int64_t revision, MonotonicTime until);
    void interrupt() {
        ++interrupts_;
        changed_.notify_all();
    }

    const StreamName& stream() const { return stream_; }
    // Ends all calls with kClosed.
    Task<void> close();

private:
    using MakeRequest = std::function<wire::Message(wire::RequestId)>;

    Retry new_retry() const;
    // Sends one request, and turns refusals into errors.
    Task<Result<wire::Message>> attempt(MakeRequest make, Retry& retry, Permission permission);
    Task<Result<void>> back_off(Retry& retry, Error error);
    // Repeats an idempotent request until the store answers it.
    template <class Reply>
    Task<Result<Reply>> ask(MakeRequest make, Permission permission = Permission::kRead);
    Task<void> watch(std::int64_t revision);

    ClientCore& client_;
    const StreamName stream_;
    std::optional<SegmentId> segment_;
    std::string name_;
    SegmentPool pool_;  // not shared, because closing the connection is the only way to cancel a waiting read
    WriterId writer_;
    std::int64_t event_number_ = 0;
    std::optional<std::uint64_t> set_up_on_;  // pool_.setups_outdated() when the writer was set up
    Permits appending_{1};
    bool watching_ = false;
    std::int64_t news_after_ = -1;  // the revision of the watch that completed last
    std::uint64_t interrupts_ = 0;
    Signal changed_;
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::client
