// SPDX-License-Identifier: Apache-2.0
//
// A ticket dates a controller's request to create or change a segment, so that the store can refuse a request that a
// deletion or a creation may have overtaken (docs/internals/decisions/controllers.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <type_traits>

#include "common/base/binary.h"
#include "common/model/store_attributes.h"
#include "common/wire/messages.h"

namespace millrace::wire {

// Only the store that issued the number knows its meaning.
using CreationTicket = std::optional<std::int64_t>;

template <class M>
inline constexpr bool kCreatesSegment = std::is_same_v<M, CreateSegment> || std::is_same_v<M, CreateTableSegment>;
template <class M>
inline constexpr bool kTakesTicket =
    kCreatesSegment<M> || std::is_same_v<M, DeleteSegment> || std::is_same_v<M, TruncateSegment> ||
    std::is_same_v<M, SealSegment> || std::is_same_v<M, UpdateSegmentPolicy>;

// The digit is the version.
inline constexpr std::string_view kTicketTag = "mr-tick1";

// A computed attribute of every name: a new ticket for all segments of that name's container.
inline AttributeId ticket_attribute() { return tagged_attribute(kTicketTag, 0); }

// REQUIRES: `frame` holds exactly one frame.
inline void append_ticket(CreationTicket ticket, ByteBuffer& frame) {
    if (!ticket) return;
    BigEndianWriter out{frame};
    out.bytes(as_bytes(kTicketTag));
    out.i64(*ticket);
    out.patch_u32(4, static_cast<std::uint32_t>(frame.size() - kFrameHeaderBytes));
}

// Returns the ticket behind the fields of `message`, which was decoded from `payload`.
template <class M>
CreationTicket ticket_behind(const M& message, ByteView payload) {
    ByteBuffer fields;
    encode(message, fields);
    BigEndianReader in{payload};
    in.bytes(fields.size() - kFrameHeaderBytes);
    if (as_text(in.bytes(kTicketTag.size())) != kTicketTag) return std::nullopt;
    return in.i64();
}

}  // namespace millrace::wire
