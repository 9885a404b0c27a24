// SPDX-License-Identifier: Apache-2.0
//
// Tests how the program loads settings, and the pages that are generated from the code.
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <regex>
#include <sstream>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "cli/command.h"
#include "cli/settings_options.h"
#include "common/telemetry/metrics.h"
#include "controller/server/controller.h"
#include "server/os/cgroups.h"
#include "server/os/machine.h"
#include "server/process/memory_limit.h"
#include "server/settings/server_settings.h"

namespace millrace::cli {
namespace {

struct Outcome {
    int code;
    std::string out;
    std::string err;
};

Outcome outcome_of(const std::vector<std::string>& arguments) {
    testing::internal::CaptureStderr();
    testing::internal::CaptureStdout();
    const int code = run(arguments);
    std::string out = testing::internal::GetCapturedStdout();
    return {code, std::move(out), testing::internal::GetCapturedStderr()};
}

class SettingsOfTheProgram : public testing::Test {
protected:
    ~SettingsOfTheProgram() override {
        for (const std::string& name : set_) ::unsetenv(name.c_str());
        for (const std::string& path : files_) std::remove(path.c_str());
    }
    void set(const std::string& name, const std::string& value) {
        ::setenv(name.c_str(), value.c_str(), 1);
        set_.push_back(name);
    }
    std::string file(const std::string& contents) {
        // ctest runs each case in a process of its own, and several at once.
        const std::string path = testing::TempDir() + "/millrace-settings-" + std::to_string(::getpid()) + "-" +
                                 std::to_string(files_.size()) + ".conf";
        std::ofstream{path} << contents;
        files_.push_back(path);
        return path;
    }

private:
    std::vector<std::string> set_;
    std::vector<std::string> files_;
};

TEST_F(SettingsOfTheProgram, ComeFromFlagVariableAndFile) {
    set("MILLRACE_CACHE_BYTES", "1GiB");
    set("MILLRACE_HTTP_PORT", "1111");
    const std::string path = file("# all commands\ncache-bytes = 2GiB\ndata-dir = /var/x\ncontroller = host:7\n");
    const Outcome shown = outcome_of({"standalone", "--print-settings", "--config", path, "--http-port", "0"});
    ASSERT_EQ(shown.code, 0) << shown.err;
    EXPECT_TRUE(std::regex_search(shown.out, std::regex{"\ncache-bytes +1GiB +MILLRACE_CACHE_BYTES\n"})) << shown.out;
    EXPECT_TRUE(std::regex_search(shown.out, std::regex{"\nhttp-port +0 +flag\n"})) << shown.out;
    EXPECT_TRUE(std::regex_search(shown.out, std::regex{"\ndata-dir +/var/x +" + path + ":3\n"})) << shown.out;
    EXPECT_TRUE(std::regex_search(shown.out, std::regex{"\nlog-level +info +default\n"})) << shown.out;

    const Outcome all = outcome_of({"settings", "--config", path, "--output", "json"});
    ASSERT_EQ(all.code, 0) << all.err;
    EXPECT_NE(all.out.find("\"host:7\""), std::string::npos) << all.out;
    EXPECT_NE(all.out.find("\"MILLRACE_CACHE_BYTES\""), std::string::npos) << all.out;
}

TEST_F(SettingsOfTheProgram, WrongOnesAreNamedWhateverTheirSource) {
    const std::string path = file("cache-bytes = 2GiB\nlog-levle = debug\n");
    const Outcome in_file = outcome_of({"standalone", "--data-dir", "/x", "--config", path});
    EXPECT_EQ(in_file.code, 2);
    EXPECT_NE(in_file.err.find(path + ":2: unknown setting 'log-levle'. Did you mean 'log-level'?"), std::string::npos)
        << in_file.err;
    set("MILLRACE_TIMEOUT", "soon");
    const Outcome variable = outcome_of({"scope", "list"});
    EXPECT_EQ(variable.code, 2);
    EXPECT_NE(variable.err.find("MILLRACE_TIMEOUT=soon: it should be a number of seconds"), std::string::npos)
        << variable.err;
    EXPECT_EQ(outcome_of({"version"}).code, 0) << "needs no settings";
}

TEST_F(SettingsOfTheProgram, UnknownVariablesAreErrorsAndServiceLinksAreNot) {
    set("MILLRACE_CONTROLLER_SERVICE_HOST", "10.0.0.1");
    set("MILLRACE_CONTROLLER_PORT", "tcp://10.0.0.1:9090");
    set("MILLRACE_PORT_9090_TCP_ADDR", "10.0.0.1");
    EXPECT_EQ(outcome_of({"settings"}).code, 0);
    set("MILLRACE_CONTROLER", "x");
    const Outcome unknown = outcome_of({"settings"});
    EXPECT_EQ(unknown.code, 2);
    EXPECT_NE(unknown.err.find("Did you mean 'MILLRACE_CONTROLLER'?"), std::string::npos) << unknown.err;
    // The error message refers the user to this command.
    EXPECT_EQ(outcome_of({"settings", "--markdown"}).code, 0);
}

TEST_F(SettingsOfTheProgram, BecomeTheOptionsOfTheStore) {
    CommandLine line;
    line.flags = {{"data-dir", "/d"},
                  {"segmentstore-port", "5"},
                  {"cache-bytes", "9MiB"},
                  {"connections-max", "77"},
                  {"write-stall-timeout-seconds", "90"},
                  {"journal-batch-bytes-max", "1MiB"},
                  {"keyvalue-cache-bytes", "3MiB"}};
    server::ServerSettings settings;
    ASSERT_TRUE(load_settings(line, settings).ok());
    const segmentstore::SegmentStoreOptions options = settings.segment_store();
    EXPECT_EQ(options.data_directory, "/d");
    EXPECT_EQ(options.listen, (Endpoint{"127.0.0.1", 5}));
    EXPECT_EQ(options.cache_bytes, 9u << 20);
    EXPECT_EQ(options.connections_max, 77u);
    EXPECT_EQ(options.stall_limit, std::chrono::seconds{90});
    EXPECT_EQ(options.journal.batch_bytes_max, 1u << 20);
    EXPECT_EQ(settings.engine().cache_bytes, 3u << 20);
}

TEST_F(SettingsOfTheProgram, HaveNamesThatStateTheirUnit) {
    const server::ServerSettings settings;
    for (const config::SettingBase* setting : settings.all()) {
        if (setting->type() == "bytes") EXPECT_NE(setting->name().find("-bytes"), std::string::npos) << setting->name();
        if (setting->type().starts_with("time")) EXPECT_TRUE(setting->name().ends_with("-seconds")) << setting->name();
    }
}

std::string contents_of(const std::string& path) {
    std::ifstream file{path};
    std::stringstream text;
    text << file.rdbuf();
    return text.str();
}

TEST(GeneratedPages, AreThoseOfTheTree) {
    const std::string docs = MILLRACE_DOCS;
    EXPECT_EQ(outcome_of({"settings", "--markdown"}).out, contents_of(docs + "/settings.md"))
        << "run: millrace settings --markdown > docs/settings.md";
    EXPECT_EQ(outcome_of({"metrics", "--markdown"}).out, contents_of(docs + "/metrics.md"))
        << "run: millrace metrics --markdown > docs/metrics.md";
}

TEST(Metrics, HaveNamesThatSayRoomAndUnit) {
    ASSERT_EQ(outcome_of({"metrics"}).code, 0);
    const std::regex name{"millrace_[a-z]+_[a-z0-9_]+_(seconds|bytes|count|events|ratio|state|total)"};
    for (const telemetry::MetricAbout& metric : telemetry::all_metrics()) {
        EXPECT_FALSE(metric.help.empty()) << metric.name;
        EXPECT_EQ(metric.help.find('|'), std::string::npos) << metric.name;
        EXPECT_EQ(metric.type == "counter", metric.name.ends_with("_total")) << metric.name;
        if (!metric.name.starts_with("process_")) EXPECT_TRUE(std::regex_match(metric.name, name)) << metric.name;
    }
}

// A fake root directory with the kernel's files.
class MemoryLimits : public testing::Test {
protected:
    ~MemoryLimits() override { std::filesystem::remove_all(root_); }
    void file(const std::string& path, const std::string& contents) {
        std::filesystem::create_directories((root_ + path).substr(0, (root_ + path).rfind('/')));
        std::ofstream{root_ + path} << contents << "\n";
    }
    std::string found() const {
        const auto limit = server::memory_limit(root_);
        return limit ? std::to_string(limit->bytes >> 20) + " " + limit->set_by : "none";
    }

