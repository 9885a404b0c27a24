// SPDX-License-Identifier: Apache-2.0
#include <gmock/gmock.h>

#include "controller/testing/cluster.h"

namespace millrace::controller {
namespace {

class WriterNotes : public ::testing::Test {
protected:
    void SetUp() override {
        cluster_.make_scope("s");
        cluster_.create(name_, 2);
    }
    Result<pb::TimestampResponse> note(const std::string& writer, std::int64_t time, const Cluster::Offsets& at) {
        pb::TimestampFromWriter request;
        request.set_writer(writer);
        request.set_timestamp(time);
        *request.mutable_position() = Cluster::cut(name_, at);
        return cluster_.call(&service::Service::note_timestamp, request);
    }
    pb::RemoveWriterResponse::Status remove(const std::string& writer) {
        pb::RemoveWriterRequest request;
        request.set_writer(writer);
        *request.mutable_stream() = Cluster::info(name_);
        return cluster_.ask(&service::Service::remove_writer, request).result();
    }

    Cluster cluster_;
    const StreamName name_{"s", "t"};
};

TEST_F(WriterNotes, NeverGoBack) {
    const std::string writer = "any/../text \xc3\xa4";
    EXPECT_EQ(remove(writer), pb::RemoveWriterResponse::UNKNOWN_WRITER);
    EXPECT_EQ(note(writer, 10, {{0, 100}})->result(), pb::TimestampResponse::SUCCESS);
    cluster_.restart();
    EXPECT_EQ(note(writer, 10, {{0, 100}})->result(), pb::TimestampResponse::SUCCESS);
    EXPECT_EQ(note(writer, 9, {{0, 100}})->result(), pb::TimestampResponse::INVALID_TIME);
    EXPECT_EQ(note(writer, 11, {{0, 99}})->result(), pb::TimestampResponse::INVALID_POSITION);
    EXPECT_EQ(note(writer, 11, {{std::int64_t{7} << 32, 0}})->result(), pb::TimestampResponse::INVALID_POSITION);
    EXPECT_EQ(note(writer, 11, {{0, -1}, {1, 5}})->result(), pb::TimestampResponse::SUCCESS);
    EXPECT_EQ(remove(writer), pb::RemoveWriterResponse::SUCCESS);

    cluster_.seal(name_);
    cluster_.remove(name_);
    EXPECT_EQ(note(writer, 1, {}).error().code(), ErrorCode::kNotFound);
    EXPECT_EQ(remove(writer), pb::RemoveWriterResponse::STREAM_DOES_NOT_EXIST);
    cluster_.create(name_, 1);
    EXPECT_EQ(note(writer, 1, {})->result(), pb::TimestampResponse::SUCCESS);
}

TEST_F(WriterNotes, HaveALimit) {
    for (int i = 0; i < 1000; ++i) ASSERT_TRUE(note(std::to_string(i), 1, {}).ok());
    EXPECT_THAT(note("one more", 1, {}).error().detail(), ::testing::HasSubstr("already has 1000 writers"));
    EXPECT_TRUE(note("5", 2, {}).ok());
}

}  // namespace
}  // namespace millrace::controller
