// SPDX-License-Identifier: Apache-2.0
//
// Goal: whatever scales and transactions a partition goes through, Kafka's consumers see its records at their offsets,
// and stream clients see the committed ones in the segments of their keys.
// Method: a seed mixes batches, retries, events, both kinds of transaction, the steps of scales and rolls, truncations,
// erasures, shelves and crashes. Some seeds use a compacted topic, or a mirror's copy. All reads are compared with
// plain lists, and the final state with a replay of the whole log. A *mix* gives each kind of step a random weight,
// often 0, because some faults need a long run of a few kinds. It also takes long-term storage away.
#include <gtest/gtest.h>

#include <cmath>
#include <deque>
#include <map>

#include "common/model/copy.h"
#include "common/model/routing_hash.h"
#include "common/telemetry/log.h"
#include "segmentstore/state/frame_walks.h"
#include "segmentstore/topics/cut_queries.h"
#include "segmentstore/topics/record_places.h"
#include "segmentstore/topics/testing/elastic_rig.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::topics {
namespace {

class ElasticModel {
public:
    explicit ElasticModel(std::uint64_t seed)
        : rig_{seed},
          kind_{seed % 8 == 0   ? kCopy
                : seed % 4 == 3 ? kCompacted
                                : kScaling},
          scales_{kind_ == kScaling || seed % 8 == 7} {
        if (std::getenv("MILLRACE_SEED") == nullptr) log_line::set_level(log_line::Level::kError);
        rig_.cache_bytes = one_in(2) ? 64 * 1024 : 16 << 20;
        rig_.tiering.sealed_kept = 0;
        rig_.tiering.shelf_rows_min = 1;
        rig_.cleaning = {.erase_every = 0h,
                         .key_map_bytes = one_in(2) ? 300u : 1u << 20,
                         .check_every = 10min,
                         .tail_bytes_min = 2000};
        if (seed % 3 != 0) rig_.cleaning.marked_records_max = seed % 3 == 1 ? 0 : 30;
        rig_.settings = {.compacts = kind_ == kCompacted, .delete_retention_ms = INT32_MAX};
        rig_.keys = {0.25, 0.75};
        rig_.open();
        plans_.push_back({ElasticRig::kName, 0, rig_.keys});
        create_next();
    }

    ElasticModel& mixed() {
        const auto draw = [this](bool applies, std::int64_t weight_max, const std::function<void()>& one) {
            if (applies && !one_in(3)) mix_.insert(mix_.end(), static_cast<std::size_t>(between(1, weight_max)), one);
        };
        const bool is_own = kind_ != kCopy;
        mix_.emplace_back([=, this] { is_own ? transact() : copy(); });
        draw(is_own, 30, [this] { transact(); });
        // Other transactions stay open meanwhile.
        draw(is_own, 12, [this] { transact(senders_.back()); });
        draw(is_own, 3, [this] { produce(senders_.front()); });
        draw(is_own, 3, [this] { write_events(); });
        draw(scales_, 6, [this] { scale(); });
        draw(true, 3, [this] { truncate(); });
        draw(true, 2, [this] { delete_records(); });
        draw(true, 2, [this] { delete_before(between(std::max(start_, end_ - 3), end_)); });
        draw(true, 3, [this] { erase(); });
        draw(true, 1, [this] { rig_.make_cold(); });
        draw(true, 2, [this] { clean_without_storage(); });
        return *this;
    }

    // Mixes the controller's cuts at offsets in, also those of both retentions.
    std::string run_with_offset_cuts() {
        cuts_at_offsets_ = true;
        return run();
    }
    // Scales send new transactions to their successors.
    ElasticModel& diverting() {
        diverts_ = true;
        return *this;
    }
    ElasticModel& with_lookups() {
        looks_up_ = true;
        return *this;
    }
    // Returns the first violation, or nothing.
    std::string run() {
        for (int steps = 0; steps < 90 && violation_.empty(); ++steps) {
            if (cuts_at_offsets_ && one_in(8)) one_in(2) ? retain() : cut_at_offset(between(start_, end_));
            ends_at_.emplace_back(rig_.now_ms(), end_);
            mix_.empty() ? step() : any_of(mix_)();
            rig_.world.run_for(one_in(12) ? 20min : 3ms);
            if (one_in(20)) check(false);
        }
        if (violation_.empty()) check(true);
        if (violation_.empty()) erase();
        if (violation_.empty()) violation_ = rig_.history.replay_problem(rig_.world, *rig_.container);
        ::testing::Test::RecordProperty("digest", std::to_string(rig_.world.digest()));
        return violation_;
    }

private:
    using Outcome = container::Outcome;
    enum Kind : std::uint8_t { kScaling, kCompacted, kCopy };
    enum class Fate : std::uint8_t { kCommitted, kOpen, kAborted, kEnd };
    struct Entry {
        TestRecord record;
        Fate fate = Fate::kCommitted;
        std::size_t segment = 0;
    };
    struct Event {
        std::int64_t end = 0;      // its position
        std::int64_t offset = 0;   // of its record
        std::int64_t visible = 0;  // the offset of its record, or of its commit
    };
    struct Part {
        std::string name;
        std::int32_t number = 0;
        KeyRange keys;
        bool sealed = false;
        bool deleted = false;
        std::int64_t start = 0;
        std::string bytes{};
        std::vector<Event> events{};
    };
    struct Sender {
        container::TransactionName name;
        std::int32_t sequence = 0;
        std::optional<std::size_t> horizon{};  // while a transaction is open: the number of segments at its begin
        std::vector<std::int64_t> offsets{};
        std::optional<std::pair<container::CheckedBatch, std::int64_t>> last{};
    };

