// SPDX-License-Identifier: Apache-2.0
#include "server/node/node_rpc.h"

#include <algorithm>
#include <utility>

#include "common/base/error_reasons.h"
#include "common/base/feature_level.h"
#include "common/load/load_report.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"

namespace millrace::server {
namespace {

namespace controller_pb = io::pravega::controller::stream::api::grpc::v1;

const std::string kWantedHeader = "millrace-wanted-1";
// The name of the refusing node follows. Nodes of 0.7 recognise a refusal by these words.
constexpr std::string_view kRefusal = "the call is not for ";

constexpr Feature kReasonsTravel{7};

bool is_loopback_host(std::string_view host) {
    return host == "localhost" || host == "::1" || host.starts_with("127.");
}

class NamingChannel final : public rpc::Channel {
public:
    NamingChannel(rpc::Rpc& rpc, const cluster::View& view, Endpoint target)
        : rpc_{rpc}, view_{view}, target_{std::move(target)}, channel_{rpc.channel(target_)} {
        node_at_target();
    }

    Task<Result<std::string>> call(std::string method, std::string body, Deadline deadline,
                                   rpc::Metadata metadata) override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        const cluster::NodeId node = node_at_target();
        metadata[kWantedHeader] = view_.name_of(node);
        const std::shared_ptr<rpc::Channel> used = channel_;
        Result<std::string> reply =
            co_await used->call(std::move(method), std::move(body), deadline, std::move(metadata));
        if (reply) view_.strangers().note(node, cluster::Strangers::Port::kController, "");
        // A node of another cluster refuses the login before it reads the name.
        if (!reply && reply.error().is(ErrorCode::kUnauthenticated)) co_await reconnect(used);
        if (reply || !reply.error().is(ErrorCode::kUnavailable)) co_return reply;
        if (!reply.error().is(ErrorReason::kWrongNode)) {
            // A node of 0.7 gives no reason. Closing the channel would end other calls.
            const bool may_be_old = !allows(view_.state().settings.level, kReasonsTravel);
            if (may_be_old && reply.error().fate() == Fate::kUnknown && gate_.inside() == 1) co_await reconnect(used);
            co_return reply;
        }
        const std::string& said = reply.error().detail();
        const std::string finding = said.substr(std::min(said.rfind(kRefusal) + kRefusal.size(), said.size())) +
                                    " answers at " + target_.to_string() + ", not " + view_.name_of(node);
        view_.strangers().note(node, cluster::Strangers::Port::kController, finding);
        co_await reconnect(used);
        co_return Error{ErrorCode::kUnavailable, finding};
    }

    Task<void> close() override {
        gate_.shut();
        co_await channel_->close();
        co_await gate_.close();
    }

private:
    // A new channel resolves the name again.
    Task<void> reconnect(std::shared_ptr<rpc::Channel> used) {
        if (used != channel_ || gate_.closed()) co_return;
        channel_ = rpc_.channel(target_);
        co_await used->close();
    }

    // A node that has crashed stays registered for a while, so the newest registration of an address counts.
    cluster::NodeId node_at_target() {
        metadata::ChangeId newest;
        for (const auto& [id, member] : view_.state().members) {
            if (!member.controller || member.stat.created < newest || controller_inside(member) != target_) continue;
            newest = member.stat.created;
            node_ = id;
        }
        return node_;
    }

    rpc::Rpc& rpc_;
    const cluster::View& view_;
    const Endpoint target_;
    cluster::NodeId node_ = cluster::kNoNode;  // the last one that had the address
    std::shared_ptr<rpc::Channel> channel_;
    Gate gate_;
};

}  // namespace

NodeRpc::NodeRpc(rpc::Rpc& inner, const cluster::View& view, TransactionHold& hold, cluster::NodeId node,
                 const std::string& advertise, const std::string& advertise_inside)
    : inner_{inner},
      view_{view},
      hold_{hold},
      name_{view.name_of(node)},
      advertise_{advertise},
      inside_host_{is_loopback_host(advertise) && !is_loopback_host(advertise_inside) ? advertise_inside : ""} {}

