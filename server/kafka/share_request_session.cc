// SPDX-License-Identifier: Apache-2.0
//
// The part of a share request that opens or continues its session, and finds its partitions.
#include <algorithm>

#include "server/kafka/group_requests.h"
#include "server/kafka/share_request.h"

namespace millrace::kafka::port {
namespace {

// With its entry in the queue.
constexpr std::size_t kSharedPartitionBytes = 192;
constexpr std::size_t kShareSessionBytes = 1024;
// Kafka's limit for a whole broker.
constexpr std::size_t kSessionsOfConnectionMax = 2000;

Failure check_acknowledgements(const std::vector<AcknowledgementBatch>& batches, bool may_renew) {
    std::int64_t next = 0;
    for (const auto& [first, last, types] : batches) {
        if (first < next || last < first || last == INT64_MAX)
            return {Code::kInvalidRequest, "the ranges of acknowledgements must ascend, and not overlap"};
        if (types.size() != 1 && std::ssize(types) != last - first + 1)
            return {Code::kInvalidRequest, "a range of acknowledgements needs one type, or one for each offset"};
        if (std::ranges::min(types) < 0 || std::ranges::max(types) > (may_renew ? 4 : 3))
            return {Code::kInvalidRequest, "an acknowledgement has an unknown type, or renews without IsRenewAck"};
        next = last + 1;
    }
    return {};
}

}  // namespace

Task<Failure> Sharing::open_session(ShareSession::Key key) {
    for (const ShareTopic& topic : request_.topics) {
        if (std::ranges::any_of(topic.partitions, [](const auto& one) { return !one.acknowledgement_batches.empty(); }))
            co_return Failure{Code::kInvalidRequest, "the first request of a session cannot acknowledge"};
    }
    PortState& port = exchange_.port();
    std::erase_if(connection_.opened, [&key](const auto& one) {
        const std::shared_ptr<ShareSession> session = one.lock();
        return !session || session->key == key;
    });
    if (connection_.opened.size() >= kSessionsOfConnectionMax)
        co_return Failure{Code::kShareSessionLimitReached, "one connection can open at most 2,000 share sessions"};
    session_.reset(new ShareSession{std::move(key),
                                    ++port.queues.last_session,
                                    connection_.opened.empty(),
                                    {SharePace{exchange_.clock().now()}, 1}});
    connection_.opened.push_back(session_);
    connection_.was_refused = false;
    is_current_ = true;
    if (auto replaced = port.share_sessions.put(session_)) co_await end_share_session(port, std::move(replaced));
    co_return Failure{};
}

Task<Failure> Sharing::enter_session() {
    const std::string group = request_.group_id.value_or("");
    const std::string member = request_.member_id.value_or("");
    if (group.empty() || member.empty() || member.size() > groups::kGroupIdBytesMax)
        co_return Failure{Code::kInvalidRequest,
                          "the request needs a group's id, and a member's of at most 1,024 bytes"};
    if (Failure refused = check_group(exchange_, group)) co_return refused;
    const std::int32_t epoch = request_.share_session_epoch;
    if (epoch < -1 || (epoch == 0 && !is_fetch_)) co_return Failure{Code::kInvalidShareSessionEpoch};
    ShareSession::Key key{exchange_.caller().scope, std::string{exchange_.caller().name()}, group, member};
    if (epoch == 0) co_return co_await open_session(std::move(key));
    session_ = exchange_.port().share_sessions.find(key);
    // A request that its client has given up may run late, with the very epoch that the next session expects. Its
    // verdict would free a key while the client has the record's second copy. Such a client sends nothing more on that
    // connection, so a connection that goes on after a refusal has no such request left.
    if (session_ && std::exchange(connection_.was_refused, false)) connection_.current = session_->number;
    is_current_ = session_ &&
                  (connection_.current == session_->number ||
                   std::ranges::any_of(connection_.opened, [this](const auto& one) { return one.lock() == session_; }));
    if (!session_ || may_be_stale()) {
        connection_.was_refused = true;
        co_return Failure{Code::kShareSessionNotFound};
    }
    const MutexLock lock{session_->mutex};
    std::int32_t& expected = session_->state.epoch;
    if (epoch != expected && !closes()) co_return Failure{Code::kInvalidShareSessionEpoch};
    expected = expected % INT32_MAX + 1;
    co_return Failure{};
}

Task<FoundTopic> Sharing::find_topic(TopicId id) {
    // The topic that has the request's highest partition has the others too. A queue notices its deletion.
    Result<TopicHandle> topic = std::prev(parts_.upper_bound({id, INT32_MAX}))->second.wanted.topic;
    if (!*topic && misses_left_ > 0) topic = co_await exchange_.shared().topics.find(session_->key.scope, id);
    if (!topic || !*topic) {
        --misses_left_;
        const bool is_final = !topic && topic.error().is(ErrorCode::kNotFound);
        co_return FoundTopic{.failure = {is_final ? Code::kUnknownTopicId : Code::kNotLeaderOrFollower}};
    }
    if (!exchange_.caller().identity) co_return FoundTopic{*topic};
    const std::string resource = auth::stream_resource(session_->key.scope, topic.value()->name);
    // The refusal's text would name the topic.
    const Code code = exchange_.need(Permission::kRead, resource, Code::kTopicAuthorizationFailed).code;
    if (code == Code::kNone) exchange_.login().note_opened(**topic, Permission::kRead);
    co_return FoundTopic{*topic, {code}};
}

// Adds and forgets the request's partitions, and makes the parts. Returns false if the session gets no memory.
bool Sharing::update_session() {
    const MutexLock lock{session_->mutex};
    ShareSession::State& state = session_->state;
    for (ShareTopic& topic : request_.topics) {
        for (ShareTopic::Partition& partition : topic.partitions) {
            Part& part = parts_[{topic.topic_id, partition.partition_index}];
            part.is_named = true;
            std::ranges::move(partition.acknowledgement_batches, std::back_inserter(part.batches));
            if (is_fetch_) state.partitions[{topic.topic_id, partition.partition_index}].is_fetched = true;
        }
    }
    for (const ShareFetchRequest::Forgotten& topic : request_.forgotten_topics_data) {
        for (const std::int32_t index : topic.partitions) {
            ShareSession::Wanted& wanted = state.partitions[{topic.topic_id, index}];
            wanted.is_fetched = false;
            if (!wanted.topic) state.partitions.erase({topic.topic_id, index});
        }
    }
    // The limit on connections bounds the small sessions that have a connection to themselves.
    const ShareSession::Key& name = session_->key;
    const std::size_t bytes = kShareSessionBytes + 2 * (name.group.size() + name.member.size()) +
                              state.partitions.size() * kSharedPartitionBytes;
    if (bytes > state.grant.bytes() && (bytes > 8192 || !session_->is_alone)) {
        state.grant = {};
        if (!(state.grant = exchange_.port().session_memory.try_take(bytes))) return false;
    }
    for (const auto& [key, wanted] : state.partitions) {
        if (closes() || (wanted.is_fetched && request_.max_records > 0)) parts_[key].is_fetched = !closes();
        if (const auto part = parts_.find(key); part != parts_.end()) part->second.wanted = wanted;
    }
    return true;
}

Task<Failure> Sharing::find_parts() {
    const ShareSession::Key& session = session_->key;
    std::size_t count = 0;
    {
        const MutexLock lock{session_->mutex};
        count = session_->state.partitions.size();
    }
    for (const ShareTopic& topic : request_.topics) count += topic.partitions.size();
    if (!co_await exchange_.reserve(count * (sizeof(Part) + session.group.size() + session.scope.size())))
        co_return Failure{Code::kShareSessionLimitReached};
    if (!update_session()) {
        co_await end_share_session(exchange_.port(), session_);
        co_return Failure{Code::kShareSessionLimitReached, "sessions have no more memory; raise kafka-memory-bytes"};
    }

    FoundTopic found;
    std::vector<Part*> usable;
    for (const TopicId* id = nullptr; auto& [key, part] : parts_) {
        if (id == nullptr || *id != key.first) {
            id = &key.first;
            found = co_await find_topic(*id);
        }
        Target target{found, key.second};
        part.name = {session.scope, session.group, target.topic, key.second};
        part.acknowledged = check_acknowledgements(part.batches, request_.is_renew_ack);
        if (part.acknowledged) part.batches.clear();
        part.must_step = !part.batches.empty() || closes();
        if (target.failure) {
            fail(part, std::move(target.failure));
            continue;
        }
        if (part.is_fetched && part.wanted.topic != target.topic) {
            const MutexLock lock{session_->mutex};
            session_->state.partitions[key].topic = target.topic;
        }
        usable.push_back(&part);
    }
    // Each partition comes first equally often.
    if (usable.size() > 1) {
        const auto first = static_cast<std::ptrdiff_t>(exchange_.loop().runtime.random.between(0, usable.size()));
        std::ranges::rotate(usable, usable.begin() + first);
    }
    for (Part* const part : usable) {
        const queue_service::QueueName& name = part->name;
        Loop* const home =
            &exchange_.loop().home_of(name.topic->partitions[static_cast<std::size_t>(name.index)].container);
        auto stop = std::ranges::find(stops_, home, &Stop::loop);
        if (stop == stops_.end()) stop = stops_.insert(stop, {home});
        stop->parts.push_back(part);
    }
    co_return Failure{};
}

}  // namespace millrace::kafka::port
