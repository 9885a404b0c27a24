// SPDX-License-Identifier: Apache-2.0
//
// millrace group create|update|list|describe|checkpoint|reset|retry|remove-reader|delete
#include <algorithm>
#include <optional>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/commands/confirmation.h"
#include "cli/commands/group_positions.h"
#include "cli/commands/kafka_group.h"
#include "cli/commands/listing.h"
#include "cli/input/stream_place.h"
#include "cli/render/group_description.h"
#include "cli/render/saved_file.h"
#include "cli/transfer/group_read.h"
#include "client/core_of.h"
#include "client/group/group_admin.h"
#include "client/group/skips.h"
#include "common/base/text.h"
#include "common/config/units.h"
#include "common/model/segment_words.h"
#include "server/frontend/group_json.h"
#include "server/frontend/json_text.h"
#include "server/frontend/previews.h"
#include "server/frontend/state_previews.h"
#include "server/os/clocks.h"
#include "server/os/files.h"
#include "server/rest/group_lag.h"

namespace millrace::cli {
namespace {

struct GroupArguments {
    std::string group;
    ListWords list;
    std::vector<std::string> streams;
    std::vector<std::string> named_streams;
    std::string from = "head";
    std::string reset_to;
    std::string states;
    std::string checkpoint_interval = "30s";
    std::optional<std::string> checkpoint_file;
    std::string name;  // the name of a reader or a checkpoint
    bool subscriber = false;
    bool is_shared = false;
    ShareGroupWords share;
    bool is_kafka = false;
    bool is_not_kafka = false;
    bool if_not_exists = false;
    bool is_forced = false;
    Confirmation confirmation;
};

// The commands on one group. Each returns its exit code.
struct GroupCommand {
    const CommandLine& line;
    const GroupArguments& arguments;
    GroupName name;
    Client& client;

    int create() const {
        const auto interval = config::parse_duration(arguments.checkpoint_interval, config::TimeUnit::kSeconds);
        if (!interval) return fail_usage(line, Error{interval.error()}.while_doing("--checkpoint-interval"));
        GroupConfig config{.streams = {},
                           .checkpoint_interval = std::chrono::ceil<std::chrono::milliseconds>(*interval)};
        if (arguments.subscriber) config.subscription = GroupConfig::Subscription::kReleaseAtCheckpoint;
        for (const std::string& text : arguments.streams) {
            const auto stream = parse_stream(text);
            if (!stream) return fail_usage(line, stream.error());
            config.streams.push_back({*stream});
        }
        const auto place = parse_place(line, "--from", arguments.from, std::nullopt);
        if (!place) return fail_usage(line, place.error());
        if (const int code = set_starts("--from", *place, config); code != kDone) return code;
        const auto created = client.groups().create(name, config);
        if (!created) return fail(line, created.error());
        if (!*created && !arguments.if_not_exists) {
            return fail(line, {ErrorCode::kAlreadyExists, "group '" + name.to_string() + "' exists already"});
        }
        return report(ok(), *created ? "created" : "exists already", {{"created", *created}});
    }

    Result<client::group::PendingSkips> skips_of(const GroupDescription& group) const {
        return client::call_core<client::group::PendingSkips>(
            client, [&](client::ClientCore& core) { return client::group::pending_skips(core, name, group); });
    }

    int describe() const {
        const auto group = client.groups().describe(name);
        if (!group) return fail_or_try_kafka(records::KafkaGroupsRequest::DESCRIBE, group.error());
        const auto lags = client::call_core<std::vector<server::SegmentLag>>(
            client, [&](client::ClientCore& core) { return server::rest::segment_lags(core, *group); });
        if (!lags) return fail(line, lags.error());
        const auto skips = skips_of(*group);
        if (!skips) return fail(line, skips.error());
        std::string text = group_as_tables(name, *group, *lags, unix_now_ms()) + (skips->empty() ? "" : "\n");
        auto json = nlohmann::ordered_json::parse(server::group_as_json(name, *group));
        json["segments"] = to_json(*lags);
        for (const auto& [in, offset] : *skips) {
            text += "\npending skip: offset " + std::to_string(offset) + " of " + spell_segment(in.stream, in.id);
            json["pending_skips"].push_back(
                {{"stream", in.stream.to_string()}, {"id", in.id.value}, {"offset", offset}});
        }
        return print_line(line, line.json() ? server::json_text(json, 2) : text) ? kDone : kFailed;
    }

