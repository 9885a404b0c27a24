// SPDX-License-Identifier: Apache-2.0
#include "millrace/in_memory_server.h"

#include <atomic>
#include <utility>

#include "proto/controller/methods.h"
#include "server/frontend/share_creation.h"
#include "server/in_memory/client_ends.h"

namespace millrace {
namespace in_memory {
namespace {

class ServerFace final : public InMemoryServer, public client::KeptAfterFork<ServerFace> {
public:
    ServerFace(std::shared_ptr<Machine> machine, std::unique_ptr<Client> own)
        : machine_{std::move(machine)}, own_{std::move(own)} {}
    ~ServerFace() override {
        own_.reset();
        (void)stop();
    }

    Result<std::unique_ptr<Client>> create_client(ClientOptions options) override {
        const std::string host = "client-" + std::to_string(++clients_);
        MR_TRY(auto made, connect_client(machine_, host, options));
        MR_TRY_VOID(at_once([&] { hosts_[made.get()] = host; }));
        return made;
    }

    Result<void> create_queue(const GroupName& share_group, const std::string& topic,
                              const std::map<std::string, std::string>& settings) override {
        records::KafkaGroupsRequest request;
        request.set_scope(share_group.scope);
        request.set_group(share_group.group);
        request.add_topics()->set_name(topic);
        request.mutable_settings()->insert(settings.begin(), settings.end());
        server::make_share_creation(request);
        return machine_->run([&]() -> Task<Result<void>> {
            MR_CO_TRY_VOID(co_await machine_->call_controller(
                {std::string{proto::kKafkaGroupsMethod}, request.SerializeAsString(), {}, kServerHost}));
            co_return ok();
        });
    }

    Result<void> split(const StreamName& stream, std::size_t segment) override {
        MR_TRY(const auto found, segments_of(stream, segment, 1));
        const auto [low, high] = found[0].range;
        const double middle = (low + high) / 2;
        return own_->streams().scale(stream, {found[0].id}, {{low, middle}, {middle, high}});
    }
    Result<void> merge(const StreamName& stream, std::size_t segment) override {
        MR_TRY(const auto found, segments_of(stream, segment, 2));
        return own_->streams().scale(stream, {found[0].id, found[1].id}, {{found[0].range.low, found[1].range.high}});
    }

    Result<void> move_segments() override {
        return machine_->run([this] { return machine_->move_containers(); });
    }
    Result<void> cut_connections() override {
        return at_once([this] { machine_->cut_connections(); });
    }
    Result<void> isolate(const Client& client) override {
        return machine_->run([&]() -> Task<Result<void>> {
            const auto found = hosts_.find(&client);
            if (found == hosts_.end())
                co_return Error{ErrorCode::kInvalidArgument, "this in-memory server has not created the client"};
            machine_->isolate(found->second);
            co_return ok();
        });
    }
    Result<void> fail_calls(Error error) override {
        return at_once([&] { machine_->fail_calls(error); });
    }
    Result<void> heal() override {
        return at_once([this] { machine_->heal(); });
    }

    EventTime now() const override { return machine_->wall_now(); }
    Result<void> advance_time(std::chrono::milliseconds duration) override {
        return machine_->run([&]() -> Task<Result<void>> {
            const std::chrono::milliseconds before = machine_->shift();
            if (duration.count() < 0 || duration > std::chrono::years{100} - before)
                co_return Error{ErrorCode::kInvalidArgument, "time can only go forward, by up to 100 years in all"};
            machine_->shift() = before + duration;
            co_return ok();
        });
    }

    Result<void> stop() override {
        return machine_->run([this]() -> Task<Result<void>> {
            co_await machine_->stop();
            co_return ok();
        });
    }
    Result<void> start() override {
        return machine_->run([this] { return machine_->start(); });
    }

private:
    Result<void> at_once(const std::function<void()>& step) {
        return machine_->run([&step]() -> Task<Result<void>> {
            step();
            co_return ok();
        });
    }

    // Returns the current segments from `first` on, which are at least `count`.
    Result<std::vector<SegmentDescription>> segments_of(const StreamName& stream, std::size_t first,
                                                        std::size_t count) {
        MR_TRY(const StreamDescription description, own_->streams().describe(stream));
        const std::vector<SegmentDescription>& all = description.segments;
        if (first < all.size() && count <= all.size() - first)
            return std::vector(all.begin() + static_cast<std::ptrdiff_t>(first), all.end());
        return Error{ErrorCode::kInvalidArgument, "stream " + stream.to_string() + " has no current segment " +
                                                      std::to_string(std::max(first, all.size())) + "; it has " +
                                                      std::to_string(all.size()) + ", which count from 0"};
    }

    const std::shared_ptr<Machine> machine_;
    std::unique_ptr<Client> own_;  // it meets no fault
    std::atomic<std::uint64_t> clients_ = 0;
    std::map<const Client*, std::string> hosts_;  // only the machine's thread touches it
};

}  // namespace
}  // namespace in_memory

Result<std::unique_ptr<InMemoryServer>> InMemoryServer::create(decltype(ClientOptions::log) log) {
    MR_TRY_VOID(client::check_not_forked());
    auto machine = std::make_shared<in_memory::Machine>(std::move(log));
    MR_TRY(auto own, in_memory::connect_client(machine, in_memory::kServerHost, {}));
    std::unique_ptr<InMemoryServer> server =
        std::make_unique<in_memory::ServerFace>(std::move(machine), std::move(own));
    MR_TRY_VOID(server->start());
    return server;
}

}  // namespace millrace
