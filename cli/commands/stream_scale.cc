// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/stream_scale.h"

#include <algorithm>
#include <charconv>
#include <set>

#include "common/base/text.h"
#include "common/model/segment_words.h"
#include "common/model/topic.h"

namespace millrace::cli {
namespace {

Error cannot_scale(std::string why) { return {ErrorCode::kFailedPrecondition, std::move(why)}; }

// In the syntax of --ranges.
std::string spell_key_ranges(const std::vector<KeyRange>& ranges) {
    std::vector<std::string> words;
    for (const KeyRange& range : ranges) words.push_back(spell_exactly(range.low) + "-" + spell_exactly(range.high));
    return join(words, ",");
}

// For the whole key space, these are the bounds of a new stream, bit for bit.
Result<std::vector<KeyRange>> divide_evenly(const KeyRange& whole, std::size_t parts) {
    const double width = (whole.high - whole.low) / static_cast<double>(parts);
    std::vector<KeyRange> ranges;
    for (double low = whole.low; ranges.size() < parts; low = ranges.back().high) {
        const std::size_t next = ranges.size() + 1;
        ranges.push_back({low, next == parts ? whole.high : whole.low + static_cast<double>(next) * width});
        if (ranges.back().high <= low) {
            return cannot_scale("the range " + spell_key_ranges({whole}) + " is too narrow for " +
                                counted(parts, "part"));
        }
    }
    return ranges;
}

Result<std::vector<KeyRange>> join_neighbours(std::vector<KeyRange> ranges) {
    std::ranges::sort(ranges, {}, &KeyRange::low);
    std::vector<KeyRange> joined;
    for (std::size_t i = 0; i < ranges.size(); ++i) {
        if (i > 0 && ranges[i].low < ranges[i - 1].high) {
            return cannot_scale("the ranges " + spell_key_ranges({ranges[i - 1], ranges[i]}) + " overlap");
        }
        if (i > 0 && ranges[i].low == ranges[i - 1].high) {
            joined.back().high = ranges[i].high;
        } else {
            joined.push_back(ranges[i]);
        }
    }
    return joined;
}

Result<void> check_segment_count(const StreamName& name, const StreamConfig& config, std::size_t count) {
    const std::string result = "this would leave " + counted(count, "segment");
    if (count > kStreamSegmentsMax) {
        return cannot_scale(result + ", but a stream has at most " + with_commas(kStreamSegmentsMax));
    }
    if (count >= static_cast<std::size_t>(config.min_segments)) return ok();
    return cannot_scale(result + ", but the stream's minimum is " + std::to_string(config.min_segments) +
                        ". 'millrace stream update " + name.to_string() + " --min-segments " + std::to_string(count) +
                        "' lowers it" +
                        (config.scaling.by == ScalingPolicy::By::kHand ? ", and divides the keys evenly" : ""));
}

Result<void> check_borders(const StreamDescription& stream, const std::vector<KeyRange>& ranges) {
    if (!stream.topic) return ok();
    for (const PartitionDescription& partition : stream.topic->partitions) {
        const double border = partition.range.low;
        if (std::ranges::none_of(ranges, [border](auto& one) { return one.low < border && border < one.high; }))
            continue;
        return cannot_scale("a segment would cross the border between two partitions at " + spell_exactly(border) +
                            ". Split and merge within one partition");
    }
    return ok();
}

// Keeps the segments that already have one of the ranges.
Result<ScaleStep> plan_even(const StreamDescription& stream, std::size_t parts) {
    std::vector<KeyRange> partitions;
    if (stream.topic) {
        for (const PartitionDescription& one : stream.topic->partitions) partitions.push_back(one.range);
    }
    MR_TRY(const std::vector<KeyRange> even,
           stream.topic ? divide_partitions(std::move(partitions), parts) : divide_evenly(KeyRange{}, parts));
    std::set<KeyRange> missing{even.begin(), even.end()};
    ScaleStep step;
    for (const SegmentDescription& segment : stream.segments) {
        if (missing.erase(segment.range) == 0) step.sealed.push_back(segment.id);
    }
    step.ranges.assign(missing.begin(), missing.end());
    return step;
}

Result<std::vector<KeyRange>> ranges_of_segments(const StreamName& name, const StreamDescription& stream,
                                                 const std::vector<SegmentId>& ids) {
    std::vector<KeyRange> ranges;
    for (const SegmentId id : ids) {
        const std::string segment = "segment " + spell_segment(id);
        if (std::ranges::count(ids, id) > 1) return cannot_scale(segment + " is named twice");
        const auto found = std::ranges::find(stream.segments, id, &SegmentDescription::id);
        if (found == stream.segments.end()) {
            return cannot_scale(segment + " is not a current segment of the stream. 'millrace stream describe " +
                                name.to_string() + "' lists them");
        }
        ranges.push_back(found->range);
    }
    return ranges;
}

// Returns the ranges that replace `old`.
Result<std::vector<KeyRange>> replace_ranges(const std::vector<KeyRange>& old, const ScaleRequest& request) {
    if (request.kind == ScaleRequest::Kind::kSplit) {
        std::vector<KeyRange> ranges;
        for (const KeyRange& range : old) {
            MR_TRY(const std::vector<KeyRange> parts, divide_evenly(range, request.parts));
            ranges.insert(ranges.end(), parts.begin(), parts.end());
        }
        return ranges;
    }
    MR_TRY(const std::vector<KeyRange> keys, join_neighbours(old));
    if (request.kind == ScaleRequest::Kind::kMerge) {
        if (keys.size() == 1) return keys;
        return cannot_scale("only neighbours can merge, but the keys " +
                            spell_key_ranges({{keys[0].high, keys[1].low}}) + " lie between these segments");
    }
    MR_TRY(const std::vector<KeyRange> covered, join_neighbours(request.ranges));
    if (covered == keys) return request.ranges;
    return cannot_scale("the ranges must cover exactly the keys of the segments to seal, which are " +
                        spell_key_ranges(keys));
}

}  // namespace

Result<ScaleStep> plan_scale(const StreamName& name, const StreamDescription& stream, const ScaleRequest& request) {
    if (stream.sealed)
        return Error{ErrorCode::kSealed, "stream " + name.to_string() + " is sealed; it cannot be scaled"};
    if (request.kind == ScaleRequest::Kind::kEven) {
        MR_TRY_VOID(check_segment_count(name, stream.config, request.parts));
        return plan_even(stream, request.parts);
    }
    MR_TRY(const std::vector<KeyRange> old, ranges_of_segments(name, stream, request.segments));
    const std::size_t kept = stream.segments.size() - old.size();
    // A split could otherwise allocate 10,000 ranges for each of 10,000 segments.
    if (request.kind == ScaleRequest::Kind::kSplit) {
        MR_TRY_VOID(check_segment_count(name, stream.config, kept + old.size() * request.parts));
    }
    MR_TRY(std::vector<KeyRange> ranges, replace_ranges(old, request));
    MR_TRY_VOID(check_borders(stream, ranges));
    MR_TRY_VOID(check_segment_count(name, stream.config, kept + ranges.size()));
    return ScaleStep{request.segments, std::move(ranges)};
}

std::string spell_exactly(double key) {
    char text[32];
    const auto [end, error] = std::to_chars(text, text + sizeof text, key);
    return {text, end};
}

}  // namespace millrace::cli
