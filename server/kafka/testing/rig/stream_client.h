// SPDX-License-Identifier: Apache-2.0
//
// Uses a rig's stream "kafka/t" as Millrace's own client does. Thread rule: the test's thread.
#pragma once

#include <string>
#include <thread>
#include <vector>

#include "client/client_core.h"
#include "client/reader/consumer.h"
#include "client/reader/reader_core.h"
#include "client/streams/stream_admin.h"
#include "client/streams/topic_calls.h"
#include "common/runtime/crossing.h"
#include "common/sim/rpc/sim_rpc.h"
#include "common/sim/world.h"

namespace millrace::kafka::testing {

class StreamClient {
public:
    struct Read {
        std::vector<std::string> payloads;
        std::vector<Error> errors;
        Position position;  // behind the last event
    };

    StreamClient(sim::World& world, sim::Node& node) : world_{world}, node_{node} {}
    StreamClient(const StreamClient&) = delete;
    StreamClient& operator=(const StreamClient&) = delete;
    ~StreamClient() {
        world_.run([this] { return core_.close(); });
    }

    // Runs a coroutine that takes a client::ClientCore.
    template <class Work>
    auto run(Work work) {
        return world_.run([&] { return on(runtime_.executor, [&] { return work(core_); }); });
    }
    // Reads for five seconds, and goes on after a truncation.
    Read read(std::optional<Position> from = {}, std::size_t count = SIZE_MAX) {
        return read_with({.position = std::move(from)}, client::ReadKeys::kAll, count);
    }
    Read read_with(const ReaderOptions& options, client::ReadKeys keys, std::size_t count) {
        Read got;
        const Result<void> done = run([&](client::ClientCore& core) -> Task<Result<void>> {
            MR_CO_TRY(const auto reader, co_await client::ReaderCore::open(core, kName, options, keys));
            client::Consumer consumer{reader->handover(), reader->start_position(), [reader] { reader->resume(); }};
            const auto until = runtime_.clock.now() + std::chrono::seconds{5};
            while (got.payloads.size() < count && runtime_.clock.now() < until) {
                const auto next = consumer.poll();
                if (!next) co_await reader->wait_arrived(until);
                if (next && *next) got.payloads.emplace_back(as_text((*next)->event.payload));
                if (next && !*next && !got.errors.emplace_back(next->error()).is(ErrorCode::kTruncated)) break;
            }
            got.position = consumer.position();
            co_await reader->stop();
            co_return ok();
        });
        if (!done) got.errors.push_back(done.error());
        return got;
    }
    Result<void> truncate(const Position& position) {
        return run([&](client::ClientCore& core) -> Task<Result<void>> {
            client::StreamAdmin admin{core};
            co_return co_await admin.truncate(kName, position);
        });
    }
    Result<bool> truncate_to_tail() {
        return run([&](client::ClientCore& core) -> Task<Result<bool>> {
            client::StreamAdmin admin{core};
            MR_CO_TRY(Position tail, co_await admin.tail(kName));
            co_return co_await client::truncate_topic(core.controller, {std::move(tail), true});
        });
    }

    static inline const StreamName kName{"kafka", "t"};

private:
    sim::World& world_;
    sim::Node& node_;
    const Runtime runtime_ = node_.runtime();
    sim::SimRpc rpc_{world_, node_};
    client::ClientCore core_{runtime_,
                             {runtime_.executor, std::this_thread::get_id()},
                             rpc_,
                             {{"server", 9090}},
                             {.connect = std::chrono::seconds{10}, .retry = std::chrono::seconds{0}}};
};

}  // namespace millrace::kafka::testing
