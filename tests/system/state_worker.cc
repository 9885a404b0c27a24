// SPDX-License-Identifier: Apache-2.0
//
// state_worker CONTROLLERS MEMORY_BYTES [counter|sums]: a worker for the system tests. Its state depends on the order
// of events, and is sometimes removed. With `counter`, it is the worker of the README instead. With `sums`, it slowly
// adds up the numbers of each key of a topic.
// A line "SIGNAL TEXT" on stdin makes it send itself that signal when its client next logs the text, which aims a fault
// at a step of a commit. It closes at the end of stdin.
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <cstdlib>
#include <iostream>
#include <map>
#include <mutex>
#include <thread>

#include "common/base/text.h"
#include "common/telemetry/log.h"
#include "millrace/client.h"
#include "millrace/profile.h"

namespace millrace {
namespace {

class Trap {
public:
    void set(int signal, std::string text) {
        const std::lock_guard lock{mutex_};
        signal_ = signal;
        text_ = std::move(text);
    }

    void look_at(LogLevel level, std::string_view line) {
        const std::lock_guard lock{mutex_};
        if (level > LogLevel::kDebug) std::cerr << line << std::endl;
        if (signal_ == 0 || line.find(text_) == std::string_view::npos) return;
        std::cout << R"({"signal": )" << signal_ << "}" << std::endl;
        std::raise(std::exchange(signal_, 0));
    }

private:
    std::mutex mutex_;
    int signal_ = 0;
    std::string text_;
};

// An event is "KEY NUMBER".
Result<void> advance(const Event& event, KeyContext& key) {
    const std::string text{as_text(event.payload)};
    const std::string before = key.state.value_or("0");
    const auto number = parse_number<long>(std::string_view{text}.substr(text.find(' ') + 1));
    if (!number) return Error{ErrorCode::kInvalidArgument, "an event has no number"};
    const long after = (std::stol(before) * 31 + *number) % 1'000'003;
    key.state = after % 11 == 0 ? std::nullopt : std::optional{std::to_string(after)};
    return key.write(0, key.name, text + " " + before);
}

Result<void> count_reading(const Event&, KeyContext& key) {
    const long count = std::stol(key.state.value_or("0")) + 1;
    key.state = std::to_string(count);
    return count % 10 == 0 ? key.write(0, key.name, key.name + " " + *key.state) : ok();
}

Result<void> add_slowly(const Event& event, KeyContext& key) {
    std::this_thread::sleep_for(std::chrono::milliseconds{4});
    const std::string number{as_text(event.payload)};
    key.state = std::to_string(std::stol(key.state.value_or("0")) + std::stol(number));
    return key.write(0, key.name, number);
}

std::string first_word(const Event& event) {
    const std::string_view text = as_text(event.payload);
    return std::string{text.substr(0, text.find(' '))};
}

struct Job {
    GroupName group;
    TableName table;
    StreamName output;
    Result<void> (*handle)(const Event&, KeyContext&);
    std::string (*key)(const Event&);
};

Result<void> work(const std::string& controllers, std::size_t memory, const Job& job, Trap& trap,
                  const std::atomic<bool>& closes) {
    const auto log = [&trap](LogLevel level, std::string_view line) { trap.look_at(level, line); };
    const char* const profile = std::getenv("MILLRACE_PROFILE");  // NOLINT(concurrency-mt-unsafe)
    MR_TRY(ClientOptions options, profile != nullptr ? load_profile(profile) : ClientOptions{});
    options.controller = controllers;
    options.log = log;
    MR_TRY(const auto client, Client::create(options));
    MR_TRY(const auto worker,
           client->groups().join_with_state(job.group, {.table = job.table,
                                                        .outputs = {job.output},
                                                        .key = job.key,
                                                        .handle = job.handle,
                                                        .memory_bytes = memory,
                                                        .commit_interval = std::chrono::milliseconds{500},
                                                        .name = std::to_string(::getpid()),
                                                        .takeover_timeout = std::chrono::seconds{3}}));
    while (!closes) MR_TRY_VOID(worker->process(std::chrono::milliseconds{100}));
    return worker->close();
}

}  // namespace
}  // namespace millrace

int main(int count, char** arguments) {
    using namespace millrace;
    const std::map<std::string, Job> jobs{
        {"", {{"s", "g"}, {"s", "states"}, {"s", "results"}, advance, first_word}},
        {"counter", {{"fleet", "counter"}, {"fleet", "counts"}, {"fleet", "alerts"}, count_reading, first_word}},
        {"sums", {{"s", "g"}, {"s", "states"}, {"s", "results"}, add_slowly, nullptr}}};
    const auto job = jobs.find(count == 4 ? arguments[3] : "");
    if (count < 3 || count > 4 || job == jobs.end()) {
        std::cerr << "usage: millrace_state_worker CONTROLLERS MEMORY_BYTES [counter|sums]\n";
        return 2;
    }
    log_line::set_level(log_line::Level::kDebug);
    Trap trap;
    std::atomic<bool> closes = false;
    std::thread commands{[&] {
        int signal = 0;
        for (std::string text; std::getline(std::cin >> signal >> std::ws, text);) trap.set(signal, text);
        closes = true;
    }};
    const auto done = work(arguments[1], std::strtoul(arguments[2], nullptr, 10), job->second, trap, closes);
    if (!done) std::cerr << done.error().to_string() << std::endl;
    // The other thread may still wait for a command.
    std::_Exit(done ? 0 : 1);
}
