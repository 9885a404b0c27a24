// SPDX-License-Identifier: Apache-2.0
#include "common/keyvalue/rocksdb/space_reserve.h"

#include <algorithm>
#include <utility>

#include "common/runtime/reserve_file.h"

namespace millrace::keyvalue {

namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

constexpr std::uint64_t kDiskBlock = 4096;
// The smallest allocation for a growing file, and the space that a new directory entry may need.
constexpr std::uint64_t kLeastGiven = 64 * 1024;
// The smallest step for refilling the reserve. Smaller ones are not worth the system calls.
constexpr std::uint64_t kLeastTaken = 64 * 1024;

const IOOptions kPlainCall;

constexpr std::uint64_t up_to_block(std::uint64_t bytes) { return (bytes + kDiskBlock - 1) / kDiskBlock * kDiskBlock; }

// RocksDB recognizes a full disk, but not an exhausted quota.
IOStatus with_quota(IOStatus status) {
    if (!status.IsIOError() || status.IsNoSpace()) return status;
    std::string words = status.ToString();
    return words.find("Disk quota exceeded") == std::string::npos ? status : IOStatus::NoSpace(words);
}

}  // namespace

std::uint64_t SpaceReserve::held() const {
    const MutexLock lock{mutex_};
    return held_;
}

bool SpaceReserve::open() {
    if (file_) return true;
    rocksdb::FileOptions options;
    options.fallocate_with_keep_size = false;
    return files_->ReopenWritableFile(path_, options, &file_, nullptr).ok();
}

bool SpaceReserve::fill() {
    const MutexLock lock{mutex_};
    if (held_ >= bytes_) return true;
    const bool first = file_ == nullptr;
    if (!open()) return true;
    if (first) {
        // A copied reserve file may be sparse. Allocating its blocks again costs nothing if they exist.
        std::uint64_t size = 0;
        files_->GetFileSize(path_, kPlainCall, &size, nullptr).PermitUncheckedError();
        if (size > bytes_) file_->Truncate(bytes_, kPlainCall, nullptr).PermitUncheckedError();
        if (size > 0 && file_->Allocate(0, std::min(size, bytes_), kPlainCall, nullptr).ok())
            held_ = std::min(size, bytes_);
        if (size > 0) most_ = bytes_;
    }
    std::uint64_t free = 0;
    if (!files_->GetFreeSpace(path_, kPlainCall, &free, nullptr).ok()) return true;
    std::uint64_t step = std::min(bytes_ - held_, reserve_share(held_, most_, free) / kDiskBlock * kDiskBlock);
    // Some of the reported free space may be unavailable. The next call retries the rest.
    const bool promised = step >= kLeastTaken;
    while (step > 0 && (step >= kLeastTaken || step == bytes_ - held_)) {
        if (grow(step)) return true;
        step = step / 2 / kDiskBlock * kDiskBlock;
    }
    return !promised;
}

bool SpaceReserve::grow(std::uint64_t bytes) {
    const std::uint64_t wanted = held_ + bytes;
    IOStatus status = with_quota(file_->Allocate(held_, bytes, kPlainCall, nullptr));
    std::uint64_t size = 0;
    if (!status.IsNoSpace()) {
        // If the file system cannot preallocate, the file has not grown, so fill it with zeros.
        status = files_->GetFileSize(path_, kPlainCall, &size, nullptr);
        const std::string zeros(size < wanted ? kLeastTaken : 0, '\0');
        for (; status.ok() && size < wanted; size += zeros.size()) {
            status = file_->Append(Slice{zeros.data(), zeros.size()}, kPlainCall, nullptr);
        }
    }
    if (status.ok()) {
        held_ = wanted;
        most_ = std::max(most_, held_);
        return true;
    }
    file_->Truncate(held_, kPlainCall, nullptr).PermitUncheckedError();
    return false;
}

bool SpaceReserve::give(std::uint64_t bytes, std::uint64_t floor) {
    const MutexLock lock{mutex_};
    if (held_ <= floor || !open()) return false;
    const std::uint64_t left = std::max(floor, held_ - std::min(held_, up_to_block(bytes)));
    if (!file_->Truncate(left, kPlainCall, nullptr).ok()) return false;
    held_ = left;
    return true;
}

namespace {

class ReservingFile final : public rocksdb::FSWritableFileOwnerWrapper {
public:
    ReservingFile(std::shared_ptr<SpaceReserve> reserve, std::unique_ptr<rocksdb::FSWritableFile> target,
                  std::uint64_t size)
        : FSWritableFileOwnerWrapper{std::move(target)}, reserve_{std::move(reserve)}, size_{size}, allocated_{size} {}

