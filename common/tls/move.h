// SPDX-License-Identifier: Apache-2.0
//
// Moves a TLS connection to another event loop.
#pragma once

#include "common/runtime/executor.h"
#include "common/runtime/network.h"

namespace millrace::tls {

using MoveStream = bool (*)(ByteStream& stream, const Executor& loop);

// Makes `stream` belong to `loop`. `move_plain` does that for the stream below TLS, or for `stream` itself if it does
// not use TLS. Returns false if the stream stays where it is, because TLS is still writing or `move_plain` failed.
// REQUIRES: no call is outstanding.
bool move_stream(ByteStream& stream, const Executor& loop, MoveStream move_plain);

}  // namespace millrace::tls
