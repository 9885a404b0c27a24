// SPDX-License-Identifier: Apache-2.0
//
// One connection to a Kafka port, for tests. It retries nothing, and checks that replies come in the order of their
// requests. Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/kafka/batch.h"
#include "common/kafka/messages/codec.h"
#include "common/kafka/messages/messages.h"
#include "common/transport/connection.h"

namespace millrace::kafka::testing {

inline constexpr Version kNewest = -1;

// The newest version that has the fields which the request uses.
template <class Message>
Version newest_for(const Message& request) {
    if constexpr (Message::kCall == Call::kFindCoordinator) {
        if (request.coordinator_keys.empty()) return kFirstFindWithManyKeys - 1;
    } else if constexpr (Message::kCall == Call::kOffsetFetch) {
        if (request.groups.empty()) return kFirstFetchWithManyGroups - 1;
    } else if constexpr (Message::kCall == Call::kDeleteTopics) {
        if (request.topics.empty()) return kFirstDeleteWithIds - 1;
    }
    return find_call(Message::kCall)->last_version;
}

class Client {
public:
    static Task<Result<std::unique_ptr<Client>>> connect(Runtime runtime, Endpoint endpoint);
    Client(Runtime runtime, std::unique_ptr<ByteStream> stream);

    template <class Message>
    void send(const Message& request, Version version = kNewest) {
        if (version == kNewest) version = newest_for(request);
        connection_.send(encode_request(request, version, ++last_id_, "test").joined());
        if constexpr (requires { request.acks; }) {
            if (request.acks == 0) return;
        }
        awaited_.push_back({Message::kCall, version, last_id_});
    }
    // Returns the reply to the oldest request. Errors: those of the connection; kBadRequest for any other frame.
    template <class Message>
    Task<Result<Message>> receive() {
        MR_CHECK(!awaited_.empty() && awaited_.front().call == Message::kCall);
        const Version version = awaited_.front().version;
        MR_CO_TRY(const Bytes body, co_await receive_body());
        co_return decode<Message>(body, version);
    }
    template <class Reply, class Message>
    Task<Result<Reply>> call(const Message& request, Version version = kNewest) {
        send(request, version);
        return receive<Reply>();
    }

    // These two take and return a frame without its length.
    void send_frame(ByteView frame);
    Task<Result<Bytes>> receive_frame();

    transport::Connection& connection() { return connection_; }
    Task<void> close() { return connection_.close(); }

private:
    Task<Result<Bytes>> receive_body();

    transport::Connection connection_;
    std::int32_t last_id_ = 0;
    std::deque<RequestHeader> awaited_;
    std::deque<Bytes> frames_;
};

// Each record has the key, and the timestamp 1000 plus its place. `header` gives the compression and the producer.
Bytes batch_of(const std::vector<std::string>& values, const BatchHeader& header = {},
               const std::optional<std::string>& key = std::nullopt);
ProduceRequest produce_request(std::string topic, std::int32_t partition, Bytes batch);
FetchRequest fetch_request(std::string topic, std::int32_t partition, std::int64_t offset,
                           std::int32_t max_wait_ms = 0);

struct FetchedRecord {
    std::int64_t offset = 0;
    std::string value;
    std::int64_t timestamp = kNoTimestamp;
};
// Checks each batch. The first one may begin before the requested offset.
Result<std::vector<FetchedRecord>> records_of(const FetchResponse::Partition& partition);

}  // namespace millrace::kafka::testing
