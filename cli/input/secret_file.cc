// SPDX-License-Identifier: Apache-2.0
#include "cli/input/secret_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "cli/terminal.h"
#include "common/base/lines.h"
#include "common/base/text_file.h"
#include "server/os/files.h"
#include "server/os/output.h"

namespace millrace::cli {
namespace {

constexpr std::size_t kSecretLineBytesMax = 4096;
constexpr char kControlC = '\x03';

bool names_standard_input(const std::string& path) { return path == "/dev/stdin" || path == "/dev/fd/0"; }

Error secret_line_too_long(const std::string& path) {
    return Error{ErrorCode::kTooLarge, "the first line of '" + path + "' is longer than 4 KiB"};
}

// The line ends at a newline, at `other_end`, which it then includes, or at the end of the input.
Result<std::string> read_line_bytewise(int descriptor, const std::string& path, char other_end = '\n') {
    std::string line;
    while (!line.ends_with(other_end)) {
        char next = 0;
        const ssize_t got = ::read(descriptor, &next, 1);
        if (got < 0 && errno == EINTR) continue;
        if (got < 0) return system_error("cannot read '" + path + "'", errno);
        if (got == 0 || next == '\n') break;
        line += next;
        if (line.size() > kSecretLineBytesMax) return secret_line_too_long(path);
    }
    return line;
}

Result<std::string> first_line_of_file(const std::string& path) {
    MR_TRY(std::string line, load_text_file(path));
    line.resize(std::min(line.find('\n'), line.size()));
    if (line.size() > kSecretLineBytesMax) return secret_line_too_long(path);
    return line;
}

Result<std::string> first_line_of_pipe(const std::string& path) {
    // Opening /dev/stdin again would leave the offset of a redirected file at the secret.
    Descriptor file{kStandardInput, false};
    if (!names_standard_input(path)) {
        MR_TRY(file, open_for_reading(path));
    }
    MR_TRY(const std::string line, read_line_bytewise(file.number(), path));
    // The lines after this one may be events, which nothing converts.
    if (is_utf16(line)) return Error{ErrorCode::kInvalidArgument, "'" + path + "' is UTF-16; send it as UTF-8"};
    return std::string{without_byte_order_mark(line)};
}

std::string as_shell_word(const std::string& path) {
    std::string word = path.starts_with('-') ? "'./" : "'";
    for (const char c : path) word += c == '\'' ? "'\\''" : std::string(1, c);
    return word + "'";
}

}  // namespace

Result<void> check_private(const std::string& path, bool is_secret) {
    if (names_standard_input(path)) return ok();
    struct stat file{};
    if (::stat(path.c_str(), &file) != 0) return system_error("cannot read '" + path + "'", errno);
    struct statvfs mount{};
    if (!S_ISREG(file.st_mode) || (::statvfs(path.c_str(), &mount) == 0 && (mount.f_flag & ST_RDONLY) != 0))
        return ok();
    // An administrator or a service shares a secret on purpose by letting a group read it.
    const bool shared_on_purpose = file.st_uid == 0 || file.st_uid != ::geteuid();
    const bool readable = is_secret && (file.st_mode & (shared_on_purpose ? S_IROTH : S_IROTH | S_IRGRP)) != 0;
    if (!readable && (file.st_mode & (S_IWGRP | S_IWOTH)) == 0) return ok();
    return Error{ErrorCode::kPermissionDenied, std::string{"other users can "} + (readable ? "read '" : "change '") +
                                                   path + "'; run: chmod 600 " + as_shell_word(path)};
}

bool can_read_again(const std::string& path) {
    struct stat file{};
    return !names_standard_input(path) && ::stat(path.c_str(), &file) == 0 && S_ISREG(file.st_mode);
}

Result<std::string> read_secret_line(const std::string& path) {
    MR_TRY_VOID(check_private(path, true));
    MR_TRY(std::string line, can_read_again(path) ? first_line_of_file(path) : first_line_of_pipe(path));
    if (line.ends_with('\r')) line.pop_back();
    if (line.empty()) return Error{ErrorCode::kInvalidArgument, "the first line of '" + path + "' is empty"};
    return line;
}

std::optional<std::string> ask_for_secret(const std::string& prompt) {
    if (!is_terminal(kStandardInput) && !is_terminal(kStandardError)) return std::nullopt;
    const Descriptor terminal{::open("/dev/tty", O_RDWR | O_CLOEXEC)};
    termios before{};
    if (terminal.number() < 0 || ::tcgetattr(terminal.number(), &before) != 0) return std::nullopt;
    // Ctrl-C ends the line instead of the process, which would leave the terminal without echo.
    termios quiet = before;
    quiet.c_lflag = (quiet.c_lflag & ~static_cast<tcflag_t>(ECHO | ISIG)) | ICANON;
    quiet.c_cc[VEOL] = kControlC;
    if (::tcsetattr(terminal.number(), TCSAFLUSH, &quiet) != 0) return std::nullopt;
    (void)write_all(terminal.number(), prompt);
    const auto line = read_line_bytewise(terminal.number(), "/dev/tty", kControlC);
    ::tcsetattr(terminal.number(), TCSANOW, &before);
    (void)write_all(terminal.number(), "\n");
    if (!line || line->empty() || line->ends_with(kControlC)) return std::nullopt;
    return *line;
}

}  // namespace millrace::cli
