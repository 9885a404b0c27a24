// SPDX-License-Identifier: Apache-2.0
#include "server/events/cursor.h"

#include <algorithm>
#include <set>

#include "client/group/frontier.h"
#include "client/reader/check_position.h"
#include "client/reader/run_cutter.h"
#include "client/streams/histories.h"
#include "client/streams/saved_position.h"
#include "client/streams/stream_admin.h"
#include "common/base/text.h"
#include "common/model/stored_attributes.h"
#include "common/model/topic.h"
#include "common/runtime/at_once.h"
#include "common/wire/deletion_note.h"
#include "common/wire/records.h"
#include "server/events/tickets.h"

namespace millrace::server::events {
namespace {

constexpr std::size_t kWindowBytesMin = 4 * 1024;
// The reply to a filtered read is mostly empty, so short reads would make requests the larger part of the traffic.
constexpr std::size_t kFilteredWindowBytesMin = 32 * 1024;
// A store may send this much for a short read of records.
constexpr std::size_t kWindowExcessBytes = 20 * 1024;
constexpr std::size_t kLooksAtOnce = 64;
// A segment with more unread bytes than this has a backlog.
constexpr std::int64_t kBacklogBytes = 256 * 1024;
constexpr std::size_t kBacklogsAtOnce = 12;
constexpr std::int64_t kLapBytes = 64 * 1024 * 1024;
constexpr std::int64_t kYear2200Ms = 7'258'118'400'000;

bool was_removed(const Error& error) { return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kTruncated); }

std::int64_t end_of_event(const StoredEvent& event) {
    return event.offset + static_cast<std::int64_t>(wire::kEventHeaderBytes + event.size);
}

// Keeps about `bytes_max` of the events, in memory of their own. A larger head must be loaded again.
void unpin(std::vector<StoredEvent>& events, std::size_t bytes_max) {
    std::size_t bytes = 0;
    for (std::size_t i = 0; i < events.size(); ++i) {
        StoredEvent& event = events[i];
        bytes += event.head.size() + event.data.size();
        const bool fits = bytes <= bytes_max;
        event.head = fits ? Bytes::copy_of(event.head.view()) : Bytes{};
        event.data = fits ? Bytes::copy_of(event.data.view()) : Bytes{};
        if (!fits) events.resize(std::max<std::size_t>(i, 1));
    }
}

}  // namespace

std::vector<StoredEvent> events_in_window(const Bytes& window, SegmentId segment, std::int64_t begin, std::int64_t end,
                                          std::size_t events_max, bool is_sparse) {
    std::vector<StoredEvent> events;
    for (std::size_t at = 0; events.size() < events_max && at + wire::kEventHeaderBytes <= window.size();) {
        const ByteView frame = window.view().subspan(at);
        if (is_sparse && wire::is_gap(frame)) {
            begin += wire::gap_positions(frame);
            at += wire::kGapFrameBytes;
            continue;
        }
        StoredEvent event{segment, begin, 0, {}};
        if (wire::is_record(frame)) {
            const auto head = wire::parse_record_head(frame);
            if (!head) break;
            event.size = head->value_bytes.value_or(0);
            event.head_size = head->size;
            event.head = window.slice(at, head->size);
        } else {
            const auto whole = client::framed_event_bytes(frame);
            if (!whole) break;
            event.size = *whole - wire::kEventHeaderBytes;
        }
        const std::size_t value_at = at + std::max(event.head_size, wire::kEventHeaderBytes);
        begin += static_cast<std::int64_t>(wire::kEventHeaderBytes + event.size);
        if (begin > end || (at > 0 && value_at + event.size > window.size())) break;
        event.data = window.slice(value_at, std::min(event.size, window.size() - value_at));
        at = value_at + event.size;
        events.push_back(std::move(event));
    }
    return events;
}

Cursor::~Cursor() {
    for (const auto& [segment, reading] : reading_) {
        if (reading.watchers) reading.watchers->erase(this);
    }
}

