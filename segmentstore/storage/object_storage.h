// SPDX-License-Identifier: Apache-2.0
//
// Long-term storage holds immutable objects whose names are never reused. An object is either complete and durable, or
// absent. A caller may remove an object only after committing evidence that nothing refers to it. A removal can take
// effect long after it has failed, so a caller never writes a name for which it has sent one. The storage does not
// interpret the bytes (docs/formats/object.md); readers must verify them.
// Errors of every call: kUnavailable (the storage is missing or not ours at present), kPermissionDenied (see
// refusal.h), kIo, kClosed. The storage never retries; callers do.
// Thread rule: one executor. Lifetime: outlives its writers and calls.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/runtime/task.h"
#include "segmentstore/storage/object_name.h"

namespace millrace::storage {

// Destroying an unfinished writer leaves at most an unfinished object, which nobody sees.
class ObjectWriter {
public:
    virtual ~ObjectWriter() = default;

    // Adds the pieces at the end. One call at a time. The writer may keep them until it is destroyed.
    // After an error the writer is of no use. kNoSpace: the storage drops the bytes so far, at the latest with the
    // writer.
    virtual Task<Result<void>> append(std::vector<Bytes> pieces) = 0;
    // Sends the buffered data to the storage, as far as its part size allows, without making it durable. Otherwise the
    // writer buffers up to the storage's preferred size. Errors as append().
    virtual Task<Result<void>> hand_over() { co_return ok(); }
    // Makes the object durable and visible. After an error with Fate::kUnknown, the object may exist anyway, or
    // appear later.
    // Errors: kAlreadyExists (the name is taken), kNoSpace.
    virtual Task<Result<void>> finish() = 0;
    // Whether finish() sent its request more than once. An earlier one may then write the object again after a removal.
    virtual bool was_repeated() const { return false; }
    // The bytes appended so far.
    virtual std::uint64_t size() const = 0;
};

// How much space an object may use when the storage is nearly full.
enum class Claim : std::uint8_t {
    kOrdinary,   // must leave the configured amount free
    kMakesRoom,  // data that lets the log shrink: may use all free space and part of the reserve
    kReclaims,   // a copy that lets a larger object go: may use most of the reserve
    kProves,     // a snapshot, which any removal requires: may use everything
};

// The part of a reserve that an object with this claim must leave. Waiting writers use up whatever kMakesRoom may take,
// so the later claims need room of their own.
constexpr std::uint64_t reserve_left_by(Claim claim, std::uint64_t reserve) {
    if (claim == Claim::kOrdinary) return reserve;
    if (claim == Claim::kMakesRoom) return reserve / 4 * 3;
    return claim == Claim::kReclaims ? reserve / 16 * 3 : 0;
}

class ObjectStorage {
public:
    // Largest object.
    static constexpr std::uint64_t kMaxObjectBytes = 4ull * 1024 * 1024 * 1024;
    // A storage counts as short of space for this long after it has refused an object. Tiering retries sooner.
    static constexpr std::chrono::seconds kShortAfterRefusal{40};

    virtual ~ObjectStorage() = default;

    // kAlreadyExists, kNoSpace.
    virtual Task<Result<std::unique_ptr<ObjectWriter>>> create(ObjectName name, Claim claim = Claim::kOrdinary) = 0;
    // Fewer bytes than `length` only at the object's end. kNotFound.
    virtual Task<Result<Bytes>> read(ObjectName name, std::uint64_t offset, std::size_t length) = 0;
    // kNotFound.
    virtual Task<Result<std::uint64_t>> size(ObjectName name) = 0;
    // Removes the object durably. Succeeds if it is already gone.
    virtual Task<Result<void>> remove(ObjectName name) = 0;
    // Every object of a container, sorted. For verification, never for deciding what to delete.
    virtual Task<Result<std::vector<ObjectName>>> list(ContainerId container) = 0;

    // Checks the free space, if the storage can run out of it. Call it about once a second.
    virtual Task<void> check_free_space() { co_return; }
    // Explains why ordinary objects lack space, as of the last check; empty if they do not.
    virtual std::string lack_of_space() const { return {}; }
    // Whether all containers should give up their dead bytes now: space is lacking, or an object lately found none.
    virtual bool is_short_of_space() const { return false; }
    // The size of the largest object that compaction can still copy on a full storage, if the storage has a reserve.
    virtual std::uint64_t room_to_reclaim() const { return kMaxObjectBytes; }
    // Whether the last removal has left an old version behind, as in a bucket with versioning.
    virtual bool keeps_removed_objects() const { return false; }
};

}  // namespace millrace::storage
