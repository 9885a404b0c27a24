// SPDX-License-Identifier: Apache-2.0
#include "controller/server/cluster_share.h"

#include <algorithm>
#include <chrono>
#include <memory>

#include "common/load/load_report.h"
#include "controller/store/values.h"

namespace millrace::controller {

namespace {

constexpr std::chrono::seconds kLeaderTimeout{2};

}  // namespace

Task<Result<std::string>> answer_safe_time(const retention::AgeClock& clock, std::string request) {
    records::SafeTime safe;
    if (!safe.ParseFromString(request)) co_return Error{ErrorCode::kInvalidArgument, "the request is not a SafeTime"};
    safe.set_time_ms(clock.safe_wall_ms(safe.time_ms()));
    safe.set_now_ms(clock.wall_ms());
    co_return safe.SerializeAsString();
}

Task<Result<std::string>> answer_with(const retention::AgeClock& clock) {
    std::optional<records::AgeClockRecord> sample = clock.sample();
    if (!sample) co_return Error{ErrorCode::kUnavailable, "this controller does not keep the age clock yet"};
    co_return store::stored(std::move(*sample));
}

bool ClusterShare::is_registered() const {
    return view_.session().get() == &session_ && view_.is_registered_here(node_);
}

bool ClusterShare::leads() const { return is_registered() && view_.state().leader() == node_; }

bool ClusterShare::is_empty() const { return !is_registered(); }

bool ClusterShare::holds(const StreamName& stream) const {
    if (is_empty()) return false;
    const cluster::Member* const holder = cluster::holder_of(view_.state(), cluster::name_group_of(stream));
    return holder != nullptr && holder->id == node_;
}

Task<Result<records::AgeClockRecord>> ClusterShare::leaders_age_clock() {
    const cluster::Member* const leader = view_.state().member(view_.state().leader());
    if (leader == nullptr)
        co_return Error{ErrorCode::kUnavailable,
                        "the cluster has no leader now: an election is under way, or ZooKeeper is unreachable; "
                        "see 'millrace cluster status'"};
    const std::unique_ptr<rpc::Channel> channel = rpc_.channel(cluster::controller_inside(*leader));
    const Result<std::string> reply =
        co_await channel->call(std::string{kAgeClockMethod}, "", Deadline::after(clock_, kLeaderTimeout));
    co_await channel->close();
    if (!reply) co_return reply.error();
    co_return store::parsed<records::AgeClockRecord>(std::string{kAgeClockMethod}, *reply);
}

}  // namespace millrace::controller
