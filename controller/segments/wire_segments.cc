// SPDX-License-Identifier: Apache-2.0
#include "controller/segments/wire_segments.h"

#include <chrono>
#include <set>

#include "common/transport/hello.h"
#include "common/transport/requests.h"
#include "common/wire/partition_copies.h"
#include "common/wire/partitions.h"
#include "controller/segments/requests.h"

namespace millrace::controller::segments {

namespace {

constexpr std::chrono::seconds kConnectTimeout{10};
// A KeepAlive has no request id, so its answer is matched to this id, which no real request uses.
constexpr wire::RequestId kPingId = 0;
constexpr transport::ConnectionOptions kLinkOptions{
    .max_payload_bytes = 4 * 1024 * 1024, .receive_buffer_bytes = 32 * 1024, .send_queue_bytes = 1024 * 1024};

Error no_longer(const Endpoint& store) {
    return {ErrorCode::kClosed, "calls to the segment store " + store.to_string() + " are closed", Fate::kUnknown};
}

// For requests with a ticket, and those of common/wire/partitions.h, which are no wire::Message.
auto encoder_of(auto& request, wire::CreationTicket ticket = {}) {
    return [&request, ticket](wire::RequestId id, std::string token, ByteBuffer& frame) {
        request.request_id = id;
        request.delegation_token = std::move(token);
        wire::encode(request, frame);
        wire::append_ticket(ticket, frame);
        return id;
    };
}

}  // namespace

struct WireSegments::Link {
    Link(Runtime runtime, std::unique_ptr<ByteStream> stream) : connection{runtime, std::move(stream), kLinkOptions} {}

