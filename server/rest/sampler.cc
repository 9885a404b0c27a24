// SPDX-License-Identifier: Apache-2.0
#include "server/rest/sampler.h"

#include <algorithm>
#include <memory>

#include "client/bookmark/bookmark_calls.h"
#include "client/group/frontier.h"
#include "client/group/group_admin.h"
#include "client/streams/segment_questions.h"
#include "common/base/crc32c.h"
#include "common/load/rates.h"
#include "common/runtime/with_network.h"
#include "common/telemetry/log.h"
#include "common/telemetry/metrics.h"
#include "controller/transactions/router.h"
#include "proto/controller/methods.h"
#include "server/frontend/group_json.h"
#include "server/frontend/job_network.h"
#include "server/rest/pravega_config.h"
#include "server/rest/segment_times.h"

namespace millrace::server::rest {
namespace {

constexpr std::chrono::seconds kSampleRetry{2};
// A pause lasts this many times as long as the round before it, up to a limit, so that many groups cost little.
constexpr int kPausePerRound = 10;
constexpr std::chrono::minutes kSamplePauseMax{2};
// In a larger cluster each controller measures less often, so that their load together stays the same.
constexpr std::size_t kControllersAtFullRate = 3;
constexpr std::size_t kBusiestKept = 200;
constexpr std::size_t kHistoriesMax = 4 * Sampler::kGroupsMax;
// Bounds the samples of a history under a short period.
constexpr std::size_t kSamplesKept = 60;
constexpr std::int64_t kKeptMs = std::chrono::milliseconds{Sampler::kKept}.count();
constexpr std::size_t kEpochsBehindMin = 3;
// Ten of Pravega's default intervals between checkpoints.
constexpr std::int64_t kPravegaAliveMs = 300'000;

using LagSeries = std::vector<std::pair<telemetry::Labels, double>>;

void publish_lag_metrics(const LagSeries& bytes, const LagSeries& ages, const LagSeries& readers,
                         const LagSeries& key_ranges) {
    telemetry::replace_gauges(
        "millrace_groups_usable_readers_count",
        "The most readers that get work in a group: the segments at its position, or 256 for workers", readers);
    telemetry::replace_gauges("millrace_groups_key_range_lag_bytes",
                              "Bytes that a worker has yet to read for its key range; for up to 1,000 key ranges",
                              key_ranges);
    telemetry::replace_gauges("millrace_groups_lag_bytes",
                              "Bytes that a group has not read; all but the 1,000 oldest lags count as `other`", bytes);
    telemetry::replace_gauges("millrace_groups_lag_seconds", "Age of the oldest event that a group has not read", ages);
}

telemetry::Gauge& unmeasured_groups() {
    return telemetry::gauge("millrace_groups_unmeasured_count", "Groups whose lag the last round could not measure");
}

using UnreadParts = std::vector<std::pair<StreamName, client::group::UnreadPart>>;

// One question rules out a segment whose unread bytes are newer than the oldest so far.
Task<Result<std::optional<std::int64_t>>> oldest_ms_of(client::ClientCore& client, UnreadParts parts) {
    std::optional<std::int64_t> oldest;  // in seconds
    for (const auto& [stream, part] : parts) {
        SegmentTimes times{client, stream, part.segment, part.last_modified_ms};
        if (oldest && *oldest <= times.last_second()) {
            MR_CO_TRY(const auto end, co_await times.offset_at(*oldest));
            if (end && *end <= part.offset) continue;
        }
        MR_CO_TRY(const auto second, co_await times.second_of(part.offset));
        // Without an index, the segment's last change gives a lower bound of the age.
        oldest = std::min(oldest.value_or(INT64_MAX), second.value_or(times.last_second()));
    }
    co_return oldest ? std::optional{*oldest * 1000} : std::nullopt;
}

std::uint32_t extend_place(std::uint32_t place, const StreamName& stream, SegmentId segment, std::int64_t offset) {
    return crc32c(as_bytes(segment_name(stream, segment) + "@" + std::to_string(offset)), place);
}

Task<Result<GroupLag>> lag_at(client::ClientCore& client, GroupDescription group, GroupLag before) {
    GroupLag lag;
    lag.bytes = group.unread_bytes;
    for (const GroupDescription::Reader& reader : group.readers) {
        if (reader.sends_heartbeats) continue;
        for (const auto& [stream, id, offset] : reader.segments)
            lag.pravega_place = extend_place(lag.pravega_place, stream, id, offset);
    }
    UnreadParts unread;
    std::uint32_t place = 0;
    for (std::size_t index = 0; index < group.streams.size(); ++index) {
        const StreamName& stream = group.streams[index].position.stream;
        // Only the first streams of a group get a history, so that one group cannot take them all.
        if (index < 16) lag.bytes_by_stream[stream.to_string()] = group.streams[index].unread_bytes;
        // An empty epoch costs Pravega's readers a checkpoint too.
        if (group.streams[index].deleted || (group.streams[index].unread_bytes == 0 && lag.pravega_place == 0))
            continue;
        MR_CO_TRY(const auto parts, co_await client::group::unread_parts(client, group, index));
        std::set<StreamEpoch> ahead;
        for (const client::group::UnreadPart& part : parts) {
            if (!group.streams[index].position.offsets.contains(part.segment)) ahead.insert(part.segment.epoch());
            if (part.bytes == 0) continue;
            unread.emplace_back(stream, part);
            place = extend_place(place, stream, part.segment, part.offset);
        }
        if (lag.pravega_place != 0 && ahead.size() >= kEpochsBehindMin) lag.epochs_behind.insert(stream);
    }
    lag.place = std::to_string(place);
    // An old time can cost a read from long-term storage, and a group that has stopped would ask for it forever.
    if (before.oldest_ms && before.place == lag.place) {
        lag.oldest_ms = before.oldest_ms;
    } else {
        MR_CO_TRY(lag.oldest_ms, co_await oldest_ms_of(client, std::move(unread)));
    }
    co_return lag;
}

// kNotFound: the group is gone, or has no state yet.
Task<Result<GroupLag>> lag_of_reader_group(client::ClientCore& client, GroupName name, GroupLag before) {
    // Describing a group would write its first state, and a measurement must change nothing.
    const StreamName log{name.scope, std::string{client::group::kStateStreamPrefix} + name.group};
    MR_CO_TRY(const auto segments, co_await client.controller.current_segments(log, client.controller.briefly()));
    const Error stateless{ErrorCode::kNotFound, "the group has no state"};
    if (segments.empty()) co_return stateless;
    client::SegmentQuestions questions{client};
    MR_CO_TRY(const auto info, co_await questions.info(log, segments.front().id));
    if (info.write_offset == 0) co_return stateless;

    client::group::GroupAdmin admin{client};
    client::group::ReplayLimits limits;
    MR_CO_TRY(GroupDescription group, co_await admin.describe_within(name, limits));
    MR_CO_TRY(GroupLag lag, co_await lag_at(client, group, before));
    lag.usable_readers = usable_readers(group);
    lag.table = table_of(group);
    if (group.workers) {
        for (const GroupDescription::Range& range : group.workers->ranges)
            lag.bytes_by_keys[{spell_keys(range.keys), range.worker}] += range.unread_bytes;
    }
    lag.pravega_moved_ms = lag.pravega_place == before.pravega_place ? before.pravega_moved_ms : info.last_modified_ms;
    co_return lag;
}

// kNotFound: the bookmark is gone, or has no position in an existing stream.
Task<Result<GroupLag>> lag_of_bookmark(client::ClientCore& client, GroupName name, GroupLag before) {
    MR_CO_TRY(BookmarkDescription bookmark, co_await client::describe_bookmark(client, {name.scope, name.group}));
    MR_CO_TRY(bookmark, co_await client::with_lag(client, std::move(bookmark)));
    GroupDescription group;
    for (auto& [position, unread] : bookmark.streams) {
        if (!unread) continue;
        group.config.streams.push_back({position.stream});
        group.streams.push_back({std::move(position), *unread});
        group.unread_bytes += *unread;
    }
    if (group.streams.empty()) co_return Error{ErrorCode::kNotFound, "the bookmark has no lag"};
    co_return co_await lag_at(client, std::move(group), std::move(before));
}

// Each name comes with its kind.
using LagOwners = std::vector<std::pair<const char*, GroupName>>;

Task<Result<LagOwners>> all_reader_groups(client::ClientCore& client) {
    MR_CO_TRY(const std::vector<std::string> scopes, co_await client.controller.list_scopes());
    client::group::GroupAdmin admin{client};
    LagOwners groups;
    for (const std::string& scope : scopes) {
        const Result<std::vector<std::string>> names = co_await admin.list(scope);
        if (!names && names.error().is(ErrorCode::kNotFound)) continue;
        if (!names) co_return names.error();
        for (const std::string& name : *names) groups.push_back({Sampler::kReaderGroup, {scope, name}});
        const Result<void> visited = co_await client::visit_bookmarks(client, scope, [&](BookmarkDescription one) {
            if (one.reader.empty()) groups.push_back({Sampler::kBookmark, {scope, std::move(one.name)}});
        });
        if (!visited && !visited.error().is(ErrorCode::kNotFound)) co_return visited.error();
    }
    co_return groups;
}

}  // namespace

class Sampler::Channel final : public rpc::Channel {
public:
    explicit Channel(Sampler& sampler) : sampler_{sampler} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline, rpc::Metadata) override {
        // The guard issues tokens only to users. A node shows its own to the stores.
        if (sampler_.options_.node_token && method == proto::controller_method("getDelegationToken")) {
            pb::DelegationToken reply;
            reply.set_delegationtoken(sampler_.options_.node_token());
            co_return reply.SerializeAsString();
        }
        co_return co_await sampler_.call(std::move(method), std::move(body));
    }
    Task<void> close() override { co_return; }

private:
    Sampler& sampler_;
};