    bool one_in(std::uint64_t n) { return random_.one_in(n); }
    std::int64_t between(std::int64_t low, std::int64_t high) {
        return low + static_cast<std::int64_t>(random_.between(0, static_cast<std::uint64_t>(high - low + 1)));
    }
    template <class T>
    T& any_of(std::vector<T>& all) {
        return all[random_.between(0, all.size())];
    }
    bool expect(bool holds, const std::string& what, std::int64_t at = 0) {
        if (!holds && violation_.empty()) violation_ = what + " (" + std::to_string(at) + ")";
        return holds;
    }
    container::Container& store() { return *rig_.container; }

    // Sometimes the first try ends in a crash, and a second one follows.
    template <class Call>
    auto surely(Call call) {
        if (one_in(8)) {
            rig_.log->hold(true);
            call();
            rig_.world.run_for(5ms);
            rig_.crash(random_.between(0, 2));
        }
        const auto outcome = call();
        rig_.world.run([&] { return store().wait_settled(outcome.depends_on); });
        return outcome;
    }

    void step() {
        const std::int64_t choice = between(0, 99);
        if (choice < 3) return truncate();
        if (choice < 5) return delete_records();
        if (choice < 8) return erase();
        if (choice < 10) return rig_.make_cold();
        if (kind_ == kCopy) return copy();
        if (choice < 20) return produce(senders_.front());
        if (choice < 28) return write_events();
        if (choice < 50 && scales_) return scale();
        transact();
    }
    void transact() { transact(senders_[random_.between(1, senders_.size())]); }
    void transact(Sender& sender) {
        if (one_in(8)) return send_late(sender);
        if (!sender.horizon) begin(sender);
        one_in(3) ? end(sender) : produce(sender);
    }

    TestRecords some_records(bool are_events = false) {
        TestRecords records;
        for (std::int64_t count = between(1, 6); count > 0; --count) {
            TestRecord& record = records.emplace_back();
            record.value = "<v" + std::to_string(++numbers_) + ">" + std::string(one_in(10) ? 400 : 0, '.');
            if (are_events) continue;
            if (one_in(10)) record.value.reset();
            if (kind_ == kCompacted || !one_in(6)) record.key = "k" + std::to_string(between(0, 30));
            if (one_in(4)) record.header = "h";
            record.timestamp = 10 * numbers_ + between(0, 200);
        }
        return records;
    }
    void show(std::int64_t offset, std::int64_t visible) {
        const Entry& entry = list_.at(offset);
        Part& part = parts_[entry.segment];
        part.bytes += as_events({&entry.record, 1});
        part.events.push_back({std::ssize(part.bytes), offset, visible});
    }
    void add(TestRecord record, std::size_t segment, Fate fate = Fate::kCommitted) {
        const std::int64_t offset = record.offset = end_++;
        list_[offset] = {std::move(record), fate, segment};
        if (fate == Fate::kCommitted) show(offset, offset);
    }

    // The oldest open segment that has the position, or the newest one before the horizon.
    std::size_t segment_for(double position, std::optional<std::size_t> horizon) const {
        if (position < 0.25 || position >= 0.75) position += position < 0.25 ? 0.5 : -0.5;
        std::size_t found = SIZE_MAX;
        for (std::size_t i = 0; i < horizon.value_or(parts_.size()); ++i) {
            if (!parts_[i].sealed && parts_[i].keys.contains(position) && (horizon || found == SIZE_MAX)) found = i;
        }
        return found;
    }
    container::CheckedBatch batch_of(const Sender& sender, const TestRecords& records) {
        return ElasticRig::batch_of(records,
                                    {.compression = one_in(3) ? kafka::Compression::kZstd : kafka::Compression::kNone,
                                     .transactional = &sender != &senders_.front(),
                                     .producer_id = sender.name.producer,
                                     .producer_epoch = sender.name.epoch,
                                     .base_sequence = sender.sequence});
    }

    void produce(Sender& sender) {
        const TestRecords records = some_records();
        const container::CheckedBatch batch = batch_of(sender, records);
        const double keyless = position_of_hash(random_.next());
        CountedWakes consumer;
        Partitions::wait(store(), ElasticRig::kName, consumer);
        const container::ProduceOutcome outcome = surely([&] { return rig_.offer(batch, keyless); });
        if (!expect(outcome.status == container::Status::kOk && outcome.first.number() == end_, "a batch fails", end_))
            return;
        expect(consumer.wakes == 1, "a waiting consumer sleeps on", end_);
        if (sender.last) {
            const container::ProduceOutcome again = rig_.offer(sender.last->first);
            expect(
                again.sequence == container::SequenceCheck::kDuplicate && again.first.number() == sender.last->second,
                "a retry is not recognised", end_);
        }
        sender.last.emplace(batch, end_);
        sender.sequence += static_cast<std::int32_t>(records.size());
        // The store chooses by the producer's pace, but must keep to its choice.
        std::optional<std::size_t> horizon;
        if ((diverts_ || std::ranges::any_of(senders_, [this](const Sender& one) { return is_diverted(one); })) &&
            sender.horizon && !blocks_seal(sender)) {
            const auto& open = rig_.partition().transactions.at(sender.name.producer);
            const auto has_batch = [&](std::size_t old) {
                return open.part_in(rig_.find(parts_[old].name)->key) != nullptr;
            };
            if (is_diverted(sender) || std::ranges::none_of(leaving_, has_batch)) horizon = sender.horizon;
        }
        for (const TestRecord& record : records) {
            if (sender.horizon) sender.offsets.push_back(end_);
            add(record, segment_for(record.key ? routing_position(*record.key) : keyless, horizon),
                sender.horizon ? Fate::kOpen : Fate::kCommitted);
        }
    }

