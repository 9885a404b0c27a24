// SPDX-License-Identifier: Apache-2.0
//
// Goal: Kafka's clients and stream clients see exactly the records that were written, from every offset and position.
// A cleaner drops only what its rules allow, and an erasure leaves nothing of that in any file.
// Method: mix batches, records, events, transactions, truncations, cleanings, tiering and crashes by seed, and compare
// all reads with a plain list.
#include <gtest/gtest.h>

#include <map>

#include "common/telemetry/log.h"
#include "segmentstore/topics/testing/topic_rig.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::topics {
namespace {

class PartitionModel {
public:
    explicit PartitionModel(std::uint64_t seed) : rig_{seed} {
        if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
        rig_.world.enable_rare();
        rig_.cache_bytes = one_in(2) ? 64 * 1024 : 16 << 20;
        rig_.tiering.window_bytes = random_.between(4096, 256 * 1024);
        rig_.cleaning = {.erase_every = one_in(2) ? 0h : 20h,
                         .key_map_bytes = one_in(2) ? random_.between(100, 600) : 1 << 20,
                         .check_every = 10min,
                         .tail_bytes_min = one_in(2) ? 2000 : 1 << 20};
        if (seed % 3 == 0) rig_.cleaning.marked_records_max = 20;
        settings_ = {.compacts = one_in(2),
                     .retention_ms = one_in(3) ? 30 * kHourMs : -1,
                     .delete_retention_ms = one_in(2) ? 5 * kHourMs : 1000 * kHourMs,
                     .min_compaction_lag_ms = one_in(4) ? 3 * kHourMs : 0};
        has_compacted_ = settings_.compacts;
        rig_.start(settings_);
    }

    // Returns the first violation, or nothing.
    std::string run() {
        for (int steps = 0; steps < 40 && violation_.empty(); ++steps) {
            step();
            rig_.world.run_for(std::chrono::milliseconds{one_in(5) ? kHourMs : between(1, 3000)});
            if (one_in(6)) check_reads(false);
        }
        if (violation_.empty()) check_reads(true);
        if (violation_.empty()) erase();
        if (violation_.empty()) violation_ = rig_.history.replay_problem(rig_.world, *rig_.container);
        return violation_;
    }

private:
    static constexpr std::int64_t kHourMs = 3'600'000;
    struct Entry {
        TestRecord record;
        std::int64_t position = 0;
        std::int64_t stored_ms = 0;
        std::int64_t number = 0;  // in its value
        bool cleaned_away = false;
    };

    bool one_in(std::uint64_t n) { return random_.one_in(n); }
    std::int64_t between(std::int64_t low, std::int64_t high) {
        return low + static_cast<std::int64_t>(random_.between(0, static_cast<std::uint64_t>(high - low + 1)));
    }
    bool expect(bool holds, const std::string& what, std::int64_t at) {
        if (!holds && violation_.empty()) violation_ = what + " (" + std::to_string(at) + ")";
        return holds;
    }
    std::int64_t end() const { return std::ssize(list_); }
    Entry& at(std::int64_t offset) { return list_.at(static_cast<std::size_t>(offset)); }
    std::int64_t position_of(std::int64_t offset) {
        return offset == end() ? std::ssize(events_) : at(offset).position;
    }
    std::int64_t first_position() const { return rig_.frames().start.event.number(); }

    void step() {
        const std::int64_t choice = between(0, 99);
        if (choice < 52) return write(one_in(8));
        if (choice < 55) {
            // An hour ends a span, so this makes an index frame.
            for (int hours = 0; hours < 34; ++hours) {
                write(false, 1);
                rig_.world.run_for(1h);
            }
            return;
        }
        if (choice < 70) return truncate();
        if (choice < 77) return rig_.make_cold();
        if (choice < 85) return erase();
        if (choice < 97) {
            rig_.cleaner->erase();
            if (one_in(2)) rig_.world.run_for(std::chrono::milliseconds{between(45, 50)});
            rig_.world.run_until([left = between(0, 150)]() mutable { return left-- == 0; }, 1s);
            return one_in(3) ? truncate() : rig_.crash(random_.between(0, 3));
        }
        settings_.compacts = !settings_.compacts;
        has_compacted_ = true;
        rig_.configure(settings_);
    }

