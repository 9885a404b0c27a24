// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/source_reader.h"

#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"
#include "segmentstore/tiering/body_object.h"

namespace millrace::tiering {

SourceReader::SourceReader(storage::ObjectStorage& storage, ContainerId container,
                           std::vector<container::TieredExtent> extents)
    : storage_{storage}, container_{container}, extents_{std::move(extents)}, next_(extents_.size(), extents_.size()) {
    std::map<container::ObjectId, std::size_t> last;
    for (std::size_t at = 0; at < extents_.size(); ++at) {
        const auto [before, is_first] = last.try_emplace(extents_[at].object, at);
        if (is_first)
            buffers_[extents_[at].object] = {};
        else
            next_[std::exchange(before->second, at)] = at;
    }
}

std::uint64_t SourceReader::end_of_read(std::size_t at) const {
    const std::uint64_t limit = extents_[at].position + std::min(kBufferBytes / buffers_.size(), kMaxExtentBytes);
    std::uint64_t end = extents_[at].position + extents_[at].length;
    for (at = next_[at]; at < extents_.size(); at = next_[at]) {
        const container::TieredExtent& extent = extents_[at];
        if (extent.position < end || extent.position + extent.length > limit) break;
        end = extent.position + extent.length;
    }
    return end;
}

Task<Result<Bytes>> SourceReader::read(std::size_t at) {
    const container::TieredExtent& extent = extents_[at];
    const storage::ObjectName name = object_name(container_, extent.object);
    Buffer& buffer = buffers_.at(extent.object);
    if (!buffer.holds(extent)) {
        const auto length = static_cast<std::size_t>(end_of_read(at) - extent.position);
        MR_CO_TRY(buffer.bytes, co_await storage_.read(name, extent.position, length));
        buffer.position = extent.position;
    }
    const Bytes bytes =
        buffer.holds(extent) ? buffer.bytes.slice(extent.position - buffer.position, extent.length) : Bytes{};
    if (next_[at] == extents_.size() || !buffer.holds(extents_[next_[at]])) buffer = {};
    if (bytes.empty() || crc32c(bytes.view()) != extent.crc) {
        co_return Error{ErrorCode::kCorrupt,
                        "object " + name.to_string() + " is damaged at position " + std::to_string(extent.position)};
    }
    co_return bytes;
}

}  // namespace millrace::tiering
