// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/messages/codes.h"

#include <string_view>
#include <utility>

namespace millrace::kafka {

std::string to_string(Code code) {
#define MR_KAFKA_ROW(name, number) {Code::k##name, #name},
    static constexpr std::pair<Code, std::string_view> kNames[] = {MR_KAFKA_CODES(MR_KAFKA_ROW)};
#undef MR_KAFKA_ROW
    for (const auto& [known, name] : kNames) {
        if (known != code) continue;
        std::string capitals;
        for (const char letter : name) {
            const bool begins_word = letter <= 'Z';
            if (begins_word && !capitals.empty()) capitals += '_';
            capitals += begins_word ? letter : static_cast<char>(letter - 'a' + 'A');
        }
        return capitals;
    }
    return std::to_string(static_cast<int>(code));
}

Code code_of_batch_error(const Error& error) {
    if (error.is(ErrorCode::kCorrupt)) return Code::kCorruptMessage;
    return error.is(ErrorCode::kTooLarge) ? Code::kMessageTooLarge : Code::kInvalidRecord;
}

}  // namespace millrace::kafka
