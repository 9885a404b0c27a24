// SPDX-License-Identifier: Apache-2.0
//
// A request that is arriving at the HTTP server. Thread rule: the stream's executor.
#pragma once

#include <algorithm>
#include <limits>
#include <map>
#include <string>
#include <utility>

#include <boost/asio/buffer.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>

#include "common/base/text.h"
#include "common/runtime/network.h"

namespace millrace::telemetry {

namespace http = boost::beast::http;

inline Error connection_ended() { return {ErrorCode::kClosed, "the connection has ended"}; }

struct Incoming {
    explicit Incoming(std::size_t head_bytes_max) : buffer(head_bytes_max) {
        // The buffer limits the head. The server checks the body's size itself, to name its limit.
        parser.header_limit(std::numeric_limits<std::uint32_t>::max());
        parser.body_limit(std::numeric_limits<std::uint64_t>::max());
    }

    bool is_full() const { return filled == buffer.size(); }

    // Returns false if the connection has ended.
    Task<bool> receive(ByteStream& stream) {
        const auto count = co_await stream.read_some(buffer.mutable_view().subspan(filled));
        if (!count.ok() || *count == 0) co_return false;
        filled += *count;
        co_return true;
    }

    // Parses the next piece of the head or of the body.
    boost::system::error_code parse() {
        boost::system::error_code error;
        const std::size_t taken = parser.put(boost::asio::const_buffer{buffer.data() + parsed, filled - parsed}, error);
        parsed += taken;
        if (!error && taken == 0) error = http::error::need_more;
        // The whole head stays in the buffer until it is complete.
        if (parser.is_header_done() && parsed > 0) {
            const MutableByteView bytes = buffer.mutable_view();
            std::copy(bytes.data() + parsed, bytes.data() + filled, bytes.data());
            filled -= std::exchange(parsed, 0);
        }
        return error;
    }

    // The request's target, or as much of it as has arrived. REQUIRES: the head is incomplete.
    std::string_view early_target() const {
        std::string_view text = as_text(buffer.view().first(filled));
        take_until(text, ' ');
        return take_until(text, ' ');
    }

    std::map<std::string, std::string> headers() const {
        std::map<std::string, std::string> all;
        for (const auto& field : parser.get()) {
            std::string name = lower_case({field.name_string().data(), field.name_string().size()});
            const auto [entry, is_new] = all.try_emplace(std::move(name));
            entry->second.append(is_new ? "" : ",").append(field.value().data(), field.value().size());
        }
        return all;
    }

    http::request_parser<http::string_body> parser;
    ByteBuffer buffer;
    std::size_t filled = 0;
    std::size_t parsed = 0;
};

}  // namespace millrace::telemetry
