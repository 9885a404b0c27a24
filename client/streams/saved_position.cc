// SPDX-License-Identifier: Apache-2.0
#include "client/streams/saved_position.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "client/control/call_into.h"
#include "client/reader/run_cutter.h"
#include "client/streams/histories.h"
#include "client/streams/segment_questions.h"
#include "common/model/segment_words.h"
#include "common/runtime/at_once.h"
#include "proto/controller/controller.pb.h"

namespace millrace::client {

namespace {

// Within this distance of a segment's start, the check walks all events before the position.
constexpr std::int64_t kNearBytes = 64 * 1024;
// Further in, it makes this many reads of kProbeReadBytes after the position.
constexpr int kChecksMax = 4;
constexpr std::int64_t kProbeReadBytes = 4 * 1024;

Error does_not_fit(std::string detail) { return {ErrorCode::kFailedPrecondition, std::move(detail)}; }

// Whether an event plausibly starts at `offset`. Payload bytes rarely look like a header, and even more rarely like a
// chain of headers. The caller may want neither the bytes before the position nor those after it, so lost bytes count
// as no evidence. REQUIRES: info.start_offset < offset < info.write_offset.
Task<Result<bool>> event_begins_at(ClientCore& client, StreamName stream, SegmentId segment, std::int64_t offset,
                                   wire::StreamSegmentInfo info) {
    const std::int64_t end = info.write_offset;
    if (offset - info.start_offset <= kNearBytes) {
        // One attempt, because the earlier bytes may lie in long-term storage that is away.
        Retry retry = client.segment_retry(false);
        retry.trying();
        SegmentQuestions once{client.runtime.clock, client.pool, retry};
        const auto before = co_await once.bytes(stream, segment, info.start_offset, offset);
        const auto next = before ? pass_events(before->view(), info.start_offset, offset, end) : std::nullopt;
        if (next) co_return *next == offset;
        // The earlier bytes are unreadable or not events, so fall back to the bytes after the position.
    }
    SegmentQuestions ask{client};
    std::int64_t at = offset;
    for (int look = 0; look < kChecksMax && at < end; ++look) {
        const auto bytes = co_await ask.bytes(stream, segment, at, std::min(at + kProbeReadBytes, end));
        if (!bytes && bytes.error().is(ErrorCode::kCorrupt)) break;
        if (!bytes) co_return bytes.error();
        const auto next = pass_events(bytes->view(), at, end, end);
        // Writers append whole events, so the last one must be complete.
        if (!next || (*next < end && end - *next < static_cast<std::int64_t>(wire::kEventHeaderBytes))) co_return false;
        at = *next;
    }
    co_return true;
}

// kNotFound: no store has the segment. kTruncated: the offset was truncated.
Task<Result<void>> check_place(ClientCore& client, std::string what, StreamName stream, SegmentId segment,
                               std::int64_t offset, Result<wire::StreamSegmentInfo> found) {
    MR_CO_TRY(const wire::StreamSegmentInfo info, std::move(found));
    MR_CO_TRY_VOID(check_end(what, info, offset));
    if (offset <= info.start_offset || offset == info.write_offset) co_return ok();
    MR_CO_TRY(const bool begins, co_await event_begins_at(client, stream, segment, offset, info));
    if (begins) co_return ok();
    co_return does_not_fit(what + " lies inside an event: at offset " + std::to_string(offset) + " of " +
                           spell_segment(stream, segment) +
                           ". Check the offset. If a reader saved it, it comes from another server, or this one was "
                           "restored from an older "
                           "copy, or the bytes there were not written by an event writer");
}

// Checks that a segment that no longer exists once belonged to this stream. The controller remembers truncated
// segments.
Task<Result<void>> check_gone_segment(ClientCore& client, std::string what, StreamName stream, SegmentId segment) {
    const auto successors = co_await client.controller.successors(stream, segment, client.controller.normally());
    if (successors) co_return ok();
    if (!successors.error().is(ErrorCode::kNotFound)) co_return successors.error();
    co_return does_not_fit(what + " names " + spell_segment(stream, segment) +
                           ", which the stream never had. The server was restored from an older copy, or the position "
                           "comes from another server");
}

// A recreated stream continues the old one's segment numbers.
Task<Result<std::int32_t>> first_number_of(ClientCore& client, StreamName stream) {
    const auto first = co_await client.controller.epoch_segments(stream, StreamEpoch{0});
    if (!first && !first.error().is(ErrorCode::kNotFound)) co_return first.error();
    if (!first || first->empty()) co_return 0;
    const auto number = [](const SegmentRange& made) { return made.id.number(); };
    co_return number(*std::ranges::min_element(*first, {}, number));
}

}  // namespace

std::optional<std::int64_t> pass_events(ByteView bytes, std::int64_t at, std::int64_t stop, std::int64_t end) {
    while (at < stop && bytes.size() >= wire::kEventHeaderBytes) {
        const auto whole = framed_event_bytes(bytes);
        if (!whole || static_cast<std::int64_t>(*whole) > end - at) return std::nullopt;
        at += static_cast<std::int64_t>(*whole);
        bytes = bytes.subspan(std::min(*whole, bytes.size()));
    }
    return at;
}

Task<Result<bool>> ended_at(ClientCore& client, StreamName stream, SegmentId segment, std::int64_t offset) {
    namespace api = io::pravega::controller::stream::api::grpc::v1;
    api::SegmentId request;
    request.mutable_streaminfo()->set_scope(stream.scope);
    request.mutable_streaminfo()->set_stream(stream.stream);
    request.set_segmentid(segment.value);
    request.set_segment_end("0");
    api::SuccessorResponse reply;
    ControllerClient& controller = client.controller;
    MR_CO_TRY_VOID(co_await call_into(controller, proto::kGetSegmentsImmediatelyFollowingMethod, controller.normally(),
                                      request, reply));
    co_return reply.segment_end() == std::to_string(offset);
}

Result<void> check_end(std::string_view what, const wire::StreamSegmentInfo& info, std::int64_t offset) {
    if (offset <= info.write_offset) return ok();
    return does_not_fit(std::string{what} + " lies beyond the end of the stream: at offset " + std::to_string(offset) +
                        " of " + respell_segments(info.segment) + ", which ends at " +
                        std::to_string(info.write_offset) +
                        ". The server was restored from an older copy, or the position comes from another server");
}

Task<Result<Standing>> find_saved_position(ClientCore& client, std::string what, Position position) {
    const StreamName& stream = position.stream;
    // Fails if the stream does not exist. The reply is small, which matters with one batch reader per segment.
    MR_CO_TRY(const records::Histories histories, co_await fetch_histories(client.controller, stream));
    if (const Result<void> fits = check_history(what, histories, position); !fits) {
        MR_CO_TRY(const std::int32_t first, co_await first_number_of(client, stream));
        if (position.offsets.begin()->first.number() < first) co_return Standing::kEarlierStream;
        co_return fits.error();
    }
    std::vector<SegmentId> segments;
    for (const auto& [segment, offset] : position.offsets) segments.push_back(segment);
    SegmentQuestions ask{client};
    MR_CO_TRY(const auto infos, co_await ask.infos(stream, segments));
    std::vector<SegmentId> gone;
    const auto look = [&](std::size_t i) -> Task<Result<void>> {
        const SegmentId segment = segments[i];
        auto checked = co_await check_place(client, what, stream, segment, position.offsets.at(segment), infos[i]);
        if (checked || checked.error().is(ErrorCode::kTruncated)) co_return ok();
        if (!checked.error().is(ErrorCode::kNotFound)) co_return checked;
        gone.push_back(segment);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client.runtime.executor, segments.size(), look));
    if (gone.empty()) co_return Standing::kFits;

    // Fetch this only once, because the position may name thousands of segments.
    MR_CO_TRY(const std::int32_t first_number, co_await first_number_of(client, stream));
    const std::size_t of_earlier =
        std::erase_if(gone, [=](SegmentId segment) { return segment.number() < first_number; });
    const auto check = [&](std::size_t i) { return check_gone_segment(client, what, stream, gone[i]); };
    MR_CO_TRY_VOID(co_await for_each_at_once(client.runtime.executor, gone.size(), check));
    co_return of_earlier > 0 ? Standing::kEarlierStream : Standing::kFits;
}

}  // namespace millrace::client
