// SPDX-License-Identifier: Apache-2.0
//
// Long-term storage in a directory, on a local file system or NFS. Each object is one file,
// `<root>/<container>/<epoch>/<sequence>`, which is written with direct I/O, synced, and then renamed into place. The
// mark file `<root>/STORAGE` identifies the directory, so the storage never writes into an empty mount point
// (docs/formats/storage-directory.md). Ordinary objects leave part of the disk free; objects that free space may also
// use a reserve.
// Thread rule: one executor. Lifetime: outlives its writers and calls.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>

#include "common/runtime/permits.h"
#include "common/runtime/reserve_file.h"
#include "common/runtime/runtime.h"
#include "segmentstore/storage/file/write_buffers.h"
#include "segmentstore/storage/long_term_storage.h"

namespace millrace::storage {

class FileStorage final : public LongTermStorage {
public:
    // Makes `root` a storage directory. It may exist, but must be empty, apart from what file systems put there
    // themselves. kFailedPrecondition, kIo, kNoSpace.
    static Task<Result<StorageId>> format(Runtime runtime, std::string root);
    // kNotFound: `root` is not a storage directory; kCorrupt, kUnsupported.
    static Task<Result<std::unique_ptr<FileStorage>>> open(Runtime runtime, std::string root,
                                                           bool may_lack_mark = false);

    // Reserves as much as is available. The first two amounts are capped at a 16th of the disk.
    Task<void> keep_space(std::uint64_t reserve, std::uint64_t keep_free, std::uint64_t leave_free = 0) override;
    std::string lack_of_space() const override;
    bool is_short_of_space() const override { return free_ < keep_free_ || runtime_.clock.now() < short_until_; }
    std::uint64_t room_to_reclaim() const override;
    // Also refills the reserve.
    Task<void> check_free_space() override;

    const StorageId& id() const override { return id_; }
    const std::string& place() const override { return root_; }
    Task<Result<void>> check_mark() override;
    Task<Result<void>> change_id(StorageId id) override;
    Task<Result<bool>> used() override;
    Task<Result<bool>> claim_for_cluster(std::string cluster) override;

    Task<Result<void>> create_document(std::string name, Bytes contents) override;
    Task<Result<Bytes>> read_document(std::string name) override;
    Task<Result<std::vector<std::string>>> list_documents(std::string folder) override;
    Task<Result<void>> remove_document(std::string name) override;

    Task<Result<std::unique_ptr<ObjectWriter>>> create(ObjectName name, Claim claim = Claim::kOrdinary) override;
    Task<Result<std::unique_ptr<ObjectWriter>>> replace(ObjectName name) override;
    Task<Result<void>> remove_unfinished() override;
    Task<Result<Bytes>> read(ObjectName name, std::uint64_t offset, std::size_t length) override;
    Task<Result<std::uint64_t>> size(ObjectName name) override;
    Task<Result<void>> remove(ObjectName name) override;
    Task<Result<std::vector<ObjectName>>> list(ContainerId container) override;

private:
    friend class FileObjectWriter;

    FileStorage(Runtime runtime, std::string root, StorageId id)
        : runtime_{runtime}, root_{std::move(root)}, id_{id}, reserve_{runtime_.remote_disk, root_, kReserveName, 0} {}

    static constexpr std::string_view kReserveName = "reserve";
    // The space that a new directory or directory entry may need.
    static constexpr std::uint64_t kNameBytes = 64 * 1024;

    // Distinguishes an error of the object's file from the loss of the whole directory.
    Task<Error> explain(Error error);
    Task<Result<std::unique_ptr<ObjectWriter>>> begin_object(ObjectName name, Claim claim, bool replaces);
    Task<Result<std::unique_ptr<File>>> open_object(ObjectName name);
    Task<void> fill_reserve();
    // Call this before an object writes `bytes` more. kNoSpace.
    Task<Result<void>> admit(Claim claim, std::uint64_t bytes);
    // After kNoSpace, releases part of the reserve if `claim` allows it. Returns whether the caller should retry.
    Task<bool> make_space(ErrorCode error, Claim claim, std::uint64_t bytes);
    Error no_space() const;
    std::string directory_of(ObjectName name) const;
    std::string path_of(ObjectName name) const { return root_ + "/" + name.to_string(); }

    Runtime runtime_;
    std::string root_;
    StorageId id_;
    // Two concurrent reads keep a disk busy. More would only delay object writes, and the journal if it shares the
    // disk.
    Permits reads_{2};
    WriteBuffers write_buffers_;
    std::set<std::string> directories_;  // known to exist, durably
    // A call on the unfinished file of these objects has failed. On a network file system it may still take effect.
    std::set<ObjectName> spoilt_;
    std::map<ContainerId, Permits> removing_;
    ReserveFile reserve_;
    std::uint64_t keep_free_ = 0;
    std::uint64_t free_ = UINT64_MAX;  // free bytes at the last check
    std::uint64_t budget_ = 0;         // bytes that ordinary objects may write before the next check
    MonotonicTime short_until_;
};

}  // namespace millrace::storage
