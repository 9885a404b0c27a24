// SPDX-License-Identifier: Apache-2.0
//
// Prints events that have a schema as JSON lines, for `millrace read --decode`.
// Thread rule: one thread. Lifetime: the command line outlives it.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "cli/command.h"
#include "common/schema/events.h"

namespace millrace::cli {

class DecodedEvents {
public:
    // With a `reader`, the events of `stream` get its fields.
    DecodedEvents(const CommandLine& line, StreamName stream, std::shared_ptr<const schema::Schema> reader,
                  schema::DecodeOptions options, bool with_positions)
        : line_{line},
          with_positions_{with_positions},
          stream_{std::move(stream)},
          options_{options},
          decoder_{std::move(reader), options} {}

    // Appends one line, also for an event that does not decode. A group passes the event's `stream`.
    // Fails, and appends nothing, only if the registry does not answer.
    Result<void> append(std::string& text, const Event& event, const StreamName* stream = nullptr);
    // Tells on stderr how many events did not decode, and how many may have decoded to a wrong value.
    void report() const;

private:
    Result<void> learn(schema::EventDecoder& decoder, const std::string& scope, schema::SchemaId id) const;

    const CommandLine& line_;
    const bool with_positions_;
    const StreamName stream_;
    const schema::DecodeOptions options_;
    schema::EventDecoder decoder_;
    std::map<std::string, schema::EventDecoder> of_other_streams_;  // by scope
    std::uint64_t undecoded_ = 0;
};

}  // namespace millrace::cli
