// SPDX-License-Identifier: Apache-2.0
//
// A ticket dates a controller's request to create a segment, so that the store can refuse a request that a deletion may
// have overtaken (docs/internals/decisions/controllers.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "common/base/binary.h"
#include "common/model/store_attributes.h"
#include "common/wire/messages.h"

namespace millrace::wire {

// Only the store that issued the number knows its meaning.
using CreationTicket = std::optional<std::int64_t>;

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