std::unique_ptr<rpc::Channel> NodeRpc::channel(Endpoint target) {
    return std::make_unique<NamingChannel>(inner_, view_, std::move(target));
}

Task<Result<std::unique_ptr<rpc::Server>>> NodeRpc::serve(Endpoint listen, std::map<std::string, rpc::Handler> handlers,
                                                          rpc::Handler otherwise) {
    rpc::Handler& create = handlers.at(proto::controller_method("createTransaction"));
    rpc::Handler look_up = [segments = handlers.at(proto::controller_method("getCurrentSegments")),
                            address = handlers.at(proto::controller_method("getURI"))](rpc::Request call) {
        return call.method == proto::controller_method("getURI") ? address(std::move(call)) : segments(std::move(call));
    };
    create = [this, plain = create, look_up = std::move(look_up)](rpc::Request call) {
        return hold_.concerns(call) ? answer_after_hold(plain, look_up, std::move(call)) : plain(std::move(call));
    };
    for (auto& [method, handler] : handlers) {
        if (method == proto::controller_method("getURI") ||
            method == proto::controller_method("getControllerServerList")) {
            handler = [this, plain = std::move(handler)](rpc::Request call) {
                return came_from_inside(call) ? answer_inside(plain, std::move(call)) : plain(std::move(call));
            };
        }
        handler = [this, plain = std::move(handler)](rpc::Request call) {
            return call.metadata.contains(kWantedHeader) ? answer(plain, std::move(call)) : plain(std::move(call));
        };
    }
    return inner_.serve(std::move(listen), std::move(handlers), std::move(otherwise));
}

Task<Result<std::string>> NodeRpc::answer(const rpc::Handler& handler, rpc::Request request) const {
    if (request.metadata.at(kWantedHeader) == name_) co_return co_await handler(std::move(request));
    co_return Error{ErrorCode::kUnavailable, std::string{kRefusal} + name_}.because(ErrorReason::kWrongNode);
}

Task<Result<std::string>> NodeRpc::answer_after_hold(const rpc::Handler& create, const rpc::Handler& look_up,
                                                     rpc::Request request) const {
    co_await hold_.wait(look_up, request);
    co_return co_await create(std::move(request));
}

bool NodeRpc::came_from_inside(const rpc::Request& request) const {
    const auto called = request.metadata.find("host");
    if (inside_host_.empty() || called == request.metadata.end()) return false;
    const Result<Endpoint> endpoint = Endpoint::parse(called->second);
    return (endpoint ? endpoint->host : called->second) == inside_host_;
}

Endpoint NodeRpc::inside(const Endpoint& advertised) const {
    for (const auto& [id, member] : view_.state().members) {
        if (member.data == advertised) return member.data_inside;
        if (member.controller == advertised) return controller_inside(member);
    }
    // This node answers before it is registered.
    return advertised.host == advertise_ ? Endpoint{inside_host_, advertised.port} : advertised;
}

Task<Result<std::string>> NodeRpc::answer_inside(const rpc::Handler& handler, rpc::Request request) const {
    const bool is_one = request.method == proto::controller_method("getURI");
    MR_CO_TRY(const std::string reply, co_await handler(std::move(request)));
    controller_pb::ServerResponse list;
    MR_CHECK(is_one ? list.add_nodeuri()->ParseFromString(reply) : list.ParseFromString(reply));
    for (controller_pb::NodeUri& uri : *list.mutable_nodeuri()) {
        uri.set_endpoint(inside({uri.endpoint(), static_cast<std::uint16_t>(uri.port())}).host);
    }
    co_return is_one ? list.nodeuri(0).SerializeAsString() : list.SerializeAsString();
}

}  // namespace millrace::server
