// SPDX-License-Identifier: Apache-2.0
//
// Obeys or refuses each header that describes a body, so that no request is taken for something else. Pure; any thread.
// kUnsupported stands for status 415.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/events/unpack.h"
#include "server/rest/origin.h"

namespace millrace::server::rest {

class BodyForm {
public:
    // Errors: kUnsupported, kInvalidArgument.
    static Result<BodyForm> of(const Headers& headers);

    // Whether open() has nothing to do.
    bool is_plain() const { return transfer_.empty() && content_.empty() && digests_.empty(); }
    // Checks the digests and unpacks the body. Errors: kInvalidArgument, kTooLarge.
    Result<std::string> open(std::string body, std::size_t bytes_max) const;

private:
    struct Digest {
        std::string header;
        std::string algorithm;  // OpenSSL's name
        std::string bytes;
    };

    Result<void> add_digests(const Headers& headers, const std::string& header);

    // Both in the order in which the sender has applied them.
    std::vector<events::Coding> transfer_;
    std::vector<events::Coding> content_;
    std::vector<Digest> digests_;
};

// Says how a route parses a body.
enum class Reading : std::uint8_t { kBytes, kLines, kJson };

// kUnsupported if the type or the first bytes of an unpacked body show that this reading would spoil it.
Result<void> check_reading(const std::string& content_type, std::string_view body, Reading reading);

}  // namespace millrace::server::rest
