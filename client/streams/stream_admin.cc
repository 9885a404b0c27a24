// SPDX-License-Identifier: Apache-2.0
//
// Creates, inspects, scales, seals and deletes scopes and streams.
#include "client/streams/stream_admin.h"

#include <algorithm>
#include <set>
#include <utility>

#include "client/group/frontier.h"
#include "client/reader/check_position.h"
#include "client/reader/partition_starts.h"
#include "client/streams/histories.h"
#include "client/streams/saved_position.h"
#include "client/streams/segment_questions.h"
#include "client/streams/topic_calls.h"
#include "common/runtime/at_once.h"
#include "common/runtime/backoff.h"

namespace millrace::client {

namespace {

constexpr std::int32_t kMinSegmentsMost = 10'000;
constexpr std::chrono::minutes kScaleTime{2};
constexpr std::chrono::milliseconds kScalePollFirst{5};
constexpr std::chrono::milliseconds kScalePollLongest{250};

std::string spell_range(const KeyRange& range) { return std::to_string(range.low) + "-" + std::to_string(range.high); }

// Names that begin with '_' are reserved for internal use by clients and controllers.
std::vector<std::string> users_own(std::vector<std::string> names) {
    std::erase_if(names, [](const std::string& name) { return name.starts_with("_"); });
    std::sort(names.begin(), names.end());
    return names;
}

Result<void> check_stream(const StreamName& stream) {
    MR_TRY_VOID(check_internal_name("scope", stream.scope));
    return check_internal_name("stream", stream.stream);
}

}  // namespace

Result<void> check_config(const StreamConfig& config) {
    const auto wrong = [](std::string what) {
        return Error{ErrorCode::kInvalidArgument, "StreamConfig::" + std::move(what)};
    };
    if (config.min_segments < 1 || config.min_segments > kMinSegmentsMost) {
        return wrong("min_segments is " + std::to_string(config.min_segments) + "; it can be 1 to 10,000");
    }
    if (config.scaling.by != ScalingPolicy::By::kHand) {
        if (config.scaling.target_rate < 1) {
            return wrong("scaling.target_rate is " + std::to_string(config.scaling.target_rate) +
                         "; scaling by rate needs at least 1");
        }
        if (config.scaling.split_max < 1) {
            return wrong("scaling.split_max is " + std::to_string(config.scaling.split_max) +
                         "; scaling by rate needs at least 1");
        }
    }
    if (config.writer_timeout && config.writer_timeout->count() < 0) return wrong("writer_timeout is negative");
    if (config.retention.by != RetentionPolicy::By::kNothing) {
        if (config.retention.least < 0 || config.retention.most < 0) {
            return wrong("retention cannot be negative: least " + std::to_string(config.retention.least) + ", most " +
                         std::to_string(config.retention.most));
        }
        if (config.retention.most != 0 && config.retention.most < config.retention.least) {
            return wrong("retention.most is " + std::to_string(config.retention.most) +
                         ", less than retention.least, " + std::to_string(config.retention.least));
        }
    }
    return ok();
}

Result<std::vector<KeyRange>> merged_ranges(std::vector<KeyRange> ranges) {
    std::sort(ranges.begin(), ranges.end());
    std::vector<KeyRange> merged;
    for (const KeyRange& range : ranges) {
        // Also rejects NaN.
        if (!(range.low >= 0.0 && range.low < range.high && range.high <= 1.0)) {
            return Error{ErrorCode::kInvalidArgument,
                         "key range " + spell_range(range) + " is not within 0-1 with its low end below its high end"};
        }
        if (!merged.empty() && range.low < merged.back().high) {
            return Error{ErrorCode::kInvalidArgument,
                         "key range " + spell_range(range) + " overlaps the one before it"};
        }
        if (!merged.empty() && range.low == merged.back().high)
            merged.back().high = range.high;
        else
            merged.push_back(range);
    }
    return merged;
}

Task<Result<bool>> StreamAdmin::create_scope(std::string scope) {
    MR_CO_TRY_VOID(check_user_name("scope", scope));
    co_return co_await client_.controller.create_scope(std::move(scope));
}

Task<Result<std::vector<std::string>>> StreamAdmin::list_scopes() {
    MR_CO_TRY(auto names, co_await client_.controller.list_scopes());
    co_return users_own(std::move(names));
}

Task<Result<void>> StreamAdmin::delete_scope(std::string scope) {
    MR_CO_TRY_VOID(check_user_name("scope", scope));
    co_return co_await client_.controller.delete_scope(std::move(scope));
}

Task<Result<bool>> StreamAdmin::create_stream(StreamName stream, StreamConfig config) {
    MR_CO_TRY_VOID(check_user_name("scope", stream.scope));
    MR_CO_TRY_VOID(check_user_name("stream", stream.stream));
    MR_CO_TRY_VOID(check_config(config));
    co_return co_await client_.controller.create_stream(std::move(stream), config);
}

Task<Result<std::vector<std::string>>> StreamAdmin::list_streams(std::string scope) {
    MR_CO_TRY_VOID(check_internal_name("scope", scope));
    MR_CO_TRY(auto names, co_await client_.controller.list_streams(std::move(scope)));
    co_return users_own(std::move(names));
}

Task<Result<StreamConfig>> StreamAdmin::configuration(StreamName stream) {
    MR_CO_TRY_VOID(check_stream(stream));
    co_return co_await client_.controller.configuration(std::move(stream));
}

Task<Result<std::string>> StreamAdmin::topic_name(StreamName stream) {
    MR_CO_TRY_VOID(check_stream(stream));
    MR_CO_TRY(StreamKind kind, co_await client_.controller.kind(std::move(stream)));
    co_return std::move(kind.topic);
}

Task<Result<std::vector<wire::StreamSegmentInfo>>> StreamAdmin::segment_infos(StreamName stream,
                                                                              std::vector<SegmentId> segments) {
    SegmentQuestions questions{client_};
    MR_CO_TRY(auto found, co_await questions.infos(std::move(stream), std::move(segments)));
    std::vector<wire::StreamSegmentInfo> infos;
    for (Result<wire::StreamSegmentInfo>& info : found) {
        if (!info) co_return info.error();
        infos.push_back(std::move(*info));
    }
    co_return infos;
}

Task<Result<std::vector<SegmentId>>> StreamAdmin::newest_segments(StreamName stream) {
    MR_CO_TRY(const auto current, co_await client_.controller.current_segments(stream, client_.controller.normally()));
    if (current.empty()) co_return co_await last_segments(stream);
    std::vector<SegmentId> ids;
    for (const SegmentRange& segment : current) ids.push_back(segment.id);
    co_return ids;
}

Task<Result<StreamEpoch>> StreamAdmin::newest_epoch(StreamName stream) {
    MR_CO_TRY(const auto ids, co_await newest_segments(stream));
    // Every scale creates segments, so at least one of these belongs to the newest epoch.
    StreamEpoch newest;
    for (const SegmentId id : ids) newest = std::max(newest, id.epoch());
    co_return newest;
}

Task<Result<std::vector<EpochDescription>>> StreamAdmin::epochs(StreamName stream, std::size_t at_most) {
    MR_CO_TRY_VOID(check_stream(stream));
    MR_CO_TRY(const StreamEpoch newest, co_await newest_epoch(stream));
    // Go backwards, because the controller may have dropped the oldest epochs, and there can be millions of those.
    constexpr std::size_t kEpochsAtOnce = 256;
    const std::size_t wanted = std::min(static_cast<std::size_t>(newest.number()) + 1, at_most);
    std::vector<EpochDescription> epochs;
    for (std::size_t known = 0; known < wanted; known = epochs.size()) {
        epochs.resize(std::min(known + kEpochsAtOnce, wanted));
        const auto ask = [&](std::size_t i) -> Task<Result<void>> {
            EpochDescription& epoch = epochs[known + i];
            epoch.epoch = StreamEpoch{newest.number() - static_cast<std::int32_t>(known + i)};
            auto segments = co_await client_.controller.epoch_segments(stream, epoch.epoch);
            if (!segments && segments.error().is(ErrorCode::kNotFound)) co_return ok();
            if (!segments) co_return std::move(segments).error();
            for (const SegmentRange& segment : *segments) epoch.segments.push_back({segment.id, segment.range});
            co_return ok();
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, epochs.size() - known, ask));
        // For a dropped epoch that a segment has outlived, the controller answers with a later one.
        const auto is_dropped = [](const EpochDescription& epoch) {
            const auto is_later = [&epoch](const auto& segment) { return segment.id.epoch() > epoch.epoch; };
            return epoch.segments.empty() || std::ranges::any_of(epoch.segments, is_later);
        };
        const auto dropped =
            std::find_if(epochs.begin() + static_cast<std::ptrdiff_t>(known), epochs.end(), is_dropped);
        if (dropped == epochs.end()) continue;
        epochs.erase(dropped, epochs.end());
        break;
    }
    std::ranges::reverse(epochs);
    co_return epochs;
}

