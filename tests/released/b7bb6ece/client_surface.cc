// SPDX-License-Identifier: Apache-2.0
//
// A program that uses everything in the public headers of release b7bb6ece. It must compile, link and run with the next
// release, so never change it. corrected.json lists the breaks.
//
// The functions named use_... run, and check values and defaults. Their designated initialisers name all members of a
// struct in the released order. The functions named call() would need a server, so they are only compiled and linked.
// They pass arguments as users write them, so a new overload must not make them ambiguous.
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

#include <millrace/asio.h>
#include <millrace/base/bytes.h>
#include <millrace/base/check.h>
#include <millrace/base/error.h>
#include <millrace/base/result.h>
#include <millrace/base/strong_id.h>
#include <millrace/batch.h>
#include <millrace/bookmark.h>
#include <millrace/byte_stream.h>
#include <millrace/callbacks.h>
#include <millrace/client.h>
#include <millrace/event_reader.h>
#include <millrace/event_record.h>
#include <millrace/event_writer.h>
#include <millrace/in_memory_server.h>
#include <millrace/keyed_state.h>
#include <millrace/model/ids.h>
#include <millrace/model/key_range.h>
#include <millrace/model/segment_name.h>
#include <millrace/profile.h>
#include <millrace/queue.h>
#include <millrace/reader_group.h>
#include <millrace/schemas.h>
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
                                      EventReader, StreamManager, Client, Bookmark, BookmarkManager, Queue, ReaderBase,
                                      StateWorker, SchemaRegistry, InMemoryServer>);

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
static_assert(std::is_same_v<Completion<int>, std::function<void(Result<int>)>>);
static_assert(std::is_same_v<Ready, std::function<void()>>);

void use_writer_values() {
    const EventWriter::Stats stats{
        .acknowledged_events = 1, .outstanding_bytes = 2, .reconnects = 3, .failed_events = 4, .segments = 5};
    const WriterOptions options{.memory_bytes = kMebibyte, .note_time_every = 1s, .wait_timeout = 2s};
    const WriterOptions defaults;
    EXPECT(defaults.memory_bytes == 64 * kMebibyte && defaults.note_time_every == 0ms && defaults.wait_timeout == 0ms);
}

// millrace/event_reader.h
static_assert(EventReader::Outcome::kEvent != EventReader::Outcome::kTimedOut &&
              EventReader::Outcome::kEvent != EventReader::Outcome::kEndOfStream);

void use_reader_values() {
    const EventReader::Next next{.outcome = EventReader::Outcome::kEvent, .event = {}};
    const Position position{.stream = kStream, .offsets = {{SegmentId{7}, 17}}, .history = 5, .partition_starts = {3}};
    EXPECT(kPosition.to_string() == "s/t:0.7@17" && Position::parse("s/t:0.7@17").value() == position);
    const Position parsed = Position::parse(position.to_string()).value();
    EXPECT(parsed.history == 5 && parsed.partition_starts == position.partition_starts && Position{}.history == 0);
    EXPECT(fails(Position::parse("nonsense"), ErrorCode::kInvalidArgument));
    const ReaderOptions options{
        .from = ReaderOptions::From::kTail, .position = position, .until = position, .memory_bytes = 1 << 20};
    EXPECT(ReaderOptions{}.from == ReaderOptions::From::kHead && ReaderOptions{}.memory_bytes == 16 * kMebibyte);
    const ReaderStats stats{.segments = 1, .buffered_bytes = 2, .retries = 3};
}

// millrace/stream_config.h, millrace/stream_manager.h
const StreamConfig kConfig{.min_segments = 2,
                           .scaling = {.by = ScalingPolicy::By::kEvents, .target_rate = 100, .split_max = 2},
                           .retention = {.by = RetentionPolicy::By::kBytes, .least = 1, .most = 2}};
