// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/cluster/load_sender.h"

#include <utility>

#include "common/telemetry/log.h"

namespace millrace::segmentstore {

void LoadSender::send(cluster::LoadReport report) {
    if (gate_.closed()) return;
    const cluster::ClusterState& state = view_.state();
    std::erase_if(links_, [&](const auto& entry) {
        const cluster::Member* const member = state.member(entry.first);
        if (member != nullptr && member->stat.created == entry.second->registration) return false;
        gate_.spawn(runtime_.executor, [link = entry.second]() -> Task<void> { co_await link->channel->close(); });
        return true;
    });
    // A store without ZooKeeper may have lost its containers. It would report their segments as idle.
    if (!view_.is_current()) return;
    for (const auto& [node, part] : divide(std::move(report), state)) {
        const cluster::Member& controller = *state.member(node);
        std::shared_ptr<Link>& link = links_[node];
        if (!link) link = std::make_shared<Link>(controller.stat.created, rpc_.channel(controller_inside(controller)));
        gate_.spawn(runtime_.executor,
                    [this, link, body = encode(part)]() mutable { return call(link, std::move(body)); });
    }
}

Task<void> LoadSender::call(std::shared_ptr<Link> link, std::string body) {
    const Result<std::string> reply = co_await link->channel->call(
        std::string{cluster::kReportLoadMethod}, std::move(body), Deadline::after(runtime_.clock, kCallTime));
    link->failures = reply ? 0 : link->failures + 1;
    if (reply || link->failures % kFailuresToWarn != 0) co_return;
    MR_LOG_WARN("a controller takes no load reports, so its streams do not scale",
                {"reason", reply.error().to_string()});
}

Task<void> LoadSender::close() {
    gate_.shut();
    for (const auto& [node, link] : links_) co_await link->channel->close();
    co_await gate_.close();
}

}  // namespace millrace::segmentstore
