// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/broker.h"

#include <algorithm>
#include <utility>

#include "segmentstore/topics/partition_gauges.h"
#include "server/kafka/errands.h"
#include "server/kafka/forgotten_transactions.h"
#include "server/kafka/group_admin.h"
#include "server/kafka/live_queue.h"
#include "server/kafka/session.h"
#include "server/kafka/shared.h"
#include "server/kafka/work_calls.h"

namespace millrace::kafka::port {
namespace {

// Its sessions belong to the loop of the first port, which therefore does everything else.
class FurtherListener final : public segmentstore::SessionFactory {
public:
    FurtherListener(Loop& loop, std::string name) : loop_{loop}, name_{std::move(name)} {}

    std::unique_ptr<segmentstore::ShardSession> make_session(std::unique_ptr<ByteStream> stream) override {
        return std::make_unique<Session>(loop_, std::move(stream), name_);
    }
    bool evict_one() override { return false; }
    void forget(const container::Container&) override {}
    void redirect_writers(ContainerId) override {}

private:
    Loop& loop_;
    const std::string name_;
};

}  // namespace

Shared::Shared(Runtime main_runtime, Options its_options)
    : main{std::move(main_runtime)},
      options{std::move(its_options)},
      cached_memory{options.memory_bytes / 8},
      read_back_memory{options.memory_bytes / 6},
      expansion_memory{std::min(options.memory_bytes / 15, kExpansionsMax * kExpansionBytes)},
      queues{std::make_shared<QueueCommons>(*this)} {}

Task<MemoryBudget::Grant> take_memory(MemoryBudget& budget, std::size_t bytes, Clock& clock, Deadline deadline) {
    MemoryBudget::Wait wait;
    auto grant = co_await budget.take(std::min(bytes, budget.bytes_max()), clock, deadline, wait);
    co_return grant ? std::move(grant).value() : MemoryBudget::Grant{};
}

std::unique_ptr<segmentstore::ShardSession> Loop::make_session(std::unique_ptr<ByteStream> stream) {
    return std::make_unique<Session>(*this, std::move(stream));
}

bool Loop::evict_one() {
    const auto oldest = std::ranges::find_if(strangers, [](const transport::Connection* one) { return !one->over(); });
    if (oldest == strangers.end()) return false;
    (*oldest)->shut(
        {ErrorCode::kUnauthenticated, "the server has reached connections-max, and this connection has no login"});
    return true;
}

Broker::Broker(Runtime runtime, Options options)
    : shared_{std::make_unique<Shared>(std::move(runtime), std::move(options))},
      local_groups_{std::make_unique<LocalGroups>(*shared_)},
      group_admin_{std::make_unique<GroupAdmin>(*shared_, *local_groups_)},
      work_calls_{std::make_unique<WorkCalls>(*shared_, *local_groups_)},
      forgotten_{std::make_unique<ForgottenTransactions>(*shared_, *local_groups_, *group_admin_)} {
    shared_->admin = group_admin_.get();
}

Broker::~Broker() = default;

segmentstore::Port Broker::port(Endpoint listen) {
    return {std::move(listen), [this, &shared = *shared_](std::deque<segmentstore::Shard>& shards) {
                MR_CHECK(shared.loops.empty());
                shared.topics.start(shards.front().containers().size());
                std::vector<std::unique_ptr<segmentstore::SessionFactory>> factories;
                for (segmentstore::Shard& shard : shards) {
                    auto loop = std::make_unique<Loop>(shared, shard);
                    loop->errands = std::make_shared<Errands>(*loop);
                    loop->queues = std::make_shared<LiveQueues>(*loop);
                    shared.loops.push_back(loop.get());
                    factories.push_back(std::move(loop));
                }
                local_groups_->start();
                forgotten_->start();
                return factories;
            }};
}

segmentstore::Port Broker::further_port(Endpoint listen, std::string name) {
    return {std::move(listen), [this, name = std::move(name)](std::deque<segmentstore::Shard>& shards) {
                MR_CHECK(shared_->loops.size() == shards.size());
                std::vector<std::unique_ptr<segmentstore::SessionFactory>> factories;
                factories.reserve(shards.size());
                for (Loop* const loop : shared_->loops)
                    factories.push_back(std::make_unique<FurtherListener>(*loop, name));
                return factories;
            }};
}

rpc::Handler Broker::group_calls() {
    return [this](rpc::Request request) { return group_admin_->handle(std::move(request)); };
}

rpc::Handler Broker::queue_calls() {
    return [this](rpc::Request request) { return work_calls_->handle(std::move(request)); };
}

segmentstore::StepServer Broker::transaction_steps() { return std::bind_front(serve_errand, std::ref(*shared_)); }

std::string Broker::trouble() const {
    return local_groups_->damage().empty() ? shared_->group_budget.warning() : local_groups_->damage();
}

Task<void> Broker::close() {
    co_await work_calls_->close();
    co_await forgotten_->close();
    co_await local_groups_->close();
    co_await shared_->queues->close();
    co_await shared_->preludes.close();
    co_await shared_->topics.close();
    co_await shared_->control.close();
}

void describe_metrics() {
    const PortMetrics metrics;
    PortMetrics::count_error(Call::kProduce, Code::kUnknownServerError);
    LocalGroups::describe_metrics();
    describe_queue_metrics();
    Errands::describe_metrics();
    topics::describe_metrics();
}

}  // namespace millrace::kafka::port
