// SPDX-License-Identifier: Apache-2.0
//
// The calls of Flink's REST API that change a job's parallelism. One thread; every call blocks.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"

namespace millrace::cli::flink {

struct Reply {
    long status = 0;
    std::string body;
};
// Sends GET if the body is empty, and else PUT. Any status is a reply.
using Send = std::function<Result<Reply>(const std::string& path, const std::string& body)>;

struct Vertex {
    std::string id;
    int running = 0;  // its parallelism now
    int most = 0;     // its maximum parallelism, which is fixed for the job's state
    int lower = 0;    // the scheduler runs it with `lower` to `upper` subtasks
    int upper = 0;
    std::string name = {};  // fit for a message
};

// In seconds per second.
struct Busy {
    double total = 0;    // of all subtasks of a vertex
    double hottest = 0;  // of the busiest one
};

struct Job {
    std::string state;             // such as RUNNING
    std::vector<Vertex> vertices;  // only of a running job
};

// Returns whether the text is the id of a job or a vertex: 32 hex digits.
bool is_id(const std::string& text);

// Errors of all calls: kUnavailable (worth a retry), kNotFound (no such job), kPermissionDenied, kCorrupt (the reply is
// not Flink's), kFailedPrecondition (Flink refuses), kUnsupported (the job has another scheduler than the adaptive
// one).
class FlinkRest {
public:
    explicit FlinkRest(Send send) : send_{std::move(send)} {}

    Result<std::vector<std::string>> unfinished_jobs();
    Result<Job> job(const std::string& id);
    Result<void> set_bounds(const std::string& id, const std::vector<Vertex>& vertices);
    // Returns the sum of the sources' pendingBytes, or nothing if none reports it.
    Result<std::optional<std::uint64_t>> backlog_bytes(const std::string& id, const std::vector<Vertex>& vertices);
    // Returns the busy time of the vertex's subtasks, or nothing if Flink has none yet.
    Result<std::optional<Busy>> busy_subtasks(const std::string& id, const Vertex& vertex);
    // Returns the parallelism that the job's program gave to operators without their own, or 0.
    Result<int> default_parallelism(const std::string& id);
    Result<int> free_slots();

private:
    Send send_;
};

}  // namespace millrace::cli::flink
