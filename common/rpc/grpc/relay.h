// SPDX-License-Identifier: Apache-2.0
//
// Copies bytes between connections and gRPC, which sees only plain text on a socket pair.
// docs/internals/decisions/tls.md says why gRPC does not speak TLS itself.
// Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "common/rpc/grpc/callers.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"

namespace millrace::rpc {

// Spells "1.2.3.4:5" or "[::1]:5" as gRPC does for a connection of its own.
std::string in_library_notation(std::string address);

struct Relay {
    std::unique_ptr<ByteStream> remote;
    std::unique_ptr<ByteStream> library;
    std::optional<Error> failure;  // why reading from `remote` failed
    bool ending = false;           // it carries no further call
    bool ended = false;
    Signal changed;

    void end();
};

class Relays {
public:
    struct Started {
        std::shared_ptr<const Relay> relay;
        int fd;  // give it to gRPC; the relay ends after gRPC closes it
    };

    // `callers`, if given, learns of each connection and may end it.
    explicit Relays(Runtime runtime, std::shared_ptr<Callers> callers = {})
        : runtime_{std::move(runtime)}, callers_{std::move(callers)} {}

    // REQUIRES: close() has not begun.
    Result<Started> start(std::unique_ptr<ByteStream> remote);
    // Returns the connection of a call whose peer gRPC reports as `library_peer`, or null if it has ended.
    const ByteStream* find(const std::string& library_peer) const;
    // Gives the relays until `deadline` to deliver what gRPC has written, and then ends them.
    Task<void> close(Deadline deadline);

private:
    Task<void> to_library(std::shared_ptr<Relay> relay, std::string name);
    Task<void> to_remote(std::shared_ptr<Relay> relay);

    const Runtime runtime_;
    const std::shared_ptr<Callers> callers_;
    std::map<std::string, std::shared_ptr<Relay>> relays_;  // by the name of the socket pair
    Signal fewer_;
    Gate gate_;
};

}  // namespace millrace::rpc
