// SPDX-License-Identifier: Apache-2.0
#include "cli/input/row_reader.h"

#include <algorithm>
#include <utility>

#include "common/base/lines.h"
#include "common/schema/walk.h"

namespace millrace::cli {
namespace {

constexpr std::size_t kColumnsShown = 12;
constexpr std::uint64_t kLinesOfEvidence = 3;
// Splitting each line a second time is slow, and a long table shows its nature early.
constexpr std::uint64_t kLinesUnderSuspicion = 100'000;

std::string separator_name(char separator) { return separator == '\t' ? "tab" : std::string{'\'', separator, '\''}; }

}  // namespace

void Cells::begin(char separator) {
    separator_ = separator;
    state_ = State::kStart;
    text_.clear();
    kept_ = 0;
    ends_.clear();
    has_stray_quote_ = has_carriage_return_ = false;
}

void Cells::end_cell() {
    text_.resize(kept_);
    ends_.push_back(static_cast<std::uint32_t>(kept_));
    state_ = State::kStart;
}

void Cells::add_line(std::string_view line) {
    if (is_open()) text_ += '\n';
    // A key must not depend on the file's kind of line ends.
    if (line.ends_with('\r')) line.remove_suffix(1);
    for (std::size_t at = 0; at < line.size(); ++at) {
        const char c = line[at];
        if (is_open()) {
            if (c == '"' && line.substr(at + 1, 1) != "\"") {
                state_ = State::kBehindQuote;
                kept_ = text_.size();
                continue;
            }
            text_ += c;
            if (c == '"') ++at;
        } else if (c == separator_) {
            end_cell();
        } else if (c == '"' && state_ == State::kStart) {
            state_ = State::kQuoted;
        } else if (c != ' ') {
            has_stray_quote_ |= state_ == State::kBehindQuote;
            has_carriage_return_ |= c == '\r';
            state_ = State::kBare;
            kept_ = (text_ += c).size();
        } else if (state_ != State::kStart) {
            text_ += c;
        }
    }
    if (!is_open()) end_cell();
}

std::string_view Cells::operator[](std::size_t index) const {
    const std::size_t begin = index == 0 ? 0 : ends_[index - 1];
    return std::string_view{text_}.substr(begin, ends_[index] - begin);
}

Result<KeyColumn> KeyColumn::parse(const std::string& column, const std::string& separator, bool has_header) {
    KeyColumn parsed;
    if (const auto number = parse_number<std::uint32_t>(column)) {
        parsed.number = *number;
    } else {
        parsed.name = column;
    }
    if (parsed.number == 0 && parsed.name.empty()) {
        return schema::invalid("--key-column takes a number from 1, or a name from the header");
    }
    parsed.has_header = has_header || !parsed.name.empty();
    if (separator == "tab" || separator == "\\t") {
        parsed.separator = '\t';
    } else if (separator.size() == 1 && separator.find_first_of("\"\r\n") == separator.npos) {
        parsed.separator = separator.front();
    } else if (!separator.empty()) {
        return schema::invalid("--separator takes 'tab', or one character other than a quote or a line end");
    }
    return parsed;
}

RowReader::RowReader(Source source, KeyColumn column)
    : lines_{std::move(source), kRowBytesMax, "a row"}, column_{std::move(column)} {}

Error RowReader::faulty(const std::string& why) const {
    return schema::invalid("row " + std::to_string(number_) + " " + why);
}

Result<void> RowReader::find_separator(std::string_view line) {
    std::string found;
    bool is_quoted = false;
    for (const char c : line) {
        is_quoted ^= c == '"';
        const bool may_separate = c == '\t' || c == ',' || c == ';' || c == '|';
        if (may_separate && !is_quoted && found.find(c) == found.npos) found += c;
    }
    // The cells of a TSV file have the other characters without quotes.
    if (found.find('\t') != found.npos) found = "\t";
    if (found.size() > 1) {
        return faulty("has both " + separator_name(found[0]) + " and " + separator_name(found[1]) +
                      "; choose one with --separator");
    }
    if (!found.empty()) column_.separator = found.front();
    return ok();
}

Result<void> RowReader::read_header() {
    column_.has_header = false;
    if (column_.name.empty()) return ok();
    std::vector<std::string> names;
    for (const bool is_exact : {true, false}) {
        for (std::size_t i = 0; i < cells_.size(); ++i) {
            if (is_exact && i < kColumnsShown) names.push_back(schema::shown(cells_[i]));
            if (is_exact ? cells_[i] != column_.name : lower_case(cells_[i]) != lower_case(column_.name)) continue;
            if (column_.number != 0) {
                return faulty("has the column " + schema::shown(column_.name) + " twice; give --key-column its number");
            }
            column_.number = i + 1;
        }
        if (column_.number != 0) return ok();
    }
    return faulty("is the header, and lacks the column " + schema::shown(column_.name) + ". It has " +
                  join(names, ", ") + (cells_.size() > kColumnsShown ? " and more" : ""));
}

Result<EventInput::Item> RowReader::next_row() {
    MR_TRY(Item row, lines_.next());
    if (row.end) return row;
    ++number_;
    const std::string_view line = without_byte_order_mark(row.text);
    const std::string_view content = trimmed(line, " \r");
    // Excel reads such a first line as the name of the separator.
    const bool names_separator = number_ == 1 && content.size() == 5 && content.starts_with("sep=");
    if (names_separator && column_.separator == 0) column_.separator = content.back();
    row.is_event = !names_separator && !content.empty();
    if (!row.is_event) return row;

    if (column_.separator == 0) MR_TRY_VOID(find_separator(line));
    cells_.begin(column_.separator == 0 ? ',' : column_.separator);
    cells_.add_line(line);
    const bool has_lines = cells_.is_open();
    if (has_lines) joined_ = row.text;
    // Most TSV files have no quoting. If each line has all its tabs, the quotes are part of the text.
    const auto tabs = std::ranges::count(line, '\t');
    bool has_whole_rows =
        has_lines && column_.separator == '\t' && tabs > 0 && (width_ == 0 || std::cmp_equal(tabs + 1, width_));
    while (cells_.is_open()) {
        MR_TRY(const Item more, lines_.next());
        if (more.end || joined_.size() + more.text.size() >= kRowBytesMax) {
            return faulty("opens a quote that does not close" + std::string{more.end ? "" : " within 32 MiB"});
        }
        cells_.add_line(more.text);
        has_whole_rows &= std::ranges::count(more.text, '\t') == tabs;
        row.text = joined_.append("\n").append(more.text);
    }
    // A quote that was meant literally would otherwise merge rows.
    if (has_lines && (has_whole_rows || cells_.has_stray_quote() || (width_ != 0 && cells_.size() != width_))) {
        return faulty("opens a quote that does not close at the end of its cell");
    }
    if (cells_.has_carriage_return()) {
        return faulty("has a carriage return without a newline; convert the input with: tr '\\r' '\\n'");
    }
    // Spreadsheets save an empty row as separators alone. Below the header, such a row may stand for nulls.
    if (column_.has_header && content.find_first_not_of(std::string{column_.separator} + ' ') == content.npos) {
        row.is_event = false;
        return row;
    }
    if (width_ == 0) width_ = cells_.size();
    if (column_.has_header) {
        MR_TRY_VOID(read_header());
        row.is_event = false;
    }
    return row;
}

Result<EventInput::Item> RowReader::next() {
    MR_TRY(Item row, next_row());
    if (row.end || !row.is_event) return row;
    if (cells_.size() < column_.number) {
        return faulty("has " + counted(cells_.size(), "cell") + ", and so lacks the column " +
                      std::to_string(column_.number) + " of --key-column");
    }
    if (cells_.size() != width_ && uneven_++ == 0) first_uneven_ = number_;
    row.key = cells_[column_.number - 1];
    return row;
}

Result<bool> RowReader::skip() {
    MR_TRY(const Item row, next_row());
    return !row.end;
}

std::string RowReader::remark() const {
    if (uneven_ == 0) return "";
    return "the first row has " + counted(width_, "cell") + ", unlike " + counted(uneven_, "row") + " from row " +
           std::to_string(first_uneven_) + " on; their keys may come from another column";
}

TableSuspicion::TableSuspicion(std::uint32_t field, std::string_view file)
    : field_{field}, is_named_table_{lower_case(file).ends_with(".csv")} {}

void TableSuspicion::note(std::string_view line, std::optional<std::string_view> key) {
    if (suspects_.empty() || trimmed(line).empty()) return;
    line = without_byte_order_mark(line);
    const bool is_json = line.starts_with('{') || line.starts_with('[');
    if (++lines_ > kLinesUnderSuspicion || is_json || line.size() > RowReader::kRowBytesMax) suspects_.clear();
    for (Suspect& suspect : suspects_) {
        cells_.begin(suspect.separator);
        cells_.add_line(line);
        if (lines_ == 1) suspect.width = cells_.size();
        if (cells_.size() != suspect.width || cells_.size() < std::max<std::size_t>(field_, 2)) {
            suspect.width = 0;
            continue;
        }
        // Lines of a log often have the same number of commas, but their fields do not run across those.
        const bool runs_across =
            !key || (field_ == 1 && trimmed(*key, {&suspect.separator, 1}).find(suspect.separator) != key->npos);
        suspect.has_other_key |= suspect.separator == '\t' || is_named_table_ ? key != cells_[field_ - 1] : runs_across;
    }
    std::erase_if(suspects_, [](const Suspect& suspect) { return suspect.width == 0; });
}

std::string TableSuspicion::take_remark(bool at_end) {
    const auto found = std::ranges::find(suspects_, true, &Suspect::has_other_key);
    if (found == suspects_.end() || lines_ < (at_end ? 2 : kLinesOfEvidence)) return "";
    const std::string separator = separator_name(found->separator);
    suspects_.clear();
    return "the input looks like a table with the separator " + separator +
           ", but --key-field splits lines at all blanks and only there. To key rows by a cell, use --key-column " +
           std::to_string(field_);
}

}  // namespace millrace::cli
