// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/zookeeper/server_version.h"

#include <array>

#include "common/base/text.h"
#include "common/telemetry/log.h"

namespace millrace::metadata {

std::string unsafe_version_in(std::string_view answer) {
    constexpr std::string_view kBegin = "Zookeeper version: ";
    // Both faults strike while a follower catches up, so a server without an ensemble has neither.
    if (!answer.starts_with(kBegin) || answer.find("Mode: standalone") != std::string_view::npos) return {};
    answer.remove_prefix(kBegin.size());
    const std::string_view text = answer.substr(0, answer.find_first_not_of("0123456789."));
    using Release = std::array<int, 3>;
    Release release{};
    std::string_view rest = text;
    for (int& part : release) {
        const auto number = parse_number<int>(take_until(rest, '.'));
        if (!number) return {};
        part = *number;
    }
    const bool has_4785 = release < Release{3, 8, 5} || release == Release{3, 9, 0} || release == Release{3, 9, 1};
    const bool has_4925 = release == Release{3, 9, 3};
    return has_4785 || has_4925 ? std::string{text} : "";
}

Task<void> warn_of_unsafe_version(Runtime runtime, Endpoint server) {
    // Keep this short: a stop waits for it, and find_server_socket() can take this connection for the session's.
    const Deadline deadline = Deadline::after(runtime.clock, std::chrono::seconds{3});
    const auto connected = co_await runtime.network.connect(server, deadline);
    if (!connected) co_return;
    ByteStream& stream = **connected;
    const Clock::TimerId timer = runtime.clock.schedule(deadline.when(), runtime.executor, [&] { stream.close(); });
    const std::array question{as_bytes(std::string_view{"srvr"})};
    std::array<std::byte, 2048> answer{};
    std::size_t size = 0;
    const Result<void> asked = co_await stream.write(question);
    while (asked && size < answer.size()) {
        const Result<std::size_t> got = co_await stream.read_some(MutableByteView{answer}.subspan(size));
        if (!got || *got == 0) break;
        size += *got;
    }
    runtime.clock.cancel(timer);
    const std::string version = unsafe_version_in(as_text(ByteView{answer}.first(size)));
    if (version.empty()) co_return;
    MR_LOG_WARN("this version of ZooKeeper can lose a committed write; run 3.8.5, 3.9.4 or a later one of these lines",
                {"server", server.to_string()}, {"version", version});
}

}  // namespace millrace::metadata
