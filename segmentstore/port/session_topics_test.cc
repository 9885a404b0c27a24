// SPDX-License-Identifier: Apache-2.0
//
// The requests of stream clients and controllers on a topic's segment.
#include "common/model/copy.h"
#include "segmentstore/port/testing/session_fixture.h"
#include "segmentstore/topics/testing/test_records.h"

namespace millrace::segmentstore {
namespace {

using ::testing::HasSubstr;
using topics::as_events;
using topics::TestRecords;

class SessionTopicsTest : public SessionTest {
protected:
    static wire::CreatePartitionSegment creation(const PartitionSettings& settings = {}) {
        return {kRequest, kSegment, "", 0, topics::test_partition(settings)};
    }
    void create_topic(const PartitionSettings& settings = {}) {
        send(client_, creation(settings));
        (void)take_one<wire::SegmentCreated>(client_);
    }
    void produce(const TestRecords& records) {
        const auto batch = topics::as_batch(records, kafka::Compression::kGzip);
        ASSERT_EQ(container_->topics().produce(kSegment, batch).status, container::Status::kOk);
        settle();
    }
    wire::StreamSegmentInfo info() {
        send(client_, wire::GetStreamSegmentInfo{kRequest, kSegment, ""});
        return take_one<wire::StreamSegmentInfo>(client_);
    }
    std::string read_from(std::int64_t position) {
        send(client_, read(position));
        return std::string{as_text(take_one<wire::SegmentRead>(client_).data.view())};
    }
    static wire::TruncateSegment truncation(std::int64_t position, std::string segment = kSegment) {
        wire::TruncateSegment message;
        message.request_id = kRequest;
        message.segment = std::move(segment);
        message.truncation_offset = position;
        return message;
    }
    static wire::ConditionalAppend conditional(std::int64_t number, std::int64_t expected, std::string_view event) {
        return {kWriter, number, expected, Bytes::copy_of(event), kRequest};
    }

