// SPDX-License-Identifier: Apache-2.0
#include "cli/render/top_view.h"

#include <algorithm>
#include <cmath>
#include <sstream>
#include <tuple>
#include <vector>

#include <nlohmann/json.hpp>

#include "cli/command.h"
#include "cli/input/table_text.h"
#include "cli/render/cluster_status.h"
#include "cli/render/heatmap_view.h"
#include "cli/render/text_table.h"
#include "common/base/text.h"
#include "common/model/segment_words.h"
#include "server/frontend/json_text.h"
#include "server/frontend/kafka_groups.h"
#include "server/frontend/status_json.h"
#include "server/frontend/stream_json.h"

namespace millrace::cli {
namespace {

using TopRows = std::vector<std::vector<std::string>>;

// A table with its header, or only a sentence.
struct TopSection {
    TopRows table;
    std::string note;

    std::size_t rows() const { return table.empty() ? 0 : table.size() - 1; }
    // Counts the empty line above the section.
    std::size_t lines() const { return 1 + (rows() > 0 ? table.size() : 0) + (note.empty() ? 0 : 1); }
};

std::vector<std::pair<GroupName, GroupLag>> by_lag(const TopView& view, std::size_t limit) {
    std::vector<std::pair<GroupName, GroupLag>> groups{view.groups.begin(), view.groups.end()};
    std::ranges::sort(groups, [](const auto& one, const auto& other) {
        // An unknown lag comes first, because that group needs a reset.
        return std::tie(other.second.is_unknown, other.second.unread_bytes, one.first) <
               std::tie(one.second.is_unknown, one.second.unread_bytes, other.first);
    });
    groups.resize(std::min(groups.size(), limit));
    return groups;
}

std::string top_bytes(double bytes, const TopFrame& frame) {
    return frame.is_terminal ? rounded_size(bytes) : short_number(bytes);
}

TopSection node_section(const TopView& view) {
    if (!view.status) return {{}, "nodes: " + view.status.error().detail()};
    TopSection section{{{"NODE", "STATE", "CONTAINERS", "ADDRESS", "CONDITION"}}, {}};
    // If the terminal is too small for all nodes, those that need attention must stay.
    std::vector<cluster::Status::Node> nodes = view.status->nodes;
    std::ranges::sort(nodes, {}, [](const cluster::Status::Node& node) {
        return std::pair{node.state == cluster::NodeState::kServing && node.report.troubles.empty(), node.id};
    });
    for (const cluster::Status::Node& node : nodes) {
        const auto& troubles = node.report.troubles;
        section.table.push_back(
            {std::to_string(node.id), std::string{to_string(node.state)} + (node.drained ? ",drained" : ""),
             std::to_string(node.containers), node.address.to_string(), troubles.empty() ? "-" : troubles[0].sentence});
    }
    if (view.status->unserved() > 0 || view.status->under_replicated > 0) {
        section.note = counted_with_commas(view.status->unserved(), "container") + " without a node, " +
                       std::to_string(view.status->under_replicated) + " under-replicated";
    }
    return section;
}

TopSection stream_section(const TopView& view, const TopFrame& frame) {
    if (!view.rates) return {{}, "streams: " + view.rates.error().detail()};
    TopSection section{{{"STREAM", "EVENTS/S", "BYTES/S", "SEGMENTS"}}, {}};
    for (const auto& one : view.rates->streams) {
        if (section.rows() == frame.rows) break;
        section.table.push_back({one.stream.to_string(), short_number(one.events_per_second),
                                 top_bytes(one.bytes_per_second, frame), with_commas(one.segments)});
    }
    if (section.rows() == 0) section.note = "no stream is being written";
    if (!view.rates->complete) section.note = "some streams may be missing, because a controller did not answer";
    return section;
}

// A hot segment must stay in the picture, even if its stream is a quiet one.
TopSection segment_section(const cluster::Rates& rates, const TopFrame& frame) {
    std::vector<std::pair<const StreamName*, cluster::Rates::Segment>> all;
    for (const auto& one : rates.streams) {
        for (std::size_t i = 0; one.segments > 1 && i < one.busy.size(); ++i)
            all.emplace_back(&one.stream, one.busy[i]);
    }
    std::ranges::sort(all, std::greater{},
                      [](const auto& one) { return std::pair{one.second.hot, one.second.bytes_per_second}; });
    TopSection section{{{"SEGMENT", "OF STREAM", "EVENTS/S", "BYTES/S", "LOAD"}}, {}};
    for (const auto& [stream, one] : all) {
        if (section.rows() == frame.rows) break;
        section.table.push_back({spell_segment(one.id), stream->to_string(), short_number(one.events_per_second),
                                 top_bytes(one.bytes_per_second, frame), one.hot ? "hot" : "-"});
    }
    return section;
}

TopSection group_section(const TopView& view, const TopFrame& frame) {
    TopSection section{{{"GROUP", "UNREAD BYTES", "READERS"}}, {}};
    for (const auto& [name, lag] : by_lag(view, frame.rows)) {
        section.table.push_back({name.to_string(),
                                 lag.is_unknown ? "unknown" : top_bytes(static_cast<double>(lag.unread_bytes), frame),
                                 with_commas(lag.readers)});
    }
    if (section.rows() == 0) section.note = "no reader groups";
    if (!view.groups_complete) section.note = "still asking the reader groups";
    if (view.groups_error) section.note = "reader groups: " + view.groups_error->detail();
    return section;
}

TopSection kafka_section(const records::KafkaGroups& list, const TopFrame& frame) {
    TopSection section{{{"KAFKA GROUP", "UNREAD RECORDS", "MEMBERS"}}, {}};
    for (const records::KafkaGroup& group : list.groups()) {
        if (section.rows() == frame.rows) break;
        // terminal_line() escapes the other control characters.
        std::string name = group.scope() + "/" + group.id();
        std::ranges::replace(name, '\n', ' ');
        section.table.push_back({name, group.lag_unknown() ? "unknown" : short_number(static_cast<double>(group.lag())),
                                 std::to_string(group.member_count())});
    }
    if (!list.troubles().empty()) section.note = "Kafka's groups: " + list.troubles(0);
    return section;
}

std::string top_title(const TopView& view, const TopFrame& frame) {
    std::string title = "millrace top  " + format_local(view.time, "%H:%M:%S");
    if (view.status) title += "  " + counted_with_commas(view.status->nodes.size(), "node");
    if (!view.rates) return title;
    double events = 0;
    double bytes = 0;
    for (const auto& one : view.rates->streams) {
        events += one.events_per_second;
        bytes += one.bytes_per_second;
    }
    return title + "  " + short_number(events) + " events/s  " + top_bytes(bytes, frame) +
           (frame.is_terminal ? "/s  (q quits)" : " bytes/s");
}

// Escapes control characters, and cuts the line between two characters of UTF-8.
std::string terminal_line(std::string_view text, std::size_t columns) {
    std::string line = TableText{}.field(text);
    std::size_t end = 0;
    for (std::size_t characters = 0; end < line.size(); ++end) {
        const bool begins_character = (static_cast<unsigned char>(line[end]) & 0xC0U) != 0x80U;
        if (begins_character && characters++ == columns) break;
    }
    line.resize(end);
    return line + "\n";
}

}  // namespace

std::string draw_top(const TopView& view, const TopFrame& frame) {
    std::vector<TopSection> sections{node_section(view), stream_section(view, frame), group_section(view, frame)};
    if (TopSection kafka = kafka_section(view.kafka_groups, frame); kafka.lines() > 1)
        sections.push_back(std::move(kafka));
    if (TopSection segments = view.rates ? segment_section(*view.rates, frame) : TopSection{}; segments.rows() > 0)
        sections.push_back(std::move(segments));
    const auto height = [&] {
        std::size_t lines = 1;
        for (const TopSection& section : sections) lines += section.lines();
        return lines;
    };
    while (height() > frame.lines) {
        TopSection& longest = *std::ranges::max_element(sections, {}, &TopSection::rows);
        if (longest.rows() == 0) break;
        longest.table.pop_back();
    }
    std::vector<std::string> lines{top_title(view, frame)};
    for (const TopSection& section : sections) {
        lines.emplace_back();
        std::istringstream table{section.rows() > 0 ? format_table(section.table) : ""};
        for (std::string row; std::getline(table, row);) lines.push_back(row);
        if (!section.note.empty()) lines.push_back(section.note);
    }
    lines.resize(std::min(lines.size(), frame.lines));
    std::string text;
    for (const std::string& line : lines) text += terminal_line(line, frame.columns);
    return text;
}

std::string top_as_json(const TopView& view, std::size_t rows) {
    using Json = nlohmann::ordered_json;
    Json json{{"time", format_utc(view.time)},
              {"cluster", nullptr},
              {"streams", Json::array()},
              {"groups", Json::array()},
              {"complete", view.rates && view.rates->complete && view.groups_complete && !view.groups_error},
              {"errors", Json::object()}};
    if (view.status) json["cluster"] = Json::parse(server::status_as_json(*view.status));
    if (!view.status) json["errors"]["cluster"] = view.status.error().detail();
    if (!view.rates) json["errors"]["streams"] = view.rates.error().detail();
    if (view.groups_error) json["errors"]["groups"] = view.groups_error->detail();
    for (std::size_t i = 0; view.rates && i < std::min(rows, view.rates->streams.size()); ++i) {
        const auto& one = view.rates->streams[i];
        json["streams"].push_back({{"scope", one.stream.scope},
                                   {"stream", one.stream.stream},
                                   {"events_per_second", std::round(one.events_per_second * 1000) / 1000},
                                   {"bytes_per_second", std::round(one.bytes_per_second * 1000) / 1000},
                                   {"segments", one.segments}});
        for (const cluster::Rates::Segment& segment : one.busy)
            json["streams"].back()["busy_segments"].emplace_back(server::to_json(segment))["id"] = segment.id.value;
    }
    for (const auto& [name, lag] : by_lag(view, rows)) {
        json["groups"].push_back({{"scope", name.scope},
                                  {"group", name.group},
                                  {"unread_bytes", lag.unread_bytes},
                                  {"lag_unknown", lag.is_unknown},
                                  {"readers", lag.readers}});
    }
    for (int i = 0; i < view.kafka_groups.groups_size() && static_cast<std::size_t>(i) < rows; ++i)
        json["kafka_groups"].push_back(server::kafka_group_as_json(view.kafka_groups.groups(i), false));
    if (!view.kafka_groups.troubles().empty()) {
        json["errors"]["kafka_groups"] = view.kafka_groups.troubles(0);
        json["complete"] = false;
    }
    return server::json_text(json);
}

}  // namespace millrace::cli
