// SPDX-License-Identifier: Apache-2.0
//
// Tests broken pipes and special files. No test here may save to a real device.
#include <gtest/gtest.h>

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <string>
#include <thread>

#include "cli/render/event_printer.h"
#include "cli/render/saved_file.h"
#include "common/wire/event.h"
#include "server/os/files.h"
#include "server/os/output.h"
#include "server/os/signals.h"

namespace millrace::cli {
namespace {

struct Pipe {
    Pipe() {
        std::array<int, 2> ends{};
        EXPECT_EQ(::pipe2(ends.data(), O_CLOEXEC), 0);
        read = Descriptor{ends[0]};
        write = Descriptor{ends[1]};
    }
    Descriptor read;
    Descriptor write;
};

TEST(Output, KnowsWhenNobodyReadsAnyMore) {
    ignore_broken_pipes();
    Pipe pipe;
    Output output{pipe.write.number()};
    EXPECT_FALSE(output.closed());
    EXPECT_TRUE(output.write("text").result.ok());
    EXPECT_TRUE(output.sync().ok());
    pipe.read = Descriptor{};
    EXPECT_TRUE(output.closed());
    const Output::Written written = output.write("more");
    EXPECT_EQ(written.bytes, 0u);
    EXPECT_TRUE(written.result.error().is(ErrorCode::kClosed));
}

TEST(Output, LeavesTheDescriptorToOthersAsItWas) {
    Pipe pipe;
    const int before = ::fcntl(pipe.write.number(), F_GETFL);
    const Output output{pipe.write.number()};
    EXPECT_EQ(::fcntl(pipe.write.number(), F_GETFL), before);
}

class ReaderAt final : public EventReader {
public:
    Result<Next> next(std::chrono::milliseconds) override { return Next{}; }
    Position position() const override { return at; }
    void when_ready(Ready) override {}
    void interrupt() override {}
    ReaderStats stats() const override { return {}; }
    Result<std::int64_t> lag() override { return 0; }
    Position at{{"s", "t"}, {{SegmentId{0}, 0}, {SegmentId{1}, 5}}};
};

class SavedFileTest : public testing::Test {
protected:
    SavedFileTest() { std::filesystem::create_directory(directory); }
    ~SavedFileTest() override { std::filesystem::remove_all(directory); }

    std::string path(const std::string& name) const { return directory + "/" + name; }
    void save(const std::string& name, const std::string& contents) {
        auto file = SavedFile::open(path(name));
        ASSERT_TRUE(file.ok()) << file.error().detail();
        const auto saved = file->save(contents);
        EXPECT_TRUE(saved.ok()) << saved.error().detail();
    }
    std::string contents(const std::string& name) const {
        auto text = read_small_file(path(name));
        return text ? *text : text.error().detail();
    }
    std::size_t files() const {
        return static_cast<std::size_t>(std::distance(std::filesystem::directory_iterator{directory}, {}));
    }
    std::string why_not(const std::string& name) const {
        const auto file = SavedFile::open(path(name));
        return file ? "" : file.error().detail();
    }

