// SPDX-License-Identifier: Apache-2.0
//
// Finds the events of a key or a segment, and a topic's busiest keys. Thread rule: one thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cli/command.h"
#include "common/model/key_routing.h"

namespace millrace::cli {

// Null for a stream that is no topic.
Result<TopicKeys> fetch_topic_keys(Client& client, const StreamName& stream);

struct EventChoice {
    std::optional<std::string> key{};
    std::optional<SegmentId> segment{};
};

// Reads only the segments that matter, one after the other, which keeps a key in order. Without `span.until`, it then
// follows all segments. The reader has no position. `line` and `client` outlive it.
Result<std::unique_ptr<EventReader>> create_chosen_reader(const CommandLine& line, Client& client,
                                                          const StreamName& stream, const EventChoice& choice,
                                                          const ReaderOptions& span);

struct KeyCounts {
    struct Key {
        std::optional<std::string> key{};  // empty for the records without one
        std::uint64_t records = 0;
        std::uint64_t bytes = 0;  // of the values
        SegmentId segment{};      // of the newest record
    };
    std::vector<Key> busiest;  // the most records first
    std::uint64_t records = 0;
    std::uint64_t error = 0;  // with very many keys, each count may be too low by this much
};
Result<KeyCounts> count_keys(EventReader& reader, std::size_t top);

}  // namespace millrace::cli
