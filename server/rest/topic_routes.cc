// SPDX-License-Identifier: Apache-2.0
//
// The routes that create and show a topic, and change its settings and partitions.
#include "client/streams/segment_questions.h"
#include "client/streams/topic_calls.h"
#include "common/model/stored_attributes.h"
#include "common/model/topic_limits.h"
#include "common/runtime/at_once.h"
#include "server/frontend/previews.h"
#include "server/rest/routes.h"
#include "server/rest/segment_times.h"
#include "server/rest/transfer.h"

namespace millrace::server::rest {
namespace {

// A null value removes a setting.
Result<TopicSettingChanges> topic_settings_in(const Body& settings) {
    if (!settings.is_object()) return bad_input("settings must be an object");
    TopicSettingChanges changes;
    for (const auto& item : settings.items()) {
        const Body& value = item.value();
        std::optional<std::string>& change = changes[item.key()];
        if (!value.is_null()) change = plain_text_of(value);
    }
    return changes;
}

HttpResponse with_warnings(HttpResponse reply, const std::map<std::string, std::string>& settings) {
    for (const auto& [name, note] : setting_notes({settings.begin(), settings.end()}))
        reply.headers.emplace_back("Warning", std::string{"299 - \""}.append(name).append(": ").append(note) += '"');
    return reply;
}

}  // namespace

Answer create_topic(Call& call) {
    MR_CO_TRY(const std::string name, text_in(call.body, "name"));
    MR_CO_TRY(const std::int64_t partitions, number_in(call.body, "partitions", 1, kMaxPartitions, std::nullopt));
    TopicConfig config{.partitions = static_cast<std::int32_t>(partitions)};
    if (const Body* const hash = field_of(call.body, "hash")) {
        if (*hash != "kafka" && *hash != "millrace") co_return bad_input("hash must be kafka or millrace");
        config.kafka_hash = *hash == "kafka";
    }
    if (const Body* const settings = field_of(call.body, "settings")) {
        MR_CO_TRY(const TopicSettingChanges given, topic_settings_in(*settings));
        for (const auto& [setting, value] : given) {
            if (value) config.settings.emplace(setting, *value);
        }
    }
    MR_CO_TRY(const bool created, co_await client::create_topic(call.client, call.scope(), name, config));
    if (!created) co_return Error{ErrorCode::kAlreadyExists, "topic " + call.scope() + "/" + name + " exists already"};
    co_return with_warnings(json_reply({{"scope", call.scope()}, {"stream", stream_of_topic(name)}}, 201),
                            config.settings);
}

Answer describe_topic(Call& call) {
    const StreamName stream = call.stream();
    MR_CO_TRY(const TopicDescription topic, co_await client::describe_topic(call.client, stream));
    MR_CO_TRY(const auto head, co_await call.client.controller.head(stream));
    client::SegmentQuestions questions{call.client};
    Result<std::int64_t> containers = 0;
    if (!head.empty())
        containers =
            co_await questions.attribute(stream, head.begin()->first, stored_attribute(StoredFigure::kContainers));
    std::map<ContainerId, Json> known;
    Json nodes = Json::array();
    for (const PartitionDescription& one : topic.partitions) {
        nodes.push_back(nullptr);
        // The controller would wait for a partition that has no node.
        if (!containers || *containers <= 0 || !one.end_offset) continue;
        const ContainerId place =
            container_of(segment_name(stream, one.first_segment), static_cast<std::uint32_t>(*containers));
        if (!known.contains(place)) {
            const Result<Endpoint> node = co_await call.client.controller.segment_endpoint(stream, one.first_segment);
            known[place] = node ? Json(node->to_string()) : Json{};
        }
        nodes.back() = known[place];
    }
    Json defaults = Json::object();
    for (const TopicSetting& setting : topic_settings()) {
        if (takes_effect(setting.name)) defaults[std::string{setting.name}] = setting.initial;
    }
    for (const char* const limit : kOwnLimitSettings) defaults[limit] = "-1";
    co_return json_reply({{"nodes", std::move(nodes)}, {"defaults", std::move(defaults)}});
}

Answer find_records(Call& call) {
    MR_CO_TRY_VOID(check_transfer(call, Permission::kRead));
    MR_CO_TRY(const std::vector<EventPlace> places, parse_event_places(call.text("at"), "at"));
    if (places.size() > 100) co_return bad_input("at may name at most 100 events");
    MR_CO_TRY_VOID(co_await call.client.controller.configuration(call.stream()));
    const Deadline deadline = Deadline::after(call.client.runtime.clock, kTimeSearchMax);
    client::SegmentQuestions questions{call.client};
    std::vector<Json> records(places.size());
    const auto find = [&](std::size_t i) -> Task<Result<void>> {
        if (deadline.passed(call.client.runtime.clock)) co_return ok();
        const auto ask = [&](AttributeId id) { return questions.attribute(call.stream(), places[i].segment, id); };
        const Result<std::int64_t> partition = co_await ask(stored_attribute(StoredFigure::kPartition));
        Result<std::int64_t> offset = partition;
        if (partition && *partition >= 0)
            offset = co_await ask(RecordLookup{RecordLookup::kOffset, places[i].offset}.attribute());
        if (!offset) co_return offset.error().is(ErrorCode::kNotFound) ? ok() : offset.error();
        if (*offset >= 0) records[i] = {{"partition", *partition}, {"offset", *offset}};
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, places.size(), find, 8));
    co_return json_reply({{"records", records}});
}

Answer set_partitions(Call& call) {
    MR_CO_TRY(const std::int64_t partitions, number_in(call.body, "partitions", 1, kMaxPartitions, std::nullopt));
    const Body* const convert = field_of(call.body, "convert");
    if (convert != nullptr && !convert->is_boolean()) co_return bad_input("convert must be true or false");
    MR_CO_TRY_VOID(co_await review_partitions(*call.review, call.stream(), static_cast<std::int32_t>(partitions)));
    MR_CO_TRY_VOID(co_await client::set_partitions(call.client, call.stream(), static_cast<std::int32_t>(partitions),
                                                   convert != nullptr && convert->get<bool>(), false));
    co_return no_content();
}

Answer change_topic_settings(Call& call) {
    const Body* const settings = field_of(call.body, "settings");
    if (settings == nullptr) co_return bad_input("the body needs the object settings");
    MR_CO_TRY(TopicSettingChanges changes, topic_settings_in(*settings));
    MR_CO_TRY_VOID(co_await review_limits(*call.review, call.stream(), {}, changes));
    MR_CO_TRY_VOID(co_await client::change_topic_settings(call.client, call.stream(), std::move(changes)));
    const Result<TopicDescription> topic = co_await client::describe_topic(call.client, call.stream());
    co_return topic ? with_warnings(no_content(), topic->settings) : no_content();
}

}  // namespace millrace::server::rest
