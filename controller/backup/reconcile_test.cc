// SPDX-License-Identifier: Apache-2.0
//
// A controller changes streams, and the tests keep its metadata and its segments as they were at different moments.
// A second controller then starts on the reconciled state.
#include "controller/backup/reconcile.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/metadata/tree_rules.h"
#include "common/telemetry/log.h"
#include "controller/backup/metadata_copy.h"
#include "controller/store/bookmark_store.h"
#include "controller/store/histories.h"
#include "controller/store/values.h"
#include "controller/testing/audit.h"
#include "controller/testing/history_model.h"
#include "controller/testing/partitions.h"
#include "proto/records/tables.pb.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::controller::backup {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

const StreamName kName{"s", "t"};

Tree nodes_of(const Cluster& cluster) {
    Tree nodes;
    for (const std::string& path : cluster.metadata.paths()) {
        if (path.starts_with(store::kRoot)) nodes[path].value = cluster.metadata.peek(path)->value;
    }
    return nodes;
}

SegmentStates states_of(const Cluster& cluster) {
    SegmentStates states;
    for (const auto& [name, segment] : cluster.segments.segments) {
        states[name] = {segment.start, segment.length, segment.sealed, segment.options};
    }
    return states;
}

void write_everywhere(Cluster& cluster) {
    for (auto& [name, segment] : cluster.segments.segments) segment.length += segment.sealed ? 0 : 100;
}

// Splits one current segment, or merges it with the next one.
void scale(Cluster& cluster, const StreamName& name, std::size_t place, bool merge) {
    const auto segments = store::to_segments(cluster.record(name)->current().segments());
    const stream::Segment& one = segments.at(place % segments.size());
    const double middle = (one.range.low + one.range.high) / 2;
    if (merge && one.range.high < 1.0) {
        const stream::Segment& other = *(&one + 1);
        (void)cluster.scale(name, {one.id.value, other.id.value}, {{one.range.low, other.range.high}});
    } else {
        (void)cluster.scale(name, {one.id.value}, {{one.range.low, middle}, {middle, one.range.high}});
    }
    ASSERT_TRUE(cluster.settle());
}

void truncate_all(Cluster& cluster, const StreamName& name) {
    Cluster::Offsets tail;
    for (const std::int64_t id : cluster.current(name)) {
        tail[id] = cluster.segments.segments.at(segment_name(name, SegmentId{id})).length;
    }
    EXPECT_EQ(cluster.truncate(name, tail), pb::UpdateStreamStatus::SUCCESS);
}

void delete_stream(Cluster& cluster, const StreamName& name) {
    EXPECT_EQ(cluster.seal(name), pb::UpdateStreamStatus::SUCCESS);
    EXPECT_EQ(cluster.remove(name), pb::DeleteStreamStatus::SUCCESS);
}

// A controller on the reconciled state.
struct Recovered {
    Recovered(const Tree& copy, SegmentStates tiered, LogCoverage logs = LogCoverage::kNone)
        : states{std::move(tiered)} {
        result = reconcile(copy, states, cluster.node().runtime().random, 1'000, std::vector(16, logs)).value();
        cluster.world().run([this]() -> Task<void> {
            metadata::SettledStore store{cluster.metadata, cluster.world().clock()};
            const metadata::Check anything{"/"};
            EXPECT_TRUE((co_await remove_tree(store, std::string{store::kRoot}, anything)).ok());
            EXPECT_TRUE((co_await write_tree(store, result.nodes, anything)).ok());
        });
        for (const auto& [name, state] : states) {
            cluster.segments.segments[name] = {state.policy, state.sealed, state.start, state.length};
        }
        cluster.restart();
        EXPECT_TRUE(cluster.settle());
    }

    std::string findings() const {
        std::string text;
        for (const Finding& finding : result.findings) text += finding.subject + ": " + finding.text + "\n";
        return text;
    }

    // The segments that a reader begins only after this one, and the segment itself.
    std::set<SegmentId> reached_from(SegmentId first) {
        std::set<SegmentId> reached{first};
        for (const SegmentId id : reached) {
            pb::SegmentId request;
            *request.mutable_streaminfo() = Cluster::info(kName);
            request.set_segmentid(id.value);
            const auto reply = cluster.ask(&service::Service::get_successors, request);
            for (const auto& one : reply.segments()) reached.insert({one.segment().segmentid().segmentid()});
        }
        return reached;
    }

    // The id that a segment of the old cluster has now.
    std::optional<SegmentId> find(const std::string& old_name) const {
        for (const auto& [name, state] : states) {
            if (!state.is_new && (state.stored_as.empty() ? name : state.stored_as) == old_name)
                return parse_segment_name(name)->segment;
        }
        return std::nullopt;
    }

    SegmentStates states;
    Reconciled result;
    Cluster cluster;
};

class ReconcileTest : public ::testing::Test {
protected:
    ReconcileTest() {
        log_line::set_level(log_line::Level::kWarn);
        old_.make_scope("s");
        before_stream_ = nodes_of(old_);
        EXPECT_EQ(old_.create(kName, 2), pb::CreateStreamStatus::SUCCESS);
        write_everywhere(old_);
    }

