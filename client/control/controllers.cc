// SPDX-License-Identifier: Apache-2.0
//
// Retries, probes and discovery.
#include "client/control/controllers.h"

#include <algorithm>
#include <map>
#include <utility>

#include "client/bridge/contact_log.h"
#include "client/control/controller_list.h"
#include "client/segment/retry.h"
#include "common/base/error_reasons.h"
#include "common/base/transient.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/ticket.h"
#include "proto/controller/typed_calls.h"
#include "proto/records/overview.pb.h"

namespace millrace::client {

namespace {

namespace pb = io::pravega::controller::stream::api::grpc::v1;

// The attempt limit for errors other than an unreachable controller.
constexpr int kAttemptsMax = 10;
constexpr std::chrono::milliseconds kSlowAfterMin{50};
constexpr std::chrono::seconds kSlowAfterMax{1};
constexpr std::chrono::milliseconds kSlowAfterInCluster{500};
// A ticket is outdated only by a change that has succeeded, so only a flood of those uses so many.
constexpr int kTicketsMax = 100;
constexpr std::chrono::seconds kDiscoverEvery{30};
// A controller that is missing from the list may only be restarting.
constexpr std::chrono::minutes kForgetAfter{10};
// Room for the given controllers, the listed ones, and those that were listed recently.
constexpr std::size_t kMembersMax = 3 * kControllersMax;

// An error reply also counts as an answer. A controller that stops cancels its calls, so kCancelled does not.
bool is_answer(const Result<std::string>& reply) {
    return reply || !(is_transient(reply.error()) || reply.error().is(ErrorCode::kCancelled));
}

std::vector<Endpoint> listed_in(const std::string& body) {
    pb::ServerResponse response;
    std::vector<Endpoint> listed;
    if (!response.ParseFromString(body)) return listed;
    for (const pb::NodeUri& node : response.nodeuri()) {
        if (node.endpoint().empty() || node.port() <= 0 || node.port() > 65535) continue;
        Endpoint address{node.endpoint(), static_cast<std::uint16_t>(node.port())};
        if (std::ranges::find(listed, address) == listed.end()) listed.push_back(std::move(address));
        if (listed.size() == kControllersMax) break;
    }
    return listed;
}

Error not_offered(const std::string& controller, const std::string& method, const Error& answer) {
    return Error{ErrorCode::kUnsupported,
                 "controller " + controller + " does not offer " + method.substr(method.rfind('/') + 1) +
                     ". Check that it is a controller of a compatible version." +
                     (answer.detail().empty() ? "" : " It answered: " + answer.detail()),
                 answer.fate()};
}

// `failures`: the last reason for each address.
Error none_reached(const std::map<std::string, std::string>& failures, std::chrono::nanoseconds tried_for, Fate fate,
                   bool changes) {
    std::string addresses;
    std::string reasons;
    for (const auto& [address, reason] : failures) {
        addresses += (addresses.empty() ? "" : ", ") + address;
        reasons += (reasons.empty() ? "" : "; ") + reason;
    }
    if (changes && fate == Fate::kUnknown) reasons += "; it may have taken effect anyway";
    return Error{ErrorCode::kUnavailable,
                 (failures.size() == 1 ? "controller " : "controllers ") + addresses + " could not be reached for " +
                     spell_duration(tried_for) + ": " + reasons,
                 fate}
        .because(ErrorReason::kControllerAway);
}

}  // namespace

Controllers::Controllers(Runtime runtime, rpc::Rpc& rpc, std::vector<Endpoint> given,
                         std::chrono::nanoseconds connect_timeout)
    : runtime_{runtime},
      rpc_{&rpc},
      // Failing over from a silent controller takes three times this long, and must fit even into a short timeout.
      slow_after_{std::clamp<std::chrono::nanoseconds>(connect_timeout / 5, kSlowAfterMin, kSlowAfterMax)} {
    MR_CHECK(!given.empty());
    for (const Endpoint& address : given) add(address, rpc.channel(address))->given = true;
    current_ = members_.front();
}

Controllers::Controllers(Runtime runtime, std::unique_ptr<rpc::Channel> channel, Endpoint address)
    : runtime_{runtime}, slow_after_{kSlowAfterMax} {
    current_ = add(std::move(address), std::move(channel));
}

std::chrono::nanoseconds Controllers::slow_after() const {
    return several() ? std::min<std::chrono::nanoseconds>(slow_after_, kSlowAfterInCluster) : slow_after_;
}

Controllers::MemberPtr Controllers::add(Endpoint address, std::unique_ptr<rpc::Channel> channel) {
    auto member = std::make_shared<Member>();
    member->address = std::move(address);
    member->channel = std::move(channel);
    return members_.emplace_back(std::move(member));
}

Controllers::MemberPtr Controllers::first_except(const std::vector<MemberPtr>& tried) const {
    const auto first = static_cast<std::size_t>(std::ranges::find(members_, current_) - members_.begin());
    for (std::size_t i = 0; i < members_.size(); ++i) {
        const MemberPtr& member = members_[(first + i) % members_.size()];
        if (std::ranges::find(tried, member) == tried.end()) return member;
    }
    return nullptr;
}

Task<Result<Controllers::Answer>> Controllers::call(std::string method, std::string body, CallTimeouts call_timeouts) {
    if (proto::is_dry_run(method)) return repeat(std::move(method), std::move(body), call_timeouts);
    const proto::ControllerMethod* const row = proto::find_method(method);
    const proto::Identity identity = row != nullptr ? row->identity : proto::Identity::kOwn;
    if (identity == proto::Identity::kTicket)
        return call_once({std::move(method), std::move(body)}, {proto::kTicketMethod.path(), ""}, call_timeouts);
    if (identity == proto::Identity::kOwn && mode_->is_dry_run)
        return try_out({std::move(method), std::move(body)}, call_timeouts);
    return repeat(std::move(method), std::move(body), call_timeouts);
}

Task<Result<Controllers::Answer>> Controllers::try_out(Request change, CallTimeouts call_timeouts) {
    const proto::ControllerMethod* const row = proto::find_method(change.method);
    if (row == nullptr || !row->has_dry_run())
        co_return Error{ErrorCode::kInternal, "the call " + change.method + " has no dry run"};
    Result<Answer> answer = co_await repeat(row->dry_run_path(), std::move(change.body), call_timeouts);
    if (answer) co_return Answer{std::move(answer->body), Fate::kNotApplied};
    if (answer.error().is(ErrorCode::kUnsupported)) co_return proto::no_dry_runs("the server");
    co_return std::move(answer).error().not_applied();
}

Task<Result<Controllers::Answer>> Controllers::call_once(Request change, Request for_ticket,
                                                         CallTimeouts call_timeouts) {
    if (mode_->is_dry_run) co_return co_await try_out(std::move(change), call_timeouts);
    const std::string name = change.method.substr(change.method.rfind('/') + 1);
    const bool creates = name.starts_with("create");
    records::ChangeFields given;
    if (for_ticket.method == proto::kTicketMethod)
        given.set_ticket(creates ? mode_->ticket.load() : mode_->ticket.exchange(0));
    for (int tickets = 0; tickets < kTicketsMax; ++tickets) {
        Result<Answer> ticket = Answer{given.SerializeAsString(), Fate::kNotApplied};
        if (given.ticket() == 0)
            ticket = co_await repeat(for_ticket.method, for_ticket.body, {call_timeouts.tries, call_timeouts.reply});
        // Pravega and older servers know no tickets, and change objects by their names.
        if (!ticket && !ticket.error().is(ErrorCode::kUnsupported) && !ticket.error().is(ErrorCode::kInvalidArgument))
            co_return std::move(ticket).error().not_applied();
        Result<Answer> answer =
            co_await repeat(change.method, change.body + (ticket ? ticket->body : ""), call_timeouts);
        const std::optional<Fate> earlier = answer || !ticket ? std::nullopt : proto::fate_of_ticket(answer.error());
        if (!earlier) co_return answer;
        if (*earlier == Fate::kUnknown && answer.error().fate() == Fate::kUnknown) {
            co_return Error{ErrorCode::kUnavailable,
                            "the reply to " + name +
                                " was lost, and the server cannot tell whether it has taken effect. "
                                "Look at the object before you repeat the change",
                            Fate::kUnknown};
        }
        if (given.ticket() != 0 && !creates) {
            co_return Error{ErrorCode::kFailedPrecondition, "another change has come before " + name}.because(
                ErrorReason::kChangedSincePreview);
        }
        given.clear_ticket();
    }
    co_return Error{ErrorCode::kUnavailable, "other changes keep overtaking " + name + "; try again"};
}

Task<Result<Controllers::Answer>> Controllers::repeat(std::string method, std::string body,
                                                      CallTimeouts call_timeouts) {
    const Result<Gate::Pass> pass = gate_.enter();
    if (!pass) co_return closing_error();
    const MonotonicTime end = runtime_.clock.now() + call_timeouts.tries;
    const Deadline reply_by{end + call_timeouts.reply};
    const bool changes = call_timeouts.changes && !proto::is_dry_run(method);
    Backoff backoff = kRetryBackoff;
    Fate fate = Fate::kNotApplied;  // covers all attempts so far
    std::map<std::string, std::string> failures;
    std::vector<MemberPtr> tried;  // the controllers tried since the last pause
    std::optional<Error> refusal;
    for (int attempts = 1;; ++attempts) {
        const MemberPtr member = first_except(tried);
        const std::string address = member->address.to_string();
        auto reply = co_await attempt(member, method, body, reply_by, call_timeouts);
        const bool refused = !reply && reply.error().is(ErrorCode::kUnauthenticated);
        if (is_answer(reply) && !refused) begin_discovery();
        if (reply) {
            answered_last_ = address;
            co_return Answer{std::move(reply).value(), fate};
        }
        if (reply.error().fate() == Fate::kUnknown) fate = Fate::kUnknown;
        if (gate_.closed()) reply = closing_error();
        if (fate == Fate::kUnknown) reply = std::move(reply).error().with_unknown_fate();
        Error error = std::move(reply).error();
        if (error.is(ErrorCode::kUnsupported)) co_return not_offered(address, method, error);
        // A discovered controller's certificate may lack the listed name, so its refusal is not final.
        if (refused) refusal = error;
        if (!is_worth_retry(error) && (!refused || member->given || !several())) co_return error;
        // Retrying is useless until an operator intervenes, for example to free a full disk.
        if (call_timeouts.changes && error.is(ErrorCode::kFailedPrecondition)) co_return error;
        // A controller that stops cancels the calls that it has not finished.
        const bool unreachable = error.is(ErrorCode::kUnavailable) || error.is(ErrorCode::kCancelled);
        const bool overdue = reply_by.passed(runtime_.clock);
        failures[address] = error.detail();
        tried.push_back(member);
        if (current_ == member && several()) current_ = first_except({member});
        // A controller that cannot serve may still name others that can.
        begin_check(member);

        // Try every controller once, even if the first one failed late in a long workflow.
        if (!overdue && first_except(tried)) continue;
        if (refusal) co_return fate == Fate::kUnknown ? std::move(*refusal).with_unknown_fate() : *refusal;
        tried.clear();
        const auto pause = backoff.next();
        if (runtime_.clock.now() + pause >= end || (!unreachable && attempts >= kAttemptsMax)) {
            // The call may have stayed with one controller because the others failed their probes.
            for (const MemberPtr& other : members_) {
                if (!other->probe_failure.empty()) failures.emplace(other->address.to_string(), other->probe_failure);
            }
            if (unreachable) co_return none_reached(failures, call_timeouts.tries, fate, changes);
            if (overdue && error.is(ErrorCode::kTimedOut)) {
                co_return none_reached(failures, call_timeouts.tries + call_timeouts.reply, fate, changes);
            }
            // A server reaches its own controller without a port.
            if (!address.ends_with(":0")) error = std::move(error).while_doing("controller " + address);
            co_return std::move(error).because(ErrorReason::kControllerAway);
        }
        co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + pause);
    }
}

