// SPDX-License-Identifier: Apache-2.0
#include "server/rest/body_form.h"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <initializer_list>

#include "common/base/base64.h"
#include "common/base/lines.h"
#include "common/base/text.h"
#include "server/rest/call.h"

namespace millrace::server::rest {
namespace {

using events::Coding;

// Each coding and each digest costs a pass over the body.
constexpr std::size_t kCodingsMax = 2;
constexpr std::size_t kDigestsMax = 4;
// The little-endian mark begins like that of UTF-16.
constexpr std::string_view kBigEndianUtf32Mark{"\0\0\xfe\xff", 4};

Error unsupported_form(std::string why) { return {ErrorCode::kUnsupported, std::move(why)}; }

bool is_among(std::string_view word, std::initializer_list<std::string_view> words) {
    return std::ranges::count(words, word) > 0;
}

Result<std::vector<Coding>> codings_in(const std::string& list, const std::string& header) {
    std::vector<Coding> codings;
    for (const std::string_view word : split(list, ", \t")) {
        if (word == "gzip" || word == "x-gzip") {
            codings.push_back(Coding::kGzip);
        } else if (word == "deflate" || word == "zstd") {
            codings.push_back(word == "zstd" ? Coding::kZstd : Coding::kDeflate);
        } else if (!is_among(word, {"identity", "none", "utf-8", "utf8"})) {  // senders mistake it for the charset
            return unsupported_form("the server cannot unpack " + header + ": " + std::string{word.substr(0, 100)} +
                                    "; send the body plain, or as gzip, deflate or zstd");
        }
    }
    if (codings.size() > kCodingsMax) return unsupported_form(header + " has over two codings; compress the body once");
    return codings;
}

Result<void> unpack_all(std::string& body, const std::vector<Coding>& codings, std::size_t bytes_max) {
    // Some clients label every request, also one without a body.
    for (auto coding = codings.rbegin(); coding != codings.rend() && !body.empty(); ++coding) {
        MR_TRY(body, events::unpack(body, *coding, bytes_max));
    }
    return ok();
}

std::string charset_of(std::string_view type) {
    for (std::string_view parameter : split(type, ";")) {
        if (trimmed(take_until(parameter, '=')) == "charset") return std::string{trimmed(parameter, " \t\"")};
    }
    return "";
}

}  // namespace

Result<BodyForm> BodyForm::of(const Headers& headers) {
    BodyForm form;
    // The HTTP server has removed the chunks, which come last.
    std::string transfer = lower_case(header_of(headers, "transfer-encoding"));
    const bool has_chunks = transfer.ends_with("chunked");
    if (has_chunks) transfer.resize(transfer.rfind("chunked"));
    MR_TRY(form.transfer_, codings_in(transfer, "Transfer-Encoding"));
    if (!has_chunks && !form.transfer_.empty()) return bad_input("Transfer-Encoding must end with chunked");
    MR_TRY(form.content_, codings_in(lower_case(header_of(headers, "content-encoding")), "Content-Encoding"));
    if (!is_among(lower_case(header_of(headers, "content-transfer-encoding")), {"", "binary", "8bit", "7bit"})) {
        return unsupported_form("the server does not undo Content-Transfer-Encoding; send the bytes themselves");
    }
    if (headers.contains("content-range")) {
        return bad_input("the server cannot join the parts of a body; send all of it, without Content-Range");
    }
    const std::string trailer = lower_case(header_of(headers, "trailer"));
    if (trailer.find("digest") != trailer.npos || trailer.find("content-md5") != trailer.npos) {
        return bad_input("the server cannot check a digest in a trailer; send it as a header");
    }
    for (const char* const header : {"content-digest", "repr-digest", "digest", "content-md5"}) {
        if (headers.contains(header)) MR_TRY_VOID(form.add_digests(headers, header));
    }
    return form;
}

// RFC 9530 writes "sha-256=:Base64:", and the older Digest omits the colons.
Result<void> BodyForm::add_digests(const Headers& headers, const std::string& header) {
    const std::string list = (header == "content-md5" ? "md5=" : "") + header_of(headers, header);
    const std::size_t before = digests_.size();
    for (std::string_view item : split(list, ",")) {
        std::string algorithm = lower_case(trimmed(take_until(item, '=')));
        if (!is_among(algorithm, {"md5", "sha", "sha-256", "sha-512"})) continue;
        const std::optional<std::string> bytes = from_base64(trimmed(item, " \t:"));
        if (!bytes) return bad_input("the header " + header + " must have its digest in Base64");
        if (digests_.size() == kDigestsMax) return bad_input("the request has over four digests; send one");
        std::erase(algorithm, '-');
        digests_.push_back({header, algorithm == "sha" ? "sha1" : algorithm, *bytes});
    }
    if (digests_.size() > before) return ok();
    return bad_input("the server cannot check the header " + header + "; use sha-256, sha-512, sha or md5");
}

Result<std::string> BodyForm::open(std::string body, std::size_t bytes_max) const {
    MR_TRY_VOID(unpack_all(body, transfer_, bytes_max));
    for (const Digest& digest : digests_) {
        std::array<unsigned char, EVP_MAX_MD_SIZE> found{};
        std::size_t size = 0;
        if (EVP_Q_digest(nullptr, digest.algorithm.c_str(), nullptr, body.data(), body.size(), found.data(), &size) !=
            1)
            return bad_input("this server's OpenSSL lacks " + digest.algorithm + "; use sha-256");
        if (digest.bytes != std::string(found.data(), found.data() + size))
            return bad_input("the body does not match the header " + digest.header + "; the request had no effect");
    }
    MR_TRY_VOID(unpack_all(body, content_, bytes_max));
    return body;
}

Result<void> check_reading(const std::string& content_type, std::string_view body, Reading reading) {
    const std::string type = lower_case(content_type);
    if (type.starts_with("multipart/form-data") || (type.starts_with("multipart/") && reading != Reading::kBytes)) {
        return unsupported_form(
            "the server does not open multipart bodies; send the file itself, as with curl "
            "--data-binary @FILE");
    }
    if (reading == Reading::kBytes) return ok();
    if (const auto coding = events::coding_by_signature(body)) {
        return unsupported_form(std::string{"the body is compressed; add the header Content-Encoding: "} +
                                (coding == Coding::kGzip ? "gzip" : "zstd"));
    }
    if (body.starts_with("\xfd\x37zXZ") || body.starts_with("PK\x03\x04") || body.starts_with("\x04\x22\x4d\x18") ||
        (body.starts_with("BZh") && body.size() > 10 && body.substr(4, 6) == "1AY&SY")) {
        return unsupported_form("the body is compressed with xz, zip, lz4 or bzip2; send it plain, or as gzip or zstd");
    }
    const std::string charset = charset_of(type);
    const bool is_wide = charset.starts_with("utf-16") || charset.starts_with("utf-32") ||
                         is_among(charset, {"unicode", "utf16", "ucs-2"}) || is_utf16(body) ||
                         body.starts_with(kBigEndianUtf32Mark);
    // Lines keep their bytes, and ASCII means the same in the other charsets.
    const bool is_foreign = reading == Reading::kJson && !is_among(charset, {"", "utf-8", "utf8"}) &&
                            std::ranges::any_of(body, [](char byte) { return static_cast<unsigned char>(byte) > 127; });
    if (!is_wide && !is_foreign) return ok();
    return unsupported_form("the body is in " + (charset.empty() ? "UTF-16" : charset.substr(0, 100)) +
                            "; send it in UTF-8");
}

}  // namespace millrace::server::rest
