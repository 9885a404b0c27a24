// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/handler.h"

#include <algorithm>
#include <span>
#include <type_traits>
#include <utility>

#include "common/model/stored_attributes.h"
#include "common/wire/table_ticket.h"
#include "segmentstore/port/first_uses.h"

namespace millrace::segmentstore {

namespace {

std::vector<container::AttributeId> attributes_of(const wire::Message& message) {
    if (const auto* get = std::get_if<wire::GetSegmentAttribute>(&message);
        get && !RecordLookup::of(get->attribute_id) && !figure_of_attribute(get->attribute_id) &&
        get->attribute_id != wire::ticket_attribute() && get->attribute_id != wire::table_ticket_attribute())
        return {{get->attribute_id.bytes}};
    if (const auto* update = std::get_if<wire::UpdateSegmentAttribute>(&message)) return {{update->attribute_id.bytes}};
    std::vector<container::AttributeId> ids;
    const auto* merge = std::get_if<wire::MergeSegments>(&message);
    // The merge itself refuses a longer list.
    if (merge == nullptr || merge->attribute_updates.size() > SegmentMerges::kMaxAttributeUpdates) return ids;
    for (const wire::AttributeUpdate& update : merge->attribute_updates) ids.push_back({update.attribute_id.bytes});
    return ids;
}

// Transactions and large events are never shelved, so the merges of real clients have no such source.
std::vector<std::string> shelvable_sources(const wire::Message& message) {
    // The container keeps only the results of its latest lookups, so a request with more could wait for ever.
    constexpr std::size_t kSourcesMax = 128;
    std::span<const std::string> all;
    if (const auto* merge = std::get_if<wire::MergeSegments>(&message)) all = {&merge->source, 1};
    if (const auto* batch = std::get_if<wire::MergeSegmentsBatch>(&message)) all = batch->sources;
    std::vector<std::string> sources;
    for (const std::string& source : all) {
        if (sources.size() < kSourcesMax && container::has_shelvable_name(source)) sources.push_back(source);
    }
    return sources;
}

std::string_view segment_concerned(const wire::Message& message) {
    return std::visit(
        []<class M>(const M& request) -> std::string_view {
            if constexpr (kIsSegmentRequest<M>) return concerned(request);
            return {};
        },
        message);
}

Task<Result<container::MomentCut>> step_of_moment(container::Container& container, const wire::MomentStep& message) {
    const auto moment = static_cast<std::uint64_t>(message.moment);
    const auto entry = [](std::int64_t number) { return log::Index{static_cast<std::uint64_t>(number)}; };
    switch (message.step) {
        case wire::MomentStep::kPrepare:
            co_return container.prepare_moment(moment);
        case wire::MomentStep::kHold:
            co_return container.hold_commits(moment);
        case wire::MomentStep::kRelease:
            co_return co_await container.release_commits(moment);
        case wire::MomentStep::kReadTail:
            co_return co_await container.read_tail(moment, entry(message.first), entry(message.end));
        case wire::MomentStep::kEnd:
            container.end_moment(moment);
            co_return container::MomentCut{};
        default:
            co_return Error{ErrorCode::kInvalidArgument, "a moment has no step " + std::to_string(message.step)};
    }
}

}  // namespace

Handler::~Handler() { MR_CHECK(gate_.inside() == 0); }

void Handler::start() { listed_ = shared_.handlers.insert(shared_.handlers.end(), this); }

void Handler::stop() {
    replies_.stop();
    held_.stop();
    reads_.stop();
    late_.stop();
}

void Handler::finish() {
    stop();
    shared_.handlers.erase(listed_);
    replies_.finish();
    writers_.finish();
    merges_.finish();
}

// Another loop may destroy the handler, so it lets go of all containers here.
Task<void> Handler::close() {
    co_await gate_.close();
    reads_.clear();
    replies_.clear();
}

void Handler::forget(const container::Container& closed) {
    writers_.forget(closed);
    replies_.forget(closed);
}

Task<bool> Handler::wait_for_room(RequestKind kind) {
    if (!replies_have_room()) {
        if (!co_await room_for_replies()) co_return false;
    }
    if (kind == RequestKind::kRead) {
        if (!co_await reads_.wait_for_room()) co_return false;
    }
    co_await held_.wait_until_fewer();
    forget_throttle_check();
    co_return !replies_.stopped();
}

void Handler::take(Request request) {
    if (replies_.stopped()) return;
    const RequestKind kind = kind_of(request.type);
    const ContainerId place = request.place;
    const std::size_t bytes = request.bytes;
    const container::AdmissionCredits::Claim claim{shared_.credits, bytes};
    std::vector<container::AttributeId> ids = attributes_of(request.message);
    const std::string_view segment = segment_concerned(request.message);
    std::vector<std::string> sources = shelvable_sources(request.message);
    const auto is_shelved = [&](const std::string& source) { return held_.must_recall(place, source, {}); };
    if (!held_.has_to_wait(kind, place) && !held_.must_recall(place, segment, ids) &&
        std::ranges::none_of(sources, is_shelved))
        return serve(request, nullptr);
    HeldRequests::Subject subject{std::string{segment}, std::move(ids), {}, std::move(sources)};
    held_.hold(
        kind, place, bytes, [this, held = std::move(request)](Hindrance why) mutable { serve(held, message_for(why)); },
        std::move(subject));
}

void Handler::take(PartitionRequest request) {
    if (replies_.stopped()) return;
    const ContainerId place = request.place;
    const std::size_t bytes = request.bytes;
    const container::AdmissionCredits::Claim claim{shared_.credits, bytes};
    const RequestKind kind = request.kind();
    // A copy names its partition, whose first segment it does not need.
    HeldRequests::Subject subject{kind == RequestKind::kAdds ? "" : request.asked().segment};
    auto answer = [this, held = std::move(request)](Hindrance why) {
        if (refuse(held.asked(), held.permit, held.place, message_for(why))) return;
        if (refuse_outdated(held.asked(), held.ticket, true)) return;
        std::visit(
            [&]<class M>(const M& message) {
                if constexpr (std::is_same_v<M, wire::CopyBatches>)
                    topics_.on(message, held.permit);
                else
                    topics_.on(message);
            },
            held.message);
    };
    if (!held_.has_to_wait(kind, place) && !held_.must_recall(place, subject.segment, {}))
        return answer(Hindrance::kNone);
    held_.hold(kind, place, bytes, std::move(answer), std::move(subject));
}

bool Handler::refuse(const Asked& asked, const Permit& permit, ContainerId place, const char* refusal) {
    if (permit.has_expired(shared_.runtime.clock))
        replies_.refuse_expired(asked.request);
    else if (refusal != nullptr || !shared_.containers.find(place))
        replies_.send(wrong_host(asked, refusal == nullptr || refusal == kStoppedMessage ? "" : refusal));
    else
        return false;
    return true;
}

bool Handler::refuse_outdated(const Asked& asked, wire::CreationTicket ticket, bool creates) {
    if (!ticket || !shared_.deleted) return false;
    const OwnerEpoch epoch = shared_.container_for(asked.segment)->epoch();
    if (creates ? shared_.deleted->vouches_for(asked.segment, *ticket, epoch)
                : shared_.deleted->vouches_for_change(asked.segment, *ticket, epoch)) {
        if (creates) shared_.deleted->add_creation(asked.segment);
        return false;
    }
    replies_.send(wrong_host(asked, "the segment may have been deleted or replaced since the request's fencing token"));
    return true;
}

void Handler::serve(Request& request, const char* refusal) {
    std::visit(
        [&]<class M>(M& message) {
            if constexpr (kIsSegmentRequest<M>)
                serve(message, request, refusal);
            else
                MR_CHECK(false);
        },
        request.message);
}

template <class M>
void Handler::serve(M& message, const Request& request, const char* refusal) {
    const Permit& permit = request.permit;
    const Asked asked{message.request_id, concerned(message)};
    if (refuse(asked, permit, request.place, refusal) ||
        refuse_outdated(asked, request.ticket, wire::kCreatesSegment<M>))
        return;
    if constexpr (std::is_same_v<M, wire::DeleteTableSegment>) {
        if (shared_.deleted && !permit.is_users) shared_.deleted->add(message.segment);
    }
    if constexpr (std::is_same_v<M, wire::TruncateSegment>) {
        if (topics_.take_truncation(message)) return;
    }
    if constexpr (std::is_same_v<M, wire::SealSegment>) {
        if (topics_.take_seal(message)) return;
    }
    if constexpr (std::is_same_v<M, wire::UpdateTableEntries> || std::is_same_v<M, wire::CreateTransientSegment>) {
        if (permit.is_full()) return replies_.refuse_full(asked, permit);
    }
    if constexpr (std::is_same_v<M, wire::ChangeTable>) {
        if (!message.removes && permit.is_full()) return replies_.refuse_full(asked, permit);
    }
    if constexpr (std::is_constructible_v<tables::Request, M>)
        tables_.on(std::move(message), permit);
    else if constexpr (std::is_same_v<M, wire::ReadSegment>)
        reads_.on(std::move(message), permit, request.form, request.filter);
    else if constexpr (std::is_same_v<M, wire::DeleteSegment>)
        segments_.on(std::move(message), permit);
    else if constexpr (std::is_same_v<M, wire::GetSegmentAttribute>)
        get_attribute(std::move(message), permit);
    else if constexpr (std::is_same_v<M, wire::MomentStep>)
        take_step(std::move(message), permit);
    else if constexpr (std::is_same_v<M, wire::MergeSegmentsBatch>)
        merges_.on(std::move(message), permit);
    else if constexpr (requires { merges_.on(std::move(message)); })
        merges_.on(std::move(message));
    else
        segments_.on(std::move(message));
}

// The upload of a large event begins with this request, which can be a transaction's first use of the segment.
void Handler::get_attribute(wire::GetSegmentAttribute message, const Permit& permit) {
    if (const auto lookup = RecordLookup::of(message.attribute_id)) return topics_.on(message, *lookup);
    if (message.attribute_id == wire::table_ticket_attribute()) return tables_.send_ticket(message);
    if (const auto figure = figure_of_attribute(message.attribute_id);
        figure && is_containers_total(*figure) && permit.holder && !permit.holder->may_see_totals())
        return replies_.send(wire::SegmentAttribute{message.request_id, wire::kNoAttributeValue});
    const ContainerHandle& container = shared_.container_for(message.segment);
    if (shared_.deleted && !permit.is_users && message.attribute_id == wire::ticket_attribute())
        return replies_.send(wire::SegmentAttribute{message.request_id, shared_.deleted->ticket(container->epoch())});
    if (!permit.may_create || shared_.first_uses == nullptr || !shared_.first_uses->is_candidate(message.segment) ||
        container->info(message.segment).status != container::Status::kNoSuchSegment)
        return segments_.on(std::move(message));
    message.delegation_token = std::string{};
    gate_.spawn(shared_.runtime.executor, [this, container, message = std::move(message)]() -> Task<void> {
        const Result<bool> created = co_await shared_.first_uses->create(container, message.segment);
        if (replies_.stopped()) co_return;
        if (created && shared_.containers.find(container->id()) == container) co_return segments_.on(message);
        const std::string why = created ? std::string{kStoppedMessage} : created.error().detail();
        const Asked asked{message.request_id, message.segment};
        late_.add([this, refusal = wrong_host(asked, why)] { replies_.send(refusal); });
    });
}

void Handler::take_step(wire::MomentStep message, const Permit& permit) {
    if (permit.is_users)
        return replies_.send(error_message(message.request_id, "", "only nodes take moments", kIllegalArgument));
    const ContainerHandle container = shared_.container_for(message.segment);
    gate_.spawn(shared_.runtime.executor, [this, container, message = std::move(message)]() -> Task<void> {
        const Result<container::MomentCut> cut = co_await step_of_moment(*container, message);
        if (replies_.stopped()) co_return;
        if (!cut)
            co_return replies_.send(error_message(message.request_id, "", cut.error().detail(), kUnspecifiedError));
        const auto number = [](auto id) { return static_cast<std::int64_t>(id.number()); };
        replies_.send(wire::MomentStepTaken{message.request_id, number(cut->epoch), number(cut->lsn),
                                            number(cut->first), number(cut->end), cut->data});
    });
}

}  // namespace millrace::segmentstore
