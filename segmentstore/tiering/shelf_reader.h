// SPDX-License-Identifier: Apache-2.0
//
// Reads a shelf (docs/formats/snapshot.md#shelves) from whichever of its two copies is intact.
// Thread rule: one executor. Lifetime: the storage and the cache outlive the reader, and the reader its calls.
#pragma once

#include <functional>
#include <vector>

#include "segmentstore/state/shelf_format.h"
#include "segmentstore/state/shelves.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::tiering {

// All calls have these errors: kCorrupt (both copies are missing or damaged), kUnsupported, those of the storage.
class ShelfReader {
public:
    // `cache` may be null. Otherwise it keeps the directory and single pages.
    ShelfReader(storage::ObjectStorage& storage, ContainerId container, const container::ShelfPlace& place,
                container::DataCache* cache = nullptr)
        : storage_{storage}, container_{container}, place_{place}, cache_{cache} {}

    Task<Result<container::ShelfDirectory>> directory();
    Task<Result<std::vector<container::ShelvedRow>>> page(container::ShelfDirectory::Page page);
    // Includes the rows that no longer count.
    Task<Result<std::vector<container::ShelvedRow>>> rows();

    // Whether the first copy has failed.
    bool used_second_copy() const { return used_second_copy_; }

private:
    Task<Result<Bytes>> read(std::uint64_t position, std::size_t length, std::function<bool(ByteView)> is_intact);
    Task<Result<Bytes>> read_cached(std::uint64_t position, std::uint32_t length, std::uint32_t crc);

    storage::ObjectStorage& storage_;
    const ContainerId container_;
    const container::ShelfPlace place_;
    container::DataCache* const cache_;
    bool used_second_copy_ = false;
};

}  // namespace millrace::tiering
