// SPDX-License-Identifier: Apache-2.0
//
// Reads and verifies extents from long-term storage. Concurrent readers of an extent share one read, and the cache
// keeps the result.
// Thread rule: the container's executor. Lifetime: its calls end before destruction; cache and storage outlive it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/model/ids.h"
#include "common/runtime/signal.h"
#include "segmentstore/state/data_cache.h"
#include "segmentstore/state/tiered_map.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::container {

class ExtentLoader {
public:
    // `storage` may be null: then every load fails.
    ExtentLoader(ContainerId container, DataCache& cache, storage::ObjectStorage* storage)
        : container_{container}, cache_{cache}, storage_{storage} {}
    ExtentLoader(const ExtentLoader&) = delete;
    ExtentLoader& operator=(const ExtentLoader&) = delete;

    // Errors: those of tiering::read_extent(); kUnavailable if there is no storage.
    Task<Result<Bytes>> load(TieredExtent extent);
    // Whether load() would need no new request.
    bool has(const TieredExtent& extent) const {
        return cache_.has_read(key_of(extent)) || loads_.contains(key_of(extent));
    }
    // Loads extents of one object with one request, and leaves it to the caller to keep them. An extent that cannot be
    // read or is damaged gets no bytes. REQUIRES: they are sorted by position.
    // The call ends at its turn in the loop's Pace.
    Task<std::vector<Bytes>> load_together(std::vector<TieredExtent> extents, Clock& clock);

    DataCache::ReadKey key_of(const TieredExtent& extent) const {
        return {container_, extent.object.epoch, extent.object.sequence, extent.position};
    }

private:
    struct Load {
        std::optional<Result<Bytes>> result;
        Signal done;
    };

    const ContainerId container_;
    DataCache& cache_;
    storage::ObjectStorage* const storage_;
    std::map<DataCache::ReadKey, std::shared_ptr<Load>> loads_;  // the loads in progress
};

}  // namespace millrace::container
