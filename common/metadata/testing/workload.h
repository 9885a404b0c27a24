// SPDX-License-Identifier: Apache-2.0
//
// Runs random concurrent operations from several sessions on a small tree, and records their history.
// Thread rule: the harness' executor. Lifetime: the harness outlives run().
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/metadata/testing/harness.h"
#include "common/metadata/testing/history.h"

namespace millrace::metadata {

struct WorkloadOptions {
    std::size_t sessions = 3;  // if the harness supports several
    std::size_t rounds = 2;    // per session: a new session replaces one that ends
    std::size_t fibers = 2;    // concurrent callers per session
    std::size_t calls = 20;    // per fiber
};

class Workload {
public:
    Workload(ConformanceHarness& harness, std::uint64_t seed, WorkloadOptions options = {})
        : harness_{harness}, random_{seed}, options_{options} {}

    // Completes when all calls have ended and every live session has received its events.
    Task<void> run();
    const History& history() const { return *history_; }

private:
    Task<void> one_session();
    Task<void> one_fiber(MetadataStore& store);
    Task<void> read(MetadataStore& store, History::ReadKind kind, std::string path, bool latest, bool watch);
    Task<void> write(MetadataStore& store, std::vector<Operation> operations);
    Operation random_operation();
    Version random_version(const std::string& path);
    Task<void> all(std::vector<UniqueFunction<Task<void>()>> bodies);
    Task<void> note_suspensions(MetadataStore& store, std::shared_ptr<bool> watched);
    Task<void> hear_everything(MetadataStore& store);
    void resolve();

    ConformanceHarness& harness_;
    SeededRandom random_;
    WorkloadOptions options_;
    std::shared_ptr<History> history_ = std::make_shared<History>();
    std::map<std::string, Version> versions_;  // as last read by any session
    std::uint64_t values_ = 0;
};

}  // namespace millrace::metadata
