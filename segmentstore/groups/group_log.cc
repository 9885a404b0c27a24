// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/groups/group_log.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/crc32c.h"

namespace millrace::kafka::groups {

static_assert(container::is_internal_name(kGroupSegment));

ContainerId container_of_group(const GroupKey& key, std::uint32_t containers) {
    const std::uint64_t hash = crc32c(as_bytes(key.scope + "/" + key.id));
    return ContainerId{static_cast<std::uint32_t>(hash * containers >> 32)};
}

Task<Result<void>> read_changes(container::Container& container, std::function<void(Change)> visit) {
    constexpr std::size_t kPieceBytes = 1024 * 1024;
    const auto segment = container.find(kGroupSegment);
    if (!segment) co_return ok();
    const std::int64_t end = segment->committed.length;
    std::int64_t offset = segment->committed.start_offset;
    ByteBuffer bytes;  // they end at `offset`
    const auto place = [&] { return "offset " + std::to_string(offset - std::ssize(bytes)); };
    while (offset < end) {
        container::ReadCursor cursor = container.open_read(kGroupSegment, offset);
        container::ReadOutcome outcome =
            co_await container.read_back(cursor, std::min(kPieceBytes, static_cast<std::size_t>(end - offset)));
        co_await yield();
        if (container.stopped()) co_return Error{ErrorCode::kClosed, "the container stopped"};
        if (outcome.resumes_at > 0) {
            offset = outcome.resumes_at;
            bytes.clear();
            continue;
        }
        if (outcome.error) co_return std::move(*outcome.error);
        if (outcome.data.empty()) co_return Error{ErrorCode::kUnavailable, "the log is out of reach"};
        bytes.append(outcome.data);
        offset += std::ssize(outcome.data);
        std::size_t used = 0;
        Result<std::size_t> size = std::size_t{0};
        for (Change change; (size = decode_change(bytes.view().subspan(used), change)) && *size > 0; used += *size)
            visit(std::exchange(change, {}));
        bytes.erase(bytes.begin(), bytes.begin() + static_cast<std::ptrdiff_t>(used));
        if (!size) co_return std::move(size).error().while_doing(place());
    }
    if (bytes.empty()) co_return ok();
    co_return Error{ErrorCode::kCorrupt, place() + ": the last change of a Kafka group is cut off"};
}

std::shared_ptr<const container::Segment> GroupLog::segment() const {
    auto found = container_.find(kGroupSegment);
    return found && !found->admitted.deleted ? found : nullptr;
}

container::Lsn GroupLog::append(const Change& change) {
    if (!writer_) {
        (void)container_.create_internal(kGroupSegment);
        container::SetupOutcome setup = container_.setup_append(kGroupSegment, WriterId{});
        writer_ = std::move(setup.handle);
        appends_ = std::max<std::int64_t>(setup.last_event_number, 0);
    }
    ByteBuffer encoded;
    encode_change(change, encoded);
    const Bytes bytes{std::move(encoded)};
    const container::AppendOutcome outcome =
        container_.append(writer_, container::EventNumbers::of_one_append(++appends_, 0), {&bytes, 1});
    MR_CHECK(outcome.status == container::Status::kOk);
    return outcome.depends_on.lsn;
}

void GroupLog::remove() {
    container_.release(writer_);
    writer_ = {};
    (void)container_.remove(kGroupSegment);
}

}  // namespace millrace::kafka::groups
