// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/recovery_commands.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <utility>

#include <CLI/CLI.hpp>

#include "cli/commands/backup_command.h"
#include "cli/render/recovery_report.h"
#include "cli/settings_options.h"
#include "common/keyvalue/rocksdb/rocksdb_engine.h"
#include "common/metadata/zookeeper/server_version.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/telemetry/log.h"
#include "segmentstore/storage/open/open_storage.h"
#include "server/node/process/node_settings.h"
#include "server/os/data_directory.h"
#include "server/os/machine.h"
#include "server/os/secret_files.h"
#include "server/os/storage_lock.h"
#include "server/recovery/import.h"
#include "server/recovery/lost_mark.h"
#include "server/recovery/new_server.h"
#include "server/recovery/ownership.h"
#include "server/recovery/recover.h"
#include "server/recovery/restore.h"
#include "server/settings/secret_names.h"

namespace millrace::cli {
namespace {

constexpr std::chrono::seconds kZooKeeperConnectTimeout{20};

// Some of a node's settings, so that these commands can use the nodes' config file and environment.
struct ToolSettings : server::NodeSettings {
    explicit ToolSettings(bool makes_cluster) {
        std::vector<const config::SettingBase*> offered{&config_file,          &zookeeper,     &zookeeper_password_file,
                                                        &security.secrets_dir, &storage_place, &ledgers};
        if (makes_cluster) offered.insert(offered.end(), {&log, &copies, &acks});
        for (const config::SettingBase* setting : std::vector{all()}) {
            if (std::ranges::find(offered, setting) == offered.end()) leave_out(*setting);
        }
    }

    server::ClusterRequest cluster_request() const {
        server::ClusterRequest request;
        request.place = *zookeeper;
        request.storage_root = storage_root();
        request.copies = static_cast<std::uint32_t>(*copies);
        request.acks = static_cast<std::uint32_t>(*acks);
        request.copies_given = copies.given();
        request.acks_given = acks.given();
        request.log = cluster::parse_log_kind(log->word).value();
        return request;
    }
};

struct Tool {
    explicit Tool(bool makes_cluster) : settings{makes_cluster} {}

    ToolSettings settings;
    std::string data_directory;
    std::string source_storage;
    std::vector<std::string> node_directories;
    bool force = false;
    bool dry_run = false;
    bool verify = false;
    std::string new_directory;  // of a recovered standalone server
    bool uses_only_storage = false;
    recovery::RestoreRequest restore;
    bool lists_backups = false;
    // A routine check of a backup may run with the settings of the live servers, so only options name a target.
    bool names_target = false;
    std::shared_ptr<metadata::KnownAddresses> addresses = std::make_shared<metadata::KnownAddresses>();

