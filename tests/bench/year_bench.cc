// SPDX-License-Identifier: Apache-2.0
//
// millrace_year_bench DAYS WINDOWS_PER_DAY SLOW_STREAMS: three simulated nodes under YearLoad. Prints lines of JSON
// with a day and its figures; year_bench.py reads them.
//
// An idle cluster has too many timers to simulate each second of a year. So the nodes run for a few seconds in each
// window, and time leaps over the rest. No node ever restarts: a measurement that would disturb the cluster runs in a
// forked copy of the whole simulation.
#include <jemalloc/jemalloc.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <map>
#include <utility>

#include "common/telemetry/log.h"
#include "tests/bench/year_load.h"

namespace millrace::bench {
namespace {

using namespace std::chrono_literals;
using testing::SimNodes;

// The simulation has one thread.
std::int64_t heap_bytes() {
    const auto counter = [](const char* name) {
        std::int64_t value = 0;
        std::size_t size = sizeof value;
        MR_CHECK(mallctl(name, &value, &size, nullptr, 0) == 0);
        return value;
    };
    return counter("thread.allocated") - counter("thread.deallocated");
}

std::uint64_t cpu_ms() { return static_cast<std::uint64_t>(std::clock() / (CLOCKS_PER_SEC / 1000)); }

class Year {
public:
    Year(int windows_per_day, int slow_streams) : windows_{windows_per_day} {
        // A leap must not end the sessions.
        nodes_.ensemble().options().session_timeout = std::chrono::days{10'000};
        nodes_.start();
        MR_CHECK(world_.run_until([this] { return nodes_.at_rest(); }, 5min));
        load_.emplace(world_, nodes_, slow_streams);
    }

    void run_day() {
        ++day_;
        const std::uint64_t written = nodes_.storage().counts().bytes_written;
        const std::uint64_t requests = nodes_.ensemble().requests();
        const std::uint64_t began = cpu_ms();
        for (int window = 0; window < windows_; ++window) {
            const MonotonicTime next = world_.now() + std::chrono::seconds{24h} / windows_;
            if (window == 0) load_->new_day(day_);
            load_->window();
            // The stores report their load each second.
            world_.run_for(1100ms);
            leap_to(next - 1s);
            // Tiering, compaction and retention are due now.
            world_.run_for(next - world_.now());
        }
        const auto windows = static_cast<std::uint64_t>(windows_);
        print("written_per_window", (nodes_.storage().counts().bytes_written - written) / windows);
        print("requests_per_window", (nodes_.ensemble().requests() - requests) / windows);
        print("cpu_ms_per_window", (cpu_ms() - began) / windows);
        print_sizes();
    }

    void measure() {
        std::map<std::string, int> znodes;
        for (const std::string& path : nodes_.metadata_paths())
            ++znodes[path.substr(0, path.find('/', path.find('/', 1) + 1))];
        for (const auto& [folder, count] : znodes) print(("znodes in " + folder).c_str(), count);
        in_a_copy([this] { measure_memory(); });
        in_a_copy([this] { measure_takeover(); });
    }

private:
    void print(const char* figure, auto value) const {
        std::printf("{\"day\": %d, \"%s\": %s}\n", day_, figure, std::to_string(value).c_str());
    }

    // Waits for a moment when nothing is on a wire or a disk, because its deadline would pass during the leap.
    void leap_to(MonotonicTime when) {
        sim::SimClock& clock = world_.clock();
        for (world_.run_for(0s); *clock.next_due() - world_.now() < 10ms;) {
            world_.run_for(*clock.next_due() - world_.now());
            MR_CHECK(world_.now() < when);
        }
        clock.leap(when - world_.now());
    }

    void print_sizes() {
        std::size_t stored = 0, journals = 0, metadata = 0;
        for (const auto& [name, bytes] : nodes_.storage().objects()) stored += bytes.size();
        for (std::uint32_t node = 1; node <= nodes_.size(); ++node)
            journals += nodes_.machine(node).disk().used_bytes();
        // The epochs of a kept stream grow at the rate that docs/internals/growth.md states, so they count apart.
        std::vector<std::string> paths = nodes_.metadata_paths();
        const std::size_t kept = std::erase_if(paths, YearLoad::is_kept_history);
        print("znodes_of_kept_epochs", kept);
        MR_CHECK(std::cmp_less_equal(kept, load_->kept_scales() + load_->kept_scales() / 63 + 1));
        for (const std::string& path : paths) metadata += path.size() + nodes_.ensemble().peek(path)->value.size();
        print("stored", stored);
        print("objects", nodes_.storage().objects().size());
        print("journals", journals);
        print("znodes", paths.size());
        print("znode_bytes", metadata);
    }

    void in_a_copy(UniqueFunction<void()> work) {
        std::fflush(stdout);
        const pid_t copy = ::fork();
        MR_CHECK(copy >= 0);
        if (copy == 0) {
            log_line::set_level(log_line::Level::kError);
            work();
            std::fflush(stdout);
            std::_Exit(0);
        }
        int status = 0;
        MR_CHECK(::waitpid(copy, &status, 0) == copy && status == 0);
    }

    // The heap also holds the clients, the disks, the storage and ZooKeeper. The nodes' share is freed when they die.
    void measure_memory() {
        print("live", load_->live_bytes());
        const std::int64_t before = heap_bytes();
        for (std::uint32_t node = 1; node <= nodes_.size(); ++node) nodes_.kill(node);
        nodes_.stop();
        print("memory", before - heap_bytes());
    }

    // The leader dies, and its session ends at once. The takeover has ended when each slow stream takes an event.
    void measure_takeover() {
        const storage::SharedStorage::Counts& counts = nodes_.storage().counts();
        const std::uint64_t bytes_read = counts.bytes_read;
        const MonotonicTime began = world_.now();
        const cluster::NodeId leader = nodes_.state().leader();
        nodes_.expire_session(leader);
        nodes_.kill(leader);
        load_->write_slow_streams();
        print("takeover_ms", (world_.now() - began) / 1ms);
        print("takeover_read", counts.bytes_read - bytes_read);
        const std::uint64_t reads = counts.reads;
        load_->read_slow_stream();
        print("reads_for_slow_stream", counts.reads - reads);
        load_->read_kept_stream();
    }

    const int windows_;
    int day_ = 0;
    sim::World world_{1};
    SimNodes nodes_{world_, {.containers = 16, .log = cluster::LogKind::kBuiltIn, .serves_kafka = true}};
    std::optional<YearLoad> load_;
};

}  // namespace
}  // namespace millrace::bench

int main(int count, char** words) {
    const auto number = [&](int place) { return count == 4 ? std::strtol(words[place], nullptr, 10) : 0; };
    const long days = number(1), windows_per_day = number(2), slow_streams = number(3);
    if (days < 1 || windows_per_day < 1 || windows_per_day > 288 || slow_streams < 1 || slow_streams > 1'000'000) {
        std::fputs("usage: millrace_year_bench DAYS WINDOWS_PER_DAY(1 to 288) SLOW_STREAMS\n", stderr);
        return 2;
    }
    millrace::log_line::set_level(millrace::log_line::Level::kWarn);
    millrace::bench::Year year{static_cast<int>(windows_per_day), static_cast<int>(slow_streams)};
    for (long day = 1; day <= days; ++day) {
        year.run_day();
        if (day == 1 || day == 7 || day % 30 == 0 || day == days) year.measure();
    }
    // The simulated cluster need not shut down.
    std::fflush(stdout);
    std::_Exit(0);
}
