// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/asio/asio_network.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <limits>
#include <system_error>
#include <utility>
#include <vector>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/query.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "common/runtime/blocking_pool.h"
#include "common/runtime/signal.h"

namespace millrace {

namespace {

using boost::asio::ip::address;
using boost::asio::ip::tcp;
using boost::system::error_code;

constexpr auto kAwaitTuple = boost::asio::as_tuple(boost::asio::use_awaitable);

// This is far below the kernel's limit of 1024, and takes 4 KiB of stack.
constexpr std::size_t kPiecesPerSend = 256;

// A listener for both families sees IPv4 peers in IPv6's notation, ::ffff:10.0.0.1.
address plain(const address& any) {
    if (!any.is_v6() || !any.to_v6().is_v4_mapped()) return any;
    return boost::asio::ip::make_address_v4(boost::asio::ip::v4_mapped, any.to_v6());
}

Endpoint endpoint_of(const tcp::endpoint& endpoint) {
    return Endpoint{plain(endpoint.address()).to_string(), endpoint.port()};
}

// The unsent remainder of a gathered write.
struct Unsent {
    std::span<const ByteView> pieces;
    std::size_t sent_of_first = 0;
    std::size_t sent = 0;  // total bytes sent so far

    void advance(std::size_t count) {
        sent += count;
        while (!pieces.empty()) {
            const std::size_t left = pieces.front().size() - sent_of_first;
            if (count < left) {
                sent_of_first += count;
                return;
            }
            count -= left;
            sent_of_first = 0;
            pieces = pieces.subspan(1);
        }
    }
};

// Makes one non-blocking send and returns 0 or errno. Not a coroutine, so that the array is on the stack and not in a
// frame.
int send_some(int fd, Unsent& unsent) {
    std::array<iovec, kPiecesPerSend> vectors;
    std::size_t count = 0;
    std::size_t skip = unsent.sent_of_first;
    for (const ByteView& piece : unsent.pieces) {
        if (count == vectors.size()) break;
        const ByteView rest = piece.subspan(skip);
        skip = 0;
        if (rest.empty()) continue;
        vectors[count].iov_base = const_cast<std::byte*>(rest.data());
        vectors[count].iov_len = rest.size();
        ++count;
    }
    if (count == 0) {
        unsent.advance(0);
        return 0;
    }
    msghdr message{};
    message.msg_iov = vectors.data();
    message.msg_iovlen = count;
    for (;;) {
        const ssize_t sent = ::sendmsg(fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent >= 0) {
            unsent.advance(static_cast<std::size_t>(sent));
            return 0;
        }
        if (errno != EINTR) return errno;
    }
}

// TCP keep-alive detects a peer that vanished silently, as after a power or network failure. The kernel probes after a
// minute of silence, and drops the connection after two minutes without an answer to probes or data. We ignore errors
// from these options: a kernel that lacks one only notices later.
constexpr int kQuietSeconds = 60;
constexpr int kProbeSeconds = 15;
constexpr int kProbes = 4;
constexpr std::chrono::milliseconds kUnanswered = std::chrono::seconds{kQuietSeconds + kProbes * kProbeSeconds};
// Extra time for a connection's owner to detect a stall and close the connection before the kernel does.
constexpr std::chrono::milliseconds kStallMargin = std::chrono::seconds{60};

void set_option(int fd, int level, int option, int value) {
    static_cast<void>(::setsockopt(fd, level, option, &value, sizeof value));
}

void notice_vanished_peer(int fd) {
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, kQuietSeconds);
    set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, kProbeSeconds);
    set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, kProbes);
    set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, static_cast<int>(kUnanswered.count()));
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
}

class TcpStream final : public ByteStream {
public:
    explicit TcpStream(tcp::socket socket) : socket_{std::move(socket)} {
        error_code error;
        // Ignore errors here: the first read reports a broken connection.
        socket_.set_option(tcp::no_delay{true}, error);
        notice_vanished_peer(socket_.native_handle());
        const tcp::endpoint peer = socket_.remote_endpoint(error);
        peer_ = error ? "a closed connection" : endpoint_of(peer).to_string();
    }

    Task<Result<std::size_t>> read_some(MutableByteView into) override {
        MR_CHECK(!into.empty());
        if (closed_) co_return closed_here();
        auto [error, count] =
            co_await socket_.async_read_some(boost::asio::mutable_buffer{into.data(), into.size()}, kAwaitTuple);
        if (closed_) co_return closed_here();
        if (error == boost::asio::error::eof) co_return std::size_t{0};
        if (error) co_return broken(error.message());
        co_return count;
    }

