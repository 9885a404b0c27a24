// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/kafka_checkers.h"

#include <algorithm>
#include <charconv>

#include "common/base/crc32c.h"
#include "common/model/offset_gap.h"
#include "common/model/topic.h"
#include "common/sim/probes.h"

namespace millrace::testing {
namespace {

std::string place_name(std::int32_t partition, std::int64_t offset) {
    return "offset " + std::to_string(offset) + " of partition " + std::to_string(partition);
}

// 0 unless the text begins with a number.
std::uint64_t leading_number(std::string_view text) {
    std::uint64_t number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number);
    return number;
}

std::uint64_t accepted_losses() { return sim::probe_count("ledger.loss_accepted"); }

}  // namespace

void Violations::add(const std::string& who, const std::string& what) {
    if (text_.size() > 1000) return;
    const auto now = clock_.now().time_since_epoch() / std::chrono::milliseconds{1};
    text_ += "at " + std::to_string(now) + " ms, " + who + ": " + what + "\n";
}

TopicChecker::TopicChecker(Violations& violations, std::int32_t partitions)
    : violations_{violations}, partitions_(partitions), losses_before_{accepted_losses()} {}

// The origin decides all bytes, so the checker need not keep them.
std::string TopicChecker::value_of(const Origin& origin) {
    std::string value = origin.to_string() + " ";
    const std::uint32_t hash = crc32c(as_bytes(value));
    return value.append(hash / 64 % (hash % 64 == 0 ? 30'000 : 200), static_cast<char>('a' + hash % 26));
}

TopicChecker::Origin TopicChecker::origin_of(std::string_view value) {
    const std::size_t space = value.find(' ');
    return {std::string{value.substr(0, space)}, leading_number(value.substr(space + 1))};
}

bool TopicChecker::was_written(std::string_view value) {
    const Origin origin = origin_of(value);
    return origin.sequence > 0 && origin.sequence <= written_[origin.writer] && value == value_of(origin);
}

std::string TopicChecker::next_value(const std::string& writer) {
    ++values_;
    return value_of({writer, ++written_[writer]});
}

std::string TopicChecker::key_of(std::string_view value) {
    const std::string writer = origin_of(value).writer;
    return writer.find('.') == std::string::npos ? writer : writer + "." + std::to_string(value.size() % 6);
}

bool TopicChecker::is_in_prelude(std::int64_t offset) {
    return offset > kOffsetAfterPrelude / 2 && offset < kOffsetAfterPrelude;
}

std::int64_t TopicChecker::will_delete_before(std::int32_t partition, std::int64_t offset) {
    partitions_.at(partition).start_max = std::max(partitions_.at(partition).start_max, offset);
    if (!is_in_prelude(offset)) return offset;
    const auto& records = partitions_[partition].records;
    const auto kept = records.lower_bound(offset);
    return kept == records.begin() ? 0 : std::prev(kept)->first + 1;
}

void TopicChecker::saw_producer_id(const std::string& who, std::int64_t id) {
    if (!producer_ids_.insert(id).second) violations_.add(who, "producer id " + std::to_string(id) + " is in use");
}

void TopicChecker::saw_record(const std::string& who, std::int32_t partition, std::int64_t offset,
                              std::string_view value) {
    const std::string place = place_name(partition, offset);
    if (!was_written(value)) return violations_.add(who, place + " holds a value that nobody wrote");
    const Origin origin = origin_of(value);
    Partition& state = partitions_.at(partition);
    if (const Origin& first = state.records.try_emplace(offset, origin).first->second; first != origin)
        violations_.add(who, place + " names two records: " + first.to_string() + " and " + origin.to_string());
    if (const std::string& first = places_.try_emplace(origin, place).first->second; first != place)
        violations_.add(who, "record " + origin.to_string() + " has two offsets: " + first + " and " + place);
    state.known.end = std::max(state.known.end, offset + 1);
    for (const auto& [to, from] : state.skips) {
        if (from <= offset && offset < to) violations_.add(who, "a fetch skipped " + place);
    }
}

void TopicChecker::saw_skip(const std::string& who, std::int32_t partition, std::int64_t from, std::int64_t to) {
    Partition& state = partitions_.at(partition);
    const auto later = state.records.lower_bound(to);
    const std::int64_t end = later == state.records.begin() ? from : std::prev(later)->first + 1;
    // Each accepted loss explains one gap in a partition.
    const std::size_t gaps = state.skips.size() + (state.skips.contains(to) ? 0 : 1);
    if (gaps > accepted_losses() - losses_before_ || end > from || to - end < kRecoveryOffsetGap)
        return violations_.add(who, "a fetch skipped " + place_name(partition, from));
    std::int64_t& first = state.skips.try_emplace(to, from).first->second;
    first = std::min(first, from);
}

void TopicChecker::saw_event(const std::string& who, std::string_view value) {
    if (!was_written(value)) return violations_.add(who, "nobody wrote the event " + std::string{value.substr(0, 30)});
    const Origin origin = origin_of(value);
    if (forgotten_.contains(origin)) return;
    Reader& reader = readers_[who];
    optional_.erase(origin);
    if (!reader.seen.insert(origin).second)
        return violations_.add(who, "record " + origin.to_string() + " comes twice");
    std::uint64_t& last = reader.last[key_of(value)];
    if (last > origin.sequence)
        violations_.add(who, "record " + origin.to_string() + " follows " + std::to_string(last) + " of its key");
    last = std::max(last, origin.sequence);
}

std::int64_t TopicChecker::first_unseen(const std::string& who, std::int32_t partition) {
    for (const auto& [offset, origin] : partitions_.at(partition).records) {
        if (!optional_.contains(origin) && !readers_[who].seen.contains(origin)) return offset;
    }
    return INT64_MAX;
}

void TopicChecker::forget_deleted() {
    for (const Partition& partition : partitions_) {
        for (const auto& [offset, origin] : partition.records) {
            if (offset < partition.start_max && optional_.insert(origin).second) forgotten_.insert(origin);
        }
    }
}

bool TopicChecker::has_seen_all(const std::string& who) {
    return readers_[who].seen.size() + optional_.size() == values_;
}

void TopicChecker::check_has_seen_all(const std::string& who) {
    for_each_kept([&](const Origin& origin) {
        if (!readers_[who].seen.contains(origin)) violations_.add(who, "record " + origin.to_string() + " never came");
    });
}

void TopicChecker::for_each_kept(const std::function<void(const Origin&)>& visit) const {
    for (const auto& [writer, count] : written_) {
        for (Origin origin{writer, 1}; origin.sequence <= count; ++origin.sequence) {
            if (!optional_.contains(origin)) visit(origin);
        }
    }
}

void TopicChecker::saw_start(const std::string& who, std::int32_t partition, Bounds before, std::int64_t start) {
    Partition& state = partitions_.at(partition);
    // The first answer says where a converted stream begins.
    if (state.start_max == 0 && is_in_prelude(start - 1)) state.start_max = start;
    if (start < before.start)
        violations_.add(
            who, "the start goes back from " + std::to_string(before.start) + " to " + place_name(partition, start));
    if (start > state.start_max)
        violations_.add(who, "nobody deleted the records before " + place_name(partition, start));
    state.known.start = std::max(state.known.start, start);
}

void TopicChecker::saw_end(const std::string& who, std::int32_t partition, Bounds before, std::int64_t end) {
    if (end < before.end)
        violations_.add(who,
                        "the end goes back from " + std::to_string(before.end) + " to " + place_name(partition, end));
    Bounds& known = partitions_.at(partition).known;
    known.end = std::max(known.end, end);
}

void TopicChecker::saw_out_of_range(const std::string& who, std::int32_t partition, std::int64_t offset) {
    if (offset >= partitions_.at(partition).start_max)
        violations_.add(who, "a wrong OFFSET_OUT_OF_RANGE for " + place_name(partition, offset));
}

void TopicChecker::check_order_and_losses() {
    std::map<std::string, std::uint64_t> last;
    for (const Partition& partition : partitions_) {
        for (const auto& [offset, origin] : partition.records) {
            if (std::exchange(last[origin.writer], origin.sequence) > origin.sequence)
                violations_.add("the checker",
                                "record " + origin.to_string() + " is out of order at " + places_[origin]);
        }
    }
    for_each_kept([&](const Origin& origin) {
        if (!places_.contains(origin)) violations_.add("the checker", "record " + origin.to_string() + " is lost");
    });
}

GroupChecker::GroupChecker(Violations& violations, const Clock& clock, std::int32_t partitions)
    : violations_{violations}, clock_{clock}, known_{0, std::vector<Floor>(partitions)} {}

void GroupChecker::saw_generation(const std::string& who, const Known& before, std::int32_t generation) {
    if (generation < before.generation) {
        violations_.add(who, "the generation goes back from " + std::to_string(before.generation) + " to " +
                                 std::to_string(generation));
    }
    known_.generation = std::max(known_.generation, generation);
}

void GroupChecker::saw_share(const std::string& member, std::int32_t generation, std::int32_t partition) {
    const std::string& first = owners_.try_emplace({generation, partition}, member).first->second;
    if (first == member) return;
    violations_.add(member, first + " also owns partition " + std::to_string(partition) + " in generation " +
                                std::to_string(generation));
}

std::uint64_t GroupChecker::will_commit(std::int32_t partition, std::int64_t offset, std::int32_t generation) {
    commits_.push_back({partition, offset, generation});
    return commits_.size();
}

void GroupChecker::saw_acknowledged(const std::string& who, std::uint64_t number) {
    Commit& commit = commits_.at(number - 1);
    if (commit.was_refused) violations_.add(who, "the refused commit " + std::to_string(number) + " has taken effect");
    if (!commit.last_rival) commit.last_rival = commits_.size();
    Floor& floor = known_.floors.at(commit.partition);
    floor = {std::max(floor.commit, number), std::max(floor.generation, commit.generation)};
}

void GroupChecker::saw_refused(const std::string& who, std::uint64_t number) {
    Commit& commit = commits_.at(number - 1);
    commit.was_refused = true;
    if (commit.last_rival) saw_acknowledged(who, number);
}

// A commit without a reply may take effect at any later time, but not after one of a newer generation.
void GroupChecker::saw_offset(const std::string& who, std::int32_t partition, const Known& before, std::int64_t offset,
                              std::string_view metadata) {
    const Floor floor = before.floors.at(partition);
    const std::string lost = "commit " + std::to_string(floor.commit) + " is lost: the group stands at ";
    if (offset < 0) {
        if (floor.commit > 0) violations_.add(who, lost + place_name(partition, offset));
        return;
    }
    const std::uint64_t number = leading_number(metadata);
    const Commit* const commit = number > 0 && number <= commits_.size() ? &commits_[number - 1] : nullptr;
    if (commit == nullptr || commit->partition != partition || commit->offset != offset)
        return violations_.add(who, "nobody committed " + place_name(partition, offset));
    if (commit->last_rival.value_or(floor.commit) < floor.commit || commit->generation < floor.generation)
        violations_.add(who, lost + place_name(partition, offset) + ", from commit " + std::to_string(number));
    saw_acknowledged(who, number);
}

std::int64_t GroupChecker::committed(std::int32_t partition) const {
    const std::uint64_t number = known_.floors.at(partition).commit;
    return number == 0 ? -1 : commits_[number - 1].offset;
}

void GroupChecker::saw_heartbeat(const std::string& member, std::int32_t generation, MonotonicTime sent) {
    if (!is_steady()) session_.reset();
    heartbeats_[member] = {generation, sent};
}

bool GroupChecker::is_formed(std::size_t members) const {
    return heartbeats_.size() == members && std::ranges::count(known_.floors, 0u, &Floor::commit) == 0 &&
           std::ranges::all_of(heartbeats_,
                               [&](const auto& one) { return one.second.generation == known_.generation; });
}

void GroupChecker::saw_rebalance(const std::string& member, const std::string& sign) {
    if (is_steady()) violations_.add(member, "a rebalance (" + sign + "), although no member has missed its session");
}

// The margin covers a coordinator whose clock runs fast.
bool GroupChecker::is_steady() const {
    return session_ && std::ranges::all_of(heartbeats_, [&](const auto& one) {
               return clock_.now() - one.second.sent < *session_ * 9 / 10;
           });
}

}  // namespace millrace::testing
