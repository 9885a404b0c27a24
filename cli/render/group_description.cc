// SPDX-License-Identifier: Apache-2.0
#include "cli/render/group_description.h"

#include <algorithm>
#include <set>

#include "cli/render/text_table.h"
#include "common/base/text.h"
#include "common/model/segment_words.h"
#include "common/telemetry/json_line.h"

namespace millrace::cli {
namespace {

using OwnedSegments = std::vector<GroupDescription::Segment>;

std::vector<std::string> owner_row(const std::string& owner, const char* takeover, const OwnedSegments& segments,
                                   bool name_streams) {
    constexpr std::size_t kListedMax = 6;
    std::vector<std::string> listed;
    for (const auto& segment : segments) {
        if (listed.size() == kListedMax) {
            listed.emplace_back("...");
            break;
        }
        listed.push_back((name_streams ? segment.stream.stream + ":" : "") + spell_segment(segment.id) + "@" +
                         (segment.offset < 0 ? "end" : std::to_string(segment.offset)));
    }
    return {owner, takeover, std::to_string(segments.size()), join(listed, " ")};
}

std::string lag_table(const GroupDescription& group, const std::vector<server::SegmentLag>& lags, std::int64_t now_ms) {
    std::map<std::pair<StreamName, SegmentId>, std::string> owners;
    for (const auto& segment : group.unassigned) owners[{segment.stream, segment.id}] = "(unassigned)";
    for (const GroupDescription::Reader& reader : group.readers) {
        for (const auto& segment : reader.segments) owners[{segment.stream, segment.id}] = reader.name;
    }
    std::vector<std::vector<std::string>> rows{{"STREAM", "SEGMENT", "READER", "OFFSET", "UNREAD_BYTES", "OLDEST"}};
    for (const auto& [stream, part, oldest_ms] : lags) {
        const auto owner = owners.find({stream, part.segment});
        if (owner == owners.end() && part.bytes == 0) continue;
        rows.push_back(
            {stream.to_string(), spell_segment(part.segment), owner == owners.end() ? "(waiting)" : owner->second,
             std::to_string(part.offset), std::to_string(part.bytes),
             oldest_ms ? std::to_string(std::max<std::int64_t>(0, now_ms - *oldest_ms) / 1000) + " s" : "-"});
    }
    if (rows.size() == 1) return "";
    if (server::has_key_ranges(group)) {
        // Several workers may read one segment.
        for (std::vector<std::string>& row : rows) row.erase(row.begin() + 2);
        return "\n\n" + format_table(rows);
    }
    return "\n\n" + format_table(rows) + "\n\nthe group can use " + counted(server::usable_readers(group), "reader") +
           " now";
}

std::string key_range_table(const GroupDescription::Workers& workers) {
    const bool has_clocks = std::ranges::any_of(workers.ranges, [](const auto& one) { return one.clock.has_value(); });
    std::vector<std::vector<std::string>> rows{{"KEY_RANGE", "WORKER", "UNREAD_BYTES"}};
    if (has_clocks) rows.back().emplace_back("CLOCK");
    std::set<std::string> stalled;
    for (const auto& [keys, worker, unread_bytes, clock, waits_for] : workers.ranges) {
        rows.push_back(
            {server::spell_keys(keys), worker.empty() ? "(unassigned)" : worker, std::to_string(unread_bytes)});
        if (has_clocks) rows.back().push_back(clock ? telemetry::utc_text(clock->time_since_epoch().count()) : "-");
        for (const StreamName& stream : waits_for) stalled.insert(stream.to_string());
    }
    if (stalled.empty()) return format_table(rows);
    return format_table(rows) + "\n\nevents and timers wait for " +
           join(std::vector<std::string>{stalled.begin(), stalled.end()}, ", ") + ", which a worker cannot read";
}

}  // namespace

std::string group_as_tables(const GroupName& name, const GroupDescription& group,
                            const std::vector<server::SegmentLag>& lags, std::int64_t now_ms) {
    const bool is_partial = std::ranges::any_of(group.streams, &GroupDescription::Stream::deleted);
    std::string text = name.to_string() + ": " + counted(group.readers.size(), group.workers ? "worker" : "reader") +
                       ", " + (is_partial ? "at least " : "") +
                       with_commas(static_cast<std::uint64_t>(group.unread_bytes)) + " unread bytes";
    if (group.config.subscription != GroupConfig::Subscription::kNone) text += ", subscriber";
    if (group.marked && !group.workers) text += ", marked for readers with a bookmark";
    if (const std::string table = server::table_of(group); !table.empty()) text += ", states in table " + table;
    if (group.workers && !group.workers->refusal.empty()) text += "\nthe workers cannot run: " + group.workers->refusal;
    if (!group.pending_checkpoints.empty()) text += "\npending checkpoints: " + join(group.pending_checkpoints, ", ");

    std::vector<std::vector<std::string>> streams{{"STREAM", "UNREAD_BYTES"}};
    for (const GroupDescription::Stream& stream : group.streams) {
        streams.push_back({stream.position.stream.to_string(),
                           stream.deleted
                               ? "unknown: the stream was deleted; reset the group --to current, or delete it"
                               : std::to_string(stream.unread_bytes)});
    }
    const bool several = group.streams.size() > 1;
    std::vector<std::vector<std::string>> owners{{"READER", "TAKEOVER", "SEGMENTS", "POSITIONS"}};
    for (const GroupDescription::Reader& reader : group.readers) {
        owners.push_back(
            owner_row(reader.name, reader.sends_heartbeats ? "automatic" : "manual", reader.segments, several));
    }
    if (!group.unassigned.empty()) owners.push_back(owner_row("(unassigned)", "-", group.unassigned, several));
    text += "\n\n" + format_table(streams);
    if (server::has_key_ranges(group))
        text += "\n\n" + key_range_table(*group.workers);
    else if (owners.size() > 1)
        text += "\n\n" + format_table(owners);
    return text + lag_table(group, lags, now_ms);
}

}  // namespace millrace::cli
