// SPDX-License-Identifier: Apache-2.0
#include "controller/store/histories.h"

#include "common/metadata/tree_rules.h"

#include <algorithm>
#include <utility>

namespace millrace::controller::store {

namespace {

std::uint32_t history_id(std::uint64_t random) { return std::max(static_cast<std::uint32_t>(random >> 32), 1u); }

// A copy lists the current history of its source without an end.
bool is_followed(const records::EndedHistory& history) { return history.steps().empty(); }

void set_history_end(records::EndedHistory& history, const HistoryEnd& end) {
    std::int64_t previous = 0;
    for (const auto& [segment, length] : end) {
        history.add_steps(segment.value - std::exchange(previous, segment.value));
        history.add_offsets(length);
    }
}

void store_histories(records::Histories histories, records::StreamRecord& record) {
    auto& ended = *histories.mutable_ended();
    // A restored server must start even if the record is almost full, and it adds a few numbers for transactions.
    constexpr std::size_t kSpareBytes = 1024;
    record.clear_histories();
    const std::size_t used = std::min(record.ByteSizeLong() + kSpareBytes, metadata::kMaxValueBytes);
    const std::size_t room = std::min(kHistoriesBytesMax, metadata::kMaxValueBytes - used);
    while (!ended.empty() && histories.ByteSizeLong() > room) {
        const auto oldest = std::find_if_not(ended.begin(), ended.end(), is_followed);
        ended.erase(oldest == ended.end() ? ended.begin() : oldest);
    }
    record.set_histories(histories.SerializeAsString());
}

}  // namespace

records::Histories histories_of(const records::StreamRecord& record) {
    records::Histories histories;
    if (!record.histories().empty() && histories.ParseFromString(record.histories())) return histories;
    histories.Clear();
    if (!follows_source(record)) histories.set_current(history_id(record.nonce()));
    return histories;
}

void end_history(records::StreamRecord& record, const HistoryEnd& end, std::uint64_t random, bool is_one_moment) {
    records::Histories histories = histories_of(record);
    if (histories.current() == 0) return;
    if (!end.empty()) {
        records::EndedHistory& last = *histories.add_ended();
        last.set_id(histories.current());
        last.set_one_moment(is_one_moment);
        set_history_end(last, end);
    }
    histories.set_current(history_id(random));
    store_histories(std::move(histories), record);
}

Result<bool> inherit_histories(records::StreamRecord& record, const std::string& source) {
    records::Histories next;
    if (!next.ParseFromString(source) || next.current() == 0)
        return Error{ErrorCode::kInvalidArgument, "the source's histories are malformed"};
    const records::Histories own = histories_of(record);
    // A slow mirror may bring a history that the source has ended since.
    if (std::ranges::count(own.ended(), next.current(), &records::EndedHistory::id) > 0) return false;
    next.add_ended()->set_id(next.current());
    // The histories after the last followed one are those of the copy itself.
    const auto followed = std::find_if(own.ended().rbegin(), own.ended().rend(), is_followed);
    next.mutable_ended()->Add(followed.base(), own.ended().end());
    next.set_current(own.current() != 0 ? own.current() : history_id(record.nonce()));
    next.clear_inherits();
    store_histories(std::move(next), record);
    return true;
}

void leave_source(records::StreamRecord& record, const HistoryEnd& end) {
    if (record.histories().empty()) return;
    records::Histories histories = histories_of(record);
    const auto all = std::exchange(*histories.mutable_ended(), {});
    // An end also bounds all earlier histories, so the followed ones must come after the copy's own.
    for (const records::EndedHistory& one : all) {
        if (!is_followed(one)) *histories.add_ended() = one;
    }
    for (const records::EndedHistory& one : all) {
        if (is_followed(one)) set_history_end(*histories.add_ended() = one, end);
    }
    store_histories(std::move(histories), record);
}

}  // namespace millrace::controller::store
