// SPDX-License-Identifier: Apache-2.0
//
// The bytes that compaction stores. docs/formats/compaction.md has the examples.
#include <gtest/gtest.h>

#include "common/base/crc32c.h"
#include "common/runtime/random.h"
#include "common/sim/world.h"
#include "segmentstore/container/testing/fake_storage.h"
#include "segmentstore/state/index_page.h"
#include "segmentstore/state/past_peaks.h"
#include "segmentstore/state/snapshot.h"
#include "segmentstore/tiering/body_object.h"
#include "segmentstore/tiering/past_reader.h"

namespace millrace::tiering {
namespace {

using container::AttributeId;
using container::Lsn;
using container::ObjectId;
using container::ObjectTable;
using container::PastRun;
using container::TieredExtent;

constexpr ObjectId kMember{OwnerEpoch{3}, 1};
constexpr ObjectId kIndexId{OwnerEpoch{3}, 9};
constexpr TieredExtent kListedExtent{kMember, 100, 64, 10, 0xAABBCCDD};
constexpr const char* kExtentHex = "0300000000000000010000000000000040000000000000000a000000ddccbbaa0000000000000000";

AttributeId attribute_number(std::uint64_t number) {
    AttributeId id;
    std::memcpy(id.bytes.data(), &number, sizeof number);
    return id;
}

ObjectTable::Object example_member() {
    ObjectTable::Object member{kMember, false, true, 0, Lsn{}};
    member.level = 2;
    member.bytes = 10;
    return member;
}

ByteBuffer example_index() {
    ByteBuffer body;
    encode_index_members(std::vector{example_member()}, body);
    container::encode_listed_extent(kListedExtent, body);
    return body;
}

TieredExtent example_page() { return {kIndexId, 100, 64 + 4 + 61, 40, crc32c(from_hex(kExtentHex).view()), 10}; }

ByteBuffer example_block() {
    PastRun run;
    run.position = 64;
    ByteBuffer block;
    container::PastBlockEncoder encoder{run, 1};
    encoder.add({attribute_number(7), 3}, block);
    encoder.finish(block);
    return block;
}

container::Snapshot compacted_snapshot() {
    container::Snapshot snapshot;
    snapshot.head = {Lsn{40}, {log::Index{7}, Lsn{38}}, 1234, 1, 1, container::kCompactedSnapshotVersion};
    container::SnapshotSegment& row = snapshot.segments.emplace_back();
    row.key = container::SegmentKey{1};
    row.name = "s";
    row.length = row.tiered_end = 120;
    row.attributes = {{attribute_number(1), container::kNoAttributeValue}};
    row.extents = {example_page(), {kMember, 110, 64, 10, 5}};
    row.past = {{{OwnerEpoch{3}, 10}, 64, 1, 32, 1, 5, 0xAABBCCDD, 101, 110}};
    snapshot.objects = {example_member()};
    snapshot.objects[0].dirty_since_ms = 5;
    snapshot.objects[0].replaced_ms = 6;
    return snapshot;
}

ByteBuffer encode_whole(const container::Snapshot& snapshot) {
    ByteBuffer body;
    encode_snapshot_head(snapshot.head, body);
    for (const auto& row : snapshot.segments) encode_snapshot_segment(row, body, snapshot.head.version);
    for (const auto& object : snapshot.objects) encode_snapshot_object(object, body);
    return body;
}

ByteBuffer encode_alone(const container::Operation& operation) {
    ByteBuffer bytes;
    encode_operation(operation, {}, bytes);
    return bytes;
}

container::Operation split_window() {
    const container::WindowTiered::Run run{container::SegmentKey{1}, 2, 64, 10, 0xAABBCCDD, true};
    return {1, container::WindowTiered{kMember, {log::Index{7}, Lsn{38}}, {run}, kIndexId}};
}

TEST(CompactionFormats, AnIndexHasTheBytesOfTheFormat) {
    EXPECT_EQ(to_hex(example_index().view()),
              std::string{"3d000000"
                          "03000000000000000100000000000000000100000000000000000000000000000000"
                          "0002000a0000000000000000000000000000000000000000000000"} +
                  kExtentHex);
    const IndexObject index = decode_index(kIndexId, Bytes{example_index()}).value();
    EXPECT_EQ(index.members, std::vector{example_member()});
    EXPECT_EQ(index.extents_of(example_page()).value(), std::vector{kListedExtent});
}

TEST(CompactionFormats, AnIndexCannotContainItselfOrMissItsSpan) {
    EXPECT_FALSE(decode_index(kMember, Bytes{example_index()}).ok());
    TieredExtent page = example_page();
    page.object = kMember;
    EXPECT_FALSE(container::decode_page(page, from_hex(kExtentHex).view()).ok());
    page = example_page();
    ++page.span;
    EXPECT_FALSE(container::decode_page(page, from_hex(kExtentHex).view()).ok());
}

TEST(CompactionFormats, ABlockHasTheBytesOfTheFormatAndKnowsItsPlace) {
    EXPECT_EQ(to_hex(example_block().view()), "25b9ccb001000000070000000000000000000000000000000300000000000000");
    EXPECT_EQ(container::decode_past_block(example_block().view(), 64).value().at(0).second, 3);
    EXPECT_FALSE(container::decode_past_block(example_block().view(), 65).ok());
}

TEST(CompactionFormats, PeaksHaveTheBytesOfTheFormatAndMustFitTheirRuns) {
    container::SnapshotSegment row = compacted_snapshot().segments.at(0);
    row.past.push_back({{OwnerEpoch{3}, 11}, 64, 0, 0, 1, 5, 0, 102, 115});
    container::PastDigests known;
    known.put(row.key, row.past[0], {{101, 110}, std::nullopt});
    add_peaks_part(known, row);
    const std::string whole = row.parts.at(0).bytes;
    EXPECT_EQ(to_hex(as_bytes(whole)), "0165000000000000006e00000000000000ffffffffffffffff0000000000000000");
    container::PastDigests restored;
    ASSERT_TRUE(restore_peaks(row, restored).ok());
    EXPECT_EQ(restored.find(row.key, row.past[0])->peak, known.find(row.key, row.past[0])->peak);
    EXPECT_TRUE(restored.find(row.key, row.past[0])->may_have(attribute_number(7)));
    EXPECT_EQ(restored.find(row.key, row.past[1]), nullptr);

    const auto error_with = [&](std::string bytes) {
        row.parts[0].bytes = std::move(bytes);
        return restore_peaks(row, restored).error().code();
    };
    for (std::size_t size = 0; size < whole.size(); ++size)
        EXPECT_EQ(error_with(whole.substr(0, size)), ErrorCode::kCorrupt) << size;
    EXPECT_EQ(error_with(whole + "x"), ErrorCode::kCorrupt);
    EXPECT_EQ(error_with(std::string{whole}.replace(9, 1, "\x6f")), ErrorCode::kCorrupt) << "beyond the run's marks";
    EXPECT_EQ(error_with("\x02"), ErrorCode::kUnsupported);
}

TEST(CompactionFormats, ASnapshotHasTheBytesOfTheFormat) {
    const container::Snapshot snapshot = compacted_snapshot();
    const ByteBuffer body = encode_whole(snapshot);
    EXPECT_TRUE(to_hex(body.view()).starts_with("03000000"));
    EXPECT_EQ(to_hex(body.view().last(4 + 68 + 61).first(4 + 68)),
              "01000000"
              "03000000000000000a00000000000000400000000000000001000000000000002000000000000000"
              "0100000005000000ddccbbaa65000000000000006e00000000000000");
    const auto decoded = container::decode_snapshot(body.view());
    ASSERT_TRUE(decoded.ok()) << decoded.error().to_string();
    EXPECT_EQ(decoded->segments, snapshot.segments);
    EXPECT_EQ(decoded->objects, snapshot.objects);
}

TEST(CompactionFormats, TheOperationsHaveTypesThatOlderVersionsRefuse) {
    const container::Operation planned{1, container::ObjectPlanned{kIndexId, false, true}};
    EXPECT_EQ(to_hex(encode_alone(planned).view()),
              "0a210000009ca99c0d010000000000000003000000000000000900000000000000");
    EXPECT_EQ(to_hex(encode_alone(split_window()).view()),
              "0b660000000ef074c40100000000000000"
              "0300000000000000010000000000000003000000000000000900000000000000"
              "0700000000000000260000000000000001000000"
              "0100000000000000020000000000000040000000000000000a000000ddccbbaa01");
    for (const container::Operation& operation : {planned, split_window()})
        EXPECT_EQ(container::decode_operation(encode_alone(operation).view()).value().operation, operation);
}

// The checksums are made right again, so that the changes reach the parsers.
TEST(CompactionFormats, ChangedBytesGiveAnErrorOrTheirOwnEncoding) {
    SeededRandom random{1};
    const auto mutated = [&random](ByteBuffer bytes, std::size_t from) {
        for (std::uint64_t changes = random.between(1, 4); changes > 0; --changes) {
            const auto value = static_cast<std::byte>(random.one_in(3) ? 0xff : random.next());
            bytes[random.between(from, bytes.size())] = value;
        }
        if (random.one_in(5)) bytes.resize(random.between(from, bytes.size() + 1));
        return bytes;
    };
    for (int round = 0; round < 3000; ++round) {
        const ByteBuffer snapshot = mutated(encode_whole(compacted_snapshot()), 4);
        if (const auto decoded = container::decode_snapshot(snapshot.view()))
            ASSERT_EQ(encode_whole(*decoded), snapshot);

        const Bytes body{mutated(example_index(), 0)};
        TieredExtent page = example_page();
        if (body.size() >= 40) page.crc = crc32c(body.view().last(40));
        const auto index = decode_index(kIndexId, body);
        if (index && index->extents_of(page)) ASSERT_EQ(index->extents_of(page)->back().end(), page.end());

        ByteBuffer block = mutated(example_block(), 4);
        const std::uint32_t crc = crc32c(block.view().subspan(4), 64);
        std::memcpy(block.data(), &crc, sizeof crc);
        if (const auto decoded = container::decode_past_block(block.view(), 64)) ASSERT_LE(decoded->size(), 1u);

        ByteBuffer operation = mutated(encode_alone(split_window()), 9);
        container::set_operation_checksum(operation,
                                          crc32c(operation.view().subspan(9), crc32c(operation.view().first(5))));
        if (const auto decoded = container::decode_operation(operation.view()))
            ASSERT_EQ(encode_alone(decoded->operation), operation);
    }
}

TEST(CompactionFormats, ARunFindsEachAttributeAlsoWhenBucketsOverflow) {
    std::vector<container::PastAttribute> attributes;
    for (std::uint64_t number = 0; number < 600; ++number)
        attributes.emplace_back(attribute_number(2 * number), number);
    std::ranges::sort(attributes, {}, [](const auto& one) { return container::past_order(one.first); });
    // Too small an estimate fills the buckets, and too large a one leaves some empty.
    for (const std::uint64_t estimate : {200u, 600u, 100'000u}) {
        PastRun run;
        run.object = kIndexId;
        ByteBuffer bytes;
        container::PastBlockEncoder encoder{run, estimate};
        for (const container::PastAttribute& attribute : attributes) encoder.add(attribute, bytes);
        encoder.finish(bytes);
        sim::World world{1};
        storage::FakeStorage storage;
        storage.put(object_name(ContainerId{1}, kIndexId), Bytes{std::move(bytes)});
        PastReader reader{storage, ContainerId{1}, run};
        for (std::uint64_t number = 0; number < 1200; number += 3) {
            const auto found = world.run([&] { return reader.find(attribute_number(number)); }).value();
            ASSERT_EQ(found, number % 2 == 0 ? std::optional<std::int64_t>{number / 2} : std::nullopt);
        }
        std::vector<container::PastAttribute> listed;
        for (std::size_t before = 1; before != listed.size();) {
            before = listed.size();
            const auto more = world.run([&] { return reader.next(); });
            listed.insert(listed.end(), more->begin(), more->end());
        }
        EXPECT_EQ(listed, attributes);
    }
}

}  // namespace
}  // namespace millrace::tiering
