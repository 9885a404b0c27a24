// SPDX-License-Identifier: Apache-2.0
#include "controller/server/moments.h"

#include <algorithm>

#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "controller/store/buckets.h"
#include "controller/store/paths.h"
#include "proto/controller/moments.h"
#include "proto/controller/typed_calls.h"

namespace millrace::controller {

using records::RecordRequest;

namespace {

// A controller writes before it registers, and after its eviction. So the registrations do not name all writers.
constexpr const char* kControllersPath = "/cluster/controllers";
constexpr std::size_t kAttemptsMax = 4;
constexpr std::chrono::seconds kStepTime{20};
// The containers have gone on by then, or the moment is of no use to them.
constexpr std::chrono::seconds kHoldTime{2};
constexpr std::chrono::seconds kFetchWait{2};
constexpr std::chrono::minutes kFetchWithin{2};
constexpr std::size_t kMomentPageBytes = 2 * 1024 * 1024;
constexpr Backoff kMomentPolls{std::chrono::milliseconds{5}, std::chrono::milliseconds{200}};

Error spoiled(std::string why) { return {ErrorCode::kUnavailable, std::move(why)}; }

}  // namespace

Task<Result<void>> Moments::enlist() {
    if (!options_.cluster) co_return ok();
    MR_CO_TRY_VOID(co_await store::make_buckets(nodes_, {kControllersPath}, Purpose::kMakesRoom));
    const std::string name = std::to_string(options_.cluster->node) + "-" + std::to_string(log_.session().number());
    const auto made = co_await nodes_.create(kControllersPath + ("/" + name), "", metadata::Lifetime::kEphemeral);
    co_return made || made.error().is(ErrorCode::kAlreadyExists) ? ok() : made.error();
}

Task<Result<records::MomentReply>> Moments::take(records::MomentRequest request) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (options_.cluster && !allows(options_.cluster->view->state().settings.level, proto::kMoments))
        co_return Error{ErrorCode::kUnsupported, "moments need feature level 7"};
    std::vector<std::string> names(names_.empty() ? options_.containers : 0);
    for (std::size_t number = 0, missing = names.size(); missing > 0; ++number) {
        const std::string name = "moment/" + std::to_string(number);
        if (std::exchange(names[container_of(name, options_.containers).number()], name).empty()) --missing;
    }
    if (names_.empty()) names_ = std::move(names);

    records::MomentReply reply;
    if (request.action() == records::MomentRequest::BEGIN) {
        if (attempts_.size() >= kAttemptsMax) {
            reply.set_obstacle("too many backups are running");
            co_return reply;
        }
        reply.set_id(runtime_.random.next());
        const auto attempt = attempts_[reply.id()] = std::make_shared<Attempt>(reply.id());
        gate_.spawn(runtime_.executor, [this, attempt] { return run(attempt); });
    } else if (request.action() == records::MomentRequest::FETCH) {
        const auto found = attempts_.find(request.id());
        if (found == attempts_.end()) {
            reply.set_obstacle("the controller has changed");
            co_return reply;
        }
        const std::shared_ptr<Attempt> attempt = found->second;
        for (const Deadline until = in(kFetchWait); !attempt->outcome && !until.passed(runtime_.clock);)
            co_await changed_.wait_until(runtime_.clock, until.when());
        if (!attempt->outcome) co_return reply;
        if (const Result<std::string>& bytes = *attempt->outcome) {
            reply.set_size(bytes->size());
            reply.set_data(bytes->substr(std::min<std::uint64_t>(request.first(), bytes->size()), kMomentPageBytes));
        } else {
            reply.set_obstacle(bytes.error().detail());
        }
        attempt->is_fetched = request.first() + reply.data().size() >= reply.size();
        changed_.notify_all();
    } else if (request.action() == records::MomentRequest::READ_TAIL && request.container() < names_.size()) {
        const auto read = co_await step(request.container(), request.id(), Step::kReadTail, in(kStepTime),
                                        request.first(), request.end());
        if (read)
            reply.set_data(std::string{as_text(read->data.view())});
        else
            reply.set_obstacle(read.error().detail());
    } else if (request.action() == records::MomentRequest::END) {
        co_await end_everywhere(request.id());
    } else {
        co_return Error{ErrorCode::kInvalidArgument, "takeMoment has no such action or container"};
    }
    co_return reply;
}

