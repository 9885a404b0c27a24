// SPDX-License-Identifier: Apache-2.0
//
// Implements SegmentStore: owns the logs, the containers, one listener and the sessions.
// Thread rule: the shard's executor.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <string>

#include "common/runtime/gate.h"
#include "common/runtime/signal.h"
#include "segmentstore/container/container.h"
#include "segmentstore/log/journal/journal.h"
#include "segmentstore/server/container_host.h"
#include "segmentstore/server/rate_limit.h"
#include "segmentstore/server/segment_store.h"
#include "segmentstore/server/server_metrics.h"
#include "segmentstore/server/session.h"
#include "segmentstore/server/throttle.h"
#include "segmentstore/tables/shared.h"

namespace millrace::segmentstore {

class SegmentStoreImpl final : public SegmentStore {
public:
    static constexpr std::chrono::seconds kHousekeepingEvery{5};
    static constexpr std::chrono::seconds kCheckSpaceEvery{1};
    // Disk space reserved for operations that free space, capped at 1/16 of each disk.
    static constexpr std::uint64_t kJournalReserveBytes = 16 * 1024 * 1024;
    static constexpr std::uint64_t kStorageReserveBytes = 96 * 1024 * 1024;
    static constexpr std::chrono::milliseconds kAcceptRetry{100};
    // The journal fills briefly whenever writes outpace long-term storage. health() reports that only after this time.
    static constexpr std::chrono::seconds kShortAfter{5};

    // If `with_journal` is set, the store opens its own journal (see open()). Otherwise the caller supplies the logs.
    SegmentStoreImpl(Runtime runtime, SegmentStoreOptions options, bool with_journal);
    ~SegmentStoreImpl() override;

    // For SegmentStore::start(). After an error, call close() to clean up.
    Task<Result<void>> open();
    Task<Result<void>> open(std::unique_ptr<log::Logs> logs, std::unique_ptr<storage::ObjectStorage> storage);

    Endpoint local() const override;
    Task<void> close() override;
    void serve(ContainerId container, bool here) override;
    void shorten_log(ContainerId container) override;
    ContainerStatus status(ContainerId container) const override;
    ContainerDirectory& directory() override { return containers_; }
    void redirect(ContainerId container) override;
    void disconnect_clients() override;
    std::vector<ContainerId> take_load(bool roll_call, const container::LoadVisitor& visit) override;
    Health health() const override;
    std::string storage_trouble() const override;
    std::string journal_trouble() const override;
    std::string halted() const override;
    Task<Error> failed() override;

private:
    // Opens the journal, the storage directory, and the format file that ties them together.
    Task<Result<void>> open_journal();
    void make_host();
    Task<Result<void>> listen();
    Task<void> accept_loop();
    void start_session(std::unique_ptr<ByteStream> stream);
    void housekeeping();
    Task<void> watch_space();
    Task<void> watch_stored_bytes();
    // Whether another connection fits, perhaps in the place of one without a valid token.
    bool make_room_for_connection();
    void on_journal_failed(Error error);

    const Runtime runtime_;
    const SegmentStoreOptions options_;
    ServerMetrics metrics_;
    transport::ConnectionResources connections_;
    RateLimit bad_peers_;
    RateLimit refused_;

    const bool with_journal_;
    std::unique_ptr<storage::ObjectStorage> storage_;
    std::unique_ptr<log::Logs> logs_;
    log::Journal* journal_ = nullptr;  // points to logs_ if the store has its own journal
    container::AdmissionCredits credits_;
    container::DataCache cache_;
    ContainerDirectory containers_;
    Throttle throttle_;
    SessionShared shared_;
    std::optional<tables::Shared> tables_;
    std::unique_ptr<ContainerHost> host_;

    std::unique_ptr<Listener> listener_;
    std::list<std::unique_ptr<Session>> sessions_;
    std::optional<Clock::TimerId> housekeeping_timer_;

    // When housekeeping first saw that the journal had no room for appends.
    std::optional<MonotonicTime> short_since_;
    std::optional<Error> failure_;
    OneShot<Error> failed_;
    bool closing_ = false;
    Signal closed_;
    Gate background_;
    Gate listener_gate_;
    Gate session_gate_;
};

}  // namespace millrace::segmentstore