Task<Result<std::vector<SegmentId>>> StreamAdmin::last_segments(StreamName stream) {
    // A controller with a time index answers a future time with the tail, which saves the walk through all epochs.
    constexpr std::int64_t kYear2200Ms = 7'258'118'400'000;
    auto start = co_await client_.controller.segments_at(stream, kYear2200Ms);
    if (!start) start = co_await client_.controller.head(stream);
    if (!start) co_return start.error();
    std::vector<SegmentId> open;
    for (const auto& [segment, offset] : *start) open.push_back(segment);
    std::set<SegmentId> seen{open.begin(), open.end()};
    std::vector<SegmentId> last;
    while (!open.empty()) {
        const std::vector<SegmentId> level = std::exchange(open, {});
        const auto follow = [&](std::size_t i) -> Task<Result<void>> {
            MR_CO_TRY(const auto successors,
                      co_await client_.controller.successors(stream, level[i], client_.controller.normally()));
            if (successors.empty()) last.push_back(level[i]);
            for (const Successor& successor : successors) {
                if (seen.insert(successor.segment.id).second) open.push_back(successor.segment.id);
            }
            co_return ok();
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(client_.runtime.executor, level.size(), follow));
    }
    std::sort(last.begin(), last.end());
    co_return last;
}

Task<Result<StreamDescription>> StreamAdmin::describe(StreamName stream) {
    MR_CO_TRY_VOID(check_stream(stream));
    StreamDescription description;
    MR_CO_TRY(const StreamKind kind, co_await client_.controller.kind(stream));
    description.config = kind.config;
    MR_CO_TRY(const auto current, co_await client_.controller.current_segments(stream, client_.controller.normally()));
    std::vector<SegmentId> ids;
    for (const SegmentRange& segment : current) ids.push_back(segment.id);
    description.sealed = current.empty();
    if (!kind.topic.empty()) {
        MR_CO_TRY(description.topic, co_await describe_topic(client_, stream));
    }
    if (description.sealed) {
        MR_CO_TRY(ids, co_await last_segments(stream));
        for (const SegmentId id : ids) description.epoch = std::max(description.epoch, id.epoch());
        co_return description;
    }
    MR_CO_TRY(const auto infos, co_await segment_infos(stream, ids));
    for (std::size_t i = 0; i < current.size(); ++i) {
        description.segments.push_back({current[i].id, current[i].range, infos[i].start_offset, infos[i].write_offset});
        description.epoch = std::max(description.epoch, current[i].id.epoch());
    }
    co_return description;
}

