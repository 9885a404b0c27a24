// SPDX-License-Identifier: Apache-2.0
//
// The routes that read events: a page, or server-sent events without end.
#include "common/base/text.h"
#include "common/model/topic.h"
#include "server/events/cursor.h"
#include "server/os/wall_time.h"
#include "server/rest/decoded_events.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

using events::EventView;
using events::StoredEvent;

// The event loop works on at most this much between two waits.
constexpr std::size_t kPageRoundBytes = 256 * 1024;
constexpr std::size_t kPageRoundBytesMin = 4 * 1024;
constexpr std::size_t kRoundEventsMax = 2048;
// A page ends early at any of these.
constexpr std::size_t kPageBytes = 4 * 1024 * 1024;
constexpr std::size_t kScannedBytes = 16 * 1024 * 1024;
constexpr std::chrono::seconds kPageTime{2};
// The number of running requests bounds the memory of pages up to this size.
constexpr std::size_t kUnreservedPageBytes = 512 * 1024;

// A follower holds one round of events and the text of about as much. More needs a reservation.
constexpr std::size_t kFollowRoundBytes = 32 * 1024;
constexpr std::size_t kFollowRoundEvents = 256;
constexpr std::size_t kUnreservedBytes = 2 * kFollowRoundBytes;
// A byte can take six in JSON, and the event itself stays in memory meanwhile.
constexpr std::size_t kReservedPerByte = 8;
// This many segments take about as much memory as a round.
constexpr std::size_t kSegmentsPerFollower = 200;
// Proxies close connections that are silent for 30 seconds or more.
constexpr std::chrono::seconds kHeartbeat{15};
// A follower sends nothing on credentials that were last checked longer ago.
constexpr std::chrono::milliseconds kLoginCheckEvery{500};
constexpr std::string_view kEndId = "end";

struct Start {
    std::string from;    // as a cursor takes it
    std::string remark;  // names the zone of a time that had none
};

// Takes the times that the command line takes.
Result<Start> start_of(const Call& call, const std::string& usual) {
    const std::string from = call.query.contains("from") ? call.text("from") : usual;
    if (parse_number<std::int64_t>(from) || from.find('/') != from.npos) return Start{from, ""};
    const Result<ParsedTime> parsed = parse_time(from, Instant{std::chrono::milliseconds{call.now_ms()}});
    if (parsed) {
        return Start{std::to_string(std::max<std::int64_t>(0, parsed->time.time_since_epoch().count())),
                     parsed->remark};
    }
    // No position begins with a digit.
    if (from.find_first_of("0123456789") != 0) return Start{from, ""};
    return bad_input("from: " + parsed.error().detail() +
                     (from.find(' ') == from.npos ? "" : ". In a URL, write + as %2B"));
}

// The text of one event can have 48 MiB, so this avoids a second copy of it.
void append_text(std::string& to, std::string text) {
    if (text.size() <= std::max(to.size(), kUnreservedBytes)) {
        to.append(text);
        return;
    }
    text.insert(0, to);
    to = std::move(text);
}

class Follower {
public:
    Follower(Call& call, EventView view, bool batches)
        : transfer_{std::move(*call.transfer)}, call_{call}, view_{std::move(view)}, batches_{batches} {
        call_.transfer = &transfer_;
        cursor_.admit = [this](std::size_t segments) { return weigh(segments); };
        if (!view_.key.empty()) cursor_.filter = wire::RecordFilter::of_key(view_.key);
    }

    Task<Result<void>> open(Start start) {
        remark_ = std::move(start.remark);
        MR_CO_TRY_VOID(place_.weigh(1));
        MR_CO_TRY_VOID(co_await cursor_.open(std::move(start.from)));
        MR_CO_TRY_VOID(events::position_text(cursor_.position()));
        co_return weigh();
    }

    Task<void> run(telemetry::HttpOutlet& outlet) {
        place_.attach(&outlet);
        outlet.on_end = [this] { cursor_.changed.notify_all(); };
        const Result<void> followed = co_await follow(outlet);
        if (!followed) {
            // The client connects again, and then gets the status if the error is final.
            out_ += "event: failure\ndata: " + transfer_.pace.reply_for(with_remedy(followed.error())).body + "\n";
            co_await place_.send(out_);
        }
        place_.attach(nullptr);
    }

private:
    static Error with_remedy(const Error& error) {
        if (!error.is(ErrorCode::kUnauthenticated)) return error;
        return {error.code(),
                error.detail() + "; follow again with fresh credentials, and with from set to the last id"};
    }

