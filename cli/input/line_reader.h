// SPDX-License-Identifier: Apache-2.0
//
// Splits input at '\n' into lines, which may contain any other byte. A non-empty rest after the last '\n' is a line
// too. Rejects input with a UTF-16 byte-order mark: its newlines have two bytes, and converting it would change the
// events.
// Thread rule: one thread.
#pragma once

#include <vector>

#include "cli/input/event_input.h"

namespace millrace::cli {

class LineReader final : public EventInput {
public:
    // `limited` tells in a message what the limit is for.
    LineReader(Source source, std::size_t line_bytes_max, const char* limited = "an event");

    // kTooLarge names the line's number. kInvalidArgument: UTF-16. Otherwise the source's errors.
    Result<Item> next() override;
    Result<bool> skip() override;
    std::string_view noun() const override { return "line"; }

private:
    Result<bool> fill();  // false at the end of the input
    Result<std::size_t> read_more();

    Source source_;
    const std::size_t line_bytes_max_;
    const char* const limited_;
    std::vector<char> buffer_;
    std::size_t begin_ = 0;    // the first byte not yet returned
    std::size_t scanned_ = 0;  // no '\n' in [begin_, scanned_)
    std::size_t end_ = 0;
    bool begun_ = false;
};

}  // namespace millrace::cli
