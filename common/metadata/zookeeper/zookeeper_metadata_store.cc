// SPDX-License-Identifier: Apache-2.0
//
// Threads. ZooKeeper's client has one thread for its connection and one for callbacks. It delivers replies, watch
// events and connection state in the order that the server sent them. Each callback copies its arguments and posts them
// to the executor, which preserves that order.
//
// The client completes a call when the server replies or the connection is lost. However, a request made just as the
// connection breaks waits indefinitely for the next connection. We fail such a call after kStragglerTimeout. If it is
// a write, its fate is unknown, so fate_of() sends a barrier write before it reads the slot.
#include "common/metadata/zookeeper/zookeeper_metadata_store.h"

#include <zookeeper/zookeeper.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <map>
#include <utility>
#include <vector>

#include "common/base/error_reasons.h"
#include "common/metadata/tree_rules.h"
#include "common/metadata/zookeeper/library_log.h"
#include "common/metadata/zookeeper/node_names.h"
#include "common/metadata/zookeeper/server_socket.h"
#include "common/telemetry/log.h"

namespace millrace::metadata {

namespace {

// The format version of the store's private nodes (docs/formats/zookeeper.md).
constexpr std::string_view kFormat = "1";
// When open() first logs that it is waiting, and how often it repeats that.
constexpr std::chrono::seconds kFirstNotice{5};
constexpr std::chrono::seconds kLaterNotices{60};
// How long a new session waits for the slower names before it begins with the addresses that it has.
constexpr std::chrono::seconds kSlowNamesWait{1};
// How long close() waits for replies to running calls.
constexpr std::chrono::seconds kLastReplies{1};
// After a reconnect, the client restores all watches in one request. An oversized request would break every connection.
constexpr std::size_t kWatchesMax = 4'000;
constexpr std::size_t kWatchBytesMax = 256 * 1024;
// Otherwise the client parses its addresses again at each turn of its loop.
constexpr int kResolveNever = -1;
// Timeout for a call made just as the connection broke.
constexpr std::chrono::seconds kStragglerTimeout{1};
// A silent server is left after about two of these.
constexpr std::chrono::milliseconds kSilenceStep{500};

class ZooKeeperSession;

// The context of the client's callbacks. It lives as long as the client's handle.
struct Home {
    std::weak_ptr<ZooKeeperSession> session;
    Executor executor;
    // "user:password" until the client has accepted it. Only on_event() uses it.
    std::string pending_login;
};

// One request, from send() until its reply is posted. The client's threads write only the fields marked "output".
struct LibraryCall {
    const Home& home;
    std::uint64_t number;
    SessionRequest request;
    std::vector<zoo_op_result_t> results = {};  // output of a multi
    ::Stat slot{};                              // output of a multi's last operation
    bool synced = false;                        // a sync precedes the read
    int sync_code = ZOK;                        // output
};

// Formats the id as ZooKeeper's own log does.
std::string hexadecimal(SessionId id) {
    std::array<char, 17> text{};
    std::snprintf(text.data(), text.size(), "%llx", static_cast<unsigned long long>(id.number()));
    return "0x" + std::string{text.data()};
}

Stat stat_of(const ::Stat& stat) {
    return {.version = Version{static_cast<std::uint32_t>(stat.version)},
            .children = static_cast<std::uint32_t>(stat.numChildren),
            .ephemeral_owner = SessionId{static_cast<std::uint64_t>(stat.ephemeralOwner)},
            .created = ChangeId{static_cast<std::uint64_t>(stat.czxid)},
            .changed = ChangeId{static_cast<std::uint64_t>(stat.mzxid)},
            .children_changed = ChangeId{static_cast<std::uint64_t>(stat.pzxid)}};
}

// ZooKeeper's versions turn negative after 2^31 writes. EnsembleSession never sends the one that would become -1.
int version_of(Version expected) { return static_cast<std::int32_t>(expected.number()); }

// Whether this is a connection error. It concerns the whole request and leaves the outcome unknown.
bool is_connections(int code) {
    return code == ZCONNECTIONLOSS || code == ZOPERATIONTIMEOUT || code == ZRUNTIMEINCONSISTENCY ||
           code == ZSESSIONMOVED || code == ZMARSHALLINGERROR;
}
bool is_sessions_end(int code) {
    return code == ZSESSIONEXPIRED || code == ZINVALIDSTATE || code == ZCLOSING || code == ZAUTHFAILED;
}

// Converts the server's rejection to an Error. `operation` is null for reads.
Error refused(int code, const std::string& path, const Operation* operation) {
    const bool creates = operation != nullptr && std::holds_alternative<Create>(*operation);
    switch (code) {
        case ZNONODE:
            return {ErrorCode::kNotFound,
                    creates ? "the parent of " + path + " does not exist" : path + " does not exist"};
        case ZNODEEXISTS:
            return {ErrorCode::kAlreadyExists, path + " exists already"};
        case ZBADVERSION:
            return {ErrorCode::kVersionMismatch, path + " does not have the expected version"};
        case ZNOTEMPTY:
            return {ErrorCode::kFailedPrecondition, path + " has children"};
        case ZNOCHILDRENFOREPHEMERALS:
            return {ErrorCode::kFailedPrecondition, "the parent of " + path + " is ephemeral: it cannot have children"};
        case ZNOAUTH:
            return {ErrorCode::kPermissionDenied, "ZooKeeper refuses access to " + path +
                                                      ": an access list protects it. Check zookeeper-password-file, or "
                                                      "zookeeper.password in secrets-dir"};
        case ZBADARGUMENTS:
            return {ErrorCode::kInvalidArgument, "ZooKeeper does not accept the path " + path};
        case ZTHROTTLEDOP:
            return {ErrorCode::kUnavailable, "ZooKeeper is overloaded; try again"};
        default:
            break;
    }
    // A system error in the server may have occurred after the write took effect.
    const Fate fate = operation != nullptr && code > ZAPIERROR ? Fate::kUnknown : Fate::kNotApplied;
    return {ErrorCode::kInternal,
            "ZooKeeper answers '" + std::string{zerror(code)} + "' (" + std::to_string(code) + ") for " + path, fate};
}

class ZooKeeperSession final : public EnsembleSession, public std::enable_shared_from_this<ZooKeeperSession> {
public:
    ZooKeeperSession(Runtime runtime, const ZooKeeperOptions& options)
        : EnsembleSession{runtime}, options_{options}, servers_{ZooKeeperAddress::to_string(options.address.servers)} {}

