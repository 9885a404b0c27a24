// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/one_stream.h"

namespace millrace {
namespace {

class ByteStreams : public testing::OneStream {
protected:
    std::string read(std::size_t size) {
        std::string bytes;
        while (bytes.size() < size) {
            const auto next = reader_->read(size - bytes.size(), kMaxWait);
            if (!next) return next.error().to_string();
            if (next->outcome != ByteReader::Outcome::kBytes) break;
            bytes += as_text(next->bytes);
        }
        return bytes;
    }

    std::unique_ptr<ByteWriter> writer_ = client_->create_byte_writer(stream_).value();
    std::unique_ptr<ByteReader> reader_ = client_->create_byte_reader(stream_).value();
};

TEST_F(ByteStreams, WriteSeekTruncateSeal) {
    EXPECT_EQ(reader_->read(1, std::chrono::milliseconds{1})->outcome, ByteReader::Outcome::kTimedOut);
    std::string bytes;
    for (int i = 0; bytes.size() < 9'000'000; ++i) bytes += std::to_string(i);
    ASSERT_TRUE(writer_->write(bytes));
    EXPECT_TRUE(read(bytes.size()) == bytes);
    for (const int offset : {5, 100, 50, 8'000'000}) {
        ASSERT_TRUE(reader_->seek(offset));
        EXPECT_EQ(read(20), bytes.substr(offset, 20));
    }
    EXPECT_TRUE(fails(reader_->seek(writer_->offset() + 1), ErrorCode::kInvalidArgument));
    EXPECT_TRUE(fails(writer_->truncate(writer_->offset() + 1), ErrorCode::kInvalidArgument));

    ASSERT_TRUE(writer_->truncate(1001));
    ASSERT_TRUE(writer_->truncate(7));
    EXPECT_EQ(*reader_->bounds(), (ByteBounds{1001, writer_->offset()}));
    ASSERT_TRUE(reader_->seek(1000));
    EXPECT_TRUE(fails(reader_->read(1, kMaxWait), ErrorCode::kTruncated));

    ASSERT_TRUE(writer_->seal());
    EXPECT_TRUE(fails(client_->create_byte_writer(stream_), ErrorCode::kSealed));
    reader_ = client_->create_byte_reader(stream_).value();
    EXPECT_TRUE(read(bytes.size()) == bytes.substr(1001));
    EXPECT_EQ(reader_->read(1, {})->outcome, ByteReader::Outcome::kEndOfStream);
}

TEST_F(ByteStreams, ASecondWriterStopsTheFirst) {
    const auto second = client_->create_byte_writer(stream_).value();
    ASSERT_TRUE(second->write("second") && second->flush() && writer_->write("first"));
    EXPECT_TRUE(fails(writer_->flush(), ErrorCode::kVersionMismatch));
    EXPECT_TRUE(fails(writer_->write("more"), ErrorCode::kVersionMismatch));
    ASSERT_TRUE(second->seal());
    EXPECT_EQ(read(100), "second");
}

TEST_F(ByteStreams, SurviveARestartAndCloseWithoutAServer) {
    ASSERT_TRUE(writer_->write("before"));
    EXPECT_EQ(read(6), "before");
    cluster_.stop();
    ASSERT_TRUE(writer_->write("during"));
    cluster_.start();
    EXPECT_EQ(read(6), "during");
    cluster_.stop();
    ASSERT_TRUE(writer_->write("abandoned"));
    writer_->abandon();
    EXPECT_TRUE(fails(writer_->flush(), ErrorCode::kClosed));
}

TEST_F(ByteStreams, GetTheBytesOfAWriterThatIsDestroyed) {
    const std::string bytes(5'000'000, 'x');
    ASSERT_TRUE(writer_->write(bytes));
    writer_.reset();
    EXPECT_EQ(reader_->bounds()->tail, std::ssize(bytes));
}

TEST_F(ByteStreams, GiveUpAfterTheRetryTimeout) {
    const auto client = Client::create({cluster_.controller(), kMaxWait, std::chrono::milliseconds{50}}).value();
    const auto writer = client->create_byte_writer(stream_).value();
    const auto reader = client->create_byte_reader(stream_).value();
    cluster_.stop();
    ASSERT_TRUE(writer->write("x"));
    EXPECT_TRUE(fails(writer->flush(), ErrorCode::kUnavailable));
    EXPECT_TRUE(fails(reader->read(1, kMaxWait), ErrorCode::kUnavailable));
}

TEST_F(ByteStreams, LeaveARecreatedStreamAlone) {
    recreate();
    EXPECT_TRUE(fails(writer_->seal(), ErrorCode::kNotFound));
    EXPECT_TRUE(fails(reader_->read(1, kMaxWait), ErrorCode::kNotFound));
    EXPECT_TRUE(client_->create_byte_writer(stream_));
    recreate({.min_segments = 2});
    EXPECT_TRUE(fails(client_->create_byte_reader(stream_), ErrorCode::kFailedPrecondition));
    recreate({.scaling = {ScalingPolicy::By::kKibibytes, 100, 2}});
    EXPECT_TRUE(fails(client_->create_byte_writer(stream_), ErrorCode::kFailedPrecondition));
}

TEST_F(ByteStreams, RefuseATopic) {
    ASSERT_TRUE(client_->streams().create_topic(stream_.scope, "a_b", {}).value());
    EXPECT_TRUE(fails(client_->create_byte_writer({stream_.scope, "a.b"}), ErrorCode::kFailedPrecondition));
}

}  // namespace
}  // namespace millrace
