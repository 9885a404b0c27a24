// SPDX-License-Identifier: Apache-2.0
//
// Reader groups. The readers of a group divide the segments of its streams among themselves, so each event goes to one
// reader, and the events of a key stay in order. The server stores the group's position. C++ readers and Pravega's Java
// readers can share a group. Delivery is at least once: when a reader dies, the others repeat the events after its last
// stored position. With join_with_bookmark(), their output is still written exactly once.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/model/key_range.h"
#include "millrace/event_reader.h"
#include "millrace/keyed_state.h"

namespace millrace {

class Transaction;

struct GroupName {
    std::string scope;
    std::string group;

    std::string to_string() const { return scope + "/" + group; }
    auto operator<=>(const GroupName&) const = default;
};

// A stream that a group reads. It may belong to another scope than the group.
struct GroupStream {
    StreamName stream;
    // Where to start; the head by default. StreamManager::tail() and position_at() provide other positions.
    std::optional<Position> from{};
    // Where to stop; by default at the end of the sealed stream.
    std::optional<Position> until{};
    bool operator==(const GroupStream&) const = default;
};

struct GroupConfig {
    std::vector<GroupStream> streams;  // at least one
    // The time between automatic checkpoints; 0 disables them. Java readers store positions, hand over segments and
    // follow scaling only at checkpoints. C++ readers do not need them for that.
    std::chrono::milliseconds checkpoint_interval{30'000};
    // A stream's retention policy keeps the events that a subscriber has not released, up to its upper limit.
    enum class Subscription : std::uint8_t { kNone, kManualRelease, kReleaseAtCheckpoint };
    Subscription subscription = Subscription::kNone;
    // How often Java readers poll the group's state. C++ readers see changes immediately.
    std::chrono::milliseconds refresh_interval{3'000};
    // How many checkpoints may wait for readers at the same time. At least 1.
    std::int32_t pending_checkpoints_max = 3;
    bool operator==(const GroupConfig&) const = default;
};

// A position of the whole group. It separates the events that the readers returned before kCheckpoint from the rest.
struct Checkpoint {
    std::string name;
    // One position per stream that was not deleted. In a checkpoint taken by a Java client, the offset -1 means the end
    // of a segment.
    std::vector<Position> positions;

    // The format of Java's Checkpoint.toBytes().
    Bytes to_bytes() const;
    // kInvalidArgument: the bytes are not a checkpoint.
    static Result<Checkpoint> from_bytes(ByteView bytes);
    bool operator==(const Checkpoint&) const = default;
};

struct GroupDescription {
    struct Segment {
        StreamName stream;
        SegmentId id;
        std::int64_t offset = 0;  // the stored position; -1 if a Java reader has finished the segment
    };
    struct Reader {
        std::string name;
        std::vector<Segment> segments;
        bool sends_heartbeats = false;  // false for a Java reader, which the group never removes automatically
    };
    struct Stream {
        Position position;              // the stored position
        std::int64_t unread_bytes = 0;  // bytes from `position` to the tail or `until`, including 8 per event
        bool deleted = false;           // the stream was deleted, and perhaps recreated: reset the group
    };
    struct Range {
        KeyRange keys;
        std::string worker;             // empty if it has none
        std::int64_t unread_bytes = 0;  // in the segments that it reads, including the events of other keys
        // These two are for a running worker that has timers, an expiry, or inputs to merge by time.
        std::optional<EventTime> clock{};     // up to when it has handled all inputs
        std::vector<StreamName> waits_for{};  // the inputs that it cannot read, and that hold the others
    };
    struct Workers {
        TableName table{};            // with empty names if they keep no states
        std::vector<Range> ranges{};  // sorted by keys; empty until a worker of version 0.8 or later has joined
        std::string refusal{};        // why they refuse to run until a reset; normally empty
    };

    GroupConfig config;
    std::int64_t generation = 0;  // increases with every reset
    std::vector<Reader> readers;  // sorted by name
    std::vector<Segment> unassigned;
    std::vector<Stream> streams;    // in the same order as config.streams
    std::int64_t unread_bytes = 0;  // the total for all streams
    std::vector<std::string> pending_checkpoints;
    bool marked = false;  // only readers with a bookmark may join
    // For a group of workers. Its stored position is the one that all key ranges have reached, and `readers` lists the
    // workers that have a range.
    std::optional<Workers> workers{};
};

struct WorkerReset {
    // kClear replaces the table with an empty one. kKeep counts the events that are read again a second time.
    enum class States : std::uint8_t { kKeep, kClear } states = States::kKeep;
    // Each key range goes on where it is, and only the streams that are new to the group start at their `from`.
    bool keeps_position = false;
};

// The keys of one segment. The events of a key are in one segment at a time, so a reader can keep its state by segment.
struct SegmentKeys {
    StreamName stream;
    SegmentId segment;
    KeyRange range{};  // from -1 to -1 if a Java client has left it out
    // Only for on_revoked: the reader has lost the segment, and another may be reading it already.
    bool is_lost = false;
};

struct GroupReaderOptions {
    // Unique in the group: 1 .. 250 letters, digits, '.' and '-'. By default the reader chooses a random name.
    std::string name{};
    // If this process dies or loses the server, other C++ readers take over its segments within this time. The client's
    // thread sends the heartbeats, so the application may take any time between two calls. 1 s .. 1 h.
    std::chrono::milliseconds takeover_timeout{10'000};
    // How often the reader stores its position. 10 ms .. 1 h.
    std::chrono::milliseconds store_interval{1'000};
    // For applications that buffer their output. next(), commit() and close() call this function on the caller's thread
    // before they count the events returned so far as finished. If it fails, they return its error and the position
    // does not advance. It must not call the reader.
    std::function<Result<void>()> flush{};
    // Size of the read-ahead buffer for all segments together. 1 MiB .. 1 GiB.
    std::size_t memory_bytes = 16 * 1024 * 1024;
    // These two run like `flush`, and must not call the reader. on_assigned runs before the first event of a segment.
    // on_revoked runs once for each on_assigned: when the segment's events are finished, and before it moves to another
    // reader or gives way to its successors. After a loss it runs before `flush` and before next() returns kRejoined.
    std::function<void(const SegmentKeys&)> on_assigned{};
    std::function<void(const SegmentKeys&)> on_revoked{};
    // Events count as finished only through GroupReader::finish(), so other threads may still be working on them. A
    // segment moves, and a checkpoint completes, when its returned events are finished. Excludes `flush` and a
    // bookmark.
    bool finish_by_hand = false;
};

// A lower and an upper bound on the writers' time (see note_time()) at the group's position. A bound is empty until a
// watermark provides it.
struct TimeWindow {
    std::optional<std::int64_t> lower;  // the group has finished all events that were written before this time
    std::optional<std::int64_t> upper;
    bool operator==(const TimeWindow&) const = default;
};

// A member of a group. Only one thread may use it at a time.
class GroupReader : public ReaderBase {
public:
    // Without close(), the reader leaves at its last stored position, and the group repeats the events after it.
    ~GroupReader() override = default;

    enum class Outcome : std::uint8_t {
        kEvent,
        kTimedOut,
        kEndOfStream,  // the whole group has reached the end of all its streams
        kCheckpoint,   // save your state if you have any; the next call confirms the checkpoint
        kRejoined,     // the group was reset or declared this reader dead; events may repeat from here on
        kCommitDue,    // only with a bookmark: next() returns no more events until you call commit_with()
    };
    struct Next {
        Outcome outcome = Outcome::kTimedOut;
        Event event{};
        const StreamName* stream = nullptr;  // set with kEvent; valid as long as the reader lives
        std::string checkpoint{};            // the checkpoint's name; set with kCheckpoint
        std::int64_t end_offset = 0;         // where the event ends in its segment; set with kEvent
    };
    // Returns the next event, waiting up to `timeout` for one. The call declares all earlier events finished.
    // Errors:
    //   kTruncated  unread events were truncated; the next call continues at the oldest remaining event
    //   kNotFound   the group was deleted, or a stream that it had not finished; or a finished stream was recreated
    // Except for kTruncated and errors of `flush`, an error means that the reader has failed permanently.
    virtual Result<Next> next(std::chrono::milliseconds timeout) = 0;

    // Stores the position after the last returned event, and waits until it is durable.
    // kFenced: the reader has lost its segments, and next() returns kRejoined.
    virtual Result<void> commit() = 0;
    // Commits and leaves the group. The other readers continue with the next event.
    virtual Result<void> close() = 0;

    // Reads the stream's watermarks and compares them with the group's stored position.
    virtual Result<TimeWindow> time_window(const StreamName& stream) = 0;
    virtual const std::string& name() const = 0;

    // Like Bookmark::commit(), with the position after the last returned event. After an error, or when next() returns
    // kRejoined, abort your open transactions: the group repeats the events whose output is not committed.
    virtual Result<void> commit_with(const std::vector<Transaction*>& transactions) = 0;

    // Any thread; only with finish_by_hand. Declares this event and the earlier ones of its segment finished. The
    // reader stores that within its store_interval, or at commit().
    virtual void finish(const Next& event) = 0;

    // The forms that do not wait. With a bookmark, next() fails with kFailedPrecondition until the commit has ended.
    virtual void commit_async(Completion<void> done) = 0;
    virtual void commit_with_async(const std::vector<Transaction*>& transactions, Completion<void> done) = 0;
    virtual void close_async(Completion<void> done) = 0;
};

// Every call fails with kNotFound if its scope, group or stream does not exist.
class GroupManager {
public:
    virtual ~GroupManager() = default;

    // Returns true if this call created the group, false if it already existed (it keeps its configuration).
    // Errors: kInvalidArgument, kFailedPrecondition (a position is no longer valid; see Position).
    virtual Result<bool> create(const GroupName& group, const GroupConfig& config) = 0;
    virtual Result<std::vector<std::string>> list(const std::string& scope) = 0;  // sorted
    virtual Result<GroupConfig> configuration(const GroupName& group) = 0;
    virtual Result<GroupDescription> describe(const GroupName& group) = 0;
    virtual Result<void> remove(const GroupName& group) = 0;

    // Adds a reader. If a dead C++ reader has the same name, the call waits up to that reader's takeover_timeout and
    // replaces it. kAlreadyExists: a live reader or a Java reader has the name. kFailedPrecondition: the group is
    // marked.
    virtual Result<std::unique_ptr<GroupReader>> join(const GroupName& group, GroupReaderOptions options = {}) = 0;
    // Removes a dead reader now; the others continue at its stored position. kNotFound: no such reader.
    virtual Result<void> reader_offline(const GroupName& group, const std::string& reader) = 0;

    // Waits until every reader has confirmed the checkpoint in next(). An empty name selects a random one.
    // Errors: kTimedOut (names the missing readers; the checkpoint stays pending), kAlreadyExists (a recent checkpoint
    // has the name), kFailedPrecondition (too many are pending), kCancelled (the group was reset).
    virtual Result<Checkpoint> checkpoint(const GroupName& group, const std::string& name,
                                          std::chrono::milliseconds timeout) = 0;
    // The newest complete checkpoint since the last reset; its name may be lost. kFailedPrecondition: there is none.
    virtual Result<Checkpoint> last_checkpoint(const GroupName& group) = 0;

    // Replaces the configuration and restarts every stream at its `from`. C++ readers return kRejoined; Java readers
    // throw ReinitializationRequiredException. kFailedPrecondition: the group's workers have a table.
    virtual Result<void> reset(const GroupName& group, const GroupConfig& config) = 0;
    // The next two calls take deleted streams out of the group, unless that would leave none.
    // Restarts at a checkpoint, which may come from any group that reads the same streams. kInvalidArgument otherwise.
    virtual Result<void> reset_to_checkpoint(const GroupName& group, const Checkpoint& checkpoint) = 0;
    // Restarts every stream at StreamManager::position_at(time).
    virtual Result<void> reset_to_time(const GroupName& group, std::chrono::system_clock::time_point time) = 0;
    // Like reset(), and chooses what happens to the states of the group's workers. Running workers go on.
    virtual Result<void> reset_workers(const GroupName& group, const GroupConfig& config, WorkerReset how) = 0;
    // Removes one key's state, whether or not workers run. Returns false if it had none. The key's unread events, or a
    // reset, can create it again. kFailedPrecondition: the group has no workers with a table.
    virtual Result<bool> erase_key(const GroupName& group, const std::string& key) = 0;

    // Lets retention delete the events before `position`.
    // kFailedPrecondition: the subscription is not kManualRelease, or the group has already released more.
    virtual Result<void> release(const GroupName& group, const Position& position) = 0;

    // Like join(), for a reader whose output is in transactions. Its events count as finished only after commit_with(),
    // which next() asks for at each store_interval and before a segment moves; close() commits nothing. The output is
    // written exactly once if all readers of the group join in this way, so the call marks the group, and join() then
    // refuses it. Errors: also those of BookmarkManager::open().
    virtual Result<std::unique_ptr<GroupReader>> join_with_bookmark(const GroupName& group,
                                                                    GroupReaderOptions options = {}) = 0;

    // Adds a worker. The workers of a group divide the keys among themselves, and the group then admits no reader.
    // kFailedPrecondition: it has readers or another table, the table belongs to another group, or a reset must first
    // choose what happens to the states.
    virtual Result<std::unique_ptr<StateWorker>> join_with_state(const GroupName& group, StateOptions options) = 0;

    // The forms that do not wait.
    virtual void join_async(const GroupName& group, GroupReaderOptions options,
                            Completion<std::unique_ptr<GroupReader>> done) = 0;
    virtual void join_with_bookmark_async(const GroupName& group, GroupReaderOptions options,
                                          Completion<std::unique_ptr<GroupReader>> done) = 0;

    // Clears the mark of join_with_bookmark(), so that join() works again. The group continues after the last commit of
    // each reader. kFailedPrecondition: a reader with a bookmark is still in the group.
    virtual Result<void> unmark(const GroupName& group) = 0;
    // Stores the last commits of readers with bookmarks that have left, so that describe() has the exact position.
    // kFailedPrecondition: such a reader is still in the group. If one joins afterwards, this manager's next reset of
    // the group fails with that error, so a reset to the described position doubles no output.
    virtual Result<void> recover_readers(const GroupName& group) = 0;
};

}  // namespace millrace