    TestRecords some_records(std::int64_t most, bool are_events) {
        TestRecords records;
        for (std::int64_t count = between(1, most); count > 0; --count) {
            const auto size = static_cast<std::size_t>(one_in(60) ? between(20'000, 300'000) : between(0, 40));
            TestRecord& record = records.emplace_back();
            record.value = "<v" + std::to_string(++numbers_) + ">" + std::string(size, '.');
            if (one_in(15)) record.value = "";
            if (are_events) continue;
            if (one_in(6)) record.value.reset();
            if (settings_.compacts || !one_in(5)) record.key = std::string(random_.between(0, 25), 'k');
            if (one_in(4)) record.header = std::to_string(numbers_);
            record.timestamp = rig_.now_ms() + between(-50, one_in(20) ? 500 : 0) * kHourMs;
        }
        return records;
    }

    void write(bool crashes, std::int64_t most = 8) {
        const bool are_events = !settings_.compacts && one_in(3);
        TestRecords records = some_records(most, are_events);
        const std::string frames = are_events ? as_events(records) : as_record_frames(records);
        const bool is_batch = !are_events && !one_in(4);
        std::string transaction;
        if (!is_batch && one_in(3)) {
            transaction =
                TopicRig::kName + std::string{"#transaction."} + std::to_string(numbers_) + std::string(32, 'a');
            rig_.commit(rig_.container->create(transaction, {}));
            rig_.commit(rig_.append(frames, transaction));
            rig_.world.run_for(5ms);
        }
        container::Outcome outcome;
        const auto keep = [&outcome](const auto& given) { outcome = {given.status, given.depends_on}; };
        if (is_batch)
            keep(rig_.container->topics().produce(TopicRig::kName,
                                                  as_batch(records, kafka::Compression(between(0, 4)))));
        else if (transaction.empty())
            keep(rig_.append(frames));
        else
            keep(rig_.container->merge(TopicRig::kName, transaction));
        const std::int64_t now_ms = rig_.now_ms();
        const std::int64_t stamp_ms = rig_.segment()->topic->admitted.end.stamp_ms;
        expect(!are_events || now_ms - stamp_ms <= 1, "events get an old time", end());
        if (crashes) {
            rig_.log->hold(true);
            rig_.world.run_for(5ms);
            rig_.crash(random_.between(0, 3));
            if (rig_.frames().end.offset.number() == end()) return;
        } else {
            rig_.commit(outcome);
        }
        std::int64_t number = numbers_ - std::ssize(records);
        for (TestRecord& record : records) {
            record.offset = end();
            if (are_events) record.timestamp = stamp_ms;
            list_.push_back({record, std::ssize(events_), now_ms, ++number});
            events_ += as_events({&record, 1});
        }
    }

    void truncate() {
        const std::int64_t offset = between(start_, one_in(8) ? end() : (2 * start_ + end()) / 3);
        if (one_in(3)) {
            const Answer answer =
                rig_.world.run([&] { return Partitions::truncate(rig_.container, TopicRig::kName, offset); });
            expect(answer.status == Status::kOk && answer.start_offset == offset, "DeleteRecords fails", offset);
            start_ = offset;
            return;
        }
        // A position inside a record truncates all of it.
        const std::int64_t position = position_of(offset) - (one_in(3) ? between(1, 7) : 0);
        if (position <= first_position()) return;
        const TopicCut cut = rig_.cut_at(position);
        if (cut.event.number() < position) return;  // a cleaning has overtaken the lookup
        // Reads that wait for long-term storage must notice the truncation.
        rig_.storage.hold_reads(true);
        int reads = 2;
        rig_.world.spawn([&, from = between(start_, offset)]() -> Task<void> {
            const Fetched fetched = co_await rig_.fetching({from, 1 << 20});
            expect(fetched.status == (from < start_ ? Status::kOutOfRange : Status::kOk), "a fetch misses a cut", from);
            --reads;
        });
        rig_.world.spawn([&, from = position - 1]() -> Task<void> {
            const container::ReadOutcome read = co_await rig_.reading(from, 1000);
            expect((read.status == container::ReadStatus::kTruncated) == (from < first_position()),
                   "a read misses a cut", from);
            --reads;
        });
        rig_.world.run_for(1ms);
        rig_.commit(rig_.container->topics().truncate_topic(*rig_.segment(), cut));
        start_ = std::max(start_, cut.offset.number());
        expect(cut.offset.number() == offset || has_compacted_, "a cut has the wrong offset", position);
        rig_.storage.hold_reads(false);
        MR_CHECK(rig_.world.run_until([&] { return reads == 0; }, 1min));
    }

