// SPDX-License-Identifier: Apache-2.0
#include "server/groups/local_groups.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/transient.h"
#include "common/kafka/messages/codec.h"
#include "common/runtime/at_once.h"
#include "common/runtime/crossing.h"
#include "proto/controller/methods.h"
#include "proto/controller/ticket.h"
#include "server/groups/topic_ends.h"

namespace millrace::kafka::group_service {
namespace {

using GroupsRequest = records::KafkaGroupsRequest;

// A person gets an unknown lag rather than a long wait.
constexpr std::chrono::seconds kLagLimit{3};
constexpr std::chrono::seconds kSweepLagLimit{15};
// With many groups, a pause lasts this many times as long as the sweep before it.
constexpr int kPausePerSweep = 10;
constexpr std::chrono::minutes kSweepPauseMax{2};

void publish_group_lags(const std::vector<std::pair<telemetry::Labels, double>>& series) {
    telemetry::replace_gauges(
        "millrace_groups_lag_records",
        "Records in the topics of a Kafka group that this node coordinates, and that it has not committed; all but "
        "the 1,000 largest lags count as `other`",
        series);
}

telemetry::Gauge& group_memory() {
    return telemetry::gauge("millrace_kafka_groups_memory_bytes", "Estimated memory of the Kafka groups on this node");
}

records::KafkaGroup::Partition& add_partition(records::KafkaGroup::Topic& topic, std::int32_t index,
                                              std::int64_t offset) {
    auto& partition = *topic.add_partitions();
    partition.set_index(index);
    partition.set_offset(offset);
    partition.set_end(-1);
    partition.set_lag(-1);
    return partition;
}

records::KafkaGroup to_summary(const groups::GroupKey& key, const groups::Group& group) {
    const groups::Head head = group.head();
    records::KafkaGroup record;
    record.set_scope(key.scope);
    record.set_id(key.id);
    record.set_state(std::string{group.state()});
    record.set_owner(group.owner());
    record.set_type(std::string{to_string(group.type())});
    if (group.type() == groups::GroupType::kShare) record.set_nonce(group.server_assignment().head().nonce);
    record.set_protocol_type(head.protocol_type);
    record.set_protocol(head.protocol);
    record.set_member_count(static_cast<std::int32_t>(group.size()));
    return record;
}

records::KafkaGroup::Topic& add_named(records::KafkaGroup& record, std::uint64_t id, const std::string& name) {
    auto& topic = *record.add_topics();
    topic.set_name(name);
    topic.set_id(id);
    return topic;
}

records::KafkaGroup to_terms(const groups::GroupKey& key, const groups::Group& group) {
    records::KafkaGroup record = to_summary(key, group);
    record.mutable_settings()->insert(group.settings().begin(), group.settings().end());
    for (const auto& [id, starts] : group.starts()) {
        auto& topic = add_named(record, id, starts.name);
        for (const auto& [index, reset] : starts.partitions)
            add_partition(topic, index, reset.offset).set_reset(reset.number);
    }
    return record;
}

bool names_topic(const records::KafkaGroup& group, const std::string& name) {
    return std::ranges::any_of(group.topics(), [&](const auto& topic) { return topic.name() == name; });
}

groups::Refusal remove_topics(groups::Group& group, const GroupsRequest& request) {
    const std::set<std::string> subscribed = group.subscriptions().value_or(std::set<std::string>{});
    for (const auto& topic : request.topics()) {
        if (!group.reads(topic.name()))
            return {Code::kUnknownTopicOrPartition,
                    "the share group does not read that topic; 'millrace group describe' shows its topics"};
        if (subscribed.contains(topic.name()))
            return {
                Code::kGroupSubscribedToTopic,
                "a consumer of the share group subscribes to the topic; stop it, and wait until its session has ended"};
        group.forget_topics(topic.name());
    }
    if (!group.starts().empty()) return {};
    return {Code::kInvalidRequest, "a share group needs a topic; add another first, or delete the group"};
}

// The caller passes a copy of the group, because a refusal may come halfway.
groups::Refusal change_group(groups::Group& group, const GroupsRequest& request, const groups::Context& context) {
    if (request.action() == GroupsRequest::REMOVE_TOPICS) return remove_topics(group, request);
    if (request.action() != GroupsRequest::RESET) {
        const groups::Refusal refusal =
            group.configure({request.settings().begin(), request.settings().end()}, context);
        if (refusal || request.action() == GroupsRequest::CONFIGURE) return refusal;
    }
    if (request.action() == GroupsRequest::CREATE_SHARE || group.type() == groups::GroupType::kShare)
        return group.reset_starts(to_starts(request.topics()), context, true);
    std::vector<groups::OffsetEdit> edits;
    for (const auto& topic : request.topics()) {
        for (const auto& one : topic.partitions()) {
            if (one.index() >= 0) edits.push_back({topic.name(), {topic.id(), one.index()}, {one.offset()}});
        }
    }
    if (group.commit({}, edits, context) != Code::kNone) return {Code::kNonEmptyGroup};
    for (const groups::OffsetEdit& edit : edits) {
        if (edit.code != Code::kNone) return {edit.code};
    }
    return {edits.empty() && !group.exists() ? Code::kGroupIdNotFound : Code::kNone};
}

// The topics that the members read, and in which the group has committed nothing.
std::set<std::string> uncommitted_topics(const groups::Group& group) {
    if (group.type() == groups::GroupType::kShare) return {};
    std::set<std::string> names = group.subscriptions().value_or(std::set<std::string>{});
    for (const auto& [id, offsets] : group.offsets()) names.erase(offsets.name);
    std::erase_if(names, [](const std::string& name) { return !check_topic_name(name); });
    return names;
}

records::KafkaGroup to_record(const groups::GroupKey& key, const groups::Group& group) {
    const groups::Head head = group.head();
    records::KafkaGroup record = to_terms(key, group);
    std::map<std::string, std::map<std::int32_t, std::string>> readers;
    const DescribeGroupsResponse::Group described = group.describe();
    for (const auto& member : described.members) {
        auto& one = *record.add_members();
        one.set_id(member.member_id);
        one.set_instance(member.group_instance_id.value_or(""));
        one.set_client_id(member.client_id);
        one.set_host(member.client_host.substr(member.client_host.starts_with('/') ? 1 : 0));
        const auto share = decode_consumer_data<ConsumerAssignment>(member.member_assignment);
        if (!share || head.protocol_type != groups::kConsumerType) continue;
        for (const TopicPartitions& topic : share->assigned_partitions) {
            if (!check_topic_name(topic.topic)) continue;
            for (const std::int32_t index : topic.partitions) {
                if (index >= 0 && index < kMaxPartitions) readers[topic.topic][index] = member.member_id;
            }
        }
    }
    const auto add_topic = [&](std::uint64_t id, groups::TopicOffsets offsets) {
        auto& topic = add_named(record, id, offsets.name);
        std::map<std::int32_t, std::string>& members = readers[offsets.name];
        for (const auto& [index, member] : members) offsets.partitions.try_emplace(index);
        for (const auto& [index, offset] : offsets.partitions) {
            auto& partition = add_partition(topic, index, offset.offset);
            if (const auto member = members.find(index); member != members.end()) partition.set_member(member->second);
        }
        readers.erase(topic.name());
    };
    for (const auto& [id, offsets] : group.offsets()) add_topic(id, offsets);
    for (const std::string& name : uncommitted_topics(group)) readers.try_emplace(name);
    while (!readers.empty()) add_topic(0, {readers.begin()->first});
    return record;
}

// Returns the partition's lag, or -1. Without an offset, only the consumer knows where it begins, so all records count.
std::int64_t add_lag(records::KafkaGroup& group, const TopicEnds::Found& topic, std::int32_t index,
                     std::int64_t offset) {
    const std::int64_t lag = topic.lag(index, offset);
    if (lag < 0)
        group.set_lag_unknown(true);
    else
        group.set_lag(group.lag() + lag);
    return lag;
}

// While a group has offsets in a deleted topic, its members may already read a new one of that name.
void check_measurable(records::KafkaGroup& group, const TopicEnds::Found& topic, std::uint64_t topic_id) {
    if (topic.is_deleted ? topic_id != 0 && group.member_count() > 0 : topic.partitions.empty())
        group.set_lag_unknown(true);
}

Error unavailable_groups(const Failure& failure) {
    return {ErrorCode::kUnavailable,
            failure.message.empty() ? "a container is moving or loading its Kafka groups; try again" : failure.message,
            Fate::kUnknown};
}

}  // namespace

void LocalGroups::describe_metrics() {
    publish_group_lags({{{{"group", "other"}, {"kind", "kafka"}}, 0}});
    (void)group_memory();
    publish_transactions(0, {});
}

void LocalGroups::start() {
    gate_.spawn(shared_.main.executor, [this] { return sweep(); });
}

Task<void> LocalGroups::close() {
    gate_.shut();
    closing_.notify_all();
    co_await nodes_.close();
    co_await gate_.close();
}

Task<Failure> LocalGroups::on_loop(Loop& loop, std::function<Task<Failure>(Subrequest&)> work) {
    const Result<Gate::Pass> pass = gate_.enter();
    if (!pass) co_return Failure{Code::kNotCoordinator};
    co_return co_await on(loop.runtime.executor, [&]() -> Task<Failure> {
        Subrequest subrequest{loop};
        Failure failure = co_await work(subrequest);
        co_await subrequest.close();
        co_return failure;
    });
}

Task<Result<void>> LocalGroups::run(groups::GroupKey key, RequestKind kind,
                                    std::function<Code(groups::Group&, const groups::Context&)> step, Once* once) {
    using State = groups::ChangeTickets::State;
    const Loop& any = *shared_.loops.front();
    const ContainerId place = groups::container_of_group(key, any.shard.containers().size());
    Code code = Code::kNone;
    std::optional<Error> outdated;
    const auto ask = [&](groups::Coordinator& one) {
        return one.run(key, true, [&](groups::Group& group, const groups::Context& context) {
            if (once != nullptr && once->is_dry_run) {
                groups::Group copy = group;
                code = step(copy, context);
                return;
            }
            const bool has_ticket = once != nullptr && once->ticket != 0;
            const State state = has_ticket ? one.change_tickets().state_of(once->ticket, key) : State::kValid;
            // Otherwise the commits of a running group would outdate every ticket, and hide the step's own refusal.
            const bool is_valid =
                state == State::kValid || (state == State::kCommitted && (once->allows_members || group.size() > 0));
            if (!is_valid && state != State::kUsed) {
                outdated = proto::outdated_ticket(state == State::kUnknown ? Fate::kUnknown : Fate::kNotApplied);
                return;
            }
            if (has_ticket) once->is_repeat = !is_valid;
            code = step(group, context);
            if (has_ticket && is_valid && once->ticket != 0 && code == Code::kNone)
                one.change_tickets().use(once->ticket, key);
        });
    };
    if (const Failure failure = co_await on_loop(any.home_of(place), [&](Subrequest& subrequest) {
            return ask_coordinator(subrequest, place, kind, 0, ask);
        }))
        co_return unavailable_groups(failure);
    if (outdated) co_return *outdated;
    const std::string name = "Kafka group '" + key.scope + "/" + printable_id(key.id) + "'";
    if (code == Code::kNone) co_return ok();
    if (code == Code::kGroupIdNotFound) co_return Error{ErrorCode::kNotFound, name + " does not exist"};
    if (code == Code::kNonEmptyGroup) {
        co_return Error{
            ErrorCode::kFailedPrecondition,
            name + " has members or an open transaction; stop its consumers, and wait until their sessions have ended"};
    }
    co_return Error{ErrorCode::kFailedPrecondition, group_failure(code, key.id).message};
}

Task<Result<records::KafkaGroups>> LocalGroups::issue_ticket(groups::GroupKey key) {
    const Loop& any = *shared_.loops.front();
    const ContainerId place = groups::container_of_group(key, any.shard.containers().size());
    records::KafkaGroups reply;
    const auto ask = [&](groups::Coordinator& one) {
        reply.set_ticket(one.issue_change_ticket(key));
        return one.run(key, false, [](groups::Group&, const groups::Context&) {});
    };
    if (const Failure failure = co_await on_loop(any.home_of(place), [&](Subrequest& subrequest) {
            return ask_coordinator(subrequest, place, RequestKind::kOther, 0, ask);
        }))
        co_return unavailable_groups(failure);
    co_return reply;
}

Task<Result<records::Topic>> LocalGroups::describe_topic(std::string scope, std::string name, Deadline deadline) {
    records::TopicRequest request;
    request.set_scope(std::move(scope));
    request.set_topic(std::move(name));
    request.set_with_offsets(true);
    auto topic = co_await shared_.control.call(proto::kDescribeTopicMethod, request, deadline);
    if (!topic && topic.error().is(ErrorCode::kInUse)) co_return Error{ErrorCode::kNotFound, topic.error().detail()};
    co_return topic;
}

Task<void> LocalGroups::add_lags(records::KafkaGroup& group) {
    TopicEnds ends{shared_, *this};
    for (const auto& topic : group.topics()) ends.want({group.scope(), topic.name(), topic.id()});
    co_await ends.load(Deadline::after(shared_.main.clock, kLagLimit));
    std::map<std::string, std::uint64_t> deleted;
    for (auto& topic : std::exchange(*group.mutable_topics(), {})) {
        const TopicEnds::Found& found = ends.find({group.scope(), topic.name(), topic.id()});
        const bool is_shared = group.nonce() != 0;
        if (!is_shared) check_measurable(group, found, topic.id());
        if (found.is_deleted && is_shared) deleted[topic.name()] = topic.id();
        if (found.is_deleted) continue;
        // A share group reads added partitions from their beginning, and only its queues know the lag.
        std::set<std::int32_t> known;
        for (const auto& one : topic.partitions()) known.insert(one.index());
        for (std::int32_t index = 0; index < std::ssize(found.partitions); ++index) {
            if (!known.contains(index)) add_partition(topic, index, is_shared ? 0 : -1);
        }
        std::sort(topic.mutable_partitions()->pointer_begin(), topic.mutable_partitions()->pointer_end(),
                  [](const auto* a, const auto* b) { return a->index() < b->index(); });
        for (auto& one : *topic.mutable_partitions()) {
            one.set_end(found.end(one.index()));
            if (!is_shared) one.set_lag(add_lag(group, found, one.index(), one.offset()));
        }
        group.add_topics()->Swap(&topic);
    }
    if (!deleted.empty()) co_await shared_.topics.refresh();
    for (const auto& [name, id] : deleted) co_await add_successor(group, name, id);
}

Task<void> LocalGroups::add_successor(records::KafkaGroup& group, std::string name, std::uint64_t deleted_id) {
    if (names_topic(group, name)) co_return;
    const Result<TopicHandle> topic = co_await shared_.topics.find(group.scope(), name);
    if (topic && (*topic)->id != deleted_id) add_named(group, (*topic)->id, name);
}

// It walks the groups twice, because a copy of their offsets would take more memory than they do.
Task<records::KafkaGroups> LocalGroups::list(std::string scope, std::chrono::seconds limit, std::set<Orphan>& orphans,
                                             std::vector<LagAges::Unread>* unread) {
    const Permits::Permit turn = co_await listings_.take();
    records::KafkaGroups all;
    TopicEnds ends{shared_, *this};
    const auto want = [&](const groups::GroupKey& key, const groups::Group& group) {
        for (const auto& [id, offsets] : group.offsets()) ends.want({key.scope, offsets.name, id});
        for (const auto& [id, starts] : group.starts()) ends.want({key.scope, starts.name, id});
        for (const std::string& name : uncommitted_topics(group)) ends.want({key.scope, name, 0});
    };
    // Only the second walk waits for proofs, and reports failures.
    const MonotonicTime loaded_by = shared_.main.clock.now() + std::chrono::seconds{1};
    const auto look = [&](Subrequest& subrequest) -> Task<Failure> {
        for (const auto coordinators = subrequest.loop().coordinators;
             const auto& [place, coordinator] : coordinators) {
            co_await coordinator->wait_until_loaded(loaded_by);
            if (coordinator->is_loaded() && !coordinator->is_stopped()) (void)coordinator->visit(scope, want);
        }
        co_return Failure{};
    };
    for (Loop* const loop : shared_.loops) (void)co_await on_loop(*loop, look);
    co_await ends.load(Deadline::after(shared_.main.clock, limit));
    std::vector<std::tuple<records::KafkaGroup*, std::string, std::uint64_t>> deleted;
    const auto add = [&](const groups::GroupKey& key, const groups::Group& group) {
        records::KafkaGroup& record = *all.add_groups() = to_summary(key, group);
        if (const auto target = group.settings().find(groups::kDeadLettersSetting); target != group.settings().end())
            (*record.mutable_settings())[target->first] = target->second;
        for (const auto& [id, starts] : group.starts()) {
            if (ends.find({key.scope, starts.name, id}).is_deleted)
                deleted.emplace_back(&record, starts.name, id);
            else
                add_named(record, id, starts.name);
        }
        const auto add_topic = [&](std::uint64_t id, const groups::TopicOffsets& offsets) {
            const TopicEnds::Found& found = ends.find({key.scope, offsets.name, id});
            check_measurable(record, found, id);
            if (found.is_deleted && id != 0) orphans.emplace(key.scope, key.id, id);
            if (found.is_deleted) return;
            add_named(record, id, offsets.name);
            // A partition without an offset has no age, because its consumer may have begun at the end.
            LagAges::Unread behind{key, offsets.name, id};
            for (const auto& [index, offset] : offsets.partitions) {
                if (add_lag(record, found, index, offset.offset) <= 0 || unread == nullptr || offset.offset < 0)
                    continue;
                behind.offsets.emplace_back(
                    index, std::max(offset.offset, found.partitions[static_cast<std::size_t>(index)].start()));
            }
            if (unread != nullptr && id != 0) unread->push_back(std::move(behind));
            for (std::int32_t index = 0; index < std::ssize(found.partitions); ++index) {
                if (!offsets.partitions.contains(index)) add_lag(record, found, index, -1);
            }
        };
        for (const auto& [id, offsets] : group.offsets()) add_topic(id, offsets);
        for (const std::string& name : uncommitted_topics(group)) add_topic(0, {name});
    };
    for (Loop* const loop : shared_.loops) {
        const Failure failure =
            co_await on_loop(*loop, [&](Subrequest& subrequest) { return visit_loop_groups(subrequest, scope, add); });
        if (failure) all.add_troubles(unavailable_groups(failure).detail());
    }
    // A share group keeps a deleted topic for its name, until it has starts in a later one.
    for (const auto& [group, name, id] : deleted) {
        if (names_topic(*group, name)) orphans.emplace(group->scope(), group->id(), id);
    }
    for (const auto& [group, name, id] : deleted) co_await add_successor(*group, name, id);
    co_return all;
}

Task<Result<records::KafkaGroups>> LocalGroups::find_time(GroupsRequest request) {
    records::KafkaGroups reply;
    records::KafkaGroup& group = *reply.add_groups();
    co_await shared_.topics.refresh();
    for (const auto& asked : request.topics()) {
        MR_CO_TRY_VOID(check_topic_name(asked.name()));
        MR_CO_TRY(const TopicHandle topic, co_await shared_.topics.find(request.scope(), asked.name()));
        auto& answer = *group.add_topics();
        answer.set_id(topic->id);
        std::vector<std::optional<std::int64_t>> offsets(topic->partitions.size());
        const auto search = [&](std::size_t index) -> Task<void> {
            const Topic::Partition& partition = topic->partitions[index];
            const auto find = [&](Subrequest& subrequest) -> Task<Failure> {
                const ContainerHandle container = subrequest.find(partition.container);
                if (!container) co_return Failure{};
                topics::Found found =
                    co_await topics::Partitions::find_time(container, partition.name, request.time_ms());
                const Deadline deadline = Deadline::after(subrequest.clock(), kLagLimit);
                if (!co_await shared_.preludes.find_time(topic, static_cast<std::int32_t>(index), request.time_ms(),
                                                         found, deadline))
                    co_return Failure{};
                if (found.status != topics::Status::kOk) co_return Failure{};
                if (!co_await subrequest.settle(container, found.depends_on,
                                                Deadline::after(subrequest.clock(), kLagLimit)))
                    offsets[index] = found.offset < 0 ? found.end_offset : found.offset;
                co_return Failure{};
            };
            (void)co_await on_loop(shared_.loops.front()->home_of(partition.container), find);
        };
        co_await search_at_once(shared_, offsets.size(), 1, search);
        for (std::size_t index = 0; index < offsets.size(); ++index) {
            if (offsets[index]) add_partition(answer, static_cast<std::int32_t>(index), *offsets[index]);
        }
    }
    co_return reply;
}

Task<Result<records::KafkaGroups>> LocalGroups::answer(GroupsRequest request) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (shared_.loops.empty()) co_return unavailable_groups({});
    std::set<Orphan> orphans;
    switch (request.action()) {
        case GroupsRequest::FIND_TIME:
            co_return co_await find_time(std::move(request));
        case GroupsRequest::LIST_TRANSACTIONS:
            co_return co_await list_transactions(request.scope());
        case GroupsRequest::FIND_ENDS:
            if (!request.offsets().empty()) co_return co_await ages_.find_times(std::move(request));
            co_return co_await TopicEnds{shared_, *this}.of_this_node(request);
        case GroupsRequest::FIND_UNENDED:
            co_return co_await find_unended();
        case GroupsRequest::SUBSCRIBERS:
            co_return co_await find_subscribers(std::move(request));
        case GroupsRequest::ABORT_TRANSACTION:
            co_return co_await abort_transaction({request.scope(), request.group(), true},
                                                 {request.ticket(), false, request.dry_run()});
        case GroupsRequest::TRANSACTION_TICKET:
            co_return co_await issue_transaction_ticket({request.scope(), request.group(), true});
        case GroupsRequest::TICKET:
            co_return co_await issue_ticket({request.scope(), request.group()});
        case GroupsRequest::DROP_SCOPE:
            co_return co_await drop_scope(request.scope());
        case GroupsRequest::QUEUES:
        case GroupsRequest::REFRESH_QUEUES:
        case GroupsRequest::RETRY_QUEUES:
            co_return co_await queues_->describe(std::move(request));
        case GroupsRequest::FIND_OLD_KEYS:
            co_return co_await queues_->find_old_keys(std::move(request));
        case GroupsRequest::LIST:
            co_return co_await list(request.scope(), kLagLimit, orphans);
        case GroupsRequest::COPY:
            co_return co_await store_copied(std::move(request));
        case GroupsRequest::RETRY:
            co_return co_await spend_ticket(std::move(request));
        case GroupsRequest::DELETE:
            co_return co_await remove(std::move(request));
        case GroupsRequest::TERMS:
            co_return co_await find_terms({request.scope(), request.group()});
        default:
            co_return co_await change_and_describe(std::move(request));
    }
}

