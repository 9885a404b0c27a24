// SPDX-License-Identifier: Apache-2.0
//
// A program that uses everything the client library of release a318d55 added to that of 06a9192. The two programs
// together cover the public headers. It must compile, link and run with each later release, so never change it.
//
// Four forms catch four kinds of break:
//   - The fakes override every virtual function of the release. A function that is gone or has other parameters fails
//     at `override`, and a new pure virtual function makes its fake abstract.
//   - Calls through the interfaces pass arguments as users write them, so a new overload must not make them ambiguous.
//   - Designated initialisers name all members of a struct in the released order.
//   - The fakes return or record their arguments, which shows the values of default arguments.
#include <chrono>
#include <coroutine>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include <millrace/batch.h>
#include <millrace/byte_stream.h>
#include <millrace/client.h>
#include <millrace/reader_group.h>
#include <millrace/security.h>
#include <millrace/state_synchronizer.h>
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

template <class T>
bool fails(const Result<T>& result, ErrorCode code) {
    return !result.ok() && result.error().is(code);
}

template <class... Interface>
constexpr bool kHaveVirtualDestructors = (std::has_virtual_destructor_v<Interface> && ...);
static_assert(kHaveVirtualDestructors<ByteWriter, ByteReader, GroupReader, GroupManager, SharedState, StateSynchronizer,
                                      Transaction, TransactionalWriter, TableIterator, Table, TableManager>);

// millrace/event_writer.h
static_assert(kMaxEventBytes >= 1024 * kMebibyte);

