// SPDX-License-Identifier: Apache-2.0
//
// Tests how a recovery reads its storage. import_test.py and recover_test.py run the whole commands.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/metadata/testing/memory_metadata_store.h"
#include "common/sim/world.h"
#include "controller/store/change_log.h"
#include "segmentstore/container/container.h"
#include "segmentstore/container/testing/fake_log.h"
#include "segmentstore/groups/group_log.h"
#include "segmentstore/state/time_marks.h"
#include "segmentstore/tables/changelog_names.h"
#include "segmentstore/tiering/object_writer.h"
#include "server/node/join.h"
#include "server/recovery/leftovers.h"
#include "server/recovery/metadata_copies.h"
#include "server/recovery/salvage.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::recovery {
namespace {

using container::ObjectId;
using container::SnapshotSegment;
using ::testing::Contains;
using ::testing::Field;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr ContainerId kId{0};
constexpr const char* kSegment = "s/t/0.#epoch.0";

ObjectId object(std::uint64_t sequence) { return {OwnerEpoch{1}, sequence}; }

auto has_finding(const std::string& part) {
    return Contains(Field(&controller::backup::Finding::text, HasSubstr(part)));
}

// Objects 1 to `tiered` have 100 bytes each, and the log has `logged` more. A second passes with each 100 bytes.
SnapshotSegment segment_of(std::string name, std::uint32_t tiered, std::int64_t logged) {
    SnapshotSegment segment;
    segment.name = std::move(name);
    for (std::uint32_t i = 0; i < tiered; ++i) {
        segment.extents.push_back({object(i + 1), 100 * i, 64, 100, 0});
        segment.times.note(1000 * (i + 1), 100 * (i + 1));
    }
    segment.tiered_end = 100 * tiered;
    segment.length = segment.tiered_end + logged;
    segment.times.note(1000 * (tiered + 1), segment.length);
    return segment;
}

SalvagedContainer cut(std::vector<SnapshotSegment> segments, const std::set<ObjectId>& missing = {}) {
    container::Snapshot snapshot{{.lsn = container::Lsn{50}, .cursor = {}, .wall_ms = 9000}, std::move(segments), {}};
    for (std::uint64_t i = 1; i <= 4; ++i) snapshot.objects.push_back({object(i), false, true, 1, container::Lsn{}});
    SalvagedContainer result;
    cut_to_storage(kId, std::move(snapshot), missing, result);
    return result;
}

TEST(Salvage, BytesOfTheLogAreReportedAndCutOff) {
    SnapshotSegment source = segment_of("s/t/0.#epoch.0#transaction.x", 0, 30);
    source.merged = container::MergedInto{container::SegmentKey{1}, 200, container::Lsn{40}};
    const SalvagedContainer result = cut({segment_of(kSegment, 2, 30), source});
    ASSERT_EQ(result.image.segments.size(), 1u);
    const SnapshotSegment& segment = result.image.segments[0];
    EXPECT_EQ(segment.length, 200);
    EXPECT_EQ(segment.times.offset_at(2000, 9000), 100);
    EXPECT_TRUE(container::TimeIndex::decode(segment.times.encode(), segment.length).has_value());
    EXPECT_EQ(result.lost_bytes, 30);
    EXPECT_EQ(result.complete_ms, 2000);
    EXPECT_THAT(result.findings, has_finding("offsets 200 to 230 were never tiered"));
}

TEST(Salvage, ATruncationBeyondTheTieredBytesLeavesAnEmptySegment) {
    SnapshotSegment segment = segment_of(kSegment, 0, 90);
    segment.start_offset = 60;
    const SalvagedContainer result = cut({segment});
    EXPECT_EQ(result.states.at(kSegment).start, 60);
    EXPECT_EQ(result.states.at(kSegment).length, 60);
    EXPECT_EQ(result.lost_bytes, 30);
}

TEST(Salvage, AMissingObjectLeavesTheLongestRunAndDeletesNothingElse) {
    const SalvagedContainer result = cut({segment_of(kSegment, 4, 0)}, {object(2)});
    EXPECT_THAT(result.findings, has_finding("of offsets 0 to 400, only offsets 200 to 400 remain"));
    EXPECT_EQ(result.image.segments.at(0).extents.size(), 2u);
    EXPECT_FALSE(result.image.garbage.contains(object(1)));
    EXPECT_EQ(result.complete_ms, 0);
}

TEST(Salvage, KafkaGroupsKeepTheirTieredChanges) {
    SalvagedContainer result = cut({segment_of(kafka::groups::kGroupSegment, 4, 10)});
    EXPECT_THAT(result.findings, has_finding("their consumers will repeat records"));
    EXPECT_THAT(result.findings, has_finding("a share group may be missing"));
    apply_states(result.states, 0, result.image);
    EXPECT_EQ(result.image.segments.at(0).length, 400);
    EXPECT_THAT(cut({segment_of(kafka::groups::kGroupSegment, 4, 0)}, {object(2)}).findings,
                has_finding("may have old offsets or none"));
}

TEST(Salvage, TablesNeedATieredCheckpointOrTheirWholeChangelog) {
    SnapshotSegment table = segment_of("s/k_kvtable/1.#epoch.0", 0, 0);
    table.policy = container::ScalePolicy::of_table(8);
    SnapshotSegment changelog = segment_of(tables::kChangelog, 2, 10);
    changelog.attributes = {{tables::manifest_attribute(), 7}};
    const SnapshotSegment untiered_manifest = segment_of(tables::file_segment(7), 0, 10);

    SalvagedContainer result = cut({table, changelog, untiered_manifest});
    EXPECT_THAT(result.findings, IsEmpty());
    EXPECT_THAT(result.image.segments.at(1).attributes, IsEmpty());

    changelog.start_offset = 50;
    result = cut({table, changelog, segment_of(tables::file_segment(7), 1, 0)});
    EXPECT_THAT(result.findings, IsEmpty());
    EXPECT_EQ(result.image.segments.at(1).attributes.size(), 1u);

    result = cut({table, changelog, untiered_manifest});
    EXPECT_THAT(result.findings, has_finding("all its keys are lost"));
    EXPECT_EQ(result.image.segments.size(), 1u);

    // The previous checkpoint takes the place of an untiered one, unless its manifest is deleted already.
    changelog.attributes.emplace_back(tables::previous_manifest_attribute(), 5);
    result = cut({table, changelog, untiered_manifest, segment_of(tables::file_segment(5), 1, 0)});
    EXPECT_THAT(result.findings, IsEmpty());
    EXPECT_EQ(result.image.segments.at(1).attributes.at(0).second, 5);
    EXPECT_THAT(cut({table, changelog, untiered_manifest}).findings, has_finding("all its keys are lost"));
}

class StorageTest : public ::testing::Test {
protected:
    // The snapshot has one empty segment, whose name tells it from the others.
    void store_snapshot(OwnerEpoch epoch, std::uint64_t sequence, std::string segment) {
        ContainerImage image;
        image.segments.push_back(segment_of(std::move(segment), 0, 0));
        ASSERT_TRUE(world_.run([&] { return store_image(*storage_, {kId, epoch, sequence}, image); }).ok());
    }

