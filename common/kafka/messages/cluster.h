// SPDX-License-Identifier: Apache-2.0
//
// The messages with which a client logs in and finds its servers. message.h explains the form.
#pragma once

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

struct ApiVersionsRequest {
    static constexpr Call kCall = Call::kApiVersions;
    std::string client_software_name{};
    std::string client_software_version{};
    MR_WALK {
        if (v.version >= 3) {
            MR_FIELD(client_software_name);
            MR_FIELD(client_software_version);
        }
    }
};

struct ApiVersionsResponse {
    static constexpr Call kCall = Call::kApiVersions;
    struct Range {
        Call api_key{};
        std::int16_t min_version = 0;
        std::int16_t max_version = 0;
        MR_WALK {
            MR_FIELD(api_key);
            MR_FIELD(min_version);
            MR_FIELD(max_version);
        }
    };
    Code error_code = Code::kNone;
    std::vector<Range> api_keys{};
    std::int32_t throttle_time_ms = 0;
    MR_WALK {
        MR_FIELD(error_code);
        // A client that is too new can rely only on the first layout.
        if (m.error_code == Code::kUnsupportedVersion) v.fall_back_to_version_0();
        MR_FIELD(api_keys);
        if (v.version >= 1) MR_FIELD(throttle_time_ms);
    }
};

struct SaslHandshakeRequest {
    static constexpr Call kCall = Call::kSaslHandshake;
    std::string mechanism{};
    MR_WALK { MR_FIELD(mechanism); }
};

struct SaslHandshakeResponse {
    static constexpr Call kCall = Call::kSaslHandshake;
    Code error_code = Code::kNone;
    std::vector<std::string> mechanisms{};
    MR_WALK {
        MR_FIELD(error_code);
        MR_FIELD(mechanisms);
    }
};

struct SaslAuthenticateRequest {
    static constexpr Call kCall = Call::kSaslAuthenticate;
    Bytes auth_bytes{};
    MR_WALK { MR_FIELD(auth_bytes); }
};

struct SaslAuthenticateResponse {
    static constexpr Call kCall = Call::kSaslAuthenticate;
    Code error_code = Code::kNone;
    NullableString error_message{};
    Bytes auth_bytes{};
    std::int64_t session_lifetime_ms = 0;  // 0 means no end
    MR_WALK {
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        MR_FIELD(auth_bytes);
        if (v.version >= 1) MR_FIELD(session_lifetime_ms);
    }
};

struct MetadataRequest {
    static constexpr Call kCall = Call::kMetadata;
    struct Topic {
        TopicId topic_id{};
        NullableString name{};
        MR_WALK {
            if (v.version >= 10) MR_FIELD(topic_id);
            MR_FIELD_NULL_FROM(name, 10);
        }
    };
    std::optional<std::vector<Topic>> topics{};
    bool allow_auto_topic_creation = true;
    bool include_cluster_authorized_operations = false;
    bool include_topic_authorized_operations = false;

    // Version 0 has no null, and asks for all topics with an empty list.
    bool asks_for_all(Version version) const { return !topics || (version == 0 && topics->empty()); }
    MR_WALK {
        MR_FIELD_NULL_FROM(topics, 1);
        if (v.version >= 4) MR_FIELD(allow_auto_topic_creation);
        if (v.version >= 8 && v.version <= 10) MR_FIELD(include_cluster_authorized_operations);
        if (v.version >= 8) MR_FIELD(include_topic_authorized_operations);
    }
};

