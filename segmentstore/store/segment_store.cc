// SPDX-License-Identifier: Apache-2.0
//
// Implements the store's startup and shutdown, and connects its parts.
#include "segmentstore/store/segment_store.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "common/runtime/crossing.h"
#include "common/runtime/other_loops.h"
#include "common/telemetry/log.h"
#include "segmentstore/store/segment_store_impl.h"
#include "segmentstore/store/store_format.h"

namespace millrace::segmentstore {

namespace {

// take_load() leaves the event loop to appends for a moment, once the containers have reported this many segments.
constexpr std::size_t kLoadsPerTurn = 500;
constexpr std::chrono::milliseconds kRestBetweenLoads{1};

Error refuse(std::string what) { return Error{ErrorCode::kInvalidArgument, std::move(what)}; }

std::uint64_t window_bytes(const SegmentStoreOptions& options) {
    constexpr std::uint64_t kLeast = 64 * 1024;
    if (options.journal.total_bytes_max == 0) return options.tiering_window_bytes;
    // Every container may be filling one window while it writes another.
    const std::uint64_t share = options.journal.total_bytes_max / options.containers / 6;
    return std::max(kLeast, std::min(options.tiering_window_bytes, share));
}

std::size_t count_loops(const SegmentStoreOptions& options) {
    return 1 + (options.loops != nullptr ? options.loops->runtimes.size() : 0);
}

std::size_t count_container_loops(const SegmentStoreOptions& options) {
    return std::clamp<std::size_t>(options.containers, 1, count_loops(options));
}

std::optional<ContainerProgress> progress_of(const ContainerHandle& container) {
    if (!container) return std::nullopt;
    const auto counts = container->counts();
    return ContainerProgress{.is_stopped = container->stopped(),
                             .has_uncommitted = !container->committed(container->admitted()),
                             .tiering_fails = !container->tiering_trouble().empty(),
                             .tiering_is_idle = container->tiering_step() == container::TieringStep::kIdle,
                             .committed = container->committed().number(),
                             .tiered = container->cursor().lsn.number(),
                             .snapshots = counts.snapshots,
                             .appended_bytes = counts.appended_bytes};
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
    return start_guarded(runtime, std::move(options), nullptr);
}

Task<Result<std::unique_ptr<SegmentStore>>> start_guarded(Runtime runtime, SegmentStoreOptions options,
                                                          GuardStorage guard) {
    if (options.data_directory.empty()) co_return refuse("the segment store needs a data directory");
    auto store = std::make_unique<SegmentStoreImpl>(runtime, std::move(options), true);
    Result<void> opened = co_await store->open(std::move(guard));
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
      commons_{options_, with_journal, count_loops(options_), count_container_loops(options_)},
      placement_{commons_.loops, options_.loops != nullptr ? options_.loops->main_connections : 0},
      cache_shares_{options_.cache_bytes, commons_.container_loops} {
    shards_.emplace_back(runtime_, commons_, 0);
    for (std::size_t loop = 1; loop < commons_.loops; ++loop)
        shards_.emplace_back(options_.loops->runtimes[loop - 1], commons_, loop);
    for (Shard& shard : shards_) shard.connect(shards_);
    MR_CHECK(!options_.ports.empty());
    for (const Port& port : options_.ports) {
        auto factories = port.make_factories(shards_);
        for (std::size_t loop = 0; loop < commons_.loops; ++loop) shards_[loop].add_factory(std::move(factories[loop]));
    }
}

void SegmentStoreImpl::tell(std::size_t loop, UniqueFunction<void(Shard&)> work) {
    Shard& shard = shards_[loop];
    if (loop == 0) return work(shard);
    if (!closing_) post(shard.runtime().executor, [&shard, work = std::move(work)]() mutable { work(shard); });
}

Task<void> SegmentStoreImpl::visit(std::size_t loops, std::function<Task<void>(Shard&)> work) {
    co_await work(shards_.front());
    for (std::size_t loop = 1; loop < loops; ++loop) {
        (void)co_await on(shards_[loop].runtime().executor, [&]() -> Task<bool> {
            co_await work(shards_[loop]);
            co_return true;
        });
    }
}

Task<Result<void>> SegmentStoreImpl::open(GuardStorage guard) {
    const MonotonicTime began = runtime_.clock.now();
    MR_CO_TRY_VOID(co_await open_journal(std::move(guard)));
    make_hosts();
    MR_CO_TRY_VOID(co_await open_containers());
    // Files of an earlier process may exceed the limit already.
    journal_->ask_for_truncation();
    // Measure before the first append, so that a restart gives a full scope no room.
    if (options_.limits != nullptr) (void)co_await measure_scopes();
    if (options_.before_listening)
        MR_CO_TRY_VOID(co_await options_.before_listening(std::bind_front(&SegmentStoreImpl::length_of, this)));
    MR_CO_TRY_VOID(co_await listen());
    std::uint64_t segments = 0;
    for (const Shard::Report& report : reports()) segments += report.segments;
    const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(runtime_.clock.now() - began);
    MR_LOG_INFO("segment store serves", {"address", addresses()}, {"containers", options_.containers},
                {"segments", segments}, {"start_ms", took.count()});
    co_return ok();
}

Task<Result<void>> SegmentStoreImpl::open(std::unique_ptr<log::Logs> logs,
                                          std::unique_ptr<storage::ObjectStorage> storage) {
    logs_ = std::move(logs);
    storage_ = std::move(storage);
    make_hosts();
    // Listen before the containers open, so that a client that keeps using this address gets an answer.
    MR_CO_TRY_VOID(co_await listen());
    for (std::size_t loop = 0; loop < commons_.container_loops; ++loop)
        tell(loop, [](Shard& shard) { shard.host()->start(); });
    MR_LOG_INFO("segment store listens", {"address", addresses()}, {"containers", options_.containers});
    co_return ok();
}

Task<Result<void>> SegmentStoreImpl::open_journal(GuardStorage guard) {
    const std::string storage_directory =
        options_.storage_directory.empty() ? options_.data_directory + "/storage" : options_.storage_directory;
    MR_CO_TRY(OpenedStore opened,
              co_await open_store(runtime_, options_.data_directory, storage_directory, options_.containers));
    if (guard) {
        MR_CO_TRY(opened.storage, co_await guard(std::move(opened.storage)));
    }
    storage::LongTermStorage& storage = *opened.storage;
    storage_ = std::move(opened.storage);
    log::JournalOptions options = options_.journal;
    options.store = opened.format.journal;
    options.directory = options_.data_directory + "/journal";
    options.reserve_bytes = kJournalReserveBytes;
    options.erase_every = options_.erase_every();
    options.on_over_limit = [this](ContainerId log) { shorten_log(log); };
    options.on_space_freed = [this] { on_journal_space(); };
    options.on_written = [this] {
        if (far_logs_) journal_room_.refresh(*journal_);
    };
    // No container notices a failure of the journal's own writes while its appends wait for room.
    options.on_failure = [this](const Error& error) {
        if (journal_ != nullptr && !error.is(ErrorCode::kClosed)) on_journal_failed(error);
    };
    const std::size_t in_flight = container::LogWriter::kMaxInFlight * container::kMaxEntryBytes;
    options.queue_bytes_max = std::max(options.queue_bytes_max, (options_.containers + 1) * in_flight);
    MR_CO_TRY(std::unique_ptr<log::Journal> journal, co_await log::Journal::open(runtime_, std::move(options)));
    journal_ = journal.get();
    logs_ = std::move(journal);
    // The store cannot start without the journal's files, so reserve storage space only after they exist.
    co_await storage.keep_space(kStorageReserveBytes, options_.journal.keep_free_bytes);
    if (!opened.format.journal || opened.format.version != kStoreFormat) {
        // Record the journal before acknowledging any write. From now on the store refuses to start without it, and
        // older versions refuse the directory, whose newer records they could misread.
        opened.format.version = kStoreFormat;
        opened.format.journal = journal_->store();
        MR_CO_TRY_VOID(co_await write_store_format(runtime_, options_.data_directory, opened.format));
    }
    co_return ok();
}

void SegmentStoreImpl::on_journal_space() {
    if (journal_ == nullptr) return;  // the journal is still opening
    journal_room_.refresh(*journal_);
    for (std::size_t loop = 0; loop < commons_.container_loops; ++loop)
        tell(loop, [](Shard& shard) { shard.credits().changed().notify_all(); });
}

void SegmentStoreImpl::on_journal_failed(Error error) {
    if (failure_ || closing_) return;
    // Clients know how to handle the end of a connection.
    disconnect_clients();
    failure_ = error;
    commons_.metrics.errors.count(error.code());
    MR_LOG_ERROR("segment store failed: the process must stop and recover", {"error", error.to_string()});
    failed_.set(std::move(error));
}

// The other loops have no work for their shards yet, except to wake waiters. So the main loop may set them up.
void SegmentStoreImpl::make_hosts() {
    ContainerHost::Options options;
    options.tiering.window_bytes = journal_ != nullptr ? window_bytes(options_) : options_.tiering_window_bytes;
    // A small disk has a small reserve. When it is full, compaction must still be able to copy a window's object.
    if (const std::uint64_t room = storage_->room_to_reclaim(); room < tiering::TieringOptions{}.window_bytes)
        options.tiering.window_bytes = std::min(options.tiering.window_bytes, std::max<std::uint64_t>(room, 64 * 1024));
    options.tiering.storage_has_reserve = storage_->room_to_reclaim() < storage::ObjectStorage::kMaxObjectBytes;
    options.tiering.max_age = options_.tiering_age_max;
    options.tiering.level = options_.level;
    options.tiering.compression = options_.compression;
    options.tiering.compresses_log = options_.compresses_log;
    options.tiering.erase_within = options_.erase_after / 2;
    options.tiering.grace = options_.compaction_grace;
    options.tiering.compaction_bytes_per_second = options_.compaction_rate;
    options.tiering.scrub_every = options_.scrub_every;
    options.tiering.scrub_bytes_per_second = options_.scrub_rate;
    options.is_restored = options_.is_restored;
    options.watch_log = options_.watch_log;
    options.logs_share_a_journal = journal_ != nullptr;
    if (journal_ != nullptr) {
        options.log_refusing = [this] { return journal_->stats().full; };
        options.journal_has_failed = [this] { return journal_->stats().failed; };
    }
    options.runs = [this](ContainerId id) { return loop_of(id) == 0; };
    for (std::size_t loop = 0; loop < commons_.container_loops; ++loop)
        journal_ != nullptr ? limit_by_journal(shards_[loop]) : limit_by_logs(shards_[loop]);
    ContainerHost::Events events;
    events.journal_failed = [this](Error error) { on_journal_failed(std::move(error)); };
    events.changed = [this](ContainerId) {
        if (options_.container_changed) options_.container_changed();
    };
    shards_.front().make_host(*logs_, *storage_, options, events);
    if (commons_.container_loops == 1) return;

    if (journal_ != nullptr) journal_room_.refresh(*journal_);
    far_logs_.emplace(runtime_.executor, *logs_, std::exchange(options.log_refusing, nullptr));
    far_storage_.emplace(runtime_.executor, *storage_);
    options.journal_has_failed = [this] { return journal_room_.has_failed.load(); };
    events.journal_failed = [this](Error error) {
        post(runtime_.executor, [this, error = std::move(error)] { on_journal_failed(error); });
    };
    events.changed = [this](ContainerId id) { far_statuses_.report(id, shards_[loop_of(id)].host()->status(id)); };
    for (std::size_t loop = 1; loop < commons_.container_loops; ++loop) {
        options.runs = [this, loop](ContainerId id) { return loop_of(id) == loop; };
        shards_[loop].make_host(*far_logs_, *far_storage_, options, events);
    }
    share_cache();
}

void SegmentStoreImpl::limit_by_logs(Shard& shard) {
    constexpr std::uint64_t kPlenty = 1ull << 60;
    if (!options_.logs_lack_room) return;
    shard.credits().limit_log([this] { return options_.logs_lack_room() ? 0 : kPlenty; }, 0, [] { return kPlenty; });
}

void SegmentStoreImpl::limit_by_journal(Shard& shard) {
    const auto room = [&](std::uint64_t (log::Journal::*ask)() const,
                          const std::atomic<std::uint64_t>& copy) -> std::function<std::uint64_t()> {
        if (&shard == &shards_.front()) return [journal = journal_, ask] { return (journal->*ask)(); };
        return [&copy] { return copy.load(std::memory_order_relaxed); };
    };
    container::AdmissionCredits& credits = shard.credits();
    if (options_.journal.total_bytes_max != 0)
        credits.limit_log(room(&log::Journal::room, journal_room_.to_limit), options_.journal.total_bytes_max / 4);
    credits.limit_log(room(&log::Journal::room_in_hand, journal_room_.in_hand), journal_->waste_in_hand(),
                      room(&log::Journal::reserve_in_hand, journal_room_.reserve));
    // If journal and storage share a disk, a backlog slows tiering further: it must reread evicted bytes from the
    // journal.
    if (options_.storage_directory.empty()) {
        credits.throttle_while(
            [&shard] { return shard.cache().backlogged(shard.runtime().clock.now(), shard.credits().taken()); });
    }
}

void SegmentStoreImpl::share_cache() {
    const auto on_filled = [this](std::size_t filled) {
        if (!cache_shares_.filled(filled)) return;
        for (std::size_t loop = 0; loop < commons_.container_loops; ++loop)
            tell(loop, [bytes = cache_shares_.budget_of(loop)](Shard& shard) { shard.set_cache_budget(bytes); });
    };
    replay_room_.cache_bytes = options_.cache_bytes;
    replay_room_.on_lent_more = [this] {
        post(runtime_.executor, [this] {
            for (std::size_t loop = 0; loop < commons_.container_loops; ++loop)
                tell(loop, [](Shard& shard) { shard.cache().fit(); });
        });
    };
    for (std::size_t loop = 0; loop < commons_.container_loops; ++loop) {
        shards_[loop].cache().share(replay_room_);
        // The main loop posts too, because its cache is in the middle of a change.
        shards_[loop].cache().on_filled(cache_shares_.step_bytes(), [this, on_filled, loop] {
            post(runtime_.executor, [on_filled, loop] { on_filled(loop); });
        });
    }
}

Task<Result<void>> SegmentStoreImpl::open_containers() {
    for (std::uint32_t number = 0; number < options_.containers; ++number) serve(ContainerId{number}, true);
    for (std::size_t loop = 0; loop < commons_.container_loops; ++loop)
        tell(loop, [](Shard& shard) { shard.host()->start(); });
    Result<void> opened = ok();
    std::vector<Error> damage;  // of each loop on which no container serves
    co_await visit(commons_.container_loops, [&](Shard& shard) -> Task<void> {
        Result<void> tried = co_await shard.host()->tried();
        if (opened) opened = std::move(tried);
        if (std::optional<Error> error = shard.host()->total_damage()) damage.push_back(std::move(*error));
    });
    if (opened && damage.size() == commons_.container_loops) co_return damage.front();
    co_return opened;
}

Task<Result<void>> SegmentStoreImpl::listen() {
    for (const Port& port : options_.ports) {
        MR_CO_TRY(std::unique_ptr<Listener> listener, co_await runtime_.network.listen(port.listen));
        listeners_.push_back(std::move(listener));
    }
    co_await collect_reports();
    if (options_.limits != nullptr) background_.spawn(runtime_.executor, [this] { return watch_stored_bytes(); });
    for (std::size_t port = 0; port < listeners_.size(); ++port)
        listener_gate_.spawn(runtime_.executor, [this, port] { return accept_loop(port); });
    background_.spawn(runtime_.executor, [this] { return watch_space(); });
    background_.spawn(runtime_.executor, [this] { return watch_shards(); });
    keep_house();
    co_return ok();
}

Endpoint SegmentStoreImpl::local_of(std::size_t port) const { return listeners_.at(port)->local(); }

std::string SegmentStoreImpl::addresses() const {
    std::string all;
    for (const auto& listener : listeners_) all += (all.empty() ? "" : ",") + listener->local().to_string();
    return all;
}

Task<void> SegmentStoreImpl::close() {
    closing_ = true;
    // The log still holds whatever an interrupted upload was moving.
    if (auto* whole = dynamic_cast<storage::LongTermStorage*>(storage_.get()))
        whole->give_up_after(std::chrono::seconds{2});
    for (const auto& listener : listeners_) listener->close();
    co_await listener_gate_.close();
    closed_.notify_all();
    co_await background_.close();
    co_await visit(commons_.loops, [](Shard& shard) -> Task<void> { co_return shard.stop_intake(); });
    co_await close_containers();
    co_await visit(commons_.loops, [](Shard& shard) -> Task<void> { co_return shard.disconnect_clients(); });
    co_await visit(commons_.loops, [](Shard& shard) { return shard.close_sessions(); });
    // After one more round, no loop has any work left that refers to this store.
    co_await visit(commons_.loops, [](Shard&) { return yield(); });
}

// The loops close their containers at the same time, because each may wait for logs that have no quorum.
Task<void> SegmentStoreImpl::close_containers() {
    const bool has_hosts = shards_.front().host() != nullptr;
    if (has_hosts) {
        co_await visit(commons_.container_loops, [](Shard& shard) -> Task<void> { co_return shard.host()->stop(); });
        co_await visit(commons_.container_loops, [](Shard& shard) { return shard.host()->stopped(); });
    }
    if (logs_) co_await logs_->close();
    if (has_hosts) co_await visit(commons_.container_loops, [](Shard& shard) { return shard.host()->close(); });
}

void SegmentStoreImpl::serve(ContainerId container, bool here) {
    if (loop_of(container) == 0) return shards_.front().host()->serve(container, here);
    far_statuses_.request(container, here);
    tell(loop_of(container), [this, container, here](Shard& shard) {
        shard.host()->serve(container, here);
        far_statuses_.answer(container, shard.host()->status(container));
    });
}

void SegmentStoreImpl::learn_containers() {
    for (std::size_t loop = 0; loop < commons_.container_loops; ++loop)
        tell(loop, [](Shard& shard) { shard.learn_containers(); });
}

void SegmentStoreImpl::shorten_log(ContainerId container) {
    tell(loop_of(container), [container](Shard& shard) {
        if (const ContainerHandle& serving = shard.containers().find(container)) serving->tier_now();
    });
}

ContainerStatus SegmentStoreImpl::status(ContainerId container) const {
    return loop_of(container) == 0 ? shards_.front().host()->status(container) : far_statuses_.of(container);
}

Task<std::optional<ContainerProgress>> SegmentStoreImpl::progress(ContainerId container) {
    Shard& shard = shards_[loop_of(container)];
    const auto look = [&]() -> Task<std::optional<ContainerProgress>> {
        co_return progress_of(shard.containers().find(container));
    };
    const auto pass = background_.enter();
    if (!pass) co_return std::nullopt;
    co_return co_await (loop_of(container) == 0 ? look() : on(shard.runtime().executor, look));
}

Task<std::optional<std::int64_t>> SegmentStoreImpl::length_of(std::string segment) {
    const ContainerId id = container_of(segment, options_.containers);
    Shard& shard = shards_[loop_of(id)];
    const auto look = [&]() -> Task<std::optional<std::int64_t>> {
        const ContainerHandle& serving = shard.containers().find(id);
        if (!serving) co_return std::nullopt;
        const container::InfoOutcome info = serving->info(segment);
        // A shelved segment is sealed, so it has lost nothing. Its exact length would cost a read of the storage.
        if (info.status == container::Status::kNotRecalled) co_return std::numeric_limits<std::int64_t>::max();
        if (info.status != container::Status::kOk) co_return std::nullopt;
        co_return info.length;
    };
    co_return co_await (loop_of(id) == 0 ? look() : on(shard.runtime().executor, look));
}

void SegmentStoreImpl::set_paused(ContainerId container, bool paused) {
    tell(loop_of(container), [container, paused](Shard& shard) { shard.containers().set_paused(container, paused); });
}

ContainerDirectory& SegmentStoreImpl::directory() {
    MR_CHECK(commons_.container_loops == 1);
    return shards_.front().containers();
}

void SegmentStoreImpl::redirect(ContainerId container) {
    tell(loop_of(container), [container](Shard& shard) {
        shard.containers().set_moved(container);
        shard.redirect_writers(container);
    });
    serve(container, false);
}

void SegmentStoreImpl::disconnect_clients() {
    for (std::size_t loop = 0; loop < commons_.loops; ++loop)
        tell(loop, [](Shard& shard) { shard.disconnect_clients(); });
}

Task<std::vector<ContainerId>> SegmentStoreImpl::take_load(bool roll_call, container::LoadVisitor visit_segment) {
    std::vector<ContainerId> measured;
    const auto pass = background_.enter();
    if (!pass) co_return measured;
    co_await visit(commons_.container_loops, [&](Shard& shard) -> Task<void> {
        std::vector<ContainerId> open;
        shard.containers().for_each([&open](container::Container& one) { open.push_back(one.id()); });
        std::size_t visited = 0;
        for (const ContainerId id : open) {
            if (visited >= kLoadsPerTurn) {
                visited = 0;
                co_await sleep_for(shard.runtime().clock, kRestBetweenLoads);
            }
            const ContainerHandle one = shard.containers().find(id);
            const auto count_and_visit = [&](std::string_view name, const container::SegmentLoad& load) {
                ++visited;
                visit_segment(name, load);
            };
            if (one && one->take_load(roll_call, count_and_visit)) measured.push_back(id);
        }
    });
    std::ranges::sort(measured);
    co_return measured;
}

Task<Error> SegmentStoreImpl::failed() { return failed_.wait(); }

}  // namespace millrace::segmentstore
