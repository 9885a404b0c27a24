// SPDX-License-Identifier: Apache-2.0
//
// The part of TopicAdmission that begins and ends Kafka's transactions (docs/formats/topics.md, "Transactions").
#include <algorithm>
#include <cstdlib>
#include <utility>

#include "common/model/copy.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/container/topic_admission.h"
#include "segmentstore/container/topic_outcomes.h"
#include "segmentstore/state/topic_change.h"
#include "segmentstore/state/topic_codec.h"

namespace millrace::container {

namespace {

// A controller repeats a seal much sooner. After this time, nobody seems to want it any more.
constexpr std::chrono::minutes kClosingLife{1};
// A hold lasts this long after its last renewal. The controller has then sealed the segments, or is gone.
constexpr std::chrono::seconds kHoldLife{10};
// A begin waits at most this long for the open transactions, and at most a quarter of its own timeout.
constexpr std::chrono::milliseconds kBeginWaitMax{5000};
// By default, Kafka's Java producer fails a call that blocks for a minute.
constexpr std::chrono::seconds kCommitPatience{30};
// A scale that waits delays the topic's other changes. By default, Kafka allows no longer transactions.
constexpr std::int64_t kUsualMsMax = 15 * 60'000;
constexpr std::int64_t kBriefMs = 250;
constexpr std::int64_t kLateMs = 1000;
constexpr std::int64_t kRecentMs = 60'000;
// These are PartitionQuery's answers.
constexpr std::int64_t kHoldIsBusy = -1;
enum Remainder : std::uint8_t { kNoneLeft, kBriskLeft, kSlowLeft, kSealIsUrgent };

// A number above 0 that names a transaction in all its partitions. A collision only delays a scale.
std::int64_t ticket_of(const TransactionName& name) {
    const std::uint64_t mixed =
        static_cast<std::uint64_t>(name.producer) * 0x9E3779B97F4A7C15 + static_cast<std::uint64_t>(name.number);
    return static_cast<std::int64_t>(mixed % INT64_MAX) + 1;
}

bool is_recent(const TopicTable::Memo::Commit& commit, std::int64_t now_ms) {
    return now_ms - commit.at_ms <= 2 * commit.took_ms + kRecentMs;
}

std::int64_t usual_ms(const TopicTable::Memo& memo, std::int64_t now_ms) {
    return is_recent({memo.longest_ms, memo.longest_at_ms}, now_ms) ? memo.longest_ms : 0;
}

void note_commit(TopicTable::Memo& memo, const OpenTransaction& open, std::int64_t now_ms) {
    const std::int64_t took_ms = std::clamp<std::int64_t>(now_ms - open.begun_ms, 0, kUsualMsMax);
    if (const std::int64_t usual = usual_ms(memo, now_ms); 2 * took_ms >= usual) {
        memo.longest_ms = std::max(took_ms, usual);
        memo.longest_at_ms = now_ms;
    }
    if (std::abs(now_ms - memo.pruned_at_ms) > kRecentMs) {
        std::erase_if(memo.last_commits, [now_ms](const auto& one) { return !is_recent(one.second, now_ms); });
        memo.pruned_at_ms = now_ms;
    }
    if (memo.last_commits.size() < Partitions::kTransactionsMax || memo.last_commits.contains(open.name.producer))
        memo.last_commits[open.name.producer] = {took_ms, now_ms};
}

// Such a transaction may be abandoned.
bool is_overdue(const OpenTransaction& open, std::int64_t expected_ms, std::int64_t now_ms) {
    return now_ms - open.begun_ms > expected_ms + expected_ms / 4 + kLateMs;
}

// A brisk producer commits much sooner than the slowest, so its commit would wait long in the successors. One that
// rests between its transactions may take turns with others on one thread, as in Flink. Those must all go the same
// way, or a waiting commit would block the transaction that it waits for.
bool is_brisk(const TopicTable::Memo& memo, const OpenTransaction& open) {
    const auto last = memo.last_commits.find(open.name.producer);
    if (last == memo.last_commits.end()) return false;
    const auto [took_ms, at_ms] = last->second;
    return took_ms < kBriefMs || (2 * took_ms < memo.longest_ms && 4 * (open.begun_ms - at_ms) < took_ms);
}

// Whether the transaction has a batch in a segment whose keys a newer, or an older, open segment shares.
bool shares_keys(const Partition& partition, const OpenTransaction& open, bool with_newer) {
    for (const OpenSegment& own : partition.open) {
        if (open.part_in(own.key) == nullptr) continue;
        for (const OpenSegment& other : partition.open) {
            if ((with_newer ? other.key > own.key : other.key < own.key) && other.keys.low < own.keys.high &&
                own.keys.low < other.keys.high)
                return true;
        }
    }
    return false;
}

bool needs_old_segments(const Partition& partition, const OpenTransaction& open) {
    return open.horizon < partition.open.back().key || shares_keys(partition, open, true);
}

bool awaits_seal(const Partition& partition, const OpenTransaction& open) {
    return shares_keys(partition, open, false) && !needs_old_segments(partition, open);
}

bool is_closing(const TopicTable& topics, std::string_view partition, MonotonicTime now) {
    const auto memo = topics.memos.find(partition);
    return memo != topics.memos.end() && memo->second.closing_since && now - *memo->second.closing_since < kClosingLife;
}

}  // namespace

TransactionOutcome TopicAdmission::begin_transaction(std::string_view partition_name, const TransactionName& name,
                                                     std::int32_t timeout_ms) {
    if (host_.stopped()) return {};
    const TopicTable& topics = table_.topics();
    const Partition* const partition = topics.admitted.find(partition_name);
    if (partition == nullptr) return {Status::kNoSuchSegment, fact(topics.newest)};
    if (!is_valid_name(name) || timeout_ms < 0) return {Status::kInvalidArgument};
    const auto open = partition->transactions.find(name.producer);
    const bool is_open = open != partition->transactions.end();
    if (is_open && open->second.name == name) return {Status::kOk, fact(topics.newest)};
    const auto producer = partition->producers.find(name.producer);
    if (producer != partition->producers.end() && !MR_MUTANT("topics.late_begin_opens") &&
        (name.number <= producer->second.transaction || name.epoch < producer->second.epoch)) {
        return {Status::kConditionFailed, fact(topics.newest), TransactionCheck::kOld};
    }
    if (!layout_of(partition_name, *partition, {}) || is_closing(topics, partition_name, clock_.now()))
        return {Status::kSealed, fact(topics.newest)};
    if (is_copy(table_.find(partition->open.front().name)->policy))
        return {Status::kInvalidArgument, fact(topics.newest)};
    if (!is_open && partition->transactions.size() >= Partitions::kTransactionsMax)
        return {Status::kConditionFailed, fact(topics.newest), TransactionCheck::kTooMany};
    TopicTable::Memo& memo = table_.topics().memos.find(partition_name)->second;
    TopicTable::Memo::Hold& hold = memo.hold;
    if (!is_open && clock_.now() < hold.until && !hold.passing.contains(ticket_of(name))) {
        const MonotonicTime limit = clock_.now() + std::min(kBeginWaitMax, std::chrono::milliseconds{timeout_ms / 4});
        hold.patient_until = std::min(hold.patient_until, limit);
        return {Status::kConditionFailed, fact(topics.newest), TransactionCheck::kTooMany};
    }
    if (const auto refused = host_.refusal()) return {*refused};
    if (is_open) admit_end(*partition, open->second, false);
    // Flink's pool of ids takes a new epoch for each transaction, and after a stall such an id would look brisk.
    if (producer != partition->producers.end() && name.epoch > producer->second.epoch)
        memo.last_commits.erase(name.producer);
    admit_partition_change(*partition,
                           {.kind = PartitionChange::Kind::kBegin, .transaction = name, .timeout_ms = timeout_ms});
    return {Status::kOk, done(host_.admitted())};
}

TransactionOutcome TopicAdmission::end_transaction(std::string_view partition_name, const TransactionName& name,
                                                   bool commit) {
    if (host_.stopped()) return {};
    const TopicTable& topics = table_.topics();
    const Partition* const partition = topics.admitted.find(partition_name);
    if (partition == nullptr) return {Status::kNoSuchSegment, fact(topics.newest)};
    if (!is_valid_name(name)) return {Status::kInvalidArgument};
    const auto known = partition->producers.find(name.producer);
    const Producer producer = known == partition->producers.end() ? Producer{} : known->second;
    const auto open = partition->transactions.find(name.producer);
    const bool is_open = open != partition->transactions.end();
    if (name.number < producer.transaction && !(is_open && MR_MUTANT("topics.old_end_counts")))
        return {Status::kOk, fact(topics.newest), TransactionCheck::kOld};
    const bool has_ended = name.number == producer.transaction && !is_open;
    const TransactionCheck check =
        has_ended && commit && !producer.has_committed ? TransactionCheck::kAborted : TransactionCheck::kDone;
    if (has_ended && name.epoch <= producer.epoch) return {Status::kOk, fact(topics.newest), check};
    if (const auto refused = host_.refusal()) return {*refused};
    if (is_open) {
        OpenTransaction transaction = open->second;
        const bool is_named = name.number <= transaction.name.number;
        transaction.name.epoch = std::max(transaction.name.epoch, name.epoch);
        if (is_named && commit) {
            TopicTable::Memo& memo = table_.topics().memos[std::string{partition_name}];
            // Stream readers would miss its records for now, and get later ones first.
            if (awaits_seal(*partition, transaction) && !MR_MUTANT("topics.commit_before_seal")) {
                if (!memo.diversion.commit_waits_since) memo.diversion.commit_waits_since = clock_.now();
                return {Status::kConditionFailed, fact(topics.newest), TransactionCheck::kTooMany};
            }
            note_commit(memo, transaction, host_.wall_ms(clock_.now()));
            if (transaction.first.number() >= 0 && transaction.first < partition->start)
                MR_LOG_WARN("a Kafka transaction commits without its deleted records", {"partition", partition_name});
        }
        const Lsn lsn = admit_end(*partition, std::move(transaction), is_named && commit);
        if (is_named) return {Status::kOk, done(lsn)};
    }
    using Kind = PartitionChange::Kind;
    const Kind kind = (has_ended ? producer.has_committed : commit) ? Kind::kCommit : Kind::kAbort;
    const std::optional<Lsn> lsn = admit_partition_change(*partition, {.kind = kind, .transaction = name});
    return {Status::kOk, lsn ? done(*lsn) : fact(topics.newest), check};
}

// Each segment with batches of the transaction gets an end, and all ends have one offset.
Lsn TopicAdmission::admit_end(const Partition& partition, OpenTransaction transaction, bool commit) {
    std::vector<std::shared_ptr<Segment>> segments;
    for (const OpenSegment& open : partition.open) {
        if (transaction.part_in(open.key) != nullptr) segments.push_back(table_.find(open.name));
    }
    if (segments.empty()) segments.push_back(table_.find(partition.open.front().name));
    EndFrame end{transaction.name,
                 commit,
                 segments.size() == 1 ? Piece::kWhole : Piece::kFirst,
                 partition.end,
                 std::max<std::int64_t>(host_.wall_ms(clock_.now()), 0),
                 transaction.first};
    Lsn lsn;
    for (const std::shared_ptr<Segment>& segment : segments) {
        if (const OpenTransaction::Part* const part = transaction.part_in(segment->key)) {
            end.distance = segment->topic->admitted.end.stored - part->first;
            end.event_bytes = part->event_bytes;
        }
        ByteBuffer frame;
        encode_end_frame(end, frame);
        const Bytes piece{nullptr, frame.view()};
        lsn = admit_frames(segment, topic_writer(), 0, {&piece, 1}, {{parse_frame(frame.view()).value()}, {}},
                           segment != segments.back());
        end.piece = Piece::kLater;
    }
    for (const std::shared_ptr<Segment>& segment : segments) admit_due_indexes(segment, false);
    return lsn;
}

std::int64_t TopicAdmission::hold_begins(std::string_view name, std::int64_t passing) {
    const Partition* const partition = table_.topics().admitted.find(name);
    if (partition == nullptr || partition->open.empty()) return 0;
    TopicTable::Memo::Hold& hold = table_.topics().memos[std::string{name}].hold;
    for (const auto& [producer, open] : partition->transactions) {
        if (hold.lasting.contains(ticket_of(open.name))) return kHoldIsBusy;
    }
    const MonotonicTime now = clock_.now();
    if (now >= hold.until) hold = {};
    if (now >= hold.patient_until) return kHoldIsBusy;
    hold.until = now + kHoldLife;
    if (hold.passing.size() < Partitions::kTransactionsMax) hold.passing.insert(passing);
    // The caller lets one after the other pass in all partitions.
    std::int64_t ticket = 0;
    for (const auto& [producer, open] : partition->transactions) {
        if (ticket == 0 || hold.passing.contains(ticket)) ticket = ticket_of(open.name);
    }
    return ticket;
}

void TopicAdmission::release_begins(std::string_view name, bool was_busy) {
    const auto memo = table_.topics().memos.find(name);
    if (memo == table_.topics().memos.end() || clock_.now() >= memo->second.hold.until) return;
    memo->second.hold = {};
    if (!was_busy) return;
    // An abandoned transaction thus costs the other producers one pause, however often a scale is tried.
    for (const auto& [producer, open] : table_.topics().admitted.find(name)->transactions)
        memo->second.hold.lasting.insert(ticket_of(open.name));
}

std::int64_t TopicAdmission::outlook(std::string_view name) {
    const Partition* const partition = table_.topics().admitted.find(name);
    if (partition == nullptr || partition->transactions.empty()) return 0;
    const std::int64_t now_ms = host_.wall_ms(clock_.now());
    const std::int64_t usual = usual_ms(table_.topics().memos[std::string{name}], now_ms);
    const auto is_late = [&](const auto& one) { return is_overdue(one.second, usual, now_ms); };
    return std::ranges::any_of(partition->transactions, is_late) ? kHoldIsBusy : 1;
}

std::int64_t TopicAdmission::divert(std::string_view name, bool takes_all) {
    const Partition* const partition = table_.topics().admitted.find(name);
    if (partition == nullptr || !has_successors(name, *partition)) return kNoneLeft;
    TopicTable::Memo& memo = table_.topics().memos[std::string{name}];
    const std::int64_t now_ms = host_.wall_ms(clock_.now());
    Remainder left = kNoneLeft;
    bool has_overdue = false;
    for (const auto& [producer, open] : partition->transactions) {
        if (!needs_old_segments(*partition, open)) continue;
        has_overdue = has_overdue || is_overdue(open, usual_ms(memo, now_ms), now_ms);
        const bool ends_soon =
            is_brisk(memo, open) && !is_overdue(open, memo.last_commits.at(producer).took_ms, now_ms);
        left = std::max(left, ends_soon ? kBriskLeft : kSlowLeft);
    }
    memo.hold = {};
    memo.diversion.takes_slow = !has_overdue;
    memo.diversion.takes_all = left != kSlowLeft && (takes_all || memo.diversion.takes_all);
    const bool is_urgent = clock_.now() - memo.diversion.commit_waits_since.value_or(clock_.now()) > kCommitPatience;
    return left == kNoneLeft && is_urgent ? kSealIsUrgent : left;
}

bool TopicAdmission::has_successors(std::string_view name, const Partition& partition) {
    const std::shared_ptr<const Layout> oldest = layout_of(name, partition, {});
    return oldest && *oldest != *layout_of(name, partition, partition.open.back().key);
}

bool TopicAdmission::is_diverted(std::string_view name, const Partition& partition,
                                 const OpenTransaction& transaction) {
    if (partition.open.size() == 1 || !has_successors(name, partition) || needs_old_segments(partition, transaction))
        return false;
    const TopicTable::Memo& memo = table_.topics().memos.find(name)->second;
    if (memo.diversion.takes_all || awaits_seal(partition, transaction)) return true;
    // A later transaction may stay open until this one has committed, so this one must not wait for it.
    const auto is_later_and_stays = [&](const auto& one) {
        return one.second.begun_ms > transaction.begun_ms && needs_old_segments(partition, one.second) &&
               !is_brisk(memo, one.second);
    };
    if (is_brisk(memo, transaction) || std::ranges::any_of(partition.transactions, is_later_and_stays)) return false;
    // Once a commit depends on the seal, the diversion goes on, also under a new owner.
    const auto waits = [&partition](const auto& one) { return awaits_seal(partition, one.second); };
    return memo.diversion.takes_slow || std::ranges::any_of(partition.transactions, waits);
}

bool TopicAdmission::end_transactions_in(const Segment& segment) {
    TopicTable& topics = table_.topics();
    const std::string& name = segment.topic->admitted.partition;
    const Partition* const partition = topics.admitted.find(name);
    if (partition == nullptr || partition->transactions.empty()) return true;
    // Only the coordinator may abort, because it may commit the other parts. New transactions wait for a moment
    // during a scale, and a stream that is being sealed refuses them.
    const std::shared_ptr<const Layout> newest = layout_of(name, *partition, partition->open.back().key);
    const auto blocks = [partition](const auto& one) { return needs_old_segments(*partition, one.second); };
    if (!newest || newest->has(segment.key))
        topics.memos[name].closing_since = clock_.now();
    else if (std::ranges::none_of(partition->transactions, blocks))
        return true;
    else if (!topics.memos[name].diversion.takes_slow && hold_begins(name, 0) == kHoldIsBusy)
        release_begins(name, true);
    if (MR_MUTANT("topics.scale_aborts")) {
        for (const auto& [id, open] : std::map{partition->transactions}) admit_end(*partition, open, false);
    }
    return partition->transactions.empty();
}

}  // namespace millrace::container
