// SPDX-License-Identifier: Apache-2.0
//
// An in-memory bookie with the faults of a real one. A correct client must survive all of these:
// - A restart forgets a fence if the bookie had no entry of the ledger when it was fenced.
// - The bookie accepts adds that it should refuse: with gaps, for nonexistent ledgers, or with new bytes for an
//   existing id. It keeps a random one of the versions.
// - A restart loses an unsynced suffix of the journal, even entries that reads have already returned.
// - The disk returns empty or in an earlier state, or ledgers are deleted.
// - The bookie is read-only, slow, silent, failing or overloaded.
// Not simulated: damaged entries.
// Thread rule: one executor. Lifetime: shared, because calls may be under way when a test is over.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "common/runtime/clock.h"
#include "common/runtime/random.h"
#include "common/runtime/task.h"
#include "segmentstore/log/bookie_protocol/messages.h"
#include "segmentstore/log/ledger/bookie_client.h"

namespace millrace::ledger::testing {

// A *_one_in value of N means a probability of 1/N; 0 means never.
struct BookieTrouble {
    bool read_only = false;
    bool silent = false;                // accepts connections and requests, and answers nothing
    bool unsure = false;                // answers EIO instead of "no such entry", as after a rollback
    std::uint32_t io_error_one_in = 0;  // fails an add; half of those entries are stored anyway
    std::uint32_t too_busy_one_in = 0;
    std::chrono::nanoseconds sync_time_min{0};
    std::chrono::nanoseconds sync_time_max = std::chrono::milliseconds{2};
    std::uint32_t read_error_one_in = 0;  // fails a read; half of the fencing ones have fenced anyway

    // Draws one trouble, or in half of the cases none.
    static BookieTrouble draw(Random& random);
};

class FakeBookie {
public:
    // How long a dead bookie stays registered.
    static constexpr std::chrono::seconds kSessionTime{10};

    FakeBookie(BookieId id, Clock& clock, std::uint64_t seed) : id_{std::move(id)}, clock_{clock}, random_{seed} {}

    const BookieId& id() const { return id_; }
    BookieTrouble& trouble() { return trouble_; }

    // Empty: no answer will come.
    Task<std::optional<bookkeeper::Response>> serve(bookkeeper::Request request);

    // kill -9, or a power cut: a random part of what was not synced survives. Between stop() and start() it accepts no
    // connection.
    void stop();
    void start();
    void restart() {
        stop();
        start();
    }
    bool is_running() const { return running_; }
    // Rises with each start.
    std::uint64_t life() const { return life_; }
    bool is_registered() const { return running_ || clock_.now() < registered_until_; }
    // Registered as writable.
    bool is_writable() const { return is_registered() && !trouble_.read_only; }
    // Registers a callback for when the bookie's process ends.
    void on_end(std::function<void()> ended) { on_end_.push_back(std::move(ended)); }

    // lose_disk() and return_to_kept_disk() also restart the bookie.
    void lose_disk();
    // The disk as it was at the last keep_disk().
    void return_to_kept_disk();
    void keep_disk() { kept_ = disk_; }
    // Deletes a ledger, as garbage collection does when ZooKeeper no longer lists it.
    void forget(LedgerId ledger);

    // For a test's own checks.
    // The entry as it would be read now; empty: there is none.
    Bytes entry(LedgerId ledger, EntryId entry) const;
    // Calls `visit(ledger, entry id, block)` for each entry, in order.
    template <class Visit>
    void for_each_entry(Visit visit) const {
        for (const auto& [id, ledger] : memory_)
            for (const auto& [entry, block] : ledger.entries) visit(id, entry, block);
    }
    bool has_ledger(LedgerId ledger) const { return memory_.contains(ledger); }
    bool is_fenced(LedgerId ledger) const;
    // Counts adds that changed the bytes of an existing entry. Each is a client bug.
    std::uint64_t rewritten() const { return rewritten_; }

private:
    struct Ledger {
        bookkeeper::MasterKey key;
        std::map<EntryId, Bytes> entries;
        bool fenced = false;
    };
    using Ledgers = std::map<LedgerId, Ledger>;
    // An entry, or a fence.
    struct Record {
        std::uint64_t number = 0;
        LedgerId ledger;
        bookkeeper::MasterKey key;
        EntryId entry = kNoEntry;
        Bytes block;
    };

    bookkeeper::Status add(const bookkeeper::Request& request, std::uint64_t& record);
    bookkeeper::Status read(const bookkeeper::Request& request, std::uint64_t& record, Bytes& block);
    std::uint64_t journal(Record record);
    void sync(std::uint64_t up_to);
    void write(Record record);

    const BookieId id_;
    Clock& clock_;
    SeededRandom random_;
    BookieTrouble trouble_;
    bool running_ = true;
    std::uint64_t life_ = 1;
    MonotonicTime registered_until_;
    std::vector<std::function<void()>> on_end_;

    Ledgers memory_;  // what requests see
    Ledgers disk_;    // what a restart finds
    Ledgers kept_;
    std::deque<Record> journal_;  // not synced
    std::uint64_t last_record_ = 0;
    std::uint64_t rewritten_ = 0;
};

}  // namespace millrace::ledger::testing