    // A stream client writes to any open segment, directly or by a transaction of an old epoch.
    void write_events() {
        const bool are_events = kind_ != kCompacted && one_in(2);
        TestRecords records = some_records(are_events);
        const std::string frames = are_events ? as_events(records) : as_record_frames(records);
        const std::size_t segment =
            segment_for(position_of_hash(random_.next()), one_in(2) ? std::optional{parts_.size()} : std::nullopt);
        const std::string& name = parts_[segment].name;
        if (one_in(3)) {
            const std::string source =
                any_of(parts_).name + "#transaction." + std::to_string(numbers_) + std::string(32, 'a');
            rig_.commit(store().create(source, {}));
            rig_.commit(rig_.append(frames, source));
            rig_.commit(store().merge(name, source));
        } else {
            rig_.commit(rig_.append(frames, name));
        }
        for (TestRecord& record : records) {
            if (are_events) record.timestamp = frames_of(*rig_.find(name)).end.stamp_ms;
            add(record, segment);
        }
    }

    void copy() {
        std::vector<container::CheckedBatch> batches;
        const RecordOffset expected{end_};
        for (std::int64_t count = between(0, 2); count > 0; --count) {
            end_ += between(0, 3);
            ByteBuffer bytes;
            kafka::BatchBuilder builder{bytes, {.base_offset = end_, .compression = kafka::Compression::kLz4}};
            const std::int64_t first = end_;
            for (TestRecord record : some_records()) {
                record.header.reset();
                end_ += one_in(4) ? 2 : 0;
                builder.add({static_cast<std::int32_t>(end_ - first), record.timestamp, view_of(record.key),
                             view_of(record.value)});
                add(record, 0);
            }
            builder.finish();
            batches.push_back(check_copied_batches(Bytes{std::move(bytes)}).value().at(0));
        }
        end_ += one_in(3) ? 5 : 0;
        const container::CopiedBatches copied{expected, RecordOffset{end_}, std::to_string(++numbers_), batches};
        const container::CopyOutcome outcome =
            surely([&] { return store().topics().copy_batches(ElasticRig::kName, copied); });
        expect(outcome.end.number() == end_ && outcome.note == copied.note, "a copy has another end or note", end_);
        if (expected.number() < end_)
            expect(
                store().topics().copy_batches(ElasticRig::kName, copied).status == container::Status::kConditionFailed,
                "a copy repeats", end_);
    }

    void begin(Sender& sender) {
        ++sender.name.number;
        const auto outcome =
            surely([&] { return store().topics().begin_transaction(ElasticRig::kName, sender.name, INT32_MAX); });
        expect(outcome.status == container::Status::kOk, "a begin fails", end_);
        sender.horizon = parts_.size();
    }
    bool blocks_seal(const Sender& sender) const {
        const auto is_old = [this](std::int64_t offset) {
            return std::ranges::count(leaving_, list_.at(offset).segment) > 0;
        };
        return sender.horizon && (*sender.horizon < parts_.size() || std::ranges::any_of(sender.offsets, is_old));
    }
    bool is_diverted(const Sender& sender) const {
        const auto is_new = [this](std::int64_t offset) { return list_.at(offset).segment >= first_successor_; };
        return !leaving_.empty() && !blocks_seal(sender) && std::ranges::any_of(sender.offsets, is_new);
    }
    void end(Sender& sender) {
        const bool commits = !one_in(3);
        if (commits && is_diverted(sender)) {
            const auto early = store().topics().end_transaction(ElasticRig::kName, sender.name, true);
            expect(early.check == container::TransactionCheck::kTooMany, "a commit is out of the readers' reach", end_);
            return;
        }
        if (!commits && one_in(3))
            sender = {{sender.name.producer, static_cast<std::int16_t>(sender.name.epoch + 1), sender.name.number},
                      0,
                      {},
                      sender.offsets};
        const auto outcome =
            surely([&] { return store().topics().end_transaction(ElasticRig::kName, sender.name, commits); });
        expect(outcome.status == container::Status::kOk && outcome.check == container::TransactionCheck::kDone,
               "an end fails", end_);
        for (const std::int64_t offset : std::exchange(sender.offsets, {})) {
            list_.at(offset).fate = commits ? Fate::kCommitted : Fate::kAborted;
            if (commits) show(offset, end_);
        }
        add(end_record(commits, end_), 0, Fate::kEnd);
        sender.horizon.reset();
    }
    // A deposed coordinator or a slow connection must change nothing.
    void send_late(Sender& sender) {
        container::TransactionName old = sender.name;
        if (sender.horizon) --old.number;
        if (old.number == 0) return;
        store().topics().begin_transaction(ElasticRig::kName, old, 0);
        if (sender.horizon) store().topics().end_transaction(ElasticRig::kName, old, one_in(2));
        if (!sender.horizon)
            expect(rig_.offer(batch_of(sender, some_records())).sequence == container::SequenceCheck::kWrongTransaction,
                   "a batch is stored outside a transaction", end_);
        rig_.world.run_for(1s);
        expect(rig_.partition().end.number() == end_, "a late request has an effect", end_);
    }

