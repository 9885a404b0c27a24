// SPDX-License-Identifier: Apache-2.0
#include "common/auth/attempts.h"

#include <algorithm>
#include <vector>

#include "common/auth/crypto.h"
#include "common/auth/text.h"
#include "common/auth/tokens.h"
#include "common/auth/users.h"
#include "common/base/text.h"

namespace millrace::auth {
namespace {

std::vector<std::string_view> address_groups(std::string_view text) {
    std::vector<std::string_view> groups;
    while (!text.empty()) groups.push_back(take_until(text, ':'));
    return groups;
}

// The kernel's addresses arrive in the canonical form, so equal networks give equal text.
std::string ipv6_network(std::string_view address) {
    if (address.starts_with("::ffff:") && address.find('.') != std::string_view::npos)
        return std::string{address.substr(7)};
    const std::size_t gap = address.find("::");
    std::vector<std::string_view> groups = address_groups(address.substr(0, gap));
    if (gap != std::string_view::npos) {
        const std::vector<std::string_view> tail = address_groups(address.substr(gap + 2));
        while (groups.size() + tail.size() < 8) groups.emplace_back("0");
        groups.insert(groups.end(), tail.begin(), tail.end());
    }
    groups.resize(4);
    std::string network;
    for (const std::string_view group : groups) network.append(group).append(":");
    return network + ":/64";
}

}  // namespace

Result<AuthorizationHeader> AuthorizationHeader::parse(std::string_view value) {
    if (value.size() > kMaxTokenBytes + 16) return unauthenticated("the authorization header is longer than 16 KiB");
    value = trimmed(value);
    const std::string scheme = lower_case(take_until(value, ' '));
    value = trimmed(value);
    if (scheme == "bearer") return AuthorizationHeader{Scheme::kBearer, "", std::string{value}};
    if (scheme == "node") return AuthorizationHeader{Scheme::kNode, "", std::string{value}};
    if (scheme != "basic") return unauthenticated("the authorization header must begin with 'Basic' or 'Bearer'");

    const std::string decoded = decode_base64(value).value_or("");
    const std::size_t colon = decoded.find(':');
    if (colon == std::string::npos) return unauthenticated("Basic credentials must be USER:PASSWORD in base64");
    if (colon > kMaxLoginNameBytes || decoded.size() - colon - 1 > kMaxPasswordBytes)
        return unauthenticated("the user's name is longer than 255 bytes, or the password longer than 1,024");
    return AuthorizationHeader{Scheme::kBasic, decoded.substr(0, colon), decoded.substr(colon + 1)};
}

std::string network_of(std::string_view peer) {
    if (peer.starts_with("ipv4:") || peer.starts_with("ipv6:")) peer.remove_prefix(5);
    // gRPC writes the brackets in percent-encoding. A '%' also begins the name of an interface.
    const std::size_t bracket = peer.starts_with('[') ? 1 : peer.starts_with("%5B") ? 3 : 0;
    if (bracket == 0 && std::ranges::count(peer, ':') <= 1) return std::string{take_until(peer, ':')};
    peer.remove_prefix(bracket);
    return ipv6_network(peer.substr(0, peer.find_first_of("]%")));
}

std::size_t FailureBudget::left(std::string_view source) {
    const MonotonicTime* full_again = full_again_.find(source);
    const MonotonicTime now = clock_.now();
    if (full_again == nullptr || *full_again <= now) return burst_;
    const auto spent = static_cast<std::size_t>((*full_again - now - std::chrono::nanoseconds{1}) / interval_) + 1;
    return burst_ - std::min(burst_, spent);
}

void FailureBudget::charge(const std::string& source) {
    const MonotonicTime* full_again = full_again_.find(source);
    const MonotonicTime now = clock_.now();
    full_again_.put(source, std::max(now, full_again != nullptr ? *full_again : now) + interval_);
}

}  // namespace millrace::auth
