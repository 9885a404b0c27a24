// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/messages/calls.h"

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
    const CallInfo* info = find_call(call);
    return info != nullptr ? info->name : "unknown";
}

}  // namespace millrace::kafka