    void erase() {
        rig_.erase();
        // The erasure covers what was dropped before it.
        const std::string files = rig_.files();
        learn_cleanings();
        std::map<std::int64_t, std::int64_t> offsets;
        std::map<std::string, std::int64_t> newest;
        for (const Entry& entry : list_) {
            offsets[entry.number] = entry.record.offset;
            if (entry.record.key) newest[*entry.record.key] = entry.record.offset;
        }
        const bool is_all_clean = settings_.compacts && settings_.min_compaction_lag_ms == 0;
        const auto is_deleted = [&](const TestRecord& record) {
            return record.offset < start_ || (is_all_clean && (!record.key || newest[*record.key] > record.offset));
        };
        for (std::int64_t offset = start_; offset < end(); ++offset)
            expect(at(offset).cleaned_away || !is_deleted(at(offset).record), "a replaced record stays", offset);
        for (std::size_t found = files.find("<v"); found != std::string::npos; found = files.find("<v", found + 1)) {
            char* behind = nullptr;
            const auto offset = offsets.find(std::strtoll(files.c_str() + found + 2, &behind, 10));
            if (*behind == '>' && offset != offsets.end())
                expect(!is_deleted(at(offset->second).record), "a file has an erased record", offset->second);
        }
    }

    bool may_be_cleaned_away(const Entry& entry) {
        const TestRecord& record = entry.record;
        const std::int64_t age_ms = rig_.now_ms() - entry.stored_ms;
        if (!has_compacted_ || entry.position >= first_position()) return false;
        if (!record.key || (!record.value && age_ms >= settings_.delete_retention_ms)) return true;
        return std::any_of(list_.begin() + record.offset + 1, list_.end(),
                           [&](const Entry& later) { return later.record.key == record.key; });
    }

    // Reads all records once, and accepts those as cleaned away that a cleaner may have dropped.
    void learn_cleanings() {
        rig_.world.run_for(10s);
        std::vector<bool> is_there(list_.size());
        for (std::int64_t offset = start_; offset < end();) {
            const Result<Consumed> consumed = consume(rig_.fetch(offset).pieces);
            if (!expect(consumed && consumed->next_offset > offset, "a consumer gets stuck", offset)) return;
            for (const TestRecord& record : consumed->records)
                is_there.at(static_cast<std::size_t>(record.offset)) = true;
            offset = consumed->next_offset;
        }
        std::map<std::string, std::int64_t> kept;
        for (std::int64_t offset = start_; offset < end(); ++offset) {
            Entry& entry = at(offset);
            const std::optional<std::string>& key = entry.record.key;
            if (entry.position < first_position()) {
                expect(has_compacted_ && rig_.now_ms() - entry.stored_ms >= settings_.min_compaction_lag_ms,
                       "stream clients lose a record too early", offset);
            }
            if (is_there[static_cast<std::size_t>(offset)]) {
                expect(!entry.cleaned_away, "a record comes back", offset);
                if (key) kept[*key] = offset;
            } else if (!std::exchange(entry.cleaned_away, true)) {
                expect(may_be_cleaned_away(entry), "a record is lost", offset);
                expect(!key || !kept.contains(*key), "an old value outlives a newer one", offset);
            }
        }
    }