// The caller then asks the queues, so the coordinator never learns the outcome of the retry.
Task<Result<records::KafkaGroups>> LocalGroups::spend_ticket(GroupsRequest request) {
    Once once{request.ticket(), true, request.dry_run()};
    const auto spend = [](groups::Group&, const groups::Context&) { return Code::kNone; };
    MR_CO_TRY_VOID(co_await run({request.scope(), request.group()}, RequestKind::kOther, spend, &once));
    if (once.is_repeat) co_return proto::outdated_ticket(Fate::kUnknown);
    co_return records::KafkaGroups{};
}

Task<Result<records::KafkaGroups>> LocalGroups::remove(GroupsRequest request) {
    Once once{request.ticket(), false, request.dry_run()};
    const auto step = [&once](groups::Group& group, const groups::Context&) {
        return once.is_repeat ? Code::kNone : group.remove();
    };
    MR_CO_TRY_VOID(co_await run({request.scope(), request.group()}, RequestKind::kFrees, step, &once));
    co_return records::KafkaGroups{};
}

Task<Result<records::KafkaGroups>> LocalGroups::find_terms(groups::GroupKey key) {
    records::KafkaGroups reply;
    const auto look = [&](groups::Group& group, const groups::Context&) {
        if (group.exists()) *reply.add_groups() = to_terms(key, group);
        // The permissions depend on these too.
        for (const auto& [id, offsets] : group.offsets()) add_named(*reply.mutable_groups(0), id, offsets.name);
        return Code::kNone;
    };
    MR_CO_TRY_VOID(co_await run(key, RequestKind::kOther, look));
    co_return reply;
}

