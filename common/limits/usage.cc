// SPDX-License-Identifier: Apache-2.0
#include "common/limits/usage.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "common/model/segment_name.h"

namespace millrace::limits {

namespace {
constexpr std::uint8_t kUsageVersion = 1;
}  // namespace

void Usage::add(const Usage& other) {
    containers.insert(other.containers.begin(), other.containers.end());
    for (const auto& [scope, stored] : other.scopes) scopes[scope] += stored;
}

bool Usage::overlaps(const Usage& other) const {
    return std::ranges::any_of(containers, [&other](std::uint32_t one) { return other.containers.contains(one); });
}

std::string encode(const Usage& usage) {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.u8(kUsageVersion);
    out.u32(static_cast<std::uint32_t>(usage.containers.size()));
    for (const std::uint32_t container : usage.containers) out.u32(container);
    out.u32(static_cast<std::uint32_t>(usage.scopes.size()));
    for (const auto& [scope, stored] : usage.scopes) {
        out.u16(static_cast<std::uint16_t>(scope.size()));
        out.bytes(as_bytes(scope));
        out.u64(stored.bytes);
        out.u64(stored.state_bytes);
    }
    return std::string{as_text(bytes.view())};
}

Result<Usage> decode_usage(std::string_view bytes) {
    LittleEndianReader in{as_bytes(bytes)};
    if (const std::uint8_t version = in.u8(); version != kUsageVersion && !in.failed())
        return Error{ErrorCode::kUnsupported, "the usage report has the unknown version " + std::to_string(version)};
    Usage usage;
    for (std::uint32_t left = in.u32(); left > 0 && !in.failed(); --left) {
        const std::uint32_t container = in.u32();
        if (container >= kHashSlots || !usage.containers.insert(container).second) in.fail();
    }
    for (std::uint32_t left = in.u32(); left > 0 && !in.failed(); --left) {
        const std::string_view scope = as_text(in.bytes(in.u16()));
        const Stored stored{in.u64(), in.u64()};
        if (!usage.scopes.emplace(scope, stored).second) in.fail();
    }
    if (in.failed() || in.remaining() > 0) return Error{ErrorCode::kCorrupt, "the usage report is malformed"};
    return usage;
}

Usage UsageBoard::share(Usage report, MonotonicTime now) {
    reports_.remove_if(
        [&](const Report& old) { return now - old.received > kReportLife || old.usage.overlaps(report); });
    Usage others;
    for (const Report& other : reports_) others.add(other.usage);
    if (!report.containers.empty()) reports_.push_back({std::move(report), now});
    return others;
}

}  // namespace millrace::limits