    Cluster old_;
    Tree before_stream_;
};

TEST_F(ReconcileTest, AHistoryEndsInTheLastEpochThatKeepsItsNumbers) {
    const std::uint32_t before = store::histories_of(*old_.record(kName)).current();
    const Tree copy = nodes_of(old_);
    scale(old_, kName, 0, false);
    write_everywhere(old_);
    Recovered recovered{copy, states_of(old_)};
    const records::Histories histories = store::histories_of(*recovered.cluster.record(kName));
    EXPECT_NE(histories.current(), before);
    ASSERT_EQ(histories.ended_size(), 1);
    EXPECT_EQ(histories.ended(0).id(), before);
    EXPECT_THAT(histories.ended(0).steps(), ::testing::ElementsAre(0, 1));
    EXPECT_THAT(histories.ended(0).offsets(), ::testing::ElementsAre(100, 200));

    Recovered rebuilt{before_stream_, states_of(old_)};
    EXPECT_EQ(store::histories_of(*rebuilt.cluster.record(kName)).ended_size(), 0);
}

TEST_F(ReconcileTest, AStreamForgetsItsOldestHistories) {
    records::StreamRecord record = *old_.record(kName);
    store::HistoryEnd end;
    for (std::int64_t id = 0; id < 4000; ++id) end[SegmentId{id}] = 1 << 30;
    for (std::uint64_t id = 1; id <= 5; ++id) store::end_history(record, end, id << 32);
    const records::Histories histories = store::histories_of(record);
    EXPECT_LE(record.histories().size(), store::kHistoriesBytesMax);
    ASSERT_EQ(histories.ended_size(), 2);
    EXPECT_EQ(histories.ended(1).id(), 4u);
    EXPECT_EQ(histories.current(), 5u);

    record.set_copied_from(std::string(metadata::kMaxValueBytes - 2000, 'x'));
    store::end_history(record, end, 6);
    EXPECT_LE(record.ByteSizeLong(), metadata::kMaxValueBytes);
}

TEST_F(ReconcileTest, StateOfOneMomentHasNoFindings) {
    scale(old_, kName, 0, false);
    write_everywhere(old_);
    Recovered recovered{nodes_of(old_), states_of(old_)};
    EXPECT_EQ(recovered.findings(), "");
    EXPECT_EQ(recovered.cluster.current(kName), old_.current(kName));
    EXPECT_EQ(recovered.result.streams.at(0).bytes, 500);
    EXPECT_NE(recovered.cluster.record(kName)->nonce(), old_.record(kName)->nonce());
    EXPECT_THAT(audit(recovered.cluster), IsEmpty());
}

TEST_F(ReconcileTest, ABookmarkReturnsToTheCopyAndFencesItsProgram) {
    records::BookmarkRecord record;
    record.mutable_current()->set_nonce(7);
    record.add_positions()->set_stream("t");
    record.add_transactions();
    Tree copy = nodes_of(old_);
    const std::string path = store::bookmark_path({"s", "b"});
    copy[path].value = store::stored(record);
    const std::string of_reader =
        store::bookmark_path(store::BookmarkKey::of_reader("s", "g", *record.mutable_reader()));
    copy[of_reader].value = store::stored(record);
    const Recovered recovered{copy, states_of(old_)};
    EXPECT_THAT(recovered.findings(), HasSubstr("bookmark s/b: it is back at its position in the copy"));
    ASSERT_TRUE(record.ParseFromString(recovered.cluster.metadata.peek(path)->value));
    EXPECT_EQ(record.positions_size(), 1);
    EXPECT_EQ(record.transactions_size(), 0);
    EXPECT_NE(record.current().nonce(), 7U);
    EXPECT_NE(recovered.cluster.metadata.peek(store::bookmark_nonce_path({"s", "b"}, record.current().nonce())),
              nullptr);
    EXPECT_EQ(recovered.cluster.metadata.peek(of_reader), nullptr);
}

TEST_F(ReconcileTest, SegmentsOfALaterScaleFollowAllEarlierOnes) {
    const Tree copy = nodes_of(old_);
    scale(old_, kName, 0, false);
    write_everywhere(old_);
    Recovered recovered{copy, states_of(old_)};
    EXPECT_THAT(recovered.findings(), HasSubstr("stream s/t: it was scaled after"));
    EXPECT_EQ(recovered.result.streams.at(0).bytes, 500);
    EXPECT_EQ(recovered.states.at("s/t/3.#epoch.2").stored_as, "s/t/3.#epoch.1");
    EXPECT_TRUE(recovered.reached_from(SegmentId{0}).contains(SegmentId::of(3, StreamEpoch{2})));
    EXPECT_THAT(audit(recovered.cluster), IsEmpty());
}

TEST_F(ReconcileTest, AScaleWhoseSuccessorsWereNeverTieredIsUndone) {
    const Tree copy = nodes_of(old_);
    scale(old_, kName, 0, false);
    SegmentStates states = states_of(old_);
    std::erase_if(states, [](const auto& one) { return one.first.ends_with(".1"); });
    Recovered recovered{copy, states};
    EXPECT_THAT(recovered.findings(), HasSubstr("is undone, in 1 segment"));
    EXPECT_THAT(audit(recovered.cluster), IsEmpty());
}

TEST_F(ReconcileTest, TheHeadFollowsALaterTruncation) {
    scale(old_, kName, 0, false);
    const Tree copy = nodes_of(old_);
    write_everywhere(old_);
    truncate_all(old_, kName);
    Recovered recovered{copy, states_of(old_)};
    EXPECT_EQ(recovered.cluster.head(kName), old_.head(kName));
    EXPECT_THAT(audit(recovered.cluster), IsEmpty());
}

TEST_F(ReconcileTest, TheHeadStaysBeforeCleanedRecords) {
    scale(old_, kName, 0, false);
    write_everywhere(old_);
    SegmentStates cleaned = states_of(old_);
    for (auto& [name, state] : cleaned) state.cleaned_from = std::exchange(state.start, state.length);
    Recovered recovered{nodes_of(old_), cleaned};
    EXPECT_EQ(recovered.findings(), "");
    EXPECT_EQ(recovered.cluster.head(kName), old_.head(kName));
    for (const auto& [name, state] : cleaned) EXPECT_TRUE(recovered.find(name).has_value()) << name;
}

TEST_F(ReconcileTest, AStreamThatIsNewerThanTheCopyIsRebuilt) {
    Recovered recovered{{}, states_of(old_)};
    EXPECT_THAT(recovered.findings(), HasSubstr("stream s/t: it was created after"));
    EXPECT_EQ(recovered.result.streams.at(0).bytes, 200);
    EXPECT_THAT(audit(recovered.cluster), IsEmpty());
}

TEST_F(ReconcileTest, ARebuiltStreamOfOneSegmentKeepsIt) {
    Recovered recovered{before_stream_, {{"s/bytes/0.#epoch.0", {.length = 7}}}};
    EXPECT_THAT(recovered.cluster.current({"s", "bytes"}), ElementsAre(0));
    EXPECT_THAT(audit(recovered.cluster), IsEmpty());
}

TEST_F(ReconcileTest, ADeletedStreamDoesNotReturnInItsSuccessor) {
    const Tree first_copy = nodes_of(old_);
    SegmentStates both = states_of(old_);
    delete_stream(old_, kName);
    EXPECT_THAT(Recovered(nodes_of(old_), both).states, IsEmpty());
    EXPECT_EQ(old_.create(kName, 1), pb::CreateStreamStatus::SUCCESS);
    write_everywhere(old_);
    both.merge(states_of(old_));
    for (const Tree& copy : {first_copy, nodes_of(old_)}) {
        Recovered recovered{copy, both};
        EXPECT_EQ(recovered.result.streams.at(0).bytes, 100);
        EXPECT_THAT(recovered.cluster.current(kName), ElementsAre(2));
    }
}

TEST_F(ReconcileTest, ARecordWithoutItsHistoryIsReplaced) {
    scale(old_, kName, 0, false);
    Tree copy = nodes_of(old_);
    copy.erase(store::epoch_path(kName, 0).node);
    Recovered recovered{copy, states_of(old_)};
    EXPECT_THAT(recovered.findings(), HasSubstr("its metadata is unusable"));
    EXPECT_EQ(recovered.result.streams.at(0).bytes, 200);
    EXPECT_THAT(Recovered(copy, {}).findings(), HasSubstr("stream s/t: it is lost"));
}

TEST_F(ReconcileTest, AHistoryMayLackItsDroppedEpochs) {
    const StreamName name{"s", "old"};
    HistoryModel model{2};
    model.age(140);
    model.write(old_, name, 139);
    write_everywhere(old_);
    const Tree untrimmed = nodes_of(old_);
    ASSERT_EQ(old_.truncate(name, model.start_of(140)), pb::UpdateStreamStatus::SUCCESS);
    // This copy has read the record before the epochs were dropped, and the epochs afterwards.
    Tree torn = nodes_of(old_);
    torn[store::stream_path(name).node] = untrimmed.at(store::stream_path(name).node);
    for (const Tree& copy : {nodes_of(old_), torn}) {
        Recovered recovered{copy, states_of(old_)};
        EXPECT_THAT(recovered.findings(), ::testing::Not(HasSubstr("unusable")));
        EXPECT_EQ(recovered.cluster.record(name)->first_epoch(), 128u);
        EXPECT_EQ(recovered.cluster.current(name), old_.current(name));
        EXPECT_EQ(recovered.result.streams.at(0).bytes, 200);
        EXPECT_THAT(audit(recovered.cluster), IsEmpty());
    }
}

TEST_F(ReconcileTest, ALostEpochIsNotTakenForADroppedOne) {
    const StreamName name{"s", "old"};
    HistoryModel model{1};
    model.age(70);
    model.write(old_, name, 3);
    Tree copy = nodes_of(old_);
    copy.erase(store::epoch_path(name, 10).node);
    EXPECT_THAT(Recovered(copy, states_of(old_)).findings(), HasSubstr("its metadata is unusable"));
}

TEST_F(ReconcileTest, GroupsAndTransactionsAreReported) {
    for (const char* group : {"kept", "empty"}) {
        old_.ask(&service::Service::create_reader_group, Cluster::group_config(group, {Cluster::cut(kName, {})}));
    }
    SegmentStates states = states_of(old_);
    states.at("s/_RGkept/0.#epoch.0").length = 50;
    states["s/t/0.#epoch.0#transaction." + std::string(32, 'a')].length = 9;
    Recovered recovered{nodes_of(old_), states};
    EXPECT_THAT(recovered.findings(), HasSubstr("group s/kept: its position may lie beyond"));
    EXPECT_THAT(recovered.findings(), HasSubstr("group s/empty: it is lost"));
    EXPECT_THAT(recovered.findings(), HasSubstr("stream s/t: the events of 1 unfinished transaction are lost"));
    EXPECT_THAT(audit(recovered.cluster), IsEmpty());
}

TEST_F(ReconcileTest, TablesGetTheirPartitionsAndNumbersAreNotReused) {
    Tree copy = before_stream_;
    records::KeyValueTableRecord table;
    table.set_first_number(3);
    table.set_partitions(2);
    table.set_primary_key_bytes(8);
    copy[store::table_path(kName).node].value = store::stored(table);
    records::TableNumbersRecord numbers;
    numbers.set_last_number(4);
    copy[std::string{store::kTables}].value = store::stored(numbers);
    SegmentStates states;
    for (const char* name : {"s/t_kvtable/1", "s/t_kvtable/3", "s/new_kvtable/9"}) {
        states[name + std::string{".#epoch.0"}].table_key_bytes = 8;
    }
    Recovered recovered{copy, states};
    EXPECT_THAT(recovered.findings(), HasSubstr("table s/t: the storage lacks 1 partition"));
    EXPECT_THAT(recovered.findings(), HasSubstr("table s/new: a table of this name was created after"));
    EXPECT_FALSE(recovered.states.contains("s/t_kvtable/1.#epoch.0"));
    EXPECT_EQ(recovered.states.at("s/t_kvtable/4.#epoch.0").table_key_bytes, 8);
    ASSERT_TRUE(numbers.ParseFromString(recovered.result.nodes.at(std::string{store::kTables}).value));
    EXPECT_EQ(numbers.last_number(), 9);
    EXPECT_TRUE(recovered.result.nodes.contains(store::table_intent_path(kName).bucket));
}

TEST_F(ReconcileTest, ATableThatIsNewerThanTheCopiedCounterKeepsItsNumbers) {
    Tree copy = before_stream_;
    records::KeyValueTableRecord table;
    table.set_first_number(3);
    table.set_partitions(2);
    table.set_primary_key_bytes(8);
    copy[store::table_path(kName).node].value = store::stored(table);
    const Recovered recovered{copy, SegmentStates{}};
    records::TableNumbersRecord numbers;
    ASSERT_TRUE(numbers.ParseFromString(recovered.result.nodes.at(std::string{store::kTables}).value));
    EXPECT_EQ(numbers.last_number(), 4);
}

TEST_F(ReconcileTest, WithTheLogsALaterSealOrDeletionStays) {
    const Tree copy = nodes_of(old_);
    EXPECT_EQ(old_.seal(kName), pb::UpdateStreamStatus::SUCCESS);
    SegmentStates states = states_of(old_);
    Recovered sealed{copy, states, LogCoverage::kWhole};
    EXPECT_EQ(sealed.cluster.record(kName)->state(), records::StreamRecord::SEALED);
    EXPECT_THAT(audit(sealed.cluster), IsEmpty());

    states.erase(states.begin());
    EXPECT_THAT(Recovered(copy, states, LogCoverage::kWhole).states, IsEmpty());
    EXPECT_EQ(Recovered(copy, states, LogCoverage::kPartial).result.streams.at(0).bytes, 100) << "a log may end early";
    Recovered deleted{copy, {}, LogCoverage::kPartial};
    EXPECT_THAT(deleted.findings(), HasSubstr("stream s/t: it was deleted after"));
    EXPECT_EQ(deleted.cluster.create(kName, 1), pb::CreateStreamStatus::SUCCESS);
    EXPECT_THAT(deleted.cluster.current(kName), ElementsAre(2));
    const sim::ScopedMutant mutant{"recover.deleted_stream_returns"};
    EXPECT_EQ(Recovered(copy, {}, LogCoverage::kWhole).result.streams.size(), 1u);
}

TEST_F(ReconcileTest, WithTheLogsALaterTableOrGroupStays) {
    SegmentStates states{{"s/_RGlate/0.#epoch.0", {.length = 50}}};
    for (const char* name : {"s/new_kvtable/1.#epoch.0", "s/new_kvtable/2.#epoch.0"}) states[name].table_key_bytes = 8;
    Recovered recovered{before_stream_, states, LogCoverage::kPartial};
    EXPECT_THAT(recovered.findings(), HasSubstr("rebuilt with 2 partitions and primary keys of 8 bytes"));
    EXPECT_THAT(recovered.findings(), HasSubstr("group s/late: it was created after"));
    EXPECT_EQ(recovered.states.at("s/_RGlate/0.#epoch.0").length, 50);

    const Recovered again{recovered.result.nodes, {}, LogCoverage::kPartial};
    EXPECT_THAT(again.findings(), HasSubstr("table s/new: it was deleted after"));
    EXPECT_THAT(again.states, IsEmpty());
}

TEST_F(ReconcileTest, WritersGoOnOnlyIfAllSegmentsOfTheirStreamAreOfOneMoment) {
    const Tree copy = nodes_of(old_);
    const auto voids = [](const Recovered& recovered) { return recovered.states.begin()->second.voids_writers; };
    SegmentStates states = states_of(old_);
    EXPECT_FALSE(voids({copy, states, LogCoverage::kWhole}));
    EXPECT_FALSE(voids({before_stream_, states, LogCoverage::kWhole}));
    EXPECT_TRUE(voids({copy, states, LogCoverage::kPartial}));
    SegmentStates single{{"s/one/0.#epoch.0", {.length = 7}}};
    EXPECT_FALSE(voids({before_stream_, single}));
    single.begin()->second.is_cut = true;
    EXPECT_TRUE(voids({before_stream_, single}));
    scale(old_, kName, 0, false);
    EXPECT_TRUE(voids({copy, states_of(old_), LogCoverage::kWhole})) << "the keys have new segments";
    const sim::ScopedMutant mutant{"recover.homes_vouch_for_lost_parts"};
    EXPECT_FALSE(voids({copy, states}));
}

// Readers must finish a segment before a later one that shared keys with it, or that takes some of its keys now.
void expect_order_of_keys(Recovered& recovered, const std::map<SegmentId, stream::Segment>& kept) {
    const auto overlap = [](KeyRange a, KeyRange b) { return a.low < b.high && b.low < a.high; };
    for (const auto& [id, was] : kept) {
        const std::set<SegmentId> reached = recovered.reached_from(id);
        for (const auto& [other_id, other] : kept) {
            EXPECT_TRUE(other.id <= was.id || !overlap(was.range, other.range) || reached.contains(other_id));
        }
        for (const auto& current : store::to_segments(recovered.cluster.record(kName)->current().segments())) {
            EXPECT_TRUE(!overlap(was.range, current.range) || reached.contains(current.id));
        }
    }
}

// The moments include those in the middle of a workflow.
TEST(Reconcile, AnyMomentsGiveStreamsThatWorkAndKeepTheirBytes) {
    log_line::set_level(log_line::Level::kWarn);
    constexpr std::uint32_t kContainers = 3;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        SCOPED_TRACE("seed " + std::to_string(seed));
        Cluster old{seed};
        Random& random = old.node().runtime().random;
        std::vector<std::pair<Tree, SegmentStates>> moments;
        old.segments.changed = [&](const std::string&) { moments.emplace_back(nodes_of(old), states_of(old)); };
        std::map<std::string, stream::Segment> true_segments;
        old.make_scope("s");
        for (int step = 0; step < 12; ++step) {
            const std::uint64_t choice = random.between(0, 10);
            if (!old.record(kName)) {
                EXPECT_EQ(old.create(kName, 1 + static_cast<int>(choice % 3)), pb::CreateStreamStatus::SUCCESS);
            } else if (choice < 7) {
                scale(old, kName, random.next(), choice % 2 == 0);
            } else if (choice < 9) {
                truncate_all(old, kName);
            } else {
                delete_stream(old, kName);
            }
            write_everywhere(old);
            const records::StreamRecord record = old.record(kName).value_or(records::StreamRecord{});
            for (const stream::Segment& one : store::to_segments(record.current().segments()))
                true_segments[segment_name(kName, one.id)] = one;
            moments.emplace_back(nodes_of(old), states_of(old));
        }
        const auto any_moment = [&]() -> const auto& { return moments[random.next() % moments.size()]; };
        SegmentStates tiered;
        for (std::uint32_t container = 0; container < kContainers; ++container) {
            for (const auto& segment : any_moment().second) {
                if (container_of(segment.first, kContainers).number() == container) tiered.insert(segment);
            }
        }
        Recovered recovered{any_moment().first, tiered};
        std::vector<std::string> wrong = audit(recovered.cluster);
        if (recovered.findings().find("a truncation is recovered only in part") != std::string::npos) {
            std::erase_if(wrong, [](const std::string& one) { return one.find(" begins at ") != std::string::npos; });
        }
        ASSERT_THAT(wrong, IsEmpty());
        std::map<SegmentId, stream::Segment> kept;  // by the new id
        for (const auto& [name, alive] : old.segments.segments) {
            if (!tiered.contains(name) || tiered.at(name).length <= alive.start) continue;
            const std::optional<SegmentId> id = recovered.find(name);
            ASSERT_TRUE(id.has_value()) << name << "\n" << recovered.findings();
            EXPECT_GE(recovered.states.at(segment_name(kName, *id)).length, tiered.at(name).length) << name;
            EXPECT_LE(recovered.states.at(segment_name(kName, *id)).start, alive.start) << name;
            kept[*id] = true_segments.at(name);
        }
        expect_order_of_keys(recovered, kept);
        Cluster& cluster = recovered.cluster;
        if (cluster.record(kName) && cluster.record(kName)->state() == records::StreamRecord::ACTIVE) {
            EXPECT_TRUE(cluster.valid(kName, cluster.head(kName)));
            scale(cluster, kName, 0, false);
            truncate_all(cluster, kName);
            ASSERT_THAT(audit(cluster), IsEmpty());
        }
        if (cluster.record(kName)) delete_stream(cluster, kName);
        EXPECT_THAT(cluster.segments.segments, IsEmpty());
    }
}

