// SPDX-License-Identifier: Apache-2.0
//
// The rows of a container's tables, as admitted. A change goes to the changelog and to the hot rows at once, and to the
// local store in the background. The local store is only a copy: open() rebuilds it from the archive unless it holds a
// prefix of the committed changelog. After a failure, the owner closes this object and opens a new one.
// Thread rule: the container's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "common/runtime/gate.h"
#include "segmentstore/tables/changelog.h"
#include "segmentstore/tables/hot_rows.h"
#include "segmentstore/tables/receipts.h"

namespace millrace::tables {

class State {
public:
    struct Table : Totals {
        container::Lsn newest;  // the table's last change since open()
    };
    using Keys = std::vector<std::pair<TableId, std::string_view>>;

    // `on_failed` is called once when failure() is set.
    State(Shared& shared, container::Container& container, std::function<void()> on_failed)
        : shared_{shared}, container_{container}, on_failed_{std::move(on_failed)} {}

    // Set `rebuild` if the local store is known to be damaged.
    Task<Result<void>> open(bool rebuild);
    Task<void> close();
    void fail(Error error);
    const std::optional<Error>& failure() const { return failure_; }

    Table table(TableId id) const;
    HotRows& hot() { return hot_; }
    // Loads these keys into the hot rows. The caller must make no change meanwhile.
    Task<Result<void>> fetch(Keys keys);

    const Receipts& receipts() const { return receipts_; }

    // Adds an item to a put or a removal, and shows it in the hot rows. The caller must record() the change before it
    // suspends. REQUIRES: the key is hot, and the container has no refusal().
    void add_item(Change& change, std::string_view key, std::string_view value);
    container::Lsn record(const Change& change);
    // Call this when the table's segment was deleted. Removes its rows in the background.
    void drop(TableId id);

    // Whether long-term storage has lost rows of this table. The state does not serve it, and takes no checkpoint until
    // all such tables are deleted. So a restored object brings them back.
    bool is_lost(TableId id) const { return lost_.contains(id); }
    // Describes the lost tables and the way out; empty if there are none.
    std::string loss() const;

    // Starts to remove the values and keys that were replaced or removed so far from the local store and the archive.
    void erase();
    bool is_erasing() const { return erasure_asked_ || purging_; }

    // Whether changes must wait for catch_up(), because too many have not reached the local store.
    bool is_behind() const { return admitted_.offset - written_.offset > kUnwrittenBytesMax; }
    // Completes when store() shows all changes so far.
    Task<Result<void>> catch_up() { return wait_written(admitted_.offset); }
    keyvalue::Reader& store() { return *store_; }

private:
    static constexpr std::size_t kBatchBytes = 256 * 1024;
    // A generous estimate of the bytes that the local store adds to each key.
    static constexpr std::int64_t kStoredKeyOverhead = 64;
    static constexpr std::int64_t kUnwrittenBytesMax = 4 * 1024 * 1024;

    // Defined in state.cc.
    // The change begins at admitted_.
    void apply(const Change& change, container::Lsn lsn);
    void keep_receipt(Receipt receipt);
    void apply_item(const Change& change, const Change::Item& item, Totals& totals);
    Task<Result<void>> write_batch();
    Task<void> write_loop();
    Task<Result<void>> wait_written(std::int64_t offset);

    // Defined in state_recovery.cc.
    std::string directory() const;
    Task<Result<void>> open_store();
    Task<Result<void>> scan_own_rows(Family family, std::function<Result<void>(std::string_view)> take);
    Task<void> close_store();
    bool is_archive_loss(const Error& error) const;
    Task<Result<void>> recover(bool rebuild);
    Task<Result<void>> load_purged();
    Task<Result<bool>> store_matches_changelog();
    Task<Result<bool>> can_use_local_store();
    Task<Result<void>> recover_remainder();
    Task<Result<void>> replay();

    // Defined in state_checkpoints.cc.
    bool changelog_is_long() const;
    Task<void> checkpoint_loop();
    Task<Result<void>> wait_for_repair();
    Task<Result<void>> drop_deleted();
    void add_garbage(std::int64_t bytes);
    std::uint64_t estimated_file_bytes() const;
    Task<Result<void>> tidy_up();
    Task<Result<void>> purge();
    Task<Result<void>> rewrite(Purged purged);
    Task<Result<void>> replace_checkpoint();
    Task<Result<std::unique_ptr<keyvalue::PinnedFiles>>> pin_files();
    Task<Result<void>> checkpoint();

    Shared& shared_;
    container::Container& container_;
    const std::function<void()> on_failed_;
    Archive archive_{shared_, container_};
    HotRows hot_{shared_};
    std::unique_ptr<keyvalue::Store> store_;
    std::map<TableId, Table> tables_;
    Receipts receipts_;
    std::vector<TableId> deleted_;  // deleted tables whose rows are not removed yet

    Progress admitted_;
    Progress written_;            // how much of the changelog the local store has applied
    std::int64_t awaited_ = 0;    // a caller waits until this offset is written
    keyvalue::WriteBatch batch_;  // the next write
    std::set<TableId> changed_;   // the tables that batch_ changes
    ByteBuffer scratch_;

    std::uint64_t last_checkpoint_bytes_ = 0;
    std::uint64_t dropped_bytes_ = 0;  // the size of the tables dropped since the last checkpoint

    std::set<TableId> lost_;
    TableId lost_through_ = 0;  // replay skips the changes of tables up to this id

    std::int64_t garbage_bytes_ = 0;                 // replaced or removed since the last purge
    MonotonicTime purge_at_ = MonotonicTime::max();  // when the oldest of them must go
    bool erasure_asked_ = false;
    bool purging_ = false;

    std::optional<Error> failure_;
    Signal write_due_;
    Signal wrote_;
    Signal checkpoint_due_;
    Gate gate_;
};

}  // namespace millrace::tables
