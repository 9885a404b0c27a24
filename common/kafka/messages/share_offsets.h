// SPDX-License-Identifier: Apache-2.0
//
// The messages about the start offsets of share groups. message.h explains the form.
#pragma once

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

struct DescribeShareGroupOffsetsRequest {
    static constexpr Call kCall = Call::kDescribeShareGroupOffsets;
    struct Topic {
        std::string topic_name{};
        std::vector<std::int32_t> partitions{};
        MR_WALK {
            MR_FIELD(topic_name);
            MR_FIELD(partitions);
        }
    };
    struct Group {
        std::string group_id{};
        std::optional<std::vector<Topic>> topics{};  // null asks for all
        MR_WALK {
            MR_FIELD(group_id);
            MR_FIELD(topics);
        }
    };
    std::vector<Group> groups{};
    MR_WALK { MR_FIELD(groups); }
};

struct DescribeShareGroupOffsetsResponse {
    static constexpr Call kCall = Call::kDescribeShareGroupOffsets;
    struct Partition {
        std::int32_t partition_index = 0;
        std::int64_t start_offset = -1;
        std::int32_t leader_epoch = -1;
        std::int64_t lag = -1;
        Code error_code = Code::kNone;
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(start_offset);
            MR_FIELD(leader_epoch);
            if (v.version >= 1) MR_FIELD(lag);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
        }
    };
    struct Topic {
        std::string topic_name{};
        TopicId topic_id{};
        std::vector<Partition> partitions{};
        MR_WALK {
            MR_FIELD(topic_name);
            MR_FIELD(topic_id);
            MR_FIELD(partitions);
        }
    };
    struct Group {
        std::string group_id{};
        std::vector<Topic> topics{};
        Code error_code = Code::kNone;
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(group_id);
            MR_FIELD(topics);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Group> groups{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(groups);
    }
};

struct AlterShareGroupOffsetsRequest {
    static constexpr Call kCall = Call::kAlterShareGroupOffsets;
    struct Partition {
        std::int32_t partition_index = 0;
        std::int64_t start_offset = 0;
        MR_WALK {
            MR_FIELD(partition_index);
            MR_FIELD(start_offset);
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
    std::string group_id{};
    std::vector<Topic> topics{};
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(topics);
    }
};

struct AlterShareGroupOffsetsResponse {
    static constexpr Call kCall = Call::kAlterShareGroupOffsets;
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
        std::string topic_name{};
        TopicId topic_id{};
        std::vector<Partition> partitions{};
        MR_WALK {
            MR_FIELD(topic_name);
            MR_FIELD(topic_id);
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

struct DeleteShareGroupOffsetsRequest {
    static constexpr Call kCall = Call::kDeleteShareGroupOffsets;
    struct Topic {
        std::string topic_name{};
        MR_WALK { MR_FIELD(topic_name); }
    };
    std::string group_id{};
    std::vector<Topic> topics{};
    MR_WALK {
        MR_FIELD(group_id);
        MR_FIELD(topics);
    }
};

struct DeleteShareGroupOffsetsResponse {
    static constexpr Call kCall = Call::kDeleteShareGroupOffsets;
    struct Topic {
        std::string topic_name{};
        TopicId topic_id{};
        Code error_code = Code::kNone;
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(topic_name);
            MR_FIELD(topic_id);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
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

}  // namespace millrace::kafka
