// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/groups/group_world.h"

#include "common/model/routing_hash.h"
#include "common/telemetry/log.h"
#include "tests/endtoend/sim/sim_nodes.h"

namespace millrace::testing {

using namespace std::chrono_literals;

ClientProcess::ClientProcess(sim::World& world, SimServers& servers, const std::string& host)
    : node{world.add_node(host)},
      network{node.runtime().network, node.runtime().clock, world.fork_seed(), servers.shared_reply_faults()},
      rpc{world, node, servers.shared_rpc_faults()},
      core{with_network(node.runtime(), network),
           {node.runtime().executor, std::this_thread::get_id()},
           rpc,
           servers.controllers(),
           {.connect = 10s}} {}

namespace {

std::unique_ptr<SimServers> make_group_servers(sim::World& world, history::History& history, bool on_nodes, bool tables,
                                               bool topics) {
    if (on_nodes)
        return std::make_unique<SimNodes>(
            world,
            SimNodes::Options{.log = cluster::LogKind::kBuiltIn, .serves_kafka = topics, .serves_tables = tables});
    const std::uint64_t seed = world.seed();
    return std::make_unique<SimCluster>(
        world, SimCluster::Options{.one_machine = seed % 2 == 1, .seed = seed, .serves_tables = tables}, history);
}

}  // namespace

GroupWorld::GroupWorld(std::uint64_t seed, bool on_nodes, bool serves_tables, bool serves_topics)
    : world{seed},
      servers{make_group_servers(world, history, on_nodes, serves_tables, serves_topics)},
      operator_process{world, cluster, "operator"} {
    log_line::set_level(log_line::Level::kError);
    cluster.start();
    MR_CHECK(world.run_until([this] { return cluster.serving(); }, 1min));
    must(streams.create_scope(kGroup.scope));
}

GroupWorld::~GroupWorld() {
    world.heal();
    for (GroupApp& app : apps) leave(app);
    for (const auto& [stream, writer] : writers) world.run([&] { return writer->stop(); });
    world.run([this] { return operator_process.core.close(); });
    cluster.stop();
}

void GroupWorld::add_stream(const StreamName& stream, const StreamConfig& config) {
    must(streams.create_stream(stream, config));
    if (writers.contains(stream)) world.run([&] { return writers[stream]->stop(); });
    writers[stream] = must(client::WriterCore::open(operator_process.core, stream, {}));
}

Task<Result<void>> GroupWorld::write(StreamName stream, int keys) {
    client::WriterCore& writer = *writers.at(stream);
    for (int i = 0; i < keys; ++i) {
        const std::string key = stream.stream + std::to_string(i);
        const int number = ++sequences_[key];
        written.emplace(key, number);
        MR_CO_TRY_VOID(writer.write(routing_position(key), key + " " + std::to_string(number), {}));
    }
    co_return co_await writer.flush(writer.staging().begin_flush());
}

Task<Result<void>> GroupWorld::scale(StreamName stream, std::size_t first, std::size_t count, std::size_t parts) {
    auto& controller = operator_process.core.controller;
    MR_CO_TRY(const auto current, co_await controller.current_segments(stream, controller.normally()));
    first %= current.size();
    count = std::min(count, current.size() - first);
    std::vector<SegmentId> sealed;
    for (std::size_t i = 0; i < count; ++i) sealed.push_back(current[first + i].id);
    std::vector<KeyRange> ranges{{current[first].range.low, current[first + count - 1].range.high}};
    const double width = (ranges[0].high - ranges[0].low) / static_cast<double>(parts);
    while (ranges.size() < parts) {
        const double bound = ranges.back().low + width;
        ranges.push_back({bound, std::exchange(ranges.back().high, bound)});
    }
    co_return co_await streams.scale(stream, sealed, ranges);
}

GroupApp& GroupWorld::start_reader(GroupReaderOptions options) {
    GroupApp& app = apps.emplace_back(world, cluster, "reader" + std::to_string(apps.size()));
    app.session = &sessions.emplace_back();
    world.spawn_on(app.node, [this, &app, options]() -> Task<void> {
        const auto done = co_await read(app, options);
        if (!done) {
            app.session->lost = true;
            app.error = done.error();
        }
        if (app.member) co_await app.member->stop();
        co_await app.core.close();
        app.gone = true;
    });
    return app;
}

Task<Result<void>> GroupWorld::read(GroupApp& app, GroupReaderOptions options) {
    MR_CO_TRY(app.member, co_await client::group::Member::join(app.core, kGroup, std::move(options)));
    Clock& clock = app.core.runtime.clock;
    while (!app.killed && !app.wants_to_leave) {
        if (std::exchange(app.wants_commit, false)) {
            flush(app);
            const auto stored = co_await app.member->commit();
            if (stored) app.session->committed = app.session->flushed;
            continue;
        }
        const auto next = app.busy ? GroupReader::Next{} : app.member->inbox().poll(clock.uptime());
        if (!next) {
            flush(app);
        } else if (!next->ok()) {
            if (!next->error().is(ErrorCode::kTruncated)) co_return next->error();
            ++app.truncations;
        } else {
            take(app, **next);
            co_await sleep_for(clock, (*next)->outcome == GroupReader::Outcome::kEvent ? app.work : 50ms);
        }
    }
    if (app.killed) co_return ok();
    flush(app);
    co_return co_await app.member->leave();
}

void GroupWorld::take(GroupApp& app, const GroupReader::Next& next) {
    using Outcome = GroupReader::Outcome;
    Session& session = *app.session;
    app.at_end = next.outcome == Outcome::kEndOfStream;
    if (next.outcome == Outcome::kCheckpoint) session.checkpoints[next.checkpoint] = session.events.size();
    if (next.outcome == Outcome::kRejoined) {
        ++app.rejoins;
        session.lost = true;
        app.session = &sessions.emplace_back();
    }
    if (next.outcome != Outcome::kEvent) return;
    const std::string text{as_text(next.event.payload)};
    MR_CHECK(text.starts_with(next.stream->stream));
    const EventId event{text.substr(0, text.find(' ')), std::stoi(text.substr(text.find(' ')))};
    const EventId previous{event.first, event.second - 1};
    const bool follows = previous.second == 0 || flushed.contains(previous) ||
                         (delivered_.contains(previous) && delivered_[previous].session == &session);
    if (!follows && disorder_.empty()) disorder_ = "event " + text + " overtook its predecessor";
    if (delivered_.contains(event)) repeated_.push_back(delivered_[event]);
    delivered_[event] = {&session, session.events.size()};
    session.events.push_back(event);
}

void GroupWorld::flush(GroupApp& app) {
    Session& session = *app.session;
    while (session.flushed < session.events.size()) flushed.insert(session.events[session.flushed++]);
    app.member->inbox().settle();
}

void GroupWorld::kill(GroupApp& app) {
    app.killed = true;
    app.session->lost = true;
    app.node.kill();
}

void GroupWorld::leave(GroupApp& app) {
    app.wants_to_leave = true;
    MR_CHECK(world.run_until([&] { return app.gone; }, 10min));
}

void GroupWorld::start_over(std::set<EventId> already_read) {
    flushed = std::move(already_read);
    delivered_.clear();
}

std::string GroupWorld::violation() const {
    if (!disorder_.empty()) return disorder_;
    for (const auto& [session, index] : repeated_) {
        if (session->lost && index >= session->committed) continue;
        const auto& [key, number] = session->events[index];
        return "event " + key + " " + std::to_string(number) + " was repeated without need";
    }
    return {};
}

}  // namespace millrace::testing
