// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/s3/credential_source.h"

#include <strings.h>

#include <algorithm>
#include <ctime>

#include <nlohmann/json.hpp>

#include "common/base/text.h"
#include "common/base/text_file.h"
#include "common/telemetry/log.h"
#include "segmentstore/storage/s3/xml.h"

namespace millrace::storage::s3 {

namespace {

// How often the source reads files again, and how soon it repeats a renewal that left it with nothing.
constexpr std::chrono::seconds kRereadEvery{1};
// The services hand out new credentials at least this long before the old ones expire.
constexpr std::chrono::minutes kRenewBefore{4};
constexpr std::chrono::seconds kAskAtMostEvery{10};
// The services of containers and instances are on this machine, or absent.
constexpr std::chrono::seconds kLocalSilenceMax{2};
constexpr int kChainedRolesMax = 5;

Error no_credentials(std::string why) { return {ErrorCode::kUnauthenticated, std::move(why)}; }

// 2024-05-24T12:00:00Z. The services use UTC only, some with a fraction of a second.
std::optional<WallTime> parse_expiration(const std::string& text) {
    std::tm parts{};
    if (::strptime(text.c_str(), "%Y-%m-%dT%H:%M:%S", &parts) == nullptr) return std::nullopt;
    return WallTime{std::chrono::seconds{::timegm(&parts)}};
}

// A line break in a header would begin another header.
bool fits_header(std::string_view text) {
    return std::ranges::all_of(text, [](char letter) { return letter >= ' ' && letter <= '~'; });
}

// Plain HTTP is safe only on this machine, and to the agents of ECS and EKS.
bool is_local_service(const std::string& host) {
    return web::is_loopback(host) || host == "169.254.170.2" || host == "169.254.170.23" || host == "[fd00:ec2::23]";
}

bool chains_role(const AwsSettings& profile) {
    return !profile.in_profile("role_arn").empty() &&
           (!profile.in_profile("source_profile").empty() || !profile.in_profile("credential_source").empty());
}

}  // namespace

bool CredentialSource::has_valid() const {
    return found_ && (!found_->expires || http_.clock().wall_now() < *found_->expires);
}

Result<Credentials> CredentialSource::get() {
    Clock& clock = http_.clock();
    std::unique_lock renewing{renewing_, std::try_to_lock};
    if (!renewing) {
        if (const std::lock_guard lock{mutex_}; has_valid()) return found_->credentials;
        renewing.lock();
    }
    std::unique_lock lock{mutex_};
    if (clock.now() >= renew_at_) {
        lock.unlock();
        Result<Found> found = find();
        lock.lock();
        if (found) {
            found_ = std::move(*found);
            failure_.reset();
        } else {
            if (!failure_ && has_valid() && !found.error().is(ErrorCode::kClosed)) {
                MR_LOG_WARN("cannot renew the credentials for S3; using the previous ones", {"reason", found.error()});
            }
            failure_ = found.error();
        }
        std::chrono::milliseconds keep = kRereadEvery;
        if (has_valid() && kind_ != Kind::kVariables && kind_ != Kind::kProfile) {
            const WallTime now = clock.wall_now();
            keep = std::clamp<std::chrono::milliseconds>(found_->expires.value_or(now) - now - kRenewBefore,
                                                         kAskAtMostEvery, std::chrono::hours{1});
        }
        renew_at_ = clock.now() + keep;
    }
    // Fresh credentials that seem expired only show that this machine's clock is wrong.
    if (failure_ && !has_valid()) return *failure_;
    return found_->credentials;
}

void CredentialSource::distrust() {
    const std::lock_guard lock{mutex_};
    renew_at_ = MonotonicTime::min();
}

Result<CredentialSource::Kind> CredentialSource::choose(const AwsSettings& settings) {
    if (chains_role(settings) && settings.in_profile("credential_source") == "Environment") return Kind::kRole;
    if (!settings.variable("AWS_ACCESS_KEY_ID").empty() || !settings.variable("AWS_SECRET_ACCESS_KEY").empty()) {
        return Kind::kVariables;
    }
    if (chains_role(settings)) return Kind::kRole;
    if (!settings.either("AWS_WEB_IDENTITY_TOKEN_FILE", "web_identity_token_file").empty()) return Kind::kWebIdentity;
    const bool has_keys = !settings.in_profile("aws_access_key_id").empty();
    if (!settings.in_profile("role_arn").empty()) {
        return Error{ErrorCode::kUnsupported,
                     "the AWS profile '" + settings.profile_name() +
                         "' uses role_arn without source_profile, credential_source or a web identity"};
    }
    for (const std::string key : {"sso_session", "sso_start_url", "credential_process"}) {
        if (settings.in_profile(key).empty() || (has_keys && key == "credential_process")) continue;
        return Error{ErrorCode::kUnsupported, "the AWS profile '" + settings.profile_name() + "' uses " + key +
                                                  ", which Millrace does not support. Give it keys, or a web identity"};
    }
    if (has_keys) return Kind::kProfile;
    if (!settings.variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").empty() ||
        !settings.variable("AWS_CONTAINER_CREDENTIALS_FULL_URI").empty()) {
        return Kind::kContainer;
    }
    return Kind::kInstance;
}

Result<CredentialSource::Found> CredentialSource::find() {
    MR_TRY(const AwsSettings settings, AwsSettings::read(environment_));
    MR_TRY(const Kind kind, kind_ ? Result<Kind>{*kind_} : choose(settings));
    Result<Found> found = from(kind, settings, settings, 0);
    if (found) kind_ = kind;
    return found;
}

Result<CredentialSource::Found> CredentialSource::from(Kind kind, const AwsSettings& settings,
                                                       const AwsSettings& profile, int depth) {
    Result<Found> found;
    switch (kind) {
        case Kind::kVariables:
            found = Found{{settings.variable("AWS_ACCESS_KEY_ID"), settings.variable("AWS_SECRET_ACCESS_KEY"),
                           settings.variable("AWS_SESSION_TOKEN"), "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"}};
            break;
        case Kind::kProfile:
            found =
                Found{{profile.in_profile("aws_access_key_id"), profile.in_profile("aws_secret_access_key"),
                       profile.in_profile("aws_session_token"), "the AWS profile '" + profile.profile_name() + "'"}};
            break;
        case Kind::kRole:
            found = from_role(settings, profile, depth);
            break;
        case Kind::kWebIdentity:
            found = from_web_identity(settings, profile, depth);
            break;
        case Kind::kContainer:
            found = from_container(settings);
            break;
        case Kind::kInstance:
            found = from_instance(settings);
            break;
    }
    if (!found) return found;
    const Credentials& got = found->credentials;
    if (got.key_id.empty() || got.secret.empty()) {
        return no_credentials("the credentials from " + got.source + " lack the " +
                              (got.secret.empty() ? "secret key" : "key id"));
    }
    if (!fits_header(got.key_id) || !fits_header(got.secret) || !fits_header(got.token)) {
        return no_credentials("the credentials from " + got.source + " contain a line break or another odd character");
    }
    return found;
}

Result<std::string> CredentialSource::ask(const web::HttpRequest& request, const std::string& source) {
    const std::string doing = "get credentials from " + source;
    if (!std::ranges::all_of(request.headers, [](const auto& header) { return fits_header(header.second); })) {
        return no_credentials(doing + ": its token contains a line break or another odd character");
    }
    Result<web::HttpReply> reply = http_.send(request);
    if (!reply) return std::move(reply).error().while_doing(doing);
    if (reply->succeeded()) return std::string{as_text(reply->body.view())};
    // Quote only the code, because a message may repeat the token.
    const std::string code = web::quotable(Xml{reply->body.view()}.text("Error/Code"));
    const bool passes =
        reply->status >= 500 || reply->status == 429 || code == "IDPCommunicationError" || code == "Throttling";
    return Error{
        passes ? ErrorCode::kUnavailable : ErrorCode::kUnauthenticated,
        doing + ": it answers with status " + std::to_string(reply->status) + (code.empty() ? "" : ", " + code)};
}

Result<CredentialSource::Found> CredentialSource::ask_for_json(web::HttpRequest request, const std::string& source) {
    request.reply_bytes_max = 64 * 1024;
    MR_TRY(const std::string body, ask(request, source));
    const auto json = nlohmann::json::parse(body, nullptr, false);
    const auto field = [&json](const char* name) {
        const auto found = json.find(name);
        return found != json.end() && found->is_string() ? found->get<std::string>() : std::string{};
    };
    return Found{{field("AccessKeyId"), field("SecretAccessKey"), field("Token"), source},
                 parse_expiration(field("Expiration"))};
}

Result<CredentialSource::Found> CredentialSource::from_role(const AwsSettings& settings, const AwsSettings& profile,
                                                            int depth) {
    const auto wrong = [&](const std::string& why) {
        return Error{ErrorCode::kInvalidArgument, "the AWS profile '" + profile.profile_name() + "' " + why};
    };
    const std::string name = profile.in_profile("source_profile");
    const std::string service = profile.in_profile("credential_source");
    if (!chains_role(profile) || name.empty() == service.empty())
        return wrong("needs role_arn, and either source_profile or credential_source");
    if (!profile.in_profile("mfa_serial").empty()) return wrong("uses mfa_serial, but a server cannot ask for a code");
    if (depth == kChainedRolesMax) return wrong("is part of a circle, or of a chain of over 5 roles");
    MR_TRY(const AwsSettings source, name.empty() ? profile : AwsSettings::read(environment_, name));
    // A source's keys count before its role, so a profile can be its own source.
    Kind kind = Kind::kProfile;
    if (service == "Environment") {
        kind = Kind::kVariables;
    } else if (service == "EcsContainer") {
        kind = Kind::kContainer;
    } else if (service == "Ec2InstanceMetadata") {
        kind = Kind::kInstance;
    } else if (!service.empty()) {
        return wrong("has a credential_source other than Environment, EcsContainer and Ec2InstanceMetadata");
    } else if (source.in_profile("aws_access_key_id").empty()) {
        if (!source.in_profile("web_identity_token_file").empty()) kind = Kind::kWebIdentity;
        if (chains_role(source)) kind = Kind::kRole;
    }
    MR_TRY(const Found caller, from(kind, settings, source, depth + 1));
    return ask_sts(settings,
                   {{"Action", "AssumeRole"},
                    {"RoleArn", profile.in_profile("role_arn")},
                    {"RoleSessionName", profile.in_profile("role_session_name")},
                    {"ExternalId", profile.in_profile("external_id")},
                    {"DurationSeconds", profile.in_profile("duration_seconds")}},
                   &caller.credentials);
}

Result<CredentialSource::Found> CredentialSource::from_web_identity(const AwsSettings& settings,
                                                                    const AwsSettings& profile, int depth) {
    // The variables do not override a source profile.
    const auto value = [&](const char* variable, const char* key) {
        return depth == 0 ? profile.either(variable, key) : profile.in_profile(key);
    };
    const std::string role = value("AWS_ROLE_ARN", "role_arn");
    if (role.empty())
        return no_credentials(depth == 0 ? "a web identity needs AWS_ROLE_ARN"
                                         : "a source profile with a web identity needs role_arn");
    const auto token = load_text_file(value("AWS_WEB_IDENTITY_TOKEN_FILE", "web_identity_token_file"));
    if (!token) return no_credentials("the token of the web identity: " + token.error().detail());
    return ask_sts(settings,
                   {{"Action", "AssumeRoleWithWebIdentity"},
                    {"RoleArn", role},
                    {"RoleSessionName", value("AWS_ROLE_SESSION_NAME", "role_session_name")},
                    {"WebIdentityToken", std::string{trimmed(*token)}}},
                   nullptr);
}

Result<CredentialSource::Found> CredentialSource::ask_sts(const AwsSettings& settings, Fields form,
                                                          const Credentials* caller) {
    std::erase_if(form, [](const auto& one) { return one.second.empty(); });
    form.try_emplace("RoleSessionName", "millrace");
    form["Version"] = "2011-06-15";
    const std::string encoded = encode_query(form);
    MR_TRY(const web::Url url, settings.endpoint("sts"));
    web::HttpRequest request{.method = "POST",
                             .url = url.to_string() + "/",
                             .headers = {{"content-type", "application/x-www-form-urlencoded"}},
                             .body = as_bytes(encoded)};
    if (caller != nullptr) {
        MR_TRY(const std::string region, settings.region());
        request.headers["host"] = url.authority();
        sign({"POST", url.path + "/", "", sha256_hex(request.body), region, http_.clock().wall_now(), "sts"}, *caller,
             request.headers);
    }
    const std::string source = "the role " + form["RoleArn"] + " at " + url.to_string();
    MR_TRY(const std::string body, ask(request, source));
    const Xml reply{as_bytes(body)};
    const auto field = [&](const std::string& name) {
        return reply.text(form["Action"] + "Result/Credentials/" + name);
    };
    return Found{{field("AccessKeyId"), field("SecretAccessKey"), field("SessionToken"), source},
                 parse_expiration(field("Expiration"))};
}

Result<CredentialSource::Found> CredentialSource::from_container(const AwsSettings& settings) {
    const std::string relative = settings.variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    web::HttpRequest request{.url = relative.empty() ? settings.variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")
                                                     : "http://169.254.170.2" + relative,
                             .silence_max = kLocalSilenceMax,
                             .may_use_proxy = false};
    const Result<web::Url> url = web::Url::parse(request.url);
    if (!url || (url->scheme == "http" && !is_local_service(url->host))) {
        return Error{
            ErrorCode::kInvalidArgument,
            "AWS_CONTAINER_CREDENTIALS_FULL_URI should use https, or name this machine or its container agent"};
    }
    std::string token = settings.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    if (const std::string path = settings.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); !path.empty()) {
        const Result<std::string> text = load_text_file(path);
        if (!text) return no_credentials("the container's token: " + text.error().detail());
        token = trimmed(*text);
    }
    if (!token.empty()) request.headers["authorization"] = token;
    return ask_for_json(std::move(request), "the container's agent at " + url->authority());
}

