// SPDX-License-Identifier: Apache-2.0
//
// Rebuilds a container's state from its log. Admission has applied the same rules (acceptance.h), so an operation that
// breaks them means corruption: replay fails with kCorrupt, and the container does not start. Valid operations go
// through SegmentTable::apply(), like any committed operation. Thread rule: the container's executor.
#pragma once

#include <functional>
#include <optional>

#include "common/base/result.h"
#include "common/runtime/executor.h"
#include "common/runtime/task.h"
#include "segmentstore/container/settlement.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/state/entry.h"
#include "segmentstore/state/segment_table.h"
#include "segmentstore/tiering/shelf_loader.h"

namespace millrace::container {

class Replay {
public:
    // The table holds the content of a snapshot of operation `snapshot`, or nothing if that is Lsn{}. After each log
    // entry, the replay calls `applied` with the position where the next operation begins, unless one continues in the
    // next entry.
    Replay(ContainerId container, log::DurableLog& log, SegmentTable& table, tiering::ShelfLoader& shelves,
           Lsn snapshot, std::function<void(std::optional<LogPosition>)> applied)
        : container_{container},
          log_{log},
          table_{table},
          shelves_{shelves},
          snapshot_{snapshot},
          applied_{std::move(applied)},
          assembler_{log.first() > log::Index{1}} {}

    // Waits while the log is unreachable, unless `settlement` ends.
    Task<Result<void>> run(Executor executor, Settlement& settlement);

private:
    Task<Result<Bytes>> read_entry(log::Index index, Settlement& settlement);
    Task<Result<void>> apply_entry(log::Index index, ByteView body);
    // Returns the segment that the next operation changes, if that may lie on a shelf.
    std::optional<SegmentKey> shelved_subject(const ReplayedOperation& operation) const;
    Result<void> apply(ReplayedOperation& operation);
    // Records the log location of an operation that the snapshot already includes.
    Result<void> locate(ReplayedOperation& operation);
    // Validates the operation against the state and returns the change to apply.
    Result<TableChange> check(ReplayedOperation& operation, Lsn lsn);
    // Finds or adds the segment that the operation changes. Returns null if it concerns long-term storage.
    Result<std::shared_ptr<Segment>> subject_of(const Operation::What& what);
    Result<std::shared_ptr<Segment>> find(SegmentKey key) const;
    // Adds the append's extents to the table's queue and returns their number.
    std::size_t queue_extents(const Append& append, const ReplayedOperation& operation);

    const ContainerId container_;
    log::DurableLog& log_;
    SegmentTable& table_;
    tiering::ShelfLoader& shelves_;
    const Lsn snapshot_;
    const std::function<void(std::optional<LogPosition>)> applied_;
    OperationAssembler assembler_;
};

}  // namespace millrace::container
