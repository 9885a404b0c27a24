// SPDX-License-Identifier: Apache-2.0
#include "common/compression/zstd.h"

#include <zstd.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "common/base/binary.h"
#include "common/base/check.h"

namespace millrace::zstd {

namespace {

// Higher levels take more time, and save no more on JSON.
constexpr int kLevel = 1;
// Each reader pays for the expansion, so a frame must save this share of its bytes, and the head of any format.
constexpr std::size_t kBytesPerSavedByte = 16;
constexpr std::size_t kHeadBytesMax = 8;
constexpr std::size_t kCompressedFromBytes = 128;

// A new context for each frame would cost more than a small frame does.
ZSTD_CCtx* compressor() {
    thread_local const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context = [] {
        ZSTD_CCtx* const made = ZSTD_createCCtx();
        MR_CHECK(made != nullptr);
        ZSTD_CCtx_setParameter(made, ZSTD_c_compressionLevel, kLevel);
        ZSTD_CCtx_setParameter(made, ZSTD_c_checksumFlag, 1);
        return std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)>{made, ZSTD_freeCCtx};
    }();
    return context.get();
}

bool compress_first(std::size_t size, std::span<const ByteView> pieces, ByteBuffer& out) {
    ByteBuffer joined;
    if (pieces.front().size() < size) {
        joined.reserve(size);
        for (const ByteView piece : pieces) joined.append(piece.first(std::min(piece.size(), size - joined.size())));
    }
    const std::byte* const plain = joined.empty() ? pieces.front().data() : joined.data();
    const std::size_t begin = out.size();
    out.resize(begin + size - size / kBytesPerSavedByte - kHeadBytesMax);
    const std::size_t written = ZSTD_compress2(compressor(), out.data() + begin, out.size() - begin, plain, size);
    const bool fits = ZSTD_isError(written) == 0;
    out.resize(begin + (fits ? written : 0));
    return fits;
}

}  // namespace

bool compress(std::span<const ByteView> pieces, ByteBuffer& out) {
    std::size_t size = 0;
    for (const ByteView piece : pieces) size += piece.size();
    if (size < kCompressedFromBytes) return false;
    if (ByteBuffer sample; size >= 4 * kSampleBytes && !compress_first(kSampleBytes, pieces, sample)) return false;
    return compress_first(size, pieces, out);
}

bool compress(std::span<const Bytes> pieces, ByteBuffer& out) {
    std::vector<ByteView> views(pieces.size());
    std::ranges::transform(pieces, views.begin(), &Bytes::view);
    return compress(views, out);
}

bool expand(ByteView frame, MutableByteView plain) {
    thread_local const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context{ZSTD_createDCtx(), ZSTD_freeDCtx};
    MR_CHECK(context != nullptr);
    // The library would also take several frames, and the formats of its earliest versions.
    return LittleEndianReader{frame}.u32() == ZSTD_MAGICNUMBER &&
           ZSTD_findFrameCompressedSize(frame.data(), frame.size()) == frame.size() &&
           ZSTD_decompressDCtx(context.get(), plain.data(), plain.size(), frame.data(), frame.size()) == plain.size();
}

}  // namespace millrace::zstd
