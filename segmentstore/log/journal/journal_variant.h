// SPDX-License-Identifier: Apache-2.0
//
// The settings in which a bookie's journal differs from a standalone server's (docs/formats/bookie.md). The defaults
// describe the standalone server.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>

#include "common/runtime/reserve_file.h"
#include "segmentstore/log/durable_log.h"
#include "segmentstore/log/journal/format.h"

namespace millrace::log {

inline constexpr std::uint32_t kBookieFormatVersion = 3;

// Like the functions in format.h, but for either journal version. kUnsupported says which kind of server wrote the
// file.
void encode_file_header(const FileHeader& header, std::uint32_t version, MutableByteView block);
Result<FileHeader> decode_file_header(ByteView block, std::uint32_t version);

// When salvage skips a batch of the newest file, it cannot tell which logs had records in that batch. It then raises
// this log's epoch, atomically with the startup.
inline constexpr std::uint32_t kLossLog = 0;

struct JournalVariant {
    std::uint32_t format_version = kFormatVersion;
    std::size_t entry_bytes_max = DurableLog::kMaxEntryBytes;
    // Start despite damaged batches and missing older files, because other servers have copies. Lost entries keep their
    // index, and on_entry is not called for them.
    bool salvage = false;
    // Never reuse the number of a rewritten batch, so that durable_batches() never decreases.
    bool numbers_only_rise = false;
    // Whether the loop takes a turn between two small commits, in which containers add what they have held back.
    bool yields_between_commits = true;
    // The longest wait for more entries before a sync (gathering.h).
    std::chrono::nanoseconds gather_max{0};
    // Set if the entries will move to long-term storage on the same disk. New files leave this much more free.
    std::function<std::uint64_t()> backlog_bytes = nullptr;
    // The reserve takes at most this part of the disk.
    std::uint64_t reserve_part = ReserveFile::kPartOfDisk;
    // Called during recovery for each intact entry, in order. The entry may turn out to be truncated.
    std::function<void(std::uint32_t log, Index index, ByteView body)> on_entry = nullptr;
    // Called with the duration of each group commit.
    std::function<void(std::chrono::nanoseconds)> on_commit = nullptr;
};

}  // namespace millrace::log
