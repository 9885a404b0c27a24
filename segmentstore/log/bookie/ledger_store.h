// SPDX-License-Identifier: Apache-2.0
//
// The ledgers of a bookie, on its journal. Each ledger occupies one log of the journal, its lane. The lane's entries
// are the ledger's entries in order of arrival, and its anchor is the ledger's state. Removing a ledger truncates the
// whole lane, which the next new ledger then reuses. So the journal needs no records of its own for ledgers, and
// retires files as it does for containers. Thread rule: one executor. Lifetime: close() must have completed before
// destruction, and all other calls before close().
#pragma once

#include <array>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/bookie/bookie.h"
#include "segmentstore/log/bookie/bookie_metrics.h"
#include "segmentstore/log/bookie/ledger_state.h"
#include "segmentstore/log/bookie_protocol/messages.h"
#include "segmentstore/log/durable_log.h"

namespace millrace::log {
class JournalImpl;
struct LogSlot;
struct Pending;
struct SealedFile;
}  // namespace millrace::log

namespace millrace::bookie {

using bookkeeper::Status;

// The largest encoded entry: a log's largest entry, with room for headers.
inline constexpr std::size_t kEntryBytesMax = 1024 * 1024 + 64 * 1024;

class LedgerStore {
public:
    // Ignores the options that concern connections.
    LedgerStore(Runtime runtime, BookieOptions options);
    ~LedgerStore();
    // Call this before any other method. Call close() even if it fails. Errors: as Bookie::open().
    Task<Result<void>> open();
    Task<void> close();

    // The last two may use the reserve. Only kRecovery ignores a fence.
    enum class Add : std::uint8_t { kOrdinary, kMakesRoom, kRecovery };
    // The first piece of `encoded` holds at least the entry's header. The caller has checked the digest.
    // `done` runs later, never inside this call.
    using Added = UniqueFunction<void(Status)>;
    void add(LedgerId id, EntryId entry, std::vector<Bytes> encoded, Add kind, Added done);

    struct Found {
        Status status = Status::kOk;
        Bytes entry = {};
    };
    // kNoEntry asks for the last entry.
    Task<Found> read(LedgerId id, EntryId entry, ledger::Fence fence);
    // The size of an entry, or kEntryBytesMax if it is not known yet.
    std::size_t bytes_at_most(LedgerId id, EntryId entry) const;
    // Waits for the adds that the ledger has accepted so far.
    Task<Status> settle(LedgerId id);

    // Consecutive entries.
    struct Run {
        EntryId first;
        std::uint32_t count = 0;
    };
    Status list_entries(LedgerId id, std::vector<Run>& runs) const;
    // The highest confirmed entry that the ledger's writer has announced, and its latest explicit announcement. Only
    // BookKeeper's tools ask for them, and explicit announcements do not survive a restart.
    EntryId last_confirmed(LedgerId id) const;
    Bytes announcement(LedgerId id) const;
    Status announce(LedgerId id, EntryId confirmed, Bytes announcement);

    // See Bookie.
    std::vector<HeldLedger> ledgers() const;
    Task<Result<void>> remove(LedgerId id);
    void erase();
    std::string erasure_obstacle() const;
    BookieStatus status() const;
    void set_read_only(bool read_only) { read_only_ = read_only; }
    Task<Result<void>> distrust(std::string reason);
    Task<Result<void>> trust();
    const InstanceId& instance() const;
    std::uint64_t written() const;
    std::uint64_t written_before_open() const;

private:
    struct Place {
        EntryId id;
        std::uint64_t index = 0;  // in the lane
    };
    struct Adding {
        std::uint64_t ticket = 0;
        std::uint64_t least_index = 0;  // the entry gets this index in the lane, or a higher one
    };
    struct Ledger {
        log::LogSlot* lane = nullptr;
        LedgerState state;
        std::optional<LedgerState> stored;  // the durable state
        std::uint64_t first_needed = 0;     // in the lane; the durable value may lag
        bool storing = false;

        std::deque<Place> places;  // the durable entries, ordered by id
        std::uint64_t bytes = 0;
        std::set<EntryId> unreadable;
        std::map<EntryId, Adding> adding;
        EntryId last_confirmed = ledger::kNoEntry;
        Bytes announcement;

        std::size_t writers = 0;  // fences and compactions under way; removal waits for these and for adds
        bool removing = false;    // stays set once the ledger is gone
        Signal changed;

