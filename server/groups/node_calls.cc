// SPDX-License-Identifier: Apache-2.0
#include "server/groups/node_calls.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace millrace::kafka::group_service {
namespace {

constexpr std::chrono::milliseconds kMapCheckEvery{200};

}  // namespace

Task<void> NodeCalls::close() {
    gate_.shut();
    for (const auto& [address, channel] : std::exchange(channels_, {})) co_await channel->close();
    co_await gate_.close();
}

Task<Result<std::string>> NodeCalls::call(std::int32_t node, std::string_view method, std::string body,
                                          Deadline deadline, std::optional<std::uint32_t> container) {
    using topic_service::ClusterMap;
    const ClusterMap first = shared_.options.cluster();
    const auto found = std::ranges::find(first.nodes, node, &ClusterMap::Node::id);
    if (found == first.nodes.end() || gate_.closed()) co_return Error{ErrorCode::kUnavailable, "it has left"};
    std::vector<std::uint32_t> containers;
    for (std::uint32_t number = 0; number < first.servers.size(); ++number) {
        if (first.servers[number] == node && container.value_or(number) == number) containers.push_back(number);
    }
    std::shared_ptr<rpc::Channel>& known = channels_[found->controller.to_string()];
    if (!known) known = shared_.options.channel(found->controller);

    const auto reply = std::make_shared<OneShot<Result<std::string>>>();
    gate_.spawn(shared_.main.executor,
                [this, channel = known, reply, method = std::string{method}, body = std::move(body),
                 deadline]() mutable -> Task<void> {
                    Result<std::string> bytes = co_await channel->call(std::move(method), std::move(body), deadline);
                    // A new channel connects without the old one's backoff.
                    if (!bytes) std::erase_if(channels_, [&](const auto& one) { return one.second == channel; });
                    reply->set(std::move(bytes));
                    if (const std::shared_ptr<rpc::Channel> last = std::move(channel); last.use_count() == 1)
                        co_await last->close();
                });
    for (Clock& clock = shared_.main.clock;;) {
        if (auto bytes = co_await reply->wait_until(clock, clock.now() + kMapCheckEvery)) co_return std::move(*bytes);
        const ClusterMap map = shared_.options.cluster();
        const auto is_served = [&](std::uint32_t number) {
            return number < map.servers.size() && map.servers[number] == node;
        };
        if (gate_.closed() || std::ranges::count(map.nodes, node, &ClusterMap::Node::id) == 0 ||
            (!containers.empty() && std::ranges::none_of(containers, is_served)))
            co_return Error{ErrorCode::kWrongHost, "its work has moved to another node", Fate::kUnknown};
    }
}

}  // namespace millrace::kafka::group_service
