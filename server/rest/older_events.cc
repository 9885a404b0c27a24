// SPDX-License-Identifier: Apache-2.0
//
// Pages backwards through a stream. The route merges the segments by the second in which they stored their events.
//
// The parameter `before` is "SECOND,ID:OFFSET,...". It stands for the events that were stored up to that second, and in
// the named segments also before that offset. So it names few segments, even of a wide stream with a long history.
#include <algorithm>
#include <deque>
#include <iterator>
#include <tuple>

#include "client/streams/segment_questions.h"
#include "client/writer/topic_check.h"
#include "common/base/text.h"
#include "common/model/stored_attributes.h"
#include "common/runtime/at_once.h"
#include "common/wire/event.h"
#include "server/events/cursor.h"
#include "server/rest/decoded_events.h"
#include "server/rest/event_boundaries.h"
#include "server/rest/event_window.h"
#include "server/rest/registry_routes.h"
#include "server/rest/routes.h"
#include "server/rest/segment_times.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

constexpr std::size_t kMergedSegmentsMax = 16'384;
// A filter gets the heads of so many records at a time, unless they are large.
constexpr std::size_t kFilteredHeadsMax = 8192;
// A store searches so many positions for a key in one step.
constexpr std::int64_t kKeyWindowBytes = 2 * 1024 * 1024;
constexpr int kKeyWindowReadsMax = 100;
constexpr std::int64_t kEndOfSeconds = std::int64_t{1} << 40;

class BackwardPage {
public:
    BackwardPage(Call& call, EventChoice choice) : call_{call}, stream_{call.stream()}, choice_{std::move(choice)} {}

    Task<Result<void>> open(std::int64_t second, std::map<SegmentId, std::int64_t> ends) {
        client::ControllerClient& controller = call_.client.controller;
        MR_CO_TRY(const auto head, co_await controller.head(stream_));
        if (choice_.decodes && choice_.filters()) MR_CO_TRY_VOID(co_await make_filter());
        MR_CO_TRY(std::vector<SegmentId> ids, co_await controller.segments_between(stream_, head, {}));
        MR_CO_TRY(is_topic_, co_await client::ask_if_topic(controller, stream_, controller.normally()));
        // Only a topic has keys.
        if (!is_topic_ && !choice_.key.empty()) ids.clear();
        if (choice_.segment) std::erase_if(ids, [this](SegmentId id) { return id != *choice_.segment; });
        std::ranges::sort(ids, std::greater{});
        skipped_ = ids.size() - std::min(ids.size(), kMergedSegmentsMax);
        ids.resize(ids.size() - skipped_);
        MR_CO_TRY(const auto infos, co_await questions_.infos(stream_, ids));
        const auto add = [&](std::size_t i) -> Task<Result<void>> {
            const auto& info = infos[i];
            if (!info) co_return ok();
            MR_CO_TRY(const std::int64_t first, co_await questions_.first_position(stream_, ids[i], info->start_offset,
                                                                                   is_topic_ ? 0 : info->start_offset));
            Cursor& cursor =
                cursors_.emplace_back(Cursor{.id = ids[i],
                                             .times = {call_.client, stream_, ids[i], info->last_modified_ms},
                                             .generation = info->is_sealed ? ids[i].epoch().number() : INT32_MAX,
                                             .first = first,
                                             .start = info->start_offset,
                                             .length = info->write_offset,
                                             .second = std::min(second, info->last_modified_ms / 1000),
                                             .is_named = ends.contains(ids[i])});
            MR_CO_TRY(cursor.end, co_await end_after(cursor, second));
            if (cursor.is_named) cursor.end = std::min(cursor.end, ends.at(cursor.id));
            enqueue(cursor);
            co_return ok();
        };
        co_return co_await for_each_at_once(call_.client.runtime.executor, ids.size(), add);
    }

    // The page ends early at the deadline.
    Task<Result<void>> fill(Deadline deadline) {
        for (bool moved = false; !queue_.empty() && events_.size() < choice_.most;) {
            if (moved && deadline.passed(call_.client.runtime.clock)) break;
            // The windows of one search add up to less than twice the widest.
            if (queue_.front()->found.empty() && read_bytes_ + 2 * kWindowBytesMax > kSampleReadBytesMax) break;
            if (queue_.front()->found.empty() && walked_bytes_ >= kWalkBytesMax) break;
            std::ranges::pop_heap(queue_, comes_later);
            Cursor& cursor = *queue_.back();
            queue_.pop_back();
            if (cursor.is_dated) {
                MR_CO_TRY_VOID(co_await step_back(cursor));
                moved = true;
            } else {
                MR_CO_TRY(cursor.stored, co_await cursor.times.second_of(cursor.end - 1));
                cursor.second = std::min(cursor.second, cursor.stored.value_or(cursor.second));
                cursor.is_dated = true;
            }
            enqueue(cursor);
        }
        co_return co_await decode_window_events(call_, choice_.decoding, events_);
    }

