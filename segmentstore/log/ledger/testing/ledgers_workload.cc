// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/testing/ledgers_workload.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "common/runtime/crossing.h"
#include "segmentstore/log/bookie_protocol/ledger_paths.h"
#include "segmentstore/log/ledger/ledger_header.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/testing/log_process.h"

namespace millrace::ledger {

namespace {

using namespace std::chrono_literals;

constexpr ContainerId kSharedLog{7};
constexpr std::string_view kRecordPath = "/cluster/logs/0/7";
constexpr std::int64_t kFirstLedger = 1LL << 62;

// The bytes of the entry with this value: different for each.
Bytes body_of(std::uint64_t value, std::size_t size) {
    ByteBuffer body;
    body.resize(size);
    for (std::size_t at = 0; at < size; at += 8) {
        const std::uint64_t word = at == 0 ? value : value * 0x9e3779b97f4a7c15 + at;
        std::memcpy(body.data() + at, &word, std::min<std::size_t>(8, size - at));
    }
    return Bytes{std::move(body)};
}

}  // namespace

class LedgersWorkload::Process : public testing::LogProcess {
public:
    Process(LedgersWorkload& workload, sim::Node& machine, std::uint64_t process_number)
        : LogProcess{workload.world_,   machine,           workload.ensemble_,
                     workload.bookies_, workload.options_, workload.wire_},
          number{process_number} {}

    bool working() const { return log && !dead && !closing; }
    Executor writing_loop() const { return loops ? loops->executor_of(1).executor() : runtime.executor; }
    template <class F>
    auto write(F call) const {
        return loops ? on(writing_loop(), call) : call();
    }

