// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/s3/signature.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>
#include <ctime>

namespace millrace::storage::s3 {

namespace {

using Digest = std::array<std::byte, 32>;

Digest hmac(ByteView key, std::string_view text) {
    Digest digest;
    const unsigned char* const made = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                                           reinterpret_cast<const unsigned char*>(text.data()), text.size(),
                                           reinterpret_cast<unsigned char*>(digest.data()), nullptr);
    MR_CHECK(made != nullptr);
    return digest;
}

// 20130524T000000Z
std::string time_stamp(WallTime time) {
    const std::time_t seconds = std::chrono::floor<std::chrono::seconds>(time).time_since_epoch().count();
    std::tm parts{};
    ::gmtime_r(&seconds, &parts);
    std::array<char, 32> text{};
    return {text.data(), std::strftime(text.data(), text.size(), "%Y%m%dT%H%M%SZ", &parts)};
}

}  // namespace

std::string uri_encode(std::string_view text, std::string_view kept) {
    constexpr std::string_view kUnreserved = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~";
    constexpr std::string_view kDigits = "0123456789ABCDEF";
    std::string encoded;
    for (const char letter : text) {
        if (kUnreserved.find(letter) != kUnreserved.npos || kept.find(letter) != kept.npos) {
            encoded += letter;
        } else {
            const auto code = static_cast<unsigned char>(letter);
            encoded += {'%', kDigits[code / 16], kDigits[code % 16]};
        }
    }
    return encoded;
}

std::string encode_query(const Fields& query) {
    std::string encoded;
    for (const auto& [name, value] : query) encoded += (encoded.empty() ? "" : "&") + name + "=" + uri_encode(value);
    return encoded;
}

std::string sha256_hex(ByteView bytes) {
    Digest digest;
    const int made = EVP_Digest(bytes.data(), bytes.size(), reinterpret_cast<unsigned char*>(digest.data()), nullptr,
                                EVP_sha256(), nullptr);
    MR_CHECK(made == 1);
    return to_hex(digest);
}

std::string md5_base64(ByteView bytes) {
    std::array<unsigned char, 16> digest{};
    std::array<unsigned char, 25> text{};
    // It fails only if OpenSSL's configuration forbids MD5. The server then refuses the request.
    if (EVP_Digest(bytes.data(), bytes.size(), digest.data(), nullptr, EVP_md5(), nullptr) != 1) return {};
    return {text.begin(), text.begin() + EVP_EncodeBlock(text.data(), digest.data(), digest.size())};
}

void sign(const RequestToSign& request, const Credentials& credentials, Fields& headers) {
    const std::string stamp = time_stamp(request.time);
    headers["x-amz-date"] = stamp;
    headers["x-amz-content-sha256"] = request.payload_hash;
    if (!credentials.token.empty()) headers["x-amz-security-token"] = credentials.token;

    std::string canonical;
    for (const std::string_view line : {request.method, request.path, request.query}) (canonical += line) += '\n';
    std::string names;
    for (const auto& [name, value] : headers) {
        canonical += name + ":" + value + "\n";
        names += (names.empty() ? "" : ";") + name;
    }
    canonical += "\n" + names + "\n" + std::string{request.payload_hash};

    const std::string day = stamp.substr(0, stamp.find('T'));
    const std::string scope =
        day + "/" + std::string{request.region} + "/" + std::string{request.service} + "/aws4_request";
    const Digest key = hmac(
        hmac(hmac(hmac(as_bytes("AWS4" + credentials.secret), day), request.region), request.service), "aws4_request");
    const Digest signature =
        hmac(key, "AWS4-HMAC-SHA256\n" + stamp + "\n" + scope + "\n" + sha256_hex(as_bytes(canonical)));
    headers["authorization"] = "AWS4-HMAC-SHA256 Credential=" + credentials.key_id + "/" + scope +
                               ", SignedHeaders=" + names + ", Signature=" + to_hex(signature);
}

}  // namespace millrace::storage::s3
