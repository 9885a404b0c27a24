// SPDX-License-Identifier: Apache-2.0
//
// The results of container calls, and the handles that callers keep between calls.
// Thread rule: the container's executor. Lifetime: all of these may outlive the container.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/model/ids.h"
#include "common/runtime/signal.h"
#include "segmentstore/container/ownership.h"
#include "segmentstore/state/segment.h"

namespace millrace::container {

enum class Status : std::uint8_t {
    kOk,
    kAlreadyExists,
    kNoSuchSegment,
    kSealed,
    kInvalidEventNumber,  // the event number is stale, or another connection set up this writer
    kInvalidArgument,     // illegal segment name or append size
    kConditionFailed,     // the segment's length or the attribute's value is not the expected one
    kTruncated,           // the offset is outside the segment, or was truncated
    kFull,                // the disk is full; nothing new is admitted
    kNotRecalled,         // the attribute or the segment is in long-term storage; see Container::must_recall()
    kNotDivided,          // the batch needs pieces for the partition's present segments; see ProduceOutcome
    kNotLocated,          // the position in a topic needs a lookup; see TopicAdmission::truncate_topic()
    kStopped,             // the log has failed, or the container is closing or closed
};

// The conditions under which an outcome may be sent to a client: see Container::settled().
struct Dependency {
    Dependency() = default;
    Dependency(Lsn needed, OwnershipCheck proof = {}) : lsn{needed}, check{proof} {}

    Lsn lsn;               // this operation is committed
    OwnershipCheck check;  // this check has passed; unneeded for a write, whose commit proves ownership
    bool operator==(const Dependency&) const = default;
};

inline Dependency both(const Dependency& a, const Dependency& b) {
    return {std::max(a.lsn, b.lsn), std::max(a.check, b.check)};
}

// The result of create, seal and delete.
struct Outcome {
    Status status = Status::kStopped;
    Dependency depends_on;
};

// A writer's right to append to a segment. It ends when the same writer is set up again.
class WriterHandle {
public:
    WriterHandle() = default;
    explicit operator bool() const { return segment_ != nullptr; }
    // Whether the segment was deleted or merged into another.
    bool is_gone() const { return segment_ && segment_->admitted.deleted; }

private:
    friend class Container;
    std::shared_ptr<Segment> segment_;
    WriterId writer_;
    std::uint64_t owner_ = 0;
};

struct SetupOutcome {
    Status status = Status::kStopped;
    Dependency depends_on;
    std::int64_t last_event_number = kNoEventNumber;
    WriterHandle handle;
};

// The event numbers of an append. An append carries the number of its last event. When several appends of one writer
// are stored as one, `first` is the number of the first of them.
struct EventNumbers {
    std::int64_t first = 0;
    std::int64_t last = 0;
    std::int32_t count = 0;  // the number of events

    static EventNumbers of_one_append(std::int64_t number, std::int32_t count) { return {number, number, count}; }
};

struct AppendOutcome {
    Status status = Status::kStopped;
    Dependency depends_on;
    std::int64_t length_after = 0;  // the segment's new length; with kConditionFailed, its current length
    std::int64_t last_event_number = kNoEventNumber;  // the writer's last event number; set only with kConditionFailed
    const char* problem = nullptr;                    // set with kInvalidArgument if a topic has refused the bytes
};

// Changes an attribute of a merge's target. If the rule does not hold, the merge does not happen.
struct AttributeChange {
    // The numbers are those of the wire protocol.
    enum class Rule : std::uint8_t { kIfAbsent, kReplace, kIfGreater, kAdd, kIfEqual };