    IOStatus Append(const Slice& data, const IOOptions& options, IODebugContext* context) override {
        IOStatus status = allocate_to(size_ + data.size());
        if (status.ok()) status = target()->Append(data, options, context);
        if (status.ok()) size_ += data.size();
        return status;
    }
    IOStatus Append(const Slice& data, const IOOptions& options, const rocksdb::DataVerificationInfo&,
                    IODebugContext* context) override {
        return Append(data, options, context);
    }
    IOStatus PositionedAppend(const Slice& data, std::uint64_t offset, const IOOptions& options,
                              IODebugContext* context) override {
        IOStatus status = allocate_to(offset + data.size());
        if (status.ok()) status = target()->PositionedAppend(data, offset, options, context);
        if (status.ok()) size_ = offset + data.size();
        return status;
    }
    IOStatus PositionedAppend(const Slice& data, std::uint64_t offset, const IOOptions& options,
                              const rocksdb::DataVerificationInfo&, IODebugContext* context) override {
        return PositionedAppend(data, offset, options, context);
    }
    IOStatus Truncate(std::uint64_t size, const IOOptions& options, IODebugContext* context) override {
        IOStatus status = target()->Truncate(size, options, context);
        if (status.ok()) size_ = allocated_ = size;
        return status;
    }
    IOStatus Close(const IOOptions& options, IODebugContext* context) override {
        // Release the unused preallocated space. If that fails, deleting the file frees it later.
        if (allocated_ > up_to_block(size_)) target()->Truncate(size_, options, context).PermitUncheckedError();
        return target()->Close(options, context);
    }

private:
    // Allocates before writing, because a write that hits a full disk halfway cannot be undone.
    IOStatus allocate_to(std::uint64_t end) {
        if (end <= allocated_) return IOStatus::OK();
        const std::uint64_t begin = allocated_ / kDiskBlock * kDiskBlock;
        const std::uint64_t needed = up_to_block(end) - begin;
        std::uint64_t length = std::max(needed, kLeastGiven);
        for (;;) {
            IOStatus status = with_quota(target()->Allocate(begin, length, kPlainCall, nullptr));
            if (!status.IsNoSpace()) break;  // includes file systems that cannot preallocate
            if (length > needed) {
                length = needed;
                continue;
            }
            const std::uint64_t floor = GetIOPriority() == rocksdb::Env::IO_LOW ? reserve_->bytes() / 2 : 0;
            if (!reserve_->give(std::max(needed, kLeastGiven), floor)) return status;
        }
        allocated_ = begin + length;
        return IOStatus::OK();
    }

    const std::shared_ptr<SpaceReserve> reserve_;
    std::uint64_t size_;
    std::uint64_t allocated_;
};

class ReservingFileSystem final : public rocksdb::FileSystemWrapper {
public:
    ReservingFileSystem(const std::shared_ptr<rocksdb::FileSystem>& files, std::shared_ptr<SpaceReserve> reserve)
        : FileSystemWrapper{files}, reserve_{std::move(reserve)} {}

    const char* Name() const override { return "ReservingFileSystem"; }

    IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                             std::unique_ptr<rocksdb::FSWritableFile>* result, IODebugContext* context) override {
        IOStatus status = with_space([&] { return target()->NewWritableFile(path, options, result, context); });
        if (status.ok()) *result = std::make_unique<ReservingFile>(reserve_, std::move(*result), 0);
        return status;
    }
    IOStatus ReopenWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                std::unique_ptr<rocksdb::FSWritableFile>* result, IODebugContext* context) override {
        IOStatus status = with_space([&] { return target()->ReopenWritableFile(path, options, result, context); });
        std::uint64_t size = 0;
        if (status.ok()) status = target()->GetFileSize(path, kPlainCall, &size, context);
        if (status.ok()) *result = std::make_unique<ReservingFile>(reserve_, std::move(*result), size);
        return status;
    }
    IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions& options,
                        IODebugContext* context) override {
        return with_space([&] { return target()->RenameFile(from, to, options, context); });
    }
    IOStatus CreateDir(const std::string& path, const IOOptions& options, IODebugContext* context) override {
        return with_space([&] { return target()->CreateDir(path, options, context); });
    }
    IOStatus CreateDirIfMissing(const std::string& path, const IOOptions& options, IODebugContext* context) override {
        return with_space([&] { return target()->CreateDirIfMissing(path, options, context); });
    }
    IOStatus DeleteFile(const std::string& path, const IOOptions& options, IODebugContext* context) override {
        IOStatus status = target()->DeleteFile(path, options, context);
        reserve_->fill();
        return status;
    }

private:
    // Directory operations sometimes need space too.
    template <class F>
    IOStatus with_space(F&& call) {
        IOStatus status = with_quota(call());
        while (status.IsNoSpace() && reserve_->give(kLeastGiven)) status = with_quota(call());
        return status;
    }

    const std::shared_ptr<SpaceReserve> reserve_;
};

}  // namespace

std::shared_ptr<rocksdb::FileSystem> make_reserving_file_system(std::shared_ptr<rocksdb::FileSystem> files,
                                                                std::shared_ptr<SpaceReserve> reserve) {
    return std::make_shared<ReservingFileSystem>(std::move(files), std::move(reserve));
}

}  // namespace millrace::keyvalue