struct MetadataResponse {
    static constexpr Call kCall = Call::kMetadata;
    struct Broker {
        std::int32_t node_id = 0;
        std::string host{};
        std::int32_t port = 0;
        NullableString rack{};
        MR_WALK {
            MR_FIELD(node_id);
            MR_FIELD(host);
            MR_FIELD(port);
            if (v.version >= 1) MR_FIELD(rack);
        }
    };
    struct Partition {
        Code error_code = Code::kNone;
        std::int32_t partition_index = 0;
        std::int32_t leader_id = -1;
        std::int32_t leader_epoch = -1;
        std::vector<std::int32_t> replica_nodes{};
        std::vector<std::int32_t> isr_nodes{};
        std::vector<std::int32_t> offline_replicas{};
        MR_WALK {
            MR_FIELD(error_code);
            MR_FIELD(partition_index);
            MR_FIELD(leader_id);
            if (v.version >= 7) MR_FIELD(leader_epoch);
            MR_FIELD(replica_nodes);
            MR_FIELD(isr_nodes);
            if (v.version >= 5) MR_FIELD(offline_replicas);
        }
    };
    struct Topic {
        Code error_code = Code::kNone;
        NullableString name{};
        TopicId topic_id{};
        bool is_internal = false;
        std::vector<Partition> partitions{};
        std::int32_t topic_authorized_operations = kOperationsOmitted;
        MR_WALK {
            MR_FIELD(error_code);
            MR_FIELD_NULL_FROM(name, 12);
            if (v.version >= 10) MR_FIELD(topic_id);
            if (v.version >= 1) MR_FIELD(is_internal);
            MR_FIELD(partitions);
            if (v.version >= 8) MR_FIELD(topic_authorized_operations);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Broker> brokers{};
    NullableString cluster_id{};
    std::int32_t controller_id = -1;
    std::vector<Topic> topics{};
    std::int32_t cluster_authorized_operations = kOperationsOmitted;
    MR_WALK {
        if (v.version >= 3) MR_FIELD(throttle_time_ms);
        MR_FIELD(brokers);
        if (v.version >= 2) MR_FIELD(cluster_id);
        if (v.version >= 1) MR_FIELD(controller_id);
        MR_FIELD(topics);
        if (v.version >= 8 && v.version <= 10) MR_FIELD(cluster_authorized_operations);
    }
};

enum class KeyType : std::int8_t { kGroup = 0, kTransaction = 1 };

inline constexpr Version kFirstFindWithManyKeys = 4;

struct FindCoordinatorRequest {
    static constexpr Call kCall = Call::kFindCoordinator;
    std::string key{};
    KeyType key_type = KeyType::kGroup;
    std::vector<std::string> coordinator_keys{};
    MR_WALK {
        if (v.version < kFirstFindWithManyKeys) MR_FIELD(key);
        if (v.version >= 1) MR_FIELD(key_type);
        if (v.version >= kFirstFindWithManyKeys) MR_FIELD(coordinator_keys);
    }
};

struct FindCoordinatorResponse {
    static constexpr Call kCall = Call::kFindCoordinator;
    struct Coordinator {
        std::string key{};
        std::int32_t node_id = -1;
        std::string host{};
        std::int32_t port = -1;
        Code error_code = Code::kNone;
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(key);
            MR_FIELD(node_id);
            MR_FIELD(host);
            MR_FIELD(port);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString error_message{};
    std::int32_t node_id = -1;
    std::string host{};
    std::int32_t port = -1;
    std::vector<Coordinator> coordinators{};
    MR_WALK {
        if (v.version >= 1) MR_FIELD(throttle_time_ms);
        if (v.version >= kFirstFindWithManyKeys) return MR_FIELD(coordinators);
        MR_FIELD(error_code);
        if (v.version >= 1) MR_FIELD(error_message);
        MR_FIELD(node_id);
        MR_FIELD(host);
        MR_FIELD(port);
    }
};

struct PartitionCursor {
    std::string topic_name{};
    std::int32_t partition_index = 0;
    MR_WALK {
        MR_FIELD(topic_name);
        MR_FIELD(partition_index);
    }
};

struct DescribeTopicPartitionsRequest {
    static constexpr Call kCall = Call::kDescribeTopicPartitions;
    struct Topic {
        std::string name{};
        MR_WALK { MR_FIELD(name); }
    };
    std::vector<Topic> topics{};
    std::int32_t response_partition_limit = 2000;
    std::optional<PartitionCursor> cursor{};
    MR_WALK {
        MR_FIELD(topics);
        MR_FIELD(response_partition_limit);
        MR_FIELD(cursor);
    }
};

struct DescribeTopicPartitionsResponse {
    static constexpr Call kCall = Call::kDescribeTopicPartitions;
    struct Partition {
        Code error_code = Code::kNone;
        std::int32_t partition_index = 0;
        std::int32_t leader_id = 0;
        std::int32_t leader_epoch = -1;
        std::vector<std::int32_t> replica_nodes{};
        std::vector<std::int32_t> isr_nodes{};
        std::optional<std::vector<std::int32_t>> eligible_leader_replicas{};
        std::optional<std::vector<std::int32_t>> last_known_elr{};
        std::vector<std::int32_t> offline_replicas{};
        MR_WALK {
            MR_FIELD(error_code);
            MR_FIELD(partition_index);
            MR_FIELD(leader_id);
            MR_FIELD(leader_epoch);
            MR_FIELD(replica_nodes);
            MR_FIELD(isr_nodes);
            MR_FIELD(eligible_leader_replicas);
            MR_FIELD(last_known_elr);
            MR_FIELD(offline_replicas);
        }
    };
    struct Topic {
        Code error_code = Code::kNone;
        NullableString name{};
        TopicId topic_id{};
        bool is_internal = false;
        std::vector<Partition> partitions{};
        std::int32_t topic_authorized_operations = kOperationsOmitted;
        MR_WALK {
            MR_FIELD(error_code);
            MR_FIELD(name);
            MR_FIELD(topic_id);
            MR_FIELD(is_internal);
            MR_FIELD(partitions);
            MR_FIELD(topic_authorized_operations);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Topic> topics{};
    std::optional<PartitionCursor> next_cursor{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(topics);
        MR_FIELD(next_cursor);
    }
};

struct DescribeClusterRequest {
    static constexpr Call kCall = Call::kDescribeCluster;
    bool include_cluster_authorized_operations = false;
    std::int8_t endpoint_type = 1;  // 1 asks for brokers, and 2 for controllers
    MR_WALK {
        MR_FIELD(include_cluster_authorized_operations);
        if (v.version >= 1) MR_FIELD(endpoint_type);
    }
};

struct DescribeClusterResponse {
    static constexpr Call kCall = Call::kDescribeCluster;
    struct Broker {
        std::int32_t broker_id = 0;
        std::string host{};
        std::int32_t port = 0;
        NullableString rack{};
        MR_WALK {
            MR_FIELD(broker_id);
            MR_FIELD(host);
            MR_FIELD(port);
            MR_FIELD(rack);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString error_message{};
    std::int8_t endpoint_type = 1;
    std::string cluster_id{};
    std::int32_t controller_id = -1;
    std::vector<Broker> brokers{};
    std::int32_t cluster_authorized_operations = kOperationsOmitted;
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        if (v.version >= 1) MR_FIELD(endpoint_type);
        MR_FIELD(cluster_id);
        MR_FIELD(controller_id);
        MR_FIELD(brokers);
        MR_FIELD(cluster_authorized_operations);
    }
};

struct DescribeLogDirsRequest {
    static constexpr Call kCall = Call::kDescribeLogDirs;
    std::optional<std::vector<TopicPartitions>> topics{};  // null asks for all
    MR_WALK { MR_FIELD(topics); }
};

struct DescribeLogDirsResponse {
    static constexpr Call kCall = Call::kDescribeLogDirs;
    struct Partition {
        std::int32_t partition_index = 0;
        std::int64_t partition_size = 0;
        std::int64_t offset_lag = 0;
        bool is_future_key = false;
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(partition_size);
            MR_FIELD(offset_lag);
            MR_FIELD(is_future_key);
        }
    };
    struct Topic {
        std::string name{};
        std::vector<Partition> partitions{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(partitions);
        }
    };
    struct Directory {
        Code error_code = Code::kNone;
        std::string log_dir{};
        std::vector<Topic> topics{};
        std::int64_t total_bytes = -1;
        std::int64_t usable_bytes = -1;
        MR_WALK {
            MR_FIELD(error_code);
            MR_FIELD(log_dir);
            MR_FIELD(topics);
            if (v.version >= 4) {
                MR_FIELD(total_bytes);
                MR_FIELD(usable_bytes);
            }
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    std::vector<Directory> results{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        if (v.version >= 3) MR_FIELD(error_code);
        MR_FIELD(results);
    }
};

struct DescribeClientQuotasRequest {
    static constexpr Call kCall = Call::kDescribeClientQuotas;
    struct Component {
        std::string entity_type{};
        std::int8_t match_type = 0;
        NullableString match{};
        MR_WALK {
            MR_FIELD(entity_type);
            MR_FIELD(match_type);
            MR_FIELD(match);
        }
    };
    std::vector<Component> components{};
    bool strict = false;
    MR_WALK {
        MR_FIELD(components);
        MR_FIELD(strict);
    }
};

struct DescribeClientQuotasResponse {
    static constexpr Call kCall = Call::kDescribeClientQuotas;
    struct Entity {
        std::string entity_type{};
        NullableString entity_name{};
        MR_WALK {
            MR_FIELD(entity_type);
            MR_FIELD(entity_name);
        }
    };
    struct Value {
        std::string key{};
        std::int64_t value = 0;  // the bits of a double
        MR_WALK {
            MR_FIELD(key);
            MR_FIELD(value);
        }
    };
    struct Entry {
        std::vector<Entity> entity{};
        std::vector<Value> values{};
        MR_WALK {
            MR_FIELD(entity);
            MR_FIELD(values);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString error_message{};
    std::optional<std::vector<Entry>> entries{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        MR_FIELD(entries);
    }
};

}  // namespace millrace::kafka
