// SPDX-License-Identifier: Apache-2.0
#include "cli/terminal.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include <cstdlib>
#include <string>

#include "common/base/text.h"

namespace millrace::cli {

bool is_terminal(int descriptor) { return ::isatty(descriptor) == 1; }

TerminalSize terminal_size(int descriptor) {
    TerminalSize size;
    winsize window{};
    if (::ioctl(descriptor, TIOCGWINSZ, &window) == 0 && window.ws_col > 0 && window.ws_row > 0) {
        return {window.ws_col, window.ws_row};
    }
    const auto from_environment = [](const char* name, std::size_t& value) {
        const char* text = std::getenv(name);
        const long number = text == nullptr ? 0 : std::strtol(text, nullptr, 10);
        if (number > 0 && number < 100'000) value = static_cast<std::size_t>(number);
    };
    from_environment("COLUMNS", size.columns);
    from_environment("LINES", size.lines);
    return size;
}

bool locale_is_utf8() {
    for (const char* name : {"LC_ALL", "LC_CTYPE", "LANG"}) {
        const char* text = std::getenv(name);
        if (text == nullptr || *text == '\0') continue;
        const std::string locale = lower_case(text);
        return locale.find("utf-8") != std::string::npos || locale.find("utf8") != std::string::npos;
    }
    return false;
}

}  // namespace millrace::cli
