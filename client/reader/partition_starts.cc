// SPDX-License-Identifier: Apache-2.0
#include "client/reader/partition_starts.h"

#include "client/streams/topic_calls.h"
#include "client/writer/topic_check.h"
#include "common/base/text.h"

namespace millrace::client {

Task<std::vector<std::int64_t>> find_partition_starts(ClientCore& client, StreamName stream) {
    std::vector<std::int64_t> starts;
    const Result<bool> is_topic = co_await ask_if_topic(client.controller, stream, client.controller.normally());
    if (!is_topic || !*is_topic) co_return starts;
    const Result<TopicDescription> topic = co_await describe_topic(client, std::move(stream));
    if (!topic) co_return starts;
    for (const auto& partition : topic->partitions) starts.push_back(partition.start_offset.value_or(0));
    while (!starts.empty() && starts.back() == 0) starts.pop_back();
    co_return starts;
}

std::string spell_starts(const std::vector<std::int64_t>& starts) {
    std::string text;
    for (const std::int64_t start : starts) text += '.' + std::to_string(start);
    return text;
}

std::vector<std::int64_t> parse_starts(std::string_view text) {
    std::vector<std::int64_t> starts;
    for (const std::string_view number : split(text, ".")) {
        const auto start = parse_number<std::int64_t>(number);
        if (!start || *start < 0) return {};
        starts.push_back(*start);
    }
    return starts;
}

}  // namespace millrace::client
