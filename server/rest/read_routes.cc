// SPDX-License-Identifier: Apache-2.0
//
// The routes that read events: a page, or server-sent events without end.
#include "server/events/cursor.h"
#include "server/rest/registry_routes.h"
#include "server/rest/routes.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

using events::EventView;
using events::StoredEvent;

// The event loop works on at most this much between two waits.
constexpr std::size_t kPageRoundBytes = 256 * 1024;
constexpr std::size_t kRoundEventsMax = 2048;
constexpr std::size_t kShownInlineBytes = 64 * 1024;
// A page ends early at any of these.
constexpr std::size_t kPageBytes = 4 * 1024 * 1024;
constexpr std::size_t kScannedBytes = 16 * 1024 * 1024;
constexpr std::chrono::seconds kPageTime{2};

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
constexpr std::string_view kEndId = "end";

Result<EventView> view_of(const Call& call) {
    using enum EventView::Format;
    MR_TRY(const std::size_t format, choice_in(call, "format", {"text", "json", "base64"}));
    MR_TRY(const std::int64_t bytes_max, call.number("max_bytes", 0, EventView::kBytesMax, EventView::kBytesMax));
    MR_TRY(const bool decodes, flag_in(call, "decode"));
    return EventView{std::array{kText, kJson, kBase64}.at(format), static_cast<std::size_t>(bytes_max), decodes,
                     call.text("contains")};
}

Task<Result<std::string>> shown(Call& call, const EventView& view, const StoredEvent& event) {
    DecodedEvent decoded;
    if (view.decodes_this(event) && event.data.size() < event.size) {
        decoded.fault = "it is too large; use millrace read --decode";
    } else if (view.decodes_this(event)) {
        events::Session& session = call.transfer->lease.session;
        const Permits::Permit turn = co_await session.decoding.take();
        if (!session.decoder) session.decoder = std::make_shared<schema::EventDecoder>();
        const std::shared_ptr<schema::EventDecoder> decoder = session.decoder;
        MR_CO_TRY(decoded, co_await decode_event(call, *decoder, as_text(event.data)));
    }
    const auto show = [&] { return view.show(event, decoded.json, decoded.fault); };
    if (event.data.size() + decoded.json.size() <= kShownInlineBytes) co_return show();
    const Permits::Permit permit = co_await call.schema_work.take();
    co_return co_await run_blocking(call.client.runtime.blocking, show);
}

class Follower {
public:
    Follower(Call& call, EventView view, bool batches)
        : transfer_{std::move(*call.transfer)}, call_{call}, view_{std::move(view)}, batches_{batches} {
        call_.transfer = &transfer_;
        cursor_.admit = [this](std::size_t segments) { return weigh(segments); };
    }

    Task<Result<void>> open(std::string from) {
        MR_CO_TRY_VOID(place_.weigh(1));
        MR_CO_TRY_VOID(co_await cursor_.open(std::move(from)));
        MR_CO_TRY_VOID(events::position_text(cursor_.position()));
        co_return weigh();
    }

    Task<void> run(telemetry::HttpOutlet& outlet) {
        place_.attach(&outlet);
        outlet.on_end = [this] { cursor_.changed.notify_all(); };
        const Result<void> followed = co_await follow(outlet);
        if (!followed) {
            // The client connects again, and then gets the status if the error is final.
            out_ += "event: failure\ndata: " + error_reply(followed.error()).body + "\n";
            co_await place_.send(out_);
        }
        place_.attach(nullptr);
    }

private:
    Result<void> weigh(std::size_t segments) { return place_.weigh(1 + segments / kSegmentsPerFollower); }
    Result<void> weigh() { return weigh(cursor_.position().offsets.size()); }

