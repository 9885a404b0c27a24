// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/assignors.h"

#include <algorithm>
#include <functional>
#include <map>
#include <queue>
#include <set>
#include <utility>

namespace millrace::kafka::groups {
namespace {

// Thousands of members with different topics stay less even, rather than hold up their event loop.
constexpr std::int64_t kVainLooksMax = 4'000'000;

// How many partitions a member has, and its place in the list.
using MemberLoad = std::pair<std::size_t, std::size_t>;

std::map<std::uint64_t, std::vector<std::size_t>> readers_of(Candidates members) {
    std::map<std::uint64_t, std::vector<std::size_t>> readers;
    for (std::size_t place = 0; place < members.size(); ++place) {
        for (const std::uint64_t id : members[place]->topics) readers[id].push_back(place);
    }
    return readers;
}

bool reads(const AssignedMember& member, PartitionKey partition) {
    return std::ranges::binary_search(member.topics, partition.topic_id);
}

// The fullest member gives its last partition to the emptiest that reads it, until no move helps.
void even_out(Candidates members, Targets& targets) {
    std::set<MemberLoad> loads;
    for (std::size_t place = 0; place < targets.size(); ++place) loads.emplace(targets[place].size(), place);
    std::int64_t looks_left = kVainLooksMax;
    for (bool has_moved = true; std::exchange(has_moved, false);) {
        for (std::set<MemberLoad> givers = loads; !givers.empty();) {
            const MemberLoad giver = givers.extract(std::prev(givers.end())).value();
            std::vector<PartitionKey>& from = targets[giver.second];
            for (auto next = loads.begin(); next->first + 1 < giver.first && looks_left > 0; ++next) {
                const MemberLoad taker = *next;
                const auto moved = std::find_if(from.rbegin(), from.rend(),
                                                [&](PartitionKey one) { return reads(*members[taker.second], one); });
                looks_left -= moved - from.rbegin();
                if (moved == from.rend()) continue;
                targets[taker.second].push_back(*moved);
                from.erase(std::prev(moved.base()));
                for (std::set<MemberLoad>* const set : {&loads, &givers}) {
                    set->erase(giver);
                    set->erase(taker);
                    set->insert({{giver.first - 1, giver.second}, {taker.first + 1, taker.second}});
                }
                has_moved = true;
                break;
            }
        }
    }
}

}  // namespace

Targets assign_uniform(Candidates members, const SubscribedTopics& topics) {
    Targets targets(members.size());
    std::set<PartitionKey> kept;
    for (std::size_t place = 0; place < members.size(); ++place) {
        for (const PartitionKey& partition : members[place]->target) {
            if (reads(*members[place], partition) && kept.insert(partition).second) targets[place].push_back(partition);
        }
        // A member then gives away some partitions of each topic, and not all of the busiest.
        std::ranges::sort(targets[place], {}, [](PartitionKey one) { return std::pair{one.index, one.topic_id}; });
    }
    for (const auto& [id, readers] : readers_of(members)) {
        std::priority_queue<MemberLoad, std::vector<MemberLoad>, std::greater<>> emptiest;
        for (const std::size_t place : readers) emptiest.emplace(targets[place].size(), place);
        for (std::int32_t index = 0; index < topics.at(id).partitions; ++index) {
            if (kept.contains({id, index})) continue;
            const std::size_t place = emptiest.top().second;
            targets[place].push_back({id, index});
            emptiest.pop();
            emptiest.emplace(targets[place].size(), place);
        }
    }
    even_out(members, targets);
    for (std::vector<PartitionKey>& target : targets) std::ranges::sort(target);
    return targets;
}

Targets assign_ranges(Candidates members, const SubscribedTopics& topics) {
    Targets targets(members.size());
    for (const auto& [id, readers] : readers_of(members)) {
        const std::int32_t partitions = topics.at(id).partitions;
        for (std::int32_t index = 0; index < partitions; ++index)
            targets[readers[static_cast<std::size_t>(index * std::ssize(readers) / partitions)]].push_back({id, index});
    }
    return targets;
}

std::vector<std::vector<Slice>> assign_slices(Candidates members, const SubscribedTopics& topics) {
    const auto all = readers_of(members);
    std::size_t pairs = 0;
    for (const auto& [id, readers] : all) pairs += readers.size() * static_cast<std::size_t>(topics.at(id).partitions);
    std::vector<std::vector<Slice>> slices(members.size());
    for (const auto& [id, readers] : all) {
        const auto partitions = static_cast<std::size_t>(topics.at(id).partitions);
        const std::size_t count = std::max((partitions + readers.size() - 1) / readers.size(),
                                           partitions * kSharePairsMax / std::max(pairs, kSharePairsMax));
        for (std::size_t rank = 0; rank < readers.size(); ++rank)
            slices[readers[rank]].push_back(
                {id, static_cast<std::int32_t>(rank * partitions / readers.size()), static_cast<std::int32_t>(count)});
    }
    return slices;
}

}  // namespace millrace::kafka::groups
