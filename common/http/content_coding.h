// SPDX-License-Identifier: Apache-2.0
//
// Chooses and applies the compression of a reply (RFC 9110, section 12.5.3). Pure; any thread.
#pragma once

#include <string>
#include <string_view>

namespace millrace::telemetry {

// Whether a body of this type and size shrinks enough to repay its compression.
bool is_worth_compressing(std::string_view content_type, std::size_t bytes);

// Returns "zstd" or "gzip", or "" if the client prefers a plain reply.
std::string_view preferred_coding(std::string_view accept_encoding);

// Overwrites the body as it reads it, so a large reply needs no more memory than its service has accounted for. The
// compressor itself takes under 2 MiB. REQUIRES: `coding` is "zstd" or "gzip".
void compress_in_place(std::string& body, std::string_view coding);

}  // namespace millrace::telemetry
