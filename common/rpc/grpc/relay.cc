// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/grpc/relay.h"

#include "common/rpc/grpc/socket_stream.h"
#include "common/telemetry/stray_clients.h"

namespace millrace::rpc {

namespace {

constexpr std::size_t kIdleBufferBytes = 2 * 1024;
constexpr std::size_t kBusyBufferBytes = 64 * 1024;
// How long the peer has to hang up after gRPC did. Closing first could reset the connection and lose the last reply.
constexpr std::chrono::seconds kHangUpMax{1};

// Returns how reading ended. It goes on reading after a failed write, because closing a socket with unread bytes resets
// the connection, which could discard the last reply.
Task<Result<void>> copy_stream(ByteStream& from, ByteStream& to, Callers* callers = nullptr, std::string name = {}) {
    ByteBuffer buffer(kIdleBufferBytes);
    for (bool is_first = true;; is_first = false) {
        MR_CO_TRY(const std::size_t count, co_await from.read_some(buffer.mutable_view()));
        const ByteView received = buffer.view().first(count);
        if (count == 0) co_return ok();
        if (is_first) telemetry::report_if_kafka(received, from.peer());
        if (callers != nullptr) callers->count_bytes(name, count);
        (void)co_await to.write({&received, 1});
        const std::size_t wanted = count >= kIdleBufferBytes ? kBusyBufferBytes : kIdleBufferBytes;
        if (buffer.size() != wanted) buffer = ByteBuffer(wanted);
    }
}

}  // namespace

std::string in_library_notation(std::string address) {
    const std::size_t bracket = address.rfind(']');
    if (bracket == std::string::npos) return "ipv4:" + address;
    return "ipv6:%5B" + address.replace(bracket, 1, "%5D").substr(1);
}

void Relay::end() {
    ending = ended = true;
    remote->close();
    library->close();
    changed.notify_all();
}

Result<Relays::Started> Relays::start(std::unique_ptr<ByteStream> remote) {
    MR_TRY(SocketPair pair, make_socket_pair(runtime_.executor));
    auto relay = std::make_shared<Relay>();
    relay->remote = std::move(remote);
    relay->library = std::move(pair.ours);
    relays_.emplace(pair.name, relay);
    if (callers_) {
        callers_->add(pair.name, in_library_notation(relay->remote->peer()), runtime_.clock.now(),
                      [relay] { relay->end(); });
    }
    gate_.spawn(runtime_.executor, [this, relay, name = pair.name] { return to_library(relay, name); });
    gate_.spawn(runtime_.executor, [this, relay] { return to_remote(relay); });
    return Started{relay, pair.theirs};
}

const ByteStream* Relays::find(const std::string& library_peer) const {
    const auto found = relays_.find(library_peer);
    return found == relays_.end() || found->second->ended ? nullptr : found->second->remote.get();
}

Task<void> Relays::to_library(std::shared_ptr<Relay> relay, std::string name) {
    Result<void> read = co_await copy_stream(*relay->remote, *relay->library, callers_.get(), name);
    if (!read) relay->failure = std::move(read).error();
    // gRPC hangs up in turn, after it has read what is left.
    relay->ending = true;
    relay->library->end_writing();
    const MonotonicTime limit = runtime_.clock.now() + kHangUpMax;
    if (!relay->failure && !relay->ended) (void)co_await relay->changed.wait_until(runtime_.clock, limit);
    relay->end();
    relays_.erase(name);
    if (callers_) callers_->remove(name);
    fewer_.notify_all();
}

Task<void> Relays::to_remote(std::shared_ptr<Relay> relay) {
    (void)co_await copy_stream(*relay->library, *relay->remote);
    relay->remote->end_writing();
    if (!std::exchange(relay->ending, true)) {
        (void)co_await relay->changed.wait_until(runtime_.clock, runtime_.clock.now() + kHangUpMax);
    }
    relay->end();
}

Task<void> Relays::close(Deadline deadline) {
    gate_.shut();
    while (!relays_.empty() && !deadline.passed(runtime_.clock)) {
        (void)co_await fewer_.wait_until(runtime_.clock, deadline.when());
    }
    for (const auto& [name, relay] : relays_) relay->end();
    co_await gate_.close();
}

}  // namespace millrace::rpc
