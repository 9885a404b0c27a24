// SPDX-License-Identifier: Apache-2.0
#include "controller/transactions/router.h"

#include "common/load/load_report.h"

namespace millrace::controller::transactions {

namespace {

constexpr std::chrono::seconds kHolderTimeout{3};

}  // namespace

const cluster::Member* Router::other_holder(const StreamName& name) const {
    if (is_alone()) return nullptr;
    const cluster::Member* const holder = cluster::holder_of(view_->state(), cluster::name_group_of(name));
    return holder != nullptr && holder->id != node_ ? holder : nullptr;
}

Task<std::optional<Result<std::string>>> Router::forward(StreamName name, rpc::Request call) {
    if (is_alone()) co_return std::nullopt;
    const Executor executor = co_await this_executor();
    const cluster::Member* const holder = other_holder(name);
    if (holder == nullptr || closed_ || call.metadata.contains(kForwardedHeader)) co_return std::nullopt;
    const Result<Gate::Pass> pass = gate_->enter();
    const Endpoint address = cluster::controller_inside(*holder);
    Peer& peer = peers_[address.to_string()];
    peer.node = holder->id;
    if (!peer.channel) peer.channel = rpc_.channel(address);
    if (clock_.now() < peer.avoid_until) co_return std::nullopt;

    const Deadline deadline = Deadline::after(clock_, kHolderTimeout);
    const rpc::Metadata headers{{kForwardedHeader, "1"}};
    const std::shared_ptr<rpc::Channel> channel = peer.channel;
    ++calls_;
    if (!std::exchange(watching_, true)) gate_->spawn(executor, [this] { return end_calls_to_the_gone(); });
    Result<std::string> reply = co_await channel->call(std::move(call.method), std::move(call.body), deadline, headers);
    --calls_;
    if (reply) co_return reply;
    const Error& error = reply.error();
    if (error.is(ErrorCode::kInvalidArgument) || error.is(ErrorCode::kNotFound) ||
        error.is(ErrorCode::kFailedPrecondition))
        co_return Result<std::string>{Error{error.code(), error.detail()}};
    if (error.is(ErrorCode::kTimedOut) || deadline.passed(clock_)) peer.avoid_until = clock_.now() + kHolderTimeout;
    co_return std::nullopt;
}

// A silent machine resets no connection. Closing its channel ends the calls as soon as the cluster has given it up.
Task<void> Router::end_calls_to_the_gone() {
    while (calls_ > 0 && !closed_) {
        co_await view_->wait();
        for (auto& [address, peer] : peers_) {
            if (closed_ || !peer.channel || view_->state().member(peer.node) != nullptr) continue;
            const std::shared_ptr<rpc::Channel> channel = std::exchange(peer.channel, nullptr);
            co_await channel->close();
        }
    }
    watching_ = false;
}

Task<void> Router::close() {
    closed_ = true;
    if (watching_) view_->wake();
    for (const auto& [address, peer] : peers_) {
        if (peer.channel) co_await peer.channel->close();
    }
    co_await gate_->close();
}

}  // namespace millrace::controller::transactions
