// SPDX-License-Identifier: Apache-2.0
//
// Rebuilds the state of a container from its log. Everything in the log was checked when it was admitted, so whatever
// does not fit the state is damage: replay ends with kCorrupt, and the container does not start. What fits goes through
// SegmentTable::apply(), like any committed operation.
// Thread rule: the container's executor.
#pragma once

#include <functional>
#include <optional>

#include "common/base/result.h"
#include "common/runtime/executor.h"
#include "common/runtime/task.h"
#include "segmentstore/container/entry.h"
#include "segmentstore/container/segment_table.h"
#include "segmentstore/container/settlement.h"
#include "segmentstore/log/durable_log.h"

namespace millrace::container {

class Replay {
public:
    // The table holds the content of a snapshot of operation `snapshot`, or nothing if that is Lsn{}. After each log
    // entry, `applied` learns where the next operation begins, unless one continues in the next entry.
    Replay(ContainerId container, log::DurableLog& log, SegmentTable& table, Lsn snapshot, ContainerMutations mutations,
           std::function<void(std::optional<LogPosition>)> applied)
        : container_{container},
          log_{log},
          table_{table},
          snapshot_{snapshot},
          applied_{std::move(applied)},
          assembler_{log.first() > log::Index{1}, mutations} {}

    // While the log is out of reach this waits, until `settlement` ends.
    Task<Result<void>> run(Executor executor, Settlement& settlement);

private:
    Task<Result<Bytes>> read_entry(log::Index index, Settlement& settlement);
    Result<void> apply_entry(log::Index index, ByteView body);
    Result<void> apply(ReplayedOperation& operation);
    // An operation that the snapshot includes.
    Result<void> locate(ReplayedOperation& operation);
    // Whether the operation fits the state; if so, what is to be applied.
    Result<TableChange> check(ReplayedOperation& operation, Lsn lsn);
    Result<void> check(const CreateSegment& create, Lsn lsn, TableChange& change);
    Result<void> check(const Append& append, Lsn lsn, TableChange& change);
    Result<void> check(const SealSegment& seal, Lsn lsn, TableChange& change);
    Result<void> check(const DeleteSegment& remove, Lsn lsn, TableChange& change);
    Result<void> check(const TruncateSegment& truncate, Lsn lsn, TableChange& change);
    Result<void> check(const SetAttribute& set, Lsn lsn, TableChange& change);
    Result<void> check(const MergeSegment& merge, Lsn lsn, TableChange& change);
    Result<void> check(const ObjectPlanned& planned, Lsn lsn, TableChange& change);
    Result<void> check(const WindowTiered& tiered, Lsn lsn, TableChange& change);
    Result<std::shared_ptr<Segment>> find(SegmentKey key) const;
    // How many extents of the table's queue are the append's.
    std::size_t queue_extents(const Append& append, const ReplayedOperation& operation);

    const ContainerId container_;
    log::DurableLog& log_;
    SegmentTable& table_;
    const Lsn snapshot_;
    const std::function<void(std::optional<LogPosition>)> applied_;
    OperationAssembler assembler_;
};

}  // namespace millrace::container
