// SPDX-License-Identifier: Apache-2.0
//
// Old streams: dropped epochs, the limits of a history, and the cost of its answers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/telemetry/log.h"
#include "common/wire/event.h"
#include "controller/testing/audit.h"
#include "controller/testing/history_model.h"
#include "controller/time/mark_log.h"
#include "controller/workflow/tidying.h"
#include "proto/records/transactions.pb.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::controller {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;

const StreamName kAged{"s", "aged"};

struct AgedCluster : Cluster {
    explicit AgedCluster(std::uint64_t seed = 1) : Cluster{seed} {
        log_line::set_level(log_line::Level::kWarn);
        make_scope(kAged.scope);
    }

    Result<void> rest() {
        return world().run(
            [this] { return engine().settled(kAged, Deadline::after(world().clock(), std::chrono::minutes{1})); });
    }
    // Returns the reason for a refusal.
    std::string try_scale(const stream::ScaleRequest& request) {
        std::vector<std::int64_t> sealed;
        for (const SegmentId one : request.sealed) sealed.push_back(one.value);
        const Result<pb::ScaleResponse> reply = scale(kAged, sealed, request.ranges);
        if (!reply) return reply.error().to_string();
        (void)rest();
        return reply->refusal_reason();
    }
    void age(HistoryModel& model, int epochs) {
        for (int i = 0; i < epochs; ++i) {
            const stream::ScaleRequest request = model.request(model.current().segments.size() - 1, 1, 1);
            ASSERT_EQ(try_scale(request), "");
            model.scale(request);
        }
    }
    Result<pb::SuccessorResponse> ask_successors(SegmentId segment) {
        return call(&service::Service::get_successors, service::to_id(kAged, segment));
    }
    Result<pb::SegmentRanges> ask_epoch(std::int32_t epoch) {
        pb::GetEpochSegmentsRequest request;
        *request.mutable_streaminfo() = info(kAged);
        request.set_epoch(epoch);
        return call(&service::Service::get_epoch_segments, request);
    }
    std::int32_t first_epoch() const { return static_cast<std::int32_t>(record(kAged)->first_epoch()); }
    std::ptrdiff_t history_nodes() const {
        const std::string below = store::stream_path(kAged).node + "/";
        return std::ranges::count_if(metadata.paths(),
                                     [&](const std::string& path) { return path.starts_with(below); });
    }
    void put_node(const std::string& path, const std::string& value) {
        world().run([&]() -> Task<void> {
            (void)co_await metadata.create(path, "");
            EXPECT_TRUE((co_await metadata.set(path, value, metadata::kAnyVersion)).ok());
        });
    }
    // Replaces the record of transactions by one with a single open transaction.
    void open_transaction(std::int32_t epoch) {
        records::TransactionsRecord transactions;
        transactions.set_stream(record(kAged)->nonce());
        transactions.add_open()->set_epoch(static_cast<std::uint32_t>(epoch));
        put_node(std::string{store::kTransactions}, "");
        put_node(store::transactions_path(kAged).bucket, "");
        put_node(store::transactions_path(kAged).node, store::stored(transactions));
    }
    Result<void> tidy() {
        workflow::Tidying tidying{node().runtime(), store(), engine().shedding()};
        return world().run([&] { return tidying.attempt(); });
    }
};

// Follows the answer for a forgotten segment as each kind of client does. Returns the fault, if there is one.
std::string judge_forgotten(AgedCluster& cluster, const HistoryModel& model, const stream::Segment& segment) {
    const Result<pb::SuccessorResponse> reply = cluster.ask_successors(segment.id);
    if (!reply) return reply.error().to_string();
    double covered = 0.0;
    for (const auto& entry : reply->segments()) {
        const SegmentId heir{entry.segment().segmentid().segmentid()};
        const KeyRange keys{entry.segment().minkey(), entry.segment().maxkey()};
        if (heir <= segment.id) return "clients refuse an older successor";
        if (std::ranges::all_of(entry.value(), [&](std::int64_t one) { return one == segment.id.value; })) {
            const auto next = cluster.ask_successors(heir);
            if (next || !next.error().is(ErrorCode::kInvalidArgument)) return "a reader goes on, and skips events";
        }
        if (entry.value().empty()) continue;
        if (keys.low != std::exchange(covered, keys.high)) return "a writer finds a gap";
        const stream::Segment* const real = model.current().find(heir);
        if (keys.overlaps(segment.range) && (real == nullptr || real->range != keys)) return "a writer goes astray";
    }
    return covered == 1.0 ? "" : "a writer lacks the last keys";
}

