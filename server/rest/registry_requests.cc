// SPDX-License-Identifier: Apache-2.0
#include "server/rest/registry_requests.h"

#include "common/schema/registry_terms.h"
#include "common/schema/schema_files.h"

namespace millrace::server::rest {
namespace {

using records::SchemaRequest;

// Clients send their defaults, such as a set of rules with empty lists.
bool asks_nothing(const Body& value) {
    if (!value.is_structured()) return value.is_null() || value == false || value == "";
    return std::ranges::all_of(value.items(), [](const auto& member) {
        return (member.key() == "enableAt" && member.value().is_string()) ||
               (member.value().is_null() || (member.value().is_structured() && asks_nothing(member.value())));
    });
}

// To drop these silently could switch off the encryption of a field.
Result<void> refuse_fields(const Body& body, std::string_view names) {
    for (const std::string_view name : split(names, " ")) {
        const Body* const value = field_of(body, std::string{name});
        if (value != nullptr && !asks_nothing(*value))
            return bad_input("this registry does not support " + std::string{name} + "; leave the field out");
    }
    return ok();
}

Result<void> check_parameters(const Call& call, SchemaRequest::Action action) {
    for (const char* const name :
         {"aliases", "defaultToGlobal", "deleted", "deletedAsNegative", "deletedOnly", "deleted_only", "fetchMaxId",
          "force", "latestOnly", "normalize", "permanent", "verbose"}) {
        const std::string word = lower_case(call.text(name));
        if (!word.empty() && word != "true" && word != "false")
            return bad_input(std::string{name} + " must be true or false");
    }
    for (const char* const name :
         {"associationType", "findTags", "lifecycle", "referenceFormat", "reference_format", "resourceType"}) {
        if (!call.text(name).empty()) return bad_input("this registry does not support " + std::string{name});
    }
    // Confluent's protocol skips unknown parameters, and a request with these must not make a plain change.
    if (call.query.contains("dry_run") || call.query.contains("confirm"))
        return bad_input("the registry's routes have no dry run; use DELETE /api/v1/subjects/SCOPE/SUBJECT");
    if (is_set(call, "force") && action != SchemaRequest::SET_MODE)
        return bad_input("this registry does not support force; set the compatibility NONE");
    const std::string format = lower_case(call.text("format"));
    if (format.empty() || format == "default" || format == "serialized" || format == "resolved") return ok();
    return bad_input("format must be default, serialized or resolved");
}

Result<void> read_schema(const Body& body, records::SchemaRecord& record) {
    MR_TRY_VOID(refuse_fields(body, "ruleSet ruleset metadata schemaTagsToAdd schemaTagsToRemove propagateSchemaTags"));
    MR_TRY(const std::string text, text_in(body, "schema"));
    record.set_text(schema::fitted(text));
    if (field_of(body, "schemaType") != nullptr) {
        MR_TRY(const std::string name, text_in(body, "schemaType"));
        const std::optional<schema::Format> format = schema::parse_format(name);
        if (!format) return bad_input("schemaType must be AVRO, PROTOBUF or JSON");
        record.set_format(static_cast<std::uint32_t>(*format));
    }
    const Body* const references = field_of(body, "references");
    if (references == nullptr) return ok();
    if (!references->is_array()) return bad_input("references must be an array");
    for (const Body& one : *references) {
        records::SchemaRecord::Reference& reference = *record.add_references();
        MR_TRY(*reference.mutable_name(), text_in(one, "name"));
        MR_TRY(*reference.mutable_subject(), text_in(one, "subject"));
        MR_TRY(const std::int64_t number, number_in(one, "version", -1, INT32_MAX, std::nullopt));
        reference.set_number(static_cast<std::uint32_t>(std::max<std::int64_t>(number, 0)));
    }
    return ok();
}

std::optional<HttpResponse> read_registration(const Body& body, SchemaRequest& request) {
    const Result<std::int64_t> id = number_in(body, "id", -1, INT32_MAX, 0);
    if (!id) return refusal_reply(schema::kInvalidSchema, id.error().detail());
    if (*id > 0) {
        request.set_action(SchemaRequest::IMPORT);
        request.set_id(static_cast<std::uint32_t>(*id));
        request.set_deleted(false);
    } else if (!refuse_fields(body, "guid")) {
        // An export from Confluent's registry has a GUID beside each id, which an import leaves out.
        return refusal_reply(schema::kNotPermitted, "this registry has ids, but no GUIDs; leave the field guid out");
    }
    const Result<std::int64_t> number = number_in(body, "version", -1, INT32_MAX, 0);
    if (!number) return refusal_reply(schema::kInvalidVersion, number.error().detail());
    request.set_number(static_cast<std::int32_t>(std::max<std::int64_t>(*number, 0)));
    return std::nullopt;
}

// A PUT changes only the settings that it names.
std::optional<HttpResponse> read_settings(const Body& body, SchemaRequest& request) {
    const Result<void> supported = refuse_fields(body,
                                                 "alias aliasForDeks compatibilityGroup defaultMetadata defaultRuleSet "
                                                 "overrideMetadata overrideRuleSet validateFields");
    if (!supported) return refusal_reply(schema::kNotPermitted, supported.error().detail());
    // These values say what the registry does anyway. validateRules finds no rules to check.
    const Body* const policy = field_of(body, "compatibilityPolicy");
    if (policy != nullptr && *policy != "STRICT")
        return refusal_reply(schema::kNotPermitted, "this registry supports only the compatibilityPolicy STRICT");
    const Body* const validates = field_of(body, "validateNewSchemas");
    if (validates != nullptr && *validates != true)
        return refusal_reply(schema::kNotPermitted, "this registry cannot switch off validateNewSchemas");

    if (const Body* const normalize = field_of(body, "normalize")) {
        if (!normalize->is_boolean()) return refusal_reply(400, "normalize must be true or false");
        request.set_normalize(*normalize == true ? schema::kOn : schema::kOff);
        request.set_keeps_compatibility(field_of(body, "compatibility") == nullptr &&
                                        field_of(body, "compatibilityLevel") == nullptr);
        if (request.keeps_compatibility()) return std::nullopt;
    }
    // A GET returns the second name, and scripts send its reply back.
    const bool is_copied =
        field_of(body, "compatibility") == nullptr && field_of(body, "compatibilityLevel") != nullptr;
    const Result<std::string> name = text_in(body, is_copied ? "compatibilityLevel" : "compatibility");
    const auto mode = name ? schema::parse_compatibility(*name) : name.error();
    if (!mode) return refusal_reply(schema::kInvalidCompatibility, mode.error().detail());
    request.set_compatibility(*mode);
    return std::nullopt;
}

std::optional<HttpResponse> read_mode(const Call& call, SchemaRequest& request) {
    request.set_force(is_set(call, "force"));
    if (!call.body.is_object()) return std::nullopt;
    const Result<std::string> name = text_in(call.body, "mode");
    for (std::uint32_t mode = schema::kReadWrite; name && mode < schema::kModeNames.size(); ++mode) {
        if (lower_case(*name) == lower_case(schema::mode_name(mode))) request.set_mode(mode);
    }
    if (request.mode() != schema::kNoMode) return std::nullopt;
    return refusal_reply(schema::kInvalidMode, "mode must be READWRITE, IMPORT, READONLY or READONLY_OVERRIDE");
}

}  // namespace

HttpResponse refusal_reply(std::uint32_t code, const std::string& message) {
    return json_reply({{"error_code", code}, {"message", message}}, static_cast<int>(code < 1000 ? code : code / 100));
}

bool is_set(const Call& call, const std::string& parameter) {
    // Confluent's client for Python has its own spelling.
    if (parameter == "deletedOnly" && is_set(call, "deleted_only")) return true;
    return lower_case(call.text(parameter)) == "true";
}

std::optional<HttpResponse> read_request(const Call& call, SchemaRequest& request) {
    if (const Result<void> known = check_parameters(call, request.action()); !known)
        return refusal_reply(400, known.error().detail());
    const SchemaRequest::Action action = request.action();
    const bool lists = action == SchemaRequest::LIST_SUBJECTS || action == SchemaRequest::LIST_VERSIONS;
    request.set_deleted(is_set(call, "deleted") || (lists && is_set(call, "deletedOnly")));
    request.set_permanent(is_set(call, "permanent"));
    if (const auto subject = call.path.find("subject"); subject != call.path.end()) {
        const Result<void> legal = schema::check_subject(subject->second);
        if (!legal) return refusal_reply(schema::kInvalidSubject, legal.error().detail());
        request.set_subject(subject->second);
    }
    if (const auto version = call.path.find("version"); version != call.path.end()) {
        const auto number = version->second == "latest" ? schema::kNewestVersion : parse_number<int>(version->second);
        if (!number || *number == 0)
            return refusal_reply(schema::kInvalidVersion, "a version is a number from 1, or latest");
        request.set_number(*number);
    }
    // No schema has the id 0.
    request.set_id(parse_number<std::uint32_t>(header_of(call.path, "id")).value_or(0));
    if (action == SchemaRequest::REGISTER || action == SchemaRequest::LOOK_UP || action == SchemaRequest::CHECK) {
        const Result<void> read = read_schema(call.body, *request.mutable_schema());
        if (!read) return refusal_reply(schema::kInvalidSchema, read.error().detail());
        if (is_set(call, "normalize")) request.set_normalize(schema::kOn);
    }
    if (action == SchemaRequest::REGISTER) return read_registration(call.body, request);
    if (action == SchemaRequest::SET_MODE) return read_mode(call, request);
    if (action != SchemaRequest::SET_COMPATIBILITY) return std::nullopt;
    if (call.body.is_object()) return read_settings(call.body, request);
    request.set_normalize(schema::kRemoved);
    return std::nullopt;
}

}  // namespace millrace::server::rest
