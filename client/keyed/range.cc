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
// A cached key or an output takes this much memory beside its text.
constexpr std::size_t kCachedOverheadBytes = 160;
constexpr std::size_t kReadAheadBytes = 16 * 1024 * 1024;

constexpr std::size_t kSampledPositions = 10'000;
// Most numbers of parts divide it.
constexpr std::size_t kBorderCount = 240;
constexpr std::chrono::milliseconds kBordersEvery{500};

std::size_t state_bytes(const std::optional<std::string>& state) { return state ? state->size() : 0; }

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

records::BookmarkRequest range_commit(const GroupName& group, const std::string& id,
                                      const proto::PlacesByStream& position) {
    records::BookmarkRequest request;
    request.set_scope(group.scope);
    request.set_name(group.group);
    request.set_range(id);
    request.set_places(proto::encode_places(position));
    return request;
}

class Range::Context final : public KeyContext {
public:
    Context(Range& range, KeyState& cached)
        : KeyContext{cached.key, cached.state, cached.hashed_name.empty() ? 0 : cached.key.size()}, range_{range} {}

    Result<void> write(std::size_t output, std::string_view routing_key, std::string_view payload) override {
        const std::vector<Workplace::Writer>& writers = range_.workplace_.writers;
        if (output >= writers.size()) {
            failure =
                Error{ErrorCode::kInvalidArgument, "StateOptions::outputs has no stream at " + std::to_string(output)};
            return *failure;
        }
        if (payload.size() > kMaxEventBytes) return too_large_for_stream(payload.size());
        if (writers[output].is_topic) MR_TRY_VOID(is_stored_whole({routing_key, payload}));
        range_.outputs_.push_back({output, routing_key.size(), payload.size()});
        range_.output_text_.append(routing_key).append(payload);
        range_.output_bytes_ += kCachedOverheadBytes + routing_key.size() + payload.size();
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
      reader_{workplace.client, record, grant, new_feed(workplace, *record, grant)},
      bookmark_{workplace.client, {workplace.group.scope, workplace.group.group}, proto::nonce_in(id_)} {
    if (layout) table_.emplace(workplace.client, *layout);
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
    if (has_waiting() || is_commit_due()) return ok();
    gathered_.clear();
    next_ = 0;
    reader_.begin_batch();
    MR_TRY_VOID(take_events());
    find_states();
    note_batch(now);
    if (reader_.take_move() || (!gathered_.empty() && !is_ending())) note_change(now);
    if (reader_.take_turn() && reader_.is_awaited()) is_commit_due_ = is_commit_awaited_ = true;
    std::optional<Error> error = reader_.take_error();
    if (error && error->is(ErrorCode::kTruncated)) return std::move(*error);
    // The events before a final error are committed first, or every worker would repeat them.
    if (error && !has_waiting() && !commit_at_) return std::move(*error);
    if (error && !has_waiting()) is_commit_due_ = true;
    if (!has_waiting() && reader_.is_drained()) note_pause();
    return ok();
}

std::string_view Range::key_of(const Gathered& one) const {
    if (options_.key) return one.own_key;
    return one.event.key ? std::string_view{*one.event.key} : std::string_view{};
}

Result<void> Range::take_events() {
    const MonotonicTime end = clock_.now() + kStepTime;
    for (std::size_t bytes = 0; gathered_.size() < gathered_max_ && bytes < workplace_.memory_bytes / 8;) {
        Gathered& one = gathered_.emplace_back();
        one.lane = reader_.take(one.event);
        if (one.lane == nullptr) {
            gathered_.pop_back();
            break;
        }
        running_ = &one;
        // Only the records of a topic have a timestamp, and only there does a missing key mean that the writer gave
        // none.
        if (!options_.key && !one.event.key && !one.event.timestamp_ms)
            return about_event(one,
                               {ErrorCode::kInvalidArgument, "a plain event has no key, so set StateOptions::key"});
        if (options_.key) one.own_key = options_.key(one.event);
        bytes += kCachedOverheadBytes + key_of(one).size();
        if (gathered_.size() % kKeysBetweenLooks == 0 && clock_.now() >= end) break;
    }
    return ok();
}

KeyState* Range::cache(std::string_view key, double position) {
    auto cached = std::make_unique<KeyState>(KeyState{.key = std::string{key}, .position = position});
    cached->is_loaded = !table_;
    cached_bytes_ += kCachedOverheadBytes + key.size();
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
        const KeyRange& segment_keys = one.lane->start.keys;
        // The key's range may not read this segment, so nobody passes the event.
        if (!segment_keys.contains(position) && reader_.is_pruned(*one.lane) && !MR_MUTANT("workers.pass_misplaced")) {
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
    const auto waited = status_->note_batch(now, !has_waiting(), reader_.is_drained());
    // A batch may be all that has arrived, and yet take the handler seconds.
    const bool may_lag = waited >= proto::kBehindAfter / 2 || gathered_max_ < kGatheredMax;
    if (!may_lag || now < next_borders_at_ || !has_waiting()) return;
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
    const Result<void> done = co_await table_->load(keys, bytes_max);
    std::size_t bytes = 0;
    for (const KeyState* key : keys) bytes += state_bytes(key->state);
    cached_bytes_ += bytes;
    const auto loaded = static_cast<std::size_t>(std::ranges::count_if(keys, &KeyState::is_loaded));
    loaded_max_ = std::clamp<std::size_t>(loaded * bytes_max / (bytes + 1), 1, kGatheredMax);
    co_return done;
}

Result<void> Range::handle() {
    if (is_commit_due() || !has_waiting()) return ok();
    const MonotonicTime began = clock_.now();
    note_change(began);
    const MonotonicTime end = std::min(began + kStepTime, *commit_at_);
    MonotonicTime now = began;
    std::size_t handled = 0;
    for (bool goes_on = true; goes_on && has_waiting(); ++next_) {
        const Gathered& one = gathered_[next_];
        if (one.cached == nullptr) continue;
        if (!one.cached->is_loaded) break;
        running_ = &one;
        if (const Result<void> done = handle_one(one); !done) return about_event(one, done.error());
        ++handled;
        now = clock_.now();
        is_commit_due_ = memory_used() > workplace_.memory_bytes;
        goes_on = !is_commit_due_ && now < end && !workplace_.is_interrupted.load(std::memory_order_relaxed);
    }
    workplace_.is_interrupted.store(false, std::memory_order_relaxed);
    is_commit_due_ = is_commit_due_ || now >= *commit_at_;
    batch_work_ += now - began;
    status_->note_work(now - began, handled);
    pass_foreign();
    return ok();
}

Result<void> Range::handle_one(const Gathered& one) {
    KeyState& cached = *one.cached;
    const bool had_state = cached.state.has_value();
    const std::size_t before = state_bytes(cached.state);
    Context context{*this, cached};
    const Result<void> handled = options_.handle(one.event, context);
    cached_bytes_ += state_bytes(cached.state) - before;
    MR_TRY_VOID(handled);
    if (context.failure) return *context.failure;
    if (cached.state && !table_)
        return Error{ErrorCode::kInvalidArgument, "the handler has set a state, but StateOptions::table is missing"};
    // A batch that the table refuses after the commit would stop every recovery.
    if (cached.state) MR_TRY_VOID(context.check_state_size(cached.state->size()));
    if ((had_state || cached.state) && !std::exchange(cached.is_changed, true)) changed_.push_back(&cached);
    return ok();
}

Error Range::about_event(const Gathered& one, const Error& error) const {
    const std::string place = spell_segment(one.event.segment) + "@" + std::to_string(one.event.offset);
    const std::string stream = one.lane->stream.to_string();
    const std::string key = one.cached != nullptr ? ", with the key " + shown_key(one.cached->key) : "";
    const std::string detail = error.detail() + ". The event is " + place + " of " + stream + key +
                               ". To go on without it, run `millrace group skip " + workplace_.group.to_string() + " " +
                               place + (has_several_inputs_ ? " --stream " + stream : "") + "`";
    return Error{error.code(), detail, error.fate()}.because(error.reason());
}

Error Range::about_running_event(const Error& error) const {
    const auto is_running = [this](const Gathered& one) { return &one == running_; };
    return std::ranges::any_of(gathered_, is_running) ? about_event(*running_, error) : error;
}

// ---- Committing ----

Task<Result<void>> Range::write_outputs(TransactionCores& transactions) {
    std::vector<WriterCore*> events(workplace_.writers.size());
    std::string_view text = output_text_;
    for (const auto& [stream, key_bytes, payload_bytes] : outputs_) {
        if (events[stream] == nullptr) {
            MR_CO_TRY(auto transaction, co_await workplace_.writers[stream].transactions->begin());
            events[stream] = transaction->events().get();
            transactions.push_back(std::move(transaction));
        }
        MR_CO_TRY_VOID(
            events[stream]->write_record({text.substr(0, key_bytes), text.substr(key_bytes, payload_bytes)}, {}));
        text.remove_prefix(key_bytes + payload_bytes);
    }
    co_return ok();
}

Task<Result<void>> Range::store(TransactionCores& transactions) {
    proto::PlacesByStream position = reader_.position();
    std::set<const RangeLane*> unfinished;
    for (const Gathered& one : waiting()) {
        if (unfinished.insert(one.lane).second && !MR_MUTANT("state.commit_waiting_events"))
            position.at(one.lane->stream).at(one.event.segment).offset = one.event.offset;
    }
    MR_CO_TRY_VOID(co_await write_outputs(transactions));
    if (table_) MR_CO_TRY_VOID(co_await table_->stage(changed_, id_, bookmark_.number()));
    MR_CO_TRY_VOID(co_await bookmark_.submit(transactions, range_commit(workplace_.group, id_, position)));
    if (table_) MR_CO_TRY_VOID(co_await table_->apply());
    co_return ok();
}

Task<Result<void>> Range::commit() {
    if (commit_at_) {
        TransactionCores transactions;
        const Result<void> done = co_await store(transactions);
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
        cached_bytes_ -= kCachedOverheadBytes + entry.first.size() + state_bytes(entry.second->state);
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
