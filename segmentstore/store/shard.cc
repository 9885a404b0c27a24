// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/shard.h"

#include <algorithm>
#include <utility>

#include "common/limits/limits.h"
#include "common/telemetry/log.h"

namespace millrace::segmentstore {

namespace {

BufferPoolOptions pool_options(std::size_t loops) {
    constexpr std::size_t kLeastIdleBytes = 4 * 1024 * 1024;
    BufferPoolOptions options;
    options.idle_bytes_max = std::max(kLeastIdleBytes, options.idle_bytes_max / loops);
    return options;
}

// Connections queue replies, and containers reserve memory for the data that they read back. So half of the limit goes
// to all loops, and half to those with containers.
std::size_t unsent_share(const ShardCommons& commons, std::size_t loop) {
    constexpr std::size_t kLeastBytes = 4 * 1024 * 1024;
    const std::size_t all = commons.options.unsent_bytes_max;
    if (commons.loops == 1) return all;
    return std::max(kLeastBytes,
                    all / 2 / commons.loops + (loop < commons.container_loops ? all / 2 / commons.container_loops : 0));
}

}  // namespace

Shard::Shard(Runtime runtime, ShardCommons& commons, std::size_t loop)
    : commons_{commons},
      connections_{.received = commons.received,
                   .pool = BufferPool{pool_options(commons.loops)},
                   .counters = {},
                   .queued_bytes_max = unsent_share(commons, loop),
                   .reserved_bytes = 0,
                   .queued_less = {}},
      bad_peers_{runtime.clock},
      credits_{commons.options.admitted_bytes_max},
      cache_{commons.options.cache_bytes / commons.container_loops},
      containers_{commons.options.containers},
      throttle_{runtime.clock, containers_, credits_, commons.with_journal},
      shared_{runtime,
              containers_,
              credits_,
              throttle_,
              commons.metrics,
              [this](const std::string& peer, const Error& reason) { report_bad_peer(peer, reason); },
              [this](const Error& reason) {
                  commons_.metrics.errors.count(reason.code());
                  MR_LOG_ERROR("committed bytes cannot be read", {"error", reason.to_string()});
              }} {
    const SegmentStoreOptions& options = commons.options;
    shared_.connections = &connections_;
    shared_.send_queue_bytes = options.send_queue_bytes;
    shared_.first_frame_limit = options.first_frame_limit;
    shared_.incomplete_limit = options.incomplete_limit;
    shared_.stall_limit = options.stall_limit;
    shared_.tokens = options.tokens.get();
    shared_.is_node = options.is_node;
    shared_.tenants = options.limits != nullptr ? &options.limits->tenants() : nullptr;
    shared_.store = commons.sessions;
    shared_.waiting_reads_max /= commons.container_loops;
    shared_.loops = commons.loops;
    if (commons.container_loops > 1)
        credits_.share(commons.admitted_bytes, options.admitted_bytes_max / 4 / commons.container_loops);
}

Shard::~Shard() { MR_CHECK(sessions_.empty()); }

void Shard::report_bad_peer(const std::string& peer, const Error& reason) {
    commons_.metrics.protocol_errors.add();
    commons_.metrics.errors.count(reason.code());
    if (const auto dropped = bad_peers_.line()) {
        MR_LOG_WARN("connection closed because of its peer", {"peer", peer}, {"reason", reason.to_string()},
                    {"lines_dropped", *dropped});
    }
}

void Shard::connect(std::deque<Shard>& shards) {
    shared_.routes.assign(commons_.container_loops, nullptr);
    for (std::size_t loop = 0; loop < commons_.container_loops; ++loop) {
        if (&shards[loop] != this) shared_.routes[loop] = &routes_.emplace_back(shared_, shards[loop].shared_);
    }
}

void Shard::make_host(log::Logs& logs, storage::ObjectStorage& storage, ContainerHost::Options host_options,
                      ContainerHost::Events events) {
    const SegmentStoreOptions& options = commons_.options;
    if (options.table_engine) {
        host_options.tables = &tables_.emplace(tables::Shared{
            .runtime = runtime(),
            .engine = *options.table_engine,
            .credits = credits_,
            .directory = options.data_directory + "/tables",
            // With this interval, most changes are truncated before their window moves to long-term storage.
            .checkpoint_bytes = host_options.tiering.window_bytes / 2,
            .checkpoint_age = options.tiering_age_max,
            .hot_bytes_limit = options.table_hot_bytes,
            .hot_bytes_share = options.table_hot_bytes / options.containers / 4,
            .all_hot_bytes = commons_.table_hot_bytes,
        });
    }
    events.closed = [this](const container::Container& closed) {
        for (Handler* const handler : shared_.handlers) handler->forget(closed);
    };
    host_ = std::make_unique<ContainerHost>(
        ContainerHost::Parts{runtime(), logs, storage, credits_, cache_, containers_, commons_.metrics},
        std::move(host_options), std::move(events));
}

void Shard::start_session(std::unique_ptr<ByteStream> stream, UniqueFunction<void()> ended) {
    sessions_.push_back(std::make_unique<Session>(shared_, std::move(stream)));
    session_gate_.spawn(runtime().executor,
                        [this, place = std::prev(sessions_.end()), ended = std::move(ended)]() mutable -> Task<void> {
                            co_await (*place)->run();
                            sessions_.erase(place);
                            ended();
                        });
}

void Shard::set_cache_budget(std::size_t bytes) {
    const bool shrinks = bytes < cache_.budget();
    cache_.set_budget(bytes);
    if (shrinks && cache_.bytes() > bytes / 4)
        containers_.for_each([](container::Container& one) { one.review_tiering(); });
}

Shard::Report Shard::report() const {
    Report report;
    containers_.for_each([&report](const container::Container& one) {
        report.is_full = report.is_full || one.full();
        if (report.storage_trouble.empty()) report.storage_trouble = one.tiering_trouble();
        report.segments += one.counts().segments;
    });
    if (host_) report.halted = host_->halted();
    report.cache_bytes = cache_.bytes();
    report.admitted_bytes = credits_.taken();
    report.idle_buffer_bytes = connections_.pool.stats().idle_bytes;
    report.connections = connections_.counters;
    return report;
}

void Shard::stop_intake() {
    for (const auto& session : sessions_) session->stop_intake();
}

void Shard::disconnect_clients() {
    for (const auto& session : sessions_) session->end_after_drain();
}

Task<void> Shard::close_containers() {
    if (host_) co_await host_->close();
}

Task<void> Shard::close_sessions() { return session_gate_.close(); }

}  // namespace millrace::segmentstore
