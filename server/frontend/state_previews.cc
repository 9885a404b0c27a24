// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/state_previews.h"

#include <algorithm>

#include "client/group/group_admin.h"
#include "client/table/calls.h"
#include "client/table/iterator.h"
#include "common/base/text.h"
#include "server/frontend/group_json.h"

namespace millrace::server {
namespace {

Task<std::string> states_in_words(client::ClientCore& client, TableName table) {
    client::table::SendWindow window;
    Result<client::table::Layout> layout = co_await client::table::fetch_layout(client.controller, table);
    const std::string place = " in table " + table.to_string();
    if (!layout) co_return "the states" + place;
    const auto core = std::make_shared<client::table::TableCore>(client, window, std::move(*layout), TableOptions{});
    const Result<std::uint64_t> count = co_await client::table::count_entries(core);
    co_return (count ? "the " + counted(*count, "state") : "the states") + place;
}

// Whether the group would read each stream from its very first event.
Task<bool> reads_everything(client::ClientCore& client, GroupConfig next) {
    const auto is_first = [](const auto& one) { return one.first.epoch() == StreamEpoch{0} && one.second == 0; };
    for (const GroupStream& one : next.streams) {
        const auto head = co_await client.controller.head(one.stream);
        if (!head || !std::ranges::all_of(one.from ? one.from->offsets : *head, is_first)) co_return false;
    }
    co_return true;
}

Task<void> describe_states(Review& review, GroupDescription now, GroupConfig next, WorkerReset reset) {
    if (now.workers->ranges.size() > 1 && !reset.keeps_position)
        review.add("  the position is that of the key range that lags most, so the others repeat more", false);
    if (table_of(now).empty()) co_return;
    const std::string states = co_await states_in_words(review.client, now.workers->table);
    if (reset.states == WorkerReset::States::kClear) {
        review.add("  deletes " + states);
        const bool is_complete = co_await reads_everything(review.client, std::move(next));
        if (!is_complete) review.add("  the new states will lack all earlier events");
        co_return;
    }
    const bool stays_exact = reset.keeps_position && now.workers->refusal.empty();
    review.add("  keeps " + states + (stays_exact ? "" : ", which may then count events twice or not at all"),
               !stays_exact);
}

}  // namespace

Task<Result<std::optional<WorkerReset>>> review_states(Review& review, GroupName group, GroupDescription now,
                                                       GroupConfig next, std::string states, bool stays) {
    if (states != "keep" && states != "clear" && !states.empty())
        co_return Error{ErrorCode::kInvalidArgument, "state must be keep or clear"};
    MR_CO_TRY_VOID(review.expect(states));
    // The workers of version 0.7 notice a reset by themselves.
    if (states.empty() && !has_key_ranges(now)) co_return std::optional<WorkerReset>{};
    if (states.empty() && !table_of(now).empty()) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "group " + group.to_string() + " has states in table " + table_of(now) +
                            ", which fit only its present position. Add --state clear to delete them, or --state keep"};
    }
    // The group names its table only while it has workers, so nothing would be cleared.
    if (states == "clear" && !now.workers && !now.streams.empty()) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "group " + group.to_string() +
                            " has no workers with a table. Reset it without --state, and remove any earlier states "
                            "with `millrace table delete`"};
    }
    const WorkerReset reset{states == "clear" ? WorkerReset::States::kClear : WorkerReset::States::kKeep, stays};
    if (review.is_preview() && now.workers) co_await describe_states(review, std::move(now), std::move(next), reset);
    co_return std::optional{reset};
}

Task<Result<bool>> erase_state(Review& review, GroupName group, std::string key, std::string subject) {
    MR_CO_TRY_VOID(co_await review.begin("erase " + subject + " of group " + group.to_string()));
    client::group::GroupAdmin admin{review.client};
    MR_CO_TRY(const bool erased, co_await admin.erase_key(group, key));
    if (!review.is_preview()) co_return erased;
    MR_CO_TRY(const GroupDescription now, co_await admin.describe(group));
    if (table_of(now).empty())
        co_return Error{ErrorCode::kFailedPrecondition, "group " + group.to_string() + " has no table of states"};
    client::table::SendWindow window;
    MR_CO_TRY(auto layout, co_await client::table::fetch_layout(review.client.controller, now.workers->table));
    MR_CO_TRY(auto row, layout.batch(TableKey{std::move(key)}));
    client::table::TableCore table{review.client, window, std::move(layout), {}};
    MR_CO_TRY(const auto entry, co_await table.get(std::move(row)));
    review.add("erases the state of " + subject + " in table " + table_of(now) + ", which has " +
               (entry ? counted(entry->value.size(), "byte") : "none at present"));
    co_return entry.has_value();
}

}  // namespace millrace::server
