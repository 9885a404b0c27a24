// SPDX-License-Identifier: Apache-2.0
#include "client/group/plan.h"

#include <algorithm>

#include "client/group/lost_streams.h"

namespace millrace::client::group {

namespace {

// No checkpoint has this name, so confirming it only stores offsets.
constexpr const char* kStoreOnly = "#store";

Result<void> add_completions(const State& state, const std::string& reader, std::vector<Complete> completed,
                             Updates& updates) {
    // Complete segments of only one stream per record, so that the completions cannot interfere with each other.
    const StreamName stream = completed.front().segment.stream;
    std::erase_if(completed, [&](const Complete& one) { return one.segment.stream != stream; });
    const auto last = std::ranges::find_if(completed, [](const Complete& one) { return one.successors.empty(); });
    if (last != completed.end()) note_last_segment(state, last->segment, updates);
    const Offsets active = state.active();
    bool disturbs = false;
    for (Complete& one : completed) {
        one.reader = reader;
        // A Java reader may have released a successor too early. It must not start a second time.
        std::erase_if(one.successors,
                      [&](const auto& next) { return active.contains(next.first) && active.at(next.first) >= 0; });
        disturbs = disturbs || disturbs_other_streams(state, one.segment);
    }
    if (!disturbs) {
        updates.insert(updates.end(), completed.begin(), completed.end());
        return ok();
    }
    State next = state;
    for (const Update& update : updates) MR_TRY_VOID(apply_update(next, update));
    for (const Complete& one : completed) MR_TRY_VOID(complete_within_stream(next, one));
    updates.clear();
    updates.emplace_back(std::move(next));
    return ok();
}

}  // namespace

Result<Plan> plan_record(const State& state, const Lease& lease, Progress progress, std::size_t target) {
    const std::string& reader = lease.reader;
    const Offsets& held = state.assigned.at(reader);
    const std::vector<std::string> checkpoints = state.checkpoints.waiting_for(reader);
    const bool confirms = progress.at_checkpoint && !checkpoints.empty();
    Offsets moved;
    std::ranges::set_difference(progress.finished, held, std::inserter(moved, moved.end()));

    Plan plan{{}, confirms || !moved.empty()};
    add_heartbeat(state, lease, moved, plan.updates);
    if (confirms) plan.updates.emplace_back(ConfirmCheckpoint{checkpoints.front(), reader, *progress.at_checkpoint});
    if (!moved.empty()) plan.updates.emplace_back(ConfirmCheckpoint{kStoreOnly, reader, std::move(moved)});
    // A checkpoint would miss a segment that moves before this reader has confirmed, or count it twice.
    if (checkpoints.size() > (confirms ? 1U : 0U)) return plan;

    for (const Segment& segment : progress.released)
        plan.updates.emplace_back(Release{reader, segment, progress.finished.at(segment)});
    if (!progress.released.empty() || !progress.completed.empty()) plan.news = true;
    std::size_t count = held.size();
    for (auto free = state.unassigned.begin(); free != state.unassigned.end() && count < target; ++free, ++count) {
        plan.updates.emplace_back(Acquire{reader, free->first});
        plan.news = true;
    }
    if (!progress.completed.empty())
        MR_TRY_VOID(add_completions(state, reader, std::move(progress.completed), plan.updates));
    return plan;
}

}  // namespace millrace::client::group
