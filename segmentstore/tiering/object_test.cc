// SPDX-License-Identifier: Apache-2.0
//
// Tests the format of segment data objects, and how a reader handles damaged ones.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <set>

#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/sim/world.h"
#include "segmentstore/storage/file/file_storage.h"
#include "segmentstore/tiering/extent_codec.h"
#include "segmentstore/tiering/object_writer.h"

namespace millrace::tiering {
namespace {

constexpr storage::ObjectName kObject{ContainerId{3}, OwnerEpoch{18}, 26};
constexpr container::ObjectId kObjectId{kObject.epoch, kObject.sequence};

TEST(ObjectFormat, HasTheDocumentedBytes) {
    const ByteBuffer header = encode_object_header({ObjectKind::kSnapshot, kObject});
    ASSERT_EQ(header.size(), kObjectHeaderBytes);
    EXPECT_EQ(to_hex(header.view().first(36)),
              "6d722d6f626a6374"
              "01000000"
              "02000000"
              "03000000"
              "1200000000000000"
              "1a00000000000000");
    EXPECT_EQ(*decode_object_header(header.view()), (ObjectHeader{ObjectKind::kSnapshot, kObject}));

    const ObjectFooter footer{{{7, "s/t/0"}}, {{7, 100, 64, 2, 0xAABBCCDD}}};
    const ByteBuffer end = encode_object_end(footer, 66);
    EXPECT_EQ(to_hex(end.view().first(47)),
              "0700000000000000"
              "0500"
              "732f742f30"
              "0700000000000000"
              "6400000000000000"
              "4000000000000000"
              "02000000"
              "ddccbbaa");
    EXPECT_EQ(to_hex(end.view().subspan(47, 28)),
              "6d722d6f626a6e64"
              "01000000"
              "4200000000000000"
              "2f000000" +
                  to_hex(end.view().subspan(71, 4)));
    const auto trailer = decode_object_trailer(end.view().last(kObjectTrailerBytes));
    ASSERT_TRUE(trailer.ok());
    EXPECT_EQ(trailer->segments, 1u);
    EXPECT_EQ(trailer->extents, 1u);
    EXPECT_EQ(*decode_object_footer(end.view().first(47), *trailer), footer);
}

TEST(ObjectFormat, EveryFlippedBitIsNoticed) {
    ByteBuffer header = encode_object_header({ObjectKind::kData, kObject});
    for (std::size_t bit = 0; bit < 40 * 8; ++bit) {  // the rest is padding
        header[bit / 8] ^= std::byte{1} << (bit % 8);
        EXPECT_FALSE(decode_object_header(header.view()).ok()) << bit;
        header[bit / 8] ^= std::byte{1} << (bit % 8);
    }
    ByteBuffer end = encode_object_end({{{7, "s/t/0"}, {9, "s/t/1"}}, {{7, 100, 64, 2, 1}, {9, 0, 66, 4, 2}}}, 70);
    const std::size_t footer_bytes = end.size() - kObjectTrailerBytes;
    for (std::size_t bit = 0; bit < (footer_bytes + 40) * 8; ++bit) {
        end[bit / 8] ^= std::byte{1} << (bit % 8);
        const auto trailer = decode_object_trailer(end.view().last(kObjectTrailerBytes));
        EXPECT_TRUE(!trailer || !decode_object_footer(end.view().first(footer_bytes), *trailer)) << bit;
        end[bit / 8] ^= std::byte{1} << (bit % 8);
    }
}

TEST(ObjectFormat, FootersThatContradictThemselvesAreRefused) {
    const auto refused = [](const ObjectFooter& footer, std::uint64_t footer_begin) {
        const ByteBuffer end = encode_object_end(footer, footer_begin);
        const auto trailer = decode_object_trailer(end.view().last(kObjectTrailerBytes));
        return !trailer || !decode_object_footer(end.view().first(end.size() - kObjectTrailerBytes), *trailer);
    };
    const StoredSegment segment{7, "s/t/0"};
    EXPECT_FALSE(refused({{segment}, {{7, 0, 64, 2, 1}}}, 66));
    EXPECT_TRUE(refused({{segment}, {{8, 0, 64, 2, 1}}}, 66));   // a segment that is not listed
    EXPECT_TRUE(refused({{segment}, {{7, -1, 64, 2, 1}}}, 66));  // before the segment's start
    EXPECT_TRUE(refused({{segment}, {{7, 0, 65, 2, 1}}}, 67));   // a gap
    EXPECT_TRUE(refused({{segment}, {{7, 0, 64, 2, 1}}}, 67));   // the footer is at the wrong offset
    EXPECT_TRUE(refused({{segment}, {{7, 0, 64, 0, 1}}}, 64));   // an empty extent
    EXPECT_TRUE(refused({{segment}, {{7, 0, 64, 1024 * 1024 + 1, 1}}}, 64 + 1024 * 1024 + 1));
    EXPECT_TRUE(refused({{segment, {7, "twice"}}, {{7, 0, 64, 2, 1}}}, 66));
}

class DataObject : public ::testing::Test {
protected:
    DataObject() {
        world.run([&]() -> Task<void> {
            EXPECT_TRUE((co_await storage::FileStorage::format(node.runtime(), "/lts")).ok());
            auto opened = co_await storage::FileStorage::open(node.runtime(), "/lts");
            EXPECT_TRUE(opened.ok());
            storage = std::move(*opened);
        });
    }
    static ByteBuffer pattern(std::size_t size, int seed) {
        ByteBuffer bytes;
        bytes.resize(size);
        SeededRandom{static_cast<std::uint64_t>(seed)}.fill(bytes.mutable_view());
        return bytes;
    }

