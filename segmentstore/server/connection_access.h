// SPDX-License-Identifier: Apache-2.0
//
// Checks the tokens on one connection (docs/internals/decisions/data-port-access.md). A connection is a stranger until
// it shows a valid token. A stranger gets little time and memory, and loses its place when the store is full.
// Thread rule: the shard's executor. Lifetime: the connection outlives it.
#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "common/transport/connection.h"
#include "common/wire/messages.h"
#include "segmentstore/server/principal.h"
#include "segmentstore/server/rate_limit.h"
#include "segmentstore/server/server_metrics.h"

namespace millrace::segmentstore {

struct SessionShared;

// What the ConnectionAccess objects of a store share.
struct SharedAccess {
    // Closes the connection that has been without a valid token for longest. Returns false if all have one.
    bool evict_one(MonotonicTime now);

    RateLimit log;
    // Sorted by when their last token expires. Strangers come first, in the order of their arrival.
    std::multimap<MonotonicTime, transport::Connection*> connections{};
    std::size_t large_merges = 0;  // that strangers are sending
};

class ConnectionAccess {
public:
    static constexpr std::chrono::seconds kStrangerLife{20};
    static constexpr std::size_t kStrangerFrames = 256;
    static constexpr std::size_t kBadTokensInARow = 32;
    static constexpr std::size_t kLargeMergesMax = 2;
    // Writers and waiting reads show a token at least this often, so a removed key ends even a token for years.
    static constexpr std::chrono::hours kPermitLifeMax{1};

    struct Granted {
        MonotonicTime until;
        bool is_node = false;
    };

    // `expel` must close the connection once the queued replies have left.
    ConnectionAccess(SessionShared& shared, transport::Connection& connection, UniqueFunction<void()> expel);
    ConnectionAccess(const ConnectionAccess&) = delete;
    ConnectionAccess& operator=(const ConnectionAccess&) = delete;
    ~ConnectionAccess();

    // Errors: kTimedOut if the token has expired, otherwise kUnauthenticated or kPermissionDenied. The detail is for
    // the client. REQUIRES: security is on.
    Result<Granted> check(Permission needed, std::string_view segment, std::string_view token);
    // Returns check()'s error for a request whose token has expired since it was checked.
    Error expired();
    static wire::AuthTokenCheckFailed refusal(wire::RequestId request, const Error& error);

    // Call this after handling a run of frames.
    void count_frames(std::size_t frames) {
        if (stranger_timer_ && (stranger_frames_ += frames) > kStrangerFrames)
            expel("sent too many frames without a valid token");
    }

private:
    Result<std::shared_ptr<const Principal>> authenticate(std::string_view token);
    void welcome(MonotonicTime until);
    void end_stranger();
    bool peer_is_node();
    bool may_receive_large(const transport::FrameView& head);
    Error refuse(Refusal reason, Error error, std::string_view user = {});
    void expel(const char* why);

    SessionShared& shared_;
    transport::Connection& connection_;
    UniqueFunction<void()> expel_;
    std::optional<decltype(SharedAccess::connections)::iterator> place_;
    std::optional<Clock::TimerId> stranger_timer_;  // set while the connection is a stranger
    std::size_t stranger_frames_ = 0;
    std::size_t bad_tokens_ = 0;
    std::optional<bool> peer_is_node_;
    bool sends_large_merge_ = false;
    bool expelled_ = false;
};

}  // namespace millrace::segmentstore
