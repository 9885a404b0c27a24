// SPDX-License-Identifier: Apache-2.0
#include "common/transport/send_queue.h"

#include <utility>

namespace millrace::transport {
namespace {

// The queue coalesces sends up to this size. For larger ones, a copy costs more than a separate piece.
constexpr std::size_t kSmallSendBytes = 2 * 1024;
constexpr std::size_t kSmallSendsBytes = 64 * 1024;
// Limit per gathered write.
constexpr std::size_t kPiecesPerWrite = 64;
// A connection whose writes are smaller than this keeps no spare buffer.
constexpr std::size_t kSpareFromBytes = 4 * 1024;

}  // namespace

ByteBuffer& SendQueue::begin_append() {
    if (small_.size() >= kSmallSendsBytes) seal();
    if (small_.capacity() == 0) small_ = std::exchange(spare_, {});
    // In a burst, reserve the full size at once instead of growing step by step.
    if (small_.size() > kSmallSendBytes && small_.capacity() < kSmallSendsBytes)
        small_.reserve(kSmallSendsBytes + kSmallSendBytes);
    small_before_ = small_.size();
    return small_;
}

void SendQueue::end_append() { bytes_ += small_.size() - small_before_; }

void SendQueue::add(ByteBuffer frames) {
    if (frames.size() <= kSmallSendBytes) {
        begin_append().append(frames);
        end_append();
        return;
    }
    seal();
    bytes_ += frames.size();
    pieces_.emplace_back().own = std::move(frames);
}

void SendQueue::add(Bytes part) {
    seal();
    bytes_ += part.size();
    pieces_.emplace_back().shared = std::move(part);
}

void SendQueue::seal() {
    if (small_.empty()) return;
    pieces_.emplace_back().own = std::exchange(small_, {});
}

std::span<const ByteView> SendQueue::take(std::size_t bytes_max) {
    MR_CHECK(taken_bytes_ == 0);
    if (pieces_.size() < kPiecesPerWrite) seal();
    while (!pieces_.empty() && out_.size() < kPiecesPerWrite && taken_bytes_ < bytes_max) {
        Piece& first = pieces_.front();
        const ByteView view = first.view();
        const std::size_t room = bytes_max - taken_bytes_;
        if (view.size() > room) {
            // Convert the piece to shared memory, so that both of its parts keep it alive.
            if (first.shared.empty()) first.shared = Bytes{std::move(first.own)};
            Piece& part = out_.emplace_back();
            part.shared = first.shared.slice(first.begin, room);
            first.begin += room;
            views_.push_back(part.view());
            taken_bytes_ += room;
            break;
        }
        taken_bytes_ += view.size();
        out_.push_back(std::move(first));
        pieces_.pop_front();
        views_.push_back(out_.back().view());
    }
    return views_;
}

void SendQueue::done(std::size_t written) {
    MR_CHECK(written <= taken_bytes_);
    bytes_ -= written;
    const bool all = written == taken_bytes_;
    taken_bytes_ = 0;
    views_.clear();
    if (all) {
        const bool kept = bytes_ > 0 || written >= kSpareFromBytes;
        for (Piece& piece : out_) {
            if (!kept || !piece.shared.empty() || piece.own.capacity() < spare_.capacity()) continue;
            if (piece.own.capacity() > 2 * kSmallSendsBytes) continue;
            spare_ = std::move(piece.own);
            spare_.clear();
        }
        if (!kept) spare_ = {};
    } else {
        std::size_t gone = 0;
        while (written >= out_[gone].view().size()) written -= out_[gone++].view().size();
        out_[gone].begin += written;
        for (std::size_t i = out_.size(); i-- > gone;) pieces_.push_front(std::move(out_[i]));
    }
    out_.clear();
}

void SendQueue::clear() {
    pieces_.clear();
    small_ = {};
    spare_ = {};
    bytes_ = taken_bytes_;
}

}  // namespace millrace::transport
