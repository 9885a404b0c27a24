// SPDX-License-Identifier: Apache-2.0
#include "server/os/secret_files.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "common/base/lines.h"
#include "server/os/files.h"

namespace millrace::server::secrets {
namespace {

std::string staged_path(const std::string& directory, std::string_view name) {
    return path_in(directory, "." + std::string{name} + ".new");
}

std::string parent_directory(const std::string& path) {
    const std::size_t slash = path.rfind('/', path.find_last_not_of('/'));
    return slash == std::string::npos ? "." : slash == 0 ? "/" : path.substr(0, slash);
}

Result<void> sync_entries(const std::string& directory) {
    const Descriptor opened{::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    if (opened.number() >= 0 && ::fsync(opened.number()) == 0) return ok();
    return system_error("cannot sync '" + directory + "'", errno);
}

Result<void> make_directory(const std::string& directory, mode_t mode) {
    if (exists(directory)) return ok();
    const std::string parent = parent_directory(directory);
    if (parent != directory) MR_TRY_VOID(make_directory(parent, 0755));
    if (::mkdir(directory.c_str(), mode) != 0 && errno != EEXIST) {
        return system_error("cannot create '" + directory + "'", errno);
    }
    return sync_entries(parent);
}

// The server must be able to use the files that root creates in the server's directory.
bool give_to_owner(const Descriptor& file, const std::string& directory) {
    struct stat about{};
    if (::geteuid() != 0 || ::stat(directory.c_str(), &about) != 0 || about.st_uid == 0) return true;
    return ::fchown(file.number(), about.st_uid, about.st_gid) == 0;
}

}  // namespace

bool exists(const std::string& path) {
    struct stat about{};
    return ::lstat(path.c_str(), &about) == 0 || (errno != ENOENT && errno != ENOTDIR);
}

Result<void> make_private_directory(const std::string& directory) { return make_directory(directory, 0700); }

void close_to_others(const std::string& path) {
    struct stat about{};
    if (::stat(path.c_str(), &about) != 0 || about.st_uid != ::geteuid() || (about.st_mode & S_IRWXO) == 0) return;
    // Some file systems, such as an SMB share, take their modes from the mount's options.
    (void)::chmod(path.c_str(), about.st_mode & 07770);
}

void close_new_files_to_others() { ::umask(::umask(S_IRWXG | S_IRWXO) | S_IRWXO); }

Result<Descriptor> lock(const std::string& directory) {
    // NFS locks only a file that is open for writing, so the directory itself will not do.
    const std::string path = path_in(directory, ".lock");
    const bool is_new = !exists(path);
    Descriptor file{::open(path.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600)};
    if (file.number() < 0) return system_error("cannot write to '" + directory + "'", errno);
    if (is_new) give_to_owner(file, directory);
    while (::flock(file.number(), LOCK_EX) != 0) {
        if (errno != EINTR) return system_error("cannot lock '" + path + "'", errno);
    }
    return file;
}

Result<void> stage(const std::string& directory, std::string_view name, std::string_view contents, Readers readers) {
    const std::string path = staged_path(directory, name);
    const std::string what = "cannot write '" + path_in(directory, name) + "'";
    ::unlink(path.c_str());
    const Descriptor file{
        ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, readers == Readers::kOwner ? 0600 : 0644)};
    if (file.number() < 0 || !give_to_owner(file, directory)) return system_error(what, errno);
    while (!contents.empty()) {
        const ssize_t written = ::write(file.number(), contents.data(), contents.size());
        if (written < 0 && errno != EINTR) return system_error(what, errno);
        if (written > 0) contents.remove_prefix(static_cast<std::size_t>(written));
    }
    if (::fsync(file.number()) != 0) return system_error(what, errno);
    return sync_entries(directory);
}

Result<void> publish(const std::string& directory, std::string_view name) {
    const std::string path = path_in(directory, name);
    if (exists(path)) return Error{ErrorCode::kAlreadyExists, "'" + path + "' exists already"};
    if (::rename(staged_path(directory, name).c_str(), path.c_str()) != 0) {
        return system_error("cannot create '" + path + "'", errno);
    }
    return sync_entries(directory);
}

Result<void> create(const std::string& directory, std::string_view name, std::string_view contents, Readers readers) {
    MR_TRY_VOID(stage(directory, name, contents, readers));
    return publish(directory, name);
}

Result<bool> is_exposed(const std::string& path) {
    struct stat file{};
    struct stat directory{};
    // Reading the file reports why it cannot be examined.
    if (::stat(path.c_str(), &file) != 0 || ::stat(parent_directory(path).c_str(), &directory) != 0) return false;
    if (!S_ISREG(file.st_mode) || (directory.st_mode & S_IXOTH) == 0) return false;
    // Kubernetes mounts a ConfigMap read-only, with a mode that lets everybody write and that nobody can change.
    struct statvfs mount{};
    const bool is_read_only = ::statvfs(parent_directory(path).c_str(), &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0;
    if ((directory.st_mode & (S_IWOTH | S_ISVTX)) == S_IWOTH && !is_read_only) {
        return Error{ErrorCode::kPermissionDenied, "every user of this machine can replace '" + path +
                                                       "'. Check its contents, then run chmod o-w on its directory"};
    }
    if ((file.st_mode & S_IWOTH) == 0) return (file.st_mode & S_IROTH) != 0;
    return Error{ErrorCode::kPermissionDenied,
                 "every user of this machine can change '" + path + "'. Check its contents, then run chmod 600 on it"};
}

Result<std::string> read_password(const std::string& path) {
    MR_TRY(const std::string contents, read_small_file(path));
    std::string text{first_line(contents)};
    if (text.empty()) return Error{ErrorCode::kInvalidArgument, "the first line of '" + path + "' has no password"};
    return text;
}

}  // namespace millrace::server::secrets
