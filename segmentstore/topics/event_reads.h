// SPDX-License-Identifier: Apache-2.0
//
// Reads a topic's segment as stream clients see it: as plain events or as records, from any event position. Frames
// that have the wanted form leave without a copy. The calls mean the same as those of Container.
// Thread rule: one event loop, which also runs the containers. Lifetime: the calls must have ended before destruction.
#pragma once

#include <cstddef>
#include <list>
#include <memory>

#include "common/runtime/permits.h"
#include "segmentstore/topics/places.h"
#include "segmentstore/topics/record_replies.h"
#include "segmentstore/topics/stored_frames.h"

namespace millrace::topics {

class EventReads {
public:
    // REQUIRES for all calls: the segment belongs to a topic.
    // Answers kNotCached also if it must look the position up, or if the records are cleaned. With a `waker`, kNotYet
    // may also mean that the waker already waits for a load from long-term storage.
    container::ReadOutcome read_now(container::Container& container, const SegmentHandle& segment,
                                    EventPosition position, std::size_t length, ReadForm form = ReadForm::kEvents,
                                    container::WaitingReader* waker = nullptr);
    Task<container::ReadOutcome> read_back(ContainerHandle container, SegmentHandle segment, EventPosition position,
                                           std::size_t length, ReadForm form = ReadForm::kEvents);
    // The reply that a read from `begin` has just got ends at `end`, but the reader goes on at `next`: at the start or
    // the end of the record that the reply has cut. This spares the next read a lookup.
    void redirect(const container::Container& container, const SegmentHandle& segment, EventPosition begin,
                  EventPosition end, EventPosition next);
    // A wake-up does not promise an event, because the segment also grows by stamps and indexes.
    static void wait_readable(container::Container& container, const SegmentHandle& segment,
                              container::WaitingReader& reader);

private:
    class Conversion;
    // The events of a batch that is too large for one reply. Without them, each reply would expand the batch again.
    struct LargeBatch {
        Places::Key key;  // its goal is the batch's stored position, or for records its complement
        ByteBuffer events;
        RecordSlicer slicer{};
    };
    // The newest large batch stays even if it exceeds this. The events of one batch have at most 19 MiB, and its
    // records 68.
    static constexpr std::size_t kLargeBytesMax = 16 * 1024 * 1024;
    static constexpr std::size_t kLargeBatchesMax = 64;

    // The outcome of a read that needs no frame.
    std::optional<container::ReadOutcome> without_frames(container::Container& container, const SegmentHandle& segment,
                                                         EventPosition position);
    std::optional<Spot> known_spot(ContainerId container, const container::Segment& holder,
                                   EventPosition position) const;
    void keep(LargeBatch batch);

    Places places_;
    kafka::Decompressor decompressor_;
    // A read's caller reserves only its length, so few reads at a time may load a batch that is larger.
    std::unique_ptr<Permits> large_loads_ = std::make_unique<Permits>(2);
    std::list<LargeBatch> large_;  // the one that was used last comes first
};

}  // namespace millrace::topics
