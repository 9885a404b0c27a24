// SPDX-License-Identifier: Apache-2.0
//
// Goal: a stream reader, a reader group and a queue in key order get each key's records in order, while their topic
// gains partitions under its writers, and whatever happens to the cluster. A record that keeps failing holds up only
// its own key.
// Method, by seed:
// 1. The topic begins with either hash, or as a plain stream. Some keys are not valid UTF-8.
// 2. Faults strike. Two writers write, one of them in transactions, and the topic scales and grows several times. The
//    workers are slow, and release the first record of one key whenever it comes.
// 3. The faults end. The readers must get all records, and the workers all but those of that key.
// 4. All nodes lose power. The failing record then succeeds, and a new reader reads everything again.
#include <gtest/gtest.h>

#include "client/group/group_admin.h"
#include "client/group/member.h"
#include "client/queue/queue_calls.h"
#include "client/reader/run_cutter.h"
#include "client/streams/stream_admin.h"
#include "client/streams/topic_calls.h"
#include "client/transaction/transaction_core.h"
#include "common/runtime/rare.h"
#include "proto/controller/methods.h"
#include "proto/records/kafka_groups.pb.h"
#include "tests/endtoend/sim/kafka_stage.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::testing {
namespace {

using namespace std::chrono_literals;

// Judges a consumer that may get a record again: it must have finished a key's records before it gets a later one.
class KeyProgress {
public:
    KeyProgress(Violations& violations, std::string name) : violations_{violations}, name_{std::move(name)} {}

    void got(const std::string& value) {
        const auto [key, sequence] = parts_of(value);
        std::uint64_t& newest = newest_[key];
        if (newest > sequence && !finished_[key].contains(sequence)) {
            violations_.add(name_, "record " + std::to_string(newest) + " of " + key + " came before record " +
                                       std::to_string(sequence) + " was finished");
        }
        newest = std::max(newest, sequence);
    }
    void finish(const std::string& value) {
        const auto [key, sequence] = parts_of(value);
        finished_[key].insert(sequence);
    }
    bool has_finished(const std::set<std::string>& values, const std::string& except = "") {
        return std::ranges::all_of(values, [&](const std::string& value) {
            const auto [key, sequence] = parts_of(value);
            return key == except || finished_[key].contains(sequence);
        });
    }

private:
    static std::pair<std::string, std::uint64_t> parts_of(const std::string& value) {
        const std::size_t space = value.find(' ');
        return {value.substr(0, space), std::stoull(value.substr(space + 1, 20))};
    }

    Violations& violations_;
    const std::string name_;
    std::map<std::string, std::uint64_t> newest_;
    std::map<std::string, std::set<std::uint64_t>> finished_;
};

class KafkaGrowth : public KafkaStage {
public:
    explicit KafkaGrowth(std::uint64_t seed) : KafkaStage{seed} {}
    ~KafkaGrowth() { stop(); }

    // Returns a description of the violations, or an empty string.
    std::string run() {
        if (start_cluster([this] { return make_topic(); }) && make_trouble() && settle()) read_again();
        return scene_.violations.text();
    }

private:
    using Job = Task<void> (KafkaGrowth::*)(KafkaCaller&);

    static inline const GroupName kReaders{kTopicStream.scope, "readers"};
    static inline const GroupName kWorkers{kTopicStream.scope, "workers"};
    static constexpr const char* kFailingKey = "key0";

    void start_job(const std::string& name, Job job, bool must_end) {
        writers_ += must_end ? 1 : 0;
        const auto work = [this, job, must_end](KafkaCaller& caller) -> Task<void> {
            co_await (this->*job)(caller);
            writers_ -= must_end ? 1 : 0;
        };
        start(name, work, &client_host_);
    }
    void start_stream_reader(const std::string& name) {
        start_reader(name, kTopicStream, [this, name](const Position&, const Event& event) {
            scene_.topic.saw_event(name, as_text(event.payload));
            read_.emplace(as_text(event.payload));
        });
    }
    bool wait_for_reader(const std::string& name) {
        return wait(name, kClientsWithin, [&] { return scene_.topic.has_seen_all(name); });
    }

