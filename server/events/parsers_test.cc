// SPDX-License-Identifier: Apache-2.0
//
// Examples and seeded fuzzers for the texts that HTTP clients send and get.

#include <gtest/gtest.h>
#include <zlib.h>
#include <zstd.h>

#include "common/base/base64.h"
#include "common/base/binary.h"
#include "common/base/crc32c.h"
#include "common/base/testing/scale.h"
#include "common/base/text.h"
#include "common/model/routing_hash.h"
#include "common/runtime/random.h"
#include "server/events/batch.h"
#include "server/events/event_json.h"
#include "server/events/tickets.h"
#include "server/events/unpack.h"

namespace millrace::server::events {
namespace {

using namespace std::string_literals;

const StreamName kOrders{"shop", "orders"};

template <class Round>
void for_each_seed(Round round) {
    const std::uint64_t seeds = at_scale(5000U);
    for (std::uint64_t seed = 1; seed <= seeds && !testing::Test::HasFailure(); ++seed) {
        SCOPED_TRACE("seed " + std::to_string(seed));
        SeededRandom random{seed};
        round(random);
    }
}

std::string mutated(std::string text, Random& random) {
    const std::string likely = "\n\r\"\\{}[]:,=\x80\xff\xc3\x01\0"s;
    for (std::uint64_t changes = random.between(1, 4); changes > 0; --changes) {
        const char byte =
            random.one_in(2) ? likely[random.between(0, likely.size())] : static_cast<char>(random.next());
        text.replace(random.between(0, text.size() + 1), random.between(0, 3), random.between(0, 12) / 4 * 2, byte);
    }
    return text;
}

// Changes a ticket and repairs its check, so that the parser sees the change.
std::string forged(const std::string& ticket, const std::string& owner, Random& random) {
    const std::string bytes = from_base64(ticket, Base64::kUrl).value();
    ByteBuffer changed;
    changed.append(as_bytes(mutated(bytes.substr(0, bytes.size() - 4), random)));
    BigEndianWriter{changed}.u32(crc32c(changed.view(), crc32c(as_bytes(owner))));
    return to_base64(as_text(changed.view()), Base64::kUrl);
}

std::int64_t any_size(Random& random) { return static_cast<std::int64_t>(random.next() >> random.between(1, 64)); }

std::vector<std::string> payloads(const Batch& batch) {
    std::vector<std::string> all;
    for (const Batch::Event& event : batch.events) all.emplace_back(batch.payload(event));
    return all;
}

TEST(Tickets, HaveTheBytesOfTheFormatsPage) {
    const Position position{kOrders, {{SegmentId{0}, 300}, {SegmentId::of(2, StreamEpoch{1}), 0}}};
    EXPECT_EQ(position_text(position).value(), "AQCsAoKAgIAQAPYM7_Q");
    EXPECT_EQ(position_text({kOrders, position.offsets, 0x3fa9c2d1}).value(), "Aj-pwtEArAKCgICAEAARIGXY");
    EXPECT_EQ(parse_position("Aj-pwtEArAKCgICAEAARIGXY", kOrders).value().history, 0x3fa9c2d1u);
    const WriterTicket writer{"ann", "abcdefghijkl", StreamEpoch{1}, SegmentId{0}};
    EXPECT_EQ(writer.text(kOrders), "gWFiY2RlZmdoaWprbAEAWJHUyA");
    EXPECT_EQ(writer.attribute(SegmentId{0}, 'm').to_string(), "0fe26d68f3acc829f905dc49ca9ce0b9");
    EXPECT_FALSE(WriterTicket::parse(writer.text(kOrders), kOrders, "bob"));
    EXPECT_FALSE(WriterTicket::parse(writer.text(kOrders), {"shop", "other"}, "ann"));
    EXPECT_FALSE(parse_position(position_text(position).value(), {"shop", "other"}));
}

TEST(Tickets, TenThousandSegmentsOfATerabyteFit) {
    Position position{kOrders, {}};
    for (int i = 0; i < 10'000; ++i) position.offsets[SegmentId{i}] = std::int64_t{1} << 40;
    EXPECT_EQ(parse_position(position_text(position).value(), kOrders).value().offsets, position.offsets);
    for (int i = 0; i < 20'000; ++i) position.offsets[SegmentId{i}] = std::int64_t{1} << 40;
    EXPECT_EQ(position_text(position).error().code(), ErrorCode::kTooLarge);
}

TEST(Tickets, EachAcceptedTextIsTheOnlySpellingOfItsValue) {
    for_each_seed([](Random& random) {
        Position position{kOrders, {}};
        for (auto n = random.between(1, 6); n > 0; --n)
            position.offsets[SegmentId{any_size(random)}] = any_size(random);
        const std::string text = position_text(position).value();
        EXPECT_EQ(parse_position(text, kOrders).value().offsets, position.offsets);
        const std::string damaged = mutated(text, random);
        EXPECT_EQ(parse_position(damaged, kOrders).ok(), damaged == text);
        const std::string other = forged(text, "shop/orders", random);
        if (const auto parsed = parse_position(other, kOrders)) EXPECT_EQ(position_text(*parsed).value(), other);

        const SegmentId home{any_size(random)};
        const std::string id = WriterTicket{"ann", "abcdefghijkl", home.epoch(), home}.text(kOrders);
        EXPECT_EQ(WriterTicket::parse(id, kOrders, "ann").value().home, home);
        const std::string other_id = forged(id, "shop/orders ann", random);
        if (const auto parsed = WriterTicket::parse(other_id, kOrders, "ann"))
            EXPECT_EQ(parsed->text(kOrders), other_id);
    });
}

TEST(Batch, KeepsBytesDigitsAndKeys) {
    using Texts = std::vector<std::string>;
    EXPECT_EQ(payloads(parse_batch("a\n\nb\r\n", BodyFormat::kRaw, 0, nullptr).value()), Texts{"a\n\nb\r\n"});
    EXPECT_EQ(payloads(parse_batch("a\n\nb\r\nc", BodyFormat::kLines, 0, nullptr).value()),
              (Texts{"a", "", "b\r", "c"}));
    const Batch batch = parse_batch("{\"key\": \"k\", \"json\": [18446744073709551617, 1.10]}\r\n\n{\"data\":\"AP8=\"}",
                                    BodyFormat::kJsonLines, 0.25, nullptr)
                            .value();
    EXPECT_EQ(payloads(batch), (Texts{"[18446744073709551617,1.10]", "\0\xff"s}));
    EXPECT_EQ(batch.events[0].key, routing_position("k"));
    EXPECT_EQ(batch.events[1].key, 0.25);
    const std::string with_nulls = R"({"data":null,"text":"a","null":null})";
    EXPECT_EQ(payloads(parse_batch(with_nulls, BodyFormat::kJsonLines, 0, nullptr).value()), Texts{"a"});
    EXPECT_TRUE(parse_batch(std::string(Batch::kEventsMax, '\n'), BodyFormat::kLines, 0, nullptr));
    EXPECT_EQ(parse_batch(std::string(Batch::kEventsMax + 1, '\n'), BodyFormat::kLines, 0, nullptr).error().code(),
              ErrorCode::kTooLarge);
}

TEST(Batch, AnyBodyGivesEventsOrNamesALine) {
    for_each_seed([](Random& random) {
        const std::string body =
            mutated("{\"key\":\"é\",\"text\":\"a\\n\"}\n{\"json\":{\"n\":[1e3,null]}}\n{\"data\":\"AP8=\"}\n", random);
        const auto batch = parse_batch(body, BodyFormat::kJsonLines, 0.5, nullptr);
        if (!batch) EXPECT_TRUE(batch.error().detail().starts_with("line ")) << batch.error().detail();
        if (batch) EXPECT_EQ(join(payloads(*batch), ""), batch->bytes);
        std::string lines;
        for (const std::string& line : payloads(parse_batch(body, BodyFormat::kLines, 0, nullptr).value()))
            lines += line + "\n";
        EXPECT_EQ(lines, body.ends_with('\n') ? body : body + "\n");
    });
}

std::string packed_as(Coding coding, std::string text) {
    std::string out(2 * text.size() + 100, '\0');
    if (coding == Coding::kZstd) {
        out.resize(ZSTD_compress(out.data(), out.size(), text.data(), text.size(), 1));
        return out;
    }
    z_stream stream{};
    EXPECT_EQ(deflateInit2(&stream, 1, Z_DEFLATED, coding == Coding::kGzip ? 16 + 9 : 9, 1, Z_DEFAULT_STRATEGY), Z_OK);
    stream.next_in = static_cast<Bytef*>(static_cast<void*>(text.data()));
    stream.avail_in = static_cast<uInt>(text.size());
    stream.next_out = static_cast<Bytef*>(static_cast<void*>(out.data()));
    stream.avail_out = static_cast<uInt>(out.size());
    EXPECT_EQ(deflate(&stream, Z_FINISH), Z_STREAM_END);
    out.resize(stream.total_out);
    deflateEnd(&stream);
    return out;
}

TEST(Unpack, GivesTheWholeBodyOrRefuses) {
    for_each_seed([](Random& random) {
        const auto coding = static_cast<Coding>(random.between(0, 3));
        const std::string first = mutated(std::string(random.between(0, 3000), 'a'), random);
        const std::string second = random.one_in(2) ? "" : mutated("more\nlines\n", random);
        const std::string head = packed_as(coding, first);
        const std::string packed = head + (second.empty() ? "" : packed_as(coding, second));
        const std::string text = first + second;
        EXPECT_EQ(unpack(packed, coding, text.size()).value(), text);
        if (!text.empty()) EXPECT_EQ(unpack(packed, coding, text.size() - 1).error().code(), ErrorCode::kTooLarge);
        const std::size_t cut = random.between(0, packed.size());
        EXPECT_EQ(unpack(packed.substr(0, cut), coding, 4000).ok(), cut == head.size());
        EXPECT_FALSE(unpack(packed + "tail", coding, 4000));
        // Zstandard's checksum is optional, and these frames have none.
        const Result<std::string> damaged = unpack(mutated(packed, random), coding, 4000);
        if (damaged) EXPECT_LE(damaged->size(), 4000u);
        if (damaged && coding == Coding::kGzip) EXPECT_EQ(*damaged, text);
    });
}

// A line break in the JSON would let an event forge a server-sent message.
TEST(EventView, AnyEventIsOneLineOfJsonWithItsBytes) {
    for_each_seed([](Random& random) {
        const std::string bytes =
            mutated("{\"a\":\r\n[\"é€😀\", 1.0]}\n\nid: x\n", random).substr(0, random.between(0, 40));
        const EventView view{static_cast<EventView::Format>(random.between(0, 3)), random.between(0, 60)};
        const std::string line = view.show({SegmentId{1}, 2, bytes.size(), Bytes::copy_of(bytes)}, "", "");
        EXPECT_EQ(line.find_first_of("\r\n"), line.npos);
        const schema::Json shown = schema::Json::parse(line).value();
        const std::string kept = bytes.substr(0, view.bytes_max);
        EXPECT_EQ(shown.find("cut") != nullptr, kept != bytes);
        if (shown.find("json") != nullptr) {
            EXPECT_EQ(shown.find("json")->dump(), schema::Json::parse(bytes).value().dump());
        } else if (shown.find("data") != nullptr) {
            EXPECT_EQ(from_base64(shown.string_at("data")), kept);
        } else {
            EXPECT_TRUE(kept.starts_with(shown.string_at("text")));
            EXPECT_GE(shown.string_at("text").size() + (kept == bytes ? 0 : 4), kept.size());
        }
    });
}

}  // namespace
}  // namespace millrace::server::events