Sampler::Sampler(Runtime runtime, LocalCalls& calls, SamplerOptions options)
    : runtime_{runtime}, calls_{calls}, options_{std::move(options)} {
    gate_.spawn(runtime_.executor, [this] { return repeat([this] { return measure_throughput(); }); });
    gate_.spawn(runtime_.executor, [this] { return repeat([this] { return measure_lags(); }); });
}

void Sampler::stop() {
    gate_.shut();
    stopped_.notify_all();
    client_ends_.notify_all();
}

Task<void> Sampler::close() {
    stop();
    co_await gate_.close();
}

void Sampler::describe_metrics() {
    const LagSeries series{{{{"group", "other"}, {"kind", kReaderGroup}}, 0}};
    publish_lag_metrics(series, series, series,
                        {{{{"group", "other"}, {"keys", ""}, {"table", ""}, {"worker", ""}}, 0}});
    (void)unmeasured_groups();
}

Task<void> Sampler::repeat(std::function<Task<Result<void>>()> measure) {
    Clock& clock = runtime_.clock;
    for (bool has_worked = false; !gate_.closed();) {
        const MonotonicTime began = clock.now();
        const Result<void> measured = co_await measure();
        if (!measured) MR_LOG_DEBUG("no sample of lag or throughput", {"reason", measured.error()});
        has_worked = has_worked || measured.ok();
        if (gate_.closed()) co_return;
        const auto turns = static_cast<std::int64_t>((options_.controllers() - 1) / kControllersAtFullRate + 1);
        const auto rest = std::min<std::chrono::nanoseconds>(kPausePerRound * (clock.now() - began), kSamplePauseMax);
        const std::chrono::nanoseconds pause = has_worked ? std::max(options_.period * turns, rest) : kSampleRetry;
        co_await stopped_.wait_until(clock, clock.now() + pause);
    }
}

