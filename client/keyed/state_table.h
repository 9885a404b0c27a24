// SPDX-License-Identifier: Apache-2.0
//
// The table with the committed states of a group. A commit stages its changes in slots, moves the bookmark, and then
// applies each slot with one conditional batch (docs/internals/decisions/transactions.md#state-for-each-key).
// Thread rule: executor-confined. Lifetime: the client core outlives it.
#pragma once

#include <deque>
#include <map>
#include <memory>

#include "client/group/commit_partner.h"
#include "client/keyed/slot_format.h"
#include "client/table/table_core.h"
#include "millrace/reader_group.h"

namespace millrace::client::keyed {

// A key in a worker's cache.
struct KeyState {
    std::string key;
    std::optional<std::string> state{};
    bool is_loaded = false;
    bool is_changed = false;
    std::string hashed_name{};  // empty if the key names its row

    const std::string& row_name() const { return hashed_name.empty() ? key : hashed_name; }
};

class StateTable final : public group::CommitPartner {
public:
    // Creates the table if it does not exist. kFailedPrecondition: the group is as a restore has left it.
    static Task<Result<std::shared_ptr<StateTable>>> open(ClientCore& client, GroupName group, TableName name,
                                                          int key_bytes);
    StateTable(ClientCore& client, GroupName group, table::Layout layout)
        : client_{client}, group_{std::move(group)}, table_{client, window_, std::move(layout), {}} {}

    // Reads the states of these keys, and marks them as loaded. Once they have `bytes_max`, it leaves the rest out, but
    // never the first key.
    Task<Result<void>> load(std::vector<KeyState*> keys, std::size_t bytes_max);
    // Takes the changes for the next commit. They must stay as they are until it has ended.
    void prepare(const std::vector<KeyState*>& changes, EventEnd last_event);

    std::string name() const override { return table_.layout().name.to_string(); }
    Task<Result<void>> stage(Membership stay) override;
    Task<Result<void>> apply() override;
    Task<Result<void>> recover(Stays stays) override;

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
    struct Load {
        const KeyState* first = nullptr;
        std::size_t room = 0;

        bool wants(const KeyState* key) const { return room > 0 || key == first; }
    };

    std::size_t partition_of(const std::string& key);
    Task<Result<void>> load_from(SegmentId partition, std::span<KeyState* const> states, Load& load);
    // These change a slot together with `rows`, on the condition of its version.
    Task<Result<void>> put(Slot& slot, Bytes value, std::vector<StagedBatch::Row> rows = {});
    Task<Result<void>> remove(Slot& slot, std::vector<StagedBatch::Row> rows = {});
    Task<Result<void>> apply(Slot& slot, StagedBatch batch);
    Task<Result<std::vector<Slot>>> list_slots();
    // Returns the slot's value, and notes its version. Both are empty if the row does not exist.
    Task<Result<std::string>> read(Slot& slot);
    Task<Result<void>> check_not_restored();
    Task<Result<void>> check_binding(const Stays& stays, std::span<Slot> slots);
    Task<Result<void>> check_nothing_staged(std::span<Slot> slots);
    Task<Result<void>> recover_slot(Slot& slot, const Stays& stays);

    ClientCore& client_;
    const GroupName group_;
    table::SendWindow window_;
    table::TableCore table_;
    std::string padded_;                                           // scratch space
    std::vector<Job> jobs_;                                        // of the next commit
    std::deque<std::string> encoded_;                              // the values of its rows with hashed names
    SlotName stay_;                                                // to which `slots_` belong
    std::map<std::pair<std::size_t, std::uint32_t>, Slot> slots_;  // by partition and index
};

}  // namespace millrace::client::keyed
