// SPDX-License-Identifier: Apache-2.0
//
// A unit test of gateway.h: during an outage, its loop keeps running, and its answer waits until the readings are
// durable.
#include "gateway.h"

#include <millrace/in_memory_server.h>

#include <iostream>

int main() {
    namespace net = boost::asio;
    using namespace std::chrono_literals;
    net::io_context loop;
    const auto server = millrace::InMemoryServer::create().value();
    const auto client = server->create_client().value();
    const millrace::StreamName stream{"fleet", "readings"};
    client->streams().create_scope(stream.scope).value();
    client->streams().create_stream(stream, {}).value();
    const auto writer = client->create_writer(stream).value();
    telemetry::Gateway gateway{loop, *writer, 0};

    server->stop().value();
    net::ip::tcp::socket sender{loop};
    sender.connect({net::ip::address_v4::loopback(), gateway.port()});
    net::write(sender, net::buffer(std::string{"machine-1 20.5\nmachine-1 21\n?\n"}));
    while (writer->stats().outstanding_bytes == 0) loop.run_one();
    loop.poll();
    const bool has_waited = sender.available() == 0;
    std::string answer;
    net::async_read(sender, net::dynamic_buffer(answer), [&](auto, auto) {
        sender.close();
        gateway.stop();
    });
    server->start().value();
    loop.run();

    client->streams().seal(stream).value();
    const auto reader = client->create_reader(stream).value();
    std::string stored;
    for (auto next = reader->next(1min); next->outcome == millrace::EventReader::Outcome::kEvent;
         next = reader->next(1min))
        stored += std::string{millrace::as_text(next->event.payload)} + ";";
    std::cout << "answer: " << answer << "events: " << stored << std::endl;
    return has_waited && answer.starts_with("stored 2,") && stored == "machine-1 20.5;machine-1 21;" ? 0 : 1;
}
