// SPDX-License-Identifier: Apache-2.0
//
// Lets scripts use byte streams, batch reads, scans and the state synchronizer, for example to check compatibility with
// the Java client.
#include <array>
#include <iostream>
#include <string>
#include <vector>

#include "millrace/client.h"
#include "tests/endtoend/shared_counter.h"

namespace millrace {
namespace {

constexpr const char* kUsage = R"(usage: millrace_format_peer CONTROLLER COMMAND ...
  bytes-write STREAM [seal]     append stdin, and print the end offset
  bytes-read STREAM [OFFSET [LENGTH]]
                                print the bytes, by default up to the current tail
  bytes-truncate STREAM OFFSET
  batch-ranges STREAM           print SEGMENT_ID BEGIN END RANGE for each range
  batch-read RANGE              print the events, one per line
  table-first TABLE N           print the values of the first N rows
  counter STREAM N [compact]    add 1 to a SharedCounter N times, and print its value
)";
constexpr std::chrono::seconds kWait{1};

Result<void> write_bytes(Client& client, const StreamName& stream, bool seal) {
    MR_TRY(const auto writer, client.create_byte_writer(stream));
    std::array<char, 65'536> buffer{};
    while (std::cin.read(buffer.data(), buffer.size()).gcount() > 0) {
        MR_TRY_VOID(writer->write({buffer.data(), static_cast<std::size_t>(std::cin.gcount())}));
    }
    MR_TRY_VOID(seal ? writer->seal() : writer->flush());
    std::cout << writer->offset() << '\n';
    return ok();
}

Result<void> read_bytes(Client& client, const StreamName& stream, const std::string& offset,
                        const std::string& length) {
    MR_TRY(const auto reader, client.create_byte_reader(stream));
    if (!offset.empty()) MR_TRY_VOID(reader->seek(std::stoll(offset)));
    MR_TRY(const ByteBounds bounds, reader->bounds());
    const std::int64_t end = length.empty() ? bounds.tail : reader->offset() + std::stoll(length);
    while (reader->offset() < end) {
        MR_TRY(const auto next, reader->read(static_cast<std::size_t>(end - reader->offset()), kWait));
        std::cout << as_text(next.bytes);
    }
    return ok();
}

Result<void> list_ranges(Client& client, const StreamName& stream) {
    MR_TRY(const auto ranges, client.batch_ranges(stream));
    for (const BatchRange& range : ranges) {
        std::cout << range.segment.value << ' ' << range.begin << ' ' << range.end << ' ' << range.to_string() << '\n';
    }
    return ok();
}

Result<void> read_range(Client& client, const std::string& text) {
    MR_TRY(const BatchRange range, BatchRange::parse(text));
    MR_TRY(const auto reader, client.create_batch_reader(range));
    while (true) {
        MR_TRY(const auto next, reader->next(kWait));
        if (next.outcome == EventReader::Outcome::kEndOfStream) return ok();
        if (next.outcome == EventReader::Outcome::kEvent) std::cout << as_text(next.event.payload) << '\n';
    }
}

Result<void> print_first_rows(Client& client, const StreamName& name, int rows) {
    MR_TRY(const auto table, client.tables().open({name.scope, name.stream}));
    MR_TRY(const auto entries, table->scan({}));
    for (int i = 0; i < rows; ++i) {
        MR_TRY(const std::optional<TableEntry> entry, entries->next());
        if (entry) std::cout << entry->value << '\n';
    }
    return ok();
}

Result<void> count(Client& client, const StreamName& stream, int times, bool compact) {
    testing::SharedCounter counter;
    MR_TRY(const auto synchronizer, client.create_synchronizer(stream, counter));
    for (int i = 0; i < times; ++i) MR_TRY_VOID(synchronizer->update(testing::SharedCounter::increment));
    if (compact) MR_TRY_VOID(synchronizer->compact());
    std::cout << counter.value << '\n';
    return ok();
}

Result<void> run(std::vector<std::string> words) {
    if (words.size() < 3) return Error{ErrorCode::kInvalidArgument, kUsage};
    words.resize(5);
    const std::string& command = words[1];
    MR_TRY(const auto client, Client::create({.controller = words[0], .connect_timeout = std::chrono::minutes{2}}));
    if (command == "batch-read") return read_range(*client, words[2]);
    MR_TRY(const StreamName stream, StreamName::parse(words[2]));
    if (command == "bytes-write") return write_bytes(*client, stream, words[3] == "seal");
    if (command == "bytes-read") return read_bytes(*client, stream, words[3], words[4]);
    if (command == "batch-ranges") return list_ranges(*client, stream);
    if (command == "table-first") return print_first_rows(*client, stream, std::stoi(words[3]));
    if (command == "counter") return count(*client, stream, std::stoi(words[3]), words[4] == "compact");
    if (command != "bytes-truncate") return Error{ErrorCode::kInvalidArgument, kUsage};
    MR_TRY(const auto writer, client->create_byte_writer(stream));
    return writer->truncate(std::stoll(words[3]));
}

}  // namespace
}  // namespace millrace

int main(int argc, char** argv) {
    const auto result = millrace::run({argv + 1, argv + argc});
    if (!result) std::cerr << result.error().to_string() << '\n';
    return result ? 0 : 1;
}
