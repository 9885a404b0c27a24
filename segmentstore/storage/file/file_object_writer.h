// SPDX-License-Identifier: Apache-2.0
//
// Writes one object to a temporary file with large, aligned, direct writes, and renames it when it is complete.
// Thread rule: the storage's executor.
#pragma once

#include <memory>
#include <string>

#include "common/runtime/aligned_buffer.h"
#include "segmentstore/storage/file/file_storage.h"

namespace millrace::storage {

class FileObjectWriter final : public ObjectWriter {
public:
    FileObjectWriter(FileStorage& storage, ObjectName name, Claim claim, std::unique_ptr<File> file)
        : storage_{storage}, name_{name}, claim_{claim}, file_{std::move(file)} {}

    static std::string unfinished(const std::string& path) { return path + ".tmp"; }

    Task<Result<void>> append(std::vector<Bytes> pieces) override;
    // Writes all complete blocks, and keeps the remainder buffered.
    Task<Result<void>> hand_over() override;
    Task<Result<void>> finish() override;
    std::uint64_t size() const override { return written_ + used_; }

private:
    // Large enough for efficient writes, small enough to allocate for each open object.
    static constexpr std::size_t kBufferBytes = 1024 * 1024;

    // Writes the first `bytes` of the buffer.
    Task<Result<void>> flush(std::size_t bytes);
    Task<Result<void>> flush_or_discard(std::size_t bytes);
    Task<Result<void>> publish();
    // Abandons the object and tries to remove its file.
    Task<void> discard();

    FileStorage& storage_;
    const ObjectName name_;
    const Claim claim_;
    std::unique_ptr<File> file_;
    AlignedBuffer buffer_{kBufferBytes};
    std::size_t used_ = 0;
    std::uint64_t written_ = 0;
};

}  // namespace millrace::storage
