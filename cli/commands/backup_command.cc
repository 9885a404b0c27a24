// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/backup_command.h"

#include <filesystem>
#include <memory>
#include <utility>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/controller_call.h"
#include "cli/render/admin_table.h"
#include "cli/render/text_table.h"
#include "cli/settings_options.h"
#include "client/control/controller_client.h"
#include "common/base/text.h"
#include "common/cluster/records.h"
#include "proto/controller/methods.h"
#include "segmentstore/storage/open/open_storage.h"
#include "server/frontend/json_text.h"
#include "server/node/cluster_operator.h"
#include "server/os/data_directory.h"
#include "server/os/secret_files.h"
#include "server/recovery/backup.h"

namespace millrace::cli {
namespace {

constexpr std::chrono::seconds kProgressEvery{3};
constexpr std::chrono::hours kFlushLimit{1};
// Longer than a failover takes.
constexpr std::chrono::seconds kUnservedMax{60};

struct BackupArguments {
    std::string storage;
    std::string directory;
    recovery::BackupRequest request;
};

nlohmann::ordered_json backup_as_json(const recovery::Manifest& backup) {
    return {{"number", backup.number}, {"time_ms", backup.metadata.taken_ms}, {"objects", backup.objects.size()},
            {"bytes", backup.bytes()}, {"complete", backup.is_complete()},    {"one_moment", !backup.moment.empty()}};
}

std::string size_text(std::uint64_t bytes) { return rounded_size(static_cast<double>(bytes)); }

Task<Result<recovery::BackupResult>> take_backup(Runtime runtime, client::ControllerClient& controllers,
                                                 const CommandLine& line, std::string place,
                                                 recovery::BackupRequest request) {
    MonotonicTime quiet_until;
    request.call = [&](std::string method, std::string body) {
        return controllers.call(std::move(method), std::move(body));
    };
    server::ClusterOperator remote{runtime.clock, request.call, [&](const std::string& reasons) {
                                       if (runtime.clock.now() >= quiet_until) remark(line, "waiting: " + reasons);
                                   }};
    request.flush = [&]() -> Task<Result<void>> {
        quiet_until = runtime.clock.now() + kProgressEvery;
        remark(line, "flushing the servers");
        MR_CO_TRY_VOID(co_await remote.flush(Deadline::after(runtime.clock, kFlushLimit), kUnservedMax));
        co_return ok();
    };
    request.progress = progress_printer(runtime, line);
    MR_CO_TRY(const auto source, co_await storage::open_storage(runtime, std::move(place)));
    // A server with users flushes only for a caller who logs in.
    const ClientOptions& options = line.client.options;
    request.has_users = !options.credentials.user.empty() || !options.credentials.token_file.empty() ||
                        !options.tls.certificate_file.empty();
    MR_CO_TRY(recovery::BackupResult result, co_await recovery::back_up(runtime, *source, std::move(request)));
    if (!result.damage.empty()) co_return std::move(result);
    records::ClusterChange note;
    note.set_version(cluster::kRecordVersion);
    note.set_kind(records::ClusterChange::NOTE_BACKUP);
    note.set_backup_ms(result.manifest.metadata.taken_ms);
    const Result<std::string> noted =
        co_await controllers.call(std::string{proto::kChangeMethod}, note.SerializeAsString());
    if (!noted && !noted.error().is(ErrorCode::kUnsupported))
        remark(line, "the servers' metric does not show this backup: " + noted.error().detail());
    co_return std::move(result);
}

Result<void> check_destination(const std::string& place, const std::string& source) {
    MR_TRY_VOID(check_outside(place, source));
    const std::string directory = storage::directory_of_place(place);
    if (directory.empty()) return ok();
    std::error_code ignored;  // opening the place reports it
    std::filesystem::path outer = std::filesystem::weakly_canonical(std::filesystem::absolute(directory), ignored);
    outer = (outer / "").parent_path().parent_path();
    if (status(outer, ignored).type() == std::filesystem::file_type::not_found) {
        return Error{ErrorCode::kFailedPrecondition,
                     "the directory '" + outer.string() + "' does not exist. Mount its disk, or create it"};
    }
    for (; outer.has_relative_path(); outer = outer.parent_path()) {
        if (server::was_served(outer.string())) return check_outside(place, outer.string());
    }
    return ok();
}

int run_backup(const CommandLine& line, const BackupArguments& arguments) {
    const std::string place =
        arguments.directory.empty() ? arguments.storage : "file:" + arguments.directory + "/storage";
    if (place.empty()) return fail_usage(line, {ErrorCode::kInvalidArgument, "--storage or --data-dir is required"});
    if (std::error_code ignored;
        !arguments.directory.empty() &&
        status(std::filesystem::path{arguments.directory}, ignored).type() == std::filesystem::file_type::not_found)
        return fail(line, {ErrorCode::kNotFound, "the directory '" + arguments.directory + "' does not exist"});
    if (const auto fit = check_destination(arguments.request.backups, place); !fit) return fail(line, fit.error());
    server::secrets::close_new_files_to_others();
    Result<recovery::BackupResult> result = Error{ErrorCode::kCancelled, "interrupted"};
    const auto begun =
        with_controllers(line, [&](Runtime runtime, client::ControllerClient& controllers) -> Task<void> {
            result = co_await take_backup(runtime, controllers, line, place, arguments.request);
        });
    if (!begun || !result) return fail(line, begun ? result.error() : begun.error());
    if (line.json()) {
        auto json = backup_as_json(result->manifest);
        json.update({{"copied_bytes", result->copied_bytes},
                     {"removed_backups", result->removed_backups},
                     {"damage", result->damage}});
        if (!print_line(line, server::json_text(json, 2))) return kFailed;
    } else {
        print_backup(line, result->manifest,
                     result->manifest.is_complete() ? "is complete and verified" : "is incomplete");
        const std::size_t removed = result->removed_backups;
        const std::string done = "copied " + size_text(result->copied_bytes) +
                                 (result->manifest.number == 1 ? " to a new place" : "") +
                                 (removed > 0 ? ", and removed " + counted(removed, "older backup") : "");
        if (report_done(line, done) != kDone) return kFailed;
    }
    if (result->manifest.moment.empty() && result->damage.empty())
        remark(line, "the backup is not one moment, because the servers' upgrade is not finished");
    if (result->repaired > 0)
        remark(line, "replaced " + counted(result->repaired, "damaged or missing file") + " of earlier backups");
    for (const std::string& sentence : result->damage) fail(line, {ErrorCode::kCorrupt, sentence});
    return result->damage.empty() ? kDone : kFailed;
}

}  // namespace

void add_backups_argument(CLI::App& command, std::string& place) {
    // A mistyped address must not become the name of a directory.
    const auto check = [](const std::string& text) -> std::string {
        const bool is_path = !text.empty() && text.find(':') >= text.find('/');
        return is_path || storage::check_place(text) ? "" : "it should be a directory or s3://BUCKET/PREFIX";
    };
    command.add_option("PLACE", place, "The place of the backups: a directory or s3://BUCKET/PREFIX")
        ->required()
        ->transform(with_home)
        ->check(check);
}

Result<void> check_outside(const std::string& place, const std::string& outer) {
    const auto resolved = [](const std::string& text) {
        const std::string directory = storage::directory_of_place(text);
        std::error_code ignored;  // opening the place reports it
        const auto path = std::filesystem::weakly_canonical(std::filesystem::absolute(directory, ignored), ignored);
        return ((path.empty() ? std::filesystem::path{text} : path) / "").string();
    };
    if (resolved(place) == resolved(outer) || !resolved(place).starts_with(resolved(outer))) return ok();
    return Error{ErrorCode::kInvalidArgument, "'" + place + "' lies inside '" + outer + "'. Name a place outside it"};
}

recovery::CopyProgress progress_printer(Runtime runtime, const CommandLine& line) {
    return [&line, &clock = runtime.clock, due = runtime.clock.now()](std::size_t done, std::size_t objects) mutable {
        if (clock.now() < due) return;
        due = clock.now() + kProgressEvery;
        remark(line, with_commas(done) + " of " + counted_with_commas(objects, "object"));
    };
}

void print_backup(const CommandLine& line, const recovery::Manifest& backup, const std::string& state) {
    print_line(line, line.json()
                         ? server::json_text(backup_as_json(backup), 2)
                         : "backup " + std::to_string(backup.number) + " " + state + ": " + size_text(backup.bytes()) +
                               " in " + counted_with_commas(backup.objects.size(), "object"));
}

Task<Result<void>> print_backups(Runtime runtime, const CommandLine& line, std::string place) {
    MR_CO_TRY(const auto backups, co_await recovery::open_backups(runtime, std::move(place)));
    MR_CO_TRY(const std::vector<std::uint64_t> numbers, co_await recovery::list_manifests(*backups));
    auto json = nlohmann::ordered_json::array();
    std::vector<std::vector<std::string>> rows{{"NUMBER", "TIME", "OBJECTS", "SIZE", "COMPLETE"}};
    Result<void> all_read = ok();
    for (const std::uint64_t number : numbers) {
        const Result<recovery::Manifest> backup = co_await recovery::load_manifest(*backups, number);
        if (!backup) {
            all_read = backup.error();
            continue;
        }
        json.push_back(backup_as_json(*backup));
        rows.push_back({std::to_string(number), time_text(static_cast<std::uint64_t>(backup->metadata.taken_ms)),
                        with_commas(backup->objects.size()), size_text(backup->bytes()),
                        backup->is_complete() ? "yes" : "no"});
    }
    print_line(line, line.json() ? server::json_text(json, 2) : format_table(rows));
    co_return all_read;
}

void add_backup_command(CLI::App& root, CommandLine& line) {
    const auto arguments = std::make_shared<BackupArguments>();
    CLI::App* command = root.add_subcommand("backup", "Back up a running server or cluster");
    add_backups_argument(*command, arguments->request.backups);
    command
        ->add_option("--storage", arguments->storage, "The servers' long-term storage: file:DIR or s3://BUCKET/PREFIX")
        ->envname("MILLRACE_STORAGE")
        ->transform(with_home)
        ->type_name("PLACE");
    command
        ->add_option("--data-dir", arguments->directory,
                     "Instead, a standalone server's directory that has its storage")
        ->transform(with_home)
        ->type_name("DIR");
    command
        ->add_option("--keep", arguments->request.keep,
                     "Remove all but the newest N backups and the newest complete one")
        ->check(CLI::Range(1, 1000000000))
        ->type_name("N");
    command->add_flag("--verify", arguments->request.verifies_all,
                      "Read all earlier copies that the backup uses, and replace damaged ones");
    add_client_options(*command, line);
    command->footer(
        "The backup has everything that was acknowledged before the command began, but no secrets. The command\n"
        "flushes the servers, and checks and copies the objects that PLACE lacks. It needs an administrator, and must\n"
        "be able to read the storage. It exits with 1 if it has met damage. docs/operate/backup.md has the details.\n"
        "Examples:\n"
        "  millrace backup /backup/millrace --data-dir /var/lib/millrace\n"
        "  millrace backup s3://backups/millrace --storage file:/mnt/millrace --keep 7");
    command->callback(
        [&line, arguments] { line.action = [&line, arguments] { return run_backup(line, *arguments); }; });
}

}  // namespace millrace::cli
