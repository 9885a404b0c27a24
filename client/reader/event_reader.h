// SPDX-License-Identifier: Apache-2.0
//
// The public event reader: a blocking interface to a ReaderCore on the client's thread.
#pragma once

#include <memory>

#include "client/reader/reader_core.h"

namespace millrace::client {

// Blocks until the start position is known. Any thread except the client's.
Result<std::unique_ptr<EventReader>> make_event_reader(ClientCore& client, StreamName stream, ReaderOptions options,
                                                       ReadKeys keys = ReadKeys::kAll,
                                                       std::optional<wire::RecordFilter> filter = {});

}  // namespace millrace::client
