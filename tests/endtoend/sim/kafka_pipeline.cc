// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/kafka_pipeline.h"

#include <algorithm>

#include "client/streams/stream_admin.h"
#include "client/streams/topic_calls.h"
#include "client/transaction/transaction_core.h"
#include "common/model/routing_hash.h"
#include "common/runtime/rare.h"

namespace millrace::testing {

using namespace std::chrono_literals;

namespace {

// Faults and races may refuse a change, but never in these ways.
void judge_refusal(KafkaCaller& caller, const Error& error) {
    if (error.is(ErrorCode::kInternal) || error.is(ErrorCode::kBadRequest) || error.is(ErrorCode::kCorrupt))
        caller.complain(error.to_string());
}

}  // namespace

std::string KafkaPipeline::run() {
    if (start_cluster([this] { return make_topics(); }) && make_trouble() && settle() && read_again()) {
        scene_.topic.check_order_and_losses();
        copies_.output.check_order_and_losses();
    }
    return scene_.violations.text();
}

Task<Result<void>> KafkaPipeline::make_topics() {
    client::StreamAdmin admin{client_};
    MR_CO_TRY_VOID(co_await admin.create_scope(kTopicStream.scope));
    for (Shape* const shape : {&input_, &output_}) {
        shape->is_plain = random_.one_in(shape == &input_ ? 3 : 6);
        shape->partitions = static_cast<std::int32_t>(random_.between(1, scene_.partitions + 1));
        // Retention follows the wall clock, which jumps by years.
        TopicConfig config{shape->partitions, {{"retention.ms", "-1"}}, {}, random_.one_in(2)};
        config.stream.min_segments = shape->partitions;
        if (random_.one_in(3)) config.stream.scaling = {ScalingPolicy::By::kEvents, 5, 2};
        MR_CO_TRY_VOID(co_await (
            shape->is_plain ? admin.create_stream(shape->stream, config.stream)
                            : client::create_topic(client_, shape->stream.scope, shape->stream.stream, config)));
        for (std::uint64_t left = random_.between(0, 3); left > 0; --left) (void)co_await scale(shape->stream, false);
    }
    MR_CO_TRY(writer_, co_await client::WriterCore::open(client_, kTopicStream, {}));
    co_return ok();
}

// Some of these scales would cross the border between two partitions.
Task<Result<void>> KafkaPipeline::scale(StreamName stream, bool replaces_all) {
    client::StreamAdmin admin{client_};
    MR_CO_TRY(const StreamDescription now, co_await admin.describe(stream));
    // A roll repeats the numbers of segments, so only then can an epoch pass them.
    if (std::ranges::any_of(now.segments, [](const auto& one) { return one.id.epoch().number() > one.id.number(); }))
        MR_PROBE("endtoend.topic_rolled");
    const std::size_t first = replaces_all ? 0 : random_.between(0, now.segments.size());
    const std::size_t count = replaces_all ? now.segments.size() : random_.between(1, 3);
    std::vector<SegmentId> gone;
    std::vector<KeyRange> ranges;
    for (std::size_t place = first; place < std::min(first + count, now.segments.size()); ++place) {
        gone.push_back(now.segments[place].id);
        ranges.push_back(now.segments[place].range);
    }
    if (!replaces_all) {
        const KeyRange whole{ranges.front().low, ranges.back().high};
        const double middle = whole.low + (whole.high - whole.low) * (0.2 + 0.6 * random_.unit());
        ranges = {{whole.low, middle}, {middle, whole.high}};
        if (gone.size() > 1 && !random_.one_in(3)) ranges = {whole};
    }
    co_return co_await admin.scale(stream, gone, ranges);
}

Task<void> KafkaPipeline::keep_scaling(KafkaCaller& caller, StreamName stream) {
    while (scene_.has_faults) {
        co_await caller.pause(50, caller.random.one_in(2) ? 500 : 4000);
        if (const Result<void> done = co_await scale(stream, false); !done)
            judge_refusal(caller, done.error());
        else if (scene_.has_faults)
            MR_PROBE("endtoend.topic_scaled_among_faults");
    }
}

Task<void> KafkaPipeline::grow(KafkaCaller& caller, Shape& shape) {
    while (!scene_.is_over && (shape.is_plain || shape.partitions < scene_.partitions)) {
        co_await caller.pause(0, scene_.has_faults ? 20'000 : 500);
        const std::int32_t count = shape.partitions + (shape.is_plain ? 0 : 1);
        const auto done = co_await client::set_partitions(client_, shape.stream, count, shape.is_plain, false);
        if (!done) {
            judge_refusal(caller, done.error());
            // The scales may have crossed too many borders. If an earlier call has worked, the topic tells its count.
            if (!shape.is_plain || done.error().fate() == Fate::kUnknown) continue;
            const auto topic = co_await client::describe_topic(client_, shape.stream);
            shape.partitions = topic ? static_cast<std::int32_t>(topic->partitions.size()) : std::max(count - 1, 1);
            continue;
        }
        if (shape.is_plain && scene_.has_faults) MR_PROBE("endtoend.stream_converted_among_faults");
        if (!shape.is_plain && scene_.has_faults) MR_PROBE("endtoend.topic_grew_among_faults");
        shape.is_plain = false;
        shape.partitions = count;
    }
}

// A commit after a scale makes the topic roll.
Task<void> KafkaPipeline::commit_events(KafkaCaller& caller, Shape& shape) {
    const auto core =
        std::make_shared<client::TransactionalWriterCore>(client_, shape.stream, TransactionOptions{.lease = 10s});
    for (int round = 0; scene_.has_faults; ++round) {
        co_await caller.pause(0, 2000);
        const auto begun = co_await core->begin();
        if (!begun) {
            judge_refusal(caller, begun.error());
            continue;
        }
        client::TransactionCore& transaction = **begun;
        std::vector<std::string> values(caller.random.between(1, 10));
        for (std::string& value : values) {
            const std::string key = "round" + std::to_string(round) + "-" + std::to_string(caller.random.between(0, 4));
            value = shape.checker.next_value(key);
            shape.checker.may_lose(value);
            (void)transaction.events()->write(routing_position(key), value, {});
        }
        co_await caller.pause(0, 4000);
        if (!co_await commit_or_abort(caller, transaction)) continue;
        for (const std::string& value : values) shape.checker.keep(value);
    }
}

void KafkaPipeline::start_job(const std::string& name, std::function<Task<void>(KafkaCaller&)> job, sim::Node* host) {
    ++writers_;
    const auto work = [this, job = std::move(job)](KafkaCaller& caller) -> Task<void> {
        co_await job(caller);
        --writers_;
    };
    start(name, work, host);
}

void KafkaPipeline::start_readers(std::string prefix) {
    prefix_ = std::move(prefix);
    Positions starts;
    for (std::int32_t partition = 0; partition < scene_.partitions; ++partition) starts[partition] = kFromStart;
    input_positions_ = &start_consumer(prefix_ + "input consumer", starts);
    Positions& positions = positions_.emplace_back(starts);
    output_positions_ = &positions;
    start(prefix_ + "output consumer",
          [this, &positions](KafkaCaller& caller) { return consume_committed(caller, copies_, positions); });
    const std::string input = prefix_ + "input reader";
    start_reader(input, input_.stream, [this, input](const Position&, const Event& event) {
        scene_.topic.saw_event(input, as_text(event.payload));
    });
    const std::string output = prefix_ + "output reader";
    start_reader(output, output_.stream, [this, output](const Position&, const Event& event) {
        copies_.saw_event(output, std::string{as_text(event.payload)});
    });
}

bool KafkaPipeline::make_trouble() {
    start_readers("the ");
    world_.run_for(1s);
    scene_.has_faults = true;
    writers_ = 1;
    start("the stream writer", [this](KafkaCaller& caller) { return write_events(caller); }, &client_host_);
    for (std::uint64_t left = random_.between(1, 3); left > 0; --left)
        start_job("producer" + std::to_string(left), produce);
    start("the jumper", jump_around);
    for (Shape* const shape : {&input_, &output_}) {
        const auto scales = [this, shape](KafkaCaller& caller) { return keep_scaling(caller, shape->stream); };
        start_job("the scaler of " + shape->stream.stream, scales, &client_host_);
        const auto commits = [this, shape](KafkaCaller& caller) { return commit_events(caller, *shape); };
        if (!random_.one_in(3)) start_job("the committer of " + shape->stream.stream, commits, &client_host_);
        const auto grows = [this, shape](KafkaCaller& caller) { return grow(caller, *shape); };
        start_job("the grower of " + shape->stream.stream, grows, &client_host_);
    }
    for (std::uint64_t left = random_.between(1, 3); left > 0; --left) {
        const std::string program = programs_.emplace_back("copier" + std::to_string(left));
        start(program, [this, program](KafkaCaller& caller) { return copy_records(caller, copies_, program, true); });
        start_job(program + "'s rival",
                  [this, program](KafkaCaller& caller) { return copy_records(caller, copies_, program, false); });
    }
    // A stream's head cannot follow each deletion, and a reader may not have reached a deleted segment without events.
    allows_truncation_ = random_.one_in(2);
    const auto deletes = [this](KafkaCaller& caller) -> Task<void> {
        KafkaCaller output{scene_, caller.host, caller.name, kOutputTopic};
        const std::vector consumers{output_positions_};
        co_await delete_records(output, copies_.output, consumers, prefix_ + "output reader");
        co_await output.close();
    };
    if (allows_truncation_) start_job("the deleter", deletes);
    // While only the clients misbehave, far more transactions meet scales.
    if (random_.one_in(2)) world_.run_for(15s);
    begin_faults();
    return endure_faults();
}

bool KafkaPipeline::wait_for_reader(TopicChecker& checker, const std::string& name) {
    const auto is_done = [&] { return !scene_.violations.empty() || checker.has_seen_all(name); };
    if (!world_.run_until(is_done, kClientsWithin)) checker.check_has_seen_all(name);
    return scene_.violations.empty();
}

bool KafkaPipeline::wait_for_readers() {
    const auto reaches_ends = [](const Positions* positions, const TopicChecker& checker) {
        return [positions, &checker] {
            return std::ranges::all_of(*positions,
                                       [&](const auto& one) { return one.second >= checker.known(one.first).end; });
        };
    };
    return wait_for_reader(scene_.topic, prefix_ + "input reader") &&
           wait("the input's consumer", kClientsWithin, reaches_ends(input_positions_, scene_.topic)) &&
           wait("all transactions to end", kClientsWithin, reaches_ends(output_positions_, copies_.output)) &&
           wait_for_reader(copies_.output, prefix_ + "output consumer") &&
           wait_for_reader(copies_.output, prefix_ + "output reader");
}

bool KafkaPipeline::settle() {
    if (!end_faults() || !wait_for_reader(scene_.topic, prefix_ + "input reader")) return false;
    const Positions starts = offsets(kafka::kEarliestOffset);
    const Positions ends = offsets(kafka::kLatestOffset);
    for (const std::string& program : programs_) {
        for (const auto& [partition, end] : ends) {
            if (!scene_.violations.empty()) return false;
            const CopyChecker::Source source{program, partition};
            const TopicChecker::Bounds input{starts.at(partition), end};
            const auto has_copied = [&] { return std::max(copies_.known(source), input.start) == input.end; };
            wait(program + " to copy partition " + std::to_string(partition), kClientsWithin, has_copied);
        }
    }
    start_job("the quitter", [this](KafkaCaller& caller) { return abandon_transaction(caller, copies_); });
    if (!wait("the quitter", kClientsWithin, [this] { return writers_ == 0; })) return false;
    for (const Shape* const shape : {&input_, &output_}) {
        const auto renew = [this, shape](KafkaCaller& caller) -> Task<void> {
            while (!scene_.is_over) {
                if (co_await scale(shape->stream, true)) break;
                co_await caller.pause(100, 1000);
            }
        };
        start_job("the last scaler of " + shape->stream.stream, renew, &client_host_);
    }
    if (!wait("the last scales", kClientsWithin, [this] { return writers_ == 0; }) || !wait_for_readers()) return false;
    for (const std::string& program : programs_) {
        for (const auto& [partition, end] : ends)
            copies_.check_has_copied({program, partition}, {starts.at(partition), end});
    }
    return scene_.violations.empty();
}

bool KafkaPipeline::read_again() {
    if (!cut_all_power()) return false;
    // A deletion without a reply may still be under way.
    world_.run_for(10s);
    copies_.output.forget_deleted();
    start_readers("the last ");
    for (const std::string& program : programs_) {
        start_job("the auditor of " + program,
                  [this, program](KafkaCaller& caller) { return audit_positions(caller, copies_, program); });
    }
    return wait("the auditors", kClientsWithin, [this] { return writers_ == 0; }) && wait_for_readers();
}

}  // namespace millrace::testing
