// SPDX-License-Identifier: Apache-2.0
//
// The percent-encoding of URLs (RFC 3986), in which %XX stands for a byte. Pure; any thread.
#pragma once

#include <string>
#include <string_view>

namespace millrace {

// Whether some '%' lacks its two hex digits.
bool has_stray_percent(std::string_view text);
// Keeps a stray '%' as it is.
std::string percent_decoded(std::string_view text);

}  // namespace millrace
