// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/groups/bookmark_world.h"

#include "common/base/text.h"
#include "common/model/routing_hash.h"

namespace millrace::testing {

using namespace std::chrono_literals;

namespace {

// A payload is "KEY NUMBER", and a copy adds " BATCH".
EventId event_in(const std::string& payload) {
    const std::vector<std::string_view> words = split(payload, " ");
    return {std::string{words.at(0)}, parse_number<int>(words.at(1)).value()};
}

}  // namespace

Task<Result<EventReader::Next>> SimReader::next(std::chrono::milliseconds timeout) {
    for (const MonotonicTime end = clock_.now() + timeout;; co_await core_->wait_arrived(end)) {
        consumer_.add(core_->handover().take(0ms));
        if (auto next = consumer_.poll()) co_return std::move(*next);
        if (clock_.now() >= end) co_return EventReader::Next{};
    }
}

Task<Result<std::vector<std::string>>> payloads_of(client::ClientCore& client, StreamName stream,
                                                   std::optional<Position> from, std::optional<Position> until) {
    client::StreamAdmin admin{client};
    if (!until) {
        MR_CO_TRY(until, co_await admin.tail(stream));
    }
    MR_CO_TRY(auto core, co_await client::ReaderCore::open(client, stream, {.position = from, .until = until}));
    SimReader reader{client.runtime.clock, std::move(core)};
    std::vector<std::string> payloads;
    Result<EventReader::Next> next = co_await reader.next(1min);
    for (; next && next->outcome == EventReader::Outcome::kEvent; next = co_await reader.next(1min))
        payloads.emplace_back(as_text(next->event.payload));
    co_await reader.stop();
    if (!next) co_return next.error();
    if (next->outcome == EventReader::Outcome::kTimedOut) co_return Error{ErrorCode::kTimedOut, "the reader is stuck"};
    co_return payloads;
}

Task<Result<std::shared_ptr<client::TransactionCore>>> begin_on(client::ClientCore& client, StreamName stream,
                                                                std::chrono::milliseconds lease) {
    const auto writer = std::make_shared<client::TransactionalWriterCore>(client, stream, TransactionOptions{lease});
    co_return co_await writer->begin();
}

BookmarkWorld::BookmarkWorld(std::uint64_t seed, bool on_nodes) : GroupWorld{seed, on_nodes} {
    must(streams.create_scope(kOutputs[1].scope));
    add_stream(kFirst, {});
    must(scale(kFirst, 0, 1, 3));
    for (const StreamName& output : kOutputs) must(streams.create_stream(output, {}));
}

// The programs use this object's members until they have left.
BookmarkWorld::~BookmarkWorld() {
    world.heal();
    for (GroupApp& app : apps) leave(app);
}

GroupApp& BookmarkWorld::start_program(std::function<Task<Result<void>>(GroupApp&)> run) {
    GroupApp& app = apps.emplace_back(world, cluster, "program" + std::to_string(apps.size()));
    app.session = &sessions.emplace_back();
    world.spawn_on(app.node, [this, &app, run]() -> Task<void> {
        if (const auto done = co_await run(app); !done) app.error = done.error();
        co_await drop_work(app);
        if (app.member) co_await app.member->stop();
        co_await app.core.close();
        app.gone = true;
    });
    return app;
}

GroupApp& BookmarkWorld::start_alone() {
    return start_program([this](GroupApp& app) { return copy_alone(app); });
}

GroupApp& BookmarkWorld::start_in_group(GroupReaderOptions options) {
    return start_program([this, options](GroupApp& app) { return copy_in_group(app, options); });
}

// A writer of a dead process would retry forever.
void BookmarkWorld::kill_program(GroupApp& app) {
    kill(app);
    world.spawn_on(app.node, [transactions = work_[&app].transactions]() -> Task<void> {
        for (const auto& transaction : transactions) co_await transaction->close();
    });
}

Task<Result<void>> BookmarkWorld::copy_alone(GroupApp& app) {
    Clock& clock = app.core.runtime.clock;
    for (; !app.killed && !app.wants_to_leave && !app.at_end; ++app.rejoins) {
        // The other instance gets some commits through, before this one fences it.
        if (app.rejoins > 0) co_await sleep_for(clock, world.random().between(1, 3000) * 1ms);
        const auto bookmark = co_await client::BookmarkCore::open(app.core, kBookmark);
        if (!bookmark) continue;
        ReaderOptions options;
        if (!(*bookmark)->positions().empty()) options.position = (*bookmark)->positions().front();
        auto core = co_await client::ReaderCore::open(app.core, kFirst, options);
        if (!core && core.error().is(ErrorCode::kFailedPrecondition)) co_return core.error();
        if (!core) continue;
        SimReader reader{clock, std::move(*core)};
        (void)co_await copy_from(app, **bookmark, reader);
        co_await reader.stop();
        co_await drop_work(app);
    }
    co_return ok();
}

Task<Result<void>> BookmarkWorld::copy_from(GroupApp& app, client::BookmarkCore& bookmark, SimReader& reader) {
    const Commit commit = [&](client::TransactionCores transactions) -> Task<Result<void>> {
        Result<void> outcome = co_await bookmark.commit(transactions, {reader.position()});
        if (!outcome && outcome.error().fate() == Fate::kUnknown && world.random().one_in(2))
            outcome = co_await bookmark.commit(transactions, {reader.position()});
        co_return outcome;
    };
    while (!app.killed && !app.wants_to_leave && !app.at_end) {
        MR_CO_TRY(const EventReader::Next next, co_await reader.next(200ms));
        const bool is_event = next.outcome == EventReader::Outcome::kEvent;
        if (is_event) MR_CO_TRY_VOID(co_await copy_event(app, std::string{as_text(next.event.payload)}));
        if (is_event && !world.random().one_in(10)) continue;
        if (!work_[&app].transactions.empty()) MR_CO_TRY_VOID(co_await commit_work(app, commit));
        app.at_end = next.outcome == EventReader::Outcome::kEndOfStream;
    }
    co_return ok();
}

Task<Result<void>> BookmarkWorld::copy_in_group(GroupApp& app, GroupReaderOptions options) {
    using Outcome = GroupReader::Outcome;
    MR_CO_TRY(app.member, co_await client::group::Member::join(app.core, kGroup, std::move(options), true));
    Clock& clock = app.core.runtime.clock;
    const Commit commit = [&](client::TransactionCores all) { return app.member->commit_with(std::move(all)); };
    while (!app.killed && !app.wants_to_leave) {
        const auto next = app.member->inbox().poll(clock.uptime());
        if (next && !next->ok()) co_return next->error();
        const Outcome outcome = next ? (*next)->outcome : Outcome::kCommitDue;
        app.at_end = outcome == Outcome::kEndOfStream;
        if (outcome == Outcome::kEvent) {
            if (!co_await copy_event(app, std::string{as_text((*next)->event.payload)})) break;
        }
        if (outcome == Outcome::kRejoined) {
            ++app.rejoins;
            co_await drop_work(app);
        }
        if (outcome != Outcome::kCommitDue) co_await sleep_for(clock, outcome == Outcome::kEvent ? app.work : 50ms);
        if (outcome == Outcome::kCommitDue || std::exchange(app.wants_commit, false))
            (void)co_await commit_work(app, commit);
    }
    if (app.killed) co_return ok();
    co_return co_await app.member->leave();
}

Task<Result<void>> BookmarkWorld::copy_event(GroupApp& app, std::string payload) {
    Work& work = work_[&app];
    if (work.transactions.empty()) {
        work.batch = batches_.size();
        batches_.emplace_back();
        for (const StreamName& output : kOutputs) {
            MR_CO_TRY(auto transaction, co_await begin_on(app.core, output, 10s));
            work.transactions.push_back(std::move(transaction));
            if (app.killed) co_return Error{ErrorCode::kClosed, "the program is killed"};
        }
    }
    ++batches_[work.batch].events;
    const double key = routing_position(event_in(payload).first);
    for (const auto& transaction : work.transactions)
        MR_CO_TRY_VOID(transaction->events()->write(key, payload + " " + std::to_string(work.batch), {}));
    co_return ok();
}

Task<Result<void>> BookmarkWorld::commit_work(GroupApp& app, Commit commit) {
    const Work work = work_[&app];
    work_[&app].is_committing = !work.transactions.empty();
    const Result<void> outcome = co_await commit(work.transactions);
    if (!work.transactions.empty() && (outcome || outcome.error().fate() == Fate::kUnknown || app.killed))
        batches_[work.batch].verdict = outcome ? Verdict::kCommitted : Verdict::kUnknown;
    co_await drop_work(app);
    co_return outcome;
}

// The abort of a transaction whose commit is in doubt races with that commit.
Task<void> BookmarkWorld::drop_work(const GroupApp& app) {
    const Work work = std::exchange(work_[&app], {});
    for (const auto& transaction : work.transactions) {
        const bool aborts = batches_[work.batch].verdict != Verdict::kCommitted && world.random().one_in(2);
        if (aborts && !app.killed) (void)co_await transaction->abort();
        co_await transaction->close();
    }
}

std::set<EventId> BookmarkWorld::events_before(const std::vector<Position>& positions) {
    std::set<EventId> events;
    if (positions.empty()) return events;
    events = written;
    for (const std::string& unread : must(payloads_of(operator_process.core, kFirst, positions.front())))
        events.erase(event_in(unread));
    return events;
}

std::string BookmarkWorld::check_outputs(const std::set<EventId>& expected) {
    std::array<std::vector<std::string>, 2> payloads;
    std::array<std::map<std::size_t, std::size_t>, 2> sizes;  // by batch
    for (std::size_t i = 0; i < kOutputs.size(); ++i) {
        payloads[i] = must(payloads_of(operator_process.core, kOutputs[i]));
        for (const std::string& payload : payloads[i]) ++sizes[i][std::stoul(payload.substr(payload.rfind(' ')))];
    }
    for (std::size_t number = 0; number < batches_.size(); ++number) {
        const auto [events, verdict] = batches_[number];
        const std::size_t found = sizes[0][number];
        const std::string batch = "batch " + std::to_string(number);
        if (found != sizes[1][number] || (found != 0 && found != events)) return batch + " is torn";
        if (found == 0 && verdict == Verdict::kCommitted) return batch + " is lost after its commit";
        if (found != 0 && verdict == Verdict::kNotCommitted) return batch + " is visible after its abort";
    }
    for (const std::vector<std::string>& output : payloads) {
        std::set<EventId> seen;
        std::map<std::string, int> latest;
        for (const std::string& payload : output) {
            const EventId event = event_in(payload);
            if (!seen.insert(event).second) return "event " + payload + " is doubled";
            if (std::exchange(latest[event.first], event.second) > event.second) return payload + " is out of order";
            if (!expected.contains(event)) return "event " + payload + " lies beyond the position";
        }
        for (const auto& [key, number] : expected) {
            if (!seen.contains({key, number})) return "event " + key + " " + std::to_string(number) + " is lost";
        }
    }
    return "";
}

}  // namespace millrace::testing
