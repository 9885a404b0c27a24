// SPDX-License-Identifier: Apache-2.0
//
// The C++ worker of queue_bench.py. It accepts so many records of a share group in the scope `kafka`, 2,000 at a time.
#include <chrono>
#include <cstdlib>
#include <iostream>
#include <vector>

#include "millrace/client.h"

namespace millrace {
namespace {

// The most that a take allows. Kafka's share consumer gets whole batches, of up to 2,000 records.
constexpr int kBatch = 2000;

Result<void> drain(const std::string& controller, const std::string& group, long long records) {
    MR_TRY(const auto client, Client::create({.controller = controller}));
    MR_TRY(const auto queue, client->open_queue({"kafka", group}));
    for (std::vector<Queue::Settlement> verdicts; records > 0;) {
        const std::chrono::seconds wait{records > std::ssize(verdicts) ? 60 : 0};
        MR_TRY(Queue::Round round, queue->settle_and_take(verdicts, kBatch, wait));
        for (const Queue::Outcome outcome : round.outcomes) {
            if (outcome != Queue::Outcome::kDone) return Error{ErrorCode::kUnavailable, "a verdict is not confirmed"};
        }
        records -= std::ssize(round.outcomes);
        if (records > 0 && round.records.empty()) return Error{ErrorCode::kNotFound, "records are missing"};
        verdicts.clear();
        for (QueueRecord& record : round.records) verdicts.push_back({std::move(record.receipt)});
    }
    return ok();
}

}  // namespace
}  // namespace millrace

int main(int count, char** arguments) {
    if (count != 4) {
        std::cerr << "usage: millrace_queue_drain_bench HOST:PORT GROUP RECORDS\n";
        return 2;
    }
    const auto done = millrace::drain(arguments[1], arguments[2], std::strtoll(arguments[3], nullptr, 10));
    if (!done) std::cerr << done.error().to_string() << '\n';
    return done ? 0 : 1;
}
