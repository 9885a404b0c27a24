// SPDX-License-Identifier: Apache-2.0
//
// Chooses the newest events in a window of a segment's bytes, which begins and ends between events.
// Thread rule: events_in() on any thread, the rest on the controller's executor.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/schema/events.h"
#include "server/events/field_filter.h"
#include "server/rest/call.h"

namespace millrace::server::rest {

inline constexpr std::int64_t kFramingBytes = 8;  // an event's header: a type of 0 and a length
// A route multiplies the window's size by 8 until it finds enough.
inline constexpr std::int64_t kFirstWindowBytes = 64 * 1024;
inline constexpr std::int64_t kWindowBytesMax = 4 * 1024 * 1024;
inline constexpr std::int64_t kSampleReadBytesMax = 16 * 1024 * 1024;  // for all windows of a request

struct EventWindow {
    ByteView bytes;
    SegmentId segment;
    std::int64_t begin = 0;
    // On a topic: the heads of the window's newest records by offset. The search leaves out the events before `oldest`.
    std::map<std::int64_t, Bytes> heads{};
    std::int64_t oldest = 0;
};

// Lets a filter see the decoded text of events.
struct DecodingFilter {
    explicit DecodingFilter(schema::DecodeOptions options) : decoder{nullptr, options} {}

    // The ids that the caller may read. Many other binary events begin like one with a schema.
    std::set<schema::SchemaId> ids;
    schema::EventDecoder decoder;
};

struct EventChoice {
    std::size_t most = 0;
    std::size_t shown_bytes = 0;
    bool decodes = false;
    std::string contains{};
    schema::DecodeOptions decoding{};
    std::optional<events::FieldFilter> where{};
    std::optional<SegmentId> segment{};
    std::string key{};

    bool filters() const { return !contains.empty() || where || !key.empty(); }
};

struct WindowEvents {
    std::vector<Json> events;  // newest first
    std::int64_t begin = 0;    // the start of the oldest event that was examined, or else the window's end
    // If not empty, the search has stopped at this event, because the filter's decoder lacks its schema.
    std::string undecoded{};
};

// The places in the window where events begin, oldest first. There are none if its bytes are not events.
std::vector<std::size_t> starts_in(const EventWindow& window);
// `filter` may be null. With one, the search also stops after a limited amount of decoding.
WindowEvents events_in(const EventWindow& window, const EventChoice& choice, DecodingFilter* filter);
// Completes the events of a choice that decodes.
Task<Result<void>> decode_window_events(Call& call, schema::DecodeOptions options, std::vector<Json>& events);

// A truncation can remove a segment or its bytes at any time.
inline bool is_truncated_away(const Error& error) {
    return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kTruncated);
}

}  // namespace millrace::server::rest
