// SPDX-License-Identifier: Apache-2.0
//
// The messages with which Kafka's tools place replicas and leaders. message.h explains the form.
#pragma once

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

struct ElectLeadersRequest {
    static constexpr Call kCall = Call::kElectLeaders;
    std::int8_t election_type = 0;
    std::optional<std::vector<TopicPartitions>> topic_partitions{};
    std::int32_t timeout_ms = 0;
    MR_WALK {
        if (v.version >= 1) MR_FIELD(election_type);
        MR_FIELD(topic_partitions);
        MR_FIELD(timeout_ms);
    }
};

struct ElectLeadersResponse {
    static constexpr Call kCall = Call::kElectLeaders;
    struct Partition {
        std::int32_t partition_id = 0;
        Code error_code = Code::kNone;
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(partition_id);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
        }
    };
    struct Topic {
        std::string topic{};
        std::vector<Partition> partition_result{};
        MR_WALK {
            MR_FIELD(topic);
            MR_FIELD(partition_result);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    std::vector<Topic> replica_election_results{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        if (v.version >= 1) MR_FIELD(error_code);
        MR_FIELD(replica_election_results);
    }
};

struct AlterPartitionReassignmentsRequest {
    static constexpr Call kCall = Call::kAlterPartitionReassignments;
    struct Partition {
        std::int32_t partition_index = 0;
        std::optional<std::vector<std::int32_t>> replicas{};  // null cancels a reassignment
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(replicas);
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
    std::int32_t timeout_ms = 0;
    std::vector<Topic> topics{};
    MR_WALK {
        MR_FIELD(timeout_ms);
        MR_FIELD(topics);
    }
};

struct AlterPartitionReassignmentsResponse {
    static constexpr Call kCall = Call::kAlterPartitionReassignments;
    struct Partition {
        std::int32_t partition_index = 0;
        Code error_code = Code::kNone;
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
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
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString error_message{};
    std::vector<Topic> responses{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        MR_FIELD(responses);
    }
};

struct ListPartitionReassignmentsRequest {
    static constexpr Call kCall = Call::kListPartitionReassignments;
    struct Topic {
        std::string name{};
        std::vector<std::int32_t> partition_indexes{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(partition_indexes);
        }
    };
    std::int32_t timeout_ms = 0;
    std::optional<std::vector<Topic>> topics{};
    MR_WALK {
        MR_FIELD(timeout_ms);
        MR_FIELD(topics);
    }
};

struct ListPartitionReassignmentsResponse {
    static constexpr Call kCall = Call::kListPartitionReassignments;
    struct Partition {
        std::int32_t partition_index = 0;
        std::vector<std::int32_t> replicas{};
        std::vector<std::int32_t> adding_replicas{};
        std::vector<std::int32_t> removing_replicas{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(replicas);
            MR_FIELD(adding_replicas);
            MR_FIELD(removing_replicas);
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
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString error_message{};
    std::vector<Topic> topics{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        MR_FIELD(topics);
    }
};

struct AlterReplicaLogDirsRequest {
    static constexpr Call kCall = Call::kAlterReplicaLogDirs;
    struct Topic {
        std::string name{};
        std::vector<std::int32_t> partitions{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(partitions);
        }
    };
    struct Directory {
        std::string path{};
        std::vector<Topic> topics{};
        MR_WALK {
            MR_FIELD(path);
            MR_FIELD(topics);
        }
    };
    std::vector<Directory> dirs{};
    MR_WALK { MR_FIELD(dirs); }
};

struct AlterReplicaLogDirsResponse {
    static constexpr Call kCall = Call::kAlterReplicaLogDirs;
    struct Partition {
        std::int32_t partition_index = 0;
        Code error_code = Code::kNone;
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(error_code);
        }
    };
    struct Topic {
        std::string topic_name{};
        std::vector<Partition> partitions{};
        MR_WALK {
            MR_FIELD(topic_name);
            MR_FIELD(partitions);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Topic> results{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(results);
    }
};

}  // namespace millrace::kafka
