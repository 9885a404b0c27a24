// SPDX-License-Identifier: Apache-2.0
//
// Millrace's side of kafka/java/CodecOracle.java. It answers each line of its input with one line.
//
//     calls | codes                   lists what the codec knows
//     request HEX                     prints the header, the fields, the fields in the last version, and the frame
//     again response HEX KEY VERSION        prints the correlation id, the fields, and the frame again subscription |
//     assignment HEX   prints the fields, and the bytes again batch HEX                       prints the header, the
//     summary, the records, and two batches built from them
#include <cstdlib>
#include <iostream>
#include <sstream>
#include <string>
#include <type_traits>

#include "common/kafka/batch.h"
#include "common/kafka/batch_builder.h"
#include "common/kafka/messages/codec.h"
#include "common/kafka/messages/messages.h"

namespace millrace::kafka {
namespace {

template <class T>
T accepted(Result<T> result) {
    if (result) return std::move(result).value();
    std::cout << result.error().to_string() << std::endl;
    std::exit(1);
}

std::string in_quotes(std::optional<ByteView> bytes) { return bytes ? "'" + to_hex(*bytes) + "'" : "null"; }

struct FieldPrinter {
    Version version;
    void fall_back_to_version_0() { version = 0; }

    template <class T>
    void field(const char* name, const T& value, bool /*nullable*/ = true) {
        std::cout << name << '=';
        print(value);
        std::cout << ',';
    }

    void print(const std::string& text) { std::cout << in_quotes(as_bytes(text)); }
    void print(const Bytes& bytes) { std::cout << in_quotes(bytes.view()); }
    void print(const TopicId& id) { std::cout << in_quotes(id); }
    void print(const Records& records) { print(records.bytes); }
    void print(const RecordSlices& records) { print(records.parts.empty() ? Bytes{} : records.parts.front()); }
    template <class T>
    void print(const std::optional<T>& value) {
        if (value) return print(*value);
        std::cout << "null";
    }
    template <class T>
    void print(const std::vector<T>& list) {
        std::cout << '[';
        for (const T& element : list) {
            print(element);
            std::cout << ',';
        }
        std::cout << ']';
    }
    template <class T>
    void print(const T& value) {
        if constexpr (std::is_enum_v<T> || std::is_integral_v<T>) {
            std::cout << static_cast<std::int64_t>(value);
        } else {
            std::cout << '{';
            T::walk(value, *this);
            std::cout << '}';
        }
    }
};

template <class Message>
void print_fields(const Message& message, Version version) {
    FieldPrinter{version}.print(message);
    std::cout << ' ';
}

template <class Message>
void echo_request(const Request& request) {
    const RequestHeader& header = request.header;
    const Message message = accepted(decode<Message>(request.body, header.version));
    std::cout << header.correlation_id << ' ' << header.client_id.value_or("null") << ' ';
    print_fields(message, header.version);
    print_fields(message, find_call(header.call)->last_version);
    std::cout << to_hex(
        encode_request(message, header.version, header.correlation_id, header.client_id.value_or("")).joined());
}

template <class Message>
void echo_response(const Bytes& frame, Version version) {
    const Response response = accepted(split_response(frame, Message::kCall, version));
    const Message message = accepted(decode<Message>(response.body, version));
    std::cout << response.correlation_id << ' ';
    print_fields(message, version);
    std::cout << to_hex(encode_response(message, version, response.correlation_id).joined());
}

template <class Message>
void echo_consumer_data(const Bytes& bytes) {
    const Message message = accepted(decode_consumer_data<Message>(bytes));
    const auto version = static_cast<Version>(bytes.view()[1]);
    print_fields(message, version);
    std::cout << to_hex(encode_consumer_data(message, version));
}

void echo_batch(const Bytes& batch) {
    static Decompressor decompressor;
    const BatchSummary summary = accepted(check_batch(batch, decompressor, {.stored = true}));
    const BatchHeader& header = summary.header;
    std::cout << check_batch(batch, decompressor).ok() << ' ' << header.base_offset << ',' << header.last_offset_delta
              << ',' << header.count << ',' << header.leader_epoch << ',' << to_string(header.compression) << ','
              << header.log_append_time << header.transactional << header.control << ',' << header.max_timestamp << ','
              << header.producer_id << ',' << header.producer_epoch << ',' << header.base_sequence << ' '
              << summary.value_bytes << ',' << summary.record_bytes_max << ',' << summary.max_timestamp << ','
              << summary.lacks_key << ' ';
    ByteBuffer again;
    BatchBuilder builder{again, header};
    RecordWalk walk = accepted(RecordWalk::open(batch, decompressor));
    for (Record record; walk.next(record);) {
        std::cout << record.offset_delta << ',' << record.timestamp << ',' << in_quotes(record.key) << ','
                  << in_quotes(record.value);
        ByteBuffer headers;
        RecordHeaders unread = record.headers;
        while (const auto one = take_header(unread)) {
            std::cout << ',' << in_quotes(as_bytes(one->key)) << '=' << in_quotes(one->value);
            append_header(headers, one->key, one->value);
        }
        std::cout << ';';
        record.headers.bytes = headers.view();
        builder.add(record);
    }
    builder.finish();
    std::cout << ' ' << to_hex(again.view());
    set_log_append_time(again.mutable_view(), 1234);
    set_base_offset(again.mutable_view(), 5678);
    std::cout << ' ' << to_hex(again.view());
}

void answer(const std::string& line) {
    std::string command;
    std::string hex;
    std::int16_t key = 0;
    Version version = 0;
    std::istringstream{line} >> command >> hex >> key >> version;
    const Bytes bytes{from_hex(hex)};
    if (command == "calls") {
        for (const CallInfo& info : calls()) {
            std::cout << info.name << ',' << static_cast<int>(info.call) << ',' << info.first_version << ','
                      << info.last_version << ' ';
        }
    } else if (command == "codes") {
#define MR_PRINT_CODE(name, number) std::cout << to_string(Code::k##name) << ',' << (number) << ' ';
        MR_KAFKA_CODES(MR_PRINT_CODE)
    } else if (command == "request") {
        const Request request = accepted(split_request(bytes));
#define MR_ECHO_REQUEST(name, ...) \
    if (request.header.call == Call::k##name) echo_request<name##Request>(request);
        MR_KAFKA_CALLS(MR_ECHO_REQUEST)
    } else if (command == "response") {
#define MR_ECHO_RESPONSE(name, ...) \
    if (Call{key} == Call::k##name) echo_response<name##Response>(bytes, version);
        MR_KAFKA_CALLS(MR_ECHO_RESPONSE)
    } else if (command == "subscription") {
        echo_consumer_data<Subscription>(bytes);
    } else if (command == "assignment") {
        echo_consumer_data<ConsumerAssignment>(bytes);
    } else if (command == "batch") {
        echo_batch(bytes);
    }
    std::cout << std::endl;
}

}  // namespace
}  // namespace millrace::kafka

int main() {
    std::ios::sync_with_stdio(false);
    for (std::string line; std::getline(std::cin, line);) millrace::kafka::answer(line);
}
