// SPDX-License-Identifier: Apache-2.0
//
// The messages about groups and their members. message.h explains the form.
#pragma once

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

struct JoinGroupRequest {
    static constexpr Call kCall = Call::kJoinGroup;
    struct Protocol {
        std::string name{};
        Bytes metadata{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(metadata);
        }
    };
    std::string group_id{};
    std::int32_t session_timeout_ms = 0;
    std::int32_t rebalance_timeout_ms = -1;  // in version 0 the session's timeout applies
    std::string member_id{};
    NullableString group_instance_id{};
    std::string protocol_type{};
    std::vector<Protocol> protocols{};
    NullableString reason{};
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(session_timeout_ms);
        if (v.version >= 1) MR_FIELD(rebalance_timeout_ms);
        MR_FIELD(member_id);
        if (v.version >= 5) MR_FIELD(group_instance_id);
        MR_FIELD(protocol_type);
        MR_FIELD(protocols);
        if (v.version >= 8) MR_FIELD(reason);
    }
};

struct JoinGroupResponse {
    static constexpr Call kCall = Call::kJoinGroup;
    struct Member {
        std::string member_id{};
        NullableString group_instance_id{};
        Bytes metadata{};
        MR_WALK {
            MR_FIELD(member_id);
            if (v.version >= 5) MR_FIELD(group_instance_id);
            MR_FIELD(metadata);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    std::int32_t generation_id = -1;
    NullableString protocol_type{};
    NullableString protocol_name{};
    std::string leader{};
    std::string member_id{};
    std::vector<Member> members{};
    bool skip_assignment = false;
    MR_WALK {
        if (v.version >= 2) MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(generation_id);
        if (v.version >= 7) MR_FIELD(protocol_type);
        MR_FIELD_NULL_FROM(protocol_name, 7);
        MR_FIELD(leader);
        if (v.version >= 9) MR_FIELD(skip_assignment);
        MR_FIELD(member_id);
        MR_FIELD(members);
    }
};

struct SyncGroupRequest {
    static constexpr Call kCall = Call::kSyncGroup;
    struct Assignment {
        std::string member_id{};
        Bytes assignment{};
        MR_WALK {
            MR_FIELD(member_id);
            MR_FIELD(assignment);
        }
    };
    std::string group_id{};
    std::int32_t generation_id = 0;
    std::string member_id{};
    NullableString group_instance_id{};
    NullableString protocol_type{};
    NullableString protocol_name{};
    std::vector<Assignment> assignments{};
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(generation_id);
        MR_FIELD(member_id);
        if (v.version >= 3) MR_FIELD(group_instance_id);
        if (v.version >= 5) {
            MR_FIELD(protocol_type);
            MR_FIELD(protocol_name);
        }
        MR_FIELD(assignments);
    }
};

struct SyncGroupResponse {
    static constexpr Call kCall = Call::kSyncGroup;
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString protocol_type{};
    NullableString protocol_name{};
    Bytes assignment{};
    MR_WALK {
        if (v.version >= 1) MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        if (v.version >= 5) {
            MR_FIELD(protocol_type);
            MR_FIELD(protocol_name);
        }
        MR_FIELD(assignment);
    }
};

struct HeartbeatRequest {
    static constexpr Call kCall = Call::kHeartbeat;
    std::string group_id{};
    std::int32_t generation_id = 0;
    std::string member_id{};
    NullableString group_instance_id{};
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(generation_id);
        MR_FIELD(member_id);
        if (v.version >= 3) MR_FIELD(group_instance_id);
    }
};

struct HeartbeatResponse {
    static constexpr Call kCall = Call::kHeartbeat;
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    MR_WALK {
        if (v.version >= 1) MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
    }
};

struct LeaveGroupRequest {
    static constexpr Call kCall = Call::kLeaveGroup;
    struct Member {
        std::string member_id{};
        NullableString group_instance_id{};
        NullableString reason{};
        MR_WALK {
            MR_FIELD(member_id);
            MR_FIELD(group_instance_id);
            if (v.version >= 5) MR_FIELD(reason);
        }
    };
    std::string group_id{};
    std::string member_id{};
    std::vector<Member> members{};
    MR_WALK {
        MR_FIELD(group_id);
        if (v.version <= 2) MR_FIELD(member_id);
        if (v.version >= 3) MR_FIELD(members);
    }
};

