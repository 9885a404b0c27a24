// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/asio/commit_priority.h"

#include <algorithm>
#include <cstring>
#include <thread>
#include <vector>

#include <gtest/gtest.h>

namespace millrace {
namespace {

class CommitPriorityTest : public testing::Test {
protected:
    using Sizes = std::vector<std::size_t>;
    static constexpr std::size_t kPiece = CommitPriority::kPieceBytes;
    static constexpr std::uint64_t kDevice = 7;
    static constexpr std::chrono::microseconds kFast{100};
    static constexpr std::chrono::milliseconds kSlow{2};

    CommitPriorityTest() {
        for (std::size_t i = 0; i < file_.size(); i += 509) file_[i] = static_cast<std::byte>(i / 509);
    }

    void commit(std::chrono::microseconds took, std::size_t bytes = 4096) {
        priority_.note_commit(kDevice, bytes, now_, now_ + took);
        now_ += took;
    }
    // Checks the bytes, and returns the sizes of the transfers.
    Sizes read(std::uint64_t offset, std::size_t length, std::uint64_t device = kDevice) {
        Sizes sizes;
        ByteBuffer into(length);
        const auto got = priority_.read(device, now_, offset, into.mutable_view(), [&](auto at, MutableByteView piece) {
            EXPECT_EQ(++transfers_, 1);
            sizes.push_back(piece.size());
            const std::size_t count = std::min<std::size_t>(piece.size(), file_.size() - at);
            std::memcpy(piece.data(), file_.data() + at, count);
            --transfers_;
            return Result<std::size_t>{count};
        });
        EXPECT_EQ(*got, std::min<std::size_t>(length, file_.size() - offset));
        EXPECT_EQ(std::memcmp(into.data(), file_.data() + offset, *got), 0);
        return sizes;
    }

    std::vector<std::byte> file_ = std::vector<std::byte>(4 * kPiece);
    CommitPriority priority_;
    CommitPriority::Time now_{};
    std::atomic<int> transfers_ = 0;
};

TEST_F(CommitPriorityTest, CutsLargeReadsOnlyWhileSmallCommitsUseTheSameDevice) {
    EXPECT_EQ(read(0, 2 * kPiece), Sizes{2 * kPiece});
    commit(kFast);
    EXPECT_EQ(read(4096, 2 * kPiece + 8192), (Sizes{kPiece, kPiece, 8192}));
    EXPECT_EQ(read(0, 2 * kPiece + 4096), (Sizes{kPiece, kPiece + 4096}));
    EXPECT_EQ(read(0, 2 * kPiece, kDevice + 1), Sizes{2 * kPiece});
    now_ += CommitPriority::kAfterCommit;
    commit(kFast, 2 * kPiece);
    EXPECT_EQ(read(0, 2 * kPiece), Sizes{2 * kPiece});
}

TEST_F(CommitPriorityTest, SlowCommitsCountOnlyOnADeviceThatHasBeenFast) {
    commit(kSlow);
    EXPECT_EQ(read(0, 2 * kPiece), Sizes{2 * kPiece});
    commit(kFast);
    now_ += CommitPriority::kAfterCommit;
    commit(kSlow);
    EXPECT_EQ(read(0, 2 * kPiece), (Sizes{kPiece, kPiece}));
    now_ += CommitPriority::kFastFor;
    commit(kSlow);
    EXPECT_EQ(read(0, 2 * kPiece), Sizes{2 * kPiece});
}

TEST_F(CommitPriorityTest, StopsAtTheEndOfTheFileAndAtAnError) {
    commit(kFast);
    EXPECT_EQ(read(3 * kPiece, 4 * kPiece), (Sizes{kPiece, kPiece}));
    EXPECT_EQ(read(4 * kPiece - 100, 4 * kPiece), Sizes{kPiece});
    ByteBuffer into(2 * kPiece);
    const auto failed = priority_.read(kDevice, now_, 0, into.mutable_view(), [](auto at, MutableByteView piece) {
        return at == 0 ? Result<std::size_t>{piece.size()} : Result<std::size_t>{Error{ErrorCode::kIo, "bad block"}};
    });
    EXPECT_TRUE(failed.error().is(ErrorCode::kIo));
}

TEST_F(CommitPriorityTest, TransfersOnePieceAtATime) {
    commit(kFast);
    const auto read_often = [this](std::uint64_t offset) {
        for (int i = 0; i < 10; ++i) read(offset, 3 * kPiece);
    };
    std::thread other{read_often, 4096};
    read_often(0);
    other.join();
}

}  // namespace
}  // namespace millrace
