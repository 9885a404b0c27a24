// SPDX-License-Identifier: Apache-2.0
//
// Writers, readers, scalers and truncators on simulated servers by seed, while servers and network fail. A history
// records the outcome.
//
// 1. The workload creates a stream. Writers write keyed events of many sizes. Some give up halfway, and the history
//    records the outcomes that the client reports. Segments split and merge. One reader follows from the head; others
//    occasionally stop and resume. Half of the seeds truncate the stream at the first reader's position.
// 2. All faults end, and no event may wait long from then on. Writers flush, the stream is sealed, and all readers
// finish. A new reader reads the whole stream.
// 3. The workload deletes the stream, which must leave no segment and no unfinished workflow.
// Thread rule: the world's thread.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "client/client_core.h"
#include "client/streams/stream_admin.h"
#include "client/writer/writer_core.h"
#include "common/runtime/gate.h"
#include "tests/endtoend/sim/sim_servers.h"
#include "tests/history/check.h"

namespace millrace::testing {

class NodeFaults;
class TransactionLoad;

class StreamWorkload {
public:
    struct Options {
        std::optional<sim::FaultPlan> plan;  // if empty, the seed chooses
        bool rpc_faults = true;              // by seed
        bool reply_faults = true;            // by seed
        bool on_nodes = false;               // a cluster of three to six nodes instead of one store
        bool transactions = false;           // transactional writers join the others
        // With nodes. Otherwise the seed chooses the kind of bookies.
        bool only_built_in_bookies = false;
    };

    explicit StreamWorkload(std::uint64_t seed) : StreamWorkload(seed, Options{}) {}
    StreamWorkload(std::uint64_t seed, Options options);
    ~StreamWorkload();

    // Returns a description of the problems found, or an empty string.
    std::string run();

    std::uint64_t digest() const { return world_.digest(); }
    std::uint64_t acked() const { return acked_; }
    std::uint64_t scales() const { return scales_; }
    std::uint64_t truncations() const { return truncations_; }
    std::uint64_t reconnects() const { return reconnects_; }
    std::uint64_t unknown() const { return unknown_; }
    const SimServers::Counts& cluster_counts() const { return cluster_->counts(); }
    std::uint64_t strikes() const { return strikes_; }
    // The longest time that an event waited for its outcome after the faults had ended.
    std::chrono::nanoseconds longest_wait() const { return std::chrono::nanoseconds{longest_wait_}; }
    bool disks_fail() const;

private:
    struct Writer;
    class Reader;

    std::unique_ptr<SimServers> make_servers();
    Task<Result<void>> make_stream();
    std::string set_up();
    void make_trouble();
    std::string settle();
    std::string read_all();
    std::string clean_up();

    Task<void> write_events(std::shared_ptr<Writer> writer);
    Task<void> write_transactions(std::string writer);
    Task<void> scale_now_and_then();
    Task<Result<void>> scale_once();
    Task<void> truncate_now_and_then();
    bool is_lost_to_truncation(const Error& error) const;
    Task<Result<void>> truncate_once();
    Task<void> follow(std::shared_ptr<Reader> reader);
    // Looks for these segments, and for all that the stream may have had.
    Task<Result<std::vector<std::string>>> segments_left(std::vector<std::string> names);
    std::string wait(UniqueFunction<bool()> done, std::chrono::nanoseconds limit, const std::string& what);
    history::Time time() const { return world_.now().time_since_epoch().count(); }

    const Options options_;
    // Faults must outlast sessions to cause failovers, so on nodes everything takes this many times as long.
    const int stretch_;
    sim::World world_;
    SeededRandom random_;
    const std::chrono::milliseconds trouble_time_;
    history::History history_;
    sim::FaultPlan plan_;
    sim::Node& client_node_;
    const std::unique_ptr<SimServers> cluster_;
    NetworkWithReplyFaults network_;
    Runtime runtime_;
    const bool truncates_;
    sim::SimRpc rpc_;
    std::unique_ptr<client::ClientCore> client_;
    std::unique_ptr<client::StreamAdmin> admin_;
    std::unique_ptr<sim::FaultInjector> injector_;
    std::unique_ptr<NodeFaults> node_faults_;
    std::vector<std::shared_ptr<Writer>> writers_;
    std::vector<std::shared_ptr<Reader>> readers_;
    std::unique_ptr<TransactionLoad> transactions_;
    std::optional<history::Time> healed_;
    history::Time longest_wait_ = 0;
    bool stop_writing_ = false;
    bool stop_scaling_ = false;
    std::size_t writing_ = 0;    // writers that still write
    std::size_t following_ = 0;  // readers that have not come to the end
    bool scaling_ = false;
    bool truncating_ = false;
    std::set<std::string> problems_;
    std::int32_t segments_max_ = 0;  // numbers below this were given out
    std::int32_t epochs_max_ = 0;
    std::uint64_t flushed_ = 0;  // events of writers that did not give up
    std::uint64_t acked_ = 0;
    std::uint64_t unknown_ = 0;
    std::uint64_t scales_ = 0;
    std::uint64_t truncations_ = 0;
    std::uint64_t reconnects_ = 0;
    std::uint64_t strikes_ = 0;
};

}  // namespace millrace::testing
