// SPDX-License-Identifier: Apache-2.0
#include "controller/access/guard.h"

#include <algorithm>
#include <utility>

#include "common/telemetry/log.h"
#include "controller/access/audited.h"
#include "controller/access/lookups.h"
#include "controller/access/schema_calls.h"
#include "proto/records/bookmarks.pb.h"

namespace millrace::controller::access {

namespace {

constexpr const char* kAuthorization = "authorization";
constexpr std::size_t kShownPathBytes = 200;

std::unique_ptr<google::protobuf::Message> new_reply(const proto::ControllerMethod& row) {
    const auto* type = pb::StreamInfo::descriptor()->file()->FindMessageTypeByName(std::string{row.reply});
    if (type == nullptr) return nullptr;
    return std::unique_ptr<google::protobuf::Message>{
        google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New()};
}

// Returns bytes that set the token when they are appended to the reply, because protobuf merges what it reads.
std::string token_field(const proto::ControllerMethod& row, std::string token) {
    const auto reply = new_reply(row);
    reply->GetReflection()->SetString(reply.get(), reply->GetDescriptor()->FindFieldByName("delegationToken"),
                                      std::move(token));
    return reply->SerializeAsString();
}

// Tells the handlers that record an owner who is calling. A user's own value of that field must not count.
void add_caller(const proto::ControllerMethod& row, const Subject& subject, const std::string& user,
                std::string& body) {
    if (row.name == "createReaderGroup" && !subject.wants_no_owner) {
        pb::ReaderGroupConfiguration last;
        last.set_owner(user);
        body += last.SerializeAsString();
    } else if (row.request == "BookmarkRequest") {
        records::BookmarkRequest last;
        last.set_user(user);
        body += last.SerializeAsString();
    }
}

std::string outcome_of(const proto::ControllerMethod& row, const Result<std::string>& reply) {
    if (!reply) return reply.error().to_string();
    const auto message = new_reply(row);
    const auto* status = message ? message->GetDescriptor()->FindFieldByName("status") : nullptr;
    if (status == nullptr || !message->ParseFromString(*reply)) return "SUCCESS";
    return message->GetReflection()->GetEnum(*message, status)->name();
}

// If a store or another controller refuses this node, the user's credentials are not at fault, and a retry may work.
Result<std::string> without_blame(Result<std::string> reply) {
    if (reply) return reply;
    const Error& error = reply.error();
    if (!error.is(ErrorCode::kUnauthenticated) && !error.is(ErrorCode::kPermissionDenied)) return reply;
    return Error{ErrorCode::kUnavailable, "the controller itself was refused: " + error.detail(), error.fate()};
}

// Guards the handlers of one server.
class Guard {
public:
    Guard(Handlers handlers, auth::Authenticator& authenticator, const auth::TokenAuthority& tokens,
          GuardOptions options)
        : handlers_{std::move(handlers)},
          authenticator_{authenticator},
          tokens_{tokens},
          options_{std::move(options)} {}

    // `row` is null for a method without a handler. `self` keeps the guard alive during the call.
    static Task<Result<std::string>> handle(std::shared_ptr<Guard> self, const proto::ControllerMethod* row,
                                            rpc::Request request) {
        if (row != nullptr && row->resource == proto::Resource::kNone) {
            co_return co_await self->run(*row, std::move(request), "");
        }
        auth::Credentials credentials{std::exchange(request.metadata[kAuthorization], {}), request.certificate_name,
                                      request.peer, request.certificate_is_own};
        Result<auth::Identity> identity = co_await self->authenticator_.authenticate(std::move(credentials));
        // The authenticator has logged the failure.
        if (!identity) co_return self->counted(std::move(identity).error());
        if (self->options_.on_login) self->options_.on_login(request.peer, identity->node ? "" : identity->name());
        if (row == nullptr) {
            co_return self->counted(
                {ErrorCode::kUnsupported,
                 "there is no call " + request.method.substr(0, kShownPathBytes) + " in the controller's protocol"});
        }
        // A node forwards only calls that it has checked, and adds the user's token to the reply itself.
        if (identity->node) co_return co_await self->run(*row, std::move(request), identity->name());

        // Besides these two, handlers read only the headers that nodes send to each other, which a user must not forge.
        std::erase_if(request.metadata,
                      [](const auto& one) { return one.first != "host" && one.first != "user-agent"; });
        Caller caller{std::move(*identity)};
        co_return co_await self->handle_for(caller, *row, std::move(request));
    }

private:
    Task<Result<std::string>> run(const proto::ControllerMethod& row, rpc::Request request,
                                  std::string_view user) const {
        return run_audited(row, handlers_.at(row.path()), std::move(request), user);
    }

