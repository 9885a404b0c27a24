// SPDX-License-Identifier: Apache-2.0
#include "cli/terminal.h"

#include <poll.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <string>

#include "common/base/text.h"

namespace millrace::cli {
namespace {

termios mode_before_keys{};
std::atomic<bool> reads_keys{false};

// The kernel stops a background job that reads its terminal or changes the mode.
bool owns_input() {
    const pid_t foreground = ::tcgetpgrp(STDIN_FILENO);
    return foreground < 0 || foreground == ::getpgrp();
}

void handle_signal(int number, void (*handler)(int)) {
    struct sigaction action{};
    // An ignored signal stays ignored, as under nohup.
    if (::sigaction(number, nullptr, &action) != 0 || action.sa_handler == SIG_IGN) return;
    action.sa_handler = handler;
    action.sa_flags = SA_RESTART | SA_NODEFER;
    ::sigaction(number, &action, nullptr);
}

void enter_key_mode() {
    termios mode = mode_before_keys;
    mode.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO);
    mode.c_cc[VMIN] = 1;
    mode.c_cc[VTIME] = 0;
    const int saved = errno;
    if (owns_input()) ::tcsetattr(STDIN_FILENO, TCSANOW, &mode);
    errno = saved;
}

void restore_and_raise(int number) {
    const int saved = errno;
    restore_terminal();
    handle_signal(number, SIG_DFL);
    std::raise(number);
    // Only Ctrl-Z returns here, when the job continues.
    handle_signal(number, restore_and_raise);
    errno = saved;
}

}  // namespace

bool begin_reading_keys() {
    if (!owns_input() || ::tcgetattr(STDIN_FILENO, &mode_before_keys) != 0) return false;
    reads_keys = true;
    for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP}) handle_signal(number, restore_and_raise);
    handle_signal(SIGCONT, [](int) { enter_key_mode(); });
    enter_key_mode();
    return true;
}

std::string typed_keys() {
    std::string keys(256, '\0');
    pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
    if (!owns_input() || ::poll(&input, 1, 0) != 1) return "";
    keys.resize(static_cast<std::size_t>(std::max<ssize_t>(0, ::read(STDIN_FILENO, keys.data(), keys.size()))));
    return keys;
}

void restore_terminal() {
    if (reads_keys && owns_input()) ::tcsetattr(STDIN_FILENO, TCSANOW, &mode_before_keys);
}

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
