// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/state/entry.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/base/binary.h"
#include "common/base/error_reasons.h"
#include "common/compression/zstd.h"
#include "common/runtime/mutant.h"

namespace millrace::container {

namespace {

constexpr std::uint8_t kFirstOfEpoch = 1;
// The current operation's header is still incomplete.
constexpr std::size_t kUnknownLength = SIZE_MAX;

}  // namespace

void encode_entry_header(const EntryHeader& header, ByteBuffer& out) {
    LittleEndianWriter writer{out};
    writer.u8(kContainerFormat);
    writer.u8(header.first_of_epoch ? kFirstOfEpoch : 0);
    writer.u16(0);
    writer.u32(header.continuing_bytes);
}

Bytes compress_entry(std::span<const Bytes> pieces) {
    // A smaller entry fills one block of a journal either way, and its writer waits for the least delay.
    constexpr std::size_t kCompressedFromBytes = 4096;
    std::size_t size = 0;
    for (const Bytes& piece : pieces) size += piece.size();
    if (size < kCompressedFromBytes) return {};
    ByteBuffer stored;
    LittleEndianWriter head{stored};
    head.u32(kCompressedEntryFormat);
    head.u32(static_cast<std::uint32_t>(size));
    return zstd::compress(pieces, stored) ? Bytes::copy_of(stored.view()) : Bytes{};
}

Result<Bytes> expand_entry(Bytes stored) {
    LittleEndianReader head{stored.view()};
    if (head.u32() != kCompressedEntryFormat) return stored;
    const std::uint32_t size = head.u32();
    ByteBuffer entry;
    entry.resize(std::min<std::size_t>(size, kMaxEntryBytes));
    if (head.failed() || size != entry.size() || !zstd::expand(head.bytes(head.remaining()), entry.mutable_view()))
        return Error{ErrorCode::kCorrupt, "a compressed entry does not expand to its stated size"};
    return Bytes{std::move(entry)};
}

Task<Result<Bytes>> read_whole_entry(log::DurableLog& log, log::Index index) {
    MR_CO_TRY(Bytes stored, co_await log.read(index, 0, kMaxEntryBytes));
    co_return expand_entry(std::move(stored));
}

Result<EntryHeader> decode_entry_header(ByteView body) {
    LittleEndianReader in{body};
    const std::uint8_t format = in.u8();
    const std::uint8_t flags = in.u8();
    const std::uint16_t zero = in.u16();
    EntryHeader header;
    header.continuing_bytes = in.u32();
    if (in.failed()) return Error{ErrorCode::kCorrupt, "it is shorter than an entry's header"};
    if (format > kCompressedEntryFormat) {
        return Error{ErrorCode::kUnsupported, "its format is " + std::to_string(format) + kVersionReadsUpTo +
                                                  std::to_string(kCompressedEntryFormat)};
    }
    if (format != kContainerFormat || (flags & ~kFirstOfEpoch) != 0 || zero != 0 ||
        header.continuing_bytes > in.remaining()) {
        return Error{ErrorCode::kCorrupt, "its header is not one of format " + std::to_string(kContainerFormat)};
    }
    header.first_of_epoch = (flags & kFirstOfEpoch) != 0;
    return header;
}

void append_extents(const Append& append, std::span<const OperationPart> parts, std::vector<Extent>& out) {
    std::int64_t offset = append.offset;
    std::size_t seen = 0;  // bytes of the operation before this part
    for (const OperationPart& part : parts) {
        const std::size_t head_here =
            seen < kAppendHeadBytes ? std::min<std::size_t>(kAppendHeadBytes - seen, part.length) : 0;
        const auto data_here = static_cast<std::uint32_t>(part.length - head_here);
        if (data_here > 0) {
            if (seen == 0) {
                out.push_back(Extent::run(offset, part.entry, part.position, data_here));
            } else {
                const auto begin = static_cast<std::uint32_t>(part.position + head_here);
                out.push_back(Extent::raw(offset, part.entry, begin, data_here));
            }
            offset += data_here;
        }
        seen += part.length;
    }
}

Result<void> OperationAssembler::feed(log::Index index, ByteView body, std::vector<ReplayedOperation>& out) {
    Result<void> fed = feed_entry(index, body, out);
    if (!fed) return std::move(fed).error().while_doing("log entry " + to_string(index));
    for (; joined_copies_ < joined_.size(); ++joined_copies_) {
        Bytes& data = joined_[joined_copies_].data;
        data = Bytes::copy_of(as_text(data.view()));
    }
    return ok();
}

Result<void> OperationAssembler::complete(ReplayedOperation operation, std::vector<ReplayedOperation>& out) {
    const auto* const append = std::get_if<Append>(&operation.decoded.operation.what);
    if (append != nullptr && append->joined && !MR_MUTANT("topics.pieces_are_not_joined")) {
        if (joined_.size() == kMaxJoinedAppends) return Error{ErrorCode::kCorrupt, "too many appends are joined"};
        joined_.push_back(std::move(operation));
        return ok();
    }
    std::ranges::move(joined_, std::back_inserter(out));
    joined_.clear();
    joined_copies_ = 0;
    out.push_back(std::move(operation));
    return ok();
}

Result<void> OperationAssembler::feed_entry(log::Index index, ByteView body, std::vector<ReplayedOperation>& out) {
    MR_TRY(const EntryHeader header, decode_entry_header(body));
    if (header.first_of_epoch && !(MR_MUTANT("container.ignore_first_of_epoch") && any_entry_)) {
        if (header.continuing_bytes != 0) {
            return Error{ErrorCode::kCorrupt, "the first entry of an epoch continues an operation"};
        }
        // The new owner voids an operation that the previous one left unfinished.
        expected_ = 0;
        partial_.clear();
        parts_.clear();
        joined_.clear();
        joined_copies_ = 0;
    } else if (!any_entry_) {
        return Error{ErrorCode::kCorrupt, "the log does not start with the first entry of an epoch"};
    }
    any_entry_ = true;
    std::size_t at = kEntryHeaderBytes;
    const std::size_t continuing_end = at + header.continuing_bytes;
    if (expected_ == 0 && header.continuing_bytes != 0) {
        return Error{ErrorCode::kCorrupt, "it continues an operation that never began"};
    }
    if (expected_ != 0 && header.continuing_bytes == 0) {
        return Error{ErrorCode::kCorrupt, "an operation of the entries before it is unfinished and not continued"};
    }
    while (at < body.size()) {
        const std::size_t rest = body.size() - at;
        std::size_t take = 0;
        if (expected_ == 0 && rest >= kOperationHeaderBytes) {
            MR_TRY(const OperationHeader operation, decode_operation_header(body.subspan(at)));
            expected_ = operation.total_bytes;
            take = std::min(rest, expected_);
            if (take == expected_) {  // the operation lies wholly in this entry, so it needs no copy
                ReplayedOperation whole;
                MR_TRY(whole.decoded, decode_operation(body.subspan(at, take)));
                whole.data_bytes = take - whole.decoded.data_begin;
                whole.data = Bytes{nullptr, body.subspan(at + whole.decoded.data_begin, whole.data_bytes)};
                whole.parts.push_back({index, static_cast<std::uint32_t>(at), static_cast<std::uint32_t>(take)});
                MR_TRY_VOID(complete(std::move(whole), out));
                at += take;
                expected_ = 0;
                continue;
            }
        } else if (expected_ == 0) {  // the entry ends inside the operation's header
            expected_ = kUnknownLength;
            take = rest;
        } else {  // an operation continues from the previous entry
            ByteView more = body.subspan(at, continuing_end - at);
            take = more.size();
            if (expected_ == kUnknownLength) {
                ByteBuffer head;
                head.append(partial_.view());
                head.append(more.first(std::min(more.size(), kOperationHeaderBytes)));
                if (head.size() >= kOperationHeaderBytes) {
                    MR_TRY(const OperationHeader operation, decode_operation_header(head.view()));
                    expected_ = operation.total_bytes;
                }
            }
        }
        partial_.append(body.subspan(at, take));
        parts_.push_back({index, static_cast<std::uint32_t>(at), static_cast<std::uint32_t>(take)});
        at += take;
        if (expected_ != kUnknownLength && partial_.size() > expected_) {
            return Error{ErrorCode::kCorrupt, "an operation is continued beyond its length"};
        }
        if (partial_.size() == expected_) {
            ReplayedOperation joined;
            MR_TRY(joined.decoded, decode_operation(partial_.view()));
            joined.data_bytes = expected_ - joined.decoded.data_begin;
            joined.parts = std::move(parts_);
            joined.data = Bytes{std::exchange(partial_, {})}.slice(joined.decoded.data_begin);
            MR_TRY_VOID(complete(std::move(joined), out));
            parts_.clear();
            expected_ = 0;
        } else if (at < body.size()) {
            return Error{ErrorCode::kCorrupt, "an unfinished operation ends inside it"};
        }
    }
    return ok();
}

}  // namespace millrace::container
