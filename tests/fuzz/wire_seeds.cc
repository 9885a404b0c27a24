// SPDX-License-Identifier: Apache-2.0
#include "tests/fuzz/seeds.h"

#include <utility>

#include "common/wire/event.h"
#include "common/wire/messages.h"
#include "common/wire/testing/golden_frames.h"
#include "segmentstore/log/bookie_protocol/ledger_metadata.h"
#include "segmentstore/log/bookie_protocol/messages.h"
#include "segmentstore/log/bookie_protocol/service_info.h"
#include "segmentstore/log/ledger/ledger_header.h"

namespace millrace::fuzz {
namespace {

using wire::testing::golden_writer;

ByteBuffer framed_events(std::initializer_list<std::string_view> payloads) {
    ByteBuffer out;
    for (const std::string_view payload : payloads) wire::encode_event(as_bytes(payload), out);
    return out;
}

ByteBuffer conversation(std::initializer_list<wire::Message> messages) {
    ByteBuffer out;
    wire::encode(wire::Hello{}, out);
    wire::encode(wire::SetupAppend{1, golden_writer(), "s/t/0.#epoch.0", ""}, out);
    for (const wire::Message& message : messages) wire::encode(message, out);
    return out;
}

// Returns a block with the event "hello", followed by the frame of `nested`.
Bytes block_with(const wire::Message& nested) {
    ByteBuffer block = framed_events({"hello"});
    wire::encode(nested, block);
    return Bytes{std::move(block)};
}

void add_frames(std::vector<Seed>& seeds) {
    for (const auto& golden : wire::testing::golden_frames()) {
        seeds.push_back({"frames", golden.name, from_hex(golden.hex)});
    }
    seeds.push_back({"frames", "ReadRecords",
                     from_hex("00000009 0000001e 0001 73 0000000000000000 00040000 0000 0000000000000001 4d52524501")});
    seeds.push_back(
        {"frames", "FilteredRead",
         from_hex("00000009 0000005c 0001 73 0000000000000000 00040000 0000 0000000000000001 4d52524501 0000"
                  "4d524b4601 01 0000000000000000 3fd0000000000000 0000000000000000 3ff0000000000000"
                  "0002 02 01 0000 0000000000000000 3fe0000000000000")});
    seeds.push_back({"frames", "SegmentList",
                     from_hex("0000000b 0000001d 0000000000000001 0005 732f742f30 0000 4d52534c01 00 01 8080808010")});
}

void add_appends(std::vector<Seed>& seeds) {
    using wire::AppendBlock;
    using wire::AppendBlockEnd;
    const WriterId writer = golden_writer();
    const Bytes hello{framed_events({"hello"})};
    const Bytes both{framed_events({"hello", "world!"})};
    const Bytes second{framed_events({"world!"})};
    const auto add = [&seeds](const char* name, std::initializer_list<wire::Message> messages) {
        seeds.push_back({"appends", name, conversation(messages)});
    };
    add("padded", {AppendBlock{writer, block_with(wire::Padding{5})}, AppendBlockEnd{writer, 13, {}, 1, 1, 1}});
    for (const std::size_t split : {std::size_t{0}, std::size_t{5}, std::size_t{9}, second.size()}) {
        add(("split-" + std::to_string(split)).c_str(),
            {AppendBlock{writer, block_with(wire::PartialEvent{second.slice(0, split)})},
             AppendBlockEnd{writer, 13, second.slice(split), 2, 2, 1}});
    }
    add("exact", {AppendBlock{writer, hello}, AppendBlockEnd{writer, 13, {}, 1, 1, 1}, wire::KeepAlive{},
                  AppendBlock{writer, second}, AppendBlockEnd{writer, 14, {}, 1, 2, 1}});
    add("without-block", {AppendBlockEnd{writer, 27, both, 2, 2, 8}});
    add("empty", {AppendBlock{writer, {}}, AppendBlockEnd{writer, 0, {}, 1, 3, 1}});
    add("keep-alive-inside", {AppendBlock{writer, hello}, wire::KeepAlive{}, AppendBlockEnd{writer, 13, {}, 1, 1, 1}});
    add("set-up-again", {AppendBlockEnd{writer, 13, hello, 1, 9, 1}, wire::SetupAppend{2, writer, "s/t/1.#epoch.0", ""},
                         AppendBlockEnd{writer, 13, hello, 1, 1, 2}});
    add("conditional",
        {wire::ConditionalAppend{writer, 1, 0, hello, 1}, wire::ConditionalBlockEnd{writer, 2, 13, second, 1}});
    add("padding-alone", {wire::Padding{3}, AppendBlockEnd{writer, 13, hello, 1, 1, 1}});
}

void add_events(std::vector<Seed>& seeds) {
    seeds.push_back({"events", "two", framed_events({"hello", "world!"})});
    seeds.push_back({"events", "empty-payloads", framed_events({"", "", "a", ""})});
    seeds.push_back({"events", "long", framed_events({std::string(300, 'x'), "y"})});
    ByteBuffer cut = framed_events({"hello", "world!"});
    cut.resize(cut.size() - 3);
    seeds.push_back({"events", "cut-in-payload", cut});
    cut.resize(13 + 5);
    seeds.push_back({"events", "cut-in-header", cut});
    seeds.push_back({"events", "too-long", from_hex("00000000 7fffffff 00")});
    seeds.push_back({"events", "no-event", from_hex("00000001 00000000")});
    seeds.push_back(
        {"events", "record",
         from_hex("00000001 00000021 01 00000000000007d0 00000001 00000002 00000001 6b 00000001 68 ffffffff 6f6b")});
}

void add_bookkeeper(std::vector<Seed>& seeds) {
    using namespace bookkeeper;
    ByteBuffer entry;
    for (const Bytes& piece :
         encode_entry({LedgerId{1ll << 62}, EntryId{2}, EntryId{1}, 5, {Bytes::copy_of("hello")}})) {
        entry.append(piece);
    }
    const auto add = [&](const char* name, ByteBuffer frame, ByteView body) {
        frame.append(body);
        frame.erase(frame.begin(), frame.begin() + kFrameLengthBytes);
        seeds.push_back({"bookie_messages", name, std::move(frame)});
    };
    const Request request{
        Operation::kAddEntry, 7, LedgerId{1ll << 62}, EntryId{2}, master_key("secret"), false, false, {}};
    add("add", encode_head(request, entry.size()), entry);
    add("fence", encode_head({Operation::kReadEntry, 8, LedgerId{3}, kNoEntry, master_key(""), true, false, {}}), {});
    add("found", encode_head({Operation::kReadEntry, 8, Status::kOk, LedgerId{3}, EntryId{0}, {}}, entry.size()),
        entry);
    add("fenced", encode_head({Operation::kAddEntry, 9, Status::kFenced, LedgerId{3}, EntryId{0}, {}}), {});
    seeds.push_back({"bookie_messages", "long-poll", from_hex("0a06 080310011801 a20608 0801 1000 2000 2864")});
    seeds.push_back({"bookie_messages", "write-lac", from_hex("0a06 080310061801 ba060b 0801 1005 1a01ff 2202abcd")});
    seeds.push_back({"bookie_messages", "list", from_hex("0a06 0803100b1801 e20602 0801")});
    seeds.push_back({"ledger_state", "fenced",
                     from_hex("01 05 0500000000000040 0000000000000000 07000000 0300000000000000 02 6331")});

    ByteBuffer header;
    header.append(ledger::encode_header(
        {.cluster = "c1", .log = ContainerId{7}, .epoch = OwnerEpoch{3}, .member = "10.0.0.1:3181"}));
    seeds.push_back({"ledger_header", "first", std::move(header)});

    LedgerMetadata metadata;
    metadata.write_quorum = metadata.ensemble_size = 3;
    metadata.ack_quorum = 2;
    metadata.ensembles = {{EntryId{0}, {"b1:3181", "b2:3181", "b3:3181"}}};
    metadata.password = "secret";
    metadata.custom = {{"application", "millrace"}};
    const auto add_node = [&](const char* name, const std::string& value) {
        ByteBuffer bytes;
        bytes.append(as_bytes(value));
        seeds.push_back({"bookkeeper_nodes", name, std::move(bytes)});
    };
    add_node("open", encode_metadata(metadata));
    metadata.state = LedgerState::kClosed;
    metadata.last = EntryId{9};
    metadata.length = 1000;
    add_node("closed", encode_metadata(metadata));
    add_node("registration", encode_service_info({"b1", 3181}));
    add_node("layout", "2\norg.apache.bookkeeper.meta.HierarchicalLedgerManagerFactory:1");
}

}  // namespace

std::vector<Seed> wire_seeds() {
    std::vector<Seed> all;
    add_frames(all);
    add_appends(all);
    add_events(all);
    add_bookkeeper(all);
    return all;
}

}  // namespace millrace::fuzz
