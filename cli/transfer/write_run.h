// SPDX-License-Identifier: Apache-2.0
//
// Moves the input of `millrace write` to a writer, and waits for the acknowledgements.
// Thread rule: one thread. Lifetime: outlives the writer, whose callbacks refer to it.
#pragma once

#include <string>

#include "cli/command.h"
#include "cli/input/event_input.h"
#include "cli/input/key_rule.h"
#include "cli/input/row_reader.h"
#include "cli/input/stored_key.h"
#include "cli/render/write_progress.h"
#include "cli/transfer/acknowledgements.h"
#include "common/schema/events.h"

namespace millrace::cli {

struct WriteArguments {
    std::string stream;
    std::string file = "-";
    bool has_file = false;
    std::string framing = "lines";
    std::uint32_t key_field = 0;  // 0: not given
    std::string key_regex;
    std::string key;
    bool has_key_regex = false;
    bool has_key = false;
    bool number = false;
    std::uint64_t skip = 0;
    bool atomic = false;
    std::string lease = "60s";
    bool schema = false;
    std::string schema_version = "latest";
    std::string message;
    std::optional<std::string> key_name;
    schema::Dialect dialect = schema::Dialect::kPlain;
    std::optional<std::string> key_column;
    std::string separator;
    bool header = false;
    std::vector<std::string> record_headers;
};

struct WriteTotals {
    std::uint64_t events = 0;
    std::uint64_t bytes = 0;
    std::uint64_t without_field = 0;
    std::uint64_t blank_lines = 0;  // skipped, with --schema or --key-column; a header counts too
};

class WriteRun {
public:
    static constexpr std::size_t kWriterMemoryBytes = 96 * 1024 * 1024;
    static constexpr std::size_t kJsonLineBytesMax = 4 * schema::kEncodedEventBytesMax;

    WriteRun(const CommandLine& line, const WriteArguments& arguments, EventInput& input, KeyRule* rule,
             const schema::EventEncoder* encoder, StoredKey* stored_key, std::vector<EventHeader> headers,
             EventWriter& writer)
        : line_{line},
          arguments_{arguments},
          input_{input},
          rule_{rule},
          encoder_{encoder},
          stored_key_{stored_key},
          record_{.headers = std::move(headers)},
          writer_{writer},
          progress_{writer, input.noun(), *line.client.timeout},
          max_wait_{*line.client.timeout},
          retry_{*line.client.retry_timeout},
          acknowledgements_{arguments.skip},
          suspicion_{arguments.key_field, arguments.file} {}

    Result<void> write_all_events();
    // Waits for the written events, and closes the writer. Fails unless all were acknowledged.
    Result<void> settle();
    void wipe_progress() { progress_.wipe(); }

    // Tells the user where to resume after a failure.
    std::string how_to_resume() const;

    const WriteTotals& totals() const { return totals_; }
    Acknowledgements::Totals acknowledged() const { return acknowledgements_.totals(); }

private:
    Result<void> write_one(const EventInput::Item& item);
    Result<void> write_json(std::string_view line);
    // Writes the event of the current item.
    Result<void> send(std::optional<std::string_view> key, std::string_view payload);
    std::string which() const;
    Result<void> about_item(Result<void> written) const;
    EventWriter::Acknowledged note_end();
    Result<void> encode(std::string_view text);
    void say(const std::string& sentence);
    Result<void> wait_for_room();
    Result<void> check_stall();

    const CommandLine& line_;
    const WriteArguments& arguments_;
    EventInput& input_;
    KeyRule* const rule_;
    const schema::EventEncoder* const encoder_;  // null without --schema
    StoredKey* const stored_key_;                // null without --key-name
    EventRecord record_;                         // has the headers of the options
    EventWriter& writer_;
    WriteProgress progress_;
    const std::chrono::nanoseconds max_wait_;
    const std::chrono::nanoseconds retry_;  // 0 means no limit
    Acknowledgements acknowledgements_;
    TableSuspicion suspicion_;
    bool has_doubted_ = false;
    const bool takes_json_ = arguments_.framing == "json";
    WriteTotals totals_;
    std::string payload_;  // with --number or --schema
    std::string key_;      // with --key-name
};

}  // namespace millrace::cli
