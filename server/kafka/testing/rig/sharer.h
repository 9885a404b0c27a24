// SPDX-License-Identifier: Apache-2.0
//
// Builds the requests of one share consumer of the group "g", and reads the replies.
#pragma once

#include <map>

#include "proto/controller/methods.h"
#include "proto/records/kafka_groups.pb.h"
#include "server/kafka/testing/rig/port_fixture.h"

namespace millrace::kafka::testing {

using GroupCall = records::KafkaGroupsRequest;
using Named = std::map<std::string, std::string>;

// A new group starts at the head of the topic "t".
inline rpc::Request group_call(GroupCall::Action action, const Named& settings = {}, const std::string& group = "g") {
    GroupCall request;
    request.set_action(action);
    request.set_scope("kafka");
    request.set_group(group);
    if (action == GroupCall::CREATE_SHARE) request.add_topics()->set_name("t");
    request.mutable_settings()->insert(settings.begin(), settings.end());
    return {std::string{proto::kKafkaGroupsMethod}, request.SerializeAsString(), {}, {}};
}

enum Verdict : std::int8_t { kAccept = 1, kRelease = 2, kReject = 3, kRenew = 4 };

struct Delivery : FetchedRecord {
    std::int32_t partition = 0;
    std::int16_t count = 0;
};

struct Sharer {
    // The next request has this acknowledgement.
    void judge(std::int32_t partition, std::int64_t offset, std::int8_t verdict) {
        verdicts[partition][offset] = verdict;
    }
    void reconnect(Client& connection) {
        client = &connection;
        epoch = 0;
        verdicts.clear();
    }

    ShareAcknowledgeRequest acknowledge() {
        ShareAcknowledgeRequest request{group, member, epoch++, false, {{topic}}};
        for (const auto& [index, offsets] : std::exchange(verdicts, {})) {
            auto& batches = request.topics[0].partitions.emplace_back(index).acknowledgement_batches;
            for (const auto& [offset, verdict] : offsets) {
                if (batches.empty() || batches.back().last_offset + 1 != offset) batches.push_back({offset});
                batches.back().last_offset = offset;
                batches.back().acknowledge_types.push_back(verdict);
                request.is_renew_ack |= verdict == kRenew;
            }
        }
        return request;
    }
    ShareFetchRequest fetch(std::int32_t partitions = 1, std::int32_t wait_ms = 200) {
        for (std::int32_t index = 0; index < partitions; ++index) verdicts[index];
        ShareAcknowledgeRequest own = acknowledge();
        return {group,        member, own.share_session_epoch, wait_ms, 1, INT32_MAX, records_max, records_max,
                acquire_mode, false,  std::move(own.topics)};
    }

    std::string member;
    TopicId topic{};
    Client* client = nullptr;
    std::string group = "g";
    std::int32_t epoch = 0;
    std::map<std::int32_t, std::map<std::int64_t, std::int8_t>> verdicts{};
    std::int32_t records_max = 500;
    std::int8_t acquire_mode = 1;  // record_limit; 0 is batch_optimized
};

// Checks that the batches have exactly the acquired records.
inline std::vector<Delivery> deliveries_of(const ShareFetchResponse& response) {
    std::vector<Delivery> all;
    for (const auto& topic : response.responses) {
        for (const auto& partition : topic.partitions) {
            const std::vector<FetchedRecord> records = records_of({.records = partition.records}).value();
            std::size_t next = 0;
            for (const auto& [first, last, count] : partition.acquired_records) {
                for (std::int64_t offset = first; offset <= last; ++offset) {
                    all.push_back({records.at(next++), partition.partition_index, count});
                    EXPECT_EQ(all.back().offset, offset);
                }
            }
            EXPECT_EQ(next, records.size());
        }
    }
    return all;
}

}  // namespace millrace::kafka::testing
