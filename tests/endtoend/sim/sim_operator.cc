// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/sim_operator.h"

#include "client/control/controller_client.h"
#include "common/runtime/rare.h"

namespace millrace::testing {

using namespace std::chrono_literals;
using server::ClusterOperator;
using enum cluster::Change::Kind;

SimOperator::~SimOperator() {
    MR_CHECK(world_.run_until([this] { return running_ == 0; }, 10min));
}

void SimOperator::run(Command command) {
    ++running_;
    world_.spawn_on(host_, [this, command] { return connect_and_run(command); }, "operator");
}

Task<void> SimOperator::connect_and_run(Command command) {
    const Runtime runtime = host_.runtime();
    sim::SimRpc rpc{world_, host_, nodes_.shared_rpc_faults()};
    client::ControllerClient controllers{runtime, rpc, nodes_.controllers(), 3s};
    ClusterOperator remote{runtime.clock,
                           [&](std::string method, std::string request) {
                               return controllers.call(std::move(method), std::move(request));
                           },
                           [](const std::string&) {}};
    co_await command(remote, Deadline::after(runtime.clock, 15s));
    co_await controllers.close();
    --running_;
}

void SimOperator::flush() {
    run([](ClusterOperator& remote, Deadline deadline) -> Task<void> {
        if (co_await remote.flush(deadline)) MR_PROBE("endtoend.operator_flushed");
    });
}

void SimOperator::erase() {
    run([](ClusterOperator& remote, Deadline deadline) -> Task<void> {
        if (co_await remote.erase(deadline)) MR_PROBE("endtoend.operator_erased");
    });
}

void SimOperator::trust_disks() {
    run([](ClusterOperator& remote, Deadline) -> Task<void> {
        const Result<cluster::Status> status = co_await remote.change({.kind = kTrustDisks});
        if (status && status->unserved() > 0) MR_PROBE("endtoend.operator_trusted_during_takeover");
    });
}

void SimOperator::remove(cluster::NodeId node, MonotonicTime latest, bool trusts) {
    run([this, node, latest, trusts](ClusterOperator& remote, Deadline) -> Task<void> {
        while (world_.now() < latest) {
            if (co_await remote.change({.kind = kRemove, .node = node})) {
                MR_PROBE("endtoend.operator_removed_node");
                if (trusts) trust_disks();
                co_return;
            }
            co_await sleep_for(world_.clock(), 500ms);
        }
    });
}

}  // namespace millrace::testing
