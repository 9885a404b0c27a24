// SPDX-License-Identifier: Apache-2.0
//
// Finds the second in which a segment stored a byte. It puts the questions of StoredTimes to the store.
// Thread rule: the controller's executor, one call at a time. Lifetime: the client core outlives this object.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/client_core.h"
#include "server/frontend/stored_times.h"

namespace millrace::server::rest {

// An old time can cost a read from long-term storage. A request stops searching after this long, and replies without.
inline constexpr std::chrono::seconds kTimeSearchMax{3};

struct EventPlace {
    SegmentId segment;
    std::int64_t offset = 0;
};
// Parses "ID:OFFSET,ID:OFFSET". The error names `parameter`.
Result<std::vector<EventPlace>> parse_event_places(std::string_view text, const std::string& parameter);

// Seconds count from 1970. A result is empty if the bytes are gone, or if the store has no time index.
class SegmentTimes {
public:
    SegmentTimes(client::ClientCore& client, StreamName stream, SegmentId segment, std::int64_t last_modified_ms)
        : client_{&client}, stream_{std::move(stream)}, segment_{segment}, last_second_{last_modified_ms / 1000} {}

    // The segment has stored no byte after this second.
    std::int64_t last_second() const { return last_second_; }
    // The end of the bytes that the segment stored before `second`.
    Task<Result<std::optional<std::int64_t>>> offset_at(std::int64_t second);
    // The result is late where the store has thinned its index out.
    Task<Result<std::optional<std::int64_t>>> second_of(std::int64_t offset);

private:
    client::ClientCore* client_;
    StreamName stream_;
    SegmentId segment_;
    std::int64_t last_second_;
    StoredTimes times_{last_second_ * 1000, INT64_MAX};  // the segment may still grow
};

}  // namespace millrace::server::rest
