// SPDX-License-Identifier: Apache-2.0
//
// Implements the store's startup, shutdown and accept loop.
#include "segmentstore/server/segment_store.h"

#include <algorithm>
#include <utility>

#include "common/telemetry/log.h"
#include "segmentstore/server/segment_store_impl.h"
#include "segmentstore/server/store_format.h"
#include "segmentstore/server/stored_meter.h"

namespace millrace::segmentstore {

namespace {

Error refuse(std::string what) { return Error{ErrorCode::kInvalidArgument, std::move(what)}; }

std::uint64_t window_bytes(const SegmentStoreOptions& options) {
    constexpr std::uint64_t kLeast = 64 * 1024;
    if (options.journal.total_bytes_max == 0) return options.tiering_window_bytes;
    // Every container may be filling one window while it writes another.
    const std::uint64_t share = options.journal.total_bytes_max / options.containers / 6;
    return std::max(kLeast, std::min(options.tiering_window_bytes, share));
}

// `opened` is the result of the store's open().
Task<Result<std::unique_ptr<SegmentStore>>> started(std::unique_ptr<SegmentStoreImpl> store, Result<void> opened) {
    if (!opened) {
        co_await store->close();
        co_return std::move(opened).error().while_doing("start the segment store");
    }
    std::unique_ptr<SegmentStore> serving = std::move(store);
    co_return serving;
}

}  // namespace

Task<Result<std::unique_ptr<SegmentStore>>> SegmentStore::start(Runtime runtime, SegmentStoreOptions options) {
    if (options.data_directory.empty()) co_return refuse("the segment store needs a data directory");
    auto store = std::make_unique<SegmentStoreImpl>(runtime, std::move(options), true);
    Result<void> opened = co_await store->open();
    co_return co_await started(std::move(store), std::move(opened));
}

Task<Result<std::unique_ptr<SegmentStore>>> SegmentStore::start(Runtime runtime, SegmentStoreOptions options,
                                                                std::unique_ptr<log::Logs> logs,
                                                                std::unique_ptr<storage::ObjectStorage> storage) {
    // A node reads this number from ZooKeeper, so no setting has checked it.
    if (options.containers < *kContainerCount.min || options.containers > *kContainerCount.max) {
        co_await logs->close();
        co_return refuse(std::to_string(options.containers) + " containers: it can be 1 to " +
                         std::to_string(*kContainerCount.max));
    }
    auto store = std::make_unique<SegmentStoreImpl>(runtime, std::move(options), false);
    Result<void> opened = co_await store->open(std::move(logs), std::move(storage));
    co_return co_await started(std::move(store), std::move(opened));
}

SegmentStoreImpl::SegmentStoreImpl(Runtime runtime, SegmentStoreOptions options, bool with_journal)
    : runtime_{runtime},
      options_{std::move(options)},
      connections_{.received = std::make_shared<MemoryBudget>(options_.received_bytes_max),
                   .pool = BufferPool{},
                   .counters = {},
                   .queued_bytes_max = options_.unsent_bytes_max,
                   .reserved_bytes = 0,
                   .queued_less = {}},
      bad_peers_{runtime_.clock},
      refused_{runtime_.clock},
      with_journal_{with_journal},
      credits_{options_.admitted_bytes_max},
      cache_{options_.cache_bytes},
      containers_{options_.containers},
      throttle_{runtime_.clock, containers_, credits_, with_journal},
      shared_{runtime_,
              containers_,
              credits_,
              throttle_,
              metrics_,
              [this](const std::string& peer, const Error& reason) {
                  metrics_.protocol_errors.add();
                  metrics_.errors.count(reason.code());
                  if (const auto dropped = bad_peers_.line()) {
                      MR_LOG_WARN("connection closed because of its peer", {"peer", peer},
                                  {"reason", reason.to_string()}, {"lines_dropped", *dropped});
                  }
              },
              [this](const Error& reason) {
                  metrics_.errors.count(reason.code());
                  MR_LOG_ERROR("committed bytes cannot be read", {"error", reason.to_string()});
              },
              0,
              &connections_,
              options_.send_queue_bytes,
              options_.first_frame_limit,
              options_.incomplete_limit,
              options_.stall_limit,
              options_.tokens.get(),
              options_.is_node,
              options_.limits != nullptr ? &options_.limits->tenants() : nullptr} {}

SegmentStoreImpl::~SegmentStoreImpl() { MR_CHECK(sessions_.empty()); }

Task<Result<void>> SegmentStoreImpl::open() {
    const MonotonicTime began = runtime_.clock.now();
    MR_CO_TRY_VOID(co_await open_journal());
    make_host();
    for (std::uint32_t number = 0; number < options_.containers; ++number) host_->serve(ContainerId{number}, true);
    host_->start();
    MR_CO_TRY_VOID(co_await host_->tried());
    // Files of an earlier process may exceed the limit already.
    journal_->ask_for_truncation();
    MR_CO_TRY_VOID(co_await listen());
    std::uint64_t segments = 0;
    containers_.for_each([&segments](const container::Container& one) { segments += one.counts().segments; });
    const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(runtime_.clock.now() - began);
    MR_LOG_INFO("segment store serves", {"address", listener_->local().to_string()},
                {"containers", options_.containers}, {"segments", segments}, {"start_ms", took.count()});
    co_return ok();
}

Task<Result<void>> SegmentStoreImpl::open(std::unique_ptr<log::Logs> logs,
                                          std::unique_ptr<storage::ObjectStorage> storage) {
    logs_ = std::move(logs);
    storage_ = std::move(storage);
    make_host();
    shared_.deleted.emplace();
    shared_.is_elsewhere = [this](ContainerId id) {
        // A new Rust writer panics on WrongHost, so the store sends it only when it knows that the container is
        // elsewhere.
        if (!options_.knows_its_containers()) return false;
        const ContainerHandle& here = containers_.find(id);
        return here ? here->stopped() : !containers_.is_opening(id) && !host_->status(id).halted;
    };
    // Listen before the containers open, so that a client that keeps using this address gets an answer.
    MR_CO_TRY_VOID(co_await listen());
    host_->start();
    MR_LOG_INFO("segment store listens", {"address", listener_->local().to_string()},
                {"containers", options_.containers});
    co_return ok();
}

Task<Result<void>> SegmentStoreImpl::open_journal() {
    const std::string storage_directory =
        options_.storage_directory.empty() ? options_.data_directory + "/storage" : options_.storage_directory;
    MR_CO_TRY(OpenedStore opened,
              co_await open_store(runtime_, options_.data_directory, storage_directory, options_.containers));
    storage::LongTermStorage& storage = *opened.storage;
    storage_ = std::move(opened.storage);
    log::JournalOptions options = options_.journal;
    options.store = opened.format.journal;
    options.directory = options_.data_directory + "/journal";
    options.reserve_bytes = kJournalReserveBytes;
    options.on_over_limit = [this](ContainerId log) { shorten_log(log); };
    options.on_space_freed = [this] { credits_.changed().notify_all(); };
    const std::size_t in_flight = container::LogWriter::kMaxInFlight * container::kMaxEntryBytes;
    options.queue_bytes_max = std::max(options.queue_bytes_max, (options_.containers + 1) * in_flight);
    MR_CO_TRY(std::unique_ptr<log::Journal> journal, co_await log::Journal::open(runtime_, std::move(options)));
    journal_ = journal.get();
    logs_ = std::move(journal);
    // The store cannot start without the journal's files, so reserve storage space only after they exist.
    co_await storage.keep_space(kStorageReserveBytes, options_.journal.keep_free_bytes);
    if (!opened.format.journal) {
        // Record the journal before acknowledging any write. From now on the store refuses to start without it.
        opened.format.journal = journal_->store();
        MR_CO_TRY_VOID(co_await write_store_format(runtime_, options_.data_directory, opened.format));
    }

    if (options_.journal.total_bytes_max != 0) {
        credits_.limit_log([this] { return journal_->room(); }, options_.journal.total_bytes_max / 4);
    }
    credits_.limit_log([this] { return journal_->room_in_hand(); }, journal_->waste_in_hand(),
                       [this] { return journal_->reserve_in_hand(); });
    // If journal and storage share a disk, a backlog slows tiering further: it must reread evicted bytes from the
    // journal.
    if (options_.storage_directory.empty()) {
        credits_.throttle_while([this] { return cache_.backlogged(runtime_.clock.now(), credits_.taken()); });
    }
    co_return ok();
}

void SegmentStoreImpl::make_host() {
    ContainerHost::Options options;
    options.tiering.window_bytes = with_journal_ ? window_bytes(options_) : options_.tiering_window_bytes;
    options.tiering.max_age = options_.tiering_age_max;
    options.logs_share_a_journal = with_journal_;
    if (with_journal_) {
        options.log_refusing = [this] { return journal_->stats().full; };
        options.journal_has_failed = [this] { return journal_->stats().failed; };
    }
    if (options_.table_engine) {
        options.tables = &tables_.emplace(tables::Shared{
            .runtime = runtime_,
            .engine = *options_.table_engine,
            .credits = credits_,
            .directory = options_.data_directory + "/tables",
            // With this interval, most changes are truncated before their window moves to long-term storage.
            .checkpoint_bytes = options.tiering.window_bytes / 2,
            .checkpoint_age = options_.tiering_age_max,
            .hot_bytes_limit = options_.table_hot_bytes,
            .hot_bytes_share = options_.table_hot_bytes / options_.containers / 4,
        });
    }
    if (options_.logs_lack_room) {
        constexpr std::uint64_t kPlenty = 1ull << 60;
        credits_.limit_log([this] { return options_.logs_lack_room() ? 0 : kPlenty; }, 0, [] { return kPlenty; });
    }
    ContainerHost::Events events;
    events.journal_failed = [this](Error error) { on_journal_failed(std::move(error)); };
    events.changed = options_.container_changed;
    events.closed = [this](const container::Container& closed) {
        for (const auto& session : sessions_) session->forget(closed);
    };
    host_ = std::make_unique<ContainerHost>(
        ContainerHost::Parts{runtime_, *logs_, *storage_, credits_, cache_, containers_, metrics_}, std::move(options),
        std::move(events));
}

Task<Result<void>> SegmentStoreImpl::listen() {
    MR_CO_TRY(listener_, co_await runtime_.network.listen(options_.listen));
    // The first round runs before the first append, so a restart gives a full scope no room.
    if (options_.limits != nullptr) background_.spawn(runtime_.executor, [this] { return watch_stored_bytes(); });
    listener_gate_.spawn(runtime_.executor, [this] { return accept_loop(); });
    background_.spawn(runtime_.executor, [this] { return watch_space(); });
    housekeeping();
    co_return ok();
}

Endpoint SegmentStoreImpl::local() const { return listener_->local(); }

Task<void> SegmentStoreImpl::close() {
    closing_ = true;
    // The log still holds whatever an interrupted upload was moving.
    if (auto* whole = dynamic_cast<storage::LongTermStorage*>(storage_.get()))
        whole->give_up_after(std::chrono::seconds{2});
    if (housekeeping_timer_) runtime_.clock.cancel(*housekeeping_timer_);
    housekeeping_timer_.reset();
    if (listener_) listener_->close();
    co_await listener_gate_.close();
    closed_.notify_all();
    co_await background_.close();
    // Stop accepting requests. Admitted ones still commit and get their replies.
    for (const auto& session : sessions_) session->stop_intake();
    if (host_)
        co_await host_->close();
    else if (logs_)
        co_await logs_->close();
    disconnect_clients();
    co_await session_gate_.close();
}

void SegmentStoreImpl::serve(ContainerId container, bool here) { host_->serve(container, here); }

void SegmentStoreImpl::shorten_log(ContainerId container) {
    if (const ContainerHandle& serving = containers_.find(container)) serving->tier_now();
}

ContainerStatus SegmentStoreImpl::status(ContainerId container) const { return host_->status(container); }

void SegmentStoreImpl::redirect(ContainerId container) {
    host_->serve(container, false);
    containers_.set_moved(container);
    for (const auto& session : sessions_) session->redirect_writers(container);
}

void SegmentStoreImpl::disconnect_clients() {
    for (const auto& session : sessions_) session->end_after_drain();
}

std::vector<ContainerId> SegmentStoreImpl::take_load(bool roll_call, const container::LoadVisitor& visit) {
    std::vector<ContainerId> measured;
    containers_.for_each([&](container::Container& one) {
        if (one.take_load(roll_call, visit)) measured.push_back(one.id());
    });
    return measured;
}

SegmentStore::Health SegmentStoreImpl::health() const {
    if (failure_) return Health::kFailed;
    bool full = false;
    containers_.for_each([&full](const container::Container& one) { full = full || one.full(); });
    if (full) return Health::kFull;
    if (!with_journal_) return logs_->trouble().empty() ? Health::kServing : Health::kShort;
    const bool waiting = credits_.log_short() && !journal_->lack_of_space().empty() && short_since_ &&
                         runtime_.clock.now() - *short_since_ >= kShortAfter;
    return waiting ? Health::kShort : Health::kServing;
}

std::string SegmentStoreImpl::storage_trouble() const {
    std::string trouble;
    containers_.for_each([&trouble](const container::Container& one) {
        if (trouble.empty()) trouble = one.tiering_trouble();
    });
    return trouble.empty() ? storage_->lack_of_space() : trouble;
}

// Polls for free space, because the operating system sends no notification when other programs change it.
Task<void> SegmentStoreImpl::watch_space() {
    while (!closing_) {
        co_await storage_->check_free_space();
        const bool is_short =
            !storage_->lack_of_space().empty() || (with_journal_ && !journal_->lack_of_space().empty());
        containers_.for_each([is_short](container::Container& one) { one.space_is_short(is_short); });
        if (options_.logs_lack_room) credits_.changed().notify_all();
        if (!closing_) co_await closed_.wait_until(runtime_.clock, runtime_.clock.now() + kCheckSpaceEvery);
    }
}

Task<void> SegmentStoreImpl::watch_stored_bytes() {
    while (!closing_) {
        const auto pause = co_await measure_stored_bytes(runtime_.clock, containers_, *options_.limits);
        if (!closing_) co_await closed_.wait_until(runtime_.clock, runtime_.clock.now() + pause);
    }
}

std::string SegmentStoreImpl::journal_trouble() const { return logs_->trouble(); }

std::string SegmentStoreImpl::halted() const { return host_->halted(); }

Task<Error> SegmentStoreImpl::failed() { return failed_.wait(); }

void SegmentStoreImpl::on_journal_failed(Error error) {
    if (failure_ || closing_) return;
    // Clients know how to handle the end of a connection.
    disconnect_clients();
    failure_ = error;
    metrics_.errors.count(error.code());
    MR_LOG_ERROR("segment store failed: the process must stop and recover", {"error", error.to_string()});
    failed_.set(std::move(error));
}

Task<void> SegmentStoreImpl::accept_loop() {
    for (;;) {
        auto stream = co_await listener_->accept();
        if (closing_) co_return;
        if (!stream) {
            if (stream.error().is(ErrorCode::kClosed)) co_return;
            if (const auto dropped = refused_.line()) {
                MR_LOG_WARN("cannot accept", {"reason", stream.error().to_string()}, {"lines_dropped", *dropped});
            }
            co_await sleep_for(runtime_.clock, kAcceptRetry);  // after errors such as too many open files
            continue;
        }
        if (!make_room_for_connection()) {
            metrics_.connections_refused.add();
            if (const auto dropped = refused_.line()) {
                MR_LOG_WARN("connection refused: too many", {"peer", stream.value()->peer()},
                            {"connections", sessions_.size()}, {"lines_dropped", *dropped});
            }
            continue;  // closes the connection
        }
        start_session(std::move(stream).value());
    }
}

bool SegmentStoreImpl::make_room_for_connection() {
    if (sessions_.size() < options_.connections_max) return true;
    if (!shared_.access.evict_one(runtime_.clock.now())) return false;
    metrics_.refused(Refusal::kEvicted).add();
    return true;
}

void SegmentStoreImpl::start_session(std::unique_ptr<ByteStream> stream) {
    sessions_.push_back(std::make_unique<Session>(shared_, std::move(stream)));
    metrics_.connections_accepted.add();
    metrics_.connections.set(static_cast<double>(sessions_.size()));
    session_gate_.spawn(runtime_.executor, [this, place = std::prev(sessions_.end())]() -> Task<void> {
        co_await (*place)->run();
        sessions_.erase(place);
        metrics_.connections.set(static_cast<double>(sessions_.size()));
    });
}

void SegmentStoreImpl::housekeeping() {
    if (!credits_.log_short())
        short_since_.reset();
    else if (!short_since_)
        short_since_ = runtime_.clock.now();
    metrics_.log_full.set(short_since_ ? 1 : 0);
    metrics_.count(connections_);
    metrics_.cache_bytes.set(static_cast<double>(cache_.bytes()));
    metrics_.admitted_bytes.set(static_cast<double>(credits_.taken()));
    metrics_.admitted_bytes_max.set(static_cast<double>(options_.admitted_bytes_max));
    housekeeping_timer_ = runtime_.clock.schedule(runtime_.clock.now() + kHousekeepingEvery, runtime_.executor,
                                                  [this] { housekeeping(); });
}

}  // namespace millrace::segmentstore
