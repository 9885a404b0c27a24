// SPDX-License-Identifier: Apache-2.0
//
// millrace stream epochs: how a stream was split and merged, as a picture or as JSON.
#include <limits>
#include <memory>
#include <string>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/render/epoch_picture.h"
#include "cli/terminal.h"
#include "server/os/files.h"

namespace millrace::cli {
namespace {

using EpochsJson = nlohmann::ordered_json;

struct EpochsArguments {
    std::string stream;
    std::size_t last = 0;  // 0 means all epochs for JSON, and as many as fit for a picture
};

std::string epochs_json(const StreamName& name, bool sealed, const std::vector<EpochDescription>& epochs) {
    EpochsJson list = EpochsJson::array();
    for (const EpochDescription& epoch : epochs) {
        EpochsJson segments = EpochsJson::array();
        for (const EpochSegment& segment : epoch.segments) {
            segments.push_back(
                {{"id", segment.id.value}, {"min_key", segment.range.low}, {"max_key", segment.range.high}});
        }
        list.push_back({{"epoch", epoch.epoch.number()}, {"segments", std::move(segments)}});
    }
    return EpochsJson{
        {"scope", name.scope}, {"stream", name.stream}, {"state", sealed ? "sealed" : "active"}, {"epochs", list}}
        .dump(2);
}

int show_epochs(const CommandLine& line, const EpochsArguments& arguments) {
    return with_stream(line, arguments.stream, [&](const StreamName& name, StreamManager& streams) {
        const auto description = streams.describe(name);
        if (!description) return fail(line, description.error());
        const TerminalSize terminal = terminal_size(kStandardOutput);
        // The minimum column width, which limits how many epochs can fit.
        constexpr std::size_t kColumnLeast = 4;
        std::size_t at_most =
            line.json() ? std::numeric_limits<std::size_t>::max() : terminal.columns / kColumnLeast + 1;
        if (arguments.last > 0) at_most = std::min(at_most, arguments.last);
        const auto epochs = streams.epochs(name, at_most);
        if (!epochs) return fail(line, epochs.error());
        if (line.json()) return print_line(line, epochs_json(name, description->sealed, *epochs)) ? kDone : kFailed;
        const PictureFrame frame{.columns = terminal.columns,
                                 .lines = terminal.lines,
                                 .unicode = locale_is_utf8(),
                                 .sealed = description->sealed};
        const std::string head = name.to_string() + ": " + (description->sealed ? "sealed" : "active") + ", epoch " +
                                 std::to_string(description->epoch.number());
        if (epochs->empty())
            return fail(line, {ErrorCode::kNotFound, "the controller knows no epoch of " + name.to_string()});
        return print_line(line, head + "\n" + draw_epochs(*epochs, frame)) ? kDone : kFailed;
    });
}

}  // namespace

void add_stream_epochs_command(CLI::App& stream, CommandLine& line) {
    const auto arguments = std::make_shared<EpochsArguments>();
    CLI::App* command = stream.add_subcommand("epochs", "Draw how a stream's segments were split and merged");
    command->add_option("SCOPE/STREAM", arguments->stream, "The stream")->required();
    command
        ->add_option("--last", arguments->last,
                     "Show only the newest N epochs; by default, a picture shows as many as fit and JSON shows all")
        ->check(CLI::Range(1, 1'000'000))
        ->type_name("N");
    add_client_options(*command, line);
    command->footer(
        "Keys run from top to bottom, epochs from left to right. Each box is a segment, named EPOCH.NUMBER,\n"
        "and spans the epochs in which the segment accepts events.\n"
        "Examples:\n"
        "  millrace stream epochs logs/dpkg\n"
        "  millrace stream epochs logs/dpkg --last 10 --output json");
    command->callback(
        [&line, arguments] { line.action = [&line, arguments] { return show_epochs(line, *arguments); }; });
}

}  // namespace millrace::cli
