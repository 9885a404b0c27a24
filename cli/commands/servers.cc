// SPDX-License-Identifier: Apache-2.0
//
// millrace standalone, node, controller and segmentstore: the commands that run a server.
#include <functional>
#include <memory>
#include <string>

#include <CLI/CLI.hpp>

#include "cli/commands.h"
#include "cli/settings_options.h"
#include "server/node/process/node_server.h"
#include "server/node/process/node_settings.h"
#include "server/standalone/standalone_server.h"

namespace millrace::cli {
namespace {

constexpr const char* kPrintFlag = "--print-settings";
constexpr const char* kPrintAbout = "Print the settings in effect and where each comes from, and exit";

void add_server_flags(CLI::App& command, CommandLine& line, const config::SettingsSet& settings) {
    for (const config::SettingBase* setting : settings.all()) add_setting_flag(command, line, *setting);
    command.add_flag(kPrintFlag)->description(kPrintAbout);
}

// `settings` outlive the action.
void choose_server(bool only_prints, CommandLine& line, config::SettingsSet& settings, std::function<int()> run) {
    line.settings = &settings;
    line.settings_may_be_missing = only_prints;
    line.action = [&line, &settings, run = std::move(run)] {
        if (line.settings_may_be_missing) return print_line(line, format_settings(settings, false)) ? kDone : kFailed;
        return run();
    };
}

void choose_node(const CLI::App& command, CommandLine& line, server::NodeSettings& settings) {
    choose_server(command.count(kPrintFlag) > 0, line, settings, [&line, &settings] {
        return server::run_node(settings, [&line](const Error& error) { fail(line, error); });
    });
}

void choose_standalone(bool only_prints, CommandLine& line, server::ServerSettings& settings,
                       server::ServerParts parts) {
    choose_server(only_prints, line, settings, [&line, &settings, parts] {
        return server::run_standalone(settings, parts, [&line](const Error& error) { fail(line, error); });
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
            choose_standalone(command->count(kPrintFlag) > 0, line, *alone, server::ServerParts::kSegmentStore);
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

void add_standalone_command(CLI::App& root, CommandLine& line) {
    const auto settings = std::make_shared<server::ServerSettings>();
    CLI::App* command = root.add_subcommand("standalone", "Run a whole server in one process");
    for (const config::SettingBase* setting : settings->all()) add_setting_flag(*command, line, *setting);
    const auto print = std::make_shared<bool>(false);
    command->add_flag(kPrintFlag, *print, kPrintAbout);
    command->footer(
        "You can also put each setting in an environment variable (MILLRACE_DATA_DIR) or in the file that\n"
        "--config names; docs/settings.md describes them all.\n"
        "Prints one line 'ready controller=HOST:PORT segmentstore=HOST:PORT http=HOST:PORT' once it is\n"
        "serving. SIGTERM and SIGINT stop it cleanly. If the journal's disk fails, the server exits with 74\n"
        "and you must restart it.\n"
        "The log on stderr names the address of the web console, by default http://127.0.0.1:10090/.\n"
        "Examples:\n"
        "  millrace standalone --data-dir /var/lib/millrace\n"
        "  millrace standalone --data-dir ./data --controller-port 0 --segmentstore-port 0 --http-port 0\n"
        "  millrace standalone --data-dir ./data --security on --bind 0.0.0.0 --advertise stream.example.org\n"
        "  millrace standalone --config /etc/millrace.conf --print-settings");
    command->callback(
        [&line, print, settings] { choose_standalone(*print, line, *settings, server::ServerParts::kAll); });
}

void add_node_commands(CLI::App& root, CommandLine& line) {
    add_node_command(root, line);
    add_controller_command(root, line);
    add_segmentstore_command(root, line);
}

}  // namespace millrace::cli
