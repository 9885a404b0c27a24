// SPDX-License-Identifier: Apache-2.0
//
// millrace stream heatmap: a stream's load by key range and time.
#include <algorithm>
#include <optional>

#include <CLI/CLI.hpp>

#include "cli/commands.h"
#include "cli/controller_call.h"
#include "cli/input/stream_place.h"
#include "cli/render/heatmap_view.h"
#include "cli/render/saved_file.h"
#include "cli/terminal.h"
#include "server/frontend/stream_json.h"
#include "server/os/clocks.h"
#include "server/os/files.h"
#include "server/os/machine.h"
#include "server/os/output.h"

namespace millrace::cli {
namespace {

struct HeatmapArguments {
    std::string stream;
    std::optional<std::string> svg;
    std::optional<std::string> since;
    std::string per = "segment";
};

bool output_takes_colour() {
    return is_terminal(kStandardOutput) && std::ranges::none_of(environment_variables(), [](const auto& variable) {
               const auto& [name, value] = variable;
               return (name == "NO_COLOR" && !value.empty()) || (name == "TERM" && value == "dumb");
           });
}

Result<HeatmapView> fetch_heatmap(const CommandLine& line, const StreamName& name, StreamManager& streams) {
    MR_TRY(const StreamConfig config, streams.configuration(name));
    const std::string request = encode(cluster::HeatmapRequest{.stream = name});
    // The first writes take a moment to reach the controller, and `write && heatmap` should show them.
    const std::int64_t give_up_ns = now_ns() + 3'000'000'000;
    cluster::Heatmap heatmap;
    while (true) {
        MR_TRY(const std::string reply, call_controller(line, proto::kHeatmapMethod, request, "heatmap"));
        MR_TRY(heatmap, cluster::decode_heatmap(reply));
        if (!heatmap.columns.empty() || now_ns() >= give_up_ns) break;
        sleep_until_ns(now_ns() + 250'000'000);
    }
    return HeatmapView{.title = name.to_string(), .columns = std::move(heatmap.columns), .policy = config.scaling};
}

Result<void> save_svg(const std::string& path, const HeatmapView& view) {
    if (path == "-") return write_all(kStandardOutput, draw_heatmap_svg(view));
    MR_TRY(SavedFile file, SavedFile::open(path));
    return file.save(draw_heatmap_svg(view));
}

int print_heatmap(const CommandLine& line, const HeatmapArguments& arguments, const StreamName& name,
                  const HeatmapView& view) {
    const bool idle = view.columns.empty();
    const std::string no_load = "no load recorded for " + view.title + (arguments.since ? " in that period" : "") +
                                ". The history starts with the first write after the controller starts";
    if (arguments.svg) {
        if (idle) return fail(line, {ErrorCode::kFailedPrecondition, no_load});
        if (const auto saved = save_svg(*arguments.svg, view); !saved)
            return fail(line, Error{saved.error()}.while_doing("--svg"));
        if (!line.json()) return kDone;
    }
    if (line.json()) return print_line(line, server::heatmap_json(name, view.policy, view.columns)) ? kDone : kFailed;
    const TerminalSize size = terminal_size(kStandardOutput);
    const HeatmapFrame frame{
        .columns = size.columns, .lines = size.lines, .unicode = locale_is_utf8(), .colour = output_takes_colour()};
    return print_line(line, idle ? no_load : draw_heatmap_text(view, frame)) ? kDone : kFailed;
}

int show_heatmap(const CommandLine& line, const HeatmapArguments& arguments) {
    if (arguments.svg == "") return fail_usage(line, {ErrorCode::kInvalidArgument, "--svg names no file"});
    if (arguments.svg == "-" && line.json()) {
        return fail_usage(line, {ErrorCode::kInvalidArgument, "--svg - and --output json exclude each other"});
    }
    std::int64_t since_ms = 0;
    if (arguments.since) {
        const auto since = parse_time_option(line, "--since", *arguments.since);
        if (!since) return fail_usage(line, since.error());
        since_ms = since->time_since_epoch() / std::chrono::milliseconds{1};
    }
    return with_stream(line, arguments.stream, [&](const StreamName& name, StreamManager& streams) {
        auto view = fetch_heatmap(line, name, streams);
        if (!view) return fail(line, view.error());
        view->per_keys = arguments.per == "keys";
        clip_columns(view->columns, since_ms);
        return print_heatmap(line, arguments, name, *view);
    });
}

}  // namespace

void add_stream_heatmap_command(CLI::App& stream, CommandLine& line) {
    const auto arguments = std::make_shared<HeatmapArguments>();
    CLI::App* command = stream.add_subcommand("heatmap", "Draw a stream's load by key range and time");
    command->add_option("SCOPE/STREAM", arguments->stream, "The stream")->required();
    add_text_option(*command, "--svg", arguments->svg, "Write the picture to this SVG file instead; - means stdout")
        ->type_name("FILE");
    add_text_option(*command, "--since", arguments->since, "Show only the load since this age or time, such as 10m")
        ->type_name("AGE|TIME");
    command
        ->add_option(
            "--per", arguments->per,
            "Colour by the rate per segment, which scaling evens out, or per 1% of the keys, which shows hot ranges")
        ->check(CLI::IsMember({"segment", "keys"}).description(""))
        ->type_name("segment|keys")
        ->capture_default_str();
    add_client_options(*command, line);
    command->footer(
        "Keys run from top to bottom, time from left to right. Rates have the unit of the stream's scaling\n"
        "policy, or events/s. Beyond 64 segments, neighbours share a band. The controller keeps up to a day of\n"
        "history in memory and loses it at a restart. With NO_COLOR or without a terminal, shades replace colours.\n"
        "Examples:\n"
        "  millrace stream heatmap logs/web --since 10m\n"
        "  millrace stream heatmap logs/web --svg web.svg");
    command->callback(
        [&line, arguments] { line.action = [&line, arguments] { return show_heatmap(line, *arguments); }; });
}

}  // namespace millrace::cli
