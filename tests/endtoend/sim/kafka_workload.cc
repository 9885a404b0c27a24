// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/kafka_workload.h"

#include <algorithm>
#include <array>

#include "client/streams/stream_admin.h"
#include "client/streams/topic_calls.h"
#include "common/runtime/rare.h"
#include "tests/endtoend/sim/draws.h"

namespace millrace::testing {

using namespace std::chrono_literals;

std::string KafkaWorkload::run() {
    if (set_up() && make_trouble() && settle() && read_again()) scene_.topic.check_order_and_losses();
    return scene_.violations.text();
}

void KafkaWorkload::start_group(const std::string& id, std::chrono::milliseconds session, bool churns) {
    groups_.push_back({id,
                       random_.between(churns ? 2 : 1, 4),
                       session,
                       churns,
                       {scene_.violations, world_.clock(), scene_.partitions}});
    KafkaGroup& group = groups_.back();
    for (std::size_t number = 0; number < group.members; ++number) {
        const std::string name = id + std::to_string(number);
        Positions& positions = start_consumer(name + "'s fetcher", {});
        start(name, [&group, &positions](KafkaCaller& caller) { return take_part(caller, group, positions); });
    }
}

// The segments have the order of their partitions, and each record is one event. So the reader can count the offsets.
Positions& KafkaWorkload::start_stream_reader(const std::string& name, Positions from) {
    Positions& positions = positions_.emplace_back(std::move(from));
    start_reader(name, kTopicStream, [this, name, &positions](const Position& start, const Event& event) {
        const auto partition =
            static_cast<std::int32_t>(std::distance(start.offsets.begin(), start.offsets.find(event.segment)));
        scene_.topic.saw_record(name, partition, positions.at(partition)++, as_text(event.payload));
    });
    return positions;
}

Task<Result<void>> KafkaWorkload::make_topic() {
    client::StreamAdmin admin{client_};
    MR_CO_TRY([[maybe_unused]] const bool scope, co_await admin.create_scope(kTopicStream.scope));
    // Retention follows the wall clock, which jumps by years.
    const TopicConfig config{scene_.partitions, {{"retention.ms", "-1"}}, {}, false};
    MR_CO_TRY([[maybe_unused]] const bool topic,
              co_await client::create_topic(client_, kTopicStream.scope, KafkaScene::kTopic, config));
    MR_CO_TRY(writer_, co_await client::WriterCore::open(client_, kTopicStream, {}));
    co_return ok();
}

bool KafkaWorkload::set_up() {
    if (!start_cluster([this] { return make_topic(); })) return false;
    Positions zero;
    for (std::int32_t partition = 0; partition < scene_.partitions; ++partition) zero[partition] = 0;
    followers_ = {&start_consumer("the consumer", zero), &start_stream_reader("the stream reader", zero)};
    // No member misses the longest session, so nothing excuses a rebalance then.
    constexpr std::array kSessions{10s, 20s, 45s, 600s};
    start_group("steady", kSessions.at(random_.between(0, kSessions.size())), false);
    start_group("churning", random_ms(random_, 6000, 12'000), true);
    return wait("the groups to form", kClientsWithin, [this] {
        return std::ranges::all_of(groups_, [](const KafkaGroup& one) { return one.checker.is_formed(one.members); });
    });
}

bool KafkaWorkload::make_trouble() {
    groups_.front().checker.expect_no_rebalance(groups_.front().session);
    begin_faults();
    writers_ = random_.between(2, 5);
    start("the stream writer", [this](KafkaCaller& caller) { return write_events(caller); }, &client_host_);
    for (std::size_t number = 1; number < writers_; ++number) {
        start("producer" + std::to_string(number), [this](KafkaCaller& caller) -> Task<void> {
            co_await produce(caller);
            --writers_;
        });
    }
    if (random_.one_in(2))
        start("the deleter", [this](KafkaCaller& caller) { return delete_records(caller, scene_.topic, followers_); });
    for (const std::string& node : scene_.nodes) {
        const auto ask = [this, node](KafkaCaller& caller) {
            return question(caller, node, {&groups_[0], &groups_[1]});
        };
        start("the asker of " + node, ask, &calm_host_);
    }
    return endure_faults();
}

bool KafkaWorkload::settle() {
    if (!end_faults()) return false;
    const Positions ends = offsets(kafka::kLatestOffset);
    const auto has_read_all = [&](const Positions* follower) { return *follower == ends; };
    const auto has_committed_all = [&](const KafkaGroup& group) {
        return std::ranges::all_of(ends,
                                   [&](const auto& end) { return group.checker.committed(end.first) == end.second; });
    };
    return wait("the readers", kClientsWithin, [&] { return std::ranges::all_of(followers_, has_read_all); }) &&
           wait("the groups' commits", kClientsWithin, [&] { return std::ranges::all_of(groups_, has_committed_all); });
}

bool KafkaWorkload::read_again() {
    if (!cut_all_power()) return false;
    // A deletion without a reply may still be under way.
    world_.run_for(10s);
    const Positions starts = offsets(kafka::kEarliestOffset);
    const Positions ends = offsets(kafka::kLatestOffset);
    if (!scene_.violations.empty()) return false;
    const Positions& consumer = start_consumer("the last consumer", starts);
    const Positions& reader = start_stream_reader("the last stream reader", starts);
    const auto audited = std::make_shared<std::size_t>(0);
    for (KafkaGroup& group : groups_) {
        start("the auditor of " + group.id, [this, &group, audited](KafkaCaller& caller) -> Task<void> {
            while (!scene_.is_over) {
                const std::string node = co_await caller.find_coordinator(group.id);
                if (node.empty()) continue;
                if (co_await fetch_offsets(caller, node, group)) break;
            }
            ++*audited;
            if (group.checker.is_steady()) MR_PROBE("endtoend.group_never_rebalanced");
        });
    }
    return wait("the last readers", kClientsWithin, [&] {
        return consumer == ends && reader == ends && *audited == groups_.size() && *followers_.front() == ends;
    });
}

}  // namespace millrace::testing
