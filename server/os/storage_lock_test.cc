// SPDX-License-Identifier: Apache-2.0
#include "server/os/storage_lock.h"
#include "server/os/files.h"

#include <gtest/gtest.h>

#include <fcntl.h>

#include <filesystem>
#include <fstream>
#include <string>

namespace millrace {
namespace {

// Locks the directory as a server does.
Descriptor lock_data_directory(const std::filesystem::path& directory) {
    Descriptor file{::open((directory / "LOCK").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644)};
    struct flock whole{};
    whole.l_type = F_WRLCK;
    whole.l_whence = SEEK_SET;
    EXPECT_EQ(::fcntl(file.number(), F_OFD_SETLK, &whole), 0);
    return file;
}

TEST(StorageLock, KeepsOtherServersAwayAndNotTheSameOneUnderAnotherPath) {
    const std::filesystem::path root = std::filesystem::path{testing::TempDir()} / "storage-lock-test";
    std::filesystem::remove_all(root);
    for (const char* name : {"storage", "one", "mounted", "other"}) std::filesystem::create_directories(root / name);
    std::ofstream{root / "storage/STORAGE"} << "mark";
    const auto claim = [&root](const char* data) { return claim_storage(root / "storage", root / data); };

    const Descriptor one = lock_data_directory(root / "one");
    ASSERT_TRUE(claim("one").ok());
    const Descriptor other = lock_data_directory(root / "other");
    const Result<void> refused = claim("other");
    ASSERT_FALSE(refused.ok());
    EXPECT_TRUE(refused.error().is(ErrorCode::kInUse));
    // A bind mount of the first directory shows the same lock.
    std::filesystem::create_hard_link(root / "one/LOCK", root / "mounted/LOCK");
    const Result<void> mounted = claim("mounted");
    EXPECT_TRUE(mounted.ok()) << mounted.error().detail();

    // A copy of the storage can be claimed, and so can one whose OWNER file is damaged.
    const auto claim_copy = [&root] { return claim_storage(root / "copy", root / "other"); };
    std::filesystem::copy(root / "storage", root / "copy");
    EXPECT_TRUE(claim_copy().ok());
    ASSERT_TRUE(claim("one").ok());
    ASSERT_FALSE(claim("other").ok());
    std::filesystem::resize_file(root / "storage/OWNER", std::filesystem::file_size(root / "storage/OWNER") - 2);
    EXPECT_TRUE(claim("other").ok());
    std::filesystem::remove_all(root);
}

}  // namespace
}  // namespace millrace
