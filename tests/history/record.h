// SPDX-License-Identifier: Apache-2.0
//
// The facts that writers, readers and tests log about a run. They are the checker's only input; docs/formats/history.md
// describes their file format.
//
// Times are nanoseconds on a single clock, virtual or real. Rules that need a time skip records with kNoTime. Names are
// free text; a stream's name includes its scope.
// Thread rule: values.
#pragma once

#include <cstdint>
#include <limits>
#include <string>
#include <variant>

namespace millrace::history {

using Time = std::int64_t;
inline constexpr Time kNoTime = std::numeric_limits<Time>::min();

// kUnknown means that the operation may have taken effect, may do so later, or may never.
enum class Outcome : std::uint8_t { kUnknown, kAcked, kFailed };

// One event, named by (stream, writer, key, sequence): sequences rise in the order in which this writer
// wrote to this key. It may be logged twice: kUnknown before it is sent, the outcome after.
struct Write {
    std::string stream{};
    std::string writer{};
    std::string key{};
    std::uint64_t sequence = 0;
    std::uint32_t length = 0;
    std::uint64_t hash = 0;  // a hash of the event's bytes; all programs must use the same function
    Outcome outcome = Outcome::kUnknown;
    std::string transaction{};  // empty outside a transaction
    Time begin = kNoTime;       // when the event was handed to the writer
    Time end = kNoTime;         // when the outcome became known
};

// Declares a reader before its first event. A reader that restarts after a crash needs a new name.
struct Reader {
    std::string reader{};
    std::string group{};  // empty if the reader is not in a group
};

// One event that a reader received. Log these in the order in which the reader got them.
struct Read {
    std::string reader{};
    std::string stream{};
    std::string segment{};  // any text that identifies the segment within the stream
    std::int64_t offset = 0;
    std::string writer{};
    std::string key{};
    std::uint64_t sequence = 0;
    std::uint32_t length = 0;
    std::uint64_t hash = 0;
    Time time = kNoTime;
};

// This reader, or this group, has read the whole stream from its head, after all faults and writes had ended.
struct ReadToEnd {
    std::string reader{};  // set either the reader or the group
    std::string group{};
    std::string stream{};
    Time begin = kNoTime;
};

// The segment was truncated before `offset`. A truncation also lists the segments that it deleted entirely.
struct Truncation {
    std::string stream{};
    std::string segment{};
    std::int64_t offset = std::numeric_limits<std::int64_t>::max();  // the default means the whole segment
    Time end = kNoTime;                                              // when the truncation was acknowledged
};

// The outcome of a transaction. kAcked means committed, and kFailed aborted; kUnknown means either, or still open.
struct Transaction {
    std::string stream{};
    std::string transaction{};
    Outcome outcome = Outcome::kUnknown;
    Time commit_begin = kNoTime;  // when the commit was requested
    Time opened = kNoTime;
    Time ended = kNoTime;
    std::int64_t open_max = -1;  // how long it may stay open, in ns; -1 means no limit
};

// The reader has passed a checkpoint of its group.
struct Checkpoint {
    std::string reader{};
    std::string checkpoint{};
};

// The reader ended without storing its position.
struct ReaderCrash {
    std::string reader{};
};

// A change of a reader group's assignment. `revision` orders the changes of one group.
struct Assignment {
    std::string group{};
    std::string reader{};
    std::string stream{};
    std::string segment{};
    std::int64_t offset = 0;
    std::uint64_t revision = 0;
    bool acquired = true;  // false if the segment was released
};

// A takeover of a resource, such as a container or a log.
struct Ownership {
    std::string resource{};
    std::string owner{};
    std::uint64_t epoch = 0;
    Time time = kNoTime;
};

// An owner acknowledged something.
struct OwnerAck {
    std::string resource{};
    std::string owner{};
    std::uint64_t epoch = 0;
    std::int64_t position = -1;  // the acknowledged position in the resource's log; -1 if unknown
    Time begin = kNoTime;        // when the owner received the request
    Time end = kNoTime;          // when the owner sent the acknowledgement
};

// A measurement with a limit: memory, files, recovery time, leaked segments or stuck workflows.
struct Measure {
    std::string name{};
    std::string of{};  // which node or process
    std::uint64_t value = 0;
    std::uint64_t limit = 0;
};

struct Fault {
    std::string fault{};    // the kind of fault
    std::string process{};  // the process that it kills, if any
};

enum class ExitKind : std::uint8_t { kOrdered, kInjected, kFailStop, kOther };

struct Exit {
    std::string process{};
    ExitKind kind = ExitKind::kOther;
    std::string reason{};  // the FailStop's reason, or details for kOther
};

// A reason for which a process may end itself.
struct FailStop {
    std::string reason{};
};

// Adds to a counter that the test defines.
struct Count {
    std::string name{};
    std::uint64_t value = 0;
};

// A minimum that the run must reach. It applies to "acked" events, "faults", "takeovers" (a resource's owners after the
// first), "reads", "transactions", "checkpoints", or the name of a Count.
struct Floor {
    std::string name{};
    std::uint64_t value = 0;
};

using Record = std::variant<Write, Reader, Read, ReadToEnd, Truncation, Transaction, Checkpoint, ReaderCrash,
                            Assignment, Ownership, OwnerAck, Measure, Fault, Exit, FailStop, Count, Floor>;

}  // namespace millrace::history
