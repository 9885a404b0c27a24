// SPDX-License-Identifier: Apache-2.0
//
// A whole long-term storage, as a server or a tool opens it (open_storage.h): the containers' objects, an identity, and
// small named documents below `meta/`. The storage does not interpret a document; its writer adds a version and a
// checksum. Errors of every call and lifetime: as for ObjectStorage. Thread rule: one executor.
#pragma once

#include <array>
#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "segmentstore/storage/object_storage.h"

namespace millrace::storage {

// Random, given when the storage is formatted.
using StorageId = std::array<std::byte, 16>;

// The id of a storage that was opened without its mark. Its calls work for as long as the mark stays lost.
inline constexpr StorageId kUnmarked{};
// Whether this result of reading a mark shows it to be missing or damaged.
bool is_lost_mark(const Result<StorageId>& read);
inline constexpr const char* kMarkRemedy = "If only STORAGE is lost, run 'millrace admin restore-mark'";

ByteBuffer encode_storage_mark(const StorageId& id);
// kCorrupt, kUnsupported (a newer version).
Result<StorageId> decode_storage_mark(ByteView bytes);

// A document's name is a path below `meta/`, such as "<cluster>/17": at most 200 characters, in parts of letters,
// digits, '-' and '_' with '/' between them. No document may have the name of a folder. kInvalidArgument.
Result<void> check_document_name(std::string_view name);

class LongTermStorage : public ObjectStorage {
public:
    static constexpr std::size_t kMaxDocumentBytes = 256 * 1024 * 1024;

    virtual const StorageId& id() const = 0;
    // The directory, or s3://BUCKET/PREFIX. For messages.
    virtual const std::string& place() const = 0;
    // Returns kUnavailable if the storage is missing now, or if another one is in its place.
    virtual Task<Result<void>> check_mark() = 0;
    // Replaces the mark atomically. Other processes that have the storage open can then no longer change it. No other
    // call may be under way. After an error with Fate::kUnknown, the storage has either id.
    virtual Task<Result<void>> change_id(StorageId id) = 0;
    // Whether the storage holds objects or documents, or a cluster has claimed it.
    virtual Task<Result<bool>> used() = 0;
    // Marks an unused storage as that of the new cluster `cluster`, which may repeat the call until it stores
    // something. False if the storage is in use, or if another cluster or a server has claimed it.
    virtual Task<Result<bool>> claim_for_cluster(std::string cluster) = 0;
    // A standalone server calls this once, while it holds the lock of its data directory. `is_new`: that directory is
    // not formatted yet. kFailedPrecondition: another server uses the storage. For a directory,
    // server/os/storage_lock.h does this instead.
    virtual Task<Result<void>> claim_for_server(std::string /*data_directory*/, bool /*is_new*/) { co_return ok(); }
    // A server calls this once, before its first write. A storage that can run out of space reserves `reserve` bytes
    // for objects that free space, and makes ordinary objects leave `keep_free` bytes free. The others leave
    // `leave_free` bytes; see ReserveFile::fit().
    virtual Task<void> keep_space(std::uint64_t /*reserve*/, std::uint64_t /*keep_free*/,
                                  std::uint64_t /*leave_free*/ = 0) {
        co_return;
    }
    // For a shutdown: calls that still wait for another machine after `grace` fail with kClosed, and so do later ones.
    virtual void give_up_after(std::chrono::nanoseconds /*grace*/) {}

    // Like create(), but finish() atomically takes the place of an object with this name. Only for copies of objects.
    virtual Task<Result<std::unique_ptr<ObjectWriter>>> replace(ObjectName name) { return create(name); }
    // Removes what killed writers have left of objects and documents. Writers that still run may then fail.
    virtual Task<Result<void>> remove_unfinished() { co_return ok(); }

    // The document is complete and durable, or absent. Do not rely on this call as a lock: in a directory, and on an
    // S3 server without conditional writes, two simultaneous calls may both succeed, and one document remains.
    // Errors: kAlreadyExists, kTooLarge, kNoSpace.
    virtual Task<Result<void>> create_document(std::string name, Bytes contents) = 0;
    // kNotFound.
    virtual Task<Result<Bytes>> read_document(std::string name) = 0;
    // The sorted names (not paths) of the documents and folders directly in `folder`. "" means `meta/` itself. A folder
    // that does not exist is empty.
    virtual Task<Result<std::vector<std::string>>> list_documents(std::string folder) = 0;
    // Succeeds if the document is already gone.
    virtual Task<Result<void>> remove_document(std::string name) = 0;
};

}  // namespace millrace::storage
