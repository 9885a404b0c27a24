// SPDX-License-Identifier: Apache-2.0
//
// Tests how an import copies a container to a storage that an earlier attempt has used.
#include <gtest/gtest.h>

#include "common/sim/world.h"
#include "segmentstore/container/testing/topic_frames.h"
#include "segmentstore/inspect/object_check.h"
#include "segmentstore/inspect/verify.h"
#include "segmentstore/log/journal/journal.h"
#include "segmentstore/state/snapshot.h"
#include "segmentstore/storage/testing/shared_storage.h"
#include "segmentstore/store/store_format.h"
#include "server/recovery/export_container.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::recovery {
namespace {

constexpr ContainerId kExported{0};

// Leaves a data directory whose only event is in long-term storage. A topic has an event there too, and a batch in the
// journal.
void make_source(sim::World& world, Runtime runtime, bool has_topic = false) {
    ASSERT_TRUE(world.run([&] { return runtime.disk.create_directories("/data/storage"); }).ok());
    const auto store =
        world.run([&] { return segmentstore::open_store(runtime, "/data", "/data/storage", 1); }).value();
    log::JournalOptions options;
    options.directory = "/data/journal";
    options.file_bytes = 1024 * 1024;
    const auto journal = world.run([&] { return log::Journal::open(runtime, options); }).value();
    const auto log = world.run([&] { return journal->take_over(kExported); }).value();
    container::AdmissionCredits credits{1 << 20};
    container::DataCache cache{1 << 20};
    container::Container source{runtime.executor, runtime.clock, *log, credits, cache, {kExported, store.storage.get()},
                                nullptr};
    ASSERT_TRUE(world.run([&] { return source.recover(); }).ok());
    ASSERT_EQ(source.create("s/t/0.#epoch.0", {}).status, container::Status::kOk);
    container::SetupOutcome setup = source.setup_append("s/t/0.#epoch.0", WriterId{{std::byte{1}}});
    const Bytes event = Bytes::copy_of("event");
    ASSERT_EQ(source.append(setup.handle, {1, 1, 1}, {&event, 1}).status, container::Status::kOk);
    source.release(setup.handle);
    const std::string partition = container::test_segment(1);
    if (has_topic) {
        ASSERT_EQ(source.topics().create_in_partition(partition, {}, container::test_spec(1)).status,
                  container::Status::kOk);
        setup = source.setup_append(partition, WriterId{{std::byte{1}}});
        const Bytes frame{container::test_event(1)};
        ASSERT_EQ(source.append(setup.handle, {1, 1, 1}, {&frame, 1}).status, container::Status::kOk);
        source.release(setup.handle);
    }
    world.run_for(std::chrono::minutes{30});
    if (has_topic) source.topics().produce(partition, container::TestBatch{2, 3, 0, {9, 0, 0}}.make());
    world.run([&] { return source.close(); });
    world.run([&] { return log->close(); });
    world.run([&] { return journal->close(); });
}

TEST(ExportContainer, CopiesToANewNameIfAnotherObjectHasTheOldOne) {
    sim::World world{1};
    const Runtime runtime = world.add_node("node").runtime();
    ASSERT_NO_FATAL_FAILURE(make_source(world, runtime));
    const auto source = world.run([&] { return inspect::StoreView::open(runtime, {"/data", ""}); }).value();
    const container::ObjectId id = source->container(kExported)->segments().at(0)->tiered.extents().front().object;
    const storage::ObjectName taken{kExported, id.epoch, id.sequence};
    storage::SharedStorage bucket{1, {}};
    bucket.put(taken, Bytes::copy_of(std::string(200, 'x')));
    const auto target = bucket.open(runtime.clock);

    const std::vector present{taken};
    const auto exported = world.run([&] { return export_container(*source, kExported, *target, present, 1, 0); });
    world.run([&] { return source->close(); });
    ASSERT_TRUE(exported.ok()) << exported.error().to_string();
    EXPECT_EQ(bucket.violation(), "");
    const auto snapshot = world.run([&] { return inspect::read_snapshot(*target, bucket.objects().rbegin()->first); });
    const container::TieredExtent extent = snapshot.value()->segments.at(0).extents.at(0);
    const storage::ObjectName copy{kExported, extent.object.epoch, extent.object.sequence};
    EXPECT_TRUE(world.run([&] { return inspect::check_object(*target, copy); }).ok());
    EXPECT_EQ(as_text(bucket.objects().at(copy).view().subspan(extent.position, extent.length)), "event");
    const container::ObjectTable::Object& other = snapshot.value()->objects.at(0);
    EXPECT_TRUE(other.id == id && other.dead_since != container::Lsn{}) << "the cluster removes the other object";
}

TEST(ExportContainer, KeepsTheOffsetsAndProducersOfATopic) {
    sim::World world{1};
    const Runtime runtime = world.add_node("node").runtime();
    ASSERT_NO_FATAL_FAILURE(make_source(world, runtime, true));
    const auto source = world.run([&] { return inspect::StoreView::open(runtime, {"/data", ""}); }).value();
    storage::SharedStorage bucket{1, {}};
    const auto target = bucket.open(runtime.clock);
    const std::vector<storage::ObjectName> none;
    ASSERT_TRUE(world.run([&] { return export_container(*source, kExported, *target, none, 1, 0); }).ok());
    const auto snapshot = world.run([&] { return inspect::read_snapshot(*target, bucket.objects().rbegin()->first); });
    const container::SnapshotTopics topics = container::SnapshotTopics::read(*snapshot.value()).value();
    const auto segment = source->container(kExported)->find(container::test_segment(1));
    EXPECT_TRUE(topics.segments.at(segment->key) == segment->topic->committed);
    EXPECT_TRUE(topics.partitions == source->container(kExported)->partitions());
    EXPECT_EQ(topics.partitions.producers(), 1u);
    world.run([&] { return source->close(); });
}

TEST(VerifyTopic, ComparesTheMarksWithTheFrames) {
    for (const bool is_wrong : {false, true}) {
        sim::World world{1};
        const Runtime runtime = world.add_node("node").runtime();
        std::optional<sim::ScopedMutant> mutant;
        if (is_wrong) mutant.emplace("topics.merged_events_have_no_time");
        ASSERT_NO_FATAL_FAILURE(make_source(world, runtime, true));
        mutant.reset();
        const inspect::VerifyReport report = world.run([&] { return inspect::verify(runtime, {"/data", ""}); });
        ASSERT_EQ(report.damage.size(), is_wrong ? 1u : 0u);
        EXPECT_TRUE(!is_wrong || report.damage[0].ends_with("misses a timestamp"));
    }
}

}  // namespace
}  // namespace millrace::recovery
