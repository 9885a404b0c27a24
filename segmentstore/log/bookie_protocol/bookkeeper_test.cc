// SPDX-License-Identifier: Apache-2.0
//
// BookKeeper's own classes computed these test vectors.
#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "common/base/binary.h"
#include "segmentstore/log/bookie_protocol/entry.h"
#include "segmentstore/log/bookie_protocol/ledger_metadata.h"
#include "segmentstore/log/bookie_protocol/ledger_paths.h"
#include "segmentstore/log/bookie_protocol/messages.h"
#include "segmentstore/log/bookie_protocol/service_info.h"

namespace millrace::bookkeeper {
namespace {

constexpr std::string_view kKey = "e793cbc379107648537183605cd361d3bb789a39";
constexpr std::string_view kEntry =
    "000000012a05f203 0000000000000000 ffffffffffffffff 0000000000000003 2db89f5b 616263";

Entry sample() { return {LedgerId{5000000003}, EntryId{0}, kNoEntry, 3, {Bytes::copy_of("a"), Bytes::copy_of("bc")}}; }

Bytes joined(const std::vector<Bytes>& pieces) {
    ByteBuffer all;
    for (const Bytes& piece : pieces) all.append(piece);
    return Bytes{std::move(all)};
}

// Checks the frame's length field and returns the rest.
Bytes frame(ByteBuffer head, const Bytes& body) {
    head.append(body);
    EXPECT_EQ(BigEndianReader{head}.u32(), head.size() - kFrameLengthBytes);
    return Bytes{std::move(head)}.slice(kFrameLengthBytes);
}

TEST(Entry, HasBookKeepersBytes) {
    const Bytes bytes = joined(encode_entry(sample()));
    EXPECT_EQ(to_hex(bytes), to_hex(from_hex(kEntry)));
    const auto decoded = decode_entry(bytes);
    ASSERT_TRUE(decoded) << decoded.error().to_string();
    EXPECT_EQ(decoded->ledger, LedgerId{5000000003});
    EXPECT_EQ(decoded->last_confirmed, kNoEntry);
    EXPECT_EQ(decoded->ledger_bytes, 3u);
    EXPECT_EQ(as_text(decoded->payload.at(0)), "abc");
}

TEST(Entry, ShowsDamage) {
    const Bytes whole = joined(encode_entry(sample()));
    for (std::size_t at = 0; at < whole.size(); ++at) {
        ByteBuffer damaged;
        damaged.append(whole);
        damaged[at] ^= std::byte{1};
        EXPECT_TRUE(decode_entry(Bytes{std::move(damaged)}).error().is(ErrorCode::kCorrupt)) << at;
        EXPECT_TRUE(decode_entry(whole.slice(0, at)).error().is(ErrorCode::kCorrupt)) << at;
    }
}

TEST(MasterKey, IsBookKeepers) {
    EXPECT_EQ(to_hex(master_key("secret")), kKey);
    EXPECT_EQ(to_hex(master_key("")), "850bf1071c5e3d8c24235676f8816ae0cbe2f14f");
    EXPECT_EQ(to_hex(master_key(std::string(100, 'a'))),
              "270516958a4402999413955746904ed047877308");  // two blocks of SHA-1
}

TEST(Messages, AddHasBookKeepersBytes) {
    Request add;
    add.operation = Operation::kAddEntry;
    add.transaction = 1;
    add.ledger = LedgerId{5000000003};
    add.master_key = master_key("secret");
    const Bytes entry{from_hex(kEntry)};
    ByteBuffer bytes = encode_head(add, entry.size());
    bytes.append(entry);
    EXPECT_EQ(to_hex(bytes), to_hex(from_hex("00000052 0a06080310021801 aa0647 0883e497d012 1000 1a14" +
                                             std::string{kKey} + "2227" + std::string{kEntry})));
}

TEST(Messages, ReturnAsTheyWere) {
    const Bytes body = Bytes::copy_of("entry");
    Request add{Operation::kAddEntry, 300, LedgerId{1}, EntryId{2}, master_key("x"), false, true, body, true};
    EXPECT_EQ(*decode_request(frame(encode_head(add, body.size()), body)), add);
    Request read{Operation::kReadEntry, 1ull << 63, LedgerId{1ll << 62}, kNoEntry, master_key("x"), true, false, {}};
    EXPECT_EQ(*decode_request(frame(encode_head(read), {})), read);
    Response found{Operation::kReadEntry, 7, Status::kOk, LedgerId{1}, EntryId{0}, body};
    EXPECT_EQ(*decode_response(frame(encode_head(found, body.size()), body)), found);
    Response refused{Operation::kAddEntry, 8, Status::kFenced, LedgerId{1}, EntryId{5}, {}};
    EXPECT_EQ(*decode_response(frame(encode_head(refused), {})), refused);
}

TEST(Messages, AnswerToAnUnknownOperation) {
    Response response;
    response.operation = Operation{11};
    response.transaction = 9;
    response.status = Status::kBadRequest;
    const auto decoded = decode_response(frame(encode_head(response), {}));
    ASSERT_TRUE(decoded);
    EXPECT_EQ(*decoded, response);
}

TEST(Messages, RefuseWhatIsNone) {
    for (const char* hex : {"", "00", "02", "ffffffffffffffffffffff", "0a0608021002180110 00", "0a7f"}) {
        EXPECT_TRUE(decode_request(Bytes{from_hex(hex)}).error().is(ErrorCode::kBadRequest)) << hex;
        EXPECT_TRUE(decode_response(Bytes{from_hex(hex)}).error().is(ErrorCode::kBadRequest)) << hex;
    }
}

TEST(LedgerMetadata, ReturnAsTheyWere) {
    LedgerMetadata metadata;
    metadata.write_quorum = metadata.ensemble_size = 3;
    metadata.ack_quorum = 2;
    metadata.ensembles = {{EntryId{0}, {"bookie-1:3181", "b2", "b3"}}};
    metadata.password = std::string{"\0\xff", 2};
    metadata.created_ms = 1'700'000'000'000;
    metadata.custom = {{"application", "millrace"}, {"log", "3"}};
    EXPECT_EQ(*decode_metadata(encode_metadata(metadata)), metadata);
    metadata.state = LedgerState::kClosed;
    metadata.last = EntryId{17};
    metadata.length = 1 << 20;
    metadata.creation_token = -5;
    const std::string value = encode_metadata(metadata);
    EXPECT_EQ(*decode_metadata(value), metadata);
    for (std::size_t size = 0; size < value.size(); ++size)
        EXPECT_FALSE(decode_metadata(value.substr(0, size))) << size;
}

TEST(LedgerMetadata, HaveBookKeepersBytes) {
    LedgerMetadata metadata;
    metadata.write_quorum = metadata.ensemble_size = metadata.ack_quorum = 1;
    metadata.ensembles = {{EntryId{0}, {"b"}}};
    EXPECT_EQ(to_hex(as_bytes(encode_metadata(metadata))), to_hex(as_bytes("BookieMetadataFormatVersion\t3\n")) + "20" +
                                                               "0801"
                                                               "1001"
                                                               "1800"
                                                               "20ffffffffffffffffff01"
                                                               "2801"
                                                               "32050a01621000"
                                                               "3803"
                                                               "4200"
                                                               "4801");
}

TEST(LedgerMetadata, RefuseOtherVersions) {
    EXPECT_TRUE(decode_metadata("BookieMetadataFormatVersion\t2\nquorumSize: 3").error().is(ErrorCode::kUnsupported));
    EXPECT_TRUE(decode_metadata("").error().is(ErrorCode::kCorrupt));
}

TEST(LedgerPaths, AreBookKeepers) {
    EXPECT_EQ(ledger_path(Layout::kHierarchical, LedgerId{1}), "/00/0000/L0001");
    EXPECT_EQ(ledger_path(Layout::kHierarchical, LedgerId{2147483646}), "/21/4748/L3646");
    EXPECT_EQ(ledger_path(Layout::kHierarchical, LedgerId{2147483647}), "/000/0000/0021/4748/L3647");
    EXPECT_EQ(ledger_path(Layout::kLongHierarchical, LedgerId{1}), "/000/0000/0000/0000/L0001");
    EXPECT_EQ(ledger_path(Layout::kHierarchical, LedgerId{9223372036854775807}), "/922/3372/0368/5477/L5807");
}

TEST(LedgerPaths, OtherLayoutsAreRefused) {
    const std::string meta = "2\norg.apache.bookkeeper.meta.";
    EXPECT_EQ(*parse_layout(meta + "HierarchicalLedgerManagerFactory:1"), Layout::kHierarchical);
    EXPECT_EQ(*parse_layout(meta + "LongHierarchicalLedgerManagerFactory:1"), Layout::kLongHierarchical);
    EXPECT_TRUE(parse_layout(meta + "FlatLedgerManagerFactory:1").error().is(ErrorCode::kUnsupported));
    EXPECT_TRUE(parse_layout(meta + "HierarchicalLedgerManagerFactory:2").error().is(ErrorCode::kUnsupported));
    EXPECT_TRUE(parse_layout("").error().is(ErrorCode::kCorrupt));
}

TEST(ServiceInfo, HasTheAddress) {
    EXPECT_EQ(*bookie_address("b1:3181", ""), (Endpoint{"b1", 3181}));
    EXPECT_EQ(*bookie_address("b1:3181", encode_service_info({"10.0.0.1", 4000})), (Endpoint{"10.0.0.1", 4000}));
    EXPECT_TRUE(bookie_address("a-name", "").error().is(ErrorCode::kCorrupt));
    EXPECT_TRUE(bookie_address("a-name", "x").error().is(ErrorCode::kCorrupt));
}

}  // namespace
}  // namespace millrace::bookkeeper
