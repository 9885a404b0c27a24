// SPDX-License-Identifier: Apache-2.0
//
// Gives the containers of one event loop a long-term storage that runs on another loop. Each call crosses to the
// storage's loop and back.
// Thread rule: the containers' loop. Lifetime: `storage` outlives this object, and the work that its writers post.
#pragma once

#include <utility>

#include "common/runtime/executor.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::segmentstore {

class FarStorage final : public storage::ObjectStorage {
public:
    // `storage` belongs to `home`.
    FarStorage(Executor home, storage::ObjectStorage& storage) : home_{std::move(home)}, storage_{storage} {}

    Task<Result<std::unique_ptr<storage::ObjectWriter>>> create(storage::ObjectName name,
                                                                storage::Claim claim) override;
    Task<Result<Bytes>> read(storage::ObjectName name, std::uint64_t offset, std::size_t length) override;
    Task<Result<std::uint64_t>> size(storage::ObjectName name) override;
    Task<Result<void>> remove(storage::ObjectName name) override;
    Task<Result<std::vector<storage::ObjectName>>> list(ContainerId container) override;

private:
    const Executor home_;
    storage::ObjectStorage& storage_;
};

}  // namespace millrace::segmentstore
