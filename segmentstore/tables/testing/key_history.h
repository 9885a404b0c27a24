// SPDX-License-Identifier: Apache-2.0
//
// Checks that the history of one key is linearizable, by searching for an order of its operations that respects real
// time and the rules of a register with compare-and-set. It knows nothing about the implementation.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace millrace::tables {

// Each put writes a value of its own; 0 stands for "absent". A read expects the value that it returned.
struct KeyOperation {
    static constexpr std::uint64_t kUnanswered = UINT64_MAX;

    std::uint64_t began = 0;
    std::uint64_t ended = kUnanswered;  // an unanswered operation may take effect at any later time, or never
    std::optional<std::uint64_t> expects{};
    std::optional<std::uint64_t> writes{};
    bool conflicted = false;  // the answer said that the expectation was wrong
};

inline bool is_linearizable(const std::vector<KeyOperation>& history) {
    using Point = std::pair<std::string, std::uint64_t>;  // a mark for each ordered operation, and the value after them
    std::set<Point> seen;
    std::vector<Point> open{{std::string(history.size(), '-'), 0}};
    while (!open.empty()) {
        const auto [ordered, value] = std::move(open.back());
        open.pop_back();
        const std::size_t first = ordered.find('-');
        std::uint64_t first_end = KeyOperation::kUnanswered;
        for (std::size_t i = first; i < history.size(); ++i) {
            if (ordered[i] == '-') first_end = std::min(first_end, history[i].ended);
        }
        if (first_end == KeyOperation::kUnanswered) return true;
        for (std::size_t i = first; i < history.size(); ++i) {
            const KeyOperation& operation = history[i];
            if (ordered[i] != '-' || operation.began > first_end) continue;
            const bool holds = operation.expects.value_or(value) == value;
            if (holds == operation.conflicted) continue;
            Point next{ordered, holds ? operation.writes.value_or(value) : value};
            next.first[i] = 'x';
            if (seen.insert(next).second) open.push_back(std::move(next));
        }
    }
    return false;
}

}  // namespace millrace::tables
