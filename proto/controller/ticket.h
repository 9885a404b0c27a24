// SPDX-License-Identifier: Apache-2.0
//
// A ticket dates a changing call, so that a delayed or repeated request has no effect (docs/protocol/controller.md,
// "Tickets"). Pure; any thread.
#pragma once

#include <google/protobuf/repeated_field.h>

#include <algorithm>
#include <cstdint>
#include <optional>

#include "common/base/error_reasons.h"
#include "common/base/result.h"

namespace millrace::proto {

// The id of a write to the metadata store, which precedes every effect of the call. 0: the request has no ticket.
using Ticket = std::uint64_t;
// The tickets of an object's latest changes, ascending.
using Tickets = google::protobuf::RepeatedField<std::uint64_t>;
inline constexpr int kTicketsKept = 16;

// Refuses a ticket for good. `earlier` is the fate of all earlier requests with it; this one has no effect.
// Clients of 0.7 recognise the refusal by these sentences, so they must not change.
inline Error outdated_ticket(Fate earlier) {
    if (earlier == Fate::kUnknown) {
        return Error{ErrorCode::kTruncated, "the ticket is outdated, and a request with it may have taken effect"}
            .because(ErrorReason::kTicketInDoubt);
    }
    return Error{ErrorCode::kTruncated, "the ticket is outdated, and no request with it has taken effect"}.because(
        ErrorReason::kTicketUnused);
}

// The reverse of outdated_ticket(). Returns nothing for any other error.
inline std::optional<Fate> fate_of_ticket(const Error& error) {
    if (!error.is(ErrorCode::kTruncated)) return std::nullopt;
    if (error.is(ErrorReason::kTicketUnused)) return Fate::kNotApplied;
    if (error.is(ErrorReason::kTicketInDoubt)) return Fate::kUnknown;
    return std::nullopt;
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
