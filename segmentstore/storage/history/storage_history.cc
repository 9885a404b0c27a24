// SPDX-License-Identifier: Apache-2.0
//
// The checks, and the growth of the chain. history_start.cc has the steps of a start and of a stop.
#include "segmentstore/storage/history/storage_history.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"

namespace millrace::storage {

namespace {

// A write relies on a check of this age, so it seldom needs a request of its own. A rival waits twice as long.
constexpr std::chrono::seconds kCheckLasts = kHistoryPatience / 2;
// A listing that overlaps an extension still finds a link.
constexpr std::size_t kLinksKept = 3;
// The process that asked has died by then.
constexpr std::chrono::minutes kQuestionLasts{1};
// For steps that a sibling's write can spoil.
constexpr int kHistoryAttempts = 8;
// A rest costs as much as two listings, so it begins only when the links have paused.
constexpr std::chrono::seconds kRestAfter{8};
// A resting server still lists this often, which also checks the storage's mark.
constexpr std::chrono::minutes kRestingPoll{10};
constexpr std::chrono::milliseconds kCheckCollects{1};

Error contended() { return {ErrorCode::kUnavailable, "other nodes keep changing the record of the storage's history"}; }

template <class T>
void bound(std::vector<T>& list) {
    if (list.size() > HistoryRecord::kEntriesMax) list.erase(list.begin(), list.end() - HistoryRecord::kEntriesMax);
}

}  // namespace

StorageHistory::StorageHistory(Runtime runtime, std::unique_ptr<LongTermStorage> storage,
                               std::unique_ptr<HistoryKeeper> keeper, HistoryOptions options)
    : runtime_{runtime}, storage_{std::move(storage)}, keeper_{std::move(keeper)}, options_{std::move(options)} {
    keeper_->on_change([this] { work_.notify_all(); });
}

void StorageHistory::adopt(StoredHistory stored) {
    if (stored.record.sequence < record().sequence) return;
    if (stored.record.newest != record().newest) extended_at_ = runtime_.clock.now();
    stored_ = std::move(stored);
}

Task<Result<void>> StorageHistory::refresh() {
    const std::uint64_t seen = record().sequence;
    MR_CO_TRY(StoredHistory found, co_await keeper_->read());
    // The newest data may come back, so the chain must not continue from this record.
    if (found.record.sequence < seen && keeper_->is_shared())
        co_return Error{ErrorCode::kUnavailable, "ZooKeeper has lost data: its record of the storage's history is old"};
    adopt(std::move(found));
    co_return ok();
}

// The caller has made `next` from the present record, and has not waited since.
Task<Result<void>> StorageHistory::write(HistoryRecord next) {
    ++next.sequence;
    StoredHistory stored{std::move(next), stored_.version};
    MR_CO_TRY(stored.version, co_await keeper_->write(stored));
    adopt(std::move(stored));
    co_return ok();
}

std::optional<HistoryLink> StorageHistory::rival_in(const HistoryListing& listing) const {
    for (auto link = listing.links.rbegin(); link != listing.links.rend(); ++link) {
        if (link->number > accepted_ && record().is_foreign(*link)) return *link;
    }
    return std::nullopt;
}

bool StorageHistory::lacks_newest(const HistoryListing& listing) const {
    if (options_.role == HistoryRole::kOperator || MR_MUTANT("history.accepts_older_storage")) return false;
    return record().newest.number != 0 && !listing.links.contains(record().newest);
}

Error StorageHistory::lose(std::string why) {
    if (lost_) return *lost_;
    lost_ = Error{ErrorCode::kFailedPrecondition, std::move(why)};
    if (admitted_ && options_.on_lost) options_.on_lost(*lost_);
    return *lost_;
}

Error StorageHistory::another_storage(ErrorCode code) const {
    return {code, "'" + storage_->place() +
                      "' is not the cluster's present long-term storage, but a copy or an older " +
                      "state of it: it differs from that of " + record().writer +
                      ". Give all nodes the same --storage, and check the mount. If only this copy is left, run " +
                      "'millrace cluster trust-storage', which accepts the loss of what it lacks"};
}

Task<Result<HistoryListing>> StorageHistory::look(bool answers) {
    for (int attempt = 0; attempt < kHistoryAttempts; ++attempt) {
        if (lost_) co_return *lost_;
        const MonotonicTime began = runtime_.clock.now();
        const HistoryLink newest_before = record().newest;
        MR_CO_TRY(HistoryListing listing, co_await folder_.list());
        // Answer first, because a server without ZooKeeper still acknowledges events.
        if (std::exchange(answers, false)) co_await answer(listing);
        const bool needs_record = rival_in(listing) || lacks_newest(listing);
        if (needs_record && keeper_->is_shared() && !MR_MUTANT("history.judges_by_old_record"))
            MR_CO_TRY_VOID(co_await refresh());
        if (const std::optional<HistoryLink> rival = rival_in(listing)) {
            if (keeper_->is_shared() && !MR_MUTANT("history.judges_by_old_record")) {
                // The read may have been stale, and the verdict is final.
                const Result<void> current = co_await write(record());
                if (!current && current.error().is(ErrorCode::kVersionMismatch)) continue;
                MR_CO_TRY_VOID(current);
            }
            std::vector<std::string> names{HistoryFolder::link_name(*rival)};
            const std::string writer = co_await folder_.writers(std::move(names));
            co_return lose(
                "the long-term storage '" + storage_->place() + "' has moved on without this " +
                (keeper_->is_shared()
                     ? "cluster: " + writer + " has changed it, and ZooKeeper has no record of that. So this cluster " +
                           "is a clone, or was rolled back. Give a clone its own copy of the storage; after " +
                           "a rollback, put the newest disks back or run 'millrace admin recover'"
                     : "data directory: " + writer + " has changed it. So this server is a clone, or " +
                           "was rolled back. Use the newest directory, or a copy of the storage from the same moment") +
                ". See docs/operate/copies.md");
        }
        // The link may be younger than the listing.
        if (lacks_newest(listing) && record().newest != newest_before) continue;
        behind_ = lacks_newest(listing);
        if (!behind_) checked_at_ = std::max(checked_at_, began);
        co_return listing;
    }
    co_return contended();
}

// A standalone server has no other node that could write to another copy, so it continues on an older one.
Task<Result<HistoryListing>> StorageHistory::check() {
    MR_CO_TRY(HistoryListing listing, co_await look());
    if (behind_ && keeper_->is_shared()) co_return another_storage(ErrorCode::kUnavailable);
    co_return listing;
}

Task<Result<void>> StorageHistory::check_together() {
    if (const std::shared_ptr<SharedCheck> joined = next_check_) {
        while (!joined->outcome) co_await joined->done.wait();
        co_return *joined->outcome;
    }
    next_check_ = std::make_shared<SharedCheck>();
    co_await sleep_for(runtime_.clock, kCheckCollects);
    const std::shared_ptr<SharedCheck> mine = std::exchange(next_check_, nullptr);
    const Result<HistoryListing> checked = co_await check();
    mine->outcome.emplace(checked ? ok() : checked.error());
    mine->done.notify_all();
    co_return *mine->outcome;
}

Task<Result<void>> StorageHistory::may_change(Change change) {
    if (MR_MUTANT("history.changes_unchecked")) co_return ok();
    Clock& clock = runtime_.clock;
    Result<void> allowed = ok();
    if (options_.role == HistoryRole::kServer) {
        if (change == Change::kDocument && !MR_MUTANT("history.document_without_link")) {
            // A recovery trusts the newest copy of the metadata, so no history with older metadata may survive one.
            allowed = co_await refresh();
            if (allowed) allowed = co_await extend(record().next_number());
        } else if (clock.now() >= std::max(extended_at_ + kLinkEvery, retry_at_) &&
                   !MR_MUTANT("history.change_without_link")) {
            // Without ZooKeeper or free space the chain cannot grow, and the owner must still be able to make room.
            (void)co_await extend(record().newest.number + 1);
        }
    }
    if (allowed && (lost_ || behind_ || change != Change::kWrite || clock.now() >= checked_at_ + kCheckLasts)) {
        allowed = co_await check_together();
    }
    if (!allowed) {
        const Error& error = allowed.error();
        const bool keeps_code = error.is(ErrorCode::kClosed) || error.is(ErrorCode::kNoSpace);
        co_return Error{keeps_code ? error.code() : ErrorCode::kUnavailable, error.detail()};
    }
    note_change();
    co_return ok();
}

Task<Result<void>> StorageHistory::extend(std::uint64_t needed) {
    const MonotonicTime retry_before = retry_at_;
    const Permits::Permit permit = co_await extending_.take();
    if (record().newest.number >= needed && is_recorded_member()) co_return ok();
    // Callers that have queued behind a slow failure do not repeat it one by one.
    if (retry_at_ != retry_before) co_return Error{ErrorCode::kUnavailable, "the storage's history cannot be extended"};
    Result<void> done = contended();
    for (int attempt = 0; attempt < kHistoryAttempts; ++attempt) {
        done = co_await try_to_extend(needed);
        if (done || !done.error().is(ErrorCode::kVersionMismatch)) break;
        done = contended();
        co_await sleep_for(runtime_.clock, std::chrono::milliseconds{runtime_.random.between(1, 4u << attempt)});
    }
    if (!done) retry_at_ = runtime_.clock.now() + kLinkEvery;
    co_return done;
}

Task<Result<void>> StorageHistory::try_to_extend(std::uint64_t needed) {
    if (keeper_->is_shared()) MR_CO_TRY_VOID(co_await refresh());
    MR_CO_TRY(const HistoryListing listing, co_await check());
    if (record().newest.number >= needed && is_recorded_member()) co_return ok();
    // A repeated attempt keeps its plan, so that an outage does not fill the record. No process takes over the plan of
    // another, which might create the same link in another storage or another history.
    if (plan_.number < std::max(needed, record().newest.number + 1) || !is_recorded_member()) {
        const std::uint64_t listed = listing.links.empty() ? 0 : listing.links.rbegin()->number;
        const HistoryLink link{std::max(record().next_number(), listed + 1), runtime_.random.next()};
        HistoryRecord next = record();
        if (!MR_MUTANT("history.link_before_record")) next.planned.push_back(link);
        bound(next.planned);
        enter_as_member(next);
        MR_CO_TRY_VOID(co_await write(std::move(next)));
        others_are_gone_ = false;
        plan_ = link;
    }
    MR_CO_TRY_VOID(co_await folder_.create(HistoryFolder::link_name(plan_), options_.name));
    co_return co_await confirm_link();
}

// Each of two rivals lists after it has created its link, so at least one of them sees the other's.
Task<Result<void>> StorageHistory::confirm_link() {
    Result<HistoryListing> listing = co_await check();
    if (!listing) {
        // The link must not stop the history that has won.
        if (lost_) (void)co_await folder_.remove(HistoryFolder::link_name(plan_));
        co_return listing.error();
    }
    // A rival that rests on would acknowledge events, but change nothing. The next link tries again.
    (void)co_await folder_.wake(listing->rests);
    if (record().newest.number < plan_.number) {
        HistoryRecord next = record();
        next.newest = plan_;
        next.writer = options_.name + " with '" + storage_->place() + "'";
        std::erase_if(next.planned, [this](HistoryLink link) { return link.number <= plan_.number; });
        next.heard.assign(listing->questions.begin(), listing->questions.end());
        bound(next.heard);
        MR_CO_TRY_VOID(co_await write(std::move(next)));
    }
    behind_ = false;
    std::set<HistoryLink>& links = listing->links;
    for (; links.size() > kLinksKept && links.begin()->number < plan_.number; links.erase(links.begin())) {
        if (!co_await folder_.remove(HistoryFolder::link_name(*links.begin()))) break;
    }
    co_return ok();
}

void StorageHistory::enter_as_member(HistoryRecord& next) const {
    if (options_.role != HistoryRole::kServer) return;
    // A member that was only slow enters again.
    for (HistoryMember& member : next.members) member.runs = member.runs && !others_are_gone_;
    std::erase_if(next.members, [this](const HistoryMember& member) { return member.node == options_.node; });
    next.members.push_back({options_.node, options_.place, !stopping_});
    bound(next.members);
}

bool StorageHistory::is_recorded_member() const {
    const auto& members = record().members;
    return options_.role != HistoryRole::kServer ||
           std::ranges::find(members, HistoryMember{options_.node, options_.place, !stopping_}) != members.end();
}

Task<void> StorageHistory::answer(HistoryListing listing) {
    if (MR_MUTANT("history.never_answers")) co_return;
    const MonotonicTime now = runtime_.clock.now();
    std::erase_if(answered_, [&](const auto& one) { return !listing.questions.contains(one.first); });
    for (const std::uint64_t question : listing.questions) {
        if (const auto known = answered_.find(question); known != answered_.end()) {
            if (now - known->second >= kQuestionLasts) co_await folder_.withdraw(question);
            continue;
        }
        if (std::ranges::count(record().heard, question) == 0) is_asked_ = true;
        work_.notify_all();
        if (co_await folder_.create(HistoryFolder::answer_name(question, runtime_.random.next()), options_.name))
            answered_[question] = now;
    }
    for (const auto& [question, names] : listing.answers) {
        if (listing.questions.contains(question)) continue;
        for (const std::string& name : names) (void)co_await folder_.remove(name);
    }
}

bool StorageHistory::is_calm() const {
    return options_.may_rest && !stopping_ && !behind_ && !is_asked_ && owed_ <= record().newest.number &&
           runtime_.clock.now() >= std::max(extended_at_, stirred_at_) + kRestAfter;
}

// The server creates its document and then lists, and an asker creates its question and then lists. So at least one
// sees the other. Any doubt ends a rest, and so does a late removal.
Task<bool> StorageHistory::listen() {
    const MonotonicTime began = runtime_.clock.now();
    if (rests_ && is_calm() && began < listened_at_ + kRestingPoll) {
        if (co_await folder_.has_rest(*rest_)) {
            heard_at_ = began;
            co_return true;
        }
        stirred_at_ = runtime_.clock.now();
    }
    rests_ = false;
    const std::optional<std::uint64_t> created = rest_;
    const Result<HistoryListing> listing = co_await look(true);
    const bool is_woken = listing && created && !listing->rests.contains(*created);
    if (is_woken) rest_.reset();
    if (!listing || is_woken || !listing->questions.empty() || listing->is_taken) stirred_at_ = runtime_.clock.now();
    if (!is_calm()) co_return listing.ok();
    rests_ = created.has_value();
    listened_at_ = heard_at_ = began;
    // A slow write must not delay the next poll.
    if (!rest_ && !std::exchange(prepares_rest_, true))
        gate_.spawn(runtime_.executor, [this] { return prepare_rest(); });
    co_return true;
}

Task<void> StorageHistory::prepare_rest() {
    const std::uint64_t nonce = runtime_.random.next();
    if (co_await folder_.create(HistoryFolder::rest_name(nonce), options_.name))
        rest_ = nonce;
    else if (!stopping_)
        co_await stopped_.wait_until(runtime_.clock, runtime_.clock.now() + kRestingPoll);
    prepares_rest_ = false;
}

Task<void> StorageHistory::keep_listening() {
    while (!stopping_ && !lost_) {
        co_await stopped_.wait_until(runtime_.clock, runtime_.clock.now() + kHistoryPoll);
        if (stopping_) continue;
        if (co_await listen() || lost_) continue;
        const std::string owner = co_await folder_.new_owner(runtime_);
        if (owner.empty() || MR_MUTANT("history.outlives_recovery")) continue;
        (void)lose("a recovery or an import has given the long-term storage '" + storage_->place() + "' to " + owner +
                   ", so this server could never store the events that it acknowledges. Use the " +
                   "new cluster, whose nodes need new data directories");
    }
}

Task<void> StorageHistory::keep_extending() {
    Clock& clock = runtime_.clock;
    while (!stopping_ && !lost_) {
        bool is_current = true;
        if (keeper_->may_have_changed()) is_current = (co_await refresh()).ok();
        const std::uint64_t newest = record().newest.number;
        std::uint64_t needed = record().wanted;
        if (is_asked_ || (behind_ && !keeper_->is_shared())) needed = std::max(needed, newest + 1);
        // A link after the last change tells this history from a copy that was made just before that change.
        if (clock.now() >= extended_at_ + kLinkEvery && !MR_MUTANT("history.no_link_after_change"))
            needed = std::max(needed, owed_);
        if (is_current && !stopping_ && (needed > newest || !is_recorded_member())) {
            const bool was_asked = std::exchange(is_asked_, false);
            if (co_await extend(needed)) continue;
            is_asked_ = is_asked_ || was_asked;
            // Our own attempt may have changed the record, which is no reason to repeat it at once.
            if (!stopping_) co_await stopped_.wait_until(clock, clock.now() + kHistoryPoll);
        } else if (!stopping_ && (!is_current || !keeper_->may_have_changed())) {
            co_await work_.wait_until(clock, clock.now() + kHistoryPoll);
        }
    }
}

}  // namespace millrace::storage
