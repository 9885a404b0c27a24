// SPDX-License-Identifier: Apache-2.0
#include "server/events/unpack.h"

#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include <algorithm>
#include <memory>

#include "common/base/check.h"

namespace millrace::server::events {
namespace {

Error unpacks_too_large(std::size_t bytes_max) {
    return {ErrorCode::kTooLarge, "the unpacked body is limited to " + std::to_string(bytes_max) + " bytes"};
}

Error not_packed(std::string_view coding, std::string_view why) {
    return {ErrorCode::kInvalidArgument, "the body is not valid " + std::string{coding} + ": " + std::string{why}};
}

Result<std::string> inflate_all(std::string_view packed, bool is_gzip, std::size_t bytes_max) {
    constexpr int kGzipWindow = 16 + MAX_WBITS;
    z_stream stream{};
    MR_CHECK(inflateInit2(&stream, is_gzip ? kGzipWindow : MAX_WBITS) == Z_OK);
    const std::unique_ptr<z_stream, decltype(&inflateEnd)> owner{&stream, inflateEnd};
    stream.next_in = static_cast<const Bytef*>(static_cast<const void*>(packed.data()));
    stream.avail_in = static_cast<uInt>(packed.size());
    std::string out;
    for (std::size_t size = 0;;) {
        // One more byte tells a body at the limit from one above it.
        if (size == out.size()) out.resize(std::min(bytes_max + 1, 2 * size + 4 * packed.size() + 64));
        stream.next_out = static_cast<Bytef*>(static_cast<void*>(out.data() + size));
        stream.avail_out = static_cast<uInt>(out.size() - size);
        const int status = inflate(&stream, Z_NO_FLUSH);
        size = out.size() - stream.avail_out;
        if (size > bytes_max) return unpacks_too_large(bytes_max);
        if (status == Z_STREAM_END && stream.avail_in == 0) {
            out.resize(size);
            return out;
        }
        if (status == Z_STREAM_END) {
            inflateReset(&stream);
        } else if (status != Z_OK) {
            return not_packed(is_gzip ? "gzip" : "deflate", stream.msg != nullptr ? stream.msg : "it ends too early");
        }
    }
}

// In one pass the result is also the window, so a frame cannot demand memory by declaring a large one.
Result<std::string> unpack_zstd(std::string_view packed, std::size_t bytes_max) {
    if (packed.empty()) return not_packed("zstd", "it ends too early");
    for (std::size_t room = 8 * packed.size();; room *= 8) {
        std::string out(std::min(room, bytes_max), '\0');
        const std::size_t size = ZSTD_decompress(out.data(), out.size(), packed.data(), packed.size());
        if (ZSTD_isError(size) == 0) {
            out.resize(size);
            return out;
        }
        if (ZSTD_getErrorCode(size) != ZSTD_error_dstSize_tooSmall) return not_packed("zstd", ZSTD_getErrorName(size));
        if (room >= bytes_max) return unpacks_too_large(bytes_max);
    }
}

}  // namespace

std::optional<Coding> coding_by_signature(std::string_view bytes) {
    if (bytes.starts_with("\x1f\x8b\x08")) return Coding::kGzip;
    if (bytes.starts_with("\x28\xb5\x2f\xfd")) return Coding::kZstd;
    return std::nullopt;
}

Result<std::string> unpack(std::string_view packed, Coding coding, std::size_t bytes_max) {
    MR_TRY(std::string out, coding == Coding::kZstd ? unpack_zstd(packed, bytes_max)
                                                    : inflate_all(packed, coding == Coding::kGzip, bytes_max));
    out.shrink_to_fit();
    return out;
}

}  // namespace millrace::server::events
