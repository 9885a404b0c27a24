// SPDX-License-Identifier: Apache-2.0
#include "server/queues/queue_calls.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "common/limits/tenants.h"
#include "common/runtime/at_once.h"
#include "common/telemetry/audit.h"
#include "proto/controller/queue_calls.h"
#include "proto/controller/typed_calls.h"

namespace millrace::kafka::queue_service {
namespace {

constexpr std::chrono::seconds kGroupTopicsLife{1};
constexpr std::chrono::seconds kGroupTopicsLifeMax{10};
constexpr std::chrono::seconds kOwnerReplyLimit{8};
// The workers that a watch has woken get this long to take their records, before it wakes more.
constexpr std::chrono::milliseconds kWokenPause{5};
constexpr std::chrono::milliseconds kWatchRetryPause{100};
// As long as a usual lock.
constexpr std::chrono::seconds kAbandonLimit{30};
// The controller's own calls need the other places.
constexpr std::size_t kWaitingWorkersMax = rpc::kMaxRunningCalls / 2;
constexpr std::size_t kWorkerGroupBytes = 512;
// In runs, a call and its sync cost more than a thousand records. So one call may use all of a partition's usual locks.
constexpr std::size_t kRecordsInRunsMax = 2000;

// Returns the receipts.
Result<std::vector<Receipt>> check_queue_request(const records::QueueRequest& request) {
    using Request = records::QueueRequest;
    const auto bad = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
    MR_TRY_VOID(check_user_name("scope", request.scope()));
    if (request.group().empty() || request.group().size() > groups::kGroupIdBytesMax)
        return bad("a share group's id has 1 to 1,024 bytes");
    for (const std::string& topic : request.topics()) MR_TRY_VOID(check_topic_name(topic));
    if (request.action() == Request::TAKE && (request.limit() < 1 || request.limit() > kRecordsInRunsMax))
        return bad("the limit must be 1 to 2,000 records");
    if (request.action() == Request::REST && request.items_size() != 1) return bad("the request needs one receipt");
    if (request.action() == Request::ABANDON && request.holder() == 0) return bad("the request needs a holder");
    std::size_t count = 0;
    const auto refuse = [&](const char* why) {
        return bad("nothing is settled, because receipt " + std::to_string(count + 1) + why);
    };
    std::vector<Receipt> receipts;
    bool ascends = true;
    for (std::uint64_t end = 0; const Request::Item& item : request.items()) {
        const std::optional<Receipt> receipt = Receipt::parse(item.receipt());
        if (!receipt) return refuse(" is not one that a take has returned");
        if (request.action() != Request::REST && (item.verdict() < 1 || item.verdict() > 4))
            return refuse(" has an unknown kind of acknowledgement");
        count += std::size_t{item.following()} + 1;
        if (count > kRecordsInRunsMax) return bad("one call settles at most 2,000 receipts");
        const auto first = static_cast<std::uint64_t>(receipt->offset);
        if (std::exchange(end, first + item.following() + 1) > first) ascends = false;
        receipts.push_back(*receipt);
    }
    // Receipts in the order of their take need no search for repetitions.
    if (ascends) return receipts;
    std::set<std::tuple<std::uint64_t, Holder, std::int32_t, std::string_view>> seen;
    count = 0;
    for (auto item = request.items().begin(); const auto& [topic, index, offset, holder] : receipts) {
        for (std::uint64_t step = 0; step <= item->following(); ++step, ++count) {
            if (!seen.emplace(static_cast<std::uint64_t>(offset) + step, holder, index, topic).second)
                return refuse(" repeats an earlier one");
        }
        ++item;
    }
    return receipts;
}

std::vector<std::optional<ContainerId>> containers_of_receipts(const std::vector<TopicHandle>& topics,
                                                               const std::vector<Receipt>& receipts) {
    std::vector<std::optional<ContainerId>> containers(receipts.size());
    for (auto container = containers.begin(); const Receipt& receipt : receipts) {
        const auto topic = std::ranges::find(topics, receipt.topic, &Topic::name);
        if (topic != topics.end() && receipt.index < std::ssize((*topic)->partitions))
            *container = (*topic)->partitions[static_cast<std::size_t>(receipt.index)].container;
        ++container;
    }
    return containers;
}

Error refuse_worker(const Caller& caller, const std::string& group, const std::string& why) {
    const std::string queue = caller.scope + "/" + escaped_group_id(group);
    audit::refused({std::string{caller.name()}, caller.credentials.peer, "kafkaQueues", queue}, why);
    return {ErrorCode::kPermissionDenied, "cannot work in queue " + queue + ": " + why};
}

}  // namespace

Task<void> QueueCalls::close() {
    gate_.shut();
    co_await nodes_.close();
    co_await gate_.close();
    co_await work_.close();
}

Task<Result<std::string>> QueueCalls::handle(rpc::Request call) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    Caller caller{"", {call.metadata["authorization"], call.certificate_name, call.peer, call.certificate_is_own}};
    if (auth::Authenticator* const authenticator = shared_.options.authenticator) {
        MR_CO_TRY(caller.identity, co_await authenticator->authenticate(caller.credentials));
    }
    MR_CO_TRY(Request request, proto::parse_request(proto::kKafkaQueuesMethod, call));
    if (!Request::Action_IsValid(request.action()))
        co_return Error{ErrorCode::kInvalidArgument, "the request is not a QueueRequest"};
    MR_CO_TRY(const std::vector<Receipt> receipts, check_queue_request(request));
    caller.scope = request.scope();
    if (!request.topics().empty()) {
        if (caller.identity && !caller.identity->node)
            co_return refuse_worker(caller, request.group(), "only a node may forward a call");
        co_return (co_await work_.answer(request)).SerializeAsString();
    }
    const std::string resource = group_resource(request.scope(), request.group());
    if (!caller.may(Permission::kRead, resource))
        co_return refuse_worker(caller, request.group(), caller.identity->why_not(Permission::kRead, resource));

