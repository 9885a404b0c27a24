// SPDX-License-Identifier: Apache-2.0
//
// Decides whether a writer stores a record whole or as a plain event, and makes its frame (docs/protocol/wire.md,
// "Records"). Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>

#include "common/base/bytes.h"
#include "common/model/segment_name.h"
#include "common/runtime/clock.h"
#include "millrace/event_writer.h"

namespace millrace::client {

// Whether only a topic can store the record: it has headers, a timestamp or a null value.
bool needs_topic(const EventRecord& record);
Error no_topic_error(const StreamName& stream);

// The bytes of the record's frame that precede the value.
std::size_t record_head_bytes(const EventRecord& record);
// Whether a topic stores the record whole. A record that has only a value becomes a plain event.
// Errors: kTooLarge, kInvalidArgument (the timestamp).
Result<bool> is_stored_whole(const EventRecord& record);
Error too_large_for_stream(std::size_t bytes);
Error too_large_for_topic(std::size_t bytes);
// Appends the frame without the value.
void put_record_head(const EventRecord& record, WallTime now, ByteBuffer& out);

}  // namespace millrace::client