// Scales and truncates a stream at random, with crashes and an open transaction.
class Aging {
public:
    explicit Aging(std::uint64_t seed) : cluster_{seed}, random_{seed} {
        margin_ = static_cast<std::int32_t>(random_.between(1, 20));
        cluster_.epochs_before_head = static_cast<std::uint64_t>(margin_);
        cluster_.restart();
        // The stream's first segment outlives the first drop.
        for (int i = 0; i < 150; ++i) model_.scale(random_scale(1));
        model_.write(cluster_, kAged, 0);
        for (const stream::Segment& one : model_.at(0).segments) reader_.insert(one);
    }

    // Returns the first fault.
    std::string run() {
        cluster_.open_transaction(transaction_ = static_cast<std::int32_t>(random_.between(0, 100)));
        for (int round = 0; round < 6; ++round) {
            if (round == 4) cluster_.open_transaction(transaction_ = model_.newest());
            for (int i = 0; i < 12; ++i) {
                const stream::ScaleRequest request = random_scale(round < 3 ? 1 : 0);
                with_crash(8, [&] { (void)cluster_.try_scale(request); });
                if (std::cmp_equal(cluster_.record(kAged)->current().epoch(), model_.newest() + 1))
                    model_.scale(request);
            }
            const auto segments = round == 5 ? 10'000 : random_.between(0, 250);
            read(segments, round < 3 && random_.one_in(2));
            const pb::StreamCut cut = Cluster::cut(kAged, position());
            const auto truncate = [&] { (void)cluster_.call(&service::Service::truncate_stream, cut); };
            with_crash(150, truncate);
            truncate();
            if (std::string fault = judge(); !fault.empty()) return fault;
        }
        return model_.newest() - cluster_.first_epoch() >= 64 + std::max(margin_, 24) ? "the history stays long" : "";
    }
    std::int32_t first_epoch() const { return cluster_.first_epoch(); }

private:
    stream::ScaleRequest random_scale(std::size_t from) {
        const std::size_t width = model_.current().segments.size();
        const std::size_t place = random_.between(std::min(from, width - 1), width);
        const std::size_t count = random_.between(1, std::min<std::size_t>(width - place, 3) + 1);
        const stream::ScaleRequest whole = model_.request(place, count, 1);
        const bool is_narrow = whole.ranges[0].high - whole.ranges[0].low < 0.01;
        return is_narrow || width > 5 ? whole : model_.request(place, count, random_.between(width < 3 ? 2 : 1, 4));
    }

    void with_crash(std::uint64_t effects, const std::function<void()>& act) {
        cluster_.count_effects(Cluster::Fault{random_.between(0, effects), random_.one_in(2), random_.one_in(2)});
        act();
        if (cluster_.crashed()) cluster_.restart();
        cluster_.count_effects();
        EXPECT_TRUE(cluster_.rest().ok());
    }

    // Finishes segments in a random order. A reader begins a segment once it has finished all older ones of its keys.
    void read(std::uint64_t segments, bool neglects_last_keys) {
        for (; segments > 0; --segments) {
            std::vector<stream::Segment> ready;
            for (const stream::Segment& one : reader_) {
                if (model_.ended().contains(one) && !waits(one) && !(neglects_last_keys && one.range.high == 1.0))
                    ready.push_back(one);
            }
            if (ready.empty()) return;
            const stream::Segment one = ready[random_.between(0, ready.size())];
            reader_.erase(one);
            read_.insert(one);
            for (const stream::Segment& heir : model_.at(model_.ended().at(one)).segments) {
                if (heir.range.overlaps(one.range)) reader_.insert(heir);
            }
        }
    }
    bool waits(const stream::Segment& segment) const {
        const std::int32_t born = segment.id.epoch().number();
        return born > 0 && std::ranges::any_of(model_.at(born - 1).segments, [&](const stream::Segment& old) {
                   return old.range.overlaps(segment.range) && !read_.contains(old);
               });
    }
    Cluster::Offsets position() const {
        Cluster::Offsets offsets;
        for (const stream::Segment& one : reader_) offsets[one.id.value] = waits(one) ? -1 : 0;
        return offsets;
    }

