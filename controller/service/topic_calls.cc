// SPDX-License-Identifier: Apache-2.0
//
// Calls that create, show, change and delete topics (docs/formats/topic-metadata.md).
#include <algorithm>

#include "common/base/text.h"
#include "common/model/offset_gap.h"
#include "common/rpc/rpc.h"
#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "controller/segments/requests.h"
#include "controller/service/decisions.h"
#include "controller/service/service.h"
#include "controller/service/topic_requests.h"
#include "controller/store/buckets.h"
#include "controller/store/partitions.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/topic_limits.h"
#include "controller/store/topics.h"
#include "proto/records/overview.pb.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::controller::service {

namespace {

using records::TopicRequest;

constexpr std::chrono::seconds kOffsetsTime{10};
constexpr std::size_t kTopicsAtOnce = 64;
// Leaves room for one more topic with the most partitions.
constexpr std::size_t kTopicPageBytes = rpc::kMaxMessageBytes / 2;

Result<void> apply_change(TopicSettings& settings, const TopicRequest::Change& change) {
    using Change = TopicRequest::Change;
    const TopicSetting* const setting = find_topic_setting(change.name());
    if (setting != nullptr && change.operation() == Change::REMOVE) {
        settings.erase(change.name());
        return ok();
    }
    MR_TRY(std::string value, checked_topic_setting(change.name(), change.value()));
    if (change.operation() != Change::SET) {
        const bool appends = change.operation() == Change::APPEND;
        if (setting->type != TopicSetting::Type::kList || (!appends && change.operation() != Change::SUBTRACT))
            return Error{ErrorCode::kInvalidArgument, change.name() + " cannot be changed in this way. Set it instead"};
        std::vector<std::string> items;
        for (const std::string_view item : split(value_of(settings, change.name()), ",")) {
            if (appends || std::ranges::count(split(value, ","), item) == 0) items.emplace_back(item);
        }
        if (appends) items.push_back(value);
        MR_TRY(value, checked_topic_setting(change.name(), join(items, ",")));
    }
    settings[change.name()] = std::move(value);
    return ok();
}

Result<TopicSettings> replace_defaults(records::TopicRecord& topic, const TopicRequest& request) {
    TopicSettings defaults;
    for (const TopicRequest::Change& change : request.defaults()) MR_TRY_VOID(apply_change(defaults, change));
    topic.clear_defaults();
    for (const auto& [name, value] : defaults) {
        records::TopicDefaultRecord& one = *topic.add_defaults();
        one.set_name(name);
        one.set_value(value);
    }
    return defaults;
}

bool is_from_mirror(const StreamRecord& record, const TopicRequest& request) {
    return record.has_copy() && request.size_rule() != records::SIZE_UNSET;
}

// Applies the rules by which a request's settings affect the limits beyond their own values.
void adjust_limits(const StreamRecord& record, const TopicRequest& request, TopicSettings& settings) {
    const records::TopicRecord& topic = record.topic();
    const TopicSettings before = store::settings_of(topic);
    const auto named = [&request](std::string_view limit) {
        return std::ranges::count(request.settings(), limit, &TopicRequest::Change::name) > 0;
    };
    if (is_from_mirror(record, request)) return;
    for (const char* const limit : kOwnLimitSettings) {
        // Kafka's tools replace all settings without knowing these.
        if (request.replace_settings() && !named(limit) && before.contains(limit)) settings[limit] = before.at(limit);
    }
    // Kafka's tools have no other way to end a size for the whole topic. A replacement must repeat every setting that
    // stays, so only its changes count.
    const bool is_repeated = request.replace_settings() && !limits_in(before).partition_bytes;
    if (named(kPartitionSizeSetting) && settings.contains(kPartitionSizeSetting) &&
        !limits_in(settings).partition_bytes && !is_repeated && !named(kWholeSizeSetting))
        store::lift_limit(settings, topic, kWholeSizeSetting);
    for (const TopicRequest::Change& change : request.settings()) {
        const auto* const limit = std::ranges::find(kLimitSettings, std::string_view{change.name()});
        if (change.lifts() && limit != kLimitSettings.end()) store::lift_limit(settings, topic, *limit);
    }
}

// REQUIRES: the limits have the present form.
Result<void> apply_changes(StreamRecord& record, const TopicRequest& request) {
    // Such a source means another size by retention.bytes, so its copy could lose records at the finish.
    if (is_from_mirror(record, request) && request.size_rule() != records::SIZE_OF_PARTITION)
        return Error{ErrorCode::kInvalidArgument, "the mirror's source is older than Millrace 0.7. Upgrade it first"};
    TopicSettings settings = request.replace_settings() ? TopicSettings{} : store::settings_of(record.topic());
    records::TopicRecord& topic = *record.mutable_topic();
    const std::string before = topic.SerializeAsString();
    const auto inherit = [&settings](records::TopicDefaultRecord& one) {
        one.set_overridden(!settings.emplace(one.name(), one.value()).second);
    };
    // A copy follows its source's defaults. The mirror sends them as settings too.
    const bool copies_defaults = record.has_copy() && (!record.has_current() || request.replace_settings());
    if (copies_defaults) topic.clear_defaults();
    if (request.replace_settings()) std::ranges::for_each(*topic.mutable_defaults(), inherit);
    for (const TopicRequest::Change& change : request.settings()) {
        MR_TRY_VOID(apply_change(settings, change));
        for (records::TopicDefaultRecord& one : *topic.mutable_defaults()) {
            if (one.name() == change.name()) inherit(one);
        }
    }
    if (copies_defaults) MR_TRY_VOID(replace_defaults(topic, request));
    if (request.replicas() < 0 || request.replicas() > INT16_MAX)
        return Error{ErrorCode::kInvalidArgument, "a replication factor is a number from 1 to 32767"};
    if (request.replicas() > 0) topic.set_replicas(request.replicas());
    // The nodes notice a change by this number.
    if (record.has_current() && topic.SerializeAsString() != before)
        topic.set_settings_version(topic.settings_version() + 1);
    MR_TRY_VOID(check_together(settings));
    if (record.has_current() && to_partition_settings(settings, 0).compacts)
        MR_TRY_VOID(store::check_compactable(record));
    adjust_limits(record, request, settings);
    store::change_settings(record, settings);
    return ok();
}

// Gives a new stream's record its configuration and its settings.
Result<void> configure_topic(StreamRecord& record, const TopicRequest& request) {
    MR_TRY_VOID(check_partition_count(request.partitions()));
    pb::StreamConfig given;
    if (!given.ParseFromString(request.config()))
        return Error{ErrorCode::kInvalidArgument, "the topic's configuration is not a StreamConfig"};
    if (!given.has_scalingpolicy()) given.mutable_scalingpolicy()->set_minnumsegments(request.partitions());
    MR_TRY(records::ConfigRecord config, to_config(given));
    if (config.min_segments() != request.partitions()) {
        return Error{ErrorCode::kInvalidArgument,
                     "a new topic has one segment for each partition. Raise its minimum once it exists"};
    }
    record.mutable_config()->set_min_segments(request.partitions());
    MR_TRY(const TopicSettings defaults, replace_defaults(*record.mutable_topic(), request));
    store::change_settings(record, defaults);
    MR_TRY_VOID(apply_changes(record, request));
    return store::change_config(record, std::move(config), std::nullopt);
}

std::optional<records::Topic> listed_topic(const StreamName& name, const StreamRecord& record, bool with_streams) {
    const bool is_stream = !record.has_topic() && record.state() != StreamRecord::CREATING && !record.has_remove();
    if (!store::is_visible_topic(record) && !(with_streams && is_stream)) return std::nullopt;
    records::Topic listed = is_stream ? records::Topic{} : to_topic(record);
    if (!with_streams) return listed;
    if (is_stream) listed.set_name(name.stream);
    listed.set_sealed(record.state() == StreamRecord::SEALED);
    listed.set_config(from_config(name, record.config()).SerializeAsString());
    listed.set_segments(record.current().segments_size());
    return listed;
}

}  // namespace

