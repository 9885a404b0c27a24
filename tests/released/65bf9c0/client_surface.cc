// SPDX-License-Identifier: Apache-2.0
//
// A program that uses everything the client library of release 65bf9c0 added to that of 74d68e0. It must compile, link
// and run with each later release, so never change it. ../a318d55/client_surface.cc explains its forms.
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <millrace/bookmark.h>
#include <millrace/client.h>
#include <millrace/event_record.h>

using namespace millrace;

#define EXPECT(...)                                                                \
    do {                                                                           \
        if (!(__VA_ARGS__)) {                                                      \
            std::fprintf(stderr, "%s:%d: %s\n", __FILE__, __LINE__, #__VA_ARGS__); \
            std::exit(1);                                                          \
        }                                                                          \
    } while (false)

const StreamName kStream{"s", "t"};
const Error kUnused{ErrorCode::kInternal, "not called"};
constexpr std::int64_t kLarge = std::int64_t{1} << 50;

// The older programs have whole subclasses of these four interfaces, so the new functions are enough here.
struct NewWriter : EventWriter {
    Result<void> write_record(const EventRecord&, Acknowledged) override = 0;
};
struct NewGroupReader : GroupReader {
    Result<void> commit_with(const std::vector<Transaction*>&) override = 0;
};
struct NewGroups : GroupManager {
    Result<std::unique_ptr<GroupReader>> join_with_bookmark(const GroupName&, GroupReaderOptions) override = 0;
};
struct NewClient : Client {
    BookmarkManager& bookmarks() override = 0;
};

// This only has to compile and link.
bool call_them(Client& client, EventWriter& writer, Transaction& transaction, const GroupReader::Next& next) {
    const std::unique_ptr<GroupReader> reader = client.groups().join_with_bookmark({"s", "g"}).value();
    const std::unique_ptr<Bookmark> bookmark = client.open_bookmark({"s", "b"}).value();
    return writer.write_record({.key = "k", .value = "v"}).ok() &&
           writer.write_record({}, [](const Result<void>&) {}).ok() &&
           client.groups().join_with_bookmark({"s", "g"}, {}).ok() && client.bookmarks().list("s").ok() &&
           next.outcome == GroupReader::Outcome::kCommitDue && reader->commit_with({&transaction}).ok() &&
           bookmark->commit({&transaction}, {}).ok();
}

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

void use_bookmarks() {
    const BookmarkName name{.scope = "s", .bookmark = "b"};
    EXPECT(name.to_string() == "s/b" && name == BookmarkName{"s", "b"} && name < BookmarkName{"s", "c"});
    FakeBookmarks fake;
    BookmarkManager& bookmarks = fake;
    const std::unique_ptr<Bookmark> bookmark = bookmarks.open({"s", "b"}).value();
    Position position;
    position.stream = kStream;
    EXPECT(bookmark->commit({}, {position}).ok() && bookmark->positions().size() == 1);
    EXPECT(bookmark->position({"s", "t"})->stream == kStream && !bookmark->position({"s", "other"}));
    EXPECT(bookmarks.describe({"s", "b"})->streams[0].unread_bytes == kLarge);
    EXPECT(!bookmarks.list("s").ok() && bookmarks.remove({"s", "b"}).ok());
}

// Has only the functions that a subclass must have.
class PlainManager : public StreamManager {
public:
    Result<bool> create_scope(const std::string&) override { return kUnused; }
    Result<std::vector<std::string>> list_scopes() override { return kUnused; }
    Result<void> delete_scope(const std::string&) override { return kUnused; }
    Result<bool> create_stream(const StreamName&, const StreamConfig&) override { return kUnused; }
    Result<std::vector<std::string>> list_streams(const std::string&) override { return kUnused; }
    Result<StreamDescription> describe(const StreamName&) override { return kUnused; }
    Result<std::vector<EpochDescription>> epochs(const StreamName&, std::size_t) override { return kUnused; }
    Result<StreamConfig> configuration(const StreamName&) override { return kUnused; }
    Result<void> update_configuration(const StreamName&, const StreamConfig&) override { return kUnused; }
    Result<void> scale(const StreamName&, const std::vector<SegmentId>&, const std::vector<KeyRange>&) override {
        return kUnused;
    }
    Result<void> truncate(const StreamName&, const Position&) override { return kUnused; }
    Result<void> seal(const StreamName&) override { return kUnused; }
    Result<void> remove(const StreamName&) override { return kUnused; }
    Result<Position> head(const StreamName&) override { return kUnused; }
    Result<Position> tail(const StreamName&) override { return kUnused; }
};

class FakeManager : public PlainManager {
public:
    Result<bool> create_topic(const std::string&, const std::string&, const TopicConfig& config) override {
        return config.partitions == 1 && config.settings.empty() && config.stream == StreamConfig{};
    }
    Result<std::string> topic_name(const StreamName& stream) override { return stream.stream; }
    Result<void> change_topic_settings(const StreamName&, const TopicSettingChanges&) override { return ok(); }
    Result<PartitionChange> set_partitions(const StreamName&, std::int32_t partitions, bool only_plan) override {
        return PartitionChange{
            .partitions_before = 0, .containers_before = 1, .containers = only_plan ? 1 : partitions};
    }
};

void use_topics() {
    PlainManager plain;
    EXPECT(plain.create_topic("s", "t", {}).error().is(ErrorCode::kUnsupported));
    EXPECT(plain.change_topic_settings(kStream, {}).error().is(ErrorCode::kUnsupported));
    EXPECT(plain.set_partitions(kStream, 2).error().is(ErrorCode::kUnsupported));
    EXPECT(plain.topic_name(kStream)->empty());

    FakeManager fake;
    StreamManager& streams = fake;
    EXPECT(streams.create_topic("s", "t", {}).value() && streams.topic_name({"s", "t"}).value() == "t");
    EXPECT(
        !streams.create_topic("s", "t", {.partitions = 2, .settings = {{"retention.ms", "1"}}, .stream = {}}).value());
    EXPECT(streams.change_topic_settings({"s", "t"}, {{"retention.ms", "1"}, {"segment.ms", std::nullopt}}).ok());
    EXPECT(streams.set_partitions({"s", "t"}, 3)->containers == 3 &&
           streams.set_partitions(kStream, 3, true)->containers == 1);

    const PartitionDescription partition{
        .first_segment = {}, .range = {}, .start_offset = std::nullopt, .end_offset = kLarge, .prelude_bytes = kLarge};
    const TopicDescription topic{
        .name = "a_b", .partitions = {partition}, .settings = {{"a", "b"}}, .scale_waits = true};
    const StreamDescription stream{.segments = {}, .epoch = {}, .sealed = false, .config = {}, .topic = topic};
    EXPECT(stream.topic->partitions[0].end_offset == kLarge && !StreamDescription{}.topic);
}

int main() {
    use_records();
    use_bookmarks();
    use_topics();
    EXPECT(Error{kUnused}.with_unknown_fate().not_applied().fate() == Fate::kNotApplied);
}
