// SPDX-License-Identifier: Apache-2.0
//
// The way to the queues of this node (docs/internals/decisions/queues.md). A queue is the progress of one share group
// in one partition. No call checks a permission. The failures:
//   kNotLeaderOrFollower      another node serves the partition
//   kUnknownTopicOrPartition  the topic is gone
//   kGroupIdNotFound          no share group of this id reads the topic
//   kCorruptMessage           the next record is damaged
//   all others                transient, with a message; the call may have taken effect
// Thread rule: a call with a subrequest runs on the loop of the partition's container, Loop::home_of().
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "segmentstore/groups/window.h"
#include "server/queues/idle_workers.h"
#include "server/queues/share_terms.h"

namespace millrace::kafka::queue_service {

class LiveQueue;
class QueueService;

struct QueueName {
    std::string scope;
    std::string group;
    TopicHandle topic;
    std::int32_t index = 0;  // REQUIRES: the topic has this partition
};

// Any caller with this number may settle its locks. It is never 0.
using Holder = std::uint64_t;
// The holder of a member of Kafka's share groups.
Holder holder_of(std::string_view member_id);

struct Taken {
    struct Range {
        std::int64_t first = 0;
        std::int64_t last = 0;
        std::int16_t deliveries = 0;
    };
    Failure failure{};
    std::vector<Range> ranges{};  // the offsets of the locked records, ascending
    std::chrono::milliseconds lock{0};
    MemoryBudget::Grant grant{};  // for the encoded records
    std::uint64_t session = 0;    // as in the request
    bool is_repeat = false;       // an earlier reply may have brought the worker these records
    std::int16_t delivery_limit = 0;
    bool may_have_locked = false;  // after a failure: the container's next owner may find the locks
};
// Copies the records of a take into its port's reply, and returns their size there. `bytes` estimates that size. The
// records are valid only during the call, and no worker may get them if the take then fails.
using EncodeRecords = std::function<std::size_t(const groups::Window::Slots& records, std::size_t bytes)>;

struct Settlement {
    // The numbers are those of Window::Outcome.
    enum class Kind : std::int8_t {
        kGap = 0,
        kAccept = 1,
        kRelease = 2,
        kReject = 3,
        kRenew = 4,
        kUndelivered = 6,
        kPassOn = 8
    };

    Holder holder = 0;
    std::int64_t offset = 0;
    Kind kind = Kind::kAccept;
    groups::Time pause{0};  // with the last two kinds
    // It is also for this many following offsets. This becomes 0 unless the holder has all of the locks.
    std::int64_t following = 0;
    bool was_held = false;  // the result; false: the holder has no such lock, and nothing has changed
};

// Locks the oldest ready records, and returns once that is durable. The first may exceed `bytes_max`. It does not wait
// for new records, and at most a second for stored ones.
Task<Taken> take_from_queue(QueueService& service, Subrequest& subrequest, QueueName name, Holder holder, Worker worker,
                            std::size_t records_max, std::size_t bytes_max, EncodeRecords encode);

// Returns once the settlements are durable. After a failure, their results mean nothing. The steps of
// `before_sync` share that sync.
Task<Failure> settle_in_queue(QueueService& service, Subrequest& subrequest, QueueName name,
                              std::span<Settlement> settlements,
                              std::function<Task<void>(Subrequest&)> before_sync = nullptr);

// Runs any other step, and returns once its changes are durable.
Task<Failure> change_queue(QueueService& service, Subrequest& subrequest, QueueName name,
                           std::function<void(LiveQueue&)> step);

}  // namespace millrace::kafka::queue_service
