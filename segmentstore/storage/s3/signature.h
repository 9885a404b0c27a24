// SPDX-License-Identifier: Apache-2.0
//
// AWS Signature Version 4, as S3 uses it. Pure.
#pragma once

#include <string>
#include <string_view>

#include "common/base/bytes.h"
#include "common/http/client/http_client.h"
#include "common/runtime/clock.h"

namespace millrace::storage::s3 {

using web::Fields;

struct Credentials {
    std::string key_id;
    std::string secret;
    std::string token;   // only temporary credentials have one
    std::string source;  // where they come from, for messages
};

// Percent-encodes everything but letters, digits, "-._~" and the characters of `kept`.
std::string uri_encode(std::string_view text, std::string_view kept = {});
// Sorted and encoded, as the signature needs it.
std::string encode_query(const Fields& query);
std::string sha256_hex(ByteView bytes);
std::string md5_base64(ByteView bytes);

struct RequestToSign {
    std::string_view method;
    std::string_view path;   // encoded
    std::string_view query;  // from encode_query()
    std::string_view payload_hash;
    std::string_view region;
    WallTime time;
    std::string_view service = "s3";
};

// Adds the date, the payload's hash, the token and the authorization to `headers`, which must include "host".
void sign(const RequestToSign& request, const Credentials& credentials, Fields& headers);

}  // namespace millrace::storage::s3
