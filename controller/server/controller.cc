// SPDX-License-Identifier: Apache-2.0
#include "controller/server/controller.h"

#include "common/cluster/levels.h"
#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "common/telemetry/log.h"
#include "controller/bookmarks/bookmarks.h"
#include "controller/cluster/changes.h"
#include "controller/cluster/cluster_changes.h"
#include "controller/cluster/cluster_topology.h"
#include "controller/cluster/leader.h"
#include "controller/retention/hold.h"
#include "controller/retention/retention.h"
#include "controller/scaling/scaler.h"
#include "controller/schemas/registry.h"
#include "controller/segments/wire_segments.h"
#include "controller/server/backup_age.h"
#include "controller/server/cluster_share.h"
#include "controller/server/moments.h"
#include "controller/server/node_facts.h"
#include "controller/server/overview.h"
#include "controller/service/handlers.h"
#include "controller/service/table_service.h"
#include "controller/time/mark_log.h"
#include "controller/time/watermarks.h"
#include "controller/transactions/calls.h"
#include "controller/users/user_service.h"
#include "controller/workers/workers.h"
#include "controller/workflow/tidying.h"
#include "proto/controller/typed_calls.h"
#include "proto/records/cluster.pb.h"
#include "proto/records/overview.pb.h"

namespace millrace::controller {

namespace {

constexpr Feature kBackupAge{7};

constexpr std::chrono::seconds kForwardTime{3};

struct Stores {
    std::unique_ptr<segments::Segments> segments;
    std::unique_ptr<service::Topology> topology;
};

Stores reach_stores(Runtime runtime, const ControllerOptions& options, metadata::SessionId session) {
    if (options.cluster) {
        auto links = std::make_unique<StoreLinks>(runtime, *options.cluster->view, session, options.node_token);
        auto topology = std::make_unique<ClusterTopology>(runtime.clock, *options.cluster->view, *links);
        return {std::move(links), std::move(topology)};
    }
    const Endpoint& inside = options.segment_store_internal;
    return {std::make_unique<segments::WireSegments>(runtime, inside.host.empty() ? options.segment_store : inside,
                                                     options.node_token),
            std::make_unique<service::SingleServer>(options.advertise, options.segment_store, options.containers)};
}

std::unique_ptr<workflow::Share> share_of(Runtime runtime, rpc::Rpc& rpc, metadata::MetadataStore& session,
                                          const ControllerOptions& options) {
    if (!options.cluster) return std::make_unique<workflow::Share>();
    return std::make_unique<ClusterShare>(runtime.clock, rpc, *options.cluster->view, session, options.cluster->node);
}

std::unique_ptr<store::ChangeFeed> feed_of(Clock& clock, rpc::Rpc& rpc, const store::ChangeLog& log,
                                           const ControllerOptions& options, ClusterChanges::Lag lag) {
    if (!options.cluster) return std::make_unique<store::OwnChanges>(clock, log);
    return std::make_unique<ClusterChanges>(clock, rpc, *options.cluster->view, lag);
}

users::UserService::Cluster cluster_of_users(const std::optional<ClusterRole>& role) {
    if (!role) return {};
    return {[role] { return role->view->state().leader() == role->node; }, role->times.session_timeout};
}

class Server final : public Controller {
public:
    Server(Runtime runtime, rpc::Rpc& rpc, metadata::MetadataStore& metadata, ControllerOptions options)
        : runtime_{runtime},
          options_{std::move(options)},
          metadata_{metadata},
          store_{change_log_, runtime.clock, [this] { return level(); }},
          stores_{reach_stores(runtime, options_, metadata.session())},
          engine_{runtime, store_, *stores_.segments, options_.epochs_before_head},
          share_{share_of(runtime, rpc, metadata, options_)},
          retention_feed_{feed_of(runtime.clock, rpc, change_log_, options_, ClusterChanges::Lag::kNone)},
          transactions_feed_{feed_of(runtime.clock, rpc, change_log_, options_, ClusterChanges::Lag::kAllowed)},
          facts_{runtime, rpc, *retention_segments_, options_},
          retention_{runtime, store_, *retention_segments_, engine_, *share_, *retention_feed_, options_.containers},
          scaler_{runtime, store_, engine_, options_.scaling, options_.containers, options_.pauses_merges},
          watermarks_{runtime, store_,
                      [this] { return reach_stores(runtime_, options_, metadata_.session()).segments; }, *share_},
          service_{runtime, store_, *stores_.segments, engine_, *stores_.topology},
          transactions_{runtime,
                        store_,
                        engine_,
                        {runtime.clock, store_, *stores_.segments, transactions::note_time_with(service_)},
                        {runtime.clock, rpc, options_.cluster.value_or(ClusterRole{}).view,
                         options_.cluster.value_or(ClusterRole{}).node}},
          moments_{runtime, rpc, metadata, change_log_, reach_stores(runtime, options_, metadata.session()).segments,
                   options_} {}

