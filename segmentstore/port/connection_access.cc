// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/connection_access.h"

#include <algorithm>
#include <utility>

#include "common/auth/roles.h"
#include "common/base/binary.h"
#include "common/base/text.h"
#include "common/telemetry/audit.h"
#include "common/telemetry/log.h"
#include "segmentstore/port/access.h"
#include "segmentstore/port/answers.h"
#include "segmentstore/port/session_shared.h"

namespace millrace::segmentstore {

namespace {

// A segment that a user creates could be one that the controller later gives to another user's stream. The Rust client
// creates the tables of its reader groups itself, with a number that the controller never uses.
bool needs_token_for_everything(wire::FrameType type, std::string_view segment) {
    if (type != wire::FrameType::kCreateTableSegment) return type == wire::FrameType::kCreateSegment;
    // With a further slash the table would lie under a stream, where no call lists or deletes it.
    if (std::ranges::count(segment, '/') != 2) return true;
    // No segment of the controller has a name without an epoch.
    const bool is_registrys = segment.substr(0, segment.find('/')) == auth::kRegistryScope && segment.ends_with("/0");
    return !is_registrys && !segment.ends_with("_kvtable/0.#epoch.0");
}

// Pravega's clients take whatever token they get, so their users learn of a missing permission only here.
std::string grant_for_segment(std::string_view user, Permission needed, std::string_view segment) {
    const std::string_view scope = take_until(segment, '/');
    const std::string_view name = take_until(segment, '/');
    constexpr std::string_view kTable = "_kvtable";
    std::string resource = auth::stream_resource(scope, name);
    if (name.ends_with(kTable))
        resource = auth::table_resource(scope, name.substr(0, name.size() - kTable.size()));
    else if (name.starts_with("_RG"))
        resource = auth::reader_group_resource(scope, name.substr(3));
    return auth::grant_command(user, needed, resource);
}

}  // namespace

bool SharedAccess::evict_one(MonotonicTime now) {
    for (const auto& [until, connection] : connections) {
        if (until > now) break;
        if (connection->over()) continue;  // its session ends in a moment
        connection->shut({ErrorCode::kUnauthenticated,
                          "the store has reached connections-max, and this connection has no valid token"});
        return true;
    }
    return false;
}

ConnectionAccess::ConnectionAccess(SessionShared& shared, transport::Connection& connection, AccessOwner& owner)
    : shared_{shared}, connection_{connection}, owner_{owner} {
    if (shared_.options.tokens == nullptr) return;
    place_ = shared_.access.connections.emplace(MonotonicTime::min(), &connection_);
    distrust(Standing::kStranger, shared_.runtime.clock.now() + kStrangerLife);
    look_later();
}

ConnectionAccess::~ConnectionAccess() {
    if (timer_) shared_.runtime.clock.cancel(*timer_);
    end_large_merge();
    if (place_) shared_.access.connections.erase(*place_);
}

void ConnectionAccess::distrust(Standing standing, MonotonicTime ends_at) {
    standing_ = standing;
    ends_at_ = ends_at;
    untrusted_frames_ = 0;
    connection_.distrust([this](const transport::FrameView& head) { return may_receive_large(head); });
}

void ConnectionAccess::look_later() {
    Clock& clock = shared_.runtime.clock;
    MonotonicTime next = clock.now() + kLookEvery;
    if (standing_ != Standing::kTrusted) next = std::min(next, ends_at_);
    timer_ = clock.schedule(next, shared_.runtime.executor, [this] { look(); });
}

void ConnectionAccess::look() {
    timer_.reset();
    if (connection_.over()) return;
    const MonotonicTime now = shared_.runtime.clock.now();
    owner_.drop_expired(now);
    const MonotonicTime until = (*place_)->first;
    if (standing_ == Standing::kTrusted && now >= until + kGrace) distrust(Standing::kDormant, until + kDormantLife);
    if (standing_ != Standing::kTrusted && now >= ends_at_) return expel("showed no valid token in time");
    look_later();
}

bool ConnectionAccess::begin_large_merge() {
    if (std::exchange(sends_large_merge_, true) || ++shared_.store->large_merges <= kLargeMergesMax) return true;
    end_large_merge();
    return false;
}

void ConnectionAccess::end_large_merge() {
    if (std::exchange(sends_large_merge_, false)) --shared_.store->large_merges;
}

Result<ConnectionAccess::Granted> ConnectionAccess::check(wire::FrameType type, std::string_view segment,
                                                          std::string_view token) {
    MR_TRY(std::shared_ptr<const Principal> principal, authenticate(token));
    const Clock& clock = shared_.runtime.clock;
    const WallTime now = clock.wall_now();
    if (principal->expires() <= now || principal->is_revoked()) return expired(shared_.metrics);
    const Permission needed = access_of(type).permission;
    if (!principal->may(needed, segment)) {
        const std::string verb = includes(Permission::kRead, needed) ? "reading " : "changing ";
        std::string why = "the delegation token does not allow " + verb + wire::quoted(segment);
        if (segment.size() <= kMaxSegmentNameBytes &&
            std::ranges::all_of(segment, [](char c) { return c > ' ' && c <= '~'; }))
            why += "; its user may need `" + grant_for_segment(principal->user(), needed, segment) + "`";
        return refuse(Refusal::kDenied, {ErrorCode::kPermissionDenied, std::move(why)}, principal->user());
    }
    if (principal->predates(needed, segment)) return expired(shared_.metrics);
    // Only a token for everything covers the empty name.
    if (needs_token_for_everything(type, segment) && !principal->may(needed, "")) {
        return refuse(
            Refusal::kDenied,
            {ErrorCode::kPermissionDenied, "only a controller or an administrator may create " + wire::quoted(segment)},
            principal->user());
    }
    const MonotonicTime until = clock.now() + (std::min(principal->expires(), now + kPermitLifeMax) - now);
    const bool may_create = includes(needed, Permission::kAppend) || (type == wire::FrameType::kGetSegmentAttribute &&
                                                                      principal->may(Permission::kAppend, segment));
    return Granted{until, std::move(principal), may_create};
}

Result<std::shared_ptr<const Principal>> ConnectionAccess::authenticate(std::string_view token) {
    const auto bad = [this](Refusal reason, std::string why) {
        if (++bad_tokens_ >= kBadTokensInARow) expel("sent too many invalid tokens");
        return refuse(reason, {ErrorCode::kUnauthenticated, std::move(why)});
    };
    if (token.empty()) return bad(Refusal::kNoToken, "the request has no delegation token, and security is on");
    auto principal = shared_.options.tokens->verify(token);
    if (!principal) return bad(Refusal::kInvalid, principal.error().detail());
    if (principal.value()->is_node() && shared_.options.is_node && !peer_is_node())
        return bad(Refusal::kNotANode, "a node's token needs a connection with a node's certificate");
    bad_tokens_ = 0;
    return principal;
}

bool ConnectionAccess::peer_is_node() {
    if (!peer_is_node_) peer_is_node_ = shared_.options.is_node(connection_.stream());
    return *peer_is_node_;
}

void ConnectionAccess::welcome(MonotonicTime until) {
    if (std::exchange(standing_, Standing::kTrusted) != Standing::kTrusted) {
        end_large_merge();
        connection_.trust();
    }
    // The same token gives slightly different times, because wall time is coarser.
    if (until - std::chrono::seconds{1} <= (*place_)->first) return;
    shared_.access.connections.erase(*place_);
    place_ = shared_.access.connections.emplace(until, &connection_);
}

// An honest client's first request can be large only if it changes or reads a table, or commits many transactions.
// A writer on a dormant connection may send a large append too. It connects again, and sends the append once more.
bool ConnectionAccess::may_receive_large(const transport::FrameView& head) {
    using enum wire::FrameType;
    if (shared_.options.is_node && peer_is_node()) return true;
    if (head.type == kUpdateTableEntries || head.type == kRemoveTableKeys || head.type == kChangeTable ||
        head.type == kReadTable || head.type == kReadTableKeys || head.type == kReadTableEntries) {
        BigEndianReader in{head.payload};
        const wire::RequestId request = in.i64();
        const std::string segment{as_text(in.bytes(in.u16()))};
        const std::string token{as_text(in.bytes(in.u16()))};
        if (owner_.permit_early(head.type, request, segment, token)) return true;
        count_frames(1);
        return false;
    }
    // The token is this frame's last field. Without nodes' certificates, nothing else shows that a controller sends it.
    if (head.type == kMergeSegmentsBatch && !shared_.options.is_node && begin_large_merge()) {
        ends_at_ = std::min(ends_at_, shared_.runtime.clock.now() + kStrangerLife);
        return true;
    }
    expel("sent a large frame without a valid token");
    return false;
}

// Tokens expire in normal use, so this is not worth a log line. A revoked token gets the same answer, so that its
// client asks the controller, which knows the reason.
Error ConnectionAccess::expired(ServerMetrics& metrics) {
    metrics.refused(Refusal::kExpired).add();
    return {ErrorCode::kTimedOut, "the delegation token has expired, or has ended with a change of its user or stream"};
}

wire::AuthTokenCheckFailed ConnectionAccess::refusal(wire::RequestId request, const Error& error) {
    return {request, error.detail(), error.is(ErrorCode::kTimedOut) ? kTokenExpired : kTokenCheckFailed};
}

Error ConnectionAccess::refuse(Refusal reason, Error error, std::string_view user) {
    shared_.metrics.refused(reason).add();
    audit::refused({.user = std::string{user}, .peer = connection_.peer(), .action = "useDataPort"}, error.detail());
    if (const auto dropped = shared_.access.log.line(shared_.runtime.clock.now())) {
        MR_LOG_WARN("the data port refuses a peer", {"peer", connection_.peer()}, {"user", std::string{user}},
                    {"reason", error.detail()}, {"lines_dropped", *dropped});
    }
    return error;
}

void ConnectionAccess::expel(const char* why) {
    if (connection_.over() || std::exchange(expelled_, true)) return;
    // Connections of honest clients become dormant too, so the end of one is not worth a log line.
    if (standing_ == Standing::kDormant && bad_tokens_ == 0)
        (void)expired(shared_.metrics);
    else
        (void)refuse(Refusal::kExpelled, {ErrorCode::kUnauthenticated, std::string{"the connection "} + why});
    owner_.end_after_drain();
}

}  // namespace millrace::segmentstore
