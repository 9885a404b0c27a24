// SPDX-License-Identifier: Apache-2.0
//
// The log of a state synchronizer, in Java's format: snapshots of a state, and updates to it. The log tracks the
// revision that its owner has seen; the owner keeps the state and interprets the bytes.
// Thread rule: executor-confined, one call at a time. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "client/state/revisioned_segment.h"

namespace millrace::client {

struct StateRecord {
    // A snapshot (Java's InitialUpdate) replaces the state. It has one part, which Java may pad with zeros.
    bool snapshot = false;
    std::vector<Bytes> parts;
    bool operator==(const StateRecord&) const = default;
};

Bytes encode_state_record(const StateRecord& record);
// kCorrupt: the entry is not a valid record.
Result<StateRecord> decode_state_record(const Bytes& entry);

class StateLog {
public:
    StateLog(ClientCore& client, StreamName stream) : segment_{client, std::move(stream)} {}

    // Returns the records after revision(), and advances it. The first records, and those after a truncation, start
    // with a snapshot. kCorrupt: the stream holds something else.
    Task<Result<std::vector<StateRecord>>> fetch();
    // Writes the first snapshot; returns false if the log already has one. The next fetch() returns the snapshot that
    // won.
    Task<Result<bool>> initialize(Bytes snapshot);

    // The next two calls write only if the log ends at revision(); after false, fetch and decide again. After true,
    // revision() points past the new record, so fetch() does NOT return it. After an error, fetch() returns the record
    // if it was stored. REQUIRES: initialized().
    Task<Result<bool>> append(std::vector<Bytes> updates);
    // Also moves the mark to the snapshot and truncates at the previous mark.
    Task<Result<bool>> compact(Bytes snapshot);

    // A later fetch() returns these updates in log order. REQUIRES: initialized().
    Task<Result<void>> append_unconditionally(std::vector<Bytes> updates);

    // Whether fetch() has returned a snapshot.
    bool initialized() const { return revision_ > 0; }
    std::int64_t revision() const { return revision_; }
    std::int64_t snapshot_bytes() const { return snapshot_bytes_; }
    std::int64_t bytes_since_snapshot() const { return revision_ - snapshot_end_; }

    RevisionedSegment& segment() { return segment_; }
    Task<void> close() { return segment_.close(); }

private:
    Task<Result<std::int64_t>> first_revision();
    Task<Result<bool>> write(StateRecord record);
    Task<Result<void>> move_mark(std::int64_t revision);
    void advance(const StateRecord& record, std::int64_t end);

    RevisionedSegment segment_;
    std::int64_t revision_ = 0;
    std::int64_t snapshot_end_ = 0;
    std::int64_t snapshot_bytes_ = 0;
};

}  // namespace millrace::client
