// SPDX-License-Identifier: Apache-2.0
//
// millrace schema register|list|show|check|delete|compatibility
#include <string>
#include <vector>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/commands/confirmation.h"
#include "cli/registry_call.h"
#include "cli/render/text_table.h"
#include "common/base/text_file.h"
#include "common/schema/registry_terms.h"
#include "common/schema/schema_files.h"
#include "server/frontend/previews.h"
#include "server/os/files.h"

namespace millrace::cli {
namespace {

using records::SchemaReply;
using records::SchemaRequest;

struct SchemaArguments {
    std::string target;
    std::optional<std::string> subject;
    std::optional<std::string> version;
    std::string file;
    std::string type;
    std::vector<std::string> references;
    std::optional<std::string> mode;
    bool deleted = false;
    bool permanent = false;
    Confirmation confirmation;
};

// Sends the request with the file's schema, and prints the registry's remarks.
Result<SchemaReply> send_schema_file(const CommandLine& line, const SchemaArguments& arguments, SchemaRequest request) {
    MR_TRY(const std::string text, load_text_file(arguments.file == "-" ? "/dev/stdin" : arguments.file));
    const std::optional<schema::Format> named = schema::parse_format(arguments.type);
    MR_TRY(const schema::Format format, named ? *named : schema::guess_format(arguments.file, text));
    request.mutable_schema()->set_format(static_cast<std::uint32_t>(format));
    request.mutable_schema()->set_text(schema::fitted(text));
    MR_TRY(SchemaReply reply, exchange_with_registry(line, request));
    if (reply.refusal() == schema::kInvalidSchema) {
        std::string advice = schema::advice_on(arguments.file, text);
        const bool is_guess = !named && !arguments.file.ends_with(".avsc") && !arguments.file.ends_with(".proto");
        // Avro and JSON Schema both begin as JSON, so the choice between them cannot cause a fault of syntax.
        if (advice.empty() && is_guess &&
            (format == schema::Format::kProtobuf || schema::Json::parse(schema::without_comments(text)))) {
            advice =
                "The file was read as " + lower_case(schema::format_name(format)) + "; --type names another language";
        }
        if (!advice.empty()) *reply.mutable_reasons(0) += ". " + advice;
    }
    for (const std::string& sentence : reply.remarks()) remark(line, sentence);
    return unless_refused(std::move(reply));
}

// A schema may come before its stream, but more often the name has a typing error.
void remark_on_missing_stream(const CommandLine& line, const std::string& target) {
    const Result<StreamName> stream = StreamName::parse(target);
    if (!stream) return;
    const auto client = connect(line);
    if (!client) return;
    const auto config = (*client)->streams().configuration(*stream);
    if (config || !config.error().is(ErrorCode::kNotFound)) return;
    remark(line, "stream " + target + " does not exist; the schema will apply to a stream of that name");
}

Result<SchemaRequest> schema_request(const CommandLine& line, const SchemaArguments& arguments, bool needs_subject) {
    SchemaRequest request;
    if (arguments.target.find('/') != std::string::npos) {
        MR_TRY(const StreamName stream, parse_stream_name(line, arguments.target));
        if (arguments.subject) return schema::invalid("--subject goes with a scope, not with a stream");
        request.set_scope(stream.scope);
        MR_TRY(*request.mutable_subject(), subject_of(line, stream));
    } else {
        MR_TRY_VOID(check_user_name("scope", arguments.target));
        if (needs_subject && !arguments.subject)
            return schema::invalid("name a stream as SCOPE/STREAM, or add --subject");
        if (arguments.subject) MR_TRY_VOID(schema::check_subject(*arguments.subject));
        request.set_scope(arguments.target);
        request.set_subject(arguments.subject.value_or(""));
    }
    if (arguments.version) {
        MR_TRY(const std::int32_t number, parse_schema_version(*arguments.version));
        request.set_number(number);
    }
    if (arguments.mode && *arguments.mode != "default") {
        MR_TRY(const schema::Compatibility mode, schema::parse_compatibility(*arguments.mode));
        request.set_compatibility(mode);
    }
    for (const std::string& one : arguments.references)
        MR_TRY_VOID(add_schema_reference(one, *request.mutable_schema()));
    request.set_deleted(arguments.deleted);
    return request;
}

nlohmann::ordered_json schema_version_json(const SchemaReply::Version& version) {
    return {{"subject", version.subject()}, {"version", version.number()}, {"id", version.id()}};
}

// Each returns the text to print. A deletion has none, because it may ask a question.
using SchemaAction = Result<std::string> (*)(const CommandLine&, const SchemaArguments&, SchemaRequest);

Result<std::string> register_schema(const CommandLine& line, const SchemaArguments& arguments, SchemaRequest request) {
    request.set_action(SchemaRequest::REGISTER);
    MR_TRY(const SchemaReply reply, send_schema_file(line, arguments, std::move(request)));
    remark_on_missing_stream(line, arguments.target);
    const SchemaReply::Version& version = reply.versions(0);
    nlohmann::ordered_json json = schema_version_json(version);
    json["created"] = reply.created();
    if (line.json()) return json.dump();
    return "version " + std::to_string(version.number()) + " of " + version.subject() +
           (reply.created() ? " registered" : " has this schema already") + ", with the id " +
           std::to_string(version.id());
}

Result<std::string> check_schema(const CommandLine& line, const SchemaArguments& arguments, SchemaRequest request) {
    request.set_action(SchemaRequest::CHECK);
    MR_TRY(const SchemaReply reply, send_schema_file(line, arguments, std::move(request)));
    remark_on_missing_stream(line, arguments.target);
    const std::vector<std::string> reasons{reply.reasons().begin(), reply.reasons().end()};
    const std::string json = nlohmann::ordered_json{{"compatible", reasons.empty()}, {"reasons", reasons}}.dump();
    if (reasons.empty()) return line.json() ? json : std::string{"compatible"};
    if (line.json()) print_line(line, json);
    return Error{ErrorCode::kFailedPrecondition, "the schema breaks the compatibility " +
                                                     schema::compatibility_name(reply.compatibility()) + ":\n  " +
                                                     join(reasons, "\n  ")};
}

Result<std::string> list_schemas(const CommandLine& line, const SchemaArguments&, SchemaRequest request) {
    request.set_action(request.subject().empty() ? SchemaRequest::LIST_SUBJECTS : SchemaRequest::LIST_VERSIONS);
    MR_TRY(const SchemaReply reply, call_registry(line, request));
    nlohmann::ordered_json all = nlohmann::ordered_json::array();
    std::vector<std::vector<std::string>> rows{{"SUBJECT", "VERSION", "ID"}};
    for (const SchemaReply::Version& version : reply.versions()) {
        all.push_back(schema_version_json(version));
        all.back()["deleted"] = version.deleted();
        rows.push_back({version.subject(), std::to_string(version.number()) + (version.deleted() ? " (deleted)" : ""),
                        std::to_string(version.id())});
    }
    if (line.json()) return nlohmann::ordered_json{{"schemas", all}}.dump();
    return std::string{trimmed(format_table(rows))};
}

Result<std::string> show_schema(const CommandLine& line, const SchemaArguments&, SchemaRequest request) {
    request.set_action(SchemaRequest::GET_VERSION);
    MR_TRY(const SchemaReply reply, call_registry(line, request));
    MR_TRY(const auto parsed, schema::Schema::parse(schema::source_in(reply)));
    if (!line.json()) {
        // This keeps the layout that its author gave it.
        return std::string{
            trimmed(parsed->format() == schema::Format::kProtobuf ? parsed->text() : reply.schema().text())};
    }
    nlohmann::ordered_json json = schema_version_json(reply.versions(0));
    json["type"] = std::string{schema::format_name(parsed->format())};
    json["compatibility"] = schema::compatibility_name(reply.compatibility());
    json["references"] = nlohmann::ordered_json::array();
    for (const records::SchemaRecord::Reference& one : reply.schema().references()) {
        json["references"].push_back({{"name", one.name()}, {"subject", one.subject()}, {"version", one.number()}});
    }
    json["schema"] = parsed->text();
    return json.dump();
}

int delete_schemas(const CommandLine& line, const SchemaArguments& arguments, SchemaRequest request) {
    const auto client = connect(line);
    if (!client) return fail(line, client.error());
    request.set_permanent(arguments.permanent);
    SchemaReply reply;
    const auto remove = [&](Review& review) -> Result<void> {
        MR_TRY(reply, await(review, server::delete_schemas(review, request)));
        MR_TRY_VOID(unless_refused(reply));
        return ok();
    };
    if (const auto code = confirm_change(line, **client, arguments.confirmation, remove)) return *code;
    std::vector<std::uint32_t> numbers;
    for (const SchemaReply::Version& version : reply.versions()) numbers.push_back(version.number());
    const nlohmann::ordered_json json{
        {"subject", request.subject()}, {"deleted", numbers}, {"permanent", arguments.permanent}};
    const std::string text = counted(numbers.size(), "version") + " of " + request.subject() +
                             (arguments.permanent ? " deleted permanently" : " deleted; stored events still decode");
    return print_line(line, line.json() ? json.dump() : text) ? kDone : kFailed;
}

Result<std::string> schema_compatibility(const CommandLine& line, const SchemaArguments& arguments,
                                         SchemaRequest request) {
    if (arguments.mode) {
        request.set_action(SchemaRequest::SET_COMPATIBILITY);
        MR_TRY_VOID(call_registry(line, request));
    }
    request.set_action(SchemaRequest::GET_COMPATIBILITY);
    MR_TRY(const SchemaReply reply, call_registry(line, request));
    const std::string name = schema::compatibility_name(reply.compatibility());
    if (line.json()) return nlohmann::ordered_json{{"compatibility", name}, {"inherited", reply.inherited()}}.dump();
    return name;
}

}  // namespace

void add_schema_commands(CLI::App& root, CommandLine& line) {
    CLI::App* group = root.add_subcommand("schema", "Manage the schemas of events, in Avro, Protobuf or JSON Schema");
    group->require_subcommand(1);
    const auto arguments = std::make_shared<SchemaArguments>();
    const auto add = [&](const char* name, const char* about, SchemaAction action, bool needs_subject,
                         const char* footer) {
        CLI::App* command = group->add_subcommand(name, about);
        command
            ->add_option("SCOPE[/STREAM]", arguments->target, "The scope, or the stream whose subject is STREAM-value")
            ->required();
        add_text_option(*command, "--subject", arguments->subject, "Another subject of the scope")->type_name("NAME");
        command->footer(footer);
        command->callback([&line, arguments, action, needs_subject] {
            line.action = [&line, arguments, action, needs_subject]() -> int {
                Result<SchemaRequest> request = schema_request(line, *arguments, needs_subject);
                if (!request && request.error().is(ErrorCode::kInvalidArgument))
                    return fail_usage(line, request.error());
                if (!request) return fail(line, request.error());
                if (action == nullptr) return delete_schemas(line, *arguments, std::move(*request));
                const Result<std::string> text = action(line, *arguments, std::move(*request));
                if (!text) return fail(line, text.error());
                return print_line(line, *text) ? kDone : kFailed;
            };
        });
        return command;
    };
    const auto add_version = [&](CLI::App* command, const char* about) {
        add_text_option(*command, "--version", arguments->version, about)->type_name("N|latest");
    };

    CLI::App* enrol = add("register", "Add a version, unless it breaks the compatibility", register_schema, true,
                          "Examples:\n  millrace schema register shop/orders order.avsc\n"
                          "  millrace schema register shop --subject money money.proto\n"
                          "  millrace schema register shop/refunds refund.proto --reference money.proto=money");
    CLI::App* list = add("list", "List the subjects of a scope, or the versions of one", list_schemas, false,
                         "Examples:\n  millrace schema list shop\n  millrace schema list shop/orders");
    CLI::App* show =
        add("show", "Print a schema", show_schema, true,
            "Examples:\n  millrace schema show shop/orders\n  millrace schema show shop/orders --version 1");
    CLI::App* check = add("check", "Test whether a schema could be registered; exits with 1 if not", check_schema, true,
                          "Examples:\n  millrace schema check shop/orders order.avsc");
    CLI::App* remove = add("delete", "Delete a subject or one of its versions", nullptr, true,
                           "Examples:\n  millrace schema delete shop/orders --version 2\n"
                           "  millrace schema delete shop/orders --permanent");
    CLI::App* mode = add("compatibility", "Print or set the rule for new versions", schema_compatibility, false,
                         "BACKWARD, the default, demands that a new version can read the events of the one before.\n"
                         "FORWARD demands the reverse, and FULL both. With _TRANSITIVE, all earlier versions count.\n"
                         "Examples:\n  millrace schema compatibility shop/orders\n"
                         "  millrace schema compatibility shop FULL_TRANSITIVE");
    for (CLI::App* command : {enrol, check}) {
        command->add_option("FILE", arguments->file, "The schema; '-' is stdin")->required();
        command->add_option("--type", arguments->type, "The schema's language; by default, its file tells")
            ->check(CLI::IsMember({"avro", "protobuf", "json"}).description(""))
            ->type_name("avro|protobuf|json");
        command->add_option("--reference", arguments->references, "A registered schema that this one imports as NAME")
            ->allow_extra_args(false)
            ->type_name("NAME=SUBJECT[@VERSION]");
    }
    for (CLI::App* command : {list, show})
        command->add_flag("--deleted", arguments->deleted, "Include deleted versions");
    add_version(show, "The version; the latest by default");
    add_version(check, "Compare only with this version");
    add_version(remove, "Delete only this version");
    remove->add_flag("--permanent", arguments->permanent,
                     "Also remove the schemas, so that their events no longer decode");
    add_confirmation_options(*remove, arguments->confirmation);
    add_text_option(*mode, "MODE", arguments->mode,
                    "NONE, or BACKWARD, FORWARD or FULL with or without _TRANSITIVE; 'default' removes the setting");
    for (CLI::App* command : {enrol, list, show, check, remove, mode}) add_client_options(*command, line);
}

}  // namespace millrace::cli
