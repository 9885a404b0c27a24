// SPDX-License-Identifier: Apache-2.0
//
// The requests that a Session has decoded and permitted, on their way to a Handler. Values; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "common/model/ids.h"
#include "common/model/segment_name.h"
#include "common/wire/append_assembler.h"
#include "common/wire/creation_ticket.h"
#include "common/wire/messages.h"
#include "common/wire/records.h"
#include "segmentstore/container/outcomes.h"
#include "segmentstore/port/access.h"
#include "segmentstore/port/frame_kinds.h"
#include "segmentstore/store/permit.h"

namespace millrace::segmentstore {

// Whether a message travels in a Request: it concerns a segment, and no writer.
template <class M>
inline constexpr bool kIsSegmentRequest =
    (access_of(M::kType).resource == Resource::kSegment || access_of(M::kType).resource == Resource::kMerge) &&
    !std::is_same_v<M, wire::SetupAppend> && !std::is_same_v<M, wire::LocateOffset>;

// The segment whose container serves the message.
template <class M>
const std::string& concerned(const M& message) {
    return message.segment;
}
inline const std::string& concerned(const wire::CreateTransientSegment& message) { return message.parent_segment; }
inline const std::string& concerned(const wire::MergeSegments& message) { return message.target; }
inline const std::string& concerned(const wire::MergeSegmentsBatch& message) { return message.target; }

struct Request {
    wire::FrameType type{};
    ContainerId place;
    std::size_t bytes = 0;  // the memory that the request holds while it waits
    Permit permit;
    wire::Message message;
    wire::ReadForm form = wire::ReadForm::kEvents;  // of a read
    wire::CreationTicket ticket{};
    std::shared_ptr<const wire::RecordFilter> filter{};  // of a read; may be null
};

// One container's part of a GetStreamSegmentInfo that lists many segments.
struct InfoRequest {
    ContainerId place;
    std::size_t bytes = 0;
    StreamName stream;
    std::vector<SegmentId> segments;
    std::function<void(const std::vector<wire::SegmentInfo>&)> add;  // takes the answers, on the session's loop
};

// The most bytes that the reply to a read may have.
std::size_t read_limit(const wire::ReadSegment& message, const Permit& permit);
// The memory that a set-up holds while it waits.
std::size_t bytes_of(const wire::SetupAppend& message);

// One or more appends of a writer that are stored and acknowledged as a unit.
struct Appends {
    // `frame_bytes` is the size of the largest frame that carried one of the append's pieces.
    static Appends of_one(wire::FrameType type, wire::Append append, std::size_t frame_bytes);

    // Copies borrowed data, so that it can wait or go to another loop.
    void own_data();
    // Copies each piece that would keep a much larger receive buffer alive.
    void unpin_data();

    wire::FrameType type = wire::FrameType::kAppendBlockEnd;
    container::EventNumbers events;
    wire::AppendData data;
    bool is_borrowed = false;  // `data` lies in an AppendRun, which reuses the memory
    std::size_t frame_bytes = 0;
    std::optional<std::int64_t> expected_offset;
    bool may_be_several = false;  // may combine several conditional writes
    // A refusal carries the id of the first append; an acknowledgement carries that of the last.
    wire::RequestId first_request = 0;
    wire::RequestId last_request = 0;
};

}  // namespace millrace::segmentstore
