// SPDX-License-Identifier: Apache-2.0
//
// One container's log, as far as the old disks have it (docs/internals/decisions/recovery.md, "Logs without
// ZooKeeper"). Thread rule: one executor. Lifetime: the disks outlive the log, and references outlive the call.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "controller/backup/reconcile.h"
#include "server/recovery/container_image.h"
#include "server/recovery/ledger_chain.h"
#include "server/recovery/row_replay.h"

namespace millrace::recovery {

class OldLog {
public:
    struct Replayed {
        controller::backup::LogCoverage coverage = controller::backup::LogCoverage::kNone;
        std::string loss;  // explains what may be missing; empty if the log is whole
    };

    OldLog() = default;
    explicit OldLog(std::vector<Stretch> stretches, bool is_journal = false)
        : stretches_{std::move(stretches)}, is_journal_{is_journal} {}

    // Brings the snapshot up to the log's end or its first gap; see RowReplay::finish(). Its wall time then says up to
    // when it surely has everything. `name` is empty for a blank snapshot. Errors: kUnsupported, those of the disks.
    Task<Result<Replayed>> replay(container::Snapshot& snapshot, std::optional<storage::ObjectName> name,
                                  Commits& commits);

    // Returns up to `count` of the bytes that the replay has appended to the segment with this key, from `offset` on.
    // Reads the log from its beginning. Errors: those of the disks.
    Task<Result<Bytes>> read_appended(std::uint64_t segment, std::int64_t offset, std::int64_t count) const;

    // Writes the image's logged bytes into objects, and likewise the kept part of each extent that reaches beyond its
    // segment's end. The objects get the names from `next` on. Reads each log entry once.
    Task<Result<void>> store_bytes(storage::ObjectStorage& storage, storage::ObjectName& next, ContainerImage& image);

private:
    struct Trial;

    Task<Result<Bytes>> read(Link link) const;
    Task<Result<std::unique_ptr<Trial>>> attempt(const RowReplay& start, std::uint32_t first, Choices choices) const;
    Task<Result<std::unique_ptr<Trial>>> best_attempt(const RowReplay& start, std::uint32_t first,
                                                      Choices likeliest = {}) const;
    Task<Result<std::unique_ptr<Trial>>> attempt_past_refusals(RowReplay start, std::uint32_t first) const;
    std::string explain_stop(const Trial& trial, bool is_connected) const;
    Replayed judge(const Trial& trial, bool is_connected) const;

    std::vector<Stretch> stretches_;
    bool is_journal_ = false;  // of a standalone server
    std::vector<Link> links_;  // the entries that replay() has chosen
    ForeignAppends foreign_;
};

}  // namespace millrace::recovery
