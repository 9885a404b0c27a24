// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/previews.h"

#include <algorithm>
#include <map>

#include "cli/commands/kafka_group.h"
#include "cli/commands/scope_contents.h"
#include "cli/commands/stream_policy.h"
#include "cli/controller_call.h"
#include "cli/input/table_text.h"
#include "cli/render/kafka_group_description.h"
#include "cli/render/text_table.h"
#include "common/base/text.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::cli {
namespace {

using ByteCount = std::optional<std::int64_t>;

std::string amount_text(ByteCount bytes) {
    return bytes ? rounded_size(static_cast<double>(*bytes)) : "an unknown amount";
}

ByteCount kept_bytes(Client& client, const StreamName& stream) {
    const auto storage = client.streams().storage(stream);
    return storage ? ByteCount{storage->live_bytes} : std::nullopt;
}

// The bytes that `some` has in each segment beyond those of `others`.
ByteCount surplus_bytes(const Result<std::vector<BatchRange>>& some,
                        const Result<std::vector<BatchRange>>& others = std::vector<BatchRange>{}) {
    if (!some || !others) return std::nullopt;
    std::map<SegmentId, std::int64_t> lengths;
    for (const BatchRange& range : *some) lengths[range.segment] += range.end - range.begin;
    for (const BatchRange& range : *others) lengths[range.segment] -= range.end - range.begin;
    std::int64_t sum = 0;
    for (const auto& [segment, length] : lengths) sum += std::max<std::int64_t>(length, 0);
    return sum;
}

ByteCount bytes_before(Client& client, const Result<Position>& position) {
    return position ? surplus_bytes(client.batch_ranges(position->stream, {.until = *position})) : std::nullopt;
}

// Adds the readers of a stream, or with an empty `target.stream` those of a whole scope. They may be in any scope.
void add_dependents(const CommandLine& line, Client& client, const StreamName& target, Preview& preview) {
    const bool is_scope = target.stream.empty();
    const auto is_hit = [&](const StreamName& one) { return is_scope ? one.scope == target.scope : one == target; };
    const auto add = [&](const std::string& reader) { preview.lines.push_back("  used by " + reader); };
    std::string trouble;
    const auto found = [&]<class T>(Result<T> result) {
        if (!result && !result.error().is(ErrorCode::kNotFound)) trouble = result.error().detail();
        return result ? *result : T{};
    };
    std::vector<std::string> scopes = found(client.streams().list_scopes());
    if (scopes.empty()) scopes = {target.scope};
    for (const std::string& scope : scopes) {
        for (const std::string& name : found(client.groups().list(scope))) {
            const GroupConfig config = found(client.groups().configuration({scope, name}));
            if (std::ranges::any_of(config.streams, is_hit, &GroupStream::stream))
                add(group_with_lag(client, {scope, name}, is_scope ? nullptr : &target));
        }
        for (const BookmarkDescription& bookmark : found(client.bookmarks().list(scope))) {
            const auto one =
                std::ranges::find_if(bookmark.streams, [&](auto& it) { return is_hit(it.position.stream); });
            if (one != bookmark.streams.end() && bookmark.reader.empty())
                add("bookmark " + scope + "/" + bookmark.name + ", with " + amount_text(one->unread_bytes) + " unread");
        }
    }
    const records::KafkaGroups kafka = found(list_kafka_groups(line, target.scope));
    if (!kafka.troubles().empty()) trouble = kafka.troubles(0);
    for (const records::KafkaGroup& group : kafka.groups()) {
        const auto reads = [&](const auto& topic) { return is_hit({target.scope, stream_of_topic(topic.name())}); };
        if (std::ranges::any_of(group.topics(), reads)) add(kafka_group_with_lag(group));
    }
    if (!trouble.empty()) preview.lines.push_back("  it may have other readers: " + trouble);
}

// The server's rules and the topic's defaults decide what a change leaves, so this asks the server.
Result<TopicSettings> settings_after(const CommandLine& line, const StreamName& stream, const std::string& topic_name,
                                     const TopicSettingChanges& changes) {
    records::TopicRequest request;
    request.set_scope(stream.scope);
    request.set_topic(topic_name);
    request.set_validate_only(true);
    for (const auto& [name, value] : changes) {
        records::TopicRequest::Change& change = *request.add_settings();
        change.set_name(name);
        change.set_value(value.value_or(""));
        if (!value) change.set_operation(records::TopicRequest::Change::REMOVE);
    }
    MR_TRY(const std::string body,
           call_controller(line, proto::kChangeTopicMethod, request.SerializeAsString(), "topics"));
    records::Topic topic;
    if (!topic.ParseFromString(body)) return Error{ErrorCode::kInternal, "the controller's reply is malformed"};
    TopicSettings settings;
    for (const records::Topic::Setting& one : topic.settings()) settings.emplace(one.name(), one.value());
    return settings;
}

TopicLimits limits_in_force(const TopicSettings& settings) {
    return to_partition_settings(settings, 0).deletes ? limits_in(settings) : TopicLimits{};
}

TopicLimits limits_in_force(const RetentionPolicy& policy) {
    const auto bound = [](std::int64_t amount) { return amount > 0 ? std::optional{amount} : std::nullopt; };
    if (policy.by == RetentionPolicy::By::kNothing) return {};
    if (policy.by == RetentionPolicy::By::kBytes)
        return {.topic_bytes = bound(policy.least), .max_bytes = bound(policy.most)};
    return {.age_ms = bound(policy.least), .max_age_ms = bound(policy.most)};
}

}  // namespace

