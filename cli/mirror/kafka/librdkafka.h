// SPDX-License-Identifier: Apache-2.0
//
// Loads librdkafka on demand, so that only a mirror of topics needs it installed, and owns its clients.
// Thread rule: one thread at a time uses a client, and never an executor, because its calls block.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <librdkafka/rdkafka.h>

#include "common/base/result.h"

// The functions that the mirror calls, without their prefix.
// clang-format off
#define MR_RDKAFKA_FUNCTIONS(X) \
    X(AdminOptions_destroy) X(AdminOptions_new) X(AdminOptions_set_request_timeout) X(ConfigEntry_name) \
    X(ConfigEntry_source) X(ConfigEntry_value) X(ConfigResource_configs) X(ConfigResource_destroy) \
    X(ConfigResource_error) X(ConfigResource_name) X(ConfigResource_new) X(ConsumerGroupListing_group_id) \
    X(DescribeConfigs) X(DescribeConfigs_result_resources) X(ListConsumerGroupOffsets) \
    X(ListConsumerGroupOffsets_destroy) X(ListConsumerGroupOffsets_new) X(ListConsumerGroupOffsets_result_groups) \
    X(ListConsumerGroups) X(ListConsumerGroups_result_errors) X(ListConsumerGroups_result_valid) \
    X(conf_destroy) X(conf_new) X(conf_set) X(conf_set_error_cb) X(conf_set_log_cb) X(conf_set_opaque) X(consume) \
    X(consume_queue) X(consume_start) X(consume_start_queue) X(consume_stop) X(destroy_flags) \
    X(err2str) X(error_code) X(event_destroy) X(event_error) X(group_result_error) X(group_result_partitions) \
    X(header_get_all) X(last_error) X(message_destroy) X(message_errstr) X(message_headers) \
    X(message_timestamp) X(metadata) X(metadata_destroy) X(offsets_for_times) X(poll) X(query_watermark_offsets) \
    X(queue_destroy) X(queue_new) X(queue_poll) X(topic_destroy) X(sasl_set_credentials) X(topic_new) \
    X(topic_partition_list_add) X(topic_partition_list_destroy) X(topic_partition_list_new) X(version) \
    X(version_str) X(list_groups) X(group_list_destroy)
// clang-format on

namespace millrace::mirror {

// The library stays loaded until the process ends.
struct Librdkafka {
    // An empty path means the installed library. kInvalidArgument names the package to install.
    static Result<Librdkafka> load(const std::string& path);

// NOLINTNEXTLINE(bugprone-macro-parentheses): the argument is the name of a member.
#define MR_RDKAFKA_MEMBER(name) decltype(&::rd_kafka_##name) name = nullptr;
    MR_RDKAFKA_FUNCTIONS(MR_RDKAFKA_MEMBER)
#undef MR_RDKAFKA_MEMBER
    decltype(&::rd_kafka_new) create = nullptr;
};

// Owns one of the library's objects.
template <class T>
using RdOwned = std::unique_ptr<T, void (*)(T*)>;

// librdkafka's settings. Of two with one name, the later wins.
using KafkaSettings = std::vector<std::pair<std::string, std::string>>;

// A partition of the source.
struct PartitionName {
    std::string topic;
    std::int32_t index = 0;
    auto operator<=>(const PartitionName&) const = default;
};

using PartitionNumbers = std::map<PartitionName, std::int64_t>;

// The offsets of a partition's records.
struct Bounds {
    std::int64_t start = 0;
    std::int64_t end = 0;
};

class KafkaClient {
public:
    // `given` come from the user, and `own` overrule them. kInvalidArgument names a setting, but never its value.
    static Result<std::unique_ptr<KafkaClient>> open(const Librdkafka& library, const KafkaSettings& given,
                                                     const KafkaSettings& own);
    explicit KafkaClient(const Librdkafka& library) : rd{library} {}
    KafkaClient(const KafkaClient&) = delete;
    KafkaClient& operator=(const KafkaClient&) = delete;
    // REQUIRES: no partition is being consumed, and the client's queues are gone.
    ~KafkaClient();

    rd_kafka_t* handle() const { return handle_; }
    // The result lives as long as the client.
    rd_kafka_topic_t* topic(const std::string& name);

    // Asks for the leaders of new topics. The library would do so only after a second.
    void find_leaders();
    // Lets the library's threads fetch. In version 2.0 they sleep for up to a second once they have nothing to fetch,
    // even if a partition starts or a full queue gets room.
    void wake();
    // A client that reads committed records gets the end before the oldest open transaction.
    Result<Bounds> bounds(const PartitionName& partition);

    // Adds the cause that the library has reported last, such as a refused login. The error is kUnauthenticated,
    // kPermissionDenied, kNotFound for a group, or kUnavailable.
    Error error_of(rd_kafka_resp_err_t code, const std::string& doing);
    // Drops the library's reports, which would otherwise pile up.
    void forget_errors();

    const Librdkafka rd;

private:
    static void note_error(rd_kafka_t*, int code, const char* reason, void* client);

    rd_kafka_t* handle_ = nullptr;
    std::map<std::string, RdOwned<rd_kafka_topic_t>> topics_;
    bool has_new_topic_ = false;
    std::string user_;
    std::string password_;
    bool uses_scram_ = false;
    std::string last_reason_;
    bool login_refused_ = false;
};

}  // namespace millrace::mirror
