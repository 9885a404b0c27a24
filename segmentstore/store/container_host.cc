// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/container_host.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "common/runtime/backoff.h"
#include "common/telemetry/log.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/tables/tables.h"
#include "segmentstore/topics/cleaner.h"
#include "segmentstore/topics/partition_gauges.h"

namespace millrace::segmentstore {

ContainerHost::ContainerHost(Parts parts, Options options, Events events)
    : parts_{parts}, options_{std::move(options)}, events_{std::move(events)} {
    for (std::uint32_t number = 0; number < parts_.directory.size(); ++number)
        places_.emplace_back(ContainerId{number});
}

ContainerHost::~ContainerHost() { MR_CHECK(gate_.inside() == 0); }

// Opens all containers concurrently: a journal takes over their logs in one batch, and replay waits for the disk.
void ContainerHost::start() {
    for (Place& place : places_) {
        if (!options_.runs(place.id)) continue;
        if (place.wanted) enter(place, State::kOpening);
        expect_stale_tables(place);
        gate_.spawn(parts_.runtime.executor, [this, &place] { return run(place); });
    }
}

void ContainerHost::serve(ContainerId id, bool here) {
    Place& place = places_.at(id.number());
    if (std::exchange(place.wanted, here) != here) place.failing = false;
    if (std::exchange(place.halted, false)) parts_.metrics.containers_halted.add(-1);
    place.changed.notify_all();
}

ContainerStatus ContainerHost::status(ContainerId id) const {
    const Place& place = places_.at(id.number());
    const ContainerHandle& serving = parts_.directory.find(id);
    return {.wanted = place.wanted,
            .serving = serving != nullptr,
            .halted = place.halted,
            .failing = place.failing && place.wanted,
            .waiting_since = serving ? serving->uncommitted_since() : place.taking_over_since};
}

void ContainerHost::for_each_status(const std::function<void(ContainerId, const ContainerStatus&)>& visit) const {
    for (std::uint32_t number = 0; number < places_.size(); ++number) {
        if (const ContainerId id{number}; options_.runs(id)) visit(id, status(id));
    }
}

Task<void> ContainerHost::run(Place& place) {
    Clock& clock = parts_.runtime.clock;
    Backoff backoff{kRetry, kRetryMax};
    while (!closing_) {
        if (!place.wanted) {
            backoff.reset();
            co_await wait_while_away(place);
            continue;
        }
        enter(place, State::kOpening);
        place.failed.reset();
        Result<ContainerHandle> opened = co_await open(place);
        place.failing = !opened;
        if (opened) {
            backoff.reset();
            place.error.reset();
            place.tried = true;
            co_await serve_until_it_ends(place, std::move(opened).value());
            if (place.failed) give_up_or_retry(place, *place.failed);
        } else {
            give_up_or_retry(place, std::move(opened).error());
            place.tried = true;
            changed_.notify_all();
        }
        if (place.log) co_await place.log->close();
        place.log.reset();
        expect_stale_tables(place);
        const bool again = place.error && place.wanted && !closing_;
        enter(place, again ? State::kOpening : State::kAway);
        const MonotonicTime next = clock.now() + backoff.next();
        while (again && place.wanted && !closing_ && clock.now() < next) co_await place.changed.wait_until(clock, next);
        if (!place.wanted) enter(place, State::kAway);
    }
    enter(place, State::kAway);
}

Task<Result<ContainerHandle>> ContainerHost::open(Place& place) {
    place.taking_over_since = parts_.runtime.clock.now();
    auto log = co_await parts_.logs.take_over(place.id);
    place.taking_over_since.reset();
    MR_CO_TRY(place.log, std::move(log));
    container::ContainerOptions options;
    options.id = place.id;
    options.log_refusing = options_.log_refusing;
    options.storage = &parts_.storage;
    options.tiering = options_.tiering;
    options.is_restored = options_.is_restored;
    log::DurableLog& its_log = options_.watch_log ? options_.watch_log(place.id, *place.log) : *place.log;
    auto container = std::make_shared<container::Container>(
        parts_.runtime.executor, parts_.runtime.clock, its_log, parts_.credits, parts_.cache, std::move(options),
        [this, &place](Error error) { on_failed(place, std::move(error)); });
    Result<void> recovered = co_await container->recover();
    if (recovered) co_return container;
    co_await container->close();
    co_return std::move(recovered).error();
}

Task<void> ContainerHost::serve_until_it_ends(Place& place, ContainerHandle container) {
    const auto its_tables = options_.tables ? std::make_unique<tables::Tables>(*options_.tables, *container) : nullptr;
    const auto cleaner =
        options_.cleaners ? std::make_unique<topics::Cleaner>(*options_.cleaners, *container) : nullptr;
    const topics::PartitionGauges gauges{parts_.runtime, *container};
    place.cleaner = cleaner.get();
    parts_.directory.set_serving(place.id, container, its_tables.get());
    enter(place, State::kServing);
    if (place.needs_sweep) begin_work(place, cluster::Chore::kSweep);
    if (!options_.logs_share_a_journal) {
        MR_LOG_INFO("container serves", {"container", place.id.number()}, {"epoch", place.log->epoch().number()},
                    {"segments", container->counts().segments});
    }
    while (place.wanted && !place.failed && !closing_) co_await place.changed.wait();
    enter(place, State::kClosing);
    place.chores = {};
    place.cleaner = nullptr;
    co_await close(place, container);
    if (cleaner) co_await cleaner->close();
    if (its_tables) co_await its_tables->close();
    events_.closed(*container);
}

Task<void> ContainerHost::close(Place& place, ContainerHandle container) {
    if (options_.logs_share_a_journal) co_return co_await container->close();
    Clock& clock = parts_.runtime.clock;
    const auto closed = std::make_shared<OneShot<bool>>();
    // Spawn outside the gate, which may be closed. This function waits for the task itself.
    spawn(parts_.runtime.executor, [container, closed]() -> Task<void> {
        co_await container->close();
        closed->set(true);
    });
    if (co_await closed->wait_until(clock, clock.now() + kCommitLimit)) co_return;
    // Closing the log ends the appends that the container waits for.
    co_await place.log->close();
    (void)co_await closed->wait();
    place.log.reset();
}

void ContainerHost::enter(Place& place, State state) {
    if (std::exchange(place.state, state) == state) return;
    if (state == State::kOpening)
        parts_.directory.set_opening(place.id);
    else if (state != State::kServing)
        parts_.directory.set_away(place.id);
    changed_.notify_all();
    events_.changed(place.id);
}

void ContainerHost::on_failed(Place& place, Error error) {
    if (closing_) return;
    if (options_.logs_share_a_journal) return events_.journal_failed(std::move(error));
    place.failed = std::move(error);
    place.changed.notify_all();
}

void ContainerHost::give_up_or_retry(Place& place, Error error) {
    place.error = error;
    if (closing_ || error.is(ErrorCode::kCancelled)) return;
    // The store's start fails with this error.
    if (options_.logs_share_a_journal && !place.tried && !error.is(ErrorCode::kCorrupt)) return;
    if (options_.logs_share_a_journal && options_.journal_has_failed()) return events_.journal_failed(std::move(error));
    parts_.metrics.errors.count(error.code());
    if (error.is(ErrorCode::kCorrupt) || error.is(ErrorCode::kUnsupported)) {
        MR_LOG_ERROR("container halted", {"container", place.id.number()}, {"error", error.to_string()});
        parts_.metrics.containers_halted.add(1);
        place.halted = true;
        place.wanted = false;
    } else if (error.is(ErrorCode::kFenced)) {
        if (parts_.directory.moves_away(place.id)) {
            MR_LOG_INFO("container handed over", {"container", place.id.number()});
        } else {
            MR_LOG_WARN("container taken over by another process", {"container", place.id.number()},
                        {"reason", error.to_string()});
        }
        place.wanted = false;
    } else {
        MR_LOG_WARN("container will be reopened soon", {"container", place.id.number()}, {"reason", error.to_string()});
    }
}

Task<Result<void>> ContainerHost::tried() {
    while (std::ranges::any_of(places_, [](const Place& place) { return place.wanted && !place.tried; }))
        co_await changed_.wait();
    for (const Place& place : places_) {
        if (place.error && !place.error->is(ErrorCode::kCorrupt)) co_return *place.error;
    }
    co_return ok();
}

std::optional<Error> ContainerHost::total_damage() const {
    if (std::ranges::any_of(places_, [](const Place& place) { return place.tried && !place.halted; })) return {};
    const auto first = std::ranges::find_if(places_, &Place::halted);
    return first == places_.end() ? std::nullopt : first->error;
}

std::string ContainerHost::halted() const {
    std::vector<std::string> all;
    for (const Place& place : places_) {
        const tables::Tables* its_tables = parts_.directory.tables_of(place.id);
        if (its_tables != nullptr && !its_tables->trouble().empty()) {
            all.push_back("the tables of container " + to_string(place.id) + " do not open: " + its_tables->trouble());
        }
        if (const ContainerHandle& serving = parts_.directory.find(place.id)) {
            std::vector<std::string> found{serving->storage_check().losses(), serving->scrubber().report()};
            std::erase(found, "");
            if (!found.empty())
                all.push_back(join(found, "; ") +
                              ". Restore the objects from a backup, or run "
                              "'millrace storage accept-loss', which lists the lost events");
        }
        const bool does_not_open = place.failing && place.wanted && place.error && !storage::is_refusal(*place.error);
        if (!place.halted && !does_not_open) continue;
        all.push_back("container " + std::to_string(place.id.number()) +
                      (place.halted ? " is halted: " : " does not open: ") + place.error->detail());
    }
    return join(all, "; ");
}

std::string ContainerHost::refusals() const {
    for (const Place& place : places_) {
        if (place.failing && place.wanted && place.error && storage::is_refusal(*place.error))
            return "container " + to_string(place.id) + " does not open: " + place.error->detail();
    }
    for (const Place& place : places_) {
        const ContainerHandle& serving = parts_.directory.find(place.id);
        if (std::string refusals = serving ? serving->scrubber().refusals() : ""; !refusals.empty()) return refusals;
    }
    return "";
}

std::string ContainerHost::cleaner_trouble() const {
    for (const Place& place : places_) {
        if (std::string trouble = place.cleaner ? place.cleaner->trouble() : ""; !trouble.empty()) return trouble;
    }
    return "";
}

bool ContainerHost::any_in(State state) const {
    return std::ranges::any_of(places_, [state](const Place& place) { return place.state == state; });
}

void ContainerHost::stop() {
    closing_ = true;
    for (Place& place : places_) place.changed.notify_all();
}

Task<void> ContainerHost::stopped() {
    while (any_in(State::kServing) || any_in(State::kClosing)) co_await changed_.wait();
}

}  // namespace millrace::segmentstore
