// SPDX-License-Identifier: Apache-2.0
//
// An in-memory log that several owners share in tests. It is as hostile as the contract of DurableLog allows. A
// takeover may happen while the owner is running, paused or dead. Any prefix of the appends in flight survives it,
// whatever errors their owner gets. Truncation is atomic. Every call has a delay in both directions. Correct code
// survives all of this.
// Thread rule: one thread. Lifetime: the log outlives its owners, whose close() must complete before their destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <memory>

#include "common/runtime/clock.h"
#include "common/runtime/gate.h"
#include "common/runtime/random.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/durable_log.h"

namespace millrace::log {

// A value of N fails one call in N; 0 means never.
struct SharedLogFaults {
    std::chrono::nanoseconds delay_max = std::chrono::milliseconds{1};  // the maximum one-way delay of a call
    std::uint64_t append_unknown_in = 0;    // this and later appends get an unknown fate; the log closes
    std::uint64_t truncate_unknown_in = 0;  // a truncation gets an unknown fate; the log stays open
    std::uint64_t unproven_in = 0;          // confirm_ownership() fails with kUnavailable
    std::uint64_t unavailable_in = 0;       // a read or a truncation fails without any effect
    std::uint64_t no_space_in = 0;          // refuses an append, along with all appends in flight
};

class SharedLogOwner;

class SharedLog {
public:
    SharedLog(std::uint64_t seed, SharedLogFaults faults);

    // Fences the owner and decides the fate of its appends in flight. All calls of the new owner wait on `clock`.
    // kFenced: another takeover came first.
    Task<Result<std::unique_ptr<SharedLogOwner>>> take_over(Clock& clock);

    // Stops injecting faults. Calls keep their delays.
    void heal();

    Index first() const { return first_; }
    Index next() const { return Index{first_.number() + entries_.size()}; }
    // Counts takeovers that found appends in flight, by how many of those survived.
    struct TakeOvers {
        std::uint64_t kept_all = 0;
        std::uint64_t kept_some = 0;
        std::uint64_t kept_none = 0;
    };
    const TakeOvers& take_overs() const { return take_overs_; }

private:
    friend class SharedLogOwner;

    enum class State : std::uint8_t { kUnderWay, kStored, kSurvived, kNoSpace, kFenced };
    struct Append {
        Bytes body;
        State state = State::kUnderWay;
        Index index;
    };

    std::chrono::nanoseconds draw_delay();
    bool draw(std::uint64_t one_in) { return one_in != 0 && random_.one_in(one_in); }
    void store(Append& append, State state);

    SeededRandom random_;
    SharedLogFaults faults_;
    OwnerEpoch epoch_;  // the promised epoch; lower ones cannot append, truncate or confirm
    Index first_{1};
    std::deque<Bytes> entries_;  // the entries from index first_ on
    Bytes anchor_;
    std::deque<std::shared_ptr<Append>> in_progress_;  // the owner's undecided appends, in order
    TakeOvers take_overs_;
};

class SharedLogOwner final : public DurableLog {
public:
    SharedLogOwner(SharedLog& log, Clock& clock, OwnerEpoch epoch);

    // Whether the log has been taken over, even if this owner does not know yet.
    bool fenced() const { return log_.epoch_ != epoch_; }
    // Simulates a crash: every call ends at once without an outcome, and appends in flight stay undecided.
    void die();

    Index first() const override { return first_; }
    Index next() const override { return next_; }
    OwnerEpoch epoch() const override { return epoch_; }
    Task<Result<Index>> append(std::vector<Bytes> body) override;
    Task<Result<Bytes>> read(Index index, std::size_t offset, std::size_t length) override;
    Task<Result<void>> truncate(Index first_needed, Bytes anchor) override;
    const Bytes& anchor() const override { return anchor_; }
    Task<Result<void>> confirm_ownership() override;
    bool is_exclusive() const override { return false; }
    Task<void> close() override { return gate_.close(); }

private:
    using Append = SharedLog::Append;
    using State = SharedLog::State;

    // The one-way delay of a call. It ends early if the owner dies.
    Task<void> travel();
    void arrive(Append& append);
    Result<Index> answer(const Append& append);

    SharedLog& log_;
    Clock& clock_;
    const OwnerEpoch epoch_;
    Index first_;
    Index next_;
    Bytes anchor_;
    std::deque<std::shared_ptr<Append>> asked_;  // the unanswered appends, in order
    Index next_asked_;
    std::size_t refused_ = 0;  // appends in asked_ that got kNoSpace; later ones are refused too
    bool dead_ = false;
    bool failed_ = false;   // an append has failed: the log is closed
    bool unknown_ = false;  // appends in flight stay undecided until the next takeover
    Signal changed_;
    Gate gate_;
};

}  // namespace millrace::log
