// SPDX-License-Identifier: Apache-2.0
//
// Goal: C++ and Java agree on the bytes of every update, and on the state that the updates produce.
// Method: a log and its final snapshot, both produced by Pravega's Java client 0.13.0; random damage to them.
#include "client/group/codec.h"

#include <gtest/gtest.h>

#include "client/group/versioned.h"
#include "client/state/state_log.h"
#include "common/runtime/random.h"
#include "millrace/reader_group.h"

namespace millrace::client::group {
namespace {

const std::vector<std::string_view> kJavaLog = {
    // ReaderGroupStateInit
    ("00000003000000010d80a9000003000000003d00000000000075300000000000000bb8020003732f61000003732f6200020003732f6100000"
     "3732f6213000101000000000b0003732f62010040002328010000004100000000000075300000000000000bb8020003732f61000003732f62"
     "00020003732f61000003732f6213000101000000000b0003732f6201004000232800000003020000001902000000000000000700000000000"
     "00001000000000000000203000e732f612f312e2365706f63682e300000000000000008000e732f612f302e2365706f63682e300000000000"
     "000000000e732f622f302e2365706f63682e30000000000000000001000e732f622f302e2365706f63682e300000000000002328010000007"
     "903000e732f612f312e2365706f63682e303fe00000000000003ff00000000000000000000000000008000e732f612f302e2365706f63682e"
     "30bff0000000000000bff00000000000000000000000000000000e732f622f302e2365706f63682e30bff0000000000000bff000000000000"
     "00000000000000000020000000100"),
    // AddReader
    "000200010000000003000170",
    // AddReader
    "000200010000000003000171",
    // AcquireSegment
    "000500010000000013000170000e732f612f302e2365706f63682e30",
    // AcquireSegment
    "000500010000000013000171000e732f612f312e2365706f63682e30",
    // AcquireSegment
    "000500010000000013000170000e732f622f302e2365706f63682e30",
    // UpdateDistanceToTail
    ("00060002000000000b0001710000000000000005010000002901000e732f612f312e2365706f63682e303fe00000000000003ff0000000000"
     "0000000000000000010"),
    // UpdateDistanceToTail
    "000600020000000018000e71236c656173652e313030302e310000000000007531010000000100",
    // ReleaseSegment
    "00040001000000001b000170000e732f622f302e2365706f63682e300000000000000018",
    // CreateCheckpoint
    "00090001000000000400026330",
    // CreateCheckpoint
    "00090001000000000400026331",
    // ClearCheckpointsBefore
    "000a0001000000000400026331",
    // UpdateCheckpointPublished
    "000b0001000000000101",
    // CheckpointReader
    "0008000100000000200002633100017001000e732f612f302e2365706f63682e30ffffffffffffffff",
    // SegmentCompleted
    ("000700020000000035000170000e732f612f302e2365706f63682e3001000e732f612f322e2365706f63682e3102000000000000000000000"
     "00000000001010000004102000e732f612f302e2365706f63682e30bff0000000000000bff0000000000000000e732f612f322e2365706f63"
     "682e3100000000000000003ff0000000000000"),
    // RemoveReader
    "00030001000000001c00017101000e732f612f312e2365706f63682e300000000000000020",
    // AcquireSegment
    "000500010000000013000170000e732f612f312e2365706f63682e30",
    // CheckpointReader
    "00080001000000002400062373746f726500017001000e732f612f312e2365706f63682e300000000000000028",
    // AddReader
    "000200010000000003000172",
    // CreateCheckpoint
    "00090001000000000a00085f53494c454e545f",
    // CheckpointReader
    "00080001000000002600085f53494c454e545f00017001000e732f612f312e2365706f63682e300000000000000030",
    // CreateCheckpoint
    "00090001000000000400026332",
    // RemoveOutstandingCheckpoints
    "000d00010000000000",
    // UpdatingConfig
    "000c0001000000000101",
    // CompactReaderGroupState
    ("00010003000000024b80a9000003000000003d00000000000075300000000000000bb8020003732f61000003732f6200020003732f6100000"
     "3732f6213000101000000000b0003732f62010040002328010000004100000000000075300000000000000bb8020003732f61000003732f62"
     "00020003732f61000003732f6213000101000000000b0003732f6201004000232800000003020000001902000000000000000700000000000"
     "000010000000000000002810200000200000000f4030002633100085f53494c454e545f000263320100085f53494c454e545f010001720200"
     "085f53494c454e545f02000e732f622f302e2365706f63682e300000000000000018000e732f612f312e2365706f63682e300000000000000"
     "0300002633103000e732f612f302e2365706f63682e30ffffffffffffffff000e732f612f312e2365706f63682e300000000000000020000e"
     "732f622f302e2365706f63682e30000000000000001803000e732f612f302e2365706f63682e30ffffffffffffffff000e732f612f312e236"
     "5706f63682e300000000000000020000e732f622f302e2365706f63682e300000000000000018010000000100030001707fffffffffffffff"
     "0001727fffffffffffffff000e71236c656173652e313030302e31000000000000753101000e732f612f322e2365706f63682e31010000000"
     "0000000010200017001000e732f612f312e2365706f63682e3000000000000000280001720001000e732f622f302e2365706f63682e300000"
     "00000000001801000e732f622f302e2365706f63682e300000000000002328010000009202000e732f612f312e2365706f63682e300000000"
     "000000010000e732f622f302e2365706f63682e30000000000000001803000e732f612f312e2365706f63682e303fe00000000000003ff000"
     "0000000000000e732f612f322e2365706f63682e3100000000000000003ff0000000000000000e732f622f302e2365706f63682e30bff0000"
     "000000000bff0000000000000020000000101"),
};
constexpr std::string_view kJavaCheckpoint =
    "000001000000002e000363703101000c73636f70652f73747265616d0001010000000012000c73636f70652f73747265616d01002064";
constexpr std::string_view kJavaWatermark =
    "0000010000000039000000000000000a0000000000000014010000010000000018000000000000000000000000000000003ff0000000000000"
    "0000000000000064";

TEST(GroupCodec, ReachesTheSameStateAsJava) {
    State state;
    for (std::size_t i = 0; i + 1 < kJavaLog.size(); ++i) {
        ASSERT_TRUE(apply_update(state, decode_update(from_hex(kJavaLog[i])).value()).ok()) << i;
    }
    EXPECT_EQ(state, std::get<State>(decode_update(from_hex(kJavaLog.back())).value()));
    EXPECT_EQ(state.config.generation, 7);
    EXPECT_EQ(state.config.end_of({"s", "b"}), (Cut{{{0}, 9000}}));
    EXPECT_EQ(state.assigned.at("p"), (Offsets{{{{1}, {"s", "a"}}, 40}}));
    EXPECT_EQ(state.checkpoints.waiting_for("r"), std::vector<std::string>{"_SILENT_"});
}

TEST(GroupCodec, WritesEveryUpdateAsJavaDoes) {
    std::set<std::size_t> types;
    for (const std::string_view hex : kJavaLog) {
        const ByteBuffer java = from_hex(hex);
        const Update update = decode_update(java).value();
        const Bytes ours = encode_update(update);
        types.insert(update.index());
        // Java writes map entries in hash order.
        if (update.index() <= 1 || std::holds_alternative<Complete>(update)) {
            EXPECT_TRUE(std::ranges::is_permutation(ours.view(), java)) << hex;
        } else {
            EXPECT_EQ(to_hex(ours), hex);
        }
    }
    EXPECT_EQ(types.size(), std::variant_size_v<Update>);
    EXPECT_EQ(to_hex(encode_state_record({false, {encode_update(AddReader{"r1"})}})),
              "000000020000000d00020001000000000400027231");
}

TEST(GroupCodec, ReadsJavaCheckpointsAndWatermarks) {
    const Checkpoint checkpoint{"cp1", {{{"scope", "stream"}, {{{0}, 100}}}}};
    EXPECT_EQ(to_hex(checkpoint.to_bytes()), kJavaCheckpoint);
    EXPECT_EQ(Checkpoint::from_bytes(from_hex(kJavaCheckpoint)).value(), checkpoint);
    Checkpoint with_history = checkpoint;
    with_history.positions[0].history = 0xfedcba98;
    EXPECT_TRUE(to_hex(with_history.to_bytes()).starts_with(kJavaCheckpoint));
    EXPECT_EQ(Checkpoint::from_bytes(with_history.to_bytes())->positions.at(0).history, 0xfedcba98);
    const Watermark mark = decode_watermark(from_hex(kJavaWatermark)).value();
    EXPECT_EQ(mark.lower, 10);
    EXPECT_EQ(mark.upper, 20);
    EXPECT_EQ(mark.offsets.at({{0}, {0, 1}}), 100);
}

TEST(GroupCodec, CompactNumbersChangeLengthAtJavasBounds) {
    using enum Compact;
    const std::tuple<Compact, std::int64_t, std::string> cases[] = {{kInt, 127, "7f"},
                                                                    {kInt, 128, "8080"},
                                                                    {kInt, 16384, "c0004000"},
                                                                    {kLong, 63, "3f"},
                                                                    {kLong, 64, "4040"},
                                                                    {kLong, 16384, "80004000"},
                                                                    {kLong, 1 << 30, "c000000040000000"},
                                                                    {kSignedLong, 32, "2020"},
                                                                    {kSignedLong, 1 << 29, "6000000020000000"},
                                                                    {kSignedLong, -1, "80"},
                                                                    {kSignedLong, -33, "a020"},
                                                                    {kSignedLong, -8193, "c0002000"}};
    for (const auto& [kind, value, hex] : cases) {
        Encoder out;
        out.compact(kind, value);
        EXPECT_EQ(to_hex(out.finish()), hex);
        std::int64_t decoded = 0;
        Decoder{from_hex(hex)}.compact(kind, decoded);
        EXPECT_EQ(decoded, value);
    }
}

TEST(GroupCodec, SkipsNewerFieldsRevisionsAndPadding) {
    EXPECT_EQ(
        std::get<AddReader>(*decode_update(from_hex("00020002 00 00000004 000170 ff 01 00000001 ff 0000"))).reader,
        "p");
    EXPECT_FALSE(decode_update(from_hex("000e0001 00 00000000")).ok());
}

TEST(GroupCodec, RejectsEveryTruncatedUpdate) {
    for (const std::string_view hex : kJavaLog) {
        const ByteBuffer bytes = from_hex(hex);
        for (std::size_t size = 0; size < bytes.size(); ++size)
            EXPECT_FALSE(decode_update(bytes.view().first(size)).ok());
    }
}

TEST(GroupCodec, DamagedBytesFailOrSurviveARoundTrip) {
    SeededRandom random{1};
    const auto damage = [&](ByteView original) {
        ByteBuffer bytes{original.begin(), original.end()};
        while (random.one_in(2)) bytes[random.between(0, bytes.size())] = static_cast<std::byte>(random.next());
        return Bytes{std::move(bytes)};
    };
    State state;
    for (std::size_t i = 0; i < 10'000; ++i) {
        const Bytes part = damage(from_hex(kJavaLog[i % kJavaLog.size()]));
        if (const auto update = decode_update(part)) {
            const Bytes again = encode_update(*update);
            ASSERT_EQ(encode_update(decode_update(again).value()), again);
            (void)apply_update(state, *update);
        }
        const Bytes entry = damage(encode_state_record({false, {part, part}}));
        if (const auto record = decode_state_record(entry)) ASSERT_EQ(encode_state_record(*record), entry);
        if (const auto checkpoint = Checkpoint::from_bytes(damage(from_hex(kJavaCheckpoint)))) {
            ASSERT_EQ(Checkpoint::from_bytes(checkpoint->to_bytes()).value(), *checkpoint);
        }
        if (const auto mark = decode_watermark(damage(from_hex(kJavaWatermark)))) ASSERT_LE(mark->offsets.size(), 1u);
    }
}

}  // namespace
}  // namespace millrace::client::group
