// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/testing/client.h"

#include <utility>

#include "common/kafka/batch_builder.h"

namespace millrace::kafka::testing {

Task<Result<std::unique_ptr<Client>>> Client::connect(Runtime runtime, Endpoint endpoint) {
    MR_CO_TRY(auto stream, co_await runtime.network.connect(std::move(endpoint),
                                                            Deadline::after(runtime.clock, std::chrono::seconds{10})));
    co_return std::make_unique<Client>(runtime, std::move(stream));
}

Client::Client(Runtime runtime, std::unique_ptr<ByteStream> stream)
    : connection_{std::move(runtime),
                  std::move(stream),
                  {.send_queue_bytes = std::size_t{1} << 30, .framing = transport::Framing::kLengthOnly}} {}

void Client::send_frame(ByteView frame) {
    ByteBuffer bytes;
    BigEndianWriter{bytes}.i32(static_cast<std::int32_t>(frame.size()));
    bytes.append(frame);
    connection_.send(std::move(bytes));
}

Task<Result<Bytes>> Client::receive_frame() {
    if (frames_.empty()) {
        MR_CO_TRY(std::vector<wire::Frame> frames, co_await connection_.receive());
        for (wire::Frame& frame : frames) frames_.push_back(std::move(frame.payload));
    }
    Bytes frame = std::move(frames_.front());
    frames_.pop_front();
    co_return frame;
}

Task<Result<Bytes>> Client::receive_body() {
    const RequestHeader asked = awaited_.front();
    awaited_.pop_front();
    MR_CO_TRY(const Bytes frame, co_await receive_frame());
    MR_CO_TRY(Response response, split_response(frame, asked.call, asked.version));
    if (response.correlation_id == asked.correlation_id) co_return std::move(response.body);
    co_return Error{ErrorCode::kBadRequest, "the reply belongs to another request"};
}

Bytes batch_of(const std::vector<std::string>& values, const BatchHeader& header,
               const std::optional<std::string>& key) {
    ByteBuffer out;
    BatchBuilder builder{out, header};
    for (const std::string& value : values)
        builder.append(1000 + builder.count(), key ? std::optional{as_bytes(*key)} : std::nullopt, as_bytes(value));
    builder.finish();
    return Bytes{std::move(out)};
}

ProduceRequest produce_request(std::string topic, std::int32_t partition, Bytes batch) {
    return {.acks = -1, .timeout_ms = 30'000, .topic_data = {{std::move(topic), {{partition, {std::move(batch)}}}}}};
}

FetchRequest fetch_request(std::string topic, std::int32_t partition, std::int64_t offset, std::int32_t max_wait_ms) {
    return {.max_wait_ms = max_wait_ms,
            .min_bytes = 1,
            .topics = {{std::move(topic),
                        {{.partition = partition, .fetch_offset = offset, .partition_max_bytes = 1 << 20}}}}};
}

Result<std::vector<FetchedRecord>> records_of(const FetchResponse::Partition& partition) {
    ByteBuffer all;
    for (const Bytes& part : partition.records.parts) all.append(part);
    std::vector<FetchedRecord> records;
    Decompressor decompressor;
    for (ByteView rest = all.view(); !rest.empty();) {
        MR_TRY(const BatchHeader header, read_batch_header(rest));
        if (header.size > rest.size()) return Error{ErrorCode::kCorrupt, "the reply ends inside a batch"};
        MR_TRY_VOID(check_batch(rest.first(header.size), decompressor, {.stored = true}));
        MR_TRY(RecordWalk walk, RecordWalk::open(rest, decompressor));
        if (header.count == 0) return Error{ErrorCode::kCorrupt, "some clients cannot pass a batch without records"};
        for (Record record; !is_gap_marker(header) && walk.next(record);) {
            records.push_back({header.base_offset + record.offset_delta,
                               std::string{as_text(record.value.value_or(ByteView{}))}, record.timestamp});
        }
        rest = rest.subspan(header.size);
    }
    return records;
}

}  // namespace millrace::kafka::testing
