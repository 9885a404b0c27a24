// SPDX-License-Identifier: Apache-2.0
//
// millrace mirror: copies streams from another cluster, and follows it.
#include <thread>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/commands/mirror_kafka.h"
#include "cli/input/secret_file.h"
#include "cli/mirror/loop.h"
#include "cli/mirror/lost_source.h"
#include "cli/mirror/registry/registry_source.h"
#include "cli/mirror/streams.h"
#include "cli/settings_options.h"
#include "client/access/connector.h"
#include "common/base/text_file.h"
#include "common/config/config_file.h"
#include "common/http/http_server.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/telemetry/metrics.h"
#include "millrace/profile.h"
#include "server/os/clocks.h"
#include "server/os/files.h"
#include "server/os/wall_time.h"

namespace millrace::cli {
namespace {

struct MirrorArguments {
    std::optional<std::string> from;
    std::optional<std::string> from_profile;
    std::vector<std::string> streams;
    std::vector<std::string> topics;
    KafkaMirrorArguments kafka;
    std::optional<std::string> into;
    bool finish = false;
    bool dry_run = false;
    std::vector<std::string> accepted;
    bool source_lost = false;
    bool keep_truncated = false;
    std::optional<std::string> metrics;
    int status_seconds = 10;
};

// A client that runs on the command's own event loop.
class MirrorClient {
public:
    Task<Result<void>> open(Runtime runtime, ClientOptions options) {
        MR_CO_TRY(connector_, co_await client::Connector::open(runtime, options));
        core.emplace(connector_->runtime(), client::Home{runtime.executor, std::this_thread::get_id()},
                     connector_->rpc(), connector_->controllers(),
                     client::Timeouts{options.connect_timeout, options.retry_timeout});
        core->tokens.set_policy(connector_->token_policy());
        core->connections.asks_for_compression = options.compress;
        co_return ok();
    }
    Task<void> close() {
        if (core) co_await core->close();
    }

private:
    std::unique_ptr<client::Connector> connector_;

public:
    std::optional<client::ClientCore> core;
};

bool holds_password(const std::string& profile) {
    if (!can_read_again(profile)) return false;
    const Result<std::string> text = load_text_file(profile);
    const auto entries = config::parse_config_file(profile, text ? *text : "");
    return entries && std::ranges::count(*entries, "password", &config::FileEntry::name) > 0;
}

// The target's credentials never go to the source.
Result<ClientOptions> options_for_source(const CommandLine& line, const MirrorArguments& arguments) {
    ClientOptions options;
    if (arguments.from_profile) {
        const std::string path = with_home(*arguments.from_profile);
        MR_TRY(options, load_profile(path));
        MR_TRY_VOID(check_private(path, holds_password(path)));
    }
    options.tls.enabled = options.tls.enabled || client::asks_for_tls(options.controller);
    options.controller = arguments.from.value_or("");
    options.connect_timeout = line.client.options.connect_timeout;
    options.compress = options.compress || line.client.options.compress;
    return options;
}

Result<void> check_mirror_arguments(const MirrorArguments& arguments) {
    const auto invalid = [](const char* why) { return Error{ErrorCode::kInvalidArgument, why}; };
    const bool has_events = !arguments.streams.empty() || !arguments.topics.empty();
    if (!has_events && !arguments.kafka.registry)
        return invalid("give --streams, such as 'shop/*', --topics or --registry");
    if (!arguments.streams.empty() && !arguments.topics.empty()) return invalid("give either --streams or --topics");
    if (arguments.into ? arguments.into->empty() : !arguments.topics.empty() || arguments.kafka.registry)
        return invalid("give --into a scope");
    if (arguments.source_lost && arguments.dry_run) return invalid("--dry-run needs the source, so omit --source-lost");
    if (arguments.source_lost && !arguments.finish) return invalid("--source-lost needs --finish");
    if (has_events && !arguments.source_lost && arguments.from.value_or("").empty())
        return invalid("give --from, the address of the source");
    return ok();
}

class MirrorCommand {
public:
    MirrorCommand(const CommandLine& line, const MirrorArguments& arguments, mirror::Patterns patterns)
        : line_{line}, arguments_{arguments}, patterns_{std::move(patterns)} {}

