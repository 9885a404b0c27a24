// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/shard.h"

#include <algorithm>
#include <utility>

#include "common/limits/limits.h"
#include "common/telemetry/log.h"
#include "segmentstore/topics/cleaner_shared.h"

namespace millrace::segmentstore {

namespace {

// A cleaning of a compacted topic takes 32 bytes for each new key.
constexpr std::size_t kKeyMapBytesMin = 1024 * 1024;
constexpr std::size_t kKeyMapBytesMax = 128 * 1024 * 1024;
constexpr std::size_t kMarkBytesMin = 8 * 1024 * 1024;

BufferPoolOptions pool_options(std::size_t loops, std::size_t received_bytes_max) {
    constexpr std::size_t kLeastIdleBytes = 4 * 1024 * 1024;
    BufferPoolOptions options;
    options.idle_bytes_max =
        std::max(kLeastIdleBytes, std::min(options.idle_bytes_max, received_bytes_max / 16) / loops);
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

std::size_t key_map_bytes(const SegmentStoreOptions& options) {
    return std::clamp(options.cache_bytes / 8, kKeyMapBytesMin, kKeyMapBytesMax);
}

Shard::Shard(Runtime runtime, ShardCommons& commons, std::size_t loop)
    : runtime_{runtime},
      commons_{commons},
      connections_{.received = commons.received,
                   .pool = BufferPool{pool_options(commons.loops, commons.options.received_bytes_max)},
                   .counters = {},
                   .queued_bytes_max = unsent_share(commons, loop),
                   .reserved_bytes = 0,
                   .queued_less = {}},
      credits_{commons.options.admitted_bytes_max},
      cache_{commons.options.cache_bytes / commons.container_loops},
      containers_{commons.options.containers},
      pressure_{.runtime = runtime_,
                .containers = containers_,
                .credits = credits_,
                .throttle = {runtime_.clock, containers_, credits_, commons.with_journal},
                .metrics = commons.metrics,
                .connections = &connections_,
                .tenants = commons.options.limits != nullptr ? &commons.options.limits->tenants() : nullptr,
                .loops = commons.loops,
                .loop_of = commons.loop_of} {
    set_reports();
    cache_.pace().use_threads(runtime_.blocking);
    if (commons.container_loops > 1)
        credits_.share(commons.admitted_bytes, commons.options.admitted_bytes_max / 4 / commons.container_loops);
}

Shard::~Shard() { MR_CHECK(sessions_.empty()); }

void Shard::set_reports() {
    // Readers retry for as long as long-term storage is away.
    pressure_.report_bad_read = [this, lines = std::make_shared<RateLimit>(kPeerLogLimit)](const Error& reason) {
        metrics().errors.count(reason.code());
        if (const auto dropped = lines->line(runtime_.clock.now())) {
            MR_LOG_ERROR("committed bytes cannot be read", {"error", reason.to_string()}, {"lines_dropped", *dropped});
        }
    };
    pressure_.report_storage_away = [this, lines = std::make_shared<RateLimit>(kPeerLogLimit)](
                                        const std::string& segment, const Error& reason) {
        metrics().errors.count(reason.code());
        if (const auto dropped = lines->line(runtime_.clock.now())) {
            MR_LOG_WARN("a returning writer or a seek waits for long-term storage", {"segment", segment},
                        {"reason", reason.to_string()}, {"lines_dropped", *dropped});
        }
    };
}

void Shard::connect(std::deque<Shard>& shards) {
    for (std::size_t loop = 0; loop < commons_.container_loops; ++loop) {
        Shard& far = shards[loop];
        pressure_.routes.push_back(&far == this ? nullptr : std::make_unique<Route>(pressure_, far.pressure_));
    }
}

void Shard::report_bad_peer(const std::string& peer, const Error& reason) {
    commons_.metrics.protocol_errors.add();
    commons_.metrics.errors.count(reason.code());
    if (const auto dropped = bad_peers_.line(runtime_.clock.now())) {
        MR_LOG_WARN("connection closed because of its peer", {"peer", peer}, {"reason", reason.to_string()},
                    {"lines_dropped", *dropped});
    }
}

bool Shard::is_elsewhere(ContainerId id) const {
    // A new Rust writer panics on WrongHost, so the store sends it only when it knows that the container is elsewhere.
    if (commons_.with_journal || !host_ || !knows_its_containers_) return false;
    const ContainerHandle& here = containers_.find(id);
    return here ? here->stopped() : !containers_.is_opening(id) && !host_->status(id).halted;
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
            .purge_every = options.erase_every(),
            .is_only_owner = commons_.with_journal,
            .hot_bytes_limit = options.table_hot_bytes,
            .hot_bytes_share = options.table_hot_bytes / options.containers / 4,
            .all_hot_bytes = commons_.table_hot_bytes,
        });
    }
    topics::CleanerOptions cleaning{.erase_every = options.erase_every(), .turn = host_options.tiering.turn};
    cleaning.key_map_bytes = commons_.large_map.bytes();
    cleaning.marked_records_max = 8 * std::max(cleaning.key_map_bytes, kMarkBytesMin);
    if (commons_.container_loops > 1) {
        cleaning.key_map_bytes = std::max(cleaning.key_map_bytes / 4 / commons_.container_loops, kKeyMapBytesMin);
        cleaning.large_map = &commons_.large_map;
    }
    cleaners_.reset(new topics::CleanerShared{runtime(), credits_, cache_.pace(), cleaning});
    host_options.cleaners = cleaners_.get();
    events.changed = [this, changed = std::move(events.changed)](ContainerId id) {
        changed(id);
        if (const ContainerHandle serving = containers_.find(id)) {
            for (const auto& factory : factories_) factory->welcome(serving);
        }
    };
    events.closed = [this](const container::Container& closed) {
        for (const auto& factory : factories_) factory->forget(closed);
    };
    host_ = std::make_unique<ContainerHost>(
        ContainerHost::Parts{runtime(), logs, storage, credits_, cache_, containers_, commons_.metrics},
        std::move(host_options), std::move(events));
}

void Shard::start_session(std::size_t port, std::unique_ptr<ByteStream> stream, UniqueFunction<void()> ended) {
    sessions_.push_back(factories_[port]->make_session(std::move(stream)));
    session_gate_.spawn(runtime().executor,
                        [this, place = std::prev(sessions_.end()), ended = std::move(ended)]() mutable -> Task<void> {
                            co_await (*place)->run();
                            sessions_.erase(place);
                            ended();
                        });
}

bool Shard::evict_one() {
    for (std::size_t asked = 0; asked < factories_.size(); ++asked) {
        evicted_from_ = (evicted_from_ + 1) % factories_.size();
        if (factories_[evicted_from_]->evict_one()) return true;
    }
    return false;
}

void Shard::redirect_writers(ContainerId container) {
    for (const auto& factory : factories_) factory->redirect_writers(container);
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
        if (report.compaction_trouble.empty()) report.compaction_trouble = one.compaction_trouble();
        if (report.scrub_stall.empty()) report.scrub_stall = one.scrubber().stall();
        report.unknown_objects += one.storage_check().lasting_unknown().size();
        report.segments += one.counts().segments;
    });
    if (host_) report.halted = host_->halted();
    if (host_) report.refusals = host_->refusals();
    if (host_ && report.compaction_trouble.empty()) report.compaction_trouble = host_->cleaner_trouble();
    report.untiered_bytes = pace_.untiered_bytes();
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

Task<void> Shard::close_sessions() {
    co_await session_gate_.close();
    for (const auto& factory : factories_) co_await factory->close();
}

}  // namespace millrace::segmentstore
