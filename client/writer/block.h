// SPDX-License-Identifier: Apache-2.0
//
// A batch of one segment's events that is sent, stored and acknowledged as a unit. Its buffer is the wire frame itself
// (an AppendBlockEnd without AppendBlock, docs/protocol/wire.md), with space reserved for the header, so a payload is
// copied only once on its way to the socket.
// Thread rule: one owner at a time.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/model/ids.h"
#include "millrace/event_writer.h"

namespace millrace::client {

class Block {
public:
    using Acknowledged = EventWriter::Acknowledged;

    // The head's fields: type, length, writer id, size of whole events, length of data.
    static constexpr std::size_t kHeadBytes = 4 + 4 + 16 + 4 + 4;
    // The tail's fields: number of events, last event number, request id.
    static constexpr std::size_t kTailBytes = 4 + 8 + 8;
    // The type and length fields before each payload.
    static constexpr std::size_t kEventHeaderBytes = 8;
    // Only a single larger event may exceed this size. With head and tail it is a power of two, to match how buffers
    // grow.
    static constexpr std::size_t kFullBytes = 256 * 1024 - kHeadBytes - kTailBytes;

    static constexpr std::size_t framed_bytes(std::size_t payload_bytes) { return kEventHeaderBytes + payload_bytes; }
    // The memory that an event uses in a block, excluding its callback's own allocations.
    static constexpr std::size_t memory_bytes(std::size_t framed, bool has_callback) {
        return framed + sizeof(double) + (has_callback ? sizeof(std::pair<std::uint32_t, Acknowledged>) : 0);
    }

    Block() { clear(); }
    // Empties the block but keeps its memory.
    void clear();

    // Allocates for about `events` events with `event_bytes` in all, which spares the copies of growing.
    void reserve(std::size_t event_bytes, std::size_t events);

    bool has_room(std::size_t framed) const { return positions_.empty() || event_bytes_ + framed <= kFullBytes; }
    // Frames and adds an event. The block keeps the key's `position`, to reroute the event if the segment is sealed.
    void add(double position, std::string_view payload, Acknowledged acknowledged);
    // Like add(), for a record. `head` is its frame up to the value.
    void add_record(double position, ByteView head, std::string_view value, Acknowledged acknowledged);
    // Like add(), for an event that is already framed.
    void add_framed(double position, ByteView framed, Acknowledged acknowledged);

    // Remembers the key of the last event, whose frame lacks it. The segment's successors may need it.
    void keep_key(std::string_view key);

    std::size_t events() const { return positions_.size(); }
    std::size_t event_bytes() const { return event_bytes_; }
    // The memory charged for all events, including callbacks that were already called or moved out.
    std::size_t memory_bytes() const { return memory_bytes_; }
    // The parts of a block are together charged as the whole was, even if both keep one key.
    void set_memory_bytes(std::size_t bytes) { memory_bytes_ = bytes; }
    std::size_t capacity() const { return frame_.capacity() + keys_.capacity(); }

    // Completes the frame. No event may be added afterwards.
    void number(const WriterId& writer, std::int64_t last_event_number, std::int64_t request_id);
    std::int64_t last_event_number() const { return last_event_number_; }
    ByteView frame() const { return frame_.view(); }
    // A copy with another request id, for resending. The original may still be in a send queue, so it must not change.
    ByteBuffer frame_for(std::int64_t request_id) const;

    // Calls each callback once, in order.
    void notify(const Result<void>& outcome);

    struct Event {
        double position;
        ByteView framed;
        Acknowledged acknowledged;
        std::optional<std::string_view> key{};  // see keep_key()
    };
    // Returns the events in order and moves their callbacks out of the block. The events share this block's memory.
    std::vector<Event> dissolve();

    // The flush generation, which decides which flush() calls wait for this block.
    std::uint64_t generation = 0;

private:
    // Makes room for one more event.
    void grow(std::size_t framed);
    void keep(double position, Acknowledged acknowledged);

    ByteBuffer frame_;
    std::size_t event_bytes_ = 0;
    std::size_t memory_bytes_ = 0;
    std::vector<double> positions_;  // the key position of each event
    // (event index, callback) pairs for the events that have a callback.
    std::vector<std::pair<std::uint32_t, Acknowledged>> callbacks_;
    std::int64_t last_event_number_ = 0;
    // Neighbouring events with the same key share its bytes.
    struct KeptKey {
        std::uint32_t first_event;
        std::uint32_t end_event;
        std::size_t size;
    };
    std::vector<KeptKey> kept_keys_;
    ByteBuffer keys_;
};

}  // namespace millrace::client