Task<Result<void>> Cursor::find_start(std::string from) {
    const StreamName stream = position_.stream;
    client::StreamAdmin admin{client_};
    if (from == "head") {
        MR_CO_TRY(position_, co_await admin.head(stream));
    } else if (from == "tail") {
        MR_CO_TRY(position_, co_await admin.tail(stream));
    } else if (const auto time = parse_number<std::int64_t>(from); time && *time >= 0) {
        const std::chrono::milliseconds since_1970{std::min(*time, kYear2200Ms)};
        MR_CO_TRY(position_, co_await admin.position_at(stream, std::chrono::system_clock::time_point{since_1970}));
    } else {
        // People edit the form with the stream's name, so it gets the slower test.
        const bool is_spelled = from.starts_with(stream.scope + "/");
        auto given = is_spelled ? Position::parse(from) : parse_position(from, stream);
        if (!given && is_spelled) co_return given.error();
        if (!given) co_return std::move(given).error().while_doing("from takes head, tail, a time or a position");
        MR_CO_TRY_VOID(client::check_position("the position", *given, stream));
        if (admit) MR_CO_TRY_VOID(admit(given->offsets.size()));
        MR_CO_TRY(const records::Histories histories, co_await client::fetch_histories(client_.controller, stream));
        if (is_spelled || !client::check_history("the position", histories, *given)) {
            MR_CO_TRY(const auto standing, co_await client::find_saved_position(client_, "the position", *given));
            // open() goes on at the head of a stream that was created again.
            if (standing == client::Standing::kFits)
                MR_CO_TRY_VOID(co_await client::group::check_complete(client_, "the position", *given));
        }
        position_ = std::move(*given);
        position_.history = histories.current();
    }
    co_return ok();
}

Task<Result<void>> Cursor::look_at_start() {
    std::vector<SegmentId> first;
    reading_.clear();
    for (const auto& [segment, offset] : position_.offsets) {
        first.push_back(segment);
        reading_[segment];
    }
    graph_.emplace(first);
    client::SegmentQuestions questions{client_};
    MR_CO_TRY(const auto infos, co_await questions.infos(position_.stream, first));
    const auto look_at = [&](std::size_t i) { return look(first[i], infos[i]); };
    co_return co_await for_each_at_once(client_.runtime.executor, first.size(), look_at, kLooksAtOnce);
}

Task<Result<void>> Cursor::open(std::string from) {
    MR_CO_TRY_VOID(co_await find_start(from));
    if (admit) MR_CO_TRY_VOID(admit(position_.offsets.size()));
    MR_CO_TRY_VOID(co_await look_at_start());
    // Only a position asks for events that may be gone already.
    if (from == "head" || parse_number<std::int64_t>(from)) truncated_ = false;
    Position gone{position_.stream, {}};
    for (const auto& [segment, reading] : reading_) {
        if (reading.gone) gone.offsets[segment] = 0;
    }
    if (!gone.offsets.empty()) {
        MR_CO_TRY(const auto standing, co_await client::find_saved_position(client_, "the position", gone));
        if (standing == client::Standing::kEarlierStream) {
            truncated_ = true;
            MR_CO_TRY_VOID(co_await find_start("head"));
            MR_CO_TRY_VOID(co_await look_at_start());
        }
    }
    std::uint64_t mixed = 0;
    for (const auto& [segment, reading] : reading_) {
        is_idle(segment) ? idle_.push_back(segment) : turns_.push_back(segment);
        mixed = (mixed + static_cast<std::uint64_t>(position_.offsets.at(segment))) * 0x9E3779B97F4A7C15;
    }
    // Each page has a new cursor. If all began with the same segment, short pages would starve the others.
    if (!turns_.empty()) {
        std::ranges::rotate(turns_, turns_.begin() + static_cast<std::ptrdiff_t>((mixed >> 32) % turns_.size()));
    }
    co_return ok();
}

Task<Result<std::int64_t>> Cursor::first_wanted(SegmentId segment) {
    client::SegmentQuestions questions{client_};
    MR_CO_TRY(const std::int64_t index,
              co_await questions.attribute(position_.stream, segment, stored_attribute(StoredFigure::kPartition)));
    if (index != partition) co_return INT64_MAX;
    co_return co_await questions.attribute(position_.stream, segment,
                                           RecordLookup{RecordLookup::kPosition, first_record}.attribute());
}

