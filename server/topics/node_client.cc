// SPDX-License-Identifier: Apache-2.0
#include "server/topics/node_client.h"

#include <utility>

#include "common/runtime/with_network.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"

namespace millrace::kafka::topic_service {
namespace {

// A consumer asks again by itself.
constexpr std::chrono::seconds kNodeClientRetry{2};

class NodeChannel final : public rpc::Channel {
public:
    NodeChannel(const Options& options, Control& control) : options_{options}, control_{control} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline deadline, rpc::Metadata) override {
        // The guard issues tokens only to users. A node shows its own to the stores.
        if (options_.authenticator != nullptr && method == proto::controller_method("getDelegationToken")) {
            io::pravega::controller::stream::api::grpc::v1::DelegationToken reply;
            reply.set_delegationtoken(options_.node_token());
            co_return reply.SerializeAsString();
        }
        co_return co_await control_.send(method, std::move(body), deadline, std::nullopt);
    }
    Task<void> close() override { co_return; }

private:
    const Options& options_;
    Control& control_;
};

}  // namespace

NodeClient::NodeClient(const Runtime& main, const Options& options, Control& control)
    : network_{options.store_network != nullptr ? *options.store_network : main.network, options.inside, nullptr},
      core_{with_network(main, &network_), client::Home{main.executor, {}},
            std::make_unique<NodeChannel>(options, control), Endpoint{"local", 0},
            client::Timeouts{.connect = kNodeClientRetry, .retry = kNodeClientRetry}} {
    core_.tokens.set_policy({.expected = options.authenticator != nullptr, .may_travel = true});
}

}  // namespace millrace::kafka::topic_service
