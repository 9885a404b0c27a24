// SPDX-License-Identifier: Apache-2.0
//
// The controller's port, and the calls to other controllers, as a node of a cluster uses them.
// - A call to another node names that node. A node refuses a call that names another, and the caller then connects
//   again (docs/formats/peers.md).
// - A node that advertises a loopback address gives inside addresses to the clients that called it by its inside name.
//   So clients on the host and in containers can both connect.
// - A new transaction of Pravega's Java client may wait after an eviction (transaction_hold.h).
// Thread rule: one executor. Lifetime: the arguments outlive it, and it outlives its servers and channels.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "common/cluster/view.h"
#include "common/rpc/rpc.h"
#include "server/node/transaction_hold.h"

namespace millrace::server {

class NodeRpc final : public rpc::Rpc {
public:
    NodeRpc(rpc::Rpc& inner, const cluster::View& view, TransactionHold& hold, cluster::NodeId node,
            const std::string& advertise, const std::string& advertise_inside);

    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint listen, std::map<std::string, rpc::Handler> handlers,
                                                     rpc::Handler otherwise) override;
    std::unique_ptr<rpc::Channel> channel(Endpoint target) override;

private:
    Task<Result<std::string>> answer(const rpc::Handler& handler, rpc::Request request) const;
    Task<Result<std::string>> answer_inside(const rpc::Handler& handler, rpc::Request request) const;
    Task<Result<std::string>> answer_after_hold(const rpc::Handler& create, const rpc::Handler& look_up,
                                                rpc::Request request) const;
    bool came_from_inside(const rpc::Request& request) const;
    Endpoint inside(const Endpoint& advertised) const;

    rpc::Rpc& inner_;
    const cluster::View& view_;
    TransactionHold& hold_;
    const std::string name_;
    const std::string advertise_;
    const std::string inside_host_;  // empty if all clients get the advertised addresses
};

}  // namespace millrace::server
