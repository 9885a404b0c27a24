// SPDX-License-Identifier: Apache-2.0
#include "client/batch/batch.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "client/reader/event_reader.h"
#include "client/reader/partition_starts.h"
#include "client/streams/saved_position.h"
#include "client/streams/segment_questions.h"
#include "client/streams/stream_admin.h"
#include "common/model/segment_words.h"
#include "common/runtime/at_once.h"
#include "common/wire/deletion_note.h"

namespace millrace {

std::string BatchRange::to_string() const {
    return Position{stream, {{segment, begin}}}.to_string() + "-" + std::to_string(end) +
           client::spell_starts(partition_starts);
}

Result<BatchRange> BatchRange::parse(std::string_view text) {
    const Error wrong{
        ErrorCode::kInvalidArgument,
        "'" + std::string{text.substr(0, 200)} +
            "' is not a batch range; it looks like scope/stream:0.1@100-2500, with the smaller offset first"};
    const std::size_t dash = text.rfind('-');
    const auto start = Position::parse(text.substr(0, dash));
    if (dash == std::string_view::npos || !start || start->offsets.size() != 1) return wrong;
    BatchRange range{start->stream, start->offsets.begin()->first, start->offsets.begin()->second};
    const auto [stop, error] = std::from_chars(text.data() + dash + 1, text.data() + text.size(), range.end);
    const std::string_view starts{stop, text.data() + text.size()};
    range.partition_starts = client::parse_starts(starts);
    if (error != std::errc{} || range.end < range.begin || client::spell_starts(range.partition_starts) != starts)
        return wrong;
    return range;
}

}  // namespace millrace

namespace millrace::client {

Task<Result<std::vector<BatchRange>>> find_batch_ranges(ClientCore& client, StreamName stream, BatchOptions options) {
    const bool from_head = !options.from;
    StreamAdmin admin{client};
    if (from_head) {
        MR_CO_TRY(options.from, co_await admin.head(stream));
    }
    if (!options.until) {
        MR_CO_TRY(options.until, co_await admin.tail(stream));
    }
    MR_CO_TRY(const auto from, co_await admin.checked_cut("the position to begin at", stream, *options.from));
    MR_CO_TRY(const auto until, co_await admin.checked_cut("the position to end at", stream, *options.until));
    MR_CO_TRY(const auto segments, co_await client.controller.segments_between(stream, from, until));

    std::vector<BatchRange> ranges(segments.size());
    SegmentQuestions questions{client};
    MR_CO_TRY(const auto infos, co_await questions.infos(stream, segments));
    const auto measure = [&](std::size_t i) -> Task<Result<void>> {
        const SegmentId segment = segments[i];
        const std::int64_t begin = from.contains(segment) ? std::max<std::int64_t>(0, from.at(segment)) : 0;
        const auto& info = infos[i];
        MR_CO_TRY(const std::int64_t first,
                  co_await questions.first_position(stream, segment, info ? info->start_offset : 0, begin));
        // Retention may move the head meanwhile; that is only an error for a caller who chose the start.
        bool is_missed = !from_head && (!info || first > begin);
        if (is_missed && info && !options.from->partition_starts.empty()) {
            SegmentQuestions own{client};
            (void)co_await own.sparse(stream, segment, begin, first, 1, wire::ReadForm::kStrict);
            is_missed = !wire::was_deleted_before(own.gap().deletion_note, options.from->partition_starts);
        }
        if (is_missed && !info) {
            MR_CO_TRY(const bool is_finished, co_await ended_at(client, stream, segment, begin));
            is_missed = !is_finished;
        }
        if (is_missed) {
            co_return Error{ErrorCode::kTruncated, "the position to begin at lies before the head: " +
                                                       spell_segment(stream, segment) + " was truncated"};
        }
        if (!info) co_return ok();
        const std::int64_t end = until.contains(segment) ? until.at(segment) : info->write_offset;
        ranges[i] = {stream, segment, first, end, options.from->partition_starts};
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client.runtime.executor, segments.size(), measure));
    std::erase_if(ranges, [](const BatchRange& range) { return range.begin >= range.end; });
    co_return ranges;
}

ReaderOptions batch_reader_options(const BatchRange& range) {
    return {.position = Position{range.stream, {{range.segment, range.begin}}, 0, range.partition_starts},
            .until = Position{range.stream, {{range.segment, range.end}}},
            .memory_bytes = 4 * 1024 * 1024};
}

Result<std::unique_ptr<EventReader>> make_batch_reader(ClientCore& client, const BatchRange& range) {
    MR_TRY_VOID(BatchRange::parse(range.to_string()));
    return make_event_reader(client, range.stream, batch_reader_options(range), ReadKeys::kNamed);
}

}  // namespace millrace::client
