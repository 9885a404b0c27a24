// SPDX-License-Identifier: Apache-2.0
//
// millrace bookmark list|describe|unmark|delete
#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/commands/confirmation.h"
#include "cli/render/text_table.h"
#include "cli/transfer/stream_read.h"
#include "common/base/text.h"
#include "server/frontend/bookmark_json.h"
#include "server/frontend/json_text.h"
#include "server/frontend/previews.h"
#include "server/os/wall_time.h"

namespace millrace::cli {
namespace {

std::string unread_text(std::optional<std::int64_t> bytes) {
    return bytes ? rounded_size(static_cast<double>(*bytes)) : "-";
}

std::string commit_time(const BookmarkDescription& bookmark) {
    return bookmark.committed_at ? format_utc(std::chrono::floor<std::chrono::seconds>(*bookmark.committed_at))
                                 : "never";
}

int print_bookmarks(const CommandLine& line, const std::optional<std::string>& scope) {
    if (auto legal = scope ? check_internal_name("scope", *scope) : ok(); !legal)
        return fail_usage(line, legal.error());
    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    const auto scopes = scope ? std::vector{*scope} : (*client)->streams().list_scopes();
    if (!scopes) return fail(line, scopes.error());
    auto listed = nlohmann::ordered_json::array();
    std::vector<std::vector<std::string>> rows{{"BOOKMARK", "READER", "STREAMS", "UNREAD", "COMMITTED"}};
    for (const std::string& name : *scopes) {
        const auto bookmarks = (*client)->bookmarks().list(name);
        if (!bookmarks && !scope && bookmarks.error().is(ErrorCode::kNotFound)) continue;
        if (!bookmarks) return fail(line, bookmarks.error());
        for (const BookmarkDescription& one : *bookmarks) {
            std::vector<std::string> streams;
            for (const auto& stream : one.streams) streams.push_back(stream.position.stream.to_string());
            listed.push_back(server::bookmark_as_json(name, one));
            rows.push_back({name + "/" + one.name, one.reader.empty() ? "-" : one.reader,
                            streams.empty() ? "-" : join(streams, ","), unread_text(server::unread_bytes_of(one)),
                            commit_time(one)});
        }
    }
    return print_line(line, line.json() ? server::json_text({{"bookmarks", listed}}) : format_table(rows)) ? kDone
                                                                                                           : kFailed;
}

int print_bookmark(const CommandLine& line, const BookmarkName& name, Client& client) {
    const auto bookmark = client.bookmarks().describe(name);
    if (!bookmark) return fail(line, bookmark.error());
    std::vector<std::vector<std::string>> rows{{"UNREAD", "POSITION"}};
    for (const auto& [position, unread] : bookmark->streams)
        rows.push_back({unread_text(unread), position.to_string()});
    std::string text = "bookmark " + name.to_string() + ", committed " + commit_time(*bookmark);
    if (bookmark->marked) text += ", marked by a Flink job";
    if (rows.size() > 1) text += "\n" + format_table(rows);
    if (line.json()) text = server::json_text(server::bookmark_as_json(name.scope, *bookmark));
    return print_line(line, text) ? kDone : kFailed;
}

int remove_bookmark(const CommandLine& line, const BookmarkName& name, Client& client,
                    const Confirmation& confirmation) {
    const auto remove = [&](Review& review) { return await(review, server::delete_bookmark(review, name)); };
    if (const auto code = confirm_change(line, client, confirmation, remove)) return *code;
    return report_done(
        line, line.json() ? server::json_text({{"scope", name.scope}, {"bookmark", name.bookmark}, {"deleted", true}})
                          : "bookmark " + name.to_string() + " deleted");
}

int unmark_bookmark(const CommandLine& line, const BookmarkName& name, Client& client) {
    if (const auto cleared = client.bookmarks().unmark(name); !cleared) return fail(line, cleared.error());
    return report_done(
        line, line.json() ? server::json_text({{"scope", name.scope}, {"bookmark", name.bookmark}, {"marked", false}})
                          : "bookmark " + name.to_string() + " has no mark");
}

template <class Act>
int with_bookmark(const CommandLine& line, const std::string& text, Act act) {
    const auto name = parse_bookmark_name(text, "");
    if (!name) return fail_usage(line, name.error());
    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    return act(line, *name, **client);
}

}  // namespace

void add_bookmark_commands(CLI::App& root, CommandLine& line) {
    CLI::App* bookmark = root.add_subcommand("bookmark", "List, describe and delete named positions");
    bookmark->require_subcommand(1);
    const auto word = std::make_shared<std::optional<std::string>>();
    CLI::App* list = bookmark->add_subcommand("list", "List bookmarks with their lag");
    add_text_option(*list, "SCOPE", *word, "Only those of this scope");
    add_client_options(*list, line);
    list->footer(
        "A bookmark with a READER belongs to the group of its name, and `millrace group list` shows its lag.\n"
        "Examples:\n  millrace bookmark list\n  millrace bookmark list shop --output json");
    list->callback([&line, word] { line.action = [&line, word] { return print_bookmarks(line, *word); }; });

    const auto add = [&](const std::string& name, const char* about, auto act) {
        CLI::App* command = bookmark->add_subcommand(name, about);
        add_text_option(*command, "SCOPE/BOOKMARK", *word, "The bookmark")->required();
        add_client_options(*command, line);
        command->footer("Examples:\n  millrace bookmark " + name + " shop/enricher");
        command->callback([&line, word, act] {
            line.action = [&line, word, act] { return with_bookmark(line, word->value_or(""), act); };
        });
        return command;
    };
    add("describe", "Print a bookmark's position and lag in each stream", print_bookmark);
    add("unmark", "Let any program open a bookmark that a Flink job has marked; that job's last output may be missing",
        unmark_bookmark);
    const auto confirmation = std::make_shared<Confirmation>();
    const auto remove = [confirmation](const CommandLine& given, const BookmarkName& name, Client& client) {
        return remove_bookmark(given, name, client, *confirmation);
    };
    add_confirmation_options(*add("delete", "Delete a bookmark; a program that has it open can commit no more", remove),
                             *confirmation);
}

}  // namespace millrace::cli
