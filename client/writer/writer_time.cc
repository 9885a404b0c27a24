// SPDX-License-Identifier: Apache-2.0
//
// The part of WriterCore that notes times for watermarks.
#include <algorithm>
#include <utility>

#include "client/streams/segment_questions.h"
#include "client/writer/writer_core.h"

namespace millrace::client {

Task<Result<void>> WriterCore::note_time(std::int64_t time) {
    if (!transaction_.empty()) {
        co_return Error{ErrorCode::kFailedPrecondition, "a transaction cannot note a time; pass the time to commit()"};
    }
    if (note_time_every_.count() > 0) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "this writer notes the wall clock by itself; set WriterOptions::note_time_every to 0 to note "
                        "times of your own"};
    }
    co_return co_await flush_and_note(time);
}

Task<void> WriterCore::note_wall_clock() {
    do {
        const std::int64_t now = client_.runtime.clock.wall_now().time_since_epoch().count();
        // The clock may have been set back. After an error, the next note is the retry.
        (void)co_await flush_and_note(std::max(now, notes_.latest().value_or(now)));
    } while (co_await pause(note_time_every_));
}

Task<Result<void>> WriterCore::flush_and_note(std::int64_t time) {
    const std::uint64_t written = staging_.begin_flush();
    const Permits::Permit turn = co_await one_note_.take();
    MR_CO_TRY_VOID(co_await flush(written));
    MR_CO_TRY(WriterPosition position, co_await acknowledged_position());
    if (stopping_) co_return Error{ErrorCode::kClosed, "the writer is closed"};
    co_return co_await notes_.note(time, std::move(position));
}

// Offset 0 of a successor covers all events in its predecessors, so replaced segments need no entry.
Task<Result<WriterPosition>> WriterCore::acknowledged_position() {
    WriterPosition position;
    std::vector<SegmentId> unknown;
    for (const auto& [id, range] : ranges_) {
        const auto writer = segments_.find(id);
        const std::optional<std::int64_t> end = writer == segments_.end() ? 0 : writer->second->acknowledged_offset();
        position[id] = end.value_or(0);
        if (!end) unknown.push_back(id);
    }
    SegmentQuestions questions{client_};
    for (const SegmentId id : unknown) {
        if (stopping_) break;
        const auto info = co_await questions.info(stream_, id);
        if (info) position[id] = info->write_offset;
        // A deleted segment has no events left to cover.
        if (!info && !info.error().is(ErrorCode::kNotFound)) co_return info.error();
    }
    co_return position;
}

}  // namespace millrace::client
