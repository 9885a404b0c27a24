// SPDX-License-Identifier: Apache-2.0
//
// ShareFetch and ShareAcknowledge. A request goes to the loops of its partitions one after the other, acknowledges and
// locks there, and then waits for all syncs together. Without records it waits on all loops at once, and locks nothing.
#include <algorithm>
#include <atomic>
#include <map>
#include <utility>

#include "common/runtime/at_once.h"
#include "common/runtime/crossing.h"
#include "common/runtime/mutant.h"
#include "segmentstore/groups/topic_ids.h"
#include "server/kafka/group_requests.h"
#include "server/kafka/handlers.h"
#include "server/kafka/share_session.h"
#include "server/kafka/targets.h"
#include "server/queues/live_queue.h"

namespace millrace::kafka::port {
namespace {

using queue_service::Holder;
using queue_service::holder_of;
using queue_service::LiveQueue;
using queue_service::LiveQueues;
using queue_service::QueueHandle;
using queue_service::QueueName;
using queue_service::Taken;

constexpr std::chrono::milliseconds kShareWaitMax{60'000};
constexpr std::chrono::milliseconds kLargeShareWaitMax{500};
// Clients ask again at once after an error.
constexpr std::chrono::milliseconds kShareErrorPause{50};
constexpr std::chrono::milliseconds kHolderWaitMin{2};
constexpr std::chrono::milliseconds kUnsentRenewEvery{100};
constexpr std::size_t kShareBytesMax = 8 << 20;
// With its entry in the queue.
constexpr std::size_t kSharedPartitionBytes = 192;
constexpr std::size_t kShareSessionBytes = 1024;
// Kafka's limit for a whole broker.
constexpr std::size_t kSessionsOfConnectionMax = 2000;
constexpr std::int8_t kBatchOptimized = 0;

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

// A reply waits for its slowest partition, and the locks in the others must not run out meanwhile. So the queue's loop
// renews them for as long as `unsent` lives.
void renew_unsent(Loop& loop, const std::weak_ptr<LiveQueue>& place, Holder holder,
                  const std::weak_ptr<std::vector<Taken::Range>>& unsent) {
    Clock& clock = loop.runtime.clock;
    clock.schedule(clock.now() + kUnsentRenewEvery, loop.runtime.executor, [&loop, place, holder, unsent] {
        const auto ranges = unsent.lock();
        const QueueHandle queue = place.lock();
        if (!ranges || !queue || !queue->is_open() || MR_MUTANT("queues.lock_runs_before_reply")) return;
        for (const auto& one : *ranges) queue->settle(holder, one.first, one.last + 1, LiveQueue::Outcome::kRenew);
        renew_unsent(loop, place, holder, unsent);
    });
}

// Both calls have this form. A ShareAcknowledge asks for no records.
class Sharing {
public:
    Sharing(Exchange& exchange, ShareFetchRequest request) : exchange_{exchange}, request_{std::move(request)} {}

    Task<ShareFetchResponse> run();

private:
    struct Part {
        QueueName name{};
        ShareSession::Wanted wanted{};  // as the session had it when this request began
        bool is_named = false;          // by this request
        bool is_fetched = false;
        std::vector<AcknowledgementBatch> batches{};
        bool must_step = false;  // for those, or to close the session
        Failure acknowledged{};
        Taken taken{};
        Bytes records{};  // uncompressed batches with exactly the taken records
        std::shared_ptr<std::vector<Taken::Range>> unsent{};
        // Set between a step and its sync, which both run on the queue's loop.
        QueueHandle queue{};
        container::Dependency depends_on{};
    };
    struct Stop {
        Loop* loop;
        std::vector<Part*> parts{};
        bool has_steps = false;
    };

    bool closes() const { return request_.share_session_epoch == -1; }
    bool wants_more() const {
        return records_left_ > 0 && (bytes_ == 0 || bytes_ < bytes_max_) && !session_->has_ended;
    }
    bool may_be_stale() const { return !is_current_ && session_->repeats_records; }
    Task<Failure> open_session(ShareSession::Key key);
    Task<Failure> enter_session();
    Task<FoundTopic> find_topic(TopicId id);
    bool update_session();
    Task<Failure> find_parts();
    Task<void> set_limits();
    Task<void> pass(Subrequest& subrequest, Stop& stop);
    bool is_overtaken(const Part& part, const LiveQueue& queue) const;
    void acknowledge(Part& part);
    void take(Loop& loop, Part& part);
    Task<void> wait(MonotonicTime until);
    Task<void> sync(Subrequest& subrequest, Stop& stop);
    Task<void> take_back(Subrequest& subrequest, Stop& stop);
    void fail(Part& part, Failure failure);
    ShareFetchResponse reply();

    Exchange& exchange_;
    ShareFetchRequest request_;
    ShareConnection& connection_ = exchange_.share_connection();
    std::shared_ptr<ShareSession> session_;
    std::chrono::milliseconds lock_{0};
    MonotonicTime served_at_{};  // when the member last got records
    const bool is_fetch_ = exchange_.header().call == Call::kShareFetch;
    const Holder holder_ = holder_of(request_.member_id.value_or(""));
    std::map<std::pair<TopicId, std::int32_t>, Part> parts_;
    std::vector<Stop> stops_;
    std::optional<segmentstore::Permit> permit_;
    std::size_t records_left_ = 0;
    std::size_t paced_ = 0;  // the most records in key order
    std::size_t bytes_max_ = 0;
    std::size_t bytes_ = 0;
    int misses_left_ = 8;  // each unknown id costs a question to the metadata store
    bool needs_fresh_topics_ = false;
    bool has_fresh_topics_ = false;
    bool holds_locks_ = false;
    bool has_failure_ = false;
    bool is_cancelled_ = false;
    bool is_overtaken_ = false;
    bool is_current_ = false;  // the request cannot stem from an earlier session
};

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
    if (Failure refused = check_group(exchange_, group, false)) co_return refused;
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
    co_return FoundTopic{*topic, {exchange_.need(Permission::kRead, resource, Code::kTopicAuthorizationFailed).code}};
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
        const QueueName& name = part->name;
        Loop* const home =
            &exchange_.loop().home_of(name.topic->partitions[static_cast<std::size_t>(name.index)].container);
        auto stop = std::ranges::find(stops_, home, &Stop::loop);
        if (stop == stops_.end()) stop = stops_.insert(stop, {home});
        stop->parts.push_back(part);
    }
    co_return Failure{};
}

Task<void> Sharing::set_limits() {
    const MonotonicTime now = exchange_.clock().now();
    const auto asked = static_cast<std::size_t>(std::max(request_.max_records, 0));
    {
        const MutexLock lock{session_->mutex};
        SharePace& pace = session_->state.pace;
        for (const auto& [key, part] : parts_) {
            for (const auto& [first, last, types] : part.batches) {
                if (!request_.is_renew_ack)
                    pace.note_settled(std::min(last - first + 1, groups::kWindowRecordsMax), now);
            }
        }
        lock_ = session_->state.lock;
        served_at_ = pace.served_at();
        if (asked == 0 || stops_.empty()) co_return;
        paced_ = pace.next(asked, lock_);
    }
    // The size is not known yet, so the request only waits for earlier debts.
    permit_ = co_await exchange_.pay(RequestKind::kRead, {.read = 1}, 0, Deadline{now + std::chrono::seconds{1}});
    if (!permit_) co_return;
    records_left_ = asked;
    bytes_max_ = std::min(static_cast<std::size_t>(std::max(request_.max_bytes, 0)), kShareBytesMax);
    if (permit_->tenant) bytes_max_ = std::min<std::uint64_t>(bytes_max_, permit_->budget().read_per_second() / 8);
}

Task<ShareFetchResponse> Sharing::run() {
    if (closes() || request_.is_renew_ack) request_.max_records = 0;
    Failure failure = co_await enter_session();
    if (!failure) failure = co_await find_parts();
    if (failure) {
        co_return ShareFetchResponse{.error_code = exchange_.note(failure),
                                     .error_message = failure.message.empty() ? NullableString{} : failure.message};
    }
    co_await set_limits();
    const MonotonicTime began = exchange_.received_at();
    MonotonicTime until = began + exchange_.wait_of(request_.max_records > 0 ? request_.max_wait_ms : 0,
                                                    exchange_.holds_memory() ? kLargeShareWaitMax : kShareWaitMax);
    for (;;) {
        for (Stop& stop : stops_) {
            if (!wants_more() && std::ranges::none_of(stop.parts, &Part::must_step)) continue;
            co_await exchange_.run_on(*stop.loop, [&](Subrequest& subrequest) { return pass(subrequest, stop); });
        }
        if (is_overtaken_ || session_->has_ended) break;
        // The acknowledgements are applied by now, so a slow metadata store cannot make their locks expire.
        has_fresh_topics_ = std::exchange(needs_fresh_topics_, false) && bytes_ == 0;
        if (has_fresh_topics_) {
            co_await exchange_.shared().topics.refresh();
            continue;
        }
        // franz-go fetches ahead, and its acknowledgements wait behind this request.
        if (holds_locks_)
            until =
                std::min(until, began + std::max<std::chrono::nanoseconds>((began - served_at_) / 4, kHolderWaitMin));
        if (has_failure_) until = std::min(until, began + kShareErrorPause);
        if (bytes_ > 0 || is_cancelled_ || exchange_.clock().now() >= until || (!permit_ && !stops_.empty())) break;
        co_await wait(until);
        if (stops_.empty()) break;
    }
    for (Stop& stop : stops_) {
        if (stop.has_steps)
            co_await exchange_.run_on(*stop.loop, [&](Subrequest& subrequest) { return sync(subrequest, stop); });
    }
    if (bytes_ > 0 && (is_overtaken_ || exchange_.is_cancelled())) {
        for (Stop& stop : stops_)
            co_await exchange_.run_on(*stop.loop, [&](Subrequest& subrequest) { return take_back(subrequest, stop); });
        bytes_ = 0;
    }
    if (is_overtaken_) {
        connection_.was_refused = true;
        co_await end_share_session(exchange_.port(), session_);
        co_return ShareFetchResponse{.error_code = exchange_.note({Code::kShareSessionNotFound})};
    }
    ShareFetchResponse response = reply();
    // This request may have attached a session that another connection has ended meanwhile.
    if (closes() || session_->has_ended) co_await end_share_session(exchange_.port(), session_);
    co_return response;
}

Task<void> Sharing::pass(Subrequest& subrequest, Stop& stop) {
    const Deadline deadline = Deadline::after(subrequest.clock(), LiveQueue::kStepLimit);
    for (Part* const part : stop.parts) {
        if (!part->must_step && (!part->is_fetched || part->taken.failure)) continue;
        Failure failure;
        const QueueHandle queue =
            part->queue ? part->queue : exchange_.port().queues.queues_on(subrequest.loop()).open(part->name, failure);
        if (queue) {
            queue->use();
            if (is_overtaken_ |= is_overtaken(*part, *queue); is_overtaken_) co_return;
            const bool has_records = part->is_fetched && queue->attach(holder_, session_->number) && wants_more();
            if (part->must_step || has_records) {
                failure = co_await queue->step(subrequest, deadline, part->depends_on, [&] {
                    // The queue may have opened only now.
                    if (is_overtaken_ |= is_overtaken(*part, *queue); is_overtaken_) return;
                    part->queue = queue;
                    stop.has_steps = true;
                    lock_ = queue->settings().lock;
                    if (std::exchange(part->must_step, false)) acknowledge(*part);
                    if (part->is_fetched && wants_more() && !subrequest.is_cancelled()) take(subrequest.loop(), *part);
                });
            }
            if (!failure && part->is_fetched && part->taken.ranges.empty()) failure = queue->failure();
            holds_locks_ = holds_locks_ || queue->has_locks(holder_);
        }
        // The topic was deleted after the session had found it.
        if (failure.code == Code::kUnknownTopicOrPartition) failure.code = Code::kUnknownTopicId;
        if (failure) fail(*part, std::move(failure));
    }
    is_cancelled_ = subrequest.is_cancelled();
    // This saves the usual request a second subrequest.
    if (&stop == &stops_.back() && (bytes_ > 0 || !wants_more())) co_await sync(subrequest, stop);
}

// Once the queue has dropped a session, the member's locked records are sent again. An acknowledgement of the first
// copy would free the key while the client still has the second. So the session must end, which makes the client drop
// that acknowledgement.
bool Sharing::is_overtaken(const Part& part, const LiveQueue& queue) const {
    if (!queue.has_locks(holder_) || !queue.settings().is_ordered) return false;
    if (may_be_stale() && !part.batches.empty()) return true;
    return part.wanted.has_given_records && !closes() && !queue.is_attached(holder_, session_->number);
}

void Sharing::acknowledge(Part& part) {
    // Kafka ignores the verdicts before the group's start, such as those for the second copy of a finished record.
    // In key order, a worker must learn that its key has moved on.
    const std::int64_t start = part.queue->settings().is_ordered ? 0 : part.queue->oldest_unfinished();
    for (const auto& [first, last, types] : part.batches) {
        for (auto type = types.begin(); type != types.end();) {
            const auto other = std::find_if(type, types.end(), [&](std::int8_t one) { return one != *type; });
            const std::int64_t from = first + (type - types.begin());
            const std::int64_t end = other == types.end() ? last + 1 : first + (other - types.begin());
            const auto outcome = static_cast<LiveQueue::Outcome>(*std::exchange(type, other));
            const std::int64_t due = end - (outcome == LiveQueue::Outcome::kRenew ? from : std::max(from, start));
            if ((outcome == LiveQueue::Outcome::kRenew && !part.queue->settings().may_renew) ||
                (part.queue->settle(holder_, from, end, outcome) < due && outcome != LiveQueue::Outcome::kGap)) {
                part.acknowledged = {Code::kInvalidRecordState,
                                     "the member does not hold or may not renew a record; if its lock has expired, "
                                     "raise the group's share.record.lock.duration.ms"};
            }
        }
    }
    if (closes()) part.queue->settle(holder_, 0, INT64_MAX, LiveQueue::Outcome::kReturn);
}

void Sharing::take(Loop& loop, Part& part) {
    // The later partitions wait too, or they could starve one with a prelude.
    needs_fresh_topics_ |= !has_fresh_topics_ && part.queue->is_in_prelude();
    if (needs_fresh_topics_) return;
    const auto encode = [&part](const groups::Window::Slots& slots, std::size_t bytes) {
        ByteBuffer batches;
        batches.reserve(bytes);
        groups::Window::write(slots, batches);
        part.records = Bytes{std::move(batches)};
        return part.records.size();
    };
    bool is_alone = false;
    part.records = {};
    const bool is_ordered = part.queue->settings().is_ordered;
    if (is_ordered) records_left_ = std::min(records_left_, paced_);
    const bool completes_batch = !is_ordered && request_.share_acquire_mode == kBatchOptimized;
    part.taken =
        part.queue->take({holder_, session_->number, records_left_, bytes_max_ - bytes_, bytes_ == 0, completes_batch},
                         encode, &is_alone);
    if (is_ordered && part.taken.is_repeat) session_->repeats_records = true;
    for (const Taken::Range& range : part.taken.ranges)
        records_left_ -= std::min(records_left_, static_cast<std::size_t>(range.last - range.first + 1));
    if (is_alone) records_left_ = 0;
    if (!part.taken.ranges.empty()) {
        const MutexLock lock{session_->mutex};
        session_->state.partitions[{to_topic_id(part.name.topic->id), part.name.index}].has_given_records = true;
    }
    bytes_ += part.records.size();
    if (part.taken.ranges.empty() || parts_.size() == 1) return;
    part.unsent = std::make_shared<std::vector<Taken::Range>>(part.taken.ranges);
    renew_unsent(loop, part.queue, holder_, part.unsent);
}

Task<void> Sharing::wait(MonotonicTime until) {
    if (stops_.empty())
        co_return co_await exchange_.run_on(exchange_.loop(),
                                            [until](Subrequest& subrequest) { return subrequest.wait_until(until); });
    // Only its own loop uses each element.
    const auto subrequests = std::make_shared<std::vector<Subrequest*>>(stops_.size());
    std::atomic<bool> is_over{false};
    const auto wait_here = [&](Subrequest& subrequest, std::size_t place) -> Task<void> {
        std::vector<Waiter> waiters(stops_[place].parts.size());
        for (auto waiter = waiters.begin(); const Part* const part : stops_[place].parts) {
            if (!part->is_fetched || part->taken.failure) continue;
            const QueueHandle queue =
                exchange_.port().queues.queues_on(subrequest.loop()).find(LiveQueues::key_of(part->name));
            if (!queue) co_return;
            // A member's locked records may wait in a queue that is opening.
            if (!queue->is_open()) {
                queue->watch(*waiter);
            } else if (queue->ready() == 0) {
                queue->enlist(*waiter);
            } else if (is_overtaken(*part, *queue) || queue->attach(holder_, session_->number)) {
                co_return;
            }
            (waiter++)->subrequest = &subrequest;
        }
        (*subrequests)[place] = &subrequest;
        if (!is_over) co_await subrequest.wait_until(until);
        (*subrequests)[place] = nullptr;
    };
    const auto wait_there = [&](std::size_t place) -> Task<Result<void>> {
        co_await exchange_.run_on(*stops_[place].loop,
                                  [&](Subrequest& subrequest) { return wait_here(subrequest, place); });
        if (is_over.exchange(true)) co_return ok();
        for (std::size_t other = 0; other < stops_.size(); ++other) {
            if (other == place) continue;
            post(stops_[other].loop->runtime.executor, [subrequests, other] {
                if ((*subrequests)[other] != nullptr) (*subrequests)[other]->wake();
            });
        }
        co_return ok();
    };
    (void)co_await for_each_at_once(exchange_.loop().sliced, stops_.size(), wait_there, stops_.size());
}

Task<void> Sharing::sync(Subrequest& subrequest, Stop& stop) {
    const Deadline deadline = Deadline::after(subrequest.clock(), kProofLimit);
    stop.has_steps = false;
    for (Part* const part : stop.parts) {
        const QueueHandle queue = std::exchange(part->queue, nullptr);
        if (!queue) continue;
        if (Failure failure = co_await queue->sync(subrequest, deadline, part->depends_on, holder_, part->taken)) {
            part->must_step = true;
            fail(*part, std::move(failure));
        }
    }
}

// The member will not get these records, so their deliveries must not count.
Task<void> Sharing::take_back(Subrequest& subrequest, Stop& stop) {
    for (Part* const part : stop.parts) {
        if (part->taken.ranges.empty()) continue;
        const Taken taken = std::exchange(part->taken, {});
        if (const QueueHandle queue =
                exchange_.port().queues.queues_on(subrequest.loop()).find(LiveQueues::key_of(part->name)))
            queue->take_back(holder_, taken);
    }
    co_return;
}

void Sharing::fail(Part& part, Failure failure) {
    // Java's consumer throws on the codes that a broker never gives a partition.
    if (failure.code == Code::kGroupIdNotFound) failure.code = Code::kUnknownTopicOrPartition;
    if (std::exchange(part.must_step, false) && (!part.batches.empty() || !is_fetch_)) part.acknowledged = failure;
    part.taken = {std::move(failure)};
    part.records = {};
    has_failure_ = true;
}

ShareFetchResponse Sharing::reply() {
    ShareFetchResponse response{.throttle_time_ms = exchange_.throttle_time_ms(),
                                .acquisition_lock_timeout_ms = static_cast<std::int32_t>(lock_.count())};
    const auto tell = [this](Failure& failure, Code& code, NullableString& message) {
        code = exchange_.note(failure);
        if (!failure.message.empty()) message = std::move(failure.message);
    };
    for (auto& [key, part] : parts_) {
        if (part.taken.failure.code == Code::kNotLeaderOrFollower && part.name.topic) {
            const ContainerId place = part.name.topic->partitions.at(static_cast<std::size_t>(key.second)).container;
            exchange_.misdirections().note_refused(place.number(), exchange_.received_at());
        }
        // Java's consumer may ignore a single error, so each reply repeats it.
        if (!part.is_named && !(part.is_fetched && part.taken.failure) && part.taken.ranges.empty()) continue;
        if (response.responses.empty() || response.responses.back().topic_id != key.first)
            response.responses.push_back({key.first});
        ShareFetchResponse::Partition& partition = response.responses.back().partitions.emplace_back(key.second);
        tell(part.acknowledged, partition.acknowledge_error_code, partition.acknowledge_error_message);
        if (is_fetch_) tell(part.taken.failure, partition.error_code, partition.error_message);
        if (part.taken.ranges.empty()) continue;
        for (const Taken::Range& range : part.taken.ranges)
            partition.acquired_records.push_back({range.first, range.last, range.deliveries});
        partition.records.parts = {std::move(part.records)};
        exchange_.keep(std::move(part.taken.grant));
    }
    {
        const MutexLock lock{session_->mutex};
        session_->state.lock = lock_;
        if (bytes_ > 0) session_->state.pace.note_served(exchange_.clock().now());
    }
    if (permit_ && permit_->tenant) permit_->budget().settle_read(1, bytes_, exchange_.clock().now());
    exchange_.port().metrics.fetched_bytes.add(bytes_);
    return response;
}

}  // namespace

Task<ShareFetchResponse> serve(Exchange& exchange, ShareFetchRequest request) {
    Sharing sharing{exchange, std::move(request)};
    co_return co_await sharing.run();
}

Task<ShareAcknowledgeResponse> serve(Exchange& exchange, ShareAcknowledgeRequest request) {
    Sharing sharing{exchange,
                    {.group_id = std::move(request.group_id),
                     .member_id = std::move(request.member_id),
                     .share_session_epoch = request.share_session_epoch,
                     .is_renew_ack = request.is_renew_ack,
                     .topics = std::move(request.topics)}};
    ShareFetchResponse all = co_await sharing.run();
    ShareAcknowledgeResponse response{all.throttle_time_ms, all.error_code, std::move(all.error_message),
                                      all.acquisition_lock_timeout_ms};
    for (ShareFetchResponse::Topic& topic : all.responses) {
        auto& partitions = response.responses.emplace_back(topic.topic_id).partitions;
        for (ShareFetchResponse::Partition& one : topic.partitions)
            partitions.push_back(
                {one.partition_index, one.acknowledge_error_code, std::move(one.acknowledge_error_message)});
    }
    co_return response;
}

}  // namespace millrace::kafka::port
