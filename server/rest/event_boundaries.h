// SPDX-License-Identifier: Apache-2.0
//
// Finds a place between two events of a segment. An event's header leads only to the next event, and a payload can look
// like events. So the search walks forwards from a place that the time index knows.
// Thread rule: the controller's executor, one call at a time. Lifetime: the arguments outlive the call.
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "client/streams/segment_questions.h"
#include "server/rest/segment_times.h"

namespace millrace::server::rest {

// The longest walk. The time index has a place for each recent second, and no segment stores this much in one.
inline constexpr std::int64_t kWalkBytesMax = 2ll * 1024 * 1024 * 1024;

class EventBoundaries {
public:
    struct Search {
        StreamName stream;
        SegmentId segment;
        std::int64_t floor = 0;  // an event begins here
        std::int64_t from = 0;
        std::int64_t end = 0;
    };

    // Returns the first boundary from `floor` and `from` on, up to `end`. Returns nothing if the bytes are not events,
    // or the walk would be too long. Adds the bytes that it reads to `walked`.
    Task<Result<std::optional<std::int64_t>>> find(client::SegmentQuestions& questions, SegmentTimes& times,
                                                   Search search, std::int64_t& walked);

private:
    std::set<std::int64_t> known_;  // from earlier walks
};

}  // namespace millrace::server::rest