TEST_F(ReconcileTest, ACopiedTreeKeepsWhatVersionsAndChangeIdsMean) {
    Tree tree;
    records::RetentionSetRecord set;
    records::ReaderGroupRecord subscriber;
    subscriber.mutable_config()->set_retention_type(1);
    for (const std::uint64_t id : {71, 72}) {
        tree[store::reader_group_path({"s", std::to_string(id)}).node] = {store::stored(subscriber), true,
                                                                          metadata::ChangeId{id}};
        set.add_readers()->set_group(id);
    }
    set.add_readers()->set_group(1);  // of a deleted group
    tree[store::retention_path(kName).node].value = store::stored(set);
    tree[store::scope_path("going").node] = {"scope", true};
    // More than one transaction holds.
    for (int i = 0; i < 1500; ++i)
        tree[store::stream_path({"s", std::to_string(i)}).node].value = std::string(800, 'x');

    metadata::MemoryMetadataStore target{old_.world().clock()};
    metadata::SettledStore store{target, old_.world().clock()};
    ASSERT_TRUE(old_.world().run([&] { return write_tree(store, tree, {"/"}); }).ok());
    ASSERT_TRUE(set.ParseFromString(target.peek(store::retention_path(kName).node)->value));
    const auto created = [&](const char* group) {
        return target.peek(store::reader_group_path({"s", group}).node)->stat.created.number();
    };
    ASSERT_EQ(set.readers_size(), 2);
    EXPECT_EQ(set.readers(0).group(), created("71"));
    EXPECT_EQ(set.readers(1).group(), created("72"));
    EXPECT_NE(created("71"), created("72"));

    const Tree copied = old_.world().run([&] { return read_nodes_to_copy(store); }).value();
    EXPECT_EQ(copied.size(), 1503u);
    EXPECT_TRUE(copied.at(store::scope_path("going").node).rewritten);
}

