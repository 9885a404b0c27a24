// SPDX-License-Identifier: Apache-2.0
#include "server/node/transaction_hold.h"

#include <algorithm>
#include <utility>

#include "common/model/segment_name.h"
#include "common/runtime/rare.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"

namespace millrace::server {

void TransactionHold::follow() {
    const cluster::ClusterState& state = view_.state();
    if (std::exchange(map_version_, state.map_version) != state.map_version) {
        for (const auto& [node, registration] : state.map.evicted) {
            const auto seen = map_.evicted.find(node);
            if (seen != map_.evicted.end() && seen->second == registration) continue;
            // The view may have skipped the map in which the evicted node still had its containers.
            Hold& hold = holds_[node] = {{}, clock_.now() + session_timeout_};
            for (std::uint32_t number = 0; number < map_.assigned.size(); ++number) {
                if (map_.assigned[number] == node) hold.containers.emplace(number);
            }
        }
        map_ = state.map;
    }
    const auto has_ended = [&](const auto& one) {
        return clock_.now() >= one.second.until || !map_.evicted.contains(one.first);
    };
    if (std::erase_if(holds_, has_ended) > 0) view_.wake();
}

void TransactionHold::release() {
    holds_.clear();
    view_.wake();
}

// Millrace's own Java client puts its name before that of the library.
bool TransactionHold::concerns(const rpc::Request& create) {
    const auto agent = create.metadata.find("user-agent");
    return agent != create.metadata.end() && agent->second.starts_with("grpc-java");
}

Task<void> TransactionHold::wait(const rpc::Handler& look_up, rpc::Request create) {
    namespace v1 = io::pravega::controller::stream::api::grpc::v1;
    // The real call reports any error.
    v1::CreateTxnRequest asked;
    if (!asked.ParseFromString(create.body)) co_return;
    create.method = proto::controller_method("getCurrentSegments");
    create.body = asked.streaminfo().SerializeAsString();
    const Result<std::string> reply = co_await look_up(create);
    v1::SegmentRanges ranges;
    if (!reply || !ranges.ParseFromString(*reply)) co_return;
    const StreamName stream{asked.streaminfo().scope(), asked.streaminfo().stream()};
    std::set<ContainerId> used;
    std::map<cluster::NodeId, std::string> segment_on;
    for (const v1::SegmentRange& range : ranges.segmentranges()) {
        const SegmentId segment{range.segmentid().segmentid()};
        const ContainerId container = container_of(segment_name(stream, segment), view_.state().containers());
        used.insert(container);
        std::string& request = segment_on[view_.state().map.assigned[container.number()]];
        if (request.empty()) request = range.segmentid().SerializeAsString();
    }
    // A busy writer begins its next transaction before the eviction. getURI probes the store, and waits for a
    // successor.
    create.method = proto::controller_method("getURI");
    for (auto& [node, request] : segment_on) {
        create.body = std::move(request);
        (void)co_await look_up(create);
    }
    const auto is_in_the_way = [&used](const auto& one) {
        return std::ranges::any_of(one.second.containers, [&used](ContainerId held) { return used.contains(held); });
    };
    while (std::ranges::any_of(holds_, is_in_the_way)) {
        MR_PROBE("cluster.transaction_held");
        co_await view_.wait();
    }
}

}  // namespace millrace::server