    std::string judge() {
        if (const std::vector<std::string> wrong = audit(cluster_); !wrong.empty()) return wrong[0];
        const std::int32_t first = cluster_.first_epoch();
        if (first > transaction_) return "a transaction has lost its epoch";
        if (cluster_.head(kAged) != position()) return "the head is wrong";
        std::set<std::int64_t> unread;
        for (const stream::Segment& one : model_.current().segments) unread.insert(one.id.value);
        for (const auto& [segment, sealed_in] : model_.ended()) {
            if (!read_.contains(segment)) unread.insert(segment.id.value);
            if (first > 0 && sealed_in <= first + margin_ && !read_.contains(segment)) return "too few epochs are kept";
            if (!random_.one_in(8)) continue;
            if (sealed_in <= first) {
                if (std::string fault = judge_forgotten(cluster_, model_, segment); !fault.empty()) return fault;
            } else if (cluster_.successors(kAged, segment.id.value) != model_.successors(segment)) {
                return "wrong successors of " + std::to_string(segment.id.value);
            }
        }
        const std::vector<std::int64_t> between = cluster_.between(kAged, position(), {});
        if (std::set(between.begin(), between.end()) != unread || between.size() != unread.size())
            return "wrong segments after the head";
        for (const stream::Segment& one : reader_) {
            const auto epoch = cluster_.ask_epoch(one.id.epoch().number());
            const auto is_it = [&](const pb::SegmentRange& range) {
                return range.segmentid().segmentid() == one.id.value;
            };
            if (!epoch || std::ranges::none_of(epoch->segmentranges(), is_it)) return "a segment's keys are unknown";
        }
        if (!cluster_.valid(kAged, model_.start_of(first))) return "the first kept epoch is no valid cut";
        return first > 0 && cluster_.valid(kAged, model_.start_of(first - 1)) ? "a forgotten cut is valid" : "";
    }

    AgedCluster cluster_;
    SeededRandom random_;
    HistoryModel model_{3};
    std::int32_t margin_ = 0;
    std::int32_t transaction_ = 0;
    std::set<stream::Segment> reader_;  // the segments that the reader reads or waits for
    std::set<stream::Segment> read_;
};

class AgingStream : public sim::SeededTest {};
TEST_P(AgingStream, AnswersLikeOneThatKeepsAllEpochs) {
    Aging aging{seed()};
    EXPECT_EQ(aging.run(), "");
    EXPECT_GT(aging.first_epoch(), 0);
}
INSTANTIATE_TEST_SUITE_P(Seeds, AgingStream, sim::seeds(4), sim::seed_name);

TEST(AgingMutants, AreNoticed) {
    for (const char* const name : {"controller.drop_epochs_of_transactions", "controller.drop_unread_epochs",
                                   "controller.readers_skip_forgotten_epochs"}) {
        const sim::ScopedMutant mutant{name};
        std::uint64_t seed = 1;
        while (seed <= 30 && Aging{seed}.run().empty()) ++seed;
        EXPECT_LE(seed, 30u) << name;
        RecordProperty(name, std::to_string(seed));
    }
}

// Runs `change` on a stream with three chunks to drop, and crashes at each of its effects.
void crash_while_dropping(bool has_third_format, const std::function<bool(AgedCluster&, const HistoryModel&)>& change) {
    HistoryModel model{2};
    model.age(200);
    for (std::uint64_t step = 0;; ++step) {
        SCOPED_TRACE("step " + std::to_string(step));
        AgedCluster cluster;
        const StreamName deleted{"s", "deleted"};
        if (has_third_format) {
            cluster.write_third_format(deleted, 2);
            cluster.restart();
        } else {
            cluster.create(deleted, 2);
            cluster.seal(deleted);
            cluster.remove(deleted);
        }
        model.write(cluster, kAged, 199);
        cluster.count_effects(Cluster::Fault{step / 2, step % 2 == 0});
        (void)change(cluster, model);
        const bool crashed = cluster.crashed();
        cluster.restart();
        ASSERT_TRUE(change(cluster, model));
        EXPECT_THAT(audit(cluster), IsEmpty());
        EXPECT_EQ(cluster.first_epoch(), 192);
        EXPECT_EQ(cluster.history_nodes(), 2 + 1 + 8) << "epoch 0 in its chunk, and the newest chunk";
        EXPECT_EQ(cluster.metadata.peek(store::retired_path(deleted).bucket), nullptr);
        cluster.create(deleted, 1);
        EXPECT_EQ(cluster.current(deleted), std::vector<std::int64_t>{2});
        if (crashed) continue;
        EXPECT_GE(step, 10u);
        return;
    }
}