    Task<Result<void>> start(rpc::Rpc& rpc) {
        engine_.shedding().set_truncate_marks(std::bind_front(time::truncate_marks, std::ref(store_),
                                                              std::ref(*stores_.segments), std::ref(runtime_.clock)));
        tables_.scope_deletion().set_remove_bookmarks(std::bind_front(&bookmarks::Bookmarks::remove_all, &bookmarks_));
        retention_.ask_through(facts_);
        if (options_.drop_groups) {
            tables_.scope_deletion().set_drop_groups(options_.drop_groups);
            service_.set_remove_scope(
                std::bind_front(&tables::ScopeDeletion::remove_if_empty, &tables_.scope_deletion()));
        }
        Result<void> opened = co_await moments_.enlist();
        if (opened) opened = co_await store_.open();
        if (opened) opened = co_await hold_.read();
        if (opened && !options_.cluster) opened = co_await resume();
        if (!opened) co_return std::move(opened).error().while_doing("starting the controller");
        std::map<std::string, rpc::Handler> handlers = service::handlers(service_);
        handlers.merge(service::handlers(tables_));
        const auto lease_max = std::chrono::floor<std::chrono::milliseconds>(options_.transaction_lease_max);
        handlers.merge(transactions::handlers(transactions_, lease_max));
        bookmarks_.serve(handlers);
        workers_->serve(handlers);
        MR_CO_TRY_VOID(co_await users_.start(handlers));
        proto::serve(handlers, proto::kSafeTimeMethod, [this, &rpc](records::SafeTime request) {
            return answer_safe_time(runtime_, rpc, other_controllers(), retention_.age_clock(), std::move(request));
        });
        proto::serve(handlers, proto::kResumeRetentionMethod, *this, &Server::resume_retention);
        proto::serve(handlers, proto::kTakeMomentMethod, moments_, &Moments::take);
        proto::serve(handlers, proto::kRecordWritesMethod, moments_, &Moments::record);
        proto::serve(handlers, proto::kDescribePartitionsMethod, facts_, &NodeFacts::answer);
        proto::serve(handlers, proto::kTicketMethod, *this, &Server::new_ticket);
        proto::serve(handlers, proto::kHistoryMethod, std::bind_front(stream_history, std::ref(store_)));
        // The messages of these calls have a version, which their own decoders check.
        const auto add = [&handlers](const proto::ControllerMethod& call, rpc::Handler handler) {
            handlers.emplace(call.path(), std::move(handler));
        };
        add(proto::kStatusMethod, [this](rpc::Request) { return status(); });
        add(proto::kAgeClockMethod,
            [this](rpc::Request call) { return answer_with(retention_.age_clock(), std::move(call.body)); });
        add(proto::kChangesMethod,
            [this](rpc::Request call) { return answer_changes(change_log_, std::move(call.body)); });
        add(proto::kChangeMethod, [this](rpc::Request call) { return change(std::move(call)); });
        add(proto::kReportLoadMethod, [this](rpc::Request call) { return take_report(std::move(call.body)); });
        add(proto::kHeatmapMethod, [this, &rpc](rpc::Request call) { return heatmap(rpc, std::move(call.body)); });
        add(proto::kRatesMethod, [this, &rpc](rpc::Request call) {
            return rates_.gather(runtime_, rpc, other_controllers(), scaler_.rates(), std::move(call.body));
        });
        for (const auto* call : {&proto::kReadSchemasMethod, &proto::kChangeSchemasMethod, &proto::kFindSchemasMethod})
            add(*call, [this, call](rpc::Request request) { return registry_.call(*call, std::move(request)); });
        add(proto::kShareUsageMethod, [this](rpc::Request call) { return share_usage(std::move(call.body)); });
        proto::add_dry_runs(handlers);
        // Checked with security off too, so that every test finds a handler without a row.
        for (const auto& entry : handlers) MR_CHECK(proto::find_method(entry.first) != nullptr);
        // Calls can arrive from here on. They run on this executor too, so the address that discovery returns is set
        // before any of them runs.
        Result<std::unique_ptr<rpc::Server>> server =
            co_await rpc.serve(options_.listen, std::move(handlers), service::otherwise());
        if (!server) co_return std::move(server).error();
        server_ = std::move(*server);
        Endpoint place = options_.advertise;
        if (place.host.empty()) place.host = server_->local().host;
        if (place.port == 0) place.port = server_->local().port;
        stores_.topology->set_own_address(place);
        start_duties();
        transactions_.start(*transactions_feed_);
        MR_LOG_INFO("controller serves", {"listen", server_->local().to_string()}, {"advertise", place.to_string()});
        co_return ok();
    }