TEST(MetadataCopy, EveryDamagedByteIsNoticed) {
    const ByteBuffer bytes = encode_copy({5, "settings", {{"/controller", {"root", true}}}});
    EXPECT_EQ(decode_copy(bytes)->nodes.at("/controller").value, "root");
    for (std::size_t at = 0; at < bytes.size(); ++at) {
        ByteBuffer damaged = bytes;
        damaged[at] ^= std::byte{1};
        EXPECT_TRUE(decode_copy(damaged).error().is(ErrorCode::kCorrupt));
        EXPECT_FALSE(decode_copy(bytes.view().first(at)).ok());
    }
}

// ---- Topics ----

class TopicRecovery : public testing::Test {
protected:
    TopicRecovery() { live_.make_scope("s"); }

    records::Topic create(int partitions, const TopicSettings& settings = {}) {
        records::Topic topic = live_.ask(&service::Service::create_topic, topic_request("a_b", settings, partitions));
        write_everywhere(live_);
        return topic;
    }
    void change(const TopicSettings& settings) {
        live_.ask(&service::Service::change_topic, topic_request("a_b", settings));
    }
    static records::Topic described(Recovered& recovered) {
        EXPECT_THAT(audit(recovered.cluster), IsEmpty());
        EXPECT_EQ(wrong_partitions(recovered.cluster, kTopicStream), 0);
        return recovered.cluster.ask(&service::Service::describe_topic, topic_request("a_b"));
    }

