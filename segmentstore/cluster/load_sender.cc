// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/cluster/load_sender.h"

#include <utility>

#include "common/limits/limits.h"
#include "common/telemetry/log.h"
#include "proto/controller/methods.h"

namespace millrace::segmentstore {

void LoadSender::drop_old_links() {
    std::erase_if(links_, [this](const auto& entry) {
        const cluster::Member* const member = view_.state().member(entry.first);
        if (member != nullptr && member->stat.created == entry.second->registration) return false;
        gate_.spawn(runtime_.executor, [link = entry.second]() -> Task<void> { co_await link->channel->close(); });
        return true;
    });
}

std::shared_ptr<LoadSender::Link> LoadSender::link_to(const cluster::Member& controller) {
    std::shared_ptr<Link>& link = links_[controller.id];
    if (!link) link = std::make_shared<Link>(controller.stat.created, rpc_.channel(controller_inside(controller)));
    return link;
}

void LoadSender::send(cluster::LoadReport report) {
    if (gate_.closed()) return;
    drop_old_links();
    // A store without ZooKeeper may have lost its containers. It would report their segments as idle.
    if (!view_.is_current()) return;
    const cluster::ClusterState& state = view_.state();
    for (auto& [node, part] : divide(std::move(report), state)) {
        const std::shared_ptr<Link> link = link_to(*state.member(node));
        if (!link->thinner.pass(part)) continue;
        gate_.spawn(runtime_.executor,
                    [this, link, body = encode(part)]() mutable { return call(link, std::move(body)); });
    }
}

Task<Result<std::string>> LoadSender::share_usage(std::string request) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    drop_old_links();
    const cluster::Member* const controller = view_.is_current() ? holder_of(view_.state(), 0) : nullptr;
    if (controller == nullptr) co_return Error{ErrorCode::kUnavailable, "this node knows no controller"};
    const std::shared_ptr<Link> link = link_to(*controller);
    co_return co_await link->channel->call(std::string{proto::kShareUsageMethod}, std::move(request),
                                           Deadline::after(runtime_.clock, kCallTime));
}

Task<void> LoadSender::call(std::shared_ptr<Link> link, std::string body) {
    const Result<std::string> reply = co_await link->channel->call(
        std::string{proto::kReportLoadMethod}, std::move(body), Deadline::after(runtime_.clock, kCallTime));
    link->thinner.note_reply(reply && cluster::is_idle_reply(*reply));
    link->failures = reply ? 0 : link->failures + 1;
    if (reply || link->failures % kFailuresToWarn != 0) co_return;
    MR_LOG_WARN("a controller does not accept load reports, so its streams do not scale",
                {"reason", reply.error().to_string()});
}

Task<void> LoadSender::close() {
    gate_.shut();
    for (const auto& [node, link] : links_) co_await link->channel->close();
    co_await gate_.close();
}

}  // namespace millrace::segmentstore
