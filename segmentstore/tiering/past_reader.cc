// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tiering/past_reader.h"

#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"

namespace millrace::tiering {

using container::kPastBlockBytes;
using container::PastAttribute;

namespace {

constexpr std::uint64_t kPastBlocksAtOnce = 32;

}  // namespace

Task<Result<Bytes>> PastReader::read(std::uint64_t position, std::size_t length) {
    if (position >= held_position_ && position + length <= held_position_ + held_.size())
        co_return held_.slice(static_cast<std::size_t>(position - held_position_), length);
    MR_CO_TRY(const Bytes bytes, co_await storage_.read(name_, position, length));
    if (bytes.size() != length) co_return Error{ErrorCode::kCorrupt, "object " + name_.to_string() + " is too short"};
    co_return bytes;
}

Task<Result<container::TimeIndex>> PastReader::times() {
    if (run_.times_bytes == 0) co_return container::TimeIndex{};
    MR_CO_TRY(const Bytes bytes, co_await read(run_.position + run_.block_bytes, run_.times_bytes));
    std::optional<container::TimeIndex> times;
    if (crc32c(bytes.view()) == run_.times_crc)
        times = container::TimeIndex::decode(as_text(bytes.view()), run_.times_end);
    if (!times) co_return Error{ErrorCode::kCorrupt, "object " + name_.to_string() + " has a damaged time index"};
    co_return std::move(*times);
}

Task<Result<std::vector<PastAttribute>>> PastReader::blocks(std::uint64_t first, std::uint64_t count) {
    const std::uint64_t position = run_.position + first * kPastBlockBytes;
    const auto length =
        static_cast<std::size_t>(std::min(count * kPastBlockBytes, run_.block_bytes - first * kPastBlockBytes));
    MR_CO_TRY(const Bytes bytes, co_await read(position, length));
    std::vector<PastAttribute> all;
    for (std::size_t at = 0; at < length; at += kPastBlockBytes) {
        auto block = container::decode_past_block(bytes.view().subspan(at, std::min(kPastBlockBytes, length - at)),
                                                  position + at);
        if (!block) co_return std::move(block).error().while_doing("object " + name_.to_string());
        all.insert(all.end(), block->begin(), block->end());
    }
    co_return all;
}

Task<Result<std::vector<PastAttribute>>> PastReader::next() {
    std::vector<PastAttribute> found;
    for (; found.empty() && next_block_ < run_.blocks(); next_block_ += kPastBlocksAtOnce) {
        MR_CO_TRY(found, co_await blocks(next_block_, kPastBlocksAtOnce));
    }
    co_return found;
}

Task<Result<std::optional<std::int64_t>>> PastReader::find(container::AttributeId id) {
    for (std::uint64_t block = run_.first_block(id); block < run_.blocks(); ++block) {
        MR_CO_TRY(const std::vector<PastAttribute> listed, co_await blocks(block, 1));
        const auto found = std::ranges::find(listed, id, &PastAttribute::first);
        if (found != listed.end()) co_return std::optional{found->second};
        if (listed.size() < container::kPastBlockAttributes) break;
        if (container::past_order(listed.back().first) > container::past_order(id)) break;
    }
    co_return std::optional<std::int64_t>{};
}

}  // namespace millrace::tiering
