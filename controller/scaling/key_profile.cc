// SPDX-License-Identifier: Apache-2.0
#include "controller/scaling/key_profile.h"

#include <algorithm>
#include <iterator>

namespace millrace::controller::scaling {

namespace {

// The distribution of keys changes over time, so treat this share of the load as uniform regardless of the profile.
constexpr double kDoubt = 0.02;
constexpr double kLeastLoad = 1e-6;

}  // namespace

std::vector<KeyProfile::Piece> KeyProfile::pieces_of(KeyRange range) const {
    std::vector<Piece> pieces;
    double total = 0;
    for (auto at = std::prev(density_.upper_bound(range.low)); at != density_.end() && at->first < range.high; ++at) {
        const double end = std::next(at) == density_.end() ? 1.0 : std::next(at)->first;
        const KeyRange keys{std::max(at->first, range.low), std::min(end, range.high)};
        pieces.push_back({keys, at->second * (keys.high - keys.low)});
        total += pieces.back().share;
    }
    for (Piece& piece : pieces) {
        const double even = (piece.keys.high - piece.keys.low) / (range.high - range.low);
        piece.share = total > 0 ? (1 - kDoubt) * piece.share / total + kDoubt * even : even;
    }
    return pieces;
}

void KeyProfile::learn(KeyRange range, double load) {
    const std::vector<Piece> pieces = pieces_of(range);
    if (range.high < 1) density_.try_emplace(range.high, std::prev(density_.upper_bound(range.high))->second);
    for (const Piece& piece : pieces) {
        // A manual scale can make a range so narrow that the division would overflow.
        density_[piece.keys.low] =
            std::max(load, kLeastLoad) * piece.share / std::max(piece.keys.high - piece.keys.low, 1e-30);
    }
}

std::vector<KeyRange> KeyProfile::divide(KeyRange range, std::size_t parts) const {
    std::vector<KeyRange> ranges;
    double low = range.low;
    double before = 0;
    std::size_t part = 1;
    for (const Piece& piece : pieces_of(range)) {
        for (; part < parts; ++part) {
            const double inside = (static_cast<double>(part) / static_cast<double>(parts) - before) / piece.share;
            if (inside > 1) break;
            const double bound = piece.keys.low + inside * (piece.keys.high - piece.keys.low);
            if (!(bound > low && bound < range.high)) continue;
            ranges.push_back({low, bound});
            low = bound;
        }
        before += piece.share;
    }
    ranges.push_back({low, range.high});
    return ranges;
}

double KeyProfile::largest_share(const std::vector<KeyRange>& parts) const {
    const std::vector<Piece> pieces = pieces_of({parts.front().low, parts.back().high});
    double largest = 0;
    for (const KeyRange& part : parts) {
        double share = 0;
        for (const auto& [keys, its_share] : pieces) {
            const double common = std::min(part.high, keys.high) - std::max(part.low, keys.low);
            if (common > 0) share += its_share * common / (keys.high - keys.low);
        }
        largest = std::max(largest, share);
    }
    return largest;
}

void KeyProfile::shrink_to(std::size_t pieces) {
    while (density_.size() > pieces) {
        for (auto left = density_.begin(); left != density_.end() && std::next(left) != density_.end();) {
            const auto right = std::next(left);
            const double end = std::next(right) == density_.end() ? 1.0 : std::next(right)->first;
            const double load = left->second * (right->first - left->first) + right->second * (end - right->first);
            left->second = load / (end - left->first);
            left = density_.erase(right);
        }
    }
}

}  // namespace millrace::controller::scaling