// Uses version 2 of the metadata service, which begins with a session token.
Result<CredentialSource::Found> CredentialSource::from_instance(const AwsSettings& settings) {
    const std::string advice =
        "found no credentials for S3. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or put them into "
        "~/.aws/credentials";
    if (::strcasecmp(settings.variable("AWS_EC2_METADATA_DISABLED").c_str(), "true") == 0)
        return no_credentials(advice);
    const std::string named = settings.either("AWS_EC2_METADATA_SERVICE_ENDPOINT", "ec2_metadata_service_endpoint");
    Result<web::Url> url = web::Url::parse(named.empty() ? "http://169.254.169.254" : named);
    if (!url) return std::move(url).error().while_doing("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    const std::string source = "the instance's role at " + url->authority();
    const auto explain = [&](const Error& error) {
        return kind_ || error.is(ErrorCode::kClosed) ? error : no_credentials(advice + " (" + error.detail() + ")");
    };
    web::HttpRequest request{.method = "PUT",
                             .url = url->to_string() + "/latest/api/token",
                             .headers = {{"x-aws-ec2-metadata-token-ttl-seconds", "60"}},
                             .silence_max = kLocalSilenceMax,
                             .may_use_proxy = false};
    const Result<std::string> token = ask(request, source);
    if (!token) return explain(token.error());
    request.method = "GET";
    request.url = url->to_string() + "/latest/meta-data/iam/security-credentials/";
    request.headers = {{"x-aws-ec2-metadata-token", *token}};
    const Result<std::string> roles = ask(request, source);
    if (!roles) return explain(roles.error());
    request.url += uri_encode(roles->substr(0, roles->find_first_of("\r\n")), "+=,@");
    return ask_for_json(std::move(request), source);
}

}  // namespace millrace::storage::s3
