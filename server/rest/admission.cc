// SPDX-License-Identifier: Apache-2.0
#include "server/rest/admission.h"

#include "server/rest/body_form.h"

namespace millrace::server::rest {
namespace {

// The number of admitted requests bounds the memory of these.
constexpr std::size_t kSmallBodyBytes = 16 * 1024;
constexpr std::size_t kSmallReplyBytes = 64 * 1024;

HttpResponse entry_refusal(const Error& error) {
    const int status = error.is(ErrorCode::kTooLarge)      ? 413
                       : error.is(ErrorCode::kUnsupported) ? 415
                       : error.is(ErrorCode::kTimedOut)    ? 408
                       : error.is(ErrorCode::kNoSpace)     ? 429
                                                           : 400;
    HttpResponse response = error_reply(status, error.detail());
    if (status == 415) response.headers.emplace_back("Accept-Encoding", "gzip, deflate, zstd");
    return response;
}

}  // namespace

void Admission::close() {
    for (events::Shares* const shares : {&places_, &appends_, &unpacking_, &replies_, &bodies_, &batches_})
        shares->close();
}

// More requests at once than the scope may make in a second would only delay each other until all time out. Appends
// share their blocks, so they have no such ceiling.
Admission::Ticket::Ticket(Admission& all, events::Owner owner_in, Pace pace_in, Lane lane)
    : owner{std::move(owner_in)},
      pace{std::move(pace_in)},
      all_{all},
      lane_{lane},
      admitted_{all.admitted_, owner},
      body_{all.bodies_, owner},
      batch_{all.batches_, owner},
      place_{lane == Lane::kAppends ? all.appends_ : all.places_, owner,
             lane == Lane::kAppends ? SIZE_MAX : pace.limit(limits::Limit::kRequests)} {}

Error Admission::Ticket::no_share(const std::string& what, const std::string& remedy) const {
    const std::string whose = owner.user.empty() ? "this scope" : "this scope or user";
    return {ErrorCode::kNoSpace, pace.with_cause(what + ", and " + whose + " gets no more now; " + remedy)};
}

Error Admission::Ticket::no_memory(const std::string& what, const events::Shares& shares) const {
    return no_share(
        "the " + what + " of all running requests are limited to " + std::to_string(shares.limit() >> 20) + " MiB",
        "try again, or raise http-memory-bytes");
}

Task<Result<std::string>> Admission::Ticket::receive(telemetry::HttpCall& call, MonotonicTime until) {
    Clock& clock = all_.runtime_.clock;
    MR_CO_TRY(const BodyForm form,
              BodyForm::of(call.method == "POST" || call.method == "PUT" ? call.headers : Headers{}));
    // Bodies that waited with a part of their memory could block each other. So only a declared length waits.
    const std::size_t bytes_max = call.body.bytes_max();
    const std::uint64_t length = call.body.length().value_or(0);
    if (length > kSmallBodyBytes && length <= bytes_max) {
        if (!co_await body_.resize(length, clock, until)) co_return no_memory("bodies", all_.bodies_);
    }
    const auto has_room = [this](std::size_t bytes) -> Result<void> {
        if (bytes <= std::max(kSmallBodyBytes, body_.amount()) || body_.try_resize(bytes)) return ok();
        return no_memory("bodies", all_.bodies_);
    };
    MR_CO_TRY(std::string body, co_await call.body.read(has_room));
    if (form.is_plain()) co_return body;
    // One at a time, so that a scope fills neither the queue for `work_` nor its own memory with reservations.
    events::Shares::Grant turn{all_.unpacking_, owner, 1};
    until = clock.now() + call.time;
    if (!co_await turn.resize(1, clock, until))
        co_return no_share("the server unpacks one body of a scope at a time", "try again, or send plain bodies");
    if (!co_await batch_.resize(bytes_max, clock, until)) co_return no_memory("events", all_.batches_);
    const Permits::Permit permit = co_await all_.work_.take();
    MR_CO_TRY(body,
              co_await run_blocking(all_.runtime_.blocking, [&] { return form.open(std::move(body), bytes_max); }));
    batch_.shrink(body.size());
    co_return body;
}

Task<std::optional<std::string>> Admission::Ticket::enter(telemetry::HttpCall& call, bool is_event) {
    Clock& clock = all_.runtime_.clock;
    const auto refuse = [this](const Error& error) {
        refusal_ = entry_refusal(error);
        return std::nullopt;
    };
    // Followers limit themselves, but only once they have arrived.
    const bool counts = lane_ != Lane::kFollowers || !call.body.is_undeclared();
    if (counts && !admitted_.try_resize(1)) {
        co_return refuse(no_share(
            "the server holds at most " + std::to_string(all_.admitted_.limit()) + " requests at once", "try again"));
    }
    if ((call.method == "POST" || call.method == "PUT") && call.body.is_undeclared()) {
        if (co_await call.body.has_stray_bytes(is_event)) {
            refusal_ = error_reply(411, "the body needs the header Content-Length or Transfer-Encoding: chunked");
            co_return std::nullopt;
        }
    }
    Result<std::string> body = co_await receive(call, clock.now() + call.time);
    if (!body) co_return refuse(body.error());
    if (lane_ == Lane::kFollowers) co_return std::move(*body);
    if (co_await place_.resize(1, clock, clock.now() + call.time)) co_return std::move(*body);
    if (lane_ == Lane::kAppends) {
        co_return refuse(no_share("the server runs at most " + std::to_string(kAppendsMax) + " appends at once",
                                  "try again, or send batches"));
    }
    co_return refuse(no_share("the server runs at most " + std::to_string(all_.places_.limit()) + " requests at once",
                              "try again, or raise http-connections-max"));
}

Result<void> Admission::Ticket::hold_events(std::size_t bytes) {
    if (batch_.try_resize(bytes)) return ok();
    return no_memory("events", all_.batches_);
}

Task<Result<void>> Admission::Ticket::hold_reply(std::size_t bytes, std::optional<MonotonicTime> wait_until) {
    if (!reply_) reply_ = std::make_shared<events::Shares::Grant>(all_.replies_, owner);
    bytes = std::min(bytes, all_.replies_.limit());
    if (bytes <= reply_->amount()) co_return ok();
    if (!wait_until && reply_->try_resize(bytes)) co_return ok();
    if (wait_until) {
        // Replies that waited with a part of their memory could block each other.
        reply_->shrink(0);
        if (co_await reply_->resize(bytes, all_.runtime_.clock, *wait_until)) co_return ok();
    }
    co_return no_memory("replies", all_.replies_);
}

Task<void> Admission::Ticket::account_for(HttpResponse& response, MonotonicTime until) {
    if (response.body.size() <= kSmallReplyBytes) co_return;
    if (!co_await hold_reply(response.body.size(), until)) co_return;
    reply_->shrink(response.body.size());
    response.account = std::move(reply_);
}

}  // namespace millrace::server::rest
