// SPDX-License-Identifier: Apache-2.0
//
// A program that uses everything in the public headers of release 0627034d. It must compile, link and run with each
// later release, so never change it.
//
// Five forms catch five kinds of break:
//   - The fakes override every virtual function of the release. A function that is gone or has other parameters fails
//     at `override`, and a new pure virtual function makes its fake abstract.
//   - A class named Plain... overrides only the functions that it must, so it becomes abstract if another loses its
//   body.
//   - Calls through the interfaces pass arguments as users write them, so a new overload must not make them ambiguous.
//   - Designated initialisers name all members of a struct in the released order.
//   - The fakes return or record their arguments, which shows the values of default arguments.
#include <chrono>
#include <coroutine>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <unordered_map>
#include <utility>
#include <vector>

#include <millrace/base/bytes.h>
#include <millrace/base/check.h>
#include <millrace/base/error.h>
#include <millrace/base/result.h>
#include <millrace/base/strong_id.h>
#include <millrace/batch.h>
#include <millrace/bookmark.h>
#include <millrace/byte_stream.h>
#include <millrace/client.h>
#include <millrace/event_reader.h>
#include <millrace/event_record.h>
#include <millrace/event_writer.h>
#include <millrace/model/ids.h>
#include <millrace/model/key_range.h>
#include <millrace/model/segment_name.h>
#include <millrace/profile.h>
#include <millrace/queue.h>
#include <millrace/reader_group.h>
#include <millrace/security.h>
#include <millrace/state_synchronizer.h>
#include <millrace/stream_config.h>
#include <millrace/stream_manager.h>
#include <millrace/table.h>
#include <millrace/transaction.h>

using namespace millrace;
using namespace std::chrono_literals;

