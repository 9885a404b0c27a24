// SPDX-License-Identifier: Apache-2.0
//
// The metadata store of a single process, in a key-value store of its own (docs/formats/metadata-store.md). It has one
// session, which lasts from open() to close() or until the store stops, and is never suspended.
// Multis that wait while others are being written go into one synced batch together, in the order in which they came.
// While the disk has little free space, ordinary changes are refused with kNoSpace, certainly not applied; reading goes
// on, and so do changes that make room, in the end from a reserve. A write that fails all the same stops the store: its
// fate is unknown and the session expired, because only the next open() can tell what is on disk. Thread rule: the
// executor of the runtime.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "common/keyvalue/keyvalue.h"
#include "common/metadata/metadata_store.h"
#include "common/runtime/runtime.h"

namespace millrace::metadata {

struct EmbeddedOptions {
    // Made if need be. Nobody else puts files there.
    std::string directory;
    // It was used before, so that a directory without anything in it is not a new one.
    bool was_used = false;
    // Free bytes of the file system below which ordinary changes are refused.
    std::uint64_t keep_free_bytes = 16 * 1024 * 1024;
    // Held on disk for changes that make room, see keyvalue::StoreOptions.
    std::uint64_t reserve_bytes = 16 * 1024 * 1024;
};

class EmbeddedMetadataStore : public MetadataStore {
public:
    // kInUse: another process has the directory; kNotFound: it was used and is gone; kUnsupported: another version, or
    // something else, wrote it; kCorrupt; kIo; kNoSpace: it is new and the disk is full, or there
    // is nothing left of the reserve either. The runtime outlives the store.
    static Task<Result<std::unique_ptr<EmbeddedMetadataStore>>> open(Runtime runtime,
                                                                     std::shared_ptr<keyvalue::Engine> engine,
                                                                     EmbeddedOptions options);

    // Refuses new calls, completes the running ones, closes the files; the session is expired. Must have completed
    // before destruction. May be called again.
    virtual Task<void> close() = 0;

    // As those of keyvalue::Store.
    virtual std::string lack_of_space() const = 0;
    virtual Task<Result<void>> look_at_space() = 0;

    // Whether a failure has stopped the store, and completes when one does (never by close()).
    virtual bool stopped() const = 0;
    virtual Task<Error> failed() = 0;
};

}  // namespace millrace::metadata