Task<Result<std::string>> Controllers::attempt(MemberPtr member, std::string method, std::string body,
                                               Deadline reply_by, CallTimeouts call_timeouts) {
    if (gate_.closed()) co_return closing_error();
    if (rpc_ == nullptr) co_return co_await send(member, std::move(method), std::move(body), reply_by);

    // A channel cannot cancel a single call, so the call runs in the background and may outlive this wait.
    const auto reply = std::make_shared<Reply>();
    const Deadline deadline{std::max(reply_by.when(), runtime_.clock.now() + call_timeouts.held)};
    gate_.spawn(runtime_.executor,
                [this, member, reply, deadline, method = std::move(method), body = std::move(body)]() -> Task<void> {
                    reply->set(co_await send(member, method, body, deadline));
                });
    const auto place = member->waiting.insert(member->waiting.end(), reply);
    while (true) {
        auto result = co_await reply->wait_until(runtime_.clock, runtime_.clock.now() + slow_after());
        if (result) {
            member->waiting.erase(place);
            co_return std::move(*result);
        }
        begin_check(member);
        const bool silent = member->heard_at < runtime_.clock.now() - call_timeouts.reply;
        if (call_timeouts.held.count() > 0 && silent && reply_by.passed(runtime_.clock)) {
            reply->set(
                Error{ErrorCode::kTimedOut, member->address.to_string() + " did not answer in time", Fate::kUnknown});
        }
    }
}

