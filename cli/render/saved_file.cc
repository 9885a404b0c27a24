// SPDX-License-Identifier: Apache-2.0
#include "cli/render/saved_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdlib>
#include <memory>
#include <utility>

#include "server/os/files.h"
#include "server/os/output.h"

namespace millrace::cli {
namespace {

constexpr int kLinksMax = 40;

bool same_file(const struct stat& a, const struct stat& b) { return a.st_dev == b.st_dev && a.st_ino == b.st_ino; }

// Follows symbolic links to a file that need not exist. Returns an empty string if they form a cycle.
std::string behind_links(std::string path) {
    for (int i = 0; i < kLinksMax; ++i) {
        std::string to(PATH_MAX, '\0');
        const ssize_t length = ::readlink(path.c_str(), to.data(), to.size());
        if (length < 0) return path;
        to.resize(static_cast<std::size_t>(length));
        path = to.starts_with('/') ? to : path.substr(0, path.rfind('/') + 1) + to;  // npos + 1 is 0
    }
    return {};
}

// A rename cannot replace a file that is itself a mount point.
bool is_mount_point(const std::string& path) {
    struct statx about{};
    return ::statx(AT_FDCWD, path.c_str(), 0, STATX_BASIC_STATS, &about) == 0 &&
           (about.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

// A temporary file that will replace the target. The destructor removes it unless it was renamed.
class Successor {
public:
    explicit Successor(const std::string& target) : path_{target + ".tmp" + std::to_string(::getpid())} {
        ::unlink(path_.c_str());  // a killed process may have left one
        const int fd = ::open(path_.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
        if (fd < 0)
            error_ = errno;
        else
            file_ = Descriptor{fd};
        there_ = fd >= 0;
    }
    Successor(const Successor&) = delete;
    Successor& operator=(const Successor&) = delete;
    ~Successor() {
        if (there_) ::unlink(path_.c_str());
    }

    int error() const { return error_; }  // errno from creating the file, or 0
    int number() const { return file_.number(); }
    bool take_place_of(const std::string& target) {
        if (::rename(path_.c_str(), target.c_str()) == 0) there_ = false;
        return !there_;
    }

private:
    const std::string path_;
    Descriptor file_;
    int error_ = 0;
    bool there_ = false;
};

}  // namespace

Result<SavedFile> SavedFile::open(const std::string& path) {
    const std::string doing = "cannot write '" + path + "'";
    SavedFile file;
    file.given_ = path;
    struct stat about{};
    const bool exists = ::stat(path.c_str(), &about) == 0;
    if (!exists && errno != ENOENT) return system_error(doing, errno);
    if (exists && S_ISDIR(about.st_mode))
        return Error{ErrorCode::kInvalidArgument, "'" + path + "' is a directory, not a file"};
    if (exists && S_ISBLK(about.st_mode))
        return Error{ErrorCode::kInvalidArgument, "'" + path + "' is a disk, not a file"};
    for (const int standard : {kStandardOutput, kStandardError}) {
        struct stat own{};
        if (!exists || ::fstat(standard, &own) != 0 || !same_file(about, own)) continue;
        if (standard == kStandardOutput && standard_output_closed()) continue;
        file.opened_ = Descriptor{standard, false};
        return file;
    }
    file.target_ = behind_links(path);
    if (file.target_.empty()) return system_error(doing, ELOOP);
    struct stat target{};
    // A link in /proc may lead to a file without a name.
    if (exists &&
        (!S_ISREG(about.st_mode) || ::stat(file.target_.c_str(), &target) != 0 || !same_file(about, target))) {
        file.target_.clear();
        const int fd = ::open(path.c_str(), O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
        if (fd < 0 && errno == ENXIO) return Error{ErrorCode::kNotFound, doing + ": the pipe has no reader"};
        if (fd < 0) return system_error(doing, errno);
        file.opened_ = Descriptor{fd};
        return file;
    }

    const Successor trial{file.target_};
    if (trial.error() == 0 && !is_mount_point(file.target_)) return file;
    const int fd = ::open(file.target_.c_str(), O_WRONLY | O_CLOEXEC);
    if (fd < 0) return system_error(doing, exists ? errno : trial.error());
    const Descriptor writable{fd};
    return file;
}

Result<void> SavedFile::save(std::string_view contents) {
    if (target_.empty()) {
        const auto written = Output{opened_.number(), "'" + given_ + "'"}.write(contents).result;
        // Report kIo, so that callers do not mistake this for a closed stdout.
        return written ? ok() : Error{ErrorCode::kIo, written.error().detail()};
    }
    auto replaced = replace(contents);
    if (replaced || ::access(target_.c_str(), F_OK) != 0) return replaced;
    return overwrite(contents);
}

Result<void> SavedFile::replace(std::string_view contents) const {
    const auto failed = [this](int number) { return system_error("cannot write '" + given_ + "'", number); };
    struct stat old{};
    const bool exists = ::lstat(target_.c_str(), &old) == 0;
    // A rename would lose the file's hard links and ACL.
    if (exists && (old.st_nlink > 1 || ::getxattr(target_.c_str(), "system.posix_acl_access", nullptr, 0) > 0))
        return failed(EMLINK);
    Successor next{target_};
    if (next.error() != 0) return failed(next.error());
    if (exists) {
        struct stat made{};
        if (::fstat(next.number(), &made) != 0) return failed(errno);
        const bool others = made.st_uid != old.st_uid || made.st_gid != old.st_gid;
        if (others && ::fchown(next.number(), old.st_uid, old.st_gid) != 0) return failed(errno);
        if (::fchmod(next.number(), old.st_mode & 07777) != 0) return failed(errno);
    }
    MR_TRY_VOID(Output(next.number(), "'" + given_ + "'").write(contents).result);
    if (::fdatasync(next.number()) != 0 || !next.take_place_of(target_)) return failed(errno);
    return ok();
}

Result<void> SavedFile::overwrite(std::string_view contents) const {
    const std::string doing = "cannot write '" + given_ + "'";
    const int fd = ::open(target_.c_str(), O_WRONLY | O_CLOEXEC);
    if (fd < 0) return system_error(doing, errno);
    const Descriptor file{fd};
    MR_TRY_VOID(Output(fd, "'" + given_ + "'").write(contents).result);
    // Truncate last, so that a crash leaves the new line intact, at worst followed by old bytes.
    if (::ftruncate(fd, static_cast<off_t>(contents.size())) != 0 || ::fdatasync(fd) != 0)
        return system_error(doing, errno);
    return ok();
}

}  // namespace millrace::cli
