// SPDX-License-Identifier: Apache-2.0
//
// Carries the bytes of a connection in blocks, of which each may be compressed (docs/protocol/wire.md#compression).
// Its buffers lie outside the budgets, so it holds at most a block or two, and none while the connection is idle.
// Thread rule: the stream's executor. Lifetime: the stream outlives it, and it outlives its calls.
#pragma once

#include <array>
#include <cstdint>
#include <span>

#include "common/runtime/network.h"
#include "common/transport/connection_options.h"

namespace millrace::transport {

class CompressedBlocks {
public:
    static constexpr std::size_t kBlockBytesMax = std::size_t{32} * 1024;

    // The first `bare_bytes` that are written still belong to the handshake, and go without a block. The bytes that
    // pass the stream are added to `counters`, unless that is null.
    CompressedBlocks(ByteStream& stream, std::size_t bare_bytes, ConnectionCounters* counters = nullptr)
        : stream_{stream}, bare_bytes_{bare_bytes}, counters_{counters} {}

    // As those of ByteStream. A malformed block gives kUnavailable.
    Task<Result<std::size_t>> read_some(MutableByteView into);
    Task<Result<void>> write(std::span<const ByteView> pieces);
    // Compresses none of the bytes before this one, counted from the first that write() gets.
    void keep_plain_until(std::uint64_t end) { plain_until_ = end; }

private:
    static constexpr std::size_t kHeadBytes = 4;

    // Reads until `into` has `least` bytes, of which `filled` are there.
    Task<Result<std::size_t>> fill(MutableByteView into, std::size_t filled, std::size_t least);
    // Returns the next block's plain bytes, or none at the end of the stream.
    Task<Result<ByteBuffer>> read_block();
    void add_block(std::span<const ByteView> parts, std::size_t size, ByteBuffer& out) const;

    ByteStream& stream_;
    const std::size_t bare_bytes_;
    ConnectionCounters* const counters_;
    std::uint64_t written_ = 0;
    std::uint64_t plain_until_ = 0;
    std::array<std::byte, kHeadBytes> head_{};  // of the next block
    std::size_t head_bytes_ = 0;
    ByteBuffer block_;
    std::size_t taken_ = 0;  // by the reader, of block_
};

}  // namespace millrace::transport
