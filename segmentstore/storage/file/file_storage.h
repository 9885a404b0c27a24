// SPDX-License-Identifier: Apache-2.0
//
// Long-term storage in a directory: a local file system or NFS. One file an object,
// `<root>/<container>/<epoch>/<sequence>`, written past the page cache, synced, and only then given its name.
// `<root>/STORAGE` says whose the directory is (docs/formats/storage-directory.md): an empty directory in place of a
// mount that went away is noticed, not filled. On a disk that fills up, ordinary objects leave some of it free, and
// what makes room has a reserve. Thread rule: one executor. Lifetime: outlives its writers and calls.
#pragma once

#include <array>
#include <memory>
#include <set>
#include <string>

#include "common/runtime/permits.h"
#include "common/runtime/reserve_file.h"
#include "common/runtime/runtime.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::storage {

// Random, given when the directory is formatted.
using StorageId = std::array<std::byte, 16>;

ByteBuffer encode_storage_mark(const StorageId& id);
// kCorrupt, kUnsupported (a newer version).
Result<StorageId> decode_storage_mark(ByteView bytes);

class FileStorage final : public ObjectStorage {
public:
    // Makes `root` a storage directory. It may exist, but must be empty, apart from what file systems put there
    // themselves. kFailedPrecondition, kIo, kNoSpace.
    static Task<Result<StorageId>> format(Runtime runtime, std::string root);
    // kNotFound: `root` is not a storage directory; kCorrupt, kUnsupported.
    static Task<Result<std::unique_ptr<FileStorage>>> open(Runtime runtime, std::string root);

    // Once, before the first object is written: `reserve` bytes are held for what makes room, and ordinary objects
    // leave `keep_free` bytes. Both are a 16th of the disk at most, and the reserve is what the disk has.
    Task<void> keep_space(std::uint64_t reserve, std::uint64_t keep_free);
    std::string lack_of_space() const override;
    // Also fills the reserve up.
    Task<void> look_at_space() override;

    // Whether anything was ever put here.
    Task<Result<bool>> used();
    const StorageId& id() const { return id_; }
    const std::string& root() const { return root_; }

    Task<Result<std::unique_ptr<ObjectWriter>>> create(ObjectName name, Claim claim = Claim::kOrdinary) override;
    Task<Result<Bytes>> read(ObjectName name, std::uint64_t offset, std::size_t length) override;
    Task<Result<std::uint64_t>> size(ObjectName name) override;
    Task<Result<void>> remove(ObjectName name) override;
    Task<Result<std::vector<ObjectName>>> list(ContainerId container) override;

private:
    friend class FileObjectWriter;

    FileStorage(Runtime runtime, std::string root, StorageId id)
        : runtime_{runtime}, root_{std::move(root)}, id_{id}, reserve_{runtime_.remote_disk, root_, kReserveName, 0} {}

    static constexpr std::string_view kReserveName = "reserve";
    // What a name may need of its directory, or a directory.
    static constexpr std::uint64_t kNameBytes = 64 * 1024;

    // kUnavailable when the mark is gone or is another's.
    Task<Result<void>> check_mark();
    // What went wrong with an object's file, told apart from a directory that went away.
    Task<Error> explain(Error error);
    Task<Result<std::unique_ptr<File>>> open_object(ObjectName name);
    Task<void> fill_reserve();
    // Whether an ordinary object may write so much more. kNoSpace.
    Task<Result<void>> admit(std::uint64_t bytes);
    // After a call that found no space: whether it is worth another one, because the reserve gave some.
    Task<bool> make_space(ErrorCode error, Claim claim, std::uint64_t bytes);
    Error no_space() const;
    std::string directory_of(ObjectName name) const;
    std::string path_of(ObjectName name) const { return root_ + "/" + name.to_string(); }

    Runtime runtime_;
    std::string root_;
    StorageId id_;
    // Two keep a disk busy. More of them only make others wait for it: the journal, when it is on the same one, and the
    // objects that are being written.
    Permits reads_{2};
    std::set<std::string> directories_;  // known to exist, durably
    ReserveFile reserve_;
    std::uint64_t keep_free_ = 0;
    std::uint64_t free_ = UINT64_MAX;  // as of the last look
    std::uint64_t budget_ = 0;         // what ordinary objects may write before the next look
};

}  // namespace millrace::storage
