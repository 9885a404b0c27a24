// SPDX-License-Identifier: Apache-2.0
#include "cli/render/write_progress.h"

#include <algorithm>
#include <iostream>

#include "cli/command.h"
#include "cli/terminal.h"
#include "common/base/text.h"
#include "common/wire/event.h"
#include "server/os/clocks.h"
#include "server/os/files.h"

namespace millrace::cli {
namespace {

constexpr std::int64_t kShowEveryNs = 250'000'000;
constexpr std::uint64_t kSlowUploadNsPerByte = 200;  // 5 MB/s

}  // namespace

WriteProgress::WriteProgress(const EventWriter& writer, std::string_view noun, std::chrono::nanoseconds max_wait)
    : writer_{writer},
      noun_{noun},
      max_wait_ns_{max_wait.count()},
      on_{is_terminal(kStandardError)},
      next_ns_{now_ns() + kShowEveryNs} {}

void WriteProgress::show(std::uint64_t events, std::uint64_t bytes) {
    if (!on_) return;
    const std::int64_t now = now_ns();
    if (now < next_ns_) return;
    next_ns_ = now + kShowEveryNs;
    shown_ = true;
    const EventWriter::Stats stats = writer_.stats();
    std::cerr << "\r\x1b[K" << with_commas(events) << ' ' << noun_ << "s read (" << with_commas(bytes / 1'000'000)
              << " MB), " << with_commas(stats.acknowledged_events) << " events acknowledged";
    if (stats.reconnects > 0) std::cerr << ", " << stats.reconnects << " reconnects";
    std::cerr << std::flush;
}

void WriteProgress::wipe() {
    if (shown_) std::cerr << "\r\x1b[K" << std::flush;
    shown_ = false;
}

void WriteProgress::note_event(std::size_t bytes) {
    if (bytes > wire::kMaxEventPayload) largest_upload_ = std::max<std::uint64_t>(largest_upload_, bytes);
}

void WriteProgress::begin_waiting() {
    moved_ns_ = now_ns();
    warned_ = false;
}

std::chrono::nanoseconds WriteProgress::stalled() {
    const EventWriter::Stats stats = writer_.stats();
    const std::int64_t now = now_ns();
    if (stats.outstanding_bytes == 0 || stats.acknowledged_events != acknowledged_) {
        acknowledged_ = stats.acknowledged_events;
        moved_ns_ = now;
        warned_ = false;
    }
    const std::uint64_t upload_ns = std::min(largest_upload_, stats.outstanding_bytes) * kSlowUploadNsPerByte;
    const std::int64_t stalled_ns = now - moved_ns_ - static_cast<std::int64_t>(upload_ns);
    if (stalled_ns >= max_wait_ns_ && !warned_) warn(now - moved_ns_);
    return std::chrono::nanoseconds{stalled_ns};
}

void WriteProgress::warn(std::int64_t stalled_ns) {
    warned_ = true;
    wipe();
    std::cerr << "millrace write: nothing was acknowledged for " << stalled_ns / 1'000'000'000
              << " s: the server is gone, or its disk is full (its /health says so). Still trying; Ctrl-C stops the "
                 "command and shows what is stored"
              << std::endl;
}

}  // namespace millrace::cli
