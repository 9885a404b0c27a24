// SPDX-License-Identifier: Apache-2.0
//
// Goal: docs/formats describes our files exactly. Method: the test decodes each page's example bytes. They must mean
// what the page says, and must match what the code writes.
#include <gtest/gtest.h>

#include <algorithm>
#include <cctype>
#include <fstream>
#include <map>
#include <string>

#include "common/base/bytes.h"
#include "segmentstore/log/bookie/ledger_state.h"
#include "segmentstore/log/journal/batch.h"
#include "segmentstore/log/journal/format.h"
#include "segmentstore/state/entry.h"
#include "segmentstore/state/operation.h"
#include "segmentstore/state/topic_change.h"
#include "segmentstore/state/topic_snapshot.h"
#include "segmentstore/store/store_format.h"

namespace millrace {
namespace {

bool is_hex(const std::string& text) {
    return !text.empty() && std::all_of(text.begin(), text.end(), [](unsigned char c) {
        return c == ' ' || (std::isxdigit(c) != 0 && std::isupper(c) == 0);
    });
}

// Parses a page's examples. They are indented by four spaces, have the form "Name: hex digits", and may continue on
// lines without a name.
class PageExamples {
public:
    explicit PageExamples(const std::string& page) : page_{page} {
        std::ifstream file{std::string{MILLRACE_SOURCE_DIR} + "/docs/formats/" + page};
        std::string last;
        for (std::string line; std::getline(file, line);) {
            if (!line.starts_with("    ")) {
                last.clear();
                continue;
            }
            const std::string content = line.substr(line.find_first_not_of(' '));
            const std::size_t colon = content.find(": ");
            if (colon != std::string::npos && is_hex(content.substr(colon + 2))) {
                last = content.substr(0, colon);
                EXPECT_TRUE(digits_.emplace(last, content.substr(colon + 2)).second)
                    << page << " has " << last << " twice";
            } else if (!last.empty() && is_hex(content)) {
                digits_[last] += content;
            } else {
                ADD_FAILURE() << page << ": not an example: " << content;
            }
        }
    }
    // Checks that the test used every example, because an example that is never decoded proves nothing.
    ~PageExamples() {
        for (const auto& [name, digits] : digits_) ADD_FAILURE() << page_ << ": nobody decodes the example " << name;
    }

