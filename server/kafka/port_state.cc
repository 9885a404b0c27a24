// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/port_state.h"

#include <utility>

#include "server/kafka/session.h"

namespace millrace::kafka::port {
namespace {

// Its sessions belong to the loop of the first port, which therefore does everything else.
class FurtherListener final : public segmentstore::SessionFactory {
public:
    FurtherListener(PortLoop& loop, std::string name) : loop_{loop}, name_{std::move(name)} {}

    std::unique_ptr<segmentstore::ShardSession> make_session(std::unique_ptr<ByteStream> stream) override {
        return std::make_unique<Session>(loop_, std::move(stream), name_);
    }
    bool evict_one() override { return false; }
    void forget(const container::Container&) override {}
    void redirect_writers(ContainerId) override {}

private:
    PortLoop& loop_;
    const std::string name_;
};

}  // namespace

segmentstore::Port PortState::listener(Endpoint listen, std::string name) {
    return {std::move(listen), [this, name = std::move(name)](std::deque<segmentstore::Shard>& shards) {
                MR_CHECK(shared.loops.size() == shards.size() && loops.empty() == name.empty());
                std::vector<std::unique_ptr<segmentstore::SessionFactory>> factories;
                for (Loop* const loop : shared.loops) {
                    if (!name.empty()) {
                        factories.push_back(std::make_unique<FurtherListener>(on(*loop), name));
                        continue;
                    }
                    auto first = std::make_unique<PortLoop>(*this, *loop);
                    loops.push_back(first.get());
                    factories.push_back(std::move(first));
                }
                return factories;
            }};
}

std::unique_ptr<segmentstore::ShardSession> PortLoop::make_session(std::unique_ptr<ByteStream> stream) {
    return std::make_unique<Session>(*this, std::move(stream));
}

bool PortLoop::evict_one() {
    const auto oldest = std::ranges::find_if(strangers, [](const transport::Connection* one) { return !one->over(); });
    if (oldest == strangers.end()) return false;
    (*oldest)->shut(
        {ErrorCode::kUnauthenticated, "the server has reached connections-max, and this connection has no login"});
    return true;
}

}  // namespace millrace::kafka::port
