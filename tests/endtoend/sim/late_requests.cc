// SPDX-License-Identifier: Apache-2.0
#include "tests/endtoend/sim/late_requests.h"

#include <gtest/gtest.h>

#include <thread>

#include "controller/store/paths.h"
#include "proto/controller/methods.h"
#include "proto/records/controller.pb.h"
#include "segmentstore/groups/group_log.h"
#include "server/frontend/kafka_groups.h"

namespace millrace::testing {
namespace {

// Returns "" for a request that needs no ticket.
std::string kind_of_request(const std::string& method, const std::string& body) {
    const proto::ControllerMethod* const row = proto::find_method(method);
    if (row != nullptr && row->identity == proto::Identity::kTicket) return std::string{row->name};
    records::KafkaGroupsRequest request;
    if (method != proto::kKafkaGroupsMethod || !request.ParseFromString(body) || !server::ticket_action(request))
        return "";
    return records::KafkaGroupsRequest::Action_Name(request.action());
}

}  // namespace

class LateRequests::Line final : public rpc::Channel {
public:
    Line(LateRequests& all, std::unique_ptr<rpc::Channel> inner) : all_{all}, inner_{std::move(inner)} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline deadline,
                                   rpc::Metadata metadata) override {
        const Copy copy{kind_of_request(method, body), method, body};
        const Fault fault = copy.kind.empty() ? Fault::kNone : std::exchange(all_.fault_, Fault::kNone);
        if (!copy.kind.empty() && (all_.copies_.empty() || all_.copies_.back().body != body))
            all_.copies_.push_back(copy);
        if (fault == Fault::kNone) co_return co_await inner_->call(method, body, deadline, metadata);
        if (fault == Fault::kReplyLost) (void)co_await inner_->call(method, body, deadline, metadata);
        if (fault == Fault::kRacesItsRepeat) {
            ++all_.racing_;
            all_.world_.spawn([&all = all_, copy]() -> Task<void> {
                co_await sleep_for(all.world_.clock(), std::chrono::microseconds{all.world_.random().between(0, 5000)});
                co_await all.send(copy);
                --all.racing_;
            });
        }
        co_return Error{ErrorCode::kUnavailable, "the connection broke", Fate::kUnknown};
    }
    Task<void> close() override { return inner_->close(); }

private:
    LateRequests& all_;
    const std::unique_ptr<rpc::Channel> inner_;
};

class LateRequests::Lines final : public rpc::Rpc {
public:
    explicit Lines(LateRequests& all) : all_{all} {}

    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint, std::map<std::string, rpc::Handler>,
                                                     rpc::Handler) override {
        co_return Error{ErrorCode::kUnsupported, "a client serves nothing"};
    }
    std::unique_ptr<rpc::Channel> channel(Endpoint target) override {
        return std::make_unique<Line>(all_, all_.rpc_.channel(std::move(target)));
    }

private:
    LateRequests& all_;
};

LateRequests::LateRequests(std::uint64_t seed)
    : world_{seed},
      nodes_{world_,
             {.containers = 3,
              .log = cluster::LogKind::kBuiltIn,
              .serves_kafka = true,
              .serves_tables = true,
              .stores_users = true}},
      lines_{std::make_unique<Lines>(*this)} {
    using namespace std::chrono_literals;
    nodes_.start();
    EXPECT_TRUE(world_.run_until([this] { return nodes_.serving() && nodes_.at_rest(); }, 5min)) << nodes_.describe();
    const Runtime runtime = host_.runtime();
    client_.emplace(runtime, client::Home{runtime.executor, std::this_thread::get_id()}, *lines_, nodes_.controllers(),
                    client::Timeouts{.connect = 30s, .retry = 30s});
    admin_.emplace(*client_);
}

LateRequests::~LateRequests() {
    world_.run([this] { return client_->close(); });
    nodes_.stop();
}

Task<void> LateRequests::send(Copy copy) {
    const std::vector<Endpoint> controllers = nodes_.controllers();
    const auto channel = rpc_.channel(controllers[world_.random().between(0, controllers.size())]);
    (void)co_await channel->call(copy.method, copy.body, Deadline::after(world_.clock(), std::chrono::minutes{3}));
    co_await channel->close();
}