Task<Result<std::string>> Controllers::send(MemberPtr member, std::string method, std::string body, Deadline deadline) {
    auto reply = co_await member->channel->call(std::move(method), std::move(body), deadline);
    if (is_answer(reply)) {
        heard_at_ = member->heard_at = runtime_.clock.now();
        log_reached(member->address.to_string());
    } else if (!gate_.closed()) {
        log_lost(member->address.to_string(), reply.error());
    }
    co_return reply;
}

void Controllers::begin_check(const MemberPtr& member) {
    if (rpc_ == nullptr || member->checking || runtime_.clock.now() < member->next_check) return;
    member->checking = true;
    member->next_check = runtime_.clock.now() + slow_after();
    gate_.spawn(runtime_.executor, [this, member]() -> Task<void> {
        co_await check(member);
        member->checking = false;
    });
}

Task<void> Controllers::check(MemberPtr member) {
    const Health health = co_await probe(member);
    if (health == Health::kServing || gate_.closed()) co_return;
    if (current_ != member && member->waiting.empty()) co_return;
    const Error left{
        ErrorCode::kUnavailable,
        member->address.to_string() + (health == Health::kSilent ? " does not answer" : " cannot read its metadata"),
        Fate::kUnknown};
    // Probe in parallel, so that several silent controllers take no longer than one.
    Gate probes;
    for (const MemberPtr& other : members_) {
        if (other == member) continue;
        probes.spawn(runtime_.executor, [&, other]() -> Task<void> {
            if (co_await probe(other) <= health) co_return;
            if (current_ == member) current_ = other;
            for (const auto& reply : member->waiting) reply->set(left);
        });
    }
    co_await probes.close();
}

