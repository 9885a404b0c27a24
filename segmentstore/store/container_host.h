// SPDX-License-Identifier: Apache-2.0
//
// Opens and closes a store's containers independently, while connections stay open: Away -> Opening -> Serving ->
// Closing -> Away. A ContainerDirectory lists the serving containers. One coroutine per container drives it to the
// wanted state.
//
// Corruption halts only the affected container. Other failures depend on the kind of log. A container with its own log
// fails alone: it stays away if another process has taken over the log, and otherwise reopens. If the logs share one
// journal, a journal failure stops the whole store.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/cluster/chore.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "segmentstore/container/container.h"
#include "segmentstore/log/logs.h"
#include "segmentstore/store/container_directory.h"
#include "segmentstore/store/container_status.h"
#include "segmentstore/store/server_metrics.h"

namespace millrace::topics {
class Cleaner;
struct CleanerShared;
}  // namespace millrace::topics

namespace millrace::segmentstore {

struct ChoreProgress {
    std::set<ContainerId> covered;
    std::string obstacle;  // what the first unfinished container waits for; empty if all have finished
    std::vector<std::string> left_behind;
    std::string refusals;  // of the first container that has any
    std::vector<storage::ObjectName> unknown;
    std::vector<std::string> losses;
};

class ContainerHost {
public:
    // The initial and the maximum backoff between attempts to open a container.
    static constexpr std::chrono::seconds kRetry{1};
    static constexpr std::chrono::seconds kRetryMax{30};
    // A closing container abandons uncommitted operations after this time, because its own log may have no quorum.
    static constexpr std::chrono::seconds kCommitLimit{10};

    // All of these must outlive the host.
    struct Parts {
        Runtime runtime;
        log::Logs& logs;
        storage::ObjectStorage& storage;
        container::AdmissionCredits& credits;
        container::DataCache& cache;
        ContainerDirectory& directory;
        ServerMetrics& metrics;
    };
    struct Options {
        container::TieringOptions tiering;
        // See LogWriter::Events::refusing.
        std::function<bool()> log_refusing;
        bool logs_share_a_journal = false;
        // Whether the shared journal has failed. The host must ask, because there may be no open container to report
        // it.
        std::function<bool()> journal_has_failed;
        tables::Shared* tables = nullptr;           // null: the store has no tables
        topics::CleanerShared* cleaners = nullptr;  // null: nothing cleans the topics
        // Whether a container belongs to this host. The host leaves the files of the others alone.
        std::function<bool(ContainerId)> runs;
        // See SegmentStoreOptions for these two.
        bool is_restored = false;
        std::function<log::DurableLog&(ContainerId, log::DurableLog&)> watch_log{};
    };
    struct Events {
        std::function<void(Error)> journal_failed;  // the process must end
        std::function<void(ContainerId)> changed;   // a container's state has changed
        // The container has stopped, so its users should drop their handles.
        std::function<void(const container::Container&)> closed;
    };

    ContainerHost(Parts parts, Options options, Events events);
    ~ContainerHost();

    // Begins to open the containers that should serve.
    void start();
    // Sets whether a container should serve here; initially none does. Calling it again retries a halted container.
    void serve(ContainerId id, bool here);
    ContainerStatus status(ContainerId id) const;
    void for_each_status(const std::function<void(ContainerId, const ContainerStatus&)>& visit) const;

    // Completes after one attempt to open each container that should serve. Returns the error of a container that
    // neither serves nor is halted.
    Task<Result<void>> tried();
    // Returns the first corruption error if all containers that the host has tried are halted.
    std::optional<Error> total_damage() const;
    // Describes the containers that are down because of damage or a failure to open, or have lost objects.
    std::string halted() const;
    // Describes the first container whose objects long-term storage refuses to read.
    std::string refusals() const;
    // See topics::Cleaner::trouble().
    std::string cleaner_trouble() const;

    // Starts a chore on the containers that serve now. It ends for a container that closes.
    void begin_chore(cluster::Chore chore);
    void add_progress(cluster::Chore chore, ChoreProgress& progress) const;

    // The steps of closing, in their order. The serving containers commit what was admitted, and close their logs. Then
    // the caller closes `logs`, which ends the takeovers that close() would wait for.
    void stop();
    Task<void> stopped();
    Task<void> close() { return gate_.close(); }

private:
    enum class State : std::uint8_t { kAway, kOpening, kServing, kClosing };
    // A container's share of a chore. Its coroutine ends when the place no longer refers to it.
    struct Work {
        std::string obstacle;  // empty once the work is done
        std::string left_behind{};
        std::string refusals{};                      // see Scrubber::refusals()
        std::vector<storage::ObjectName> unknown{};  // the result of a check
        std::vector<std::string> losses{};           // the result of a list
    };
    using WorkPtr = std::shared_ptr<Work>;
    struct Place {
        explicit Place(ContainerId its_id) : id{its_id} {}

        const ContainerId id;
        State state = State::kAway;
        bool wanted = false;
        bool tried = false;
        std::unique_ptr<log::DurableLog> log;
        topics::Cleaner* cleaner = nullptr;  // set while the container serves
        std::optional<MonotonicTime> taking_over_since;
        std::optional<Error> error;   // why the container is not serving
        std::optional<Error> failed;  // the failure that ended its service
        bool halted = false;          // stopped by damaged data, which `error` describes
        bool failing = false;         // the last attempt to open it failed
        Signal changed;               // notified when `wanted`, `failed` or closing_ changes
        cluster::ByChore<WorkPtr> chores;
        // The local store of the tables keeps deleted values while another node serves the container. This says when
        // to remove it; empty if there is none.
        std::optional<MonotonicTime> remove_tables_at;
        bool needs_sweep = false;  // a sweep waits for the removal, or for a purge of the store
        std::string tables_error;  // why the last removal failed
    };

    Task<void> run(Place& place);
    Task<Result<ContainerHandle>> open(Place& place);
    Task<void> serve_until_it_ends(Place& place, ContainerHandle container);
    Task<void> close(Place& place, ContainerHandle container);
    void enter(Place& place, State state);
    void on_failed(Place& place, Error error);
    // Decides whether to retry after a container has failed or could not open.
    void give_up_or_retry(Place& place, Error error);
    bool any_in(State state) const;

    // Defined in container_chores.cc.
    void expect_stale_tables(Place& place);
    Task<void> wait_while_away(Place& place);
    void begin_work(Place& place, cluster::Chore chore);
    Task<void> do_chore(Place& place, cluster::Chore chore, WorkPtr work);
    Task<void> check_storage(Place& place, cluster::Chore chore, WorkPtr work);
    Task<void> find_suspects(Place& place, cluster::Chore chore, WorkPtr work);
    Task<void> settle_losses(Place& place, cluster::Chore chore, WorkPtr work);
    Task<void> remove_unknown(Place& place, WorkPtr work);

    const Parts parts_;
    const Options options_;
    const Events events_;
    std::deque<Place> places_;  // indexed by container id
    Signal changed_;            // notified when a container's state or `tried` changes
    bool closing_ = false;
    Gate gate_;
};

}  // namespace millrace::segmentstore