    const WorkerGroupHandle* const known = worker_groups_.find(resource);
    const WorkerGroupHandle workers = known != nullptr ? *known : std::make_shared<WorkerGroup>();
    if (known == nullptr) worker_groups_.put(resource, workers, kWorkerGroupBytes + 2 * resource.size());
    const bool is_outdated =
        request.action() != Request::SETTLE && workers->asked_at + kGroupTopicsLifeMax < shared_.main.clock.now();
    MR_CO_TRY(Topics topics, co_await admit(caller, workers, request, is_outdated));
    if (request.action() == Request::WAIT) co_return (co_await wait(workers, topics, request)).SerializeAsString();
    if (request.action() == Request::ABANDON || request.action() == Request::REPORT) {
        const Reply reply = co_await ask_owners(*workers, topics, request);
        if (!reply.trouble().empty() && request.action() == Request::ABANDON) abandon(workers, topics, request);
        co_return reply.SerializeAsString();
    }
    Containers containers = containers_of_receipts(topics, receipts);
    // The node that has issued a receipt may know of a newer topic or partition.
    if (std::ranges::count(containers, std::optional<ContainerId>{}) > 0) {
        MR_CO_TRY(topics, co_await admit(caller, workers, request, true));
        containers = containers_of_receipts(topics, receipts);
    }
    if (request.action() != Request::TAKE)
        co_return (co_await follow_receipts(request, containers)).SerializeAsString();
    Reply reply = co_await take(workers, topics, request, containers);
    // The group or its topic may be gone, or a user may have removed that topic.
    if (reply.records().empty() && !reply.trouble().empty()) {
        MR_CO_TRY(const Topics present, co_await admit(caller, workers, request, true));
        if (present.size() < topics.size()) reply.clear_trouble();
    }
    co_return reply.SerializeAsString();
}

