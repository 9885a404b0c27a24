// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/transactional_id.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"

namespace millrace::kafka::groups {
namespace {

constexpr Time kFirstMarkerPause{20};
constexpr Time kLongestMarkerPause{1000};

// A repetition cannot change these answers of a part.
bool is_final(Code code) {
    return code == Code::kUnknownTopicOrPartition || code == Code::kPolicyViolation || code == Code::kInvalidTxnState ||
           code == Code::kInvalidProducerEpoch;
}

}  // namespace

std::string_view TransactionalId::state() const {
    if (head_.stage == Stage::kOpen) return "Ongoing";
    if (head_.last == Ending::kCommit) return is_ending() ? "PrepareCommit" : "CompleteCommit";
    if (head_.last == Ending::kAbort) return is_ending() ? "PrepareAbort" : "CompleteAbort";
    return "Empty";
}

std::vector<Part> TransactionalId::parts() const {
    std::vector<Part> found;
    for (const auto& [part, slot] : parts_) {
        if (slot.progress != (is_decided() ? Progress::kDone : Progress::kSpare)) found.push_back(part);
    }
    return found;
}

Code TransactionalId::init(std::optional<Producer> known, Time timeout, std::optional<std::int64_t> fresh_id,
                           Attempt& attempt, const Context& context) {
    if (timeout <= Time{0} || timeout > kTransactionTimeoutMax) return Code::kInvalidTransactionTimeout;
    if (attempt.user && !attempt.may_take_over && !head_.user.empty() && head_.user != *attempt.user)
        return Code::kTransactionalIdAuthorizationFailed;
    if (!exists() && context.room < kIdWeight) return Code::kThrottlingQuotaExceeded;
    const bool repeats = exists() && known == head_.previous;
    if (exists() && known && known != head_.producer && !repeats && !MR_MUTANT("transactions.fenced_may_return"))
        return Code::kProducerFenced;
    const bool is_recovered = head_.recoveries != context.recoveries;
    if (repeats && head_.producer.epoch <= kEpochMax && !is_recovered)
        return is_ending() ? Code::kConcurrentTransactions : Code::kNone;
    if (head_.stage == Stage::kOpen && !MR_MUTANT("transactions.init_keeps_transaction"))
        fence(Decision::kFenced, known.value_or(Producer{}), context);
    if (is_ending() && !MR_MUTANT("transactions.init_before_ends")) return Code::kConcurrentTransactions;

    // After a recovery, the partitions may know higher epochs and numbers than this id does.
    if (!exists() || head_.producer.epoch >= kEpochMax || is_recovered) {
        if (!fresh_id) return Code::kUnknownProducerId;
        head_.producer = {*fresh_id, 0};
    } else if (!MR_MUTANT("transactions.init_keeps_epoch")) {
        ++head_.producer.epoch;
    }
    if (attempt.user) head_.user = *attempt.user;
    head_.previous = known.value_or(Producer{});
    head_.timeout = timeout;
    head_.recoveries = context.recoveries;
    head_.last = Ending::kNone;
    connection_ = attempt.connection;
    rest(context.now);
    return Code::kNone;
}

Code TransactionalId::check(Producer producer, Attempt& attempt) {
    if (attempt.user && !attempt.may_take_over && !head_.user.empty() && head_.user != *attempt.user)
        return Code::kTransactionalIdAuthorizationFailed;
    if (!exists() || producer.id != head_.producer.id) return Code::kInvalidProducerIdMapping;
    if (producer.epoch != head_.producer.epoch && !MR_MUTANT("transactions.ignore_epoch")) return Code::kProducerFenced;
    if (attempt.connection < connection_ && !MR_MUTANT("transactions.ignore_connection"))
        return Code::kNetworkException;
    connection_ = attempt.connection;
    return Code::kNone;
}

Code TransactionalId::add(Producer producer, std::span<const Part> parts, Attempt& attempt, const Context& context) {
    if (const Code code = check(producer, attempt); code != Code::kNone) return code;
    // Clients answer this code with a new InitProducerId.
    if (head_.recoveries != context.recoveries) return Code::kInvalidProducerIdMapping;
    if (attempt.number != 0 && (attempt.number != head_.number || head_.stage != Stage::kOpen))
        return Code::kInvalidTxnState;
    if (is_ending() && !MR_MUTANT("transactions.begin_before_ends")) return Code::kConcurrentTransactions;
    if (parts.empty()) return Code::kNone;
    std::size_t added = 0;
    for (const Part& part : parts) added += parts_.contains(part) ? 0 : weight_of(part);
    if (added > context.reserve) return Code::kThrottlingQuotaExceeded;

    if (head_.stage != Stage::kOpen) open(context);
    attempt.number = head_.number;
    bool have_begun = true;
    for (std::size_t place = 0; place < parts.size(); ++place) {
        if (!parts_.contains(parts[place])) {
            put(parts[place]);
            if (!MR_MUTANT("transactions.part_not_stored")) added_.push_back(parts[place]);
        }
        Slot& slot = parts_.at(parts[place]);
        if (slot.progress == Progress::kRefused) {
            slot.progress = Progress::kListed;
            attempt.refused = place;
            return slot.refusal;
        }
        if (slot.progress == Progress::kSpare || slot.progress == Progress::kListed) {
            slot.progress = Progress::kWanted;
            has_wanted_ = true;
        }
        have_begun = have_begun && slot.progress == Progress::kDone;
    }
    return have_begun ? Code::kNone : Code::kConcurrentTransactions;
}

Code TransactionalId::end(Producer producer, bool commits, Attempt& attempt, const Context& context) {
    // The id moves on only when the request's transaction has ended everywhere.
    if (attempt.number == 0) {
        if (const Code code = check(producer, attempt); code != Code::kNone) return code;
        if (head_.stage == Stage::kOpen && head_.recoveries != context.recoveries) {
            fence(Decision::kRecovered, head_.producer, context);
            return Code::kProducerFenced;
        }
        if (head_.stage == Stage::kOpen) decide(commits ? Decision::kCommitted : Decision::kAborted, context);
        if (head_.last != (commits ? Ending::kCommit : Ending::kAbort)) return Code::kInvalidTxnState;
        attempt.number = head_.number;
    }
    const bool waits = attempt.number == head_.number && is_ending();
    return waits && !MR_MUTANT("transactions.answer_before_ends") ? Code::kConcurrentTransactions : Code::kNone;
}

Code TransactionalId::abort(Attempt& attempt, const Context& context) {
    if (attempt.number == 0) {
        if (!exists()) return Code::kTransactionalIdNotFound;
        if (head_.stage == Stage::kOpen) fence(Decision::kByOperator, {}, context);
        if (head_.last != Ending::kAbort) return Code::kInvalidTxnState;
        attempt.number = head_.number;
    }
    return attempt.number == head_.number && is_ending() ? Code::kConcurrentTransactions : Code::kNone;
}

void TransactionalId::forget() {
    *this = {};
    replaces_ = true;
}

void TransactionalId::put(const Part& part) {
    if (parts_.try_emplace(part).second) parts_weight_ += weight_of(part);
}

void TransactionalId::rest(Time now) {
    head_.stage = Stage::kIdle;
    head_.prepares = false;
    head_.since = now;
    parts_.clear();
    parts_weight_ = 0;
    step_at_ = now + kIdRetention;
    replaces_ = true;
}

void TransactionalId::open(const Context& context) {
    for (auto& [part, slot] : parts_) slot = {Progress::kSpare, head_.prepares};
    if (!MR_MUTANT("transactions.number_stays") || head_.number == 0) ++head_.number;
    head_.stage = Stage::kOpen;
    head_.last = Ending::kNone;
    head_.prepares = false;
    head_.since = context.now;
    head_.began_ms = context.wall_ms;
    step_at_ = context.now + std::min(head_.timeout, kOpenTickEvery);
    retry_pause_ = {};
    replaces_ = true;
}

void TransactionalId::decide(Decision decision, const Context& context) {
    std::erase_if(parts_, [&](const auto& one) {
        const bool is_spare = one.second.progress == Progress::kSpare;
        if (is_spare) parts_weight_ -= weight_of(one.first);
        return is_spare;
    });
    const bool commits = decision == Decision::kCommitted;
    head_.stage = commits ? Stage::kCommitting : Stage::kAborting;
    head_.last = commits ? Ending::kCommit : Ending::kAbort;
    head_.prepares = commits || decision == Decision::kAborted;
    head_.since = context.now;
    decision_ = decision;
    replaces_ = !commits || !MR_MUTANT("transactions.decision_not_stored");
    want_ends();
}

// `previous` may still ask for the new epoch, which no other instance has.
void TransactionalId::fence(Decision decision, Producer previous, const Context& context) {
    head_.previous = previous;
    if (!MR_MUTANT("transactions.abort_keeps_epoch")) ++head_.producer.epoch;
    decide(decision, context);
}

void TransactionalId::want_ends() {
    for (auto& [part, slot] : parts_) slot = {Progress::kWanted};
    unended_ = parts_.size();
    has_wanted_ = true;
    retry_pause_ = {};
    step_at_ = unended_ > 0 ? Time::max() : Time{0};
}

MarkerType TransactionalId::marker_type() const {
    return head_.stage == Stage::kCommitting ? MarkerType::kCommit
           : head_.stage == Stage::kAborting ? MarkerType::kAbort
                                             : MarkerType::kBegin;
}

std::vector<TransactionMarker> TransactionalId::take_markers() {
    if (!std::exchange(has_wanted_, false)) return {};
    std::vector<TransactionMarker> markers(2, {marker_type(), head_.producer, head_.number, head_.timeout});
    markers[0].is_prepared = true;
    for (auto& [part, slot] : parts_) {
        if (slot.progress != Progress::kWanted) continue;
        slot.progress = Progress::kSent;
        const bool is_early = marker_type() == MarkerType::kBegin ? MR_MUTANT("transactions.begin_before_store")
                                                                  : MR_MUTANT("transactions.end_before_store");
        markers[slot.is_prepared || is_early ? 0 : 1].parts.push_back(part);
    }
    std::erase_if(markers, [](const TransactionMarker& one) { return one.parts.empty(); });
    return markers;
}

void TransactionalId::report(const TransactionMarker& marker, std::span<const Code> codes, Time now) {
    if (marker.number != head_.number || marker.type != marker_type() || marker.producer.id != head_.producer.id)
        return;
    for (std::size_t place = 0; place < codes.size(); ++place) {
        const auto found = parts_.find(marker.parts[place]);
        if (found == parts_.end() || found->second.progress != Progress::kSent) continue;
        Slot& slot = found->second;
        slot.refusal = codes[place];
        if (slot.refusal != Code::kNone && !is_final(slot.refusal) && !MR_MUTANT("transactions.no_retry")) {
            slot.progress = Progress::kFailed;
            if (retry_at_ != Time::max()) continue;
            retry_pause_ = std::clamp(2 * retry_pause_, kFirstMarkerPause, kLongestMarkerPause);
            retry_at_ = now + retry_pause_;
        } else if (marker.type == MarkerType::kBegin) {
            slot.progress = slot.refusal == Code::kNone ? Progress::kDone : Progress::kRefused;
        } else {
            slot.progress = Progress::kDone;
            if (--unended_ == 0) step_at_ = now + (head_.prepares && !doubts_ ? kPreparedFor : Time{0});
        }
    }
}

Time TransactionalId::due() const { return std::min(step_at_, retry_at_); }

void TransactionalId::tick(const Context& context) {
    const Time now = context.now;
    if (now >= retry_at_) {
        retry_at_ = Time::max();
        has_wanted_ = true;
        for (auto& [part, slot] : parts_) {
            if (slot.progress == Progress::kFailed) slot.progress = Progress::kWanted;
        }
    }
    if (now < step_at_ || !exists()) return;
    if (head_.stage == Stage::kIdle) {
        forget();
    } else if (head_.stage == Stage::kOpen) {
        const Time deadline = MR_MUTANT("transactions.no_timeout") ? Time::max() : head_.since + head_.timeout;
        step_at_ = std::min(deadline, now + kOpenTickEvery);
        // A recovery aborts the transaction in its partitions.
        if (head_.recoveries != context.recoveries)
            fence(Decision::kRecovered, head_.producer, context);
        else if (now >= deadline)
            fence(Decision::kTimedOut, head_.producer, context);
    } else if (std::exchange(doubts_, false)) {
        // No client has learnt of that transaction, so its abort fences nobody and leaves the last ending as it is.
        ++head_.number;
        head_.stage = Stage::kAborting;
        head_.prepares = false;
        replaces_ = true;
        want_ends();
    } else {
        rest(now);
    }
}

Change TransactionalId::take_change() {
    std::vector<Part> added = std::exchange(added_, {});
    if (std::exchange(replaces_, false)) return exists() ? whole() : Change{.replaces = true};
    if (added.empty()) return {};
    return {.id_head = head_, .parts = std::move(added)};
}

Change TransactionalId::whole() const {
    if (!exists()) return {};
    Change change{.replaces = true, .id_head = head_};
    for (const auto& [part, slot] : parts_) {
        if (slot.progress != Progress::kSpare || !MR_MUTANT("transactions.spare_not_stored"))
            change.parts.push_back(part);
    }
    return change;
}

void TransactionalId::apply(const Change& change) {
    if (change.replaces) *this = {};
    if (change.id_head) head_ = *change.id_head;
    for (const Part& part : change.parts) put(part);
}

void TransactionalId::resume(const Context& context, std::int64_t connection) {
    step_at_ = head_.stage == Stage::kIdle ? head_.since + kIdRetention : context.now;
    // The transaction may have begun on another node, after a request to this one was delayed.
    if (head_.stage == Stage::kOpen && !MR_MUTANT("transactions.trust_old_connections")) connection_ = connection;
    if (!is_decided()) return;
    doubts_ = head_.prepares && !MR_MUTANT("transactions.no_doubts");
    want_ends();
    if (MR_MUTANT("transactions.ends_not_resumed")) rest(context.now);
    retry_at_ = context.now;  // for a tick, after which the caller takes the markers
}

}  // namespace millrace::kafka::groups
