// SPDX-License-Identifier: Apache-2.0
//
// Serves the groups and transactions that this node coordinates, and checks no permission. It has these duties:
//   - It shows and changes them for GroupAdmin, on this node or another.
//   - It runs subrequests on the loops of their containers, also for the queues.
//   - At intervals it loads the groups of new containers, publishes their lag, and drops the offsets of deleted topics.
// local_transactions.cc has the part for transactions, offset_expiry.cc lets unused offsets expire, and
// dropped_scopes.cc removes the groups of a scope.
// Thread rule: the main loop. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "proto/records/kafka_groups.pb.h"
#include "proto/records/topic_calls.pb.h"
#include "server/groups/coordinators.h"
#include "server/groups/lag_ages.h"
#include "server/groups/node_calls.h"
#include "server/groups/queue_statuses.h"

namespace millrace::kafka::group_service {

class LocalGroups {
public:
    static constexpr std::chrono::seconds kSweepEvery{10};
    // Only this many groups, the furthest behind, have a series of their own.
    static constexpr std::size_t kSeriesMax = 1000;

    explicit LocalGroups(Shared& shared) : shared_{shared} {}
    // Call this before all else.
    void set_queues(QueueStatuses& queues) { queues_ = &queues; }
    QueueStatuses& queues() const { return *queues_; }
    NodeCalls& nodes() { return nodes_; }
    void start();
    Task<void> close();

    // Errors: kNotFound; kFailedPrecondition (the group has members, or is full); kUnavailable.
    Task<Result<records::KafkaGroups>> answer(records::KafkaGroupsRequest request);
    // Returns a topic with the offsets of its partitions. Errors: kNotFound; others are transient.
    Task<Result<records::Topic>> describe_topic(std::string scope, std::string name, Deadline deadline);
    Task<Failure> on_loop(Loop& loop, std::function<Task<Failure>(Subrequest&)> work);

    // As of the last sweep; empty if no container's groups are lost or damaged.
    const std::string& damage() const { return damage_; }

    static void describe_metrics();

private:
    // The scope, the group and the id of a deleted topic, or 0 if the scope is deleted.
    using Orphan = std::tuple<std::string, std::string, std::uint64_t>;

    // Lets run() carry an operator's change out at most once.
    struct Once {
        std::uint64_t ticket = 0;     // a step that refuses the change clears it
        bool allows_members = false;  // the change is also meant for a running group
        bool is_dry_run = false;      // the step gets a copy of the group
        bool is_repeat = false;       // tells the step that the change has taken effect already
    };

    // `step` returns the group's answer.
    Task<Result<void>> run(groups::GroupKey key, RequestKind kind,
                           std::function<Code(groups::Group&, const groups::Context&)> step, Once* once = nullptr);
    Task<Result<records::KafkaGroups>> issue_ticket(groups::GroupKey key);
    Task<Result<records::KafkaGroups>> spend_ticket(records::KafkaGroupsRequest request);
    Task<Result<records::KafkaGroups>> remove(records::KafkaGroupsRequest request);
    Task<Result<records::KafkaGroups>> find_terms(groups::GroupKey key);
    // Serves DESCRIBE, and the changes whose reply describes the group.
    Task<Result<records::KafkaGroups>> change_and_describe(records::KafkaGroupsRequest request);
    Task<Result<records::KafkaGroups>> drop_scope(std::string scope);
    Task<records::KafkaGroups> list(std::string scope, std::chrono::seconds limit, std::set<Orphan>& orphans,
                                    std::vector<LagAges::Unread>* unread = nullptr);
    Task<Result<records::KafkaGroups>> store_copied(records::KafkaGroupsRequest request);
    // Leaves out deleted topics.
    Task<void> add_lags(records::KafkaGroup& group);
    // A share group reads its topics by name. So this adds the topic that has replaced a deleted one, if it is missing.
    Task<void> add_successor(records::KafkaGroup& group, std::string name, std::uint64_t deleted_id);
    Task<Result<records::KafkaGroups>> find_time(records::KafkaGroupsRequest request);
    Task<records::KafkaGroups> find_subscribers(records::KafkaGroupsRequest request);
    Task<std::string> find_damage();
    Task<void> sweep();

    using UnusedVisitor =
        std::function<void(const groups::GroupKey&, const groups::Group&, const groups::UnusedOffsets&)>;
    // Visits the loaded groups that have unused offsets, each on its own loop.
    Task<void> visit_unused(UnusedVisitor visitor);
    Task<void> expire_offsets_of_deleted_records();
    Task<void> expire_offsets_for_room();

    Task<records::KafkaGroups> list_transactions(std::string scope);
    Task<Result<records::KafkaGroups>> abort_transaction(groups::GroupKey key, Once once);
    Task<Result<records::KafkaGroups>> issue_transaction_ticket(groups::GroupKey key);
    Task<records::KafkaGroups> find_unended();
    Task<void> count_transactions();
    static void publish_transactions(std::size_t open, groups::Time oldest);

    Shared& shared_;
    NodeCalls nodes_{shared_};
    LagAges ages_{shared_, *this};
    QueueStatuses* queues_ = nullptr;
    Permits listings_{2};  // each walks all offsets
    std::string damage_;
    Signal closing_;
    Gate gate_;
};

groups::Starts to_starts(const google::protobuf::RepeatedPtrField<records::KafkaGroup::Topic>& topics);

}  // namespace millrace::kafka::group_service
