// SPDX-License-Identifier: Apache-2.0
//
// The table with the committed states of a group. A commit stages its changes in slots, moves the bookmark, and then
// applies each slot with one conditional batch (docs/internals/decisions/workers.md#commits).
// Thread rule: executor-confined. Lifetime: the client core outlives it.
#pragma once

#include <deque>
#include <map>
#include <memory>

#include "client/keyed/slot_format.h"
#include "client/keyed/state_rows.h"
#include "client/table/table_core.h"
#include "millrace/reader_group.h"
#include "proto/records/workers.pb.h"

namespace millrace::client::keyed {

// A key in a worker's cache.
struct KeyState {
    std::string key;
    double position = 0;  // among the ranges
    std::optional<std::string> state{};
    bool is_loaded = false;
    bool is_changed = false;
    bool is_retimed = false;   // the next commit changes its timer row
    bool has_come_up = false;  // a scan has passed its due row
    KeyTimes times{};
    std::string hashed_name{};  // empty if the key names its row
    KeyHash hash{};             // only if it was loaded with its timer

    std::size_t state_bytes() const { return state ? state->size() : 0; }
    const std::string& row_name() const { return hashed_name.empty() ? key : hashed_name; }
};

struct RowChange {
    std::string name;
    std::optional<std::string> value;  // nothing removes the row
};

struct FoundSlot {
    SegmentId partition;
    std::string key;
    std::int64_t version = 0;
    std::string staged;  // empty if nothing is
};

bool is_layout_of(const table::Layout& layout, const records::WorkersRecord& record);
// kNotFound: the record's table was deleted, and perhaps replaced.
Task<Result<table::Layout>> fetch_state_layout(ClientCore& client, const records::WorkersRecord& record);

class StateTable {
public:
    StateTable(ClientCore& client, table::Layout layout);
    // Its updates fail with kFenced once a restore or a recovery has outdated the record.
    StateTable(ClientCore& client, table::Layout layout, const GroupName& group, const records::WorkersRecord& record);

    const table::Layout& layout() const { return table_.layout(); }
    // Returns about `count` rows from the start of the span. The result is empty only if the span is.
    Task<Result<std::vector<TableEntry>>> page(table::Span span, std::size_t count) {
        return table_.page(std::move(span), static_cast<std::int32_t>(count), false);
    }
    // Reads the states of these keys, and marks them as loaded. Once they have `bytes_max`, it leaves the rest out, but
    // never the first key.
    Task<Result<void>> load(std::vector<KeyState*> keys, std::size_t bytes_max, bool with_timers);

    // ---- The commits of one range ----

    // Stores all that an heir needs to complete the commit with this number, without any visible effect. The changes
    // must stay as they are until apply() has ended.
    Task<Result<void>> stage(const std::vector<KeyState*>& changes, std::vector<RowChange> timer_rows,
                             std::string range_id, std::uint64_t number);
    // Follows the bookmark's commit.
    Task<Result<void>> apply();
    // After the last commit. An heir makes up for a failure.
    Task<void> remove_slots();

    // ---- The slots of ended ranges ----

    // Completes the last commits of the record's ended ranges. It also removes the slots that fall to the `own` keys.
    Task<Result<void>> settle(const records::WorkersRecord& record, const std::vector<KeyRange>& own);
    // Lists the slots whose keys have the prefix.
    Task<Result<std::vector<FoundSlot>>> list_slots(std::string_view prefix, bool keys_only = false);
    // Applies the batches that are committed, unless another worker does.
    using IsCommitted = std::function<bool(const FoundSlot&, const StagedBatch&)>;
    Task<Result<void>> complete(const std::vector<FoundSlot>& slots, IsCommitted is_committed);

    // These two are for the rows of version 0.7.
    Task<Result<std::optional<std::string>>> read_binding();
    Task<void> remove_old_rows();

private:
    struct Slot {
        SegmentId partition;
        Bytes key;
        std::optional<std::int64_t> version{};  // empty while the row does not exist
    };
    struct Job {
        std::size_t partition = 0;  // its index
        StagedBatch batch;
        Slot* slot = nullptr;
    };
    // Many rows to read. Both functions get the index of a name.
    struct Reading {
        std::vector<std::pair<SegmentId, std::string_view>> names{};
        std::function<Result<void>(std::size_t, std::optional<TableEntry>&)> take{};
        std::function<bool(std::size_t)> wants = [](std::size_t) { return true; };
    };

    std::size_t partition_of(const std::string& key);
    SegmentId segment_of(const std::string& key) { return layout().partitions[partition_of(key)].id; }
    Task<Result<void>> read(const Reading& reading);
    Task<Result<void>> read_some(const Reading& reading, std::span<const std::size_t> indexes);
    Task<Result<void>> load_timers(const std::vector<KeyState*>& keys);
    // These change a slot together with `rows`, on the condition of its version.
    Task<Result<void>> put(Slot& slot, Bytes value, std::vector<StagedBatch::Row> rows = {});
    Task<Result<void>> remove(Slot& slot, std::vector<StagedBatch::Row> rows = {});
    Task<Result<void>> apply(Slot& slot, StagedBatch batch);
    void prepare(const std::vector<KeyState*>& changes, std::uint64_t number);
    // REQUIRES: none of these slots will ever have a batch to apply.
    Task<void> discard(std::vector<FoundSlot> slots);

    ClientCore& client_;
    table::SendWindow window_;
    table::TableCore table_;
    std::string padded_;                                           // scratch space
    std::vector<Job> jobs_;                                        // of the next commit
    std::deque<std::string> encoded_;                              // the values of its rows with hashed names
    std::vector<RowChange> timer_rows_;                            // its other rows
    std::map<std::pair<std::size_t, std::uint32_t>, Slot> slots_;  // by partition and index
};

}  // namespace millrace::client::keyed
