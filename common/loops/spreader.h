// SPDX-License-Identifier: Apache-2.0
//
// A Network that spreads accepted connections over several event loops. Its streams belong to the main loop, like
// those of any other network, but another loop may do their system calls and encryption. A connection stays on the
// loop that it gets at first. See docs/internals/decisions/0002-one-shard.md.
//
// The streams keep the contract of ByteStream, except that release() returns nothing. If the socket is full, a stream
// holds up to kHeldBytesMax that try_write() has reported as written. end_writing() delivers those bytes, and close()
// drops them.
// Thread rule: the main loop. Lifetime: outlives its listeners; close() must have completed before the other loops
// stop, and they must have stopped before destruction.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <vector>

#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"

namespace millrace::loops {

inline constexpr std::size_t kHeldBytesMax = 16 * 1024;

struct SpreaderOptions {
    // The loops beside the main one.
    std::vector<Executor> others;
    // The main loop takes every new connection while it has fewer than this.
    std::size_t main_connections = 0;
    // Makes an idle stream of the inner network belong to `loop`. If this returns false, the stream stays on the main
    // loop.
    std::function<bool(ByteStream& stream, const Executor& loop)> move;
};

class Spreader final : public Network {
public:
    // Wraps `runtime.network`. `runtime.executor` is the main loop.
    Spreader(const Runtime& runtime, SpreaderOptions options);
    ~Spreader() override;

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline deadline) override;
    // Outgoing connections stay on the main loop.
    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override;
    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint endpoint) override;

    // The number of connections on each loop, beginning with the main one.
    std::vector<std::size_t> connections() const;
    // Waits until all accepted streams have been destroyed, on whichever loop.
    Task<void> close();

private:
    struct Loop;
    class SpreadListener;

    std::unique_ptr<ByteStream> place(std::unique_ptr<ByteStream> stream);
    Loop& choose();
    // Counts a connection until the returned function is called.
    UniqueFunction<void()> count(Loop& loop);

    Network& inner_;
    const SpreaderOptions options_;
    std::vector<std::unique_ptr<Loop>> loops_;  // the main one is first
    Signal fewer_;
};

// The inner network's stream behind a Spreader's, or else `stream` itself. Another thread may be using it, so read
// only what never changes.
const ByteStream& inner_stream(const ByteStream& stream);

// Registers this room's metrics before their first use.
void describe_metrics();

}  // namespace millrace::loops
