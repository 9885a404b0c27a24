// SPDX-License-Identifier: Apache-2.0
#include "common/model/topic.h"

#include <gtest/gtest.h>

#include "common/model/topic_settings.h"

namespace millrace {
namespace {

TEST(TopicNames, AreKafkasExceptThoseThatMakeNoStream) {
    for (const char* name : {"a", "_schemas", "__consumer_offsets", "a.b-C_9", "..."})
        EXPECT_TRUE(check_topic_name(name).ok()) << name;
    for (const char* name : {"", ".", "..", "_", "__", "._", "a b", "a/b", "\xC3\xA4"})
        EXPECT_FALSE(check_topic_name(name).ok()) << name;
    EXPECT_TRUE(check_topic_name(std::string(249, 'a')).ok());
    EXPECT_FALSE(check_topic_name(std::string(250, 'a')).ok());
    EXPECT_EQ(stream_of_topic("_RG_kvtable"), ".RG.kvtable");
}

TEST(TopicSettingValues, AreCheckedAndPutIntoTheirUsualForm) {
    for (const TopicSetting& one : topic_settings())
        EXPECT_EQ(checked_topic_setting(one.name, one.initial).value(), one.initial);
    EXPECT_EQ(checked_topic_setting("cleanup.policy", "compact , delete,compact").value(), "compact,delete");
    EXPECT_EQ(checked_topic_setting("preallocate", " TRUE").value(), "true");
    const std::pair<const char*, const char*> refused[] = {{"retention.ms", "-2"},
                                                           {"retention.ms", "1h"},
                                                           {"retention.ms", ""},
                                                           {"retention.bytes", "x"},
                                                           {"max.message.bytes", "2147483648"},
                                                           {"cleanup.policy", "compact,keep"},
                                                           {"compression.type", "zstd,lz4"},
                                                           {"min.cleanable.dirty.ratio", "nan"},
                                                           {"min.cleanable.dirty.ratio", "1.5"},
                                                           {"message.format.version", "\n1\t2"},
                                                           {"retention", "1"}};
    for (const auto& [name, value] : refused)
        EXPECT_FALSE(checked_topic_setting(name, value).ok()) << name << "=" << value;
}

TEST(TopicSettingValues, SurviveTheWayThroughAStore) {
    EXPECT_EQ(to_partition_settings({}, 0), PartitionSettings{});
    const TopicSettings given{{"cleanup.policy", "compact"},
                              {"delete.retention.ms", "1"},
                              {"max.compaction.lag.ms", "3"},
                              {"max.message.bytes", "4"},
                              {"message.timestamp.type", "LogAppendTime"},
                              {"min.compaction.lag.ms", "2"},
                              {"retention.ms", "5"}};
    EXPECT_EQ(to_partition_settings(given, 9), (PartitionSettings{9, true, false, true, 4, 5, 1, 2, 3}));
    EXPECT_EQ(to_topic_settings(to_partition_settings(given, 9)), given);
}

}  // namespace
}  // namespace millrace
