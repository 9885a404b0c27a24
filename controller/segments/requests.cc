// SPDX-License-Identifier: Apache-2.0
#include "controller/segments/requests.h"

#include <algorithm>
#include <type_traits>
#include <utility>

#include "common/model/routing_hash.h"
#include "common/model/store_attributes.h"
#include "common/wire/event.h"

namespace millrace::controller::segments {

namespace {

// Keeps a reply below the largest frame that WireSegments accepts.
constexpr std::int64_t kReadBytesMax = 512 * 1024;

template <class Reply>
Result<Reply> expect(Result<wire::Message> reply, const std::string& what) {
    if (!reply) return std::move(reply).error();
    if (auto* wanted = std::get_if<Reply>(&*reply)) return std::move(*wanted);
    return refusal(what, *reply);
}

}  // namespace

Error refusal(const std::string& what, const wire::Message& reply) {
    return std::visit(
        [&](const auto& m) -> Error {
            using Kind = std::decay_t<decltype(m)>;
            if constexpr (std::is_same_v<Kind, wire::WrongHost>) {
                // This reply need not mean another owner: long-term storage may be away, for example.
                std::string why = m.server_stack_trace.substr(0, m.server_stack_trace.find('\n'));
                if (why.empty()) why = "its container is moving, opening or halted; see the store's /health";
                if (!m.correct_host.empty()) why += "; it names " + m.correct_host + " as the owner";
                return {ErrorCode::kWrongHost, what + ": the store does not serve it now: " + why};
            } else if constexpr (std::is_same_v<Kind, wire::NoSuchSegment>) {
                return {ErrorCode::kNotFound, what + ": the store does not have the segment"};
            } else if constexpr (std::is_same_v<Kind, wire::AuthTokenCheckFailed>) {
                return {ErrorCode::kUnauthenticated, what + ": the store refused our token"};
            } else if constexpr (std::is_same_v<Kind, wire::OperationUnsupported>) {
                return {ErrorCode::kUnsupported, what + ": the store does not support it"};
            } else if constexpr (std::is_same_v<Kind, wire::ErrorMessage>) {
                return {ErrorCode::kInternal, what + ": the store says: " + m.message, Fate::kUnknown};
            } else {
                return {ErrorCode::kInternal, what + ": the store's reply does not match the request", Fate::kUnknown};
            }
        },
        reply);
}

Task<Result<wire::StreamSegmentInfo>> info(Segments& store, std::string segment, Deadline deadline) {
    const wire::GetStreamSegmentInfo request{0, segment, ""};
    MR_CO_TRY(auto found, expect<wire::StreamSegmentInfo>(co_await store.ask(segment, request, deadline),
                                                          "inspecting segment " + segment));
    if (!found.exists || found.is_deleted)
        co_return Error{ErrorCode::kNotFound, "the store does not have the segment " + segment};
    co_return found;
}

Task<Result<void>> set_policy(Segments& store, std::string segment, CreateOptions policy, Deadline deadline) {
    const wire::UpdateSegmentPolicy request{0, segment, policy.target_rate, policy.scale_type, ""};
    MR_CO_TRY(const wire::Message reply, co_await store.ask_with_ticket(segment, request, policy.ticket, deadline));
    // A sealed segment needs no policy.
    if (std::holds_alternative<wire::SegmentPolicyUpdated>(reply) ||
        std::holds_alternative<wire::SegmentIsSealed>(reply))
        co_return ok();
    co_return refusal("setting the policy of segment " + segment, reply);
}

Task<Result<std::int64_t>> attribute(Segments& store, std::string segment, AttributeId id, Deadline deadline) {
    const wire::GetSegmentAttribute request{0, segment, id, ""};
    MR_CO_TRY(const auto found, expect<wire::SegmentAttribute>(co_await store.ask(segment, request, deadline),
                                                               "reading an attribute of " + segment));
    co_return found.value;
}

Task<Result<void>> set_attribute(Segments& store, std::string segment, AttributeId id, std::int64_t expected,
                                 std::int64_t value, Deadline deadline) {
    const wire::UpdateSegmentAttribute request{0, segment, id, value, expected, ""};
    MR_CO_TRY_VOID(expect<wire::SegmentAttributeUpdated>(co_await store.ask(segment, request, deadline),
                                                         "setting an attribute of " + segment));
    co_return ok();
}

Task<Result<Bytes>> read(Segments& store, std::string segment, std::int64_t offset, std::int64_t limit,
                         Deadline deadline) {
    const auto wanted = static_cast<std::int32_t>(std::min(limit, kReadBytesMax));
    const wire::ReadSegment request{segment, offset, wanted, "", 0};
    MR_CO_TRY(const auto reply,
              expect<wire::SegmentRead>(co_await store.ask(segment, request, deadline), "reading segment " + segment));
    if (reply.data.empty())
        co_return Error{ErrorCode::kUnavailable, "the store cannot read segment " + segment + " now"};
    co_return reply.data.slice(0, std::min(reply.data.size(), static_cast<std::size_t>(wanted)));
}

Task<Result<bool>> append_if(Segments& store, std::string segment, std::int64_t length, Bytes payload,
                             Deadline deadline) {
    // A segment remembers each of its writers for ever, so all controllers use the same writer id for a segment. The
    // length serves as the event number, which makes a repeated append harmless.
    const auto hash = static_cast<std::int64_t>(murmur3_x64_128(as_bytes(segment), 0));
    const WriterId writer{tagged_attribute("mr-ctrlr", hash).bytes};
    const std::string what = "appending to segment " + segment;
    const wire::SetupAppend set_up{0, writer, segment, ""};
    MR_CO_TRY(const auto ready, expect<wire::AppendSetup>(co_await store.ask(segment, set_up, deadline), what));
    if (ready.last_event_number > length) co_return false;

    ByteBuffer event;
    wire::encode_event(payload, event);
    const wire::ConditionalAppend append{writer, length + 1, length, Bytes{std::move(event)}, 0};
    MR_CO_TRY(const wire::Message reply, co_await store.ask(segment, append, deadline));
    if (std::holds_alternative<wire::ConditionalCheckFailed>(reply)) co_return false;
    MR_CO_TRY_VOID(expect<wire::DataAppended>(reply, what));
    co_return true;
}

}  // namespace millrace::controller::segments
