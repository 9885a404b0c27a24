// SPDX-License-Identifier: Apache-2.0
//
// millrace read: prints events to stdout, each followed by a newline.
#include <memory>

#include <CLI/CLI.hpp>

#include "cli/commands.h"
#include "cli/dialect_option.h"
#include "cli/settings_options.h"
#include "cli/transfer/stream_read.h"

namespace millrace::cli {

void add_read_command(CLI::App& root, CommandLine& line) {
    const auto arguments = std::make_shared<ReadArguments>();
    CLI::App* read = root.add_subcommand("read", "Print the events of a stream, one per line");
    read->add_option("SCOPE/STREAM", arguments->stream, "The stream")->required();
    CLI::Option* from = add_text_option(*read, "--from", arguments->from,
                                        "Where to start reading; @FILE loads a position that --save-position wrote")
                            ->type_name("head|tail|TIME|POSITION|@FILE")
                            ->default_str("head");
    CLI::Option* since = add_text_option(*read, "--since", arguments->since, "Start at this age or time, such as 2h")
                             ->type_name("AGE|TIME")
                             ->excludes(from);
    CLI::Option* last = read->add_option("--last", arguments->last, "Start N events before the tail, or before --until")
                            ->check(CLI::Range(std::uint64_t{1}, std::uint64_t{1} << 62))
                            ->type_name("N")
                            ->excludes(from, since);
    CLI::Option* until =
        read->add_option("--until", arguments->until, "Where to stop reading; tail is the current end of the stream")
            ->type_name("tail|TIME|POSITION|@FILE")
            ->capture_default_str();
    CLI::Option* follow = read->add_flag("-f,--follow", arguments->follow,
                                         "Wait for new events, until interrupted or the stream is sealed");
    follow->excludes(until);
    read->add_option("-n,--count", arguments->count, "Stop after N events")
        ->check(CLI::Range(std::uint64_t{1}, std::uint64_t{1} << 62))
        ->type_name("N");
    CLI::Option* save =
        read->add_option(
                "--save-position", arguments->save_position,
                "Save the position after the last printed event to this file, once a second and on exit; a named "
                "pipe or a device receives one line per save")
            ->type_name("FILE");
    read->add_option("--framing", arguments->framing,
                     "How to delimit events: a newline after each, or a 4-byte big-endian length before each. json is "
                     "the same as --output json")
        ->check(CLI::IsMember({"lines", "length", "json"}).description(""))
        ->type_name("lines|length|json")
        ->capture_default_str();
    CLI::Option* decode =
        read->add_flag("--decode", arguments->decode, "Print each event as a JSON object, decoded with its own schema");
    add_text_option(*read, "--schema-version", arguments->schema_version,
                    "With --decode: give all events the fields of this version of the stream's schema")
        ->type_name("N|latest")
        ->needs(decode);
    add_dialect_option(*read, arguments->decoding.dialect, "With --decode: the JSON to print")->needs(decode);
    read->add_flag("--strip-length", arguments->decoding.strips_length,
                   "With --decode: drop the length that 0.4.0 put before values of the Avro schema \"bytes\"")
        ->needs(decode);
    CLI::Option* group = add_text_option(*read, "-g,--group", arguments->group,
                                         "Share the stream with the other readers of this group, and continue at the "
                                         "group's position; a missing group is created at --from")
                             ->type_name("NAME")
                             ->excludes(until, save, last);
    CLI::Option* bookmark =
        add_text_option(
            *read, "--bookmark", arguments->bookmark,
            "Continue at this bookmark, and move it once a second and on exit; a new one starts at --from. A "
            "program that has it open can commit no more")
            ->type_name("NAME")
            ->excludes(group, save);
    add_text_option(
        *read, "--key", arguments->key,
        "Print only a topic's records with this key. Other streams store no keys, so all events of the key's "
        "segments appear")
        ->type_name("KEY")
        ->excludes(group, bookmark, save, last);
    add_text_option(*read, "--segment", arguments->segment, "Read only this segment")
        ->type_name("ID")
        ->excludes(group, bookmark, save, last, follow);
    read->add_option("--reader", arguments->reader, "This reader's name in the group; random by default")
        ->type_name("NAME")
        ->needs(group);
    add_setting_flag(*read, line, line.client.takeover_timeout);
    add_client_options(*read, line);
    add_retry_option(*read, line);
    read->footer(
        "Events with the same key appear in the order they were written. With --output json, each event is an\n"
        "object with segment, offset and payload (payload_base64 if it is not UTF-8). A topic's events also\n"
        "have key, headers and timestamp, and null if they have no value.\n"
        "With --decode, an event that does not decode appears as {\"_undecoded\": {segment, offset, error}}.\n"
        "Adding --output json gives objects with segment, offset, and either schema_id and value, or error.\n"
        "If the stream was deleted and recreated, a position from the old stream means the head. The command\n"
        "rejects a position that omits some keys, comes from another server, or follows events that a restore\n"
        "has lost. Then use --from head to get all events, possibly with repeats, or --from tail to get\n"
        "only new ones.\n"
        "The command stops at the first signal or when its output is closed, and saves the position in both\n"
        "cases.\n"
        "If events were deleted before the command read them, it prints the rest, saves the position, and exits\n"
        "with 1.\n"
        "A TIME is 2026-12-18, '2026-12-18 10:00', 2026-12-18T10:00:30Z or an age such as 2h. Without a zone it\n"
        "is local time. It stands for a position up to a few seconds earlier; a future time means the tail.\n"
        "Examples:\n"
        "  millrace read logs/dpkg\n"
        "  millrace read logs/dpkg --from tail --follow\n"
        "  millrace read logs/dpkg --last 10 -f\n"
        "  millrace read logs/dpkg --since 2h --until 1h\n"
        "  millrace read shop/orders --key customer-7 --since 1d\n"
        "  millrace read shop/orders --decode --schema-version latest\n"
        "  millrace read logs/dpkg --group indexer --follow\n"
        "  millrace read logs/dpkg --bookmark archiver >> archive\n"
        "  millrace read logs/dpkg --count 100 --save-position here && millrace read logs/dpkg --from @here\n"
        "  millrace read logs/pictures --framing length > pictures");
    read->callback([&line, arguments] { line.action = [&line, arguments] { return read_command(line, *arguments); }; });
}

}  // namespace millrace::cli