static_assert(ScalingPolicy::By::kHand != ScalingPolicy::By::kKibibytes);
static_assert(RetentionPolicy::By::kNothing != RetentionPolicy::By::kMilliseconds);
// Programs keep configurations in constants, which a member that owns memory would forbid.
static_assert(std::is_trivially_copyable_v<StreamConfig>);

void use_stream_values() {
    const StreamConfig defaults{.min_segments = 1,
                                .scaling = {.by = ScalingPolicy::By::kHand, .target_rate = 0, .split_max = 0},
                                .retention = {.by = RetentionPolicy::By::kNothing, .least = 0, .most = 0},
                                .writer_timeout = std::nullopt};
    EXPECT(defaults == StreamConfig{} && defaults != StreamConfig{.writer_timeout = 30s});
    const SegmentDescription segment{.id = {7}, .range = {.low = 0, .high = 1}, .start_offset = 1, .length = kLarge};
    const EpochDescription epoch{.epoch = StreamEpoch{3}, .segments = {EpochSegment{.id = {7}, .range = {0, 1}}}};
    EXPECT(epoch != EpochDescription{});
    const StreamStorage storage{.live_bytes = kLarge,
                                .containers = 2,
                                .container_live_bytes = kLarge,
                                .container_dead_bytes = kLarge,
                                .container_stored_bytes = kLarge};

    const TopicConfig config{.partitions = 2, .settings = {{"retention.ms", "1"}}, .stream = {}, .kafka_hash = false};
    EXPECT(TopicConfig{}.partitions == 1 && TopicConfig{}.kafka_hash && !TopicDescription{}.kafka_hash);
    const PartitionChange change{.partitions_before = 0, .containers_before = 1, .containers = 2};
    const PartitionDescription partition{
        .first_segment = {}, .range = {}, .start_offset = std::nullopt, .end_offset = kLarge, .prelude_bytes = kLarge};
    const TopicDescription topic{
        .name = "a_b", .partitions = {partition}, .settings = {{"a", "b"}}, .scale_waits = true, .kafka_hash = true};
    const StreamDescription stream{
        .segments = {segment}, .epoch = StreamEpoch{3}, .sealed = false, .config = kConfig, .topic = topic};
    EXPECT(stream.topic->partitions[0].end_offset == kLarge && !StreamDescription{}.topic);
}

// millrace/batch.h
const BatchRange kRange{.stream = kStream, .segment = {7}, .begin = 8, .end = 17, .partition_starts = {}};

void use_batches() {
    EXPECT(kRange.to_string() == "s/t:0.7@8-17" && BatchRange::parse("s/t:0.7@8-17").value() == kRange);
    EXPECT(fails(BatchRange::parse("nonsense"), ErrorCode::kInvalidArgument));
    EXPECT(BatchRange{}.begin == 0 && BatchRange{}.end == 0 && !BatchOptions{}.from && !BatchOptions{}.until);
}

// millrace/byte_stream.h
void use_byte_values() {
    const ByteReader::Next next{.outcome = ByteReader::Outcome::kBytes, .bytes = Bytes::copy_of("b")};
    EXPECT(next.outcome != ByteReader::Outcome::kEndOfStream);
    EXPECT(ByteReader::Next{}.outcome == ByteReader::Outcome::kTimedOut);
    EXPECT(ByteBounds{} == ByteBounds{.head = 0, .tail = 0});
}

// millrace/reader_group.h
const GroupConfig kGroupConfig{.streams = {GroupStream{.stream = kStream, .from = kPosition, .until = kPosition}},
                               .checkpoint_interval = 1s,
                               .subscription = GroupConfig::Subscription::kManualRelease,
                               .refresh_interval = 2s,
                               .pending_checkpoints_max = 4};
static_assert(GroupConfig::Subscription::kReleaseAtCheckpoint != GroupConfig::Subscription::kNone);

