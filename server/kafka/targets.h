// SPDX-License-Identifier: Apache-2.0
//
// The partitions that a request names, and the way to their containers. Thread rule: the session's loop.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <span>
#include <vector>

#include "server/kafka/exchange.h"

namespace millrace::kafka::port {

struct Target {
    // The failure has a code that producers and consumers expect.
    Target(const FoundTopic& found, std::int32_t its_index);

    // REQUIRES: the target was found.
    const Topic::Partition& partition() const { return topic->partitions[static_cast<std::size_t>(index)]; }

    TopicHandle topic;
    std::int32_t index;
    Failure failure;
};

// The targets of one loop, by their places in the request.
struct Group {
    Loop* loop;
    std::vector<std::size_t> places;
};
// Leaves out the targets that have failed.
std::vector<Group> group_by_loop(const Exchange& exchange, std::span<const Target> targets);

// Runs on all loops at once. Each subrequest may change what belongs to its own targets.
using GroupWork = std::function<Task<void>(Subrequest&, std::span<const std::size_t> places)>;
Task<void> run_on_loops(Exchange& exchange, const std::vector<Group>& groups, GroupWork work);

// Puts a question to each target that has not failed, on its container's loop, and waits until clients may see the
// answers. The answers' errors become the targets' failures. Questions run side by side.
using Question = std::function<Task<topics::Answer>(std::size_t place, ContainerHandle)>;
Task<void> ask_partitions(Exchange& exchange, std::span<Target> targets, Deadline deadline, Question question);

}  // namespace millrace::kafka::port