    const std::string root_ = testing::TempDir() + "/millrace-memory-" + std::to_string(::getpid());
};

TEST_F(MemoryLimits, IsTheLeastOfTheMachineAndAllGroupsAbove) {
    EXPECT_EQ(found(), "none");
    file("/proc/meminfo", "MemTotal:        8388608 kB\nMemFree:  1 kB");
    EXPECT_EQ(found(), "8192 /proc/meminfo");
    file("/proc/self/cgroup", "0::/apps.slice/one.service");
    file("/proc/self/mountinfo", "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate");
    EXPECT_EQ(found(), "8192 /proc/meminfo");
    file("/sys/fs/cgroup/apps.slice/one.service/memory.max", "max");
    EXPECT_EQ(found(), "8192 /proc/meminfo");
    file("/sys/fs/cgroup/apps.slice/memory.max", "1073741824");
    EXPECT_EQ(found(), "1024 /sys/fs/cgroup/apps.slice/memory.max");
    file("/sys/fs/cgroup/apps.slice/one.service/memory.max", "536870912");
    EXPECT_EQ(found(), "512 /sys/fs/cgroup/apps.slice/one.service/memory.max");
}

TEST_F(MemoryLimits, OfVersionOneAndOfContainersThatSeeTheirOwnGroupOnly) {
    file("/proc/self/cgroup", "5:cpu,cpuacct:/other\n4:memory:/docker/0a\\x2d1\n0::/");
    file("/proc/self/mountinfo",
         "33 32 0:30 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct\n"
         "36 32 0:33 /docker/0a\\134x2d1 /sys/fs/cgroup/memory ro master:9 - cgroup cgroup rw,memory\n"
         "42 32 0:39 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw");
    file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "268435456");
    EXPECT_EQ(found(), "256 /sys/fs/cgroup/memory/memory.limit_in_bytes");
    // A hierarchy that is mounted at its root.
    file("/proc/self/mountinfo", "36 32 0:33 / /sys/fs/cgroup/memory ro master:9 - cgroup cgroup rw,memory");
    file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712");
    file("/sys/fs/cgroup/memory/docker/0a\\x2d1/memory.limit_in_bytes", "134217728");
    EXPECT_EQ(found(), "128 /sys/fs/cgroup/memory/docker/0a\\x2d1/memory.limit_in_bytes");
}

using CoreQuotas = MemoryLimits;

TEST_F(CoreQuotas, AreRoundedUpAndTheLeastCounts) {
    EXPECT_EQ(cgroups::core_quota(root_), std::nullopt);
    file("/proc/self/cgroup", "5:cpu,cpuacct:/old\n0::/apps/one");
    file("/proc/self/mountinfo",
         "33 32 0:30 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct\n"
         "42 32 0:39 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw");
    file("/sys/fs/cgroup/unified/apps/one/cpu.max", "max 100000");
    file("/sys/fs/cgroup/cpu/old/cpu.cfs_quota_us", "-1");
    file("/sys/fs/cgroup/cpu/old/cpu.cfs_period_us", "50000");
    EXPECT_EQ(cgroups::core_quota(root_), std::nullopt);
    file("/sys/fs/cgroup/unified/apps/cpu.max", "350000 100000");
    EXPECT_EQ(cgroups::core_quota(root_), 4u);
    file("/sys/fs/cgroup/cpu/old/cpu.cfs_quota_us", "100000");
    EXPECT_EQ(cgroups::core_quota(root_), 2u);
    file("/sys/fs/cgroup/unified/apps/one/cpu.max", "1000 100000");
    EXPECT_EQ(cgroups::core_quota(root_), 1u);
}

TEST_F(MemoryLimits, AreComparedWithTheSettings) {
    std::string logged;
    log_line::set_log_observer([&logged](log_line::Level, std::string_view line) { logged += line; });
    const server::ServerSettings settings;
    std::uint64_t sum = 0;
    for (const auto* bound : settings.memory_bounds()) sum += (*bound)->bytes;
    server::check_memory_settings(settings, std::nullopt);
    server::check_memory_settings(settings, server::MemoryLimit{sum, "/proc/meminfo"});
    EXPECT_EQ(logged, "");
    server::check_memory_settings(settings, server::MemoryLimit{sum - 1, "/the/limit"});
    log_line::set_log_observer({});
    for (const char* part :
         {"/the/limit", "cache-bytes = 256MiB", "receive-memory-bytes = 512MiB", "unsent-memory-bytes"}) {
        EXPECT_NE(logged.find(part), std::string::npos) << part << " is not in: " << logged;
    }
}

TEST(ProcessSample, ShowsThisProcess) {
    const telemetry::ProcessSample sample = sample_process();
    EXPECT_GE(sample.threads, 1u);
    EXPECT_GT(sample.resident_bytes, 1u << 20);
    EXPECT_GE(sample.virtual_bytes, sample.resident_bytes);
    EXPECT_GE(sample.open_descriptors, 3u);
    EXPECT_GE(sample.descriptors_max, sample.open_descriptors);
    EXPECT_GT(sample.start_time_seconds, 1.5e9);
    EXPECT_GE(sample.cpu_seconds, 0);
}

TEST(ProcessSample, LeavesOutWhatTheKernelDoesNotSay) {
    const telemetry::ProcessSample sample = sample_process("/nowhere");
    for (const auto& field : {sample.cpu_seconds, sample.start_time_seconds, sample.resident_bytes,
                              sample.virtual_bytes, sample.threads, sample.open_descriptors}) {
        EXPECT_FALSE(field) << *field;
    }
    EXPECT_TRUE(sample.descriptors_max);
}

}  // namespace
}  // namespace millrace::cli