    static inline const StreamName kTopicStream{"s", "a.b"};
    Cluster live_;
};

TEST_F(TopicRecovery, KeepsTheTopicAndReplacesPartitionsThatWereNeverTiered) {
    const records::Topic topic = create(20, {{"segment.ms", "5"}});
    SegmentStates tiered = states_of(live_);
    tiered.erase(tiered.begin());
    Recovered recovered{nodes_of(live_), tiered};
    EXPECT_EQ(described(recovered).DebugString(), topic.DebugString());
}

TEST_F(TopicRecovery, RebuildsATopicThatTheCopyLacks) {
    const Tree empty = nodes_of(live_);
    create(2);
    const Tree earlier = nodes_of(live_);
    const SegmentStates deleted = states_of(live_);
    live_.ask(&service::Service::delete_topic, topic_request("a_b"));
    const records::Topic topic = create(7, {{"cleanup.policy", "compact"}, {"retention.ms", "1000"}});
    for (const Tree& copy : {empty, earlier}) {
        SegmentStates tiered = states_of(live_);
        tiered.insert(deleted.begin(), deleted.end());
        Recovered whole{copy, tiered};
        EXPECT_EQ(described(whole).DebugString(), topic.DebugString());
        EXPECT_FALSE(whole.cluster.retention_set(kTopicStream));

        tiered.erase(segment_name(kTopicStream, SegmentId{topic.partitions(3).first_segment()}));
        Recovered partial{copy, tiered};
        const records::Topic rebuilt = described(partial);
        ASSERT_EQ(rebuilt.partitions_size(), 7);
        EXPECT_EQ(rebuilt.partitions(4).DebugString(), topic.partitions(4).DebugString());
        EXPECT_THAT(partial.findings(), HasSubstr("6 of its 7 partitions"));
    }
}

