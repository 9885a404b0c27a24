// SPDX-License-Identifier: Apache-2.0
#include "common/transport/compressed_blocks.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/binary.h"
#include "common/compression/zstd.h"

namespace millrace::transport {

Task<Result<std::size_t>> CompressedBlocks::fill(MutableByteView into, std::size_t filled, std::size_t least) {
    while (filled < least) {
        MR_CO_TRY(const std::size_t count, co_await stream_.read_some(into.subspan(filled)));
        if (count == 0) break;
        filled += count;
        if (counters_ != nullptr) counters_->received_bytes += count;
    }
    co_return filled;
}

Task<Result<ByteBuffer>> CompressedBlocks::read_block() {
    const auto refusal = [this](const char* what) { return Error{ErrorCode::kUnavailable, stream_.peer() + what}; };
    MR_CO_TRY(head_bytes_, co_await fill(head_, head_bytes_, kHeadBytes));
    if (head_bytes_ == 0) co_return ByteBuffer{};
    if (head_bytes_ < kHeadBytes) co_return refusal(" ended the connection inside a block");
    BigEndianReader head{head_};
    const std::size_t stored_size = head.u16();
    const std::size_t size = head.u16();
    if (stored_size == 0 || stored_size > size || size > kBlockBytesMax) co_return refusal(" sent a malformed block");

    // The same read takes the head of the next block, if that has arrived.
    ByteBuffer stored;
    stored.resize(stored_size + kHeadBytes);
    MR_CO_TRY(const std::size_t filled, co_await fill(stored.mutable_view(), 0, stored_size));
    if (filled < stored_size) co_return refusal(" ended the connection inside a block");
    head_bytes_ = filled - stored_size;
    std::ranges::copy(stored.view().subspan(stored_size, head_bytes_), head_.begin());
    stored.resize(stored_size);
    if (stored_size == size) co_return stored;
    ByteBuffer plain;
    plain.resize(size);
    if (!zstd::expand(stored.view(), plain.mutable_view())) co_return refusal(" sent a damaged block");
    co_return plain;
}

Task<Result<std::size_t>> CompressedBlocks::read_some(MutableByteView into) {
    if (block_.empty()) {
        MR_CO_TRY(block_, co_await read_block());
    }
    const std::size_t count = std::min(into.size(), block_.size() - taken_);
    std::ranges::copy(block_.view().subspan(taken_, count), into.begin());
    taken_ += count;
    if (taken_ == block_.size()) {
        block_ = ByteBuffer{};
        taken_ = 0;
    }
    co_return count;
}

void CompressedBlocks::add_block(std::span<const ByteView> parts, std::size_t size, ByteBuffer& out) const {
    const bool is_bare = written_ < bare_bytes_;
    const std::size_t head = out.size();
    if (!is_bare) out.resize(head + kHeadBytes);
    if (is_bare || written_ < plain_until_ || !zstd::compress(parts, out)) {
        for (const ByteView part : parts) out.append(part);
    }
    const std::size_t stored_size = out.size() - head - kHeadBytes;
    if (!is_bare) BigEndianWriter{out}.patch_u32(head, static_cast<std::uint32_t>(stored_size << 16 | size));
}

Task<Result<void>> CompressedBlocks::write(std::span<const ByteView> pieces) {
    ByteBuffer out;
    ByteView rest;
    while (!rest.empty() || !pieces.empty()) {
        std::size_t limit = kBlockBytesMax;
        for (const std::uint64_t end : {std::uint64_t{bare_bytes_}, plain_until_}) {
            if (written_ < end) limit = std::min<std::uint64_t>(limit, end - written_);
        }
        std::vector<ByteView> parts;
        std::size_t size = 0;
        while (size < limit && (!rest.empty() || !pieces.empty())) {
            if (rest.empty()) rest = std::exchange(pieces, pieces.subspan(1)).front();
            size += parts.emplace_back(rest.first(std::min(rest.size(), limit - size))).size();
            rest = rest.subspan(parts.back().size());
        }
        if (size > 0) add_block(parts, size, out);
        written_ += size;
        if (out.size() >= kBlockBytesMax || (rest.empty() && pieces.empty())) {
            const ByteView whole = out.view();
            MR_CO_TRY_VOID(co_await stream_.write({&whole, 1}));
            if (counters_ != nullptr) counters_->sent_bytes += out.size();
            out.clear();
        }
    }
    co_return ok();
}

}  // namespace millrace::transport