    Task<Result<void>> write(std::span<const ByteView> pieces) override {
        Unsent unsent{pieces};
        // Most writes fit into the socket's buffer and end without suspending.
        while (!unsent.pieces.empty()) {
            if (closed_) co_return closed_here();
            const int number = send_some(socket_.native_handle(), unsent);
            if (number == 0) continue;
            if (number != EAGAIN && number != EWOULDBLOCK) co_return broken(std::generic_category().message(number));
            auto [error] = co_await socket_.async_wait(tcp::socket::wait_write, kAwaitTuple);
            if (closed_) co_return closed_here();
            if (error) co_return broken(error.message());
        }
        co_return ok();
    }

    std::size_t try_write(std::span<const ByteView> pieces) override {
        if (closed_) return 0;
        Unsent unsent{pieces};
        // Send only once: after a short write, the socket's buffer is full anyway.
        static_cast<void>(send_some(socket_.native_handle(), unsent));
        return unsent.sent;
    }

    bool has_peer_ended() const override {
        pollfd ended{socket_.native_handle(), POLLRDHUP, 0};
        return closed_ || ::poll(&ended, 1, 0) > 0;
    }

    void end_writing() override {
        if (closed_) return;
        error_code broken_already;  // ignored: the peer is gone
        socket_.shutdown(tcp::socket::shutdown_send, broken_already);
    }

    void close() override {
        closed_ = true;
        error_code ignored;
        socket_.close(ignored);
    }

    // TCP_USER_TIMEOUT also runs while a live peer advertises a zero window, so extend it.
    void allow_stall(std::chrono::nanoseconds limit) override {
        const auto needed = std::chrono::ceil<std::chrono::milliseconds>(limit) + kStallMargin;
        if (closed_ || needed <= kUnanswered) return;
        constexpr std::chrono::milliseconds kMost{std::numeric_limits<int>::max()};
        set_option(socket_.native_handle(), IPPROTO_TCP, TCP_USER_TIMEOUT,
                   static_cast<int>(std::min(needed, kMost).count()));
    }

    std::optional<int> release() override {
        if (closed_) return std::nullopt;
        closed_ = true;
        error_code error;
        socket_.native_non_blocking(true, error);
        const int fd = socket_.release(error);
        return error ? std::nullopt : std::optional{fd};
    }

    std::string peer() const override { return peer_; }

    bool move_to(boost::asio::io_context& io) {
        error_code error;
        const tcp protocol = socket_.local_endpoint(error).protocol();
        const std::optional<int> fd = error ? std::nullopt : release();
        if (!fd) return false;
        tcp::socket moved{io};
        moved.assign(protocol, *fd, error);
        if (error) {
            ::close(*fd);
            return false;
        }
        socket_ = std::move(moved);
        closed_ = false;
        return true;
    }

private:
    Error closed_here() const { return Error{ErrorCode::kClosed, "the connection with " + peer_ + " is closed"}; }
    Error broken(const std::string& why) const {
        return Error{ErrorCode::kUnavailable, "the connection with " + peer_ + " broke: " + why};
    }

    mutable tcp::socket socket_;  // native_handle() is not const
    std::string peer_;
    bool closed_ = false;
};

class TcpListener final : public Listener {
public:
    explicit TcpListener(tcp::acceptor acceptor, Endpoint local)
        : acceptor_{std::move(acceptor)}, local_{std::move(local)} {}

    Task<Result<std::unique_ptr<ByteStream>>> accept() override {
        if (closed_) co_return closed_here();
        tcp::socket socket{acceptor_.get_executor()};
        auto [error] = co_await acceptor_.async_accept(socket, kAwaitTuple);
        if (closed_) co_return closed_here();
        if (error) {
            co_return Error{ErrorCode::kUnavailable,
                            "cannot accept a connection on " + local_.to_string() + ": " + error.message()};
        }
        co_return std::unique_ptr<ByteStream>{std::make_unique<TcpStream>(std::move(socket))};
    }

    Endpoint local() const override { return local_; }

    void close() override {
        closed_ = true;
        error_code ignored;
        acceptor_.close(ignored);
    }

private:
    Error closed_here() const {
        return Error{ErrorCode::kClosed, "the listener on " + local_.to_string() + " is closed"};
    }

    tcp::acceptor acceptor_;
    const Endpoint local_;
    bool closed_ = false;
};

using Addresses = std::vector<address>;

