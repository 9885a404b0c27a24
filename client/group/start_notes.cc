// SPDX-License-Identifier: Apache-2.0
#include "client/group/start_notes.h"

#include "client/reader/partition_starts.h"

namespace millrace::client::group {

namespace {

// The state stores a name's length in 16 bits.
constexpr std::size_t kStartsNoteBytesMax = 65'535;

std::string starts_prefix(const StreamName& stream) { return "#starts." + stream.to_string() + "/"; }

}  // namespace

Task<Updates> note_starts(ClientCore& client, GroupConfig config) {
    Updates updates;
    for (const GroupStream& one : config.streams) {
        std::vector<std::int64_t> starts;
        if (one.from)
            starts = one.from->partition_starts;
        else
            starts = co_await find_partition_starts(client, one.stream);
        add_starts_note(one.stream, starts, updates);
    }
    co_return updates;
}

void add_starts_note(const StreamName& stream, const std::vector<std::int64_t>& starts, Updates& updates) {
    std::string note = starts_prefix(stream) + spell_starts(starts);
    if (!starts.empty() && note.size() <= kStartsNoteBytesMax)
        updates.emplace_back(SetDistance{std::move(note), kDistanceMin});
}

std::vector<std::int64_t> noted_starts(const State& state, const StreamName& stream) {
    const std::string prefix = starts_prefix(stream);
    const auto note = state.distances.lower_bound(prefix);
    if (note == state.distances.end() || !note->first.starts_with(prefix)) return {};
    return parse_starts(std::string_view{note->first}.substr(prefix.size()));
}

}  // namespace millrace::client::group