Result<StreamName> stream_in(const TopicRequest& request) {
    MR_TRY_VOID(check_internal_name("scope", request.scope()));
    MR_TRY_VOID(check_topic_name(request.topic()));
    return StreamName{request.scope(), stream_of_topic(request.topic())};
}

Result<void> check_is_named(const StreamName& name, const StreamRecord& record, const TopicRequest& request) {
    if (!record.has_topic()) {
        return Error{ErrorCode::kInUse, "stream '" + name.to_string() +
                                            "' exists, but is no topic. Give the topic another name, or convert the "
                                            "stream with 'millrace stream update --partitions'"};
    }
    if (record.topic().name() == request.topic() || (request.by_stream() && name.stream == request.topic()))
        return ok();
    return Error{ErrorCode::kInUse, "the name '" + request.topic() + "' differs only in _ and . from the topic '" +
                                        record.topic().name() + "'. Use that name, or a different one"};
}

Result<void> check_is_topic(const StreamName& name, const Result<store::StoredStream>& stream,
                            const TopicRequest& request) {
    if (!stream && !stream.error().is(ErrorCode::kNotFound)) return stream.error();
    if (stream && !stream->record.has_remove()) MR_TRY_VOID(check_is_named(name, stream->record, request));
    if (stream && store::is_visible_topic(stream->record) &&
        (request.id() == 0 || request.id() == stream->record.topic().id())) {
        return ok();
    }
    return Error{ErrorCode::kNotFound, "no topic '" + name.scope + "/" + request.topic() + "'"};
}

