// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/previews.h"

#include <algorithm>
#include <array>
#include <map>

#include "client/batch/batch.h"
#include "client/bookmark/bookmark_calls.h"
#include "client/control/call_into.h"
#include "client/group/calls.h"
#include "client/group/group_admin.h"
#include "client/group/skips.h"
#include "client/streams/stream_admin.h"
#include "client/table/calls.h"
#include "client/table/iterator.h"
#include "common/base/text.h"
#include "common/model/topic.h"
#include "common/schema/registry_terms.h"
#include "proto/records/copy_calls.pb.h"
#include "proto/records/topic_calls.pb.h"
#include "server/frontend/group_json.h"
#include "server/frontend/kafka_groups.h"

namespace millrace::server {

namespace {

using client::ClientCore;
using ByteCount = std::optional<std::int64_t>;
using BatchRanges = Result<std::vector<BatchRange>>;

constexpr std::array kKindsInScope{"stream", "table", "group", "queue", "bookmark", "schema"};

std::string amount_text(ByteCount bytes) {
    return bytes ? rounded_size(static_cast<double>(*bytes)) : "an unknown amount";
}

Task<ByteCount> kept_bytes(ClientCore& client, StreamName stream) {
    client::StreamAdmin streams{client};
    const auto storage = co_await streams.storage(std::move(stream));
    co_return storage ? ByteCount{storage->live_bytes} : std::nullopt;
}

// The bytes that `some` has in each segment beyond those of `others`.
ByteCount surplus_bytes(const BatchRanges& some, const BatchRanges& others = std::vector<BatchRange>{}) {
    if (!some || !others) return std::nullopt;
    std::map<SegmentId, std::int64_t> lengths;
    for (const BatchRange& range : *some) lengths[range.segment] += range.end - range.begin;
    for (const BatchRange& range : *others) lengths[range.segment] -= range.end - range.begin;
    std::int64_t sum = 0;
    for (const auto& [segment, length] : lengths) sum += std::max<std::int64_t>(length, 0);
    return sum;
}

Task<ByteCount> bytes_before(ClientCore& client, Result<Position> position) {
    if (!position) co_return std::nullopt;
    const BatchOptions options{.until = *position};
    co_return surplus_bytes(co_await client::find_batch_ranges(client, position->stream, options));
}

Task<BatchRanges> unread_between(ClientCore& client, std::optional<Position> from, Result<Position> end) {
    if (!end) co_return end.error();
    BatchOptions options{std::move(from), *end};
    BatchRanges ranges = co_await client::find_batch_ranges(client, end->stream, options);
    if (ranges || !ranges.error().is(ErrorCode::kTruncated)) co_return ranges;
    options.from.reset();
    co_return co_await client::find_batch_ranges(client, end->stream, options);
}

// A server shows previews too, and cannot trust a group's log.
Task<Result<GroupDescription>> describe_group(ClientCore& client, GroupName group) {
    client::group::GroupAdmin groups{client};
    client::group::ReplayLimits limits;
    co_return co_await groups.describe_within(std::move(group), limits);
}

Task<Result<records::KafkaGroups>> list_kafka_groups(ClientCore& client, const std::string& scope) {
    records::KafkaGroupsRequest request;
    request.set_scope(scope);
    return ask_kafka_groups(client.controller, std::move(request));
}

// Adds the readers of a stream, or with an empty `target.stream` those of a whole scope. They may be in any scope.
Task<void> add_dependents(Review& review, StreamName target) {
    const bool is_scope = target.stream.empty();
    const auto is_hit = [&](const StreamName& one) { return is_scope ? one.scope == target.scope : one == target; };
    const auto add = [&](const std::string& reader) { review.add("  used by " + reader, false); };
    std::string trouble;
    const auto found = [&]<class T>(Result<T> result) {
        if (!result && !result.error().is(ErrorCode::kNotFound)) trouble = result.error().detail();
        return result ? *result : T{};
    };
    client::StreamAdmin streams{review.client};
    client::group::GroupAdmin groups{review.client};
    const std::vector<std::string> scopes = found(co_await streams.list_scopes());
    if (trouble.empty() && std::ranges::count(scopes, target.scope) == 0)
        trouble = "this user may not list the scope " + target.scope;
    for (const std::string& scope : scopes) {
        const std::vector<std::string> names = found(co_await groups.list(scope));
        for (const std::string& name : names) {
            const GroupName group{scope, name};
            const GroupConfig config = found(co_await groups.configuration(group));
            if (std::ranges::any_of(config.streams, is_hit, &GroupStream::stream))
                add(co_await group_with_lag(review.client, group, is_scope ? nullptr : &target));
        }
        const auto bookmarks = found(co_await client::list_bookmarks(review.client, scope));
        for (const BookmarkDescription& bookmark : bookmarks) {
            const auto one =
                std::ranges::find_if(bookmark.streams, [&](auto& it) { return is_hit(it.position.stream); });
            if (one == bookmark.streams.end() || !bookmark.reader.empty()) continue;
            const auto measured = co_await client::with_lag(review.client, bookmark);
            const auto index = static_cast<std::size_t>(one - bookmark.streams.begin());
            add("bookmark " + scope + "/" + bookmark.name + ", with " +
                amount_text(measured ? measured->streams[index].unread_bytes : std::nullopt) + " unread");
        }
    }
    const records::KafkaGroups kafka = found(co_await list_kafka_groups(review.client, target.scope));
    if (!kafka.troubles().empty()) trouble = kafka.troubles(0);
    for (const records::KafkaGroup& group : kafka.groups()) {
        const auto reads = [&](const auto& topic) { return is_hit({target.scope, stream_of_topic(topic.name())}); };
        if (std::ranges::any_of(group.topics(), reads)) add(kafka_group_with_lag(group));
        const auto letters = group.settings().find("errors.deadletterqueue.topic.name");
        if (!is_scope && letters != group.settings().end() && stream_of_topic(letters->second) == target.stream)
            add("queue " + target.scope + "/" + printable_field(group.id()) + ", for its dead letters");
    }
    if (!trouble.empty()) review.add("  it may have other readers: " + trouble, false);
}

// The server's rules and the topic's defaults decide what a change leaves. A server of 0.7 answers this too.
Task<Result<TopicSettings>> settings_after(ClientCore& client, StreamName stream, std::string topic_name,
                                           TopicSettingChanges changes) {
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
    MR_CO_TRY(auto answer,
              co_await client.controller.controllers().repeat(
                  proto::kChangeTopicMethod.path(), request.SerializeAsString(), client.controller.for_workflow()));
    MR_CO_TRY(const records::Topic topic, proto::parse_reply(proto::kChangeTopicMethod, std::move(answer.body)));
    TopicSettings settings;
    for (const records::Topic::Setting& one : topic.settings()) settings.emplace(one.name(), one.value());
    co_return settings;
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

Task<Result<void>> describe_limits(Review& review, StreamName stream, RetentionPolicy policy,
                                   TopicSettingChanges changes) {
    client::StreamAdmin streams{review.client};
    MR_CO_TRY(const StreamDescription now, co_await streams.describe(stream));
    TopicLimits before = limits_in_force(now.config.retention);
    TopicLimits after = limits_in_force(policy);
    bool begins_compaction = false;
    std::vector<std::string> shortened;
    if (now.topic) {
        const TopicSettings old{now.topic->settings.begin(), now.topic->settings.end()};
        MR_CO_TRY(const TopicSettings next, co_await settings_after(review.client, stream, now.topic->name, changes));
        before = limits_in_force(old);
        after = limits_in_force(next);
        begins_compaction = to_partition_settings(next, 0).compacts && !to_partition_settings(old, 0).compacts;
        for (const char* const delay : {"min.compaction.lag.ms", "delete.retention.ms"}) {
            if (to_partition_settings(next, 0).compacts && number_of(next, delay) < number_of(old, delay))
                shortened.push_back(delay + (" to " + std::to_string(number_of(next, delay))));
        }
    }
    // "At most" has deleted all beyond it already, so a new "at least" above it deletes no more.
    const auto cap = [](auto& least, const auto& most) {
        if (most) least = std::min(least.value_or(INT64_MAX), *most);
    };
    cap(before.age_ms, before.max_age_ms);
    cap(before.topic_bytes, before.max_bytes);
    const ByteCount all = co_await kept_bytes(review.client, stream);
    std::vector<ByteCount> excesses;  // one for each limit that falls
    const auto falls = [&](auto limit) { return after.*limit && after.*limit < (before.*limit).value_or(INT64_MAX); };
    constexpr std::array kAges{&TopicLimits::age_ms, &TopicLimits::max_age_ms};
    for (const auto age : kAges) {
        if (!falls(age)) continue;
        const std::int64_t now_ms = review.client.runtime.clock.wall_now().time_since_epoch().count();
        const std::chrono::system_clock::time_point time{
            std::chrono::milliseconds{std::max<std::int64_t>(now_ms - *(after.*age), 0)}};
        Result<Position> position = co_await streams.position_at(stream, time);
        excesses.push_back(co_await bytes_before(review.client, std::move(position)));
    }
    for (const auto size : {&TopicLimits::partition_bytes, &TopicLimits::topic_bytes, &TopicLimits::max_bytes}) {
        if (!falls(size)) continue;
        const std::int64_t parts = size == &TopicLimits::partition_bytes ? std::ssize(now.topic->partitions) : 1;
        excesses.push_back(all ? ByteCount{*all - std::min(*all, size_of_all(*(after.*size), parts))} : all);
    }
    const std::string name = "stream " + stream.to_string();
    if ((excesses.empty() && !begins_compaction && shortened.empty()) || all == 0) {
        review.add("deletes nothing of " + name, false);
        co_return ok();
    }
    if (begins_compaction)
        review.add("compacts the " + amount_text(all) + " of " + name + " to each key's newest record");
    if (!shortened.empty())
        review.add("lowers " + join(shortened, " and ") + ", so compaction deletes records of " + name + " sooner");
    if (!excesses.empty()) {
        const ByteCount excess =
            std::ranges::count(excesses, ByteCount{}) > 0 ? ByteCount{} : std::ranges::max(excesses);
        review.add("sets " + name + " " + spelled(after, true) + ": about " + amount_text(excess) + " of its " +
                   amount_text(all) + " are beyond that, and will be deleted");
    }
    co_await add_dependents(review, stream);
    co_return ok();
}

Task<std::string> stream_deletion(ClientCore& client, StreamName stream) {
    const ByteCount bytes = co_await kept_bytes(client, stream);
    co_return "deletes stream " + stream.to_string() + " with " + amount_text(bytes);
}

Task<std::string> table_deletion(ClientCore& client, TableName table) {
    std::string size = "all its entries";
    client::table::SendWindow window;
    if (auto layout = co_await client::table::fetch_layout(client.controller, table)) {
        const auto core =
            std::make_shared<client::table::TableCore>(client, window, std::move(*layout), TableOptions{});
        if (const auto count = co_await client::table::count_entries(core))
            size = with_commas(*count) + " " + plural(*count, "entry", "entries");
    }
    co_return "deletes table " + table.to_string() + " with " + size;
}

// Tells an object from a later one of the same name. It is empty for a bookmark, which has no id.
Task<Result<std::string>> identity_in_scope(ClientCore& client, std::string scope, std::string kind, std::string name) {
    std::string identity;
    if (kind == "stream") {
        records::CopyRequest request;
        request.set_scope(scope);
        request.set_stream(name);
        MR_CO_TRY(const auto stream, co_await client::ask(client.controller, proto::kDescribeCopyMethod, request));
        identity = std::to_string(stream.id());
    } else if (kind == "table") {
        const TableName table{scope, name};
        MR_CO_TRY(const auto layout, co_await client::table::fetch_layout(client.controller, table));
        for (const auto& partition : layout.partitions) identity += std::to_string(partition.id.value) + " ";
    } else if (kind == "group") {
        const GroupName group{scope, name};
        MR_CO_TRY(const auto stored, co_await client::group::fetch_config(client.controller, group));
        identity = to_hex(stored.id);
    } else if (kind == "queue") {
        records::KafkaGroupsRequest request;
        request.set_action(records::KafkaGroupsRequest::DESCRIBE);
        request.set_scope(scope);
        request.set_group(name);
        MR_CO_TRY(const auto found, co_await ask_kafka_groups(client.controller, request));
        identity = std::to_string(found.groups(0).nonce());
    } else if (kind == "schema") {
        records::SchemaRequest request;
        request.set_action(records::SchemaRequest::LIST_VERSIONS);
        request.set_scope(scope);
        request.set_subject(name);
        MR_CO_TRY(const auto found, co_await client::ask(client.controller, proto::kReadSchemasMethod, request));
        for (const auto& version : found.versions()) identity += std::to_string(version.id()) + " ";
    }
    co_return identity;
}

// Names each object of the scope with its identity, because a user may replace it while a question is open.
Task<std::string> walk_scope(Review& review, std::string scope) {
    std::string contents;
    for (const std::string kind : kKindsInScope) {
        const auto names = co_await names_in_scope(review.client, scope, kind);
        if (!names && review.is_preview()) review.add("deletes any " + plural(2, kind) + ": " + names.error().detail());
        if (!names) continue;
        for (const std::string& name : *names) {
            contents += kind + " " + name + "\n";
            if (review.has_token()) {
                const auto identity = co_await identity_in_scope(review.client, scope, kind, name);
                if (identity) contents += *identity + "\n";
            }
            if (!review.is_preview()) continue;
            if (kind == "stream")
                review.add(co_await stream_deletion(review.client, {scope, name}));
            else if (kind == "table")
                review.add(co_await table_deletion(review.client, {scope, name}));
            else
                review.add("deletes " + kind + " " + scope + "/" + printable_field(name));
        }
    }
    co_return contents;
}

Task<Error> scope_is_not_empty(ClientCore& client, std::string scope) {
    std::vector<std::string> kinds;
    for (const std::string kind : kKindsInScope) {
        if (kind == "queue") continue;
        const auto names = co_await names_in_scope(client, scope, kind);
        if (names && !names->empty()) kinds.push_back(plural(2, kind));
    }
    std::string left = kinds.empty() ? "contents" : kinds.back();
    if (kinds.size() > 1) left = join({kinds.begin(), kinds.end() - 1}, ", ") + " and " + left;
    co_return Error{ErrorCode::kFailedPrecondition, "scope " + scope + " is not empty. Delete its " + left}.because(
        ErrorReason::kNotEmpty);
}

Task<void> describe_reset(Review& review, GroupName group, const std::vector<GroupStream>& starts) {
    const auto now = co_await describe_group(review.client, group);
    if (!now)
        co_return review.add("resets group " + group.to_string() +
                             ", whose position is unknown: " + now.error().detail());
    review.add("resets group " + group.to_string(), false);
    client::StreamAdmin streams{review.client};
    for (const GroupDescription::Stream& old : now->streams) {
        const StreamName& stream = old.position.stream;
        const auto next = std::ranges::find(starts, stream, &GroupStream::stream);
        if (next == starts.end()) {
            if (!old.deleted)
                review.add("  leaves " + stream.to_string() + " with " + amount_text(old.unread_bytes) + " unread");
            continue;
        }
        // Both ranges need the same end, because writers go on.
        const Result<Position> tail = co_await streams.tail(stream);
        // The group has read nothing of a stream that was created again.
        const std::optional<Position> from = old.deleted ? std::nullopt : std::optional{old.position};
        const BatchRanges before = co_await unread_between(review.client, from, tail);
        const BatchRanges after = co_await unread_between(review.client, next->from, tail);
        const ByteCount skipped = surplus_bytes(before, after);
        review.add("  skips " + amount_text(skipped) + " and repeats " + amount_text(surplus_bytes(after, before)) +
                       ", from " + old.position.to_string() + " to " +
                       (next->from ? next->from->to_string() : "the head"),
                   skipped != 0);
    }
    for (const GroupStream& one : starts) {
        const auto is_it = [&one](const GroupDescription::Stream& old) { return old.position.stream == one.stream; };
        if (std::ranges::any_of(now->streams, is_it)) continue;
        review.add("  adds " + one.stream.to_string() + " from " + (one.from ? one.from->to_string() : "the head"),
                   false);
    }
    const auto skips = co_await client::group::pending_skips(review.client, group, *now);
    if (skips && !skips->empty()) review.add("  forgets " + counted(skips->size(), "pending skip"), false);
}

}  // namespace

Task<Result<void>> delete_stream(Review& review, StreamName stream, bool seals) {
    MR_CO_TRY_VOID(co_await review.begin("delete stream " + stream.to_string()));
    if (review.is_preview()) {
        review.add(co_await stream_deletion(review.client, stream));
        co_await add_dependents(review, stream);
    }
    client::StreamAdmin streams{review.client};
    if (seals) MR_CO_TRY_VOID(co_await streams.seal(stream));
    Result<void> removed = co_await streams.remove(stream);
    if (removed || !seals || removed.error().is(ErrorCode::kNotFound)) co_return removed;
    if (review.is_preview()) co_return removed.error().is(ErrorReason::kNotSealed) ? ok() : removed;
    co_return std::move(removed).error().while_doing("stream " + stream.to_string() + " is sealed, but not deleted");
}

Task<Result<Position>> truncate_stream(Review& review, client::TopicTruncation cut) {
    const StreamName stream = cut.position.stream;
    MR_CO_TRY_VOID(co_await review.begin("truncate stream " + stream.to_string()));
    MR_CO_TRY_VOID(review.expect(cut.is_tail ? "tail" : ""));
    MR_CO_TRY(const std::string time_ms, review.pin(std::to_string(cut.time_ms)));
    cut.time_ms = std::min(cut.time_ms, parse_number<std::int64_t>(time_ms).value_or(0));
    // Writers go on while a question is open, and the answer does not cover their events.
    MR_CO_TRY(const std::string shown, review.pin(cut.position.to_string()));
    if (shown != cut.position.to_string()) {
        MR_CO_TRY(Position position, Position::parse(shown));
        cut = {std::move(position)};
    }
    if (review.is_preview()) {
        const ByteCount all = co_await kept_bytes(review.client, stream);
        ByteCount part = all;
        if (!cut.is_tail) part = co_await bytes_before(review.client, cut.position);
        review.add("deletes " + amount_text(part) + " of stream " + stream.to_string() + ", which has " +
                   amount_text(all));
        co_await add_dependents(review, stream);
    }
    bool is_done = false;
    if (cut.is_tail || cut.time_ms != 0) {
        MR_CO_TRY(is_done, co_await client::truncate_topic(review.client.controller, cut));
    }
    client::StreamAdmin streams{review.client};
    if (!is_done) MR_CO_TRY_VOID(co_await streams.truncate(stream, cut.position));
    co_return cut.position;
}

Task<Result<void>> delete_scope(Review& review, std::string scope, bool is_recursive) {
    MR_CO_TRY_VOID(co_await review.begin("delete scope " + scope));
    if (review.is_preview()) review.add("deletes scope " + scope, false);
    if (review.is_preview() || review.has_token()) {
        const std::string contents = co_await walk_scope(review, scope);
        MR_CO_TRY_VOID(review.expect(contents));
    }
    if (review.is_preview()) co_await add_dependents(review, {scope, ""});
    // Only the plain deletion reports a misspelt scope.
    client::StreamAdmin streams{review.client};
    Result<void> deleted = co_await streams.delete_scope(scope);
    if (deleted || !deleted.error().is(ErrorReason::kNotEmpty)) co_return deleted;
    if (!is_recursive) co_return co_await scope_is_not_empty(review.client, scope);
    co_return co_await client::table::delete_scope_recursive(review.client.controller, scope);
}

Task<Result<void>> delete_table(Review& review, TableName table) {
    MR_CO_TRY_VOID(co_await review.begin("delete table " + table.to_string()));
    if (review.is_preview()) review.add(co_await table_deletion(review.client, table));
    co_return co_await client::table::delete_table(review.client.controller, table);
}

Task<Result<void>> delete_bookmark(Review& review, BookmarkName bookmark) {
    MR_CO_TRY_VOID(co_await review.begin("delete bookmark " + bookmark.to_string()));
    if (review.is_preview()) {
        review.add("deletes bookmark " + bookmark.to_string());
        auto found = co_await client::describe_bookmark(review.client, bookmark);
        if (found) found = co_await client::with_lag(review.client, *found);
        for (const auto& [position, unread] : found ? found->streams : std::vector<BookmarkDescription::Stream>{})
            review.add("  it is at " + position.to_string() + ", with " + amount_text(unread) + " unread");
    }
    co_return co_await client::delete_bookmark(review.client, bookmark);
}

Task<Result<records::SchemaReply>> delete_schemas(Review& review, records::SchemaRequest request) {
    using Request = records::SchemaRequest;
    client::ControllerClient& controller = review.client.controller;
    const bool is_permanent = request.permanent();
    const bool is_newest = request.number() == schema::kNewestVersion;
    MR_CO_TRY_VOID(co_await review.begin("delete schemas of " + request.scope() + "/" + request.subject()));
    MR_CO_TRY_VOID(review.expect(std::to_string(request.number()) + (is_permanent ? " permanently" : "")));
    request.clear_permanent();
    if (review.is_preview() || is_newest) {
        Request question = request;
        question.set_action(request.number() == 0 ? Request::LIST_VERSIONS : Request::GET_VERSION);
        question.set_deleted(is_permanent && !is_newest);
        MR_CO_TRY(const records::SchemaReply found,
                  co_await client::ask(controller, proto::kReadSchemasMethod, question));
        if (is_newest && found.refusal() != 0) co_return found;
        // A repeated request for the newest version would delete a second one.
        if (is_newest) request.set_number(static_cast<std::int32_t>(found.versions(0).number()));
        review.add("deletes " + counted(static_cast<std::uint64_t>(found.versions_size()), "version") + " of " +
                       request.subject() + (is_permanent ? " permanently, so that their events no longer decode" : ""),
                   is_permanent);
    }
    request.set_action(Request::DELETE);
    MR_CO_TRY(const records::SchemaReply soft, co_await client::ask(controller, proto::kChangeSchemasMethod, request));
    const auto misses = [](const records::SchemaReply& reply) { return reply.refusal() / 100 == 404; };
    if (!is_permanent || (soft.refusal() != 0 && !misses(soft))) co_return soft;
    request.set_permanent(true);
    MR_CO_TRY(const records::SchemaReply reply, co_await client::ask(controller, proto::kChangeSchemasMethod, request));
    // After the dry run of the first step, the second finds no version that is deleted softly.
    co_return review.is_preview() && soft.refusal() == 0 && misses(reply) ? soft : reply;
}

Task<Result<void>> review_limits(Review& review, StreamName stream, RetentionPolicy policy,
                                 TopicSettingChanges changes) {
    MR_CO_TRY_VOID(co_await review.begin("update stream " + stream.to_string()));
    std::string wanted = spelled(limits_in_force(policy));
    for (const auto& [name, value] : changes) wanted += "\n" + name + (value ? "=" + *value : "");
    MR_CO_TRY_VOID(review.expect(wanted));
    if (!review.is_preview()) co_return ok();
    const Result<void> described = co_await describe_limits(review, stream, policy, std::move(changes));
    if (!described) review.add("may delete events of stream " + stream.to_string() + ": " + described.error().detail());
    co_return ok();
}

Task<Result<void>> review_partitions(Review& review, StreamName stream, std::int32_t partitions) {
    const std::string wanted = counted(static_cast<std::uint64_t>(partitions), "partition");
    MR_CO_TRY_VOID(co_await review.begin("give stream " + stream.to_string() + " " + wanted));
    if (!review.is_preview()) co_return ok();
    const auto topic = co_await client::describe_topic(review.client, stream);
    if (topic && std::ssize(topic->partitions) == partitions)
        review.add("leaves stream " + stream.to_string() + " its " + wanted, false);
    else
        review.add("gives stream " + stream.to_string() + " " + wanted + " for good");
    co_return ok();
}

Task<Result<void>> review_group_deletion(Review& review, GroupName group) {
    MR_CO_TRY_VOID(co_await review.begin("delete group " + group.to_string()));
    if (!review.is_preview()) co_return ok();
    const std::string reader = co_await group_with_lag(review.client, group);
    review.add("deletes " + reader);
    const auto now = co_await describe_group(review.client, group);
    if (now && !table_of(*now).empty())
        review.add("  frees table " + table_of(*now) + ", which keeps its states", false);
    co_return ok();
}

Task<Result<void>> review_reset(Review& review, GroupName group, GroupConfig& next) {
    MR_CO_TRY_VOID(review.begin_without_ticket("reset group " + group.to_string()));
    if (review.has_token()) {
        MR_CO_TRY(const auto stored, co_await client::group::fetch_config(review.client.controller, group));
        std::string basis = to_hex(stored.id) + std::to_string(stored.generation);
        for (const GroupStream& one : next.streams) basis += " " + one.stream.to_string();
        MR_CO_TRY_VOID(review.expect(basis));
    }
    for (GroupStream& one : next.streams) {
        const std::string wanted = one.from ? one.from->to_string() : "";
        MR_CO_TRY(const std::string shown, review.pin(wanted));
        if (shown == wanted) continue;
        one.from.reset();
        if (shown.empty()) continue;
        MR_CO_TRY(one.from, Position::parse(shown));
    }
    if (review.is_preview()) co_await describe_reset(review, group, next.streams);
    co_return ok();
}

Task<std::string> group_with_lag(ClientCore& client, GroupName group, const StreamName* stream) {
    const auto found = co_await describe_group(client, group);
    if (!found) co_return "group " + group.to_string() + ", with an unknown lag";
    std::int64_t unread = 0;
    for (const auto& one : found->streams) unread += !stream || one.position.stream == *stream ? one.unread_bytes : 0;
    co_return "group " + group.to_string() + ", with " + amount_text(unread) + " unread";
}

Task<Result<std::vector<std::string>>> names_in_scope(ClientCore& client, std::string scope, std::string kind) {
    client::StreamAdmin streams{client};
    client::group::GroupAdmin groups{client};
    if (kind == "stream") co_return co_await streams.list_streams(scope);
    if (kind == "group") co_return co_await groups.list(scope);
    if (kind == "table") co_return co_await client::table::list_tables(client.controller, scope);
    std::vector<std::string> names;
    if (kind == "bookmark") {
        MR_CO_TRY(const auto bookmarks, co_await client::list_bookmarks(client, scope));
        for (const BookmarkDescription& one : bookmarks) {
            if (one.reader.empty()) names.push_back(one.name);
        }
    } else if (kind == "queue") {
        MR_CO_TRY(const records::KafkaGroups list, co_await list_kafka_groups(client, scope));
        if (!list.troubles().empty())
            co_return Error{ErrorCode::kUnavailable, "queues may be missing: " + list.troubles(0)};
        for (const records::KafkaGroup& one : list.groups()) {
            if (one.type() == "share") names.push_back(one.id());
        }
    } else {
        records::SchemaRequest request;
        request.set_action(records::SchemaRequest::LIST_SUBJECTS);
        request.set_scope(scope);
        MR_CO_TRY(const auto reply, co_await client::ask(client.controller, proto::kFindSchemasMethod, request));
        for (const records::SchemaReply::Version& one : reply.versions()) names.push_back(one.subject());
    }
    co_return names;
}

}  // namespace millrace::server
