// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/journal/entry_reader.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "common/base/crc32c.h"
#include "segmentstore/log/journal/format.h"

namespace millrace::log {

namespace {

std::uint64_t end_of(const EntryLocation& location) { return std::uint64_t{location.offset} + location.bytes; }

Bytes copy_part(ByteView body, std::size_t offset, std::size_t length) {
    offset = std::min(offset, body.size());
    return Bytes::copy_of(body.subspan(offset, std::min(length, body.size() - offset)));
}

}  // namespace

// A part of a file that holds the entries `first` to `last` of one log, with those of other logs in between.
struct EntryReader::Span {
    bool holds(Index index) const { return index >= first && index <= last; }

    Index first;
    Index last;
    std::uint64_t begin = 0;
    AlignedBuffer buffer;
    std::optional<std::size_t> got;  // set once the read has ended; 0 if it failed
    Signal loaded;
};

std::shared_ptr<EntryReader::Span> EntryReader::plan_span(const EntryIndex& entries, Index first) {
    const EntryLocation& location = entries.at(first);
    const std::uint64_t begin = align_down(location.offset);
    Index last = first;
    for (; entries.contains(next(last)); last = next(last)) {
        const EntryLocation& following = entries.at(next(last));
        if (following.file_seq != location.file_seq || end_of(following) - begin > kSpanBytesMax) break;
        if (following.offset - end_of(entries.at(last)) > kGapBytesMax) break;
    }
    if (last == first) return nullptr;
    auto span = std::make_shared<Span>();
    span->first = first;
    span->last = last;
    span->begin = begin;
    span->buffer = AlignedBuffer{align_up(end_of(entries.at(last))) - begin};
    return span;
}

Task<void> EntryReader::load(Span& span, std::uint64_t file_seq) {
    while (reading_ >= kReadsMax) co_await turn_.wait();
    ++reading_;
    Result<std::size_t> got = std::size_t{0};
    if (const auto from = co_await file(file_seq))
        got = co_await (*from)->read_at(span.begin, span.buffer.mutable_view());
    --reading_;
    turn_.notify_one();
    span.got = got ? *got : 0;
    span.loaded.notify_all();
}

Task<Result<Bytes>> EntryReader::read(const EntryIndex& entries, Index index, std::size_t offset, std::size_t length,
                                      Sequence& sequence) {
    const EntryLocation location = entries.at(index);
    const bool is_in_order = std::exchange(sequence.expected, next(index)) == index;
    std::shared_ptr<Span> span = sequence.ahead;
    if (!span || !span->holds(index)) {
        span = is_in_order ? plan_span(entries, index) : nullptr;
        if (!span) co_return co_await read(location, offset, length);
        sequence.ahead = span;
        co_await load(*span, location.file_seq);
    } else if (index == span->last) {
        sequence.ahead = nullptr;
    }
    while (!span->got) co_await span->loaded.wait();
    if (end_of(location) <= span->begin + *span->got) {
        const ByteView body = span->buffer.view().subspan(location.offset - span->begin, location.bytes);
        if (!check_bodies_ || crc32c(body) == location.crc) co_return copy_part(body, offset, length);
    }
    // A read of this entry alone gives an error that names the cause.
    co_return co_await read(location, offset, length);
}

Task<Result<Bytes>> EntryReader::read(EntryLocation location, std::size_t offset, std::size_t length) {
    while (reading_ >= kReadsMax) co_await turn_.wait();
    ++reading_;
    Result<Bytes> result = co_await read_now(location, offset, length);
    --reading_;
    turn_.notify_one();
    co_return result;
}

Task<Result<Bytes>> EntryReader::read_now(EntryLocation location, std::size_t offset, std::size_t length) {
    MR_CO_TRY(const std::shared_ptr<File> from, co_await file(location.file_seq));
    const std::uint64_t begin = align_down(location.offset);
    const std::size_t wanted = align_up(location.offset + std::size_t{location.bytes}) - begin;
    AlignedBuffer buffer = take_buffer(wanted);
    Result<std::size_t> got = co_await from->read_at(begin, buffer.mutable_view().first(wanted));
    if (!got) {
        give_back(std::move(buffer));
        co_return std::move(got).error();
    }
    const std::size_t body_at = location.offset - begin;
    const bool whole = *got >= body_at + location.bytes;
    const ByteView body = whole ? buffer.view().subspan(body_at, location.bytes) : ByteView{};
    if (!whole || (check_bodies_ && crc32c(body) != location.crc)) {
        give_back(std::move(buffer));
        co_return Error{ErrorCode::kCorrupt,
                        directory_ + "/" + file_name(location.file_seq) + " is damaged at offset " +
                            std::to_string(location.offset) +
                            (whole ? ": the entry fails its checksum" : ": the file ends inside an entry")};
    }
    Bytes part = copy_part(body, offset, length);
    give_back(std::move(buffer));
    co_return std::move(part);
}

Task<Result<std::shared_ptr<File>>> EntryReader::file(std::uint64_t file_seq) {
    for (auto at = files_.begin(); at != files_.end(); ++at) {
        if (at->first != file_seq) continue;
        files_.splice(files_.begin(), files_, at);
        co_return at->second;
    }
    const std::string path = directory_ + "/" + file_name(file_seq);
    MR_CO_TRY(auto opened, co_await runtime_.disk.open(path, OpenOptions{.mode = OpenMode::kReadOnly, .direct = true}));
    std::shared_ptr<File> shared = std::move(opened);
    // Another read may have opened it meanwhile; a second handle does no harm and ages out.
    files_.emplace_front(file_seq, shared);
    if (files_.size() > kFilesMax) files_.pop_back();
    co_return shared;
}

AlignedBuffer EntryReader::take_buffer(std::size_t bytes) {
    const auto fits =
        std::find_if(buffers_.begin(), buffers_.end(), [&](const AlignedBuffer& b) { return b.size() >= bytes; });
    if (fits == buffers_.end()) return AlignedBuffer{bytes};
    AlignedBuffer taken = std::move(*fits);
    buffers_.erase(fits);
    return taken;
}

void EntryReader::give_back(AlignedBuffer buffer) {
    if (buffers_.size() >= kBuffersMax) {
        // Keep the larger buffer, which can serve more reads.
        const auto least = std::min_element(buffers_.begin(), buffers_.end(),
                                            [](const auto& a, const auto& b) { return a.size() < b.size(); });
        if (least->size() >= buffer.size()) return;
        buffers_.erase(least);
    }
    buffers_.push_back(std::move(buffer));
}

}  // namespace millrace::log
