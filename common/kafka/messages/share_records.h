// SPDX-License-Identifier: Apache-2.0
//
// The messages with which the members of share groups fetch and acknowledge records. See message.h.
#pragma once

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

struct AcknowledgementBatch {
    std::int64_t first_offset = 0;
    std::int64_t last_offset = 0;
    std::vector<std::int8_t> acknowledge_types{};  // one for all offsets, or one for each
    MR_WALK {
        MR_FIELD(first_offset);
        MR_FIELD(last_offset);
        MR_FIELD(acknowledge_types);
    }
};

struct ShareTopic {
    struct Partition {
        std::int32_t partition_index = 0;
        std::vector<AcknowledgementBatch> acknowledgement_batches{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(acknowledgement_batches);
        }
    };
    TopicId topic_id{};
    std::vector<Partition> partitions{};
    MR_WALK {
        MR_FIELD(topic_id);
        MR_FIELD(partitions);
    }
};

// Kafka's default is 0, which a client would take for a node.
struct ShareLeader {
    std::int32_t leader_id = -1;
    std::int32_t leader_epoch = -1;
    MR_WALK {
        MR_FIELD(leader_id);
        MR_FIELD(leader_epoch);
    }
};

struct ShareEndpoint {
    std::int32_t node_id = 0;
    std::string host{};
    std::int32_t port = 0;
    NullableString rack{};
    MR_WALK {
        MR_FIELD(node_id);
        MR_FIELD(host);
        MR_FIELD(port);
        MR_FIELD(rack);
    }
};

struct ShareFetchRequest {
    static constexpr Call kCall = Call::kShareFetch;
    struct Forgotten {
        TopicId topic_id{};
        std::vector<std::int32_t> partitions{};
        MR_WALK {
            MR_FIELD(topic_id);
            MR_FIELD(partitions);
        }
    };
    NullableString group_id{};
    NullableString member_id{};
    std::int32_t share_session_epoch = 0;  // 0 opens a session, and -1 closes it
    std::int32_t max_wait_ms = 0;
    std::int32_t min_bytes = 0;
    std::int32_t max_bytes = INT32_MAX;
    std::int32_t max_records = 0;
    std::int32_t batch_size = 0;
    std::int8_t share_acquire_mode = 0;
    bool is_renew_ack = false;
    std::vector<ShareTopic> topics{};
    std::vector<Forgotten> forgotten_topics_data{};
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(member_id);
        MR_FIELD(share_session_epoch);
        MR_FIELD(max_wait_ms);
        MR_FIELD(min_bytes);
        MR_FIELD(max_bytes);
        MR_FIELD(max_records);
        MR_FIELD(batch_size);
        if (v.version >= 2) MR_FIELD(share_acquire_mode);
        if (v.version >= 2) MR_FIELD(is_renew_ack);
        MR_FIELD(topics);
        MR_FIELD(forgotten_topics_data);
    }
};

struct ShareFetchResponse {
    static constexpr Call kCall = Call::kShareFetch;
    struct Acquired {
        std::int64_t first_offset = 0;
        std::int64_t last_offset = 0;
        std::int16_t delivery_count = 0;
        MR_WALK {
            MR_FIELD(first_offset);
            MR_FIELD(last_offset);
            MR_FIELD(delivery_count);
        }
    };
    struct Partition {
        std::int32_t partition_index = 0;
        Code error_code = Code::kNone;
        NullableString error_message{};
        Code acknowledge_error_code = Code::kNone;
        NullableString acknowledge_error_message{};
        ShareLeader current_leader{};
        RecordSlices records{};
        std::vector<Acquired> acquired_records{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
            MR_FIELD(acknowledge_error_code);
            MR_FIELD(acknowledge_error_message);
            MR_FIELD(current_leader);
            MR_FIELD(records);
            MR_FIELD(acquired_records);
        }
    };
    struct Topic {
        TopicId topic_id{};
        std::vector<Partition> partitions{};
        MR_WALK {
            MR_FIELD(topic_id);
            MR_FIELD(partitions);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString error_message{};
    std::int32_t acquisition_lock_timeout_ms = 0;
    std::vector<Topic> responses{};
    std::vector<ShareEndpoint> node_endpoints{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        MR_FIELD(acquisition_lock_timeout_ms);
        MR_FIELD(responses);
        MR_FIELD(node_endpoints);
    }
};

struct ShareAcknowledgeRequest {
    static constexpr Call kCall = Call::kShareAcknowledge;
    NullableString group_id{};
    NullableString member_id{};
    std::int32_t share_session_epoch = 0;  // 0 opens a session, and -1 closes it
    bool is_renew_ack = false;
    std::vector<ShareTopic> topics{};
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(member_id);
        MR_FIELD(share_session_epoch);
        if (v.version >= 2) MR_FIELD(is_renew_ack);
        MR_FIELD(topics);
    }
};

struct ShareAcknowledgeResponse {
    static constexpr Call kCall = Call::kShareAcknowledge;
    struct Partition {
        std::int32_t partition_index = 0;
        Code error_code = Code::kNone;
        NullableString error_message{};
        ShareLeader current_leader{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
            MR_FIELD(current_leader);
        }
    };
    struct Topic {
        TopicId topic_id{};
        std::vector<Partition> partitions{};
        MR_WALK {
            MR_FIELD(topic_id);
            MR_FIELD(partitions);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString error_message{};
    std::int32_t acquisition_lock_timeout_ms = 0;
    std::vector<Topic> responses{};
    std::vector<ShareEndpoint> node_endpoints{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        if (v.version >= 2) MR_FIELD(acquisition_lock_timeout_ms);
        MR_FIELD(responses);
        MR_FIELD(node_endpoints);
    }
};

}  // namespace millrace::kafka
