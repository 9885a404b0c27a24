// SPDX-License-Identifier: Apache-2.0
//
// Fetches the moment of a backup from the controllers, and opens its containers (docs/formats/backup.md#the-moment).
// Thread rule: one executor. Lifetime: all arguments that are references outlive the call.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"
#include "proto/records/moments.pb.h"
#include "segmentstore/container/container.h"
#include "segmentstore/storage/long_term_storage.h"
#include "server/recovery/document_pair.h"

namespace millrace::recovery {

// Reaches any controller.
using ControllerCall = std::function<Task<Result<std::string>>(std::string method, std::string request)>;

// Makes one attempt. kUnsupported: the servers take no moments. kUnavailable: another attempt may succeed.
Task<Result<records::Moment>> take_moment(const ControllerCall& call, std::uint32_t containers);
// Stores the tail in `backups`, and notes its parts in the moment.
Task<Result<void>> save_tail(const ControllerCall& call, records::Moment& moment, ContainerId id,
                             storage::LongTermStorage& backups);
// Lets the servers remove what they keep for the moment.
Task<void> end_moment(const ControllerCall& call, std::uint64_t moment);

// kCorrupt, kUnsupported.
Result<records::Moment> decode_moment(const std::string& bytes, std::uint32_t containers);

// The name of each part of a moment's tails begins with tails_prefix().
inline constexpr const char* kTailsFolder = "moments";
std::string tails_prefix(std::uint64_t moment);
Task<Result<void>> remove_tails(storage::LongTermStorage& backups, const records::Moment& moment);

// A moment whose tails lie in a place for backups.
struct SavedMoment {
    const records::Moment& moment;
    storage::LongTermStorage& backups;

    // kCorrupt, kNotFound.
    Task<Result<std::vector<Bytes>>> read_tail(ContainerId id, PairCheck* both = nullptr) const;
    // Calls `use` with the container as it was at the moment. It only reads `objects`, and has the tail in memory.
    Task<Result<void>> visit(Runtime runtime, ContainerId id, storage::ObjectStorage& objects,
                             std::function<Task<Result<void>>(container::Container&)> use) const;
};

}  // namespace millrace::recovery
