// SPDX-License-Identifier: Apache-2.0
//
// Goal: a program that reads a position, writes to partitions and commits the next position does each piece of work
// exactly once, and no transaction stays open.
// Method: two instances share one transactional id. Their coordinator moves between two hosts, and loses a part of its
// unsynced changes. A deposed one goes on sending what it may. Messages get lost, and arrive many transactions late.
// At the end both instances die. The partitions are a model of the store's rules; the group is the real one.
#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <memory>

#include "segmentstore/groups/group.h"
#include "segmentstore/groups/transactional_id.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::kafka::groups {
namespace {

using namespace std::chrono_literals;

template <class State>
State replayed(ByteView log) {
    State state;
    for (Change change; !log.empty();) {
        log = log.subspan(decode_change(log, change).value());
        if (change.deletes())
            state = {};
        else
            state.apply(change);
    }
    return state;
}

struct ModelPartition {
    struct Writer {
        std::int16_t epoch = -1;
        std::int64_t number = 0;
        bool is_open = false;
        std::map<int, std::int64_t> records{};  // the position that each try has written
    };

    Code perform(const TransactionMarker& marker) {
        Writer& writer = writers[marker.producer.id];
        const bool begins = marker.type == MarkerType::kBegin;
        if (marker.number < writer.number || (marker.number == writer.number && !writer.is_open))
            return begins ? Code::kInvalidTxnState : Code::kNone;
        if (marker.number == writer.number && begins) return Code::kNone;
        if (marker.number == writer.number && marker.type == MarkerType::kCommit) visible.merge(writer.records);
        writer = {std::max(writer.epoch, marker.producer.epoch), marker.number, begins};
        return Code::kNone;
    }
    Code produce(Producer producer, int try_number, std::int64_t position) {
        if (seen.contains(try_number)) return Code::kNone;  // by its sequence number
        Writer& writer = writers[producer.id];
        if (!writer.is_open || writer.epoch != producer.epoch) return Code::kInvalidTxnState;
        seen.insert(try_number);
        writer.records[try_number] = position;
        return Code::kNone;
    }

    std::map<std::int64_t, Writer> writers;
    std::set<int> seen;
    std::map<int, std::int64_t> visible;
};

class TransactionWorkload {
public:
    explicit TransactionWorkload(std::uint64_t seed) : random_{seed} {}

