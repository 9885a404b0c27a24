// SPDX-License-Identifier: Apache-2.0
//
// Holds a connection's requests while their container opens, is paused for a move, or has no room in its log. Each
// container has its own FIFO queue, so it never delays another. A request that needs a recall from long-term storage
// steps aside into a queue of its segment, and only the requests that must keep their order with it follow.
// Thread rule: the shard's executor. Lifetime: the gate must have closed before destruction.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "common/base/unique_function.h"
#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "common/runtime/signal.h"
#include "segmentstore/store/back_pressure.h"

namespace millrace::segmentstore {

// Back-pressure from a connection's unsent replies.
class ReplyRoom {
public:
    virtual bool replies_have_room() const = 0;
    // Waits until more replies fit. Fails if the connection has ended.
    virtual Task<Result<void>> room_for_replies() = 0;

protected:
    ~ReplyRoom() = default;
};

// Why a held request cannot be served.
enum class Hindrance : std::uint8_t {
    kNone,
    kStopped,      // its container has closed here, is stuck, or did not open in time
    kStorageAway,  // it needs long-term storage, which does not answer
    kPastLost,     // long-term storage has lost the attributes that it needs
    kShelfLost,    // long-term storage has lost a shelf that may have its segment
};

class HeldRequests {
public:
    // One throttled request still gets through at this interval.
    static constexpr std::chrono::seconds kThrottledRequestEvery{4};
    static constexpr std::chrono::seconds kThrottledCheckEvery{1};
    // How long requests wait for a container to open.
    static constexpr std::chrono::seconds kOpeningLimit{30};
    // The session keeps reading until it holds this many bytes of requests, so that it can serve the ones behind them.
    static constexpr std::size_t kBytesMax = 1024 * 1024;
    // While all connections together hold more than this, each may hold only kLittle.
    static constexpr std::size_t kAllBytesMax = 256 * 1024 * 1024;
    static constexpr std::size_t kLittle = 16 * 1024;

    // The recalls of one connection that run at a time.
    static constexpr std::size_t kRecallsMax = 64;

    // Called once, unless the connection ends first. With a hindrance, the caller must refuse the request.
    using Answer = UniqueFunction<void(Hindrance)>;

    // The segment that a request concerns, and the attributes that it uses; see Container::must_recall().
    struct Subject {
        std::string segment;
        std::vector<container::AttributeId> ids{};
        std::optional<WriterId> writer{};    // set for a set-up and an append
        std::vector<std::string> sources{};  // those of a merge that may be shelved
    };

    // The object's coroutines run in `gate`.
    HeldRequests(BackPressure& shared, ReplyRoom& replies, Gate& gate)
        : shared_{shared}, replies_{replies}, gate_{gate} {}

    // Whether a request must be held, either because it cannot run yet or because earlier requests are held.
    bool has_to_wait(RequestKind kind, ContainerId place) const;
    // Whether a request must be held until the segment or these attributes have come back from long-term storage.
    bool must_recall(ContainerId place, std::string_view segment, std::span<const container::AttributeId> ids) const;
    void hold(RequestKind kind, ContainerId place, std::size_t bytes, Answer answer, Subject subject);

    bool empty() const { return requests_.empty(); }
    bool are_too_many() const { return bytes_ > bytes_max(); }
    // Both waits also end after stop().
    Task<void> wait_until_fewer();
    Task<void> wait_until_empty();

    // Drops all held requests without answering them.
    void stop();

private:
    struct Request {
        RequestKind kind{};
        std::size_t bytes = 0;
        MonotonicTime since;
        Answer answer;
        Subject subject;
    };
    // A container and a segment. The container's own queue has no segment.
    using QueueKey = std::pair<ContainerId, std::string>;
    struct Turn {
        Hindrance hindrance = Hindrance::kNone;
        bool steps_aside = false;
        std::optional<container::AdmissionCredits::Claim> claim{};
    };

    std::size_t bytes_max() const { return shared_.held_bytes > kAllBytesMax / shared_.loops ? kLittle : kBytesMax; }
    void forget(const Request& request) {
        bytes_ -= request.bytes;
        shared_.held_bytes -= request.bytes;
    }
    bool must_recall(ContainerId place, const Request& request) const {
        return must_recall(place, request.subject.segment, request.subject.ids) ||
               shelved_source(place, request.subject) != nullptr;
    }
    const std::string* shelved_source(ContainerId place, const Subject& subject) const;
    // Whether the request must stay behind one that has stepped aside.
    bool must_follow(ContainerId place, const Request& request) const;
    void enqueue(QueueKey key, Request request);
    Task<void> serve(QueueKey key);
    // Waits until the request can be served, must be refused, or must step aside.
    Task<Turn> wait_for_turn(const QueueKey& key, const Request& request);
    Task<Hindrance> recall(ContainerHandle container, const Request& request);

    BackPressure& shared_;
    ReplyRoom& replies_;
    Gate& gate_;
    std::map<QueueKey, std::deque<Request>> requests_;  // a queue stays, even if empty, while it is being served
    std::size_t bytes_ = 0;
    MonotonicTime storage_failed_at_;  // the requests that were waiting then do not try a recall of their own
    Permits recalls_{kRecallsMax};
    bool stopped_ = false;
    Signal fewer_;
};

}  // namespace millrace::segmentstore
