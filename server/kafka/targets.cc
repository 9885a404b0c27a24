// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/targets.h"

#include <algorithm>
#include <utility>

#include "common/runtime/at_once.h"
#include "common/runtime/permits.h"

namespace millrace::kafka::port {

Target::Target(const FoundTopic& found, std::int32_t its_index)
    : topic{found.topic}, index{its_index}, failure{found.failure.code} {
    if (failure && found.texts_left-- > 0) failure.message = found.failure.message;
    // Java's consumer throws on the codes that a broker never puts into a Fetch.
    if (failure.code == Code::kInvalidTopicException) failure.code = Code::kUnknownTopicOrPartition;
    if (failure.code == Code::kRequestTimedOut) failure.code = Code::kNotLeaderOrFollower;
    if (!failure && (index < 0 || std::cmp_greater_equal(index, topic->partitions.size())))
        failure = {Code::kUnknownTopicOrPartition, "the topic has no partition " + std::to_string(index)};
}

std::vector<Group> group_by_loop(const Exchange& exchange, std::span<const Target> targets) {
    std::vector<Group> groups;
    for (std::size_t place = 0; place < targets.size(); ++place) {
        if (targets[place].failure) continue;
        Loop* const home = &exchange.loop().home_of(targets[place].partition().container);
        auto group = std::ranges::find(groups, home, &Group::loop);
        if (group == groups.end()) group = groups.insert(group, {home, {}});
        group->places.push_back(place);
    }
    return groups;
}

Task<void> run_on_loops(Exchange& exchange, const std::vector<Group>& groups, GroupWork work) {
    const auto run_one = [&](std::size_t index) -> Task<Result<void>> {
        const Group& group = groups[index];
        co_await exchange.run_on(*group.loop, [&](Subrequest& subrequest) { return work(subrequest, group.places); });
        co_return ok();
    };
    const Loop& loop = exchange.loop();
    const Executor& here = exchange.header().call == Call::kProduce ? loop.runtime.executor : loop.sliced;
    (void)co_await (groups.size() == 1 ? run_one(0) : for_each_at_once(here, groups.size(), run_one, groups.size()));
}

Task<void> ask_partitions(Exchange& exchange, std::span<Target> targets, Deadline deadline, Question question) {
    const std::vector<Group> groups = group_by_loop(exchange, targets);
    const auto ask = [&](Subrequest& subrequest, std::span<const std::size_t> places) -> Task<void> {
        struct Asked {
            ContainerHandle container;
            std::optional<container::Dependency> depends_on{};  // set once it has answered
        };
        std::vector<Asked> all(places.size());
        Permits entrance{1};  // a subrequest waits for one container at a time
        const auto ask_one = [&](std::size_t i) -> Task<void> {
            Target& target = targets[places[i]];
            {
                const Permits::Permit turn = co_await entrance.take();
                all[i].container = co_await subrequest.enter(target.partition().container, deadline);
            }
            if (!all[i].container || subrequest.is_cancelled()) {
                target.failure = not_leader();
            } else if (deadline.passed(subrequest.clock())) {
                target.failure = {Code::kRequestTimedOut, "the request's earlier partitions have used up its time"};
            } else {
                const topics::Answer answer = co_await question(places[i], all[i].container);
                target.failure = failure_of(answer, subrequest.loop());
                all[i].depends_on = answer.depends_on;
            }
        };
        co_await search_at_once(exchange.shared(), places.size(), groups.size(), ask_one);
        // The answers of one container share a proof.
        const Deadline proof_by = Deadline::after(subrequest.clock(), kProofLimit);
        for (std::size_t i = 0; i < places.size(); ++i) {
            if (!all[i].depends_on) continue;
            if (co_await subrequest.settle(all[i].container, *all[i].depends_on, proof_by))
                targets[places[i]].failure = not_leader();
        }
    };
    co_await run_on_loops(exchange, groups, ask);
}

}  // namespace millrace::kafka::port