Result<Preview> preview_stream_deletion(const CommandLine& line, Client& client, const StreamName& stream, bool seals) {
    MR_TRY_VOID(client.streams().configuration(stream));
    if (const auto described = client.streams().describe(stream); described && !described->sealed && !seals)
        return Error{ErrorCode::kFailedPrecondition, "stream " + stream.to_string() + " is not sealed; add --seal"};
    Preview preview{{"deletes stream " + stream.to_string() + " with " + amount_text(kept_bytes(client, stream))}};
    add_dependents(line, client, stream, preview);
    return preview;
}

Result<Preview> preview_truncation(const CommandLine& line, Client& client, const Position& position, bool is_tail) {
    const StreamName& stream = position.stream;
    const std::string name = "stream " + stream.to_string();
    const auto refusal = [&](const char* why) {
        return Error{ErrorCode::kFailedPrecondition, name + " cannot be truncated: " + why};
    };
    const auto now = client.streams().describe(stream);
    if (now && now->sealed) return refusal("it is sealed");
    if (now && now->topic &&
        !to_partition_settings({now->topic->settings.begin(), now->topic->settings.end()}, 0).deletes)
        return refusal("it deletes no old records. Add delete to its cleanup.policy first");
    const auto ranges = is_tail ? std::vector<BatchRange>{} : client.batch_ranges(stream, {.until = position});
    if (!ranges) {
        // Damage elsewhere in the range must not block the truncation, so only the position's own errors count.
        const auto own = client.batch_ranges(stream, {position, position});
        if (!own && (own.error().is(ErrorCode::kFailedPrecondition) || own.error().is(ErrorCode::kInvalidArgument)))
            return own.error();
        if (ranges.error().is(ErrorCode::kInvalidArgument))
            return refusal("the position is before its head for some keys");
    }
    const ByteCount all = kept_bytes(client, stream);
    Preview preview{{"deletes " + amount_text(is_tail ? all : surplus_bytes(ranges)) + " of " + name + ", which has " +
                     amount_text(all)}};
    add_dependents(line, client, stream, preview);
    return preview;
}

Result<Preview> preview_retention(const CommandLine& line, Client& client, const StreamName& stream,
                                  const RetentionPolicy& policy, const TopicSettingChanges& changes) {
    MR_TRY(const StreamDescription now, client.streams().describe(stream));
    TopicLimits before = limits_in_force(now.config.retention);
    TopicLimits after = limits_in_force(policy);
    bool begins_compaction = false;
    std::vector<std::string> shortened;
    if (now.topic) {
        const TopicSettings old{now.topic->settings.begin(), now.topic->settings.end()};
        MR_TRY(const TopicSettings next, settings_after(line, stream, now.topic->name, changes));
        before = limits_in_force(old);
        after = limits_in_force(next);
        begins_compaction = to_partition_settings(next, 0).compacts && !to_partition_settings(old, 0).compacts;
        for (const char* const delay : {"min.compaction.lag.ms", "delete.retention.ms"}) {
            if (to_partition_settings(next, 0).compacts && number_of(next, delay) < number_of(old, delay))
                shortened.push_back(delay + (" to " + std::to_string(number_of(next, delay))));
        }
    }
    const ByteCount all = kept_bytes(client, stream);
    std::vector<ByteCount> excesses;  // one for each limit that falls
    const auto falls = [&](auto limit) { return after.*limit && after.*limit < (before.*limit).value_or(INT64_MAX); };
    for (const auto age : {&TopicLimits::age_ms, &TopicLimits::max_age_ms}) {
        if (!falls(age)) continue;
        const Instant time = std::max(instant_now() - std::chrono::milliseconds{*(after.*age)}, Instant{});
        excesses.push_back(bytes_before(client, client.streams().position_at(stream, time)));
    }
    for (const auto size : {&TopicLimits::partition_bytes, &TopicLimits::topic_bytes, &TopicLimits::max_bytes}) {
        if (!falls(size)) continue;
        const std::int64_t parts = size == &TopicLimits::partition_bytes ? std::ssize(now.topic->partitions) : 1;
        excesses.push_back(all ? ByteCount{*all - std::min(*all, size_of_all(*(after.*size), parts))} : all);
    }
    const std::string name = "stream " + stream.to_string();
    if ((excesses.empty() && !begins_compaction && shortened.empty()) || all == 0)
        return Preview{{"deletes nothing of " + name}, false};
    Preview preview;
    if (begins_compaction)
        preview.lines.push_back("compacts the " + amount_text(all) + " of " + name + " to each key's newest record");
    if (!shortened.empty())
        preview.lines.push_back("lowers " + join(shortened, " and ") + ", so compaction deletes records of " + name +
                                " sooner");
    if (!excesses.empty()) {
        const ByteCount excess =
            std::ranges::count(excesses, ByteCount{}) > 0 ? ByteCount{} : std::ranges::max(excesses);
        preview.lines.push_back("sets " + name + " " + spelled(after, true) + ": about " + amount_text(excess) +
                                " of its " + amount_text(all) + " are beyond that, and will be deleted");
    }
    add_dependents(line, client, stream, preview);
    return preview;
}