    Answer reply() {
        Json before;
        if (!queue_.empty()) {
            const std::int64_t second = queue_.front()->second;
            std::string text = std::to_string(second);
            for (Cursor& cursor : cursors_) {
                if (!cursor.is_named) continue;
                MR_CO_TRY(const std::int64_t implied, co_await end_after(cursor, second));
                if (cursor.end < implied)
                    text += "," + std::to_string(cursor.id.value) + ":" + std::to_string(cursor.end);
            }
            before = text;
        }
        co_return co_await run_blocking(call_.client.runtime.blocking, [&] {
            return json_reply({{"events", events_}, {"before", before}, {"skipped_segments", skipped_}});
        });
    }

    // The same events without their times, and without a way to go on.
    Answer sample_reply() {
        co_return co_await run_blocking(call_.client.runtime.blocking, [&] {
            for (Json& event : events_) event.erase("time_ms");
            return json_reply({{"events", events_}, {"skipped_segments", skipped_}});
        });
    }

private:
    // The page has passed a segment's bytes from `end` on.
    struct Cursor {
        SegmentId id;
        SegmentTimes times;
        std::int32_t generation = 0;  // lower than that of each successor
        std::int64_t first = 0;       // the records from here to the start are cleaned
        std::int64_t start = 0;
        std::int64_t length = 0;
        std::int64_t end = 0;
        std::int64_t second = 0;  // no byte before `end` is newer
        bool is_named = false;    // `end` may differ from what the second implies
        bool is_dated = false;    // `stored` belongs to the event before `end`
        std::optional<std::int64_t> stored{};
        std::vector<Json> found{};  // all chosen events from `examined` to `end`, oldest first
        std::int64_t examined = 0;
        std::int64_t turns = 0;
        bool store_filters = true;
        EventBoundaries boundaries{};
    };

    // Within a second, successors precede their predecessors, and the other segments take turns.
    static bool comes_later(const Cursor* a, const Cursor* b) {
        return std::tie(a->second, a->generation, b->turns, a->is_dated, b->id) <
               std::tie(b->second, b->generation, a->turns, b->is_dated, a->id);
    }

    void enqueue(Cursor& cursor) {
        if (cursor.end <= cursor.first) return;
        queue_.push_back(&cursor);
        std::ranges::push_heap(queue_, comes_later);
    }

    static Task<Result<std::int64_t>> end_after(Cursor& cursor, std::int64_t second) {
        if (cursor.times.last_second() <= second) co_return cursor.length;
        MR_CO_TRY(const auto end, co_await cursor.times.offset_at(second + 1));
        co_return std::min(cursor.length, end.value_or(cursor.length));
    }

    static std::int64_t end_of(const Json& event) {
        return event.at("offset").get<std::int64_t>() + kFramingBytes + event.at("size").get<std::int64_t>();
    }

    // Takes the event before the cursor if it is chosen, and moves on to the end of the next chosen one.
    Task<Result<void>> step_back(Cursor& cursor) {
        if (cursor.found.empty()) MR_CO_TRY_VOID(co_await examine(cursor));
        if (!cursor.found.empty() && end_of(cursor.found.back()) == cursor.end) {
            events_.push_back(std::move(cursor.found.back()));
            events_.back()["time_ms"] = cursor.stored ? Json(*cursor.stored * 1000) : Json{};
            cursor.found.pop_back();
            ++cursor.turns;
        }
        cursor.end = cursor.found.empty() ? cursor.examined : end_of(cursor.found.back());
        cursor.is_named = true;
        cursor.is_dated = false;
        co_return ok();
    }

    Task<Result<void>> make_filter() {
        records::SchemaRequest request;
        request.set_action(records::SchemaRequest::LIST_SCHEMAS);
        MR_CO_TRY(const records::SchemaReply reply, co_await ask_registry(call_, std::move(request)));
        if (!reply.versions().empty()) filter_ = std::make_unique<DecodingFilter>(choice_.decoding);
        for (const records::SchemaReply::Version& version : reply.versions()) filter_->ids.insert(version.id());
        co_return ok();
    }

