// SPDX-License-Identifier: Apache-2.0
#include "controller/server/cluster_share.h"

#include <algorithm>
#include <chrono>
#include <memory>

#include "common/load/load_report.h"
#include "common/runtime/at_once.h"
#include "controller/store/values.h"
#include "proto/controller/typed_calls.h"

namespace millrace::controller {

namespace {

constexpr std::chrono::seconds kLeaderTimeout{2};

}  // namespace

Task<Result<records::SafeTime>> answer_safe_time(Runtime runtime, rpc::Rpc& rpc, std::vector<Endpoint> others,
                                                 const retention::AgeClock& clock, records::SafeTime safe) {
    if (safe.now_ms() != 0) others.clear();
    safe.set_now_ms(clock.wall_ms());
    const std::string request = safe.SerializeAsString();
    safe.set_time_ms(clock.safe_wall_ms(safe.time_ms()));
    const auto ask = [&](std::size_t index) -> Task<Result<void>> {
        const std::unique_ptr<rpc::Channel> channel = rpc.channel(others[index]);
        const Result<std::string> reply = co_await channel->call(proto::kSafeTimeMethod.path(), request,
                                                                 Deadline::after(runtime.clock, kLeaderTimeout));
        co_await channel->close();
        const auto other = proto::parse_reply(proto::kSafeTimeMethod, reply);
        if (!other)
            co_return Error{ErrorCode::kUnavailable,
                            "the node at " + others[index].to_string() +
                                " does not show its clock. Try again, or truncate at a position"};
        safe.set_time_ms(std::min(safe.time_ms(), other->time_ms()));
        safe.set_now_ms(std::min(safe.now_ms(), other->now_ms()));
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime.executor, others.size(), ask));
    co_return safe;
}

Task<Result<std::string>> answer_with(retention::AgeClock& clock, std::string request) {
    if (records::SafeTime caller; caller.ParseFromString(request)) clock.compare(caller.now_ms());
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

Task<Result<records::AgeClockRecord>> ask_age_clock(Clock& clock, rpc::Rpc& rpc, const cluster::View& view) {
    const cluster::Member* const leader = view.state().member(view.state().leader());
    if (leader == nullptr)
        co_return Error{ErrorCode::kUnavailable,
                        "the cluster has no leader now: an election is under way, or ZooKeeper is unreachable; "
                        "see 'millrace cluster status'"};
    records::SafeTime own;
    own.set_now_ms(clock.wall_now().time_since_epoch().count());
    const std::unique_ptr<rpc::Channel> channel = rpc.channel(cluster::controller_inside(*leader));
    const Result<std::string> reply = co_await channel->call(
        std::string{proto::kAgeClockMethod}, own.SerializeAsString(), Deadline::after(clock, kLeaderTimeout));
    co_await channel->close();
    if (!reply) co_return reply.error();
    co_return store::parsed<records::AgeClockRecord>(std::string{proto::kAgeClockMethod}, *reply);
}

}  // namespace millrace::controller