class FakeWriter : public EventWriter {
public:
    Result<void> write(std::string_view key, std::string_view payload, Acknowledged) override {
        written = std::string{key} + "=" + std::string{payload};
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
    Stats stats() const override { return {}; }
    Result<void> note_time(std::int64_t) override { return ok(); }

    std::string written;
    int flushes = 0;
};

void use(EventWriter& writer) {
    EXPECT(writer.note_time(5).ok() && fails(writer.EventWriter::note_time(5), ErrorCode::kUnsupported));
    const WriterOptions options{.memory_bytes = kMebibyte, .note_time_every = 1s};
    EXPECT(options.note_time_every == 1s && WriterOptions{}.note_time_every == 0ms);
    EXPECT(WriterOptions{}.memory_bytes == 64 * kMebibyte && ReaderOptions{}.memory_bytes == 16 * kMebibyte);
}

// millrace/stream_config.h, millrace/stream_manager.h
class FakeManager : public StreamManager {
public:
    Result<bool> create_scope(const std::string&) override { return true; }
    Result<Names> list_scopes() override { return Names{}; }
    Result<void> delete_scope(const std::string&) override { return ok(); }
    Result<bool> create_stream(const StreamName&, const StreamConfig&) override { return true; }
    Result<Names> list_streams(const std::string&) override { return Names{}; }
    Result<StreamDescription> describe(const StreamName&) override { return StreamDescription{}; }
    Result<std::vector<EpochDescription>> epochs(const StreamName&, std::size_t) override {
        return std::vector<EpochDescription>{};
    }
    Result<StreamConfig> configuration(const StreamName&) override { return StreamConfig{}; }
    Result<void> update_configuration(const StreamName&, const StreamConfig&) override { return ok(); }
    Result<void> scale(const StreamName&, const std::vector<SegmentId>&, const std::vector<KeyRange>&) override {
        return ok();
    }
    Result<void> truncate(const StreamName&, const Position&) override { return ok(); }
    Result<void> seal(const StreamName&) override { return ok(); }
    Result<void> remove(const StreamName&) override { return ok(); }
    Result<Position> head(const StreamName&) override { return kPosition; }
    Result<Position> tail(const StreamName&) override { return kPosition; }
    Result<Position> position_at(const StreamName&, Time) override { return kPosition; }
    Result<void> delete_scope_recursive(const std::string&) override { return ok(); }
};

void use(StreamManager& streams) {
    EXPECT(streams.position_at({"s", "t"}, std::chrono::system_clock::now() - 1h).value() == kPosition);
    EXPECT(streams.delete_scope_recursive("s").ok());
    EXPECT(fails(streams.StreamManager::position_at(kStream, {}), ErrorCode::kUnsupported));
    EXPECT(fails(streams.StreamManager::delete_scope_recursive("s"), ErrorCode::kUnsupported));
    const StreamConfig defaults{.min_segments = 1,
                                .scaling = {.by = ScalingPolicy::By::kHand, .target_rate = 0, .split_max = 0},
                                .retention = {.by = RetentionPolicy::By::kNothing, .least = 0, .most = 0},
                                .writer_timeout = std::nullopt};
    EXPECT(defaults == StreamConfig{} && defaults != StreamConfig{.writer_timeout = 30s});
}

// millrace/batch.h
const BatchRange kRange{.stream = kStream, .segment = {7}, .begin = 8, .end = 17};

void use_batches() {
    EXPECT(kRange.to_string() == "s/t:0.7@8-17" && BatchRange::parse("s/t:0.7@8-17").value() == kRange);
    EXPECT(fails(BatchRange::parse("nonsense"), ErrorCode::kInvalidArgument));
    EXPECT(BatchRange{}.begin == 0 && BatchRange{}.end == 0 && !BatchOptions{}.from && !BatchOptions{}.until);
}

class FakeReader : public EventReader {
public:
    Result<Next> next(Milliseconds) override { return Next{.outcome = Outcome::kEndOfStream, .event = {}}; }
    Position position() const override { return kPosition; }
};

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

class FakeGroupReader : public GroupReader {
public:
    explicit FakeGroupReader(std::string name) : name_{std::move(name)} {}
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

void use(GroupReader& reader) {
    using Outcome = GroupReader::Outcome;
    const GroupReader::Next next = reader.next(1s).value();
    EXPECT(next.outcome == Outcome::kEvent && as_text(next.event.payload) == "e" && *next.stream == kStream);
    EXPECT(next.checkpoint == "c" && next.outcome != Outcome::kCheckpoint && next.outcome != Outcome::kRejoined);
    EXPECT(next.outcome != Outcome::kEndOfStream);
    EXPECT(GroupReader::Next{}.outcome == Outcome::kTimedOut && GroupReader::Next{}.stream == nullptr);
    EXPECT(reader.time_window({"s", "t"}).value() == TimeWindow{1, {}} && !TimeWindow{}.lower && !TimeWindow{}.upper);
    EXPECT(std::as_const(reader).name() == "r" && reader.commit().ok() && reader.close().ok());
}

class FakeGroups : public GroupManager {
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

// millrace/client.h
class FakeClient : public Client {
public:
    StreamManager& streams() override { return streams_; }
    Result<std::unique_ptr<EventWriter>> create_writer(const StreamName&, WriterOptions) override {
        return std::unique_ptr<EventWriter>{std::make_unique<FakeWriter>()};
    }
    Result<std::unique_ptr<EventReader>> create_reader(const StreamName&, ReaderOptions) override {
        return std::unique_ptr<EventReader>{std::make_unique<FakeReader>()};
    }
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

private:
    FakeManager streams_;
    FakeGroups groups_;
    FakeTables tables_;
};

void use(Client& client) {
    use(client.streams());
    use(client.groups());
    use(client.tables());
    use(*client.create_writer(kStream, {.note_time_every = 1s}).value());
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
    [[maybe_unused]] GroupManager& groups = (*client)->groups();
    [[maybe_unused]] TableManager& tables = (*client)->tables();
    const ClientCredentials bearer{.token = []() -> Result<std::string> { return std::string{"token"}; }};
    EXPECT(bearer.token().value() == "token");
    EXPECT(fails(Client::create({.tls = {.ca_file = "/no/such/file"}}), ErrorCode::kInvalidArgument));
}

// millrace/base/result.h: the program of 06a9192 leaves out the macros for coroutines.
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

}  // namespace

int main() {
    FakeClient fake;
    use(fake);
    use_batches();
    use_table_values();
    make_real_clients();
    use_coroutine_macros();
}
