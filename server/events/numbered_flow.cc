// SPDX-License-Identifier: Apache-2.0
#include "server/events/numbered_flow.h"

namespace millrace::server::events {

Task<Result<std::int64_t>> NumberedFlow::set_up(bool relocate) {
    Clock& clock = client_.runtime.clock;
    const auto stopping = [&] { return clock.now() >= ends_at_; };
    client::Retry retry = client_.segment_retry(true);
    retry.trying();
    MR_CO_TRY(const Endpoint store, co_await client_.locations.find(stream_, segment_, relocate, retry, stopping));
    MR_CO_TRY(token_, co_await client_.tokens.get({stream_, Permission::kReadUpdate, store}, stopping));
    const Deadline connect_by{std::min(ends_at_, retry.give_up_at())};
    MR_CO_TRY(connection_, client_.appends.connection_for(store, id_, connect_by));
    flow_ = connection_->attach(*this, id_, segment_name(stream_, segment_), token_->text);
    co_return co_await reply();
}

Task<Result<void>> NumberedFlow::append(std::int64_t number, std::int32_t events, Bytes framed) {
    if (failed_) co_return *failed_;
    appending_ = true;
    const auto size = static_cast<std::int32_t>(framed.size());
    const wire::AppendBlockEnd block{id_, size, std::move(framed), events, number, flow_};
    for (Bytes& piece : wire::encode_in_pieces(block)) connection_->send(std::move(piece));
    MR_CO_TRY_VOID(co_await reply());
    co_return ok();
}

Task<Result<std::int64_t>> NumberedFlow::reply() {
    silent_seconds_ = 0;
    while (!number_ && !failed_) {
        if (co_await changed_.wait_until(client_.runtime.clock, ends_at_)) continue;
        on_end({ErrorCode::kTimedOut, "the store of " + segment_name(stream_, segment_) + " did not answer in time"});
    }
    if (number_) co_return *std::exchange(number_, std::nullopt);
    co_return *failed_;
}

void NumberedFlow::on_reply(const wire::Message& reply) {
    if (const auto* const setup = std::get_if<wire::AppendSetup>(&reply); setup != nullptr && !appending_) {
        number_ = setup->last_event_number;
    } else if (const auto* const appended = std::get_if<wire::DataAppended>(&reply); appended != nullptr) {
        number_ = appended->event_number;
    } else {
        on_end(refusal(reply));
    }
    changed_.notify_all();
}

Error NumberedFlow::refusal(const wire::Message& reply) {
    const std::string name = segment_name(stream_, segment_);
    if (std::holds_alternative<wire::SegmentIsSealed>(reply) || std::holds_alternative<wire::NoSuchSegment>(reply)) {
        return {ErrorCode::kSealed, "segment " + name + " is sealed"};
    }
    if (const auto* const check = std::get_if<wire::AuthTokenCheckFailed>(&reply)) {
        return client_.tokens.refused({stream_, Permission::kReadUpdate, connection_->store()}, token_, *check);
    }
    std::string why = wire::to_string(wire::type_of(reply));
    const auto* const refused = std::get_if<wire::ErrorMessage>(&reply);
    if (refused != nullptr) why = refused->message;
    // A full disk and a full scope look like this too.
    if (const auto* const wrong = std::get_if<wire::WrongHost>(&reply); wrong && !wrong->server_stack_trace.empty()) {
        why = wrong->server_stack_trace.substr(0, wrong->server_stack_trace.find('\n'));
    }
    if (auto limit = client::limit_refusal(why)) return std::move(*limit);
    // Code 0 is an illegal argument, so a retry would fail in the same way.
    if (refused != nullptr && refused->error_code == 0) return {ErrorCode::kInvalidArgument, why};
    return {ErrorCode::kUnavailable, "the store of " + name + " refused the events: " + why};
}

void NumberedFlow::on_second() {
    // The store drops the acknowledgement if another node sets the writer up meanwhile. A new set-up recovers it.
    if (++silent_seconds_ < 2) return;
    if (appending_ || has_moved()) {
        on_end({ErrorCode::kUnavailable, "the store of " + segment_name(stream_, segment_) + " does not answer"});
    }
}

void NumberedFlow::on_end(const Error& reason) {
    if (!failed_) failed_ = reason;
    detach();
    changed_.notify_all();
}

void NumberedFlow::detach() {
    if (connection_ != nullptr) std::exchange(connection_, nullptr)->detach(flow_);
}

}  // namespace millrace::server::events
