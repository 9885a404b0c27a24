// SPDX-License-Identifier: Apache-2.0
//
// millrace group skip: takes one event away from a reader group, and prints it.
#include <algorithm>

#include <CLI/CLI.hpp>

#include "cli/commands.h"
#include "cli/commands/kafka_group.h"
#include "cli/input/arguments.h"
#include "cli/render/event_printer.h"
#include "cli/transfer/group_read.h"
#include "client/core_of.h"
#include "client/group/skips.h"
#include "common/base/text.h"
#include "common/model/segment_words.h"

namespace millrace::cli {
namespace {

struct SkipArguments {
    std::string group;
    std::string event;
    std::optional<std::string> stream;
};

Result<Event> fetch_event(Client& client, const StreamName& stream, SegmentId segment, std::int64_t offset) {
    const Error none{ErrorCode::kNotFound, "no event begins at offset " + std::to_string(offset) + " of " +
                                               spell_segment(stream, segment) + "; 'millrace read --segment " +
                                               spell_segment(segment) + " --output json' shows the offsets"};
    MR_TRY(const std::vector<BatchRange> ranges, client.batch_ranges(stream));
    const auto range = std::ranges::find(ranges, segment, &BatchRange::segment);
    if (range == ranges.end() || offset < range->begin || offset >= range->end) return none;
    const auto reader = client.create_batch_reader({stream, segment, offset, range->end});
    if (!reader) return reader.error().is(ErrorCode::kFailedPrecondition) ? none : reader.error();
    while (true) {
        MR_TRY(EventReader::Next next, (*reader)->next(std::chrono::seconds{1}));
        if (next.outcome == EventReader::Outcome::kTimedOut) continue;
        if (next.outcome != EventReader::Outcome::kEvent || next.event.offset != offset) return none;
        return std::move(next.event);
    }
}

Error explain_missing(const CommandLine& line, const std::string& name, const Error& error) {
    const auto other = error.is(ErrorCode::kNotFound) ? describe_kafka_group(line, name) : error;
    if (!other) return error;
    return {ErrorCode::kFailedPrecondition,
            name + (other->type() == "share"
                        ? " is a queue, which gives up a record that a worker rejects or that fails too often. To keep "
                          "such records, run 'millrace group update " +
                              name + " --dead-letters TOPIC'"
                        : " is a Kafka group. Stop its consumers, and move its offset with Kafka's tools")};
}

int skip_in_group(const CommandLine& line, const SkipArguments& arguments) {
    std::string_view rest = arguments.event;
    const auto segment = parse_segment_id(take_until(rest, '@'));
    const auto offset = parse_number<std::int64_t>(rest);
    if (!segment || !offset || *offset < 0)
        return fail_usage(
            line, {ErrorCode::kInvalidArgument, "'" + arguments.event + "' is not SEGMENT@OFFSET, such as 0.1@4096"});
    const auto group = parse_group_name(arguments.group);
    const auto client = group ? connect(line) : group.error();
    if (!client) return fail_usage(line, client.error());
    const auto config = (*client)->groups().configuration(*group);
    if (!config) return fail(line, explain_missing(line, arguments.group, config.error()));
    if (!arguments.stream && config->streams.size() > 1)
        return fail_usage(line,
                          {ErrorCode::kInvalidArgument, "the group reads several streams; name one with --stream"});
    const std::string text = arguments.stream.value_or(config->streams.at(0).stream.to_string());
    const auto stream = parse_stream_name(line, text.find('/') == std::string::npos ? group->scope + "/" + text : text);
    if (!stream) return fail_usage(line, stream.error());
    const auto event = fetch_event(**client, *stream, *segment, *offset);
    if (!event) return fail(line, event.error());
    const auto is_new = client::call_core<bool>(
        **client, [&](client::ClientCore& core) { return client::group::skip_event(core, *group, *stream, *event); });
    if (!is_new) return fail(line, is_new.error());
    remark(line, "group " + group->to_string() + (*is_new ? " skips" : " already skips") + " the event at offset " +
                     std::to_string(*offset) + " of " + spell_segment(*stream, *segment));
    std::string printed;
    append_event(printed, line.json() ? EventFormat::kJson : EventFormat::kLines, *event, &*stream);
    printed.pop_back();
    return report_done(line, printed);
}

}  // namespace

void add_group_skip_command(CLI::App& group, CommandLine& line) {
    const auto arguments = std::make_shared<SkipArguments>();
    CLI::App* command = group.add_subcommand("skip", "Make a reader group pass one event, and print that event");
    command->add_option("SCOPE/GROUP", arguments->group, "The group")->required();
    command
        ->add_option("SEGMENT@OFFSET", arguments->event,
                     "The event, as its reader or 'millrace read --output json' names it")
        ->required();
    add_text_option(*command, "--stream", arguments->stream, "The event's stream, if the group reads several")
        ->type_name("STREAM");
    add_client_options(*command, line);
    command->footer(
        "The readers may run, and still get all events before and after it. A repeated command changes nothing, and a\n"
        "reset forgets the skip. Pravega's readers pass the event only if the group stands at it and no reader holds "
        "its segment.\n"
        "Examples:\n  millrace group skip logs/indexer 0.1@4096 >> skipped");
    command->callback(
        [&line, arguments] { line.action = [&line, arguments] { return skip_in_group(line, *arguments); }; });
}

}  // namespace millrace::cli