    void create_next() {
        parts_.push_back(plans_.front());
        plans_.pop_front();
        const container::ScalePolicy policy{.scale_type = kind_ == kCopy ? kCopyScaleType : std::int8_t{0}};
        surely([&] { return rig_.create(parts_.back().name, parts_.back().keys, policy); });
    }
    // Takes one step of a split, a merge or a roll.
    void scale() {
        if (!plans_.empty()) return create_next();
        if (!leaving_.empty() && diverts_ && one_in(2))
            return (void)store().topics().divert(ElasticRig::kName, !one_in(3));
        if (!leaving_.empty()) return seal_next();
        std::vector<std::size_t> open;
        for (std::size_t i = 0; i < parts_.size(); ++i) {
            if (!parts_[i].sealed) open.push_back(i);
        }
        std::ranges::sort(open, {}, [this](std::size_t i) { return parts_[i].keys.low; });
        const std::size_t at = random_.between(0, open.size());
        const Part& old = parts_[open[at]];
        const auto plan = [&, epoch = ++epoch_](std::int32_t number, double low, double high) {
            plans_.push_back({ElasticRig::name_of(number, epoch), number, {low, high}});
        };
        leaving_ = {open[at]};
        first_successor_ = parts_.size();
        if (one_in(5)) {
            plan(old.number, old.keys.low, old.keys.high);
        } else if (at + 1 < open.size() && one_in(3)) {
            leaving_.push_back(open[at + 1]);
            plan(2 * epoch_, old.keys.low, parts_[open[at + 1]].keys.high);
        } else {
            plan(2 * epoch_, old.keys.low, (old.keys.low + old.keys.high) / 2);
            plan(2 * epoch_ + 1, plans_.back().keys.high, old.keys.high);
        }
        create_next();
    }
    void seal_next() {
        const std::size_t segment = leaving_.back();
        Part& part = parts_[segment];
        const auto is_user = [this](const Sender& sender) { return blocks_seal(sender); };
        const bool must_wait = std::ranges::any_of(senders_, is_user);
        const Outcome outcome = surely([&] { return store().seal(part.name); });
        if (!expect((outcome.status == container::Status::kConditionFailed) == must_wait, "a seal waits wrongly", end_))
            return;
        if (must_wait) {
            rig_.world.run_for(std::chrono::seconds{10});
            expect(store().seal(part.name).status == container::Status::kConditionFailed, "a scale aborts", end_);
            store().topics().release_begins(ElasticRig::kName, false);
            return end(*std::ranges::find_if(senders_, is_user));
        }
        part.sealed = true;
        leaving_.pop_back();
    }

    // The partition's start lies above every truncated record, and not above the last commit that the cut touches.
    void note_cut(Part& part, std::int64_t position) {
        std::int64_t lowest = start_;
        std::int64_t highest = start_;
        std::int64_t begin = 0;
        for (const Event& event : part.events) {
            if (std::exchange(begin, event.end) >= position || event.end <= part.start) continue;
            part.start = event.end;
            lowest = std::max(lowest, event.offset + 1);
            highest = std::max(highest, event.visible + 1);
            if (event.visible != event.offset) cut_commits_.insert(event.visible);
        }
        start_ = rig_.partition().start.number();
        expect(start_ >= lowest && (start_ <= highest || part.deleted), "a cut gives a wrong start", position);
    }
    bool clean() { return rig_.try_clean() || expect(false, rig_.cleaner->erasure_obstacle()); }
    // No snapshot covers the cleaner's operations, so the next owner replays them.
    void clean_without_storage() {
        rig_.storage.away(true);
        rig_.cleaner->erase();
        rig_.world.run_for(2s);
        const std::string problem = rig_.history.replay_problem(rig_.world, store());
        if (expect(problem.empty(), problem) && one_in(2)) rig_.crash();
        rig_.storage.away(false);
    }
    void learn_cleanings() {
        if (kind_ != kCompacted || !clean()) return;
        for (Part& part : parts_) {
            if (!part.deleted) part.start = rig_.find(part.name)->visible_start();
        }
    }
    void truncate() {
        learn_cleanings();
        Part& part = *std::ranges::find(parts_, false, &Part::deleted);
        if (part.sealed && one_in(2)) {
            rig_.find(part.name);
            rig_.commit(store().remove(part.name));
            part.deleted = true;
            expect(rig_.create(part.name, part.keys).status == container::Status::kNoSuchSegment,
                   "a deleted segment comes back");
            return note_cut(part, std::ssize(part.bytes));
        }
        Part& cut = any_of(parts_);
        if (cut.deleted || cut.start == std::ssize(cut.bytes)) return;
        std::int64_t position = between(cut.start + 1, std::ssize(cut.bytes));
        if (one_in(2)) position = std::ranges::lower_bound(cut.events, position, {}, &Event::end)->end;
        rig_.truncate_in(cut.name, position);
        note_cut(cut, position);
    }
    void delete_records() { delete_before(between(start_, (start_ + end_) / 2)); }
    void delete_before(std::int64_t offset) {
        if (cuts_at_offsets_) return cut_at_offset(offset);
        learn_cleanings();
        const Position found =
            rig_.world.run([&] { return Partitions::position_of(rig_.container, ElasticRig::kName, offset); });
        expect(found.status == Status::kOk && !found.segments.empty(), "an offset has no position", offset);
        for (const Position::InSegment& one : found.segments) {
            if (one.position >= 0) rig_.truncate_in(segment_name({"shop", "orders"}, one.id), one.position);
        }
        const Answer answer =
            rig_.world.run([&] { return Partitions::truncate(rig_.container, ElasticRig::kName, offset); });
        expect(answer.status == Status::kOk && answer.start_offset == offset, "DeleteRecords gives a wrong start",
               offset);
        start_ = offset;
        for (Part& part : parts_) {
            for (const Event& event : part.events) {
                if (event.visible < offset) part.start = std::max(part.start, event.end);
                // The cleaner copies the rest of a cut commit as plain records, which then go by their own offsets.
                const bool may_go = event.offset < offset && cut_commits_.contains(event.visible);
                if (event.end <= part.start) continue;
                if (!may_go || rig_.find(part.name)->visible_start() < event.end) break;
                part.start = event.end;
            }
        }
    }

