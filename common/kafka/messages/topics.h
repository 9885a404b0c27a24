// SPDX-License-Identifier: Apache-2.0
//
// The messages that create, change and delete topics. message.h explains the form.
#pragma once

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

enum class ResourceType : std::int8_t { kUnknown = 0, kTopic = 2, kBroker = 4, kBrokerLogger = 8, kGroup = 32 };
enum class ConfigSource : std::int8_t { kUnknown = 0, kTopic = 1, kStaticBroker = 4, kDefault = 5, kGroup = 8 };
enum class ConfigType : std::int8_t { kUnknown, kBoolean, kString, kInt, kShort, kLong, kDouble, kList };
enum class ConfigOperation : std::int8_t { kSet = 0, kDelete = 1, kAppend = 2, kSubtract = 3 };

struct ConfigValue {
    std::string name{};
    NullableString value{};
    MR_WALK {
        MR_FIELD(name);
        MR_FIELD(value);
    }
};

struct ResourceOutcome {
    Code error_code = Code::kNone;
    NullableString error_message{};
    ResourceType resource_type = ResourceType::kUnknown;
    std::string resource_name{};
    MR_WALK {
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        MR_FIELD(resource_type);
        MR_FIELD(resource_name);
    }
};

struct CreateTopicsRequest {
    static constexpr Call kCall = Call::kCreateTopics;
    struct Assignment {
        std::int32_t partition_index = 0;
        std::vector<std::int32_t> broker_ids{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(broker_ids);
        }
    };
    struct Topic {
        std::string name{};
        std::int32_t num_partitions = -1;  // -1 leaves the choice to the server, or to the assignments
        std::int16_t replication_factor = -1;
        std::vector<Assignment> assignments{};
        std::vector<ConfigValue> configs{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(num_partitions);
            MR_FIELD(replication_factor);
            MR_FIELD(assignments);
            MR_FIELD(configs);
        }
    };
    std::vector<Topic> topics{};
    std::int32_t timeout_ms = 0;
    bool validate_only = false;
    MR_WALK {
        MR_FIELD(topics);
        MR_FIELD(timeout_ms);
        if (v.version >= 1) MR_FIELD(validate_only);
    }
};

