// SPDX-License-Identifier: Apache-2.0
//
// Opens and closes the containers of a store, each by itself, while connections live: Away -> Opening -> Serving ->
// Closing -> Away. What serves stands in a ContainerDirectory. One coroutine per container brings it to where it should
// be.
//
// Damage halts one container; the others go on. What else can end a container depends on where its log lies. A log of
// its own ends alone: when another process has taken it over, the container stays away, and after any other failure it
// opens again. When the logs share one journal, its failure ends the whole store. Thread rule: one executor. Lifetime:
// close() must have completed before destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "segmentstore/container/container.h"
#include "segmentstore/log/logs.h"
#include "segmentstore/server/container_directory.h"
#include "segmentstore/server/container_status.h"
#include "segmentstore/server/server_metrics.h"

namespace millrace::segmentstore {

class ContainerHost {
public:
    // Between attempts to open a container: at first, and after many.
    static constexpr std::chrono::seconds kRetry{1};
    static constexpr std::chrono::seconds kRetryMax{30};
    // A log of its own may have no quorum when its container closes. What it has not committed by then is given up.
    static constexpr std::chrono::seconds kCommitLimit{10};

    // All outlive the host.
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
        // Then: whether it has failed. No container may be there to notice.
        std::function<bool()> journal_has_failed;
        tables::Shared* tables = nullptr;  // null: the store has no tables
    };
    struct Events {
        std::function<void(Error)> journal_failed;  // the process must end
        std::function<void()> changed;              // a container's state; may be empty
        // It has stopped, so handles of it should be dropped.
        std::function<void(const container::Container&)> closed;
    };

    ContainerHost(Parts parts, Options options, Events events);
    ~ContainerHost();

    // Begins to open the containers that should serve.
    void start();
    // Whether a container should serve here; none at first. Asking again opens a halted container once more.
    void serve(ContainerId id, bool here);
    ContainerStatus status(ContainerId id) const;

    // Completes when each container has been tried once. The error of one that neither serves nor is halted; or the
    // first damage, when nothing serves.
    Task<Result<void>> tried();

    // Which containers do not serve because of damage, or because opening them fails; empty: none.
    std::string halted() const;

    // Commits what was admitted, closes the containers and their logs, then `logs`.
    Task<void> close();

private:
    enum class State : std::uint8_t { kAway, kOpening, kServing, kClosing };
    struct Place {
        explicit Place(ContainerId its_id) : id{its_id} {}

        const ContainerId id;
        State state = State::kAway;
        bool wanted = false;
        bool tried = false;
        std::unique_ptr<log::DurableLog> log;
        std::optional<MonotonicTime> taking_over_since;
        std::optional<Error> error;   // why it does not serve
        std::optional<Error> failed;  // why it cannot serve any longer
        bool halted = false;          // by damage; `error` names it
        bool failing = false;         // the last attempt to open it failed
        Signal changed;               // `wanted`, `failed`, closing_
    };

    Task<void> run(Place& place);
    Task<Result<ContainerHandle>> open(Place& place);
    Task<void> serve_until_it_ends(Place& place, ContainerHandle container);
    Task<void> close(Place& place, ContainerHandle container);
    void enter(Place& place, State state);
    void on_failed(Place& place, Error error);
    // Decides what follows from the end of an attempt, or of a container.
    void give_up_or_retry(Place& place, Error error);
    bool any_in(State state) const;

    const Parts parts_;
    const Options options_;
    const Events events_;
    std::deque<Place> places_;  // by id
    Signal changed_;            // a state, or `tried`
    bool closing_ = false;
    Gate gate_;
};

}  // namespace millrace::segmentstore
