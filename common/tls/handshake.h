// SPDX-License-Identifier: Apache-2.0
//
// The TLS handshake of either side, with its checks of the peer. Private to this room. Thread rule: the session's.
// These calls have no time limit; closing the session's inner stream ends them. Their arguments must outlive them.
#pragma once

#include <optional>
#include <string>

#include "common/runtime/clock.h"
#include "common/tls/failure.h"
#include "common/tls/options.h"
#include "common/tls/session.h"

namespace millrace::tls {

// What a client may send before its handshake is complete. OpenSSL keeps several copies of parts of it, and these
// limits keep a stalled connection below 64 KiB. A chain of three RSA-4096 certificates fits.
inline constexpr std::size_t kClientHelloBytesMax = 3 * 1024;
inline constexpr std::size_t kClientHandshakeBytesMax = 8 * 1024;

struct Outcome {
    std::optional<Failure> failure;
    std::string peer_name;  // the verified common name, if the handshake succeeded and the peer has one
    bool heard = false;     // whether the peer sent anything
};

Task<Outcome> shake_as_server(Session& session, const Options& options, Clock& clock);
Task<Outcome> shake_as_client(Session& session, const Options& options, Clock& clock, std::string host);

// Tells a client why its handshake failed, and waits until it hangs up. Closing at once could reset the connection and
// discard the explanation.
Task<void> send_refusal(Session& session, const Failure& failure);

// Every SSL_CTX needs this before a handshake.
void install_handshake_callbacks(SSL_CTX* library);

}  // namespace millrace::tls
