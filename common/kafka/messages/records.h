// SPDX-License-Identifier: Apache-2.0
//
// The messages that write, read, find and delete records. message.h explains the form.
#pragma once

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

enum class Isolation : std::int8_t { kReadUncommitted = 0, kReadCommitted = 1 };

struct ProduceRequest {
    static constexpr Call kCall = Call::kProduce;
    struct Partition {
        std::int32_t index = 0;
        Records records{};
        MR_WALK {
            MR_FIELD(index);
            MR_FIELD(records);
        }
    };
    struct Topic {
        std::string name{};
        std::vector<Partition> partition_data{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(partition_data);
        }
    };
    NullableString transactional_id{};
    std::int16_t acks = 0;  // 0 asks for no response
    std::int32_t timeout_ms = 0;
    std::vector<Topic> topic_data{};
    MR_WALK {
        MR_FIELD(transactional_id);
        MR_FIELD(acks);
        MR_FIELD(timeout_ms);
        MR_FIELD(topic_data);
    }
};

struct ProduceResponse {
    static constexpr Call kCall = Call::kProduce;
    struct RecordError {
        std::int32_t batch_index = 0;
        NullableString batch_index_error_message{};
        MR_WALK {
            MR_FIELD(batch_index);
            MR_FIELD(batch_index_error_message);
        }
    };
    struct Partition {
        std::int32_t index = 0;
        Code error_code = Code::kNone;
        std::int64_t base_offset = -1;
        std::int64_t log_append_time_ms = -1;
        std::int64_t log_start_offset = -1;
        std::vector<RecordError> record_errors{};
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(index);
            MR_FIELD(error_code);
            MR_FIELD(base_offset);
            MR_FIELD(log_append_time_ms);
            if (v.version >= 5) MR_FIELD(log_start_offset);
            if (v.version >= 8) {
                MR_FIELD(record_errors);
                MR_FIELD(error_message);
            }
        }
    };
    struct Topic {
        std::string name{};
        std::vector<Partition> partition_responses{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(partition_responses);
        }
    };
    std::vector<Topic> responses{};
    std::int32_t throttle_time_ms = 0;
    MR_WALK {
        MR_FIELD(responses);
        MR_FIELD(throttle_time_ms);
    }
};

struct FetchRequest {
    static constexpr Call kCall = Call::kFetch;
    struct Partition {
        std::int32_t partition = 0;
        std::int32_t current_leader_epoch = -1;
        std::int64_t fetch_offset = 0;
        std::int32_t last_fetched_epoch = -1;
        std::int64_t log_start_offset = -1;
        std::int32_t partition_max_bytes = 0;
        MR_WALK {
            MR_FIELD(partition);
            if (v.version >= 9) MR_FIELD(current_leader_epoch);
            MR_FIELD(fetch_offset);
            if (v.version >= 12) MR_FIELD(last_fetched_epoch);
            if (v.version >= 5) MR_FIELD(log_start_offset);
            MR_FIELD(partition_max_bytes);
        }
    };
    struct Topic {
        std::string topic{};
        std::vector<Partition> partitions{};
        MR_WALK {
            MR_FIELD(topic);
            MR_FIELD(partitions);
        }
    };
    std::int32_t replica_id = -1;
    std::int32_t max_wait_ms = 0;
    std::int32_t min_bytes = 0;
    std::int32_t max_bytes = 0x7fffffff;
    Isolation isolation_level = Isolation::kReadUncommitted;
    std::int32_t session_id = 0;
    std::int32_t session_epoch = -1;  // -1 asks for no session, and 0 for a new one
    std::vector<Topic> topics{};
    std::vector<TopicPartitions> forgotten_topics_data{};
    std::string rack_id{};
    MR_WALK {
        MR_FIELD(replica_id);
        MR_FIELD(max_wait_ms);
        MR_FIELD(min_bytes);
        MR_FIELD(max_bytes);
        MR_FIELD(isolation_level);
        if (v.version >= 7) {
            MR_FIELD(session_id);
            MR_FIELD(session_epoch);
        }
        MR_FIELD(topics);
        if (v.version >= 7) MR_FIELD(forgotten_topics_data);
        if (v.version >= 11) MR_FIELD(rack_id);
    }
};

