// SPDX-License-Identifier: Apache-2.0
//
// Reads a list of extents from many objects, in the order of the list. Objects are sorted by segment, and so is the
// list, so one storage read serves many small extents of an object.
// Thread rule: one executor. Lifetime: the storage outlives the reader.
#pragma once

#include <vector>

#include "common/runtime/offload.h"
#include "segmentstore/state/tiered_map.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::tiering {

class SourceReader {
public:
    // The buffers of all objects together have this size, apart from the extent that is being read.
    static constexpr std::size_t kBufferBytes = 8 * 1024 * 1024;

    SourceReader(storage::ObjectStorage& storage, ContainerId container, std::vector<container::TieredExtent> extents,
                 Offload& expansion);

    // Reads, verifies and expands extent number `at` of the list. REQUIRES: `at` rises with each call.
    // Errors: kCorrupt, those of ObjectStorage::read().
    Task<Result<Bytes>> read(std::size_t at);

private:
    struct Buffer {
        std::uint64_t position = 0;
        Bytes bytes;
        bool holds(const container::TieredExtent& extent) const {
            return extent.position >= position && extent.stored_end() <= position + bytes.size();
        }
    };
    // The end of the read that begins with extent `at`.
    std::uint64_t end_of_read(std::size_t at) const;

    storage::ObjectStorage& storage_;
    Offload& expansion_;
    const ContainerId container_;
    const std::vector<container::TieredExtent> extents_;
    // A lane is an object, or a part of one that the list passes in rising order. Each has a buffer.
    std::vector<std::size_t> lane_;
    std::vector<std::size_t> next_;  // the next extent of the same lane; the list's size if there is none
    std::vector<Buffer> buffers_;
};

}  // namespace millrace::tiering
