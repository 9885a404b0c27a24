// SPDX-License-Identifier: Apache-2.0
#include "server/groups/topic_lookup.h"

#include <algorithm>
#include <utility>

#include "common/runtime/crossing.h"

namespace millrace::kafka::group_service {
namespace {

// A missing name costs a read of the metadata, so a longer subscription uses the scope's list.
constexpr std::size_t kSingleLookupsMax = 16;

void add_subscribed(groups::SubscribedTopics& topics, const Topic& topic) {
    topics[topic.id] = {topic.name, static_cast<std::int32_t>(topic.partitions.size())};
}

// Leaves out only the topics that certainly do not exist.
Task<Result<groups::SubscribedTopics>> find_named(TopicCache& cache, std::string scope,
                                                  std::vector<std::string> names) {
    groups::SubscribedTopics found;
    if (names.size() > kSingleLookupsMax) {
        MR_CO_TRY(const TopicList all, co_await cache.list(scope));
        for (const std::string& name : names) {
            for (const TopicHandle& topic : std::ranges::equal_range(*all, name, {}, &Topic::name))
                add_subscribed(found, *topic);
        }
        co_return found;
    }
    for (const std::string& name : names) {
        if (!check_topic_name(name)) continue;
        const Result<TopicHandle> topic = co_await cache.find(scope, name);
        if (topic)
            add_subscribed(found, **topic);
        else if (!topic.error().is(ErrorCode::kNotFound) && !topic.error().is(ErrorCode::kInUse))
            co_return topic.error();
    }
    co_return found;
}

}  // namespace

Task<Result<void>> look_up_topics(Shared& shared, GroupAdmin& admin, const Caller& caller, groups::StepInputs& inputs) {
    // A classic member may own a partition that was added a moment ago.
    if (!inputs.is_repeated) co_await shared.topics.refresh();
    MR_CO_TRY(inputs.classic_topics, co_await find_named(shared.topics, caller.scope,
                                                         {inputs.classic_names.begin(), inputs.classic_names.end()}));
    MR_CO_TRY(inputs.topics, co_await find_named(shared.topics, caller.scope, inputs.subscription.names));
    if (!inputs.subscription.pattern.empty()) {
        MR_CO_TRY(const TopicList matches, co_await shared.topics.match(caller.scope, inputs.subscription.pattern));
        for (const TopicHandle& topic : *matches) add_subscribed(inputs.topics, *topic);
    }
    std::erase_if(inputs.topics,
                  [&](const auto& one) { return !may_read_topic(caller, caller.scope, one.second.name); });
    if (!inputs.share) co_return ok();
    std::vector<std::string> fresh;
    for (const auto& [id, topic] : inputs.topics) {
        if (!inputs.started.contains(id)) fresh.push_back(topic.name);
    }
    if (fresh.empty()) co_return ok();
    // The topic is younger than the subscription, and so are all its records.
    if (inputs.is_repeated) inputs.share->start = groups::ShareSettings::Start::kEarliest;
    const auto locate = [&] { return admin.find_starts(caller.scope, fresh, *inputs.share); };
    MR_CO_TRY(inputs.starts, co_await on(shared.main.executor, locate));
    co_return ok();
}

}  // namespace millrace::kafka::group_service
