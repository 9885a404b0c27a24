// SPDX-License-Identifier: Apache-2.0
#include "server/os/storage_lock.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <climits>
#include <cstdlib>
#include <fstream>
#include <string_view>

#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "server/os/files.h"

namespace millrace {
namespace {

constexpr std::string_view kTitle = "millrace storage owner 1 ";
// A separator that cannot occur in a path.
constexpr char kEnd = '\0';

// The contents of the file OWNER.
struct Owner {
    std::string storage;
    std::string data_directory;
    bool operator==(const Owner&) const = default;
};

std::string text_of(const Owner& owner) {
    const std::string paths = owner.storage + kEnd + owner.data_directory + kEnd;
    return std::string{kTitle} + hex_digits(crc32c(as_bytes(paths)), 8) + '\n' + paths;
}

// Empty if the file is missing, damaged or of another version.
Owner read_owner(const std::string& path) {
    std::ifstream file{path, std::ios::binary};
    std::string text(3 * PATH_MAX, '\0');
    file.read(text.data(), static_cast<std::streamsize>(text.size()));
    text.resize(static_cast<std::size_t>(file.gcount()));
    const std::size_t begin = text.find('\n') + 1;  // npos + 1 is 0
    const std::size_t middle = text.find(kEnd, begin);
    if (begin == 0 || middle == std::string::npos || text.back() != kEnd) return {};
    const Owner owner{text.substr(begin, middle - begin), text.substr(middle + 1, text.size() - middle - 2)};
    return text == text_of(owner) ? owner : Owner{};
}

std::string absolute(const std::string& path) {
    char resolved[PATH_MAX];
    return ::realpath(path.c_str(), resolved) == nullptr ? path : std::string{resolved};
}

bool is_same_file(const std::string& a, const std::string& b) {
    struct stat one{};
    struct stat other{};
    return ::stat(a.c_str(), &one) == 0 && ::stat(b.c_str(), &other) == 0 && one.st_dev == other.st_dev &&
           one.st_ino == other.st_ino;
}

}  // namespace

bool is_served(const std::string& data_directory) {
    const Descriptor lock{::open((data_directory + "/LOCK").c_str(), O_RDONLY | O_CLOEXEC)};
    if (lock.number() < 0) return false;
    struct flock held{};
    held.l_type = F_WRLCK;
    held.l_whence = SEEK_SET;
    return ::fcntl(lock.number(), F_OFD_GETLK, &held) == 0 && held.l_type != F_UNLCK;
}

Result<void> claim_storage(const std::string& storage, const std::string& data_directory) {
    const std::string mark = "/STORAGE";
    const std::string here = absolute(storage);
    if (!is_same_file(here + mark, storage + mark)) return ok();  // the storage does not exist yet
    const Owner mine{here, absolute(data_directory)};
    const std::string path = here + "/OWNER";
    const Owner last = read_owner(path);
    if (last == mine) return ok();
    // Two cases are not conflicts. A copied storage has an OWNER file that names the original. And a mount can give our
    // own data directory a second path.
    if (!last.storage.empty() && is_same_file(last.storage + mark, here + mark) &&
        !is_same_file(last.data_directory + "/LOCK", data_directory + "/LOCK") && is_served(last.data_directory)) {
        return Error{ErrorCode::kInUse,
                     "the server on '" + last.data_directory + "' uses the long-term storage '" + storage +
                         "'. A clone needs its own copy of the long-term storage: name it with --storage-dir"};
    }
    // A crash may leave half of the file. Its checksum is wrong then, and the next start ignores it.
    std::ofstream{path, std::ios::binary | std::ios::trunc} << text_of(mine);
    return ok();
}

bool lies_inside(const std::string& storage, const std::string& data_directory) {
    struct statx inner{};
    struct statx outer{};
    if (::statx(AT_FDCWD, storage.c_str(), AT_SYMLINK_NOFOLLOW, STATX_TYPE | STATX_MNT_ID, &inner) != 0) return true;
    if (::statx(AT_FDCWD, data_directory.c_str(), 0, STATX_MNT_ID, &outer) != 0) return false;
    return S_ISDIR(inner.stx_mode) && inner.stx_mnt_id == outer.stx_mnt_id &&
           inner.stx_dev_major == outer.stx_dev_major && inner.stx_dev_minor == outer.stx_dev_minor;
}

bool journal_shares_disk(const std::string& data_directory, const std::string& storage) {
    struct stat journal{};
    struct stat objects{};
    if (::stat((data_directory + "/journal").c_str(), &journal) != 0 && ::stat(data_directory.c_str(), &journal) != 0)
        return false;
    return ::stat(storage.c_str(), &objects) == 0 && journal.st_dev == objects.st_dev;
}

std::uint64_t history_place(const std::string& data_directory, const std::string& storage, const std::string& boot) {
    return boot.empty() ? 0 : place_of(data_directory, boot + storage);
}

std::string describe_directory(const std::string& data_directory) {
    char host[HOST_NAME_MAX + 1] = {};
    ::gethostname(host, HOST_NAME_MAX);
    return "'" + absolute(data_directory) + "' on " + host;
}

}  // namespace millrace
