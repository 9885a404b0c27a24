// SPDX-License-Identifier: Apache-2.0
//
// Decides where a secret may go without TLS. Pure.
#pragma once

#include <algorithm>
#include <string_view>

namespace millrace::client {

// Judges the spelling alone, because a name server could answer differently the next time.
inline bool names_this_machine(std::string_view host) {
    if (host == "localhost" || host == "::1") return true;
    if (!host.starts_with("127.") || std::ranges::count(host, '.') != 3) return false;
    int number = -1;
    for (const char c : host) {
        if (c == '.' ? number < 0 : c < '0' || c > '9' || number == 0) return false;
        number = c == '.' ? -1 : std::max(number, 0) * 10 + (c - '0');
        if (number > 255) return false;
    }
    return number >= 0;
}

}  // namespace millrace::client
