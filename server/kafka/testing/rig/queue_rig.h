// SPDX-License-Identifier: Apache-2.0
//
// A simulated server with the topic "t", the share group "g" that reads it, and the topic "dead" for its letters.
#pragma once

#include "segmentstore/groups/group_settings.h"
#include "server/kafka/testing/rig/sharer.h"

namespace millrace::kafka::testing {

inline const Named::value_type kByKey{"millrace.share.order", "key"};

class QueueRig : protected PortRig {
protected:
    using PortRig::PortRig;

    void begin(const Named& settings, std::int32_t partitions = 1) {
        start();
        client_ = &connect();
        partitions_ = partitions;
        ASSERT_EQ(create(*client_, "t", partitions).error_code, Code::kNone);
        ASSERT_EQ(create(*client_, "dead", 1, {{groups::kTakesDeadLettersSetting, "true"}}).error_code, Code::kNone);
        topic_ = look_up(*client_, "t").topic_id;
        call_controller(group_call(GroupCall::CREATE_SHARE, settings)).value();
    }
    // A value's first letter is its key.
    void write(const Values& values, std::int32_t partition = 0) {
        for (const std::string& value : values)
            ASSERT_EQ(produce(*client_, "t", batch_of({value}, {}, value.substr(0, 1)), partition).error_code,
                      Code::kNone);
    }
    Sharer worker(const std::string& name) { return {name, topic_, &connect()}; }
    // Returns each value with its count, and prepares the acknowledgement.
    Values take(Sharer& sharer, std::optional<Verdict> verdict = {}) {
        world_.run_for(200ms);
        const auto response = call<ShareFetchResponse>(*sharer.client, sharer.fetch(partitions_));
        code_ = response.responses.empty() ? response.error_code : response.responses[0].partitions.at(0).error_code;
        Values values;
        for (const Delivery& one : deliveries_of(response)) {
            values.push_back(one.value.substr(0, 2) + "#" + std::to_string(one.count));
            if (verdict) sharer.judge(one.partition, one.offset, *verdict);
        }
        return values;
    }
    Code send(Sharer& sharer, const ShareAcknowledgeRequest& request) {
        const auto response = call<ShareAcknowledgeResponse>(*sharer.client, request);
        return response.responses.empty() ? response.error_code : response.responses[0].partitions.at(0).error_code;
    }
    Code settle(Sharer& sharer, std::int64_t offset, std::int8_t verdict) {
        sharer.judge(0, offset, verdict);
        return send(sharer, sharer.acknowledge());
    }
    records::KafkaGroup describe() {
        records::KafkaGroups reply;
        EXPECT_TRUE(reply.ParseFromString(call_controller(group_call(GroupCall::DESCRIBE)).value()));
        return reply.groups().at(0);
    }
    records::KafkaQueue status() { return describe().topics().at(0).partitions().at(0).queue(); }
    void crash() {
        node_.crash();
        stop();
        start();
        client_ = &connect();
    }

    Client* client_ = nullptr;
    TopicId topic_{};
    std::int32_t partitions_ = 1;
    Code code_{};
};

}  // namespace millrace::kafka::testing
