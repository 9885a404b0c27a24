// SPDX-License-Identifier: Apache-2.0
#include "server/rest/event_window.h"

#include <algorithm>
#include <cstring>

#include "common/base/base64.h"
#include "common/base/binary.h"
#include "server/events/event_json.h"
#include "server/rest/decoded_events.h"

namespace millrace::server::rest {
namespace {

constexpr auto kWindowHeaderBytes = static_cast<std::size_t>(kFramingBytes);
constexpr std::size_t kSampleDecodedBytesMax = 64 * 1024;
// The JSON that a filter may produce for one window. An event that exhausts the decoder's limits counts as a quarter.
constexpr std::size_t kFilteredBytesMax = 8 * 1024 * 1024;

// memmem() takes linear time for any text, unlike find().
bool has_part(std::string_view text, std::string_view part) {
    return part.empty() || ::memmem(text.data(), text.size(), part.data(), part.size()) != nullptr;
}

// Returns the end of the event whose header is at `at`, or 0 if no event fits there.
std::size_t end_of_event(ByteView window, std::size_t at) {
    if (window.size() - at < kWindowHeaderBytes) return 0;
    BigEndianReader header{window.subspan(at, kWindowHeaderBytes)};
    if (header.u32() != 0) return 0;
    const std::size_t end = at + kWindowHeaderBytes + header.u32();
    return end <= window.size() ? end : 0;
}

}  // namespace

std::vector<std::size_t> starts_in(const EventWindow& window) {
    std::vector<std::size_t> starts;
    for (std::size_t at = 0; at < window.bytes.size();) {
        starts.push_back(at);
        at = end_of_event(window.bytes, at);
        if (at == 0) return {};
    }
    return starts;
}

WindowEvents events_in(const EventWindow& window, const EventChoice& choice, DecodingFilter* filter) {
    const ByteView bytes = window.bytes;
    std::vector<std::size_t> starts = starts_in(window);
    WindowEvents found{{}, window.begin + std::ssize(bytes)};
    std::size_t filtered = 0;
    for (; !starts.empty() && found.events.size() < choice.most && filtered < kFilteredBytesMax; starts.pop_back()) {
        const std::size_t at = starts.back();
        const std::int64_t offset = window.begin + static_cast<std::int64_t>(at);
        if (offset < window.oldest) break;
        const ByteView head = window.heads.contains(offset) ? window.heads.at(offset).view() : ByteView{};
        if (!events::has_key(head, choice.key)) {
            found.begin = offset;
            continue;
        }
        const std::size_t size = end_of_event(bytes, at) - at - kWindowHeaderBytes;
        const std::string_view payload = as_text(bytes.subspan(at + kWindowHeaderBytes, size));
        const bool has_text = has_part(payload, choice.contains);
        bool is_chosen = has_text && (!choice.where || choice.where->matches(payload));
        if (!is_chosen && filter != nullptr && filter->ids.contains(schema::schema_id_of(payload).value_or(0))) {
            if (filter->decoder.missing(payload)) {
                found.undecoded = payload;
                break;
            }
            std::string json;
            const Result<void> decoded = filter->decoder.decode(payload, json);
            filtered += !decoded && decoded.error().is(ErrorCode::kTooLarge) ? kFilteredBytesMax / 4 : json.size();
            is_chosen = (has_text || has_part(json, choice.contains)) && (!choice.where || choice.where->matches(json));
        }
        found.begin = offset;
        if (!is_chosen) continue;
        found.events.push_back({{"segment", window.segment.value},
                                {"offset", found.begin},
                                {"size", size},
                                {"data", to_base64(payload.substr(0, choice.shown_bytes))},
                                {"inferred", false}});
        std::string fields;
        events::append_head_fields(fields, head, choice.shown_bytes);
        if (!fields.empty()) found.events.back().update(Json::parse("{" + fields.substr(1) + "}"));
        if (choice.decodes && schema::schema_id_of(payload))
            found.events.back()["whole"] = std::string{payload.substr(0, kSampleDecodedBytesMax + 1)};
    }
    return found;
}

Task<Result<void>> decode_window_events(Call& call, schema::DecodeOptions options, std::vector<Json>& events) {
    schema::EventDecoder decoder{nullptr, options};
    for (Json& event : events) {
        if (!event.contains("whole")) continue;
        const std::string whole = event["whole"].get<std::string>();
        event.erase("whole");
        event["schema_id"] = schema::schema_id_of(whole).value_or(0);
        DecodedEvent decoded;
        if (whole.size() <= kSampleDecodedBytesMax) {
            MR_CO_TRY(decoded, co_await decode_event(call, decoder, whole));
        }
        if (std::max(whole.size(), decoded.json.size()) > kSampleDecodedBytesMax) {
            decoded.fault = "it is too large for this view; use millrace read --decode";
        }
        event[decoded.fault.empty() ? "decoded" : "decode_error"] =
            decoded.fault.empty() ? decoded.json : decoded.fault;
    }
    co_return ok();
}

}  // namespace millrace::server::rest
