// SPDX-License-Identifier: Apache-2.0
//
// Plans the requests to long-term storage for all readers of a container, and holds the bytes until they are read
// (docs/internals/decisions/tiering.md#replays). It follows each reader of a segment with a track. It reports no
// errors: a reader that it cannot help loads its bytes itself.
// Thread rule: the container's executor. Lifetime: call stop(), and close the gate, before destruction.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "common/runtime/clock.h"
#include "common/runtime/gate.h"
#include "segmentstore/container/extent_loader.h"
#include "segmentstore/state/segment.h"

namespace millrace::container {

class ReadAhead {
public:
    using SegmentHandle = std::shared_ptr<const Segment>;

    // A reader that stays away for this long loses its bytes if others lack room.
    static constexpr std::chrono::seconds kIdleAfter{3};
    static constexpr std::chrono::seconds kForgetAfter{60};
    // A reader waits at most this long for its turn. Clients give up on a read after 30 seconds or more.
    static constexpr std::chrono::seconds kTurnWaitMax{20};

    ReadAhead(Executor executor, Clock& clock, DataCache& cache, ExtentLoader& loader, Gate& gate)
        : executor_{std::move(executor)}, clock_{clock}, cache_{cache}, loader_{loader}, gate_{gate} {}
    ReadAhead(const ReadAhead&) = delete;
    ReadAhead& operator=(const ReadAhead&) = delete;

    // See Reader::advance() and Reader::wait_loaded().
    void advance(const SegmentHandle& segment, std::int64_t from, std::int64_t to, std::size_t length);
    bool wait(const SegmentHandle& segment, std::int64_t position, std::int64_t lacking, bool takes_turns,
              WaitingReader& reader);

    // Returns the loaded bytes from `offset` to the end of their extent, or nothing.
    Bytes find(SegmentKey segment, std::int64_t offset) const;
    // Waits for the request that has this byte, if one is under way.
    Task<void> finish_load(SegmentKey segment, std::int64_t offset);
    // Wakes all readers, and gives back all memory.
    void stop();

private:
    using Place = std::pair<SegmentKey, std::int64_t>;
    // An extent or a page, loaded or on its way.
    struct Slot {
        SegmentKey segment;
        TieredExtent extent;
        std::size_t size = extent.length;  // less once the slot has only the extent's end
        Bytes bytes{};
        bool failed = false;
        std::size_t holders = 0;  // tracks, and the request
        Signal done{};

        std::int64_t begin() const { return extent.end() - static_cast<std::int64_t>(size); }
    };
    using SlotHandle = std::shared_ptr<Slot>;

    struct Track {
        std::weak_ptr<const Segment> segment;  // a strong one would keep the segment off the shelves
        SegmentKey key;
        std::size_t stream = 0;            // the hash of its name
        std::int64_t position = 0;         // where the reader goes on
        std::int64_t kept_from = 0;        // a reader may go back to the beginning of its last event
        std::vector<SlotHandle> slots;     // consecutive, from kept_from on
        std::vector<TieredExtent> listed;  // some of the extents behind the slots; the next one comes last
        SlotHandle page;                   // set while the next one is a page that is being loaded
        std::size_t length = 0;            // of the reader's requests
        std::size_t recent = 0;            // the bytes read lately; halved each second
        MonotonicTime used_at;
        bool has_moved = false;
        bool has_returned = false;  // the reader has asked again after it got bytes
        bool is_active = false;     // counted in ReplayRoom::tracks
        bool is_due = false;        // plan() knows that it wants more
        std::int64_t refused = -1;  // the reader must load this byte itself
        std::int64_t lacking = -1;  // the reader waits for this byte
        MonotonicTime lacks_since;
        bool takes_turns = false;
        WaitingReaders waiting;

        std::int64_t end() const { return slots.empty() ? position : slots.back()->extent.end(); }
        std::size_t ahead() const { return static_cast<std::size_t>(end() - position); }
        // Whether no request has the byte for which the reader waits.
        bool is_starved() const { return lacking >= end(); }
        bool has_loaded(std::int64_t last) const;
    };
    using Tracks = std::map<Place, Track>;  // by position

    // The state of one pass over the tracks.
    struct Round {
        std::map<DataCache::ReadKey, Track*> next;  // by the place of their next extents
        std::set<std::size_t> supplied;             // the streams whose readers have bytes to go on with
        bool is_short = false;                      // a reader waits for room
    };

    // read_ahead.cc follows the readers.
    ReplayRoom& room() const { return cache_.replay_room(); }
    SlotHandle slot_at(SegmentKey segment, std::int64_t offset) const;
    SlotHandle make_slot(SegmentKey segment, const TieredExtent& extent);
    void release(const SlotHandle& slot);
    void trim(Track& track);
    void set_active(Track& track, bool is_active);
    Tracks::iterator drop(Tracks::iterator track);
    static void refuse(Track& track);
    void settle(Track& track);
    void sweep_later();
    void sweep();

    // read_ahead_plan.cc makes the requests.
    std::size_t window(const Track& track) const;
    bool wants_more(const Track& track) const;
    bool find_next(Track& track);
    static void attach(Track& track, SlotHandle slot);
    std::vector<Track*> with_neighbours(Track& track, const Round& round) const;
    bool admit(Track& track, std::size_t bytes, Round& round);
    bool may_request() const;
    bool extend(Track& track, Round& round);
    void plan_soon();
    void plan();
    Task<void> load(std::vector<SlotHandle> slots);

    const Executor executor_;
    Clock& clock_;
    DataCache& cache_;
    ExtentLoader& loader_;
    Gate& gate_;
    Tracks tracks_;
    std::multimap<Place, SlotHandle> slots_;  // by their ends; without pages
    // This container's part of the counts in the room.
    std::size_t bytes_ = 0;
    std::size_t requests_ = 0;
    std::size_t active_ = 0;
    std::optional<Clock::TimerId> timer_;
    std::uint64_t sweeps_ = 0;
    bool will_plan_ = false;
    bool stopped_ = false;
};

}  // namespace millrace::container