    Task<Result<void>> open(MonotonicTime began, MonotonicTime& notice, Deadline deadline);
    Task<void> close() override;
    void doubt_server() override;
    bool protects() const { return protects_; }

    // ---- Posted from the client's threads ----

    void answered(std::uint64_t number, int code, SessionReply reply);
    void state_reported(int state, SessionId session);
    void event_reported(EventKind kind, const std::string& path);

private:
    void send(std::uint64_t number, SessionRequest request) override;
    Task<Result<void>> admit(const std::vector<Operation>& operations) override;
    // A sync is not enough, because a deposed leader could still answer it.
    Task<Result<void>> catch_up() override { return write_nothing(); }
    Error no_connection(Fate fate = Fate::kNotApplied) const override;

    std::string reason() const {
        const std::string names = addresses_.trouble();
        if (given_.empty() && !names.empty()) return names;
        const std::string reason = log_.reason();
        return (reason.empty() ? "no answer" : reason) + (names.empty() ? "" : "; " + names);
    }
    Task<void> connect(Deadline deadline);
    void give_addresses();
    bool may_leave_server() const { return options_.leaves_silent_servers && given_.find(',') != std::string::npos; }
    Task<void> test_server();
    void probe_later(MonotonicTime since, bool was_welcome);
    Task<void> probe(MonotonicTime since, bool was_welcome);
    void limit_attempts(std::uint64_t socket, int steps, int cuts);
    Task<SessionReply> ask(Kind kind, std::string path, Deadline deadline);
    Task<Result<void>> claim(Deadline deadline);
    const ::ACL_vector* access_list(const std::string& path) const;
    int start(LibraryCall& call);
    int start_multi(LibraryCall& call);
    Error error_of(int code, const LibraryCall& call) const;

