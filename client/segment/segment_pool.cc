// SPDX-License-Identifier: Apache-2.0
//
// Shared connections.
#include "client/segment/segment_pool.h"

#include <algorithm>
#include <utility>

#include "client/segment/retry.h"

namespace millrace::client {

namespace {

constexpr std::chrono::seconds kConnectAttempt{5};

bool is_empty_read(const wire::Message& reply) {
    const auto* const read = std::get_if<wire::SegmentRead>(&reply);
    return read != nullptr && read->data.empty() && !read->end_of_segment;
}

}  // namespace

void SegmentPool::suspect(const std::string& segment) {
    // A segment that nobody calls again would stay for ever. A forgotten one costs one more failed call.
    constexpr std::size_t kSuspectsMax = 65'536;
    if (suspect_.size() >= kSuspectsMax) suspect_.clear();
    suspect_.insert(segment);
}

// Stores in containers get a new address at each start.
void SegmentPool::forget_dead_addresses() {
    const auto is_dead = [](const auto& lane) {
        return lane->calls == 0 && (!lane->connection || lane->connection->over());
    };
    std::erase_if(lanes_, [&](const auto& entry) {
        if (!std::ranges::all_of(entry.second, is_dead)) return false;
        for (const auto& lane : entry.second) {
            if (!lane->connection) continue;
            ++replaced_;
            gate_.spawn(runtime_.executor, [old = lane->connection]() -> Task<void> { co_await old->close(); });
        }
        return true;
    });
}

SegmentPool::Lane& SegmentPool::lane_to(const std::string& address) {
    if (!gate_.closed() && !lanes_.contains(address)) forget_dead_addresses();
    auto& lanes = lanes_[address];
    const auto free =
        std::find_if(lanes.begin(), lanes.end(), [](const auto& lane) { return lane->calls < kCallsMax; });
    return free != lanes.end() ? **free : *lanes.emplace_back(std::make_unique<Lane>());
}

Task<Result<std::shared_ptr<RequestConnection>>> SegmentPool::connect(Lane& lane, Endpoint endpoint,
                                                                      Deadline deadline) {
    while (lane.connecting) co_await lane.connected.wait();
    if (gate_.closed()) co_return closing_error();
    if (lane.connection && !lane.connection->over()) co_return lane.connection;

    if (lane.connection) {
        ++replaced_;
        auto old = std::exchange(lane.connection, nullptr);
        gate_.spawn(runtime_.executor, [old]() -> Task<void> { co_await old->close(); });
    }
    lane.connecting = true;
    auto link = co_await SegmentLink::open(runtime_, std::move(endpoint), deadline, &resources_);
    lane.connecting = false;
    lane.connected.notify_all();
    if (!link) co_return std::move(link).error();
    lane.connection = std::make_shared<RequestConnection>(runtime_, std::move(*link), &locations_);
    if (gate_.closed()) {
        // close() may already have visited this lane.
        auto late = std::exchange(lane.connection, nullptr);
        co_await late->close();
        co_return closing_error();
    }
    co_return lane.connection;
}

Task<Result<wire::Message>> SegmentPool::call(StreamName stream, SegmentId segment,
                                              std::function<wire::Message(wire::RequestId)> make, Retry& retry,
                                              std::optional<std::chrono::nanoseconds> reply_within,
                                              Permission permission, Bytes suffix) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const std::string name = segment_name(stream, segment);
    const bool refresh = suspect_.erase(name) != 0;
    const auto closing = [this] { return gate_.closed(); };
    const auto within = [&](std::chrono::nanoseconds time) {
        return Deadline{std::min(runtime_.clock.now() + time, retry.give_up_at())};
    };
    MR_CO_TRY(const Endpoint endpoint, co_await locations_.find(stream, segment, refresh, retry, closing));
    const std::string address = endpoint.to_string();
    const Tokens::Need need{stream, permission, endpoint};
    TokenPtr token = tokens_.at_hand(need);
    if (!token) {
        MR_CO_TRY(token, co_await tokens_.get(need, closing));
    }
    Lane& lane = lane_to(address);
    const Seat seat{lane};
    auto connection = co_await connect(lane, endpoint, within(locations_.connect_time(retry, kConnectAttempt)));
    if (!connection) {
        suspect(name);
        co_return std::move(connection).error();
    }
    const wire::RequestId id = ++last_id_;
    const auto moved = [&] { return locations_.moved(stream, segment, endpoint); };
    const Deadline reply_by = reply_within ? within(*reply_within) : Deadline::never();
    if (permission == Permission::kReadUpdate && (write_token_ != token || write_lane_ != &lane)) {
        write_token_ = token;
        write_lane_ = &lane;
        ++write_changes_;
    }
    wire::Message request = make(id);
    std::optional<wire::Message> copy;
    if (!token->text.empty() && put_token(request, *token)) copy = request;
    auto reply = co_await (*connection)->call(std::move(request), id, reply_by, moved, suffix);
    // A refused request had no effect, so it goes out again with a new token. So does a read whose token has expired
    // during the wait, which the store answers without bytes. If a young token is refused twice, the caller backs off.
    for (int surprises = 0; reply;) {
        if (const auto* refusal = std::get_if<wire::AuthTokenCheckFailed>(&*reply)) {
            Error error = tokens_.refused(need, token, *refusal);
            if (runtime_.clock.now() < token->renew_at) ++surprises;
            if (!copy || !is_worth_retry(error) || surprises > 1) co_return error;
        } else if (!copy || !is_empty_read(*reply) || runtime_.clock.now() < token->expires_at) {
            break;
        }
        MR_CO_TRY(token, co_await tokens_.get(need, closing));
        put_token(*copy, *token);
        reply = co_await (*connection)->call(*copy, id, reply_by, moved, suffix);
    }
    if (!reply) {
        if (reply.error().is(ErrorCode::kTimedOut) && locations_.in_cluster()) retry.failover_seen();
        suspect(name);
        co_return std::move(reply).error().while_doing("segment store " + address);
    }
    if (const auto* wrong = std::get_if<wire::WrongHost>(&*reply)) {
        suspect(name);
        const std::string why = wrong->server_stack_trace.substr(0, wrong->server_stack_trace.find('\n'));
        co_return Error{ErrorCode::kWrongHost,
                        "segment store " + address + " does not serve " + name + (why.empty() ? "" : ": " + why)};
    }
    if (const auto* refused = std::get_if<wire::ErrorMessage>(&*reply)) {
        if (auto limit = limit_refusal(refused->message)) co_return std::move(*limit);
    }
    if (const auto* infos = std::get_if<wire::SegmentInfos>(&*reply)) {
        for (const wire::SegmentInfo& info : infos->segments)
            locations_.learn(segment_name(stream, SegmentId{info.segment_id}), endpoint);
    }
    co_return std::move(*reply);
}

std::uint64_t SegmentPool::broken() const {
    std::uint64_t broken = replaced_;
    for (const auto& [address, lanes] : lanes_) {
        for (const auto& lane : lanes) {
            if (lane->connection && lane->connection->over()) ++broken;
        }
    }
    return broken;
}

Task<void> SegmentPool::close() {
    gate_.shut();
    locations_.interrupt();
    tokens_.interrupt();
    // Copy the connections first, because calls that end meanwhile may still change the map.
    std::vector<std::shared_ptr<RequestConnection>> connections;
    for (auto& [address, lanes] : lanes_) {
        for (auto& lane : lanes) {
            lane->connected.notify_all();
            if (lane->connection) connections.push_back(std::exchange(lane->connection, nullptr));
        }
    }
    for (auto& connection : connections) co_await connection->close();
    co_await gate_.close();
}

}  // namespace millrace::client
