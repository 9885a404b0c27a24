// SPDX-License-Identifier: Apache-2.0
//
// A guarded controller in a simulated world. Tests call its handlers directly, so they choose each call's certificate.
#pragma once

#include <gtest/gtest.h>

#include "common/base/base64.h"
#include "common/cluster/change.h"
#include "common/load/heatmap.h"
#include "common/metadata/testing/memory_metadata_store.h"
#include "common/sim/world.h"
#include "controller/access/guard.h"
#include "controller/access/lookups.h"
#include "controller/server/controller.h"
#include "controller/testing/scripted_store.h"
#include "controller/users/follower.h"
#include "proto/records/overview.pb.h"
#include "proto/records/schemas.pb.h"

namespace millrace::controller::access {

// An identity provider's key, and two of its tokens for the user admin. They expire in 1970 and in 2100.
inline constexpr const char* kProviderKey =
    "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAWGjaTUMK75aoRjq62bWCYe7hgg8q4iJi6kQC6h/g/YA=\n-----END PUBLIC "
    "KEY-----\n";
inline constexpr const char* kExpiredBearer =
    "Bearer "
    "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJhZG1pbiIsImV4cCI6MTAwMH0."
    "eM8ZiwXz0VCy2WnLk7e_LdMlP7c-t_DuqmsPagF-gmr_mK1othUja6o1c3eTrCUUNaK_s63zvXioHpI1DQBkAw";
inline constexpr const char* kValidBearer =
    "Bearer "
    "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJhZG1pbiIsImV4cCI6NDEwMjQ0NDgwMH0."
    "GDB1IF4qCBFZVu6hwRj9L4Xm7MZB3RTLr4qjqoyFlkFuLoQrWlhQZX4G2BjYzv6Q2Q3raimZ_oqtAUX2UQQcDA";

// Keeps the handlers that it is asked to serve, and the headers of the last call that it is asked to make.
struct Port final : rpc::Rpc {
    struct Listening final : rpc::Server {
        Endpoint local() const override { return {"controller", 9090}; }
        Task<void> close(Deadline) override { co_return; }
    };
    struct Outgoing final : rpc::Channel {
        explicit Outgoing(rpc::Metadata& to) : sent{to} {}
        Task<Result<std::string>> call(std::string, std::string, Deadline, rpc::Metadata metadata) override {
            sent = std::move(metadata);
            co_return std::string{};
        }
        Task<void> close() override { co_return; }
        rpc::Metadata& sent;
    };

    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint, Handlers given, rpc::Handler other) override {
        handlers = std::move(given);
        otherwise = std::move(other);
        co_return std::unique_ptr<rpc::Server>{std::make_unique<Listening>()};
    }
    std::unique_ptr<rpc::Channel> channel(Endpoint) override { return std::make_unique<Outgoing>(sent); }

    Handlers handlers;
    rpc::Handler otherwise;
    rpc::Metadata sent;
};

using Message = google::protobuf::Message;
using Namer = std::function<std::string(const std::string& usual)>;

// Gives every field that holds a name the value that `namer` returns: usually "s" for a scope, and "x" otherwise.
inline void fill_names(Message& message, const Namer& namer) {
    const auto& fields = *message.GetReflection();
    for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
        const auto* field = message.GetDescriptor()->field(i);
        const std::string& name = field->name();
        if (field->message_type() != nullptr && !field->is_map()) {
            fill_names(
                field->is_repeated() ? *fields.AddMessage(&message, field) : *fields.MutableMessage(&message, field),
                namer);
        } else if (name == "scope") {
            fields.SetString(&message, field, namer("s"));
        } else if (name == "stream" || name == "kvtName" || name == "readerGroup" || name == "readerGroupName") {
            fields.SetString(&message, field, namer("x"));
        } else if (name == "subscriber") {
            const std::string scope = namer("s");
            fields.SetString(&message, field, scope + "/" + namer("x"));
        }
    }
}

inline std::unique_ptr<Message> new_message(std::string_view type) {
    const auto* found = pb::StreamInfo::descriptor()->file()->FindMessageTypeByName(std::string{type});
    return std::unique_ptr<Message>{google::protobuf::MessageFactory::generated_factory()->GetPrototype(found)->New()};
}

// Lets a test name a call by its constant, its path, or its name in Pravega's service.
struct Listed {
    // NOLINTBEGIN(google-explicit-constructor)
    Listed(const proto::ControllerMethod& call) : row{call} {}
    Listed(const char* name) : row{*proto::find_method(*name == '/' ? name : proto::controller_method(name))} {}
    // NOLINTEND(google-explicit-constructor)

    const proto::ControllerMethod& row;
};

inline std::string request_for(const proto::ControllerMethod& row, const Namer& namer = std::identity{}) {
    if (row.request == "ClusterChange") return encode(cluster::Change{cluster::Change::Kind::kDrain, 2});
    if (row.is_own() && row.resource <= proto::Resource::kRoot) return "";
    if (row.request == "HeatmapRequest") return encode(cluster::HeatmapRequest{{namer("s"), namer("x")}});
    if (row.request == "SchemaRequest") {
        records::SchemaRequest request;
        request.set_scope(namer("s"));
        request.set_subject(namer("x") + "-value");
        return request.SerializeAsString();
    }
    if (row.request == "TopicsRequest" || row.request == "BookmarksRequest") {
        records::HistoryRequest scope;
        scope.set_scope(namer("s"));
        return scope.SerializeAsString();
    }
    // These requests name their stream in the same fields.
    const bool is_own = row.request == "HistoryRequest" || row.request.ends_with("TransactionsRequest") ||
                        row.request == "TopicRequest" || row.request == "BookmarkRequest" ||
                        row.request == "CopyRequest" || row.request.starts_with("Worker");
    const auto request = is_own ? std::make_unique<records::HistoryRequest>() : new_message(row.request);
    fill_names(*request, namer);
    return request->SerializeAsString();
}

