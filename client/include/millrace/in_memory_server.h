// SPDX-License-Identifier: Apache-2.0
//
// A server inside a test program (docs/use/cpp-testing.md); link Millrace::testing. It runs the real controller and
// segment store for real clients, with the disk and the network in memory. So it opens no port and writes no file.
// Time passes as usual, and can jump ahead. Any thread, but not a callback.
#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <memory>
#include <string>

#include "common/base/result.h"
#include "millrace/client.h"

namespace millrace {

class InMemoryServer {
public:
    // Returns an empty server that is ready. Servers share nothing. `log` receives the server's lines, on its thread.
    MR_ABI_TAG static Result<std::unique_ptr<InMemoryServer>> create(decltype(ClientOptions::log) log = {});

    // Its clients may outlive it, and then find it stopped.
    virtual ~InMemoryServer() = default;

    // Like Client::create(), but ignores `controller`, `tls` and `credentials`.
    virtual Result<std::unique_ptr<Client>> create_client(ClientOptions options = {}) = 0;
    // Creates a share group for Client::open_queue(), as `millrace group create --share` does. It begins at the head of
    // a topic of its scope. `settings` are those of --set.
    virtual Result<void> create_queue(const GroupName& share_group, const std::string& topic,
                                      const std::map<std::string, std::string>& settings = {}) = 0;

    // These two count a stream's current segments from 0, in the order of their keys, and wait for the scale.
    // Errors: those of StreamManager::scale(); kInvalidArgument (the stream has too few segments).
    virtual Result<void> split(const StreamName& stream, std::size_t segment = 0) = 0;  // into halves
    virtual Result<void> merge(const StreamName& stream, std::size_t segment = 0) = 0;  // with the next one

    // Unloads all segments and recovers them from their logs, as a move to another node does. Clients are redirected.
    virtual Result<void> move_segments() = 0;
    // Breaks the clients' connections to the segment store once, and loses the bytes in flight.
    virtual Result<void> cut_connections() = 0;
    // Until heal(), the server and this client cannot hear each other. So after their takeover_timeout, the segments of
    // its readers move to other readers. kInvalidArgument: it is not a client of this server.
    virtual Result<void> isolate(const Client& client) = 0;
    // Cuts the connections. Until heal(), each new one and each call to the controller fails with `error`. Clients
    // retry as usual: kUnavailable until their time limits, and kPermissionDenied never.
    virtual Result<void> fail_calls(Error error) = 0;
    virtual Result<void> heal() = 0;

    // The time of day, for the server and all its clients. It stamps records, and fires the timers of workers.
    virtual EventTime now() const = 0;
    // Moves that time ahead at once. Timeouts, leases and commit intervals do not notice. kInvalidArgument: `duration`
    // is negative, or the steps add up to more than 100 years.
    virtual Result<void> advance_time(std::chrono::milliseconds duration) = 0;

    // Clients see a crash. The server keeps all that it has acknowledged. Each does nothing if it is called twice.
    virtual Result<void> stop() = 0;
    virtual Result<void> start() = 0;
};

}  // namespace millrace
