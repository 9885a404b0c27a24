// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/grpc/socket_stream.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <system_error>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/write.hpp>

#include "common/rpc/grpc/connect_failure.h"

namespace millrace::rpc {

namespace {

using AnySocket = boost::asio::generic::stream_protocol::socket;

constexpr auto kAsTuple = boost::asio::as_tuple(boost::asio::use_awaitable);
constexpr std::chrono::seconds kConnectMax{2};

class SocketStream final : public ByteStream {
public:
    SocketStream(AnySocket socket, std::string peer) : socket_{std::move(socket)}, peer_{std::move(peer)} {}

    // Closes `fd` on failure.
    static Result<std::unique_ptr<ByteStream>> adopt(const Executor& executor, int fd, std::string peer) {
        AnySocket socket{executor};
        boost::system::error_code error;
        socket.assign({AF_UNSPEC, 0}, fd, error);
        if (!error)
            return std::unique_ptr<ByteStream>{std::make_unique<SocketStream>(std::move(socket), std::move(peer))};
        ::close(fd);
        return Error{ErrorCode::kUnavailable, "cannot watch a socket: " + error.message()};
    }

    Task<Result<std::size_t>> read_some(MutableByteView into) override {
        auto [error, count] = co_await socket_.async_read_some(boost::asio::buffer(into.data(), into.size()), kAsTuple);
        if (error && error != boost::asio::error::eof) co_return failure(error);
        co_return count;
    }

    Task<Result<void>> write(std::span<const ByteView> pieces) override {
        for (ByteView piece : pieces) {
            piece = piece.subspan(try_write({&piece, 1}));
            if (piece.empty()) continue;
            auto [error, count] =
                co_await boost::asio::async_write(socket_, boost::asio::buffer(piece.data(), piece.size()), kAsTuple);
            if (error) co_return failure(error);
        }
        co_return ok();
    }

    std::size_t try_write(std::span<const ByteView> pieces) override {
        if (pieces.empty() || !socket_.is_open()) return 0;
        const ssize_t sent =
            ::send(socket_.native_handle(), pieces[0].data(), pieces[0].size(), MSG_NOSIGNAL | MSG_DONTWAIT);
        return sent > 0 ? static_cast<std::size_t>(sent) : 0;
    }

    void end_writing() override {
        if (socket_.is_open()) ::shutdown(socket_.native_handle(), SHUT_WR);
    }

    void close() override {
        boost::system::error_code ignored;
        socket_.close(ignored);
    }

    std::string peer() const override { return peer_; }

private:
    Error failure(const boost::system::error_code& error) const {
        if (!socket_.is_open()) return Error{ErrorCode::kClosed, "the connection with " + peer_ + " is closed"};
        return Error{ErrorCode::kUnavailable, "the connection with " + peer_ + " broke: " + error.message()};
    }

    AnySocket socket_;
    const std::string peer_;
};

class ImpatientNetwork final : public Network {
public:
    ImpatientNetwork(Runtime runtime, std::chrono::milliseconds unanswered_max)
        : runtime_{std::move(runtime)}, unanswered_ms_{static_cast<unsigned>(unanswered_max.count())} {}

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline deadline) override {
        return runtime_.network.resolve(std::move(host), deadline);
    }

    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override {
        MR_CO_TRY(const std::vector<std::string> addresses, co_await resolve(endpoint.host, deadline));
        std::string why;
        for (const std::string& address : addresses) {
            const Deadline soon = Deadline::after(runtime_.clock, kConnectMax);
            auto stream = co_await runtime_.network.connect(Endpoint{address, endpoint.port}, soon);
            if (!stream) {
                why = soon.passed(runtime_.clock) ? "timed out" : stream.error().detail();
                continue;
            }
            const std::optional<int> fd = (*stream)->release();
            if (!fd) co_return stream;
            (void)::setsockopt(*fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unanswered_ms_, sizeof unanswered_ms_);
            co_return SocketStream::adopt(runtime_.executor, *fd, endpoint.to_string());
        }
        co_return Error{ErrorCode::kUnavailable, connect_failure(endpoint.to_string(), why)};
    }

    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint endpoint) override {
        return runtime_.network.listen(std::move(endpoint));
    }

private:
    const Runtime runtime_;
    const unsigned unanswered_ms_;
};

Error cannot_make_pair() {
    return Error{ErrorCode::kUnavailable, "cannot make a socket pair: " + std::generic_category().message(errno)};
}

}  // namespace

Result<SocketPair> make_socket_pair(const Executor& executor) {
    std::array<std::byte, 16> random{};
    int fds[2];
    if (::getrandom(random.data(), random.size(), 0) != std::ssize(random) ||
        ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds) != 0) {
        return cannot_make_pair();
    }
    // The leading zero byte makes the name abstract: it has no file, and ends with the socket.
    const std::string name = "millrace-" + to_hex(random);
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    name.copy(address.sun_path + 1, name.size());
    const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
    if (::bind(fds[0], reinterpret_cast<const sockaddr*>(&address), length) != 0) {
        Error error = cannot_make_pair();
        ::close(fds[0]);
        ::close(fds[1]);
        return error;
    }
    Result<std::unique_ptr<ByteStream>> ours = SocketStream::adopt(executor, fds[0], "gRPC");
    if (ours) return SocketPair{std::move(*ours), fds[1], "unix-abstract:" + name};
    ::close(fds[1]);
    return std::move(ours).error();
}

Task<std::size_t> peek_socket(Runtime runtime, int fd, MutableByteView into, std::chrono::milliseconds limit) {
    AnySocket socket{runtime.executor};
    boost::system::error_code error;
    socket.assign({AF_UNSPEC, 0}, fd, error);
    if (error) co_return 0;
    const Clock::TimerId timer =
        runtime.clock.schedule(runtime.clock.now() + limit, runtime.executor, [&] { socket.cancel(error); });
    const auto peeked =
        co_await socket.async_receive(boost::asio::buffer(into.data(), into.size()), AnySocket::message_peek, kAsTuple);
    runtime.clock.cancel(timer);
    socket.release(error);
    co_return std::get<std::size_t>(peeked);
}

std::unique_ptr<Network> make_impatient_network(Runtime runtime, std::chrono::milliseconds unanswered_max) {
    return std::make_unique<ImpatientNetwork>(std::move(runtime), unanswered_max);
}

}  // namespace millrace::rpc