Task<void> Moments::run(std::shared_ptr<Attempt> attempt) {
    const Result<void> taken = co_await lead(*attempt);
    // The next attempt must not find the containers held.
    if (!taken) co_await end_everywhere(attempt->id);
    attempt->outcome = taken ? Result<std::string>{attempt->moment.SerializeAsString()} : taken.error();
    attempt->moment = {};
    changed_.notify_all();
    for (Writer& writer : attempt->writers) {
        if (!gate_.closed()) (void)co_await ask(writer, attempt->id, RecordRequest::END);
        if (writer.channel) co_await writer.channel->close();
    }
    for (const Deadline until = in(kFetchWithin);
         !attempt->is_fetched && !gate_.closed() && !until.passed(runtime_.clock);)
        co_await changed_.wait_until(runtime_.clock, until.when());
    attempts_.erase(attempt->id);
}

// Reading the metadata may take seconds. So it comes before the hold, and the recorded writes bring it up to date.
Task<Result<void>> Moments::lead(Attempt& attempt) {
    MR_CO_TRY(const metadata::ChangeId listed, co_await find_writers(attempt.writers));
    const auto begin = [&](std::size_t i) { return ask(attempt.writers[i], attempt.id, RecordRequest::BEGIN); };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, attempt.writers.size(), begin));
    MR_CO_TRY(const metadata::ChangeId read_from, co_await write_once());
    store::Tree tree;
    MR_CO_TRY_VOID(co_await store::read_tree(nodes_, std::string{store::kRoot}, tree));

    MR_CO_TRY(const metadata::ChangeId date, co_await cut_logs(attempt));
    if (options_.cluster && !MR_MUTANT("moment.asks_only_registered")) {
        MR_CO_TRY(const metadata::Node list, co_await nodes_.get(kControllersPath));
        if (list.stat.children_changed != listed) co_return spoiled("a controller has started or ended");
    }
    MR_CO_TRY_VOID(co_await catch_up(attempt, tree, read_from, date));
    attempt.moment.set_version(1);
    attempt.moment.set_id(attempt.id);
    for (auto& [path, node] : tree) {
        records::Moment::Node& stored = *attempt.moment.add_nodes();
        stored.set_path(path);
        stored.set_value(std::move(node.value));
        stored.set_rewritten(node.rewritten);
        stored.set_created(node.created.number());
    }
    co_return ok();
}

Task<Result<metadata::ChangeId>> Moments::find_writers(std::vector<Writer>& writers) {
    if (!options_.cluster) {
        writers.push_back({cluster::kNoNode, log_.session().number()});
        co_return metadata::ChangeId{};
    }
    MR_CO_TRY(const metadata::Node list, co_await nodes_.get(kControllersPath, metadata::Freshness::kLatest));
    MR_CO_TRY(const std::vector<std::string> names, co_await nodes_.children(kControllersPath));
    for (const std::string_view name : names) {
        Writer writer{parse_number<cluster::NodeId>(name.substr(0, name.find('-'))).value_or(cluster::kNoNode),
                      parse_number<std::uint64_t>(name.substr(name.find('-') + 1)).value_or(0)};
        const cluster::Member* const member = options_.cluster->view->state().member(writer.node);
        if (writer.session != log_.session().number()) {
            if (member == nullptr && MR_MUTANT("moment.asks_only_registered")) continue;
            if (member == nullptr || !member->controller)
                co_return spoiled("the controller of node " + std::to_string(writer.node) + " is joining or leaving");
            writer.channel = rpc_.channel(cluster::controller_inside(*member));
        }
        writers.push_back(std::move(writer));
    }
    co_return list.stat.children_changed;
}