    void check_reads(bool everywhere) {
        learn_cleanings();
        const Description described = Partitions::describe(*rig_.container, TopicRig::kName);
        expect(described.start_offset == start_ && described.end_offset == end(), "the offsets are wrong", start_);
        expect(first_position() >= position_of(start_), "stream clients see a truncated record", start_);
        for (const std::int64_t outside : {start_ - 1, end() + 1})
            expect(rig_.fetch(outside).status == Status::kOutOfRange, "a fetch outside succeeds", outside);
        for (std::int64_t offset = start_; offset <= end() && violation_.empty(); ++offset) {
            if (!everywhere && offset > start_ && !one_in(8)) continue;
            check_fetch(offset, static_cast<std::size_t>(between(0, 600)));
            check_read(position_of(offset), static_cast<std::size_t>(between(1, 300)));
            if (offset < end()) check_read(between(position_of(offset), position_of(offset + 1)), 50);
            if (one_in(4)) check_lookups(offset);
        }
        const auto length = static_cast<std::size_t>(between(1000, 200'000));
        for (std::int64_t position = first_position(); position < std::ssize(events_) && violation_.empty();)
            position += check_read(position, length);
        std::int64_t latest_ms = -1;
        for (std::int64_t offset = start_; offset < end(); ++offset) {
            if (!at(offset).cleaned_away) latest_ms = std::max(latest_ms, at(offset).record.timestamp);
        }
        check_time(rig_.world.run([&] { return Partitions::find_latest_time(rig_.container, TopicRig::kName); }),
                   latest_ms);
    }

    void check_fetch(std::int64_t offset, std::size_t bytes_max) {
        const Fetched fetched = rig_.fetch(offset, bytes_max);
        const Result<Consumed> consumed = consume(fetched.pieces);
        if (!expect(fetched.status == Status::kOk && consumed, "a fetch fails", offset)) return;
        expect(offset == end() ? fetched.bytes == 0 : consumed->next_offset > offset, "a fetch is stuck", offset);
        expect(fetched.bytes <= bytes_max || consumed->batches == 1, "a fetch is too large", offset);
        TestRecords wanted;
        const std::int64_t first = consumed->records.empty() ? offset : consumed->records.front().offset;
        for (std::int64_t next = std::max(start_, std::min(first, offset)); next < consumed->next_offset; ++next) {
            if (!at(next).cleaned_away) wanted.push_back(at(next).record);
        }
        expect(consumed->records == wanted, "a fetch has other records", offset);
    }

    // Returns the number of bytes read.
    std::int64_t check_read(std::int64_t position, std::size_t length) {
        using enum container::ReadStatus;
        const container::ReadOutcome read = rig_.read(position, length);
        const std::string bytes = TopicRig::bytes_of(read);
        const auto wanted = position < first_position() ? kTruncated : position < std::ssize(events_) ? kData : kNotYet;
        if (!expect(read.status == wanted, "a read has the wrong status", position) || wanted != kData) return 0;
        expect(!bytes.empty() && bytes.size() <= length &&
                   events_.compare(static_cast<std::size_t>(position), bytes.size(), bytes) == 0,
               "a read has other bytes", position);
        expect(read.at_tail == (position + std::ssize(bytes) == std::ssize(events_)), "at_tail is wrong", position);
        return std::ssize(bytes);
    }

    void check_lookups(std::int64_t offset) {
        const Position found =
            rig_.world.run([&] { return Partitions::position_of(rig_.container, TopicRig::kName, offset); });
        const bool is_visible = position_of(offset) >= first_position();
        expect(found.event_position == (is_visible ? std::optional{position_of(offset)} : std::nullopt),
               "an offset has the wrong position", offset);
        const std::int64_t time_ms = (offset < end() ? at(offset).record.timestamp : rig_.now_ms()) + between(0, 1);
        check_time(rig_.world.run([&] { return Partitions::find_time(rig_.container, TopicRig::kName, time_ms); }),
                   time_ms);
    }

    void check_time(const Found& found, std::int64_t time_ms) {
        const auto first = std::find_if(list_.begin() + start_, list_.end(), [&](const Entry& entry) {
            return !entry.cleaned_away && entry.record.timestamp >= time_ms;
        });
        const TestRecord wanted = first == list_.end() ? TestRecord{.timestamp = -1, .offset = -1} : first->record;
        expect(found.status == Status::kOk && found.offset == wanted.offset && found.timestamp_ms == wanted.timestamp,
               "a search by time finds another record", time_ms);
    }

    TopicRig rig_;
    Random& random_ = rig_.world.random();
    PartitionSettings settings_;
    bool has_compacted_ = false;
    std::vector<Entry> list_;  // indexed by offset
    std::string events_;
    std::int64_t start_ = 0;
    std::int64_t numbers_ = 0;
    std::string violation_;
};

class PartitionModelTest : public sim::SeededTest {};

TEST_P(PartitionModelTest, AgreesWithAPlainList) { EXPECT_EQ(PartitionModel{seed()}.run(), ""); }

INSTANTIATE_TEST_SUITE_P(Seeds, PartitionModelTest, sim::seeds(20), sim::seed_name);

class PartitionMutants : public ::testing::TestWithParam<const char*> {};

TEST_P(PartitionMutants, IsCaught) {
    const sim::ScopedMutant mutant{GetParam()};
    std::uint64_t seed = 1;
    while (seed <= 100 && PartitionModel{seed}.run().empty()) ++seed;
    EXPECT_LE(seed, 100u);
}

INSTANTIATE_TEST_SUITE_P(Mistakes, PartitionMutants,
                         ::testing::Values("topics.cleans_within_lag", "topics.cut_keeps_last_record",
                                           "topics.fetches_truncated", "topics.cut_batch_stays",
                                           "topics.null_is_no_event", "topics.tombstone_goes_at_once"));

}  // namespace
}  // namespace millrace::topics