struct CreateTopicsResponse {
    static constexpr Call kCall = Call::kCreateTopics;
    struct Config {
        std::string name{};
        NullableString value{};
        bool read_only = false;
        ConfigSource config_source = ConfigSource::kUnknown;
        bool is_sensitive = false;
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(value);
            MR_FIELD(read_only);
            MR_FIELD(config_source);
            MR_FIELD(is_sensitive);
        }
    };
    struct Topic {
        std::string name{};
        Code error_code = Code::kNone;
        NullableString error_message{};
        std::int32_t num_partitions = -1;
        std::int16_t replication_factor = -1;
        std::optional<std::vector<Config>> configs{};
        TopicId topic_id{};
        MR_WALK {
            MR_FIELD(name);
            if (v.version >= 7) MR_FIELD(topic_id);
            MR_FIELD(error_code);
            if (v.version >= 1) MR_FIELD(error_message);
            if (v.version >= 5) {
                MR_FIELD(num_partitions);
                MR_FIELD(replication_factor);
                MR_FIELD(configs);
            }
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Topic> topics{};
    MR_WALK {
        if (v.version >= 2) MR_FIELD(throttle_time_ms);
        MR_FIELD(topics);
    }
};

inline constexpr Version kFirstDeleteWithIds = 6;

struct DeleteTopicsRequest {
    static constexpr Call kCall = Call::kDeleteTopics;
    struct Topic {
        NullableString name{};
        TopicId topic_id{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(topic_id);
        }
    };
    std::vector<std::string> topic_names{};
    std::int32_t timeout_ms = 0;
    std::vector<Topic> topics{};
    MR_WALK {
        if (v.version >= kFirstDeleteWithIds) MR_FIELD(topics);
        if (v.version < kFirstDeleteWithIds) MR_FIELD(topic_names);
        MR_FIELD(timeout_ms);
    }
};

struct DeleteTopicsResponse {
    static constexpr Call kCall = Call::kDeleteTopics;
    struct Topic {
        NullableString name{};
        Code error_code = Code::kNone;
        NullableString error_message{};
        TopicId topic_id{};
        MR_WALK {
            MR_FIELD_NULL_FROM(name, kFirstDeleteWithIds);
            if (v.version >= kFirstDeleteWithIds) MR_FIELD(topic_id);
            MR_FIELD(error_code);
            if (v.version >= 5) MR_FIELD(error_message);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Topic> responses{};
    MR_WALK {
        if (v.version >= 1) MR_FIELD(throttle_time_ms);
        MR_FIELD(responses);
    }
};

struct CreatePartitionsRequest {
    static constexpr Call kCall = Call::kCreatePartitions;
    struct Assignment {
        std::vector<std::int32_t> broker_ids{};
        MR_WALK { MR_FIELD(broker_ids); }
    };
    struct Topic {
        std::string name{};
        std::int32_t count = 0;  // the new total
        std::optional<std::vector<Assignment>> assignments{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(count);
            MR_FIELD(assignments);
        }
    };
    std::vector<Topic> topics{};
    std::int32_t timeout_ms = 0;
    bool validate_only = false;
    MR_WALK {
        MR_FIELD(topics);
        MR_FIELD(timeout_ms);
        MR_FIELD(validate_only);
    }
};

struct CreatePartitionsResponse {
    static constexpr Call kCall = Call::kCreatePartitions;
    struct Topic {
        std::string name{};
        Code error_code = Code::kNone;
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Topic> results{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(results);
    }
};

struct DescribeConfigsRequest {
    static constexpr Call kCall = Call::kDescribeConfigs;
    struct Resource {
        ResourceType resource_type = ResourceType::kUnknown;
        std::string resource_name{};
        std::optional<std::vector<std::string>> configuration_keys{};  // null asks for all
        MR_WALK {
            MR_FIELD(resource_type);
            MR_FIELD(resource_name);
            MR_FIELD(configuration_keys);
        }
    };
    std::vector<Resource> resources{};
    bool include_synonyms = false;
    bool include_documentation = false;
    MR_WALK {
        MR_FIELD(resources);
        if (v.version >= 1) MR_FIELD(include_synonyms);
        if (v.version >= 3) MR_FIELD(include_documentation);
    }
};

struct DescribeConfigsResponse {
    static constexpr Call kCall = Call::kDescribeConfigs;
    struct Synonym {
        std::string name{};
        NullableString value{};
        ConfigSource source = ConfigSource::kUnknown;
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(value);
            MR_FIELD(source);
        }
    };
    struct Config {
        std::string name{};
        NullableString value{};
        bool read_only = false;
        ConfigSource config_source = ConfigSource::kUnknown;
        bool is_sensitive = false;
        std::vector<Synonym> synonyms{};
        ConfigType config_type = ConfigType::kUnknown;
        NullableString documentation{};
        bool is_default = false;
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(value);
            MR_FIELD(read_only);
            if (v.version == 0) MR_FIELD(is_default);
            if (v.version >= 1) MR_FIELD(config_source);
            MR_FIELD(is_sensitive);
            if (v.version >= 1) MR_FIELD(synonyms);
            if (v.version >= 3) {
                MR_FIELD(config_type);
                MR_FIELD(documentation);
            }
        }
    };
    struct Resource {
        Code error_code = Code::kNone;
        NullableString error_message{};
        ResourceType resource_type = ResourceType::kUnknown;
        std::string resource_name{};
        std::vector<Config> configs{};
        MR_WALK {
            MR_FIELD(error_code);
            MR_FIELD(error_message);
            MR_FIELD(resource_type);
            MR_FIELD(resource_name);
            MR_FIELD(configs);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Resource> results{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(results);
    }
};

struct AlterConfigsRequest {
    static constexpr Call kCall = Call::kAlterConfigs;
    struct Resource {
        ResourceType resource_type = ResourceType::kUnknown;
        std::string resource_name{};
        std::vector<ConfigValue> configs{};
        MR_WALK {
            MR_FIELD(resource_type);
            MR_FIELD(resource_name);
            MR_FIELD(configs);
        }
    };
    std::vector<Resource> resources{};
    bool validate_only = false;
    MR_WALK {
        MR_FIELD(resources);
        MR_FIELD(validate_only);
    }
};

struct AlterConfigsResponse {
    static constexpr Call kCall = Call::kAlterConfigs;
    std::int32_t throttle_time_ms = 0;
    std::vector<ResourceOutcome> responses{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(responses);
    }
};

struct IncrementalAlterConfigsRequest {
    static constexpr Call kCall = Call::kIncrementalAlterConfigs;
    struct Config {
        std::string name{};
        ConfigOperation config_operation = ConfigOperation::kSet;
        NullableString value{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(config_operation);
            MR_FIELD(value);
        }
    };
    struct Resource {
        ResourceType resource_type = ResourceType::kUnknown;
        std::string resource_name{};
        std::vector<Config> configs{};
        MR_WALK {
            MR_FIELD(resource_type);
            MR_FIELD(resource_name);
            MR_FIELD(configs);
        }
    };
    std::vector<Resource> resources{};
    bool validate_only = false;
    MR_WALK {
        MR_FIELD(resources);
        MR_FIELD(validate_only);
    }
};

struct IncrementalAlterConfigsResponse {
    static constexpr Call kCall = Call::kIncrementalAlterConfigs;
    std::int32_t throttle_time_ms = 0;
    std::vector<ResourceOutcome> responses{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(responses);
    }
};

}  // namespace millrace::kafka
