// SPDX-License-Identifier: Apache-2.0
//
// The texts that an HTTP client keeps for the server: positions and writer ids (docs/formats/http-events.md). Pure.
#pragma once

#include <string>
#include <string_view>

#include "millrace/event_reader.h"

namespace millrace::server::events {

// A request may carry two positions, and its head has at most 256 KiB.
inline constexpr std::size_t kPositionBytesMax = 120'000;

// kTooLarge: the position names too many segments.
Result<std::string> position_text(const Position& position);
// kInvalidArgument: the text is damaged, or belongs to another stream.
Result<Position> parse_position(std::string_view text, const StreamName& stream);

struct WriterTicket {
    static constexpr std::size_t kNameBytes = 12;

    std::string user;
    std::string name;   // random
    StreamEpoch epoch;  // the stream's epoch when the server issued the id
    SegmentId home;     // the segment that had key() in that epoch

    // The writer's place in the key space. Its segment has the writer's last complete sequence number.
    double key() const;
    // Names the attribute of `segment` that serves `purpose` for this writer.
    WriterId attribute(SegmentId segment, char purpose) const;

    std::string text(const StreamName& stream) const;
    // kInvalidArgument: the text is damaged, or belongs to another stream or user.
    static Result<WriterTicket> parse(std::string_view text, const StreamName& stream, std::string user);
};

}  // namespace millrace::server::events
