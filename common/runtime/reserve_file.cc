// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/reserve_file.h"

#include <algorithm>
#include <utility>

#include "common/runtime/aligned_buffer.h"

namespace millrace {

namespace {

constexpr std::uint64_t kPartLeftFree = 64;
// Smaller allocations are not worth the system calls.
constexpr std::uint64_t kLeastTaken = 64 * 1024;

constexpr std::uint64_t whole_blocks(std::uint64_t bytes) { return bytes / kDirectAlignment * kDirectAlignment; }

}  // namespace

Task<void> ReserveFile::fit(std::uint64_t bytes, std::uint64_t leave_free, std::uint64_t part) {
    const Result<DiskSpace> space = co_await disk_.space(directory_);
    bytes_ = space ? std::min(bytes, whole_blocks(space->total / part)) : bytes;
    leave_free_ = space ? std::min(leave_free, space->total / kPartLeftFree) : leave_free;
}

Task<bool> ReserveFile::is_tight(std::uint64_t bytes) {
    if (leave_free_ == 0) co_return false;
    const Result<std::uint64_t> free = co_await disk_.free_bytes(directory_);
    co_return free.ok() && *free < leave_free_ + bytes;
}

// An existing file counts only as far as its blocks are allocated: a copy of the directory may have made it sparse.
Task<std::unique_ptr<File>> ReserveFile::open(OpenMode mode) {
    auto file = co_await disk_.open(path_, {.mode = mode});
    if (!file) {
        held_ = 0;
        co_return nullptr;
    }
    // The nodes of a cluster share the reserve of their storage, so another process may have changed the file.
    const Result<std::uint64_t> size = co_await (*file)->size();
    if (known_ && size && *size != size_) held_ = std::min(*size, bytes_);
    if (size) size_ = *size;
    if (!known_) {
        const std::uint64_t wanted = size ? std::min(*size, bytes_) : 0;
        if (size && *size > 0) {
            if (co_await (*file)->allocate(wanted)) held_ = wanted;
            most_ = bytes_;
        }
        known_ = true;
    }
    co_return std::move(*file);
}

Task<void> ReserveFile::fill() {
    const std::uint64_t freed = std::exchange(freed_, 0);
    if (whole()) co_return;
    const Permits::Permit turn = co_await turn_.take();
    if (whole()) co_return;
    const std::unique_ptr<File> file = co_await open(OpenMode::kCreate);
    const Result<DiskSpace> space = co_await disk_.space(directory_);
    if (!file || !space) co_return;
    const std::uint64_t free = std::max(space->free - std::min(space->free, leave_free_), std::min(space->free, freed));
    // Not all free space may be allocatable. The next call tries again for the remainder.
    std::uint64_t step = std::min(bytes_ - held_, whole_blocks(reserve_share(held_, most_, free)));
    while (step > 0 && (step >= kLeastTaken || step == bytes_ - held_)) {
        const Result<void> taken = co_await file->allocate(held_ + step);
        if (taken) {
            held_ += step;
            size_ = std::max(size_, held_);
            most_ = std::max(most_, held_);
            co_return;
        }
        if (!taken.error().is(ErrorCode::kNoSpace)) co_return;
        step = whole_blocks(step / 2);
    }
}

Task<bool> ReserveFile::give(std::uint64_t bytes, std::uint64_t floor) {
    if (bytes_ == 0) co_return false;
    const Permits::Permit turn = co_await turn_.take();
    const std::unique_ptr<File> file = co_await open(OpenMode::kReadWrite);
    if (!file || held_ <= floor) co_return false;
    const std::uint64_t left = std::max(floor, held_ - std::min(held_, align_up(bytes)));
    if (!co_await file->truncate(left)) co_return false;
    held_ = size_ = left;
    co_return true;
}

}  // namespace millrace