Task<Result<void>> QueueCalls::learn_topics(WorkerGroupHandle workers, Request request) {
    const MonotonicTime wanted_at = shared_.main.clock.now();
    const Permits::Permit turn = co_await workers->asking.take();
    if (workers->asked_at > wanted_at && !workers->topics.empty()) co_return ok();
    workers->asked_at = shared_.main.clock.now();
    const Result<ShareTerms> terms = co_await ask_share_terms(shared_, admin_, request.scope(), request.group());
    // The queues work on while the group's coordinator is away.
    if (!terms && !terms.error().is(ErrorCode::kNotFound)) co_return workers->topics.empty() ? terms.error() : ok();
    if (!terms) {
        workers->topics.clear();
        co_return Error{ErrorCode::kNotFound, "share group '" + request.scope() + "/" + printable_id(request.group()) +
                                                  "' does not exist; make it with 'millrace group create --share'"};
    }
    // The group keeps the names of deleted topics, and each search for one asks the metadata store.
    std::set<std::string> names;
    for (const auto& [id, topic] : terms->topics) {
        const Result<TopicHandle> found = co_await shared_.topics.find(request.scope(), topic.name);
        const bool is_gone = !found && (found.error().is(ErrorCode::kNotFound) || found.error().is(ErrorCode::kInUse));
        if (found || (!is_gone && (workers->topics.empty() || workers->topics.contains(topic.name))))
            names.insert(topic.name);
    }
    workers->topics = std::move(names);
    workers->owner = terms->owner;
    co_return ok();
}

Task<Result<QueueCalls::Topics>> QueueCalls::admit(const Caller& caller, WorkerGroupHandle workers, Request& request,
                                                   bool afresh) {
    if (afresh) co_await shared_.topics.refresh();
    if (afresh || workers->topics.empty()) {
        MR_CO_TRY_VOID(co_await learn_topics(workers, request));
    } else if (workers->asked_at + kGroupTopicsLife < shared_.main.clock.now() &&
               !std::exchange(workers->is_asking, true)) {
        // A coordinator that hangs must not delay the renewal of a lock.
        gate_.spawn(shared_.main.executor, [this, workers, request]() -> Task<void> {
            (void)co_await learn_topics(workers, request);
            workers->is_asking = false;
        });
    }
    const std::string why =
        why_not_owner(caller, auth::GroupAccess::kJoin, {request.scope(), request.group()}, workers->owner);
    // The caller may just have created a new group of this name.
    if (!why.empty() && !afresh) co_return co_await admit(caller, workers, request, true);
    if (!why.empty()) co_return refuse_worker(caller, request.group(), why);
    Topics topics;
    request.clear_topics();
    for (const std::string& name : std::set{workers->topics}) {
        // The message must not name the topic.
        if (!may_read_topic(caller, request.scope(), name))
            co_return refuse_worker(caller, request.group(),
                                    "user '" + std::string{caller.name()} +
                                        "' needs READ on every topic of the group, which `millrace user grant " +
                                        std::string{caller.name()} + " --consume " + request.scope() + "/TOPIC` gives");
        const Result<TopicHandle> topic = co_await shared_.topics.find(request.scope(), name);
        if (!topic && (topic.error().is(ErrorCode::kNotFound) || topic.error().is(ErrorCode::kInUse))) continue;
        if (!topic) co_return topic.error();
        topics.push_back(*topic);
        request.add_topics(name);
        if (caller.identity && request.action() == Request::TAKE && audit::is_on())
            audit::opened(
                {std::string{caller.name()}, caller.credentials.peer, "open", (*topic)->stream.to_string(), "READ"});
    }
    if (!topics.empty()) co_return topics;
    if (!afresh) co_return co_await admit(caller, workers, request, true);
    co_return Error{
        ErrorCode::kNotFound,
        "the share group has no topic; create the topic again, or add one with 'millrace group update --add-topic'"};
}

std::vector<std::int32_t> QueueCalls::owners_of(WorkerGroup& workers, const Topics& topics, Reply& reply) const {
    if (workers.placed != topics) {
        workers.placed = topics;
        workers.containers.clear();
        for (const TopicHandle& topic : topics) {
            for (const Topic::Partition& one : topic->partitions) workers.containers.insert(one.container.number());
        }
    }
    const ClusterMap cluster = shared_.options.cluster();
    std::vector<std::int32_t> owners;
    for (const std::uint32_t container : workers.containers) {
        const ClusterMap::Node* const node = cluster.server_of(container);
        if (node == nullptr) reply.set_trouble("a partition of the group has no node now; try again");
        if (node == nullptr || std::ranges::count(owners, node->id) > 0) continue;
        owners.push_back(node->id);
        std::swap(owners.back(), owners[shared_.main.random.between(0, owners.size())]);
    }
    return owners;
}

