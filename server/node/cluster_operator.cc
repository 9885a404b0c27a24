// SPDX-License-Identifier: Apache-2.0
#include "server/node/cluster_operator.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/base/transient.h"
#include "proto/controller/methods.h"
#include "segmentstore/storage/object_name.h"
#include "segmentstore/storage/refusal.h"

namespace millrace::server {

using cluster::Obstacles;
using cluster::Status;

namespace {

// Waiting cures neither a missing permission nor a refused login.
bool is_refused(const Result<Status>& status) {
    return !status &&
           (status.error().is(ErrorCode::kPermissionDenied) || status.error().is(ErrorCode::kUnauthenticated));
}

// Moves the sentences about refused objects out of the nodes' results, which keep those about damage.
Obstacles take_refusals(Obstacles& results) {
    Obstacles refusals;
    for (std::string& result : results) {
        const std::size_t begin = result.find(storage::kRefusesToRead);
        if (begin == std::string::npos) continue;
        refusals.push_back(result.substr(begin));
        result.resize(std::min(begin, result.rfind("; ", begin)));
    }
    std::erase(results, "");
    return refusals;
}

}  // namespace

Task<Result<Status>> ClusterOperator::ask(std::string_view method, std::string request) {
    MR_CO_TRY(const std::string reply, co_await call_(std::string{method}, std::move(request)));
    co_return cluster::decode_status(reply);
}

Task<Result<Status>> ClusterOperator::change(cluster::Change change) {
    Result<Status> status = co_await ask(proto::kChangeMethod, encode(change));
    if (status || !status.error().is(ErrorCode::kUnsupported)) co_return status;
    co_return Error{ErrorCode::kUnsupported,
                    "the controller does not know this command: it is an older Millrace, or another program. Name an "
                    "upgraded node in --controller"};
}

Result<void> ClusterOperator::note_wait(const Obstacles& obstacles, Deadline deadline) {
    const std::string reasons = join(obstacles, "; ");
    if (deadline.passed(clock_)) return Error{ErrorCode::kTimedOut, "the time is up: " + reasons};
    if (std::exchange(reported_reasons_, reasons) != reasons) waiting_(reasons);
    return ok();
}

Task<Result<Status>> ClusterOperator::wait_until(Condition condition, Deadline deadline) {
    for (;;) {
        Result<Status> status = co_await ask(proto::kStatusMethod, "");
        if (is_refused(status) || (!status && status.error().is(ErrorCode::kUnsupported))) co_return status;
        const Obstacles obstacles = status ? condition(*status) : Obstacles{status.error().detail()};
        if (obstacles.empty()) co_return status;
        MR_CO_TRY_VOID(note_wait(obstacles, deadline));
        co_await sleep_for(clock_, kPoll);
    }
}

Task<Result<Status>> ClusterOperator::wait_healthy(Deadline deadline) {
    const auto has_trouble = [](const Status& status) { return !cluster::health_obstacles(status).empty(); };
    for (;;) {
        MR_CO_TRY_VOID(co_await wait_until(cluster::health_obstacles, deadline));
        co_await sleep_for(clock_, kSteady);
        MR_CO_TRY(const Status steady, co_await wait_until([](const Status&) { return Obstacles{}; }, deadline));
        if (has_trouble(steady)) continue;
        // A standalone server makes no roll calls.
        if (steady.places.empty()) co_return steady;
        const Result<Status> called = co_await change({.kind = cluster::Change::Kind::kRollCall});
        if (is_refused(called) || (!called && deadline.passed(clock_))) co_return called;
        if (!called) {
            MR_CO_TRY_VOID(note_wait({called.error().detail()}, deadline));
            continue;
        }
        co_await sleep_for(clock_, kPoll);
        const Condition answered = [&](const Status& status) {
            return has_trouble(status) ? Obstacles{} : cluster::roll_call_obstacles(status, called->roll_call);
        };
        MR_CO_TRY(const Status fresh, co_await wait_until(answered, deadline));
        if (has_trouble(fresh)) continue;
        cluster::ChoreTally check{cluster::Chore::kCheck};
        const Result<Status> checked = co_await run_chore(check, deadline);
        if (is_refused(checked) || (!checked && deadline.passed(clock_))) co_return checked;
        if (!checked || has_trouble(*checked)) continue;
        const Obstacles losses = check.left_behind(*checked);
        if (losses.empty()) co_return checked;
        MR_CO_TRY_VOID(note_wait(losses, deadline));
    }
}

Task<Result<Status>> ClusterOperator::run_chore(cluster::ChoreTally& tally, Deadline deadline,
                                                std::optional<std::chrono::seconds> unserved_max) {
    constexpr std::chrono::seconds kRequestEvery{1};
    const cluster::Chore chore = tally.chore();
    std::optional<Deadline> served_by;
    // A wrong address should fail at once, but a controller that has answered may be restarting.
    for (bool has_answered = chore == cluster::Chore::kSweep;; has_answered = true) {
        const Result<Status> asked = co_await change(request_for(chore));
        if (!asked && !(has_answered && is_transient(asked.error()))) co_return asked;
        if (asked) {
            const std::uint64_t request = asked->chores[chore];
            const Condition ended = [=](const Status& status) { return chore_obstacles(status, chore, request); };
            MR_CO_TRY(const Status status, co_await wait_until(ended, deadline));
            const Obstacles missing = tally.add(status, request);
            if (missing.empty()) co_return status;
            if (unserved_max && !served_by) served_by = Deadline::after(clock_, *unserved_max);
            MR_CO_TRY_VOID(note_wait(missing, served_by.value_or(deadline)));
        } else {
            MR_CO_TRY_VOID(note_wait({asked.error().detail()}, deadline));
        }
        co_await sleep_for(clock_, kRequestEvery);
    }
}

Task<Result<Status>> ClusterOperator::flush(Deadline deadline, std::optional<std::chrono::seconds> unserved_max) {
    cluster::ChoreTally flushed{cluster::Chore::kFlush};
    MR_CO_TRY(const Status status, co_await run_chore(flushed, deadline, unserved_max));
    Obstacles losses = flushed.left_behind(status);
    const Obstacles unreadable = take_refusals(losses);
    if (losses.empty() && unreadable.empty()) co_return status;
    if (losses.empty())
        co_return Error{ErrorCode::kFailedPrecondition, "the flush is not confirmed: " + join(unreadable, "; ")};
    co_return Error{ErrorCode::kCorrupt,
                    "the flush is incomplete: " + join(losses, "; ") +
                        ". Restore the objects from a backup, or run 'millrace storage accept-loss'"};
}

Task<Result<Status>> ClusterOperator::trust_disks(Deadline deadline, std::function<void(const std::string&)> lost) {
    MR_CO_TRY_VOID(co_await change({.kind = cluster::Change::Kind::kTrustDisks}));
    std::set<std::string> reported;
    // A node reports a loss no later than it reports that it serves the container.
    const Condition served = [&](const Status& status) {
        Obstacles obstacles = cluster::serving_obstacles(status);
        const bool waits = !obstacles.empty();
        for (const Status::Node& node : status.nodes) {
            for (const cluster::Trouble& trouble : node.report.troubles) {
                if (trouble.part == "loss" && reported.insert(trouble.sentence).second) lost(trouble.sentence);
                if (waits && (trouble.part == "logs" || trouble.part == "damage"))
                    obstacles.push_back("node " + std::to_string(node.id) + ": " + trouble.sentence);
            }
        }
        return obstacles;
    };
    const Result<Status> status = co_await wait_until(served, deadline);
    if (status) co_return status;
    co_return Error{status.error().code(),
                    status.error().detail() +
                        ". Repeat the command if a node has restarted meanwhile. A container that stays halted needs "
                        "'millrace admin recover'"};
}

Task<Result<Status>> ClusterOperator::erase(Deadline deadline) {
    cluster::ChoreTally erased{cluster::Chore::kErase};
    MR_CO_TRY(const Status before, co_await run_chore(erased, deadline));
    cluster::ChoreTally swept{cluster::Chore::kSweep};
    MR_CO_TRY(const Status after, co_await run_chore(swept, deadline));
    Obstacles left = erased.left_behind(before);
    for (std::string& one : swept.left_behind(after)) left.push_back(std::move(one));
    if (left.empty()) co_return after;
    co_return Error{ErrorCode::kFailedPrecondition, "the erasure is incomplete: " + join(left, "; ")};
}

std::string ClusterOperator::UnknownObjects::code() const {
    const std::string list = join(names, " ") + " " + std::to_string(more);
    return hex_digits(crc32c(as_bytes(list)), 8);
}

Task<Result<ClusterOperator::UnknownObjects>> ClusterOperator::find_unknown(Deadline deadline) {
    cluster::ChoreTally check{cluster::Chore::kCheck};
    MR_CO_TRY(const Status status, co_await run_chore(check, deadline));
    UnknownObjects found{{}, check.more_unknown(), check.left_behind(status)};
    for (const auto& [container, epoch, sequence] : check.unknown()) {
        const ContainerId id{static_cast<std::uint32_t>(container)};
        found.names.push_back(storage::ObjectName{id, OwnerEpoch{epoch}, sequence}.to_string());
    }
    co_return found;
}

Task<Result<ClusterOperator::UnknownObjects>> ClusterOperator::remove_unknown(std::string code, Deadline deadline) {
    MR_CO_TRY(const UnknownObjects confirmed, co_await find_unknown(deadline));
    if (confirmed.names.empty()) co_return confirmed;
    if (confirmed.code() != code) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "nothing was removed, because the unknown objects are not those that the code stands for. Run "
                        "'millrace storage unknown' again"};
    }
    cluster::ChoreTally removal{cluster::Chore::kRemoveUnknown};
    MR_CO_TRY(const Status status, co_await run_chore(removal, deadline));
    MR_CO_TRY(const UnknownObjects left, co_await find_unknown(deadline));
    if (left.names.empty()) co_return confirmed;
    const Obstacles refusals = removal.left_behind(status);
    co_return Error{ErrorCode::kFailedPrecondition,
                    "long-term storage still holds " + counted(left.names.size() + left.more, "unknown object") + ": " +
                        (refusals.empty() ? "a container has moved, or new objects have appeared. Run 'millrace "
                                            "storage unknown' again"
                                          : join(refusals, "; "))};
}

