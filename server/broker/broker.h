// SPDX-License-Identifier: Apache-2.0
//
// Joins the groups, the queues and the Kafka port of one process to its store and its controller. It has these duties:
//   - It builds them, gives each event loop its part of them, and closes them in order.
//   - It tells the groups and the queues when a container comes or goes.
//   - It hands out the ports for the store, and the handlers for the controller's port.
// Thread rule: the main loop. Lifetime: outlives the store that has its ports; close() must have completed before
// destruction.
#pragma once

#include <memory>
#include <string>

#include "segmentstore/store/session_factory.h"
#include "server/topics/options.h"

namespace millrace::kafka {

class Broker {
public:
    Broker(Runtime runtime, topic_service::Options options);
    ~Broker();

    // Returns the first entry of SegmentStoreOptions::ports: a data port, whose loops also run the groups and the
    // queues. Only one store may get it.
    segmentstore::Port data_port(Endpoint listen);
    // Returns a later entry. The first listener has no name; see port::PortState::listener().
    segmentstore::Port kafka_port(Endpoint listen, std::string name = {});
    // Serves proto::kKafkaGroupsMethod, and checks its caller itself.
    rpc::Handler group_calls();
    // Likewise for proto::kKafkaQueuesMethod.
    rpc::Handler queue_calls();
    // Serves ControllerOptions::find_subscribers.
    Task<Result<std::string>> find_subscribers(std::string request);
    // Serves controller::ControllerOptions::drop_groups.
    Task<Result<void>> drop_scope(std::string scope);
    // Names groups whose stored state is lost or damaged, as of some seconds ago, or says that their memory runs out.
    // Empty if all is well.
    std::string trouble() const;
    // REQUIRES: the store and the controller have closed.
    Task<void> close();

    // Registers the metrics of all parts before their first use.
    static void describe_metrics();

private:
    struct Parts;

    const std::unique_ptr<Parts> parts_;
};

}  // namespace millrace::kafka
