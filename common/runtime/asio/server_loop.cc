// SPDX-License-Identifier: Apache-2.0
//
// Implements LoopWrites with Linux's native asynchronous I/O, because Docker's default seccomp profile forbids
// io_uring. io_submit waits for a frozen file system, and for the file system's journal when it updates a file's
// modification time. So a Standby covers each call.
#include "common/runtime/asio/server_loop.h"

#include <linux/aio_abi.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include "common/runtime/asio/loop_writes.h"
#include "common/runtime/asio/reactor.h"
#include "common/runtime/asio/standby.h"

namespace millrace {

namespace {

// A journal has one write under way. All processes share the limit fs.aio-max-nr.
constexpr std::size_t kWritesMax = 8;
// A file system may also block for less than the standby notices. After a slow io_submit, the writes go to threads for
// ten times as long.
constexpr std::chrono::milliseconds kSlowSubmit{1};
constexpr int kRestPerSlowSubmit = 10;
constexpr std::chrono::nanoseconds kRestMax = std::chrono::seconds{1};

class NativeWrites final : public LoopWrites {
public:
    explicit NativeWrites(boost::asio::io_context& io) : io_{io}, standby_{std::in_place, io} {}
    ~NativeWrites() override { NativeWrites::close(); }

    void close() override;
    bool is_on_loop() const override { return io_.get_executor().running_in_this_thread(); }
    void write(int fd, std::uint64_t offset, ByteView bytes, Done done) override;

private:
    bool is_set_up();
    void submit(iocb request);
    void reap();

    boost::asio::io_context& io_;
    std::optional<Standby> standby_;
    std::optional<aio_context_t> context_;  // 0 if the system has refused one
    int completions_ = -1;                  // an eventfd
    std::uint64_t last_write_ = 0;
    std::map<std::uint64_t, Done> running_;
    std::chrono::steady_clock::time_point rests_until_;
};

void NativeWrites::close() {
    standby_.reset();
    if (context_.value_or(0) != 0) ::syscall(SYS_io_destroy, *context_);
    context_ = 0;
    if (completions_ >= 0) ::close(std::exchange(completions_, -1));
    running_.clear();
}

bool NativeWrites::is_set_up() {
    if (!context_) {
        context_ = 0;
        completions_ = ::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
        if (completions_ >= 0 && on_each_edge(io_, completions_, [this] { reap(); }))
            ::syscall(SYS_io_setup, kWritesMax, &*context_);
    }
    return *context_ != 0;
}

void NativeWrites::write(int fd, std::uint64_t offset, ByteView bytes, Done done) {
    if (!is_set_up() || std::chrono::steady_clock::now() < rests_until_) return done(-EAGAIN);
    iocb request{};
    request.aio_data = ++last_write_;
    request.aio_lio_opcode = IOCB_CMD_PWRITE;
    request.aio_fildes = static_cast<std::uint32_t>(fd);
    request.aio_buf = reinterpret_cast<std::uintptr_t>(bytes.data());
    request.aio_nbytes = bytes.size();
    request.aio_offset = static_cast<std::int64_t>(offset);
    request.aio_flags = IOCB_FLAG_RESFD;
    request.aio_resfd = static_cast<std::uint32_t>(completions_);
    // The standby may reap the write before io_submit returns.
    running_.emplace(request.aio_data, std::move(done));
    boost::asio::post(io_, [this, request] { submit(request); });
}

void NativeWrites::submit(iocb request) {
    const auto began = std::chrono::steady_clock::now();
    int error = EAGAIN;
    const auto call = [&, context = *context_] {
        iocb* requests = &request;
        error = ::syscall(SYS_io_submit, context, 1L, &requests) == 1 ? 0 : errno;
    };
    standby_->cover(std::cref(call));
    const auto ended = std::chrono::steady_clock::now();
    if (ended - began > kSlowSubmit) rests_until_ = ended + std::min(kRestPerSlowSubmit * (ended - began), kRestMax);
    // Nothing was written, so a thread may try again, and will name the cause if it fails too.
    if (error != 0) running_.extract(request.aio_data).mapped()(error == EOPNOTSUPP ? -error : -EAGAIN);
}

void NativeWrites::reap() {
    std::array<io_event, kWritesMax> events;
    for (long count = -1; count < 0 || count == std::ssize(events);) {
        timespec no_wait{};
        count = ::syscall(SYS_io_getevents, *context_, 0L, events.size(), events.data(), &no_wait);
        MR_CHECK(count >= 0 || errno == EINTR);
        for (std::size_t i = 0; std::cmp_less(i, count); ++i) running_.extract(events[i].data).mapped()(events[i].res);
    }
}

}  // namespace

std::unique_ptr<LoopWrites> tune_server_loop(boost::asio::io_context& io) {
    return std::make_unique<NativeWrites>(poll_sparingly(io));
}

}  // namespace millrace
