// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/range.h"

#include <algorithm>
#include <utility>

#include <boost/unordered/unordered_flat_set.hpp>

#include "client/writer/record_frames.h"
#include "common/base/text.h"
#include "common/base/utf8.h"
#include "common/model/segment_words.h"
#include "common/runtime/mutant.h"

namespace millrace::client::keyed {

namespace {

// The worker reads the missing rows of this many events together.
constexpr std::size_t kGatheredMax = 1000;
// A meeting waits for the gathered events, so they are about this much work.
constexpr std::chrono::nanoseconds kGatheredWork = std::chrono::milliseconds{100};
constexpr std::chrono::milliseconds kStepTime{10};
// Reading the clock would cost as much as a cheap `key`.
constexpr std::size_t kKeysBetweenLooks = 16;
constexpr std::size_t kShownKeyBytes = 100;
constexpr std::size_t kReadAheadBytes = 16 * 1024 * 1024;

constexpr std::size_t kSampledPositions = 10'000;
// Most numbers of parts divide it.
constexpr std::size_t kBorderCount = 240;
constexpr std::chrono::milliseconds kBordersEvery{500};

EventTime to_time(std::int64_t ms) { return EventTime{std::chrono::milliseconds{ms}}; }

// Binary keys and control characters would garble a log.
std::string shown_key(std::string_view key) {
    const bool is_text = is_utf8(key);
    const std::string_view head = utf8_prefix(key, kShownKeyBytes);
    std::string text;
    for (const char c : head) {
        const auto byte = static_cast<unsigned char>(c);
        const bool is_plain = byte >= ' ' && byte != 0x7f && c != '\\' && (is_text || byte < 0x80);
        text += is_plain ? std::string{c} : "\\x" + hex_digits(byte, 2);
    }
    return "'" + text + (head.size() < key.size() ? "...'" : "'");
}

std::shared_ptr<RangeFeed> new_feed(Workplace& workplace, const records::WorkersRecord& record, const Grant& grant) {
    const auto own = std::ranges::count(record.ranges(), grant.range.worker(), &records::RangeRecord::worker);
    return std::make_shared<RangeFeed>(workplace.client, workplace.doorbell, grant.status, workplace.counts,
                                       kReadAheadBytes / static_cast<std::size_t>(std::max<std::ptrdiff_t>(own, 1)));
}

}  // namespace

class Range::Context final : public KeyContext {
public:
    Context(Range& range, KeyState& cached)
        : KeyContext{cached.key, cached.state, cached.hashed_name.empty() ? 0 : cached.key.size()}, range_{range} {}

    Result<void> write_record(std::size_t output, const EventRecord& record) override {
        const std::vector<Workplace::Writer>& writers = range_.workplace_.writers;
        if (output >= writers.size()) {
            return failure.emplace(ErrorCode::kInvalidArgument,
                                   "StateOptions::outputs has no stream at " + std::to_string(output));
        }
        if (!writers[output].is_topic && needs_topic(record))
            return failure.emplace(no_topic_error(range_.options_.outputs[output]));
        const std::string_view key = record.key.value_or("");
        const std::string_view payload = record.value.value_or("");
        if (payload.size() > kMaxEventBytes) return too_large_for_stream(payload.size());
        if (writers[output].is_topic) MR_TRY_VOID(is_stored_whole(record));
        EventRecord& copy = range_.outputs_.emplace_back(output, key.size(), payload.size(), record).record;
        if (copy.key) copy.key = "";
        if (copy.value) copy.value = "";
        range_.output_text_.append(key).append(payload);
        range_.output_bytes_ += kOverheadBytes + record_head_bytes(record) + payload.size();
        return ok();
    }