        Place* place_of(EntryId entry);
    };
    using LedgerPtr = std::shared_ptr<Ledger>;
    class Writer {
    public:
        explicit Writer(Ledger& ledger) : ledger_{ledger} { ++ledger_.writers; }
        Writer(const Writer&) = delete;
        Writer& operator=(const Writer&) = delete;
        ~Writer() {
            --ledger_.writers;
            ledger_.changed.notify_all();
        }

    private:
        Ledger& ledger_;
    };
    // An entry that the store has accepted.
    struct Write {
        LedgerPtr ledger;
        EntryName name;
        Added done;
        std::shared_ptr<log::Pending> pending{};
    };
    struct Replayed {
        std::uint64_t index = 0;
        EntryName name;
    };

    // ledger_adds.cc
    Status admit(Ledger* ledger, EntryId entry, Add kind) const;
    Status compare(Ledger& ledger, const Place& place, const std::vector<Bytes>& encoded, Add kind) const;
    void write_entry(Write write, std::vector<Bytes> encoded, bool urgent);
    Task<void> finish_writes();
    void finish(Write write, const Result<log::Index>& index);

    // ledger_store.cc
    // The protocol has no room for a cause, so the log gets it.
    static Status refuse(Status status, LedgerId id, const std::string& why);
    Task<Result<void>> load_ledgers();
    void load_entries(Ledger& ledger);
    LedgerPtr find(LedgerId id) const;
    Result<LedgerPtr> find_or_create(LedgerId id, bool by_its_writer);
    void put(Ledger& ledger, Place place);
    Task<Status> fence(LedgerId id);
    Task<void> wait_for_adds(LedgerPtr ledger);
    Task<Result<Bytes>> read_entry(LedgerPtr ledger, EntryId entry);
    Task<Result<void>> store_state(LedgerPtr ledger);
    Task<Result<void>> clear(log::LogSlot& lane);
    // Rises whenever the disk may have lost records of any ledger.
    std::uint64_t loss_epoch() const;
    // Whether there was such a loss, and no operator has accepted it since.
    bool is_distrusted() const;
    // Whether the ledger may have lost an entry or its fence without a trace.
    bool is_unsure(const Ledger& ledger) const;
    bool is_damaged(const Ledger& ledger) const { return is_unsure(ledger) || !ledger.unreadable.empty(); }
    void found_damage(std::string what);

    // ledger_upkeep.cc
    void start_upkeep();
    Task<bool> pause(std::chrono::nanoseconds duration);
    Task<void> watch_space();
    Task<void> check_disk();
    std::uint64_t ledger_bytes() const;
    bool is_full() const;
    bool reserve_takes(std::uint64_t bytes) const;
    void note_commit(std::chrono::nanoseconds took);
    bool is_slow() const;
    Task<void> compact_now_and_then();
    Task<void> compact(std::uint64_t newest_file, std::uint64_t live_part);
    std::vector<LedgerPtr> worth_moving(const log::SealedFile& file, std::uint64_t live_part) const;
    Task<Result<void>> move_out(LedgerPtr ledger, std::uint64_t file_seq);
    Task<Result<void>> copy_forward(LedgerPtr ledger, std::vector<Place> places);
    Task<void> scrub_now_and_then();

    Runtime runtime_;
    const BookieOptions options_;
    std::unique_ptr<log::JournalImpl> journal_;
    std::size_t ledgers_max_ = 0;
    std::map<std::uint32_t, std::vector<Replayed>> replayed_;  // by lane; only during open()

    std::map<LedgerId, LedgerPtr> ledgers_;
    std::map<std::uint32_t, LedgerPtr> by_lane_;
    std::set<std::uint32_t> free_lanes_;
    std::uint32_t next_lane_ = 1;
    std::set<std::uint32_t> pinning_lanes_;
    std::deque<Write> writes_;  // in the order of the journal
    Signal write_queued_;
    std::uint64_t last_ticket_ = 0;
    std::uint64_t changes_ = 0;
    bool had_damage_ = false;  // saves status() a look at every ledger
    bool read_only_ = false;
    std::string damage_;
    std::string failure_;

    std::uint64_t disk_room_ = 0;  // the disk space available for new files
    std::uint64_t disk_bytes_ = 0;
    struct Syncs {
        std::int64_t period = 0;
        std::uint64_t all = 0;
        std::uint64_t slow = 0;
    };
    std::array<Syncs, 2> recent_syncs_;
    std::uint64_t slow_syncs_ = 0;

    BookieMetrics metrics_;
    bool stopping_ = false;
    Signal stop_;
    Gate upkeep_;
};

}  // namespace millrace::bookie
