// SPDX-License-Identifier: Apache-2.0
//
// The public event writer: a thread-safe wrapper around WriterCore.
#pragma once

#include <memory>

#include "client/writer/writer_core.h"

namespace millrace::client {

// Blocks until the stream's segments are known. Any thread but the client's own.
Result<std::unique_ptr<EventWriter>> make_event_writer(ClientCore& client, StreamName stream, WriterOptions options);
// Destroying the result stops `core`.
std::unique_ptr<EventWriter> wrap_writer(ClientCore& client, std::shared_ptr<WriterCore> core);

}  // namespace millrace::client
