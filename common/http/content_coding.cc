// SPDX-License-Identifier: Apache-2.0
#include "common/http/content_coding.h"

#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <memory>

#include "common/base/check.h"
#include "common/base/text.h"

namespace millrace::telemetry {
namespace {

// A shorter reply fits into one packet anyway.
constexpr std::size_t kCompressedBytesMin = 1024;
constexpr std::size_t kCodingStepBytes = 16 * 1024;

// `step(piece, is_last, out)` compresses one piece, and appends what the compressor emits to `out`.
template <class Step>
void overwrite_with(std::string& body, Step step) {
    std::string pending;  // output that is ahead of the input, which happens only if the body does not shrink
    std::size_t written = 0;
    for (std::size_t read = 0; read < body.size();) {
        const std::string_view piece = std::string_view{body}.substr(read, kCodingStepBytes);
        read += piece.size();
        step(piece, read == body.size(), pending);
        const std::size_t moved = pending.copy(body.data() + written, read - written);
        pending.erase(0, moved);
        written += moved;
    }
    body.resize(written);
    body += pending;
}

void zstd_in_place(std::string& body) {
    const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context{ZSTD_createCCtx(), ZSTD_freeCCtx};
    MR_CHECK(context != nullptr);
    ZSTD_CCtx_setParameter(context.get(), ZSTD_c_compressionLevel, 1);
    ZSTD_CCtx_setParameter(context.get(), ZSTD_c_checksumFlag, 1);
    ZSTD_CCtx_setPledgedSrcSize(context.get(), body.size());
    overwrite_with(body, [&](std::string_view piece, bool is_last, std::string& out) {
        ZSTD_inBuffer from{piece.data(), piece.size(), 0};
        for (std::size_t unflushed = 1; from.pos < from.size || (is_last && unflushed > 0);) {
            out.resize(out.size() + kCodingStepBytes);
            ZSTD_outBuffer to{out.data(), out.size(), out.size() - kCodingStepBytes};
            unflushed = ZSTD_compressStream2(context.get(), &to, &from, is_last ? ZSTD_e_end : ZSTD_e_continue);
            MR_CHECK(ZSTD_isError(unflushed) == 0);
            out.resize(to.pos);
        }
    });
}

void gzip_in_place(std::string& body) {
    z_stream stream{};
    MR_CHECK(deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, 16 + MAX_WBITS, 8, Z_DEFAULT_STRATEGY) == Z_OK);
    overwrite_with(body, [&](std::string_view piece, bool is_last, std::string& out) {
        stream.next_in = static_cast<const Bytef*>(static_cast<const void*>(piece.data()));
        stream.avail_in = static_cast<uInt>(piece.size());
        for (int status = Z_OK; is_last ? status != Z_STREAM_END : stream.avail_in > 0;) {
            out.resize(out.size() + kCodingStepBytes);
            stream.next_out = static_cast<Bytef*>(static_cast<void*>(out.data() + out.size() - kCodingStepBytes));
            stream.avail_out = kCodingStepBytes;
            status = deflate(&stream, is_last ? Z_FINISH : Z_NO_FLUSH);
            MR_CHECK(status == Z_OK || status == Z_STREAM_END);
            out.resize(out.size() - stream.avail_out);
        }
    });
    deflateEnd(&stream);
}

}  // namespace

bool is_worth_compressing(std::string_view content_type, std::size_t bytes) {
    const std::string_view type = take_until(content_type, ';');
    return bytes >= kCompressedBytesMin &&
           (type.starts_with("text/") || type.ends_with("json") || type.ends_with("yaml") || type.ends_with("xml"));
}

std::string_view preferred_coding(std::string_view accept_encoding) {
    const std::string list = lower_case(accept_encoding);
    std::map<std::string_view, double> weights;
    for (std::string_view entry : split(list, ",")) {
        const std::string_view name = trimmed(take_until(entry, ';'));
        entry = trimmed(entry);
        weights[name] = entry.starts_with("q=") ? std::strtod(std::string{entry.substr(2)}.c_str(), nullptr) : 1;
    }
    // A client that sends "*" may be older than zstd.
    const double gzip = weights.contains("gzip") ? weights["gzip"] : weights["*"];
    const double best = std::max(weights["zstd"], gzip);
    if (best > 0 && best >= weights["identity"]) return weights["zstd"] >= gzip ? "zstd" : "gzip";
    return "";
}

void compress_in_place(std::string& body, std::string_view coding) {
    coding == "zstd" ? zstd_in_place(body) : gzip_in_place(body);
}

}  // namespace millrace::telemetry
