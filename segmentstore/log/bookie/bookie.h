// SPDX-License-Identifier: Apache-2.0
//
// Millrace's own bookie. It stores the ledgers of one cluster in a journal, and serves them on a port and within its
// process (docs/internals/decisions/own-bookie.md). It knows nothing of ZooKeeper: its owner registers it, and decides
// which ledgers are garbage.
// Thread rule: the runtime's executor. Lifetime: close() must have completed before destruction. Connections may
// outlive the bookie.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/model/ids.h"
#include "common/runtime/runtime.h"
#include "segmentstore/log/journal/journal.h"
#include "segmentstore/log/ledger/bookie_client.h"

namespace millrace::loops {
struct OtherLoops;
}  // namespace millrace::loops

namespace millrace::bookie {

using ledger::BookieId;
using ledger::EntryId;
using ledger::LedgerId;

// Chosen at random when a journal is created. A copy of the directory has the same one.
using InstanceId = std::array<std::byte, 16>;

struct BookieOptions {
    // Off, because waits of 2.5 ms save a fifth of the CPU time but make the median latency two to five times as long.
    static constexpr TunableTime kGatherMax{.initial = std::chrono::nanoseconds{0},
                                            .max = std::chrono::milliseconds{100}};

    // The journal's directory, created if missing. The caller holds its lock, or that of the directory above.
    std::string directory;
    // The name in the members of ledgers. The bookie refuses a header that is addressed to another.
    BookieId id;
    // The password of the cluster's ledgers. The bookie refuses adds and fences that come with another.
    std::string password;

    // Size of each journal file, 1 MiB to 1 GiB. An entry can have at most a quarter of it. A small quota lowers it to
    // an eighth of the quota, but not below 8 MiB.
    std::uint64_t file_bytes = log::JournalOptions::kFileBytes.initial;
    // Largest total size of the journal's files, at least four files. 0: only the disk limits it.
    std::uint64_t quota_bytes = 0;
    // New files leave this much of the file system free, or an 8th of it if that is less.
    std::uint64_t keep_free_bytes = log::JournalOptions::kKeepFreeBytes.initial;
    // Space on top of the quota for takeovers and for entries that make room; half of the disk at most.
    std::uint64_t reserve_bytes = 32ull * 1024 * 1024;
    // See ReserveFile::fit().
    std::uint64_t leave_free_bytes = 0;
    // Long-term storage is on the same disk. The journal then leaves room for one more copy of its ledgers, because it
    // cannot shrink before the storage has their events.
    bool shares_disk_with_storage = false;
    // Memory for the requests and responses of all connections to the port.
    std::size_t memory_bytes = 64ull * 1024 * 1024;
    // Under a steady trickle of entries, each may wait this long to share a sync with later ones. 0: none waits.
    std::chrono::nanoseconds gather_max = kGatherMax.initial;
    // Pause between two scrubs, which read all entries to find damage early. 0: no scrubs.
    std::chrono::seconds scrub_interval{3600};
    // Pause between two calls of erase() that the bookie makes by itself. 0: it makes none.
    std::chrono::nanoseconds erase_every{0};

    // Called once, when a write or sync fails. The bookie has then ended its connections and serves nothing more. Close
    // it later, not inside this call.
    std::function<void(const Error&)> on_failure = nullptr;
    // The loops for the journal and for the port's connections; they outlive the bookie. Null: its own loop does all.
    const loops::OtherLoops* loops = nullptr;
};

// What a ledger's header entry says about its owner.
struct LedgerOwner {
    std::string cluster;
    ContainerId log;
    OwnerEpoch epoch;

