// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/exchange.h"

#include <algorithm>
#include <utility>

#include "common/runtime/crossing.h"
#include "common/telemetry/audit.h"
#include "common/telemetry/log.h"

namespace millrace::kafka::port {
namespace {

// A decoded request and its reply take about this multiple of the frame. A Fetch holds less while it waits.
constexpr std::size_t kMemoryPerRequestByte = 8;
constexpr std::size_t kMemoryPerFetchByte = 4;
// A request that exceeds its budget runs alone in it, up to this size or a quarter of the port's memory.
constexpr std::size_t kLoneRequestBytes = 64 << 20;
// The subrequests of a Produce with more requests than this run in time slices.
constexpr std::size_t kUnslicedRequestsMax = 8;

// A client that pauses does not notice that an operator has raised the limit.
constexpr std::chrono::milliseconds kThrottleTimeMax{30'000};

// Correct clients meet these while topics and leaders come and go.
bool is_routine(Code code) {
    return code == Code::kNotLeaderOrFollower || code == Code::kLeaderNotAvailable ||
           code == Code::kUnknownTopicOrPartition || code == Code::kTopicAlreadyExists ||
           code == Code::kOffsetOutOfRange || code == Code::kOutOfOrderSequenceNumber;
}

// Kafka's operation for a call that it judges otherwise than our permissions do.
std::optional<auth::AclOperation> operation_in_kafka(Call call, const std::string& resource) {
    switch (call) {
        case Call::kDescribeConfigs:
            return auth::AclOperation::kDescribeConfigs;
        case Call::kListOffsets:
        case Call::kOffsetFetch:
        case Call::kFindCoordinator:
        case Call::kDescribeGroups:
        case Call::kConsumerGroupDescribe:
        case Call::kShareGroupDescribe:
            return auth::AclOperation::kDescribe;
        case Call::kDeleteGroups:
        case Call::kOffsetDelete:
        case Call::kDeleteShareGroupOffsets:
        case Call::kIncrementalAlterConfigs:
            if (resource.find("/reader-group:") == std::string::npos) return std::nullopt;
            return auth::AclOperation::kAll;
        default:
            return std::nullopt;
    }
}

// An ACL allows on this port what it would in Kafka.
bool permits(const Caller& caller, Call call, Permission permission, const std::string& resource) {
    const bool may = caller.may(permission, resource);
    const std::optional<auth::AclOperation> operation = operation_in_kafka(call, resource);
    if (!operation || !caller.identity || !caller.identity->user) return may;
    const auth::User& user = *caller.identity->user;
    if (std::ranges::all_of(user.rules, [](const auth::Rule& rule) { return rule.acl == auth::AclOperation::kNone; }))
        return may;
    return (may && includes(auth::permission_on(user.own_rules(), resource), permission)) ||
           auth::acl_allows(user.rules, *operation, resource);
}

}  // namespace

Deadline Exchange::deadline_of(std::int32_t timeout_ms) const {
    using namespace std::chrono_literals;
    if (timeout_ms <= 0) return Deadline::after(clock(), 30s);
    return Deadline::after(clock(), std::clamp<std::chrono::milliseconds>(timeout_ms * 1ms, 2s, 2min));
}

std::chrono::milliseconds Exchange::wait_of(std::int32_t max_wait_ms, std::chrono::milliseconds most) const {
    if (const auto left = home_.login.lifetime(); left.count() > 0) most = std::min(most, left);
    return std::clamp(std::chrono::milliseconds{max_wait_ms}, {}, most);
}

Task<ClusterMap> Exchange::cluster() const {
    ClusterMap map = (co_await shared().control.cluster()).for_kafka_clients();
    if (home_.listener.empty()) co_return map;
    for (ClusterMap::Node& node : std::exchange(map.nodes, {})) {
        if (const auto found = node.listeners.find(home_.listener); found != node.listeners.end()) {
            node.address = found->second;
            map.nodes.push_back(std::move(node));
            continue;
        }
        // In this client's network, the node's first address may belong to another server.
        map.absent.push_back(node.id);
        if (loop().refusals.line(clock().now())) {
            MR_LOG_WARN(
                "a node lacks a Kafka listener, whose clients cannot reach it; add it to that node's kafka-listeners",
                {"node", node.id}, {"listener", home_.listener});
        }
    }
    co_return map;
}

Code Exchange::note(const Failure& failure) const {
    if (!failure) return Code::kNone;
    PortMetrics::count_error(header_.call, failure.code);
    if (failure.message.empty() || is_routine(failure.code)) return failure.code;
    if (const auto dropped = loop().refusals.line(clock().now())) {
        MR_LOG_WARN("the Kafka port refuses a request", {"call", to_string(header_.call)},
                    {"code", to_string(failure.code)}, {"reason", failure.message},
                    {"peer", caller_ ? caller_->credentials.peer : ""}, {"lines_dropped", *dropped});
    }
    return failure.code;
}

Failure Exchange::need(Permission permission, const std::string& resource, Code code) const {
    if (permits(*caller_, header_.call, permission, resource)) return {};
    const std::string call{to_string(header_.call)};
    const std::string why = caller_->identity->why_not(permission, resource);
    audit::refused({std::string{caller_->name()}, caller_->credentials.peer, call, caller_->audited_object(resource)},
                   why);
    return {code, call + " is refused: " + why};
}

FoundTopic Exchange::missing_topic(Failure failure) const {
    return {.failure = texts_left_-- > 0 ? std::move(failure) : Failure{failure.code}};
}

Task<FoundTopic> Exchange::find_topic(std::string name, Permission permission) const {
    if (const Result<void> named = check_topic_name(name); !named)
        co_return missing_topic({Code::kInvalidTopicException, named.error().detail()});
    if (caller_->identity) {
        const std::string resource = auth::stream_resource(caller_->scope, name);
        if (Failure denied = need(permission, resource, Code::kTopicAuthorizationFailed))
            co_return missing_topic(std::move(denied));
    }
    Result<TopicHandle> found = co_await shared().topics.find(caller_->scope, std::move(name));
    if (found && (header_.call == Call::kProduce || header_.call == Call::kFetch))
        login().note_opened(**found, permission);
    if (found) co_return FoundTopic{std::move(found).value()};
    const Error& error = found.error();
    const bool is_final = error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kInUse);
    co_return missing_topic(is_final ? failure_of(error) : Failure{Code::kRequestTimedOut, error.detail()});
}

Task<std::optional<segmentstore::Permit>> Exchange::pay(RequestKind kind, limits::Cost cost, std::size_t bytes,
                                                        Deadline deadline) {
    segmentstore::Permit permit;
    if (loop().shard.pressure().tenants == nullptr) co_return permit;
    const MonotonicTime began = clock().now();
    auto tenant = home_.limits.join(caller_->scope + "/", MonotonicTime::max());
    if (!tenant) {
        // The protocol has no code for too many connections, so Kafka closes them too. The pause slows the retries.
        omit_reply();
        close_afterwards();
        const MonotonicTime until = began + std::chrono::seconds{1};
        while (!is_cancelled_ && clock().now() < until) co_await home_.changed.wait_until(clock(), until);
        co_return std::nullopt;
    }
    permit.tenant = std::move(tenant).value();
    // Groups use the budget of reader groups, so that a scope's producers cannot stall its consumers.
    const Call call = header_.call;
    permit.is_state = call == Call::kJoinGroup || call == Call::kSyncGroup || call == Call::kOffsetCommit ||
                      call == Call::kTxnOffsetCommit || call == Call::kInitProducerId ||
                      call == Call::kAddPartitionsToTxn || call == Call::kAddOffsetsToTxn || call == Call::kHeartbeat ||
                      call == Call::kConsumerGroupHeartbeat || call == Call::kShareGroupHeartbeat;
    if (pay_at_once(kind, permit, cost)) co_return permit;
    if (is_cancelled_) co_return std::nullopt;
    permit.until = deadline.when();
    const auto is_paid = std::make_shared<std::optional<bool>>();
    home_.limits.delay(kind, permit, cost, bytes, [is_paid, permit, home = home_] {
        *is_paid = !permit.has_expired(home.loop.runtime.clock);
        home.changed.notify_all();
    });
    waits_for_rate_ = true;
    home_.changed.notify_all();
    while (!is_paid->has_value() && !is_cancelled_) co_await home_.changed.wait();
    waits_for_rate_ = false;
    home_.backlog.note_wait(clock().now() - began);
    note_debt(permit, cost);
    if (!is_paid->value_or(false)) co_return std::nullopt;
    co_return permit;
}

bool Exchange::pay_at_once(RequestKind kind, const segmentstore::Permit& permit, limits::Cost cost) {
    if (!permit.tenant) return true;
    if (!home_.limits.try_take(kind, permit, cost)) return false;
    note_debt(permit, cost);
    return true;
}

void Exchange::note_debt(const segmentstore::Permit& permit, limits::Cost cost) {
    const auto debt =
        std::chrono::ceil<std::chrono::milliseconds>(permit.budget().ready_at(cost).first - clock().now());
    throttle_time_ms_ = static_cast<std::int32_t>(std::clamp(debt, {}, kThrottleTimeMax).count());
}

Task<bool> Exchange::admit(std::size_t frame_bytes) {
    return header_.call == Call::kFetch ? take(port().fetch_memory, frame_bytes * kMemoryPerFetchByte)
                                        : take(port().request_memory, frame_bytes * kMemoryPerRequestByte);
}

Task<bool> Exchange::reserve(std::size_t bytes) {
    if (bytes <= kFreeBytes) co_return true;
    if (bytes > std::max(kLoneRequestBytes, shared().options.memory_bytes / 4))
        co_return refuse_memory("the request needs " + std::to_string(bytes >> 20) +
                                " MiB; name less in one request, or raise kafka-memory-bytes");
    co_return co_await take(header_.call == Call::kProduce ? port().produce_memory
                            : header_.call == Call::kFetch ? port().fetch_memory
                                                           : port().reply_memory,
                            bytes);
}

Task<bool> Exchange::reserve_for_list(std::size_t bytes) {
    // One list that waits for a container must not hold up all other replies.
    return take(port().reply_memory, std::min(bytes, port().reply_memory.bytes_max() / 2));
}

Task<bool> Exchange::take(MemoryBudget& budget, std::size_t bytes) {
    if (bytes <= kFreeBytes) co_return true;
    if (std::exchange(last_budget_, &budget) != &budget || !holds_memory()) last_taken_ = 0;
    if (last_taken_ == budget.bytes_max()) co_return true;
    // All clients may ask for Metadata at once, and one that is turned away only comes again.
    // The queue moves as fast as they read, so its limit lies beyond their own.
    const std::chrono::seconds patience{header_.call == Call::kMetadata ? 120 : 10};
    MemoryBudget::Grant grant;
    if (last_taken_ > 0)
        grant = budget.try_take(std::min(bytes, budget.bytes_max() - last_taken_));
    else
        grant = co_await take_memory(budget, bytes, clock(), Deadline::after(clock(), patience));
    if (!grant) co_return refuse_memory("the port has no memory for another large request; raise kafka-memory-bytes");
    last_taken_ += grant.bytes();
    keep(std::move(grant));
    if (header_.call != Call::kProduce) co_await give_way();
    co_return true;
}

Task<void> Exchange::give_way() {
    const Permits::Permit turn = co_await port_loop().large_turns.take();
    co_await yield();
}

bool Exchange::refuse_memory(std::string why) {
    note({Code::kRequestTimedOut, std::move(why)});
    omit_reply();
    close_afterwards();
    return false;
}

Task<void> Exchange::run_on(Loop& place, Work work) {
    const auto listed = subrequests_.insert(subrequests_.end(), std::make_shared<Subrequest>(place));
    Subrequest& subrequest = **listed;
    if (is_cancelled_) subrequest.cancel();
    const auto run = [&]() -> Task<bool> {
        co_await work(subrequest);
        co_await subrequest.close();
        co_return true;
    };
    const Executor& there =
        header_.call == Call::kProduce && requests_ <= kUnslicedRequestsMax ? place.runtime.executor : place.sliced;
    (void)co_await (&place == &loop() ? run() : on(there, run));
    subrequests_.erase(listed);
}

void Exchange::cancel() {
    if (std::exchange(is_cancelled_, true)) return;
    for (const std::shared_ptr<Subrequest>& subrequest : subrequests_)
        post(subrequest->loop().runtime.executor, [subrequest] { subrequest->cancel(); });
}

std::optional<Request> Exchange::follower() const {
    if (home_.unread.empty() || is_followed_ || is_cancelled_) return std::nullopt;
    Result<Request> next = split_request(home_.unread.front());
    if (!next || next->header.call != header_.call || next->header.version != header_.version) return std::nullopt;
    return std::move(next).value();
}

void Exchange::take_follower() {
    MR_CHECK(!is_followed_);
    home_.unread.pop_front();
    ++requests_;
}

void Exchange::let_next_begin() {
    has_turn_ = false;
    home_.changed.notify_all();
}

}  // namespace millrace::kafka::port