    Endpoint local() const override { return server_->local(); }
    std::string retention_trouble() const override {
        if (hold_.is_held()) return retention::Hold::kReason;
        return retention_.spares_failovers() ? retention::Hold::kFailoverReason : "";
    }
    void report_load(const cluster::LoadReport& report) override {
        scaler_.report(report);
        retention_.report(report);
        if (leader_) leader_->report(report);
    }

    Task<Result<std::vector<bool>>> allow_segments(StreamName stream, std::vector<std::string> segments) override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        if (transactions::Router& router = transactions_.router(); !router.holds(stream)) {
            if (auto answer = co_await transactions::ask_holder(router, stream, segments)) co_return std::move(*answer);
        }
        const std::shared_ptr<transactions::Coordinator> coordinator = transactions_.of(stream);
        co_return co_await coordinator->allow_segments(std::move(segments));
    }

    Task<void> close(Deadline deadline) override {
        // Calls that wait for a workflow may run until the deadline. Unfinished workflows resume at the next start.
        gate_.spawn(runtime_.executor, [this, deadline]() -> Task<void> {
            while (!calls_ended_ && !deadline.passed(runtime_.clock)) {
                co_await ended_.wait_until(runtime_.clock, deadline.when());
            }
            engine_.stop();
            tables_.stop();
            if (calls_ended_) co_return;
            // A call may wait for a failover that only this node's next controller can decide.
            transactions_.stop();
            co_await stores_.segments->close();
        });
        workers_->stop();
        hold_.stop();
        backup_age_.stop();
        users_.stop();
        retention_.stop();
        scaler_.stop();
        stores_.topology->stop();
        co_await moments_.close();
        if (server_) co_await server_->close(deadline);
        calls_ended_ = true;
        ended_.notify_all();
        engine_.stop();
        transactions_.stop();
        tables_.stop();
        co_await stores_.segments->close();
        co_await facts_.close();
        co_await retention_segments_->close();
        co_await retention_feed_->close();
        co_await transactions_feed_->close();
        co_await transactions_.close();
        if (leader_) co_await leader_->close();
        co_await users_.close();
        co_await tidying_.close();
        co_await watermarks_.close();
        co_await scaler_.close();
        co_await retention_.close();
        co_await workers_->close();
        co_await tables_.close();
        co_await engine_.close();
        co_await gate_.close();
    }

private:
    std::uint32_t level() const {
        return options_.cluster ? options_.cluster->view->state().settings.level : kNewestLevel;
    }