    transport::Connection connection;
    transport::Requests<> requests;
    std::set<WriterId> writers;  // those that are set up for their next append
};

WireSegments::WireSegments(Runtime runtime, Endpoint store, TokenSource token, WantedStore wanted)
    : runtime_{runtime}, store_{std::move(store)}, token_{std::move(token)}, wanted_{std::move(wanted)} {}
WireSegments::~WireSegments() = default;

Task<Result<void>> WireSegments::create(std::string segment, CreateOptions options, Deadline deadline) {
    wire::CreateSegment request;
    request.segment = segment;
    request.scale_type = options.scale_type;
    request.target_rate = options.target_rate;
    request.rollover_size_bytes = options.rollover_bytes;
    wire::CreatePartitionSegment of_topic{0,
                                          segment,
                                          "",
                                          options.rollover_bytes,
                                          options.partition.value_or(PartitionSpec{}),
                                          options.scale_type,
                                          options.target_rate};
    auto call = options.partition ? exchange(encoder_of(of_topic, options.ticket), deadline)
                                  : exchange(encoder_of(request, options.ticket), deadline);
    MR_CO_TRY(const wire::Message reply, co_await std::move(call));
    if (std::holds_alternative<wire::SegmentCreated>(reply)) co_return ok();
    if (std::holds_alternative<wire::SegmentAlreadyExists>(reply)) co_return ok();
    co_return refusal("creating segment " + segment, reply);
}

Task<Result<wire::Message>> WireSegments::ask_with_ticket(std::string segment, wire::Message request,
                                                          wire::CreationTicket ticket, Deadline deadline) {
    MR_CO_TRY(wire::Message reply, co_await ask(std::move(request), deadline, ticket));
    if (std::holds_alternative<wire::WrongHost>(reply)) co_return refusal("segment " + segment, reply);
    co_return reply;
}

Task<Result<void>> WireSegments::seal(std::string segment, Deadline deadline, wire::CreationTicket ticket) {
    wire::SealSegment request;
    request.segment = segment;
    MR_CO_TRY(const wire::Message reply, co_await ask(std::move(request), deadline, ticket));
    if (std::holds_alternative<wire::SegmentSealed>(reply)) co_return ok();
    if (std::holds_alternative<wire::SegmentIsSealed>(reply)) co_return ok();
    if (const auto* const error = std::get_if<wire::ErrorMessage>(&reply);
        error && error->error_code == wire::kSealWaits)
        co_return Error{ErrorCode::kInUse, "sealing segment " + segment + ": " + error->message};
    co_return refusal("sealing segment " + segment, reply);
}

Task<Result<void>> WireSegments::truncate(std::string segment, std::int64_t offset, Deadline deadline,
                                          wire::CreationTicket ticket) {
    wire::TruncateSegment request;
    request.segment = segment;
    request.truncation_offset = offset;
    MR_CO_TRY(const wire::Message reply, co_await ask(std::move(request), deadline, ticket));
    if (std::holds_alternative<wire::SegmentTruncated>(reply)) co_return ok();
    if (std::holds_alternative<wire::SegmentIsTruncated>(reply)) co_return ok();
    co_return refusal("truncating segment " + segment, reply);
}

Task<Result<void>> WireSegments::remove(std::string segment, Deadline deadline, wire::CreationTicket ticket) {
    wire::DeleteSegment request;
    request.segment = segment;
    MR_CO_TRY(const wire::Message reply, co_await ask(std::move(request), deadline, ticket));
    if (std::holds_alternative<wire::SegmentDeleted>(reply)) co_return ok();
    if (std::holds_alternative<wire::NoSuchSegment>(reply)) co_return ok();
    co_return refusal("deleting segment " + segment, reply);
}

Task<Result<void>> WireSegments::update_partition(std::string segment, PartitionSettings settings, Deadline deadline) {
    wire::UpdatePartition request{0, segment, "", settings};
    MR_CO_TRY(const wire::Message reply, co_await exchange(encoder_of(request), deadline));
    if (std::holds_alternative<wire::SegmentPolicyUpdated>(reply)) co_return ok();
    co_return refusal("changing the settings of segment " + segment, reply);
}

Task<Result<std::int64_t>> WireSegments::query_partition(std::string segment, wire::PartitionQuery query,
                                                         Deadline deadline) {
    wire::QueryPartition request{0, segment, "", query};
    MR_CO_TRY(const wire::Message reply, co_await exchange(encoder_of(request), deadline));
    if (const auto* const found = std::get_if<wire::SegmentAttribute>(&reply)) co_return found->value;
    co_return refusal("cutting the partition of segment " + segment, reply);
}

Task<Result<std::int64_t>> WireSegments::length(std::string segment, Deadline deadline) {
    MR_CO_TRY(const wire::StreamSegmentInfo found, co_await info(*this, std::move(segment), deadline));
    co_return found.write_offset;
}

Task<Result<void>> WireSegments::ping(Deadline deadline) {
    // A store ends connections that show no token, and a KeepAlive has none. A store checks the token of a
    // LocateOffset, and then refuses the request without a look at any container.
    wire::Message request = wire::KeepAlive{};
    if (token_) request = wire::LocateOffset{};
    MR_CO_TRY_VOID(co_await ask(std::move(request), deadline));
    co_return ok();
}

Task<Result<wire::Message>> WireSegments::ask(std::string segment, wire::Message request, Deadline deadline) {
    return ask_with_ticket(std::move(segment), std::move(request), {}, deadline);
}

Task<Result<wire::Message>> WireSegments::ask(wire::Message message, Deadline deadline, wire::CreationTicket ticket) {
    // A store takes an append without a set-up for a faulty client, and closes the connection under all other calls.
    if (const auto* const append = std::get_if<wire::ConditionalAppend>(&message);
        append != nullptr && (!link_ || link_->writers.erase(append->writer_id) == 0)) {
        co_return Error{ErrorCode::kUnavailable,
                        "the connection to the segment store " + store_.to_string() + " has changed since the set-up"};
    }
    const auto encode = [this, &message, ticket](wire::RequestId id, std::string token, ByteBuffer& frame) {
        if (const auto* const set_up = std::get_if<wire::SetupAppend>(&message); set_up != nullptr && link_)
            link_->writers.insert(set_up->writer_id);
        wire::RequestId* const own_id = wire::request_id_in(message);
        if (own_id != nullptr) *own_id = id;
        if (std::string* const place = wire::token_in(message); place != nullptr && !token.empty())
            *place = std::move(token);
        wire::encode(message, frame);
        wire::append_ticket(ticket, frame);
        return own_id != nullptr ? id : kPingId;
    };
    co_return co_await exchange(encode, deadline);
}

Task<Result<wire::Message>> WireSegments::exchange(Encoder encoder, Deadline deadline) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    MR_CO_TRY(const std::shared_ptr<Link> to, co_await link(deadline));
    if (closed_) co_return no_longer(store_);

