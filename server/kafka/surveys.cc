// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/surveys.h"

#include <algorithm>
#include <utility>

#include "common/runtime/crossing.h"
#include "server/kafka/group_admin.h"

namespace millrace::kafka::port {
namespace {

// A step asks for topics and for the log once each, unless other requests change its group meanwhile.
constexpr int kSurveysMax = 4;
// A missing name costs a read of the metadata, so a longer subscription uses the scope's list.
constexpr std::size_t kSingleLookupsMax = 16;
// A member's topics follow a change of its permissions within this time.
constexpr std::chrono::seconds kPermissionsLife{10};

void add_surveyed(groups::RosterTopics& topics, const Topic& topic) {
    topics[topic.id] = {topic.name, static_cast<std::int32_t>(topic.partitions.size())};
}

// Leaves out only the topics that certainly do not exist.
Task<Result<groups::RosterTopics>> find_named(Exchange& exchange, std::vector<std::string> names) {
    TopicCache& cache = exchange.shared().topics;
    groups::RosterTopics found;
    if (names.size() > kSingleLookupsMax) {
        MR_CO_TRY(const TopicList all, co_await cache.list(exchange.caller().scope));
        for (const std::string& name : names) {
            for (const TopicHandle& topic : std::ranges::equal_range(*all, name, {}, &Topic::name))
                add_surveyed(found, *topic);
        }
        co_return found;
    }
    for (const std::string& name : names) {
        if (!check_topic_name(name)) continue;
        const Result<TopicHandle> topic = co_await cache.find(exchange.caller().scope, name);
        if (topic)
            add_surveyed(found, **topic);
        else if (!topic.error().is(ErrorCode::kNotFound) && !topic.error().is(ErrorCode::kInUse))
            co_return topic.error();
    }
    co_return found;
}

Task<Result<void>> answer_survey(Exchange& exchange, groups::Survey& survey) {
    Shared& shared = exchange.shared();
    const Caller& caller = exchange.caller();
    // A classic member may own a partition that was added a moment ago.
    if (!survey.is_repeated) co_await shared.topics.refresh();
    MR_CO_TRY(survey.classic_topics,
              co_await find_named(exchange, {survey.classic_names.begin(), survey.classic_names.end()}));
    MR_CO_TRY(survey.topics, co_await find_named(exchange, survey.interest.names));
    if (!survey.interest.pattern.empty()) {
        MR_CO_TRY(const TopicList matches, co_await shared.topics.match(caller.scope, survey.interest.pattern));
        for (const TopicHandle& topic : *matches) add_surveyed(survey.topics, *topic);
    }
    std::erase_if(survey.topics,
                  [&](const auto& one) { return !may_read_topic(caller, caller.scope, one.second.name); });
    if (!survey.share) co_return ok();
    std::vector<std::string> fresh;
    for (const auto& [id, topic] : survey.topics) {
        if (!survey.started.contains(id)) fresh.push_back(topic.name);
    }
    if (fresh.empty()) co_return ok();
    // The topic is younger than the subscription, and so are all its records.
    if (survey.is_repeated) survey.share->start = groups::ShareSettings::Start::kEarliest;
    const auto locate = [&] { return shared.admin->find_starts(caller.scope, fresh, *survey.share); };
    MR_CO_TRY(survey.starts, co_await on(shared.main.executor, locate));
    co_return ok();
}

}  // namespace

groups::Origin origin_of(const Exchange& exchange) {
    const std::string& peer = exchange.caller().credentials.peer;
    return {0, exchange.version(), exchange.header().client_id.value_or(""), "/" + peer.substr(0, peer.rfind(':'))};
}

Task<Failure> run_as_member(Exchange& exchange, std::string id, GroupUse use, SurveyedStep step,
                            std::optional<groups::Reply>* reply) {
    using groups::Survey;
    const Caller& caller = exchange.caller();
    if (Failure refused = check_group(exchange, id, false)) co_return refused;
    Survey survey{.stamp = exchange.shared().topics.generation(caller.scope)};
    if (caller.identity)
        survey.stamp += static_cast<std::uint64_t>(exchange.clock().now().time_since_epoch() / kPermissionsLife);
    const auto attempt = [&](groups::Group& group, const groups::Context& context, groups::Ticket ticket) {
        step(group, survey, context, ticket);
        // Each attempt has its own ticket, and waits for a reply to it.
        if (survey.has_need() && ticket != 0) group.members().add_reply({ticket, {}});
    };
    for (int left = kSurveysMax; left > 0; --left) {
        survey.has_log = adds_to_log(use.kind);
        const Failure failure = co_await run_on_group(exchange, id, use, attempt, reply);
        if (failure || !survey.has_need()) co_return failure;
        if (std::exchange(survey.need, Survey::Need::kNothing) == Survey::Need::kLog) {
            use.kind = RequestKind::kAdds;
            continue;
        }
        const Result<void> done = co_await answer_survey(exchange, survey);
        survey.lookup = done ? Survey::Lookup::kDone : Survey::Lookup::kFailed;
        if (done || survey.is_repeated) continue;
        co_return Failure{done.error().is(ErrorCode::kInvalidArgument) ? Code::kInvalidRegularExpression
                                                                       : Code::kCoordinatorLoadInProgress,
                          done.error().detail()};
    }
    co_return Failure{Code::kCoordinatorLoadInProgress};
}

}  // namespace millrace::kafka::port
