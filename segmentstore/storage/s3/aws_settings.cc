// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/s3/aws_settings.h"

#include <algorithm>
#include <cctype>
#include <cstdlib>

#include "common/base/lines.h"
#include "common/base/text.h"
#include "common/base/text_file.h"

namespace millrace::storage::s3 {

namespace {

using Sections = std::map<std::string, Fields>;

// "profile   a" becomes "profile a".
std::string section_name(std::string_view text) {
    const std::size_t blank = text.find_first_of(" \t");
    if (blank == text.npos) return std::string{text};
    return std::string{text.substr(0, blank)} + " " + std::string{trimmed(text.substr(blank))};
}

Result<Sections> read_aws_file(const Environment& environment, const std::string& variable, const std::string& name) {
    const std::string named = environment(variable);
    std::string path = named.empty() ? "~/.aws/" + name : named;
    if (path.starts_with("~/")) {
        if (environment("HOME").empty()) return Sections{};
        path.replace(0, 1, environment("HOME"));
    }
    const Result<std::string> text = load_text_file(path);
    // A service often has a home directory that it cannot enter.
    if (!text &&
        (text.error().is(ErrorCode::kNotFound) || (named.empty() && text.error().is(ErrorCode::kPermissionDenied)))) {
        return Sections{};
    }
    if (!text) return text.error();
    Result<Sections> sections = parse_aws_file(*text);
    if (!sections) return std::move(sections).error().while_doing(path);
    return sections;
}

bool has_only(std::string_view text, std::string_view more) {
    return std::ranges::all_of(text, [more](unsigned char letter) {
        return std::islower(letter) != 0 || std::isdigit(letter) != 0 ||
               more.find(static_cast<char>(letter)) != more.npos;
    });
}

}  // namespace

std::string process_variable(const std::string& name) {
    const char* const value = std::getenv(name.c_str());
    return value == nullptr ? "" : value;
}

Environment with_profile(Environment environment, std::string profile) {
    return [environment = std::move(environment), profile = std::move(profile)](const std::string& name) {
        if (name == "AWS_PROFILE") return profile;
        const bool is_of_machine = name == "HOME" || name == "AWS_CONFIG_FILE" ||
                                   name == "AWS_SHARED_CREDENTIALS_FILE" || name.starts_with("AWS_EC2_") ||
                                   name.starts_with("AWS_CONTAINER_");
        return is_of_machine ? environment(name) : std::string{};
    };
}

Result<Sections> parse_aws_file(std::string_view text) {
    Sections sections;
    Fields* section = nullptr;
    std::string parent;  // the last key without a value
    std::size_t parent_indent = 0;
    for (ContentLines lines{text}; lines.next();) {
        const std::string_view line = lines.content();
        if (line.starts_with(';')) continue;
        if (line.starts_with('[') && line.find(']') != line.npos) {
            section = &sections[section_name(trimmed(line.substr(1, line.find(']') - 1)))];
            parent.clear();
            continue;
        }
        const std::size_t equals = line.find_first_of("=:");
        if (section == nullptr || equals == line.npos) {
            return Error{ErrorCode::kInvalidArgument,
                         lines.place() + " should be '[section]' or, below one, 'name = value'"};
        }
        std::string key = lower_case(trimmed(line.substr(0, equals)));
        const std::string_view value = trimmed(line.substr(equals + 1));
        const std::size_t indent = lines.whole().find_first_not_of(" \t");
        if (!parent.empty() && indent > parent_indent) {
            key = parent + "." + key;
        } else {
            constexpr std::size_t kParentMax = 64;  // bounds what its children repeat
            parent = value.empty() ? key.substr(0, kParentMax) : "";
            parent_indent = indent;
        }
        (*section)[key] = value;
    }
    return sections;
}

Result<AwsSettings> AwsSettings::read(Environment environment, const std::string& source_profile) {
    MR_TRY(Sections config, read_aws_file(environment, "AWS_CONFIG_FILE", "config"));
    MR_TRY(Sections credentials, read_aws_file(environment, "AWS_SHARED_CREDENTIALS_FILE", "credentials"));
    AwsSettings settings;
    std::string& name = settings.profile_name_;
    name = source_profile;
    for (const char* variable : {"AWS_PROFILE", "AWS_DEFAULT_PROFILE"}) {
        if (name.empty()) name = environment(variable);
    }
    if (name.empty()) name = "default";
    if (name != "default" && !credentials.contains(name) && !config.contains("profile " + name)) {
        return Error{ErrorCode::kInvalidArgument,
                     std::string{source_profile.empty() ? "the place or AWS_PROFILE" : "source_profile"} +
                         " names the profile '" + name +
                         "', which is in neither AWS's credentials file nor its config file"};
    }
    // The first section that has a key wins.
    settings.profile_ = credentials[name];
    settings.profile_.merge(config["profile " + name]);
    if (name == "default") settings.profile_.merge(config[name]);
    settings.services_ = config["services " + settings.in_profile("services")];
    settings.environment_ = std::move(environment);
    return settings;
}

std::string AwsSettings::in_profile(const std::string& key) const {
    const auto found = profile_.find(key);
    return found == profile_.end() ? std::string{} : found->second;
}

std::string AwsSettings::either(const std::string& name, const std::string& key) const {
    const std::string value = variable(name);
    return value.empty() ? in_profile(key) : value;
}

Result<std::string> AwsSettings::region() const {
    std::string region = variable("AWS_REGION");
    if (region.empty()) region = either("AWS_DEFAULT_REGION", "region");
    if (region.empty()) region = "us-east-1";
    if (has_only(lower_case(region), "-_")) return region;
    return Error{ErrorCode::kInvalidArgument,
                 "'" + web::quotable(region) + "' is not the name of a region; check AWS_REGION"};
}

Result<std::string> AwsSettings::kms_key() const {
    std::string key = either("MILLRACE_S3_KMS_KEY", "s3.sse_kms_key_id");
    if (key.empty() || has_only(lower_case(key), "-_:/.")) return key;
    return Error{ErrorCode::kInvalidArgument,
                 "'" + web::quotable(key) + "' is not the id, alias or ARN of a KMS key; check MILLRACE_S3_KMS_KEY"};
}

std::string AwsSettings::configured_endpoint(const std::string& service) const {
    const auto in_services = services_.find(service + ".endpoint_url");
    for (const std::string& url :
         {variable(service == "s3" ? "AWS_ENDPOINT_URL_S3" : "AWS_ENDPOINT_URL_STS"), variable("AWS_ENDPOINT_URL"),
          in_services == services_.end() ? "" : in_services->second, in_profile("endpoint_url")}) {
        if (!url.empty()) return url;
    }
    return {};
}

Result<web::Url> AwsSettings::endpoint(const std::string& service) const {
    if (const std::string configured = configured_endpoint(service); !configured.empty()) {
        Result<web::Url> url = web::Url::parse(configured);
        if (!url) return std::move(url).error().while_doing("the endpoint (AWS_ENDPOINT_URL or endpoint_url)");
        return url;
    }
    MR_TRY(const std::string name, region());
    return web::Url{"https", service + "." + name + (name.starts_with("cn-") ? ".amazonaws.com.cn" : ".amazonaws.com"),
                    "", ""};
}

Result<web::Url> AwsSettings::bucket_url(const std::string& bucket) const {
    MR_TRY(web::Url url, endpoint("s3"));
    const std::string style = in_profile("s3.addressing_style");
    if (style != "path" && style != "virtual" && style != "auto" && !style.empty()) {
        return Error{ErrorCode::kInvalidArgument, "addressing_style in AWS's config file is '" + web::quotable(style) +
                                                      "'; it should be path, virtual or auto"};
    }
    // Other servers rarely have a host name for each bucket, and AWS's certificate covers no name with a dot.
    const bool suits_host = configured_endpoint("s3").empty() && has_only(bucket, "-");
    if (style == "virtual" || (style != "path" && suits_host)) {
        url.host = bucket + "." + url.host;
    } else {
        url.path += "/" + bucket;
    }
    return url;
}

}  // namespace millrace::storage::s3
