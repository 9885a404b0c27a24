// SPDX-License-Identifier: Apache-2.0
//
// Fuzzes the decoders of Kafka's messages and batches, and the decompressors.
#include <algorithm>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/kafka/batch.h"
#include "common/kafka/batch_builder.h"
#include "common/kafka/messages/codec.h"
#include "common/kafka/messages/messages.h"
#include "tests/fuzz/allocation_bound.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"

namespace millrace::fuzz {
namespace {

constexpr std::size_t kFuzzedExpansionMax = std::size_t{256} << 10;

template <class Message, class Decode>
Result<Message> decode_within_bound(const Bytes& body, Decode decode) {
    // Each copied field also has a header in the allocator, and an error has its text.
    const AllocationBound bound{kafka::list_bytes_max(body.size()) + 64 * body.size() + 1024};
    return decode(body);
}

// The first encoding may differ from the input, which can have tagged fields, long lengths and bytes behind its end.
template <class Message, class Decode, class Encode>
void expect_stable(const Bytes& body, Decode decode, Encode encode) {
    const Result<Message> message = decode_within_bound<Message>(body, decode);
    if (!message) {
        MR_CHECK(message.error().is(ErrorCode::kBadRequest) || message.error().is(ErrorCode::kTooLarge));
        return;
    }
    const Bytes once = encode(*message);
    MR_CHECK(once.size() <= body.size());
    // The room for lists follows the size of the body, so the second decoding gets as many bytes as the first.
    ByteBuffer as_long(body.size(), std::byte{0});
    std::ranges::copy(once.view(), as_long.begin());
    MR_CHECK(encode(decode(Bytes{std::move(as_long)}).value()) == once);
}

template <class Message>
void fuzz_request(const Bytes& body, kafka::Version version) {
    expect_stable<Message>(
        body, [&](const Bytes& bytes) { return kafka::decode<Message>(bytes, version); },
        [&](const Message& message) {
            return kafka::split_request(kafka::encode_request(message, version, 0).joined().slice(4)).value().body;
        });
}

template <class Message>
void fuzz_response(const Bytes& frame, kafka::Version version) {
    const auto response = kafka::split_response(frame, Message::kCall, version);
    if (!response) return;
    expect_stable<Message>(
        response->body, [&](const Bytes& bytes) { return kafka::decode<Message>(bytes, version); },
        [&](const Message& message) {
            const Bytes again = kafka::encode_response(message, version, 0).joined().slice(4);
            return kafka::split_response(again, Message::kCall, version).value().body;
        });
}

template <class Message>
void fuzz_consumer_data(const Bytes& bytes) {
    const auto version = static_cast<kafka::Version>(BigEndianReader{bytes}.u16());
    expect_stable<Message>(bytes, kafka::decode_consumer_data<Message>,
                           [&](const Message& message) { return kafka::encode_consumer_data(message, version); });
}

void check_and_rebuild(ByteView batch) {
    kafka::Decompressor decompressor;
    const kafka::BatchRules rules{.expanded_bytes_max = kFuzzedExpansionMax, .stored = true};
    const auto summary = kafka::check_batch(batch, decompressor, rules);
    const bool is_producers = kafka::check_batch(batch, decompressor, {.expanded_bytes_max = kFuzzedExpansionMax}).ok();
    auto walk = kafka::RecordWalk::open(batch, decompressor, kFuzzedExpansionMax);
    MR_CHECK((summary || !is_producers) && (walk || !summary));
    if (!walk) return;

    kafka::BatchHeader header = walk->header();
    header.compression = kafka::Compression::kNone;
    ByteBuffer again;
    kafka::BatchBuilder builder{again, header};
    for (kafka::Record record; walk->next(record);) {
        MR_CHECK(!is_producers || record.offset_delta == builder.count());
        builder.add(record);
    }
    builder.finish();
    const kafka::BatchSummary rebuilt = kafka::check_batch(again.view(), decompressor, rules).value();
    if (!summary) return;
    MR_CHECK(walk->status().ok() && rebuilt.header.count == summary->header.count);
    MR_CHECK(rebuilt.value_bytes == summary->value_bytes && rebuilt.max_timestamp == summary->max_timestamp);
}

}  // namespace

// The input is a request. It also serves as a response, behind the call and the version.
void kafka_messages(ByteView input) {
    const Bytes own = own_copy(input);
    fuzz_consumer_data<kafka::Subscription>(own);
    fuzz_consumer_data<kafka::ConsumerAssignment>(own);
    const auto request = kafka::split_request(own);
    BigEndianReader in{own};
    const kafka::RequestHeader header{.call = static_cast<kafka::Call>(in.u16()),
                                      .version = static_cast<kafka::Version>(in.u16())};
    if (in.failed() || !header.is_known()) return;
    switch (header.call) {
#define MR_FUZZ_CALL(name, ...)                                                         \
    case kafka::Call::k##name:                                                          \
        if (request) fuzz_request<kafka::name##Request>(request->body, header.version); \
        return fuzz_response<kafka::name##Response>(own.slice(4), header.version);
        MR_KAFKA_CALLS(MR_FUZZ_CALL)
#undef MR_FUZZ_CALL
    }
}

void kafka_batch(ByteView input) {
    ByteBuffer own = own_buffer(input);
    check_and_rebuild(own.view());
    if (own.size() < kafka::kBatchHeaderBytes) return;
    BigEndianWriter repair{own};
    repair.patch_u32(8, static_cast<std::uint32_t>(own.size() - 12));
    repair.patch_u32(17, crc32c(own.view().subspan(21)));
    check_and_rebuild(own.view());
}

void kafka_compressions(ByteView input) {
    using enum kafka::Compression;
    const ByteBuffer own = own_buffer(input);
    // The buffer exists twice while it grows. The rest is for lz4's largest blocks, and the other libraries' states.
    const AllocationBound bound{3 * kFuzzedExpansionMax + (std::size_t{9} << 20)};
    kafka::Decompressor decompressor;
    for (const kafka::Compression compression : {kGzip, kSnappy, kLz4, kZstd}) {
        const auto expanded = decompressor.expand(compression, own.view(), kFuzzedExpansionMax);
        if (!expanded) {
            MR_CHECK(expanded.error().is(ErrorCode::kCorrupt) || expanded.error().is(ErrorCode::kTooLarge));
            continue;
        }
        const std::size_t size = expanded->size();
        const std::uint32_t checksum = crc32c(*expanded);
        MR_CHECK(size <= kFuzzedExpansionMax);
        MR_CHECK(size == 0 || !decompressor.expand(compression, own.view(), size - 1));
        MR_CHECK(crc32c(decompressor.expand(compression, own.view(), kFuzzedExpansionMax).value()) == checksum);
    }
}

}  // namespace millrace::fuzz