std::string ClusterOperator::Losses::code() const { return hex_digits(crc32c(as_bytes(join(ranges, "\n"))), 8); }

Task<Result<ClusterOperator::Losses>> ClusterOperator::find_losses(bool reads_all, Deadline deadline) {
    cluster::ChoreTally list{reads_all ? cluster::Chore::kVerify : cluster::Chore::kListLosses};
    MR_CO_TRY(const Status status, co_await run_chore(list, deadline));
    Losses found{{list.losses().begin(), list.losses().end()}, list.left_behind(status), {}};
    found.unreadable = take_refusals(found.others);
    co_return found;
}

Task<Result<ClusterOperator::Losses>> ClusterOperator::accept_losses(std::string code, Deadline deadline) {
    MR_CO_TRY(Losses confirmed, co_await find_losses(false, deadline));
    if (confirmed.ranges.empty()) co_return confirmed;
    if (confirmed.code() != code) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "nothing was accepted, because the losses are not those that the code stands for. Run "
                        "'millrace storage accept-loss' again"};
    }
    cluster::ChoreTally acceptance{cluster::Chore::kAcceptLosses};
    MR_CO_TRY_VOID(co_await run_chore(acceptance, deadline));
    // This list waits until the damaged objects are replaced, and the next one until a snapshot says so.
    MR_CO_TRY_VOID(co_await find_losses(false, deadline));
    MR_CO_TRY(Losses left, co_await find_losses(false, deadline));
    // A list omits the losses in a refused object, so they would seem to be accepted.
    if (!left.unreadable.empty() && left.unreadable != confirmed.unreadable) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "some losses may not be accepted, because " + join(left.unreadable, "; ")};
    }
    std::erase_if(confirmed.ranges,
                  [&left](const std::string& one) { return std::ranges::binary_search(left.ranges, one); });
    if (!left.ranges.empty())
        left.others.emplace_back(
            "further events are lost, or a container has moved. Run 'millrace storage accept-loss' again");
    co_return Losses{std::move(confirmed.ranges), std::move(left.others), std::move(left.unreadable)};
}

}  // namespace millrace::server
