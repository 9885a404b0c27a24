// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/topics/places.h"

#include <algorithm>

namespace millrace::topics {

std::size_t Places::set_of(const Key& key) {
    constexpr std::uint64_t kOdd = 0x9e3779b97f4a7c15;
    std::uint64_t hash = key.container.number();
    for (const std::uint64_t word : {std::uint64_t{key.segment.number()}, static_cast<std::uint64_t>(key.goal)}) {
        hash = (hash ^ word) * kOdd;
        hash ^= hash >> 32;
    }
    return (hash * kOdd >> 32) % kSets;
}

std::optional<Spot> Places::find(const Key& key) const {
    if (sets_.empty()) return std::nullopt;
    const auto& set = sets_[set_of(key)];
    const auto found = std::ranges::find(set, key, &Entry::key);
    return found == set.end() ? std::nullopt : std::optional{found->spot};
}

void Places::remember(const Key& key, const Spot& spot) {
    if (sets_.empty()) sets_.resize(kSets);
    auto& set = sets_[set_of(key)];
    const auto replaced = std::ranges::find(set.begin(), set.end() - 1, key, &Entry::key);
    std::move_backward(set.begin(), replaced, replaced + 1);
    set.front() = {key, spot};
}

}  // namespace millrace::topics