    ByteBuffer take(const std::string& name) {
        const auto found = digits_.find(name);
        if (found == digits_.end()) {
            ADD_FAILURE() << page_ << " has no example " << name;
            return {};
        }
        ByteBuffer bytes = from_hex(found->second);
        digits_.erase(found);
        return bytes;
    }

private:
    const std::string page_;
    std::map<std::string, std::string> digits_;
};

ByteBuffer padded(ByteBuffer bytes) {
    bytes.append(as_bytes(std::string(log::kBlockBytes - bytes.size(), '\0')));
    return bytes;
}

TEST(BookiePage, ExampleIsWhatTheCodeReadsAndWrites) {
    PageExamples page{"bookie.md"};
    const Bytes bytes{page.take("State")};
    const bookie::LedgerState state{.id = bookie::LedgerId{(1ll << 62) + 5},
                                    .fenced = true,
                                    .owner = bookie::LedgerOwner{"c1", ContainerId{7}, OwnerEpoch{3}}};
    EXPECT_EQ(to_hex(bookie::encode_state(state)), to_hex(bytes));
    EXPECT_TRUE(bookie::decode_state(bytes).value() == state);
}

TEST(JournalPage, ExamplesAreWhatTheCodeReadsAndWrites) {
    PageExamples page{"journal.md"};

    const ByteBuffer file_block = padded(page.take("FileHeader"));
    const auto file = log::decode_file_header(file_block.view());
    ASSERT_TRUE(file.ok()) << file.error().to_string();
    EXPECT_EQ(file->file_seq, 26u);
    EXPECT_EQ(file->salt, 0x1122334455667788u);
    EXPECT_EQ(file->previous_seq, 25u);
    EXPECT_EQ(file->file_bytes, 64u * 1024 * 1024);
    ByteBuffer written;
    written.resize(log::kBlockBytes);
    log::encode_file_header(*file, written.mutable_view());
    EXPECT_EQ(to_hex(written), to_hex(file_block));

    const ByteBuffer batch = padded(page.take("Batch"));
    auto header = log::decode_batch_header(batch.view(), file->salt);
    ASSERT_TRUE(header.ok()) << header.error().to_string();
    EXPECT_EQ(header->file_seq, 26u);
    EXPECT_EQ(header->batch_seq, 7u);
    EXPECT_EQ(header->flags, log::BatchHeader::kFirstOfFile);
    const auto records = log::decode_records(*header, batch.view());
    ASSERT_TRUE(records.ok()) << records.error().to_string();
    ASSERT_EQ(records->size(), 2u);
    log::BatchBuilder builder;
    builder.start(2, 6);
    for (const log::DecodedRecord& record : *records) {
        EXPECT_EQ(record.header.type, log::RecordType::kEntry);
        EXPECT_EQ(record.header.log, 3u);
        EXPECT_EQ(record.header.epoch, 2u);
        log::RecordHeader again = record.header;
        builder.add(again, record.body);
    }
    EXPECT_EQ((*records)[0].header.index, 100u);
    EXPECT_EQ(as_text((*records)[0].body), "hello");
    EXPECT_EQ((*records)[1].header.index, 101u);
    EXPECT_EQ(as_text((*records)[1].body), "!");
    EXPECT_EQ(to_hex(builder.finish(*header, file->salt)), to_hex(batch));

    const ByteBuffer state_bytes = page.take("LogState");
    const auto states = log::decode_log_states(state_bytes.view());
    ASSERT_TRUE(states.ok()) << states.error().to_string();
    EXPECT_EQ(*states,
              (std::vector<log::LogStateItem>{{.log = 3, .epoch = 2, .first = 90, .next = 102, .anchor = "first"}}));
    ByteBuffer out;
    log::encode_log_states(*states, out);
    EXPECT_EQ(to_hex(out), to_hex(state_bytes));

    const ByteBuffer list_bytes = page.take("FileList");
    const auto files = log::decode_file_list(list_bytes.view());
    ASSERT_TRUE(files.ok()) << files.error().to_string();
    EXPECT_EQ(*files, (std::vector<log::FileListItem>{{.file_seq = 25, .salt = 0x99, .end = 8192, .last_batch = 6}}));
    out = {};
    log::encode_file_list(*files, out);
    EXPECT_EQ(to_hex(out), to_hex(list_bytes));

    const ByteBuffer retired_bytes = page.take("Retired");
    const auto retired = log::decode_retired(retired_bytes.view());
    ASSERT_TRUE(retired.ok()) << retired.error().to_string();
    EXPECT_EQ(*retired, (std::vector<std::uint64_t>{23, 24}));
    out = {};
    log::encode_retired(*retired, out);
    EXPECT_EQ(to_hex(out), to_hex(retired_bytes));
}

TEST(ContainerPage, ExamplesAreWhatTheCodeReadsAndWrites) {
    PageExamples page{"container.md"};

    const ByteBuffer create_bytes = page.take("CreateSegment");
    const auto create = container::decode_operation(create_bytes.view());
    ASSERT_TRUE(create.ok()) << create.error().to_string();
    EXPECT_EQ(create->operation,
              (container::Operation{0x0102030405060708,
                                    container::CreateSegment{container::SegmentKey{1}, "s/t/0.#epoch.0", {5, 1, 9}}}));
    ByteBuffer out;
    container::encode_operation(create->operation, {}, out);
    EXPECT_EQ(to_hex(out), to_hex(create_bytes));

    const ByteBuffer append_bytes = page.take("Append");
    const auto append = container::decode_operation(append_bytes.view());
    ASSERT_TRUE(append.ok()) << append.error().to_string();
    const auto& what = std::get<container::Append>(append->operation.what);
    EXPECT_EQ(append->operation.wall_ms, 1);
    EXPECT_EQ(what.segment, container::SegmentKey{1});
    EXPECT_EQ(what.offset, 2);
    EXPECT_EQ(what.event_number, 3);
    EXPECT_EQ(what.event_count, 4);
    const ByteView data = append_bytes.view().subspan(append->data_begin);
    EXPECT_EQ(as_text(data), "hi");
    out = {};
    const Bytes pieces[] = {Bytes::copy_of(as_text(data))};
    container::encode_operation(append->operation, pieces, out);
    out.append(data);
    EXPECT_EQ(to_hex(out), to_hex(append_bytes));

    for (const auto& [name, first, continuing] :
         {std::tuple{"FirstEntry", true, 0u}, std::tuple{"ContinuedEntry", false, 5u}}) {
        ByteBuffer bytes = page.take(name);
        out = {};
        container::encode_entry_header({first, continuing}, out);
        EXPECT_EQ(to_hex(out), to_hex(bytes)) << name;
        bytes.append(as_bytes("12345"));  // the continuing bytes must be present
        const auto header = container::decode_entry_header(bytes.view());
        ASSERT_TRUE(header.ok()) << header.error().to_string();
        EXPECT_EQ(header->first_of_epoch, first);
        EXPECT_EQ(header->continuing_bytes, continuing);
    }

    const ByteBuffer store_bytes = page.take("StoreFormat");
    const auto store = segmentstore::decode_store_format(store_bytes.view());
    ASSERT_TRUE(store.ok()) << store.error().to_string();
    EXPECT_EQ(store->containers, 16u);
    EXPECT_EQ(to_hex(segmentstore::encode_store_format(*store)), to_hex(store_bytes));
}

TEST(PageExamplesTest, TopicFronts) {
    using namespace container;
    const ByteBuffer bytes = PageExamples{"topic-fronts.md"}.take("Positions");
    const std::vector<PlacedRecord> records{{EventPosition{20}, RecordOffset{3}, 10},
                                            {EventPosition{30}, RecordOffset{1}, 9}};
    EXPECT_TRUE(decode_positions_frame(bytes.view(), {}).value() == records);
    ByteBuffer encoded;
    encode_positions_frame({}, EventPosition{50}, records, encoded);
    EXPECT_EQ(to_hex(encoded.view()), to_hex(bytes.view()));
}

TEST(PageExamplesTest, Topics) {
    using namespace container;
    PageExamples page{"topics.md"};
    const std::string name = "s/t/0.#epoch.0";
    const SegmentKey key{1};
    const auto operation = [&page](const std::string& example, Operation::What what) {
        const ByteBuffer bytes = page.take(example);
        const Operation expected{1000, std::move(what)};
        EXPECT_TRUE(decode_operation(bytes.view()).value().operation == expected) << example;
        ByteBuffer encoded;
        encode_operation(expected, {}, encoded);
        EXPECT_EQ(to_hex(encoded.view()), to_hex(bytes.view()));
    };
    const TopicCreation creation{TopicRole::kPartition, {"t", 7, 0, {}, {}, {}, {}}, {.stamp_ms = 0}};
    operation("Creation", CreateSegment{key, name, {}, creation});
    const TopicCut cut = TopicCut::at({StoredPosition{34}, EventPosition{10}, RecordOffset{1}, 1000});
    operation("Truncation", TruncateSegment{key, 34, TopicTruncation{1, cut}});
    operation("Settings", ConfigurePartition{key, {.version = 1}});
    operation("Begin", ChangePartition{key, {PartitionChange::Kind::kBegin, 1, {9, 0, 5}, 60'000}});
    ByteBuffer end;
    encode_end_frame({{9, 0, 5}, true, Piece::kWhole, RecordOffset{3}, 4000, RecordOffset{2}, 85, 9}, end);
    EXPECT_EQ(to_hex(end.view()), to_hex(page.take("End").view()));
    EXPECT_EQ(parse_frame(end.view()).value().event_bytes, 9);

    SnapshotTopics topics;
    SegmentFrames& frames = topics.segments[key];
    apply_topic_change({.type = OperationType::kCreateSegment, .creation = creation}, 1000, {key, name, frames},
                       topics.partitions);
    const auto append = [&](const std::string& example, std::int64_t wall_ms, const ByteBuffer& begins_with) {
        const Bytes bytes{page.take(example)};
        EXPECT_TRUE(to_hex(bytes).starts_with(to_hex(begins_with.view()))) << example;
        apply_topic_change(read_topic_change(Append{}, bytes, &frames, nullptr, topics.partitions).value(), wall_ms,
                           {key, name, frames}, topics.partitions);
    };
    ByteBuffer stamp, record, batch;
    encode_stamp_frame(RecordOffset{0}, 1000, stamp);
    encode_record_frame({2000, as_bytes("k"), as_bytes("ok"), {{as_bytes("h"), std::nullopt}}}, record);
    encode_batch_prefix(69, 9, batch);
    append("Stamp", 1000, stamp);
    append("Event", 1000, {});
    EXPECT_TRUE(frames.end == cut.frame);
    append("Record", 1000, record);
    append("Batch", 3'601'000, batch);
    append("Index", 3'601'000, frames.due_index(true));

    std::vector<SnapshotSegment> rows(1);
    rows[0].key = key;
    rows[0].name = name;
    std::vector<SnapshotPart> body;
    topics.write(rows, body);
    EXPECT_EQ(to_hex(as_bytes(rows[0].parts.at(0).bytes)), to_hex(page.take("Segment").view()));
    EXPECT_EQ(to_hex(as_bytes(body.at(0).bytes)), to_hex(page.take("Partitions").view()));
}

}  // namespace
}  // namespace millrace
