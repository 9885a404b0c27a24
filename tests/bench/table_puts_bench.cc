// SPDX-License-Identifier: Apache-2.0
//
// The load generator of table_bench.py. It keeps 64 conditional puts in flight. Each put stores 100 bytes under a new
// random key of 16 bytes, provided that the key is absent. Prints the puts per second.
#include <chrono>
#include <cstdlib>
#include <iostream>
#include <mutex>
#include <random>

#include "common/rpc/grpc/grpc_rpc.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/gate.h"
#include "millrace/client.h"

namespace millrace {
namespace {

constexpr int kInFlight = 64;

// Any thread may use this class.
class Puts {
public:
    explicit Puts(double seconds) : seconds_{seconds} {}

    const std::string& value() const { return value_; }
    // Returns nothing when the time is up.
    std::optional<std::string> next_key() {
        const std::lock_guard lock{mutex_};
        if (count_ == 0) began_ = std::chrono::steady_clock::now();
        if (elapsed() >= seconds_) return std::nullopt;
        ++count_;
        return random_text(16);
    }
    // REQUIRES: every put has succeeded.
    double per_second() const { return static_cast<double>(count_) / elapsed(); }

private:
    double elapsed() const { return std::chrono::duration<double>{std::chrono::steady_clock::now() - began_}.count(); }
    std::string random_text(std::size_t length) {
        std::string text(length, '\0');
        for (char& letter : text) letter = static_cast<char>('0' + random_() % 64);
        return text;
    }

    const double seconds_;
    std::mutex mutex_;
    std::mt19937_64 random_{std::random_device{}()};
    const std::string value_ = random_text(100);
    std::chrono::steady_clock::time_point began_;
    std::uint64_t count_ = 0;
};

template <class T>
T or_exit(Result<T> result) {
    if (result) return std::move(*result);
    std::cerr << result.error().to_string() << '\n';
    std::_Exit(1);
}

double load_millrace(const Endpoint& controller, Puts& puts) {
    const auto client = or_exit(Client::create({.controller = controller.to_string()}));
    const auto table = or_exit(client->tables().open({"bench", "puts"}));
    const std::function<void()> put_next = [&] {
        const auto key = puts.next_key();
        if (!key) return;
        table->put_async({{{*key}, puts.value(), TableVersion::absent()}},
                         [&](Result<std::vector<TableVersion>> result) {
                             or_exit(std::move(result));
                             put_next();
                         });
    };
    for (int i = 0; i < kInFlight; ++i) put_next();
    table->wait().value();
    return puts.per_second();
}

// A length-delimited protobuf field.
std::string field(int number, const std::string& bytes) {
    MR_CHECK(bytes.size() < 128);
    return std::string{static_cast<char>(number << 3 | 2), static_cast<char>(bytes.size())} + bytes;
}

Task<void> put_to_etcd(rpc::Channel& channel, Clock& clock, Puts& puts) {
    while (const auto key = puts.next_key()) {
        // A TxnRequest: if the key's create_revision equals 0, then put.
        const std::string absent = "\x10\x01" + field(3, *key) + std::string{0x28, 0};
        const std::string request = field(1, absent) + field(2, field(2, field(1, *key) + field(2, puts.value())));
        const std::string reply = or_exit(
            co_await channel.call("/etcdserverpb.KV/Txn", request, Deadline::after(clock, std::chrono::minutes{1})));
        // The field `succeeded` follows the header.
        MR_CHECK(reply.substr(2 + static_cast<std::size_t>(reply.at(1)), 2) == "\x10\x01");
    }
}

// Like etcd's own client, this multiplexes the calls over one gRPC connection.
double load_etcd(const Endpoint& server, Puts& puts) {
    double rate = 0;
    AsioRuntime runtime;
    runtime.run_main([&]() -> Task<int> {
        const auto rpc = rpc::make_grpc_rpc(runtime.bundle());
        const auto channel = rpc->channel(server);
        Gate callers;
        for (int i = 0; i < kInFlight; ++i) {
            callers.spawn(runtime.executor(), [&] { return put_to_etcd(*channel, runtime.bundle().clock, puts); });
        }
        co_await callers.close();
        rate = puts.per_second();
        co_await channel->close();
        co_return 0;
    });
    return rate;
}

}  // namespace
}  // namespace millrace

int main(int count, char** arguments) {
    const std::string_view system = count == 4 ? arguments[1] : "";
    if (system != "millrace" && system != "etcd") {
        std::cerr << "usage: millrace_table_puts_bench millrace|etcd HOST:PORT SECONDS\n";
        return 2;
    }
    const auto server = millrace::or_exit(millrace::Endpoint::parse(arguments[2]));
    millrace::Puts puts{std::strtod(arguments[3], nullptr)};
    std::cout << (system == "etcd" ? millrace::load_etcd(server, puts) : millrace::load_millrace(server, puts)) << '\n';
}