Task<Result<records::RecordedWrites>> Moments::ask(Writer& writer, std::uint64_t id, RecordRequest::Action action,
                                                   std::uint64_t first) {
    RecordRequest request;
    request.set_action(action);
    request.set_id(id);
    request.set_session(writer.session);
    request.set_first(first);
    if (!writer.channel) co_return co_await record(std::move(request));
    const Result<std::string> bytes =
        co_await writer.channel->call(proto::kRecordWritesMethod.path(), request.SerializeAsString(), in(kHoldTime));
    Result<records::RecordedWrites> reply = proto::parse_reply(proto::kRecordWritesMethod, bytes);
    if (reply) co_return reply;
    co_return std::move(reply).error().while_doing("the controller of node " + std::to_string(writer.node));
}

Task<Result<records::RecordedWrites>> Moments::record(RecordRequest request) {
    if (request.session() != log_.session().number())
        co_return Error{ErrorCode::kFailedPrecondition, "the session of an earlier controller has not ended yet"};
    store::WriteRecorder& recorder = log_.recorder();
    if (request.action() == RecordRequest::COLLECT) co_return recorder.collect(request.id(), request.first());
    if (request.action() == RecordRequest::BEGIN) {
        recorder.begin(request.id());
        MR_CO_TRY(const metadata::ChangeId since, co_await write_once());
        recorder.confirm(request.id(), since);
    } else {
        recorder.end(request.id());
    }
    co_return records::RecordedWrites{};
}

Task<Result<metadata::ChangeId>> Moments::cut_logs(Attempt& attempt) {
    const std::size_t count = names_.size();
    const Deadline ready_by = in(kStepTime);
    const auto prepare = [&](std::size_t container) -> Task<Result<wire::MomentStepTaken>> {
        for (Backoff polls = kMomentPolls;;) {
            auto ready = co_await step(container, attempt.id, Step::kPrepare, ready_by);
            if (ready || gate_.closed()) co_return ready;
            co_await sleep_for(runtime_.clock, polls.next());
            if (ready_by.passed(runtime_.clock)) co_return ready;
        }
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, count, prepare, count));

    metadata::ChangeId date;
    if (MR_MUTANT("moment.dates_before_hold")) {
        MR_CO_TRY(date, co_await write_once());
        co_await sleep_for(runtime_.clock, std::chrono::milliseconds{100});
    }
    for (std::size_t container = 0; container < count; ++container) attempt.moment.add_cuts();
    const auto hold = [&](std::size_t container) -> Task<Result<void>> {
        MR_CO_TRY(const auto held, co_await step(container, attempt.id, Step::kHold, in(kHoldTime)));
        records::Moment::Cut& cut = *attempt.moment.mutable_cuts(static_cast<int>(container));
        cut.set_anchor(std::string{as_text(held.data.view())});
        cut.set_first(static_cast<std::uint64_t>(held.first));
        cut.set_end(static_cast<std::uint64_t>(held.end));
        cut.set_lsn(static_cast<std::uint64_t>(held.lsn));
        cut.set_epoch(static_cast<std::uint64_t>(held.epoch));
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, count, hold, count));
    if (date == metadata::ChangeId{}) {
        MR_CO_TRY(date, co_await write_once());
    }
    attempt.moment.set_taken_ms(runtime_.clock.wall_now().time_since_epoch().count());

    // The same owner has shown nothing since its hold, so the cut was its state at the date.
    const auto release = [&](std::size_t container) -> Task<Result<void>> {
        MR_CO_TRY(const auto shown, co_await step(container, attempt.id, Step::kRelease, in(kStepTime)));
        const records::Moment::Cut& cut = attempt.moment.cuts(static_cast<int>(container));
        const bool is_same = std::cmp_equal(shown.lsn, cut.lsn()) || MR_MUTANT("moment.ignores_timeout");
        if (is_same && static_cast<std::uint64_t>(shown.epoch) == cut.epoch()) co_return ok();
        co_return spoiled("container " + std::to_string(container) + " has moved, or could not wait any longer");
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, count, release, count));
    co_return date;
}

