// SPDX-License-Identifier: Apache-2.0
//
// millrace standalone: a whole server in one process, its settings, signals and exit codes. millrace segmentstore
// --standalone: its data port alone.
#include "cli/commands/standalone.h"

#include <memory>
#include <optional>
#include <string>

#include <CLI/CLI.hpp>

#include "cli/commands.h"
#include "cli/settings_options.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/telemetry/log.h"
#include "common/telemetry/log_writer.h"
#include "server/os/files.h"
#include "server/os/output.h"
#include "server/os/signals.h"
#include "server/process/server_process.h"
#include "server/settings/server_settings.h"
#include "server/standalone/standalone_server.h"

namespace millrace::cli {
namespace {

Task<int> serve(AsioRuntime& asio, const CommandLine& line, const server::ServerSettings& settings,
                server::ServerParts parts) {
    const Runtime runtime = asio.bundle();
    // Set with a signal's exit code; a failed journal never gets that far.
    OneShot<int> stop;
    Gate gate;
    std::optional<TerminationSignals> signals{asio};
    bool starting = true;
    gate.spawn(runtime.executor, [&]() -> Task<void> {
        if (!co_await signals->wait()) co_return;
        if (starting) {
            // Startup may be slow or hang on the storage. Nothing has been acknowledged yet, so exiting immediately is
            // safe.
            MR_LOG_INFO("stopped while starting");
            (void)log_line::flush(server::kLogFlushTimeout);
            exit_at_once(kDone);
        }
        stop.set(kDone);
    });

    server::StandaloneServer server{runtime, settings, parts};
    int code = kDone;
    auto started = co_await server.start();
    starting = false;
    if (!started) {
        code = fail(line, started.error());
    } else {
        // Keep serving even if stdout is a broken pipe or a full disk.
        if (auto told = write_all(kStandardOutput, server.ready_line() + "\n"); !told) {
            MR_LOG_INFO("ready line not printed", {"line", server.ready_line()}, {"reason", told.error()});
        }
        // Exit without an orderly stop, because nothing still in memory may be acknowledged.
        const auto die = [&line](std::string_view what, const Error& error) {
            (void)log_line::flush(server::kLogFlushTimeout);
            fail(line, {error.code(),
                        std::string{what} + " failed: " + error.detail() + "; fix the disk, then restart the server"});
            exit_at_once(kDiskFailed);
        };
        spawn(runtime.executor,
              [&server, die]() -> Task<void> { die("the journal", co_await server.journal_failed()); });
        if (parts == server::ServerParts::kAll) {
            spawn(runtime.executor,
                  [&server, die]() -> Task<void> { die("the metadata store", co_await server.metadata_failed()); });
        }
        notify_service_manager("READY=1");
        code = co_await stop.wait();
        notify_service_manager("STOPPING=1");
    }
    signals->cancel();
    co_await gate.close();
    // From here on, a second signal ends the process immediately.
    signals.reset();
    co_await server.stop();
    co_return code;
}

int run_server(const CommandLine& line, const server::ServerSettings& settings, server::ServerParts parts) {
    return server::run_server_process(settings,
                                      [&](AsioRuntime& runtime) { return serve(runtime, line, settings, parts); });
}

}  // namespace

void add_standalone_command(CLI::App& root, CommandLine& line) {
    const auto settings = std::make_shared<server::ServerSettings>();
    CLI::App* command = root.add_subcommand("standalone", "Run a whole server in one process");
    for (const config::SettingBase* setting : settings->all()) add_setting_flag(*command, line, *setting);
    const auto print = std::make_shared<bool>(false);
    command->add_flag("--print-settings", *print, "Print the settings in effect and where each comes from, and exit");
    command->footer(
        "You can also put each setting in an environment variable (MILLRACE_DATA_DIR) or in the file that\n"
        "--config names; docs/settings.md describes them all.\n"
        "Prints one line 'ready controller=HOST:PORT segmentstore=HOST:PORT http=HOST:PORT' once it is\n"
        "serving. SIGTERM and SIGINT stop it cleanly. If the journal's disk fails, the server exits with 74\n"
        "and you must restart it.\n"
        "Examples:\n"
        "  millrace standalone --data-dir /var/lib/millrace\n"
        "  millrace standalone --data-dir ./data --controller-port 0 --segmentstore-port 0 --http-port 0\n"
        "  millrace standalone --data-dir ./data --bind 0.0.0.0 --advertise stream.example.org\n"
        "  millrace standalone --config /etc/millrace.conf --print-settings");
    command->callback([&line, settings, print] {
        line.settings = settings.get();
        line.settings_may_be_missing = *print;
        line.action = [&line, settings, print] {
            if (*print) return print_line(line, format_settings(*settings, false)) ? kDone : kFailed;
            return run_server(line, *settings, server::ServerParts::kAll);
        };
    });
}

int run_standalone_store(const CommandLine& line, const server::ServerSettings& settings) {
    return run_server(line, settings, server::ServerParts::kSegmentStore);
}

}  // namespace millrace::cli