    Task<int> run(AsioRuntime& shard) {
        const Runtime runtime = shard.bundle();
        TerminationSignals signals{shard};
        OneShot<bool> ending;
        Result<void> done = co_await open(runtime);
        const bool has_begun = done.ok();
        Gate tasks;
        tasks.spawn(runtime.executor, [&]() -> Task<void> {
            (void)co_await signals.wait();
            ending.set(true);
        });
        tasks.spawn(runtime.executor, [&]() -> Task<void> {
            if (loop_) {
                done = co_await loop_->run();
            } else if (has_begun) {
                done = co_await finish_at_once();
            }
            ending.set(true);
        });
        co_await ending.wait();
        signals.cancel();
        if (loop_) loop_->stop();
        co_await target_.close();
        co_await source_.close();
        if (loop_) co_await loop_->close();
        co_await tasks.close();
        if (metrics_) co_await metrics_->close();
        if (done) co_return kDone;
        co_return has_begun ? fail(line_, done.error()) : fail_usage(line_, done.error());
    }

private:
    mirror::Context context() {
        const auto say = [this](const std::string& sentence) {
            const std::string time = format_utc(std::chrono::floor<std::chrono::seconds>(instant_now()));
            const nlohmann::json object{{"time", time}, {"message", sentence}};
            // The copies go on although nobody reads the output.
            prints_ = prints_ && print_line(line_, line_.json() ? object.dump(-1, ' ', false,
                                                                              nlohmann::json::error_handler_t::replace)
                                                                : time + " " + sentence);
        };
        std::set<mirror::Lack> accepted;
        for (const std::string& kind : arguments_.accepted)
            accepted.insert(
                static_cast<mirror::Lack>(std::ranges::find(mirror::kLackNames, kind) - mirror::kLackNames.begin()));
        return {.target = *target_.core,
                .say = say,
                .copies_truncations = !arguments_.keep_truncated,
                .finishes = arguments_.finish || arguments_.dry_run,
                .is_dry_run = arguments_.dry_run,
                .accepted = std::move(accepted),
                .copies_registry = arguments_.kafka.registry.has_value()};
    }

    Task<Result<void>> finish_at_once() {
        if (arguments_.kafka.registry) {
            MR_CO_TRY_VOID(co_await mirror::finish_registry(*target_.core, patterns_.into()));
            context().say("the registry of " + patterns_.into() + " is not mirrored any more");
        }
        if (arguments_.streams.empty() && arguments_.topics.empty()) co_return ok();
        co_return co_await mirror::finish_without_source(context(), patterns_);
    }

    Task<Result<std::vector<std::unique_ptr<mirror::Source>>>> make_sources(Runtime runtime) {
        std::vector<std::unique_ptr<mirror::Source>> sources;
        if (!arguments_.streams.empty()) {
            MR_CO_TRY(ClientOptions options, options_for_source(line_, arguments_));
            Result<void> opened = co_await source_.open(runtime, std::move(options));
            if (!opened) co_return std::move(opened).error().while_doing("the source");
            sources.push_back(mirror::make_streams(*source_.core, patterns_, context()));
        }
        const std::string brokers = arguments_.topics.empty() ? "" : arguments_.from.value_or("");
        MR_CO_TRY_VOID(add_kafka_sources(arguments_.kafka, brokers, patterns_, context(), sources));
        co_return sources;
    }

    Task<Result<void>> open(Runtime runtime) {
        MR_CO_TRY_VOID(co_await target_.open(runtime, line_.client.options));
        if (arguments_.source_lost) co_return ok();
        if (arguments_.metrics) {
            MR_CO_TRY(const Endpoint address, Endpoint::parse(*arguments_.metrics, true));
            std::map<std::string, telemetry::HttpServer::Handler> pages;
            pages["/metrics"] = [] {
                return telemetry::HttpResponse{200, "text/plain; version=0.0.4; charset=utf-8", telemetry::render()};
            };
            MR_CO_TRY(metrics_, co_await telemetry::HttpServer::start(runtime, address, std::move(pages)));
            context().say("the metrics are at http://" + metrics_->local().to_string() + "/metrics");
        }
        MR_CO_TRY(auto sources, co_await make_sources(runtime));
        context().say(arguments_.keep_truncated ? "truncations are not copied, so the target keeps all events"
                                                : "truncations are copied; deletions and tables are not");
        const auto warn = [this](const std::string& sentence) { remark(line_, sentence); };
        loop_.emplace(context(), std::move(sources), warn, std::chrono::seconds{arguments_.status_seconds});
        co_return ok();
    }

