// SPDX-License-Identifier: Apache-2.0
#include "client/writer/record_frames.h"

#include <algorithm>
#include <string>

#include "common/wire/event.h"
#include "common/wire/records.h"

namespace millrace::client {

bool needs_topic(const EventRecord& record) { return !record.headers.empty() || record.timestamp_ms || !record.value; }

Error no_topic_error(const StreamName& stream) {
    return {ErrorCode::kFailedPrecondition,
            "stream " + stream.to_string() +
                " is not a topic, so it cannot store headers, timestamps or null values. Leave them out, or make it a "
                "topic with 'millrace stream update " +
                stream.to_string() + " --partitions 1'"};
}

std::size_t record_head_bytes(const EventRecord& record) {
    std::size_t bytes = wire::kRecordFixedBytes + record.key.value_or("").size();
    for (const EventHeader& header : record.headers)
        bytes += wire::kHeaderFixedBytes + header.name.size() + (header.value ? header.value->size() : 0);
    return bytes;
}

Result<bool> is_stored_whole(const EventRecord& record) {
    if (record.timestamp_ms.value_or(0) < kNoEventTimestamp) {
        return Error{ErrorCode::kInvalidArgument, "a record has the timestamp " + std::to_string(*record.timestamp_ms) +
                                                      "; it must count milliseconds since 1970, or be -1 for none"};
    }
    const std::size_t bytes = record_head_bytes(record) + record.value.value_or("").size();
    const bool is_plain = !record.key && !needs_topic(record);
    if (is_plain ? record.value->size() <= wire::kMaxEventPayload : bytes <= wire::kMaxRecordFrameBytes)
        return !is_plain;
    return too_large_for_topic(is_plain ? record.value->size() : bytes - wire::kEventHeaderBytes);
}

Error too_large_for_stream(std::size_t bytes) {
    return {ErrorCode::kTooLarge, "an event of " + std::to_string(bytes) + " bytes; the largest is " +
                                      std::to_string(kMaxEventBytes) + " (1 GiB)"};
}

Error too_large_for_topic(std::size_t bytes) {
    return {ErrorCode::kTooLarge,
            "an event of " + std::to_string(bytes) +
                " bytes with its key and headers; a topic takes at most 8388608 (8 MiB), because Kafka's consumers "
                "get no more. Split the event, or write it to a plain stream"};
}

void put_record_head(const EventRecord& record, WallTime now, ByteBuffer& out) {
    const std::int64_t now_ms = std::max<std::int64_t>(0, now.time_since_epoch().count());
    wire::RecordHeadWriter head{out, record.timestamp_ms.value_or(now_ms), record.key};
    for (const EventHeader& header : record.headers) head.add({header.name, header.value});
    head.finish(record.value ? std::optional{record.value->size()} : std::nullopt);
}

}  // namespace millrace::client
