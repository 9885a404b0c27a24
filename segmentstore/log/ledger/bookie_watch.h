// SPDX-License-Identifier: Apache-2.0
//
// Tracks the health of bookies for all logs of a process: which can take a new ledger, and which connections have gone
// silent. One timer ticks every second for all logs, so entries need no timers of their own.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "segmentstore/log/ledger/bookie_client.h"
#include "segmentstore/log/ledger/spread.h"

namespace millrace::ledger {

using ConnectionPtr = std::shared_ptr<BookieConnection>;

class BookieWatch {
public:
    static constexpr std::chrono::seconds kTick{1};
    // A healthy bookie answers within this time. A caller that asks several bookies then proceeds without the slow one.
    static constexpr std::chrono::seconds kAnswerTime{1};
    // How long a failed bookie must stay healthy before it gets new ledgers, unless too few others are available.
    static constexpr std::chrono::seconds kProbation{30};
    // The same for a bookie that only lacked space or its registration, and kept running.
    static constexpr std::chrono::seconds kBriefProbation{2};

    // `bookies` must outlive the watch. It closes a connection with outstanding calls after `max_wait` of silence.
    // With `main`, the watch only serves the writers of another loop. It passes on all that they learn about bookies,
    // and needs no start(). The connections' own time limits apply there, which allow for a loop that stood still.
    BookieWatch(Runtime runtime, Bookies& bookies, std::chrono::nanoseconds max_wait, BookieWatch* main = nullptr);

    void start();
    // Closes the connections with outstanding calls, so that those calls end. `bookies` stays open.
    Task<void> close();
    bool closed() const { return gate_.closed(); }

    // As Bookies::connect(); ends within kAnswerTime.
    Task<Result<ConnectionPtr>> connect(BookieId bookie);
    // Like the connection's methods. A call may outlive its caller, but not this object.
    // Once close() has begun, an add is not sent and gets no answer.
    void begin_add(const ConnectionPtr& connection, LedgerId ledger, EntryId entry, std::vector<Bytes> encoded,
                   Purpose purpose, BookieConnection::Added done);
    Task<Result<Entry>> read(ConnectionPtr connection, LedgerId ledger, EntryId entry, Fence fence);
    // kTimedOut: no answer within kAnswerTime.
    Task<Result<Entry>> read_soon(ConnectionPtr connection, LedgerId ledger, EntryId entry);

    // For background work that may outlive the log that began it.
    void spawn(UniqueFunction<Task<void>()> work) { gate_.spawn(runtime_.executor, std::move(work)); }

    // Marks a bookie that did not answer, refused entries or lost some.
    void suspect(const BookieId& bookie, std::string reason);
    // Shortens the next probation of a bookie that has refused an entry for lack of space.
    void note_full(const BookieId& bookie);
    bool is_suspect(const BookieId& bookie) const;
    // Clears the mark from a member that has returned with all the entries that it confirmed.
    void trust(const BookieId& bookie);

    // Picks up to `copies` random members for a new ledger among the healthy, writable bookies; see
    // spread_over_zones(). Adds suspects only to reach `at_least`. Returns fewer if there are not enough bookies.
    std::vector<BookieId> choose(std::size_t copies, std::size_t at_least, const std::set<std::string>& shunned = {});
    // Like choose(), but returns only bookies to which it could just connect.
    Task<std::vector<BookieId>> choose_reachable(std::size_t copies, std::size_t at_least);
    // How many members choose() would find without suspects, at most `copies`.
    std::size_t sound(std::size_t copies) const;
    Crowding crowding(const std::vector<BookieId>& members) const { return crowding_of(bookies_, members); }
    // Whether choose() would find as many members with less crowding, as of the last tick.
    bool can_spread_better(const std::vector<BookieId>& members);
    // Whether the bookie retires, and `at_least` others can take a new ledger.
    bool can_leave(const BookieId& bookie, std::size_t at_least) const;
    // Whether the bookie is not registered as writable, and `at_least` others are.
    bool can_replace(const BookieId& bookie, std::size_t at_least) const;
    bool is_pinning(LedgerId ledger) const { return bookies_.is_pinning(ledger); }

    // The bookies that are not registered as writable, or in trouble, with the reasons; empty: none.
    std::string missing() const;
    // Registers a ledger's member, so that missing() can report it.
    void know(const BookieId& bookie);

    // A ticker runs at each tick until its handle is destroyed.
    using Ticker = std::function<void()>;
    std::shared_ptr<void> every_tick(Ticker ticker);

private:
    struct Known {
        bool writable = false;
        bool suspect = false;
        bool probing = false;
        bool looked_up = false;  // `writable` comes from the registrations
        bool retired = false;    // it stopped being writable on purpose, so it returns without probation
        bool was_full = false;
        std::weak_ptr<BookieConnection> connection{};  // the newest one
        MonotonicTime needed_at{};                     // when it last was writable, or became a member
        MonotonicTime sound_since{};
        MonotonicTime probation_end{};
        std::string reason;  // describes the last failure
    };
    struct Traffic {
        const BookieConnection* key = nullptr;
        std::weak_ptr<BookieConnection> connection;
        std::size_t owed = 0;   // calls without an answer
        MonotonicTime heard{};  // the last answer, or the first call after a pause
    };
    class Call;

    // Changes what the main watch knows about a bookie.
    void learn(const BookieId& bookie, UniqueFunction<void(BookieWatch&, Known&)> change);
    std::vector<BookieId> sound_bookies() const;
    std::size_t count_writable() const;
    void begin_probation(Known& known, bool is_brief, std::string reason);
    Task<void> tick_loop();
    void tick();
    void check_registrations();
    void close_silent();
    Task<void> probe(BookieId bookie);

    Runtime runtime_;
    Bookies& bookies_;
    const std::chrono::nanoseconds max_wait_;
    BookieWatch* const main_;
    std::map<BookieId, Known> known_;
    std::map<std::size_t, std::optional<Crowding>> least_crowding_;  // by the number of members; each tick clears it
    std::vector<Traffic> traffic_;                                   // a vector, because there are few connections
    std::vector<std::weak_ptr<Ticker>> tickers_;
    bool closing_ = false;
    Signal close_;
    Gate gate_;
};

}  // namespace millrace::ledger
