// SPDX-License-Identifier: Apache-2.0
#include "server/broker/broker.h"

#include <optional>
#include <utility>

#include "segmentstore/port/data_port.h"
#include "segmentstore/topics/partition_gauges.h"
#include "server/groups/hanging_transactions.h"
#include "server/groups/marker_sender.h"
#include "server/kafka/port_state.h"
#include "server/queues/live_queue.h"
#include "server/queues/queue_calls.h"

namespace millrace::kafka {
namespace {

using segmentstore::SessionFactory;
using topic_service::Shared;

// A store tells only its ports about containers. Every store has a data port, so that one passes the news on.
class BrokerLoop final : public SessionFactory {
public:
    // `main` is the main loop's object, or null for that one itself.
    BrokerLoop(std::unique_ptr<SessionFactory> data, segmentstore::Shard& shard, Shared& shared,
               queue_service::QueueService& service, BrokerLoop* main)
        : data_{std::move(data)},
          loop_{shared, shard, shared.loops.size()},
          marker_sender_{loop_, main != nullptr ? &main->marker_sender_ : nullptr},
          queues_{loop_, service} {
        loop_.marker_channel = &marker_sender_;
        shared.loops.push_back(&loop_);
        service.add_loop(queues_);
    }

    std::unique_ptr<segmentstore::ShardSession> make_session(std::unique_ptr<ByteStream> stream) override {
        return data_->make_session(std::move(stream));
    }
    bool evict_one() override { return data_->evict_one(); }
    void redirect_writers(ContainerId container) override { data_->redirect_writers(container); }

    // A coordinator that has loaded finishes its transactions without any client.
    void welcome(const segmentstore::ContainerHandle& container) override {
        data_->welcome(container);
        if (container->find(groups::kGroupSegment)) (void)group_service::coordinator_of(loop_, container);
    }
    void forget(const container::Container& closed) override {
        data_->forget(closed);
        if (auto slot = loop_.coordinators.extract(closed.id())) slot.mapped()->stop();
        queues_.review();
    }
    Task<void> close() override {
        co_await data_->close();
        co_await queues_.close();
        co_await marker_sender_.close();
    }

private:
    const std::unique_ptr<SessionFactory> data_;
    topic_service::Loop loop_;
    group_service::MarkerSender marker_sender_;
    queue_service::LiveQueues queues_;
};

}  // namespace

struct Broker::Parts {
    Parts(Runtime runtime, topic_service::Options options) : shared{std::move(runtime), std::move(options)} {}

    Shared shared;
    group_service::LocalGroups groups{shared};
    group_service::GroupAdmin admin{shared, groups};
    group_service::HangingTransactions hanging{shared, groups, admin};
    queue_service::QueueService queues{shared, groups, admin};
    queue_service::QueueCalls queue_calls{shared, groups, admin, queues};
    std::optional<port::PortState> port;
};

Broker::Broker(Runtime runtime, topic_service::Options options)
    : parts_{std::make_unique<Parts>(std::move(runtime), std::move(options))} {}

Broker::~Broker() = default;

segmentstore::Port Broker::data_port(Endpoint listen) {
    segmentstore::Port data = segmentstore::data_port(
        std::move(listen), std::bind_front(group_service::serve_marker, std::ref(parts_->shared)));
    data.make_factories = [&parts = *parts_, make = data.make_factories](std::deque<segmentstore::Shard>& shards) {
        MR_CHECK(parts.shared.loops.empty());
        std::vector<std::unique_ptr<SessionFactory>> factories = make(shards);
        parts.shared.topics.start(shards.front().containers().size());
        BrokerLoop* main = nullptr;
        for (std::size_t number = 0; number < shards.size(); ++number) {
            auto loop = std::make_unique<BrokerLoop>(std::move(factories[number]), shards[number], parts.shared,
                                                     parts.queues, main);
            if (main == nullptr) main = loop.get();
            factories[number] = std::move(loop);
        }
        parts.groups.start();
        parts.hanging.start();
        return factories;
    };
    return data;
}

segmentstore::Port Broker::kafka_port(Endpoint listen, std::string name) {
    if (!parts_->port) parts_->port.emplace(parts_->shared, parts_->admin, parts_->queues);
    return parts_->port->listener(std::move(listen), std::move(name));
}

rpc::Handler Broker::group_calls() {
    return [this](rpc::Request request) { return parts_->admin.handle(std::move(request)); };
}

Task<Result<void>> Broker::drop_scope(std::string scope) { return parts_->admin.drop_scope(std::move(scope)); }

rpc::Handler Broker::queue_calls() {
    return [this](rpc::Request request) { return parts_->queue_calls.handle(std::move(request)); };
}

Task<Result<std::string>> Broker::find_subscribers(std::string request) {
    records::KafkaGroupsRequest asked;
    MR_CHECK(asked.ParseFromString(request));
    MR_CO_TRY(const records::KafkaGroups found, co_await parts_->admin.find_subscribers(std::move(asked)));
    co_return found.SerializeAsString();
}

std::string Broker::trouble() const {
    return parts_->groups.damage().empty() ? parts_->shared.group_budget.warning() : parts_->groups.damage();
}

Task<void> Broker::close() {
    co_await parts_->queue_calls.close();
    co_await parts_->hanging.close();
    co_await parts_->groups.close();
    co_await parts_->queues.close();
    co_await parts_->shared.preludes.close();
    co_await parts_->shared.topics.close();
    co_await parts_->shared.control.close();
}

void Broker::describe_metrics() {
    const port::PortMetrics metrics;
    port::PortMetrics::count_error(Call::kProduce, Code::kUnknownServerError);
    group_service::LocalGroups::describe_metrics();
    queue_service::QueueService::describe_metrics();
    group_service::MarkerSender::describe_metrics();
    topics::describe_metrics();
}

}  // namespace millrace::kafka
