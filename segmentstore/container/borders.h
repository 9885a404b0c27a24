// SPDX-License-Identifier: Apache-2.0
//
// Finds the borders of events, also near damaged bytes (docs/internals/decisions/damage.md#where-events-go-on). It
// reads only types and lengths, so it serves the frames of a topic too. All numbers are stored positions. Thread rule:
// the container's executor. Lifetime: the container outlives the object.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "segmentstore/container/container.h"

namespace millrace::container {

// All calls have these errors: kNotFound (the bytes were truncated or have moved), kClosed, those of the storage.
class Borders {
public:
    Borders(Container& container, std::shared_ptr<const Segment> segment)
        : container_{container}, segment_{std::move(segment)} {}

    // Returns the last border up to `goal`, or an earlier one if damage or a long walk lies between. Returns -1 if the
    // segment lacks that byte, or holds no events. REQUIRES: the segment belongs to no topic.
    Task<Result<std::int64_t>> before(std::int64_t goal);
    // Returns the likely borders from `from` on and before `limit`, sorted. The caller must confirm one by a walk to a
    // known border. With a `known` border before `from`, the search also follows the lengths in damaged bytes.
    Task<Result<std::vector<std::int64_t>>> guesses(std::int64_t from, std::int64_t limit,
                                                    std::optional<std::int64_t> known = {});
    // Returns a range of whole events that holds the damaged byte `begin`. It reaches `end`, or the next of the
    // `others`. REQUIRES: the segment belongs to no topic.
    Task<Result<Loss>> loss_around(std::int64_t begin, std::int64_t end, const Losses& others);

private:
    struct Crossing {
        std::int64_t before = 0;              // the last border that the walk has found at or before the goal
        std::optional<std::int64_t> after{};  // the first one at or after the goal
        bool is_malformed = false;            // if neither this nor `after` is set, damage has stopped the walk
    };

    Task<Result<Crossing>> cross(std::int64_t from, std::int64_t goal, bool trusts_damage);
    // Returns nothing if the bytes are lost.
    Task<Result<Bytes>> read(std::int64_t position, bool trusts_damage);
    Task<Result<Bytes>> read_unchecked(TieredExtent extent, std::size_t skip, std::size_t length);
    // The lengths in a damaged extent cannot be followed if it is compressed, but its head states the next border.
    Task<Result<std::optional<std::int64_t>>> border_behind(std::int64_t position);
    Task<Result<TieredExtent>> extent_at(std::int64_t position);
    // The ends of appends that the time index has.
    Task<Result<std::vector<std::int64_t>>> marked(bool with_past = true);

    Container& container_;
    const std::shared_ptr<const Segment> segment_;
};

}  // namespace millrace::container