    Task<WindowEvents> search_once(const EventWindow& window) {
        std::optional<Permits::Permit> permit;
        if (filter_ || choice_.where) permit.emplace(co_await call_.schema_work.take());
        co_return co_await run_blocking(call_.client.runtime.blocking,
                                        [&] { return events_in(window, choice_, filter_.get()); });
    }

    // Records can only be read forwards, and heads may be far larger than the window. So this reads the newest few.
    Task<Result<void>> load_heads(EventWindow& window) {
        const std::vector<std::size_t> starts =
            co_await run_blocking(call_.client.runtime.blocking, [&] { return starts_in(window); });
        if (starts.empty()) co_return ok();
        const std::int64_t last = window.begin + static_cast<std::int64_t>(starts.back());
        const auto bytes_max = window.bytes.size() + static_cast<std::size_t>(kWindowBytesMax / 2);
        std::size_t count = std::min(starts.size(), choice_.filters() ? kFilteredHeadsMax : choice_.most);
        for (;; count = std::max<std::size_t>(1, count / 16)) {
            window.oldest = window.begin + static_cast<std::int64_t>(starts[starts.size() - count]);
            const std::int64_t end = count == 1 ? last + kFramingBytes : window.begin + std::ssize(window.bytes);
            MR_CO_TRY(ByteBuffer frames,
                      co_await questions_.records(stream_, window.segment, window.oldest, end, bytes_max));
            const bool is_short = frames.size() >= bytes_max && count > 1;
            read_bytes_ += std::ssize(frames);
            if (is_short) continue;
            for (auto& event :
                 events::events_in_window(Bytes{std::move(frames)}, window.segment, window.oldest, INT64_MAX, count))
                window.heads[event.offset] = std::move(event.head);
            co_return ok();
        }
    }

    // Examines at least one event, if the window has one.
    Task<Result<WindowEvents>> search(EventWindow window) {
        if (is_topic_ && window.heads.empty()) MR_CO_TRY_VOID(co_await load_heads(window));
        for (;;) {
            WindowEvents found = co_await search_once(window);
            if (found.undecoded.empty() || found.begin < window.begin + std::ssize(window.bytes)) co_return found;
            MR_CO_TRY_VOID(co_await load_schema(call_, filter_->decoder, found.undecoded));
        }
    }

    // Returns the last few cleaned records before the cursor, and sets `examined` to the start of the first one.
    Task<Result<std::vector<events::StoredEvent>>> last_cleaned(Cursor& cursor) {
        const auto bytes_max = static_cast<std::size_t>(choice_.filters() ? 8 * kFirstWindowBytes : kFirstWindowBytes);
        std::vector<events::StoredEvent> found;
        std::int64_t end = cursor.end;  // no record begins between this and the cursor
        std::int64_t at = end;
        std::int64_t found_from = end;
        // Each reply keeps a record, or the search for a rare key would have no bound.
        const auto of_key = wire::RecordFilter::of_key(choice_.key, true);
        const wire::RecordFilter* const filter = choice_.key.empty() ? nullptr : &of_key;
        // The positions say nothing about the records' density. So the search first doubles its steps back, and then
        // halves the distance between its last find and `end`.
        for (std::int64_t step = kFirstWindowBytes; found.empty() ? end > cursor.first : at < end;
             step = std::min(2 * step, cursor.end)) {
            const std::int64_t begin = found.empty()                  ? std::max(cursor.first, end - step)
                                       : end - at > kFirstWindowBytes ? at + (end - at) / 2
                                                                      : at;
            client::SegmentQuestions::Sparse read{{}, begin};
            std::int64_t from = begin;
            while (read.frames.empty() && read.next < end) {
                from = read.next;
                MR_CO_TRY(read, co_await questions_.sparse(stream_, cursor.id, from, cursor.end, bytes_max,
                                                           wire::ReadForm::kSparse, filter));
                if (read.next == from) co_return Error{ErrorCode::kUnavailable, "a segment has changed; try again"};
            }
            read_bytes_ += std::ssize(read.frames);
            if (read.frames.empty()) {
                end = begin;
                continue;
            }
            found = events::events_in_window(read.frames, cursor.id, from, read.next, SIZE_MAX, true);
            found_from = from;
            at = read.next;
        }
        if (!found.empty()) cursor.examined = found.front().offset;
        if (found.empty() || filter == nullptr) co_return found;
        // The filtered read may have begun inside a record, and hides where the next one starts.
        MR_CO_TRY(const auto first, co_await questions_.sparse(stream_, cursor.id, found_from, cursor.end, 1));
        if (!first.frames.empty())
            cursor.examined = std::min(cursor.examined, found_from + wire::gap_positions(first.frames.view()));
        co_return found;
    }

