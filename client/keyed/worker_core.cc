// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/worker_core.h"

#include <algorithm>
#include <utility>

#include "client/group/group_admin.h"
#include "client/writer/topic_check.h"
#include "common/model/routing_hash.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"

namespace millrace::client::keyed {

namespace {

// The worker reads the missing rows of this many events together.
constexpr std::size_t kGatheredMax = 1000;
// What a cached key or an output takes beside its text.
constexpr std::size_t kCachedOverheadBytes = 128;
constexpr std::size_t kStateMemoryMin = 64 * 1024;
constexpr std::size_t kOutputsMax = 64;

std::size_t state_bytes(const std::optional<std::string>& state) { return state ? state->size() : 0; }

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
    Context(WorkerCore& worker, Cached& cached) : KeyContext{cached.key, cached.state}, worker_{worker} {}

    Result<void> write(std::size_t output, std::string_view routing_key, std::string_view payload) override {
        if (output >= worker_.writers_.size()) {
            failure =
                Error{ErrorCode::kInvalidArgument, "StateOptions::outputs has no stream at " + std::to_string(output)};
            return *failure;
        }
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
    auto worker = std::make_shared<WorkerCore>(client, options);
    MR_CO_TRY(TopicState topic,
              co_await ask_topic_state(client.controller, config.streams.front().stream, client.controller.normally()));
    worker->routing_ = std::move(topic.keys);
    for (const StreamName& output : options.outputs) {
        MR_CO_TRY(auto writer, co_await TransactionalWriterCore::open(client, output, {}));
        worker->writers_.push_back(std::move(writer));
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
    Result<StateWorker::Outcome> outcome = take_events(uptime);
    MR_TRY_VOID(find_states());
    return outcome;
}

Result<StateWorker::Outcome> WorkerCore::take_events(group::Millis uptime) {
    using Outcome = StateWorker::Outcome;
    group::Inbox& inbox = member_->inbox();
    while (gathered_.size() < kGatheredMax && !is_commit_due_) {
        auto next = inbox.poll(uptime);
        if (!next) {
            // The gathered events point into the cache, from which a move takes states.
            if (!gathered_.empty()) break;
            is_commit_due_ = !inbox.announce_moves(std::bind_front(&WorkerCore::follow_move, this));
            continue;
        }
        if (!next->ok()) return std::move(*next).error();
        const GroupReader::Outcome outcome = (*next)->outcome;
        if (outcome == GroupReader::Outcome::kEvent) MR_TRY_VOID(add(std::move(**next)));
        if (outcome != GroupReader::Outcome::kTimedOut && outcome != GroupReader::Outcome::kEndOfStream) continue;
        if (!gathered_.empty()) break;
        return outcome == GroupReader::Outcome::kTimedOut ? Outcome::kTimedOut : Outcome::kEndOfStream;
    }
    return Outcome::kWorked;
}

Result<void> WorkerCore::add(GroupReader::Next next) {
    if (!options_.key && !next.event.key) {
        return Error{ErrorCode::kInvalidArgument,
                     "an event of " + next.stream->to_string() + " has no key, so set StateOptions::key"};
    }
    std::string key = options_.key ? options_.key(next.event) : *next.event.key;
    Segment& segment = segments_.at(next.event.segment);
    gathered_.push_back({std::move(next.event), next.end_offset, std::move(key), &segment});
    return ok();
}

// In a loop of their own, the lookups wait for memory together.
Result<void> WorkerCore::find_states() {
    for (Gathered& one : gathered_) {
        if (one.cached != nullptr) continue;
        States& states = one.segment->states;
        auto found = states.find(one.key);
        if (found == states.end()) {
            MR_TRY_VOID(table_->check_key(one.key));
            auto cached = std::make_unique<Cached>(Cached{std::move(one.key)});
            const std::string_view key = cached->key;
            cached_bytes_ += kCachedOverheadBytes + key.size();
            missing_.emplace_back(cached.get(), &one.segment->keys);
            found = states.emplace(key, std::move(cached)).first;
        }
        one.cached = found->second.get();
        if (one.cached->state) __builtin_prefetch(one.cached->state->data());
    }
    return ok();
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
    missing_.clear();
    changed_.clear();
    outputs_.clear();
    for (auto& [id, segment] : segments_) segment.states.clear();
    cached_bytes_ = output_bytes_ = 0;
}

Task<Result<void>> WorkerCore::load() {
    std::vector<KeyState> keys;
    for (const auto& [cached, segment] : missing_) {
        MR_CO_TRY_VOID(co_await check_routing(cached->key, *segment));
        keys.push_back({&cached->key, &cached->state});
    }
    MR_CO_TRY_VOID(co_await table_->load(keys));
    for (const KeyState& key : keys) cached_bytes_ += state_bytes(*key.state);
    missing_.clear();
    co_return ok();
}

// Only the routing key has one segment at a time, and so one worker.
Task<Result<void>> WorkerCore::check_routing(const std::string& key, const SegmentKeys& segment) {
    const auto fits = [&] {
        const double position = routing_ ? routing_->position_of(as_bytes(key)) : routing_position(key);
        return segment.range.low <= position && position <= segment.range.high;
    };
    // Nothing says how a topic routed its keys before it got more partitions.
    const auto predates = [&] {
        return routing_ && routing_->has_kafka_hash() && segment.segment.epoch() < routing_->epoch;
    };
    if (!predates() && !fits()) {
        MR_CO_TRY(TopicState state,
                  co_await ask_topic_state(client_.controller, segment.stream, client_.controller.normally()));
        const bool has_grown =
            routing_ && state.keys && state.keys->has_kafka_hash() && state.keys->epoch > routing_->epoch;
        if (has_grown) MR_CO_TRY_VOID(co_await check_growth(segment.stream, state.keys->epoch));
        routing_ = std::move(state.keys);
    }
    if (predates()) co_return co_await check_growth(segment.stream, routing_->epoch);
    if (fits()) co_return ok();
    co_return Error{ErrorCode::kInvalidArgument,
                    "an event with the key '" + key + "' lies in a segment of " + segment.stream.to_string() +
                        " to which that key does not belong. The key of a state must be the event's routing key"};
}

// New partitions move keys. Below feature level 6 no barrier precedes them, so two workers could have the same key.
Task<Result<void>> WorkerCore::check_growth(StreamName stream, StreamEpoch first) {
    if (first == checked_growth_) co_return ok();
    MR_CO_TRY(const auto before, co_await client_.controller.epoch_segments(stream, StreamEpoch{first.number() - 1}));
    if (before.size() > 1) {
        co_return Error{ErrorCode::kUnsupported,
                        "topic " + stream.to_string() +
                            " got more partitions below feature level 6, so a key's events " +
                            "have no order across that change. Reset the group to a later position"};
    }
    checked_growth_ = first;
    co_return ok();
}

Result<void> WorkerCore::handle() {
    for (const Gathered& one : gathered_) {
        Cached& cached = *one.cached;
        const bool had_state = cached.state.has_value();
        const std::size_t before = state_bytes(cached.state);
        Context context{*this, cached};
        const Result<void> handled = options_.handle(one.event, context);
        cached_bytes_ += state_bytes(cached.state) - before;
        MR_TRY_VOID(handled);
        if (context.failure) return *context.failure;
        // A batch that the table refuses after the commit would stop every recovery.
        if (state_bytes(cached.state) > kMaxStateBytes) {
            return Error{ErrorCode::kTooLarge, "the state of key '" + context.name + "' has " +
                                                   std::to_string(cached.state->size()) +
                                                   " bytes; the most is 1,000,000"};
        }
        if ((had_state || cached.state) && !std::exchange(cached.is_changed, true)) changed_.push_back(&cached);
        last_event_ = {one.event.segment, one.end_offset};
    }
    gathered_.clear();
    if (cached_bytes_ + output_bytes_ > options_.memory_bytes) is_commit_due_ = true;
    return ok();
}

Task<Result<void>> WorkerCore::confirm(Error error) {
    const Result<void> stored = co_await member_->commit();
    if (stored || !stored.error().is(ErrorCode::kFenced)) co_return error;
    drop_uncommitted();
    is_commit_due_ = false;
    co_return ok();
}

Task<Result<void>> WorkerCore::write_outputs(TransactionCores& transactions) {
    std::vector<WriterCore*> events(writers_.size());
    for (const Output& output : outputs_) {
        if (events[output.stream] == nullptr) {
            MR_CO_TRY(auto transaction, co_await writers_[output.stream]->begin());
            events[output.stream] = transaction->events().get();
            transactions.push_back(std::move(transaction));
        }
        MR_CO_TRY_VOID(events[output.stream]->write_record({output.key, output.payload}, {}));
    }
    co_return ok();
}

Task<Result<void>> WorkerCore::commit() {
    MR_CHECK(gathered_.empty());
    is_commit_due_ = false;
    std::vector<KeyState> changes;
    changes.reserve(changed_.size());
    for (Cached* cached : changed_) changes.push_back({&cached->key, &cached->state});
    table_->prepare(changes, last_event_);
    TransactionCores transactions;
    Result<void> done = co_await write_outputs(transactions);
    if (done) done = co_await member_->commit_with(transactions);
    for (const auto& transaction : transactions) {
        // An open transaction would delay changes of its stream until its lease ends. A committed one refuses this.
        if (!done) (void)co_await transaction->abort();
        co_await transaction->close();
    }
    if (!done) {
        MR_LOG_WARN("a worker's commit has failed", {"table", options_.table.to_string()}, {"reason", done.error()});
        co_return done;
    }
    for (Cached* cached : std::exchange(changed_, {})) cached->is_changed = false;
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
}

}  // namespace millrace::client::keyed
