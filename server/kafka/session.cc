// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/session.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/binary.h"
#include "common/runtime/mutant.h"
#include "segmentstore/store/outlet.h"

namespace millrace::kafka::port {
namespace {

// Kafka's own limit. By default, franz-go and sarama may fill a Produce up to it, with a batch for each partition.
constexpr std::size_t kProduceBytesMax = 100 << 20;
// A Produce that more requests may join runs in time slices, as the other calls do.
constexpr std::size_t kUnslicedFramesMax = 8;

transport::ConnectionOptions connection_options(Loop& loop) {
    const segmentstore::SegmentStoreOptions& store = loop.shard.commons().options;
    transport::ConnectionOptions options;
    options.framing = transport::Framing::kLengthOnly;
    // Ordinary buffers may keep half of the budget, so a frame can count only on the other half.
    options.max_payload_bytes = std::clamp(store.received_bytes_max / 2 - transport::header_bytes(options.framing),
                                           wire::kMaxReceivedPayload, kProduceBytesMax);
    // A reply is queued in parts, and the session itself waits for room before each request.
    options.send_queue_bytes = std::size_t{1} << 30;
    options.first_frame_limit = store.first_frame_limit;
    options.frame_limit = store.incomplete_limit;
    options.write_limit = store.stall_limit;
    options.resources = &loop.shard.connections();
    return options;
}

Error unserved(const RequestHeader& header) {
    return {ErrorCode::kBadRequest, "the Kafka port does not serve version " + std::to_string(header.version) +
                                        " of call " + std::to_string(static_cast<int>(header.call)) + " (" +
                                        std::string{to_string(header.call)} + "), which the client '" +
                                        header.client_id.value_or("").substr(0, 80) +
                                        "' has sent; ApiVersions lists what it serves"};
}

}  // namespace

Session::Session(PortLoop& home, std::unique_ptr<ByteStream> stream, std::string listener)
    : home_{home},
      listener_{std::move(listener)},
      connection_{loop_.runtime, std::move(stream), connection_options(loop_)} {
    home_.port.metrics.connections.add(1);
    connection_.on_end([this] { stop_intake(); });
}

Session::~Session() { home_.port.metrics.connections.add(-1); }

Task<void> Session::run() {
    if (loop_.shared.options.authenticator != nullptr) {
        gate_.spawn(loop_.runtime.executor, [this]() -> Task<void> {
            if (const Result<void> valid = co_await login_.watch(); !valid) report(valid.error());
            if (!is_stopped_) end_after_drain();
        });
    }
    if (const Result<void> served = co_await serve_frames(); !served) report(served.error());
    end_after_drain();
    co_await gate_.close();
    home_.port.fetch_sessions.remove(fetches_.opened.lock());
    for (const auto& opened : shares_.opened) {
        if (auto session = opened.lock()) co_await end_share_session(home_.port, std::move(session));
    }
    co_await connection_.close();
}

void Session::report(const Error& error) {
    if (error.is(ErrorCode::kClosed) || error.is(ErrorCode::kUnavailable)) return;
    loop_.shard.report_bad_peer(connection_.peer(), Error{error}.while_doing("Kafka port"));
}

Task<Result<void>> Session::serve_frames() {
    while (!is_stopped_) {
        if (limits_.must_pause()) co_await limits_.pause();
        MR_CO_TRY(const transport::FrameRun frames, co_await connection_.receive_run());
        for (const transport::FrameView frame : frames) unread_.push_back(frames.share(frame.payload));
        while (!is_stopped_ && !unread_.empty()) {
            Bytes frame = std::move(unread_.front());
            unread_.pop_front();
            MR_CO_TRY_VOID(co_await begin(std::move(frame)));
        }
    }
    co_return ok();
}

Task<Result<void>> Session::begin(Bytes frame) {
    Result<Request> request = split_request(frame);
    const Service* const service = request ? find_service(request->header) : nullptr;
    const bool is_pipelined = service != nullptr && service->manner == Manner::kPipelined;
    if (!exchanges_.empty()) exchanges_.back().is_followed_ = true;
    // A bad frame waits too, so the requests before it get their replies.
    while (!is_stopped_ && !exchanges_.empty() && (!is_pipelined || !takes_another_produce() || is_full()))
        co_await changed_.wait();
    if (!replies_have_room()) MR_CO_TRY_VOID(co_await room_for_replies());
    if (is_stopped_) co_return ok();

    if (!is_pipelined && frame.size() > wire::kMaxReceivedPayload)
        co_return Error{ErrorCode::kTooLarge, "only a Produce request may have 16 MiB or more"};
    if (login_.awaits_bare_token()) {
        MR_CO_TRY(const std::string answer, co_await login_.take_token(std::move(frame)));
        ByteBuffer reply;
        BigEndianWriter{reply}.i32(static_cast<std::int32_t>(answer.size()));
        reply.append(as_bytes(answer));
        connection_.send(std::move(reply));
        co_return ok();
    }
    if (!request) co_return std::move(request).error();
    if (service == nullptr) co_return unserved(request->header);
    std::shared_ptr<const Caller> caller;
    if (service->manner != Manner::kBeforeLogin) {
        MR_CO_TRY(caller, co_await login_.caller());
        if (is_stopped_) co_return ok();
    }
    const std::size_t ahead = !exchanges_.empty() && exchanges_.back().has_turn_ ? frame.size() : 0;
    bytes_ahead_ += ahead;
    loop_.shard.pressure().delayed_bytes += ahead;
    Exchange& exchange =
        exchanges_.emplace_back(Exchange::Home{home_.port, loop_, login_, limits_, changed_, refused_, misdirections_,
                                               backlog_, fetches_, shares_, opened_, listener_, unread_},
                                std::move(request->header), std::move(caller));
    if (MR_MUTANT("kafka.produce_out_of_turn")) exchange.has_turn_ = false;
    const Executor& executor =
        is_pipelined && unread_.size() < kUnslicedFramesMax ? loop_.runtime.executor : loop_.sliced;
    gate_.spawn(executor, [this, &exchange, service, ahead, body = std::move(request->body)]() mutable {
        return answer(exchange, *service, std::move(body), ahead);
    });
    // The session reads nothing more until the batches are admitted. That bounds its memory, and a producer that closes
    // the connection without waiting for a reply loses nothing.
    while (is_pipelined && !is_stopped_ && !takes_another_produce()) co_await changed_.wait();
    co_return ok();
}

bool Session::is_full() const {
    std::size_t requests = 0;
    for (const Exchange& exchange : exchanges_) requests += exchange.requests_;
    return exchanges_.size() == kInFlightMax || requests >= kRequestsInFlightMax;
}

// While a Produce waits for a rate, the session reads a little ahead. It thus learns how long the next requests have
// waited, and whether the client has given up.
bool Session::takes_another_produce() const {
    using segmentstore::ConnectionLimits;
    if (exchanges_.empty() || !exchanges_.back().has_turn_) return true;
    const Exchange& holder = *std::ranges::find(exchanges_, true, &Exchange::has_turn_);
    const auto& pressure = loop_.shard.pressure();
    return holder.waits_for_rate_ && holder.has_reply_ && holder.header().call == Call::kProduce &&
           bytes_ahead_ < ConnectionLimits::kBytesMax &&
           pressure.delayed_bytes < ConnectionLimits::kAllBytesMax / pressure.loops / 2;
}

Task<void> Session::wait_for_turn(const Exchange& exchange) {
    while (!is_stopped_ && &*std::ranges::find(exchanges_, true, &Exchange::has_turn_) != &exchange)
        co_await changed_.wait();
}

Task<void> Session::answer(Exchange& exchange, const Service& service, Bytes body, std::size_t bytes_ahead) {
    if (bytes_ahead > 0) co_await wait_for_turn(exchange);
    bytes_ahead_ -= bytes_ahead;
    loop_.shard.pressure().delayed_bytes -= bytes_ahead;
    const MonotonicTime began = loop_.runtime.clock.now();
    Result<Frame> reply = Frame{};
    if (bytes_ahead > 0 && is_stopped_) {
        exchange.close_afterwards();
    } else {
        bool is_admitted = service.manner == Manner::kPipelined;
        if (!is_admitted) is_admitted = co_await exchange.admit(body.size());
        if (is_admitted) reply = co_await service.run(exchange, std::move(body));
    }
    if (reply && exchange.encoded_) reply = std::move(*exchange.encoded_);
    if (!reply) {
        report(reply.error());
        exchange.close_afterwards();
    }
    // The earlier batches get their acknowledgements first, or their producer would send them again.
    while (exchange.closes_ && exchange.has_turn_ && !is_stopped_ && &exchanges_.front() != &exchange)
        co_await changed_.wait();
    if (exchange.closes_) stop_intake();
    // The reply keeps its own memory while the connections of this loop have too many unsent bytes.
    if (!exchange.grants_.empty() && !replies_have_room()) (void)co_await room_for_replies();
    exchange.reply_ = reply && exchange.has_reply_ ? std::move(reply).value() : Frame{};
    exchange.let_next_begin();
    const std::chrono::duration<double> took = loop_.runtime.clock.now() - began;
    auto& durations = *home_.port.metrics.durations.at(service.call);
    for (std::size_t i = 0; i < exchange.requests_; ++i) durations.observe(took.count());
    send_ready_replies();
}

void Session::send_ready_replies() {
    segmentstore::DirectOutlet outlet{connection_, false};
    while (!exchanges_.empty() && exchanges_.front().reply_) {
        Exchange& oldest = exchanges_.front();
        if (!is_mute_) outlet.send(segmentstore::ReplyParts{{}, std::move(oldest.reply_->parts), {}});
        is_mute_ = is_mute_ || oldest.closes_;
        exchanges_.pop_front();
    }
    if (is_mute_) end_after_drain();
}

void Session::stop_intake() {
    if (std::exchange(is_stopped_, true)) return;
    limits_.stop();
    login_.stop();
    for (Exchange& exchange : exchanges_) exchange.cancel();
    changed_.notify_all();
}

void Session::end_after_drain() {
    stop_intake();
    if (std::exchange(is_ending_, true)) return;
    gate_.spawn(loop_.runtime.executor, [this]() -> Task<void> {
        Clock& clock = loop_.runtime.clock;
        const MonotonicTime until = clock.now() + kDrainLimit;
        while (!exchanges_.empty() && clock.now() < until) co_await changed_.wait_until(clock, until);
        co_await connection_.close_after_drain(Deadline::after(clock, kDrainLimit));
    });
}

}  // namespace millrace::kafka::port