    Task<Result<std::string>> handle_for(Caller& caller, const proto::ControllerMethod& row, rpc::Request request) {
        const std::string peer = request.peer;
        const bool is_change = row.log == proto::Log::kYes && !proto::is_dry_run(request.method);
        const Result<Subject> subject = subject_of(row, request.body);
        if (!subject) co_return refused(caller, row, request, subject.error());
        Result<std::string> token = co_await authorize(caller, row, *subject, peer);
        // Clients ask for missing groups in normal use, so that is no refusal.
        if (!token && token.error().is(ErrorCode::kNotFound)) co_return token;
        if (!token && token.error().is(ErrorCode::kPermissionDenied))
            token = std::move(token).error().while_doing("cannot " + purpose_of(row, *subject));
        if (!token) co_return refused(caller, row, request, token.error());

        add_caller(row, *subject, std::string{caller.identity().name()}, request.body);
        Task<Result<std::string>> work = row.rule == proto::Rule::kListsReadable
                                             ? list_readable(handlers_, caller, row, std::move(request.body))
                                             : run(row, std::move(request), caller.identity().name());
        Result<std::string> reply = without_blame(co_await std::move(work));
        if (is_change && !subject->routine) {
            MR_LOG_INFO("user asked for a change", {"user", caller.identity().name()}, {"call", row.name},
                        {"object", subject->described()}, {"outcome", outcome_of(row, reply)}, {"peer", peer});
        }
        // The reply describes any stream that has the name already.
        if (reply && row.name == "createCopy") {
            const Object stream = Object::of_stream({subject->scope, subject->name});
            MR_CO_TRY_VOID(co_await learn_spellings(handlers_, caller, std::vector{stream}));
            if (caller.permission_on(stream) < Permission::kRead) reply->clear();
        }
        if (reply && !token->empty()) *reply += token_field(row, *token);
        co_return reply;
    }

    // Returns the token for the reply, or "". Its life counts from the check of the rules.
    Task<Result<std::string>> authorize(Caller& caller, const proto::ControllerMethod& row, const Subject& subject,
                                        const std::string& peer) const {
        const auth::Identity& identity = caller.identity();
        MR_CO_TRY(Allowance allowance, caller.check(row, subject));
        const WallTime not_after = std::min(tokens_.end_of_life(), identity.expires.value_or(WallTime::max()));
        // Limits come before the checks that cost reads of metadata.
        const bool is_stranger = row.name == "findSchemas" && !may_find_schemas(caller, subject.scope);
        if (options_.admit && !subject.scope.empty() && !is_stranger)
            MR_CO_TRY_VOID(co_await options_.admit(subject.scope));
        MR_CO_TRY_VOID(co_await check_spellings(caller, row, subject, allowance));
        // The state stream comes first. A group is created together with it, so the next check cannot miss a new group.
        MR_CO_TRY_VOID(co_await fit_grants(handlers_, row, subject, allowance));
        if (allowance.borrowed_group)
            MR_CO_TRY_VOID(co_await check_borrowed_group(handlers_, caller, row, subject, allowance));
        if (row.rule == proto::Rule::kWholeScope) {
            MR_CO_TRY_VOID(co_await check_whole_scope(handlers_, caller, subject.scope));
        }
        if (allowance.grants.empty()) co_return std::string{};
        for (const auth::Grant& grant : allowance.grants) {
            audit::opened({std::string{identity.name()}, peer, "open", grant.scope + "/" + grant.stream,
                           std::string{auth::permission_name(grant.permission)}});
        }
        auth::Basis basis = caller.basis();
        basis.next_segment = allowance.next_segment;
        co_return tokens_.issue(identity.name(), allowance.grants, not_after, basis);
    }

