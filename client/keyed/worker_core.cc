// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/worker_core.h"

#include <algorithm>
#include <utility>

#include <boost/unordered/unordered_flat_set.hpp>

#include "client/group/group_admin.h"
#include "client/writer/record_frames.h"
#include "client/writer/topic_check.h"
#include "common/base/text.h"
#include "common/base/utf8.h"
#include "common/model/routing_hash.h"
#include "common/model/segment_words.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"

namespace millrace::client::keyed {

namespace {

// The worker reads the missing rows of this many events together.
constexpr std::size_t kGatheredMax = 1000;
// A segment moves, and a checkpoint passes, only after the gathered events. So they are about this much work.
constexpr group::Millis kGatheredWork{100};
constexpr group::Millis kStepTime{10};
constexpr std::size_t kShownKeyBytes = 100;
// What a cached key or an output takes beside its text.
constexpr std::size_t kCachedOverheadBytes = 160;
constexpr std::size_t kStateMemoryMin = 64 * 1024;
constexpr std::size_t kOutputsMax = 64;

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

Result<void> check_state_options(const StateOptions& options) {
    const auto refusal = [](const std::string& what) {
        return Error{ErrorCode::kInvalidArgument, "StateOptions::" + what};
    };
    if (!options.handle) return refusal("handle is missing");
    if (options.table.table.empty()) return refusal("table is missing");
    if (options.outputs.size() > kOutputsMax) return refusal("outputs has more than 64 streams");
    if (options.memory_bytes < kStateMemoryMin) return refusal("memory_bytes is below 64 KiB");
    return ok();
}

}  // namespace

class WorkerCore::Context final : public KeyContext {
public:
    Context(WorkerCore& worker, KeyState& cached)
        : KeyContext{cached.key, cached.state, cached.hashed_name.empty() ? 0 : cached.key.size()}, worker_{worker} {}

    Result<void> write(std::size_t output, std::string_view routing_key, std::string_view payload) override {
        if (output >= worker_.writers_.size()) {
            failure =
                Error{ErrorCode::kInvalidArgument, "StateOptions::outputs has no stream at " + std::to_string(output)};
            return *failure;
        }
        if (payload.size() > kMaxEventBytes) return too_large_for_stream(payload.size());
        if (worker_.writers_[output].is_topic) MR_TRY_VOID(is_stored_whole({routing_key, payload}));
        worker_.outputs_.push_back({output, std::string{routing_key}, std::string{payload}});
        worker_.output_bytes_ += kCachedOverheadBytes + routing_key.size() + payload.size();
        return ok();
    }

