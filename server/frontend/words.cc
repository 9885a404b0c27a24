// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/words.h"

#include <array>
#include <charconv>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/text.h"
#include "common/base/utf8.h"
#include "common/config/units.h"
#include "proto/records/kafka_groups.pb.h"

namespace millrace::server {

std::string counted_with_commas(std::uint64_t count, std::string_view one) {
    return with_commas(count) + " " + plural(count, one);
}

std::string printable_field(std::string_view bytes) {
    std::string text;
    while (!bytes.empty()) {
        const CodePoint point = code_point_at(bytes, 0);
        const bool control = point.value < 0x20 || (point.value >= 0x7F && point.value < 0xA0);
        // A byte-order mark is escaped too, because the input may start with one that is not data.
        if (!control && point.is_valid() && point.value != '\\' && point.value != 0xFEFF) {
            text += bytes.substr(0, point.bytes);
            bytes.remove_prefix(point.bytes);
            continue;
        }
        const std::size_t letter = kFieldEscapeBytes.find(bytes.front());
        text += letter == std::string_view::npos ? "\\x" + to_hex(as_bytes(bytes.substr(0, 1)))
                                                 : std::string{'\\', kFieldEscapeLetters[letter]};
        bytes.remove_prefix(1);
    }
    return text;
}

std::string rounded_size(double bytes) {
    constexpr std::array kUnits{" B", " KiB", " MiB", " GiB", " TiB", " PiB", " EiB"};
    std::size_t unit = 0;
    for (; bytes >= 999.5 && unit + 1 < kUnits.size(); ++unit) bytes /= 1024;
    std::array<char, 32> text{};
    char* const last = text.data() + text.size();
    char* const end = std::to_chars(text.data(), last, bytes < 0.005 ? 0 : bytes, std::chars_format::general, 3).ptr;
    return std::string{text.data(), end} + kUnits.at(unit);
}

std::string spell_kept(std::int64_t amount, RetentionPolicy::By type, bool in_days) {
    if (type != RetentionPolicy::By::kMilliseconds)
        return config::to_string(config::ByteSize{static_cast<std::uint64_t>(amount)});
    for (const auto& [unit, ms] : kAgeUnits) {
        if (amount != 0 && amount % ms == 0 && (in_days || unit != "d"))
            return std::to_string(amount / ms).append(unit);
    }
    return "0s";
}

std::string spelled(const TopicLimits& limits, bool in_days) {
    std::vector<std::string> least;
    std::vector<std::string> most;
    if (limits.age_ms) least.push_back(spell_kept(*limits.age_ms, RetentionPolicy::By::kMilliseconds, in_days));
    if (limits.topic_bytes) least.push_back(spell_kept(*limits.topic_bytes, RetentionPolicy::By::kBytes));
    if (limits.partition_bytes)
        least.push_back(spell_kept(*limits.partition_bytes, RetentionPolicy::By::kBytes) + " in each partition");
    if (limits.max_age_ms) most.push_back(spell_kept(*limits.max_age_ms, RetentionPolicy::By::kMilliseconds, in_days));
    if (limits.max_bytes) most.push_back(spell_kept(*limits.max_bytes, RetentionPolicy::By::kBytes));
    std::vector<std::string> bounds;
    if (!least.empty()) bounds.push_back("at least " + join(least, " or "));
    if (!most.empty()) bounds.push_back("at most " + join(most, " or "));
    return bounds.empty() ? "no retention" : "to keep " + join(bounds, " and ");
}

std::string kafka_group_with_lag(const records::KafkaGroup& group) {
    const auto dead = static_cast<std::uint64_t>(group.queue().dead());
    return (group.type() == "share" ? "queue " : "Kafka group ") + printable_field(group.scope() + "/" + group.id()) +
           ", with " +
           (group.lag_unknown() ? "an unknown lag"
                                : counted_with_commas(static_cast<std::uint64_t>(group.lag()), "unread record")) +
           (dead > 0 ? " and " + counted_with_commas(dead, "dead record") : "");
}

}  // namespace millrace::server
