// SPDX-License-Identifier: Apache-2.0
//
// counter CONTROLLER SCOPE [--slow]: counts the readings of each machine exactly once. Start several, and they share
// the work. With --slow, each reading takes a millisecond. SIGTERM stops it cleanly.
#include <csignal>
#include <iostream>

#include "counting.h"

namespace {

volatile std::sig_atomic_t stopping = 0;

millrace::Result<void> count_share(const std::string& controller, const std::string& scope, bool is_slow) {
    MR_TRY(const auto client, millrace::Client::create({.controller = controller}));
    MR_TRY(const auto worker, telemetry::join_counters(*client, scope, std::chrono::milliseconds{is_slow ? 1 : 0}));
    while (stopping == 0) {
        MR_TRY(const auto outcome, worker->process(std::chrono::milliseconds{200}));
        if (outcome == millrace::StateWorker::Outcome::kEndOfStream) break;
    }
    return worker->close();
}

}  // namespace

int main(int argc, char** argv) {
    const bool is_slow = argc == 4 && std::string{argv[3]} == "--slow";
    if (argc != 3 && !is_slow) {
        std::cerr << "usage: counter CONTROLLER SCOPE [--slow]" << std::endl;
        return 2;
    }
    std::signal(SIGTERM, [](int) { stopping = 1; });
    const auto done = count_share(argv[1], argv[2], is_slow);
    if (!done) std::cerr << "counter: " << done.error().to_string() << std::endl;
    return done ? 0 : 1;
}
