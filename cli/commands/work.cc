// SPDX-License-Identifier: Apache-2.0
//
// millrace work
#include <CLI/CLI.hpp>

#include "cli/commands.h"
#include "cli/commands/kafka_group.h"
#include "cli/transfer/queue_work.h"
#include "common/config/units.h"
#include "server/os/child.h"

namespace millrace::cli {
namespace {

struct WorkArguments {
    std::string group;
    std::size_t parallel = 1;
    std::optional<std::string> until_idle;
};

int run_work(const CommandLine& line, const WorkArguments& arguments) {
    const Result<GroupName> name = parse_kafka_group(arguments.group);
    if (!name) return fail_usage(line, name.error());
    if (line.program.empty())
        return fail_usage(line, {ErrorCode::kInvalidArgument, "name a program after --, such as: -- ./send-mail"});
    const Result<std::string> path = find_program(line.program.front());
    if (!path) return fail_usage(line, {ErrorCode::kInvalidArgument, path.error().detail()});
    WorkOptions options{*name, *path, arguments.parallel};
    if (arguments.until_idle) {
        const auto time = config::parse_duration(*arguments.until_idle, config::TimeUnit::kSeconds);
        if (!time) return fail_usage(line, Error{time.error()}.while_doing("--until-idle"));
        options.until_idle = *time;
    }
    if (const Result<void> forked = leave_duties_of_init(); !forked) return fail(line, forked.error());
    const auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    const auto queue = (*client)->open_queue(*name);
    return queue ? work_on_queue(line, **queue, options) : fail(line, queue.error());
}

}  // namespace

void add_work_command(CLI::App& root, CommandLine& line) {
    CLI::App* work = root.add_subcommand("work", "Run a program for each record of a share group");
    work->footer(
        "The program and its arguments follow --. It gets the record's value as its input, and the variables "
        "RECORD_KEY,\n"
        "RECORD_TOPIC, RECORD_PARTITION, RECORD_OFFSET, RECORD_DELIVERIES and RECORD_FIELDS (JSON with the headers).\n"
        "Status 0 accepts the record, 65 rejects it, and any other releases it for another try.\n"
        "A failure counts towards the limit of deliveries only once the program has succeeded, and never with 75.\n"
        "If the program cannot start, ends with 126 or 127, or fails with a closed output, the command stops, and\n"
        "the record stays. If the output is a broken pipe, that holds after any status.\n"
        "After Ctrl-C or SIGTERM, the running programs finish.\n"
        "Examples:\n"
        "  millrace work shop/mail --parallel 16 -- ./send-mail\n"
        "  millrace work shop/mail --until-idle 2s -- jq .customer");
    const auto arguments = std::make_shared<WorkArguments>();
    work->add_option("SCOPE/GROUP", arguments->group, "The group; 'millrace group create --share' makes one")
        ->required();
    work->add_option("--parallel", arguments->parallel, "Run this many programs at once")
        ->check(CLI::Range(1, 256))
        ->type_name("N")
        ->capture_default_str();
    add_text_option(*work, "--until-idle", arguments->until_idle,
                    "End after this time without work, once the group has finished all records. The status is 1 if "
                    "it has dropped some, or if only failing ones remain")
        ->type_name("SECONDS");
    add_client_options(*work, line);
    work->callback([&line, arguments] { line.action = [&line, arguments] { return run_work(line, *arguments); }; });
}

}  // namespace millrace::cli
