// SPDX-License-Identifier: Apache-2.0
//
// The start and the stop of a process. A copy of a running server has the same chain as its original, so it must not
// extend that chain before it has asked whether the original lives.
#include <algorithm>

#include "common/base/transient.h"
#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "segmentstore/storage/history/storage_history.h"

namespace millrace::storage {

namespace {

// Nodes of the same cluster hear a question through ZooKeeper, and need no poll.
constexpr std::chrono::seconds kSiblingPatience{1};
constexpr std::chrono::seconds kRecordStopWait{2};

}  // namespace

Task<Result<void>> StorageHistory::admit() {
    MR_CO_TRY_VOID(co_await refresh());
    const bool is_operator = options_.role == HistoryRole::kOperator;
    if (is_operator) {
        MR_CO_TRY(const HistoryListing listing, co_await folder_.list());
        // Running nodes extend the chain meanwhile, so read the record again.
        MR_CO_TRY_VOID(co_await refresh());
        if (const std::optional<HistoryLink> rival = rival_in(listing)) accepted_ = rival->number;
    }
    MR_CO_TRY_VOID(co_await look());
    // This process holds the lock of its directory, so an earlier one in the same place has ended, and was no rival.
    const auto is_here = [this](const HistoryMember& member) {
        return member.node == options_.node && member.place == options_.place && options_.place != 0;
    };
    const auto may_live = [&](const HistoryMember& member) { return member.runs && !is_here(member); };
    const bool is_alone = options_.is_known_alone || (std::ranges::none_of(record().members, may_live) && !behind_);
    if ((!is_alone || is_operator) && !MR_MUTANT("history.starts_without_asking"))
        MR_CO_TRY_VOID(co_await ask(std::ranges::any_of(record().members, is_here)));
    if (behind_) {
        if (keeper_->is_shared()) co_return another_storage(ErrorCode::kFailedPrecondition);
        MR_LOG_WARN("long-term storage is older than the data directory", {"storage", storage_->place()});
    }
    if (options_.role == HistoryRole::kVisitor) co_return ok();
    const std::uint64_t needed = record().next_number();
    if (const Result<void> taken = co_await extend(needed); !taken) {
        // A server must start on a storage that takes no writes: appends need none, and only a server can make room.
        if (is_operator || lost_ || (behind_ && keeper_->is_shared()) || taken.error().is(ErrorCode::kClosed))
            co_return taken;
        MR_LOG_WARN("the history of long-term storage cannot be extended yet", {"reason", taken.error()});
        owed_ = needed;
    }
    if (is_operator) co_return ok();
    admitted_ = true;
    gate_.spawn(runtime_.executor, [this] { return keep_listening(); });
    gate_.spawn(runtime_.executor, [this] { return keep_extending(); });
    co_return ok();
}

Task<Result<void>> StorageHistory::ask(bool is_original) {
    const std::uint64_t question = runtime_.random.next();
    const Result<void> asked = co_await folder_.create(HistoryFolder::question_name(question), options_.name);
    // Nobody could answer in a storage that takes no documents.
    if (!asked) co_return is_transient(asked.error()) && !is_original ? asked : ok();
    const Result<void> outcome = co_await await_answer(question, is_original);
    co_await folder_.withdraw(question);
    co_return outcome;
}

// Running servers answer with a link. That of a rival is foreign. That of a sibling is in the record, together with the
// questions that the sibling saw, so each of the two has then seen a fresh document of the other.
Task<Result<void>> StorageHistory::await_answer(std::uint64_t question, bool is_original) {
    Clock& clock = runtime_.clock;
    MonotonicTime began = clock.now();
    std::set<std::uint64_t> woken;
    Backoff pauses{std::chrono::milliseconds{10}, std::chrono::milliseconds{400}};
    std::uint64_t wanted = 0;
    bool is_unheard = false;
    bool is_older = false;
    std::vector<std::string> answers;
    for (bool is_last = false; !is_last;) {
        if (keeper_->is_shared() && wanted == 0) {
            HistoryRecord next = record();
            const std::uint64_t number = next.wanted = next.next_number();
            const Result<void> written = co_await write(std::move(next));
            if (written) wanted = number;
            if (!written && !written.error().is(ErrorCode::kVersionMismatch)) co_return written;
        }
        co_await sleep_for(clock, pauses.next());
        if (interrupted_) co_return Error{ErrorCode::kClosed, "the server stops"};
        const MonotonicTime looked = clock.now();
        if (keeper_->is_shared()) MR_CO_TRY_VOID(co_await refresh());
        MR_CO_TRY(HistoryListing listing, co_await look());
        // Silence proves nothing while a server rests. The original must start on a storage that takes no removals.
        if (const Result<void> woke = co_await folder_.wake(listing.rests); !woke && !is_original) co_return woke;
        for (const std::uint64_t rest : listing.rests) {
            if (woken.insert(rest).second && !is_original) began = clock.now();
        }
        answers = std::move(listing.answers[question]);
        is_older = record().newest.number != 0 && !listing.links.contains(record().newest);
        if (!answers.empty() && !keeper_->is_shared()) {
            co_return lose(co_await folder_.writers(answers) + " runs on the long-term storage '" + storage_->place() +
                           "'. A clone of a server needs its own copy of the storage. See docs/operate/copies.md");
        }
        if (wanted != 0 && record().newest.number >= wanted) {
            is_unheard = std::ranges::count(record().heard, question) == 0 && !MR_MUTANT("history.one_way_proof");
            if (!is_unheard && !behind_) co_return ok();
            // A listing may lag, so ask again.
            wanted = 0;
        }
        const bool is_in_doubt = !is_original || is_unheard || behind_;
        is_last = looked - began >= (is_in_doubt ? kHistoryPatience : kSiblingPatience);
    }
    if (is_unheard) co_return another_storage(ErrorCode::kFailedPrecondition);
    if (is_original) co_return ok();
    others_are_gone_ = answers.empty();
    // The cluster's own nodes cannot extend a chain that has lost its newest link.
    if (answers.empty() || (is_older && accepted_ == 0)) co_return ok();
    // They are rivals, or siblings that cannot reach ZooKeeper. Only time will tell.
    co_return Error{ErrorCode::kUnavailable, "the long-term storage '" + storage_->place() + "' is in use by " +
                                                 co_await folder_.writers(answers) +
                                                 ", but no answer comes through this ZooKeeper"};
}

Task<void> StorageHistory::record_stop() {
    if (!admitted_ || std::exchange(stopping_, true) || lost_) co_return;
    stopped_.notify_all();
    work_.notify_all();
    const auto recorded = std::make_shared<OneShot<bool>>();
    // The link also keeps the storage for this history, against copies that were made while it ran.
    gate_.spawn(runtime_.executor,
                [this, recorded]() -> Task<void> { recorded->set((co_await extend(record().next_number())).ok()); });
    (void)co_await recorded->wait_until(runtime_.clock, runtime_.clock.now() + kRecordStopWait);
}

Task<void> StorageHistory::close() {
    stopping_ = true;
    stopped_.notify_all();
    work_.notify_all();
    storage_->give_up_after({});
    co_await gate_.close();
}

}  // namespace millrace::storage