    AttributeId id;
    Rule rule = Rule::kReplace;
    std::int64_t value = 0;
    std::int64_t expected = kNoAttributeValue;  // used only with kIfEqual
};

struct MergeOutcome {
    Status status = Status::kStopped;
    Dependency depends_on;
    std::int64_t length_after = 0;   // the target's new length
    bool lacks_only_source = false;  // set with kNoSuchSegment if the target exists
    const char* problem = "";        // the reason for kInvalidArgument
};

struct TruncateOutcome {
    Status status = Status::kStopped;
    Dependency depends_on;
    std::int64_t start_offset = 0;  // the segment's start offset after the call
};

struct AttributeOutcome {
    Status status = Status::kStopped;
    Dependency depends_on;
    std::int64_t value = kNoAttributeValue;  // the attribute's value after the call
};

struct InfoOutcome {
    Status status = Status::kStopped;
    Dependency depends_on;
    bool sealed = false;
    std::int64_t length = 0;
    std::int64_t start_offset = 0;
    std::int64_t last_modified_ms = 0;
    ScalePolicy policy;
};

// Cancels a read that waits.
class ReadWait final : private WaitingReader {
public:
    void cancel() {
        cancelled_ = true;
        changed_.notify_all();
    }
    bool cancelled() const { return cancelled_; }

private:
    friend class Reader;
    void on_readable() override { changed_.notify_all(); }

    bool cancelled_ = false;
    Signal changed_;
};

enum class ReadStatus : std::uint8_t {
    kData,  // `data` is empty at end_of_segment, or if the reader must retry
    kNoSuchSegment,
    kTruncated,  // the offset lies before `start_offset`
    kSealedWhileWaiting,
    kIllegalOffset,  // negative, or beyond the end of a sealed segment
    kNotYet,         // no byte at this offset yet: wait_readable()
    kNotCached,      // use read_back()
    kFailed,         // the bytes could not be read; see `error`
    kCancelled,
    kStopped,
};

struct ReadOutcome {
    ReadStatus status = ReadStatus::kStopped;
    Dependency depends_on;  // set only with kNoSuchSegment; other outcomes may be sent at once
    Bytes data;
    std::vector<Bytes> more;  // the bytes that follow `data`; from read_on() only
    bool at_tail = false;
    bool end_of_segment = false;
    std::int64_t start_offset = 0;  // the segment's start offset; set only with kTruncated
    std::int64_t resumes_at = 0;    // with kFailed: the end of the accepted loss that holds the offset, or 0
    std::optional<Error> error;
};

// A position in a segment. It still refers to the old segment if that is deleted and its name is reused.
class ReadCursor {
public:
    std::int64_t offset() const { return offset_; }
    // Whether there was such a segment.
    bool found() const { return segment_ != nullptr; }
    // REQUIRES: found().
    const std::string& segment() const { return segment_->name; }
    std::shared_ptr<const Segment> state() const { return segment_; }
    bool is_in_topic() const { return segment_ && segment_->topic; }
    // A cursor on the same segment that has not waited.
    ReadCursor at(std::int64_t offset) const {
        ReadCursor other;
        other.segment_ = segment_;
        other.offset_ = offset;
        return other;
    }
    // Keeps read_back() from loading the bytes that follow.
    void without_read_ahead() { reads_ahead_ = false; }

private:
    friend class Reader;
    std::shared_ptr<Segment> segment_;  // null if the segment does not exist
    std::int64_t offset_ = 0;
    bool waited_ = false;
    bool reads_ahead_ = true;
    bool needs_recall_ = false;  // the segment may be shelved
};

// Is notified when waiting replies may be sent. Called on the executor, never inside an admission.
class CommitListener {
public:
    // Operations up to `committed` are committed, or ownership was confirmed. Returns whether the listener still waits.
    virtual bool on_committed(ContainerId container, Lsn committed) = 0;
    // The disk has been full for Container::kFullGiveUp: waiting operations will not be committed soon.
    virtual void on_full(ContainerId container) = 0;
    // The container has stopped. This process will never acknowledge the waiting operations.
    virtual void on_stopped(ContainerId container) = 0;

protected:
    ~CommitListener() = default;
};

}  // namespace millrace::container
