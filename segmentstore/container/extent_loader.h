// SPDX-License-Identifier: Apache-2.0
//
// Reads and verifies extents from long-term storage. Concurrent readers of an extent share one read, and the cache
// keeps the result. Sequential reads trigger read-ahead, so the disk works while replies are sent.
// Thread rule: the container's executor. Lifetime: `gate` is closed before destruction; cache and storage outlive it.
#pragma once

#include <map>
#include <memory>
#include <optional>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/model/ids.h"
#include "common/runtime/executor.h"
#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/state/data_cache.h"
#include "segmentstore/state/tiered_map.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::container {

class ExtentLoader {
public:
    // `storage` may be null: then every load fails.
    ExtentLoader(Executor executor, ContainerId container, DataCache& cache, storage::ObjectStorage* storage,
                 Gate& gate)
        : executor_{std::move(executor)}, container_{container}, cache_{cache}, storage_{storage}, gate_{gate} {}
    ExtentLoader(const ExtentLoader&) = delete;
    ExtentLoader& operator=(const ExtentLoader&) = delete;

    // Loads `extent`, which belongs to `map`. Uses the map only before the first suspension. Call it inside the gate.
    // Errors: those of tiering::read_extent(); kUnavailable if there is no storage.
    Task<Result<Bytes>> load(const TieredMap& map, TieredExtent extent);

    // Read-ahead limits. The number of extents is limited too, because each may lie in a separate object.
    static constexpr std::size_t kAheadBytes = 3 * 1024 * 1024;
    static constexpr std::size_t kAheadExtents = 8;

private:
    struct Load {
        std::optional<Result<Bytes>> result;
        Signal done;
    };

    DataCache::ReadKey key_of(const TieredExtent& extent) const {
        return {container_, extent.object.epoch, extent.object.sequence, extent.position};
    }
    bool is_read_on(const TieredMap& map, const TieredExtent& extent) const;
    void read_ahead(const TieredMap& map, const TieredExtent& extent);
    Task<void> run(TieredExtent extent, std::shared_ptr<Load> load, std::optional<DataCache::AheadShare> share);

    Executor executor_;
    const ContainerId container_;
    DataCache& cache_;
    storage::ObjectStorage* const storage_;
    Gate& gate_;
    std::map<DataCache::ReadKey, std::shared_ptr<Load>> loads_;  // the loads in progress
};

}  // namespace millrace::container