void use_group_values() {
    const GroupName name{.scope = "s", .group = "g"};
    EXPECT(name.to_string() == "s/g" && name == GroupName{"s", "g"} && name < GroupName{"s", "h"});
    EXPECT(GroupConfig{} == GroupConfig{{}, 30s, GroupConfig::Subscription::kNone, 3s, 3});
    EXPECT(GroupStream{.stream = kStream} == GroupStream{kStream, std::nullopt, std::nullopt});

    const GroupDescription::Segment segment{.stream = kStream, .id = {7}, .offset = 17};
    const GroupDescription group{
        .config = kGroupConfig,
        .generation = 2,
        .readers = {GroupDescription::Reader{.name = "r", .segments = {segment}, .sends_heartbeats = true}},
        .unassigned = {segment},
        .streams = {GroupDescription::Stream{.position = kPosition, .unread_bytes = kLarge, .deleted = true}},
        .unread_bytes = kLarge,
        .pending_checkpoints = {"c"},
        .marked = true};

    const SegmentKeys keys{.stream = kStream, .segment = {7}, .range = {0, 1}, .is_lost = true};
    const GroupReaderOptions options{.name = "r",
                                     .takeover_timeout = 5s,
                                     .store_interval = 100ms,
                                     .flush = [] { return ok(); },
                                     .memory_bytes = kMebibyte,
                                     .on_assigned = [](const SegmentKeys&) {},
                                     .on_revoked = [](const SegmentKeys&) {},
                                     .finish_by_hand = true};
    const GroupReaderOptions defaults;
    EXPECT(defaults.takeover_timeout == 10s && defaults.store_interval == 1s && !defaults.flush);
    EXPECT(defaults.memory_bytes == 16 * kMebibyte && !defaults.finish_by_hand);

    using Outcome = GroupReader::Outcome;
    const GroupReader::Next next{
        .outcome = Outcome::kEvent, .event = {}, .stream = &kStream, .checkpoint = "c", .end_offset = kLarge};
    EXPECT(next.outcome != Outcome::kCheckpoint && next.outcome != Outcome::kRejoined);
    EXPECT(next.outcome != Outcome::kEndOfStream && next.outcome != Outcome::kCommitDue);
    EXPECT(GroupReader::Next{}.outcome == Outcome::kTimedOut && GroupReader::Next{}.stream == nullptr);
    EXPECT(TimeWindow{} == TimeWindow{.lower = std::nullopt, .upper = std::nullopt});

    const Checkpoint checkpoint{.name = "c", .positions = {kPosition}};
    EXPECT(Checkpoint::from_bytes(checkpoint.to_bytes()).value() == checkpoint);
    EXPECT(fails(Checkpoint::from_bytes(as_bytes("nonsense")), ErrorCode::kInvalidArgument));
}

// millrace/keyed_state.h
static_assert(kMaxStateBytes >= 1'000'000);
static_assert(StateWorker::Outcome::kWorked != StateWorker::Outcome::kTimedOut &&
              StateWorker::Outcome::kWorked != StateWorker::Outcome::kEndOfStream);

Result<void> handle(const Event& event, KeyContext& key) {
    key.state = key.state ? std::nullopt : std::optional{key.name};
    return key.write(0, key.name, as_text(event.payload));
}

void use_state_values() {
    const StateOptions options{.table = {"s", "k"},
                               .outputs = {kStream},
                               .key = [](const Event& event) { return std::string{as_text(event.payload)}; },
                               .handle = handle,
                               .key_bytes = 32,
                               .memory_bytes = kMebibyte,
                               .commit_interval = 10ms,
                               .name = "w",
                               .takeover_timeout = 5s};
    const StateOptions defaults;
    EXPECT(defaults.key_bytes == 64 && defaults.memory_bytes == 64 * kMebibyte);
    EXPECT(defaults.commit_interval == 1s && defaults.takeover_timeout == 10s);
}

// millrace/schemas.h
static_assert(SchemaFormat::kAvro != SchemaFormat::kProtobuf && SchemaFormat::kAvro != SchemaFormat::kJsonSchema);

