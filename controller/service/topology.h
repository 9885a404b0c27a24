// SPDX-License-Identifier: Apache-2.0
//
// The server addresses that a controller gives to its clients. Thread rule: one executor.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "common/cluster/status.h"
#include "common/runtime/task.h"

namespace millrace::controller::service {

class Topology {
public:
    virtual ~Topology() = default;

    // This controller's address for clients. The real port is known only once the server listens.
    void set_own_address(Endpoint address) { own_address_ = std::move(address); }

    // Includes this controller.
    virtual std::vector<Endpoint> controllers() const = 0;
    // Returns the segment's store, possibly after waiting for a failover. The segment need not exist. Errors:
    // kUnavailable.
    virtual Task<Result<Endpoint>> store_of(std::string segment) = 0;
    virtual Task<Result<cluster::Status>> status() = 0;
    virtual std::uint32_t containers() const = 0;
    // The node that should serve each container.
    virtual std::vector<std::uint64_t> owners() const { return std::vector<std::uint64_t>(containers()); }
    // Ends all waiting calls.
    virtual void stop() {}

protected:
    const Endpoint& own_address() const { return own_address_; }

private:
    Endpoint own_address_;
};

// One controller, and one segment store that serves every container.
class SingleServer final : public Topology {
public:
    SingleServer(Endpoint controller, Endpoint store, std::uint32_t containers)
        : store_{std::move(store)}, containers_{containers} {
        set_own_address(std::move(controller));
    }

    std::vector<Endpoint> controllers() const override { return {own_address()}; }
    std::uint32_t containers() const override { return containers_; }
    Task<Result<Endpoint>> store_of(std::string) override { co_return store_; }
    Task<Result<cluster::Status>> status() override {
        co_return cluster::Status{.nodes = {{1, cluster::NodeState::kServing, containers_, own_address()}},
                                  .containers = containers_,
                                  .leader = 1};
    }

private:
    const Endpoint store_;
    const std::uint32_t containers_;
};

}  // namespace millrace::controller::service
