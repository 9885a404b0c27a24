// SPDX-License-Identifier: Apache-2.0
#include "server/node/cluster_node.h"

#include <algorithm>
#include <utility>

#include "common/base/error_reasons.h"
#include "common/base/text.h"
#include "common/base/transient.h"
#include "common/cluster/levels.h"
#include "common/cluster/status.h"
#include "common/limits/limits.h"
#include "common/limits/stored_bytes.h"
#include "common/telemetry/log.h"
#include "controller/transactions/calls.h"
#include "server/node/disk_guard.h"
#include "server/node/survey_pace.h"

namespace millrace::server {

using cluster::NodeState;

namespace {

constexpr const char* kWayOutOfDoubt =
    "a log waits for bookies whose disks were copied after a crash, rolled back or damaged. Start the nodes on their "
    "newest disks. If these are the newest, run 'millrace cluster trust-disks', which accepts the loss of the events "
    "that they lack";

// 0 below 256 containers, and 4 from 1,024 on.
std::uint32_t size_class(std::uint32_t containers) { return std::min(containers / 256, 4u); }

}  // namespace

ClusterNode::ClusterNode(Runtime runtime, metadata::KeptSessions& sessions, rpc::Rpc& rpc, ClusterNodeOptions options)
    : runtime_{runtime},
      sessions_{sessions},
      options_{std::move(options)},
      view_{runtime, sessions, options_.containers, options_.cluster},
      rpc_{rpc, view_, transaction_hold_, options_.id, options_.advertise, options_.advertise_inside} {
    registration_.id = options_.id;
    registration_.place = options_.place;
    registration_.report.software = options_.software;
    registration_.report.zone = options_.zone;
}

Task<Result<void>> ClusterNode::start_store(segmentstore::ClusterStoreOptions options, NodeBookieOptions bookie) {
    options.store.containers = options_.containers;
    options.store.name = view_.name_of(options_.id);
    bookie.store.password = options.records.password;
    bookie.store.erase_every = options.logs.erase_every = options.store.erase_every();
    bookie.store.loops = options.store.loops;
    bookie.collector.cluster = options.logs.cluster;
    bookie.collector.logs = options_.containers;
    bookie_.emplace(runtime_, sessions_, view_, options_.id, options_.advertise_inside, std::move(bookie));
    options.store.level = [this] { return view_.state().settings.level; };
    options.logs.accepted_loss = &bookie_->loss();
    options.store.ask_coordinator = std::bind_front(&ClusterNode::ask_coordinator, this);
    options.store.logs_lack_room = [this] { return bookie_->lacks_room(); };
    if (options.store.limits != nullptr) {
        options.store.limits->stored_bytes().share_through(
            [this](std::string request) { return load_sender_.share_usage(std::move(request)); });
    }
    store_.emplace(runtime_, sessions_, view_, bookie_->bookies(), options_.id);
    MR_CO_TRY_VOID(co_await store_->start(std::move(options)));
    const std::uint16_t port = store_->store().local().port;
    registration_.data = Endpoint{options_.advertise, port};
    registration_.data_inside = {options_.advertise_inside, port};
    load_reporter_.emplace(
        runtime_, store_->store(), [this](cluster::LoadReport report) { load_sender_.send(std::move(report)); },
        &view_.state());
    co_return ok();
}

Task<Result<void>> ClusterNode::start_controller(controller::ControllerOptions options) {
    controller_options_ = std::move(options);
    controller_options_.advertise = {options_.advertise, 0};
    controller_options_.containers = options_.containers;
    controller_options_.cluster = {&view_, options_.id, options_.times};
    MR_CO_TRY_VOID(co_await open_controller());
    // A port that the system chose stays the same in later sessions.
    controller_options_.listen.port = controller_->local().port;
    registration_.controller = Endpoint{options_.advertise, controller_->local().port};
    co_return ok();
}

Task<Result<void>> ClusterNode::open_controller() {
    while (!ending_) {
        if (view_.is_current()) {
            controller_session_ = view_.session();
            controller_evictions_ = membership_ ? membership_->evictions() : 0;
            auto started =
                co_await controller::Controller::start(runtime_, rpc_, *controller_session_, controller_options_);
            if (started) {
                controller_ = std::move(*started);
                co_return ok();
            }
            const Error& error = started.error();
            if (!is_transient(error)) co_return error;
            MR_LOG_WARN("the controller cannot start yet", {"reason", error.to_string()});
        }
        co_await view_.wait();
    }
    co_return aborted_.value_or(Error{ErrorCode::kClosed, "the node stops"});
}

// The other controllers have taken over its streams and workflows.
bool ClusterNode::controller_is_stale() const {
    return view_.session() != controller_session_ || (membership_ && membership_->evictions() != controller_evictions_);
}

Task<void> ClusterNode::close_controller() {
    if (!controller_) co_return;
    transaction_hold_.release();
    // Calls on an expired session cannot succeed, so give them only enough time to return their errors.
    const bool is_over = controller_session_->state() == metadata::SessionState::kExpired || controller_is_stale();
    co_await controller_->close(Deadline::after(runtime_.clock, is_over ? cluster::View::kTick : options_.stop_grace));
    controller_.reset();
}

Task<Result<void>> ClusterNode::run(std::function<void()> ready) {
    membership_.emplace(runtime_, view_, registration_);
    gate_.spawn(runtime_.executor, [this, ready] { return follow_cluster(ready); });
    Result<void> result = ok();
    while (!ending_ && result) {
        // This node may have been cut off while the others finished an upgrade.
        if (const std::uint32_t level = view_.state().settings.level; level > kNewestLevel) {
            result = cluster::check_level(level, "the cluster");
            break;
        }
        // Restart the controller with each new registration, so that it keeps no stale state. A store runs on.
        if (controller_ && view_.is_current() && controller_is_stale()) {
            co_await close_controller();
            result = co_await open_controller();
        } else {
            co_await view_.wait();
        }
    }
    end();
    if (aborted_) co_return *aborted_;
    co_await leave();
    if (disk_failed()) co_return Error{ErrorCode::kIo, "the journal failed: " + bookie_->failure()->detail()};
    co_return result;
}

Task<void> ClusterNode::leave() {
    Deadline deadline = Deadline::never();
    const auto limit_time = [&](std::chrono::nanoseconds time) {
        deadline = Deadline{std::min(deadline.when(), runtime_.clock.now() + time)};
        urgent_from_ = Deadline{std::min(urgent_from_.when(), runtime_.clock.now() + time / 2)};
    };
    limit_time(options_.leave_time);
    const std::set<ContainerId> served = registration_.containers.serving;
    while (!aborted_ && awaits_successors(served) && !deadline.passed(runtime_.clock)) {
        // The successors may need this bookie, and only a restart brings it back. It can also fail during the wait.
        if (disk_failed() || (bookie_ && bookie_->cannot_start())) limit_time(kLeaveTimeAfterFailure);
        co_await view_.wait();
    }
    if (bookie_) co_await bookie_->released();
    const bool has_moved = std::ranges::any_of(served, [this](ContainerId container) {
        return view_.state().map.assigned[container.number()] != options_.id;
    });
    if (has_moved && !deadline.passed(runtime_.clock)) co_await sleep_for(runtime_.clock, kLinger);
}

void ClusterNode::end() {
    ending_ = true;
    view_.wake();
}

void ClusterNode::abort(Error error) {
    aborted_ = std::move(error);
    end();
}

Task<void> ClusterNode::follow_cluster(std::function<void()> ready) {
    const Deadline max_wait = Deadline::after(runtime_.clock, kOpeningTimeout);
    SurveyPace pace{size_class(options_.containers)};
    while (!gate_.closed()) {
        const bool surveys = pace.is_due(view_.wakes());
        if (store_) {
            follow_store();
            if (surveys) survey_store();
        } else {
            registration_.report.troubles = {{"addresses", view_.strangers().trouble()}};
        }
        registration_.report.roll_call = view_.state().settings.roll_call;
        registration_.suspects = peer_watch_.follow();
        transaction_hold_.follow();
        follow_chores();
        if (ending_) {
            registration_.state = NodeState::kLeaving;
            // The controller does not start again. If this node stayed the leader, nobody would choose its successors.
            if (store_ && (!controller_ || controller_is_stale())) registration_.controller.reset();
        } else if (registration_.state != NodeState::kServing && view_.is_registered_here(options_.id) &&
                   (has_its_containers() || max_wait.passed(runtime_.clock))) {
            registration_.state = NodeState::kServing;
        }
        membership_->update(registration_);
        if (ready && registration_.state == NodeState::kServing && membership_->is_published()) {
            std::exchange(ready, nullptr)();
        }
        if (surveys) update_metrics();
        co_await wait_for_next_round();
    }
}

// A round looks at every container. So a node with hundreds of them rests after each round, which lets one round handle
// many changes, and skips up to three ticks while nothing changes.
Task<void> ClusterNode::wait_for_next_round() {
    const std::uint32_t size = size_class(options_.containers);
    const std::uint64_t seen = view_.wakes();
    if (size == 0) co_return co_await view_.wait();
    co_await sleep_for(runtime_.clock, size * std::chrono::milliseconds{5});
    for (std::uint32_t ticks = 0; ticks < size && view_.wakes() == seen; ++ticks) co_await view_.wait();
}

Task<Result<std::vector<bool>>> ClusterNode::ask_coordinator(StreamName stream, std::vector<std::string> segments) {
    if (controller_) co_return co_await controller_->allow_segments(std::move(stream), std::move(segments));
    if (auto answer = co_await controller::transactions::ask_holder(holders_, std::move(stream), std::move(segments)))
        co_return std::move(*answer);
    co_return Error{ErrorCode::kUnavailable, "the stream's controller does not answer"};
}

void ClusterNode::follow_store() {
    // The other bookies still make a quorum, so the node can pass its containers on before it ends.
    if (disk_failed() && !ending_) end();
    // A call from before this start does not count, because the operator could not know this node's doubt then.
    if (const cluster::Settings& settings = view_.state().settings; settings.level != 0 && options_.disk != nullptr) {
        if (trust_calls_.value_or(settings.trust_calls) != settings.trust_calls) options_.disk->trust();
        trust_calls_ = settings.trust_calls;
    }
    // If this node has lost the other bookies, their nodes have probably lost this one. Takeovers must not wait for it.
    registration_.report.bookie = bookie_->follow(ending_ || store_->has_lost_bookies());
    registration_.containers = store_->follow_map(ending_, urgent_from_.passed(runtime_.clock));
}

void ClusterNode::survey_store() {
    cluster::NodeReport& report = registration_.report;
    report.logs_on_built_in = store_->logs().logs_on(is_built_in);
    report.logs_on_bookkeeper = store_->logs().logs_on(std::not_fn(is_built_in));
    report.unspread = store_->logs().unspread();
    report.troubles = store_troubles();
    std::erase_if(report.troubles, [](const cluster::Trouble& trouble) { return trouble.sentence.empty(); });
}

void ClusterNode::follow_chores() {
    const cluster::Settings& settings = view_.state().settings;
    if (settings.level == 0) return;
    if (!std::exchange(knows_chores_, true)) chores_.skip(settings.chores);
    chores_.follow(settings.chores);
    registration_.report.chores = chores_.reports();
}

cluster::ChoreStep ClusterNode::begin_chore(cluster::Chore chore) {
    if (!store_) return [](cluster::ChoreReport&) -> Task<bool> { co_return true; };
    const auto sweep = chore == cluster::Chore::kSweep ? bookie_->sweep() : [] { return std::string{}; };
    return [this, chore, sweep, step = store_->store().begin_chore(chore)](cluster::ChoreReport& report) -> Task<bool> {
        const std::string obstacle = sweep();
        if (!co_await step(report)) co_return false;
        if (!obstacle.empty()) {
            report.obstacle = obstacle;
            co_return false;
        }
        // One node is enough to copy the metadata, and a flush is not complete without container 0.
        if (chore != cluster::Chore::kFlush || !report.containers.contains(ContainerId{0}) || !options_.save_metadata)
            co_return true;
        const Result<void> saved = co_await options_.save_metadata();
        if (saved) co_return true;
        report.obstacle = "the metadata is not saved yet: " + saved.error().detail();
        co_await view_.wait();
        co_return false;
    };
}

std::vector<cluster::Trouble> ClusterNode::store_troubles() const {
    std::vector<cluster::Trouble> troubles;
    if (options_.disk != nullptr) troubles = options_.disk->troubles();
    const std::string storage = store_->storage_trouble();
    const bool cannot_heal = registration_.containers.under_replicated > 0 && !storage.empty();
    const std::string logs = store_->store().journal_trouble();
    const bool waits_in_doubt = logs.find(kMayHaveLostEntries) != std::string::npos;
    troubles.insert(troubles.end(),
                    {{"damage", store_->store().halted()},
                     {"logs", logs},
                     {"loss", bookie_->loss().trouble()},
                     {"doubt", waits_in_doubt ? kWayOutOfDoubt : ""},
                     {"addresses", view_.strangers().trouble()},
                     {"bookie", bookie_->trouble()},
                     {"long-term storage", storage},
                     {"unreadable objects", store_->store().refusals()},
                     {"copies", cannot_heal ? "missing replicas return only when long-term storage works again" : ""}});
    return troubles;
}

bool ClusterNode::has_its_containers() const {
    const cluster::ClusterState& state = view_.state();
    // The leader assigns the first containers in the same write that first lists the node.
    if (state.leader() != cluster::kNoNode && !state.map.known.contains(options_.id)) return false;
    for (std::uint32_t number = 0; number < state.containers(); ++number) {
        const bool is_served = registration_.containers.serving.contains(ContainerId{number});
        if (state.map.assigned[number] == options_.id && !is_served) return false;
    }
    return true;
}

bool ClusterNode::awaits_successors(const std::set<ContainerId>& served) const {
    const cluster::ClusterState& state = view_.state();
    const bool has_containers =
        std::ranges::count(state.map.assigned, options_.id) > 0 ||
        std::ranges::any_of(served, [&state](ContainerId container) { return !state.is_in_place(container); });
    const bool has_successor = std::ranges::any_of(
        state.members, [this](const auto& one) { return one.first != options_.id && one.second.takes_containers(); });
    return has_containers && has_successor && state.leader() != cluster::kNoNode &&
           view_.is_registered_here(options_.id);
}

Task<void> ClusterNode::close() {
    gate_.shut();
    view_.wake();
    co_await gate_.close();
    peer_watch_.stop();
    if (load_reporter_) co_await load_reporter_->close();
    co_await load_sender_.close();
    co_await holders_.close();
    co_await close_controller();
    // A store on a hanging file system never closes. It must not stay the leader meanwhile.
    if (membership_) membership_->withdraw();
    if (store_) co_await store_->close();
    if (options_.disk != nullptr && bookie_ && bookie_->store() != nullptr) {
        co_await bookie_->store()->close();
        co_await options_.disk->record_stop();
    }
    if (options_.store_closed) co_await options_.store_closed();
    // This also aborts calls of the membership and the view to an unresponsive ZooKeeper.
    co_await sessions_.close();
    co_await peer_watch_.close();
    co_await chores_.close();
    if (bookie_) co_await bookie_->close();
    if (membership_) co_await membership_->close();
    co_await view_.close();
}

void ClusterNode::update_metrics() {
    const cluster::ClusterState& state = view_.state();
    std::uint32_t unserved = 0;
    for (std::uint32_t number = 0; number < state.containers(); ++number)
        unserved += state.server(ContainerId{number}) == nullptr;
    metrics_.nodes.set(static_cast<double>(view_.state().members.size()));
    metrics_.leader.set(view_.is_registered_here(options_.id) && state.leader() == options_.id ? 1 : 0);
    metrics_.served.set(static_cast<double>(registration_.containers.serving.size()));
    metrics_.unserved.set(unserved);
    metrics_.under_replicated.set(registration_.containers.under_replicated);
    metrics_.unspread.set(registration_.report.unspread);
    metrics_.logs_on_built_in.set(registration_.report.logs_on_built_in);
    metrics_.logs_on_bookkeeper.set(registration_.report.logs_on_bookkeeper);
}

void ClusterNode::report(telemetry::Health& health) const {
    const auto containers = [](std::uint32_t count, const std::string& what) {
        return count == 0 ? "" : what + " " + counted(count, "container");
    };
    const std::string away = view_.trouble();
    health.degraded("ZooKeeper", away.empty()
                                     ? ""
                                     : away +
                                           "; running writers and readers continue, but new ones cannot start, "
                                           "streams cannot change, and no node can take over");
    if (controller_) health.degraded("retention", controller_->retention_trouble());
    health.degraded("node", membership_ ? membership_->conflict() : "");
    const cluster::Status status = cluster::status_of(view_.state());
    const std::string lack =
        status.leader == cluster::kNoNode ? "no controller runs" : containers(status.unserved(), "no node serves");
    health.degraded("cluster", view_.is_registered_here(options_.id) ? lack : "");
    if (!registration_.data) return health.degraded("addresses", view_.strangers().trouble());
    // The registration leaves this out, because the cluster can still lose a node.
    health.degraded("compaction in long-term storage", store_->store().compaction_trouble());
    health.warning("unknown objects", store_->store().unknown_objects());
    health.warning("scrub", store_->store().scrub_stall());
    for (cluster::Trouble& trouble : store_troubles()) {
        // The status has a count for this, so the registration leaves it out.
        if (trouble.part == "copies" && trouble.sentence.empty()) {
            trouble.sentence =
                containers(registration_.containers.under_replicated, "too few bookies hold the newest events of");
        }
        health.degraded(trouble.part, std::move(trouble.sentence));
    }
}

}  // namespace millrace::server
