// SPDX-License-Identifier: Apache-2.0
//
// Listener::close() cannot wait, so the background coroutines share their state with the listener and end on their own.
#include "common/tls/listener.h"

#include <deque>
#include <list>
#include <map>

#include "common/telemetry/audit.h"
#include "common/telemetry/log.h"
#include "common/telemetry/metrics.h"
#include "common/telemetry/rate_limit.h"
#include "common/tls/handshake.h"
#include "common/tls/network.h"

namespace millrace::tls {

namespace {

// A younger handshake is not evicted, so that a burst of honest clients waits in the kernel's queue instead.
constexpr std::chrono::milliseconds kEvictionGrace{250};
constexpr std::chrono::milliseconds kAcceptPause{100};
constexpr std::chrono::seconds kLogPeriod{1};  // for each reason

telemetry::Counter& completed_handshakes(const std::string& port) {
    return telemetry::counter("millrace_tls_handshakes_total", "TLS handshakes that a port completed.",
                              {{"port", port}});
}

telemetry::Counter& failed_handshakes(const std::string& port, const char* why) {
    return telemetry::counter("millrace_tls_handshake_failures_total",
                              "TLS handshakes that failed at a port. The reason is certificate (the client's), refused "
                              "(by the client), plain_text, protocol, too_large, timed_out, evicted or closed.",
                              {{"port", port}, {"reason", why}});
}

telemetry::Gauge& pending_handshakes(const std::string& port) {
    return telemetry::gauge("millrace_tls_pending_handshakes_count", "Connections that are in their TLS handshake now.",
                            {{"port", port}});
}

class Acceptor : public std::enable_shared_from_this<Acceptor> {
public:
    Acceptor(Runtime runtime, Options options, std::unique_ptr<Listener> inner)
        : runtime_{std::move(runtime)},
          options_{std::move(options)},
          inner_{std::move(inner)},
          completed_{completed_handshakes(options_.port)},
          pending_gauge_{pending_handshakes(options_.port)} {}

    Task<void> run() {
        while (!closed_) {
            Result<std::unique_ptr<ByteStream>> stream = co_await inner_->accept();
            if (stream) {
                co_await make_room();
                if (!closed_) begin(std::move(*stream));
            } else if (stream.error().is(ErrorCode::kClosed)) {
                close();
            } else if (!closed_) {  // for example, too many open files
                accept_failure_ = std::move(stream).error();
                arrived_.notify_all();
                (void)evict();
                (void)co_await room_.wait_until(runtime_.clock, runtime_.clock.now() + kAcceptPause);
            }
        }
    }

    static Task<Result<std::unique_ptr<ByteStream>>> accept(std::shared_ptr<Acceptor> self) {
        while (!self->closed_ && self->ready_.empty() && !self->accept_failure_) co_await self->arrived_.wait();
        if (self->closed_) co_return Error{ErrorCode::kClosed, "the listener is closed"};
        if (self->ready_.empty()) co_return *std::exchange(self->accept_failure_, std::nullopt);
        std::unique_ptr<ByteStream> stream = std::move(self->ready_.front());
        self->ready_.pop_front();
        self->room_.notify_all();
        co_return stream;
    }

    Endpoint local() const { return inner_->local(); }

    void close() {
        if (std::exchange(closed_, true)) return;
        inner_->close();
        while (!pending_.empty()) stop(pending_.begin()->second.front(), reason::kClosed);
        ready_.clear();
        arrived_.notify_all();
        room_.notify_all();
    }

private:
    struct Pending {
        std::shared_ptr<Session> session;
        std::string address;
        MonotonicTime began;
        const char* stopped = nullptr;  // the reason, once the entry has left `pending_`
    };
    using PendingPtr = std::shared_ptr<Pending>;

    Task<void> make_room() {
        while (!closed_ && pending_count_ + ready_.size() >= options_.handshakes_max) {
            if (const std::optional<MonotonicTime> retry = evict())
                (void)co_await room_.wait_until(runtime_.clock, *retry);
        }
    }

    // Stops the oldest handshake of the address that has the most. If it cannot yet, returns when to try again.
    std::optional<MonotonicTime> evict() {
        const std::list<PendingPtr>* most = nullptr;
        for (const auto& [address, list] : pending_) {
            if (most == nullptr || list.size() > most->size() ||
                (list.size() == most->size() && list.front()->began < most->front()->began)) {
                most = &list;
            }
        }
        if (most == nullptr) return MonotonicTime::max();
        const MonotonicTime due = most->front()->began + kEvictionGrace;
        if (runtime_.clock.now() < due) return due;
        stop(most->front(), reason::kEvicted);
        return std::nullopt;
    }