    sim::World world{1};
    sim::Node& node = world.add_node("a");
    std::unique_ptr<storage::FileStorage> storage;
};

TEST_F(DataObject, GivesBackWhatWasPutIn) {
    const ByteBuffer first = pattern(2'500'000, 1);
    const ByteBuffer second = pattern(10, 2);
    world.run([&]() -> Task<void> {
        auto writer = co_await DataObjectWriter::create(*storage, kObject);
        EXPECT_TRUE(writer.ok());
        std::vector<Bytes> pieces{Bytes::copy_of(first.view().first(100)),
                                  Bytes::copy_of(first.view().subspan(100, 1'999'900))};
        EXPECT_TRUE((co_await (*writer)->add(7, "s/t/0", 1000, std::move(pieces))).ok());
        std::vector<Bytes> more{Bytes::copy_of(first.view().subspan(2'000'000))};
        EXPECT_TRUE((co_await (*writer)->add(7, "s/t/0", 2'001'000, std::move(more))).ok());
        std::vector<Bytes> other{Bytes::copy_of(second.view())};
        EXPECT_TRUE((co_await (*writer)->add(9, "s/t/1", 0, std::move(other))).ok());
        const auto footer = co_await (*writer)->finish();
        EXPECT_TRUE(footer.ok());
        EXPECT_EQ(footer->segments.size(), 2u);
        EXPECT_EQ(footer->extents.size(), 4u);  // three of at most 1 MiB, one small

        const auto read = co_await read_footer(*storage, kObject);
        EXPECT_TRUE(read.ok()) << read.error().to_string();
        EXPECT_EQ(*read, *footer);
        ByteBuffer joined;
        for (const StoredExtent& extent : footer->extents) {
            const auto bytes = co_await read_extent(*storage, kObject.container, extent.in(kObjectId));
            EXPECT_TRUE(bytes.ok());
            if (extent.segment == 7) {
                EXPECT_EQ(extent.offset, 1000 + static_cast<std::int64_t>(joined.size()));
                joined.append(bytes->view());
            } else {
                EXPECT_TRUE(std::ranges::equal(bytes->view(), second));
            }
        }
        EXPECT_TRUE(std::ranges::equal(joined, first));
    });
}

TEST_F(DataObject, CombinesKnownChecksumsAndNeverSplitsTheirBytes) {
    constexpr std::size_t kPiece = 300'000;
    const Bytes data{pattern(5 * kPiece, 1)};
    world.run([&]() -> Task<void> {
        auto writer = co_await DataObjectWriter::create(*storage, kObject);
        for (std::size_t at = 0; at < data.size(); at += kPiece) {
            const Bytes piece = data.slice(at, kPiece);
            const auto crc = at == kPiece ? std::nullopt : std::optional{crc32c(piece)};
            (*writer)->collect(7, "s/t/0", static_cast<std::int64_t>(at), piece, crc);
        }
        // The writer trusts the checksum. So a reader notices bytes that were damaged in memory.
        (*writer)->collect(9, "s/t/1", 0, data.slice(0, 100), crc32c(data.slice(1, 100)));
        const auto footer = co_await (*writer)->finish();
        EXPECT_EQ(footer->extents.size(), 3u);
        EXPECT_TRUE(*co_await read_extent(*storage, kObject.container, footer->extents[0].in(kObjectId)) ==
                    data.slice(0, 3 * kPiece));
        EXPECT_TRUE(*co_await read_extent(*storage, kObject.container, footer->extents[1].in(kObjectId)) ==
                    data.slice(3 * kPiece));
        EXPECT_TRUE((co_await read_extent(*storage, kObject.container, footer->extents[2].in(kObjectId)))
                        .error()
                        .is(ErrorCode::kCorrupt));
    });
}

// Events of many sizes, of which some do not shrink. Their borders go to `borders`.
ByteBuffer mixed_events(Random& random, std::size_t size, std::set<std::int64_t>& borders) {
    ByteBuffer bytes;
    for (borders.insert(0); bytes.size() < size; borders.insert(std::ssize(bytes))) {
        ByteBuffer payload(random.between(0, random.one_in(20'000) ? 1'500'000 : 12), std::byte{'e'});
        if (payload.size() % 2 == 1 && payload.size() > 12) random.fill(payload.mutable_view());
        BigEndianWriter{bytes}.u64(payload.size());
        bytes.append(payload.view());
    }
    return bytes;
}

TEST_F(DataObject, CompressedExtentsHoldTheSameBytesAndStateTheNextBorder) {
    Offload offload;
    offload.use(node.runtime().blocking);
    for (std::uint64_t seed = 1; seed <= 4; ++seed) {
        SeededRandom random{seed};
        const storage::ObjectName name{kObject.container, kObject.epoch, seed};
        std::array<std::set<std::int64_t>, 2> borders;
        const std::array data{Bytes{mixed_events(random, 4'000'000, borders[0])},
                              Bytes{mixed_events(random, 1'200'000, borders[1])}};
        world.run([&]() -> Task<void> {
            const auto writer = (co_await DataObjectWriter::create(*storage, name)).value();
            writer->compress_on(offload);
            for (std::size_t key = 0; key < data.size(); ++key) {
                for (std::size_t at = 0, size = 0; at < data[key].size(); at += size) {
                    size =
                        std::min<std::size_t>(data[key].size() - at, random.between(1, random.one_in(2) ? 5 : 400'000));
                    writer->collect(key + 1, "s/t/0", static_cast<std::int64_t>(at), data[key].slice(at, size));
                    if (random.one_in(3)) (co_await writer->hand_over()).value();
                }
                if (seed == 4) writer->stop_compressing();
            }
            const ObjectFooter footer = (co_await writer->finish()).value();
            EXPECT_EQ((co_await read_footer(*storage, name)).value(), footer);
            EXPECT_EQ(footer.bytes(), data[0].size() + data[1].size());
            EXPECT_GT(footer.saved_bytes(), 500'000u);
            for (const StoredExtent& one : footer.extents) {
                const container::TieredExtent extent = one.in({name.epoch, name.sequence});
                const Bytes bytes = (co_await read_extent(*storage, name.container, extent, &offload)).value();
                EXPECT_TRUE(bytes == data[one.segment - 1].slice(static_cast<std::size_t>(one.offset), one.length));
                if (!extent.is_compressed()) continue;
                EXPECT_FALSE(seed == 4 && one.segment == 2);
                const Bytes head = (co_await storage->read(name, one.position, kCompressedHeadBytes)).value();
                EXPECT_EQ(overhang_in(head.view()), *borders[one.segment - 1].lower_bound(extent.end()) - extent.end());
            }
        });
    }
}

TEST(CompressedExtent, HasTheDocumentedBytesAndNoticesAllDamage) {
    const Bytes plain = Bytes::copy_of(std::string(200, 'a'));
    const Bytes stored = compress_extent({&plain, 1}, 5);
    EXPECT_EQ(to_hex(stored.view().subspan(4, 8)), "0500000028b52ffd");
    const StoredExtent listed{7, 100, 64, 200, crc32c(plain.view()), static_cast<std::uint32_t>(stored.size())};
    const container::TieredExtent extent = listed.in(kObjectId);
    EXPECT_TRUE(expand_extent(extent, stored) == plain);
    for (std::size_t at = 0; at < stored.size(); ++at) {
        ByteBuffer damaged;
        damaged.append(stored.view());
        damaged[at] ^= std::byte{1};
        EXPECT_TRUE(expand_extent(extent, Bytes{std::move(damaged)}).empty()) << at;
    }
    for (const std::uint32_t length : {199u, 201u, UINT32_MAX}) {
        container::TieredExtent wrong = extent;
        wrong.length = length;
        EXPECT_TRUE(expand_extent(wrong, stored).empty());
    }
    const ByteBuffer end = encode_object_end({{{7, "s"}}, {{7, 100, 64, 200, 0xAABBCCDD, 30}}}, 94);
    EXPECT_EQ(to_hex(end.view().subspan(11, 48)),
              "070000000000000064000000000000004000000000000000c8000000ddccbbaa1e000000"
              "6d722d6f626a6e6402000000");
}

TEST_F(DataObject, DamageIsNoticedAndNamed) {
    ObjectFooter footer;
    world.run([&]() -> Task<void> {
        auto writer = co_await DataObjectWriter::create(*storage, kObject);
        std::vector<Bytes> pieces{Bytes{pattern(10'000, 3)}};
        EXPECT_TRUE((co_await (*writer)->add(7, "s/t/0", 0, std::move(pieces))).ok());
        footer = *co_await (*writer)->finish();
    });
    const std::string path = "/lts/" + kObject.to_string();
    const auto image = node.disk().contents(path);
    const auto check = [&](std::string_view word) {
        world.run([&]() -> Task<void> {
            const auto listed = co_await read_footer(*storage, kObject);
            const auto bytes = co_await read_extent(*storage, kObject.container, footer.extents.front().in(kObjectId));
            EXPECT_TRUE(!listed || !bytes);
            const Error& error = !listed ? listed.error() : bytes.error();
            EXPECT_TRUE(error.is(ErrorCode::kCorrupt)) << error.to_string();
            EXPECT_NE(error.detail().find(kObject.to_string()), std::string::npos) << error.detail();
            EXPECT_NE(error.detail().find(word), std::string::npos) << error.detail();
        });
    };
    for (const auto& [offset, word] :
         {std::pair{5ul, "header"}, {5'000ul, "checksum"}, {10'070ul, "footer"}, {image.size() - 60, "trailer"}}) {
        node.disk().overwrite(path, 0, image.view());
        node.disk().flip(path, offset, 4);
        check(word);
    }
    node.disk().overwrite(path, 0, image.view());
    node.disk().cut(path, 6'000);
    check("object");
}

}  // namespace
}  // namespace millrace::tiering
