// SPDX-License-Identifier: Apache-2.0
//
// Mixes random merges with appends, truncations, deletions, tiering and crashes, and compares the result with a model
// of plain strings.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <map>

#include "segmentstore/container/testing/compaction_checks.h"
#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/container/testing/fake_storage.h"
#include "segmentstore/container/transient.h"
#include "tests/sim/seeded_test.h"

namespace millrace::container {
namespace {

struct ModelSegment {
    std::int64_t start = 0;
    std::string bytes;        // the contents from `start` on
    std::int64_t merges = 0;  // an attribute that each merge into the segment raises
    bool operator==(const ModelSegment&) const = default;
};
using Model = std::map<std::string, ModelSegment>;

class MergeWorkload : public ContainerTest, public ::testing::WithParamInterface<std::uint64_t> {
protected:
    static constexpr std::uint64_t kNames = 5;

    void SetUp() override {
        options.storage = &storage;
        options.tiering.window_bytes = std::uint64_t{2048} << random.between(0, 8);
        options.tiering.turn = {};
        draw_compaction(random, options.tiering);
        ASSERT_TRUE(open().ok());
    }
    void TearDown() override {
        storage.hold(false);
        ContainerTest::TearDown();
    }

    std::string any_name() { return std::to_string(random.between(0, kNames)); }

    void recall(const std::string& name, AttributeId id) {
        while (container->must_recall(name, {&id, 1}))
            ASSERT_TRUE(world.run([&] { return container->recall(name, {id}); }).ok());
    }

    // Searches the storage and the log for a sample of each append that the model has lost.
    void expect_erased() {
        std::string live;
        for (const auto& [name, segment] : model) live += segment.bytes;
        std::string kept;
        for (const auto& [name, bytes] : storage.objects()) kept += as_text(bytes.view());
        for (const Bytes& entry : disk.entries) kept += as_text(entry.view());
        const auto has = [](const std::string& text, const std::string& sample) {
            return ::memmem(text.data(), text.size(), sample.data(), sample.size()) != nullptr;
        };
        for (const std::string& sample : samples) EXPECT_TRUE(has(live, sample) || !has(kept, sample));
        EXPECT_EQ(container->stored_bytes().live, live.size());
        EXPECT_EQ(check_references(*container), "");
    }