TEST(DroppedEpochs, ATruncationSurvivesACrashAtEveryStep) {
    crash_while_dropping(false, [](AgedCluster& cluster, const HistoryModel& model) {
        const auto reply = cluster.call(&service::Service::truncate_stream, Cluster::cut(kAged, model.start_of(200)));
        return reply && reply->status() == pb::UpdateStreamStatus::SUCCESS;
    });
}

TEST(DroppedEpochs, TheUpgradeSurvivesACrashAtEveryStep) {
    crash_while_dropping(true, [](AgedCluster& cluster, const HistoryModel&) { return cluster.tidy().ok(); });
}

TEST(DroppedEpochs, AnswersNameTheCause) {
    AgedCluster cluster;
    HistoryModel model{2};
    model.age(70);
    model.write(cluster, kAged, 69);
    const auto stale = std::make_shared<const store::StoredStream>(
        cluster.world().run([&] { return cluster.store().load(kAged); }).value());
    ASSERT_EQ(cluster.truncate(kAged, model.start_of(70)), pb::UpdateStreamStatus::SUCCESS);
    EXPECT_THAT(cluster.ask_epoch(5).error().detail(), HasSubstr("its history begins at epoch 64"));
    EXPECT_EQ(cluster.ask_epoch(0)->segmentranges_size(), 2);
    const auto between =
        cluster.call(&service::Service::get_segments_between, Cluster::range(kAged, model.start_of(5), {}));
    EXPECT_THAT(between.error().detail(), HasSubstr("was truncated long ago"));
    EXPECT_EQ(cluster.truncate(kAged, model.start_of(5)), pb::UpdateStreamStatus::FAILURE);
    EXPECT_EQ(cluster.ask_successors(SegmentId::of(500, StreamEpoch{5})).error().code(), ErrorCode::kNotFound);
    cluster.restart();  // empties the cache
    // NOT_FOUND would tell a client that its stream was deleted.
    const auto late = cluster.world().run([&] { return cluster.store().epoch_record(kAged, stale, 5); });
    EXPECT_EQ(late.error().code(), ErrorCode::kUnavailable);
}

TEST(DroppedEpochs, ASegmentOfAnEarlierStreamIsStillRefused) {
    AgedCluster cluster;
    HistoryModel model{1, 0, 10};
    model.age(70);
    model.write(cluster, kAged, 69);
    ASSERT_EQ(cluster.truncate(kAged, model.start_of(70)), pb::UpdateStreamStatus::SUCCESS);
    EXPECT_EQ(cluster.ask_successors(SegmentId::of(9, StreamEpoch{5})).error().code(), ErrorCode::kNotFound);
    EXPECT_TRUE(cluster.ask_successors(SegmentId::of(15, StreamEpoch{5})).ok());
}

TEST(DroppedEpochs, RetentionForgetsItsCutsInThem) {
    AgedCluster cluster;
    HistoryModel model{1};
    model.age(62);
    model.write(cluster, kAged, 61);
    pb::StreamConfig config = Cluster::config(kAged, 1);
    config.mutable_retentionpolicy()->set_retentiontype(pb::RetentionPolicy::TIME);
    config.mutable_retentionpolicy()->set_retentionparam(1'000'000);
    ASSERT_EQ(cluster.update(config), pb::UpdateStreamStatus::SUCCESS);
    cluster.retain();
    ASSERT_EQ(cluster.retention_set(kAged)->cuts_size(), 1);
    cluster.age(model, 4);
    ASSERT_EQ(cluster.truncate(kAged, model.start_of(66)), pb::UpdateStreamStatus::SUCCESS);
    ASSERT_EQ(cluster.first_epoch(), 64);
    cluster.world().run_for(std::chrono::minutes{10});
    cluster.retain();
    const records::RetentionSetRecord set = cluster.retention_set(kAged).value();
    ASSERT_EQ(set.cuts_size(), 1);
    EXPECT_EQ(set.cuts(0).cut().segments(0), model.current().segments[0].id.value);
}

