// SPDX-License-Identifier: Apache-2.0
//
// Sends signed requests to one bucket. Retries what may pass, and explains what will not.
// Thread rule: any thread but an executor's, because calls block. Lifetime: outlives its calls.
#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <string>

#include "common/runtime/random.h"
#include "segmentstore/storage/s3/credential_source.h"
#include "segmentstore/storage/s3/request_pacer.h"
#include "segmentstore/storage/s3/s3_metrics.h"
#include "segmentstore/storage/s3/s3_options.h"
#include "segmentstore/storage/s3/s3_place.h"

namespace millrace::storage::s3 {

struct Request {
    std::string method;
    std::optional<std::string> name;  // the key without the prefix; none for a request about the bucket
    Fields query = {};
    Fields headers = {};
    ByteView body = {};
    std::size_t reply_bytes_max = 4 * 1024 * 1024;
    // The root element of a successful reply, if it is XML. S3 can report a failure with status 200.
    std::string_view expects = {};
    bool* repeated = nullptr;  // becomes true if the request is sent again
};

class Client {
public:
    // Reads the settings; sends nothing. Errors: those of AwsSettings.
    static Result<std::unique_ptr<Client>> make(Clock& clock, Place place, Options options, std::uint64_t seed);

    // A request may take effect more than once. Errors that are answers: kNotFound (no such key or upload),
    // kAlreadyExists (If-None-Match failed), kTruncated (the range begins after the end), kUnsupported (the server
    // lacks a feature). Others: kUnavailable, kUnauthenticated, kPermissionDenied, kFailedPrecondition (a wrong bucket,
    // region or clock), kNoSpace, kTooLarge, kClosed. kPermissionDenied stands for every other refusal.
    Result<web::HttpReply> send(const Request& request);

    const Place& place() const { return place_; }
    const Options& options() const { return options_; }
    web::Http& http() { return http_; }
    std::uint64_t random();
    // "s3://BUCKET/PREFIX/name"
    std::string describe(const std::string& name) const { return place_.to_string() + "/" + name; }

private:
    struct Address {
        web::Url url;
        std::string region;
    };
    static Result<Address> find_address(const Environment& environment, const std::string& bucket);

    Client(Clock& clock, Place place, Options options, std::uint64_t seed, Address address, std::string ca_bundle,
           std::string kms_key);

    Result<web::HttpReply> attempt(const Request& request, const std::string& payload_hash, int number);
    std::chrono::milliseconds silence_max(const Request& request, int attempt) const;
    // Adopts the server's time if it is far from ours. Returns the error for that, or nothing.
    std::optional<Error> correct_clock(const web::HttpReply& reply, WallTime signed_at);
    // Adopts the region or the checksum that the reply demands, and then returns kUnavailable.
    Error explain(const Request& request, const web::HttpReply& reply, const Credentials& credentials,
                  const std::string& signed_for);
    Address address();

    const Place place_;
    const Options options_;
    std::mutex address_mutex_;
    Address address_;
    // A bucket with Object Lock demands it. Other buckets do not, and it would take most of an upload's CPU time.
    std::atomic<bool> sends_md5_{false};
    const std::string kms_key_;
    web::Http http_;
    CredentialSource credentials_;
    RequestPacer pacer_{http_};
    S3Metrics metrics_;
    std::atomic<std::chrono::milliseconds> last_read_took_{};
    std::atomic<std::chrono::milliseconds> clock_offset_{};  // the server's time minus ours
    std::mutex random_mutex_;
    SeededRandom random_;
};

}  // namespace millrace::storage::s3
