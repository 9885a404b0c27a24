// SPDX-License-Identifier: Apache-2.0
//
// The action SUBSCRIBERS of the call kafkaGroups: it finds the queues whose unfinished records retention must keep.
#include <set>
#include <utility>

#include "server/groups/group_admin.h"

namespace millrace::kafka::group_service {

Task<records::KafkaGroups> LocalGroups::find_subscribers(records::KafkaGroupsRequest request) {
    records::KafkaGroups all;
    const auto add = [&](const groups::GroupKey& key, const groups::Group& group) {
        const bool is_set = group.settings().contains(groups::kSubscriberSetting);
        const groups::GroupSettings& settings = is_set ? group.settings() : shared_.options.group_defaults;
        const auto setting = settings.find(groups::kSubscriberSetting);
        if (setting == settings.end() || setting->second != "true") return;
        for (const records::KafkaGroup::Topic& asked : request.topics()) {
            if (!group.reads(asked.name())) continue;
            records::KafkaGroup& record = *all.add_groups();
            record.set_scope(key.scope);
            record.set_id(key.id);
            record.set_type("share");
            record.add_topics()->set_id(asked.id());
            record.mutable_topics(0)->set_name(asked.name());
        }
    };
    const auto visit = [&](groups::Coordinator& one) { return one.visit(request.scope(), add); };
    const auto look = [&](Subrequest& subrequest) -> Task<Failure> {
        Loop& loop = subrequest.loop();
        for (std::uint32_t number = 0; number < loop.shard.containers().size(); ++number) {
            const ContainerId place{number};
            const ContainerHandle container = &loop.home_of(place) == &loop ? subrequest.find(place) : nullptr;
            if (!container) continue;
            Failure failure;
            if (container->find(groups::kGroupSegment) || loop.coordinators.contains(place))
                failure = co_await ask_coordinator(subrequest, place, RequestKind::kOther, 0, visit);
            if (!failure) all.add_containers(number);
        }
        co_return Failure{};
    };
    for (Loop* const loop : shared_.loops) (void)co_await on_loop(*loop, look);
    co_return all;
}

GroupAdmin::Answer GroupAdmin::find_subscribers(Request request) {
    // A group reads its topics by name.
    for (records::KafkaGroup::Topic& asked : *request.mutable_topics()) {
        MR_CO_TRY(const TopicHandle topic, co_await shared_.topics.find(request.scope(), to_topic_id(asked.id())));
        asked.set_name(topic->name);
    }
    const ClusterMap cluster = shared_.options.cluster();
    records::KafkaGroups all = co_await ask_all(std::move(request));
    const std::set<std::uint32_t> answered{all.containers().begin(), all.containers().end()};
    for (std::uint32_t container = 0; container < cluster.servers.size(); ++container) {
        // A node without a controller runs no groups.
        const bool has_none = cluster.servers[container] != kNoBroker && cluster.server_of(container) == nullptr;
        if (has_none || answered.contains(container)) continue;
        co_return Error{ErrorCode::kUnavailable,
                        "the groups of container " + std::to_string(container) + " do not answer"};
    }
    co_await local_.queues().add_statuses(all, true);
    co_return all;
}

}  // namespace millrace::kafka::group_service