    // These return the first broken rule.
    std::string run_with_faults() {
        is_stormy_ = true;
        start();
        for (Time at = 0s; at < 30s; at += between(50, 3000)) after(at, [this] { fail_over(); });
        for (Time at = 0s; at < 30s; at += between(500, 9000)) after(at, [this] { reload_group(); });
        after(between(0, 20'000), [this] { restart(instances_[1]); });
        run_until(30s);
        require(position() > 1, "the program makes no progress");
        return finish();
    }
    // The only faults come after this many events. `kind` 0 replaces the coordinator, 1 starts the second instance,
    // 2 does both, and 3 replaces the coordinator while the only instance dies.
    std::string run_with_fault_at(int event, int kind) {
        start();
        run_until(Time::max(), event);
        if (kind != 1) fail_over();
        if (kind == 1 || kind == 2) restart(instances_[1]);
        const std::int64_t before = position();
        if (kind != 3) run_until(Time::max(), event + 150);
        require(kind == 3 || position() > before, "the program makes no progress");
        return finish();
    }
    std::int64_t position() const {
        const Offset* const found = group_.find({1, 0});
        return found != nullptr ? found->offset : 0;
    }

private:
    static constexpr Time kTimeout = 2s;
    using Then = std::function<void()>;
    using Answer = std::function<void(Code)>;
    using Step = std::function<Code(TransactionalId&, Attempt&, const Context&)>;

    struct Owner {
        TransactionalId id{};
        bool is_deposed = false;
        std::deque<ByteBuffer> unsynced{};
        std::uint64_t admitted = 0;
        std::multimap<std::uint64_t, Then> settling{};
        std::vector<Then> waiting{};
        Time timer = Time::max();
    };
    struct Instance {
        int life = 0;
        int call = 0;  // replies to earlier calls count for nothing
        std::int64_t connection = 0;
        std::size_t host = 0;
        Producer producer{};
        std::int64_t position = 0;
    };

    void require(bool holds, const char* rule) {
        if (!holds && fault_.empty()) fault_ = rule;
    }
    Time between(std::uint64_t low, std::uint64_t high) { return Time{random_.between(low, high)}; }
    Context context() { return {rules_, random_, now_}; }
    void after(Time delay, Then then) { events_.emplace(now_ + delay, std::move(then)); }
    void run_until(Time end, int last_event = INT32_MAX) {
        for (; !events_.empty() && events_.begin()->first <= end && events_run_ < last_event; ++events_run_) {
            auto event = events_.extract(events_.begin());
            now_ = event.key();
            event.mapped()();
        }
    }
    void transmit(Then then) {
        if (is_stormy_ && random_.one_in(150)) return;
        after(is_stormy_ && random_.one_in(40) ? between(200, 4000) : between(1, 6), std::move(then));
    }

    // The coordinator.

    void start() {
        hosts_ = {&owners_.emplace_back(), &owners_.emplace_back(Owner{.is_deposed = true})};
        restart(instances_[0]);
    }
    void fail_over() {
        Owner& old = *hosts_[host_];
        old.is_deposed = true;
        for (std::size_t kept = random_.between(0, old.unsynced.size() + 1), at = 0; at < kept; ++at)
            log_.append(old.unsynced[at]);
        if (!random_.one_in(4)) host_ = 1 - host_;
        Owner& next = *(hosts_[host_] = &owners_.emplace_back(Owner{replayed<TransactionalId>(log_)}));
        if (next.id.exists()) next.id.resume(context(), now_.count());
        finish_step(next);
    }
    void when_settled(Owner& owner, Then then) {
        if (owner.unsynced.empty()) return then();
        owner.settling.emplace(owner.admitted, std::move(then));
    }
    void sync(Owner& owner) {
        if (owner.is_deposed) return;
        log_.append(owner.unsynced.front());
        owner.unsynced.pop_front();
        while (!owner.settling.empty() && owner.settling.begin()->first <= owner.admitted - owner.unsynced.size())
            owner.settling.extract(owner.settling.begin()).mapped()();
    }
    void finish_step(Owner& owner) {
        if (Change change = owner.id.take_change(); !change.is_empty()) {
            change.key = {"s", "id", true};
            encode_change(change, owner.unsynced.emplace_back());
            require(change.deletes() || owner.unsynced.back().size() <= owner.id.weight(), "the weight is too low");
            ++owner.admitted;
            after(is_stormy_ && random_.one_in(10) ? between(20, 200) : between(2, 12),
                  [this, &owner] { sync(owner); });
        }
        for (const TransactionMarker& marker : owner.id.take_markers()) {
            const auto send = [this, &owner, marker] {
                for (const Part& part : marker.parts) deliver(owner, marker, part);
            };
            marker.is_prepared ? send() : when_settled(owner, send);
        }
        if (const Time due = std::max(owner.id.due(), now_); owner.id.exists() && due < owner.timer) {
            after((owner.timer = due) - now_, [this, &owner, due] {
                if (owner.timer != due) return;
                owner.timer = Time::max();
                owner.id.tick(context());
                notify(owner);
            });
        }
    }
    void notify(Owner& owner) {
        finish_step(owner);
        for (const Then& then : std::exchange(owner.waiting, {})) then();
    }
    void deliver(Owner& owner, TransactionMarker marker, const Part& part) {
        marker.parts = {part};
        marker.scope = "s";
        const auto is_reported = std::make_shared<bool>();
        const auto report = [this, &owner, marker, is_reported](Code code) {
            if (std::exchange(*is_reported, true)) return;
            owner.id.report(marker, {&code, 1}, now_);
            notify(owner);
        };
        if (is_stormy_) after(150ms, [report] { report(Code::kRequestTimedOut); });
        transmit([this, report, bytes = encode_marker(marker)] {
            const TransactionMarker sent = decode_marker(bytes).value();
            const Code code = sent.parts[0].is_group()
                                  ? group_.perform(sent, context())
                                  : partitions_.at(static_cast<std::size_t>(sent.parts[0].index)).perform(sent);
            store_group();
            transmit([report, code] { report(code); });
        });
    }
    // Repeats the step while it waits, as the port does.
    void serve(Owner& owner, const Step& step, const std::shared_ptr<Attempt>& attempt, bool proven,
               const Answer& answer) {
        const std::uint64_t before = owner.admitted;
        const Code code = step(owner.id, *attempt, context());
        finish_step(owner);
        if (owner.is_deposed && !proven) return;
        if (code == Code::kConcurrentTransactions)
            owner.waiting.push_back([=, this, &owner] { serve(owner, step, attempt, true, answer); });
        else
            when_settled(owner, [=] { answer(code); });
        if (owner.admitted != before) after(0s, [this, &owner] { notify(owner); });
    }

    // The group.

    void store_group() {
        Change change = group_.take_change();
        change.key = {"s", "g"};
        if (!change.is_empty()) encode_change(change, group_log_);
    }
    void reload_group() {
        const Change before = group_.whole();
        group_ = replayed<Group>(group_log_);
        require(group_.whole() == before, "the group's stored state differs");
        group_.resume(context(), now_.count());
    }

    // The program.

    // Repeats the request on a new connection until it has an answer.
    void call(Instance& one, std::function<void(std::int64_t connection, std::size_t host, Answer)> request,
              Answer then) {
        const int number = ++one.call;
        const auto retry = [=, this, &one] {
            if (one.call != number) return;
            one.connection = now_.count();
            one.host = random_.one_in(5) ? 1 - host_ : host_;
            call(one, request, then);
        };
        after(300ms, retry);
        transmit([=, this, &one, connection = one.connection, host = one.host] {
            request(connection, host, [=, this, &one](Code code) {
                transmit([=, &one] {
                    if (code == Code::kNetworkException) return retry();
                    if (one.call != number) return;
                    ++one.call;
                    then(code);
                });
            });
        });
    }
    void ask(Instance& one, Step step, Answer then) {
        const auto request = [this, step](std::int64_t connection, std::size_t host, const Answer& answer) {
            serve(*hosts_[host], step, std::make_shared<Attempt>(Attempt{.connection = connection}), false, answer);
        };
        call(one, request, std::move(then));
    }
    Answer or_recover(Instance& one, Then then) {
        return [=, this, &one](Code code) { code == Code::kNone ? then() : init(one, one.producer); };
    }
    void restart(Instance& one) {
        one.life = ++lives_;
        one.connection = now_.count();
        one.host = host_;
        init(one, std::nullopt);
    }
    void init(Instance& one, std::optional<Producer> known) {
        const auto request = [=, this, life = one.life](std::int64_t connection, std::size_t host, Answer answer) {
            const auto given = std::make_shared<Producer>();
            const auto step = [=, this](TransactionalId& id, Attempt& attempt, const Context& now) {
                const Code code = id.init(known, kTimeout, ++producer_ids_, attempt, now);
                *given = id.head().producer;
                return code;
            };
            serve(*hosts_[host], step, std::make_shared<Attempt>(Attempt{.connection = connection}), false,
                  [=, this](Code code) {
                      if (code == Code::kNone) note_epoch(life, known, *given);
                      // A code from 1000 on names the producer in the reply.
                      answer(code == Code::kNone ? static_cast<Code>(1000 + std::ssize(given_)) : code);
                      given_.push_back(*given);
                  });
        };
        call(one, request, [this, &one](Code code) {
            if (static_cast<int>(code) < 1000) return later(one, between(100, 6000), [this, &one] { restart(one); });
            one.producer = given_.at(static_cast<std::size_t>(code) - 1000);
            read_position(one);
        });
    }
    void note_epoch(int life, std::optional<Producer> known, Producer given) {
        require(holders_.try_emplace(given.epoch, life).first->second == life, "two instances have one epoch");
        for (auto one = holders_.upper_bound(known.value_or(given).epoch);
             one != holders_.end() && one->first < given.epoch; ++one)
            require(one->second == life, "a fenced instance has come back");
    }
    void later(Instance& one, Time delay, Then then) {
        after(delay, [&one, number = one.call, then] {
            if (one.call == number) then();
        });
    }
    void read_position(Instance& one) {
        if (group_.is_unstable({1, 0})) return later(one, 50ms, [this, &one] { read_position(one); });
        one.position = position();
        work(one, ++tries_, 0);
    }
    // Each position goes to one or two partitions, which change now and then.
    static std::vector<std::size_t> outputs_of(std::int64_t position) {
        const auto first = static_cast<std::size_t>(position / 3 % 3);
        return position % 2 == 0 ? std::vector{first, (first + 1) % 3} : std::vector{first};
    }
    void work(Instance& one, int try_number, std::size_t done) {
        const std::vector<std::size_t> outputs = outputs_of(one.position);
        if (done > outputs.size()) return end(one, try_number);
        const Part part =
            done < outputs.size() ? Part{"t", static_cast<std::int32_t>(outputs[done]), "p"} : Part{.name = "g"};
        const auto add = [part, producer = one.producer](TransactionalId& id, Attempt& attempt, const Context& now) {
            return id.add(producer, {&part, 1}, attempt, now);
        };
        const auto write = [=, this, producer = one.producer, position = one.position](
                               std::int64_t connection, std::size_t, const Answer& answer) {
            if (!part.is_group()) return answer(partitions_.at(outputs[done]).produce(producer, try_number, position));
            OffsetEdit edit{"in", {1, 0}, {position + 1}};
            answer(group_.commit_later(producer, connection, {}, {&edit, 1}, context()));
            store_group();
        };
        const Then next = [=, this, &one] {
            // A stall lets the transaction time out.
            later(one, is_stormy_ && random_.one_in(150) ? between(1000, 4000) : 0s,
                  [=, this, &one] { work(one, try_number, done + 1); });
        };
        ask(one, add, or_recover(one, [=, this, &one] { call(one, write, or_recover(one, next)); }));
    }
    void end(Instance& one, int try_number) {
        const bool commits = !is_stormy_ || !random_.one_in(5);
        if (commits) offered_.insert(try_number);
        const auto step = [commits, producer = one.producer](TransactionalId& id, Attempt& attempt,
                                                             const Context& now) {
            return id.end(producer, commits, attempt, now);
        };
        ask(one, step, or_recover(one, [=, this, &one] {
                for (const std::size_t index : commits ? outputs_of(one.position) : std::vector<std::size_t>{})
                    require(partitions_.at(index).visible.contains(try_number),
                            "an acknowledged commit lacks a record");
                require(!commits || position() > one.position, "an acknowledged commit lacks its position");
                one.position += commits ? 1 : 0;
                work(one, ++tries_, 0);
            }));
    }

    std::string finish() {
        for (Instance& one : instances_) ++one.call;
        is_stormy_ = false;
        run_until(now_ + 20s);
        require(!hosts_[host_]->id.is_busy() && !group_.has_open_transaction(), "a transaction hangs");
        std::array<std::vector<std::int64_t>, 3> expected;
        for (std::int64_t done = 0; done < position(); ++done) {
            for (const std::size_t index : outputs_of(done)) expected.at(index).push_back(done);
        }
        for (std::size_t index = 0; index < partitions_.size(); ++index) {
            for (const auto& [id, writer] : partitions_[index].writers)
                require(!writer.is_open, "a transaction hangs in a partition");
            std::vector<std::int64_t> found;
            for (const auto& [try_number, written] : partitions_[index].visible) {
                require(offered_.contains(try_number), "a record is visible without a commit");
                found.push_back(written);
            }
            require(found == expected[index], "the output is lost, doubled or torn");
        }
        return fault_;
    }

    SeededRandom random_;
    const Rules rules_{};
    Time now_{0};
    std::multimap<Time, Then> events_;
    int events_run_ = 0;
    bool is_stormy_ = false;

    std::deque<Owner> owners_;
    std::array<Owner*, 2> hosts_{};
    std::size_t host_ = 0;
    ByteBuffer log_;
    std::int64_t producer_ids_ = 0;
    std::array<ModelPartition, 3> partitions_;
    Group group_;
    ByteBuffer group_log_;

    std::array<Instance, 2> instances_;
    int lives_ = 0;
    int tries_ = 0;
    std::vector<Producer> given_;
    std::map<std::int16_t, int> holders_;  // the life that got each epoch
    std::set<int> offered_;                // the tries that asked for a commit
    std::string fault_;
};

// These events cover the start and three transactions.
constexpr int kEventsOfThreeCommits = 170;

TEST(KafkaTransactionSteps, AFaultAtAnyStepLeavesEachPieceOfWorkDoneOnce) {
    for (int kind = 0; kind < 4; ++kind) {
        for (int event = 0; event < kEventsOfThreeCommits; ++event) {
            TransactionWorkload workload{static_cast<std::uint64_t>(event)};
            ASSERT_EQ(workload.run_with_fault_at(event, kind), "") << "event " << event << ", kind " << kind;
            if (kind == 3 && event == kEventsOfThreeCommits - 1) EXPECT_GE(workload.position(), 3);
        }
    }
}

class KafkaTransactionSim : public sim::SeededTest {};

TEST_P(KafkaTransactionSim, DoesEachPieceOfWorkOnce) { EXPECT_EQ(TransactionWorkload{seed()}.run_with_faults(), ""); }
INSTANTIATE_TEST_SUITE_P(Seeds, KafkaTransactionSim, sim::seeds(), sim::seed_name);

TEST(KafkaTransactionMutants, TheWorkloadNoticesEachPlantedMistake) {
    for (const char* name : {"transactions.abort_keeps_epoch",
                             "transactions.abort_keeps_offsets",
                             "transactions.answer_before_ends",
                             "transactions.begin_before_store",
                             "transactions.decision_not_stored",
                             "transactions.end_before_store",
                             "transactions.ends_not_resumed",
                             "transactions.fenced_may_return",
                             "transactions.group_ignores_connection",
                             "transactions.group_ignores_numbers",
                             "transactions.ignore_connection",
                             "transactions.ignore_epoch",
                             "transactions.init_before_ends",
                             "transactions.init_keeps_epoch",
                             "transactions.init_keeps_transaction",
                             "transactions.no_doubts",
                             "transactions.no_retry",
                             "transactions.no_timeout",
                             "transactions.number_stays",
                             "transactions.part_not_stored",
                             "transactions.spare_not_stored",
                             "transactions.trust_old_connections"}) {
        const sim::ScopedMutant mutant{name};
        std::string fault;
        for (int round = 0; round < 1000 && fault.empty(); ++round) {
            const auto seed = static_cast<std::uint64_t>(round);
            fault = TransactionWorkload{seed}.run_with_fault_at(round % kEventsOfThreeCommits, 3);
            if (fault.empty() && round % 4 == 0) fault = TransactionWorkload{seed}.run_with_faults();
        }
        EXPECT_NE(fault, "") << name;
    }
}

}  // namespace
}  // namespace millrace::kafka::groups