inline std::string basic(const std::string& user, const std::string& password = "secret") {
    return "Basic " + to_base64(user + ":" + password);
}

class GuardFixture : public testing::Test {
protected:
    GuardFixture() {
        MR_CHECK(tokens_.load_keys(auth::generate_token_key()).ok());
        authenticator_.set_bearer_keys(auth::BearerKeys::parse(kProviderKey).value());
        set_user("admin", "prn::*,READ_UPDATE;login=password+token+foreign-certificate");
        auto port = std::make_unique<Port>();
        port_ = port.get();
        guard_ = guard_calls(std::move(port), authenticator_, tokens_, {admit()});
        world_.run([this] { return start(); }).value();
    }
    ~GuardFixture() override {
        world_.run([this]() -> Task<void> {
            co_await controller_->close(Deadline::after(world_.clock(), std::chrono::seconds{1}));
            co_await follower_.close();
            co_await store_.close();
            co_await authenticator_.close();
        });
    }

    // Without rules, removes the user.
    void set_user(const std::string& name, const std::string& rules, const std::string& hash = "") {
        lines_[name] = rules.empty() ? "" : name + ":" + (hash.empty() ? hash_ : hash) + ":" + rules + "\n";
        std::string file;
        for (const auto& entry : lines_) file += entry.second;
        directory_.set_file(auth::Users::parse(file).value());
    }

    Result<std::string> send(rpc::Request request) {
        reached_.clear();
        // A new address each time, so that failed logins are never throttled.
        ++calls_;
        if (request.peer.empty())
            request.peer =
                "ipv4:127.0." + std::to_string(calls_ / 256 % 256) + "." + std::to_string(calls_ % 256) + ":1";
        const auto found = port_->handlers.find(request.method);
        const rpc::Handler& handler = found == port_->handlers.end() ? port_->otherwise : found->second;
        return world_.run([&] { return handler(std::move(request)); });
    }
    Result<std::string> send(const proto::ControllerMethod& row, std::string body, const std::string& authorization,
                             std::string certificate = "") {
        rpc::Request request{row.path(), std::move(body), {}, "", std::move(certificate)};
        if (!authorization.empty()) request.metadata["authorization"] = authorization;
        return send(std::move(request));
    }
    template <class Reply = pb::ServerRequest>
    Result<Reply> call(const std::string& user, Listed method, const Message& request) {
        MR_TRY(const std::string bytes, send(method.row, request.SerializeAsString(), basic(user)));
        Reply reply;
        MR_CHECK(reply.ParseFromString(bytes));
        return reply;
    }

    // Whether a store with these users would still accept the token.
    bool holds(const std::string& token) {
        const auth::VerifiedToken verified = tokens_.verify(token).value();
        const auto user = authenticator_.user_now(verified.user, verified.basis.value().proof);
        return user && verified.basis->holds_for(user->rules);
    }

    Admit admit() {
        return [this](std::string scope) -> Task<Result<void>> {
            admitted_.push_back(std::move(scope));
            if (admission_delay_.count() > 0) co_await sleep_for(runtime_.clock, admission_delay_);
            co_return admission_;
        };
    }

    sim::World world_{1};
    const Runtime runtime_ = world_.add_node("controller").runtime();
    auth::TokenAuthority tokens_{runtime_.clock};
    auth::Authenticator authenticator_{runtime_, tokens_, {.bearer = {}, .node_names = {"node"}}};
    ScriptedStore store_{world_.add_node("store").runtime()};
    metadata::MemoryMetadataStore metadata_{world_.clock()};
    auth::Directory directory_{[this](auth::Users users) { authenticator_.set_users(std::move(users)); }};
    users::Follower follower_{runtime_, directory_};
    std::unique_ptr<rpc::Rpc> guard_;
    Port* port_ = nullptr;

    const std::string hash_ = auth::PasswordHash::of("secret", 1).to_string();
    std::map<std::string, rpc::Request> reached_;  // the calls that got past the guard during the last send()
    bool run_handlers_ = true;                     // if false, everything exists and all other replies are empty
    std::vector<std::string> admitted_;
    Result<void> admission_ = ok();
    std::chrono::seconds admission_delay_{0};

private:
    Task<Result<std::string>> record(rpc::Handler handler, rpc::Request request) {
        reached_[request.method] = request;
        if (run_handlers_) co_return co_await handler(std::move(request));
        pb::ExistsResponse reply;
        reply.set_exists(request.method.ends_with("Exists"));
        co_return reply.SerializeAsString();
    }

    Task<Result<void>> start() {
        ControllerOptions options;
        MR_CO_TRY(options.segment_store, co_await store_.listen(store_address_));
        options.node_token = [this] { return tokens_.node_token(); };
        directory_.set_keys(auth::SealKeys::parse(auth::generate_token_key()).value());
        follower_.start(users::only(metadata_));
        options.users = {&follower_};
        MR_CO_TRY(controller_, co_await Controller::start(runtime_, unguarded_, metadata_, options));
        Handlers recorded;
        for (const auto& entry : unguarded_.handlers) {
            recorded[entry.first] = [this, handler = entry.second](rpc::Request request) {
                return record(handler, std::move(request));
            };
        }
        MR_CO_TRY_VOID(co_await guard_->serve(options.listen, recorded, unguarded_.otherwise));
        co_return ok();
    }

    const Endpoint store_address_{"store", 12345};
    std::map<std::string, std::string> lines_;
    int calls_ = 0;
    Port unguarded_;
    std::unique_ptr<Controller> controller_;
};

}  // namespace millrace::controller::access
