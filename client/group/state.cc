// SPDX-License-Identifier: Apache-2.0
#include "client/group/state.h"

#include <algorithm>

namespace millrace::client::group {

namespace {

Error misfit(const std::string& reader, const std::string& what) {
    return {ErrorCode::kCorrupt, "the group's log is inconsistent: reader " + reader + " " + what};
}

// Changes existing entries only.
void overwrite(Offsets& offsets, const Offsets& newer) {
    for (const auto& [segment, offset] : newer) {
        if (const auto found = offsets.find(segment); found != offsets.end()) found->second = offset;
    }
}

Result<void> take_from_reader(State& state, const std::string& reader, const Segment& segment) {
    const auto found = state.assigned.find(reader);
    if (found != state.assigned.end() && found->second.erase(segment) == 1) return ok();
    return misfit(reader, "does not hold " + segment_name(segment.stream, segment.id));
}

Result<void> confirm(Checkpoints& checkpoints, const ConfirmCheckpoint& update) {
    const auto missing = checkpoints.missing.find(update.checkpoint);
    if (missing == checkpoints.missing.end()) return ok();
    if (missing->second.erase(update.reader) == 0) return misfit(update.reader, "confirms a checkpoint twice");
    Offsets& offsets = checkpoints.offsets[update.checkpoint];
    for (const auto& [segment, offset] : update.offsets) offsets[segment] = offset;
    if (!missing->second.empty()) return ok();
    checkpoints.missing.erase(missing);
    if (!is_silent(update.checkpoint)) {
        checkpoints.last = offsets;
        checkpoints.last_published = false;
    }
    return ok();
}

void start_ready_segments(State& state) {
    std::erase_if(state.future, [&](const auto& entry) {
        if (!entry.second.empty()) return false;
        state.unassigned[entry.first] = 0;
        state.last_read.emplace(entry.first, 0);
        return true;
    });
}

Result<void> complete(State& state, const Complete& update, bool in_all_streams) {
    MR_TRY_VOID(take_from_reader(state, update.reader, update.segment));
    state.ranges.insert(update.ranges.begin(), update.ranges.end());
    state.ranges.erase(update.segment);
    state.last_read.erase(update.segment);
    state.future.insert(update.successors.begin(), update.successors.end());
    for (auto& [segment, predecessors] : state.future) {
        if (in_all_streams || segment.stream == update.segment.stream) predecessors.erase(update.segment.id);
    }
    start_ready_segments(state);
    return ok();
}

struct Applier {
    State& state;

    Result<void> operator()(const Start& update) const {
        state = {};
        state.config = update.config;
        state.unassigned = state.last_read = update.offsets;
        state.ranges = update.ranges;
        state.ends = update.ends;
        state.resetting = update.resetting;
        return ok();
    }
    Result<void> operator()(const State& update) const {
        state = update;
        return ok();
    }
    Result<void> operator()(const AddReader& update) const {
        if (!state.assigned.try_emplace(update.reader).second) return misfit(update.reader, "joins twice");
        state.distances.emplace(update.reader, kDistanceUnknown);
        return ok();
    }
    Result<void> operator()(const RemoveReader& update) const {
        Offsets held;
        if (auto node = state.assigned.extract(update.reader)) held = std::move(node.mapped());
        overwrite(held, update.offsets);
        for (const auto& [segment, offset] : held) state.unassigned[segment] = offset;
        state.distances.erase(update.reader);
        for (const std::string& checkpoint : state.checkpoints.waiting_for(update.reader)) {
            MR_TRY_VOID(confirm(state.checkpoints, {checkpoint, update.reader, held}));
        }
        return ok();
    }
    Result<void> operator()(const Release& update) const {
        MR_TRY_VOID(take_from_reader(state, update.reader, update.segment));
        state.unassigned[update.segment] = update.offset;
        overwrite(state.last_read, {{update.segment, update.offset}});
        return ok();
    }
    Result<void> operator()(const Acquire& update) const {
        if (!state.assigned.contains(update.reader) || !state.unassigned.contains(update.segment)) {
            return misfit(update.reader, "cannot acquire " + segment_name(update.segment.stream, update.segment.id));
        }
        state.assigned[update.reader][update.segment] = state.unassigned.extract(update.segment).mapped();
        return ok();
    }
    Result<void> operator()(const SetDistance& update) const {
        state.distances[update.reader] = std::max(kDistanceMin, update.distance);
        overwrite(state.last_read, update.last_read);
        return ok();
    }
    Result<void> operator()(const Complete& update) const { return complete(state, update, true); }
    Result<void> operator()(const ConfirmCheckpoint& update) const {
        MR_TRY_VOID(confirm(state.checkpoints, update));
        if (is_silent(update.checkpoint)) return ok();
        if (!state.assigned.contains(update.reader)) return misfit(update.reader, "is not in the group");
        overwrite(state.assigned[update.reader], update.offsets);
        return ok();
    }
    Result<void> operator()(const BeginCheckpoint& update) const {
        if (!state.checkpoints.offsets.emplace(update.checkpoint, state.unassigned).second) return ok();
        state.checkpoints.names.push_back(update.checkpoint);
        for (const auto& [reader, held] : state.assigned) state.checkpoints.missing[update.checkpoint].insert(reader);
        return ok();
    }
    Result<void> operator()(const ClearCheckpointsBefore& update) const {
        if (!state.checkpoints.offsets.contains(update.checkpoint)) return ok();
        auto& names = state.checkpoints.names;
        const auto kept = std::ranges::find(names, update.checkpoint);
        std::for_each(names.begin(), kept, [this](const std::string& name) { forget(name); });
        names.erase(names.begin(), kept);
        return ok();
    }
    Result<void> operator()(const SetPublished& update) const {
        state.checkpoints.last_published = update.published;
        return ok();
    }
    Result<void> operator()(const SetResetting& update) const {
        state.resetting = update.resetting;
        return ok();
    }
    Result<void> operator()(const CancelCheckpoints&) const {
        for (const std::string& name : state.checkpoints.pending()) forget(name);
        return ok();
    }

