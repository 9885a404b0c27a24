// SPDX-License-Identifier: Apache-2.0
#include "controller/cluster/store_links.h"

#include <algorithm>
#include <utility>

#include "common/model/segment_name.h"
#include "common/runtime/at_once.h"
#include "controller/segments/requests.h"

namespace millrace::controller {

namespace {

// Shorter than a call's deadline, because close() cannot end this wait.
constexpr std::chrono::seconds kSlowZooKeeperWait{10};

Task<Result<void>> confirm_session(Clock& clock, cluster::View& view, metadata::SessionId session, Deadline deadline) {
    const Deadline limit = Deadline::after(clock, view.is_current() ? kSlowZooKeeperWait : StoreLinks::kProbeTime);
    MR_CO_TRY_VOID(co_await view.refresh(Deadline{std::min(limit.when(), deadline.when())}));
    if (view.session()->session() != session)
        co_return Error{ErrorCode::kFenced, "this controller's session has ended"};
    co_return ok();
}

}  // namespace

struct StoreLinks::Link {
    Link(Runtime runtime, const cluster::Member& store, const segments::TokenSource& token,
         const segments::WantedStore& wanted)
        : node{store.id},
          calls{runtime, store.data_inside, token, wanted},
          probes{runtime, store.data_inside, token, wanted} {}

    const cluster::NodeId node;
    segments::WireSegments calls;
    // A late answer closes its connection, and probes have little time. So they get a connection of their own.
    segments::WireSegments probes;
    std::uint64_t probes_begun = 0;
    std::uint64_t probes_done = 0;
    bool answered = false;
    Signal probed;
};

StoreLinks::StoreLinks(Runtime runtime, cluster::View& view, metadata::SessionId session, segments::TokenSource token)
    : runtime_{runtime}, view_{view}, token_{std::move(token)}, session_{session} {
    gate_.spawn(runtime_.executor, [this] { return close_stale_links(); });
}

template <class T>
Task<Result<T>> StoreLinks::route(std::string segment, Deadline deadline,
                                  std::function<Task<Result<T>>(Segments&)> call, Attempts attempts) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const ContainerId container = container_of(segment, view_.state().containers());
    std::string reason = "no node serves it";
    while (!gate_.closed() && !deadline.passed(runtime_.clock)) {
        if (const cluster::Member* const server = view_.state().server(container)) {
            const std::shared_ptr<Link> link = link_to(server->id);
            Result<T> result = co_await call(link->calls);
            if (result) co_return result;
            const Error& error = result.error();
            // This list differs from is_transient(): kWrongHost suggests a move, and a slow store does not.
            const bool may_have_moved =
                error.is(ErrorCode::kWrongHost) || error.is(ErrorCode::kUnavailable) || error.is(ErrorCode::kClosed);
            if (!may_have_moved) co_return result;
            reason = error.detail();
        }
        if (attempts == Attempts::kOne) break;
        // Without ZooKeeper, this controller will not learn of a successor.
        if (gate_.closed() || !view_.is_current()) break;
        co_await view_.wait();
    }
    co_return Error{ErrorCode::kWrongHost,
                    "container " + to_string(container) + " of segment " + segment + " is unavailable: " + reason,
                    Fate::kUnknown};
}

Task<Result<segments::Tickets>> StoreLinks::tickets(std::vector<std::string> names, Deadline deadline) {
    segments::Tickets all;
    std::vector<std::vector<std::string>> by_container(view_.state().containers());
    for (std::string& name : names) {
        const ContainerId container = container_of(name, view_.state().containers());
        by_container[container.number()].push_back(std::move(name));
    }
    std::erase_if(by_container, [](const auto& together) { return together.empty(); });
    const auto take = [&](std::vector<std::string> together) -> Task<Result<void>> {
        const wire::GetSegmentAttribute request{0, together.front(), wire::ticket_attribute(), ""};
        const auto call = [&](Segments& store) { return store.ask(request.segment, request, deadline); };
        MR_CO_TRY(const wire::Message reply,
                  co_await route<wire::Message>(request.segment, deadline, call, Attempts::kOne));
        const auto* const ticket = std::get_if<wire::SegmentAttribute>(&reply);
        if (ticket == nullptr)
            co_return segments::refusal("asking for the fencing token of segment " + request.segment, reply);
        for (std::string& name : together) all.emplace(std::move(name), ticket->value);
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(by_container), std::cref(take)));
    co_return all;
}

Task<Result<wire::Message>> StoreLinks::ask_with_ticket(std::string segment, wire::Message request,
                                                        wire::CreationTicket ticket, Deadline deadline) {
    return route<wire::Message>(
        segment, deadline, [=](Segments& store) { return store.ask_with_ticket(segment, request, ticket, deadline); },
        attempts_for(ticket));
}

// The workflow must read its stream again before another attempt: the segment may have come and gone meanwhile.
Task<Result<void>> StoreLinks::create(std::string segment, segments::CreateOptions options, Deadline deadline) {
    return route<void>(
        segment, deadline, [=, this](Segments& store) { return create_in_session(store, segment, options, deadline); },
        Attempts::kOne);
}

