// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/mirror_kafka.h"

#include <CLI/CLI.hpp>

#include "cli/command.h"
#include "cli/input/secret_file.h"
#include "cli/mirror/kafka/kcat_file.h"
#include "cli/mirror/kafka/topic_source.h"
#include "cli/mirror/registry/registry_source.h"
#include "common/base/text_file.h"
#include "server/os/files.h"

namespace millrace::cli {
namespace {

using NameFilter = std::function<bool(const std::string&)>;

// Without expressions, every name passes.
Result<NameFilter> name_filter(const std::vector<std::string>& expressions) {
    MR_TRY(mirror::Patterns patterns, mirror::Patterns::of({}, expressions, ""));
    return NameFilter{[patterns = std::move(patterns), all = expressions.empty()](const std::string& name) {
        return all || patterns.has_topic(name);
    }};
}

Result<std::vector<std::pair<std::string, std::string>>> read_kafka_config(const std::string& path) {
    MR_TRY(const std::string text, load_text_file(path));
    auto settings = mirror::parse_kafka_settings(text);
    if (!settings) return std::move(settings).error().while_doing(path);
    const auto is_secret = [](const auto& one) {
        return one.first.ends_with("password") || one.first.ends_with("secret") || one.first.ends_with("passphrase") ||
               one.first.ends_with("key.pem");
    };
    MR_TRY_VOID(check_private(path, std::ranges::any_of(*settings, is_secret)));
    return settings;
}

Result<std::unique_ptr<mirror::RegistrySource>> make_registry_source(const KafkaMirrorArguments& arguments,
                                                                     const std::string& scope,
                                                                     const mirror::Context& context) {
    Result<web::Url> url = web::Url::parse(arguments.registry.value_or(""));
    if (!url) return std::move(url).error().while_doing("--registry");
    mirror::RegistryAddress address{std::move(*url), "", arguments.registry_ca.value_or("")};
    if (arguments.registry_login) {
        MR_TRY(address.login, read_secret_line(*arguments.registry_login));
    }
    MR_TRY(NameFilter wants_subject, name_filter(arguments.subjects));
    return std::make_unique<mirror::RegistrySource>(context, std::move(address), scope, std::move(wants_subject));
}

}  // namespace

void add_kafka_mirror_options(CLI::App& command, std::vector<std::string>& topics, KafkaMirrorArguments& arguments) {
    const auto add_expressions = [&](const char* name, std::vector<std::string>& place, const char* help) {
        return command.add_option(name, place, help)->type_name("REGEX")->allow_extra_args(false);
    };
    CLI::Option* const with_topics =
        add_expressions("--topics", topics, "Topics to copy from the Kafka brokers in --from; repeatable");
    add_expressions("--groups", arguments.groups, "Groups whose offsets to copy; by default all, and with '' none")
        ->needs(with_topics);
    add_text_option(command, "--kafka-config", arguments.config,
                    "Settings of librdkafka for the brokers, such as login and TLS")
        ->type_name("FILE")
        ->needs(with_topics);
    add_text_option(command, "--kafka-library", arguments.library, "Use this librdkafka instead of the installed one")
        ->type_name("FILE")
        ->needs(with_topics);
    CLI::Option* const with_registry =
        add_text_option(command, "--registry", arguments.registry, "Schema registry to copy, with its ids")
            ->type_name("URL");
    add_expressions("--subjects", arguments.subjects, "Subjects to copy; by default all")->needs(with_registry);
    add_text_option(command, "--registry-login", arguments.registry_login,
                    "File with USER:PASSWORD or a bearer token for the registry")
        ->type_name("FILE")
        ->needs(with_registry);
    add_text_option(command, "--registry-ca", arguments.registry_ca, "Certificates to trust for the registry")
        ->type_name("FILE")
        ->needs(with_registry);
}

Result<void> add_kafka_sources(const KafkaMirrorArguments& arguments, const std::string& brokers,
                               const mirror::Patterns& patterns, const mirror::Context& context,
                               std::vector<std::unique_ptr<mirror::Source>>& sources) {
    std::unique_ptr<mirror::RegistrySource> registry;
    if (arguments.registry) {
        MR_TRY(registry, make_registry_source(arguments, patterns.into(), context));
    }
    if (!brokers.empty()) {
        mirror::TopicSourceOptions options;
        options.brokers = brokers;
        options.library = arguments.library.value_or("");
        if (brokers.starts_with("tls://"))
            return Error{ErrorCode::kInvalidArgument,
                         "give a broker as HOST:PORT, and set security.protocol in --kafka-config"};
        if (arguments.config) {
            MR_TRY(options.settings, read_kafka_config(*arguments.config));
        }
        options.scope = patterns.into();
        options.wants_topic = [patterns](const std::string& name) { return patterns.has_topic(name); };
        if (arguments.groups.empty()) options.groups[""] = [](const std::string&) { return true; };
        for (const std::string& expression : arguments.groups) {
            if (expression.empty()) continue;
            MR_TRY(options.groups[expression], name_filter({expression}));
        }
        if (registry) options.saw_schemas = [source = registry.get()](const auto& ids) { source->hurry(ids); };
        MR_TRY(auto topics, mirror::make_topic_source(context, std::move(options)));
        sources.push_back(std::move(topics));
    }
    // The registry finishes last, so that it follows its source for as long as any other copy does.
    if (registry) sources.push_back(std::move(registry));
    return ok();
}

}  // namespace millrace::cli