// ---- Limits ----

TEST(HistoryLimits, ChunksContinueInGroups) {
    for (const std::int32_t border : {64'000, 65'536, stream::kMaxEpoch / 16'384 * 16'384}) {
        SCOPED_TRACE(border);
        AgedCluster cluster;
        HistoryModel model{2, border - 64, 2};
        model.age(62);
        model.write(cluster, kAged, border - 3);
        cluster.age(model, 5);
        cluster.restart();
        for (const auto& [segment, sealed_in] : model.ended())
            EXPECT_EQ(cluster.successors(kAged, segment.id.value), model.successors(segment));
        ASSERT_EQ(cluster.truncate(kAged, model.start_of(border + 3)), pb::UpdateStreamStatus::SUCCESS);
        EXPECT_EQ(cluster.history_nodes(), 2 + 2 + 3) << "epoch 0 in its chunk, and one group with one chunk";
        EXPECT_THAT(audit(cluster), IsEmpty());
        cluster.seal(kAged);
        EXPECT_EQ(cluster.remove(kAged), pb::DeleteStreamStatus::SUCCESS);
        EXPECT_THAT(audit(cluster), IsEmpty());
    }
}

TEST(HistoryLimits, AFullHistoryNamesTheWayOut) {
    const auto refusal = [](std::int32_t first, std::int32_t epoch) {
        AgedCluster cluster;
        cluster.create(kAged, 1);
        records::StreamRecord record = cluster.record(kAged).value();
        record.set_first_epoch(static_cast<std::uint32_t>(first));
        record.mutable_current()->set_epoch(static_cast<std::uint32_t>(epoch));
        cluster.put_node(store::stream_path(kAged).node, store::stored(record));
        return cluster.scale(kAged, {0}, {{0.0, 1.0}}).value().refusal_reason();
    };
    EXPECT_EQ(refusal(0, stream::kKeptEpochsMax - 1), "");
    EXPECT_THAT(refusal(0, stream::kKeptEpochsMax), HasSubstr("Truncate the stream"));
    EXPECT_EQ(refusal(64, stream::kKeptEpochsMax), "");
}

TEST(HistoryLimits, NeitherHalfOfAnIdWraps) {
    AgedCluster epochs;
    HistoryModel old{1, stream::kMaxEpoch - 64, 1};
    old.age(63);
    old.write(epochs, kAged, stream::kMaxEpoch - 1);
    epochs.age(old, 1);
    EXPECT_THAT(epochs.try_scale(old.request(0, 1, 1)), HasSubstr("Continue in a new stream"));
    EXPECT_THAT(audit(epochs), IsEmpty());

    AgedCluster numbers;
    HistoryModel wide{1, 0, stream::kMaxSegmentNumber - 2};
    wide.write(numbers, kAged, 0);
    numbers.age(wide, 1);
    EXPECT_THAT(numbers.try_scale(wide.request(0, 1, 1)), HasSubstr("used up its segment numbers"));
    EXPECT_EQ(numbers.update(Cluster::config(kAged, 2)), pb::UpdateStreamStatus::FAILURE);
    numbers.seal(kAged);
    numbers.remove(kAged);
    numbers.create(kAged, 1);
    EXPECT_EQ(numbers.current(kAged), std::vector<std::int64_t>{0}) << "a new stream of the name starts afresh";
}

// ---- Costs ----

