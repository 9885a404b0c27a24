// SPDX-License-Identifier: Apache-2.0
//
// The Kafka port of one process (docs/internals/decisions/kafka-port.md).
// Thread rule: the main loop. Lifetime: outlives the store that has its port; close() must have completed before
// destruction.
#pragma once

#include <memory>
#include <string>

#include "segmentstore/store/session_factory.h"
#include "segmentstore/store/step_server.h"
#include "server/kafka/options.h"

namespace millrace::kafka::port {

class ForgottenTransactions;
class GroupAdmin;
class LocalGroups;
class WorkCalls;
struct Shared;

class Broker {
public:
    Broker(Runtime runtime, Options options);
    ~Broker();

    // Returns an entry for SegmentStoreOptions::ports. Only one store may get it.
    segmentstore::Port port(Endpoint listen);
    // Returns an entry that must follow that one. Its clients get each node's address for the listener of this name.
    segmentstore::Port further_port(Endpoint listen, std::string name);
    // Serves proto::kKafkaGroupsMethod, and checks its caller itself.
    rpc::Handler group_calls();
    // Likewise for proto::kKafkaQueuesMethod.
    rpc::Handler queue_calls();
    // Give this to the store's data port, so that the coordinators of other nodes can begin and end transactions here.
    segmentstore::StepServer transaction_steps();
    // Names groups whose stored state is lost or damaged, as of some seconds ago, or says that their memory runs out.
    // Empty if all is well.
    std::string trouble() const;
    // REQUIRES: the store and the controller have closed.
    Task<void> close();

private:
    const std::unique_ptr<Shared> shared_;
    const std::unique_ptr<LocalGroups> local_groups_;
    const std::unique_ptr<GroupAdmin> group_admin_;
    const std::unique_ptr<WorkCalls> work_calls_;
    const std::unique_ptr<ForgottenTransactions> forgotten_;
};

// Registers this room's metrics before their first use.
void describe_metrics();

}  // namespace millrace::kafka::port
