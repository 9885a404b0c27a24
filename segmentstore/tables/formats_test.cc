// SPDX-License-Identifier: Apache-2.0
//
// Tests the examples of docs/formats/tables.md, and runs a seeded fuzzer. Each decoder must refuse its input or read
// exactly the bytes that its encoder would write.
#include "segmentstore/tables/formats.h"

#include <gtest/gtest.h>

#include "common/runtime/random.h"
#include "tests/sim/seeded_test.h"

namespace millrace::tables {
namespace {

constexpr const char* kChangeExample =
    "24000000 01 01 01 0700000000000000 ffffffffffffffff 00000000 0100 6b 02000000 7676";
constexpr const char* kReceiptExample = "22000000 02 01 00 0700000000000000 0900000000000000 0200000000000000 0100 01";
constexpr const char* kManifestExample =
    "01 2400000000000000 44332211 01000000 0900000000000000 1000000000000000 88776655 0700 43555252454e54";

ByteBuffer buffer_of(std::string_view text) { return {as_bytes(text).begin(), as_bytes(text).end()}; }

TEST(TableFormats, ExamplesAreExact) {
    ByteBuffer change;
    encode_change({Change::Kind::kPut, true, 7, {{"k", "vv", {}}}}, change);
    EXPECT_EQ(change, from_hex(kChangeExample));
    ByteBuffer refused;
    encode_change({Change::Kind::kPut, false, 7, {}, Receipt{.writer = 9, .sequence = 2, .verdicts = "\1"}}, refused);
    EXPECT_EQ(refused, from_hex(kReceiptExample));
    EXPECT_EQ(encode_manifest({{36, 0x11223344}, {{9, 16, 0x55667788, "CURRENT"}}}), from_hex(kManifestExample));
    EXPECT_EQ(buffer_of(store_key(7, Family::kRow, "k")), from_hex("0000000000000007 4b 6b"));

    Change decoded;
    for (std::size_t cut = 0; cut < change.size(); ++cut)
        EXPECT_EQ(*decode_change(change.view().first(cut), decoded), 0u);
    change[4] = std::byte{3};
    EXPECT_TRUE(decode_change(change, decoded).error().is(ErrorCode::kUnsupported));
}

// Returns the re-encoded bytes from each decoder that accepts the input.
std::vector<ByteBuffer> round_trips(const ByteBuffer& input) {
    std::vector<ByteBuffer> all;
    Change change;
    if (const auto size = decode_change(input, change); size && *size > 0) {
        encode_change(change, all.emplace_back());
        all.back().append(input.view().subspan(*size));
    }
    if (const auto row = decode_row(as_text(input))) {
        const std::string value = row->stamp.is_large() ? std::string(row->stamp.value_bytes, ' ') : row->value;
        encode_row(row->stamp.version, value, all.emplace_back());
    }
    if (const auto manifest = decode_manifest(input)) all.push_back(encode_manifest(*manifest));
    if (const auto progress = decode_progress(as_text(input))) all.push_back(buffer_of(encode_progress(*progress)));
    if (const auto receipt = decode_receipt(as_text(input))) all.push_back(buffer_of(encode_receipt(*receipt)));
    if (const auto totals = decode_totals(as_text(input)))
        all.push_back(buffer_of(encode_totals(totals->first, totals->second)));
    return all;
}

class TableFuzz : public sim::SeededTest {};

TEST_P(TableFuzz, DecodersSurviveMutations) {
    SeededRandom random{seed()};
    for (const ByteBuffer& valid : {from_hex(kChangeExample), from_hex(kReceiptExample), from_hex(kManifestExample),
                                    buffer_of(encode_receipt({7, 9, 2, 36, 5, "\1"})),
                                    from_hex("0500000000000000 02000000 7676"), from_hex("0500000000000000 00200000"),
                                    buffer_of(encode_progress({36, 5})), buffer_of(encode_totals(7, {9, 3, 100}))}) {
        ASSERT_FALSE(round_trips(valid).empty());
        for (int i = 0; i < 1000; ++i) {
            ByteBuffer input = valid;
            if (random.one_in(3)) input.resize(random.between(1, 2 * valid.size()), std::byte{1});
            do input[random.between(0, input.size())] = static_cast<std::byte>(random.next() >> random.between(56, 64));
            while (random.one_in(2));
            input.shrink_to_fit();  // lets the address sanitizer see a read beyond the end
            for (const ByteBuffer& again : round_trips(input)) ASSERT_EQ(again, input);
        }
    }
}

INSTANTIATE_TEST_SUITE_P(Seeds, TableFuzz, sim::seeds(3), sim::seed_name);

}  // namespace
}  // namespace millrace::tables