void use_schema_values() {
    const RegisteredSchema schema{.id = 7, .format = SchemaFormat::kAvro, .text = "\"long\""};
    const std::string event = schema.with_header("v");
    EXPECT(event == std::string("\0\0\0\0\7v", 6));
    EXPECT(RegisteredSchema::id_of(event).value() == 7 && schema.value_of(event).value() == "v");
}

// millrace/state_synchronizer.h: programs implement this interface.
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

// millrace/transaction.h
static_assert(TransactionStatus::kOpen != TransactionStatus::kCommitting &&
              TransactionStatus::kCommitted != TransactionStatus::kAborting &&
              TransactionStatus::kOpen != TransactionStatus::kAborted);

void use_transaction_values() {
    const TransactionId id{.high = 0, .low = 42};
    EXPECT(id.to_string() == "00000000-0000-0000-0000-00000000002a");
    EXPECT(TransactionId::parse(id.to_string()).value() == id && id > TransactionId{});
    EXPECT(fails(TransactionId::parse("nonsense"), ErrorCode::kInvalidArgument));
    const TransactionOptions defaults;
    EXPECT(defaults.lease == 60s && defaults.memory_bytes == 64 * kMebibyte && defaults.writer_name.empty());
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
    EXPECT(TableOptions{}.timeout == 30s && kEntry.version == kVersion);
    const TableScan all;
    EXPECT(!all.primary && all.prefix.empty() && !all.from && !all.to && !all.keys_only);
}

// millrace/bookmark.h
void use_bookmark_values() {
    const BookmarkName name{.scope = "s", .bookmark = "b"};
    EXPECT(name.to_string() == "s/b" && name == BookmarkName{"s", "b"} && name < BookmarkName{"s", "c"});
    const BookmarkDescription bookmark{.name = "b",
                                       .reader = "r",
                                       .streams = {BookmarkDescription::Stream{.position = {}, .unread_bytes = kLarge}},
                                       .committed_at = Time{},
                                       .marked = true};
}

// millrace/queue.h
static_assert(int(Queue::Verdict::kAccept) == 1 && int(Queue::Verdict::kRelease) == 2 &&
              int(Queue::Verdict::kReject) == 3 && int(Queue::Verdict::kRenew) == 4 &&
              int(Queue::Verdict::kReturn) == 5);
static_assert(Queue::Outcome{} == Queue::Outcome::kUnknown && Queue::Outcome::kDone != Queue::Outcome::kLost);

void use_queue_values() {
    const QueueRecord record{.event = {},
                             .topic = "t",
                             .partition = 1,
                             .offset = kLarge,
                             .deliveries = 2,
                             .lock = 20s,
                             .receipt = "r",
                             .delivery_limit = 5};
    const Queue::Round round{.outcomes = {Queue::Outcome::kDone}, .records = {record}};
    const Queue::Settlement returned{.receipt = "r", .verdict = Queue::Verdict::kReturn, .pause = 1s};
    EXPECT(Queue::Settlement{"r"}.verdict == Queue::Verdict::kAccept && Queue::Settlement{"r"}.pause == 0ms);
}

