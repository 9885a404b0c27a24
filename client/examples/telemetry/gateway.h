// SPDX-License-Identifier: Apache-2.0
//
// Takes readings from TCP connections, one to a line, and writes them to a stream. It runs on one thread of Asio, and
// never blocks it. Each connection ends with the answer "stored N": its first N readings are durable, and no others.
#pragma once

#include <millrace/asio.h>

#include <list>

#include <boost/asio.hpp>

#include "counting.h"

namespace telemetry {

namespace net = boost::asio;

class Gateway {
public:
    // Listens on this machine.
    Gateway(net::io_context& loop, millrace::EventWriter& writer, net::ip::port_type port)
        : writer_{writer}, acceptor_{loop, {net::ip::address_v4::loopback(), port}} {
        net::co_spawn(loop, accept_all(), net::detached);
    }

    net::ip::port_type port() const { return acceptor_.local_endpoint().port(); }

    // Takes no more readings. The loop runs out of work when every sender has its answer and has closed.
    void stop() {
        acceptor_.close();
        for (Connection& connection : connections_) {
            if (connection.is_reading) connection.socket.cancel();
        }
    }

private:
    struct Connection {
        net::ip::tcp::socket socket;
        bool is_reading = true;
        long readings = 0;
    };
    static constexpr std::size_t kLineBytesMax = 64 * 1024;
    static constexpr auto kNoThrow = net::as_tuple(net::use_awaitable);

    net::awaitable<void> accept_all() {
        while (acceptor_.is_open()) {
            auto [error, socket] = co_await acceptor_.async_accept(kNoThrow);
            if (!error) {
                connections_.push_front({std::move(socket)});
                net::co_spawn(acceptor_.get_executor(), serve(connections_.begin()), net::detached);
            } else if (acceptor_.is_open()) {
                // Without a free descriptor, the next attempt would fail at once.
                net::steady_timer pause{acceptor_.get_executor(), std::chrono::milliseconds{100}};
                co_await pause.async_wait(kNoThrow);
            }
        }
    }

    net::awaitable<void> serve(std::list<Connection>::iterator connection) {
        const std::string refusal = co_await take_readings(*connection);
        connection->is_reading = false;
        const millrace::Result<void> flushed = co_await millrace::asio::flush(writer_);
        std::string answer = "stored " + std::to_string(connection->readings) + refusal + "\n";
        if (!flushed) answer = flushed.error().to_string() + "\n";
        co_await net::async_write(connection->socket, net::buffer(answer), kNoThrow);
        // Closing with unread bytes would reset the connection, and the sender could lose the answer.
        boost::system::error_code error;
        connection->socket.shutdown(net::socket_base::shutdown_send, error);
        for (std::string rest(kLineBytesMax, '\0'); !error;)
            error = std::get<0>(co_await connection->socket.async_read_some(net::buffer(rest), kNoThrow));
        connections_.erase(connection);
    }

    // Returns what the answer says about the first line that it has not taken.
    net::awaitable<std::string> take_readings(Connection& connection) {
        for (std::string received; acceptor_.is_open();) {
            auto [error, size] = co_await net::async_read_until(
                connection.socket, net::dynamic_buffer(received, kLineBytesMax), '\n', kNoThrow);
            if (error == net::error::not_found) co_return ", and the next line is too long";
            // A sender that has died may have left half a reading.
            if (error == net::error::eof && !received.empty()) co_return ", and the last line has no line break";
            if (error) break;
            std::string reading = received.substr(0, size - 1);
            received.erase(0, size);
            if (reading.ends_with('\r')) reading.pop_back();
            if (reading.empty()) continue;
            if (!is_machine(machine_of(reading))) co_return ", and the next line does not begin with a machine's name";
            // While the writer is full, the connection is not read, so TCP slows its sender down.
            const millrace::Result<void> written =
                co_await millrace::asio::write(writer_, machine_of(reading), reading);
            if (!written) co_return ", and then: " + written.error().to_string();
            ++connection.readings;
        }
        co_return "";
    }

    millrace::EventWriter& writer_;
    net::ip::tcp::acceptor acceptor_;
    std::list<Connection> connections_;
};

}  // namespace telemetry
