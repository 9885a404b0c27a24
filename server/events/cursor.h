// SPDX-License-Identifier: Apache-2.0
//
// Reads a stream on demand. Unlike an event reader, a cursor reads nothing ahead, has no connection of its own, never
// waits for new events, and can skip the rest of a large event.
// Thread rule: executor-confined, one call at a time. After an error, only position() is valid.
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <vector>

#include "client/reader/segment_graph.h"
#include "client/streams/segment_questions.h"
#include "millrace/event_reader.h"
#include "server/events/event_json.h"
#include "server/events/tails.h"

namespace millrace::server::events {

// Splits the result of SegmentQuestions::records() or sparse() from `begin` on. Only the first event may lack a part of
// its data. It stops before bytes that are no event, and before an event that passes the position `end`.
std::vector<StoredEvent> events_in_window(const Bytes& window, SegmentId segment, std::int64_t begin, std::int64_t end,
                                          std::size_t events_max, bool is_sparse = false);

class Cursor final : Tails::Watcher {
public:
    // `client` and `tails` outlive the cursor.
    Cursor(client::ClientCore& client, Tails& tails, StreamName stream)
        : client_{client}, tails_{tails}, position_{std::move(stream), {}} {}
    Cursor(const Cursor&) = delete;
    Cursor& operator=(const Cursor&) = delete;
    ~Cursor();

    // `from` is "head", "tail", a time in milliseconds or a position. kFailedPrecondition: the position does not fit.
    Task<Result<void>> open(std::string from);
    // If set, open() asks this before it does any work for the segments of a position, which a caller can invent.
    std::function<Result<void>(std::size_t segments)> admit;
    // If set before open(), the position passes the events of all other segments without reading them.
    std::optional<SegmentId> only;
    // Likewise for the other partitions of a topic, and for most records before Kafka's offset `first_record`.
    std::optional<std::int64_t> partition;
    std::int64_t first_record = 0;
    // If set, the position passes most records of other keys, which the stores do not send.
    std::optional<wire::RecordFilter> filter;

    // Returns some of the next events, from the segments in turns. It may return none even if has_work().
    // Call take() for any number of the first ones; the next peek() returns the others again.
    Task<Result<std::vector<StoredEvent>>> peek(std::size_t events_max, std::size_t bytes_max);
    // Loads the event's head, and `bytes` of its data. Returns false if a truncation has removed it; call peek() then.
    Task<Result<bool>> fill(StoredEvent& event, std::size_t bytes);
    void take(const StoredEvent& event);

    // Lies after the events taken.
    const Position& position() const { return position_; }
    // False at the tail, as last seen.
    bool has_work() const;
    // The stream is sealed and has no more events.
    bool ended() const { return graph_->finished(); }
    // The bytes that peek() has made the stores read since the last call.
    std::size_t take_bytes_read() { return std::exchange(bytes_read_, 0); }
    // Whether the position has jumped over a truncation since the last call.
    bool take_truncated() { return std::exchange(truncated_, false); }

    // Watches the segments that have reached their tail. A change there notifies `changed`.
    void watch();
    Signal changed;

private:
    struct Reading {
        std::optional<std::int64_t> end;  // empty: ask the store
        bool sealed = false;
        bool gone = false;
        std::shared_ptr<Tails::Watchers> watchers;
        std::pair<std::int64_t, std::int64_t> gap{};  // behind the last record of a filtered read
    };

    void on_change(SegmentId segment, const Result<wire::StreamSegmentInfo>& info) override;
    Task<Result<void>> find_start(std::string from);
    Task<Result<void>> look_at_start();
    Task<Result<void>> look(SegmentId segment, Result<wire::StreamSegmentInfo> info);
    Task<Result<std::int64_t>> first_wanted(SegmentId segment);
    Result<void> learn(SegmentId segment, const Result<wire::StreamSegmentInfo>& info);
    bool is_idle(SegmentId segment) const;
    std::vector<SegmentId> take_round(std::size_t segments_max);
    Task<Result<std::vector<StoredEvent>>> read(SegmentId segment, std::size_t events_max, std::size_t bytes_max);
    std::vector<StoredEvent> events_in_sparse(SegmentId segment, const client::SegmentQuestions::Sparse& sparse,
                                              std::size_t events_max, std::size_t size);
    Task<Result<void>> leave(SegmentId segment);

    client::ClientCore& client_;
    Tails& tails_;
    Position position_;
    std::optional<client::SegmentGraph> graph_;
    // Outside peek(), each of these is in turns_, in idle_, or watched.
    std::map<SegmentId, Reading> reading_;
    std::deque<SegmentId> turns_;
    std::vector<SegmentId> idle_;
    std::optional<Error> failed_;
    std::size_t usual_event_bytes_ = 256;
    std::size_t bytes_read_ = 0;
    bool truncated_ = false;
};

}  // namespace millrace::server::events
