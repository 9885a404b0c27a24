// SPDX-License-Identifier: Apache-2.0
//
// The application consumes one piece while the client's thread fetches the next.
#include <algorithm>
#include <set>
#include <utility>

#include "client/bridge/home_object.h"
#include "client/bytes/byte_segment.h"
#include "client/bytes/byte_streams.h"

namespace millrace::client {
namespace {

// A caller often wants only a few bytes at an offset, so the pieces begin small and double while it reads on.
constexpr std::size_t kFirstPieceBytes = 16 * 1024;
constexpr std::size_t kPieceBytesMax = 1024 * 1024;

// Executor-confined.
class BytePrefetcher {
public:
    BytePrefetcher(ClientCore& client, const StreamName& stream) : runtime_{client.runtime}, segment_{client, stream} {}

    ByteSegment& segment() { return segment_; }

    Task<Result<ByteReader::Next>> take(std::int64_t offset, std::size_t at_most, MonotonicTime until) {
        piece_bytes_ = std::clamp(at_most, offset == wanted_ ? piece_bytes_ : kFirstPieceBytes, kPieceBytesMax);
        want(offset);
        while (!ready_) {
            if (!co_await arrived_.wait_until(runtime_.clock, until)) co_return ByteReader::Next{};
        }
        Result<Bytes> piece = *std::exchange(ready_, std::nullopt);
        if (!piece) co_return piece.error();
        if (piece->empty()) {
            // A caller that polls without waiting must see the end every time.
            ready_ = piece;
            co_return ByteReader::Next{ByteReader::Outcome::kEndOfStream};
        }
        piece_bytes_ = std::min(2 * piece_bytes_, kPieceBytesMax);
        want(offset + static_cast<std::int64_t>(piece->size()));
        co_return ByteReader::Next{ByteReader::Outcome::kBytes, std::move(*piece)};
    }

    Task<void> close() {
        co_await segment_.close();
        co_await gate_.close();
    }

private:
    void want(std::int64_t offset) {
        if (std::exchange(wanted_, offset) != offset) ready_.reset();
        if (ready_ || !in_flight_.insert(offset).second) return;
        gate_.spawn(runtime_.executor, [this, offset]() -> Task<void> {
            auto piece = co_await segment_.read(offset, piece_bytes_);
            in_flight_.erase(offset);
            if (offset == wanted_) ready_ = std::move(piece);
            arrived_.notify_all();
        });
    }

    const Runtime runtime_;
    ByteSegment segment_;
    std::int64_t wanted_ = 0;
    std::size_t piece_bytes_ = kFirstPieceBytes;
    std::optional<Result<Bytes>> ready_;  // the piece at offset wanted_
    // The protocol cannot cancel a read, so a reader that seeks back to the tail reuses the read that is already
    // waiting there.
    std::set<std::int64_t> in_flight_;
    Signal arrived_;
    Gate gate_;
};

class BlockingByteReader final : public ByteReader, public KeptAfterFork<BlockingByteReader> {
public:
    BlockingByteReader(ClientCore& client, const StreamName& stream)
        : client_{client}, prefetcher_{std::make_shared<BytePrefetcher>(client, stream)} {}
    ~BlockingByteReader() override { close_at_home(client_, prefetcher_); }

    Result<void> open() {
        MR_TRY(const auto info,
               block_on<wire::StreamSegmentInfo>(client_.home, [&] { return prefetcher_->segment().open(); }));
        offset_ = info.start_offset;
        return ok();
    }

    Result<Next> read(std::size_t at_most, std::chrono::milliseconds timeout) override {
        MR_TRY_VOID(check_not_forked());
        if (at_most == 0)
            return Error{ErrorCode::kInvalidArgument, "ByteReader::read() needs room for at least 1 byte"};
        if (piece_.empty()) {
            const MonotonicTime until = end_of_timeout(client_.runtime.clock, timeout);
            MR_TRY(Next next, block_on<Next>(client_.home, [&] { return prefetcher_->take(offset_, at_most, until); }));
            if (next.outcome != Outcome::kBytes) return next;
            piece_ = std::move(next.bytes);
        }
        Next next{Outcome::kBytes, piece_.slice(0, std::min(at_most, piece_.size()))};
        skip(next.bytes.size());
        return next;
    }

    std::int64_t offset() const override { return offset_; }

    Result<void> seek(std::int64_t offset) override {
        MR_TRY_VOID(check_not_forked());
        if (offset >= offset_ && std::cmp_less_equal(offset - offset_, piece_.size())) {
            skip(static_cast<std::size_t>(offset - offset_));
            return ok();
        }
        MR_TRY(const ByteBounds now, bounds());
        if (offset < 0 || offset > now.tail) {
            return Error{ErrorCode::kInvalidArgument, "cannot seek to offset " + std::to_string(offset) + ": " +
                                                          prefetcher_->segment().stream().to_string() + " ends at " +
                                                          std::to_string(now.tail)};
        }
        offset_ = offset;
        piece_ = {};
        return ok();
    }

    Result<ByteBounds> bounds() override {
        MR_TRY(const auto info,
               block_on<wire::StreamSegmentInfo>(client_.home, [&] { return prefetcher_->segment().info(); }));
        return ByteBounds{info.start_offset, info.write_offset};
    }

private:
    void skip(std::size_t bytes) {
        piece_ = piece_.slice(bytes);
        offset_ += static_cast<std::int64_t>(bytes);
    }

    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const std::shared_ptr<BytePrefetcher> prefetcher_;
    std::int64_t offset_ = 0;
    Bytes piece_;  // starts at offset_
};

}  // namespace

Result<std::unique_ptr<ByteReader>> make_byte_reader(ClientCore& client, const StreamName& stream) {
    auto reader = std::make_unique<BlockingByteReader>(client, stream);
    MR_TRY_VOID(reader->open());
    return std::unique_ptr<ByteReader>{std::move(reader)};
}

}  // namespace millrace::client
