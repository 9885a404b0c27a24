// SPDX-License-Identifier: Apache-2.0
//
// Opens a long-term storage of any kind. A place is s3://BUCKET/PREFIX, file:DIR, or the plain path of a directory.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "common/runtime/runtime.h"
#include "segmentstore/storage/long_term_storage.h"

namespace millrace::storage {

// Checks the value of --storage, which must name its kind. kInvalidArgument says what is expected.
Result<void> check_place(std::string_view place);
// The directory that `place` names; empty for S3.
std::string directory_of_place(std::string_view place);

// kOpenUnmarked also covers a damaged mark; see kUnmarked.
enum class IfMissing : std::uint8_t { kFail, kFormat, kOpenUnmarked };

// Errors: kNotFound (no storage is there, with kFail), kFailedPrecondition (kFormat found other things there),
// kInvalidArgument, kCorrupt, kUnsupported, and those of the disk or of S3.
Task<Result<std::unique_ptr<LongTermStorage>>> open_storage(Runtime runtime, std::string place,
                                                            IfMissing if_missing = IfMissing::kFail);

// Refuses a place in S3 as kFormat does, but changes nothing.
Task<Result<void>> check_empty_prefix(Runtime runtime, std::string place);

// Limits the memory for uploads to S3, and has no effect on a directory. REQUIRES: open_storage() has returned
// `storage`, and no object has been written yet.
void limit_uploads(LongTermStorage& storage, std::uint64_t bytes);

}  // namespace millrace::storage
