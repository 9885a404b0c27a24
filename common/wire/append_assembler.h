// SPDX-License-Identifier: Apache-2.0
//
// Assembles the append frames of one connection into whole appends (docs/protocol/wire.md, "Append blocks"). It tracks
// the writers that SetupAppend announced, and at most one open block. Every error is kBadRequest, and the caller must
// then close the connection.
// Thread rule: the same as the connection's.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include <boost/unordered/unordered_flat_map.hpp>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/wire/messages.h"

namespace millrace::wire {

// One set-up of a writer on one connection. Each SetupAppend creates a new object, so comparing pointers shows whether
// an append belongs to the current set-up.
struct AppendWriter {
    WriterId id;
    std::string segment;
};

// The bytes of one append, as up to three non-empty slices of the frames that carried them.
class AppendData {
public:
    void add(Bytes piece) {
        if (piece.empty()) return;
        MR_CHECK(count_ < pieces_.size());
        size_ += piece.size();
        pieces_[count_++] = std::move(piece);
    }
    std::span<const Bytes> pieces() const { return {pieces_.data(), count_}; }
    std::size_t size() const { return size_; }
    bool empty() const { return size_ == 0; }
    // Returns the data as one slice. Copies only if there are several pieces.
    Bytes joined() const;

private:
    std::array<Bytes, 3> pieces_;
    std::uint32_t count_ = 0;
    std::size_t size_ = 0;
};

// One atomic unit: stored contiguously and acknowledged once. Its data may be empty.
struct Append {
    std::shared_ptr<const AppendWriter> writer;
    std::int64_t event_number = 0;  // the last event's number; >= 0, never decreasing within one set-up
    std::int32_t event_count = 0;   // >= 1
    AppendData data;
    RequestId request_id = -1;
    // Set for a conditional append, which succeeds only if the segment ends at this offset.
    std::optional<std::int64_t> expected_offset;
    // Set for ConditionalBlockEnd: some clients combine several writes in it, under the last one's event number.
    bool may_be_several = false;
};

class AppendAssembler {
public:
    // The limit on writers per connection. All known clients limit themselves to 2,000.
    static constexpr std::size_t kMaxWriters = 4096;

    AppendAssembler() = default;
    AppendAssembler(AppendAssembler&&) = default;
    AppendAssembler& operator=(AppendAssembler&&) = default;

    // Directs the writer's appends to `segment`. Its event numbers may restart at any value >= 0. The call also fails
    // if the segment name exceeds kMaxSegmentNameBytes or a block is open.
    Result<std::shared_ptr<const AppendWriter>> setup_append(const SetupAppend& message);
    // Opens a block; its AppendBlockEnd comes next.
    Result<void> append_block(AppendBlock message);
    // Completes the open block. If no block is open, the message is a complete append by itself.
    Result<Append> append_block_end(AppendBlockEnd message);
    // Self-contained appends of one event and of raw bytes, respectively. Both fail while a block is open.
    Result<Append> conditional_append(ConditionalAppend message);
    Result<Append> conditional_block_end(ConditionalBlockEnd message);
    // Padding has no effect, but fails while a block is open.
    Result<void> padding() const;

    // Returns the writer's current set-up, or null.
    std::shared_ptr<const AppendWriter> find(const WriterId& writer) const;
    // Frees the writer's slot. The writer must be set up again before its next append.
    void forget(const WriterId& writer) {
        recent_ = nullptr;
        writers_.erase(writer);
    }
    bool block_open() const { return block_.has_value(); }
    std::size_t writers() const { return writers_.size(); }

private:
    struct State {
        std::shared_ptr<const AppendWriter> writer;
        std::int64_t last_event_number = 0;
    };

    Result<void> refuse_if_open(FrameType type) const;
    Result<State*> state_of(const WriterId& writer, FrameType type);
    template <class Message>
    Result<Append> conditional(const Message& message, Bytes data);

    boost::unordered_flat_map<WriterId, State, std::hash<WriterId>> writers_;
    State* recent_ = nullptr;  // caches the last frame's writer, which usually sends the next frame too
    std::optional<AppendBlock> block_;
};

}  // namespace millrace::wire