Task<records::QueueReply> QueueCalls::ask_node(std::int32_t id, const Request& request) {
    if (id == shared_.options.cluster().self) co_return co_await work_.answer(request);
    const Result<std::string> bytes = co_await nodes_.call(id, proto::kKafkaQueuesMethod, request.SerializeAsString(),
                                                           Deadline::after(shared_.main.clock, kOwnerReplyLimit));
    Reply reply;
    if (bytes && reply.ParseFromString(*bytes)) co_return reply;
    reply.Clear();
    reply.set_trouble("node " + std::to_string(id) + ": " +
                      (bytes ? "its reply is malformed" : bytes.error().detail()));
    if (request.action() == Request::TAKE && (bytes || bytes.error().fate() == Fate::kUnknown)) reply.set_ready(1);
    co_return reply;
}

Task<records::QueueReply> QueueCalls::ask_owners(WorkerGroup& workers, const Topics& topics, const Request& request) {
    Reply reply;
    const auto ask = [&](std::int32_t node) -> Task<Result<void>> {
        const Reply answer = co_await ask_node(node, request);
        reply.MergeFrom(answer);
        co_return ok();
    };
    (void)co_await for_each_at_once(owners_of(workers, topics, reply), ask);
    co_return reply;
}

void QueueCalls::abandon(WorkerGroupHandle workers, Topics topics, Request request) {
    request.set_action(Request::ABANDON);
    request.clear_items();
    gate_.spawn(shared_.main.executor, [this, workers, topics, request]() -> Task<void> {
        Clock& clock = shared_.main.clock;
        const MonotonicTime until = clock.now() + kAbandonLimit;
        for (Backoff backoff{kWatchRetryPause, proto::kQueueWaitMax}; !gate_.closed() && clock.now() < until;) {
            if ((co_await ask_owners(*workers, topics, request)).trouble().empty()) break;
            co_await sleep_for(clock, backoff.next());
        }
    });
}

Task<records::QueueReply> QueueCalls::wait(WorkerGroupHandle workers, const Topics& topics, const Request& request) {
    Reply reply;
    if (waiting_ >= kWaitingWorkersMax) reply.set_trouble("too many workers wait at this node");
    if (waiting_ >= kWaitingWorkersMax || request.wait_ms() == 0) co_return reply;
    for (const std::int32_t node : owners_of(*workers, topics, reply)) {
        if (workers->watched.insert(node).second)
            gate_.spawn(shared_.main.executor,
                        [this, workers, node, request] { return watch(workers, node, request); });
    }
    // No watch would notice the new owner of a partition that has none now.
    const auto time = std::min(std::chrono::milliseconds{request.wait_ms()},
                               reply.trouble().empty() ? proto::kQueueWaitMax : kWatchRetryPause);
    reply.clear_trouble();
    ++waiting_;
    const auto idle = workers->idle.emplace(request.worker(),
                                            shared_.main.clock.now() + std::chrono::milliseconds{request.wait_ms()});
    reply.set_ready(co_await workers->ready.wait_until(shared_.main.clock, shared_.main.clock.now() + time) ? 1 : 0);
    workers->idle.erase(idle);
    --waiting_;
    co_return reply;
}

Task<void> QueueCalls::watch(WorkerGroupHandle workers, std::int32_t node, Request request) {
    Clock& clock = shared_.main.clock;
    co_await yield();
    while (workers->ready.waiting() > 0 && !workers->topics.empty() && !gate_.closed()) {
        const MonotonicTime began = clock.now();
        request.mutable_topics()->Assign(workers->topics.begin(), workers->topics.end());
        request.clear_idle();
        for (auto one = workers->idle.upper_bound(0);
             one != workers->idle.end() && std::cmp_less(request.idle_size(), kIdleWorkersNamed);
             one = workers->idle.upper_bound(one->first)) {
            const auto left = std::chrono::floor<std::chrono::milliseconds>(std::max(one->second, began) - began);
            Request::Idle& idle = *request.add_idle();
            idle.set_worker(one->first);
            idle.set_wait_ms(static_cast<std::uint32_t>(left.count()));
        }
        const Reply reply = co_await ask_node(node, request);
        for (std::uint64_t i = 0; i < reply.ready() && workers->ready.waiting() > 0; ++i) workers->ready.notify_one();
        if (reply.ready() > 0) {
            co_await sleep_for(clock, kWokenPause);
        } else if (clock.now() < began + kWatchRetryPause) {
            // The partitions may have moved. The worker that this wakes waits again, and so finds their owners.
            co_await sleep_for(clock, kWatchRetryPause);
            workers->ready.notify_one();
            break;
        }
    }
    workers->watched.erase(node);
}