Task<Result<void>> Cursor::look(SegmentId segment, Result<wire::StreamSegmentInfo> info) {
    client::SegmentQuestions questions{client_};
    if (info && partition && position_.offsets.at(segment) < info->write_offset) {
        MR_CO_TRY(const std::int64_t wanted, co_await first_wanted(segment));
        position_.offsets.at(segment) = std::clamp(wanted, position_.offsets.at(segment), info->write_offset);
    }
    // Only a read learns whether a topic's records were deleted before the reader began.
    if (info && position_.partition_starts.empty()) {
        MR_CO_TRY(const std::int64_t first,
                  co_await questions.first_position(position_.stream, segment, info->start_offset,
                                                    position_.offsets.at(segment)));
        // The segment may have been truncated again since the first answer.
        const std::int64_t offset = std::max(position_.offsets.at(segment), std::min(first, info->start_offset));
        if (std::exchange(position_.offsets.at(segment), offset) < offset) truncated_ = true;
    }
    co_return learn(segment, info);
}

Result<void> Cursor::learn(SegmentId segment, const Result<wire::StreamSegmentInfo>& info) {
    Reading& reading = reading_.at(segment);
    std::int64_t& offset = position_.offsets.at(segment);
    if (!info) {
        if (!info.error().is(ErrorCode::kNotFound)) return info.error();
        reading.end = offset;
        reading.sealed = reading.gone = true;
        return ok();
    }
    MR_TRY_VOID(client::check_end("the position", *info, offset));

    if (only && segment != *only) offset = info->write_offset;
    reading.end = info->write_offset;
    reading.sealed = info->is_sealed;
    return ok();
}

bool Cursor::is_idle(SegmentId segment) const {
    const Reading& reading = reading_.at(segment);
    return !reading.sealed && reading.end == position_.offsets.at(segment);
}

bool Cursor::has_work() const {
    return failed_ || !std::ranges::all_of(turns_, [this](SegmentId segment) { return is_idle(segment); });
}

Task<Result<std::vector<StoredEvent>>> Cursor::read(SegmentId segment, std::size_t events_max, std::size_t bytes_max) {
    Reading& reading = reading_.at(segment);
    client::SegmentQuestions questions{client_};
    if (!reading.end) {
        Result<wire::StreamSegmentInfo> info = co_await questions.info(position_.stream, segment);
        MR_CO_TRY_VOID(co_await look(segment, std::move(info)));
    }
    const std::int64_t begin = position_.offsets.at(segment);
    const auto unread = static_cast<std::size_t>(*reading.end - begin);
    std::vector<StoredEvent> events;
    if (unread == 0) co_return events;
    const std::size_t needed = filter ? bytes_max : std::max(kWindowBytesMin, events_max * usual_event_bytes_);
    const std::size_t size = std::min({unread, bytes_max, needed});
    if (filter) {
        client::SegmentQuestions own{client_};
        const auto sparse = co_await own.sparse(position_.stream, segment, begin, *reading.end, size,
                                                wire::ReadForm::kStrict, &*filter);
        if (!sparse && !was_removed(sparse.error())) co_return sparse.error();
        if (sparse) events = events_in_sparse(segment, *sparse, events_max, size);
        if (sparse && (!events.empty() || sparse->frames.empty())) co_return events;
    }
    auto bytes =
        co_await questions.records(position_.stream, segment, begin, begin + static_cast<std::int64_t>(size), size);
    // An accepted loss is a gap in the middle of a segment, and the events before it remain.
    if (!bytes && questions.gap().from > begin)
        bytes = co_await questions.records(position_.stream, segment, begin, questions.gap().from, size);
    if (!bytes && bytes.error().is(ErrorCode::kTruncated) && questions.gap().from == begin) {
        const auto sparse =
            co_await questions.sparse(position_.stream, segment, begin, *reading.end, size, wire::ReadForm::kStrict);
        if (sparse) co_return events_in_sparse(segment, *sparse, events_max, size);
        bytes = sparse.error();
    }
    if (!bytes) {
        if (!was_removed(bytes.error())) co_return bytes.error();
        if (questions.gap().from == begin && questions.gap().to > begin) {
            position_.offsets.at(segment) = questions.gap().to;
            if (!wire::was_deleted_before(questions.gap().deletion_note, position_.partition_starts)) truncated_ = true;
        }
        reading.end.reset();
        co_return events;
    }
    const std::size_t got = bytes->size();
    bytes_read_ += got;
    events = events_in_window(Bytes{std::move(*bytes)}, segment, begin, *reading.end, events_max);
    // The window has passed its size by a large head. The caller has reserved no memory for that yet.
    if (!events.empty() && got > 2 * size + kWindowExcessBytes) unpin(events, size);
    if (!events.empty()) co_return events;
    co_return Error{ErrorCode::kFailedPrecondition,
                    "no event begins at offset " + std::to_string(begin) + " of segment " +
                        segment_name(position_.stream, segment) +
                        ": this is a byte stream, or the server was restored from an older copy"};
}