Result<Preview> preview_scope_deletion(const CommandLine& line, Client& client, const std::string& scope) {
    MR_TRY(const std::vector<std::string> streams, client.streams().list_streams(scope));
    Preview preview{{"deletes scope " + scope}};
    for (const std::string& name : streams)
        preview.lines.push_back("deletes stream " + scope + "/" + name + " with " +
                                amount_text(kept_bytes(client, {scope, name})));
    for (const char* const kind : {"table", "group", "queue", "bookmark", "schema"}) {
        const auto names = names_in_scope(line, client, scope, kind);
        if (!names) preview.lines.push_back("deletes any " + plural(2, kind) + ": " + names.error().detail());
        for (const std::string& name : names ? *names : std::vector<std::string>{}) {
            const auto table =
                kind == std::string{"table"} ? preview_table_deletion(client, {scope, name}) : Result<Preview>{};
            preview.lines.push_back(table ? table->lines.front()
                                          : "deletes " + (kind + (" " + scope)) + "/" + TableText{}.field(name));
        }
    }
    preview.has_loss = preview.lines.size() > 1;
    add_dependents(line, client, {scope, ""}, preview);
    return preview;
}

Result<Preview> preview_table_deletion(Client& client, const TableName& table) {
    MR_TRY(const auto opened, client.tables().open(table));
    const Result<std::uint64_t> size = opened->size();
    return Preview{{"deletes table " + table.to_string() + " with " +
                    (size ? with_commas(*size) + " " + plural(*size, "entry", "entries") : "all its entries")}};
}

Result<Preview> preview_bookmark_deletion(Client& client, const BookmarkName& bookmark) {
    MR_TRY(const BookmarkDescription found, client.bookmarks().describe(bookmark));
    Preview preview{{"deletes bookmark " + bookmark.to_string()}};
    for (const auto& [position, unread] : found.streams)
        preview.lines.push_back("  it is at " + position.to_string() + ", with " + amount_text(unread) + " unread");
    return preview;
}

std::string group_with_lag(Client& client, const GroupName& name, const StreamName* stream) {
    const auto group = client.groups().describe(name);
    if (!group) return "group " + name.to_string() + ", with an unknown lag";
    std::int64_t unread = 0;
    for (const auto& one : group->streams) unread += !stream || one.position.stream == *stream ? one.unread_bytes : 0;
    return "group " + name.to_string() + ", with " + amount_text(unread) + " unread";
}

Preview preview_reset(Client& client, const GroupName& group, const std::vector<GroupStream>& starts) {
    const auto now = client.groups().describe(group);
    if (!now) return {{"resets group " + group.to_string() + ", whose position is unknown: " + now.error().detail()}};
    Preview preview{{"resets group " + group.to_string()}, false};
    for (const GroupDescription::Stream& old : now->streams) {
        const StreamName& stream = old.position.stream;
        const auto next = std::ranges::find(starts, stream, &GroupStream::stream);
        if (old.deleted && next == starts.end()) continue;
        if (next == starts.end()) {
            preview.lines.push_back("  leaves " + stream.to_string() + " with " + amount_text(old.unread_bytes) +
                                    " unread");
            preview.has_loss = true;
            continue;
        }
        // Both ranges need the same end, because writers go on.
        const Result<Position> tail = client.streams().tail(stream);
        const auto unread_from = [&](const std::optional<Position>& from) -> Result<std::vector<BatchRange>> {
            MR_TRY(const Position end, tail);
            auto ranges = client.batch_ranges(stream, {from, end});
            return ranges || !ranges.error().is(ErrorCode::kTruncated) ? ranges
                                                                       : client.batch_ranges(stream, {{}, end});
        };
        // The group has read nothing of a stream that was created again.
        const auto before = unread_from(old.deleted ? std::nullopt : std::optional{old.position});
        const auto after = unread_from(next->from);
        const ByteCount skipped = surplus_bytes(before, after);
        preview.has_loss = preview.has_loss || skipped != 0;
        preview.lines.push_back("  skips " + amount_text(skipped) + " and repeats " +
                                amount_text(surplus_bytes(after, before)) + ", from " + old.position.to_string() +
                                " to " + (next->from ? next->from->to_string() : "the head"));
    }
    return preview;
}

}  // namespace millrace::cli