// millrace/security.h. A client connects only when it is used, so this function needs no server.
void use_clients() {
    const ClientOptions defaults;
    EXPECT(defaults.connect_timeout == 10s && defaults.retry_timeout == 0ms && !defaults.compress);
    static_assert(LogLevel::kDebug < LogLevel::kInfo && LogLevel::kWarn < LogLevel::kError);
    const TlsOptions& tls = defaults.tls;
    EXPECT(!tls.enabled && (tls.ca_file + tls.certificate_file + tls.key_file + tls.server_name).empty());
    const ClientCredentials& nobody = defaults.credentials;
    EXPECT((nobody.user + nobody.password + nobody.token_file).empty() && !nobody.token && !nobody.allow_plaintext);

    const Result<std::unique_ptr<Client>> client = Client::create(
        {.controller = "127.0.0.1:9090,127.0.0.1:9091",
         .connect_timeout = 10s,
         .retry_timeout = 0ms,
         .tls = {.enabled = false, .ca_file = "", .certificate_file = "", .key_file = "", .server_name = ""},
         .credentials = {.user = "u", .password = "p", .token_file = "", .token = nullptr, .allow_plaintext = true},
         .log = [](LogLevel, std::string_view) {},
         .compress = true});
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

// millrace/in_memory_server.h
void use_in_memory_server() {
    const std::unique_ptr<InMemoryServer> server = InMemoryServer::create([](LogLevel, std::string_view) {}).value();
    const std::unique_ptr<Client> client = server->create_client().value();
    EXPECT(client->streams().create_scope("s").value() && client->streams().create_stream(kStream, {}).value());
    EXPECT(server->split(kStream).ok() && server->merge(kStream, 0).ok());
    EXPECT(client->streams().create_topic("s", "jobs", {}).value());
    EXPECT(server->create_queue({"s", "g"}, "jobs").ok());
    EXPECT(server->create_queue({"s", "h"}, "jobs", {{"share.delivery.count.limit", "3"}}).ok());
    EXPECT(server->move_segments().ok() && server->cut_connections().ok() && server->isolate(*client).ok());
    EXPECT(server->fail_calls(kUnused).ok() && server->heal().ok() && server->stop().ok() && server->start().ok());
}

// Compiles only if the call returns exactly a Result<T>.
template <class T = void, class Actual>
void gives(Actual) {
    static_assert(std::is_same_v<Actual, Result<T>>);
}

template <class T>
void ignore(Result<T>) {}

void call(EventWriter& writer) {
    const std::string text = "text";
    const auto count = [](const Result<void>&) {};
    gives(writer.write("key", "payload"));
    gives(writer.write(text, text, count));
    gives(writer.write("key", "payload", {}));
    gives(writer.write("key", "payload", nullptr));
    gives(writer.write_unkeyed("payload"));
    gives(writer.write_unkeyed(text, count));
    gives(writer.write_record({.key = "k", .value = "v"}));
    gives(writer.write_record({}, count));
    gives<bool>(writer.try_write("key", "payload"));
    gives<bool>(writer.try_write(text, text, count));
    gives<bool>(writer.try_write_record({.key = "k"}));
    gives<bool>(writer.try_write_record({}, count));
    gives(writer.write_and_wait("key", "payload"));
    gives(writer.note_time(kLarge));
    gives(writer.flush());
    writer.flush(count);
    gives(writer.flush_within(1s));
    gives(writer.close_within(1s));
    gives(writer.close());
    writer.when_ready([] {});
    writer.abandon();
    [[maybe_unused]] const EventWriter::Stats stats = std::as_const(writer).stats();
}

template <class Reader>
void call_as_reader(Reader& reader) {
    reader.when_ready([] {});
    reader.interrupt();
    [[maybe_unused]] const ReaderStats stats = std::as_const(reader).stats();
}

void call(ReaderBase& reader) {
    call_as_reader(reader);
    gives<std::int64_t>(reader.lag());
}

void call(EventReader& reader) {
    call(static_cast<ReaderBase&>(reader));
    gives<EventReader::Next>(reader.next(1s));
    const Position position = std::as_const(reader).position();
}

void call(StreamManager& streams) {
    gives<bool>(streams.create_scope("s"));
    gives<Names>(streams.list_scopes());
    gives(streams.delete_scope("s"));
    gives(streams.delete_scope_recursive("s"));
    gives<bool>(streams.create_stream(kStream, {.min_segments = 4}));
    gives<bool>(streams.create_stream({"s", "t"}, {}));
    gives<Names>(streams.list_streams("s"));
    gives<StreamName>(streams.resolve("kafka/web_orders"));
    gives<StreamDescription>(streams.describe(kStream));
    gives<StreamStorage>(streams.storage({"s", "t"}));
    gives<std::vector<EpochDescription>>(streams.epochs(kStream));
    gives<std::vector<EpochDescription>>(streams.epochs(kStream, 1));
    gives<StreamConfig>(streams.configuration(kStream));
    gives(streams.update_configuration(kStream, {.min_segments = 2, .scaling = {}, .retention = {}}));
    gives(streams.change_configuration(kStream, ConfigChange{[](StreamConfig&) { return ok(); }}));
    gives(streams.scale(kStream, {SegmentId{7}}, {{0, 0.5}, {0.5, 1}}));
    gives<Position>(streams.head(kStream));
    gives<Position>(streams.tail(kStream));
    gives<Position>(streams.position_at({"s", "t"}, std::chrono::system_clock::now() - 1h));
    gives(streams.truncate(kStream, kPosition));
    gives(streams.seal(kStream));
    gives(streams.remove(kStream));
    gives<bool>(streams.create_topic("s", "t", {}));
    gives<std::string>(streams.topic_name({"s", "t"}));
    gives(streams.change_topic_settings({"s", "t"}, {{"retention.ms", "1"}, {"segment.ms", std::nullopt}}));
    gives<PartitionChange>(streams.set_partitions({"s", "t"}, 3));
    gives<PartitionChange>(streams.set_partitions(kStream, 3, true));
}

void call(ByteWriter& writer) {
    gives(writer.write("bytes"));
    gives(writer.write(std::string{"bytes"}));
    gives(writer.flush());
    gives(writer.truncate(std::as_const(writer).offset()));
    gives(writer.seal());
    writer.abandon();
}

void call(ByteReader& reader) {
    gives<ByteReader::Next>(reader.read(100, 1s));
    gives(reader.seek(std::as_const(reader).offset()));
    gives<ByteBounds>(reader.bounds());
}

void call(GroupReader& reader) {
    Transaction* const transaction = nullptr;
    call(static_cast<ReaderBase&>(reader));
    gives<GroupReader::Next>(reader.next(1s));
    reader.finish(GroupReader::Next{});
    gives<TimeWindow>(reader.time_window({"s", "t"}));
    gives(reader.commit());
    gives(reader.commit_with({transaction}));
    gives(reader.close());
    reader.commit_async(ignore<void>);
    reader.commit_with_async({transaction}, ignore<void>);
    reader.close_async(ignore<void>);
    const std::string& name = std::as_const(reader).name();
}

void call(StateWorker& worker) {
    call_as_reader(worker);
    gives<StateWorker::Outcome>(worker.process(1s));
    gives(worker.close());
}

void call(GroupManager& groups) {
    const GroupName name{"s", "g"};
    gives<bool>(groups.create(name, kGroupConfig));
    gives<bool>(groups.create({"s", "g"}, {.streams = {{kStream}}}));
    gives<Names>(groups.list("s"));
    gives<GroupConfig>(groups.configuration(name));
    gives<GroupDescription>(groups.describe(name));
    call(*groups.join(name).value());
    call(*groups.join(name, {.name = "q"}).value());
    call(*groups.join_with_bookmark({"s", "g"}).value());
    call(*groups.join_with_bookmark(name, {}).value());
    call(*groups.join_with_state(name, {.table = {"s", "k"}, .handle = handle}).value());
    groups.join_async(name, {}, ignore<std::unique_ptr<GroupReader>>);
    groups.join_with_bookmark_async(name, {}, ignore<std::unique_ptr<GroupReader>>);
    gives<Checkpoint>(groups.checkpoint(name, "c", 10s));
    gives(groups.reset_to_checkpoint(name, groups.last_checkpoint(name).value()));
    gives(groups.reset(name, kGroupConfig));
    gives(groups.reset_to_time(name, std::chrono::system_clock::now()));
    gives(groups.release(name, kPosition));
    gives(groups.reader_offline(name, "r"));
    gives(groups.recover_readers(name));
    gives(groups.unmark(name));
    gives(groups.remove(name));
}

void call(StateSynchronizer& synchronizer) {
    gives<bool>(synchronizer.fetch());
    gives<bool>(synchronizer.wait_for_change(1s));
    gives<bool>(synchronizer.update([] { return Names{"a"}; }));
    gives(synchronizer.update_unconditionally({"b"}));
    gives(synchronizer.compact());
    const std::int64_t sum =
        std::as_const(synchronizer).bytes_since_snapshot() + std::as_const(synchronizer).revision();
}

void call(Transaction& transaction) {
    call(transaction.events());
    gives(transaction.write("key", "payload"));
    gives(transaction.flush());
    gives(transaction.commit());
    gives(transaction.commit(5));
    gives(transaction.commit(std::nullopt));
    gives(transaction.wait_until_visible(1s));
    gives(transaction.abort());
    gives<TransactionStatus>(transaction.status());
    transaction.commit_async(ignore<void>);
    transaction.abort_async(ignore<void>);
}

void call(TransactionalWriter& writer) {
    const std::unique_ptr<const Transaction> transaction = writer.begin().value();
    call(*writer.resume(transaction->id()).value());
    gives<TransactionStatus>(writer.status(transaction->id()));
    writer.begin_async(ignore<std::unique_ptr<Transaction>>);
}

void call(Table& table) {
    [[maybe_unused]] const TableConfig config = std::as_const(table).config();
    gives<std::uint64_t>(table.size());
    gives<std::optional<TableEntry>>(table.get({"p", "s"}));
    gives<TableVersion>(table.put({"p"}, "v"));
    gives<TableVersion>(table.put(kKey, kEntry.value, kVersion));
    gives(table.remove({"p"}));
    gives(table.remove(kKey, kVersion));
    gives<std::vector<TableVersion>>(
        table.put_all({{.key = kKey, .value = "v", .expected = TableVersion::absent()}, {{"p"}, "w"}}));
    gives(table.remove_all({{.key = kKey, .expected = kVersion}}));
    gives<std::optional<TableEntry>>(table.scan().value()->next());
    gives<std::unique_ptr<TableIterator>>(
        table.scan({.primary = "p", .prefix = "s", .from = "sa", .to = "sz", .keys_only = true}));
    table.get_async(kKey, ignore<std::optional<TableEntry>>);
    table.put_async({{kKey, "v"}}, ignore<std::vector<TableVersion>>);
    table.remove_async({{kKey}}, [](const Result<void>&) {});
    gives(table.wait());
}

void call(TableManager& tables) {
    gives<bool>(tables.create({"s", "k"}));
    gives<bool>(tables.create({"s", "k"}, {.partitions = 1}));
    call(*tables.open({"s", "k"}).value());
    call(*tables.open({"s", "k"}, {.timeout = 1s}).value());
    gives<Names>(tables.list("s"));
    gives(tables.remove({"s", "k"}));
}

void call(Bookmark& bookmark) {
    Transaction* const transaction = nullptr;
    gives(bookmark.commit({}, {kPosition}));
    gives(bookmark.commit({transaction}, std::as_const(bookmark).positions()));
    const std::optional<Position> position = std::as_const(bookmark).position({"s", "t"});
}

void call(BookmarkManager& bookmarks) {
    call(*bookmarks.open({"s", "b"}).value());
    gives<BookmarkDescription>(bookmarks.describe({"s", "b"}));
    gives<std::vector<BookmarkDescription>>(bookmarks.list("s"));
    gives(bookmarks.unmark({"s", "b"}));
    gives(bookmarks.remove({"s", "b"}));
}

void call(Queue& queue) {
    gives<std::vector<QueueRecord>>(queue.take(1, 20s));
    gives<std::vector<Queue::Outcome>>(queue.settle({{"r"}, {.receipt = "s", .verdict = Queue::Verdict::kRenew}}, 1s));
    gives<Queue::Round>(queue.settle_and_take({}, 1, 20s));
    queue.take_async(1, 20s, ignore<std::vector<QueueRecord>>);
    queue.settle_async({}, 1s, ignore<std::vector<Queue::Outcome>>);
    queue.interrupt();
}

void call(SchemaRegistry& schemas) {
    gives<RegisteredSchema>(schemas.add("s", "t-value", SchemaFormat::kAvro, "\"long\""));
    gives<RegisteredSchema>(schemas.newest("s", "t-value"));
    gives<RegisteredSchema>(schemas.find("s", 7));
}

}  // namespace