std::vector<StoredEvent> Cursor::events_in_sparse(SegmentId segment, const client::SegmentQuestions::Sparse& sparse,
                                                  std::size_t events_max, std::size_t size) {
    Reading& reading = reading_.at(segment);
    std::int64_t& offset = position_.offsets.at(segment);
    bytes_read_ += std::max(sparse.frames.size(), filter ? size : 0);
    std::vector<StoredEvent> events = events_in_window(sparse.frames, segment, offset, *reading.end, events_max, true);
    if (sparse.frames.empty()) offset = sparse.next;
    if (events.empty() || !filter) return events;
    if (events.size() < events_max && sparse.next > offset) reading.gap = {end_of_event(events.back()), sparse.next};
    if (sparse.frames.size() > 2 * size + kWindowExcessBytes) unpin(events, size);
    return events;
}

// A round waits for all its segments, and the stores cannot hold an extent of long-term storage for any number of
// them. So only the backlogs that are the most laps behind take turns. The next page's cursor chooses the same ones.
std::vector<SegmentId> Cursor::take_round(std::size_t segments_max) {
    using Rank = std::pair<std::int64_t, SegmentId>;
    const auto rank_of = [this](SegmentId segment) -> std::optional<Rank> {
        const std::int64_t offset = position_.offsets.at(segment);
        const std::int64_t end = reading_.at(segment).end.value_or(offset);
        if (end - offset <= kBacklogBytes) return std::nullopt;
        return Rank{offset / kLapBytes - end / kLapBytes, segment};
    };
    std::set<Rank> chosen;
    for (const SegmentId segment : turns_) {
        if (const auto rank = rank_of(segment)) chosen.insert(*rank);
        if (chosen.size() > kBacklogsAtOnce) chosen.erase(std::prev(chosen.end()));
    }
    std::vector<SegmentId> round;
    for (std::size_t left = turns_.size(); left > 0 && round.size() < segments_max; --left) {
        const SegmentId segment = turns_.front();
        turns_.pop_front();
        if (const auto rank = rank_of(segment); rank && !chosen.contains(*rank))
            turns_.push_back(segment);
        else
            (is_idle(segment) ? idle_ : round).push_back(segment);
    }
    return round;
}