    int checkpoint() const {
        auto file = SavedFile::open(arguments.checkpoint_file.value_or("/dev/null"));
        if (!file) return fail(line, std::move(file).error().while_doing("--save"));
        const auto taken = client.groups().checkpoint(
            name, arguments.name, std::chrono::ceil<std::chrono::milliseconds>(*line.client.timeout));
        if (!taken) return fail(line, taken.error());
        std::vector<std::string> positions;
        for (const Position& position : taken->positions) positions.push_back(position.to_string());
        return report(file->save(as_text(taken->to_bytes())),
                      "took checkpoint " + taken->name + "\n" + join(positions, "\n"),
                      {{"checkpoint", taken->name}, {"positions", positions}});
    }

    int reset() const {
        if (arguments.reset_to.empty() && !arguments.checkpoint_file) {
            return fail_usage(
                line, {ErrorCode::kInvalidArgument, "say where the group continues, with --to or --checkpoint"});
        }
        GroupManager& groups = client.groups();
        auto config = groups.configuration(name);
        if (!config) return fail_or_try_kafka(records::KafkaGroupsRequest::RESET, config.error());
        if (arguments.checkpoint_file || arguments.reset_to == "checkpoint") {
            if (!arguments.streams.empty())
                return fail_usage(line, {ErrorCode::kInvalidArgument, "--stream does not go with a checkpoint"});
            const auto saved =
                arguments.checkpoint_file ? load_checkpoint(*arguments.checkpoint_file) : groups.last_checkpoint(name);
            if (!saved) return fail(line, saved.error());
            config = client::call_core<GroupConfig>(client, [&](client::ClientCore& core) -> Task<Result<GroupConfig>> {
                client::group::GroupAdmin admin{core};
                co_return co_await admin.config_at(name, *saved);
            });
            return config ? move_to(*config) : fail(line, config.error());
        }
        const bool stays = arguments.reset_to == "current";
        const auto place = parse_place(line, "--to", stays ? "head" : arguments.reset_to, std::nullopt);
        if (!place) return fail_usage(line, place.error());
        // A Kafka group takes only head, tail and times.
        if (const auto clear = stays || place->position ? ok() : refuse_namesake(); !clear)
            return fail(line, clear.error());
        // A position moves only its own stream.
        const bool has_others = config->streams.size() > 1 || !arguments.streams.empty();
        if (!arguments.confirmation.is_dry_run && (stays || (has_others && place->position))) {
            if (const auto recovered = recover_readers(); !recovered) return fail(line, recovered.error());
        }
        if (stays || has_others) config = config_at_stored_positions(client, name);
        if (!config) return fail(line, config.error());
        if (const auto chosen = choose_streams(*config); !chosen) return fail_usage(line, chosen.error());
        if (config->streams.empty())
            return fail(line, {ErrorCode::kNotFound, "all streams of group " + name.to_string() + " were deleted"});
        if (const int code = stays ? kDone : set_starts("--to", *place, *config); code != kDone) return code;
        return move_to(*config);
    }

    int remove_reader() const {
        return report(client.groups().reader_offline(name, arguments.name), "no longer has reader " + arguments.name,
                      {{"removed_reader", arguments.name}});
    }

    int unmark() const { return report(client.groups().unmark(name), "has no mark", {{"marked", false}}); }