    void plan_check() {
        const Clock& clock = call_.client.runtime.clock;
        expires_at_ = MonotonicTime::max();
        if (call_.caller && call_.caller->expires && *call_.caller->expires > clock.wall_now()) {
            const std::chrono::milliseconds left = *call_.caller->expires - clock.wall_now();
            expires_at_ = clock.now() + std::min<std::chrono::milliseconds>(left, 2 * kHeartbeat);
        }
        check_at_ = std::min<MonotonicTime>(expires_at_, clock.now() + kLoginCheckEvery);
    }

    // The session may go on with the same user's other credentials.
    Task<Result<void>> check_login() {
        Clock& clock = call_.client.runtime.clock;
        if (!call_.caller || clock.now() < check_at_) co_return ok();
        Result<auth::Identity> caller = co_await transfer_.log_in();
        plan_check();
        // The user's other tokens keep the session alive, so nothing else would end a token that is never checked.
        if (!caller && (call_.caller->expires || !caller.error().is(ErrorCode::kUnavailable))) co_return caller.error();
        if (caller) call_.caller = std::move(*caller);
        co_return check_transfer(call_, Permission::kRead);
    }

    Result<void> weigh(std::size_t segments) { return place_.weigh(1 + segments / kSegmentsPerFollower); }
    Result<void> weigh() { return weigh(cursor_.position().offsets.size()); }

    Task<Result<void>> follow(telemetry::HttpOutlet& outlet) {
        Clock& clock = call_.client.runtime.clock;
        out_ = "retry: 1000\n";
        MR_CO_TRY_VOID(add_truncation());
        // With this id, a client that began at the tail resumes from here.
        const Json first = remark_.empty() ? Json::object() : Json{{"remark", std::exchange(remark_, {})}};
        MR_CO_TRY_VOID(add_message("position", first.dump()));
        plan_check();
        while (!outlet.ended()) {
            MR_CO_TRY_VOID(co_await check_login());
            // A truncation can move the position while there is nothing to read.
            MR_CO_TRY_VOID(add_truncation());
            if (!out_.empty()) MR_CO_TRY_VOID(co_await flush());
            if (cursor_.ended()) {
                out_ = "event: end\nid: " + std::string{kEndId} + "\ndata: {}\n\n";
                co_return co_await flush();
            }
            cursor_.watch();
            if (clock.now() >= sent_at_ + kHeartbeat) {
                // The position moves without events if a filter drops them, or if the stream scales.
                MR_CO_TRY_VOID(add_message("position", "{}"));
            } else if (cursor_.has_work()) {
                MR_CO_TRY_VOID(co_await add_round());
            } else {
                co_await cursor_.changed.wait_until(clock, std::min<MonotonicTime>(sent_at_ + kHeartbeat, expires_at_));
            }
        }
        co_return ok();
    }

    Task<Result<void>> add_round() {
        MR_CO_TRY(std::vector<StoredEvent> round, co_await cursor_.peek(kFollowRoundEvents, kFollowRoundBytes));
        MR_CO_TRY_VOID(weigh());
        MR_CO_TRY_VOID(add_truncation());
        ShownEvents shown{call_, view_, round, kFollowRoundBytes};
        for (StoredEvent& event : round) {
            if (const std::size_t needed = view_.bytes_needed(event); event.lacks(needed)) {
                MR_CO_TRY_VOID(co_await reserve(kReservedPerByte * (event.head_size + needed)));
                MR_CO_TRY(const bool is_there, co_await cursor_.fill(event, needed));
                if (!is_there) break;
            }
            MR_CO_TRY(std::string line, co_await shown.line_of(event));
            if (const std::size_t size = line.size(); size > kUnreservedBytes && !place_.has_reserved()) {
                // Decoding can turn a few bytes into many. A follower must not hold them while it waits.
                std::string{}.swap(line);
                MR_CO_TRY_VOID(co_await reserve(2 * size));
                MR_CO_TRY(line, co_await shown.line_of(event));
            }
            cursor_.take(event);
            event.head = event.data = {};
            if (!line.empty() && batches_)
                append_text(batch_.append(batch_.empty() ? "[" : ","), std::exchange(line, {}));
            if (!line.empty()) MR_CO_TRY_VOID(add_message("", std::move(line)));
            if (place_.has_reserved() || out_.size() + batch_.size() >= kFollowRoundBytes) {
                MR_CO_TRY_VOID(co_await flush());
                co_await yield();
            }
        }
        if (!batch_.empty() || place_.has_reserved()) co_return co_await flush();
        co_return ok();
    }

