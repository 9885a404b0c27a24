// SPDX-License-Identifier: Apache-2.0
//
// The part of ReadAhead that follows the readers, and holds their bytes.
#include "segmentstore/container/read_ahead.h"

#include <algorithm>
#include <string_view>

namespace millrace::container {

namespace {

constexpr std::size_t kSlotOverheadBytes = 384;
// A track takes up to 2 KiB. Further readers get no read-ahead.
constexpr std::size_t kTracksMax = 4096;
// Slots overlap only where compaction has replaced extents during a replay.
constexpr int kOverlapsMax = 16;
constexpr std::size_t kSealedStartReads = 4;
constexpr std::int64_t kKeptBehindBytes = 32 * 1024;
constexpr std::chrono::milliseconds kTrackSweepEvery{250};

}  // namespace

bool ReadAhead::Track::has_loaded(std::int64_t last) const {
    for (const SlotHandle& slot : slots) {
        if (slot->bytes.empty()) return false;
        if (slot->extent.end() > last) return true;
    }
    return false;
}

ReadAhead::SlotHandle ReadAhead::slot_at(SegmentKey segment, std::int64_t offset) const {
    auto found = slots_.upper_bound({segment, offset});
    for (int seen = 0; found != slots_.end() && found->first.first == segment && seen < kOverlapsMax; ++found, ++seen) {
        if (found->second->begin() <= offset && !found->second->failed) return found->second;
    }
    return nullptr;
}

Bytes ReadAhead::find(SegmentKey segment, std::int64_t offset) const {
    const SlotHandle slot = slot_at(segment, offset);
    if (!slot || slot->bytes.empty()) return {};
    return slot->bytes.slice(static_cast<std::size_t>(offset - slot->begin()));
}

Task<void> ReadAhead::finish_load(SegmentKey segment, std::int64_t offset) {
    const SlotHandle slot = slot_at(segment, offset);
    while (slot && slot->bytes.empty() && !slot->failed) co_await slot->done.wait();
}

ReadAhead::SlotHandle ReadAhead::make_slot(SegmentKey segment, const TieredExtent& extent) {
    SlotHandle slot = std::make_shared<Slot>(segment, extent);
    if (!extent.is_page()) slots_.emplace(Place{segment, extent.end()}, slot);
    bytes_ += slot->size + kSlotOverheadBytes;
    cache_.lend(slot->size + kSlotOverheadBytes);
    return slot;
}

void ReadAhead::release(const SlotHandle& slot) {
    if (--slot->holders > 0) return;
    bytes_ -= slot->size + kSlotOverheadBytes;
    cache_.take_back(slot->size + kSlotOverheadBytes);
    if (slot->bytes.size() == slot->extent.length) cache_.keep_replayed(loader_.key_of(slot->extent), slot->bytes);
    if (!slot->extent.is_page()) {
        auto found = slots_.lower_bound({slot->segment, slot->extent.end()});
        while (found->second != slot) ++found;
        slots_.erase(found);
    }
    plan_soon();
}

// A reader that waits for the rest of an event must not hold a whole extent for its beginning.
void ReadAhead::trim(Track& track) {
    if (track.slots.empty()) return;
    Slot& slot = *track.slots.front();
    const auto unread = static_cast<std::size_t>(slot.extent.end() - track.kept_from);
    if (slot.holders > 1 || unread > slot.bytes.size() / 8 * (track.is_starved() ? 7 : 4)) return;
    const std::size_t freed = std::exchange(slot.size, unread) - unread;
    bytes_ -= freed;
    cache_.take_back(freed);
    if (slot.bytes.size() == slot.extent.length) cache_.keep_replayed(loader_.key_of(slot.extent), slot.bytes);
    slot.bytes = Bytes::copy_of(slot.bytes.view().last(unread));
}

void ReadAhead::set_active(Track& track, bool is_active) {
    if (std::exchange(track.is_active, is_active) == is_active) return;
    is_active ? ++active_ : --active_;
    is_active ? ++room().tracks : --room().tracks;
}

ReadAhead::Tracks::iterator ReadAhead::drop(Tracks::iterator track) {
    for (const SlotHandle& slot : track->second.slots) release(slot);
    if (track->second.page) release(track->second.page);
    set_active(track->second, false);
    track->second.waiting.wake_all();
    return tracks_.erase(track);
}

void ReadAhead::advance(const SegmentHandle& segment, std::int64_t from, std::int64_t to, std::size_t length) {
    if (stopped_) return;
    // Requests carry no name of their reader, and some readers go back a little. So all tracks on the way become one.
    const Place goal{segment->key, to};
    auto kept = tracks_.end();
    for (auto next = tracks_.lower_bound({segment->key, from}); next != tracks_.end() && next->first <= goal;) {
        auto other = next++;
        if (kept == tracks_.end() || other->second.end() >= kept->second.end()) std::swap(kept, other);
        if (other != tracks_.end()) drop(other);
    }
    if (to >= segment->tiered.end() || !segment->cache.find(to, 1).empty()) {
        if (kept != tracks_.end()) drop(kept);
        return;
    }
    if (kept == tracks_.end()) {
        if (tracks_.size() >= kTracksMax) return;
        kept = tracks_.try_emplace(goal).first;
        const std::string_view name = segment->name;
        kept->second.stream = std::hash<std::string_view>{}(name.substr(0, name.rfind('/')));
        kept->second.key = segment->key;
        // A replay through many scales would otherwise gather speed anew in each segment.
        if (to == 0 && segment->committed.sealed) kept->second.recent = kSealedStartReads * length;
        sweep_later();
    } else if (kept->first != goal) {
        auto node = tracks_.extract(kept);
        node.key() = goal;
        kept = tracks_.insert(std::move(node)).position;
        kept->second.lacking = -1;
        kept->second.waiting.wake_all();
    }
    Track& track = kept->second;
    track.segment = segment;
    track.position = to;
    // A Fetch may find no room for the records that it has taken, and then takes them again.
    const std::int64_t behind = segment->topic ? to - from : std::min(to - from, kKeptBehindBytes);
    track.kept_from = track.end() < to ? to : to - behind;
    track.length = std::max(track.length, length);
    track.recent += static_cast<std::size_t>(to - from);
    track.used_at = clock_.now();
    track.has_returned = track.has_moved;
    track.has_moved = track.has_moved || to > from;
    set_active(track, true);
    auto unread = track.slots.begin();
    for (; unread != track.slots.end() && (*unread)->extent.end() <= track.kept_from; ++unread) release(*unread);
    track.slots.erase(track.slots.begin(), unread);
    if (wants_more(track) && !std::exchange(track.is_due, true)) plan_soon();
}

bool ReadAhead::wait(const SegmentHandle& segment, std::int64_t position, std::int64_t lacking, bool takes_turns,
                     WaitingReader& reader) {
    const auto found = tracks_.find({segment->key, position});
    lacking = std::min(lacking, segment->tiered.end() - 1);
    if (found == tracks_.end() || lacking < position) return false;
    Track& track = found->second;
    if (track.has_loaded(lacking) || (track.refused >= position && lacking >= track.refused)) return false;
    if (track.lacking < 0) track.lacks_since = clock_.now();
    track.takes_turns = takes_turns;
    track.waiting.add(reader, lacking);
    if (lacking > track.lacking) {
        track.lacking = lacking;
        if (track.is_starved()) plan_soon();
    }
    return true;
}

void ReadAhead::refuse(Track& track) {
    track.refused = track.end();
    track.listed.clear();
    track.lacking = -1;
    track.waiting.wake_all();
}

// Takes note of the requests that have ended.
void ReadAhead::settle(Track& track) {
    auto failed = std::ranges::find_if(track.slots, &Slot::failed);
    if (failed != track.slots.end()) {
        if ((*failed)->begin() <= track.position) failed = track.slots.begin();
        std::for_each(failed, track.slots.end(), [this](const SlotHandle& slot) { release(slot); });
        track.slots.erase(failed, track.slots.end());
        refuse(track);
    } else if (track.lacking >= 0 && track.has_loaded(track.lacking)) {
        track.lacking = -1;
        track.waiting.wake_all();
    }
}

void ReadAhead::sweep_later() {
    if (timer_ || tracks_.empty()) return;
    timer_ = clock_.schedule(clock_.now() + kTrackSweepEvery, executor_, [this] { sweep(); });
}

void ReadAhead::sweep() {
    timer_.reset();
    const MonotonicTime now = clock_.now();
    const bool is_short = now < room().short_until.load();
    const bool ends_second = ++sweeps_ % (std::chrono::seconds{1} / kTrackSweepEvery) == 0;
    std::set<std::size_t> replayed;
    for (const auto& [place, track] : tracks_) {
        if (track.is_active && track.has_returned) replayed.insert(track.stream);
    }
    for (auto next = tracks_.begin(); next != tracks_.end();) {
        Track& track = next->second;
        if (!track.waiting.empty()) track.used_at = now;
        if (ends_second) track.recent /= 2;
        if (track.is_starved() && now - track.lacks_since >= kTurnWaitMax) refuse(track);
        const auto away = now - track.used_at;
        // A sample reads each segment once, and waits for all of them. A replay soon asks again for some.
        const bool is_single = track.has_moved && !track.has_returned && !replayed.contains(track.stream);
        set_active(track, away < (is_single ? 4 * kTrackSweepEvery : kIdleAfter));
        const SegmentHandle segment = track.segment.lock();
        const bool is_over = !segment || segment->committed.deleted ||
                             track.position < segment->committed.start_offset ||
                             away >= (is_single ? kIdleAfter : kForgetAfter) || (is_short && !track.is_active);
        next = is_over ? drop(next) : std::next(next);
    }
    // Other containers do not say when they give back room.
    if (active_ > 0) plan_soon();
    sweep_later();
}

void ReadAhead::stop() {
    stopped_ = true;
    while (!tracks_.empty()) drop(tracks_.begin());
    if (timer_) clock_.cancel(*timer_);
    timer_.reset();
}

}  // namespace millrace::container
