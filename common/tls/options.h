// SPDX-License-Identifier: Apache-2.0
//
// The settings of a TLS network (network.h).
#pragma once

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

namespace millrace::tls {

class Credentials;

struct Options {
    std::shared_ptr<Credentials> credentials;  // required

    // If not empty, the peer must show a certificate from the credentials' own authorities with one of these common
    // names. `client_names` applies to listen() and `server_names` to connect(). With no `client_names`, a listener
    // asks for a certificate and accepts a client that has none, but refuses one whose certificate is invalid.
    std::vector<std::string> client_names{};
    std::vector<std::string> server_names{};
    // connect() expects this name or address in the server's certificate. Empty means the endpoint's host.
    std::string host_name{};
    // For a process that connects to itself: connect() accepts only the credentials' own certificate, whatever its
    // authority and host names, and shows no client certificate.
    bool expect_own_certificate = false;

    // Names a listener in the log and in metrics: "controller", "data", "http" or "ledger".
    std::string port{};
    // The application protocol to negotiate (ALPN), such as "h2". A peer that offers none is accepted.
    std::string protocol{};

    // A handshake that takes longer fails, on either side.
    std::chrono::milliseconds handshake_limit = std::chrono::seconds{10};
    // A listener holds at most this many connections that accept() has not yet returned. One more evicts the oldest
    // handshake of the address that has the most, once that handshake has had a quarter of a second.
    std::size_t handshakes_max = 512;
};

}  // namespace millrace::tls
