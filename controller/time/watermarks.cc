// SPDX-License-Identifier: Apache-2.0
#include "controller/time/watermarks.h"

#include <algorithm>
#include <utility>

#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "common/telemetry/rate_limit.h"
#include "controller/store/records.h"
#include "controller/time/mark_log.h"

namespace millrace::controller::time {

namespace {

constexpr std::chrono::seconds kMarkCallTime{10};
// Each stream needs its own writer, and a store limits the number of writers per connection.
constexpr std::size_t kStreamsPerConnection = 1000;
// The writer timeout for a stream that configures none. Pravega's default of zero would drop a writer that a failover
// delays.
constexpr int kDefaultTimeoutPeriods = 3;

}  // namespace

void Watermarks::start(std::chrono::nanoseconds period) {
    default_timeout_ = std::chrono::floor<std::chrono::milliseconds>(kDefaultTimeoutPeriods * period);
    gate_.spawn(runtime_.executor, [this, period]() -> Task<void> {
        RateLimit warnings{std::chrono::minutes{1}};
        while (!gate_.closed()) {
            // Wait first: after an outage, writers need time to report again before they count as silent.
            co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + period);
            if (gate_.closed()) co_return;
            const Result<void> done = co_await round();
            if (done || gate_.closed() || !warnings.line(runtime_.clock.now())) continue;
            MR_LOG_WARN("watermarks are held up", {"reason", done.error().to_string()});
        }
    });
}

Task<Result<void>> Watermarks::round() {
    const MonotonicTime began = runtime_.clock.now();
    Result<std::vector<StreamName>> listed = co_await store_.streams_with_writers();
    // Writers cannot report their time while the metadata store is unavailable, so restart their timeouts.
    if (!listed) progress_.clear();
    MR_CO_TRY(std::vector<StreamName> streams, std::move(listed));
    std::erase_if(streams, [this](const StreamName& name) { return !share_.holds(name); });
    Result<void> result = ok();
    while (!streams.empty() && !gate_.closed()) {
        const auto some = streams.end() - static_cast<std::ptrdiff_t>(std::min(streams.size(), kStreamsPerConnection));
        const Result<void> advanced = co_await advance_all(std::vector<StreamName>(some, streams.end()));
        streams.erase(some, streams.end());
        if (result) result = advanced;
    }
    std::erase_if(progress_, [began](const auto& one) { return one.second.seen < began; });
    co_return result;
}

// A stream that fails does not stop the others.
Task<Result<void>> Watermarks::advance_all(std::vector<StreamName> streams) {
    Result<void> result = ok();
    segments_ = connect_();
    (void)co_await for_each_at_once(std::move(streams), [&](StreamName name) -> Task<Result<void>> {
        if (gate_.closed()) co_return ok();
        Result<void> advanced = co_await advance(name);
        if (advanced) co_return ok();
        metrics_.failures.add();
        result = std::move(advanced).error().while_doing("stream " + name.to_string());
        co_return ok();
    });
    if (const auto used = std::exchange(segments_, nullptr)) co_await used->close();
    co_return result;
}

Task<Result<void>> Watermarks::advance(StreamName name) {
    // Load the writers first, so that the stream's record covers every segment that they name.
    MR_CO_TRY(std::vector<store::StoredWriter> writers, co_await store_.writers(name));
    Result<store::StoredStream> stream = co_await store_.load(name);
    if (!stream && !stream.error().is(ErrorCode::kNotFound)) co_return stream.error();
    std::vector<store::StoredWriter> current;
    for (store::StoredWriter& writer : writers) {
        if (stream && !stream->record.has_remove() && writer.record.stream() == stream->record.nonce()) {
            current.push_back(std::move(writer));
        } else {
            MR_CO_TRY_VOID(co_await store_.remove_writer(std::move(writer)));
        }
    }
    if (current.empty()) co_return co_await store_.unlist_without_writers(name);
    co_return co_await write_next(name, std::make_shared<const store::StoredStream>(std::move(*stream)),
                                  std::move(current));
}

Task<Result<void>> Watermarks::write_next(StreamName name, store::SharedStream stream,
                                          std::vector<store::StoredWriter> writers) {
    const std::optional<StreamName> marks_name = stream::marks_of(name);
    if (!marks_name) co_return ok();
    MR_CO_TRY(const store::StoredStream marks, co_await store_.load(*marks_name));
    // A slow controller must not write the marks of a deleted stream into those of a new one.
    MR_CO_TRY(const store::StoredStream again, co_await store_.load(name));
    if (again.created != stream->created) co_return ok();
    MarkLog log{*segments_, segment_name(*marks_name, store::to_segment(marks.record.current().segments(0)).id)};
    MR_CO_TRY(const std::optional<Watermark> last,
              co_await log.read_last(Deadline::after(runtime_.clock, kMarkCallTime)));

    std::chrono::milliseconds timeout{stream->record.config().timestamp_aggregation_timeout_ms()};
    if (timeout.count() == 0) timeout = default_timeout_;
    WatermarkBuilder builder{last};
    bool held_back = false;
    for (const store::StoredWriter& writer : writers) {
        const records::WriterMarkRecord& note = writer.record;
        const bool is_ahead = builder.is_ahead(note.time());
        const bool finished = note.removed() || silence_of(writer, is_ahead) >= timeout;
        if (is_ahead) {
            builder.add_time(note.time(), finished);
        } else if (!finished) {
            held_back = true;
        } else {
            // If the writer has just reported again, the next round sees its new time.
            MR_CO_TRY(const bool removed, co_await store_.remove_writer(writer));
            held_back = held_back || !removed;
            if (removed && !note.removed()) metrics_.timeouts.add();
        }
        for (int i = 0; i < note.position().segments_size(); ++i) {
            builder.add_position(SegmentId{note.position().segments(i)}, note.position().offsets(i));
        }
    }
    // A writer may have reached the successors of a scale that is still running.
    if (held_back || builder.empty() || std::cmp_greater(builder.epoch(), stream->record.current().epoch()))
        co_return ok();
    MR_CO_TRY(const stream::Epoch epoch,
              co_await store_.epoch(name, stream, std::max(builder.epoch(), stream->first_epoch())));
    MR_CO_TRY(const bool written,
              co_await log.append(builder.build(epoch), Deadline::after(runtime_.clock, kMarkCallTime)));
    if (written) metrics_.written.add();
    co_return ok();
}

std::chrono::milliseconds Watermarks::silence_of(const store::StoredWriter& writer, bool is_ahead) {
    const MonotonicTime now = runtime_.clock.now();
    const Progress fresh{writer.record.time(), now, now};
    Progress& progress = progress_.try_emplace(writer.path, fresh).first->second;
    if (is_ahead && progress.time != fresh.time) progress = fresh;
    progress.seen = now;
    return std::chrono::floor<std::chrono::milliseconds>(now - progress.since);
}

Task<void> Watermarks::close() {
    gate_.shut();
    closing_.notify_all();
    if (const auto used = segments_) co_await used->close();
    co_await gate_.close();
}

}  // namespace millrace::controller::time
