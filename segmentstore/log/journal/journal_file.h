// SPDX-License-Identifier: Apache-2.0
//
// Creates and reads journal files. A file gets its name only when it is zero-filled and its header is durable, so every
// *.wal file has a valid header or is damaged.
// Thread rule: the journal's executor.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "common/runtime/aligned_buffer.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/journal/format.h"

namespace millrace::log {

inline constexpr std::string_view kUnfinishedSuffix = ".tmp";

// Controls how fast a file is zero-filled alongside appends. The journal may change it during the fill.
struct FillPace {
    bool urgent = true;  // appends wait for the file
    bool cancelled = false;
    // Called once the file system has reserved the whole file's space, long before the fill ends. Not called on file
    // systems that cannot reserve space.
    std::function<void(std::uint64_t bytes)> claimed = nullptr;
    // The share of the active file that is used, from 0 to 1. Appends need the new file when it reaches 1.
    double active_used = 0;
    // The fill's next step is due when active_used reaches this value.
    double next_step_at = 0;
    Signal changed;

    void set_active_used(double share) {
        const bool was_due = active_used >= next_step_at;
        active_used = share;
        if (!was_due && share >= next_step_at) changed.notify_all();
    }
};

// Makes directory/<file_seq>.wal of header.file_bytes bytes, durably, and opens it for writing.
// `pace` must outlive the call. Errors: kNoSpace, kIo, kClosed (cancelled). After a failed write, it tries to remove
// the unfinished file.
Task<Result<std::unique_ptr<File>>> make_journal_file(Runtime runtime, std::string directory, FileHeader header,
                                                      std::uint32_t version, FillPace& pace, bool sync_directory);

// Reads a file through an aligned, sliding buffer.
class FileWindow {
public:
    // `file` outlives the window.
    FileWindow(File& file, std::uint64_t size) : file_{file}, size_{size} {}

    std::uint64_t size() const { return size_; }
    File& file() { return file_; }
    // `length` bytes from `offset`, fewer at the end of the file; valid until the next call.
    // REQUIRES: offset is a multiple of kBlockBytes.
    Task<Result<ByteView>> view(std::uint64_t offset, std::size_t length);

private:
    File& file_;
    std::uint64_t size_;
    AlignedBuffer buffer_;
    std::uint64_t begin_ = 0;
    std::size_t filled_ = 0;
};

}  // namespace millrace::log
