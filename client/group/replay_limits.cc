// SPDX-License-Identifier: Apache-2.0
#include "client/group/replay_limits.h"

#include "client/group/codec.h"

namespace millrace::client::group {

namespace {

constexpr std::int64_t kSmallLogBytes = 64 * 1024;
constexpr std::int64_t kOneLogBytesMax = 4 * 1024 * 1024;
constexpr std::int64_t kLargeLogsBytesMax = 12 * 1024 * 1024;

// The unit of cost is about one byte that an update allocates or compares.
constexpr std::size_t kReplayCostMax = 32 * 1024 * 1024;
constexpr std::size_t kEntryCost = 128;
constexpr std::size_t kVisitCost = 16;

Error beyond_replay_limit(const std::string& why) {
    return {ErrorCode::kInvalidArgument, why + "; use 'millrace group describe'"};
}

std::size_t cost_of_copy(const Offsets& offsets) {
    std::size_t cost = 0;
    for (const auto& [segment, offset] : offsets)
        cost += kEntryCost + segment.stream.scope.size() + segment.stream.stream.size();
    return cost;
}

std::size_t cost_of_names(const Checkpoints& checkpoints) {
    std::size_t cost = 0;
    for (const std::string& name : checkpoints.names) cost += kVisitCost + name.size();
    return cost;
}

std::size_t cost_of_removal(const State& state, const std::string& reader) {
    const Checkpoints& checkpoints = state.checkpoints;
    const std::size_t names = cost_of_names(checkpoints);
    std::size_t cost = names + checkpoints.names.size() * reader.size();
    const auto held = state.assigned.find(reader);
    const std::size_t each = names + (held == state.assigned.end() ? 0 : cost_of_copy(held->second));
    for (const std::string& name : checkpoints.names) {
        if (cost > kReplayCostMax) break;
        const auto missing = checkpoints.missing.find(name);
        if (missing != checkpoints.missing.end() && missing->second.contains(reader)) cost += each;
    }
    return cost;
}

// Returns the cost that grows with the state. The rest grows with the update's own size, which admit() limits.
std::size_t cost_of_update(const State& state, const Update& update) {
    if (const auto* begin = std::get_if<BeginCheckpoint>(&update)) {
        std::size_t cost = cost_of_copy(state.unassigned);
        for (const auto& [reader, held] : state.assigned) cost += kEntryCost + reader.size() + begin->checkpoint.size();
        return cost;
    }
    if (const auto* removal = std::get_if<RemoveReader>(&update)) return cost_of_removal(state, removal->reader);
    if (std::holds_alternative<Complete>(update)) return kVisitCost * state.future.size();
    if (std::holds_alternative<ClearCheckpointsBefore>(update) || std::holds_alternative<CancelCheckpoints>(update))
        return cost_of_names(state.checkpoints);
    return 0;
}

Result<void> apply_within_limit(State& state, const std::vector<StateRecord>& records) {
    std::size_t cost = 0;
    for (const StateRecord& record : records) {
        for (const Bytes& part : record.parts) {
            MR_TRY(const Update update, decode_update(part));
            cost += cost_of_update(state, update);
            if (cost > kReplayCostMax)
                return beyond_replay_limit("the group's log needs more memory or work than the server allows");
            MR_TRY_VOID(apply_update(state, update));
        }
    }
    return ok();
}

}  // namespace

Result<void> ReplayLimits::admit(std::int64_t log_bytes) {
    if (log_bytes <= kSmallLogBytes) return ok();
    if (log_bytes > kOneLogBytesMax)
        return beyond_replay_limit("the group's log has over " + std::to_string(kOneLogBytesMax >> 20) + " MiB");
    if (large_bytes_ + log_bytes - kSmallLogBytes > kLargeLogsBytesMax)
        return beyond_replay_limit("the logs of this request's groups are too large together");
    large_bytes_ += log_bytes - kSmallLogBytes;
    return ok();
}

Result<void> ReplayLimits::replay(State& state, const std::vector<StateRecord>& records) {
    Result<void> applied = apply_within_limit(state, records);
    // The copies go before the caller waits again, so that only one group at a time holds them.
    if (!applied) state = {};
    state.checkpoints.offsets.clear();
    state.checkpoints.last.clear();
    for (auto& [name, readers] : state.checkpoints.missing) readers.clear();
    return applied;
}

}  // namespace millrace::client::group