namespace {

#define EXPECT(...)                                                                \
    do {                                                                           \
        if (!(__VA_ARGS__)) {                                                      \
            std::fprintf(stderr, "%s:%d: %s\n", __FILE__, __LINE__, #__VA_ARGS__); \
            std::exit(1);                                                          \
        }                                                                          \
    } while (false)

using Milliseconds = std::chrono::milliseconds;
using Time = std::chrono::system_clock::time_point;
using Names = std::vector<std::string>;

constexpr std::size_t kMebibyte = 1024 * 1024;
const StreamName kStream{"s", "t"};
const Position kPosition{kStream, {{SegmentId{7}, 17}}};
constexpr std::int64_t kLarge = std::int64_t{1} << 50;
const Error kUnused{ErrorCode::kInternal, "not called"};

template <class Expected, class Actual>
constexpr bool is(Actual&&) {
    return std::is_same_v<Expected, Actual&&>;
}

template <class T>
bool fails(const Result<T>& result, ErrorCode code) {
    return !result.ok() && result.error().is(code);
}

template <class... Interface>
constexpr bool kHaveVirtualDestructors = (std::has_virtual_destructor_v<Interface> && ...);
static_assert(kHaveVirtualDestructors<ByteWriter, ByteReader, GroupReader, GroupManager, SharedState, StateSynchronizer,
                                      Transaction, TransactionalWriter, TableIterator, Table, TableManager, EventWriter,
                                      EventReader, StreamManager, Client, Bookmark, BookmarkManager, Queue>);

// millrace/event_record.h
void use_records() {
    const EventRecord record{
        .key = "k", .value = std::nullopt, .headers = {{.name = "a", .value = "1"}, {"b"}}, .timestamp_ms = kLarge};
    EXPECT(record.key == "k" && !record.value && record.timestamp_ms == kLarge && kNoEventTimestamp == -1);
    EXPECT(record.headers[0] == EventHeader{"a", "1"} && !record.headers[1].value);
    const EventRecord empty;
    EXPECT(!empty.key && !empty.value && empty.headers.empty() && !empty.timestamp_ms);
    const Event event{.payload = {},
                      .segment = {},
                      .offset = 0,
                      .key = "k",
                      .headers = record.headers,
                      .timestamp_ms = kLarge,
                      .is_null = true};
    EXPECT(event.key == "k" && event.headers.size() == 2 && event.timestamp_ms == kLarge && event.is_null);
    const Event plain{};
    EXPECT(!plain.key && plain.headers.empty() && !plain.timestamp_ms && !plain.is_null);
}

// millrace/event_writer.h
static_assert(std::is_same_v<decltype(kMaxEventBytes), const std::size_t> && kMaxEventBytes >= 1024 * kMebibyte);
static_assert(std::is_same_v<EventWriter::Acknowledged, std::function<void(const Result<void>&)>>);

class PlainWriter : public EventWriter {
public:
    Result<void> write(std::string_view key, std::string_view payload, Acknowledged acknowledged) override {
        written = std::string{key} + "=" + std::string{payload};
        if (acknowledged) acknowledged(ok());
        return ok();
    }
    Result<void> write_unkeyed(std::string_view, Acknowledged) override { return ok(); }
    Result<bool> try_write(std::string_view, std::string_view, Acknowledged) override { return true; }
    Result<void> write_and_wait(std::string_view, std::string_view) override { return ok(); }
    Result<void> flush() override {
        ++flushes;
        return ok();
    }
    void flush(std::function<void(const Result<void>&)> flushed) override { flushed(ok()); }
    Result<void> close() override { return ok(); }
    Stats stats() const override { return {.acknowledged_events = 1, .outstanding_bytes = 2, .reconnects = 3}; }

    std::string written;
    int flushes = 0;
};
static_assert(!std::is_abstract_v<PlainWriter>);

class FakeWriter : public PlainWriter {
public:
    Result<void> note_time(std::int64_t) override { return ok(); }
    Result<void> write_record(const EventRecord&, Acknowledged) override { return ok(); }
};

void use(EventWriter& writer) {
    const std::string text = "text";
    int acknowledged = 0;
    const auto count = [&acknowledged](const Result<void>& result) { acknowledged += result.ok() ? 1 : 0; };
    EXPECT(writer.write("key", "payload").ok() && writer.write(text, text).ok() &&
           writer.write("key", text, count).ok());
    EXPECT(writer.write("key", "payload", {}).ok() && writer.write("key", "payload", nullptr).ok() &&
           acknowledged == 1);
    EXPECT(writer.write_unkeyed("payload").ok() && writer.write_unkeyed(text, count).ok());
    EXPECT(writer.try_write("key", "payload").value() && writer.try_write(text, text, count).value());
    EXPECT(writer.write_and_wait("key", "payload").ok() && writer.flush().ok() && writer.close().ok());
    writer.flush(count);
    EXPECT(acknowledged == 2);
    const EventWriter::Stats stats = writer.stats();
    EXPECT(stats.acknowledged_events + stats.outstanding_bytes + stats.reconnects == 6);
    EXPECT(writer.write_record({.key = "k", .value = "v"}).ok() && writer.write_record({}, count).ok());
    EXPECT(writer.note_time(5).ok() && fails(writer.EventWriter::note_time(5), ErrorCode::kUnsupported));
    const WriterOptions options{.memory_bytes = kMebibyte, .note_time_every = 1s};
    EXPECT(options.note_time_every == 1s && WriterOptions{}.note_time_every == 0ms);
    EXPECT(WriterOptions{}.memory_bytes == 64 * kMebibyte && ReaderOptions{}.memory_bytes == 16 * kMebibyte);
}

// millrace/event_reader.h
class FakeReader : public EventReader {
public:
    Result<Next> next(Milliseconds) override {
        return Next{.outcome = Outcome::kEvent, .event = {.payload = Bytes::copy_of("e"), .segment = {7}, .offset = 8}};
    }
    Position position() const override { return {.stream = {"s", "t"}, .offsets = {{SegmentId{7}, 17}}}; }
};

void use(EventReader& reader) {
    const Result<EventReader::Next> next = reader.next(1s);
    EXPECT(next && next->outcome == EventReader::Outcome::kEvent && next->outcome != EventReader::Outcome::kTimedOut &&
           next->outcome != EventReader::Outcome::kEndOfStream);
    const Event& event = next->event;
    EXPECT(as_text(event.payload) == "e" && event.segment == SegmentId{7} && event.offset == 8);
    const Position position = reader.position();
    EXPECT(position.to_string() == "s/t:0.7@17" && Position::parse("s/t:0.7@17").value() == position);
    EXPECT(Position::parse("nonsense").error().is(ErrorCode::kInvalidArgument));
    const ReaderOptions options{
        .from = ReaderOptions::From::kTail, .position = position, .until = position, .memory_bytes = 1 << 20};
    EXPECT(options.until == options.position && ReaderOptions{}.from == ReaderOptions::From::kHead);
}

// millrace/stream_config.h, millrace/stream_manager.h
const StreamConfig kConfig{.min_segments = 2,
                           .scaling = {.by = ScalingPolicy::By::kEvents, .target_rate = 100, .split_max = 2},
                           .retention = {.by = RetentionPolicy::By::kBytes, .least = 1, .most = 2}};
static_assert(ScalingPolicy::By::kHand != ScalingPolicy::By::kKibibytes);
static_assert(RetentionPolicy::By::kNothing != RetentionPolicy::By::kMilliseconds);
// Programs keep configurations in constants, which a member that owns memory would forbid.
static_assert(std::is_trivially_copyable_v<StreamConfig>);

class PlainManager : public StreamManager {
public:
    Result<bool> create_scope(const std::string&) override { return true; }
    Result<std::vector<std::string>> list_scopes() override { return std::vector<std::string>{"s"}; }
    Result<void> delete_scope(const std::string&) override { return ok(); }
    Result<bool> create_stream(const StreamName&, const StreamConfig& config) override {
        return config.min_segments > 1;
    }
    Result<std::vector<std::string>> list_streams(const std::string&) override { return std::vector<std::string>{"t"}; }
    Result<StreamDescription> describe(const StreamName&) override {
        return StreamDescription{
            .segments = {{.id = {7}, .range = {.low = 0, .high = 1}, .start_offset = 1, .length = 2}},
            .epoch = StreamEpoch{3},
            .sealed = true,
            .config = kConfig};
    }
    Result<std::vector<EpochDescription>> epochs(const StreamName&, std::size_t at_most) override {
        return std::vector<EpochDescription>(at_most > 1 ? 2 : 1,
                                             {.epoch = StreamEpoch{3}, .segments = {{.id = {7}, .range = {0, 1}}}});
    }
    Result<StreamConfig> configuration(const StreamName&) override { return kConfig; }
    Result<void> update_configuration(const StreamName&, const StreamConfig&) override { return ok(); }
    Result<void> scale(const StreamName&, const std::vector<SegmentId>&, const std::vector<KeyRange>&) override {
        return ok();
    }
    Result<void> truncate(const StreamName&, const Position&) override { return ok(); }
    Result<void> seal(const StreamName&) override { return ok(); }
    Result<void> remove(const StreamName&) override { return ok(); }
    Result<Position> head(const StreamName& stream) override { return Position{stream, {}}; }
    Result<Position> tail(const StreamName& stream) override { return Position{stream, {{SegmentId{7}, 17}}}; }
};
static_assert(!std::is_abstract_v<PlainManager>);

class FakeManager : public PlainManager {
public:
    Result<Position> position_at(const StreamName&, Time) override { return kPosition; }
    Result<void> delete_scope_recursive(const std::string&) override { return ok(); }
    Result<StreamStorage> storage(const StreamName&) override {
        return StreamStorage{.live_bytes = std::int64_t{1} << 40,
                             .containers = 2,
                             .container_live_bytes = std::int64_t{3} << 40,
                             .container_dead_bytes = std::int64_t{4} << 40};
    }
    Result<bool> create_topic(const std::string&, const std::string&, const TopicConfig& config) override {
        return config.partitions == 1 && config.settings.empty() && config.stream == StreamConfig{};
    }
    Result<std::string> topic_name(const StreamName& stream) override { return stream.stream; }
    Result<void> change_topic_settings(const StreamName&, const TopicSettingChanges&) override { return ok(); }
    Result<PartitionChange> set_partitions(const StreamName&, std::int32_t partitions, bool only_plan) override {
        return PartitionChange{
            .partitions_before = 0, .containers_before = 1, .containers = only_plan ? 1 : partitions};
    }
    Result<StreamName> resolve(const std::string&) override { return kStream; }
};

void use(StreamManager& streams) {
    const StreamName name{"s", "t"};
    EXPECT(streams.create_scope("s").value() && streams.list_scopes()->front() == "s" &&
           streams.delete_scope("s").ok());
    EXPECT(streams.create_stream(name, {.min_segments = 4}).value() && !streams.create_stream({"s", "t"}, {}).value());
    EXPECT(streams.list_streams("s")->front() == "t" && streams.configuration(name).value() == kConfig);
    const StreamDescription stream = streams.describe(name).value();
    const SegmentDescription& segment = stream.segments.front();
    EXPECT(stream.epoch == StreamEpoch{3} && stream.sealed && stream.config == kConfig && segment.id == SegmentId{7} &&
           segment.range == KeyRange{0, 1} && segment.start_offset == 1 && segment.length == 2);
    const EpochDescription epoch = streams.epochs(name)->front();
    EXPECT(epoch == streams.epochs(name, 1)->back() && epoch.epoch == StreamEpoch{3});
    EXPECT(epoch.segments.front() == EpochSegment{.id = {7}, .range = {0, 1}});
    EXPECT(streams.update_configuration(name, {.min_segments = 2, .scaling = {}, .retention = {}}).ok());
    EXPECT(streams.scale(name, {segment.id}, {{0, 0.5}, {0.5, 1}}).ok());
    EXPECT(streams.truncate(name, streams.tail(name).value()).ok() && streams.head(name).ok());
    EXPECT(streams.seal(name).ok() && streams.remove(name).ok());
    EXPECT(streams.position_at({"s", "t"}, std::chrono::system_clock::now() - 1h).value() == kPosition);
    EXPECT(streams.delete_scope_recursive("s").ok());
    EXPECT(fails(streams.StreamManager::position_at(kStream, {}), ErrorCode::kUnsupported));
    EXPECT(fails(streams.StreamManager::delete_scope_recursive("s"), ErrorCode::kUnsupported));
    const StreamConfig defaults{.min_segments = 1,
                                .scaling = {.by = ScalingPolicy::By::kHand, .target_rate = 0, .split_max = 0},
                                .retention = {.by = RetentionPolicy::By::kNothing, .least = 0, .most = 0},
                                .writer_timeout = std::nullopt};
    EXPECT(defaults == StreamConfig{} && defaults != StreamConfig{.writer_timeout = 30s});
    EXPECT(streams.resolve("kafka/web_orders").value() == kStream && PlainManager{}.resolve("s/t").value() == kStream);
}

void use_storage() {
    PlainManager plain;
    EXPECT(fails(plain.storage(kStream), ErrorCode::kUnsupported));
    FakeManager fake;
    StreamManager& streams = fake;
    const StreamStorage storage = streams.storage({"s", "t"}).value();
    EXPECT(storage.live_bytes >> 40 == 1 && storage.containers == 2);
    EXPECT(storage.container_live_bytes >> 40 == 3 && storage.container_dead_bytes >> 40 == 4);
    const StreamStorage none;
    EXPECT((none.live_bytes | none.containers | none.container_live_bytes | none.container_dead_bytes) == 0);
}

void use_topics() {
    PlainManager plain;
    EXPECT(plain.create_topic("s", "t", {}).error().is(ErrorCode::kUnsupported));
    EXPECT(plain.change_topic_settings(kStream, {}).error().is(ErrorCode::kUnsupported));
    EXPECT(plain.set_partitions(kStream, 2).error().is(ErrorCode::kUnsupported));
    EXPECT(plain.topic_name(kStream)->empty());

    FakeManager fake;
    StreamManager& streams = fake;
    EXPECT(streams.create_topic("s", "t", {}).value() && streams.topic_name({"s", "t"}).value() == "t");
    EXPECT(!streams
                .create_topic("s", "t",
                              {.partitions = 2, .settings = {{"retention.ms", "1"}}, .stream = {}, .kafka_hash = true})
                .value());
    EXPECT(streams.change_topic_settings({"s", "t"}, {{"retention.ms", "1"}, {"segment.ms", std::nullopt}}).ok());
    EXPECT(streams.set_partitions({"s", "t"}, 3)->containers == 3 &&
           streams.set_partitions(kStream, 3, true)->containers == 1);

    const PartitionDescription partition{
        .first_segment = {}, .range = {}, .start_offset = std::nullopt, .end_offset = kLarge, .prelude_bytes = kLarge};
    const TopicDescription topic{
        .name = "a_b", .partitions = {partition}, .settings = {{"a", "b"}}, .scale_waits = true, .kafka_hash = true};
    const StreamDescription stream{.segments = {}, .epoch = {}, .sealed = false, .config = {}, .topic = topic};
    EXPECT(stream.topic->partitions[0].end_offset == kLarge && !StreamDescription{}.topic);
    EXPECT(topic.kafka_hash && !TopicDescription{}.kafka_hash && !TopicConfig{}.kafka_hash);
}

// millrace/batch.h
const BatchRange kRange{.stream = kStream, .segment = {7}, .begin = 8, .end = 17};

void use_batches() {
    EXPECT(kRange.to_string() == "s/t:0.7@8-17" && BatchRange::parse("s/t:0.7@8-17").value() == kRange);
    EXPECT(fails(BatchRange::parse("nonsense"), ErrorCode::kInvalidArgument));
    EXPECT(BatchRange{}.begin == 0 && BatchRange{}.end == 0 && !BatchOptions{}.from && !BatchOptions{}.until);
}

// millrace/byte_stream.h
class FakeByteWriter : public ByteWriter {
public:
    Result<void> write(std::string_view) override { return ok(); }
    Result<void> flush() override { return ok(); }
    std::int64_t offset() const override { return 5; }
    Result<void> truncate(std::int64_t) override { return ok(); }
    Result<void> seal() override { return ok(); }
};

void use(ByteWriter& writer) {
    EXPECT(writer.write("bytes").ok() && writer.write(std::string{"bytes"}).ok() && writer.flush().ok());
    EXPECT(std::as_const(writer).offset() == 5 && writer.truncate(0).ok() && writer.seal().ok());
}

class FakeByteReader : public ByteReader {
public:
    Result<Next> read(std::size_t, Milliseconds) override {
        return Next{.outcome = Outcome::kBytes, .bytes = Bytes::copy_of("b")};
    }
    std::int64_t offset() const override { return 1; }
    Result<void> seek(std::int64_t) override { return ok(); }
    Result<ByteBounds> bounds() override { return ByteBounds{.head = 1, .tail = 2}; }
};

void use(ByteReader& reader) {
    const ByteReader::Next next = reader.read(100, 1s).value();
    EXPECT(next.outcome == ByteReader::Outcome::kBytes && next.outcome != ByteReader::Outcome::kEndOfStream);
    EXPECT(as_text(next.bytes) == "b" && ByteReader::Next{}.outcome == ByteReader::Outcome::kTimedOut);
    EXPECT(std::as_const(reader).offset() == 1 && reader.seek(0).ok());
    EXPECT(reader.bounds().value() == ByteBounds{1, 2} && ByteBounds{} == ByteBounds{0, 0});
}

// millrace/reader_group.h
const GroupConfig kGroupConfig{.streams = {GroupStream{.stream = kStream, .from = kPosition, .until = kPosition}},
                               .checkpoint_interval = 1s,
                               .subscription = GroupConfig::Subscription::kManualRelease,
                               .refresh_interval = 2s,
                               .pending_checkpoints_max = 4};
static_assert(GroupConfig::Subscription::kReleaseAtCheckpoint != GroupConfig::Subscription::kNone);

class PlainGroupReader : public GroupReader {
public:
    explicit PlainGroupReader(std::string name) : name_{std::move(name)} {}
    Result<Next> next(Milliseconds) override {
        return Next{.outcome = Outcome::kEvent,
                    .event = {.payload = Bytes::copy_of("e"), .segment = {7}, .offset = 8},
                    .stream = &kStream,
                    .checkpoint = "c"};
    }
    Result<void> commit() override { return ok(); }
    Result<void> close() override { return ok(); }
    Result<TimeWindow> time_window(const StreamName&) override { return TimeWindow{.lower = 1, .upper = std::nullopt}; }
    const std::string& name() const override { return name_; }

private:
    std::string name_;
};
static_assert(!std::is_abstract_v<PlainGroupReader>);

class FakeGroupReader : public PlainGroupReader {
public:
    using PlainGroupReader::PlainGroupReader;
    Result<void> commit_with(const std::vector<Transaction*>&) override { return ok(); }
};

void use(GroupReader& reader) {
    using Outcome = GroupReader::Outcome;
    const GroupReader::Next next = reader.next(1s).value();
    EXPECT(next.outcome == Outcome::kEvent && as_text(next.event.payload) == "e" && *next.stream == kStream);
    EXPECT(next.checkpoint == "c" && next.outcome != Outcome::kCheckpoint && next.outcome != Outcome::kRejoined);
    EXPECT(next.outcome != Outcome::kEndOfStream && next.outcome != Outcome::kCommitDue);
    Transaction* const transaction = nullptr;
    EXPECT(reader.commit_with({transaction}).ok());
    EXPECT(GroupReader::Next{}.outcome == Outcome::kTimedOut && GroupReader::Next{}.stream == nullptr);
    EXPECT(reader.time_window({"s", "t"}).value() == TimeWindow{1, {}} && !TimeWindow{}.lower && !TimeWindow{}.upper);
    EXPECT(std::as_const(reader).name() == "r" && reader.commit().ok() && reader.close().ok());
}

class PlainGroups : public GroupManager {
public:
    Result<bool> create(const GroupName&, const GroupConfig& config) override { return config == kGroupConfig; }
    Result<Names> list(const std::string&) override { return Names{"g"}; }
    Result<GroupConfig> configuration(const GroupName&) override { return kGroupConfig; }
    Result<GroupDescription> describe(const GroupName&) override {
        const GroupDescription::Segment segment{.stream = kStream, .id = {7}, .offset = 17};
        return GroupDescription{
            .config = kGroupConfig,
            .generation = 2,
            .readers = {GroupDescription::Reader{.name = "r", .segments = {segment}, .sends_heartbeats = true}},
            .unassigned = {segment},
            .streams = {GroupDescription::Stream{.position = kPosition, .unread_bytes = 9, .deleted = true}},
            .unread_bytes = 9,
            .pending_checkpoints = {"c"}};
    }
    Result<void> remove(const GroupName&) override { return ok(); }
    Result<std::unique_ptr<GroupReader>> join(const GroupName&, GroupReaderOptions options) override {
        if (options.flush) MR_TRY_VOID(options.flush());
        return std::unique_ptr<GroupReader>{std::make_unique<FakeGroupReader>(options.name)};
    }
    Result<void> reader_offline(const GroupName&, const std::string&) override { return ok(); }
    Result<Checkpoint> checkpoint(const GroupName&, const std::string& name, Milliseconds) override {
        return Checkpoint{.name = name, .positions = {kPosition}};
    }
    Result<Checkpoint> last_checkpoint(const GroupName& group) override { return checkpoint(group, "c", 0ms); }
    Result<void> reset(const GroupName&, const GroupConfig&) override { return ok(); }
    Result<void> reset_to_checkpoint(const GroupName&, const Checkpoint&) override { return ok(); }
    Result<void> reset_to_time(const GroupName&, Time) override { return ok(); }
    Result<void> release(const GroupName&, const Position&) override { return ok(); }
};
static_assert(!std::is_abstract_v<PlainGroups>);

class FakeGroups : public PlainGroups {
public:
    Result<std::unique_ptr<GroupReader>> join_with_bookmark(const GroupName& group,
                                                            GroupReaderOptions options) override {
        return join(group, std::move(options));
    }
};

void use(GroupManager& groups) {
    const GroupName name{.scope = "s", .group = "g"};
    EXPECT(name.to_string() == "s/g" && name == GroupName{"s", "g"} && name < GroupName{"s", "h"});
    EXPECT(groups.create(name, kGroupConfig).value() && !groups.create({"s", "g"}, {.streams = {{kStream}}}).value());
    EXPECT(groups.list("s")->front() == "g" && groups.configuration(name).value() == kGroupConfig);
    EXPECT(GroupConfig{} == GroupConfig{{}, 30s, GroupConfig::Subscription::kNone, 3s, 3});
    EXPECT(GroupStream{.stream = kStream} == GroupStream{kStream, std::nullopt, std::nullopt});

    const GroupDescription group = groups.describe(name).value();
    EXPECT(group.config == kGroupConfig && group.generation == 2 && group.unread_bytes == 9);
    EXPECT(group.readers.at(0).sends_heartbeats && group.readers.at(0).segments.at(0).id == group.unassigned.at(0).id);
    EXPECT(group.streams.at(0).position == kPosition && group.pending_checkpoints == Names{"c"});
    EXPECT(GroupDescription{}.generation == 0 && GroupDescription{}.unread_bytes == 0);
    EXPECT(GroupDescription::Segment{}.offset == 0 && !GroupDescription::Reader{}.sends_heartbeats);
    EXPECT(GroupDescription::Stream{}.unread_bytes == 0 && !GroupDescription::Stream{}.deleted);

    const GroupReaderOptions options{.name = "r",
                                     .takeover_timeout = 5s,
                                     .store_interval = 100ms,
                                     .flush = [] { return ok(); },
                                     .memory_bytes = kMebibyte};
    use(*groups.join(name, options).value());
    EXPECT(groups.join(name).value()->name().empty() && groups.join(name, {.name = "q"}).value()->name() == "q");
    EXPECT(groups.join_with_bookmark({"s", "g"}).value()->name().empty() && groups.join_with_bookmark(name, {}).ok());
    const GroupReaderOptions defaults;
    EXPECT(defaults.takeover_timeout == 10s && defaults.store_interval == 1s && !defaults.flush);
    EXPECT(defaults.memory_bytes == 16 * kMebibyte);

    const Checkpoint checkpoint = groups.checkpoint(name, "c", 10s).value();
    EXPECT(checkpoint == groups.last_checkpoint(name).value());
    EXPECT(Checkpoint::from_bytes(checkpoint.to_bytes()).value() == checkpoint);
    EXPECT(fails(Checkpoint::from_bytes(as_bytes("nonsense")), ErrorCode::kInvalidArgument));
    EXPECT(groups.reset(name, kGroupConfig).ok() && groups.reset_to_checkpoint(name, checkpoint).ok());
    EXPECT(groups.reset_to_time(name, std::chrono::system_clock::now()).ok() && groups.release(name, kPosition).ok());
    EXPECT(groups.reader_offline(name, "r").ok() && groups.remove(name).ok());
}

// millrace/state_synchronizer.h
class Text : public SharedState {
public:
    Result<void> restore(std::string_view snapshot) override {
        text_ = snapshot;
        return ok();
    }
    Result<void> apply(std::string_view update) override {
        text_ += update;
        return ok();
    }
    std::string snapshot() const override { return text_; }

private:
    std::string text_;
};

class FakeSynchronizer : public StateSynchronizer {
public:
    explicit FakeSynchronizer(SharedState& state) : state_{state} {}
    Result<bool> fetch() override { return true; }
    Result<bool> wait_for_change(Milliseconds) override { return false; }
    Result<bool> update(const std::function<Names()>& decide) override {
        MR_TRY_VOID(update_unconditionally(decide()));
        return true;
    }
    Result<void> update_unconditionally(const Names& updates) override {
        for (const std::string& update : updates) MR_TRY_VOID(state_.apply(update));
        return ok();
    }
    Result<void> compact() override { return state_.restore(std::as_const(state_).snapshot()); }
    std::int64_t bytes_since_snapshot() const override { return 1; }
    std::int64_t revision() const override { return 2; }

private:
    SharedState& state_;
};

void use(StateSynchronizer& synchronizer, const SharedState& state) {
    EXPECT(synchronizer.fetch().value() && !synchronizer.wait_for_change(1s).value());
    EXPECT(synchronizer.update([] { return Names{"a"}; }).value() && synchronizer.update_unconditionally({"b"}).ok());
    EXPECT(synchronizer.compact().ok() && state.snapshot() == "ab");
    EXPECT(std::as_const(synchronizer).bytes_since_snapshot() == 1 && std::as_const(synchronizer).revision() == 2);
}

// millrace/transaction.h
class FakeTransaction : public Transaction {
public:
    explicit FakeTransaction(TransactionId id) : id_{id} {}
    TransactionId id() const override { return id_; }
    EventWriter& events() override { return writer; }
    Result<void> wait_until_visible(Milliseconds) override { return ok(); }
    Result<void> abort() override { return ok(); }
    Result<TransactionStatus> status() override { return TransactionStatus::kOpen; }

    FakeWriter writer;
    std::optional<std::int64_t> commit_time = -1;

private:
    Result<void> commit_at(std::optional<std::int64_t> time) override {
        commit_time = time;
        return ok();
    }

    TransactionId id_;
};

class FakeTransactionalWriter : public TransactionalWriter {
public:
    Result<std::unique_ptr<Transaction>> begin() override { return resume({.high = 0, .low = 42}); }
    Result<std::unique_ptr<Transaction>> resume(TransactionId id) override {
        return std::unique_ptr<Transaction>{std::make_unique<FakeTransaction>(id)};
    }
    Result<TransactionStatus> status(TransactionId) override { return TransactionStatus::kCommitted; }
};

void use(TransactionalWriter& writer) {
    const std::unique_ptr<Transaction> transaction = writer.begin().value();
    const auto& fake = static_cast<const FakeTransaction&>(*transaction);
    const TransactionId id = std::as_const(*transaction).id();
    EXPECT(id.to_string() == "00000000-0000-0000-0000-00000000002a" &&
           TransactionId::parse(id.to_string()).value() == id);
    EXPECT(id > TransactionId{} && TransactionId{} == TransactionId{0, 0});
    EXPECT(fails(TransactionId::parse("nonsense"), ErrorCode::kInvalidArgument));

    EXPECT(transaction->write("key", "payload").ok() && fake.writer.written == "key=payload");
    EXPECT(transaction->flush().ok() && fake.writer.flushes == 1 &&
           transaction->events().write_unkeyed("payload").ok());
    EXPECT(transaction->commit().ok() && !fake.commit_time && transaction->commit(5).ok() && fake.commit_time == 5);
    EXPECT(transaction->commit(std::nullopt).ok() && transaction->wait_until_visible(1s).ok() &&
           transaction->abort().ok());
    EXPECT(transaction->status().value() == TransactionStatus::kOpen && writer.resume(id).value()->id() == id);
    const TransactionStatus status = writer.status(id).value();
    EXPECT(status == TransactionStatus::kCommitted && status != TransactionStatus::kCommitting);
    EXPECT(status != TransactionStatus::kAborting && status != TransactionStatus::kAborted);
}

// millrace/table.h
static_assert(kMaxTableKeyBytes >= 256 && kMaxTableValueBytes >= 1'040'384);
static_assert(kMaxTableBatchKeys >= 256 && kMaxTableBatchBytes >= 8 * kMebibyte);
static_assert(std::is_same_v<Table::Done<int>, std::function<void(Result<int>)>>);
static_assert(TableVersion::any() == TableVersion{} && TableVersion::any() == TableVersion{0, INT64_MIN});
static_assert(TableVersion::absent() == TableVersion{0, -1});

constexpr TableVersion kVersion{.partition = 1, .number = 2};
const TableKey kKey{.primary = "p", .secondary = "s"};
const TableEntry kEntry{.key = kKey, .value = "v", .version = kVersion};

void use_table_values() {
    const TableName name{.scope = "s", .table = "k"};
    EXPECT(name.to_string() == "s/k" && TableName::parse("s/k").value() == name && name > TableName{});
    EXPECT(fails(TableName::parse("nonsense"), ErrorCode::kInvalidArgument));
    EXPECT(TableConfig{} == TableConfig{.partitions = 4, .primary_key_bytes = 64, .secondary_key_bytes = 0});
    EXPECT(TableConfig{}.check().ok() && fails(TableConfig{.partitions = 0}.check(), ErrorCode::kInvalidArgument));
    EXPECT(TableKey{std::string{"p\0", 2}, std::string{"s\0", 2}}.trimmed() == kKey && TableKey{"p"} < kKey);
    EXPECT(kVersion.to_string() == "1:2" && TableVersion::parse("1:2").value() == kVersion);
    EXPECT(!TableVersion::parse("nonsense").ok());
    EXPECT(TablePut{kKey, "v"}.expected == TableVersion::any() && TableRemoval{kKey}.expected == TableVersion::any());
    const TableScan all;
    EXPECT(!all.primary && all.prefix.empty() && !all.from && !all.to && !all.keys_only);
}

class FakeIterator : public TableIterator {
public:
    explicit FakeIterator(bool keys_only) : keys_only_{keys_only} {}
    Result<std::optional<TableEntry>> next() override {
        return std::optional<TableEntry>{{kKey, keys_only_ ? "" : "v", kVersion}};
    }

private:
    bool keys_only_;
};

class FakeTable : public Table {
public:
    TableConfig config() const override { return {}; }
    Result<std::optional<TableEntry>> get(const TableKey&) override { return std::optional{kEntry}; }
    Result<TableVersion> put(const TableKey&, std::string_view, TableVersion expected) override { return expected; }
    Result<void> remove(const TableKey&, TableVersion expected) override {
        if (expected != TableVersion::any()) return Error{ErrorCode::kVersionMismatch, "the call has a condition"};
        return ok();
    }
    Result<std::vector<TableVersion>> put_all(const std::vector<TablePut>& batch) override {
        return std::vector<TableVersion>(batch.size(), kVersion);
    }
    Result<void> remove_all(const std::vector<TableRemoval>&) override { return ok(); }
    Result<std::unique_ptr<TableIterator>> scan(const TableScan& scan) override {
        return std::unique_ptr<TableIterator>{std::make_unique<FakeIterator>(scan.keys_only)};
    }
    Result<std::uint64_t> size() override { return std::uint64_t{1}; }
    void get_async(const TableKey& key, Done<std::optional<TableEntry>> done) override { done(get(key)); }
    void put_async(const std::vector<TablePut>& batch, Done<std::vector<TableVersion>> done) override {
        done(put_all(batch));
    }
    void remove_async(const std::vector<TableRemoval>& batch, Done<void> done) override { done(remove_all(batch)); }
    Result<void> wait() override { return ok(); }
};

void use(Table& table) {
    EXPECT(std::as_const(table).config() == TableConfig{} && table.size().value() == 1);
    const TableEntry entry = table.get({"p", "s"}).value().value();
    EXPECT(entry.key == kKey && entry.value == "v" && entry.version == kVersion);
    EXPECT(table.put({"p"}, "v").value() == TableVersion::any() &&
           table.put(kKey, entry.value, kVersion).value() == kVersion);
    EXPECT(table.remove({"p"}).ok() && fails(table.remove(kKey, kVersion), ErrorCode::kVersionMismatch));
    EXPECT(table.put_all({{.key = kKey, .value = "v", .expected = TableVersion::absent()}, {{"p"}, "w"}})->size() == 2);
    EXPECT(table.remove_all({{.key = kKey, .expected = kVersion}}).ok());
    EXPECT(table.scan().value()->next().value()->value == "v");
    const TableScan some{.primary = "p", .prefix = "s", .from = "sa", .to = "sz", .keys_only = true};
    EXPECT(table.scan(some).value()->next().value()->value.empty() && table.scan({.prefix = "p"}).ok());

    int done = 0;
    table.get_async(kKey, [&done](Result<std::optional<TableEntry>> result) { done += result.ok(); });
    table.put_async({{kKey, "v"}}, [&done](Result<std::vector<TableVersion>> result) { done += result.ok(); });
    table.remove_async({{kKey}}, [&done](const Result<void>& result) { done += result.ok(); });
    EXPECT(table.wait().ok() && done == 3);
}

class FakeTables : public TableManager {
public:
    Result<bool> create(const TableName&, const TableConfig& config) override { return config == TableConfig{}; }
    Result<Names> list(const std::string&) override { return Names{"k"}; }
    Result<std::unique_ptr<Table>> open(const TableName&, TableOptions options) override {
        if (options.timeout != 30s) return Error{ErrorCode::kTimedOut, "the timeout is not the default"};
        return std::unique_ptr<Table>{std::make_unique<FakeTable>()};
    }
    Result<void> remove(const TableName&) override { return ok(); }
};

void use(TableManager& tables) {
    EXPECT(tables.create({"s", "k"}).value() && !tables.create({"s", "k"}, {.partitions = 1}).value());
    use(*tables.open({"s", "k"}).value());
    EXPECT(fails(tables.open({"s", "k"}, {.timeout = 1s}), ErrorCode::kTimedOut));
    EXPECT(tables.list("s")->front() == "k" && tables.remove({"s", "k"}).ok());
}

// millrace/bookmark.h
class FakeBookmark : public Bookmark {
public:
    const std::vector<Position>& positions() const override { return positions_; }
    Result<void> commit(const std::vector<Transaction*>&, std::vector<Position> positions) override {
        positions_ = std::move(positions);
        return ok();
    }

private:
    std::vector<Position> positions_;
};

class FakeBookmarks : public BookmarkManager {
public:
    Result<std::unique_ptr<Bookmark>> open(const BookmarkName&) override {
        return std::unique_ptr<Bookmark>{std::make_unique<FakeBookmark>()};
    }
    Result<BookmarkDescription> describe(const BookmarkName& name) override {
        return BookmarkDescription{.name = name.bookmark,
                                   .reader = "r",
                                   .streams = {BookmarkDescription::Stream{.position = {}, .unread_bytes = kLarge}},
                                   .committed_at = std::chrono::system_clock::now()};
    }
    Result<std::vector<BookmarkDescription>> list(const std::string&) override { return kUnused; }
    Result<void> remove(const BookmarkName&) override { return ok(); }
};

void use(BookmarkManager& bookmarks) {
    const BookmarkName name{.scope = "s", .bookmark = "b"};
    EXPECT(name.to_string() == "s/b" && name == BookmarkName{"s", "b"} && name < BookmarkName{"s", "c"});
    const std::unique_ptr<Bookmark> bookmark = bookmarks.open({"s", "b"}).value();
    Position position;
    position.stream = kStream;
    EXPECT(bookmark->commit({}, {position}).ok() && bookmark->positions().size() == 1);
    EXPECT(bookmark->position({"s", "t"})->stream == kStream && !bookmark->position({"s", "other"}));
    EXPECT(bookmarks.describe({"s", "b"})->streams[0].unread_bytes == kLarge);
    EXPECT(!bookmarks.list("s").ok() && bookmarks.remove({"s", "b"}).ok());
    FakeTransaction transaction{{}};
    EXPECT(bookmark->commit({&transaction}, {}).ok());
}

// millrace/queue.h
static_assert(int(Queue::Verdict::kAccept) == 1 && int(Queue::Verdict::kRelease) == 2 &&
              int(Queue::Verdict::kReject) == 3 && int(Queue::Verdict::kRenew) == 4);
static_assert(Queue::Outcome{} == Queue::Outcome::kUnknown);

class FakeQueue : public Queue {
public:
    Result<std::vector<QueueRecord>> take(int limit, Milliseconds wait) override {
        return std::vector<QueueRecord>(limit, {.event = {},
                                                .topic = "t",
                                                .partition = 1,
                                                .offset = kLarge,
                                                .deliveries = 2,
                                                .lock = wait,
                                                .receipt = "r"});
    }
    Result<std::vector<Outcome>> settle(const std::vector<Settlement>& settlements, Milliseconds) override {
        std::vector<Outcome> outcomes;
        for (const Settlement& one : settlements) {
            outcomes.push_back(one.verdict == Verdict::kAccept ? Outcome::kDone : Outcome::kLost);
        }
        return outcomes;
    }
};

void use(Queue& queue) {
    const QueueRecord record = queue.take(1, 20s)->at(0);
    EXPECT(record.event.payload.empty() && record.topic == "t" && record.partition == 1 && record.offset == kLarge);
    EXPECT(record.deliveries == 2 && record.lock == 20s && record.receipt == "r");
    const QueueRecord none;
    EXPECT(none.partition == 0 && none.offset == 0 && none.deliveries == 0 && none.lock == 0ms);
    const std::vector<Queue::Outcome> outcomes =
        queue.settle({{record.receipt}, {.receipt = "other", .verdict = Queue::Verdict::kRenew}}, record.lock).value();
    EXPECT(outcomes == std::vector{Queue::Outcome::kDone, Queue::Outcome::kLost});
}

// millrace/client.h
class PlainClient : public Client {
public:
    StreamManager& streams() override { return streams_; }
    Result<std::unique_ptr<EventWriter>> create_writer(const StreamName&, WriterOptions) override {
        return std::unique_ptr<EventWriter>{std::make_unique<FakeWriter>()};
    }
    Result<std::unique_ptr<EventReader>> create_reader(const StreamName&, ReaderOptions) override {
        return std::unique_ptr<EventReader>{std::make_unique<FakeReader>()};
    }

private:
    FakeManager streams_;
};
static_assert(!std::is_abstract_v<PlainClient>);

class FakeClient : public PlainClient {
public:
    GroupManager& groups() override { return groups_; }
    Result<std::vector<BatchRange>> batch_ranges(const StreamName&, const BatchOptions& options) override {
        return std::vector<BatchRange>(options.from || options.until ? 1 : 2, kRange);
    }
    Result<std::unique_ptr<EventReader>> create_batch_reader(const BatchRange& range) override {
        return create_reader(range.stream, {});
    }
    Result<std::unique_ptr<ByteWriter>> create_byte_writer(const StreamName&) override {
        return std::unique_ptr<ByteWriter>{std::make_unique<FakeByteWriter>()};
    }
    Result<std::unique_ptr<ByteReader>> create_byte_reader(const StreamName&) override {
        return std::unique_ptr<ByteReader>{std::make_unique<FakeByteReader>()};
    }
    Result<std::unique_ptr<StateSynchronizer>> create_synchronizer(const StreamName&, SharedState& state) override {
        return std::unique_ptr<StateSynchronizer>{std::make_unique<FakeSynchronizer>(state)};
    }
    TableManager& tables() override { return tables_; }
    Result<std::unique_ptr<TransactionalWriter>> create_transactional_writer(
        const StreamName&, const TransactionOptions& options) override {
        if (options.lease != 60s || options.memory_bytes != 64 * kMebibyte || !options.writer_name.empty()) {
            return Error{ErrorCode::kInvalidArgument, "the options are not the defaults"};
        }
        return std::unique_ptr<TransactionalWriter>{std::make_unique<FakeTransactionalWriter>()};
    }
    BookmarkManager& bookmarks() override { return bookmarks_; }
    Result<std::unique_ptr<Queue>> open_queue(const GroupName&) override {
        return std::unique_ptr<Queue>{std::make_unique<FakeQueue>()};
    }

private:
    FakeBookmarks bookmarks_;
    FakeGroups groups_;
    FakeTables tables_;
};

void use(Client& client) {
    use(client.streams());
    use(client.groups());
    use(client.tables());
    use(client.bookmarks());
    use(*client.open_queue({"s", "g"}).value());
    use(*client.create_writer(kStream).value());
    use(*client.create_reader(kStream).value());
    EXPECT(client.create_writer(kStream, {.memory_bytes = 1 << 20}).ok() && client.create_writer({"s", "t"}, {}).ok());
    EXPECT(client.create_reader(kStream, {.from = ReaderOptions::From::kTail}).ok() &&
           client.create_reader({"s", "t"}, {}).ok());
    EXPECT(client.create_writer(kStream, {.note_time_every = 1s}).ok() && client.open_bookmark({"s", "b"}).ok());
    use(*client.create_byte_writer({"s", "t"}).value());
    use(*client.create_byte_reader({"s", "t"}).value());
    use(*client.create_transactional_writer({"s", "t"}).value());
    EXPECT(!client.create_transactional_writer(kStream, {.lease = 10s, .memory_bytes = kMebibyte, .writer_name = "w"}));
    Text text;
    use(*client.create_synchronizer({"s", "t"}, text).value(), text);
    EXPECT(client.batch_ranges({"s", "t"})->size() == 2);
    EXPECT(client.batch_ranges(kStream, {.from = kPosition, .until = kPosition})->size() == 1);
    EXPECT(client.create_batch_reader(kRange).value()->position() == kPosition);

    // A subclass that does not override these functions gets the bodies of the base class.
    EXPECT(fails(client.Client::batch_ranges(kStream), ErrorCode::kUnsupported));
    EXPECT(fails(client.Client::create_batch_reader(kRange), ErrorCode::kUnsupported));
    EXPECT(fails(client.Client::create_byte_writer(kStream), ErrorCode::kUnsupported));
    EXPECT(fails(client.Client::create_byte_reader(kStream), ErrorCode::kUnsupported));
    EXPECT(fails(client.Client::create_synchronizer(kStream, text), ErrorCode::kUnsupported));
    EXPECT(fails(client.Client::create_transactional_writer(kStream), ErrorCode::kUnsupported));
    EXPECT(fails(client.Client::open_queue({"s", "g"}), ErrorCode::kUnsupported));
}

// millrace/security.h. A client connects only when it is used, so this function needs no server.
void make_real_clients() {
    const ClientOptions defaults;
    EXPECT(defaults.connect_timeout == 10s && defaults.retry_timeout == 0ms);
    const TlsOptions& tls = defaults.tls;
    EXPECT(!tls.enabled && (tls.ca_file + tls.certificate_file + tls.key_file + tls.server_name).empty());
    const ClientCredentials& nobody = defaults.credentials;
    EXPECT((nobody.user + nobody.password + nobody.token_file).empty() && !nobody.token && !nobody.allow_plaintext);

    const Result<std::unique_ptr<Client>> client = Client::create(
        {.controller = "127.0.0.1:9090,127.0.0.1:9091",
         .connect_timeout = 10s,
         .retry_timeout = 0ms,
         .tls = {.enabled = false, .ca_file = "", .certificate_file = "", .key_file = "", .server_name = ""},
         .credentials = {.user = "u", .password = "p", .token_file = "", .token = nullptr, .allow_plaintext = true}});
    EXPECT(client.ok());
    [[maybe_unused]] StreamManager& streams = (*client)->streams();
    [[maybe_unused]] GroupManager& groups = (*client)->groups();
    [[maybe_unused]] TableManager& tables = (*client)->tables();
    const ClientCredentials bearer{.token = []() -> Result<std::string> { return std::string{"token"}; }};
    EXPECT(bearer.token().value() == "token");
    EXPECT(fails(Client::create({.tls = {.ca_file = "/no/such/file"}}), ErrorCode::kInvalidArgument));
    EXPECT(Client::create({.controller = "nonsense"}).error().is(ErrorCode::kInvalidArgument));
    EXPECT(ClientOptions{}.controller == "127.0.0.1:9090");
}

// millrace/profile.h
void use_profiles() {
    std::string directory = (std::filesystem::temp_directory_path() / "millrace-surface-XXXXXX").string();
    EXPECT(::mkdtemp(directory.data()) != nullptr);
    const std::string path = directory + "/profile";
    EXPECT(fails(load_profile(path), ErrorCode::kNotFound));

    std::ofstream{path} << "controller = 127.0.0.1:1\ntimeout = 7\ntls-ca = ca.pem\nuser = ann\npassword-file = word\n";
    std::ofstream{directory + "/word"} << "secret\n";
    const Result<ClientOptions> options = load_profile(path);
    EXPECT(options.ok());
    EXPECT(options->controller == "127.0.0.1:1" && options->connect_timeout == 7s);
    EXPECT(options->tls.ca_file == directory + "/ca.pem");
    EXPECT(options->credentials.user == "ann" && options->credentials.password == "secret");

    std::ofstream{path} << "no setting\n";
    EXPECT(fails(load_profile(path), ErrorCode::kInvalidArgument));
    std::filesystem::remove_all(directory);
}

// millrace/base/error.h: numbers may have been stored, so they never change.
static_assert(int(ErrorCode::kInternal) == 1 && int(ErrorCode::kInvalidArgument) == 2 &&
              int(ErrorCode::kNotFound) == 3 && int(ErrorCode::kAlreadyExists) == 4 && int(ErrorCode::kSealed) == 5 &&
              int(ErrorCode::kTruncated) == 6 && int(ErrorCode::kVersionMismatch) == 7 &&
              int(ErrorCode::kInvalidEventNumber) == 8 && int(ErrorCode::kCorrupt) == 9 &&
              int(ErrorCode::kBadRequest) == 10 && int(ErrorCode::kClosed) == 11 && int(ErrorCode::kCancelled) == 12 &&
              int(ErrorCode::kTimedOut) == 13 && int(ErrorCode::kUnavailable) == 14 && int(ErrorCode::kNoSpace) == 15 &&
              int(ErrorCode::kIo) == 16 && int(ErrorCode::kTooLarge) == 17 && int(ErrorCode::kUnsupported) == 18 &&
              int(ErrorCode::kWrongHost) == 19 && int(ErrorCode::kFenced) == 20 &&
              int(ErrorCode::kPermissionDenied) == 21 && int(ErrorCode::kUnauthenticated) == 22 &&
              int(ErrorCode::kInUse) == 23 && int(ErrorCode::kFailedPrecondition) == 24);

void use_errors() {
    const Error error = Error{ErrorCode::kTimedOut, "late"}.while_doing("flush").with_unknown_fate();
    EXPECT(error.code() == ErrorCode::kTimedOut && error.is(ErrorCode::kTimedOut) && error.fate() == Fate::kUnknown);
    EXPECT(error.detail() == "flush: late" && error.to_string().ends_with(": flush: late") &&
           !to_string(error.code()).empty());
    EXPECT(Error{ErrorCode::kIo, "disk", Fate::kUnknown}.fate() != Error{ErrorCode::kIo, "disk"}.fate());
    EXPECT(Error{ErrorCode::kIo, "disk"}.fate() == Fate::kNotApplied);
    EXPECT(Error{kUnused}.with_unknown_fate().not_applied().fate() == Fate::kNotApplied);
}

// millrace/base/result.h
static_assert(std::is_copy_assignable_v<Error> && std::is_nothrow_move_assignable_v<Error>);
static_assert(std::is_copy_assignable_v<Result<std::string>>);
static_assert(std::is_nothrow_move_constructible_v<Result<std::unique_ptr<int>>>);
static_assert(!std::is_copy_constructible_v<Result<std::unique_ptr<int>>>);

Result<int> half(int number) {
    if (number % 2 != 0) return Error{ErrorCode::kInvalidArgument, "odd"};
    return number / 2;
}
Result<void> check_even(int number) {
    MR_TRY(const int halved, half(number));
    EXPECT(halved * 2 == number);
    return ok();
}
Result<int> quarter(int number) {
    MR_TRY_VOID(check_even(number));
    MR_TRY(const int halved, half(number));
    return half(halved);
}

void use_results() {
    Result<std::string> text{std::string{"text"}};
    const Result<std::string>& constant = text;
    static_assert(std::is_same_v<Result<std::string>::value_type, std::string> &&
                  std::is_same_v<Result<void>::value_type, void>);
    EXPECT(is<std::string&>(text.value()) && is<const std::string&>(constant.value()) &&
           is<std::string&&>(std::move(text).value()));
    EXPECT(is<std::string&>(*text) && is<const std::string&>(*constant) && is<std::string&&>(*std::move(text)));
    EXPECT(text && text.ok() && text->size() == 4 && constant->size() == 4);
    Result<int> failed = quarter(6);
    EXPECT(!failed && is<const Error&>(std::as_const(failed).error()) && is<Error&&>(std::move(failed).error()));
    EXPECT(quarter(8).value() == 2 && quarter(7).error().detail() == "odd" &&
           Result<int>{}.error().is(ErrorCode::kInternal));
    Result<void> nothing = ok();
    nothing.value();
    EXPECT(nothing && nothing.ok() && Result<void>::success().ok() && !Result<void>{} &&
           !Result<void>{Error{ErrorCode::kIo, ""}});
    EXPECT(is<Error&&>(Result<void>{}.error()) && is<const Error&>(std::as_const(nothing = check_even(1)).error()));
}

struct Eager {
    struct promise_type {
        std::shared_ptr<Result<int>> result = std::make_shared<Result<int>>();
        Eager get_return_object() { return {result}; }
        std::suspend_never initial_suspend() { return {}; }
        std::suspend_never final_suspend() noexcept { return {}; }
        void return_value(Result<int> value) { *result = std::move(value); }
        void unhandled_exception() { std::abort(); }
    };
    std::shared_ptr<Result<int>> result;
};

Eager twice(Result<void> first, Result<int> second) {
    MR_CO_TRY_VOID(first);
    MR_CO_TRY(const int number, second);
    co_return 2 * number;
}

void use_coroutine_macros() {
    EXPECT(twice(ok(), 2).result->value() == 4);
    EXPECT(fails(*twice(Error{ErrorCode::kIo, ""}, 2).result, ErrorCode::kIo));
    EXPECT(fails(*twice(ok(), Error{ErrorCode::kClosed, ""}).result, ErrorCode::kClosed));
}

// millrace/base/check.h
void use_checks() {
    MR_CHECK(true);
    constexpr void (*failed)(const char*, const char*, int) = &check_failed;
    EXPECT(failed != nullptr);
}

// millrace/base/bytes.h
void use_bytes() {
    ByteBuffer buffer = from_hex("0a 1b ff");
    buffer.append(as_bytes("text"));
    const MutableByteView writable = buffer.mutable_view();
    writable[0] = std::byte{0x0b};
    const ByteView view = buffer.view();
    EXPECT(to_hex(view.first(3)) == "0b1bff" && as_text(view.subspan(3)) == "text");
    const Bytes bytes{std::move(buffer)};
    EXPECT(bytes.size() == 7 && !bytes.empty() && Bytes{}.empty() && bytes.data() == bytes.view().data());
    EXPECT(bytes.slice(3) == Bytes::copy_of("text") && bytes.slice(3, 2) == Bytes::copy_of(as_bytes("te")));
    const auto owner = std::make_shared<std::string>("owned");
    const Bytes shared{owner, as_bytes(*owner)};
    const ByteView converted = shared;
    EXPECT(as_text(converted) == "owned" && std::vector<int, DefaultInitAllocator<int>>(3).size() == 3);
}

// millrace/base/strong_id.h, millrace/model/*.h
void use_model() {
    using Ticket = StrongId<std::uint64_t, struct TicketTag>;
    static_assert(std::is_same_v<Ticket::number_type, std::uint64_t> && Ticket{}.number() == 0);
    static_assert(next(Ticket{4}) == Ticket{5} && Ticket{4} < Ticket{5});
    EXPECT(to_string(Ticket{4}) == "4" && std::unordered_map<Ticket, int>{{Ticket{4}, 1}}.contains(Ticket{4}));
    EXPECT(ContainerId{1}.number() + OwnerEpoch{2}.number() == 3);
    static_assert(kNoEventNumber == INT64_MIN);

    const WriterId writer{.bytes = {std::byte{1}}};
    const AttributeId attribute{.bytes = {std::byte{1}}};
    EXPECT(writer == writer && writer > WriterId{} && writer.to_string().starts_with("01") &&
           attribute.to_string().size() == 32);
    EXPECT(attribute > AttributeId{} && std::hash<WriterId>{}(writer) == std::hash<WriterId>{}(writer));
    EXPECT(std::hash<AttributeId>{}(attribute) == std::hash<AttributeId>{}(attribute));

    const KeyRange range{.low = 0.25, .high = 0.5};
    EXPECT(range.overlaps({0, 1}) && range.contains(0.25) && !range.contains(0.5) && range > KeyRange{});

    const SegmentId segment = SegmentId::of(7, StreamEpoch{3});
    EXPECT(segment.value == (std::int64_t{3} << 32) + 7 && segment.number() == 7 && segment.epoch() == StreamEpoch{3});
    EXPECT(segment > SegmentId{.value = 1} && std::hash<SegmentId>{}(segment) == std::hash<SegmentId>{}(segment));
    const StreamName stream{.scope = "s", .stream = "t"};
    EXPECT(StreamName::parse("s/t").value() == stream && stream.to_string() == "s/t" && stream > StreamName{});
    EXPECT(segment_name(stream, segment) == "s/t/7.#epoch.3");
    const ParsedSegmentName parsed = parse_segment_name("s/t/7.#epoch.3").value();
    EXPECT(parsed.stream == stream && parsed.segment == segment && container_hash_key("s/t/7.#epoch.3") == "s/t/7");
    EXPECT(hash_slot_of("s/t/7.#epoch.3") < kHashSlots && container_of("s/t/7.#epoch.3", 1) == ContainerId{0});
    EXPECT(check_user_name("scope", "s").ok() && !check_user_name("scope", "_s") &&
           check_internal_name("scope", "_s").ok());
    static_assert(kMaxUserNameBytes >= 250 && kMaxInternalNameBytes >= 255 && kMaxSegmentNameBytes >= 1024 &&
                  kHashSlots == 4096);
}

}  // namespace

int main() {
    FakeClient fake;
    use(fake);
    use_records();
    use_storage();
    use_topics();
    use_batches();
    use_table_values();
    make_real_clients();
    use_profiles();
    use_errors();
    use_results();
    use_coroutine_macros();
    use_checks();
    use_bytes();
    use_model();
}