    const ZooKeeperOptions options_;
    const std::string servers_;
    const LibraryLog log_;
    bool protects_ = !options_.password.empty();
    ServerAddresses addresses_{runtime_, options_.address.servers, options_.known_addresses,
                               [this] { give_addresses(); }};
    std::string given_;  // the addresses that the client has
    Signal resolved_;
    std::unique_ptr<Home> home_;
    zhandle_t* handle_ = nullptr;
    std::map<std::uint64_t, std::unique_ptr<LibraryCall>> calls_;
    // Maps every path to itself until the cluster's path exists.
    NodeNames names_;
    MonotonicTime suspended_since_ = runtime_.clock.now();
    Signal answered_;
    std::uint64_t answers_ = 0;
    bool testing_server_ = false;
    std::shared_ptr<ZooKeeperSession> probe_;  // while probe() runs
    Signal probe_ended_;
};

// ---- On the client's threads ----

void deliver(const void* data, int code, SessionReply reply) {
    const auto& call = *static_cast<const LibraryCall*>(data);
    if (call.sync_code != ZOK) code = call.sync_code;
    post(call.home.executor,
         [session = call.home.session, number = call.number, code, reply = std::move(reply)]() mutable {
             if (const auto self = session.lock()) self->answered(number, code, std::move(reply));
         });
}

void on_sync(int code, const char*, const void* data) {
    // The read's callback runs next on this thread. Its result is valid only if the sync succeeded.
    const_cast<LibraryCall*>(static_cast<const LibraryCall*>(data))->sync_code = code;
}
void on_value(int code, const char* value, int bytes, const ::Stat* stat, const void* data) {
    SessionReply reply;
    if (code == ZOK) {
        reply.node.emplace();
        if (value != nullptr && bytes > 0) reply.node->value.assign(value, static_cast<std::size_t>(bytes));
        reply.node->stat = stat_of(*stat);
    }
    deliver(data, code, std::move(reply));
}
void on_stat(int code, const ::Stat* stat, const void* data) {
    SessionReply reply;
    if (code == ZOK) reply.node = Node{"", stat_of(*stat)};
    deliver(data, code, std::move(reply));
}
void on_names(int code, const ::String_vector* names, const void* data) {
    SessionReply reply;
    if (code == ZOK) reply.names.assign(names->data, names->data + names->count);
    deliver(data, code, std::move(reply));
}
void on_access(int code, ::ACL_vector* list, ::Stat*, const void* data) {
    SessionReply reply;
    for (std::int32_t i = 0; code == ZOK && i < list->count; ++i) reply.names.emplace_back(list->data[i].id.scheme);
    deliver(data, code, std::move(reply));
}
void on_multi(int code, const void* data) { deliver(data, code, {}); }

// Receives connection events and all watch events. They share one context, so the client calls once per event.
void on_event(zhandle_t* handle, int type, int state, const char* path, void* context) {
    auto& home = *static_cast<Home*>(context);
    if (type == ZOO_SESSION_EVENT) {
        // The client refuses a login between two attempts to connect, so it gets the login once it is connected. From
        // then on it sends the login first on every connection. If this connection is lost already, wait for the next.
        if (std::string& login = home.pending_login; state == ZOO_CONNECTED_STATE && !login.empty()) {
            const int bytes = static_cast<int>(login.size());
            if (zoo_add_auth(handle, "digest", login.data(), bytes, nullptr, nullptr) != ZOK) return;
            login.clear();
        }
        const SessionId id{static_cast<std::uint64_t>(zoo_client_id(handle)->client_id)};
        post(home.executor, [session = home.session, state, id] {
            if (const auto self = session.lock()) self->state_reported(state, id);
        });
        return;
    }
    EventKind kind = EventKind::kChanged;
    if (type == ZOO_CREATED_EVENT)
        kind = EventKind::kCreated;
    else if (type == ZOO_DELETED_EVENT)
        kind = EventKind::kDeleted;
    else if (type == ZOO_CHILD_EVENT)
        kind = EventKind::kChildrenChanged;
    else if (type != ZOO_CHANGED_EVENT)
        return;
    post(home.executor, [session = home.session, kind, path = std::string{path}] {
        if (const auto self = session.lock()) self->event_reported(kind, path);
    });
}

// ---- Opening and closing ----

// Starts the client once a name has an address. The client then keeps trying the servers on its own.
Task<void> ZooKeeperSession::connect(Deadline deadline) {
    addresses_.start();
    const Deadline soon{std::min(runtime_.clock.now() + kSlowNamesWait, deadline.when())};
    while ((!addresses_.is_complete() || addresses_.list().empty()) && !soon.passed(runtime_.clock)) {
        co_await resolved_.wait_until(runtime_.clock, soon.when());
    }
    const std::string hosts = given_ = addresses_.list();
    if (hosts.empty() || state() == SessionState::kExpired) co_return;
    const std::string login = options_.password.empty() ? "" : "millrace:" + options_.password;
    home_ = std::make_unique<Home>(Home{weak_from_this(), runtime_.executor, login});
    const int timeout = static_cast<int>(options_.session_timeout.count());
    handle_ = co_await run_blocking(
        runtime_.blocking, [hosts, timeout, home = home_.get(), log = log_.callback()]() -> zhandle_t* {
            zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
            zhandle_t* const handle =
                zookeeper_init2(hosts.c_str(), on_event, timeout, nullptr, home, ZOO_NO_LOG_CLIENTENV, log);
            if (handle == nullptr) return nullptr;
            zoo_set_servers_resolution_delay(handle, kResolveNever);
            return handle;
        });
    if (handle_ == nullptr) co_await sleep_until(runtime_.clock, soon.when());
}

// A new list can make the client drop its connection without a report, so it gets one only while it has none.
void ZooKeeperSession::give_addresses() {
    resolved_.notify_all();
    if (handle_ == nullptr || state() != SessionState::kSuspended) return;
    const std::string list = addresses_.list();
    if (list == given_ || zoo_state(handle_) == ZOO_CONNECTED_STATE) return;
    if (zoo_set_servers(handle_, list.c_str()) == ZOK) given_ = list;
}

Task<Result<void>> ZooKeeperSession::open(MonotonicTime began, MonotonicTime& notice, Deadline deadline) {
    suspended_since_ = began;
    while (state() == SessionState::kSuspended && !deadline.passed(runtime_.clock)) {
        if (handle_ == nullptr)
            co_await connect(deadline);
        else
            co_await state_changed(SessionState::kSuspended, Deadline{std::min(notice, deadline.when())});
        const MonotonicTime now = runtime_.clock.now();
        if (state() != SessionState::kSuspended || now < notice) continue;
        MR_LOG_WARN("waiting for ZooKeeper", {"servers", servers_},
                    {"seconds", std::chrono::duration_cast<std::chrono::seconds>(now - began).count()},
                    {"reason", reason()});
        notice = now + kLaterNotices;
    }
    if (state() == SessionState::kExpired) co_return over();
    if (state() == SessionState::kSuspended) co_return no_connection();
    if (const int granted = zoo_recv_timeout(handle_); granted != options_.session_timeout.count()) {
        MR_LOG_WARN("ZooKeeper grants another session timeout; see minSessionTimeout and maxSessionTimeout in zoo.cfg",
                    {"asked_ms", options_.session_timeout.count()}, {"granted_ms", granted});
    }

    const std::string& path = options_.address.path;
    for (std::size_t end = 0; end != std::string::npos;) {
        end = path.find('/', end + 1);
        // Check first: we may be allowed to use an existing ancestor, but not to create it.
        const SessionReply found = co_await ask(Kind::kStat, path.substr(0, end), deadline);
        if (found.error) co_return *found.error;
        if (found.node) continue;
        std::vector<Operation> one;
        one.emplace_back(Create{path.substr(0, end), ""});
        MR_CO_TRY_VOID(co_await retry_until_answered(std::move(one), deadline));
    }
    names_ = NodeNames{path, options_.ledgers};
    MR_CO_TRY_VOID(co_await claim(deadline));
    if (protects_ && options_.spares_open_cluster) {
        const SessionReply access = co_await ask(Kind::kAccess, std::string{kReservedRoot}, deadline);
        if (access.error) co_return *access.error;
        protects_ = std::ranges::count(access.names, "digest") > 0;
    }
    co_return co_await make_slots(deadline);
}

// Reads, and retries if the connection breaks.
Task<SessionReply> ZooKeeperSession::ask(Kind kind, std::string path, Deadline deadline) {
    for (;;) {
        SessionRequest request;
        request.kind = kind;
        request.path = path;
        request.latest = true;
        SessionReply reply = co_await call(std::move(request));
        const bool again = reply.error && reply.error->is(ErrorCode::kUnavailable) && !deadline.passed(runtime_.clock);
        if (!again) co_return reply;
        co_await state_changed(SessionState::kSuspended, deadline);
    }
}

// The reserved node marks the tree as Millrace's and holds its format. The first process creates it before any other.
Task<Result<void>> ZooKeeperSession::claim(Deadline deadline) {
    const std::string mark{kReservedRoot};
    const std::string tree = "the path " + options_.address.path + " in ZooKeeper at " + servers_;
    SessionReply found = co_await ask(Kind::kGet, mark, deadline);
    if (found.error && found.error->is(ErrorCode::kNotFound)) {
        SessionReply others = co_await ask(Kind::kChildren, "/", deadline);
        if (others.error) co_return std::move(*others.error);
        if (others.names.empty()) {
            std::vector<Operation> one;
            one.emplace_back(Create{mark, std::string{kFormat}});
            MR_CO_TRY_VOID(co_await retry_until_answered(std::move(one), deadline));
        }
        // Read again: the other nodes may come from a process that has just claimed the tree.
        found = co_await ask(Kind::kGet, mark, deadline);
        if (found.error && found.error->is(ErrorCode::kNotFound)) {
            co_return Error{ErrorCode::kUnsupported, tree + " has nodes of another program, such as '" +
                                                         others.names.front() + "'; choose another path"};
        }
    }
    if (found.error) co_return std::move(*found.error);
    if (found.node->value == kFormat) co_return ok();
    co_return Error{ErrorCode::kUnsupported, tree + " has format '" + found.node->value.substr(0, 32) + "'" +
                                                 kVersionKnows + std::string{kFormat}};
}

Task<void> ZooKeeperSession::close() {
    const Deadline soon = Deadline::after(runtime_.clock, kLastReplies);
    while (state() == SessionState::kConnected && calls() > 0 && !soon.passed(runtime_.clock)) {
        co_await answered_.wait_until(runtime_.clock, soon.when());
    }
    end();
    addresses_.stop();
    if (probe_) probe_->end();
    while (probe_) co_await probe_ended_.wait();
    zhandle_t* const handle = std::exchange(handle_, nullptr);
    if (handle == nullptr) co_return;
    // This waits for the client's threads, and briefly for the server.
    co_await run_blocking(runtime_.blocking, [handle] { return zookeeper_close(handle); });
    calls_.clear();
}

// ---- The connection ----

Error ZooKeeperSession::no_connection(Fate fate) const {
    const std::string because = ": " + reason();
    if (state() == SessionState::kConnected) {
        return {ErrorCode::kUnavailable, "the connection to ZooKeeper at " + servers_ + " was lost" + because, fate};
    }
    const auto seconds =
        std::chrono::duration_cast<std::chrono::seconds>(runtime_.clock.now() - suspended_since_).count();
    return {ErrorCode::kUnavailable,
            "ZooKeeper at " + servers_ + " has been unreachable for " + std::to_string(seconds) + " s" + because, fate};
}

void ZooKeeperSession::state_reported(int reported, SessionId id) {
    const SessionState before = state();
    if (before == SessionState::kExpired) return;
    if (reported == ZOO_CONNECTED_STATE) {
        if (session() == SessionId{}) {
            MR_LOG_INFO("ZooKeeper session began", {"servers", servers_}, {"session", hexadecimal(id)});
        } else if (before == SessionState::kSuspended) {
            const auto away = runtime_.clock.now() - suspended_since_;
            MR_LOG_INFO("ZooKeeper is back", {"servers", servers_}, {"session", hexadecimal(id)},
                        {"milliseconds", std::chrono::duration_cast<std::chrono::milliseconds>(away).count()});
        }
        addresses_.stop();
        connected(id);
    } else if (reported == ZOO_EXPIRED_SESSION_STATE || reported == ZOO_AUTH_FAILED_STATE) {
        MR_LOG_WARN("ZooKeeper session expired", {"servers", servers_}, {"session", hexadecimal(id)});
        end();
    } else if (before == SessionState::kConnected) {
        suspended_since_ = runtime_.clock.now();
        MR_LOG_WARN("ZooKeeper connection lost", {"servers", servers_}, {"session", hexadecimal(id)},
                    {"reason", reason()});
        suspended();
        addresses_.start();
        if (may_leave_server()) limit_attempts(0, 0, 0);
        probe_later(suspended_since_, false);
        runtime_.clock.schedule(suspended_since_ + kStragglerTimeout, runtime_.executor,
                                [weak = weak_from_this(), since = suspended_since_] {
                                    const auto self = weak.lock();
                                    if (!self || self->state() != SessionState::kSuspended) return;
                                    if (self->suspended_since_ == since) self->fail_calls();
                                });
    }
}

void ZooKeeperSession::probe_later(MonotonicTime since, bool was_welcome) {
    const auto begin = [weak = weak_from_this(), since, was_welcome] {
        const auto self = weak.lock();
        if (!self || self->state() != SessionState::kSuspended || self->suspended_since_ != since) return;
        spawn(self->runtime_.executor, [self, since, was_welcome] { return self->probe(since, was_welcome); });
    };
    runtime_.clock.schedule(runtime_.clock.now() + options_.session_timeout, runtime_.executor, begin);
}

// A server that has gone back to older data closes the connection of a client that has seen later changes, and never
// says that its session has expired. If new sessions have been welcome for a whole timeout, this one is over anyway.
Task<void> ZooKeeperSession::probe(MonotonicTime since, bool was_welcome) {
    if (state() != SessionState::kSuspended) co_return;
    if (probe_) co_return probe_later(since, false);
    probe_ = std::make_shared<ZooKeeperSession>(runtime_, options_);
    const Deadline deadline = Deadline::after(runtime_.clock, options_.session_timeout / 2);
    co_await probe_->connect(deadline);
    const bool is_welcome =
        co_await probe_->state_changed(SessionState::kSuspended, deadline) == SessionState::kConnected;
    co_await probe_->close();
    probe_.reset();
    probe_ended_.notify_all();
    if (state() != SessionState::kSuspended || suspended_since_ != since) co_return;
    if (!is_welcome || !was_welcome) co_return probe_later(since, is_welcome);
    MR_LOG_WARN("ZooKeeper accepts new sessions but not this one; it may have been restored from an old copy",
                {"servers", servers_}, {"session", hexadecimal(session())});
    end();
}

void ZooKeeperSession::doubt_server() {
    if (state() != SessionState::kConnected || !may_leave_server() || std::exchange(testing_server_, true)) return;
    spawn(runtime_.executor, [self = shared_from_this()]() -> Task<void> {
        co_await self->test_server();
        self->testing_server_ = false;
    });
}

Task<void> ZooKeeperSession::test_server() {
    const std::uint64_t answers = answers_;
    SessionRequest request;
    request.kind = Kind::kStat;
    request.path = "/";
    const std::shared_ptr<Pending> test = begin(std::move(request));
    // Wait in two steps, so that a pause of this process does not look like the server's silence.
    for (int step = 0; step < 2; ++step) {
        if (co_await test->reply.wait_until(runtime_.clock, runtime_.clock.now() + kSilenceStep)) co_return;
    }
    if (answers_ != answers || state() != SessionState::kConnected) co_return;
    MR_LOG_WARN("a ZooKeeper server does not answer; trying the next one", {"servers", servers_});
    find_server_socket(given_, find_server_socket(given_));
}

// Ends an attempt to reconnect that hangs. `socket` has existed for `steps`. Every second cut allows a step more, so
// that a slow ensemble gets its time in the end.
void ZooKeeperSession::limit_attempts(std::uint64_t socket, int steps, int cuts) {
    const auto look = [weak = weak_from_this(), since = suspended_since_, socket, steps, cuts] {
        const auto self = weak.lock();
        if (!self || self->state() != SessionState::kSuspended || self->suspended_since_ != since) return;
        const bool is_overdue = steps >= cuts / 2 && zoo_state(self->handle_) != ZOO_CONNECTED_STATE;
        const std::uint64_t found = find_server_socket(self->given_, is_overdue ? socket : 0);
        const bool is_same = found != 0 && found == socket;
        self->limit_attempts(found, is_same ? steps + 1 : 0, cuts + (is_same && is_overdue ? 1 : 0));
    };
    runtime_.clock.schedule(runtime_.clock.now() + kSilenceStep, runtime_.executor, look);
}

void ZooKeeperSession::event_reported(EventKind kind, const std::string& path) {
    if (const std::optional<std::string> known = names_.in_store(path)) told(kind, *known);
}

// ---- Requests ----

void ZooKeeperSession::send(std::uint64_t number, SessionRequest request) {
    if (request.watch && (watches().size() >= kWatchesMax || watches().bytes() >= kWatchBytesMax)) {
        SessionReply reply;
        reply.error = Error{ErrorCode::kTooLarge, "the session watches " + std::to_string(watches().size()) +
                                                      " nodes already, and cannot watch " + request.path};
        return replied(number, std::move(reply));
    }
    auto owned =
        std::make_unique<LibraryCall>(LibraryCall{.home = *home_, .number = number, .request = std::move(request)});
    LibraryCall& call = *owned;
    calls_.emplace(number, std::move(owned));
    const int code = start(call);
    if (code == ZOK) return;
    // The client rejected the request. If a sync preceded it, that callback may still run, so close() frees the call.
    SessionReply reply;
    reply.error = is_sessions_end(code) ? over() : refused(code, call.request.path, nullptr);
    if (!call.synced) calls_.erase(number);
    replied(number, std::move(reply));
}

int ZooKeeperSession::start(LibraryCall& call) {
    const SessionRequest& request = call.request;
    if (request.kind == Kind::kMulti) return start_multi(call);
    if (!check_text(request.path)) return ZBADARGUMENTS;
    const std::string path = names_.in_zookeeper(request.path);
    if (request.latest) {
        if (const int code = zoo_async(handle_, path.c_str(), on_sync, &call); code != ZOK) return code;
        call.synced = true;
    }
    const watcher_fn watcher = request.watch ? on_event : nullptr;
    switch (request.kind) {
        case Kind::kGet:
            return zoo_awget(handle_, path.c_str(), watcher, home_.get(), on_value, &call);
        case Kind::kStat:
            return zoo_awexists(handle_, path.c_str(), watcher, home_.get(), on_stat, &call);
        case Kind::kChildren:
            return zoo_awget_children(handle_, path.c_str(), watcher, home_.get(), on_names, &call);
        case Kind::kAccess:
            return zoo_aget_acl(handle_, path.c_str(), on_access, &call);
        case Kind::kMulti:
        case Kind::kClose:
            break;
    }
    return ZUNIMPLEMENTED;
}

const ::ACL_vector* ZooKeeperSession::access_list(const std::string& path) const {
    if (!protects_) return &ZOO_OPEN_ACL_UNSAFE;
    const std::string full = names_.in_zookeeper(path);
    if (is_below(full, options_.address.path)) return &ZOO_CREATOR_ALL_ACL;
    // Apache's bookies must read the ledgers, whose names begin with a digit, and must write the other nodes.
    const std::string ledgers = options_.ledgers + "/";
    if (!full.starts_with(ledgers) || full.find_first_of("0123456789", ledgers.size()) != ledgers.size()) {
        return &ZOO_OPEN_ACL_UNSAFE;
    }
    if (name_of(full).starts_with('L') && options_.hides_ledgers()) return &ZOO_CREATOR_ALL_ACL;
    static std::array<::ACL, 2> entries{{{ZOO_PERM_ALL, ZOO_AUTH_IDS}, {ZOO_PERM_READ, ZOO_ANYONE_ID_UNSAFE}}};
    static const ::ACL_vector kReadable{static_cast<std::int32_t>(entries.size()), entries.data()};
    return &kReadable;
}

int ZooKeeperSession::start_multi(LibraryCall& call) {
    // Without this check, the client would leak its copies of the operations.
    if (is_unrecoverable(handle_) != ZOK) return ZINVALIDSTATE;
    const std::vector<Operation>& operations = call.request.operations;
    call.results.resize(operations.size());
    // The client copies paths and values inside the call.
    std::vector<std::string> paths;
    paths.reserve(operations.size());
    std::vector<zoo_op_t> ops(operations.size());
    for (std::size_t i = 0; i < operations.size(); ++i) {
        const char* const path = paths.emplace_back(names_.in_zookeeper(path_of(operations[i]))).c_str();
        if (const auto* create = std::get_if<Create>(&operations[i])) {
            const int flags = create->lifetime == Lifetime::kEphemeral ? ZOO_EPHEMERAL : ZOO_PERSISTENT;
            zoo_create_op_init(&ops[i], path, create->value.data(), static_cast<int>(create->value.size()),
                               access_list(create->path), flags, nullptr, 0);
        } else if (const auto* set = std::get_if<Set>(&operations[i])) {
            ::Stat* const stat = i + 1 == operations.size() ? &call.slot : nullptr;
            zoo_set_op_init(&ops[i], path, set->value.data(), static_cast<int>(set->value.size()),
                            version_of(set->expected), stat);
        } else if (const auto* remove = std::get_if<Remove>(&operations[i])) {
            zoo_delete_op_init(&ops[i], path, version_of(remove->expected));
        } else {
            zoo_check_op_init(&ops[i], path, version_of(std::get<Check>(operations[i]).expected));
        }
    }
    return zoo_amulti(handle_, static_cast<int>(ops.size()), ops.data(), call.results.data(), on_multi, &call);
}

Error ZooKeeperSession::error_of(int code, const LibraryCall& call) const {
    const SessionRequest& request = call.request;
    const Fate open = request.kind == Kind::kMulti ? Fate::kUnknown : Fate::kNotApplied;
    if (is_sessions_end(code)) return over(open);
    if (is_connections(code)) return no_connection(open);
    if (request.kind != Kind::kMulti) return refused(code, request.path, nullptr);
    // One operation carries the real error; the later ones carry a placeholder.
    for (std::size_t i = 0; i < call.results.size(); ++i) {
        const int result = call.results[i].err;
        if (result == ZOK || result == ZRUNTIMEINCONSISTENCY) continue;
        return refused(result, path_of(request.operations[i]), &request.operations[i]);
    }
    return refused(code, path_of(request.operations.front()), &request.operations.front());
}

void ZooKeeperSession::answered(std::uint64_t number, int code, SessionReply reply) {
    const auto found = calls_.find(number);
    if (found == calls_.end()) return;
    const std::unique_ptr<LibraryCall> call = std::move(found->second);
    calls_.erase(found);
    const SessionRequest& request = call->request;
    const bool no_node = request.kind == Kind::kStat && code == ZNONODE;
    if (code != ZOK && !no_node) reply.error = error_of(code, *call);
    reply.change = ChangeId{static_cast<std::uint64_t>(call->slot.mzxid)};
    if (request.path == "/") {
        // Hide the reserved node.
        if (reply.node && reply.node->stat.children > 0) --reply.node->stat.children;
        std::erase(reply.names, name_of(kReservedRoot));
    }
    std::sort(reply.names.begin(), reply.names.end());
    replied(number, std::move(reply));
    ++answers_;
    answered_.notify_all();
}

// Checks names and the number of children on the client side. Concurrent sessions can exceed the limit by a few.
Task<Result<void>> ZooKeeperSession::admit(const std::vector<Operation>& operations) {
    std::map<std::string, std::shared_ptr<Pending>, std::less<>> parents;
    for (const Operation& operation : operations) {
        const std::string& path = path_of(operation);
        if (const Result<void> legal = check_text(path); !legal) co_return Error{legal.error()}.while_doing(path);
        const bool creates = std::holds_alternative<Create>(operation);
        if (path == "/") {
            if (creates) co_return Error{ErrorCode::kAlreadyExists, "/ always exists"};
            if (std::holds_alternative<Check>(operation)) continue;
            co_return Error{ErrorCode::kInvalidArgument, "/ can neither be set nor removed"};
        }
        if (creates && !is_below(path, NodeNames::kLedgers)) parents.try_emplace(std::string{parent_of(path)});
    }
    for (auto& [path, stat] : parents) {
        SessionRequest request;
        request.kind = Kind::kStat;
        request.path = path;
        stat = begin(std::move(request));
    }
    std::map<std::string, std::int64_t, std::less<>> children;
    for (auto& [path, stat] : parents) {
        SessionReply reply = co_await stat->reply.wait();
        if (reply.error) co_return std::move(*reply.error);
        children[path] = reply.node ? reply.node->stat.children : 0;
    }
    for (const Operation& operation : operations) {
        const std::string& path = path_of(operation);
        const auto parent = path == "/" ? children.end() : children.find(parent_of(path));
        if (parent == children.end()) continue;
        if (std::holds_alternative<Remove>(operation)) --parent->second;
        if (!std::holds_alternative<Create>(operation)) continue;
        if (parent->second >= static_cast<std::int64_t>(kMaxChildren)) {
            co_return Error{ErrorCode::kTooLarge,
                            "the parent of " + path + " has " + std::to_string(parent->second) + " children already"};
        }
        ++parent->second;
    }
    co_return ok();
}

}  // namespace

Task<Result<std::unique_ptr<ZooKeeperMetadataStore>>> ZooKeeperMetadataStore::open(Runtime runtime,
                                                                                   ZooKeeperOptions options,
                                                                                   Deadline deadline,
                                                                                   std::shared_ptr<Opening> opening) {
    MR_CO_TRY_VOID(check_path(options.ledgers));
    MR_CO_TRY_VOID(check_text(options.ledgers));
    if (is_below(options.ledgers, options.address.path) || is_below(options.address.path, options.ledgers)) {
        co_return Error{ErrorCode::kInvalidArgument, "the path of BookKeeper's ledgers, " + options.ledgers +
                                                         ", and that of the cluster, " + options.address.path +
                                                         ", must lie side by side"};
    }
    const MonotonicTime began = runtime.clock.now();
    MonotonicTime notice = began + kFirstNotice;
    for (;;) {
        if (opening && opening->stopped()) co_return Error{ErrorCode::kClosed, "the metadata sessions are closed"};
        auto session = std::make_shared<ZooKeeperSession>(runtime, options);
        if (opening) opening->waits_for(session);
        Result<void> opened = co_await session->open(began, notice, deadline);
        if (opening) opening->waits_for(nullptr);
        if (opened) co_return std::make_unique<ZooKeeperMetadataStore>(std::move(session));
        co_await session->close();
        // Retry if the session expired during setup.
        const bool again = opened.error().is(ErrorCode::kClosed) || opened.error().is(ErrorCode::kUnavailable);
        if (!again || deadline.passed(runtime.clock)) co_return std::move(opened).error();
    }
}

bool ZooKeeperMetadataStore::protects() { return static_cast<ZooKeeperSession&>(ensemble_session()).protects(); }

}  // namespace millrace::metadata
