// SPDX-License-Identifier: Apache-2.0
//
// The messages about transactions and their producers. message.h explains the form.
#pragma once

#include "common/kafka/messages/offsets.h"

namespace millrace::kafka {

// A topic, and some of its partitions.
struct NamedPartitions {
    std::string name{};
    std::vector<std::int32_t> partitions{};
    MR_WALK {
        MR_FIELD(name);
        MR_FIELD(partitions);
    }
};

// Kafka's names begin with "v3_and_below", because its later versions pass between brokers and have other fields.
struct AddPartitionsToTxnRequest {
    static constexpr Call kCall = Call::kAddPartitionsToTxn;
    std::string v3_and_below_transactional_id{};
    std::int64_t v3_and_below_producer_id = 0;
    std::int16_t v3_and_below_producer_epoch = 0;
    std::vector<NamedPartitions> v3_and_below_topics{};
    MR_WALK {
        MR_FIELD(v3_and_below_transactional_id);
        MR_FIELD(v3_and_below_producer_id);
        MR_FIELD(v3_and_below_producer_epoch);
        MR_FIELD(v3_and_below_topics);
    }
};

struct AddPartitionsToTxnResponse {
    static constexpr Call kCall = Call::kAddPartitionsToTxn;
    struct Partition {
        std::int32_t partition_index = 0;
        Code partition_error_code = Code::kNone;
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(partition_error_code);
        }
    };
    struct Topic {
        std::string name{};
        std::vector<Partition> results_by_partition{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(results_by_partition);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Topic> results_by_topic_v3_and_below{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(results_by_topic_v3_and_below);
    }
};

struct AddOffsetsToTxnRequest {
    static constexpr Call kCall = Call::kAddOffsetsToTxn;
    std::string transactional_id{};
    std::int64_t producer_id = 0;
    std::int16_t producer_epoch = 0;
    std::string group_id{};
    MR_WALK {
        MR_FIELD(transactional_id);
        MR_FIELD(producer_id);
        MR_FIELD(producer_epoch);
        MR_FIELD(group_id);
    }
};

struct AddOffsetsToTxnResponse {
    static constexpr Call kCall = Call::kAddOffsetsToTxn;
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
    }
};

struct EndTxnRequest {
    static constexpr Call kCall = Call::kEndTxn;
    std::string transactional_id{};
    std::int64_t producer_id = 0;
    std::int16_t producer_epoch = 0;
    bool committed = false;
    MR_WALK {
        MR_FIELD(transactional_id);
        MR_FIELD(producer_id);
        MR_FIELD(producer_epoch);
        MR_FIELD(committed);
    }
};

struct EndTxnResponse {
    static constexpr Call kCall = Call::kEndTxn;
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
    }
};

struct TxnOffsetCommitRequest {
    static constexpr Call kCall = Call::kTxnOffsetCommit;
    struct Partition {
        std::int32_t partition_index = 0;
        std::int64_t committed_offset = 0;
        std::int32_t committed_leader_epoch = -1;
        NullableString committed_metadata{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(committed_offset);
            if (v.version >= 2) MR_FIELD(committed_leader_epoch);
            MR_FIELD(committed_metadata);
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
    std::string transactional_id{};
    std::string group_id{};
    std::int64_t producer_id = 0;
    std::int16_t producer_epoch = 0;
    std::int32_t generation_id = -1;  // -1 from a producer that names no member
    std::string member_id{};
    NullableString group_instance_id{};
    std::vector<Topic> topics{};
    MR_WALK {
        MR_FIELD(transactional_id);
        MR_FIELD(group_id);
        MR_FIELD(producer_id);
        MR_FIELD(producer_epoch);
        if (v.version >= 3) {
            MR_FIELD(generation_id);
            MR_FIELD(member_id);
            MR_FIELD(group_instance_id);
        }
        MR_FIELD(topics);
    }
};

struct TxnOffsetCommitResponse {
    static constexpr Call kCall = Call::kTxnOffsetCommit;
    std::int32_t throttle_time_ms = 0;
    std::vector<TopicOutcomes> topics{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(topics);
    }
};

struct DescribeProducersRequest {
    static constexpr Call kCall = Call::kDescribeProducers;
    std::vector<OffsetFetchRequest::Topic> topics{};
    MR_WALK { MR_FIELD(topics); }
};

struct DescribeProducersResponse {
    static constexpr Call kCall = Call::kDescribeProducers;
    struct Producer {
        std::int64_t producer_id = 0;
        std::int32_t producer_epoch = 0;
        std::int32_t last_sequence = -1;
        std::int64_t last_timestamp = -1;
        std::int32_t coordinator_epoch = 0;
        std::int64_t current_txn_start_offset = -1;
        MR_WALK {
            MR_FIELD(producer_id);
            MR_FIELD(producer_epoch);
            MR_FIELD(last_sequence);
            MR_FIELD(last_timestamp);
            MR_FIELD(coordinator_epoch);
            MR_FIELD(current_txn_start_offset);
        }
    };
    struct Partition {
        std::int32_t partition_index = 0;
        Code error_code = Code::kNone;
        NullableString error_message{};
        std::vector<Producer> active_producers{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
            MR_FIELD(active_producers);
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

struct DescribeTransactionsRequest {
    static constexpr Call kCall = Call::kDescribeTransactions;
    std::vector<std::string> transactional_ids{};
    MR_WALK { MR_FIELD(transactional_ids); }
};

struct DescribeTransactionsResponse {
    static constexpr Call kCall = Call::kDescribeTransactions;
    struct State {
        Code error_code = Code::kNone;
        std::string transactional_id{};
        std::string transaction_state{};
        std::int32_t transaction_timeout_ms = 0;
        std::int64_t transaction_start_time_ms = 0;
        std::int64_t producer_id = 0;
        std::int16_t producer_epoch = 0;
        std::vector<TopicPartitions> topics{};
        MR_WALK {
            MR_FIELD(error_code);
            MR_FIELD(transactional_id);
            MR_FIELD(transaction_state);
            MR_FIELD(transaction_timeout_ms);
            MR_FIELD(transaction_start_time_ms);
            MR_FIELD(producer_id);
            MR_FIELD(producer_epoch);
            MR_FIELD(topics);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<State> transaction_states{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(transaction_states);
    }
};

struct ListTransactionsRequest {
    static constexpr Call kCall = Call::kListTransactions;
    std::vector<std::string> state_filters{};
    std::vector<std::int64_t> producer_id_filters{};
    std::int64_t duration_filter = -1;  // asks for those that began more than so many milliseconds ago
    MR_WALK {
        MR_FIELD(state_filters);
        MR_FIELD(producer_id_filters);
        if (v.version >= 1) MR_FIELD(duration_filter);
    }
};

struct ListTransactionsResponse {
    static constexpr Call kCall = Call::kListTransactions;
    struct State {
        std::string transactional_id{};
        std::int64_t producer_id = 0;
        std::string transaction_state{};
        MR_WALK {
            MR_FIELD(transactional_id);
            MR_FIELD(producer_id);
            MR_FIELD(transaction_state);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    std::vector<std::string> unknown_state_filters{};
    std::vector<State> transaction_states{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(unknown_state_filters);
        MR_FIELD(transaction_states);
    }
};

}  // namespace millrace::kafka