TEST_F(TopicRecovery, TakesTheNewerSettings) {
    create(3, {{"retention.ms", "1000"}, {"segment.ms", "5"}});
    const Tree old_copy = nodes_of(live_);
    const SegmentStates old_segments = states_of(live_);
    change({{"cleanup.policy", "compact"}});
    const TopicSettings wanted{{"cleanup.policy", "compact"}, {"retention.ms", "1000"}, {"segment.ms", "5"}};
    SegmentStates mixed = states_of(live_);
    mixed.begin()->second = old_segments.begin()->second;

    Recovered stores_newer{old_copy, mixed};
    EXPECT_EQ(settings_in(described(stores_newer)), wanted);
    EXPECT_FALSE(stores_newer.cluster.retention_set(kTopicStream));
    Recovered copy_newer{nodes_of(live_), old_segments};
    EXPECT_EQ(settings_in(described(copy_newer)), wanted);

    const sim::ScopedMutant mutant{"recover.topic_keeps_old_settings"};
    EXPECT_TRUE((Recovered{old_copy, mixed}.cluster.retention_set(kTopicStream)));
}

TEST_F(TopicRecovery, ACutBeyondTheHeadIsNoPartialTruncation) {
    answer_about_segments(live_);
    create(1);
    live_.ask(&service::Service::partition_topic, partition_request("a_b", 2));
    write_everywhere(live_);
    SegmentStates tiered = states_of(live_);
    // DeleteRecords has cut the new partition, while its predecessor keeps the records of the old one.
    const SegmentId added{live_.record(kTopicStream)->topic().partitions(1).first_segment()};
    tiered.at(segment_name(kTopicStream, added)).start = 40;
    for (const LogCoverage logs : {LogCoverage::kNone, LogCoverage::kWhole}) {
        const Recovered recovered{nodes_of(live_), tiered, logs};
        EXPECT_EQ(recovered.findings(), "");
        for (const auto& [name, state] : tiered) EXPECT_EQ(recovered.states.at(name).start, state.start) << name;
    }
}

