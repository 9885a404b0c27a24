// SPDX-License-Identifier: Apache-2.0
//
// Unit tests of counting.h. They need no server and no test framework (docs/use/cpp-testing.md).
#include "counting.h"

#include <millrace/in_memory_server.h>

#include <algorithm>
#include <iostream>
#include <map>
#include <set>

namespace {

using namespace std::chrono_literals;
using Outcome = millrace::StateWorker::Outcome;

constexpr int kMachines = 8;
const millrace::StreamName kReadings{"fleet", "readings"};
const millrace::StreamName kAlerts{"fleet", "alerts"};

// Each test gets a server of its own.
struct Fleet {
    Fleet() {
        client->streams().create_scope("fleet").value();
        for (const auto& stream : {kReadings, kAlerts}) client->streams().create_stream(stream, {}).value();
    }

    void send(long readings_of_each) {
        const auto writer = client->create_writer(kReadings).value();
        for (long i = 0; i < readings_of_each * kMachines; ++i) {
            const std::string machine = "machine-" + std::to_string(i % kMachines);
            writer->write(machine, machine + " 20.5").value();
        }
        writer->close().value();
        sent += readings_of_each;
    }

    // Lets the workers finish, and then compares the counts and the alerts with what was sent.
    bool ends_exact(std::vector<millrace::StateWorker*> workers) {
        client->streams().seal(kReadings).value();
        const auto has_ended = [](auto* worker) { return worker->process(10ms).value() == Outcome::kEndOfStream; };
        while (std::ranges::count_if(workers, has_ended) < std::ssize(workers)) continue;
        for (auto* worker : workers) worker->close().value();

        bool is_exact = true;
        std::multiset<std::string> expected;
        const auto counts = client->tables().open({"fleet", "counts"}).value();
        for (int i = 0; i < kMachines; ++i) {
            const std::string machine = "machine-" + std::to_string(i);
            const auto row = counts->get({machine}).value();
            is_exact = is_exact && row && row->value == std::to_string(sent);
            for (long count = telemetry::kAlertEvery; count <= sent; count += telemetry::kAlertEvery)
                expected.insert(machine + " has sent " + std::to_string(count) + " readings");
            if (is_silent) expected.insert(machine + " is silent");
        }
        return is_exact && alerts(expected.size()) == expected;
    }

    // A committed alert becomes visible a moment later, so this waits for as many as are expected.
    std::multiset<std::string> alerts(std::size_t expected) {
        std::multiset<std::string> found;
        const auto reader = client->create_reader(kAlerts).value();
        for (;;) {
            if (found.size() == expected) client->streams().seal(kAlerts).value();
            const auto next = reader->next(1min).value();
            if (next.outcome != millrace::EventReader::Outcome::kEvent) return found;
            found.emplace(millrace::as_text(next.event.payload));
        }
    }

    const std::unique_ptr<millrace::InMemoryServer> server = millrace::InMemoryServer::create().value();
    const std::unique_ptr<millrace::Client> client = server->create_client().value();
    long sent = 0;
    bool is_silent = false;
};

// Returns when the worker holds state that it has not committed.
void work_a_little(millrace::StateWorker& worker) {
    while (worker.process(1min).value() != Outcome::kWorked) continue;
}

bool counts_follow_a_split_and_a_merge(Fleet& fleet) {
    const auto first = telemetry::join_counters(*fleet.client, "fleet").value();
    fleet.send(700);
    work_a_little(*first);
    fleet.server->split(kReadings).value();
    const auto second = telemetry::join_counters(*fleet.client, "fleet").value();
    fleet.send(700);
    fleet.server->merge(kReadings).value();
    fleet.send(700);
    return fleet.ends_exact({first.get(), second.get()});
}

bool counts_survive_a_move_and_a_crash_of_the_server(Fleet& fleet) {
    const auto worker = telemetry::join_counters(*fleet.client, "fleet").value();
    fleet.send(700);
    work_a_little(*worker);
    fleet.server->move_segments().value();
    fleet.send(700);
    work_a_little(*worker);
    fleet.server->stop().value();
    fleet.server->start().value();
    return fleet.ends_exact({worker.get()});
}

bool a_frozen_worker_counts_nothing_twice(Fleet& fleet) {
    const auto other_client = fleet.server->create_client().value();
    const auto frozen = telemetry::join_counters(*other_client, "fleet").value();
    fleet.send(1100);
    work_a_little(*frozen);
    fleet.server->isolate(*other_client).value();
    const auto successor = telemetry::join_counters(*fleet.client, "fleet").value();
    work_a_little(*successor);
    fleet.server->heal().value();
    return fleet.ends_exact({frozen.get(), successor.get()});
}

bool a_silent_machine_is_reported(Fleet& fleet) {
    const auto worker = telemetry::join_counters(*fleet.client, "fleet").value();
    fleet.send(1);
    // A reading has no time of its own, so its timer counts from its handling.
    while (fleet.client->groups().describe({"fleet", "counter"})->unread_bytes > 0) worker->process(10ms).value();
    fleet.server->advance_time(telemetry::kSilentAfter).value();
    fleet.is_silent = true;
    return fleet.ends_exact({worker.get()});
}

bool a_refused_worker_says_why(Fleet& fleet) {
    fleet.server->fail_calls({millrace::ErrorCode::kPermissionDenied, "no right to read"}).value();
    const auto worker = telemetry::join_counters(*fleet.client, "fleet");
    return !worker && worker.error().is(millrace::ErrorCode::kPermissionDenied);
}

}  // namespace

int main() {
    const std::map<std::string, bool (*)(Fleet&)> tests{
        {"counts follow a split and a merge", counts_follow_a_split_and_a_merge},
        {"counts survive a move and a crash of the server", counts_survive_a_move_and_a_crash_of_the_server},
        {"a frozen worker counts nothing twice", a_frozen_worker_counts_nothing_twice},
        {"a silent machine is reported", a_silent_machine_is_reported},
        {"a refused worker says why", a_refused_worker_says_why}};
    int failures = 0;
    for (const auto& [name, test] : tests) {
        Fleet fleet;
        const bool passed = test(fleet);
        std::cout << (passed ? "ok      " : "FAILED  ") << name << std::endl;
        failures += passed ? 0 : 1;
    }
    return failures;
}