    std::int64_t query(const Part& part, wire::PartitionQuery::Kind kind, std::int64_t number) {
        const SegmentHandle segment = rig_.find(part.name);
        const auto answer = rig_.world.run([&] { return answer_query(rig_.container, segment, {kind, number}); });
        return expect(answer.ok(), answer ? "" : answer.error().detail(), number) ? *answer : 0;
    }
    void retain() {
        using enum wire::PartitionQuery::Kind;
        learn_cleanings();
        if (one_in(2) || ends_at_.empty()) {
            const std::int64_t bytes = between(0, query(parts_.back(), kBytes, 0));
            const std::int64_t offset = query(parts_.back(), kLeavingBytes, bytes);
            return cut_at_offset(std::max(offset, start_), bytes);
        }
        const auto [time_ms, end] = any_of(ends_at_);
        const std::int64_t offset = query(parts_.back(), kStoredBefore, time_ms);
        auto young = list_.lower_bound(std::max(end, start_));
        while (young != list_.end() && may_be_cleaned(young->first)) ++young;
        expect(young == list_.end() || offset <= young->first, "a young record expires", offset);
        if (kind_ == kScaling && std::ranges::all_of(senders_, [](const Sender& one) { return one.offsets.empty(); })) {
            const std::int64_t all = query(parts_.back(), kStoredBefore, rig_.now_ms() + 2000);
            expect(std::max(all, start_) == end_, "an old record never expires", all);
        }
        cut_at_offset(std::max(offset, start_));
    }
    void cut_at_offset(std::int64_t offset, std::int64_t least_bytes = 0) {
        using enum wire::PartitionQuery::Kind;
        learn_cleanings();
        std::vector<std::pair<Part*, std::int64_t>> positions;
        for (Part& part : parts_) {
            if (part.deleted) continue;
            positions.emplace_back(&part,
                                   std::min<std::int64_t>(query(part, kPositionOf, offset), std::ssize(part.bytes)));
            const std::int64_t from = between(part.start, std::ssize(part.bytes));
            const std::int64_t first = query(part, kFirstKept, from);
            for (const Event& event : part.events)
                expect(event.end <= from || event.offset >= first, "an event lies before the first kept offset", first);
        }
        const bool is_users = one_in(2);
        query(parts_.back(), is_users ? kDelete : kCut, offset);
        expired_ = offset;
        if (is_users) deleted_ = offset;
        const bool keeps_enough = offset == start_ || query(parts_.back(), kBytes, 0) >= least_bytes;
        start_ = offset;
        for (const auto& [part, position] : positions) {
            const std::int64_t start = rig_.find(part->name)->visible_start();
            expect(start == std::max(part->start, position), "a cut ends at another position than announced", offset);
            for (const Event& event : part->events) {
                expect(event.end <= start || event.visible > offset || event.offset == offset,
                       "stream clients see a deleted record", event.offset);
                if (event.end <= part->start || event.end > start) continue;
                expect(event.offset < offset, "stream clients lose a remaining record", event.offset);
                for (auto one = list_.lower_bound(offset); one != list_.end() && one->first <= event.visible; ++one) {
                    if (one->second.fate == Fate::kEnd) cut_commits_.insert(one->first);
                }
            }
            part->start = start;
        }
        // The frame of a commit counts, but goes with its last record.
        expect(keeps_enough || cut_commits_.lower_bound(offset) != cut_commits_.end(), "a size keeps too little",
               offset);
        if (one_in(2)) erase();
        check(false);
    }