    void forget(const std::string& checkpoint) const {
        state.checkpoints.missing.erase(checkpoint);
        state.checkpoints.offsets.erase(checkpoint);
    }
};

}  // namespace

bool is_silent(const std::string& checkpoint) { return checkpoint.find("_SILENT_") != std::string::npos; }

std::vector<std::string> Checkpoints::waiting_for(const std::string& reader) const {
    std::vector<std::string> found;
    for (const std::string& name : names) {
        // A name occurs twice if it was cancelled and used again.
        if (missing.contains(name) && missing.at(name).contains(reader) && std::ranges::count(found, name) == 0)
            found.push_back(name);
    }
    return found;
}

std::vector<std::string> Checkpoints::pending() const {
    std::vector<std::string> found = names;
    std::erase_if(found, [this](const std::string& name) { return is_silent(name) || !missing.contains(name); });
    return found;
}

KeyRange State::range_of(const Segment& segment) const {
    const auto found = ranges.find(segment);
    return found == ranges.end() ? kUnknownRange : found->second;
}

Offsets State::active() const {
    Offsets all = unassigned;
    for (const auto& [reader, held] : assigned) all.insert(held.begin(), held.end());
    return all;
}

std::size_t State::active_count() const {
    std::size_t count = unassigned.size();
    for (const auto& [reader, held] : assigned) count += held.size();
    return count;
}

Cut cut_of(const Offsets& offsets, const StreamName& stream) {
    Cut cut;
    for (const auto& [segment, offset] : offsets) {
        if (segment.stream == stream) cut.emplace(segment.id, offset);
    }
    return cut;
}

Result<void> apply_update(State& state, const Update& update) { return std::visit(Applier{state}, update); }

bool disturbs_other_streams(const State& state, const Segment& completed) {
    return std::ranges::any_of(state.future, [&](const auto& entry) {
        return entry.second.contains(completed.id) && entry.first.stream != completed.stream;
    });
}

Result<void> complete_within_stream(State& state, const Complete& update) { return complete(state, update, false); }

bool drop_predecessors(State& state, const std::set<Segment>& finished) {
    std::size_t dropped = 0;
    for (auto& [segment, predecessors] : state.future) {
        dropped += std::erase_if(predecessors, [&](SegmentId id) { return finished.contains({id, segment.stream}); });
    }
    start_ready_segments(state);
    return dropped > 0;
}

void begin_checkpoint(const State& state, const std::string& name, Updates& updates) {
    const auto& names = state.checkpoints.names;
    const auto pending =
        std::ranges::find_if(names, [&](const std::string& old) { return state.checkpoints.missing.contains(old); });
    if (pending - names.begin() > 1) updates.emplace_back(ClearCheckpointsBefore{*(pending - 1)});
    updates.emplace_back(BeginCheckpoint{name});
}

}  // namespace millrace::client::group