Task<records::QueueReply> QueueCalls::take(WorkerGroupHandle workers, const Topics& topics, Request& request,
                                           const Containers& containers) {
    Clock& clock = shared_.main.clock;
    Reply reply;
    const std::vector<std::int32_t> owners = owners_of(*workers, topics, reply);
    // Only a sole owner gets the verdicts with the take.
    if (!containers.empty() && (owners.size() != 1 || !reply.trouble().empty() ||
                                std::ranges::count(containers, std::optional<ContainerId>{}) > 0)) {
        request.set_action(Request::SETTLE);
        reply.MergeFrom(co_await follow_receipts(request, containers));
        request.set_action(Request::TAKE);
        request.clear_items();
    }
    // The size is not known yet, so the call only waits for earlier debts.
    limits::Tenants* const tenants = shared_.loops.front()->shard.pressure().tenants;
    const std::shared_ptr<limits::Tenant> tenant = tenants != nullptr ? tenants->of(request.scope()) : nullptr;
    if (tenant && !tenant->data.try_take({.read = 1}, clock.now())) {
        const auto [ready_at, limit] = tenant->data.ready_at({.read = 1});
        reply.set_trouble(tenants->note_refusal(*tenant, limit));
        co_await sleep_until(clock, std::min(ready_at, clock.now() + kWatchRetryPause));
        co_return reply;
    }
    std::uint64_t holder = request.holder();
    for (auto node = owners.begin(); node != owners.end() && reply.records().empty(); ++node) {
        request.set_holder(holder != 0 ? holder : shared_.main.random.between(1, UINT64_MAX));
        Reply answer = co_await ask_node(*node, request);
        if (answer.ready() > 0) {
            // Locks whose reply is lost would count at their end. The next owner needs another holder then.
            abandon(workers, topics, request);
            answer.clear_ready();
            holder = 0;
        }
        reply.mutable_records()->Swap(answer.mutable_records());
        reply.MergeFrom(answer);
    }
    std::uint64_t bytes = 0;
    for (const Reply::Record& one : reply.records()) bytes += one.size();
    if (tenant) tenant->data.settle_read(1, bytes, clock.now());
    co_return reply;
}

Task<records::QueueReply> QueueCalls::follow_receipts(const Request& request, const Containers& containers) {
    const ClusterMap cluster = shared_.options.cluster();
    Reply reply;
    std::map<std::int32_t, std::vector<int>> by_node;
    for (int i = 0; i < request.items_size(); ++i) {
        const std::optional<ContainerId>& place = containers[static_cast<std::size_t>(i)];
        reply.add_outcomes(place ? Reply::UNKNOWN : Reply::LOST);
        if (const auto* const node = place ? cluster.server_of(place->number()) : nullptr)
            by_node[node->id].push_back(i);
    }
    const auto ask = [&](std::size_t index) -> Task<Result<void>> {
        const auto& [node, items] = *std::next(by_node.begin(), static_cast<std::ptrdiff_t>(index));
        std::optional<Request> part;
        if (std::ssize(items) < request.items_size()) {
            part.emplace(request).clear_items();
            for (const int i : items) *part->add_items() = request.items(i);
        }
        Reply answer = co_await ask_node(node, part ? *part : request);
        reply.mutable_records()->Swap(answer.mutable_records());
        if (answer.outcomes_size() != std::ssize(items)) co_return ok();
        for (int next = 0; const int i : items) reply.set_outcomes(i, answer.outcomes(next++));
        co_return ok();
    };
    (void)co_await for_each_at_once(shared_.main.executor, by_node.size(), ask);
    co_return reply;
}

}  // namespace millrace::kafka::queue_service
