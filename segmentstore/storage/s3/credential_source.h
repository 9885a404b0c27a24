// SPDX-License-Identifier: Apache-2.0
//
// Finds credentials where AWS's tools look for them (docs/operate/s3.md), and renews them. After its first success it
// stays with that kind of source, so that a file that is being rewritten cannot change the server's identity.
// Thread rule: any thread but an executor's. Lifetime: `http` outlives it.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>

#include "segmentstore/storage/s3/aws_settings.h"

namespace millrace::storage::s3 {

class CredentialSource {
public:
    CredentialSource(web::Http& http, Environment environment) : http_{http}, environment_{std::move(environment)} {}

    // Blocks while it asks a service. If a renewal fails, it returns the previous credentials until they expire.
    // Errors: kUnauthenticated (none exist, or a service refuses), kUnavailable, kInvalidArgument, kUnsupported,
    // kClosed.
    Result<Credentials> get();
    // Makes the next get() renew the credentials, because S3 refused them.
    void distrust();

private:
    enum class Kind : std::uint8_t { kVariables, kRole, kWebIdentity, kProfile, kContainer, kInstance };
    struct Found {
        Credentials credentials;
        std::optional<WallTime> expires = {};
    };

    static Result<Kind> choose(const AwsSettings& settings);
    Result<Found> find();
    // `profile` is that of `settings`, or the source that lies `depth` roles behind it.
    Result<Found> from(Kind kind, const AwsSettings& settings, const AwsSettings& profile, int depth);
    Result<Found> from_role(const AwsSettings& settings, const AwsSettings& profile, int depth);
    Result<Found> from_web_identity(const AwsSettings& settings, const AwsSettings& profile, int depth);
    // Without a `caller`, the request has no signature.
    Result<Found> ask_sts(const AwsSettings& settings, Fields form, const Credentials* caller);
    Result<Found> from_container(const AwsSettings& settings);
    Result<Found> from_instance(const AwsSettings& settings);
    Result<Found> ask_for_json(web::HttpRequest request, const std::string& source);
    // Returns the body of a successful reply.
    Result<std::string> ask(const web::HttpRequest& request, const std::string& source);
    // REQUIRES: mutex_.
    bool has_valid() const;

    web::Http& http_;
    const Environment environment_;
    std::mutex renewing_;  // held during a renewal, and for kind_
    std::optional<Kind> kind_;
    std::mutex mutex_;  // for the members below
    std::optional<Found> found_;
    std::optional<Error> failure_;
    MonotonicTime renew_at_ = MonotonicTime::min();
};

}  // namespace millrace::storage::s3