void call(Client& client) {
    call(client.streams());
    call(client.groups());
    call(client.tables());
    call(client.bookmarks());
    call(client.schemas());
    call(*client.open_queue({"s", "g"}).value());
    call(*client.open_bookmark({"s", "b"}).value());
    call(*client.create_writer(kStream).value());
    call(*client.create_writer({"s", "t"}, {}).value());
    call(*client.create_writer(kStream, {.note_time_every = 1s}).value());
    call(*client.create_reader(kStream).value());
    call(*client.create_reader({"s", "t"}, {}).value());
    call(*client.create_reader(kStream, {.from = ReaderOptions::From::kTail}).value());
    call(*client.create_byte_writer({"s", "t"}).value());
    call(*client.create_byte_reader({"s", "t"}).value());
    call(*client.create_transactional_writer({"s", "t"}).value());
    call(*client.create_transactional_writer(kStream, {.lease = 10s, .memory_bytes = 1, .writer_name = "w"}).value());
    Text text;
    call(*client.create_synchronizer({"s", "t"}, text).value());
    gives<std::vector<BatchRange>>(client.batch_ranges({"s", "t"}));
    gives<std::vector<BatchRange>>(client.batch_ranges(kStream, {.from = kPosition, .until = kPosition}));
    call(*client.create_batch_reader(kRange).value());
    client.abandon();
}

