// SPDX-License-Identifier: Apache-2.0
//
// Every accepted input must survive a round trip through the encoder and decoder. Decoders get exactly sized buffers,
// so that the sanitizer catches overruns.
#include <algorithm>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "common/wire/append_assembler.h"
#include "common/wire/event.h"
#include "common/wire/messages.h"
#include "common/wire/partition_query.h"
#include "common/wire/partitions.h"
#include "common/wire/records.h"
#include "common/wire/segment_list.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"

namespace millrace::fuzz {
namespace {

Bytes joined(const std::vector<Bytes>& pieces) {
    ByteBuffer all;
    for (const Bytes& piece : pieces) all.append(piece);
    return Bytes{std::move(all)};
}

void check_round_trip(const wire::Message& message) {
    ByteBuffer encoded;
    wire::encode(message, encoded);
    const auto header = wire::read_frame_header(encoded.view().first(wire::kFrameHeaderBytes));
    const auto again = wire::decode({header.type, own_copy(encoded.view().subspan(wire::kFrameHeaderBytes))});
    MR_CHECK(again.ok() && *again == message);
    MR_CHECK(joined(wire::encode_in_pieces(message)) == Bytes{std::move(encoded)});
    MR_CHECK(wire::describe(message) == wire::describe(*again));
}

template <class M>
void check_own_request(Result<M> (*decode)(ByteView), ByteView payload) {
    const Result<M> message = decode(payload);
    if (!message) return;
    ByteBuffer encoded;
    wire::encode(*message, encoded);
    MR_CHECK(decode(own_copy(encoded.view().subspan(wire::kFrameHeaderBytes))).value() == *message);
}

void check_read_records(const wire::Frame& frame) {
    const wire::ReadForm form = wire::form_of_read(frame.payload);
    const auto read = wire::decode_as<wire::ReadSegment>(frame.payload, frame.payload);
    if (!read) return;
    ByteBuffer encoded;
    const std::optional<wire::RecordFilter> filter = wire::filter_of_read(frame.payload);
    wire::encode_with_suffix(*read, wire::read_suffix(wire::ReadForm::kRecords, filter ? &*filter : nullptr), encoded);
    const Bytes payload = own_copy(encoded.view().subspan(wire::kFrameHeaderBytes));
    MR_CHECK(wire::form_of_read(payload) == wire::ReadForm::kRecords && wire::filter_of_read(payload) == filter);
    if (filter) (void)filter->keeps(read->segment);
    MR_CHECK(wire::decode_as<wire::ReadSegment>(payload, payload).value() == *read);
    MR_CHECK(form == wire::ReadForm::kEvents || as_text(frame.payload).find("MRRE") != std::string_view::npos);
}

void check_segment_list(const wire::Frame& frame) {
    const std::vector<SegmentId> segments = wire::segment_list_in(frame.payload);
    ByteBuffer encoded;
    wire::encode_with_suffix(wire::GetStreamSegmentInfo{}, wire::segment_list_suffix(segments), encoded);
    MR_CHECK(wire::segment_list_in(own_copy(encoded.view().subspan(wire::kFrameHeaderBytes))) == segments);
}

// An accepted head must be the only spelling of its fields.
void check_record_head(ByteView input) {
    if (const auto run = wire::measure_sparse(input, 1000))
        MR_CHECK(run->bytes <= input.size() && run->positions > 0 && run->positions <= 1000);
    if (const auto reply = wire::RecordFilter::of_key("", true).apply(input))
        MR_CHECK(wire::measure_sparse(reply->frames.view(), INT64_MAX).value().positions == reply->positions);
    Result<wire::RecordHead> head = wire::parse_record_head(input);
    if (!head) return;
    ByteBuffer again;
    wire::RecordHeadWriter writer{again, head->timestamp_ms, head->key};
    while (!head->header_bytes.empty()) writer.add(wire::take_record_header(head->header_bytes));
    writer.finish(head->value_bytes);
    MR_CHECK(std::ranges::equal(again, input.first(head->size)));
}

// Returns the next frame, or nothing at the end. A damaged length is treated as the rest of the input, so that the
// payload still reaches the decoder.
std::optional<wire::Frame> next_frame(ByteView& input) {
    if (input.size() < wire::kFrameHeaderBytes) return std::nullopt;
    const auto header = wire::read_frame_header(input.first(wire::kFrameHeaderBytes));
    input = input.subspan(wire::kFrameHeaderBytes);
    const std::size_t size =
        header.length < 0 ? input.size() : std::min(static_cast<std::size_t>(header.length), input.size());
    wire::Frame frame{header.type, own_copy(input.first(size))};
    input = input.subspan(size);
    return frame;
}

// Handles a message as a session would, and adds append data to `appended`. Returns false to end the connection.
bool assemble(wire::AppendAssembler& assembler, const wire::Message& message, ByteBuffer& appended) {
    if (const auto* setup = std::get_if<wire::SetupAppend>(&message)) return assembler.setup_append(*setup).ok();
    if (const auto* block = std::get_if<wire::AppendBlock>(&message)) {
        const bool was_open = assembler.block_open();
        const bool taken = assembler.append_block(*block).ok();
        MR_CHECK(!taken || (!was_open && assembler.block_open()));
        return taken;
    }
    if (std::holds_alternative<wire::Padding>(message)) return assembler.padding().ok();
    if (const auto* one = std::get_if<wire::ConditionalAppend>(&message)) {
        const auto append = assembler.conditional_append(*one);
        MR_CHECK(!append || append->data.joined() == one->event);
        return append.ok();
    }
    if (const auto* one = std::get_if<wire::ConditionalBlockEnd>(&message)) {
        const auto append = assembler.conditional_block_end(*one);
        MR_CHECK(!append || append->data.joined() == one->data);
        return append.ok();
    }
    if (std::holds_alternative<wire::PartialEvent>(message)) return false;
    if (const auto* end = std::get_if<wire::AppendBlockEnd>(&message)) {
        const bool was_open = assembler.block_open();
        const auto append = assembler.append_block_end(*end);
        if (!append) return false;
        MR_CHECK(append->writer != nullptr && append->writer->id == end->writer_id);
        MR_CHECK(append->writer == assembler.find(end->writer_id));
        MR_CHECK(append->event_number >= 0 && append->event_count > 0);
        MR_CHECK(was_open || append->data.joined() == end->data);
        MR_CHECK(append->data.joined().size() == append->data.size());
        MR_CHECK(!assembler.block_open());
        for (const Bytes& piece : append->data.pieces()) appended.append(piece);
    }
    return true;
}

}  // namespace

void frames(ByteView input) {
    while (const auto frame = next_frame(input)) {
        check_own_request(wire::decode_create_partition_segment, frame->payload);
        check_own_request(wire::decode_update_partition, frame->payload);
        check_own_request(wire::decode_query_partition, frame->payload);
        check_read_records(*frame);
        check_segment_list(*frame);
        if (const auto message = wire::decode(*frame)) {
            MR_CHECK(wire::type_of(*message) == frame->type);
            check_round_trip(*message);
        } else {
            MR_CHECK(message.error().is(ErrorCode::kBadRequest) || message.error().is(ErrorCode::kUnsupported));
        }
    }
}

void appends(ByteView input) {
    wire::AppendAssembler assembler;
    ByteBuffer appended;
    while (const auto frame = next_frame(input)) {
        const auto message = wire::decode(*frame);
        if (!message || !assemble(assembler, *message, appended)) break;
    }
    events(appended);
}

void events(ByteView input) {
    check_record_head(input);
    constexpr std::size_t kMaxPayload = 4096;
    const std::size_t step = input.empty() ? 1 : 1 + static_cast<std::size_t>(input.back()) % 32;
    wire::EventSplitter whole{kMaxPayload};
    wire::EventSplitter pieces{kMaxPayload};
    std::vector<Bytes> of_whole;
    std::vector<Bytes> of_pieces;
    const bool whole_ok = whole.feed(own_copy(input), of_whole).ok();
    bool pieces_ok = true;
    for (std::size_t at = 0; at < input.size() && pieces_ok; at += step) {
        pieces_ok = pieces.feed(own_copy(input.subspan(at, std::min(step, input.size() - at))), of_pieces).ok();
    }
    MR_CHECK(whole_ok == pieces_ok && of_whole == of_pieces);
    MR_CHECK(whole.consumed_bytes() == pieces.consumed_bytes());
    // Re-encoding the events must reproduce the input.
    ByteBuffer again;
    for (const Bytes& event : of_whole) wire::encode_event(event, again);
    MR_CHECK(again.size() == whole.consumed_bytes() && std::ranges::equal(again, input.first(again.size())));
    if (whole_ok) MR_CHECK(again.size() + whole.pending_bytes() == input.size());
}

}  // namespace millrace::fuzz