// Goal: whatever a stream has done since the copy, its topic comes back with every stored segment under its old id.
// Method: a seed converts, scales, truncates and adds partitions; copies are taken in between, and in mid-change. The
// recovery then lacks no segment, or some.
TEST(ElasticRecovery, KeepsEachSegmentInItsPartition) {
    for (std::uint64_t seed = 1; seed <= 12 && !HasFailure(); ++seed) {
        SCOPED_TRACE(seed);
        Cluster live{seed};
        Random& random = live.world().random();
        answer_about_segments(live);
        live.make_scope("s");
        const bool converts = seed % 2 == 0;
        std::vector<Tree> copies;
        if (converts) {
            live.create(kName, 1);
            write_to_open_segments(live);
            scale_at_random(live, kName);
        }
        copies.push_back(nodes_of(live));
        live.segments.changed = [&](const std::string&) {
            if (random.next() % 6 == 0) copies.push_back(nodes_of(live));
        };
        int partitions = converts ? 1 : 3;
        live.ask(converts ? &service::Service::partition_topic : &service::Service::create_topic,
                 partition_request("t", partitions));
        for (int step = 0; step < 5; ++step) {
            write_to_open_segments(live);
            if (random.next() % 4 == 0)
                live.ask(&service::Service::partition_topic, partition_request("t", ++partitions));
            scale_at_random(live, kName);
            if (step == 1 && seed % 3 == 0) truncate_to_tail(live, kName);
        }
        live.segments.changed = nullptr;
        const std::uint64_t id = live.record(kName)->topic().id();

        for (const Tree& copy : copies) {
            SegmentStates tiered = states_of(live);
            const bool is_whole = &copy == &copies.front() || random.next() % 2 == 0;
            const auto is_lost = [&](const auto& one) { return one.second.policy.partition && random.next() % 4 == 0; };
            if (!is_whole) std::erase_if(tiered, is_lost);
            Recovered recovered{copy, tiered, is_whole ? LogCoverage::kWhole : LogCoverage::kNone};
            const records::StreamRecord record = recovered.cluster.record(kName).value();
            ASSERT_EQ(record.topic().id(), id) << recovered.findings();
            EXPECT_THAT(audit(recovered.cluster), IsEmpty());
            EXPECT_EQ(wrong_partitions(recovered.cluster, kName), 0);
            for (const auto& [name, state] : tiered) {
                if (state.length > state.start) EXPECT_EQ(recovered.find(name), parse_segment_name(name)->segment);
            }
            if (seed % 3 != 0) EXPECT_TRUE(preludes_fit_segments(recovered.cluster, kName));
            if (!is_whole) continue;
            EXPECT_EQ(store::partition_keys(record.topic()), store::partition_keys(live.record(kName)->topic()));
            EXPECT_EQ(record.topic().growths_size(), live.record(kName)->topic().growths_size()) << "barriers";
            EXPECT_EQ(recovered.cluster.current(kName), live.current(kName));
        }
    }
}

