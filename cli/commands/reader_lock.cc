// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/reader_lock.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <cstring>

#include "server/os/files.h"

namespace millrace::cli {
namespace {

// Reads the process id that the lock's holder wrote into the file.
std::string holder_in(int descriptor) {
    char text[32] = {};
    const ssize_t count = ::pread(descriptor, text, sizeof text, 0);
    int number = 0;
    if (count > 0) std::from_chars(text, text + count, number);
    return number > 0 ? "process " + std::to_string(number) : "another process";
}

}  // namespace

ReaderLock ReaderLock::take(const std::string& directory) {
    ReaderLock lock;
    const std::string path = directory + "/LOCK";
    // Never create the file: a server that runs as another user could then not open it.
    int descriptor = ::open(path.c_str(), O_RDWR | O_CLOEXEC);
    const bool writable = descriptor >= 0;
    if (!writable) descriptor = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (descriptor < 0) {
        lock.trouble_ = "cannot open '" + path + "': " + std::strerror(errno);
        return lock;
    }
    lock.file_ = Descriptor{descriptor};
    struct flock whole{};
    whole.l_type = F_RDLCK;
    whole.l_whence = SEEK_SET;
    if (::fcntl(descriptor, F_OFD_SETLK, &whole) != 0) {
        if (errno == EAGAIN || errno == EACCES)
            lock.server_ = holder_in(descriptor);
        else
            lock.trouble_ = "cannot lock '" + path + "': " + std::strerror(errno);
        return lock;
    }
    lock.held_ = true;
    // Record our process id, so that a server that cannot start can name us.
    const std::string number = std::to_string(::getpid()) + "\n";
    lock.named_ =
        writable && ::ftruncate(descriptor, 0) == 0 && ::pwrite(descriptor, number.data(), number.size(), 0) > 0;
    return lock;
}

ReaderLock::~ReaderLock() {
    // Clear the process id, as a server does. Do it while still locked, to avoid erasing the next holder's.
    if (named_ && file_.number() >= 0 && ::ftruncate(file_.number(), 0) != 0) return;
}

}  // namespace millrace::cli