    void erase() {
        if (!clean()) return;
        rig_.erase_dead_bytes();
        const std::string files = rig_.files();
        for (const Part& part : parts_) {
            for (const Event& event : part.events) {
                const std::optional<std::string>& value = list_.at(event.offset).record.value;
                // A cleaning hides events that Kafka's consumers still get.
                if (event.end > part.start || !value || kind_ == kCompacted) continue;
                expect(files.find(value->substr(0, value->find('>') + 1)) == std::string::npos,
                       "a file has a truncated record", event.offset);
            }
        }
        if (kind_ == kCompacted && stable() == end_) {
            check(false);
            const Result<Polled> all = poll(rig_.fetch(start_));
            for (const TestRecord& record : all.value().records)
                expect(!may_be_cleaned(record.offset) || record.key == "end" || is_idle(), "a cleaning leaves a record",
                       record.offset);
        }
    }
    // The cleaner waits for new events before it takes aborted records.
    bool is_idle() {
        return std::ranges::any_of(parts_, [this](const Part& part) {
            if (part.deleted) return false;
            const container::SegmentFrames& frames = frames_of(*rig_.find(part.name));
            return frames.start.frame.event == frames.end.event && frames.start.frame != frames.end;
        });
    }
    std::int64_t stable() const {
        std::int64_t offset = end_;
        for (const Sender& sender : senders_) {
            if (!sender.offsets.empty()) offset = std::min(offset, sender.offsets.front());
        }
        return std::max(offset, start_);
    }
    bool may_be_cleaned(std::int64_t offset) const {
        if (cut_commits_.contains(offset)) return true;
        const auto entry = list_.find(offset);
        if (kind_ != kCompacted || entry->second.fate == Fate::kOpen) return false;
        return entry->second.fate != Fate::kCommitted ||
               std::any_of(std::next(entry), list_.end(), [&](const auto& later) {
                   return later.second.fate == Fate::kCommitted && later.second.record.key == entry->second.record.key;
               });
    }

    void check(bool everywhere) {
        learn_cleanings();
        const Description described = Partitions::describe(store(), ElasticRig::kName);
        expect(described.start_offset == start_ && described.stable_offset == stable() && described.end_offset == end_,
               "the offsets are wrong", start_);
        for (std::int64_t offset = start_; offset <= end_ && violation_.empty(); ++offset) {
            if (!everywhere && offset > start_ && !one_in(16)) continue;
            check_fetch({offset, static_cast<std::size_t>(between(0, 300)), true, one_in(2)});
            if (one_in(8) && kind_ != kCompacted) check_time(between(0, 10 * numbers_));
        }
        for (FetchRequest request{start_, 1500, true, true}; request.offset < stable() && violation_.empty();)
            request.offset = check_fetch(request);
        if (kind_ != kCompacted) check_time({});
        std::set<std::int64_t> consumed;
        for (std::int64_t offset = start_; offset < end_ && violation_.empty();) {
            const Polled polled = poll(rig_.fetch(offset)).value();
            for (const TestRecord& record : polled.records) consumed.insert(record.offset);
            offset = polled.next_offset;
        }
        std::int64_t event_bytes = 0;
        for (const Part& part : parts_) {
            if (part.deleted) continue;
            event_bytes += std::ssize(part.bytes) - part.start;
            check_events(part, everywhere);
            if (violation_.empty()) check_records(part, consumed);
        }
        expect(described.event_bytes == event_bytes, "the partition has another size", event_bytes);
    }

    // Returns the next offset.
    std::int64_t check_fetch(const FetchRequest& request) {
        const std::int64_t offset = request.offset;
        const Fetched fetched = rig_.fetch_with(request);
        Result<Polled> polled = poll(fetched);
        if (!expect(fetched.status == Status::kOk && polled, "a fetch fails", offset)) return offset;
        const std::int64_t end = request.committed ? stable() : end_;
        expect(offset >= end ? fetched.bytes == 0 : polled->next_offset > offset && polled->next_offset <= end,
               "a fetch ends wrongly", offset);
        expect(fetched.bytes <= request.bytes_max || polled->batches == 1, "a fetch is too large", offset);
        expect(polled->records.empty() || polled->records.front().offset >= start_, "a fetch has a truncated record",
               offset);
        auto found = std::ranges::lower_bound(polled->records, offset, {}, &TestRecord::offset);
        for (auto wanted = list_.lower_bound(offset); wanted != list_.end() && wanted->first < polled->next_offset;
             ++wanted) {
            if (request.committed && wanted->second.fate == Fate::kAborted) continue;
            if (found != polled->records.end() && *found == wanted->second.record)
                ++found;
            else
                expect(may_be_cleaned(wanted->first), "a fetch from " + std::to_string(offset) + " lacks a record",
                       wanted->first);
        }
        expect(found == polled->records.end(), "a fetch has a wrong record", offset);
        return polled->next_offset;
    }

    // Without a time, it looks for the greatest one.
    void check_time(std::optional<std::int64_t> time_ms) {
        const Found found = rig_.world.run([&] {
            return time_ms ? Partitions::find_time(rig_.container, ElasticRig::kName, *time_ms)
                           : Partitions::find_latest_time(rig_.container, ElasticRig::kName);
        });
        TestRecord wanted{.timestamp = -1, .offset = -1};
        for (auto one = list_.lower_bound(start_); one != list_.end() && !(time_ms && wanted.offset >= 0); ++one) {
            if (one->second.fate != Fate::kEnd &&
                one->second.record.timestamp >= time_ms.value_or(wanted.timestamp + 1))
                wanted = one->second.record;
        }
        expect(found.status == Status::kOk && found.offset == wanted.offset && found.timestamp_ms == wanted.timestamp,
               "a search by time finds another record", time_ms.value_or(-1));
    }

