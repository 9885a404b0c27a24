// SPDX-License-Identifier: Apache-2.0
//
// gateway CONTROLLER|PROFILE SCOPE PORT: takes lines such as "machine-17 20.5" from TCP connections on this machine,
// and writes them to SCOPE/readings. Its one thread never blocks. When a sender ends its side of the connection, the
// gateway answers "stored N" once the lines are durable. SIGTERM stops it cleanly. It prints its port when it listens.
#include <millrace/asio.h>

#include <csignal>
#include <iostream>

#include <boost/asio.hpp>

#include "connect.h"

namespace {

namespace net = boost::asio;
using net::ip::tcp;

constexpr std::size_t kLineBytesMax = 64 * 1024;
constexpr auto kNoThrow = net::as_tuple(net::use_awaitable);

net::awaitable<void> serve(tcp::socket socket, millrace::EventWriter& writer) {
    std::string received;
    long lines = 0;
    millrace::Result<void> outcome = millrace::ok();
    while (outcome) {
        const auto [error, size] =
            co_await net::async_read_until(socket, net::dynamic_buffer(received, kLineBytesMax), '\n', kNoThrow);
        if (error) break;
        const std::string line = received.substr(0, size - 1);
        received.erase(0, size);
        // While the writer is full, this connection is not read, so TCP slows its sender down.
        outcome = co_await millrace::asio::write(writer, line.substr(0, line.find(' ')), line);
        ++lines;
    }
    if (outcome) outcome = co_await millrace::asio::flush(writer);
    const std::string answer = (outcome ? "stored " + std::to_string(lines) : outcome.error().to_string()) + "\n";
    co_await net::async_write(socket, net::buffer(answer), kNoThrow);
}

net::awaitable<void> accept_all(tcp::acceptor& acceptor, millrace::EventWriter& writer) {
    for (;;) {
        auto [error, socket] = co_await acceptor.async_accept(kNoThrow);
        if (!error) net::co_spawn(acceptor.get_executor(), serve(std::move(socket), writer), net::detached);
    }
}

millrace::Result<void> run_gateway(const std::string& server, const std::string& scope, const std::string& port) {
    MR_TRY(const auto client, connect_to(server));
    // The writer calls back into the loop until it is closed, so the loop must be the last to go.
    net::io_context loop;
    MR_TRY(const auto writer, client->create_writer({scope, "readings"}));
    tcp::acceptor acceptor{loop, {net::ip::address_v4::loopback(), static_cast<net::ip::port_type>(std::stoi(port))}};
    net::signal_set signals{loop, SIGTERM, SIGINT};
    signals.async_wait([&loop](boost::system::error_code, int) { loop.stop(); });
    net::co_spawn(loop, accept_all(acceptor, *writer), net::detached);
    std::cout << acceptor.local_endpoint().port() << std::endl;
    loop.run();
    return writer->close_within(std::chrono::seconds{10});
}

}  // namespace

int main(int argc, char** argv) try {
    if (argc != 4) {
        std::cerr << "usage: gateway CONTROLLER|PROFILE SCOPE PORT" << std::endl;
        return 2;
    }
    const auto done = run_gateway(argv[1], argv[2], argv[3]);
    if (!done) std::cerr << "gateway: " << done.error().to_string() << std::endl;
    return done ? 0 : 1;
} catch (const std::exception& error) {
    std::cerr << "gateway: " << error.what() << std::endl;
    return 1;
}
