// SPDX-License-Identifier: Apache-2.0
#include "common/transport/compressed_blocks.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "common/sim/world.h"
#include "tests/sim/seeded_test.h"

namespace millrace::transport {
namespace {

// Gives back what it was given, in reads of any size.
class EchoingStream final : public ByteStream {
public:
    explicit EchoingStream(Random& random) : random_{random} {}
    Task<Result<std::size_t>> read_some(MutableByteView into) override {
        const std::size_t count = std::min({into.size(), bytes.size() - at, std::size_t{1} << random_.between(0, 16)});
        std::ranges::copy(bytes.view().subspan(at, count), into.begin());
        at += count;
        co_return count;
    }
    Task<Result<void>> write(std::span<const ByteView> pieces) override {
        for (const ByteView piece : pieces) bytes.append(piece);
        co_return ok();
    }
    void close() override {}
    std::string peer() const override { return "the peer"; }

    ByteBuffer bytes;
    std::size_t at = 0;

private:
    Random& random_;
};

struct BlocksRig {
    explicit BlocksRig(std::uint64_t seed, std::size_t bare_bytes = 0) : world{seed}, writer{stream, bare_bytes} {}

    void write(std::string_view text) {
        std::vector<ByteView> pieces;
        for (ByteView rest = as_bytes(text); !rest.empty(); rest = rest.subspan(pieces.back().size()))
            pieces.push_back(rest.first(std::min<std::size_t>(rest.size(), world.random().between(0, 50'000))));
        world.run([&] { return writer.write(pieces); }).value();
    }
    Result<std::string> read_all() {
        CompressedBlocks reader{stream, 0};
        for (std::string text;;) {
            ByteBuffer room(std::size_t{1} << world.random().between(6, 16));
            MR_TRY(const std::size_t count, world.run([&] { return reader.read_some(room.mutable_view()); }));
            if (count == 0) return text;
            text += as_text(room.view().first(count));
        }
    }

    sim::World world;
    EchoingStream stream{world.random()};
    CompressedBlocks writer;
};

TEST(CompressedBlocksFormat, HasTheDocumentedBytes) {
    BlocksRig rig{1, 2};
    rig.write("hihello");
    EXPECT_EQ(to_hex(rig.stream.bytes.view()), "68690005000568656c6c6f");
}

TEST(CompressedBlocksFormat, ASecretSharesNoCompressedBlock) {
    BlocksRig rig{1};
    const std::string before = std::string(5'000, 'a') + "secret";
    rig.writer.keep_plain_until(before.size());
    rig.write(before + std::string(100'000, 'a'));
    EXPECT_EQ(as_text(rig.stream.bytes.view()).substr(4, before.size()), before);
    EXPECT_LT(rig.stream.bytes.size(), 6'000u);
    EXPECT_EQ(rig.read_all().value(), before + std::string(100'000, 'a'));
}

TEST(CompressedBlocksFormat, MalformedBlocksEndTheStream) {
    for (const char* const hex : {"00", "00000000", "000200016162", "0001800161", "0001000261", "0005000568"}) {
        BlocksRig rig{1};
        rig.stream.bytes = from_hex(hex);
        EXPECT_FALSE(rig.read_all().ok()) << hex;
    }
}

class CompressedBlocksSeeds : public sim::SeededTest {};

TEST_P(CompressedBlocksSeeds, CarryAllBytesAndSurviveDamage) {
    BlocksRig rig{seed()};
    Random& random = rig.world.random();
    std::string sent;
    for (int i = 0; i < 6; ++i) {
        std::string text(random.between(1, std::uint64_t{2} << random.between(0, 17)), 'x');
        if (random.one_in(3)) random.fill({reinterpret_cast<std::byte*>(text.data()), text.size()});
        if (random.one_in(4)) rig.writer.keep_plain_until(sent.size() + random.between(0, text.size()));
        rig.write(text);
        sent += text;
    }
    EXPECT_TRUE(rig.read_all().value() == sent);

    rig.stream.at = 0;
    rig.stream.bytes[random.between(0, std::min<std::size_t>(rig.stream.bytes.size(), 200))] ^= std::byte{0x10};
    const Result<std::string> damaged = rig.read_all();
    EXPECT_TRUE(damaged || damaged.error().is(ErrorCode::kUnavailable));
}

INSTANTIATE_TEST_SUITE_P(Seeds, CompressedBlocksSeeds, sim::seeds(30), sim::seed_name);

}  // namespace
}  // namespace millrace::transport