    void append_to(const std::string& name) {
        std::string data(random.between(0, random.one_in(40) ? 700'000 : 3000), ' ');
        random.fill(std::as_writable_bytes(std::span{data}));
        if (data.size() >= 12) samples.push_back(data.substr(0, 12));
        recall(name, writer_id(1));
        SetupOutcome setup = container->setup_append(name, writer_id(1));
        ASSERT_EQ(append(setup.handle, ++events, data).status, Status::kOk);
        container->release(setup.handle);
        model[name].bytes += data;
    }

    void merge_into(const std::string& target) {
        const std::string source = any_name();
        const AttributeChange count{kMerges, AttributeChange::Rule::kAdd, 1};
        if (source < target) return;  // keeps the chains of merges short
        recall(target, kMerges);
        const Status status = container->merge(target, source, {&count, 1}).status;
        if (!model.contains(source)) {
            ASSERT_EQ(status, Status::kNoSuchSegment);
        } else if (source == target || model[source].start > 0) {
            ASSERT_EQ(status, Status::kInvalidArgument);
        } else {
            ASSERT_EQ(status, Status::kOk);
            model[target].bytes += model[source].bytes;
            ++model[target].merges;
            model.erase(source);
        }
    }

    void change() {
        const std::string name = any_name();
        if (!model.contains(name)) {
            ASSERT_EQ(container->create(name, {}).status, Status::kOk);
            model[name] = {};
        } else if (random.one_in(25)) {
            ASSERT_EQ(container->remove(name).status, Status::kOk);
            model.erase(name);
        } else if (random.one_in(name == "0" ? 6 : 60)) {
            ModelSegment& segment = model[name];
            const std::size_t cut =
                random.one_in(4) ? segment.bytes.size() : random.between(0, segment.bytes.size() + 1);
            segment.start += static_cast<std::int64_t>(cut);
            segment.bytes.erase(0, cut);
            ASSERT_EQ(container->truncate(name, segment.start).status, Status::kOk);
        } else if (random.one_in(2)) {
            merge_into(name);
        } else {
            append_to(name);
        }
    }

    Model stored() {
        Model found;
        for (std::uint64_t number = 0; number < kNames; ++number) {
            const std::string name = std::to_string(number);
            const InfoOutcome info = container->info(name);
            if (info.status != Status::kOk) continue;
            recall(name, kMerges);
            found[name] = {info.start_offset, "", std::max<std::int64_t>(container->attribute(name, kMerges).value, 0)};
            if (info.length > info.start_offset)
                found[name].bytes = read_all(info.start_offset, name, random.between(5000, 300'000));
        }
        EXPECT_EQ(container->counts().segments, found.size());
        EXPECT_EQ(check_references(*container), "");
        return found;
    }

    // Any prefix of the unacknowledged changes may survive, but never a partial change.
    void crash_during_changes() {
        ASSERT_TRUE(commits(container->admitted()));
        log->hold(true);
        std::vector<Model> allowed{model};
        for (int i = 0; i < 4; ++i) {
            change();
            allowed.push_back(model);
            settle();
        }
        storage.hold(false);
        const Result<void> opened = crash(random.between(0, 5));
        ASSERT_TRUE(opened.ok()) << opened.error().to_string();
        model = stored();
        ASSERT_TRUE(std::ranges::find(allowed, model) != allowed.end());
    }

    const AttributeId kMerges = writer_id(2);
    SeededRandom random{GetParam()};
    storage::FakeStorage storage;
    Model model;
    std::int64_t events = 0;
    std::vector<std::string> samples;
};

TEST_P(MergeWorkload, KeepsEveryByteInPlaceAndLeavesNothingBehind) {
    for (int step = 0; step < 400 && !HasFailure(); ++step) {
        SCOPED_TRACE(step);
        change();
        if (random.one_in(2)) world.run_for(random.one_in(5) ? 2000ms : 1ms);
        if (random.one_in(10)) storage.hold(random.one_in(2));
        if (random.one_in(60)) storage.refuse(1, static_cast<int>(random.between(0, 2)));
        if (random.one_in(30)) container->tier_now();
        if (random.one_in(100)) (void)container->erase_now();
        if (random.one_in(20)) crash_during_changes();
        if (random.one_in(10)) {
            ASSERT_TRUE(commits(container->admitted()));
            ASSERT_TRUE(stored() == model);
        }
    }
    storage.hold(false);
    ASSERT_TRUE(commits(container->admitted()));
    if (random.one_in(2)) {
        world.run_for(options.tiering.erase_within);
    } else {
        const Ticket ticket = container->erase_now();
        ASSERT_TRUE(world.run_until([&] { return container->missing(ticket).empty(); }, 1min))
            << container->missing(ticket);
    }
    expect_erased();
    world.run_for(1h);
    EXPECT_EQ(container->segments().size(), model.size()) << "tiering ends all merged sources";
    ASSERT_TRUE(crash().ok());
    ASSERT_TRUE(stored() == model);

    for (const auto& [name, segment] : model) ASSERT_EQ(container->remove(name).status, Status::kOk);
    world.run_for(1h);
    EXPECT_EQ(storage.objects().size(), 2u) << "only the snapshot and its copy";
}
INSTANTIATE_TEST_SUITE_P(Seeds, MergeWorkload, sim::seeds(10), sim::seed_name);

using TransientTest = ContainerTest;

TEST_F(TransientTest, OneThatIsAbandonedOnAFullDiskIsDeletedLater) {
    const std::string name = transient_name(kName, writer_id(1), writer_id(2));
    create(name);
    log->set_full(true);
    ASSERT_EQ(container->create(kName, {}).status, Status::kOk);
    ASSERT_TRUE(world.run_until([this] { return container->full(); }, 10s));
    container->abandon(name);
    EXPECT_EQ(container->info(name).status, Status::kOk);
    log->set_full(false);
    EXPECT_TRUE(world.run_until([&] { return container->info(name).status == Status::kNoSuchSegment; }, 10s));
}

}  // namespace
}  // namespace millrace::container
