// SPDX-License-Identifier: Apache-2.0
//
// Accepts the connections of all ports, and gives each to an event loop.
#include <utility>

#include "common/runtime/crossing.h"
#include "common/runtime/other_loops.h"
#include "common/telemetry/log.h"
#include "segmentstore/store/segment_store_impl.h"

namespace millrace::segmentstore {

Task<void> SegmentStoreImpl::accept_loop(std::size_t port) {
    for (;;) {
        auto stream = co_await listeners_[port]->accept();
        if (closing_) co_return;
        if (!stream) {
            if (stream.error().is(ErrorCode::kClosed)) co_return;
            if (const auto dropped = refused_.line(runtime_.clock.now())) {
                MR_LOG_WARN("cannot accept", {"reason", stream.error().to_string()}, {"lines_dropped", *dropped});
            }
            co_await sleep_for(runtime_.clock, kAcceptRetry);  // after errors such as too many open files
            continue;
        }
        if (!co_await make_room_for_connection()) {
            commons_.metrics.connections_refused.add();
            if (const auto dropped = refused_.line(runtime_.clock.now())) {
                MR_LOG_WARN("connection refused: too many; raise connections-max and the limit on open files",
                            {"peer", stream.value()->peer()}, {"connections", placement_.total()},
                            {"lines_dropped", *dropped});
            }
            continue;  // closes the connection
        }
        start_session(port, std::move(stream).value());
    }
}

// The loops take turns, so that a new connection is not the first to go while other loops have older strangers.
Task<bool> SegmentStoreImpl::make_room_for_connection() {
    if (placement_.total() < options_.connections_max) co_return true;
    for (std::size_t asked = 0; asked < commons_.loops && options_.tokens; ++asked) {
        evicted_from_ = (evicted_from_ + 1) % commons_.loops;
        Shard& shard = shards_[evicted_from_];
        const auto evict = [&shard]() -> Task<bool> { co_return shard.evict_one(); };
        if (!co_await (evicted_from_ == 0 ? evict() : on(shard.runtime().executor, evict))) continue;
        commons_.metrics.refused(Refusal::kEvicted).add();
        co_return true;
    }
    co_return false;
}

void SegmentStoreImpl::start_session(std::size_t port, std::unique_ptr<ByteStream> stream) {
    std::size_t loop = placement_.choose();
    if (loop != 0 && !options_.loops->move(*stream, shards_[loop].runtime().executor)) loop = 0;
    placement_.add(loop);
    commons_.metrics.connections_accepted.add();
    commons_.metrics.connections.set(static_cast<double>(placement_.total()));
    if (loop == 0) return shards_.front().start_session(port, std::move(stream), [this] { on_session_ended(0); });
    // tell() would drop the stream on the wrong loop while the store closes.
    post(shards_[loop].runtime().executor, [this, loop, port, stream = std::move(stream)]() mutable {
        shards_[loop].start_session(port, std::move(stream), [this, loop] {
            post(runtime_.executor, [this, loop] { on_session_ended(loop); });
        });
    });
}

void SegmentStoreImpl::on_session_ended(std::size_t loop) {
    placement_.remove(loop);
    commons_.metrics.connections.set(static_cast<double>(placement_.total()));
}

}  // namespace millrace::segmentstore
