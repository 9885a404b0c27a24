// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/messages/calls.h"

#include <utility>

namespace millrace::kafka {

std::span<const CallInfo> calls() {
#define MR_KAFKA_ROW(name, key, first, last, flexible) {Call::k##name, #name, first, last, flexible},
    static constexpr CallInfo kCalls[] = {MR_KAFKA_CALLS(MR_KAFKA_ROW)};
#undef MR_KAFKA_ROW
    return kCalls;
}

const CallInfo* find_call(Call call) {
    for (const CallInfo& info : calls()) {
        if (info.call == call) return &info;
    }
    return nullptr;
}

std::string_view to_string(Call call) {
    static constexpr std::pair<std::int16_t, std::string_view> kOthers[] = {{23, "OffsetForLeaderEpoch"},
                                                                            {27, "WriteTxnMarkers"},
                                                                            {38, "CreateDelegationToken"},
                                                                            {39, "RenewDelegationToken"},
                                                                            {40, "ExpireDelegationToken"},
                                                                            {41, "DescribeDelegationToken"},
                                                                            {49, "AlterClientQuotas"},
                                                                            {55, "DescribeQuorum"},
                                                                            {57, "UpdateFeatures"},
                                                                            {64, "UnregisterBroker"},
                                                                            {71, "GetTelemetrySubscriptions"},
                                                                            {74, "ListConfigResources"},
                                                                            {88, "StreamsGroupHeartbeat"}};
    if (const CallInfo* info = find_call(call)) return info->name;
    for (const auto& [key, name] : kOthers) {
        if (Call{key} == call) return name;
    }
    return "unknown";
}

}  // namespace millrace::kafka
