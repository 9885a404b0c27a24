// SPDX-License-Identifier: Apache-2.0
//
// Finding event boundaries.
#include "client/reader/run_cutter.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"
#include "common/wire/records.h"
#include "millrace/event_writer.h"

namespace millrace::client {

namespace {

// A small piece would keep a whole receive buffer alive for as long as the application keeps one of
// its events.
constexpr std::size_t kCopyBelowBytes = 16 * 1024;

// REQUIRES: the frame's type and length are valid.
std::size_t declared_frame_bytes(ByteView frame) {
    return wire::kEventHeaderBytes + BigEndianReader{frame.subspan(4)}.u32();
}

}  // namespace

Result<std::size_t> framed_event_bytes(ByteView header) {
    BigEndianReader reader{header};
    const std::int32_t type = reader.i32();
    const std::int32_t length = reader.i32();
    MR_CHECK(!reader.failed());
    if (type != 0 || length < 0 || static_cast<std::size_t>(length) > kMaxEventBytes) {
        return Error{ErrorCode::kCorrupt, "no event begins here (type " + std::to_string(type) + ", length " +
                                              std::to_string(length) +
                                              "): the bytes were not written by an event writer, or the server was "
                                              "restored from an older copy and has stored other events since"};
    }
    return wire::kEventHeaderBytes + static_cast<std::size_t>(length);
}

std::size_t fill_from_head(ByteView frame, Event& event, std::size_t headers_max) {
    wire::RecordHead head = wire::parse_record_head(frame).value();
    if (head.key) event.key.emplace(*head.key);
    event.headers.reserve(std::min(head.headers, headers_max));
    while (event.headers.size() < std::min(head.headers, headers_max)) {
        const wire::RecordHeaderView header = wire::take_record_header(head.header_bytes);
        event.headers.push_back({std::string{header.name}, std::optional<std::string>{header.value}});
    }
    event.timestamp_ms = head.timestamp_ms;
    event.is_null = !head.value_bytes;
    return head.size;
}

std::size_t take_frame(const Bytes& run, std::size_t at, Event& event) {
    const std::size_t begin = at;
    for (; wire::is_gap(run.view().subspan(at)); at += wire::kGapFrameBytes)
        event.offset += wire::gap_positions(run.view().subspan(at));
    const ByteView frame = run.view().subspan(at);
    const std::size_t whole = declared_frame_bytes(frame);
    const std::size_t head = wire::is_record(frame) ? fill_from_head(frame, event) : wire::kEventHeaderBytes;
    event.payload = run.slice(at + head, whole - head);
    return at + whole - begin;
}

Result<std::size_t> RunCutter::pending_frame_bytes() const {
    if (pending_excess_ > 0) return declared_frame_bytes(pending_.view());
    return framed_event_bytes(pending_.view());
}

std::size_t RunCutter::missing_bytes() const {
    if (pending_.size() < wire::kEventHeaderBytes) return 0;
    const auto whole = pending_frame_bytes();
    return whole ? *whole - pending_.size() : 0;
}

Result<void> RunCutter::feed(Bytes piece, std::vector<Bytes>& runs) {
    positions_ += piece.size();
    if (!pending_.empty()) {
        // Complete the header first, because it holds the event's length.
        const auto top_up = [&](std::size_t size) {
            const std::size_t taken = std::min(size - pending_.size(), piece.size());
            pending_.append(piece.view().first(taken));
            piece = piece.slice(taken);
            return pending_.size() == size;
        };
        if (pending_.size() < wire::kEventHeaderBytes && !top_up(wire::kEventHeaderBytes)) return ok();
        MR_TRY(const std::size_t whole, pending_frame_bytes());
        // Growing step by step would copy a large event repeatedly. A header alone must not cost that much memory.
        if (pending_.size() >= whole / 16) pending_.reserve(whole);
        if (!top_up(whole)) return ok();
        runs.emplace_back(std::exchange(pending_, {}));
        pending_excess_ = 0;
    }

    const ByteView bytes = piece.view();
    std::size_t end = 0;
    Result<void> outcome = ok();
    while (bytes.size() - end >= wire::kEventHeaderBytes) {
        const ByteView rest = bytes.subspan(end);
        // A store never cuts the head of a record.
        std::size_t excess = 0;
        if (wire::is_record(rest)) {
            if (const auto head = wire::parse_record_head(rest)) excess = head->size - wire::kEventHeaderBytes;
        }
        const auto whole = excess > 0 ? Result<std::size_t>{declared_frame_bytes(rest)} : framed_event_bytes(rest);
        positions_ -= excess;
        if (!whole) outcome = whole.error();
        if (!whole || *whole > rest.size()) {
            pending_excess_ = excess;
            break;
        }
        end += *whole;
    }
    // The events before a corrupt header are still valid.
    if (end > 0) runs.push_back(end < kCopyBelowBytes ? Bytes::copy_of(bytes.first(end)) : piece.slice(0, end));
    if (outcome) pending_.append(bytes.subspan(end));
    return outcome;
}

}  // namespace millrace::client
