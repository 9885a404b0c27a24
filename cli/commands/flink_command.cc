// SPDX-License-Identifier: Apache-2.0
//
// millrace flink follow: changes the parallelism of a running Flink job with the segments of a stream.
#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/flink/follower.h"
#include "cli/input/secret_file.h"
#include "common/base/base64.h"
#include "common/http/client/http_client.h"
#include "common/runtime/asio/asio_runtime.h"
#include "server/os/clocks.h"
#include "server/os/wall_time.h"

namespace millrace::cli {
namespace {

struct FlinkFollowArguments {
    std::string stream;
    std::string address = "http://127.0.0.1:8081";
    std::optional<std::string> job;
    std::string authorities;
    std::optional<std::string> token_file;
    std::optional<std::string> user;
    std::optional<std::string> password_file;
    flink::FollowOptions options;
};

// Returns the value of the Authorization header, or an empty text without a login.
Result<std::string> authorization(const FlinkFollowArguments& arguments) {
    if (arguments.user) {
        MR_TRY(const std::string password, read_secret_line(*arguments.password_file));
        return "Basic " + to_base64(*arguments.user + ":" + password, Base64::kStandard);
    }
    if (!arguments.token_file) return std::string{};
    MR_TRY(const std::string token, read_secret_line(*arguments.token_file));
    if (token.empty() || std::ranges::any_of(token, [](char letter) { return letter <= ' ' || letter > '~'; }))
        return Error{ErrorCode::kInvalidArgument, "the first line of " + *arguments.token_file + " is not a token"};
    return "Bearer " + token;
}

flink::Send flink_sender(web::Http& http, const web::Url& url, const FlinkFollowArguments& arguments,
                         std::string login) {
    return [&http, &arguments, url, login = std::move(login)](const std::string& path,
                                                              const std::string& body) mutable -> Result<flink::Reply> {
        // The secret may be replaced while the command runs. The old one serves while the file is half written.
        if (can_read_again(arguments.token_file.value_or(arguments.password_file.value_or("")))) {
            if (const Result<std::string> fresh = authorization(arguments)) login = *fresh;
        }
        web::Fields headers{{"content-type", "application/json"}};
        if (!login.empty()) headers["authorization"] = login;
        const auto reply = http.send({.method = body.empty() ? "GET" : "PUT",
                                      .url = url.to_string() + path,
                                      .headers = std::move(headers),
                                      .body = as_bytes(body),
                                      .reply_bytes_max = 16 << 20,
                                      .silence_max = std::chrono::seconds{10},
                                      .may_use_proxy = !web::is_loopback(url.host)});
        if (reply) return flink::Reply{reply->status, std::string{as_text(reply->body.view())}};
        if (!reply.error().is(ErrorCode::kFailedPrecondition)) return reply.error();
        return Error{ErrorCode::kFailedPrecondition,
                     "cannot verify the certificate of " + url.authority() + ". Name its authority with --flink-ca"};
    };
}

int follow_with_flink(const CommandLine& line, FlinkFollowArguments arguments) {
    const auto invalid = [&](const std::string& why) { return fail_usage(line, {ErrorCode::kInvalidArgument, why}); };
    const auto url = web::Url::parse(arguments.address);
    if (!url) return invalid("--flink is not an address: " + url.error().detail());
    if (arguments.job && !flink::is_id(*arguments.job))
        return invalid("--job is not a job's id, which has 32 hex digits");
    if (arguments.options.least > arguments.options.most) return invalid("--min is above --max");
    if (std::ranges::count(arguments.options.pins, "") > 0) return invalid("--pin needs a part of a vertex's name");
    if (arguments.user.has_value() != arguments.password_file.has_value())
        return invalid("--flink-user and --flink-password-file need each other");
    if (arguments.user && arguments.token_file) return invalid("give either --flink-user or --flink-token-file");
    if ((arguments.user || arguments.token_file) && url->scheme != "https" && !web::is_loopback(url->host) &&
        !*line.client.allow_plaintext)
        return invalid("a login to another machine needs --flink https://..., or --allow-plaintext-credentials");
    const Result<std::string> login = authorization(arguments);
    if (!login) return fail_usage(line, login.error());
    arguments.options.job = arguments.job.value_or("");
    arguments.options.timeout = *line.client.timeout;

    return with_stream(line, arguments.stream, [&](const StreamName& stream, StreamManager& streams) -> int {
        AsioRuntime runtime;
        web::Http http{runtime.bundle().clock, arguments.authorities, "--flink-ca"};
        bool prints = true;
        const auto say = [&](const std::string& sentence) {
            const std::string time = format_utc(std::chrono::floor<std::chrono::seconds>(instant_now()));
            prints = print_line(line, line.json() ? nlohmann::json{{"time", time}, {"message", sentence}}.dump()
                                                  : time + " " + sentence);
        };
        const auto now = [] { return std::chrono::nanoseconds{now_ns()}; };
        flink::Follower follower{arguments.options, flink_sender(http, *url, arguments, *login), say, now()};
        while (prints) {
            const Result<StreamDescription> described = streams.describe(stream);
            const Result<bool> going =
                follower.step(now(), described ? Result<std::size_t>{described->segments.size()} : described.error());
            if (!going) return fail(line, going.error());
            if (!*going) return kDone;
            sleep_until_ns((now() + std::chrono::seconds{1}).count());
        }
        return kFailed;
    });
}

}  // namespace

void add_flink_commands(CLI::App& root, CommandLine& line) {
    CLI::App* group = root.add_subcommand("flink", "Scale Flink jobs");
    group->require_subcommand(1);
    const auto arguments = std::make_shared<FlinkFollowArguments>();
    CLI::App* command = group->add_subcommand("follow", "Change a running job's parallelism with a stream's segments");
    command->add_option("SCOPE/STREAM", arguments->stream, "The stream that the job reads")->required();
    command->add_option("--flink", arguments->address, "Address of Flink's REST API")
        ->type_name("URL")
        ->capture_default_str();
    command
        ->add_option("--flink-ca", arguments->authorities, "Certificate authorities to trust for an https:// address")
        ->type_name("FILE");
    add_text_option(*command, "--flink-token-file", arguments->token_file,
                    "File with a bearer token for a proxy in front of Flink")
        ->type_name("FILE");
    add_text_option(*command, "--flink-user", arguments->user, "User for a proxy in front of Flink")->type_name("NAME");
    add_text_option(*command, "--flink-password-file", arguments->password_file, "File with that user's password")
        ->type_name("FILE");
    add_text_option(*command, "--job", arguments->job, "The job's id; by default, the only job that runs")
        ->type_name("ID");
    const auto number = [&](const char* name, int& value, int least, int most, const char* about) {
        command->add_option(name, value, about)->check(CLI::Range(least, most))->capture_default_str();
    };
    flink::FollowOptions& options = arguments->options;
    number("--min", options.least, 1, 32'768, "Lowest parallelism");
    number("--max", options.most, 1, 32'768, "Highest parallelism");
    number("--segments-per-task", options.segments_per_task, 1, 10'000, "Segments for each subtask");
    number("--up-after-seconds", options.up_after_seconds, 0, 86'400, "Scale up when a target has lasted this long");
    number("--down-after-seconds", options.down_after_seconds, 0, 86'400,
           "Scale down when a target has lasted this long");
    number("--backlog-mib", options.backlog_mib, 0, 1'000'000, "Do not scale down while the job's backlog is larger");
    command->add_flag("--ignore-backlog", options.ignore_backlog,
                      "Follow the segments alone, whatever the job's backlog and busy time are");
    command
        ->add_option("--pin", options.pins,
                     "Leave the vertices alone that have this id, or this text in their name; repeatable")
        ->type_name("TEXT")
        ->allow_extra_args(false);
    command->add_flag("--dry-run", options.dry_run, "Print the decisions, and change nothing");
    add_client_options(*command, line);
    command->footer(
        "The job needs 'jobmanager.scheduler: adaptive' and checkpoints. The command prints each decision with its\n"
        "reason, and runs until the job ends, or until the stream is sealed and Flink has been away for 30 s.\n"
        "It keeps enough subtasks for the job's busy time, and adds more while a busy job's backlog grows.\n"
        "It leaves lower bounds alone, and vertices whose parallelism differs from the job's.\n"
        "It keeps no state, so you can stop and start it at any time.\n"
        "Examples:\n"
        "  millrace flink follow shop/orders --max 16\n"
        "  millrace flink follow shop/orders --flink http://flink:8081 --job 5e20cb6b0f357591171dfcca2eea09de");
    command->callback(
        [&line, arguments] { line.action = [&line, arguments] { return follow_with_flink(line, *arguments); }; });
}

}  // namespace millrace::cli
