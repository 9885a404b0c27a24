// SPDX-License-Identifier: Apache-2.0
//
// Writes one object to S3: with a single request if it fits into one part, otherwise as a multipart upload. A full
// part is sent while the next ones fill, as far as the storage's memory reaches.
// Thread rule: the storage's executor. Lifetime: the storage outlives it.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "segmentstore/storage/s3/s3_storage.h"

namespace millrace::storage::s3 {

class S3ObjectWriter final : public ObjectWriter {
public:
    S3ObjectWriter(S3Storage& storage, std::string name, bool replaces)
        : storage_{storage}, name_{std::move(name)}, replaces_{replaces} {}
    // Aborts an unfinished upload in the background.
    ~S3ObjectWriter() override;

    Task<Result<void>> append(std::vector<Bytes> pieces) override;
    Task<Result<void>> finish() override;
    bool was_repeated() const override { return repeated_; }
    std::uint64_t size() const override { return size_; }

private:
    // A smaller object needs no permit, so that a small snapshot never waits for large uploads.
    static constexpr std::size_t kSmallBytes = 256 * 1024;

    class SharedUpload;
    // The parts that are under way keep this alive, also beyond the writer and the storage.
    struct Progress {
        std::shared_ptr<Permits> memory;
        std::shared_ptr<std::vector<ByteBuffer>> spare{};
        std::list<Permits::Permit> sending{};
        std::vector<std::string> etags{};
        std::optional<Error> error{};
        Signal changed{};
    };

    Task<void> begin_part();
    void send_part();
    // Returns `result`, and notes if it says that the bucket is full.
    Result<void> noted(Result<void> result);

    S3Storage& storage_;
    const std::string name_;
    const bool replaces_;
    std::uint64_t size_ = 0;
    std::optional<Permits::Permit> writer_permit_;
    std::optional<Permits::Permit> part_permit_;
    ByteBuffer part_;
    std::shared_ptr<SharedUpload> upload_;
    const std::shared_ptr<Progress> progress_{new Progress{storage_.parts_}};
    bool repeated_ = false;  // an upload in parts never sets it, because S3 completes an upload only once
};

}  // namespace millrace::storage::s3
