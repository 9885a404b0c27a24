// SPDX-License-Identifier: Apache-2.0
#include "client/reader/beyond_head.h"

#include <set>
#include <utility>
#include <vector>

#include "client/streams/segment_questions.h"
#include "client/writer/topic_check.h"
#include "common/model/topic.h"
#include "common/runtime/at_once.h"

namespace millrace::client {

namespace {

// A reader must open quickly, however long the topic's history is.
constexpr int kGenerationsMax = 32;
constexpr std::size_t kDescendantsMax = 1024;

Task<Result<void>> add_starts(ClientCore& client, const Position& head, std::map<SegmentId, std::int64_t>& starts) {
    const CallTimeouts briefly = client.controller.briefly();
    MR_CO_TRY(const bool is_topic, co_await ask_if_topic(client.controller, head.stream, briefly));
    if (!is_topic) co_return ok();
    MR_CO_TRY(const auto ranges, co_await client.controller.current_segments(head.stream, briefly));
    std::set<SegmentId> current;
    for (const SegmentRange& range : ranges) current.insert(range.id);

    std::set<SegmentId> descendants;
    std::vector<SegmentId> generation;
    std::vector<SegmentId> next;
    SegmentQuestions ask{client};
    const auto visit = [&](std::size_t i) -> Task<Result<void>> {
        const SegmentId segment = generation[i];
        // The head enters a successor at 0, even if an earlier deletion has cut it.
        const auto in_head = head.offsets.find(segment);
        if (in_head == head.offsets.end() || (in_head->second == 0 && segment.epoch() > StreamEpoch{0})) {
            // The segment's start would not do, because cleaned records lie before that.
            MR_CO_TRY(const auto first, co_await ask.attribute(head.stream, segment, first_position_attribute()));
            if (first > 0) starts[segment] = first;
        }
        if (current.contains(segment) || descendants.size() >= kDescendantsMax) co_return ok();
        MR_CO_TRY(const auto successors, co_await client.controller.successors(head.stream, segment, briefly));
        for (const Successor& successor : successors) {
            if (descendants.size() < kDescendantsMax && descendants.insert(successor.segment.id).second)
                next.push_back(successor.segment.id);
        }
        co_return ok();
    };
    for (const auto& [segment, offset] : head.offsets) next.push_back(segment);
    for (int depth = 0; depth <= kGenerationsMax && !next.empty(); ++depth) {
        generation = std::exchange(next, {});
        MR_CO_TRY_VOID(co_await for_each_at_once(client.runtime.executor, generation.size(), visit));
    }
    co_return ok();
}

}  // namespace

Task<std::map<SegmentId, std::int64_t>> find_starts_beyond(ClientCore& client, Position head) {
    std::map<SegmentId, std::int64_t> starts;
    (void)co_await add_starts(client, head, starts);
    co_return starts;
}

}  // namespace millrace::client