Task<Result<std::string>> Sampler::call(std::string method, std::string body) {
    if (gate_.closed()) co_return Error{ErrorCode::kClosed, "the server stops"};
    rpc::Request request{std::move(method), std::move(body), {}, "local", options_.certificate_name};
    // Without security, this header keeps a call out of its scope's limits.
    request.metadata[controller::transactions::kForwardedHeader] = "1";
    if (options_.node_token) request.metadata["authorization"] = "Node " + options_.node_token();
    co_return co_await calls_.call(std::move(request));
}

Task<Result<void>> Sampler::measure_throughput() {
    MR_CO_TRY(const std::string reply,
              co_await call(std::string{proto::kRatesMethod}, encode(cluster::RatesRequest{})));
    MR_CO_TRY(const cluster::Rates rates, cluster::decode_rates(reply));
    Throughput sample{runtime_.clock.wall_now().time_since_epoch().count(), {}};
    for (const cluster::Rates::Stream& one : rates.streams) {
        if (sample.busiest.size() < kBusiestKept) {
            sample.busiest.emplace_back(one.stream, one.bytes_per_second);
        } else {
            sample.others += one.bytes_per_second;
        }
    }
    std::erase_if(throughput_, [&](const Throughput& old) {
        return old.time_ms < sample.time_ms - kKeptMs || old.time_ms >= sample.time_ms;
    });
    if (throughput_.size() == kSamplesKept) throughput_.pop_front();
    throughput_.push_back(std::move(sample));
    co_return ok();
}

