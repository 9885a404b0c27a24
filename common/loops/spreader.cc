// SPDX-License-Identifier: Apache-2.0
#include "common/loops/spreader.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "common/loops/far_stream.h"
#include "common/telemetry/metrics.h"

namespace millrace::loops {
namespace {

telemetry::Gauge& connections_gauge(std::size_t loop) {
    return telemetry::gauge("millrace_loop_connections_count",
                            "Connections of the data port on each event loop; 0 is the main loop. A server with one "
                            "loop omits this metric.",
                            {{"loop", std::to_string(loop)}});
}

// A stream that stays on the main loop. The proxy only reports its end.
class NearStream final : public Proxy {
public:
    NearStream(std::unique_ptr<ByteStream> stream, UniqueFunction<void()> gone)
        : stream_{std::move(stream)}, gone_{std::move(gone)} {}
    ~NearStream() override { gone_(); }

    Task<Result<std::size_t>> read_some(MutableByteView into) override { return stream_->read_some(into); }
    Task<Result<void>> write(std::span<const ByteView> pieces) override { return stream_->write(pieces); }
    std::size_t try_write(std::span<const ByteView> pieces) override { return stream_->try_write(pieces); }
    void end_writing() override { stream_->end_writing(); }
    void close() override { stream_->close(); }
    void allow_stall(std::chrono::nanoseconds limit) override { stream_->allow_stall(limit); }
    std::string peer() const override { return stream_->peer(); }
    const ByteStream& inner() const override { return *stream_; }

private:
    const std::unique_ptr<ByteStream> stream_;
    UniqueFunction<void()> gone_;
};

}  // namespace

struct Spreader::Loop {
    explicit Loop(std::size_t number) : gauge{connections_gauge(number)} {}

    telemetry::Gauge& gauge;
    std::size_t connections = 0;
    std::optional<Route> route;  // empty for the main loop
};

class Spreader::SpreadListener final : public Listener {
public:
    SpreadListener(Spreader& spreader, std::unique_ptr<Listener> inner)
        : spreader_{spreader}, inner_{std::move(inner)} {}

    Task<Result<std::unique_ptr<ByteStream>>> accept() override {
        MR_CO_TRY(std::unique_ptr<ByteStream> stream, co_await inner_->accept());
        co_return spreader_.place(std::move(stream));
    }
    Endpoint local() const override { return inner_->local(); }
    void close() override { inner_->close(); }

private:
    Spreader& spreader_;
    const std::unique_ptr<Listener> inner_;
};

Spreader::Spreader(const Runtime& runtime, SpreaderOptions options)
    : inner_{runtime.network}, options_{std::move(options)} {
    loops_.push_back(std::make_unique<Loop>(0));
    for (const Executor& other : options_.others) {
        loops_.push_back(std::make_unique<Loop>(loops_.size()));
        loops_.back()->route.emplace(runtime.executor, other);
    }
}

Spreader::~Spreader() {
    for (const auto& loop : loops_) MR_CHECK(loop->connections == 0);
}

Task<Result<std::vector<std::string>>> Spreader::resolve(std::string host, Deadline deadline) {
    return inner_.resolve(std::move(host), deadline);
}

Task<Result<std::unique_ptr<ByteStream>>> Spreader::connect(Endpoint endpoint, Deadline deadline) {
    return inner_.connect(std::move(endpoint), deadline);
}

Task<Result<std::unique_ptr<Listener>>> Spreader::listen(Endpoint endpoint) {
    MR_CO_TRY(std::unique_ptr<Listener> inner, co_await inner_.listen(std::move(endpoint)));
    co_return std::unique_ptr<Listener>{std::make_unique<SpreadListener>(*this, std::move(inner))};
}

std::vector<std::size_t> Spreader::connections() const {
    std::vector<std::size_t> counts;
    counts.reserve(loops_.size());
    for (const auto& loop : loops_) counts.push_back(loop->connections);
    return counts;
}

Task<void> Spreader::close() {
    for (const auto& loop : loops_) {
        while (loop->connections > 0) co_await fewer_.wait();
    }
}

std::unique_ptr<ByteStream> Spreader::place(std::unique_ptr<ByteStream> stream) {
    Loop& loop = choose();
    std::string peer = stream->peer();
    if (loop.route && options_.move(*stream, loop.route->far)) {
        return make_far_stream(*loop.route, std::move(stream), std::move(peer), count(loop));
    }
    return std::make_unique<NearStream>(std::move(stream), count(*loops_.front()));
}

Spreader::Loop& Spreader::choose() {
    Loop& main = *loops_.front();
    if (main.connections < options_.main_connections || loops_.size() == 1) return main;
    Loop& emptiest = **std::min_element(loops_.begin() + 1, loops_.end(), [](const auto& one, const auto& other) {
        return one->connections < other->connections;
    });
    // The main loop handles the requests of all loops, so its share of the connections shrinks as loops are added.
    return main.connections * loops_.size() < emptiest.connections ? main : emptiest;
}

UniqueFunction<void()> Spreader::count(Loop& loop) {
    ++loop.connections;
    loop.gauge.add(1);
    return [this, &loop] {
        --loop.connections;
        loop.gauge.add(-1);
        fewer_.notify_all();
    };
}

const ByteStream& inner_stream(const ByteStream& stream) {
    const auto* const proxy = dynamic_cast<const Proxy*>(&stream);
    return proxy != nullptr ? proxy->inner() : stream;
}

void describe_metrics() { (void)connections_gauge(0); }

}  // namespace millrace::loops
