// SPDX-License-Identifier: Apache-2.0
//
// One transactional id of Kafka, with its producer and its transaction
// (docs/internals/decisions/kafka-groups.md#transactions). A new object stands for an id that does not exist.
// Pure. After each step the caller must store take_change(), and then deliver take_markers(). A client may see an
// answer only once the changes are durable.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "segmentstore/groups/change.h"
#include "segmentstore/groups/membership.h"

namespace millrace::kafka::groups {

inline constexpr std::size_t kTransactionalIdBytesMax = 1024;
// The coordinator adds the copies of the id's text.
inline constexpr std::size_t kIdWeight = 1024;
inline constexpr Time kTransactionTimeoutMax = std::chrono::days{1};
inline constexpr Time kIdRetention = std::chrono::days{7};
// Clients get no higher epoch, so that one is left to fence them.
inline constexpr std::int16_t kEpochMax = INT16_MAX - 1;
// For this long after a transaction, the next one may begin in the same parts without waiting for the log.
inline constexpr Time kPreparedFor = std::chrono::seconds{1};
// An open transaction gets a tick at this interval, so that the coordinator can record the time.
inline constexpr Time kOpenTickEvery = std::chrono::seconds{10};

// Kafka's names of the states, with those that no id here ever has.
inline constexpr std::string_view kTransactionStates[] = {"Empty",        "Ongoing",          "PrepareCommit",
                                                          "PrepareAbort", "CompleteCommit",   "CompleteAbort",
                                                          "Dead",         "PrepareEpochFence"};

// The reason for a decision.
enum class Decision : std::uint8_t { kCommitted, kAborted, kFenced, kTimedOut, kByOperator, kRecovered };

// One request of a client. The caller repeats a step that answers kConcurrentTransactions, with the same attempt.
struct Attempt {
    std::optional<std::string> user{};  // empty if security is off
    std::int64_t connection = 0;        // a newer connection has a higher number
    bool may_take_over = false;         // a rule gives the user this id, whoever has used it before
    // The steps set these two.
    std::int64_t number = 0;               // of the transaction that the request has joined
    std::optional<std::size_t> refused{};  // the place of the part that the answer concerns
};

class TransactionalId {
public:
    bool exists() const { return head_.producer.id >= 0; }
    const IdHead& head() const { return head_; }
    // Whether a transaction is open, or has not ended in all its parts.
    bool is_busy() const { return head_.stage == Stage::kOpen || is_ending(); }
    std::string_view state() const;
    // The parts in which the transaction has not ended.
    std::vector<Part> parts() const;
    std::size_t weight() const { return exists() ? kIdWeight + head_.user.size() + parts_weight_ : 0; }

    // Starts a new instance of the producer, which head() then names. `known` is set if the instance only wants a new
    // epoch. kUnknownProducerId asks for a repetition with an unused `fresh_id`; kThrottlingQuotaExceeded means that
    // the budget has no room.
    Code init(std::optional<Producer> known, Time timeout, std::optional<std::int64_t> fresh_id, Attempt& attempt,
              const Context& context);
    // These succeed once the parts have begun or ended. kNetworkException means that the id has used a newer
    // connection, so the request may belong to an earlier transaction.
    Code add(Producer producer, std::span<const Part> parts, Attempt& attempt, const Context& context);
    Code end(Producer producer, bool commits, Attempt& attempt, const Context& context);
    // Aborts for an operator, and fences the producer.
    Code abort(Attempt& attempt, const Context& context);
    // REQUIRES: !is_busy().
    void forget();

    // The markers have no scope yet.
    std::vector<TransactionMarker> take_markers();
    // Takes one code for each part of a marker, and changes nothing durable. A transient code leads to a new marker.
    void report(const TransactionMarker& marker, std::span<const Code> codes, Time now);
    std::optional<Decision> take_decision() { return std::exchange(decision_, std::nullopt); }

    // These follow Group's methods. `connection` is the number that a connection would get now.
    Time due() const;
    void tick(const Context& context);
    Change take_change();
    Change whole() const;
    void apply(const Change& change);
    void resume(const Context& context, std::int64_t connection);

private:
    // How far the present step, a begin or an end, has come in one part.
    enum class Progress : std::uint8_t {
        kSpare,   // stored with the transaction, but not added to it
        kListed,  // added, and perhaps not begun
        kWanted,
        kSent,
        kFailed,  // waits for the next try
        kRefused,
        kDone,
    };
    struct Slot {
        Progress progress = Progress::kListed;
        bool is_prepared = false;  // a durable record allows the begin
        Code refusal = Code::kNone;
    };

    bool is_decided() const { return head_.stage == Stage::kCommitting || head_.stage == Stage::kAborting; }
    bool is_ending() const { return is_decided() && (unended_ > 0 || doubts_); }
    MarkerType marker_type() const;
    Code check(Producer producer, Attempt& attempt);
    void open(const Context& context);
    void decide(Decision decision, const Context& context);
    void fence(Decision decision, Producer previous, const Context& context);
    void want_ends();
    void rest(Time now);
    void put(const Part& part);

    IdHead head_;
    std::map<Part, Slot> parts_;
    std::size_t parts_weight_ = 0;
    std::size_t unended_ = 0;
    bool has_wanted_ = false;
    bool doubts_ = false;          // an earlier coordinator may have begun the next transaction
    std::int64_t connection_ = 0;  // the newest that the producer has used

    Time step_at_{0};  // for the stage's next step
    Time retry_at_ = Time::max();
    Time retry_pause_{0};

    bool replaces_ = false;
    std::vector<Part> added_;  // since take_change()
    std::optional<Decision> decision_;
};

}  // namespace millrace::kafka::groups
