// SPDX-License-Identifier: Apache-2.0
#include "client/group/skips.h"

#include <algorithm>

#include "client/group/bookmarking.h"
#include "client/group/group_admin.h"
#include "client/group/group_history.h"
#include "client/group/worker_marks.h"
#include "client/keyed/workers_admin.h"
#include "client/reader/run_cutter.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"

namespace millrace::client::group {

namespace {

std::string skips_prefix(const StreamName& stream) { return "#skip." + stream.to_string() + "/"; }
std::string skips_prefix(const Segment& in) { return skips_prefix(in.stream) + std::to_string(in.id.value) + "@"; }

std::vector<std::string> notes_with(const State& state, const std::string& prefix) {
    std::vector<std::string> notes;
    for (auto at = state.distances.lower_bound(prefix); at != state.distances.end() && at->first.starts_with(prefix);)
        notes.push_back(at++->first);
    return notes;
}

// Pravega's readers ignore the note, so the position passes the event at once where that is possible.
Result<Updates> plan_skip(const State& state, const Segment& segment, const Event& event) {
    const auto stored = state.unassigned.find(segment);
    if (stored != state.unassigned.end() && stored->second == event.offset && !is_marked(state)) {
        // No real reader can have this name.
        const std::string helper = "#skipper";
        return Updates{AddReader{helper}, Acquire{helper, segment},
                       Release{helper, segment, event.offset + positions_of(event)}, RemoveReader{helper}};
    }
    if (leased_readers(state).size() == state.assigned.size()) return Updates{};
    return Error{ErrorCode::kFailedPrecondition,
                 "the group has readers of Pravega, which can skip only the event at their position. Close the reader "
                 "of that segment at the event, or run `millrace group remove-reader` if it has died there"};
}

Task<Result<bool>> write_skip(ClientCore& client, Replica& replica, Segment segment, Event event) {
    MR_CO_TRY_VOID(co_await replica.refresh());
    MR_CO_TRY(const auto workers,
              co_await keyed::WorkersAdmin::load_if_marked(client, replica.group(), replica.state()));
    if (!workers) MR_CO_TRY_VOID(co_await check_group_history(client, replica));
    const std::int64_t generation = replica.state().config.generation;
    // These notes are older than the list of unread segments, so it lacks only segments that the group has finished.
    std::vector<std::string> spent = notes_with(replica.state(), skips_prefix(segment.stream));
    GroupAdmin admin{client};
    MR_CO_TRY(const GroupDescription group, co_await admin.describe(replica.group()));
    bool is_unread = false;
    for (std::size_t index = 0; index < group.streams.size(); ++index) {
        if (group.streams[index].position.stream != segment.stream || group.streams[index].deleted) continue;
        MR_CO_TRY(const auto parts, co_await unread_parts(client, group, index));
        for (const UnreadPart& part : parts) {
            is_unread |=
                part.segment == segment.id && event.offset >= part.offset && event.offset < part.offset + part.bytes;
            const std::string prefix = skips_prefix({part.segment, segment.stream});
            std::erase_if(spent, [&](const std::string& note) { return note.starts_with(prefix); });
        }
    }
    const Skip skip{segment, event.offset, crc32c(event.payload.view())};
    const std::string note = skip_note(skip);
    const Error is_read{ErrorCode::kFailedPrecondition, "that is no unread event of the group; nothing was skipped"};
    if (workers && is_unread) co_return co_await workers->skip(skip);
    if (workers) co_return workers->state().distances.contains(note) ? Result<bool>{false} : is_read;
    // A second command may have moved the position past the event meanwhile, and only a fresh state has its note.
    if (!is_unread) MR_CO_TRY_VOID(co_await replica.refresh());
    bool is_new = false;
    MR_CO_TRY_VOID(co_await replica.write([&](const State& state) -> Result<Updates> {
        if (state.config.generation != generation || state.resetting)
            return Error{ErrorCode::kFailedPrecondition, "the group is being reset; nothing was skipped"};
        is_new = is_new || !state.distances.contains(note);
        if (!is_unread && !is_new) return Updates{};
        if (!is_unread) return is_read;
        if (has_ranges(state))
            return Error{ErrorCode::kFailedPrecondition, "a worker is taking over the group. Start one, and try again"};
        MR_TRY(Updates updates, plan_skip(state, segment, event));
        for (const std::string& old : spent) updates.emplace_back(RemoveReader{old});
        updates.emplace_back(SetDistance{note, kDistanceMin});
        return updates;
    }));
    co_return is_new;
}

}  // namespace

std::string skip_note(const Skip& skip) {
    return skips_prefix(skip.segment) + std::to_string(skip.offset) + "~" + std::to_string(skip.checksum);
}

std::vector<Skip> skips_in(const State& state, const StreamName& stream) {
    std::set<SegmentId> segments;
    for (const std::string& note : notes_with(state, skips_prefix(stream))) {
        std::string_view rest = std::string_view{note}.substr(skips_prefix(stream).size());
        if (const auto id = parse_number<std::int64_t>(take_until(rest, '@'))) segments.insert(SegmentId{*id});
    }
    std::vector<Skip> skips;
    for (const SegmentId id : segments) {
        for (const auto& [offset, checksum] : skipped_in(state, {id, stream}))
            skips.push_back({{id, stream}, offset, checksum});
    }
    return skips;
}

std::map<std::int64_t, std::uint32_t> skipped_in(const State& state, const Segment& segment) {
    std::map<std::int64_t, std::uint32_t> skipped;
    const std::string prefix = skips_prefix(segment);
    for (const std::string& note : notes_with(state, prefix)) {
        std::string_view rest = std::string_view{note}.substr(prefix.size());
        const auto offset = parse_number<std::int64_t>(take_until(rest, '~'));
        if (const auto checksum = parse_number<std::uint32_t>(rest); offset && checksum) skipped[*offset] = *checksum;
    }
    return skipped;
}

Task<Result<bool>> skip_event(ClientCore& client, GroupName group, StreamName stream, Event event) {
    Replica replica{client, std::move(group)};
    const Segment segment{event.segment, std::move(stream)};
    const Result<bool> skipped = co_await write_skip(client, replica, segment, std::move(event));
    co_await replica.close();
    co_return skipped;
}

Task<Result<PendingSkips>> pending_skips(ClientCore& client, GroupName group, GroupDescription now) {
    Replica replica{client, group};
    const Result<void> refreshed = co_await replica.refresh();
    co_await replica.close();
    MR_CO_TRY_VOID(refreshed);
    MR_CO_TRY(const auto workers, co_await keyed::WorkersAdmin::load_if_marked(client, group, replica.state()));
    const State state = workers ? workers->state() : replica.state();
    PendingSkips pending;
    for (std::size_t index = 0; index < now.streams.size(); ++index) {
        const StreamName& stream = now.streams[index].position.stream;
        if (now.streams[index].deleted || notes_with(state, skips_prefix(stream)).empty()) continue;
        MR_CO_TRY(const auto parts, co_await unread_parts(client, now, index));
        for (const UnreadPart& part : parts) {
            const Segment segment{part.segment, stream};
            for (const auto& [offset, checksum] : skipped_in(state, segment)) {
                if (offset >= part.offset) pending.emplace_back(segment, offset);
            }
        }
    }
    co_return pending;
}

}  // namespace millrace::client::group