// The work of a fresh index for the successors of these segments.
std::uint64_t work_for_successors(const HistoryModel& model, const std::vector<stream::Segment>& segments) {
    AgedCluster cluster;
    model.write(cluster, kAged, 0);
    store::SuccessorIndex index{cluster.store()};
    cluster.world().run([&]() -> Task<void> {
        const store::SharedStream first = (co_await cluster.store().load_shared(kAged)).value();
        for (const stream::Segment& one : segments) {
            const store::SharedStream stream = (co_await cluster.store().load_shared(kAged)).value();
            if (model.current().segments.size() >= 100) EXPECT_EQ(stream, first) << "the record is parsed once";
            EXPECT_THAT((co_await index.find(kAged, stream, one.id)).value(), ::testing::SizeIs(1));
        }
    });
    return index.work();
}

TEST(SuccessorCosts, FollowTheAnswerInAWideStream) {
    const auto work_for_each = [](std::size_t width) {
        HistoryModel model{width};
        for (std::size_t i = 0; i < 20; ++i) {
            model.scale(model.request(i * width / 20, width / 20, 1));
            model.scale(model.request(i * width / 20, 1, width / 20));
        }
        return work_for_successors(model, model.at(0).segments);
    };
    // Each answer has one successor, with a twentieth of the segments as its predecessors.
    EXPECT_LE(work_for_each(40), 40u * (2 + 6));
    EXPECT_LE(work_for_each(400), 400u * (20 + 6));
}

TEST(SuccessorCosts, HardlyGrowWithTheLifeOfASegment) {
    const auto work_after = [](int epochs) {
        HistoryModel model{2};
        model.age(epochs);
        model.scale(model.request(0, 1, 1));
        return work_for_successors(model, {model.at(0).segments[0]});
    };
    EXPECT_LE(work_after(30 * 64 + 8), work_after(3 * 64 + 8) + 12);
}

// ---- Watermarks ----

// Holds the one segment of a stream's watermarks.
class MarkSegment final : public segments::Segments {
public:
    ByteBuffer bytes;
    std::int64_t start = 0;

    Task<Result<void>> create(std::string, segments::CreateOptions, Deadline) override { co_return unexpected(); }
    Task<Result<void>> seal(std::string, Deadline, wire::CreationTicket) override { co_return unexpected(); }
    Task<Result<void>> remove(std::string, Deadline, wire::CreationTicket) override { co_return unexpected(); }
    Task<Result<std::int64_t>> length(std::string, Deadline) override { co_return unexpected(); }
    Task<Result<void>> truncate(std::string, std::int64_t offset, Deadline, wire::CreationTicket) override {
        start = offset;
        co_return ok();
    }
    Task<Result<wire::Message>> ask(std::string, wire::Message request, Deadline) override {
        if (const auto* const read = std::get_if<wire::ReadSegment>(&request)) {
            if (read->offset < start) co_return unexpected();
            const ByteView rest = bytes.view().subspan(static_cast<std::size_t>(read->offset));
            wire::SegmentRead reply;
            reply.data = Bytes::copy_of(rest.first(std::min<std::size_t>(rest.size(), 100)));
            co_return wire::Message{std::move(reply)};
        }
        wire::StreamSegmentInfo info;
        info.exists = true;
        info.start_offset = start;
        info.write_offset = static_cast<std::int64_t>(bytes.size());
        co_return wire::Message{std::move(info)};
    }

private:
    static Error unexpected() { return {ErrorCode::kInternal, "unexpected"}; }
};

TEST(OldWatermarks, GoUpToTheLastOneBeforeTheHead) {
    sim::World world{1};
    MarkSegment segment;
    const stream::Segment only = stream::first_epoch(1, 0, 0).segments[0];
    for (const std::int64_t offset : {10, 20, 20, 30, 40})
        wire::encode_event(Bytes{time::encode({offset, offset, {{only, offset}}})}, segment.bytes);
    const auto first_kept = [&](std::int64_t head) {
        time::MarkLog log{segment, "marks"};
        EXPECT_TRUE(
            world.run([&] { return log.follow_head(stream::Cut::of({{only, head}}).value(), world.clock()); }).ok());
        return segment.start / (static_cast<std::int64_t>(segment.bytes.size()) / 5);
    };
    EXPECT_EQ(first_kept(5), 0);
    EXPECT_EQ(first_kept(20), 0);
    EXPECT_EQ(first_kept(21), 2);
    EXPECT_EQ(first_kept(1000), 4);
}

}  // namespace
}  // namespace millrace::controller
