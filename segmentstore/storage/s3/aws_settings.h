// SPDX-License-Identifier: Apache-2.0
//
// Reads the environment variables and the two files that configure AWS's tools (docs/operate/s3.md), and finds a
// bucket's address from them. Functions that read files block. Any thread.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "common/http/client/http_client.h"
#include "segmentstore/storage/s3/signature.h"

namespace millrace::storage::s3 {

// Returns a variable's value; empty if it is not set.
using Environment = std::function<std::string(const std::string& name)>;
std::string process_variable(const std::string& name);
// Chooses this profile, and hides the variables that would override it.
Environment with_profile(Environment environment, std::string profile);

// The sections of an AWS file. An indented `name = value` below `s3 =` has the key "s3.name".
// kInvalidArgument names the line but does not quote it, because it may hold a secret.
Result<std::map<std::string, Fields>> parse_aws_file(std::string_view text);

// The variables, and the chosen profile of both files as they are at one moment.
class AwsSettings {
public:
    // kInvalidArgument: a file is malformed, or neither has the profile that `source_profile` or AWS_PROFILE names.
    static Result<AwsSettings> read(Environment environment, const std::string& source_profile = {});

    std::string variable(const std::string& name) const { return environment_(name); }
    // Empty if the profile lacks the key.
    std::string in_profile(const std::string& key) const;
    // The variable if it is set, otherwise the profile's key.
    std::string either(const std::string& name, const std::string& key) const;
    const std::string& profile_name() const { return profile_name_; }

    // kInvalidArgument for all three.
    Result<std::string> region() const;
    // The address of "s3" or "sts".
    Result<web::Url> endpoint(const std::string& service) const;
    // The bucket's name is part of the host or of the path.
    Result<web::Url> bucket_url(const std::string& bucket) const;
    // The key that encrypts new objects; empty for the bucket's default. Errors: kInvalidArgument.
    Result<std::string> kms_key() const;

private:
    std::string configured_endpoint(const std::string& service) const;

    Environment environment_;
    std::string profile_name_;
    Fields profile_;
    Fields services_;  // the section that the profile's key `services` names
};

}  // namespace millrace::storage::s3
