// SPDX-License-Identifier: Apache-2.0
//
// The part of a range that commits, and that then frees memory.
#include "client/keyed/range.h"
#include "common/runtime/mutant.h"

namespace millrace::client::keyed {

records::BookmarkRequest range_commit(const GroupName& group, const std::string& id,
                                      const proto::PlacesByStream& position, const records::RangeTimers& timers) {
    records::BookmarkRequest request;
    request.set_scope(group.scope);
    request.set_name(group.group);
    request.set_range(id);
    request.set_places(proto::encode_places(position, timers));
    return request;
}

Task<Result<void>> Range::write_outputs(TransactionCores& transactions) {
    std::vector<WriterCore*> events(workplace_.writers.size());
    std::string_view text = output_text_;
    for (auto& [stream, key_bytes, payload_bytes, record] : outputs_) {
        if (events[stream] == nullptr) {
            MR_CO_TRY(auto transaction, co_await workplace_.writers[stream].transactions->begin());
            events[stream] = transaction->events().get();
            transactions.push_back(std::move(transaction));
        }
        if (record.key) record.key = text.substr(0, key_bytes);
        if (record.value) record.value = text.substr(key_bytes, payload_bytes);
        MR_CO_TRY_VOID(events[stream]->write_record(record, {}));
        text.remove_prefix(key_bytes + payload_bytes);
    }
    co_return ok();
}

Task<Result<void>> Range::store(TransactionCores& transactions) {
    proto::PlacesByStream position = reader_.position();
    std::set<const RangeLane*> unfinished;
    for (const Gathered& one : waiting()) {
        if (one.lane != nullptr && unfinished.insert(one.lane).second && !MR_MUTANT("state.commit_waiting_events"))
            position.at(one.lane->stream).at(one.event.segment).offset = one.event.offset;
    }
    std::vector<RowChange> timer_rows;
    if (timers_) {
        const RangeReader::Time time = reader_.progress();
        const bool has_visited = !has_waiting() || gathered_[next_].lane != nullptr;
        timer_rows = timers_->prepare_commit(time.clock, has_visited, stored_timers_);
        stored_timers_.set_import_ms(time.import_ms);
    }
    MR_CO_TRY_VOID(co_await write_outputs(transactions));
    if (table_) MR_CO_TRY_VOID(co_await table_->stage(changed_, std::move(timer_rows), id_, bookmark_.number()));
    MR_CO_TRY_VOID(
        co_await bookmark_.submit(transactions, range_commit(workplace_.group, id_, position, stored_timers_)));
    if (table_) MR_CO_TRY_VOID(co_await table_->apply());
    co_return ok();
}

Task<Result<void>> Range::commit() {
    if (commit_at_) {
        TransactionCores transactions;
        const MonotonicTime began = clock_.now();
        const Result<void> done = co_await store(transactions);
        note_wait(began);
        for (const auto& transaction : transactions) {
            // An open transaction would delay changes of its stream until its lease ends. A committed one refuses this.
            if (!done) (void)co_await transaction->abort();
            co_await transaction->close();
        }
        MR_CO_TRY_VOID(done);
        clock_.cancel(alarm_);
    }
    commit_at_.reset();
    is_commit_due_ = false;
    if (is_ending()) {
        if (table_) co_await table_->remove_slots();
        co_return ok();
    }
    if (std::exchange(is_commit_awaited_, false) || meeting_ != 0) workplace_.link->hurry();
    for (KeyState* cached : changed_) cached->is_changed = false;
    changed_.clear();
    outputs_.clear();
    output_text_.clear();
    output_bytes_ = 0;
    if (cached_bytes_ > workplace_.memory_bytes / 4 * 3) evict();
    co_return ok();
}

// The changes up to the next commit get half of the memory. REQUIRES: no state is changed.
void Range::evict() {
    std::vector<std::pair<Gathered*, double>> own;
    for (Gathered& one : waiting()) {
        if (one.cached != nullptr) own.emplace_back(&one, one.cached->position);
    }
    const double share = 1 - static_cast<double>(workplace_.memory_bytes) / 2 / static_cast<double>(cached_bytes_);
    double due = 0;
    erase_if(states_, [&](const States::value_type& entry) {
        if ((due += share) < 1) return false;
        due -= 1;
        cached_bytes_ -= kOverheadBytes + entry.first.size() + entry.second->state_bytes();
        return true;
    });
    for (const auto& [one, position] : own) {
        const auto found = states_.find(key_of(*one));
        one->cached = found != states_.end() ? found->second.get() : cache(key_of(*one), position);
    }
}

Task<void> Range::stop() {
    end();
    if (commit_at_) clock_.cancel(alarm_);
    status_->end(ending_);
    workplace_.link->hurry();
    co_await reader_.stop();
}

}  // namespace millrace::client::keyed
