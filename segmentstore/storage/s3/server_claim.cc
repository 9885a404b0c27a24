// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/s3/server_claim.h"

#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cstdio>

#include "common/base/crc32c.h"
#include "common/base/error_reasons.h"
#include "common/telemetry/log.h"

namespace millrace::storage::s3 {

namespace {

constexpr std::string_view kRecordTitle = "millrace storage server ";
constexpr std::size_t kRecordBytesMax = 4096;

}  // namespace

std::string ServerRecord::encode() const {
    const std::string lines = (asks ? "asks\n" : "serves\n") + holder + "\n" + description + "\n";
    std::array<char, 16> checksum{};
    std::snprintf(checksum.data(), checksum.size(), "1 %08x\n", crc32c(as_bytes(lines)));
    return std::string{kRecordTitle} + checksum.data() + lines;
}

Result<ServerRecord> ServerRecord::decode(std::string_view text) {
    std::array<std::string_view, 4> lines;
    std::string_view rest = text;
    for (std::string_view& line : lines) {
        line = rest.substr(0, rest.find('\n'));
        rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    }
    if (lines[0].starts_with(kRecordTitle) && !lines[0].substr(kRecordTitle.size()).starts_with("1 ")) {
        return Error{ErrorCode::kUnsupported, std::string{kNewerVersionWrote} + "it"};
    }
    const ServerRecord record{lines[1] == "asks", std::string{lines[2]}, std::string{lines[3]}};
    if (record.encode() != text) return Error{ErrorCode::kCorrupt, "its checksum does not match its contents"};
    return record;
}

ServerClaim::ServerClaim(Bucket& bucket, const std::string& data_directory) : bucket_{bucket} {
    const std::string boot = bucket.client().http().clock().boot_id();
    struct stat directory{};
    mine_.holder =
        web::quotable(!boot.empty() && ::stat(data_directory.c_str(), &directory) == 0
                          ? boot + " " + std::to_string(directory.st_dev) + " " + std::to_string(directory.st_ino)
                          : std::to_string(bucket.client().random()));
    std::array<char, 256> host{};
    ::gethostname(host.data(), host.size() - 1);
    mine_.description = web::quotable("'" + data_directory + "' on " + host.data());
}

Result<std::optional<ServerRecord>> ServerClaim::read() {
    const Result<Bytes> text = bucket_.get(kName, kRecordBytesMax);
    if (!text && text.error().is(ErrorCode::kNotFound)) return std::optional<ServerRecord>{};
    if (!text) return text.error();
    Result<ServerRecord> record = ServerRecord::decode(as_text(text->view()));
    if (record) return std::optional{*record};
    if (record.error().is(ErrorCode::kCorrupt)) return std::optional{ServerRecord{true, "", "an unknown directory"}};
    return std::move(record).error().while_doing(bucket_.client().describe(kName));
}

Result<void> ServerClaim::write(bool asks) {
    return bucket_.overwrite(kName, as_bytes(ServerRecord{asks, mine_.holder, mine_.description}.encode()));
}

Error ServerClaim::in_use(const ServerRecord& other) const {
    return {ErrorCode::kFailedPrecondition,
            "the server with " + web::quotable(other.description) + " uses the long-term storage '" +
                bucket_.client().place().to_string() +
                "'. Give each server a prefix of its own; a clone of a server needs a copy of the storage"};
}

Result<void> ServerClaim::take(bool is_new) {
    MR_TRY(std::optional<ServerRecord> found, read());
    if (!found) {
        const Result<void> created = bucket_.create(kName, as_bytes(mine_.encode()));
        if (!created && !created.error().is(ErrorCode::kAlreadyExists)) return created;
        // Read it back, because a server without conditional writes lets two creators succeed.
        MR_TRY(found, read());
        if (!found) return Error{ErrorCode::kUnavailable, bucket_.client().describe(kName) + " was removed meanwhile"};
    }
    // We hold the directory's lock, so the process that wrote this has ended.
    if (found->holder == mine_.holder && !found->asks) return ok();
    if (is_new) return in_use(*found);

    const Options& options = bucket_.client().options();
    web::Http& http = bucket_.client().http();
    MR_LOG_INFO("asking whether the storage's last server still runs", {"server", web::quotable(found->description)},
                {"wait_ms", options.claim_wait.count()});
    MR_TRY_VOID(write(true));
    const MonotonicTime until = http.clock().now() + options.claim_wait;
    do {
        MR_TRY_VOID(http.pause(options.claim_poll / 4));
        MR_TRY(found, read());
        if (found && found->holder != mine_.holder) return in_use(*found);
    } while (http.clock().now() < until);
    return write(false);
}

Result<void> ServerClaim::confirm() {
    if (const std::lock_guard lock{mutex_}; lost_) return *lost_;
    MR_TRY(const std::optional<ServerRecord> found, read());
    if (!found || found->asks) return write(false);
    if (found->holder == mine_.holder) return ok();
    const std::lock_guard lock{mutex_};
    if (!lost_) {
        lost_ = Error{ErrorCode::kUnavailable, in_use(*found).detail()};
        MR_LOG_ERROR("another server has taken the long-term storage; this one no longer changes it",
                     {"reason", *lost_});
    }
    return *lost_;
}

void ServerClaim::keep() {
    // Writes and removals report the errors, because they confirm too.
    while (bucket_.client().http().pause(bucket_.client().options().claim_poll)) (void)confirm();
}

}  // namespace millrace::storage::s3