    const std::string directory = testing::TempDir() + "/millrace-saved-" + std::to_string(::getpid());
};

TEST_F(SavedFileTest, IsReplacedWhollyAndKeepsItsRights) {
    save("new", "first\n");
    ASSERT_EQ(::chmod(path("new").c_str(), 0640), 0);
    save("new", "2\n");
    EXPECT_EQ(contents("new"), "2\n");
    struct stat about{};
    ASSERT_EQ(::stat(path("new").c_str(), &about), 0);
    EXPECT_EQ(about.st_mode & 07777, 0640u);
    EXPECT_EQ(files(), 1u);
}

TEST_F(SavedFileTest, IsWhatALinkLeadsTo) {
    std::filesystem::create_directory(path("far"));
    save("far/target", "old\n");
    std::filesystem::create_symlink("far/near", path("link"));
    std::filesystem::create_symlink("target", path("far/near"));
    save("link", "new\n");
    EXPECT_EQ(contents("far/target"), "new\n");
    EXPECT_TRUE(std::filesystem::is_symlink(path("link")) && std::filesystem::is_symlink(path("far/near")));
    // A link whose target does not exist yet.
    std::filesystem::create_symlink(path("far/later"), path("early"));
    save("early", "made\n");
    EXPECT_EQ(contents("far/later"), "made\n");
}

TEST_F(SavedFileTest, KeepsItsOtherNames) {
    save("one", "a longer line\n");
    std::filesystem::create_hard_link(path("one"), path("other"));
    save("one", "short\n");
    EXPECT_EQ(contents("other"), "short\n");
    EXPECT_EQ(files(), 2u);
}

TEST_F(SavedFileTest, StaysAPipeWhenItIsOne) {
    ASSERT_EQ(::mkfifo(path("fifo").c_str(), 0600), 0);
    EXPECT_NE(why_not("fifo").find("the pipe has no reader"), std::string::npos);
    const Descriptor reader{::open(path("fifo").c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC)};
    auto file = SavedFile::open(path("fifo"));
    ASSERT_TRUE(file.ok());
    EXPECT_TRUE(file->save("1\n").ok());
    EXPECT_TRUE(file->save("2\n").ok());
    std::array<char, 10> got{};
    EXPECT_EQ(::read(reader.number(), got.data(), got.size()), 4);
    EXPECT_EQ(std::string{got.data()}, "1\n2\n");
    EXPECT_TRUE(std::filesystem::is_fifo(path("fifo")));
}

TEST_F(SavedFileTest, SaysAtOnceWhatCannotBeWritten) {
    EXPECT_NE(why_not("").find("is a directory"), std::string::npos);
    EXPECT_NE(why_not("nowhere/file").find("No such file or directory"), std::string::npos);
    std::filesystem::create_symlink("round", path("round"));
    EXPECT_NE(why_not("round").find("symbolic links"), std::string::npos);
    std::filesystem::create_symlink("nowhere/file", path("dangling"));
    EXPECT_NE(why_not("dangling").find("No such file or directory"), std::string::npos);
    EXPECT_EQ(files(), 2u);
    save("old", "as it was\n");
    EXPECT_EQ(why_not("old"), "");
    EXPECT_EQ(contents("old"), "as it was\n");
}

TEST_F(SavedFileTest, HasThePositionOfWhatAPipeTook) {
    ignore_broken_pipes();
    Pipe pipe;
    const int capacity = ::fcntl(pipe.write.number(), F_SETPIPE_SZ, 4096);
    ASSERT_GT(capacity, 0);
    std::thread reads_nothing{[&pipe, capacity] {
        int filled = 0;
        while (::ioctl(pipe.read.number(), FIONREAD, &filled) == 0 && filled < capacity) std::this_thread::yield();
        pipe.read = Descriptor{};
    }};
    Output output{pipe.write.number()};
    ReaderAt reader;
    auto file = SavedFile::open(path("position"));
    ASSERT_TRUE(file.ok());
    EventPrinter printer{EventFormat::kLines, output, save_in(std::move(*file)), reader};
    constexpr std::int64_t kPayload = 99;
    constexpr auto kFramed = static_cast<std::int64_t>(wire::kEventHeaderBytes) + kPayload;
    const Bytes payload = Bytes::copy_of(std::string(kPayload, 'x'));
    for (int i = 0; i < 1000; ++i) {
        reader.at.offsets[SegmentId{0}] = (i + 1) * kFramed;
        ASSERT_TRUE(printer.print({payload, SegmentId{0}, i * kFramed}).ok());
    }
    const auto flushed = printer.flush();
    reads_nothing.join();
    ASSERT_FALSE(flushed.ok());
    EXPECT_TRUE(flushed.error().is(ErrorCode::kClosed));
    EXPECT_TRUE(printer.save().ok());
    const std::int64_t whole = capacity / (kPayload + 1);
    EXPECT_EQ(contents("position"), "s/t:0.0@" + std::to_string(whole * kFramed) + ",0.1@5\n");
}

}  // namespace
}  // namespace millrace::cli
