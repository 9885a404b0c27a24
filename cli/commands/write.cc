// SPDX-License-Identifier: Apache-2.0
//
// millrace write: turns lines or length-prefixed records from a file or stdin into events.
#include <memory>

#include <CLI/CLI.hpp>

#include "cli/commands.h"
#include "cli/dialect_option.h"
#include "cli/transfer/stream_write.h"

namespace millrace::cli {

void add_write_command(CLI::App& root, CommandLine& line) {
    const auto arguments = std::make_shared<WriteArguments>();
    CLI::App* write = root.add_subcommand("write", "Write the lines of a file, or of stdin, as events");
    write->add_option("SCOPE/STREAM", arguments->stream, "The stream")->required();
    CLI::Option* file =
        write->add_option("FILE", arguments->file, "The input file; '-' is stdin")->capture_default_str();
    CLI::Option* field = write
                             ->add_option("--key-field", arguments->key_field,
                                          "Use the Nth field (from 1, separated by spaces or tabs) as the routing key; "
                                          "a line with fewer fields gets an empty key")
                             ->check(CLI::Range(1, 1'000'000))
                             ->type_name("N");
    CLI::Option* regex = write
                             ->add_option("--key-regex", arguments->key_regex,
                                          "Use the first group of this RE2 expression, or else the whole match, as the "
                                          "routing key; a line that does not match is an error")
                             ->type_name("RE");
    CLI::Option* key =
        write->add_option("-k,--key", arguments->key, "Use this routing key for all lines")->type_name("KEY");
    field->excludes(regex)->excludes(key);
    regex->excludes(key);
    CLI::Option* column = add_text_option(*write, "--key-column", arguments->key_column,
                                          "Take the input as CSV or TSV, and use this column as the routing key: its "
                                          "number (from 1), or its name in the header")
                              ->type_name("N|NAME")
                              ->excludes(field, regex, key);
    write
        ->add_option("--separator", arguments->separator,
                     "With --key-column: the character between cells; by default, the tab, comma, semicolon or bar "
                     "that the first row has")
        ->type_name("CHAR|tab")
        ->needs(column);
    write
        ->add_flag("--header", arguments->header,
                   "With --key-column N: the first row is a header, and becomes no event; a NAME implies this. Without "
                   "--key-column, --header NAME=VALUE means -H")
        ->needs(column);
    write
        ->add_option("-H,--record-header", arguments->record_headers,
                     "Give each event this header; only a topic stores it. NAME alone has a null value. Repeatable")
        ->allow_extra_args(false)
        ->type_name("NAME=VALUE");
    CLI::Option* number =
        write->add_flag("--number", arguments->number, "Prefix each event with its line number (from 1) and a space");
    CLI::Option* with_schema =
        write->add_flag("--schema", arguments->schema, "Take each line as JSON, and encode it with the stream's schema")
            ->excludes(number, column);
    add_dialect_option(*write, arguments->dialect, "With --schema: the JSON of the input")->needs(with_schema);
    write->add_option("--schema-version", arguments->schema_version, "With --schema: the version to use")
        ->type_name("N|latest")
        ->capture_default_str()
        ->needs(with_schema);
    write
        ->add_option("--message", arguments->message,
                     "With --schema: the Protobuf message; the file's first by default")
        ->type_name("NAME")
        ->needs(with_schema);
    add_text_option(*write, "--key-name", arguments->key_name,
                    "With --schema: use the stored value of this field as the routing key; after.id,before.id takes "
                    "the first of two nested fields that has a value")
        ->type_name("FIELD")
        ->needs(with_schema)
        ->excludes(field, regex, key);
    write
        ->add_option("--framing", arguments->framing,
                     "How to split the input into events: at newlines, or by a 4-byte big-endian length before each "
                     "event. json takes lines as read prints them, with key, headers and timestamp")
        ->check(CLI::IsMember({"lines", "length", "json"}).description(""))
        ->type_name("lines|length|json")
        ->capture_default_str();
    write
        ->add_option("--skip", arguments->skip,
                     "Skip the first N lines, to resume a failed write; its error message gives N")
        ->check(CLI::Range(std::uint64_t{0}, std::uint64_t{1} << 62))
        ->type_name("N");
    CLI::Option* atomic =
        write->add_flag("--atomic", arguments->atomic, "Write all of the input or none of it, in one transaction");
    write
        ->add_option("--lease", arguments->lease,
                     "With --atomic: how long the server keeps the transaction without contact; at least 10s")
        ->type_name("DURATION")
        ->capture_default_str()
        ->needs(atomic);
    add_client_options(*write, line);
    add_retry_option(*write, line);
    write->footer(
        "A line is any bytes up to a newline, at most 1 GiB. Events with the same key keep their order;\n"
        "events without a key go to any segment. A key excludes the line's trailing carriage return and\n"
        "leading byte-order mark; the event keeps both. The command rejects UTF-16, whose newline has two\n"
        "bytes: convert it to UTF-8.\n"
        "On exit it prints 'acknowledged N events' to stderr, even after a failure or an interrupt. In those\n"
        "cases it also prints the --skip value to resume with.\n"
        "With --schema, the command skips blank lines, and stops at the first line that does not fit.\n"
        "With --atomic, readers see nothing before the input ends, and all of it after exit code 0.\n"
        "With --atomic -- PROGRAM ARGUMENTS..., the input is that program's output, and the command commits it\n"
        "only after status 0. A pipe does not show that its producer has failed, so --atomic takes one only if\n"
        "you name it as '-'.\n"
        "Examples:\n"
        "  millrace write logs/dpkg /var/log/dpkg.log --key-field 5 --number\n"
        "  millrace write logs/dpkg /var/log/dpkg.log --atomic\n"
        "  millrace write logs/dpkg --atomic -- zcat /var/log/dpkg.log.2.gz\n"
        "  journalctl -f | millrace write logs/journal --key-regex ' (\\w+)\\[\\d+\\]:'\n"
        "  millrace write shop/sales sales.csv --key-column customer\n"
        "  millrace write shop/orders orders.json --schema --key-name customer\n"
        "  echo hello | millrace write logs/greetings --key me\n"
        "  millrace read logs/dpkg --framing length | millrace write logs/copy --framing length\n"
        "  echo paid | millrace write shop/payments --key ann --header source=till\n"
        "  millrace read shop/payments --framing json | millrace write shop/copy --framing json");
    write->callback([&line, arguments, file, regex, key] {
        arguments->has_file = file->count() > 0;
        arguments->has_key_regex = regex->count() > 0;
        arguments->has_key = key->count() > 0;
        line.action = [&line, arguments] { return write_command(line, *arguments); };
    });
}

}  // namespace millrace::cli
