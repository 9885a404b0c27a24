// SPDX-License-Identifier: Apache-2.0
#include "server/rest/event_boundaries.h"

#include <algorithm>

#include "client/streams/saved_position.h"
#include "common/wire/event.h"

namespace millrace::server::rest {
namespace {

constexpr std::int64_t kWalkStepBytes = 512 * 1024;

}  // namespace

Task<Result<std::optional<std::int64_t>>> EventBoundaries::find(client::SegmentQuestions& questions,
                                                                SegmentTimes& times, Search search,
                                                                std::int64_t& walked) {
    using Boundary = std::optional<std::int64_t>;
    std::int64_t at = search.floor;
    if (const auto after = known_.upper_bound(search.from); after != known_.begin())
        at = std::max(at, *std::prev(after));
    if (search.from - at > kWalkStepBytes) {
        MR_CO_TRY(const auto second, co_await times.second_of(search.from));
        if (second) {
            MR_CO_TRY(const Boundary indexed, co_await times.offset_at(*second));
            if (indexed && *indexed <= search.from) at = std::max(at, *indexed);
        }
    }
    if (search.from - at > kWalkBytesMax) co_return Boundary{};
    while (at < search.from) {
        known_.insert(at);
        const std::int64_t last_header = search.from + static_cast<std::int64_t>(wire::kEventHeaderBytes);
        const std::int64_t stop = std::min({at + kWalkStepBytes, last_header, search.end});
        const Result<ByteBuffer> bytes = co_await questions.bytes(search.stream, search.segment, at, stop);
        if (!bytes) {
            // An event begins behind each gap.
            const std::int64_t behind = questions.gap().to;
            if (!bytes.error().is(ErrorCode::kTruncated) || behind <= at || behind >= search.end)
                co_return bytes.error();
            at = behind;
            continue;
        }
        walked += stop - at;
        const Boundary next = client::pass_events(bytes->view(), at, search.from, search.end);
        if (!next || *next == at) co_return Boundary{};
        at = *next;
    }
    co_return Boundary{at};
}

}  // namespace millrace::server::rest
