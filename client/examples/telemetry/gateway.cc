// SPDX-License-Identifier: Apache-2.0
//
// gateway CONTROLLER SCOPE PORT: writes lines such as "machine-17 20.5" from TCP connections to SCOPE/readings. It
// prints its port when it listens. SIGTERM stops it cleanly.
#include "gateway.h"

#include <csignal>
#include <iostream>

namespace {

namespace net = boost::asio;

millrace::Result<void> run_gateway(const std::string& controller, const std::string& scope, const std::string& port) {
    MR_TRY(const auto client, millrace::Client::create({.controller = controller}));
    net::io_context loop;
    MR_TRY(const auto writer, client->create_writer({scope, "readings"}));
    telemetry::Gateway gateway{loop, *writer, static_cast<net::ip::port_type>(std::stoi(port))};
    net::signal_set signals{loop, SIGTERM, SIGINT};
    signals.async_wait([&loop](boost::system::error_code, int) { loop.stop(); });
    std::cout << gateway.port() << std::endl;
    loop.run();

    // Neither a server that is down nor a sender that does not close may keep the gateway for long.
    gateway.stop();
    loop.restart();
    loop.run_for(std::chrono::seconds{5});
    return writer->close_within(std::chrono::seconds{5});
}

}  // namespace

int main(int argc, char** argv) try {
    if (argc != 4) {
        std::cerr << "usage: gateway CONTROLLER SCOPE PORT" << std::endl;
        return 2;
    }
    const auto done = run_gateway(argv[1], argv[2], argv[3]);
    if (!done) std::cerr << "gateway: " << done.error().to_string() << std::endl;
    return done ? 0 : 1;
} catch (const std::exception& error) {
    std::cerr << "gateway: " << error.what() << std::endl;
    return 1;
}
