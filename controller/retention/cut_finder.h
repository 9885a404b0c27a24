// SPDX-License-Identifier: Apache-2.0
//
// Finds a cut between two known cuts of a stream. The oldest bytes go first: a binary search in the stores' time
// indexes narrows the place down to one second, and only that second's event headers are read. Bytes that are lost, or
// that are not events, stay until a later place in the index is due.
// Thread rule: one executor. Lifetime: one visit of a stream; the references outlive it.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "controller/segments/segments.h"
#include "controller/store/cuts.h"
#include "controller/stream/retention_rules.h"

namespace millrace::controller::retention {

// A finder reads at most this much. The next visit continues from the cut that it found.
inline constexpr std::int64_t kReadBytesPerVisit = 64 * 1024 * 1024;

// The bytes that a truncation should delete. low <= aim <= high <= limit.
struct Drop {
    std::int64_t aim = 0;
    // Any amount in this range is close enough.
    std::int64_t low = 0;
    std::int64_t high = 0;
    // The cut may pass `aim` by a part of an event, but it never passes this.
    std::int64_t limit = 0;
    // The cut stays before the second that would pass `high`, however far below `low` that is.
    bool takes_whole_seconds = false;
};

class CutFinder {
public:
    CutFinder(store::StreamStore& store, segments::Segments& segments, Clock& clock, StreamName name,
              store::SharedStream stream)
        : store_{store}, segments_{segments}, clock_{clock}, name_{std::move(name)}, stream_{std::move(stream)} {}

    // For all three: `upper` is at or after `lower`, and both lie between events.
    Task<Result<std::int64_t>> bytes_between(const stream::Cut& lower, const stream::Cut& upper);
    Task<Result<stream::Cut>> after(const stream::Cut& lower, const stream::Cut& upper, Drop drop);
    // Returns the furthest cut up to `upper` that deletes no more than `lower` and each of `releases` allow.
    Task<Result<stream::Cut>> released(const stream::Cut& lower, const stream::Cut& upper,
                                       const std::vector<stream::Cut>& releases);
    // Returns the size of the span's first events, as many as fit into `bytes`.
    Task<std::int64_t> whole_events(stream::Span span, std::int64_t bytes);

    // The error that made a result keep more than it should, if any.
    const std::optional<Error>& obstacle() const { return obstacle_; }

private:
    using Spans = std::vector<stream::Span>;
    // Offsets between events. `next` lies beyond the target, or equals `reached` if it is unknown.
    struct Borders {
        std::int64_t reached = 0;
        std::int64_t next = 0;
    };

    Task<Result<Spans>> spans_between(const stream::Cut& lower, const stream::Cut& upper, StreamEpoch last);
    // Moves the spans' `from`.
    Task<void> advance(Spans& spans, Drop drop);
    // Returns each span's offset at a wall time, between its `from` and its limit.
    Task<Result<std::vector<std::int64_t>>> offsets_at(const Spans& spans, const std::vector<std::int64_t>& limits,
                                                       std::int64_t second);
    // Follows the event headers from the span's `from` to `target`.
    Task<Borders> walk(stream::Span span, std::int64_t target);
    Deadline deadline() const;

    store::StreamStore& store_;
    segments::Segments& segments_;
    Clock& clock_;
    const StreamName name_;
    const store::SharedStream stream_;
    std::int64_t read_bytes_ = 0;
    std::optional<Error> obstacle_;
};

}  // namespace millrace::controller::retention