    // A reader that takes gaps gets the committed records that a consumer gets, each at its old position.
    void check_records(const Part& part, const std::set<std::int64_t>& consumed) {
        const SegmentHandle segment = rig_.find(part.name);
        std::multiset<std::pair<std::int64_t, std::string>> seen;
        for (std::int64_t at = segment->first_position(); at < std::ssize(part.bytes);) {
            const container::ReadOutcome outcome = rig_.world.run([&] {
                return rig_.events.read_back(rig_.container, segment, EventPosition{at}, 1 << 20, ReadForm::kSparse);
            });
            const std::string reply = TopicRig::bytes_of(outcome);
            if (!expect(!reply.empty(), outcome.error ? outcome.error->detail() : "a sparse read fails", at)) return;
            // The reader may stop behind any record, and begin again there.
            for (ByteView rest = as_bytes(reply); !rest.empty() && !one_in(8);) {
                if (wire::is_gap(rest)) {
                    at += wire::gap_positions(rest);
                    rest = rest.subspan(wire::kGapFrameBytes);
                    continue;
                }
                const wire::RecordHead head = wire::parse_record_head(rest).value();
                const std::size_t size = head.value_bytes.value_or(0);
                if (head.size + size > rest.size()) break;
                at += 8 + static_cast<std::int64_t>(size);
                seen.emplace(at, std::string{head.key.value_or("")}.append(as_text(rest.subspan(head.size, size))));
                rest = rest.subspan(head.size + size);
            }
        }
        for (const Event& event : part.events) {
            const TestRecord& record = list_.at(event.offset).record;
            const bool must_come =
                consumed.contains(event.offset) || (event.end > part.start && event.offset >= expired_);
            // A cut by position in another segment takes more from consumers.
            const bool may_come = scales_ && event.offset >= expired_ && event.offset < start_;
            if (!must_come && !may_come) continue;
            const bool has_come =
                !seen.extract({event.end, record.key.value_or("") + record.value.value_or("")}).empty();
            expect(has_come || !must_come, "a stream reader lacks a record", event.offset);
            if (has_come && looks_up_ && one_in(4))
                check_lookups(segment, event.end - 8 - std::ssize(record.value.value_or("")), event.offset);
        }
        if (!seen.empty()) expect(false, "only a stream reader gets " + seen.begin()->second, seen.begin()->first);
    }

    void check_lookups(const SegmentHandle& segment, std::int64_t position, std::int64_t offset) {
        const auto ask = [&](RecordLookup lookup) {
            return rig_.world.run([&] { return look_up(rig_.container, segment, lookup); }).value();
        };
        expect(ask({RecordLookup::kOffset, position}) == offset, "a record's position has another offset", offset);
        expect(ask({RecordLookup::kOffset, position + 1}) == -1, "the middle of a record has an offset", offset);
        expect(ask({RecordLookup::kPosition, between(0, offset)}) <= position, "a jump passes a later record", offset);
        const std::int64_t found = ask({RecordLookup::kPosition, offset});
        expect(found == position || (found < position && frames_of(*segment).has_transactions),
               "a jump misses its record", offset);
    }

    void check_events(const Part& part, bool everywhere) {
        const SegmentHandle segment = rig_.find(part.name);
        if (!expect(segment->visible_start() == part.start && segment->visible_length() == std::ssize(part.bytes),
                    part.name + " has another start or length", segment->visible_start()))
            return;
        const auto read = [&](std::int64_t position, std::int64_t length) {
            const container::ReadOutcome outcome = rig_.read_in(part.name, position, static_cast<std::size_t>(length));
            if (std::ranges::upper_bound(part.events, position, {}, &Event::end)->offset < deleted_) {
                expect(outcome.resumes_at > position, "a reader of events gets a deleted record", position);
                return outcome.resumes_at - position;
            }
            if (outcome.error) expect(false, outcome.error->detail(), position);
            expect(outcome.status == container::ReadStatus::kData, "a read fails", static_cast<int>(outcome.status));
            const std::string bytes = TopicRig::bytes_of(outcome);
            expect(!bytes.empty() && part.bytes.compare(static_cast<std::size_t>(position), bytes.size(), bytes) == 0,
                   part.name + " has other events", position);
            return std::ssize(bytes);
        };
        for (std::int64_t position = part.start; position < std::ssize(part.bytes) && violation_.empty();)
            position += read(position, between(1, 600));
        std::int64_t begin = 0;
        for (const Event& event : part.events) {
            if (everywhere && begin >= part.start) read(one_in(3) ? between(begin, event.end - 1) : begin, 40);
            begin = event.end;
        }
        const container::ReadStored stored = [&](StoredPosition at) -> Task<Result<Bytes>> {
            container::ReadCursor cursor = cursor_at(segment, at);
            co_return (co_await store().read_back(cursor, 1 << 20)).data;
        };
        const Result<void> verified =
            rig_.world.run([&] { return container::check_frames(frames_of(*segment), stored); });
        expect(verified.ok(), verified ? "" : verified.error().detail());
    }

