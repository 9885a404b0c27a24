// SPDX-License-Identifier: Apache-2.0
//
// Packs the records that the mirror reads into batches with their own offsets, and describes the note that it keeps in
// each partition of a copy (docs/formats/copies.md#topics). Values and pure functions; any thread.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/kafka/batch_builder.h"

namespace millrace::mirror {

// A record of the source. A source that has another record at this offset is no longer the one that was copied.
struct Anchor {
    std::int64_t offset = 0;
    std::uint32_t digest = 0;

    static Anchor of(std::int64_t offset, const kafka::Record& record);
    bool operator==(const Anchor&) const = default;
};

struct Note {
    static constexpr std::int64_t kForever = std::numeric_limits<std::int64_t>::max();

    std::optional<Anchor> last;  // the copy's last record
    // The copy has all that the source had at this wall time. If it began later, this is its beginning.
    std::int64_t complete_ms = 0;
    // The source keeps the tombstones that the copy lacks for this long.
    std::int64_t tombstone_life_ms = kForever;

    std::string encode() const;
    // Errors: kUnsupported for a newer layout; kCorrupt.
    static Result<Note> decode(std::string_view bytes);
    bool operator==(const Note&) const = default;
};

// All committed records of a partition, from the end of the run before it up to `end`.
struct Run {
    ByteBuffer batches{};
    std::int64_t end = 0;
    std::int64_t start = 0;  // the source has dropped the records before this offset
    std::optional<Anchor> last{};
    std::size_t bytes = 0;  // of keys, values and headers
    bool has_gap = false;   // some offset has no record

    // REQUIRES: `next` follows this run.
    void append(const Run& next);
};

class RunPacker {
public:
    explicit RunPacker(std::int64_t position) { run_.end = position; }
    RunPacker(const RunPacker&) = delete;
    RunPacker& operator=(const RunPacker&) = delete;

    // The offset after the last record or gap.
    std::int64_t position() const { return run_.end; }
    // Ignores a record before position(). `has_log_time`: a broker has set the timestamp. kTooLarge names the limit.
    Result<void> add(std::int64_t offset, kafka::Record record, bool has_log_time);
    // Notes that no further record lies before `end`.
    void skip_to(std::int64_t end);
    // Returns all that was added since the last call.
    Run take();

private:
    void finish_batch();

    Run run_;
    ByteBuffer plain_;  // the open batch
    std::optional<kafka::BatchBuilder> batch_;
    kafka::BatchHeader header_;  // of the open batch
};

}  // namespace millrace::mirror
