// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/testing/rig/port_fixture.h"

#include <utility>

#include "common/keyvalue/testing/fake_engine.h"
#include "common/limits/limits.h"
#include "common/runtime/crossing.h"
#include "common/sim/rpc/sim_rpc.h"
#include "controller/access/guard.h"
#include "controller/server/controller.h"
#include "controller/users/follower.h"
#include "proto/controller/methods.h"
#include "proto/controller/queue_calls.h"
#include "segmentstore/port/signed_tokens.h"
#include "server/broker/broker.h"
#include "server/frontend/local_calls.h"
#include "tests/sim/sim_loops.h"

namespace millrace::kafka::testing {
namespace {

constexpr std::uint16_t kKafkaPort = 9092;

}  // namespace

struct PortRig::Process {
    Runtime runtime;
    sim::SimLoops loops;
    auth::TokenAuthority tokens{runtime.clock};
    auth::Authenticator authenticator{runtime, tokens};
    auth::Directory directory{[this](auth::Users users) { authenticator.set_users(std::move(users)); }};
    controller::users::Follower follower{runtime, directory};
    std::unique_ptr<limits::Limits> limits{};
    server::rest::LocalCalls local_calls{};
    std::unique_ptr<rpc::Rpc> rpc{};
    std::optional<Broker> broker{};
    std::unique_ptr<segmentstore::SegmentStore> store{};
    std::unique_ptr<controller::Controller> controller{};
};

PortRig::PortRig(std::size_t loops, std::uint64_t seed) : world_{seed}, loops_{loops} {
    store_options_.data_directory = "/data";
    store_options_.containers = kContainers;
    store_options_.cache_bytes = 64 << 20;
    store_options_.journal.file_bytes = 8 << 20;
    store_options_.journal.keep_free_bytes = 0;
    store_options_.table_engine = keyvalue::make_fake_engine();
    options_.cluster = [] {
        return topic_service::ClusterMap{"test", 7, {{7, {"server", kKafkaPort}, "east"}}, std::vector(kContainers, 7)};
    };
}

PortRig::~PortRig() { stop(); }

void PortRig::start() {
    process_.reset(new Process{node_.runtime(), {world_, node_.runtime(), loops_ - 1, world_.fork_seed()}});
    world_.run([this] { return on(process_->runtime.executor, [this] { return start_process(); }); }).value();
}

Task<Result<void>> PortRig::start_process() {
    Process& process = *process_;
    Disk& disk = process.runtime.disk;
    MR_CO_TRY_VOID(co_await disk.create_directories(store_options_.data_directory));
    if (!limits_.empty()) {
        MR_CO_TRY(const auto file, co_await disk.open("/limits", {.mode = OpenMode::kCreateNew}));
        MR_CO_TRY_VOID(co_await file->write_at(0, as_bytes(limits_)));
        MR_CO_TRY(process.limits, co_await limits::Limits::open(process.runtime, "/limits"));
    }
    topic_service::Options options = options_;
    options.controller = [&process](rpc::Request request) { return process.local_calls.call(std::move(request)); };
    segmentstore::SegmentStoreOptions store = store_options_;
    controller::ControllerOptions control{.listen = {"server", 9090}, .segment_store = {"server", 12345}};
    control.containers = kContainers;
    process.rpc = process.local_calls.attach(std::make_unique<sim::SimRpc>(world_, node_));
    if (!users_.empty()) {
        MR_CO_TRY_VOID(process.tokens.load_keys(std::string(64, 'k')));
        process.directory.set_file(auth::Users::parse(users_).value());
        process.directory.set_keys(auth::SealKeys::parse(std::string(64, 'k')).value());
        process.follower.start(controller::users::only(metadata_));
        control.users = {&process.follower, true};
        options.authenticator = &process.authenticator;
        options.node_credentials = [&process] {
            return auth::Credentials{process.tokens.node_authorization(), "", ""};
        };
        options.node_token = [&process] { return process.tokens.node_token(); };
        store.tokens = segmentstore::signed_tokens(process.tokens, process.runtime.clock, &process.authenticator);
        control.node_token = [&process] { return process.tokens.node_token(); };
        process.rpc = controller::access::guard_calls(std::move(process.rpc), process.authenticator, process.tokens);
    }
    process.broker.emplace(process.runtime, std::move(options));
    process.local_calls.add(std::string{proto::kKafkaGroupsMethod}, process.broker->group_calls());
    process.local_calls.add(std::string{proto::kKafkaQueuesMethod}, process.broker->queue_calls());
    control.find_subscribers = std::bind_front(&Broker::find_subscribers, &*process.broker);
    control.drop_groups = std::bind_front(&Broker::drop_scope, &*process.broker);
    store.ports = {process.broker->data_port({"0.0.0.0", 12345}), process.broker->kafka_port({"0.0.0.0", kKafkaPort})};
    store.loops = &process.loops.loops();
    store.limits = process.limits.get();
    store.ask_coordinator = controller::ask_through(process.controller);
    MR_CO_TRY(process.store, co_await segmentstore::SegmentStore::start(process.runtime, std::move(store)));
    MR_CO_TRY(process.controller,
              co_await controller::Controller::start(process.runtime, *process.rpc, metadata_, std::move(control)));
    co_return ok();
}

void PortRig::stop() {
    if (!process_) return;
    world_.run([this]() -> Task<void> {
        co_await process_->controller->close(Deadline::after(process_->runtime.clock, 1s));
        co_await process_->follower.close();
        co_await process_->store->close();
        co_await process_->broker->close();
        co_await process_->authenticator.close();
        if (process_->limits) co_await process_->limits->close();
        for (const auto& client : clients_) co_await client->close();
    });
    clients_.clear();
    process_.reset();
}

void PortRig::set_users(const std::vector<std::string>& lines) {
    users_.clear();
    // A new salt would count as a new password.
    static const std::string hash = auth::PasswordHash::of("secret", 1).to_string();
    for (std::string line : lines) users_ += line.insert(line.find(':'), ":" + hash) + "\n";
    if (process_) process_->directory.set_file(auth::Users::parse(users_).value());
}

segmentstore::SegmentStore& PortRig::store() { return *process_->store; }

Result<std::string> PortRig::call_controller(rpc::Request request) {
    return world_.run([&] { return controller_call(request); });
}

Task<Result<std::string>> PortRig::controller_call(rpc::Request request) {
    co_return co_await on(process_->runtime.executor, [&] { return process_->local_calls.call(request); });
}

void PortRig::serve_containers(bool here) {
    for (std::uint32_t number = 0; number < kContainers; ++number) store().serve(ContainerId{number}, here);
    world_.run_for(1s);
}

void PortRig::pause_containers(bool paused) {
    for (std::uint32_t number = 0; number < kContainers; ++number) store().set_paused(ContainerId{number}, paused);
    world_.run_for(1s);
}

Client& PortRig::connect() {
    return *clients_.emplace_back(
        world_.run([this] { return Client::connect(client_node_.runtime(), {"server", kKafkaPort}); }).value());
}

Code PortRig::log_in(Client& client, const std::string& user, const std::string& password) {
    EXPECT_EQ(call<SaslHandshakeResponse>(client, SaslHandshakeRequest{"PLAIN"}).error_code, Code::kNone);
    const SaslAuthenticateRequest request{Bytes::copy_of('\0' + user + '\0' + password)};
    return call<SaslAuthenticateResponse>(client, request).error_code;
}

bool PortRig::ends(Client& client) {
    return !world_.run([&client] { return client.receive_frame(); }, 20min);
}

CreateTopicsResponse::Topic PortRig::create(Client& client, const std::string& topic, std::int32_t partitions,
                                            std::vector<ConfigValue> configs) {
    const CreateTopicsRequest request{{{topic, partitions, 3, {}, std::move(configs)}}};
    return call<CreateTopicsResponse>(client, request).topics.at(0);
}

MetadataResponse::Topic PortRig::look_up(Client& client, const std::string& topic, bool may_create) {
    const MetadataRequest request{std::vector<MetadataRequest::Topic>{{.name = topic}}, may_create};
    return call<MetadataResponse>(client, request).topics.at(0);
}

ProduceResponse::Partition PortRig::acknowledgement(Client& client) {
    return receive<ProduceResponse>(client).responses.at(0).partition_responses.at(0);
}

ProduceResponse::Partition PortRig::produce(Client& client, const std::string& topic, Bytes batch,
                                            std::int32_t partition) {
    client.send(produce_request(topic, partition, std::move(batch)));
    return acknowledgement(client);
}

FetchResponse::Partition PortRig::fetch(Client& client, const FetchRequest& request) {
    return call<FetchResponse>(client, request).responses.at(0).partitions.at(0);
}

ListOffsetsResponse::Partition PortRig::list_offset(Client& client, const std::string& topic, std::int64_t timestamp) {
    const ListOffsetsRequest request{.topics = {{topic, {{.timestamp = timestamp}}}}};
    return call<ListOffsetsResponse>(client, request).topics.at(0).partitions.at(0);
}

Values PortRig::read_all(Client& client, const std::string& topic, std::int32_t partition) {
    Values values;
    for (;;) {
        const auto fetched = fetch(client, fetch_request(topic, partition, std::ssize(values)));
        EXPECT_EQ(fetched.error_code, Code::kNone);
        const std::vector<FetchedRecord> records = records_of(fetched).value();
        for (const FetchedRecord& record : records) {
            EXPECT_EQ(record.offset, std::ssize(values));
            values.push_back(record.value);
        }
        if (!records.empty()) continue;
        EXPECT_EQ(fetched.high_watermark, std::ssize(values));
        return values;
    }
}

}  // namespace millrace::kafka::testing
