// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/server/connection_access.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "common/telemetry/log.h"
#include "segmentstore/server/access.h"
#include "segmentstore/server/answers.h"
#include "segmentstore/server/session_shared.h"

namespace millrace::segmentstore {

bool SharedAccess::evict_one(MonotonicTime now) {
    for (const auto& [until, connection] : connections) {
        if (until > now) break;
        if (connection->over()) continue;  // its session ends in a moment
        connection->shut({ErrorCode::kUnauthenticated, "the store is full, and the connection has no valid token"});
        return true;
    }
    return false;
}

ConnectionAccess::ConnectionAccess(SessionShared& shared, transport::Connection& connection,
                                   UniqueFunction<void()> expel)
    : shared_{shared}, connection_{connection}, expel_{std::move(expel)} {
    if (shared_.tokens == nullptr) return;
    place_ = shared_.access.connections.emplace(MonotonicTime::min(), &connection_);
    connection_.distrust([this](const transport::FrameView& head) { return may_receive_large(head); });
    Clock& clock = shared_.runtime.clock;
    stranger_timer_ = clock.schedule(clock.now() + kStrangerLife, shared_.runtime.executor,
                                     [this] { this->expel("showed no valid token in time"); });
}

ConnectionAccess::~ConnectionAccess() {
    end_stranger();
    if (place_) shared_.access.connections.erase(*place_);
}

void ConnectionAccess::end_stranger() {
    if (stranger_timer_) shared_.runtime.clock.cancel(*stranger_timer_);
    stranger_timer_.reset();
    if (std::exchange(sends_large_merge_, false)) --shared_.access.large_merges;
}

Result<ConnectionAccess::Granted> ConnectionAccess::check(Permission needed, std::string_view segment,
                                                          std::string_view token) {
    MR_TRY(const std::shared_ptr<const Principal> principal, authenticate(token));
    const Clock& clock = shared_.runtime.clock;
    const WallTime now = clock.wall_now();
    if (principal->expires() <= now) return expired();
    // A denied request leaves the connection a stranger, for it counts against no scope's connections.
    if (!principal->may(needed, segment)) {
        const std::string verb = needed == Permission::kRead ? "reading " : "changing ";
        return refuse(
            Refusal::kDenied,
            {ErrorCode::kPermissionDenied, "the delegation token does not allow " + verb + wire::quoted(segment)},
            principal->user());
    }
    const MonotonicTime until = clock.now() + (std::min(principal->expires(), now + kPermitLifeMax) - now);
    welcome(until);
    return Granted{until, principal->is_node()};
}

Result<std::shared_ptr<const Principal>> ConnectionAccess::authenticate(std::string_view token) {
    const auto bad = [this](Refusal reason, std::string why) {
        if (++bad_tokens_ >= kBadTokensInARow) expel("sent too many invalid tokens");
        return refuse(reason, {ErrorCode::kUnauthenticated, std::move(why)});
    };
    if (token.empty()) return bad(Refusal::kNoToken, "the request has no delegation token, and security is on");
    auto principal = shared_.tokens->verify(token);
    if (!principal) return bad(Refusal::kInvalid, principal.error().detail());
    if (principal.value()->is_node() && shared_.is_node && !peer_is_node())
        return bad(Refusal::kNotANode, "a node's token needs a connection with a node's certificate");
    bad_tokens_ = 0;
    return principal;
}

bool ConnectionAccess::peer_is_node() {
    if (!peer_is_node_) peer_is_node_ = shared_.is_node(connection_.stream());
    return *peer_is_node_;
}

void ConnectionAccess::welcome(MonotonicTime until) {
    if (stranger_timer_) {
        end_stranger();
        connection_.trust();
    }
    // The same token gives slightly different times, because wall time is coarser.
    if (until - std::chrono::seconds{1} <= (*place_)->first) return;
    shared_.access.connections.erase(*place_);
    place_ = shared_.access.connections.emplace(until, &connection_);
}

// An honest client's first request can be large only if it changes or reads a table, or commits many transactions.
bool ConnectionAccess::may_receive_large(const transport::FrameView& head) {
    using enum wire::FrameType;
    if (shared_.is_node && peer_is_node()) return true;
    if (head.type == kUpdateTableEntries || head.type == kRemoveTableKeys || head.type == kReadTable ||
        head.type == kReadTableKeys || head.type == kReadTableEntries) {
        BigEndianReader in{head.payload};
        const wire::RequestId request = in.i64();
        const std::string_view segment = as_text(in.bytes(in.u16()));
        const std::string_view token = as_text(in.bytes(in.u16()));
        const Result<Granted> granted = check(access_of(head.type).permission, segment, token);
        if (!granted) {
            count_frames(1);
            connection_.send_encoded([&](ByteBuffer& out) { wire::encode(refusal(request, granted.error()), out); });
        }
        return granted.ok();
    }
    // The token is this frame's last field. Without nodes' certificates, nothing else shows that a controller sends it.
    if (head.type == kMergeSegmentsBatch && !shared_.is_node &&
        (sends_large_merge_ || shared_.access.large_merges < kLargeMergesMax)) {
        if (!std::exchange(sends_large_merge_, true)) ++shared_.access.large_merges;
        return true;
    }
    expel("sent a large frame before any valid token");
    return false;
}

// Tokens expire in normal use, so this is not worth a log line.
Error ConnectionAccess::expired() {
    shared_.metrics.refused(Refusal::kExpired).add();
    return {ErrorCode::kTimedOut, "the delegation token has expired"};
}

wire::AuthTokenCheckFailed ConnectionAccess::refusal(wire::RequestId request, const Error& error) {
    return {request, error.detail(), error.is(ErrorCode::kTimedOut) ? kTokenExpired : kTokenCheckFailed};
}

Error ConnectionAccess::refuse(Refusal reason, Error error, std::string_view user) {
    shared_.metrics.refused(reason).add();
    if (const auto dropped = shared_.access.log.line()) {
        MR_LOG_WARN("the data port refuses a peer", {"peer", connection_.peer()}, {"user", std::string{user}},
                    {"reason", error.detail()}, {"lines_dropped", *dropped});
    }
    return error;
}

void ConnectionAccess::expel(const char* why) {
    if (connection_.over() || std::exchange(expelled_, true)) return;
    (void)refuse(Refusal::kExpelled, {ErrorCode::kUnauthenticated, std::string{"the connection "} + why});
    expel_();
}

}  // namespace millrace::segmentstore