    ByteBuffer frame;
    const wire::RequestId id = encoder(++last_request_id_, token_ ? token_() : "", frame);
    transport::Reply reply;
    to->requests.expect(id, reply);
    to->connection.send(std::move(frame));

    std::optional<Result<wire::Message>> result = co_await reply.wait_until(runtime_.clock, deadline.when());
    if (result) co_return std::move(*result);
    // Abandon the connection after any request on it times out.
    to->requests.forget(id);
    Error late{ErrorCode::kTimedOut, "the segment store " + store_.to_string() + " did not answer in time",
               Fate::kUnknown};
    if (link_ == to) link_.reset();
    to->connection.shut(late);
    co_return late;
}

Task<Result<std::shared_ptr<WireSegments::Link>>> WireSegments::link(Deadline deadline) {
    for (;;) {
        if (closed_) co_return no_longer(store_);
        if (link_) co_return link_;
        if (!connecting_) break;
        // Another call is connecting; share its outcome.
        if (!co_await connected_.wait_until(runtime_.clock, deadline.when())) {
            co_return Error{ErrorCode::kTimedOut,
                            "the segment store " + store_.to_string() + " cannot be reached in time"};
        }
    }
    connecting_ = true;
    const Deadline connect_by{std::min(deadline.when(), runtime_.clock.now() + kConnectTimeout)};
    Result<std::unique_ptr<ByteStream>> stream = co_await runtime_.network.connect(store_, connect_by);
    connecting_ = false;
    connected_.notify_all();
    if (!stream) co_return std::move(stream).error();
    if (closed_) co_return no_longer(store_);

    auto made = std::make_shared<Link>(runtime_, std::move(stream).value());
    ByteBuffer hello;
    // Requests may follow without waiting for the store's Hello, because a store that is not the wanted one drops them.
    if (wanted_.name.empty())
        wire::encode(wire::Message{transport::kOurHello}, hello);
    else
        hello = transport::encode_named_hello(wanted_.name);
    made->connection.send(std::move(hello));
    link_ = made;
    gate_.spawn(runtime_.executor, [this, made]() -> Task<void> { return read_replies(made); });
    co_return made;
}

// Older versions give no name.
Result<void> WireSegments::check_name(const std::string& name) const {
    if (wanted_.name.empty()) return ok();
    const bool is_other = !name.empty() && name != wanted_.name;
    const std::string finding = is_other ? name + " answers at " + store_.to_string() + ", not " + wanted_.name : "";
    wanted_.report(finding);
    if (is_other) return Error{ErrorCode::kWrongHost, finding};
    return ok();
}

Task<void> WireSegments::read_replies(std::shared_ptr<Link> link) {
    std::optional<Error> over;
    while (!over) {
        Result<std::vector<wire::Frame>> frames = co_await link->connection.receive();
        if (!frames) {
            over = frames.error();
            break;
        }
        for (const wire::Frame& frame : *frames) {
            Result<wire::Message> message = wire::decode(frame);
            if (!message) {
                over = std::move(message).error();
                break;
            }
            if (const auto* hello = std::get_if<wire::Hello>(&*message)) {
                Result<void> compatible = transport::check_compatible(*hello);
                if (compatible) compatible = check_name(transport::name_in_hello(frame.payload));
                if (compatible) continue;
                over = compatible.error();
                break;
            }
            const bool is_ping = std::holds_alternative<wire::KeepAlive>(*message);
            const wire::RequestId id = is_ping ? kPingId : transport::request_id_of(*message);
            link->requests.answer(id, std::move(*message));
        }
    }
    if (link_ == link) link_.reset();
    link->requests.fail_all(
        closed_ ? no_longer(store_)
                : Error{ErrorCode::kUnavailable,
                        "the connection to the segment store " + store_.to_string() + " broke: " + over->detail(),
                        Fate::kUnknown});
    co_await link->connection.close();
}

Task<void> WireSegments::close() {
    closed_ = true;
    gate_.shut();
    connected_.notify_all();
    if (link_) {
        const std::shared_ptr<Link> link = link_;
        link->requests.fail_all(no_longer(store_));
        link->connection.shut(no_longer(store_));
    }
    co_await gate_.close();
}

}  // namespace millrace::controller::segments