    std::optional<Error> failure;  // counts even if the handler ignores it

private:
    WorkerCore& worker_;
};

Task<Result<std::shared_ptr<WorkerCore>>> WorkerCore::join(ClientCore& client, GroupName group, StateOptions options) {
    MR_CO_TRY_VOID(check_state_options(options));
    group::GroupAdmin admin{client};
    MR_CO_TRY(const GroupConfig config, co_await admin.configuration(group));
    if (config.streams.size() != 1) {
        co_return Error{ErrorCode::kInvalidArgument,
                        "reader group " + group.to_string() + " reads several streams, but a key's state needs one"};
    }
    auto worker = std::make_shared<WorkerCore>(client, group, config.streams.front().stream, options);
    for (const StreamName& output : options.outputs) {
        MR_CO_TRY(auto writer, co_await TransactionalWriterCore::open(client, output, {}));
        MR_CO_TRY(const bool is_topic, co_await ask_if_topic(client.controller, output, client.controller.normally()));
        worker->writers_.push_back({std::move(writer), is_topic});
    }
    MR_CO_TRY(worker->table_, co_await StateTable::open(client, group, options.table, options.key_bytes));
    const GroupReaderOptions reader{.name = options.name,
                                    .takeover_timeout = options.takeover_timeout,
                                    .store_interval = options.commit_interval,
                                    .on_revoked = [](const SegmentKeys&) {}};
    MR_CO_TRY(worker->member_, co_await group::Member::join(client, std::move(group), reader, true, worker->table_));
    co_return worker;
}

Result<StateWorker::Outcome> WorkerCore::gather(group::Millis uptime) {
    if (has_waiting() || is_commit_due_) {
        if (std::optional<Error> failure = member_->inbox().failure()) return std::move(*failure);
        if (!member_->inbox().has_unreported_loss()) return StateWorker::Outcome::kWorked;
        drop_uncommitted();
    }
    Result<StateWorker::Outcome> outcome = take_events(uptime);
    find_states();
    return outcome;
}

Result<StateWorker::Outcome> WorkerCore::take_events(group::Millis uptime) {
    using Outcome = StateWorker::Outcome;
    group::Inbox& inbox = member_->inbox();
    std::size_t bytes = 0;
    while (gathered_.size() < gathered_max_ && bytes < options_.memory_bytes / 8 && !is_commit_due_) {
        auto next = inbox.poll(uptime);
        if (!next) {
            // The gathered events point into the cache, from which a move takes states.
            if (!gathered_.empty()) break;
            is_commit_due_ = !inbox.announce_moves(std::bind_front(&WorkerCore::follow_move, this));
            continue;
        }
        if (!next->ok()) return std::move(*next).error();
        const GroupReader::Outcome outcome = (*next)->outcome;
        if (outcome == GroupReader::Outcome::kEvent) {
            MR_TRY_VOID(add(std::move(**next)));
            bytes += kCachedOverheadBytes + gathered_.back().key.size();
        }
        if (outcome != GroupReader::Outcome::kTimedOut && outcome != GroupReader::Outcome::kEndOfStream) continue;
        if (!gathered_.empty()) break;
        return outcome == GroupReader::Outcome::kTimedOut ? Outcome::kTimedOut : Outcome::kEndOfStream;
    }
    return Outcome::kWorked;
}

Result<void> WorkerCore::add(GroupReader::Next next) {
    Segment& segment = segments_.at(next.event.segment);
    Gathered& one = gathered_.emplace_back(std::move(next.event), next.end_offset, std::string{}, &segment);
    running_ = &one;
    // Only the records of a topic have a timestamp, and only there does a missing key mean that the writer gave none.
    if (!options_.key && !one.event.key && !one.event.timestamp_ms)
        return about_event(one, {ErrorCode::kInvalidArgument, "a plain event has no key, so set StateOptions::key"});
    one.key = options_.key ? options_.key(one.event) : one.event.key.value_or("");
    return ok();
}

// In a loop of their own, the lookups wait for memory together.
void WorkerCore::find_states() {
    for (Gathered& one : waiting()) {
        States& states = one.segment->states;
        auto found = states.find(one.key);
        if (found == states.end()) {
            auto cached = std::make_unique<KeyState>(KeyState{one.key});
            const std::string_view key = cached->key;
            cached_bytes_ += kCachedOverheadBytes + key.size();
            found = states.emplace(key, std::move(cached)).first;
        }
        one.cached = found->second.get();
        if (one.cached->state) __builtin_prefetch(one.cached->state->data());
    }
}

void WorkerCore::follow_move(const SegmentKeys& keys, bool leaves) {
    if (!leaves) return void(segments_.try_emplace(keys.segment, keys));
    if (keys.is_lost) drop_uncommitted();
    if (MR_MUTANT("state.keep_moved_states") && !keys.is_lost) return;
    for (const auto& [key, cached] : segments_.at(keys.segment).states)
        cached_bytes_ -= kCachedOverheadBytes + key.size() + state_bytes(cached->state);
    segments_.erase(keys.segment);
}

// A reader loses all its segments at once.
void WorkerCore::drop_uncommitted() {
    gathered_.clear();
    next_ = 0;
    changed_.clear();
    outputs_.clear();
    for (auto& [id, segment] : segments_) segment.states.clear();
    cached_bytes_ = output_bytes_ = 0;
    commit_at_.reset();
    is_commit_due_ = false;
}

Task<Result<void>> WorkerCore::load() {
    std::vector<KeyState*> keys;
    boost::unordered_flat_set<const KeyState*> wanted;
    for (const Gathered& one : waiting()) {
        if (one.cached->is_loaded || !wanted.insert(one.cached).second) continue;
        if (!one.segment->routing) {
            MR_CO_TRY(TopicKeys routing, co_await routings_.routing_of(one.event.segment));
            one.segment->routing.emplace(std::move(routing));
        }
        MR_CO_TRY_VOID(check_routing(one));
        keys.push_back(one.cached);
        if (keys.size() == loaded_max_) break;
    }
    const std::size_t bytes_max = options_.memory_bytes / 4;
    const Result<void> done = co_await table_->load(keys, bytes_max);
    std::size_t bytes = 0;
    for (const KeyState* key : keys) bytes += state_bytes(key->state);
    cached_bytes_ += bytes;
    const auto loaded = static_cast<std::size_t>(std::ranges::count_if(keys, &KeyState::is_loaded));
    loaded_max_ = std::clamp<std::size_t>(loaded * bytes_max / (bytes + 1), 1, kGatheredMax);
    co_return done;
}

// Only a key that follows its segment's routing has one segment at a time, and so one worker and one cached state.
Result<void> WorkerCore::check_routing(const Gathered& one) const {
    const TopicKeys& routing = *one.segment->routing;
    const KeyRange& range = one.segment->keys.range;
    const double position = routing ? routing->position_of(as_bytes(one.key)) : routing_position(one.key);
    if (range.low <= position && position <= range.high) return ok();
    std::string cause = "StateOptions::key must return the routing key with which the event was written";
    if (routing && !one.event.key && one.key.empty()) {
        cause = "Its record has no key, and producers spread such records over all segments";
    } else if (routing && one.event.key == one.key && routing->has_kafka_hash()) {
        cause =
            "The producer's partitioner differs from the topic's (librdkafka needs partitioner=murmur2_random), or "
            "the producer had not yet learnt that the topic has " +
            counted(routing->partitions.size(), "partition");
    } else if (routing && one.event.key == one.key) {
        cause = "The producer's partitioner differs from the topic's, which has Millrace's hash";
    }
    return about_event(one, {ErrorCode::kInvalidArgument, "a key does not belong to its event's segment. " + cause});
}

Result<void> WorkerCore::handle() {
    if (is_commit_due_ || !has_waiting()) return ok();
    const Clock& clock = client_.runtime.clock;
    const group::Millis began = clock.uptime();
    if (!commit_at_) commit_at_ = began + options_.commit_interval;
    const group::Millis end = std::min(began + kStepTime, *commit_at_);
    const std::size_t first = next_;
    group::Millis now = began;
    while (has_waiting() && gathered_[next_].cached->is_loaded) {
        running_ = &gathered_[next_];
        if (const Result<void> done = handle_one(*running_); !done) return about_event(*running_, done.error());
        ++next_;
        now = clock.uptime();
        is_commit_due_ = memory_used() > options_.memory_bytes;
        if (is_commit_due_ || now >= end || is_interrupted_.load(std::memory_order_relaxed)) break;
    }
    is_interrupted_.store(false, std::memory_order_relaxed);
    const std::size_t work = (next_ - first) * static_cast<std::size_t>(kGatheredWork.count());
    const auto took = static_cast<std::size_t>((now - began).count());
    gathered_max_ = took == 0 ? kGatheredMax : std::clamp<std::size_t>(work / took, 1, kGatheredMax);
    // Once no event waits, the inbox asks for the commit.
    if (has_waiting()) {
        is_commit_due_ = is_commit_due_ || now >= *commit_at_;
    } else {
        gathered_.clear();
        next_ = 0;
    }
    return ok();
}

Result<void> WorkerCore::handle_one(const Gathered& one) {
    KeyState& cached = *one.cached;
    const bool had_state = cached.state.has_value();
    const std::size_t before = state_bytes(cached.state);
    Context context{*this, cached};
    const Result<void> handled = options_.handle(one.event, context);
    cached_bytes_ += state_bytes(cached.state) - before;
    MR_TRY_VOID(handled);
    if (context.failure) return *context.failure;
    // A batch that the table refuses after the commit would stop every recovery.
    if (cached.state) MR_TRY_VOID(context.check_state_size(cached.state->size()));
    if ((had_state || cached.state) && !std::exchange(cached.is_changed, true)) changed_.push_back(&cached);
    last_event_ = {one.event.segment, one.end_offset};
    return ok();
}

Error WorkerCore::about_event(const Gathered& one, const Error& error) const {
    const std::string place = spell_segment(one.event.segment) + "@" + std::to_string(one.event.offset);
    const std::string key = one.cached != nullptr ? ", with the key " + shown_key(one.key) : "";
    const std::string detail = error.detail() + ". The event is " + place + " of " + stream_.to_string() + key +
                               ". To go on without it, run `millrace group skip " + group_.to_string() + " " + place +
                               "`";
    return Error{error.code(), detail, error.fate()}.because(error.reason());
}

Error WorkerCore::about_running_event(const Error& error) const {
    const auto is_running = [this](const Gathered& one) { return &one == running_; };
    return std::ranges::any_of(gathered_, is_running) ? about_event(*running_, error) : error;
}

Task<Result<void>> WorkerCore::confirm(Error error) {
    const Result<void> stored = co_await member_->commit();
    if (stored || !stored.error().is(ErrorCode::kFenced)) co_return error;
    drop_uncommitted();
    co_return ok();
}

Task<void> WorkerCore::pause_after_failure() {
    Clock& clock = client_.runtime.clock;
    while (clock.now() < retry_at_ && !is_interrupted_.exchange(false, std::memory_order_relaxed))
        co_await sleep_for(clock, kStepTime);
}

Task<Result<void>> WorkerCore::write_outputs(TransactionCores& transactions) {
    std::vector<WriterCore*> events(writers_.size());
    for (const Output& output : outputs_) {
        if (events[output.stream] == nullptr) {
            MR_CO_TRY(auto transaction, co_await writers_[output.stream].transactions->begin());
            events[output.stream] = transaction->events().get();
            transactions.push_back(std::move(transaction));
        }
        MR_CO_TRY_VOID(events[output.stream]->write_record({output.key, output.payload}, {}));
    }
    co_return ok();
}

Task<Result<void>> WorkerCore::commit() {
    co_await pause_after_failure();
    table_->prepare(changed_, last_event_);
    group::Offsets unhandled;
    for (const Gathered& one : waiting()) unhandled.try_emplace({one.event.segment, stream_}, one.event.offset);
    TransactionCores transactions;
    Result<void> done = co_await write_outputs(transactions);
    if (done) done = co_await member_->commit_with(transactions, std::move(unhandled));
    for (const auto& transaction : transactions) {
        // An open transaction would delay changes of its stream until its lease ends. A committed one refuses this.
        if (!done) (void)co_await transaction->abort();
        co_await transaction->close();
    }
    if (!done) {
        MR_LOG_WARN("a worker's commit has failed", {"table", options_.table.to_string()}, {"reason", done.error()});
        retry_at_ = client_.runtime.clock.now() + backoff_.next();
        co_return done;
    }
    backoff_.reset();
    commit_at_.reset();
    is_commit_due_ = false;
    for (KeyState* cached : std::exchange(changed_, {})) cached->is_changed = false;
    outputs_.clear();
    output_bytes_ = 0;
    if (cached_bytes_ > options_.memory_bytes / 4 * 3) evict();
    co_return ok();
}

// The changes up to the next commit get half of the memory. REQUIRES: no state is changed.
void WorkerCore::evict() {
    const double share = 1 - static_cast<double>(options_.memory_bytes) / 2 / static_cast<double>(cached_bytes_);
    double due = 0;
    for (auto& [id, segment] : segments_) {
        erase_if(segment.states, [&](const States::value_type& entry) {
            if ((due += share) < 1) return false;
            due -= 1;
            cached_bytes_ -= kCachedOverheadBytes + entry.first.size() + state_bytes(entry.second->state);
            return true;
        });
    }
    find_states();
}

}  // namespace millrace::client::keyed
