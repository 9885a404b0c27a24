// SPDX-License-Identifier: Apache-2.0
//
// Reports the progress of a writing command. It updates one terminal line in place and erases it at the end. It also
// warns when no acknowledgement arrives for a long time.
// Thread rule: one thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <string_view>

#include "millrace/event_writer.h"

namespace millrace::cli {

class WriteProgress {
public:
    WriteProgress(const EventWriter& writer, std::string_view noun, std::chrono::nanoseconds max_wait);

    // Reports how many events and bytes the writer has accepted. Cheap enough to call every few events.
    void show(std::uint64_t events, std::uint64_t bytes);
    void wipe();

    // An event above 8 MiB gets no acknowledgement during its upload, so stalled() leaves time for that.
    void note_event(std::size_t bytes);

    // Starts the timer for stalled().
    void begin_waiting();
    // How long outstanding events have waited without any acknowledgement.
    std::chrono::nanoseconds stalled();

private:
    void warn(std::int64_t stalled_ns);

    const EventWriter& writer_;
    const std::string_view noun_;
    const std::int64_t max_wait_ns_;
    const bool on_;
    std::int64_t next_ns_;
    bool shown_ = false;
    std::uint64_t acknowledged_ = 0;  // the count at the last check
    std::int64_t moved_ns_ = 0;       // when the count last rose, or nothing was outstanding
    std::uint64_t largest_upload_ = 0;
    bool warned_ = false;
};

}  // namespace millrace::cli
