// SPDX-License-Identifier: Apache-2.0
//
// Gives a test a client, a stream and a group: on the in-memory server, or on one with real sockets, gRPC and files.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <map>
#include <mutex>
#include <optional>

#include "millrace/in_memory_server.h"
#include "tests/endtoend/local_cluster.h"

namespace millrace::testing {

// The kernel completes its connections, and nobody reads them.
class SilentServer {
public:
    SilentServer() {
        socklen_t size = sizeof address_;
        auto* const any = reinterpret_cast<sockaddr*>(&address_);
        MR_CHECK(::bind(socket_, any, size) == 0 && ::listen(socket_, 16) == 0);
        MR_CHECK(::getsockname(socket_, any, &size) == 0);
    }
    SilentServer(const SilentServer&) = delete;
    SilentServer& operator=(const SilentServer&) = delete;
    ~SilentServer() { ::close(socket_); }

    std::string address() const { return "127.0.0.1:" + std::to_string(ntohs(address_.sin_port)); }

private:
    const int socket_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in address_{.sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
};

enum class ServerKind : std::uint8_t { kInMemory, kReal };

// For each key, the numbers of its events in their order.
using EventsByKey = std::map<std::string, std::vector<int>>;

class ClientFixture : public ::testing::Test {
protected:
    explicit ClientFixture(ServerKind kind) {
        if (kind == ServerKind::kReal)
            real_.emplace().start();
        else
            in_memory_ = InMemoryServer::create().value();
        client_ = connect({.connect_timeout = std::chrono::minutes{1},
                           .log =
                               [this](LogLevel, std::string_view line) {
                                   const std::lock_guard lock{mutex_};
                                   log_ += std::string{line} + "\n";
                               }})
                      .value();
        client_->streams().create_scope("s").value();
        client_->streams().create_stream(stream_, {}).value();
        client_->groups().create(group_, {.streams = {{stream_}}, .checkpoint_interval = {}}).value();
    }

    Result<std::unique_ptr<Client>> connect(ClientOptions options = {}) {
        if (!real_) return in_memory_->create_client(std::move(options));
        options.controller = real_->controller();
        return Client::create(std::move(options));
    }
    void stop_server() { real_ ? real_->stop() : in_memory_->stop().value(); }
    void start_server() { real_ ? real_->start() : in_memory_->start().value(); }

    // Each event is a number, and its own routing key.
    void write(int events) {
        const auto writer = client_->create_writer(stream_).value();
        for (int i = 0; i < events; ++i) writer->write(std::to_string(i), std::to_string(i)).value();
        writer->close().value();
    }
    // Writes 20 events "KEY NUMBER" for each of 20 keys, without a flush.
    void write_round(EventWriter& writer) {
        for (int i = 0; i < 400; ++i) {
            const std::string key = "key" + std::to_string(i % 20);
            writer.write(key, key + " " + std::to_string(++rounds_events_)).value();
            written_[key].push_back(rounds_events_);
        }
    }
    // Reads the events of write_round() up to the end of the sealed stream.
    template <class Reader>
    static EventsByKey read_rounds(Reader& reader) {
        EventsByKey events;
        for (;;) {
            const auto next = reader.next(std::chrono::minutes{1}).value();
            if (next.outcome != Reader::Outcome::kEvent) {
                EXPECT_EQ(next.outcome, Reader::Outcome::kEndOfStream);
                return events;
            }
            const std::string text{as_text(next.event.payload)};
            events[text.substr(0, text.find(' '))].push_back(std::stoi(text.substr(text.find(' '))));
        }
    }
    std::string log() {
        const std::lock_guard lock{mutex_};
        return log_;
    }

    const StreamName stream_{"s", "a"};
    const GroupName group_{"s", "g"};
    std::optional<LocalCluster> real_;
    std::unique_ptr<InMemoryServer> in_memory_;
    std::mutex mutex_;
    std::string log_;
    EventsByKey written_;
    int rounds_events_ = 0;
    std::unique_ptr<Client> client_;
};

class ClientConformance : public ::testing::WithParamInterface<ServerKind>, public ClientFixture {
protected:
    ClientConformance() : ClientFixture{GetParam()} {}
};

}  // namespace millrace::testing
