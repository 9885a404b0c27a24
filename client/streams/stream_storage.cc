// SPDX-License-Identifier: Apache-2.0
//
// Adds up the space that a stream and its containers take.
#include <map>
#include <utility>

#include "client/streams/segment_questions.h"
#include "client/streams/stream_admin.h"
#include "common/model/stored_attributes.h"
#include "common/runtime/at_once.h"

namespace millrace::client {

Task<Result<StreamStorage>> StreamAdmin::storage(StreamName stream) {
    MR_CO_TRY(const Position begin, co_await head(stream));
    MR_CO_TRY(const Position end, co_await tail(stream));
    MR_CO_TRY(const std::vector<SegmentId> segments,
              co_await client_.controller.segments_between(stream, begin.offsets, end.offsets));
    StreamStorage storage;
    if (segments.empty()) co_return storage;
    SegmentQuestions questions{client_};
    const auto figure = [&](SegmentId segment, StoredFigure which) {
        return questions.attribute(stream, segment, stored_attribute(which));
    };
    MR_CO_TRY(const std::int64_t containers, co_await figure(segments.back(), StoredFigure::kContainers));
    if (containers <= 0 || containers > UINT32_MAX)
        co_return Error{ErrorCode::kUnsupported,
                        "the server does not report its storage: it is older, or not Millrace"};

    // The newest segment of a container is the least likely to be truncated away meanwhile.
    std::map<ContainerId, SegmentId> newest;
    for (const SegmentId segment : segments)
        newest[container_of(segment_name(stream, segment), static_cast<std::uint32_t>(containers))] = segment;
    MR_CO_TRY(const auto infos, co_await questions.infos(stream, segments));
    const auto add = [&](SegmentId segment, Result<wire::StreamSegmentInfo> found) -> Task<Result<void>> {
        MR_CO_TRY(const wire::StreamSegmentInfo info, std::move(found));
        storage.live_bytes += info.write_offset - info.start_offset;
        if (info.start_offset > 0) {
            MR_CO_TRY(const std::int64_t cleaned, co_await figure(segment, StoredFigure::kCleanedBytes));
            storage.live_bytes += std::max<std::int64_t>(cleaned, 0);
        }
        const ContainerId container =
            container_of(segment_name(stream, segment), static_cast<std::uint32_t>(containers));
        if (newest.at(container) != segment) co_return ok();
        MR_CO_TRY(const std::int64_t live, co_await figure(segment, StoredFigure::kLiveBytes));
        if (live < 0) co_return ok();  // the user may not see the totals
        ++storage.containers;
        MR_CO_TRY(const std::int64_t dead, co_await figure(segment, StoredFigure::kDeadBytes));
        MR_CO_TRY(const std::int64_t stored, co_await figure(segment, StoredFigure::kStoredBytes));
        // A server that does not compress has no such figure.
        storage.container_stored_bytes += stored >= 0 ? stored : live + std::max<std::int64_t>(dead, 0);
        storage.container_live_bytes += live;
        storage.container_dead_bytes += std::max<std::int64_t>(dead, 0);
        co_return ok();
    };
    const auto add_if_present = [&](std::size_t i) -> Task<Result<void>> {
        const Result<void> added = co_await add(segments[i], infos[i]);
        if (added || added.error().is(ErrorCode::kNotFound)) co_return ok();
        co_return added;
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, segments.size(), add_if_present));
    co_return storage;
}

}  // namespace millrace::client
