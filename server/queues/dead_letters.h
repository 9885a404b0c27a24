// SPDX-License-Identifier: Apache-2.0
//
// Builds the dead letters of a queue (docs/formats/kafka-queues.md, "Dead letters"). Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "segmentstore/groups/window.h"

namespace millrace::kafka::queue_service {

// The two parts of a record's frame on the data port.
struct DeadLetter {
    ByteBuffer head{};
    ByteBuffer value{};
};

struct LetterSource {
    std::string_view topic;
    std::int32_t partition = 0;
    std::string_view group;
    std::int64_t now_ms = 0;
};

// At most so many bytes, with a copy of the record.
std::size_t letter_bytes(const groups::Window::Slot& slot);
// A copy that no record can hold takes several letters. REQUIRES: with `copies`, the slot has its bytes.
void add_letters(const LetterSource& source, const groups::Window::Slot& slot, bool copies,
                 std::vector<DeadLetter>& letters);
DeadLetter letter_about_deleted(const LetterSource& source, const groups::RecordSpan& span);

}  // namespace millrace::kafka::queue_service
