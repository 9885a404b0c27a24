// SPDX-License-Identifier: Apache-2.0
#include "client/writer/large_event.h"

#include <algorithm>
#include <utility>

#include "common/base/error_reasons.h"
#include "common/transport/requests.h"

namespace millrace::client {

namespace {

constexpr std::size_t kLargeEventPieceBytes = 4 * 1024 * 1024;
constexpr int kLargeEventRefusalsMax = 5;
constexpr std::int8_t kReplaceIfEqual = 4;
// A store that has just started answers only after it has recovered the container.
constexpr std::chrono::seconds kCounterReplyMax{40};

Error upload_refusal(const wire::Message& reply) {
    if (std::holds_alternative<wire::SegmentIsSealed>(reply)) return {ErrorCode::kSealed, "the segment is sealed"};
    if (std::holds_alternative<wire::NoSuchSegment>(reply)) return {ErrorCode::kNotFound, "the segment does not exist"};
    if (const auto* wrong = std::get_if<wire::WrongHost>(&reply)) {
        const std::string reason = wrong->server_stack_trace.empty() ? "" : ": " + wrong->server_stack_trace;
        return {ErrorCode::kWrongHost, "the segment store does not serve the segment now" + reason};
    }
    if (std::holds_alternative<wire::OperationUnsupported>(reply)) {
        return {ErrorCode::kUnsupported, "the segment store does not accept events above 8 MiB; upgrade it"};
    }
    if (const auto* refused = std::get_if<wire::ErrorMessage>(&reply)) {
        if (auto limit = limit_refusal(refused->message)) return std::move(*limit);
        return Error{refused->error_code == 0 ? ErrorCode::kInvalidArgument : ErrorCode::kUnavailable,
                     "the segment store refused a large event: " + refused->message}
            .because(refused->message.contains(kTopicIsCompacted) ? ErrorReason::kNeedsKey : ErrorReason::kNone);
    }
    // Includes a failed condition: an earlier merge arrived late, and the next attempt sees it in the counter.
    return {ErrorCode::kUnavailable,
            "the segment store answered a large event with " + wire::to_string(wire::type_of(reply))};
}

template <class Reply>
Result<Reply> upload_reply(Result<wire::Message> reply) {
    if (!reply) return std::move(reply).error();
    if (auto* expected = std::get_if<Reply>(&*reply)) return std::move(*expected);
    return upload_refusal(*reply);
}

}  // namespace

LargeEvent::LargeEvent(Runtime runtime, transport::ConnectionResources& resources, Tokens& tokens, StreamName stream,
                       Retry& retry, BlockPtr block, std::string target, WriterId writer, std::int64_t number)
    : runtime_{runtime},
      resources_{resources},
      tokens_{tokens},
      stream_{std::move(stream)},
      retry_{retry},
      block_{std::move(block)},
      target_{std::move(target)},
      counter_{writer.bytes},
      number_{number} {
    // The attribute with the writer's own id holds its last event number.
    counter_.bytes.back() ^= std::byte{1};
}

void LargeEvent::interrupt() {
    interrupted_ = true;
    if (link_ != nullptr) link_->shut(Error{ErrorCode::kClosed, "the writer is closing"});
}

Task<Result<void>> LargeEvent::attempt(Endpoint store, Deadline connect_by, std::function<bool()> moved) {
    store_ = std::move(store);
    auto link = co_await SegmentLink::open(runtime_, store_, connect_by, &resources_);
    if (!link && link.error().is(ErrorCode::kUnauthenticated)) co_return link.error();
    if (!link) co_return Error{ErrorCode::kUnavailable, link.error().detail()};
    link_ = link->get();
    connection_ = std::make_unique<RequestConnection>(runtime_, std::move(*link));
    moved_ = std::move(moved);
    if (interrupted_) interrupt();
    const Result<void> stored = co_await store_once();
    link_ = nullptr;
    co_await connection_->close();
    connection_.reset();
    co_return stored;
}

Task<Result<wire::Message>> LargeEvent::call(wire::Message request, Deadline deadline) {
    const Tokens::Need need{stream_, Permission::kReadUpdate, store_};
    const auto stopping = [this] { return interrupted_; };
    for (int refusals = 1;; ++refusals) {
        MR_CO_TRY(const TokenPtr token, co_await tokens_.get(need, stopping));
        MR_CO_TRY(wire::Message reply, co_await call_with(token, request, deadline));
        const auto* const refusal = std::get_if<wire::AuthTokenCheckFailed>(&reply);
        if (refusal == nullptr) co_return reply;
        Error error = tokens_.refused(need, token, *refusal);
        if (!is_worth_retry(error) || refusals == kLargeEventRefusalsMax) co_return error;
    }
}

Task<Result<wire::Message>> LargeEvent::call_with(TokenPtr token, wire::Message request, Deadline deadline) {
    // A piece has the token of its set-up.
    if (const auto* piece = std::get_if<wire::ConditionalBlockEnd>(&request); piece && set_up_with_ != token) {
        const wire::RequestId id = ++last_request_;
        wire::Message setup = wire::SetupAppend{id, piece->writer_id, transient_, token->text};
        MR_CO_TRY(wire::Message reply, co_await connection_->call(std::move(setup), id, deadline, moved_));
        if (!std::holds_alternative<wire::AppendSetup>(reply)) co_return reply;
        set_up_with_ = token;
    }
    put_token(request, *token);
    const wire::RequestId id = transport::request_id_of(request);
    co_return co_await connection_->call(std::move(request), id, deadline, moved_);
}

Task<Result<void>> LargeEvent::store_once() {
    MR_CO_TRY(const bool stored_before, co_await is_stored());
    if (stored_before) co_return ok();
    const Result<void> merged = co_await upload_and_merge();
    if (merged) co_return ok();
    // The reply does not say which segment is missing. The next attempt checks the target.
    if (merged.error().is(ErrorCode::kNotFound)) {
        co_return Error{ErrorCode::kUnavailable, "a segment disappeared during the upload of a large event"};
    }
    if (merged.error().is(ErrorCode::kSealed) && in_doubt_) {
        // An earlier merge may have arrived just before the seal. The counter is final now.
        MR_CO_TRY(const bool stored_late, co_await is_stored());
        if (stored_late) co_return ok();
    }
    co_return merged;
}

Task<Result<bool>> LargeEvent::is_stored() {
    const Deadline deadline{std::min(runtime_.clock.now() + kCounterReplyMax, retry_.give_up_at())};
    MR_CO_TRY(const auto counter, upload_reply<wire::SegmentAttribute>(co_await call(
                                      wire::GetSegmentAttribute{++last_request_, target_, counter_, ""}, deadline)));
    const std::int64_t stored = std::max<std::int64_t>(counter.value, 0);
    if (stored < number_ - 1) {
        co_return Error{ErrorCode::kTruncated,
                        "the segment has lost acknowledged events: the server was restored from an older copy"};
    }
    co_return stored >= number_;
}

Task<Result<void>> LargeEvent::upload_and_merge() {
    WriterId uploader;
    runtime_.random.fill(uploader.bytes);
    MR_CO_TRY(const auto transient, upload_reply<wire::SegmentCreated>(co_await call(
                                        wire::CreateTransientSegment{++last_request_, uploader, target_, ""})));
    transient_ = transient.segment;
    set_up_with_ = nullptr;

    const Bytes event{block_, block_->frame().subspan(Block::kHeadBytes, block_->event_bytes())};
    std::int64_t pieces = 0;
    for (std::size_t at = 0; at < event.size(); at += kLargeEventPieceBytes) {
        const MonotonicTime begin = runtime_.clock.now();
        wire::ConditionalBlockEnd piece{uploader, pieces++, static_cast<std::int64_t>(at),
                                        event.slice(at, std::min(kLargeEventPieceBytes, event.size() - at)),
                                        ++last_request_};
        MR_CO_TRY_VOID(upload_reply<wire::DataAppended>(co_await call(std::move(piece))));
        retry_.waited(begin);
    }

    const wire::AttributeUpdate advance{counter_, kReplaceIfEqual, number_,
                                        number_ == 1 ? wire::kNoAttributeValue : number_ - 1};
    wire::MergeSegments merge{++last_request_, target_, transient.segment, "", {advance}};
    const auto merged = upload_reply<wire::SegmentsMerged>(co_await call(std::move(merge)));
    if (!merged) {
        if (!merged.error().is(ErrorCode::kSealed) && !merged.error().is(ErrorCode::kNotFound)) in_doubt_ = true;
        co_return merged.error();
    }
    if (merged->new_target_write_offset >= 0) end_offset_ = merged->new_target_write_offset;
    co_return ok();
}

}  // namespace millrace::client
