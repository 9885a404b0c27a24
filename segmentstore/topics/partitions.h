// SPDX-License-Identifier: Apache-2.0
//
// The partitions of topics as Kafka's clients see them: in offsets and batches
// (docs/internals/decisions/topic-reads.md). A call names a partition by its first segment, and sees committed records
// only. TopicAdmission::produce() writes. Thread rule: one event loop, which also runs the containers. Lifetime: the
// calls must have ended before destruction.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/kafka/compression.h"
#include "segmentstore/container/container.h"
#include "segmentstore/topics/places.h"

namespace millrace::topics {

using ContainerHandle = std::shared_ptr<container::Container>;

enum class Status : std::uint8_t {
    kOk,
    kNoSuchPartition,  // the segment does not exist, or is not a topic's
    kOutOfRange,       // the offset lies before the start or beyond the end
    kNotCached,        // from fetch_now() only: call fetch(), unless it is loading
    kUnavailable,      // the log or long-term storage does not answer; the client may retry
    kFailed,           // the stored bytes are lost or damaged; see `error`
    kStopped,          // the container has stopped
};

// The common part of all answers. A client may get an answer once `depends_on` is settled. It is empty for a fetch
// that succeeds, and otherwise proves that this process still owns the container.
struct Answer {
    Status status = Status::kStopped;
    container::Dependency depends_on;
    std::int64_t start_offset = -1;   // of the partition; set with kOk and kOutOfRange
    std::int64_t end_offset = -1;     // the high watermark
    std::int64_t stable_offset = -1;  // no open transaction has a record before it
    std::optional<Error> error;       // set with kUnavailable and kFailed
};

struct Description : Answer {
    std::int64_t stored_bytes = 0;  // as they lie in the store, without truncated ones
    std::int64_t event_bytes = 0;   // as stream clients can read them
    bool sealed = false;
};

struct FetchRequest {
    std::int64_t offset = 0;
    std::size_t bytes_max = 0;
    // Whether the first batch is sent even if it exceeds bytes_max. Clear it once a reply has other records.
    bool first_whole = true;
    // Stops at the stable offset, and lists the aborted transactions.
    bool committed = false;
    // For fetch_now(); see Fetched::is_loading. REQUIRES: it is not waiting.
    container::WaitingReader* waker = nullptr;
    // A larger first batch is not sent, despite `first_whole`.
    std::size_t first_bytes_max = SIZE_MAX;
};

struct AbortedTransaction {
    std::int64_t first_offset = 0;
    std::int64_t producer = 0;
    auto operator<=>(const AbortedTransaction&) const = default;
};

struct Fetched : Answer {
    // Joined, these pieces are whole batches. Large pieces are slices of the cache. There are none at the end of the
    // partition, or if the first batch does not fit. The first batch may begin before the requested offset, but it
    // never holds a truncated record.
    std::vector<Bytes> pieces;
    std::size_t bytes = 0;
    bool has_more = false;                    // the pieces end before the partition does, or before its stable offset
    std::vector<AbortedTransaction> aborted;  // sorted; it has each one that has a batch among the pieces
    // With kNotCached: the container loads the bytes, and then wakes the request's waker. Call fetch_now() again then.
    bool is_loading = false;
};

struct Found : Answer {
    std::int64_t offset = -1;  // -1 with kOk: no record matches
    std::int64_t timestamp_ms = -1;
};

struct Position : Answer {
    struct InSegment {
        SegmentId id;
        // -1: cut nothing, for example because the record lies in the cleaned part of a compacted topic, which
        // stream clients do not see.
        std::int64_t position = -1;
    };
    // The oldest segments that are open, or have a record from the offset on. Any other segment lies wholly before the
    // offset, or was created no earlier than all of these.
    std::vector<InSegment> segments;
    // The position in the only listed segment, unless that is -1.
    std::optional<std::int64_t> event_position;
};

class Partitions {
public:
    // A larger record is fetched with an empty value and the header kOmittedHeader, which holds its size in decimal.
    static constexpr std::size_t kRecordBytesMax = 8 * 1024 * 1024;
    static constexpr std::string_view kOmittedHeader = "millrace.omitted";

    static Description describe(const container::Container& container, std::string_view partition);

    // Never waits.
    Fetched fetch_now(container::Container& container, std::string_view partition, const FetchRequest& request);
    // Also loads bytes that are not cached, but does not wait at the end of the partition. Besides its result, a call
    // holds up to 1 MiB, and one batch with its pieces.
    Task<Fetched> fetch(ContainerHandle container, std::string partition, FetchRequest request);
    // Wakes `reader` once the partition has grown or is gone, or the container has stopped; it may do so inside this
    // call. `reader.unlink()` and its destructor end the wait. A wake-up does not promise a record, so fetch again.
    // REQUIRES: `reader` is not waiting, and the caller has not suspended since a fetch_now() that found the end.
    static void wait(container::Container& container, std::string_view partition, container::WaitingReader& reader);

    // Finds the first record whose timestamp is at least `timestamp_ms`.
    static Task<Found> find_time(ContainerHandle container, std::string partition, std::int64_t timestamp_ms);
    // Finds the first record with the greatest timestamp.
    static Task<Found> find_latest_time(ContainerHandle container, std::string partition);

    // Returns the positions at which a truncation of the stream makes `offset` the start. An offset before the start
    // gives the present start; one beyond the end gives kOutOfRange.
    static Task<Position> position_of(ContainerHandle container, std::string partition, std::int64_t offset);
    // Deletes the records before `offset`, also in the cleaned part. The answer has the new start offset. The
    // controller does not learn of it, so truncate the stream first if position_of() gives positions.
    // Answers kUnavailable while the disk is full.
    // With `for_all`, it cuts as find_cut_for_all() does.
    static Task<Answer> truncate(ContainerHandle container, std::string partition, std::int64_t offset,
                                 bool for_all = false, bool by_user = false);

private:
    class Fetch;

    // Errors: those of StoredFrames::load().
    Task<Result<Fetched>> try_fetch(container::Container& container, std::string_view partition, FetchRequest request);

    Places places_;
    kafka::Decompressor decompressor_;
};

}  // namespace millrace::topics
