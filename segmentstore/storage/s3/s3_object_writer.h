// SPDX-License-Identifier: Apache-2.0
//
// Writes one object to S3: with a single request if it fits into one part, otherwise as a multipart upload. While the
// storage has spare memory, the writer gathers several parts and sends them at the same time.
// Thread rule: the storage's executor. Lifetime: the storage outlives it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "segmentstore/storage/s3/s3_storage.h"

namespace millrace::storage::s3 {

class S3ObjectWriter final : public ObjectWriter {
public:
    S3ObjectWriter(S3Storage& storage, std::string name) : storage_{storage}, name_{std::move(name)} {}
    // Aborts an unfinished upload in the background.
    ~S3ObjectWriter() override;

    Task<Result<void>> append(std::vector<Bytes> pieces) override;
    Task<Result<void>> finish() override;
    bool was_repeated() const override { return repeated_; }
    std::uint64_t size() const override { return size_; }

private:
    // A smaller object needs no permit, so that a small snapshot never waits for large uploads.
    static constexpr std::size_t kSmallBytes = 256 * 1024;
    static constexpr std::size_t kPartsAtOnce = 4;

    // Sends all gathered parts and leaves one empty buffer.
    Task<Result<void>> send_parts();
    // Returns `result`, and notes if it says that the bucket is full.
    Result<void> noted(Result<void> result);
    // Frees the buffers beyond the first.
    void return_spares();

    S3Storage& storage_;
    const std::string name_;
    std::uint64_t size_ = 0;
    std::optional<Permits::Permit> permit_;  // for the first buffer
    std::vector<ByteBuffer> parts_ = std::vector<ByteBuffer>(1);
    std::optional<Upload> upload_;
    std::vector<std::string> etags_;
    bool repeated_ = false;  // an upload in parts never sets it, because S3 completes an upload only once
};

}  // namespace millrace::storage::s3
