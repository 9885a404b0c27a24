// SPDX-License-Identifier: Apache-2.0
//
// Reusable memory for direct writes. A large buffer asks the kernel for huge pages. The disk then gets a write as one
// request with one piece of memory, instead of several requests with hundreds of pieces. A virtual disk can be twice as
// fast that way. If the kernel has no huge pages to give, the buffer works with ordinary ones.
// Thread rule: one owner at a time.
#pragma once

#include <cstddef>
#include <memory>

#include "common/runtime/aligned_buffer.h"

namespace millrace {

class TransferBuffer {
public:
    static constexpr std::size_t kHugePageBytes = 2 * 1024 * 1024;
    // A huge page is resident as a whole, so smaller buffers do without.
    static constexpr std::size_t kHugeFrom = 512 * 1024;

    TransferBuffer() = default;
    TransferBuffer(const TransferBuffer&) = delete;
    TransferBuffer& operator=(const TransferBuffer&) = delete;

    // Makes the buffer at least this large. If it has to grow, it loses its contents.
    void ensure(std::size_t bytes);

    // The memory is aligned for direct I/O.
    std::byte* data() { return memory_.data(); }
    std::size_t size() const { return memory_.size(); }
    MutableByteView mutable_view() { return memory_; }
    ByteView view() const { return memory_; }

private:
    MutableByteView memory_;
    std::shared_ptr<void> owner_;
};

}  // namespace millrace
