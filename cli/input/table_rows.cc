// SPDX-License-Identifier: Apache-2.0
#include "cli/input/table_rows.h"

#include <algorithm>
#include <map>
#include <ranges>
#include <utility>

#include "common/base/lines.h"
#include "common/base/text.h"
#include "common/base/text_file.h"
#include "common/base/utf8.h"
#include "common/schema/walk.h"

namespace millrace::cli {
namespace {

constexpr std::size_t kTableLineBytesMax = 4 * (kMaxTableKeyBytes + kMaxTableValueBytes + 4);  // every byte as \xNN
constexpr std::size_t kLookAheadBytes = 64 * 1024 * 1024;
constexpr std::size_t kUtf16BytesMax = 256 * 1024 * 1024;

}  // namespace

TableRows::TableRows(EventInput::Source source, TableText text, std::optional<RowFormat> format)
    : source_{std::move(source)},
      reader_{[this](char* into, std::size_t size) -> Result<std::size_t> {
                  const std::size_t copied = first_bytes_.copy(into, size, first_bytes_taken_);
                  first_bytes_taken_ += copied;
                  if (copied > 0 || has_source_ended_) return copied;
                  return source_(into, size);
              },
              kTableLineBytesMax, "a line"},
      text_{text},
      columns_{text.with_secondary ? 3U : 2U},
      needs_utf8_{format.value_or(RowFormat::kQuoted) == RowFormat::kQuoted},
      formats_{format ? std::vector{*format}
                      : std::vector{RowFormat::kEscaped, RowFormat::kQuoted, RowFormat::kPlain}} {}

Result<void> TableRows::begin() {
    while (!has_source_ended_ && (first_bytes_.size() < kByteOrderMark.size() || is_utf16(first_bytes_))) {
        char chunk[64 * 1024];
        MR_TRY(const std::size_t got, source_(chunk, sizeof chunk));
        has_source_ended_ = got == 0;
        if (first_bytes_.append(chunk, got).size() > kUtf16BytesMax)
            return Error{ErrorCode::kTooLarge, "the input has over 256 MiB of UTF-16; save it as UTF-8"};
    }
    is_from_desktop_ = is_utf16(first_bytes_) || first_bytes_.starts_with(kByteOrderMark);
    MR_TRY(first_bytes_, decode_text(first_bytes_));
    return ok();
}

Result<const std::string*> TableRows::line_at(std::size_t index) {
    while (lines_.size() <= index) {
        if (!has_more_) return has_more_.error();
        if (!*has_more_) return static_cast<const std::string*>(nullptr);
        const Result<EventInput::Item> line = reader_.next();
        has_more_ = line ? Result<bool>{!line->end} : line.error();
        if (!line || line->end) continue;
        // CRLF and CR end a line too.
        std::string_view rest = line->text;
        is_from_desktop_ |= rest.contains('\r');
        do {
            lines_.emplace_back(take_until(rest, '\r'));
        } while (!rest.empty());
    }
    return &lines_[index];
}

Result<TableRows::Row> TableRows::split(std::size_t index, bool takes_quotes) {
    Row row;
    std::string_view rest = lines_[index];
    if (trimmed(rest, " ").empty()) return row;
    while (true) {
        std::string& cell = row.cells.emplace_back();
        if (takes_quotes && rest.starts_with('"')) {
            rest.remove_prefix(1);
            for (std::size_t quote = rest.find('"');; quote = rest.find('"')) {
                cell += rest.substr(0, quote);
                if (quote == std::string_view::npos) {
                    MR_TRY(const std::string* const more, line_at(index + row.lines++));
                    if (more == nullptr || cell.size() > kTableLineBytesMax)
                        return schema::invalid("a cell opens a quote that does not close");
                    cell += '\n';
                    rest = *more;
                    continue;
                }
                rest.remove_prefix(quote + 1);
                if (!rest.starts_with('"')) break;
                rest.remove_prefix(1);
                cell += '"';
                row.has_doubled_quote = true;
            }
            if (!rest.empty() && !rest.starts_with('\t'))
                return schema::invalid("a cell goes on behind its closing quote; double the quotes inside it");
            row.has_likely_quoting |= row.cells.size() == 1 || cell.contains(',');
        } else {
            cell = rest.substr(0, rest.find('\t'));
            rest.remove_prefix(cell.size());
        }
        if (rest.empty()) break;
        rest.remove_prefix(1);
    }
    // A spreadsheet saves its empty rows and columns too.
    if (std::ranges::all_of(row.cells, &std::string::empty)) row.cells.clear();
    while (row.cells.size() > columns_ && row.cells.back().empty()) row.cells.pop_back();
    return row;
}

Result<TableRows::Row> TableRows::row_at(std::size_t index, RowFormat format) {
    // No cell of a marked line begins with a quote, unless a spreadsheet has saved the line again.
    const bool may_have_mark = lines_[index].contains(kEscapedMark) &&
                               std::cmp_greater_equal(std::ranges::count(lines_[index], '\t'), columns_);
    Result<Row> row = split(index, may_have_mark || format == RowFormat::kQuoted);
    const bool is_marked = row && row->cells.size() == columns_ + 1 && row->cells.back() == kEscapedMark;
    if (is_marked) row->cells.pop_back();
    if (may_have_mark && !is_marked) row = split(index, format == RowFormat::kQuoted);
    if (!row || row->cells.empty()) return row;
    if (row->cells.size() != columns_) {
        return schema::invalid(
            std::string{row->cells.size() < columns_ ? "a tab is missing" : "there are too many columns"} +
            "; each line should be KEY<tab>" + (text_.with_secondary ? "SECONDARY<tab>VALUE" : "VALUE"));
    }
    if (!is_marked && format != RowFormat::kEscaped && !text_.hex) return row;
    for (std::string& cell : row->cells) {
        MR_TRY(cell, text_.parse_field(cell));
    }
    return row;
}

std::optional<Result<TableRows::Row>> TableRows::agreed_row() {
    Result<Row> row = row_at(0, formats_.front());
    const std::string& line = lines_.front();
    if (!line.contains('\\') && !line.starts_with('"') && !line.contains("\t\"")) return row;
    for (std::size_t i = 1; i < formats_.size(); ++i) {
        const Result<Row> other = row_at(0, formats_[i]);
        if (row.ok() != other.ok() || (row && row->cells != other->cells)) return std::nullopt;
    }
    return row;
}

void TableRows::look_ahead() {
    std::map<RowFormat, std::size_t> fits_until;
    bool is_unsorted = false;
    bool has_doubled_quote = false;
    bool has_likely_quoting = false;
    for (const RowFormat format : formats_) {
        fits_until[format] = SIZE_MAX;
        std::string key;
        for (std::size_t index = 0, bytes = 0; bytes < kLookAheadBytes;) {
            const Result<const std::string*> line = line_at(index);
            if (line && *line == nullptr) break;
            const Result<Row> row = line ? row_at(index, format) : line.error();
            if (!row) {
                fits_until[format] = index;
                break;
            }
            for (std::size_t i = 0; i < row->lines; ++i) bytes += sizeof(std::string) + lines_[index++].size();
            has_doubled_quote |= row->has_doubled_quote;
            has_likely_quoting |= row->has_likely_quoting;
            if (format != RowFormat::kEscaped || row->cells.empty()) continue;
            is_unsorted |= row->cells.front() < key;
            key = row->cells.front();
        }
    }
    // A line that fits no format says nothing about the lines before it.
    const std::size_t furthest = std::ranges::max(fits_until | std::views::values);
    std::erase_if(formats_, [&](RowFormat format) { return fits_until[format] < furthest; });
    const auto fits = [this](RowFormat format) { return std::ranges::contains(formats_, format); };
    // A value can look like a quoted cell. But `table list` of any version sorts its keys, and ends lines with LF.
    const bool is_no_listing = is_from_desktop_ || !fits(RowFormat::kEscaped);
    if (fits(RowFormat::kQuoted) &&
        ((has_doubled_quote && (is_no_listing || is_unsorted)) || (has_likely_quoting && is_no_listing))) {
        formats_ = {RowFormat::kQuoted};
    }
    const auto escaped = fits_until.find(RowFormat::kEscaped);
    if (escaped != fits_until.end() && escaped->second < furthest && lines_[escaped->second].contains('\\')) {
        remark_ = "backslashes were read as text, because line " + std::to_string(number_ + escaped->second) +
                  " does not fit --format escaped";
    }
}

Result<std::optional<TablePut>> TableRows::next() {
    if (number_ == 0) {
        number_ = 1;
        MR_TRY_VOID(begin());
    }
    while (true) {
        number_ = lines_done_ + 1;
        MR_TRY(const std::string* const line, line_at(0));
        if (line == nullptr) return std::optional<TablePut>{};
        std::optional<Result<Row>> agreed = agreed_row();
        if (!agreed) {
            look_ahead();
            agreed = agreed_row();
        }
        if (!agreed) {
            const bool has_quotes = line->starts_with('"') || line->contains("\t\"");
            return schema::invalid(
                std::string{has_quotes ? "the quotes around a cell are ambiguous"
                                       : R"(a backslash is ambiguous, as in \t)"} +
                ". Add --format quoted for a spreadsheet's file, --format escaped if backslashes start escapes and "
                "quotes are text, or --format plain if both are text");
        }
        MR_TRY(Row row, std::move(*agreed));
        // A spreadsheet may save a local code page, or UTF-16 without its mark. `table list` escapes such bytes.
        const auto is_text = [](const std::string& one) { return is_utf8(one) && !one.contains('\0'); };
        if (needs_utf8_ && !std::ranges::all_of(lines_ | std::views::take(row.lines), is_text)) {
            return schema::invalid(
                "the encoding is ambiguous, because this is not UTF-8 text. Save the file as UTF-8, or convert it, as "
                "with 'iconv -f WINDOWS-1252 -t UTF-8 FILE'. To store the bytes as they are, add --format plain");
        }
        lines_.erase(lines_.begin(), lines_.begin() + static_cast<std::ptrdiff_t>(row.lines));
        lines_done_ += row.lines;
        if (row.cells.empty()) continue;
        TablePut put;
        put.key.primary = std::move(row.cells.front());
        if (text_.with_secondary) put.key.secondary = std::move(row.cells[1]);
        put.value = std::move(row.cells.back());
        return std::optional{std::move(put)};
    }
}

}  // namespace millrace::cli
