// SPDX-License-Identifier: Apache-2.0
//
// Splits the input of `millrace table load` into entries, and finds out what its quotes and backslashes mean
// (docs/use/tables.md). Thread rule: one thread.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "cli/input/line_reader.h"
#include "cli/input/table_text.h"

namespace millrace::cli {

enum class RowFormat : std::uint8_t {
    kEscaped,  // a backslash starts an escape, and quotes are text
    kQuoted,   // a cell may be in quotes, as spreadsheets save it, and backslashes are text
    kPlain,    // both are text
};

class TableRows {
public:
    // Without a `format`, a row counts only if all formats that fit the input give it the same meaning.
    TableRows(EventInput::Source source, TableText text, std::optional<RowFormat> format);

    // Returns nothing at the end. An error ends the input.
    Result<std::optional<TablePut>> next();
    // The line, from 1, at which the last row or error begins.
    std::uint64_t number() const { return number_; }
    // A sentence about the input so far that the user should read, or "".
    const std::string& remark() const { return remark_; }

private:
    struct Row {
        std::vector<std::string> cells{};  // none if the row is blank
        std::size_t lines = 1;
        bool has_doubled_quote = false;
        bool has_likely_quoting = false;  // around a key, or around a comma
    };

    Result<void> begin();
    // `index` counts from the first line of the next row. Null at the end of the input.
    Result<const std::string*> line_at(std::size_t index);
    // These two require that the line exists.
    Result<Row> split(std::size_t index, bool takes_quotes);
    Result<Row> row_at(std::size_t index, RowFormat format);
    // The next row, or nothing if the formats disagree about it.
    std::optional<Result<Row>> agreed_row();
    // Drops the formats that the next lines do not fit.
    void look_ahead();

    EventInput::Source source_;
    std::string first_bytes_;  // that begin() has taken from the source; all of them if they were UTF-16
    std::size_t first_bytes_taken_ = 0;
    bool has_source_ended_ = false;
    LineReader reader_;
    Result<bool> has_more_ = true;  // of reader_
    std::deque<std::string> lines_;
    const TableText text_;
    const std::size_t columns_;
    const bool needs_utf8_;  // the input may be a spreadsheet's
    std::vector<RowFormat> formats_;
    bool is_from_desktop_ = false;  // it has a byte order mark or a CR
    std::uint64_t number_ = 0;
    std::uint64_t lines_done_ = 0;
    std::string remark_;
};

}  // namespace millrace::cli