Task<void> Sampler::with_client(std::function<Task<void>(client::ClientCore&, const bool& exhausted)> work) {
    bool exhausted = false;
    bool is_done = false;
    JobNetwork network{runtime_.network, options_.inside, [&exhausted] { exhausted = true; }};
    client::ClientCore client{with_network(runtime_, &network), client::Home{runtime_.executor, {}},
                              std::make_unique<Channel>(*this), Endpoint{"local", 0},
                              client::Timeouts{.connect = kSampleRetry, .retry = kSampleRetry}};
    client.tokens.set_policy({.expected = options_.node_token != nullptr, .may_travel = true});
    Gate working;
    working.spawn(runtime_.executor, [&]() -> Task<void> {
        co_await work(client, exhausted);
        is_done = true;
        client_ends_.notify_all();
    });
    while (!is_done && !gate_.closed()) co_await client_ends_.wait();
    // This ends the questions to a store that does not answer.
    co_await client.pool.close();
    co_await working.close();
    co_await client.close();
}

Task<Result<void>> Sampler::measure_reader_groups(Lags& lags, std::size_t& failed) {
    if (co_await options_.groups_may_have_changed()) reader_groups_.reset();
    if (!reader_groups_) {
        Result<LagOwners> listed;
        co_await with_client([&](client::ClientCore& client, const bool&) -> Task<void> {
            listed = co_await all_reader_groups(client);
        });
        MR_CO_TRY(reader_groups_, std::move(listed));
    }
    const LagOwners& groups = *reader_groups_;
    for (std::size_t next = 0; next < groups.size() && !gate_.closed();) {
        co_await with_client([&](client::ClientCore& client, const bool& exhausted) -> Task<void> {
            for (const std::size_t first = next; next < groups.size() && !exhausted && !gate_.closed(); ++next) {
                const GroupName& name = groups[next].second;
                const GroupLag::Key key{groups[next].first, name.to_string()};
                const auto measure = key.first == kBookmark ? lag_of_bookmark : lag_of_reader_group;
                Result<GroupLag> lag = co_await measure(client, name, lags_.contains(key) ? lags_.at(key) : GroupLag{});
                // The groups before it have used up the client, so this one gets a new one.
                if (!lag && exhausted && next > first) co_return;
                if (lag) {
                    lags[key] = std::move(*lag);
                } else if (!lag.error().is(ErrorCode::kNotFound)) {
                    ++failed;
                    MR_LOG_DEBUG("lag not measured", {"group", key.second}, {"reason", lag.error()});
                }
            }
        });
    }
    co_return ok();
}

