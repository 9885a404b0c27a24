// SPDX-License-Identifier: Apache-2.0
//
// The options of `millrace mirror` for Kafka's topics and for schema registries. Main thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cli/mirror/patterns.h"
#include "cli/mirror/source.h"

namespace CLI {
class App;
}

namespace millrace::cli {

struct KafkaMirrorArguments {
    std::optional<std::string> config;
    std::optional<std::string> library;
    std::vector<std::string> groups;
    std::optional<std::string> registry;
    std::optional<std::string> registry_login;
    std::optional<std::string> registry_ca;
    std::vector<std::string> subjects;
};

void add_kafka_mirror_options(CLI::App& command, std::vector<std::string>& topics, KafkaMirrorArguments& arguments);

// Appends the sources for topics, if `brokers` is not empty, and for a registry, if the arguments name one.
Result<void> add_kafka_sources(const KafkaMirrorArguments& arguments, const std::string& brokers,
                               const mirror::Patterns& patterns, const mirror::Context& context,
                               std::vector<std::unique_ptr<mirror::Source>>& sources);

}  // namespace millrace::cli
