// SPDX-License-Identifier: Apache-2.0
//
// Copies the topics of Kafka, or of another Millrace's Kafka port, with every offset
// (docs/internals/decisions/mirror.md#topics-and-registries). Thread rule: that of Source.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cli/mirror/source.h"

namespace millrace::mirror {

struct TopicSourceOptions {
    std::string brokers;
    std::string library;                                        // the file of librdkafka; empty: the installed one
    std::vector<std::pair<std::string, std::string>> settings;  // librdkafka's
    std::string scope;                                          // of the copies
    std::function<bool(const std::string&)> wants_topic;
    // The filters of --groups, by their expressions. One with an empty expression need not match any group.
    std::map<std::string, std::function<bool(const std::string&)>> groups;
    // Gets the ids of schemas that copied records seem to have. May be empty.
    std::function<void(const std::vector<std::uint32_t>&)> saw_schemas;
};

// Loads librdkafka, and makes no request yet. kInvalidArgument: the library is missing, or refuses a setting.
Result<std::unique_ptr<Source>> make_topic_source(Context context, TopicSourceOptions options);

}  // namespace millrace::mirror
