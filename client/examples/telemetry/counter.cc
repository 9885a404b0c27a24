// SPDX-License-Identifier: Apache-2.0
//
// counter CONTROLLER SCOPE: counts the readings of each machine exactly once. Start several, and they share the work.
// SIGTERM stops it cleanly.
#include <csignal>
#include <iostream>

#include "counting.h"

namespace {

volatile std::sig_atomic_t stopping = 0;

millrace::Result<void> count_share(const std::string& controller, const std::string& scope) {
    MR_TRY(const auto client, millrace::Client::create({.controller = controller}));
    MR_TRY(const auto worker, telemetry::join_counters(*client, scope));
    while (stopping == 0) {
        MR_TRY(const auto outcome, worker->process(std::chrono::milliseconds{200}));
        if (outcome == millrace::StateWorker::Outcome::kEndOfStream) break;
    }
    return worker->close();
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 3) {
        std::cerr << "usage: counter CONTROLLER SCOPE" << std::endl;
        return 2;
    }
    std::signal(SIGTERM, [](int) { stopping = 1; });
    const auto done = count_share(argv[1], argv[2]);
    if (!done) std::cerr << "counter: " << done.error().to_string() << std::endl;
    return done ? 0 : 1;
}
