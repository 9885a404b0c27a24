// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/transfer_buffer.h"

#include <sys/mman.h>

namespace millrace {

void TransferBuffer::ensure(std::size_t bytes) {
    if (bytes <= size()) return;
    owner_.reset();
    if (bytes < kHugeFrom) {
        const auto small = std::make_shared<AlignedBuffer>(bytes);
        memory_ = small->mutable_view();
        owner_ = small;
        return;
    }
    // Memory from the allocator may have ordinary pages already. A new mapping has none, but needs room to be aligned.
    const std::size_t usable = (bytes + kHugePageBytes - 1) / kHugePageBytes * kHugePageBytes;
    const std::size_t mapped = usable + kHugePageBytes;
    void* begin = ::mmap(nullptr, mapped, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    MR_CHECK(begin != MAP_FAILED);
    owner_.reset(begin, [mapped](void* mapping) { ::munmap(mapping, mapped); });
    std::size_t space = mapped;
    std::align(kHugePageBytes, usable, begin, space);
    (void)::madvise(begin, usable, MADV_HUGEPAGE);
    memory_ = {static_cast<std::byte*>(begin), usable};
}

}  // namespace millrace
