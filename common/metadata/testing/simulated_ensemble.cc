// SPDX-License-Identifier: Apache-2.0
//
// The client side of the simulated ensemble, and its public methods.
#include "common/metadata/testing/simulated_ensemble.h"

#include <utility>

#include "common/metadata/testing/simulated_servers.h"

namespace millrace::metadata {

namespace {

using Servers = SimulatedEnsemble::Servers;
using RequestKind = SimulatedRequest::Kind;

constexpr std::chrono::minutes kOpenTimeout{1};

// Receives the servers' messages for as long as its store lives.
class SimulatedSession final : public SimulatedClient,
                               public EnsembleSession,
                               public std::enable_shared_from_this<SimulatedSession> {
public:
    SimulatedSession(Runtime runtime, std::shared_ptr<Servers> servers)
        : EnsembleSession{runtime}, servers_{std::move(servers)} {}

    Task<Result<void>> open() {
        const Deadline deadline = Deadline::after(runtime_.clock, kOpenTimeout);
        servers_->connect(shared_from_this(), runtime_.executor, SessionId{}, ChangeId{});
        co_await state_changed(SessionState::kSuspended, deadline);
        if (state() == SessionState::kSuspended) co_return no_connection();
        MR_CO_TRY_VOID(co_await make_slots(deadline));
        if (servers_->options.heartbeats) beat();
        co_return ok();
    }

    Task<void> close() override {
        if (state() == SessionState::kConnected) {
            SessionRequest request;
            request.kind = Kind::kClose;
            co_await call(std::move(request));
        }
        die();
    }
    // Stops all messages in both directions.
    void die() {
        if (connection_) servers_->hang_up(connection_);
        connection_.reset();
        end();
    }

    // ---- Messages from the servers ----

    void connected(std::shared_ptr<SimulatedConnection> connection, SessionId session) override {
        if (state() == SessionState::kExpired) {
            servers_->hang_up(connection);
            return;
        }
        connection_ = std::move(connection);
        Watched watched = this->watched();
        SimulatedRequest watches;
        watches.kind = RequestKind::kSetWatches;
        watches.seen = seen_;
        watches.nodes = std::move(watched.nodes);
        watches.missing = std::move(watched.missing);
        watches.parents = std::move(watched.parents);
        servers_->send(connection_, std::move(watches));
        EnsembleSession::connected(session);
    }
    void refused() override { die(); }
    void broken(std::uint64_t connection) override {
        if (state() == SessionState::kExpired || (connection_ && connection_->id != connection)) return;
        connection_.reset();
        fail_calls();
        suspended();
        runtime_.clock.schedule(runtime_.clock.now() + servers_->a_while(servers_->options.reconnect_max),
                                runtime_.executor, [weak = weak_from_this()] {
                                    const auto self = weak.lock();
                                    if (!self || self->state() == SessionState::kExpired) return;
                                    self->servers_->connect(self, self->runtime_.executor, self->session(),
                                                            self->seen_);
                                });
    }
    void replied(std::uint64_t number, SimulatedReply reply) override {
        seen_ = std::max(seen_, reply.seen);
        EnsembleSession::replied(number,
                                 {std::move(reply.error), std::move(reply.node), std::move(reply.names), reply.change});
    }
    void told(EventKind kind, std::string path) override { EnsembleSession::told(kind, std::move(path)); }

private:
    void send(std::uint64_t number, SessionRequest request) override {
        if (request.latest) {
            SimulatedRequest sync;
            sync.kind = RequestKind::kSync;
            servers_->send(connection_, std::move(sync));
        }
        SimulatedRequest message;
        message.kind = kind_of(request.kind);
        message.number = number;
        message.path = std::move(request.path);
        message.watch = request.watch;
        message.operations = std::move(request.operations);
        message.nonce = request.nonce;
        servers_->send(connection_, std::move(message));
    }
    static RequestKind kind_of(Kind kind) {
        switch (kind) {
            case Kind::kGet:
                return RequestKind::kGet;
            case Kind::kStat:
            case Kind::kAccess:
                return RequestKind::kStat;
            case Kind::kChildren:
                return RequestKind::kChildren;
            case Kind::kMulti:
                return RequestKind::kMulti;
            case Kind::kClose:
                return RequestKind::kClose;
        }
        return RequestKind::kPing;
    }

    void beat() {
        runtime_.clock.schedule(runtime_.clock.now() + servers_->options.session_timeout / 3, runtime_.executor,
                                [weak = weak_from_this()] {
                                    const auto self = weak.lock();
                                    if (!self || self->state() == SessionState::kExpired) return;
                                    if (self->connection_) self->servers_->send(self->connection_, SimulatedRequest{});
                                    self->beat();
                                });
    }

    std::shared_ptr<Servers> servers_;
    std::shared_ptr<SimulatedConnection> connection_;
    ChangeId seen_;
};

}  // namespace

std::string_view to_string(Defect defect) {
    switch (defect) {
        case Defect::kNone:
            return "none";
        case Defect::kDropsWatch:
            return "drops_watch";
        case Defect::kForgetsWatches:
            return "forgets_watches";
        case Defect::kAnswersBeforeEvent:
            return "answers_before_event";
        case Defect::kIgnoresExpectedVersion:
            return "ignores_expected_version";
        case Defect::kTearsMulti:
            return "tears_multi";
        case Defect::kResurrectsEphemeral:
            return "resurrects_ephemeral";
        case Defect::kLeavesEphemeral:
            return "leaves_ephemeral";
        case Defect::kSkipsSync:
            return "skips_sync";
        case Defect::kGoesBackInTime:
            return "goes_back_in_time";
        case Defect::kLosesSlot:
            return "loses_slot";
        case Defect::kAppliesLate:
            return "applies_late";
    }
    return "unknown";
}

SimulatedOptions SimulatedOptions::hostile(Random& random, bool expiry) {
    SimulatedOptions options;
    const auto often = [&random]() -> std::uint32_t {
        constexpr std::uint32_t kOften[] = {0, 4, 10, 40};
        return kOften[random.between(0, 4)];
    };
    options.lag_one_in = often();
    options.delay_one_in = often();
    options.break_one_in = often();
    if (expiry) options.expire_one_in = often() * 4;
    options.reconnect_max = std::chrono::milliseconds{random.between(1, 500)};
    return options;
}

void SimulatedMetadataStore::die() { static_cast<SimulatedSession&>(ensemble_session()).die(); }

SimulatedEnsemble::SimulatedEnsemble(Executor executor, Clock& clock, std::uint64_t seed, SimulatedOptions options)
    : servers_{std::make_shared<Servers>(std::move(executor), clock, seed, options)} {}

SimulatedEnsemble::~SimulatedEnsemble() = default;

Task<Result<std::unique_ptr<SimulatedMetadataStore>>> SimulatedEnsemble::open(Runtime runtime) {
    auto session = std::make_shared<SimulatedSession>(runtime, servers_);
    const Result<void> opened = co_await session->open();
    if (!opened) {
        session->die();
        co_return Error{ErrorCode::kUnavailable, "opening a metadata session: " + opened.error().detail()};
    }
    co_return std::make_unique<SimulatedMetadataStore>(std::move(session));
}

SimulatedOptions& SimulatedEnsemble::options() { return servers_->options; }

void SimulatedEnsemble::calm() {
    SimulatedOptions& options = servers_->options;
    options.lag_one_in = options.delay_one_in = options.break_one_in = options.expire_one_in = 0;
}

void SimulatedEnsemble::disconnect(SessionId session, std::chrono::nanoseconds at_least) {
    servers_->disconnect(session, at_least);
}
void SimulatedEnsemble::expire(SessionId session, std::chrono::nanoseconds unaware) {
    servers_->expire(session, unaware);
}
void SimulatedEnsemble::set_version(const std::string& path, Version version) { servers_->set_version(path, version); }

const Node* SimulatedEnsemble::peek(const std::string& path) const { return servers_->tree.find(path); }
std::vector<std::string> SimulatedEnsemble::paths() const { return servers_->tree.paths(); }
std::optional<ChangeId> SimulatedEnsemble::applied(Nonce nonce) const {
    const auto found = servers_->applied.find(nonce);
    return found == servers_->applied.end() ? std::nullopt : std::optional{found->second};
}
std::optional<ChangeId> SimulatedEnsemble::ended(SessionId session) const {
    const auto found = servers_->sessions.find(session);
    return found == servers_->sessions.end() ? std::nullopt : found->second.ended;
}
ChangeId SimulatedEnsemble::last_change() const { return servers_->last_change; }
std::uint64_t SimulatedEnsemble::requests() const { return servers_->requests; }
std::uint64_t SimulatedEnsemble::breaks() const { return servers_->breaks; }
std::uint64_t SimulatedEnsemble::unheard() const { return servers_->unheard; }

}  // namespace millrace::metadata
