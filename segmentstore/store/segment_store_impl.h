// SPDX-License-Identifier: Apache-2.0
//
// Implements SegmentStore: owns the logs, the long-term storage, the listeners, and one Shard for each event loop.
// Thread rule: the main loop.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "common/telemetry/rate_limit.h"
#include "segmentstore/log/journal/journal.h"
#include "segmentstore/store/backlog_trend.h"
#include "segmentstore/store/cache_shares.h"
#include "segmentstore/store/far_logs.h"
#include "segmentstore/store/far_statuses.h"
#include "segmentstore/store/far_storage.h"
#include "segmentstore/store/guarded_start.h"
#include "segmentstore/store/journal_room.h"
#include "segmentstore/store/placement.h"
#include "segmentstore/store/segment_store.h"
#include "segmentstore/store/shard.h"

namespace millrace::segmentstore {

class SegmentStoreImpl final : public SegmentStore {
public:
    static constexpr std::chrono::seconds kHousekeepingEvery{5};
    static constexpr std::chrono::seconds kCheckEvery{1};
    // Disk space reserved for operations that free space, capped at 1/16 of each disk.
    static constexpr std::uint64_t kJournalReserveBytes = 16 * 1024 * 1024;
    static constexpr std::uint64_t kStorageReserveBytes = 128 * 1024 * 1024;
    static constexpr std::chrono::milliseconds kAcceptRetry{100};
    // The journal fills briefly whenever writes outpace long-term storage. health() reports that only after this time.
    static constexpr std::chrono::seconds kShortAfter{5};

    // If `with_journal` is set, the store opens its own journal (see open()). Otherwise the caller supplies the logs.
    SegmentStoreImpl(Runtime runtime, SegmentStoreOptions options, bool with_journal);

    // For SegmentStore::start(). After an error, call close() to clean up.
    Task<Result<void>> open(GuardStorage guard);
    Task<Result<void>> open(std::unique_ptr<log::Logs> logs, std::unique_ptr<storage::ObjectStorage> storage);

    Endpoint local_of(std::size_t port) const override;
    Task<void> close() override;
    void serve(ContainerId container, bool here) override;
    void learn_containers() override;
    void shorten_log(ContainerId container) override;
    cluster::ChoreStep begin_chore(cluster::Chore chore) override;
    ContainerStatus status(ContainerId container) const override;
    Task<std::optional<ContainerProgress>> progress(ContainerId container) override;
    ContainerDirectory& directory() override;
    void set_paused(ContainerId container, bool paused) override;
    void redirect(ContainerId container) override;
    void disconnect_clients() override;
    Task<std::vector<ContainerId>> take_load(bool roll_call, container::LoadVisitor visit_segment) override;
    Health health() const override;
    std::string storage_trouble() const override;
    std::string compaction_trouble() const override;
    std::string refusals() const override;
    std::string scrub_stall() const override;
    std::string unknown_objects() const override;
    std::string journal_trouble() const override;
    std::string journal_stall() const override;
    std::string halted() const override;
    Task<Error> failed() override;

private:
    std::string first_trouble(std::string Shard::Report::* trouble) const;
    // Defined in segment_store.cc.
    // Opens the journal, the storage directory, and the format file that ties them together.
    Task<Result<void>> open_journal(GuardStorage guard);
    void on_journal_space();
    void on_journal_failed(Error error);
    void make_hosts();
    void limit_by_journal(Shard& shard);
    void limit_by_logs(Shard& shard);
    Task<void> close_containers();
    void share_cache();
    Task<Result<void>> open_containers();
    Task<Result<void>> listen();
    Task<std::optional<std::int64_t>> length_of(std::string segment);
    // The addresses of all ports, for the log.
    std::string addresses() const;

    std::size_t loop_of(ContainerId container) const { return commons_.loop_of[container.number()]; }
    // Runs `work` at once on the main loop, or posts it to another loop. Other loops get no work once the store closes.
    void tell(std::size_t loop, UniqueFunction<void(Shard&)> work);
    // Runs `work` on each of the first `loops` loops in turn, and waits for it.
    Task<void> visit(std::size_t loops, std::function<Task<void>(Shard&)> work);

    // Defined in segment_store_accept.cc.
    Task<void> accept_loop(std::size_t port);
    // Whether another connection fits, perhaps in the place of one without a valid token.
    Task<bool> make_room_for_connection();
    void start_session(std::size_t port, std::unique_ptr<ByteStream> stream);
    void on_session_ended(std::size_t loop);

    // Defined in segment_store_watch.cc.
    // Waits for `time`, or up to kCheckEvery less, so that the periodic work runs together. Returns false if the store
    // closes.
    Task<bool> pause(std::chrono::nanoseconds time);
    Task<void> collect_reports();
    // The main shard's state now, followed by the last reports of the others.
    std::vector<Shard::Report> reports() const;
    Task<void> watch_shards();
    void keep_house();
    Task<void> watch_space();
    // Runs one round of limits::StoredBytes, and returns the number of segments that it has looked at.
    Task<std::int64_t> measure_scopes();
    Task<void> watch_stored_bytes();

    const Runtime runtime_;
    const SegmentStoreOptions options_;
    ShardCommons commons_;
    RateLimit refused_ = kPeerLogLimit;
    loops::Placement placement_;
    std::size_t evicted_from_ = 0;  // the loop that was last asked to make room for a connection
    CacheShares cache_shares_;
    container::ReplayRoom replay_room_;  // unused with one loop

    std::unique_ptr<storage::ObjectStorage> storage_;
    std::unique_ptr<log::Logs> logs_;
    log::Journal* journal_ = nullptr;  // points to logs_ if the store has its own journal
    // The containers on other loops use these instead. They keep no state of their own, so all loops can share them.
    std::optional<FarLogs> far_logs_;
    std::optional<FarStorage> far_storage_;
    JournalRoom journal_room_;
    FarStatuses far_statuses_{runtime_.executor, options_.containers, options_.container_changed};

    std::deque<Shard> shards_;                          // indexed by loop; the main one is first
    std::vector<Shard::Report> far_reports_;            // of all shards but the first
    std::vector<std::unique_ptr<Listener>> listeners_;  // indexed by port
    // When keep_house() first saw that the journal had no room for appends.
    std::optional<MonotonicTime> short_since_;
    BacklogTrend backlog_{
        std::min<std::uint64_t>(options_.cache_bytes, 2 * options_.tiering_window_bytes * options_.containers)};
    std::optional<Error> failure_;
    OneShot<Error> failed_;
    bool closing_ = false;
    Signal closed_;
    Gate background_;
    Gate listener_gate_;
};

}  // namespace millrace::segmentstore
