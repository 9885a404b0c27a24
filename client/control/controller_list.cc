// SPDX-License-Identifier: Apache-2.0
#include "client/control/controller_list.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"

namespace millrace::client {

namespace {

// `entry` may contain any bytes, and the message goes to a terminal.
Error bad_controller(std::string_view entry, std::string_view advice) {
    std::string shown{entry.substr(0, 300)};
    std::ranges::replace_if(shown, [](char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7f; }, '?');
    return Error{ErrorCode::kInvalidArgument, "'" + shown + "' is not HOST:PORT: " + std::string{advice}};
}

Result<Endpoint> parse_controller(std::string_view entry, bool tls) {
    if (entry.find_first_of(" \t;") != std::string_view::npos) {
        return bad_controller(entry, "put commas between addresses, and no blanks inside them");
    }
    if (const std::size_t mark = entry.find("://"); mark != std::string_view::npos) {
        const std::string_view scheme = entry.substr(0, mark);
        if (scheme != "tcp" && scheme != "pravega" && !asks_for_tls(entry)) {
            return bad_controller(entry, "only tls://, ssl://, pravegas://, tcp:// or pravega:// may come first");
        }
        if (asks_for_tls(entry) != tls) {
            return bad_controller(entry, "all addresses use TLS or none does; put tls:// before the first one");
        }
        entry.remove_prefix(mark + 3);
    }
    if (entry.ends_with('/')) entry.remove_suffix(1);
    return Endpoint::parse(entry);
}

}  // namespace

bool asks_for_tls(std::string_view text) {
    text.remove_prefix(std::min(text.find_first_not_of(" \t,"), text.size()));
    return text.starts_with("tls://") || text.starts_with("ssl://") || text.starts_with("pravegas://");
}

Result<std::vector<Endpoint>> parse_controllers(std::string_view text) {
    if (may_hold_password(text)) {
        return Error{ErrorCode::kInvalidArgument, "an address holds no user or password; give them separately"};
    }
    const bool tls = asks_for_tls(text);
    std::vector<Endpoint> controllers;
    while (!text.empty()) {
        const std::size_t comma = text.find(',');
        const std::string_view entry = trimmed(text.substr(0, comma), " \t");
        text.remove_prefix(comma == std::string_view::npos ? text.size() : comma + 1);
        if (entry.empty()) continue;
        MR_TRY(Endpoint controller, parse_controller(entry, tls));
        if (std::ranges::find(controllers, controller) != controllers.end()) continue;
        if (controllers.size() == kControllersMax) {
            return Error{ErrorCode::kInvalidArgument, "the list has more than " + std::to_string(kControllersMax) +
                                                          " controllers; name a few, and the client finds the others"};
        }
        controllers.push_back(std::move(controller));
    }
    if (controllers.empty()) {
        return Error{ErrorCode::kInvalidArgument, "the address is missing; give HOST:PORT, or several with commas"};
    }
    return controllers;
}

std::string spell_controllers(const std::vector<Endpoint>& controllers) {
    std::string text;
    for (const Endpoint& controller : controllers) text += (text.empty() ? "" : ",") + controller.to_string();
    return text;
}

}  // namespace millrace::client
