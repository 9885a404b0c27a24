// SPDX-License-Identifier: Apache-2.0
//
// Decodes and shows the events that a route returns. Thread rule: the controller's executor.
#pragma once

#include <span>
#include <string>
#include <utility>
#include <vector>

#include "server/events/event_json.h"
#include "server/rest/call.h"

namespace millrace::server::rest {

// The event loop itself shows events of up to this size.
inline constexpr std::size_t kShownInlineBytes = 64 * 1024;

struct DecodedEvent {
    std::string json;
    std::string fault;  // empty if the event decodes
};

// Gets the event's schema from the registry of the call's scope if the decoder lacks it. These two fail only if the
// registry does.
Task<Result<void>> load_schema(Call& call, schema::EventDecoder& decoder, std::string_view event);
Task<Result<DecodedEvent>> decode_event(Call& call, schema::EventDecoder& decoder, std::string_view event);

// Shows a list of events in order. A visit to the blocking pool costs as much as decoding dozens of them, so each visit
// also decodes the next ones, into at most `ahead_bytes`. Lifetime: the arguments outlive it.
class ShownEvents {
public:
    ShownEvents(Call& call, const events::EventView& view, std::span<const events::StoredEvent> events,
                std::size_t ahead_bytes = 256 * 1024)
        : call_{call}, view_{view}, events_{events}, ahead_bytes_{ahead_bytes} {}

    // Like EventView::show(). REQUIRES: the event is in the list.
    Task<Result<std::string>> line_of(const events::StoredEvent& event);

private:
    Task<Result<void>> decode_from(const events::StoredEvent& first);

    Call& call_;
    const events::EventView& view_;
    const std::span<const events::StoredEvent> events_;
    const std::size_t ahead_bytes_;
    std::vector<std::pair<const events::StoredEvent*, DecodedEvent>> ahead_;  // the next event last
};

}  // namespace millrace::server::rest
