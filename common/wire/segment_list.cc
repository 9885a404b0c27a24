// SPDX-License-Identifier: Apache-2.0
#include "common/wire/segment_list.h"

#include "common/base/binary.h"
#include "common/base/varint.h"

namespace millrace::wire {
namespace {

constexpr std::string_view kSegmentListMark = "MRSL\x01";
// This bounds a request's work. The frame also stays so small that a store takes it before it has seen a token.
constexpr std::size_t kSegmentListBytesMax = 4096;

}  // namespace

Bytes segment_list_suffix(std::span<const SegmentId> segments) {
    std::string list;
    std::uint64_t previous = 0;
    for (const SegmentId segment : segments) {
        const std::uint64_t step = static_cast<std::uint64_t>(segment.value) - previous;
        if (list.size() + varint_size(step) > kSegmentListBytesMax) break;
        append_varint(list, step);
        previous += step;
    }
    return Bytes::copy_of(std::string{kSegmentListMark} + list);
}

std::vector<SegmentId> segment_list_in(ByteView payload) {
    BigEndianReader in{payload};
    in.bytes(8);         // the request id
    in.bytes(in.u16());  // the segment
    in.bytes(in.u16());  // the token
    if (as_text(in.bytes(kSegmentListMark.size())) != kSegmentListMark || in.remaining() > kSegmentListBytesMax)
        return {};
    std::vector<SegmentId> segments;
    std::uint64_t id = 0;
    for (ByteView rest = in.rest(); !rest.empty();) {
        std::uint64_t step = 0;
        if (!take_varint(rest, step)) return {};
        id += step;
        segments.push_back(SegmentId{static_cast<std::int64_t>(id)});
    }
    return segments;
}

}  // namespace millrace::wire
