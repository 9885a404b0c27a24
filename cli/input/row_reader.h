// SPDX-License-Identifier: Apache-2.0
//
// Splits a CSV or TSV file into rows, and finds the cell that is their routing key. A quoted cell may hold separators,
// doubled quotes and newlines (RFC 4180). Thread rule: one thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/input/event_input.h"
#include "cli/input/line_reader.h"

namespace millrace::cli {

// The cells of one row, without their quotes and the spaces around them.
class Cells {
public:
    void begin(char separator);
    // Adds a line without its newline. The row goes on in the next line if is_open() is true afterwards.
    void add_line(std::string_view line);

    bool is_open() const { return state_ == State::kQuoted; }
    // Whether a quoted cell goes on behind its closing quote.
    bool has_stray_quote() const { return has_stray_quote_; }
    bool has_carriage_return() const { return has_carriage_return_; }  // outside quotes and before the end
    std::size_t size() const { return ends_.size(); }
    std::string_view operator[](std::size_t index) const;

private:
    enum class State : std::uint8_t { kStart, kBare, kQuoted, kBehindQuote };
    void end_cell();

    char separator_ = ',';
    State state_ = State::kStart;
    std::string text_;
    std::size_t kept_ = 0;  // the length of text_ without the current cell's trailing spaces
    std::vector<std::uint32_t> ends_;
    bool has_stray_quote_ = false;
    bool has_carriage_return_ = false;
};

struct KeyColumn {
    // kInvalidArgument explains the two options. An empty `separator` asks to find it in the input.
    static Result<KeyColumn> parse(const std::string& column, const std::string& separator, bool has_header);

    std::string name;        // empty if the column has a number
    std::size_t number = 0;  // from 1
    char separator = 0;
    bool has_header = false;
};

class RowReader final : public EventInput {
public:
    // A quote that never closes must not take all memory.
    static constexpr std::size_t kRowBytesMax = 32 * 1024 * 1024;

    RowReader(Source source, KeyColumn column);

    // An item is the row as the file has it, without its last newline. The header and blank rows are no events.
    // kInvalidArgument and kTooLarge name the row. Otherwise the errors of LineReader.
    Result<Item> next() override;
    Result<bool> skip() override;
    std::string_view noun() const override { return "row"; }
    std::string remark() const override;

private:
    Result<Item> next_row();
    Result<void> find_separator(std::string_view line);
    Result<void> read_header();
    Error faulty(const std::string& why) const;

    LineReader lines_;
    KeyColumn column_;
    Cells cells_;
    std::string joined_;     // a row of several lines
    std::size_t width_ = 0;  // the number of cells in the first row
    std::uint64_t uneven_ = 0;
    std::uint64_t first_uneven_ = 0;
};

// Notices when --key-field, which splits at blanks, gets a table with another separator.
class TableSuspicion {
public:
    TableSuspicion(std::uint32_t field, std::string_view file);

    // `key` is the one that --key-field has found in the line.
    void note(std::string_view line, std::optional<std::string_view> key);
    // Returns a sentence once, as soon as enough lines show a table. At the end of the input, two lines are enough.
    std::string take_remark(bool at_end);

private:
    struct Suspect {
        char separator;
        std::size_t width = 0;
        bool has_other_key = false;
    };

    const std::uint32_t field_;
    const bool is_named_table_;
    std::vector<Suspect> suspects_{{'\t'}, {';'}, {','}, {'|'}};
    std::uint64_t lines_ = 0;
    Cells cells_;
};

}  // namespace millrace::cli
