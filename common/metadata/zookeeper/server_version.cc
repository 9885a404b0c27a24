// SPDX-License-Identifier: Apache-2.0
#include "common/metadata/zookeeper/server_version.h"

#include <array>

#include "common/base/text.h"
#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"

namespace millrace::metadata {

namespace {

// Keep this short: a stop waits for it, and find_server_socket() can take this connection for the session's.
constexpr std::chrono::seconds kVersionTimeout{2};
// The servers tell no version while they elect a leader, which takes a few seconds.
constexpr std::chrono::seconds kElectionWait{10};
constexpr std::chrono::hours kGoodVersionLasts{1};

Task<std::optional<std::string>> ask_version(Runtime runtime, Endpoint server) {
    const Deadline deadline = Deadline::after(runtime.clock, kVersionTimeout);
    const auto connected = co_await runtime.network.connect(server, deadline);
    if (!connected) co_return std::nullopt;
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
    co_return unsafe_version_in(as_text(ByteView{answer}.first(size)));
}

}  // namespace

std::optional<std::string> unsafe_version_in(std::string_view answer) {
    constexpr std::string_view kBegin = "Zookeeper version: ";
    if (!answer.starts_with(kBegin) || answer.find("Mode: ") == std::string_view::npos) return std::nullopt;
    // Both faults strike while a follower catches up, so a server without an ensemble has neither.
    if (answer.find("Mode: standalone") != std::string_view::npos) return "";
    answer.remove_prefix(kBegin.size());
    const std::string_view text = answer.substr(0, answer.find_first_not_of("0123456789."));
    using Release = std::array<int, 3>;
    Release release{};
    std::string_view rest = text;
    for (int& part : release) {
        const auto number = parse_number<int>(take_until(rest, '.'));
        if (!number) return std::nullopt;
        part = *number;
    }
    const bool has_4785 = release < Release{3, 8, 5} || release == Release{3, 9, 0} || release == Release{3, 9, 1};
    const bool has_4925 = release == Release{3, 9, 3};
    return has_4785 || has_4925 ? std::string{text} : "";
}

Task<void> ServerVersions::ask_all() {
    const std::string before = fault();
    std::vector<std::pair<std::string, Endpoint>> targets;
    for (const Endpoint& server : servers_) {
        if (!addresses_->contains(server.host)) continue;
        for (const std::string& address : addresses_->at(server.host))
            targets.emplace_back(server.to_string(), Endpoint{address, server.port});
    }
    std::map<std::string, std::string> answers;
    const auto ask = [&](std::size_t index) -> Task<Result<void>> {
        const auto& [server, address] = targets[index];
        const std::optional<std::string> version = co_await ask_version(runtime_, address);
        // One name may stand for several servers.
        if (version && answers[server].empty()) answers[server] = *version;
        co_return ok();
    };
    (void)co_await for_each_at_once(runtime_.executor, targets.size(), ask);
    answers.merge(unsafe_versions_);
    unsafe_versions_ = std::move(answers);
    asked_at_ = runtime_.clock.now();
    if (const std::string now = fault(); !now.empty() && now != before)
        MR_LOG_WARN("ZooKeeper has a faulty version", {"fault", now});
}

Task<Result<void>> ServerVersions::admit_new_cluster() {
    const Deadline deadline = Deadline::after(runtime_.clock, kElectionWait);
    co_await ask_all();
    while (unsafe_versions_.empty() && !deadline.passed(runtime_.clock)) {
        co_await sleep_for(runtime_.clock, std::chrono::seconds{1});
        co_await ask_all();
    }
    if (fault().empty()) co_return ok();
    co_return Error{ErrorCode::kFailedPrecondition, "cannot create a cluster: " + fault()};
}

Task<void> ServerVersions::refresh() {
    const bool is_good = unsafe_versions_.size() == servers_.size() && fault().empty();
    if (!asked_at_ || !is_good || runtime_.clock.now() >= *asked_at_ + kGoodVersionLasts) co_await ask_all();
}

std::string ServerVersions::fault() const {
    std::vector<std::string> faulty;
    for (const auto& [server, version] : unsafe_versions_) {
        if (!version.empty()) faulty.push_back(version + " at " + server);
    }
    if (faulty.empty()) return {};
    return "this ensemble of ZooKeeper can lose a committed write, because it has version " + join(faulty, ", ") +
           ". Install the package millrace-zookeeper, or run 3.8.5, 3.9.4 or a later release of these lines";
}

std::string ServerVersions::risk() const {
    if (!asked_at_ || !unsafe_versions_.empty()) return fault();
    return "no server of ZooKeeper tells its version. Make sure that it is 3.8.5, 3.9.4 or a later release of these "
           "lines, because others can lose a committed write";
}

}  // namespace millrace::metadata