    int remove() const {
        const Result<GroupConfig> config = client.groups().configuration(name);
        if (const auto clear = config ? refuse_namesake() : ok(); !clear) return fail(line, clear.error());
        const auto change = [this](Review& review) -> Result<void> {
            MR_TRY_VOID(await(review, server::review_group_deletion(review, name)));
            return client.groups().remove(name);
        };
        const Result<std::optional<int>> code = try_change(line, client, arguments.confirmation, change);
        if (!code) return fail_or_try_kafka(records::KafkaGroupsRequest::DELETE, code.error());
        return *code ? **code : report(ok(), "deleted", {{"deleted", true}});
    }

private:
    // Asks if the reset skips events, and afterwards prints the way back.
    int move_to(GroupConfig next) const {
        const std::vector<GroupStream>& starts = next.streams;
        const auto config = client.groups().configuration(name);
        GroupDescription before;
        client::group::PendingSkips forgotten;
        const auto change = [&](Review& review) -> Result<void> {
            MR_TRY_VOID(await(review, server::review_reset(review, name, next)));
            // A reset also repairs a group that cannot be described.
            if (auto now = client.groups().describe(name)) before = std::move(*now);
            if (auto skips = skips_of(before)) forgotten = std::move(*skips);
            MR_TRY(const auto of_workers,
                   await(review, server::review_states(review, name, before, next, arguments.states,
                                                       arguments.reset_to == "current")));
            return of_workers ? client.groups().reset_workers(name, next, *of_workers)
                              : client.groups().reset(name, next);
        };
        if (const auto code = confirm_change(line, client, arguments.confirmation, change)) return *code;
        const auto after = client.groups().configuration(name);
        const auto is_read = [&](const StreamName& stream) {
            return std::ranges::count(after ? after->streams : starts, stream, &GroupStream::stream) > 0;
        };
        for (const GroupStream& one : config ? config->streams : std::vector<GroupStream>{}) {
            if (!is_read(one.stream)) remark(line, "the group no longer reads " + one.stream.to_string());
        }
        std::string streams;
        const std::vector<GroupDescription::Stream>& old = before.streams;
        for (const auto& one : old) {
            if (!one.deleted && is_read(one.position.stream)) streams += " --stream " + one.position.stream.to_string();
        }
        std::vector<std::string> positions;
        for (const auto& one : old) {
            if (one.deleted) continue;
            // A stream returns together with its position, because running readers would otherwise begin at its head.
            if (!is_read(one.position.stream)) streams += " --stream " + one.position.stream.to_string();
            positions.push_back(one.position.to_string());
            if (!can_undo(before)) continue;
            remark(line, std::string{before.workers ? "to undo before a worker starts" : "to undo"} +
                             ": millrace group reset " + name.to_string() + " --to " + positions.back() +
                             (arguments.streams.empty() ? "" : streams) + (before.workers ? " --state keep" : ""));
        }
        for (const auto& [in, offset] : forgotten) {
            remark(line, std::string{can_undo(before) ? "to undo, then" : "to skip an event again"} +
                             ": millrace group skip " + name.to_string() + " " + spell_segment(in.id) + "@" +
                             std::to_string(offset) + " --stream " + in.stream.to_string());
        }
        return report(ok(), "reset", {{"reset", true}, {"old_positions", positions}});
    }

    // A reset with --state completes the commits of dead workers by itself, also of those that a backup has kept.
    Result<void> recover_readers() const {
        if (!arguments.states.empty() && arguments.reset_to == "current") {
            MR_TRY(const GroupDescription group, client.groups().describe(name));
            if (group.workers) return ok();
        }
        return client.groups().recover_readers(name);
    }

    // Running workers go on at once, and several key ranges have no common position to return to.
    bool can_undo(const GroupDescription& before) const {
        return !before.workers || (arguments.states != "clear" && before.readers.empty() &&
                                   before.workers->ranges.size() == 1 && before.workers->refusal.empty());
    }

    Result<void> refuse_namesake() const {
        return arguments.is_not_kafka ? ok() : refuse_kafka_namesake(line, arguments.group);
    }

    int fail_or_try_kafka(records::KafkaGroupsRequest::Action action, const Error& error) const {
        if (arguments.is_not_kafka) return fail(line, error);
        // A reader group of this name may exist, so the command must not choose the other one by itself.
        if (error.is(ErrorCode::kPermissionDenied))
            return fail(line, {error.code(), error.detail() + "; for a Kafka group, add --kafka"});
        if (!error.is(ErrorCode::kNotFound) || error.fate() != Fate::kNotApplied) return fail(line, error);
        return run_kafka_group(line,
                               {action, arguments.group, arguments.reset_to, arguments.streams, arguments.is_forced,
                                arguments.confirmation},
                               error);
    }

