// SPDX-License-Identifier: Apache-2.0
//
// The messages about groups whose partitions the server assigns. message.h explains the form.
#pragma once

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

// A heartbeat has one of these in place of an epoch.
inline constexpr std::int32_t kJoinEpoch = 0;
inline constexpr std::int32_t kLeaveEpoch = -1;
inline constexpr std::int32_t kAwayEpoch = -2;  // a static member will come back

struct PartitionsById {
    TopicId topic_id{};
    std::vector<std::int32_t> partitions{};
    MR_WALK {
        MR_FIELD(topic_id);
        MR_FIELD(partitions);
    }
};

// A null field has not changed since the last heartbeat.
struct ConsumerGroupHeartbeatRequest {
    static constexpr Call kCall = Call::kConsumerGroupHeartbeat;
    std::string group_id{};
    std::string member_id{};
    std::int32_t member_epoch = 0;
    NullableString instance_id{};
    NullableString rack_id{};
    std::int32_t rebalance_timeout_ms = -1;
    std::optional<std::vector<std::string>> subscribed_topic_names{};
    NullableString subscribed_topic_regex{};
    NullableString server_assignor{};
    std::optional<std::vector<PartitionsById>> topic_partitions{};  // those that the member owns
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(member_id);
        MR_FIELD(member_epoch);
        MR_FIELD(instance_id);
        MR_FIELD(rack_id);
        MR_FIELD(rebalance_timeout_ms);
        MR_FIELD(subscribed_topic_names);
        if (v.version >= 1) MR_FIELD(subscribed_topic_regex);
        MR_FIELD(server_assignor);
        MR_FIELD(topic_partitions);
    }
};

struct ShareGroupHeartbeatRequest {
    static constexpr Call kCall = Call::kShareGroupHeartbeat;
    std::string group_id{};
    std::string member_id{};
    std::int32_t member_epoch = 0;
    NullableString rack_id{};
    std::optional<std::vector<std::string>> subscribed_topic_names{};
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(member_id);
        MR_FIELD(member_epoch);
        MR_FIELD(rack_id);
        MR_FIELD(subscribed_topic_names);
    }
};

struct BeatReply {
    struct Assignment {
        std::vector<PartitionsById> topic_partitions{};
        MR_WALK { MR_FIELD(topic_partitions); }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString error_message{};
    NullableString member_id{};
    std::int32_t member_epoch = 0;
    std::int32_t heartbeat_interval_ms = 0;
    std::optional<Assignment> assignment{};  // null: unchanged
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        MR_FIELD(member_id);
        MR_FIELD(member_epoch);
        MR_FIELD(heartbeat_interval_ms);
        MR_FIELD(assignment);
    }
};
struct ConsumerGroupHeartbeatResponse : BeatReply {
    static constexpr Call kCall = Call::kConsumerGroupHeartbeat;
};
struct ShareGroupHeartbeatResponse : BeatReply {
    static constexpr Call kCall = Call::kShareGroupHeartbeat;
};

struct GroupDescribeRequest {
    std::vector<std::string> group_ids{};
    bool include_authorized_operations = false;
    MR_WALK {
        MR_FIELD(group_ids);
        MR_FIELD(include_authorized_operations);
    }
};
struct ConsumerGroupDescribeRequest : GroupDescribeRequest {
    static constexpr Call kCall = Call::kConsumerGroupDescribe;
};
struct ShareGroupDescribeRequest : GroupDescribeRequest {
    static constexpr Call kCall = Call::kShareGroupDescribe;
};

struct NamedAssignment {
    struct Topic {
        TopicId topic_id{};
        std::string topic_name{};
        std::vector<std::int32_t> partitions{};
        MR_WALK {
            MR_FIELD(topic_id);
            MR_FIELD(topic_name);
            MR_FIELD(partitions);
        }
    };
    std::vector<Topic> topic_partitions{};
    MR_WALK { MR_FIELD(topic_partitions); }
};

template <class Member>
struct DescribedGroup {
    Code error_code = Code::kNone;
    NullableString error_message{};
    std::string group_id{};
    std::string group_state{};
    std::int32_t group_epoch = 0;
    std::int32_t assignment_epoch = 0;
    std::string assignor_name{};
    std::vector<Member> members{};
    std::int32_t authorized_operations = kOperationsOmitted;
    MR_WALK {
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        MR_FIELD(group_id);
        MR_FIELD(group_state);
        MR_FIELD(group_epoch);
        MR_FIELD(assignment_epoch);
        MR_FIELD(assignor_name);
        MR_FIELD(members);
        MR_FIELD(authorized_operations);
    }
};

struct ConsumerGroupDescribeResponse {
    static constexpr Call kCall = Call::kConsumerGroupDescribe;
    struct Member {
        std::string member_id{};
        NullableString instance_id{};
        NullableString rack_id{};
        std::int32_t member_epoch = 0;
        std::string client_id{};
        std::string client_host{};
        std::vector<std::string> subscribed_topic_names{};
        NullableString subscribed_topic_regex{};
        NamedAssignment assignment{};
        NamedAssignment target_assignment{};
        std::int8_t member_type = -1;  // 0 for a classic member, and 1 for any other
        MR_WALK {
            MR_FIELD(member_id);
            MR_FIELD(instance_id);
            MR_FIELD(rack_id);
            MR_FIELD(member_epoch);
            MR_FIELD(client_id);
            MR_FIELD(client_host);
            MR_FIELD(subscribed_topic_names);
            MR_FIELD(subscribed_topic_regex);
            MR_FIELD(assignment);
            MR_FIELD(target_assignment);
            if (v.version >= 1) MR_FIELD(member_type);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<DescribedGroup<Member>> groups{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(groups);
    }
};

struct ShareGroupDescribeResponse {
    static constexpr Call kCall = Call::kShareGroupDescribe;
    struct Member {
        std::string member_id{};
        NullableString rack_id{};
        std::int32_t member_epoch = 0;
        std::string client_id{};
        std::string client_host{};
        std::vector<std::string> subscribed_topic_names{};
        NamedAssignment assignment{};
        MR_WALK {
            MR_FIELD(member_id);
            MR_FIELD(rack_id);
            MR_FIELD(member_epoch);
            MR_FIELD(client_id);
            MR_FIELD(client_host);
            MR_FIELD(subscribed_topic_names);
            MR_FIELD(assignment);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<DescribedGroup<Member>> groups{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(groups);
    }
};

}  // namespace millrace::kafka
