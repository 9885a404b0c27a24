// SPDX-License-Identifier: Apache-2.0
//
// Encodes and decodes a group's updates and watermarks (docs/formats/reader-group.md). Pure; any thread.
#pragma once

#include "client/group/state.h"
#include "common/base/bytes.h"

namespace millrace::client::group {

struct Watermark {
    std::int64_t lower = 0;
    std::int64_t upper = 0;
    std::map<std::pair<SegmentId, KeyRange>, std::int64_t> offsets;
};

Bytes encode_update(Update update);
// Both decoders ignore trailing bytes. Malformed input yields kCorrupt.
Result<Update> decode_update(ByteView bytes);
Result<Watermark> decode_watermark(ByteView bytes);

}  // namespace millrace::client::group
