// SPDX-License-Identifier: Apache-2.0
#include "controller/store/prelude.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/runtime/mutant.h"
#include "controller/store/cuts.h"
#include "controller/store/partitions.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

using records::PreludePageRecord;
using records::PreludeSegmentRecord;

BucketedPath prelude_path(const StreamName& name) {
    const std::string chunk = epoch_path(name, 0).bucket;
    // With this prefix, the node outlives the chunk's epochs, and goes with the stream.
    return {chunk, chunk + "/" + std::string{kChunkGroups} + "prelude"};
}

std::string prelude_page_path(const StreamName& name, std::uint32_t page) {
    return prelude_path(name).node + "/" + std::to_string(page);
}

std::vector<PreludePageRecord> number_prelude(records::TopicRecord& topic, const std::vector<OldSegment>& old) {
    const PartitionIndex index{topic};
    std::vector<std::pair<int, const OldSegment*>> sorted;
    for (const OldSegment& one : old) {
        if (one.length > one.start && index.is_in_prelude(one.segment))
            sorted.emplace_back(index.of(one.segment), &one);
    }
    // A predecessor has the lower id, so each key stays in order.
    std::ranges::sort(sorted, {}, [](const auto& one) {
        const SegmentId id = one.second->segment.id;
        return std::pair{one.first, MR_MUTANT("topic.prelude_by_number") ? -std::int64_t{id.number()} : id.value};
    });
    std::vector<std::int64_t> bytes(static_cast<std::size_t>(topic.partitions_size()));
    for (const auto& [partition, one] : sorted) bytes[static_cast<std::size_t>(partition)] += one->length - one->start;

    topic.clear_prelude();
    for (records::PartitionRecord& partition : *topic.mutable_partitions()) partition.clear_prelude_bytes();
    std::vector<PreludePageRecord> pages;
    for (const auto& [number, one] : sorted) {
        records::PartitionRecord& partition = *topic.mutable_partitions(number);
        std::int64_t& left = bytes[static_cast<std::size_t>(number)];
        const std::int64_t offset = partition.first_offset() - std::exchange(left, left - (one->length - one->start));
        if (offset < 0) continue;  // only the newest petabyte has offsets
        if (partition.prelude_bytes() == 0) partition.set_prelude_bytes(partition.first_offset() - offset);
        if (pages.empty() || std::cmp_equal(pages.back().segments_size(), kPreludePageSegments))
            pages.emplace_back().set_topic(topic.id());
        PreludeSegmentRecord& entry = *pages.back().add_segments();
        entry.set_partition(number);
        entry.set_id(one->segment.id.value);
        entry.set_begin(one->start);
        entry.set_end(one->length);
        entry.set_offset(offset);
        entry.set_last_ms(one->last_ms);
        topic.mutable_prelude()->set_epoch(
            static_cast<std::uint32_t>(SegmentId{partition.first_segment()}.epoch().number()));
        topic.mutable_prelude()->set_pages(static_cast<std::uint32_t>(pages.size()));
    }
    return pages;
}

Result<void> check_sound(const PreludePageRecord& page, const records::TopicRecord& topic) {
    const auto is_sound = [](const PreludeSegmentRecord& one) {
        return one.id() >= 0 && one.begin() >= 0 && one.end() > one.begin() && one.offset() >= 0 &&
               one.end() - one.begin() <= kOffsetAfterPrelude - one.offset();
    };
    const auto is_unsorted = [](const PreludeSegmentRecord& one, const PreludeSegmentRecord& next) {
        if (one.partition() != next.partition()) return one.partition() > next.partition();
        return one.offset() + (one.end() - one.begin()) != next.offset();
    };
    if (page.topic() == topic.id() && !page.segments().empty() && std::ranges::all_of(page.segments(), is_sound) &&
        std::ranges::adjacent_find(page.segments(), is_unsorted) == page.segments().end()) {
        return ok();
    }
    return Error{ErrorCode::kCorrupt, "the list of the older segments of topic '" + topic.name() + "' is damaged"};
}

Task<Result<PreludeList::Page>> PreludeList::page(std::uint32_t number) {
    if (const Page* const known = pages_.find(number)) co_return *known;
    MR_CO_TRY(PreludePageRecord record, co_await store_.prelude_page(name_, number));
    MR_CO_TRY_VOID(check_sound(record, topic_));
    const Page loaded = std::make_shared<const PreludePageRecord>(std::move(record));
    pages_.put(number, loaded);
    co_return loaded;
}

Task<Result<std::vector<PreludeSegmentRecord>>> PreludeList::search(int partition, Test is_before, Test is_wanted,
                                                                    std::size_t count) {
    const auto is_skipped = [&](const PreludeSegmentRecord& one) {
        return one.partition() == partition ? is_before(one) : one.partition() < partition;
    };
    std::uint32_t number = 0;
    for (std::uint32_t end = topic_.prelude().pages(); number < end;) {
        const std::uint32_t middle = (number + end) / 2;
        MR_CO_TRY(const Page one, co_await page(middle));
        if (is_skipped(*one->segments().rbegin())) {
            number = middle + 1;
        } else {
            end = middle;
        }
    }
    std::vector<PreludeSegmentRecord> found;
    for (; number < topic_.prelude().pages() && found.size() < count; ++number) {
        MR_CO_TRY(const Page one, co_await page(number));
        for (const PreludeSegmentRecord& segment : one->segments()) {
            if (segment.partition() > partition || found.size() == count) co_return found;
            if (!is_skipped(segment) && is_wanted(segment)) found.push_back(segment);
        }
    }
    co_return found;
}

