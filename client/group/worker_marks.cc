// SPDX-License-Identifier: Apache-2.0
#include "client/group/worker_marks.h"

#include "common/base/text.h"

namespace millrace::client::group {

namespace {

constexpr const char* kStateMark = "#state";
// The table's name follows.
constexpr std::string_view kTableMark = "#state/";
constexpr const char* kOldStatesMark = "#state.begun";
// The doubt follows.
constexpr std::string_view kRangesMark = "#ranges/";
constexpr const char* kRangesBegunMark = "#ranges.begun";
// A worker of version 0.7 takes this for a part of the table's name, and prints it in its refusal.
constexpr std::string_view kNewerWorkersNote = " (since their upgrade from Millrace 0.7)";

std::optional<std::string> text_after(const State& state, std::string_view prefix) {
    const auto found = state.distances.lower_bound(std::string{prefix});
    if (found == state.distances.end() || !found->first.starts_with(prefix)) return std::nullopt;
    return found->first.substr(prefix.size());
}

}  // namespace

bool has_state_mark(const State& state) { return state.distances.contains(kStateMark) || has_ranges(state); }
bool has_old_states(const State& state) { return state.distances.contains(kOldStatesMark); }
bool has_ranges(const State& state) { return text_after(state, kRangesMark).has_value(); }
bool have_ranges_begun(const State& state) { return state.distances.contains(kRangesBegunMark); }

std::optional<TableName> marked_table(const State& state) {
    const std::optional<std::string> text = text_after(state, kTableMark);
    if (!text) return std::nullopt;
    const Result<TableName> table = TableName::parse(text->substr(0, text->find(' ')));
    return table ? *table : TableName{};
}

int marked_doubt(const State& state) {
    return parse_number<int>(text_after(state, kRangesMark).value_or("")).value_or(0);
}

void add_ranges_mark(const State& state, const TableName& table, int doubt, Updates& updates) {
    if (const auto old = text_after(state, kTableMark))
        updates.emplace_back(RemoveReader{std::string{kTableMark} + *old});
    const std::string name = table.table.empty() ? "none" : table.to_string();
    for (const std::string& mark : {std::string{kStateMark}, std::string{kGroupMark},
                                    std::string{kTableMark} + name + std::string{kNewerWorkersNote},
                                    std::string{kRangesMark} + std::to_string(doubt)})
        updates.emplace_back(SetDistance{mark, kDistanceMin});
}

void add_ranges_beginning(Updates& updates) { updates.emplace_back(SetDistance{kRangesBegunMark, kDistanceMin}); }

void keep_state_mark(const State& before, Updates& updates) {
    if (has_state_mark(before)) updates.emplace_back(SetDistance{kStateMark, kDistanceMin});
}

void remove_worker_marks(const State& state, Updates& updates) {
    for (const char* mark : {kStateMark, kOldStatesMark, kRangesBegunMark}) updates.emplace_back(RemoveReader{mark});
    for (const std::string_view prefix : {kTableMark, kRangesMark}) {
        if (const auto rest = text_after(state, prefix))
            updates.emplace_back(RemoveReader{std::string{prefix} + *rest});
    }
}

}  // namespace millrace::client::group
