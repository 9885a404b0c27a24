// SPDX-License-Identifier: Apache-2.0
//
// A deleted stream leaves no node, and a new stream of its name still differs from it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/metadata/tree_rules.h"
#include "controller/store/retired_names.h"
#include "controller/testing/cluster.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::controller {
namespace {

using store::RetiredNames;

StreamName numbered_stream(int number) { return {"s", "x" + std::to_string(number)}; }

void seal_and_remove(Cluster& cluster, const StreamName& name) {
    EXPECT_EQ(cluster.seal(name), pb::UpdateStreamStatus::SUCCESS);
    EXPECT_EQ(cluster.remove(name), pb::DeleteStreamStatus::SUCCESS);
}

TEST(Leftovers, OnlyTheSharedBucketsOfRetiredNamesStay) {
    Cluster cluster;
    cluster.make_scope("s");
    const std::vector<std::string> before = cluster.metadata.paths();
    for (int i = 0; i < 20; ++i) {
        const StreamName name = numbered_stream(i);
        cluster.create(name, 1);
        ASSERT_TRUE(cluster.scale(name, {0}, {{0.0, 1.0}}).ok() && cluster.settle());
        EXPECT_EQ(cluster.current({"s", "_MARK" + name.stream}).size(), 1u);
        const auto made = cluster.ask(&service::Service::create_reader_group,
                                      Cluster::group_config(name.stream, {Cluster::cut(name, {})}));
        EXPECT_EQ(cluster
                      .ask(&service::Service::delete_reader_group,
                           Cluster::group_info(name.stream, made.config().readergroupid()))
                      .status(),
                  pb::DeleteReaderGroupStatus::SUCCESS);
        seal_and_remove(cluster, name);
    }
    std::vector<std::string> after = cluster.metadata.paths();
    std::erase_if(after, [](const std::string& path) { return metadata::parent_of(path) == store::kRetired; });
    EXPECT_EQ(after, before);
    cluster.create(numbered_stream(7), 1);
    EXPECT_EQ(cluster.current(numbered_stream(7)), std::vector<std::int64_t>{2});
}

// Returns whether every name continues its numbers, after many deletions in one bucket.
bool numbers_always_continue() {
    RetiredNames names;
    SeededRandom random{1};
    std::map<StreamName, std::uint32_t> used;
    for (int i = 0; i < 2000; ++i) {
        const StreamName name = numbered_stream(static_cast<int>(random.between(0, 200)));
        const std::uint32_t first = names.first_number(name);
        if (first < used[name]) return false;
        names.retire(name, used[name] = first + static_cast<std::uint32_t>(random.between(1, 10)));
    }
    EXPECT_LT(names.encode().size(), 1000u);
    return true;
}

TEST(Leftovers, OneBucketServesAnyNumberOfNames) {
    EXPECT_TRUE(numbers_always_continue());
    const sim::ScopedMutant mutant{"controller.forget_retired_numbers"};
    EXPECT_FALSE(numbers_always_continue());
}

TEST(Leftovers, AHugeNumberTakesNoneFromOtherNames) {
    RetiredNames names;
    names.retire(numbered_stream(0), RetiredNames::kOwnNumberMax);
    EXPECT_EQ(names.first_number(numbered_stream(0)), RetiredNames::kOwnNumberMax);
    for (int i = 1; i <= RetiredNames::kListedMax; ++i) names.retire(numbered_stream(i), 3);
    EXPECT_EQ(names.first_number(numbered_stream(1000)), 0u);
    names.retire(numbered_stream(1000), 1);
    EXPECT_EQ(RetiredNames::parse("/", names.encode())->first_number(numbered_stream(1001)), 3u);
    EXPECT_EQ(RetiredNames::parse("/", "\x18\x01").error().code(), ErrorCode::kCorrupt);
}

TEST(Leftovers, ADamagedRecordIsRefusedOrStaysUsable) {
    RetiredNames names;
    for (int i = 0; i < 5; ++i) names.retire(numbered_stream(i), 300);
    ASSERT_GE(RetiredNames::parse("/", names.encode()).value().first_number(numbered_stream(3)), 300u);
    SeededRandom random{1};
    int refused = 0;
    for (int i = 0; i < 2000; ++i) {
        std::string value = names.encode();
        value[random.between(0, value.size())] = static_cast<char>(random.next());
        Result<RetiredNames> parsed = RetiredNames::parse("/", value);
        if (!parsed) {
            ASSERT_TRUE(parsed.error().is(ErrorCode::kCorrupt) || parsed.error().is(ErrorCode::kUnsupported));
            ++refused;
            continue;
        }
        ASSERT_LE(parsed->first_number(numbered_stream(3)), RetiredNames::kOwnNumberMax);
        parsed->retire(numbered_stream(3), 400);
        ASSERT_GE(RetiredNames::parse("/", parsed->encode())->first_number(numbered_stream(3)), 400u);
    }
    EXPECT_GT(refused, 100);
    EXPECT_LT(refused, 1900);
}

// A controller with format 3 may still run beside this one, and checks only the inner bucket. Returns whether its check
// for a stream passes after this controller has deleted the stream and created it again.
bool old_check_passes() {
    Cluster cluster;
    const StreamName name = numbered_stream(0);
    cluster.make_scope("s");
    cluster.write_third_format(name, 5);
    cluster.restart();
    cluster.create(name, 2);
    EXPECT_EQ(cluster.current(name), (std::vector<std::int64_t>{5, 6}));
    const metadata::Check same{store::retired_path(name).bucket, metadata::Version{0}};
    const auto passes = [&] { return cluster.world().run([&] { return cluster.metadata.multi({same}); }).ok(); };
    EXPECT_TRUE(passes());
    seal_and_remove(cluster, name);
    cluster.create(name, 1);
    EXPECT_EQ(cluster.current(name), std::vector<std::int64_t>{7});
    return passes();
}

TEST(Leftovers, AControllerWithTheThirdFormatSeesADeletion) {
    EXPECT_FALSE(old_check_passes());
    const sim::ScopedMutant mutant{"controller.removal_unseen_at_old_level"};
    EXPECT_TRUE(old_check_passes());
}

}  // namespace
}  // namespace millrace::controller