Task<Result<void>> Moments::catch_up(Attempt& attempt, store::Tree& tree, metadata::ChangeId read_from,
                                     metadata::ChangeId date) {
    using Write = records::RecordedWrites::Write;
    std::map<std::uint64_t, Write> writes;
    const Deadline deadline = in(kStepTime);
    const auto collect = [&](std::size_t i) -> Task<Result<void>> {
        Backoff polls = kMomentPolls;
        // The writes that begin after the first answer follow the date.
        for (std::uint64_t done = 0, count = UINT64_MAX; done < count;) {
            MR_CO_TRY(auto page, co_await ask(attempt.writers[i], attempt.id, RecordRequest::COLLECT, done));
            if (page.since() > read_from.number()) co_return spoiled("a controller has lost its recording");
            count = std::min(count, page.count());
            done += static_cast<std::uint64_t>(page.writes_size());
            for (Write& write : *page.mutable_writes()) {
                const bool is_due = write.id() <= date.number() || MR_MUTANT("moment.keeps_later_writes");
                if (write.id() > read_from.number() && is_due) writes[write.id()].Swap(&write);
            }
            if (done >= count || !page.writes().empty()) continue;
            if (gate_.closed() || deadline.passed(runtime_.clock))
                co_return spoiled("a controller does not know the outcome of a write");
            co_await sleep_for(runtime_.clock, polls.next());
        }
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(runtime_.executor, attempt.writers.size(), collect));
    for (const auto& [id, write] : writes) {
        for (const Write::Change& change : write.changes()) {
            if (change.kind() == Write::Change::REMOVE) {
                tree.erase(change.path());
                continue;
            }
            store::TreeNode& node = tree[change.path()];
            node.value = change.value();
            node.rewritten = change.kind() == Write::Change::SET;
            if (!node.rewritten) node.created = metadata::ChangeId{id};
        }
    }
    co_return ok();
}

Task<Result<wire::MomentStepTaken>> Moments::step(std::size_t container, std::uint64_t id, Step step, Deadline deadline,
                                                  std::uint64_t first, std::uint64_t end) {
    if ((step == Step::kHold || step == Step::kRelease) && MR_RARE("moment.step_is_late")) {
        const std::uint64_t late_ms = runtime_.random.one_in(6) ? 700 : runtime_.random.between(0, 150);
        co_await sleep_for(runtime_.clock, std::chrono::milliseconds{late_ms});
    }
    const auto number = [](std::uint64_t value) { return static_cast<std::int64_t>(value); };
    const wire::MomentStep request{0, names_[container], "", number(id), step, number(first), number(end)};
    Result<wire::Message> reply = co_await stores_->ask(request.segment, request, deadline);
    std::string why = reply ? "its store refuses" : reply.error().detail();
    if (reply) {
        if (auto* const taken = std::get_if<wire::MomentStepTaken>(&*reply)) co_return std::move(*taken);
        if (const auto* const error = std::get_if<wire::ErrorMessage>(&*reply)) why = error->message;
    }
    co_return spoiled("container " + std::to_string(container) + ": " + why);
}

// A container that misses this ends the moment by itself.
Task<void> Moments::end_everywhere(std::uint64_t id) {
    const auto end = [&](std::size_t container) -> Task<Result<void>> {
        (void)co_await step(container, id, Step::kEnd, in(kHoldTime));
        co_return ok();
    };
    (void)co_await for_each_at_once(runtime_.executor, names_.size(), end, names_.size());
}

// The value stays the same, so no follower needs to know.
Task<Result<metadata::ChangeId>> Moments::write_once() {
    return nodes_.multi({metadata::Set{std::string{store::kIntents}, ""}}, Purpose::kMakesRoom);
}

Task<void> Moments::close() {
    gate_.shut();
    changed_.notify_all();
    co_await stores_->close();
    co_await gate_.close();
}

}  // namespace millrace::controller