// millrace/asio.h
asio::Awaitable<void> call(Client& client, EventReader& reader, EventWriter& writer, TransactionalWriter& transactional,
                           Queue& queue) {
    const GroupName name{"s", "g"};
    const std::string text = "text";
    gives<EventReader::Next>(co_await asio::next(reader));
    co_await asio::ready(reader);
    gives(co_await asio::write(writer, "key", text));
    gives(co_await asio::write(writer, text, text, [](const Result<void>&) {}));
    gives(co_await asio::flush(writer));
    gives(co_await asio::call<void>([&writer](auto done) { writer.flush(std::move(done)); }));

    MR_CO_TRY(const std::unique_ptr<GroupReader> member, co_await asio::join(client.groups(), name));
    const GroupReaderOptions options;
    gives<std::unique_ptr<GroupReader>>(co_await asio::join(client.groups(), name, options));
    gives<std::unique_ptr<GroupReader>>(co_await asio::join_with_bookmark(client.groups(), name));
    gives<GroupReader::Next>(co_await asio::next(*member));
    gives(co_await asio::commit(*member));

    MR_CO_TRY(const std::unique_ptr<Transaction> transaction, co_await asio::begin(transactional));
    const std::vector<Transaction*> transactions{transaction.get()};
    gives(co_await asio::commit_with(*member, transactions));
    gives(co_await asio::commit(*transaction));
    gives(co_await asio::abort(*transaction));

    const std::vector<Queue::Settlement> settlements;
    gives<std::vector<QueueRecord>>(co_await asio::take(queue, 1, 20s));
    gives<std::vector<Queue::Outcome>>(co_await asio::settle(queue, settlements, 1s));
    co_return co_await asio::close(*member);
}

int main() {
    use_records();
    use_writer_values();
    use_reader_values();
    use_stream_values();
    use_batches();
    use_byte_values();
    use_group_values();
    use_state_values();
    use_schema_values();
    use_transaction_values();
    use_table_values();
    use_bookmark_values();
    use_queue_values();
    use_clients();
    use_profiles();
    use_errors();
    use_results();
    use_coroutine_macros();
    use_checks();
    use_bytes();
    use_model();
    use_in_memory_server();
}