    Task<Result<void>> resume() {
        MR_CO_TRY_VOID(co_await engine_.resume());
        co_return co_await tables_.resume();
    }

    void start_duties() {
        retention_.set_held(hold_.is_held());
        retention_.start(options_.retention_period);
        gate_.spawn(runtime_.executor, [this]() -> Task<void> {
            if (!hold_.is_held()) co_return;
            if (co_await hold_.wait()) retention_.set_held(false);
        });
        gate_.spawn(runtime_.executor, [this] { return backup_age_.run(); });
        watermarks_.start(options_.watermark_period);
        tidying_.start();
        if (!options_.cluster) return;
        const ClusterRole& role = *options_.cluster;
        leader_.emplace(runtime_, *role.view, metadata_, role.node, role.times,
                        Leader::Duties{.elected = [] {}, .adopt_workflows = [this] { return resume(); }});
    }

    Task<Result<records::ChangeFields>> new_ticket(records::NoFields) {
        MR_CO_TRY(const proto::Ticket ticket, co_await store_.new_ticket());
        records::ChangeFields reply;
        reply.set_ticket(ticket);
        co_return reply;
    }

    Task<Result<records::NoFields>> resume_retention(records::ChangeFields request) {
        if (request.dry_run()) co_return records::NoFields{};
        MR_CO_TRY_VOID(co_await hold_.release(request.ticket()));
        retention_.set_held(false);
        co_return records::NoFields{};
    }

    Task<Result<std::string>> status() {
        MR_CO_TRY(cluster::Status status, co_await stores_.topology->status());
        if (options_.chores != nullptr) {
            status.chores = options_.chores->requests();
            status.nodes.front().report.chores = options_.chores->reports();
        }
        co_return encode(status);
    }

    Task<Result<std::string>> change(rpc::Request call) {
        MR_CO_TRY(const cluster::Change asked, cluster::decode_change(call.body));
        MR_CO_TRY(const records::ClusterChange request, proto::parse_request(proto::kChangeMethod, call));
        if (asked.kind == cluster::Change::Kind::kNoteBackup) {
            if (!request.dry_run() && store_.allows(kBackupAge))
                MR_CO_TRY_VOID(co_await backup_age_.note(request.backup_ms(), request.ticket()));
            co_return co_await status();
        }
        const std::optional<cluster::Chore> chore = chore_of(asked);
        if (!chore || options_.chores == nullptr)
            co_return co_await change_cluster(runtime_.clock, options_.cluster.value_or(ClusterRole{}).view, asked,
                                              request.ticket(), request.dry_run());
        MR_CO_TRY(const bool is_repeat, proto::is_repeat(chore_tickets_, request.ticket()));
        if (is_repeat || request.dry_run()) co_return co_await status();
        proto::note_ticket(chore_tickets_, request.ticket());
        cluster::ByChore<std::uint64_t> requests = options_.chores->requests();
        ++requests[*chore];
        options_.chores->follow(requests);
        co_return co_await status();
    }

    Task<Result<std::string>> take_report(std::string body) {
        MR_CO_TRY(const cluster::LoadReport report, cluster::decode_load_report(body));
        report_load(report);
        co_return scaler_.is_idle() ? cluster::idle_reply() : std::string{};
    }

    Task<Result<std::string>> share_usage(std::string body) {
        if (!options_.share_usage) co_return Error{ErrorCode::kUnsupported, "this controller has no limits-file"};
        co_return options_.share_usage(body);
    }

