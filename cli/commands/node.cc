// SPDX-License-Identifier: Apache-2.0
//
// millrace node, controller and segmentstore: the nodes of a cluster, their settings, signals and exit codes.
#include <memory>
#include <optional>
#include <string>

#include <CLI/CLI.hpp>

#include "cli/commands.h"
#include "cli/commands/standalone.h"
#include "cli/settings_options.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/telemetry/log.h"
#include "common/telemetry/log_writer.h"
#include "server/node/process/node_server.h"
#include "server/node/process/node_settings.h"
#include "server/os/files.h"
#include "server/os/output.h"
#include "server/os/signals.h"
#include "server/process/server_process.h"

namespace millrace::cli {
namespace {

constexpr std::chrono::seconds kStartTimeout{5};

Task<int> serve_node(AsioRuntime& asio, const CommandLine& line, const server::NodeSettings& settings) {
    const Runtime runtime = asio.bundle();
    server::NodeServer server{runtime, settings};
    OneShot<bool> started;
    Gate gate;
    std::optional<TerminationSignals> signals{asio};
    gate.spawn(runtime.executor, [&]() -> Task<void> {
        const std::optional<int> signal = co_await signals->wait();
        if (!signal) co_return;
        // From now on the next signal ends the process at once, for users who do not want to wait.
        signals.reset();
        notify_service_manager("STOPPING=1");
        server.end();
        if (co_await started.wait_until(runtime.clock, runtime.clock.now() + kStartTimeout)) co_return;
        // Startup hangs, perhaps on the storage. A node survives a crash at any point, so it can exit here.
        MR_LOG_INFO("stopped while starting");
        (void)log_line::flush(server::kLogFlushTimeout);
        exit_at_once(kDone);
    });
    Result<void> result = co_await server.start();
    started.set(true);
    if (result) {
        // Report readiness before serving, so that waiting for bookies does not count as a failed start.
        notify_service_manager("READY=1");
        result = co_await server.run([&server] {
            if (auto told = write_all(kStandardOutput, server.ready_line() + "\n"); !told) {
                MR_LOG_INFO("ready line not printed", {"line", server.ready_line()}, {"reason", told.error()});
            }
        });
    }
    if (!result && server.disk_failed()) {
        // The containers have moved. An orderly stop could hang on the same disk.
        (void)log_line::flush(server::kLogFlushTimeout);
        fail(line, {ErrorCode::kIo, result.error().detail() + "; fix the disk, then restart the node"});
        exit_at_once(kDiskFailed);
    }
    // kClosed: it was asked to stop while it started.
    const int code = result || result.error().is(ErrorCode::kClosed) ? kDone : fail(line, result.error());
    if (signals) signals->cancel();
    co_await gate.close();
    signals.reset();
    co_await server.stop();
    co_return code;
}

constexpr const char* kPrintFlag = "--print-settings";

void add_server_flags(CLI::App& command, CommandLine& line, const config::SettingsSet& settings) {
    for (const config::SettingBase* setting : settings.all()) add_setting_flag(command, line, *setting);
    command.add_flag(kPrintFlag)->description("Print the settings in effect and where each comes from, and exit");
}

// `settings` outlive the action.
void choose_server(const CLI::App& command, CommandLine& line, config::SettingsSet& settings,
                   std::function<int()> run) {
    line.settings = &settings;
    line.settings_may_be_missing = command.count(kPrintFlag) > 0;
    line.action = [&line, &settings, run = std::move(run)] {
        if (line.settings_may_be_missing) return print_line(line, format_settings(settings, false)) ? kDone : kFailed;
        return run();
    };
}

void choose_node(const CLI::App& command, CommandLine& line, server::NodeSettings& settings) {
    choose_server(command, line, settings, [&line, &settings] {
        return server::run_server_process(settings,
                                          [&](AsioRuntime& runtime) { return serve_node(runtime, line, settings); });
    });
}

void add_node_command(CLI::App& root, CommandLine& line) {
    const auto settings = std::make_shared<server::NodeSettings>(server::NodeRoles::kBoth);
    CLI::App* command = root.add_subcommand("node", "Run a node of a cluster: controller and segment store");
    add_server_flags(*command, line, *settings);
    command->footer(
        "The nodes share the containers, and take over those of a node that is lost. They keep new events on\n"
        "bookies, by default their own, streams in ZooKeeper, and older events in a storage that they all share.\n"
        "Prints one line 'ready controller=HOST:PORT segmentstore=HOST:PORT http=HOST:PORT bookie=HOST:PORT' when it\n"
        "serves. On SIGTERM or SIGINT it hands its containers over and exits. It exits with code 74 if its journal "
        "fails.\n"
        "docs/operate/cluster.md says how to run a cluster.\n"
        "Examples:\n"
        "  millrace node --zookeeper zk1:2181,zk2:2181,zk3:2181/millrace --storage file:/mnt/millrace --data-dir "
        "/var/lib/millrace");
    command->callback([&line, command, settings] { choose_node(*command, line, *settings); });
}

void add_controller_command(CLI::App& root, CommandLine& line) {
    const auto settings = std::make_shared<server::NodeSettings>(server::NodeRoles::kController);
    CLI::App* command = root.add_subcommand("controller", "Run a controller of a cluster, without a segment store");
    add_server_flags(*command, line, *settings);
    for (const config::SettingBase* unused :
         std::initializer_list<const config::SettingBase*>{&settings->data_dir, &settings->storage_place}) {
        command->add_option(unused->flag())
            ->type_name(unused->placeholder())
            ->description("Has no effect; lets all roles share one command line");
    }
    command->footer(
        "A controller manages streams and tells clients where their segments are. It keeps nothing on disk. In a new\n"
        "cluster it waits for the first 'millrace segmentstore' or 'millrace node'.\n"
        "Prints one line 'ready controller=HOST:PORT http=HOST:PORT' when it serves.\n"
        "Examples:\n"
        "  millrace controller --zookeeper zk1:2181,zk2:2181,zk3:2181/millrace --node-id 101");
    command->callback([&line, command, settings] { choose_node(*command, line, *settings); });
}

void add_segmentstore_command(CLI::App& root, CommandLine& line) {
    const auto in_cluster = std::make_shared<server::NodeSettings>(server::NodeRoles::kSegmentStore);
    const auto alone = std::make_shared<server::ServerSettings>();
    CLI::App* command = root.add_subcommand("segmentstore", "Run a segment store of a cluster, or one on its own");
    add_server_flags(*command, line, *in_cluster);
    for (const config::SettingBase* setting : alone->all()) {
        if (in_cluster->find(setting->name()) == nullptr) add_setting_flag(*command, line, *setting);
    }
    const CLI::Option* standalone =
        command->add_flag("--standalone")->description("Run without a cluster, with one copy on this machine's disk");
    command->footer(
        "In a cluster, a segment store serves the containers that the controllers assign to it.\n"
        "With --standalone it takes the settings of 'millrace standalone' and serves segments by name, without "
        "streams.\n"
        "That suits programs that speak the data port's protocol themselves, such as load generators.\n"
        "The settings of a controller have no effect.\n"
        "Prints one line 'ready segmentstore=HOST:PORT http=HOST:PORT' when it serves; in a cluster also its bookie.\n"
        "Examples:\n"
        "  millrace segmentstore --zookeeper zk1:2181/millrace --storage file:/mnt/millrace --data-dir "
        "/var/lib/millrace\n"
        "  millrace segmentstore --standalone --data-dir ./data --segmentstore-port 0 --http-port 0");
    command->callback([&line, command, standalone, in_cluster, alone] {
        const bool is_alone = standalone->count() > 0;
        if (is_alone) {
            choose_server(*command, line, *alone, [&line, alone] { return run_standalone_store(line, *alone); });
        } else {
            choose_node(*command, line, *in_cluster);
            line.settings_hint = "A segment store without a cluster needs --standalone.";
        }
        for (const auto& [name, value] : line.flags) {
            if (line.settings->find(name) != nullptr) continue;
            throw CLI::ValidationError{
                "--" + name + (is_alone ? " is for a cluster; leave out --standalone" : " needs --standalone")};
        }
    });
}

}  // namespace

void add_node_commands(CLI::App& root, CommandLine& line) {
    add_node_command(root, line);
    add_controller_command(root, line);
    add_segmentstore_command(root, line);
}

}  // namespace millrace::cli
