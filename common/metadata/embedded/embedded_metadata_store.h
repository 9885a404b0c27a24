// SPDX-License-Identifier: Apache-2.0
//
// A metadata store for a single process, kept in a private key-value store (docs/formats/metadata-store.md). Its one
// session is never suspended, and lasts from open() until close() or a failure. Multis that arrive during a write go
// into the next synced batch, in arrival order.
//
// On a nearly full disk, ordinary changes fail with kNoSpace and have no effect. Reads still work, and so do changes
// that free space, which may use a reserve. If a write fails anyway, the store stops and the session expires: only the
// next open() can tell whether that write reached the disk.
// Thread rule: the runtime's executor.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "common/keyvalue/keyvalue.h"
#include "common/metadata/metadata_store.h"
#include "common/runtime/runtime.h"

namespace millrace::metadata {

struct EmbeddedOptions {
    // Created if missing. Only the store may put files there.
    std::string directory;
    // The store has existed before, so an empty directory means that its data is missing.
    bool was_used = false;
    // The store rejects ordinary changes when the file system has fewer free bytes than this.
    std::uint64_t keep_free_bytes = 16 * 1024 * 1024;
    // Disk space reserved for changes that free space; see keyvalue::StoreOptions.
    std::uint64_t reserve_bytes = 16 * 1024 * 1024;
};

class EmbeddedMetadataStore : public MetadataStore {
public:
    // The runtime must outlive the store. Errors:
    // - kInUse: another process holds the directory.
    // - kNotFound: `was_used` is set, but the data is missing.
    // - kUnsupported: another version or another program wrote the data.
    // - kNoSpace: the disk is full, and the store is new or has used up its reserve.
    // - kCorrupt, kIo.
    static Task<Result<std::unique_ptr<EmbeddedMetadataStore>>> open(Runtime runtime,
                                                                     std::shared_ptr<keyvalue::Engine> engine,
                                                                     EmbeddedOptions options);

    // Refuses new calls, completes the running ones, closes the files and expires the session. Must have completed
    // before destruction. Idempotent.
    virtual Task<void> close() = 0;

    // See the methods of the same name in keyvalue::Store.
    virtual std::string lack_of_space() const = 0;
    virtual Task<Result<void>> check_free_space() = 0;

    // stopped() says whether a failure has stopped the store. failed() waits for a failure; close() does not count.
    virtual bool stopped() const = 0;
    virtual Task<Error> failed() = 0;
};

}  // namespace millrace::metadata
