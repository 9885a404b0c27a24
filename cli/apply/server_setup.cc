// SPDX-License-Identifier: Apache-2.0
#include "cli/apply/server_setup.h"

#include "cli/commands/kafka_group.h"
#include "client/control/call_into.h"
#include "client/core_of.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::cli {
namespace {

void make_topic(StreamSetup& setup, const std::string& name, std::int32_t partitions, bool kafka_hash,
                TopicSettings settings) {
    setup.topic = name;
    setup.partitions = partitions;
    setup.hash = kafka_hash ? "kafka" : "millrace";
    // A newer server may know more settings, which this version must leave alone.
    std::erase_if(settings, [](const auto& one) { return find_topic_setting(one.first) == nullptr; });
    setup.settings = std::move(settings);
    setup.config.retention = {};
}

Result<FoundStream> listed_stream(const std::string& scope, const records::Topic& listed) {
    FoundStream found{{"", {scope, stream_of_topic(listed.name())}}, listed.sealed() ? 0 : listed.segments()};
    MR_TRY(found.setup.config, client::parse_config(listed.config()));
    if (listed.partitions().empty()) return found;
    TopicSettings settings;
    for (const records::Topic::Setting& one : listed.settings()) settings.emplace(one.name(), one.value());
    make_topic(found.setup, listed.name(), listed.partitions_size(), listed.kafka_hash(), std::move(settings));
    return found;
}

}  // namespace

Result<std::optional<FoundStream>> find_stream(Client& client, const StreamName& name) {
    MR_TRY(const auto stream, if_present(client.streams().describe(name)));
    if (!stream) return std::optional<FoundStream>{};
    FoundStream found{{"", name, stream->config}, static_cast<std::int32_t>(stream->segments.size())};
    if (const auto& topic = stream->topic) {
        make_topic(found.setup, topic->name, static_cast<std::int32_t>(topic->partitions.size()), topic->kafka_hash,
                   {topic->settings.begin(), topic->settings.end()});
    }
    return std::optional{std::move(found)};
}

Result<std::vector<std::string>> ServerStreams::load(const std::string& scope) {
    Result<std::vector<std::string>> names = client_.streams().list_streams(scope);
    if (!names && names.error().is(ErrorCode::kNotFound)) scopes_.try_emplace(scope);
    if (!names) return names;
    auto& streams = scopes_[scope];
    for (const std::string& name : *names) streams.try_emplace(name);
    records::TopicsRequest request;
    request.set_scope(scope);
    request.set_with_streams(true);
    do {
        const auto ask = [&](client::ClientCore& core) {
            return client::ask(core.controller, proto::kListTopicsMethod, request);
        };
        const Result<records::Topics> page = client::call_core<records::Topics>(client_, ask);
        if (!page && page.error().is(ErrorCode::kUnsupported)) break;
        MR_TRY_VOID(page);
        for (const records::Topic& one : page->topics()) {
            if (one.config().empty()) continue;
            MR_TRY(streams[stream_of_topic(one.name())], listed_stream(scope, one));
        }
        request.set_token(page->token());
    } while (!request.token().empty());
    return names;
}

Result<std::optional<FoundStream>> ServerStreams::find(const StreamName& name) const {
    if (const auto scope = scopes_.find(name.scope); scope != scopes_.end()) {
        const auto listed = scope->second.find(name.stream);
        if (listed == scope->second.end()) return std::optional<FoundStream>{};
        if (listed->second) return listed->second;
    }
    return find_stream(client_, name);
}

Result<std::optional<GroupSetup>> find_group(Client& client, const GroupName& name) {
    MR_TRY(const auto config, if_present(client.groups().configuration(name)));
    if (!config) return std::optional<GroupSetup>{};
    GroupSetup setup{"", name, *config};
    // A group with a damaged state must not stop the others. A change of it describes it again, and then fails.
    if (const auto group = client.groups().describe(name)) {
        for (const GroupDescription::Stream& one : group->streams) {
            if (one.deleted) setup.deleted.insert(one.position.stream);
        }
    }
    std::erase_if(setup.config.streams, [&](const GroupStream& one) { return setup.deleted.contains(one.stream); });
    return std::optional{std::move(setup)};
}

Result<std::optional<FoundQueue>> find_queue(const CommandLine& line, const std::string& scope, const std::string& id) {
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::DESCRIBE);
    request.set_scope(scope);
    request.set_group(id);
    MR_TRY(const auto described, if_present(call_kafka_groups(line, request)));
    if (!described) return std::optional<FoundQueue>{};
    FoundQueue found{{}, described->groups(0)};
    *found.setup.creation.mutable_settings() = found.group.settings();
    for (const auto& topic : found.group.topics()) found.setup.creation.add_topics()->set_name(topic.name());
    // A queue keeps the name of a deleted topic, and would read a later topic of that name.
    request.set_only_checks(true);
    MR_TRY(const records::KafkaGroups stored, call_kafka_groups(line, request));
    for (const auto& topic : stored.groups(0).topics()) {
        if (!names_topic(found.group, topic.name())) found.setup.deleted.insert(topic.name());
    }
    return std::optional{std::move(found)};
}

Result<std::optional<TableSetup>> find_table(Client& client, const TableName& name) {
    MR_TRY(const auto table, if_present(client.tables().open(name)));
    if (!table) return std::optional<TableSetup>{};
    return std::optional{TableSetup{"", name, (*table)->config()}};
}

}  // namespace millrace::cli