Error topic_is_sealed(const StreamRecord& record) {
    return {ErrorCode::kFailedPrecondition, "topic '" + record.topic().name() + "' is sealed, so it cannot change"};
}

std::string serialized_routing(const StreamRecord& record) {
    records::TopicRouting routing;
    // With Millrace's hash, a key's position does not depend on the partitions. Only a conversion moves some keys.
    if (record.has_topic() && !record.topic().kafka_hash()) {
        const std::int32_t first = SegmentId{record.topic().partitions(0).first_segment()}.epoch().number();
        if (!record.topic().growths().empty() && std::cmp_equal(record.topic().growths(0).epoch(), first))
            routing.set_epoch(first);
        return routing.SerializeAsString();
    }
    routing.set_changing(record.has_partitioning() && record.scale().published());
    for (const records::PartitionRecord& one : record.topic().partitions()) {
        routing.set_epoch(std::max(routing.epoch(), SegmentId{one.first_segment()}.epoch().number()));
        routing.add_bounds(one.low());
        routing.add_bounds(one.high());
    }
    return routing.SerializeAsString();
}

records::Topic to_topic(const StreamRecord& record) {
    records::Topic topic;
    topic.set_name(record.topic().name());
    topic.set_id(record.topic().id());
    topic.set_kafka_hash(record.topic().kafka_hash());
    topic.set_size_rule(records::SIZE_OF_PARTITION);
    topic.set_sealed(record.state() == StreamRecord::SEALED);
    for (const records::PartitionRecord& stored : record.topic().partitions()) {
        records::Topic::Partition& partition = *topic.add_partitions();
        partition.set_first_segment(stored.first_segment());
        partition.set_low(stored.low());
        partition.set_high(stored.high());
        partition.set_first_offset(stored.first_offset());
        partition.set_prelude_bytes(stored.prelude_bytes());
        partition.set_start_offset(-1);
        partition.set_end_offset(-1);
    }
    for (const auto& [name, value] : store::present_settings(record)) {
        records::Topic::Setting& setting = *topic.add_settings();
        setting.set_name(name);
        setting.set_value(value);
        for (const records::TopicDefaultRecord& one : record.topic().defaults()) {
            if (one.name() == name && one.value() == value && !one.overridden()) topic.add_inherited(one.name());
        }
    }
    topic.set_replicas(record.topic().replicas());
    topic.set_settings_version(record.topic().settings_version());
    for (const records::GrowthRecord& growth : record.topic().growths()) {
        if (!growth.ends().empty()) *topic.add_growths()->mutable_ends() = growth.ends();
    }
    return topic;
}

Once once_for_topic(const TopicRequest& request, records::Topic& reply) {
    Once once = Once::of(request);
    once.answer_repeat = [&reply](const StreamRecord& record) { reply = to_topic(record); };
    return once;
}

Task<Result<records::Topic>> Service::create_topic(TopicRequest request) {
    MR_CO_TRY(const StreamName name, stream_in(request));
    request.clear_by_stream();
    if (request.dry_run()) request.set_validate_only(true);
    StreamRecord record = new_stream({}, request.ticket());
    records::TopicRecord& topic = *record.mutable_topic();
    topic.set_version(store::kTopicVersion);
    topic.set_name(request.topic());
    topic.set_request(request.request());
    topic.set_kafka_hash(request.kafka_hash());
    topic.set_enforces_hash(request.kafka_hash());
    if (!request.copy_of().empty()) MR_CO_TRY_VOID(store::mark_as_copy(record, request.copy_of()));
    topic.mutable_limits();
    MR_CO_TRY_VOID(configure_topic(record, request));
    if (!request.validate_only()) topic.set_id(std::max<std::uint64_t>(record.nonce(), 1));

    records::Topic reply;
    bool was_created = false;
    const Decide decide = [&](const Result<store::StoredStream>& found) -> Task<Result<Decision>> {
        if (found) {
            const StreamRecord& there = found->record;
            // A creation must finish before the topic is reported to exist, and a deletion before the name is free.
            if (there.state() == StreamRecord::CREATING || there.has_remove() || there.topic().deleting())
                co_return Decision::wait();
            MR_CO_TRY_VOID(check_is_named(name, there, request));
            reply = to_topic(there);
            if (there.topic().id() == topic.id() ||
                (topic.request() != 0 && there.topic().request() == topic.request()))
                co_return Decision::done();
            co_return Error{ErrorCode::kAlreadyExists,
                            "topic '" + name.scope + "/" + request.topic() + "' exists already"};
        }
        if (was_created) {
            co_return Error{ErrorCode::kFailedPrecondition,
                            "another call deleted topic '" + request.topic() + "' at once"};
        }
        if (request.validate_only()) {
            MR_CO_TRY_VOID(co_await store_.check_is_live(name.scope));
            reply = to_topic(record);
            co_return Decision::done();
        }
        const Result<void> created = co_await store_.create_topic(name, record, topology_.owners());
        was_created = created.ok();
        if (was_created) {
            MR_LOG_INFO("topic is being created", {"stream", name.to_string()}, {"partitions", request.partitions()});
            co_return Decision::again();
        }
        const Error& error = created.error();
        if (error.is(ErrorCode::kNotFound)) co_return error;
        if (error.is(ErrorCode::kAlreadyExists)) co_return Decision{.repeats = true, .lost = error};
        co_return Decision::after(error);
    };
    MR_CO_TRY_VOID(co_await change_stream(name, {}, workflow_deadline(), decide));
    co_return reply;
}

