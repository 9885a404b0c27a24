// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/answers.h"

#include <utility>

#include "common/base/check.h"
#include "common/model/segment_name.h"

namespace millrace::segmentstore {

namespace {

template <class Message>
Message answer_to(const Asked& asked) {
    Message message;
    message.request_id = asked.request;
    message.segment = asked.segment;
    if constexpr (requires { message.offset; }) message.offset = asked.offset;
    return message;
}

template <class Message>
ByteBuffer encoded(const Message& message) {
    ByteBuffer frame;
    wire::encode(message, frame);
    return frame;
}

}  // namespace

ByteBuffer error_frame(container::Status status, const Asked& asked, std::int64_t start_offset) {
    using enum container::Status;
    switch (status) {
        case kAlreadyExists:
            return encoded(answer_to<wire::SegmentAlreadyExists>(asked));
        case kNoSuchSegment:
            return encoded(answer_to<wire::NoSuchSegment>(asked));
        case kSealed:
            return encoded(answer_to<wire::SegmentIsSealed>(asked));
        case kTruncated: {
            auto truncated = answer_to<wire::SegmentIsTruncated>(asked);
            truncated.start_offset = start_offset;
            return encoded(truncated);
        }
        case kInvalidArgument:
            return encoded(error_message(asked.request, asked.segment, illegal_name(asked.segment), kIllegalArgument));
        case kFull:
            return encoded(error_message(asked.request, asked.segment, kFullMessage, kUnspecifiedError));
        case kNotRecalled:
        case kNotLocated:
            return encoded(wrong_host(asked, kStorageAwayMessage));
        case kOk:
        case kInvalidEventNumber:
        case kConditionFailed:
        case kNotDivided:
        case kStopped:
            break;
    }
    MR_CHECK(false);
    return {};
}

wire::ErrorMessage error_message(wire::RequestId request, const std::string& segment, std::string text,
                                 std::int32_t code) {
    wire::ErrorMessage message;
    message.request_id = request;
    message.segment = segment;
    message.message = std::move(text);
    message.error_code = code;
    return message;
}

wire::WrongHost wrong_host(const Asked& asked, std::string why) {
    return {asked.request, asked.segment, "", std::move(why)};
}

std::string illegal_name(const std::string& segment) {
    return "'" + segment.substr(0, 200) + "' is not a valid segment name: use 1 to " +
           std::to_string(kMaxSegmentNameBytes) + " printable ASCII characters without blanks";
}

const char* message_for(Hindrance hindrance) {
    switch (hindrance) {
        case Hindrance::kNone:
            break;
        case Hindrance::kStopped:
            return kStoppedMessage;
        case Hindrance::kStorageAway:
            return kStorageAwayMessage;
        case Hindrance::kPastLost:
            return kPastLostMessage;
        case Hindrance::kShelfLost:
            return kShelfLostMessage;
    }
    return nullptr;
}

}  // namespace millrace::segmentstore
