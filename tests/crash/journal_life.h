// SPDX-License-Identifier: Apache-2.0
//
// Records short runs ("lives") of a journal in the simulator: the order of disk operations and acknowledgements. The
// runs are small enough to test every crash point.
// Thread rule: one thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "segmentstore/log/journal/journal.h"
#include "tests/crash/crash_point.h"
#include "tests/crash/disk_trace.h"
#include "tests/crash/log_history.h"

namespace millrace::crash {

struct JournalLife {
    std::string name;
    DiskTrace trace;
    Histories histories;
    std::vector<CrashPoint> points;  // the trace's crash points

    Bounds bounds_at(std::size_t point) const { return crash::bounds_at(histories, point); }
};

// The lives from which the images are built:
//   start     a new journal: small entries, alone and batched, a witness, a clean shutdown
//   again     a start after a crash that left unproven entries; more entries
//   files     entries that fill files, truncations, files that are recycled and filled again
//   recycled  a start after a crash in a recycled file; more of the same
// A life is omitted if a planted mistake makes its start fail.
std::vector<JournalLife> record_lives();

// Records only the recovery from `image`. `past` is the history before the crash. Returns nothing if recovery fails.
std::optional<JournalLife> record_start(const sim::SimDisk::Image& image, Histories past);

}  // namespace millrace::crash