Task<Result<store::StoredStream>> Service::load_topic(StreamName name, const TopicRequest& request) {
    Result<store::StoredStream> stream = co_await store_.load(name);
    MR_CO_TRY_VOID(check_is_topic(name, stream, request));
    co_return stream;
}

Task<Result<records::Topic>> Service::describe_topic(TopicRequest request) {
    MR_CO_TRY(const StreamName name, stream_in(request));
    MR_CO_TRY(const store::StoredStream stream, co_await load_topic(name, request));
    records::Topic topic = to_topic(stream.record);
    topic.set_takes_cuts(request.has_cut());
    if (request.cut().is_tail()) co_return co_await describe_tail(name, stream);
    if (!request.with_offsets()) co_return topic;

    const Deadline deadline = Deadline::after(runtime_.clock, kOffsetsTime);
    const auto offset_of = [&](std::string segment, AttributeId id) -> Task<std::int64_t> {
        if (deadline.passed(runtime_.clock)) co_return -1;
        const Result<std::int64_t> value = co_await segments::attribute(segments_, std::move(segment), id, deadline);
        co_return value ? std::max<std::int64_t>(*value, -1) : -1;
    };
    topic.set_scale_waits(stream.record.scale().waits());
    const std::vector<SegmentId> asked = store::segment_for_each_partition(stream.record);
    const auto ask = [&](std::size_t index) -> Task<Result<void>> {
        records::Topic::Partition& partition = *topic.mutable_partitions(static_cast<int>(index));
        const std::string segment = segment_name(name, asked[index]);
        // Both only rise, so in this order the start never lies beyond the end.
        const std::int64_t start = co_await offset_of(segment, start_offset_attribute());
        partition.set_start_offset(start == partition.first_offset() ? start - partition.prelude_bytes() : start);
        partition.set_end_offset(co_await offset_of(segment, end_offset_attribute()));
        const bool may_have_gaps = partition.end_offset() >= partition.first_offset() + kRecoveryOffsetGap;
        for (int next = 0; may_have_gaps && next < kGapBoundsMax; ++next) {
            const auto bound = co_await segments::attribute(segments_, segment, gap_bound_attribute(next), deadline);
            // Without the gaps, a group's lag would be wrong by far.
            if (!bound) partition.set_end_offset(-1);
            if (!bound || *bound < 0) break;
            partition.add_gaps(*bound);
        }
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, static_cast<std::size_t>(topic.partitions_size()), ask,
                                             kTopicsAtOnce));
    co_return topic;
}

Task<Result<records::Topics>> Service::list_topics(records::TopicsRequest request) {
    MR_CO_TRY_VOID(check_internal_name("scope", request.scope()));
    MR_CO_TRY(const store::Page page, co_await store_.list_streams(request.scope(), request.token()));
    std::vector<std::optional<records::Topic>> found(page.names.size());
    std::size_t begun = 0;
    std::size_t bytes = 0;
    const auto load = [&](std::size_t index) -> Task<Result<void>> {
        if (bytes > kTopicPageBytes) co_return ok();
        begun = index + 1;
        const StreamName name{request.scope(), page.names[index]};
        if (name.stream.starts_with('_')) co_return ok();
        const Result<store::StoredStream> stream = co_await store_.load(name);
        // One corrupt stream must not fail the whole listing.
        if (!stream && !stream.error().is(ErrorCode::kNotFound) && !stream.error().is(ErrorCode::kCorrupt))
            co_return stream.error();
        if (stream) found[index] = listed_topic(name, stream->record, request.with_streams());
        if (found[index]) bytes += found[index]->ByteSizeLong();
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, page.names.size(), load, kTopicsAtOnce));

    records::Topics reply;
    std::size_t taken = 0;
    for (bytes = 0; taken < begun && bytes <= kTopicPageBytes; ++taken) {
        if (found[taken]) bytes += (*reply.add_topics() = std::move(*found[taken])).ByteSizeLong();
    }
    if (taken < page.names.size() || taken == store::kPageNames)
        reply.set_token(store::token_after(store::stream_path({request.scope(), page.names[taken - 1]})));
    co_return reply;
}

