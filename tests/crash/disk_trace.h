// SPDX-License-Identifier: Apache-2.0
//
// Records one process's disk operations in order, so that crash_point.h can derive every possible crash state. A write
// enters the trace when it starts. A sync enters when it completes, and covers the writes that had completed when it
// started.
// Thread rule: one thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/runtime/disk.h"
#include "common/sim/sim_disk_image.h"

namespace millrace::crash {

struct DiskEvent {
    enum class Kind : std::uint8_t { kWrite, kZero, kResize, kSync, kName, kSyncDirectory };
    Kind kind = Kind::kWrite;
    std::size_t file = 0;      // the file's number, which survives renames
    std::uint64_t offset = 0;  // for kResize, the new size
    std::uint64_t length = 0;
    ByteBuffer bytes = {};   // for kWrite, the data
    std::string from = {};   // for kName, the old name; empty if the file is created
    std::string to = {};     // for kName, the new name; empty if the file is removed
    std::size_t covers = 0;  // a sync covers the events before this index
};

struct DiskTrace {
    // The files in the initial image get the first numbers, in the order of their names.
    explicit DiskTrace(const sim::SimDisk::Image& image);

    sim::SimDisk::Image before;
    std::vector<DiskEvent> events;
    std::map<std::string, std::size_t> names;  // the names as the process sees them
    std::size_t files = 0;
};

// Forwards calls to `disk` and records them in `trace`. Both must outlive this object and its files.
class RecordingDisk final : public Disk {
public:
    RecordingDisk(Disk& disk, DiskTrace& trace) : disk_{disk}, trace_{trace} {}

    Task<Result<std::unique_ptr<File>>> open(std::string path, OpenOptions options) override;
    Task<Result<std::vector<std::string>>> list(std::string directory) override {
        return disk_.list(std::move(directory));
    }
    // Directories are durable on return, and exist from the start in every image.
    Task<Result<void>> create_directories(std::string path) override {
        return disk_.create_directories(std::move(path));
    }
    Task<Result<void>> rename(std::string from, std::string to) override;
    Task<Result<void>> remove(std::string path) override;
    Task<Result<void>> sync_directory(std::string path) override;
    Task<Result<DiskSpace>> space(std::string path) override { return disk_.space(std::move(path)); }
    Task<Result<std::unique_ptr<DirectoryLock>>> lock_directory(std::string directory) override {
        return disk_.lock_directory(std::move(directory));
    }

private:
    void change_name(std::size_t file, std::string from, std::string to);

    Disk& disk_;
    DiskTrace& trace_;
};

}  // namespace millrace::crash
