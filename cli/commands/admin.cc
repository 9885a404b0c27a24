// SPDX-License-Identifier: Apache-2.0
//
// millrace admin verify|journal|containers|segments|extents|objects: these commands inspect a data directory, even
// while a server runs on it.

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/commands/reader_lock.h"
#include "cli/commands/recovery_commands.h"
#include "cli/render/admin_table.h"
#include "cli/render/text_table.h"
#include "cli/settings_options.h"
#include "common/base/text.h"
#include "common/base/transient.h"
#include "common/keyvalue/rocksdb/rocksdb_engine.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/telemetry/log.h"
#include "segmentstore/inspect/object_check.h"
#include "segmentstore/inspect/store_view.h"
#include "segmentstore/inspect/verify.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/store/store_format.h"
#include "segmentstore/tiering/history.h"
#include "server/frontend/json_text.h"
#include "server/os/machine.h"

namespace millrace::cli {
namespace {

using inspect::StorePlace;
using inspect::StoreView;

struct AdminArguments {
    StorePlace place;
    bool batches = false;
    std::string match;
    std::string segment;
};

// A running store changes its files during the inspection, so apparent damage is checked again.
constexpr int kChecksMax = 5;
constexpr std::chrono::milliseconds kPauseBetweenChecks{300};

Task<Result<ReaderLock>> exclude(Runtime runtime, StorePlace place) {
    // First report a path that is not a data directory.
    MR_CO_TRY_VOID(co_await segmentstore::read_store_format(runtime, place.data_directory));
    co_return co_await run_blocking(runtime.blocking,
                                    [directory = place.data_directory] { return ReaderLock::take(directory); });
}

Task<Result<std::unique_ptr<StoreView>>> open_view(Runtime runtime, StorePlace place, bool running) {
    auto view = co_await StoreView::open(runtime, place);
    for (int look = 2; running && look <= kChecksMax && !(view && (*view)->whole()); ++look) {
        co_await sleep_for(runtime.clock, kPauseBetweenChecks);
        auto other = co_await StoreView::open(runtime, place);
        if (!view)
            view = std::move(other);
        else if (other)
            (*view)->complete_from(std::move(*other));
    }
    co_return std::move(view);
}

// Fills an output table from a StoreView.
using FillTable = Task<Result<void>> (*)(Runtime runtime, StoreView& view, const AdminArguments& arguments,
                                         AdminTable& table);

Task<int> show(Runtime runtime, const CommandLine& line, const AdminArguments& arguments, FillTable fill) {
    auto exclusion = co_await exclude(runtime, arguments.place);
    if (!exclusion) co_return fail(line, exclusion.error());
    auto view = co_await open_view(runtime, arguments.place, !exclusion->server().empty());
    if (!view) co_return fail(line, view.error());
    AdminTable table;
    Result<void> filled = co_await fill(runtime, **view, arguments, table);
    int code = filled && table.print(line) ? kDone : kFailed;
    if (!filled) fail(line, filled.error());
    for (std::uint32_t number = 0; number < (*view)->container_count(); ++number) {
        if (const auto& trouble = (*view)->trouble(ContainerId{number})) code = fail(line, *trouble);
    }
    co_await (*view)->close();
    co_return code;
}

Task<Result<void>> containers_table(Runtime, StoreView& view, const AdminArguments&, AdminTable& table) {
    table.head({"container", "segments", "epoch", "log_first", "log_next", "operations", "tiered_operations", "objects",
                "snapshot"});
    for (std::uint32_t number = 0; number < view.container_count(); ++number) {
        const ContainerId id{number};
        const container::Container* container = view.container(id);
        if (container == nullptr) continue;
        const log::DurableLog& log = *view.log(id);
        const auto snapshot = container->anchored_snapshot();
        table.row(
            {number, container->counts().segments, log.epoch().number(), log.first().number(), log.next().number(),
             container->committed().number(), container->cursor().lsn.number(), container->objects().objects().size(),
             snapshot ? storage::ObjectName{id, snapshot->epoch, snapshot->sequence}.to_string() : std::string{}});
    }
    co_return ok();
}

Task<Result<void>> segments_table(Runtime, StoreView& view, const AdminArguments& arguments, AdminTable& table) {
    table.head({"segment", "container", "start", "length", "tiered_to", "state", "attributes"});
    for (std::uint32_t number = 0; number < view.container_count(); ++number) {
        const container::Container* container = view.container(ContainerId{number});
        if (container == nullptr) continue;
        for (const auto& segment : container->segments()) {
            if (segment->merged || segment->name.find(arguments.match) == std::string::npos) continue;
            const std::string state = segment->committed.sealed    ? "sealed"
                                      : segment->policy.is_table() ? "table"
                                                                   : "open";
            table.row({segment->name, number, segment->committed.start_offset, segment->committed.length,
                       segment->tiered.end(), state, segment->attributes.size()});
        }
    }
    co_return ok();
}

Task<Result<void>> extents_table(Runtime, StoreView& view, const AdminArguments& arguments, AdminTable& table) {
    table.head({"offset", "length", "in", "position"});
    for (std::uint32_t number = 0; number < view.container_count(); ++number) {
        const ContainerId id{number};
        const container::Container* container = view.container(id);
        if (container == nullptr) continue;
        for (const auto& segment : container->segments()) {
            if (segment->merged || segment->name != arguments.segment) continue;
            tiering::History history{view.storage(), id};
            MR_CO_TRY(const auto extents,
                      co_await history.extents(segment->tiered.extents(), segment->committed.start_offset));
            MR_CO_TRY_VOID(history.check_whole());
            for (const container::TieredExtent& extent : extents) {
                table.row({extent.offset, extent.length,
                           "object " + storage::ObjectName{id, extent.object.epoch, extent.object.sequence}.to_string(),
                           extent.position});
            }
            // Bytes that are in both the log and long-term storage are read from the storage.
            const std::int64_t logged = std::max(segment->extents.begin(), segment->tiered.end());
            for (std::int64_t at = logged; at < segment->extents.end();) {
                const container::Extent* extent = segment->extents.find(at);
                table.row(
                    {extent->offset, extent->length, "log entry " + to_string(extent->entry), extent->position()});
                at = extent->end();
            }
            co_return ok();
        }
    }
    co_return Error{ErrorCode::kNotFound,
                    "segment '" + arguments.segment + "' does not exist; 'millrace admin segments' lists them"};
}

std::string state_of(const container::ObjectTable::Object* object, bool anchored) {
    // The anchored snapshot is in use even if its replacement is already planned.
    if (anchored) return "in use";
    if (object == nullptr) return "left over";
    if (object->dead_since != container::Lsn{}) return "dead";
    return object->written && !object->snapshot ? "in use" : "planned";
}

Task<Result<void>> objects_table(Runtime, StoreView& view, const AdminArguments&, AdminTable& table) {
    table.head({"object", "kind", "bytes", "extents", "live_extents", "state"});
    for (std::uint32_t number = 0; number < view.container_count(); ++number) {
        const ContainerId id{number};
        const container::Container* container = view.container(id);
        if (container == nullptr) continue;
        MR_CO_TRY(const auto names, co_await view.storage().list(id));
        const Result<container::Anchor> anchor = container::decode_anchor(view.log(id)->anchor());
        tiering::History history{view.storage(), id};
        MR_CO_TRY(const auto all, co_await history.objects(container->objects().objects()));
        for (const storage::ObjectName& name : names) {
            const container::ObjectId object{name.epoch, name.sequence};
            const auto* known = all.contains(object) ? &all.at(object) : nullptr;
            const auto looked = co_await inspect::inspect_object(view.storage(), name);
            // A running store may have removed the object meanwhile.
            if (!looked && looked.error().is(ErrorCode::kNotFound)) continue;
            if (!looked) {
                const bool is_unread = storage::is_refusal(looked.error()) || is_transient(looked.error());
                table.row({name.to_string(), std::string{}, 0, 0, 0,
                           (is_unread ? "unreadable: " : "damaged: ") + looked.error().detail()});
                continue;
            }
            constexpr const char* kKinds[] = {"", "data", "snapshot", "index", "past", "shelf"};
            // All extents of an object were in use when an index took it.
            const bool is_member = known != nullptr && container->objects().find(object) == nullptr;
            const std::uint64_t live = is_member ? looked->footer.extents.size() : known ? known->live_extents : 0;
            table.row({name.to_string(), std::string{kKinds[static_cast<std::size_t>(looked->kind)]}, looked->bytes,
                       looked->footer.extents.size(), live, state_of(known, anchor && anchor->names(object))});
        }
    }
    co_return ok();
}

Task<int> show_journal(Runtime runtime, const CommandLine& line, const AdminArguments& arguments) {
    auto exclusion = co_await exclude(runtime, arguments.place);
    if (!exclusion) co_return fail(line, exclusion.error());
    AdminTable batches;
    batches.head({"file", "offset", "batch", "bytes", "proves", "written", "records"});
    log::BatchVisitor visit;
    if (arguments.batches) {
        visit = [&batches](const log::JournalFileInfo& file, std::uint64_t offset, const log::WholeBatch& batch) {
            batches.row({file.name, offset, batch.header.batch_seq, batch.header.padded_bytes,
                         batch.header.synced_through, time_text(batch.header.wall_time_ms), describe_records(batch)});
        };
    }
    std::optional<Result<std::vector<log::JournalFileInfo>>> files;
    for (int look = 1; look <= kChecksMax; ++look) {
        batches.clear_rows();
        files = co_await log::list_journal_files(runtime, arguments.place.journal(), visit);
        if (*files || exclusion->server().empty()) break;
        co_await sleep_for(runtime.clock, kPauseBetweenChecks);
    }
    if (!*files) co_return fail(line, files->error());
    if (arguments.batches) co_return batches.print(line) ? kDone : kFailed;
    AdminTable table;
    table.head({"file", "bytes", "used", "batches", "records", "first_batch", "last_batch", "written", "remark"});
    for (const log::JournalFileInfo& file : **files) {
        const bool spare = file.header && file.batches == 0;
        table.row({file.name, file.bytes, file.end, file.batches, file.records, file.first_batch, file.last_batch,
                   file.batches == 0 ? std::string{} : time_text(file.last_wall_time_ms),
                   spare ? std::string{"spare"} : file.remark});
    }
    co_return table.print(line) ? kDone : kFailed;
}

// Keeps only the damage that both passes found.
void keep_common(std::vector<std::string>& damage, const std::vector<std::string>& again) {
    std::erase_if(damage,
                  [&](const std::string& one) { return std::find(again.begin(), again.end(), one) == again.end(); });
}

constexpr std::string_view kMetadata = "metadata store: ";

// Verifies the stream metadata, and stops at the first error. A segment store that runs alone has no metadata.
Task<inspect::VerifyReport> verify_metadata(Runtime runtime, std::string directory) {
    inspect::VerifyReport report;
    const auto note = [&report](const Error& error) { report.add(error, kMetadata); };
    if (const auto names = co_await runtime.disk.list(directory); !names) {
        if (names.error().is(ErrorCode::kNotFound)) {
            report.checked_all = true;
            report.remarks.push_back(
                "no metadata store found; that is normal for 'millrace segmentstore --standalone', but 'millrace "
                "standalone' has then lost all its streams, and refuses to start");
        } else {
            note(names.error());
        }
        co_return report;
    }
    const auto engine = keyvalue::make_rocksdb_engine({});
    auto store =
        co_await engine->open(runtime, {.directory = directory, .log = true, .read_only = true, .without_lock = true});
    if (!store) {
        note(store.error());
        co_return report;
    }
    const auto verified = co_await (*store)->verify();
    report.checked_all = verified.ok();
    if (!verified) note(verified.error());
    co_await (*store)->close();
    co_return report;
}

// For a running store, reports only the damage that every pass finds.
template <class Look>
Task<inspect::VerifyReport> verify_with_retries(Runtime runtime, bool running, Look look) {
    inspect::VerifyReport report = co_await look();
    for (int looks = 2; running && !report.clean() && looks <= kChecksMax; ++looks) {
        co_await sleep_for(runtime.clock, kPauseBetweenChecks);
        inspect::VerifyReport again = co_await look();
        // An incomplete pass does not disprove earlier findings.
        if (report.checked_all && !again.checked_all) continue;
        if (report.checked_all) keep_common(again.damage, report.damage);
        report = std::move(again);
    }
    co_return report;
}

Task<int> verify(Runtime runtime, const CommandLine& line, const AdminArguments& arguments) {
    const StorePlace& place = arguments.place;
    auto exclusion = co_await exclude(runtime, place);
    // Any other error is damage, which the report will list.
    if (!exclusion &&
        (exclusion.error().is(ErrorCode::kNotFound) || exclusion.error().is(ErrorCode::kPermissionDenied))) {
        co_return fail(line, exclusion.error());
    }
    const bool running = exclusion && !exclusion->server().empty();
    inspect::VerifyReport report =
        co_await verify_with_retries(runtime, running, [&] { return inspect::verify(runtime, place); });
    report.append(co_await verify_with_retries(
        runtime, running, [&] { return verify_metadata(runtime, place.data_directory + "/metadata"); }));
    if (running) {
        report.remarks.push_back("a server is running on it (" + exclusion->server() +
                                 "): files created or removed during the check were skipped");
    } else if (exclusion && !exclusion->held()) {
        report.remarks.push_back("the directory could not be locked against a starting server: " +
                                 exclusion->trouble());
    }
    const std::string sum = counted(report.containers, "container") + ", " +
                            counted_with_commas(report.segments, "segment") + ", " +
                            counted(report.log_entries, "log entry", "log entries") + ", " +
                            counted_with_commas(report.objects, "intact object") + " (" +
                            with_commas(report.object_bytes) + " bytes); result: ";
    bool printed = true;
    if (line.json()) {
        const nlohmann::ordered_json json{{"containers", report.containers},     {"segments", report.segments},
                                          {"log_entries", report.log_entries},   {"objects", report.objects},
                                          {"object_bytes", report.object_bytes}, {"damage", report.damage},
                                          {"unchecked", report.unchecked},       {"remarks", report.remarks}};
        printed = print_line(line, server::json_text(json));
    } else {
        for (const std::string& damage : report.damage) printed = printed && print_line(line, "damage: " + damage);
        for (const std::string& part : report.unchecked) printed = printed && print_line(line, "not checked: " + part);
        for (const std::string& remark : report.remarks) printed = printed && print_line(line, "remark: " + remark);
        const char* const result = !report.clean()            ? "damaged"
                                   : report.unchecked.empty() ? "no damage"
                                                              : "no damage in what could be read";
        printed = printed && print_line(line, sum + result);
    }
    if (!printed) co_return kFailed;
    if (!report.clean()) {
        co_return fail(line, {ErrorCode::kCorrupt, "'" + place.data_directory + "' is damaged in " +
                                                       counted(report.damage.size(), "place")});
    }
    if (report.unchecked.empty()) co_return kDone;
    co_return fail(line, {ErrorCode::kPermissionDenied,
                          "some of '" + place.data_directory + "' could not be read, and was not checked"});
}

int run_admin(UniqueFunction<Task<int>(Runtime)> action) {
    log_line::set_level(log_line::Level::kWarn);
    raise_descriptor_limit();
    AsioRuntime runtime;
    return runtime.run_main([&]() -> Task<int> { return action(runtime.bundle()); });
}

}  // namespace

void add_admin_commands(CLI::App& root, CommandLine& line) {
    CLI::App* admin = root.add_subcommand("admin", "Inspect and verify a data directory, or recover a cluster");
    admin->require_subcommand(1);
    const auto arguments = std::make_shared<AdminArguments>();
    const auto add = [&](const char* name, const char* about, const char* footer, auto action) {
        CLI::App* command = admin->add_subcommand(name, about);
        command->add_option("DATA-DIR", arguments->place.data_directory, "The data directory of a server")->required();
        CLI::Option* directory = command->add_option(
            "--storage-dir", arguments->place.storage_directory,
            "The server's long-term storage directory, if it is not the default one inside the data directory");
        command
            ->add_option("--storage", arguments->place.storage_directory,
                         "The long-term storage, as file:DIR or s3://BUCKET/PREFIX")
            ->transform(with_home)
            ->type_name("PLACE")
            ->excludes(directory);
        add_output_option(*command, line);
        command->footer(footer);
        command->callback([&line, arguments, action] {
            line.action = [&line, arguments, action] {
                return run_admin(
                    [&line, arguments, action](Runtime runtime) { return action(runtime, line, *arguments); });
            };
        });
        return command;
    };
    const auto table = [](FillTable fill) {
        return [fill](Runtime runtime, const CommandLine& command_line, const AdminArguments& given) {
            return show(runtime, command_line, given, fill);
        };
    };
    add("verify", "Verify every checksum and check that no referenced data is missing",
        "Reads the whole journal and all of long-term storage, and changes nothing. If it finds damage, it\n"
        "reports where and exits with 1.\n"
        "Read access is enough, so you can use a read-only mount or another user. The command lists any files\n"
        "that it cannot read, and then also exits with 1. If no server is running on the directory, none can\n"
        "start until the check ends.\n"
        "Examples:\n"
        "  millrace admin verify /var/lib/millrace\n"
        "  millrace admin verify ./data --output json",
        verify);
    add("journal", "List the files of the journal, or its batches",
        "'used' is the offset at which the last complete batch ends. A spare file is ready for use and holds\n"
        "no batches yet.\n"
        "Examples:\n"
        "  millrace admin journal ./data\n"
        "  millrace admin journal ./data --batches",
        show_journal)
        ->add_flag("--batches", arguments->batches,
                   "List each batch, its contents, and the batch up to which it proves the journal durable");
    add("containers", "List containers with their logs",
        "The journal holds the entries from log_first up to, but not including, log_next.\n"
        "Examples:\n"
        "  millrace admin containers ./data\n"
        "  millrace admin containers ./data --output json",
        table(containers_table));
    add("segments", "List segments",
        "The bytes from 'start' to 'length' are readable. Those before 'tiered_to' are in long-term storage;\n"
        "the rest are in the journal.\n"
        "Examples:\n"
        "  millrace admin segments ./data\n"
        "  millrace admin segments ./data --match logs/dpkg",
        table(segments_table))
        ->add_option("--match", arguments->match, "List only segments whose name contains this text");
    add("extents", "List where the bytes of a segment are stored",
        "Examples:\n  millrace admin extents ./data 'logs/dpkg/0.#epoch.0'", table(extents_table))
        ->add_option("SEGMENT", arguments->segment, "The segment's name, as 'millrace admin segments' shows it")
        ->required();
    add("objects", "List the objects of long-term storage",
        "The server deletes a 'dead' object with the next snapshot. A 'left over' object was being written\n"
        "when a server crashed.\n"
        "Examples:\n"
        "  millrace admin objects ./data\n"
        "  millrace admin objects ./data --storage-dir /mnt/archive",
        table(objects_table));
    add_recover_command(*admin, line);
}

}  // namespace millrace::cli