struct FetchResponse {
    static constexpr Call kCall = Call::kFetch;
    struct Aborted {
        std::int64_t producer_id = 0;
        std::int64_t first_offset = 0;
        MR_WALK {
            MR_FIELD(producer_id);
            MR_FIELD(first_offset);
        }
    };
    struct Partition {
        std::int32_t partition_index = 0;
        Code error_code = Code::kNone;
        std::int64_t high_watermark = -1;
        std::int64_t last_stable_offset = -1;
        std::int64_t log_start_offset = -1;
        std::optional<std::vector<Aborted>> aborted_transactions{};
        std::int32_t preferred_read_replica = -1;
        RecordSlices records{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(error_code);
            MR_FIELD(high_watermark);
            MR_FIELD(last_stable_offset);
            if (v.version >= 5) MR_FIELD(log_start_offset);
            MR_FIELD(aborted_transactions);
            if (v.version >= 11) MR_FIELD(preferred_read_replica);
            MR_FIELD(records);
        }
    };
    struct Topic {
        std::string topic{};
        std::vector<Partition> partitions{};
        MR_WALK {
            MR_FIELD(topic);
            MR_FIELD(partitions);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    std::int32_t session_id = 0;
    std::vector<Topic> responses{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        if (v.version >= 7) {
            MR_FIELD(error_code);
            MR_FIELD(session_id);
        }
        MR_FIELD(responses);
    }
};

// A request for offsets gives one of these, or a time.
inline constexpr std::int64_t kLatestOffset = -1;
inline constexpr std::int64_t kEarliestOffset = -2;
inline constexpr std::int64_t kOffsetOfMaxTimestamp = -3;
inline constexpr std::int64_t kEarliestLocalOffset = -4;
inline constexpr std::int64_t kLatestTieredOffset = -5;

struct ListOffsetsRequest {
    static constexpr Call kCall = Call::kListOffsets;
    struct Partition {
        std::int32_t partition_index = 0;
        std::int32_t current_leader_epoch = -1;
        std::int64_t timestamp = 0;
        std::int32_t max_num_offsets = 1;
        MR_WALK {
            MR_FIELD(partition_index);
            if (v.version >= 4) MR_FIELD(current_leader_epoch);
            MR_FIELD(timestamp);
            if (v.version == 0) MR_FIELD(max_num_offsets);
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
    std::int32_t replica_id = -1;
    Isolation isolation_level = Isolation::kReadUncommitted;
    std::vector<Topic> topics{};
    MR_WALK {
        MR_FIELD(replica_id);
        if (v.version >= 2) MR_FIELD(isolation_level);
        MR_FIELD(topics);
    }
};

struct ListOffsetsResponse {
    static constexpr Call kCall = Call::kListOffsets;
    struct Partition {
        std::int32_t partition_index = 0;
        Code error_code = Code::kNone;
        std::int64_t timestamp = -1;
        std::int64_t offset = -1;
        std::int32_t leader_epoch = -1;
        std::vector<std::int64_t> old_style_offsets{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(error_code);
            if (v.version == 0) MR_FIELD(old_style_offsets);
            if (v.version >= 1) MR_FIELD(timestamp);
            if (v.version >= 1) MR_FIELD(offset);
            if (v.version >= 4) MR_FIELD(leader_epoch);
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
    std::vector<Topic> topics{};
    MR_WALK {
        if (v.version >= 2) MR_FIELD(throttle_time_ms);
        MR_FIELD(topics);
    }
};

struct DeleteRecordsRequest {
    static constexpr Call kCall = Call::kDeleteRecords;
    struct Partition {
        std::int32_t partition_index = 0;
        std::int64_t offset = 0;  // -1 means the end
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(offset);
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
    std::vector<Topic> topics{};
    std::int32_t timeout_ms = 0;
    MR_WALK {
        MR_FIELD(topics);
        MR_FIELD(timeout_ms);
    }
};

struct DeleteRecordsResponse {
    static constexpr Call kCall = Call::kDeleteRecords;
    struct Partition {
        std::int32_t partition_index = 0;
        std::int64_t low_watermark = -1;
        Code error_code = Code::kNone;
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(low_watermark);
            MR_FIELD(error_code);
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
    std::vector<Topic> topics{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(topics);
    }
};

struct InitProducerIdRequest {
    static constexpr Call kCall = Call::kInitProducerId;
    NullableString transactional_id{};
    std::int32_t transaction_timeout_ms = 0;
    std::int64_t producer_id = -1;
    std::int16_t producer_epoch = -1;
    MR_WALK {
        MR_FIELD(transactional_id);
        MR_FIELD(transaction_timeout_ms);
        if (v.version >= 3) {
            MR_FIELD(producer_id);
            MR_FIELD(producer_epoch);
        }
    }
};

struct InitProducerIdResponse {
    static constexpr Call kCall = Call::kInitProducerId;
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    std::int64_t producer_id = -1;
    std::int16_t producer_epoch = -1;
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(producer_id);
        MR_FIELD(producer_epoch);
    }
};

}  // namespace millrace::kafka
