// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/kafka_copier.h"

#include <set>

#include "common/runtime/rare.h"
#include "server/kafka/testing/transactor.h"

namespace millrace::testing {

using namespace kafka;

namespace {

using Fetched = std::vector<kafka::testing::FetchedRecord>;

// Replaces kFromStart. Returns false after a failure.
Task<bool> find_start(KafkaCaller& caller, std::int32_t partition, std::int64_t& offset) {
    if (offset != kFromStart) co_return true;
    const std::string node = co_await caller.find_leader(partition);
    if (!node.empty()) offset = (co_await ask_offset(caller, node, partition, kEarliestOffset)).value_or(kFromStart);
    co_return offset != kFromStart;
}

// Fetches once with `read_committed`, and moves the offset.
Task<Fetched> fetch_committed(KafkaCaller& caller, std::int32_t partition, std::int64_t& offset) {
    const std::string node = co_await caller.find_leader(partition);
    if (node.empty()) co_return Fetched{};
    FetchRequest request = kafka::testing::committed_fetch_request(caller.topic, partition, offset, 100);
    request.topics[0].partitions[0].partition_max_bytes = caller.random.one_in(3) ? 500 : 50'000;
    const auto reply = co_await caller.call<FetchResponse>(node, request, std::chrono::milliseconds{100});
    if (!reply || !caller.accepts(Call::kFetch, reply->error_code, {})) co_return Fetched{};
    const FetchResponse::Partition& answer = reply->responses.at(0).partitions.at(0);
    if (!caller.accepts(Call::kFetch, answer.error_code, {Code::kNotLeaderOrFollower, Code::kKafkaStorageError}))
        co_return Fetched{};
    Result<Fetched> records = kafka::testing::committed_records_of(answer, offset);
    if (records) co_return std::move(*records);
    caller.complain("a fetch returned a bad batch: " + records.error().detail());
    co_return Fetched{};
}

template <class Reply>
Code outcome_of(const Reply& reply) {
    return reply.error_code;
}
Code outcome_of(const AddPartitionsToTxnResponse& reply) { return kafka::testing::code_of(reply); }
Code outcome_of(const TxnOffsetCommitResponse& reply) { return kafka::testing::code_of(reply); }
Code outcome_of(const ProduceResponse& reply) { return reply.responses.at(0).partition_responses.at(0).error_code; }
Code outcome_of(const OffsetFetchResponse& reply) {
    for (const auto& topic : reply.topics) {
        for (const auto& one : topic.partitions) {
            if (one.error_code != Code::kNone) return one.error_code;
        }
    }
    return reply.error_code;
}

class Copier {
public:
    Copier(KafkaCaller& caller, CopyChecker& checker, std::string program)
        : input_{caller}, checker_{checker}, transactor_{std::move(program)} {
        transactor_.timeout_ms = static_cast<std::int32_t>(random_.between(3000, 20'000));
    }

    Task<void> run(bool is_main);
    Task<void> abandon();
    Task<bool> fetch_positions();
    Task<void> close() {
        for (KafkaCaller* const caller : {&output_, &coordinator_, &group_}) co_await caller->close();
    }

private:
    // The results of these steps are false if the instance is fenced or has died.
    Task<bool> init(bool keeps_instance);
    Task<bool> copy_some();
    Task<bool> write(std::size_t transaction, std::size_t records);
    Task<bool> write_to(std::int32_t partition, std::vector<std::string> values);
    Task<bool> survives();

    // Repeats the request until it succeeds or the instance is fenced. Only `output_` needs the partition.
    template <class Reply, class Message>
    Task<std::optional<Reply>> insist(KafkaCaller& caller, Message request, std::int32_t partition = 0) {
        while (!scene_.is_over) {
            const KeyType type = &caller == &group_ ? KeyType::kGroup : KeyType::kTransaction;
            const std::string node = co_await (&caller == &output_ ? caller.find_leader(partition)
                                                                   : caller.find_coordinator(transactor_.id, type));
            if (node.empty()) continue;
            std::optional<Reply> reply = co_await caller.call<Reply>(node, request);
            if (!reply) continue;
            const Code code = outcome_of(*reply);
            if (code == Code::kProducerFenced || code == Code::kInvalidProducerEpoch) {
                MR_PROBE("endtoend.copier_was_fenced");
                break;
            }
            if (caller.accepts(Message::kCall, code,
                               {Code::kNotCoordinator, Code::kCoordinatorNotAvailable, Code::kCoordinatorLoadInProgress,
                                Code::kConcurrentTransactions, Code::kUnstableOffsetCommit, Code::kNotLeaderOrFollower,
                                Code::kRequestTimedOut, Code::kKafkaStorageError}))
                co_return reply;
        }
        co_return std::nullopt;
    }

    KafkaCaller& input_;
    KafkaScene& scene_ = input_.scene;
    Random& random_ = input_.random;
    KafkaCaller output_{scene_, input_.host, input_.name, kOutputTopic};
    KafkaCaller coordinator_{scene_, input_.host, input_.name};
    KafkaCaller group_{scene_, input_.host, input_.name};
    CopyChecker& checker_;
    kafka::testing::Transactor transactor_;
    Positions positions_;
};

Task<void> Copier::run(bool is_main) {
    const auto lives = [&] { return !scene_.is_over && (is_main || scene_.has_faults); };
    while (lives()) {
        bool works = co_await init(random_.one_in(2));
        if (works) works = co_await fetch_positions();
        while (works && lives()) works = co_await copy_some();
        co_await input_.pause(0, random_.one_in(2) ? 500 : 6000);
    }
}

Task<void> Copier::abandon() {
    while (!scene_.is_over) {
        if (!co_await init(false)) continue;
        if (co_await write(checker_.will_begin({transactor_.id, 0}, 0, 0), 10)) co_return;
    }
}

Task<bool> Copier::init(bool keeps_instance) {
    const auto reply = co_await insist<InitProducerIdResponse>(coordinator_, transactor_.init(keeps_instance));
    co_return reply&& transactor_.accept(*reply) == Code::kNone;
}

Task<bool> Copier::fetch_positions() {
    OffsetFetchRequest request{transactor_.id, {{{KafkaScene::kTopic}}}, true};
    Positions before;
    for (std::int32_t partition = 0; partition < scene_.partitions; ++partition) {
        request.topics->front().partition_indexes.push_back(partition);
        before[partition] = checker_.known({transactor_.id, partition});
    }
    const auto reply = co_await insist<OffsetFetchResponse>(group_, request);
    if (!reply) co_return false;
    for (const OffsetFetchResponse::Partition& one : reply->topics.at(0).partitions) {
        positions_[one.partition_index] = one.committed_offset;
        checker_.saw_position(input_.name, {transactor_.id, one.partition_index}, before.at(one.partition_index),
                              one.committed_offset, one.metadata.value_or(""));
    }
    co_return true;
}

Task<bool> Copier::copy_some() {
    co_await input_.pause(0, random_.one_in(4) ? 1000 : 20);
    const std::int32_t partition = input_.any_partition();
    std::int64_t& position = positions_.at(partition);
    if (!co_await find_start(input_, partition, position)) co_return true;
    std::int64_t next = position;
    const Fetched records = co_await fetch_committed(input_, partition, next);
    if (records.empty()) co_return true;
    for (const auto& record : records) scene_.topic.saw_record(input_.name, partition, record.offset, record.value);

    const std::size_t number = checker_.will_begin({transactor_.id, partition}, position, next);
    TxnOffsetCommitRequest offset = transactor_.offset(transactor_.id, KafkaScene::kTopic, partition, next);
    offset.topics[0].partitions[0].committed_metadata = std::to_string(number);
    if (!co_await write(number, std::min<std::size_t>(records.size(), 12))) co_return false;
    if (!co_await insist<AddOffsetsToTxnResponse>(coordinator_, transactor_.add_group(transactor_.id))) co_return false;
    if (!co_await survives()) co_return false;
    if (!co_await insist<TxnOffsetCommitResponse>(group_, offset)) co_return false;
    if (!co_await survives()) co_return false;
    const bool commits = !scene_.has_faults || !random_.one_in(4);
    if (commits) checker_.will_commit(number);
    if (!co_await insist<EndTxnResponse>(coordinator_, transactor_.end(commits))) co_return false;
    if (!commits) co_return true;
    if (scene_.has_faults) MR_PROBE("endtoend.copy_committed_among_faults");
    checker_.saw_commit(input_.name, number);
    position = next;
    co_return true;
}

Task<bool> Copier::write(std::size_t transaction, std::size_t records) {
    std::set<std::int32_t> added;
    while (records > 0 && !scene_.is_over) {
        const std::int32_t partition = output_.any_partition();
        if ((co_await output_.find_leader(partition)).empty()) continue;
        if (added.insert(partition).second) {
            if (!co_await insist<AddPartitionsToTxnResponse>(coordinator_, transactor_.add(kOutputTopic, {partition})))
                co_return false;
        }
        std::vector<std::string> values(random_.between(1, records + 1));
        for (std::string& value : values) value = checker_.next_value(transaction, partition);
        records -= values.size();
        if (!co_await survives()) co_return false;
        if (!co_await write_to(partition, values)) co_return false;
    }
    co_return true;
}

Task<bool> Copier::write_to(std::int32_t partition, std::vector<std::string> values) {
    ProduceRequest request = transactor_.produce(kOutputTopic, partition, values);
    Bytes& batch = request.topic_data[0].partition_data[0].records.bytes;
    batch = keyed_batch_of(values, read_batch_header(batch).value());
    const TopicChecker::Bounds before = checker_.output.known(partition);
    const auto reply = co_await insist<ProduceResponse>(output_, request, partition);
    if (!reply) co_return false;
    std::int64_t offset = reply->responses.at(0).partition_responses.at(0).base_offset;
    checker_.output.saw_end(input_.name, partition, before, offset);
    for (const std::string& value : values) checker_.output.saw_record(input_.name, partition, offset++, value);
    co_return true;
}

// A stall may outlast the timeout, or let the other instance in.
Task<bool> Copier::survives() {
    if (!scene_.has_faults || !random_.one_in(6)) co_return true;
    co_await input_.pause(0, random_.one_in(8) ? 10'000 : 500);
    co_return !random_.one_in(8);
}

}  // namespace

Task<void> copy_records(KafkaCaller& caller, CopyChecker& checker, std::string program, bool is_main) {
    Copier copier{caller, checker, std::move(program)};
    co_await copier.run(is_main);
    co_await copier.close();
}

Task<void> abandon_transaction(KafkaCaller& caller, CopyChecker& checker) {
    Copier copier{caller, checker, "quitter"};
    co_await copier.abandon();
    co_await copier.close();
}

Task<void> audit_positions(KafkaCaller& caller, CopyChecker& checker, std::string program) {
    Copier copier{caller, checker, std::move(program)};
    co_await copier.fetch_positions();
    co_await copier.close();
}

Task<void> consume_committed(KafkaCaller& caller, CopyChecker& checker, Positions& positions) {
    KafkaCaller output{caller.scene, caller.host, caller.name, kOutputTopic};
    while (!caller.scene.is_over) {
        co_await output.pause(1, output.random.one_in(8) ? 1000 : 50);
        const std::int32_t partition = output.any_partition();
        if (positions[partition] == kFromStart) {
            if (!co_await find_start(output, partition, positions[partition])) continue;
            checker.output.saw_start(caller.name, partition, {}, positions[partition]);
        }
        const Fetched records = co_await fetch_committed(output, partition, positions[partition]);
        for (const auto& record : records) {
            checker.output.saw_record(caller.name, partition, record.offset, record.value);
            checker.saw_event(caller.name, record.value);
        }
    }
    co_await output.close();
}

}  // namespace millrace::testing