TEST_F(TopicRecovery, KeepsTheEventsOfAPreludeWhoseKeysAreUnknown) {
    answer_about_segments(live_);
    const Tree empty = nodes_of(live_);
    live_.create(kName, 2);
    write_to_open_segments(live_);
    const std::string oldest = live_.segments.segments.begin()->first;
    live_.ask(&service::Service::partition_topic, partition_request("t", 2));
    Recovered recovered{empty, states_of(live_)};
    EXPECT_THAT(recovered.findings(), HasSubstr("no longer a topic"));
    EXPECT_TRUE(recovered.find(oldest));
    const sim::ScopedMutant mutant{"recover.drops_prelude"};
    EXPECT_FALSE((Recovered{empty, states_of(live_)}.find(oldest)));
}

TEST_F(TopicRecovery, KeepsASealedStreamThatBecameATopic) {
    answer_about_segments(live_);
    live_.create(kName, 2);
    write_to_open_segments(live_);
    live_.seal(kName);
    const Tree before = nodes_of(live_);
    const SegmentStates plain = states_of(live_);
    live_.ask(&service::Service::partition_topic, partition_request("t", 2));
    Recovered earlier{before, states_of(live_), LogCoverage::kWhole};
    EXPECT_EQ(earlier.states.size(), 2u);
    EXPECT_TRUE(earlier.find(plain.begin()->first));
    for (const SegmentStates& tiered : {plain, states_of(live_)}) {
        Recovered later{nodes_of(live_), tiered};
        EXPECT_THAT(audit(later.cluster), IsEmpty());
        EXPECT_EQ(wrong_partitions(later.cluster, kName), 0);
        EXPECT_TRUE(preludes_fit_segments(later.cluster, kName));
    }
}

TEST_F(TopicRecovery, FinishesADeletion) {
    create(3);
    live_.segments.hold = true;
    live_.begin(
        [](service::Service& service) -> Task<void> { (void)co_await service.delete_topic(topic_request("a_b")); });
    ASSERT_TRUE(live_.run_until([this] { return live_.segments.held > 0; }));
    Recovered recovered{nodes_of(live_), states_of(live_)};
    EXPECT_FALSE(recovered.cluster.record(kTopicStream));
    EXPECT_THAT(recovered.states, IsEmpty());
}

}  // namespace
}  // namespace millrace::controller::backup
