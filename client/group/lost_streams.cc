// SPDX-License-Identifier: Apache-2.0
#include "client/group/lost_streams.h"

#include <algorithm>

#include "client/streams/segment_questions.h"

namespace millrace::client::group {

namespace {

// The note is a name among the distances, like a lease, because Java readers preserve and ignore those.
constexpr std::string_view kLastSegmentNote = "#last.";

std::string note_prefix(const StreamName& stream) { return std::string{kLastSegmentNote} + stream.to_string() + "/"; }

std::optional<SegmentId> noted_last_segment(const State& state, const StreamName& stream) {
    const std::string prefix = note_prefix(stream);
    const auto note = state.distances.lower_bound(prefix);
    if (note == state.distances.end() || !note->first.starts_with(prefix)) return std::nullopt;
    const auto parsed = parse_segment_name(std::string_view{note->first}.substr(kLastSegmentNote.size()));
    return parsed ? std::optional{parsed->segment} : std::nullopt;
}

}  // namespace

FinishedStreams finished_streams(const State& state) {
    FinishedStreams finished;
    for (const auto& [stream, from] : state.config.from) {
        const auto until = state.config.until.find(stream);
        if (until == state.config.until.end() || until->second.empty())
            finished.emplace(stream, noted_last_segment(state, stream));
    }
    const auto remove_streams_of = [&finished](const auto& segments) {
        for (auto one = segments.begin(); one != segments.end() && !finished.empty(); ++one)
            finished.erase(one->first.stream);
    };
    remove_streams_of(state.unassigned);
    for (const auto& [reader, held] : state.assigned) remove_streams_of(held);
    remove_streams_of(state.future);
    return finished;
}

void note_last_segment(const State& state, const Segment& last, Updates& updates) {
    if (!state.config.end_of(last.stream).empty() || noted_last_segment(state, last.stream)) return;
    updates.emplace_back(SetDistance{std::string{kLastSegmentNote} + segment_name(last.stream, last.id), kDistanceMin});
}

Task<Result<bool>> stream_exists(ClientCore& client, StreamName stream) {
    const auto found = co_await client.controller.configuration(std::move(stream));
    if (!found && !found.error().is(ErrorCode::kNotFound)) co_return found.error();
    co_return found.ok();
}

Task<Result<bool>> was_replaced(ClientCore& client, StreamName stream, std::optional<SegmentId> last) {
    if (last) {
        // A new stream continues the old one's segment numbers. This also works if the new stream is sealed already.
        const auto epoch = co_await client.controller.epoch_segments(stream, last->epoch());
        if (epoch) co_return std::ranges::count(*epoch, *last, &SegmentRange::id) == 0;
        if (!epoch.error().is(ErrorCode::kNotFound)) co_return epoch.error();
        co_return co_await stream_exists(client, std::move(stream));
    }
    const auto open = co_await client.controller.current_segments(stream, client.controller.normally());
    if (!open && !open.error().is(ErrorCode::kNotFound)) co_return open.error();
    if (!open || open->empty()) co_return false;
    // The stores seal a stream's segments before the controller calls it sealed.
    SegmentQuestions ask{client};
    const auto info = co_await ask.info(stream, open->front().id);
    if (!info && !info.error().is(ErrorCode::kNotFound)) co_return info.error();
    co_return info && !info->is_sealed;
}

}  // namespace millrace::client::group
