// SPDX-License-Identifier: Apache-2.0
//
// The Hello exchange and frame decoding. The transport sends keep-alives and a store answers each one, so silence means
// that it is gone. Without them, a connection to a vanished machine would hang for minutes.
#include "client/segment/segment_link.h"

#include <algorithm>
#include <utility>

#include "client/bridge/contact_log.h"
#include "common/transport/hello.h"

namespace millrace::client {

namespace {

constexpr std::chrono::seconds kKeepAliveEvery{10};
// A store that throttles a client still answers at least every few seconds.
constexpr std::chrono::seconds kSilenceLimit{60};
// A cluster evicts a silent node after two seconds or more, and the client should have asked for the successor by then.
constexpr std::chrono::milliseconds kSilenceStep{250};
constexpr int kStepsToKeepAlive = 4;
constexpr int kStepsToSilence = 6;
// An event of 8 MiB behind other requests must fit without ending the connection.
constexpr std::size_t kSendQueueBytes = 32 * 1024 * 1024;
// A gathering write takes only a few buffers, so small frames are copied into one.
constexpr std::size_t kCopiedFramesBytesMax = 2 * 1024;

}  // namespace

Task<Result<std::unique_ptr<SegmentLink>>> SegmentLink::open(Runtime runtime, Endpoint endpoint, Deadline deadline,
                                                             transport::ConnectionResources* resources) {
    auto stream = co_await runtime.network.connect(endpoint, deadline);
    if (!stream) {
        log_lost(endpoint.to_string(), stream.error());
        co_return std::move(stream).error();
    }
    auto link = std::make_unique<SegmentLink>(runtime, std::move(*stream), resources);
    link->address_ = endpoint.to_string();
    if (resources == nullptr || !resources->asks_for_compression) {
        link->send(wire::Hello{});
        co_return link;
    }
    const Result<void> agreed = co_await link->ask_for_compression(deadline);
    if (agreed) co_return link;
    co_await link->close();
    log_lost(endpoint.to_string(), agreed.error());
    co_return agreed.error();
}

// The answer decides the form of all later bytes, so nothing else may be sent before it.
Task<Result<void>> SegmentLink::ask_for_compression(Deadline deadline) {
    Clock& clock = connection_.clock();
    // The first keep-alive must not get between the two.
    const MonotonicTime latest = std::min(deadline.when(), clock.now() + kKeepAliveEvery / 2);
    timer_ = clock.schedule(latest, connection_.executor(), [this] {
        timer_.reset();
        shut(Error{ErrorCode::kUnavailable, "segment store " + peer() + " does not answer"});
    });
    connection_.send(transport::encode_compressing_hello());
    MR_CO_TRY(const std::vector<wire::Frame> frames, co_await connection_.receive());
    MR_CO_TRY_VOID(co_await connection_.drained(0));
    cancel_timers();
    const Result<wire::Message> answer = wire::decode(frames.front());
    if (!answer || !std::holds_alternative<wire::Hello>(*answer) || !connection_.may_compress())
        co_return Error{ErrorCode::kUnavailable, "segment store " + peer() + " sent no Hello"};
    if (transport::is_compressing_hello(frames.front().payload)) connection_.compress();
    co_return on_hello(std::get<wire::Hello>(*answer));
}

Result<void> SegmentLink::on_hello(const wire::Hello& hello) {
    log_reached(address_);
    if (transport::check_compatible(hello)) return ok();
    const wire::Hello ours;
    return Error{ErrorCode::kUnsupported,
                 "segment store " + peer() + " speaks versions " + std::to_string(hello.low_version) + " to " +
                     std::to_string(hello.high_version) + " of the protocol, this client " +
                     std::to_string(ours.low_version) + " to " + std::to_string(ours.high_version)};
}

SegmentLink::SegmentLink(Runtime runtime, std::unique_ptr<ByteStream> stream, transport::ConnectionResources* resources)
    : connection_{runtime, std::move(stream),
                  transport::ConnectionOptions{.send_queue_bytes = kSendQueueBytes,
                                               .keep_alive_every = kKeepAliveEvery,
                                               .silence_limit = kSilenceLimit,
                                               .resources = resources}} {}

SegmentLink::~SegmentLink() { cancel_timers(); }

void SegmentLink::cancel_timers() {
    if (timer_) connection_.clock().cancel(*std::exchange(timer_, std::nullopt));
    if (silence_timer_) connection_.clock().cancel(*std::exchange(silence_timer_, std::nullopt));
}

void SegmentLink::watch_silence(std::function<bool()> waits, std::function<void()> silent) {
    waits_ = std::move(waits);
    silent_ = std::move(silent);
    look_for_silence_soon();
}

void SegmentLink::look_for_silence_soon() {
    if (silence_timer_ || !waits_ || connection_.over()) return;
    received_seen_ = received_bytes();
    Clock& clock = connection_.clock();
    silence_timer_ = clock.schedule(clock.now() + kSilenceStep, connection_.executor(), [this] { look_for_silence(); });
}

void SegmentLink::look_for_silence() {
    const bool waits = !connection_.over() && waits_();
    quiet_steps_ = waits && received_bytes() == received_seen_ ? quiet_steps_ + 1 : 0;
    silence_timer_.reset();
    if (waits) look_for_silence_soon();
    if (quiet_steps_ == kStepsToKeepAlive) send(wire::KeepAlive{});
    if (quiet_steps_ >= kStepsToSilence) silent_();
}

void SegmentLink::every_second(std::function<void()> look) {
    Clock& clock = connection_.clock();
    timer_ =
        clock.schedule(clock.now() + std::chrono::seconds{1}, connection_.executor(), [this, look = std::move(look)] {
            timer_.reset();
            if (connection_.over()) return;
            look();
            every_second(look);
        });
}

void SegmentLink::abandon() {
    shut(Error{ErrorCode::kWrongHost,
               "segment store " + peer() + " does not answer, and the controller names another one", Fate::kUnknown});
}

Task<Result<std::vector<wire::Message>>> SegmentLink::receive() {
    std::vector<wire::Message> messages;
    while (messages.empty()) {
        auto received = co_await connection_.receive();
        if (!received) log_lost(address_, received.error());
        MR_CO_TRY(auto frames, std::move(received));
        messages.reserve(frames.size());
        for (const wire::Frame& frame : frames) {
            auto message = wire::decode(frame);
            if (!message) {
                // Report a transient error, because a new connection may work.
                Error garbled{ErrorCode::kUnavailable,
                              "segment store " + peer() + " sent a malformed frame: " + message.error().to_string(),
                              Fate::kUnknown};
                shut(garbled);
                co_return garbled;
            }
            if (const auto* hello = std::get_if<wire::Hello>(&*message)) {
                MR_CO_TRY_VOID(on_hello(*hello));
            } else if (!std::holds_alternative<wire::KeepAlive>(*message)) {
                messages.push_back(std::move(*message));
            }
        }
    }
    co_return messages;
}

void SegmentLink::send(const wire::Message& message, ByteView suffix) {
    look_for_silence_soon();
    connection_.send_encoded([&](ByteBuffer& out) { wire::encode_with_suffix(message, suffix, out); });
    const auto has_token = [](const auto& one) {
        if constexpr (requires { one.delegation_token; })
            return !one.delegation_token.empty();
        else
            return false;
    };
    if (std::visit(has_token, message)) connection_.keep_queue_plain();
}

void SegmentLink::send(Bytes frames) {
    look_for_silence_soon();
    if (frames.size() > kCopiedFramesBytesMax) return connection_.send(std::move(frames));
    connection_.send_encoded([&frames](ByteBuffer& out) { out.append(frames.view()); });
}

void SegmentLink::shut(Error reason) { connection_.shut(std::move(reason)); }

Task<void> SegmentLink::close() {
    // Cancel the timers here, because the destructor may run on another thread.
    cancel_timers();
    waits_ = nullptr;
    return connection_.close();
}

const std::string& SegmentLink::peer() const { return connection_.peer(); }

}  // namespace millrace::client