    Task<Result<void>> examine_cleaned(Cursor& cursor) {
        cursor.examined = cursor.first;
        const auto records = co_await last_cleaned(cursor);
        if (!records) {
            cursor.examined = cursor.first;
            ++skipped_;
            co_return is_truncated_away(records.error()) ? ok() : records.error();
        }
        co_return co_await search_records(cursor, *records);
    }

    // Lets the store search a window for the key. Returns false if it does not, or if the window has too many bytes.
    Task<Result<bool>> examine_by_key(Cursor& cursor) {
        std::int64_t begin = cursor.start;
        if (const std::int64_t wanted = cursor.end - kKeyWindowBytes; wanted > begin) {
            const auto border = co_await questions_.attribute(stream_, cursor.id,
                                                              RecordLookup{RecordLookup::kBorder, wanted}.attribute());
            if (!border || *border < 0 || wanted - *border > kSampleReadBytesMax) co_return false;
            begin = std::max(begin, *border);
        }
        const auto filter = wire::RecordFilter::of_key(choice_.key);
        std::vector<events::StoredEvent> records;
        std::int64_t bytes = 0;
        int reads = 0;
        for (std::int64_t at = begin; at < cursor.end;) {
            const auto size = static_cast<std::size_t>(std::min(cursor.end - at, kKeyWindowBytes));
            const auto read =
                co_await questions_.sparse(stream_, cursor.id, at, cursor.end, size, wire::ReadForm::kSparse, &filter);
            if (!read || read->next == at || (bytes += std::ssize(read->frames)) > kWindowBytesMax) co_return false;
            std::ranges::move(events::events_in_window(read->frames, cursor.id, at, read->next, SIZE_MAX, true),
                              std::back_inserter(records));
            at = read->next;
            // Large heads take few positions.
            if (at < cursor.end && ++reads > kKeyWindowReadsMax) co_return false;
        }
        read_bytes_ += bytes;
        cursor.examined = begin;
        MR_CO_TRY_VOID(co_await search_records(cursor, records));
        co_return true;
    }

    // The records are all that matter from `examined` to the cursor. They outlive the call.
    Task<Result<void>> search_records(Cursor& cursor, const std::vector<events::StoredEvent>& records) {
        if (records.empty()) co_return ok();
        // The search sees the records without their gaps.
        ByteBuffer bytes;
        EventWindow window{{}, cursor.id};
        std::map<std::int64_t, std::int64_t> offsets;
        for (const events::StoredEvent& one : records) {
            offsets[std::ssize(bytes)] = one.offset;
            window.heads[std::ssize(bytes)] = one.head;
            bytes.append(wire::event_header(one.size));
            bytes.append(one.data);
        }
        window.bytes = bytes.view();
        MR_CO_TRY(WindowEvents found, co_await search(std::move(window)));
        for (Json& event : found.events) event["offset"] = offsets.at(event.at("offset").get<std::int64_t>());
        if (found.begin > 0) cursor.examined = offsets.at(found.begin);
        cursor.found.assign(found.events.rbegin(), found.events.rend());
        co_return ok();
    }

    // The records from gap().from to gap().to are deleted, or were cleaned a moment ago.
    Task<Result<void>> examine_around_gap(Cursor& cursor, std::int64_t& floor) {
        const client::SegmentQuestions::Gap gap = questions_.gap();
        const auto info = co_await questions_.info(stream_, cursor.id);
        if (!info) co_return info.error();
        cursor.start = info->start_offset;
        MR_CO_TRY(cursor.first, co_await questions_.first_position(stream_, cursor.id, cursor.start, cursor.first));
        floor = gap.to;
        cursor.examined = std::min(cursor.end, std::max(gap.from, cursor.start));
        co_return ok();
    }

    Task<Result<void>> examine(Cursor& cursor) {
        if (cursor.end <= cursor.start) co_return co_await examine_cleaned(cursor);
        if (!choice_.key.empty() && cursor.store_filters) {
            MR_CO_TRY(cursor.store_filters, co_await examine_by_key(cursor));
            if (cursor.store_filters) co_return ok();
        }
        for (std::int64_t floor = cursor.start; floor < cursor.end;) {
            Result<void> done = co_await examine_from(cursor, floor);
            if (done) break;
            if (done.error().is(ErrorCode::kTruncated) && is_topic_) done = co_await examine_around_gap(cursor, floor);
            if (!done) co_return is_truncated_away(done.error()) ? ok() : done;
        }
        co_return ok();
    }

