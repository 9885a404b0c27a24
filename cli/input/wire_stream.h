// SPDX-License-Identifier: Apache-2.0
//
// The core of `millrace wire-check`. It splits one direction of a data-port connection into frames, prints one per
// line, tracks append blocks, and stops at the first damage. It holds one frame (16 MiB), the open append block and the
// connection's writers in memory. Thread rule: one thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/wire/append_assembler.h"
#include "common/wire/messages.h"

namespace millrace::cli {

// Which side sent the bytes.
enum class WireSide { kEither, kClient, kServer };

class WireStream {
public:
    // Prints one line, which has no trailing newline. An error ends the check.
    using Print = std::function<Result<void>(std::string_view line)>;

    WireStream(WireSide side, Print print) : side_{side}, print_{std::move(print)} {}

    // kCorrupt gives the offset of the damage, and the actual and expected contents. Other errors come from the
    // printer.
    Result<void> feed(ByteView bytes);
    // Ends the stream. kCorrupt: a frame or an append block is incomplete.
    Result<void> finish();

    // "3 frames in 115 bytes: ...". After damage, it covers the intact part.
    std::string summary() const;

private:
    Result<void> take_frame(ByteView payload, wire::FrameType type);
    Result<void> check_side(wire::FrameType type) const;
    Result<std::string> follow_appends(wire::Message& message);
    // A capture may start after a writer's set-up. This lets the check track that writer's appends anyway.
    void set_up_if_unknown(const WriterId& writer);
    Result<std::string> note_append(const wire::Append& append);
    Error damage(const std::string& what) const;

    const WireSide side_;
    const Print print_;
    ByteBuffer pending_;        // the start of an incomplete frame
    std::uint64_t offset_ = 0;  // where the current frame starts

    wire::AppendAssembler assembler_;
    std::optional<std::uint64_t> open_block_;  // the offset of the open append block, if any

    std::uint64_t frames_ = 0;
    std::map<std::string, std::uint64_t> frames_by_name_;
    std::uint64_t appends_ = 0;
    std::uint64_t append_events_ = 0;
    std::uint64_t append_bytes_ = 0;
    std::uint64_t unannounced_writers_ = 0;
};

// Decodes hex text such as "00 ff" incrementally. Allows blanks, and comments from '#' to the end of the line.
class HexText {
public:
    // Appends the decoded bytes to `out`. Invalid text yields kCorrupt with its line and column.
    Result<void> feed(std::string_view text, ByteBuffer& out);
    // kCorrupt: the text has an odd number of hex digits.
    Result<void> finish() const;

private:
    std::uint64_t line_ = 1;
    std::uint64_t column_ = 0;
    bool comment_ = false;
    int high_ = -1;  // the first digit of a byte
};

}  // namespace millrace::cli