Task<Controllers::Health> Controllers::probe(MemberPtr member) {
    const Deadline deadline = Deadline::after(runtime_.clock, 2 * slow_after());
    const auto list = co_await send(member, proto::controller_method("getControllerServerList"), "", deadline);
    member->probe_failure = is_answer(list) ? "" : list.error().detail();
    if (!is_answer(list) || gate_.closed()) co_return Health::kSilent;
    if (list) learn(listed_in(*list));
    if (!several()) co_return Health::kServing;
    // A controller serves the list from memory. This call needs the metadata store, and every user may make it.
    const auto scopes = co_await send(member, proto::controller_method("listScopes"), "", deadline);
    if (!scopes) member->probe_failure = scopes.error().detail();
    co_return scopes || (is_answer(scopes) && !is_worth_retry(scopes.error())) ? Health::kServing
                                                                               : Health::kWithoutMetadata;
}

// A timer drives discovery, because a writer may make no call for days and must still know the current controllers.
void Controllers::begin_discovery() {
    if (rpc_ == nullptr || std::exchange(discovering_, true)) return;
    gate_.spawn(runtime_.executor, [this]() -> Task<void> {
        while (!gate_.closed()) {
            co_await check(current_);
            if (!gate_.closed()) co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + kDiscoverEvery);
        }
    });
}

void Controllers::learn(const std::vector<Endpoint>& listed) {
    // A single server lists only itself. Behind a tunnel or a port mapping, that address may reach an unrelated host.
    if (listed.size() < 2) return;
    const MonotonicTime now = runtime_.clock.now();
    for (const Endpoint& address : listed) {
        const auto known = std::ranges::find_if(members_, [&](const MemberPtr& m) { return m->address == address; });
        if (known != members_.end()) {
            (*known)->listed_at = now;
        } else if (members_.size() < kMembersMax) {
            add(address, rpc_->channel(address))->listed_at = now;
        }
    }
    std::erase_if(members_, [&](const MemberPtr& member) {
        const bool in_use = member.use_count() > 1;  // it is the current controller, or a call or probe is using it
        if (member->given || in_use || member->listed_at > now - kForgetAfter) return false;
        gate_.spawn(runtime_.executor, [member]() -> Task<void> { co_await member->channel->close(); });
        return true;
    });
}

Task<void> Controllers::close() {
    gate_.shut();  // from here on, no probe changes the members
    closing_.notify_all();
    for (const MemberPtr& member : members_) co_await member->channel->close();
    co_await gate_.close();
}

}  // namespace millrace::client
