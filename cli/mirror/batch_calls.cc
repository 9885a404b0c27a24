// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/batch_calls.h"

#include "common/base/error_reasons.h"
#include "common/model/copy.h"
#include "common/transport/connection.h"
#include "common/transport/requests.h"

namespace millrace::mirror {
namespace {

constexpr std::chrono::seconds kStoreConnectLimit{5};
// A store that throttles its client still answers within this time.
constexpr std::chrono::seconds kStoreReplyLimit{60};
// Above all that the mirror buffers.
constexpr std::size_t kUnsentBytesMax = 128 * 1024 * 1024;

Error refusal_in(const wire::Message& reply) {
    if (std::holds_alternative<wire::NoSuchSegment>(reply))
        return {ErrorCode::kNotFound, "the mirror topic was deleted"};
    if (std::holds_alternative<wire::SegmentIsSealed>(reply))
        return {ErrorCode::kSealed, "the mirror topic was sealed"};
    const auto* const refused = std::get_if<wire::ErrorMessage>(&reply);
    if (refused == nullptr) return {ErrorCode::kWrongHost, "the mirror topic's partition is moving to another node"};
    if (auto limit = client::limit_refusal(refused->message)) return *limit;
    // The data port's replies have no room for a reason, so a fixed sentence stands for it.
    return Error{refused->error_code == 0 ? ErrorCode::kInvalidArgument : ErrorCode::kUnavailable, refused->message}
        .because(refused->message.contains(kIsNoCopy) ? ErrorReason::kNoCopy : ErrorReason::kNone);
}

}  // namespace

struct BatchCalls::Link {
    std::optional<transport::Connection> connection;
    std::optional<Error> over;
    Signal opened;
    std::map<wire::RequestId, OneShot<Result<wire::Frame>>*> waiting;
};

Task<Result<std::shared_ptr<BatchCalls::Link>>> BatchCalls::link_to(Endpoint store) {
    const std::string address = store.to_string();
    if (const auto found = links_.find(address); found != links_.end()) {
        const std::shared_ptr<Link> link = found->second;
        while (!link->connection && !link->over) co_await link->opened.wait();
        if (link->over) co_return *link->over;
        co_return link;
    }
    const auto link = links_[address] = std::make_shared<Link>();
    const Runtime& runtime = target_.runtime;
    auto stream =
        co_await runtime.network.connect(std::move(store), Deadline::after(runtime.clock, kStoreConnectLimit));
    link->opened.notify_all();
    if (!stream || gate_.closed()) {
        links_.erase(address);
        link->over = stream ? Error{ErrorCode::kClosed, "the mirror is stopping"} : stream.error();
        co_return *link->over;
    }
    link->connection.emplace(runtime, std::move(*stream),
                             transport::ConnectionOptions{.send_queue_bytes = kUnsentBytesMax,
                                                          .keep_alive_every = std::chrono::seconds{10},
                                                          .silence_limit = kStoreReplyLimit});
    link->connection->send_encoded([](ByteBuffer& out) { wire::encode(wire::Message{wire::Hello{}}, out); });
    gate_.spawn(runtime.executor, [this, address, link] { return receive(address, link); });
    co_return link;
}

Task<void> BatchCalls::receive(std::string address, std::shared_ptr<Link> link) {
    while (!link->over) {
        const auto frames = co_await link->connection->receive();
        if (!frames) link->over = frames.error();
        for (const wire::Frame& frame : frames ? *frames : std::vector<wire::Frame>{}) {
            wire::RequestId id = -1;
            if (frame.type == wire::BatchesCopied::kType) {
                if (const auto copied = wire::decode_batches_copied(frame.payload)) id = copied->request_id;
            } else if (const auto other = wire::decode(frame)) {
                id = transport::request_id_of(*other);
            }
            if (const auto found = link->waiting.find(id); found != link->waiting.end()) found->second->set(frame);
        }
    }
    links_.erase(address);
    ++lost_links_;
    const Error lost{ErrorCode::kUnavailable, "segment store " + address + ": " + link->over->detail(), Fate::kUnknown};
    for (const auto& [id, reply] : link->waiting) reply->set(lost);
    co_await link->connection->close();
}

Task<Result<wire::BatchesCopied>> BatchCalls::call(StreamName stream, SegmentId partition, wire::CopyBatches request,
                                                   bool is_retry) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    Clock& clock = target_.runtime.clock;
    const auto closing = [this] { return gate_.closed(); };
    client::Retry retry = target_.segment_retry(false);
    retry.trying();
    MR_CO_TRY(const Endpoint store, co_await target_.locations.find(stream, partition, is_retry, retry, closing));
    const client::Tokens::Need need{stream, Permission::kReadUpdate, store};
    client::TokenPtr token = target_.tokens.at_hand(need);
    if (!token) {
        MR_CO_TRY(token, co_await target_.tokens.get(need, closing));
    }
    MR_CO_TRY(const std::shared_ptr<Link> link, co_await link_to(store));

    request.request_id = ++last_id_;
    request.segment = segment_name(stream, partition);
    request.delegation_token = token->text;
    ByteBuffer bytes;
    wire::encode(request, bytes);
    link->connection->send(std::move(bytes));
    OneShot<Result<wire::Frame>> reply;
    link->waiting.emplace(request.request_id, &reply);
    const MonotonicTime limit = clock.now() + kStoreReplyLimit;
    std::optional<Result<wire::Frame>> frame;
    while (!frame) {
        frame = co_await reply.wait_until(clock, clock.now() + std::chrono::seconds{2});
        if (!frame && (clock.now() > limit || target_.locations.moved(stream, partition, store)))
            link->connection->shut(Error{ErrorCode::kTimedOut, "it does not answer"});
    }
    link->waiting.erase(request.request_id);
    MR_CO_TRY_VOID(*frame);
    if ((*frame)->type == wire::BatchesCopied::kType) co_return wire::decode_batches_copied((*frame)->payload);
    MR_CO_TRY(const wire::Message other, wire::decode(**frame));
    if (const auto* const refused = std::get_if<wire::AuthTokenCheckFailed>(&other))
        co_return target_.tokens.refused(need, token, *refused);
    co_return refusal_in(other);
}

Task<void> BatchCalls::close() {
    gate_.shut();
    target_.locations.interrupt();
    target_.tokens.interrupt();
    for (const auto& [address, link] : links_) {
        if (link->connection) link->connection->shut(Error{ErrorCode::kClosed, "the mirror is stopping"});
    }
    co_await gate_.close();
}

}  // namespace millrace::mirror