    Task<Result<void>> make_topic() {
        client::StreamAdmin admin{client_};
        MR_CO_TRY_VOID(co_await admin.create_scope(kTopicStream.scope));
        // Retention follows the wall clock, which jumps by years.
        TopicConfig config{partitions_, {{"retention.ms", "-1"}}, {}, !random_.one_in(4)};
        config.stream.min_segments = partitions_ * (is_plain_ && random_.one_in(2) ? 2 : 1);
        MR_CO_TRY_VOID(co_await (is_plain_
                                     ? admin.create_stream(kTopicStream, config.stream)
                                     : client::create_topic(client_, kTopicStream.scope, KafkaScene::kTopic, config)));
        client::group::GroupAdmin groups{client_};
        MR_CO_TRY_VOID(co_await groups.create(kReaders, {.streams = {{kTopicStream}}}));
        MR_CO_TRY(writer_, co_await client::WriterCore::open(client_, kTopicStream, {}));
        co_return ok();
    }

    bool make_trouble() {
        start_stream_reader("the reader");
        scene_.has_faults = true;
        start_job("the writer", &KafkaGrowth::write_records, true);
        start_job("the grower", &KafkaGrowth::grow, true);
        if (random_.one_in(2)) start_job("the committer", &KafkaGrowth::commit_records, true);
        if (random_.one_in(2)) start_job("the scaler", &KafkaGrowth::split_segments, true);
        for (const char* name : {"member1", "member2"}) start_job(name, &KafkaGrowth::read_in_group, false);
        for (const char* name : {"worker1", "worker2"}) start_job(name, &KafkaGrowth::work, false);
        if (random_.one_in(2)) world_.run_for(5s);
        begin_faults();
        return endure_faults();
    }
    bool settle() {
        return end_faults() && wait_for_reader("the reader") &&
               wait("the reader group", kClientsWithin, [this] { return members_.has_finished(read_); }) &&
               wait("the keys that do not fail", kClientsWithin,
                    [this] { return workers_.has_finished(read_, kFailingKey); });
    }
    void read_again() {
        if (!cut_all_power()) return;
        start_stream_reader("the last reader");
        world_.run_for(10s);
        is_failing_ = false;
        if (wait_for_reader("the last reader"))
            wait("the key that failed", kClientsWithin, [this] { return workers_.has_finished(read_); });
    }

    Task<void> write_records(KafkaCaller& caller) {
        while (scene_.is_writing) {
            const std::uint64_t number = caller.random.between(0, 12);
            const std::string key = (number < 8 ? "key" : "\xff") + std::to_string(number);
            const std::string value = scene_.topic.next_value(key);
            if (!writer_->write_record({key, value}, {})) break;
            if (caller.random.one_in(3)) co_await caller.pause(0, 800);
        }
        if (const Result<void> flushed = co_await writer_->flush(writer_->staging().begin_flush()); !flushed)
            caller.complain(flushed.error().to_string());
    }

    // A transaction begins only when the previous one has ended, so its keys are in order too.
    Task<void> commit_records(KafkaCaller& caller) {
        const auto core =
            std::make_shared<client::TransactionalWriterCore>(client_, kTopicStream, TransactionOptions{.lease = 10s});
        while (scene_.has_faults) {
            co_await caller.pause(0, 2000);
            const auto begun = co_await core->begin();
            if (!begun) continue;
            client::TransactionCore& transaction = **begun;
            std::vector<std::string> values;
            for (const char* key : {"atomic0", "atomic1", "atomic2", "atomic3"}) {
                scene_.topic.may_lose(values.emplace_back(scene_.topic.next_value(key)));
                (void)transaction.events()->write_record({key, values.back()}, {});
            }
            co_await caller.pause(0, 1000);
            const bool has_committed = co_await commit_or_abort(caller, transaction);
            for (const std::string& value : values) {
                if (has_committed) scene_.topic.keep(value);
            }
        }
    }

    Task<void> split_segments(KafkaCaller& caller) {
        client::StreamAdmin admin{client_};
        while (scene_.has_faults) {
            co_await caller.pause(50, 8000);
            const Result<StreamDescription> now = co_await admin.describe(kTopicStream);
            if (!now) continue;
            const SegmentDescription& one = now->segments[caller.random.between(0, now->segments.size())];
            const double middle = (one.range.low + one.range.high) / 2;
            const std::vector<KeyRange> halves{{one.range.low, middle}, {middle, one.range.high}};
            (void)co_await admin.scale(kTopicStream, {one.id}, halves);
        }
    }

    Task<void> make_queue(KafkaCaller& caller) {
        records::KafkaGroupsRequest request;
        request.set_action(records::KafkaGroupsRequest::CREATE_SHARE);
        request.set_scope(kWorkers.scope);
        request.set_group(kWorkers.group);
        request.add_topics()->set_name(KafkaScene::kTopic);
        auto& settings = *request.mutable_settings();
        settings["millrace.share.order"] = "key";
        settings["millrace.share.retry.ms"] = "200";
        settings["share.delivery.count.limit"] = "32000";
        settings["share.record.lock.duration.ms"] = "3000";
        while (!scene_.is_over && !has_queue_) {
            const auto made = co_await client_.controller.controllers().call(
                std::string{proto::kKafkaGroupsMethod}, request.SerializeAsString(), client_.controller.normally());
            has_queue_ = made || made.error().is(ErrorCode::kAlreadyExists);
            co_await caller.pause(100, 500);
        }
    }

