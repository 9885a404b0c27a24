// SPDX-License-Identifier: Apache-2.0
//
// A text format for histories, so that programs in any language can log one; see docs/formats/history.md. Thread rule:
// one thread.
#pragma once

#include <iosfwd>

#include "common/base/result.h"
#include "tests/history/history.h"

namespace millrace::history {

// Formats a record as one line, without the newline.
std::string to_line(const Record& record);
// Errors: kCorrupt, which says what is wrong with the line.
Result<Record> parse_line(std::string_view line);

// Writes a history file. Without the end marker from finish(), readers treat the file as truncated.
class HistoryWriter {
public:
    // `out` must outlive the writer.
    explicit HistoryWriter(std::ostream& out);
    void add(const Record& record);
    void finish();

private:
    std::ostream& out_;
    std::uint64_t records_ = 0;
};

// Adds the records of one file, or of concatenated files. `may_be_cut_off` tolerates the missing end marker and partial
// last line of a killed program. kCorrupt names the line.
Result<void> read_history(std::istream& in, bool may_be_cut_off, History& into);

}  // namespace millrace::history
