// SPDX-License-Identifier: Apache-2.0
#include "controller/time/mark_log.h"

#include <algorithm>

#include "common/model/store_attributes.h"
#include "common/wire/event.h"
#include "controller/segments/requests.h"

namespace millrace::controller::time {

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

}  // namespace millrace::controller::time
