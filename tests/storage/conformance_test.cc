// SPDX-License-Identifier: Apache-2.0
//
// Tests the behaviour that every long-term storage must have, on a directory, Swift and moto.
#include "tests/storage/servers_fixture.h"

namespace millrace::storage::s3 {
namespace {

using Names = std::vector<std::string>;

class StorageConformance : public ServersFixture, public ::testing::WithParamInterface<const char*> {
protected:
    void SetUp() override {
        use(GetParam());
        EXPECT_CODE(kNotFound, open(IfMissing::kFail));
        ASSERT_OK(reopen());
    }
};

INSTANTIATE_TEST_SUITE_P(On, StorageConformance, ::testing::Values("DIRECTORY", "SWIFT", "MOTO"),
                         [](const auto& kind) { return std::string{kind.param}; });

TEST_P(StorageConformance, ReadsAnyRange) {
    const Bytes contents = random_bytes(10'000);
    ASSERT_OK(run(store(name_of(1), contents)));
    EXPECT_EQ(run(storage_->size(name_of(1))).value(), 10'000u);
    for (const auto [offset, length] :
         {std::pair<std::size_t, std::size_t>{0, 1}, {4097, 100}, {9'999, 5}, {10'000, 5}, {20'000, 5}, {5, 0}}) {
        const std::size_t begin = std::min(offset, contents.size());
        const Result<Bytes> read = run(storage_->read(name_of(1), offset, length));
        ASSERT_OK(read);
        EXPECT_TRUE(*read == contents.slice(begin, std::min(length, contents.size() - begin))) << offset;
    }
    ASSERT_OK(run(store(name_of(2), Bytes{})));
    EXPECT_TRUE(holds(name_of(2), Bytes{}));
    EXPECT_CODE(kNotFound, run(storage_->read(name_of(3), 0, 1)));
    EXPECT_CODE(kNotFound, run(storage_->size(name_of(3))));
}

TEST_P(StorageConformance, StoresObjectsOfSeveralParts) {
    // The sizes are exactly two parts, and one byte more than four.
    for (const std::size_t size : {2 * kTestPartBytes, 4 * kTestPartBytes + 1}) {
        const Bytes contents = random_bytes(size);
        ASSERT_OK(run(store(name_of(size), contents)));
        EXPECT_EQ(run(storage_->size(name_of(size))).value(), size);
        EXPECT_TRUE(holds(name_of(size), contents));
        EXPECT_TRUE(run(storage_->read(name_of(size), kTestPartBytes - 3, 7)).value() ==
                    contents.slice(kTestPartBytes - 3, 7));
        EXPECT_OK(run(storage_->remove(name_of(size))));
    }
    EXPECT_TRUE(run(storage_->list(ContainerId{3})).value().empty());
}

TEST_P(StorageConformance, NeverReplacesAnObject) {
    auto slower = run(storage_->create(name_of(1))).value();
    EXPECT_CODE(kNotFound, run(storage_->size(name_of(1))));
    ASSERT_OK(run(store(name_of(1), random_bytes(100))));
    EXPECT_CODE(kAlreadyExists, run(slower->finish()));
    EXPECT_CODE(kAlreadyExists, run(storage_->create(name_of(1))));
    EXPECT_EQ(run(storage_->size(name_of(1))).value(), 100u);
}

TEST_P(StorageConformance, ListsAndRemovesByContainer) {
    std::vector<ObjectName> names;
    for (std::uint64_t sequence = 9; sequence < 16; ++sequence)
        ASSERT_OK(run(store(names.emplace_back(name_of(sequence)), random_bytes(1))));
    ASSERT_OK(run(store(name_of(1, 0xffffffff), random_bytes(1))));
    ASSERT_OK(run(store(name_of(2), random_bytes(1), false)));
    EXPECT_EQ(run(storage_->list(ContainerId{3})).value(), names);
    for (int twice = 0; twice < 2; ++twice) EXPECT_OK(run(storage_->remove(names.back())));
    names.pop_back();
    EXPECT_EQ(run(storage_->list(ContainerId{3})).value(), names);
    EXPECT_EQ(run(storage_->list(ContainerId{0xffffffff})).value().size(), 1u);
    EXPECT_TRUE(run(storage_->list(ContainerId{4})).value().empty());
}

TEST_P(StorageConformance, KeepsDocuments) {
    EXPECT_EQ(run(storage_->list_documents("")).value(), Names{});
    for (const char* name : {"a/1", "a/2", "a-b", "b/c/d", "c", "d/1"})
        ASSERT_OK(run(storage_->create_document(name, Bytes::copy_of(name))));
    EXPECT_CODE(kAlreadyExists, run(storage_->create_document("a/1", Bytes{})));
    EXPECT_CODE(kInvalidArgument, run(storage_->create_document("../STORAGE", Bytes{})));
    ASSERT_OK(reopen());
    EXPECT_TRUE(run(storage_->used()).value());
    EXPECT_EQ(as_text(run(storage_->read_document("a/1")).value()), "a/1");
    EXPECT_EQ(run(storage_->list_documents("")).value(), (Names{"a", "a-b", "b", "c", "d"}));
    for (const char* name : {"a/1", "a/1", "never/there"}) EXPECT_OK(run(storage_->remove_document(name)));
    EXPECT_CODE(kNotFound, run(storage_->read_document("a/1")));
    EXPECT_EQ(run(storage_->list_documents("a")).value(), Names{"2"});
}

TEST_P(StorageConformance, BelongsToOneCluster) {
    EXPECT_FALSE(run(storage_->used()).value());
    EXPECT_TRUE(run(storage_->claim_for_cluster("zk/a")).value());
    EXPECT_TRUE(run(storage_->used()).value());
    EXPECT_FALSE(run(storage_->claim_for_cluster("zk/b")).value());
    EXPECT_TRUE(run(storage_->claim_for_cluster("zk/a")).value());
    ASSERT_OK(run(store(name_of(1), random_bytes(1))));
    EXPECT_FALSE(run(storage_->claim_for_cluster("zk/a")).value());
}

TEST_P(StorageConformance, ANewIdStopsEarlierUsers) {
    ASSERT_OK(run(store(name_of(1), random_bytes(1))));
    auto writer = run(storage_->create(name_of(2))).value();
    const auto successor = open().value();
    EXPECT_EQ(successor->id(), storage_->id());
    ASSERT_OK(run(successor->change_id(StorageId{std::byte{7}})));
    EXPECT_CODE(kUnavailable, run(writer->finish()));
    EXPECT_CODE(kUnavailable, run(storage_->remove(name_of(1))));
    EXPECT_CODE(kUnavailable, run(storage_->size(name_of(2))));
    EXPECT_EQ(run(successor->list(ContainerId{3})).value(), std::vector{name_of(1)});
    EXPECT_EQ(open().value()->id(), StorageId{std::byte{7}});
}

}  // namespace
}  // namespace millrace::storage::s3