    void begin(std::unique_ptr<ByteStream> stream) {
        const std::string peer = stream->peer();
        auto pending =
            std::make_shared<Pending>(Pending{std::make_shared<Session>(runtime_.executor, std::move(stream), peer),
                                              peer.substr(0, peer.rfind(':')), runtime_.clock.now()});
        pending_[pending->address].push_back(pending);
        ++pending_count_;
        pending_gauge_.add(1);
        spawn(runtime_.executor, [self = shared_from_this(), pending] { return self->shake(pending); });
    }

    void forget(const PendingPtr& pending, const char* why) {
        pending->stopped = why;
        const auto found = pending_.find(pending->address);
        found->second.remove(pending);
        if (found->second.empty()) pending_.erase(found);
        --pending_count_;
        pending_gauge_.add(-1);
        room_.notify_all();
    }

    // By value, because the caller's pointer may be the entry that forget() removes.
    void stop(PendingPtr pending, const char* why) {  // NOLINT(performance-unnecessary-value-param)
        if (pending->stopped != nullptr) return;
        forget(pending, why);
        pending->session->inner().close();
    }

    Task<void> shake(PendingPtr pending) {
        const Clock::TimerId timer =
            runtime_.clock.schedule(pending->began + options_.handshake_limit, runtime_.executor,
                                    [self = weak_from_this(), late = std::weak_ptr{pending}] {
                                        const auto acceptor = self.lock();
                                        const auto one = late.lock();
                                        if (acceptor && one) acceptor->stop(one, reason::kTimedOut);
                                    });
        Session& session = *pending->session;
        Outcome outcome = co_await shake_as_server(session, options_, runtime_.clock);
        if (pending->stopped != nullptr) {
            const std::string what = pending->stopped == reason::kEvicted
                                         ? " was dropped, because too many connections are in their TLS handshake"
                                         : " did not complete its TLS handshake in time";
            if (!closed_) report(pending->stopped, session.peer() + what, true);
        } else if (outcome.failure) {
            report(outcome.failure->reason, outcome.failure->error.detail(), outcome.heard);
            if (std::string_view{outcome.failure->reason} == reason::kCertificate) {
                audit::refused({.peer = session.peer(), .action = "login", .detail = "certificate"},
                               outcome.failure->error.detail());
            }
            co_await send_refusal(session, *outcome.failure);
            stop(pending, reason::kClosed);
        } else {
            forget(pending, reason::kClosed);
            completed_.add();
            ready_.push_back(make_stream(pending->session, std::move(outcome.peer_name)));
            arrived_.notify_all();
        }
        runtime_.clock.cancel(timer);
    }

    // A load balancer's check connects and hangs up without a word, which is not worth a warning.
    void report(const char* why, const std::string& detail, bool worth_warning) {
        failed_handshakes(options_.port, why).add();
        RateLimit& limit = warnings_.try_emplace(why, kLogPeriod).first->second;
        if (!worth_warning || !limit.line(runtime_.clock.now())) {
            MR_LOG_DEBUG("TLS handshake failed", {"port", options_.port}, {"reason", detail});
            return;
        }
        MR_LOG_WARN("TLS handshake failed", {"port", options_.port}, {"reason", detail});
    }

    const Runtime runtime_;
    const Options options_;
    const std::unique_ptr<Listener> inner_;
    telemetry::Counter& completed_;
    telemetry::Gauge& pending_gauge_;
    std::map<std::string, std::list<PendingPtr>> pending_;  // by address, oldest first; no list is empty
    std::size_t pending_count_ = 0;
    std::deque<std::unique_ptr<ByteStream>> ready_;
    std::optional<Error> accept_failure_;
    std::map<std::string_view, RateLimit> warnings_;  // by reason
    Signal arrived_;
    Signal room_;
    bool closed_ = false;
};

class TlsListener final : public Listener {
public:
    explicit TlsListener(std::shared_ptr<Acceptor> acceptor) : acceptor_{std::move(acceptor)} {}
    ~TlsListener() override { acceptor_->close(); }

    Task<Result<std::unique_ptr<ByteStream>>> accept() override { return Acceptor::accept(acceptor_); }
    Endpoint local() const override { return acceptor_->local(); }
    void close() override { acceptor_->close(); }

private:
    const std::shared_ptr<Acceptor> acceptor_;
};

}  // namespace

std::unique_ptr<Listener> make_listener(Runtime runtime, Options options, std::unique_ptr<Listener> inner) {
    auto acceptor = std::make_shared<Acceptor>(runtime, std::move(options), std::move(inner));
    spawn(runtime.executor, [acceptor] { return acceptor->run(); });
    return std::make_unique<TlsListener>(std::move(acceptor));
}

void describe_metrics() {
    (void)completed_handshakes("data");
    (void)failed_handshakes("data", reason::kCertificate);
    (void)pending_handshakes("data");
}

}  // namespace millrace::tls
