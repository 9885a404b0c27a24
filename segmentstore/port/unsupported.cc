// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/unsupported.h"

#include "common/base/binary.h"
#include "common/wire/catalogue.h"

namespace millrace::segmentstore {

std::optional<UnsupportedRequest> unsupported_request(const transport::FrameView& frame) {
    if (frame.type != wire::FrameType::kLocateOffset || frame.payload.size() < 8) return std::nullopt;
    return UnsupportedRequest{"LocateOffset", BigEndianReader{frame.payload}.i64()};
}

}  // namespace millrace::segmentstore
