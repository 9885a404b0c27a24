// SPDX-License-Identifier: Apache-2.0
//
// Splits input into events: lines (line_reader.h), rows (row_reader.h) or length-prefixed records (length_reader.h).
// Thread rule: one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/result.h"

namespace millrace::cli {

class EventInput {
public:
    // Reads up to `size` bytes into `into`. Returns 0 at the end of the input.
    using Source = std::function<Result<std::size_t>(char* into, std::size_t size)>;

    virtual ~EventInput() = default;

    struct Item {
        bool end = false;                       // the input has ended; `text` is empty
        std::string_view text;                  // valid until the next call
        bool is_event = true;                   // false for an item that only counts, such as a table's header
        std::optional<std::string_view> key{};  // if the input itself gives a routing key; valid like `text`
    };
    // Returns the source's error, or one that names the event's number. An error ends the input.
    virtual Result<Item> next() = 0;
    // Skips the next event, even an oversized line. Returns false at the end of the input.
    virtual Result<bool> skip() = 0;

    // The number of the event that next() or skip() last handled, counted from 1.
    std::uint64_t number() const { return number_; }
    // The word for an item in messages: "line", "row" or "event".
    virtual std::string_view noun() const = 0;
    // A sentence about the input so far that the user should read, or "".
    virtual std::string remark() const { return ""; }

protected:
    std::uint64_t number_ = 0;
};

}  // namespace millrace::cli
