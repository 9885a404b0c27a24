// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/source_reader.h"

#include <algorithm>
#include <map>
#include <utility>

#include "segmentstore/tiering/body_object.h"
#include "segmentstore/tiering/object_writer.h"

namespace millrace::tiering {

namespace {

// No window has more parts. Merged transactions can make many more lanes, whose buffers would be too small.
constexpr std::size_t kLanesInObjectMax = 64;

}  // namespace

SourceReader::SourceReader(storage::ObjectStorage& storage, ContainerId container,
                           std::vector<container::TieredExtent> extents, Offload& expansion)
    : storage_{storage},
      expansion_{expansion},
      container_{container},
      extents_{std::move(extents)},
      lane_(extents_.size()),
      next_(extents_.size(), extents_.size()) {
    std::map<container::ObjectId, std::vector<std::size_t>> by_object;
    for (std::size_t at = 0; at < extents_.size(); ++at) by_object[extents_[at].object].push_back(at);
    for (auto& [object, order] : by_object) {
        std::ranges::sort(order, {}, [this](std::size_t at) { return extents_[at].position; });
        std::size_t lanes = 1;
        for (std::size_t i = 1; i < order.size(); ++i) lanes += order[i] < order[i - 1] ? 1 : 0;
        if (lanes > kLanesInObjectMax) std::ranges::sort(order);
        for (std::size_t i = 0; i < order.size(); ++i) {
            if (i == 0 || order[i] < order[i - 1])
                buffers_.emplace_back();
            else
                next_[order[i - 1]] = order[i];
            lane_[order[i]] = buffers_.size() - 1;
        }
    }
}

std::uint64_t SourceReader::end_of_read(std::size_t at) const {
    const std::uint64_t limit = extents_[at].position + std::min(kBufferBytes / buffers_.size(), kMaxExtentBytes);
    std::uint64_t end = extents_[at].stored_end();
    for (at = next_[at]; at < extents_.size(); at = next_[at]) {
        const container::TieredExtent& extent = extents_[at];
        if (extent.position < end || extent.stored_end() > limit) break;
        end = extent.stored_end();
    }
    return end;
}

Task<Result<Bytes>> SourceReader::read(std::size_t at) {
    const container::TieredExtent& extent = extents_[at];
    const storage::ObjectName name = object_name(container_, extent.object);
    Buffer& buffer = buffers_[lane_[at]];
    if (!buffer.holds(extent)) {
        const auto length = static_cast<std::size_t>(end_of_read(at) - extent.position);
        MR_CO_TRY(buffer.bytes, co_await storage_.read(name, extent.position, length));
        buffer.position = extent.position;
    }
    Bytes stored =
        buffer.holds(extent) ? buffer.bytes.slice(extent.position - buffer.position, extent.stored_length()) : Bytes{};
    if (next_[at] == extents_.size() || !buffer.holds(extents_[next_[at]])) buffer = {};
    Bytes bytes = co_await expand_on(&expansion_, extent, std::move(stored));
    if (bytes.empty()) {
        co_return Error{ErrorCode::kCorrupt,
                        "object " + name.to_string() + " is damaged at position " + std::to_string(extent.position)};
    }
    co_return bytes;
}

}  // namespace millrace::tiering
