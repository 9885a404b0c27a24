// SPDX-License-Identifier: Apache-2.0
//
// Keeps large reads of long-term storage from delaying a journal on the same device. A commit waits for all bytes that
// the device is transferring. So while small commits go on, reads go piece by piece, one piece at a time, into a huge
// page, which makes up for the lost speed. A device with slow commits is exempt: a whole read adds little to them, and
// pieces would each pay its latency.
// Thread rule: any thread. read() blocks.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>

#include "common/base/bytes.h"
#include "common/base/mutex.h"
#include "common/base/result.h"

namespace millrace {

class CommitPriority {
public:
    using Time = std::chrono::steady_clock::time_point;
    // Fills the view from this offset of the file, and returns fewer bytes only at the file's end.
    using ReadAt = std::function<Result<std::size_t>(std::uint64_t, MutableByteView)>;

    // A commit that is larger than a piece belongs to a bulk load, beside which pieces would starve.
    static constexpr std::size_t kPieceBytes = 512 * 1024;
    static constexpr std::chrono::microseconds kFastCommit{400};
    // Reads give way for this long after a small commit.
    static constexpr std::chrono::milliseconds kAfterCommit{50};
    // A device counts as fast for this long after a fast commit, which may have been a slow device's outlier.
    static constexpr std::chrono::seconds kFastFor{5};

    void note_commit(std::uint64_t device, std::size_t bytes, Time began, Time ended);
    // Has the effect of read_at(offset, into).
    Result<std::size_t> read(std::uint64_t device, Time now, std::uint64_t offset, MutableByteView into,
                             const ReadAt& read_at);

private:
    std::atomic<std::uint64_t> device_{0};  // of the newest fast commit
    std::atomic<Time> fast_until_{Time::min()};
    std::atomic<Time> until_{Time::min()};
    Mutex one_piece_;
};

}  // namespace millrace