// This call blocks.
Result<Addresses> look_up(const std::string& host) {
    addrinfo hints{};
    hints.ai_family = AF_UNSPEC;
    hints.ai_socktype = SOCK_STREAM;
    addrinfo* found = nullptr;
    const int status = ::getaddrinfo(host.c_str(), nullptr, &hints, &found);
    if (status != 0) {
        const std::string why = status == EAI_SYSTEM ? std::generic_category().message(errno) : ::gai_strerror(status);
        return Error{ErrorCode::kUnavailable, "cannot resolve host '" + host + "': " + why};
    }
    Addresses addresses;
    for (const addrinfo* entry = found; entry != nullptr; entry = entry->ai_next) {
        tcp::endpoint endpoint;
        if (entry->ai_addrlen > endpoint.capacity()) continue;
        endpoint.resize(entry->ai_addrlen);
        std::memcpy(endpoint.data(), entry->ai_addr, entry->ai_addrlen);
        addresses.push_back(endpoint.address());
    }
    ::freeaddrinfo(found);
    if (addresses.empty()) return Error{ErrorCode::kUnavailable, "host '" + host + "' has no address"};
    return addresses;
}

// Returns the listener on this port that the service manager has passed on, as sd_listen_fds(3) describes; null if
// there is none. The manager keeps the socket open while the process restarts, so clients wait and are not refused.
std::unique_ptr<Listener> inherited_listener(boost::asio::io_context& io, std::uint16_t port) {
    constexpr int kFirstDescriptor = 3;
    constexpr long kDescriptorsMax = 64;
    const char* const owner = std::getenv("LISTEN_PID");
    const char* const count = std::getenv("LISTEN_FDS");
    if (owner == nullptr || count == nullptr || std::to_string(::getpid()) != owner) return nullptr;
    for (int fd = kFirstDescriptor; fd - kFirstDescriptor < std::min(std::strtol(count, nullptr, 10), kDescriptorsMax);
         ++fd) {
        tcp::endpoint bound;
        auto size = static_cast<socklen_t>(bound.capacity());
        if (::getsockname(fd, bound.data(), &size) != 0) continue;
        const int family = bound.data()->sa_family;
        int listens = 0;
        size = sizeof listens;
        if (::getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &size) != 0 || listens == 0) continue;
        if ((family != AF_INET && family != AF_INET6) || bound.port() != port) continue;
        // The listener gets a copy, so that the port can be opened again after it has closed.
        tcp::acceptor acceptor{io};
        error_code error;
        acceptor.assign(bound.protocol(), ::fcntl(fd, F_DUPFD_CLOEXEC, 0), error);
        if (!error) return std::make_unique<TcpListener>(std::move(acceptor), endpoint_of(bound));
    }
    return nullptr;
}

class AsioNetwork final : public Network {
public:
    AsioNetwork(boost::asio::io_context& io, Clock& clock, BlockingPool& resolver)
        : io_{io}, clock_{clock}, resolver_{resolver} {}

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline deadline) override {
        MR_CO_TRY(const Addresses addresses, co_await addresses_of(std::move(host), deadline));
        std::vector<std::string> spelled;
        for (const address& one : addresses) spelled.push_back(one.to_string());
        co_return spelled;
    }

    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override {
        const std::string what = "cannot connect to " + endpoint.to_string();
        Result<Addresses> addresses = co_await addresses_of(endpoint.host, deadline);
        if (!addresses) co_return std::move(addresses).error().while_doing(what);
        const Executor home = co_await this_executor();
        std::string why = "no answer in time";
        for (std::size_t i = 0; i < addresses->size() && !deadline.passed(clock_); ++i) {
            const address& candidate = (*addresses)[i];
            // Give each address an equal share of the remaining time, so that a silent one cannot use it all.
            const MonotonicTime share_end =
                deadline.is_never() ? deadline.when()
                                    : clock_.now() + deadline.left(clock_) / static_cast<int>(addresses->size() - i);
            const tcp::endpoint peer{candidate, endpoint.port};
            tcp::socket socket{io_};
            // A program that this process starts would inherit a socket that Asio has opened.
            const int fd = ::socket(peer.protocol().family(), SOCK_STREAM | SOCK_CLOEXEC, 0);
            if (fd < 0) {
                why = candidate.to_string() + ": " + std::generic_category().message(errno);
                continue;
            }
            socket.assign(peer.protocol(), fd);
            bool timed_out = false;
            Clock::TimerId timer{};
            // The captures refer to this frame. That is safe, because we cancel the timer on its executor first.
            if (!deadline.is_never()) {
                timer = clock_.schedule(share_end, home, [&socket, &timed_out] {
                    timed_out = true;
                    error_code ignored;
                    socket.close(ignored);
                });
            }
            auto [error] = co_await socket.async_connect(peer, kAwaitTuple);
            if (!deadline.is_never()) clock_.cancel(timer);
            if (timed_out) {
                why = candidate.to_string() + " gave no answer in time";
                continue;
            }
            if (!error && connected_to_itself(socket)) error = boost::asio::error::connection_refused;
            if (!error) co_return std::unique_ptr<ByteStream>{std::make_unique<TcpStream>(std::move(socket))};
            why = candidate.to_string() + ": " + error.message();
        }
        co_return Error{ErrorCode::kUnavailable, what + ": " + why};
    }

    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint endpoint) override {
        if (std::unique_ptr<Listener> inherited = inherited_listener(io_, endpoint.port)) co_return inherited;
        const std::string what = "cannot listen on " + endpoint.to_string();
        Result<Addresses> addresses = co_await addresses_of(endpoint.host, Deadline::never());
        if (!addresses) {
            co_return Error{ErrorCode::kInvalidArgument, what + ": " + addresses.error().detail()};
        }
        // A socket binds one address. Prefer IPv4, which every client of "localhost" tries.
        const auto v4 = std::find_if(addresses->begin(), addresses->end(), [](const address& a) { return a.is_v4(); });
        tcp::endpoint wanted{v4 == addresses->end() ? addresses->front() : *v4, endpoint.port};
        const bool every_address = wanted.address() == boost::asio::ip::address_v6::any();
        tcp::acceptor acceptor{io_};
        error_code error;
        acceptor.open(wanted.protocol(), error);
        if (every_address && error == boost::asio::error::address_family_not_supported) {
            wanted.address(boost::asio::ip::address_v4::any());  // the machine has no IPv6
            acceptor.open(wanted.protocol(), error);
        } else if (every_address && !error) {
            acceptor.set_option(boost::asio::ip::v6_only{false}, error);  // override the system's default
        }
        if (!error) acceptor.set_option(tcp::acceptor::reuse_address{true}, error);
        if (!error) acceptor.bind(wanted, error);
        if (!error) acceptor.listen(tcp::acceptor::max_listen_connections, error);
        if (error) co_return Error{listen_code(error), what + ": " + error.message()};
        const tcp::endpoint bound = acceptor.local_endpoint(error);
        if (error) co_return Error{ErrorCode::kInternal, what + ": " + error.message()};
        co_return std::unique_ptr<Listener>{std::make_unique<TcpListener>(std::move(acceptor), endpoint_of(bound))};
    }

