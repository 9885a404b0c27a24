// SPDX-License-Identifier: Apache-2.0
//
// A Network whose connections use TLS 1.2 or 1.3 over those of another Network. Thread rule: as Network.
//
// accept() returns only connections that completed the handshake; the listener logs and counts the others. Its streams
// keep the contract of ByteStream, except that release() returns nothing. If the socket is full, a stream holds up to
// 64 KiB that try_write() has reported as written. end_writing() delivers those bytes, and close() drops them.
//
// connect() completes the handshake and verifies the server's chain and host name. It fails with kUnauthenticated if a
// retry cannot help: a certificate was refused, or the server speaks plain text. In TLS 1.3 a client learns only at its
// first read that the server refused the client's certificate, so read_some() may fail with kUnauthenticated too. All
// other failures are kUnavailable.
#pragma once

#include <memory>
#include <string>

#include "common/runtime/runtime.h"
#include "common/tls/credentials.h"
#include "common/tls/options.h"

namespace millrace::tls {

// Wraps `runtime.network`. Make one for each shard and each set of options; it is cheap. Its listeners and streams may
// outlive it.
std::unique_ptr<Network> make_network(Runtime runtime, Options options);

// The common name in the peer's verified certificate. Empty if the peer showed none, or if the stream is not one that
// make_network()'s connect() or accept() returned.
std::string peer_name(const ByteStream& stream);
// Whether that certificate leads to one of Pems::own_authorities.
bool peer_is_own(const ByteStream& stream);

// Whether these first bytes from a peer begin a TLS record. A TLS listener answers plain text with such a record,
// except that it answers HTTP/1 with an explanation in HTTP. Needs at least 3 bytes.
bool looks_like_tls(ByteView first);

// Registers this room's metrics before their first use.
void describe_metrics();

}  // namespace millrace::tls