    // Repeats the check of the rules with the exact names of the call's topics, if these matter for the user.
    Task<Result<void>> check_spellings(Caller& caller, const proto::ControllerMethod& row, const Subject& subject,
                                       Allowance& allowance) const {
        std::vector<Object> objects = Object::of_streams(subject.group.streams);
        for (const StreamName& name : subject.written) objects.push_back(Object::of_stream(name));
        const bool is_about_stream = row.resource == proto::Resource::kStream && row.rule != proto::Rule::kBySubject;
        if (is_about_stream) objects.push_back(Object::of_stream({subject.scope, subject.name}));
        if (std::ranges::none_of(objects, [&](const Object& one) { return caller.needs_spelling(one); }))
            co_return ok();

        MR_CO_TRY(const bool has_all, co_await learn_spellings(handlers_, caller, std::move(objects)));
        // Another user may create the stream before the handler runs, or while a token for it lives.
        if (!has_all && is_about_stream && row.name != "checkStreamExists")
            co_return Error{ErrorCode::kNotFound, "no stream '" + subject.described() + "'"};
        MR_CO_TRY(allowance, caller.check(row, subject));
        co_return ok();
    }

    Error refused(const Caller& caller, const proto::ControllerMethod& row, const rpc::Request& request, Error error) {
        // Tools ask with a dry run what their user may do.
        if (proto::is_dry_run(request.method)) return counted(std::move(error));
        MR_LOG_WARN("call refused", {"user", caller.identity().name()}, {"call", row.name}, {"reason", error},
                    {"peer", request.peer});
        if (audit::is_on() && error.is(ErrorCode::kPermissionDenied))
            audit::refused(audit_entry(row, request, caller.identity().name()), error.detail());
        return counted(std::move(error));
    }

    Error counted(Error error) {
        metrics_.refusals.count(error.code());
        return error;
    }

    const Handlers handlers_;
    auth::Authenticator& authenticator_;
    const auth::TokenAuthority& tokens_;
    const GuardOptions options_;
    GuardMetrics metrics_;
};

rpc::Handler guarded(std::shared_ptr<Guard> guard, const proto::ControllerMethod* row) {
    // This lambda must not be a coroutine, because its captures could be destroyed before the call ends.
    return
        [guard = std::move(guard), row](rpc::Request request) { return Guard::handle(guard, row, std::move(request)); };
}

class NodeChannel final : public rpc::Channel {
public:
    NodeChannel(std::unique_ptr<rpc::Channel> inner, const auth::TokenAuthority& tokens)
        : inner_{std::move(inner)}, tokens_{tokens} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline deadline,
                                   rpc::Metadata metadata) override {
        metadata[kAuthorization] = tokens_.node_authorization();
        return inner_->call(std::move(method), std::move(body), deadline, std::move(metadata));
    }
    Task<void> close() override { return inner_->close(); }

private:
    const std::unique_ptr<rpc::Channel> inner_;
    const auth::TokenAuthority& tokens_;
};

class GuardedRpc final : public rpc::Rpc {
public:
    GuardedRpc(std::unique_ptr<rpc::Rpc> inner, auth::Authenticator& authenticator, const auth::TokenAuthority& tokens,
               GuardOptions options)
        : inner_{std::move(inner)}, authenticator_{authenticator}, tokens_{tokens}, options_{std::move(options)} {}

    Task<Result<std::unique_ptr<rpc::Server>>> serve(Endpoint listen, Handlers handlers, rpc::Handler) override {
        const auto guard = std::make_shared<Guard>(handlers, authenticator_, tokens_, options_);
        for (auto& [path, handler] : handlers) {
            const proto::ControllerMethod* const row = proto::find_method(path);
            if (row == nullptr) {
                co_return Error{ErrorCode::kInternal, "the call " + path + " has no row that says who may make it"};
            }
            handler = guarded(guard, row);
        }
        co_return co_await inner_->serve(std::move(listen), std::move(handlers), guarded(guard, nullptr));
    }

    std::unique_ptr<rpc::Channel> channel(Endpoint target) override {
        return std::make_unique<NodeChannel>(inner_->channel(std::move(target)), tokens_);
    }

private:
    const std::unique_ptr<rpc::Rpc> inner_;
    auth::Authenticator& authenticator_;
    const auth::TokenAuthority& tokens_;
    const GuardOptions options_;
};

}  // namespace

std::unique_ptr<rpc::Rpc> guard_calls(std::unique_ptr<rpc::Rpc> inner, auth::Authenticator& authenticator,
                                      const auth::TokenAuthority& tokens, GuardOptions options) {
    return std::make_unique<GuardedRpc>(std::move(inner), authenticator, tokens, std::move(options));
}

}  // namespace millrace::controller::access