Task<Result<records::KafkaGroups>> LocalGroups::change_and_describe(GroupsRequest request) {
    for (const auto& topic : request.topics()) MR_CO_TRY_VOID(check_topic_name(topic.name()));
    const groups::GroupKey key{request.scope(), request.group()};
    Once once{request.ticket(), request.action() == GroupsRequest::CONFIGURE, request.dry_run()};
    records::KafkaGroups reply;
    const bool changes = request.action() != GroupsRequest::DESCRIBE;
    const bool only_configures = request.action() == GroupsRequest::CONFIGURE;
    bool is_taken = false;
    groups::Refusal refusal;
    const auto step = [&](groups::Group& group, const groups::Context& context) {
        is_taken = request.action() == GroupsRequest::CREATE_SHARE && !group.is_unused() && !once.is_repeat;
        if (changes && !is_taken && !once.is_repeat) {
            groups::Group trial = group;
            if (!trial.exists() || request.action() == GroupsRequest::CREATE_SHARE) trial.claim(request.owner());
            refusal = change_group(trial, request, context);
            if (refusal) once.ticket = 0;
            if (refusal) return *refusal.why == 0 ? refusal.code : Code::kNone;
            if (!only_configures || !request.only_checks()) group = std::move(trial);
        }
        if (is_taken) once.ticket = 0;
        if (!only_configures) *reply.add_groups() = to_record(key, group);
        return group.exists() || changes ? Code::kNone : Code::kGroupIdNotFound;
    };
    const RequestKind kind = request.action() == GroupsRequest::REMOVE_TOPICS ? RequestKind::kFrees
                             : changes                                        ? RequestKind::kAdds
                                                                              : RequestKind::kOther;
    MR_CO_TRY_VOID(co_await run(key, kind, step, changes ? &once : nullptr));
    if (is_taken)
        co_return Error{ErrorCode::kAlreadyExists,
                        "Kafka group '" + key.scope + "/" + printable_id(key.id) + "' exists already"};
    if (refusal) {
        const bool is_last = request.action() == GroupsRequest::REMOVE_TOPICS && refusal.code == Code::kInvalidRequest;
        co_return Error{ErrorCode::kFailedPrecondition, refusal.why}.because(is_last ? ErrorReason::kLastTopic
                                                                                     : ErrorReason::kNone);
    }
    if (!only_configures && (changes || !request.only_checks())) co_await add_lags(*reply.mutable_groups(0));
    co_return reply;
}