    // An event begins at `floor`.
    Task<Result<void>> examine_from(Cursor& cursor, std::int64_t floor) {
        cursor.examined = floor;
        const std::int64_t first_size = choice_.filters() ? 8 * kFirstWindowBytes : kFirstWindowBytes;
        for (std::int64_t size = first_size; size <= kWindowBytesMax; size *= 8) {
            const EventBoundaries::Search wanted{stream_, cursor.id, floor, cursor.end - size, cursor.end};
            MR_CO_TRY(const auto boundary,
                      co_await cursor.boundaries.find(questions_, cursor.times, wanted, walked_bytes_));
            if (!boundary) break;
            const std::int64_t begin = *boundary;
            if (begin == cursor.end) continue;
            read_bytes_ += cursor.end - begin;
            MR_CO_TRY(const ByteBuffer window, co_await questions_.bytes(stream_, cursor.id, begin, cursor.end));
            MR_CO_TRY(WindowEvents found, co_await search({window.view(), cursor.id, begin}));
            if (found.begin == cursor.end) break;
            cursor.examined = found.begin;
            cursor.found = std::move(found.events);
            std::ranges::reverse(cursor.found);
            co_return ok();
        }
        ++skipped_;
        co_return ok();
    }

    Call& call_;
    const StreamName stream_;
    const EventChoice choice_;
    client::SegmentQuestions questions_{call_.client};
    std::unique_ptr<DecodingFilter> filter_;
    std::deque<Cursor> cursors_;
    std::vector<Cursor*> queue_;  // a heap, with the cursor of the newest event on top
    std::vector<Json> events_;
    bool is_topic_ = false;
    std::size_t skipped_ = 0;
    std::int64_t read_bytes_ = 0;
    std::int64_t walked_bytes_ = 0;
};

Result<EventChoice> event_choice(const Call& call, std::string contains) {
    MR_TRY(const std::int64_t limit, call.number("limit", 1, 100, 20));
    MR_TRY(const std::int64_t shown_bytes, call.number("max_bytes", 0, 65'536, 4096));
    MR_TRY(const bool decodes, flag_in(call, "decode"));
    MR_TRY(const bool strips_length, strips_length_in(call, decodes));
    return EventChoice{static_cast<std::size_t>(limit),
                       static_cast<std::size_t>(shown_bytes),
                       decodes,
                       std::move(contains),
                       {.strips_length = strips_length}};
}

}  // namespace

Answer get_newest_events(Call& call) {
    MR_CO_TRY(EventChoice choice, event_choice(call, ""));
    BackwardPage page{call, std::move(choice)};
    MR_CO_TRY_VOID(co_await page.open(kEndOfSeconds, {}));
    // The caller cannot ask for the rest of a short page, so only the request's own time limit applies.
    MR_CO_TRY_VOID(co_await page.fill(Deadline::never()));
    co_return co_await page.sample_reply();
}

Answer get_older_events(Call& call) {
    MR_CO_TRY(EventChoice choice, event_choice(call, call.text("contains")));
    MR_CO_TRY(choice.where, events::FieldFilter::parse(call.text("where")));
    MR_CO_TRY(choice.segment, segment_in(call));
    MR_CO_TRY(choice.key, key_in(call));
    MR_CO_TRY_VOID(co_await check_stores_keys(call, choice.key));
    const std::string before = call.text("before");
    std::string_view rest = before;
    const auto second = before.empty() ? kEndOfSeconds : parse_number<std::int64_t>(take_until(rest, ',')).value_or(-1);
    if (second < 0 || second > kEndOfSeconds)
        co_return bad_input("before must be a time in seconds since 1970, or the field before of an earlier reply");
    MR_CO_TRY(const std::vector<EventPlace> places, parse_event_places(rest, "after its time, before"));
    std::map<SegmentId, std::int64_t> ends;
    for (const EventPlace& place : places) ends[place.segment] = place.offset;

    BackwardPage page{call, std::move(choice)};
    MR_CO_TRY_VOID(co_await page.open(second, std::move(ends)));
    MR_CO_TRY_VOID(co_await page.fill(Deadline::after(call.client.runtime.clock, kTimeSearchMax)));
    co_return co_await page.reply();
}

}  // namespace millrace::server::rest
