// SPDX-License-Identifier: Apache-2.0
#include "server/queues/dead_letters.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/wire/records.h"

namespace millrace::kafka::queue_service {
namespace {

// Their names lack the prefix.
using LetterHeaders = std::vector<std::pair<std::string, std::string>>;

constexpr std::string_view kLetterPrefix = "__dlq.errors.";
// With the longest names of a topic and a group.
constexpr std::size_t kLetterHeadersBytesMax = 2048;
constexpr std::size_t kLetterPartBytes = 4 << 20;

LetterHeaders headers_about(const LetterSource& source, std::int64_t offset, int deliveries, std::string message) {
    return {{"topic", std::string{source.topic}},
            {"partition", std::to_string(source.partition)},
            {"offset", std::to_string(offset)},
            {"group", std::string{source.group}},
            {"delivery.count", std::to_string(deliveries)},
            {"message", std::move(message)}};
}

std::size_t frame_bytes_of(Record copy, const LetterHeaders& own) {
    std::size_t bytes =
        wire::kRecordFixedBytes + copy.key.value_or(ByteView{}).size() + copy.value.value_or(ByteView{}).size();
    for (const auto& [name, value] : own)
        bytes += wire::kHeaderFixedBytes + kLetterPrefix.size() + name.size() + value.size();
    for (std::optional<RecordHeader> one; bytes <= wire::kMaxRecordFrameBytes && (one = take_header(copy.headers));) {
        if (!one->key.starts_with(kLetterPrefix))
            bytes += wire::kHeaderFixedBytes + one->key.size() + one->value.value_or(ByteView{}).size();
    }
    return bytes;
}

DeadLetter letter_with(const LetterSource& source, Record copy, const LetterHeaders& own) {
    const auto text = [](std::optional<ByteView> bytes) { return bytes ? as_text(*bytes) : wire::NullableText{}; };
    DeadLetter letter;
    letter.value.append(copy.value.value_or(ByteView{}));
    letter.head.reserve(frame_bytes_of(copy, own) - letter.value.size());
    wire::RecordHeadWriter head{letter.head, source.now_ms, text(copy.key)};
    while (const std::optional<RecordHeader> one = take_header(copy.headers)) {
        if (!one->key.starts_with(kLetterPrefix)) head.add({one->key, text(one->value)});
    }
    for (const auto& [name, value] : own) head.add({std::string{kLetterPrefix} + name, value});
    head.finish(copy.value ? std::optional{copy.value->size()} : std::nullopt);
    return letter;
}

}  // namespace

std::size_t letter_bytes(const groups::Window::Slot& slot) {
    const std::size_t framed = slot.size + wire::kHeaderFixedBytes * static_cast<std::size_t>(slot.headers);
    return kLetterHeadersBytesMax + std::min(framed, wire::kMaxRecordFrameBytes);
}

void add_letters(const LetterSource& source, const groups::Window::Slot& slot, bool copies,
                 std::vector<DeadLetter>& letters) {
    LetterHeaders own =
        headers_about(source, slot.offset, slot.deliveries,
                      slot.state == groups::RecordState::kRejected ? "a worker has rejected the record"
                                                                   : "the record has reached the delivery limit");
    const Record copy = copies ? slot.record() : Record{};
    if (frame_bytes_of(copy, own) <= wire::kMaxRecordFrameBytes)
        return letters.push_back(letter_with(source, copy, own));
    ByteBuffer batch;
    batch.reserve(slot.size + kLetterHeadersBytesMax);
    groups::Window::write({&slot}, batch);
    const std::size_t parts = (batch.size() + kLetterPartBytes - 1) / kLetterPartBytes;
    own.emplace_back("part", "");
    for (std::size_t part = 0; part < parts; ++part) {
        const ByteView rest = batch.view().subspan(part * kLetterPartBytes);
        own.back().second = std::to_string(part + 1) + "/" + std::to_string(parts);
        letters.push_back(letter_with(source, {.value = rest.first(std::min(rest.size(), kLetterPartBytes))}, own));
    }
}

DeadLetter letter_about_deleted(const LetterSource& source, const groups::RecordSpan& span) {
    LetterHeaders own = headers_about(source, span.first, 0, "records were deleted before a worker had finished them");
    own.emplace_back("last.offset", std::to_string(span.end - 1));
    own.emplace_back("record.count", std::to_string(span.records));
    return letter_with(source, {}, own);
}

}  // namespace millrace::kafka::queue_service