Task<std::string> LocalGroups::find_damage() {
    std::string damage;
    const auto look = [&damage](Subrequest& subrequest) -> Task<Failure> {
        for (const auto& [place, coordinator] : subrequest.loop().coordinators) {
            // The store reports a storage that is away.
            if (!damage.empty() || !coordinator->trouble() || is_transient(*coordinator->trouble())) continue;
            damage = "the groups and transactional ids of container " + to_string(place) +
                     " do not load: " + coordinator->trouble()->detail() + ". Restore long-term storage from a backup";
        }
        co_return Failure{};
    };
    for (Loop* const loop : shared_.loops) (void)co_await on_loop(*loop, look);
    co_return damage;
}

Task<void> LocalGroups::sweep() {
    Clock& clock = shared_.main.clock;
    std::set<Orphan> suspects;
    bool has_published = false;
    MonotonicTime expired_at = clock.now();
    for (std::chrono::nanoseconds pause = kSweepEvery; !gate_.closed();) {
        co_await closing_.wait_until(clock, clock.now() + pause);
        if (gate_.closed()) co_return;
        // A sweep wakes every loop, which a server without groups and queues need not pay for.
        if (std::exchange(has_published, true) && !shared_.has_coordinators) continue;
        const MonotonicTime began = clock.now();
        std::set<Orphan> orphans;
        co_await queues_->sweep();
        if (began >= expired_at + groups::kExpiryCheckEvery) {
            expired_at = began;
            co_await expire_offsets_of_deleted_records();
        }
        co_await expire_offsets_for_room();
        std::vector<LagAges::Unread> unread;
        records::KafkaGroups all = co_await list("", kSweepLagLimit, orphans, &unread);
        if (gate_.closed()) co_return;
        // Long-term storage may hang, and must not delay the sweeps.
        gate_.spawn(shared_.main.executor,
                    [this, unread = std::move(unread)]() mutable { return ages_.publish(std::move(unread)); });
        std::string damage;
        if (!all.troubles().empty()) damage = co_await find_damage();
        damage_ = std::move(damage);
        // Share groups and settings do not expire, and a later scope of the same name must not inherit them.
        std::map<std::string, bool> is_gone;
        for (const records::KafkaGroup& group : all.groups()) {
            if (!group.topics().empty() || group.member_count() > 0) continue;
            if (!is_gone.contains(group.scope()) && clock.now() < began + kSweepLagLimit)
                is_gone[group.scope()] = co_await is_missing_scope(shared_, group.scope());
            if (is_gone[group.scope()]) orphans.emplace(group.scope(), group.id(), 0);
        }
        // Two sweeps must agree, because this node may read the metadata from a server that lags.
        for (const auto& [scope, id, topic_id] : orphans) {
            if (!suspects.contains({scope, id, topic_id})) continue;
            const auto forget = [topic = topic_id](groups::Group& group, const groups::Context&) {
                group.forget_topic(topic);
                if (topic == 0 && group.offsets().empty() && group.pending().empty()) (void)group.remove();
                return Code::kNone;
            };
            if (!co_await run({scope, id}, RequestKind::kFrees, forget)) break;
        }
        suspects = std::move(orphans);
        if (gate_.closed()) co_return;
        co_await queues_->add_statuses(all, false);
        queues_->publish(all);

        std::vector<std::pair<telemetry::Labels, double>> series;
        for (const records::KafkaGroup& group : all.groups()) {
            if (group.lag_unknown() || group.topics().empty()) continue;
            series.push_back({{{"group", group.scope() + "/" + escaped_group_id(group.id())}, {"kind", "kafka"}},
                              static_cast<double>(group.lag())});
        }
        std::ranges::sort(series, std::greater{}, [](const auto& one) { return one.second; });
        double others = 0;
        for (; series.size() > kSeriesMax; series.pop_back()) others += series.back().second;
        if (others > 0) series.push_back({{{"group", "other"}, {"kind", "kafka"}}, others});
        publish_group_lags(series);
        co_await count_transactions();
        group_memory().set(static_cast<double>(shared_.group_budget.used()));
        pause =
            std::clamp<std::chrono::nanoseconds>(kPausePerSweep * (clock.now() - began), kSweepEvery, kSweepPauseMax);
    }
}

}  // namespace millrace::kafka::group_service
