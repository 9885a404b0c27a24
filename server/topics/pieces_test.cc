// SPDX-License-Identifier: Apache-2.0
//
// Produce and Fetch on a partition that the controller splits and merges.
#include "common/kafka/batch_builder.h"
#include "controller/segments/wire_segments.h"
#include "controller/service/protocol.h"
#include "proto/controller/methods.h"
#include "server/kafka/testing/rig/port_fixture.h"

namespace millrace::kafka::testing {
namespace {

namespace pb = controller::service::pb;

class KafkaPieces : public PortTest {
protected:
    KafkaPieces() {
        start();
        client_ = &connect();
        EXPECT_EQ(create(*client_, "t").error_code, Code::kNone);
        info_.set_scope("kafka");
        info_.set_stream("t");
    }
    ~KafkaPieces() override {
        world_.run([this] { return stores_.close(); });
    }

    std::string ask(const std::string& method, const google::protobuf::Message& request) {
        return call_controller({proto::controller_method(method), request.SerializeAsString(), {}, {}}).value();
    }
    std::vector<std::int64_t> segments() {
        pb::SegmentRanges ranges;
        EXPECT_TRUE(ranges.ParseFromString(ask("getCurrentSegments", info_)));
        std::vector<std::int64_t> ids;
        for (const pb::SegmentRange& range : ranges.segmentranges()) ids.push_back(range.segmentid().segmentid());
        return ids;
    }
    void scale_to(std::size_t count) {
        pb::ScaleRequest request;
        *request.mutable_streaminfo() = info_;
        for (const std::int64_t id : segments()) request.add_sealedsegments(id);
        const std::vector<KeyRange> ranges = divide_partitions({KeyRange{}}, count).value();
        for (const KeyRange& range : ranges) {
            auto& one = *request.add_newkeyranges();
            one.set_start(range.low);
            one.set_end(range.high);
        }
        ask("scale", request);
        world_.run_for(1s);
        ASSERT_EQ(segments().size(), count);
    }
    // The next batch of an idempotent producer.
    Bytes next_batch(Compression compression, std::size_t padding = 0) {
        ByteBuffer bytes;
        BatchBuilder builder{bytes,
                             {.compression = compression,
                              .producer_id = 1,
                              .producer_epoch = 0,
                              .base_sequence = static_cast<std::int32_t>(written_.size())}};
        for (int i = 0; i < 50; ++i) {
            written_.push_back(std::to_string(written_.size()) + std::string(padding, '.'));
            builder.append(1000, as_bytes("key" + std::to_string(i)), as_bytes(written_.back()));
        }
        builder.finish();
        return Bytes{std::move(bytes)};
    }

    Client* client_ = nullptr;
    pb::StreamInfo info_;
    Values written_;
    controller::segments::WireSegments stores_{client_node_.runtime(), {"server", 12345}};
};

TEST_P(KafkaPieces, AProducerAndAConsumerNoticeNoScale) {
    Bytes last = next_batch(Compression::kNone);
    EXPECT_EQ(produce(*client_, "t", last).base_offset, 0);
    for (const std::size_t count : {4u, 3u, 1u, 2u}) {
        scale_to(count);
        EXPECT_EQ(produce(*client_, "t", last).base_offset, std::ssize(written_) - 50) << "a retry";
        // The first batch meets an old layout, the others travel behind it, and the last one expands on the pool.
        const std::int64_t first = std::ssize(written_);
        client_->send(produce_request("t", 0, next_batch(Compression::kNone)));
        client_->send(produce_request("t", 0, next_batch(Compression::kZstd, 100)));
        client_->send(produce_request("t", 0, last = next_batch(Compression::kLz4, count == 3 ? 25'000 : 0)));
        for (const std::int64_t delta : {0, 50, 100}) EXPECT_EQ(acknowledgement(*client_).base_offset, first + delta);
        for (const std::int64_t id : segments()) {
            const std::string name = segment_name({"kafka", "t"}, SegmentId{id});
            EXPECT_GT(world_.run([&] { return stores_.length(name, Deadline::never()); }).value(), 0) << name;
        }
    }
    EXPECT_TRUE(read_all(*client_, "t") == written_);
}

INSTANTIATE_TEST_SUITE_P(Loops, KafkaPieces, ::testing::Values(1, 3));

}  // namespace
}  // namespace millrace::kafka::testing
