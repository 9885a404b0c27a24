// SPDX-License-Identifier: Apache-2.0
//
// millrace user import and resume: the commands for all stored users at once.
#include <algorithm>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands/confirmation.h"
#include "cli/commands/user_command.h"
#include "cli/commands/user_command_io.h"
#include "common/base/text.h"
#include "server/frontend/json_text.h"
#include "server/os/wall_time.h"

namespace millrace::cli {
namespace {

// The file keeps a way back in: its first administrator, or else all its administrators.
auth::Users users_to_move(const auth::Users& file) {
    const auto first = file.find(auth::kFirstUser);
    auth::Users moving;
    for (const auto& [name, user] : file.all())
        if (first && first->is_administrator() ? user != first : !user->is_administrator()) moving.add(user);
    return moving;
}

Result<std::string> import_users(const CommandLine& line, const std::string& path) {
    MR_TRY(const UsersFile file, read_users_file(path, false));
    MR_TRY(const std::unique_ptr<Client> client, connect(line));
    MR_TRY(const server::UserListing before, list_server_users(*client));
    if (before.state.is_suspended())
        return Error{ErrorCode::kFailedPrecondition,
                     "the stored users are suspended; run 'millrace user resume' first"};
    const auth::Users moving = users_to_move(file.users);
    std::map<std::size_t, records::UsersChange> buckets;
    std::vector<std::string> names;
    for (const auto& [name, user] : moving.all()) {
        if (before.stored.contains(name)) remark(line, "user " + name + " is stored already, and stays as it is there");
        records::UserChange& one = *buckets[auth::bucket_of_user(name)].add_users();
        one.set_action(records::UserChange::IMPORT);
        one.set_line(user->to_line());
        names.push_back(name);
    }
    for (const auto& [bucket, change] : buckets) MR_TRY_VOID(change_server_users(*client, change));

    const Result<auth::Users> left = edit_users_file(path, false, [&](const UsersFile& now) -> Result<std::string> {
        if (now.text != file.text) return Error{ErrorCode::kFailedPrecondition, "it has changed meanwhile"};
        return auth::without_users(now.text, [&](std::string_view name) { return moving.all().contains(name); });
    });
    if (!left) return Error{left.error()}.while_doing("the users are stored, but still in '" + path + "'");
    if (line.json()) return server::json_text({{"imported", names}});
    return "moved " + counted(names.size(), "user") + " into the server; '" + path + "' keeps " +
           counted(left->all().size(), "administrator") + ". Copy it to each node that has a file of its own";
}

Result<std::string> resume_users(const CommandLine& line, const Confirmation& confirmation, bool discards) {
    MR_TRY(const std::unique_ptr<Client> client, connect(line));
    MR_TRY(const server::UserListing now, list_server_users(*client));
    const std::string& damage = now.state.damage();
    if (!damage.empty() && !discards) return Error{ErrorCode::kFailedPrecondition, damage};
    const std::vector<std::string> names{now.stored.begin(), now.stored.end()};
    const bool has_work = now.state.is_suspended() || !damage.empty();
    const bool resumes = has_work && !confirmation.is_dry_run;
    if (has_work) {
        const Instant changed{std::chrono::milliseconds{now.state.changed_ms()}};
        remark(line, (damage.empty() ? "" : "the users that cannot be read go for good. ") +
                         std::string{"These users come into force as they were at "} + format_utc(changed) + ": " +
                         (names.empty() ? "none" : join(names, ", ")) +
                         "\nFirst repeat each removal, revocation and new password since then.");
    }
    if (resumes) {
        if (confirmation.asks()) MR_TRY_VOID(ask_to_confirm(confirmation.question));
        records::UsersChange change;
        change.set_resume(true);
        change.set_discard(discards);
        MR_TRY_VOID(change_server_users(*client, change));
    }
    if (line.json()) return server::json_text({{"resumed", resumes}, {"users", names}});
    if (has_work && !resumes) return std::string{"dry run: nothing has changed"};
    return counted(names.size(), "stored user") + (resumes ? " resumed" : " in force; nothing has changed");
}

int report_outcome(const CommandLine& line, const Result<std::string>& text) {
    return text ? report_done(line, *text) : fail(line, text.error());
}

}  // namespace

void add_stored_user_commands(CLI::App& parent, CommandLine& line) {
    CLI::App* import = parent.add_subcommand("import", "Move the users of a file into the server");
    const auto path = std::make_shared<std::string>();
    import->add_option("FILE", *path, "A users file, or a copy of Pravega's password file")->required();
    add_client_options(*import, line);
    import->footer(
        "The users keep their passwords. The command then deletes their lines from FILE, except that of admin.\n"
        "Examples:\n  millrace user import data/secrets/users");
    import->callback(
        [&line, path] { line.action = [&line, path] { return report_outcome(line, import_users(line, *path)); }; });

    CLI::App* resume = parent.add_subcommand("resume", "Put the stored users into force after a restore");
    const auto confirmation = std::make_shared<Confirmation>(Confirmation{.is_required = true});
    const auto discards = std::make_shared<bool>(false);
    resume->add_flag("--discard", *discards, "Delete the stored users whose key is lost");
    add_confirmation_options(*resume, *confirmation);
    add_client_options(*resume, line);
    resume->footer("Examples:\n  millrace user resume --dry-run\n  millrace user resume");
    resume->callback([&line, confirmation, discards] {
        line.action = [&line, confirmation, discards] {
            return report_outcome(line, resume_users(line, *confirmation, *discards));
        };
    });
}

}  // namespace millrace::cli