    bool needs_zookeeper() const { return !uses_only_storage && (!dry_run || names_target) && new_directory.empty(); }
};

// The session is null unless the tool needs ZooKeeper.
using ToolAction = Task<Result<void>> (*)(Runtime, metadata::MetadataStore*, const CommandLine&, const Tool&);

Task<Result<void>> with_zookeeper(Runtime runtime, const CommandLine& line, const Tool& tool, ToolAction action) {
    if (!tool.needs_zookeeper()) co_return co_await action(runtime, nullptr, line, tool);
    MR_CO_TRY(metadata::ZooKeeperOptions options, tool.settings.zookeeper_options());
    options.known_addresses = tool.addresses;
    MR_CO_TRY(const auto session, co_await metadata::ZooKeeperMetadataStore::open(
                                      runtime, options, Deadline::after(runtime.clock, kZooKeeperConnectTimeout)));
    const Result<void> done = co_await action(runtime, session.get(), line, tool);
    co_await session->close();
    co_return done;
}

int run_tool(CommandLine& line, const Tool& tool, ToolAction action) {
    // These commands need the client settings only for --output.
    if (const Result<void> loaded = load_settings(line, line.client); !loaded) return fail_usage(line, loaded.error());
    // A restored server has its storage in its data directory by default, and a look at a backup needs none.
    if (!tool.settings.storage_place.given() && (tool.restore.backups.empty() || tool.needs_zookeeper())) {
        return fail_usage(line, {ErrorCode::kInvalidArgument, "--storage is required"});
    }
    log_line::set_level(log_line::Level::kWarn);
    raise_descriptor_limit();
    AsioRuntime runtime;
    return runtime.run_main([&]() -> Task<int> {
        const Result<void> done = co_await with_zookeeper(runtime.bundle(), line, tool, action);
        co_return done ? kDone : fail(line, done.error());
    });
}

CLI::App* add_tool(CLI::App& parent, CommandLine& line, const std::shared_ptr<Tool>& tool, const char* name,
                   const char* about, ToolAction action) {
    CLI::App* command = parent.add_subcommand(name, about);
    for (const config::SettingBase* setting : tool->settings.all()) add_setting_flag(*command, line, *setting);
    command->callback([&line, tool, action] {
        line.settings = &tool->settings;
        line.settings_may_be_missing = !tool->needs_zookeeper();
        line.action = [&line, tool, action] { return run_tool(line, *tool, action); };
    });
    return command;
}

Task<Result<void>> import_action(Runtime runtime, metadata::MetadataStore* session, const CommandLine& line,
                                 const Tool& tool) {
    recovery::ImportRequest request;
    request.data_directory = tool.data_directory;
    request.source_storage = tool.source_storage;
    request.cluster = tool.settings.cluster_request();
    metadata::ServerVersions versions{runtime, metadata::ZooKeeperAddress::parse(*tool.settings.zookeeper)->servers,
                                      tool.addresses};
    request.cluster.admit_new = [&versions] { return versions.admit_new_cluster(); };
    request.engine = keyvalue::make_rocksdb_engine({});
    request.claim_storage = [&](std::string storage) {
        return run_blocking(runtime.blocking,
                            [storage, data = tool.data_directory] { return claim_storage(storage, data); });
    };
    request.history_place = [&](const std::string& storage) {
        return history_place(tool.data_directory, storage, runtime.clock.boot_id());
    };
    request.progress = [&line](const std::string& sentence) { remark(line, sentence); };
    MR_CO_TRY(const bool imported, co_await recovery::import_directory(runtime, *session, std::move(request)));
    report_done(line, "'" + tool.data_directory + (imported ? "' is" : "' was already") +
                          " imported into the cluster at " + *tool.settings.zookeeper +
                          ". Start the nodes, each with a new data directory");
    const std::string its_secrets = server::secrets::directory_of("", tool.data_directory);
    if (co_await run_blocking(runtime.blocking, [&its_secrets] { return server::secrets::exists(its_secrets); })) {
        remark(
            line,
            "the import does not copy users and keys. To keep them, give each node 'security = on', and a copy of '" +
                its_secrets + "' as its 'secrets-dir'");
    }
    co_return ok();
}

Task<Result<void>> save_metadata_action(Runtime runtime, metadata::MetadataStore* session, const CommandLine& line,
                                        const Tool& tool) {
    MR_CO_TRY(const recovery::StoredCopy copy,
              co_await recovery::save_metadata_as_visitor(runtime, *session, tool.settings.storage_root()));
    report_done(line, (copy.is_new ? "saved the metadata as meta/" : "the metadata has not changed since meta/") +
                          copy.name.document());
    co_return ok();
}

Task<Result<void>> trust_storage_action(Runtime runtime, metadata::MetadataStore* session, const CommandLine& line,
                                        const Tool& tool) {
    MR_CO_TRY_VOID(co_await recovery::trust_storage(runtime, *session, tool.settings.storage_root()));
    report_done(line, "the cluster now uses '" + tool.settings.storage_root() + "' as it is");
    co_return ok();
}

Task<Result<void>> recover_standalone(Runtime runtime, const CommandLine& line, const Tool& tool,
                                      recovery::RecoverRequest request) {
    const std::string& directory = tool.new_directory;
    MR_CO_TRY_VOID(co_await runtime.disk.create_directories(directory));
    // A server with the default storage answers no question there, so only its lock shows that it runs.
    const std::string storage = storage::directory_of_place(request.cluster.storage_root);
    if (!storage.empty() && !tool.force)
        MR_CO_TRY_VOID(co_await run_blocking(runtime.blocking, [&] { return claim_storage(storage, directory); }));
    MR_CO_TRY_VOID(
        co_await run_blocking(runtime.blocking, [&] { return server::mark_data_directory(directory, false); }));
    MR_CO_TRY(const std::uint32_t containers,
              co_await recovery::recover_server(runtime, directory, std::move(request)));
    remark(line, "'" + directory +
                     "' is ready. Start 'millrace standalone' on it, with this storage and --containers " +
                     std::to_string(containers));
    co_return ok();
}

Task<Result<void>> recover_from(std::string place, Runtime runtime, metadata::MetadataStore* session,
                                const CommandLine& line, const Tool& tool,
                                const recovery::SavedMoment* moment = nullptr) {
    bool has_damage = false;
    const auto print = [&](const recovery::RecoveryReport& report) -> Result<std::string> {
        has_damage = report.has_damage;
        std::string text = report_as_text(report);
        if (print_line(line, line.json() ? report_as_json(report) : text)) return text + "\n";
        return Error{ErrorCode::kIo, "stopped, because the report of losses cannot be printed. Run the command again"};
    };
    recovery::RecoverRequest request{tool.settings.cluster_request(), tool.settings.log.given(), tool.verify, print};
    request.cluster.storage_root = std::move(place);
    request.node_directories = tool.node_directories;
    for (const std::string& directory : tool.node_directories) {
        if (!co_await run_blocking(runtime.blocking, [&directory] { return is_served(directory); })) continue;
        co_return Error{ErrorCode::kInUse, "a server is running on '" + directory + "'. Stop all nodes first"};
    }
    request.force = tool.force;
    request.moment = moment;
    request.engine = keyvalue::make_rocksdb_engine({});
    if (!tool.dry_run && session == nullptr)
        co_return co_await recover_standalone(runtime, line, tool, std::move(request));
    MR_CO_TRY_VOID(co_await recovery::recover_cluster(runtime, session, std::move(request)));
    if (tool.dry_run && tool.verify && has_damage)
        co_return Error{ErrorCode::kFailedPrecondition,
                        "the storage has the damage that the report names; nothing has changed"};
    remark(line, tool.dry_run ? "this was a dry run; nothing has changed"
                              : "the cluster at " + *tool.settings.zookeeper +
                                    " is ready. Start the nodes, each with a new data directory");
    co_return ok();
}

Task<Result<void>> recover_action(Runtime runtime, metadata::MetadataStore* session, const CommandLine& line,
                                  const Tool& tool) {
    return recover_from(tool.settings.storage_root(), runtime, session, line, tool);
}

Result<void> check_writable(const std::string& directory) {
    std::error_code ignored;
    std::filesystem::path nearest = std::filesystem::absolute(directory, ignored);
    // A path with ".." behind a missing directory looks unused, but leads elsewhere once that directory is made.
    while (nearest.has_relative_path() && nearest.filename() != ".." && !exists(symlink_status(nearest, ignored)))
        nearest = nearest.parent_path();
    if (std::filesystem::is_directory(nearest, ignored) && ::access(nearest.c_str(), W_OK | X_OK) == 0) return ok();
    return Error{ErrorCode::kFailedPrecondition,
                 "cannot write to '" + directory + "', because '" + nearest.string() + "' is no writable directory"};
}

Task<Result<void>> restore_action(Runtime runtime, metadata::MetadataStore* session, const CommandLine& line,
                                  const Tool& tool) {
    if (tool.lists_backups) co_return co_await print_backups(runtime, line, tool.restore.backups);
    recovery::RestoreRequest request = tool.restore;
    request.progress = progress_printer(runtime, line);
    if (!tool.dry_run || tool.names_target) {
        request.data_directory = tool.new_directory;
        request.zookeeper = *tool.settings.zookeeper;
        request.storage = tool.settings.storage_root();
        if (request.storage.empty()) request.storage = "file:" + tool.new_directory + "/storage";
        MR_CO_TRY_VOID(check_outside(request.storage, request.backups));
        if (session == nullptr) MR_CO_TRY_VOID(check_outside(request.data_directory, request.backups));
        for (const std::string& directory : {request.data_directory, storage::directory_of_place(request.storage)})
            MR_CO_TRY_VOID(directory.empty() ? ok() : check_writable(directory));
    }
    if (tool.dry_run) {
        MR_CO_TRY(const recovery::Manifest backup, co_await recovery::verify_backup(runtime, session, request));
        print_backup(line, backup, "is intact");
        co_return ok();
    }
    server::secrets::close_new_files_to_others();
    request.recover = [&, place = request.storage](const recovery::SavedMoment* moment) {
        return recover_from(place, runtime, session, line, tool, moment);
    };
    MR_CO_TRY_VOID(co_await recovery::restore_backup(runtime, session, std::move(request)));
    remark(line, "a backup has no users file and no keys. With security on, give the servers their secrets again");
    co_return ok();
}

Task<Result<void>> restore_mark_action(Runtime runtime, metadata::MetadataStore*, const CommandLine& line,
                                       const Tool& tool) {
    const std::string place = tool.settings.storage_root();
    MR_CO_TRY(const bool is_written, co_await recovery::restore_mark(runtime, place, tool.data_directory));
    report_done(line, "the storage id of '" + place + (is_written ? "' is restored" : "' is intact"));
    co_return ok();
}

void add_restore_mark_command(CLI::App& admin, CommandLine& line) {
    const auto tool = std::make_shared<Tool>(false);
    tool->uses_only_storage = true;
    CLI::App* command =
        add_tool(admin, line, tool, "restore-mark",
                 "Write the lost or damaged file STORAGE of a long-term storage again", restore_mark_action);
    command->add_option("--node-dir", tool->data_directory, "The data directory of the storage's standalone server")
        ->transform(with_home)
        ->type_name("DIR");
    command->footer(
        "The storage gets the id of its newest owner back, and running servers go on. It needs no ZooKeeper.\n"
        "Examples:\n"
        "  millrace admin restore-mark --storage file:/mnt/millrace\n"
        "  millrace admin restore-mark --storage file:/var/lib/millrace/storage --node-dir /var/lib/millrace");
}

}  // namespace

void add_import_commands(CLI::App& cluster, CommandLine& line) {
    const auto tool = std::make_shared<Tool>(true);
    CLI::App* command =
        add_tool(cluster, line, tool, "import", "Create a new cluster from a stopped standalone server", import_action);
    command->add_option("DATA-DIR", tool->data_directory, "The data directory of the standalone server")->required();
    command
        ->add_option("--from-storage", tool->source_storage,
                     "The server's long-term storage, if it is neither inside DATA-DIR nor that of --storage")
        ->transform(with_home)
        ->type_name("PLACE");
    command->footer(
        "Needs an unused path in ZooKeeper; nodes and bookies need not run. --storage names the server's own long-term "
        "storage,\n"
        "or an empty one that gets a copy. Afterwards servers refuse to start on DATA-DIR. If the command fails or is "
        "killed,\n"
        "run it again. docs/operate/import.md has the steps.\n"
        "Examples:\n"
        "  millrace cluster import /var/lib/millrace --zookeeper zk1:2181/millrace --storage file:/mnt/millrace");
    add_tool(cluster, line, std::make_shared<Tool>(false), "save-metadata",
             "Store a copy of the cluster's metadata in long-term storage now", save_metadata_action)
        ->footer(
            "A running cluster does this automatically every 5 minutes. 'millrace admin recover' needs such a copy.\n"
            "Examples:\n"
            "  millrace cluster save-metadata --zookeeper zk1:2181/millrace --storage file:/mnt/millrace");
    add_tool(cluster, line, std::make_shared<Tool>(false), "trust-storage",
             "Accept a long-term storage that is older or newer than the cluster remembers", trust_storage_action)
        ->footer(
            "Events that the storage lacks stay lost. docs/operate/copies.md says when to use this command.\n"
            "Examples:\n"
            "  millrace cluster trust-storage --zookeeper zk1:2181/millrace --storage file:/mnt/millrace");
}

void add_recover_command(CLI::App& admin, CommandLine& line) {
    const auto tool = std::make_shared<Tool>(true);
    CLI::App* command =
        add_tool(admin, line, tool, "recover",
                 "Create a new cluster or server from the long-term storage of a lost one", recover_action);
    command->add_flag("--force", tool->force, "Take the storage even if nodes of the old cluster still run; they exit");
    command->add_flag("--dry-run", tool->dry_run, "Only print the report; needs no ZooKeeper and changes nothing");
    command->add_flag("--verify", tool->verify,
                      "Read all objects, and report damaged ones; a dry run then exits with 1");
    command
        ->add_option(
            "--node-dir", tool->node_directories,
            "The data directory of a stopped old node or server, whose events to recover too; repeat it for each node")
        ->transform(with_home)
        ->allow_extra_args(false)
        ->type_name("DIR");
    command
        ->add_option("--data-dir", tool->new_directory,
                     "Create a standalone server in this new directory, instead of a cluster")
        ->transform(with_home)
        ->excludes("--zookeeper")
        ->type_name("DIR");
    add_output_option(*command, line);
    command->footer(
        "Use it only when ZooKeeper or the nodes' disks are permanently lost. The storage then belongs to the new "
        "cluster:\n"
        "the old nodes can never use it again, and events that only they had are lost unless --node-dir names\n"
        "their directories. The report says up to when each stream is complete. --log, --copies and --acks default to\n"
        "those of the lost cluster. If the command fails or is killed, run it again.\n"
        "docs/operate/backup.md has the steps.\n"
        "Examples:\n"
        "  millrace admin recover --storage file:/mnt/millrace --dry-run\n"
        "  millrace admin recover --storage file:/mnt/millrace --data-dir /var/lib/millrace\n"
        "  millrace admin recover --storage file:/mnt/millrace --zookeeper zk1:2181/millrace-2");
    add_restore_mark_command(admin, line);
}

void add_restore_command(CLI::App& root, CommandLine& line) {
    const auto tool = std::make_shared<Tool>(true);
    CLI::App* command =
        add_tool(root, line, tool, "restore", "Create a new server or cluster from a backup", restore_action);
    command->parse_complete_callback([&line, command, tool] {
        tool->names_target =
            command->count("--data-dir") + command->count("--zookeeper") + command->count("--storage") > 0;
        line.settings_hint = "Name a new server with --data-dir, or a new cluster with --zookeeper and --storage.";
    });
    add_backups_argument(*command, tool->restore.backups);
    command
        ->add_option("--data-dir", tool->new_directory,
                     "Create a standalone server in this new directory, instead of a cluster")
        ->transform(with_home)
        ->excludes("--zookeeper")
        ->type_name("DIR");
    command->add_option("--number", tool->restore.number, "The backup's number, if not the newest")
        ->check(CLI::Range(1, 1000000000))
        ->type_name("N");
    command->add_flag_callback(
        "--list", [tool] { tool->lists_backups = tool->uses_only_storage = true; }, "Only list the backups");
    command->add_flag(
        "--dry-run", tool->dry_run,
        "Only read the whole backup, and exit with 1 if it is damaged, or if options name an unfit target");
    command
        ->add_flag_callback(
            "--allow-damage", [tool] { tool->restore.allows_damage = tool->verify = true; },
            "Restore what remains of a damaged backup, and report the losses")
        ->excludes("--dry-run");
    add_output_option(*command, line);
    command->footer(
        "The data directory or ZooKeeper's path, and the storage, must be new or empty. The command only reads the "
        "backup.\n"
        "Use the servers' account. If the command fails or is killed, run it again. docs/operate/backup.md has the "
        "steps.\n"
        "Examples:\n"
        "  millrace restore /backup/millrace --list\n"
        "  millrace restore /backup/millrace --data-dir /var/lib/millrace\n"
        "  millrace restore s3://backups/millrace --zookeeper zk1:2181/millrace-2 --storage file:/mnt/millrace-2");
}

}  // namespace millrace::cli
