// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/compression.h"

#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include <algorithm>
#include <limits>
#include <string>
#include <utility>

#include "common/base/binary.h"

namespace millrace::kafka {
namespace {

constexpr int kGzipWindowBits = 16 + MAX_WBITS;
// Java frames snappy with this signature and two version numbers, and puts a length before each block.
constexpr std::string_view kSnappySignature{"\x82SNAPPY\0", 8};
constexpr std::size_t kSnappyBlockBytes = std::size_t{32} << 10;
// Snappy's densest element yields 64 bytes from 3.
constexpr std::size_t kSnappyRatioMax = 22;
// Streaming decoders refuse a larger window by default, so a consumer could never pass such a batch.
constexpr std::uint64_t kZstdWindowBytesMax = std::uint64_t{128} << 20;

Error expands_too_far(std::size_t bytes_max) {
    return {ErrorCode::kTooLarge,
            "the batch expands to more than " + std::to_string(bytes_max) + " bytes. Send smaller batches"};
}

Error not_compressed(Compression compression, std::string_view why) {
    return {ErrorCode::kCorrupt,
            "the batch is not valid " + std::string{to_string(compression)} + ": " + std::string{why}};
}

char* as_chars(std::byte* bytes) { return reinterpret_cast<char*>(bytes); }

// Returns 0 for a frame that declares its content as its window. REQUIRES: a whole frame.
std::uint64_t zstd_window_bytes(ByteView frame) {
    constexpr std::byte kSingleSegment{0x20};
    if ((frame[4] & kSingleSegment) != std::byte{0}) return 0;
    const auto descriptor = static_cast<unsigned>(frame[5]);
    const std::uint64_t base = std::uint64_t{1} << (10 + (descriptor >> 3));
    return base + base / 8 * (descriptor & 7);
}

void compress_gzip(ByteView plain, ByteBuffer& out) {
    z_stream stream{};
    // An event loop waits for this.
    MR_CHECK(deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, kGzipWindowBits, 8, Z_DEFAULT_STRATEGY) == Z_OK);
    const std::size_t begin = out.size();
    out.resize(begin + deflateBound(&stream, plain.size()));
    stream.next_in = reinterpret_cast<const Bytef*>(plain.data());
    stream.avail_in = static_cast<uInt>(plain.size());
    stream.next_out = reinterpret_cast<Bytef*>(out.data() + begin);
    stream.avail_out = static_cast<uInt>(out.size() - begin);
    MR_CHECK(deflate(&stream, Z_FINISH) == Z_STREAM_END);
    out.resize(out.size() - stream.avail_out);
    deflateEnd(&stream);
}

void compress_snappy(ByteView plain, ByteBuffer& out) {
    BigEndianWriter writer{out};
    writer.bytes(as_bytes(kSnappySignature));
    writer.u32(1);
    writer.u32(1);
    while (!plain.empty()) {
        const std::string_view block = as_text(plain).substr(0, kSnappyBlockBytes);
        plain = plain.subspan(block.size());
        writer.u32(0);
        const std::size_t begin = out.size();
        std::size_t size = snappy_max_compressed_length(block.size());
        out.resize(begin + size);
        MR_CHECK(snappy_compress(block.data(), block.size(), as_chars(out.data() + begin), &size) == SNAPPY_OK);
        out.resize(begin + size);
        writer.patch_u32(begin - 4, static_cast<std::uint32_t>(size));
    }
}

void compress_lz4(ByteView plain, ByteBuffer& out) {
    LZ4F_preferences_t preferences{};
    preferences.frameInfo.blockMode = LZ4F_blockIndependent;
    const std::size_t begin = out.size();
    out.resize(begin + LZ4F_compressFrameBound(plain.size(), &preferences));
    const std::size_t size =
        LZ4F_compressFrame(out.data() + begin, out.size() - begin, plain.data(), plain.size(), &preferences);
    MR_CHECK(LZ4F_isError(size) == 0);
    out.resize(begin + size);
}

void compress_zstd(ByteView plain, ByteBuffer& out) {
    const std::size_t begin = out.size();
    out.resize(begin + ZSTD_compressBound(plain.size()));
    const std::size_t size =
        ZSTD_compress(out.data() + begin, out.size() - begin, plain.data(), plain.size(), ZSTD_CLEVEL_DEFAULT);
    MR_CHECK(ZSTD_isError(size) == 0);
    out.resize(begin + size);
}

}  // namespace

// Each method expands into the start of the buffer, and returns the size.
class Decompressor::State {
public:
    State() = default;
    State(const State&) = delete;
    State& operator=(const State&) = delete;
    ~State() {
        if (has_gzip_) inflateEnd(&gzip_);
    }

    ByteView first(std::size_t size) const { return {buffer_.get(), size}; }
    // The library of lz4 keeps one block of input and one of output.
    std::size_t held_bytes() const { return capacity_ + 2 * lz4_block_bytes_; }

