// SPDX-License-Identifier: Apache-2.0
#include "controller/workers/crew.h"

#include <array>
#include <charconv>

#include "common/base/crc32c.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "controller/workers/readiness.h"

namespace millrace::controller::workers {

namespace {

constexpr std::chrono::milliseconds kLookEvery{200};
constexpr std::chrono::seconds kMeetingTime{10};
// A checkpoint's caller repeats its call, and its meeting outlasts it by this long.
constexpr std::chrono::seconds kCheckpointLasts{2};
constexpr std::chrono::milliseconds kCheckpointWait{400};
constexpr std::chrono::minutes kRebalancesForgotten{10};
constexpr std::size_t kWorkersMax = 10'000;

std::string spell_border(double position) {
    std::array<char, 32> text{};
    const auto end = std::to_chars(text.data(), text.data() + text.size(), position, std::chars_format::general, 4);
    return {text.data(), end.ptr};
}

bool is_lost_race(const Result<void>& outcome) { return !outcome && outcome.error().is(ErrorCode::kVersionMismatch); }

// A rebalance may have given the worker a range before the record has heard of its timers.
bool is_ready_for(const records::WorkersRecord& record, const records::WorkerSync& worker) {
    if (!worker.has_timers() && !worker.has_expiry()) return true;
    return (record.has_timers() || !worker.has_timers()) && (record.expires_since_ms() != 0 || !worker.has_expiry()) &&
           std::ranges::none_of(record.inputs(), &records::WorkersInput::is_pruned);
}

// The segments that no range has begun, although all have finished their predecessors.
proto::PlacesByStream open_in(const RangePlaces& ranges) {
    proto::PlacesByStream open;
    for (const auto& [stream, places] : lowest_of(ranges)) {
        for (const SegmentId segment : unblocked_in(places)) {
            if (places.at(segment).offset == 0) open[stream].emplace(segment, places.at(segment));
        }
    }
    return open;
}

}  // namespace

std::string spell_range(const records::RangeRecord& range) {
    return "the key range " + spell_border(range.low()) + " to " + spell_border(range.high()) +
           (range.worker() == 0 ? ", which has no worker," : " of worker " + range.worker_name());
}

// ---- Calls ----

Task<Result<records::WorkerOrders>> Crew::sync(records::WorkerSync request) {
    called_at_ = now();
    const MonotonicTime end = now() + proto::sync_interval(std::chrono::milliseconds{request.takeover_ms()});
    // Only a fresh look may end a worker.
    if (!check_view(request) || !view_->refusal.empty()) {
        MR_CO_TRY_VOID(co_await await_look());
        if (!check_view(request)) roster_.evict(request.worker());
        MR_CO_TRY_VOID(check_view(request));
    }
    if (roster_.size() >= kWorkersMax && roster_.is_gone(request.worker()))
        co_return Error{ErrorCode::kInvalidArgument, "reader group " + name_.to_string() + " has 10,000 workers"};
    roster_.hear(request, now());
    if (request.is_urgent()) {
        MR_CO_TRY_VOID(co_await await_look());
    } else if (now() - looked_at_ >= kLookEvery) {
        look_soon();
    }
    for (;; co_await changed_.wait_until(context_.runtime.clock, end)) {
        // A refused worker ends without another call, so it must get no range.
        const Result<void> fits = check_view(request);
        if (!fits || !view_->refusal.empty()) roster_.evict(request.worker());
        MR_CO_TRY_VOID(fits);
        records::WorkerOrders orders = orders_for(request);
        const bool has_news = orders.stamp() != request.stamp() && orders.revision() >= request.revision();
        if (!has_news && now() < end && !request.leaves() && !roster_.is_overtaken(request) && !gate_.closed())
            continue;
        if (!orders.refusal().empty()) co_return orders;
        *orders.mutable_highest() = view_->highest;
        orders.set_wall_ms(context_.runtime.clock.wall_now().time_since_epoch().count());
        if (orders.revision() == request.revision()) co_return orders;
        *orders.mutable_record() = view_->workers.record;
        orders.mutable_record()->clear_checkpoint();
        co_return orders;
    }
}

Result<void> Crew::check_view(const records::WorkerSync& request) const {
    const std::string group = "reader group " + name_.to_string();
    if (!view_ || view_->workers.record.nonce() != request.nonce() || view_->workers.record.is_closed())
        return Error{ErrorCode::kNotFound, group + " was deleted or unmarked"};
    if (table_name(view_->workers.record.table()) != table_name(request.table()))
        return Error{ErrorCode::kInvalidArgument, "another worker has given " + group + " another table"};
    // Such a worker would change states without their timers, or would use a key without a sign of it.
    const records::WorkersRecord& record = view_->workers.record;
    const bool lacks_timers = record.has_timers() && !request.has_timers();
    if (request.has_wanted() || (!lacks_timers && (record.expires_since_ms() == 0 || request.has_expiry())))
        return ok();
    return Error{ErrorCode::kInvalidArgument,
                 group + " has had a worker with StateOptions::" + (lacks_timers ? "on_timer" : "expire_after") +
                     ", and this one lacks that. To go on without it, stop the others and run `millrace group reset " +
                     name_.to_string() + " --to current --state keep`"};
}

records::WorkerOrders Crew::orders_for(const records::WorkerSync& request) const {
    const records::WorkersRecord& record = view_->workers.record;
    records::WorkerOrders orders;
    orders.set_revision(record.revision());
    orders.set_refusal(view_->refusal);
    orders.set_meeting(view_->meeting);
    orders.set_is_at_end(view_->is_at_end);
    for (int i = 0; i < record.ranges_size() && view_->refusal.empty(); ++i) {
        const records::RangeRecord& range = record.ranges(i);
        if (range.worker() != request.worker()) continue;
        const auto report = std::ranges::find(request.ranges(), range.id(), &records::RangeReport::id);
        const bool is_new = report == request.ranges().end();
        if (is_new && (view_->places.empty() || !is_ready_for(record, request))) continue;
        records::RangeOrder& order = *orders.add_ranges();
        order.set_id(range.id());
        order.set_yields(view_->yields.contains(i));
        if (is_new) *order.mutable_start() = proto::to_positions(view_->places[static_cast<std::size_t>(i)]);
        if (is_new) *order.mutable_timers() = view_->timers[static_cast<std::size_t>(i)];
        if (!is_new && !report->has_blocked_ms()) continue;
        for (auto [stream, places] : view_->open) {
            std::erase_if(places, [&](const auto& one) { return !one.second.keys.overlaps(proto::keys_of(range)); });
            *order.add_open() = proto::to_position(stream, places);
        }
    }
    orders.set_stamp(crc32c(as_bytes(orders.SerializeAsString())) ^ view_->stamp);
    return orders;
}

Task<Result<void>> Crew::remove_worker(std::string name) {
    called_at_ = now();
    MR_CO_TRY_VOID(co_await await_look());
    if (!view_) co_return ok();
    store::StoredWorkers workers = view_->workers;
    Plan plan;
    for (int i = 0; i < workers.record.ranges_size(); ++i) {
        const records::RangeRecord& range = workers.record.ranges(i);
        if (range.worker() == 0 || range.worker_name() != name) continue;
        roster_.evict(range.worker());
        Heir& heir = plan.heirs[i].emplace_back();
        heir.set_low(range.low());
        heir.set_high(range.high());
    }
    if (plan.heirs.empty()) co_return ok();
    const Result<void> dealt = co_await deal(std::move(workers), std::move(plan));
    // The worker counts as gone now, so the look that has won the race deals its ranges as well.
    if (!is_lost_race(dealt)) MR_CO_TRY_VOID(dealt);
    co_return co_await await_look();
}

Task<Result<Crew::Agreement>> Crew::meet() {
    called_at_ = now();
    const MonotonicTime end = now() + kCheckpointWait;
    checkpoint_until_ = now() + kCheckpointLasts;
    MR_CO_TRY_VOID(co_await await_look());
    while (view_ && view_->laggard && now() < end && !gate_.closed())
        co_await changed_.wait_until(context_.runtime.clock, end);
    if (!view_) co_return Error{ErrorCode::kNotFound, "reader group " + name_.to_string() + " was deleted or unmarked"};
    if (!view_->refusal.empty()) co_return Error{ErrorCode::kFailedPrecondition, view_->refusal};
    if (view_->meeting == 0) co_return Error{ErrorCode::kUnavailable, "the key ranges are changing; try again"};
    if (view_->laggard) co_return Agreement{spell_range(view_->workers.record.ranges(*view_->laggard))};
    checkpoint_until_ = now();
    look_soon();
    co_return Agreement{"", lowest_of(view_->places)};
}

records::WorkersReply Crew::reports() const {
    records::WorkersReply reply;
    for (const records::WorkerSync* worker : roster_.present()) {
        for (const records::RangeReport& report : worker->ranges()) {
            records::RangeReport& part = *reply.add_reports();
            part.set_id(report.id());
            part.set_clock_ms(report.clock_ms());
            *part.mutable_stalled_inputs() = report.stalled_inputs();
        }
    }
    return reply;
}

void Crew::notice() {
    if (changed_.waiting() > 0) look_soon();
}

// ---- Looks ----

std::uint64_t Crew::look_soon() {
    looks_again_ = true;
    if (!std::exchange(is_looking_, true))
        gate_.spawn(context_.runtime.executor, [self = shared_from_this()] { return self->keep_looking(); });
    return looks_begun_ + 1;
}

Task<Result<void>> Crew::await_look() {
    for (const std::uint64_t wanted = look_soon(); looks_ended_ < wanted; co_await changed_.wait()) {
        if (gate_.closed()) co_return Error{ErrorCode::kUnavailable, "the controller is stopping"};
    }
    co_return outcome_;
}

Task<void> Crew::keep_looking() {
    while (std::exchange(looks_again_, false) && !gate_.closed()) {
        ++looks_begun_;
        looked_at_ = now();
        outcome_ = co_await look();
        if (is_lost_race(outcome_)) outcome_ = Error{ErrorCode::kUnavailable, outcome_.error().detail()};
        ++looks_ended_;
        changed_.notify_all();
    }
    is_looking_ = false;
}

Task<Result<void>> Crew::refresh() {
    MR_CO_TRY(const std::optional<metadata::Stat> stat, co_await context_.store.stat(name_));
    if (stat && stored_ && stat->changed == stored_->stat.changed) {
        stored_->stat = *stat;
        co_return ok();
    }
    MR_CO_TRY(stored_, co_await load_with_doubt(context_, name_));
    if (stored_) roster_.follow(stored_->record);
    co_return ok();
}

Task<Result<void>> Crew::look() {
    MR_CO_TRY_VOID(co_await refresh());
    std::string refusal;
    if (stored_ && !stored_->record.is_closed() && refusal_of(*stored_).empty()) {
        const bool prepares = !is_table_ready(stored_->record);
        const Result<bool> changed = co_await change(*stored_);
        const std::string failure = changed ? "" : changed.error().detail();
        if (!changed && !changed.error().is(ErrorCode::kVersionMismatch)) {
            const Error& error = changed.error();
            if (prepares && (error.is(ErrorCode::kFailedPrecondition) || error.is(ErrorCode::kInvalidArgument) ||
                             error.is(ErrorCode::kNotFound)))
                refusal = failure;
            if (failure != last_failure_)
                MR_LOG_WARN("key ranges cannot change", {"group", name_.to_string()}, {"reason", error});
        }
        last_failure_ = failure;
        if (!changed || *changed) MR_CO_TRY_VOID(co_await refresh());
        looks_again_ = looks_again_ || (changed && *changed);
    }
    if (!stored_) {
        view_.reset();
        co_return ok();
    }
    View view{*stored_, refusal.empty() ? refusal_of(*stored_) : refusal};
    if (view.refusal.empty() && !stored_->record.is_closed()) MR_CO_TRY_VOID(co_await survey(view));
    view_ = std::move(view);
    co_return ok();
}

// ---- Changes ----

Task<Result<bool>> Crew::change(store::StoredWorkers workers) {
    const records::WorkersRecord& record = workers.record;
    if (!is_table_ready(record)) {
        MR_CO_TRY_VOID(co_await prepare_table(context_, workers));
        co_return true;
    }
    const int left_over = static_cast<int>(workers.stat.children) - 1 - record.ranges_size();
    // Only a later record lets the bookmarks of failed deals go.
    if (left_over > kRangesMax) MR_CO_TRY_VOID(co_await context_.store.replace(workers, record));
    if (left_over > 0) (void)co_await context_.store.sweep(workers);
    if (left_over > kRangesMax) co_return true;

    roster_.follow(record);
    // The record must know of timers before their worker gets a range, because they end the pruning.
    if (std::optional<records::WorkersRecord> next = with_new_timers(record)) {
        MR_CO_TRY_VOID(co_await context_.store.replace(workers, std::move(*next)));
        co_return true;
    }
    Plan plan = make_plan(record, roster_);
    const auto is_settled = [this](const records::EndedRange& range) { return roster_.has_settled(range); };
    if (!plan.heirs.empty() || std::ranges::any_of(record.ended(), is_settled)) {
        MR_CO_TRY_VOID(co_await deal(workers, std::move(plan)));
        co_return true;
    }
    const bool has_met = view_ && meeting_ != 0 && view_->meeting == meeting_ && !view_->laggard &&
                         view_->workers.stat.changed == workers.stat.changed;
    if (!has_met || !rebalance_until_) co_return false;
    rebalance_until_.reset();
    MR_CO_TRY_VOID(co_await end_meeting(workers));
    co_return true;
}

std::optional<records::WorkersRecord> Crew::with_new_timers(const records::WorkersRecord& record) const {
    const std::vector<const records::WorkerSync*> present = roster_.present();
    const bool adds_timers = !record.has_timers() && std::ranges::any_of(present, &records::WorkerSync::has_timers);
    const bool adds_expiry =
        record.expires_since_ms() == 0 && std::ranges::any_of(present, &records::WorkerSync::has_expiry);
    if (!adds_timers && !adds_expiry) return std::nullopt;
    records::WorkersRecord next = record;
    if (adds_timers) next.set_has_timers(true);
    if (adds_expiry) next.set_expires_since_ms(context_.runtime.clock.wall_now().time_since_epoch().count());
    return next;
}

Task<Result<void>> Crew::deal(store::StoredWorkers workers, Plan plan) {
    const records::WorkersRecord record = workers.record;
    Deal deal{context_, std::move(workers)};
    auto& ended = *deal.next().mutable_ended();
    const auto is_settled = [this](const records::EndedRange& range) { return roster_.has_settled(range); };
    ended.erase(std::remove_if(ended.begin(), ended.end(), is_settled), ended.end());
    std::vector<int> indexes;
    for (const auto& [index, heirs] : plan.heirs) indexes.push_back(index);
    MR_CO_TRY(RangePlaces places, co_await deal.fence(indexes));
    if (plan.ends_pruning) {
        const proto::PlacesByStream lowest = lowest_of(places);
        for (const int index : indexes) {
            proto::PlacesByStream& own = places[static_cast<std::size_t>(index)];
            own = MR_MUTANT("workers.widen_to_lowest") ? lowest : widened(record, record.ranges(index), own, lowest);
        }
        for (records::WorkersInput& input : *deal.next().mutable_inputs()) input.set_is_pruned(false);
    }
    for (const auto& [index, heirs] : plan.heirs) {
        for (const Heir& heir : heirs) deal.add(heir, places[static_cast<std::size_t>(index)]);
    }
    co_return co_await deal.finish(plan.ends_pruning ? "each range reads all segments" : "workers or loads differ");
}

// Only the fenced bookmarks prove the agreement: a worker may have gone on since the last look.
Task<Result<void>> Crew::end_meeting(store::StoredWorkers workers) {
    const records::WorkersRecord record = workers.record;
    Deal deal{context_, std::move(workers)};
    MR_CO_TRY(const RangePlaces places, co_await deal.fence_all());
    if (laggard_among(places, highest_of(record, places)) && !MR_MUTANT("workers.merge_without_agreement")) {
        for (int i = 0; i < record.ranges_size(); ++i) deal.add(record.ranges(i), places[static_cast<std::size_t>(i)]);
        co_return co_await deal.finish("a rebalance has failed");
    }
    const proto::PlacesByStream position = lowest_of(places);
    const Layout layout = make_layout(record, roster_, position);
    if (layout.prunes_by) {
        *deal.next().mutable_routing() = *layout.prunes_by;
        deal.next().mutable_inputs(0)->set_is_pruned(true);
    }
    for (const Heir& heir : layout.heirs) deal.add(heir, position);
    co_return co_await deal.finish("a rebalance");
}

// ---- The view ----

void Crew::follow_meeting(const records::WorkersRecord& record) {
    if (rebalance_until_ && now() >= *rebalance_until_ && !MR_MUTANT("workers.meeting_without_end")) {
        rebalance_until_.reset();
        if (view_ && view_->laggard) {
            MR_LOG_INFO("a rebalance is put off", {"group", name_.to_string()},
                        {"reason", spell_range(view_->workers.record.ranges(*view_->laggard)) + " is behind"});
        }
    }
    // A single worker waits for nobody.
    const bool may_begin = now() >= next_rebalance_ || roster_.present().size() == 1;
    if (!rebalance_until_ && may_begin && wants_meeting(record, roster_)) {
        if (now() - kRebalancesForgotten >= next_rebalance_) rebalance_pause_.reset();
        rebalance_until_ = now() + kMeetingTime;
        next_rebalance_ = *rebalance_until_ + rebalance_pause_.next();
    }
    if (!rebalance_until_ && now() >= checkpoint_until_) {
        meeting_ = 0;
    } else if (meeting_ == 0) {
        meeting_ = context_.runtime.random.next() | 1;
    }
}

Task<Result<void>> Crew::survey(View& view) {
    const records::WorkersRecord& record = view.workers.record;
    follow_meeting(record);
    view.meeting = meeting_;
    view.yields = make_plan(record, roster_).yields;
    view.is_at_end = true;
    bool a_range_waits = false;
    std::optional<int> unready;  // it may have handled events that it has not committed
    for (int i = 0; i < record.ranges_size(); ++i) {
        const records::RangeRecord& range = record.ranges(i);
        const records::RangeReport* const report = roster_.report_of(range);
        view.is_at_end = view.is_at_end && report != nullptr && report->is_at_end();
        if (!roster_.is_present(range.worker())) continue;
        a_range_waits = a_range_waits || report == nullptr || report->has_blocked_ms();
        if (report == nullptr || report->met() != meeting_) unready = i;
    }
    if (!a_range_waits && view.meeting == 0) co_return ok();

    MR_CO_TRY(view.places, co_await load_places(context_, view.workers, &view.timers));
    const auto is_missing = [](const proto::PlacesByStream& places) { return places.empty(); };
    const Error outdated{ErrorCode::kVersionMismatch, "the key ranges are changing; try again"};
    if (std::ranges::any_of(view.places, is_missing)) co_return outdated;
    if (a_range_waits && record.ranges_size() > 1 &&
        std::ranges::any_of(record.inputs(), &records::WorkersInput::is_pruned)) {
        // A bookmark that was read early may hide a predecessor which its range has reached since.
        MR_CO_TRY(const RangePlaces again, co_await load_places(context_, view.workers));
        if (std::ranges::any_of(again, is_missing)) co_return outdated;
        proto::PlacesByStream later = lowest_of(again);
        view.open = open_in(view.places);
        for (auto& [stream, places] : view.open) {
            const std::vector<SegmentId> unblocked = unblocked_in(later[stream]);
            std::erase_if(places, [&](const auto& one) { return !std::ranges::binary_search(unblocked, one.first); });
        }
    }
    if (view.meeting == 0) co_return ok();
    const proto::PlacesByStream highest = highest_of(record, view.places);
    view.highest = proto::to_positions(highest);
    for (const auto& position : view.highest) view.stamp += crc32c(as_bytes(position.SerializeAsString()));
    if (!MR_MUTANT("workers.merge_without_agreement")) view.laggard = laggard_among(view.places, highest);
    if (!view.laggard && !MR_MUTANT("workers.merge_without_agreement")) view.laggard = unready;
    looks_again_ = looks_again_ || (!view.laggard && rebalance_until_);
    co_return ok();
}

}  // namespace millrace::controller::workers
