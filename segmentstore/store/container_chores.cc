// SPDX-License-Identifier: Apache-2.0
//
// Does the chores of single containers, and removes the local tables of containers that have moved away.
#include <utility>

#include "common/base/text.h"
#include "segmentstore/log/erasure_timer.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/store/container_host.h"
#include "segmentstore/tables/shared.h"
#include "segmentstore/tables/tables.h"
#include "segmentstore/topics/cleaner.h"
#include "segmentstore/topics/loss_plan.h"

namespace millrace::segmentstore {

namespace {

using cluster::Chore;

constexpr std::chrono::milliseconds kChorePoll{100};
constexpr std::chrono::seconds kListingRetry{1};

std::string describe_unknown(const std::vector<storage::ObjectName>& objects) {
    const std::string more = objects.size() > 1 ? " and " + std::to_string(objects.size() - 1) + " more" : "";
    return "long-term storage holds the unknown object " + objects.front().to_string() + more +
           " (see 'millrace storage unknown')";
}

// Adds the examination of the suspects to a check.
Task<Result<tiering::StorageFindings>> check_and_examine(container::Container& container) {
    MR_CO_TRY(const Gate::Pass pass, container.enter());
    MR_CO_TRY(tiering::StorageFindings found, co_await container.check_storage());
    MR_CO_TRY(const bool is_mending, co_await container.scrubber().examine());
    // The compactor may have replaced a lost object between the two steps.
    if (!found.losses.empty() && !found.is_mending && !is_mending) {
        MR_CO_TRY(found, co_await container.check_storage());
    }
    found.is_mending = found.is_mending || is_mending;
    if (const std::string damage = container.scrubber().report(); !damage.empty())
        found.losses += (found.losses.empty() ? "" : "; ") + damage;
    co_return found;
}

}  // namespace

// The garbage in the store may already be a whole period old, so it waits only for as long as a first round does.
void ContainerHost::expect_stale_tables(Place& place) {
    if (options_.tables == nullptr || options_.logs_share_a_journal) return;
    const MonotonicTime now = parts_.runtime.clock.now();
    place.remove_tables_at = place.needs_sweep ? now : log::ErasureTimer{options_.tables->purge_every, now}.due();
}

// A halted container keeps its local store, which may be the only intact copy.
Task<void> ContainerHost::wait_while_away(Place& place) {
    Clock& clock = parts_.runtime.clock;
    if (place.halted || !place.remove_tables_at) co_return co_await place.changed.wait();
    if (clock.now() < *place.remove_tables_at) {
        co_await place.changed.wait_until(clock, *place.remove_tables_at);
        co_return;
    }
    const Result<void> removed =
        co_await options_.tables->engine.destroy(parts_.runtime, options_.tables->directory_of(place.id));
    place.tables_error = removed ? "" : ": " + removed.error().detail();
    if (removed) place.needs_sweep = false;
    place.remove_tables_at = removed ? std::nullopt : std::optional{clock.now() + kRetryMax};
}

void ContainerHost::begin_chore(Chore chore) {
    for (Place& place : places_) {
        place.chores[chore] = nullptr;
        if (chore == Chore::kSweep && place.remove_tables_at) {
            place.needs_sweep = true;
            place.remove_tables_at = parts_.runtime.clock.now();
            place.changed.notify_all();
        }
        if (place.state == State::kServing) begin_work(place, chore);
    }
}

void ContainerHost::begin_work(Place& place, Chore chore) {
    const char* const obstacle =
        chore == Chore::kCheck ? "long-term storage is being checked" : "it has not finished yet";
    place.chores[chore] = std::make_shared<Work>(Work{obstacle});
    gate_.spawn(parts_.runtime.executor,
                [this, &place, chore, work = place.chores[chore]] { return do_chore(place, chore, work); });
}

Task<void> ContainerHost::do_chore(Place& place, Chore chore, WorkPtr work) {
    Clock& clock = parts_.runtime.clock;
    const auto is_wanted = [&] { return place.chores[chore] == work; };
    if (!is_wanted()) co_return;
    if (chore == Chore::kCheck) co_return co_await check_storage(place, chore, work);
    if (chore == Chore::kRemoveUnknown) co_return co_await remove_unknown(place, work);
    const ContainerHandle container = parts_.directory.find(place.id);
    // The sweep covers a container that has come here since its erasure elsewhere, and has found an old local store.
    tables::Tables* const its_tables = parts_.directory.tables_of(place.id);
    if (its_tables != nullptr && (chore == Chore::kErase || (chore == Chore::kSweep && !its_tables->was_erased()))) {
        its_tables->erase();
        while (is_wanted()) {
            std::string obstacle = its_tables->erasure_obstacle();
            if (obstacle.empty()) break;
            work->obstacle = std::move(obstacle);
            co_await sleep_for(clock, kChorePoll);
        }
    }
    if (chore == Chore::kErase && is_wanted() && place.cleaner != nullptr) {
        place.cleaner->erase();
        while (is_wanted()) {
            std::string obstacle = place.cleaner->erasure_obstacle();
            if (obstacle.empty()) break;
            work->obstacle = std::move(obstacle);
            co_await sleep_for(clock, kChorePoll);
        }
    }
    if (!is_wanted()) co_return;
    if (chore == Chore::kSweep) {
        place.needs_sweep = false;
        co_return work->obstacle.clear();
    }
    // A failure also closes the container, which ends the work.
    if (!co_await container->wait_settled(container->fact(container->admitted())) || !is_wanted()) co_return;
    const container::Ticket ticket = chore == Chore::kErase ? container->erase_now() : container->flush();
    while (is_wanted()) {
        std::string missing = container->missing(ticket);
        if (missing.empty()) break;
        work->obstacle = std::move(missing);
        co_await sleep_for(clock, kChorePoll);
    }
    if (chore == Chore::kFlush || chore == Chore::kVerify) co_await find_suspects(place, chore, work);
    if (chore >= Chore::kVerify) co_return co_await settle_losses(place, chore, work);
    co_await check_storage(place, chore, work);
}

Task<void> ContainerHost::find_suspects(Place& place, Chore chore, WorkPtr work) {
    const ContainerHandle container = parts_.directory.find(place.id);
    const std::function<bool()> is_wanted = [&] { return place.chores[chore] == work; };
    container::ObjectId done;
    const auto look = [&]() -> Task<Result<void>> {
        MR_CO_TRY(const Gate::Pass pass, container->enter());
        if (chore == Chore::kFlush) co_return co_await container->scrubber().check_sizes();
        // A lost index hides its members.
        MR_CO_TRY(const tiering::StorageFindings found, co_await container->check_storage());
        if (found.is_mending) co_return Error{ErrorCode::kUnavailable, "a lost object is being replaced"};
        work->obstacle = "its objects are being read";
        co_return co_await container->scrubber().read_all(done, is_wanted);
    };
    while (is_wanted()) {
        const Result<void> looked = co_await look();
        if (looked) break;
        work->obstacle = "its objects cannot be checked: " + looked.error().detail();
        co_await sleep_for(parts_.runtime.clock, kListingRetry);
    }
}

// The operator has confirmed the result of the last list. A container that has moved since has none.
Task<void> ContainerHost::settle_losses(Place& place, Chore chore, WorkPtr work) {
    const ContainerHandle container = parts_.directory.find(place.id);
    const WorkPtr confirmed = chore == Chore::kAcceptLosses ? place.chores[Chore::kListLosses] : nullptr;
    const auto settle = [&]() -> Task<Result<void>> {
        MR_CO_TRY(const tiering::StorageFindings found, co_await check_and_examine(*container));
        if (found.is_mending) co_return Error{ErrorCode::kUnavailable, "a damaged object is being replaced"};
        MR_CO_TRY(topics::LossPlan plan, co_await topics::plan_losses(*container));
        work->left_behind = plan.lines.empty() && plan.refusals.empty() ? found.losses : join(plan.refusals, "; ");
        work->refusals = container->scrubber().refusals();
        if (chore != Chore::kAcceptLosses) work->losses = plan.lines;
        if (!confirmed || confirmed->losses != plan.lines || place.chores[chore] != work) co_return ok();
        co_return co_await topics::accept_losses(*container, std::move(plan));
    };
    while (place.chores[chore] == work) {
        const Result<void> settled = co_await settle();
        if (settled) co_return work->obstacle.clear();
        // The borders of a loss depend on the objects around it.
        if (storage::is_refusal(settled.error())) {
            work->refusals = storage::kRefusesToRead + ("what container " + to_string(place.id)) +
                             " needs to list its losses: " + settled.error().detail();
            co_return work->obstacle.clear();
        }
        work->obstacle = settled.error().detail();
        co_await sleep_for(parts_.runtime.clock, kListingRetry);
    }
}

Task<void> ContainerHost::check_storage(Place& place, Chore chore, WorkPtr work) {
    const ContainerHandle container = parts_.directory.find(place.id);
    while (place.chores[chore] == work) {
        Result<tiering::StorageFindings> found = co_await check_and_examine(*container);
        if (!found || found->is_mending) {
            work->obstacle = found ? found->losses + "; a replacement is being made"
                                   : "its objects cannot be checked: " + found.error().detail();
            co_await sleep_for(parts_.runtime.clock, kListingRetry);
            continue;
        }
        if (chore != Chore::kErase || found->hides_unknown) work->refusals = container->scrubber().refusals();
        if (chore != Chore::kErase)
            work->left_behind = found->losses;
        else if (found->hides_unknown)
            work->left_behind = (found->losses.empty() ? "an index is unreadable for now" : found->losses) +
                                ", so unknown objects cannot be told from the members of an index";
        else if (!found->unknown.empty())
            work->left_behind = describe_unknown(found->unknown);
        if (chore == Chore::kCheck) work->unknown = std::move(found->unknown);
        co_return work->obstacle.clear();
    }
}

// The operator has confirmed the result of the last check. A container that has moved since has none.
Task<void> ContainerHost::remove_unknown(Place& place, WorkPtr work) {
    const ContainerHandle container = parts_.directory.find(place.id);
    const WorkPtr confirmed = place.chores[Chore::kCheck];
    while (confirmed && !confirmed->unknown.empty() && place.chores[Chore::kRemoveUnknown] == work) {
        const Result<void> removed = co_await container->remove_unknown(confirmed->unknown);
        if (removed) break;
        if (removed.error().is(ErrorCode::kFailedPrecondition)) {
            work->left_behind = removed.error().detail();
            break;
        }
        work->obstacle = "its unknown objects cannot be removed: " + removed.error().detail();
        co_await sleep_for(parts_.runtime.clock, kListingRetry);
    }
    work->obstacle.clear();
}

void ContainerHost::add_progress(Chore chore, ChoreProgress& progress) const {
    for (const Place& place : places_) {
        const WorkPtr& work = place.chores[chore];
        std::string obstacle = work ? work->obstacle : "";
        if (work && obstacle.empty()) {
            progress.covered.insert(place.id);
            if (!work->left_behind.empty()) progress.left_behind.push_back(work->left_behind);
            if (progress.refusals.empty()) progress.refusals = work->refusals;
            progress.unknown.insert(progress.unknown.end(), work->unknown.begin(), work->unknown.end());
            progress.losses.insert(progress.losses.end(), work->losses.begin(), work->losses.end());
        }
        if (!work && chore == Chore::kSweep && place.needs_sweep)
            obstacle = place.halted ? "it is halted, and keeps its tables"
                                    : "its old tables are being removed" + place.tables_error;
        if (progress.obstacle.empty() && !obstacle.empty())
            progress.obstacle = "container " + to_string(place.id) + ": " + obstacle;
    }
}

}  // namespace millrace::segmentstore
