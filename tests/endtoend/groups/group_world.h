// SPDX-License-Identifier: Apache-2.0
//
// A simulated cluster with a writer and with group readers, each reader on a machine of its own. It records every
// delivery and checks the promises of a reader group.
// Thread rule: the world's thread.
#pragma once

#include <list>

#include "client/group/group_admin.h"
#include "client/group/member.h"
#include "client/streams/stream_admin.h"
#include "client/writer/writer_core.h"
#include "tests/endtoend/sim/sim_cluster.h"

namespace millrace::testing {

inline const GroupName kGroup{"s", "g"};
inline const StreamName kFirst{"s", "a"};
inline const StreamName kSecond{"s", "b"};

struct ClientProcess {
    ClientProcess(sim::World& world, SimServers& servers, const std::string& host);

    sim::Node& node;
    NetworkWithReplyFaults network;
    sim::SimRpc rpc;
    client::ClientCore core;
};

// A key, and the event's number within that key, from 1.
using EventId = std::pair<std::string, int>;

// The time from joining until a reader leaves, dies or rejoins.
struct Session {
    std::vector<EventId> events;
    std::size_t flushed = 0;                         // the number of flushed events; a crash loses later ones
    std::size_t committed = 0;                       // the number of committed events, which must never repeat
    std::map<std::string, std::size_t> checkpoints;  // the number of events before each checkpoint
    bool lost = false;
};

// An application that reads in a loop.
struct GroupApp : ClientProcess {
    using ClientProcess::ClientProcess;

    std::shared_ptr<client::group::Member> member;
    Session* session = nullptr;
    std::chrono::milliseconds work{0};  // the processing time per event
    bool busy = false;                  // while set, the application does not call next()
    bool wants_commit = false;
    bool wants_to_leave = false;
    bool killed = false;
    bool at_end = false;
    bool gone = false;
    int rejoins = 0;
    int truncations = 0;
    std::optional<Error> error;
};

class GroupWorld {
public:
    explicit GroupWorld(std::uint64_t seed = 1, bool on_nodes = false, bool serves_tables = false,
                        bool serves_topics = false);
    ~GroupWorld();

    template <class T>
    Result<T> run(Task<Result<T>> task) {
        return world.run([&] { return std::move(task); });
    }
    template <class T>
    T must(Task<Result<T>> task) {
        auto result = run(std::move(task));
        if (!result) std::fprintf(stderr, "%s\n", result.error().to_string().c_str());
        return std::move(result).value();
    }

    void add_stream(const StreamName& stream, const StreamConfig& config);
    // Writes one event for each of `keys` keys, and waits until they are stored.
    Task<Result<void>> write(StreamName stream, int keys);
    // Replaces `count` adjacent segments, starting at index `first`, with `parts` equal ones.
    Task<Result<void>> scale(StreamName stream, std::size_t first, std::size_t count, std::size_t parts);

    GroupApp& start_reader(GroupReaderOptions options = {});
    void kill(GroupApp& app);
    // Returns when the reader has left.
    void leave(GroupApp& app);
    // Forgets all deliveries, and counts these events as read.
    void start_over(std::set<EventId> already_read = {});

    bool everything_read() const { return flushed.size() == written.size(); }
    // Returns an empty string if each key's events were in order, and only uncommitted events of lost sessions were
    // repeated.
    std::string violation() const;

    sim::World world;
    history::History history;
    const std::unique_ptr<SimServers> servers;
    SimServers& cluster = *servers;
    ClientProcess operator_process;
    client::StreamAdmin streams{operator_process.core};
    client::group::GroupAdmin groups{operator_process.core};
    std::map<StreamName, std::shared_ptr<client::WriterCore>> writers;
    std::list<GroupApp> apps;
    std::list<Session> sessions;
    std::set<EventId> written;
    std::set<EventId> flushed;

private:
    struct Delivery {
        const Session* session = nullptr;
        std::size_t index = 0;
    };

    Task<Result<void>> read(GroupApp& app, GroupReaderOptions options);
    void take(GroupApp& app, const GroupReader::Next& next);
    void flush(GroupApp& app);

    std::map<std::string, int> sequences_;
    std::map<EventId, Delivery> delivered_;
    std::vector<Delivery> repeated_;
    std::string disorder_;
};

}  // namespace millrace::testing
