// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/bookmark_json.h"

#include <nlohmann/json.hpp>

namespace millrace::server {

std::optional<std::int64_t> unread_bytes_of(const BookmarkDescription& bookmark) {
    std::optional<std::int64_t> sum;
    for (const BookmarkDescription::Stream& one : bookmark.streams) {
        if (!one.unread_bytes) return std::nullopt;
        sum = sum.value_or(0) + *one.unread_bytes;
    }
    return sum;
}

nlohmann::ordered_json bookmark_as_json(const std::string& scope, const BookmarkDescription& bookmark) {
    using Json = nlohmann::ordered_json;
    const auto or_null = [](std::optional<std::int64_t> number) { return number ? Json(*number) : Json(); };
    Json streams = Json::array();
    for (const auto& [position, unread] : bookmark.streams) {
        streams.push_back({{"stream", position.stream.to_string()},
                           {"position", position.to_string()},
                           {"unread_bytes", or_null(unread)}});
    }
    std::optional<std::int64_t> committed_ms;
    if (bookmark.committed_at)
        committed_ms = std::chrono::floor<std::chrono::milliseconds>(bookmark.committed_at->time_since_epoch()).count();
    return {{"scope", scope},
            {"bookmark", bookmark.name},
            {"reader", bookmark.reader.empty() ? Json() : Json(bookmark.reader)},
            {"marked", bookmark.marked},
            {"committed_ms", or_null(committed_ms)},
            {"unread_bytes", or_null(unread_bytes_of(bookmark))},
            {"streams", std::move(streams)}};
}

}  // namespace millrace::server
