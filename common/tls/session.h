// SPDX-License-Identifier: Apache-2.0
//
// One TLS connection: moves bytes between OpenSSL and the inner stream. OpenSSL only ever touches memory, so it never
// waits. Private to this room. Thread rule: the inner stream's executor.
// Lifetime: shared, because a write in the background may outlast the owner. close() ends that write.
#pragma once

#include <limits>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/executor.h"
#include "common/runtime/network.h"
#include "common/runtime/signal.h"
#include "common/tls/move.h"
#include "common/tls/x509.h"

namespace millrace::tls {

class Session : public std::enable_shared_from_this<Session> {
public:
    // `peer` names the other side in errors.
    Session(Executor executor, std::unique_ptr<ByteStream> inner, std::string peer);

    const std::string& peer() const { return peer_; }
    bool peer_is_own() const { return peer_is_own_; }
    ByteStream& inner() { return *inner_; }

    // For the handshake.
    void attach(SslPtr ssl);
    void detach() { ssl_.reset(); }
    void set_peer_is_own(bool is_own) { peer_is_own_ = is_own; }
    SSL* ssl() { return ssl_.get(); }
    // Waits for at least `count` unread bytes, and returns all that there are. kUnavailable if the stream ends first.
    Task<Result<ByteView>> peek(std::size_t count);
    bool has_unread() const { return !unread_.empty(); }
    // Advances the handshake with the next `count` unread bytes. Returns SSL_get_error()'s verdict.
    int shake(std::size_t count);
    // Sends everything that OpenSSL has written so far.
    Task<Result<void>> flush();

    // Ends the handshake. From now on the peer may send only a few messages that carry no data.
    void limit_control_messages();

    // After the handshake; see ByteStream.
    Task<Result<std::size_t>> read_some(MutableByteView into);
    Task<Result<void>> write(std::span<const ByteView> pieces);
    std::size_t try_write(std::span<const ByteView> pieces);
    void end_writing();
    void close();
    // See move_stream().
    bool move_to(const Executor& loop, MoveStream move_inner);

private:
    class Pieces;
    static const BIO_METHOD* bio_method();

    std::size_t decrypt(MutableByteView into);
    std::size_t encrypt(Pieces& pieces);
    void send_now();
    void send_soon();
    void say_goodbye();
    Error closed_here() const;
    bool flooded() const;

    Executor executor_;
    const std::unique_ptr<ByteStream> inner_;
    const std::string peer_;
    SslPtr ssl_;
    bool peer_is_own_ = false;

    ByteBuffer in_;
    ByteView unread_;  // ciphertext in `in_`, or during read_some() in the caller's memory
    std::size_t readable_ = std::numeric_limits<std::size_t>::max();  // how much of `unread_` OpenSSL may take
    bool more_expected_ = false;                                      // the last read filled its buffer
    bool peer_ended_ = false;
    std::uint64_t control_messages_ = 0;  // received after the handshake
    std::uint64_t plain_bytes_ = 0;       // in both directions

    ByteBuffer out_;  // ciphertext that no write has taken yet
    bool flushing_ = false;
    bool flush_spawned_ = false;
    bool inner_tries_ = false;  // the inner stream has shown that it supports try_write()
    bool ending_ = false;
    Signal flushed_;

    std::optional<Error> failure_;        // TLS itself failed, which ends both directions
    std::optional<Error> write_failure_;  // reading goes on, because an alert may explain it
    bool closed_ = false;
};

// REQUIRES: the handshake is complete. `peer_name` is the verified common name, if any.
std::unique_ptr<ByteStream> make_stream(std::shared_ptr<Session> session, std::string peer_name);

}  // namespace millrace::tls