Task<Result<void>> StreamAdmin::scale(StreamName stream, std::vector<SegmentId> sealed, std::vector<KeyRange> ranges) {
    MR_CO_TRY_VOID(check_stream(stream));
    if (sealed.empty() || ranges.empty()) {
        co_return Error{ErrorCode::kInvalidArgument, "scaling needs segments to seal and ranges to replace them"};
    }
    MR_CO_TRY(const auto current, co_await client_.controller.current_segments(stream, client_.controller.normally()));
    if (current.empty()) {
        co_return Error{ErrorCode::kSealed, "stream " + stream.to_string() + " is sealed; it cannot be scaled"};
    }
    std::vector<KeyRange> old_ranges;
    for (const SegmentId segment : sealed) {
        const auto found = std::find_if(current.begin(), current.end(),
                                        [&](const SegmentRange& candidate) { return candidate.id == segment; });
        if (found == current.end()) {
            co_return Error{ErrorCode::kFailedPrecondition,
                            "segment " + segment_name(stream, segment) + " is not a current segment of the stream"};
        }
        old_ranges.push_back(found->range);
    }
    MR_CO_TRY(const auto before, merged_ranges(std::move(old_ranges)));
    MR_CO_TRY(const auto after, merged_ranges(ranges));
    if (before != after) {
        std::string keys;
        for (const KeyRange& range : before) keys += (keys.empty() ? "" : ", ") + spell_range(range);
        co_return Error{ErrorCode::kInvalidArgument,
                        "the ranges must cover exactly the keys of the segments to seal, which are " + keys};
    }

    MR_CO_TRY(const StreamEpoch epoch,
              co_await client_.controller.start_scale(stream, std::move(sealed), std::move(ranges)));
    if (client_.controller.is_dry_run()) co_return ok();
    const Deadline deadline = Deadline::after(client_.runtime.clock, kScaleTime);
    for (Backoff backoff{kScalePollFirst, kScalePollLongest};;) {
        MR_CO_TRY(const bool done, co_await client_.controller.scale_done(stream, epoch));
        if (done) co_return ok();
        if (deadline.passed(client_.runtime.clock)) {
            co_return Error{ErrorCode::kTimedOut,
                            "scaling stream " + stream.to_string() + " has begun but was not done after 2 minutes",
                            Fate::kUnknown};
        }
        co_await sleep_for(client_.runtime.clock, backoff.next());
    }
}

