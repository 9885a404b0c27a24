// SPDX-License-Identifier: Apache-2.0
//
// millrace stream create|list|describe|update|scale|truncate|seal|delete
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/commands/confirmation.h"
#include "cli/commands/listing.h"
#include "cli/commands/stream_policy.h"
#include "cli/commands/stream_scale.h"
#include "cli/commands/stream_topic.h"
#include "cli/commands/stream_truncate.h"
#include "cli/controller_call.h"
#include "cli/input/arguments.h"
#include "cli/input/stream_place.h"
#include "cli/render/heatmap_view.h"
#include "cli/render/text_table.h"
#include "cli/terminal.h"
#include "common/base/error_reasons.h"
#include "common/base/text.h"
#include "common/model/segment_words.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"
#include "server/frontend/previews.h"
#include "server/frontend/stream_json.h"
#include "server/os/files.h"
#include "server/os/wall_time.h"

namespace millrace::cli {
namespace {

using Json = nlohmann::ordered_json;

struct ScaleWords {
    std::size_t segments = 0;  // 0: not given
    std::optional<std::string> split;
    std::size_t into = 2;
    std::optional<std::string> merge;
    std::optional<std::string> seal;
    std::string ranges;
};

struct StreamArguments {
    std::string stream;
    ListWords list;
    std::int32_t segments = 1;
    ScaleWords scale;
    std::string at;
    PolicyWords policy;
    TopicWords topic;
    bool if_not_exists = false;
    bool seals_first = false;
    bool with_storage = false;
    bool with_rates = false;
};

int print_done(const CommandLine& line, const StreamName& name, const char* what) {
    const std::string text = line.json() ? Json{{"scope", name.scope}, {"stream", name.stream}, {what, true}}.dump()
                                         : "stream " + name.to_string() + " " + what;
    return report_done(line, text);
}

int create_stream(const CommandLine& line, const StreamArguments& arguments) {
    const auto config = apply(arguments.policy, {.min_segments = arguments.segments});
    if (!config) return fail_usage(line, config.error());
    for (const std::string& doubt : doubtful_amounts(arguments.policy, config->retention)) remark(line, doubt);
    if (arguments.topic.partitions != 0)
        return create_topic(line, arguments.stream, arguments.topic, *config, arguments.if_not_exists);
    if (const auto legal = StreamName::parse(arguments.stream); !legal) return fail_usage(line, legal.error());
    return with_stream(line, arguments.stream, [&](const StreamName& name, StreamManager& streams) {
        const auto created = streams.create_stream(name, *config);
        if (!created) return fail(line, created.error());
        if (!*created && !arguments.if_not_exists) {
            return fail(line, {ErrorCode::kAlreadyExists, "stream '" + name.to_string() + "' exists already"});
        }
        if (line.json()) {
            const Json json{{"scope", name.scope}, {"stream", name.stream}, {"created", *created}};
            return report_done(line, json.dump());
        }
        return report_done(line, "stream " + name.to_string() + (*created ? " created" : " exists already"));
    });
}

int list_streams(const CommandLine& line, const StreamArguments& arguments) {
    if (arguments.list.wants_details(line)) return list_streams_in_detail(line, arguments.list);
    const std::string& scope = *arguments.list.scope;
    if (auto legal = check_internal_name("scope", scope); !legal) return fail_usage(line, legal.error());
    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    const auto streams = (*client)->streams().list_streams(scope);
    if (!streams) return fail(line, streams.error());
    if (line.json()) {
        return print_line(line, Json{{"scope", scope}, {"streams", *streams}}.dump()) ? kDone : kFailed;
    }
    return streams->empty() || print_line(line, join(*streams, "\n")) ? kDone : kFailed;
}

// Scripts rely on the other layout, which has exact numbers and the id first.
bool describes_for_person(const CommandLine& line) { return !line.json() && is_terminal(kStandardOutput); }

std::string segment_table(const std::vector<SegmentDescription>& segments, bool for_person,
                          server::SegmentRates rates) {
    std::vector<std::vector<std::string>> rows{{"ID", "EPOCH.NUMBER", "MIN_KEY", "MAX_KEY", "START", "LENGTH"}};
    if (for_person) rows = {{"SEGMENT", "MIN_KEY", "MAX_KEY", "START", "LENGTH", "SIZE"}};
    if (rates) rows[0].insert(rows[0].end(), {"EVENTS/S", "BYTES/S", "LOAD"});
    for (const SegmentDescription& segment : segments) {
        std::vector<std::string> row{spell_segment(segment.id), spell_exactly(segment.range.low),
                                     spell_exactly(segment.range.high), std::to_string(segment.start_offset),
                                     std::to_string(segment.length)};
        if (for_person) {
            row.push_back(rounded_size(static_cast<double>(segment.length - segment.start_offset)));
        } else {
            row.insert(row.begin(), std::to_string(segment.id.value));
        }
        if (rates) {
            const auto& [id, events, bytes, hot] = (*rates)[segment.id];
            row.insert(row.end(), {short_number(events), for_person ? rounded_size(bytes) : short_number(bytes),
                                   hot ? "hot" : "-"});
        }
        rows.push_back(std::move(row));
    }
    return format_table(rows);
}

int print_description(const CommandLine& line, const StreamName& name, const StreamDescription& stream,
                      const std::optional<StreamStorage>& storage = std::nullopt, const std::string& copy_of = "",
                      const server::SegmentRates& rates = std::nullopt) {
    if (line.json()) {
        std::string text = server::description_json(name, stream, storage, rates);
        if (!copy_of.empty()) {
            Json json = Json::parse(text);
            json["copy_of"] = copy_of;
            text = json.dump(2, ' ', false, Json::error_handler_t::replace);
        }
        return print_line(line, text) ? kDone : kFailed;
    }
    const bool for_person = describes_for_person(line);
    const std::string state = stream.sealed ? "sealed" : "active";
    const std::int64_t writer_timeout_ms = stream.config.writer_timeout ? stream.config.writer_timeout->count() : 0;
    std::string text =
        name.to_string() + ": " + state + ", epoch " + std::to_string(stream.epoch.number()) + ", " +
        std::to_string(stream.segments.size()) + " segments, at least " + std::to_string(stream.config.min_segments) +
        ", " + spelled(stream.config.scaling) + ", " +
        (stream.topic && stream.config.retention.by != RetentionPolicy::By::kNothing
             ? spelled(limits_in({stream.topic->settings.begin(), stream.topic->settings.end()}), for_person)
             : spelled(stream.config.retention, for_person));
    if (writer_timeout_ms != 0) text += ", writer timeout " + std::to_string(writer_timeout_ms) + " ms";
    if (!copy_of.empty()) text += "\nmirrors " + copy_of + ", and refuses writers until 'millrace mirror --finish'";
    if (storage && storage->containers == 0) {
        text += for_person ? "\nstored: " + rounded_size(static_cast<double>(storage->live_bytes))
                           : "\nstorage: " + std::to_string(storage->live_bytes) + " live bytes";
    } else if (storage && for_person) {
        text += "\nstored: " + rounded_size(static_cast<double>(storage->live_bytes)) + "; its containers have " +
                rounded_size(static_cast<double>(storage->container_live_bytes)) + " live and " +
                rounded_size(static_cast<double>(storage->container_dead_bytes)) +
                " dead in long-term storage, which take " +
                rounded_size(static_cast<double>(storage->container_stored_bytes));
    } else if (storage) {
        text += "\nstorage: " + std::to_string(storage->live_bytes) + " live bytes; in " +
                counted(static_cast<std::uint64_t>(storage->containers), "shared container") + ", " +
                std::to_string(storage->container_live_bytes) + " live and " +
                std::to_string(storage->container_dead_bytes) + " dead bytes of long-term storage, which take " +
                std::to_string(storage->container_stored_bytes) + " bytes";
    }
    if (!stream.segments.empty()) text += "\n" + segment_table(stream.segments, for_person, rates);
    if (stream.topic) text += "\n" + spelled(*stream.topic, stream.segments);
    return print_line(line, text) ? kDone : kFailed;
}

// Empty unless the stream is a copy that is not finished.
Result<std::string> source_of_copy(const CommandLine& line, const StreamName& name) {
    namespace api = io::pravega::controller::stream::api::grpc::v1;
    api::StreamInfo request;
    request.set_scope(name.scope);
    request.set_stream(name.stream);
    request.set_accessoperation(api::StreamInfo::READ);
    MR_TRY(const auto config, call_controller(line, proto::kGetStreamConfigurationMethod, request, "configuration"));
    return config.copy_of();
}

int describe_stream(const CommandLine& line, const StreamArguments& arguments) {
    return with_stream(line, arguments.stream, [&](const StreamName& name, StreamManager& streams) {
        const auto description = streams.describe(name);
        if (!description) return fail(line, description.error());
        std::optional<StreamStorage> stored;
        if (arguments.with_storage || describes_for_person(line)) {
            const auto storage = streams.storage(name);
            if (!storage && arguments.with_storage) return fail(line, storage.error());
            if (storage) stored = *storage;
        }
        server::SegmentRates rates;
        if (arguments.with_rates || describes_for_person(line)) {
            const auto reply = call_controller(line, proto::kRatesMethod,
                                               encode(cluster::RatesRequest{.stream = name.to_string()}), "rates");
            const auto known = reply ? cluster::decode_segment_rates(*reply, name) : reply.error();
            if (!known && arguments.with_rates) return fail(line, known.error());
            if (known && (arguments.with_rates || !known->empty())) rates = *known;
        }
        const Result<std::string> source = source_of_copy(line, name);
        return print_description(line, name, *description, stored, source ? *source : "", rates);
    });
}

Result<ScaleRequest> parse_scale(const ScaleWords& words) {
    using enum ScaleRequest::Kind;
    if (words.segments != 0) return ScaleRequest{.kind = kEven, .parts = words.segments};
    if (!words.split && !words.merge && !words.seal) {
        return Error{ErrorCode::kInvalidArgument, "give --segments, --split, --merge, or --seal with --ranges"};
    }
    MR_TRY(const std::vector<SegmentId> segments, parse_segment_ids(words.split   ? *words.split
                                                                    : words.merge ? *words.merge
                                                                                  : *words.seal));
    if (words.split) return ScaleRequest{.kind = kSplit, .segments = segments, .parts = words.into};
    if (words.merge) {
        if (segments.size() < 2) return Error{ErrorCode::kInvalidArgument, "--merge needs two or more segments"};
        return ScaleRequest{.kind = kMerge, .segments = segments};
    }
    MR_TRY(std::vector<KeyRange> ranges, parse_key_ranges(words.ranges));
    return ScaleRequest{.kind = kRanges, .segments = segments, .ranges = std::move(ranges)};
}

Result<void> carry_out_scale(const StreamName& name, StreamManager& streams, const ScaleRequest& request) {
    MR_TRY(StreamDescription stream, streams.describe(name));
    // For a manual stream, the number of segments is also the minimum.
    if (request.kind == ScaleRequest::Kind::kEven && !stream.sealed &&
        stream.config.scaling.by == ScalingPolicy::By::kHand) {
        MR_TRY_VOID(streams.change_configuration(name, [&](StreamConfig& config) -> Result<void> {
            config.min_segments = static_cast<std::int32_t>(request.parts);
            return ok();
        }));
        MR_TRY(stream, streams.describe(name));
    }
    MR_TRY(const ScaleStep step, plan_scale(name, stream, request));
    return step.sealed.empty() ? ok() : streams.scale(name, step.sealed, step.ranges);
}

int scale_stream(const CommandLine& line, const StreamArguments& arguments) {
    const auto request = parse_scale(arguments.scale);
    if (!request) return fail_usage(line, request.error());
    return with_stream(line, arguments.stream, [&](const StreamName& name, StreamManager& streams) {
        if (const auto scaled = carry_out_scale(name, streams, *request); !scaled) return fail(line, scaled.error());
        if (standard_output_closed()) return kDone;
        const auto description = streams.describe(name);
        if (!description) return fail(line, description.error());
        return print_description(line, name, *description);
    });
}

// `planned` is what the words make of a recent configuration.
Result<void> update_policy(const StreamName& name, StreamManager& streams, const PolicyWords& words,
                           const StreamConfig& planned, bool is_preview) {
    if (words.empty()) return ok();
    MR_TRY_VOID(streams.change_configuration(name, [&](StreamConfig& config) -> Result<void> {
        MR_TRY(config, apply(words, config));
        return ok();
    }));
    if (is_preview || !words.min_segments || planned.scaling.by != ScalingPolicy::By::kHand) return ok();
    // The server takes a repeated minimum for no change, but the user has asked for exactly so many segments.
    MR_TRY(const StreamDescription stream, streams.describe(name));
    const auto count = static_cast<std::size_t>(*words.min_segments);
    if (stream.segments.size() == count) return ok();
    return carry_out_scale(name, streams, {.kind = ScaleRequest::Kind::kEven, .parts = count});
}

int update_stream(const CommandLine& line, const StreamArguments& arguments) {
    const auto settings = parse_settings(arguments.topic);
    if (!settings) return fail_usage(line, settings.error());
    if (!arguments.policy.empty() && !settings->empty()) {
        return fail_usage(line,
                          {ErrorCode::kInvalidArgument, "--set and --unset go with no other change; run two commands"});
    }
    const bool has_partitions = arguments.topic.partitions != 0;
    if (has_partitions && !(arguments.policy.empty() && settings->empty()))
        return fail_usage(line,
                          {ErrorCode::kInvalidArgument, "--partitions goes with no other change; run two commands"});
    if (arguments.policy.empty() && settings->empty() && !has_partitions) {
        return fail_usage(line, {ErrorCode::kInvalidArgument, "nothing to change; give at least one option"});
    }
    return with_stream(line, arguments.stream, [&](const StreamName& name, Client& client) -> int {
        StreamManager& streams = client.streams();
        auto before = streams.configuration(name);
        if (!before) return fail(line, before.error());
        PolicyWords words = arguments.policy;
        const bool names_limits = words.retention || words.keep_at_least || words.keep_at_most;
        const auto topic = names_limits ? streams.topic_name(name) : std::string{};
        if (!topic) return fail(line, topic.error());
        if (!topic->empty()) before->retention = policy_to_change(words, before->retention);
        const auto config = apply(words, *before);
        if (!config) return fail_usage(line, config.error());
        for (const std::string& doubt : doubtful_amounts(words, config->retention)) remark(line, doubt);
        const auto change = [&](Review& review) -> Result<void> {
            TopicSettingChanges changes = *settings;
            for (const auto& [limit, value] : limit_changes(words, config->retention))
                changes[limit] = value.value_or("-1");
            MR_TRY_VOID(await(review, server::review_limits(review, name, config->retention, changes)));
            if (!settings->empty()) return streams.change_topic_settings(name, *settings);
            PolicyWords rest = words;
            if (!topic->empty()) {
                MR_TRY_VOID(change_limits(line, review, name, streams, words, config->retention));
                rest.retention = rest.keep_at_least = rest.keep_at_most = std::nullopt;
            }
            return update_policy(name, streams, rest, *config, review.is_preview());
        };
        if (const auto code = has_partitions ? set_partitions(line, name, client, arguments.topic)
                                             : confirm_change(line, client, arguments.topic.confirmation, change))
            return *code;
        if (standard_output_closed()) return kDone;
        const auto description = streams.describe(name);
        if (!description) return fail(line, description.error());
        return print_description(line, name, *description);
    });
}

Result<StreamPlace> parse_truncation(const CommandLine& line, const std::string& text, const StreamName& stream) {
    // A mistyped year must not delete every event.
    if (const auto time = parse_time(text, instant_now()); time && time->time > instant_now())
        return Error{ErrorCode::kInvalidArgument, "--at " + text + " is in the future; --at tail deletes all events"};
    if (text == "head") return Error{ErrorCode::kInvalidArgument, "--at: 'head' is not a position to truncate at"};
    return parse_place(line, "--at", text, stream);
}

int truncate_stream(const CommandLine& line, const StreamArguments& arguments) {
    return with_stream(line, arguments.stream, [&](const StreamName& name, Client& client) -> int {
        const auto place = parse_truncation(line, arguments.at, name);
        if (!place) return fail_usage(line, place.error());
        Position position;
        if (const auto code = truncate_at(line, name, client, *place, arguments.topic.confirmation, position))
            return *code;
        const std::string head = position.to_string();
        const std::string text =
            line.json()
                ? Json{{"scope", name.scope}, {"stream", name.stream}, {"truncated", true}, {"head", head}}.dump()
                : "stream " + name.to_string() + " truncated, begins at " + head;
        return report_done(line, text);
    });
}

int seal_stream(const CommandLine& line, const StreamArguments& arguments) {
    return with_stream(line, arguments.stream, [&](const StreamName& name, StreamManager& streams) {
        if (const auto sealed = streams.seal(name); !sealed) return fail(line, sealed.error());
        return print_done(line, name, "sealed");
    });
}

int delete_stream(const CommandLine& line, const StreamArguments& arguments) {
    return with_stream(line, arguments.stream, [&](const StreamName& name, Client& client) {
        const auto remove = [&](Review& review) -> Result<void> {
            const Result<void> removed = await(review, server::delete_stream(review, name, arguments.seals_first));
            if (removed || !removed.error().is(ErrorReason::kNotSealed)) return removed;
            return Error{removed.error().code(), removed.error().detail() + ", or add --seal"};
        };
        const std::optional<int> code = confirm_change(line, client, arguments.topic.confirmation, remove);
        return code ? *code : print_done(line, name, "deleted");
    });
}

void add_scale_options(CLI::App& command, ScaleWords& words) {
    CLI::Option* segments = command
                                .add_option("--segments", words.segments,
                                            "Divide the keys evenly among N segments. Without a scaling policy, N "
                                            "also becomes the stream's minimum")
                                ->check(CLI::Range(1, kStreamSegmentsMax))
                                ->type_name("N");
    CLI::Option* split =
        add_text_option(command, "--split", words.split, "Split each of these segments into even parts")
            ->type_name("ID,...")
            ->excludes(segments);
    command.add_option("--into", words.into, "Number of parts for --split")
        ->check(CLI::Range(2, kStreamSegmentsMax))
        ->type_name("N")
        ->capture_default_str()
        ->needs(split);
    CLI::Option* merge = add_text_option(command, "--merge", words.merge, "Merge these neighbouring segments into one")
                             ->type_name("ID,...")
                             ->excludes(segments, split);
    CLI::Option* seal = add_text_option(command, "--seal", words.seal, "Segments to replace by those of --ranges")
                            ->type_name("ID,...")
                            ->excludes(segments, split, merge);
    seal->needs(command.add_option("--ranges", words.ranges, "Key ranges of the new segments")
                    ->type_name("LOW-HIGH,...")
                    ->needs(seal));
}

}  // namespace

void add_stream_commands(CLI::App& root, CommandLine& line) {
    CLI::App* stream =
        root.add_subcommand("stream", "Create, inspect, update, scale, truncate, seal and delete streams");
    stream->require_subcommand(1);
    const auto arguments = std::make_shared<StreamArguments>();

    const auto add = [&](const char* name, const char* about, const char* footer,
                         int (*act)(const CommandLine&, const StreamArguments&)) {
        CLI::App* command = stream->add_subcommand(name, about);
        if (act != list_streams) command->add_option("SCOPE/STREAM", arguments->stream, "The stream")->required();
        add_client_options(*command, line);
        command->footer(footer);
        command->callback(
            [&line, arguments, act] { line.action = [&line, arguments, act] { return act(line, *arguments); }; });
        return command;
    };

    CLI::App* create = add("create", "Create a stream in an existing scope",
                           "Examples:\n  millrace stream create logs/dpkg --segments 4\n"
                           "  millrace stream create logs/web --target-rate 1000events/s --retention 7d\n"
                           "  millrace stream create kafka/orders --partitions 4",
                           create_stream);
    create
        ->add_option("--segments", arguments->segments,
                     "Initial number of segments, and the minimum that scaling keeps")
        ->check(CLI::Range(1, kStreamSegmentsMax))
        ->capture_default_str();
    create->add_flag("--if-not-exists", arguments->if_not_exists,
                     "Succeed if the stream already exists, and leave it unchanged");

    add_policy_options(*create, arguments->policy);
    add_topic_creation_options(*create, arguments->topic);

    CLI::App* list = add("list", "List streams with their segments and sizes",
                         "Examples:\n  millrace stream list\n  millrace stream list logs --output json", list_streams);
    add_text_option(*list, "SCOPE", arguments->list.scope, "List only this scope");
    add_long_flag(*list, arguments->list);
    CLI::App* describe = add("describe", "Show a stream's state, size and segments",
                             "Examples:\n  millrace stream describe logs/dpkg\n"
                             "  millrace stream describe logs/dpkg --output json | jq '.segments[].id'",
                             describe_stream);
    describe->add_flag("--rates", arguments->with_rates,
                       "Show each segment's write rate, and mark a hot one, also in a pipe, a file or JSON");
    describe->add_flag(
        "--storage", arguments->with_storage,
        "Show live and dead bytes also in a pipe, a file or JSON; asks every segment that the stream keeps");

    CLI::App* scale =
        add("scale", "Change the number of segments, or split or merge some of them",
            "Name a segment by its id or as EPOCH.NUMBER, as 'millrace stream describe' shows it. No scale may leave\n"
            "fewer segments than the stream's minimum, which 'millrace stream update --min-segments' changes.\n"
            "If the stream has a scaling policy, the server later merges segments that the load does not need.\n"
            "Examples:\n"
            "  millrace stream scale logs/dpkg --segments 4\n"
            "  millrace stream scale logs/dpkg --split 0.1 --into 3\n"
            "  millrace stream scale logs/dpkg --merge 0.2,0.3\n"
            "  millrace stream scale logs/dpkg --seal 0.0 --ranges 0-0.05,0.05-0.25",
            scale_stream);
    add_scale_options(*scale, arguments->scale);

    CLI::App* update =
        add("update", "Change a stream's configuration; options that you omit keep their values",
            "Without a scaling policy, --min-segments splits or merges the stream to exactly that number, and so\n"
            "does the end of a policy. With a policy, the server adds segments if there are fewer than the minimum,\n"
            "splits busy segments and merges idle ones. With a retention policy, it deletes the oldest events\n"
            "automatically unless the stream is sealed. The command prints the stream's description.\n"
            "Examples:\n"
            "  millrace stream update logs/dpkg --min-segments 8\n"
            "  millrace stream update logs/dpkg --target-rate 5MiB/s\n"
            "  millrace stream update logs/dpkg --keep-at-least 7d --keep-at-most 30d\n"
            "  millrace stream update logs/dpkg --partitions 1",
            update_stream);
    update
        ->add_option("--min-segments", arguments->policy.min_segments, "Minimum number of segments that scaling keeps")
        ->check(CLI::Range(1, kStreamSegmentsMax))
        ->type_name("N");
    add_policy_options(*update, arguments->policy);
    add_topic_update_options(*update, arguments->topic);

    CLI::App* truncate =
        add("truncate", "Permanently delete the events before a position",
            "The server frees the space and deletes fully truncated segments. Readers that have not reached the\n"
            "position skip to it.\n"
            "'millrace stream describe' shows where the remaining segments begin (START).\n"
            "Examples:\n"
            "  Everything that was read so far:\n"
            "    millrace read logs/dpkg --save-position here > file && millrace stream truncate logs/dpkg --at @here\n"
            "  Everything:\n"
            "    millrace stream truncate logs/dpkg --at tail",
            truncate_stream);
    truncate
        ->add_option("--at", arguments->at,
                     "New start of the stream. @FILE loads a position that 'millrace read' saved, and "
                     "'millrace read --help' explains times")
        ->required()
        ->type_name("tail|TIME|POSITION|@FILE");

    add("seal", "Seal a stream: it accepts no more events but stays readable",
        "Examples:\n  millrace stream seal logs/dpkg", seal_stream);
    CLI::App* remove = add("delete", "Delete a stream and its events; it must be sealed unless you give --seal",
                           "Examples:\n  millrace stream delete logs/dpkg --seal", delete_stream);
    remove->add_flag("--seal", arguments->seals_first, "Seal the stream first; its writers fail");
    for (CLI::App* command : {truncate, remove}) add_confirmation_options(*command, arguments->topic.confirmation);
    add_stream_epochs_command(*stream, line);
    add_stream_heatmap_command(*stream, line);
    add_stream_key_commands(*stream, line);
}

}  // namespace millrace::cli
