// SPDX-License-Identifier: Apache-2.0
//
// A container's segments in the order of their keys, which is the order of a snapshot. Keys rise with each creation, so
// a new segment goes at the end of one array. A removal leaves a hole until half of the array is holes. Pure.
#pragma once

#include <algorithm>
#include <memory>
#include <vector>

#include "segmentstore/state/segment.h"

namespace millrace::container {

class SegmentsByKey {
public:
    std::size_t size() const { return entries_.size() - holes_; }
    void reserve(std::size_t segments) { entries_.reserve(segments); }

    // Returns false if the key is taken.
    bool add(const std::shared_ptr<Segment>& segment) {
        const std::size_t at = place_of(segment->key);
        if (at == entries_.size() || entries_[at].key != segment->key) {
            entries_.insert(entries_.begin() + static_cast<std::ptrdiff_t>(at), {segment->key, segment});
            return true;
        }
        if (entries_[at].segment) return false;
        entries_[at].segment = segment;
        --holes_;
        return true;
    }
    void remove(SegmentKey key) {
        const std::size_t at = place_of(key);
        if (at == entries_.size() || entries_[at].key != key || !entries_[at].segment) return;
        entries_[at].segment.reset();
        if (2 * ++holes_ <= entries_.size()) return;
        std::erase_if(entries_, [](const Entry& entry) { return !entry.segment; });
        entries_.shrink_to_fit();
        holes_ = 0;
    }
    // Returns nullptr if no segment has the key.
    std::shared_ptr<Segment> find(SegmentKey key) const {
        const std::size_t at = place_of(key);
        return at < entries_.size() && entries_[at].key == key ? entries_[at].segment : nullptr;
    }
    // Like find(), but does not touch the segment's memory to count a reference.
    Segment* peek(SegmentKey key) const {
        const std::size_t at = place_of(key);
        return at < entries_.size() && entries_[at].key == key ? entries_[at].segment.get() : nullptr;
    }

    // Visits the segments from the key `first` on, while `visit` returns true. `visit` must not add or remove any.
    template <class Visit>
    void visit_from(SegmentKey first, Visit visit) const {
        for (std::size_t at = place_of(first); at < entries_.size(); ++at) {
            if (at + kPrefetchAhead < entries_.size()) prefetch(entries_[at + kPrefetchAhead].segment.get());
            if (entries_[at].segment && !visit(entries_[at].segment)) return;
        }
    }
    template <class Visit>
    void for_each(Visit visit) const {
        visit_from(SegmentKey{}, [&visit](const std::shared_ptr<Segment>& segment) {
            visit(segment);
            return true;
        });
    }

private:
    struct Entry {
        SegmentKey key;
        std::shared_ptr<Segment> segment;  // null for a hole
    };

    // The index of the first entry whose key is not below `key`.
    std::size_t place_of(SegmentKey key) const {
        if (entries_.empty() || entries_.back().key < key) return entries_.size();
        return static_cast<std::size_t>(std::ranges::lower_bound(entries_, key, {}, &Entry::key) - entries_.begin());
    }

    std::vector<Entry> entries_;
    std::size_t holes_ = 0;
};

}  // namespace millrace::container
