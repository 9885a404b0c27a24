// SPDX-License-Identifier: Apache-2.0
//
// Writes one object to a temporary file with large, aligned, direct writes, and renames it when it is complete.
// Thread rule: the storage's executor.
#pragma once

#include <deque>
#include <memory>
#include <string>

#include "common/runtime/transfer_buffer.h"
#include "segmentstore/storage/file/file_storage.h"

namespace millrace::storage {

class FileObjectWriter final : public ObjectWriter {
public:
    FileObjectWriter(FileStorage& storage, ObjectName name, Claim claim, std::unique_ptr<File> file, bool replaces)
        : storage_{storage}, name_{name}, claim_{claim}, replaces_{replaces}, file_{std::move(file)} {}

    static std::string unfinished(const std::string& path) { return path + ".tmp"; }

    Task<Result<void>> append(std::vector<Bytes> pieces) override;
    // Writes all complete blocks, and keeps the remainder buffered.
    Task<Result<void>> hand_over() override;
    Task<Result<void>> finish() override;
    std::uint64_t size() const override { return written_ + waiting_bytes_; }

private:
    static constexpr std::size_t kWriteBytes = TransferBuffer::kHugePageBytes;

    // Moves the first `bytes` of waiting_ into the buffer, and returns them with zeros up to the end of their block.
    ByteView gather(std::size_t bytes, TransferBuffer& buffer);
    // Writes the first `bytes` of waiting_.
    Task<Result<void>> flush(std::size_t bytes);
    Task<Result<void>> flush_or_discard(std::size_t bytes);
    Task<Result<void>> publish();
    // Abandons the object and tries to remove its file.
    Task<void> discard();

    FileStorage& storage_;
    const ObjectName name_;
    const Claim claim_;
    const bool replaces_;
    std::unique_ptr<File> file_;
    std::deque<Bytes> waiting_;  // appended, but not written yet
    std::size_t waiting_bytes_ = 0;
    TransferBuffer small_buffer_;  // large writes use the storage's buffers
    std::uint64_t written_ = 0;
};

}  // namespace millrace::storage
