// SPDX-License-Identifier: Apache-2.0
//
// A segment writer connects, sets up, sends blocks and receives acknowledgements, until the segment is sealed or the
// writer stops.
#include "client/writer/segment_writer.h"

#include <algorithm>
#include <utility>

#include "client/writer/record_frames.h"
#include "client/writer/writer_core.h"
#include "common/base/error_reasons.h"
#include "common/runtime/mutant.h"
#include "common/wire/event.h"

namespace millrace::client {

namespace {

constexpr std::chrono::seconds kAppendConnectAttempt{5};
// A store that has just started answers only after it has recovered the segment's container.
constexpr std::chrono::seconds kSetupAttempt{40};
// A store drops a writer's acknowledgements when a set-up from a broken connection arrives late. A new set-up recovers
// them. It costs a throttled writer nothing, because the store answers it after the earlier appends.
constexpr int kSetUpAgainSeconds = 30;

}  // namespace

SegmentWriter::SegmentWriter(WriterCore& owner, SegmentRange segment, WriterId id)
    : owner_{owner},
      segment_{segment},
      name_{owner.name_of(segment.id)},
      id_{id},
      retry_{owner.client_.segment_retry(owner.connected_before_)} {}

bool SegmentWriter::has_work() {
    // Always call not_ready(), because it also asks write() to wake this segment writer.
    const bool staged = owner_.staging_.not_ready(segment_.id, true);
    return staged || large_ || !unacknowledged_.empty();
}

void SegmentWriter::work() {
    if (owner_.stopping()) return;
    if (ready_) {
        pump();
    } else if (!running_) {
        running_ = true;
        owner_.gate_.spawn(owner_.client_.runtime.executor, [this]() -> Task<void> {
            co_await run();
            upload_.reset();
            running_ = false;
        });
    } else if (connection_ == nullptr) {
        changed_.notify_all();
    }
}

void SegmentWriter::interrupt() {
    if (upload_) upload_->interrupt();
    end_attempt({End::kBroken, Error{ErrorCode::kClosed, "the writer is closing"}});
    changed_.notify_all();
}

Blocks SegmentWriter::surrender() {
    owner_.blocks_in_flight_ -= unacknowledged_.size();
    if (large_) unacknowledged_.push_back(std::exchange(large_, nullptr));
    unacknowledged_bytes_ = 0;
    to_resend_ = 0;
    return std::exchange(unacknowledged_, {});
}

Task<void> SegmentWriter::run() {
    while (true) {
        while (!owner_.stopping() && !has_work()) {
            retry_.rested();
            co_await changed_.wait();
        }
        if (owner_.stopping()) co_return;
        owner_.staging_.not_ready(segment_.id, false);

        retry_.trying();
        Ending ending = co_await attempt();
        if (owner_.stopping()) co_return;

        if (ending.end == End::kSwitch) continue;
        if (ending.end == End::kSealed || ending.end == End::kGone) {
            const auto handed_over = co_await owner_.hand_over(*this, ending.end == End::kGone);
            if (!handed_over && !owner_.stopping()) owner_.fail(handed_over.error());
            co_return;
        }
        if (ending.end == End::kFatal) {
            owner_.fail(std::move(ending.error).while_doing("writing segment " + name_));
            co_return;
        }
        const auto wait = retry_.failed(std::move(ending.error), "writing segment " + name_);
        if (!wait) {
            owner_.fail(wait.error());
            co_return;
        }
        // A store ends a connection whose first set-up it cannot serve. Without jitter, the same segment would come
        // first each time, and lock the others out.
        const auto jitter = *wait * static_cast<std::int64_t>(owner_.client_.runtime.random.between(0, 250)) / 1000;
        if (!co_await owner_.pause(*wait - jitter)) co_return;
    }
}

Task<SegmentWriter::Ending> SegmentWriter::attempt() {
    ClientCore& client = owner_.client_;
    const auto stopping = [this] { return owner_.stopping(); };
    auto store = co_await client.locations.find(owner_.stream_, segment_.id, refresh_location_, retry_, stopping,
                                                /*may_guess=*/true);
    if (!store) co_return Ending{End::kBroken, std::move(store).error()};
    // The location is confirmed only once a store accepts the writer.
    refresh_location_ = true;
    auto token = co_await client.tokens.get(token_need(*store), stopping);
    if (!token) co_return Ending{End::kBroken, std::move(token).error()};
    token_ = std::move(*token);
    if (stopping()) co_return Ending{End::kBroken, Error{ErrorCode::kClosed, "the writer is closing"}};

    const auto connect_time = client.locations.connect_time(retry_, kAppendConnectAttempt);
    const Deadline connect_by{std::min(client.runtime.clock.now() + connect_time, retry_.give_up_at())};
    if (upload_is_next()) co_return co_await upload(*store, connect_by);
    auto connection = client.appends.connection_for(*store, id_, connect_by);
    if (!connection) co_return Ending{End::kBroken, std::move(connection).error()};
    connection_ = *connection;
    silent_seconds_ = 0;
    set_up();
    co_await wait_for_setup();
    while (!ending_) co_await changed_.wait();
    co_return *std::exchange(ending_, std::nullopt);
}

Task<SegmentWriter::Ending> SegmentWriter::upload(Endpoint store, Deadline connect_by) {
    ClientCore& client = owner_.client_;
    if (!upload_ && owner_.is_topic()) {
        // The writer accepted the event before its stream became a topic. It takes no more, but sends the others.
        const Error error = too_large_for_topic(large_->event_bytes() - Block::kEventHeaderBytes);
        owner_.staging_.fail(error);
        owner_.finish({std::exchange(large_, nullptr)}, error);
        co_return Ending{End::kSwitch, error};
    }
    if (!upload_)
        upload_ = std::make_unique<LargeEvent>(client.runtime, client.connections, client.tokens, owner_.stream_,
                                               retry_, large_, name_, id_, ++large_events_);
    const auto moved = [&] { return client.locations.moved(owner_.stream_, segment_.id, store); };
    const auto stored = co_await upload_->attempt(store, connect_by, moved);
    if (owner_.stopping()) co_return Ending{End::kBroken, Error{ErrorCode::kClosed, "the writer is closing"}};
    if (!stored) {
        const Error& error = stored.error();
        if (error.is(ErrorCode::kSealed)) co_return Ending{End::kSealed, error};
        co_return Ending{error.is(ErrorCode::kNotFound) ? End::kGone : End::kBroken, error};
    }
    retry_.worked();
    refresh_location_ = false;
    acknowledged_offset_ = upload_->end_offset();
    upload_.reset();
    owner_.finish({std::exchange(large_, nullptr)}, ok());
    co_return Ending{End::kSwitch, Error{ErrorCode::kCancelled, "the large event is stored"}};
}

void SegmentWriter::set_up() {
    ready_ = waits_for_room_ = false;
    flow_ = connection_->attach(*this, id_, name_, token_->text);
}

Tokens::Need SegmentWriter::token_need(const Endpoint& store) const {
    return {owner_.stream_, Permission::kReadUpdate, store};
}

void SegmentWriter::renew_token() {
    if (!ready_ || token_->text.empty() || owner_.client_.runtime.clock.now() < token_->renew_at) return;
    TokenPtr next = owner_.client_.tokens.at_hand(token_need(connection_->store()));
    if (next == token_) return;
    if (next && connection_->takes(id_)) {
        // Appends must wait for the reply: if the store has dropped earlier ones, they would be stored after a gap.
        token_ = std::move(next);
        connection_->detach(flow_);
        return set_up();
    }
    // The controller is away or has refused the user, and the next attempt finds out which.
    was_ready_ = false;
    end_attempt({End::kSwitch, Error{ErrorCode::kCancelled, "the token has ended"}});
}

Task<void> SegmentWriter::wait_for_setup() {
    Clock& clock = owner_.client_.runtime.clock;
    MonotonicTime limit = std::min(clock.now() + kSetupAttempt, retry_.give_up_at());
    while (!accepted_ && !ending_) {
        if (clock.now() < limit) {
            co_await changed_.wait_until(clock, limit);
        } else if (connection_->busy()) {
            // The store may be throttling the appends ahead of this set-up. A silent connection ends by itself.
            limit = clock.now() + std::chrono::seconds{1};
        } else {
            // The last attempt is cut short, so an earlier one may know the cause.
            const std::string before = last_refusal_.empty() ? "" : "; its last answer: " + last_refusal_;
            const Error late = broken("did not answer in time" + before, ErrorCode::kTimedOut).error;
            if (connection_->connected()) connection_->shut(late);
            on_end(late);
        }
    }
}

void SegmentWriter::end_attempt(Ending ending) {
    if (connection_ == nullptr) return;
    std::exchange(connection_, nullptr)->detach(flow_);
    accepted_ = ready_ = false;
    ending_.emplace(std::move(ending));
    changed_.notify_all();
}

void SegmentWriter::on_reply(const wire::Message& reply) {
    silent_seconds_ = 0;
    if (auto ending = handle(reply)) return end_attempt(std::move(*ending));
    pump();
}

void SegmentWriter::on_room() {
    waits_for_room_ = false;
    pump();
}

bool SegmentWriter::has_moved() {
    Locations& locations = owner_.client_.locations;
    return waits_for_store() && locations.in_cluster() &&
           locations.moved(owner_.stream_, segment_.id, connection_->store());
}

void SegmentWriter::on_second() {
    const bool idle = !waits_for_store();
    if (idle) {
        // Only keep a token at hand. A set-up could fail a writer that has nothing left to write.
        if (!token_->text.empty()) owner_.client_.tokens.at_hand(token_need(connection_->store()));
    } else {
        renew_token();
        if (connection_ == nullptr) return;
    }
    silent_seconds_ = idle ? 0 : silent_seconds_ + 1;
    if (silent_seconds_ < kSilentSeconds) return;
    // A store that throttles this writer looks like one that is frozen or has lost its log. The controller knows which.
    if (owner_.client_.locations.moved(owner_.stream_, segment_.id, connection_->store())) {
        return end_attempt(broken("does not answer, and the controller names another one", ErrorCode::kWrongHost));
    }
    if (silent_seconds_ >= kSetUpAgainSeconds && ready_ && !waits_for_room_ && connection_->takes(id_)) {
        connection_->detach(flow_);
        set_up();
    }
}

void SegmentWriter::on_end(const Error& reason) {
    // In a cluster, a store that leaves a set-up unanswered is opening the container, or is about to lose it.
    if (reason.is(ErrorCode::kTimedOut) && connection_->connected() && owner_.client_.locations.in_cluster()) {
        retry_.failover_seen();
    }
    end_attempt({reason.is(ErrorCode::kUnsupported) ? End::kFatal : End::kBroken, reason});
}

SegmentWriter::Ending SegmentWriter::broken(const std::string& did, ErrorCode code) const {
    return {End::kBroken, Error{code, "segment store " + connection_->store().to_string() + " " + did}};
}

std::optional<SegmentWriter::Ending> SegmentWriter::handle(const wire::Message& message) {
    if (const auto* appended = std::get_if<wire::DataAppended>(&message)) return handle_acknowledgement(*appended);
    if (const auto* setup = std::get_if<wire::AppendSetup>(&message)) return handle_setup(*setup);
    if (std::holds_alternative<wire::SegmentIsSealed>(message)) {
        return Ending{End::kSealed, Error{ErrorCode::kSealed, name_ + " is sealed"}};
    }
    if (std::holds_alternative<wire::NoSuchSegment>(message)) {
        // A store acknowledges the appends that it has stored before it refuses one.
        return Ending{ready_ ? End::kSealed : End::kGone, Error{ErrorCode::kNotFound, name_ + " does not exist"}};
    }
    if (const auto* wrong = std::get_if<wire::WrongHost>(&message)) {
        refresh_location_ = true;
        // On a shared connection, this is also how a store reports a full disk.
        const std::string why = wrong->server_stack_trace.substr(0, wrong->server_stack_trace.find('\n'));
        last_refusal_ = why;
        return broken("does not serve " + name_ + (why.empty() ? "" : ": " + why), ErrorCode::kWrongHost);
    }
    if (std::holds_alternative<wire::InvalidEventNumber>(message)) {
        // An append from an earlier connection arrived late. The next set-up reports the current event number.
        return broken("has another event number for this writer");
    }
    if (const auto* check = std::get_if<wire::AuthTokenCheckFailed>(&message)) {
        return Ending{End::kBroken, owner_.client_.tokens.refused(token_need(connection_->store()), token_, *check)};
    }
    if (const auto* refused = std::get_if<wire::ErrorMessage>(&message)) {
        if (auto limit = limit_refusal(refused->message)) return Ending{End::kFatal, std::move(*limit)};
        // Code 0 is an illegal argument, such as bytes that a topic does not take. A retry would send them again.
        if (refused->error_code == 0)
            return Ending{
                End::kFatal,
                Error{ErrorCode::kInvalidArgument, "the segment store refused: " + refused->message}.because(
                    refused->message.contains(kTopicIsCompacted) ? ErrorReason::kNeedsKey : ErrorReason::kNone)};
        return broken("reports: " + refused->message);
    }
    if (const auto* refused = std::get_if<wire::OperationUnsupported>(&message)) {
        return broken("does not support " + refused->operation_name);
    }
    return broken("sent a message that is not a reply to an append");
}

std::optional<SegmentWriter::Ending> SegmentWriter::handle_setup(const wire::AppendSetup& setup) {
    if (setup.writer_id != id_ || ready_) return broken("set up another writer");
    if (setup.last_event_number != kNoEventNumber && setup.last_event_number > last_number_) {
        return Ending{End::kFatal, Error{ErrorCode::kInternal,
                                         "the segment store has event " + std::to_string(setup.last_event_number) +
                                             " of a writer that has written only " + std::to_string(last_number_)}};
    }
    last_refusal_.clear();
    if (std::exchange(was_ready_, true) && !accepted_) owner_.reconnects_.fetch_add(1, std::memory_order_relaxed);
    owner_.connected_before_ = true;
    refresh_location_ = false;

    const std::size_t before = unacknowledged_.size();
    if (!MR_MUTANT("client.resend_without_asking")) acknowledge_up_to(setup.last_event_number, std::nullopt);
    // A set-up that acknowledges none of the pending blocks is not progress. Otherwise the writer would retry without
    // backoff against a store that disconnects at each append.
    if (unacknowledged_.size() < before || unacknowledged_.empty()) retry_.worked();
    if (owner_.stopping()) return std::nullopt;
    accepted_ = ready_ = true;
    to_resend_ = unacknowledged_.size();
    changed_.notify_all();
    return std::nullopt;
}

std::optional<SegmentWriter::Ending> SegmentWriter::handle_acknowledgement(const wire::DataAppended& appended) {
    if (!ready_ || appended.writer_id != id_) return broken("acknowledged another writer's events");
    if (unacknowledged_.empty()) return broken("acknowledged events when none were outstanding");
    const std::int64_t lowest =
        unacknowledged_.front()->last_event_number() - static_cast<std::int64_t>(unacknowledged_.front()->events()) + 1;
    // The acknowledgement must cover (previous, event]. Anything else means that the writer and the store disagree
    // about what was sent; a new set-up resolves that.
    if (appended.previous_event_number >= appended.event_number || lowest <= appended.previous_event_number) {
        return broken("acknowledged events out of order");
    }
    const auto sent_end = unacknowledged_.end() - static_cast<std::ptrdiff_t>(to_resend_);
    const auto last = std::find_if(unacknowledged_.begin(), sent_end, [&](const BlockPtr& block) {
        return block->last_event_number() >= appended.event_number;
    });
    if (last == sent_end || (*last)->last_event_number() != appended.event_number) {
        return broken("acknowledged an event that is not the last of a block");
    }
    retry_.worked();
    const std::int64_t offset = appended.current_segment_write_offset;
    acknowledge_up_to(appended.event_number, offset < 0 ? std::nullopt : std::optional{offset});
    return std::nullopt;
}

void SegmentWriter::acknowledge_up_to(std::int64_t event_number, std::optional<std::int64_t> offset) {
    const auto is_stored = [event_number](const BlockPtr& block) { return block->last_event_number() <= event_number; };
    auto rest = std::find_if_not(unacknowledged_.begin(), unacknowledged_.end(), is_stored);
    if (rest != unacknowledged_.end()) {
        const std::int64_t before = (*rest)->last_event_number() - static_cast<std::int64_t>((*rest)->events());
        if (event_number > before) rest = split(rest, event_number);
    }
    Blocks stored{std::make_move_iterator(unacknowledged_.begin()), std::make_move_iterator(rest)};
    unacknowledged_.erase(unacknowledged_.begin(), rest);
    owner_.blocks_in_flight_ -= stored.size();
    for (const BlockPtr& block : stored) unacknowledged_bytes_ -= block->event_bytes();
    if (stored.empty()) return;
    acknowledged_offset_ = offset;
    owner_.finish(std::move(stored), ok());
}

Blocks::iterator SegmentWriter::split(Blocks::iterator block, std::int64_t last_stored) {
    const BlockPtr whole = std::move(*block);
    auto stored = std::make_shared<Block>();
    auto rest = std::make_shared<Block>();
    stored->generation = rest->generation = whole->generation;
    std::int64_t number = whole->last_event_number() - static_cast<std::int64_t>(whole->events());
    for (Block::Event& event : whole->dissolve()) {
        Block& into = ++number <= last_stored ? *stored : *rest;
        into.add_framed(event.position, event.framed, std::move(event.acknowledged));
        if (event.key) into.keep_key(*event.key);
    }
    rest->set_memory_bytes(whole->memory_bytes() - stored->memory_bytes());
    stored->number(id_, last_stored, flow_);
    rest->number(id_, whole->last_event_number(), flow_);
    *block = std::move(rest);
    ++owner_.blocks_in_flight_;
    return std::next(unacknowledged_.insert(block, std::move(stored)));
}

void SegmentWriter::pump() {
    renew_token();
    while (ready_ && !waits_for_room_ && !owner_.stopping()) {
        if (!connection_->has_room(flow_)) {
            // Events that arrive meanwhile fill larger blocks.
            owner_.staging_.not_ready(segment_.id, false);
            waits_for_room_ = true;
            return connection_->wait_for_room(flow_);
        }
        if (to_resend_ > 0) {
            connection_->send(Bytes{unacknowledged_[unacknowledged_.size() - to_resend_--]->frame_for(flow_)});
            continue;
        }
        if (upload_is_next()) {
            was_ready_ = false;  // the next set-up does not count as a reconnect
            return end_attempt({End::kSwitch, Error{ErrorCode::kCancelled, "a large event is next"}});
        }
        if (large_) return;
        BlockPtr block = owner_.staging_.take(
            segment_.id, {unacknowledged_.size(), unacknowledged_bytes_, owner_.blocks_in_flight_});
        if (!block) return;
        if (block->event_bytes() > Block::framed_bytes(wire::kMaxEventPayload)) {
            large_ = std::move(block);
            continue;
        }
        last_number_ += static_cast<std::int64_t>(block->events());
        block->number(id_, last_number_, flow_);
        unacknowledged_bytes_ += block->event_bytes();
        connection_->send(Bytes{block, block->frame()});
        if (MR_MUTANT("client.acknowledge_when_sent")) block->notify(ok());
        unacknowledged_.push_back(std::move(block));
        ++owner_.blocks_in_flight_;
    }
}

}  // namespace millrace::client
