// SPDX-License-Identifier: Apache-2.0
//
// Copies objects between two long-term storages. Thread rule: one executor. Lifetime: references outlive the call.
#pragma once

#include <cstdint>

#include "segmentstore/storage/long_term_storage.h"

namespace millrace::recovery {

// Appends the bytes of `name` that `writer` lacks, up to `bytes`, and finishes the writer.
Task<Result<void>> finish_copy(storage::ObjectStorage& from, storage::ObjectName name, std::uint64_t bytes,
                               storage::ObjectWriter& writer);

struct CopiedObject {
    std::uint64_t bytes = 0;  // that `to` has got
    Result<void> source;      // the error of reading or checking the object, such as kNotFound or kCorrupt
};
// Checks the object while it copies it, and atomically replaces an earlier copy. An object that fails its checksums is
// stored only with `keeps_damage`. Errors: those of `to`.
Task<Result<CopiedObject>> copy_object(storage::ObjectStorage& from, storage::LongTermStorage& to,
                                       storage::ObjectName name, bool keeps_damage);

}  // namespace millrace::recovery
