// SPDX-License-Identifier: Apache-2.0
#include "client/segment/append_connection.h"

#include <utility>

#include "common/transport/requests.h"

namespace millrace::client {

namespace {

// Enough to keep the socket full. More would only delay the next segment's events.
constexpr std::size_t kUnsentAppendBytesMax = 1024 * 1024;

// Thousands of idle flows are not in the processor's cache, so a loop over them asks for each one's memory early.
constexpr std::size_t kFlowsAhead = 8;
void prefetch_flow(const AppendFlow* flow) {
    constexpr std::size_t kCacheLineBytes = 64;
    constexpr std::size_t kFlowBytes = 320;
    for (std::size_t at = 0; at < kFlowBytes; at += kCacheLineBytes) {
        __builtin_prefetch(reinterpret_cast<const char*>(flow) + at);
    }
}

}  // namespace

// Skips flows that a visit detaches or attaches.
template <class Visit>
void AppendConnection::for_each_flow(Visit visit) {
    const wire::RequestId last = last_flow_;
    for (auto next = flows_.begin(); next != flows_.end() && next->first <= last;) {
        const wire::RequestId id = next->first;
        const std::size_t at = flows_.index_of(next);
        if (at + kFlowsAhead < flows_.size()) prefetch_flow(flows_.nth(at + kFlowsAhead)->second);
        visit(*next->second);
        const bool is_in_place = at < flows_.size() && flows_.nth(at)->first == id;
        next = is_in_place ? flows_.nth(at + 1) : flows_.upper_bound(id);
    }
}

Task<void> AppendConnection::run(Deadline connect_by) {
    auto link = co_await SegmentLink::open(runtime_, store_, connect_by, &resources_);
    if (link) {
        link_ = std::move(*link);
        for (const wire::SetupAppend& setup : std::exchange(early_setups_, {})) {
            if (flows_.contains(setup.request_id)) link_->send(setup);
        }
        link_->every_second([this] { every_second(); });
        link_->watch_silence([this] { return awaits_reply_ || busy(); }, [this] { leave_if_moved(); });
        co_await receive_replies();
    } else {
        shut(std::move(link).error());
    }
    for_each_flow([this](AppendFlow& flow) { flow.on_end(*over_); });
    MR_CHECK(flows_.empty());
    if (link_) co_await link_->close();
    co_await gate_.close();
}

void AppendConnection::shut(Error reason) {
    if (over_) return;
    over_.emplace(reason);
    if (link_) link_->shut(std::move(reason));
}

Task<void> AppendConnection::receive_replies() {
    while (!over_) {
        auto replies = co_await link_->receive();
        if (!replies) {
            shut(std::move(replies).error());
            co_return;
        }
        busy_seconds_left_ = kSilentSeconds;
        awaits_reply_ = false;
        for (const wire::Message& reply : *replies) {
            const wire::RequestId id = transport::request_id_of(reply);
            if (const auto flow = flows_.find(id); flow != flows_.end()) {
                flow->second->on_reply(reply);
            } else if (id < 1 || id > last_flow_) {
                shut(Error{ErrorCode::kUnavailable,
                           "segment store " + link_->peer() + " sent a message that is not a reply to an append"});
                co_return;
            }
        }
    }
}

wire::RequestId AppendConnection::attach(AppendFlow& flow, const WriterId& writer, std::string segment,
                                         std::string token) {
    MR_CHECK(takes(writer));
    writers_.insert(writer);
    flows_.emplace(++last_flow_, &flow);
    idle_seconds_ = 0;
    awaits_reply_ = true;
    wire::SetupAppend setup{last_flow_, writer, std::move(segment), std::move(token)};
    if (link_) {
        link_->send(std::move(setup));
    } else {
        early_setups_.push_back(std::move(setup));
    }
    return last_flow_;
}

bool AppendConnection::has_room(wire::RequestId flow) const {
    return turn_ == flow || (waiting_for_room_.empty() && link_->unsent_bytes() < kUnsentAppendBytesMax);
}

void AppendConnection::wait_for_room(wire::RequestId flow) {
    if (waiting_for_room_.empty()) gate_.spawn(runtime_.executor, [this] { return give_turns(); });
    waiting_for_room_.push_back(flow);
}

void AppendConnection::send(Bytes frame) {
    turn_.reset();
    awaits_reply_ = true;
    link_->send(std::move(frame));
}

// Runs exactly while flows wait, so a flow leaves the queue only after its turn.
Task<void> AppendConnection::give_turns() {
    while (!waiting_for_room_.empty()) {
        if (!co_await link_->drained(kUnsentAppendBytesMax)) co_return;
        turn_ = waiting_for_room_.front();
        if (const auto flow = flows_.find(*turn_); flow != flows_.end()) flow->second->on_room();
        turn_.reset();
        waiting_for_room_.pop_front();
    }
}

// The idle flows must leave too, or each would meet the same silence with its next event.
void AppendConnection::leave_if_moved() {
    bool moved = false;
    for_each_flow([&moved](AppendFlow& flow) { moved = flow.has_moved() || moved; });
    if (moved) link_->abandon();
}

void AppendConnection::every_second() {
    if (busy_seconds_left_ > 0) --busy_seconds_left_;
    for_each_flow([this](AppendFlow& flow) {
        if (flow.has_appends_in_flight()) busy_seconds_left_ = kSilentSeconds;
        flow.on_second();
    });
    // The protocol cannot end a set-up. Only the end of the connection frees the store's state for sealed segments and
    // closed writers. The remaining flows set up again on another connection.
    const bool used_up = writers_left() == 0 && flows_.size() <= writers_max_ / 4;
    if (used_up || (flows_.empty() && ++idle_seconds_ >= kIdleSecondsMax)) {
        shut(Error{ErrorCode::kUnavailable, "the client retired its connection to segment store " + link_->peer()});
    }
}

}  // namespace millrace::client