    Result<StreamName> parse_stream(const std::string& text) const {
        return parse_stream_name(line, text.find('/') == std::string::npos ? name.scope + "/" + text : text);
    }

    Result<void> choose_streams(GroupConfig& config) const {
        std::vector<GroupStream> chosen;
        for (const std::string& text : arguments.streams) {
            MR_TRY(const StreamName stream, parse_stream(text));
            const auto known = std::ranges::find(config.streams, stream, &GroupStream::stream);
            chosen.push_back(known == config.streams.end() ? GroupStream{stream} : *known);
        }
        if (!chosen.empty()) config.streams = std::move(chosen);
        return ok();
    }

    static Result<Checkpoint> load_checkpoint(const std::string& path) {
        MR_TRY(const std::string bytes, read_small_file(path));
        auto loaded = Checkpoint::from_bytes(as_bytes(bytes));
        if (!loaded) return std::move(loaded).error().while_doing("file '" + path + "'");
        return loaded;
    }

    int set_starts(const std::string& option, const StreamPlace& place, GroupConfig& config) const {
        if (place.position) {
            const auto source = std::ranges::find(config.streams, place.position->stream, &GroupStream::stream);
            if (source == config.streams.end()) {
                return fail_usage(line, {ErrorCode::kInvalidArgument, option + ": the position belongs to stream " +
                                                                          place.position->stream.to_string() +
                                                                          ", which the group does not read"});
            }
            source->from = place.position;
            return kDone;
        }
        for (GroupStream& source : config.streams) {
            source.from.reset();
            if (!place.tail && !place.time) continue;
            auto position = locate(place, source.stream, client.streams());
            if (!position) return fail(line, position.error());
            source.from = std::move(*position);
        }
        return kDone;
    }

