// SPDX-License-Identifier: Apache-2.0
//
// The server side of the simulated ensemble; simulated_ensemble.h describes its behaviour. Thread rule: the ensemble's
// executor. Clients' executors may also call connect() and send(), because all run on one thread.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/metadata/testing/memory_tree.h"
#include "common/metadata/testing/simulated_ensemble.h"

namespace millrace::metadata {

struct SimulatedRequest {
    enum class Kind : std::uint8_t { kGet, kStat, kChildren, kMulti, kSync, kClose, kPing, kSetWatches };
    Kind kind = Kind::kPing;
    std::uint64_t number = 0;  // 0: the client expects no reply
    std::string path;
    bool watch = false;
    std::vector<Operation> operations;
    Nonce nonce;
    // For kSetWatches: the last change that the client saw, and its watched paths.
    ChangeId seen;
    std::vector<std::string> nodes;    // existed when last read
    std::vector<std::string> missing;  // did not exist when last read
    std::vector<std::string> parents;  // watched for changes to their children
};

struct SimulatedReply {
    std::optional<Error> error;
    std::optional<Node> node;
    std::vector<std::string> names;
    ChangeId change;
    ChangeId seen;  // the newest write that the follower had applied
};

struct SimulatedConnection;

// The client's end of a connection. Its methods run on the client's executor.
class SimulatedClient {
public:
    virtual ~SimulatedClient() = default;
    virtual void connected(std::shared_ptr<SimulatedConnection> connection, SessionId session) = 0;
    virtual void refused() = 0;  // the session has ended
    virtual void broken(std::uint64_t connection) = 0;
    virtual void replied(std::uint64_t request, SimulatedReply reply) = 0;
    virtual void told(EventKind kind, std::string path) = 0;
};

struct SimulatedConnection {
    std::uint64_t id = 0;
    SessionId session;
    std::size_t follower = 0;
    std::weak_ptr<SimulatedClient> client;
    Executor client_executor;
    bool open = true;
    // The arrival time of the last message in each direction, which keeps messages in order.
    MonotonicTime up;
    MonotonicTime down;
    std::deque<SimulatedRequest> requests;
    bool waiting = false;  // waiting for the leader
    std::set<std::string> node_watches;
    std::set<std::string> children_watches;
};

class SimulatedEnsemble::Servers : public std::enable_shared_from_this<Servers> {
public:
    Servers(Executor executor, Clock& clock, std::uint64_t seed, SimulatedOptions options);

    // Opens a new session if `session` is 0. Waits until the session may reconnect.
    void connect(std::shared_ptr<SimulatedClient> client, Executor client_executor, SessionId session, ChangeId seen);
    void send(const std::shared_ptr<SimulatedConnection>& connection, SimulatedRequest request);
    // Closes the connection from the client's side. No more of its messages arrive.
    void hang_up(const std::shared_ptr<SimulatedConnection>& connection);

    void disconnect(SessionId session, std::chrono::nanoseconds at_least);
    void expire(SessionId session, std::chrono::nanoseconds unaware);
    void set_version(const std::string& path, Version version);

    Clock& clock() { return clock_; }
    // A random duration up to `most`.
    std::chrono::nanoseconds a_while(std::chrono::nanoseconds most);

    SimulatedOptions options;
    MemoryTree tree{true};  // the leader's tree
    ChangeId last_change;
    std::map<Nonce, ChangeId> applied;
    std::uint64_t requests = 0;
    std::uint64_t breaks = 0;
    std::uint64_t unheard = 0;

    struct Session {
        std::shared_ptr<SimulatedConnection> connection;
        std::optional<ChangeId> ended;
        MonotonicTime heard;
        MonotonicTime not_before;  // the earliest time to reconnect
    };
    std::map<SessionId, Session> sessions;

private:
    struct Follower {
        MemoryTree tree;
        ChangeId applied;
        MonotonicTime last_apply;
        MonotonicTime to_leader;
        std::map<std::uint64_t, std::shared_ptr<SimulatedConnection>> connections;
        std::multimap<ChangeId, UniqueFunction<void()>> waiting;
    };

    void at(MonotonicTime when, UniqueFunction<void()> work);
    void after(std::chrono::nanoseconds delay, UniqueFunction<void()> work);
    std::chrono::nanoseconds latency();
    bool strikes(std::uint32_t one_in) { return one_in != 0 && random_.one_in(one_in); }

    void arrive_at_follower(std::shared_ptr<SimulatedClient> client, Executor client_executor, SessionId session,
                            ChangeId seen, std::size_t follower);
    void accept(std::shared_ptr<SimulatedClient> client, Executor client_executor, SessionId session,
                std::size_t follower);
    void serve(const std::shared_ptr<SimulatedConnection>& connection);
    void to_leader(const std::shared_ptr<SimulatedConnection>& connection, SimulatedRequest request);
    void lead(const std::shared_ptr<SimulatedConnection>& connection, SimulatedRequest request);
    SimulatedReply read(SimulatedConnection& connection, const SimulatedRequest& request);
    void set_watches(const std::shared_ptr<SimulatedConnection>& connection, const SimulatedRequest& request);
    void tell(const std::shared_ptr<SimulatedConnection>& connection, EventKind kind, const std::string& path);
    void reply(const std::shared_ptr<SimulatedConnection>& connection, std::uint64_t number, SimulatedReply reply);
    // Sends a message to the client, in order.
    void down(const std::shared_ptr<SimulatedConnection>& connection, UniqueFunction<void(SimulatedClient&)> message);

    void spoil(std::vector<Operation>& operations);  // applies the planted defect
    Result<ChangeId> write(std::vector<Operation> operations, SessionId session);
    void commit(TreeTransaction transaction);
    void apply(Follower& follower, const TreeTransaction& transaction);
    void end_session(SessionId id);
    void break_connection(const std::shared_ptr<SimulatedConnection>& connection, bool by_client = false);
    void watch_heartbeats(SessionId id);

    Executor executor_;
    Clock& clock_;
    SeededRandom random_;
    std::vector<Follower> followers_;
    std::uint64_t last_connection_ = 0;
    SessionId last_session_;
};

}  // namespace millrace::metadata
