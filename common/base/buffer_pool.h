// SPDX-License-Identifier: Apache-2.0
//
// Reusable buffers for the data path: touching fresh pages costs more than copying into them. Buffers come in fixed
// size classes. A buffer has one owner, which may turn it into shared slices. The memory returns to its pool when the
// last slice is destroyed.
// Thread rule: call take() on one thread (a pool belongs to a shard); any thread may destroy buffers and slices.
// Lifetime: buffers and slices may outlive the pool.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "common/base/bytes.h"

namespace millrace {

struct BufferPoolOptions {
    // Buffer alignment: a power of two, at most the smallest size class. Use 4096 for direct I/O.
    std::size_t alignment = 64;
    // Limit on memory kept for reuse. The pool frees returned buffers above it.
    std::size_t idle_bytes_max = 32 * 1024 * 1024;
    // Limit on taken plus idle memory. take() returns an empty buffer rather than exceed it.
    std::size_t bytes_max = SIZE_MAX;
};

class BufferPool;

// An uninitialised buffer with one owner, either empty or as large as its size class. The destructor returns it to its
// pool.
class PooledBuffer {
public:
    PooledBuffer() = default;
    PooledBuffer(PooledBuffer&& other) noexcept
        : core_{std::move(other.core_)},
          data_{std::exchange(other.data_, nullptr)},
          size_{std::exchange(other.size_, 0)} {}
    PooledBuffer& operator=(PooledBuffer&& other) noexcept {
        if (this != &other) {
            release();
            core_ = std::move(other.core_);
            data_ = std::exchange(other.data_, nullptr);
            size_ = std::exchange(other.size_, 0);
        }
        return *this;
    }
    ~PooledBuffer() { release(); }

    explicit operator bool() const { return data_ != nullptr; }
    std::byte* data() { return data_; }
    const std::byte* data() const { return data_; }
    std::size_t size() const { return size_; }
    MutableByteView mutable_view() { return {data_, size_}; }
    ByteView view() const { return {data_, size_}; }

    // Turns the first `size` bytes into a shared, immutable slice. REQUIRES: size <= size().
    Bytes share(std::size_t size) &&;

private:
    friend class BufferPool;
    class Core;
    PooledBuffer(std::shared_ptr<Core> core, std::byte* data, std::size_t size)
        : core_{std::move(core)}, data_{data}, size_{size} {}
    void release();

    std::shared_ptr<Core> core_;
    std::byte* data_ = nullptr;
    std::size_t size_ = 0;
};

class BufferPool {
public:
    static constexpr std::size_t kSmallestClass = 4 * 1024;
    // Size classes are powers of two up to 16 MiB, plus one for the largest frame or operation with its overhead.
    static constexpr std::size_t kLargestClass = 17 * 1024 * 1024;
    static constexpr std::size_t kClasses = 14;

    explicit BufferPool(BufferPoolOptions options = {});
    BufferPool(const BufferPool&) = delete;
    BufferPool& operator=(const BufferPool&) = delete;
    // Frees idle memory now. A buffer in use is freed when its last holder releases it.
    ~BufferPool();

    // Returns a buffer of at least `bytes`, or an empty one if that would exceed bytes_max.
    // REQUIRES: 0 < bytes <= kLargestClass.
    PooledBuffer take(std::size_t bytes);

    // The size of the buffer that take(bytes) returns.
    static std::size_t class_bytes(std::size_t bytes);

    // Any thread may read these. The fields need not form a consistent snapshot.
    struct Stats {
        std::size_t taken_bytes = 0;
        std::size_t idle_bytes = 0;
        std::uint64_t made = 0;    // total buffers allocated
        std::uint64_t reused = 0;  // total buffers reused
    };
    Stats stats() const;

private:
    std::shared_ptr<PooledBuffer::Core> core_;
};

}  // namespace millrace
