// SPDX-License-Identifier: Apache-2.0
//
// Settings of all client commands, from flags, the environment or a file.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "client/control/controller_list.h"
#include "common/config/settings_set.h"

namespace millrace::cli {

// A list of controllers, read by the client library's rules.
class ControllersSetting final : public config::SettingBase {
public:
    ControllersSetting(config::SettingsSet& owner, std::string name, const Endpoint& initial, std::string about)
        : SettingBase{owner, std::move(name), std::move(about), false, false}, initial_{initial}, value_{initial} {}

    const std::vector<Endpoint>& get() const { return value_; }

    std::string placeholder() const override { return "HOST:PORT"; }
    std::string type() const override { return "list of host:port"; }
    std::string allowed() const override { return {}; }
    std::string default_text() const override { return initial_.to_string(); }
    std::string text() const override { return client::spell_controllers(value_); }

private:
    Result<void> assign(std::string_view text) override {
        MR_TRY(value_, client::parse_controllers(text));
        return ok();
    }

    const Endpoint initial_;
    std::vector<Endpoint> value_;
};

struct ClientSettings : config::SettingsSet {
    using Duration = config::Duration;
    static constexpr Duration kSecond = std::chrono::seconds{1};

    config::Section section{*this, "Client commands"};
    config::Setting<config::Path> config_file{
        *this, "config", {}, "Config file with one 'name = value' per line", {.placeholder = "FILE"}};
    ControllersSetting controller{*this, "controller", Endpoint{"127.0.0.1", 9090},
                                  "Address of the controller; for a cluster, up to 32 comma-separated addresses"};
    config::Setting<Duration> timeout{*this,
                                      "timeout",
                                      10 * kSecond,
                                      "How long to try to reach a server that does not answer",
                                      {.min = kSecond / 1000, .max = 3600 * kSecond}};
    config::Setting<Duration> retry_timeout{
        *this,
        "retry-timeout",
        Duration{0},
        "How long to keep reconnecting after a connection is lost; 0 means no limit",
        {.max = 3600 * kSecond}};
    config::Setting<Duration> takeover_timeout{*this,
                                               "takeover-timeout",
                                               10 * kSecond,
                                               "How soon the other readers of a group take over if this reader dies",
                                               {.min = kSecond, .max = 3600 * kSecond}};
    config::Setting<config::Choice> output{
        *this, "output", config::Choice{"table"}, "Output format", {.words = {"table", "json"}}};

    std::vector<Endpoint> controllers() const { return controller.get(); }
};

}  // namespace millrace::cli
