// SPDX-License-Identifier: Apache-2.0
//
// The journal's implementation. One loop takes what is queued, writes and syncs it as one batch,
// publishes the entries and completes their appends in order. Nothing else writes to the active file, so
// between two batches its contents are known. Thread rule: the journal's executor.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/erasure_timer.h"
#include "segmentstore/log/journal/batch.h"
#include "segmentstore/log/journal/entry_index.h"
#include "segmentstore/log/journal/entry_reader.h"
#include "segmentstore/log/journal/file_pool.h"
#include "segmentstore/log/journal/gathering.h"
#include "segmentstore/log/journal/journal.h"
#include "segmentstore/log/journal/journal_file.h"
#include "segmentstore/log/journal/journal_metrics.h"
#include "segmentstore/log/journal/journal_variant.h"
#include "segmentstore/log/journal/recovery.h"
#include "segmentstore/log/journal/sealed_file.h"

namespace millrace::log {

// One log as the journal sees it.
struct LogSlot {
    ContainerId id;
    std::uint64_t epoch = 0;  // the durable epoch
    EntryIndex entries;       // the durable entries that are not truncated
    Bytes anchor;             // the durable anchor
    bool owned = false;
    EntryReader::Sequence reads;
};

// A record that is queued or being written. Shared, because the loop may need it for longer than its caller.
struct Pending {
    LogSlot* slot = nullptr;
    RecordType type = RecordType::kEntry;
    std::vector<Bytes> pieces;
    std::size_t bytes = 0;
    std::uint32_t crc = 0;        // covers all pieces; computed at queueing time, while the disk is busy
    Index first_needed;           // set only for truncations
    bool may_use_reserve = true;  // whether it may go into a file that was made from the reserve
    OneShot<Result<Index>> done;  // the index is meaningful only for entries
};
using PendingPtr = std::shared_ptr<Pending>;

class JournalImpl final : public Journal {
public:
    JournalImpl(Runtime runtime, JournalOptions options, JournalVariant variant = {});
    ~JournalImpl() override = default;

    // Call this before any other method. Errors: as Journal::open().
    Task<Result<void>> recover_and_start();

    Task<Result<std::unique_ptr<DurableLog>>> take_over(ContainerId log) override;
    const StoreUuid& store() const override { return store_; }
    Task<void> close() override;
    std::uint64_t room() const override;
    std::uint64_t room_in_hand() const override;
    std::uint64_t waste_in_hand() const override;
    std::uint64_t reserve_in_hand() const override;
    std::string lack_of_space() const override { return files_.lack_of_space(); }
    std::string stall() const override;
    void ask_for_truncation() override;
    Stats stats() const override;
    void erase() override;
    std::string erasure_obstacle() const override { return erasure_obstacle_; }

    // For SingleLog and the bookie. `slot` belongs to this journal.
    // Queues an entry. The record's `done` tells when it is durable. Pass `crc` if the entry's checksum is known.
    Result<PendingPtr> append(LogSlot& slot, std::vector<Bytes> pieces, bool may_use_reserve = true,
                              std::optional<std::uint32_t> crc = std::nullopt);
    Result<PendingPtr> truncate(LogSlot& slot, Index first_needed, Bytes anchor);
    Task<Result<Bytes>> read(LogSlot& slot, Index index, std::size_t offset, std::size_t length);

    // For the bookie, which keeps each ledger in a log.
    // Creates the slot if it is new. Slots are never removed.
    LogSlot& slot_of(ContainerId log);
    const std::map<ContainerId, std::unique_ptr<LogSlot>>& slots() const { return slots_; }
    // Queues a record that raises the log's epoch. A log's first record must be one.
    Result<PendingPtr> promise(LogSlot& slot);
    std::size_t entry_bytes_max() const { return entry_bytes_max_; }
    std::uint64_t file_bytes() const { return options_.file_bytes; }
    const std::vector<SealedFile>& sealed_files() const { return sealed_; }
    std::uint64_t used_bytes() const;
    // The journal reuses or removes these files before it runs out of space.
    std::uint64_t spare_bytes() const { return files_.spare_bytes(); }
    // An erasure waits for the needed entries to leave the files below this number. 0: none waits.
    std::uint64_t erases_below() const { return erasure_is_urgent_ ? erase_below_ : 0; }
    // Creates the next file if it is due, as each commit does. This lets an idle journal notice a full disk.
    void prepare_next_file() { files_.prepare_in_background(); }
    // The number of the newest durable batch, now and at the time the journal was opened.
    std::uint64_t durable_batches() const { return synced_through_; }
    std::uint64_t batches_before_open() const { return batches_before_open_; }
    // The last damage that salvage skipped; empty if there was none.
    const std::string& salvaged() const { return salvaged_; }
    // How long the journal has waited for the disk in its present step, such as a commit; 0 between two steps.
    std::chrono::nanoseconds waits_for() const;

private:
    struct OpenFile {
        std::shared_ptr<File> file;
        FileHeader header;
        std::uint64_t end = 0;  // where the next batch goes
        std::uint32_t previous_crc = 0;
        std::uint64_t last_batch = 0;
        bool of_reserve = false;
        FileUse use;
    };