Task<Result<void>> Sampler::measure_lags() {
    const std::int64_t time_ms = runtime_.clock.wall_now().time_since_epoch().count();
    Lags lags;
    std::size_t failed = 0;
    const Result<void> listed = co_await measure_reader_groups(lags, failed);
    // Old values would hide a growing lag. A process without a controller has no series at all.
    if (!listed && lags_.empty()) co_return listed;
    unmeasured_groups().set(static_cast<double>(listed ? failed : lags_.size()));
    publish(std::move(lags), time_ms);
    co_return listed;
}

void Sampler::publish(Lags lags, std::int64_t time_ms) {
    const std::int64_t now_ms = runtime_.clock.wall_now().time_since_epoch().count();
    std::vector<const Lags::value_type*> worst_first;
    for (const auto& one : lags) worst_first.push_back(&one);
    std::ranges::sort(worst_first, {}, [](auto* one) {
        return std::pair{one->second.oldest_ms.value_or(INT64_MAX), std::string_view{one->first.second}};
    });

    LagSeries bytes;
    LagSeries ages;
    LagSeries readers;
    LagSeries key_ranges;
    epochs_behind_.clear();
    std::map<std::string, std::size_t> others;  // the index of each kind's series
    auto before = std::exchange(histories_, {});
    const auto extend = [&](const GroupLag::Key& key, const std::string& stream, std::int64_t unread) {
        if (histories_.size() == kHistoriesMax) return;
        History& history = histories_[{key, stream}] = std::move(before[{key, stream}]);
        std::erase_if(history, [&](const auto& old) { return old.first < time_ms - kKeptMs || old.first > time_ms; });
        if (history.size() == kSamplesKept) history.erase(history.begin());
        history[time_ms] = unread;
    };
    for (const auto* one : worst_first) {
        const auto& [key, lag] = *one;
        const bool is_own = bytes.size() < kGroupsMax;
        if (is_own || others.emplace(key.first, bytes.size()).second) {
            const telemetry::Labels labels{{"group", is_own ? key.second : "other"}, {"kind", key.first}};
            bytes.emplace_back(labels, 0);
            // An event's time is the start of its second.
            ages.emplace_back(labels, std::max<std::int64_t>(0, now_ms - lag.oldest_ms.value_or(now_ms)) / 1000);
        }
        (is_own ? bytes.back() : bytes[others.at(key.first)]).second += static_cast<double>(lag.bytes);
        if (now_ms - lag.pravega_moved_ms < kPravegaAliveMs)
            epochs_behind_.insert(lag.epochs_behind.begin(), lag.epochs_behind.end());
        if (!is_own) continue;
        if (lag.usable_readers) readers.emplace_back(bytes.back().first, static_cast<double>(*lag.usable_readers));
        for (const auto& [range, unread] : lag.bytes_by_keys) {
            const telemetry::Labels labels{
                {"group", key.second}, {"keys", range.first}, {"table", lag.table}, {"worker", range.second}};
            if (key_ranges.size() < kGroupsMax) key_ranges.emplace_back(labels, static_cast<double>(unread));
        }
        extend(key, "", lag.bytes);
        for (const auto& [stream, unread] : lag.bytes_by_stream) extend(key, stream, unread);
    }
    publish_lag_metrics(bytes, ages, readers, key_ranges);
    for (auto& [key, lag] : lags) lag.bytes_by_stream.clear();
    lags_ = std::move(lags);
}

Sampler::History Sampler::lag_history(const GroupLag::Key& group, const std::string& stream) const {
    const auto found = histories_.find({group, stream});
    return found == histories_.end() ? History{} : found->second;
}

}  // namespace millrace::server::rest
