// SPDX-License-Identifier: Apache-2.0
//
// Field numbers of BookieServiceInfoFormat in BookKeeper's DataFormats.proto.
#include "segmentstore/log/bookie_protocol/service_info.h"

#include <string>

#include "segmentstore/log/bookie_protocol/fields.h"

namespace millrace::bookkeeper {
namespace {

constexpr std::uint32_t kEndpoint = 6;
constexpr std::uint32_t kId = 1, kPort = 2, kHost = 3, kProtocol = 4;
constexpr std::string_view kBookieProtocol = "bookie-rpc";

}  // namespace

Result<Endpoint> bookie_address(const BookieId& bookie, std::string_view value) {
    if (value.empty()) {
        auto endpoint = Endpoint::parse(bookie);
        if (!endpoint) return Error{ErrorCode::kCorrupt, "bookie " + bookie + " has registered without an address"};
        return endpoint;
    }
    FieldReader in{as_bytes(value)};
    while (in.next()) {
        if (in.field() != kEndpoint) continue;
        std::string_view host, protocol;
        std::int64_t port = 0;
        FieldReader fields{in.bytes()};
        while (fields.next()) {
            if (fields.field() == kPort) port = fields.number();
            if (fields.field() == kHost) host = fields.text();
            if (fields.field() == kProtocol) protocol = fields.text();
        }
        if (!fields.failed() && protocol == kBookieProtocol && !host.empty() && port > 0 && port <= 65535) {
            return Endpoint{std::string{host}, static_cast<std::uint16_t>(port)};
        }
    }
    return Error{ErrorCode::kCorrupt,
                 "the registration of bookie " + bookie + " has no address for " + std::string{kBookieProtocol}};
}

std::string encode_service_info(const Endpoint& address) {
    ByteBuffer endpoint;
    FieldWriter fields{endpoint};
    fields.text(kId, "bookie");
    fields.number(kPort, address.port);
    fields.text(kHost, address.host);
    fields.text(kProtocol, kBookieProtocol);
    ByteBuffer info;
    FieldWriter{info}.bytes(kEndpoint, endpoint);
    return std::string{as_text(info)};
}

}  // namespace millrace::bookkeeper
