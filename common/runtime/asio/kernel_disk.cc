// SPDX-License-Identifier: Apache-2.0
//
// Thread rule: functions that take an OpenFile or a path are blocking and run on the pool. They share only the
// descriptor, some atomics and the CommitPriority with other threads.
#include "common/runtime/asio/kernel_disk.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <charconv>
#include <cstdio>
#include <filesystem>
#include <string_view>
#include <system_error>
#include <utility>

#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "common/runtime/asio/commit_priority.h"
#include "common/runtime/asio/loop_writes.h"
#include "common/runtime/blocking_pool.h"
#include "common/runtime/executor.h"

namespace millrace {

namespace {

// The loop would spend longer on pinning the pages of a larger write than on a switch to a thread.
constexpr std::size_t kAsyncBytesMax = 512 * 1024;
constexpr std::size_t kZeroBlockBytes = 1024 * 1024;
// This array lives in .bss and is never written, so reading it costs no memory.
alignas(kDirectAlignment) std::byte zero_block[kZeroBlockBytes];

// Runs `work` on the pool and resumes the awaiting coroutine with its result. Unlike run_blocking(), it passes the
// coroutine's handler along, so it needs only two allocations. That matters on the latency path of every append.
template <class F, class R = std::invoke_result_t<F&>>
Task<R> on_disk_thread(BlockingPool& pool, F work) {
    return boost::asio::async_initiate<const boost::asio::use_awaitable_t<>, void(R)>(
        [&pool](auto handler, F job) {
            pool.submit([handler = std::move(handler), job = std::move(job)]() mutable {
                auto home = boost::asio::get_associated_executor(handler);
                // Destroy the job, which keeps the file open, before the caller resumes.
                R result = [&] {
                    F mine = std::move(job);
                    return mine();
                }();
                boost::asio::post(home, [handler = std::move(handler), result = std::move(result)]() mutable {
                    std::move(handler)(std::move(result));
                });
            });
        },
        boost::asio::use_awaitable, std::move(work));
}

ErrorCode disk_code(int number) {
    switch (number) {
        case ENOENT:
            return ErrorCode::kNotFound;
        case EEXIST:
            return ErrorCode::kAlreadyExists;
        case ENOSPC:
        case EDQUOT:
        case EFBIG:
            return ErrorCode::kNoSpace;
        case EACCES:
        case EPERM:
        case EROFS:
            return ErrorCode::kPermissionDenied;
        default:
            return ErrorCode::kIo;
    }
}

Error disk_error(int number, std::string_view what, std::string_view path) {
    std::string detail{what};
    detail.append(" ").append(path).append(": ").append(std::generic_category().message(number));
    return Error{disk_code(number), std::move(detail)};
}

Error disk_error_at(int number, std::string_view what, std::string_view path, std::uint64_t offset) {
    std::string where{path};
    where.append(" at offset ").append(std::to_string(offset));
    return disk_error(number, what, where);
}

// Repeats a call that a signal interrupted.
template <class Call>
auto uninterrupted(Call call) {
    for (;;) {
        const auto result = call();
        if (result >= 0 || errno != EINTR) return result;
    }
}

struct Descriptor {
    explicit Descriptor(int number) : fd{number} {}
    Descriptor(const Descriptor&) = delete;
    Descriptor& operator=(const Descriptor&) = delete;
    ~Descriptor() {
        if (fd >= 0) ::close(fd);
    }
    const int fd;
};

std::uint64_t device_of(int fd) {
    struct stat status{};
    return ::fstat(fd, &status) == 0 ? status.st_dev : 0;
}

struct OpenFile {
    OpenFile(int fd, std::string name, bool asked, bool granted, int synchronous_fd = -1)
        : descriptor{fd},
          synchronous{synchronous_fd},
          path{std::move(name)},
          device{granted ? device_of(fd) : 0},
          direct_asked{asked},
          direct{granted} {}

    int fd() const { return descriptor.fd; }

