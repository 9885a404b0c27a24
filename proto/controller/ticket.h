// SPDX-License-Identifier: Apache-2.0
//
// A ticket dates a changing call, so that a delayed or repeated request has no effect (docs/protocol/controller.md,
// "Tickets"). It travels in a field that no request declares. Pure; any thread.
#pragma once

#include <google/protobuf/empty.pb.h>
#include <google/protobuf/message.h>
#include <google/protobuf/repeated_field.h>
#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <cstdint>
#include <string>

#include "common/base/result.h"
#include "proto/controller/create_id.h"
#include "proto/controller/identities.h"

namespace millrace::proto {

inline constexpr int kTicketField = 1030;

// The id of a write to the metadata store, which precedes every effect of the call. 0: the request has no ticket.
using Ticket = std::uint64_t;
// The tickets of an object's latest changes, ascending.
using Tickets = google::protobuf::RepeatedField<std::uint64_t>;
inline constexpr int kTicketsKept = 16;

inline Ticket ticket_of(const google::protobuf::Message& request) { return added_number(request, kTicketField); }

inline Ticket ticket_in(const std::string& serialized) {
    google::protobuf::Empty fields;
    return fields.ParseFromString(serialized) ? ticket_of(fields) : 0;
}

inline void set_ticket(google::protobuf::Message& message, Ticket ticket) {
    message.GetReflection()->MutableUnknownFields(&message)->AddFixed64(kTicketField, ticket);
}

// A client appends these bytes to its request, because protobuf merges what it reads.
inline std::string ticket_reply(Ticket ticket) {
    google::protobuf::Empty reply;
    set_ticket(reply, ticket);
    return reply.SerializeAsString();
}

// Whether the write with this id followed the ticket, so that the caller cannot have seen it.
inline bool is_after(std::uint64_t change, Ticket ticket) { return ticket != 0 && change > ticket; }

// Whether the object has the call's change already. Fails if a later call has changed the object first.
inline Result<bool> is_repeat(const Tickets& applied, Ticket ticket) {
    if (ticket == 0 || applied.empty() || ticket > *applied.rbegin()) return false;
    if (std::ranges::count(applied, ticket) > 0) return true;
    return outdated_ticket(applied.size() >= kTicketsKept && ticket < applied[0] ? Fate::kUnknown : Fate::kNotApplied);
}

// REQUIRES: is_repeat() has not failed.
inline void note_ticket(Tickets& applied, Ticket ticket) {
    if (ticket == 0 || (!applied.empty() && ticket <= *applied.rbegin())) return;
    applied.Add(ticket);
    if (applied.size() > kTicketsKept) applied.erase(applied.begin());
}

// A ticket precedes the write that stores it, which is `changed`. A restored or imported record may have higher ones
// from another metadata store, and they would refuse every call.
inline void drop_foreign_tickets(Tickets& applied, std::uint64_t changed) {
    applied.erase(std::remove_if(applied.begin(), applied.end(), [changed](Ticket one) { return one >= changed; }),
                  applied.end());
}

}  // namespace millrace::proto
