// SPDX-License-Identifier: Apache-2.0
//
// A tombstone in a partition with several segments must outlive its key's older values, and must still expire.
#include <gtest/gtest.h>

#include "segmentstore/topics/testing/elastic_rig.h"

namespace millrace::topics {
namespace {

class TombstonesTest : public ::testing::Test, public ElasticRig {
protected:
    TombstonesTest() {
        tiering.sealed_kept = 0;
        tiering.shelf_rows_min = 1;
        cleaning.key_map_bytes = 300;
        start_with(1);
    }
    void create_successor() {
        ++epoch_;
        commit(create(newest(), {}));
    }
    void seal_predecessor() { commit(container->seal(name_of(epoch_ - 1, epoch_ - 1))); }
    void grow() {
        create_successor();
        seal_predecessor();
    }
    void shelve(std::size_t segments = 1) {
        for (int round = 0; round < 20 && partition().shelved < segments; ++round) {
            produce({{"last", "value"}});
            world.run_for(20min);
        }
        ASSERT_EQ(partition().shelved, segments);
    }
    void compact(std::int64_t lag_max_ms = PartitionSettings{}.max_compaction_lag_ms) {
        settings = {.version = 1, .compacts = true, .delete_retention_ms = 0};
        settings.max_compaction_lag_ms = lag_max_ms;
        commit(container->topics().configure_partition(newest(), settings));
    }
    // The first erasure cleans a tombstone, and the second lets it expire.
    void erase_twice() {
        erase();
        erase();
    }
    void abort_a_secret() {
        const container::TransactionName name{1, 0, 1};
        commit(container->topics().begin_transaction(kName, name, 900'000));
        commit(offer(batch_of({{"secret", "value"}},
                              {.transactional = true, .producer_id = 1, .producer_epoch = 0, .base_sequence = 0})));
        commit(container->topics().end_transaction(kName, name, false));
    }
    bool stores(std::string_view text) const { return files().find(text) != std::string::npos; }
    std::string newest() const { return name_of(epoch_, epoch_); }

private:
    std::int32_t epoch_ = 0;
};

TEST_F(TombstonesTest, AValueOnAShelfGoesFirst) {
    produce({{"gone", "value"}, {"stays", "value"}});
    grow();
    produce({{"gone", std::nullopt}});
    // The tombstone's key is not in the cleaning's last map.
    for (int batch = 0; batch < 3; ++batch) {
        TestRecords others;
        for (int key = 0; key < 20; ++key) others.push_back({std::to_string(key), "value"});
        produce(others);
    }
    shelve();
    compact();
    erase_twice();
    crash();
    const TestRecords left = poll(fetch(0)).value().records;
    ASSERT_EQ(left.size(), 22u);
    EXPECT_EQ(left[0].key, "stays");
}

TEST_F(TombstonesTest, OneWaitsForAnUnreadableShelfBelowThePartitionsStart) {
    produce({{"secret", "value"}});
    grow();
    produce({{"cut", "value"}});
    truncate_in(newest(), find(newest())->visible_length());
    produce({{"secret", std::nullopt}});
    shelve();
    grow();
    produce({{"last", "value"}});
    make_cold();
    ASSERT_EQ(partition().start, RecordOffset{2});
    std::map<storage::ObjectName, Bytes> copies;
    for (const container::ObjectId copy : container->shelves().all().begin()->second.place.copies) {
        const storage::ObjectName name = tiering::object_name(container->id(), copy);
        copies[name] = storage.objects().at(name);
        world.run([&] { return storage.remove(name); }).value();
    }
    compact(1);
    world.run_for(2min);
    for (const auto& [name, bytes] : copies) storage.put(name, bytes);
    crash();
    erase_twice();
    erase_twice();
    EXPECT_FALSE(stores("secret"));
}

TEST_F(TombstonesTest, AnEmptySegmentOnAShelfKeepsNone) {
    produce({{"secret", "value"}});
    grow();
    grow();
    produce({{"secret", std::nullopt}});
    shelve(2);
    compact();
    erase_twice();
    erase_twice();
    EXPECT_FALSE(stores("secret"));
}

TEST_F(TombstonesTest, TheNewRecordsOfABusySuccessorKeepNone) {
    cleaning.erase_every = 1h;
    crash();
    compact();
    create_successor();
    produce({{"secret", "value"}, {"secret", std::nullopt}});
    seal_predecessor();
    // A round spares the last minute, so the successor always has records that no cleaning has seen.
    for (int round = 0; round < 6 * 120; ++round) {
        produce({{"busy", "value"}});
        world.run_for(30s);
    }
    EXPECT_EQ(poll(fetch(0)).value().records.at(0).key, "busy");
}

TEST_F(TombstonesTest, OneWaitsForAnOlderValueInADivertedTransaction) {
    const container::TransactionName holder{1, 0, 1};
    const container::TransactionName diverted{2, 0, 1};
    compact();
    commit(container->topics().begin_transaction(kName, holder, 900'000));
    create_successor();
    container->topics().divert(kName, false);
    commit(container->topics().begin_transaction(kName, diverted, 900'000));
    commit(offer(batch_of({{"secret", "value"}},
                          {.transactional = true, .producer_id = 2, .producer_epoch = 0, .base_sequence = 0})));
    produce({{"secret", std::nullopt}, {"last", "value"}});
    ASSERT_GT(find(newest())->live_bytes(), 0);
    commit(container->topics().end_transaction(kName, holder, true));
    seal_predecessor();
    erase_twice();
    commit(container->topics().end_transaction(kName, diverted, true));
    erase_twice();
    erase_twice();
    EXPECT_FALSE(stores("secret"));
}

TEST_F(TombstonesTest, AnAbortedValueAtTheEndOfAnOlderSegmentGoesToo) {
    compact();
    produce({{"stays", "value"}});
    erase();
    abort_a_secret();
    grow();
    produce({{"secret", std::nullopt}, {"last", "value"}});
    erase_twice();
    EXPECT_FALSE(stores("secret"));
    crash();
    EXPECT_EQ(poll(fetch(0)).value().records.at(0).key, "stays");
}

TEST_F(TombstonesTest, AnAbortedValueOnAShelfGoesToo) {
    abort_a_secret();
    grow();
    produce({{"secret", std::nullopt}});
    shelve();
    compact();
    erase_twice();
    EXPECT_FALSE(stores("secret"));
}

TEST_F(TombstonesTest, AnAbortedValueWaitsForTheCompactionLag) {
    settings = {.version = 1, .compacts = true};
    settings.min_compaction_lag_ms = 3'600'000;
    commit(container->topics().configure_partition(newest(), settings));
    abort_a_secret();
    erase();
    EXPECT_TRUE(stores("secret"));
    world.run_for(1h);
    erase();
    EXPECT_FALSE(stores("secret"));
}

}  // namespace
}  // namespace millrace::topics
