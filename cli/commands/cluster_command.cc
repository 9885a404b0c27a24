// SPDX-License-Identifier: Apache-2.0
//
// millrace cluster status, move, drain, undrain, remove, wait-healthy, set, trust-disks and finish-upgrade
// millrace storage flush, erase, unknown, verify and accept-loss
#include <algorithm>
#include <charconv>
#include <memory>
#include <optional>
#include <string>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/controller_call.h"
#include "cli/render/cluster_status.h"
#include "client/control/controller_client.h"
#include "common/base/text.h"
#include "server/frontend/json_text.h"
#include "server/frontend/status_json.h"
#include "server/node/cluster_operator.h"

namespace millrace::cli {
namespace {

using ClusterChange = cluster::Change::Kind;

struct ClusterArguments {
    std::uint32_t node = cluster::kNoNode;
    std::uint32_t container = 0;
    std::string target;  // a node's id, or "any"
    std::string setting;
    std::string value;
    std::optional<std::string> code;  // confirms a removal or a loss
    std::uint32_t timeout_seconds = 300;
    bool no_wait = false;
};
using SharedArguments = std::shared_ptr<ClusterArguments>;
using ClusterWork = std::function<Task<Result<cluster::Status>>(server::ClusterOperator&, Deadline)>;

template <class T, class Work>
Result<T> with_operator(const CommandLine& line, const ClusterArguments& arguments, const Work& work) {
    Result<T> result = Error{ErrorCode::kCancelled, "interrupted before the controller answered"};
    const auto begun =
        with_controllers(line, [&](Runtime runtime, client::ControllerClient& controllers) -> Task<void> {
            server::ClusterOperator remote{runtime.clock,
                                           [&](std::string method, std::string request) {
                                               return controllers.call(std::move(method), std::move(request));
                                           },
                                           [&](const std::string& reasons) { remark(line, "waiting: " + reasons); }};
            result =
                co_await work(remote, Deadline::after(runtime.clock, std::chrono::seconds{arguments.timeout_seconds}));
        });
    MR_TRY_VOID(begun);
    return result;
}

// Runs `work`, then prints `done`, which `work` may extend, or the status as JSON.
int operate_cluster(const CommandLine& line, const ClusterArguments& arguments, const std::string& done,
                    const ClusterWork& work) {
    const Result<cluster::Status> status = with_operator<cluster::Status>(line, arguments, work);
    if (!status) return fail(line, status.error());
    if (!line.json()) return report_done(line, done);
    return print_line(line, server::status_as_json(*status)) ? kDone : kFailed;
}

// Makes the change, and waits for `effect` if there is one.
int make_cluster_change(const CommandLine& line, const ClusterArguments& arguments, const cluster::Change& change,
                        const server::ClusterOperator::Condition& effect = nullptr) {
    const ClusterWork work = [&](server::ClusterOperator& remote, Deadline deadline) -> Task<Result<cluster::Status>> {
        Result<cluster::Status> status = co_await remote.change(change);
        if (!status || !effect || arguments.no_wait) co_return status;
        status = co_await remote.wait_until(effect, deadline);
        if (status) co_return status;
        co_return Error{status.error().code(), status.error().detail() + ". The change stays in effect"};
    };
    return operate_cluster(line, arguments, describe(change), work);
}

// An older controller raises the level only as far as it knows, and reports success.
int finish_upgrade(const CommandLine& line, const ClusterArguments& arguments) {
    const cluster::Change change{.kind = ClusterChange::kFinishUpgrade};
    std::string done = describe(change);
    const ClusterWork work = [&](server::ClusterOperator& remote, Deadline) -> Task<Result<cluster::Status>> {
        MR_CO_TRY(const cluster::Status status, co_await remote.change(change));
        done += "; the cluster has feature level " + std::to_string(status.level);
        const auto is_newer = [&](const cluster::Status::Node& node) {
            return node.state != cluster::NodeState::kGone && node.report.level > status.level;
        };
        if (std::ranges::none_of(status.nodes, is_newer)) co_return status;
        co_return Error{ErrorCode::kInvalidArgument,
                        "the cluster has only feature level " + std::to_string(status.level) +
                            ", because a node runs an older version of Millrace. Upgrade it first"};
    };
    return operate_cluster(line, arguments, done, work);
}

int trust_disks(const CommandLine& line, const ClusterArguments& arguments) {
    const cluster::Change change{.kind = ClusterChange::kTrustDisks};
    if (arguments.no_wait) return make_cluster_change(line, arguments, change);
    return operate_cluster(line, arguments, describe(change), [&](server::ClusterOperator& remote, Deadline deadline) {
        return remote.trust_disks(deadline, [&line](const std::string& loss) { remark(line, "loss: " + loss); });
    });
}

int show_cluster_status(const CommandLine& line) {
    const Result<std::string> reply = call_controller(line, proto::kStatusMethod, "", "status");
    if (!reply) return fail(line, reply.error());
    const Result<cluster::Status> status = cluster::decode_status(*reply);
    if (!status) return fail(line, status.error());
    return print_line(line, line.json() ? server::status_as_json(*status) : status_as_text(*status)) ? kDone : kFailed;
}

int move_container(const CommandLine& line, const ClusterArguments& arguments) {
    cluster::Change change{.kind = ClusterChange::kMove, .container = ContainerId{arguments.container}};
    if (arguments.target == "any") return make_cluster_change(line, arguments, change);
    const char* const end = arguments.target.data() + arguments.target.size();
    if (std::from_chars(arguments.target.data(), end, change.node).ptr != end || change.node == cluster::kNoNode) {
        return fail_usage(
            line, {ErrorCode::kInvalidArgument, "NODE must be a node's id or 'any', not '" + arguments.target + "'"});
    }
    return make_cluster_change(line, arguments, change, [change](const cluster::Status& status) {
        return move_obstacles(status, change.container, change.node);
    });
}

CLI::App& add_cluster_command(CLI::App& commands, CommandLine& line, const char* name, const char* about,
                              const char* footer, std::function<int()> action) {
    CLI::App& command = *commands.add_subcommand(name, about);
    add_client_options(command, line);
    command.footer(footer);
    command.callback([&line, action = std::move(action)] { line.action = action; });
    return command;
}

void add_node_argument(CLI::App& command, ClusterArguments& arguments) {
    command.add_option("NODE", arguments.node, "The node's id")->required()->check(CLI::Range(1, 1'000'000'000));
}

void add_wait_limit(CLI::App& command, ClusterArguments& arguments) {
    command.add_option("--timeout-seconds", arguments.timeout_seconds, "Fail after waiting this long")
        ->check(CLI::Range(1, 7 * 86'400))
        ->capture_default_str();
}

void add_wait_options(CLI::App& command, ClusterArguments& arguments) {
    add_wait_limit(command, arguments);
    command.add_flag("--no-wait", arguments.no_wait, "Return as soon as the cluster has accepted the change");
}

void add_placement_commands(CLI::App& commands, CommandLine& line, const SharedArguments& arguments) {
    CLI::App& move = add_cluster_command(
        commands, line, "move", "Move a container to a node, and keep it there",
        "The command waits until the node serves the container. The container is then pinned: it returns to this node\n"
        "after a restart, and the leader moves other containers to keep the shares equal. 'any' lifts the pin.\n"
        "Examples:\n"
        "  millrace cluster move 7 2\n"
        "  millrace cluster move 7 any",
        [&line, arguments] { return move_container(line, *arguments); });
    move.add_option("CONTAINER", arguments->container, "The container's number, from 0")
        ->required()
        ->check(CLI::Range(0, 1'000'000'000));
    move.add_option("NODE", arguments->target, "The node's id, or 'any'")->required();
    add_wait_options(move, *arguments);

    CLI::App& drain = add_cluster_command(
        commands, line, "drain", "Move all containers off a node, and assign it no new ones",
        "The command waits until the node has no container. The node stays drained when it restarts, until 'undrain'.\n"
        "It gets containers only if no other node can serve them.\n"
        "Examples:\n"
        "  millrace cluster drain 3",
        [&line, arguments] {
            const cluster::NodeId node = arguments->node;
            return make_cluster_change(line, *arguments, {.kind = ClusterChange::kDrain, .node = node},
                                       [node](const cluster::Status& status) { return drain_obstacles(status, node); });
        });
    add_node_argument(drain, *arguments);
    add_wait_options(drain, *arguments);

    const auto change_of_node = [&line, arguments](ClusterChange kind) {
        return [&line, arguments, kind] {
            return make_cluster_change(line, *arguments, {.kind = kind, .node = arguments->node});
        };
    };
    add_node_argument(add_cluster_command(commands, line, "undrain", "Let a drained node take containers again",
                                          "Examples:\n"
                                          "  millrace cluster undrain 3",
                                          change_of_node(ClusterChange::kUndrain)),
                      *arguments);
    add_node_argument(add_cluster_command(commands, line, "remove", "Forget a node that is permanently gone",
                                          "The node disappears from 'cluster status', and 'wait-healthy' no longer "
                                          "waits for it. Drain and stop it first.\n"
                                          "Examples:\n"
                                          "  millrace cluster remove 3",
                                          change_of_node(ClusterChange::kRemove)),
                      *arguments);
}

void add_maintenance_commands(CLI::App& commands, CommandLine& line, const SharedArguments& arguments) {
    CLI::App& wait = add_cluster_command(
        commands, line, "wait-healthy", "Wait until the cluster can lose any one node",
        "In a healthy cluster every node serves and reports no health condition, every container is on its node, and\n"
        "every log has all its replicas. A drained node may be gone. The command prints what it waits for to stderr.\n"
        "Run it between two restarts.\n"
        "Examples:\n"
        "  millrace cluster wait-healthy\n"
        "  millrace cluster wait-healthy --timeout-seconds 600 --controller node1:9090,node2:9090,node3:9090",
        [&line, arguments] {
            return operate_cluster(
                line, *arguments, "the cluster is healthy",
                [](server::ClusterOperator& remote, Deadline deadline) { return remote.wait_healthy(deadline); });
        });
    add_wait_limit(wait, *arguments);

    CLI::App& set = add_cluster_command(
        commands, line, "set", "Change a setting of the whole cluster",
        "'log' selects the bookies that store new events: built-in, bookkeeper or both. It fails if there are too few "
        "such\n"
        "bookies. Keep the old bookies running until 'wait-healthy' returns.\n"
        "Examples:\n"
        "  millrace cluster set log built-in && millrace cluster wait-healthy",
        [&line, arguments] {
            const cluster::LogKind log = cluster::parse_log_kind(arguments->value).value();
            return make_cluster_change(line, *arguments, {.kind = ClusterChange::kSetLog, .log = log});
        });
    set.add_option("SETTING", arguments->setting, "The setting's name")->required()->check(CLI::IsMember({"log"}));
    set.add_option("VALUE", arguments->value, "The setting's new value")
        ->required()
        ->check(CLI::IsMember({"built-in", "bookkeeper", "both"}));

    CLI::App& trust = add_cluster_command(
        commands, line, "trust-disks", "Accept the loss of recent events after disks were lost, copied or restored",
        "Containers stay unavailable if two disks of a ledger are lost, or were copied after a crash. Start, replace "
        "or\n"
        "remove every node first. This command trusts all running nodes' disks, and ends each waiting log at the\n"
        "first entry that no disk has. The events from there on are lost for good. It waits until every container is\n"
        "served, and names those that may have lost events.\n"
        "Examples:\n"
        "  millrace cluster trust-disks",
        [&line, arguments] { return trust_disks(line, *arguments); });
    add_wait_options(trust, *arguments);

    add_cluster_command(
        commands, line, "resume-retention", "Let retention delete events again after a recovery or a failover",
        "A recovery restores the limits of the last saved metadata, which may be lower than the newest ones. So "
        "retention\n"
        "waits for this command, on a standalone server too. Check the limits with 'stream describe' first.\n"
        "After 'mirror --source-lost', it waits in the streams and topics that were finished.\n"
        "Examples:\n"
        "  millrace cluster resume-retention",
        [&line] {
            const auto reply = call_controller(line, proto::kResumeRetentionMethod, "", "hold on retention");
            return reply ? report_done(line, "retention runs") : fail(line, reply.error());
        });

    add_cluster_command(
        commands, line, "resume-bookmarks", "Let programs open their bookmarks again after a recovery",
        "After a recovery, a bookmark may not fit its program's output, so that the program skips or repeats some.\n"
        "Programs cannot open bookmarks until this command, on a standalone server too. Check them first.\n"
        "Examples:\n"
        "  millrace cluster resume-bookmarks",
        [&line] {
            const auto reply = call_controller(line, proto::kResumeBookmarksMethod, "", "hold on bookmarks");
            return reply ? report_done(line, "bookmarks can be opened") : fail(line, reply.error());
        });

    add_cluster_command(
        commands, line, "finish-upgrade", "Enable the new features after all nodes have been upgraded",
        "The command raises the cluster's feature level. Older versions cannot join afterwards, and there\n"
        "is no way back. It fails while any node is gone or runs an older version.\n"
        "Examples:\n"
        "  millrace cluster finish-upgrade",
        [&line, arguments] { return finish_upgrade(line, *arguments); });
}

int handle_unknown_objects(const CommandLine& line, const ClusterArguments& arguments) {
    using Objects = server::ClusterOperator::UnknownObjects;
    const Result<Objects> found =
        with_operator<Objects>(line, arguments, [&](server::ClusterOperator& remote, Deadline deadline) {
            return arguments.code ? remote.remove_unknown(*arguments.code, deadline) : remote.find_unknown(deadline);
        });
    if (!found) return fail(line, found.error());
    for (const std::string& loss : found->losses) remark(line, loss);
    const std::string count = counted(found->names.size() + found->more, "unknown object");
    if (line.json()) {
        const nlohmann::ordered_json json{{"objects", found->names},
                                          {"more", found->more},
                                          {"code", found->code()},
                                          {"removed", arguments.code.has_value()}};
        return print_line(line, server::json_text(json)) ? kDone : kFailed;
    }
    if (arguments.code) return report_done(line, count + " removed");
    if (found->names.empty()) {
        remark(line, "no unknown object was found");
        return kDone;
    }
    if (!print_line(line, join(found->names, "\n"))) return kFailed;
    remark(line, count + (found->more > 0 ? ", of which " + with_commas(found->more) + " are not listed" : "") +
                     ". To remove the events in them for good, run 'millrace storage unknown --remove " +
                     found->code() + "'");
    return kDone;
}

int handle_losses(const CommandLine& line, const ClusterArguments& arguments, bool reads_all) {
    using Losses = server::ClusterOperator::Losses;
    const Result<Losses> found =
        with_operator<Losses>(line, arguments, [&](server::ClusterOperator& remote, Deadline deadline) {
            return arguments.code ? remote.accept_losses(*arguments.code, deadline)
                                  : remote.find_losses(reads_all, deadline);
        });
    if (!found) return fail(line, found.error());
    std::vector<std::string> problems = found->others;
    if (!problems.empty()) {
        problems.emplace_back(
            "no acceptance covers that. Restore the objects from a backup, or else scale the streams whose writers "
            "fail, and truncate or delete what is damaged. If the writers of a compacted topic fail, run "
            "'millrace admin recover --node-dir' instead, which keeps all its records");
    }
    if (!arguments.code && !found->ranges.empty()) {
        problems.push_back(
            "the listed events are lost. Restore the objects that /health names from a backup, or give the events up "
            "for good with 'millrace storage accept-loss --confirm " +
            found->code() + "'");
    }
    const ErrorCode code = problems.empty() ? ErrorCode::kFailedPrecondition : ErrorCode::kCorrupt;
    problems.insert(problems.end(), found->unreadable.begin(), found->unreadable.end());
    const nlohmann::ordered_json json{{"losses", found->ranges},
                                      {"other_damage", found->others},
                                      {"unreadable", found->unreadable},
                                      {"code", found->code()},
                                      {"accepted", arguments.code.has_value()}};
    const std::string text = line.json() ? server::json_text(json) : join(found->ranges, "\n");
    if (!text.empty() && !print_line(line, text)) return kFailed;
    if (arguments.code && !found->ranges.empty()) remark(line, "readers now skip these events");
    if (!problems.empty()) return fail(line, {code, join(problems, "; ")});
    if (found->ranges.empty()) remark(line, reads_all ? "long-term storage has no damage" : "no damage is known");
    return kDone;
}

void add_damage_commands(CLI::App& commands, CommandLine& line) {
    const auto arguments = std::make_shared<ClusterArguments>();
    arguments->timeout_seconds = 86'400;
    CLI::App& verify = add_cluster_command(
        commands, line, "verify", "Read all of long-term storage now, and list the lost events",
        "The servers flush, read every object at full speed, and repair what they can. The command exits with 1 if\n"
        "damage remains. The servers also do this slowly by themselves, once in scrub-period-seconds.\n"
        "Examples:\n"
        "  millrace storage verify",
        [&line, arguments] { return handle_losses(line, *arguments, true); });
    add_wait_limit(verify, *arguments);

    CLI::App& accept = add_cluster_command(
        commands, line, "accept-loss", "Give up the events in damaged objects, so that readers go on behind them",
        "Without --confirm, the command only lists the known losses, with a code that stands for exactly these.\n"
        "Restore the objects instead if you have a backup, because an accepted loss is final.\n"
        "Examples:\n"
        "  millrace storage accept-loss\n"
        "  millrace storage accept-loss --confirm 5f3a09c1",
        [&line, arguments] { return handle_losses(line, *arguments, false); });
    accept.add_option("--confirm", arguments->code, "Accept the losses, if their list still has this code")
        ->type_name("CODE");
    add_wait_limit(accept, *arguments);
}

void add_storage_commands(CLI::App& root, CommandLine& line) {
    CLI::App& commands = *root.add_subcommand("storage", "Flush or check long-term storage, or erase deleted data");
    commands.require_subcommand(1);
    const auto arguments = std::make_shared<ClusterArguments>();
    arguments->timeout_seconds = 3600;
    CLI::App& flush = add_cluster_command(
        commands, line, "flush", "Move all events and tables to long-term storage now",
        "The command waits until long-term storage has everything that was acknowledged before it began. A cluster "
        "also\n"
        "saves its metadata there, so that 'admin recover' finds every event. Stop the writers first to get them all.\n"
        "The command fails, and names the objects, if any is missing, cut short or known to be damaged.\n"
        "Examples:\n"
        "  millrace storage flush",
        [&line, arguments] {
            return operate_cluster(
                line, *arguments, "long-term storage has all data",
                [](server::ClusterOperator& remote, Deadline deadline) { return remote.flush(deadline); });
        });
    add_wait_limit(flush, *arguments);

    CLI::App& erase = add_cluster_command(
        commands, line, "erase", "Remove deleted events and old table values from all files now",
        "The servers do this by themselves within erase-after-seconds. The command waits until no file of any node "
        "holds\n"
        "data that was deleted, truncated or overwritten before it began. It fails, and names the cause, if a node is\n"
        "stopped, or long-term storage holds an unknown object or old versions. Do not run it during a backup.\n"
        "Examples:\n"
        "  millrace stream delete shop/orders && millrace storage erase",
        [&line, arguments] {
            return operate_cluster(
                line, *arguments, "deleted data is erased",
                [](server::ClusterOperator& remote, Deadline deadline) { return remote.erase(deadline); });
        });
    add_wait_limit(erase, *arguments);

    CLI::App& unknown = add_cluster_command(
        commands, line, "unknown", "List the objects that no container knows, or remove them",
        "A recovery or a restored backup can leave such objects behind, and deleted events stay in them. They may "
        "also\n"
        "be the last copy of lost events, so the servers never remove them by themselves. The list ends with a code\n"
        "that confirms the removal of exactly these objects.\n"
        "Examples:\n"
        "  millrace storage unknown\n"
        "  millrace storage unknown --remove 5f3a09c1",
        [&line, arguments] { return handle_unknown_objects(line, *arguments); });
    unknown.add_option("--remove", arguments->code, "Remove the objects, if their list still has this code")
        ->type_name("CODE");
    add_wait_limit(unknown, *arguments);
    add_damage_commands(commands, line);
}

}  // namespace

void add_cluster_commands(CLI::App& root, CommandLine& line) {
    CLI::App* commands = root.add_subcommand("cluster", "Inspect and change a cluster");
    commands->require_subcommand(1);
    add_cluster_command(
        *commands, line, "status", "Show the nodes, their containers and the leader",
        "Any controller can answer. A node is starting, serving, leaving or gone; one that crashed counts "
        "as gone once the\n"
        "others have evicted it or its session with ZooKeeper has ended. A container is under-replicated "
        "while too few\n"
        "bookies hold its newest events.\n"
        "Examples:\n"
        "  millrace cluster status\n"
        "  millrace cluster status --controller node1:9090,node2:9090,node3:9090 --output json",
        [&line] { return show_cluster_status(line); });
    const auto arguments = std::make_shared<ClusterArguments>();
    add_placement_commands(*commands, line, arguments);
    add_maintenance_commands(*commands, line, arguments);
    add_storage_commands(root, line);
}

}  // namespace millrace::cli