    Result<std::size_t> gzip(ByteView packed, std::size_t bytes_max) {
        MR_CHECK((has_gzip_ ? inflateReset(&gzip_) : inflateInit2(&gzip_, kGzipWindowBits)) == Z_OK);
        has_gzip_ = true;
        gzip_.next_in = reinterpret_cast<const Bytef*>(packed.data());
        gzip_.avail_in = static_cast<uInt>(packed.size());
        for (std::size_t size = 0;;) {
            const std::size_t end = room_behind(size, packed.size(), bytes_max);
            gzip_.next_out = reinterpret_cast<Bytef*>(buffer_.get() + size);
            gzip_.avail_out = static_cast<uInt>(end - size);
            const int status = inflate(&gzip_, Z_NO_FLUSH);
            size = end - gzip_.avail_out;
            if (size > bytes_max) return expands_too_far(bytes_max);
            if (status == Z_OK) continue;
            if (status != Z_STREAM_END)
                return not_compressed(Compression::kGzip, gzip_.msg ? gzip_.msg : "it ends too early");
            // Some consumers stop at the end of the first member.
            if (gzip_.avail_in != 0) return not_compressed(Compression::kGzip, "bytes follow its end");
            return size;
        }
    }

    Result<std::size_t> snappy(ByteView packed, std::size_t bytes_max) {
        if (!as_text(packed).starts_with(kSnappySignature)) return snappy_block(packed, 0, bytes_max);
        BigEndianReader in{packed.subspan(kSnappySignature.size())};
        const std::int32_t version = in.i32();
        in.i32();
        if (version < 1) return not_compressed(Compression::kSnappy, "its framing has no version");
        std::size_t size = 0;
        while (in.remaining() > 0) {
            const ByteView block = in.bytes(in.u32());
            if (in.failed()) break;
            MR_TRY(size, snappy_block(block, size, bytes_max));
        }
        if (in.failed()) return not_compressed(Compression::kSnappy, "it ends too early");
        return size;
    }

    Result<std::size_t> lz4(ByteView packed, std::size_t bytes_max) {
        constexpr unsigned kIndependentBlocks = 0x20;
        constexpr unsigned kDictionary = 0x01;
        LittleEndianReader head{packed};
        if (head.u32() != 0x184d2204) return not_compressed(Compression::kLz4, "it does not begin with a frame");
        if ((head.u8() & (kIndependentBlocks | kDictionary)) != kIndependentBlocks) {
            return not_compressed(Compression::kLz4,
                                  "Kafka's consumers read only independent blocks without a dictionary");
        }
        // Only a context that has finished its frame is kept, because a reset leaves a declared size behind in lz4 1.9.
        Lz4Context context = std::move(lz4_);
        if (!context) {
            LZ4F_dctx* made = nullptr;
            MR_CHECK(LZ4F_isError(LZ4F_createDecompressionContext(&made, LZ4F_VERSION)) == 0);
            context.reset(made);
        }
        const std::size_t block_bytes =
            std::max(std::exchange(lz4_block_bytes_, 0), std::size_t{256} << 2 * (head.u8() >> 4 & 7));
        for (std::size_t size = 0;;) {
            std::size_t written = room_behind(size, packed.size(), bytes_max) - size;
            std::size_t read = packed.size();
            const std::size_t wanted =
                LZ4F_decompress(context.get(), buffer_.get() + size, &written, packed.data(), &read, nullptr);
            if (LZ4F_isError(wanted) != 0) return not_compressed(Compression::kLz4, LZ4F_getErrorName(wanted));
            size += written;
            packed = packed.subspan(read);
            if (size > bytes_max) return expands_too_far(bytes_max);
            if (wanted == 0) {
                if (!packed.empty()) return not_compressed(Compression::kLz4, "bytes follow its end");
                lz4_ = std::move(context);
                lz4_block_bytes_ = block_bytes;
                return size;
            }
            if (read == 0 && written == 0) return not_compressed(Compression::kLz4, "it ends too early");
        }
    }