void LateRequests::deliver(const Copy& copy) {
    world_.run([&] { return send(copy); });
    settle();
}

void LateRequests::settle() {
    namespace store = controller::store;
    const auto is_work = [](const std::string& path) {
        return path.find('+') != std::string::npos &&
               (path.starts_with(store::kIntents) || path.starts_with(store::kTables) ||
                path.starts_with(store::kDeletingScopes));
    };
    for (int polls = 0; racing_ > 0 || std::ranges::any_of(nodes_.metadata_paths(), is_work); ++polls) {
        ASSERT_LT(polls, 10'000) << "a workflow does not end: " << nodes_.describe();
        world_.run_for(std::chrono::milliseconds{20});
    }
}

LateRequests::State LateRequests::state(const std::vector<std::string>& scopes) {
    namespace store = controller::store;
    State state;
    for (const std::string& path : nodes_.metadata_paths()) {
        const std::string value = nodes_.ensemble().peek(path)->value;
        records::WriterMarkRecord writer;
        const bool is_removed_writer =
            path.starts_with(store::kWriters) && writer.ParseFromString(value) && writer.removed();
        const bool has_users = path.starts_with(store::kUsers) && path != store::kUsers;
        if (!value.empty() &&
            (path.starts_with(store::kScopes) || path == cluster::kSettingsPath || is_removed_writer || has_users))
            state[path] = value;
    }
    for (const std::string& scope : scopes) {
        records::KafkaGroupsRequest request;
        // A description would mix the stored state with that of a topic cache, which lags.
        request.set_action(records::KafkaGroupsRequest::TERMS);
        request.set_scope(scope);
        request.set_group("q");
        const ContainerId place = kafka::groups::container_of_group({scope, "q"}, nodes_.state().containers());
        records::KafkaGroups found;
        world_.run(
            [&]() -> Task<void> {
                for (Result<std::string> reply = Error{ErrorCode::kUnavailable, "not asked yet"}; !reply;
                     co_await sleep_for(world_.clock(), std::chrono::milliseconds{5})) {
                    const cluster::Member* const owner = nodes_.state().server(place);
                    if (owner == nullptr) continue;
                    const auto channel = rpc_.channel(cluster::controller_inside(*owner));
                    reply = co_await channel->call(std::string{proto::kKafkaGroupsMethod}, request.SerializeAsString(),
                                                   Deadline::after(world_.clock(), std::chrono::seconds{10}));
                    co_await channel->close();
                    if (reply) EXPECT_TRUE(found.ParseFromString(*reply));
                }
            },
            std::chrono::minutes{5});
        if (found.groups().empty()) continue;
        const records::KafkaGroup& group = found.groups(0);
        const std::string key = "group " + scope + "/q";
        state[key] = std::to_string(group.nonce());
        for (const auto& [name, value] : group.settings()) state[key + " " + name] = value;
        for (const auto& topic : group.topics()) {
            for (const auto& one : topic.partitions())
                state[key + " topic " + std::to_string(topic.id())] += std::to_string(one.reset()) + " ";
        }
    }
    return state;
}

std::string LateRequests::difference(const State& before, const State& after) {
    for (const auto& [path, value] : after) {
        if (!before.contains(path)) return path + " has appeared";
        if (before.at(path) != value) return path + " has changed";
    }
    for (const auto& [path, value] : before) {
        // The servers forget a removed writer, and a group's start in a deleted topic, by themselves.
        const bool may_go = path.starts_with(controller::store::kWriters) || path.find(" topic ") != std::string::npos;
        if (!after.contains(path) && !may_go) return path + " has gone";
    }
    return "";
}

std::set<std::string> LateRequests::all_kinds() {
    using Request = records::KafkaGroupsRequest;
    std::set<std::string> kinds;
    for (const proto::ControllerMethod& row : proto::kAllMethods) {
        if (row.identity == proto::Identity::kTicket) kinds.emplace(row.name);
    }
    for (int action = Request::Action_MIN; action <= Request::Action_MAX; ++action) {
        if (!Request::Action_IsValid(action)) continue;
        Request request;
        request.set_action(static_cast<Request::Action>(action));
        if (server::ticket_action(request)) kinds.insert(Request::Action_Name(request.action()));
    }
    return kinds;
}

}  // namespace millrace::testing