    SalvagedContainer salvaged(Generation generation) {
        const auto listed = world_.run([&] { return storage_->list(kId); }).value();
        SalvagedContainer result = world_.run([&] { return salvage(*storage_, kId, listed, {generation}); }).value();
        EXPECT_TRUE(world_.run([&] { return sort_leftovers(*storage_, listed, result); }).ok());
        return result;
    }

    void damage(const std::string& name) { node_.disk().overwrite("/storage/" + name, 70, as_bytes("damage")); }

    sim::World world_{1};
    sim::Node& node_ = world_.add_node("node");
    const std::unique_ptr<storage::LongTermStorage> storage_ =
        world_.run([this] { return storage::open_storage(node_.runtime(), "/storage", storage::IfMissing::kFormat); })
            .value();
};

TEST_F(StorageTest, AnImageWithAGapIsNotStored) {
    ContainerImage image;
    image.segments.push_back(segment_of(kSegment, 3, 0));
    std::erase_if(image.segments[0].extents, [](const auto& extent) { return extent.offset == 100; });
    const Result<Bytes> stored = world_.run([&] { return store_image(*storage_, {kId, OwnerEpoch{2}, 1}, image); });
    EXPECT_THAT(stored.error().detail(), HasSubstr("gap"));
}

TEST_F(StorageTest, TheNewestOwnersNewestIntactSnapshotCounts) {
    store_snapshot(OwnerEpoch{2}, 1, "older");
    store_snapshot(OwnerEpoch{2}, 4, "newest");
    store_snapshot(OwnerEpoch{1}, 9, "late, of a deposed owner");
    store_snapshot(first_epoch_of(1), 1, "of an unfinished recovery");
    EXPECT_TRUE(salvaged(0).states.contains("newest"));
    EXPECT_THAT(salvaged(0).findings, IsEmpty());

    world_.run([&]() -> Task<void> {
        const auto writer = co_await tiering::DataObjectWriter::create(*storage_, {kId, OwnerEpoch{2}, 3});
        std::vector<Bytes> pieces{Bytes::copy_of("events")};
        EXPECT_TRUE((co_await (*writer)->add(1, kSegment, 0, pieces)).ok());
        EXPECT_TRUE((co_await (*writer)->finish()).ok());
    });
    damage(storage::ObjectName{kId, OwnerEpoch{2}, 5}.to_string());
    EXPECT_TRUE(salvaged(0).states.contains("newest"));
    EXPECT_THAT(salvaged(0).findings, has_finding("nothing is lost"));
    damage(storage::ObjectName{kId, OwnerEpoch{2}, 4}.to_string());
    const SalvagedContainer result = salvaged(0);
    EXPECT_TRUE(result.states.contains("older"));
    EXPECT_THAT(result.findings, has_finding("fails its checksum"));
    EXPECT_THAT(result.findings, has_finding("0000000000000003 are not recovered"));
}

TEST_F(StorageTest, ACompactedContainerIsSalvagedWithItsOldExtentsAndPastWriters) {
    log::FakeLogDisk disk;
    log::FakeLog log{disk};
    container::AdmissionCredits credits{1 << 20};
    container::DataCache cache{1 << 20};
    container::ContainerOptions options{kId, storage_.get()};
    options.tiering.fan_in = 2;
    options.tiering.large_run_bytes = 1;
    options.tiering.past_bytes = 2;
    container::Container source{node_.runtime().executor, node_.runtime().clock, log, credits, cache, options, nullptr};
    ASSERT_TRUE(world_.run([&] { return source.recover(); }).ok());
    ASSERT_EQ(source.create(kSegment, {}).status, container::Status::kOk);
    for (std::uint8_t number = 1; number <= 12; ++number) {
        const WriterId writer{{std::byte{number}}};
        ASSERT_TRUE(world_.run([&] { return source.recall(kSegment, {writer}); }).ok());
        container::SetupOutcome setup = source.setup_append(kSegment, writer);
        const Bytes event = Bytes::copy_of("0123456789");
        ASSERT_EQ(source.append(setup.handle, {number, number, 1}, {&event, 1}).status, container::Status::kOk);
        source.release(setup.handle);
        world_.run_for(std::chrono::minutes{30});
    }
    EXPECT_LT(source.find(kSegment)->tiered.extents().size(), 8u);
    world_.run([&] { return source.close(); });

    const SalvagedContainer result = salvaged(0);
    EXPECT_THAT(result.findings, IsEmpty());
    const SnapshotSegment& segment = result.image.segments.at(0);
    EXPECT_EQ(segment.extents.size(), 12u);
    EXPECT_EQ(segment.attributes.size(), 12u);
    EXPECT_EQ(container::marks_of(segment.times).size(), 12u);
    EXPECT_THAT(segment.parts, IsEmpty()) << "the peaks must go with their runs";
    const auto listed = world_.run([&] { return storage_->list(kId); }).value();
    for (const storage::ObjectName& name : listed) EXPECT_TRUE(result.image.garbage.contains(id_of(name)));
    EXPECT_TRUE(world_.run([&] { return store_image(*storage_, {kId, first_epoch_of(1), 1}, result.image); }).ok());
}

TEST_F(StorageTest, ShelvedSegmentsAreSalvagedAndALostShelfCostsNoObject) {
    log::FakeLogDisk disk;
    log::FakeLog log{disk};
    container::AdmissionCredits credits{1 << 20};
    container::DataCache cache{1 << 20};
    container::ContainerOptions options{kId, storage_.get()};
    options.tiering.sealed_kept = 0;
    container::Container source{node_.runtime().executor, node_.runtime().clock, log, credits, cache, options, nullptr};
    ASSERT_TRUE(world_.run([&] { return source.recover(); }).ok());
    for (int number = 0; number < 20; ++number) {
        const std::string name = "s/t/" + std::to_string(number) + ".#epoch.0";
        ASSERT_EQ(source.create(name, {}).status, container::Status::kOk);
        const Bytes event = Bytes::copy_of("0123456789");
        (void)source.append(source.setup_append(name, {}).handle, {1, 1, 1}, {&event, 1});
        ASSERT_EQ(source.seal(name).status, container::Status::kOk);
    }
    world_.run_for(std::chrono::hours{1});
    ASSERT_TRUE(world_.run([&] { return source.recall(kSegment, {}); }).ok());
    ASSERT_EQ(source.remove(kSegment).status, container::Status::kOk);
    world_.run_for(std::chrono::minutes{20});
    const container::Shelf shelf = source.shelves().all().begin()->second;
    ASSERT_EQ(shelf.taken.size(), 1u);
    world_.run([&] { return source.close(); });

    ObjectId events;
    for (const ObjectId copy : shelf.place.copies) {
        const SalvagedContainer result = salvaged(0);
        EXPECT_THAT(result.findings, IsEmpty());
        ASSERT_EQ(result.states.size(), 19u);
        EXPECT_FALSE(result.states.contains(kSegment));
        events = result.image.segments.at(0).extents.at(0).object;
        ASSERT_TRUE(world_.run([&] { return storage_->remove({kId, copy.epoch, copy.sequence}); }).ok());
    }
    const SalvagedContainer result = salvaged(0);
    EXPECT_THAT(result.findings, has_finding("list sealed segments"));
    EXPECT_FALSE(result.image.garbage.contains(events));
}

TEST_F(StorageTest, OnlyChangedMetadataIsCopiedAndTheNewestCopiesStay) {
    metadata::MemoryMetadataStore session{world_.clock()};
    const auto create = [&](std::string path, std::string value) {
        ASSERT_TRUE(world_.run([&] { return session.create(path, value); }).ok());
    };
    const auto save = [&] { return world_.run([&] { return save_metadata(node_.runtime(), session, *storage_); }); };
    EXPECT_THAT(save().error().detail(), HasSubstr("no cluster"));
    create("/cluster", server::new_cluster_settings(node_.runtime(), {}, storage_->id()).SerializeAsString());
    for (const char* path : {"/controller", "/controller/scopes", "/controller/transactions"}) create(path, "");
    for (std::uint64_t number = 1; number <= 30; ++number) {
        create("/controller/scopes/" + std::to_string(number), "value");
        EXPECT_TRUE(save()->is_new);
        create("/controller/transactions/" + std::to_string(number), "value");
        EXPECT_FALSE(save()->is_new);
    }
    const auto copies = world_.run([&] { return list_copies(*storage_); }).value();
    ASSERT_EQ(copies.size(), kCopiesKept);
    EXPECT_EQ(copies.front().number, 7u);

    damage("meta/" + copies.back().document());
    EXPECT_TRUE(save()->is_new);
    ASSERT_TRUE(world_.run([&] { return storage_->change_id({}); }).ok());
    EXPECT_THAT(save().error().detail(), HasSubstr("of another cluster"));
}

// Runs a step of the test after a poll has taken its answer.
struct InterruptedChanges final : controller::store::ChangeFeed {
    InterruptedChanges(Clock& clock, const controller::store::ChangeLog& log) : own{clock, log} {}
    Task<controller::store::ChangedPaths> poll() override {
        controller::store::ChangedPaths paths = co_await own.poll();
        if (--polls_before_step == 0) co_await step();
        co_return paths;
    }

