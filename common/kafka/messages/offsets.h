// SPDX-License-Identifier: Apache-2.0
//
// The messages about a group's committed offsets. message.h explains the form.
#pragma once

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

struct TopicOutcomes {
    struct Partition {
        std::int32_t partition_index = 0;
        Code error_code = Code::kNone;
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(error_code);
        }
    };
    std::string name{};
    std::vector<Partition> partitions{};
    MR_WALK {
        MR_FIELD(name);
        MR_FIELD(partitions);
    }
};

struct OffsetCommitRequest {
    static constexpr Call kCall = Call::kOffsetCommit;
    struct Partition {
        std::int32_t partition_index = 0;
        std::int64_t committed_offset = 0;
        std::int32_t committed_leader_epoch = -1;
        NullableString committed_metadata{};
        std::int64_t commit_timestamp = -1;
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(committed_offset);
            if (v.version >= 6) MR_FIELD(committed_leader_epoch);
            if (v.version == 1) MR_FIELD(commit_timestamp);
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
    std::string group_id{};
    std::int32_t generation_id_or_member_epoch = -1;  // -1 from a client that is no member
    std::string member_id{};
    NullableString group_instance_id{};
    std::int64_t retention_time_ms = -1;
    std::vector<Topic> topics{};
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(generation_id_or_member_epoch);
        MR_FIELD(member_id);
        if (v.version >= 7) MR_FIELD(group_instance_id);
        if (v.version >= 2 && v.version <= 4) MR_FIELD(retention_time_ms);
        MR_FIELD(topics);
    }
};

struct OffsetCommitResponse {
    static constexpr Call kCall = Call::kOffsetCommit;
    std::int32_t throttle_time_ms = 0;
    std::vector<TopicOutcomes> topics{};
    MR_WALK {
        if (v.version >= 3) MR_FIELD(throttle_time_ms);
        MR_FIELD(topics);
    }
};

inline constexpr Version kFirstFetchWithManyGroups = 8;

struct OffsetFetchRequest {
    static constexpr Call kCall = Call::kOffsetFetch;
    struct Topic {
        std::string name{};
        std::vector<std::int32_t> partition_indexes{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(partition_indexes);
        }
    };
    struct Group {
        std::string group_id{};
        NullableString member_id{};
        std::int32_t member_epoch = -1;
        std::optional<std::vector<Topic>> topics{};
        MR_WALK {
            MR_FIELD(group_id);
            if (v.version >= 9) MR_FIELD(member_id);
            if (v.version >= 9) MR_FIELD(member_epoch);
            MR_FIELD(topics);
        }
    };
    std::string group_id{};
    std::optional<std::vector<Topic>> topics{};  // null asks for all
    bool require_stable = false;
    std::vector<Group> groups{};
    MR_WALK {
        if (v.version >= kFirstFetchWithManyGroups) {
            MR_FIELD(groups);
        } else {
            MR_FIELD(group_id);
            MR_FIELD_NULL_FROM(topics, 2);
        }
        if (v.version >= 7) MR_FIELD(require_stable);
    }
};

struct OffsetFetchResponse {
    static constexpr Call kCall = Call::kOffsetFetch;
    struct Partition {
        std::int32_t partition_index = 0;
        std::int64_t committed_offset = -1;
        std::int32_t committed_leader_epoch = -1;
        NullableString metadata = "";  // some clients fail on null
        Code error_code = Code::kNone;
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(committed_offset);
            if (v.version >= 5) MR_FIELD(committed_leader_epoch);
            MR_FIELD(metadata);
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
    struct Group {
        std::string group_id{};
        std::vector<Topic> topics{};
        Code error_code = Code::kNone;
        MR_WALK {
            MR_FIELD(group_id);
            MR_FIELD(topics);
            MR_FIELD(error_code);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Topic> topics{};
    Code error_code = Code::kNone;  // version 1 needs the error in each partition
    std::vector<Group> groups{};
    MR_WALK {
        if (v.version >= 3) MR_FIELD(throttle_time_ms);
        if (v.version >= kFirstFetchWithManyGroups) return MR_FIELD(groups);
        MR_FIELD(topics);
        if (v.version >= 2) MR_FIELD(error_code);
    }
};

struct OffsetDeleteRequest {
    static constexpr Call kCall = Call::kOffsetDelete;
    struct Partition {
        std::int32_t partition_index = 0;
        MR_WALK { MR_FIELD(partition_index); }
    };
    struct Topic {
        std::string name{};
        std::vector<Partition> partitions{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(partitions);
        }
    };
    std::string group_id{};
    std::vector<Topic> topics{};
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(topics);
    }
};

struct OffsetDeleteResponse {
    static constexpr Call kCall = Call::kOffsetDelete;
    Code error_code = Code::kNone;
    std::int32_t throttle_time_ms = 0;
    std::vector<TopicOutcomes> topics{};
    MR_WALK {
        MR_FIELD(error_code);
        MR_FIELD(throttle_time_ms);
        MR_FIELD(topics);
    }
};

}  // namespace millrace::kafka
