// SPDX-License-Identifier: Apache-2.0
#include "server/settings/kafka_settings.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "segmentstore/groups/group_settings.h"
#include "server/os/machine.h"

namespace millrace::server {
namespace {

// A part that the text leaves out is empty, or 0.
Result<Endpoint> parse_partial_address(const std::string& text) {
    if (text.empty()) return Endpoint{};
    const bool lacks_host = text.starts_with(':');
    const bool lacks_port = text.find(':') == std::string::npos || text.ends_with(']');
    MR_TRY(Endpoint address, Endpoint::parse((lacks_host ? "host" : "") + text + (lacks_port ? ":1" : "")));
    if (lacks_host) address.host.clear();
    if (lacks_port) address.port = 0;
    return address;
}

Result<std::vector<KafkaListener>> parse_listeners(std::string_view list, std::optional<std::uint16_t> first_port) {
    std::vector<KafkaListener> all;
    for (const std::string_view entry : split(list, ", ")) {
        const auto wrong = [entry](const std::string& why) {
            return Error{ErrorCode::kInvalidArgument, "'" + std::string{entry} + "' " + why};
        };
        std::string_view rest = entry;
        const std::string name = lower_case(take_until(rest, ':'));
        const std::uint16_t port = parse_number<std::uint16_t>(take_until(rest, '=')).value_or(0);
        const Result<Endpoint> address = parse_partial_address(std::string{rest});
        if (name.empty() || port == 0 || !address || address->host.empty() || rest.find_first_of("/=") != rest.npos)
            return wrong("is not NAME:PORT=HOST or NAME:PORT=HOST:PORT, with ports from 1 to 65535");
        if (is_wildcard_address(address->host)) return wrong("needs a host that clients can connect to");
        if (port == first_port || std::ranges::count(all, port, &KafkaListener::port) > 0)
            return wrong("needs a port of its own");
        if (std::ranges::count(all, name, &KafkaListener::name) > 0) return wrong("needs a name of its own");
        all.push_back(
            {name, port, {std::string{trimmed(address->host, "[]")}, address->port != 0 ? address->port : port}});
    }
    return all;
}

Result<TopicSettings> parse_defaults(std::string_view list, auto checked) {
    TopicSettings defaults;
    for (std::string_view text : split(list, " ")) {
        if (text.find('=') == std::string_view::npos)
            return Error{ErrorCode::kInvalidArgument, "write each setting as NAME=VALUE, with spaces between them"};
        const std::string name{take_until(text, '=')};
        MR_TRY(defaults[name], checked(name, text));
    }
    return defaults;
}

}  // namespace

Result<void> KafkaSettings::validate() const {
    const auto wrong = [](const config::SettingBase& setting, const std::string& why) {
        return Error{ErrorCode::kInvalidArgument, setting.culprit() + ": " + why};
    };
    if (*port != "off" && !listening_port()) return wrong(port, "give a port from 0 to 65535, or off");
    const Result<Endpoint> address = parse_partial_address(*advertise);
    if (!address || advertise->find_first_of("/,") != std::string::npos)
        return wrong(advertise, "write HOST, HOST:PORT or :PORT, and an IPv6 address in brackets");
    if (!address->host.empty() && is_wildcard_address(address->host))
        return wrong(advertise, "give a name or an address that clients can connect to");
    if (const auto further = parse_listeners(*listeners, listening_port()); !further)
        return wrong(listeners, further.error().detail());
    if (!listeners->empty() && !listening_port()) return wrong(listeners, "it needs " + port.flag());
    if (const Result<void> named = check_user_name("scope", *scope); !named)
        return wrong(scope, named.error().detail());
    if (const auto defaults = defaults_of_topics(); !defaults) return wrong(topic_defaults, defaults.error().detail());
    if (const auto defaults = defaults_of_groups(); !defaults) return wrong(group_defaults, defaults.error().detail());
    if (*session_min > *session_max) return wrong(session_min, "it cannot be above " + session_max.flag());
    return ok();
}

Result<TopicSettings> KafkaSettings::defaults_of_topics() const {
    MR_TRY(TopicSettings defaults, parse_defaults(*topic_defaults, checked_topic_setting));
    MR_TRY_VOID(check_together(defaults));
    return defaults;
}

Result<TopicSettings> KafkaSettings::defaults_of_groups() const {
    return parse_defaults(*group_defaults, kafka::groups::checked_group_default);
}

std::optional<std::uint16_t> KafkaSettings::listening_port() const { return parse_number<std::uint16_t>(*port); }

Endpoint KafkaSettings::advertised(Endpoint usual) const {
    Endpoint given = parse_partial_address(*advertise).value();
    if (!given.host.empty()) usual.host = std::move(given.host);
    if (given.port != 0) usual.port = given.port;
    // Kafka's clients take an IPv6 address without brackets.
    usual.host = std::string{trimmed(usual.host, "[]")};
    return usual;
}

std::vector<KafkaListener> KafkaSettings::further_listeners() const {
    return parse_listeners(*listeners, listening_port()).value();
}

const KafkaSettings::Text* KafkaSettings::setting_with_port(std::uint64_t number) const {
    if (number != 0 && number == listening_port()) return &port;
    // A caller may check its own ports before validate() has run.
    const auto further = parse_listeners(*listeners, listening_port());
    return further && std::ranges::count(*further, number, &KafkaListener::port) > 0 ? &listeners : nullptr;
}

}  // namespace millrace::server