Task<Result<records::Topic>> Service::change_topic(TopicRequest request) {
    MR_CO_TRY(const StreamName name, stream_in(request));
    records::Topic reply;
    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        MR_CO_TRY_VOID(check_is_topic(name, stream, request));
        if (stream->record.state() == StreamRecord::SEALED) co_return topic_is_sealed(stream->record);
        StreamRecord now = stream->record;
        store::convert_limits(now);
        MR_CO_TRY_VOID(apply_changes(now, request));
        if (now.has_copy() && !now.copy().finishing() && !is_from_mirror(now, request) &&
            limits_in(store::present_settings(now)) != limits_in(store::present_settings(stream->record))) {
            co_return Error{
                ErrorCode::kFailedPrecondition,
                "topic '" + request.topic() +
                    "' is a mirror topic, and has the limits of its source. Change them there, or finish it"};
        }
        reply = to_topic(now);
        if (request.validate_only()) co_return Decision::done();
        if (busy(stream->record)) co_return Decision::wait();
        if (now.topic().SerializeAsString() == stream->record.topic().SerializeAsString())
            co_return Decision::unchanged();
        now.set_state(StreamRecord::UPDATING);
        now.mutable_update()->set_new_settings(store::stores_must_learn(stream->record, now));
        co_return Decision::run(std::move(now));
    };
    MR_CO_TRY(const bool changed,
              co_await change_stream(name, once_for_topic(request, reply), workflow_deadline(), decide));
    if (changed) MR_LOG_INFO("topic's settings changed", {"stream", name.to_string()});
    co_return reply;
}

Task<Result<records::Topic>> Service::delete_topic(TopicRequest request) {
    MR_CO_TRY(const StreamName name, stream_in(request));
    records::Topic reply;
    const Decide decide = [&](const Result<store::StoredStream>& stream) -> Task<Result<Decision>> {
        MR_CO_TRY_VOID(check_is_topic(name, stream, request));
        StreamRecord now = stream->record;
        reply = to_topic(now);
        request.set_id(reply.id());  // a later attempt must not delete a new topic of this name
        if (now.has_scale() || now.has_seal()) {
            // That change may wait for Kafka's transactions. It now gives up on them, and ends in the deletion.
            now.mutable_topic()->set_deleting(true);
            co_return Decision{.record = std::move(now), .intent = Intent::kAsItIs, .waits = true};
        }
        if (busy(now)) co_return Decision::wait();
        if (now.state() == StreamRecord::SEALED) {
            store::begin_removal(now);
        } else {
            // The seal ends the open transactions.
            now.set_state(StreamRecord::SEALING);
            now.mutable_seal();
            now.mutable_topic()->set_deleting(true);
        }
        co_return Decision::run(std::move(now));
    };
    MR_CO_TRY_VOID(co_await change_stream(name, once_for_topic(request, reply), workflow_deadline(), decide));
    if (!request.dry_run()) MR_LOG_INFO("topic deleted", {"stream", name.to_string()});
    co_return reply;
}

Task<Result<records::TopicsVersion>> Service::topics_version(records::TopicsVersion reply) {
    MR_CO_TRY(const store::TopicChanges now, co_await store_.topic_changes({reply.version(), reply.changes()}));
    reply.Clear();
    reply.set_version(now.version);
    reply.set_changes(now.count);
    reply.set_names_all(now.streams.has_value());
    if (now.streams) reply.mutable_streams()->Assign(now.streams->begin(), now.streams->end());
    co_return reply;
}

Task<Result<records::ProducerIds>> Service::take_producer_ids(records::NoFields) {
    MR_CO_TRY(const auto block, co_await store_.take_producer_ids(now_ms() * 1000));
    records::ProducerIds reply;
    reply.set_first(block.first);
    reply.set_count(block.second);
    co_return reply;
}

}  // namespace millrace::controller::service