    const TestRecords records_{{"a", "first"}, {"b", std::nullopt}, {"c", "third"}};
    const std::string events_ = as_events(records_);
    const std::string one_ = as_events(TestRecords{{.value = "one"}});
    Connected& client_ = connect();
};

TEST_F(SessionTopicsTest, AnswersReadRecordsAlsoAfterAWait) {
    create_topic();
    ByteBuffer request;
    wire::encode_with_suffix(read(0), wire::read_suffix(wire::ReadForm::kRecords).view(), request);
    client_.peer->arrive(request.view());
    EXPECT_TRUE(taken(client_).empty());
    produce(records_);
    EXPECT_EQ(as_text(take_one<wire::SegmentRead>(client_).data), topics::as_record_frames(records_));
    client_.peer->arrive(request.view());
    EXPECT_EQ(as_text(take_one<wire::SegmentRead>(client_).data), topics::as_record_frames(records_));
    EXPECT_EQ(read_from(0), events_);
}

TEST_F(SessionTopicsTest, AFilterGivesAKeysRecordsAtTheirPositions) {
    create_topic();
    set_up(client_);
    const std::vector<std::optional<std::string>> keys{"a", "\xff\x80", "", std::nullopt, "b"};
    TestRecords all;
    for (std::size_t round = 0; round < 6; ++round) {
        TestRecords some;
        for (std::size_t i = 0; i < 11; ++i)
            some.push_back({keys[(i * i + round) % 5], std::string(i == round ? 40'000 : i * 7, 'v'), 5});
        if (round % 2 == 0) produce(some);
        if (round % 2 == 1) send(client_, append(std::ssize(all), topics::as_record_frames(some)));
        (void)taken(client_);
        all.insert(all.end(), some.begin(), some.end());
    }
    const std::int64_t end = std::ssize(as_events(all));
    const auto fetch = [&](std::int64_t position, std::int32_t length, const wire::RecordFilter* filter) {
        ByteBuffer request;
        wire::encode_with_suffix(read(position, length), wire::read_suffix(wire::ReadForm::kRecords, filter), request);
        client_.peer->arrive(request.view());
        return take_one<wire::SegmentRead>(client_).data;
    };
    for (const std::string key : {"a", "\xff\x80", "", "absent"}) {
        const auto filter = wire::RecordFilter::of_key(key);
        std::map<std::int64_t, std::string> wanted;
        for (auto one = all.begin(); one != all.end(); ++one) {
            if (one->key.value_or("") == key)
                wanted[std::ssize(as_events({all.begin(), one}))] = topics::as_record_frames({*one});
        }
        for (const std::int32_t length : {8, 100, 30'000, 1 << 20}) {
            std::map<std::int64_t, std::string> found;
            for (std::int64_t position = 0; position < end;) {
                std::string reply{as_text(fetch(position, length, &filter))};
                ASSERT_FALSE(reply.empty());
                for (std::size_t at = 0; at < reply.size();) {
                    if (wire::is_gap(as_bytes(reply).subspan(at))) {
                        position += wire::gap_positions(as_bytes(reply).subspan(at));
                        at += wire::kGapFrameBytes;
                        continue;
                    }
                    const wire::RecordHead head = wire::parse_record_head(as_bytes(reply).subspan(at)).value();
                    const std::size_t size = head.size + *head.value_bytes;
                    const std::int64_t next = position + 8 + std::int64_t(*head.value_bytes);
                    while (at == 0 && reply.size() < size) {
                        const auto missing = std::int32_t(size - reply.size());
                        reply += as_text(fetch(next - missing, missing, nullptr));
                    }
                    found[std::exchange(position, next)] = reply.substr(at, size);
                    at += size;
                }
            }
            EXPECT_TRUE(found == wanted) << key << " " << length;
        }
    }
    // A reader that breaks the rules harms no other.
    const auto filter = wire::RecordFilter::of_key("a");
    for (std::int64_t position = 1; position < 300; ++position) EXPECT_FALSE(fetch(position, 50, &filter).empty());
}

TEST_F(SessionTopicsTest, CreatesAndConfiguresAPartition) {
    const wire::UpdatePartition update{kRequest, kSegment, "", {.version = 1, .compacts = true}};
    send(client_, update);
    (void)take_one<wire::NoSuchSegment>(client_);
    create_topic();
    send(client_, creation());
    (void)take_one<wire::SegmentAlreadyExists>(client_);
    send(client_, update);
    (void)take_one<wire::SegmentPolicyUpdated>(client_);
    EXPECT_TRUE(container_->partitions().find(kSegment)->spec.settings.compacts);

    create_segment("s/plain/0.#epoch.0");
    send(client_, wire::UpdatePartition{kRequest, "s/plain/0.#epoch.0", "", {.version = 1}});
    EXPECT_THAT(take_one<wire::ErrorMessage>(client_).message, HasSubstr("no partition"));
}

TEST_F(SessionTopicsTest, TheSealOfAScaleWaitsForAKafkaTransaction) {
    create_topic();
    container_->topics().begin_transaction(kSegment, {1, 0, 1}, 60'000);
    wire::CreatePartitionSegment successor = creation();
    successor.segment = segment_name(parse_segment_name(kSegment)->stream, SegmentId::of(1, StreamEpoch{1}));
    send(client_, successor);
    (void)take_one<wire::SegmentCreated>(client_);
    wire::SealSegment seal;
    seal.request_id = kRequest;
    seal.segment = kSegment;
    send(client_, seal);
    EXPECT_FALSE(info().is_sealed) << "later requests pass the seal";
    world_.run_for(11s);
    EXPECT_EQ(take_one<wire::ErrorMessage>(client_).error_code, wire::kSealWaits);
    send(client_, seal);
    EXPECT_TRUE(taken(client_).empty());
    container_->topics().end_transaction(kSegment, {1, 0, 1}, true);
    world_.run_for(100ms);
    (void)take_one<wire::SegmentSealed>(client_);
}

TEST_F(SessionTopicsTest, AMirrorAppendsAtItsOwnOffsetsAndRaisesTheStart) {
    wire::CreatePartitionSegment copy = creation();
    copy.scale_type = kCopyScaleType;
    send(client_, copy);
    (void)take_one<wire::SegmentCreated>(client_);
    ByteBuffer batch;
    batch.append(topics::as_batch(records_).bytes);
    kafka::set_base_offset(batch.mutable_view(), 100);
    const auto ask = [&](std::int64_t expected_end, std::int64_t new_start, ByteView batches) {
        send(client_,
             wire::CopyBatches{kRequest, kSegment, "", expected_end, 110, new_start, "note", Bytes::copy_of(batches)});
    };
    const auto reply = [this] {
        return wire::decode_batches_copied(from_hex(taken_hex(client_).substr(16)).view()).value();
    };
    ask(0, 0, batch.view().first(batch.size() - 1));
    EXPECT_THAT(take_one<wire::ErrorMessage>(client_).message, HasSubstr("damaged"));
    ask(0, 0, batch.view());
    EXPECT_EQ(reply(), (wire::BatchesCopied{kRequest, true, 0, 110, "note"}));
    ask(0, 0, batch.view());
    EXPECT_EQ(reply(), (wire::BatchesCopied{kRequest, false, 0, 110, "note"}));
    ask(110, 102, {});
    EXPECT_EQ(reply(), (wire::BatchesCopied{kRequest, true, 102, 110, "note"}));
    EXPECT_EQ(read_from(info().start_offset), as_events(std::span{records_}.last(1)));
}

// The token "user" may change any segment, and only "node" covers everything.
struct TwoTokens final : TokenVerifier {
    struct Holder final : Principal {
        bool may(Permission, std::string_view segment) const override { return node || !segment.empty(); }
        WallTime expires() const override { return WallTime{1'000'000h}; }
        bool is_node() const override { return node; }
        std::string_view user() const override { return "somebody"; }
        bool node = false;
    };
    Result<std::shared_ptr<const Principal>> verify(std::string_view token) const override {
        const auto holder = std::make_shared<Holder>();
        holder->node = token == "node";
        return std::shared_ptr<const Principal>{holder};
    }
};

TEST_F(SessionTopicsTest, AUserWhoMayWriteCannotCreateOrConfigureAPartition) {
    end_connections();
    const TwoTokens tokens;
    options_.tokens = &tokens;
    Connected& client = connect();
    wire::CreatePartitionSegment create = creation();
    create.delegation_token = "user";
    send(client, create);
    (void)take_one<wire::AuthTokenCheckFailed>(client);
    create.delegation_token = "node";
    send(client, create);
    (void)take_one<wire::SegmentCreated>(client);
    send(client, wire::UpdatePartition{kRequest, kSegment, "user", {.version = 1, .compacts = true}});
    (void)take_one<wire::AuthTokenCheckFailed>(client);
    EXPECT_FALSE(container_->partitions().find(kSegment)->spec.settings.compacts);
    end_connections();
}

TEST_F(SessionTopicsTest, AppendsAndReadsUseEventPositions) {
    create_topic();
    produce(records_);
    set_up(client_);
    send(client_, append(1, one_));
    const std::int64_t length = std::ssize(events_ + one_);
    EXPECT_EQ(take_one<wire::DataAppended>(client_).current_segment_write_offset, length);
    send(client_, conditional(2, length + 1, one_));
    (void)take_one<wire::ConditionalCheckFailed>(client_);
    send(client_, conditional(2, length, one_));
    (void)take_one<wire::DataAppended>(client_);
    const std::string all = events_ + one_ + one_;
    EXPECT_EQ(info().write_offset, std::ssize(all));
    for (std::size_t from = 0; from < all.size(); ++from)
        EXPECT_EQ(read_from(static_cast<std::int64_t>(from)), all.substr(from));
}

TEST_F(SessionTopicsTest, AWaitingReadGetsBatchesAndTheSeal) {
    create_topic();
    send(client_, read(0), read(std::ssize(events_)));
    EXPECT_TRUE(taken(client_).empty());
    produce(records_);
    const auto reply = take_one<wire::SegmentRead>(client_);
    EXPECT_EQ(as_text(reply.data.view()), events_);
    EXPECT_TRUE(reply.at_tail);
    (void)container_->seal(kSegment);
    (void)take_one<wire::SegmentIsSealed>(client_);
    send(client_, read(std::ssize(events_)));
    EXPECT_TRUE(take_one<wire::SegmentRead>(client_).end_of_segment);
}

TEST_F(SessionTopicsTest, TruncatesInsideABatchAndNeverInsideARecord) {
    create_topic();
    produce(records_);
    const std::int64_t second = std::ssize(as_events(std::span{records_}.first(1)));
    send(client_, truncation(second - 2));
    (void)take_one<wire::SegmentTruncated>(client_);
    EXPECT_EQ(info().start_offset, second);
    EXPECT_EQ(container_->partitions().find(kSegment)->start.number(), 1);
    EXPECT_EQ(read_from(second), events_.substr(static_cast<std::size_t>(second)));
    send(client_, read(second - 1));
    EXPECT_EQ(take_one<wire::SegmentIsTruncated>(client_).start_offset, second);
    send(client_, truncation(std::ssize(events_) + 1));
    (void)take_one<wire::SegmentIsTruncated>(client_);

    // The position lies in a batch that has not committed yet.
    log_.hold(true);
    produce(records_);
    send(client_, truncation(std::ssize(events_) + second));
    EXPECT_TRUE(taken(client_).empty());
    log_.hold(false);
    (void)take_one<wire::SegmentTruncated>(client_);
    EXPECT_EQ(container_->partitions().find(kSegment)->start.number(), 4);
}

TEST_F(SessionTopicsTest, ATruncationAtADamagedBatchStopsAtTheMarkBefore) {
    create_topic();
    produce(records_);
    world_.run_for(2h);
    container::CheckedBatch batch = topics::as_batch(records_, kafka::Compression::kGzip);
    std::string damaged{as_text(batch.bytes.view())};
    damaged[kafka::kBatchHeaderBytes] ^= 1;
    batch.bytes = Bytes::copy_of(damaged);
    (void)container_->topics().produce(kSegment, batch);
    send(client_, truncation(std::ssize(events_) + 1));
    (void)take_one<wire::SegmentTruncated>(client_);
    EXPECT_EQ(info().start_offset, std::ssize(events_));
    EXPECT_THAT(bad_reads_, ::testing::ElementsAre(HasSubstr("stops at an earlier record")));
}

TEST_F(SessionTopicsTest, CommitsTransactionsAndLargeEvents) {
    create_topic();
    produce(records_);
    const std::string transaction = kSegment + std::string{"#transaction."} + std::string(32, 'a');
    create_segment(transaction);
    send(client_, setup(kOther, transaction), append(1, one_ + one_, kOther));
    EXPECT_EQ(taken(client_).size(), 2u);
    send(client_, truncation(std::ssize(one_), transaction));
    EXPECT_THAT(take_one<wire::ErrorMessage>(client_).message, HasSubstr("cannot be truncated"));
    send(client_, wire::MergeSegments{kRequest, kSegment, transaction, "", {}});
    EXPECT_EQ(take_one<wire::SegmentsMerged>(client_).new_target_write_offset, std::ssize(events_ + one_ + one_));

    send(client_, wire::CreateTransientSegment{kRequest, kWriter, kSegment, ""});
    const std::string transient = take_one<wire::SegmentCreated>(client_).segment;
    send(client_, setup(kWriter, transient), append(1, one_.substr(0, 5)));
    EXPECT_EQ(taken(client_).size(), 2u);
    send(client_, append(2, one_.substr(5)));
    (void)take_one<wire::DataAppended>(client_);
    send(client_, wire::MergeSegments{kRequest, kSegment, transient, "", {}});
    (void)take_one<wire::SegmentsMerged>(client_);
    EXPECT_EQ(read_from(0), events_ + one_ + one_ + one_);
    EXPECT_EQ(container_->partitions().find(kSegment)->end.number(), 6);
}

TEST_F(SessionTopicsTest, RefusesOtherBytesWithWrongHostAndThenFailsTheSetUp) {
    create_topic();
    set_up(client_);
    send(client_, append(1, one_));
    (void)take_one<wire::DataAppended>(client_);
    send(client_, append(2, "a byte stream"));
    EXPECT_THAT(take_one<wire::WrongHost>(client_).server_stack_trace, HasSubstr("whole events"));
    send(client_, append(3, one_), setup());
    world_.run_for(2s);
    EXPECT_THAT(take_one<wire::ErrorMessage>(client_).message, HasSubstr("not whole events"));
    EXPECT_EQ(read_from(0), one_);
    set_up(client_, kOther);
}

TEST_F(SessionTopicsTest, ACompactedTopicRefusesAConditionalAppendAtOnce) {
    create_topic({.compacts = true});
    set_up(client_);
    send(client_, conditional(1, 0, one_));
    EXPECT_THAT(take_one<wire::ErrorMessage>(client_).message, HasSubstr("needs a key"));
    EXPECT_EQ(info().write_offset, 0);
}

}  // namespace
}  // namespace millrace::segmentstore