    Task<void> grow(KafkaCaller& caller) {
        for (std::uint64_t left = caller.random.between(2, 5); left > 0 && !scene_.is_over;) {
            if (!is_plain_) co_await make_queue(caller);
            co_await caller.pause(0, scene_.has_faults ? 10'000 : 500);
            const auto count = partitions_ + static_cast<std::int32_t>(is_plain_ ? 0 : 1 + left % 2);
            if (!co_await client::set_partitions(client_, kTopicStream, count, is_plain_, false)) continue;
            if (scene_.has_faults && !is_plain_) MR_PROBE("endtoend.queue_grew_among_faults");
            is_plain_ = false;
            partitions_ = count;
            --left;
        }
    }

    Task<void> read_in_group(KafkaCaller& caller) {
        while (!scene_.is_over) {
            const auto member = co_await client::group::Member::join(client_, kReaders, {});
            while (member && !scene_.is_over) {
                const auto next = member.value()->inbox().poll(client_.runtime.clock.uptime());
                if (!next) {
                    member.value()->inbox().settle();
                    continue;
                }
                if (!next->ok()) break;
                const bool has_event = (*next)->outcome == GroupReader::Outcome::kEvent;
                if (has_event) {
                    const std::string value{as_text((*next)->event.payload)};
                    members_.got(value);
                    members_.finish(value);
                }
                co_await caller.pause(has_event ? 0 : 100, has_event ? 50 : 300);
            }
            if (member) co_await member.value()->stop();
            co_await caller.pause(100, 500);
        }
    }

    Task<void> work(KafkaCaller& caller) {
        while (!scene_.is_over) {
            co_await caller.pause(0, scene_.has_faults || !has_queue_ ? 600 : 20);
            if (!has_queue_) continue;
            const auto taken = co_await client::take_from_group(client_, kWorkers, {20, 1s});
            if (!taken || taken->records().empty()) continue;
            std::vector<Queue::Settlement> verdicts;
            for (const records::QueueReply::Record& record : taken->records()) {
                Event event;
                const std::string value =
                    record.frame().substr(client::fill_from_head(as_bytes(record.frame()), event));
                // The events from before the conversion have no keys.
                const bool has_key = event.key.has_value();
                if (has_key) workers_.got(value);
                const bool fails =
                    has_key && ((is_failing_ && value.starts_with(kFailingKey)) || caller.random.one_in(10));
                if (!fails) workers_.finish(value);
                verdicts.push_back({record.receipt(), fails ? Queue::Verdict::kRelease : Queue::Verdict::kAccept});
            }
            (void)co_await client::settle_in_group(client_, kWorkers, verdicts, 5s);
        }
    }

    bool is_plain_ = random_.one_in(3);
    std::int32_t partitions_ = static_cast<std::int32_t>(random_.between(1, 4));
    bool has_queue_ = false;
    bool is_failing_ = true;
    std::set<std::string> read_;  // by a stream reader
    KeyProgress members_{scene_.violations, "the reader group"};
    KeyProgress workers_{scene_.violations, "the queue"};
};

class SimGrowth : public sim::SeededTest {};

TEST_P(SimGrowth, KeepsEachKeyInOrder) {
    KafkaGrowth growth{seed()};
    EXPECT_EQ(growth.run(), "");
    for (const char* line : {"process is dead", "the storage is away"}) expect_error_lines(line);
    if (growth.disks_fail()) expect_error_lines("i/o error");
}

INSTANTIATE_TEST_SUITE_P(Seeds, SimGrowth, sim::seeds(3), sim::seed_name);

// Whether one of the first seeds reports a violation by this consumer.
bool growth_catches(const char* mistake, const std::string& consumer) {
    const sim::ScopedMutant mutant{mistake};
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        if (KafkaGrowth{seed}.run().find(consumer + ": record") != std::string::npos) return true;
    }
    return false;
}

TEST(SimGrowthMutants, NoBarrier) { EXPECT_TRUE(growth_catches("topic.grows_without_barrier", "reader")); }
TEST(SimGrowthMutants, AQueueThatIgnoresOtherPartitions) {
    EXPECT_TRUE(growth_catches("queues.ignores_growth", "the queue"));
}

}  // namespace
}  // namespace millrace::testing
