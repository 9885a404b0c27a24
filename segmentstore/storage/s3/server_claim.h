// SPDX-License-Identifier: Apache-2.0
//
// Keeps two standalone servers off one prefix, also on different machines. The object SERVER names the server that
// uses the storage (docs/formats/storage-directory.md#in-s3). A server with a copy of its data directory asks by
// rewriting the object, and takes over only if the first one does not answer.
// Thread rule: any thread but an executor's, because calls block. Lifetime: `bucket` outlives it.
#pragma once

#include <mutex>
#include <optional>
#include <string>

#include "segmentstore/storage/s3/bucket.h"

namespace millrace::storage::s3 {

struct ServerRecord {
    bool asks = false;        // false: it serves
    std::string holder;       // the same only for the same directory during one boot
    std::string description;  // for people

    bool operator==(const ServerRecord&) const = default;
    std::string encode() const;
    // kCorrupt, kUnsupported (a newer version).
    static Result<ServerRecord> decode(std::string_view text);
};

class ServerClaim {
public:
    static constexpr const char* kName = "SERVER";

    // The caller holds the lock of `data_directory`.
    ServerClaim(Bucket& bucket, const std::string& data_directory);

    // A new data directory never takes over. kFailedPrecondition: another server has the storage.
    Result<void> take(bool is_new);
    // Answers a server that asks. Returns kUnavailable, from then on, if another server has taken over.
    Result<void> confirm();
    // Confirms regularly, until the client gives up.
    void keep();

private:
    // Empty if the object is missing. A damaged one names no holder.
    Result<std::optional<ServerRecord>> read();
    Result<void> write(bool asks);
    Error in_use(const ServerRecord& other) const;

    Bucket& bucket_;
    ServerRecord mine_;
    std::mutex mutex_;  // for lost_
    std::optional<Error> lost_;
};

}  // namespace millrace::storage::s3