    // Defined in journal.cc.
    Result<PendingPtr> submit(LogSlot& slot, RecordType type, std::vector<Bytes> pieces, std::size_t bytes,
                              std::optional<std::uint32_t> crc = std::nullopt);
    Task<void> commit_loop();
    Task<void> gather_until(MonotonicTime end);
    bool has_gathered_enough() const;
    Task<void> commit_some();
    std::vector<PendingPtr> take_batch();
    bool fits(std::uint64_t batch, std::uint64_t kept_back = kBlockBytes) const;
    std::uint64_t entry_reserve() const;
    bool head_fits() const;
    bool may_enter_active(const Pending& pending) const { return pending.may_use_reserve || !active_.of_reserve; }
    Task<Result<void>> write_batch(ByteView batch, bool sync);
    void publish(const std::vector<PendingPtr>& batch, const std::vector<EntryLocation>& locations);
    void publish_entry(Pending& pending, EntryLocation location);
    Task<void> write_witness(bool sync);
    void refuse_queued(const Error& error, bool entries_only);
    void fail(const Error& error);

    // Defined in rotation.cc.
    Task<Result<void>> start_first_file(Recovered& recovered);
    Task<Result<void>> begin_file(FilePool::NewFile file, std::vector<SealedFile> older, std::vector<TailRecord> tail);
    Task<void> tidy_up(Recovered& recovered);
    Task<Result<void>> rotate(bool may_use_reserve);
    std::uint64_t bytes_in_files(bool of_reserve) const;
    std::uint64_t first_batch_most(std::size_t files) const;
    bool needs_next_file() const;
    BatchHeader next_batch_header() const;
    std::vector<LogStateItem> log_states() const;
    std::vector<SealedFile> files_with_active() const;
    void retire_dead_files();
    void dispose_of_retired(ByteView body);

    // Defined in erasure.cc.
    Task<void> erase_now_and_then();
    Task<void> erase_files(MonotonicTime urgent_from);
    Task<Result<std::string>> oldest_file_to_erase();
    std::string hasten_erasure(const std::string& file);
    bool must_leave_active_file() const;
    Task<void> leave_active_file();

    // Constant after recover_and_start().
    Runtime runtime_;
    JournalOptions options_;
    JournalVariant variant_;
    std::uint64_t batches_before_open_ = 0;
    std::string salvaged_;
    StoreUuid store_{};
    std::size_t entry_bytes_max_;
    std::size_t batch_bytes_max_;

    std::map<ContainerId, std::unique_ptr<LogSlot>> slots_;
    EntryReader reader_;

    std::deque<PendingPtr> queue_;
    std::size_t queue_bytes_ = 0;
    Signal wake_;
    bool closing_ = false;
    std::optional<Error> failure_;

    // State of the commit loop.
    BatchBuilder builder_;
    OpenFile active_;
    std::vector<SealedFile> sealed_;  // older files, oldest first
    bool retiring_ = false;           // a kRetired record is queued or being written
    bool all_files_live_ = false;     // as last found; a truncation or a newly sealed file resets it
    std::uint64_t next_batch_ = 1;
    std::uint64_t synced_through_ = 0;
    bool witness_due_ = false;
    std::optional<MonotonicTime> writing_since_;
    Gathering gathering_{runtime_.clock, runtime_.random, variant_.gather_max};
    Signal gathered_;  // ends the wait for more entries

    FilePool files_;

    // State of the erasure.
    std::uint64_t erase_below_ = 0;  // the files with lower numbers must go
    bool erasure_asked_ = false;     // erase() was called, and its round has not begun
    bool erasure_is_urgent_ = false;
    std::string erasure_obstacle_;
    Signal erasure_wake_;

    Stats stats_;
    JournalMetrics metrics_;
    Gate gate_;
};

}  // namespace millrace::log