    const std::uint64_t number;
    std::size_t running = 0;  // coroutines
    bool opening = false;
    bool closing = false;
    bool truncating = false;
    bool busy = false;  // appends all the time
    // Another process may have claimed the log, so this one may legitimately be fenced.
    bool had_rivals = false;
    log::Index next_to_count;
    std::uint64_t opened_before = 0;
    // When a successor finished its takeover. All later calls must fail.
    std::optional<MonotonicTime> replaced_at;
    log::Index successor_next;  // the smallest that a successor found
};

LedgersWorkload::LedgersWorkload(std::uint64_t seed, testing::Wire wire)
    : world_{seed},
      wire_{wire},
      ensemble_{world_.executor(), world_.clock(), world_.fork_seed(),
                metadata::SimulatedOptions::hostile(world_.random(), true)} {
    Random& random = world_.random();
    const std::uint64_t count = random.between(2, 6);
    for (std::uint64_t i = 1; i <= count; ++i) {
        bookies_.push_back(std::make_shared<testing::FakeBookie>("b" + std::to_string(i) + ":3181", world_.clock(),
                                                                 world_.fork_seed()));
        bookies_.back()->trouble().sync_time_max = std::chrono::microseconds{random.between(10, 4'000)};
    }
    options_.cluster = "c1";
    options_.ledger_bytes_max = random.one_in(2) ? random.between(2'000, 60'000) : 1'000'000;
    options_.ledger_age_max = std::chrono::milliseconds{random.between(100, 20'000)};
    options_.member_timeout = std::chrono::milliseconds{random.between(50, 3'000)};
    pace_max_ = random.one_in(4) ? 10'000 : 100'000;
    if (wire_ != testing::Wire::kCalls) serve_bookies();
    world_.enable_rare();
}

LedgersWorkload::~LedgersWorkload() = default;

void LedgersWorkload::violation(const Process& process, const std::string& what) {
    if (violation_.empty()) violation_ = "process " + std::to_string(process.number) + ": " + what;
}

std::chrono::microseconds LedgersWorkload::some_time(std::uint64_t microseconds_max) {
    return std::chrono::microseconds{world_.random().between(0, microseconds_max + 1)};
}

void LedgersWorkload::serve_bookies() {
    for (const auto& bookie : bookies_) {
        const Endpoint address = *Endpoint::parse(bookie->id());
        servers_.push_back(
            std::make_unique<testing::FakeBookieServer>(world_.add_node(address.host).runtime(), bookie));
        const Result<void> listens = world_.run([&] { return servers_.back()->listen(address); });
        MR_CHECK(listens.ok());
    }
    Random& random = world_.random();
    if (random.one_in(2))
        world_.network().options().break_one_in = static_cast<std::uint32_t>(random.between(50, 1'000));
    if (random.one_in(4))
        world_.network().options().silence_one_in = static_cast<std::uint32_t>(random.between(200, 2'000));
}

// Registrations are never removed. A real ensemble's list can be stale too.
Task<void> LedgersWorkload::register_bookies(ProcessPtr process) {
    std::vector<std::string> paths = {"/bookkeeper", "/bookkeeper/available"};
    for (const auto& bookie : bookies_) paths.push_back(paths[1] + "/" + bookie->id());
    for (const std::string& path : paths) {
        while (!process->dead && !process->closing) {
            const auto made = co_await process->sessions.current()->create(path, "");
            if (made || made.error().is(ErrorCode::kAlreadyExists)) break;
            co_await sleep_for(process->runtime.clock, 100ms);
        }
    }
}

void LedgersWorkload::set_reachable(Process& process, const BookieId& bookie, bool reachable) {
    const std::string host = Endpoint::parse(bookie)->host;
    if (wire_ == testing::Wire::kCalls)
        process.bookies.set_reachable(bookie, reachable);
    else if (reachable)
        world_.network().heal(process.node.name(), host);
    else
        world_.network().partition(process.node.name(), host);
}

void LedgersWorkload::cut(Process& process, const BookieId& bookie) {
    if (wire_ == testing::Wire::kCalls)
        process.bookies.cut(bookie);
    else
        world_.network().cut(process.node.name(), Endpoint::parse(bookie)->host);
}

std::string LedgersWorkload::run() {
    start_process();
    const std::uint64_t steps = world_.random().between(5, 40);
    for (std::uint64_t i = 0; i < steps && violation_.empty(); ++i) {
        world_.run_for(some_time(world_.random().one_in(8) ? 2'500'000 : 150'000));
        trouble();
        check_ledgers();
    }
    heal();
    if (violation_.empty()) finish();
    check_ledgers();
    while (!processes_.empty()) end(processes_.back());
    for (const auto& server : servers_) world_.run([&] { return server->close(); });
    return violation_;
}

LedgersWorkload::ProcessPtr LedgersWorkload::start_process() {
    const std::uint64_t number = ++opened_;
    const auto process = std::make_shared<Process>(*this, world_.add_node("p" + std::to_string(number)), number);
    processes_.push_back(process);
    process->opening = true;
    if (!quiet_ && world_.random().one_in(3))
        for (const auto& bookie : bookies_) set_reachable(*process, bookie->id(), world_.random().one_in(2));
    world_.spawn_on(process->node, [this, process]() -> Task<void> {
        co_await open(process);
        process->opening = false;
    });
    return process;
}

Task<void> LedgersWorkload::open(ProcessPtr process) {
    const Result<void> started = co_await process->start();
    if (!started || process->dead) co_return;
    if (wire_ != testing::Wire::kCalls) co_await register_bookies(process);
    auto taken = co_await process->logs->take_over_for(kSharedLog, process->writing_loop());
    if (!taken) {
        const Error& error = taken.error();
        const bool excused = process->dead || process->closing || error.is(ErrorCode::kFenced);
        if (!excused) violation(*process, "the takeover failed: " + error.to_string());
        co_return;
    }
    process->log = std::move(*taken);
    if (process->dead) co_return;
    taken_over(*process);
    ++process->running;
    world_.spawn_on(process->node, [this, process]() -> Task<void> {
        co_await check_entries(process, process->log->next());
        --process->running;
    });
    ++process->running;
    world_.spawn_on(process->node, [this, process]() -> Task<void> {
        co_await work(process);
        --process->running;
    });
}

// Checks the new owner's view against the acknowledgements of earlier owners.
void LedgersWorkload::taken_over(Process& process) {
    ++counts_.owners;
    process.opened_before = opened_;
    process.next_to_count = process.log->next();
    for (const ProcessPtr& other : processes_) process.had_rivals |= other->opening && other.get() != &process;
    const std::uint64_t epoch = process.log->epoch().number();
    const log::Index next = process.log->next();
    if (epoch < newest_epoch_) {
        // A later takeover finished first.
        process.replaced_at = process.runtime.clock.now();
        process.successor_next = next;
        return;
    }
    if (epoch == newest_epoch_) return violation(process, "an epoch was given twice");
    newest_epoch_ = epoch;
    for (const ProcessPtr& other : processes_) {
        if (!other->log || other.get() == &process || other->log->epoch().number() > epoch) continue;
        if (!other->replaced_at) {
            other->replaced_at = world_.now();
            other->successor_next = next;
            if (other->working()) ++counts_.zombies;
        }
    }
    const auto lost = history_.lower_bound(next);
    if (lost != history_.end() && lost->second.counted)
        return violation(process, "entry " + to_string(lost->first) + " counted, and is lost");
    history_.erase(lost, history_.end());
    if (process.log->first() < first_) return violation(process, "truncated entries are back");
    const std::string anchor{as_text(process.log->anchor().view())};
    if (!anchor.empty() && std::stoull(anchor) < anchor_) violation(process, "an older anchor is back");
    if (anchor.empty() && anchor_ != 0) violation(process, "the anchor is lost");
}

Task<void> LedgersWorkload::check_entries(ProcessPtr process, log::Index end) {
    log::DurableLog& log = *process->log;
    for (log::Index index = log.first(); index < end && process->working() && violation_.empty(); index = next(index)) {
        const Result<Bytes> body = co_await log.read(index, 0, log::DurableLog::kMaxEntryBytes);
        if (!body) {
            // A read may fail if this owner or a successor truncated the entry, or if bookies are unreachable.
            if (index < log.first() || process->replaced_at || !process->working()) continue;
            if (body.error().is(ErrorCode::kUnavailable) && !quiet_) continue;
            if (may_be_replaced(*process)) continue;
            violation(*process, "entry " + to_string(index) + " cannot be read: " + body.error().to_string());
            co_return;
        }
        std::uint64_t value = 0;
        if (body->size() >= 8) std::memcpy(&value, body->data(), 8);
        const auto size = sizes_.find(value);
        if (size == sizes_.end() || *body != body_of(value, size->second))
            co_return violation(*process, "entry " + to_string(index) + " has bytes that nobody wrote");
        if (process->replaced_at) co_return;  // a replaced owner's view may be stale
        const auto [seen, is_new] = history_.try_emplace(index, Seen{.value = value});
        if (is_new) ++counts_.survived_unanswered;
        if (seen->second.value != value)
            co_return violation(*process, "entry " + to_string(index) + " is " + std::to_string(value) + ", and was " +
                                              std::to_string(seen->second.value));
    }
}

bool LedgersWorkload::may_be_replaced(const Process& process) const {
    return process.replaced_at || process.had_rivals || process.opened_before < opened_;
}

void LedgersWorkload::begin(ProcessPtr process, Task<void> (LedgersWorkload::*what)(ProcessPtr)) {
    ++process->running;
    world_.spawn_on(process->node, [this, process, what]() -> Task<void> {
        co_await (this->*what)(process);
        --process->running;
    });
}

Task<void> LedgersWorkload::work(ProcessPtr process) {
    Random& random = world_.random();
    while (process->working() && violation_.empty()) {
        const std::uint64_t burst = random.one_in(4) ? random.between(2, 8) : 1;
        if (process->running < 12)
            for (std::uint64_t i = 0; i < burst; ++i) begin(process, &LedgersWorkload::append);
        if (random.one_in(6)) begin(process, &LedgersWorkload::prove);
        if (random.one_in(20) && !process->truncating) begin(process, &LedgersWorkload::truncate);
        // Slow down once the faults have ended, because further operations prove little.
        co_await sleep_for(process->runtime.clock, quiet_          ? std::chrono::microseconds{100ms}
                                                   : process->busy ? some_time(1'000)
                                                                   : some_time(pace_max_));
    }
}

Task<void> LedgersWorkload::append(ProcessPtr process) {
    if (!process->working()) co_return;
    const std::uint64_t value = next_value_++;
    const std::size_t size =
        world_.random().one_in(20) ? world_.random().between(100, 20'000) : world_.random().between(8, 100);
    sizes_[value] = size;
    const bool replaced = process->replaced_at.has_value();
    const Bytes body = body_of(value, size);
    const std::size_t cut = world_.random().between(0, size + 1);
    const Result<log::Index> index =
        co_await process->write([&] { return process->log->append({body.slice(0, cut), body.slice(cut)}); });
    if (process->dead) co_return;
    if (!index) {
        if (!process->closing && !may_be_replaced(*process))
            violation(*process, "an append failed: " + index.error().to_string());
        co_return;
    }
    ++counts_.appends;
    if (*index != std::exchange(process->next_to_count, next(*index)))
        co_return violation(*process, "entry " + to_string(*index) + " counted before an earlier one");
    if (replaced)
        co_return violation(*process, "entry " + to_string(*index) + " counted, though it was sent after a takeover");
    if (process->replaced_at) {
        ++counts_.late_answers;
        if (*index >= process->successor_next)
            co_return violation(*process,
                                "entry " + to_string(*index) + " counted, and its successor has not found it");
    }
    const auto [seen, is_new] = history_.try_emplace(*index, Seen{.value = value});
    seen->second.counted = true;
    if (seen->second.value != value) violation(*process, "two entries have index " + to_string(*index));
}

Task<void> LedgersWorkload::prove(ProcessPtr process) {
    if (!process->working()) co_return;
    const bool replaced = process->replaced_at.has_value();
    const Result<void> proven = co_await process->write([&] { return process->log->confirm_ownership(); });
    if (process->dead || !proven) co_return;
    ++counts_.proofs;
    if (replaced) violation(*process, "it proved ownership after a takeover");
}

Task<void> LedgersWorkload::truncate(ProcessPtr process) {
    log::DurableLog& log = *process->log;
    if (!process->working() || log.next() == log.first()) co_return;
    process->truncating = true;
    const log::Index first{world_.random().between(log.first().number(), log.next().number() + 1)};
    const std::uint64_t anchor = next_anchor_++;
    const bool replaced = process->replaced_at.has_value();
    const Result<void> truncated = co_await log.truncate(first, Bytes::copy_of(std::to_string(anchor)));
    process->truncating = false;
    if (process->dead || !truncated) co_return;
    ++counts_.truncations;
    if (replaced) co_return violation(*process, "it truncated the log after a takeover");
    anchor_ = std::max(anchor_, anchor);
    first_ = std::max(first_, first);
}

void LedgersWorkload::crash(Process& process) {
    process.die();
    if (world_.random().one_in(2))
        process.node.kill();
    else
        process.node.crash();
}

// close() must finish within seconds, even if servers are unreachable.
void LedgersWorkload::end(const ProcessPtr& given) {
    const ProcessPtr process = given;
    process->closing = true;
    process->node.resume();
    const MonotonicTime begun = world_.now();
    // Name each step, so that a failure shows which one hung.
    const auto run = [&](std::string name, UniqueFunction<Task<void>()> step) {
        const auto ended = std::make_shared<bool>(false);
        world_.spawn(
            [ended, step = std::move(step)]() mutable -> Task<void> {
                co_await step();
                *ended = true;
            },
            std::move(name));
        if (!world_.run_until([ended] { return *ended; }, 1min))
            world_.run([]() -> Task<void> { return Signal{}.wait(); });
    };
    run("closing the log", [process]() -> Task<void> {
        if (process->log) co_await process->log->close();
    });
    run("closing the logs", [process] { return process->logs->close(); });
    if (world_.now() - begun > 20s) violation(*process, "it took too long to close");
    if (!world_.run_until([process] { return process->running == 0 && !process->opening; }, 1min))
        violation(*process, "calls do not end");
    process->log = nullptr;
    run("closing the connections to bookies",
        [process] { return process->framed ? process->framed->close() : process->bookies.close(); });
    run("closing the session", [process] { return process->sessions.close(); });
    process->logs = nullptr;
    process->records = nullptr;
    std::erase(processes_, process);
}

LedgersWorkload::ProcessPtr LedgersWorkload::newest() const { return processes_.empty() ? nullptr : processes_.back(); }

void LedgersWorkload::trouble() {
    Random& random = world_.random();
    const ProcessPtr owner = newest();
    switch (random.between(0, 12)) {
        case 0:  // replaced while it lives
            start_process();
            break;
        case 1: {  // replaced while it stands still
            if (owner) owner->node.pause();
            start_process();
            break;
        }
        case 2:  // replaced after its death
            if (owner) crash(*owner);
            start_process();
            break;
        case 3:  // replaced after a clean close
            if (owner && owner->log) end(owner);
            start_process();
            break;
        case 4:
            for (const ProcessPtr& process : processes_) process->node.resume();
            break;
        case 5:
            if (processes_.size() > 3) end(processes_.front());
            break;
        case 6:
            if (owner && owner->store) ensemble_.disconnect(owner->store->session(), some_time(5'000'000));
            break;
        case 7:
            if (owner && owner->working()) trouble_at_a_switch(*owner);
            break;
        case 8:
            if (owner && owner->working()) trouble_at_a_takeover(owner);
            break;
        default:
            trouble_with_bookies();
            break;
    }
}

// The log has just moved to its next ledger, and the owner may not know it yet.
void LedgersWorkload::trouble_at_a_switch(Process& owner) {
    Random& random = world_.random();
    const auto version = [this] {
        const metadata::Node* const node = ensemble_.peek(std::string{kRecordPath});
        return node == nullptr ? metadata::Version{0} : node->stat.version;
    };
    const auto newest_ledger = [this] {
        const std::optional<LogRecord> now = record();
        return now && !now->ledgers.empty() ? now->ledgers.back().id : LedgerId{0};
    };
    metadata::Version seen = version();
    const LedgerId before = newest_ledger();
    const auto has_moved = [&] {
        const metadata::Version now = version();
        return now != std::exchange(seen, now) && newest_ledger() != before;
    };
    // Keep entries in flight during the switch.
    owner.busy = true;
    const bool moved = world_.run_until(has_moved, 300ms);
    owner.busy = false;
    if (!moved) return;
    if (owner.store) ensemble_.disconnect(owner.store->session(), some_time(2'000'000));
    if (random.one_in(2)) world_.run_for(some_time(3'000));
    const bool isolated = random.one_in(2);
    const bool power_fails = random.one_in(2);
    for (const auto& bookie : bookies_) {
        if (isolated) set_reachable(owner, bookie->id(), false);
        if (power_fails || random.one_in(4)) bookie->restart();
    }
    start_process();
    // The owner asks what became of the switch, and is cut off again.
    for (std::uint64_t cuts = random.between(0, 4); cuts > 0 && owner.store; --cuts) {
        world_.run_for(some_time(100'000));
        ensemble_.disconnect(owner.store->session(), some_time(300'000));
    }
}

// Exercises the witness rules: one member lags, one is unreachable, and one gets a new disk.
void LedgersWorkload::trouble_at_a_takeover(ProcessPtr process) {
    Process& owner = *process;
    Random& random = world_.random();
    const std::optional<LogRecord> now = record();
    if (!now || !now->has_current() || now->ledgers.back().members.size() < 3) return;
    std::vector<BookieId> members = now->ledgers.back().members;
    std::rotate(members.begin(), members.begin() + static_cast<std::ptrdiff_t>(random.between(0, 3)), members.end());
    if (random.one_in(2)) std::swap(members[1], members[2]);
    const BookieId& behind = members[0];
    const BookieId& renewed = members[1];
    const BookieId& away = members[2];

    set_reachable(owner, behind, false);
    for (std::uint64_t entries = random.between(1, 20); entries > 0; --entries)
        begin(process, &LedgersWorkload::append);
    world_.run_for(some_time(30'000));
    random.one_in(2) ? crash(owner) : owner.node.pause();
    if (random.one_in(2)) lose_disk(renewed);
    const ProcessPtr successor = start_process();
    const auto opened = [&] { return !successor->opening; };
    for (const auto& bookie : bookies_) set_reachable(*successor, bookie->id(), true);
    set_reachable(*successor, away, false);
    if (random.one_in(2)) set_reachable(*successor, random.one_in(2) ? behind : renewed, false);
    world_.run_until(opened, 2s);
    lose_disk(renewed);
    set_reachable(*successor, behind, true);
    set_reachable(*successor, renewed, true);
    world_.run_until(opened, 2s);
    owner.node.resume();
    // It does not know yet that it was replaced.
    begin(process, &LedgersWorkload::append);
    world_.run_for(some_time(200'000));
    for (const BookieId& bookie : members) {
        set_reachable(*successor, bookie, true);
        set_reachable(owner, bookie, true);
    }
}

void LedgersWorkload::trouble_with_bookies() {
    Random& random = world_.random();
    testing::FakeBookie& bookie = *bookies_[random.between(0, bookies_.size())];
    const ProcessPtr process = processes_.empty() ? nullptr : processes_[random.between(0, processes_.size())];
    switch (random.between(0, 9)) {
        case 0:
            bookie.stop();
            break;
        case 1:
        case 2:
            for (const auto& one : bookies_) one->start();
            break;
        case 3:
            bookie.restart();
            collect_garbage(bookie, true);
            break;
        case 4:
            lose_disk(bookie.id());
            break;
        case 5:
            if (random.one_in(2))
                bookie.trouble().read_only = !bookie.trouble().read_only;
            else
                bookie.trouble() = testing::BookieTrouble::draw(random);
            break;
        case 6:
            if (process) set_reachable(*process, bookie.id(), random.one_in(2));
            break;
        case 7:
            if (process) cut(*process, bookie.id());
            break;
        default:
            collect_garbage(bookie, false);
            break;
    }
}

// Loses at most one disk, because an entry may have only one spare copy.
void LedgersWorkload::lose_disk(const BookieId& bookie) {
    if (!disk_lost_.empty()) return;
    disk_lost_ = bookie;
    for (const auto& one : bookies_)
        if (one->id() == bookie) one->lose_disk();
}

// Bookies remember the fence of a ledger that they deleted until they restart.
void LedgersWorkload::collect_garbage(testing::FakeBookie& bookie, bool fenced_as_well) {
    for (std::int64_t id = kFirstLedger; id < kFirstLedger + static_cast<std::int64_t>(100 * (opened_ + 1)); ++id) {
        const LedgerId ledger{id};
        if (!bookie.has_ledger(ledger) || (bookie.is_fenced(ledger) && !fenced_as_well)) continue;
        const std::string path =
            "/bookkeeper" + bookkeeper::ledger_path(bookkeeper::Layout::kHierarchical, bookkeeper::LedgerId{id});
        if (ensemble_.peek(path) == nullptr) bookie.forget(ledger);
    }
}

std::optional<LogRecord> LedgersWorkload::record() const {
    const metadata::Node* const node = ensemble_.peek(std::string{kRecordPath});
    if (node == nullptr) return std::nullopt;
    return decode_record(kSharedLog, node->value).value().record;
}

// A ledger that is in use has its header on all members. One that has ended has each entry on a quorum.
void LedgersWorkload::check_ledgers() {
    const std::optional<LogRecord> record = this->record();
    if (!record || !violation_.empty()) return;
    const auto check = [&](const LedgerRun& run, EntryId first, EntryId last, std::size_t copies) {
        for (EntryId entry = first; entry <= last; entry = next(entry)) {
            const auto has_it = [&](const auto& bookie) {
                return std::ranges::find(run.members, bookie->id()) != run.members.end() &&
                       (bookie->id() == disk_lost_ || !bookie->entry(run.id, entry).empty());
            };
            const auto found = static_cast<std::size_t>(std::ranges::count_if(bookies_, has_it));
            if (found < copies && violation_.empty())
                violation_ = "entry " + to_string(entry) + " of ledger " + to_string(run.id) + " has " +
                             std::to_string(found) + " copies instead of " + std::to_string(copies);
        }
    };
    for (std::size_t i = 0; i < record->ledgers.size(); ++i) {
        const LedgerRun& run = record->ledgers[i];
        if (run.id > headers_checked_) {
            headers_checked_ = run.id;
            check(run, kHeaderEntry, kMarkEntry, run.members.size());
        }
        if (i + 1 == record->ledgers.size() || run.id <= entries_checked_) continue;
        entries_checked_ = run.id;
        const std::uint64_t entries = record->ledgers[i + 1].first.number() - run.first.number();
        check(run, kFirstEntry, EntryId{static_cast<std::int64_t>(entries) + kFirstEntry.number() - 1}, run.ack_quorum);
    }
}

void LedgersWorkload::heal() {
    quiet_ = true;
    ensemble_.calm();
    for (const auto& bookie : bookies_) {
        bookie->start();
        bookie->trouble() = {};
    }
    for (const ProcessPtr& process : processes_) {
        process->node.resume();
        for (const auto& bookie : bookies_) set_reachable(*process, bookie->id(), true);
    }
    world_.network().options().break_one_in = world_.network().options().silence_one_in = 0;
}

void LedgersWorkload::finish() {
    const auto current = [this]() -> ProcessPtr {
        for (const ProcessPtr& process : processes_)
            if (process->working() && process->log->epoch().number() == newest_epoch_ && !process->replaced_at)
                return process;
        return nullptr;
    };
    // Ignore dead processes, whose takeovers may never end.
    const auto is_opening = [](const ProcessPtr& process) { return process->opening && !process->dead; };
    world_.run_until([&] { return std::ranges::none_of(processes_, is_opening); }, 2min);
    for (const ProcessPtr& process : processes_)
        if (is_opening(process)) return violation(*process, "its takeover does not end: " + process->logs->trouble());
    for (int round = 0; round < 2 && violation_.empty(); ++round) {
        ProcessPtr owner = current();
        // The newest owner may have given up, or been fenced by a process that then died.
        if (!owner || round == 1) {
            owner = start_process();
            if (!world_.run_until([&] { return !owner->opening; }, 2min))
                return violation(*owner, "the last takeover does not end: " + owner->logs->trouble());
            if (!violation_.empty()) return;
            if (!owner->log) return violation(*owner, "the last takeover failed");
        }
        const std::uint64_t before = counts_.appends;
        if (!world_.run_until([&] { return counts_.appends > before + 10 || !violation_.empty(); }, 2min) && round == 1)
            return violation(*owner, "the log does not go on: " + owner->logs->trouble());
    }
}

}  // namespace millrace::ledger
