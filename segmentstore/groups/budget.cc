// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/budget.h"

#include <algorithm>
#include <utility>

#include "segmentstore/groups/group.h"

namespace millrace::kafka::groups {

Budget::Room Budget::room_within(std::size_t bytes, Weight used, Weight scope, Weight group) {
    const auto left = [](std::size_t limit, std::size_t used) { return std::max(limit, used) - used; };
    const auto percent = [bytes](std::size_t share) { return bytes * share / 100; };
    const std::size_t live = used.all - used.lasting;
    // A node may have inherited more offsets than it would have admitted.
    const std::size_t live_max = bytes - std::min(used.lasting, percent(85));
    const auto for_live = [&](std::size_t quarters) {
        const std::size_t room =
            std::min({left(live_max / 4 * quarters, live), left(bytes / 8 * quarters, scope.all - scope.lasting),
                      left(kGroupWeightMax / 4 * quarters, group.all)});
        // A group that does not exist yet needs its own weight too.
        return left(room, group.all == 0 ? kGroupWeight : 0);
    };
    // One scope leaves a tenth of the memory to the offsets of the others.
    const auto for_offsets = [&, lasting = used.lasting](std::size_t share, std::size_t kept_free,
                                                         std::size_t group_max) {
        const std::size_t room = std::min({left(percent(share), lasting), left(percent(share - 10), scope.lasting),
                                           left(bytes, lasting + live + kept_free), left(group_max, group.all)});
        return left(room, group.lasting == 0 ? kGroupWeight : 0);
    };
    // New groups are refused first, then new partitions of the others, and last longer metadata.
    constexpr std::size_t kGroupRoom = kGroupWeightMax / 4 * 3;
    return {for_live(3),
            for_live(4),
            for_live(2),
            group.lasting == 0 ? for_offsets(80, live / 2, kGroupRoom) : for_offsets(83, live / 3, kGroupRoom),
            for_offsets(85, 0, kGroupWeightMax),
            for_offsets(70, live / 2, kGroupRoom)};
}

Budget::Room Budget::room_for(const std::string& scope, Weight group) const {
    const MutexLock lock{mutex_};
    const auto found = scopes_.find(scope);
    return room_within(bytes_max_, used_, found == scopes_.end() ? Weight{} : found->second, group);
}

void Budget::change(const std::string& scope, Weight before, Weight after) {
    if (before == after) return;
    const MutexLock lock{mutex_};
    Weight& of_scope = scopes_[scope];
    for (Weight* const sum : {&used_, &of_scope}) {
        sum->all += after.all - before.all;
        sum->lasting += after.lasting - before.lasting;
    }
    if (of_scope.all == 0) scopes_.erase(scope);
}

std::size_t Budget::used() const {
    const MutexLock lock{mutex_};
    return used_.all;
}

// By default, the last sixteenth holds some 3,000 small groups, which may come before the next expiry.
bool Budget::is_short(const std::string& scope) const {
    const MutexLock lock{mutex_};
    const auto found = scopes_.find(scope);
    const Weight weight = found == scopes_.end() ? Weight{} : found->second;
    return room_within(bytes_max_ / 16 * 15, used_, weight, {}).offset_room == 0;
}

void Budget::set_unused(std::map<std::string, std::size_t> weights) {
    const MutexLock lock{mutex_};
    unused_ = std::move(weights);
}

// It names no scope, because anybody may read the health of a server.
std::string Budget::warning() const {
    const MutexLock lock{mutex_};
    const auto without = [](Weight weight, std::size_t unused) {
        unused = std::min(unused, weight.lasting);
        return Weight{weight.all - unused, weight.lasting - unused};
    };
    Weight used = used_;
    for (const auto& [scope, unused] : unused_) used = without(used, unused);
    for (const auto& [scope, weight] : scopes_) {
        const auto unused = unused_.find(scope);
        const Room room =
            room_within(bytes_max_ / 5 * 4, used, without(weight, unused == unused_.end() ? 0 : unused->second), {});
        if (room.offset_room > 0 && room.room > 0) continue;
        return "they have used over 80 % of their memory, and new ones are refused once it is full. Delete unused "
               "groups, or raise kafka-memory-bytes";
    }
    return "";
}

}  // namespace millrace::kafka::groups
