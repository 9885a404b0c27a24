// SPDX-License-Identifier: Apache-2.0
//
// Starts a store with its own journal, on a long-term storage that other copies of its directory may reach too.
#pragma once

#include <functional>
#include <memory>

#include "segmentstore/storage/long_term_storage.h"
#include "segmentstore/store/segment_store.h"

namespace millrace::segmentstore {

// Gets the opened storage before the journal opens, and returns the one to use. An error ends the start.
using GuardStorage =
    std::function<Task<Result<std::unique_ptr<storage::LongTermStorage>>>(std::unique_ptr<storage::LongTermStorage>)>;

// See SegmentStore::start(). `guard` may be null.
Task<Result<std::unique_ptr<SegmentStore>>> start_guarded(Runtime runtime, SegmentStoreOptions options,
                                                          GuardStorage guard);

}  // namespace millrace::segmentstore
