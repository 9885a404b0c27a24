// SPDX-License-Identifier: Apache-2.0
//
// One-off queries to segment stores.
// Thread rule: executor-confined. Lifetime: the client core outlives every call.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "client/client_core.h"
#include "common/wire/messages.h"

namespace millrace::client {

class SegmentQuestions {
public:
    // Retries an unreachable store for the client's connect timeout.
    explicit SegmentQuestions(ClientCore& client)
        : clock_{client.runtime.clock}, pool_{client.pool}, max_wait_{client.timeouts.connect} {}
    // Makes a single attempt; the caller retries according to `retry`.
    SegmentQuestions(Clock& clock, SegmentPool& pool, Retry& retry)
        : clock_{clock}, pool_{pool}, callers_retry_{&retry} {}

    // kNotFound: the store does not have the segment.
    Task<Result<wire::StreamSegmentInfo>> info(StreamName stream, SegmentId segment);
    // Like info() for each segment, with one request for each store. An error other than kNotFound fails the call.
    Task<Result<std::vector<Result<wire::StreamSegmentInfo>>>> infos(StreamName stream,
                                                                     std::vector<SegmentId> segments);
    // The first step of infos(), from which the client also learns the segments' stores. It may omit any segment.
    Task<Result<std::map<SegmentId, wire::SegmentInfo>>> ask_stores(StreamName stream, std::vector<SegmentId> segments);
    // Returns wire::kNoAttributeValue if the attribute is not set. kNotFound as above.
    Task<Result<std::int64_t>> attribute(StreamName stream, SegmentId segment, AttributeId attribute);
    // Reads the bytes from `offset` to `end`, which must already be in the segment. kTruncated, kNotFound: the bytes
    // are gone. kCorrupt: the store has lost them.
    Task<Result<ByteBuffer>> bytes(StreamName stream, SegmentId segment, std::int64_t offset, std::int64_t end);
    // Like bytes(), from the start of an event, but a topic's events come as records (docs/protocol/wire.md). It stops
    // once it has `bytes_max`, and may pass that by the head of one record.
    Task<Result<ByteBuffer>> records(StreamName stream, SegmentId segment, std::int64_t offset, std::int64_t end,
                                     std::size_t bytes_max);

    // Returns `wanted`, or the later position at which the segment's records begin. Cleaned ones lie before its
    // `start`.
    Task<Result<std::int64_t>> first_position(StreamName stream, SegmentId segment, std::int64_t start,
                                              std::int64_t wanted);
    // Reads where records() has met kTruncated. `frames` are gaps and whole records before `end`.
    // kTruncated: the records are really gone; with kSparse, only if no kept ones precede them.
    // With a `filter`, which outlives the call, it reads from the start of any event. If the store then does not
    // filter, `frames` are like those of records(), and `next` is `offset`.
    struct Sparse {
        Bytes frames;
        std::int64_t next = 0;
    };
    Task<Result<Sparse>> sparse(StreamName stream, SegmentId segment, std::int64_t offset, std::int64_t end,
                                std::size_t bytes_max, wire::ReadForm form = wire::ReadForm::kSparse,
                                const wire::RecordFilter* filter = nullptr);

    // After kTruncated: the offset that the store has refused, and the one at which the segment goes on.
    struct Gap {
        std::int64_t from = 0;
        std::int64_t to = 0;
        std::string deletion_note{};
    };
    const Gap& gap() const { return gap_; }

private:
    // Sends the request and returns the store's answer to it. `doing` goes into error details.
    Task<Result<wire::Message>> ask(StreamName stream, SegmentId segment, std::string doing,
                                    std::function<wire::Message(wire::RequestId)> make, Bytes suffix = {});
    Task<Result<Bytes>> read_once(StreamName stream, SegmentId segment, std::int64_t offset, std::int64_t end,
                                  Bytes suffix);

    Clock& clock_;
    SegmentPool& pool_;
    const std::chrono::nanoseconds max_wait_{};
    Retry* const callers_retry_ = nullptr;
    Gap gap_;
};

}  // namespace millrace::client
