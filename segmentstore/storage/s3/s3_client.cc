// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/s3/s3_client.h"

#include "common/base/text.h"
#include "common/runtime/backoff.h"
#include "common/telemetry/log.h"
#include "segmentstore/storage/s3/xml.h"

namespace millrace::storage::s3 {

namespace {

// Servers refuse a signature whose time is off by 15 minutes, some by 5.
constexpr std::chrono::minutes kSkewNoticed{4};

std::string without_secrets(std::string text, const Credentials& credentials) {
    for (const std::string& secret : {credentials.secret, credentials.token}) {
        if (!secret.empty() && text.find(secret) != text.npos) return "(a message that quotes the credentials)";
    }
    return text;
}

bool is_answer(const Error& error) {
    return error.is(ErrorCode::kNotFound) || error.is(ErrorCode::kAlreadyExists) || error.is(ErrorCode::kTruncated) ||
           error.is(ErrorCode::kUnsupported) || error.is(ErrorCode::kClosed);
}

bool reads_object(const Request& request) {
    return request.name && (request.method == "GET" || request.method == "HEAD");
}

// The reply to a HEAD has no body that could name the reason of a 503.
bool asks_to_slow_down(const Request& request, const web::HttpReply& reply) {
    return reply.status == 429 ||
           (reply.status == 503 && (request.method == "HEAD" || Xml{reply.body.view()}.text("Code") == "SlowDown"));
}

}  // namespace

Result<Client::Address> Client::find_address(const Environment& environment, const std::string& bucket) {
    MR_TRY(const AwsSettings settings, AwsSettings::read(environment));
    MR_TRY(std::string region, settings.region());
    MR_TRY(web::Url url, settings.bucket_url(bucket));
    return Address{std::move(url), std::move(region)};
}

Client::Address Client::address() {
    const std::lock_guard lock{address_mutex_};
    return address_;
}

Result<std::unique_ptr<Client>> Client::make(Clock& clock, Place place, Options options, std::uint64_t seed) {
    if (!place.profile.empty()) options.environment = with_profile(std::move(options.environment), place.profile);
    MR_TRY(const AwsSettings settings, AwsSettings::read(options.environment));
    MR_TRY(Address address, find_address(options.environment, place.bucket));
    MR_TRY(std::string kms_key, settings.kms_key());
    if (address.url.scheme == "http" && !web::is_loopback(address.url.host)) {
        MR_LOG_WARN("events travel to S3 in plain text; use an https endpoint", {"endpoint", address.url.authority()});
    }
    return std::unique_ptr<Client>{new Client{clock, std::move(place), std::move(options), seed, std::move(address),
                                              settings.either("AWS_CA_BUNDLE", "ca_bundle"), std::move(kms_key)}};
}

Client::Client(Clock& clock, Place place, Options options, std::uint64_t seed, Address address, std::string ca_bundle,
               std::string kms_key)
    : place_{std::move(place)},
      options_{std::move(options)},
      address_{std::move(address)},
      kms_key_{std::move(kms_key)},
      http_{clock, std::move(ca_bundle), "AWS_CA_BUNDLE"},
      credentials_{http_, options_.environment},
      random_{seed} {}

std::uint64_t Client::random() {
    const std::lock_guard lock{random_mutex_};
    return random_.next();
}

Result<web::HttpReply> Client::send(const Request& request) {
    const std::string payload_hash = sha256_hex(request.body);
    const MonotonicTime last_start = http_.clock().now() + options_.max_wait;
    Backoff backoff{options_.first_pause, Backoff::Duration::max()};
    bool renewed = false;
    for (int attempts = 1;; ++attempts) {
        const Result<void> turn = pacer_.wait(last_start);
        Result<web::HttpReply> reply = turn ? attempt(request, payload_hash, attempts) : turn.error();
        if (reply) return reply;
        const Error& error = reply.error();
        // Unlike is_transient(), this leaves out kClosed, which means here that the storage is closing.
        bool again = error.is(ErrorCode::kUnavailable) || error.is(ErrorCode::kTimedOut);
        if (error.is(ErrorCode::kUnauthenticated) && !std::exchange(renewed, true)) {
            credentials_.distrust();
            again = true;
        }
        if (!again || attempts >= options_.attempts || http_.clock().now() >= last_start) {
            if (!is_answer(error)) metrics_.failures.add();
            const web::Url url = address().url;
            return Error{error.is(ErrorCode::kTimedOut) ? ErrorCode::kFailedPrecondition : error.code(),
                         request.method + " " + (request.name ? describe(*request.name) : place_.to_string()) + " at " +
                             url.scheme + "://" + url.authority() + ": " + error.detail()};
        }
        metrics_.retries.add();
        if (request.repeated != nullptr) *request.repeated = true;
        MR_LOG_DEBUG("repeating a request to S3", {"method", request.method}, {"reason", error});
        const auto pause = std::chrono::floor<std::chrono::microseconds>(backoff.next());
        // The random part keeps the nodes of a cluster from retrying at the same moment.
        const std::chrono::microseconds jitter{random() % static_cast<std::uint64_t>(pause.count() / 2 + 1)};
        MR_TRY_VOID(http_.pause(pause - jitter));
    }
}

// If a server is slow for every read, repeating them would only add to its load. So the limit follows the last read.
std::chrono::milliseconds Client::silence_max(const Request& request, int attempt) const {
    if (!reads_object(request)) return options_.silence_max;
    const std::chrono::milliseconds first = std::max(options_.read_silence, 2 * last_read_took_.load());
    return std::min(options_.silence_max, first * (1 << std::min(attempt - 1, 10)));
}

// kTimedOut means that the signature's time was wrong.
Result<web::HttpReply> Client::attempt(const Request& request, const std::string& payload_hash, int number) {
    MR_TRY(const Credentials credentials, credentials_.get());
    const Address to = address();
    const web::Url& url = to.url;
    std::string path = url.path;
    if (request.name || path.empty())
        path += "/" + (request.name ? uri_encode(place_.prefix + *request.name, "/") : "");
    const std::string query = encode_query(request.query);
    // An error's body may be longer than a short range.
    constexpr std::size_t kErrorBytesMax = 64 * 1024;
    web::HttpRequest http{.method = request.method,
                          .url = url.scheme + "://" + url.authority() + path + (query.empty() ? "" : "?" + query),
                          .headers = request.headers,
                          .body = request.body,
                          .reply_bytes_max = std::max(request.reply_bytes_max, kErrorBytesMax),
                          .silence_max = silence_max(request, number)};
    http.headers["host"] = url.authority();
    if (sends_md5_ && request.method == "PUT") http.headers["content-md5"] = md5_base64(request.body);
    // S3 refuses these headers on reads, and on the parts of an upload.
    const bool begins_object =
        request.method == "PUT" ? request.query.empty() : request.method == "POST" && request.query.contains("uploads");
    const bool encrypts = begins_object && !kms_key_.empty();
    if (encrypts) {
        http.headers["x-amz-server-side-encryption"] = "aws:kms";
        http.headers["x-amz-server-side-encryption-aws-kms-key-id"] = kms_key_;
    }
    const WallTime signed_at = http_.clock().wall_now() + clock_offset_.load();
    sign({request.method, path, query, payload_hash, to.region, signed_at}, credentials, http.headers);

    S3Metrics::requests(request.method).add();
    const MonotonicTime began = http_.clock().now();
    Result<web::HttpReply> reply = http_.send(http);
    const auto took = http_.clock().now() - began;
    metrics_.seconds.observe(std::chrono::duration<double>{took}.count());
    if (!reply) return reply;
    pacer_.note(began, asks_to_slow_down(request, *reply));
    if (reads_object(request) && reply->succeeded())
        last_read_took_ = std::chrono::ceil<std::chrono::milliseconds>(took);
    metrics_.received.add(reply->body.size());
    if (reply->succeeded() && (request.expects.empty() || Xml{reply->body.view()}.root() == request.expects)) {
        metrics_.sent.add(request.body.size());
        if (encrypts && request.method == "PUT" &&
            !reply->header("x-amz-server-side-encryption").starts_with("aws:kms"))
            MR_LOG_WARN("the S3 server does not confirm that it encrypts with the KMS key",
                        {"endpoint", url.authority()});
        return reply;
    }
    // Servers have different codes for a wrong time, so compare the clocks instead.
    if (reply->status == 400 || reply->status == 403) {
        if (std::optional<Error> skewed = correct_clock(*reply, signed_at)) return *skewed;
    }
    return explain(request, *reply, credentials, to.region);
}

std::optional<Error> Client::correct_clock(const web::HttpReply& reply, WallTime signed_at) {
    const std::optional<WallTime> theirs = web::parse_http_date(reply.header("date"));
    if (!theirs || std::chrono::abs(*theirs - signed_at) < kSkewNoticed) return std::nullopt;
    const std::chrono::milliseconds offset = *theirs - http_.clock().wall_now();
    const std::string sentence =
        "this machine's clock is " +
        std::to_string(std::chrono::abs(std::chrono::round<std::chrono::seconds>(offset)).count()) + " s " +
        (offset.count() < 0 ? "ahead of" : "behind") + " the S3 server's";
    if (std::chrono::abs(clock_offset_.exchange(offset) - offset) >= kSkewNoticed) {
        MR_LOG_WARN("signing requests with the S3 server's time", {"reason", sentence});
    }
    return Error{ErrorCode::kTimedOut, sentence + ", which refuses the request. Set the clock"};
}

Error Client::explain(const Request& request, const web::HttpReply& reply, const Credentials& credentials,
                      const std::string& signed_for) {
    const Xml body{reply.body.view()};
    const bool is_error = body.root() == "Error";
    const std::string code = is_error ? web::quotable(without_secrets(body.text("Code"), credentials)) : "";
    const std::string message = is_error ? web::quotable(without_secrets(body.text("Message"), credentials)) : "";
    const long status = reply.status;
    const std::string answer = "status " + std::to_string(status) + (code.empty() ? "" : ", " + code) +
                               (message.empty() ? "" : ": " + message);
    const auto because = [&answer](ErrorCode kind, const std::string& cause) {
        return Error{kind, cause + " (" + answer + ")"};
    };

    if (code == "NoSuchBucket") {
        return because(
            ErrorCode::kFailedPrecondition,
            "the bucket '" + place_.bucket + "' does not exist. Create it, or check the name and the endpoint");
    }
    if (code == "NoSuchKey" || code == "NoSuchUpload" || (status == 404 && request.method == "HEAD")) {
        return because(ErrorCode::kNotFound, "it does not exist");
    }
    if (status == 412 || code == "PreconditionFailed") return because(ErrorCode::kAlreadyExists, "it exists already");
    if (status == 416) return because(ErrorCode::kTruncated, "the object ends before the range");
    if (status == 501 || code == "NotImplemented")
        return because(ErrorCode::kUnsupported, "the server does not support the request");

    std::string region = reply.header("x-amz-bucket-region");
    if (region.empty()) region = body.text("Region");
    if (status < 500 && !region.empty() && region != signed_for) {
        const auto there = [&](const std::string& name) {
            return name == "AWS_REGION" ? region : options_.environment(name);
        };
        if (Result<Address> found = find_address(there, place_.bucket)) {
            const std::lock_guard lock{address_mutex_};
            address_ = std::move(*found);
            return because(ErrorCode::kUnavailable, "the bucket is in the region " + region + ", not in " + signed_for);
        }
    }
    if (status == 400 && request.method == "PUT" && code != "BadDigest" && lower_case(code + message).contains("md5")) {
        sends_md5_ = true;
        return because(ErrorCode::kUnavailable, "the bucket demands a checksum");
    }
    if (status == 301 || code == "AuthorizationHeaderMalformed" || code == "IllegalLocationConstraintException") {
        return because(ErrorCode::kFailedPrecondition,
                       "the bucket is not in the region " + signed_for + ", or not at this endpoint. Set AWS_REGION");
    }
    if (code == "InvalidAccessKeyId" || code == "SignatureDoesNotMatch" || code == "InvalidToken") {
        return because(ErrorCode::kUnauthenticated, "the server does not accept the credentials from " +
                                                        credentials.source + ". Check the key id and the secret key");
    }
    if (code == "ExpiredToken" || code == "TokenRefreshRequired") {
        return because(ErrorCode::kUnauthenticated, "the credentials from " + credentials.source + " have expired");
    }
    if (code == "RequestTimeTooSkewed") {
        return because(ErrorCode::kFailedPrecondition,
                       "this machine's clock differs too much from the S3 server's. Set the clock");
    }
    if (status == 507 || code == "QuotaExceeded" || code == "XMinioAdminBucketQuotaExceeded") {
        return because(ErrorCode::kNoSpace, "the bucket or its server is full");
    }
    if (code == "InvalidObjectState") {
        return because(ErrorCode::kPermissionDenied,
                       "the object is archived. Restore it, and remove the lifecycle rule that has archived it");
    }
    // S3 passes the errors of KMS on, most of them with status 400.
    if (code.starts_with("KMS.") && status < 500) {
        return code == "KMS.ThrottlingException"
                   ? because(ErrorCode::kUnavailable, "KMS is busy")
                   : because(ErrorCode::kPermissionDenied, "the KMS key is unusable. Enable it, or permit its use");
    }
    if (status == 401 || status == 403) {
        return because(ErrorCode::kPermissionDenied,
                       "the credentials from " + credentials.source + " lack the permission for this request");
    }
    // 409: another write to the same key is under way. A wrong digest: the body was damaged on its way.
    if (status >= 500 || status == 429 || status == 408 || status == 409 || status == 307 || code == "RequestTimeout" ||
        code == "BadDigest" || code == "XAmzContentSHA256Mismatch" || code == "IncompleteBody" ||
        (reply.succeeded() && is_error)) {
        return because(ErrorCode::kUnavailable, "the server failed or is busy");
    }
    if (reply.succeeded())
        return because(ErrorCode::kUnavailable, "the reply is incomplete, or is not from an S3 server");
    // Not kIo, which would stand for a bad sector, and so for damage.
    return because(ErrorCode::kPermissionDenied, is_error || request.method == "HEAD"
                                                     ? "the server refuses the request"
                                                     : "the reply is not from an S3 server. Check the endpoint");
}

}  // namespace millrace::storage::s3
