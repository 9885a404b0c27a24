// SPDX-License-Identifier: Apache-2.0
//
// millrace group erase-key: removes the state that a group's workers keep for one key.
#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/commands/confirmation.h"
#include "cli/input/table_text.h"
#include "cli/transfer/group_read.h"
#include "server/frontend/json_text.h"
#include "server/frontend/state_previews.h"

namespace millrace::cli {
namespace {

struct EraseKeyArguments {
    std::string group;
    std::string key;
    TableText format;
    Confirmation confirmation;
};

int erase_group_key(const CommandLine& line, const EraseKeyArguments& arguments) {
    const auto key = arguments.format.parse_argument(arguments.key);
    if (!key) return fail_usage(line, key.error());
    const auto group = parse_group_name(arguments.group);
    const auto client = group ? connect(line) : group.error();
    if (!client) return fail_usage(line, client.error());
    const std::string subject = "key '" + arguments.format.field(*key) + "'";
    bool had_state = false;
    const auto erase = [&](server::Review& review) -> Result<void> {
        MR_TRY(had_state, await(review, server::erase_state(review, *group, *key, subject)));
        return ok();
    };
    if (const auto code = confirm_change(line, **client, arguments.confirmation, erase)) return *code;
    remark(line, "the key's events stay in their streams, so unread ones or a replay would create its state again");
    if (line.json())
        return report_done(
            line, server::json_text({{"scope", group->scope}, {"group", group->group}, {"erased", had_state}}));
    return report_done(
        line, "group " + group->to_string() + (had_state ? " no longer has a" : " has no") + " state for " + subject);
}

}  // namespace

void add_group_erase_key_command(CLI::App& group, CommandLine& line) {
    const auto arguments = std::make_shared<EraseKeyArguments>();
    CLI::App* command = group.add_subcommand("erase-key", "Remove the state that a group's workers keep for one key");
    command->add_option("SCOPE/GROUP", arguments->group, "The group")->required();
    command->add_option("KEY", arguments->key, "The key")->required();
    command->add_flag("--hex", arguments->format.hex, "The key is hexadecimal digits instead of text");
    add_confirmation_options(*command, arguments->confirmation);
    add_client_options(*command, line);
    command->footer(
        "The workers may run. The key's events stay, so unread ones or a replay create its state again.\n"
        "Examples:\n  millrace group erase-key shop/balances ann");
    command->callback(
        [&line, arguments] { line.action = [&line, arguments] { return erase_group_key(line, *arguments); }; });
}

}  // namespace millrace::cli
