// SPDX-License-Identifier: Apache-2.0
#include "server/settings/server_settings.h"

#include <string>

#include <gtest/gtest.h>

#include "common/telemetry/log.h"

namespace millrace::server {
namespace {

TEST(ServerSettings, HaveNamesThatStateTheirUnit) {
    const ServerSettings settings;
    for (const config::SettingBase* setting : settings.all()) {
        if (setting->type() == "bytes") EXPECT_NE(setting->name().find("-bytes"), std::string::npos) << setting->name();
        if (setting->type().starts_with("time")) EXPECT_TRUE(setting->name().ends_with("-seconds")) << setting->name();
    }
}

TEST(MemoryLimits, AreComparedWithTheSettings) {
    std::string logged;
    log_line::set_log_observer([&logged](log_line::Level, std::string_view line) { logged += line; });
    const ServerSettings settings;
    std::uint64_t sum = 0;
    for (const auto* bound : settings.memory_bounds()) sum += (*bound)->bytes;
    check_memory_settings(settings, std::nullopt);
    check_memory_settings(settings, MemoryLimit{sum, "/proc/meminfo"});
    EXPECT_EQ(logged, "");
    check_memory_settings(settings, MemoryLimit{sum - 1, "/the/limit"});
    log_line::set_log_observer({});
    for (const char* part :
         {"/the/limit", "cache-bytes = 256MiB", "receive-memory-bytes = 512MiB", "unsent-memory-bytes"}) {
        EXPECT_NE(logged.find(part), std::string::npos) << part << " is not in: " << logged;
    }
}

}  // namespace
}  // namespace millrace::server
