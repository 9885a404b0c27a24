// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/groups/workers_world.h"

#include "client/group/calls.h"
#include "client/keyed/slot_format.h"
#include "client/keyed/state_rows.h"
#include "client/keyed/workers_admin.h"
#include "client/streams/histories.h"
#include "client/streams/topic_calls.h"
#include "client/table/calls.h"
#include "client/table/iterator.h"
#include "client/writer/record_frames.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/model/routing_hash.h"
#include "common/model/segment_words.h"
#include "common/telemetry/thread_log.h"
#include "tests/endtoend/groups/bookmark_world.h"

namespace millrace::testing {

using namespace std::literals;
using client::keyed::WorkerCore;

namespace {

constexpr int kRowNameBytes = 64;

int trace_level() {
    static const char* const text = std::getenv("MILLRACE_WORKERS_TRACE");
    return text == nullptr ? 0 : std::atoi(text);
}

// An event is "PRODUCER NUMBER TIME - KEY". Its output has the state that it has found in place of the dash.
struct Line {
    Producer producer{};
    int number = 0;
    std::int64_t time = 0;
    std::string found{};
    std::string key{};

    static Line parse(std::string_view text) {
        const auto word = [&text] {
            const std::string_view first = text.substr(0, text.find(' '));
            text.remove_prefix(first.size() + 1);
            return first;
        };
        return {static_cast<Producer>(parse_number<int>(word()).value()), parse_number<int>(word()).value(),
                parse_number<std::int64_t>(word()).value(), std::string{word()}, std::string{text}};
    }
    std::string text() const {
        return std::to_string(static_cast<int>(producer)) + " " + std::to_string(number) + " " + std::to_string(time) +
               " " + found + " " + key;
    }
};

std::string word_for(const std::optional<std::string>& state) {
    return state ? state->substr(0, state->find(' ')) : "-";
}

void advance(std::optional<std::string>& state, const Line& event) {
    const std::int64_t before = state ? parse_number<std::int64_t>(word_for(state)).value() : 0;
    state = std::to_string((before * 31 + event.number * 4 + static_cast<int>(event.producer)) % 1'000'003);
    // Large states make a small cache evict them.
    if (event.key.size() == 2 && event.key.back() % 3 == 0) state->append(12'000, ' ');
    if ((event.number + std::ssize(event.key)) % 23 == 0) state.reset();
}

// Only a key with a state has a timer. Timers lie between the times of scripted events, which are 100 ms apart.
std::optional<std::int64_t> next_timer(std::optional<std::int64_t> timer, const std::optional<std::string>& state,
                                       const Line& line) {
    if (!state) return std::nullopt;
    const int choice = parse_number<int>(word_for(state)).value();
    if (line.producer == Producer::kTimer) return choice % 4 == 0 ? std::optional{line.time + 300} : std::nullopt;
    if (choice % 5 < 2) return choice % 5 == 0 ? timer : std::nullopt;
    return line.time + choice % 23 * 100 + 50;
}

// The key and the value of a slot of version 0.7.
wire::TableEntry old_slot(const client::group::State& state, std::int64_t stay, std::uint32_t index, const Event& last,
                          const std::string& key, const std::string& value) {
    ByteBuffer name;
    LittleEndianWriter out{name};
    out.bytes(as_bytes(client::keyed::kOldSlotPrefix));
    out.u64(LittleEndianReader{state.config.id}.u64() + static_cast<std::uint64_t>(state.config.generation));
    out.i64(stay);
    out.u16(0);
    out.u32(index);
    out.bytes(as_bytes(std::string(kRowNameBytes - name.size(), '\0')));
    ByteBuffer staged;
    LittleEndianWriter batch{staged};
    batch.u8(1);
    batch.u8(0);
    batch.i64(last.segment.value);
    batch.i64(last.offset + client::positions_of(last));
    batch.u16(static_cast<std::uint16_t>(key.size()));
    batch.bytes(as_bytes(key));
    batch.u32(static_cast<std::uint32_t>(value.size()));
    batch.bytes(as_bytes(value));
    batch.u32(crc32c(staged.view()));
    return {{Bytes{std::move(name)}, TableVersion::absent().number}, Bytes{std::move(staged)}};
}

Runtime runtime_of(WorkerApp& app) {
    const Runtime own = app.node.runtime();
    return {own.executor, app.clock, own.disk, app.network, own.random, own.blocking, own.remote_disk};
}

}  // namespace

WorkerApp::WorkerApp(sim::World& world, SimServers& servers, const std::string& host)
    : node{world.add_node(host)},
      rpc_faults{std::make_shared<sim::RpcFaults>(servers.rpc_faults())},
      reply_faults{std::make_shared<ReplyFaults>(servers.reply_faults())},
      network{node.runtime().network, node.runtime().clock, world.fork_seed(), reply_faults},
      rpc{world, node, rpc_faults},
      core{runtime_of(*this),
           {node.runtime().executor, std::this_thread::get_id()},
           rpc,
           servers.controllers(),
           {.connect = 10s}} {}

WorkersWorld::WorkersWorld(WorkersSetup setup_in)
    : GroupWorld{setup_in.seed, setup_in.on_nodes, true, setup_in.is_topic}, setup{setup_in}, config{{{kFirst}}} {
    if (trace_level() > 0) {
        log_line::set_level(trace_level() > 1 ? log_line::Level::kDebug : log_line::Level::kInfo);
        log_line::thread_observer() = [this](log_line::Level, std::string_view line) { trace(std::string{line}); };
    }
    client::ClientCore& core = operator_process.core;
    if (setup.is_topic) {
        must(client::create_topic(core, kFirst.scope, kFirst.stream, {.partitions = setup.segments}));
        first_routing_ = must(client::ask_topic_state(core.controller, kFirst, core.controller.normally())).keys;
    }
    add_stream(kFirst, {.min_segments = setup.segments});
    if (setup.has_second_input) {
        add_stream(kSecond, {});
        config.streams.push_back({kSecond});
    }
    must(streams.create_stream(kResults, {}));
    must(groups.create(kGroup, config));
}

WorkersWorld::~WorkersWorld() {
    world.heal();
    for (WorkerApp& app : workers) {
        if (!app.gone && !app.killed) kill(app);
    }
    for (WorkerApp& app : workers) leave(app);
    log_line::thread_observer() = {};
    log_line::set_level(log_line::Level::kError);
}

void WorkersWorld::trace(const std::string& text) const {
    if (trace_level() == 0) return;
    std::fprintf(stderr, "%9.4f %s\n", std::chrono::duration<double>{world.now().time_since_epoch()}.count(),
                 text.c_str());
}

// ---- Producers ----

std::vector<std::string> WorkersWorld::plain_keys(int count) {
    std::vector<std::string> keys;
    for (int i = 0; i < count; ++i) keys.push_back("k" + std::to_string(i));
    return keys;
}

std::vector<std::string> WorkersWorld::unusual_keys() {
    return {""s,
            "\0"s,
            "k1\0"s,
            "k1\0\0"s,
            "\0\0\0\x07"s,
            "\xff\xfe"s,
            "#millrace-group"s,
            "#millrace+"s + std::string(22, 'x'),
            std::string(64, 'k'),
            std::string(65, 'k'),
            std::string(1000, 'k')};
}

Task<Result<void>> WorkersWorld::produce(std::vector<std::string> keys, Producer producer, int rounds) {
    if (keys.empty()) co_return ok();
    const std::int64_t time = stamp();
    Write& write = writes_.try_emplace(time, Write{time}).first->second;
    ++write.unfinished;
    write.overtaken = std::ranges::find_if(writes_, [](const auto& one) { return one.second.unfinished > 0; })->first;
    const Result<void> done = co_await write_events(std::move(keys), producer, rounds, time);
    --write.unfinished;
    if (const std::int64_t before = std::exchange(stored_at_, wall()); before != 0 && wall() - before > 9'000)
        has_import_paused_ = has_import_paused_ || wall() - stamp() > 10'000;
    if (!has_import_paused_) write.stored = stamp();
    co_return done;
}

Task<Result<void>> WorkersWorld::write_events(std::vector<std::string> keys, Producer producer, int rounds,
                                              std::int64_t time) {
    client::WriterCore& writer = *writers.at(producer == Producer::kOfSecondStream ? kSecond : kFirst);
    for (int round = 0; round < rounds; ++round) {
        for (const std::string& key : keys) {
            const std::string payload = Line{producer, ++produced_[key][producer], time, "-", key}.text();
            double position = routing_position(producer == Producer::kByOtherKey ? key + "?" : key);
            if (producer == Producer::kAtRandom) position = routing_position(payload);
            if (!setup.is_topic || producer == Producer::kOfSecondStream) {
                MR_CO_TRY_VOID(writer.write(position, payload, {}));
            } else if (producer == Producer::kByKey) {
                MR_CO_TRY_VOID(writer.write_record({key, payload, {}, time}, {}));
            } else {
                if (producer == Producer::kByOtherKey) position = first_routing_->position_of(as_bytes(key));
                ByteBuffer head;
                client::put_record_head(
                    {key.empty() ? std::nullopt : std::optional<std::string_view>{key}, payload, {}, time}, {}, head);
                MR_CO_TRY_VOID(writer.write_frame(position, head.view(), payload, {}));
            }
        }
    }
    co_return co_await writer.flush(writer.staging().begin_flush());
}

std::size_t WorkersWorld::recount() {
    for (auto& [key, counts] : produced_) counts.clear();
    const std::vector<std::string> events = must(payloads_of(operator_process.core, kFirst));
    for (const std::string& event : events) {
        const Line line = Line::parse(event);
        ++produced_[line.key][line.producer];
    }
    return events.size();
}

void WorkersWorld::forget_last(const std::string& key, Producer producer) { --produced_.at(key).at(producer); }

// ---- Workers ----

StateOptions WorkersWorld::options() const {
    StateOptions options{.takeover_timeout = 3s};
    if (setup.has_table) options.table = kStates;
    if (setup.has_output) options.outputs = {kResults};
    if (!setup.is_topic || setup.has_second_input)
        options.key = [](const Event& event) { return Line::parse(as_text(event.payload)).key; };
    if (setup.has_second_input || (setup.has_timers && !setup.is_topic))
        options.time = [](const Event& event) { return EventTime{Line::parse(as_text(event.payload)).time * 1ms}; };
    const auto step = [this](Line line, KeyContext& key) {
        line.found = word_for(key.state);
        if (trace_level() > 1) trace("handling " + line.text());
        if (setup.has_table) advance(key.state, line);
        if (setup.has_timers) {
            const auto to_ms = [](EventTime time) { return time.time_since_epoch().count(); };
            const auto to_time = [](std::int64_t ms) { return EventTime{ms * 1ms}; };
            key.timer = next_timer(key.timer.transform(to_ms), key.state, line).transform(to_time);
        }
        return setup.has_output ? key.write(0, key.name, line.text()) : ok();
    };
    options.handle = [step](const Event& event, KeyContext& key) {
        const Line line = Line::parse(as_text(event.payload));
        MR_CHECK(line.key == key.name &&
                 *event.stream == (line.producer == Producer::kOfSecondStream ? kSecond : kFirst));
        return step(line, key);
    };
    if (setup.has_timers) {
        options.on_timer = [step](KeyContext& key) {
            return step({Producer::kTimer, 1, key.now.time_since_epoch().count(), "", key.name}, key);
        };
    }
    options.expire_after = setup.expire_after;
    return options;
}

WorkerApp& WorkersWorld::start_program(std::function<Task<Result<void>>(WorkerApp&)> run) {
    WorkerApp& app = workers.emplace_back(world, cluster, "worker" + std::to_string(workers.size()));
    trace(app.node.name() + " starts");
    world.spawn_on(app.node, [this, &app, run]() -> Task<void> {
        if (const Result<void> done = co_await run(app); !done) app.error = done.error();
        trace(app.node.name() + " ends " + (app.error ? app.error->to_string() : ""));
        co_await app.core.close();
        app.gone = true;
    });
    return app;
}

WorkerApp& WorkersWorld::start_worker(StateOptions options) {
    return start_program([this, options](WorkerApp& app) { return run_worker(app, options); });
}

Task<Result<void>> WorkersWorld::run_worker(WorkerApp& app, StateOptions options) {
    options.name = app.node.name();
    options.handle = [&app, handle = options.handle](const Event& event, KeyContext& key) {
        app.clock.spent += app.work;
        ++app.handled;
        return handle(event, key);
    };
    if (options.on_timer) {
        options.on_timer = [&app, on_timer = options.on_timer](KeyContext& key) {
            app.clock.spent += app.work;
            return on_timer(key);
        };
    }
    const MonotonicTime began = world.now();
    MR_CO_TRY(const auto worker, co_await WorkerCore::join(app.core, kGroup, std::move(options)));
    if (world.now() - began < 500ms) usual_times_[WorkerApp::Step::kJoining] = world.now() - began;
    app.step = WorkerApp::Step::kOther;
    Result<void> done = co_await drive(app, *worker);
    if (done && !app.killed) done = co_await take_step(app, WorkerApp::Step::kCommitting, worker->finish());
    if (!app.killed) (void)co_await take_step(app, WorkerApp::Step::kLeaving, worker->leave());
    co_await worker->stop();
    co_return done;
}

Task<Result<void>> WorkersWorld::take_step(WorkerApp& app, WorkerApp::Step step, Task<Result<void>> task) {
    const MonotonicTime began = world.now();
    app.step = step;
    const Result<void> done = co_await std::move(task);
    app.step = WorkerApp::Step::kOther;
    if (done && world.now() > began && world.now() - began < 200ms) usual_times_[step] = world.now() - began;
    co_return done;
}

// It never polls, so a missing ring of the doorbell shows.
Task<Result<void>> WorkersWorld::drive(WorkerApp& app, WorkerCore& worker) {
    using Outcome = StateWorker::Outcome;
    while (!app.killed && !app.wants_to_leave) {
        const Result<Outcome> found = app.is_stuck ? Outcome::kTimedOut : worker.gather();
        if (!found && !found.error().is(ErrorCode::kTruncated)) co_return found.error();
        app.truncations += found ? 0 : 1;
        if (!worker.is_scan_due()) app.at_end = found && *found == Outcome::kEndOfStream;
        if (found && *found != Outcome::kWorked) {
            if (!app.is_stuck)
                worker.doorbell().when_ready(client::posted(app.core.home, [&app] { app.wake.notify_all(); }), false);
            co_await app.wake.wait();
        } else if (worker.has_moves()) {
            MR_CO_TRY_VOID(co_await take_step(app, WorkerApp::Step::kMoving, worker.move_ranges()));
        } else if (worker.is_scan_due()) {
            MR_CO_TRY_VOID(co_await worker.scan());
        } else if (found) {
            if (worker.lacks_rows()) MR_CO_TRY_VOID(co_await worker.load());
            const Result<void> handled = worker.handle();
            most_memory = std::max(most_memory, worker.memory_used());
            co_await sleep_for(app.clock, std::exchange(app.clock.spent, {}) + 10us);
            if (!handled) MR_CO_TRY_VOID(co_await worker.confirm(handled.error()));
            if (worker.is_commit_due())
                MR_CO_TRY_VOID(co_await take_step(app, WorkerApp::Step::kCommitting, worker.commit()));
        }
    }
    co_return ok();
}

WorkerApp& WorkersWorld::start_old_worker(std::size_t events, int steps) {
    must(client::table::create_table(operator_process.core.controller, kStates,
                                     {.partitions = 2, .primary_key_bytes = kRowNameBytes}));
    WorkerApp& old = start_program([this, events, steps](WorkerApp& app) -> Task<Result<void>> {
        const GroupReaderOptions options{.takeover_timeout = 2s, .store_interval = 1h};
        MR_CO_TRY(const auto member, co_await client::group::Member::join(app.core, kGroup, options, true));
        (void)co_await run_old_worker(app, *member, events, steps);
        co_await member->stop();
        co_return ok();
    });
    MR_CHECK(world.run_until([&] { return old.node.paused(); }, 1min));
    return old;
}

Task<Result<void>> WorkersWorld::run_old_worker(WorkerApp& app, client::group::Member& member, std::size_t events,
                                                int steps) {
    namespace group = client::group;
    MR_CO_TRY(const auto transaction, co_await begin_on(app.core, kResults, 10s));
    std::map<std::string, std::optional<std::string>> states;
    Event last;
    for (std::size_t left = events; left > 0; co_await sleep_for(app.clock, 2ms)) {
        const auto next = member.inbox().poll(app.clock.uptime());
        if (!next) member.inbox().settle();
        if (!next || next->value().outcome != GroupReader::Outcome::kEvent) continue;
        last = next->value().event;
        Line line = Line::parse(as_text(last.payload));
        line.found = word_for(states[line.key]);
        advance(states[line.key], line);
        MR_CO_TRY_VOID(transaction->events()->write_record({line.key, line.text()}, {}));
        --left;
    }
    group::Replica replica{app.core, kGroup};
    MR_CO_TRY_VOID(co_await replica.refresh());
    MR_CO_TRY_VOID(co_await replica.write([](const group::State& now) {
        group::Updates marks;
        for (const std::string mark : {"#state", "#state/s/states", "#state.begun"}) {
            if (!now.distances.contains(mark)) marks.emplace_back(group::SetDistance{mark, group::kDistanceMin});
        }
        return marks;
    }));
    const group::State state = replica.state();
    co_await replica.close();
    const auto is_marker = [](const auto& one) { return one.first.contains("#bookmark."); };
    const std::string marker = std::ranges::find_if(state.distances, is_marker)->first;
    const std::int64_t stay = std::stoll(marker.substr(marker.rfind('.') + 1));

    MR_CO_TRY(const auto layout, co_await client::table::fetch_layout(app.core.controller, kStates));
    client::table::TableCore table{app.core, window_, layout, {}};
    const StreamName log{kGroup.scope, std::string{group::kStateStreamPrefix} + kGroup.group};
    MR_CO_TRY(const records::Histories histories, co_await client::fetch_histories(app.core.controller, log));
    const std::string binding = "1 s/g " + to_hex(state.config.id) + " " + std::to_string(state.config.generation) +
                                " " + std::to_string(histories.current());
    MR_CO_TRY_VOID(co_await table.put(layout.batch({std::string{client::keyed::kBindingKey}}, binding).value()));
    std::vector<client::table::Batch> applications;
    for (const auto& [key, value] : states) {
        client::table::Batch row = layout.batch(TableKey{key}, value.value()).value();
        wire::TableEntry slot =
            old_slot(state, stay, static_cast<std::uint32_t>(applications.size()), last, key, *value);
        MR_CO_TRY(const auto versions, co_await table.put({row.partition, {slot}, slot.value.size()}));
        row.entries.push_back({{slot.key.key, versions.front().number}, {}});
        applications.push_back(std::move(row));
    }
    Result<void> done = ok();
    for (int step = 0; done && step <= std::max<int>(steps, std::ssize(applications)); ++step) {
        if (step == steps) {
            app.node.pause();
            co_await sleep_for(app.clock, 1ms);
        }
        if (step == 0) done = co_await member.commit_with({transaction});
        if (step == 0 || step > std::ssize(applications)) continue;
        if (const auto put = co_await table.put(applications[step - 1]); !put) done = put.error();
    }
    if (!done) (void)co_await transaction->abort();
    co_await transaction->close();
    while (done && !app.killed && !app.wants_to_leave) co_await app.wake.wait();
    co_return ok();
}

void WorkersWorld::kill(WorkerApp& app) {
    trace(app.node.name() + " is killed in step " + std::to_string(static_cast<int>(app.step)));
    app.killed = true;
    app.node.kill();
    app.node.resume();
    app.wake.notify_all();
}

void WorkersWorld::ask_to_leave(WorkerApp& app) {
    app.wants_to_leave = true;
    app.wake.notify_all();
}

void WorkersWorld::leave(WorkerApp& app) {
    ask_to_leave(app);
    MR_CHECK(world.run_until([&] { return app.gone; }, 10min));
}

void WorkersWorld::unstick(WorkerApp& app) {
    app.is_stuck = false;
    app.wake.notify_all();
}

std::string WorkersWorld::error_of(const WorkerApp& app) {
    world.run_until([&] { return app.gone; }, 1min);
    return app.error ? app.error->detail() : "";
}

bool WorkersWorld::run_into(const WorkerApp& app, WorkerApp::Step step, int percent) {
    if (!world.run_until([&] { return app.step == step; }, 2s)) return false;
    world.run_for(usual_times_.try_emplace(step, 20ms).first->second * percent / 100);
    return true;
}

// ---- The oracle ----

records::WorkersReply WorkersWorld::ranges() {
    return must(client::keyed::describe_workers(operator_process.core, kGroup, true));
}

std::string WorkersWorld::describe_ranges() {
    const records::WorkersReply now = ranges();
    std::string text = "\nrevision " + std::to_string(now.record().revision()) + " " + now.refusal();
    for (const records::WorkersInput& input : now.record().inputs()) text += input.is_pruned() ? " pruned" : " whole";
    for (int i = 0; i < now.ranges_size(); ++i) {
        text += "\nfrom " + std::to_string(now.record().ranges(i).low()) + " " + now.record().ranges(i).worker_name();
        for (const auto& [stream, places] : proto::to_places(now.ranges(i).positions())) {
            for (const auto& [id, place] : places)
                text += " " + spell_segment(id) + "@" + (place.has_ended ? "end" : std::to_string(place.offset));
        }
    }
    return text;
}

std::size_t WorkersWorld::outputs() { return must(payloads_of(operator_process.core, kResults)).size(); }

std::size_t WorkersWorld::stored_rows() {
    client::ClientCore& core = operator_process.core;
    const client::table::Layout layout = must(client::table::fetch_layout(core.controller, kStates)).rows();
    const auto table = std::make_shared<client::table::TableCore>(core, window_, layout, TableOptions{});
    const auto is_slot = [](const TableEntry& row) { return row.key.primary.starts_with(client::keyed::kSlotPrefix); };
    std::vector<TableEntry> rows = must(client::table::first_keys(table, layout.spans({}).value(), SIZE_MAX));
    std::erase_if(rows, is_slot);
    return rows.size();
}

std::optional<std::string> WorkersWorld::row_of(const std::string& key) {
    client::ClientCore& core = operator_process.core;
    if (!layout_) layout_ = must(client::table::fetch_layout(core.controller, kStates)).rows();
    client::table::TableCore table{core, window_, *layout_, {}};
    const std::string name = client::keyed::hashed_row_name(key, kRowNameBytes);
    const auto row = must(table.get(layout_->batch(TableKey{name.empty() ? key : name}).value()));
    if (row && !name.empty()) return client::keyed::decode_hashed_row(key, row->value).value();
    return row ? std::optional{row->value} : std::nullopt;
}

std::string WorkersWorld::finish_and_check() {
    trace("the inputs end");
    for (const GroupStream& input : config.streams) must(streams.seal(input.stream));
    if (std::ranges::none_of(workers, &WorkerApp::is_running)) start_worker();
    const auto is_busy = [](const WorkerApp& app) { return app.is_running() && !app.at_end; };
    // A reset may have come after the last orders that a worker has heard.
    world.run_for(1s);
    const auto is_done = [&] { return std::ranges::none_of(workers, is_busy); };
    world.run_until(is_done, 3min);
    if (setup.has_timers || setup.expire_after > 0s) {
        world.run_for(8s + 2 * setup.expire_after);
        world.run_until(is_done, 3min);
    }
    if (std::ranges::any_of(workers, is_busy) || std::ranges::none_of(workers, &WorkerApp::is_running)) {
        const std::optional<Error>& error = workers.back().error;
        return "the workers did not reach the end " + (error ? error->to_string() : "") + describe_ranges();
    }
    return check();
}

std::string WorkersWorld::check() {
    layout_.reset();
    std::map<std::string, std::vector<std::string>> found;
    for (std::string& output : must(payloads_of(operator_process.core, kResults)))
        found[Line::parse(output).key].push_back(std::move(output));
    for (const auto& [key, counts] : produced_) {
        const std::string fault = check_key(key, counts, found[key]);
        if (fault.empty()) continue;
        for (const std::string& output : found[key]) trace(output);
        return "key '" + key.substr(0, 20) + "' at " + std::to_string(routing_position(key)) + ": " + fault;
    }
    if (!setup.has_timers && setup.expire_after == 0s) return "";
    const auto has_state = [this](const auto& one) { return setup.expire_after == 0s && row_of(one.first); };
    const auto states = std::ranges::count_if(found, has_state);
    return std::cmp_equal(stored_rows(), states) ? "" : "the table has too many rows";
}

std::string WorkersWorld::check_key(const std::string& key, const Counts& counts,
                                    const std::vector<std::string>& output) {
    std::optional<std::string> state;
    int erasures_left = erasures[key];
    std::map<Producer, std::set<int>> seen;
    std::optional<std::int64_t> timer;
    std::int64_t used = 0;
    std::int64_t reached = 0;  // all events that were stored before this time must have come
    for (const std::string& text : output) {
        const Line line = Line::parse(text);
        const std::string event = "event " + text.substr(0, 44);
        const bool is_timer = line.producer == Producer::kTimer;
        const Write write = is_timer ? Write{line.time} : writes_.at(line.time);
        const bool may_expire = setup.expire_after > 0s && !timer && write.stored - used >= setup.expire_after.count();
        if (state && line.found == "-" && (may_expire || erasures_left-- > 0)) {
            state.reset();
            timer.reset();
        }
        if (line.found != word_for(state)) return event + " should have found " + word_for(state);
        if (is_timer ? timer != line.time : timer && *timer <= line.time)
            return event + " has found the timer " + std::to_string(timer.value_or(0));
        if ((setup.has_timers || setup.has_second_input) && write.stored < reached)
            return event + " comes after the time " + std::to_string(reached);
        reached = std::max(reached, write.overtaken);
        used = std::max(used, line.time);
        if (setup.has_table) advance(state, line);
        if (setup.has_timers) timer = next_timer(timer, state, line);
        if (is_timer) continue;
        std::set<int>& numbers = seen[line.producer];
        if (!numbers.insert(line.number).second) return event + " counts twice";
        // The writer of a topic gives a stale record its right partition if it has to send it again.
        const bool is_ordered =
            line.producer != Producer::kAtRandom && (line.producer != Producer::kByOtherKey || !setup.is_topic);
        if (is_ordered && line.number != std::ssize(numbers)) return event + " comes too early";
    }
    for (const auto& [producer, count] : counts) {
        if (setup.has_output && std::ssize(seen[producer]) != count)
            return std::to_string(seen[producer].size()) + " of " + std::to_string(count) + " events have an output";
        for (int number = 1; number <= count && !setup.has_output; ++number)
            advance(state, {producer, number, 0, "", key});
    }
    const std::optional<std::string> row = setup.has_table ? row_of(key) : std::nullopt;
    if (!row && erasures_left > 0) return "";
    if (timer) return "its timer " + std::to_string(*timer) + " has not fired";
    if (setup.expire_after > 0s) state.reset();
    if (row == state) return "";
    return "its row has " + word_for(row) + ", and not " + word_for(state);
}

}  // namespace millrace::testing
