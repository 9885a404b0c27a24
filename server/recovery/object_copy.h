// SPDX-License-Identifier: Apache-2.0
//
// Copies objects between two long-term storages. Thread rule: one executor. Lifetime: references outlive the call.
#pragma once

#include <cstdint>

#include "segmentstore/storage/object_storage.h"

namespace millrace::recovery {

// Appends the bytes of `name` that `writer` lacks, up to `bytes`, and finishes the writer.
Task<Result<void>> finish_copy(storage::ObjectStorage& from, storage::ObjectName name, std::uint64_t bytes,
                               storage::ObjectWriter& writer);

// Copies the object, reads the copy back, and returns its size. kNotFound: `from` lacks it. kCorrupt: the copy fails
// its checksums, and is removed again unless `keeps_damage` is set.
Task<Result<std::uint64_t>> copy_object(storage::ObjectStorage& from, storage::ObjectStorage& to,
                                        storage::ObjectName name, bool keeps_damage = false);

}  // namespace millrace::recovery
