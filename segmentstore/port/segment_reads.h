// SPDX-License-Identifier: Apache-2.0
//
// A connection's pending reads. They wait without a coroutine, because a client may wait at the end of every segment it
// knows. One task answers reads in the order they become readable; a read of long-term storage waits in the same way
// while its container loads the bytes. Another task starts the reads of the log and the lookups. Both pause while the
// peer is not reading its replies, which bounds memory use.
// Thread rule: the shard's executor. Lifetime: close the gate and call clear() before destruction.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <list>
#include <memory>
#include <utility>

#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/port/answers.h"
#include "segmentstore/port/replies.h"
#include "segmentstore/port/session_shared.h"
#include "segmentstore/store/outlet.h"
#include "segmentstore/store/permit.h"

namespace millrace::segmentstore {

// The bytes that a read delivers.
std::size_t size_of(const container::ReadOutcome& outcome);

class SegmentReads {
public:
    // A connection may always have this many waiting reads, regardless of the store-wide limit.
    static constexpr std::size_t kWaitingAlways = 100;
    // A connection closes after waiting this long for room under the store-wide limit.
    static constexpr std::chrono::seconds kRoomLimit{60};
    static constexpr std::chrono::seconds kRoomCheckEvery{1};
    // The handler reads data for a reply only while at most this many bytes wait to be sent.
    static constexpr std::size_t kReadBelowQueued = 256 * 1024;

    // The object's coroutines run in `gate`.
    SegmentReads(SessionShared& shared, Outlet& outlet, Replies& replies, Gate& gate)
        : shared_{shared}, outlet_{outlet}, replies_{replies}, gate_{gate} {}

    // Answers at once if it can. REQUIRES: the permit's tenant, if any, was charged for read_limit() bytes.
    // It pays for the records that a filter drops too.
    void on(wire::ReadSegment message, const Permit& permit, wire::ReadForm form,
            std::shared_ptr<const wire::RecordFilter> filter);

    // Gives an empty answer to each waiting read whose token has expired.
    void answer_expired();

    // Any thread.
    bool empty() const { return count_.load(std::memory_order_relaxed) == 0; }
    bool have_room() const {
        return waiting_.size() < kWaitingAlways || shared_.waiting_reads < shared_.options.waiting_reads_max;
    }
    // Closes the connection and returns false after kRoomLimit without room.
    Task<bool> wait_for_room();

    // Ends wait_for_room().
    void stop();
    void clear();

private:
    struct Terms {
        Permit permit;
        std::size_t charged = 0;
        std::shared_ptr<const wire::RecordFilter> filter;
    };
    struct Read final : container::WaitingReader {
        Read(SegmentReads& its_reads, ContainerHandle its_container, container::ReadCursor its_cursor,
             std::size_t its_limit, wire::RequestId its_request)
            : reads{its_reads},
              container{std::move(its_container)},
              cursor{std::move(its_cursor)},
              limit{its_limit},
              request{its_request} {}
        ~Read() { unlink(); }  // unlink before releasing the segment
        void on_readable() override;

        SegmentReads& reads;
        ContainerHandle container;
        container::ReadCursor cursor;
        std::size_t limit;
        wire::RequestId request;
        std::list<Read>::iterator place;
        std::unique_ptr<Terms> terms;  // null without security, limits and a filter
        bool waited_in_topic = false;
        wire::ReadForm form = wire::ReadForm::kEvents;
    };

    // Reads what the cache has. On a topic's segment, the cursor's offset is an event position. With a `waker`, it also
    // reads long-term storage, and may leave the waker waiting for a load.
    container::ReadOutcome read_cached(container::Container& container, container::ReadCursor& cursor,
                                       std::size_t limit, wire::ReadForm form, Read* waker = nullptr);
    // Moves a read from readable_ to waiting_ or uncached_.
    void put_by(Read& read, container::ReadStatus status);
    bool answer(const Read& read, container::ReadOutcome& outcome);
    void apply_filter(const Read& read, container::ReadOutcome& outcome);
    // Returns false, without answering, for kNotYet and kNotCached.
    bool answer_read(const ContainerHandle& container, const Asked& asked, container::ReadOutcome& outcome);
    void send_read_data(const Asked& asked, container::ReadOutcome& outcome);
    // Corrects the charge to the bytes that the outcome delivers. A read that waits at the end of a segment is free.
    void settle(const Permit& permit, std::size_t& charged, const container::ReadOutcome& outcome);
    void answer_soon();
    Task<void> answer_readable();
    Task<void> read_back();
    Task<void> load(Read& read);
    // Removes a read after it has been answered.
    void forget(std::list<Read>& reads, const Read& read);

    SessionShared& shared_;
    Outlet& outlet_;
    Replies& replies_;
    Gate& gate_;
    std::list<Read> waiting_;   // reads that wait at the end of a segment, or for a load
    std::list<Read> readable_;  // ready to be answered; oldest first
    std::list<Read> uncached_;  // cache misses; oldest first
    std::list<Read> loading_;
    std::atomic<std::size_t> count_{0};  // of the reads in all lists
    std::size_t loading_bytes_ = 0;
    std::size_t filtered_bytes_ = 0;  // since the loop's other work has had a turn
    Signal loaded_;
    bool answering_ = false;
    bool reading_back_ = false;
    bool stopped_ = false;
    Signal stop_;
};

}  // namespace millrace::segmentstore