// A controller that was paused beyond its session could recreate a segment that its successor has deleted since.
Task<Result<void>> StoreLinks::create_in_session(Segments& store, std::string segment, segments::CreateOptions options,
                                                 Deadline deadline) {
    MR_CO_TRY_VOID(co_await confirm_session(runtime_.clock, view_, session_, deadline));
    co_return co_await store.create(std::move(segment), options, deadline);
}

Task<Result<void>> StoreLinks::seal(std::string segment, Deadline deadline, wire::CreationTicket ticket) {
    const auto call = [=](Segments& store) { return store.seal(segment, deadline, ticket); };
    return route<void>(segment, deadline, call, attempts_for(ticket));
}

Task<Result<void>> StoreLinks::truncate(std::string segment, std::int64_t offset, Deadline deadline,
                                        wire::CreationTicket ticket) {
    const auto call = [=](Segments& store) { return store.truncate(segment, offset, deadline, ticket); };
    return route<void>(segment, deadline, call, attempts_for(ticket));
}

Task<Result<void>> StoreLinks::remove(std::string segment, Deadline deadline, wire::CreationTicket ticket) {
    const auto call = [=](Segments& store) { return store.remove(segment, deadline, ticket); };
    return route<void>(segment, deadline, call, attempts_for(ticket));
}

Task<Result<void>> StoreLinks::update_partition(std::string segment, PartitionSettings settings, Deadline deadline) {
    return route<void>(segment, deadline,
                       [=](Segments& store) { return store.update_partition(segment, settings, deadline); });
}

Task<Result<std::int64_t>> StoreLinks::query_partition(std::string segment, wire::PartitionQuery query,
                                                       Deadline deadline) {
    return route<std::int64_t>(segment, deadline,
                               [=](Segments& store) { return store.query_partition(segment, query, deadline); });
}

Task<Result<std::int64_t>> StoreLinks::length(std::string segment, Deadline deadline) {
    return route<std::int64_t>(segment, deadline, [=](Segments& store) { return store.length(segment, deadline); });
}

Task<Result<wire::Message>> StoreLinks::ask(std::string segment, wire::Message request, Deadline deadline) {
    // An append is valid only on the connection that has set its writer up.
    const bool is_append = std::holds_alternative<wire::ConditionalAppend>(request);
    return route<wire::Message>(
        segment, deadline, [=](Segments& store) { return store.ask(segment, request, deadline); },
        is_append ? Attempts::kOne : Attempts::kUntilDeadline);
}

Task<bool> StoreLinks::answers(cluster::NodeId node) {
    const Result<Gate::Pass> pass = gate_.enter();
    const std::shared_ptr<Link> link = pass ? link_to(node) : nullptr;
    if (!link) co_return false;
    // The caller's client may have seen the store die a moment ago, so an earlier probe proves nothing.
    const std::uint64_t needed = link->probes_begun + 1;
    while (link->probes_done < needed) {
        if (link->probes_begun > link->probes_done) {
            co_await link->probed.wait();
            continue;
        }
        ++link->probes_begun;
        link->answered = (co_await link->probes.ping(Deadline::after(runtime_.clock, kProbeTime))).ok();
        ++link->probes_done;
        link->probed.notify_all();
    }
    co_return link->answered;
}

Task<bool> StoreLinks::owns(cluster::NodeId node, std::string segment) {
    const Result<Gate::Pass> pass = gate_.enter();
    const std::shared_ptr<Link> link = pass ? link_to(node) : nullptr;
    if (!link) co_return false;
    // A store may try ZooKeeper for two seconds before it asks its bookies.
    const auto length =
        co_await link->probes.length(std::move(segment), Deadline::after(runtime_.clock, 3 * kProbeTime));
    co_return length.ok() || length.error().is(ErrorCode::kNotFound);
}

std::shared_ptr<StoreLinks::Link> StoreLinks::link_to(cluster::NodeId node) {
    const cluster::Member* const store = view_.state().member(node);
    if (store == nullptr || !store->data) return nullptr;
    std::shared_ptr<Link>& link = links_[store->stat.created];
    if (link) return link;
    const auto report = [&view = view_, node](std::string finding) {
        view.strangers().note(node, cluster::Strangers::Port::kStore, std::move(finding));
    };
    link = std::make_shared<Link>(runtime_, *store, token_, segments::WantedStore{view_.name_of(node), report});
    return link;
}

// A frozen store resets no connection. Closing its link sends the waiting calls on to its successor.
Task<void> StoreLinks::close_stale_links() {
    while (!gate_.closed()) {
        std::erase_if(links_, [this](const auto& entry) {
            const std::shared_ptr<Link> link = entry.second;
            const cluster::Member* const store = view_.state().member(link->node);
            if (store != nullptr && store->stat.created == entry.first) return false;
            gate_.spawn(runtime_.executor, [link]() -> Task<void> {
                co_await link->calls.close();
                co_await link->probes.close();
            });
            return true;
        });
        co_await view_.wait();
    }
}

Task<void> StoreLinks::close() {
    gate_.shut();
    view_.wake();
    for (const auto& [registration, link] : links_) {
        co_await link->calls.close();
        co_await link->probes.close();
    }
    co_await gate_.close();
}

}  // namespace millrace::controller
