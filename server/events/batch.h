// SPDX-License-Identifier: Apache-2.0
//
// Cuts the body of an append into events (docs/use/http.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/schema/events.h"

namespace millrace::server::events {

struct Batch {
    // With these limits, the events of one segment always fit into one append.
    static constexpr std::size_t kBytesMax = 8 * 1024 * 1024;
    static constexpr std::size_t kEventsMax = 100'000;

    struct Event {
        double key = 0;  // its place in the key space
        std::uint32_t begin = 0;
        std::uint32_t size = 0;
    };

    std::string_view payload(const Event& event) const {
        return std::string_view{bytes}.substr(event.begin, event.size);
    }
    bool has_one_key() const;

    std::string bytes;
    std::vector<Event> events;
};

enum class BodyFormat : std::uint8_t { kRaw, kLines, kJsonLines };

// Events without a key of their own get `key`. With an `encoder`, each event must be JSON that fits its schema.
// Errors name the line: kInvalidArgument, kTooLarge.
Result<Batch> parse_batch(std::string body, BodyFormat format, double key, const schema::EventEncoder* encoder);

}  // namespace millrace::server::events