    std::optional<Error> failure;  // counts even if the handler ignores it

private:
    Range& range_;
};

Range::Range(Workplace& workplace, const SharedRecord& record, const Grant& grant,
             const std::optional<table::Layout>& layout)
    : workplace_{workplace},
      id_{grant.range.id()},
      keys_{proto::keys_of(grant.range)},
      routing_{record->routing()},
      has_several_inputs_{record->inputs_size() > 1},
      status_{grant.status},
      reader_{workplace.client,
              workplace.options,
              workplace.link,
              record,
              grant,
              new_feed(workplace, *record, grant),
              std::bind_front(&Range::time_for_merge, this)},
      bookmark_{workplace.client, {workplace.group.scope, workplace.group.group}, proto::nonce_in(id_)},
      stored_timers_{grant.timers} {
    if (layout) table_.emplace(workplace.client, *layout, workplace.group, *record);
    if (options_.on_timer || options_.expire_after.count() > 0)
        timers_.emplace(table_.value(), grant.timers, options_.expire_after.count(), record->expires_since_ms());
}

void Range::follow(const Orders& orders) {
    reader_.follow(orders);
    meeting_ = orders.reply.meeting();
    const auto own = std::ranges::find(orders.reply.ranges(), id_, &records::RangeOrder::id);
    if (own != orders.reply.ranges().end() && own->yields()) end();
    const bool checks = orders.routing && keys_.low == 0 && !orders.record->inputs(0).is_pruned();
    if (!checks || present_routing_ == Routing{*orders.routing}) return;
    present_routing_.emplace(*orders.routing);
    note_fit(false, {});
    status_->edit([&](records::RangeReport& report) { *report.mutable_routing() = *orders.routing; });
}

// ---- Gathering ----

Result<void> Range::gather() {
    const MonotonicTime now = clock_.now();
    is_commit_due_ = is_commit_due_ || (commit_at_ && now >= *commit_at_);
    if (has_waiting() || is_commit_due() || wants_scan_) return ok();
    gathered_.clear();
    next_ = 0;
    wall_ = workplace_.link->later_wall();
    reader_.begin_batch(wall_);
    if (std::exchange(had_events_, false) && gather_timers()) return ok();
    MR_TRY_VOID(take_events());
    find_states();
    if (reader_.take_move() || (!gathered_.empty() && !is_ending())) note_change(now);
    had_events_ = has_waiting();
    if (!had_events_) gather_timers();
    note_batch(now);
    if (reader_.take_turn() && reader_.is_awaited()) is_commit_due_ = is_commit_awaited_ = true;
    std::optional<Error> error = reader_.take_error();
    if (error && error->is(ErrorCode::kTruncated)) return std::move(*error);
    // The events before a final error are committed first, or every worker would repeat them.
    if (error && !has_waiting() && !commit_at_) return std::move(*error);
    if (error && !has_waiting()) is_commit_due_ = true;
    if (!has_waiting() && !wants_scan_ && reader_.is_drained()) note_pause();
    return ok();
}

std::string_view Range::key_of(const Gathered& one) const {
    if (options_.key || one.lane == nullptr) return one.own_key;
    return one.event.key ? std::string_view{*one.event.key} : std::string_view{};
}

std::int64_t Range::time_of(const Event& event) const {
    if (!options_.time) return believed_time(event.timestamp_ms, wall_);
    const std::optional<EventTime> time = options_.time(event);
    return time ? believed_time(time->time_since_epoch().count(), wall_) : kNoTime;
}

std::int64_t Range::time_for_merge(const RangeLane& lane, const Event& event) {
    timed_ = {&lane, &event};
    const std::int64_t time = time_of(event);
    timed_ = {};
    return time;
}

// Returns whether timers need a step. REQUIRES: no event waits.
bool Range::gather_timers() {
    if (!reader_.has_clock() || is_ending()) return false;
    reader_.pass_marks();
    const RangeReader::Time time = reader_.progress();
    const std::int64_t shown = time.import_ms != 0 ? time.import_ms : std::max(time.clock, time.merged);
    status_->edit([shown](records::RangeReport& report) { report.set_clock_ms(shown); });
    if (!timers_) return false;
    // The delay changes with each batch, but one scan for each round is enough.
    const bool is_new = std::exchange(swept_wall_, time.wall) != time.wall || reader_.is_at_end();
    due_until_ = is_new && time.wall != 0 ? time.clock : std::min(due_until_, time.clock);
    wants_scan_ = timers_->needs_scan(due_until_);
    if (!is_new || !options_.on_timer) return wants_scan_;
    // A scan finds only committed timers.
    for (KeyState* const key : timers_->changed()) {
        if (key->times.timer == kNoTime || key->times.timer > due_until_) continue;
        gathered_.push_back({.own_key = key->key, .cached = key, .time = due_until_});
        if (waiting().size() == kGatheredMax) break;
    }
    return wants_scan_ || has_waiting();
}

Task<Result<void>> Range::scan() {
    // The events have the next turn, also after a failure.
    wants_scan_ = false;
    MR_CO_TRY(std::vector<std::string> keys, co_await timers_->scan(due_until_, gathered_max_));
    gathered_.clear();
    next_ = 0;
    for (std::string& key : keys) gathered_.push_back({.own_key = std::move(key), .time = due_until_});
    find_states();
    if (timers_->take_progress()) note_change(clock_.now());
    co_return ok();
}

Result<void> Range::take_events() {
    const MonotonicTime end = clock_.now() + kStepTime;
    for (std::size_t bytes = 0; gathered_.size() < gathered_max_ && bytes < workplace_.memory_bytes / 8;) {
        Gathered& one = gathered_.emplace_back();
        one.lane = reader_.take(one.event, one.time);
        if (one.lane == nullptr) {
            gathered_.pop_back();
            break;
        }
        one.previous = one.lane->ahead.previous();
        running_ = &one;
        is_timer_running_ = false;
        // Only the records of a topic have a timestamp, and only there does a missing key mean that the writer gave
        // none.
        if (!options_.key && !one.event.key && !one.event.timestamp_ms)
            return about(one, {ErrorCode::kInvalidArgument, "a plain event has no key, so set StateOptions::key"});
        if (options_.key) one.own_key = options_.key(one.event);
        bytes += kOverheadBytes + key_of(one).size();
        if (gathered_.size() % kKeysBetweenLooks == 0 && clock_.now() >= end) break;
    }
    return ok();
}

KeyState* Range::cache(std::string_view key, double position) {
    auto cached = std::make_unique<KeyState>(KeyState{.key = std::string{key}, .position = position});
    cached->is_loaded = !table_;
    cached_bytes_ += kOverheadBytes + key.size();
    const std::string_view name = cached->key;
    return states_.emplace(name, std::move(cached)).first->second.get();
}

// In a loop of their own, the lookups wait for memory together.
void Range::find_states() {
    if (positions_.empty() && has_waiting()) positions_.resize(kSampledPositions);
    const bool has_own_routing = present_routing_ == routing_;
    bool fits = present_routing_.has_value();
    for (Gathered& one : gathered_) {
        const std::string_view key = key_of(one);
        const auto found = states_.find(key);
        one.cached = found == states_.end() ? nullptr : found->second.get();
        const double position = one.cached != nullptr ? one.cached->position : routing_.position_of(key);
        const KeyRange segment_keys = one.lane != nullptr ? one.lane->start.keys : KeyRange{};
        // The key's range may not read this segment, so nobody passes the event.
        if (!segment_keys.contains(position) && one.lane != nullptr && reader_.is_pruned(*one.lane) &&
            !MR_MUTANT("workers.pass_misplaced")) {
            ending_ = records::RangeReport::MISPLACED;
            return;
        }
        if (fits) fits = segment_keys.contains(has_own_routing ? position : present_routing_->position_of(key));
        if (one.cached == nullptr && !keys_.contains(position)) continue;
        if (one.cached == nullptr) one.cached = cache(key, position);
        if (one.cached->state) __builtin_prefetch(one.cached->state->data());
        positions_[sampled_++ % kSampledPositions] = position;
    }
    if (present_routing_ && !gathered_.empty()) note_fit(fits, clock_.now());
    pass_foreign();
}

void Range::pass_foreign() {
    while (has_waiting() && gathered_[next_].cached == nullptr) ++next_;
    if (has_waiting() || gathered_.empty()) return;
    const auto fitting = kGatheredWork * std::ssize(gathered_) / std::max(batch_work_, std::chrono::nanoseconds{1});
    gathered_max_ =
        std::clamp<std::size_t>(static_cast<std::size_t>(fitting), 1, std::min(4 * gathered_max_, kGatheredMax));
    batch_work_ = {};
}

// ---- Reports ----

void Range::note_fit(bool fits, MonotonicTime now) {
    if (std::exchange(is_fitting_, fits) != fits) status_->set_fitting_since(fits ? std::optional{now} : std::nullopt);
}

void Range::note_batch(MonotonicTime now) {
    const auto waited = status_->note_batch(now, !has_waiting(), reader_.is_drained() && !wants_scan_);
    // A batch may be all that has arrived, and yet take the handler seconds.
    const bool may_lag = waited >= proto::kBehindAfter / 2 || gathered_max_ < kGatheredMax;
    if (!may_lag || now < next_borders_at_ || (!has_waiting() && !wants_scan_)) return;
    next_borders_at_ = now + kBordersEvery;
    std::vector<double> sorted = positions_;
    sorted.resize(std::min(sampled_, kSampledPositions));
    std::ranges::sort(sorted);
    status_->edit([&](records::RangeReport& report) {
        report.clear_borders();
        for (std::size_t i = 0; i < kBorderCount && !sorted.empty(); ++i)
            report.add_borders(sorted[i * sorted.size() / kBorderCount]);
    });
}

// A range with a clock is cut only for its load, and with cheap functions most of that is waiting for the table.
void Range::note_wait(MonotonicTime began) {
    if (reader_.has_clock()) status_->note_work(clock_.now() - began, 0);
}

// The range has handled all that it may read now.
void Range::note_pause() {
    if (meeting_ == 0 && !reader_.is_at_end()) return;
    if (commit_at_) {
        is_commit_due_ = is_commit_awaited_ = true;
    } else if (reported_meeting_ != meeting_ || has_reported_end_ != reader_.is_at_end()) {
        reported_meeting_ = meeting_;
        has_reported_end_ = reader_.is_at_end();
        status_->edit([this](records::RangeReport& report) {
            report.set_met(reported_meeting_);
            report.set_is_at_end(has_reported_end_);
        });
        workplace_.link->hurry();
    }
}

void Range::note_change(MonotonicTime now) {
    if (commit_at_) return;
    commit_at_ = now + options_.commit_interval;
    alarm_ = clock_.schedule(*commit_at_, workplace_.client.runtime.executor,
                             [doorbell = workplace_.doorbell] { doorbell->ring(); });
}

// ---- Handling ----

Task<Result<void>> Range::load() {
    std::vector<KeyState*> keys;
    boost::unordered_flat_set<const KeyState*> wanted;
    for (const Gathered& one : waiting()) {
        if (one.cached == nullptr || one.cached->is_loaded || !wanted.insert(one.cached).second) continue;
        keys.push_back(one.cached);
        if (keys.size() == loaded_max_) break;
    }
    const std::size_t bytes_max = workplace_.memory_bytes / 4;
    const MonotonicTime began = clock_.now();
    const Result<void> done = co_await table_->load(keys, bytes_max, timers_.has_value());
    note_wait(began);
    std::size_t bytes = 0;
    for (const KeyState* key : keys) bytes += key->state_bytes();
    cached_bytes_ += bytes;
    const auto loaded = static_cast<std::size_t>(std::ranges::count_if(keys, &KeyState::is_loaded));
    loaded_max_ = std::clamp<std::size_t>(loaded * bytes_max / (bytes + 1), 1, kGatheredMax);
    co_return done;
}

Result<void> Range::handle() {
    if (is_commit_due() || !has_waiting()) return ok();
    const MonotonicTime began = clock_.now();
    note_change(began);
    wall_ = workplace_.link->later_wall();
    const MonotonicTime end = std::min(began + kStepTime, *commit_at_);
    MonotonicTime now = began;
    std::size_t handled = 0;
    for (bool goes_on = true; goes_on && has_waiting();) {
        const Gathered& one = gathered_[next_];
        if (one.cached == nullptr) {
            ++next_;
            continue;
        }
        if (!one.cached->is_loaded) break;
        running_ = &one;
        const Result<bool> is_done = handle_one(one);
        if (!is_done) return about(one, is_done.error());
        if (*is_done) ++next_;
        ++handled;
        now = clock_.now();
        is_commit_due_ = memory_used() > workplace_.memory_bytes;
        goes_on = !is_commit_due_ && now < end && !workplace_.is_interrupted.load(std::memory_order_relaxed);
        // A timer that sets the next one may have years to catch up, so it goes on in a later round.
        if (!*is_done && one.lane == nullptr && now >= end && one.cached->times.timer != kNoTime) {
            timers_->note_visit(*one.cached, one.time);
            ++next_;
        }
    }
    workplace_.is_interrupted.store(false, std::memory_order_relaxed);
    is_commit_due_ = is_commit_due_ || now >= *commit_at_;
    batch_work_ += now - began;
    status_->note_work(now - began, handled);
    pass_foreign();
    return ok();
}

Result<bool> Range::handle_one(const Gathered& one) {
    KeyState& cached = *one.cached;
    // A reset has kept the timers of an earlier program.
    if (!options_.on_timer) cached.times.timer = kNoTime;
    const bool is_due = cached.times.timer != kNoTime && cached.times.timer <= one.time;
    is_timer_running_ = is_due && (one.lane == nullptr || !MR_MUTANT("workers.event_before_timer"));
    if (is_timer_running_) {
        MR_TRY_VOID(call(cached, nullptr, cached.times.timer));
        return false;
    }
    if (one.lane == nullptr) {
        if (!timers_->note_visit(cached, one.time)) return true;
        const std::size_t before = cached.state_bytes();
        cached.state.reset();
        note_state(cached, true, before);
        return true;
    }
    std::int64_t now = reader_.merges() ? one.time : time_of(one.event);
    if (now == kNoTime) now = one.previous != kNoTime ? std::max(one.previous, due_until_) : wall_;
    MR_TRY_VOID(call(cached, &one.event, now));
    return true;
}

Result<void> Range::call(KeyState& cached, const Event* event, std::int64_t now) {
    const bool had_state = cached.state.has_value();
    const std::size_t before = cached.state_bytes();
    Context context{*this, cached};
    context.now = to_time(now);
    if (event != nullptr && cached.times.timer != kNoTime) context.timer = to_time(cached.times.timer);
    const Result<void> handled = event != nullptr ? options_.handle(*event, context) : options_.on_timer(context);
    note_state(cached, had_state, before);
    MR_TRY_VOID(handled);
    if (context.failure) return *context.failure;
    const auto refusal = [](const char* what) { return Error{ErrorCode::kInvalidArgument, what}; };
    if (cached.state && !table_) return refusal("the handler has set a state, but StateOptions::table is missing");
    if (context.timer && !options_.on_timer)
        return refusal("the handler has set a timer, but StateOptions::on_timer is missing");
    if (context.timer && event == nullptr && *context.timer <= to_time(now))
        return refusal("on_timer has set a timer that is not later than the one that has fired");
    // A batch that the table refuses after the commit would stop every recovery.
    if (cached.state || context.timer) MR_TRY_VOID(context.check_state_size(cached.state_bytes()));
    const std::int64_t timer =
        context.timer ? std::max(context.timer->time_since_epoch().count(), kNoTime + 1) : kNoTime;
    if (timers_) timers_->note_use(cached, timer, wall_);
    return ok();
}

void Range::note_state(KeyState& cached, bool had_state, std::size_t bytes_before) {
    cached_bytes_ += cached.state_bytes() - bytes_before;
    if ((had_state || cached.state) && !std::exchange(cached.is_changed, true)) changed_.push_back(&cached);
}

// ---- Errors ----

Error Range::about_event(const RangeLane& lane, const Event& event, const KeyState* cached, const Error& error) const {
    const std::string place = spell_segment(event.segment) + "@" + std::to_string(event.offset);
    const std::string stream = lane.stream.to_string();
    const std::string key = cached != nullptr ? ", with the key " + shown_key(cached->key) : "";
    const std::string detail = error.detail() + ". The event is " + place + " of " + stream + key +
                               ". To go on without it, run `millrace group skip " + workplace_.group.to_string() + " " +
                               place + (has_several_inputs_ ? " --stream " + stream : "") + "`";
    return Error{error.code(), detail, error.fate()}.because(error.reason());
}

Error Range::about(const Gathered& one, const Error& error) const {
    if (one.lane != nullptr && !is_timer_running_) return about_event(*one.lane, one.event, one.cached, error);
    const std::string_view key = key_of(one);
    const std::string detail = error.detail() + ". The timer is that of the key " + shown_key(key) +
                               ". To go on without it and its state, run `millrace group erase-key " +
                               workplace_.group.to_string() +
                               (key.empty() ? " ''" : " --hex " + to_hex(as_bytes(key))) + "`";
    return Error{error.code(), detail, error.fate()}.because(error.reason());
}

Error Range::about_running_event(const Error& error) const {
    if (const auto [lane, event] = timed_; event != nullptr) return about_event(*lane, *event, nullptr, error);
    const auto is_running = [this](const Gathered& one) { return &one == running_; };
    return std::ranges::any_of(gathered_, is_running) ? about(*running_, error) : error;
}

}  // namespace millrace::client::keyed
