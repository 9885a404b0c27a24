// SPDX-License-Identifier: Apache-2.0
#include "server/node/disk_guard.h"

#include <algorithm>
#include <utility>

#include "common/cluster/state.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/log_record_path.h"
#include "server/node/cluster_bookies.h"
#include "server/node/retry.h"

namespace millrace::server {
namespace {

constexpr std::chrono::milliseconds kPredecessorPoll{200};

Error refuse_disk(std::string why) { return {ErrorCode::kFailedPrecondition, std::move(why)}; }

std::string mount_or_replace(std::uint32_t node) {
    return "Mount the node's disk, or add --replace-node " + std::to_string(node) + " if that disk is lost";
}

Task<Result<bool>> has_journal(Disk& disk, std::string directory) {
    const Result<std::vector<std::string>> names = co_await disk.list(directory + "/journal");
    if (!names && names.error().is(ErrorCode::kNotFound)) co_return false;
    if (!names) co_return names.error();
    co_return std::ranges::any_of(*names, [](const std::string& name) { return name.ends_with(".wal"); });
}

// The takeover that believes this node may run on any other, so the log's record must tell it of the loss. The change
// fences an owner or a waiting takeover, which then begins again.
Task<Result<void>> note_doubtful_tail(metadata::SettledStore& store, ContainerId log, std::uint32_t node) {
    const std::string path = ledger::record_path(log);
    const Result<metadata::Node> found = co_await store.get(path, metadata::Freshness::kLatest);
    if (!found) co_return found.error().is(ErrorCode::kNotFound) ? ok() : found.error();
    MR_CO_TRY(ledger::StoredRecord stored, ledger::decode_record(log, found->value));
    ledger::LogRecord& record = stored.record;
    if (!record.has_current() || std::ranges::count(record.ledgers.back().members, built_in_bookie(node)) == 0 ||
        std::exchange(record.lost_tail, true))
        co_return ok();
    const auto written = co_await store.set(path, ledger::encode_record(log, stored), found->stat.version);
    if (written) co_return ok();
    const Error& error = written.error();
    co_return error.is(ErrorCode::kVersionMismatch) ? Error{ErrorCode::kUnavailable, error.detail()} : error;
}

}  // namespace

Task<Result<void>> refuse_known_address(Runtime runtime, metadata::Sessions& sessions, std::string directory,
                                        std::string address) {
    if (address.empty()) co_return ok();
    co_return co_await retry_until_answered<void>(
        runtime, sessions, [&](metadata::MetadataStore& session) -> Task<Result<void>> {
            metadata::SettledStore store{session, runtime.clock};
            MR_CO_TRY(const std::uint32_t node, co_await node_at_address(store, address));
            if (node == 0) co_return ok();
            co_return refuse_disk("the data directory '" + directory + "' is empty, but node " + std::to_string(node) +
                                  " has stored events at this address, " + address + ". " + mount_or_replace(node) +
                                  "; a new node needs an unused --node-id");
        });
}

DiskGuard::DiskGuard(Runtime runtime, metadata::Sessions& sessions, DiskGuardOptions options)
    : runtime_{runtime}, sessions_{sessions}, options_{std::move(options)}, file_{runtime.disk, options_.directory} {}

std::string DiskGuard::named_directory() const { return "the data directory '" + options_.directory + "'"; }

bool DiskGuard::is_recorded_incarnation() const {
    const std::uint64_t recorded = stored_.record.incarnation();
    return recorded == state_.incarnation || (state_.proposed != 0 && recorded == state_.proposed);
}

bool DiskGuard::is_copy() const {
    const std::uint64_t birth = options_.birth();
    return birth != 0 && stored_.record.birth() != 0 && birth != stored_.record.birth();
}

Error DiskGuard::restored_zookeeper(const StoredDisk& found) const {
    return refuse_disk("ZooKeeper has lost data, probably because it was restored from an old copy: it has update " +
                       std::to_string(found.record.sequence()) + " of " + disk_path(options_.node) + ", but " +
                       named_directory() + " has seen update " +
                       std::to_string(std::max(state_.sequence, stored_.record.sequence())) +
                       ". Put ZooKeeper's newest data back, or rebuild the cluster with 'millrace admin recover'");
}

Task<Result<void>> DiskGuard::read_record(metadata::SettledStore& store) {
    MR_CO_TRY(stored_, co_await read_disk_record(store, options_.node));
    if (stored_.record.sequence() >= state_.sequence) co_return ok();
    MR_CO_TRY_VOID(co_await confirm_disk_record(store, options_.node, stored_));
    co_return restored_zookeeper(stored_);
}

Task<Result<void>> DiskGuard::admit() {
    MR_CO_TRY(state_, co_await file_.load());
    MR_CO_TRY(const bool journal, co_await has_journal(runtime_.disk, options_.directory));
    const auto attempt = [&](metadata::MetadataStore& session) -> Task<Result<void>> {
        metadata::SettledStore store{session, runtime_.clock};
        MR_CO_TRY_VOID(co_await read_record(store));
        if (stored_.exists() && !journal && !may_replace()) {
            co_return refuse_disk(named_directory() + " has no journal, but node " + std::to_string(options_.node) +
                                  " has stored events in one. " + mount_or_replace(options_.node) +
                                  "; a new node needs an unused --node-id");
        }
        if (!stored_.exists() && !journal && options_.replace && !options_.is_dispensable) {
            co_return refuse_disk("--replace-node: the cluster has no disk of node " + std::to_string(options_.node) +
                                  ". 'millrace cluster status' lists the nodes");
        }
        co_return co_await wait_until_alone(store);
    };
    co_return co_await retry_until_answered<void>(runtime_, sessions_, attempt, &interrupted_);
}

// A registration from another place belongs to a running copy, or to this node before its machine restarted.
Task<Result<void>> DiskGuard::wait_until_alone(metadata::SettledStore& store) {
    const Deadline expiry = Deadline::after(runtime_.clock, 2 * options_.session_timeout);
    const std::uint64_t first_sequence = stored_.record.sequence();
    for (;;) {
        // No retries here: after an outage of ZooKeeper, sessions get their whole time again, and so must this wait.
        const auto found = co_await store.unsettled().get(cluster::registration_path(options_.node));
        if (!found && found.error().is(ErrorCode::kNotFound)) break;
        if (!found) co_return found.error();
        MR_CO_TRY(const cluster::Registration other, cluster::decode_registration(found->value));
        if (other.place == options_.place) break;
        const std::string rival = "another process is registered as node " + std::to_string(options_.node) + ", at " +
                                  other.address().to_string();
        const bool may_be_ours = is_recorded_incarnation() && !is_copy() && stored_.record.sequence() == first_sequence;
        if (!may_be_ours && expiry.passed(runtime_.clock)) {
            co_return refuse_disk(rival + ", with a data directory other than '" + options_.directory +
                                  "'. Stop that process first, or give this one an empty directory and an unused "
                                  "--node-id");
        }
        if (waiting_.empty()) MR_LOG_WARN("this node waits before it opens its journal", {"reason", rival});
        waiting_ = rival + ". This one waits until it is gone";
        co_await sleep_for(runtime_.clock, kPredecessorPoll);
        if (interrupted_) co_return Error{ErrorCode::kClosed, "the node stops"};
        MR_CO_TRY_VOID(co_await read_record(store));
    }
    waiting_.clear();
    co_return ok();
}

std::string DiskGuard::reason_to_doubt() const {
    const records::DiskRecord& record = stored_.record;
    if (!stored_.exists() || MR_MUTANT("disk.never_doubts")) return "";
    if (record.journal() != as_text(bookie_->instance())) {
        // A new journal has no ledger's header, so no takeover accepts it as a witness anyway.
        return bookie_->written_before_open() == 0 ? "" : "is not the disk that the node used last";
    }
    if (!is_recorded_incarnation() || bookie_->written_before_open() < record.written()) {
        return "is an older copy of the node's disk";
    }
    // The record trails a running node, so it cannot tell a recent copy from the original.
    return is_copy() && !record.stopped() ? "is a copy of the disk of a node that did not shut down cleanly" : "";
}

Task<Result<void>> DiskGuard::claim(bookie::Bookie& bookie) {
    if (claimed_) co_return ok();
    bookie_ = &bookie;
    const std::uint64_t incarnation = runtime_.random.next() | 1;
    const auto attempt = [&](metadata::MetadataStore& session) -> Task<Result<void>> {
        metadata::SettledStore store{session, runtime_.clock};
        co_return co_await take_record(store, incarnation);
    };
    MR_CO_TRY_VOID(co_await retry_until_answered<void>(runtime_, sessions_, attempt, &interrupted_));
    state_ = {.incarnation = incarnation, .sequence = stored_.record.sequence()};
    // The file names this incarnation already, and watch_disk() repeats a failed save. A second claim would take the
    // record of the first for that of a newer disk.
    if (const Result<void> saved = co_await file_.save(state_); !saved) save_error_ = saved.error().detail();
    claimed_ = keeping_ = true;
    gate_.spawn(runtime_.executor, [this] { return keep_record(); });
    gate_.spawn(runtime_.executor, [this] { return watch_disk(); });
    co_return ok();
}

Task<Result<void>> DiskGuard::take_record(metadata::SettledStore& store, std::uint64_t incarnation) {
    const StoredDisk admitted = stored_;
    MR_CO_TRY(StoredDisk found, co_await read_disk_record(store, options_.node));
    if (found.record.incarnation() != admitted.record.incarnation()) {
        const bool is_ours = found.record.incarnation() == incarnation;      // an earlier attempt's reply was lost
        const bool is_late = found.record.incarnation() == state_.proposed;  // from a start that was interrupted
        if (!is_ours && !is_late) {
            co_return refuse_disk("another process has just started as node " + std::to_string(options_.node) +
                                  ". Give each node a data directory and a --node-id of its own");
        }
    }
    stored_ = std::move(found);
    if (stored_.record.incarnation() == incarnation) co_return ok();

    records::DiskRecord next = stored_.record;
    if (stored_.exists() && next.journal() != as_text(bookie_->instance()) && !may_replace()) {
        co_return refuse_disk(named_directory() + " does not have the journal that node " +
                              std::to_string(options_.node) + " used last. " + mount_or_replace(options_.node));
    }
    doubt_ = reason_to_doubt();
    if (!doubt_.empty()) {
        MR_PROBE("disk.doubted");
        MR_LOG_WARN("this node cannot vouch for the ledgers that it had", {"reason", named_directory() + " " + doubt_});
        MR_CO_TRY_VOID(co_await bookie_->distrust(named_directory() + " " + doubt_));
        next.set_doubt(next.sequence() + 1);
    } else if (options_.trust != 0 && options_.trust == next.doubt()) {
        MR_LOG_WARN("this node vouches for its ledgers again, as --trust-disk says");
        for (std::uint32_t log = 0; log < options_.logs; ++log)
            MR_CO_TRY_VOID(co_await note_doubtful_tail(store, ContainerId{log}, options_.node));
        MR_CO_TRY_VOID(co_await bookie_->trust());
        next.set_doubt(0);
    }
    // Name both incarnations on disk, so that a crash around the write below does not look like a rollback.
    if (is_recorded_incarnation()) state_.incarnation = next.incarnation();
    state_.proposed = incarnation;
    MR_CO_TRY_VOID(co_await file_.save(state_));
    next.set_journal(std::string{as_text(bookie_->instance())});
    next.set_incarnation(incarnation);
    next.set_written(bookie_->written());
    next.set_stopped(false);
    next.set_birth(options_.birth());
    next.set_address(options_.address);
    Result<StoredDisk> written = co_await write_disk_record(store, options_.node, stored_, std::move(next));
    if (!written && written.error().is(ErrorCode::kVersionMismatch)) {
        co_return Error{ErrorCode::kUnavailable, written.error().detail()};
    }
    MR_CO_TRY(stored_, std::move(written));
    co_return ok();
}

Task<bool> DiskGuard::pause() {
    const MonotonicTime end = runtime_.clock.now() + kRecordEvery;
    while (!stopping_ && runtime_.clock.now() < end) co_await changed_.wait_until(runtime_.clock, end);
    co_return !stopping_;
}

Task<void> DiskGuard::keep_record() {
    MonotonicTime compared = runtime_.clock.now();
    for (bool more = true; more;) {
        more = co_await pause();
        if (gate_.closed()) break;
        const bool is_idle = more && bookie_->written() == stored_.record.written();
        if (is_idle && runtime_.clock.now() - compared < kCompareEvery) continue;
        const Result<void> updated = co_await update_record();
        compared = runtime_.clock.now();
        if (updated || !updated.error().is(ErrorCode::kFailedPrecondition)) continue;
        options_.on_lost(updated.error());
        break;
    }
    keeping_ = false;
    changed_.notify_all();
}

Task<Result<void>> DiskGuard::update_record() {
    const std::shared_ptr<metadata::MetadataStore> session = sessions_.current();
    metadata::SettledStore store{*session, runtime_.clock, kRecordEvery};
    // Read first: a restored ZooKeeper, or a copy of this node, may have reached the same version of the znode.
    MR_CO_TRY(const StoredDisk found, co_await read_disk_record(store, options_.node));
    const bool is_older = found.record.sequence() < stored_.record.sequence();
    if (is_older || found.record.incarnation() != state_.incarnation) {
        MR_CO_TRY_VOID(co_await confirm_disk_record(store, options_.node, found));
        if (is_older) co_return restored_zookeeper(found);
        co_return refuse_disk("another process has started as node " + std::to_string(options_.node) +
                              ", with a data directory other than '" + options_.directory +
                              "'. Run only one of the two");
    }
    if (found.record.sequence() > std::max(sent_sequence_, stored_.record.sequence()))
        co_return co_await give_up_record(store, found);
    stored_ = found;
    if (bookie_->written() == found.record.written() && !journal_closed_) co_return ok();
    records::DiskRecord next = found.record;
    next.set_written(bookie_->written());
    next.set_stopped(journal_closed_);
    if (trusted_) next.set_doubt(0);
    sent_sequence_ = found.record.sequence() + 1;
    MR_CO_TRY(stored_, co_await write_disk_record(store, options_.node, found, std::move(next)));
    co_return ok();
}

// This process has written a record that it does not remember, so its machine has resumed from a snapshot with memory.
// Its journal may catch up with the recorded count, so only another incarnation tells the next start of the rollback.
Task<Result<void>> DiskGuard::give_up_record(metadata::SettledStore& store, StoredDisk found) {
    const std::string why = "this node has gone back in time, probably to a snapshot of its virtual machine";
    // If this fails, the next start repeats it.
    (void)co_await bookie_->distrust(why);
    records::DiskRecord next = found.record;
    next.set_incarnation(runtime_.random.next() | 1);
    MR_CO_TRY_VOID(co_await write_disk_record(store, options_.node, std::move(found), std::move(next)));
    co_return refuse_disk(why + ". Start it again; it then repairs " + named_directory());
}

// Logs leave a slow bookie, which then has no syncs to measure. So each save here also tests the disk's speed.
Task<void> DiskGuard::watch_disk() {
    MonotonicTime saved = runtime_.clock.now();
    while (co_await pause()) {
        if (trust_asked_) {
            if (co_await bookie_->trust()) {
                MR_LOG_WARN("this node vouches for its ledgers again, as 'millrace cluster trust-disks' says");
                trust_asked_ = false;
                trusted_ = true;
                doubt_.clear();
            }
        }
        const MonotonicTime begun = runtime_.clock.now();
        const bool was_slow = std::exchange(slow_, slow_ || bookie_->status().slow);
        const bool is_due = state_.sequence != stored_.record.sequence() && begun - saved >= kCompareEvery;
        if (!is_due && !was_slow && save_error_.empty()) continue;
        state_.sequence = stored_.record.sequence();
        const Result<void> done = co_await file_.save(state_);
        save_error_ = done ? "" : done.error().detail();
        saved = runtime_.clock.now();
        if (saved - begun < kSlowSync) slow_ = bookie_->status().slow;
    }
}

std::vector<cluster::Trouble> DiskGuard::troubles() const {
    if (bookie_ == nullptr) return {{"disk", waiting_}};
    const bookie::BookieStatus status = bookie_->status();
    std::string space, disk;
    if (status.full) {
        space = "the disk is full, so this node stores no new replicas. Free space in '" + options_.directory + "'";
    } else if (status.nearly_full) {
        space = "the disk is nearly full, so events move to long-term storage early. Free space in '" +
                options_.directory + "'";
    }
    if (status.damaged_ledgers > 0) {
        disk = (doubt_.empty() ? status.damage : named_directory() + " " + doubt_) +
               ". The node cannot vouch for its older ledgers until their events are in long-term storage";
        if (stored_.record.doubt() != 0) disk += " (doubt " + std::to_string(stored_.record.doubt()) + ")";
    } else if (!save_error_.empty()) {
        disk = save_error_;
    }
    const std::string speed = "the disk is slow: syncs take more than " + std::to_string(kSlowSync.count()) +
                              " ms. Appends do not wait for it while enough other bookies answer";
    // slow_ cannot show a stall, because watch_disk() may itself wait for the disk.
    return {
        {"disk", disk}, {"disk space", space}, {"disk speed", slow_ && status.stall.empty() ? speed : status.stall}};
}

Task<void> DiskGuard::record_stop() {
    journal_closed_ = true;
    stopping_ = true;
    changed_.notify_all();
    const MonotonicTime latest = runtime_.clock.now() + kStopTimeout;
    while (keeping_ && runtime_.clock.now() < latest) co_await changed_.wait_until(runtime_.clock, latest);
}

Task<void> DiskGuard::close() {
    stopping_ = true;
    gate_.shut();
    changed_.notify_all();
    co_await gate_.close();
    if (!claimed_ || state_.sequence >= stored_.record.sequence()) co_return;
    state_.sequence = stored_.record.sequence();
    (void)co_await file_.save(state_);
}

}  // namespace millrace::server
