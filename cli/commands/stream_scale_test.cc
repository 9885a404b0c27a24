// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/stream_scale.h"

#include <cmath>

#include <gtest/gtest.h>

#include "cli/input/arguments.h"

namespace millrace::cli {
namespace {

using ScaleKind = ScaleRequest::Kind;

// Segment 0.N has the Nth range.
Result<ScaleStep> scale_of(const std::vector<KeyRange>& ranges, const ScaleRequest& request) {
    StreamDescription stream;
    for (const KeyRange& range : ranges) stream.segments.push_back({SegmentId{std::ssize(stream.segments)}, range});
    return plan_scale({"s", "t"}, stream, request);
}

std::vector<SegmentId> segments_named(std::string_view text) { return parse_segment_ids(text).value(); }
std::vector<KeyRange> ranges_named(std::string_view text) { return parse_key_ranges(text).value(); }

TEST(StreamScale, AnEvenDivisionKeepsTheSegmentsThatFit) {
    const auto step = scale_of(ranges_named("0-0.25,0.25-1"), {.parts = 4});
    EXPECT_EQ(step->sealed, segments_named("1"));
    EXPECT_EQ(step->ranges, ranges_named("0.25-0.5,0.5-0.75,0.75-1"));
    // 49 * (1.0 / 49) is less than 1.
    for (const std::size_t parts : {3, 49, 10'000}) {
        const auto even = scale_of({KeyRange{}}, {.parts = parts})->ranges;
        ASSERT_EQ(even.size(), parts);
        EXPECT_EQ(even.back().high, 1.0);
        EXPECT_TRUE(scale_of(even, {.parts = parts})->sealed.empty());
    }
}

TEST(StreamScale, SplitsAndMergesInAnyOrder) {
    const auto stream = ranges_named("0-0.25,0.25-0.5,0.5-1");
    EXPECT_EQ(scale_of(stream, {ScaleKind::kSplit, segments_named("2,0"), 2})->ranges,
              ranges_named("0.5-0.75,0.75-1,0-0.125,0.125-0.25"));
    EXPECT_EQ(scale_of(stream, {ScaleKind::kMerge, segments_named("2,1")})->ranges, ranges_named("0.25-1"));
}

TEST(StreamScale, NamesTheBrokenRule) {
    const std::vector<KeyRange> stream{
        {0, 0.25}, {0.25, 0.5}, {0.5, std::nextafter(0.5, 1.0)}, {std::nextafter(0.5, 1.0), 1}};
    const std::vector<std::pair<ScaleRequest, std::string>> cases{
        {{ScaleKind::kMerge, segments_named("0,2")}, "the keys 0.25-0.5 lie between"},
        {{ScaleKind::kMerge, segments_named("1,0.1")}, "segment 0.1 is named twice"},
        {{ScaleKind::kSplit, segments_named("3.1"), 2}, "segment 3.1 is not a current segment"},
        {{ScaleKind::kSplit, segments_named("2"), 2}, "0.5-0.5000000000000001 is too narrow for 2 parts"},
        {{ScaleKind::kSplit, segments_named("0,1"), 5000}, "10002 segments, but a stream has at most 10,000"},
        {{ScaleKind::kRanges, segments_named("0"), 0, ranges_named("0-0.2,0.1-0.25")}, "0-0.2,0.1-0.25 overlap"},
        {{ScaleKind::kRanges, segments_named("0,2"), 0, ranges_named("0-1")}, "are 0-0.25,0.5-0.5000000000000001"},
    };
    for (const auto& [request, expected] : cases) {
        const auto step = scale_of(stream, request);
        ASSERT_FALSE(step.ok()) << expected;
        EXPECT_NE(step.error().detail().find(expected), std::string::npos) << step.error().detail();
    }
}

}  // namespace
}  // namespace millrace::cli