private:
    Task<Result<Addresses>> addresses_of(std::string host, Deadline deadline) {
        // Accept "[::1]": users write it, and some servers advertise it.
        if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
        error_code error;
        const address numeric = boost::asio::ip::make_address(host, error);
        if (!error) co_return Addresses{numeric};
        const Executor home = co_await this_executor();
        // Shared with the pool: a lookup cannot be cancelled, and may end long after the deadline.
        auto answer = std::make_shared<OneShot<Result<Addresses>>>();
        resolver_.submit([asked = std::weak_ptr{answer}, home, host] {
            const auto answer = asked.lock();
            if (!answer) return;  // the caller gave up; do not delay other lookups
            auto found = std::make_shared<Result<Addresses>>(look_up(host));
            post(home, [answer, found] { answer->set(std::move(*found)); });
        });
        auto found = co_await answer->wait_until(clock_, deadline.when());
        if (!found) co_return Error{ErrorCode::kUnavailable, "host '" + host + "' was not resolved in time"};
        co_return std::move(*found);
    }

    // TCP can connect a socket to itself if the target is a local ephemeral port without a listener.
    static bool connected_to_itself(const tcp::socket& socket) {
        error_code local_error;
        error_code remote_error;
        const tcp::endpoint local = socket.local_endpoint(local_error);
        const tcp::endpoint remote = socket.remote_endpoint(remote_error);
        return !local_error && !remote_error && local == remote;
    }

    static ErrorCode listen_code(const error_code& error) {
        switch (error.value()) {
            case EADDRINUSE:
                return ErrorCode::kInUse;
            case EADDRNOTAVAIL:
            case EAFNOSUPPORT:
                return ErrorCode::kInvalidArgument;
            case EACCES:
            case EPERM:
                return ErrorCode::kPermissionDenied;
            default:
                return ErrorCode::kUnavailable;
        }
    }

    boost::asio::io_context& io_;
    Clock& clock_;
    BlockingPool& resolver_;
};

}  // namespace

std::unique_ptr<Network> make_asio_network(boost::asio::io_context& io, Clock& clock, BlockingPool& resolver) {
    return std::make_unique<AsioNetwork>(io, clock, resolver);
}

bool move_socket(ByteStream& stream, const Executor& loop) {
    auto* const ours = dynamic_cast<TcpStream*>(&stream);
    // The context of every executor is an io_context.
    auto& io = static_cast<boost::asio::io_context&>(boost::asio::query(loop, boost::asio::execution::context));
    return ours != nullptr && ours->move_to(io);
}

}  // namespace millrace
