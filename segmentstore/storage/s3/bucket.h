// SPDX-License-Identifier: Apache-2.0
//
// The operations of S3 that the storage needs, on names below its prefix. Errors: those of Client::send().
// Thread rule: any thread but an executor's, because calls block. Lifetime: outlives its calls.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "segmentstore/storage/s3/s3_client.h"

namespace millrace::storage::s3 {

// A multipart upload that has begun.
struct Upload {
    std::string name;
    std::string id;
    std::string writer;  // see Bucket::publish()
};

class Bucket {
public:
    explicit Bucket(std::unique_ptr<Client> client) : client_{std::move(client)} {}

    Client& client() { return *client_; }

    Result<Bytes> get(const std::string& name, std::size_t bytes_max);
    // Returns fewer than `length` bytes only at the object's end.
    Result<Bytes> get_range(const std::string& name, std::uint64_t offset, std::size_t length);
    Result<std::uint64_t> size(const std::string& name);
    // kAlreadyExists.
    Result<void> require_absent(const std::string& name);
    // The sorted names below `folder`, which is empty or ends with '/', without it. Unless `deep`, a folder below
    // it is one name that ends with '/'. Stops after the page that reaches `enough` names.
    Result<std::vector<std::string>> list(const std::string& folder, bool deep, std::size_t enough = SIZE_MAX);

    // kAlreadyExists. After other errors with Fate::kUnknown, the object may exist.
    Result<void> create(const std::string& name, ByteView contents);
    // The same, after the caller's own require_absent(). For `repeated`, see Request.
    Result<void> create_absent(const std::string& name, ByteView contents, bool* repeated = nullptr);
    Result<void> overwrite(const std::string& name, ByteView contents);
    // Succeeds if the object is already gone.
    Result<void> remove(const std::string& name);
    // Whether the last removal has only hidden its object. Does not block.
    bool keeps_versions() const { return keeps_versions_; }

    Result<Upload> begin_upload(const std::string& name);
    // Parts count from 1. Returns the part's ETag.
    Result<std::string> put_part(const Upload& upload, std::size_t number, ByteView contents);
    // Call require_absent() first, unless it `replaces` the object. Errors as create().
    Result<void> complete(const Upload& upload, const std::vector<std::string>& etags, bool replaces);
    Result<void> abort(const Upload& upload);
    // Aborts the uploads that a crash left behind: those to `name`, or of all objects if it is empty. Only warns if the
    // server does not allow that.
    Result<void> abort_all(const std::string& name);

private:
    Result<web::HttpReply> head(const std::string& name);
    Result<void> publish(Request request, const std::string& writer, bool replaces = false);
    std::string new_writer();
    Error odd_reply(const std::string& name, const std::string& what) const;

    const std::unique_ptr<Client> client_;
    std::atomic<bool> refuses_conditions_{false};
    std::atomic<bool> warned_of_uploads_{false};
    std::atomic<bool> keeps_versions_{false};
    std::atomic<bool> warned_of_versions_{false};
};

}  // namespace millrace::storage::s3
