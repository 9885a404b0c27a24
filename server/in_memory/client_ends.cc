// SPDX-License-Identifier: Apache-2.0
#include "server/in_memory/client_ends.h"

#include <utility>

#include "client/access/connector.h"
#include "common/runtime/crossing.h"

namespace millrace::in_memory {
namespace {

using MachinePtr = std::shared_ptr<Machine>;

Error only_for_servers() { return {ErrorCode::kUnsupported, "a client accepts no connections"}; }

class FarStream final : public ByteStream {
public:
    FarStream(MachinePtr machine, std::unique_ptr<ByteStream> inner)
        : machine_{std::move(machine)}, inner_{std::move(inner)} {}
    ~FarStream() override {
        post(machine_->executor(), [inner = std::move(inner_)] {});
    }

    Task<Result<std::size_t>> read_some(MutableByteView into) override {
        return on(machine_->executor(), [this, into] { return inner_->read_some(into); });
    }
    Task<Result<void>> write(std::span<const ByteView> pieces) override {
        return on(machine_->executor(), [this, pieces] { return inner_->write(pieces); });
    }
    void close() override {
        post(machine_->executor(), [inner = inner_.get()] { inner->close(); });
    }
    std::string peer() const override { return kServerHost; }

private:
    const MachinePtr machine_;
    std::unique_ptr<ByteStream> inner_;
};

class FarNetwork final : public Network {
public:
    FarNetwork(MachinePtr machine, std::string name, Machine::Host& host, Clock& real)
        : machine_{std::move(machine)}, name_{std::move(name)}, host_{host}, clock_{real, machine_->shift()} {}
    // After this step, the machine's thread no longer touches the client's event loop.
    ~FarNetwork() override {
        (void)machine_->run([this]() -> Task<Result<void>> {
            machine_->remove_client(name_);
            co_return ok();
        });
    }

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline) override {
        co_return std::vector{std::move(host)};
    }
    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override {
        const auto open = [&]() -> Task<Result<std::unique_ptr<ByteStream>>> {
            auto stream = co_await host_.network->connect(endpoint, deadline);
            if (host_.failure) co_return *host_.failure;
            co_return stream;
        };
        MR_CO_TRY(auto stream, co_await on(machine_->executor(), open));
        co_return std::unique_ptr<ByteStream>{std::make_unique<FarStream>(machine_, std::move(stream))};
    }
    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint) override { co_return only_for_servers(); }

    // The client's clock lives here, because the network outlives all users of the client's runtime.
    ShiftedClock& clock() { return clock_; }

private:
    const MachinePtr machine_;
    const std::string name_;
    Machine::Host& host_;
    ShiftedClock clock_;
};

class FarChannel final : public rpc::Channel {
public:
    FarChannel(Executor there, Machine::Host& host, Endpoint target)
        : there_{std::move(there)}, host_{host}, target_{std::move(target)} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline deadline,
                                   rpc::Metadata metadata) override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        co_return co_await on(there_, [&]() -> Task<Result<std::string>> {
            if (host_.failure) co_return *host_.failure;
            if (!inner_) inner_ = host_.rpc.channel(target_);
            co_return co_await inner_->call(std::move(method), std::move(body), deadline, std::move(metadata));
        });
    }
    Task<void> close() override {
        gate_.shut();
        co_await on(there_, [this]() -> Task<bool> {
            if (const auto inner = std::move(inner_)) co_await inner->close();
            co_return true;
        });
        co_await gate_.close();
    }

private:
    const Executor there_;
    Machine::Host& host_;
    const Endpoint target_;
    std::unique_ptr<rpc::Channel> inner_;  // only the machine's thread touches it
    Gate gate_;
};

class FarRpc final : public rpc::Rpc {
public:
    FarRpc(Executor there, Machine::Host& host) : there_{std::move(there)}, host_{host} {}

    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint, std::map<std::string, rpc::Handler>,
                                                     rpc::Handler) override {
        co_return only_for_servers();
    }
    std::unique_ptr<rpc::Channel> channel(Endpoint target) override {
        return std::make_unique<FarChannel>(there_, host_, std::move(target));
    }

private:
    const Executor there_;
    Machine::Host& host_;
};

}  // namespace

Result<std::unique_ptr<Client>> connect_client(const MachinePtr& machine, const std::string& host,
                                               const ClientOptions& options) {
    return client::make_client(options, [&](Runtime plain) -> Task<Result<std::unique_ptr<client::Connector>>> {
        const Executor& there = machine->executor();
        Machine::Host* const ends =
            co_await on(there, [&]() -> Task<Machine::Host*> { co_return &machine->add_client(host); });
        auto network = std::make_unique<FarNetwork>(machine, host, *ends, plain.clock);
        const Runtime shifted = network->clock().in_place_of(plain);
        co_return std::make_unique<client::Connector>(shifted, std::vector<Endpoint>{{kServerHost, kControllerPort}},
                                                      std::move(network), std::make_unique<FarRpc>(there, *ends));
    });
}

}  // namespace millrace::in_memory