    Result<void> add_truncation() { return cursor_.take_truncated() ? add_message("truncated", "{}") : ok(); }

    // Each message has the whole position, because a connection can break after any of them.
    Result<void> add_message(std::string_view type, std::string data) {
        MR_TRY(const std::string id, events::position_text(cursor_.position()));
        if (!type.empty()) out_.append("event: ").append(type).append("\n");
        append_text(out_.append("id: ").append(id).append("\ndata: "), std::move(data));
        out_.append("\n\n");
        return ok();
    }

    static Error client_left() { return {ErrorCode::kClosed, "the connection has ended"}; }

    Task<Result<void>> reserve(std::size_t bytes) {
        MR_CO_TRY_VOID(co_await flush());
        if (!co_await place_.reserve(bytes)) co_return client_left();
        co_return ok();
    }

    Task<Result<void>> flush() {
        if (!batch_.empty()) MR_CO_TRY_VOID(add_message("", std::exchange(batch_, {}) + "]"));
        std::string{}.swap(batch_);
        if (!out_.empty()) sent_at_ = call_.client.runtime.clock.now();
        if (!co_await place_.send(out_)) co_return client_left();
        co_return ok();
    }

    Transfer transfer_;
    Call call_;
    const EventView view_;
    const bool batches_;
    Followers::Place place_{transfer_.followers,
                            {call_.scope(), call_.caller ? std::string{call_.caller->name()} : ""}};
    events::Cursor cursor_{call_.client, transfer_.lease.session.tails, call_.stream()};
    std::string batch_;  // the events taken since the last message
    std::string out_;
    std::string remark_;
    MonotonicTime sent_at_;
    MonotonicTime check_at_;
    MonotonicTime expires_at_;  // of the bearer token
};

// Fills one page. Under a limit on reads, it takes turns with the scope's other pages, and ends early.
class PageReader {
public:
    PageReader(Call& call, EventView view, std::size_t limit) : call_{call}, view_{std::move(view)}, wanted_{limit} {}

    Answer read(Start start) {
        MR_CO_TRY(cursor_.only, segment_in(call_));
        if (!view_.key.empty()) cursor_.filter = wire::RecordFilter::of_key(view_.key);
        if (call_.query.contains("partition") || call_.query.contains("record")) {
            MR_CO_TRY(const client::StreamKind kind, co_await call_.client.controller.kind(call_.stream()));
            if (kind.topic.empty()) co_return bad_input("only a topic has partitions");
            MR_CO_TRY(cursor_.partition, call_.number("partition", 0, kMaxPartitions - 1, std::nullopt));
            MR_CO_TRY(cursor_.first_record, call_.number("record", 0, kAnyNumber, 0));
        }
        MR_CO_TRY_VOID(co_await cursor_.open(std::move(start.from)));
        // A store sends an eighth of a second's budget at a time.
        const std::size_t round_bytes =
            std::clamp<std::uint64_t>(pace_.limit(kRead) / 8, kPageRoundBytesMin, kPageRoundBytes);
        // The first round may wait long, because an empty page is of no use.
        enough_at_ = ends_at_ - call_.transfer->time / 4;
        for (bool is_first = true; cursor_.has_work() && (is_first || !is_enough()); is_first = false) {
            if (!co_await pace_.take_read(round_bytes, enough_at_)) {
                if (is_first) refusal_ = pace_.refusal(kRead, "try again, or follow the stream");
                break;
            }
            if (is_first)
                enough_at_ =
                    clock_.now() + std::min<std::chrono::nanoseconds>(kPageTime, (ends_at_ - clock_.now()) / 2);
            const std::size_t events_max = view_.filters() ? kRoundEventsMax : std::min(wanted_, kRoundEventsMax);
            Result<std::vector<StoredEvent>> round = co_await cursor_.peek(events_max, round_bytes);
            pace_.settle_read(round_bytes, cursor_.take_bytes_read());
            MR_CO_TRY_VOID(round);
            MR_CO_TRY_VOID(co_await add_round(*round));
        }
        if (refusal_) co_return std::move(*refusal_);
        MR_CO_TRY(const std::string position, events::position_text(cursor_.position()));
        Json rest{{"position", position},
                  {"at_tail", !cursor_.has_work()},
                  {"ended", cursor_.ended()},
                  {"truncated", cursor_.take_truncated()},
                  {"scanned", scanned_}};
        if (!start.remark.empty()) rest["remark"] = start.remark;
        body_.append("],").append(rest.dump(), 1);
        co_return json_text_reply(std::move(body_));
    }

private:
    static constexpr limits::Limit kRead = limits::Limit::kRead;