Task<Result<void>> StreamAdmin::update_configuration(StreamName stream, StreamConfig config) {
    MR_CO_TRY_VOID(check_config(config));
    co_return co_await change_configuration(std::move(stream), [&config](StreamConfig& present) -> Result<void> {
        present = config;
        return ok();
    });
}

Task<Result<void>> StreamAdmin::change_configuration(StreamName stream, ConfigChange change) {
    MR_CO_TRY_VOID(check_stream(stream));
    co_return co_await client_.controller.change_configuration(std::move(stream),
                                                               [&change](StreamConfig& config) -> Result<void> {
                                                                   MR_TRY_VOID(change(config));
                                                                   return check_config(config);
                                                               });
}

Task<Result<std::map<SegmentId, std::int64_t>>> StreamAdmin::checked_cut(std::string what, StreamName stream,
                                                                         Position position) {
    MR_CO_TRY_VOID(check_stream(stream));
    MR_CO_TRY_VOID(check_position(what, position, stream));
    MR_CO_TRY(const Standing standing, co_await find_saved_position(client_, what, position));
    if (standing == Standing::kEarlierStream) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        what + " belongs to an earlier stream " + stream.to_string() + ", which was deleted"};
    }
    MR_CO_TRY_VOID(co_await group::check_complete(client_, what, position));
    const auto frontier = co_await group::find_frontier(client_, stream, std::move(position.offsets), {});
    if (frontier) co_return frontier->stream_cut();
    if (!frontier.error().is(ErrorCode::kNotFound)) co_return frontier.error();
    co_return Error{ErrorCode::kFailedPrecondition,
                    what + " names a segment that stream " + stream.to_string() + " does not have"};
}