    std::vector<Endpoint> other_controllers() const {
        std::vector<Endpoint> others;
        if (!options_.cluster) return others;
        for (const auto& [id, member] : options_.cluster->view->state().members) {
            if (member.controller && id != options_.cluster->node) others.push_back(controller_inside(member));
        }
        return others;
    }

    // Only the controller that gets a stream's load reports has its heatmap.
    Task<Result<std::string>> heatmap(rpc::Rpc& rpc, std::string body) {
        MR_CO_TRY(const cluster::HeatmapRequest request, cluster::decode_heatmap_request(body));
        const cluster::Member* const holder =
            options_.cluster && !request.forwarded
                ? holder_of(options_.cluster->view->state(), cluster::name_group_of(request.stream))
                : nullptr;
        if (holder == nullptr || holder->id == options_.cluster->node) {
            MR_CO_TRY(const cluster::Heatmap own, co_await scaler_.heatmap(request.stream));
            co_return encode(own);
        }
        const std::unique_ptr<rpc::Channel> channel = rpc.channel(controller_inside(*holder));
        Result<std::string> reply = co_await channel->call(std::string{proto::kHeatmapMethod},
                                                           encode(cluster::HeatmapRequest{request.stream, true}),
                                                           Deadline::after(runtime_.clock, kForwardTime));
        co_await channel->close();
        co_return reply;
    }

    Runtime runtime_;
    const ControllerOptions options_;
    metadata::MetadataStore& metadata_;
    store::ChangeLog change_log_{metadata_};  // every write below /controller must pass through it
    store::StreamStore store_;
    const Stores stores_;
    workflow::Engine engine_;
    const std::unique_ptr<workflow::Share> share_;
    const std::unique_ptr<store::ChangeFeed> retention_feed_;
    const std::unique_ptr<store::ChangeFeed> transactions_feed_;
    // Retention reads old events. On a shared connection, slow long-term storage would hold up commits and scales.
    const std::unique_ptr<segments::Segments> retention_segments_ =
        reach_stores(runtime_, options_, metadata_.session()).segments;
    NodeFacts facts_;
    retention::Retention retention_;
    retention::Hold hold_{change_log_, runtime_.clock};
    BackupAge backup_age_{change_log_, runtime_.clock};
    scaling::Scaler scaler_;
    RatesGatherer rates_;
    time::Watermarks watermarks_;
    service::Service service_;
    transactions::Transactions transactions_;
    Moments moments_;
    bookmarks::Bookmarks bookmarks_{runtime_, store_, transactions_};
    tables::TableService tables_{runtime_, change_log_, store_, *stores_.segments, engine_};
    const std::unique_ptr<workers::Workers> workers_ =
        workers::Workers::create(runtime_, store_, bookmarks_, tables_.lifecycle(), transactions_.router());
    workflow::Tidying tidying_{runtime_, store_, engine_.shedding(), *share_};
    schemas::Registry registry_{runtime_, change_log_};
    users::UserService users_{runtime_, change_log_, store_, options_.users, cluster_of_users(options_.cluster)};
    proto::Tickets chore_tickets_;  // of a standalone server, which also keeps the requests only in memory
    std::optional<Leader> leader_;
    std::unique_ptr<rpc::Server> server_;
    bool calls_ended_ = false;
    Signal ended_;
    Gate gate_;
};

}  // namespace

Task<Result<std::unique_ptr<Controller>>> Controller::start(Runtime runtime, rpc::Rpc& rpc,
                                                            metadata::MetadataStore& metadata,
                                                            ControllerOptions options) {
    auto server = std::make_unique<Server>(runtime, rpc, metadata, std::move(options));
    Result<void> started = co_await server->start(rpc);
    if (!started) {
        co_await server->close(Deadline::after(runtime.clock, std::chrono::seconds{1}));
        co_return std::move(started).error();
    }
    co_return std::unique_ptr<Controller>{std::move(server)};
}

}  // namespace millrace::controller
