// SPDX-License-Identifier: Apache-2.0
//
// The core of an event writer. It routes events to segment writers, and moves the pending events of a sealed segment to
// its successors.
// Thread rule: the writes, is_topic(), begin_flush() and staging() from any thread; everything else on the executor.
// Lifetime: stop() must have completed before destruction.
#pragma once

#include <atomic>
#include <memory>
#include <string_view>
#include <unordered_map>
#include <vector>

#include <boost/unordered/unordered_flat_map.hpp>

#include "client/client_core.h"
#include "client/writer/segment_writer.h"
#include "client/writer/staging.h"
#include "client/writer/successor_finder.h"
#include "client/writer/time_notes.h"
#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "millrace/event_writer.h"

namespace millrace::client {

Result<void> check_writer_memory(std::string_view option, std::size_t bytes);
Error sealed_stream_error(const StreamName& stream);

class WriterCore : public std::enable_shared_from_this<WriterCore> {
public:
    // Errors: kInvalidArgument, kNotFound, kSealed, kUnavailable.
    static Task<Result<std::shared_ptr<WriterCore>>> open(ClientCore& client, StreamName stream, WriterOptions options);

    WriterCore(ClientCore& client, StreamName stream, WriterOptions options, const std::vector<SegmentRange>& segments);
    // Sends all events to the segments of a transaction, whose id has the UUID form.
    WriterCore(ClientCore& client, StreamName stream, std::size_t memory_bytes,
               const std::vector<SegmentRange>& parents, std::string transaction, bool connected_before);
    ~WriterCore();

    const StreamName& stream() const { return stream_; }
    bool connected_before() const { return connected_before_; }

    // Any thread. On the executor's own thread, it sends immediately and never waits.
    Result<void> write(std::optional<double> position, std::string_view payload, EventWriter::Acknowledged acknowledged,
                       std::optional<std::string_view> key = {});
    // Never waits. Returns false if the memory limit is reached.
    Result<bool> try_write(double position, std::string_view payload, EventWriter::Acknowledged acknowledged,
                           std::optional<std::string_view> key = {});
    // Like write() if `may_wait`, and otherwise like try_write(). `position` spares the hashing of the key.
    Result<bool> write_record(const EventRecord& record, EventWriter::Acknowledged acknowledged, bool may_wait = true,
                              std::optional<double> position = {});
    // Like write(), for a record whose head is encoded already. Its key does not choose its place.
    Result<void> write_frame(double position, ByteView head, std::string_view value,
                             EventWriter::Acknowledged acknowledged);
    // Whether the writer has learned that its stream is a topic. topic_check.h says when a caller may tell it so.
    bool is_topic() const { return is_topic_.load(std::memory_order_relaxed); }
    void set_topic(const TopicKeys& keys);
    Task<Result<void>> check_topic(CallTimeouts timeouts);
    Staging& staging() { return staging_; }
    EventWriter::Stats stats();

    // The coroutine version of Staging::wait_flushed().
    Task<Result<void>> flush(std::uint64_t flush);
    // See EventWriter::note_time().
    Task<Result<void>> note_time(std::int64_t time);
    // Refuses further writes. Unacknowledged events fail with kClosed.
    void abandon();
    // Abandons the writer, and ends its background work.
    Task<void> stop();
    // Fails every outstanding event and all later calls.
    void fail(Error error);

private:
    friend class SegmentWriter;

    Result<bool> stage(std::optional<double> position, std::string_view payload, EventWriter::Acknowledged acknowledged,
                       Staging::WhenFull when_full, ByteView record_head, std::optional<std::string_view> key);
    // Learns whether these segments take records, and which keys, before any event goes there.
    Task<Result<void>> learn_routing(const std::vector<SegmentRange>& successors);
    Staging::WhenFull waiting_rule() const {
        return client_.home.is_here() ? Staging::WhenFull::kTakeAnyway : Staging::WhenFull::kWait;
    }
    SegmentWriter& segment_writer(const SegmentRange& segment);
    void drain();

    // ---- writer_time.cc ----
    Task<void> note_wall_clock();
    Task<Result<void>> flush_and_note(std::int64_t time);
    Task<Result<WriterPosition>> acknowledged_position();

    // ---- For segment writers ----
    std::string name_of(SegmentId segment) const;
    bool stopping() const { return stopping_; }
    // Sleeps for `duration`. Returns false early if the writer stops.
    Task<bool> pause(std::chrono::nanoseconds duration);
    // Calls the blocks' callbacks and removes the blocks from the outstanding totals.
    void finish(Blocks blocks, const Result<void>& outcome);
    // Moves the unstored events of a sealed segment to its successors, or fails them if it has none. A returned error
    // ends the writer. `gone`: the segment was also deleted, so the writer cannot learn which events it stored.
    Task<Result<void>> hand_over(SegmentWriter& sealed, bool gone);
    // Stops the segment writers; outstanding events fail with `error`.
    void end(const Error& error);

    ClientCore& client_;
    const StreamName stream_;
    std::string transaction_;  // empty outside a transaction
    Staging staging_;
    SuccessorFinder successors_{client_.controller, stream_};
    const std::chrono::milliseconds note_time_every_;
    TimeNotes notes_{client_.controller, client_.runtime.random, stream_};
    Permits one_note_{1};  // notes must reach the controller in order

    // The segments that keys are routed to. Empty in a transaction, whose segments have no successors.
    std::unordered_map<SegmentId, SegmentRange> ranges_;
    boost::unordered_flat_map<SegmentId, std::unique_ptr<SegmentWriter>, std::hash<SegmentId>> segments_;
    // Writers of sealed segments whose coroutines are about to end.
    std::vector<std::unique_ptr<SegmentWriter>> retired_;
    std::size_t blocks_in_flight_ = 0;  // the unacknowledged blocks of all segment writers
    bool stopping_ = false;
    bool connected_before_ = false;  // at least one segment writer has reached its store
    std::atomic<std::uint64_t> reconnects_ = 0;
    std::atomic<bool> is_topic_ = false;
    StreamEpoch routed_until_{};  // the writer knows the routing of the segments up to this epoch
    Permits one_question_{1};
    Signal stop_;
    Signal settled_;
    Gate gate_;
};

}  // namespace millrace::client