    ElasticRig rig_;
    const Kind kind_;
    const bool scales_;
    std::int64_t expired_ = 0;  // the offset of the last cut, and that of the last one by a user
    std::int64_t deleted_ = 0;
    Random& random_ = rig_.world.random();
    std::map<std::int64_t, Entry> list_;                           // by offset
    std::vector<Part> parts_;                                      // oldest first
    std::deque<Part> plans_;                                       // the present scale has yet to create these...
    std::vector<std::size_t> leaving_;                             // ...and to seal these
    std::vector<Sender> senders_{{{10}}, {{11}}, {{12}}, {{13}}};  // the first one has no transactions
    std::set<std::int64_t> cut_commits_;      // the cleaner drops a commit that a truncation has cut into
    std::vector<std::function<void()>> mix_;  // has each kind of step as often as its weight
    bool cuts_at_offsets_ = false;
    bool diverts_ = false;
    std::size_t first_successor_ = 0;
    bool looks_up_ = false;
    std::vector<std::pair<std::int64_t, std::int64_t>> ends_at_;  // the wall time and the end before each step
    std::int32_t epoch_ = 0;
    std::int64_t start_ = 0;
    std::int64_t end_ = 0;
    std::int64_t numbers_ = 0;
    std::string violation_;
};

class ElasticModelTest : public sim::SeededTest {};

TEST_P(ElasticModelTest, AgreesWithPlainLists) { EXPECT_EQ(ElasticModel{seed()}.run(), ""); }

TEST_P(ElasticModelTest, AgreesWithThemInAnyMix) { EXPECT_EQ(ElasticModel{seed()}.mixed().run(), ""); }

TEST_P(ElasticModelTest, TranslatesPositionsAndOffsets) {
    EXPECT_EQ(ElasticModel{seed()}.with_lookups().run_with_offset_cuts(), "");
}

TEST(ElasticModelSeeds, DeleteRecordsTakesTheRestOfACutCommit) {
    for (const std::uint64_t seed : {2486, 5076}) EXPECT_EQ(ElasticModel{seed}.mixed().run(), "") << seed;
}

TEST(ElasticModelSeeds, AFrontOfPendingBatchesHasNoCleanedRecords) { EXPECT_EQ(ElasticModel{1385}.mixed().run(), ""); }

TEST_P(ElasticModelTest, CutsAtOffsetsForAllReaders) {
    ElasticModel model{seed()};
    EXPECT_EQ((seed() % 3 == 0 ? model : model.mixed()).run_with_offset_cuts(), "");
}

TEST(OffsetCutMutants, AreCaught) {
    for (const char* name : {"topics.cleaner_raises_start_to_commit", "topics.cut_passes_other_producers"}) {
        const sim::ScopedMutant mutant{name};
        std::uint64_t seed = 1;
        while (seed <= 60 && ElasticModel{seed}.run_with_offset_cuts().empty()) ++seed;
        EXPECT_LE(seed, 60u) << name;
    }
}

TEST_P(ElasticModelTest, AgreesWhenScalesDivertTransactions) {
    ElasticModel model{seed()};
    EXPECT_EQ(seed() % 3 == 0 ? model.diverting().mixed().run() : model.diverting().run_with_offset_cuts(), "");
}

TEST(ElasticDiversion, ACommitBeforeTheSealIsCaught) {
    const sim::ScopedMutant mutant{"topics.commit_before_seal"};
    std::uint64_t seed = 1;
    while (seed <= 60 && ElasticModel{seed}.diverting().run().empty()) ++seed;
    EXPECT_LE(seed, 60u);
}

INSTANTIATE_TEST_SUITE_P(Seeds, ElasticModelTest, sim::seeds(24), sim::seed_name);

class ElasticMutants : public ::testing::TestWithParam<const char*> {};

TEST_P(ElasticMutants, IsCaught) {
    const sim::ScopedMutant mutant{GetParam()};
    std::uint64_t seed = 1;
    while (seed <= 60 && ElasticModel{seed}.run().empty()) ++seed;
    EXPECT_LE(seed, 60u);
}

INSTANTIATE_TEST_SUITE_P(
    Mistakes, ElasticMutants,
    ::testing::Values("topics.any_layout_is_current", "topics.batch_goes_to_newest", "topics.batch_outside_transaction",
                      "topics.cleaner_keeps_aborted", "topics.cleaning_breaks_commits",
                      "topics.commit_takes_all_batches", "topics.copy_ignores_the_end",
                      "topics.cut_passes_later_commit", "topics.cut_passes_open_transaction", "topics.cut_passes_stamp",
                      "topics.each_piece_is_a_batch", "topics.fetch_stays_in_segment",
                      "topics.fetches_open_transactions", "topics.index_forgets_aborts", "topics.keys_are_not_folded",
                      "topics.late_begin_opens", "topics.late_creation_counts", "topics.later_aborts_are_missed",
                      "topics.old_end_counts", "topics.piece_ends_with_its_batch", "topics.reads_without_shelves",
                      "topics.scale_aborts", "topics.siblings_wake_nobody", "topics.time_of_first_segment",
                      "topics.transaction_takes_newest"));

}  // namespace
}  // namespace millrace::topics
