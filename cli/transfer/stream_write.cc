// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/stream_write.h"

#include <iostream>
#include <memory>
#include <string>

#include <nlohmann/json.hpp>

#include "cli/input/json_record.h"
#include "cli/input/key_rule.h"
#include "cli/input/length_reader.h"
#include "cli/input/line_reader.h"
#include "cli/registry_call.h"
#include "cli/transfer/atomic_write.h"
#include "cli/transfer/program_output.h"
#include "cli/transfer/write_run.h"
#include "server/os/clocks.h"
#include "server/os/files.h"
#include "server/os/signals.h"

namespace millrace::cli {
namespace {

Result<std::unique_ptr<EventInput>> make_input(const WriteArguments& arguments, EventInput::Source source) {
    using Input = std::unique_ptr<EventInput>;
    const std::size_t most = arguments.schema ? WriteRun::kJsonLineBytesMax : kMaxEventBytes;
    if (arguments.framing == "json" && (arguments.key_column || arguments.key_field > 0 || arguments.has_key_regex ||
                                        arguments.number || arguments.schema)) {
        return schema::invalid(
            "--framing json takes whole records, so it excludes --key-field, --key-regex, --key-column, --number and "
            "--schema");
    }
    if (arguments.framing == "length") {
        if (arguments.key_column) return schema::invalid("--framing length and --key-column exclude each other");
        return Input{std::make_unique<LengthReader>(std::move(source), most)};
    }
    if (!arguments.key_column) {
        return Input{
            std::make_unique<LineReader>(std::move(source), most, arguments.schema ? "a line of JSON" : "an event")};
    }
    MR_TRY(KeyColumn column, KeyColumn::parse(*arguments.key_column, arguments.separator, arguments.header));
    return Input{std::make_unique<RowReader>(std::move(source), std::move(column))};
}

Result<std::unique_ptr<KeyRule>> make_rule(const WriteArguments& arguments) {
    if (arguments.has_key) return KeyRule::constant(arguments.key);
    if (arguments.key_field > 0) return KeyRule::field(arguments.key_field);
    if (arguments.has_key_regex) return KeyRule::regex(arguments.key_regex);
    return std::unique_ptr<KeyRule>{};
}

// The end of a pipe looks the same whether its producer has finished or died.
Result<void> check_shows_its_end(const CommandLine& line, const WriteArguments& arguments) {
    const bool accepts_pipe = arguments.has_file && arguments.file == "-";
    if (!arguments.atomic || !line.program.empty() || accepts_pipe || !is_pipe(arguments.file)) return ok();
    const std::string command = "millrace write " + arguments.stream + " --atomic";
    return schema::invalid(
        "the input is a pipe, so --atomic would commit a part of it if its producer died. Let the command run the "
        "producer: '" +
        command + " -- PROGRAM ARGUMENTS...'. To commit whatever arrives on stdin, name it: '" + command + " -'");
}

// Returns null unless the command names a program.
Result<std::unique_ptr<ProgramOutput>> find_input_program(const CommandLine& line, const WriteArguments& arguments) {
    if (line.program.empty()) return std::unique_ptr<ProgramOutput>{};
    if (arguments.file != "-") return schema::invalid("give either a file or a program after --");
    return ProgramOutput::find(line.program);
}

// Holds either a writer or a transaction.
struct WriteTarget {
    std::unique_ptr<EventWriter> writer;
    std::unique_ptr<Transaction> transaction;
};

Result<WriteTarget> open_write_target(Client& client, const StreamName& stream, bool atomic,
                                      std::chrono::milliseconds lease) {
    WriteTarget target;
    if (atomic) {
        MR_TRY(const auto writer, client.create_transactional_writer(stream, {lease, WriteRun::kWriterMemoryBytes}));
        MR_TRY(target.transaction, writer->begin());
    } else {
        MR_TRY(target.writer, client.create_writer(stream, {.memory_bytes = WriteRun::kWriterMemoryBytes}));
    }
    return target;
}

struct WriteReport {
    int code = kDone;
    Acknowledgements::Totals known;
    std::string transaction{};
    std::string status{};
};

WriteReport write_directly(const CommandLine& line, WriteRun& run, std::unique_ptr<EventWriter> writer) {
    const auto result = run.write_all_events();
    // Events written before a failure still reach the stream, so the report must wait for them.
    const auto settled = run.settle();
    writer->abandon();  // the counts are final from here on

    int code = kDone;
    if (!result) code = fail(line, result.error());
    // A failed writer returns the same error from every call.
    if (!settled && (result.ok() || settled.error().detail() != result.error().detail()))
        code = fail(line, settled.error());
    if (code != kDone) remark(line, run.how_to_resume());
    return {code, run.acknowledged()};
}

WriteReport write_atomically(const CommandLine& line, const StreamName& stream, WriteRun& run,
                             std::unique_ptr<Transaction> transaction, ProgramOutput* program) {
    const Acknowledgements::Totals nothing = run.acknowledged();
    auto result = run.write_all_events();
    if (program != nullptr) program->stop();
    if (result) result = run.settle();
    run.wipe_progress();
    if (!result) fail(line, result.error());
    const AtomicOutcome outcome = end_atomic_write(line, stream, *transaction, result.ok());
    const std::string id = transaction->id().to_string();
    if (outcome == AtomicOutcome::kVisible) return {kDone, run.acknowledged(), id, "committed"};
    if (outcome == AtomicOutcome::kCommitted) return {kFailed, run.acknowledged(), id, "committing"};
    return {kFailed, nothing, id, outcome == AtomicOutcome::kAborted ? "aborted" : "unknown"};
}

}  // namespace

int write_command(const CommandLine& line, const WriteArguments& arguments) {
    const auto name = parse_stream_name(line, arguments.stream);
    if (!name) return fail_usage(line, name.error());
    const auto rule = make_rule(arguments);
    if (!rule) return fail_usage(line, rule.error());
    const auto headers = parse_header_options(arguments.record_headers);
    if (!headers) return fail_usage(line, headers.error());
    const auto lease = config::parse_duration(arguments.lease, config::TimeUnit::kSeconds);
    if (!lease) return fail_usage(line, Error{lease.error()}.while_doing("--lease"));
    if (*lease < std::chrono::seconds{10}) {
        return fail_usage(line,
                          {ErrorCode::kInvalidArgument, "--lease is " + arguments.lease + "; it must be at least 10s"});
    }
    const auto version = parse_schema_version(arguments.schema_version);
    if (!version) return fail_usage(line, version.error());
    if (const auto checked = check_shows_its_end(line, arguments); !checked) return fail_usage(line, checked.error());
    Descriptor from{kStandardInput, false};
    const auto program = find_input_program(line, arguments);
    if (!program) return fail_usage(line, program.error());
    const auto made = make_input(arguments, [&](char* into, std::size_t size) {
        return *program ? (*program)->read(into, size) : read_some(from.number(), into, size);
    });
    if (!made) return fail_usage(line, made.error());
    EventInput& input = **made;
    if (arguments.file != "-") {
        auto opened = open_for_reading(arguments.file);
        if (!opened) return fail(line, opened.error());
        from = std::move(opened).value();
    }

    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    std::optional<schema::EventEncoder> encoder;
    if (arguments.schema) {
        const auto found = fetch_stream_schema(line, *name, *version);
        if (!found) return fail(line, found.error());
        encoder.emplace(found->id, found->parsed, arguments.message, arguments.dialect);
    }
    Result<StoredKey> stored_key = StoredKey{};
    if (encoder && arguments.key_name) stored_key = StoredKey::make(encoder->schema(), *arguments.key_name);
    if (!stored_key) return fail(line, stored_key.error());
    auto target =
        open_write_target(**client, *name, arguments.atomic, std::chrono::ceil<std::chrono::milliseconds>(*lease));
    if (!target) return fail(line, target.error());
    catch_stop_signals();
    if (arguments.atomic) std::cerr << "transaction " << target->transaction->id().to_string() << std::endl;

    WriteRun run{line,
                 arguments,
                 input,
                 rule->get(),
                 encoder ? &*encoder : nullptr,
                 arguments.key_name ? &*stored_key : nullptr,
                 *headers,
                 arguments.atomic ? target->transaction->events() : *target->writer};
    const std::int64_t begin = now_ns();
    const WriteReport report = arguments.atomic
                                   ? write_atomically(line, *name, run, std::move(target->transaction), program->get())
                                   : write_directly(line, run, std::move(target->writer));
    int code = report.code;
    if (run.totals().without_field > 0 && report.known.acknowledged > 0) {
        std::cerr << "millrace write: " << run.totals().without_field << " " << input.noun() << "s have no field "
                  << arguments.key_field << " and were written with an empty key" << std::endl;
    }
    if (const std::string doubt = input.remark(); !doubt.empty()) remark(line, doubt);
    if (line.json()) {
        nlohmann::ordered_json json{{"acknowledged_events", report.known.acknowledged},
                                    {"all_up_to", report.known.all_up_to},
                                    {"bytes", run.totals().bytes},
                                    {"seconds", static_cast<double>(now_ns() - begin) / 1e9}};
        if (arguments.atomic) json.update({{"transaction", report.transaction}, {"status", report.status}});
        if (!print_line(line, json.dump())) code = kFailed;
        if (arguments.atomic && code != report.code) remark(line, "the input is committed. Do not write it again");
    }
    std::cerr << "acknowledged " << report.known.acknowledged << " events" << std::endl;
    return code;
}

}  // namespace millrace::cli