    Task<Result<void>> follow(telemetry::HttpOutlet& outlet) {
        Clock& clock = call_.client.runtime.clock;
        out_ = "retry: 1000\n";
        MR_CO_TRY_VOID(add_truncation());
        // With this id, a client that began at the tail resumes from here.
        MR_CO_TRY_VOID(add_message("position", "{}"));
        while (!outlet.ended()) {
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
                co_await cursor_.changed.wait_until(clock, sent_at_ + kHeartbeat);
            }
        }
        co_return ok();
    }

    Task<Result<void>> add_round() {
        MR_CO_TRY(std::vector<StoredEvent> round, co_await cursor_.peek(kFollowRoundEvents, kFollowRoundBytes));
        MR_CO_TRY_VOID(weigh());
        MR_CO_TRY_VOID(add_truncation());
        for (StoredEvent& event : round) {
            if (const std::size_t needed = view_.bytes_needed(event); needed > event.data.size()) {
                MR_CO_TRY_VOID(co_await reserve(kReservedPerByte * needed));
                MR_CO_TRY(const bool is_there, co_await cursor_.fill(event, needed));
                if (!is_there) break;
            }
            MR_CO_TRY(std::string line, co_await shown(call_, view_, event));
            if (const std::size_t size = line.size(); size > kUnreservedBytes && !place_.has_reserved()) {
                // Decoding can turn a few bytes into many. A follower must not hold them while it waits.
                std::string{}.swap(line);
                MR_CO_TRY_VOID(co_await reserve(2 * size));
                MR_CO_TRY(line, co_await shown(call_, view_, event));
            }
            cursor_.take(event);
            event.data = {};
            if (!line.empty() && batches_) batch_.append(batch_.empty() ? "[" : ",").append(line);
            if (!line.empty() && !batches_) MR_CO_TRY_VOID(add_message("", line));
            std::string{}.swap(line);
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
    Result<void> add_message(std::string_view type, std::string_view data) {
        MR_TRY(const std::string id, events::position_text(cursor_.position()));
        if (!type.empty()) out_.append("event: ").append(type).append("\n");
        out_.append("id: ").append(id).append("\ndata: ").append(data).append("\n\n");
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
    Followers::Place place_{transfer_.followers, call_.caller ? std::string{call_.caller->name()} : ""};
    events::Cursor cursor_{call_.client, transfer_.lease.session.tails, call_.stream()};
    std::string batch_;  // the events taken since the last message
    std::string out_;
    MonotonicTime sent_at_;
};

}  // namespace

Answer read_page(Call& call) {
    MR_CO_TRY_VOID(
        check_transfer(call, Permission::kRead, {"from", "limit", "format", "decode", "max_bytes", "contains"}));
    MR_CO_TRY(const EventView view, view_of(call));
    MR_CO_TRY(const std::int64_t limit, call.number("limit", 1, 10'000, 100));
    events::Cursor cursor{call.client, call.transfer->lease.session.tails, call.stream()};
    MR_CO_TRY_VOID(co_await cursor.open(call.query.contains("from") ? call.text("from") : "head"));

    Clock& clock = call.client.runtime.clock;
    const MonotonicTime enough_at =
        clock.now() + std::min<std::chrono::nanoseconds>(kPageTime, (call.transfer->ends_at - clock.now()) / 2);
    std::string body = "{\"events\":[";
    auto wanted = static_cast<std::size_t>(limit);
    std::size_t scanned = 0;
    std::size_t scanned_bytes = 0;
    bool is_full = false;
    const auto is_enough = [&] {
        return wanted == 0 || body.size() >= kPageBytes || scanned_bytes >= kScannedBytes || clock.now() >= enough_at;
    };
    for (; !is_full && cursor.has_work(); is_full = is_enough()) {
        const std::size_t events_max = view.contains.empty() ? std::min(wanted, kRoundEventsMax) : kRoundEventsMax;
        MR_CO_TRY(std::vector<StoredEvent> round, co_await cursor.peek(events_max, kPageRoundBytes));
        for (StoredEvent& event : round) {
            if (const std::size_t needed = view.bytes_needed(event); needed > event.data.size()) {
                MR_CO_TRY(const bool is_there, co_await cursor.fill(event, needed));
                if (!is_there) break;
            }
            MR_CO_TRY(const std::string line, co_await shown(call, view, event));
            cursor.take(event);
            ++scanned;
            scanned_bytes += std::exchange(event.data, {}).size();
            if (!line.empty()) body.append(wanted-- == static_cast<std::size_t>(limit) ? "" : ",").append(line);
            if (is_enough()) break;
        }
    }
    MR_CO_TRY(const std::string position, events::position_text(cursor.position()));
    const Json rest{{"position", position},
                    {"at_tail", !cursor.has_work()},
                    {"ended", cursor.ended()},
                    {"truncated", cursor.take_truncated()},
                    {"scanned", scanned}};
    body.append("],").append(rest.dump(), 1);
    co_return json_text_reply(std::move(body));
}

Answer follow_stream(Call& call) {
    MR_CO_TRY_VOID(check_transfer(call, Permission::kRead,
                                  {"from", "batch", "format", "decode", "max_bytes", "contains", "access_token"}));
    MR_CO_TRY(EventView view, view_of(call));
    MR_CO_TRY(const bool batches, flag_in(call, "batch"));
    std::string from = std::exchange(call.transfer->last_event_id, {});
    // This status stops an EventSource.
    if (from == kEndId) co_return no_content();
    if (from.empty()) from = call.query.contains("from") ? call.text("from") : "tail";
    call.query.clear();
    const auto follower = std::make_shared<Follower>(call, std::move(view), batches);
    MR_CO_TRY_VOID(co_await follower->open(std::move(from)));
    HttpResponse response{.content_type = "text/event-stream", .body = {}};
    // Asks a proxy to pass each message on at once.
    response.headers.emplace_back("X-Accel-Buffering", "no");
    response.stream = [follower](telemetry::HttpOutlet& outlet) { return follower->run(outlet); };
    co_return response;
}

}  // namespace millrace::server::rest
