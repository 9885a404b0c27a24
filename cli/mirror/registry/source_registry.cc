// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/registry/source_registry.h"

#include <algorithm>

#include "common/base/base64.h"
#include "common/schema/schema_files.h"

namespace millrace::mirror {
namespace {

using schema::Json;

std::string path_part(std::string_view text) {
    std::string encoded;
    for (const char c : text) {
        const bool is_plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-';
        encoded += is_plain ? std::string{c} : "%" + hex_digits(static_cast<unsigned char>(c), 2);
    }
    return encoded;
}

// Returns 0 unless it is a positive number.
std::uint32_t positive(const Json* number) {
    return number != nullptr
               ? static_cast<std::uint32_t>(std::max(0, parse_number<std::int32_t>(number->text).value_or(0)))
               : 0;
}

// Registries send defaults, such as a set of rules with empty lists.
bool says_something(const Json* value) {
    if (value == nullptr || value->is(Json::Kind::kNull) || value->key == "enableAt") return false;
    if (value->kind < Json::Kind::kArray) return !value->text.empty() && value->text != "false";
    return std::ranges::any_of(value->items, [](const Json& item) { return says_something(&item); });
}

}  // namespace

SourceRegistry::SourceRegistry(Clock& clock, RegistryAddress address)
    : address_{std::move(address)}, http_{clock, address_.ca_file, "--registry-ca"} {}

Task<Result<Json>> SourceRegistry::get(std::string path) {
    web::HttpRequest request{.url = address_.url.to_string() + path, .reply_bytes_max = 16 * 1024 * 1024};
    request.headers["accept"] = "application/vnd.schemaregistry.v1+json, application/json";
    if (const std::string& login = address_.login; !login.empty())
        request.headers["authorization"] =
            login.find(':') != login.npos ? "Basic " + to_base64(login) : "Bearer " + login;
    co_return co_await run_blocking(threads_, [&]() -> Result<Json> {
        const std::string who = "the source's registry";
        Result<web::HttpReply> reply = http_.send(request);
        if (!reply) {
            const bool is_untrusted = reply.error().is(ErrorCode::kFailedPrecondition);
            return Error{is_untrusted ? ErrorCode::kInvalidArgument : reply.error().code(),
                         who + ": " + reply.error().detail()};
        }
        if (reply->status == 404) return Json{};
        if (reply->status == 401 || reply->status == 403) {
            return Error{ErrorCode::kPermissionDenied,
                         who + " refuses GET " + path + ". Give --registry-login a user who may read all subjects"};
        }
        const std::string_view body = as_text(reply->body.view());
        Result<Json> json = Json::parse(body);
        if (reply->succeeded() && json) return json;
        const bool is_transient = reply->status >= 500 || reply->status == 408 || reply->status == 429;
        return Error{is_transient ? ErrorCode::kUnavailable : ErrorCode::kInvalidArgument,
                     who + " answers GET " + path + " with the status " + std::to_string(reply->status) + ": " +
                         web::quotable(body)};
    });
}

Task<Result<std::vector<std::string>>> SourceRegistry::subjects() {
    MR_CO_TRY(const Json list, co_await get("/subjects?deleted=true"));
    if (!list.is(Json::Kind::kArray)) {
        co_return Error{ErrorCode::kInvalidArgument, address_.url.to_string() +
                                                         " lists no subjects. Give --registry the URL that your "
                                                         "serializers use; a Millrace's ends in /registry/SCOPE"};
    }
    std::vector<std::string> names;
    names.reserve(list.items.size());
    for (const Json& item : list.items) names.push_back(item.text);
    co_return names;
}

Task<Result<std::map<std::uint32_t, bool>>> SourceRegistry::versions(std::string subject) {
    const std::string path = "/subjects/" + path_part(subject) + "/versions";
    // In this order, a version that is added in between does not look deleted.
    MR_CO_TRY(const Json all, co_await get(path + "?deleted=true"));
    MR_CO_TRY(const Json live, co_await get(path));
    std::map<std::uint32_t, bool> versions;
    for (const Json& number : all.items) versions[positive(&number)] = true;
    for (const Json& number : live.items) versions[positive(&number)] = false;
    versions.erase(0);
    co_return versions;
}

Task<Result<SourceRegistry::Version>> SourceRegistry::version(std::string subject, std::uint32_t number) {
    MR_CO_TRY(const Json found, co_await get("/subjects/" + path_part(subject) + "/versions/" +
                                             (number > 0 ? std::to_string(number) + "?deleted=true" : "latest")));
    Version version{positive(found.find("version")), positive(found.find("id"))};
    if (version.number == 0 || version.id == 0)
        co_return Error{ErrorCode::kNotFound,
                        "the source lacks version " + std::to_string(number) + " of " + schema::shown(subject)};
    // To drop the rules silently could switch off the encryption of a field.
    if (says_something(found.find("ruleSet")))
        co_return Error{ErrorCode::kUnsupported, "it has rules, which Millrace's registry does not support"};
    const std::string_view type = found.string_at("schemaType");
    const std::optional<schema::Format> format = schema::parse_format(type.empty() ? "AVRO" : type);
    if (!format) co_return Error{ErrorCode::kUnsupported, "it has the unknown type " + schema::shown(type)};
    version.schema.set_format(static_cast<std::uint32_t>(*format));
    version.schema.set_text(schema::fitted(found.string_at("schema")));
    version.has_metadata = says_something(found.find("metadata"));
    if (const Json* const references = found.find("references")) {
        for (const Json& one : references->items) {
            records::SchemaRecord::Reference& reference = *version.schema.add_references();
            reference.set_name(std::string{one.string_at("name")});
            reference.set_subject(std::string{one.string_at("subject")});
            reference.set_number(positive(one.find("version")));
        }
    }
    co_return version;
}

Task<Result<std::multimap<std::string, std::uint32_t>>> SourceRegistry::holders_of(std::uint32_t id) {
    MR_CO_TRY(const Json list, co_await get("/schemas/ids/" + std::to_string(id) + "/versions?deleted=true"));
    std::multimap<std::string, std::uint32_t> holders;
    for (const Json& one : list.items) holders.emplace(one.string_at("subject"), positive(one.find("version")));
    co_return holders;
}

Task<Result<SourceRegistry::Settings>> SourceRegistry::settings(std::string subject) {
    MR_CO_TRY(const Json found, co_await get(subject.empty() ? "/config" : "/config/" + path_part(subject)));
    Settings settings;
    if (const auto mode = schema::parse_compatibility(found.string_at("compatibilityLevel")))
        settings.compatibility = *mode;
    if (const Json* const normalize = found.find("normalize");
        normalize != nullptr && normalize->is(Json::Kind::kBoolean))
        settings.normalize = normalize->is_true() ? schema::kOn : schema::kOff;
    for (const std::string_view name :
         split("alias compatibilityGroup defaultMetadata defaultRuleSet overrideMetadata overrideRuleSet", " ")) {
        if (says_something(found.find(name))) settings.others.append(settings.others.empty() ? "" : ", ").append(name);
    }
    co_return settings;
}

}  // namespace millrace::mirror
