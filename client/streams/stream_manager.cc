// SPDX-License-Identifier: Apache-2.0
//
// The public stream manager: a thread-safe, blocking wrapper around StreamAdmin.
#include <utility>

#include "client/streams/stream_admin.h"
#include "client/streams/topic_calls.h"
#include "client/table/calls.h"
#include "common/model/topic.h"

namespace millrace::client {

namespace {

class StreamManagerFace final : public StreamManager {
public:
    explicit StreamManagerFace(ClientCore& client) : client_{client}, admin_{client} {}

    Result<bool> create_scope(const std::string& scope) override {
        return block_on<bool>(client_.home, [this, scope] { return admin_.create_scope(scope); });
    }
    Result<std::vector<std::string>> list_scopes() override {
        return block_on<std::vector<std::string>>(client_.home, [this] { return admin_.list_scopes(); });
    }
    Result<void> delete_scope(const std::string& scope) override {
        return block_on<void>(client_.home, [this, scope] { return admin_.delete_scope(scope); });
    }
    Result<void> delete_scope_recursive(const std::string& scope) override {
        return block_on<void>(client_.home, [&] { return table::delete_scope_recursive(client_.controller, scope); });
    }
    Result<bool> create_stream(const StreamName& stream, const StreamConfig& config) override {
        return block_on<bool>(client_.home, [this, stream, config] { return admin_.create_stream(stream, config); });
    }
    Result<bool> create_topic(const std::string& scope, const std::string& topic, const TopicConfig& config) override {
        return block_on<bool>(
            client_.home, [this, scope, topic, config] { return client::create_topic(client_, scope, topic, config); });
    }
    Result<std::string> topic_name(const StreamName& stream) override {
        return block_on<std::string>(client_.home, [this, stream] { return admin_.topic_name(stream); });
    }
    Result<StreamName> resolve(const std::string& name) override {
        Result<StreamName> plain = StreamName::parse(name);
        const std::size_t begin = name.find('/') + 1;
        const std::string topic = name.substr(begin);
        Result<StreamName> stream = StreamName::parse(name.substr(0, begin) + stream_of_topic(topic));
        if (plain || !stream) return plain;
        // Without this check, a typing error could delete the stream that has '.' in those places.
        const Result<std::string> found = topic_name(*stream);
        if (!found && !found.error().is(ErrorCode::kNotFound)) return found.error();
        if (found && *found == topic) return stream;
        return Error{ErrorCode::kInvalidArgument,
                     plain.error().detail() + ". Only a topic's name may have _, and no topic has this name"};
    }
    Result<void> change_topic_settings(const StreamName& stream, const TopicSettingChanges& changes) override {
        return block_on<void>(
            client_.home, [this, stream, changes] { return client::change_topic_settings(client_, stream, changes); });
    }
    Result<PartitionChange> set_partitions(const StreamName& stream, std::int32_t partitions, bool only_plan) override {
        return block_on<PartitionChange>(
            client_.home, [=, this] { return client::set_partitions(client_, stream, partitions, true, only_plan); });
    }
    Result<std::vector<std::string>> list_streams(const std::string& scope) override {
        return block_on<std::vector<std::string>>(client_.home, [this, scope] { return admin_.list_streams(scope); });
    }
    Result<StreamStorage> storage(const StreamName& stream) override {
        return block_on<StreamStorage>(client_.home, [this, stream] { return admin_.storage(stream); });
    }
    Result<StreamDescription> describe(const StreamName& stream) override {
        return block_on<StreamDescription>(client_.home, [this, stream] { return admin_.describe(stream); });
    }
    Result<StreamConfig> configuration(const StreamName& stream) override {
        return block_on<StreamConfig>(client_.home, [this, stream] { return admin_.configuration(stream); });
    }
    Result<std::vector<EpochDescription>> epochs(const StreamName& stream, std::size_t at_most) override {
        return block_on<std::vector<EpochDescription>>(
            client_.home, [this, stream, at_most] { return admin_.epochs(stream, at_most); });
    }
    Result<void> change_configuration(const StreamName& stream, const ConfigChange& change) override {
        return block_on<void>(client_.home,
                              [this, stream, change] { return admin_.change_configuration(stream, change); });
    }
    Result<void> update_configuration(const StreamName& stream, const StreamConfig& config) override {
        return block_on<void>(client_.home,
                              [this, stream, config] { return admin_.update_configuration(stream, config); });
    }
    Result<void> truncate(const StreamName& stream, const Position& begin) override {
        return block_on<void>(client_.home, [this, stream, begin] { return admin_.truncate(stream, begin); });
    }
    Result<void> scale(const StreamName& stream, const std::vector<SegmentId>& sealed,
                       const std::vector<KeyRange>& ranges) override {
        return block_on<void>(client_.home,
                              [this, stream, sealed, ranges] { return admin_.scale(stream, sealed, ranges); });
    }
    Result<void> seal(const StreamName& stream) override {
        return block_on<void>(client_.home, [this, stream] { return admin_.seal(stream); });
    }
    Result<void> remove(const StreamName& stream) override {
        return block_on<void>(client_.home, [this, stream] { return admin_.remove(stream); });
    }
    Result<Position> head(const StreamName& stream) override {
        return block_on<Position>(client_.home, [this, stream] { return admin_.head(stream); });
    }
    Result<Position> tail(const StreamName& stream) override {
        return block_on<Position>(client_.home, [this, stream] { return admin_.tail(stream); });
    }
    Result<Position> position_at(const StreamName& stream, std::chrono::system_clock::time_point time) override {
        return block_on<Position>(client_.home, [this, stream, time] { return admin_.position_at(stream, time); });
    }

private:
    ClientCore& client_;
    StreamAdmin admin_;
};

}  // namespace

std::unique_ptr<StreamManager> make_stream_manager(ClientCore& client) {
    return std::make_unique<StreamManagerFace>(client);
}

}  // namespace millrace::client
