// SPDX-License-Identifier: Apache-2.0
//
// Checks the tokens on one connection (docs/internals/decisions/security.md#access-at-the-data-port). A connection is a
// stranger until a request has passed all checks. A stranger gets little time and memory, and loses its place when the
// store is full. A connection whose tokens have all expired is dormant: it is trusted no more than a stranger, but
// lives longer.
// Thread rule: the shard's executor. Lifetime: the connection outlives it.
#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "common/telemetry/rate_limit.h"
#include "common/transport/connection.h"
#include "common/wire/messages.h"
#include "segmentstore/store/principal.h"
#include "segmentstore/store/server_metrics.h"

namespace millrace::segmentstore {

struct SessionShared;

// The ConnectionAccess objects of a loop share this state.
struct SharedAccess {
    // Closes the connection that has been without a valid token for longest. Returns false if all have one.
    bool evict_one(MonotonicTime now);

    RateLimit log = kPeerLogLimit;
    // Sorted by when their last token expires. Strangers come first, in the order of their arrival.
    std::multimap<MonotonicTime, transport::Connection*> connections{};
};

// What ConnectionAccess needs from its session.
class AccessOwner {
public:
    // Closes the connection once the queued replies have left.
    virtual void end_after_drain() = 0;
    // Checks a request of which only the beginning has arrived. Returns false if it has refused the request.
    virtual bool permit_early(wire::FrameType type, wire::RequestId request, const std::string& segment,
                              const std::string& token) = 0;
    // Releases what expired tokens still hold.
    virtual void drop_expired(MonotonicTime now) = 0;

protected:
    ~AccessOwner() = default;
};

class ConnectionAccess {
public:
    static constexpr std::chrono::seconds kStrangerLife{20};
    static constexpr std::size_t kStrangerFrames = 256;
    // A busy client shows a new token this soon after the old one has expired.
    static constexpr std::chrono::seconds kGrace{10};
    static constexpr std::chrono::seconds kLookEvery{5};
    static constexpr std::chrono::hours kDormantLife{1};
    // Leaves room for the keep-alives of that time.
    static constexpr std::size_t kDormantFrames = 4096;
    static constexpr std::size_t kBadTokensInARow = 32;
    static constexpr std::size_t kLargeMergesMax = 2;
    // Writers and waiting reads show a token at least this often, so a removed key ends even a token for years.
    static constexpr std::chrono::hours kPermitLifeMax{1};

    struct Granted {
        MonotonicTime until;
        std::shared_ptr<const Principal> holder;
        bool may_create = false;  // see Permit
    };

    ConnectionAccess(SessionShared& shared, transport::Connection& connection, AccessOwner& owner);
    ConnectionAccess(const ConnectionAccess&) = delete;
    ConnectionAccess& operator=(const ConnectionAccess&) = delete;
    ~ConnectionAccess();

    // Errors: kTimedOut if the token has expired, otherwise kUnauthenticated or kPermissionDenied. The detail is for
    // the client. REQUIRES: security is on.
    Result<Granted> check(wire::FrameType type, std::string_view segment, std::string_view token);
    // Trusts the connection. Call this once a request has passed check() and its scope has room for the connection.
    void welcome(MonotonicTime until);
    // Returns check()'s error for a request whose token has expired since it was checked.
    static Error expired(ServerMetrics& metrics);
    static wire::AuthTokenCheckFailed refusal(wire::RequestId request, const Error& error);

    // Call this after handling a run of frames.
    void count_frames(std::size_t frames) {
        if (standing_ == Standing::kTrusted) return;
        if ((untrusted_frames_ += frames) > (standing_ == Standing::kStranger ? kStrangerFrames : kDormantFrames))
            expel("sent too many frames without a valid token");
    }

private:
    enum class Standing { kStranger, kTrusted, kDormant };

    Result<std::shared_ptr<const Principal>> authenticate(std::string_view token);
    void distrust(Standing standing, MonotonicTime ends_at);
    void look_later();
    void look();
    // Returns false if too many strangers are sending one.
    bool begin_large_merge();
    void end_large_merge();
    bool peer_is_node();
    bool may_receive_large(const transport::FrameView& head);
    Error refuse(Refusal reason, Error error, std::string_view user = {});
    void expel(const char* why);

    SessionShared& shared_;
    transport::Connection& connection_;
    AccessOwner& owner_;
    std::optional<decltype(SharedAccess::connections)::iterator> place_;
    std::optional<Clock::TimerId> timer_;
    Standing standing_ = Standing::kTrusted;  // never changes with security off
    MonotonicTime ends_at_;                   // unless the connection is trusted by then
    std::size_t untrusted_frames_ = 0;
    std::size_t bad_tokens_ = 0;
    std::optional<bool> peer_is_node_;
    bool sends_large_merge_ = false;
    bool expelled_ = false;
};

}  // namespace millrace::segmentstore
