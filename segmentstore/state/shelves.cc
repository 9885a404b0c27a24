// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/shelves.h"

#include <algorithm>
#include <charconv>
#include <optional>
#include <utility>

#include "common/base/binary.h"
#include "common/runtime/mutant.h"
#include "segmentstore/state/shelf_format.h"
#include "segmentstore/state/topic_codec.h"

namespace millrace::container {

namespace {

struct ShelvableName {
    std::string_view stream;
    std::uint32_t number = 0;
    std::uint32_t epoch = 0;
};

// Each transaction's name comes here, so a refusal must be cheaper than that of parse_segment_name().
std::optional<ShelvableName> parse_shelvable(std::string_view name) {
    constexpr std::string_view kEpochTag = ".#epoch.";
    const std::size_t slash = name.rfind('/');
    if (slash == std::string_view::npos || is_internal_name(name)) return std::nullopt;
    ShelvableName parsed{name.substr(0, slash)};
    const char* const end = name.data() + name.size();
    const auto number = std::from_chars(name.data() + slash + 1, end, parsed.number);
    if (number.ec != std::errc{} || !std::string_view{number.ptr, end}.starts_with(kEpochTag)) return std::nullopt;
    const auto epoch = std::from_chars(number.ptr + kEpochTag.size(), end, parsed.epoch);
    if (epoch.ec != std::errc{} || epoch.ptr != end) return std::nullopt;
    return parsed;
}

// Adds an entry that must follow all others.
template <class Map, class Key>
auto& add_in_order(Map& map, Key key, LittleEndianReader& in) {
    if (!map.empty() && map.rbegin()->first >= key) in.fail();
    return map[std::move(key)];
}

}  // namespace

bool has_shelvable_name(std::string_view name) { return parse_shelvable(name).has_value(); }

Shelf* Shelves::find(ObjectId id) {
    const auto found = shelves_.find(id);
    return found == shelves_.end() ? nullptr : &found->second;
}

bool Shelves::has_copy(ObjectId object) const {
    return std::ranges::any_of(
        shelves_, [object](const auto& one) { return std::ranges::count(one.second.place.copies, object) > 0; });
}

std::uint64_t Shelves::references_to(ObjectId object) const {
    const auto found = uses_.find(object);
    return found == uses_.end() ? 0 : found->second.references;
}

bool Shelves::may_have(std::string_view name) const {
    const std::optional<ShelvableName> parsed = streams_.empty() ? std::nullopt : parse_shelvable(name);
    const auto stream = parsed ? streams_.find(parsed->stream) : streams_.end();
    return stream != streams_.end() && parsed->number <= stream->second.number_max &&
           parsed->epoch <= stream->second.epoch_max && !absent_.contains(name);
}

std::shared_ptr<Segment> Shelves::find_lent(SegmentKey key) const {
    const auto found = lent_.find(key);
    return found == lent_.end() ? nullptr : found->second.segment;
}

void Shelves::count(const Segment& segment) {
    if (segment.topic) {
        Partition& partition = partitions_[segment.topic->committed.partition];
        ++partition.segments;
        partition.stored_bytes += segment.live_bytes();
        partition.event_bytes += segment.visible_length() - segment.visible_start();
        partition.end = std::max(partition.end, segment.topic->committed.end.offset);
    }
    const ShelvableName name = parse_shelvable(segment.name).value();
    Stream& stream = streams_[std::string{name.stream}];
    ++segments_;
    ++stream.segments;
    stream.bytes += static_cast<std::uint64_t>(segment.live_bytes());
    if (MR_MUTANT("shelf.last_name_is_highest")) stream.number_max = 0;
    stream.number_max = std::max(stream.number_max, name.number);
    stream.epoch_max = std::max(stream.epoch_max, name.epoch);
    for_each_reference(segment, [this](ObjectId object, std::uint64_t bytes) {
        ++uses_[object].references;
        uses_[object].bytes += bytes;
    });
}

void Shelves::discount(const Segment& segment) {
    if (segment.topic) {
        const auto partition = partitions_.find(segment.topic->committed.partition);
        MR_CHECK(partition != partitions_.end());
        partition->second.stored_bytes -= segment.live_bytes();
        partition->second.event_bytes -= segment.visible_length() - segment.visible_start();
        if (--partition->second.segments == 0) partitions_.erase(partition);
    }
    const auto stream = streams_.find(parse_shelvable(segment.name).value().stream);
    MR_CHECK(stream != streams_.end());
    --segments_;
    stream->second.bytes -= static_cast<std::uint64_t>(segment.live_bytes());
    if (--stream->second.segments == 0) streams_.erase(stream);
    for_each_reference(segment, [this](ObjectId object, std::uint64_t bytes) {
        const auto use = uses_.find(object);
        MR_CHECK(use != uses_.end());
        use->second.bytes -= bytes;
        if (--use->second.references == 0) uses_.erase(use);
    });
}

std::string Shelves::encode() const {
    ByteBuffer bytes;
    LittleEndianWriter out{bytes};
    out.u32(static_cast<std::uint32_t>(shelves_.size()));
    for (const auto& [id, shelf] : shelves_) {
        for (const ObjectId copy : shelf.place.copies) write_object_id(copy, out);
        out.u64(shelf.place.directory_position);
        out.u32(shelf.place.directory_bytes);
        out.u32(shelf.place.directory_crc);
        write_object_id(shelf.newest_object, out);
        out.u32(shelf.rows);
        out.u64(shelf.live_bytes);
        out.u32(static_cast<std::uint32_t>(shelf.taken.size()));
        for (const SegmentKey key : shelf.taken) out.u64(key.number());
    }
    out.u32(static_cast<std::uint32_t>(streams_.size()));
    for (const auto& [name, stream] : streams_) {
        out.u16(static_cast<std::uint16_t>(name.size()));
        out.bytes(as_bytes(name));
        out.u64(stream.segments);
        out.u64(stream.bytes);
        out.u32(stream.number_max);
        out.u32(stream.epoch_max);
    }
    out.u32(static_cast<std::uint32_t>(uses_.size()));
    for (const auto& [object, use] : uses_) {
        write_object_id(object, out);
        out.u64(use.references);
        out.u64(use.bytes);
    }
    if (!partitions_.empty()) out.u32(static_cast<std::uint32_t>(partitions_.size()));
    for (const auto& [name, partition] : partitions_) {
        put_topic_text(name, out);
        out.u64(partition.segments);
        out.i64(partition.stored_bytes);
        out.i64(partition.event_bytes);
        out.i64(partition.end.number());
        const auto has_rows = [&name](const auto& one) { return one.second.partitions.contains(name); };
        out.u32(static_cast<std::uint32_t>(std::ranges::count_if(shelves_, has_rows)));
        for (const auto& [id, shelf] : shelves_) {
            const auto offsets = shelf.partitions.find(name);
            if (offsets == shelf.partitions.end()) continue;
            write_object_id(id, out);
            out.i64(offsets->second.first.number());
            out.i64(offsets->second.end.number());
            out.i64(offsets->second.greatest_ms);
        }
    }
    return std::string{as_text(bytes.view())};
}

Result<Shelves> Shelves::decode(ByteView bytes) {
    LittleEndianReader in{bytes};
    Shelves all;
    std::uint64_t live_rows = 0;
    for (std::uint32_t left = in.u32(); left > 0 && !in.failed(); --left) {
        const ShelfPlace place{{read_object_id(in), read_object_id(in)}, in.u64(), in.u32(), in.u32()};
        Shelf& shelf = add_in_order(all.shelves_, place.id(), in);
        shelf = {place, read_object_id(in), in.u32(), in.u64(), {}};
        for (std::uint32_t taken = in.u32(); taken > 0 && !in.failed(); --taken) {
            const SegmentKey key{in.u64()};
            if (!shelf.taken.empty() && *shelf.taken.rbegin() >= key) in.fail();
            shelf.taken.insert(key);
        }
        if (shelf.taken.size() > shelf.rows) in.fail();
        live_rows += shelf.rows - shelf.taken.size();
    }
    for (std::uint32_t left = in.u32(); left > 0 && !in.failed(); --left) {
        Stream& stream = add_in_order(all.streams_, std::string{as_text(in.bytes(in.u16()))}, in);
        stream = {in.u64(), in.u64(), in.u32(), in.u32()};
        all.segments_ += stream.segments;
    }
    for (std::uint32_t left = in.u32(); left > 0 && !in.failed(); --left) {
        Use& use = add_in_order(all.uses_, read_object_id(in), in);
        use = {in.u64(), in.u64()};
    }
    const bool has_partitions = in.remaining() > 0;
    for (std::uint32_t left = has_partitions ? in.u32() : 0; left > 0 && !in.failed(); --left) {
        const std::string name = take_topic_text(in);
        Partition& partition = add_in_order(all.partitions_, name, in);
        partition = {in.u64(), take_topic_number(in), take_topic_number(in), RecordOffset{take_topic_number(in)}};
        std::optional<ObjectId> previous;
        for (std::uint32_t shelves = in.u32(); shelves > 0 && !in.failed(); --shelves) {
            const ObjectId id = read_object_id(in);
            const ShelvedOffsets offsets{RecordOffset{take_topic_number(in)}, RecordOffset{take_topic_number(in)},
                                         in.i64()};
            Shelf* const shelf = all.find(id);
            if (shelf == nullptr || std::exchange(previous, id) >= id)
                in.fail();
            else
                shelf->partitions[name] = offsets;
        }
    }
    if (has_partitions && all.partitions_.empty()) in.fail();
    if (in.failed() || in.remaining() > 0 || live_rows != all.segments_)
        return Error{ErrorCode::kCorrupt, "the snapshot's list of paged-out segment metadata contradicts itself"};
    return all;
}

}  // namespace millrace::container
