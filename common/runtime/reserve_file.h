// SPDX-License-Identifier: Apache-2.0
//
// An emergency reserve of disk space: a file that holds real blocks, so no other program can take them
// (docs/formats/reserve.md). A write that finds the disk full releases part of the reserve at once. The file grows
// again as soon as data is deleted. Its contents have no meaning.
// Thread rule: executor-confined; calls may overlap. Lifetime: the disk outlives the object and its calls.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>

#include "common/runtime/disk.h"
#include "common/runtime/permits.h"

namespace millrace {

// Returns how many of the `free` bytes a reserve may take, given its size `held` and its peak size `most`. It always
// reclaims space that it released. Beyond that, it leaves as much free as it holds, so that a server with new reserves
// (after an upgrade, say) can start on a nearly full disk.
constexpr std::uint64_t reserve_share(std::uint64_t held, std::uint64_t most, std::uint64_t free) {
    const std::uint64_t gave = most - std::min(most, held);
    return std::min(free, std::max(gave, (free - std::min(free, held)) / 2));
}

class ReserveFile {
public:
    // The file is `directory`/`name`, and `bytes` is its full size. 0 disables the reserve and creates no file.
    ReserveFile(Disk& disk, std::string directory, std::string_view name, std::uint64_t bytes)
        : disk_{disk}, directory_{std::move(directory)}, path_{directory_ + "/" + std::string{name}}, bytes_{bytes} {}

    static constexpr std::uint64_t kPartOfDisk = 16;
    // Sets the full size to that `part` of the disk, at most `bytes`. Call it before the first fill().
    // The reserve and its owner leave `leave_free` bytes, at most a 64th of the disk, to programs that have no reserve.
    Task<void> fit(std::uint64_t bytes, std::uint64_t leave_free = 0, std::uint64_t part = kPartOfDisk);
    // Whether a write of `bytes` would take from that space. The owner should then release them first.
    Task<bool> is_tight(std::uint64_t bytes);
    // The owner has just freed `bytes`. The next fill() may take them, however little is free.
    void note_freed(std::uint64_t bytes) { freed_ += bytes; }

    // Grows the file towards its full size, as far as free space allows.
    Task<void> fill();
    // Releases up to `bytes` to the file system, but keeps `floor`. Returns false if there was nothing to release.
    Task<bool> give(std::uint64_t bytes, std::uint64_t floor = 0);

    std::uint64_t bytes() const { return bytes_; }
    std::uint64_t held() const { return held_; }
    bool whole() const { return held_ >= bytes_; }

private:
    // Returns null if the file cannot be opened. The file is not kept open, because that would prevent unmounting the
    // file system or making it read-only.
    Task<std::unique_ptr<File>> open(OpenMode mode);

    Disk& disk_;
    const std::string directory_;
    const std::string path_;
    std::uint64_t bytes_;
    std::uint64_t leave_free_ = 0;
    std::uint64_t freed_ = 0;
    bool known_ = false;  // whether the size left by an earlier process has been read
    std::uint64_t held_ = 0;
    std::uint64_t size_ = 0;  // the file's size as this process last saw or set it
    std::uint64_t most_ = 0;  // peak of held_; the full size if the file predates this process
    Permits turn_{1};
};

}  // namespace millrace
