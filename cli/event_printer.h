// SPDX-License-Identifier: Apache-2.0
//
// Events on their way to stdout, and the position behind those that have got there.
// Thread rule: one thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cli/output.h"
#include "cli/saved_file.h"
#include "common/base/result.h"
#include "millrace/event_reader.h"

namespace millrace::cli {

enum class EventFormat : std::uint8_t {
    kLines,    // the event and a newline
    kJson,     // an object a line
    kLengths,  // four bytes of length, and the event
};

// JSON also names the `stream`, if there is one.
void append_event(std::string& text, EventFormat format, const Event& event, const StreamName* stream = nullptr);

class EventPrinter {
public:
    // `save_to`: where the position goes; none: nowhere. Everything given outlives this.
    EventPrinter(EventFormat format, Output& output, std::optional<SavedFile> save_to, const EventReader& reader);

    // What `reader` returned last. Waits in a buffer for others.
    Result<void> print(const Event& event);
    // Shows what there is. After an error the rest of it is forgotten.
    Result<void> flush();

    // Saves the position behind the events that were written whole, after them: a crash in between repeats events and
    // never skips one.
    Result<void> save();
    // With a flush before it: at most once a second, and when there is a new one.
    Result<void> save_now_and_then();

private:
    // Where an event ends in the buffer, and in its segment.
    struct End {
        std::size_t in_buffer = 0;
        SegmentId segment;
        std::int64_t offset = 0;
    };

    const EventFormat format_;
    Output& output_;
    std::optional<SavedFile> save_to_;
    const EventReader& reader_;
    std::string buffer_;
    std::vector<End> ends_;  // of the events in the buffer, when the position is saved
    Position written_;       // behind the events before the buffer
    bool cut_off_ = false;   // the output did not take everything
    std::string saved_;
    std::int64_t saved_ns_;
};

}  // namespace millrace::cli
