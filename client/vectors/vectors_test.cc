// SPDX-License-Identifier: Apache-2.0
//
// Runs the vectors of this folder, which the Java client's VectorsTest runs too.
#include <gtest/gtest.h>

#include <fstream>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "client/group/codec.h"
#include "client/reader/segment_graph.h"
#include "common/base/crc32c.h"
#include "common/model/routing_hash.h"
#include "millrace/event_reader.h"

namespace millrace::client::vectors {
namespace {

// A line's first word, and the text behind the blank that follows it.
struct Line {
    std::string word;
    std::string rest;
};

std::vector<Line> lines_of(const std::string& name) {
    std::ifstream file{MILLRACE_SOURCE_DIR "/client/vectors/" + name};
    std::vector<Line> lines;
    for (std::string line; std::getline(file, line);) {
        if (line.empty() || line.starts_with('#')) continue;
        const std::size_t blank = line.find(' ');
        lines.push_back({line.substr(0, blank), blank == std::string::npos ? "" : line.substr(blank + 1)});
    }
    EXPECT_GT(lines.size(), 10u) << name;
    return lines;
}

std::vector<std::string> parts_of(const std::string& text, char separator) {
    std::istringstream in{text};
    std::vector<std::string> parts;
    for (std::string part; std::getline(in, part, separator);) parts.push_back(part);
    return parts;
}

SegmentId parse_id(const std::string& text) {
    const auto parts = parts_of(text, '.');
    return SegmentId::of(std::stoi(parts.at(1)), StreamEpoch{std::stoi(parts.at(0))});
}

std::vector<SegmentId> parse_ids(const std::string& text, char separator) {
    std::vector<SegmentId> ids;
    for (const std::string& part : parts_of(text, separator)) ids.push_back(parse_id(part));
    return ids;
}

std::string spell_ids(const std::vector<SegmentId>& ids) {
    std::string text;
    for (const SegmentId id : ids)
        text += " " + std::to_string(id.epoch().number()) + "." + std::to_string(id.number());
    return text;
}

TEST(SharedVectors, Routing) {
    for (const auto& [position, key] : lines_of("routing.txt")) {
        EXPECT_EQ(routing_position(key), std::stod(position)) << key;
    }
}

TEST(SharedVectors, Positions) {
    for (const auto& [verdict, rest] : lines_of("positions.txt")) {
        if (verdict == "bad") {
            EXPECT_FALSE(Position::parse(rest).ok()) << rest;
            continue;
        }
        const auto texts = parts_of(rest, ' ');
        const auto parsed = Position::parse(texts.at(0));
        ASSERT_TRUE(parsed.ok()) << rest;
        EXPECT_EQ(parsed->to_string(), texts.at(1));
    }
}

TEST(SharedVectors, Groups) {
    group::State state;
    for (const auto& [checksum, hex] : lines_of("group.txt")) {
        const auto update = group::decode_update(from_hex(hex));
        if (checksum == "misfit") {
            group::State copy = state;
            EXPECT_FALSE(update.ok() && group::apply_update(copy, *update).ok()) << hex;
            continue;
        }
        ASSERT_TRUE(update.ok() && group::apply_update(state, *update).ok()) << hex;
        ASSERT_EQ(std::to_string(crc32c(group::encode_update(state), crc32c(group::encode_update(*update)))), checksum)
            << hex;
    }
}

TEST(SharedVectors, Graph) {
    std::optional<SegmentGraph> graph;
    std::string result;
    for (const auto& [word, rest] : lines_of("graph.txt")) {
        if (word == "first") {
            graph.emplace(parse_ids(rest, ' '));
        } else if (word == "gives") {
            EXPECT_EQ(result, rest);
        } else {
            ASSERT_TRUE(graph.has_value());
            const auto words = parts_of(rest, ' ');
            std::vector<SegmentGraph::Next> successors;
            for (std::size_t i = 1; i < words.size(); ++i) {
                const bool wanted = !words[i].starts_with('!');
                const auto sides = parts_of(words[i].substr(wanted ? 0 : 1), '<');
                successors.push_back({parse_id(sides.at(0)), parse_ids(sides.at(1), ','), wanted});
            }
            const auto change = graph->ended(parse_id(words.at(0)), successors);
            result = "begin" + spell_ids(change.begin) + " forget" + spell_ids(change.forget);
            if (graph->finished()) result += " finished";
        }
    }
}

}  // namespace
}  // namespace millrace::client::vectors
