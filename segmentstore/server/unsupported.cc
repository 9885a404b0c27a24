// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/server/unsupported.h"

#include <array>
#include <cstdint>

#include "common/base/binary.h"
#include "common/wire/catalogue.h"

namespace millrace::segmentstore {

namespace {

constexpr std::string_view name_of(wire::FrameType type) {
    switch (type) {
#define MR_WIRE_NAME(name, code, sender) \
    case wire::FrameType::k##name:       \
        return #name;
        MR_WIRE_MESSAGES(MR_WIRE_NAME)
#undef MR_WIRE_NAME
        default:
            return {};
    }
}

// By code, since every frame is looked up. All of these requests start with their id.
constexpr auto kNames = [] {
    using enum wire::FrameType;
    std::array<std::string_view, 128> names;
    for (const wire::FrameType type :
         {kLocateOffset, kGetTableSegmentInfo, kCreateTableSegment, kDeleteTableSegment, kUpdateTableEntries,
          kRemoveTableKeys, kReadTable, kReadTableKeys, kReadTableEntries, kReadTableEntriesDelta}) {
        names[static_cast<std::size_t>(type)] = name_of(type);
    }
    return names;
}();

}  // namespace

std::optional<UnsupportedRequest> unsupported_request(const transport::FrameView& frame) {
    const auto code = static_cast<std::uint32_t>(frame.type);
    if (code >= kNames.size() || kNames[code].empty() || frame.payload.size() < 8) return std::nullopt;
    return UnsupportedRequest{kNames[code], BigEndianReader{frame.payload}.i64()};
}

}  // namespace millrace::segmentstore