    int report(const Result<void>& result, const std::string& outcome, const nlohmann::ordered_json& fields) const {
        if (!result) return fail(line, result.error());
        nlohmann::ordered_json json{{"scope", name.scope}, {"group", name.group}};
        json.update(fields);
        return report_done(line, line.json() ? server::json_text(json) : "group " + name.to_string() + " " + outcome);
    }
};

using GroupAction = int (GroupCommand::*)() const;

std::optional<records::KafkaGroupsRequest::Action> kafka_action_of(GroupAction action) {
    if (action == &GroupCommand::describe) return records::KafkaGroupsRequest::DESCRIBE;
    if (action == &GroupCommand::reset) return records::KafkaGroupsRequest::RESET;
    if (action == &GroupCommand::remove) return records::KafkaGroupsRequest::DELETE;
    return std::nullopt;
}

int list_groups(const CommandLine& line, const std::string& scope, GroupManager& groups) {
    if (const auto legal = check_internal_name("scope", scope); !legal) return fail_usage(line, legal.error());
    const auto names = groups.list(scope);
    if (!names) return fail(line, names.error());
    const std::string text =
        line.json() ? server::json_text({{"scope", scope}, {"groups", *names}}) : join(*names, "\n");
    return text.empty() || print_line(line, text) ? kDone : kFailed;
}

std::vector<CLI::Option*> add_share_options(CLI::App& command, ShareGroupWords& share) {
    return {
        command
            .add_option("--order", share.order,
                        "With key, as in a new group, a record waits until the earlier ones of its key are finished")
            ->check(CLI::IsMember({"key", "none"}))
            ->type_name("ORDER"),
        add_text_option(command, "--dead-letters", share.dead_letters,
                        "Copy rejected and ever failing records to this topic, which is created if it is missing")
            ->type_name("TOPIC"),
        command
            .add_option("--set", share.settings,
                        "Give the group one of Kafka's settings; an empty value means Kafka's default")
            ->type_name("NAME=VALUE")
            ->allow_extra_args(false)};
}

// Without an action, lists the groups of a scope.
int run_group_command(const CommandLine& line, const GroupArguments& arguments, GroupAction action) {
    if (arguments.is_shared) {
        ShareGroupWords share = arguments.share;
        share.is_subscriber = arguments.subscriber;
        return create_share_group(
            line, {records::KafkaGroupsRequest::CREATE_SHARE, arguments.group, arguments.from, arguments.streams},
            share, arguments.if_not_exists);
    }
    const std::optional<records::KafkaGroupsRequest::Action> kafka_action = kafka_action_of(action);
    if (arguments.is_kafka && !kafka_action)
        return print_kafka_groups(line, arguments.list.scope.value_or(""), arguments.list.wants_details(line));
    if (arguments.is_kafka)
        return run_kafka_group(line, {*kafka_action, arguments.group, arguments.reset_to, arguments.streams,
                                      arguments.is_forced, arguments.confirmation});
    if (action == nullptr && arguments.list.wants_details(line)) return list_groups_in_detail(line, arguments.list);
    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    if (action == nullptr) return list_groups(line, *arguments.list.scope, (*client)->groups());
    const auto name = parse_group_name(arguments.group);
    // No reader group can have such a name.
    if (!name && kafka_action && !arguments.is_not_kafka && parse_kafka_group(arguments.group)) {
        if (describe_kafka_group(line, arguments.group))
            return run_kafka_group(line, {*kafka_action, arguments.group, arguments.reset_to, arguments.streams,
                                          arguments.is_forced, arguments.confirmation});
        return fail_usage(line, {name.error().code(), name.error().detail() + "; for a Kafka group, add --kafka"});
    }
    if (!name) return fail_usage(line, name.error());
    return (GroupCommand{line, arguments, *name, **client}.*action)();
}

}  // namespace

Result<GroupConfig> config_at_stored_positions(Client& client, const GroupName& name) {
    MR_TRY(const GroupDescription group, client.groups().describe(name));
    GroupConfig config = group.config;
    config.streams.clear();
    for (std::size_t i = 0; i < group.streams.size(); ++i) {
        GroupStream source = group.config.streams.at(i);
        source.from = group.streams[i].position;
        if (group.streams[i].deleted) {
            const auto again = client.streams().configuration(source.stream);
            if (!again && !again.error().is(ErrorCode::kNotFound)) return again.error();
            // The group's end precedes all events of a new stream.
            if (!again || source.until) continue;
            source.from.reset();
        }
        config.streams.push_back(std::move(source));
    }
    return config;
}

void add_group_commands(CLI::App& root, CommandLine& line) {
    CLI::App* group =
        root.add_subcommand("group", "Create, inspect, checkpoint, reset and delete reader groups and share groups");
    group->require_subcommand(1);
    const auto arguments = std::make_shared<GroupArguments>();
    const auto add = [&](const char* name, GroupAction action, const char* about, const char* footer) {
        CLI::App* command = group->add_subcommand(name, about)->footer(footer);
        if (action != nullptr) command->add_option("SCOPE/GROUP", arguments->group, "The group")->required();
        if (action == nullptr || kafka_action_of(action)) {
            command->add_flag("--kafka", arguments->is_kafka,
                              action == nullptr ? "List only Kafka's groups, which a list of mere names otherwise omits"
                                                : "Use the Kafka group even if a reader group has that name");
        }
        add_client_options(*command, line);
        return command->callback([&line, arguments, action] {
            arguments->streams.insert(arguments->streams.end(), arguments->named_streams.begin(),
                                      arguments->named_streams.end());
            if (action == &GroupCommand::create && arguments->streams.empty()) throw CLI::RequiredError{"STREAM"};
            line.action = [&line, arguments, action] { return run_group_command(line, *arguments, action); };
        });
    };

    CLI::App* create =
        add("create", &GroupCommand::create, "Create a reader group over streams, or a share group over topics",
            "'millrace read --group' creates a missing group automatically, with default options.\n"
            "Examples:\n"
            "  millrace group create logs/indexer web dpkg --from tail\n"
            "  millrace group create logs/archive logs/web --subscriber\n"
            "  millrace group create shop/mail --stream orders --share --dead-letters failed");
    create->add_option("STREAM", arguments->streams, "Streams in the group's scope, or SCOPE/STREAM");
    create->add_option("--stream", arguments->named_streams, "The same as STREAM; repeat it for each")
        ->type_name("STREAM")
        ->allow_extra_args(false);
    create->add_option("--from", arguments->from, "Where to start; a position applies only to its own stream")
        ->type_name("head|tail|TIME|POSITION|@FILE")
        ->capture_default_str();
    create->add_flag("--subscriber", arguments->subscriber,
                     "Make retention keep the events after the group's last checkpoint, or a share group's unfinished "
                     "records, up to "
                     "a stream's --keep-at-most");
    create
        ->add_option("--checkpoint-interval", arguments->checkpoint_interval,
                     "Time between automatic checkpoints; 0 disables them")
        ->type_name("SECONDS")
        ->capture_default_str();
    create->add_flag("--if-not-exists", arguments->if_not_exists,
                     "Succeed if the group already exists, and leave it unchanged");
    CLI::Option* share =
        create->add_flag("--share", arguments->is_shared, "Make a share group, whose workers take single records")
            ->excludes("--checkpoint-interval");
    for (CLI::Option* option : add_share_options(*create, arguments->share)) option->needs(share);

    CLI::App* update = group->add_subcommand(
        "update", "Change the settings or topics of a share group, or the settings of a Kafka group");
    update->footer(
        "Examples:\n  millrace group update shop/mail --set share.delivery.count.limit=20\n"
        "  millrace group update shop/mail --add-topic refunds --remove-topic clicks");
    update->add_option("SCOPE/GROUP", arguments->group, "The group")->required();
    add_share_options(*update, arguments->share);
    update->add_flag("--subscriber", arguments->share.is_subscriber,
                     "Make retention keep the unfinished records, up to a topic's --keep-at-most");
    CLI::Option* add_topic = update
                                 ->add_option("--add-topic", arguments->streams,
                                              "Let the share group read this topic too; repeat it for each")
                                 ->type_name("TOPIC")
                                 ->allow_extra_args(false);
    update->add_option("--from", arguments->from, "Where to start in the added topics")
        ->type_name("head|tail|TIME")
        ->capture_default_str()
        ->needs(add_topic);
    CLI::Option* remove_topic =
        update
            ->add_option("--remove-topic", arguments->share.removed_topics,
                         "Stop reading this topic, and drop its unfinished records; repeat it for each")
            ->type_name("TOPIC")
            ->allow_extra_args(false);
    update->add_flag("--force", arguments->is_forced, "Remove a topic although workers hold its records")
        ->needs(remove_topic);
    add_confirmation_options(*update, arguments->confirmation);
    add_client_options(*update, line);
    update->callback([&line, arguments] {
        line.action = [&line, arguments] {
            return update_kafka_group(line,
                                      {records::KafkaGroupsRequest::CONFIGURE, arguments->group, arguments->from,
                                       arguments->streams, arguments->is_forced, arguments->confirmation},
                                      arguments->share);
        };
    });

    CLI::App* retry = group->add_subcommand("retry", "Give a share group its dead records again");
    retry->footer(
        "Each record comes once more, to this group only, and with a new count of deliveries.\n"
        "Examples:\n  millrace group retry shop/mail");
    retry->add_option("SCOPE/GROUP", arguments->group, "The group")->required();
    add_confirmation_options(*retry, arguments->confirmation);
    add_client_options(*retry, line);
    retry->callback([&line, arguments] {
        line.action = [&line, arguments] { return retry_share_group(line, arguments->group, arguments->confirmation); };
    });

    CLI::App* list = add("list", nullptr, "List reader groups with their readers and their lag",
                         "Examples:\n  millrace group list\n  millrace group list logs");
    add_text_option(*list, "SCOPE", arguments->list.scope, "List only this scope");
    add_long_flag(*list, arguments->list);
    add("describe", &GroupCommand::describe, "Show a group's readers, and its lag in each segment",
        "Examples:\n"
        "  millrace group describe logs/indexer\n"
        "  millrace group describe logs/indexer --output json | jq .unread_bytes");

    CLI::App* checkpoint = add("checkpoint", &GroupCommand::checkpoint, "Record the position of a whole group",
                               "The command waits up to --timeout for every reader to confirm.\n"
                               "Examples:\n  millrace group checkpoint logs/indexer --save before-upgrade");
    checkpoint->add_option("--name", arguments->name, "Checkpoint name that the readers receive; random by default")
        ->type_name("NAME");
    add_text_option(*checkpoint, "--save", arguments->checkpoint_file,
                    "Save the checkpoint in the Java client's format")
        ->type_name("FILE");

    CLI::App* reset = add(
        "reset", &GroupCommand::reset, "Move a group to another position",
        "Running readers continue at the new position. 'millrace read --help' explains times.\n"
        "A reset takes deleted streams out of the group.\n"
        "Readers with a bookmark must be stopped if any stream keeps its position.\n"
        "A group whose workers have a table needs --state.\n"
        "A Kafka group must have no members. It takes head, tail or a time, and --stream names the topics to move.\n"
        "Examples:\n"
        "  millrace group reset logs/indexer --to head\n"
        "  millrace group reset logs/indexer --to 2026-12-18T10:00Z\n"
        "  millrace group reset logs/indexer --to current --stream web --stream mail\n"
        "  millrace group reset shop/balances --to head --state clear\n"
        "  millrace group reset logs/indexer --checkpoint before-upgrade");
    CLI::Option* to = reset
                          ->add_option("--to", arguments->reset_to,
                                       "Where to continue. 'checkpoint' means the newest checkpoint, manual or "
                                       "automatic. 'current' keeps the stored positions, and starts new or recreated "
                                       "streams at their heads. A position moves only the stream that it names")
                          ->type_name("head|tail|current|checkpoint|TIME|POSITION|@FILE");
    reset->add_option("--stream", arguments->streams, "Read only these streams from now on; repeat it for each")
        ->type_name("STREAM")
        ->allow_extra_args(false);
    add_text_option(*reset, "--checkpoint", arguments->checkpoint_file, "Continue at a checkpoint that --save wrote")
        ->type_name("FILE")
        ->excludes(to);
    reset->add_option("--state", arguments->states, "Keep or delete the states of the group's workers")
        ->check(CLI::IsMember({"keep", "clear"}).description(""))
        ->type_name("keep|clear")
        ->excludes("--kafka");

    add_group_erase_key_command(*group, line);
    add_group_skip_command(*group, line);
    add("remove-reader", &GroupCommand::remove_reader, "Give a dead reader's segments to the other readers",
        "The readers of Pravega's Java client need this; the group's live readers replace other dead ones.\n"
        "Examples:\n  millrace group remove-reader logs/indexer worker-3")
        ->add_option("READER", arguments->name, "The reader's name")
        ->required();
    add("unmark", &GroupCommand::unmark, "Let readers without a bookmark join a group",
        "A reader with a bookmark marks its group, because any other reader would take events from its output.\n"
        "Stop those readers first. The group continues after their last commits.\n"
        "Workers with state mark their group too, and this command frees their table.\n"
        "Examples:\n  millrace group unmark shop/enricher");
    CLI::App* remove = add("delete", &GroupCommand::remove, "Delete a group and its position; its running readers fail",
                           "A table with the group's states stays, and can then be changed or deleted.\n"
                           "Examples:\n  millrace group delete logs/indexer");
    for (CLI::App* command : {reset, remove}) {
        add_confirmation_options(*command, arguments->confirmation);
        command
            ->add_flag("--no-kafka", arguments->is_not_kafka,
                       "Use the reader group even if a Kafka group has that name")
            ->excludes("--kafka");
        command->add_flag("--force", arguments->is_forced,
                          "Change a share group although workers hold records, so that a key can be at two of them");
    }
}

}  // namespace millrace::cli