Task<Result<std::vector<StoredEvent>>> Cursor::peek(std::size_t events_max, std::size_t bytes_max) {
    if (failed_) co_return *failed_;
    const std::size_t window = filter ? std::min(bytes_max, kFilteredWindowBytesMin) : kWindowBytesMin;
    const std::vector<SegmentId> round = take_round(std::min(events_max, bytes_max / window));
    std::vector<std::vector<StoredEvent>> found(round.size());
    const auto read_one = [&](std::size_t i) -> Task<Result<void>> {
        MR_CO_TRY(found[i], co_await read(round[i], (events_max - 1) / round.size() + 1, bytes_max / round.size()));
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, round.size(), read_one, kLooksAtOnce));
    std::size_t longest = 0;
    for (std::size_t i = 0; i < round.size(); ++i) {
        longest = std::max(longest, found[i].size());
        const Reading& reading = reading_.at(round[i]);
        if (reading.sealed && reading.end == position_.offsets.at(round[i])) {
            MR_CO_TRY_VOID(co_await leave(round[i]));
        } else {
            turns_.push_back(round[i]);
        }
    }
    std::vector<StoredEvent> events;
    std::size_t bytes = 0;
    for (std::size_t turn = 0; turn < longest; ++turn) {
        for (std::vector<StoredEvent>& of_one : found) {
            if (turn >= of_one.size() || events.size() == events_max) continue;
            bytes += of_one[turn].size + std::max(of_one[turn].head_size, wire::kEventHeaderBytes);
            events.push_back(std::move(of_one[turn]));
        }
    }
    if (!events.empty()) usual_event_bytes_ = bytes / events.size() + 1;
    co_return events;
}

Task<Result<void>> Cursor::leave(SegmentId segment) {
    client::ControllerClient& controller = client_.controller;
    MR_CO_TRY(auto successors, co_await controller.successors(position_.stream, segment, controller.normally()));
    if (reading_.at(segment).gone) {
        // A truncation removes only segments that have successors.
        if (successors.empty()) {
            co_return Error{ErrorCode::kNotFound, "stream " + position_.stream.to_string() + " was deleted"};
        }
        MR_CO_TRY(const bool is_finished,
                  co_await client::ended_at(client_, position_.stream, segment, position_.offsets.at(segment)));
        if (!is_finished) truncated_ = true;
    }
    reading_.erase(segment);
    std::vector<client::SegmentGraph::Next> next;
    for (client::Successor& one : successors) next.push_back({one.segment.id, std::move(one.predecessors)});
    const client::SegmentGraph::Change change = graph_->ended(segment, next);
    for (const SegmentId forgotten : change.forget) position_.offsets.erase(forgotten);
    for (const SegmentId begun : change.begin) {
        position_.offsets[begun] = 0;
        reading_[begun];
        turns_.push_back(begun);
    }
    co_return ok();
}

Task<Result<bool>> Cursor::fill(StoredEvent& event, std::size_t bytes) {
    const std::int64_t begin = event.offset + static_cast<std::int64_t>(wire::kEventHeaderBytes);
    client::SegmentQuestions questions{client_};
    Result<ByteBuffer> data = ByteBuffer{};
    if (event.lacks(0)) {
        data = co_await questions.records(position_.stream, event.segment, event.offset, begin, event.head_size);
        if (data && (data->size() != event.head_size || !wire::parse_record_head(data->view())))
            co_return Error{ErrorCode::kUnavailable, "a record has changed between two reads; try again"};
        if (data) event.head = Bytes{std::move(*data)};
    }
    if (data)
        data =
            co_await questions.bytes(position_.stream, event.segment, begin, begin + static_cast<std::int64_t>(bytes));
    if (!data && !was_removed(data.error())) co_return data.error();
    if (data) {
        event.data = Bytes{std::move(*data)};
    } else {
        reading_.at(event.segment).end.reset();
    }
    co_return data.ok();
}

void Cursor::take(const StoredEvent& event) {
    const auto [from, to] = reading_.at(event.segment).gap;
    position_.offsets.at(event.segment) = end_of_event(event) == from ? to : end_of_event(event);
}

void Cursor::watch() {
    if (!has_work()) {
        idle_.insert(idle_.end(), turns_.begin(), turns_.end());
        turns_.clear();
    }
    for (const SegmentId segment : std::exchange(idle_, {})) {
        reading_.at(segment).watchers = tails_.watch(position_.stream, segment, position_.offsets.at(segment), *this);
    }
}

void Cursor::on_change(SegmentId segment, const Result<wire::StreamSegmentInfo>& info) {
    reading_.at(segment).watchers = nullptr;
    if (const Result<void> learnt = learn(segment, info); !learnt) failed_ = learnt.error();
    turns_.push_back(segment);
    changed.notify_all();
}

}  // namespace millrace::server::events