    controller::store::OwnChanges own;
    int polls_before_step = 0;
    std::function<Task<void>()> step;
};

class CopiesTest : public StorageTest {
protected:
    static constexpr const char* kStream = "/controller/scopes/b/+s/b/+t";

    CopiesTest() {
        put("/cluster", server::new_cluster_settings(node_.runtime(), {}, storage_->id()).SerializeAsString());
        for (const char* path : {"/controller", "/controller/scopes", "/controller/scopes/b", "/controller/scopes/b/+s",
                                 "/controller/scopes/b/+s/b", kStream})
            put(path, "");
    }

    // The log misses a write that goes straight to the session.
    void put(std::string path, std::string value, bool logged = true) {
        metadata::MetadataStore& store = logged ? static_cast<metadata::MetadataStore&>(log_) : session_;
        const bool exists = session_.peek(path) != nullptr;
        const auto write = [&] {
            return exists ? store.set(path, value, metadata::kAnyVersion) : store.create(path, value);
        };
        ASSERT_TRUE(world_.run(write).ok());
    }
    static std::string epoch(int number) { return kStream + ("/" + std::to_string(1000 + number)); }
    StoredCopy save() {
        return world_.run([&] { return save_metadata(node_.runtime(), session_, *storage_, &last_); }).value();
    }
    Result<controller::backup::MetadataCopy> load(CopyName name) {
        return world_.run([&] { return load_copy(*storage_, name); });
    }
    bool is_current(CopyName name) {
        metadata::SettledStore store{session_, world_.clock()};
        const auto all = world_.run([&] { return controller::backup::read_nodes_to_copy(store); }).value();
        return controller::backup::has_same_nodes(load(name)->nodes, all);
    }
    std::vector<std::string> parts() {
        return world_.run([&] { return storage_->list_documents("metadata-parts"); }).value();
    }
    // Returns whether a copy has the past epoch that its record needs, if the stream scales during the copy.
    bool has_history_after_a_race(int number) {
        put(kStream, "scaling");
        changes_.polls_before_step = 2;
        changes_.step = [this, number]() -> Task<void> {
            std::vector<metadata::Operation> scale{metadata::Set{kStream, "scaled"},
                                                   metadata::Create{epoch(number), "old"}};
            EXPECT_TRUE((co_await log_.multi(std::move(scale))).ok());
        };
        const auto nodes = load(save().name)->nodes;
        EXPECT_EQ(nodes.at(kStream).value, "scaled");
        return nodes.contains(epoch(number));
    }

