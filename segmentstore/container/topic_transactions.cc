// SPDX-License-Identifier: Apache-2.0
//
// The part of TopicAdmission that begins and ends Kafka's transactions (docs/formats/topics.md, "Transactions").
#include <algorithm>
#include <utility>

#include "common/model/copy.h"
#include "common/runtime/mutant.h"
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
// A begin waits this long beyond the expected end of the open transactions.
constexpr std::int64_t kBeginSlackMs = 5000;
// By default, Kafka's Java producer fails a call that blocks for a minute.
constexpr std::int64_t kBeginWaitMsMax = 45'000;
constexpr std::int64_t kHoldIsBusy = -1;
constexpr std::int64_t kHoldIsDue = -2;

// A number above 0 that names a transaction in all its partitions. A collision only delays a scale.
std::int64_t ticket_of(const TransactionName& name) {
    const std::uint64_t mixed =
        static_cast<std::uint64_t>(name.producer) * 0x9E3779B97F4A7C15 + static_cast<std::uint64_t>(name.number);
    return static_cast<std::int64_t>(mixed % INT64_MAX) + 1;
}

void note_duration(TopicTable::Memo& memo, std::int64_t begun_ms, std::int64_t now_ms) {
    const bool is_stale = now_ms - memo.longest_at_ms > 2 * memo.longest_ms + kBeginWaitMsMax;
    if (now_ms - begun_ms < memo.longest_ms && !is_stale) return;
    memo.longest_ms = std::max<std::int64_t>(now_ms - begun_ms, 0);
    memo.longest_at_ms = now_ms;
}

// The time that the open transactions still need if they take as long as recent ones. It is 0 if one is overdue, and
// may be abandoned. A partition without any may be held for those of another.
std::int64_t expected_rest_ms(const Partition& partition, const TopicTable::Memo& memo, std::int64_t now_ms) {
    std::int64_t most = partition.transactions.empty() ? memo.longest_ms : 1;
    for (const auto& [producer, open] : partition.transactions) {
        const std::int64_t rest = open.begun_ms + memo.longest_ms - now_ms;
        if (rest < -kBeginSlackMs || memo.longest_ms == 0) return 0;
        most = std::max(most, rest);
    }
    return most;
}

// The wait counts towards the transaction's timeout. A long wait must also promise success.
std::chrono::milliseconds patience_of_begin(std::int64_t timeout_ms, std::int64_t longest_ms, std::int64_t rest_ms) {
    const std::int64_t least = std::min(kBeginSlackMs, timeout_ms / 4);
    const std::int64_t most = std::clamp((timeout_ms - longest_ms) / 2, least, kBeginWaitMsMax);
    return std::chrono::milliseconds{rest_ms > most ? least : std::min(rest_ms + least, most)};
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
        const std::int64_t rest_ms = expected_rest_ms(*partition, memo, host_.wall_ms(clock_.now()));
        const MonotonicTime limit = clock_.now() + patience_of_begin(timeout_ms, memo.longest_ms, rest_ms);
        hold.patient_until = std::min(hold.patient_until, limit);
        return {Status::kConditionFailed, fact(topics.newest), TransactionCheck::kTooMany};
    }
    if (const auto refused = host_.refusal()) return {*refused};
    if (is_open) admit_end(*partition, open->second, false);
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
        if (is_named && commit)
            note_duration(table_.topics().memos[std::string{partition_name}], transaction.begun_ms,
                          host_.wall_ms(clock_.now()));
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
    TopicTable::Memo& memo = table_.topics().memos[std::string{name}];
    TopicTable::Memo::Hold& hold = memo.hold;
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
    if (ticket == 0 || !hold.passing.contains(ticket)) return ticket;
    const std::int64_t rest_ms = expected_rest_ms(*partition, memo, host_.wall_ms(now));
    return rest_ms > 0 && rest_ms <= kBeginWaitMsMax ? kHoldIsDue : ticket;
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

bool TopicAdmission::end_transactions_in(const Segment& segment) {
    TopicTable& topics = table_.topics();
    const std::string& name = segment.topic->admitted.partition;
    const Partition* const partition = topics.admitted.find(name);
    if (partition == nullptr || partition->transactions.empty()) return true;
    // Only the coordinator may abort, because it may commit the other parts. New transactions wait for a moment
    // during a scale, and a stream that is being sealed refuses them.
    const std::shared_ptr<const Layout> newest = layout_of(name, *partition, partition->open.back().key);
    if (!newest || newest->has(segment.key))
        topics.memos[name].closing_since = clock_.now();
    else if (hold_begins(name, 0) == kHoldIsBusy)
        release_begins(name, true);
    if (MR_MUTANT("topics.scale_aborts")) {
        for (const auto& [id, open] : std::map{partition->transactions}) admit_end(*partition, open, false);
    }
    return partition->transactions.empty();
}

}  // namespace millrace::container
