// SPDX-License-Identifier: Apache-2.0
//
// Cuts the body of an append into events (docs/use/http.md). Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/schema/events.h"
#include "server/events/record_json.h"

namespace millrace::server::events {

struct Batch {
    // With these limits, the events of one segment always fit into one append. A topic's keys and headers count too.
    static constexpr std::size_t kFramedBytesMax = 15 * 1024 * 1024;
    static constexpr std::size_t kBytesMax = 8 * 1024 * 1024;
    static constexpr std::size_t kEventsMax = 100'000;

    struct Event {
        double key = 0;  // its place in the key space
        std::uint32_t begin = 0;
        std::uint32_t size = 0;
        std::uint32_t fields = 0;   // an index
        std::uint32_t own_key = 0;  // an index into key_ends, or 0 for none
    };

    std::string_view payload(const Event& event) const {
        return std::string_view{bytes}.substr(event.begin, event.size);
    }
    bool has_one_key() const;
    EventRecord record(const Event& event) const;
    // Whether only a topic can store the batch.
    bool needs_topic() const;
    // The bytes that a topic adds to the framed events, at most.
    std::size_t head_bytes() const;
    // Whether a topic routes some event elsewhere than another stream does.
    bool has_binary_key() const;
    void route_for_topic();

    std::string bytes;
    std::vector<Event> events;
    // The keys of single events, one behind the other. Each begins where the one before it ends.
    std::string keys;
    std::vector<std::uint32_t> key_ends{0};
    // The first entry serves the lines that need no topic. Only that entry has a key, for all events without their own.
    std::vector<RecordFields> fields{1};

    std::optional<std::string_view> key_of(const Event& event) const;
};

enum class BodyFormat : std::uint8_t { kRaw, kLines, kJsonLines };

// Events without a key of their own get `key`. With an `encoder`, each event must be JSON that fits its schema.
// Errors name the line: kInvalidArgument, kTooLarge.
Result<Batch> parse_batch(std::string body, BodyFormat format, double key, const schema::EventEncoder* encoder);

}  // namespace millrace::server::events
