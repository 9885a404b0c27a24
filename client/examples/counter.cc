// SPDX-License-Identifier: Apache-2.0
//
// counter CONTROLLER|PROFILE SCOPE: counts the readings of each machine in SCOPE/readings, exactly once, into the table
// SCOPE/counts. Every thousandth reading of a machine goes to SCOPE/alerts. Start several. SIGTERM stops it cleanly.
#include <millrace/client.h>

#include <csignal>
#include <iostream>

#include "connect.h"

namespace {

volatile std::sig_atomic_t stopping = 0;

// A reading looks like "machine-17 20.5".
std::string machine_of(const millrace::Event& event) {
    const std::string_view reading = millrace::as_text(event.payload);
    return std::string{reading.substr(0, reading.find(' '))};
}

millrace::Result<void> count_reading(const millrace::Event&, millrace::KeyContext& machine) {
    const long count = (machine.state ? std::stol(*machine.state) : 0) + 1;
    machine.state = std::to_string(count);
    if (count % 1000 != 0) return millrace::ok();
    return machine.write(0, machine.name, machine.name + " has sent " + *machine.state + " readings");
}

millrace::Result<void> count_share(const std::string& server, const std::string& scope) {
    const millrace::GroupName group{scope, "counter"};
    MR_TRY(const auto client, connect_to(server));
    MR_TRY_VOID(client->groups().create(group, {.streams = {{{scope, "readings"}}}}));
    MR_TRY(const auto worker, client->groups().join_with_state(group, {.table = {scope, "counts"},
                                                                       .outputs = {{scope, "alerts"}},
                                                                       .key = machine_of,
                                                                       .handle = count_reading,
                                                                       .takeover_timeout = std::chrono::seconds{3}}));
    while (stopping == 0) {
        MR_TRY(const auto outcome, worker->process(std::chrono::milliseconds{200}));
        if (outcome == millrace::StateWorker::Outcome::kEndOfStream) break;
    }
    return worker->close();
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 3) {
        std::cerr << "usage: counter CONTROLLER|PROFILE SCOPE" << std::endl;
        return 2;
    }
    std::signal(SIGTERM, [](int) { stopping = 1; });
    const auto done = count_share(argv[1], argv[2]);
    if (!done) std::cerr << "counter: " << done.error().to_string() << std::endl;
    return done ? 0 : 1;
}