    bool operator==(const LedgerOwner&) const = default;
};

struct HeldLedger {
    LedgerId id;
    // Empty if no header has arrived, for example because a takeover fenced a ledger that this bookie never had.
    std::optional<LedgerOwner> owner;
    std::uint64_t entries = 0;
    std::uint64_t bytes = 0;
    bool fenced = false;
    // Entries of this ledger are unreadable or may be lost. The bookie answers EIO for them.
    bool damaged = false;
    // The ledger keeps one of the oldest files while the journal has more than half its quota (2 GiB without one), or
    // any file while the disk is full. Its log should move to a new ledger and be truncated.
    bool pinning = false;
};

struct BookieStatus {
    std::uint64_t used_bytes = 0;  // in journal files that hold data
    std::uint64_t free_bytes = 0;  // left for entries, under the quota and on the disk; up to a second old
    bool nearly_full = false;      // less than a fifth of used_bytes + free_bytes is free, or less than a file
    bool full = false;             // the bookie refuses ordinary adds for lack of space
    std::string lack_of_space;     // why it is full, as a sentence
    // Most syncs of the last 10 s took more than 250 ms, or the present one has taken more than a second.
    bool slow = false;
    std::string stall;             // see Journal::stall()
    std::uint64_t slow_syncs = 0;  // syncs of more than 250 ms since the start
    std::uint64_t ledgers = 0;
    std::uint64_t changes = 0;          // rises when a ledger appears, gets its owner, or goes
    bool has_pinning = false;           // see HeldLedger::pinning
    std::uint64_t damaged_ledgers = 0;  // falls to 0 as they are removed
    std::string damage;                 // the latest finding, as a sentence; empty when no ledger is damaged
    std::string failure;                // why the bookie has stopped; empty while it works
};

class Bookie {
public:
    // Opens the directory, or creates a journal in it. Damage to entries, batches and older files does not prevent the
    // start; status() reports it.
    // Errors: kCorrupt (the newest file is missing, or its beginning is damaged), kUnsupported (a standalone server or
    // a newer version wrote the files), kInvalidArgument (options), kIo, kNoSpace.
    static Task<Result<std::unique_ptr<Bookie>>> open(Runtime runtime, BookieOptions options);
    virtual ~Bookie() = default;

    // Serves version 3 of BookKeeper's protocol, and returns the address with the port actually bound. Call it once.
    // Errors: kInUse, kInvalidArgument, kClosed.
    virtual Task<Result<Endpoint>> listen(Endpoint endpoint) = 0;
    // A new connection within this process. It shares an entry's bytes with the caller, and otherwise behaves like a
    // connection to the port. If the bookie has stopped, the connection is not open.
    virtual std::shared_ptr<ledger::BookieConnection> connect() = 0;
    // The same, for a connection that belongs to `loop`. Any loop may call this.
    virtual std::shared_ptr<ledger::BookieConnection> connect(const Runtime& loop) = 0;

    // Ordered by id.
    virtual std::vector<HeldLedger> ledgers() const = 0;
    // Removes a whole ledger durably, also on a full disk. Succeeds if there is no such ledger. Calls may overlap, and
    // then share syncs. Errors: kNoSpace (even the reserve is used up), kIo, kClosed.
    virtual Task<Result<void>> remove(LedgerId ledger) = 0;

    // Starts to erase the ledgers that were removed so far from the disk. It copies the others into new files.
    virtual void erase() = 0;
    // Explains why erase() has not finished; empty once it has.
    virtual std::string erasure_obstacle() const = 0;

    virtual BookieStatus status() const = 0;
    // While set, the bookie refuses all ordinary adds. A bookie that is merely full still takes the two header entries,
    // and those that make room.
    virtual void set_read_only(bool read_only) = 0;

    virtual const InstanceId& instance() const = 0;
    // Counts the journal's durable writes. It never falls, not even across a crash.
    virtual std::uint64_t written() const = 0;
    // The count that open() found; 0 in a new journal. If written() has ever returned more for this instance(), the
    // directory has been rolled back.
    virtual std::uint64_t written_before_open() const = 0;
    // Records durably that the disk may have lost entries and fences, for example in a rollback. The ledgers held now
    // count as damaged: their entries stay readable, but the bookie answers EIO to adds and instead of "no such entry".
    // New ledgers work as usual. Call it before listen() and connect(). Errors: kNoSpace, kIo, kClosed.
    virtual Task<Result<void>> distrust(std::string reason) = 0;
    // Reverses distrust(), on an operator's word. Ledgers that are known to have lost entries stay damaged.
    virtual Task<Result<void>> trust() = 0;

    // Ends the connections, writes what is queued, and closes the journal.
    virtual Task<void> close() = 0;
};

}  // namespace millrace::bookie
