// SPDX-License-Identifier: Apache-2.0
//
// Applies the limits of scopes to one connection. It counts the connection for each scope that uses it, and delays
// requests while their scope is over a rate. Each scope has its own queues, so it delays no other scope until the
// queues are full and the session stops reading.
// Thread rule: the shard's executor. Lifetime: the gate must have closed before destruction.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <string_view>
#include <utility>

#include "segmentstore/store/held_requests.h"
#include "segmentstore/store/permit.h"

namespace millrace::segmentstore {

class ConnectionLimits {
public:
    static constexpr std::size_t kScopesMax = 4096;
    // The session keeps reading until this many bytes of requests wait.
    static constexpr std::size_t kBytesMax = 1024 * 1024;
    // Waiting requests hold receive memory, which all scopes share. Above this total, a request runs at once, and its
    // connection pauses afterwards instead.
    static constexpr std::size_t kAllBytesMax = 64 * 1024 * 1024;
    // A waiting request notices a changed limit within this time.
    static constexpr std::chrono::seconds kCheckInterval{1};
    static constexpr std::chrono::milliseconds kRefundTime{2};  // for a read's refund to arrive from another loop
    static constexpr std::chrono::seconds kKeepAliveEvery{3};

    // The object's coroutines run in `gate`. During a long pause() it calls `keep_alive`, which tells the peer that the
    // server lives.
    ConnectionLimits(BackPressure& shared, UniqueFunction<void()> keep_alive, ReplyRoom& replies, Gate& gate)
        : shared_{shared}, keep_alive_{std::move(keep_alive)}, replies_{replies}, gate_{gate} {}
    ConnectionLimits(const ConnectionLimits&) = delete;
    ConnectionLimits& operator=(const ConnectionLimits&) = delete;
    ~ConnectionLimits();

    // Returns the segment's tenant, and counts this connection for it. `until` is when the request's token expires.
    // Errors: kNoSpace, if the scope has too many connections. REQUIRES: the store has limits.
    Result<std::shared_ptr<limits::Tenant>> join(std::string_view segment, MonotonicTime until);
    // Stops counting this connection for each scope whose last token had expired by `time`.
    void leave_expired(MonotonicTime time);
    bool has_joined_any() const { return !joined_.empty(); }

    // Charges for the request if it may run now. Otherwise the caller must pass it to delay().
    bool try_take(RequestKind kind, const Permit& permit, const limits::Cost& cost) {
        return !permit.tenant ||
               (!queues_.contains(key_of(kind, permit)) && permit.budget().try_take(cost, shared_.runtime.clock.now()));
    }
    // Charges for the request and calls `run` when its turn has come, unless the connection ends first.
    // If the permit expires before that, calls `run` without a charge, and `run` must refuse the request.
    void delay(RequestKind kind, const Permit& permit, const limits::Cost& cost, std::size_t bytes,
               UniqueFunction<void()> run);

    // A single request never stops the session from reading, so that keep-alives get their answer.
    bool must_pause() const { return debtor_.has_value() || (bytes_ > kBytesMax && requests_ > 1); }
    // Waits while must_pause(). Also ends after stop().
    Task<void> pause();

    // Drops all waiting requests without answering them.
    void stop();

private:
    struct Request {
        limits::Cost cost;
        std::size_t bytes = 0;
        MonotonicTime until;
        UniqueFunction<void()> run;
    };
    struct Joined {
        std::shared_ptr<limits::Tenant> tenant;
        MonotonicTime until;
    };
    // Changes keep their order. Reads have a queue of their own, so that they do not wait for the rate of writes.
    using Key = std::pair<const limits::Budget*, bool>;

    static Key key_of(RequestKind kind, const Permit& permit) { return {&permit.budget(), keeps_order(kind)}; }
    Task<void> serve(Key key, Permit permit);
    Task<void> take_turn(const Permit& permit, limits::Cost cost, MonotonicTime until);
    void forget(const Request& request);

    BackPressure& shared_;
    UniqueFunction<void()> keep_alive_;
    ReplyRoom& replies_;
    Gate& gate_;
    std::map<std::string_view, Joined> joined_;  // each key points into its tenant
    std::map<Key, std::deque<Request>> queues_;  // a queue stays, even if empty, while it is being served
    std::size_t requests_ = 0;
    std::size_t bytes_ = 0;
    std::optional<std::pair<Permit, limits::Cost>> debtor_;  // a request that ran before its turn
    bool stopped_ = false;
    Signal fewer_;
    Signal stop_;
};

}  // namespace millrace::segmentstore
