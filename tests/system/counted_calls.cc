// SPDX-License-Identifier: Apache-2.0
//
// Loaded ahead of the C library (LD_PRELOAD), this counts the system calls of the write path. The counters have 8 bytes
// each, in the order of Call, and live in the existing file $COUNTERS, which processes may share.
// An asynchronous write counts only if its descriptor has O_DSYNC, because a kernel may ignore the write's own flags.
// With $REFUSE_AIO, io_setup fails as under a strict seccomp profile.
#include <dlfcn.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#include <atomic>
#include <cerrno>
#include <cstdint>
#include <cstdlib>

namespace {

enum Call { kPoll, kWake, kReceive, kSend, kWrite, kSync, kSubmit, kReap, kCalls };
using Counter = std::atomic<std::uint64_t>;

// Null while the libraries start.
Counter* const counters = static_cast<Counter*>(mmap(nullptr, kCalls * sizeof(Counter), PROT_READ | PROT_WRITE,
                                                     MAP_SHARED, open(std::getenv("COUNTERS"), O_RDWR | O_CLOEXEC), 0));

void count(Call call) {
    if (counters != nullptr) ++counters[call];
}

bool is_synchronous(const iocb& write) { return (fcntl(static_cast<int>(write.aio_fildes), F_GETFL) & O_DSYNC) != 0; }

}  // namespace

// All arguments of these functions are integers or pointers, which travel in registers.
#define MR_COUNT(result, name, call)                                                                   \
    extern "C" result counted_##name(long, long, long, long) asm(#name);                               \
    result counted_##name(long a, long b, long c, long d) {                                            \
        static const auto real = reinterpret_cast<decltype(&counted_##name)>(dlsym(RTLD_NEXT, #name)); \
        count(call);                                                                                   \
        return real(a, b, c, d);                                                                       \
    }
MR_COUNT(int, epoll_wait, kPoll)
MR_COUNT(int, epoll_ctl, kWake)
MR_COUNT(long, recv, kReceive)
MR_COUNT(long, recvmsg, kReceive)
MR_COUNT(long, sendmsg, kSend)
MR_COUNT(long, pwrite, kWrite)
MR_COUNT(int, fdatasync, kSync)

extern "C" long counted_syscall(long, long, long, long, long, long, long) asm("syscall");
long counted_syscall(long number, long a, long b, long c, long d, long e, long f) {
    static const auto real = reinterpret_cast<decltype(&counted_syscall)>(dlsym(RTLD_NEXT, "syscall"));
    if (number == SYS_io_setup && std::getenv("REFUSE_AIO") != nullptr) {
        errno = EPERM;
        return -1;
    }
    if (number == SYS_io_submit && is_synchronous(**reinterpret_cast<iocb**>(c))) count(kSubmit);
    if (number == SYS_io_getevents) count(kReap);
    return real(number, a, b, c, d, e, f);
}
