// SPDX-License-Identifier: Apache-2.0
//
// Maps the layout of a journal's files, so that tests can damage each kind of location and know which losses may go
// undetected.
// Thread rule: pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/sim/sim_disk_image.h"
#include "segmentstore/log/journal/batch.h"
#include "tests/crash/journal_session.h"

namespace millrace::crash {

struct FlipTarget {
    std::string path;
    std::uint64_t offset = 0;
};
struct CutTarget {
    std::string path;
    std::uint64_t bytes = 0;
};
// Two files to swap. If `with` is empty, the file is removed instead.
struct SwapTarget {
    std::string path;
    std::string with;
};

class FileMap {
public:
    explicit FileMap(const sim::SimDisk::Image& image);

    // Every header byte, plus the ends and middle of each body and of the space after the bodies.
    std::vector<FlipTarget> flip_targets() const;
    // Offsets at and near batch boundaries, and beyond the end of the file.
    std::vector<CutTarget> cut_targets() const;
    // Every pair of files, and every file whose absence recovery can detect.
    std::vector<SwapTarget> swap_targets() const;
    // Returns what may be lost silently if bytes [begin, end) of the file are damaged: the unproven batches, from the
    // first damaged one on. At most the last batch and an empty one before it are unproven.
    Losses losses(const std::string& path, std::uint64_t begin, std::uint64_t end) const;

    // Returns the entry whose body contains this byte.
    std::optional<UnreadableEntry> entry_at(const std::string& path, std::uint64_t offset) const;

private:
    struct Batch {
        std::uint64_t offset = 0;
        log::BatchHeader header;
        std::vector<log::RecordHeader> records;
        std::vector<std::uint32_t> bodies;  // the offsets of the bodies within the batch
    };
    struct MappedFile {
        std::string path;
        std::uint64_t bytes = 0;
        std::vector<Batch> batches;
        std::uint64_t end() const {
            return batches.empty() ? log::kBlockBytes : batches.back().offset + batches.back().header.padded_bytes;
        }
    };

    // Whether nothing proves the batch durable.
    bool unproven(const Batch& batch) const {
        return batch.header.batch_seq > proven_ && (batch.header.flags & log::BatchHeader::kContinued) == 0;
    }

    std::vector<MappedFile> files_;
    std::uint64_t proven_ = 0;  // all batches up to this one are proven durable
};

}  // namespace millrace::crash