    // In one pass the result is also the window, so a frame cannot demand memory by declaring a large one.
    Result<std::size_t> zstd(ByteView packed, std::size_t bytes_max) {
        ByteView rest = packed;
        do {
            // The library would also take the formats from before its first release.
            if (LittleEndianReader{rest}.u32() != ZSTD_MAGICNUMBER)
                return not_compressed(Compression::kZstd, "a frame is missing");
            const std::size_t size = ZSTD_findFrameCompressedSize(rest.data(), rest.size());
            if (ZSTD_isError(size) != 0) return not_compressed(Compression::kZstd, ZSTD_getErrorName(size));
            if (zstd_window_bytes(rest) > kZstdWindowBytesMax) {
                return not_compressed(Compression::kZstd, "Kafka's consumers read no window above 128 MiB");
            }
            const auto declared = ZSTD_getFrameContentSize(rest.data(), rest.size());
            if (declared != ZSTD_CONTENTSIZE_UNKNOWN && declared > bytes_max) return expands_too_far(bytes_max);
            rest = rest.subspan(size);
        } while (!rest.empty());

        if (!zstd_) zstd_.reset(ZSTD_createDCtx());
        MR_CHECK(zstd_ != nullptr);
        for (std::size_t room = std::max(capacity_, 8 * packed.size());; room *= 4) {
            room = std::min(room, bytes_max);
            reserve(room, 0);
            const std::size_t size =
                ZSTD_decompressDCtx(zstd_.get(), buffer_.get(), room, packed.data(), packed.size());
            if (ZSTD_isError(size) == 0) return size;
            if (ZSTD_getErrorCode(size) != ZSTD_error_dstSize_tooSmall)
                return not_compressed(Compression::kZstd, ZSTD_getErrorName(size));
            if (room == bytes_max) return expands_too_far(bytes_max);
        }
    }

private:
    struct Free {
        void operator()(LZ4F_dctx* context) const { LZ4F_freeDecompressionContext(context); }
        void operator()(ZSTD_DCtx* context) const { ZSTD_freeDCtx(context); }
    };
    using Lz4Context = std::unique_ptr<LZ4F_dctx, Free>;

    // Keeps the first `used` bytes.
    void reserve(std::size_t capacity, std::size_t used) {
        if (buffer_ && capacity <= capacity_) return;
        auto larger = std::make_unique_for_overwrite<std::byte[]>(capacity);
        std::copy_n(buffer_.get(), used, larger.get());
        buffer_ = std::move(larger);
        capacity_ = capacity;
    }

    // Returns the end of the room, which lies above `used`. One more byte tells a result at the limit from one above
    // it.
    std::size_t room_behind(std::size_t used, std::size_t packed_bytes, std::size_t bytes_max) {
        if (used == capacity_) reserve(std::min(bytes_max + 1, 2 * used + 4 * packed_bytes + 1024), used);
        return std::min(capacity_, bytes_max + 1);
    }

    Result<std::size_t> snappy_block(ByteView packed, std::size_t used, std::size_t bytes_max) {
        const std::string_view block = as_text(packed);
        std::size_t size = 0;
        if (snappy_uncompressed_length(block.data(), block.size(), &size) != SNAPPY_OK ||
            size > kSnappyRatioMax * block.size()) {
            return not_compressed(Compression::kSnappy, "a block declares an impossible size");
        }
        if (size > bytes_max - used) return expands_too_far(bytes_max);
        if (!buffer_ || used + size > capacity_) reserve(std::min(bytes_max, 2 * used + size), used);
        if (snappy_uncompress(block.data(), block.size(), as_chars(buffer_.get() + used), &size) != SNAPPY_OK) {
            return not_compressed(Compression::kSnappy, "a block is damaged");
        }
        return used + size;
    }

    std::unique_ptr<std::byte[]> buffer_;
    std::size_t capacity_ = 0;
    z_stream gzip_{};
    bool has_gzip_ = false;
    Lz4Context lz4_;
    std::size_t lz4_block_bytes_ = 0;
    std::unique_ptr<ZSTD_DCtx, Free> zstd_;
};

Decompressor::Decompressor() = default;
Decompressor::Decompressor(Decompressor&&) noexcept = default;
Decompressor& Decompressor::operator=(Decompressor&&) noexcept = default;
Decompressor::~Decompressor() = default;

Result<ByteView> Decompressor::expand(Compression compression, ByteView packed, std::size_t bytes_max) {
    if (compression == Compression::kNone) return packed;
    // zlib counts in 32 bits, and so does a batch.
    bytes_max = std::min<std::size_t>(bytes_max, std::numeric_limits<std::int32_t>::max());
    if (!state_) state_ = std::make_unique<State>();
    MR_TRY(const std::size_t size, compression == Compression::kGzip     ? state_->gzip(packed, bytes_max)
                                   : compression == Compression::kSnappy ? state_->snappy(packed, bytes_max)
                                   : compression == Compression::kLz4    ? state_->lz4(packed, bytes_max)
                                                                         : state_->zstd(packed, bytes_max));
    return state_->first(size);
}

void Decompressor::trim(std::size_t bytes_kept) {
    if (state_ && state_->held_bytes() > bytes_kept) state_.reset();
}

void compress(Compression compression, ByteView plain, ByteBuffer& out) {
    switch (compression) {
        case Compression::kNone:
            return out.append(plain);
        case Compression::kGzip:
            return compress_gzip(plain, out);
        case Compression::kSnappy:
            return compress_snappy(plain, out);
        case Compression::kLz4:
            return compress_lz4(plain, out);
        case Compression::kZstd:
            return compress_zstd(plain, out);
    }
}

std::string_view to_string(Compression compression) {
    switch (compression) {
        case Compression::kNone:
            return "none";
        case Compression::kGzip:
            return "gzip";
        case Compression::kSnappy:
            return "snappy";
        case Compression::kLz4:
            return "lz4";
        case Compression::kZstd:
            return "zstd";
    }
    return "unknown";
}

}  // namespace millrace::kafka
