// SPDX-License-Identifier: Apache-2.0
//
// Writes one ledger: sends each entry to every member, and tracks which members have it on disk. After a connection
// breaks, the writer reconnects and checks the member before trusting its acknowledgements
// (docs/internals/decisions/ledger.md, R1, R2, R5, R9). LedgerAppender decides when an entry is committed.
// Thread rule: one executor. Lifetime: running calls share the writer; stop() or retire() ends it.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/runtime/signal.h"
#include "segmentstore/log/ledger/bookie_watch.h"
#include "segmentstore/log/ledger/ledger_header.h"
#include "segmentstore/log/ledger/log_record.h"

namespace millrace::ledger {

class LedgerWriter : public std::enable_shared_from_this<LedgerWriter> {
public:
    // Limit on entries kept in memory for lagging members. Beyond it, the writer gives up on the slowest member.
    static constexpr std::uint64_t kBacklogBytesMax = 16ull * 1024 * 1024;
    // The writer also gives up on a connected member that still lacks a confirmed entry after this many calls of
    // look(). Small entries would take hours to reach the limit above, and have too few copies meanwhile.
    static constexpr std::uint32_t kLagChecksMax = 5;
    // Limit on unacknowledged entries per member.
    static constexpr std::size_t kInFlightMax = 8;

    // Called on the executor, not after stop() or retire().
    struct Events {
        std::function<void()> changed;  // a header, an entry or a proof may be complete, or a member is lost
        std::function<void()> fenced;   // a member refuses entries because the ledger was fenced
        // Whether the log's record still has the owner's epoch. Also true if ZooKeeper is unreachable.
        std::function<Task<bool>()> still_owner;
    };

    // `watch` must outlive the writer.
    LedgerWriter(Clock& clock, BookieWatch& watch, std::string cluster, ContainerId log, LedgerRun run, Events events);

    // Connects to the members and sends the header.
    void start();
    // Every member has the header.
    bool ready() const { return ready_; }

    // `confirmed` is the newest committed entry. REQUIRES: a payload of at least one byte.
    EntryId add(std::vector<Bytes> payload, EntryId confirmed, Purpose purpose);
    EntryId next() const { return EntryId{first_kept_.number() + static_cast<std::int64_t>(entries_.size())}; }
    // Enough members have the entry.
    bool confirmed(EntryId entry) const;
    std::uint64_t bytes() const { return bytes_; }

    // A proof resends the newest entry, to test whether the members still accept entries for this ledger.
    struct Proof {
        std::uint32_t members = 0;
    };
    std::shared_ptr<Proof> prove();
    bool proven(const Proof& proof) const;
    // The payload size that prove() sends to each member.
    std::size_t proof_bytes() const { return entries_.back().bytes; }

    // Members that will not come back in time: lost for good, or without a connection for `max_wait`.
    std::vector<BookieId> gone(std::chrono::nanoseconds max_wait) const;
    // So many members have refused an entry for lack of space that the others are no quorum.
    bool is_full() const { return !is_quorum(all_ & ~full_); }
    // Members that keep the ledger from being ready.
    std::vector<BookieId> without_header() const;
    const LedgerRun& run() const { return run_; }

    // Call this periodically. It detects connections that broke while idle, and members that lag.
    void look();
    // Stops sending entries and reporting events.
    void stop();
    // Call this when the ledger has ended. Connected members still receive the entries that they lack.
    void retire();

private:
    struct Sent {
        std::vector<Bytes> encoded{};  // empty for the header, which differs by member
        std::size_t bytes = 0;         // payload size
        std::uint32_t members = 0;     // one bit for each member that has it on disk
        Purpose purpose = Purpose::kOrdinary;
    };
    struct Member {
        BookieId id;
        Bytes header;                // payload of its entry 0
        ConnectionPtr connection{};  // set only while the member is connected and trusted
        bool connecting = false;
        bool given_up = false;
        EntryId newest = kNoEntry;  // the newest entry that it confirmed
        EntryId next{0};            // to be sent on this connection
        std::size_t in_flight = 0;
        MonotonicTime gone_since{};
        std::string trouble{};
    };

    Sent& at(EntryId entry) { return entries_[static_cast<std::size_t>(entry.number() - first_kept_.number())]; }
    const Sent& at(EntryId entry) const {
        return entries_[static_cast<std::size_t>(entry.number() - first_kept_.number())];
    }
    std::vector<Bytes> encode(EntryId entry, EntryId confirmed, std::uint64_t bytes, std::vector<Bytes> payload) const;
    bool is_quorum(std::uint32_t members) const;
    bool is_over() const { return stopped_ || retired_; }

    void connect(std::size_t member);
    Task<void> connect_loop(std::size_t member);
    // Whether the member still has what it confirmed.
    enum class Check : std::uint8_t { kPassed, kLost, kAgain };
    Task<Check> check(std::size_t member, ConnectionPtr connection);
    void disconnected(std::size_t member, std::string reason);
    // Stops sending to the member. If `lost`, its copies also stop counting towards the quorum.
    void give_up(std::size_t member, std::string reason, bool lost);

    void send(std::size_t member);
    void begin_add(std::size_t member, EntryId entry, std::shared_ptr<Proof> proof);
    void answered(std::size_t member, EntryId entry, Proof* proof, const Result<void>& added);
    void refused(std::size_t member, const Error& error);
    void forget_complete();
    void drop_laggards();
    void notify_changed();

    Clock& clock_;
    BookieWatch& watch_;
    const std::string cluster_;
    const ContainerId log_;
    const LedgerRun run_;
    Events events_;
    std::vector<Member> members_;
    std::uint32_t all_ = 0;   // a bit for each member
    std::uint32_t full_ = 0;  // those that have refused an entry for lack of space
    // The entries that some member may still lack, and always the newest one.
    std::deque<Sent> entries_;
    EntryId first_kept_{0};
    std::uint64_t kept_bytes_ = 0;
    std::uint64_t bytes_ = 0;      // total payload size
    EntryId lag_mark_ = kNoEntry;  // was confirmed `lag_checks_` calls of look() ago
    std::uint32_t lag_checks_ = 0;
    bool ready_ = false;
    bool stopped_ = false;
    bool retired_ = false;
    Signal stop_;
};

}  // namespace millrace::ledger
