// SPDX-License-Identifier: Apache-2.0
//
// A simulated server with a store, a controller and the Kafka port. Tests drive its clients without coroutines.
#pragma once

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <list>
#include <memory>
#include <string>
#include <vector>

#include "common/metadata/testing/memory_metadata_store.h"
#include "common/sim/world.h"
#include "segmentstore/store/segment_store.h"
#include "server/kafka/testing/client.h"
#include "server/topics/options.h"

namespace millrace::kafka {
inline void PrintTo(Code code, std::ostream* out) { *out << to_string(code); }
}  // namespace millrace::kafka

namespace millrace::kafka::testing {

using namespace std::chrono_literals;
using Values = std::vector<std::string>;

class PortRig {
protected:
    static constexpr std::uint32_t kContainers = 4;

    PortRig(std::size_t loops, std::uint64_t seed);
    ~PortRig();

    // Set the options, the users and the limits first.
    void start();
    // Also closes the clients. After node_.crash() it clears the dead process away.
    void stop();
    // Turns security on, or replaces the users. Each line is "NAME:RULES", and each password is "secret".
    void set_users(const std::vector<std::string>& lines);
    segmentstore::SegmentStore& store();
    Result<std::string> call_controller(rpc::Request request);
    Task<Result<std::string>> controller_call(rpc::Request request);
    void serve_containers(bool here);
    void pause_containers(bool paused);

    Client& connect();
    // Logs in with PLAIN. A user of the form "shop:ann" selects a scope.
    Code log_in(Client& client, const std::string& user, const std::string& password = "secret");
    // Waits for the next frame, and returns whether the connection ends instead.
    bool ends(Client& client);

    template <class Reply>
    Reply receive(Client& client) {
        return world_.run([&client] { return client.receive<Reply>(); }, 20min).value();
    }
    template <class Reply, class Message>
    Reply call(Client& client, const Message& request, Version version = kNewest) {
        client.send(request, version);
        return receive<Reply>(client);
    }

    // Each of these concerns the first topic, and the first partition, of a reply.
    CreateTopicsResponse::Topic create(Client& client, const std::string& topic, std::int32_t partitions = 1,
                                       std::vector<ConfigValue> configs = {});
    MetadataResponse::Topic look_up(Client& client, const std::string& topic, bool may_create = false);
    ProduceResponse::Partition acknowledgement(Client& client);
    ProduceResponse::Partition produce(Client& client, const std::string& topic, Bytes batch,
                                       std::int32_t partition = 0);
    FetchResponse::Partition fetch(Client& client, const FetchRequest& request);
    ListOffsetsResponse::Partition list_offset(Client& client, const std::string& topic, std::int64_t timestamp);
    // Reads a partition to its end, and checks that the offsets count from 0.
    Values read_all(Client& client, const std::string& topic, std::int32_t partition = 0);

    sim::World world_;
    sim::Node& node_ = world_.add_node("server");
    sim::Node& client_node_ = world_.add_node("client");
    metadata::MemoryMetadataStore metadata_{world_.clock()};
    topic_service::Options options_;
    segmentstore::SegmentStoreOptions store_options_;
    std::string limits_;  // the text of the limits file; empty: none

private:
    struct Process;

    Task<Result<void>> start_process();

    const std::size_t loops_;
    std::string users_;
    std::unique_ptr<Process> process_;
    std::list<std::unique_ptr<Client>> clients_;
};

// The parameter is the number of event loops.
class PortTest : public ::testing::TestWithParam<std::size_t>, protected PortRig {
protected:
    PortTest() : PortRig{GetParam(), 1} {}
};

}  // namespace millrace::kafka::testing
