// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/s3/bucket.h"

#include <algorithm>

#include "common/base/text.h"
#include "common/base/transient.h"
#include "common/telemetry/log.h"
#include "segmentstore/storage/object_name.h"
#include "segmentstore/storage/s3/xml.h"

namespace millrace::storage::s3 {

namespace {

const std::string kWriterHeader = "x-amz-meta-writer";

std::string xml_escaped(std::string_view text) {
    std::string escaped;
    for (const char letter : text) {
        escaped += letter == '&' ? "&amp;" : letter == '<' ? "&lt;" : letter == '>' ? "&gt;" : std::string{letter};
    }
    return escaped;
}

Result<void> gone_or_error(Result<web::HttpReply> reply) {
    if (reply || reply.error().is(ErrorCode::kNotFound)) return ok();
    return std::move(reply).error();
}

}  // namespace

Error Bucket::odd_reply(const std::string& name, const std::string& what) const {
    return {ErrorCode::kUnavailable, client_->describe(name) + ": the S3 server's reply " + what};
}

Result<Bytes> Bucket::get(const std::string& name, std::size_t bytes_max) {
    MR_TRY(web::HttpReply reply, client_->send({.method = "GET", .name = name, .reply_bytes_max = bytes_max}));
    return Bytes{std::move(reply.body)};
}

Result<Bytes> Bucket::get_range(const std::string& name, std::uint64_t offset, std::size_t length) {
    if (length == 0) {
        MR_TRY_VOID(size(name));
        return Bytes{};
    }
    const std::string first = std::to_string(offset);
    Result<web::HttpReply> reply =
        client_->send({.method = "GET",
                       .name = name,
                       .headers = {{"range", "bytes=" + first + "-" + std::to_string(offset + length - 1)}},
                       .reply_bytes_max = length});
    if (!reply && reply.error().is(ErrorCode::kTruncated)) return Bytes{};
    if (!reply) return std::move(reply).error();
    const std::size_t got = reply->body.size();
    if (reply->status != 206) {
        // A server may answer with the whole object. A short one would look like damage, so check its length.
        if (parse_number<std::uint64_t>(reply->header("content-length")) != got)
            return odd_reply(name, "ignores the range");
        const std::size_t begin = std::min<std::uint64_t>(offset, got);
        return Bytes{std::move(reply->body)}.slice(begin, std::min(length, got - begin));
    }
    const std::string range = reply->header("content-range");
    const std::string expected = "bytes " + first + "-" + std::to_string(offset + got - 1) + "/";
    if (!range.starts_with(expected) || got > length ||
        (got < length && parse_number<std::uint64_t>(range.substr(expected.size())) != offset + got)) {
        return odd_reply(name, "does not have the requested range: " + web::quotable(range));
    }
    return Bytes{std::move(reply->body)};
}

Result<web::HttpReply> Bucket::head(const std::string& name) {
    Result<web::HttpReply> reply = client_->send({.method = "HEAD", .name = name});
    if (reply || !reply.error().is(ErrorCode::kPermissionDenied)) return reply;
    // A reply to HEAD has no body that names the cause. A GET has, and it renews credentials that have expired.
    MR_TRY_VOID(get_range(name, 0, 1));
    return client_->send({.method = "HEAD", .name = name});
}

Result<std::uint64_t> Bucket::size(const std::string& name) {
    MR_TRY(const web::HttpReply reply, head(name));
    const std::optional<std::uint64_t> size = parse_number<std::uint64_t>(reply.header("content-length"));
    if (!size) return odd_reply(name, "has no length");
    return *size;
}

Result<void> Bucket::require_absent(const std::string& name) {
    Result<web::HttpReply> found = head(name);
    if (found) return Error{ErrorCode::kAlreadyExists, client_->describe(name) + " exists already"};
    return gone_or_error(std::move(found));
}

Result<std::vector<std::string>> Bucket::list(const std::string& folder, bool deep, std::size_t enough) {
    const std::string prefix = client_->place().prefix + folder;
    Request request{.method = "GET",
                    .name = std::nullopt,
                    .query = {{"list-type", "2"}, {"max-keys", std::to_string(client_->options().page_keys)}},
                    .expects = "ListBucketResult"};
    if (!prefix.empty()) request.query["prefix"] = prefix;
    if (!deep) request.query["delimiter"] = "/";
    std::vector<std::string> names;
    while (names.size() < enough) {
        MR_TRY(const web::HttpReply reply, client_->send(request));
        const Xml page{reply.body.view()};
        for (const auto& keys : {page.each("Contents", "Key"), page.each("CommonPrefixes", "Prefix")}) {
            for (const std::string& key : keys) {
                if (!key.starts_with(prefix)) return odd_reply(folder, "lists a key with another prefix");
                // Web consoles make a folder by making an object with the folder's name.
                if (key != prefix) names.push_back(key.substr(prefix.size()));
            }
        }
        if (page.text("IsTruncated") != "true") break;
        const std::string next = page.text("NextContinuationToken");
        if (next.empty() || std::exchange(request.query["continuation-token"], next) == next) {
            return odd_reply(folder, "does not say where the listing continues");
        }
    }
    std::ranges::sort(names);
    names.erase(std::unique(names.begin(), names.end()), names.end());
    return names;
}

std::string Bucket::new_writer() { return std::to_string(client_->random()) + "-" + std::to_string(client_->random()); }

// Sends the request that makes an object visible. If its reply is lost, the retry meets our own object. The random
// `writer` in the object's metadata tells that case from a name that somebody else has taken.
Result<void> Bucket::publish(Request request, const std::string& writer, bool replaces) {
    const std::string name = *request.name;
    if (!refuses_conditions_ && !replaces) request.headers["if-none-match"] = "*";
    Result<web::HttpReply> reply = client_->send(request);
    if (!reply && reply.error().is(ErrorCode::kUnsupported) && request.headers.erase("if-none-match") > 0) {
        reply = client_->send(request);
        if (reply && !refuses_conditions_.exchange(true)) {
            MR_LOG_INFO("the S3 server has no conditional writes; checking each name before the write instead");
        }
    }
    if (reply) return ok();
    if (reply.error().is(ErrorCode::kAlreadyExists) || reply.error().is(ErrorCode::kNotFound)) {
        const Result<web::HttpReply> found = head(name);
        if (found && found->header(kWriterHeader) == writer) return ok();
        if (found) return Error{ErrorCode::kAlreadyExists, client_->describe(name) + " exists already"};
        if (!found.error().is(ErrorCode::kNotFound)) return Error{found.error()}.with_unknown_fate();
        return Error{ErrorCode::kUnavailable,
                     "the upload or the object was removed meanwhile: " + reply.error().detail(), Fate::kUnknown};
    }
    return std::move(reply).error().with_unknown_fate();
}

Result<void> Bucket::create(const std::string& name, ByteView contents) {
    // Some servers ignore the condition. With them, this check finds all but a simultaneous writer.
    MR_TRY_VOID(require_absent(name));
    return create_absent(name, contents);
}

Result<void> Bucket::create_absent(const std::string& name, ByteView contents, bool* repeated) {
    const std::string writer = new_writer();
    return publish(
        {.method = "PUT", .name = name, .headers = {{kWriterHeader, writer}}, .body = contents, .repeated = repeated},
        writer);
}

Result<void> Bucket::overwrite(const std::string& name, ByteView contents) {
    MR_TRY_VOID(client_->send({.method = "PUT", .name = name, .body = contents}));
    return ok();
}

Result<void> Bucket::remove(const std::string& name) {
    Result<web::HttpReply> reply = client_->send({.method = "DELETE", .name = name});
    if (reply) keeps_versions_ = reply->header("x-amz-delete-marker") == "true";
    if (keeps_versions_ && !warned_of_versions_.exchange(true)) {
        MR_LOG_WARN("the bucket keeps old versions of removed objects; add a lifecycle rule that expires them",
                    {"storage", client_->place().to_string()});
    }
    return gone_or_error(std::move(reply));
}

Result<Upload> Bucket::begin_upload(const std::string& name) {
    Upload upload{name, "", new_writer()};
    MR_TRY(const web::HttpReply reply, client_->send({.method = "POST",
                                                      .name = name,
                                                      .query = {{"uploads", ""}},
                                                      .headers = {{kWriterHeader, upload.writer}},
                                                      .expects = "InitiateMultipartUploadResult"}));
    upload.id = Xml{reply.body.view()}.text("UploadId");
    if (upload.id.empty()) return odd_reply(name, "names no upload");
    return upload;
}

Result<std::string> Bucket::put_part(const Upload& upload, std::size_t number, ByteView contents) {
    MR_TRY(const web::HttpReply reply,
           client_->send({.method = "PUT",
                          .name = upload.name,
                          .query = {{"partNumber", std::to_string(number)}, {"uploadId", upload.id}},
                          .body = contents}));
    if (reply.header("etag").empty()) return odd_reply(upload.name, "has no ETag");
    return reply.header("etag");
}

Result<void> Bucket::complete(const Upload& upload, const std::vector<std::string>& etags, bool replaces) {
    std::string parts = "<CompleteMultipartUpload xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">";
    for (std::size_t index = 0; index < etags.size(); ++index) {
        parts += "<Part><PartNumber>" + std::to_string(index + 1) + "</PartNumber><ETag>" + xml_escaped(etags[index]) +
                 "</ETag></Part>";
    }
    parts += "</CompleteMultipartUpload>";
    return publish({.method = "POST",
                    .name = upload.name,
                    .query = {{"uploadId", upload.id}},
                    .headers = {{"content-type", "application/xml"}},
                    .body = as_bytes(parts),
                    .expects = "CompleteMultipartUploadResult"},
                   upload.writer, replaces);
}

Result<void> Bucket::abort(const Upload& upload) {
    return gone_or_error(client_->send({.method = "DELETE", .name = upload.name, .query = {{"uploadId", upload.id}}}));
}

// One page suffices: only a failed abort or a crash leaves an upload, and a name is not reused after a crash.
Result<void> Bucket::abort_all(const std::string& name) {
    const std::string key = client_->place().prefix + name;
    const auto abort_listed = [&]() -> Result<void> {
        MR_TRY(const web::HttpReply reply, client_->send({.method = "GET",
                                                          .name = std::nullopt,
                                                          .query = {{"uploads", ""}, {"prefix", key}},
                                                          .expects = "ListMultipartUploadsResult"}));
        const Xml page{reply.body.view()};
        const std::vector<std::string> keys = page.each("Upload", "Key");
        const std::vector<std::string> ids = page.each("Upload", "UploadId");
        for (std::size_t index = 0; index < keys.size(); ++index) {
            if (!keys[index].starts_with(key) || ids[index].empty()) continue;
            // Another storage may lie below this one's prefix.
            const std::string found = keys[index].substr(client_->place().prefix.size());
            if (found == name || (name.empty() && ObjectName::parse(found)))
                MR_TRY_VOID(abort({found, ids[index], ""}));
        }
        return ok();
    };
    const Result<void> aborted = abort_listed();
    if (aborted || is_transient(aborted.error())) return aborted;
    if (!aborted.error().is(ErrorCode::kNotFound) && !warned_of_uploads_.exchange(true)) {
        MR_LOG_WARN("cannot clean up unfinished uploads; give the bucket a lifecycle rule that does",
                    {"reason", aborted.error()});
    }
    return ok();
}

}  // namespace millrace::storage::s3