    const CommandLine& line_;
    const MirrorArguments& arguments_;
    const mirror::Patterns patterns_;
    MirrorClient target_;
    MirrorClient source_;
    std::unique_ptr<telemetry::HttpServer> metrics_;
    std::optional<mirror::Loop> loop_;
    bool prints_ = true;
};

int run_mirror(const CommandLine& line, const MirrorArguments& arguments) {
    if (const Result<void> checked = check_mirror_arguments(arguments); !checked)
        return fail_usage(line, checked.error());
    auto patterns = mirror::Patterns::of(arguments.streams, arguments.topics, arguments.into.value_or(""));
    if (!patterns) return fail_usage(line, patterns.error());
    AsioRuntime runtime;
    return runtime.run_main([&]() -> Task<int> {
        MirrorCommand command{line, arguments, std::move(*patterns)};
        co_return co_await command.run(runtime);
    });
}

}  // namespace

void add_mirror_command(CLI::App& root, CommandLine& line) {
    const auto arguments = std::make_shared<MirrorArguments>();
    CLI::App* command =
        root.add_subcommand("mirror", "Copy streams, topics or schemas from elsewhere, and follow them");
    add_text_option(*command, "--from", arguments->from, "Address of the source, after tls:// for TLS")
        ->type_name("HOST:PORT");
    add_text_option(*command, "--from-profile", arguments->from_profile,
                    "Profile with the credentials and TLS settings for the source")
        ->type_name("FILE");
    command->add_option("--streams", arguments->streams, "Streams to copy, as SCOPE/STREAM with * and ?; repeatable")
        ->type_name("PATTERN")
        ->allow_extra_args(false);
    add_kafka_mirror_options(*command, arguments->topics, arguments->kafka);
    add_text_option(*command, "--into", arguments->into, "Scope on the target; by default that of each stream")
        ->type_name("SCOPE");
    command->add_flag("--finish", arguments->finish,
                      "Wait until the source is quiet and copied, and make the mirror streams ordinary ones");
    command->add_flag("--dry-run", arguments->dry_run,
                      "Change nothing, and list what a finish would copy and what it would leave behind");
    command
        ->add_option("--accept", arguments->accepted,
                     "Accept losses of these kinds: records, tombstones, retention, groups, settings, copies, tables, "
                     "topics, schemas")
        ->type_name("KIND,...")
        ->delimiter(',')
        ->check(CLI::IsMember(std::vector<std::string>{mirror::kLackNames.begin(), mirror::kLackNames.end()})
                    .description(""))
        ->allow_extra_args(false);
    command->add_flag("--source-lost", arguments->source_lost,
                      "With --finish: do not wait for the source, and print where each mirror stream or topic ends");
    command->add_flag("--keep-truncated", arguments->keep_truncated, "Do not copy the source's truncations");
    add_text_option(*command, "--metrics", arguments->metrics, "Serve /metrics at this address, without a login")
        ->type_name("HOST:PORT");
    command->add_option("--status-seconds", arguments->status_seconds, "Print progress and lag this often; 0 never")
        ->check(CLI::Range(0, 86'400))
        ->capture_default_str();
    add_client_options(*command, line);
    command->footer(
        "--controller and the login options name the target. A mirror stream keeps its source's positions, policies,\n"
        "reader groups and bookmarks. It can be read, and refuses other writers until it is finished.\n"
        "The command keeps no state, so you can stop and start it at any time. It ends when nothing is mirrored.\n"
        "--finish lists what it has copied. If anything would stay behind, it names that and finishes nothing.\n"
        "Examples:\n"
        "  millrace mirror --from old-site:9090 --streams 'shop/*'\n"
        "  millrace mirror --from old-site:9090 --streams 'shop/*' --finish\n"
        "  millrace mirror --streams 'shop/*' --finish --source-lost\n"
        "  millrace mirror --from broker:9092 --topics 'orders.*' --into shop --registry http://registry:8081");
    command->callback(
        [&line, arguments] { line.action = [&line, arguments] { return run_mirror(line, *arguments); }; });
}

}  // namespace millrace::cli
