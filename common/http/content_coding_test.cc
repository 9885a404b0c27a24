// SPDX-License-Identifier: Apache-2.0
#include "common/http/content_coding.h"

#include <gtest/gtest.h>
#include <zlib.h>
#include <zstd.h>

#include "common/runtime/random.h"

namespace millrace::telemetry {
namespace {

// Returns "?" unless `packed` is one whole frame or member of at most `bytes_max` bytes.
std::string expanded(std::string packed, std::string_view coding, std::size_t bytes_max) {
    std::string out(bytes_max, '\0');
    if (coding == "zstd") {
        const std::size_t size = ZSTD_decompress(out.data(), out.size(), packed.data(), packed.size());
        return ZSTD_isError(size) == 0 ? out.substr(0, size) : "?";
    }
    z_stream stream{};
    EXPECT_EQ(inflateInit2(&stream, 16 + MAX_WBITS), Z_OK);
    stream.next_in = static_cast<Bytef*>(static_cast<void*>(packed.data()));
    stream.avail_in = static_cast<uInt>(packed.size());
    stream.next_out = static_cast<Bytef*>(static_cast<void*>(out.data()));
    stream.avail_out = static_cast<uInt>(out.size());
    const bool is_whole = inflate(&stream, Z_FINISH) == Z_STREAM_END && stream.avail_in == 0;
    out.resize(stream.total_out);
    inflateEnd(&stream);
    return is_whole ? out : "?";
}

TEST(ContentCoding, FollowsTheClientsWeights) {
    for (const auto& [accepted, chosen] : std::initializer_list<std::pair<const char*, const char*>>{
             {"", ""},
             {"identity", ""},
             {"br, deflate", ""},
             {"gzip, deflate", "gzip"},
             {"deflate, gzip, br, zstd", "zstd"},
             {" GZip ; Q=0.8 ,zstd;q=0.799", "gzip"},
             {"gzip;q=0", ""},
             {"zstd;q=0.000, gzip;q=0.001", "gzip"},
             {"*", "gzip"},
             {"*, gzip;q=0", ""},
             {"*;q=0, zstd", "zstd"},
             {"gzip;q=0.5, identity", ""},
             {"gzip;q=nan, zstd;q=-1,;,;q=", ""},
         }) {
        EXPECT_EQ(preferred_coding(accepted), chosen) << accepted;
    }
}

TEST(ContentCoding, SkipsShortAndBinaryBodies) {
    EXPECT_TRUE(is_worth_compressing("application/json; charset=utf-8", 1024));
    EXPECT_FALSE(is_worth_compressing("application/json", 1023));
    EXPECT_FALSE(is_worth_compressing("application/octet-stream", 1 << 20));
}

// Random bytes grow, so the output overtakes the input until the rest of the body shrinks.
TEST(ContentCoding, OverwritesNoByteBeforeItHasReadIt) {
    SeededRandom random{1};
    for (const std::string_view coding : {"zstd", "gzip"}) {
        for (const std::size_t size : {1024, 16 * 1024, 16 * 1024 + 1, 700'001}) {
            for (const std::size_t random_bytes : {std::size_t{0}, size / 2, size}) {
                std::string plain(size, 'a');
                for (std::size_t at = 0; at < random_bytes; ++at) plain[at] = static_cast<char>(random.next());
                std::string body = plain;
                compress_in_place(body, coding);
                EXPECT_LT(body.size(), random_bytes + size / 8);
                EXPECT_TRUE(expanded(body, coding, size) == plain) << coding << " " << size << " " << random_bytes;
            }
        }
    }
}

}  // namespace
}  // namespace millrace::telemetry
