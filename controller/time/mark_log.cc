// SPDX-License-Identifier: Apache-2.0
#include "controller/time/mark_log.h"

#include <algorithm>

#include "common/model/store_attributes.h"
#include "common/wire/event.h"
#include "controller/segments/requests.h"
#include "controller/store/records.h"

namespace millrace::controller::time {

namespace {

constexpr std::chrono::seconds kMarkReadTime{10};
constexpr std::int64_t kMarkReadBytes = 64 * 1024;

}  // namespace

Task<Result<std::optional<Watermark>>> MarkLog::read_last(Deadline deadline) {
    MR_CO_TRY(pointer_, co_await segments::attribute(store_, segment_, mark_attribute(), deadline));
    MR_CO_TRY(const wire::StreamSegmentInfo info, co_await segments::info(store_, segment_, deadline));
    length_ = info.write_offset;
    wire::EventSplitter splitter;
    std::optional<Bytes> last;
    for (std::int64_t at = std::max(pointer_, info.start_offset); at < length_;) {
        MR_CO_TRY(Bytes piece, co_await segments::read(store_, segment_, at, length_ - at, deadline));
        at += std::ssize(piece);
        std::vector<Bytes> events;
        MR_CO_TRY_VOID(splitter.feed(std::move(piece), events));
        if (!events.empty()) last = events.back();
    }
    if (!last) co_return std::nullopt;
    MR_CO_TRY(Watermark watermark, decode_watermark(*last));
    co_return std::optional{std::move(watermark)};
}

Task<Result<bool>> MarkLog::append(Watermark watermark, Deadline deadline) {
    MR_CO_TRY(const bool appended,
              co_await segments::append_if(store_, segment_, length_, Bytes{encode(watermark)}, deadline));
    // The pointer only shortens later reads, so a failure to update it is harmless.
    if (appended)
        (void)co_await segments::set_attribute(store_, segment_, mark_attribute(), pointer_, length_, deadline);
    co_return appended;
}

Task<Result<void>> MarkLog::follow_head(stream::Cut head, Clock& clock) {
    const auto soon = [&clock] { return Deadline::after(clock, kMarkReadTime); };
    MR_CO_TRY(const wire::StreamSegmentInfo info, co_await segments::info(store_, segment_, soon()));
    wire::EventSplitter splitter;
    std::int64_t kept_from = info.start_offset;
    std::int64_t next_mark = info.start_offset;
    bool behind = true;
    for (std::int64_t at = info.start_offset; behind && at < info.write_offset;) {
        const std::int64_t limit = std::min(info.write_offset - at, kMarkReadBytes);
        MR_CO_TRY(Bytes piece, co_await segments::read(store_, segment_, at, limit, soon()));
        at += std::ssize(piece);
        std::vector<Bytes> events;
        MR_CO_TRY_VOID(splitter.feed(std::move(piece), events));
        for (const Bytes& event : events) {
            MR_CO_TRY(Watermark watermark, decode_watermark(event));
            MR_CO_TRY(const stream::Cut cut, stream::Cut::of(std::move(watermark.cut)));
            behind = head.at_or_after(cut) && !cut.at_or_after(head);
            if (!behind) break;
            kept_from = next_mark;
            next_mark += static_cast<std::int64_t>(wire::kEventHeaderBytes + event.size());
        }
    }
    if (kept_from == info.start_offset) co_return ok();
    co_return co_await store_.truncate(segment_, kept_from, soon());
}

Task<Result<void>> truncate_marks(store::StreamStore& store, segments::Segments& segments, Clock& clock,
                                  StreamName name, metadata::ChangeId created, stream::Cut head) {
    const std::optional<StreamName> marks_name = stream::marks_of(name);
    if (!marks_name) co_return ok();
    const Result<store::StoredStream> marks = co_await store.load(*marks_name);
    if (!marks) co_return marks.error().is(ErrorCode::kNotFound) ? ok() : Result<void>{marks.error()};
    // A slow controller must not truncate the marks of a new stream at the head of a deleted one.
    MR_CO_TRY(const store::SharedStream owner, co_await store.load_shared(name));
    if (owner->created != created) co_return ok();
    MarkLog log{segments, segment_name(*marks_name, store::to_segment(marks->record.current().segments(0)).id)};
    co_return co_await log.follow_head(std::move(head), clock);
}

}  // namespace millrace::controller::time
