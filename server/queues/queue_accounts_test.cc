// SPDX-License-Identifier: Apache-2.0
//
// What becomes of the records that no worker accepts, through the port of a whole server.
#include <algorithm>
#include <set>

#include "proto/controller/methods.h"
#include "proto/controller/ticket.h"
#include "server/kafka/testing/rig/queue_rig.h"
#include "server/queues/queue_service.h"
#include "tests/sim/seeded_test.h"

namespace millrace::kafka::testing {
namespace {

const Named kWithLetters{
    kByKey, {groups::kDeadLettersSetting, "dead"}, {"errors.deadletterqueue.copy.record.enable", "true"}};

class AccountRig : protected QueueRig {
protected:
    using QueueRig::QueueRig;
    struct Letter {
        std::int64_t number(const std::string& name) const { return std::stoll(headers.at("__dlq.errors." + name)); }
        bool is_about_range() const { return headers.contains("__dlq.errors.record.count"); }

        std::string value;
        Named headers{};
    };

    std::vector<Letter> letters(const std::string& topic = "dead", std::int32_t partition = 0) {
        std::vector<Letter> all;
        Decompressor decompressor;
        for (std::size_t before = SIZE_MAX; std::exchange(before, all.size()) != all.size();) {
            ByteBuffer bytes;
            for (const Bytes& part : fetch(*client_, fetch_request(topic, partition, std::ssize(all))).records.parts)
                bytes.append(part);
            for (ByteView rest = bytes.view(); !rest.empty();) {
                RecordWalk walk = RecordWalk::open(rest, decompressor).value();
                for (Record record; walk.next(record);) {
                    Letter& letter = all.emplace_back(std::string{as_text(record.value.value_or(ByteView{}))});
                    while (const std::optional<RecordHeader> header = take_header(record.headers))
                        letter.headers[std::string{header->key}] = as_text(header->value.value_or(ByteView{}));
                }
                rest = rest.subspan(walk.header().size);
            }
        }
        return all;
    }
    void delete_before(std::int64_t offset, std::int32_t partition = 0) {
        const DeleteRecordsRequest request{{{"t", {{partition, offset}}}}, 30'000};
        EXPECT_EQ(call<DeleteRecordsResponse>(*client_, request).topics.at(0).partitions.at(0).error_code, Code::kNone);
    }
    std::pair<std::int64_t, std::int64_t> retry() {
        records::KafkaGroups reply;
        EXPECT_TRUE(reply.ParseFromString(call_controller(group_call(GroupCall::RETRY)).value()));
        return {reply.retried(), reply.not_retried()};
    }
};

class QueueAccounts : public ::testing::Test, protected AccountRig {
protected:
    QueueAccounts() : AccountRig{3, 1} {}
};

TEST_F(QueueAccounts, AFailingRecordStaysAndShowsItsKey) {
    begin({kByKey});
    write({"a1" + std::string(5000, '.'), "a2"});
    Sharer ann = worker("ann");
    for (int count = 1; count <= 5; ++count) EXPECT_EQ(take(ann, kRelease), Values{"a1#" + std::to_string(count)});
    EXPECT_EQ(take(ann), Values{});
    crash();
    write({"b1"});
    const records::KafkaQueue failing = status();
    EXPECT_EQ((std::array{failing.dead(), failing.failing(), failing.waiting(), failing.workable()}),
              (std::array<std::int64_t, 4>{0, 1, 3, 1}));
    EXPECT_EQ(failing.failing_record().key(), "a");
    EXPECT_EQ(failing.failing_record().deliveries(), 5);
    EXPECT_GT(failing.failing_record().next_try_ms(), 0);
    ann.reconnect(connect());
    EXPECT_EQ(take(ann, kAccept), Values{"b1#1"});
    world_.run_for(1s);
    EXPECT_EQ(take(ann, kAccept), Values{"a1#6"});
    EXPECT_EQ(take(ann), Values{"a2#1"});
}

TEST_F(QueueAccounts, ManyWindowsOfFailingRecordsStopNoOther) {
    constexpr std::int64_t kFailing = 1200;
    options_.memory_bytes = 400'000;
    begin({{"millrace.share.retry.ms", "600000"}});
    for (int batch = 0; batch < 12; ++batch) produce(*client_, "t", batch_of(Values(kFailing / 12, "no")));
    write({"ok"});
    Sharer ann = worker("ann");
    for (std::int64_t taken = 0, turn = 0; taken <= kFailing; ++turn) {
        ASSERT_LT(turn, 100) << status().DebugString();
        for (const Delivery& one : deliveries_of(call<ShareFetchResponse>(*ann.client, ann.fetch()))) {
            // A success would end the pauses of the records that have failed together.
            ann.judge(0, one.offset, one.value == "ok" ? kReject : kRelease);
            ++taken;
        }
    }
    EXPECT_EQ(take(ann), Values{});
    crash();
    delete_before(200);
    const records::KafkaQueue left = status();
    EXPECT_EQ((std::array{left.start(), left.waiting(), left.paused(), left.deleted(), left.workable()}),
              (std::array<std::int64_t, 5>{200, 1000, 1000, 200, 0}));
    world_.run_for(10min);
    ann.reconnect(connect());
    Values again;
    for (int turn = 0; turn < 40; ++turn) std::ranges::copy(take(ann, kAccept), std::back_inserter(again));
    EXPECT_EQ(again, Values(1000, "no#2"));
    EXPECT_EQ(describe().lag(), 0);
}

TEST_F(QueueAccounts, DeletedRecordsAreDeadAndGetOneLetter) {
    begin(kWithLetters);
    write({"a1", "a2", "b1", "c1", "a3"});
    Sharer ann = worker("ann");
    EXPECT_EQ(take(ann), Values{"a1#1"});
    EXPECT_EQ(settle(ann, 0, kAccept), Code::kNone);
    delete_before(4);
    crash();
    world_.run_for(30s);
    const records::KafkaQueue left = status();
    EXPECT_EQ((std::array{left.dead(), left.deleted(), left.unreported(), left.waiting(), left.dying()}),
              (std::array<std::int64_t, 5>{3, 3, 3, 1, 0}));
    const std::vector<Letter> all = letters();
    ASSERT_EQ(all.size(), 1u);
    EXPECT_EQ((std::array{all[0].number("offset"), all[0].number("last.offset"), all[0].number("record.count")}),
              (std::array<std::int64_t, 3>{1, 3, 3}));
}

TEST_F(QueueAccounts, ARetryBringsADeadRecordOnceAndNeverBesideItsKey) {
    begin(kWithLetters);
    write({"a1", "a2", "a3"});
    Sharer ann = worker("ann");
    Sharer bob = worker("bob");
    for (const char* value : {"a1#1", "a2#1"}) EXPECT_EQ(take(ann, kReject), Values{value});
    EXPECT_EQ(take(ann), Values{"a3#1"});
    delete_before(1);
    EXPECT_EQ(retry(), (std::pair<std::int64_t, std::int64_t>{1, 1}));
    crash();
    EXPECT_EQ(retry().first, 0);
    bob.reconnect(connect());
    EXPECT_EQ(take(bob), Values{});
    ann.reconnect(connect());
    EXPECT_EQ(take(ann, kAccept), Values{"a3#1"});
    EXPECT_EQ(take(ann, kAccept), Values{"a2#1"});
    EXPECT_EQ(take(ann), Values{});
    EXPECT_EQ(status().dead(), 1);
}

TEST_F(QueueAccounts, ALateRetryBetweenNodesHasNoEffect) {
    begin({});
    write({"a1"});
    Sharer ann = worker("ann");
    const auto ask_queues = [this](const GroupCall& request) {
        records::KafkaGroups reply;
        const rpc::Request call{std::string{proto::kKafkaGroupsMethod}, request.SerializeAsString(), {}, {}};
        EXPECT_TRUE(reply.ParseFromString(call_controller(call).value()));
        return reply;
    };
    // Lets the record die, and returns what a node would send to retry it.
    const auto prepare = [&] {
        EXPECT_EQ(take(ann), Values{"a1#1"});
        EXPECT_EQ(settle(ann, 0, kReject), Code::kNone);
        GroupCall request;
        EXPECT_TRUE(request.ParseFromString(group_call(GroupCall::RETRY_QUEUES).body));
        request.add_topics()->set_name("t");
        request.set_only_checks(true);
        const records::KafkaQueue queue = ask_queues(request).queues().at(0);
        request.set_only_checks(false);
        request.mutable_topics(0)->set_id(queue.topic_id());
        request.mutable_topics(0)->add_partitions()->set_ticket(queue.ticket());
        return request;
    };
    const GroupCall repeated = prepare();
    EXPECT_EQ(ask_queues(repeated).retried(), 1);
    const GroupCall overtaken = prepare();
    EXPECT_EQ(ask_queues(repeated).retried(), 0);
    EXPECT_EQ(retry().first, 1);
    const GroupCall before_reset = prepare();
    EXPECT_EQ(ask_queues(overtaken).retried(), 0);
    call_controller(group_call(GroupCall::RESET)).value();
    const GroupCall before_crash = prepare();
    EXPECT_EQ(ask_queues(before_reset).retried(), 0);
    crash();
    const records::KafkaGroups refused = ask_queues(before_crash);
    EXPECT_EQ(refused.retried(), 0);
    EXPECT_EQ(refused.troubles_size(), 1);
    EXPECT_EQ(status().dead(), 1);
}

TEST_F(QueueAccounts, LargeRecordsOfManyPartitionsDieWithinTheMemory) {
    constexpr std::int32_t kPartitions = 24;
    options_.memory_bytes = 4 << 20;
    begin({}, kPartitions);
    ASSERT_EQ(create(*client_, "wide", 5, {{groups::kTakesDeadLettersSetting, "true"}}).error_code, Code::kNone);
    Named settings = kWithLetters;
    settings[groups::kDeadLettersSetting] = "wide";
    call_controller(group_call(GroupCall::CONFIGURE, settings)).value();
    const std::string large(100'000, 'a');
    for (std::int32_t index = 0; index < kPartitions; ++index) write({large}, index);
    const queue_service::QueueMetrics metrics;
    Sharer ann = worker("ann");
    for (std::size_t taken = 0, turn = 0; taken < kPartitions; ++turn) {
        ASSERT_LT(turn, 100u);
        taken += take(ann, kReject).size();
        if (turn > 0) continue;
        // The sweep publishes the gauge.
        for (int second = 0; second < 11; ++second, world_.run_for(1s)) EXPECT_LT(metrics.memory.value(), 500'000);
    }
    EXPECT_EQ(take(ann), Values{});
    crash();
    world_.run_for(40s);
    EXPECT_EQ(describe().queue().dead(), kPartitions);
    for (std::int32_t index = 0; index < 5; ++index) {
        std::set<std::int64_t> sources;
        for (const Letter& letter : letters("wide", index)) {
            EXPECT_TRUE(letter.value == large);
            EXPECT_EQ(*sources.insert(letter.number("partition")).first % 5, index);
        }
        EXPECT_EQ(sources.size(), index < 4 ? 5u : 4u);
    }
}

// Only a stored record can have so many headers, because a producer's are limited.
TEST(DeadLetters, ACopyThatNoRecordCanHoldTakesSeveral) {
    constexpr std::int32_t kHeaders = 1'100'000;
    groups::Window::Slot slot{.offset = 7, .size = 2 * kHeaders, .headers = kHeaders};
    slot.bytes = std::make_unique<std::byte[]>(slot.size);
    std::vector<queue_service::DeadLetter> letters;
    queue_service::add_letters({"t", 0, "g"}, slot, true, letters);
    ByteBuffer batch;
    for (const queue_service::DeadLetter& letter : letters) {
        EXPECT_THAT(as_text(letter.head.view()), ::testing::HasSubstr("__dlq.errors.part"));
        batch.append(letter.value.view());
    }
    EXPECT_LT(batch.size(), queue_service::letter_bytes(slot));
    ByteBuffer whole;
    groups::Window::write({&slot}, whole);
    EXPECT_TRUE(batch == whole);
}

// Goal: each record is accepted, or rejected, or has its letter, or counts as deleted. No other record is given up, and
// a key that keeps failing stops no other.
// Method: healthy, broken and slow workers share a small window, while some records fail or crash their workers, the
// server crashes, and a user deletes records. In the end all workers are mended.
class QueueWorkers : public sim::SeededTest, protected AccountRig {
protected:
    enum class Habit : std::uint8_t { kHealthy, kBroken, kSlow };
    enum class Kind : std::uint8_t { kGood, kFails, kCrashes, kRejected };
    struct Job {
        char key = 0;
        Kind kind = Kind::kGood;
        bool is_judged = false;     // a worker has sent an accept or a reject
        bool is_confirmed = false;  // and the server has taken it
        bool is_passed = false;     // a later record of its key came before that
        bool is_deleted = false;
    };

    QueueWorkers() : AccountRig{1 + seed() % 3, seed()} {}

    void note(const Delivery& one) {
        const Job& job = jobs_.at(static_cast<std::size_t>(one.offset));
        EXPECT_EQ(one.value, std::string{job.key});
        EXPECT_FALSE(job.is_confirmed) << one.offset;
        for (Job& earlier : std::span{jobs_}.first(static_cast<std::size_t>(one.offset)))
            earlier.is_passed |= is_ordered_ && earlier.key == job.key && !earlier.is_judged;
    }
    Task<void> work(Sharer& sharer, Habit habit) {
        for (std::vector<Job*> judged; !is_done_;) {
            const auto response = co_await sharer.client->call<ShareFetchResponse>(sharer.fetch(1, 500));
            if (!response || response->error_code != Code::kNone) co_return;
            for (Job* const job : std::exchange(judged, {}))
                job->is_confirmed |= response->responses.at(0).partitions.at(0).acknowledge_error_code == Code::kNone;
            const std::vector<Delivery> taken = deliveries_of(*response);
            for (const Delivery& one : taken) note(one);
            const bool is_ill = !is_mended_ && !taken.empty() && world_.now() < ill_until_;
            co_await sleep_for(world_.clock(), is_ill && habit == Habit::kSlow ? 3s : 5ms);
            for (const Delivery& one : taken) {
                Job& job = jobs_[static_cast<std::size_t>(one.offset)];
                if (!is_mended_ && job.kind == Kind::kCrashes) co_return;
                const bool fails = (is_ill && habit == Habit::kBroken) || (!is_mended_ && job.kind == Kind::kFails);
                sharer.judge(0, one.offset, fails ? kRelease : job.kind == Kind::kRejected ? kReject : kAccept);
                if (!fails) judged.emplace_back(&job)->is_judged = true;
            }
        }
    }
    // Each start is a new member.
    Task<void> keep_working(Habit habit) {
        ++running_;
        while (!is_done_) {
            co_await sleep_for(world_.clock(), 200ms);
            auto client = co_await Client::connect(client_node_.runtime(), {"server", 9092});
            if (!client) continue;
            Sharer sharer{std::to_string(++members_), topic_, client->get()};
            sharer.records_max = habit == Habit::kHealthy ? 50 : 4;
            co_await work(sharer, habit);
            co_await client.value()->close();
        }
        --running_;
    }
    void write_jobs() {
        Random& random = world_.random();
        while (jobs_.size() < 300) {
            // The first key fails from its first record on, and has more than the window holds.
            const char key = jobs_.empty() || random.one_in(5) ? 'A' : static_cast<char>('a' + random.between(0, 26));
            const Values values(key == 'A' ? 16 : 2, std::string{key});
            ASSERT_EQ(produce(*client_, "t", batch_of(values, {}, std::string{key})).error_code, Code::kNone);
            for (std::size_t i = 0; i < values.size(); ++i) {
                const Kind odd = random.one_in(40) ? static_cast<Kind>(random.between(1, 4)) : Kind::kGood;
                // So many failing records get parked.
                const bool fails = jobs_.empty() || (seed() % 3 == 0 && random.one_in(6));
                jobs_.push_back({key, fails ? Kind::kFails : odd});
            }
        }
    }
    bool are_only_failing_left() const {
        std::set<char> stuck;
        return std::ranges::all_of(jobs_, [&](const Job& job) {
            if (job.is_deleted) return true;
            const bool fails = job.kind == Kind::kFails || job.kind == Kind::kCrashes;
            if (fails && is_ordered_) stuck.insert(job.key);
            return job.is_judged || fails || stuck.contains(job.key);
        });
    }
    void check_account() {
        std::set<std::int64_t> lettered;
        std::set<std::int64_t> in_ranges;
        for (const Letter& letter : letters()) {
            if (!letter.is_about_range()) lettered.insert(letter.number("offset"));
            for (std::int64_t offset = letter.number("offset");
                 letter.is_about_range() && offset <= letter.number("last.offset"); ++offset)
                in_ranges.insert(offset);
        }
        std::int64_t lost = 0;
        std::int64_t rejected = 0;
        for (std::int64_t offset = 0; const Job& job : jobs_) {
            const bool has_letter = lettered.contains(offset);
            EXPECT_TRUE((job.is_judged && !job.is_passed) || has_letter || job.is_deleted) << offset;
            if (!job.is_judged && !has_letter) {
                ++lost;
                EXPECT_EQ(in_ranges.contains(offset), has_letters_) << offset;
            }
            if (job.kind == Kind::kRejected && !job.is_deleted) EXPECT_EQ(has_letter, has_letters_) << offset;
            if (job.kind == Kind::kRejected && !job.is_deleted) ++rejected;
            ++offset;
        }
        const records::KafkaQueue queue = status();
        EXPECT_EQ(queue.dropped(), queue.deleted());
        EXPECT_GE(queue.deleted(), lost);
        EXPECT_LE(queue.deleted(), std::ranges::count(jobs_, true, &Job::is_deleted) + (lost > 0 ? 16 : 0));
        if (has_letters_ || !deletes_)
            EXPECT_EQ(queue.dead() - queue.deleted(), has_letters_ ? std::ssize(lettered) : rejected);
    }

    const bool has_letters_ = seed() % 2 == 0;
    const bool is_ordered_ = seed() % 5 != 0;
    const bool deletes_ = seed() % 4 >= 2;
    std::vector<Job> jobs_;  // by offset
    MonotonicTime ill_until_{};
    int members_ = 0;
    int running_ = 0;
    bool is_mended_ = false;
    bool is_done_ = false;
};

TEST_P(QueueWorkers, LeaveNoRecordUnaccounted) {
    options_.memory_bytes = 300'000;
    Named settings = has_letters_ ? kWithLetters : Named{kByKey};
    settings["share.record.lock.duration.ms"] = "2000";
    if (!is_ordered_) settings.erase(kByKey.first);
    begin(settings);
    write_jobs();
    ill_until_ = world_.now() + 10s;
    for (const Habit habit : {Habit::kBroken, Habit::kSlow, Habit::kHealthy, Habit::kHealthy})
        world_.spawn([this, habit] { return keep_working(habit); });
    Random& random = world_.random();
    for (int fault = 0; fault < 4; ++fault) {
        world_.run_for(std::chrono::milliseconds{random.between(0, 3000)});
        if (fault == 2 && deletes_) {
            const std::size_t count = random.between(1, 150);
            delete_before(static_cast<std::int64_t>(count));
            for (Job& job : std::span{jobs_}.first(count)) job.is_deleted = true;
        }
        if (random.one_in(2)) node_.disk().stall(random.one_in(3) ? 2s : 300ms);
        if (random.one_in(2)) crash();
    }
    if (!has_letters_) EXPECT_TRUE(world_.run_until([this] { return are_only_failing_left(); }, 3min));
    if (has_letters_) world_.run_for(20s);
    is_mended_ = true;
    for (int second = 0; describe().lag() > 0 || describe().lag_unknown(); ++second, world_.run_for(1s))
        ASSERT_LT(second, 120) << status().DebugString();
    is_done_ = true;
    ASSERT_TRUE(world_.run_until([this] { return running_ == 0; }, 1min));
    check_account();
}

INSTANTIATE_TEST_SUITE_P(Seeds, QueueWorkers, sim::seeds(4), sim::seed_name);

}  // namespace
}  // namespace millrace::kafka::testing
