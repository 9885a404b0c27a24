// SPDX-License-Identifier: Apache-2.0
//
// millrace wire-check
#include <memory>

#include <CLI/CLI.hpp>

#include "cli/commands.h"
#include "cli/input/wire_capture.h"

namespace millrace::cli {

void add_wire_check_command(CLI::App& root, CommandLine& line) {
    CLI::App* command =
        root.add_subcommand("wire-check", "Decode and print the frames in traffic captured from the data port");
    const auto arguments = std::make_shared<WireCheckArguments>();
    command
        ->add_option("FILE", arguments->file,
                     "File with the bytes that one side of a connection sent, from the first byte; '-' is stdin")
        ->required();
    command
        ->add_option("--direction", arguments->direction,
                     "The side that sent the bytes; a frame from the other side then counts as damage")
        ->check(CLI::IsMember({"client", "server"}).description(""))
        ->type_name("client|server");
    command->add_flag("--from-hex", arguments->from_hex,
                      "Read the file as hex digits, ignoring whitespace and comments after '#'");
    command->footer(
        "Each line shows a frame's offset, type, payload size and fields. A summary follows. Exits with 1 if\n"
        "the capture is damaged.\n"
        "Examples:\n"
        "  millrace wire-check capture.bin --direction client\n"
        "  echo 'ffffff81 00000008 00000010 00000005' | millrace wire-check - --from-hex");
    command->callback(
        [&line, arguments] { line.action = [&line, arguments] { return wire_check(line, *arguments); }; });
}

}  // namespace millrace::cli
