// SPDX-License-Identifier: Apache-2.0
//
// The part of LocalGroups that lets unused offsets expire (docs/internals/decisions/kafka-groups.md, "Expiry"). No
// coordinator can decide that alone: the records lie in other containers, and all groups of a node share their memory.
#include <algorithm>
#include <map>
#include <utility>

#include "common/telemetry/log.h"
#include "server/groups/local_groups.h"
#include "server/groups/topic_ends.h"

namespace millrace::kafka::group_service {
namespace {

constexpr std::chrono::seconds kExpiryEndsLimit{15};

}  // namespace

Task<void> LocalGroups::visit_unused(UnusedVisitor visitor) {
    const auto look = [&](Subrequest& subrequest) -> Task<Failure> {
        for (const auto& entry : subrequest.loop().coordinators) {
            const groups::Coordinator& coordinator = *entry.second;
            if (!coordinator.is_loaded() || coordinator.is_stopped()) continue;
            const groups::Time now = coordinator.now();
            (void)coordinator.visit("", [&](const groups::GroupKey& key, const groups::Group& group) {
                const groups::UnusedOffsets unused = group.unused_offsets(coordinator.rules(), now);
                if (!unused.partitions.empty()) visitor(key, group, unused);
            });
        }
        co_return Failure{};
    };
    for (Loop* const loop : shared_.loops) (void)co_await on_loop(*loop, look);
}

// An offset before the start sends its consumer to auto.offset.reset, exactly as no offset does. An offset at the start
// must stay, also in an empty partition, because `latest` would skip the records that come next.
Task<void> LocalGroups::expire_offsets_of_deleted_records() {
    TopicEnds ends{shared_, *this};
    co_await visit_unused([&](const groups::GroupKey& key, const groups::Group& group, const groups::UnusedOffsets&) {
        for (const auto& [id, offsets] : group.offsets()) ends.want({key.scope, offsets.name, id});
    });
    co_await ends.load(Deadline::after(shared_.main.clock, kExpiryEndsLimit));
    const auto is_passed = [&](const groups::GroupKey& key, const groups::Group& group, groups::PartitionKey one) {
        const TopicEnds::Found& found = ends.find({key.scope, group.offsets().at(one.topic_id).name, one.topic_id});
        return !found.is_deleted && found.end(one.index) >= 0 &&
               group.find(one)->offset < found.partitions[static_cast<std::size_t>(one.index)].start();
    };
    std::vector<groups::GroupKey> keys;
    co_await visit_unused(
        [&](const groups::GroupKey& key, const groups::Group& group, const groups::UnusedOffsets& unused) {
            if (std::ranges::any_of(unused.partitions, [&](auto one) { return is_passed(key, group, one); }))
                keys.push_back(key);
        });
    for (const groups::GroupKey& key : keys) {
        const auto expire = [&](groups::Group& group, const groups::Context& context) {
            group.expire_offsets(context, [&](groups::PartitionKey one) { return is_passed(key, group, one); });
            return Code::kNone;
        };
        if (!co_await run(key, RequestKind::kFrees, expire)) co_return;
    }
}

Task<void> LocalGroups::expire_offsets_for_room() {
    groups::Budget& budget = shared_.group_budget;
    std::map<std::string, std::size_t> weights;
    std::vector<std::pair<groups::Time, groups::GroupKey>> idle;
    co_await visit_unused([&](const groups::GroupKey& key, const groups::Group&, const groups::UnusedOffsets& unused) {
        weights[key.scope] += unused.weight;
        if (budget.is_short(key.scope)) idle.emplace_back(unused.idle_for, key);
    });
    budget.set_unused(std::move(weights));
    std::ranges::sort(idle, std::greater{}, [](const auto& one) { return one.first; });
    for (const auto& one : idle) {
        const groups::GroupKey& key = one.second;
        if (!budget.is_short(key.scope)) continue;
        std::size_t count = 0;
        const auto expire = [&](groups::Group& group, const groups::Context& context) {
            count += group.expire_offsets(context);
            return Code::kNone;
        };
        // After a failure, the next group would lose its offsets in place of one that has been idle for longer.
        if (!co_await run(key, RequestKind::kFrees, expire)) co_return;
        if (count == 0) continue;
        MR_LOG_WARN("a Kafka group's unused offsets have made room for new ones; raise kafka-memory-bytes to keep more",
                    {"group", key.scope + "/" + escaped_group_id(key.id)}, {"offsets", count});
    }
}

}  // namespace millrace::kafka::group_service