Task<Result<void>> StreamAdmin::truncate(StreamName stream, Position begin) {
    // Truncating inside an event would make the stream unreadable.
    MR_CO_TRY(auto cut, co_await checked_cut("the position to truncate at", stream, std::move(begin)));
    co_return co_await client_.controller.truncate(std::move(stream), std::move(cut));
}

Task<Result<void>> StreamAdmin::seal(StreamName stream) {
    MR_CO_TRY_VOID(check_stream(stream));
    co_return co_await client_.controller.seal(std::move(stream));
}

Task<Result<void>> StreamAdmin::remove(StreamName stream) {
    MR_CO_TRY_VOID(check_stream(stream));
    co_return co_await client_.controller.remove(std::move(stream));
}

Task<Result<Position>> StreamAdmin::head(StreamName stream) {
    MR_CO_TRY_VOID(check_stream(stream));
    MR_CO_TRY(const records::Histories histories, co_await fetch_histories(client_.controller, stream));
    MR_CO_TRY(auto offsets, co_await client_.controller.head(stream));
    auto starts = co_await find_partition_starts(client_, stream);
    co_return Position{std::move(stream), std::move(offsets), histories.current(), std::move(starts)};
}

Task<Result<Position>> StreamAdmin::position_at(StreamName stream, std::chrono::system_clock::time_point time) {
    MR_CO_TRY_VOID(check_stream(stream));
    const auto unix_ms = std::chrono::floor<std::chrono::milliseconds>(time.time_since_epoch());
    MR_CO_TRY(const records::Histories histories, co_await fetch_histories(client_.controller, stream));
    MR_CO_TRY(auto offsets, co_await client_.controller.segments_at(stream, unix_ms.count()));
    auto starts = co_await find_partition_starts(client_, stream);
    Position position{std::move(stream), std::move(offsets), histories.current(), std::move(starts)};
    co_return co_await group::complete_stored(client_, std::move(position));
}

Task<Result<std::vector<SegmentId>>> StreamAdmin::segments_after_scale(StreamName stream, SegmentId replaced) {
    const Deadline deadline = Deadline::after(client_.runtime.clock, client_.timeouts.connect);
    for (Backoff backoff = kRetryBackoff;;) {
        MR_CO_TRY(auto ids, co_await newest_segments(stream));
        if (std::ranges::count(ids, replaced) == 0) co_return ids;
        // The end of the old segments would omit events that the successors have acknowledged.
        if (deadline.passed(client_.runtime.clock)) {
            co_return Error{ErrorCode::kUnavailable, "cannot find the tail of stream " + stream.to_string() +
                                                         ": a scale did not finish within " +
                                                         spell_duration(client_.timeouts.connect) +
                                                         ". Try again later"};
        }
        co_await sleep_for(client_.runtime.clock, backoff.next());
    }
}

Task<Result<Position>> StreamAdmin::tail(StreamName stream) {
    MR_CO_TRY_VOID(check_stream(stream));
    MR_CO_TRY(const records::Histories histories, co_await fetch_histories(client_.controller, stream));
    MR_CO_TRY(auto ids, co_await newest_segments(stream));
    MR_CO_TRY(auto infos, co_await segment_infos(stream, ids));
    // During a scale, writers use the successors of a sealed segment before the controller lists them as current.
    if (const auto sealed = std::ranges::find_if(infos, &wire::StreamSegmentInfo::is_sealed); sealed != infos.end()) {
        const SegmentId id = ids[static_cast<std::size_t>(sealed - infos.begin())];
        MR_CO_TRY(const auto successors,
                  co_await client_.controller.successors(stream, id, client_.controller.normally()));
        if (!successors.empty()) {
            MR_CO_TRY(ids, co_await segments_after_scale(stream, id));
            MR_CO_TRY(infos, co_await segment_infos(stream, ids));
        }
    }
    Position position{std::move(stream), {}, histories.current()};
    for (std::size_t i = 0; i < ids.size(); ++i) position.offsets.emplace(ids[i], infos[i].write_offset);
    co_return position;
}

}  // namespace millrace::client
