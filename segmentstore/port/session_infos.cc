// SPDX-License-Identifier: Apache-2.0
//
// Answers a GetStreamSegmentInfo that lists many segments. Each container adds its part, on its own loop. The reply
// omits every segment that would have to wait or be refused, and the client then asks about that one alone.
#include <map>
#include <utility>

#include "segmentstore/port/session.h"

namespace millrace::segmentstore {

namespace {

// A stuck log must not delay the answers of the other containers for long.
constexpr std::chrono::seconds kInfosSettleTime{1};

class SettlementWatch final : container::CommitListener {
public:
    explicit SettlementWatch(container::Container& container) : container_{container} {
        container_.add_listener(*this);
    }
    SettlementWatch(const SettlementWatch&) = delete;
    SettlementWatch& operator=(const SettlementWatch&) = delete;
    ~SettlementWatch() { container_.remove_listener(*this); }

    Signal changed;

private:
    bool on_committed(ContainerId, container::Lsn) override {
        changed.notify_all();
        return true;
    }
    void on_full(ContainerId) override {}
    void on_stopped(ContainerId) override { changed.notify_all(); }

    container::Container& container_;
};

}  // namespace

void Session::admit_infos(const wire::GetStreamSegmentInfo& message, const StreamName& stream,
                          const std::vector<SegmentId>& segments) {
    const Result<Permit> permit = permit_for(message.kType, message.segment, message.delegation_token);
    if (!permit) return refuse_request({message.request_id, message.segment}, permit.error());
    std::map<ContainerId, std::vector<SegmentId>> parts;
    for (const SegmentId segment : segments) {
        const std::string name = segment_name(stream, segment);
        if (!permit->holder || !permit->holder->predates(Permission::kRead, name))
            parts[shared_.containers.container_of(name)].push_back(segment);
    }
    if (parts.empty()) return send_message(wire::SegmentInfos{message.request_id, {}});
    const auto reply = std::make_shared<wire::SegmentInfos>(wire::SegmentInfos{message.request_id, {}});
    const auto parts_left = std::make_shared<std::size_t>(parts.size());
    const auto add = [this, reply, parts_left](const std::vector<wire::SegmentInfo>& found) {
        reply->segments.insert(reply->segments.end(), found.begin(), found.end());
        if (--*parts_left == 0) send_message(*reply);
    };
    for (auto& [place, ids] : parts) {
        const std::size_t bytes = sizeof(InfoRequest) + message.segment.size() + ids.size() * sizeof(wire::SegmentInfo);
        HandlerCall call{RequestKind::kOther, place, bytes, nullptr};
        call.run = [request = InfoRequest{place, bytes, stream, std::move(ids), add}](RequestHandler& handler) mutable {
            Handler::of(handler).take(std::move(request));
        };
        pass_on(std::move(call));
    }
}

void Handler::take(InfoRequest request) {
    if (replies_.stopped()) return;
    replies_.add_table_weight(request.bytes);
    gate_.spawn(shared_.runtime.executor, [this, request = std::move(request)]() -> Task<void> {
        std::vector<wire::SegmentInfo> found = co_await find_infos(request);
        replies_.remove_table_weight(request.bytes);
        if (!replies_.stopped())
            replies_.tell([add = request.add, found = std::move(found)](SessionCalls&) { add(found); });
    });
}

Task<std::vector<wire::SegmentInfo>> Handler::find_infos(const InfoRequest& request) {
    std::vector<wire::SegmentInfo> found;
    const ContainerHandle container = shared_.containers.find(request.place);
    if (!container || shared_.containers.is_paused(request.place)) co_return found;
    container::Dependency needed;
    for (const SegmentId segment : request.segments) {
        const container::InfoOutcome info = container->info(segment_name(request.stream, segment));
        const bool exists = info.status == container::Status::kOk;
        if (!exists && info.status != container::Status::kNoSuchSegment) continue;
        found.push_back({segment.value, exists, info.sealed, info.last_modified_ms, info.length, info.start_offset});
        needed = container::both(needed, info.depends_on);
    }
    if (found.empty() || container->settled(needed)) co_return found;
    SettlementWatch watch{*container};
    Clock& clock = shared_.runtime.clock;
    const MonotonicTime until = clock.now() + kInfosSettleTime;
    while (!container->settled(needed) && !container->stopped() && clock.now() < until)
        co_await watch.changed.wait_until(clock, until);
    if (!container->settled(needed)) found.clear();
    co_return found;
}

}  // namespace millrace::segmentstore
