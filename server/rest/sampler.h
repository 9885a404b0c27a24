// SPDX-License-Identifier: Apache-2.0
//
// Measures the lag of all groups and the write rates of streams at intervals, for the metrics and for the history of
// the console's charts. Every process with a controller measures for itself, so a failover leaves no gap. It acts as a
// node, and so the routes must pass on only what their caller may read.
// Thread rule: the controller's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/model/segment_name.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "millrace/reader_group.h"
#include "server/frontend/local_calls.h"

namespace millrace::client {
class ClientCore;
}

namespace millrace::server::rest {

struct SamplerOptions {
    std::chrono::nanoseconds period{};
    // Turns a segment store's address for clients into one that this process reaches.
    std::function<Endpoint(const Endpoint&)> inside;
    std::function<std::size_t()> controllers;  // how many of them measure
    // False if no group or bookmark has come or gone since the last call. A list costs a read for each bucket of
    // streams.
    std::function<Task<bool>()> groups_may_have_changed;
    std::function<std::string()> node_token;  // empty without security
    std::string certificate_name;             // with which that token counts
};

// The lag of one group of any kind.
struct GroupLag {
    using Key = std::pair<std::string, std::string>;  // its kind, and SCOPE/GROUP

    std::int64_t bytes = 0;
    std::optional<std::int64_t> oldest_ms;  // when the oldest unread event was stored; empty if none is, or unknown
    std::map<std::string, std::int64_t> bytes_by_stream;
    std::string place;  // identifies the first unread bytes; while it stays, so does `oldest_ms`
    std::optional<std::size_t> usable_readers;                                  // only of a reader group
    std::string table;                                                          // with the states of its workers
    std::map<std::pair<std::string, std::string>, std::int64_t> bytes_by_keys;  // by a key range and its worker
    // Pravega's readers send no heartbeats, so only a change of their positions shows that they are alive.
    std::uint32_t pravega_place = 0;
    std::int64_t pravega_moved_ms = 0;
    std::set<StreamName> epochs_behind;  // the streams in which the group has such readers, and several scales to pass
};

class Sampler {
public:
    static constexpr std::chrono::minutes kKept{5};
    // Only this many groups, the furthest behind, have series and a history of their own.
    static constexpr std::size_t kGroupsMax = 1000;
    static constexpr const char* kReaderGroup = "reader";
    static constexpr const char* kBookmark = "bookmark";

    struct Throughput {
        std::int64_t time_ms = 0;
        std::vector<std::pair<StreamName, double>> busiest;  // bytes per second
        double others = 0;
    };
    using History = std::map<std::int64_t, std::int64_t>;  // unread bytes by time_ms

    // `calls` outlives this object. The runtime's network reaches the data ports.
    Sampler(Runtime runtime, LocalCalls& calls, SamplerOptions options);
    // Starts no further call. The controller's own close() ends those that wait for it.
    void stop();
    Task<void> close();

    const std::deque<Throughput>& throughput() const { return throughput_; }
    // The lag in one stream, given as SCOPE/STREAM, or in all if `stream` is empty.
    History lag_history(const GroupLag::Key& group, const std::string& stream) const;

    // Pravega's readers pass one scale for each checkpoint, so more scales would leave these ever further behind.
    bool has_readers_epochs_behind(const StreamName& stream) const { return epochs_behind_.contains(stream); }

    static void describe_metrics();

private:
    class Channel;
    using Lags = std::map<GroupLag::Key, GroupLag>;

    Task<void> repeat(std::function<Task<Result<void>>()> measure);
    Task<Result<std::string>> call(std::string method, std::string body);
    Task<Result<void>> measure_throughput();
    Task<Result<void>> measure_lags();
    // Runs `work` with a client that may receive a limited number of bytes.
    Task<void> with_client(std::function<Task<void>(client::ClientCore&, const bool& exhausted)> work);
    Task<Result<void>> measure_reader_groups(Lags& lags, std::size_t& failed);
    void publish(Lags lags, std::int64_t time_ms);

    const Runtime runtime_;
    LocalCalls& calls_;
    const SamplerOptions options_;
    std::deque<Throughput> throughput_;
    std::optional<std::vector<std::pair<const char*, GroupName>>>
        reader_groups_;  // with bookmarks; empty if not listed
    Lags lags_;          // of the last round
    std::set<StreamName> epochs_behind_;
    std::map<std::pair<GroupLag::Key, std::string>, History> histories_;
    Signal stopped_;
    Signal client_ends_;
    Gate gate_;
};

}  // namespace millrace::server::rest