    const Descriptor descriptor;
    const Descriptor synchronous;  // see open_synchronous(); negative if all commits go to threads
    const std::string path;
    const std::uint64_t device;  // 0 without direct I/O
    const bool direct_asked;
    std::atomic<bool> direct;
    // Counts the completed changes, and those that a sync has covered. The file may have had one before it was opened.
    std::atomic<std::uint64_t> changes{1};
    std::atomic<std::uint64_t> synced_changes{0};
};

// Some file systems grant O_DIRECT at open and refuse it (EINVAL) at first use.
void continue_buffered(OpenFile& file) {
    const int flags = ::fcntl(file.fd(), F_GETFL);
    if (flags >= 0) ::fcntl(file.fd(), F_SETFL, flags & ~O_DIRECT);
    file.direct.store(false);
}

void check_direct_arguments(const OpenFile& file, std::uint64_t offset, const void* memory, std::size_t length) {
    if (!file.direct_asked) return;
    // Check even without direct I/O, so that a caller's mistake shows on every file system.
    MR_CHECK(offset % kDirectAlignment == 0);
    MR_CHECK(length % kDirectAlignment == 0);
    MR_CHECK(reinterpret_cast<std::uintptr_t>(memory) % kDirectAlignment == 0);
}

Result<std::size_t> read_fully(OpenFile& file, std::uint64_t offset, MutableByteView into) {
    std::size_t done = 0;
    bool retried_buffered = false;
    while (done < into.size()) {
        const ssize_t count =
            ::pread(file.fd(), into.data() + done, into.size() - done, static_cast<off_t>(offset + done));
        if (count < 0) {
            if (errno == EINTR) continue;
            if (errno == EINVAL && file.direct_asked && !retried_buffered) {
                retried_buffered = true;
                continue_buffered(file);
                continue;
            }
            return disk_error_at(errno, "read", file.path, offset + done);
        }
        done += static_cast<std::size_t>(count);
        // A direct read that ends off a block boundary has met the end of the file.
        if (count == 0 || (file.direct.load() && done % kDirectAlignment != 0)) break;
    }
    return done;
}

Result<void> write_fully(OpenFile& file, std::uint64_t offset, ByteView bytes) {
    bool retried_buffered = false;
    while (!bytes.empty()) {
        const ssize_t count = ::pwrite(file.fd(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
        if (count < 0) {
            if (errno == EINTR) continue;
            if (errno == EINVAL && file.direct_asked && !retried_buffered) {
                retried_buffered = true;
                continue_buffered(file);
                continue;
            }
            return disk_error_at(errno, "write", file.path, offset).with_unknown_fate();
        }
        ++file.changes;
        auto advance = static_cast<std::size_t>(count);
        // After a short direct write, resume at a block boundary.
        if (advance < bytes.size() && file.direct.load()) advance = align_down(advance);
        if (advance == 0)
            return disk_error_at(EIO, "write (no bytes were written)", file.path, offset).with_unknown_fate();
        bytes = bytes.subspan(advance);
        offset += advance;
    }
    return ok();
}

Result<void> sync_data(OpenFile& file) {
    const std::uint64_t changes = file.changes;
    if (uninterrupted([&] { return ::fdatasync(file.fd()); }) != 0) {
        return disk_error(errno, "sync", file.path).with_unknown_fate();
    }
    file.synced_changes = changes;
    return ok();
}

Result<void> commit_bytes(OpenFile& file, std::uint64_t offset, ByteView bytes, CommitPriority* priority) {
    const auto began = std::chrono::steady_clock::now();
    MR_TRY_VOID(write_fully(file, offset, bytes));
    MR_TRY_VOID(sync_data(file));
    if (priority != nullptr) priority->note_commit(file.device, bytes.size(), began, std::chrono::steady_clock::now());
    return ok();
}

Result<std::size_t> read_bytes(OpenFile& file, std::uint64_t offset, MutableByteView into, CommitPriority* priority) {
    if (priority == nullptr) return read_fully(file, offset, into);
    return priority->read(file.device, std::chrono::steady_clock::now(), offset, into,
                          [&file](std::uint64_t at, MutableByteView piece) { return read_fully(file, at, piece); });
}

Result<void> set_length(OpenFile& file, std::uint64_t length) {
    if (uninterrupted([&] { return ::ftruncate(file.fd(), static_cast<off_t>(length)); }) != 0) {
        return disk_error(errno, "truncate", file.path).with_unknown_fate();
    }
    ++file.changes;
    return ok();
}

Result<void> fill_with_zeros(OpenFile& file, std::uint64_t length) {
    MR_TRY_VOID(set_length(file, length));
    // Allocating first gives contiguous extents and detects a full disk before any write.
    if (length > 0 && uninterrupted([&] { return ::fallocate(file.fd(), 0, 0, static_cast<off_t>(length)); }) != 0 &&
        errno != EOPNOTSUPP && errno != ENOSYS) {
        return disk_error(errno, "allocate", file.path).with_unknown_fate();
    }
    for (std::uint64_t offset = 0; offset < length;) {
        const auto count = static_cast<std::size_t>(std::min<std::uint64_t>(kZeroBlockBytes, length - offset));
        MR_TRY_VOID(write_fully(file, offset, ByteView{zero_block, count}));
        offset += count;
    }
    return sync_data(file);
}

Result<void> allocate_space(OpenFile& file, std::uint64_t length) {
    struct stat status{};
    if (::fstat(file.fd(), &status) != 0) return disk_error(errno, "stat", file.path);
    const auto before = static_cast<std::uint64_t>(status.st_size);
    if (length < before || length == 0) MR_TRY_VOID(set_length(file, length));
    if (length == 0 || uninterrupted([&] { return ::fallocate(file.fd(), 0, 0, static_cast<off_t>(length)); }) == 0)
        return ok();
    const int why = errno;
    Result<void> done;
    if (why != EOPNOTSUPP && why != ENOSYS) {
        done = disk_error(why, "allocate", file.path);
    } else {
        for (std::uint64_t offset = std::min(before, length); done && offset < length;) {
            const auto count = static_cast<std::size_t>(std::min<std::uint64_t>(kZeroBlockBytes, length - offset));
            done = write_fully(file, offset, ByteView{zero_block, count});
            offset += count;
        }
    }
    // Release any space that the failed attempt allocated.
    if (!done && length > before) (void)set_length(file, before);
    return done;
}

class KernelFile final : public File {
public:
    KernelFile(BlockingPool& pool, LoopWrites* loop, std::shared_ptr<OpenFile> file, CommitPriority& priority,
               DiskRank rank)
        : pool_{pool}, loop_{loop}, file_{std::move(file)}, takes_async_{file_->synchronous.fd >= 0} {
        if (file_->device != 0) (rank == DiskRank::kGoesFirst ? goes_first_ : gives_way_) = &priority;
    }

    // Jobs share ownership of the descriptor, so that it cannot be closed and reused while a job runs.
    Task<Result<std::size_t>> read_at(std::uint64_t offset, MutableByteView into) override {
        check_direct_arguments(*file_, offset, into.data(), into.size());
        return on_disk_thread(pool_, [file = file_, offset, into, priority = gives_way_] {
            return read_bytes(*file, offset, into, priority);
        });
    }
    Task<Result<void>> write_at(std::uint64_t offset, ByteView bytes) override {
        check_direct_arguments(*file_, offset, bytes.data(), bytes.size());
        return on_disk_thread(pool_, [file = file_, offset, bytes] { return write_fully(*file, offset, bytes); });
    }
    Task<Result<void>> sync() override {
        return on_disk_thread(pool_, [file = file_] { return sync_data(*file); });
    }
    Task<Result<void>> write_and_sync(std::uint64_t offset, ByteView bytes) override {
        check_direct_arguments(*file_, offset, bytes.data(), bytes.size());
        // An asynchronous write syncs only its own bytes. If an earlier change is not durable yet, such as a journal's
        // witness, the commit needs fdatasync.
        const bool is_async = takes_async_ && direct() && bytes.size() <= kAsyncBytesMax &&
                              file_->synced_changes == file_->changes && loop_->is_on_loop();
        return is_async ? commit_async(offset, bytes) : commit_on_thread(offset, bytes);
    }
    Task<Result<void>> zero_fill(std::uint64_t length) override {
        check_direct_arguments(*file_, 0, nullptr, length);
        return on_disk_thread(pool_, [file = file_, length] { return fill_with_zeros(*file, length); });
    }
    Task<Result<void>> truncate(std::uint64_t length) override {
        return on_disk_thread(pool_, [file = file_, length] { return set_length(*file, length); });
    }
    Task<Result<void>> allocate(std::uint64_t length) override {
        check_direct_arguments(*file_, 0, nullptr, length);
        return on_disk_thread(pool_, [file = file_, length] {
            Result<void> allocated = allocate_space(*file, length);
            ++file->changes;
            return allocated;
        });
    }
    Task<Result<std::uint64_t>> size() override {
        return on_disk_thread(pool_, [file = file_]() -> Result<std::uint64_t> {
            struct stat status{};
            if (::fstat(file->fd(), &status) != 0) return disk_error(errno, "stat", file->path);
            return static_cast<std::uint64_t>(status.st_size);
        });
    }
    bool direct() const override { return file_->direct.load(); }
    const std::string& path() const override { return file_->path; }

private:
    Task<Result<void>> commit_on_thread(std::uint64_t offset, ByteView bytes) {
        return on_disk_thread(pool_, [file = file_, offset, bytes, priority = goes_first_] {
            return commit_bytes(*file, offset, bytes, priority);
        });
    }

    Task<Result<void>> commit_async(std::uint64_t offset, ByteView bytes) {
        const auto began = std::chrono::steady_clock::now();
        std::int64_t result = 0;
        co_await suspend([&](UniqueFunction<void()> resume) {
            loop_->write(file_->synchronous.fd, offset, bytes,
                         [&result, file = file_, resume = std::move(resume)](std::int64_t outcome) mutable {
                             result = outcome;
                             resume();
                         });
        });
        if (std::cmp_equal(result, bytes.size())) {
            if (goes_first_ != nullptr)
                goes_first_->note_commit(file_->device, bytes.size(), began, std::chrono::steady_clock::now());
            co_return ok();
        }
        if (result == -EOPNOTSUPP || result == -EINVAL) {
            takes_async_ = false;
        } else if (result < 0 && result != -EAGAIN) {
            co_return disk_error_at(static_cast<int>(-result), "write", file_->path, offset).with_unknown_fate();
        }
        // The kernel has declined all or part of the write, which says nothing against the disk.
        co_return co_await commit_on_thread(offset, bytes);
    }

    BlockingPool& pool_;
    LoopWrites* const loop_;
    const std::shared_ptr<OpenFile> file_;
    std::atomic<bool> takes_async_;
    CommitPriority* goes_first_ = nullptr;
    CommitPriority* gives_way_ = nullptr;
};

int open_flags(OpenMode mode) {
    switch (mode) {
        case OpenMode::kReadOnly:
            return O_RDONLY | O_CLOEXEC;
        case OpenMode::kReadWrite:
            return O_RDWR | O_CLOEXEC;
        case OpenMode::kCreate:
            return O_RDWR | O_CREAT | O_CLOEXEC;
        case OpenMode::kCreateNew:
            return O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC;
    }
    MR_CHECK(false);
}

// Files hold events, so other accounts get no access. The group keeps it, for a backup's account and for Kubernetes.
constexpr mode_t kFileMode = 0640;
constexpr mode_t kDirectoryMode = 0750;

// Opens a direct file a second time, with O_DSYNC, so that a write completes only once it is durable. The flag of a
// single write, RWF_DSYNC, would not do: gVisor ignores it, and reports success.
// Returns -1 except on ext4 and XFS. Elsewhere such a write may block its caller, or leave the sync to a FUSE daemon.
int open_synchronous(int fd, const std::string& path) {
    struct statfs file_system{};
    if (::fstatfs(fd, &file_system) != 0) return -1;
    if (file_system.f_type != EXT4_SUPER_MAGIC && file_system.f_type != XFS_SUPER_MAGIC) return -1;
    const int second = uninterrupted([&] { return ::open(path.c_str(), O_WRONLY | O_DIRECT | O_DSYNC | O_CLOEXEC); });
    if (second < 0) return -1;
    // A rename may have given the path to another file.
    struct stat one{};
    struct stat other{};
    if (::fstat(fd, &one) == 0 && ::fstat(second, &other) == 0 && one.st_dev == other.st_dev &&
        one.st_ino == other.st_ino)
        return second;
    ::close(second);
    return -1;
}

Result<std::shared_ptr<OpenFile>> open_file(std::string path, OpenOptions options, bool has_loop_writes) {
    int flags = open_flags(options.mode);
    bool direct = options.direct;
    if (direct) {
        const int fd = uninterrupted([&] { return ::open(path.c_str(), flags | O_DIRECT, kFileMode); });
        if (fd >= 0) {
            const bool may_commit = has_loop_writes && options.mode != OpenMode::kReadOnly;
            const int synchronous = may_commit ? open_synchronous(fd, path) : -1;
            return std::make_shared<OpenFile>(fd, std::move(path), true, true, synchronous);
        }
        if (errno != EINVAL) return disk_error(errno, "open", path);
        direct = false;
        // A refused O_DIRECT may have left the new file behind.
        if (options.mode == OpenMode::kCreateNew) flags &= ~O_EXCL;
    }
    const int fd = uninterrupted([&] { return ::open(path.c_str(), flags, kFileMode); });
    if (fd < 0) return disk_error(errno, "open", path);
    return std::make_shared<OpenFile>(fd, std::move(path), options.direct, direct);
}

Result<std::vector<std::string>> list_names(const std::string& directory) {
    std::vector<std::string> names;
    std::error_code error;
    std::filesystem::directory_iterator entry{directory, error};
    for (; !error && entry != std::filesystem::directory_iterator{}; entry.increment(error)) {
        names.push_back(entry->path().filename().string());
    }
    if (error) return disk_error(error.value(), "list", directory);
    std::sort(names.begin(), names.end());
    return names;
}

Result<void> sync_names(const std::string& directory) {
    const Descriptor opened{
        uninterrupted([&] { return ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC); })};
    if (opened.fd < 0) return disk_error(errno, "open directory", directory);
    if (uninterrupted([&] { return ::fsync(opened.fd); }) != 0) {
        return disk_error(errno, "sync directory", directory).with_unknown_fate();
    }
    return ok();
}

Result<void> make_directories(const std::string& path) {
    std::filesystem::path made;
    bool last_was_there = false;
    std::string last_parent;
    for (const auto& part : std::filesystem::path{path}) {
        const std::filesystem::path parent = made.empty() ? std::filesystem::path{"."} : made;
        made /= part;
        last_was_there = false;
        last_parent = parent.native();
        struct stat status{};
        if (::stat(made.c_str(), &status) == 0) {
            if (!S_ISDIR(status.st_mode)) return disk_error(ENOTDIR, "create directory", made.native());
            last_was_there = true;
            continue;
        }
        if (errno != ENOENT) return disk_error(errno, "create directory", made.native());
        if (::mkdir(made.c_str(), kDirectoryMode) != 0 && errno != EEXIST) {
            return disk_error(errno, "create directory", made.native());
        }
        MR_TRY_VOID(sync_names(parent.native()));
    }
    // The directory's creator may have crashed before it synced the parent. Ignore an unreadable parent: we cannot have
    // created the directory there.
    if (last_was_there) {
        if (auto synced = sync_names(last_parent); !synced && !synced.error().is(ErrorCode::kPermissionDenied))
            return synced;
    }
    return ok();
}

class LockedDirectory final : public DirectoryLock {
public:
    explicit LockedDirectory(int fd) : descriptor_{fd} {}
    ~LockedDirectory() override {
        // Clear our pid, or an error could name it before the next owner has written its own.
        if (::ftruncate(descriptor_.fd, 0) != 0) return;
    }

private:
    const Descriptor descriptor_;
};

// The pid in a lock file; 0 when there is none.
pid_t pid_in(int fd) {
    char text[32] = {};
    const ssize_t count = uninterrupted([&] { return ::pread(fd, text, sizeof text, 0); });
    pid_t pid = 0;
    if (count > 0) std::from_chars(text, text + count, pid);
    return pid;
}

Result<std::unique_ptr<DirectoryLock>> take_lock(const std::string& directory) {
    const std::string path = directory + "/LOCK";
    const int fd = uninterrupted([&] { return ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644); });
    if (fd < 0) return disk_error(errno, "open", path);
    // This lock belongs to the open file, not to the process, so a second lock in this process conflicts too.
    struct flock whole{};
    whole.l_type = F_WRLCK;
    whole.l_whence = SEEK_SET;
    if (uninterrupted([&] { return ::fcntl(fd, F_OFD_SETLK, &whole); }) != 0) {
        const Descriptor refused{fd};
        if (errno != EAGAIN && errno != EACCES) return disk_error(errno, "lock", path);
        const pid_t holder = pid_in(fd);
        const std::string who = holder > 0 ? "process " + std::to_string(holder) : "another process";
        return Error{ErrorCode::kInUse, "directory " + directory + " is in use by " + who + ", which holds " + path};
    }
    auto lock = std::make_unique<LockedDirectory>(fd);
    const std::string pid = std::to_string(::getpid()) + "\n";
    if (::ftruncate(fd, 0) != 0) return disk_error(errno, "write", path);
    // The lock still works on a full disk. Other processes just cannot name our pid in their error.
    if (uninterrupted([&] { return ::pwrite(fd, pid.data(), pid.size(), 0); }) < 0 && errno != ENOSPC &&
        errno != EDQUOT) {
        return disk_error(errno, "write", path);
    }
    return std::unique_ptr<DirectoryLock>{std::move(lock)};
}

class KernelDisk final : public Disk {
public:
    KernelDisk(BlockingPool& pool, LoopWrites* loop, CommitPriority& priority, DiskRank rank)
        : pool_{pool}, loop_{loop}, priority_{priority}, rank_{rank} {}

