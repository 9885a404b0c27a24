// SPDX-License-Identifier: Apache-2.0
//
// The part of ReadAhead that decides which extents to load next, and in which requests.
#include <algorithm>
#include <iterator>
#include <tuple>

#include "segmentstore/container/read_ahead.h"
#include "segmentstore/state/index_page.h"

namespace millrace::container {

namespace {

// With 50 ms for a request, these give one segment about 500 MB/s, or 1,000 small extents a second.
constexpr std::size_t kAheadBytesMax = 24 * 1024 * 1024;
constexpr std::size_t kAheadExtentsMax = 64;
// The limit for a server. It leaves some of the storage's threads to lookups and to returning writers.
constexpr std::size_t kAheadRequestsMax = 48;
constexpr std::size_t kSharedRequestBytes = 1024 * 1024;
// A shared request may have one unwanted byte for this many wanted ones.
constexpr std::size_t kWantedPerGapByte = 8;
constexpr std::ptrdiff_t kListedMax = 32;
// A reader with such a window is fast enough to claim the room of readers that have stopped.
constexpr std::size_t kFastWindowBytes = 2 * 1024 * 1024;
constexpr std::chrono::milliseconds kShortFor{300};
// A plan visits every track, so with many of them a pause keeps it from taking much of the loop's time.
constexpr std::size_t kFewTracks = 32;
constexpr std::chrono::microseconds kPlanPausePerTrack{4};

// The first of the extents that end beyond `offset`, in reverse order.
std::vector<TieredExtent> list_from(const std::vector<TieredExtent>& extents, std::int64_t offset) {
    const auto first = std::ranges::upper_bound(extents, offset, {}, &TieredExtent::end);
    const auto last = first + std::min(kListedMax, extents.end() - first);
    return {std::make_reverse_iterator(last), std::make_reverse_iterator(first)};
}

}  // namespace

// How far to read ahead. The window follows the reader's rate, so it triples with each round trip that limits the
// reader. All windows together take a third of the room, because each track also holds the extent that is being read.
std::size_t ReadAhead::window(const Track& track) const {
    if (track.has_moved && !track.has_returned) return 0;
    const std::size_t share = room().bytes_max() / 3 / std::max<std::size_t>(room().tracks, 1);
    return std::min({std::max(track.length, 2 * track.recent), share, kAheadBytesMax});
}

bool ReadAhead::wants_more(const Track& track) const {
    return track.is_starved() || (track.ahead() < window(track) && track.slots.size() < kAheadExtentsMax);
}

// Returns whether the last of `listed` is now the extent or the page to load next.
bool ReadAhead::find_next(Track& track) {
    const std::int64_t end = track.end();
    if (track.page) {
        if (track.page->bytes.empty() && !track.page->failed) return false;
        const SlotHandle page = std::exchange(track.page, nullptr);
        if (page->failed) {
            refuse(track);
        } else if (const auto extents = decode_page(page->extent, page->bytes.view())) {
            track.listed = list_from(*extents, end);
        } else {
            refuse(track);
        }
        release(page);
    }
    const SegmentHandle segment = track.segment.lock();
    if (!segment || track.refused >= track.position || !segment->cache.find(end, 1).empty()) return false;
    while (!track.listed.empty() && track.listed.back().end() <= end) track.listed.pop_back();
    if (track.listed.empty() || track.listed.back().offset > end)
        track.listed = list_from(segment->tiered.extents(), end);
    return !track.listed.empty() && track.listed.back().offset <= end;
}

void ReadAhead::attach(Track& track, SlotHandle slot) {
    ++slot->holders;
    if (slot->extent.is_page())
        track.page = std::move(slot);
    else
        track.slots.push_back(std::move(slot));
}

// Adds the tracks whose next extents lie beside that of `track`, and sorts all by their place in the object. Tracks
// that have shared a request reach the next object together, so they share one again.
std::vector<ReadAhead::Track*> ReadAhead::with_neighbours(Track& track, const Round& round) const {
    const TieredExtent& own = track.listed.back();
    std::vector<Track*> all{&track};
    std::uint64_t begin = own.position;
    std::uint64_t end = own.stored_end();
    std::uint64_t wanted = own.stored_length();
    std::uint64_t saved = own.length - wanted;  // by compression; memory needs room for these bytes too
    const auto join = [&](Track& other) {
        const TieredExtent& extent = other.listed.back();
        const std::uint64_t from = std::min(begin, extent.position);
        const std::uint64_t to = std::max(end, extent.stored_end());
        const std::uint64_t sum = wanted + extent.stored_length();
        const std::uint64_t grows_by = saved + extent.length - extent.stored_length();
        if (extent.object != own.object || to - from > sum + sum / kWantedPerGapByte ||
            to - from + grows_by > std::min(kSharedRequestBytes, room().bytes_max() / 16))
            return false;
        const bool is_far_ahead =
            other.ahead() > 2 * window(other) + extent.length || other.slots.size() >= 2 * kAheadExtentsMax;
        if (is_far_ahead || loader_.has(extent) || slot_at(other.key, other.end())) return true;
        std::tie(begin, end, wanted, saved) = std::tuple{from, to, sum, grows_by};
        all.push_back(&other);
        return true;
    };
    auto [before, after] = round.next.equal_range(loader_.key_of(own));
    while (before != round.next.begin() && join(*std::prev(before)->second)) --before;
    std::ranges::reverse(all);
    while (after != round.next.end() && join(*after->second)) ++after;
    return all;
}

// Unread bytes are never evicted for others. When the room is full, a stream's segments take turns instead.
bool ReadAhead::admit(Track& track, std::size_t bytes, Round& round) {
    const std::size_t most = room().bytes_max();
    const std::size_t total = room().bytes + bytes;
    const std::size_t share = most / std::max<std::size_t>(room().tracks, 1) * active_;
    const bool is_fair = !round.is_short && (total <= most / 4 * 3 || bytes_ + bytes <= share);
    if (is_fair && total <= (track.is_starved() ? most : most / 8 * 7)) return true;
    if (!track.waiting.empty() || window(track) >= kFastWindowBytes) room().short_until = clock_.now() + kShortFor;
    round.is_short = true;
    if (!track.is_starved()) return false;
    if (track.takes_turns && round.supplied.contains(track.stream)) return false;
    if (total <= room().bytes_with_reserve()) return true;
    refuse(track);
    return false;
}

// The last requests go to the containers that lack their share, so that those which came first cannot keep all.
bool ReadAhead::may_request() const {
    const bool lacks_share = requests_ * room().tracks < kAheadRequestsMax * active_;
    return requests_ == 0 || room().requests < (lacks_share ? kAheadRequestsMax : kAheadRequestsMax / 3 * 2);
}

// Gives the track one more extent or page. Returns false if it must wait.
bool ReadAhead::extend(Track& track, Round& round) {
    if (!wants_more(track) || !find_next(track)) return false;
    const SlotHandle shared = slot_at(track.key, track.end());
    const bool is_at_hand = shared || loader_.has(track.listed.back());
    if (!is_at_hand && !may_request()) return false;
    // Most tracks are refused while room is short, so they skip the search for neighbours.
    const bool is_alone = is_at_hand || (round.is_short && round.supplied.contains(track.stream));
    const std::vector<Track*> tracks = is_alone ? std::vector{&track} : with_neighbours(track, round);
    std::size_t bytes = 0;
    for (const Track* const one : tracks) bytes += one->listed.back().length;
    const auto unlist = [&](const DataCache::ReadKey& key, const Track* one) {
        if (const auto found = round.next.find(key); found != round.next.end() && found->second == one)
            round.next.erase(found);
    };
    const DataCache::ReadKey key = loader_.key_of(track.listed.back());
    if (!shared && !admit(track, bytes, round)) {
        if (track.listed.empty()) unlist(key, &track);
        return false;
    }
    // Lending memory to the slot may evict the extent.
    const Bytes cached = shared ? Bytes{} : cache_.find_read(key);
    std::vector<SlotHandle> slots;
    for (Track* const one : tracks) {
        unlist(loader_.key_of(one->listed.back()), one);
        slots.push_back(shared ? shared : make_slot(one->key, one->listed.back()));
        if (!cached.empty()) slots.back()->bytes = cached;
        attach(*one, slots.back());
        if (!one->is_starved()) round.supplied.insert(one->stream);
        settle(*one);
        if (find_next(*one)) round.next.emplace(loader_.key_of(one->listed.back()), one);
    }
    if (shared || !cached.empty()) return true;
    for (const SlotHandle& slot : slots) ++slot->holders;
    ++requests_;
    ++room().requests;
    gate_.spawn(executor_, [this, slots = std::move(slots)]() mutable { return load(std::move(slots)); });
    return true;
}

// The delay lets all reads of one batch or one Fetch arrive first.
void ReadAhead::plan_soon() {
    if (stopped_ || std::exchange(will_plan_, true)) return;
    gate_.spawn(executor_, [this]() -> Task<void> {
        if (tracks_.size() > kFewTracks) co_await sleep_for(clock_, std::ssize(tracks_) * kPlanPausePerTrack);
        plan();
        will_plan_ = false;
    });
}

void ReadAhead::plan() {
    Round round;
    std::vector<Track*> due;
    const bool is_tight = room().bytes > room().bytes_max() / 2;
    for (auto& [place, track] : tracks_) {
        settle(track);
        if (!track.is_active) continue;
        if (find_next(track)) {
            round.next.emplace(loader_.key_of(track.listed.back()), &track);
            if (wants_more(track)) due.push_back(&track);
        } else if (track.is_starved() && !track.page) {
            refuse(track);
        }
        if (is_tight && wants_more(track)) trim(track);
        if (track.ahead() > 0 && !track.is_starved()) round.supplied.insert(track.stream);
    }
    // Readers that wait come first, in their order. Then come those with the least in hand.
    std::ranges::sort(due, {}, [](const Track* track) {
        return std::tuple{track->is_starved() ? track->lacks_since : MonotonicTime::max(), track->ahead(), track->key,
                          track->position};
    });
    while (!due.empty()) {
        for (Track* const track : std::exchange(due, {})) {
            bool goes_on = extend(*track, round);
            // A part of an event is of no use, so its other extents come before those of other readers.
            while (goes_on && track->is_starved()) goes_on = extend(*track, round);
            if (goes_on) due.push_back(track);
        }
    }
    for (auto& [place, track] : tracks_) track.is_due = track.is_active && wants_more(track);
}

Task<void> ReadAhead::load(std::vector<SlotHandle> slots) {
    std::vector<TieredExtent> extents;
    extents.reserve(slots.size());
    for (const SlotHandle& slot : slots) extents.push_back(slot->extent);
    std::vector<Bytes> loaded(slots.size());
    if (!stopped_) loaded = co_await loader_.load_together(std::move(extents), clock_);
    for (std::size_t i = 0; i < slots.size(); ++i) {
        slots[i]->failed = loaded[i].empty();
        slots[i]->bytes = std::move(loaded[i]);
        slots[i]->done.notify_all();
        release(slots[i]);
    }
    --requests_;
    --room().requests;
    plan_soon();
}

}  // namespace millrace::container
