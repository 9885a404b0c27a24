// SPDX-License-Identifier: Apache-2.0
//
// Takes the moment of a backup: all containers and the metadata at one instant (docs/formats/backup.md#the-moment). Any
// controller can lead an attempt. Each failure spoils the attempt, so no clock decides whether a moment is right.
// Thread rule: one executor. Lifetime: the parts outlive it, and close() has completed before destruction.
#pragma once

#include <map>
#include <memory>

#include "controller/segments/segments.h"
#include "controller/server/controller.h"
#include "controller/store/change_log.h"
#include "controller/store/tree.h"

namespace millrace::controller {

class Moments {
public:
    // `stores` must not be shared, because a hold cannot wait behind other requests.
    Moments(Runtime runtime, rpc::Rpc& rpc, metadata::MetadataStore& session, store::ChangeLog& log,
            std::unique_ptr<segments::Segments> stores, const ControllerOptions& options)
        : runtime_{runtime},
          rpc_{rpc},
          nodes_{session, runtime.clock},
          log_{log},
          stores_{std::move(stores)},
          options_{options} {}

    // Makes this controller known to the leaders of moments. Call this before its first write.
    Task<Result<void>> enlist();
    Task<Result<records::MomentReply>> take(records::MomentRequest request);
    Task<Result<records::RecordedWrites>> record(records::RecordRequest request);
    Task<void> close();

private:
    struct Writer {
        cluster::NodeId node = cluster::kNoNode;
        std::uint64_t session = 0;
        std::unique_ptr<rpc::Channel> channel{};  // null: this controller
    };
    struct Attempt {
        std::uint64_t id = 0;
        std::vector<Writer> writers{};
        records::Moment moment{};
        std::optional<Result<std::string>> outcome{};
        bool is_fetched = false;
    };
    using Step = wire::MomentStep::Step;

    Task<void> run(std::shared_ptr<Attempt> attempt);
    Task<Result<void>> lead(Attempt& attempt);
    // Returns the write that last changed the list of controllers.
    Task<Result<metadata::ChangeId>> find_writers(std::vector<Writer>& writers);
    Task<Result<records::RecordedWrites>> ask(Writer& writer, std::uint64_t id, records::RecordRequest::Action action,
                                              std::uint64_t first = 0);
    // Returns the write that dates the moment.
    Task<Result<metadata::ChangeId>> cut_logs(Attempt& attempt);
    // Applies the writes after `read_from` and up to `date`.
    Task<Result<void>> catch_up(Attempt& attempt, store::Tree& tree, metadata::ChangeId read_from,
                                metadata::ChangeId date);
    Task<Result<wire::MomentStepTaken>> step(std::size_t container, std::uint64_t id, Step step, Deadline deadline,
                                             std::uint64_t first = 0, std::uint64_t end = 0);
    Task<void> end_everywhere(std::uint64_t id);
    Task<Result<metadata::ChangeId>> write_once();
    Deadline in(std::chrono::nanoseconds time) const { return Deadline::after(runtime_.clock, time); }

    const Runtime runtime_;
    rpc::Rpc& rpc_;
    metadata::SettledStore nodes_;  // its writes bypass the log
    store::ChangeLog& log_;
    const std::unique_ptr<segments::Segments> stores_;
    const ControllerOptions& options_;
    std::vector<std::string> names_;  // of a segment in each container
    std::map<std::uint64_t, std::shared_ptr<Attempt>> attempts_;
    Signal changed_;
    Gate gate_;
};

}  // namespace millrace::controller
