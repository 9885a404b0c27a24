// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/requests.h"

#include <algorithm>
#include <utility>

#include "common/transport/connection_options.h"

namespace millrace::segmentstore {

namespace {

constexpr std::size_t kMaxReadBytes = 2 * 1024 * 1024;
constexpr std::int32_t kMinReadBytes = 8;
// A slice that waits may pin at most this multiple of its own size.
constexpr std::size_t kMaxPinned = 4;

}  // namespace

std::size_t read_limit(const wire::ReadSegment& message, const Permit& permit) {
    std::uint64_t most = kMaxReadBytes;
    // Small replies let the readers of a scope take turns.
    if (permit.tenant) most = std::clamp<std::uint64_t>(permit.budget().read_per_second() / 8, 1024, most);
    return static_cast<std::size_t>(
        std::clamp<std::int64_t>(message.suggested_length, kMinReadBytes, static_cast<std::int64_t>(most)));
}

std::size_t bytes_of(const wire::SetupAppend& message) {
    return sizeof message + message.segment.size() + message.delegation_token.size();
}

Appends Appends::of_one(wire::FrameType type, wire::Append append, std::size_t frame_bytes) {
    return {.type = type,
            .events = container::EventNumbers::of_one_append(append.event_number, append.event_count),
            .data = std::move(append.data),
            .frame_bytes = frame_bytes,
            .expected_offset = append.expected_offset,
            .may_be_several = append.may_be_several,
            .first_request = append.request_id,
            .last_request = append.request_id};
}

void Appends::own_data() {
    if (!std::exchange(is_borrowed, false)) return;
    const wire::AppendData borrowed = std::exchange(data, {});
    for (const Bytes& piece : borrowed.pieces()) data.add(Bytes::copy_of(piece.view()));
}

void Appends::unpin_data() {
    // A slice pins its whole receive buffer or frame.
    const std::size_t pinned = std::max(frame_bytes, transport::ConnectionOptions{}.receive_buffer_bytes);
    const auto needs_copy = [&](const Bytes& piece) { return piece.size() < pinned / kMaxPinned; };
    if (std::ranges::none_of(data.pieces(), needs_copy)) return;
    const wire::AppendData slices = std::exchange(data, {});
    for (const Bytes& piece : slices.pieces()) data.add(needs_copy(piece) ? Bytes::copy_of(piece.view()) : piece);
}

}  // namespace millrace::segmentstore
