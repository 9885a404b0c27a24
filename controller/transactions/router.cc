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
    const cluster::Member* const holder = other_holder(name);
    if (holder == nullptr || closed_ || call.metadata.contains(kForwardedHeader)) co_return std::nullopt;
    const Endpoint address = cluster::controller_inside(*holder);
    Peer& peer = peers_[address.to_string()];
    if (!peer.channel) peer.channel = rpc_.channel(address);
    if (clock_.now() < peer.avoid_until) co_return std::nullopt;

    const Deadline deadline = Deadline::after(clock_, kHolderTimeout);
    const rpc::Metadata headers{{kForwardedHeader, "1"}};
    Result<std::string> reply =
        co_await peer.channel->call(std::move(call.method), std::move(call.body), deadline, headers);
    if (reply) co_return reply;
    const Error& error = reply.error();
    if (error.is(ErrorCode::kInvalidArgument) || error.is(ErrorCode::kNotFound) ||
        error.is(ErrorCode::kFailedPrecondition))
        co_return Result<std::string>{Error{error.code(), error.detail()}};
    if (error.is(ErrorCode::kTimedOut) || deadline.passed(clock_)) peer.avoid_until = clock_.now() + kHolderTimeout;
    co_return std::nullopt;
}

Task<void> Router::close() {
    closed_ = true;
    for (const auto& [address, peer] : peers_) co_await peer.channel->close();
}

}  // namespace millrace::controller::transactions