    bool is_enough() const {
        return wanted_ == 0 || body_.size() >= kPageBytes || scanned_bytes_ >= kScannedBytes ||
               clock_.now() >= enough_at_;
    }

    Task<Result<void>> add_round(std::vector<StoredEvent>& round) {
        ShownEvents shown{call_, view_, round};
        for (StoredEvent& event : round) {
            const std::size_t needed = view_.bytes_needed(event);
            // Most events need no reservation, and no further call.
            if (event.lacks(needed) || body_.size() + kReservedPerByte * (event.head_size + needed) > reserved_) {
                MR_CO_TRY(const bool is_there, co_await load(event, needed));
                if (!is_there) break;
            }
            MR_CO_TRY(std::string line, co_await shown.line_of(event));
            cursor_.take(event);
            ++scanned_;
            scanned_bytes_ += std::exchange(event.head, {}).size() + std::exchange(event.data, {}).size();
            if (!line.empty()) {
                append_text(body_.append(body_.ends_with('[') ? "" : ","), std::move(line));
                --wanted_;
            }
            if (is_enough()) break;
        }
        co_return ok();
    }

    // Reserves memory for the event, and reads its missing bytes. Returns false if the round ends before it.
    Task<Result<bool>> load(StoredEvent& event, std::size_t needed) {
        if (!event.lacks(needed)) co_return co_await reserve(bytes_to_show(event), scanned_ == 0);
        if (!co_await await_rate(needed + event.head_size - event.head.size())) {
            wanted_ = 0;
            co_return false;
        }
        // Only the bytes tell how long their text is. This guess suits all but control characters.
        for (std::size_t cost = 3 * needed + kReservedPerByte * event.head_size;
             co_await reserve(cost, scanned_ == 0);) {
            MR_CO_TRY(const bool is_there, co_await cursor_.fill(event, needed));
            if (!is_there) co_return false;
            cost = bytes_to_show(event);
            if (co_await try_reserve(cost, std::nullopt)) co_return true;
            // A page must not hold the event while it waits.
            event.head = event.data = {};
        }
        co_return false;
    }

    // Returns false if the page ends here. Only an empty page may wait, because a shorter one serves as well.
    Task<bool> reserve(std::size_t bytes, bool may_wait) {
        const MonotonicTime until = ends_at_ - call_.transfer->time / 4;
        const Result<void> held = co_await try_reserve(bytes, may_wait ? std::optional{until} : std::nullopt);
        if (held) co_return true;
        wanted_ = 0;
        if (may_wait) refusal_ = error_reply(429, held.error().detail());
        co_return false;
    }

    Task<Result<void>> try_reserve(std::size_t bytes, std::optional<MonotonicTime> wait_until) {
        if (body_.size() + bytes <= reserved_) co_return ok();
        // The margin spares the next small events a call.
        const std::size_t total = body_.size() + bytes + kUnreservedBytes;
        MR_CO_TRY_VOID(co_await call_.transfer->ticket->hold_reply(total, wait_until));
        reserved_ = total;
        co_return ok();
    }

    // Returns false if the page ends before an event of this size.
    Task<bool> await_rate(std::size_t bytes) {
        const std::chrono::duration<double> delay = pace_.delay_after(kRead, bytes);
        if (delay > call_.transfer->time * 9 / 10) {
            if (scanned_ > 0) co_return false;
            refusal_ =
                error_reply(400, pace_.name(kRead) + ", so a page cannot read the next event's " + with_commas(bytes) +
                                     " bytes in time; follow the stream, or cut the event with max_bytes");
            co_return false;
        }
        const MonotonicTime last =
            ends_at_ - call_.transfer->time / 10 - std::chrono::round<std::chrono::nanoseconds>(delay);
        if (scanned_ > 0 && last < clock_.now()) co_return false;
        if (co_await pace_.take_read(bytes, scanned_ > 0 ? std::min(last, enough_at_) : last)) co_return true;
        if (scanned_ == 0) refusal_ = pace_.refusal(kRead, "try again, or follow the stream");
        co_return false;
    }

