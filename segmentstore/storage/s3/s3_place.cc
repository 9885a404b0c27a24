// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/s3/s3_place.h"

#include <algorithm>

namespace millrace::storage::s3 {

Result<Place> Place::parse(std::string_view text) {
    const auto wrong = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
    if (!text.starts_with(kScheme)) return wrong("it should be s3://BUCKET/PREFIX");
    text.remove_prefix(kScheme.size());
    const std::size_t at = text.substr(0, text.find('/')).rfind('@');
    const std::string_view profile = text.substr(0, at == text.npos ? 0 : at);
    // Other tools take KEY:SECRET there, which messages would then show.
    if (at == 0 || profile.find(':') != text.npos)
        return wrong("the name of a profile in AWS's files belongs before '@'");
    if (!profile.empty()) text.remove_prefix(at + 1);
    Place place{std::string{text.substr(0, text.find('/'))}, "", std::string{profile}};
    constexpr std::string_view kInBuckets = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._";
    if (place.bucket.size() < 3 || place.bucket.size() > 255 ||
        place.bucket.find_first_not_of(kInBuckets) != text.npos) {
        return wrong(
            "a bucket's name has 3 to 255 letters, digits, '-', '.' and '_'. The server's address belongs in "
            "AWS_ENDPOINT_URL");
    }
    place.prefix = text.substr(std::min(text.size(), place.bucket.size() + 1));
    if (!place.prefix.empty() && !place.prefix.ends_with('/')) place.prefix += '/';
    // S3 allows keys of 1024 bytes, and the names below the prefix take up to 205.
    if (place.prefix.size() > 512) return wrong("the prefix should be shorter than 512 bytes");
    const std::string path = "/" + place.prefix;
    if (path.find("//") != path.npos || path.find("/./") != path.npos || path.find("/../") != path.npos ||
        std::ranges::any_of(path, [](unsigned char letter) { return letter < ' ' || letter == 0x7f; })) {
        return wrong("the prefix should have no control character, and no part that is empty, '.' or '..'");
    }
    return place;
}

std::string Place::to_string() const {
    const std::string text = std::string{kScheme} + (profile.empty() ? "" : profile + "@") + bucket + "/" + prefix;
    return text.substr(0, text.size() - 1);
}

}  // namespace millrace::storage::s3