    Task<Result<std::unique_ptr<File>>> open(std::string path, OpenOptions options) override {
        using Opened = Result<std::unique_ptr<File>>;
        return on_disk_thread(pool_, [this, path = std::move(path), options]() mutable -> Opened {
            MR_TRY(auto file, open_file(std::move(path), options, loop_ != nullptr));
            return std::unique_ptr<File>{std::make_unique<KernelFile>(pool_, loop_, std::move(file), priority_, rank_)};
        });
    }
    Task<Result<std::vector<std::string>>> list(std::string directory) override {
        return on_disk_thread(pool_, [directory = std::move(directory)] { return list_names(directory); });
    }
    Task<Result<void>> create_directories(std::string path) override {
        return on_disk_thread(pool_, [path = std::move(path)] { return make_directories(path); });
    }
    Task<Result<void>> rename(std::string from, std::string to) override {
        return on_disk_thread(pool_, [from = std::move(from), to = std::move(to)]() -> Result<void> {
            if (::rename(from.c_str(), to.c_str()) != 0) return disk_error(errno, "rename", from + " to " + to);
            return ok();
        });
    }
    Task<Result<void>> remove(std::string path) override {
        return on_disk_thread(pool_, [path = std::move(path)]() -> Result<void> {
            if (::remove(path.c_str()) != 0) return disk_error(errno, "remove", path);
            return ok();
        });
    }
    Task<Result<void>> sync_directory(std::string path) override {
        return on_disk_thread(pool_, [path = std::move(path)] { return sync_names(path); });
    }
    Task<Result<DiskSpace>> space(std::string path) override {
        return on_disk_thread(pool_, [path = std::move(path)]() -> Result<DiskSpace> {
            struct statvfs status{};
            if (uninterrupted([&] { return ::statvfs(path.c_str(), &status); }) != 0) {
                return disk_error(errno, "look up free space of", path);
            }
            const std::uint64_t unit = status.f_frsize;
            return DiskSpace{.free = status.f_bavail * unit, .total = status.f_blocks * unit};
        });
    }
    Task<Result<std::unique_ptr<DirectoryLock>>> lock_directory(std::string directory) override {
        return on_disk_thread(pool_, [directory = std::move(directory)] { return take_lock(directory); });
    }

private:
    BlockingPool& pool_;
    LoopWrites* const loop_;
    CommitPriority& priority_;
    const DiskRank rank_;
};

}  // namespace

std::unique_ptr<Disk> make_kernel_disk(BlockingPool& pool, LoopWrites* loop, CommitPriority& priority, DiskRank rank) {
    return std::make_unique<KernelDisk>(pool, loop, priority, rank);
}

}  // namespace millrace