struct LeaveGroupResponse {
    static constexpr Call kCall = Call::kLeaveGroup;
    struct Member {
        std::string member_id{};
        NullableString group_instance_id{};
        Code error_code = Code::kNone;
        MR_WALK {
            MR_FIELD(member_id);
            MR_FIELD(group_instance_id);
            MR_FIELD(error_code);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    std::vector<Member> members{};
    MR_WALK {
        if (v.version >= 1) MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        if (v.version >= 3) MR_FIELD(members);
    }
};

struct DescribeGroupsRequest {
    static constexpr Call kCall = Call::kDescribeGroups;
    std::vector<std::string> groups{};
    bool include_authorized_operations = false;
    MR_WALK {
        MR_FIELD(groups);
        if (v.version >= 3) MR_FIELD(include_authorized_operations);
    }
};

struct DescribeGroupsResponse {
    static constexpr Call kCall = Call::kDescribeGroups;
    struct Member {
        std::string member_id{};
        NullableString group_instance_id{};
        std::string client_id{};
        std::string client_host{};
        Bytes member_metadata{};
        Bytes member_assignment{};
        MR_WALK {
            MR_FIELD(member_id);
            if (v.version >= 4) MR_FIELD(group_instance_id);
            MR_FIELD(client_id);
            MR_FIELD(client_host);
            MR_FIELD(member_metadata);
            MR_FIELD(member_assignment);
        }
    };
    struct Group {
        Code error_code = Code::kNone;
        std::string group_id{};
        std::string group_state{};
        std::string protocol_type{};
        std::string protocol_data{};  // the name of the chosen protocol
        std::vector<Member> members{};
        std::int32_t authorized_operations = kOperationsOmitted;
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(error_code);
            if (v.version >= 6) MR_FIELD(error_message);
            MR_FIELD(group_id);
            MR_FIELD(group_state);
            MR_FIELD(protocol_type);
            MR_FIELD(protocol_data);
            MR_FIELD(members);
            if (v.version >= 3) MR_FIELD(authorized_operations);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Group> groups{};
    MR_WALK {
        if (v.version >= 1) MR_FIELD(throttle_time_ms);
        MR_FIELD(groups);
    }
};

struct ListGroupsRequest {
    static constexpr Call kCall = Call::kListGroups;
    std::vector<std::string> states_filter{};  // an empty list asks for all
    std::vector<std::string> types_filter{};   // likewise
    MR_WALK {
        if (v.version >= 4) MR_FIELD(states_filter);
        if (v.version >= 5) MR_FIELD(types_filter);
    }
};

struct ListGroupsResponse {
    static constexpr Call kCall = Call::kListGroups;
    struct Group {
        std::string group_id{};
        std::string protocol_type{};
        std::string group_state{};
        std::string group_type{};
        MR_WALK {
            MR_FIELD(group_id);
            MR_FIELD(protocol_type);
            if (v.version >= 4) MR_FIELD(group_state);
            if (v.version >= 5) MR_FIELD(group_type);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    std::vector<Group> groups{};
    MR_WALK {
        if (v.version >= 1) MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(groups);
    }
};

struct DeleteGroupsRequest {
    static constexpr Call kCall = Call::kDeleteGroups;
    std::vector<std::string> groups_names{};
    MR_WALK { MR_FIELD(groups_names); }
};

struct DeleteGroupsResponse {
    static constexpr Call kCall = Call::kDeleteGroups;
    struct Group {
        std::string group_id{};
        Code error_code = Code::kNone;
        MR_WALK {
            MR_FIELD(group_id);
            MR_FIELD(error_code);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Group> results{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(results);
    }
};

// In a group of the protocol type "consumer", a member's metadata holds this.
struct Subscription {
    std::vector<std::string> topics{};
    std::optional<Bytes> user_data{};
    std::vector<TopicPartitions> owned_partitions{};
    std::int32_t generation_id = -1;
    NullableString rack_id{};
    MR_WALK {
        MR_FIELD(topics);
        MR_FIELD(user_data);
        if (v.version >= 1) MR_FIELD(owned_partitions);
        if (v.version >= 2) MR_FIELD(generation_id);
        if (v.version >= 3) MR_FIELD(rack_id);
    }
};

// In such a group, a member's assignment holds this.
struct ConsumerAssignment {
    std::vector<TopicPartitions> assigned_partitions{};
    std::optional<Bytes> user_data{};
    MR_WALK {
        MR_FIELD(assigned_partitions);
        MR_FIELD(user_data);
    }
};

}  // namespace millrace::kafka
