// SPDX-License-Identifier: Apache-2.0
//
// Protocol requests that this server does not implement. They get an error reply, and the connection stays open. Pure.
#pragma once

#include <optional>
#include <string_view>

#include "common/transport/frame_run.h"
#include "common/wire/messages.h"

namespace millrace::segmentstore {

struct UnsupportedRequest {
    std::string_view name;
    wire::RequestId request_id = 0;
};

// Empty if the frame is not a known request or has no readable request id.
std::optional<UnsupportedRequest> unsupported_request(const transport::FrameView& frame);

}  // namespace millrace::segmentstore
