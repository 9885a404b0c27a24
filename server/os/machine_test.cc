// SPDX-License-Identifier: Apache-2.0
#include "server/os/machine.h"

#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>

#include <gtest/gtest.h>

#include "server/os/cgroups.h"

namespace millrace {
namespace {

// A fake root directory with the kernel's files.
class MemoryLimits : public testing::Test {
protected:
    ~MemoryLimits() override { std::filesystem::remove_all(root_); }
    void file(const std::string& path, const std::string& contents) {
        std::filesystem::create_directories((root_ + path).substr(0, (root_ + path).rfind('/')));
        std::ofstream{root_ + path} << contents << "\n";
    }
    std::string found() const {
        const auto limit = memory_limit(root_);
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
    file("/sys/fs/cgroup/apps.slice/one.service/memory.high", "max");
    file("/sys/fs/cgroup/apps.slice/memory.high", "268435456");
    EXPECT_EQ(found(), "256 /sys/fs/cgroup/apps.slice/memory.high");
}

TEST_F(MemoryLimits, OfVersionOneAndOfContainersThatSeeTheirOwnGroupOnly) {
    file("/proc/self/cgroup", "5:cpu,cpuacct:/other\n4:memory:/docker/0a\\x2d1\n0::/");
    file("/proc/self/mountinfo",
         "33 32 0:30 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu,cpuacct\n"
         "36 32 0:33 /docker/0a\\134x2d1 /sys/fs/cgroup/memory ro master:9 - cgroup cgroup rw,memory\n"
         "42 32 0:39 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw");
    file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "268435456");
    EXPECT_EQ(found(), "256 /sys/fs/cgroup/memory/memory.limit_in_bytes");
    // A parent that the container cannot see has a lower limit.
    file("/sys/fs/cgroup/memory/memory.stat", "cache 4096\nhierarchical_memory_limit 209715200\ntotal_rss 1");
    EXPECT_EQ(found(), "200 /sys/fs/cgroup/memory/memory.stat");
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
}  // namespace millrace