    Call& call_;
    const EventView view_;
    std::size_t wanted_;
    Clock& clock_ = call_.client.runtime.clock;
    Pace& pace_ = call_.transfer->pace;
    const MonotonicTime ends_at_ = call_.transfer->ends_at;
    events::Cursor cursor_{call_.client, call_.transfer->lease.session.tails, call_.stream()};
    MonotonicTime enough_at_;
    std::string body_ = "{\"events\":[";
    std::size_t reserved_ = kUnreservedPageBytes;
    std::size_t scanned_ = 0;
    std::size_t scanned_bytes_ = 0;
    std::optional<HttpResponse> refusal_;
};

}  // namespace

Result<EventView> view_of(const Call& call) {
    using enum EventView::Format;
    MR_TRY(const std::size_t format, choice_in(call, "format", {"text", "json", "base64"}));
    MR_TRY(const std::int64_t bytes_max, call.number("max_bytes", 0, EventView::kBytesMax, EventView::kBytesMax));
    MR_TRY(const bool decodes, flag_in(call, "decode"));
    MR_TRY(const schema::Dialect dialect, dialect_in(call, decodes, "decode=true"));
    MR_TRY(const bool strips_length, strips_length_in(call, decodes));
    MR_TRY(auto where, events::FieldFilter::parse(call.text("where")));
    MR_TRY(std::string key, key_in(call));
    return EventView{std::array{kText, kJson, kBase64}.at(format),
                     static_cast<std::size_t>(bytes_max),
                     decodes,
                     call.text("contains"),
                     {dialect, strips_length},
                     std::move(where),
                     std::move(key)};
}

// JSON spells a control character in six bytes, and base64 adds a third.
std::size_t bytes_to_show(const StoredEvent& event) {
    const std::size_t for_head = kReservedPerByte * event.head_size;
    if (event.data.size() <= kShownInlineBytes) return for_head + kReservedPerByte * event.data.size();
    std::size_t escapes = 0;
    for (const char byte : as_text(event.data)) {
        const bool is_short = byte == '"' || byte == '\\' || byte == '\n';
        escapes += is_short ? 1 : static_cast<unsigned char>(byte) < 0x20 ? 5 : 0;
    }
    return for_head + 2 * event.data.size() + std::max(escapes, event.data.size() / 3);
}

Answer read_page(Call& call) {
    MR_CO_TRY_VOID(check_transfer(call, Permission::kRead));
    MR_CO_TRY(const EventView view, view_of(call));
    MR_CO_TRY_VOID(co_await check_stores_keys(call, view.key));
    MR_CO_TRY(const std::int64_t limit, call.number("limit", 1, 10'000, 100));
    MR_CO_TRY(Start start, start_of(call, "head"));
    PageReader reader{call, view, static_cast<std::size_t>(limit)};
    co_return co_await reader.read(std::move(start));
}

Answer follow_stream(Call& call) {
    MR_CO_TRY_VOID(check_transfer(call, Permission::kRead));
    MR_CO_TRY(EventView view, view_of(call));
    MR_CO_TRY_VOID(co_await check_stores_keys(call, view.key));
    MR_CO_TRY(const bool batches, flag_in(call, "batch"));
    Start start{std::exchange(call.transfer->last_event_id, {}), ""};
    if (start.from.empty()) {
        MR_CO_TRY(start, start_of(call, "tail"));
    }
    // This status stops an EventSource.
    if (start.from == kEndId) co_return no_content();
    call.query.clear();
    const auto follower = std::make_shared<Follower>(call, std::move(view), batches);
    const Result<void> opened = co_await follower->open(std::move(start));
    if (!opened && opened.error().is(ErrorCode::kNoSpace)) co_return error_reply(429, opened.error().detail());
    MR_CO_TRY_VOID(opened);
    HttpResponse response{.content_type = std::string{kEventStreamType}, .body = {}};
    // Asks a proxy to pass each message on at once.
    response.headers.emplace_back("X-Accel-Buffering", "no");
    response.stream = [follower](telemetry::HttpOutlet& outlet) { return follower->run(outlet); };
    co_return response;
}

}  // namespace millrace::server::rest
