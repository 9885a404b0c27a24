// SPDX-License-Identifier: Apache-2.0
//
// The service's logic. It takes any Client, so a test can pass the one in memory.
#pragma once

#include <millrace/client.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <memory>
#include <string>
#include <thread>

namespace telemetry {

inline constexpr long kAlertEvery = 1000;
inline constexpr std::chrono::minutes kSilentAfter{10};

// A reading looks like "machine-17 20.5". The machine is its routing key.
inline std::string machine_of(std::string_view reading) { return std::string{reading.substr(0, reading.find(' '))}; }

// Each name gets a row for good, so the gateway keeps garbage out.
inline bool is_machine(std::string_view name) {
    const auto is_allowed = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '.' || c == '_'; };
    return !name.empty() && name.size() <= 64 && std::ranges::all_of(name, is_allowed);
}

inline millrace::Result<void> count_reading(const millrace::Event&, millrace::KeyContext& machine) {
    const long count = (machine.state ? std::stol(*machine.state) : 0) + 1;
    machine.state = std::to_string(count);
    machine.timer = machine.now + kSilentAfter;
    if (count % kAlertEvery != 0) return millrace::ok();
    return machine.write(0, machine.name, machine.name + " has sent " + *machine.state + " readings");
}

inline millrace::Result<void> report_silence(millrace::KeyContext& machine) {
    return machine.write(0, machine.name, machine.name + " is silent");
}

// Joins the group SCOPE/counter, which counts the readings of each machine in SCOPE/readings into the table
// SCOPE/counts. SCOPE/alerts gets every thousandth reading of a machine, and its silence. Both streams must exist.
// Each reading takes `delay` longer, as if the handler asked another service about it.
inline millrace::Result<std::unique_ptr<millrace::StateWorker>> join_counters(millrace::Client& client,
                                                                              const std::string& scope,
                                                                              std::chrono::milliseconds delay = {}) {
    const millrace::GroupName group{scope, "counter"};
    MR_TRY_VOID(client.groups().create(group, {.streams = {{{scope, "readings"}}}}));
    const auto key = [](const millrace::Event& event) { return machine_of(millrace::as_text(event.payload)); };
    const auto handle = [delay](const millrace::Event& event, millrace::KeyContext& machine) {
        std::this_thread::sleep_for(delay);
        return count_reading(event, machine);
    };
    return client.groups().join_with_state(group, {.table = {scope, "counts"},
                                                   .outputs = {{scope, "alerts"}},
                                                   .key = key,
                                                   .handle = handle,
                                                   .on_timer = report_silence,
                                                   .takeover_timeout = std::chrono::seconds{3}});
}

}  // namespace telemetry