    metadata::MemoryMetadataStore session_{world_.clock()};
    controller::store::ChangeLog log_{session_};
    InterruptedChanges changes_{world_.clock(), log_};
    LastCopy last_{changes_};
};

TEST_F(CopiesTest, OnlyChangedNodesAreReadExceptOnceADay) {
    put(epoch(0), "first");
    EXPECT_TRUE(save().is_new);
    put(epoch(0), "changed by hand", false);
    EXPECT_FALSE(save().is_new);
    put(epoch(1), "second");
    const auto nodes = load(save().name)->nodes;
    EXPECT_EQ(nodes.at(epoch(0)).value + nodes.at(epoch(1)).value, "firstsecond");
    world_.run_for(controller::store::ChangeFeed::kTrustedFor);
    EXPECT_TRUE(is_current(save().name));
}

TEST_F(CopiesTest, ARecordIsNeverNewerThanItsHistory) {
    save();
    EXPECT_TRUE(has_history_after_a_race(0));
    const sim::ScopedMutant mutant{"copy.history_of_an_earlier_poll"};
    save();
    EXPECT_FALSE(has_history_after_a_race(1));
}

TEST_F(CopiesTest, LargeCopiesShareTheirPartsAndLeaveNoneBehind) {
    constexpr int kKept = 40;
    const std::string value(kCopyPartBytes / 10, 'v');
    for (int i = 0; i < kKept; ++i) put(epoch(i), value);
    EXPECT_TRUE(is_current(save().name));
    const std::size_t at_first = parts().size();
    EXPECT_GE(at_first, 4u);
    put(epoch(20), "small");
    EXPECT_TRUE(is_current(save().name));
    EXPECT_EQ(parts().size(), at_first + 1);

    for (int i = 0; i < 60; ++i) {
        if (i < 20) ASSERT_TRUE(world_.run([&] { return log_.remove(epoch(i)); }).ok());
        put(epoch(kKept + i), i < 20 ? value : "small");
        save();
    }
    EXPECT_LE(parts().size(), at_first + kCopiesKept + 1);
    const auto copies = world_.run([&] { return list_copies(*storage_); }).value();
    EXPECT_TRUE(load(copies.front()).ok());
    EXPECT_TRUE(is_current(copies.back()));

    damage("meta/metadata-parts/" + parts().front());
    EXPECT_EQ(load(copies.back()).error().code(), ErrorCode::kCorrupt);
    last_.name.reset();
    EXPECT_TRUE(is_current(save().name));
}

}  // namespace
}  // namespace millrace::recovery