Task<Result<std::vector<PreludeSegmentRecord>>> PreludeList::from(int partition, std::int64_t offset,
                                                                  std::int64_t from_ms, std::size_t count) {
    return search(
        partition, [offset](const auto& one) { return one.offset() + (one.end() - one.begin()) <= offset; },
        [from_ms](const auto& one) { return one.last_ms() >= from_ms; }, count);
}

Task<Result<std::int64_t>> PreludeList::bytes_after(int partition, SegmentId segment, std::int64_t position) {
    const Test is_older = [segment](const PreludeSegmentRecord& one) { return one.id() < segment.value; };
    const Test is_any = [](const PreludeSegmentRecord&) { return true; };
    MR_CO_TRY(const auto found, co_await search(partition, is_older, is_any, 1));
    if (found.empty()) co_return 0;
    const PreludeSegmentRecord& one = found.front();
    const std::int64_t at = one.id() == segment.value ? std::clamp(position, one.begin(), one.end()) : one.begin();
    co_return kOffsetAfterPrelude - one.offset() - (at - one.begin());
}

namespace {

// The head waits at the ends of segments for a merge or a barrier, so the oldest kept ones may have no bytes left.
Task<Result<std::int64_t>> bytes_from_head(PreludeList& list, int partition, std::vector<stream::CutEntry> kept) {
    for (const stream::CutEntry& one : kept) {
        MR_CO_TRY(const std::int64_t left, co_await list.bytes_after(partition, one.segment.id, one.offset));
        MR_CO_TRY(const std::int64_t behind, co_await list.bytes_after(partition, one.segment.id, INT64_MAX));
        if (left > behind) co_return left;
    }
    co_return 0;
}

}  // namespace

Task<Result<void>> shorten_prelude(StreamStore& store, StreamName name, records::TopicRecord& topic, stream::Cut head) {
    if (!topic.has_prelude()) co_return ok();
    const PartitionIndex index{topic};
    MR_CO_TRY(SharedStream stored, co_await store.load_shared(name));
    MR_CO_TRY(const std::vector<stream::Segment> kept, co_await kept_segments(store, name, std::move(stored), head));
    std::map<SegmentId, std::int64_t> offsets;
    for (const stream::CutEntry& entry : head.entries()) offsets[entry.segment.id] = entry.offset;
    std::map<int, std::vector<stream::CutEntry>> own;
    for (const stream::Segment& segment : kept) {
        if (index.is_in_prelude(segment)) own[index.of(segment)].push_back({segment, offsets[segment.id]});
    }
    const bool has_passed_all = own.empty();
    PreludeList list{store, std::move(name), topic};
    for (int number = 0; number < topic.partitions_size(); ++number) {
        const Result<std::int64_t> left = co_await bytes_from_head(list, number, std::move(own[number]));
        // A damaged list must not stop truncations, which are the way to get rid of it.
        if (!left && left.error().is(ErrorCode::kCorrupt)) continue;
        if (!left) co_return left.error();
        records::PartitionRecord& partition = *topic.mutable_partitions(number);
        partition.set_prelude_bytes(std::min(partition.prelude_bytes(), *left));
    }
    if (has_passed_all) topic.clear_prelude();
    co_return ok();
}

// ---- The nodes ----

Task<Result<void>> StreamStore::write_prelude(StreamName name, StoredStream was, std::vector<PreludePageRecord> pages) {
    const std::string owner = stream_path(name).node;
    const BucketedPath parent = prelude_path(name);
    std::vector<metadata::Create> nodes{{parent.bucket, ""}, {parent.node, ""}};
    for (std::uint32_t number = 0; number < pages.size(); ++number)
        nodes.push_back({prelude_page_path(name, number), stored(std::move(pages[number]))});
    for (metadata::Create& node : nodes) {
        MR_CO_TRY(const auto there, co_await metadata_.stat(node.path, metadata::Freshness::kLatest));
        if (there && node.value.empty()) continue;
        MR_CO_TRY(const metadata::Check same, co_await same_node(name, owner, was.created));
        std::vector<metadata::Operation> operations{same, metadata::Check{owner, was.version}};
        // The segments are sealed and cannot be truncated, so each attempt finds the same offsets.
        if (there)
            operations.emplace_back(metadata::Set{node.path, std::move(node.value)});
        else
            operations.emplace_back(std::move(node));
        MR_CO_TRY_VOID(co_await change(std::move(operations), Purpose::kMakesRoom));
    }
    co_return ok();
}

Task<Result<PreludePageRecord>> StreamStore::prelude_page(StreamName name, std::uint32_t number) {
    const std::string path = prelude_page_path(name, number);
    const Result<metadata::Node> node = co_await metadata_.get(path);
    if (node) co_return parsed<PreludePageRecord>(path, node->value);
    if (!node.error().is(ErrorCode::kNotFound)) co_return node.error();
    MR_CO_TRY(const StoredStream now, co_await load(name));
    if (now.record.topic().has_prelude() && !now.record.has_remove())
        co_return Error{ErrorCode::kCorrupt, kRecordAt + path + " is missing"};
    co_return Error{ErrorCode::kUnavailable, "stream '" + name.to_string() + "' has just been truncated: try again"};
}

Task<Result<void>> StreamStore::remove_prelude(StreamName name, std::vector<metadata::Operation>& operations) {
    const std::string parent = prelude_path(name).node;
    const Result<std::vector<std::string>> pages = co_await metadata_.children(parent);
    if (!pages) co_return pages.error().is(ErrorCode::kNotFound) ? ok() : pages.error();
    for (const std::string& page : *pages) operations.emplace_back(metadata::Remove{parent + "/" + page});
    operations.emplace_back(metadata::Remove{parent});
    co_return ok();
}

}  // namespace millrace::controller::store
