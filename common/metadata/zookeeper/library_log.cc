// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/zookeeper/library_log.h"

#include <array>
#include <atomic>
#include <utility>

#include "common/base/mutex.h"
#include "common/telemetry/log.h"

namespace millrace::metadata {

namespace {

struct Reason {
    Mutex mutex;
    std::string text MR_GUARDED_BY(mutex);
};
using Reasons = std::array<Reason, LibraryLog::kLogs>;

// Never destroyed, because the client's threads may log during exit.
Reasons& reasons() {
    static auto* const all = new Reasons;
    return *all;
}

void keep(std::size_t number, std::string text) {
    Reason& reason = reasons()[number];
    const MutexLock lock{reason.mutex};
    reason.text = std::move(text);
}

template <std::size_t kNumber>
void note(const char* line) {
    MR_LOG_DEBUG("ZooKeeper client", {"line", line});
    keep(kNumber, reason_in(line));
}

template <std::size_t... kNumbers>
constexpr std::array<LibraryLog::Callback, sizeof...(kNumbers)> callbacks(std::index_sequence<kNumbers...>) {
    return {note<kNumbers>...};
}

}  // namespace

LibraryLog::LibraryLog() {
    static std::atomic<std::size_t> last{0};
    number_ = last.fetch_add(1) % kLogs;
    keep(number_, "");
}

LibraryLog::Callback LibraryLog::callback() const { return callbacks(std::make_index_sequence<kLogs>{})[number_]; }

std::string LibraryLog::reason() const {
    Reason& reason = reasons()[number_];
    const MutexLock lock{reason.mutex};
    return reason.text;
}

std::string reason_in(std::string_view line) {
    constexpr std::string_view kErrno = "errno=";
    if (const std::size_t number = line.find(kErrno); number != std::string_view::npos) {
        const std::size_t begin = line.find('(', number);
        const std::size_t end = line.find(')', number);
        if (begin != std::string_view::npos && end != std::string_view::npos && begin < end) {
            const std::string_view text = line.substr(begin + 1, end - begin - 1);
            // The ZooKeeper client reports this text when the server closed the connection.
            if (text == "Host is down") return "the server closed the connection";
            return std::string{text};
        }
    }
    // The message follows the time, process, level, function and line.
    const std::size_t level = line.find(":ZOO_");
    const std::size_t begin = level == std::string_view::npos ? level : line.find(": ", level);
    std::string_view text = begin == std::string_view::npos ? line : line.substr(begin + 2);
    while (!text.empty() && (text.back() == '\n' || text.back() == ' ')) text.remove_suffix(1);
    constexpr std::string_view kNoAddress = "getaddrinfo: ";
    if (text.starts_with(kNoAddress)) return "a name has no address: " + std::string{text.substr(kNoAddress.size())};
    return std::string{text};
}

}  // namespace millrace::metadata
