// SPDX-License-Identifier: Apache-2.0
#include "server/settings/server_settings.h"

#include <string>

#include <gtest/gtest.h>

namespace millrace::server {
namespace {

TEST(ServerSettings, HaveNamesThatStateTheirUnit) {
    const ServerSettings settings;
    for (const config::SettingBase* setting : settings.all()) {
        if (setting->type() == "bytes") EXPECT_NE(setting->name().find("-bytes"), std::string::npos) << setting->name();
        if (setting->type().starts_with("time")) EXPECT_TRUE(setting->name().ends_with("-seconds")) << setting->name();
    }
}

}  // namespace
}  // namespace millrace::server
